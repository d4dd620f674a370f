//! RFC 8071: the agent connects to its manager.

use crate::interop::program;
use crate::support::access::settings;
use crate::support::agent::{Agent, PASSWORD, Settings, Ssh};
use crate::support::cluster::{Cluster, free_address};
use crate::support::eventually;
use crate::support::tls::{AUTHORITY, Certificates, SERVER};
use crate::support::wire::{TIMEOUT, Wire};
use std::io::Read;
use std::net::{TcpListener, TcpStream};

fn calling(managers: &[String]) -> Settings {
    let file = format!("{}[call-home]\naddresses = {managers:?}\n", settings().file);
    Settings { file, ssh: Ssh::Off, ..settings() }
}

/// Waits for a call with ncclient, and prints the name and the role of the member.
pub(crate) const MANAGER: &str = r#"
import re, sys
from ncclient import manager
host, port = sys.argv[1].split(":")
m = manager.call_home(host=host, port=int(port), username="boss", password=sys.argv[2], timeout=90,
                      hostkey_verify=False)
state = m.get(("subtree", '<cluster-state xmlns="urn:quorate:cluster"><member-name/><role/></cluster-state>')).data_xml
print(*(re.search(f"<{leaf}>(.*?)<", state)[1] for leaf in ["member-name", "role"]))
m.close_session()
"#;

#[test]
#[ignore = "slow"]
fn ncclient_accepts_the_call_of_each_new_leader() {
    let python = program("python");
    let managers = [free_address(), free_address()];
    let mut cluster = Cluster::start_like(3, &calling(&managers));
    for manager in managers {
        let leader = cluster.leader();
        let output = crate::interop::without_keys(&python)
            .args(["-c", MANAGER, &manager, PASSWORD])
            .output()
            .unwrap();
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            format!("node-{leader} leader\n"),
            "{output:?}"
        );
        cluster.nodes[leader].agent.kill();
    }
}

#[test]
#[ignore = "slow"]
fn only_the_leader_calls_and_it_hangs_up_when_it_hands_over() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let cluster = Cluster::start_like(3, &calling(&[listener.local_addr().unwrap().to_string()]));
    let (leader, next) = (cluster.leader(), cluster.follower());
    let calls = |node: usize| cluster.nodes[node].agent.log().matches("called home").count();
    let (mut first, _) = listener.accept().unwrap();
    cluster.nodes[leader].cluster_command(&[
        "transfer-leadership",
        "--to",
        &cluster.nodes[next].name,
    ]);
    let mut received = Vec::new();
    first.read_to_end(&mut received).unwrap();
    assert!(received.starts_with(b"SSH-2.0-"));
    eventually("the call of the next leader", || (calls(next) == 1).then_some(()));
    assert_eq!([leader, 3 - leader - next].map(calls), [1, 0]);
}

#[test]
#[ignore = "slow"]
fn the_pauses_between_calls_grow() {
    let agent = Agent::start_with(calling(&[free_address()]));
    let third = eventually("three attempts", || agent.log().find("pause_s=4"));
    assert_eq!(agent.log()[..third].matches("could not call home").count(), 3);
}

#[test]
#[ignore = "slow"]
fn a_manager_that_hangs_up_or_does_not_answer_is_reported() {
    let [rude, silent] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    // The kernel ignores further calls while the queue of a listener is full.
    rustix::net::listen(&silent, 0).unwrap();
    let _waiting = TcpStream::connect(silent.local_addr().unwrap()).unwrap();
    let agent = Agent::start_with(calling(
        &[&rude, &silent].map(|it| it.local_addr().unwrap().to_string()),
    ));
    drop(rude.accept());
    for line in ["the call has ended", "the TCP connection got no answer in time"] {
        eventually(line, || agent.log().contains(line).then_some(()));
    }
}

fn calling_with_tls(files: &Certificates, manager: &str, more: &str) -> Settings {
    let file = format!("{}[call-home]\ntls-addresses = [{manager:?}]\n{more}", files.table("off"));
    Settings { file, ssh: Ssh::Off, ..settings() }
}

