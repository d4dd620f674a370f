//! Changed YANG modules, for example after an upgrade. The device always starts. Data that do not fit
//! the new modules are saved, once the operator has accepted their loss.

use crate::support::agent::{Agent, Settings};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::{Cluster, Node};
use crate::support::eventually;
use crate::support::small_disk::{SmallDisk, disk_usage};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const EARLIER: &str = "leaf a { type string; } leaf b { type int32; }";
const CONTENT: &str = "<c xmlns=\"urn:changing\"><a>long</a><b>500</b></c>";

/// An agent whose only YANG module can be changed.
struct Device {
    agent: Agent,
    model: PathBuf,
}

impl Device {
    /// Starts with the earlier module, stores the content, and stops.
    fn with_content(file: &str) -> Self {
        Self::holding(file, EARLIER, CONTENT)
    }

    fn holding(file: &str, earlier: &str, content: &str) -> Self {
        Self::with_arguments(file, Vec::new(), (earlier, content))
    }

    fn with_arguments(
        file: &str,
        arguments: Vec<String>,
        (earlier, content): (&str, &str),
    ) -> Self {
        let (modules, file) = (Some(vec!["changing".to_owned()]), file.to_owned());
        let agent = Agent::stopped(Settings { modules, file, arguments, ..Settings::default() });
        let models = agent.path("models");
        std::fs::create_dir(&models).expect("a directory");
        let directory = models.to_string_lossy().into_owned();
        let agent = agent.with_arguments(&["--yang-dir", &directory]);
        let mut device = Self { agent, model: models.join("changing.yang") };
        device.run_with(earlier);
        device.agent.session().edit("running", content).ok();
        assert!(device.agent.terminate().success());
        device
    }

    /// Starts with another version of the module. `leafs` is the content of its container.
    #[track_caller]
    fn run_with(&mut self, leafs: &str) {
        self.write_module(leafs);
        self.agent.run_accepting_loss();
    }

    fn write_module(&self, leafs: &str) {
        write_module(&self.model, leafs);
    }

    /// Adds an initial configuration for the next start.
    fn start_with_initial(&mut self, content: &str) {
        let initial = self.agent.path("initial.xml");
        std::fs::write(&initial, content).expect("a file");
        self.agent.add_arguments(&["--initial-config", &initial.to_string_lossy()]);
    }

    /// Returns the names and texts of the files with data that did not fit.
    fn set_aside(&self) -> Vec<(String, String)> {
        set_aside(&self.agent)
    }

    fn status(&self) -> String {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(["cluster", "status", "--socket"]).arg(self.agent.socket());
        String::from_utf8(command.output().expect("a process").stdout).expect("text")
    }
}

/// Writes the module `changing`. `content` is the content of its container.
fn write_module(file: &Path, content: &str) {
    let text = format!(
        "module changing {{ yang-version 1.1; namespace \"urn:changing\"; prefix c;\n\
         container c {{ {content} }} }}\n"
    );
    std::fs::write(file, text).expect("a file");
}

fn set_aside(agent: &Agent) -> Vec<(String, String)> {
    let files = std::fs::read_dir(agent.path("data")).expect("a directory");
    let files = files.map(|file| file.expect("a file").path());
    files
        .map(|file| (file.file_name().expect("a name").to_string_lossy().into_owned(), file))
        .filter(|(name, _)| name.starts_with("set-aside-"))
        .map(|(name, file)| (name, std::fs::read_to_string(file).expect("text")))
        .collect()
}

#[test]
#[ignore = "slow"]
fn data_that_do_not_fit_keep_the_earlier_modules_until_the_printed_command() {
    let mut device = Device::with_content("");
    device.write_module("leaf b { type int32; } leaf new { type empty; }");
    for _ in 0..2 {
        device.agent.run();
        device.agent.session().holds("running", CONTENT);
        device.agent.await_log("quorate cluster switch-models --accept-loss --socket /");
        assert!(device.set_aside().is_empty());
        device.agent.kill();
    }

    // Modules that fit are in force as soon as the agent is ready.
    device.write_module(&format!("{EARLIER} leaf new {{ type empty; }}"));
    device.agent.run();
    device.agent.session().edit("running", "<c xmlns='urn:changing'><new/></c>").ok();
}

