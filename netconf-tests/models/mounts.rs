//! Schema mount (RFC 8528), with the network instances of RFC 8529.

use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;

const IETF: &str = "urn:ietf:params:xml:ns:yang:ietf";
const MOUNT: &str = r#"
[[mounts]]
module = "ietf-network-instance"
label = "vrf-root"
modules = ["ietf-routing", "ietf-ipv4-unicast-routing"]
parent-references = ["/if:interfaces/if:interface[ni:bind-ni-name = current()/../ni:name]"]
"#;

fn settings(file: &str) -> Settings {
    Settings {
        modules: Some(vec!["ietf-interfaces".to_owned(), "iana-if-type".to_owned()]),
        file: file.to_owned(),
        ..Settings::default()
    }
}

fn port(name: &str, instance: &str) -> String {
    format!("<interfaces xmlns='{IETF}-interfaces'><interface><name>{name}</name><type>ianaift:other</type>
        <bind-ni-name xmlns='{IETF}-network-instance'>{instance}</bind-ni-name></interface></interfaces>")
}

fn route(instance: &str, port: &str) -> String {
    format!("<network-instances xmlns='{IETF}-network-instance'><network-instance><name>{instance}</name><vrf-root>
        <routing xmlns='{IETF}-routing'><control-plane-protocols><control-plane-protocol><type>static</type><name>s</name><static-routes>
        <ipv4 xmlns='{IETF}-ipv4-unicast-routing'><route><destination-prefix>192.0.2.0/24</destination-prefix>
        <next-hop><outgoing-interface>{port}</outgoing-interface></next-hop></route></ipv4></static-routes>
        </control-plane-protocol></control-plane-protocols></routing></vrf-root></network-instance></network-instances>")
}

#[test]
#[ignore = "slow"]
fn each_instance_has_its_own_routing_on_all_members() {
    let cluster = Cluster::start_like(3, &settings(MOUNT));
    let mut session = cluster.session(cluster.follower());
    session.edit("running", &(port("a", "red") + &route("red", "a"))).ok();
    session.edit("running", &route("blue", "a")).fails_with("data-missing");
    session.edit("running", &(port("b", "blue") + &route("blue", "b"))).ok();
    session.edit("running", &port("a", "blue")).fails_with("data-missing");
    session
        .edit("running", &format!("<routing xmlns='{IETF}-routing'/>"))
        .fails_with("unknown-element");
    cluster.await_same_data();
    assert_eq!(
        cluster.session(cluster.leader()).read("running").matches("192.0.2.0/24").count(),
        2
    );

    let reply = session.request("<get/>");
    let point = reply.data().child("schema-mounts").child("mount-point");
    assert!(point.child("shared-schema").child("parent-reference").text.contains("bind-ni-name"));
    let mounted = reply
        .data()
        .child("network-instances")
        .all("network-instance")
        .next()
        .unwrap()
        .child("vrf-root");
    let has_routing = [mounted, reply.data()].map(|it| {
        it.child("yang-library")
            .child("module-set")
            .all("module")
            .any(|it| it.child("name").text == "ietf-routing")
    });
    assert_eq!(has_routing, [true, false]);
}

#[test]
#[ignore = "slow"]
fn mounted_data_survive_wrong_settings_and_other_models() {
    let mut agent = Agent::start_with(settings(MOUNT));
    agent.session().edit("running", &(port("a", "red") + &route("red", "a"))).ok();
    agent
        .session()
        .edit(
            "running",
            &format!(
                "<network-instances xmlns='{IETF}-network-instance'>
        <network-instance><name>empty</name><vrf-root/></network-instance></network-instances>"
            ),
        )
        .ok();
    let stored = agent.session().read("running");
    agent.kill();
    for (right, wrong, reason) in
        [("vrf-root", "root", "has no mount point root"), ("if:interface[", "if:port[", "step 2")]
    {
        agent.settings().file = MOUNT.replace(right, wrong);
        assert!(agent.try_run().unwrap_err().log.contains(reason));
    }
    agent.settings().file = MOUNT.to_owned();
    agent.add_arguments(&["--module", "ietf-routing,ietf-hardware"]);
    agent.run();
    assert_eq!(agent.session().read("running"), stored);
}

#[test]
fn an_absolute_path_begins_at_the_mount_point() {
    let host = super::module(
        "m",
        "import ietf-yang-schema-mount { prefix y; } container c { list box { key k; leaf k { type string; } y:mount-point in; } }",
    );
    let guest = super::module(
        "g",
        "leaf on { type empty; } leaf use { type empty; must /on; } rpc go;
        leaf to { type instance-identifier; }",
    );
    let mut agent = super::sets::with_files(&[("m.yang", &host), ("g.yang", &guest)], "--module g");
    agent.settings().file = "[[mounts]]\nmodule = 'm'\nlabel = 'in'\nmodules = ['g']\n".to_owned();
    agent.run();
    agent.session().edit("running", "<on xmlns='urn:g'/>").ok();
    super::edit(&agent, "<box><k>a</k><on xmlns='urn:g'/><use xmlns='urn:g'/></box>").ok();
    super::refused(&agent, "<box><k>b</k><use xmlns='urn:g'/></box>", "not satisfied");

    let to = |key: &str, path: &str| {
        format!("<box><k>{key}</k><to xmlns='urn:g' xmlns:g='urn:g'>{path}</to></box>")
    };
    super::edit(&agent, &to("a", "/g:on")).ok();
    assert!(super::read(&agent, "").contains(">/g:on</to>"));
    super::refused(&agent, &to("b", "/g:on"), "does not exist");
    super::refused(&agent, &to("b", "/m:c/m:box[m:k='a']/g:on"), "must begin at the mount point");

    let action = format!(
        "<action xmlns='urn:ietf:params:xml:ns:yang:1'>{}</action>",
        super::c("<box><k>a</k><go xmlns='urn:g'/></box>")
    );
    agent.session().request(&action).fails_with("operation-not-supported");
}
