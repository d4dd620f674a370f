//! The build script. It finds the text for `--version` and the digest for compiled models.
#![expect(
    deprecated,
    reason = "unlike its successor, SipHasher is the same in all versions of Rust"
)]

use std::hash::{Hasher, SipHasher};
use std::path::Path;
use std::process::Command;

/// The sources on which compiled models depend. Builds for all processors and with all features have
/// the same ones, so they can use each other's files.
const COMPILER_SOURCES: [&str; 5] =
    ["src/cli/mock", "src/daemon/models", "src/daemon/startup", "src/model", "yang"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut hasher = SipHasher::new();
    for path in COMPILER_SOURCES {
        println!("cargo::rerun-if-changed={path}");
        hash_sources(Path::new(path), &mut hasher)?;
    }
    hash_libyang(&mut hasher)?;
    println!("cargo::rustc-env=QUORATE_COMPILER={:016x}", hasher.finish());

    let version = std::env::var("CARGO_PKG_VERSION")?;
    match archived_commit().or_else(checked_out_commit) {
        Some(commit) => println!("cargo::rustc-env=QUORATE_VERSION={version} ({commit})"),
        None => println!("cargo::rustc-env=QUORATE_VERSION={version}"),
    }
    Ok(())
}

fn hash_sources(path: &Path, hasher: &mut SipHasher) -> std::io::Result<()> {
    if path.is_dir() {
        let entries = path.read_dir()?.map(|entry| Ok(entry?.path()));
        let paths: std::io::Result<std::collections::BTreeSet<_>> = entries.collect();
        return paths?.iter().try_for_each(|path| hash_sources(path, hasher));
    }

    if path.extension().is_some_and(|it| it == "rs" || it == "toml" || it == "yang") {
        hasher.write(&std::fs::read(path)?);
    }
    Ok(())
}

/// Adds the version, the source and the checksum of the crates that bring libyang.
fn hash_libyang(hasher: &mut SipHasher) -> std::io::Result<()> {
    println!("cargo::rerun-if-changed=Cargo.lock");
    let lock = std::fs::read_to_string("Cargo.lock")?;

    for name in ["libyang2-sys", "yang2"] {
        let (_, rest) = lock
            .split_once(&format!("name = \"{name}\""))
            .ok_or_else(|| std::io::Error::other(format!("Cargo.lock lacks {name}")))?;
        for line in rest.lines().take_while(|line| !line.starts_with("dependencies")) {
            hasher.write(line.as_bytes());
        }
    }
    Ok(())
}

/// Returns the commit that `git archive` has written in place of the placeholder (.gitattributes).
fn archived_commit() -> Option<String> {
    let commit = "$Format:%h$";
    (!commit.starts_with('$')).then(|| commit.to_owned())
}

/// Only a release asks git. Otherwise each commit would compile this crate and its tests again.
fn checked_out_commit() -> Option<String> {
    // Without `.git`, git would answer for a repository around the source.
    if std::env::var("PROFILE").ok()? != "release" || !Path::new(".git").exists() {
        return None;
    }

    for name in ["HEAD", "logs/HEAD"] {
        let file = rev_parse("--git-path", name)?;
        if Path::new(&file).exists() {
            println!("cargo::rerun-if-changed={file}");
        }
    }
    rev_parse("--short", "HEAD")
}

fn rev_parse(option: &str, name: &str) -> Option<String> {
    let output = Command::new("git").args(["rev-parse", option, name]).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