/// Accepts calls with netconf-client, and prints the name and the role of each member. It keeps each
/// session open while it waits for the next call.
const TLS_MANAGER: &str = r#"
import re, sys
from netconf_client.connect import CallhomeManager
from netconf_client.ncclient import Manager
host, port = sys.argv[1].split(":")
with CallhomeManager(bind_to=host, port=int(port)) as calls:
    while True:
        m = Manager(calls.accept_one_tls(certfile="boss.pem", ca_certs="ca.crt"))
        state = m.get('<filter><cluster-state xmlns="urn:quorate:cluster"><member-name/><role/></cluster-state></filter>').data_xml.decode()
        print(*(re.search(f"<{leaf}>(.*?)<", state)[1] for leaf in ["member-name", "role"]), flush=True)
"#;

/// Starts `TLS_MANAGER` at this address. Returns `None` if tests with Python are omitted.
pub(crate) fn tls_manager(files: &Certificates, address: &str) -> Wire {
    let mut command = std::process::Command::new(program("python"));
    command.current_dir(files.path("")).args(["-c", TLS_MANAGER, address]);
    Wire::command(&mut command).unwrap()
}

#[test]
#[ignore = "slow"]
fn netconf_client_accepts_the_call_of_each_new_leader_over_tls() {
    let (files, address) = (Certificates::new(), free_address());
    // The manager knows only the root, and the file has the chain in the wrong order.
    files.issue("middle", "ca", AUTHORITY, "");
    files.issue("server", "middle", SERVER, "");
    files.run("cat middle.crt server.key server.crt > server.pem");
    let mut cluster = Cluster::start_like(3, &calling_with_tls(&files, &address, ""));
    let mut manager = tls_manager(&files, &address);
    for _ in 0..2 {
        let caller = String::from_utf8(manager.until(b"\n").expect("a call")).unwrap();
        let leader = cluster.leader();
        assert_eq!(caller, format!("node-{leader} leader"));
        cluster.nodes[leader].agent.kill();
    }
}

#[test]
#[ignore = "slow"]
fn a_manager_that_does_not_authenticate_loses_the_connection() {
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [ssh, tls] = listeners.each_ref().map(|it| it.local_addr().unwrap().to_string());
    let files = Certificates::new();
    let more = format!("addresses = [{ssh:?}]\n[ssh]\nauth-timeout-s = 1\n{}", settings().file);
    let agent = Agent::start_with(calling_with_tls(&files, &tls, &more));
    for listener in listeners {
        let (mut call, _) = listener.accept().unwrap();
        call.set_read_timeout(Some(TIMEOUT)).unwrap();
        call.read_to_end(&mut Vec::new()).unwrap();
    }
    eventually("the reason", || agent.log().find("has not completed the handshake in time"));
}

/// Accepts three calls over TLS, and closes each session at once.
const BRIEF_MANAGER: &str = r#"
from netconf_client.connect import CallhomeManager
from netconf_client.ncclient import Manager
with CallhomeManager(bind_to="127.0.0.1", port=0) as calls:
    print(calls.server_socket.getsockname()[1], flush=True)
    for _ in range(3):
        Manager(calls.accept_one_tls(certfile="boss.pem", ca_certs="ca.crt")).close_session()
"#;

#[test]
#[ignore = "slow"]
fn the_pauses_do_not_grow_after_short_sessions() {
    let python = program("python");
    let files = Certificates::new();
    let mut command = std::process::Command::new(python);
    command.current_dir(files.path("")).args(["-c", BRIEF_MANAGER]);
    let mut manager = Wire::command(&mut command).unwrap();
    let port = String::from_utf8(manager.until(b"\n").expect("a port")).unwrap();
    let agent = Agent::start_with(calling_with_tls(&files, &format!("127.0.0.1:{port}"), ""));

    let calls = |pattern| crate::audit::count(&agent.log(), pattern);
    eventually("three calls", || (calls("the call has ended") >= 3).then_some(()));
    assert_eq!(calls("the call has ended | pause_s=1"), 3, "{}", agent.log());
}
