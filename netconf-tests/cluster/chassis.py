"""Takes the example chassis through failures and updates, while a host pings through it.

The arguments are the program `quorate`, and the number of rounds.
"""

import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

EXAMPLE = Path(__file__).resolve().parents[2] / "tools/chassis"
CARDS = ("card-a", "card-b")
FAR_HOST = "203.0.113.1"
TIMEOUT_S = 60

# Notes when each card programs the line card.
WATCHED_IP = """#!/bin/sh
[ -n "$CARD" ] && [ "$1" != netns ] || exec {ip} "$@"
echo "$CARD begins" >>{log}
{ip} "$@"
status=$?
echo "$CARD ends" >>{log}
exit $status
"""
# It runs in the office, with the configuration as its argument.
MANAGER = """import sys
from ncclient import manager
with manager.connect(host="198.51.100.10", username="admin", password="admin", hostkey_verify=False,
                     look_for_keys=False, allow_agent=False, timeout=30) as session:
    with session.locked("candidate"):
        session.edit_config(sys.argv[1], target="candidate")
        session.commit()
"""
ROUTE = """<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0">
<routing xmlns="urn:ietf:params:xml:ns:yang:ietf-routing"><control-plane-protocols><control-plane-protocol>
<type>static</type><name>main</name><static-routes>
<ipv4 xmlns="urn:ietf:params:xml:ns:yang:ietf-ipv4-unicast-routing">
<route xmlns:nc="urn:ietf:params:xml:ns:netconf:base:1.0" nc:operation="{operation}">
<destination-prefix>{prefix}</destination-prefix><next-hop><next-hop-address>{via}</next-hop-address></next-hop>
</route></ipv4></static-routes></control-plane-protocol></control-plane-protocols></routing></config>"""


def lab(*arguments, check=True):
    done = subprocess.run(
        [EXAMPLE / "lab", *arguments], capture_output=True, text=True, check=False, timeout=180
    )
    assert not (check and done.returncode), f"lab {arguments}: {done.stdout}{done.stderr}"
    return done


def eventually(what, condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not (result := condition()):
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.1)
    return result


def status(card):
    return json.loads(lab("on", card, "cluster", "status", "--json", check=False).stdout or "{}")


def alarms(card):
    return {alarm["id"] for alarm in status(card).get("alarm", [])}


def partner(card):
    return CARDS[1 - CARDS.index(card)]


def has_driver(card, presence):
    listed = status(card).get("application", [])
    return any(it["name"] == "driver" and it["presence"] == presence for it in listed)


def active_card():
    def find():
        leaders = [card for card in CARDS if status(card).get("leader") == card]
        return next((card for card in leaders if has_driver(card, "present")), None)

    return eventually("an active card", find)


def await_standby(card):
    def is_ready():
        is_armed = all(status(it).get("pair", {}).get("failover-possible") for it in CARDS)
        return is_armed and has_driver(card, "standby")

    eventually(f"{card} as the standby card", is_ready)


def kernel():
    """Returns what the line card has. Anything on the unused port is a leftover."""
    links = json.loads(lab("in", "line-card", "ip", "-json", "address").stdout)
    routes = json.loads(lab("in", "line-card", "ip", "-json", "route").stdout)

    def port(link):
        listed = [it for it in link["addr_info"] if it["family"] == "inet"]
        addresses = [f"{it['local']}/{it['prefixlen']}" for it in listed]
        return "UP" in link["flags"], link["txqlen"], addresses

    ports = {link["ifname"]: port(link) for link in links if link["ifname"] != "lo"}
    return ports, {it["dst"]: it["gateway"] for it in routes if it.get("protocol") == "static"}


