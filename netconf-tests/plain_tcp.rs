//! NETCONF over plain TCP on loopback, for the scripts of ConfD.

use crate::interop::program;
use crate::support::agent::{Agent, Settings};
use crate::support::needs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

const HEADER: &str = "[root;127.0.0.1;tcp;0;0;;/root;admin;]\n";
const REQUESTS: &str = "<hello xmlns='urn:ietf:params:xml:ns:netconf:base:1.0'><capabilities>\
    <capability>urn:ietf:params:netconf:base:1.0</capability></capabilities></hello>]]>]]>\
    <rpc xmlns='urn:ietf:params:xml:ns:netconf:base:1.0' message-id='1'><edit-config><target><running/></target>\
    <config><top xmlns='urn:quorate:test'><name>tcp</name></top></config></edit-config></rpc>]]>]]>\
    <rpc xmlns='urn:ietf:params:xml:ns:netconf:base:1.0' message-id='2'><close-session/></rpc>]]>]]>";

fn settings(listen: &str) -> Settings {
    Settings { file: format!("[tcp]\nlisten = '{listen}'\n"), ..Settings::default() }
}

/// Starts an agent, and returns it with its port.
fn start() -> (Agent, String) {
    let agent = Agent::start_with(settings("127.0.0.1:0"));
    let log = agent.log();
    let line = log.lines().find(|line| line.contains("plain TCP")).unwrap();
    let port = line
        .rsplit("127.0.0.1:")
        .next()
        .unwrap()
        .chars()
        .take_while(char::is_ascii_digit)
        .collect();
    (agent, port)
}

#[test]
fn it_listens_only_on_loopback() {
    let refusal = Agent::try_start(settings("0.0.0.0:2023")).err().unwrap();
    assert!(refusal.log.contains("must be on loopback"), "{}", refusal.log);
}

#[test]
#[ignore = "it needs ncclient 0.7: `tools/check console` installs it"]
fn netconf_console2_works_with_tcp() {
    let console = program("netconf-console2");
    let (_agent, port) = start();
    let mut command = Command::new(console);
    let output =
        command.args(["--tcp", "--host", "127.0.0.1", "--port", &port, "--get"]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("netconf-state"), "{output:?}");
}

#[test]
fn a_request_of_a_browser_gets_no_session() {
    let (agent, port) = start();
    let mut stream = TcpStream::connect(format!("127.0.0.1:{port}")).unwrap();
    stream.write_all(format!("POST / HTTP/1.1\r\n\r\n{HEADER}{REQUESTS}").as_bytes()).unwrap();
    assert_eq!(stream.read(&mut [0]).unwrap_or(0), 0);
    agent.await_log("its first line is not a header");
}

#[test]
#[ignore = "needs accounts"]
fn the_account_of_the_socket_counts_and_not_the_header() {
    needs::ACCOUNTS.require();

    let (agent, port) = start();
    let replies_for = |account: &str| {
        let script = format!("exec 3<>/dev/tcp/127.0.0.1/{port}; printf %s \"$0\" >&3; cat <&3");
        let mut command = Command::new("setpriv");
        command.args([
            "--reuid",
            account,
            "--regid",
            account,
            "--clear-groups",
            "bash",
            "-c",
            &script,
        ]);
        String::from_utf8(command.arg([HEADER, REQUESTS].concat()).output().unwrap().stdout)
            .unwrap()
    };
    let set_mode =
        |path, mode| std::fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();

    for (directory, socket) in [(0o755, 0o660), (0o700, 0o666)] {
        set_mode(agent.path(""), directory);
        set_mode(agent.socket(), socket);
        assert!(!replies_for("daemon").contains("<hello"));
    }
    agent.await_log("the account daemon may not open");

    set_mode(agent.path(""), 0o755);
    assert!(replies_for("daemon").contains("access-denied"));
    assert_eq!(replies_for("root").matches("<ok/>").count(), 2);
}
