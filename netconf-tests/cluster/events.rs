//! Events in a cluster: each member tells the same about shared data.

use crate::support::access::{self, operation};
use crate::support::agent::Settings;
use crate::support::cluster::Cluster;
use crate::support::events::{ALL, CHANGES, Notification, revisions, since};
use crate::support::eventually;
use crate::support::session::Session;
use crate::support::socket::account;

const FROM_LOG: &str =
    "<filter><netconf-config-change/><netconf-confirmed-commit/><cluster-change/></filter>";

/// Makes a change, as soon as there is a leader.
#[track_caller]
fn change(session: &mut Session, number: u64) {
    let edit = operation(&format!("edit box{{name={number}}}"));
    eventually("a change", || session.request(&edit).is_ok().then_some(()));
}

#[test]
#[ignore = "slow"]
fn a_manager_that_moves_to_another_member_gets_each_change_once_and_in_order() {
    let mut cluster = Cluster::start_like(3, &access::settings());
    let (first, second) = (cluster.leader(), cluster.follower());
    let (mut subscriber, mut session) =
        (cluster.session(first).subscribed(CHANGES), cluster.session(first));
    (1..=10).for_each(|number| change(&mut session, number));
    let mut told: Vec<Notification> = (0..7).map(|_| subscriber.notification()).collect();
    cluster.nodes[first].agent.kill();
    let mut session = cluster.session(second);
    (11..=15).for_each(|number| change(&mut session, number));
    let mut subscriber = cluster.session(second).subscribed(&(since(&told[6].time) + CHANGES));
    told.extend(subscriber.notifications_before("replayComplete"));
    (16..=20).for_each(|number| change(&mut session, number));
    told.extend((16..=20).map(|_| subscriber.notification()));
    assert_eq!(revisions(&told), Vec::from_iter(1..=20));
    assert!(told.is_sorted_by(|earlier, later| earlier.time < later.time));
    cluster.nodes[first].agent.run();
    for node in 0..3 {
        assert_eq!(cluster.session(node).replay(&format!("{CHANGES}{ALL}")), told);
    }
}

#[test]
#[ignore = "slow"]
fn a_change_of_node_local_data_is_told_by_its_member_alone() {
    let settings = Settings { modules: Some(vec!["site".to_owned()]), ..Settings::default() };
    let mut cluster = Cluster::start_like(3, &settings);
    eventually("three votes", || {
        cluster.nodes.iter().all(|it| it.status()["voting"] == true).then_some(())
    });
    let system = |content| format!("<system xmlns='urn:site'>{content}</system>");
    let mut session = cluster.session(0);
    session.edit("running", &system("<hostname>all</hostname>")).ok();
    let start = since(&cluster.session(0).replay(&format!("{CHANGES}{ALL}"))[0].time) + FROM_LOG;
    cluster.nodes[1].cluster_command(&["layout", "local", "/site:system/hostname"]);
    session.edit("running", &system("<hostname>own</hostname><domain>d</domain>")).ok();
    session.edit("running", &system("<hostname>alone</hostname>")).ok();
    // A restart must not take the change of another member for a gap.
    cluster.nodes[2].agent.crash();
    eventually("a change", || {
        session.edit("running", &system("<domain>e</domain>")).is_ok().then_some(())
    });
    let [own, other, third] = [0, 1, 2].map(|node| cluster.session(node).replay(&start));
    let (local, shared): (Vec<_>, Vec<_>) =
        own.into_iter().partition(|it| it.content.find("node-local").is_some());
    assert_eq!((&shared, &shared), (&other, &third));
    assert_eq!(
        shared[0].text(),
        format!("cluster-change{{revision=2 user={} text=layout: 1 node-local path}}", account())
    );
    assert_eq!((revisions(&shared), revisions(&local)), (vec![2, 3, 5], vec![3, 4]));
    assert_eq!(shared[1].edits(), ["create /site:system/site:domain"]);
    assert_eq!(local[0].edits(), ["replace /site:system/site:hostname"]);
}

#[test]
#[ignore = "slow"]
fn one_event_stands_for_the_changes_in_a_snapshot() {
    let mut cluster = Cluster::start_like(2, &access::settings());
    let mut session = cluster.session(0);
    (1..=5).for_each(|number| change(&mut session, number));
    let new = cluster.add();
    cluster.nodes[new].agent.settings().modules = access::settings().modules;
    cluster.start_joining(new, 0);
    cluster.ready(new);
    change(&mut session, 6);
    let told = cluster.session(0).replay(&format!("{CHANGES}{ALL}"));
    let [jump, next] = &cluster.session(new).replay(&(since(&told[2].time) + CHANGES))[..] else {
        panic!()
    };
    let expected =
        "netconf-config-change{changed-by{server} datastore=running revision=5 first-revision=1}";
    assert_eq!((&*jump.text(), next), (expected, &told[5]));
    let skipped = cluster.session(new).replay(&format!("<filter><cluster-change/></filter>{ALL}"));
    assert!(skipped[0].text().contains("has no events for the lines 1 to "), "{skipped:?}");
    let joined = cluster.session(0).replay(&format!("<filter><cluster-change/></filter>{ALL}"));
    assert!(joined.iter().any(|event| event.text().contains("node-2")), "{joined:?}");
}

#[test]
#[ignore = "slow"]
fn a_session_that_is_killed_through_another_member_names_its_killer() {
    let cluster = Cluster::start_like(3, &access::settings());
    let filter = "<filter><netconf-session-end><killed-by/></netconf-session-end></filter>";
    let mut subscriber = cluster.session(1).subscribed(filter);
    let (victim, mut killer) = (cluster.session(1), cluster.session(2));
    killer.ok(&operation(&format!("kill-session{{session-id={}}}", victim.id)));
    let end = subscriber.notification();
    assert_eq!(
        [end.number("session-id"), end.number("killed-by")],
        [victim.id, killer.id].map(u64::from)
    );
}

#[test]
#[ignore = "slow"]
fn a_member_without_a_majority_still_serves_subscriptions() {
    let mut cluster = Cluster::start_like(3, &access::settings());
    change(&mut cluster.session(0), 1);
    (1..3).for_each(|node| cluster.nodes[node].agent.kill());
    assert_eq!(revisions(&cluster.session(0).replay(&format!("{CHANGES}{ALL}"))), [1]);
}

#[test]
#[ignore = "slow"]
fn a_manager_can_resume_with_the_time_of_the_end_of_a_replay() {
    let mut cluster = Cluster::start_like(3, &access::settings());
    change(&mut cluster.session(0), 1);
    cluster.await_same_data();
    cluster.nodes[2].agent.kill();
    change(&mut cluster.session(0), 2);
    (0..2).for_each(|node| cluster.nodes[node].agent.kill());
    cluster.nodes[2].spawn_with(&[]);
    let behind = eventually("a session", || Session::try_unix(&cluster.nodes[2].agent.socket()));
    let mut behind = behind.subscribed(&format!("{CHANGES}{ALL}"));
    let (first, end) = (behind.notification(), behind.notification());
    assert_eq!((first.number("revision"), &*end.text()), (1, "replayComplete"));
    cluster.nodes[0].agent.run();
    assert_eq!(behind.notification().number("revision"), 2);
    let resumed = eventually("a session", || Session::try_unix(&cluster.nodes[2].agent.socket()));
    assert_eq!(revisions(&resumed.replay(&(since(&end.time) + CHANGES))), [2]);
}
