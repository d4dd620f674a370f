"""The part of tools/bench that measures the memory for clients which stop reading in a long reply.

Each kind of reader has a new agent. An entry changes after each reader, so that no two of them get the same data.
"""

import contextlib
import functools
from collections.abc import Callable

from bench_netconf import Session, edit
from bench_subscribers import (
    ELEM_NAME,
    LIST_ENCODING,
    LIST_SUBSCRIPTION,
    ON_CHANGE,
    PATH_ELEM,
    PROTO,
    REQUEST_SUBSCRIBE,
    SUBSCRIPTION_MODE,
    SUBSCRIPTION_PATH,
    SUBSCRIPTIONS,
    GnmiCall,
    Receiver,
    field,
    message,
    rpc,
)
from bench_telemetry import Publisher, TelemetryBench

READERS = 60
# These entries are 5 MB of XML.
ENTRIES, DESCRIPTION = 10_000, "d" * 410
# The numbers of the fields and values in gnmi.proto.
GET_PATH, GET_ENCODING, JSON_IETF = 2, 5, 4
PATH = field(PATH_ELEM, field(ELEM_NAME, b"routes"))
DEFAULT_WINDOW = (65_535).to_bytes(4, "big")


class StalledBench(TelemetryBench):
    """The rows of --stalled."""

    def run(self) -> None:
        subscription = field(
            LIST_SUBSCRIPTION, field(SUBSCRIPTION_PATH, PATH) + field(SUBSCRIPTION_MODE, ON_CHANGE)
        )
        readers: dict[str, Callable[[Publisher], Receiver]] = {
            "get-config": functools.partial(
                netconf, "<get-config><source><running/></source></get-config>"
            ),
            "YANG push, on change": functools.partial(push, "<yp:on-change/>"),
            "YANG push, periodic": functools.partial(
                push, "<yp:periodic><yp:period>360000</yp:period></yp:periodic>"
            ),
            "gNMI Get, JSON_IETF": functools.partial(
                gnmi, "Get", field(GET_PATH, PATH) + field(GET_ENCODING, JSON_IETF)
            ),
            "gNMI Get, PROTO": functools.partial(
                gnmi, "Get", field(GET_PATH, PATH) + field(GET_ENCODING, PROTO)
            ),
            "gNMI Subscribe": functools.partial(
                gnmi,
                "Subscribe",
                field(REQUEST_SUBSCRIBE, subscription + field(LIST_ENCODING, PROTO)),
            ),
        }
        for name, begin in readers.items():
            self.with_agent(ENTRIES, name, functools.partial(self.stall, name, begin))

    def stall(
        self, name: str, begin: Callable[[Publisher], Receiver], agent: Publisher, entries: int
    ) -> None:
        writer = Session.local(agent)
        # Short edits leave little free memory behind, in which that of the readers could hide.
        for first in range(0, entries, 100):
            writer.request(
                edit(
                    "running",
                    "".join(route(number, DESCRIPTION) for number in range(first, first + 100)),
                )
            )
        agent.settle()
        before = agent.memory("RssAnon")

        count = READERS // 10 if self.options.quick else READERS
        with contextlib.ExitStack() as stack:
            for number in range(count):
                reader = stack.enter_context(contextlib.closing(begin(agent)))
                while not reader.count(b"next-hop"):
                    pass
                writer.request(edit("running", route(number, "changed")))
            agent.settle()
            self.row(
                entries,
                f"{count} stalled readers: {name}",
                (agent.memory("RssAnon") - before) / 2**20,
                "MiB",
            )


def route(number: int, description: str) -> str:
    return f"<route><id>{number:07}</id><next-hop>10.0.0.1</next-hop><description>{description}</description></route>"


def netconf(operation: str, agent: Publisher) -> Receiver:
    connection = Session.local(agent).connection
    connection.sendall(rpc(operation))
    return Receiver(connection)


def push(trigger: str, agent: Publisher) -> Receiver:
    return netconf(
        f'<establish-subscription xmlns="{SUBSCRIPTIONS}" xmlns:yp="urn:ietf:params:xml:ns:yang:ietf-yang-push">'
        '<yp:datastore xmlns:ds="urn:ietf:params:xml:ns:yang:ietf-datastores">ds:operational</yp:datastore>'
        f"<yp:datastore-xpath-filter>/bench-routes:routes</yp:datastore-xpath-filter>{trigger}</establish-subscription>",
        agent,
    )


def gnmi(method: str, fields: bytes, agent: Publisher) -> Receiver:
    return GnmiCall(agent.http, method, message(fields), DEFAULT_WINDOW)
