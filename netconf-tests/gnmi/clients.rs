//! Clients of other projects, as users run them.

use super::{endpoint, settings};
use crate::interop::program;
use crate::support::agent::{Agent, PASSWORD, root};
use std::process::Command;

#[track_caller]
fn check(command: &mut Command, expected: &str) {
    let output = command.env("no_proxy", "127.0.0.1").output().expect("a client");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success() && text.contains(expected), "{command:?}: {text}");
}

#[test]
fn pygnmi_works() {
    let python = program("python");
    let agent = Agent::start_with(settings());
    let script = root().join("netconf-tests/gnmi/with_pygnmi.py");
    check(Command::new(python).arg(script).args(endpoint(&agent)).arg(PASSWORD), "");
}

#[test]
#[ignore = "needs grpcurl: `tools/check --long` installs it"]
fn grpcurl_works_through_reflection() {
    let agent = Agent::start_with(settings());
    let [address, authority] = endpoint(&agent);
    for (words, request, expected) in [
        ("list", "", "gnmi.gNMI"),
        ("describe gnmi_ext.Commit", "", "set_rollback_duration"),
        ("gnmi.gNMI/Capabilities", "{}", "0.10.0"),
        ("gnmi.gNMI/Set", r#"{"update":[{"path":PATH,"val":{"stringVal":"hello"}}]}"#, "UPDATE"),
        ("gnmi.gNMI/Get", r#"{"path":[PATH],"encoding":"PROTO"}"#, "hello"),
        (
            "gnmi.gNMI/Subscribe",
            r#"{"subscribe":{"mode":"ONCE","encoding":"PROTO","subscription":[{"path":PATH}]}}"#,
            "hello",
        ),
    ] {
        let request = request.replace("PATH", r#"{"elem":[{"name":"box"},{"name":"text"}]}"#);
        let mut command = Command::new("grpcurl");
        command.args(["-max-time", "100", "-cacert", &authority, "-d", &request]);
        command.args(["-H", "username: boss", "-H", &format!("password: {PASSWORD}")]);
        check(command.arg(&address).args(words.split(' ')), expected);
    }
}

#[test]
#[ignore = "needs two more clients: `tools/check --long` installs them"]
fn the_clients_of_cisco_connect_in_their_lab_mode() {
    let agent = Agent::start_with(settings());
    let [address, _] = endpoint(&agent);
    for client in ["cisco-gnmi", "yang.connector"] {
        let mut command = Command::new(root().join(".venv-cisco/bin/python"));
        // The generated code of cisco-gnmi is too old for the usual implementation.
        command.env("PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION", "python");
        command.arg(root().join("netconf-tests/gnmi/with_cisco.py"));
        check(command.args([client, &address, PASSWORD]), "openconfig-lab");
    }
}
