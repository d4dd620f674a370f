use super::*;
use crate::base::cluster::policy::Policy;
use crate::base::ids::SessionId;
use crate::base::time::WallTime;
use crate::state::alarms::samples;
use crate::state::test_server::{NO_FEATURES, schema, server};
use crate::state::view::member_info::MemberInfo;
use crate::state::view::{JoinProgress, LockState, MemberProgress};
use crate::yang::tree::{Seed, Tree};

/// Returns both containers as XML, without the alarms.
fn xml(cluster: &ClusterState) -> String {
    let xml = samples::xml(cluster);
    let (before, rest) = xml.split_once("<alarm-count>").unwrap();
    format!("{before}</cluster-state>{}", rest.split_once("</cluster-state>").unwrap().1)
}

fn member(name: &str, incarnation: u64, progress: Option<MemberProgress>) -> MemberState {
    MemberState {
        other_settings: None,
        harmless_differences: Some("users".to_owned()),
        info: Some(MemberInfo { site: Some("east".to_owned()), ..MemberInfo::default() }),
        offer: None,
        version: None,
        connected: true,
        newest_feature_level: 4,
        name: name.to_owned(),
        incarnation,
        address: format!("{name}:8830"),
        voter: true,
        stays_learner: false,
        is_witness: false,
        is_down: false,
        active: true,
        last_contact_ms: progress.is_some().then_some(12),
        broken_links: Vec::new(),
        disk_full: name == "n3",
        is_empty: false,
        refused: if name == "n3" { "other models".to_owned() } else { String::new() },
        progress,
    }
}

fn progress(matched: u64, lag: u64, state: &'static str) -> Option<MemberProgress> {
    Some(MemberProgress { matched, lag, state })
}

/// Returns an entry of the history. Entries 9 and 10 have the same revision.
fn line(number: u64) -> HistoryLine {
    HistoryLine {
        confirmed: Some("started"),
        number,
        revision: number.min(9),
        transaction: format!("1.2.{number}"),
        user: "fred".to_owned(),
        session: Some(SessionId(7)),
        at: WallTime(951_782_400_000),
        origin: "n1".to_owned(),
        comment: None,
    }
}

fn blocker() -> Blocker {
    Blocker {
        session: SessionId(7),
        user: "fred".to_owned(),
        member: "n2".to_owned(),
        since: Some(WallTime(0)),
    }
}

/// Returns a leader and two followers. The second follower is behind.
fn three_members() -> Vec<MemberState> {
    vec![
        member("n1", 1, None),
        member("n2", 2, progress(20, 0, "replicate")),
        MemberState { active: false, voter: false, ..member("n3", 3, progress(7, 13, "snapshot")) },
    ]
}

/// Returns the state of the leader of these members.
#[expect(clippy::too_many_lines, reason = "one list of fields")]
fn leader() -> ClusterState {
    ClusterState {
        feature_level: 4,
        access_control: crate::request::access::Enforcement::Enforced,
        cluster_name: "lab".to_owned(),
        cluster_id: 0xC1,
        lineage: 0x11,
        node_name: "n1".to_owned(),
        incarnation: 1,
        boot: 4,
        ack_degraded: AckDegraded {
            count: 2,
            last: Some(WallTime(951_782_400_000)),
            missing: vec!["n3".to_owned()],
        },
        phase: NodePhase::Ready,
        role: "leader",
        term: 3,
        leader: Some("n1".to_owned()),
        voted_for: Some("n1".to_owned()),
        policy: Policy::Majority,
        is_read_only: false,
        voting_site: None,
        left_addresses: None,
        before_unconfirmed: None,
        candidate_changes: None,
        first_index: 11,
        last_index: 20,
        last_term: 3,
        commit_index: 19,
        applied_index: 19,
        snapshot_index: 10,
        revision: 9,
        digest: "d".repeat(64),
        served_models: Default::default(),
        learner_timeout_ms: None,
        excused_applications: Vec::new(),
        awaited_applications: Vec::new(),
        knows_validators: true,
        validators: Vec::new(),
        logged_validators: Default::default(),
        seed_count: 0,
        foreign_members: Vec::new(),
        host_keys: Vec::new(),
        schema_id: "5".repeat(64),
        layout: vec![
            ("/".to_owned(), DataClass::Local),
            ("/ietf-netconf-acm:nacm".to_owned(), DataClass::Shared),
        ],
        previous_members: vec!["n0".to_owned()],
        own_data: OwnDataState {
            is_provisional: true,
            back_to: None,
            refusal: Some("no".to_owned()),
            invalid: Some("bad".to_owned()),
        },
        set_aside: vec!["set-aside-9.xml".to_owned()],
        events_ahead: None,
        member_alarms: Vec::new(),
        waits: Vec::new(),
        copies: Vec::new(),
        is_disk_slow: false,
        is_thread_slow: false,
        exceeded_memory: None,
        exceeded_safe_memory: None,
        helper_problem: None,
        member_applications: Vec::new(),
        removed_members: Vec::new(),
        held_addresses: None,
        address_claim: Default::default(),
        keeps_data: false,
        pair: None,
        tokens: Vec::new(),
        outgoing_voters: vec!["n1".to_owned()],
        members: three_members(),
        committed: 9,
        failed: 2,
        queue: 1,
        leadership_changes: 1,
        last_leadership_change: Some(WallTime(0)),
        locks: vec![LockState { datastore: Datastore::Running, holder: blocker() }],
        confirmed: Some(PendingCommit {
            owner: blocker(),
            is_persistent: true,
            family: None,
            remaining_s: Some(9),
        }),
        last_commit: Some(WallTime(951_782_400_000)),
        join_progress: None,
        history: vec![line(8), line(10), line(9)],
    }
}

