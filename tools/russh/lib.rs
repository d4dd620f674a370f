//! The SSH library russh, with `tools/russh.patch`. `build.rs` prepares the source.
#![allow(
    warnings,
    clippy::all,
    macro_expanded_macro_exports_accessed_by_absolute_paths,
    reason = "this is the code of another project"
)]

include!(concat!(env!("OUT_DIR"), "/src/lib_inner.rs"));
