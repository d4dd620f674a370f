//! Keeps the compiled and repaired models of the last folders in the user's cache.

use crate::daemon::models::compiled;
use crate::daemon::models::mock_options::ModuleSelection;
use crate::limits::MOCK_CACHED_FOLDERS_MAX;
use quorate_model::base::ids::Digest;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// All that a mock has made of the modules in a folder.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct PreparedModels {
    /// The compiled models with which the mock reads the data. Their key decides whether all this is current.
    pub(super) own: ByteBuf,
    /// The compiled models of the agents.
    pub(super) agent_models: ByteBuf,
    /// The names and texts of the repaired modules.
    pub(super) files: Vec<(String, String)>,
    /// The modules that the mock has added.
    pub(super) companions: Vec<String>,
    pub(super) selection: Option<ModuleSelection>,
    /// The errors to report, by their kind.
    pub(super) problems: Vec<(String, Vec<String>)>,
}

impl PreparedModels {
    /// Returns what was last saved for a folder, unless it is damaged.
    pub(super) fn read(folder: &Path) -> Option<Self> {
        let bytes = compiled::read_bytes(&file_of(folder)?).ok()?;
        let (content, checksum) = bytes.split_last_chunk()?;
        let content =
            (crc32fast::hash(content) == u32::from_le_bytes(*checksum)).then_some(content)?;
        postcard::from_bytes(content).ok()
    }

    /// Saves them, and deletes those of the folders that were compiled longest ago.
    pub(super) fn save(&self, folder: &Path) -> anyhow::Result<()> {
        let Some(file) = file_of(folder) else { return Ok(()) };
        let directory = file.with_file_name("");
        DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;

        let mut bytes = postcard::to_vec(self)?;
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());

        // Mocks often start together.
        let lock = File::open(&directory)?;
        lock.lock()?;
        compiled::write(&file, &bytes, 0o600)?;

        let mut files = Vec::new();
        for entry in fs::read_dir(&directory)? {
            let entry = entry?;
            files.push((entry.metadata()?.modified()?, entry.path()));
        }
        files.sort_unstable();
        for (_, outdated) in files.iter().rev().skip(MOCK_CACHED_FOLDERS_MAX) {
            fs::remove_file(outdated)?;
        }
        Ok(())
    }
}

fn file_of(folder: &Path) -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
    let cache = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")))?;

    let name = Digest::from_content(folder.canonicalize().ok()?.as_os_str().as_encoded_bytes());
    Some(cache.join("quorate/mock").join(name.to_string()))
}
