"""Fixtures for pytest that run real agents with `quorate mock`, and your applications.

    def test_a_fan_has_a_limit(quorate_device):
        quorate_device.start("./fans")
        with pytest.raises(quorate.AgentError):
            quorate_device.edit("/fans:fans/fan[name='a']", {"rpm": 20000})

The option `quorate_models` in pytest.ini names the folder with the models, and the variable
QUORATE_PROGRAM the agent, if it is not `quorate` on the PATH.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeVar

import pytest
import quorate

T = TypeVar("T")
TIMEOUT_S = 60.0
_CLUSTER_STATE = "quorate-cluster:cluster-state"


def wait_until(condition: Callable[[], T | None], what: str = "", timeout_s: float = 10) -> T:
    """Calls `condition` until it returns something true, and returns that."""
    deadline = time.monotonic() + timeout_s
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {timeout_s:g} s for {what or 'a condition'}")
        time.sleep(0.02)
    return result


class Device:
    """One agent. Paths and data follow RFC 7951, and a refusal raises `quorate.AgentError`.

    Other clients connect with `host`, `ssh_port`, `https_port`, `user` and `password`.
    """

    def __init__(self, mock: Mock, facts: dict[str, Any]) -> None:
        self.name: str = facts["name"]
        self.host: str = facts["host"]
        self.ssh_port: int = facts["ssh-port"]
        self.https_port: int | None = facts["https-port"]
        self.user: str = facts["user"]
        self.password: str = facts["password"]
        self.directory = Path(facts["directory"])
        self.socket = str(self.directory / "applications.sock")
        self.client = quorate.Application("pytest", socket=self.socket)

        self._mock = mock
        self._agent: int | None = facts["process"]
        # Each has a flag that tells whether its start is awaited.
        self._applications: list[tuple[bool, subprocess.Popen[bytes]]] = []
        self._events: list[dict[str, Any]] = []
        self._listen()

    def start(self, *command: str | Path, wait: bool = True) -> subprocess.Popen[bytes]:
        """Starts an application, and waits until it has its configuration and votes, or is standby.

        One that only sends requests or receives notifications needs `wait=False`.
        """
        process = self._mock.spawn(*command, QUORATE_SOCKET=self.socket)
        self._applications.append((wait, process))

        def is_present() -> bool:
            if process.poll() is not None:
                raise RuntimeError(f"{command[0]} has ended with status {process.returncode}")
            listed = self.status().get("application", [])
            own = [it for it in listed if _session_of(it.get("process")) == process.pid]
            return bool(own) and all(it["presence"] in ("present", "standby") for it in own)

        if wait:
            wait_until(is_present, f"{command[0]} to attach", TIMEOUT_S)
        return process

    def edit(self, path: str, value: object = None, op: str = "merge") -> None:
        """Changes running, and waits until the applications of this agent have the change."""
        edit = {"path": path, "op": op}
        self.client.edit(edit if value is None else {**edit, "value": value})

        def is_applied() -> bool:
            listed = self.status().get("application", [])
            present = [it for it in listed if it["presence"] == "present"]
            return not any(int(it.get("revisions-behind", 0)) for it in present)

        wait_until(is_applied, "the applications to apply the change", TIMEOUT_S)

    def get(self, path: str, datastore: str = "operational") -> Any:
        """Returns the value of the node at `path`, or None. The lists above it need their keys."""
        value: Any = self.client.get(path, datastore=datastore, defaults=True)
        for name, has_keys in _steps(path):
            if isinstance(value, list):
                raise TypeError(f"{path} lacks the keys of a list")
            value = value.get(name, value.get(name.partition(":")[2]))
            if value is None:
                return None
            if has_keys:
                value = value[0]
        return value

    def call(self, path: str, input: dict[str, Any] | None = None) -> dict[str, Any]:
        """Calls an rpc or action, and returns its output."""
        return self.client.call(path, input)

    def event(self, name: str, timeout_s: float = 10) -> Any:
        """Returns the content of the next notification `module:name`. It may have come already."""

        def find() -> dict[str, Any] | None:
            return next((event for event in self._events if name in event), None)

        event = wait_until(find, f"the notification {name}", timeout_s)
        self._events.remove(event)
        return event[name]

    def coverage(self) -> dict[str, list[str]]:
        """Returns the `configuration`, `state` and `operations` that no application serves."""
        return self.client.request("coverage")

    def status(self) -> dict[str, Any]:
        """Returns the container `cluster-state`, with the leader, applications and alarms."""
        return dict(self.get(f"/{_CLUSTER_STATE}"))

    @property
    def is_running(self) -> bool:
        return self._agent is not None

    @property
    def pid(self) -> int | None:
        """The process id of the agent, or None after `kill`."""
        return self._agent

    def kill(self) -> None:
        """Kills the agent and its applications."""
        if self._agent is None:
            return
        self._applications = [it for it in self._applications if it[1].poll() is None]
        for _, process in self._applications:
            _kill(process)

        # An application may have ended the agent, to reset the device.
        with contextlib.suppress(ProcessLookupError):
            os.kill(self._agent, signal.SIGKILL)
        self._mock.await_end(self._agent)
        self._agent = None

    def restart(self) -> None:
        """Kills the agent and its applications, and starts them again with the stored data."""
        self.kill()
        self._agent = self._mock.start_agent(self)
        self._listen()

        killed, self._applications = self._applications, []
        for awaited, process in killed:
            assert isinstance(process.args, tuple)
            self.start(*process.args, wait=awaited)

    def _listen(self) -> None:
        """Collects all notifications from now on, until the agent ends."""
        params = {"protocol": 3, "application": "pytest", "notifications": ["NETCONF"]}
        attach = {"jsonrpc": "2.0", "id": 1, "method": "attach", "params": params}
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(self.socket)
            connection.sendall(json.dumps(attach).encode() + b"\n")
            lines = connection.makefile("rb")
        if error := json.loads(lines.readline()).get("error"):
            raise quorate.AgentError(error)

        def collect() -> None:
            with lines, contextlib.suppress(OSError, ValueError):
                for message in map(json.loads, lines):
                    if message.get("method") == "notification":
                        self._events.append(message["params"]["event"])

        threading.Thread(target=collect, daemon=True).start()


class Mock:
    """A run of `quorate mock` with further flags. Use it in a `with` statement."""

    def __init__(self, models: str | Path, *flags: str, directory: Path | None = None) -> None:
        """Applications are started in `directory`."""
        self.members: list[Device] = []
        self._program = os.environ.get("QUORATE_PROGRAM", "quorate")
        self._directory = directory
        self._processes: list[subprocess.Popen[bytes]] = []
        self._reports: list[dict[str, Any]] = []

        command = [self._program, "mock", str(models), "--json", "--port=0", *flags]
        self._mock = subprocess.Popen(command, stdout=subprocess.PIPE)
        threading.Thread(target=self._collect_reports, daemon=True).start()
        try:
            self.members = [Device(self, facts) for facts in self._report("devices")]
        except BaseException:
            self.close()
            raise

    def __enter__(self) -> Mock:  # noqa: PYI034 (Self needs Python 3.11)
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends all processes, and removes the data."""
        for process in self._processes:
            _kill(process)
        self._mock.terminate()
        self._mock.wait()

    def start(self, *command: str | Path) -> None:
        """Starts an application on each member."""
        for member in self.members:
            member.start(*command)

    def leader(self) -> Device:
        """Waits until the running members agree on one of them as leader, and returns it."""
        running = {member.name: member for member in self.members if member.is_running}

        def agreed() -> Device | None:
            names = {member.status().get("leader", "") for member in running.values()}
            return running.get(names.pop()) if len(names) == 1 else None

        return wait_until(agreed, "a leader", TIMEOUT_S)

    def kill_leader(self) -> Device:
        """Kills the leader with its applications, and returns it when there is a new one."""
        killed = self.leader()
        killed.kill()
        self.leader()
        return killed

    def spawn(self, *command: str | Path, **variables: str) -> subprocess.Popen[bytes]:
        """Starts a process, which ends with the mock. It can import the library for Python."""
        library = str(Path(__file__).parents[1])
        paths = os.pathsep.join(filter(None, [os.environ.get("PYTHONPATH"), library]))
        variables = {**os.environ, "PYTHONPATH": paths, "PYTHONUNBUFFERED": "1", **variables}

        process = subprocess.Popen(
            command, cwd=self._directory, env=variables, start_new_session=True
        )
        self._processes.append(process)
        return process

    def start_agent(self, device: Device) -> int:
        """Starts a killed agent again, and returns its process id when it has the mock's files."""
        self._reports.clear()
        agent = self.spawn(self._program, "mock-agent", device.directory / "quorate.toml")
        self._report("ready")
        return agent.pid

    def await_end(self, pid: int) -> None:
        for process in self._processes:
            if process.pid == pid:
                process.wait()
        wait_until(lambda: _session_of(pid) is None, "the agent to end", TIMEOUT_S)

    def _collect_reports(self) -> None:
        assert self._mock.stdout
        with self._mock.stdout as lines:
            for line in lines:
                self._reports.append(json.loads(line))

    def _report(self, name: str) -> Any:
        def find() -> Any:
            if self._mock.poll() is not None:
                raise RuntimeError("quorate mock has ended: its standard error has the reason")
            return next((report[name] for report in self._reports if name in report), None)

        return wait_until(find, "the agent to start", TIMEOUT_S)


def _kill(process: subprocess.Popen[bytes]) -> None:
    """Kills a process, together with those that it has started."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def _session_of(pid: int | None) -> int | None:
    try:
        return os.getsid(pid) if pid else None
    except ProcessLookupError:
        return None


def _steps(path: str) -> list[tuple[str, bool]]:
    """Returns the name of each step of a path, and whether it has keys."""
    steps = re.sub(r"""'[^']*'|"[^"]*\"""", "", path).split("/")
    return [(step.partition("[")[0], "[" in step) for step in steps if step]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("quorate_models", "the folder for `quorate mock`", default=".")


def _mock_of(config: pytest.Config, *flags: str) -> Mock:
    models = config.rootpath / config.getini("quorate_models")
    return Mock(models, *flags, directory=config.rootpath)


@pytest.fixture
def quorate_device(pytestconfig: pytest.Config) -> Iterator[Device]:
    """A new agent with the models and files of the folder `quorate_models`."""
    with _mock_of(pytestconfig) as mock:
        yield mock.members[0]


@pytest.fixture
def quorate_cluster(pytestconfig: pytest.Config) -> Iterator[Mock]:
    """A new cluster of three such agents."""
    with _mock_of(pytestconfig, "--cluster") as mock:
        yield mock
