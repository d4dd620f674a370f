"""ncclient writes through takeovers on the pair and the cluster of the quickstart.

The argument is the program. The script needs root, because it cuts links in a network namespace.
"""

import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from ncclient import manager

QUICKSTART = Path(__file__).resolve().parents[2] / "tools/quickstart"
PROGRAM = Path(sys.argv[1]).resolve()
PORTS = {"n1": 8831, "n2": 8832, "n3": 8833, "card-a": 8834, "card-b": 8835}
# All members have one address, so the firewall knows the lone one by the group of its process.
LONE_GROUP = 4711
INTERFACE = """<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0">
    <interfaces xmlns="urn:ietf:params:xml:ns:yang:ietf-interfaces"><interface><name>{}</name>
    <type xmlns:t="urn:ietf:params:xml:ns:yang:iana-if-type">t:ethernetCsmacd</type>
    </interface></interfaces></config>"""


def await_text(read, pattern):
    deadline = time.monotonic() + 120
    while not (found := re.search(pattern, text := read())):
        assert time.monotonic() < deadline, f"no {pattern} in {text}"
        time.sleep(0.2)
    return found


class Site:
    def __init__(self, flag, directory, members):
        self.directory = directory
        self.members = members
        *self.others, self.lone = members
        self.written = 0
        self.starts = []
        self.environment = os.environ | {
            "QUICKSTART_PROGRAM": str(PROGRAM),
            "QUICKSTART_PAIR_DIR": str(directory),
            "QUICKSTART_CLUSTER_DIR": str(directory),
        }
        self.output = directory / "output"
        with self.output.open("w") as output:
            self.process = subprocess.Popen([QUICKSTART, flag], stdout=output, env=self.environment)

    def operate(self, flag, member):
        return subprocess.Popen(
            [QUICKSTART, flag, member],
            env=self.environment,
            group=LONE_GROUP if member == self.lone else None,
            stdout=subprocess.DEVNULL,
        )

    def start(self, member):
        # The script waits until the member serves, which may need the next steps.
        self.starts.append(self.operate("--start", member))

    def stop(self, member):
        assert self.operate("--stop", member).wait() == 0

    def command(self, member, words):
        socket = self.directory / member / "netconf.sock"
        line = [PROGRAM, "cluster", *words.split(), "--socket", socket]
        done = subprocess.run(line, capture_output=True, text=True, check=False)
        return f"{done.stdout}{done.stderr}exit {done.returncode}"

    def await_status(self, member, pattern):
        return await_text(lambda: self.command(member, "status"), pattern)

    def await_health(self):
        for member in self.members:
            self.await_status(member, "exit 0")

    def follow_advice(self, member, command):
        words = self.await_status(member, f"quorate cluster ({command}.*?)( --yes)?\n")[1]
        await_text(lambda: self.command(member, f"{words} --yes"), "exit 0")

    def cut(self):
        rules = f"""table ip cut {{ chain out {{ type filter hook output priority 0
            tcp dport {PORTS[self.lone]} drop
            meta skgid {LONE_GROUP} tcp dport 8831-8835 drop; }}; }}"""
        subprocess.run(["nft", "-f", "-"], input=rules + "\n", text=True, check=True)

    def connect(self, member):
        self.await_status(member, "ready, in sync")
        printed = self.output.read_text()
        return manager.connect(
            host="127.0.0.1",
            port=int(re.search(rf"{member} +ssh -p (\d+)", printed)[1]),
            username="admin",
            password=re.search(r"Password: (\S+)", printed)[1],
            hostkey_verify=False,
            allow_agent=False,
            look_for_keys=False,
        )

    def write(self, member, count):
        names = {f"w{self.written + number}" for number in range(count)}
        self.written += count
        with self.connect(member) as session:
            for name in names:
                session.edit_config(INTERFACE.format(name), target="running")
        return names

    def check_served(self, members, expected):
        for member in members:
            with self.connect(member) as session:
                served = re.findall(r"<name>(w\d+)<", session.get_config("running").data_xml)
            assert set(served) == expected, (member, set(served) ^ expected)

    def meet(self, of_others, of_lone):
        """Repairs the link under writes, and adds these to the two sets."""
        subprocess.run(["nft", "delete table ip cut"], check=True)
        of_others |= self.write(self.others[0], 20)
        of_lone |= self.write(self.lone, 20)

        for member in self.members:
            self.await_status(member, "(?s)second-cluster, critical.*exit 5")
        self.check_served(self.others, of_others)
        self.check_served([self.lone], of_lone)

    def choose(self, losers, expected):
        for member in losers:
            self.follow_advice(member, "rejoin")
        self.await_health()
        self.check_served(self.members, expected)
        for start in self.starts:
            start.wait()


def take_over_beside_the_live_side(site, shared):
    site.stop(site.lone)
    site.cut()
    site.start(site.lone)
    site.follow_advice(site.lone, "takeover")

    live = shared | site.write(site.others[0], 100)
    site.meet(live, shared | site.write(site.lone, 1))
    site.choose([site.lone], live)
    return live


def boot_the_lost_side_before_its_link(site, shared):
    for member in reversed(site.members):
        site.stop(member)
    site.cut()
    site.start(site.lone)
    site.follow_advice(site.lone, "takeover")
    live = shared | site.write(site.lone, 10)

    for member in site.others:
        site.start(member)
    site.meet(shared | site.write(site.others[0], 1), live)
    site.choose(site.others, live)


if len(sys.argv) == 2:
    os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv, "in-namespace"])

subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
for flag, names in [("--pair", ["card-a", "card-b"]), ("--cluster", ["n1", "n2", "n3"])]:
    with tempfile.TemporaryDirectory() as place:
        started = Site(flag, Path(place), names)
        try:
            await_text(started.output.read_text, "active, failover possible|cluster is ready")
            started.await_health()
            kept = take_over_beside_the_live_side(started, started.write(names[0], 1))
            boot_the_lost_side_before_its_link(started, kept)
            print(f"{flag}: {started.written} writes, each served by the side that took it")
        finally:
            started.process.terminate()
            started.process.wait()
