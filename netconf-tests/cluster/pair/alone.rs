//! A card that starts without its partner (PROTOCOL P6).

use super::chassis::Chassis;
use super::{check_fence_runs, with_file};
use crate::support::agent::{Agent, Settings, program};
use crate::support::routes::{ids, read_ids, read_routes, routes};
use crate::support::socket::Socket;
use crate::support::{eventually, http};
use serde_json::json;
use std::fs;
use std::process::Command;

const TAKEOVER: &str = "takeover --lost node-0 --yes";
const ROUTES: &str = "/bench-routes:routes";

/// Checks that each front end marks its reads, and names the command when it refuses a write.
fn check_front_ends(agent: &Agent) {
    let advice = format!("`quorate cluster {TAKEOVER}`");
    agent.await_log(&advice);

    // Each write waits for a leader, so they run at the same time.
    std::thread::scope(|scope| {
        let mut session = agent.session();
        let reply = session.request(&read_routes());
        assert_eq!(ids(&reply), [1].into());
        assert!(reply.raw.contains("stale=\"true\""), "{}", reply.raw);

        scope.spawn(|| {
            let client = http::Client::at(agent);
            let path = format!("/restconf/data{ROUTES}");
            assert_eq!(client.get(&path).header("Quorate-Stale"), Some("true"));
            let missing = client.get(&format!("{path}/route=0000002"));
            assert_eq!((missing.status, missing.header("Quorate-Stale")), (404, Some("true")));
            let refusal = client.request("DELETE", &path, &[], "").body;
            assert!(refusal.contains(&advice), "{refusal}");
        });
        scope.spawn(|| {
            let Some(mut client) = crate::gnmi::Client::at(agent) else { return };
            client.check("trailers /routes => quorate-stale=true");
            client.check(&format!("set delete /routes => UNAVAILABLE ~{advice}~"));
        });

        let error = session.edit("running", &routes([9])).fails_with("resource-denied");
        assert!(error.message.contains(&advice), "{error}");
    });

    let mut export = Command::new(program());
    let export = export.args(["export", "--socket"]).arg(agent.socket()).output().unwrap();
    assert!(export.status.success() && export.stderr.starts_with(b"warning: stale"), "{export:?}");

    let wishes = json!({ "subscriptions": [{ "path": ROUTES }] });
    let mut application = Socket::attach(agent, "routes", wishes);
    let first = application.accept("commit");
    assert!(first.to_string().contains("0000001"), "{first}");
    let read = application.request("get", json!({ "datastore": "running", "path": ROUTES }));
    assert_eq!(read.unwrap()["stale"], true);
}

#[test]
fn a_card_that_has_missed_changes_serves_stale_reads_until_the_takeover_that_it_names() {
    let file = format!("read-wait-ms = 200\n{}", http::settings().file);
    let mut chassis = Chassis::start_like(&with_file(&file));
    chassis.cluster.session(1).edit("running", &routes([1])).ok();
    assert!(chassis.agent(1).terminate().success());
    chassis.cluster.session(0).edit("running", &routes([2])).ok();
    chassis.agent(0).kill();

    chassis.agent(1).run();
    check_front_ends(&chassis.card(1).agent);
    chassis.card(1).cluster_command(&Vec::from_iter(TAKEOVER.split(' ')));
    super::await_write(&chassis, 1, 3);

    chassis.bring_back(0);
    assert!(!chassis.card(0).agent.log().contains("takeover --lost"));
    let reply = chassis.cluster.session(0).request(&read_routes());
    assert_eq!(ids(&reply), [1, 3].into());
    assert!(!reply.raw.contains("stale"), "{}", reply.raw);

    let saved = fs::read_to_string(chassis.card(0).agent.path("data/discarded-2.xml")).unwrap();
    assert!(saved.contains("0000002"), "{saved}");
    check_fence_runs(&chassis, 0);
}

#[test]
fn either_card_of_a_new_chassis_serves_after_init_and_the_other_joins_it() {
    for first in 0..2 {
        let mut chassis = Chassis::stopped(&Settings::default());
        chassis.agent(first).spawn();
        let card = chassis.card(first);
        eventually("the advice", || card.refused_command(&["status"]).find("cluster init --name"));

        let with_address = ["init", "--name", "lab", "--address", &card.address];
        assert!(card.refused_command(&with_address).contains("seeds has the address"));
        card.cluster_command(&["init", "--name", "lab"]);
        chassis.cluster.session(first).edit("running", &routes([1])).ok();

        chassis.agent(first).kill();
        chassis.start_both();
        assert_eq!(read_ids(&mut chassis.cluster.session(1 - first)), [1].into());
        assert!(chassis.card(1 - first).status_text().1.contains(" lab"));
    }
}
