//! Settings from flags, from `QUORATE_…` environment variables, and from the configuration file
//! (conf/quorate.toml).

use crate::support::agent::{Agent, Settings, StandardFlags, root};
use crate::support::session::{Session, Speaks};
use crate::support::wire::Wire;
use std::net::TcpStream;
use std::path::Path;

/// Returns an agent without the standard flags.
fn without_flags(file: &str) -> Agent {
    Agent::stopped(Settings {
        file: file.to_owned(),
        standard_flags: StandardFlags::Omitted,
        ..Settings::default()
    })
}

fn text(path: impl AsRef<Path>) -> String {
    path.as_ref().to_str().expect("UTF-8").to_owned()
}

fn models(directory: &str) -> String {
    text(root().join(directory))
}

/// The agent can run without any argument, for example in a container. In variables, commas
/// separate the items of a list.
#[test]
fn environment_variables_are_sufficient() {
    let initial = "<top xmlns=\"urn:quorate:test\"><hidden>x</hidden><shown>y</shown></top>";
    let agent = without_flags("[sessions]\nmax = 1\n");
    std::fs::write(agent.path("initial.xml"), initial).expect("a file");
    let path = |name| text(agent.path(name));
    let variables = [
        ("QUORATE_CONFIG", path("quorate.toml")),
        ("QUORATE_DATA_DIR", path("elsewhere")),
        ("QUORATE_UNIX", path("netconf.sock")),
        ("QUORATE_SSH", "127.0.0.1:0".to_owned()),
        (
            "QUORATE_YANG_DIR",
            format!("{},{}", models("netconf-tests/yang"), models("yang/standard")),
        ),
        ("QUORATE_MODULE", "quorate-test,example-config@2011-06-01".to_owned()),
        ("QUORATE_FEATURE", "quorate-test:extra,quorate-test:secret".to_owned()),
        ("QUORATE_INITIAL_CONFIG", path("initial.xml")),
        ("QUORATE_LOG", "debug".to_owned()),
    ];
    let mut agent = agent.with_variables(&variables);
    agent.run();
    assert!(agent.path("elsewhere").is_dir());
    TcpStream::connect(("127.0.0.1", agent.ssh_port())).expect("SSH listens");
    agent.await_log("DEBUG");
    let mut session = agent.session();
    session.holds("running", initial);
    let user = "<users><user><name>fred</name></user></users>";
    let top = format!("<top xmlns=\"http://example.com/schema/1.2/config\">{user}</top>");
    session.edit("running", &top).ok();
    assert!(
        agent.connect().rest().is_empty(),
        "the file of QUORATE_CONFIG allows only one session"
    );
}

/// An invalid value of a variable has the same error as that of the flag, and the agent does not
/// start.
#[test]
fn an_invalid_variable_is_an_error() {
    for (variable, value, flag) in [
        ("QUORATE_SSH", "localhost", "--ssh"),
        ("QUORATE_LOG", "loud", "--log"),
        ("QUORATE_MODULE", "quorate-test,example config", "--module"),
        ("QUORATE_FEATURE", "quorate-test", "--feature"),
        ("QUORATE_DATA_DIR", "", "--data-dir"),
    ] {
        let mut agent = without_flags("").with_variables(&[(variable, value.to_owned())]);
        let Err(refused) = agent.try_run() else { panic!("{variable}={value} was accepted") };
        assert_eq!(refused.status.code(), Some(2), "{}", refused.log);
        assert!(refused.log.contains(flag), "{variable}: {}", refused.log);
    }
}

/// The sources of settings, in ascending priority.
const SOURCES: [&str; 3] = ["by-file", "by-variable", "by-flag"];

/// Returns the settings from one source, with the names of the flags. The data directory, the
/// socket, the directory of YANG modules, a module in it and its feature are named after the
/// source. A list setting occurs several times.
fn settings_of(agent: &Agent, source: &str) -> Vec<(&'static str, String)> {
    let directory = agent.path(&format!("{source}.models"));
    std::fs::create_dir_all(&directory).expect("a directory");
    let module =
        format!("module {source} {{ namespace urn:{source}; prefix p; feature {source}; }}");
    std::fs::write(directory.join(format!("{source}.yang")), module).expect("a file");
    let (ssh, log) = match source {
        "by-variable" => ("127.0.0.1:0", "info"),
        _ => ("off", "warn"),
    };
    vec![
        ("data-dir", text(agent.path(&format!("{source}.data")))),
        ("unix", text(agent.path(&format!("{source}.sock")))),
        ("yang-dir", text(directory)),
        ("yang-dir", models("yang/standard")),
        ("module", source.to_owned()),
        ("module", "ietf-interfaces".to_owned()),
        ("feature", format!("{source}:*")),
        ("ssh", ssh.to_owned()),
        ("log", log.to_owned()),
    ]
}

