"""Runs quorate-linux of the package $1 with its unit, Debian's kernel and the daemons of systemd."""

import re
import shlex
import sys

from guest import ROOT, eventually, guest

MANUAL = (ROOT / "src/docs/linux.md").read_text()
SETTINGS = re.findall(r"^(yang-dirs|modules|features)( = .*)$", MANUAL, re.MULTILINE)

INSTALL = "dpkg --install /input/*.deb\n" + "".join(
    f"sed --in-place 's|^{name}.*|{name}{value}|' /etc/quorate/quorate.toml\n"
    for name, value in SETTINGS
)

# The other ends of port0 and port1 are bonded, too. Behind VLAN 7 is a DHCP server.
NEIGHBOUR = """
ip netns add far
for number in 0 1; do ip link add port$number type veth peer end$number netns far; done
ip -n far link add name both up type bond mode 802.3ad miimon 100
for number in 0 1; do ip -n far link set end$number master both; done
ip -n far link add link both name tagged up type vlan id 7
ip -n far address add 192.0.2.2/24 dev tagged
systemd-run ip netns exec far dnsmasq --keep-in-foreground --port=0 --no-ping \\
    --dhcp-range=192.0.2.100,192.0.2.100,5m --dhcp-option=option:dns-server,192.0.2.53
"""

LINKS = """
edit interfaces
set interface bond1 type ieee8023adLag
set interface port0 type ethernetCsmacd master bond1
set interface port1 type ethernetCsmacd master bond1
set interface v7 type l2vlan master br0 vlan parent bond1 id 7
set interface br0 type bridge ipv4 dhcp true
set interface lo1 type softwareLoopback ipv4 address 203.0.113.1 prefix-length 32
"""

SYSTEM = """
edit system
set clock timezone-name Asia/Tokyo
set dns-resolver search lab.example
set dns-resolver server a udp-and-tcp address 192.0.2.54
set ntp server a udp address 192.0.2.123
"""

PING = "ping -c 1 -W 2 192.0.2.2"


def cli(box, commands):
    return box.run(f"echo {shlex.quote(commands)} | quorate cli")


def commit(box, commands):
    return cli(box, f"configure\n{commands}\ncommit")


def until(box, command):
    eventually(command, lambda: box.succeeds(command), 180)


def await_application(box):
    until(box, "test $(quorate applications | grep --count '^linux.* present') = 5")


def creates_links(box):
    box.run(NEIGHBOUR)
    commit(box, LINKS)
    until(box, PING)
    box.run(
        "ip address show lo1 | grep 203.0.113.1; grep 'Slave Interface: port1' /proc/net/bonding/bond1"
    )
    until(box, "resolvectl dns | grep 'Global: 192.0.2.53'")
    until(box, "quorate cli <<<'show alarms' | grep 'No alarms'")

    # These properties need new links.
    commit(
        box,
        "edit interfaces; set interface v7 vlan id 8; set interface bond1 bond mode active-backup",
    )
    box.run("ip -details link show v7 | grep 'id 8'; grep active-backup /proc/net/bonding/bond1")
    assert not box.succeeds(PING)
    commit(box, "rollback 1")
    until(box, PING)


def applies_the_system(box):
    assert "warning" not in commit(box, SYSTEM)
    box.run("resolvectl dns | grep 'Global: 192.0.2.54'; resolvectl domain | grep lab.example")
    box.run("timedatectl show-timesync | grep SystemNTPServers=192.0.2.123; date | grep JST")

    commit(box, "set system ntp enabled false; set system clock timezone-utc-offset 120")
    cli(box, "request set-current-datetime current-datetime 2031-05-01T00:00:00Z")
    box.run("date +%F%z | grep 2031-05-01+0200")


def restarts(box):
    boot = box.run("cat /proc/sys/kernel/random/boot_id")
    cli(box, "request system-restart")
    box.await_reboot(boot)

    await_application(box)
    box.run(NEIGHBOUR)
    until(box, PING)
    box.run("resolvectl dns | grep 'Global: 192.0.2.54'; ! systemctl is-active systemd-timesyncd")


def leaves_nothing(box):
    assert "warning" not in commit(box, "delete interfaces; delete system")
    assert not re.search("bond1|br0|v7|lo1", box.run("ip link"))
    box.run("date | grep UTC; systemctl is-active systemd-timesyncd")
    until(box, "! resolvectl dns | grep 192.0.2")


with guest([sys.argv[1]]) as machine:
    machine.run(INSTALL + "systemctl restart quorate; systemctl enable --now quorate-linux")
    await_application(machine)
    for step in (creates_links, applies_the_system, restarts, leaves_nothing):
        step(machine)
        print("ok:", step.__name__)
