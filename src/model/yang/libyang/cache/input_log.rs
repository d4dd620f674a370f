//! Records what a compilation has read, so that a later start can see whether anything has changed.
//!
//! Only the content counts. Firmware images often set the times of all files to zero, and are built
//! in another place than the one where they run.

use crate::base::ids::Digest;
use crate::yang::libyang::catalog::current_digest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The inputs that were read so far. Clones share them.
///
/// An input that changes between two readings has both digests, so it is never found unchanged.
#[derive(Debug, Clone, Default)]
pub struct InputLog(Arc<Mutex<RecordedInputs>>);

#[derive(Debug, Default)]
struct RecordedInputs {
    all: BTreeSet<Reading>,
    /// The files with their CRC. Each is read several times, and a digest takes much longer.
    hashed: BTreeSet<(PathBuf, u32)>,
}

/// The kinds of inputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in crate::yang::libyang) enum ModuleInput {
    /// The names of the modules' files in a directory.
    Listing {
        is_deep: bool,
    },
    File,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Reading {
    input: ModuleInput,
    path: PathBuf,
    /// `None` if it could not be read.
    digest: Option<Digest>,
}

/// The inputs in each directory, with relative paths.
#[derive(Serialize, Deserialize)]
pub(in crate::yang::libyang) struct StoredInputs(Vec<Vec<Reading>>);

impl InputLog {
    pub(in crate::yang::libyang) fn record(
        &self,
        input: ModuleInput,
        path: &Path,
        digest: Option<Digest>,
    ) {
        self.recorded().all.insert(Reading { input, path: path.to_owned(), digest });
    }

    /// Records the content of a file, or that it cannot be read.
    pub(in crate::yang::libyang) fn record_file(&self, path: &Path, bytes: Option<&[u8]>) {
        let is_new =
            |bytes| self.recorded().hashed.insert((path.to_owned(), crc32fast::hash(bytes)));
        if bytes.is_none_or(is_new) {
            self.record(ModuleInput::File, path, bytes.map(Digest::from_content));
        }
    }

    fn recorded(&self) -> MutexGuard<'_, RecordedInputs> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(in crate::yang::libyang) fn stored(&self, dirs: &[PathBuf]) -> StoredInputs {
        let recorded = self.recorded();
        let within = |dir: &PathBuf| {
            let relative = |reading: &Reading| {
                Some(Reading { path: reading.path.strip_prefix(dir).ok()?.to_owned(), ..*reading })
            };
            recorded.all.iter().filter_map(relative).collect()
        };
        StoredInputs(dirs.iter().map(within).collect())
    }
}

impl StoredInputs {
    /// Reads the inputs in these directories again, and returns the first that has changed.
    pub(in crate::yang::libyang) fn first_changed(&self, dirs: &[PathBuf]) -> Option<PathBuf> {
        for (dir, readings) in dirs.iter().zip(&self.0) {
            for Reading { input, path, digest } in readings {
                let path = dir.join(path);
                if current_digest(*input, &path) != *digest {
                    return Some(path);
                }
            }
        }
        None
    }
}
