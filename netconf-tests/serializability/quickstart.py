"""ncclient makes confirmed commits on `tools/quickstart --cluster`, while pygnmi writes the same entries.

Each request gives all entries one description, so a reader must never see two. The argument is the program.
"""

import collections
import itertools
import logging
import os
import random
import re
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from pathlib import Path
from types import SimpleNamespace

from client import PATIENCE_S, TEMPORARY
from members import patiently
from ncclient import manager
from ncclient.operations import RPCError
from pygnmi.client import gNMIclient, gNMIException
from with_netconf import Netconf

QUICKSTART = Path(__file__).resolve().parents[2] / "tools/quickstart"
NAMES = [f"race{number}" for number in range(150)]
ETHERNET = "iana-if-type:ethernetCsmacd"
DURATION_S = 15
EVENTS = ("confirmed", "cancelled", "set", "read")
EVENTS_MIN = 10


class Clients:
    def __init__(self, directory, password):
        self.directory = directory
        self.login = {"username": "admin", "password": password}
        self.counts = collections.Counter()
        self.last_read = "nothing"
        self.stop = threading.Event()

    def netconf(self, member):
        return manager.connect(
            host="127.0.0.1",
            port=8300 + member,
            hostkey_verify=False,
            allow_agent=False,
            look_for_keys=False,
            manager_params={"timeout": PATIENCE_S},
            **self.login,
        )

    def commit_with_ncclient(self):
        while not self.stop.is_set():
            try:
                # After an error, the end of the session cancels its pending commit.
                with self.netconf(1) as session:
                    while not self.stop.wait(random.uniform(0, 0.1)):
                        self.commit_once(session)
            except RPCError as error:
                expect_temporary(error)
                self.counts["failed commit"] += 1

    def wait_for_other_writer(self, is_ahead):
        """Keeps one writer from winning all races on a slow machine."""
        while is_ahead() and not self.stop.is_set():
            time.sleep(0.01)

    def commits(self):
        return self.counts["confirmed"] + self.counts["cancelled"]

    def commit_once(self, session):
        self.wait_for_other_writer(lambda: self.commits() > self.counts["set"])

        session.discard_changes()
        session.edit_config(config(f"ncclient {time.monotonic()}"), target="candidate")
        session.commit(confirmed=True)

        if self.counts["confirmed"] <= self.counts["cancelled"]:
            session.commit()
            self.counts["confirmed"] += 1
        else:
            session.cancel_commit()
            self.counts["cancelled"] += 1

    def set_with_pygnmi(self):
        certificate = str(self.directory / "n2/data/https.crt")
        settings = {"path_cert": certificate, "gnmi_timeout": PATIENCE_S, **self.login}

        with gNMIclient(("127.0.0.1", 8445), **settings) as client:
            while not self.stop.is_set():
                self.set_once(client)

    def set_once(self, client):
        self.wait_for_other_writer(lambda: self.counts["set"] > 20 * (self.commits() + 1))

        # Most Sets equal running when they begin. They must still overwrite a concurrent change.
        description = self.last_read if random.random() < 0.8 else f"pygnmi {time.monotonic()}"
        value = {"type": ETHERNET, "description": description}
        updates = [(f"/interfaces/interface[name={name}]", value) for name in NAMES]

        try:
            client.set(update=updates)
            self.counts["set"] += 1
        except gNMIException as error:
            status = error.orig_exc.code().name
            assert status in ("ABORTED", "FAILED_PRECONDITION", "UNAVAILABLE", "UNKNOWN"), error
            self.counts["failed set"] += 1

    def read(self):
        # ncclient polls, so it would miss most revisions.
        member = SimpleNamespace(socket=self.directory / "n3/netconf.sock")
        session = Netconf(member)

        while not self.stop.wait(0.003):
            reply = patiently(session.call, "<get-config><source><running/></source></get-config>")
            found = {
                entry.findtext("{*}name"): entry.findtext("{*}description")
                for entry in reply.iterfind(".//{*}interface")
            }

            descriptions = collections.Counter(found.get(name) for name in NAMES)
            assert len(descriptions) == 1, f"a request was partly applied: {descriptions}"

            if None not in descriptions:
                [self.last_read] = descriptions
                self.counts["read"] += 1

    def await_successes(self):
        """Gives a slow machine more time."""
        self.stop.wait(DURATION_S)

        deadline = time.monotonic() + PATIENCE_S
        while min(self.counts[it] for it in EVENTS) < EVENTS_MIN and not self.stop.wait(0.1):
            assert time.monotonic() < deadline, f"too few requests succeed: {self.counts}"

    def run(self):
        jobs = [self.read, self.commit_with_ncclient, self.set_with_pygnmi, self.await_successes]
        with ThreadPoolExecutor(len(jobs)) as pool:
            running = [pool.submit(job) for job in jobs]
            try:
                wait(running, return_when=FIRST_COMPLETED)
            finally:
                self.stop.set()

        for job in running:
            job.result()

        print(f"no request was partly applied: {dict(self.counts)}")


def config(description):
    entries = "".join(
        f"""<interface><name>{name}</name><description>{description}</description>
        <type xmlns:iana-if-type="urn:ietf:params:xml:ns:yang:iana-if-type">{ETHERNET}</type>
        </interface>"""
        for name in NAMES
    )
    return f"""<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0">
        <interfaces xmlns="urn:ietf:params:xml:ns:yang:ietf-interfaces">{entries}</interfaces>
        </config>"""


def expect_temporary(failure):
    for error in getattr(failure, "errors", None) or [failure]:
        assert {error.tag, error.app_tag} & {*TEMPORARY, "quorate:outcome-unknown"}, error


def main(program, directory):
    os.environ.update(QUICKSTART_PROGRAM=str(program), QUICKSTART_CLUSTER_DIR=str(directory))
    process = subprocess.Popen([QUICKSTART, "--cluster"], stdout=subprocess.PIPE, text=True)

    try:
        printed = "".join(itertools.takewhile(lambda line: "is ready" not in line, process.stdout))
        password = re.search(r"Password: (\S+)", printed)[1]
        Clients(directory, password).run()
    finally:
        process.terminate()
        process.wait()


logging.disable()
with tempfile.TemporaryDirectory() as place:
    main(Path(sys.argv[1]).resolve(), Path(place))
