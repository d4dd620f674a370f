//! States of a cluster, for the tests of alarms and of the command that prints them.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "only tests call this code"
)]
#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only some of the fixtures"))]

use super::alarms;
use super::tracker::DatedAlarm;
use crate::request::access::Enforcement;
use crate::state::cluster::pair::{CardRole, FailoverObstacle, PairState};
use crate::state::operational::SuppliedState;
use crate::state::operational::cluster::add_current;
use crate::state::test_server::{NO_FEATURES, server};
use crate::state::view::{ClusterState, MemberProgress, MemberState, NodePhase};
use crate::yang::print::print_all;
use crate::yang::tree::{Seed, Tree};

pub fn member(name: &str) -> MemberState {
    MemberState {
        name: name.to_owned(),
        address: format!("{name}.example:8830"),
        voter: true,
        active: true,
        last_contact_ms: Some(12),
        progress: progress(3, "replicate"),
        ..MemberState::default()
    }
}

pub fn progress(lag: u64, state: &'static str) -> Option<MemberProgress> {
    Some(MemberProgress { matched: 0, lag, state })
}

pub fn silent(name: &str) -> MemberState {
    MemberState { active: false, last_contact_ms: Some(125_000), ..member(name) }
}

/// Returns the entry of the leader itself, which contains neither contact nor progress.
pub fn own(name: &str) -> MemberState {
    MemberState { last_contact_ms: None, progress: None, ..member(name) }
}

pub fn full(member: MemberState) -> MemberState {
    MemberState { disk_full: true, ..member }
}

pub fn three() -> Vec<MemberState> {
    vec![own("n1"), member("n2"), member("n3")]
}

/// Returns the state as n1 reports it, which is the leader.
pub fn state(members: Vec<MemberState>) -> ClusterState {
    ClusterState {
        cluster_name: "lab".to_owned(),
        node_name: "n1".to_owned(),
        phase: NodePhase::Ready,
        role: "leader",
        leader: Some("n1".to_owned()),
        term: 3,
        revision: 42,
        feature_level: 8,
        access_control: Enforcement::Enforced,
        members,
        ..ClusterState::default()
    }
}

/// Returns the state of a pair as n1 reports it, which is the active card.
pub(crate) fn active_card(obstacle: Option<FailoverObstacle>) -> PairState {
    PairState {
        role: CardRole::Active,
        partner: Some("n2".into()),
        active: Some("n1".into()),
        obstacle,
        expects_failover: false,
        fence_failure: None,
        fence_survivor: None,
        is_split: false,
        awaits_partner: false,
        absence_failure: None,
        started_without: None,
        fences_succeeded: 0,
        fences_failed: 0,
    }
}

/// Returns the containers of the module quorate-cluster as XML.
pub fn xml(cluster: &ClusterState) -> String {
    let (server, mut tree) = (server(NO_FEATURES), Tree::empty(Seed::default()));
    let dated = |alarm| DatedAlarm { alarm, since: server.statistics.start_time, age_ms: 0 };
    let alarms = alarms(cluster, &[]).into_iter().map(dated).collect();
    let supplied = SuppliedState { alarms, ..SuppliedState::default() };

    add_current(&server, cluster, &supplied, |_| true, &mut tree.root);
    String::from_utf8(print_all(&server.schema, &tree)).unwrap()
}
