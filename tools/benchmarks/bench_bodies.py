"""The part of tools/bench that compares the memory of one large write in NETCONF, RESTCONF and gNMI.

Each write goes to a new agent. Its figure is the growth of the peak of resident memory, including the stored data.
"""

import dataclasses
import functools
import json
import pathlib
import signal
import subprocess
from collections.abc import Callable, Iterator

from bench_members import ROOT, Agent
from bench_netconf import ROUTES, Session
from bench_restconf import RestconfClient
from bench_rows import TASK_TIMEOUT_S, Failed, Rows
from bench_subscribers import ELEM_NAME, PATH_ELEM, field, message

BODY_ENTRIES = [100_000]
# A YANG Patch and a Set can have so many operations.
OPERATIONS_MAX = 100_000
# The numbers of fields in gnmi.proto.
SET_UPDATE, UPDATE_PATH, UPDATE_VALUE, VALUE_JSON_IETF, ELEM_KEY, MAP_KEY, MAP_VALUE = (
    4,
    1,
    3,
    11,
    2,
    1,
    2,
)


@dataclasses.dataclass
class Shape:
    """A top-level container with one list."""

    module: str
    namespace: str
    top: str
    name: str
    key: str
    entry: Callable[[str], dict[str, object]]


@dataclasses.dataclass
class Write:
    """A request, and a part of the headers that its reply must have."""

    method: str
    path: str
    media_type: str
    body: bytes
    expected: str = "HTTP/2 20"
    is_permitted: bool = True


SHAPES = {
    "flat": Shape(
        "bench-routes",
        ROUTES,
        "routes",
        "route",
        "id",
        lambda key: {"id": key, "next-hop": "10.0.0.1", "metric": 5, "description": "uplink"},
    ),
    "nested": Shape(
        "openconfig-lab",
        "urn:quorate:test:access",
        "ports",
        "port",
        "name",
        lambda key: {"name": key, "config": {"name": key, "mtu": 9000, "tag": ["uplink"]}},
    ),
}


class BodiesBench(Rows):
    """The rows of --bodies."""

    def floor(self) -> None:
        """Does nothing: no row depends on the speed of the machine."""

    def run(self) -> None:
        for entries in self.options.entries:
            for title in SHAPES:
                self.attempt(entries, title, functools.partial(self.compare, entries, title))

    def compare(self, entries: int, title: str) -> None:
        shape = SHAPES[title]
        rows = [shape.entry(f"{number:07}") for number in range(entries)]
        xml = f'<{shape.top} xmlns="{shape.namespace}">{xml_of(shape.name, rows)}</{shape.top}>'
        netconf = self.growth_mb(
            shape, f"<edit-config><target><running/></target><config>{xml}</config></edit-config>"
        )
        self.row(
            entries, f"{title}: edit-config", netconf, "MB", note=f"{len(xml) / 1e6:.1f} MB sent"
        )

        for name, write in writes(shape, rows, xml):
            self.row(
                entries,
                f"{title}: {name}",
                self.growth_mb(shape, write),
                "MB",
                2 * netconf,
                note=f"{len(write.body) / 1e6:.1f} MB sent",
            )

    def growth_mb(self, shape: Shape, write: Write | str) -> float:
        """Measures a request of HTTP, or an operation of NETCONF."""
        agent = Agent(self.options.agent, self.options.work / f"agent-{len(self.rows)}")
        is_admin = isinstance(write, str) or write.is_permitted
        settings = agent.directory / "quorate.toml"
        settings.write_text(
            f'[[users]]\nname = "{agent.directory.owner()}"\nadmin = {json.dumps(is_admin)}\n'
        )
        http = RestconfClient(agent)
        try:
            agent.spawn(
                [
                    agent.program,
                    "run",
                    "--config",
                    settings,
                    "--data-dir",
                    agent.directory / "data",
                    "--yang-dir",
                    ROOT / "netconf-tests/yang",
                    "--yang-dir",
                    ROOT / "netconf-tests/gnmi",
                    "--module",
                    shape.module,
                    "--ssh",
                    "off",
                    "--unix",
                    agent.socket,
                ]
            )
            agent.wait_until(
                "open",
                lambda: all(
                    line in agent.log.read_text()
                    for line in ("NETCONF is open", "listening for HTTPS")
                ),
            )
            # The first login hashes the password, which is not the cost of the write.
            send(http, Write("GET", "/restconf", "application/json", b""))

            pathlib.Path(f"/proc/{agent.process.pid}/clear_refs").write_text("5")
            before = agent.memory("VmHWM")
            if isinstance(write, str):
                Session.local(agent).request(write)
            else:
                send(http, write)
            return float(max(0, agent.memory("VmHWM") - before) / 1e6)
        finally:
            agent.stop(signal.SIGKILL)


