//! RFC 8071: the agent connects to its manager.

use crate::interop::program;
use crate::support::access::settings;
use crate::support::agent::{Agent, PASSWORD, Settings, Ssh};
use crate::support::cluster::{Cluster, free_address};
use crate::support::eventually;
use std::io::Read;
use std::net::{TcpListener, TcpStream};

fn calling(managers: &[String]) -> Settings {
    let file = format!("{}[call-home]\naddresses = {managers:?}\n", settings().file);
    Settings { file, ssh: Ssh::Off, ..settings() }
}

/// Waits for a call with ncclient, and prints the name and the role of the member.
const MANAGER: &str = r#"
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
fn ncclient_accepts_the_call_of_each_new_leader() {
    let Some(python) = program("python") else { return };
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
fn the_pauses_between_calls_grow() {
    let agent = Agent::start_with(calling(&[free_address()]));
    eventually("three attempts", || agent.log().contains("pause_s=4").then_some(()));
    assert_eq!(agent.log().matches("could not call home").count(), 3);
}

#[test]
fn a_manager_that_hangs_up_or_does_not_answer_is_reported() {
    let [rude, silent] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    // The kernel ignores further calls while the queue of a listener is full.
    rustix::net::listen(&silent, 0).unwrap();
    let _waiting = TcpStream::connect(silent.local_addr().unwrap()).unwrap();
    let agent = Agent::start_with(calling(
        &[&rude, &silent].map(|it| it.local_addr().unwrap().to_string()),
    ));
    drop(rude.accept());
    for line in ["the call has ended", "timed out"] {
        eventually(line, || agent.log().contains(line).then_some(()));
    }
}
