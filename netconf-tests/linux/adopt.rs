//! `adopt` leaves the forwarding as it is.

use super::device::{ETH0, STATIC, commit, start, try_commit, warnings};

/// Prints the routes and addresses, without our mark and without what changes by itself.
const KERNEL: &str = "(ip route; ip route show table 7; ip -6 route; ip -oneline address) |
    grep -v fe80:: | sed -E 's/proto (113|0x71)|[0-9]+sec|tentative|linkdown//g'";

/// Each line has the arguments of `ip`, and after `=>` a text that `adopt` must print.
#[track_caller]
fn check(cases: &str) {
    let (_bridge, agent, mut device) = start(None);
    let cases = cases.lines().map(|line| line.split_once(" => ").unwrap_or((line, "")));
    for (arguments, _) in cases.clone() {
        device.sh(&format!("ip {arguments}"));
    }
    let before = device.sh(KERNEL);

    let output = device.adopt(&agent, "");
    for (_, expected) in cases {
        assert!(output.contains(expected), "{expected} in {output}");
    }
    assert!(!output.contains("the original of"), "{output}");

    // This commit and a start compare everything with the kernel.
    assert_eq!(warnings(&agent, &format!("set {ETH0} description uplink")), "");
    assert_eq!(device.sh(KERNEL), before);
    device.kill();
    device.start(&agent);
    assert_eq!(device.sh(KERNEL), before);
}

#[test]
#[ignore = "slow, needs namespaces"]
fn routes_keep_their_metric_and_their_link() {
    check(
        "route add default via 10.77.0.2 => Added route 0.0.0.0/0 via 10.77.0.2
         route add default via 10.77.0.3 metric 10 => metric 10: a prefix has one route
         route add default via fd77::2 => Added route ::/0 via fd77::2
         route add default via fd77::3 metric 600 proto bgp
         link add eth1 up type veth peer peer1
         link set peer1 up
         address add 10.77.0.9/24 dev eth1
         route add 10.1.0.0/16 via 10.77.0.2 dev eth1 => Added route 10.1.0.0/16
         route add 10.2.0.0/16 nexthop via 10.77.0.3 nexthop via 10.77.0.2 => Added route 10.2.0.0/16
         route add fd02::/16 nexthop via fd77::3 nexthop via fd77::2 => Added route fd02::/16
         route add 10.3.0.0/16 dev eth1 => Added route 10.3.0.0/16
         route add 10.4.0.0/16 via 10.3.0.1 => Added route 10.4.0.0/16
         route add unreachable fd05::/16 => Added route fd05::/16",
    );
}

#[test]
#[ignore = "slow, needs namespaces"]
fn routes_that_the_model_cannot_express_stay_and_are_named() {
    check(
        "route add 10.1.0.0/16 via 10.77.0.2 mtu 1300 => its `mtu`, `hoplimit` or options for TCP
         route add 10.2.0.0/16 via 10.77.0.2 src 10.77.0.1 => its `src`
         route add 10.3.0.0/16 via 192.0.2.2 dev eth0 onlink => its `onlink`
         route add 10.4.0.0/16 nexthop via 10.77.0.2 weight 3 nexthop via 10.77.0.3 => its `weight`
         route add 10.5.0.0/16 tos 0x10 via 10.77.0.2 => its `tos`
         route add 10.6.0.0/16 via inet6 fd77::2 => its gateway of another family
         route add 10.7.0.0/16 via 10.77.0.2 table 7 => its `table`
         route add throw 10.8.0.0/16 => its type
         route add 10.9.0.0/16 dev eth0 scope global => its `scope`
         route add 10.10.0.0/16 via 10.77.0.2 proto bgp
         route append 10.10.0.0/16 via 10.77.0.3 => the same prefix and metric
         nexthop add id 1 via 10.77.0.2 dev eth0
         route add 10.11.0.0/16 nhid 1 => its `nhid`
         route add 10.12.0.0/16 via 10.77.0.2 congctl reno => Left out route 10.12.0.0/16
         route add fd01::/16 via fd77::2 pref high => its `pref`
         route add fd02::/16 via fd77::2 expires 900 => its `expires`",
    );
}

#[test]
#[ignore = "slow, needs namespaces"]
fn addresses_that_the_model_cannot_express_stay_and_are_named() {
    check(
        "address add fe80::5/64 dev eth0 => fe80::5/64 of eth0: it is link-local
         address add 10.1.0.1 peer 10.1.0.2 dev eth0 => its `peer`
         address add 10.2.0.1/24 dev eth0 metric 70 => its `metric`
         address add 10.3.0.1/24 dev eth0 scope link => its `scope`
         address add 10.4.0.1/24 dev eth0 broadcast 10.4.0.7 => its `broadcast`
         address add 10.5.0.1/24 dev eth0 broadcast + label eth0:1 => Added address 10.5.0.1/24
         address add 10.5.0.1/16 dev eth0 => an address has one prefix length
         address add fd01::1/64 dev eth0 noprefixroute => its `noprefixroute`
         address add fd02::1/64 dev eth0 preferred_lft 0 => its `preferred_lft`
         address add fd03::1/64 dev eth0
         route del fd03::/64 => would come back
         address add fd04::1/128 dev lo => Added address fd04::1/128",
    );
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_rollback_is_announced_and_spares_what_was_set_by_hand_again() {
    let (_bridge, agent, device) = start(None);
    device.sh("ip route add default via 10.77.0.2 dev eth0 onlink");
    for flags in ["--dry-run", ""] {
        let output = device.adopt(&agent, flags);
        assert!(output.contains("A rollback") && !output.contains("Left out"), "{output}");
    }

    device.sh("ip address replace 10.77.0.1/24 dev eth0; ip route replace default via 10.77.0.2");
    commit(&agent, "rollback 1");
    device.sh("ip route get 203.0.113.1 | grep 'via 10.77.0.2 .*src 10.77.0.1'");
    assert_eq!(device.sh("ip -6 address show scope global"), "");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn an_equal_route_of_another_program_is_not_replaced_without_adopt() {
    let (_bridge, agent, device) = start(None);
    let set = format!("set {STATIC} ipv4 route 0.0.0.0/0");
    device.sh("ip route add default via 10.77.0.2");
    commit(&agent, &format!("{set} metric 0 next-hop next-hop-address 10.77.0.2"));

    let text = warnings(&agent, &format!("{set} next-hop next-hop-address 10.77.0.3"));
    assert!(text.contains("another program has one with the metric 0"), "{text}");
    commit(&agent, "rollback 1");
    commit(&agent, &format!("{set} metric 20"));
    assert_eq!(
        device.sh("ip route show default"),
        "default via 10.77.0.2 dev eth0 default via 10.77.0.2 dev eth0 proto 113 metric 20"
    );

    let ipv6 = format!("set {STATIC} ipv6 route ::/0 metric 0 next-hop next-hop-address fd77::2");
    assert!(try_commit(&agent, &ipv6).unwrap_err().contains("no metric 0"));
}
