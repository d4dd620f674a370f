"""Random large requests go through all front ends, while the kernel limits each agent to its budget.

Each must succeed or be refused for its size, no agent may be killed, and each must start again with
its data. This needs root. Arguments: PROGRAM [SEED [REQUESTS [MEMBERS]]]
"""

import base64
import contextlib
import json
import logging
import random
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from pygnmi.client import gNMIclient, gNMIException

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "tools/benchmarks"))
from bench_bodies import xml_of
from bench_budget import BUDGET_MIB, READ, capped
from bench_device import Client, Device
from bench_rows import Failed, free_port

PROGRAM = Path(sys.argv[1]).resolve()
FOR_SIZE = re.compile("memory|too-big|MiB|line is longer")


def interface(number, change):
    address = {"ip": f"10.{number >> 8}.{number & 255}.1", "prefix-length": change % 32}
    ipv4 = {"mtu": 1000 + change, "address": [address]}
    return {"name": f"eth{number}", "description": f"link {number} of {change}", "ipv4": ipv4}


def rule(number, change):
    return {"id": number, "config": {"id": number, "label": f"{number}", "port": [change]}}


# The list in each container, about how many entries fill running, and the function for an entry.
SHAPES = {
    "flat": ("e", 80_000, lambda number, change: {"k": number, "v": str(change)}),
    "nested": ("interface", 26_000, interface),
    "rules": ("rule", 24_000, rule),
    "values": ("v", 120_000, lambda number, change: number + change * 10_000),
    "texts": ("text", 5, lambda number, change: {"k": number, "v": f"{change:04}" * 2**18}),
}


class Member(Device):
    def __init__(self, directory, cluster):
        self.port, self.peak = free_port(), 0
        hashed = subprocess.check_output([PROGRAM, "hash-password"], input="secret", text=True)
        settings = (
            f"memory-mib = {BUDGET_MIB}\nhttp.listen = '127.0.0.1:{self.port}'\n{cluster}\n"
            f"[[users]]\nname = 'admin'\nadmin = true\npassword-hash = '{hashed.strip()}'\n"
        )
        super().__init__(PROGRAM, directory, settings)

    def start(self):
        places = ["--config", "quorate.toml", "--data-dir", self.data, "--unix", self.socket]
        models = ["--yang-dir", HERE.parent / "yang", "--module", "shapes"]
        self.spawn([*self.runner, PROGRAM, "run", "--ssh", "off", *places, *models])

    def wait(self):
        command = [PROGRAM, "health", "--writes", "--socket", self.socket]
        self.wait_until(
            "ready",
            lambda: not subprocess.run(command, check=False, capture_output=True).returncode,
        )

    def command(self, *words):
        command = [PROGRAM, *words, "--socket", self.socket]
        done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=120)
        if done.returncode != 0:
            raise Failed(done.stderr)

    def call(self, operation):
        with Client(self) as client:
            return client.call(operation)


def xml(top, content):
    return xml_of(top, content).replace(">", ' xmlns="urn:shapes">', 1)


def edit(member, target, config):
    member.call(f"<edit-config><target><{target}/></target><config>{config}</config></edit-config>")


def merge(member, top, content):
    edit(member, "running", xml(top, content))


def replace(member, top, content):
    source = f"<source><config>{xml(top, content)}</config></source>"
    member.call(f"<copy-config><target><running/></target>{source}</copy-config>")


def candidate(member, top, content):
    edit(member, "candidate", xml(top, content))


def commit(member, top, content):
    member.call("<discard-changes/>")
    candidate(member, top, content)
    member.call("<commit/>")


def restconf(member, top, content):
    form, body = random.choice(
        [("json", json.dumps({f"shapes:{top}": content})), ("xml", xml(top, content))]
    )
    command = ["curl", "-skS", "--fail-with-body", "-u", "admin:secret", "--data-binary", "@-"]
    command += ["-X", "PUT", "-H", f"Content-Type: application/yang-data+{form}", "--http1.1"]
    command += [f"https://127.0.0.1:{member.port}/restconf/data/shapes:{top}"]
    done = subprocess.run(
        command, check=False, input=body, capture_output=True, text=True, timeout=120
    )
    if done.returncode != 0:
        raise Failed(done.stdout + done.stderr)


def gnmi(member, top, content):
    login = {"username": "admin", "password": "secret", "path_cert": str(member.data / "https.crt")}
    with gNMIclient(("127.0.0.1", member.port), **login) as client:
        client.set(update=[(f"/shapes:{top}", content)], encoding="json_ietf")


def load(member, top, content):
    file = member.directory / "file"
    file.write_text(random.choice([json.dumps({f"shapes:{top}": content}), xml(top, content)]))
    member.command("import", file)


def ask(member, attach, method, path, value):
    """Attaches as an application, and replaces a node."""
    edits = {"edits": [{"op": "replace", "path": path, "value": value}]}
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(str(member.applications))
        lines = connection.makefile()
        for name, params in ("attach", {"protocol": 3, **attach}), (method, edits):
            request = {"jsonrpc": "2.0", "id": 1, "method": name, "params": params}
            with contextlib.suppress(BrokenPipeError):
                connection.sendall(json.dumps(request).encode() + b"\n")
            if '"result"' not in (answer := lines.readline()):
                raise Failed(answer or "no answer")


