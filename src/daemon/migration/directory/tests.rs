//! Interrupts the migration of the directories in `netconf-tests/data/format-2`.

use super::{migrate, old_identity, old_state};
use crate::daemon::startup::replay::last_state;
use quorate_cluster::replication::snapshot::encode;
use quorate_cluster::replication::state::State;
use quorate_cluster::storage::simulated_disk::{SimulatedDisk, Unsynced};
use quorate_cluster::storage::{Disk, LogOptions, MemberIdentity, recover, replace_file, verify};
use quorate_model::yang::schema::Schema;
use std::sync::Arc;

pub(super) fn schema() -> Arc<Schema> {
    let text = include_str!("../../../../netconf-tests/yang/bench-routes.yang");
    quorate_model::yang::libyang::compile_for_test(&[("bench-routes", text)])
}

pub(super) fn fixture(name: &str) -> Arc<SimulatedDisk> {
    let disk = SimulatedDisk::new();
    let directory = format!("{}/netconf-tests/data/format-2/{name}", env!("CARGO_MANIFEST_DIR"));
    for file in std::fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let content = std::fs::read(file.path()).unwrap();
        replace_file(&disk, file.file_name().to_str().unwrap(), &content).unwrap();
    }
    Arc::new(disk)
}

fn encoded(state: &State, schema: &Schema) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(state, schema, &mut |chunk| bytes.extend_from_slice(chunk)).unwrap();
    bytes
}

/// Crashes at each operation of the disk, and at the same operation of the next attempt.
fn check(name: &str, unsynced: Unsynced, schema: &Arc<Schema>) {
    let old: Arc<dyn Disk> = fixture(name);
    let identity = old_identity(&*old).unwrap().unwrap();
    let expected = old_state(&old, &verify(&*old).unwrap().raft, schema, &identity).unwrap();
    for step in 0.. {
        let simulated = fixture(name);
        let disk: Arc<dyn Disk> = simulated.clone();
        let [is_complete, _] = [unsynced, Unsynced::Lost].map(|unsynced| {
            simulated.crash_at(simulated.operations() + step);
            let is_complete = migrate(&disk, schema, None).is_ok();
            simulated.restart(unsynced);
            is_complete
        });
        migrate(&disk, schema, None).unwrap();
        assert_eq!(MemberIdentity::read(&*disk).unwrap(), Some(identity));
        let log = recover(Arc::clone(&disk), LogOptions::default()).unwrap().raft;
        let found = last_state(&disk, &log, schema, &identity).unwrap();
        assert!(encoded(&found, schema) == encoded(&expected, schema), "{name}, step {step}");
        if is_complete {
            assert!(step > 10, "the disk did not crash");
            break;
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_step_loses_nothing() {
    let schema = schema();
    for name in ["log", "snapshot", "pending"] {
        for unsynced in [Unsynced::Kept, Unsynced::Lost, Unsynced::Torn(1), Unsynced::Torn(2)] {
            check(name, unsynced, &schema);
        }
    }
}
