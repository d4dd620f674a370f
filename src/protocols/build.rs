//! The build script. It generates the messages of gNMI with `protoc`.

const PROTOS: &str = "../../yang/gnmi";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed={PROTOS}");

    #[cfg(feature = "gnmi")]
    prost_build::Config::new()
        .btree_map(["."])
        .skip_source_info()
        .file_descriptor_set_path(format!("{}/gnmi.bin", std::env::var("OUT_DIR")?))
        .compile_protos(&["gnmi1/gnmi.proto"], &[PROTOS])?;

    Ok(())
}
