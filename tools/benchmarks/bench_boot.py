"""tools/bench --boot: the time and the memory that folders of models cost at each start."""

import json
import os
import pathlib
import re
import shutil
import socket
import statistics
import subprocess
import time
from concurrent.futures import ProcessPoolExecutor
from typing import NamedTuple

from bench_members import ROOT
from bench_rows import Failed, Rows

BASE = "urn:ietf:params:xml:ns:netconf:base:1.0"
HELLO = f"""<hello xmlns="{BASE}"><capabilities>
    <capability>urn:ietf:params:netconf:base:1.0</capability></capabilities></hello>"""
GROUP = """<nacm xmlns="urn:ietf:params:xml:ns:yang:ietf-netconf-acm">
    <groups><group><name>@NAME@</name></group></groups></nacm>"""
READ = "<get-config><source><running/></source></get-config>"
END = b"]]>]]>"
# An optional file in a folder, with configuration in XML. @NAME@ differs at each start.
EDIT_FILE = "first-edit.txt"
WARM_STARTS = 3


class Start(NamedTuple):
    seconds: float
    processor_seconds: float
    resident_mib: float
    peak_mib: float


def exchange(connection: socket.socket, message: str) -> bytes:
    connection.sendall(message.encode() + END)
    reply = b""
    while not reply.endswith(END):
        piece = connection.recv(1 << 20)
        if not piece:
            raise Failed("the agent closed the session")
        reply += piece
    return reply


def edit_and_read(connection: socket.socket, config: str) -> None:
    """Makes the agent build the tables that it builds only on demand."""
    exchange(connection, HELLO)
    edit = f"<edit-config><target><running/></target><config>{config}</config></edit-config>"
    for operation in edit, READ:
        reply = exchange(connection, f'<rpc message-id="1" xmlns="{BASE}">{operation}</rpc>')
        if b"<rpc-error" in reply:
            raise Failed(reply[:1000].decode(errors="replace"))


def boot(program: pathlib.Path, settings: pathlib.Path, config: str) -> Start:
    began = time.monotonic()
    command = [str(program), "run", "--config", str(settings)]
    with (
        subprocess.Popen(command, stderr=subprocess.DEVNULL) as agent,
        socket.socket(socket.AF_UNIX) as connection,
    ):
        try:
            while connection.connect_ex(str(settings.with_name("netconf.sock"))):
                if agent.poll() is not None:
                    raise Failed("the agent did not start")
                time.sleep(0.01)
            edit_and_read(connection, config.replace("@NAME@", f"n{time.monotonic_ns()}"))
            seconds = time.monotonic() - began
            # These times and the peak include the child process that compiles.
            ticks = pathlib.Path(f"/proc/{agent.pid}/stat").read_text().split()[13:17]

            time.sleep(1.5)
            status = pathlib.Path(f"/proc/{agent.pid}/status").read_text()
        finally:
            agent.terminate()
        peak_kib = os.wait4(agent.pid, 0)[2].ru_maxrss

    resident_kib = int(re.findall(r"VmRSS:\s+(\d+)", status)[0])
    processor_seconds = sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
    return Start(seconds, processor_seconds, resident_kib / 1024, peak_kib / 1024)


def save_texts(folder: pathlib.Path, data: pathlib.Path, texts: pathlib.Path) -> list[str]:
    """Writes the modules of a data directory. Returns the files of the folder's implemented ones."""
    models = json.loads(next(data.glob("models-*")).read_text())["options"]
    texts.mkdir()
    for name, text in models["sources"]:
        (texts / f"{name}.yang").write_text(text)

    own = {it.stem.partition("@")[0] for it in folder.rglob("*.yang")}
    return [f"{name}.yang" for name, _ in models["modules"] if name in own]


