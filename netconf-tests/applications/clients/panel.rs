//! An agent with a linked participant, which writes the label of the panel to a file of its hardware.
//! It fails while there is a file `fail-panel`.

use crate::support::application::own_invocation;
use quorate::{Agent, Alarm, Change, Configuration, Participant, Registration};
use std::path::PathBuf;

struct Panel {
    hardware: PathBuf,
}

impl Panel {
    fn show(&self, configuration: &Configuration) -> Result<(), Alarm> {
        if self.hardware.join("fail-panel").exists() {
            return Err(Alarm("the display is dark".to_owned()));
        }

        let label = configuration.leaf("/plant:panel/label").unwrap_or_default();
        std::fs::write(self.hardware.join("label"), label).unwrap();
        Ok(())
    }
}

impl Participant for Panel {
    fn try_start(&mut self, configuration: &Configuration) -> Result<(), Alarm> {
        self.show(configuration)
    }

    fn commit(&mut self, change: &Change) -> Result<(), Alarm> {
        self.show(change.after())
    }

    fn can_repair(&self) -> bool {
        true
    }

    fn repair(&mut self, configuration: &Configuration) -> Result<(), Alarm> {
        self.show(configuration)
    }
}

/// Runs that agent until it is asked to end. Returns false if this process was not started for that.
pub(super) fn run_if_asked() -> bool {
    let Some((arguments, hardware)) = own_invocation() else { return false };
    let agent = Agent::from_arguments(arguments.into_iter().map(Into::into)).unwrap();
    let registration = Registration::new("panel").path("/plant:panel");
    let _status = agent.participant(registration, Panel { hardware }).run().unwrap();
    true
}
