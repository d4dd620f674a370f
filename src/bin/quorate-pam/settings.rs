//! The configuration file. `conf/pam.toml` explains its settings.

use anyhow::{Context, Result, ensure};
use quorate_model::base::text::decode;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The name of our file in the directory of PAM.
pub(crate) const SERVICE: &str = "quorate";
/// The longest deadline that the agent accepts.
const DEADLINE_MS_MAX: u64 = 60_000;

/// The content of the file.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct PamSettings {
    pub(crate) pam_dir: PathBuf,
    pub(crate) deadline_ms: u64,
    /// By the name of the group in the access rules.
    pub(crate) groups: BTreeMap<String, GroupMembers>,
}

/// The users who get a group. One match is enough.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct GroupMembers {
    pub(crate) everybody: bool,
    pub(crate) users: Vec<String>,
    pub(crate) unix_groups: Vec<String>,
    pub(crate) variables: Vec<PamVariable>,
}

/// A variable that a module sets in the environment of PAM.
#[derive(Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct PamVariable {
    pub(crate) name: String,
    pub(crate) value: String,
}

impl PamSettings {
    /// Reads and checks the file.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let context = || format!("cannot use {}", path.display());
        let bytes = std::fs::read(path).with_context(context)?;
        let text = decode(&bytes).with_context(context)?;
        let mut settings: Self = toml::from_str(&text).with_context(context)?;

        settings.pam_dir = path.parent().unwrap_or(path).join(&settings.pam_dir);
        settings.check().with_context(context)?;
        Ok(settings)
    }

    fn check(&self) -> Result<()> {
        ensure!(
            (1..=DEADLINE_MS_MAX).contains(&self.deadline_ms),
            "deadline-ms must be between 1 and {DEADLINE_MS_MAX}"
        );
        ensure!(!self.groups.is_empty(), "nobody could log in: add a table such as [groups.admin]");
        for name in self.groups.keys() {
            ensure!(!name.is_empty() && !name.starts_with('*'), "{name:?} is no name for a group");
        }

        // Without this file, PAM would silently use the service `other`.
        let service = self.pam_dir.join(SERVICE);
        std::fs::File::open(&service)
            .with_context(|| format!("cannot read the PAM service {}", service.display()))?;
        Ok(())
    }
}

impl Default for PamSettings {
    fn default() -> Self {
        Self { pam_dir: "/etc/pam.d".into(), deadline_ms: 10_000, groups: BTreeMap::new() }
    }
}

impl TryFrom<String> for PamVariable {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
        Ok(Self { name: name.to_owned(), value: value.to_owned() })
    }
}
