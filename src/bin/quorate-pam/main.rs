//! `quorate-pam`: an application that checks passwords with PAM, and names the groups of their users.
//!
//! It uses nothing of the agent but the application protocol, and the decoder for text files.

mod arguments;
mod connection;
mod libpam;
mod settings;
mod unix_group;
mod worker;

use arguments::PamArguments;
use clap::Parser;
use libpam::PamLibrary;
use settings::PamSettings;

fn main() -> anyhow::Result<()> {
    let arguments = PamArguments::parse();
    if arguments.worker {
        return worker::serve(&arguments.config);
    }

    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .with_target(false)
        .init();

    // Each worker repeats both steps. Here they report mistakes before the first login.
    let settings = PamSettings::read(&arguments.config)?;
    PamLibrary::load()?;

    Err(connection::run(&arguments, settings.deadline_ms))
}