/// The type of a leaf changes, or a leaf is removed. The rest of the data is served. When the
/// earlier module returns, all data are back.
#[test]
#[ignore = "slow"]
fn data_that_do_not_fit_new_modules_are_saved() {
    for (later, path, value, left) in [
        (
            "leaf a { type int32; } leaf b { type int32; }",
            "/changing:c/a",
            "long",
            "<c xmlns=\"urn:changing\"><b>500</b></c>",
        ),
        (
            "leaf a { type string; }",
            "/changing:c/b",
            "500",
            "<c xmlns=\"urn:changing\"><a>long</a></c>",
        ),
    ] {
        let mut device = Device::with_content("");
        device.run_with(later);
        device.agent.session().holds("running", left);
        let files = device.set_aside();
        let [(file, text)] = &*files else { panic!("{files:?}") };
        assert!(text.contains(path) && text.contains(value), "{text}");
        let text = format!(
            "major {file}: Parts of the configuration did not fit the YANG models with which this \
             node was started. They are in the file {file} in its data directory.\n\
             Configure again what you need and running does not contain, then delete the file \
             (if it is encrypted, `quorate decrypt FILE` prints it)."
        );
        await_alarm(&device.agent, "set-aside", &text);
        std::fs::remove_file(device.agent.path("data").join(file)).expect("removed");
        await_no_alarm(&device.agent, "set-aside");
        // The conversion is in the log, so another start has the same data.
        device.agent.crash();
        device.agent.session().holds("running", left);
        assert!(device.agent.terminate().success());
        device.run_with(EARLIER);
        device.agent.session().holds("running", CONTENT);
    }
}

#[test]
#[ignore = "slow"]
fn the_initial_configuration_is_served_if_no_stored_data_fit() {
    let mut device = Device::with_content("");
    let initial = "<c xmlns=\"urn:changing\"><a>7</a></c>";
    device.start_with_initial(initial);
    device.run_with("leaf a { type int32; }");
    device.agent.session().holds("running", initial);
    let files = device.set_aside();
    assert!(files.iter().any(|(_, text)| text.contains("long")), "{files:?}");
}

/// The current data fit the new modules, but an earlier revision does not.
#[test]
#[ignore = "slow"]
fn an_earlier_revision_that_does_not_fit_new_modules_is_not_restored() {
    let content = |a: &str| format!("<c xmlns=\"urn:changing\"><a>{a}</a></c>");
    let mut device = Device::holding("", "leaf a { type string; }", &content("seven"));
    device.agent.run();
    for a in ["7", "8"] {
        device.agent.session().edit("running", &content(a)).ok();
    }
    assert!(device.agent.terminate().success());
    device.run_with("leaf a { type uint8; }");
    let rollback = |revision| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(["cluster", "rollback", revision, "--socket"]).arg(device.agent.socket());
        command.output().expect("a process").status.success()
    };
    assert!(!rollback("1"));
    device.agent.session().holds("running", &content("8"));
    assert!(rollback("2"));
    device.agent.session().holds("running", &content("7"));
}

/// The file with the texts of the earlier modules is needed to read the data.
#[test]
#[ignore = "slow"]
fn earlier_modules_repair_their_damaged_file() {
    let mut device = Device::with_content("");
    let files = std::fs::read_dir(device.agent.path("data")).expect("a directory");
    let mut files = files.map(|file| file.expect("a file").path());
    let texts = files.find(|file| file.to_string_lossy().contains("/models-")).expect("a file");
    std::fs::write(texts, "{").expect("a file");
    device.run_with(EARLIER);
    assert!(device.agent.terminate().success());
    device.run_with("leaf b { type int32; }");
    device.agent.session().holds("running", "<c xmlns=\"urn:changing\"><b>500</b></c>");
}

