//! The build script. It warns if russh lacks its patch.

use std::path::Path;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    check_patch(&std::env::var("CARGO_MANIFEST_DIR")?);
    Ok(())
}

/// Cargo shows no warning of a git dependency. There, `unpatched` marks the constructors of `Agent`.
fn check_patch(source: &str) {
    println!("cargo::rustc-check-cfg=cfg(unpatched)");
    println!("cargo::rerun-if-env-changed=RUSTC_WRAPPER");

    let wrapper = std::env::var_os("RUSTC_WRAPPER").unwrap_or_default();
    let has_wrapper = Path::new(&wrapper).with_file_name("russh.patch").is_file();
    let is_archive = Path::new(source).join("russh").is_dir();
    if has_wrapper || is_archive {
        return;
    }

    println!("cargo::rustc-cfg=unpatched");
    println!(
        "cargo::warning=russh lacks its patch, so ncclient will get only one attempt to log in."
    );
    println!(
        "cargo::warning=To apply it, build from scratch with RUSTC_WRAPPER='{source}/tools/rustc-wrapper'"
    );
    println!(
        "cargo::warning=To install the standard models, run '{source}/tools/yang-modules' --install ~/.cargo"
    );
}
