//! Follows whole changes, as code for sysrepo does.

use quorate::client::{Application, Entry, Failure, Transaction, WholeChanges};

struct Ports;

fn count(items: &[Entry], value: u32) -> usize {
    items.iter().filter(|item| item.after == Some(value.into())).count()
}

impl WholeChanges for Ports {
    fn prepare(&mut self, items: &[Entry], _: &Transaction<'_>) -> Result<(), Failure> {
        println!("prepare {}", count(items, 100));
        if count(items, 13) > 0 { Err(Failure::new("unlucky")) } else { Ok(()) }
    }

    fn abort(&mut self, items: &[Entry]) {
        println!("abort {}", count(items, 100));
    }

    fn commit(&mut self, items: &[Entry], _: &Transaction<'_>) -> Result<(), Failure> {
        println!("commit {}", count(items, 100));
        Ok(())
    }
}

pub(super) fn application() -> Application {
    Application::new("whole")
        .serial()
        .whole_changes(["/box:ports"], Ports)
        .provide("/box:health", |_| Ok("<health><load>3</load></health>".into()))
}
