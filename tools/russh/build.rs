//! Copies the source of russh that cargo has fetched and checked to `OUT_DIR`, and patches the copy.

mod patch;

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

const VERSION: &str = env!("CARGO_PKG_VERSION");

const VENDOR_ADVICE: &str = "If the crates are vendored, name their directory in \
    $CARGO_HOME/config.toml, or in a .cargo/config.toml in or above the source of Quorate.";

/// A package that needs one of russh's dependencies, which has none of its own.
///
/// With russh in its place, cargo would choose all those versions again, without the lock file of
/// the build. It would fail as soon as one of the fetched ones is yanked.
const PROBE_MANIFEST: &str = r#"
[package]
name = "probe"
edition = "2024"

[lib]
path = "unused.rs"

[dependencies]
hex-literal = "1"

[workspace]
"#;

fn main() -> ExitCode {
    // Cargo also runs the script again when the patch changes, because it is compiled in.
    println!("cargo::rerun-if-changed=build.rs");

    if let Err(error) = prepare_source() {
        eprintln!("cannot prepare the source of russh {VERSION}: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn prepare_source() -> Result<(), Box<dyn Error>> {
    let output = PathBuf::from(std::env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?);
    let source = find_russh(&crates_directory(&output.join("probe"))?)?;
    copy_directory(&source.join("src"), &output.join("src"))?;
    patch::apply(include_str!("../russh.patch"), &output)
}

/// Asks cargo for the directory with the sources from crates.io: its cache, or the vendored crates.
fn crates_directory(probe: &Path) -> Result<PathBuf, Box<dyn Error>> {
    let manifest = probe.join("Cargo.toml");
    // An earlier lock file may name a version that is no longer there.
    if probe.exists() {
        fs::remove_dir_all(probe)?;
    }
    fs::create_dir(probe)?;
    fs::write(&manifest, PROBE_MANIFEST)?;

    // Cargo reads its settings from the working directory upwards, and from CARGO_HOME. So it stays
    // in the directory of this crate, since OUT_DIR can be anywhere.
    let output = Command::new(std::env::var_os("CARGO").ok_or("CARGO is not set")?)
        .args(["metadata", "--offline", "--format-version=1", "--manifest-path"])
        .arg(&manifest)
        .output()?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{message}\n{VENDOR_ADVICE}").into());
    }

    // A parser for JSON would have to be compiled once more, for the machine that builds.
    let metadata = String::from_utf8(output.stdout)?;
    let dependency = metadata
        .split(r#""manifest_path":""#)
        .skip(1)
        .filter_map(|rest| rest.split('"').next().map(Path::new))
        .find(|path| !path.ends_with("probe/Cargo.toml"));
    let directory = dependency.and_then(|path| path.ancestors().nth(2));
    Ok(directory.ok_or("cargo metadata names no dependency")?.to_owned())
}

fn find_russh(crates: &Path) -> Result<PathBuf, Box<dyn Error>> {
    let has_version = |directory: &PathBuf| {
        let line = format!("\nname = \"russh\"\nversion = \"{VERSION}\"\n");
        fs::read_to_string(directory.join("Cargo.toml")).is_ok_and(|text| text.contains(&line))
    };

    // `cargo vendor` leaves out the version of a crate's newest copy.
    let candidates = [crates.join(format!("russh-{VERSION}")), crates.join("russh")];
    let found = candidates.into_iter().find(has_version);
    Ok(found.ok_or_else(|| format!("it is not in {}. {VENDOR_ADVICE}", crates.display()))?)
}

fn copy_directory(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in from.read_dir()? {
        let entry = entry?;
        let copy = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_directory(&entry.path(), &copy)?;
        } else {
            // `fs::copy` would keep a file read-only.
            fs::write(copy, fs::read(entry.path())?)?;
        }
    }
    Ok(())
}
