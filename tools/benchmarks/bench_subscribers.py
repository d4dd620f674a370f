"""The subscribers of tools/bench --telemetry. They decode no updates, because that would cost more than the agent's work."""

import socket
import ssl

from bench_members import COMMAND_TIMEOUT_S, Agent
from bench_netconf import Session
from bench_pushes import BASE, END
from bench_restconf import RestconfClient
from bench_rows import Failed

SUBSCRIPTIONS = "urn:ietf:params:xml:ns:yang:ietf-subscribed-notifications"
# The types of frames and their flags (RFC 9113, 6).
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
FRAME_HEAD_BYTES, INITIAL_WINDOW_SIZE = 9, 4
# No measurement receives this much, so the windows are never renewed.
WINDOW = (1 << 30).to_bytes(4, "big")
# The numbers of the fields and values in gnmi.proto.
REQUEST_SUBSCRIBE, RESPONSE_SYNC = 1, 3
LIST_SUBSCRIPTION, LIST_ENCODING, LIST_UPDATES_ONLY = 2, 8, 9
SUBSCRIPTION_PATH, SUBSCRIPTION_MODE, SUBSCRIPTION_INTERVAL = 1, 2, 3
PATH_ELEM, ELEM_NAME = 3, 1
ON_CHANGE, SAMPLE, PROTO = 1, 2, 2


class Receiver:
    """A connection whose bytes are only searched."""

    def __init__(self, connection: socket.socket) -> None:
        connection.settimeout(COMMAND_TIMEOUT_S)
        self.connection = connection
        self.tail = b""

    def receive(self) -> bytes:
        received = self.connection.recv(1 << 16)
        if not received:
            raise Failed("the agent has closed the connection")
        return received

    def count(self, mark: bytes) -> int:
        """Reads once, and returns how often `mark` has arrived. It may have begun in the read before."""
        received = self.tail + self.receive()
        self.tail = received[1 - len(mark) :]
        return received.count(mark)

    def close(self) -> None:
        self.connection.close()


class PushSubscriber(Receiver):
    """A NETCONF session at the local socket. It subscribes on change without a first sync, unless it has a period."""

    def __init__(self, agent: Agent, paths: list[str], period_s: int = 0) -> None:
        session = Session.local(agent)
        super().__init__(session.connection)
        trigger = (
            f"<yp:periodic><yp:period>{100 * period_s}</yp:period></yp:periodic>"
            if period_s
            else "<yp:on-change><yp:sync-on-start>false</yp:sync-on-start></yp:on-change>"
        )
        for path in paths:
            session.request(
                f'<establish-subscription xmlns="{SUBSCRIPTIONS}" xmlns:yp="urn:ietf:params:xml:ns:yang:ietf-yang-push">'
                '<yp:datastore xmlns:ds="urn:ietf:params:xml:ns:yang:ietf-datastores">ds:operational</yp:datastore>'
                f"<yp:datastore-xpath-filter>{path}</yp:datastore-xpath-filter>{trigger}</establish-subscription>",
                r"\d</id>",
            )


class GnmiCall(Receiver):
    """One call on its own TLS connection."""

    def __init__(
        self, http: RestconfClient, method: str, request: bytes, window: bytes = WINDOW
    ) -> None:
        host, port = http.address.split(":")
        context = ssl.create_default_context(cafile=http.directory / "data/https.crt")
        context.set_alpn_protocols(["h2"])
        super().__init__(
            context.wrap_socket(
                socket.create_connection((host, int(port)), COMMAND_TIMEOUT_S), server_hostname=host
            )
        )
        self.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.frames = b""
        headers = {
            ":method": "POST",
            ":scheme": "https",
            ":authority": http.address,
            ":path": f"/gnmi.gNMI/{method}",
            "content-type": "application/grpc",
            "te": "trailers",
            "authorization": f"Basic {http.login}",
        }
        self.connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(SETTINGS, INITIAL_WINDOW_SIZE.to_bytes(2, "big") + window)
        self.send(WINDOW_UPDATE, WINDOW)
        self.send(
            HEADERS,
            b"".join(b"\0" + literal(name) + literal(value) for name, value in headers.items()),
            END_HEADERS,
        )
        self.send(DATA, request, 0 if method == "Subscribe" else END_STREAM)

    def send(self, kind: int, payload: bytes, flags: int = 0) -> None:
        stream = 1 if kind in (HEADERS, DATA) else 0
        self.connection.sendall(
            len(payload).to_bytes(3, "big")
            + bytes([kind, flags])
            + stream.to_bytes(4, "big")
            + payload
        )

    def receive(self) -> bytes:
        """Reads once, and returns the data in the frames that are complete."""
        self.frames += super().receive()
        data = b""
        while (end := FRAME_HEAD_BYTES + int.from_bytes(self.frames[:3], "big")) <= len(
            self.frames
        ):
            kind, flags = self.frames[3:5]
            payload, self.frames = self.frames[FRAME_HEAD_BYTES:end], self.frames[end:]
            if kind == DATA:
                data += payload
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self.send(kind, payload if kind == PING else b"", ACK)
            elif kind in (RST_STREAM, GOAWAY) or (kind == HEADERS and flags & END_STREAM):
                raise Failed("the agent has ended the call")
        return data


class GnmiSubscriber(GnmiCall):
    """One Subscribe with PROTO and `updates_only`. Its paths have no keys."""

    def __init__(self, http: RestconfClient, paths: list[str], period_s: int = 0) -> None:
        super().__init__(http, "Subscribe", subscribe_request(paths, period_s))
        while not self.count(message(field(RESPONSE_SYNC, True))):
            pass


def rpc(operation: str) -> bytes:
    return f'<rpc message-id="1" xmlns="{BASE}">{operation}</rpc>'.encode() + END


def subscribe_request(paths: list[str], period_s: int) -> bytes:
    pace = field(SUBSCRIPTION_MODE, SAMPLE if period_s else ON_CHANGE) + field(
        SUBSCRIPTION_INTERVAL, period_s * 10**9
    )
    fields = field(LIST_ENCODING, PROTO) + field(LIST_UPDATES_ONLY, True)
    for path in paths:
        elements = b"".join(
            field(PATH_ELEM, field(ELEM_NAME, name.encode())) for name in path.split("/")[1:]
        )
        fields += field(LIST_SUBSCRIPTION, field(SUBSCRIPTION_PATH, elements) + pace)
    return message(field(REQUEST_SUBSCRIBE, fields))


def message(fields: bytes) -> bytes:
    """Returns an uncompressed message of gRPC."""
    return b"\0" + len(fields).to_bytes(4, "big") + fields


def field(number: int, value: int | bytes) -> bytes:
    """Returns a field of a protocol buffer."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def literal(text: str) -> bytes:
    """Returns a string of HPACK (RFC 7541, 5.2)."""
    return (
        bytes([len(text)]) if len(text) < 0x7F else b"\x7f" + varint(len(text) - 0x7F)
    ) + text.encode()


def varint(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)
