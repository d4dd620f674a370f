//! A value counts as written even if running already had it. `support/access.rs` explains the
//! scripts.

use crate::private_candidates::private;
use crate::support::access::{People, settings};
use crate::support::agent::Agent;

/// Runs a script in which `one` has a private candidate, and `two` the shared one.
#[track_caller]
fn check(candidate_scope: &str, script: &str) {
    let mut settings = settings();
    settings.file += &format!("[datastores]\ncandidate-scope = '{candidate_scope}'\n");
    let agent = Agent::start_with(settings);

    let mut people = People::at(&agent);
    people.set_session("one", private(agent.connect()));
    people.set_session("two", agent.session());
    people.check("root edit box{name=0 mode=9} => ok");
    people.check(script);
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
        check("node", &script);
    }
}

#[test]
fn a_private_candidate_without_changes_follows_running() {
    check(
        "node",
        "one stage box{name=0 mode=9} => ok
         root edit box{tag=a} => ok
         one stage box{tag@delete=a} => ok
         one stage box{tag=a} => ok
         root edit box{name=1} => ok
         one staged /a:box => box{name=1 mode=9 tag=a}
         root edit box{mode=1} => ok
         one commit => operation-failed
         one staged /a:box => box{name=1 mode=1 tag=a}
         one commit => ok",
    );
}

#[test]
fn a_locked_candidate_keeps_a_value_that_running_had() {
    for scope in ["node", "cluster"] {
        check(
            scope,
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
fn a_lock_does_not_inherit_abandoned_edits() {
    for scope in ["node", "cluster"] {
        check(
            scope,
            "root stage box{name=0} => ok
             two lock{target{candidate}} => ok
             two stage box{mode=0} => ok
             root edit box{name=1} => ok
             two commit => ok
             root read /a:box => box{name=1 mode=0}",
        );
    }
}
