"""ncclient, curl and pygnmi write while each member of `tools/quickstart --cluster` gets new models.

The first models fit, the second ones do not. No acknowledged write may be lost. The argument is the program.
"""

import itertools
import json
import logging
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from ncclient import manager
from pygnmi.client import gNMIclient

QUICKSTART = Path(__file__).resolve().parents[2] / "tools/quickstart"
PROGRAM = Path(sys.argv[1]).resolve()
MEMBERS = (1, 2, 3)
ETHERNET = "iana-if-type:ethernetCsmacd"
STRICT = """module strict { yang-version 1.1; namespace urn:strict; prefix s; import ietf-interfaces { prefix if; }
  deviation /if:interfaces/if:interface/if:description { deviate add { mandatory true; } } }"""


class Cluster:
    def __init__(self, directory):
        self.directory = directory
        os.environ.update(QUICKSTART_PROGRAM=str(PROGRAM), QUICKSTART_CLUSTER_DIR=str(directory))
        self.process = subprocess.Popen(
            [QUICKSTART, "--cluster"], stdout=subprocess.PIPE, text=True
        )
        printed = "".join(
            itertools.takewhile(lambda line: "is ready" not in line, self.process.stdout)
        )
        self.password = re.search(r"Password: (\S+)", printed)[1]

    def certificate(self, member):
        return str(self.directory / f"n{member}/data/https.crt")

    def netconf(self, member):
        return manager.connect(
            host="127.0.0.1",
            port=8300 + member,
            username="admin",
            password=self.password,
            hostkey_verify=False,
        )

    def await_status(self, holds):
        command = [PROGRAM, "cluster", "status", "--socket", self.directory / "n1/netconf.sock"]
        for _ in range(300):
            status = subprocess.run(command, capture_output=True, text=True, check=False)
            if holds(status):
                return
            time.sleep(0.2)
        raise AssertionError(status)

    def roll_out(self, module, text=None):
        for member in MEMBERS:
            subprocess.run([QUICKSTART, "--stop", f"n{member}"], check=True)
            if text:
                (self.directory / f"n{member}/models/{module}.yang").write_text(text)
            settings = self.directory / f"n{member}/quorate.toml"
            settings.write_text(
                settings.read_text().replace("modules = [", f'modules = ["{module}", ')
            )
            subprocess.run([QUICKSTART, "--start", f"n{member}"], check=True)


def with_ncclient(cluster, member, names):
    session = cluster.netconf(member)
    for name in names:
        config = f"""<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0">
            <interfaces xmlns="urn:ietf:params:xml:ns:yang:ietf-interfaces"><interface><name>{name}</name>
            <type xmlns:iana-if-type="urn:ietf:params:xml:ns:yang:iana-if-type">{ETHERNET}</type>
            </interface></interfaces></config>"""
        session.edit_config(config, target="candidate")
        session.commit()
        yield name


def with_curl(cluster, member, names):
    for name in names:
        body = json.dumps({"ietf-interfaces:interface": [{"name": name, "type": ETHERNET}]})
        command = ["curl", "--fail", "--silent", "--cacert", cluster.certificate(member)]
        command += [
            "--user",
            f"admin:{cluster.password}",
            "--header",
            "Content-Type: application/yang-data+json",
        ]
        command += [
            "--data",
            body,
            f"https://127.0.0.1:{8443 + member}/restconf/data/ietf-interfaces:interfaces",
        ]
        subprocess.run(command, check=True, timeout=60)
        yield name


def with_pygnmi(cluster, member, names):
    login = {
        "username": "admin",
        "password": cluster.password,
        "path_cert": cluster.certificate(member),
    }
    with gNMIclient(target=("127.0.0.1", 8443 + member), **login) as client:
        for name in names:
            client.set(
                update=[(f"/interfaces/interface[name={name}]", {"name": name, "type": ETHERNET})]
            )
            yield name


def write(client, cluster, acknowledged, stop, prefix):
    """Writes until `stop` is set, and moves to the next member after each failure."""
    names = (f"{prefix}-{client.__name__}-{number}" for number in itertools.count())
    members = itertools.cycle(MEMBERS)
    while not stop.wait(0.02):
        try:
            for name in client(cluster, next(members), names):
                acknowledged[name] = time.monotonic()
                if stop.wait(0.02):
                    return
        except Exception as error:  # noqa: BLE001 - each client has its own kinds of errors
            print(f"{client.__name__}: {type(error).__name__}", file=sys.stderr)


def update(cluster, module, text, has_ended):
    """Rolls a module out under load, and returns the acknowledged names."""
    stop = threading.Event()
    ledgers = {client: {} for client in (with_ncclient, with_curl, with_pygnmi)}
    threads = [
        threading.Thread(target=write, args=(client, cluster, ledgers[client], stop, module))
        for client in ledgers
    ]
    for thread in threads:
        thread.start()
    try:
        time.sleep(2)
        cluster.roll_out(module, text)
        cluster.await_status(has_ended)
        ended = time.monotonic()
        while not all(
            max(ledger.copy().values(), default=0) > ended for ledger in ledgers.values()
        ):
            assert time.monotonic() < ended + 60, "a client cannot write any more"
            time.sleep(0.1)
    finally:
        stop.set()
        for thread in threads:
            thread.join()

    together = {name: at for ledger in ledgers.values() for name, at in ledger.items()}
    for title, ledger in [
        *((client.__name__, ledgers[client]) for client in ledgers),
        ("together", together),
    ]:
        pause = max(
            later - earlier for earlier, later in itertools.pairwise(sorted(ledger.values()))
        )
        print(f"{module}, {title}: {len(ledger)} writes, longest pause {pause:.2f} s")
    return set(together)


def check(cluster):
    names = update(
        cluster,
        "ietf-ip",
        None,
        lambda status: status.returncode == 0 and "models-" not in status.stdout,
    )
    names |= update(
        cluster, "strict", STRICT, lambda status: "n1, n2 and n3 would lose" in status.stdout
    )

    for member in MEMBERS:
        with cluster.netconf(member) as session:
            lost = names - set(
                re.findall("<name>(.*?)</name>", session.get_config("running").data_xml)
            )
            assert not lost, f"n{member} lacks {lost}"
            library = session.get(("xpath", "/yang-library/module-set/module/name")).data_xml
            assert ">ietf-ip<" in library and ">strict<" not in library, library
    print(f"all members have all {len(names)} acknowledged writes")


logging.disable()
with tempfile.TemporaryDirectory() as place:
    started = Cluster(Path(place))
    try:
        check(started)
    finally:
        started.process.terminate()
        started.process.wait()