/// The earlier data cannot be restored from their backup, so the current data are used.
#[test]
#[ignore = "slow"]
fn a_damaged_backup_does_not_prevent_a_return_to_earlier_modules() {
    let mut device = Device::with_content("");
    device.run_with("leaf b { type int32; }");
    assert!(device.agent.terminate().success());
    let files = std::fs::read_dir(device.agent.path("data")).expect("a directory");
    let mut files = files.map(|file| file.expect("a file").path());
    let backup = files.find(|file| file.to_string_lossy().contains("former-")).expect("a backup");
    let text = std::fs::read_to_string(&backup).expect("text");
    // The first line is whole. It says that the backup belongs to the current data.
    std::fs::write(&backup, text.trim_end().trim_end_matches('>')).expect("a file");
    device.run_with(EARLIER);
    device.agent.session().holds("running", "<c xmlns=\"urn:changing\"><b>500</b></c>");
    device.agent.await_log("not restoring the backup");
}

/// The device stops during a trial under the new modules. The confirmed commit is not confirmed, so
/// it counts neither as a change nor as data to keep.
#[test]
#[ignore = "slow"]
fn a_trial_before_a_return_to_earlier_modules_is_undone() {
    const TRIAL: &str = "<commit><confirmed/><confirm-timeout>600</confirm-timeout></commit>";
    let content = |b: u32| format!("<c xmlns=\"urn:changing\"><b>{b}</b></c>");
    for (committed, tried, returned) in [(None, 7, CONTENT.to_owned()), (Some(7), 500, content(7))]
    {
        let mut device = Device::with_content("");
        device.run_with("leaf b { type int32; }");
        let mut session = device.agent.session();
        if let Some(b) = committed {
            session.edit("running", &content(b)).ok();
        }
        session.edit("candidate", &content(tried)).ok();
        session.ok(TRIAL);
        device.agent.kill();
        device.run_with(EARLIER);
        device.agent.session().holds("running", &returned);
    }
}

/// The texts of the modules and the earlier data are stored in the reserve of the disk. Without a
/// reserve, there may only be space for the data.
#[test]
#[ignore = "slow, needs mounts"]
fn a_return_to_earlier_modules_on_a_full_disk_loses_no_data() {
    for (file, free) in [("", 0), ("[storage]\nreserve-mib = 0\n", 64 << 10)] {
        let disk = SmallDisk::mount();
        let arguments = vec!["--data-dir".to_owned(), disk.data().display().to_string()];
        let mut device = Device::with_arguments(file, arguments, (EARLIER, CONTENT));
        disk.fill();
        disk.free_bytes(free);
        device.write_module("leaf b { type int32; }");
        device.agent.run();
        device.agent.session().holds("running", CONTENT);
        assert!(device.agent.terminate().success());
        device.run_with(EARLIER);
        device.agent.session().holds("running", CONTENT);
        disk.free();
        device.agent.crash();
        device.agent.session().holds("running", CONTENT);
    }
}

#[test]
#[ignore = "slow"]
fn later_upgrades_never_delete_the_parts_that_an_earlier_one_has_set_aside() {
    let leafs =
        |first| String::from_iter((first..6).map(|n| format!("leaf l{n} {{ type string; }}")));
    let values = String::from_iter((0..6).map(|n| format!("<l{n}>value-{n}</l{n}>")));
    let mut device =
        Device::holding("", &leafs(0), &format!("<c xmlns=\"urn:changing\">{values}</c>"));
    for first in 1..6 {
        device.run_with(&leafs(first));
        assert!(device.agent.terminate().success());
    }

    let files = device.set_aside();
    assert!(files.iter().any(|(_, text)| text.contains("value-0")), "{files:?}");
}

