//! Watches the files of a mock, and makes the configuration of its devices follow them.

use super::models::MockModels;
use super::report::StartReport;
use super::selection::looks_like_library;
use super::warn;
use crate::cli::file::read_text;
use crate::daemon::models::folder::SETTINGS_FILE;
use crate::kit::mock::merging::merged;
use crate::kit::mock::{MockData, TopNode};
use crate::limits::{MOCK_FILES_MAX, MOCK_REPAIRS_MAX};
use crate::runtime::memory::allocator;
use quorate_client::protocol::{Connection, RequestError};
use quorate_client::{Edit, Failure, Position};
use quorate_model::yang::schema::Schema;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// A schema with more nodes is read again when it is needed, because each agent has it too.
const KEPT_NODES_MAX: usize = 50_000;

/// The endings with which people save the output of a device.
const TEXT_EXTENSIONS: [&str; 5] = ["txt", "log", "out", "cfg", "conf"];

/// The inode, the size and the time of the last change of each file.
type FileStamps = BTreeMap<PathBuf, (u64, u64, i64, i64)>;

/// The data of a folder.
pub(super) struct WatchedFiles<'a> {
    folder: &'a Path,
    models: &'a MockModels,
    /// `None` while a large one is not needed.
    schema: Option<Rc<Schema>>,
    /// The files at the last look, and as they were read.
    seen: FileStamps,
    read: FileStamps,
    /// The last good content of each file.
    contents: BTreeMap<PathBuf, MockData>,
    pub(super) data: MockData,
    /// The number of changes so far.
    pub(super) version: u64,
    /// The top-level nodes that each datastore has got.
    configured: BTreeMap<usize, Vec<TopNode>>,
    /// The files that are ignored or overridden, as they were reported.
    notes: BTreeSet<String>,
    /// The warnings about this version.
    warnings: BTreeSet<String>,
}

impl<'a> WatchedFiles<'a> {
    /// Reads the files, and tells the agents which gaps their configuration has.
    pub(super) fn read(
        folder: &'a Path,
        models: &'a MockModels,
        schema: Schema,
        report: &StartReport,
    ) -> anyhow::Result<Self> {
        let mut files = Self::new(folder, models, schema);
        report.list("faults are in the data", files.refresh()?);
        report.list("files are ignored", misnamed_files(folder));

        let has_other_data = !models.settings.initial_config.is_empty()
            || models.settings.applications.first_configuration;
        if let Some(schema) =
            files.schema.as_mut().and_then(Rc::get_mut).filter(|_| !has_other_data)
        {
            schema.tolerate_gaps_in(&files.data.tree(schema).unwrap_or_default());
        }

        let tolerances = files.schema()?.mock.clone().unwrap_or_default();
        report.list(
            "constraints are violated",
            tolerances
                .violations
                .iter()
                .map(|text| format!("tolerated in the configuration: {text}")),
        );
        models.write_agent_options(tolerances)?;
        Ok(files)
    }

    fn new(folder: &'a Path, models: &'a MockModels, schema: Schema) -> Self {
        Self {
            schema: Some(Rc::new(schema)),
            folder,
            models,
            seen: stamps(folder),
            read: FileStamps::new(),
            contents: BTreeMap::new(),
            data: MockData::default(),
            version: 0,
            configured: BTreeMap::new(),
            notes: BTreeSet::new(),
            warnings: BTreeSet::new(),
        }
    }

    pub(super) fn release_large_schema(&mut self) {
        self.schema.take_if(|schema| schema.nodes.len() > KEPT_NODES_MAX);
        allocator::release_unused();
    }

    pub(super) fn schema(&mut self) -> anyhow::Result<Rc<Schema>> {
        if let Some(schema) = &self.schema {
            return Ok(Rc::clone(schema));
        }

        let schema = Rc::new(self.models.schema()?);
        Ok(Rc::clone(self.schema.insert(schema)))
    }

    /// Reads the files that have changed, and returns their errors. It waits for a second look, because
    /// an editor saves in steps.
    pub(super) fn refresh(&mut self) -> anyhow::Result<Vec<String>> {
        let mut errors = Vec::new();
        let now = stamps(self.folder);
        if std::mem::replace(&mut self.seen, now.clone()) != now || self.read == now {
            return Ok(errors);
        }

        let schema = self.schema()?;
        let before = std::mem::replace(&mut self.read, now.clone());
        self.contents.retain(|path, _| now.contains_key(path));
        for path in now.keys().filter(|path| now.get(*path) != before.get(*path)) {
            if has_data(path) {
                errors.extend(self.read_file(&schema, path));
            } else if self.version > 0 {
                errors.push(format!(
                    "{} has changed: to use it, start the mock again",
                    path.display()
                ));
            }
        }

        errors.extend(self.merge_contents());
        self.version += 1;
        self.warnings.clear();
        Ok(errors)
    }

    /// Returns the new notes about files that are ignored or overridden.
    fn merge_contents(&mut self) -> Vec<String> {
        let files = self.contents.iter();
        let (data, notes) = merged(
            files.map(|(path, data)| (path.strip_prefix(self.folder).unwrap_or(path), data)),
        );
        self.data = data;

        let known = std::mem::replace(&mut self.notes, notes.iter().cloned().collect());
        notes.into_iter().filter(|note| !known.contains(note)).collect()
    }

