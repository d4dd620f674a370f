"""The part of tools/bench with quorate-linux, in a network namespace of its own, beside `ip -batch`."""

import socket
import statistics
import subprocess
import time
from collections.abc import Iterable

from bench_members import ROOT, Agent
from bench_pushes import BASE, END, HELLO, exchange
from bench_rows import TASK_TIMEOUT_S, Failed, Rows

ROUTES, LINKS, ROUNDS = 10_000, 1000, 9
# The pause in which the application compares the kernel with the configuration after many events.
REST_S = 0.5
YANG = "urn:ietf:params:xml:ns:yang:ietf"
READ = (
    f'<get-data xmlns="{YANG}-netconf-nmda"><datastore xmlns:ds="{YANG}-datastores">ds:operational</datastore>'
    f'<subtree-filter><interfaces xmlns="{YANG}-interfaces"/></subtree-filter></get-data>'
)


class LinuxBench(Rows):
    """The rows of --linux. The ok of an edit comes when the kernel has the change."""

    def floor(self) -> None:
        """Does nothing: `ip` is the floor."""

    def run(self) -> None:
        agent = Agent(self.options.agent, self.options.work / "agent")
        self.linux = Agent(
            self.options.agent.with_name("quorate-linux"), self.options.work / "linux"
        )
        applications = agent.directory / "applications.sock"
        try:
            agent.spawn(
                [
                    agent.program,
                    "run",
                    "--data-dir",
                    "data",
                    "--yang-dir",
                    ROOT / "yang/standard",
                    "--yang-dir",
                    ROOT / "tools/linux",
                    "--module",
                    "quorate-linux",
                    "--module",
                    "iana-if-type",
                    "--feature",
                    "ietf-interfaces:*",
                    "--ssh",
                    "off",
                    "--unix",
                    agent.socket,
                    "--applications",
                    applications,
                ]
            )
            agent.wait()
            self.linux.spawn(
                [
                    "unshare",
                    "--net",
                    "--uts",
                    self.linux.program,
                    "--socket",
                    applications,
                    "--state-dir",
                    ".",
                ]
            )
            self.linux.wait_until(
                "its connections", lambda: self.linux.log.read_text().count("attached") == 5
            )
            with socket.socket(socket.AF_UNIX) as self.session:
                self.session.settimeout(TASK_TIMEOUT_S)
                self.session.connect(str(agent.socket))
                exchange(self.session, HELLO)
                self.ip(
                    [
                        "link add eth0 up type veth peer eth1",
                        "link set eth1 up",
                        "address add 192.0.2.1/24 dev eth0",
                    ]
                )
                self.memory_row(None, 8)
                self.attempt(ROUTES, "routes", self.route_rows)
                self.attempt(LINKS, "interfaces", self.link_rows)
        finally:
            self.linux.stop()
            agent.stop()

    def route_rows(self) -> None:
        alone, ours = [], []
        for _ in range(ROUNDS):
            self.request(edit(f'<routing xmlns="{YANG}-routing" nc:operation="remove"/>'))
            time.sleep(REST_S)
            alone.append(self.ip_alone())
            ours.append(self.request(routes(range(ROUTES)))[0])
        floor, measured = statistics.median(alone), statistics.median(ours)
        self.row(ROUTES, "floor: ip -batch adds the routes", floor, "ms")
        self.row(
            ROUTES,
            "all routes in one commit",
            measured,
            "ms",
            2 * floor,
            note=f"{measured / floor:.2f} of ip",
        )
        self.memory_row(ROUTES, None)
        times = [self.request(routes([ROUTES + number]))[0] for number in range(self.options.reps)]
        if self.ip(["route show proto 113"])[1].count("\n") != ROUTES + len(times):
            raise Failed("the kernel lacks routes")
        self.row(
            ROUTES,
            "one more route, p50",
            statistics.median(times),
            "ms",
            2,
            note=f"worst {max(times):.1f} ms",
        )

    def ip_alone(self) -> float:
        """Returns the milliseconds for all routes in a new namespace, in which nobody listens to their events."""
        batch = self.options.work / "batch"
        batch.write_text(
            "".join(f"route add {prefix(number)} via 192.0.2.2\n" for number in range(ROUTES))
        )
        script = """ip link add eth0 up type veth peer eth1; ip link set eth1 up; ip address add 192.0.2.1/24 dev eth0
                    began=$EPOCHREALTIME; ip -batch "$0"; echo $((${EPOCHREALTIME/[.,]} - ${began/[.,]}))"""
        microseconds = subprocess.check_output(
            ["unshare", "--net", "bash", "-ec", script, batch], timeout=TASK_TIMEOUT_S
        )
        time.sleep(REST_S)
        return int(microseconds) / 1e3

    def link_rows(self) -> None:
        self.ip(f"link add v{number} type veth peer v{number + 1}" for number in range(0, LINKS, 2))
        self.ip(
            f"address add 172.16.{number >> 8}.{number & 255}/32 dev v{number}"
            for number in range(LINKS)
        )
        time.sleep(10 * REST_S)
        self.row(
            LINKS,
            "floor: ip -statistics address",
            statistics.median(self.ip(["address"])[0] for _ in range(ROUNDS)),
            "ms",
        )
        times, replies = zip(*(self.request(READ) for _ in range(3 * ROUNDS)), strict=True)
        if any(reply.count(b"<in-octets>") < LINKS for reply in replies):
            raise Failed("the reply lacks interfaces")
        self.row(
            LINKS,
            "state of all interfaces, p50",
            statistics.median(times),
            "ms",
            50,
            note=f"{len(replies[0]) / 1e6:.1f} MB",
        )

    def memory_row(self, entries: int | None, budget: int | None) -> None:
        time.sleep(REST_S)
        self.row(
            entries, "idle memory of quorate-linux", self.linux.memory("VmRSS") / 1e6, "MB", budget
        )

    def ip(self, commands: Iterable[str]) -> tuple[float, str]:
        """Runs commands in the namespace of the application. Returns their milliseconds and their output."""
        began = time.monotonic()
        output = subprocess.check_output(
            [
                "nsenter",
                "--net",
                "--target",
                str(self.linux.process.pid),
                "ip",
                "-statistics",
                "-batch",
                "-",
            ],
            input="\n".join(commands),
            text=True,
            timeout=TASK_TIMEOUT_S,
        )
        return 1e3 * (time.monotonic() - began), output

    def request(self, operation: str) -> tuple[float, bytearray]:
        """Returns the milliseconds of a request, and its reply."""
        message, reply = (
            f'<rpc xmlns="{BASE}" xmlns:nc="{BASE}" message-id="1">{operation}</rpc>'.encode()
            + END,
            bytearray(),
        )
        began = time.monotonic()
        self.session.sendall(message)
        while END not in reply[-16:] and (received := self.session.recv(1 << 16)):
            reply += received
        took = time.monotonic() - began
        if not reply or any(
            word in reply[:1000] for word in (b"rpc-error", b"applied=", b"incomplete=")
        ):
            raise Failed(reply[:1000].decode())
        return 1e3 * took, reply


def prefix(number: int) -> str:
    return f"10.{number >> 8}.{number & 255}.0/24"


def edit(content: str) -> str:
    return f"<edit-config><target><running/></target><config>{content}</config></edit-config>"


def routes(numbers: Iterable[int]) -> str:
    entries = "".join(
        f"<route><destination-prefix>{prefix(number)}</destination-prefix><next-hop>"
        "<next-hop-address>192.0.2.2</next-hop-address></next-hop></route>"
        for number in numbers
    )
    return edit(
        f'<routing xmlns="{YANG}-routing"><control-plane-protocols><control-plane-protocol><type>static</type>'
        f'<name>main</name><static-routes><ipv4 xmlns="{YANG}-ipv4-unicast-routing">{entries}</ipv4>'
        "</static-routes></control-plane-protocol></control-plane-protocols></routing>"
    )
