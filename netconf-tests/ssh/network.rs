//! Several addresses, and peers that disappear. The agents run in network namespaces.

use super::Keys;
use crate::support::agent::{Agent, Settings, Ssh};
use crate::support::network::Network;
use crate::support::session::{Session, Speaks};
use crate::support::wire::Wire;
use std::process::Command;

fn settings(keys: &Keys, listen: &str) -> Settings {
    let file = format!(
        "[ssh]\nlisten = {listen}\n[[users]]\nname = 'u'\nadmin = true\nauthorized-keys = [{:?}]",
        keys.public("ed25519")
    );
    Settings { file, ssh: Ssh::AsInFile, ..Settings::default() }
}

fn session(namespace: &str, keys: &Keys, address: &str) -> Session {
    let mut command = Command::new("ip");
    command.args(["netns", "exec", namespace, "ssh", "-q", "-Fnone", "-oIdentityAgent=none"]);
    command.args([
        "-oBatchMode=yes",
        "-oStrictHostKeyChecking=no",
        "-oUserKnownHostsFile=/dev/null",
    ]);
    let (host, port) = address.rsplit_once(':').unwrap();
    command.arg("-i").arg(keys.private("ed25519")).args(["-lu", "-p", port, "-s", host, "netconf"]);
    Session::open(Wire::command(&mut command).expect("ssh"), Speaks::Base11)
}

#[test]
#[ignore = "slow, needs namespaces"]
fn the_server_listens_on_all_addresses_of_a_list() {
    let network = Network::new(1);
    let keys = Keys::new();
    let settings = settings(&keys, "['[::]:830', '0.0.0.0:830', '127.0.0.1:22', '127.0.0.1:22']");
    let _agent = Agent::start_with(Settings { runner: network.place(0).1, ..settings });
    for address in ["127.0.0.1:830", "::1:830", "127.0.0.1:22"] {
        session(&network.of(0), &keys, address).close();
    }
}

#[test]
#[ignore = "slow"]
fn a_wrong_list_of_addresses_is_refused_with_its_line() {
    let keys = Keys::new();
    for list in ["['off', '127.0.0.1:0']", "[830]", "['127.0.0.1:0', 'x']"] {
        let log = Agent::try_start(settings(&keys, list)).err().expect("a refusal").log;
        assert!(log.contains("quorate.toml:2: ssh.listen: "), "{log}");
    }
}

mod long {
    use super::{Agent, Keys, Network, Settings, session, settings};
    use std::time::{Duration, Instant};

    /// One connection is silent. On the other one, a notification is on its way.
    #[test]
    #[ignore = "takes a minute: `tools/check --long` runs it"]
    fn dead_peers_lose_their_locks() {
        let network = Network::new(2);
        let keys = Keys::new();
        let settings = settings(&keys, "'10.77.0.1:830'");
        let agent = Agent::start_with(Settings { runner: network.place(0).1, ..settings });
        let locks =
            ["running", "candidate"].map(|it| format!("<lock><target><{it}/></target></lock>"));
        let mut peers = [(); 2].map(|()| session(&network.of(1), &keys, "10.77.0.1:830"));
        peers.iter_mut().zip(&locks).for_each(|(peer, lock)| peer.ok(lock));
        peers[1]
            .ok("<create-subscription xmlns='urn:ietf:params:xml:ns:netconf:notification:1.0'/>");
        network.isolate(&[1]);
        let cut = Instant::now();
        let mut local = agent.session();
        for lock in &locks {
            local.request(lock).fails_with("lock-denied");
        }
        for lock in &locks {
            while !local.request(lock).is_ok() {
                assert!(cut.elapsed() < Duration::from_secs(90), "{lock}");
                std::thread::sleep(Duration::from_millis(500));
            }
        }
    }
}