/// An upgrade fails, the device returns to the earlier modules, and is upgraded once more.
#[test]
#[ignore = "slow"]
fn a_second_upgrade_saves_the_parts_that_do_not_fit_again() {
    let later = "leaf b { type int32; }";
    let mut device = Device::with_content("");
    device.run_with(later);
    for _ in 0..2 {
        device.agent.session().holds("running", "<c xmlns=\"urn:changing\"><b>500</b></c>");
        let files = device.set_aside();
        assert!(files.iter().any(|(_, text)| text.contains("long")), "{files:?}");
        assert!(device.status().contains("set-aside-"), "{}", device.status());
        assert!(device.agent.terminate().success());
        device.run_with(EARLIER);
        device.agent.session().holds("running", CONTENT);
        eventually("no alarm is left", || device.set_aside().is_empty().then_some(()));
        assert!(device.agent.terminate().success());
        device.run_with(later);
    }
}

/// Another program has filled the disk, so nothing can be saved. The configuration must not be lost.
#[test]
#[ignore = "slow, needs mounts"]
fn a_switch_that_loses_data_waits_for_space_on_the_disk() {
    is_refused("leaf b { type int32; }");
    // The log has no space for the part that fits.
    is_refused("leaf a { type string; }");
}

#[track_caller]
fn is_refused(later: &str) {
    let disk = SmallDisk::mount();
    let long = "A".repeat(1 << 20);
    let content = format!("<c xmlns=\"urn:changing\"><a>{long}</a><b>1</b></c>");
    let arguments = vec!["--data-dir".to_owned(), disk.data().display().to_string()];
    let file = "[storage]\nreserve-mib = 0\n";
    let mut device = Device::with_arguments(file, arguments, (EARLIER, &content));
    // A start deletes what the last snapshot replaces, if it has the time.
    eventually("the files are deleted", || {
        device.run_with(EARLIER);
        assert!(device.agent.terminate().success());
        (disk_usage(&disk.data()) < 3 << 20).then_some(())
    });
    disk.fill();
    disk.free_bytes(256 << 10);
    device.write_module(later);
    device.agent.run();
    let refusal = device.agent.accept_loss().expect("the advice");
    assert!(String::from_utf8_lossy(&refusal.stderr).contains("has no space"), "{refusal:?}");
    assert!(device.agent.terminate().success());
    device.run_with(EARLIER);
    device.agent.session().holds("running", &content);
    assert!(device.agent.terminate().success());
    disk.free();
    device.run_with(later);
    let files = std::fs::read_dir(disk.data()).expect("a directory");
    let mut files = files.map(|file| file.expect("a file").path());
    let has_data = |file: PathBuf| std::fs::read_to_string(file).is_ok_and(|it| it.contains(&long));
    assert!(files.any(has_data), "the data are not saved");
}

/// Changed data are converted again. The data that the earlier modules had are in a file.
#[test]
#[ignore = "slow"]
fn a_return_to_earlier_modules_keeps_later_changes() {
    let mut device = Device::with_content("");
    device.run_with("leaf b { type int32; }");
    device.agent.session().edit("running", "<c xmlns=\"urn:changing\"><b>7</b></c>").ok();
    assert!(device.agent.terminate().success());
    device.run_with(EARLIER);
    device.agent.session().holds("running", "<c xmlns=\"urn:changing\"><b>7</b></c>");
    let files = std::fs::read_dir(device.agent.path("data")).expect("a directory");
    let texts = files.map(|file| file.expect("a file").path()).filter(|path| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("former-"))
    });
    let texts: Vec<String> =
        texts.map(|path| std::fs::read_to_string(path).expect("text")).collect();
    assert!(texts.iter().any(|text| text.contains("<a>long</a>")), "{texts:?}");
}

/// Data that the operator has deleted under the earlier modules must not return with them.
#[test]
#[ignore = "slow"]
fn deleted_data_do_not_return_after_further_changes_of_the_modules() {
    const LEFT: &str = "<c xmlns=\"urn:changing\"><b>500</b></c>";
    let delete = "<c xmlns=\"urn:changing\" xmlns:nc=\"urn:ietf:params:xml:ns:netconf:base:1.0\">\
                  <a nc:operation=\"delete\"/></c>";
    let mut device = Device::with_content("");
    device.run_with("leaf b { type int32; }");
    assert!(device.agent.terminate().success());
    device.run_with(EARLIER);
    device.agent.session().holds("running", CONTENT);
    device.agent.session().edit("running", delete).ok();
    for leafs in ["leaf b { type int32; }", EARLIER] {
        assert!(device.agent.terminate().success());
        device.run_with(leafs);
        device.agent.session().holds("running", LEFT);
    }
}

