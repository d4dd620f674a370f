//! `quorate factory-reset`.

use crate::support::agent::{Agent, Settings, Ssh, program};
use crate::support::cluster::Cluster;
use crate::support::routes::{read_ids, routes};
use crate::support::socket::command;
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

#[test]
fn a_single_node_begins_again_with_its_initial_configuration_and_a_new_host_key() {
    let mut agent = Agent::stopped(Settings { ssh: Ssh::On, ..Settings::default() });
    let initial = agent.path("initial.xml");
    fs::write(&initial, format!("<config>{}</config>", routes([1]))).unwrap();
    agent.add_arguments(&["--initial-config", initial.to_str().unwrap()]);
    agent.run();
    agent.session().edit("running", &routes([2])).ok();
    let key = || fs::read(agent.path("data/ssh_host_key")).unwrap();
    let old_key = key();
    let (status, plan) = command(&agent, &["factory-reset"]);
    assert!(status == 1 && plan.contains("Nothing has been changed yet"), "{plan}");
    assert_eq!(read_ids(&mut agent.session()), BTreeSet::from([1, 2]));
    assert_eq!(command(&agent, &["factory-reset", "--yes"]).0, 0);
    assert_eq!(read_ids(&mut agent.session()), BTreeSet::from([1]));
    assert_ne!(key(), old_key);
}

#[test]
#[ignore = "slow"]
fn a_member_gives_up_its_seat_and_a_stopped_one_loses_all_its_files() {
    let mut cluster = Cluster::start(3);
    cluster.session(0).edit("running", &routes([1])).ok();
    let (leader, other) = (cluster.leader(), cluster.follower());
    let (status, output) = command(&cluster.nodes[leader].agent, &["factory-reset", "--yes"]);
    assert!(status == 0 && output.contains("has left the cluster lab"), "{output}");
    assert!(output.contains("until it founds or joins a cluster"), "{output}");
    assert_eq!(cluster.nodes[leader].status()["phase"], "unfounded");
    cluster.session(other).edit("running", &routes([2])).ok();
    assert_eq!(cluster.nodes[other].status()["member"].as_array().unwrap().len(), 2);

    let agent = &mut cluster.nodes[other].agent;
    crate::backup::back_up(agent);
    let data = agent.path("data");
    let reset = || {
        Command::new(program())
            .args(["factory-reset", "--yes", "--data-dir"])
            .arg(&data)
            .output()
            .unwrap()
    };
    assert!(!reset().status.success(), "the directory is in use");
    agent.kill();
    let foreign = ["log-book.txt", "snapshot-2026-12-26", "events-2024.txt"];
    foreign.iter().for_each(|file| fs::write(data.join(file), "not the agent's").unwrap());
    assert!(reset().status.success());
    let left: BTreeSet<_> =
        fs::read_dir(&data).unwrap().map(|file| file.unwrap().file_name()).collect();
    assert_eq!(left, foreign.into_iter().chain(["lock"]).map(Into::into).collect());
}

/// The agent is killed while it stores the request.
#[test]
#[ignore = "slow"]
fn a_reset_without_an_answer_is_not_reported_as_failed() {
    let mut agent = Agent::stopped(Settings::default());
    let path = agent.path("data/next-start.tmp").to_string_lossy().into_owned();
    let kill =
        ["strace", "-D", "-f", "-o", "/dev/null", "-P", &path, "-e", "inject=/sync:signal=KILL"];
    agent.settings().runner = kill.map(str::to_owned).to_vec();
    agent.run();
    let words = ["factory-reset", "--yes", "--socket"];
    let output = Command::new(program()).args(words).arg(agent.socket()).output().unwrap();
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("the outcome is unknown"),
        "{output:?}"
    );
    agent.await_end();
    fs::write(agent.path("data/next-start"), "\"FactoryReset\"").unwrap();
    fs::remove_file(agent.path("data/identity")).unwrap();
    let output = agent.verify(&agent.path("data"), &[]);
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("for a factory reset"), "{text}");
}

#[test]
fn a_reset_by_root_leaves_an_empty_partition_to_its_owner() {
    use std::os::unix::fs::{MetadataExt, chown};

    let data = tempfile::tempdir().unwrap();
    // Another account cannot give it away. Then it is the owner itself.
    chown(data.path(), Some(65_534), None).ok();
    let mut reset = Command::new(program());
    reset.args(["factory-reset", "--yes", "--data-dir"]).arg(data.path());
    assert!(reset.output().unwrap().status.success());

    let owner = data.path().metadata().unwrap().uid();
    assert_eq!(data.path().join("lock").metadata().unwrap().uid(), owner);
}

fn with_url_dir(url_dir: &str) -> Agent {
    let file = format!("[datastores]\nurl-dir = '{url_dir}'\n");
    let agent = Agent::start_with(Settings { file, ..Settings::default() });
    fs::write(agent.path(url_dir).join("saved.xml"), "keys").unwrap();
    agent
}

#[test]
fn the_plain_files_of_a_url_dir_inside_the_data_directory_go() {
    let agent = with_url_dir("data/saved/files");
    let files = agent.path("data/saved/files");
    fs::write(agent.path("foreign"), "not the agent's").unwrap();
    std::os::unix::fs::symlink(agent.path("foreign"), files.join("link")).unwrap();
    fs::create_dir(files.join("inner")).unwrap();
    fs::write(files.join("inner/kept"), "").unwrap();

    // The agent completes this reset at its next start, as after an interruption.
    assert_eq!(command(&agent, &["factory-reset", "--yes"]).0, 0);
    assert!(!files.join("saved.xml").exists());
    assert!(files.join("link").exists() && files.join("inner/kept").exists());
}

#[test]
fn a_url_dir_elsewhere_or_behind_a_link_stays_and_is_named() {
    for (url_dir, is_link) in [("files", false), ("data/files", true)] {
        let mut agent = with_url_dir(url_dir);
        agent.kill();
        if is_link {
            fs::rename(agent.path(url_dir), agent.path("files")).unwrap();
            std::os::unix::fs::symlink(agent.path("files"), agent.path(url_dir)).unwrap();
        }

        fs::write(
            agent.path("reset.toml"),
            format!("data-dir = 'data'\n[datastores]\nurl-dir = '{url_dir}'\n"),
        )
        .unwrap();
        let mut reset = Command::new(program());
        reset.args(["factory-reset", "--yes", "--config"]).arg(agent.path("reset.toml"));
        let output = reset.arg("--data-dir").arg(agent.path("data")).output().unwrap();

        let text = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() && text.contains(&format!("{url_dir} stay")), "{text}");
        assert!(agent.path("files/saved.xml").exists());
    }
}
