//! Replacements by a user who may delete data, but not read them.

use crate::gnmi;
use crate::private_candidates::private;
use crate::support::access::{self, People, xml};
use crate::support::agent::{Agent, PASSWORD, Settings};
use crate::support::cluster::Cluster;
use crate::support::reply::Reply;
use crate::support::ssh::Client;
use crate::support::{eventually, http};
use std::net::Ipv4Addr;

const MAY_DELETE: &str = "permit create,update,delete /a:box; write-default=permit";
const WITH_VAULT: &str = "box{name=a vault{x=1} inner{x=1}}";

fn settings() -> Settings {
    Settings { file: http::settings().file, ..access::settings() }
}

fn is_marked(reply: &Reply) -> bool {
    reply.ok();
    reply.raw.contains(r#"hidden-data="may-be-deleted""#)
}

fn audited_losses(agent: &Agent) -> usize {
    agent.log().matches(r#"hidden_data="deleted""#).count()
}

/// Another thread writes the log, so a line can come after the reply.
#[track_caller]
fn await_losses(agent: &Agent, expected: usize) {
    let found =
        eventually("audit lines", || Some(audited_losses(agent)).filter(|it| *it >= expected));
    assert_eq!(found, expected);
}

#[test]
fn the_reply_follows_from_the_rules_and_the_audit_line_from_the_data() {
    let cluster = Cluster::start_like(2, &settings());
    let agent = &cluster.nodes[cluster.follower()].agent;
    let mut people = People::at(agent);

    for (rules, data, edit, expected, losses) in [
        (MAY_DELETE, WITH_VAULT, "box@replace{name=b}", true, 1),
        (MAY_DELETE, "box{name=a}", "box@replace{name=b}", true, 0),
        (MAY_DELETE, WITH_VAULT, "box{inner@replace{y=2}}", false, 0),
        (MAY_DELETE, WITH_VAULT, "box{name=b}", false, 0),
        ("permit * /a:box", WITH_VAULT, "box@replace{name=b}", false, 0),
        ("write-default=permit", "box{name=a}", "box@replace{name=b}", false, 0),
        (
            "deny read /a:box/a:item[a:id='1']; permit * /a:box",
            "box{item{id=1}}",
            "box@replace{name=b}",
            true,
            1,
        ),
    ] {
        people.reset(rules, data);
        let before = audited_losses(agent);

        let reply = people.session("ann").edit("running", &xml(edit));
        assert_eq!(is_marked(&reply), expected, "{rules}: {edit}");
        await_losses(agent, before + losses);
    }
}

#[test]
fn each_front_end_marks_its_reply() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    let replacement = xml("box@replace{name=b}");

    people.reset(MAY_DELETE, WITH_VAULT);
    assert!(is_marked(&people.session("ann").edit("candidate", &replacement)));
    people.session("ann").ok("<commit/>");
    await_losses(&agent, 1);

    people.reset(MAY_DELETE, WITH_VAULT);
    let mut client = Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST);
    assert!(client.password("ann", PASSWORD));
    let mut own = private(client.netconf());
    assert!(is_marked(&own.edit("candidate", &replacement)));
    assert!(!is_marked(&own.edit("candidate", &xml("box{mode=m}"))));
    assert!(is_marked(&own.request("<commit/>")));
    own.edit("candidate", &xml("box{mode=n}")).ok();
    assert!(!is_marked(&own.request("<commit/>")));

    let web = http::Client::at(&agent).user("ann");
    for (method, query, expected) in [
        ("PUT", "", Some("may-be-deleted")),
        ("PUT", "?comment=c", Some("may-be-deleted")),
        ("PATCH", "", None),
    ] {
        people.reset(MAY_DELETE, WITH_VAULT);
        let path = format!("/restconf/data/quorate-test-access:box{query}");
        let body = r#"{"quorate-test-access:box":{"name":"c"}}"#;
        let response = web.request(method, &path, &["Content-Type: application/json"], body);
        assert_eq!((response.status, response.header("quorate-hidden-data")), (204, expected));
    }

    let mut client = gnmi::Client::at(&agent);
    client.check("user ann\nreplaced /quorate-test-access:box json_ietf:{} => quorate-hidden-data=may-be-deleted");
    await_losses(&agent, 5);
}
