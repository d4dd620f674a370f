"""Follows the page Drive a daemon."""

import contextlib
import os
import re
import signal
import socket
import subprocess
import time
from pathlib import Path

from quorate_pytest import wait_until

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "src/docs/drive-a-daemon.md"


def run(command, folder):
    """Runs a command, and returns its output. Processes that it leaves behind keep no pipe open."""
    variables = {**os.environ, "PYTHONPATH": str(ROOT / "tools/clients/python")}
    with open(folder / "printed", "w+") as printed:
        options = {"cwd": folder, "env": variables, "stdout": printed, "stderr": printed}
        subprocess.run(command, shell=True, check=False, stdin=subprocess.DEVNULL, **options)
        printed.seek(0)
        return " ".join(printed.read().split())


def type_in(command, shown, folder):
    pattern = ".*".join(re.escape(" ".join(it.split())) for it in shown.split("…"))
    deadline = time.monotonic() + 60

    while not re.fullmatch(pattern, printed := run(command, folder)):
        # A reader repeats a command that only shows something.
        is_repeated = "--socket" in command and time.monotonic() < deadline
        logs = "".join(log.read_text()[-2000:] for log in folder.glob("n?/log"))
        assert is_repeated, f"{command}\n{printed}\n{logs}"
        time.sleep(0.5)

    if server := re.search(r"http\.server --bind (\S+) \D*(\d+)", command):
        wait_until(lambda: listens(server[1], int(server[2])), timeout_s=60)


def listens(host, port):
    with socket.socket() as probe:
        return probe.connect_ex((host, port)) == 0


def kill_all(folder):
    for file in folder.glob("**/*.pid"):
        with contextlib.suppress(OSError, ValueError):
            pid = int(file.read_text())
            if Path(f"/proc/{pid}/cwd").resolve() == folder.resolve():
                os.kill(pid, signal.SIGKILL)


def test_each_command_prints_what_the_page_shows(tmp_path_factory):
    folder = tmp_path_factory.mktemp("d")
    blocks = re.findall(r"(?:`([\w/.]+)`:\n\n)?```(\w+)\n(.*?)```", PAGE.read_text(), re.DOTALL)
    assert len(blocks) > 8

    try:
        for name, language, text in blocks:
            if language == "console":
                for step in re.split(r"^\$ ", text, flags=re.MULTILINE)[1:]:
                    type_in(*step.split("\n", 1), folder)
            elif name:
                (folder / name).parent.mkdir(exist_ok=True)
                (folder / name).write_text(text)
    finally:
        kill_all(folder)