def writes(shape: Shape, rows: list[dict[str, object]], xml: str) -> Iterator[tuple[str, Write]]:
    path = f"/restconf/data/{shape.module}:{shape.top}"
    put = Write("PUT", path, "application/yang-data+json", json_of({shape.top: {shape.name: rows}}))
    whole = set_of([update(element(shape.top), {shape.name: rows})])
    yield "PUT in JSON", put
    yield "PUT in XML", Write("PUT", path, "application/yang-data+xml", xml.encode())
    yield "Set of one value", whole
    yield "PUT of a reader", dataclasses.replace(put, expected="HTTP/2 403", is_permitted=False)
    yield (
        "Set of a reader",
        dataclasses.replace(whole, expected="grpc-status: 7", is_permitted=False),
    )
    if len(rows) > OPERATIONS_MAX:
        return

    edits, updates = [], []
    for row in rows:
        key = str(row[shape.key])
        edits.append(
            {
                "edit-id": key,
                "operation": "merge",
                "target": f"/{shape.name}={key}",
                "value": {shape.name: [row]},
            }
        )
        keys = field(ELEM_KEY, field(MAP_KEY, shape.key.encode()) + field(MAP_VALUE, key.encode()))
        updates.append(update(element(shape.top) + element(shape.name, keys), row))
    yield "Set, an update for each entry", set_of(updates)
    patch = json_of({"yang-patch": {"patch-id": "load", "edit": edits}})
    yield (
        "YANG Patch, an edit for each entry",
        Write("PATCH", path, "application/yang-patch+json", patch),
    )
    staged = path.replace("data/", "ds/ietf-datastores:candidate/", 1)
    yield (
        "YANG Patch of the candidate",
        Write("PATCH", staged, "application/yang-patch+json", patch),
    )


def send(http: RestconfClient, write: Write) -> None:
    command = [
        "curl",
        "-sS",
        "--noproxy",
        "*",
        "--http2",
        "--cacert",
        str(http.directory / "data/https.crt"),
        "-D",
        "-",
        "-o",
        str(http.directory / "reply"),
        "-X",
        write.method,
        "-H",
        f"authorization: Basic {http.login}",
        "-H",
        f"content-type: {write.media_type}",
        "--data-binary",
        "@-",
        f"https://{http.address}{write.path}",
    ]
    # curl can fail if a refusal comes while it sends.
    done = subprocess.run(
        command, input=write.body, capture_output=True, timeout=TASK_TIMEOUT_S, check=False
    )
    if write.expected not in done.stdout.decode():
        raise Failed(f"{write.method} {write.path}: {done.stdout.decode()} {done.stderr.decode()}")


def set_of(updates: list[bytes]) -> Write:
    return Write(
        "POST", "/gnmi.gNMI/Set", "application/grpc", message(b"".join(updates)), "grpc-status: 0"
    )


def update(path: bytes, value: object) -> bytes:
    return field(
        SET_UPDATE,
        field(UPDATE_PATH, path) + field(UPDATE_VALUE, field(VALUE_JSON_IETF, json_of(value))),
    )


def element(name: str, keys: bytes = b"") -> bytes:
    return field(PATH_ELEM, field(ELEM_NAME, name.encode()) + keys)


def json_of(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def xml_of(name: str, value: object) -> str:
    if isinstance(value, list):
        return "".join(xml_of(name, entry) for entry in value)
    if isinstance(value, dict):
        value = "".join(xml_of(*member) for member in value.items())
    return f"<{name}>{value}</{name}>"