/// Only the entries without the new leaf and the references to them are removed. The rest is
/// served.
#[test]
#[ignore = "slow"]
fn a_new_mandatory_leaf_removes_only_entries_without_it() {
    let models = |address: &str| {
        format!(
            "leaf main {{ type leafref {{ path '../server/name'; }} }} leaf a {{ type string; }}
             list server {{ key name; leaf name {{ type string; }} leaf address {{ type string; {address} }} }}"
        )
    };
    let good = "<a>long</a><server><name>good</name><address>1</address></server>";
    let lost = "<main>bad</main><server><name>bad</name></server>";
    let content = |content: &str| format!("<c xmlns=\"urn:changing\">{content}</c>");
    let mut device = Device::holding("", &models(""), &content(&format!("{good}{lost}")));
    device.run_with(&models("mandatory true;"));
    device.agent.session().holds("running", &content(good));
    let files = device.set_aside();
    let [(file, text)] = &*files else { panic!("{files:?}") };
    assert!(text.contains("bad</main>") && text.contains("<name>bad</name>"), "{text}");
    assert!(!text.contains("good") && !text.contains("long"), "{text}");
    assert!(device.status().contains(file), "{}", device.status());
}

/// The module needs a new leaf in every configuration. Removing data would not help.
#[test]
#[ignore = "slow"]
fn a_new_leaf_at_the_top_removes_no_data() {
    let later =
        "leaf a { type string; } leaf b { type int32; } leaf m { type string; mandatory true; }";
    let mut device = Device::with_content("");
    device.run_with(later);
    device.agent.session().holds("running", CONTENT);
    let files = device.set_aside();
    let [(file, text)] = &*files else { panic!("{files:?}") };
    assert!(text.contains("Mandatory node") && text.contains("/changing:c"), "{text}");
    assert!(device.status().contains(file), "{}", device.status());
    // The configuration stays usable, but `<validate>` tells the truth about it.
    let mut session = device.agent.session();
    for source in ["running", "candidate"] {
        let validate = format!("<validate><source><{source}/></source></validate>");
        session.request(&validate).fails_with("missing-element");
        session.edit("candidate", "<c xmlns=\"urn:changing\"><b>7</b></c>").ok();
    }
    session.ok("<commit/>");
    session.edit("candidate", "<c xmlns=\"urn:changing\"><m>set</m></c>").ok();
    session.ok("<validate><source><candidate/></source></validate>");
    session.ok("<commit/>");
    session.ok("<validate><source><running/></source></validate>");

    let mut device = Device::with_content("");
    device.start_with_initial("<c xmlns=\"urn:changing\"><m>first</m><a>other</a></c>");
    device.run_with(later);
    let filled = CONTENT.replace("</c>", "<m>first</m></c>");
    device.agent.session().holds("running", &filled);
    assert!(device.set_aside().is_empty());
}

/// No removal satisfies this constraint, so the data stay. The initial configuration can satisfy it.
#[test]
#[ignore = "slow"]
fn a_constraint_that_no_removal_satisfies_removes_no_data() {
    let later = "must 'm'; leaf a { type string; } leaf m { type string; }";
    let mut device = Device::with_content("");
    device.run_with(later);
    device.agent.session().holds("running", "<c xmlns=\"urn:changing\"><a>long</a></c>");
    assert!(device.set_aside().iter().any(|(_, text)| text.contains("500")));
    let validate = "<validate><source><running/></source></validate>";
    let fault = device.agent.session().request(validate).fails_with("operation-failed");
    assert_eq!(fault.app_tag.as_deref(), Some("must-violation"));

    let mut device = Device::with_content("");
    device.start_with_initial("<c xmlns=\"urn:changing\"><m>first</m><a>other</a></c>");
    device.run_with(later);
    let filled = "<c xmlns=\"urn:changing\"><a>long</a><m>first</m></c>";
    device.agent.session().holds("running", filled);
}

