//! A card that starts alone does not know which users were deleted while it was out.

use super::chassis::Chassis;
use crate::accounts::{self, eve, log_in, system};
use crate::support::agent::{PASSWORD, PASSWORD_HASH, Settings};
use crate::support::session::get_config;
use crate::support::{eventually, http};

const TAKEOVER: &str = "takeover --lost node-0 --yes";
const SUBSCRIPTION: &str =
    "<create-subscription xmlns='urn:ietf:params:xml:ns:netconf:notification:1.0'/>";

/// Returns a chassis in which only the second card runs. It has missed the deletion of `eve`.
fn after_deletion(setting: &str) -> Chassis {
    let settings = accounts::settings("");
    let file = format!("read-wait-ms = 200\n{setting}\n{}", settings.file);
    let mut chassis = Chassis::start_like(&Settings { file, ..settings });
    chassis.cluster.session(1).edit("running", &system(&eve(PASSWORD_HASH))).ok();

    assert!(chassis.agent(1).terminate().success());
    chassis.cluster.session(0).edit("running", &system(&eve(""))).ok();
    chassis.agent(0).kill();
    chassis.agent(1).run();
    chassis
}

#[test]
#[ignore = "slow"]
fn a_user_of_the_datastore_gets_nothing_until_the_takeover() {
    let chassis = after_deletion("");
    let agent = &chassis.card(1).agent;
    agent.await_log(TAKEOVER);

    let (mut stale, _connection) = log_in(agent, "eve", PASSWORD);
    for request in [&get_config("running", ""), "<get/>", SUBSCRIPTION] {
        let error = stale.request(request).fails_with("resource-denied");
        assert!(
            error.message.contains("settings file") && error.message.contains(TAKEOVER),
            "{error}"
        );
    }
    let web = http::Client::at(agent);
    let as_eve = web.user("").with(&["-u", &format!("eve:{PASSWORD}")]);
    assert_eq!(as_eve.get("/restconf/data/ietf-system:system").status, 503);
    assert_eq!(web.user("ann").get("/restconf/data/ietf-system:system").status, 200);
    assert!(agent.session().read("running").contains("eve"));

    chassis.card(1).cluster_command(&Vec::from_iter(TAKEOVER.split(' ')));
    eventually("a leader", || (chassis.card(1).try_status()?["role"] == "leader").then_some(()));
    let status = || {
        let as_eve = http::Client::at(agent).user("").with(&["-u", &format!("eve:{PASSWORD}")]);
        as_eve
            .try_request("GET", "/restconf/data/ietf-system:system", &[], "")
            .map(|reply| reply.status)
    };
    eventually("data", || (status() == Ok(200)).then_some(()));
}

#[test]
#[ignore = "slow"]
fn an_explicit_setting_serves_everybody() {
    let chassis = after_deletion("minority-reads = 'allow'");
    let (mut stale, _connection) = log_in(&chassis.card(1).agent, "eve", PASSWORD);
    assert!(stale.read("running").contains("eve"));
}
