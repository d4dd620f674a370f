//! The module and the application in `tools/files`.

use super::program::{Program, python};
use crate::support::access::{self, People};
use crate::support::agent::{Agent, Settings, root};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::socket::await_listed;
use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;

const READ: &str = "<get-config><source><running/></source></get-config>";

fn settings() -> Settings {
    let directory = root().join("tools/files").display().to_string();
    let (arguments, modules) =
        (vec!["--yang-dir".to_owned(), directory], vec!["quorate-files".to_owned()]);
    Settings { arguments, modules: Some(modules), ..access::settings() }
}

fn start(agent: &Agent, directory: &Path) -> Program {
    let mut command = python("tools/files/files.py");
    command.arg(directory);
    Program::start(command, &agent.path("applications.sock"))
}

fn file(name: &str, leafs: &str) -> String {
    format!("<files xmlns=\"urn:quorate:files\"><file><name>{name}</name>{leafs}</file></files>")
}

/// Returns the configuration in the manual.
fn example() -> String {
    let page = fs::read_to_string(root().join("src/docs/member-files.md")).unwrap();
    page.split("```xml").nth(1).unwrap().split("```").next().unwrap().to_owned()
}

/// Waits until the directory has these files, each as its name, its mode and its content.
#[track_caller]
fn await_files(directory: &Path, expected: &[&str]) {
    eventually(&expected.join(", "), || {
        let mut found = Vec::new();
        for entry in
            fs::read_dir(directory).ok()?.flatten().filter(|it| it.file_name() != ".quorate-files")
        {
            let (mode, content) =
                (entry.metadata().ok()?.mode() & 0o777, fs::read(entry.path()).ok()?);
            found.push(format!(
                "{} {mode:o} {}",
                entry.file_name().display(),
                content.escape_ascii()
            ));
        }
        found.sort();
        (found == expected).then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn every_member_gets_the_files() {
    let cluster = Cluster::start_like(2, &settings());
    let directories = [0, 1].map(|node| cluster.nodes[node].agent.path("files"));
    let [_first, second] = [0, 1].map(|node| start(&cluster.nodes[node].agent, &directories[node]));
    let mut session = cluster.session(0);
    session.edit("running", &example()).ok();
    for directory in &directories {
        await_files(directory, &["check.sh 755 #!/bin/sh\\n", "server.key 600 key"]);
    }

    // A reader that has opened the old file keeps it, and a link leads no content outside.
    let (opened, outside) =
        (directories[0].join("server.key"), cluster.nodes[0].agent.path("outside"));
    let opened = fs::File::open(opened).unwrap();
    symlink(&outside, directories[0].join("empty")).unwrap();
    drop(second);
    session.edit("running", &file("server.key", "<secret>AP8=</secret>")).ok();
    session.edit("running", &file("empty", "<content/>")).ok();
    let remove =
        "<file xmlns:n=\"urn:ietf:params:xml:ns:netconf:base:1.0\" n:operation=\"delete\">";
    session.edit("running", &file("check.sh", "").replace("<file>", remove)).ok();
    await_listed(&cluster.nodes[1].agent, "files", "presence", "absent".into());
    let _second = start(&cluster.nodes[1].agent, &directories[1]);
    for directory in &directories {
        await_files(directory, &["empty 644 ", "server.key 600 \\x00\\xff"]);
    }
    assert_eq!(std::io::read_to_string(opened).unwrap(), "key");
    assert!(!outside.exists());
}

#[test]
#[ignore = "slow"]
fn names_stay_in_the_directory_and_secrets_are_hidden() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    for name in ["..", "../a", "/a", "a/b", ".quorate-files", "-a", ""] {
        people
            .session("root")
            .edit("running", &file(name, "<content/>"))
            .fails_with("invalid-value");
    }
    let long = format!("<content>{}</content>", "AAAA".repeat((1 << 20) / 3 + 1));
    people.session("root").edit("running", &file("long", &long)).fails_with("invalid-value");
    people.session("boss").edit("running", &example()).ok();
    assert!(people.session("boss").request(READ).raw.contains("a2V5"));
    let seen = people.session("guest").request(READ).raw;
    assert!(seen.contains("IyEvYmluL3NoCg==") && !seen.contains("a2V5"), "{seen}");
    let nacm = "<nacm xmlns=\"urn:ietf:params:xml:ns:yang:ietf-netconf-acm\">\
                <write-default>permit</write-default></nacm>";
    people.session("root").edit("running", nacm).ok();
    people.session("guest").edit("running", &file("a", "<content/>")).fails_with("access-denied");

    let failure = start(&agent, &agent.path("data")).failure();
    assert!(failure.ends_with("contains other files: use an empty directory\n"), "{failure}");
}
