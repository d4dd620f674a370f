//! The command line says what is going on, in its own terms.

use super::script;
use crate::support::access::settings;
use crate::support::agent::Agent;

#[test]
fn a_pending_commit_is_shown_and_a_rollback_of_its_confirmation_is_explained() {
    let agent = Agent::start_with(settings());
    script(&agent, "configure; set box name a; commit confirmed").ok();
    assert!(script(&agent, "show cluster").ok().contains("waits for confirmation"));
    let output = script(&agent, "configure; commit; rollback 1; run show cluster").ok();
    assert!(output.contains("equals running") && !output.contains("Pending"), "{output}");
}

#[test]
fn a_value_can_have_the_prefix_of_a_module() {
    let agent = Agent::start_with(settings());
    let shown = |path| {
        script(
            &agent,
            &format!("configure; set nacm rule-list l rule r path {path}; compare; discard"),
        )
        .ok()
    };
    assert_eq!(
        shown("/nacm:nacm/nacm:groups"),
        shown("/ietf-netconf-acm:nacm/ietf-netconf-acm:groups")
    );
}

#[test]
fn a_lock_is_explained_with_a_command() {
    let agent = Agent::start_with(settings());
    let mut holder = agent.session();
    holder.ok("<lock><target><running/></target></lock>");
    script(&agent, "configure; set box name a; commit").fails_with("`request kill-session");
}
