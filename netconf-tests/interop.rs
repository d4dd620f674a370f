//! Tests with other clients: ncclient, scrapli and netconf-console2 from the virtual environment
//! `.venv` of the repository, and OpenSSH with handwritten messages.
//! `tools/test` creates that environment.

mod defaults;

use crate::support::access::{self, People};
use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh, root};
use crate::support::http;
use crate::support::needs;
use crate::support::wire::Wire;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

const USER: &str = "admin";

/// Returns a program of the virtual environment.
#[track_caller]
pub(crate) fn program(name: &str) -> PathBuf {
    needs::client("the Python clients", ".venv/bin/python -c 'import ncclient'");
    root().join(".venv/bin").join(name)
}

/// Returns the command for a client that does not find the SSH keys of the developer.
pub(crate) fn without_keys(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.env("HOME", env!("CARGO_TARGET_TMPDIR")).env_remove("SSH_AUTH_SOCK");
    command
}

fn agent() -> Agent {
    let file =
        format!("[[users]]\nname = {USER:?}\npassword-hash = {PASSWORD_HASH:?}\nadmin = true\n");
    Agent::start_with(Settings { file, ssh: Ssh::On, ..Settings::default() })
}

#[test]
fn ncclient_works() {
    let python = program("python");
    let agent = agent();
    let output = without_keys(&python)
        .arg(root().join("netconf-tests/interop/with_ncclient.py"))
        .args([&agent.ssh_port().to_string(), USER, PASSWORD])
        .output()
        .expect("python");
    assert!(output.status.success(), "{}", output_text(&output));
}

/// Runs a client as a reader, and as an operator who may change one subtree (RFC 8341).
fn check_roles(python: PathBuf, client: &str) {
    let mut settings = access::settings();
    // Ansible saves only if the hello announces startup.
    settings.file += "[datastores]\nstartup = \"mirror\"\n";
    let agent = Agent::start_with(settings);
    let mut people = People::at(&agent);
    people.reset("permit * /a:interfaces", "box{name=public vault{x=classified}}");
    let output = without_keys(&python)
        .arg(root().join("netconf-tests/interop/with_roles.py"))
        .args([client, &agent.ssh_port().to_string(), PASSWORD])
        .output()
        .expect("python");
    assert!(output.status.success(), "{}", output_text(&output));
    people.check(
        "root read /a:box => box{name=public vault{x=classified}}
         root read /a:interfaces => interfaces{interface{name=candidate} interface{name=running}}",
    );
}

#[test]
fn ncclient_and_scrapli_work_as_reader_and_as_operator() {
    let python = program("python");
    check_roles(python.clone(), "ncclient");
    check_roles(python, "scrapli");
}

#[test]
#[ignore = "Ansible is large: `tools/check --long` installs it"]
fn ansible_works_as_reader_and_as_operator() {
    check_roles(root().join(".venv-ansible/bin/python"), "ansible");
    let agent = Agent::start_with(http::settings());
    let client = http::Client::at(&agent);
    let output = without_keys(&root().join(".venv-ansible/bin/python"))
        .arg(root().join("netconf-tests/interop/with_restconf.py"))
        .args([&client.origin, PASSWORD])
        .env("SSL_CERT_FILE", &client.authority)
        .output()
        .expect("python");
    assert!(output.status.success(), "{}", output_text(&output));
}

pub(crate) fn output_text(output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    format!("{}\n{}{}", output.status, text(&output.stdout), text(&output.stderr))
}

/// Runs `netconf-console2`. Returns its output, or an error if it fails.
#[track_caller]
fn console(agent: &Agent, arguments: &[&str]) -> Result<String, String> {
    let program = program("netconf-console2");
    let output = without_keys(&program)
        .args(["--host", "127.0.0.1", "--port", &agent.ssh_port().to_string()])
        .args(["-u", USER, "-p", PASSWORD])
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .expect("netconf-console2");
    match output.status.success() {
        true => Ok(String::from_utf8(output.stdout).expect("UTF-8")),
        false => Err(output_text(&output)),
    }
}

