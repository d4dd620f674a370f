//! A value counts as written even if running already had it. `support/access.rs` explains the
//! scripts.

use crate::private_candidates::private;
use crate::support::access::{People, settings};
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;

/// The place of the shared candidate.
#[derive(Clone, Copy)]
enum Place {
    Node,
    Cluster,
}

/// Runs a script in which `one` has a private candidate, and `two` the shared one.
#[track_caller]
fn check(place: Place, script: &str) {
    let agent = &match place {
        Place::Node => Agent::start_with(settings()),
        Place::Cluster => Cluster::start_like(1, &settings()).nodes.remove(0).agent,
    };

    let mut people = People::at(agent);
    people.set_session("one", private(agent.connect()));
    people.set_session("two", agent.session());
    people.check("root edit box{name=0 mode=9} => ok");
    for line in script.lines() {
        match line.trim() {
            "one reads all" => drop(people.session("one").read("candidate")),
            _ => people.check(line),
        }
    }
}

#[test]
fn a_private_candidate_keeps_a_value_that_running_had() {
    for (mode, result) in [("candidate", "name=0 mode=0"), ("running", "name=1 mode=1")] {
        let script = format!(
            "one stage box{{name=0}} => ok
             root edit box{{name=1 mode=1}} => ok
             one stage box{{mode=0}} => ok
             one commit => operation-failed
             one pc:update{{resolution-mode=prefer-{mode}}} => ok
             one commit => ok
             root read /a:box => box{{{result}}}"
        );
        check(Place::Node, &script);
    }
}

#[test]
fn a_private_candidate_without_changes_follows_running() {
    check(
        Place::Node,
        "one stage box{name=0 mode=9} => ok
         root edit box{tag=a} => ok
         one stage box{tag@delete=a} => ok
         one stage box{tag=a} => ok
         root edit box{name=1} => ok
         one staged /a:box => box{name=1 mode=9 tag=a}
         one commit => operation-failed
         one reads all
         one commit => ok
         root read /a:box => box{name=1 mode=9 tag=a}",
    );
}

#[test]
fn a_locked_candidate_keeps_a_value_that_running_had() {
    for place in [Place::Node, Place::Cluster] {
        check(
            place,
            "two lock{target{candidate}} => ok
             two stage box{name=0} => ok
             root edit box{name=1 mode=1} => ok
             two stage box{mode=0} => ok
             two commit => operation-failed
             two discard-changes => ok
             two stage box{name=1} => ok
             two commit => ok
             root edit box{name=2} => ok
             two staged /a:box => box{name=2 mode=1}
             two stage box{name=2} => ok
             two unlock{target{candidate}} => ok
             root edit box{name=3} => ok
             two staged /a:box => box{name=3 mode=1}",
        );
    }
}

#[test]
fn the_values_of_a_cancelled_commit_still_count() {
    check(
        Place::Node,
        "one stage box{name=0 mode=0} => ok
         one commit{confirmed} => ok
         one cancel-commit => ok
         root edit box{name=1} => ok
         one commit => operation-failed",
    );
}

#[test]
fn no_session_inherits_abandoned_edits() {
    for place in [Place::Node, Place::Cluster] {
        for lock in ["", "two lock{target{candidate}} => ok"] {
            let script = format!(
                "root stage box{{name=0}} => ok
                 {lock}
                 two stage box{{mode=0}} => ok
                 root edit box{{name=1}} => ok
                 two commit => ok
                 root read /a:box => box{{name=1 mode=0}}"
            );
            check(place, &script);
        }
    }
}