/// The operator can provide a program that converts the data. If it fails, the parts of the data that
/// still fit are used.
#[test]
#[ignore = "slow"]
fn a_program_converts_the_data() {
    let directory = tempfile::tempdir().expect("a directory");
    let program = directory.path().join("convert");
    for (script, content) in [
        ("sed 's/<a>long/<a>4/'", "<c xmlns=\"urn:changing\"><a>4</a><b>500</b></c>"),
        ("cat > /dev/null; echo", "<c xmlns=\"urn:changing\"><b>500</b></c>"),
        ("head -c 60", "<c xmlns=\"urn:changing\"><b>500</b></c>"),
        ("false", "<c xmlns=\"urn:changing\"><b>500</b></c>"),
    ] {
        std::fs::write(&program, format!("#!/bin/sh\n{script}\n")).expect("a file");
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).expect("a mode");
        let mut device = Device::with_content(&format!("data-converter = {program:?}\n"));
        device.run_with("leaf a { type int32; } leaf b { type int32; }");
        device.agent.session().holds("running", content);
        assert_eq!(device.set_aside().is_empty(), content.contains("<a>"), "{script}");
    }
}

#[test]
#[ignore = "slow"]
fn a_stored_text_that_becomes_a_password_is_hashed() {
    let mut device = Device::holding("", EARLIER, &CONTENT.replace("long", "$0$sesame"));
    let module =
        "module changing { namespace urn:changing; prefix c; import iana-crypt-hash { prefix h; }
                  container c { leaf a { type h:crypt-hash; } leaf b { type int32; } } }";
    std::fs::write(&device.model, module).expect("a file");
    device.agent.run();
    let reply =
        device.agent.session().request("<get-config><source><running/></source></get-config>");
    assert!(reply.raw.contains("<a>$6$") && !reply.raw.contains("sesame"), "{}", reply.raw);
}

/// The file is needed only if nothing is stored.
#[test]
#[ignore = "slow"]
fn an_initial_configuration_for_earlier_modules_does_not_prevent_a_start() {
    let mut device = Device::with_content("");
    device.start_with_initial(CONTENT);
    for _ in 0..2 {
        device.run_with("leaf b { type int32; }");
        device.agent.session().holds("running", "<c xmlns=\"urn:changing\"><b>500</b></c>");
        assert!(device.agent.terminate().success());
    }
    std::fs::remove_file(device.agent.path("initial.xml")).expect("a file");
    device.run_with("leaf b { type int32; }");
}

/// The leader converts the data, and all members get the result. Each member already saves the
/// parts that do not fit at the switch, so that a crash cannot lose them. When the earlier modules
/// have returned with all data, the files are gone.
#[test]
#[ignore = "slow"]
fn a_cluster_changes_its_modules_and_returns_to_earlier_ones() {
    let mut cluster = Cluster::start(3);
    let kept = "<top xmlns=\"urn:quorate:test\"><name>a</name></top>";
    let gone = "<top xmlns=\"http://example.com/schema/1.2/config\"><users><user><name>fred</name></user></users></top>";
    let both = format!("{kept}{gone}");
    cluster.session(0).edit("running", &both).ok();
    let fewer = Some(vec!["quorate-test".to_owned()]);
    for (modules, content, files) in [(fewer, kept, 1), (None, &*both, 0)] {
        // All data are served again only when that is committed.
        cluster.await_same_data();
        for node in &mut cluster.nodes {
            assert!(node.agent.terminate().success());
            node.agent.settings().modules.clone_from(&modules);
        }
        cluster.nodes.iter_mut().for_each(|node| node.agent.spawn());
        for node in 0..cluster.nodes.len() {
            cluster.ready(node);
        }
        if files > 0 {
            accept_loss(&cluster.nodes[0]);
        }
        await_switch(&cluster);
        for node in 0..cluster.nodes.len() {
            eventually("the same configuration on all members", || {
                (cluster.session(node).read("running") == cluster.session(0).read("running"))
                    .then_some(())
            });
            cluster.session(node).holds("running", content);
        }
        await_no_alarm(&cluster.nodes[0].agent, "converting");
        let set_aside = |node: &Node| set_aside(&node.agent).len();
        eventually("each member has the files", || {
            cluster.nodes.iter().all(|node| set_aside(node) == files).then_some(())
        });
    }
}