def running(card):
    """Returns the same from running."""
    data = json.loads(lab("on", card, "export", "--format", "json").stdout)
    ports = {"port3": (False, 1000, [])}
    for it in data["ietf-interfaces:interfaces"]["interface"]:
        queue = next((value for name, value in it.items() if "example-chassis" in name), 1000)
        addresses = [f"{one['ip']}/{one['prefix-length']}" for one in it["ietf-ip:ipv4"]["address"]]
        ports[it["name"]] = it.get("enabled", True), queue, addresses

    (protocol,) = data["ietf-routing:routing"]["control-plane-protocols"]["control-plane-protocol"]
    routes = protocol["static-routes"]["ietf-ipv4-unicast-routing:ipv4"]["route"]
    return ports, {it["destination-prefix"]: it["next-hop"]["next-hop-address"] for it in routes}


def check_line_card(*allowed_alarms):
    card = active_card()
    eventually("the line card to equal running", lambda: kernel() == running(card))
    eventually(f"no alarms but {allowed_alarms}", lambda: alarms(card) <= set(allowed_alarms))
    ping = ("in", "left", "ping", "-c1", "-W1", FAR_HOST)
    eventually("forwarding", lambda: not lab(*ping, check=False).returncode)


def commit_route(prefix, via="10.0.2.2", operation="merge", *, check=True):
    config = ROUTE.format(prefix=prefix, via=via, operation=operation)
    return lab("in", "office", sys.executable, "-c", MANAGER, config, check=check)


@contextmanager
def no_packet_lost():
    command = [EXAMPLE / "lab", "in", "left", "ping", "-i0.01", FAR_HOST]
    with tempfile.TemporaryFile("w+") as output, subprocess.Popen(command, stdout=output) as ping:
        try:
            eventually("the first reply", lambda: os.fstat(output.fileno()).st_size)
            yield
        finally:
            ping.send_signal(signal.SIGINT)
            ping.wait()
        output.seek(0)
        sent, got = map(int, re.search(r"(\d+) packets transmitted, (\d+)", output.read()).groups())

    # The signal can come between a request and its reply.
    assert sent - got <= 1, f"{got} of {sent} packets have arrived"
    print(f"  {got} of {sent} packets")


def switch_over():
    old = active_card()
    lab("on", old, "cluster", "transfer-leadership", "--to", partner(old))
    eventually("the switchover", lambda: active_card() == partner(old))


def switchover_sweeps():
    lab(
        "in",
        "line-card",
        "ip",
        "route",
        "add",
        "192.0.2.64/26",
        "via",
        "10.0.2.2",
        "proto",
        "static",
    )
    lab("in", "line-card", "ip", "address", "add", "10.0.3.1/24", "dev", "port3")
    with no_packet_lost():
        switch_over()
        commit_route("192.0.2.0/26")
        assert "192.0.2.0/26" in kernel()[1]
        check_line_card()


def pulled_card(log):
    with no_packet_lost():
        old = active_card()
        lab("pull", old)
        note_crash(log, old)
        eventually("the failover", lambda: active_card() == partner(old))
        commit_route("192.0.2.0/26", operation="remove")
        check_line_card("no-partner")
        lab("insert", old)
        await_standby(old)


def killed_driver(log):
    with no_packet_lost():
        card = active_card()
        (process,) = [it["process"] for it in status(card)["application"]]
        os.kill(process, signal.SIGKILL)
        note_crash(log, card)
        eventually(
            "a new driver", lambda: status(card)["application"][0]["process"] not in (None, process)
        )
        check_line_card()
        await_standby(partner(active_card()))


def unreachable_route():
    with no_packet_lost():
        commit_route("192.0.2.128/26", via="10.9.9.9")
        for _ in range(2):
            card = active_card()
            eventually("the alarm", lambda it=card: "participant-failed" in alarms(it))
            assert "192.0.2.128/26" in lab("on", card, "applications", check=False).stdout
            lab("on", partner(card), "health", "--safe-to-stop")

            def is_hidden(active=card):
                command = "show operational routing | display set"
                return "192.0.2.128" not in lab("on", partner(active), "cli", command).stdout

            eventually("the standby card to omit the route", is_hidden)
            switch_over()
        commit_route("192.0.2.128/26", operation="remove")
        check_line_card()


def flapping_port():
    for state in "down", "up":
        lab("in", "line-card", "ip", "link", "set", "port2", state)
    check_line_card()


def restarted_line_card():
    lab("restart-line-card")
    check_line_card()


