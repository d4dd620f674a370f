//! Checks that each crate that Quorate depends on has a reason in `src/ARCHITECTURE.md`.
//! `tools/deny.toml` has the rules for their licences and sources.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::string_slice,
    clippy::indexing_slicing,
    reason = "a test ends where something is wrong"
)]

use std::collections::BTreeSet;
use std::path::Path;

fn read(file: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).unwrap()
}

/// Returns the names between backticks.
fn quoted(text: &str) -> BTreeSet<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

#[test]
fn each_dependency_has_a_reason_in_the_architecture() {
    let manifest = read("Cargo.toml");
    let section = manifest.split("\n[dependencies]\n").nth(1).unwrap();
    let section = section.split("\n[").next().unwrap();
    let is_name = |line: &&str| !line.starts_with('#') && line.contains(" = ");
    let names: BTreeSet<&str> =
        section.lines().filter(is_name).map(|line| line.split(" = ").next().unwrap()).collect();
    let architecture = read("src/ARCHITECTURE.md");
    let table = architecture.split("\n## Dependencies\n").nth(1).unwrap();
    let rows = table.lines().filter(|line| line.starts_with("| "));
    let explained: BTreeSet<&str> =
        rows.flat_map(|row| quoted(row.split('|').nth(2).unwrap())).collect();
    let missing: Vec<&&str> = names.difference(&explained).collect();
    assert!(missing.is_empty(), "not in the table of src/ARCHITECTURE.md: {missing:?}");
    let is_feature = |name: &&&str| name.contains('-') && name.ends_with("-codec");
    let gone: Vec<&&str> = explained.difference(&names).filter(|name| !is_feature(name)).collect();
    assert!(gone.is_empty(), "in the table, but not in Cargo.toml: {gone:?}");
}