#[test]
fn a_leader_shows_everything() {
    assert_eq!(
        xml(&leader()),
        "<cluster-state xmlns=\"urn:quorate:cluster\"><cluster-name>lab</cluster-name>\
         <cluster-id>000000000000000000000000000000c1</cluster-id>\
         <lineage>00000000000000000000000000000011</lineage><policy>majority</policy>\
         <member-name>n1</member-name><incarnation>1</incarnation>\
         <publisher-id>18</publisher-id><boot>4</boot>\
         <phase>ready</phase><in-sync>true</in-sync><role>leader</role><voting>true</voting>\
         <leader>n1</leader><term>3</term><voted-for>n1</voted-for>\
         <leadership-changes>1</leadership-changes>\
         <last-leadership-change>1970-01-01T00:00:00Z</last-leadership-change>\
         <log><first-index>11</first-index><last-index>20</last-index><last-term>3</last-term>\
         <commit-index>19</commit-index><applied-index>19</applied-index><entries>10</entries>\
         <replicated-to-all>7</replicated-to-all></log><snapshot><index>10</index></snapshot>\
         <revision>9</revision>"
            .to_owned()
            + &format!(
                "<digest>{}</digest><set-aside>set-aside-9.xml</set-aside>\
                 <node-local><local>/</local><shared>/ietf-netconf-acm:nacm</shared>\
                 <former-member>n0</former-member><provisional>true</provisional>\
                 <refusal>no</refusal><invalid>bad</invalid></node-local><schema-id>{}</schema-id>\
                 <feature-level>4</feature-level>\
         <access-control>enforced</access-control>",
                "d".repeat(64),
                "5".repeat(64)
            )
            + "<reads>0</reads><failed-changes><lock>0</lock><validation>0</validation>\
         <conflict>0</conflict><veto>0</veto><no-quorum>0</no-quorum><other>0</other>\
         </failed-changes><transactions><committed>9</committed><failed>2</failed>\
         <queue-depth>1</queue-depth><last-commit>2000-02-29T00:00:00Z</last-commit></transactions>\
         <ack-degraded><count>2</count><last>2000-02-29T00:00:00Z</last><missing>n3</missing>\
         </ack-degraded><lock><datastore>running</datastore><session-id>7</session-id>\
         <user>fred</user><member>n2</member><since>1970-01-01T00:00:00Z</since></lock>\
         <confirmed-commit><session-id>7</session-id><user>fred</user><member>n2</member>\
         <since>1970-01-01T00:00:00Z</since><remaining-time>9</remaining-time>\
         <persistent>true</persistent></confirmed-commit>\
         <outgoing-voter>n1</outgoing-voter>\
         <member><name>n1</name><incarnation>1</incarnation><address>n1:8830</address>\
         <voting>true</voting><site>east</site><different-settings>users</different-settings>\
         <active>true</active><connected>true</connected>\
         <clock-offset>0</clock-offset><newest-feature-level>4</newest-feature-level></member>\
         <member><name>n2</name><incarnation>2</incarnation><address>n2:8830</address>\
         <voting>true</voting><site>east</site><different-settings>users</different-settings>\
         <active>true</active><connected>true</connected><last-contact>12</last-contact>\
         <newest-feature-level>4</newest-feature-level>\
         <progress><match-index>20</match-index><lag>0</lag><state>replicate</state></progress>\
         </member><member><name>n3</name><incarnation>3</incarnation><address>n3:8830</address>\
         <voting>false</voting><site>east</site><different-settings>users</different-settings>\
         <active>false</active><connected>true</connected><last-contact>12</last-contact>\
         <disk-full>true</disk-full><newest-feature-level>4</newest-feature-level>\
         <refused>other models</refused>\
         <progress><match-index>7</match-index><lag>13</lag><state>snapshot</state></progress>\
         </member></cluster-state><commit-history xmlns=\"urn:quorate:cluster\">"
            + &[(8, 8), (9, 9), (10, 9)]
                .map(|(number, revision)| format!(
                    "<commit><number>{number}</number><revision>{revision}</revision>\
                 <transaction-id>1.2.{number}</transaction-id><user>fred</user>\
                 <session-id>7</session-id><time>2000-02-29T00:00:00Z</time><origin>n1</origin>\
                 <confirmed-commit>started</confirmed-commit></commit>"
                ))
                .concat()
            + "</commit-history>"
    );
}

