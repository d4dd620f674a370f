//! The `quorate` command.

use std::process::ExitCode;

/// A commit allocates and frees many small tree nodes, on several threads.
#[global_allocator]
static ALLOCATOR: quorate::Allocator = quorate::Allocator;

fn main() -> ExitCode {
    quorate::cli::main()
}
