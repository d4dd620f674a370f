//! `quorate support`, its operation, and `show log`.

use crate::shell::{quorate, script};
use crate::support::access::{People, settings};
use crate::support::agent::{Agent, PASSWORD_HASH, Settings};
use crate::support::cluster::Cluster;
use crate::support::http;
use std::collections::BTreeMap;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;

const FILES: [&str; 9] = [
    "alarms.txt",
    "applications.txt",
    "history.txt",
    "log.txt",
    "metrics.txt",
    "settings.json",
    "status.json",
    "status.txt",
    "version.txt",
];

/// Runs the command, and returns the text of each file in the archive by its path.
#[track_caller]
pub(crate) fn collect(agent: &Agent, flags: &str) -> BTreeMap<String, String> {
    let output = quorate(agent, &format!("support {flags}a.tar.gz")).ok();
    let file = std::fs::File::open(agent.path("a.tar.gz")).unwrap();
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    quorate(agent, "support a.tar.gz").fails_with("exists already");
    std::fs::remove_file(agent.path("a.tar.gz")).unwrap();

    let mut files = BTreeMap::new();
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(file)).entries().unwrap() {
        let (mut entry, mut text) = (entry.unwrap(), String::new());
        entry.read_to_string(&mut text).unwrap();
        let path = entry.path().unwrap();
        files.insert(path.strip_prefix("quorate-support").unwrap().display().to_string(), text);
    }
    assert_eq!(output, format!("{}Wrote a.tar.gz.\n", files["summary.txt"]));
    files
}

#[test]
#[ignore = "slow"]
fn the_archive_has_all_members_and_no_secrets() {
    let cluster = Cluster::start_like(3, &settings());
    let agent = &cluster.nodes[1].agent;
    let edits = "set box name plain; set box vault x sesame; set login password $0$sesame";
    script(agent, &format!("configure; {edits}; commit comment ticket")).ok();
    cluster.await_same_data();

    let files = collect(agent, "");
    let in_folders = (0..3).flat_map(|node| FILES.map(|name| format!("node-{node}/{name}")));
    let expected = Vec::from_iter(in_folders.chain(["summary.txt".to_owned()]));
    assert_eq!(Vec::from_iter(files.keys().cloned()), expected);
    for (name, part) in [
        ("history.txt", "ticket"),
        ("log.txt", "INFO"),
        ("metrics.txt", "quorate_"),
        ("settings.json", "wilma"),
        ("status.json", r#""member-name": "node-2""#),
    ] {
        let text = &files[&format!("node-2/{name}")];
        assert!(text.contains(part), "{name}: {text}");
    }
    assert!(files.values().all(|text| !text.contains("plain")));

    let files = collect(agent, "--with-configuration ");
    assert!(files["configuration.txt"].contains("name plain;"));
    assert!(files["configuration.txt"].contains("********"));
    for node in ["box/vault", "login/password"] {
        let line = format!("Masked: /quorate-test-access:{node}\n");
        assert!(files["summary.txt"].contains(&line), "{}", files["summary.txt"]);
    }

    let token = cluster.nodes[0].token();
    for (name, text) in files {
        for secret in ["sesame", "$6$", PASSWORD_HASH, "PRIVATE KEY", token.trim()] {
            assert!(!text.contains(secret), "{name} has {secret}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn it_needs_no_leader_and_names_the_members_that_do_not_answer() {
    let mut cluster = Cluster::start(3);
    cluster.nodes[1].agent.kill();
    cluster.nodes[2].pause();

    let files = collect(&cluster.nodes[0].agent, "--with-configuration ");
    let summary = &files["summary.txt"];
    for part in ["node-0: included", "node-1: did not answer", "node-2: did not answer"] {
        assert!(summary.contains(part), "{summary}");
    }
    assert!(files["node-0/status.txt"].contains("node-2"), "{files:?}");
}

#[test]
fn only_administrators_get_the_archive_and_the_log() {
    let agent = Agent::start_with(Settings { file: http::settings().file, ..settings() });
    let mut people = People::at(&agent);
    people.reset("for *; permit *", "box{name=a}");
    people.check("ann c:get-support-archive => forbidden");
    assert!(script(&agent, "show log").ok().contains("INFO"));

    let client = http::Client::at(&agent);
    let path = "/restconf/operations/quorate-cluster:get-support-archive";
    assert_eq!(client.user("ann").request("POST", path, &[], "").status, 403);
    let output = &client.request("POST", path, &[], "").json()["quorate-cluster:output"];
    assert!(output["archive"].as_str().unwrap().starts_with("H4sI"), "{output}");
}