class BootBench(Rows):
    """The rows of --boot. With --earlier, the budgets are the figures of that program."""

    def floor(self) -> None:
        """Does nothing: a start waits for the processor, and not for the disk."""

    def run(self) -> None:
        # A program in a checkout does not find these modules by itself.
        os.environ.setdefault("QUORATE_STANDARD_DIR", str(ROOT / "yang/standard"))
        os.environ["XDG_CACHE_HOME"] = str(self.options.work)
        for folder in self.options.boot:
            self.rows_of_folder(folder.resolve())

    def rows_of_folder(self, folder: pathlib.Path) -> None:
        work = self.options.work / folder.name
        self.attempt(None, folder.name, lambda: self.rows_of_starts(folder, work))
        if shutil.which("yanglint"):
            self.attempt(None, "yanglint", lambda: self.rows_of_yanglint(folder, work))

    def rows_of_starts(self, folder: pathlib.Path, work: pathlib.Path) -> None:
        for which in "first", "second":
            seconds = self.prepare(folder, work)
            self.row(None, f"{folder.name}: {which} mock is ready", seconds, "s")

        edit = folder / EDIT_FILE
        config = GROUP + (edit.read_text() if edit.exists() else "")
        earlier = self.options.earlier and self.starts(self.options.earlier, work, config)
        own = self.starts(self.options.agent, work, config)

        for number, which in enumerate(["first", "warm"]):
            for at, unit in enumerate(["s", "s", "MiB", "MiB"]):
                name = f"{folder.name}: {which} start, {Start._fields[at].replace('_', ' ')}"
                self.row(None, name, own[number][at], unit, earlier and earlier[number][at])

        megabytes = (work / "data/compiled-models").stat().st_size / 1e6
        self.row(None, f"{folder.name}: compiled models", megabytes, "MB")

    def starts(self, program: pathlib.Path, work: pathlib.Path, config: str) -> list[Start]:
        """Returns the first start, and the medians of warm ones."""
        shutil.rmtree(work / "data", ignore_errors=True)
        # Release 0.1.6 still tries the models in a child process at the second start.
        first, _, *warm = (
            boot(program, work / "quorate.toml", config) for _ in range(2 + WARM_STARTS)
        )
        return [first, Start(*map(statistics.median, zip(*warm, strict=True)))]

    def prepare(self, folder: pathlib.Path, work: pathlib.Path) -> float:
        """Copies the settings and the repaired modules of a mock. Returns the time of its start."""
        began = time.monotonic()
        command = [self.options.agent, "mock", folder, "--port", "0", "--json"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as mock:
            try:
                line = mock.stdout.readline() if mock.stdout else b""
                seconds = time.monotonic() - began
                device = pathlib.Path(json.loads(line)["devices"][0]["directory"])
                repaired = device.with_name("repaired")
                shutil.copytree(repaired, work / "repaired", dirs_exist_ok=True)
                settings = (device / "quorate.toml").read_text()
            finally:
                mock.terminate()

        (work / "repaired/compiled-models").unlink()
        (work / "quorate.toml").write_text(settings.replace(str(device.parent), str(work)))
        return seconds

    def rows_of_yanglint(self, folder: pathlib.Path, work: pathlib.Path) -> None:
        """Compiles the modules that the agent has implemented, from the texts that it has saved."""
        texts = work / "texts"
        # The peak of a child begins with the memory of this process, so that must stay small.
        with ProcessPoolExecutor(1) as other_process:
            files = other_process.submit(save_texts, folder, work / "data", texts).result()

        with subprocess.Popen(["yanglint", *files], cwd=texts, stderr=subprocess.DEVNULL) as lint:
            _, status, usage = os.wait4(lint.pid, 0)

        note = "it refuses a module, so it may have stopped early" if status else ""
        seconds = usage.ru_utime + usage.ru_stime
        self.row(None, f"{folder.name}: yanglint, processor seconds", seconds, "s", note=note)
        self.row(None, f"{folder.name}: yanglint, peak", usage.ru_maxrss / 1024, "MiB")
