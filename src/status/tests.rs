use super::advice::advice;
use super::element::XmlElement;
use super::state::ClusterStatus;
use super::text::{self, exit_status, this_node, why_not_serving};
use quorate_model::base::cluster::member_report::{AwaitedStep, CommitWait, ReportedAlarm};
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::time::WallTime;
use quorate_model::state::alarms::duration;
use quorate_model::state::alarms::samples::{
    full, member, own, progress, silent, state, three, xml,
};
use quorate_model::state::test_server::{NO_FEATURES, server};
use quorate_model::state::view::{ClusterState, MemberState, NodePhase};
use quorate_model::yang::schema::{NodeId, NodeKind, Schema};
use quorate_model::yang::types::words::type_text;

fn parsed(xml: &str) -> ClusterStatus {
    ClusterStatus::from_xml(&XmlElement::parse(xml.as_bytes()).unwrap(), WallTime(0))
}

/// Returns the state as the command gets it from an agent.
fn reported(state: &ClusterState) -> ClusterStatus {
    parsed(&xml(state))
}

fn page(state: &ClusterState) -> String {
    text::page(&reported(state))
}

#[test]
fn the_page_shows_the_leader_the_lag_of_members_and_advice() {
    let mut slow = member("n3");
    slow.version = Some("0.1.0".to_owned());
    slow.progress = progress(5000, "replicate");
    let state = ClusterState {
        last_leadership_change: Some(WallTime(1_795_269_599_000)),
        ..state(vec![own("n1"), silent("n2"), slow])
    };
    assert_eq!(
        page(&state),
        "\
Cluster    lab, policy synchronous
Leader     n1, term 3, since 2026-11-21T13:59:59Z
Revision   42
This node  n1, leader, ready, in sync

MEMBER  ADDRESS          ROLE    LAST CONTACT      ENTRIES BEHIND  VERSION  CLOCK
n1      n1.example:8830  leader  this node         -                        0 s
n2      n2.example:8830  voter   silent for 2 min  3                        0 s
n3      n3.example:8830  voter   12 ms ago         5000            0.1.0    0 s

! No contact with n2 for 2 min. [member-silent, major, new]
  Is it running, and can it be reached at n2.example:8830?
  If its machine or disk is lost: quorate cluster replace n2
! 2 of 3 voters are connected, and 2 are needed: if one more fails, the configuration cannot be changed. [last-majority, major, new]
  Bring back n2 before you stop another member.
- n3 is 5000 log entries behind. [member-behind, minor, new]
  If this number grows, its disk or its network is too slow.
"
    );
}

#[test]
fn the_page_shows_the_alarms_of_others_once_and_for_whom_a_commit_waits() {
    let alarm = |member: &str, id: &str, resource: &str| {
        let [id, resource, severity] = [id, resource, "critical"].map(str::to_owned);
        let (cause, remedy) = (format!("{id}."), "Act.".to_owned());
        (
            member.to_owned(),
            ReportedAlarm { id, resource, severity, cause, remedy, ..Default::default() },
        )
    };
    let mut state = state(three());
    for member in ["n2", "n3"] {
        state.member_alarms.push(alarm(member, "read-only", "cluster"));
        state.member_alarms.push(alarm(member, "participant-failed", "routes"));
    }
    state.member_alarms.push(alarm("n2", "member-silent", "n3"));
    state.waits =
        vec![CommitWait { member: "n2".into(), step: AwaitedStep::Store, application: None }];
    let page = page(&state);
    let lines: Vec<&str> = page.lines().skip(10).filter_map(|it| it.split(" [").next()).collect();
    let expected = [
        "! n2: read-only.",
        "  On n2: Act.",
        "! n2: participant-failed.",
        "  On n2: Act.",
        "! n3: participant-failed.",
        "  On n3: Act.",
        "- A commit waits for n2 to store it.",
    ];
    assert_eq!(lines, expected, "{page}");
    assert_eq!(exit_status(&reported(&state)), 4, "the clients of this member are served");
}

