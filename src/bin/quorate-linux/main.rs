//! `quorate-linux`: an application that applies interfaces, static routes and the host name to the
//! kernel. Its model is in `tools/linux`.
//!
//! It uses nothing of the agent but the client library. Its four jobs have a thread and a
//! connection each, so that none waits for another.

mod addresses;
mod apply;
mod arguments;
mod checks;
mod clock;
mod configuration;
mod interface_state;
mod job;
mod link_events;
mod links;
mod neighbours;
mod netlink;
mod routes;
mod settings;
mod state;
mod static_routes;

use arguments::Arguments;
use clap::Parser;
use std::sync::{Arc, mpsc};

fn main() -> anyhow::Result<()> {
    let Arguments { socket, state_dir } = Arguments::parse();
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .with_target(false)
        .init();
    let intended = Arc::default();
    let jobs: [Box<dyn job::Job>; 4] = [
        Box::new(apply::Applier::new(
            settings::Settings::open(&state_dir)?,
            Arc::clone(&intended),
        )?),
        Box::new(checks::Checker),
        Box::new(state::Reporter(intended)),
        Box::new(link_events::LinkWatcher::default()),
    ];
    let (ended, end) = mpsc::sync_channel(jobs.len());
    for mut job in jobs {
        let (socket, ended) = (socket.clone(), ended.clone());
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
