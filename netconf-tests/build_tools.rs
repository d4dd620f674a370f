//! The scripts that cargo calls.

use crate::support::agent::root;
use std::process::Command;

#[test]
fn the_wrapper_compiles_nothing_if_its_patch_does_not_apply() {
    let other_russh = tempfile::tempdir().unwrap();
    let output = Command::new(root().join("tools/rustc-wrapper"))
        .args(["echo", "compiled"])
        .envs([("CARGO_CRATE_NAME", "russh"), ("CARGO_PKG_VERSION", "0.67.99")])
        .env("CARGO_MANIFEST_DIR", other_russh.path())
        .output()
        .unwrap();

    assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("error: cannot apply"), "{output:?}");
}
