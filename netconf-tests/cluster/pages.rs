//! Runs the commands in the pages of `conf/pages`, and compares their output with that of the page.
//!
//! Each page begins with a healthy cluster of n1, n2 and n3, which n1 leads. A line `<!-- EVENT -->`
//! makes something happen to it. In an output, `...` stands for any text, and numbers may differ.
//! The test plays the parts of `systemctl`, `journalctl` and `apt`. All other commands run in bash,
//! with the paths and addresses of the test.

use crate::earlier_versions::copy_data;
use crate::support::agent::{program, root};
use crate::support::cluster::{Cluster, free_address};
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use crate::support::transcript::is_as_shown;
use std::collections::BTreeSet;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;

const ENVIRONMENT: &str = "/run/quorate.env";

/// The machines on which the commands of a page run.
struct Site {
    cluster: Cluster,
    /// The last token that a command has printed.
    token: String,
    /// The domain of the addresses in the page.
    domain: &'static str,
    /// The private key of the last member that has ended by itself.
    old_key: String,
}

impl Site {
    fn start() -> Self {
        let mut cluster = Cluster { nodes: Vec::new(), file: String::new() };
        for node in 0..3 {
            cluster.add();
            let (member, name) = (&mut cluster.nodes[node], format!("n{}", node + 1));
            member.agent.settings().arguments[1].clone_from(&name);
            member.agent.settings().modules = Some(vec!["bench-routes".to_owned()]);
            member.name = name;
            cluster.start_node(node);
        }
        cluster.await_role(2, "voter");
        cluster.nodes[0].cluster_command(&["transfer-leadership", "--to", "n1"]);
        cluster.session(0).edit("running", &routes([1])).ok();
        Self { cluster, token: String::new(), domain: "example", old_key: String::new() }
    }

    fn happen(&mut self, event: &str) {
        let words: Vec<&str> = event.split(' ').collect();
        match *words {
            [name, "fails"] => self.cluster.nodes[number(name)].agent.kill(),
            [name, "loses", "its", "disk"] => {
                let agent = &mut self.cluster.nodes[number(name)].agent;
                agent.is_running().then(|| agent.kill());
                fs::remove_dir_all(agent.path("data")).unwrap();
            }
            [name, "ends"] => {
                self.cluster.nodes[number(name)].agent.await_end();
                self.old_key = self.key_of(name);
            }
            [name, "has", "a", "new", "key"] => assert_ne!(self.key_of(name), self.old_key),
            [name, "starts"] => self.cluster.nodes[number(name)].spawn_with(&[]),
            ["all", "have", "format", "2"] => {
                for node in &mut self.cluster.nodes {
                    node.agent.kill();
                    fs::remove_dir_all(node.agent.path("data")).unwrap();
                    copy_data(&format!("format-2/{}", node.name), &node.agent);
                    fs::write(node.agent.path("data/ssh_host_key"), "").unwrap();
                }
            }
            ["a", "change"] => self.cluster.session(0).edit("running", &routes([2])).ok(),
            ["all", "get", "new", "addresses", "and", "contacts"] => {
                let addresses = [(); 3].map(|()| free_address());
                for (node, address) in self.cluster.nodes.iter_mut().zip(&addresses) {
                    node.move_to(address.clone());
                    node.agent.settings().file = format!("[cluster]\ncontacts = {addresses:?}\n");
                }
                self.domain = "new.example";
            }
            _ => panic!("unknown event: {event}"),
        }
    }

    fn key_of(&self, name: &str) -> String {
        let file = self.cluster.nodes[number(name)].agent.path("data/member.pem");
        fs::read_to_string(file).unwrap().split("PRIVATE KEY").nth(1).unwrap().to_owned()
    }

    /// Runs a command, and returns its output.
    fn run(&mut self, node: usize, line: &str) -> String {
        let member = &mut self.cluster.nodes[node];
        let words: Vec<&str> = line.split(' ').collect();
        match *words {
            ["systemctl", verb, "quorate"] => self.systemctl(node, verb),
            ["apt", "install", _] => self.systemctl(node, "restart"),
            ["journalctl", ..] => return self.as_in_page(&self.cluster.nodes[node].agent.log()),
            _ => {
                let path = |name| member.agent.path(name).display().to_string();
                let (data, socket, name) =
                    (path("data"), path("netconf.sock"), member.name.clone());
                let mut line = line
                    .replace(ENVIRONMENT, &path("environment"))
                    .replace("/var/lib/quorate", &data);
                line = line.replace(
                    "/mnt/backup/",
                    &self.cluster.nodes[0].agent.path("").display().to_string(),
                );
                for other in &self.cluster.nodes {
                    line = line
                        .replace(&format!("{}.{}:8830", other.name, self.domain), &other.address);
                }
                let models = ["netconf-tests/yang", "yang/standard"]
                    .map(|it| root().join(it).display().to_string());
                let script = format!("quorate() {{ {:?} \"$@\"; }}; exec 2>&1; {line}", program());
                let output = Command::new("bash")
                    .args(["-c", &script.replace("Q1-...", &self.token)])
                    .envs([
                        ("QUORATE_UNIX", socket),
                        ("QUORATE_DATA_DIR", data),
                        ("QUORATE_NODE_NAME", name),
                    ])
                    .envs([
                        ("QUORATE_YANG_DIR", &*models.join(",")),
                        ("QUORATE_MODULE", "bench-routes"),
                    ])
                    .output();
                let output = String::from_utf8(output.unwrap().stdout).unwrap();
                self.token = output
                    .lines()
                    .find(|it| it.starts_with("Q1-"))
                    .unwrap_or(&self.token)
                    .to_owned();
                return self.as_in_page(&output);
            }
        }
        String::new()
    }

