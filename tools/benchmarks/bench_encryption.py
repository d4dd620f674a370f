"""The part of tools/bench that measures what `key-file` adds to a commit."""

import contextlib
import secrets
import socket
import statistics
import time
from collections.abc import Iterator

from bench_members import Agent
from bench_pushes import BASE, HELLO, exchange, route
from bench_rows import Failed, Rows

# Each round has new agents, because two equal processes differ by some percent.
ROUNDS = 6
SIZES = (1, 1_000)
BUDGET = 1.05


class EncryptionBench(Rows):
    """The rows of --encryption. An agent without a key and one with a key take turns at each commit."""

    def floor(self) -> None:
        """Does nothing, because the agent without a key is the floor."""

    def run(self) -> None:
        medians: dict[int, list[dict[str, float]]] = {entries: [] for entries in SIZES}
        for number in range(ROUNDS):
            kinds = ("clear", "encrypted") if number % 2 else ("encrypted", "clear")
            with contextlib.ExitStack() as stack:
                sessions = {kind: stack.enter_context(self.session(kind, number)) for kind in kinds}
                for entries in SIZES:
                    medians[entries].append(self.in_turns(sessions, entries))

        for entries, rounds in medians.items():
            ratios = [times["encrypted"] / times["clear"] for times in rounds]
            clear_ms = statistics.median(times["clear"] for times in rounds) * 1000
            note = f"{min(ratios):.3f} to {max(ratios):.3f} in {ROUNDS} rounds; {clear_ms:.3f} ms without"
            self.row(
                entries,
                "commit with a key, against one without, p50",
                statistics.median(ratios),
                "x",
                BUDGET,
                note=note,
            )

    @contextlib.contextmanager
    def session(self, kind: str, number: int) -> Iterator[socket.socket]:
        """Starts an agent, and opens a session."""
        agent = Agent(self.options.agent, self.options.work / f"{kind}-{number}")
        (agent.directory / "key").write_text(secrets.token_hex(32))
        (agent.directory / "quorate.toml").write_text(
            '[storage]\nkey-file = "key"\n' if kind == "encrypted" else ""
        )
        agent.start()
        try:
            agent.wait()
            with socket.socket(socket.AF_UNIX) as session:
                session.settimeout(60)
                session.connect(str(agent.socket))
                exchange(session, HELLO)
                yield session
        finally:
            agent.stop()

    def in_turns(self, sessions: dict[str, socket.socket], entries: int) -> dict[str, float]:
        """Returns the median seconds of each agent for a commit that changes this many entries."""
        times: dict[str, list[float]] = {kind: [] for kind in sessions}
        deadline = time.monotonic() + self.options.seconds
        while time.monotonic() < deadline:
            self.changes += 1
            routes = "".join(route(number, 1 + self.changes % 100) for number in range(entries))
            request = (
                f'<rpc xmlns="{BASE}" message-id="1"><edit-config><target><running/></target><config>'
                f'<routes xmlns="urn:bench:routes">{routes}</routes></config></edit-config></rpc>'
            )
            for kind, session in sessions.items():
                began = time.perf_counter()
                reply = exchange(session, request)
                times[kind].append(time.perf_counter() - began)
                if "<ok/>" not in reply:
                    raise Failed(reply)
        return {kind: statistics.median(values) for kind, values in times.items()}