def application(member, top, content):
    ask(member, {"application": "writer"}, "edit", f"/shapes:{top}", content)


def push_state(member, _, content):
    number = int(content["e"][0]["v"])
    leases = {"e": [{"k": number * 100_000 + it["k"]} for it in content["e"]]}
    offer = {"application": f"dhcp-{number}", "replicated-states": ["/shapes:leases"]}
    ask(member, offer, "state", "/shapes:leases", leases)


def read_state(member, *_):
    member.call('<get><filter><leases xmlns="urn:shapes"/></filter></get>')


def rollback(member, *_):
    member.command("cli", "configure; rollback 1; compare | count; commit")


def restart(member, *_):
    before = member.call(READ)
    member.stop(random.choice([signal.SIGKILL, signal.SIGTERM]))
    member.start()
    member.wait()
    assert member.call(READ) == before


def own_export(member, *_):
    file = member.directory / random.choice(["export.xml", "export.json"])
    file.unlink(missing_ok=True)
    member.command("export", file)
    member.command("import", file)


WRITES = [merge, merge, replace, candidate, commit, restconf, gnmi, load, application]
ACTIONS = [*WRITES, rollback, restart, own_export]


def watch(members, is_over):
    while not is_over.wait(0.01):
        for member in members:
            with contextlib.suppress(OSError, AttributeError, Failed):
                member.peak = max(member.peak, member.memory("RssAnon"))


def attempt(members, action, top, count, change):
    """Returns whether the request was accepted."""
    name, _, entry = SHAPES[top]
    content = {name: [entry(number, change) for number in range(count)]}
    member, began, refusal = random.choice(members), time.monotonic(), ""
    try:
        action(member, top, content)
    except (Failed, OSError, gNMIException) as error:
        refusal = " ".join(re.sub("<.*?>", " ", str(error)).split())

    peaks = [it.peak >> 20 for it in members]
    what = f"{change} {action.__name__} of {count} {top} at {member.directory.name}"
    print(f"{what}: {time.monotonic() - began:.1f} s, {peaks} MiB {refusal[:170]}", flush=True)
    for it in members:
        it.peak = 0
        it.wait()

    assert not refusal or FOR_SIZE.search(refusal) or action is rollback, refusal
    assert not refusal or action not in (restart, own_export), refusal
    return not refusal


def check(directory, size, requests):
    (directory / "secret").write_bytes(base64.b64encode(random.randbytes(32)))
    (directory / "secret").chmod(0o600)
    seeds = [f"127.0.0.1:{free_port()}" for _ in range(size)]

    with contextlib.ExitStack() as stack:
        members = []
        for number, address in enumerate(seeds):
            cluster = (
                f"[cluster]\nnode-name = 'n{number}'\n"
                f"listen = '{address}'\nseeds = {seeds}\nsecret-file = '../secret'\n"
                "round-trip-ms = 200"
            )
            member = Member(directory / f"n{number}", cluster if size > 1 else "")
            stack.enter_context(capped(member))
            assert member.runner, "the limit needs root, and control groups"
            member.start()
            members.append(member)
        for member in members:
            member.wait()

        is_over = threading.Event()
        stack.callback(is_over.set)
        threading.Thread(target=watch, args=(members, is_over)).start()

        accepted = 0
        for change in range(requests):
            # Several requests with one shape change all entries of a full list.
            if change % 6 == 0:
                top, action, part = random.choice(list(SHAPES)), replace, 0.9
            else:
                action, part = random.choice(ACTIONS), random.choice([0.3, 0.6, 0.9, 0.9, 2, 5])
            accepted += attempt(members, action, top, int(part * SHAPES[top][1]), change)
        assert accepted > requests / 3, accepted

        attempt(members, replace, "flat", 1, 0)
        for number in range(14):
            attempt(members, push_state, "flat", 30_000, number)
        attempt(members, read_state, "flat", 0, 0)


def check_revocation_list(directory):
    """An agent starts with a list of 50,000 revoked certificates."""
    line = "R\t400101000000Z\t200101000000Z,keyCompromise\t{:032X}\tunknown\t/CN=client\n"
    (directory / "index").write_text("".join(line.format(2**126 + it) for it in range(50_000)))
    (directory / "ca.cnf").write_text("[ca]\ndatabase = index\ndefault_md = sha256\n")
    for command in (
        "req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout ca.key -out ca.crt",
        "ca -config ca.cnf -name ca -gencrl -crldays 9 -cert ca.crt -keyfile ca.key -out ca.crl",
    ):
        subprocess.run(
            ["openssl", *command.split()], cwd=directory, check=True, capture_output=True
        )

    member = Member(
        directory, "http.client-authorities = 'ca.crt'\nhttp.revocation-lists = 'ca.crl'"
    )
    with capped(member):
        member.start()
        member.wait()
        restconf(member, "values", {"v": [1]})
        print(f"with the revocation list: {member.memory('RssAnon') >> 20} MiB")


def main(seed=1, requests=120, size=None):
    logging.disable()
    with tempfile.TemporaryDirectory() as directory:
        check_revocation_list(Path(directory))

    for members in [size] if size else [1, 3]:
        random.seed(seed)
        with tempfile.TemporaryDirectory() as directory:
            check(Path(directory), members, requests)


if __name__ == "__main__":
    main(*map(int, sys.argv[2:]))
