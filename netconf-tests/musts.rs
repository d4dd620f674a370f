//! Checks the tables in `musts/`, which have a row for each sentence of an RFC that contains MUST.
//!
//! The first line of a table is `# N sentences ...`. A row is `section | first words | test_name`,
//! or `section | first words | no test: reason`. Other lines are empty or begin with `#`.
//! A row can name several tests, with commas. A test outside the files of its RFC has its module: `ssh::name`.

use crate::support::agent::root;
use std::fs::{read_dir, read_to_string};

/// Returns the names and the texts of the files in `directory` whose names begin with `prefix`.
fn files(directory: &str, prefix: &str) -> Vec<(String, String)> {
    let paths = read_dir(root().join(directory)).unwrap().map(|entry| entry.unwrap().path());
    paths
        .map(|path| (path.file_stem().unwrap().to_string_lossy().into_owned(), path))
        .filter(|(name, path)| name.starts_with(prefix) && path.is_file())
        .map(|(name, path)| (name, read_to_string(path).unwrap()))
        .collect()
}

/// Returns whether the source has this test, and `tools/test --all` runs it.
fn defines(source: &str, name: &str) -> bool {
    let Some((before, _)) = source.split_once(&format!("\nfn {name}()")) else { return false };
    let attribute = before.lines().last().unwrap_or_default();
    ["#[test]", "#[ignore = \"slow\"", "#[ignore = \"slow, ", "#[ignore = \"needs "]
        .iter()
        .any(|start| attribute.starts_with(start))
}

fn check(rfc: &str, table: &str) {
    let is_row = |line: &&str| !line.is_empty() && !line.starts_with('#');
    let rows: Vec<&str> = table.lines().filter(is_row).collect();
    let heading = format!("# {} sentences", rows.len());
    assert!(table.starts_with(&heading), "{rfc}: the first line does not say {heading:?}");
    let sources = files("netconf-tests/rfc", &format!("{rfc}_"));
    for row in rows {
        let columns: Vec<&str> = row.split('|').map(str::trim).collect();
        assert!(columns.len() == 3 && !columns.contains(&""), "{rfc}: malformed row: {row}");
        if columns[2].starts_with("no test: ") {
            continue;
        }
        for test in columns[2].split(", ") {
            let exists = match test.rsplit_once("::") {
                Some((module, name)) => {
                    let file =
                        root().join(format!("netconf-tests/{}.rs", module.replace("::", "/")));
                    read_to_string(file).is_ok_and(|source| defines(&source, name))
                }
                None => sources.iter().any(|(_, source)| defines(source, test)),
            };
            assert!(exists, "{rfc}: unknown test {test}: {row}");
        }
    }
}

#[test]
fn every_must_has_a_test_or_a_reason() {
    let tables = files("netconf-tests/musts", "");
    assert!(!tables.is_empty());
    for (rfc, table) in tables {
        check(&rfc, &table);
    }
}
