//! The settings under `[datastores]`.

use super::file;
use super::value::RunningAccessChoice;
use quorate_cluster::agent::setting_names::CLUSTER_SCOPE;
use serde::Deserialize;

/// The datastores that clients can use, and the access to running.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DatastoreSettings {
    // Invariant: `ThroughCandidate` requires a candidate.
    pub(crate) running_access: RunningAccessChoice,
    pub(crate) candidate: bool,
    /// True for `candidate-scope = "cluster"` with a candidate. It counts only below feature level 22.
    pub(crate) has_cluster_scope: bool,
    pub(crate) startup: StartupChoice,
    /// The directory for `<url>`.
    pub(crate) url_dir: Option<std::path::PathBuf>,
}

/// The setting `startup`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "toml::Value")]
pub(crate) enum StartupChoice {
    Off,
    Mirror,
    Distinct,
}

impl TryFrom<toml::Value> for StartupChoice {
    type Error = &'static str;

    fn try_from(value: toml::Value) -> Result<Self, Self::Error> {
        match (value.as_bool(), value.as_str()) {
            (Some(false), _) => Ok(Self::Off),
            (Some(true), _) => Ok(Self::Distinct),
            (_, Some("mirror")) => Ok(Self::Mirror),
            _ => Err("expected true, false or \"mirror\""),
        }
    }
}

/// The clients that share a candidate: those of one node, or those of all members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum CandidateScope {
    Node,
    Cluster,
}

impl std::fmt::Display for DatastoreSettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Members compare this text, so it must not change.
        f.write_str(match (self.running_access, self.candidate) {
            (RunningAccessChoice::ThroughCandidate, _) => "through-candidate",
            (RunningAccessChoice::ReadWrite, true) => "read-write",
            (RunningAccessChoice::ReadWrite, false) => "no candidate",
        })?;
        f.write_str(if self.has_cluster_scope { CLUSTER_SCOPE } else { "" })?;
        f.write_str(match self.startup {
            StartupChoice::Off => "",
            StartupChoice::Mirror => ", startup mirror",
            StartupChoice::Distinct => ", startup",
        })
    }
}

impl DatastoreSettings {
    pub(super) fn merge(file: &file::DatastoresTable) -> Result<Self, String> {
        let running_access = file.running_access.unwrap_or(RunningAccessChoice::ReadWrite);
        let candidate = file.candidate.unwrap_or(true);
        if running_access == RunningAccessChoice::ThroughCandidate && !candidate {
            return Err(
                "datastores: running-access \"through-candidate\" requires candidate = true, \
                 otherwise no client could change running"
                    .to_owned(),
            );
        }
        let has_cluster_scope = candidate && file.candidate_scope == Some(CandidateScope::Cluster);
        let startup = file.startup.unwrap_or(StartupChoice::Off);
        Ok(Self {
            running_access,
            candidate,
            has_cluster_scope,
            startup,
            url_dir: file.url_dir.clone(),
        })
    }
}
