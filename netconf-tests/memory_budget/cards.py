"""Agents whose memory and processor time the kernel limits, as on a control card. This needs root."""

import base64
import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tools/benchmarks"))
from bench_budget import READ, capped
from bench_device import INTERFACES, MODULES, Client, Device
from bench_members import ROOT, Process
from bench_nested import interfaces
from bench_pushes import HELLO
from bench_rows import Failed, free_port

__all__ = ["HELLO", "INTERFACES", "READ", "Client", "Failed", "Process", "free_port", "interfaces"]

PROGRAM = Path(sys.argv[1]).resolve()
PATIENCE_S = 1800
REMOVAL = (
    f'<interfaces xmlns="{INTERFACES}" xmlns:n="urn:ietf:params:xml:ns:netconf:base:1.0" '
    'n:operation="remove"/>'
)
MODEL = """module card { yang-version 1.1; namespace "urn:card"; prefix c;
  %s
  container marks { leaf-list mark { type uint32; } }
}"""


class Card(Device):
    def __init__(self, directory, settings):
        super().__init__(PROGRAM, directory, settings)
        self.name = directory.name
        self.peak = 0
        self.power = threading.RLock()
        self.percent = None
        self.stopped_at = 0
        self.processor = Path(f"/sys/fs/cgroup/cpu/quorate-{os.getpid()}-{self.name}")
        (directory / "yang").mkdir()
        self.install("")

    def install(self, nodes):
        """Gives the model of the next start these further nodes."""
        (self.directory / "yang/card.yang").write_text(MODEL % nodes)

    def throttle(self):
        """Returns the part of the command that limits the processor time."""
        if self.percent is None:
            return []
        if self.runner[0] == "systemd-run":
            return [f"--property=CPUQuota={self.percent}%"]

        self.processor.mkdir(exist_ok=True)
        (self.processor / "cpu.cfs_quota_us").write_text(str(self.percent * 1000))
        return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', self.processor / "cgroup.procs"]

    def start(self):
        places = ["--config", "quorate.toml", "--data-dir", self.data, "--unix", self.socket]
        folders = ["--yang-dir", ROOT / "yang/standard", "--yang-dir", "yang"]
        models = [*folders, "--module", f"{MODULES},card"]
        command = [self.program, "run", "--ssh", "off", *places, *models]
        self.spawn([*self.runner, *self.throttle(), *command])

    def set_cap(self, mib):
        """Changes the limit of its memory. Stop it before you lower that."""
        if self.runner[0] == "systemd-run":
            self.runner = [re.sub(r"MemoryMax=\d+", f"MemoryMax={mib}", it) for it in self.runner]
        else:
            Path(self.runner[-1]).with_name("memory.limit_in_bytes").write_text(f"{mib}M")

    def copy_program(self):
        """Gives it a program that is not in the page cache, so that its pages count against the cap."""
        self.program = Path(shutil.copy(PROGRAM, self.directory / "quorate"))
        with self.program.open("rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def restart(self, how=signal.SIGTERM):
        with self.power:
            self.assert_alive()
            self.stop(how)
            self.stopped_at = time.monotonic()
            self.start()

    def assert_alive(self):
        with self.power:
            status = self.process and self.process.poll()
        assert status is None, f"{self.name} ended with {status}: {self.log.read_text()[-3000:]}"

    def until(self, what, condition):
        deadline = time.monotonic() + PATIENCE_S
        while not condition():
            self.assert_alive()
            assert time.monotonic() < deadline, f"{self.name} is not {what}: {self.status()}"
            # Each question takes processor time from a throttled card.
            time.sleep(0.2 if self.percent is None else 50 / self.percent**2)

    def wait(self):
        self.until("ready", lambda: self.run("health", "--writes").returncode == 0)

    def run(self, *words):
        command = [PROGRAM, *words, "--socket", self.socket]
        return subprocess.run(command, check=False, capture_output=True, text=True)

    def command(self, *words):
        done = self.run(*words)
        if done.returncode != 0:
            raise Failed(done.stdout + done.stderr)

    def status(self):
        return self.run("cluster", "status").stdout

    def state(self):
        return json.loads(self.run("cluster", "status", "--json").stdout or "{}")

    def call(self, operation):
        with Client(self) as client:
            client.socket.settimeout(PATIENCE_S)
            return client.call(operation)

    def edit(self, config):
        target = "<target><running/></target>"
        self.call(f"<edit-config>{target}<config>{config}</config></edit-config>")

    def accepts(self, config):
        try:
            self.edit(config)
        except (Failed, OSError):
            return False
        return True

    def load(self, count):
        """Adds interfaces until there are so many, or the card is full. Returns their number."""
        for first in range(0, count, 1000):
            # Beyond 65,535, the usual addresses would not be valid.
            entries = interfaces(range(first % 65_000, first % 65_000 + 1000))
            if not self.accepts(
                entries.replace("<name>eth", "<name>eth" + "x" * (first // 65_000))
            ):
                self.assert_alive()
                return first
        return count

    def remove_throttle(self):
        if self.processor.exists():
            self.processor.rmdir()


def watch(cards, is_over):
    while not is_over.wait(0.02):
        for card in cards:
            with contextlib.suppress(OSError, AttributeError, Failed):
                card.peak = max(card.peak, card.memory("RssAnon"))


def report(cards, what):
    peaks = [card.peak >> 20 for card in cards]
    print(f"{time.strftime('%X')} {what}: at most {peaks} MiB", flush=True)
    for card in cards:
        card.peak = 0


@contextlib.contextmanager
def chassis(size, cap_mib, settings="", cluster="", prepare=lambda card: None):
    """Returns cards that are ready, and not throttled yet. `prepare` gets each before its start."""
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-cards-")))
        (directory / "secret").write_bytes(base64.b64encode(os.urandom(32)))
        (directory / "secret").chmod(0o600)
        seeds = [f"127.0.0.1:{free_port()}" for _ in range(size)]

        cards = []
        for number, address in enumerate(seeds):
            member = (
                f"\n[cluster]\nnode-name = 'n{number}'\nlisten = '{address}'\nseeds = {seeds}\n"
                f"secret-file = '../secret'\n{cluster}\n"
            )
            card = Card(directory / f"n{number}", settings + (member if size > 1 else ""))
            stack.callback(card.remove_throttle)
            stack.enter_context(capped(card, cap_mib))
            assert card.runner, "the limits need root, and control groups"
            prepare(card)
            card.start()
            cards.append(card)
        for card in cards:
            card.wait()

        is_over = threading.Event()
        stack.callback(is_over.set)
        threading.Thread(target=watch, args=(cards, is_over)).start()
        yield cards
