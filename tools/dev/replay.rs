//! Repeats a recording of a real agent (`src/cluster/replay.rs`). `tools/dev/simulate --replay FILE` builds and
//! starts this program.
#![allow(clippy::print_stdout, reason = "a tool may print")]

use quorate_cluster::replay::{ReplayTrace, Replayed, replay};
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let Some(file) = arguments.next() else {
        println!("usage: tools/dev/simulate --replay FILE [--trace]");
        return ExitCode::from(2);
    };
    let trace = arguments.next().is_some_and(|argument| argument == "--trace");
    let recording = match std::fs::read(&file) {
        Ok(recording) => recording,
        Err(error) => {
            println!("cannot read {file}: {error}");
            return ExitCode::from(2);
        }
    };
    let sink = trace.then(|| -> ReplayTrace { Box::new(|line: &str| println!("{line}")) });
    match replay(&recording, sink) {
        Ok(Replayed { records, time_ms, ended }) => {
            println!("{records} records of {time_ms} ms: the agent did the same again");
            if let Some(why) = ended {
                println!("it ended: {why}");
            }
            ExitCode::SUCCESS
        }
        Err(what) => {
            println!("{what}");
            ExitCode::FAILURE
        }
    }
}
