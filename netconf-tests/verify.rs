//! `quorate verify`, and starts with data that do not fit the YANG modules.

use crate::support::agent::{Agent, Settings};
use crate::support::eventually;
use crate::support::session::edit_config;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Output;

/// The configuration for snapshots that are as frequent as possible.
const SNAPSHOTS: &str = "[storage]\nsnapshot-log-mib = 1\n";
const ORDERS: u64 = 3;
const SERVERS: u64 = 30;

/// Returns a stopped agent whose data directory contains a snapshot and later changes in the log.
fn stopped() -> Agent {
    let settings = Settings { file: SNAPSHOTS.to_owned(), ..Settings::default() };
    let mut agent = Agent::start_with(settings);
    let mut session = agent.session();
    // The entries need more space than one log segment has.
    let first = newest(&agent.path("data"), "snapshot-");
    let long = "x".repeat(6_000_000);
    for n in 0..ORDERS {
        let order = format!("<order xmlns=\"urn:quorate:test\">{n}{long}</order>");
        session.ok(&edit_config("running", "", &order));
    }
    eventually("a snapshot with content, and a log that starts after it", || {
        let next =
            newest(&agent.path("data"), "snapshot-").filter(|next| Some(next) != first.as_ref());
        next.filter(|_| !agent.path("data/log-0000000000000001").exists())
    });
    for n in 0..SERVERS {
        let server = format!("<server xmlns=\"urn:quorate:test\"><name>s{n:03}</name></server>");
        session.ok(&edit_config("running", "", &server));
    }
    assert!(agent.terminate().success());
    agent
}

/// Returns the last complete file whose name begins with `prefix`.
fn newest(directory: &Path, prefix: &str) -> Option<PathBuf> {
    let names = std::fs::read_dir(directory)
        .expect("a directory")
        .map(|entry| entry.expect("an entry").path());
    let is_it = |path: &PathBuf| {
        let name = path.file_name().expect("a name").to_string_lossy().into_owned();
        name.starts_with(prefix) && !name.ends_with(".tmp")
    };
    names.filter(is_it).max()
}

/// Returns the content of all files in a directory.
fn bytes(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = std::fs::read_dir(directory).expect("a directory");
    entries
        .map(|entry| {
            let path = entry.expect("an entry").path();
            let bytes = std::fs::read(&path).expect("a file");
            (path, bytes)
        })
        .collect()
}

/// Runs `quorate verify`, which must not change the directory.
#[track_caller]
fn verify(agent: &Agent, directory: &Path, more: &[&str], status: i32) -> String {
    let before = bytes(directory);
    let Output { status: found, stdout, stderr } = agent.verify(directory, more);
    let (stdout, stderr) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    assert_eq!(found.code(), Some(status), "{stdout}{stderr}");
    assert!(bytes(directory) == before, "the directory has changed");
    assert!(!stderr.contains("panicked"), "{stderr}");
    stdout.into_owned()
}

/// Describes an undamaged directory as text and as JSON.
#[test]
#[ignore = "slow"]
fn an_undamaged_directory_is_described() {
    let agent = stopped();
    let data = agent.path("data");
    let text = verify(&agent, &data, &[], 0);
    assert!(text.ends_with("No problems found.\n"), "{text}");
    assert!(!text.lines().any(|line| line.starts_with('!')), "{text}");

    let json = verify(&agent, &data, &["--json"], 0);
    let report: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(report["sound"], true);
    assert_eq!(report["findings"], serde_json::json!([]));
    assert_eq!(report["member"]["incarnation"], 1);
    assert_eq!(report["member"]["boots"], 1);
    assert_eq!(report["schema"]["stored"], report["schema"]["given"]);
    assert_eq!(report["revision"], ORDERS + SERVERS);
    let running = &report["datastores"][0];
    assert_eq!(running["name"], "running");
    // There is one instance for each text, and two for each server: the entry and its name.
    // The first access rules have ten.
    assert_eq!(running["instances"], ORDERS + 2 * SERVERS + 10);
    let number = |value: &serde_json::Value| value.as_u64().expect("a number");
    let snapshot = number(&report["snapshot"]["index"]);
    assert_eq!(number(&report["log"]["first"]), snapshot + 1);
    assert!(number(&report["log"]["last"]) >= snapshot + SERVERS, "{json}");
    assert_eq!(report["snapshot"]["voters"], serde_json::json!([1]));
    let files = bytes(&data);
    let lock = data.join("lock");
    let total: usize =
        files.iter().filter(|(path, _)| **path != lock).map(|(_, it)| it.len()).sum();
    assert_eq!(number(&report["bytes"]), total as u64);
}

