//! Commits, exports, the history and rollbacks know whose node-local data they concern.

use super::{HOSTNAME, file_with, hostname, own, refusal, route, settings, site, with};
use crate::shell::{quorate, script};
use crate::support::agent::Settings;
use crate::support::cluster::Cluster;
use crate::support::http;

#[test]
#[ignore = "slow"]
fn an_export_gives_its_node_local_data_to_no_other_member() {
    let cluster = site();
    let [first, second] = [0, 1].map(|node| &cluster.nodes[node].agent);
    cluster.session(0).edit("running", &route("eth0")).ok();

    for format in ["xml", "json", "set"] {
        let file = first.path(&format!("saved.{format}")).display().to_string();
        quorate(first, &format!("export {file}")).ok();
        script(first, "configure; delete services; delete system; commit").ok();

        for command in ["import", "import --merge"] {
            quorate(second, &format!("{command} {file}")).fails_with("node-local data of node-0");
        }
        quorate(second, &format!("import --shared {file}")).ok();
        cluster.session(1).holds("running", &(own(1) + &route("eth0")));

        quorate(first, &format!("import {file}")).ok();
        cluster.session(0).holds("running", &(own(0) + &route("eth0")));
    }

    let file = file_with(&cluster.nodes[0], &quorate(first, "cluster local").ok());
    quorate(second, &format!("import --shared {file}")).fails_with("no shared data");
    let commands = quorate(first, "export --format set").ok();
    script(second, &format!("configure\n{commands}commit")).fails_with("data of node-0");

    let export = quorate(first, "export --format xml").ok();
    let config = &export[export.find("<config").unwrap()..];
    let reply = cluster
        .session(1)
        .request(&format!("<edit-config><target><running/></target>{config}</edit-config>"));
    assert_eq!(reply.error().app_tag.as_deref(), Some("quorate:other-member"));

    let edit = format!("cluster local --edit {file}");
    quorate(second, &edit).fails_with(&format!("{edit} node-0"));
    quorate(second, &format!("{edit} node-0")).ok();
    quorate(first, &edit).ok();
}

#[test]
#[ignore = "slow"]
fn every_member_shows_a_node_local_change_and_can_roll_it_back() {
    let cluster = site();
    let before = cluster.nodes[2].status()["revision"].as_u64().unwrap();
    cluster.session(2).edit("running", &hostname("wrong")).ok();
    let operation = |name: &str, revision: u64| {
        format!("<{name} xmlns='urn:quorate:cluster'><revision>{revision}</revision></{name}>")
    };

    for node in &cluster.nodes {
        let shown = script(&node.agent, &format!("show history {} | display set", before + 1)).ok();
        let sign = if node.name == "node-2" { "" } else { "# " };
        assert_eq!(
            shown,
            format!("# node-local data of node-2\n{sign}set system hostname wrong\n")
        );

        let reply = node.agent.session().request(&operation("get-changes", before + 1)).raw;
        assert!(reply.contains(">node-2</member>") && reply.contains(">wrong<"), "{reply}");
    }

    let node = &cluster.nodes[1];
    script(&node.agent, "configure; rollback 1").fails_with("node-local data of node-2");
    let rollback = operation("rollback-to-revision", before);
    let named = with(&mut cluster.session(1), "qc:transaction-id='back'", &rollback);
    assert_eq!(named.error().app_tag.as_deref(), Some("quorate:other-member"));

    let advice = format!("cluster rollback {before} node-2");
    assert!(refusal(node, &["rollback", &before.to_string()]).contains(&advice));
    quorate(&node.agent, &advice).ok();
    cluster.session(2).holds("running", &own(2));
    assert!(quorate(&node.agent, &advice).ok().starts_with("Nothing has changed"));
}

#[test]
#[ignore = "slow"]
fn a_commit_for_another_member_compares_and_changes_the_view_of_that_member() {
    let cluster = Cluster::start_like(2, &Settings { file: http::settings().file, ..settings() });
    cluster.await_role(1, "voter");
    cluster.nodes[0].cluster_command(&["layout", "local", HOSTNAME]);

    // A follower converts the commit for the leader, so both roles are tried.
    for (asked, owner) in [(0, 1), (1, 0)] {
        cluster.session(owner).edit("running", &hostname("old")).ok();
        let base = cluster.nodes[owner].status()["revision"].to_string();
        cluster.session(asked).edit("running", &hostname("new")).ok();

        let client = http::Client::at(&cluster.nodes[asked].agent);
        let path = format!("/restconf/data{HOSTNAME}?member=node-{owner}&base={base}&comment=c");
        let put =
            |name| client.request("PUT", &path, &[], &format!(r#"{{"site:hostname":"{name}"}}"#));
        assert_eq!(put("new").status, 204);
        assert!(put("later").body.contains("quorate:conflict"));

        let export = quorate(&cluster.nodes[owner].agent, "export --format json").ok();
        assert!(
            client
                .request("PUT", "/restconf/data", &[], &export)
                .body
                .contains("quorate:other-member")
        );

        let staged =
            format!("/restconf/ds/ietf-datastores:candidate{HOSTNAME}?member=node-{owner}");
        for method in ["GET", "DELETE"] {
            assert!(client.request(method, &staged, &[], "").body.contains("only for running"));
        }

        cluster.session(owner).holds("running", &hostname("new"));
        cluster.session(asked).holds("running", &hostname("new"));
    }
}

#[test]
#[ignore = "slow"]
fn a_file_for_url_is_loaded_only_by_its_member() {
    let directory = tempfile::tempdir().unwrap();
    let file = format!("[datastores]\nurl-dir = '{}'\n", directory.path().display());
    let cluster = Cluster::start_like(2, &Settings { file, ..settings() });
    cluster.await_role(1, "voter");
    cluster.nodes[0].cluster_command(&["layout", "local", HOSTNAME]);

    let url = "<url>file:///saved.xml</url>";
    let copy = |source: &str, target: &str| {
        format!("<copy-config><target>{target}</target><source>{source}</source></copy-config>")
    };
    cluster.session(0).ok(&copy("<running/>", url));
    cluster.session(0).ok(&copy(url, "<running/>"));

    let error = cluster.session(1).request(&copy(url, "<running/>")).error();
    assert_eq!(error.app_tag.as_deref(), Some("quorate:other-member"));
}