/// The command fails until the leader knows the offers of the connected members.
#[track_caller]
fn accept_loss(node: &Node) {
    let command = ["switch-models", "--accept-loss"];
    eventually("the switch", || node.try_cluster_command(&command).status.success().then_some(()));
}

/// Waits until each member that runs serves the modules in its files.
#[track_caller]
fn await_switch(cluster: &Cluster) {
    for node in cluster.running() {
        eventually("the switch", || {
            let status = cluster.nodes[node].try_status().filter(|it| it["phase"] == "ready")?;
            (!status.to_string().contains("models-differ")).then_some(())
        });
    }
}

/// Nodes that contradict each other under the new module do not take their siblings along.
#[test]
#[ignore = "slow"]
fn only_the_second_of_two_contradicting_nodes_is_saved() {
    let list = "leaf-list b { type string; }";
    let keyed = "list b { key \"k v\"; leaf k { type string; } leaf v { type string; } }";
    let entries = "<b><k>1</k><v>1</v></b><b><k>1</k><v>2</v></b>";
    for (earlier, content, later, left, aside) in [
        (list, "<b>07</b><b>7</b>", "leaf-list b { type uint8; }", "<b>7</b>", "<b>7</b>"),
        (list, "<b>1</b><b>2</b>", "leaf b { type string; }", "<b>1</b>", "<b>2</b>"),
        (
            "leaf a { type string; } leaf b { type string; }",
            "<a>1</a><b>2</b>",
            "choice q { leaf a { type string; } leaf b { type string; } }",
            "<a>1</a>",
            "<b>2</b>",
        ),
        (
            keyed,
            entries,
            &keyed.replace("k v", "k"),
            "<b><k>1</k><v>1</v></b>",
            "<b><k>1</k><v>2</v></b>",
        ),
    ] {
        let keep = "leaf keep { type string; }";
        let with = |content: &str| format!("<c xmlns=\"urn:changing\">{content}<keep>x</keep></c>");
        let mut device = Device::holding("", &format!("{earlier} {keep}"), &with(content));
        device.run_with(&format!("{later} {keep}"));
        device.agent.session().holds("running", &with(left));
        let files = device.set_aside();
        let [(_, text)] = &*files else { panic!("{files:?}") };
        assert!(text.contains(aside) && !text.contains("keep"), "{text}");
    }
}

/// While one member is away, the others use other modules for a while, and return. `choose` sets the modules of a
/// stopped agent; its last parameter is true for the other modules.
fn check_that_a_member_catches_up(choose: impl Fn(&mut Agent, bool), [a, b, c]: [(&str, &str); 3]) {
    let mut cluster = Cluster::start(3);
    let restart = |cluster: &mut Cluster, nodes: &[usize], others: bool| {
        for &node in nodes {
            let agent = &mut cluster.nodes[node].agent;
            choose(agent, others);
            agent.spawn();
        }
        nodes.iter().for_each(|&node| cluster.ready(node));
        // The switch does not wait for the member that is away.
        accept_loss(&cluster.nodes[nodes[0]]);
        await_switch(cluster);
    };
    let stop = |cluster: &mut Cluster| {
        cluster.nodes.iter_mut().filter(|node| node.agent.is_running()).for_each(|node| {
            assert!(node.agent.terminate().success());
        });
    };
    stop(&mut cluster);
    restart(&mut cluster, &[0, 1, 2], false);
    cluster.session(0).edit("running", a.0).ok();
    cluster.await_same_data();
    stop(&mut cluster);
    restart(&mut cluster, &[0, 1], true);
    // The change of the modules causes a snapshot, which must not contain the next change.
    std::thread::sleep(std::time::Duration::from_secs(1));
    cluster.session(0).edit("running", b.0).ok();
    stop(&mut cluster);
    // The member is needed for the majority.
    restart(&mut cluster, &[1, 2], false);
    cluster.session(2).holds("running", b.1);
    cluster.session(2).edit("running", c.0).ok();
    restart(&mut cluster, &[0], false);
    cluster.session(0).holds("running", c.1);
}

