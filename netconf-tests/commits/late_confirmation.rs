//! A `<commit>` that comes after the rollback of the session's confirmed commit.

use crate::private_candidates::private;
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::session::Session;

const LOCK: &str = "<lock><target><candidate/></target></lock>";
const UNLOCK: &str = "<unlock><target><candidate/></target></unlock>";

/// Makes a confirmed commit, and waits for its timeout.
#[track_caller]
fn expire(session: &mut Session, parameters: &str) {
    session.edit("candidate", "<tag>tried</tag>").ok();
    session.ok(&format!(
        "<commit><confirmed/><confirm-timeout>1</confirm-timeout>{parameters}</commit>"
    ));
    eventually("the rollback", || (!session.read("running").contains("tried")).then_some(()));
}

#[track_caller]
fn check_fails_once(session: &mut Session, commit: &str) {
    assert_eq!(session.request(commit).error().app_tag.as_deref(), Some("quorate:rolled-back"));
    assert!(!session.read("running").contains("tried"));
    // A private candidate has the changes again, and commits them now.
    session.ok("<commit/>");
    let base = "urn:ietf:params:xml:ns:netconf:base:1.0";
    session
        .edit("running", &format!("<tag xmlns:nc='{base}' nc:operation='remove'>tried</tag>"))
        .ok();
}

#[test]
#[ignore = "slow"]
fn it_fails_once_on_a_single_node_on_a_follower_and_in_a_private_candidate() {
    let (single, cluster) = (Agent::start(), Cluster::start_like(2, &Default::default()));
    let follower = &cluster.nodes[cluster.follower()].agent;

    for mut session in [single.session(), follower.session(), private(single.connect())] {
        for (parameters, commit) in [
            ("", "<commit/>"),
            ("", "<commit><confirmed/></commit>"),
            ("<persist>p</persist>", "<commit/>"),
        ] {
            expire(&mut session, parameters);
            check_fails_once(&mut session, commit);
        }
    }

    let mut session = single.session();
    session.ok(LOCK);
    expire(&mut session, "");
    session.ok(UNLOCK);
    check_fails_once(&mut session, "<commit/>");
}

#[test]
#[ignore = "slow"]
fn an_edit_a_discard_and_another_session_begin_anew() {
    let agent = Agent::start();
    let mut session = agent.session();

    expire(&mut session, "");
    agent.session().ok("<commit/>");
    session.edit("candidate", "<tag>next</tag>").ok();
    session.ok("<commit/>");

    expire(&mut session, "");
    session.ok("<discard-changes/>");
    session.ok("<commit/>");
}

#[test]
fn a_commit_that_is_confirmed_or_cancelled_causes_no_error() {
    let agent = Agent::start();
    let (mut session, mut other) = (agent.session(), agent.session());

    for (round, ending) in ["<commit/>", "<cancel-commit/>"].into_iter().enumerate() {
        session.edit("candidate", &format!("<tag>{round}</tag>")).ok();
        session.ok("<commit><confirmed/></commit>");
        session.ok(ending);
        session.ok("<commit/>");
    }

    session.edit("candidate", "<tag>persistent</tag>").ok();
    session.ok("<commit><confirmed/><persist>p</persist></commit>");
    other.ok("<commit><persist-id>p</persist-id></commit>");
    session.ok("<commit/>");
}