/// If the directory cannot be checked, the exit status is neither success nor damage.
#[test]
#[ignore = "slow"]
fn a_failed_check_has_its_own_exit_status() {
    let mut agent = Agent::start();
    let data = agent.path("data");
    let refused = |directory: &Path, more: &[&str], why: &str| {
        let output = agent.verify(directory, more);
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{error}");
        assert!(output.stdout.is_empty());
        assert!(error.contains(why), "{why} is not in {error}");
    };
    refused(&data, &[], &format!("is used by process {}", agent.pid()));
    let missing = agent.path("missing");
    refused(&missing, &[], "missing");
    assert!(!missing.exists());
    refused(&data, &["--module", "not-there"], "not-there");
    refused(&data, &["--jason"], "--jason");
    assert!(agent.terminate().success());
    verify(&agent, &data, &[], 0);
}

/// A name, a function that damages a directory, the expected exit status, and the expected texts.
type Damage = (&'static str, fn(&Path), i32, &'static [&'static str]);

/// Each kind of damage is found and named. A write that was incomplete when the agent ended is no
/// damage.
#[test]
#[ignore = "slow"]
fn damage_is_found_and_named() {
    let agent = stopped();
    let data = agent.path("data");
    let damages: [Damage; 7] = [
        ("torn tail", tear_tail, 0, &["log-", "unfinished write", "No problems found."]),
        (
            "a byte in the middle of the log",
            |data| flip(&newest(data, "log-").expect("a log"), b"s010"),
            1,
            &["! log-", "is damaged at byte", "restore a backup"],
        ),
        (
            "a byte in the snapshot",
            |data| flip(&newest(data, "snapshot-").expect("a snapshot"), b"xxxxxxxx"),
            1,
            &["! ", "snapshot-", "damaged"],
        ),
        ("no snapshot", |data| remove_all(data, "snapshot-"), 1, &["! log-", "snapshot ends at 0"]),
        ("no log", |data| remove_all(data, "log-"), 1, &["! a part of the log is missing"]),
        (
            "no identity",
            |data| remove_all(data, "identity"),
            1,
            &["! the file identity is missing"],
        ),
        (
            "a damaged identity",
            |data| {
                let file = data.join("identity");
                let mut bytes = std::fs::read(&file).expect("a file");
                // The file contains the identity twice.
                [30, 4096 + 30].iter().for_each(|at| bytes[*at] ^= 1);
                std::fs::write(file, bytes).expect("a file");
            },
            1,
            &["! the file identity is damaged"],
        ),
    ];
    for (what, damage, status, named) in damages {
        let copy = agent.path("copy");
        std::fs::create_dir(&copy).expect("a directory");
        for (path, bytes) in bytes(&data) {
            std::fs::write(copy.join(path.file_name().expect("a name")), bytes).expect("a file");
        }
        damage(&copy);
        let text = verify(&agent, &copy, &[], status);
        for part in named {
            assert!(text.contains(part), "{what}: {part} is not in\n{text}");
        }
        let found = text.lines().filter(|line| line.starts_with("! ")).count();
        assert_eq!(found, usize::try_from(status).expect("0 or 1"), "{what}:\n{text}");
        std::fs::remove_dir_all(copy).expect("removed");
    }
}

/// Somebody may delete files because they look like those of a log output.
#[test]
#[ignore = "slow"]
fn an_agent_does_not_start_if_a_part_of_its_data_is_missing() {
    let named = "<top xmlns=\"urn:quorate:test\"><name>kept</name></top>";
    let mut agent = Agent::start();
    agent.session().edit("running", named).ok();
    assert!(agent.terminate().success());
    let data = agent.path("data");
    for (prefix, why) in [
        ("log-", "a part of the log is missing in the data directory"),
        ("identity", "the file identity is missing in the data directory"),
    ] {
        let all = bytes(&data);
        remove_all(&data, prefix);
        let Err(refused) = agent.try_run() else { panic!("it has started without {prefix}") };
        assert!(refused.log.contains(why), "{}", refused.log);
        all.iter().for_each(|(path, bytes)| std::fs::write(path, bytes).expect("a file"));
    }
    agent.run();
    agent.session().holds("running", named);
}

/// The file with the last changes is gone, but not the earlier ones. The agent was killed.
#[test]
#[ignore = "slow"]
fn an_agent_does_not_start_without_the_end_of_its_log() {
    let mut agent = stopped();
    agent.run();
    let committed = || std::fs::read(agent.path("data/committed")).ok();
    let earlier = committed();
    let last = "<server xmlns=\"urn:quorate:test\"><name>last</name></server>";
    agent.session().ok(&edit_config("running", "", last));
    eventually("the commit index is on the disk", || (committed() != earlier).then_some(()));
    agent.kill();
    let last = newest(&agent.path("data"), "log-").expect("a log");
    std::fs::remove_file(last).expect("removed");
    let Err(refused) = agent.try_run() else { panic!("it has started") };
    assert!(refused.log.contains("a part of the log is missing"), "{}", refused.log);
}

/// In this way, the configuration gets into a node with other settings, or into another program.
#[test]
#[ignore = "slow"]
fn a_new_node_can_start_with_the_saved_configuration() {
    let named = "<top xmlns=\"urn:quorate:test\"><name>acknowledged</name></top>";
    let mut agent = Agent::start();
    agent.session().edit("running", named).ok();
    agent.kill();
    let file = agent.path("saved.xml").to_string_lossy().into_owned();
    verify(&agent, &agent.path("data"), &["--save", &file], 0);
    let mut new = Agent::stopped(Settings::default()).with_arguments(&["--initial-config", &file]);
    new.run();
    new.session().holds("running", named);
    let again = agent.verify(&agent.path("data"), &["--save", &file]);
    assert!(String::from_utf8_lossy(&again.stderr).contains("cannot write"), "{again:?}");
}

/// Adds the beginning of a record, as if its other sectors had not been written.
fn tear_tail(data: &Path) {
    let file = newest(data, "log-").expect("a log");
    let mut bytes = std::fs::read(&file).expect("a file");
    let end = bytes.iter().rposition(|byte| *byte != 0).expect("a record") + 1;
    bytes[end..end + 4].copy_from_slice(b"QREC");
    std::fs::write(file, bytes).expect("a file");
}

/// Flips a bit where these bytes occur for the first time in the file.
fn flip(file: &Path, place: &[u8]) {
    let mut bytes = std::fs::read(file).expect("a file");
    let at = bytes.windows(place.len()).position(|window| window == place).expect("the place");
    bytes[at] ^= 1;
    std::fs::write(file, bytes).expect("a file");
}

/// Removes all files with this prefix. There may be several.
fn remove_all(data: &Path, prefix: &str) {
    while let Some(file) = newest(data, prefix) {
        std::fs::remove_file(file).expect("removed");
    }
}

/// Data that do not fit the modules are not reported as damage, because the next start serves the
/// rest. The output contains the path of each part that does not fit.
#[test]
#[ignore = "slow"]
fn data_that_do_not_fit_other_models_are_named_with_their_paths() {
    let model = |leafs: &str| {
        format!(
            "module changing {{ yang-version 1.1; namespace \"urn:changing\"; prefix c;\n\
             container c {{ {leafs} }} }}\n"
        )
    };
    let settings = Settings { modules: Some(vec!["changing".to_owned()]), ..Settings::default() };
    let mut agent = Agent::stopped(settings);
    let models = agent.path("models");
    std::fs::create_dir(&models).expect("a directory");
    let write = |text: &str| std::fs::write(models.join("changing.yang"), text).expect("a file");
    let directory = models.to_string_lossy().into_owned();
    agent = agent.with_arguments(&["--yang-dir", &directory]);
    let more = ["--yang-dir", &directory];
    write(&model("leaf a { type string; } leaf b { type int32; }"));
    agent.run();
    let content = "<c xmlns=\"urn:changing\"><a>long</a><b>500</b></c>";
    agent.session().edit("running", content).ok();
    assert!(agent.terminate().success());
    let data = agent.path("data");
    for (later, path) in [
        ("leaf a { type string { length 1..2; } } leaf b { type int32; }", "/changing:c/a"),
        ("leaf a { type string; } leaf b { type int32; must '. < 100'; }", "/changing:c/b"),
        ("leaf b { type int32; }", "/changing:c/a"),
    ] {
        write(&model(later));
        let text = verify(&agent, &data, &more, 0);
        for part in [path, "does not fit the models", "--accept-loss", "No damage found, but"] {
            assert!(text.contains(part), "{part} is not in\n{text}");
        }
    }
    write(&model("leaf a { type string; } leaf b { type int32; } leaf new { type string; }"));
    let text = verify(&agent, &data, &more, 0);
    assert!(text.contains("the stored configuration fits them"), "{text}");
    agent.run();
    agent.session().holds("running", content);
}
