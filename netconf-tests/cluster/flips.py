"""Flips three voters and three learners there and back while ncclient writes, and kills members.

It fails if an acknowledged write is lost. It only prints the pauses.

Arguments: PROGRAM
"""

import base64
import contextlib
import itertools
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import ncclient.transport.session
from ncclient import manager

PROGRAM = Path(sys.argv[1]).resolve()
STANDARD = Path(__file__).resolve().parents[2] / "yang/standard"
MODEL = 'module m { namespace "urn:m"; prefix m; leaf-list mark { type uint32; } }'
EDIT = (
    '<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0"><mark xmlns="urn:m">%d</mark></config>'
)
SITES = ["east", "west"]
LEARNER_TIMEOUT_S = 10

# ncclient looks for requests to send at this interval.
ncclient.transport.session.TICK = 0.005


def free_ports(count):
    with contextlib.ExitStack() as stack:
        servers = [
            stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)
        ]
        return [server.getsockname()[1] for server in servers]


class Member:
    def __init__(self, number, ports):
        self.name = f"n{number}"
        self.port = ports[-1 - number]
        Path(f"{self.name}.toml").write_text(f"""
            data-dir = "{self.name}"
            yang-dirs = ["yang", "{STANDARD}"]
            modules = ["m"]
            unix.path = "{self.name}.sock"
            ssh.listen = "127.0.0.1:{self.port}"
            users = [{{name = "ann", admin = true, authorized-keys-file = "ann.pub"}}]
            log.level = "error"
            [cluster]
            node-name = "{self.name}"
            site = "{SITES[number // 3 % 2]}"
            listen = "127.0.0.1:{ports[number]}"
            seeds = {[f"127.0.0.1:{port}" for port in ports[:3]]}
            secret-file = "secret"
            learner-timeout-s = {LEARNER_TIMEOUT_S}
        """)
        self.start()

    def start(self):
        self.process = subprocess.Popen([PROGRAM, "run", "--config", f"{self.name}.toml"])

    def kill(self):
        self.process.kill()
        self.process.wait()

    def until_ok(self, *words):
        """Repeats a command until it succeeds, and returns its output."""
        deadline = time.monotonic() + 60
        while (done := self.run(*words)).returncode != 0:
            assert time.monotonic() < deadline, done
            time.sleep(0.2)
        return done.stdout

    def run(self, *words):
        command = [PROGRAM, *words, "--socket", f"{self.name}.sock"]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def connect(self):
        login = {"username": "ann", "key_filename": "ann", "allow_agent": False}
        return manager.connect(host="127.0.0.1", port=self.port, hostkey_verify=False, **login)


def write(member, marks, writes, is_over):
    with member.connect() as session:
        while not is_over.is_set():
            mark, began = next(marks), time.monotonic()
            session.edit_config(EDIT % mark, target="running")
            writes.append((mark, time.monotonic() - began))


def flip(members, site, victim, delay_s):
    """The victim coordinates the flip, and is killed in the middle of it."""
    if victim:
        killer = threading.Timer(delay_s, victim.kill)
        killer.start()
        victim.run("cluster", "flip", "--to", site)
        killer.join()
        time.sleep(1)
        victim.start()

    members[2].until_ok("cluster", "flip", "--to", site)
    state = json.loads(members[2].until_ok("cluster", "status", "--json"))
    assert all(member["voting"] == (member["site"] == site) for member in state["member"]), state
    time.sleep(1)


def check(members):
    for member in members:
        member.until_ok("health", "--writes")

    marks, writes, is_over = itertools.count(), [], threading.Event()
    victims = [members[number] for number in (0, 3, 4, 1, 3, 0, 1, 4)]
    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        stack.callback(is_over.set)
        writers = [pool.submit(write, members[at], marks, writes, is_over) for at in (2, 5)]
        for title, series in ("8 flips", [None] * 8), ("8 flips with a kill", victims):
            first = len(writes)
            for turn, victim in enumerate(series, 1):
                flip(members, SITES[turn % 2], victim, 0.04 * turn)
            pause = max(seconds for _, seconds in writes[first:])
            print(f"{title}: {len(writes) - first} writes, longest pause {pause * 1000:.0f} ms")

    for writer in writers:
        writer.result()
    for member in members:
        stored = re.findall(
            r">(\d+)</mark>", member.until_ok("cli", "show configuration | display xml")
        )
        assert set(map(int, stored)) == {mark for mark, _ in writes}


@contextlib.contextmanager
def six_members():
    """Starts three seeds at east and three learners at west. The ports suffice for one more."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as cleanup:
        os.chdir(folder)
        os.umask(0o077)
        Path("yang").mkdir()
        Path("yang/m.yang").write_text(MODEL)
        Path("secret").write_bytes(base64.b64encode(os.urandom(32)))
        subprocess.run(["ssh-keygen", "-q", "-N", "", "-t", "ed25519", "-f", "ann"], check=True)

        ports = free_ports(14)
        members = [Member(number, ports) for number in range(6)]
        for member in members:
            cleanup.callback(member.kill)
        yield members, ports


if __name__ == "__main__":
    with six_members() as (cluster, _):
        check(cluster)
