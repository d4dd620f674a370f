"""The part of tools/bench that measures the command line."""
import json
import socket
import statistics
import threading
import time

from bench_members import Agent
from bench_rows import Failed, Rows

ENTRIES, PASTED, REPEATS = 1_000_000, 10_000, 50
SCREEN = {"rows": 200, "columns": 200}


class ShellBench(Rows):
    """The rows of --shell. The times are those from the last key until the whole answer."""

    def run(self):
        agent = Agent(self.options.agent, self.options.work / "shell")
        agent.start()
        try:
            agent.wait()
            self.load(agent.target, "fill-running", entries=ENTRIES)
            with socket.socket(socket.AF_UNIX) as terminal:
                terminal.settimeout(60)
                terminal.connect(str(agent.socket.with_name("cli.sock")))
                enter(terminal, json.dumps({"screen": SCREEN}) + "\nconfigure\r", "# ")
                self.measure(terminal)
        finally:
            agent.stop()

    def measure(self, terminal):
        for name, typed, key, end in (("help for all keys", "", "?", " more"), ("help for 100 keys", "09876", "?", "0987699"),
                                      ("tab for one key", "0987654", "\t", " ")):
            line, times = f"set routes route {typed}", []
            for _ in range(REPEATS):
                enter(terminal, "\x03" + line, line)
                times.append(1e3 * enter(terminal, key, end))
            self.row(ENTRIES, name, statistics.median(times), "ms", 20, note=f"longest {max(times):.1f} ms")
        lines = "".join(f"set routes route {number * 97:07} metric 7\r" for number in range(PASTED))
        self.row(ENTRIES, f"{PASTED} pasted commands, and their commit", enter(terminal, f"\x03{lines}commit\r", "Committed"), "s", 1)


def enter(terminal, keys, end):
    """Sends keys, and returns the seconds until the output has the text `end`."""
    began, output = time.monotonic(), b""
    sender = threading.Thread(target=terminal.sendall, args=(keys.encode(),))
    sender.start()
    while end.encode() not in output:
        received = terminal.recv(1 << 16)
        if not received:
            raise Failed("the agent has ended the session")
        output = output[-100:] + received
    sender.join()
    return time.monotonic() - began
