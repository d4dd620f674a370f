//! Tests of members whose logs contradict each other, because the disk of a member is an older copy.

use crate::raft::test_cluster::{TestCluster, config};
use crate::raft::{
    EntryKind, EntryPayload, HardState, LogEntry, Outgoing, RaftNode, RecoveredLog, StepError,
};
use quorate_model::base::ids::{Incarnation, LogIndex, Term};

/// Creates two clusters of the members 1 to 3 that have had different leaders in term 1: a member
/// whose disk was restored has forgotten that it voted for member 1. Member 3 is only in the first
/// one. The arguments are the numbers of their entries.
fn two_histories(first_entries: usize, second_entries: usize) -> (TestCluster, TestCluster) {
    let mut first = TestCluster::led_by_one(&[1, 2, 3]);
    let mut second = TestCluster::new(&[1, 2, 3]);
    second.cut = vec![Incarnation(3)];
    second.node(2).campaign();
    second.settle();
    for (cluster, leader, entries) in
        [(&mut first, 1, first_entries), (&mut second, 2, second_entries)]
    {
        for _ in 0..entries {
            cluster.propose(leader, format!("entry of member {leader}").as_bytes());
            cluster.settle();
        }
    }
    (first, second)
}

/// Lets member 3 of the first cluster meet the leader of the second one, and returns its error.
fn meet(first: &mut TestCluster, second: &mut TestCluster) -> Option<StepError> {
    second.cut.clear();
    let leader = second.leader().unwrap();
    (0..4).find_map(|_| {
        second.node(leader).tick();
        second.node(leader).tick();
        second.finish(leader);
        let mut packets = std::mem::take(&mut second.network).into_iter();
        let error = packets.find_map(|packet| {
            (packet.message.to == Incarnation(3)).then(|| first.deliver(&packet).err())?
        });
        first.finish(3);
        for answer in std::mem::take(&mut first.network) {
            match second.deliver(&answer) {
                Ok(()) | Err(StepError::NeverSent { .. }) => {}
                Err(error) => panic!("{error}"),
            }
        }
        error
    })
}

#[test]
fn two_leaders_of_one_term_are_detected() {
    for (known, new, later) in [(1, 1, 1), (1, 3, 1), (3, 1, 1), (3, 3, 1), (3, 3, 2)] {
        let (mut first, mut second) = two_histories(known, new);
        // The second leader can also be followed by another one, which has its entries.
        for term in 2..=later {
            second.restart(2);
            second.node(1).forget_leader();
            second.node(1).campaign();
            second.settle();
            assert_eq!((second.leader(), second.node(1).term()), (Some(1), Term(term)));
        }
        let outcome = meet(&mut first, &mut second);
        let case = (known, new, later);
        assert!(matches!(outcome, Some(StepError::TwoLeaders { .. })), "{case:?} {outcome:?}");
    }
}

/// Returns entries with these terms and data.
fn log(content: &[(u64, &str)]) -> Vec<LogEntry> {
    let entry = |(index, (term, data)): (u64, &(u64, &str))| LogEntry {
        index: LogIndex(index),
        term: Term(*term),
        kind: EntryKind::Normal,
        data: EntryPayload::from(data.as_bytes().to_vec()),
    };
    (1..).zip(content).map(entry).collect()
}

/// Both leaders of term 3 have written only their first entry, which is empty.
#[test]
fn two_leaders_with_equal_entries_are_detected_by_the_entry_before() {
    let first = log(&[(1, ""), (1, "change"), (3, "")]);
    let second = log(&[(1, ""), (2, ""), (3, "")]);
    let mut cluster = TestCluster::new(&[1, 2, 3]);
    for (id, entries) in [(1, &first), (2, &second), (3, &first)] {
        let hard_state = HardState { term: Term(3), vote: None, committed: LogIndex(1) };
        cluster.member(id).disk =
            RecoveredLog { snapshot: None, hard_state, entries: entries.clone() };
        cluster.restart(id);
    }
    cluster.node(1).campaign();
    let outcome = (0..2000).find_map(|_| {
        for id in cluster.ids() {
            cluster.finish(id);
        }
        let packet = cluster.network.pop_front()?;
        cluster.deliver(&packet).err()
    });
    assert_eq!(outcome, Some(StepError::TwoLeaders { index: LogIndex(3) }));
}

/// Restarts a node with these entries, which are all committed.
fn node_with(id: u64, entries: Vec<LogEntry>) -> RaftNode {
    let last = entries.last().map(|entry| (entry.index, entry.term)).unwrap();
    let hard_state = HardState { term: Term(4), vote: None, committed: last.0 };
    let disk = RecoveredLog { snapshot: None, hard_state, entries };
    RaftNode::new(&config(id, &[1, 2, 3]), disk).unwrap()
}

/// Returns the messages that a node sends now.
fn sent(node: &mut RaftNode) -> Vec<Outgoing> {
    let mut sent = Vec::new();
    while let Some(mut ready) = node.ready() {
        node.persisted(ready.number);
        sent.append(&mut ready.messages);
        sent.append(&mut ready.persisted_messages);
    }
    sent
}

/// The disk of a member was an older copy. So each of the other two has committed entries that the
/// other one lacks. If the one with the longer log led, the majority would have to give way.
#[test]
fn nobody_leads_with_the_vote_of_a_member_that_has_committed_other_entries() {
    let other = |index| Err(StepError::OtherHistory { index: LogIndex(index) });
    let known = [(1, ""), (1, "a"), (1, "b")];
    for (candidate, voter, expected) in [
        (&known[..], &known[..2], Ok(())),
        (&known, &known, Ok(())),
        (&known, &[(1, ""), (1, "x")], other(2)),
        (&known, &[(1, ""), (1, "a"), (1, "x")], other(3)),
        // The log of the candidate ends in a later term, but is shorter.
        (&[(1, ""), (2, "")], &known, other(3)),
        (&[(1, ""), (2, ""), (2, "b")], &known[..2], other(2)),
    ] {
        let (mut candidate, mut voter) = (node_with(1, log(candidate)), node_with(3, log(voter)));
        candidate.campaign();
        let asked = sent(&mut candidate).into_iter().find(|it| it.to == voter.id()).unwrap();
        voter.step(candidate.id(), &asked.frame, Vec::new()).unwrap();
        let vote = sent(&mut voter).pop().unwrap();
        assert_eq!(candidate.step(voter.id(), &vote.frame, Vec::new()), expected);
        // After a pre-vote, the candidate asks for the real one.
        assert_eq!(sent(&mut candidate).is_empty(), expected.is_err());
    }
}

/// The member has only a snapshot of entries that the leader never had.
#[test]
fn a_member_whose_snapshot_lies_beyond_the_log_of_the_leader_learns_of_it() {
    let (mut first, mut second) = two_histories(6, 2);
    first.tick_all(3);
    first.compact(3);
    let index = LogIndex(4);
    assert_eq!(meet(&mut first, &mut second), Some(StepError::CommittedConflict { index }));
}