/// Without a majority that can store changes, the command that removes a member would not end.
#[test]
fn a_member_that_completes_the_majority_but_needs_a_snapshot_is_named() {
    let mut joining = member("n3");
    joining.progress = progress(0, "snapshot");
    let waiting = state(vec![own("n1"), silent("n2"), joining.clone()]);
    check(&waiting, 5, &["No contact with n2", "wait until n3 has received a snapshot"]);
    let page = page(&waiting);
    assert!(page.contains("receiving a snapshot") && !page.contains("cluster replace"), "{page}");
    joining.refused = "disk full".to_owned();
    let parts = ["n3 runs, but", "No contact with n2", "wait until n3 has received a snapshot"];
    check(&state(vec![own("n1"), silent("n2"), joining]), 5, &parts);
}

#[test]
fn a_node_without_a_cluster_shows_how_to_found_one() {
    let alone = MemberState { address: String::new(), ..own("n1") };
    let state = ClusterState { cluster_name: String::new(), ..state(vec![alone]) };
    assert_eq!(
        page(&state),
        "\
Cluster    none, this node runs alone, policy synchronous
Leader     n1, term 3
Revision   42
This node  n1, leader, ready, in sync

MEMBER  ADDRESS  ROLE    LAST CONTACT  ENTRIES BEHIND  VERSION  CLOCK
n1               leader  this node     -

- To let other nodes join: add the line `listen = \"0.0.0.0:8830\"` under [cluster] to the \
configuration file of this node, restart it, and run quorate cluster init --name NAME
"
    );
}

/// Checks that each line of advice contains its expected part, and checks the exit status.
#[track_caller]
fn check(state: &ClusterState, status: u8, expected: &[&str]) {
    let state = &reported(state);
    let advice: Vec<String> = advice(state).iter().map(ToString::to_string).collect();
    assert_eq!(advice.len(), expected.len(), "{advice:#?}");
    for (line, part) in advice.iter().zip(expected) {
        assert!(line.contains(part), "{line}: {part}");
    }
    assert_eq!(exit_status(state), status, "{advice:#?}");
}

#[test]
fn a_healthy_cluster_shows_how_many_failures_it_tolerates() {
    check(&state(three()), 0, &["All 3 voters are connected to the leader: one may fail, if"]);
    let five = three().into_iter().chain([member("n4"), member("n5")]).collect();
    check(&state(five), 0, &["All 5 voters are connected to the leader: 2 may fail, if"]);
    check(&state(vec![own("n1"), member("n2")]), 0, &["With two voters", "none may fail"]);
    let four = three().into_iter().chain([member("n4")]).collect();
    check(&state(four), 0, &["4 voters tolerate no more failures than 3.", "one may fail"]);
    let learner = MemberState { voter: false, ..member("n4") };
    let joined = state(three().into_iter().chain([learner]).collect());
    check(&joined, 0, &["n4 has no vote yet", "All 3 voters"]);
    let outgoing_voters = vec!["n1".to_owned()];
    let growing = ClusterState { outgoing_voters, ..state(three()) };
    check(&growing, 0, &["a majority of the previous voters: n1.", "All 3 voters"]);
    let follower = ClusterState { node_name: "n2".to_owned(), ..state(three()) };
    check(&follower, 0, &["run this command on n1"]);
    let strict = ClusterState { policy: Policy::FullySynchronous, ..state(three()) };
    check(&strict, 0, &["none may fail, because the policy is fully-synchronous"]);
}

/// Perhaps only the connection between these two members is interrupted.
#[test]
fn a_follower_does_not_suggest_to_remove_a_member() {
    let lost = MemberState { last_contact_ms: None, ..silent("n3") };
    for policy in [Policy::Synchronous, Policy::FullySynchronous] {
        let state = ClusterState {
            node_name: "n2".to_owned(),
            policy,
            ..state(vec![
                MemberState { last_contact_ms: None, ..member("n1") },
                own("n2"),
                lost.clone(),
            ])
        };
        let parts = ["This node has no connection to n3.", "the leader", "run this command on n1"];
        match policy {
            Policy::Synchronous | Policy::Majority => check(&state, 4, &[parts[0], parts[2]]),
            Policy::FullySynchronous => check(&state, 4, &parts),
        }
        let page = page(&state);
        assert!(!page.contains("quorate cluster") && !page.contains("never"), "{page}");
    }
}

