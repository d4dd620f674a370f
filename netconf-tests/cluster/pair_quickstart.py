"""Runs the commands that `tools/quickstart --pair` prints. The argument is the program."""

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
PAIRED = "active, failover possible.*standby|standby.*active, failover possible"


class Pair:
    def __init__(self, directory):
        self.output = directory / "output"
        self.seen = 0
        settings = {"QUICKSTART_PROGRAM": str(PROGRAM), "QUICKSTART_PAIR_DIR": str(directory)}
        with self.output.open("w") as output:
            self.process = subprocess.Popen(
                [QUICKSTART, "--pair"], stdout=output, env=os.environ | settings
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


def check_second_run(pair):
    pair.await_line(PAIRED)
    socket = pair.output.with_name("card-b") / "netconf.sock"
    shown = subprocess.check_output([PROGRAM, "cli", "--socket", socket, "show configuration"])
    assert b"after the crash" in shown, shown


with tempfile.TemporaryDirectory() as place:
    for steps in (check, check_second_run):
        started = Pair(Path(place))
        try:
            steps(started)
        finally:
            started.process.terminate()
            started.process.wait()
