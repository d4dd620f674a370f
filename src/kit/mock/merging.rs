//! Merges the files of a mock, and says which of them lose.

use super::MockData;
use super::items::Overridden;
use std::ffi::OsStr;
use std::path::Path;

/// The datastores that a saved device can have beside running.
const OTHER_DATASTORES: [&str; 4] = ["startup", "candidate", "factory", "intended"];

/// The datastore that the path of a file names. Later ones win.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SavedDatastore {
    Other,
    Unnamed,
    Running,
}

impl SavedDatastore {
    /// Returns the one that the innermost folder has as a word of its name, or else the file.
    fn from_path(path: &Path) -> Self {
        let named = |word: &str| match word {
            "running" => Some(Self::Running),
            _ => OTHER_DATASTORES.contains(&word).then_some(Self::Other),
        };
        let in_name = |name: &OsStr| {
            let name = name.to_string_lossy().to_lowercase();
            name.split(|it: char| !it.is_alphabetic()).find_map(named)
        };

        let folders = path.parent().into_iter().flat_map(|it| it.iter().rev());
        folders.chain(path.file_name()).find_map(in_name).unwrap_or(Self::Unnamed)
    }
}

/// Merges the files, which have paths relative to the folder. Returns the data, and a note for each
/// file that is ignored or overridden.
pub(crate) fn merged<'a>(
    files: impl Iterator<Item = (&'a Path, &'a MockData)>,
) -> (MockData, Vec<String>) {
    let mut files =
        Vec::from_iter(files.map(|(path, data)| (SavedDatastore::from_path(path), path, data)));
    files.sort_unstable_by_key(|(datastore, path, _)| (*datastore, *path));
    let has_running = files.iter().any(|(datastore, _, data)| {
        *datastore == SavedDatastore::Running && !data.configuration.is_empty()
    });

    let mut all = MockData::default();
    let mut notes = Vec::new();
    let mut overridden = Overridden::new();
    for (datastore, path, data) in files {
        let (name, MockData { configuration, state, replies }) = (path.display(), data.clone());

        // A merge would bring back what was deleted from running.
        if has_running && datastore == SavedDatastore::Other && !configuration.is_empty() {
            notes.push(format!(
                "{name}: its configuration is ignored, because running is saved too"
            ));
        } else {
            all.configuration.count_overridden(&configuration, &mut overridden);
            all.configuration.merge(configuration);
        }
        all.state.count_overridden(&state, &mut overridden);
        all.state.merge(state);

        if replies.keys().any(|operation| all.replies.contains_key(operation)) {
            notes.push(format!("{name}: it overrides another file with a reply to this operation"));
        }
        all.replies.extend(replies);
    }

    for ((earlier, later), count) in overridden {
        notes.push(format!("{earlier}: {later} overrides {count} of its values"));
    }
    (all, notes)
}
