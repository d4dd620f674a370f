//! How the agent starts, fails to start, and ends.

use crate::support::agent::{Agent, NotStarted, Settings, Ssh, StandardFlags, root};
use crate::support::needs;
use crate::support::routes::routes;
use crate::support::session::edit_config;
use crate::support::xml::Element;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;

const NAMED: &str = "<top xmlns=\"urn:quorate:test\"><name>a</name></top>";

fn arguments(arguments: &[&str]) -> Settings {
    Settings {
        arguments: arguments.iter().map(|&argument| argument.to_owned()).collect(),
        ..Settings::default()
    }
}

/// Checks that the agent has ended with an error, and that one log line contains all these texts.
#[track_caller]
fn refuses(started: Result<Agent, NotStarted>, names: &[&str]) {
    let Err(refused) = started else { panic!("the agent must not start") };
    assert!(refused.status.code().is_some_and(|code| code != 0), "{}", refused.status);
    let is_named = refused.log.lines().any(|line| names.iter().all(|name| line.contains(name)));
    assert!(is_named, "no line contains {names:?} in\n{}", refused.log);
    assert!(!refused.log.contains("panicked"), "{}", refused.log);
}

/// `--initial-config` provides the content for an empty datastore.
#[test]
#[ignore = "slow"]
fn initial_configuration_fills_an_empty_datastore() {
    for document in [
        format!("<config xmlns=\"urn:ietf:params:xml:ns:netconf:base:1.0\">{NAMED}</config>"),
        format!("<?xml version=\"1.0\"?>\n{NAMED}\n"),
    ] {
        let agent = Agent::stopped(Settings::default());
        let path = agent.path("initial.xml");
        std::fs::write(&path, document).expect("a file");
        let mut agent = agent.with_arguments(&["--initial-config", &path.to_string_lossy()]);
        agent.run();
        let mut session = agent.session();
        session.holds("running", NAMED);
        // The file is ignored if the datastore is not empty.
        session.edit("running", "<top xmlns=\"urn:quorate:test\"><name>b</name></top>").ok();
        agent.crash();
        agent.session().holds("running", "<top xmlns=\"urn:quorate:test\"><name>b</name></top>");
    }
}

/// The agent does not start with an invalid `--initial-config`. It reports the reason, and stores
/// nothing.
#[test]
#[ignore = "slow"]
fn an_invalid_initial_configuration_is_refused() {
    for (document, reason) in [
        (
            "<bounds xmlns=\"urn:quorate:test\"><low>2</low><high>1</high></bounds>",
            "high is below low",
        ),
        ("<nowhere xmlns=\"urn:quorate:test\"/>", "nowhere"),
        ("<top xmlns=\"urn:quorate:test\">", "initial.xml"),
    ] {
        let agent = Agent::stopped(Settings::default());
        let path = agent.path("initial.xml");
        std::fs::write(&path, document).expect("a file");
        let mut agent = agent.with_arguments(&["--initial-config", &path.to_string_lossy()]);
        let started = agent.try_run();
        let Err(refused) = started else { panic!("{document} was accepted") };
        assert!(refused.log.contains(reason), "{reason} is not in\n{}", refused.log);
        assert!(!refused.status.success());
        std::fs::write(&path, NAMED).expect("a file");
        agent.run();
        agent.session().holds("running", NAMED);
    }
}

/// The error for a syntax error in a YANG module contains the file, the line and the reason.
#[test]
fn a_syntax_error_in_a_module_is_reported_with_its_line() {
    let broken =
        "module broken {\n  namespace \"urn:broken\";\n  prefix b;\n  leaf x { tipe string; }\n}\n";
    bad_model(broken, "tipe");
}

/// The error for an invalid YANG module contains the file, the line and the reason.
#[test]
fn an_invalid_module_is_reported_with_its_line() {
    let broken = "module broken {\n  namespace \"urn:broken\";\n  prefix b;\n  leaf x { type nonsense; }\n}\n";
    bad_model(broken, "nonsense");
}

