//! After an update, the models in force are compiled once, or not at all.

use super::{c, edit, module, refused, serve};
use crate::support::agent::{Agent, Settings, StandardFlags, program};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::socket::Socket;
use serde_json::json;
use std::fs;
use std::process::Command;

const COMPILES: &str = "from their saved texts";
const READS: &str = "read the previous models";

fn with_range(range: &str) -> String {
    module("m", &format!("container c {{ leaf n {{ type uint8 {{ range {range}; }} }} }}"))
}

/// Returns an agent that has new files, and serves the range 1..5 of its earlier ones.
fn updated() -> Agent {
    let mut agent = serve(&[("m", &with_range("1..5"))]);
    edit(&agent, "<n>5</n>").ok();

    agent.settings().file.insert_str(0, "model-switch = 'manual'\n");
    fs::write(agent.path("m.yang"), with_range("1..50")).unwrap();
    agent
}

#[track_caller]
fn check(agent: &mut Agent, expected: &str) {
    agent.crash();

    let log = agent.log();
    assert!(log.contains(expected) && log.contains(COMPILES) == (expected == COMPILES), "{log}");
    agent.session().holds("running", &c("<n>5</n>"));
    refused(agent, "<n>6</n>", "range");
}

fn saved_files(agent: &Agent) -> Vec<std::path::PathBuf> {
    let paths = fs::read_dir(agent.path("data")).unwrap().map(|it| it.unwrap().path());
    paths.filter(|it| it.to_str().unwrap().contains("/compiled-models-")).collect()
}

#[test]
fn the_models_in_force_are_compiled_once() {
    let mut agent = updated();
    check(&mut agent, COMPILES);
    check(&mut agent, READS);

    let [file] = &saved_files(&agent)[..] else { panic!("{}", agent.log()) };
    fs::write(file, "damaged").unwrap();
    check(&mut agent, COMPILES);
    check(&mut agent, READS);
}

#[test]
fn a_new_secret_also_holds_for_the_models_in_force() {
    let mut agent = updated();
    check(&mut agent, COMPILES);
    refused(&agent, "<n>47</n>", "47");

    agent.settings().file.insert_str(0, "secret-paths = ['/m:c/n']\n");
    for _ in 0..2 {
        agent.crash();
        assert!(!edit(&agent, "<n>47</n>").error().message.contains("47"));
    }
    assert!(agent.log().contains(READS), "{}", agent.log());
}

#[test]
fn a_firmware_brings_the_models_of_its_predecessor() {
    let mut agent =
        Agent::stopped(Settings { standard_flags: StandardFlags::Omitted, ..Settings::default() });
    let (directory, models) = (agent.path(""), agent.path("models"));
    let in_image = |image: &str| directory.join(image).join(models.strip_prefix("/").unwrap());
    let quorate = |words: &str| {
        let mut command = Command::new(program());
        command.args(words.split(' ')).env("QUORATE_STANDARD_DIR", "old/usr/share/quorate/yang");

        let output = command.current_dir(&directory).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };

    let file = format!(
        "yang-dirs = [{models:?}]\nmodules = ['m']\ndata-dir = 'data'\nmodel-switch = 'manual'\n\
         [unix]\npath = {:?}\n[ssh]\nlisten = 'off'\n",
        agent.socket()
    );
    for (image, range) in [("old", "1..5"), ("new", "1..50")] {
        fs::create_dir_all(in_image(image)).unwrap();
        fs::write(in_image(image).join("m.yang"), with_range(range)).unwrap();
        for place in ["usr/share/quorate/yang", "etc/quorate"] {
            fs::create_dir_all(directory.join(image).join(place)).unwrap();
        }
        fs::write(directory.join(image).join("etc/quorate/quorate.toml"), &file).unwrap();
    }
    let written = quorate("models compile --root new --previous old --previous new");
    assert!(written.contains("for old.") && written.contains("new has the same"), "{written}");

    let standard = directory.join("old/usr/share/quorate/yang").display().to_string();
    agent.settings().variables.push(("QUORATE_STANDARD_DIR".to_owned(), standard));
    agent.settings().file = file;
    agent.add_arguments(&["--config", agent.path("quorate.toml").to_str().unwrap()]);
    fs::rename(in_image("old"), &models).unwrap();
    agent.run();
    edit(&agent, "<n>5</n>").ok();
    assert!(!quorate("run --check --config quorate.toml").contains("MiB"));

    fs::remove_dir_all(&models).unwrap();
    fs::rename(in_image("new"), &models).unwrap();
    let checked = quorate("run --check --config quorate.toml");
    assert!(checked.contains("MiB of memory") && !checked.contains("--previous"), "{checked}");

    check(&mut agent, READS);
    assert!(saved_files(&agent).is_empty());
}

/// If the dynamic loader runs the program, it is also started as the child, and ends with the status 127.
/// That is how qemu-user reports a failed `exec`.
#[test]
fn an_image_is_compiled_although_no_child_can_run() {
    let directory = tempfile::tempdir().unwrap();
    for (image, range) in [("old", "1..5"), ("new", "1..50")] {
        let root = directory.path().join(image);
        for place in ["usr/share/quorate/yang", "etc/quorate", "models"] {
            fs::create_dir_all(root.join(place)).unwrap();
        }
        fs::write(root.join("models/m.yang"), with_range(range)).unwrap();
        fs::write(
            root.join("etc/quorate/quorate.toml"),
            "yang-dirs = ['/models']\nmodules = ['m']",
        )
        .unwrap();
    }

    let maps = fs::read_to_string("/proc/self/maps").unwrap();
    let loader = maps.split_whitespace().find(|word| word.contains("/ld-")).unwrap();
    let mut command = Command::new(loader);
    command.arg(program()).args("models compile --root new --previous old".split(' '));
    let output = command.current_dir(&directory).output().unwrap();

    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("for old."), "{output:?}");
}

#[test]
fn a_converter_may_return_an_empty_configuration_as_it_is() {
    let mut agent = updated();
    agent.session().edit("running", &c("<n nc:operation='delete'/>")).ok();

    let settings = &mut agent.settings().file;
    *settings = settings.replace("'manual'", "'lossless'\ndata-converter = '/bin/cat'");
    agent.crash();
    agent.await_log("released the memory of the earlier models");
    edit(&agent, "<n>50</n>").ok();
}

#[test]
fn code_for_a_renamed_leaf_is_on_trial_until_the_switch() {
    let mut agent = updated();
    agent.session().edit("running", &c("<n nc:operation='delete'/>")).ok();
    fs::write(agent.path("m.yang"), with_range("1..5").replace("leaf n", "leaf k")).unwrap();
    agent.crash();

    let nodes = json!({ "k": { "optional": { "uint": 8 } } });
    let types = json!([{ "path": "/m:c", "configuration": { "nodes": nodes } }]);
    let parameters = json!({ "subscriptions": [{ "path": "/m:c" }], "types": types });
    let mut driver = Socket::attach(&agent, "driver", parameters);
    driver.accept("commit");
    let text = "minor driver: *converted copy*/m:c/k may replace /m:c/n*\nFinish the update*";
    await_alarm(&agent, "application-on-trial", text);

    crate::shell::quorate(&agent, "cluster switch-models").ok();
    await_no_alarm(&agent, "application-on-trial");
}