    fn read_file(&mut self, schema: &Schema, path: &Path) -> Vec<String> {
        let name = path.strip_prefix(self.folder).unwrap_or(path).to_string_lossy();
        let text = read_text(path).map_err(|error| format!("{error:#}"));
        let is_library = text.as_deref().is_ok_and(looks_like_library);
        match text.and_then(|text| MockData::parse(schema, &name, &text)) {
            Ok((data, mut errors)) => {
                if data.is_empty() && errors.is_empty() && !is_library {
                    errors.push(format!(
                        "{name}: it is ignored, because it has no data of the device"
                    ));
                }
                self.contents.insert(path.to_owned(), data);
                errors
            }
            Err(error) if self.contents.contains_key(path) => {
                vec![format!("{error} (its earlier data stay)")]
            }
            Err(error) => vec![error],
        }
    }

    /// Replaces the top-level nodes that have changed in the files. So the edits of clients in other
    /// nodes stay. Nodes that the agent refuses are left out.
    ///
    /// # Errors
    /// The edit has failed for another reason, such as a lock.
    pub(super) fn configure(
        &mut self,
        schema: &Schema,
        agent: &mut Connection,
        datastore: usize,
    ) -> Result<(), RequestError> {
        let mut repairs = 0;
        loop {
            let desired = self.data.configuration(schema);
            let present = self.configured.entry(datastore).or_default();
            let edits = edits_between(present, &desired);
            if edits.is_empty() {
                return Ok(());
            }

            let failure = match agent.request("edit", &json!({ "edits": edits })) {
                Err(RequestError::Rejected(failure)) => failure,
                other => return other.map(|_| *present = desired),
            };
            repairs += 1;
            let is_final = repairs <= MOCK_REPAIRS_MAX && !is_passing(&failure);
            match failure
                .path
                .as_ref()
                .filter(|_| is_final)
                .and_then(|it| self.data.leave_out(schema, it))
            {
                Some(location) => warn(&format!("{location}: {failure}")),
                None => return Err(RequestError::Rejected(failure)),
            }
        }
    }

    /// Prints a warning once for all devices.
    pub(super) fn warn_once(&mut self, text: String) {
        if !self.warnings.contains(&text) {
            warn(&text);
            self.warnings.insert(text);
        }
    }
}

fn edits_between(present: &[TopNode], desired: &[TopNode]) -> Vec<Edit> {
    let is_ordered = |node: &&TopNode| node.is_ordered;
    let keeps_order = present.iter().filter(is_ordered).eq(desired.iter().filter(is_ordered));
    let mut gone = BTreeMap::from_iter(present.iter().map(|node| (&node.path, &node.value)));

    let mut edits = Vec::new();
    for TopNode { path, value, is_ordered } in desired {
        let has_changed = gone.remove(path) != Some(value);
        if *is_ordered && !keeps_order {
            edits.push(Edit::replace(path, value.clone()).at(Position::Last));
        } else if has_changed {
            edits.push(Edit::replace(path, value.clone()));
        }
    }
    gone.into_keys().map(Edit::remove).chain(edits).collect()
}

/// Returns whether an edit can succeed later: when a lock is gone, or a leader or application is there.
pub(super) fn is_passing(failure: &Failure) -> bool {
    let is_of_agent = failure.app_tag.as_ref().is_some_and(|tag| tag.starts_with("quorate:"));
    matches!(failure.tag.as_deref(), Some("in-use" | "lock-denied"))
        || is_of_agent && failure.path.is_none()
}

/// Returns the files in and below a folder, without hidden ones.
fn all_files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut open = VecDeque::from([folder.to_owned()]);
    let mut count = 0;
    while let Some(dir) = open.pop_front().filter(|_| count < MOCK_FILES_MAX) {
        for entry in fs::read_dir(&dir).into_iter().flatten().flatten() {
            count += 1;
            if entry.file_name().as_encoded_bytes().starts_with(b".") {
                continue;
            }

            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                open.push_back(entry.path());
            } else {
                files.push(entry.path());
            }
        }
    }
    files
}

fn stamps(folder: &Path) -> FileStamps {
    let mut stamps = FileStamps::new();
    for path in all_files(folder) {
        let needs_start = has_extension(&path, &["yang"]) || path.ends_with(SETTINGS_FILE);
        if (has_data(&path) || needs_start && path.parent() == Some(folder))
            && let Some(file) = fs::metadata(&path).ok().filter(fs::Metadata::is_file)
        {
            stamps.insert(path, (file.ino(), file.size(), file.ctime(), file.ctime_nsec()));
        }
    }
    stamps
}

/// Returns a warning for each file that begins like XML or JSON, but has the name of a plain text.
fn misnamed_files(folder: &Path) -> Vec<String> {
    let mut warnings = Vec::new();
    for path in all_files(folder).iter().filter(|path| path.is_file()) {
        if path.extension().is_some() && !has_extension(path, &TEXT_EXTENSIONS) {
            continue;
        }

        let mut start = [0; 256];
        let length = fs::File::open(path).and_then(|mut file| file.read(&mut start)).unwrap_or(0);
        if matches!(start.get(..length).unwrap_or_default().trim_ascii_start(), [b'<' | b'{', ..]) {
            let name = path.strip_prefix(folder).unwrap_or(path).display();
            warnings
                .push(format!("{name}: it is ignored, because it is not named *.xml or *.json"));
        }
    }
    warnings
}

pub(super) fn data_files(folder: &Path) -> impl Iterator<Item = PathBuf> {
    stamps(folder).into_keys().filter(|path| has_data(path))
}

fn has_data(path: &Path) -> bool {
    has_extension(path, &["xml", "json"])
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension().is_some_and(|own| extensions.iter().any(|it| own.eq_ignore_ascii_case(it)))
}