/// Checks the error for a module with a mistake in line 4.
#[track_caller]
fn bad_model(model: &str, reason: &str) {
    let agent = Agent::stopped(Settings::default());
    let directory = agent.path("models");
    std::fs::create_dir(&directory).expect("a directory");
    std::fs::write(directory.join("broken.yang"), model).expect("a file");
    let directory = directory.to_string_lossy().into_owned();
    let mut agent = agent.with_arguments(&["--yang-dir", &directory, "--module", "broken"]);
    let Err(refused) = agent.try_run() else { panic!("the agent must not start") };
    assert!(!refused.status.success());
    for part in ["broken.yang", reason] {
        assert!(refused.log.contains(part), "{part} is not in\n{}", refused.log);
    }
    assert!(
        refused.log.contains("broken.yang:4") || refused.log.contains("line 4"),
        "no line number in\n{}",
        refused.log
    );
}

/// Some modules are valid only with certain features. The error names features that make the module
/// valid.
#[test]
#[ignore = "slow"]
fn the_error_names_features_that_a_module_needs() {
    for (condition, features) in
        [("two or three", &["wants:two"][..]), ("one and three", &["wants:one", "wants:three"])]
    {
        let agent = Agent::stopped(Settings::default());
        let directory = agent.path("models");
        std::fs::create_dir(&directory).expect("a directory");
        let model = format!(
            "module wants {{ yang-version 1.1; namespace 'urn:w'; prefix w;\n\
             feature one; feature two; feature three;\n\
             leaf x {{ type enumeration {{ enum y {{ if-feature \"{condition}\"; }} }} }} }}"
        );
        std::fs::write(directory.join("wants.yang"), model).expect("a file");
        let directory = directory.to_string_lossy().into_owned();
        let mut agent = agent.with_arguments(&["--yang-dir", &directory, "--module", "wants"]);
        let Err(refused) = agent.try_run() else { panic!("the agent must not start") };
        let names: Vec<String> = features.iter().map(|name| format!("\"{name}\"")).collect();
        let advice = format!("add {} to the setting features", names.join(" and "));
        assert!(refused.log.contains(&advice), "{advice} is not in\n{}", refused.log);
        for feature in features {
            agent.add_arguments(&["--feature", feature]);
        }
        agent.run();
    }
}

/// The error contains the name of an unknown module, revision, feature or directory.
#[test]
fn unknown_modules_and_features_are_named() {
    refuses(Agent::try_start(arguments(&["--module", "not-there"])), &["not-there"]);
    refuses(
        Agent::try_start(arguments(&["--module", "quorate-test@1999-01-01"])),
        &["quorate-test"],
    );
    refuses(Agent::try_start(arguments(&["--feature", "quorate-test:none"])), &["none"]);
    refuses(Agent::try_start(arguments(&["--yang-dir", "/does/not/exist"])), &["/does/not/exist"]);
}

/// `--feature MODULE:*` enables all features of a module.
#[test]
fn a_star_enables_all_features() {
    let agent = Agent::start_with(arguments(&["--feature", "quorate-test:*"]));
    let mut session = agent.session();
    let both = "<top xmlns=\"urn:quorate:test\"><hidden>x</hidden><shown>y</shown></top>";
    session.edit("running", both).ok();
}

/// Returns an installation as in conf/quorate.service: the program, the configuration file, and no
/// YANG modules. Only the paths differ, because a test cannot write to the standard ones.
fn installed(models: &[&str]) -> Agent {
    let agent =
        Agent::stopped(Settings { standard_flags: StandardFlags::Omitted, ..Settings::default() });
    let text = |path: std::path::PathBuf| path.to_string_lossy().into_owned();
    let (file, data, socket) =
        (root().join("conf/quorate.toml"), agent.path("data"), agent.socket());
    let directory = agent.path("models");
    std::fs::create_dir(&directory).expect("a directory");
    for (number, model) in models.iter().enumerate() {
        std::fs::write(directory.join(format!("ietf-datastores@2099-01-0{number}.yang")), model)
            .expect("a file");
    }
    let (file, data, socket, directory) = (text(file), text(data), text(socket), text(directory));
    agent.with_arguments(&[
        "--config",
        &file,
        "--data-dir",
        &data,
        "--unix",
        &socket,
        "--ssh",
        "127.0.0.1:0",
        "--yang-dir",
        &directory,
    ])
}

