//! The memory of the history, when declarative tools send the whole configuration each time.

use crate::shell::script;
use crate::support::agent::Agent;
use crate::support::session::{REPLACE, edit_config};

/// Pushes 6 MiB twelve times, each followed by `after`. Returns whether revision 1 is still kept.
fn check(target: &str, after: &[&str]) -> bool {
    let agent = Agent::start();
    let (mut session, comment) = (agent.session(), "x".repeat(1 << 20));
    for push in 0..12 {
        let server =
            |name| format!("<server><name>{name}</name><comment>{comment}</comment></server>");
        let config = (0..6).map(server).collect::<String>() + &format!("<tag>{push}</tag>");
        session.ok(&edit_config(target, REPLACE, &config));
        after.iter().for_each(|request| session.ok(request));
    }
    let changes = session
        .request("<get-changes xmlns='urn:quorate:cluster'><revision>2</revision></get-changes>");
    changes.element.find("change").is_some()
}

#[test]
#[ignore = "slow"]
fn pushes_share_what_they_do_not_change() {
    assert!(check("running", &[]));
    assert!(check("candidate", &["<commit/>"]));
}

/// The leafs of an entry are stored together, so each of these short changes holds 4 MiB.
#[test]
#[ignore = "slow"]
fn the_history_is_limited_by_the_memory_that_it_holds() {
    let agent = Agent::start();
    let mut session = agent.session();
    let mut set = |leaf: String| {
        session.edit("running", &format!("<server><name>s</name>{leaf}</server>")).ok()
    };
    set(format!("<comment>{}</comment>", "x".repeat(4 << 20)));
    (2..=20).for_each(|port| set(format!("<port>{port}</port>")));
    script(&agent, "show history 2").fails_with("only the revisions from 5 to 20");
}
