//! `quorate-linux`: an application that applies interfaces, static routes and the settings of
//! ietf-system to Linux. Its model is in `tools/linux`.
//!
//! It uses nothing of the agent but the client library. Its five jobs have a thread and a
//! connection each, so that none waits for another.

mod adopt;
mod adoptable;
mod arguments;
mod clock;
mod configuration;
mod dhcp;
mod job;
mod jobs;
mod kernel;
mod leases;
mod programs;

use arguments::{Arguments, Command};
use clap::Parser;
use std::path::Path;
use std::sync::{Arc, mpsc};

fn main() -> anyhow::Result<()> {
    // The DHCP client starts this program again, with arguments that we cannot choose.
    if let Some(result) = dhcp::run_as_helper() {
        return result;
    }

    let Arguments { socket, state_dir, systemd, command } = Arguments::parse();
    match command {
        Some(Command::Adopt { dry_run }) => adopt::run(&socket, dry_run),
        None => serve(&socket, &state_dir, jobs::system_settings::Daemons { are_managed: systemd }),
    }
}

fn serve(
    socket: &Path,
    state_dir: &Path,
    daemons: jobs::system_settings::Daemons,
) -> anyhow::Result<()> {
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .with_target(false)
        .init();

    let intended = Arc::default();
    let settings = kernel::settings::Settings::open(state_dir)?;
    let (system, lease_signal) = jobs::system::SystemJob::new(daemons, state_dir)?;
    let jobs: [Box<dyn job::Job>; 5] = [
        Box::new(jobs::apply::Applier::new(
            settings,
            state_dir,
            Arc::clone(&intended),
            lease_signal,
        )?),
        Box::new(system),
        Box::new(jobs::checks::Checker(daemons)),
        Box::new(jobs::state::StateJob(intended)),
        Box::new(jobs::link_events::LinkWatcher::default()),
    ];
    let (ended, end) = mpsc::sync_channel(jobs.len());
    for mut job in jobs {
        let (socket, ended) = (socket.to_owned(), ended.clone());
        std::thread::spawn(move || {
            let run = std::panic::AssertUnwindSafe(|| job::run(&socket, &mut *job));
            ended.send(
                std::panic::catch_unwind(run)
                    .unwrap_or_else(|_| anyhow::anyhow!("a thread has panicked")),
            )
        });
    }
    Err(end.recv()?)
}
