//! Programs for different processors share their data, and work in one cluster.

use super::load::{check_ledgers, under_load};
use super::versions::{await_changes, change_version};
use crate::support::agent::{Agent, instead};
use crate::support::cluster::{Cluster, free_address};
use crate::support::session::edit_config;

fn other_processor() -> Vec<String> {
    instead(&std::env::var("QUORATE_TEST_EMULATED").expect("QUORATE_TEST_EMULATED"))
}

/// Sends a change with a name. It would fail if it ran a second time.
fn create_once(agent: &Agent, number: usize) {
    let create = "xmlns:n='urn:ietf:params:xml:ns:netconf:base:1.0' n:operation='create'";
    let edit =
        edit_config("running", "", &format!("<server {create}><name>s{number}</name></server>"));

    let mut session = agent.session();
    let id = session
        .send_with(&format!("xmlns:q='urn:quorate:cluster' q:transaction-id='c{number}'"), &edit);
    session.reply_to(&id).ok();
}

#[test]
#[ignore = "tools/check --long builds the program, and names it in QUORATE_TEST_EMULATED"]
fn each_processor_opens_the_snapshot_and_the_log_of_the_other() {
    let mut agent = Agent::start();
    let mut last = agent.session().read("running");

    for (round, runner) in [Vec::new(), other_processor(), Vec::new()].into_iter().enumerate() {
        agent.settings().runner = runner;
        agent.crash();
        assert_eq!(agent.session().read("running"), last);
        (0..2 * round).for_each(|number| create_once(&agent, number));

        // A backup takes a snapshot, so the second change is only in the log.
        create_once(&agent, 2 * round);
        crate::shell::quorate(
            &agent,
            &format!("backup {}", agent.path(&format!("backup-{round}")).display()),
        )
        .ok();
        create_once(&agent, 2 * round + 1);
        last = agent.session().read("running");
    }
}

#[test]
#[ignore = "tools/check --long builds the program, and names it in QUORATE_TEST_EMULATED"]
fn members_with_both_processors_lead_while_clients_write() {
    let places = [Vec::new(), other_processor(), Vec::new()].map(|runner| (free_address(), runner));
    let mut cluster = Cluster::start_at(places);
    let ledgers = under_load(&mut cluster, |cluster| {
        cluster.nodes[0].cluster_command(&["transfer-leadership", "--to", "node-1"]);
        await_changes(cluster);
        change_version(cluster, 0, other_processor());
        change_version(cluster, 1, Vec::new());
    });
    check_ledgers(&cluster, &ledgers);
}
