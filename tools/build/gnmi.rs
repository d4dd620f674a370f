//! The build script. It generates the messages of gNMI, and their descriptors for reflection.

#[expect(clippy::print_stdout, reason = "cargo reads it")]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=yang/gnmi");
    #[cfg(feature = "gnmi")]
    {
        let mut compiler = protox::Compiler::new(["yang/gnmi"])?;
        compiler.include_imports(true).open_file("gnmi1/gnmi.proto")?;
        let descriptors = std::path::Path::new(&std::env::var("OUT_DIR")?).join("gnmi.bin");
        std::fs::write(descriptors, compiler.encode_file_descriptor_set())?;
        prost_build::Config::new().btree_map(["."]).compile_fds(compiler.file_descriptor_set())?;
    }
    Ok(())
}