def build_firmware(folder, number):
    """Returns a firmware in which the leaf has a new name."""
    source = shutil.copytree(EXAMPLE, folder / f"source-{number}")
    for file, old, new in [
        ("example-chassis.yang", "queue-length", f"queue{number}"),
        ("initial.xml", "queue-length", f"queue{number}"),
        ("driver.c", "queue_length", f"queue{number}"),
        ("convert", "exec cat", f"exec sed -E 's/queue(-length|[0-9]+)/queue{number}/g'"),
    ]:
        (source / file).write_text((source / file).read_text().replace(old, new))
    lab("build", str(number), source)
    return str(number)


def try_firmware(firmware):
    """Lets the standby card carry the traffic with a new firmware. Returns that card."""
    new = partner(active_card())
    lab("boot", new, firmware)
    await_standby(new)
    switch_over()

    assert lab("on", new, "health").stdout == "ok\n"
    assert lab("on", new, "health", "--writes", check=False).returncode
    assert "finish the update" in commit_route("192.0.2.192/26", check=False).stderr
    check_line_card("application-on-trial", "models-differ")
    return new


def firmware_update(folder, number):
    firmware = build_firmware(folder, number)
    with no_packet_lost():
        new = try_firmware(firmware)
        switch_over()
        lab("boot", new, str(number - 1))
        await_standby(new)
        commit_route("192.0.2.0/26")
        check_line_card()

        old = partner(try_firmware(firmware))
        lab("on", old, "health", "--safe-to-stop")
        lab("boot", old, firmware)
        await_standby(old)
        eventually(
            "the switch",
            lambda: not lab("on", old, "cluster", "finish-upgrade", check=False).returncode,
        )
        check_line_card()
        await_standby(partner(active_card()))
        commit_route("192.0.2.0/26", operation="remove")
        check_line_card()


def power_cut(log):
    lost = active_card()
    lab("cut-power")
    lab("pull", lost)
    note_crash(log, lost)

    lab("insert", partner(lost))
    check_line_card("lone-start", "no-partner")
    assert "lone-start" in alarms(partner(lost))
    commit_route("192.0.2.0/26")

    with no_packet_lost():
        lab("insert", lost)
        await_standby(lost)
        check_line_card()


def note_crash(log, card):
    with log.open("a") as file:
        file.write(f"{card} ends\n")


def check_turns(log):
    steps = [line.split() for line in log.read_text().splitlines()]
    assert {card for card, _ in steps} == set(CARDS)
    for (card, step), (next_card, _) in itertools.pairwise(steps):
        assert step == "ends" or next_card == card, f"{next_card} has programmed beside {card}"


def run(folder, rounds):
    log = folder / "turns"
    (folder / "ip").write_text(WATCHED_IP.format(ip=shutil.which("ip"), log=log))
    (folder / "ip").chmod(0o755)
    os.environ["PATH"] = f"{folder}:{os.environ['PATH']}"

    lab("up")
    check_line_card()
    assert status("card-a")["cluster-name"] == "chassis"
    for number in range(2, rounds + 2):
        for step, *arguments in [
            (switchover_sweeps,),
            (pulled_card, log),
            (killed_driver, log),
            (unreachable_route,),
            (flapping_port,),
            (restarted_line_card,),
            (firmware_update, folder, number),
            (power_cut, log),
        ]:
            print(step.__name__, flush=True)
            step(*arguments)
            check_turns(log)


def main(program, rounds):
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    with tempfile.TemporaryDirectory() as folder:
        data = Path(folder) / f"chassis{os.getpid()}"
        os.environ.update(CHASSIS_DIR=str(data), CHASSIS_PROGRAM=str(Path(program).resolve()))
        try:
            run(Path(folder), int(rounds))
        except BaseException:
            for log in data.glob("card-?/log"):
                lines = [it for it in log.read_text().splitlines() if 'source="local"' not in it]
                print(f"---- {log} ----", *lines[-40:], sep="\n")
            raise
        finally:
            lab("down", check=False)


if __name__ == "__main__":
    main(*sys.argv[1:])
