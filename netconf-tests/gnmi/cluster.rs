//! gNMI at the members of a cluster.

use super::{Client, connect, settings};
use crate::support::cluster::Cluster;
use crate::support::http;
use crate::support::socket::Socket;
use serde_json::json;

#[test]
#[ignore = "slow"]
fn any_member_confirms_a_commit_and_a_member_that_is_cut_off_ends_its_streams() {
    let cluster = Cluster::start_like(3, &settings());
    let mut client = Client::at(&cluster.nodes[1].agent);
    client.check("set commit=x update /box/small 1");
    client.check(&connect(&cluster.nodes[2].agent));
    client.check(
        "set delete /box => FAILED_PRECONDITION ~
        set confirm=x
        subscribe on_change /box => /box/small=1 sync",
    );
    cluster.nodes[..2].iter().for_each(|it| it.pause());
    client.check("next => UNAVAILABLE ~another member\nget /box => UNAVAILABLE ~");
    cluster.nodes[..2].iter().for_each(|it| it.resume());
    client.check(&connect(&cluster.nodes[0].agent));
    client.check(
        "set update /box/small 2 =>> ok
        subscribe on_change /box =>> /box/small=2 sync",
    );
}

#[test]
#[ignore = "slow"]
fn a_set_and_restconf_name_the_member_whose_application_has_not_applied_the_change() {
    let cluster = Cluster::start_like(3, &settings());
    let mut client = Client::at(&cluster.nodes[1].agent);
    let subscriptions = json!([{ "path": "/openconfig-lab:box" }]);
    let params = json!({ "wait": true, "deadline-ms": 20, "subscriptions": subscriptions });
    let _silent = Socket::attach(&cluster.nodes[2].agent, "box", params);

    let set = r#"{"update":[{"path":{"elem":[{"name":"box"},{"name":"text"}]},"val":{"string_val":"a"}}]}"#;
    client.check(&format!("raw Set {set} =>> ~committed, but not applied by box on node-2~"));

    let (path, body) =
        ("/restconf/data/openconfig-lab:box", r#"{"openconfig-lab:box":{"text":"b"}}"#);
    let web = http::Client::at(&cluster.nodes[0].agent).user("boss");
    let reply = web.request("PATCH", path, &["Content-Type: application/json"], body);
    assert_eq!(reply.header("quorate-unapplied"), Some("box"));
    assert_eq!(reply.header("quorate-unapplied-member"), Some("node-2"));
}
