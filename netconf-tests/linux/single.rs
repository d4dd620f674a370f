//! One device. Others have given its `eth0` the addresses 10.77.0.1/24 and fd77::1/64.

use super::device::{Device, ETH0, STATIC, add_models, commit, operational, try_commit};
use crate::support::agent::{Agent, Settings};
use crate::support::bridge::Bridge;
use crate::support::socket::{await_listed, command};

/// Prints everything that the application can change.
const KERNEL: &str = "hostname; ip link show eth0 | grep -E -o 'mtu [0-9]+|alias.*|,UP'; ip -brief address show scope global | cut -c 30-
    ip route; ip -6 route show proto 113; ip neigh show nud permanent | sort
    cd /proc/sys/net; grep . ipv4/conf/eth0/forwarding ipv4/conf/eth0/promote* ipv6/conf/eth0/mtu ipv6/conf/eth0/dad*";

fn start() -> (Bridge, Agent, Device) {
    super::device::start(None)
}

fn everything() -> String {
    format!(
        "set system hostname edge
         edit {ETH0}; set type ethernetCsmacd description uplink
         set ipv4 mtu 1400 forwarding true; set ipv6 mtu 1300 dup-addr-detect-transmits 0
         set ipv4 address 192.0.2.1 prefix-length 24; set ipv4 address 10.77.0.1 prefix-length 24
         set ipv6 address 2001:db8::1 prefix-length 64
         set ipv4 neighbor 192.0.2.9 link-layer-address 02:00:00:00:00:09
         top; edit {STATIC}
         set ipv4 route 0.0.0.0/0 next-hop next-hop-address 192.0.2.9
         set ipv4 route 10.1.0.7/16 next-hop special-next-hop blackhole
         set ipv4 route 10.2.0.0/16 next-hop next-hop-address 10.3.0.1
         set ipv4 route 10.3.0.0/16 next-hop outgoing-interface eth0
         set ipv6 route ::/0 next-hop next-hop-address fe80::9%eth0
         set ipv6 route fd01::/16 next-hop next-hop-list next-hop a next-hop-address 2001:db8::a
         set ipv6 route fd01::/16 next-hop next-hop-list next-hop b next-hop-address 2001:db8::b
         set ipv6 route fd01::/16 next-hop next-hop-list next-hop c next-hop-address 2001:db8:1::c"
    )
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_deletion_leaves_the_kernel_as_others_had_set_it_also_after_a_crash() {
    let (_bridge, agent, mut device) = start();
    device.sh("ip route add default via 10.77.0.2; ip neigh add 10.77.0.9 lladdr 02:00:00:00:00:01 dev eth0");
    let before = device.sh(KERNEL);
    for crashes in [false, true] {
        commit(&agent, &everything());
        let kernel = device.sh(KERNEL);
        for expected in [
            "edge ,UP mtu 1400 alias uplink",
            "192.0.2.1/24",
            "2001:db8::1/64",
            "default via 10.77.0.2 dev eth0 default via 192.0.2.9 dev eth0 proto 113 metric 50",
            "blackhole 10.1.0.0/16",
            "10.2.0.0/16 via 10.3.0.1",
            "default via fe80::9 dev eth0",
            "nexthop via 2001:db8::a",
            "nexthop via 2001:db8::b",
            "192.0.2.9 dev eth0 lladdr 02:00:00:00:00:09",
            "forwarding:1",
            "mtu:1300",
            "dad_transmits:0",
        ] {
            assert!(kernel.contains(expected), "{expected} in {kernel}");
        }
        assert!(operational(&agent, "/", None).raw.contains("<special-next-hop>blackhole"));
        if crashes {
            device.kill();
            await_listed(&agent, "linux-checks", "presence", "absent".into());
            assert_eq!(command(&agent, &["applications", "--release", "linux-checks"]).0, 0);
        }
        commit(&agent, "delete interfaces; delete routing; delete system");
        if crashes {
            device.start(&agent);
        }
        assert_eq!(device.sh(KERNEL), before);
    }
}

#[test]
#[ignore = "slow, needs namespaces"]
fn what_the_kernel_drops_comes_back() {
    let (_bridge, agent, device) = start();
    commit(&agent, &everything());
    let complete = "[ $(ip route show proto 113 | wc -l) = 4 ]; ip -6 route | grep db8::b; ip neigh | grep PERMANENT
        grep 1300 /proc/sys/net/ipv6/conf/eth0/mtu";
    commit(&agent, &format!("set {ETH0} enabled false"));
    commit(&agent, &format!("delete {ETH0} enabled"));
    device.sh("ip address | grep fd77::1");
    let replacement = "ip link del eth0; ip link add peer0 up type veth peer eth0";
    for fault in [
        "true",
        "ip link set eth0 down; ip link set eth0 up",
        "ip route del default",
        "ip neigh del 192.0.2.9 dev eth0",
        "ip address del 192.0.2.1/24 dev eth0",
        replacement,
    ] {
        device.sh(fault);
        device.until(complete);
    }
}

#[test]
#[ignore = "slow, needs namespaces"]
fn later_changes_of_others_stay() {
    let (_bridge, agent, device) = start();
    commit(&agent, &everything());
    device.sh("ip address add 192.0.2.2/24 dev eth0; ip link set eth0 mtu 1450; ip route add 10.9.0.0/16 dev eth0 metric 50");
    commit(
        &agent,
        &format!("set {STATIC} ipv4 route 10.9.0.0/16 next-hop special-next-hop prohibit"),
    );
    assert!(
        await_listed(&agent, "linux", "presence", "present".into())
            .to_string()
            .contains("another program")
    );
    commit(&agent, "delete interfaces; delete routing");
    device.sh("ip address | grep 192.0.2.2/24; ip link | grep 'mtu 1450'; ip route | grep '10.9.0.0/16 dev eth0'");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn operational_has_the_origins_and_lacks_what_is_not_applied() {
    let (_bridge, agent, device) = start();
    commit(&agent, &format!("set {ETH0} ipv4 address 192.0.2.1 prefix-length 24; set interfaces interface eth9 type ethernetCsmacd
                             set {STATIC} ipv4 route 10.9.0.0/16 next-hop next-hop-address 198.51.100.9"));
    let has = |xpath: &str, origin| !operational(&agent, xpath, origin).data().children.is_empty();
    assert!(!has("/interfaces/interface[name='eth9'] | //static-routes/ipv4/route", None));
    device.sh("ip address add 198.51.100.1/24 dev eth0 valid_lft 600 preferred_lft 600; ping -c1 10.77.0.2");
    for (xpath, expected) in [
        ("interface[name='lo']/type", "system"),
        ("address[ip='127.0.0.1']", "system"),
        ("address[ip='10.77.0.1']", "system"),
        ("address[ip='192.0.2.1']", "intended"),
        ("address[ip='198.51.100.1']", "learned"),
        ("neighbor[ip='10.77.0.2']", "learned"),
        ("hostname[.='factory']", "system"),
    ] {
        for origin in ["system", "intended", "learned"] {
            assert_eq!(
                has(&format!("//{xpath}"), Some(origin)),
                origin == expected,
                "{xpath} {origin}"
            );
        }
    }
    assert!(has(
        "/interfaces/interface[name='eth0'][oper-status='up']/statistics[in-octets > 0]",
        None
    ));
    device.until("ip route | grep 10.9.0.0");
    assert!(has("/routing/ribs/rib/routes/route[destination-prefix='10.9.0.0/16']/active", None));
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_pulled_cable_is_a_notification() {
    let (bridge, agent, device) = start();
    crate::support::eventually("the first push", || {
        operational(&agent, "/interfaces", None).raw.contains("discontinuity-time").then_some(())
    });
    let mut session = agent.session().subscribed("<filter><link-change/></filter>");
    bridge.plug(0, false);
    let text = session.notification().text();
    assert!(
        text.starts_with("link-change{name=eth0 admin-status=up") && text.ends_with("down}"),
        "{text}"
    );
    assert!(operational(&agent, "/interfaces", None).raw.contains("<last-change>"));
    device.sh("ip link del eth0");
    while !session.notification().text().contains("not-present") {}
    assert!(!operational(&agent, "/interfaces", None).raw.contains("eth0"));
}

#[test]
#[ignore = "slow, needs namespaces"]
fn what_the_kernel_cannot_take_is_refused() {
    let (_bridge, agent, _device) = start();
    for (command, reason) in [
        ("eth0 type ppp", "eth0 has the type iana-if-type:ethernetCsmacd"),
        ("GigabitEthernet0/1 type ethernetCsmacd", "1 to 15 bytes"),
        ("eth0 ipv6 mtu 9000", "set ipv4/mtu, too"),
        ("eth0 ipv4 enabled false", "cannot disable IPv4"),
        ("eth0 ipv4 neighbor 10.0.0.1 link-layer-address 02:00", "must have 6 bytes"),
        ("eth0 ipv6 address ff02::1 prefix-length 64", "cannot be the address"),
    ] {
        let error = try_commit(&agent, &format!("set interfaces interface {command}")).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
#[ignore = "slow, needs namespaces"]
fn routes_follow_their_gateway_to_another_link() {
    let (_bridge, agent, device) = start();
    device.sh("ip link add peer1 up type veth peer eth1");
    commit(&agent, &everything());
    commit(&agent, &format!("delete {ETH0} ipv4 address 192.0.2.1; delete {ETH0} ipv6
             set {STATIC} ipv6 route fd01::/16 next-hop next-hop-list next-hop c next-hop-address 2001:db8::a
             edit interfaces interface eth1; set type ethernetCsmacd
             set ipv4 address 192.0.2.1 prefix-length 24; set ipv6 address 2001:db8::1 prefix-length 64"));
    device.sh("ip route | grep 'via 192.0.2.9 dev eth1'; ip -6 route | grep 'db8::a dev eth1'; grep 1400 /proc/sys/net/ipv6/conf/eth0/mtu");
    commit(&agent, &format!("delete {STATIC} ipv4 route 10.3.0.0/16"));
    assert_eq!(device.sh("ip route show 10.2.0.0/16"), "");
    let error = try_commit(
        &agent,
        &format!("set {STATIC} ipv6 route ::/0 next-hop next-hop-address fe80::1"),
    )
    .unwrap_err();
    assert!(error.contains("needs outgoing-interface"), "{error}");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_member_starts_before_it_has_its_address_and_keeps_its_name() {
    let bridge = Bridge::new(1);
    let mut device = Device::new(&bridge, 0);
    let file = "[cluster]\nlisten = '192.0.2.1:8830'\n[monitor]\nlisten = '[2001:db8::1]:8831'\n"
        .to_owned();
    let mut settings = Settings { file, runner: device.runner(), ..Settings::default() };
    add_models(&mut settings);
    let mut agent = Agent::stopped(settings);
    agent.spawn();
    crate::support::eventually("a cluster", || {
        (command(&agent, &["cluster", "init", "--name", "lab"]).0 == 0).then_some(())
    });
    device.start(&agent);
    commit(&agent, &everything());
    device.until("bash -c 'echo >/dev/tcp/192.0.2.1/8830 >/dev/tcp/2001:db8::1/8831'");
    agent.crash();
    let (_, status) = command(&agent, &["cluster", "status"]);
    assert!(status.contains("factory") && !status.contains("edge"), "{status}");
}