#[test]
fn a_link_between_followers_does_not_stop_changes_that_need_all_members() {
    for (broken_links, is_stopped) in [(vec![], true), (vec!["n2".to_owned()], false)] {
        let members = vec![member("n1"), own("n2"), MemberState { broken_links, ..silent("n3") }];
        let (node_name, policy) = ("n2".to_owned(), Policy::FullySynchronous);
        let state = ClusterState { node_name, policy, ..state(members) };
        assert_eq!(why_not_serving(&reported(&state)).is_some(), is_stopped);
    }
}

#[test]
fn without_a_leader_the_advice_names_the_members_to_start() {
    let alone = |members| ClusterState { leader: None, phase: NodePhase::Stale, ..state(members) };
    let lost = alone(vec![own("n1"), silent("n2"), silent("n3")]);
    let start = "and needs 2. [no-majority, critical, new]\n  Start n2 or n3.";
    check(&lost, 5, &[start, "contact with n2", "contact with n3"]);
    assert!(
        page(&lost).contains("quorate cluster takeover --lost n2 --lost n3\n"),
        "{}",
        page(&lost)
    );
    let members = [own("n1"), silent("n2"), silent("n3"), silent("n4"), silent("n5")];
    let lost = alone(members.to_vec());
    let parts = ["Start 2 of n2, n3, n4 and n5.", "n2 ", "n3 ", "n4 ", "n5 "];
    check(&lost, 5, &parts);
    let other_models = ClusterState {
        phase: NodePhase::Converting,
        ..alone(vec![own("n1"), silent("n2"), silent("n3")])
    };
    check(&other_models, 5, &["written under earlier YANG models", start, "with n2", "with n3"]);
    check(&alone(three()), 5, &["although a majority is connected"]);
    let other = |name| MemberState { refused: "it has other models".to_owned(), ..silent(name) };
    let upgraded = alone(vec![own("n1"), other("n2"), other("n3")]);
    check(&upgraded, 5, &["needs 2.", "n2 runs, but", "n3 runs, but"]);
    assert!(!page(&upgraded).contains("Start"), "{}", page(&upgraded));
    let half = alone(vec![own("n1"), silent("n2"), other("n3")]);
    check(&half, 5, &["Start n2.", "n3 runs, but", "contact with n2"]);
}

#[test]
fn full_disks_are_reported_with_their_consequences() {
    let one = state(vec![own("n1"), full(member("n2")), member("n3")]);
    check(&one, 4, &["The disk of n2 is full. [disk-full, major, new]\n  Free some space"]);
    let two = state(vec![own("n1"), full(member("n2")), full(member("n3"))]);
    check(&two, 5, &["The disks of n2 and n3 are full. Changes of the configuration are refused"]);
    let leader = state(vec![full(own("n1")), member("n2"), member("n3")]);
    check(&leader, 5, &["The disk of n1 is full. Changes of the configuration are refused"]);
}

#[test]
fn the_advice_depends_on_why_a_member_is_missing() {
    let why = "it has other models".to_owned();
    let other = MemberState { refused: why, ..silent("n3") };
    let refused = state(vec![own("n1"), member("n2"), other]);
    let text = "n3 runs, but does not work with this node: it has other models";
    check(&refused, 4, &[text, "2 of 3 voters are connected"]);
    let busy = MemberState { connected: true, ..silent("n3") };
    let text = "n3 is connected, but has not answered for some time. It may be receiving or \
                storing a large change, or its disk does not respond.";
    let state_with_busy = state(vec![own("n1"), member("n2"), busy]);
    check(&state_with_busy, 4, &[text, "2 of 3 voters are connected"]);
    assert!(!page(&state_with_busy).contains("cluster replace"));
    let missing =
        vec![own("n1"), member("n2"), MemberState { last_contact_ms: None, ..silent("n3") }];
    let strict = ClusterState { policy: Policy::FullySynchronous, ..state(missing) };
    let parts = [
        "no connection to n3",
        "2 of 3 voters are connected",
        "quorate cluster policy synchronous",
    ];
    check(&strict, 5, &parts);
}

#[test]
fn a_node_without_data_is_advised_to_join_rather_than_to_found() {
    let node_name = "n2".to_owned();
    let state = ClusterState { phase: NodePhase::Unfounded, node_name, ..ClusterState::default() };
    let page = page(&state);
    let places = ["cluster replace n2", "cluster token", "--join HOST:PORT", "cluster init"]
        .map(|part| page.find(part).unwrap_or_else(|| panic!("no {part} in {page}")));
    assert!(places.is_sorted(), "{page}");
}