/// Returns the revision of ietf-datastores in the YANG library of an agent.
fn datastores_revision(agent: &Agent) -> String {
    let library = "<yang-library xmlns=\"urn:ietf:params:xml:ns:yang:ietf-yang-library\"/>";
    let request = format!("<get><filter>{library}</filter></get>");
    let reply = agent.session().request(&request);
    let data = reply.data();
    let set = data.child("yang-library").child("module-set").clone();
    let named = |entry: &&Element| entry.value("name").as_deref() == Some("ietf-datastores");
    let module = set.all("module").find(named).expect("ietf-datastores");
    module.value("revision").expect("a revision")
}

#[test]
fn an_installation_without_yang_files_starts() {
    let mut agent = installed(&[]);
    agent.run();
    assert_eq!(datastores_revision(&agent), "2018-02-14");
}

/// The agent uses the newest revision of a module, from a directory or from the program.
#[test]
fn a_newer_revision_in_a_directory_replaces_the_built_in_one() {
    let embedded = std::fs::read_to_string(root().join("yang/ietf/ietf-datastores.yang"));
    let newer = embedded.expect("a module").replace("2018-02-14", "2099-01-01");
    let mut agent = installed(&[&newer]);
    agent.run();
    assert_eq!(datastores_revision(&agent), "2099-01-01");
}

/// The error names the configuration file if it has an unknown key, invalid TOML or an invalid
/// value.
#[test]
fn an_invalid_configuration_file_is_reported() {
    for file in ["data-dirr = \"/tmp\"\n", "[sessions\n", "[sessions]\nmax = -1\n"] {
        let settings = Settings { file: file.to_owned(), ..Settings::default() };
        let Err(refused) = Agent::try_start(settings) else { panic!("{file} was accepted") };
        assert!(!refused.status.success());
        assert!(refused.log.contains("quorate.toml"), "{}", refused.log);
    }
    refuses(Agent::try_start(arguments(&["--ssh", "nonsense"])), &["nonsense"]);
}

/// The error contains an address that is already in use.
#[test]
fn an_address_in_use_is_reported() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    refuses(Agent::try_start(arguments(&["--ssh", &address])), &[&address]);
}

/// Only one agent can use a data directory.
#[test]
#[ignore = "slow"]
fn a_data_directory_in_use_is_refused() {
    let agent = Agent::start();
    let data = agent.path("data").to_string_lossy().into_owned();
    let Err(refused) = Agent::try_start(arguments(&["--data-dir", &data])) else {
        panic!("two agents use the same directory");
    };
    assert!(!refused.status.success());
    assert!(refused.log.contains(&data), "{}", refused.log);
    agent.session().edit("running", NAMED).ok();
}

/// The agent refuses a host key if it is missing, invalid, readable by others, encrypted, too
/// short, or if there are two of the same type.
#[test]
#[ignore = "slow"]
fn an_invalid_host_key_is_reported() {
    let agent = Agent::stopped(Settings::default());
    let key = |name: &str, arguments: &[&str]| {
        let path = agent.path(name);
        let mut command = needs::command("ssh-keygen");
        let status = command.args(arguments).arg("-q").arg("-f").arg(&path).status();
        assert!(status.expect("ssh-keygen").success());
        path.to_string_lossy().into_owned()
    };
    let none = agent.path("none");
    std::fs::write(&none, "no key").expect("a file");
    std::fs::set_permissions(&none, std::fs::Permissions::from_mode(0o600)).expect("a mode");
    let none = none.to_string_lossy().into_owned();
    let open = key("open", &["-t", "ecdsa", "-N", ""]);
    std::fs::set_permissions(&open, std::fs::Permissions::from_mode(0o644)).expect("a mode");
    let encrypted = key("encrypted", &["-t", "ecdsa", "-N", "secret"]);
    let short = key("short", &["-t", "rsa", "-b", "1024", "-N", ""]);
    let good = key("good", &["-t", "ecdsa", "-N", ""]);
    let twin = key("twin", &["-t", "ecdsa", "-N", ""]);
    let missing = agent.path("missing").to_string_lossy().into_owned();
    for (keys, why) in [
        (vec![&none], "not a private key"),
        (vec![&open], "can be read by others"),
        (vec![&encrypted], "encrypted"),
        (vec![&short], "1024 bits"),
        (vec![&good, &short], "1024 bits"),
        (vec![&good, &twin], "both ecdsa-sha2-nistp256"),
        (vec![&good, &missing], "cannot read"),
    ] {
        let named = (*keys.last().expect("a key")).clone();
        let file = format!("[ssh]\nhost-keys = {keys:?}\n");
        let settings =
            Settings { file, ssh: crate::support::agent::Ssh::On, ..Settings::default() };
        refuses(Agent::try_start(settings), &[&named, why]);
    }
}

