//! Finds and runs the programs of the system.

use anyhow::{Context, Result, bail};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The time for one command. It is less than the deadline of a commit.
const TIMEOUT_S: &str = "20";

/// Returns the place of a program. The `PATH` of a user often lacks the programs for root.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain(["/usr/sbin", "/sbin"].map(PathBuf::from));
    directories.map(|directory| directory.join(name)).find(|file| file.is_file())
}

/// Runs a command, and returns its output.
///
/// # Errors
/// It has failed, or taken too long.
pub(crate) fn run(words: &[&str]) -> Result<String> {
    let name = words.join(" ");
    let mut command = Command::new("timeout");
    command.arg(TIMEOUT_S).args(words).stdin(Stdio::null());
    let output = command.output().with_context(|| format!("cannot run `{name}`"))?;

    if !output.status.success() {
        let complaint = String::from_utf8_lossy(&output.stderr);
        bail!("`{name}` has failed ({}): {}", output.status, complaint.trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
