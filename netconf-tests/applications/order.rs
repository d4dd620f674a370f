//! The order of commits between applications.

use super::support::{NAME, ROUTE, added, follower};
use crate::support::agent::Agent;
use crate::support::routes::routes;
use crate::support::socket::Socket;
use serde_json::{Value, json};

fn after(name: &str, deadline_ms: u64) -> Value {
    json!({ "subscriptions": [{ "path": ROUTE }, { "path": "/quorate-test:top" }], "after": [name], "deadline-ms": deadline_ms })
}

#[test]
fn a_commit_waits_for_the_earlier_application_only_if_it_concerns_that_one() {
    let agent = Agent::start();
    let (mut later, mut session) =
        (Socket::attach(&agent, "later", after("routes", 60_000)), agent.session());
    assert!(later.catch_up().is_empty());
    let mut earlier = follower(&agent, json!({}));
    assert_eq!(later.accept("commit")["params"]["first"], true);

    session.edit("running", &routes([1])).ok();
    let commit = earlier.expect("commit");
    assert!(later.catch_up().is_empty());
    earlier.fail(&commit, json!({ "code": 2, "message": "no room" }));
    assert_eq!(added(&later.accept("commit")), [1]);

    drop(earlier);
    session.edit("running", NAME).ok();
    assert_eq!(later.accept("commit")["params"]["overtaken"], Value::Null);
}

#[test]
fn an_absent_application_is_overtaken_until_it_is_back() {
    let agent = Agent::start();
    let (mut later, mut session) =
        (Socket::attach(&agent, "later", after("routes", 20)), agent.session());
    session.edit("running", &routes([1])).ok();
    for _ in 0..2 {
        assert_eq!(later.accept("commit")["params"]["overtaken"], json!(["routes"]));
    }
    let mut earlier = follower(&agent, json!({ "phases": ["validate", "commit"] }));
    earlier.expect("voting");
    session.edit("running", NAME).ok();
    assert_eq!(later.accept("commit")["params"]["overtaken"], Value::Null);
}

#[test]
fn a_circle_is_refused() {
    let agent = Agent::start();
    let _others = [("a", "b"), ("b", "c")]
        .map(|(name, earlier)| Socket::attach(&agent, name, after(earlier, 5000)));
    for earlier in ["a", "c"] {
        let error = Socket::connect(&agent).try_attach("c", after(earlier, 5000)).unwrap_err();
        assert_eq!(error["message"], "after leads back to c, so it would wait for itself");
    }
}

#[test]
fn an_application_that_merges_does_not_pause_while_another_waits_for_it() {
    let agent = Agent::start();
    let (mut earlier, mut session) =
        (follower(&agent, json!({ "merge-ms": 10_000 })), agent.session());
    let mut later = Socket::attach(&agent, "later", after("routes", 16_000));
    later.accept("commit");
    for id in 1..4 {
        session.edit("running", &routes([id])).ok();
        assert_eq!(added(&earlier.accept("commit")), [id]);
        assert_eq!(later.accept("commit")["params"]["overtaken"], Value::Null);
    }
}
