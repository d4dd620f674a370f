//! Fuzzes the reader of format 2. A state that it returns must fit into a current snapshot.

use super::tests::{fixture, schema};
use super::{format2, snapshot_content};
use quorate_cluster::raft::{EntryKind, LogEntry};
use quorate_cluster::replication::snapshot::encode;
use quorate_cluster::storage::{Disk, verify};
use quorate_model::fuzz::{Chance, FuzzTarget, run};
use std::sync::Arc;

#[test]
#[ignore = "slow"]
fn migration() {
    let schema = schema();
    let disk: Arc<dyn Disk> = fixture("pending");
    let log = verify(&*disk).unwrap().raft;
    let snapshot = snapshot_content(&disk, log.base().index).unwrap();
    let base = format2::snapshot(&snapshot, &schema).unwrap();
    let entries = log.entries.iter().filter(|entry| entry.kind == EntryKind::Normal);
    let corpus = entries.map(|entry| entry.data.to_vec()).chain([snapshot]).collect();
    let check = |input: &[u8], _: &mut Chance| {
        let entry = LogEntry { data: input.to_vec().into(), ..log.entries[0].clone() };
        let state = format2::snapshot(input, &schema)
            .or_else(|_| format2::apply_entry(base.clone(), &entry, &schema));
        let is_state = state.map(|state| encode(&state, &schema, &mut |_| {}).unwrap()).is_ok();
        is_state || format2::identity(input).is_some()
    };
    let tokens = ["QRS1", "\0\0\0\0"];
    run(&FuzzTarget {
        name: "migration",
        corpus,
        tokens: &tokens,
        cpu_ms_max: 2_000,
        check: &check,
    });
}
