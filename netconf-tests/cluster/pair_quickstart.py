"""Runs the commands that `tools/quickstart --pair` prints. The argument is the program."""

import contextlib
import itertools
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from ncclient import NCClientError, manager

QUICKSTART = Path(__file__).resolve().parents[2] / "tools/quickstart"
PROGRAM = Path(sys.argv[1]).resolve()
PAIRED = "active, failover possible.*standby|standby.*active, failover possible"
NEW_INTERFACE = """<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0">
    <interfaces xmlns="urn:ietf:params:xml:ns:yang:ietf-interfaces"><interface><name>new%d</name>
    <type xmlns:t="urn:ietf:params:xml:ns:yang:iana-if-type">t:other</type>
    </interface></interfaces></config>"""


class Pair:
    def __init__(self, directory):
        self.output = directory / "output"
        self.seen = 0
        settings = {"QUICKSTART_PROGRAM": str(PROGRAM), "QUICKSTART_PAIR_DIR": str(directory)}
        self.environment = os.environ | settings
        with self.output.open("w") as output:
            self.process = subprocess.Popen(
                [QUICKSTART, "--pair"], stdout=output, env=self.environment
            )

    def printed(self, pattern):
        return re.search(pattern, self.output.read_text())[1]

    def await_line(self, pattern):
        deadline = time.monotonic() + 120
        while not (found := re.compile(pattern).search(self.output.read_text(), self.seen)):
            assert self.process.poll() is None, self.output.read_text()
            assert time.monotonic() < deadline, f"no {pattern} in {self.output.read_text()}"
            time.sleep(0.1)
        self.seen = found.end()

    def run(self, words):
        subprocess.run(self.printed(f"\n  (.* {words}.*)"), shell=True, check=True, timeout=120)

    def operate(self, option, card):
        subprocess.run([QUICKSTART, option, card], env=self.environment, check=True, timeout=120)

    def connect(self, card):
        return manager.connect(
            host="127.0.0.1",
            port=int(self.printed(rf"{card} +ssh -p (\d+)")),
            username="admin",
            password=self.printed(r"Password: (\S+)"),
            hostkey_verify=False,
            allow_agent=False,
            look_for_keys=False,
        )


def describe(session, text):
    config = f"""<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0">
        <interfaces xmlns="urn:ietf:params:xml:ns:yang:ietf-interfaces"><interface>
        <name>eth0</name><description>{text}</description></interface></interfaces></config>"""
    session.edit_config(config, target="running")


def check(pair):
    pair.await_line(PAIRED)
    pair.run("cluster status")

    with pair.connect("card-b") as session:
        pair.run("--stop card-a")
        pair.await_line("card-a: off +card-b: active, no failover")
        describe(session, "after the stop")
    pair.run("--start card-a")
    pair.await_line(PAIRED)
    assert "reset by" not in pair.output.read_text()

    with pair.connect("card-a") as session:
        assert "after the stop" in session.get_config("running").data_xml
        pair.run("--crash card-b")
        pair.await_line("card-b: reset by the fence")
        describe(session, "after the crash")
    pair.await_line(PAIRED)

    pair.run("cluster test-fence")
    pair.await_line("card-b: reset by the fence")
    pair.await_line(PAIRED)


def add_interfaces(pair, acknowledged, is_over):
    numbers = itertools.count()
    for card in itertools.cycle(["card-a", "card-b"]):
        # The card may be off. A write without an ok may or may not take effect.
        with contextlib.suppress(NCClientError, OSError), pair.connect(card) as session:
            while not is_over.wait(0.05):
                number = next(numbers)
                session.edit_config(NEW_INTERFACE % number, target="running")
                acknowledged.append(number)

        if is_over.wait(0.2):
            return


def pull_cards_under_writes(pair):
    """Pulls and inserts each card. The pair must then survive a crash of the other one."""
    acknowledged, is_over = [], threading.Event()
    writer = threading.Thread(
        target=add_interfaces, args=[pair, acknowledged, is_over], daemon=True
    )

    def await_writes():
        count, deadline = len(acknowledged), time.monotonic() + 30
        while len(acknowledged) < count + 5:
            assert time.monotonic() < deadline, "nobody can write"
            time.sleep(0.1)

    pair.await_line(PAIRED)
    writer.start()
    for pulled, other in itertools.permutations(["card-a", "card-b"]):
        for _ in range(2):
            pair.operate("--stop", pulled)
            pair.await_line(f"{pulled}: off")
            await_writes()
            pair.operate("--start", pulled)
            pair.await_line(PAIRED)

        pair.operate("--crash", other)
        pair.await_line(f"{other}: reset by the fence")
        await_writes()
        pair.await_line(PAIRED)

    is_over.set()
    writer.join()
    for card in "card-a", "card-b":
        with pair.connect(card) as session:
            stored = re.findall(r"<name>new(\d+)<", session.get_config("running").data_xml)
        assert set(acknowledged) <= set(map(int, stored)), card


def check_second_run(pair):
    pair.await_line(PAIRED)
    socket = pair.output.with_name("card-b") / "netconf.sock"
    shown = subprocess.check_output([PROGRAM, "cli", "--socket", socket, "show configuration"])
    assert b"after the crash" in shown, shown


with tempfile.TemporaryDirectory() as place:
    for steps in (check, check_second_run, pull_cards_under_writes):
        started = Pair(Path(place))
        try:
            steps(started)
        finally:
            started.process.terminate()
            started.process.wait()