/// If a log is damaged in the middle, the agent does not truncate it, and refuses to start.
#[test]
#[ignore = "slow"]
fn a_damaged_log_is_refused() {
    let mut agent = Agent::start();
    let mut session = agent.session();
    for n in 0..50 {
        let server = format!("<server xmlns=\"urn:quorate:test\"><name>s{n:03}</name></server>");
        session.ok(&edit_config("running", "", &server));
    }
    agent.kill();
    let mut damaged = 0;
    for file in files_below(&agent.path("data")) {
        let mut bytes = std::fs::read(&file).expect("a file");
        // This damages an early log entry. Later entries stay valid.
        if let Some(at) = bytes.windows(4).position(|window| window == b"s010") {
            bytes[at] ^= 1;
            std::fs::write(&file, bytes).expect("a file");
            damaged += 1;
        }
    }
    assert!(damaged > 0, "the data directory must contain the entry");
    let Err(refused) = agent.try_run() else { panic!("the agent must not accept a damaged log") };
    assert!(!refused.status.success());
    assert!(!refused.log.contains("panicked"), "{}", refused.log);
}

fn files_below(directory: &std::path::Path) -> Vec<std::path::PathBuf> {
    let mut files = Vec::new();
    let mut open = vec![directory.to_owned()];
    while let Some(directory) = open.pop() {
        for entry in std::fs::read_dir(directory).expect("a directory") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                open.push(path);
            } else {
                files.push(path);
            }
        }
    }
    files
}

#[test]
#[ignore = "slow"]
fn the_data_are_private_whatever_the_umask_is() {
    let runner = ["sh", "-c", "umask 0; exec \"$@\"", "sh"].map(str::to_owned).to_vec();
    let mut agent = Agent::start_with(Settings { runner, ssh: Ssh::On, ..Settings::default() });
    agent.crash();
    for path in files_below(&agent.path("data")).into_iter().chain([agent.path("data")]) {
        // The running agent renames its drafts.
        let Ok(metadata) = std::fs::metadata(&path) else { continue };
        let mode = metadata.permissions().mode();
        assert_eq!(mode & 0o077, 0, "{path:?}");
    }
}

/// After SIGTERM, the agent answers pending requests, closes all sessions, and exits with status 0.
/// No data are lost.
#[test]
#[ignore = "slow"]
fn sigterm_ends_the_agent_normally() {
    let mut agent = Agent::start();
    let mut session = agent.session();
    session.ok(&edit_config("running", "", NAMED));
    let status = agent.terminate();
    assert!(status.success(), "{status}\n{}", agent.log());
    session.wire.closes();
    agent.run();
    agent.session().holds("running", NAMED);
}

/// SIGTERM does not wait for idle clients or incomplete requests.
#[test]
fn sigterm_does_not_wait_for_idle_clients() {
    let mut agent = Agent::start();
    let idle = agent.session();
    let mut half = agent.session();
    half.wire.send(b"\n#1000\n<rpc");
    let silent = agent.connect();
    assert!(agent.terminate().success());
    drop((idle, half, silent));
}

/// With `--log-format json`, each log line is a JSON object, including the last error.
#[test]
#[ignore = "slow"]
fn each_line_of_a_json_log_is_an_object() {
    let mut agent = Agent::start_with(arguments(&["--log-format", "json"]));
    let pid = agent.pid();
    let data = agent.path("data").to_string_lossy().into_owned();
    let second = arguments(&["--log-format", "json", "--data-dir", &data]);
    let Err(refused) = Agent::try_start(second) else {
        panic!("two agents use the same directory")
    };
    assert_eq!(refused.status.code(), Some(1));
    assert!(agent.terminate().success());
    let ended = json_lines(&agent.log());
    let stopped = ended.iter().find(|line| line["fields"]["signal"] == "SIGTERM");
    let stopped = stopped.expect("the line of the signal");
    assert_eq!(stopped["level"], "INFO");
    assert_eq!(stopped["target"], "quorate::daemon");
    assert_eq!(stopped["fields"]["message"], "received a signal, stopping: closing all sessions");
    let why = json_lines(&refused.log).pop().expect("a line");
    assert_eq!(why["level"], "ERROR");
    let message = why["fields"]["message"].as_str().expect("a text");
    assert!(message.contains(&format!("is used by process {pid}")), "{message}");
}

