//! An example of an agent with its own participant, as a device vendor would write it. It accepts
//! the flags of `quorate run`. `tools/bench --cluster` measures a cluster of such agents, also with
//! `ONE_AT_A_TIME` in the environment, which turns the pipeline off.

use quorate::{Agent, Alarm, Change, Participant, Refusal, Registration};
use std::process::ExitCode;

/// The allocator of the program `quorate`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A participant that agrees to every change after it has looked at the changed items.
struct Witness {
    has_pipeline: bool,
}

impl Participant for Witness {
    fn prepare(&mut self, change: &Change) -> Result<(), Refusal> {
        if change.items().is_empty() {
            return Err(Refusal("the change is empty".to_owned()));
        }
        Ok(())
    }

    fn commit(&mut self, _: &Change) -> Result<(), Alarm> {
        Ok(())
    }

    fn has_pipeline(&self) -> bool {
        self.has_pipeline
    }
}

fn main() -> anyhow::Result<ExitCode> {
    let has_pipeline = std::env::var_os("ONE_AT_A_TIME").is_none();
    Agent::from_arguments(std::env::args_os().skip(1))?
        .participant(Registration::new("witness"), Witness { has_pipeline })
        .run()
}
