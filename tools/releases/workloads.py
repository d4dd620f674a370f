"""What the clients do in the training of tools/optimize: they manage the ports and the ACLs of a switch."""

import contextlib
import http.client
import itertools
import json
import re
import socket
import ssl
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import quorate
from bench_bodies import ELEM_KEY, MAP_KEY, MAP_VALUE, Write, element, send, update
from bench_members import COMMAND_TIMEOUT_S
from bench_netconf import BASE, Session
from bench_restconf import RestconfClient, output, ssh_session
from bench_rows import Failed
from bench_subscribers import GnmiSubscriber, PushSubscriber, field, message

PORTS = 2000
YANG = "urn:ietf:params:xml:ns:yang"
LIST = "/ietf-interfaces:interfaces/interface"
# The numbers of the fields and values in gnmi.proto.
GET_PATH, GET_TYPE, GET_ENCODING, CONFIG, JSON_IETF = 2, 3, 5, 1, 4
# Each edit writes a new text, so that it is a real commit.
# Several threads take these, which a generator would not permit.
TEXTS = map("to rack {}".format, itertools.count())


class ChunkedSession(Session):
    """A session of NETCONF 1.1, which most clients speak."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection
        capability = "<capability>urn:ietf:params:netconf:base:1.1</capability>"
        hello = f'<hello xmlns="{BASE}"><capabilities>{capability}</capabilities></hello>'
        super().exchange(hello, "<session-id>")

    def exchange(self, message: str, expected: str) -> re.Match[str]:
        self.connection.sendall(f"\n#{len(message)}\n{message}\n##\n".encode())
        reply = bytearray()
        while not reply.endswith(b"\n##\n"):
            received = self.connection.recv(1 << 16)
            if not received:
                raise Failed("the agent has closed the session")
            reply += received

        found = re.search(expected, reply.decode())
        if not found:
            raise Failed(f"the reply lacks {expected}: {reply.decode()[:600]}")
        return found


@contextlib.contextmanager
def session_at(agent: Any) -> Iterator[Session]:
    session = ChunkedSession.local(agent)
    with session.connection:
        yield session


def interfaces(entries: str) -> str:
    return f'<interfaces xmlns="{YANG}:ietf-interfaces">{entries}</interfaces>'


def edit(target: str, config: str) -> str:
    return f"<edit-config><target><{target}/></target><config>{config}</config></edit-config>"


def get_config(selection: str = "") -> str:
    return f"<get-config><source><running/></source>{selection}</get-config>"


def port(number: int) -> str:
    ip = f"<ip>10.{number // 250}.{number % 250}.1</ip>"
    return (
        f"<interface><name>eth{number}</name><description>{next(TEXTS)}</description>"
        f'<type xmlns:t="{YANG}:iana-if-type">t:ethernetCsmacd</type>'
        f'<ipv4 xmlns="{YANG}:ietf-ip"><mtu>1500</mtu>'
        f"<address>{ip}<prefix-length>24</prefix-length></address></ipv4></interface>"
    )


def described(number: int) -> str:
    content = f"<name>eth{number}</name><description>{next(TEXTS)}</description>"
    return interfaces(f"<interface>{content}</interface>")


def acl(number: int) -> str:
    """Returns an ACL that is attached to a port. It has `when` conditions and leafrefs."""
    name = f"<name>filter-{number}</name>"
    aces = "".join(
        f"<ace><name>rule-{rule}</name><matches><ipv4>"
        f"<source-ipv4-network>192.0.{rule}.0/24</source-ipv4-network></ipv4></matches>"
        "<actions><forwarding>accept</forwarding></actions></ace>"
        for rule in range(5)
    )
    return (
        f'<acls xmlns="{YANG}:ietf-access-control-list">'
        f"<acl>{name}<type>ipv4-acl-type</type><aces>{aces}</aces></acl>"
        f"<attachment-points><interface><interface-id>eth{number}</interface-id>"
        f"<ingress><acl-sets><acl-set>{name}</acl-set></acl-sets></ingress>"
        "</interface></attachment-points></acls>"
    )


def load(agent: Any, ports: int) -> None:
    with session_at(agent) as session:
        session.request(edit("candidate", interfaces("".join(map(port, range(ports))))))
        session.request("<commit/>")
        session.request(edit("running", interfaces("".join(map(port, range(ports))))))


def write(agent: Any, sessions: int, each: int) -> None:
    def client(first: int) -> None:
        with session_at(agent) as session:
            for turn in range(each):
                number = (first * each + turn) % PORTS
                config = described(number) if turn % 10 else interfaces(port(number))
                session.request(edit("running", config))

    with ThreadPoolExecutor(sessions) as threads:
        list(threads.map(client, range(sessions)))


def transactions(agent: Any, count: int) -> None:
    with ssh_session(agent, agent.key) as session:
        for number in range(count):
            session.request("<lock><target><running/></target></lock>")
            session.request("<lock><target><candidate/></target></lock>")
            session.request(edit("candidate", described(number) + acl(number)))
            session.request("<validate><source><candidate/></source></validate>")
            session.request("<commit><confirmed/></commit>")
            session.request("<commit/>")
            session.request("<unlock><target><candidate/></target></unlock>")
            session.request("<unlock><target><running/></target></unlock>")


def read(agent: Any, rounds: int) -> None:
    with session_at(agent) as local, ssh_session(agent, agent.key) as remote:
        for number, session in itertools.product(range(rounds), (local, remote)):
            subtree = interfaces(f"<interface><name>eth{number}</name></interface>")
            xpath = f"/i:interfaces/i:interface[i:name='eth{number}']"
            by_xpath = f'<filter type="xpath" xmlns:i="{YANG}:ietf-interfaces" select="{xpath}"/>'
            session.request(get_config(f"<filter>{subtree}</filter>"), "<description>")
            session.request(get_config(by_xpath), "<description>")
            session.request(f"<get><filter>{subtree}</filter></get>", "<description>")


def read_all(agent: Any) -> None:
    with session_at(agent) as local, ssh_session(agent, agent.key) as remote:
        for session in (local, remote) * 10:
            session.request(get_config(), "<description>")
            session.request("<get/>", "<description>")


def restconf(client: RestconfClient) -> None:
    context = ssl.create_default_context(cafile=client.directory / "data/https.crt")
    connection = http.client.HTTPSConnection(
        client.address, context=context, timeout=COMMAND_TIMEOUT_S
    )

    def request(method: str, path: str, body: object = None) -> None:
        headers = {
            "Authorization": f"Basic {client.login}",
            "Content-Type": "application/yang-data+json",
        }
        text = json.dumps(body) if body else None
        connection.request(method, f"/restconf/data{path}", text, headers)
        reply = connection.getresponse()
        content = reply.read()
        if reply.status >= 300:
            raise Failed(f"{method} {path}: {content.decode()[:600]}")

    with contextlib.closing(connection):
        for number in range(500):
            change = {"ietf-interfaces:interface": [{"description": next(TEXTS)}]}
            request("GET", f"{LIST}=eth{number}")
            request("PATCH", f"{LIST}=eth{number}", change)

        for number in range(20):
            request("GET", f"{LIST}?limit=100&after=eth{number}")
            request("GET", f"{LIST}?content=config&order=natural&sublist-limit=4&limit=100")
            request("GET", f"?content=config&search=eth{PORTS - 1 - number}")
            request("GET", "/ietf-interfaces:interfaces")


def gnmi(client: RestconfClient) -> None:
    for number in range(100):
        name = f"eth{number}".encode()
        keys = field(ELEM_KEY, field(MAP_KEY, b"name") + field(MAP_VALUE, name))
        path = element("interfaces") + element("interface", keys)
        get = field(GET_PATH, path) + field(GET_TYPE, CONFIG) + field(GET_ENCODING, JSON_IETF)
        change = update(path, {"description": next(TEXTS)})

        for method, request in (("Set", change), ("Get", get)):
            call = f"/gnmi.gNMI/{method}"
            send(
                client, Write("POST", call, "application/grpc", message(request), "grpc-status: 0")
            )


def command_line(agent: Any) -> None:
    changes = "".join(
        f'set interfaces interface eth{number} description "{next(TEXTS)}"\n'
        for number in range(300)
    )
    commands = f"configure\n{changes}commit\nexit\nshow configuration\n"
    output(str(agent.program), "cli", "--socket", str(agent.socket), given=commands)


def telemetry(agent: Any, client: RestconfClient) -> None:
    """Subscribes on change, and samples the counters three times."""
    with (
        contextlib.closing(PushSubscriber(agent, [LIST])) as push,
        contextlib.closing(GnmiSubscriber(client, [LIST])) as stream,
        session_at(agent) as session,
    ):
        for number in range(300):
            session.request(edit("running", described(number)))
            for subscriber in (push, stream):
                while not subscriber.count(b"to rack"):
                    pass

    for subscriber in (PushSubscriber(agent, [LIST], 1), GnmiSubscriber(client, [LIST], 1)):
        with contextlib.closing(subscriber):
            seen = 0
            while seen < 3 * PORTS:
                seen += subscriber.count(b"in-octets")


@contextlib.contextmanager
def application(agent: Any) -> Iterator[None]:
    """Attaches a driver, which votes on each change and has counters."""
    app = quorate.Application("driver", socket=str(agent.applications))
    for hook in (app.validate, app.prepare, app.commit):
        hook(LIST)(lambda before, after: None)

    @app.provide(f"{LIST}/statistics")
    def statistics() -> Iterator[dict[str, object]]:
        for number in range(PORTS):
            counters = {"in-octets": str(number * 1500), "out-octets": str(number * 64)}
            yield {"keys": {"name": f"eth{number}"}, "value": counters}

    threading.Thread(target=app.run, daemon=True).start()
    try:
        listing = (str(agent.program), "applications", "--socket", str(agent.socket))
        agent.wait_until("attached", lambda: "present" in output(*listing))
        yield
    finally:
        app.stop()
