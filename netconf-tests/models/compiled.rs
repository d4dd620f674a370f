//! The file of compiled models is only a cache.

use super::{c, edit, module, refused, schema_text, serve};
use crate::support::RandomNumbers;
use crate::support::agent::{Agent, Settings, StandardFlags, program};
use std::fs::{self, File};
use std::process::Command;

const FILE: &str = "data/compiled-models";

fn with_range(range: &str) -> String {
    let leafs = format!(
        "leaf n {{ type uint8 {{ range {range}; }} }} leaf extra {{ if-feature f; type string; }}"
    );
    module("m", &format!("feature f; container c {{ {leafs} }}"))
}

/// Returns the only line of the log that says how the agent has got its models.
#[track_caller]
fn line_about_models(agent: &Agent) -> String {
    let log = agent.log();
    let is_it =
        |line: &&str| line.contains("compiling the models") || line.contains("read the compiled");
    let [line] = Vec::from_iter(log.lines().filter(is_it))[..] else { panic!("{log}") };
    line.to_owned()
}

#[track_caller]
fn restart_warm(agent: &mut Agent) {
    agent.crash();
    assert!(line_about_models(agent).contains("read the compiled models"), "{}", agent.log());
}

/// Checks that this start compiles, and that the next one does not.
#[track_caller]
fn restart_cold(agent: &mut Agent, reason: &str) {
    agent.crash();
    assert!(line_about_models(agent).contains(reason), "{}", agent.log());
    restart_warm(agent);
}

#[test]
fn a_warm_start_serves_and_warns_as_the_first_one() {
    let text = with_range("1..5");
    let mut agent = serve(&[("m", &text)]);
    agent.settings().file.insert_str(0, "secret-paths = ['/m:nothing']\n");
    agent.crash();
    edit(&agent, "<n>5</n>").ok();
    let library = "<get><filter><yang-library xmlns='urn:ietf:params:xml:ns:yang:ietf-yang-library'/></filter></get>";
    let cold = agent.session().request(library).raw;

    restart_warm(&mut agent);

    assert!(agent.log().contains("hides nothing"), "{}", agent.log());
    assert_eq!(agent.session().request(library).raw, cold);
    assert_eq!(schema_text(&mut agent.session(), "m"), text);
    agent.session().holds("running", &c("<n>5</n>"));
    refused(&agent, "<n>6</n>", "out of range");
}

#[test]
#[ignore = "slow"]
fn changed_and_new_files_of_modules_are_compiled() {
    let mut agent = serve(&[("m", &with_range("1..5"))]);

    // Firmware images often have the same time for all files.
    let path = agent.path("m.yang");
    let time = path.metadata().unwrap().modified().unwrap();
    fs::write(&path, with_range("1..6")).unwrap();
    File::open(&path).unwrap().set_modified(time).unwrap();
    restart_cold(&mut agent, "m.yang has changed");
    edit(&agent, "<n>6</n>").ok();

    let newer = with_range("1..7").replace("prefix m;", "prefix m; revision 2030-01-01;");
    fs::write(agent.path("m@2030-01-01.yang"), newer).unwrap();
    restart_cold(&mut agent, "has changed");
    edit(&agent, "<n>7</n>").ok();
    edit(&agent, "<n>1</n>").ok();

    fs::remove_file(agent.path("m@2030-01-01.yang")).unwrap();
    restart_cold(&mut agent, "has changed");
    refused(&agent, "<n>7</n>", "out of range");
}

#[test]
#[ignore = "slow"]
fn each_changed_setting_of_the_models_takes_effect() {
    let mount =
        "import ietf-yang-schema-mount { prefix mnt; } container top { mnt:mount-point root; }";
    let deviation = "import m { prefix m; } deviation /m:c/m:n { deviate not-supported; }";
    let mut agent = serve(&[
        ("m", &with_range("1..5")),
        ("d", &module("d", deviation)),
        ("point", &module("point", mount)),
    ]);
    let change = |agent: &mut Agent, change: &dyn Fn(&mut Settings)| {
        change(agent.settings());
        restart_cold(agent, "other settings");
    };

    refused(&agent, "<n>1</n>", "deviation");
    change(&mut agent, &|it| it.modules.as_mut().unwrap().retain(|name| name != "d"));
    edit(&agent, "<n>1</n>").ok();

    refused(&agent, "<extra>x</extra>", "feature");
    change(&mut agent, &|it| it.arguments.extend(["--feature", "m:f"].map(str::to_owned)));
    edit(&agent, "<extra>x</extra>").ok();

    refused(&agent, "<n>47</n>", "47");
    change(&mut agent, &|it| it.file.insert_str(0, "secret-paths = ['/m:c/n']\n"));
    assert!(!edit(&agent, "<n>47</n>").error().message.contains("47"));

    let mounted = format!("<top xmlns='urn:point'>{}</top>", c("<n>2</n>"));
    agent.session().edit("running", &mounted).fails_with("unknown-element");
    let table = "\n[[mounts]]\nmodule = 'point'\nlabel = 'root'\nmodules = ['m']\n";
    change(&mut agent, &|it| it.file += table);
    agent.session().edit("running", &mounted).ok();

    change(&mut agent, &|it| it.file.insert_str(0, "yang-push = 'off'\n"));
    assert!(!agent.session().request("<get/>").raw.contains("ietf-yang-push"));
}

