//! Finds the files of modules.
//!
//! The given texts and the `.yang` files directly in the directories come first. Subdirectories and YIN files
//! are used only for what these lack, so a folder of drafts does not replace the modules beside it.

use super::cache::input_log::{InputLog, ModuleInput};
use super::rewrite::invalid_utf8::check_stray_bytes;
use super::rewrite::outline::{module_name, newest_revision};
use super::rewrite::yin::yang_of_yin;
use super::{CompileError, CompileOptions, confd};
use crate::base::ids::Digest;
use crate::base::limits::{MODULE_BYTES_MAX, MODULE_FILES_MAX};
use crate::base::text::encoding::decode_file;
use crate::base::text::{LossyText, decode_lossy};
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The texts and files of modules.
pub(super) struct Catalog {
    texts: Vec<(String, Arc<str>)>,
    fallbacks: Vec<(String, &'static str)>,
    pub(super) dirs: Vec<PathBuf>,
    revisions: BTreeMap<String, String>,
    readings: Option<InputLog>,
    direct: OnceCell<ModuleFiles>,
    all: OnceCell<ModuleFiles>,
    /// The files with another name than their module. They are looked for only if a module is missing.
    misnamed: OnceCell<ModuleFiles>,
    /// The warnings for files that are not valid UTF-8, by their names.
    stray_bytes: RefCell<BTreeMap<String, CompileError>>,
    /// The first directory, or file of a requested module, that could not be read.
    pub(super) unreadable: OnceCell<CompileError>,
}

/// The files of each module or submodule, in the order of the directories.
type ModuleFiles = BTreeMap<String, Vec<PathBuf>>;

/// A text that matches a request.
pub(super) struct CandidateText {
    pub(super) revision: String,
    /// The name of a file, or of a text in memory.
    pub(super) origin: String,
    pub(super) text: Arc<str>,
}

impl CandidateText {
    fn new(origin: String, text: Arc<str>) -> Self {
        Self { revision: newest_revision(&text), origin, text }
    }
}

impl Catalog {
    pub(super) fn new(options: &CompileOptions) -> Self {
        let (direct, all, misnamed, unreadable) = Default::default();
        Self {
            texts: options.sources.clone(),
            fallbacks: options.fallbacks.clone(),
            dirs: options.dirs.clone(),
            revisions: options.revisions.clone(),
            readings: options.readings.clone(),
            direct,
            all,
            misnamed,
            stray_bytes: RefCell::default(),
            unreadable,
        }
    }

    /// Returns the text of `revision` if it is given. Otherwise it is the preferred or the newest one.
    pub(super) fn find(&self, name: &str, revision: Option<&str>) -> Option<CandidateText> {
        let of = |revision: Option<&str>| {
            [false, true].into_iter().find_map(|is_deep| {
                let fitting = self
                    .candidates(name, is_deep)
                    .filter(|it| revision.is_none_or(|wanted| it.revision == wanted));
                // Of several texts with the newest revision, the first one counts.
                fitting.reduce(|best, next| if next.revision > best.revision { next } else { best })
            })
        };
        let preferred =
            self.revisions.get(name).filter(|_| revision.is_none()).and_then(|it| of(Some(it)));
        let stand_in = || {
            confd::stand_in(name, revision).map(|it| CandidateText::new(name.to_owned(), it.into()))
        };
        let fallback = || {
            let (_, text) = self.fallbacks.iter().find(|it| it.0 == name && revision.is_none())?;
            Some(CandidateText::new(name.to_owned(), (*text).into()))
        };
        preferred
            .or_else(|| of(revision))
            .or_else(stand_in)
            .or_else(fallback)
            .or_else(|| self.find_misnamed(name, revision))
    }

    fn find_misnamed(&self, name: &str, revision: Option<&str>) -> Option<CandidateText> {
        let by_content = self.misnamed.get_or_init(|| {
            let mut found = ModuleFiles::new();
            for (stem, path) in
                self.files(true).iter().flat_map(|(stem, all)| all.iter().map(move |it| (stem, it)))
            {
                let module = self.read(path).ok().and_then(|text| module_name(&text));
                if let Some(module) = module.filter(|module| module != stem) {
                    found.entry(module).or_default().push(path.clone());
                }
            }
            found
        });

        let texts = by_content.get(name)?.iter().filter_map(|path| {
            Some(CandidateText::new(path.display().to_string(), self.read(path).ok()?.into()))
        });
        texts
            .filter(|it| revision.is_none_or(|wanted| it.revision == wanted))
            .max_by(|a, b| a.revision.cmp(&b.revision))
    }

    /// Returns whether the text of a module comes from a file with another name.
    pub(super) fn is_misnamed(&self, name: &str, origin: &str) -> bool {
        let files = self.misnamed.get().and_then(|all| all.get(name));
        files.is_some_and(|files| files.iter().any(|path| path.display().to_string() == origin))
    }

    pub(super) fn candidates(
        &self,
        name: &str,
        is_deep: bool,
    ) -> impl Iterator<Item = CandidateText> {
        let in_memory = self
            .texts
            .iter()
            .filter(move |(known, _)| known == name)
            .map(|(name, text)| CandidateText::new(name.clone(), Arc::clone(text)));
        let files = self.files(is_deep).get(name).into_iter().flatten();
        in_memory.chain(files.filter_map(|path| {
            Some(CandidateText::new(
                path.display().to_string(),
                self.record_error(self.read(path))?.into(),
            ))
        }))
    }