#[test]
fn netconf_console2_works() {
    let agent = agent();
    let write = |name: &str, content: &str| -> String {
        let path = agent.path(name);
        std::fs::write(&path, content).expect("a file");
        path.to_string_lossy().into_owned()
    };
    let edit = write("edit.xml", "<top xmlns=\"urn:quorate:test\"><name>console</name></top>");
    let wrong = write("wrong.xml", "<top xmlns=\"urn:quorate:test\"><size>0</size></top>");
    let ok = |arguments: &[&str], contains: &str| {
        let printed = console(&agent, arguments);
        let good = printed.as_ref().is_ok_and(|text| text.contains(contains));
        assert!(good, "{arguments:?}: {printed:?}");
    };
    for version in ["1.0", "1.1"] {
        ok(&["-v", version, "--hello"], "urn:ietf:params:netconf:capability:candidate:1.0");
        ok(&["-v", version, "--get"], "netconf-state");
        ok(&["-v", version, "--edit-config", &edit, "--db", "candidate"], "ok");
        ok(&["-v", version, "--validate", "candidate"], "ok");
        ok(&["-v", version, "--commit"], "ok");
        let filter = ["-v", version, "--ns", "t=urn:quorate:test", "--filter", "/t:top"];
        ok(&[&filter[..], &["--get-config"]].concat(), "<name>console</name>");
        ok(&["-v", version, "--get-schema", "quorate-test"], "module quorate-test");
    }
    ok(&["--lock", "--db", "candidate", "--edit-config", &edit, "--unlock"], "ok");
    ok(&["--edit-config", &edit, "--db", "running"], "ok");
    let refused = console(&agent, &["--edit-config", &wrong, "--db", "candidate"]);
    let error = refused.expect_err("an invalid value");
    assert!(error.contains("invalid-value"), "{error}");
}

/// OpenSSH's client with messages as a person would type them, in both framings.
#[test]
fn openssh_works_with_handwritten_messages() {
    let directory = tempfile::tempdir().expect("a directory");
    let key = directory.path().join("key");
    let status = needs::command("ssh-keygen")
        .args(["-q", "-N", "", "-t", "ed25519", "-f"])
        .arg(&key)
        .status()
        .expect("ssh-keygen");
    assert!(status.success());
    let public = std::fs::read_to_string(key.with_extension("pub")).expect("a key");
    let file = format!("[[users]]\nname = {USER:?}\nauthorized-keys = [{:?}]\n", public.trim());
    let agent = Agent::start_with(Settings { file, ssh: Ssh::On, ..Settings::default() });
    let connect = || {
        let mut command = needs::command("ssh");
        command.args(["-F", "none", "-s", "-o", "BatchMode=yes", "-o", "LogLevel=ERROR"]);
        command.args(["-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null"]);
        command.args(["-o", "IdentityAgent=none", "-i"]).arg(&key);
        command.args(["-p", &agent.ssh_port().to_string()]);
        command.args([&format!("{USER}@127.0.0.1"), "netconf"]);
        Wire::command(&mut command).expect("ssh")
    };
    let hello = |base: &str| {
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
             <hello xmlns=\"urn:ietf:params:xml:ns:netconf:base:1.0\">\n <capabilities>\n  \
             <capability>urn:ietf:params:netconf:base:{base}</capability>\n \
             </capabilities>\n</hello>\n]]>]]>\n"
        )
    };
    let request = "<rpc message-id=\"101\" xmlns=\"urn:ietf:params:xml:ns:netconf:base:1.0\">\n  \
                   <close-session/>\n</rpc>\n";
    let mut old = connect();
    old.send(hello("1.0").as_bytes());
    assert!(old.until(b"]]>]]>").is_some());
    old.send(format!("{request}]]>]]>\n").as_bytes());
    let reply = old.until(b"]]>]]>").expect("a reply");
    assert!(String::from_utf8_lossy(&reply).contains("<ok/>"));
    old.closes();
    assert_eq!(old.exit_code(), Some(0));
    let mut new = connect();
    new.send(hello("1.1").as_bytes());
    assert!(new.until(b"]]>]]>").is_some());
    new.send(
        format!("\n#4\n{}\n#{}\n{}\n##\n", &request[..4], request.len() - 4, &request[4..])
            .as_bytes(),
    );
    let reply = new.until(b"\n##\n").expect("a reply");
    assert!(String::from_utf8_lossy(&reply).contains("<ok/>"));
    new.closes();
    assert_eq!(new.exit_code(), Some(0));
}
