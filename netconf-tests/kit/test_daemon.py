"""Follows the page Drive a daemon."""

import contextlib
import http.client
import os
import re
import signal
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from ncclient import manager
from quorate_pytest import wait_until

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "src/docs/drive-a-daemon.md"
BLOCKS = re.findall(r"(?:`([\w/.]+)`:\n\n)?```(\w+)\n(.*?)```", PAGE.read_text(), re.DOTALL)
N3 = "127.0.0.13"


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


@pytest.fixture
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("d")
    yield folder
    kill_all(folder)
    wait_until(lambda: not any(listens(f"127.0.0.1{it}", 8840) for it in (1, 2, 3)))
    wait_until(lambda: not listens("127.0.0.10", 9000))


def follow(blocks, folder):
    for name, language, text in blocks:
        if language == "console":
            for step in re.split(r"^\$ ", text, flags=re.MULTILINE)[1:]:
                type_in(*step.split("\n", 1), folder)
        elif name:
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_text(text)


def add_service(name, port):
    """Commits a service on n1, and returns the reply."""
    login = {"username": "admin", "password": "tutorial", "hostkey_verify": False}
    service = f"<name>{name}</name><port>{port}</port><server>127.0.0.10:9000</server>"
    config = (
        f'<config><proxy xmlns="urn:example:proxy"><service>{service}</service></proxy></config>'
    )

    with manager.connect(host="127.0.0.11", port=8340, **login) as n1:
        n1.edit_config(target="candidate", config=config)
        return n1.commit().xml


def connection_to(port):
    # A paused HAProxy lets a client wait for two seconds or longer.
    return contextlib.closing(http.client.HTTPConnection(N3, port, timeout=1.5))


def fetch(connection):
    connection.request("GET", "/")
    assert connection.getresponse().read() == b"hello\n"


@contextlib.contextmanager
def undisturbed_clients(port):
    """Fails if a client sees an error or hangs. One reconnects each time, and one only if told."""
    ending = threading.Event()

    def keep_fetching(reconnects):
        with connection_to(port) as connection:
            while not ending.is_set():
                fetch(connection)
                if reconnects:
                    connection.close()

    with ThreadPoolExecutor() as threads:
        clients = [threads.submit(keep_fetching, reconnects) for reconnects in (True, False)]
        try:
            yield
        finally:
            ending.set()
            for client in clients:
                client.result()


def test_each_command_prints_what_the_page_shows(folder):
    assert len(BLOCKS) > 8
    follow(BLOCKS, folder)


def test_a_service_that_fails_does_not_disturb_the_others(folder):
    cluster_start = [language for _, language, _ in BLOCKS].index("console")
    follow(BLOCKS[: cluster_start + 1], folder)
    assert "applied=" not in add_service("healthy", 8081)
    rendered = folder / "n3/haproxy.cfg"

    def retry():
        before = rendered.stat().st_mtime_ns
        run("quorate applications --retry proxy --socket n3/netconf.sock", folder)
        wait_until(lambda: rendered.stat().st_mtime_ns != before, "a retry", timeout_s=60)

    with undisturbed_clients(8081):
        for port in range(8090, 8095):
            assert "applied=" not in add_service(f"reload-{port}", port)

        with socket.create_server((N3, 8082)):
            assert "Address already in use" in add_service("blocked", 8082)
            for _ in range(4):
                retry()

            add_service("later", 8083)
            with connection_to(8083) as later:
                fetch(later)

        retry()
        wait_until(lambda: listens(N3, 8082), "the failed service", timeout_s=60)
        with connection_to(8082) as blocked:
            fetch(blocked)
