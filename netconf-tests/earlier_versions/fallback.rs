//! A device with `model-switch = "manual"` keeps the fallback to the firmware in its other slot.

use super::releases::{Recording, node, start_all};
use super::{CONTENT, agent, copy_data};
use crate::support::agent::Agent;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

const FLAG: &str = "--accept-level-raise";

fn make_manual(agent: &mut Agent) {
    agent.settings().file.insert_str(0, "model-switch = 'manual'\n");
}

fn files(agent: &Agent) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(agent.path("data")).unwrap().map(|file| file.unwrap().path());
    paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

/// Checks that the start and its check refuse twice, and change no file.
#[track_caller]
fn check_refused(agent: &mut Agent) {
    let before = files(agent);
    for arguments in [&[][..], &["--check"], &[]] {
        let settings = agent.settings().clone();
        agent.add_arguments(arguments);
        let refusal = agent.try_run().unwrap_err();
        *agent.settings() = settings;

        assert_eq!(refusal.status.code(), Some(1));
        assert!(refusal.log.contains("update to 0.1.8 first"), "{}", refusal.log);
        assert!(refusal.log.contains(FLAG), "{}", refusal.log);
        assert!(files(agent) == before);
    }
}

#[test]
#[ignore = "slow"]
fn the_first_start_after_an_old_program_needs_the_flag() {
    let mut agent = agent();
    make_manual(&mut agent);
    copy_data("level-16", &agent);
    check_refused(&mut agent);

    agent.add_arguments(&[FLAG]);
    agent.run();
    agent.settings().arguments.clear();
    agent.crash();
    agent.session().holds("running", CONTENT);
}

#[test]
#[ignore = "slow"]
fn the_check_announces_a_raise() {
    for (data, is_raised) in [("level-20", true), ("level-21", false)] {
        let mut agent = agent().with_arguments(&["--check"]);
        copy_data(data, &agent);
        let ended = agent.try_run().unwrap_err();
        assert!(ended.status.success(), "{}", ended.log);
        assert_eq!(ended.log.contains("The start raises it to 21"), is_raised, "{}", ended.log);
    }
}

#[test]
#[ignore = "slow"]
fn members_and_data_of_format_2_are_protected_too() {
    for (release, name) in [("328efaf", "cluster"), ("094edc5", "encrypted")] {
        for mut node in Recording::unpack(release, name).cluster().nodes {
            make_manual(&mut node.agent);
            check_refused(&mut node.agent);
        }
    }

    let mut agent = node("n1").agent;
    make_manual(&mut agent);
    copy_data("format-2/log", &agent);
    check_refused(&mut agent);
}

#[test]
#[ignore = "slow"]
fn the_start_after_the_last_release_needs_no_flag() {
    let recording = Recording::unpack("186f12c", "cluster");
    let mut cluster = recording.cluster();
    cluster.nodes.iter_mut().for_each(|node| make_manual(&mut node.agent));
    start_all(&mut cluster);
    recording.check(&mut cluster);
}