#[test]
fn files_with_set_aside_data_need_attention() {
    let set_aside = vec!["set-aside-7.xml".to_owned()];
    check(&ClusterState { set_aside, ..state(three()) }, 4, &["in the file set-aside-7.xml"]);
}

#[test]
fn a_node_that_does_not_serve_clients_shows_the_reason() {
    for (phase, part) in [
        (NodePhase::Stopped, "See its log"),
        (NodePhase::Quarantined, "an older copy"),
        (NodePhase::Diverged, "answers no reads"),
        (NodePhase::Joining, "reach each other"),
        (NodePhase::Recovering, "is starting"),
        (NodePhase::Syncing, "catching up"),
        (NodePhase::Stale, "catching up"),
    ] {
        check(&ClusterState { phase, ..state(three()) }, 5, &[part]);
    }
}

#[test]
fn the_line_of_this_node_shows_its_progress() {
    let mut state = reported(&state(vec![own("n1")]));
    state.in_sync = false;
    state.log.commit_index = 30;
    state.log.applied_index = 18;
    state.transactions.queue_depth = 2;
    assert_eq!(this_node(&state), "n1, leader, ready, 12 log entries to apply, 2 changes pending");
    let join = Some(super::state::JoinStatus { received: 5 << 20, size: (10 << 20) + (1 << 19) });
    let joining =
        ClusterStatus { phase: "syncing".to_owned(), role: None, join, ..ClusterStatus::default() };
    assert_eq!(this_node(&joining), "syncing, 5.0 of 10.5 MiB received");
}

#[test]
fn durations_are_shown_in_a_suitable_unit() {
    for (ms, text) in
        [(0, "0 ms"), (999, "999 ms"), (1000, "1 s"), (119_999, "119 s"), (7_200_000, "2 h")]
    {
        assert_eq!(duration(ms), text);
    }
}

/// Every leaf of the YANG module is read and printed under its own name.
#[test]
fn json_uses_the_names_of_the_yang_module() {
    let xml = "<cluster-state><cluster-name>lab</cluster-name><in-sync>true</in-sync>\
        <voted-for>n1</voted-for><log><last-index>20</last-index>\
        <replicated-to-all>7</replicated-to-all></log><snapshot><index>10</index></snapshot>\
        <transactions><queue-depth>1</queue-depth></transactions>\
        <ack-degraded><count>3</count><last>2026-11-21T13:59:59Z</last><missing>n2</missing>\
        <missing>n3</missing></ack-degraded>\
        <member><name>n1</name><voting>true</voting></member>\
        <member><name>n2</name><last-contact>12</last-contact><progress>\
        <match-index>7</match-index><lag>13</lag><state>probe</state></progress></member>\
        </cluster-state>";
    let state = parsed(xml);
    let json = serde_json::to_value(&state).unwrap();
    let hint = "- Changes that were answered with ok before every member had them: 3 since the \
                start, the last one without n2, n3 at 2026-11-21T13:59:59Z.";
    let advice: Vec<String> = advice(&state).iter().map(ToString::to_string).collect();
    assert!(advice.iter().any(|line| line == hint), "{advice:#?}");
    for (pointer, expected) in [
        ("/cluster-name", serde_json::json!("lab")),
        ("/in-sync", true.into()),
        ("/voted-for", "n1".into()),
        ("/log/last-index", 20.into()),
        ("/log/replicated-to-all", 7.into()),
        ("/snapshot/index", 10.into()),
        ("/transactions/queue-depth", 1.into()),
        ("/ack-degraded/count", 3.into()),
        ("/ack-degraded/missing/1", "n3".into()),
        ("/member/0/voting", true.into()),
        ("/member/1/last-contact", 12.into()),
        ("/member/1/progress/match-index", 7.into()),
        ("/member/1/progress/state", "probe".into()),
        ("/leader", serde_json::Value::Null),
    ] {
        assert_eq!(json.pointer(pointer), Some(&expected), "{pointer}");
    }
}

