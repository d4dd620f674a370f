//! Candidates and subscriptions keep only a limited part of old revisions alive (PROTOCOL Q7).
//! `life.py` does the same under a limit of the kernel.

use crate::private_candidates::private;
use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::push::{Subscriber, terms};
use crate::support::reply::Reply;
use crate::support::session::{Session, edit_config};
use std::ops::Range;

const BUDGET: &str = "memory-mib = 64\n";
const DISCARDED: &str = "quorate:candidate-discarded";
const ONE_VALUE: &str = "<values xmlns='urn:shapes'><v>1</v></values>";
/// So many texts take more than the share of old revisions, and less than that of running.
const TEXTS: usize = 96;

fn settings(file: &str) -> Settings {
    let modules = Some(vec!["shapes".to_owned()]);
    Settings { modules, file: file.to_owned(), ..Settings::default() }
}

/// Returns texts of 64 KiB that consist of this letter.
fn texts(keys: Range<usize>, letter: char) -> String {
    let value = letter.to_string().repeat(64 << 10);
    let entries: String =
        keys.map(|key| format!("<text><k>{key}</k><v>{value}</v></text>")).collect();
    format!("<texts xmlns='urn:shapes'>{entries}</texts>")
}

/// Replaces all texts in running, in parts.
#[track_caller]
fn rewrite(agent: &Agent, letter: char) {
    let mut session = agent.session();
    for first in (0..TEXTS).step_by(8) {
        session.edit("running", &texts(first..first + 8, letter)).ok();
    }
}

#[track_caller]
fn check_tag(reply: Reply, expected: &str) {
    assert_eq!(reply.error().app_tag.as_deref(), Some(expected), "{}", reply.raw);
}

#[track_caller]
fn check_recovery(session: &mut Session) {
    session.ok("<discard-changes/>");
    session.edit("candidate", ONE_VALUE).ok();
    session.ok("<commit/>");
}

/// Returns a cluster in which only the second member has a budget. The first one leads.
fn unequal_cluster() -> Cluster {
    let mut cluster = Cluster::start_like(1, &settings(""));
    let small = cluster.add_like(&settings(BUDGET));
    cluster.start_node(small);
    cluster.await_role(small, "voter");
    cluster
}

#[test]
#[ignore = "slow"]
fn a_shared_candidate_is_emptied_when_its_base_is_too_old() {
    let cluster = unequal_cluster();
    let single = Agent::start_with(settings(BUDGET));

    for agent in [&cluster.nodes[0].agent, &single] {
        rewrite(agent, 'a');
        let mut session = agent.session();
        session.ok("<lock><target><candidate/></target></lock>");
        session.edit("candidate", ONE_VALUE).ok();

        // Ordinary changes leave it alone.
        agent.session().edit("running", &texts(0..8, 'b')).ok();
        assert!(session.read("candidate").contains("values"));

        rewrite(agent, 'c');
        check_tag(session.request("<commit/>"), DISCARDED);
        check_recovery(&mut session);
        session.ok("<unlock><target><candidate/></target></unlock>");
    }
}

#[test]
#[ignore = "slow"]
fn the_editor_learns_of_the_loss_whatever_others_do_meanwhile() {
    let cluster = unequal_cluster();
    let single = Agent::start_with(settings(BUDGET));

    for agent in [&cluster.nodes[0].agent, &single] {
        rewrite(agent, 'a');
        let (mut editor, mut other) = (agent.session(), agent.session());
        editor.edit("candidate", ONE_VALUE).ok();
        rewrite(agent, 'b');

        check_tag(other.request("<validate><source><candidate/></source></validate>"), DISCARDED);
        other.edit("candidate", &texts(0..1, 'c')).ok();
        other.ok("<commit/>");

        editor.edit("candidate", &texts(1..2, 'c')).ok();
        check_tag(editor.request("<commit/>"), DISCARDED);
        editor.edit("candidate", ONE_VALUE).ok();
        editor.ok("<commit/>");
    }
}

#[test]
#[ignore = "slow"]
fn edits_on_top_of_a_confirmed_commit_leave_room_for_its_rollback() {
    let cluster = unequal_cluster();
    let mut session = cluster.session(0);
    session.edit("candidate", ONE_VALUE).ok();
    session.ok("<commit><confirmed/></commit>");

    session.edit("candidate", &texts(0..4, 'a')).ok();
    check_tag(session.edit("candidate", &texts(4..64, 'a')), "quorate:memory-full");

    session.ok("<commit/>");
    session.edit("candidate", &texts(4..64, 'a')).ok();
    session.ok("<commit/>");
}

#[test]
#[ignore = "slow"]
fn a_private_candidate_with_a_very_old_base_gets_an_error() {
    let agent = Agent::start_with(settings(BUDGET));
    rewrite(&agent, 'a');
    let mut session = private(agent.connect());
    session.edit("candidate", ONE_VALUE).ok();
    let mut idle = private(agent.connect());
    idle.read("candidate");
    rewrite(&agent, 'b');

    let edit = edit_config("candidate", "", ONE_VALUE);
    check_tag(
        eventually("the loss", || Some(session.request(&edit)).filter(|reply| !reply.is_ok())),
        DISCARDED,
    );
    check_tag(session.request("<commit/>"), DISCARDED);
    check_recovery(&mut session);
    idle.ok("<commit/>");
}

#[test]
#[ignore = "slow"]
fn a_dampened_subscription_resynchronizes_instead_of_keeping_old_data() {
    let agent = Agent::start_with(settings(BUDGET));
    rewrite(&agent, 'a');
    let mut subscriber = Subscriber::at(&agent);
    subscriber.establish(&terms("running", "", "on-change{dampening-period=1500}"));
    assert_eq!(subscriber.next().content.name, "push-update");
    agent.session().edit("running", ONE_VALUE).ok();
    assert_eq!(subscriber.next().content.name, "push-change-update");

    rewrite(&agent, 'b');
    assert_eq!(subscriber.session.notification().content.name, "subscription-suspended");
    let update = subscriber.next();
    assert_eq!(update.content.name, "push-update");
    assert!(update.raw.contains("bbbb") && !update.raw.contains("aaaa"));
}

#[test]
#[ignore = "slow"]
fn a_dampened_subscription_resynchronizes_instead_of_remembering_many_paths() {
    let agent = Agent::start_with(settings(BUDGET));
    let mut subscriber = Subscriber::at(&agent);
    subscriber.establish(&terms("running", "", "on-change{dampening-period=1500}"));
    assert_eq!(subscriber.next().content.name, "push-update");
    agent.session().edit("running", ONE_VALUE).ok();
    assert_eq!(subscriber.next().content.name, "push-change-update");

    // New entries replace no old data, so only their paths count.
    let entry = |key| format!("<interface><name>{key:0>200}</name></interface>");
    let entries: String = (0..6_000).map(entry).collect();
    agent.session().edit("running", &format!("<nested xmlns='urn:shapes'>{entries}</nested>")).ok();
    assert_eq!(subscriber.session.notification().content.name, "subscription-suspended");
    assert_eq!(subscriber.next().content.name, "push-update");
}
