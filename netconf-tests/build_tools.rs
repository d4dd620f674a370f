//! The crate that builds russh with its patch.

#[path = "../tools/russh/patch.rs"]
mod patch;

use crate::support::agent::root;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

/// The version requirement and the features of each dependency.
type Dependencies = BTreeMap<String, (String, BTreeSet<String>)>;

fn strings(list: &Value) -> impl Iterator<Item = String> {
    list.as_array().unwrap().iter().map(|text| text.as_str().unwrap().to_owned())
}

/// Returns what a package of `cargo metadata` needs on Linux with these features.
fn dependencies(package: &Value, features: &[String]) -> Dependencies {
    let enabled: Vec<_> =
        features.iter().flat_map(|name| strings(&package["features"][name])).collect();
    let mut found = Dependencies::new();

    for dependency in package["dependencies"].as_array().unwrap() {
        let name = dependency["name"].as_str().unwrap();
        let is_unused = dependency["optional"] == true && !enabled.contains(&format!("dep:{name}"));
        if is_unused || !dependency["kind"].is_null() || dependency["target"] == "cfg(windows)" {
            continue;
        }

        let (version, features) = found.entry(name.to_owned()).or_default();
        *version = dependency["req"].as_str().unwrap().to_owned();
        features.extend(strings(&dependency["features"]));
        features.extend((dependency["uses_default_features"] == true).then(|| "default".into()));
        let prefix = format!("{name}/");
        features.extend(enabled.iter().filter_map(|item| Some(item.strip_prefix(&prefix)?.into())));
    }
    found
}

#[test]
fn our_crate_has_the_version_and_the_dependencies_of_russh() {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--locked", "--format-version=1", "--filter-platform=host-tuple"])
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    let [ours, russh] = ["quorate-russh", "russh"]
        .map(|name| packages.iter().find(|package| package["name"] == name).unwrap());

    let features: Vec<_> = strings(&ours["features"]["default"]).collect();
    let mut repeated = dependencies(ours, &features);
    let (pinned, _) = repeated.remove("russh").unwrap();

    assert_eq!(pinned, format!("={}", ours["version"].as_str().unwrap()));
    assert_eq!(ours["edition"], russh["edition"]);
    assert_eq!(repeated, dependencies(russh, &features));
}

#[test]
fn a_patch_applies_only_to_the_exact_lines() {
    let diff = "Why.\n\n--- a/f\n+++ b/f\n@@ -1,1 +1,2 @@\n a\n+new\n@@ -3,2 +4,2 @@\n-c\n+C\n d\n";
    let check = |text: &str| {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("f");
        std::fs::write(&file, text).unwrap();
        patch::apply(diff, directory.path()).map_err(|error| error.to_string())?;
        Ok::<_, String>(std::fs::read_to_string(file).unwrap())
    };

    assert_eq!(check("a\nb\nc\nd\n").unwrap(), "a\nnew\nb\nC\nd\n");
    for text in ["a\nb\nx\nd\n", "a\nb\nb\nc\nd\n", "a\n"] {
        assert_eq!(check(text).unwrap_err(), "the patch does not match line 3 of f");
    }
}