/// A member that runs must not be replaced.
#[test]
fn a_broken_link_is_named_once_and_its_member_is_not_taken_for_lost() {
    let without =
        |other: &str, member| MemberState { broken_links: vec![other.to_owned()], ..member };
    let members = vec![without("n2", own("n1")), without("n1", silent("n2")), member("n3")];
    check(&state(members), 4, &["The link between n1 and n2 is broken", "2 of 3 voters"]);
}

#[test]
fn the_lag_of_a_member_that_has_never_answered_this_leader_is_unknown() {
    let progress = progress(371, "probe");
    let page = page(&state(vec![own("n1"), MemberState { progress, ..silent("n2") }]));
    assert!(page.contains("unknown") && !page.contains("371"), "{page}");
}

#[test]
fn an_alarm_is_printed_with_its_detail_and_its_age() {
    let mut state = state(three());
    state.own_data.refusal = Some("no".to_owned());
    let lines = advice(&parsed(&xml(&state).replace("<age>0<", "<age>130<")));
    let text = lines[0].to_string();
    assert!(text.contains("was taken back: no [provisional-taken-back, major, 2 min]\n"), "{text}");
}

#[test]
fn status_is_not_healthy_if_there_may_be_unseen_alarms() {
    for (count, phase, status, part) in [
        ("", NodePhase::Ready, 4, "reports no alarms, because its version is older"),
        ("", NodePhase::Diverged, 5, "reports no alarms, because its version is older"),
        ("<alarm-count>1</alarm-count>", NodePhase::Ready, 4, "The access rules hide alarms"),
    ] {
        let xml = xml(&ClusterState { phase, ..state(three()) });
        let start = xml.split("<alarm-count>").next().unwrap();
        let state = parsed(&format!("{start}{count}</cluster-state>"));
        let page = text::page(&state);
        assert!(page.contains(part) && !page.contains("All 3 voters"), "{page}");
        assert_eq!(exit_status(&state), status);
    }
}

/// Returns XML with one instance of a node and of all nodes below it. Adds the JSON pointer of each leaf.
fn filled(schema: &Schema, id: NodeId, above: &str, pointers: &mut Vec<String>) -> String {
    let node = schema.node(id);
    let is_repeated = matches!(node.kind, NodeKind::List(_) | NodeKind::LeafList(_));
    let pointer = format!("{above}/{}{}", node.name, if is_repeated { "/0" } else { "" });

    let content = match node.type_id() {
        Some(type_id) => {
            pointers.push(pointer);
            if type_text(schema, type_id).contains("true") { "true" } else { "7" }.to_owned()
        }
        None => node.children.iter().map(|it| filled(schema, *it, &pointer, pointers)).collect(),
    };
    format!("<{0}>{content}</{0}>", node.name)
}

#[test]
fn json_has_each_leaf_of_the_state() {
    let schema = &server(NO_FEATURES).schema;
    let top = schema.child(None, Some("urn:quorate:cluster"), "cluster-state").found().unwrap();
    let mut pointers = Vec::new();
    let state = parsed(&filled(schema, top, "", &mut pointers));

    let json = serde_json::json!({ "cluster-state": state });
    let has_value = |pointer: &String| {
        let text = json.pointer(pointer).map(ToString::to_string).unwrap_or_default();
        ["7", "\"7\"", "true"].contains(&&*text)
    };
    assert!(pointers.len() > 100, "{pointers:?}");
    pointers.retain(|pointer| !has_value(pointer));
    assert_eq!(pointers, [""; 0], "add these leafs to `ClusterStatus`");
}

#[test]
fn show_cluster_calls_a_learner_so_and_has_an_alarm_of_all_members_once() {
    let learner = MemberState { voter: false, ..member("n3") };
    let mut state = state(vec![own("n1"), member("n2"), learner]);
    for member in ["n2", "n3"] {
        let [id, cause] = ["too-few-voters", "Too few."].map(str::to_owned);
        state
            .member_alarms
            .push((member.into(), ReportedAlarm { id, cause, ..Default::default() }));
    }

    let lines = super::show::lines(&reported(&state));
    let rows = lines.iter().skip_while(|it| !it.starts_with("NAME")).skip(1).take(3);
    let roles = Vec::from_iter(rows.filter_map(|row| row.split_whitespace().nth(2)));
    assert_eq!(roles, ["leader", "follower", "learner"]);
    assert_eq!(lines.iter().filter(|it| it.contains("Too few")).count(), 1, "{lines:#?}");
}
