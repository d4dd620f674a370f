//! A change that an advisory validator could check on no member (PROTOCOL L19).

use super::plant::{self, PORT, set};
use crate::shell::script;
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::session::Session;
use crate::support::socket::{Socket, await_listed, command};
use serde_json::json;

const NAMED: &str = "unchecked-by=\"guard\"";

/// Attaches the advisory validator `guard`, and waits until it votes.
fn guard(agent: &Agent, path: &str) -> Socket {
    let params =
        json!({ "phases": ["validate"], "advisory": true, "subscriptions": [{ "path": path }] });
    let mut socket = Socket::attach(agent, "guard", params);
    socket.expect("voting");
    socket
}

fn crash(agent: &Agent, guard: Socket) {
    drop(guard);
    await_listed(agent, "guard", "presence", "absent".into());
}

/// Makes a change that this validator accepts, and returns the reply.
fn set_checked(session: &mut Session, guard: &mut Socket, words: &str) -> String {
    session.send(&plant::replacement("running", words));
    guard.accept("validate");
    session.reply().raw
}

#[test]
fn the_reply_the_cli_and_the_audit_line_name_an_absent_validator_of_the_changed_entry() {
    let mut agent = Agent::start_with(plant::settings());
    let mut socket = guard(&agent, "/plant:plant/bridge[name='lan']");
    let mut session = agent.session();
    assert!(!set_checked(&mut session, &mut socket, "lan lan/a1").contains("unchecked"));
    crash(&agent, socket);

    assert!(!set(&mut session, "lan wan wan/a1").raw.contains("unchecked"));
    assert!(set(&mut session, "wan wan/a1").raw.contains(NAMED));
    agent.await_log("[name='lan']\" unchecked_by=\"guard\"");

    assert!(agent.terminate().success());
    agent.run();
    let errors = script(&agent, "configure; set plant bridge lan; commit comment mine").errors;
    assert!(errors.contains("could not check the change: guard"), "{errors}");
    let (_, history) = command(&agent, &["cluster", "history"]);
    assert!(history.contains("mine") && !history.contains("unchecked"), "{history}");
    let (_, text) = command(&agent, &["cluster", "rollback", "3"]);
    assert!(text.contains("could not check it: guard"), "{text}");

    assert_eq!(command(&agent, &["applications", "--forget", "guard"]).0, 0);
    let (mut session, mut count) = (agent.session(), 0);
    eventually("a plain ok", || {
        count += 1;
        (!set(&mut session, ["wan", "lan"][count % 2]).raw.contains("unchecked")).then_some(())
    });
}

#[test]
fn only_a_validator_that_no_member_could_ask_is_named() {
    let mut cluster = Cluster::start_like(3, &plant::settings());
    let [first, mut second] = [1, 2].map(|node| guard(&cluster.nodes[node].agent, PORT));
    let mut session = cluster.session(0);

    crash(&cluster.nodes[1].agent, first);
    assert!(!set_checked(&mut session, &mut second, "lan lan/a1").contains("unchecked"));
    crash(&cluster.nodes[2].agent, second);
    assert!(set(&mut session, "lan lan/a2").raw.contains(NAMED));
    assert!(!set(&mut session, "lan wan lan/a2").raw.contains("unchecked"));

    // The only member that knows the validator is down.
    assert_eq!(command(&cluster.nodes[1].agent, &["applications", "--forget", "guard"]).0, 0);
    let mut second = guard(&cluster.nodes[2].agent, PORT);
    assert!(!set_checked(&mut session, &mut second, "lan lan/a3").contains("unchecked"));
    cluster.nodes[2].agent.kill();
    assert!(set(&mut session, "lan lan/a4").raw.contains(NAMED));
}