#[test]
#[ignore = "slow"]
fn a_member_that_was_away_while_others_had_further_modules_catches_up() {
    let choose = |agent: &mut Agent, others: bool| {
        let mut modules = vec!["quorate-test".to_owned()];
        modules.extend(others.then(|| "ietf-system".to_owned()));
        agent.settings().modules = Some(modules);
    };
    let top = |name: &str| format!("<top xmlns=\"urn:quorate:test\"><name>{name}</name></top>");
    let gone =
        "<system xmlns=\"urn:ietf:params:xml:ns:yang:ietf-system\"><hostname>h</hostname></system>";
    let [a, b, c] = ["a", "b", "c"].map(top);
    let with_gone = format!("{b}{gone}");
    check_that_a_member_catches_up(choose, [(&a, &a), (&with_gone, &b), (&c, &c)]);
}

/// Under its own modules, the changes would have other digests.
#[test]
#[ignore = "slow"]
fn a_member_that_was_away_while_others_had_another_type_catches_up() {
    let choose = |agent: &mut Agent, others: bool| {
        let models = agent.path("models");
        if !models.exists() {
            std::fs::create_dir(&models).expect("a directory");
            agent.settings().modules = Some(vec!["changing".to_owned()]);
            agent.add_arguments(&["--yang-dir", &models.to_string_lossy()]);
        }
        let number = if others { "string" } else { "uint16" };
        write_module(
            &models.join("changing.yang"),
            &format!("list l {{ key n; leaf n {{ type {number}; }} }}"),
        );
    };
    let add = |n: u8| format!("<c xmlns=\"urn:changing\"><l><n>{n}</n></l></c>");
    let all = |numbers: &[u8]| {
        let entries: String = numbers.iter().map(|n| format!("<l><n>{n}</n></l>")).collect();
        format!("<c xmlns=\"urn:changing\">{entries}</c>")
    };
    let edits = [1, 2, 3].map(|n| (add(n), all(&[1, 2, 3][..n.into()])));
    check_that_a_member_catches_up(choose, edits.each_ref().map(|(edit, all)| (&**edit, &**all)));
}

/// A member was started with new modules while the others were away, and then with its own again.
/// The data were never converted, so nothing is missing.
#[test]
#[ignore = "slow"]
fn modules_that_were_only_tried_leave_no_alarm() {
    let mut cluster = Cluster::start(3);
    let gone = "<top xmlns=\"http://example.com/schema/1.2/config\"><users><user><name>fred</name></user></users></top>";
    cluster.session(0).edit("running", gone).ok();
    cluster.await_same_data();
    for node in &mut cluster.nodes {
        assert!(node.agent.terminate().success());
    }
    let tried = &mut cluster.nodes[0].agent;
    tried.settings().modules = Some(vec!["quorate-test".to_owned()]);
    tried.spawn();
    await_alarm(tried, "models-blocked", "*would lose configuration*\n*\n*");
    tried.kill();
    tried.settings().modules = None;
    cluster.nodes.iter_mut().for_each(|node| node.agent.spawn());
    cluster.ready(0);
    cluster.session(0).holds("running", gone);
    assert_eq!(set_aside(&cluster.nodes[0].agent), []);
}

#[test]
#[ignore = "slow"]
fn a_value_that_does_not_fit_is_saved_but_not_logged() {
    let mut device = Device::holding("", EARLIER, &CONTENT.replace("long", "S3CR"));
    device.run_with("leaf a { type int32; } leaf b { type int32; }");
    let log = device.agent.log();
    assert!(log.contains("/changing:c/a") && !log.contains("S3CR"), "{log}");
    assert!(device.set_aside()[0].1.contains("S3CR"));
}
