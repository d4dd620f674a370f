//! The build script. It generates the messages of gNMI, and warns if russh lacks its patch.

use std::path::Path;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    check_patch(&std::env::var("CARGO_MANIFEST_DIR")?);

    println!("cargo::rerun-if-changed=yang/gnmi");
    #[cfg(feature = "gnmi")]
    {
        let mut compiler = protox::Compiler::new(["yang/gnmi"])?;
        compiler.include_imports(true).open_file("gnmi1/gnmi.proto")?;
        let descriptors = Path::new(&std::env::var("OUT_DIR")?).join("gnmi.bin");
        std::fs::write(descriptors, compiler.encode_file_descriptor_set())?;
        prost_build::Config::new().btree_map(["."]).compile_fds(compiler.file_descriptor_set())?;
    }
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