/// Returns all values of a setting, separated by commas.
fn values(settings: &[(&str, String)], flag: &str) -> String {
    let values = settings.iter().filter(|(name, _)| *name == flag);
    values.map(|(_, value)| value.as_str()).collect::<Vec<_>>().join(",")
}

fn file_of(settings: &[(&str, String)]) -> String {
    let value = |flag| format!("{:?}", values(settings, flag));
    let list = |flag| format!("[{}]", value(flag).replace(',', "\", \""));
    format!(
        "data-dir = {}\nyang-dirs = {}\nmodules = {}\nfeatures = {}\n\
         [unix]\npath = {}\n[ssh]\nlisten = {}\n[log]\nlevel = {}\n",
        value("data-dir"),
        list("yang-dir"),
        list("module"),
        list("feature"),
        value("unix"),
        value("ssh"),
        value("log"),
    )
}

/// A flag has priority over a variable, and a variable over the file. A list replaces the whole
/// list of a source with lower priority.
#[test]
#[ignore = "slow"]
fn flags_have_priority_over_variables_and_variables_over_the_file() {
    for (priority, highest) in SOURCES.iter().enumerate() {
        let mut agent = without_flags("");
        let file = agent.path("settings.toml");
        std::fs::write(&file, file_of(&settings_of(&agent, "by-file"))).expect("a file");
        let mut variables = vec![("QUORATE_CONFIG", text(&file))];
        if priority >= 1 {
            let settings = settings_of(&agent, "by-variable");
            variables.extend([
                ("QUORATE_DATA_DIR", values(&settings, "data-dir")),
                ("QUORATE_UNIX", values(&settings, "unix")),
                ("QUORATE_YANG_DIR", values(&settings, "yang-dir")),
                ("QUORATE_MODULE", values(&settings, "module")),
                ("QUORATE_FEATURE", values(&settings, "feature")),
                ("QUORATE_SSH", values(&settings, "ssh")),
                ("QUORATE_LOG", values(&settings, "log")),
            ]);
        }
        agent = agent.with_variables(&variables);
        if priority >= 2 {
            for (flag, value) in settings_of(&agent, "by-flag") {
                agent = agent.with_arguments(&[&format!("--{flag}"), &value]);
            }
        }
        agent.run();
        check_settings(&agent, highest);
    }
}

/// Checks that the agent uses the settings of the source with the highest priority, and no others.
#[track_caller]
fn check_settings(agent: &Agent, highest: &str) {
    for source in SOURCES {
        let is_used = source == highest;
        assert_eq!(
            agent.path(&format!("{source}.data")).exists(),
            is_used,
            "{source}, expected {highest}"
        );
        assert_eq!(
            agent.path(&format!("{source}.sock")).exists(),
            is_used,
            "{source}, expected {highest}"
        );
    }
    match highest {
        // A log line of level `info` contains the address.
        "by-variable" => assert_ne!(agent.ssh_port(), 0),
        _ => assert!(!agent.log().contains("127.0.0.1:"), "{highest}: {}", agent.log()),
    }
    let wire = Wire::unix(&agent.path(&format!("{highest}.sock"))).expect("a socket");
    let mut session = Session::open(wire, Speaks::Base11);
    let library = "<yang-library xmlns=\"urn:ietf:params:xml:ns:yang:ietf-yang-library\"/>";
    let reply = session.request(&format!("<get><filter>{library}</filter></get>"));
    let modules = reply.data().child("yang-library").child("module-set").clone();
    let own = modules.all("module").filter_map(|module| {
        let name = module.value("name").filter(|name| name.starts_with("by-"))?;
        Some((name, module.value("feature")))
    });
    let expected = (highest.to_owned(), Some(highest.to_owned()));
    assert_eq!(own.collect::<Vec<_>>(), [expected]);
}