/// Parses the lines of a log. Each line must have the common members.
#[track_caller]
fn json_lines(log: &str) -> Vec<serde_json::Value> {
    let line = |line: &str| -> serde_json::Value {
        let object: serde_json::Value = serde_json::from_str(line).expect(line);
        let timestamp = object["timestamp"].as_str().expect("a timestamp");
        assert!(timestamp.contains('T') && timestamp.ends_with('Z'), "RFC 3339: {timestamp}");
        for member in ["level", "target"] {
            assert!(object[member].is_string(), "{line} has no {member}");
        }
        assert!(object["fields"].is_object(), "{line} has no fields");
        object
    };
    let lines: Vec<_> = log.lines().map(line).collect();
    assert!(!lines.is_empty());
    lines
}

/// Every subcommand has a help text.
#[test]
fn the_help_lists_all_flags() {
    let help = |arguments: &[&str]| -> String {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_quorate"));
        let output = command.args(arguments).output().expect("a process");
        assert!(output.status.success());
        String::from_utf8(output.stdout).expect("text")
    };
    let text = help(&["run", "--help"]);
    for flag in [
        "--config",
        "--data-dir",
        "--yang-dir",
        "--module",
        "--feature",
        "--ssh",
        "--unix",
        "--initial-config",
    ] {
        assert!(text.contains(flag), "{flag}: {text}");
        assert!(text.contains(&format!("QUORATE_{}", flag[2..].replace('-', "_").to_uppercase())));
    }
    assert!(help(&["netconf", "--help"]).contains("--socket"));
    assert!(help(&["--version"]).starts_with(concat!("quorate ", env!("CARGO_PKG_VERSION"))));
}

/// A supervisor starts the agent again after a crash. The recording that shows the crash must stay.
#[test]
fn a_recording_contains_the_requests_and_is_never_replaced() {
    let agent = Agent::stopped(Settings::default());
    let file = agent.path("recording");
    let mut agent = agent.with_arguments(&["--record", &file.to_string_lossy()]);
    agent.run();
    let named = "<top xmlns=\"urn:quorate:test\"><name>recorded</name></top>";
    agent.session().edit("running", named).ok();
    agent.kill();
    let recording = std::fs::read(&file).expect("a recording");
    assert!(recording.windows(8).any(|text| text == b"recorded"));
    let mode = std::fs::metadata(&file).expect("a file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    agent.run();
    agent.await_log("not recording: the file exists");
    agent.session().holds("running", named);
    assert!(std::fs::read(&file).expect("a recording") == recording);
}

#[test]
#[ignore = "tools/check --long runs it, because it builds the program that repeats recordings"]
fn the_recording_of_a_real_agent_can_be_repeated() {
    let agent = Agent::stopped(Settings::default());
    let file = agent.path("recording");
    let mut agent = agent.with_arguments(&["--record", &file.to_string_lossy()]);
    agent.run();
    let mut session = agent.session();
    session.edit("running", &routes(0..5000)).ok();
    session.edit("candidate", &routes([9000])).ok();
    session.ok("<commit><confirmed/></commit>");
    session.close();
    let lines = "configure; set routes route 0000001 metric 7; commit; rollback 1; commit";
    crate::shell::script(&agent, lines).ok();
    assert!(agent.terminate().success());
    let replay = std::process::Command::new(root().join("tools/dev/simulate"))
        .arg("--replay")
        .arg(&file)
        .output()
        .expect("a process");
    let output = String::from_utf8_lossy(&replay.stdout);
    assert!(
        replay.status.success() && output.contains("the agent did the same again"),
        "{replay:?}"
    );
}