    /// Returns the `.yang` files directly in the directories, or all files at any depth.
    pub(super) fn files(&self, is_deep: bool) -> &ModuleFiles {
        let known = if is_deep { &self.all } else { &self.direct };
        known.get_or_init(|| {
            let mut files = ModuleFiles::new();
            for dir in &self.dirs {
                let mut own = ModuleFiles::new();
                let listed = self.record_error(list(dir, is_deep, &mut own));
                if let Some(readings) = &self.readings {
                    let digest = listed.map(|()| names_digest(dir, &own));
                    readings.record(ModuleInput::Listing { is_deep }, dir, digest);
                }

                for (name, paths) in own {
                    files.entry(name).or_default().extend(paths);
                }
            }
            files
        })
    }

    fn read(&self, path: &Path) -> Result<String, CompileError> {
        let bytes = read_bytes(path);
        if let Some(readings) = &self.readings {
            readings.record_file(path, bytes.as_deref().ok());
        }

        let bytes = bytes?;
        let LossyText { text, stray_line } =
            decode_lossy(&bytes).map_err(|error| failed(path, &error))?;
        let origin = path.display().to_string();
        let text = if path.extension().is_some_and(|extension| extension == "yang") {
            text.into_owned()
        } else {
            yang_of_yin(&text).map_err(|(line, reason)| CompileError::at(&origin, line, &reason))?
        };

        if let Some(line) = stray_line {
            let warning = check_stray_bytes(&origin, &text, line)?;
            self.stray_bytes.borrow_mut().insert(origin, warning);
        }
        Ok(text)
    }

    /// Returns the warning for a file whose invalid bytes were replaced.
    pub(super) fn stray_bytes_in(&self, origin: &str) -> Option<CompileError> {
        self.stray_bytes.borrow().get(origin).cloned()
    }

    fn record_error<T>(&self, result: Result<T, CompileError>) -> Option<T> {
        result.map_err(|error| self.unreadable.get_or_init(|| error)).ok()
    }
}

fn failed(path: &Path, error: &dyn std::fmt::Display) -> CompileError {
    CompileError {
        file: Some(path.display().to_string()),
        ..CompileError::without_location(&format!("cannot be read: {error}"))
    }
}

/// Adds the files `name.yang` and `name@revision.yang`, those near the top first. Hidden names are skipped.
fn list(top: &Path, is_deep: bool, files: &mut ModuleFiles) -> Result<(), CompileError> {
    let (mut open, mut seen, mut count) =
        (std::collections::VecDeque::from([top.to_owned()]), BTreeSet::new(), 0);
    while let Some(dir) = open.pop_front() {
        let entries = std::fs::read_dir(&dir).and_then(|entries| {
            entries.take(MODULE_FILES_MAX + 1).map(|it| Ok(it?.path())).collect()
        });
        let entries: BTreeSet<PathBuf> = match entries {
            Ok(entries) if seen.insert(dir.canonicalize().ok()) => entries,
            Err(error) if dir == top || error.kind() != std::io::ErrorKind::PermissionDenied => {
                return Err(failed(&dir, &error));
            }
            Ok(_) | Err(_) => continue,
        };
        count += entries.len();
        if count > MODULE_FILES_MAX {
            return Err(failed(
                top,
                &format!("there are more than {MODULE_FILES_MAX} files in and below it"),
            ));
        }
        for path in entries {
            let Some(name) =
                path.file_name().and_then(|it| it.to_str()).filter(|it| !it.starts_with('.'))
            else {
                continue;
            };
            if is_deep && path.is_dir() {
                open.push_back(path);
            } else if let Some(stem) =
                name.strip_suffix(".yang").or(name.strip_suffix(".yin").filter(|_| is_deep))
            {
                files
                    .entry(stem.split_once('@').map_or(stem, |(name, _)| name).to_owned())
                    .or_default()
                    .push(path);
            }
        }
    }
    Ok(())
}

/// Returns the digest that a catalog would note for an input now, or `None` if it cannot be read.
pub(super) fn current_digest(input: ModuleInput, path: &Path) -> Option<Digest> {
    match input {
        ModuleInput::File => read_bytes(path).as_deref().ok().map(Digest::from_content),
        ModuleInput::Listing { is_deep } => {
            let mut files = ModuleFiles::new();
            list(path, is_deep, &mut files).ok().map(|()| names_digest(path, &files))
        }
    }
}

fn names_digest(dir: &Path, files: &ModuleFiles) -> Digest {
    let mut names = Vec::new();
    for path in files.values().flatten() {
        names.extend_from_slice(
            path.strip_prefix(dir).unwrap_or(path).as_os_str().as_encoded_bytes(),
        );
        names.push(0);
    }
    Digest::from_content(&names)
}

/// Returns the content of a file as a text.
pub(super) fn read_text(path: &Path) -> Result<String, CompileError> {
    let bytes = read_bytes(path)?;
    Ok(decode_file(&bytes).map_err(|error| failed(path, &error))?.into_owned())
}

fn read_bytes(path: &Path) -> Result<Vec<u8>, CompileError> {
    let mut bytes = Vec::new();
    let mut file =
        std::fs::File::open(path).map_err(|error| failed(path, &error))?.take(MODULE_BYTES_MAX + 1);
    file.read_to_end(&mut bytes).map_err(|error| failed(path, &error))?;
    if file.limit() == 0 {
        return Err(failed(path, &format!("it has more than {MODULE_BYTES_MAX} bytes")));
    }
    Ok(bytes)
}
