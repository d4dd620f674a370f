//! RFC 6242, section 3: the start of NETCONF over SSH. `ssh.rs` tests the logins.

use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh};
use crate::support::eventually;
use crate::support::network::Network;
use crate::support::ssh::Client;
use std::net::Ipv4Addr;

fn settings(user: &str, ssh: Ssh) -> Settings {
    let file = format!("[[users]]\nname = \"{user}\"\npassword-hash = '{PASSWORD_HASH}'\n");
    Settings { file, ssh, ..Settings::default() }
}

#[test]
#[ignore = "needs namespaces"]
fn the_default_port_is_830() {
    let network = Network::new(1);
    let agent = Agent::start_with(Settings {
        runner: network.place(0).1,
        ..settings("ann", Ssh::AsInFile)
    });
    let is_opening = |line: &&str| line.contains("NETCONF is open");
    let line =
        eventually("the listener", || agent.log().lines().find(is_opening).map(str::to_owned));
    assert!(line.split([' ', ',', '"']).any(|word| word.ends_with("0.0.0.0:830")), "{line}");
}

/// The agent refuses either the account or its login.
#[test]
fn a_name_that_xml_cannot_represent_gets_no_session() {
    for (last, is_valid) in [('n', true), ('\u{1}', false), ('\u{fffe}', false)] {
        let agent = Agent::try_start(settings(&format!("an\\u{:04x}", u32::from(last)), Ssh::On));
        let logs_in = agent.is_ok_and(|agent| {
            Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST)
                .password(&format!("an{last}"), PASSWORD)
        });
        assert_eq!(logs_in, is_valid, "{last:?}");
    }
}
