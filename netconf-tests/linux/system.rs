//! DNS, NTP, the clock and restarts. The commands of systemd are mocks, in a mount namespace with an
//! empty /run. `virtual/box.py` has the real ones.

use super::device::{Device, ETH0, cli, commit, start, try_commit, warnings};
use crate::support::eventually;

const MOCKS: &str = r#"
mkdir -p /run/bin /run/systemd/system
touch /run/systemd/system/systemd-resolved.service /run/systemd/system/systemd-timesyncd.service
for name in systemctl timedatectl systemd-run; do
    printf '#!/bin/sh\necho %s "$@" >>/run/calls\n' $name | install /dev/stdin /run/bin/$name
done
# The application must need no other program, because small systems have few.
ln -s "$(command -v setpriv)" /run/bin
PATH=/run/bin"#;

const RESOLVER: &str = "systemd/resolved.conf.d/quorate.conf";
const SET_CLOCK: &str = "request set-current-datetime current-datetime 2030-01-01T01:00:00+01:00";

#[test]
#[ignore = "slow, needs namespaces"]
fn the_daemons_get_their_settings_until_these_are_deleted() {
    let (_bridge, agent, device) = start(Some(MOCKS.to_owned()));
    let called =
        |command: &str| device.runtime_file("calls").unwrap().ends_with(&format!("{command}\n"));
    assert_eq!(device.runtime_file("calls"), None);

    let text = warnings(
        &agent,
        "edit system; set dns-resolver search [ lab.example example.com ]
         set dns-resolver server b udp-and-tcp address 192.0.2.53
         set dns-resolver server a udp-and-tcp address 2001:db8::53
         set ntp server a udp address 192.0.2.123; set ntp server b prefer true udp address ntp.example",
    );
    assert_eq!(text, "");
    let resolver =
        "[Resolve]\nDNS=\nDNS=192.0.2.53 2001:db8::53\nDomains=\nDomains=lab.example example.com\n";
    assert_eq!(device.runtime_file(RESOLVER).unwrap(), resolver);
    let timesyncd = || device.runtime_file("systemd/timesyncd.conf.d/quorate.conf");
    assert!(timesyncd().unwrap().contains("NTP=ntp.example 192.0.2.123\n"));
    assert!(called("systemctl restart systemd-timesyncd"));
    assert!(cli(&agent, SET_CLOCK).unwrap_err().contains("[ntp-active]"));

    commit(&agent, "set system ntp enabled false");
    assert!(called("systemctl stop systemd-timesyncd"));
    cli(&agent, SET_CLOCK).unwrap();
    assert!(called("timedatectl set-time @1893456000"));
    cli(&agent, "request system-restart").unwrap();
    assert!(called("systemctl reboot"));

    commit(&agent, "delete system");
    assert_eq!((device.runtime_file(RESOLVER), timesyncd()), (None, None));
    let error =
        try_commit(&agent, "set system clock timezone-name ../../../etc/passwd").unwrap_err();
    assert!(error.contains("has no time zone"), "{error}");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn name_servers_come_from_dhcp_unless_some_are_configured() {
    let (bridge, agent, device) = start(Some(MOCKS.to_owned()));
    let mut server = Device::new(&bridge, bridge.outside);
    server.serve_dhcp("10.77.0.53");
    let has = |text: &str| device.runtime_file(RESOLVER).filter(|file| file.contains(text));

    commit(&agent, &format!("set {ETH0} ipv4 dhcp true"));
    eventually("the leased server", || has("DNS=10.77.0.53\n"));
    commit(&agent, "set system dns-resolver server a udp-and-tcp address 192.0.2.53");
    assert!(has("DNS=192.0.2.53\n").is_some());
}

#[test]
#[ignore = "slow, needs namespaces"]
fn without_its_flag_the_application_leaves_the_machine_alone() {
    let (_bridge, agent, _device) = start(None);
    for command in
        ["ntp enabled true", "dns-resolver search example.com", "clock timezone-name UTC"]
    {
        let error = try_commit(&agent, &format!("set system {command}")).unwrap_err();
        assert!(error.contains("without --systemd"), "{error}");
    }
}

/// Checks the error of an rpc whose command runs this script.
#[track_caller]
fn check_failure(script: &str, expected: &str) {
    let mocks = format!("{MOCKS}\necho '{script}' >>/run/bin/timedatectl");
    let (_bridge, agent, _device) = start(Some(mocks));

    let error = cli(&agent, SET_CLOCK).unwrap_err();
    assert!(error.contains(expected), "{error}");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_failed_command_gives_its_reason() {
    check_failure("echo no bus >&2; exit 3", "(exit status: 3): no bus");
}

mod long {
    #[test]
    #[ignore = "it waits for 20 seconds: `tools/check --long` runs it"]
    fn a_command_that_hangs_is_ended() {
        super::check_failure("exec /bin/sleep 100", "has not ended within 20 seconds");
    }
}
