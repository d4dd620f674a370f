//! Virtual links, DHCP, metrics and adoption. Not every kernel has VLANs and bonds, so `virtual/box.py`
//! tests those.

use super::device::{Device, ETH0, STATIC, commit, operational, start, try_commit, warnings};
use crate::support::agent::Agent;
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::socket::{self, await_listed};

const BRIDGE: &str = "interfaces interface br0";

/// Lets changes go on while `quorate-linux` does not run.
fn release_checks(agent: &Agent) {
    await_listed(agent, "linux-checks", "presence", "absent".into());
    assert_eq!(socket::command(agent, &["applications", "--release", "linux-checks"]).0, 0);
}

#[test]
#[ignore = "slow, needs namespaces"]
fn the_commit_and_an_alarm_name_what_waits() {
    let (_bridge, agent, device) = start(None);
    let text = warnings(
        &agent,
        &format!(
            "set interfaces interface eht0 type ethernetCsmacd
             set interfaces interface v5 type l2vlan
             set {STATIC} ipv4 route 10.9.0.0/16 next-hop next-hop-address 198.51.100.9"
        ),
    );
    let route = "route 10.9.0.0/16: the next hop is out of reach";
    for expected in ["eht0: there is no such link", "`vlan` with parent and id is not set", route] {
        assert!(text.contains(expected), "{text}");
    }

    commit(&agent, "delete interfaces interface v5");
    device.sh("ip link add name peer0 up type veth peer eht0");
    let alarm = format!("major linux: * ({route}; not applied: *)\n*");
    await_alarm(&agent, "participant-failed", &alarm);
    device.sh("ip address add 198.51.100.1/24 dev eht0");
    await_no_alarm(&agent, "participant-failed");

    // The alarm also comes without a commit.
    device.sh("ip address flush dev eht0");
    await_alarm(&agent, "participant-failed", &alarm);
    assert_eq!(warnings(&agent, "delete routing"), "");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn ping_crosses_a_bridge_that_ends_with_its_configuration() {
    let (bridge, agent, mut device) = start(None);
    Device::new(&bridge, bridge.outside).sh("ip address add 192.0.2.254/24 dev eth0");
    device.sh("ip link add name foreign type bridge");
    let commands = format!(
        "set {BRIDGE} type bridge ipv4 address 192.0.2.1 prefix-length 24; set {ETH0} master br0
         set interfaces interface foreign type bridge bridge stp true"
    );

    for crashes in [false, true] {
        assert_eq!(warnings(&agent, &commands), "");
        device.until("ping -c1 -W1 192.0.2.254");
        device.sh("ip -details link show foreign | grep 'stp_state 1'");
        assert!(operational(&agent, "/interfaces", None).raw.contains(">br0</master>"));

        if crashes {
            device.kill();
            release_checks(&agent);
        }
        crate::support::eventually("the deletion", || try_commit(&agent, "delete interfaces").ok());
        if crashes {
            device.start(&agent);
        }
        device
            .sh("! ip link show br0 || exit 1; ip -details link show foreign | grep 'stp_state 0'");
        commit(&agent, &format!("set {ETH0} type ethernetCsmacd"));
    }

    for (command, reason) in [
        (format!("set {ETH0} master eth0"), "its own master"),
        (format!("set {ETH0} master br7"), "br7"),
        (format!("set {BRIDGE} type bridge master eth0"), "must have the type bridge"),
        (format!("set {BRIDGE} type bridge vlan id 5 parent eth0"), "needs the type l2vlan"),
    ] {
        let error = try_commit(&agent, &command).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
#[ignore = "slow, needs namespaces"]
fn routes_of_others_return_with_their_link_also_after_a_crash() {
    let (_bridge, agent, mut device) = start(None);
    device.sh("ip route add default via 10.77.0.2; ip route add 10.3.0.0/16 dev eth0 proto static
               ip route add 10.4.0.0/16 via 10.3.0.1 table 7 proto dhcp; ip route add default via fd77::2");
    let routes = "ip route; ip route show table 7; ip -6 route show default";
    let before = device.sh(routes);

    for crashes in [false, true] {
        commit(&agent, &format!("set {ETH0} enabled false"));
        assert_eq!(device.sh("ip route"), "");
        if crashes {
            device.kill();
            device.start(&agent);
        }
        commit(&agent, "rollback 1");
        device.until("ip link show eth0 | grep 'state UP'; ! ip route | grep linkdown");
        assert_eq!(device.sh(routes), before);
    }

    // A route that its owner deletes stays away.
    device.sh("ip route del default");
    commit(&agent, &format!("set {ETH0} description uplink"));
    assert_eq!(device.sh("ip route show default"), "");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_route_has_only_its_newest_metric() {
    let (_bridge, agent, mut device) = start(None);
    let set = |metric: u32| {
        format!(
            "set {STATIC} ipv4 route 10.9.0.0/16 metric {metric} next-hop next-hop-address 10.77.0.2
             set {STATIC} ipv6 route fd09::/16 metric {metric} next-hop next-hop-address fd77::2"
        )
    };
    let metrics = "(ip route show proto 113; ip -6 route show proto 113) | grep -o 'metric [0-9]*'";

    for metric in [700, 20] {
        commit(&agent, &set(metric));
        assert_eq!(device.sh(metrics), format!("metric {metric} metric {metric}"));
    }
    device.kill();
    crate::support::eventually("a commit", || try_commit(&agent, &set(900)).ok());
    device.start(&agent);
    assert_eq!(device.sh(metrics), "metric 900 metric 900");

    commit(&agent, "delete routing");
    assert_eq!(device.sh("ip route show proto 113; ip -6 route show proto 113"), "");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn dnsmasq_gives_a_lease_that_outlasts_a_crash() {
    let (bridge, agent, mut device) = start(None);
    let mut server = Device::new(&bridge, bridge.outside);
    server.serve_dhcp("10.77.0.53");
    device.sh("ip -4 address flush dev eth0");

    let text = warnings(&agent, &format!("set {ETH0} ipv4 dhcp true"));
    assert!(text.contains("eth0: there is no lease from DHCP yet"), "{text}");
    let leased =
        "ip address | grep '10.77.0.100/24.*dynamic'; ip route | grep 'default via 10.77.0.'";
    device.until(leased);
    await_no_alarm(&agent, "participant-failed");
    let learned = operational(&agent, "//address[ip='10.77.0.100']", Some("learned"));
    assert!(learned.raw.contains(">24</prefix-length>"), "{}", learned.raw);

    // Each client has a packet socket, at least while it looks for a server.
    server.kill();
    device.kill();
    device.start(&agent);
    device.sh(leased);
    device.until("[ $(tail -n +2 /proc/net/packet | wc -l) = 1 ]");

    commit(&agent, &format!("delete {ETH0} ipv4 dhcp"));
    assert_eq!(device.sh("ip route; ip -4 address show eth0; tail -n +2 /proc/net/packet"), "");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_lease_brings_its_classless_routes_and_its_mtu() {
    let (bridge, agent, device) = start(None);
    let mut server = Device::new(&bridge, bridge.outside);
    let routes =
        "classless-static-route,10.5.0.0/16,10.77.0.8,10.6.0.0/24,0.0.0.0,0.0.0.0/0,10.77.0.9";
    server.serve_dhcp_with(&[routes, "mtu,1400"]);
    let mtu = || device.sh("ip link show eth0 | grep -o 'mtu [0-9]*'");

    commit(&agent, &format!("set {ETH0} ipv4 dhcp true"));
    device.until("ip route show proto 114 | grep default");
    await_no_alarm(&agent, "participant-failed");
    assert_eq!(
        device.sh("ip route show proto 114 | sed 's/ metric.*//'"),
        "default via 10.77.0.9 dev eth0 10.5.0.0/16 via 10.77.0.8 dev eth0 10.6.0.0/24 dev eth0 scope link"
    );
    assert_eq!(mtu(), "mtu 1400");

    commit(&agent, &format!("set {ETH0} ipv4 mtu 1450"));
    assert_eq!(mtu(), "mtu 1450");
    commit(&agent, &format!("delete {ETH0} ipv4"));
    assert_eq!(
        (mtu(), device.sh("ip route show proto 114")),
        ("mtu 1500".to_owned(), String::new())
    );
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_lease_keeps_ipv6_and_can_route_through_its_own_address() {
    let (bridge, agent, device) = start(None);
    let mut server = Device::new(&bridge, bridge.outside);
    server.serve_dhcp_with(&["classless-static-route,10.5.0.0/16,10.77.0.100", "mtu,576"]);
    device.sh("ip address add 2001:db8::5/64 dev eth0 nodad");

    commit(&agent, &format!("set {ETH0} ipv4 dhcp true"));
    device.until("ip route show proto 114 | grep '10.5.0.0/16 dev eth0 scope link'");
    await_no_alarm(&agent, "participant-failed");

    let link = device.sh("ip address show eth0");
    assert!(link.contains("mtu 1500") && link.contains("2001:db8::5"), "{link}");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn the_commit_names_an_address_that_cannot_work() {
    let (bridge, agent, device) = start(None);
    Device::new(&bridge, bridge.outside).sh("ip address add 2001:db8::7/64 dev eth0 nodad");
    let address = |ip| format!("{ETH0} ipv6 address {ip}");

    let text = warnings(&agent, &format!("set {} prefix-length 64", address("2001:db8::7")));
    assert!(text.contains("2001:db8::7/64 of eth0: it is a duplicate"), "{text}");
    let other = format!(
        "delete {}; set {} prefix-length 64",
        address("2001:db8::7"),
        address("2001:db8::8")
    );
    assert_eq!(warnings(&agent, &other), "");
    assert_eq!(device.sh("ip address show scope global tentative"), "");

    let text = warnings(&agent, &format!("set {BRIDGE} type bridge; set {ETH0} master br0"));
    assert!(
        text.contains("2001:db8::8/64 of eth0: a port gets no traffic, so give it to br0"),
        "{text}"
    );
    assert_eq!(warnings(&agent, &format!("delete {ETH0} master")), "");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_commit_says_that_the_application_has_not_attached_since_the_start() {
    let (_bridge, mut agent, mut device) = start(None);
    device.kill();
    agent.crash();
    release_checks(&agent);

    let text = warnings(&agent, &format!("set {ETH0} description early"));
    assert!(text.contains("have not applied the change: linux\n"), "{text}");
    assert!(text.contains("linux is not attached"), "{text}");
    await_alarm(&agent, "application-behind", "minor linux: *\n*\n*");

    device.start(&agent);
    await_no_alarm(&agent, "application-behind");
    device.sh("ip link show eth0 | grep 'alias early'");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_lease_does_not_replace_the_default_route_of_another_program() {
    let (bridge, agent, device) = start(None);
    let mut server = Device::new(&bridge, bridge.outside);
    server.serve_dhcp("10.77.0.53");
    device.sh("index=$(ip -oneline link show eth0 | cut -d : -f 1)
               ip route add default via 10.77.0.9 metric $((1000 + index))");

    commit(&agent, &format!("set {ETH0} ipv4 dhcp true"));
    device.until("ip route show proto 114 | grep default");
    device.sh("ip route | grep 'default via 10.77.0.9'");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn adopted_addresses_and_routes_come_back_without_their_first_owner() {
    let (_bridge, agent, device) = start(None);
    commit(&agent, "delete interfaces");
    device.sh("ip link add name br0 up type bridge; ip link add name peer0 up type veth peer port0
               ip link set port0 up master br0; ip address add 192.0.2.1/24 dev br0
               ip address add 198.51.100.7/24 dev eth0 valid_lft 600 preferred_lft 600
               ip route add default via 10.77.0.2 metric 100; ip route add default via 192.0.2.2 metric 200
               ip route add blackhole 10.5.0.0/16; ip route add default via fe80::9 dev eth0");

    assert!(device.adopt(&agent, "--dry-run").contains("Would add address 192.0.2.1/24 of br0"));
    assert!(!agent.session().read("running").contains("br0"));
    let output = device.adopt(&agent, "");
    for expected in ["Added route 0.0.0.0/0", "Left out address 198.51.100.7/24", "metric 200"] {
        assert!(output.contains(expected), "{output}");
    }
    assert_eq!(warnings(&agent, &format!("set {ETH0} description uplink")), "");
    assert!(device.adopt(&agent, "").contains("There is nothing to add."));

    // The originals now follow the configuration.
    commit(&agent, &format!("delete {STATIC} ipv4 route 10.5.0.0/16"));
    assert_eq!(device.sh("ip route show 10.5.0.0/16"), "");
    commit(
        &agent,
        &format!("set {STATIC} ipv4 route 10.5.0.0/16 next-hop special-next-hop blackhole"),
    );
    commit(
        &agent,
        &format!("set {STATIC} ipv4 route 0.0.0.0/0 next-hop next-hop-address 10.77.0.3"),
    );
    device.sh("ip route get 203.0.113.1 | grep 'via 10.77.0.3'");
    commit(
        &agent,
        &format!("set {STATIC} ipv4 route 0.0.0.0/0 next-hop next-hop-address 10.77.0.2"),
    );
    commit(&agent, &format!("delete {ETH0} ipv6 address fd77::1"));
    assert_eq!(device.sh("ip address | grep fd77::1 || true"), "");
    commit(&agent, &format!("set {ETH0} ipv6 address fd77::1 prefix-length 64"));
    commit(&agent, &format!("delete {BRIDGE} ipv4 address 192.0.2.1"));
    assert_eq!(device.sh("ip address | grep 192.0.2.1/ || true"), "");
    commit(&agent, &format!("set {BRIDGE} ipv4 address 192.0.2.1 prefix-length 24"));

    device.sh("ip link del br0; ip route flush proto boot; ip -6 route flush proto boot
               ip address flush dev eth0 scope global");
    device.until(
        "ip link show port0 | grep 'master br0'; ip address | grep 192.0.2.1/24; ip address | grep fd77::1/64
         ip route | grep 'default via 10.77.0.2 .*metric 100'; ip route | grep blackhole
         ip -6 route | grep 'default via fe80::9'",
    );
}