    fn systemctl(&mut self, node: usize, verb: &str) {
        let agent = &mut self.cluster.nodes[node].agent;
        if verb != "start" && agent.is_running() {
            assert!(agent.terminate().success());
        }
        if verb != "stop" {
            let file = fs::read_to_string(agent.path("environment")).unwrap_or_default();
            let variables = file.lines().filter_map(|line| line.split_once('='));
            agent.settings().variables =
                variables.map(|(name, value)| (name.into(), value.into())).collect();
            agent.spawn();
        }
    }

    fn as_in_page(&self, output: &str) -> String {
        let backups = self.cluster.nodes[0].agent.path("").display().to_string();
        let output = self.cluster.nodes.iter().fold(output.to_owned(), |output, node| {
            let output =
                output.replace(&node.address, &format!("{}.{}:8830", node.name, self.domain));
            output.replace(&node.agent.path("data").display().to_string(), "/var/lib/quorate")
        });
        output.replace(&backups, "/mnt/backup/")
    }

    /// Runs a command. One that only looks, or says what would happen, is repeated until its output fits.
    fn check(&mut self, prompt: &str, expected: &str) {
        let (name, line) = prompt.split_once("# ").unwrap();
        let only_looks = line.ends_with("status")
            || line.starts_with("journalctl")
            || line.contains("takeover") && !line.contains("--yes");
        let mut output = String::new();
        let fitted = catch_unwind(AssertUnwindSafe(|| {
            eventually(prompt, || {
                output = self.run(number(name), line);
                let is_same = is_as_shown(expected, &output);
                assert!(is_same || only_looks);
                is_same.then_some(())
            });
        }));
        assert!(
            fitted.is_ok(),
            "the page says:\n{prompt}\n{expected}\nbut the output is:\n{output}"
        );
    }
}

fn number(name: &str) -> usize {
    name[1..].parse::<usize>().unwrap() - 1
}

fn check(name: &str) {
    let page = fs::read_to_string(root().join(format!("conf/pages/quorate-{name}.md"))).unwrap();
    let (mut site, mut lines) = (Site::start(), page.lines().peekable());
    let is_prompt = |line: &str| line.starts_with('n') && line.get(2..4) == Some("# ");
    while let Some(line) = lines.next() {
        if let Some(event) = line.strip_prefix("<!-- ") {
            site.happen(event.trim_end_matches(" -->"));
        } else if is_prompt(line) {
            let output = std::iter::from_fn(|| lines.next_if(|it| !is_prompt(it) && *it != "```"));
            site.check(line, &output.collect::<Vec<_>>().join("\n"));
        }
    }
    site.cluster.await_same_data();
    for node in site.cluster.running() {
        assert_eq!(read_ids(&mut site.cluster.session(node)), BTreeSet::from([1]));
    }
}

#[test]
#[ignore = "slow"]
fn the_unit_reads_the_file_that_the_pages_write() {
    let unit = fs::read_to_string(root().join("conf/quorate.service")).unwrap();
    assert!(unit.contains(&format!("\nEnvironmentFile=-{ENVIRONMENT}\n")));
}

#[test]
#[ignore = "slow"]
fn the_page_about_a_lost_disk_is_true() {
    check("lost-disk");
}

#[test]
#[ignore = "slow"]
fn the_page_about_a_lost_member_is_true() {
    check("lost-member");
}

#[test]
#[ignore = "slow"]
fn the_page_about_a_lost_majority_is_true() {
    check("lost-majority");
}

#[test]
#[ignore = "slow"]
fn the_page_about_separated_members_is_true() {
    check("separated");
}

#[test]
#[ignore = "slow"]
fn the_page_about_a_move_is_true() {
    check("move");
}

#[test]
#[ignore = "slow"]
fn the_page_about_a_new_key_is_true() {
    check("new-key");
}

#[test]
#[ignore = "slow"]
fn the_page_about_an_upgrade_is_true() {
    check("upgrade");
}

#[test]
#[ignore = "slow"]
fn the_page_about_format_2_is_true() {
    check("migrate");
}
