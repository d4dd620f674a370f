"""The part of tools/bench that compares RESTCONF with NETCONF over SSH.

Each client has one connection and one open request. NETCONF passes from Python through OpenSSH's client, which h2load does not need.
So the rows also have the time at the local socket, which no SSH client can beat.
"""

import base64
import contextlib
import functools
import itertools
import json
import os
import pathlib
import pwd
import secrets
import shlex
import signal
import socket
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator

from bench_members import COMMAND_TIMEOUT_S, Agent, Node, ssh_command
from bench_netconf import ROUNDS, ROUTES, Session, edit
from bench_rows import TASK_TIMEOUT_S, Failed, Rows, free_port

LIST, PAGE = "/bench-routes:routes/route", 100
# Each edit writes a new description, so that it is a real commit.
DESCRIPTIONS = (f"change {number}" for number in itertools.count())


class RestconfBench(Rows):
    """The rows of --restconf."""

    def floor(self) -> None:
        """Does nothing: the only rows that depend on the disk are compared with each other."""

    def run(self) -> None:
        key = self.options.work / "key"
        output("ssh-keygen", "-q", "-N", "", "-t", "ed25519", "-f", str(key))
        for entries in self.options.entries:
            self.attempt(entries, "RESTCONF", functools.partial(self.measure, entries, key))

    def measure(self, entries: int, key: pathlib.Path) -> None:
        agent = Agent(self.options.agent, self.options.work / f"routes-{entries}", free_port())
        agent.write_configuration(key)
        http = RestconfClient(agent)
        count = min(entries, self.options.reps)
        ids = [f"{number * entries // count:07}" for number in range(count)]
        try:
            agent.start()
            agent.wait_until(
                "open",
                lambda: all(
                    line in agent.log.read_text()
                    for line in ("NETCONF is open", "listening for HTTPS")
                ),
            )
            local = Session.local(agent)
            local.fill(entries)
            with ssh_session(agent, key) as ssh:
                self.compare(
                    entries,
                    "GET",
                    [
                        lambda: http.median_ms([f"{LIST}={it}" for it in ids]),
                        lambda: read_ms(ssh, ids),
                        lambda: read_ms(local, ids),
                    ],
                )
                self.compare(
                    entries,
                    "PATCH",
                    [
                        lambda: http.patch_ms(ids),
                        lambda: edit_ms(ssh, ids),
                        lambda: edit_ms(local, ids),
                    ],
                )
            pages = [f"{LIST}?limit={PAGE}&after={it}" for it in ids if int(it) + PAGE < entries]
            self.row(entries, f"GET of a page of {PAGE}, p50", http.median_ms(pages), "ms")
            # Only the last entry has this text, so the search reads all of them.
            search_ms = http.median_ms([f"?content=config&search={entries - 1:07}"] * ROUNDS)
            self.row(entries, "search for one value, p50", search_ms, "ms", 300)
            page = f"{LIST}?content=config&order=natural&sublist-limit=4&limit={PAGE}"
            self.row(entries, "a table of the web page, p50", http.median_ms([page] * ROUNDS), "ms")
            # This resets the peak to the present size.
            pathlib.Path(f"/proc/{agent.process.pid}/clear_refs").write_text("5")
            before = agent.memory("VmHWM")
            took_ms = http.median_ms(["/bench-routes:routes"])
            self.row(
                entries,
                "growth of memory during a whole read",
                max(0, agent.memory("VmHWM") - before) / 1e6,
                "MB",
                note=f"in {took_ms:.0f} ms",
            )
        finally:
            agent.stop(signal.SIGKILL)

    def compare(self, entries: int, method: str, clients: list[Callable[[], float]]) -> None:
        """Lets the clients of RESTCONF, of SSH and of the local socket take turns."""
        rounds = [[client() for client in clients] for _ in range(ROUNDS)]
        http, ssh, local = (statistics.median(times) for times in zip(*rounds, strict=True))
        ratios = [times[0] / times[1] for times in rounds]
        self.row(
            entries,
            f"{method} of one entry, p50",
            http,
            "ms",
            note=f"NETCONF: {ssh:.3f} ms over SSH, {local:.3f} ms at the local socket",
        )
        self.row(
            entries,
            f"{method} / NETCONF over SSH",
            statistics.median(ratios),
            "times",
            1.2,
            note=f"{min(ratios):.2f} to {max(ratios):.2f} in {ROUNDS} rounds",
        )


class RestconfClient:
    """h2load, with a password in each request."""

    def __init__(self, agent: Agent | Node) -> None:
        """Adds the password to the last user in the settings of the agent, and switches HTTPS on."""
        password = secrets.token_hex()
        self.directory, self.address = agent.directory, f"127.0.0.1:{free_port()}"
        self.login = base64.b64encode(
            f"{pwd.getpwuid(os.getuid()).pw_name}:{password}".encode()
        ).decode()
        hashed = output(str(agent.program), "hash-password", given=password + "\n")
        with (agent.directory / "quorate.toml").open("a") as settings:
            settings.write(f'password-hash = "{hashed}"\n[http]\nlisten = "{self.address}"\n')

    def median_ms(self, paths: list[str], *options: str) -> float:
        log = self.directory / "h2load.log"
        log.unlink(missing_ok=True)
        report = output(
            "h2load",
            "-n",
            str(len(paths)),
            "-i",
            "-",
            f"--log-file={log}",
            "-H",
            f"authorization: Basic {self.login}",
            *options,
            given="".join(f"https://{self.address}/restconf/data{path}\n" for path in paths),
        )
        if f" {len(paths)} succeeded" not in report:
            raise Failed(f"{paths[0]}: {report}")
        return (
            statistics.median(int(line.split()[2]) for line in log.read_text().splitlines()) / 1e3
        )

    def patch_ms(self, ids: list[str]) -> float:
        body = self.directory / "body.json"
        body.write_text(json.dumps({"bench-routes:route": [{"description": next(DESCRIPTIONS)}]}))
        return self.median_ms(
            [f"{LIST}={it}" for it in ids],
            "-d",
            str(body),
            "-H",
            ":method: PATCH",
            "-H",
            "content-type: application/yang-data+json",
        )


def read_ms(session: Session, ids: list[str]) -> float:
    """Uses `get`, because /restconf/data has state too."""
    return netconf_ms(
        session,
        [
            f'<get><filter><routes xmlns="{ROUTES}"><route><id>{it}</id></route></routes></filter></get>'
            for it in ids
        ],
        "<next-hop>",
    )


def edit_ms(session: Session, ids: list[str]) -> float:
    return netconf_ms(
        session,
        [
            edit(
                "running",
                f"<route><id>{it}</id><description>{next(DESCRIPTIONS)}</description></route>",
            )
            for it in ids
        ],
        "<ok/>",
    )


def netconf_ms(session: Session, operations: list[str], expected: str) -> float:
    times = []
    for operation in operations:
        began = time.perf_counter()
        session.request(operation, expected)
        times.append(time.perf_counter() - began)
    return 1e3 * statistics.median(times)


@contextlib.contextmanager
def ssh_session(agent: Agent, key: pathlib.Path) -> Iterator[Session]:
    near, far = socket.socketpair()
    near.settimeout(TASK_TIMEOUT_S)
    with (
        near,
        subprocess.Popen(
            shlex.split(ssh_command(agent.ssh_port, key)), stdin=far.fileno(), stdout=far.fileno()
        ) as client,
    ):
        far.close()
        try:
            yield Session(near)
        finally:
            client.kill()


def output(*command: str, given: str = "") -> str:
    return subprocess.run(
        command, input=given, check=True, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S
    ).stdout.strip()
