"""The part of tools/bench that measures memory while a client sends whole configurations."""

import socket

from bench_members import Agent
from bench_rows import Failed, Rows

ENTRIES, PUSHES = 5_000, 1_000
BASE = "urn:ietf:params:xml:ns:netconf:base:1.0"
END = b"]]>]]>"
HELLO = f'<hello xmlns="{BASE}"><capabilities><capability>urn:ietf:params:netconf:base:1.0</capability></capabilities></hello>'
REQUESTS = {
    "replace": "<edit-config><target><running/></target><default-operation>replace</default-operation>{}</edit-config>",
    "copy-config": "<copy-config><target><running/></target><source>{}</source></copy-config>",
}


class PushBench(Rows):
    """The rows of --pushes. Each push differs from the one before in one leaf."""

    def floor(self) -> None:
        """Does nothing, because no time is measured."""

    def run(self) -> None:
        for name, request in REQUESTS.items():
            agent = Agent(self.options.agent, self.options.work / name)
            agent.start()
            try:
                agent.wait()
                first, last = push_all(agent, request)
            finally:
                agent.stop()
            note = f"{first / 2**20:.1f} MiB, then {last / 2**20:.1f} MiB"
            self.row(
                ENTRIES,
                f"memory after {PUSHES} {name}, against the first",
                last / first,
                "x",
                2,
                note=note,
            )


def push_all(agent: Agent, request: str) -> tuple[int, int]:
    """Returns the resident bytes after the first push and after the last one."""
    routes, memory = [route(number, 1) for number in range(ENTRIES)], []
    with socket.socket(socket.AF_UNIX) as session:
        session.settimeout(60)
        session.connect(str(agent.socket))
        exchange(session, HELLO)
        for number in range(PUSHES):
            routes[number] = route(number, 2)
            config = f'<config><routes xmlns="urn:bench:routes">{"".join(routes)}</routes></config>'
            reply = exchange(
                session, f'<rpc xmlns="{BASE}" message-id="1">{request.format(config)}</rpc>'
            )
            if "<ok/>" not in reply:
                raise Failed(reply)
            memory.append(agent.memory("VmRSS"))
    return memory[0], memory[-1]


def route(number: int, metric: int) -> str:
    return f"<route><id>{number:07}</id><next-hop>192.0.2.1</next-hop><metric>{metric}</metric></route>"


def exchange(session: socket.socket, message: str) -> str:
    """Sends a message, and returns the next one of the agent."""
    session.sendall(message.encode() + END)
    reply = b""
    while END not in reply:
        received = session.recv(1 << 16)
        if not received:
            raise Failed("the agent has ended the session")
        reply += received
    return reply.decode()
