//! Fuzzes Raft frames from another member. They are accepted or rejected, but must never cause a
//! panic.

use super::test_cluster::TestCluster;
use super::{CommittedEntry, EntryPayload, RaftNode};
use quorate_model::base::ids::Incarnation;
use quorate_model::fuzz::{CORPUS_SEED, Chance, FuzzTarget, run};

/// Creates a cluster of three members. Member 1 is the leader, some entries are committed, and no
/// message is on its way.
fn cluster() -> TestCluster {
    let mut cluster = TestCluster::led_by_one(&[1, 2, 3]);
    for data in [b"one", b"two"] {
        cluster.propose(1, data);
        cluster.settle();
    }
    cluster
}

/// Gives the frame to a member. The upper half of the first byte is the sender, and the lower half
/// is the receiver.
fn check(input: &[u8], chance: &mut Chance) -> bool {
    let Some((route, frame)) = input.split_first() else { return false };
    let (from, to) = (u64::from(route >> 4), u64::from(route & 15));
    if !(1..=3).contains(&to) {
        return false;
    }
    let mut cluster = cluster();
    let large = match chance.below(8) {
        0 => vec![EntryPayload::from(vec![7; 40])],
        _ => Vec::new(),
    };
    let taken = cluster.node(to).step(Incarnation(from), frame, large).is_ok();
    do_all(cluster.node(to));
    taken
}

/// Carries out the work that the frame has caused. This must not panic either. The frame may
/// convince the node of something false, because members are authenticated and trusted.
fn do_all(node: &mut RaftNode) {
    while let Some(ready) = node.ready() {
        node.persisted(ready.number);
        if let Some(snapshot) = ready.snapshot {
            node.advance_applied(snapshot.position.index);
        }
        for committed in ready.committed {
            if let CommittedEntry::Membership(change) = &committed.entry {
                node.apply_membership(change).ok();
            }
            node.advance_applied(committed.index);
        }
    }
}

#[test]
#[ignore = "slow"]
fn raft() {
    let mut cluster = cluster();
    cluster.propose(1, b"three");
    let mut corpus = Vec::new();
    for round in 0..12_u64 {
        if round == 3 {
            cluster.node(1).tick();
            cluster.node(1).tick();
        }
        if round == 6 {
            cluster.node(2).campaign();
        }
        for id in 1..=3 {
            cluster.finish(id);
        }
        for packet in std::mem::take(&mut cluster.network) {
            let (from, to) = (packet.from, packet.message.to);
            let route = u8::try_from(from.0 << 4 | to.0).unwrap();
            corpus.push([vec![route], packet.message.frame.clone()].concat());
            // Some messages arrive too late and are rejected, as in a real cluster.
            cluster.node(to.0).step(from, &packet.message.frame, packet.message.large).ok();
        }
    }
    corpus.retain(|input| check(input, &mut Chance(CORPUS_SEED)));
    assert!(corpus.len() > 5, "{} frames", corpus.len());
    let tokens = ["\u{8}", "\u{1}", "\u{7f}", "\0", "\u{12}", "\u{80}\u{80}\u{80}\u{80}\u{1}"];
    run(&FuzzTarget { name: "raft", corpus, tokens: &tokens, cpu_ms_max: 2_000, check: &check });
}