#[test]
fn leafs_without_a_value_are_left_out() {
    let state = xml(&ClusterState {
        phase: NodePhase::Joining,
        join_progress: Some(JoinProgress { received_bytes: 5, size_bytes: 10 }),
        ..ClusterState::default()
    });
    assert_eq!(
        state,
        "<cluster-state xmlns=\"urn:quorate:cluster\"><policy>synchronous</policy>\
         <phase>joining</phase><in-sync>false</in-sync>\
         <join><received>5</received><size>10</size></join>\
         <leadership-changes>0</leadership-changes><log><last-index>0</last-index>\
         <commit-index>0</commit-index><applied-index>0</applied-index></log>\
         <snapshot><index>0</index></snapshot><revision>0</revision>\
         <reads>0</reads><failed-changes><lock>0</lock><validation>0</validation>\
         <conflict>0</conflict><veto>0</veto><no-quorum>0</no-quorum><other>0</other>\
         </failed-changes><transactions><committed>0</committed><failed>0</failed><queue-depth>0</queue-depth>\
         </transactions><ack-degraded><count>0</count></ack-degraded></cluster-state>"
    );
}

#[test]
fn replicated_to_all_is_the_lowest_match_index_and_at_most_the_commit_index() {
    let (leader, alone) = (leader(), vec![member("n1", 1, None)]);
    for (members, expected) in [
        (leader.members.clone(), Some(7)),
        (vec![member("n1", 1, None), member("n2", 2, progress(20, 0, "replicate"))], Some(19)),
        // The leader does not know the progress of n2 yet.
        (vec![member("n1", 1, None), member("n2", 2, None)], Some(0)),
        (alone, Some(19)),
    ] {
        assert_eq!(replicated_to_all(&ClusterState { members, ..leader.clone() }), expected);
    }
    assert_eq!(replicated_to_all(&ClusterState { role: "follower", ..leader }), None);
}

#[test]
fn a_member_is_in_sync_if_it_is_ready_and_has_applied_all_committed_entries() {
    for (phase, applied_index, expected) in [
        (NodePhase::Ready, 19, true),
        (NodePhase::Ready, 18, false),
        (NodePhase::Stale, 19, false),
        (NodePhase::Diverged, 19, false),
        (NodePhase::Syncing, 19, false),
    ] {
        let state = ClusterState { phase, applied_index, ..leader() };
        assert_eq!(is_in_sync(&state), expected, "{phase:?} {applied_index}");
    }
}

/// Every value that the code can return is in an enumeration of the YANG module.
#[test]
fn the_yang_module_defines_every_phase_and_policy() {
    let module = include_str!("../../../../../yang/quorate-cluster.yang");
    let phases = [
        NodePhase::Recovering,
        NodePhase::Joining,
        NodePhase::Syncing,
        NodePhase::Converting,
        NodePhase::Subscribers,
        NodePhase::Ready,
        NodePhase::Stale,
        NodePhase::Diverged,
        NodePhase::Unfounded,
        NodePhase::Quarantined,
        NodePhase::Outdated,
        NodePhase::Stopped,
    ];
    for name in phases.map(phase).into_iter().chain(Policy::ALL.map(Policy::name)) {
        assert!(module.contains(&format!("enum {name} {{")), "{name}");
    }
}

#[test]
fn only_requested_containers_are_added() {
    let schema = schema();
    let Lookup::Found(history) = schema.child_in_module(None, MODULE, HISTORY) else {
        panic!("not implemented");
    };
    let mut tree = Tree::empty(Seed::default());
    let supplied = SuppliedState::default();
    add_current(&server(NO_FEATURES), &leader(), &supplied, |node| node == history, &mut tree.root);
    assert_eq!(tree.root.iter().map(|(node, _)| node).collect::<Vec<_>>(), [history]);
}

#[test]
fn an_alarm_shows_its_error_in_a_leaf_of_its_own() {
    let mut state = samples::state(samples::three());
    assert!(samples::xml(&state).ends_with("<alarm-count>0</alarm-count></cluster-state>"));
    state.own_data.invalid = Some("bad".to_owned());
    let expected = "<alarm-count>1</alarm-count><alarm><id>not-sound</id><resource>n1</resource>\
        <severity>critical</severity><cause>The configuration of this node is not valid, so it \
        accepts only a change that repairs it.</cause><detail>bad</detail><remedy>To set its \
        node-local data: quorate cluster local --edit FILE</remedy>\
        <since>2026-11-21T13:59:59Z</since><age>0</age></alarm></cluster-state>";
    assert!(samples::xml(&state).ends_with(expected), "{}", samples::xml(&state));
}
