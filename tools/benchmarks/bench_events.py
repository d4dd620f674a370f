"""The part of tools/bench that measures notifications."""
import itertools
import resource
import select
import socket
import statistics
import time

from bench_access import BASE, END, ProfiledAgent, Session
from bench_local import account
from bench_members import Agent
from bench_rows import Failed, Rows

SUBSCRIBERS, COMMITS, ROUNDS = 1000, 300, 5
HELLO = (f'<hello xmlns="{BASE}"><capabilities><capability>urn:ietf:params:netconf:base:1.0</capability>'
         "</capabilities></hello>")
SUBSCRIBE = (f'<rpc xmlns="{BASE}" message-id="1">'
             '<create-subscription xmlns="urn:ietf:params:xml:ns:netconf:notification:1.0">'
             "<filter><{}/></filter></create-subscription></rpc>")
ROUTE = '<routes xmlns="urn:bench:routes"><route><id>0000001</id><description>{}</description></route></routes>'


class EventsBench(Rows):
    """The rows of --events."""

    numbers = itertools.count()

    def floor(self):
        """Does nothing, because the rows are differences to commits without subscribers."""

    def run(self):
        resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
        self.attempt(SUBSCRIBERS, "latency", lambda: self.with_agent(Agent, self.latency))
        self.attempt(SUBSCRIBERS, "instructions", lambda: self.with_agent(ProfiledAgent, self.instructions))

    def with_agent(self, kind, measure):
        agent = kind(self.options.agent, self.options.work / kind.__name__)
        (agent.directory / "quorate.toml").write_text(f"[sessions]\nmax = {2 * SUBSCRIBERS}\nhello-timeout-s = 600\n")
        try:
            agent.start()
            agent.wait()
            writer = Session(agent, account())
            writer.fill(1000)
            measure(agent, writer)
        finally:
            agent.stop()

    def latency(self, agent, writer):
        """The commit is over when a client would have its ok if nobody had subscribed."""
        commit = self.time_until(writer, [])
        first = [subscribe(connect(agent), "netconf-config-change")]
        self.row(1, "from the commit to the first byte, p50", max(self.time_until(writer, first) - commit, 0), "ms", 1,
                 note=f"the commit takes {commit:.2f} ms")
        before = agent.memory("VmRSS")
        others = [connect(agent) for _ in range(SUBSCRIBERS - 1)]
        connected = agent.memory("VmRSS")
        for other in others:
            subscribe(other, "netconf-config-change")
        subscribed = agent.memory("VmRSS")
        self.row(SUBSCRIBERS, "from the commit to the last subscriber, p50",
                 self.time_until(writer, first + others) - commit, "ms", 20)
        self.row(SUBSCRIBERS, "memory of a subscription", (subscribed - connected) / len(others), "bytes",
                 note=f"{(agent.memory('VmRSS') - before) / len(others):.0f} with its session, after the events")

    def time_until(self, writer, subscribers):
        """Returns the milliseconds from a request until all subscribers have bytes, or else until its ok."""
        waited, times = subscribers or [writer.socket], []
        with select.epoll() as poll:
            for one in waited:
                poll.register(one, select.EPOLLONESHOT)
            for _ in range(COMMITS):
                for one in waited:
                    poll.modify(one, select.EPOLLIN | select.EPOLLONESHOT)
                edit = f"<edit-config><target><running/></target><config>{self.change()}</config></edit-config>"
                began, left = time.perf_counter(), len(waited)
                writer.socket.sendall(f'<rpc xmlns="{BASE}" message-id="1">{edit}</rpc>'.encode() + END)
                while left:
                    left -= len(poll.poll())
                times.append((time.perf_counter() - began) * 1000)
                for one in [writer.socket, *subscribers]:
                    receive(one)
        return statistics.median(times)

    def instructions(self, agent, writer):
        def each():
            def commit():
                for _ in range(COMMITS):
                    writer.edit(self.change())
            return statistics.median(agent.instructions_of(commit) for _ in range(ROUNDS)) / COMMITS / 1000

        # Fill the history, which makes commits a little more costly.
        each()
        without = each()
        sleeping = [subscribe(connect(agent), "netconf-confirmed-commit") for _ in range(SUBSCRIBERS)]
        self.row(len(sleeping), "instructions of a commit with sleeping subscribers", each(), "thousand", without * 1.05,
                 note=f"{without:.1f} without")

    def change(self):
        return ROUTE.format(next(self.numbers))


def receive(connection):
    message = b""
    while not message.endswith(END):
        message += connection.recv(1 << 16) or b"<rpc-error>" + END
    if b"<rpc-error" in message:
        raise Failed(f"the session has ended, or has an error: {message}")


def connect(agent):
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(str(agent.socket))
    connection.sendall(HELLO.encode() + END)
    receive(connection)
    return connection


def subscribe(connection, notification):
    connection.sendall(SUBSCRIBE.format(notification).encode() + END)
    receive(connection)
    return connection
