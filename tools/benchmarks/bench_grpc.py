"""A gRPC client that keeps its connection, so that no call pays for a handshake and a login.

It decodes no header, and so cannot read a status. A call that fails has no messages.
"""

import socket
import ssl
import struct

from bench_rows import TASK_TIMEOUT_S, Failed
from bench_subscribers import message

# The numbers of RFC 9113.
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
INITIAL_WINDOW_SIZE, DEFAULT_WINDOW, WINDOW_MAX = 4, 65_535, 2**31 - 1
FRAME_BYTES_MAX = 16_384
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"


class GrpcConnection:
    """One HTTP/2 connection, for one call at a time."""

    def __init__(self, port: int, context: ssl.SSLContext, login: str) -> None:
        context.set_alpn_protocols(["h2"])
        plain = socket.create_connection(("127.0.0.1", port), TASK_TIMEOUT_S)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.connection = context.wrap_socket(plain, server_hostname="127.0.0.1")
        self.input = self.connection.makefile("rb")
        self.login, self.stream = login, -1
        # The bytes that may be sent, by stream. The stream 0 is the connection.
        self.windows, self.initial_window = {0: DEFAULT_WINDOW}, DEFAULT_WINDOW

        self.connection.sendall(PREFACE)
        self.send(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, WINDOW_MAX))
        self.send(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW_MAX - DEFAULT_WINDOW))
        self.receive(bytearray())

    def call(self, path: str, request: bytes) -> bytes:
        """Returns the messages of the response."""
        self.stream += 2
        self.windows = {0: self.windows[0], self.stream: self.initial_window}
        fields = {
            ":method": "POST",
            ":scheme": "https",
            ":authority": "127.0.0.1",
            ":path": path,
            "content-type": "application/grpc",
            "authorization": self.login,
        }
        block = b"".join(b"\0" + literal(name) + literal(value) for name, value in fields.items())
        self.send(HEADERS, END_HEADERS, self.stream, block)

        body, response, has_ended = message(request), bytearray(), False
        while not has_ended:
            length = min(len(body), FRAME_BYTES_MAX, *self.windows.values())
            if length:
                self.send(DATA, 0 if body[length:] else END_STREAM, self.stream, body[:length])
                self.windows = {stream: free - length for stream, free in self.windows.items()}
                body = body[length:]
            else:
                has_ended = self.receive(response)

        if not response:
            raise Failed(f"{path} has failed")
        self.send(WINDOW_UPDATE, 0, 0, struct.pack(">I", len(response)))
        return bytes(response)

    def send(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        head = len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream)
        self.connection.sendall(head + payload)

    def receive(self, response: bytearray) -> bool:
        """Takes one frame, and returns whether it ends the call."""
        head = self.input.read(9)
        if not head or head[3] == GOAWAY:
            raise ConnectionError("the agent has closed the connection")
        kind, flags, stream = struct.unpack(">BBI", head[3:])
        payload = self.input.read(int.from_bytes(head[:3]))

        if kind == DATA:
            response += payload
        elif kind == WINDOW_UPDATE and stream in self.windows:
            self.windows[stream] += int.from_bytes(payload)
        elif kind == SETTINGS and not flags & ACK:
            settings = dict(struct.iter_unpack(">HI", payload))
            self.initial_window = settings.get(INITIAL_WINDOW_SIZE, self.initial_window)
            self.send(SETTINGS, ACK, 0, b"")
        elif kind == PING and not flags & ACK:
            self.send(PING, ACK, 0, payload)
        is_last = kind == RST_STREAM or (kind in (DATA, HEADERS) and flags & END_STREAM)
        return bool(is_last and stream == self.stream)

    def close(self) -> None:
        self.input.close()
        self.connection.close()


def literal(text: str) -> bytes:
    """Returns a string of HPACK that is shorter than 255 bytes."""
    length = [len(text)] if len(text) < 127 else [127, len(text) - 127]
    return bytes(length) + text.encode()