#[test]
#[ignore = "slow"]
fn a_damaged_or_foreign_file_causes_a_compilation() {
    let mut agent = serve(&[("m", &with_range("1..5"))]);
    let good = fs::read(agent.path(FILE)).unwrap();
    let mut random = RandomNumbers::new(1);

    for round in 0..4 {
        let mut bytes = good.clone();
        let at = random.below(good.len() as u64) as usize;
        match round % 2 {
            0 => bytes.truncate(at),
            _ => bytes[at] ^= 1 << random.below(8),
        }
        fs::write(agent.path(FILE), bytes).unwrap();

        agent.crash();
        let line = line_about_models(&agent);
        assert!(line.contains("WARN") && line.contains("it is damaged"), "{line}");
        refused(&agent, "<n>6</n>", "out of range");
        assert!(fs::read(agent.path(FILE)).unwrap() == good);
    }

    // The digest of the program follows the first line and the checksum.
    let start = good.iter().position(|byte| *byte == b'\n').unwrap() + 1;
    let mut foreign = good;
    foreign[start + 4] ^= 1;
    let checksum = crc32fast::hash(&foreign[start + 4..]).to_le_bytes();
    foreign[start..start + 4].copy_from_slice(&checksum);
    fs::write(agent.path(FILE), foreign).unwrap();
    restart_cold(&mut agent, "another version");
}

#[test]
fn an_agent_that_cannot_write_the_file_says_so_once() {
    let mut agent = serve(&[("m", &with_range("1..5"))]);
    fs::remove_file(agent.path(FILE)).unwrap();
    fs::create_dir(agent.path(FILE)).unwrap();

    agent.crash();

    assert_eq!(agent.log().matches("could not save the compiled").count(), 1, "{}", agent.log());
    edit(&agent, "<n>5</n>").ok();
}

#[test]
fn a_file_of_the_firmware_serves_the_first_start_and_a_factory_reset() {
    let mut agent =
        Agent::stopped(Settings { standard_flags: StandardFlags::Omitted, ..Settings::default() });
    let (image, models) = (agent.path("image"), agent.path("models"));
    let in_image = image.join(models.strip_prefix("/").unwrap());
    fs::create_dir_all(&in_image).unwrap();
    fs::create_dir_all(image.join("usr/share/quorate/yang")).unwrap();
    fs::write(in_image.join("m.yang"), with_range("1..5")).unwrap();

    let file = format!(
        "yang-dirs = [{models:?}]\nmodules = ['m']\ndata-dir = 'data'\n\
         [unix]\npath = {:?}\n[ssh]\nlisten = 'off'\n",
        agent.socket()
    );
    fs::create_dir_all(image.join("etc/quorate")).unwrap();
    fs::write(image.join("etc/quorate/quorate.toml"), &file).unwrap();
    let mut compile = Command::new(program());
    compile.args(["models", "compile", "--root", "image"]);
    let output = compile.current_dir(agent.path("")).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    fs::rename(in_image, &models).unwrap();
    let standard = image.join("usr/share/quorate/yang").display().to_string();
    agent.settings().variables.push(("QUORATE_STANDARD_DIR".to_owned(), standard));
    agent.settings().file = file;
    agent.add_arguments(&["--config", agent.path("quorate.toml").to_str().unwrap()]);

    for _ in 0..2 {
        agent.run();
        assert!(line_about_models(&agent).contains("models/compiled-models"), "{}", agent.log());
        agent.session().holds("running", "");
        edit(&agent, "<n>5</n>").ok();
        assert!(agent.terminate().success() && !agent.path(FILE).exists());

        let mut reset = Command::new(program());
        reset.args(["factory-reset", "--yes", "--config"]).arg(agent.path("quorate.toml"));
        assert!(reset.output().unwrap().status.success());
    }

    fs::write(models.join("m.yang"), with_range("1..6")).unwrap();
    agent.run();
    assert!(line_about_models(&agent).contains("WARN"), "{}", agent.log());
    edit(&agent, "<n>6</n>").ok();
    restart_warm(&mut agent);
}
