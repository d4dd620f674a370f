"""Runs the agents from which tools/optimize learns.

`train.py profile PROGRAM FOLDER` trains an instrumented program. The compiler takes code that
does not run here for cold. So every front end is used, with other models than the benchmarks have.

`train.py calls PROGRAM FOLDER` lets valgrind list the functions that run in agents with little to do.
"""

import contextlib
import getpass
import os
import pathlib
import sys
import tempfile
from collections.abc import Iterator

import workloads
from bench_members import ROOT, Node, Nodes
from bench_restconf import RestconfClient, output
from bench_rows import Failed, free_port

MODULES = ("ietf-interfaces", "ietf-ip", "iana-if-type", "ietf-access-control-list")
CALLGRIND = ("valgrind", "--quiet", "--tool=callgrind", "--demangle=no", "--compress-strings=no")


class Trainee(Node):
    """An agent with SSH and public models. `wrapper` is the command that runs it."""

    def __init__(self, program: pathlib.Path, directory: pathlib.Path, wrapper: list[str]) -> None:
        super().__init__(program, directory, directory.name)
        self.wrapper = wrapper
        self.ssh_port = free_port()
        self.key = directory / "key"
        output("ssh-keygen", "-q", "-N", "", "-t", "ed25519", "-f", str(self.key))

        public = self.key.with_suffix(".pub").read_text().strip()
        (directory / "quorate.toml").write_text(
            "[storage]\nsnapshot-log-mib = 1\n"
            f'[[users]]\nname = "{getpass.getuser()}"\nadmin = true\nauthorized-keys = ["{public}"]\n'
        )

    def start(self, *join: str) -> None:
        self.run("--node-name", self.name, "--peer", self.address, *join)

    def start_alone(self) -> None:
        self.log.write_text("")
        self.run()
        self.wait_until("open", lambda: "NETCONF is open" in self.log.read_text())

    def run(self, *options: str) -> None:
        models = ["--yang-dir", ROOT / "yang/standard", *(f"--module={it}" for it in MODULES)]
        models += ["--feature", "ietf-access-control-list:*"]
        files = ["--config", "quorate.toml", "--data-dir", "data"]
        listeners = ["--ssh", f"127.0.0.1:{self.ssh_port}", "--unix", self.socket]
        self.spawn([*self.wrapper, self.program, "run", *models, *files, *listeners, *options])

    def end(self) -> None:
        """Stops the agent. It writes what it has counted only if it ends in order."""
        process = self.process
        self.stop()
        if process and process.returncode != 0:
            raise Failed(f"{self.name} ended with {process.returncode}: {self.log.read_text()}")


class Cluster(Nodes):
    def __init__(self, program: pathlib.Path, directory: pathlib.Path, wrapper: list[str]) -> None:
        super().__init__(program, directory)
        self.wrapper = wrapper

    def new(self) -> Trainee:
        directory = self.directory / f"member-{len(self.members) + 1}"
        member = Trainee(self.program, directory, self.wrapper)
        self.members.append(member)
        return member

    @contextlib.contextmanager
    def running(self) -> Iterator[tuple[Trainee, Trainee]]:
        """Yields the leader and a follower."""
        try:
            self.start()
            leader = self.leader()
            yield leader, next(it for it in self.members if it is not leader)
        finally:
            with contextlib.ExitStack() as stack:
                for member in self.members:
                    stack.callback(member.end)


def train_alone(agent: Trainee) -> None:
    http = RestconfClient(agent)
    try:
        agent.start_alone()
        workloads.load(agent, workloads.PORTS)
        workloads.write(agent, sessions=1, each=1000)
        workloads.write(agent, sessions=16, each=200)
        workloads.read(agent, rounds=1000)
        workloads.read_all(agent)
        workloads.restconf(http)
        workloads.gnmi(http)
        workloads.command_line(agent)

        with workloads.application(agent):
            workloads.transactions(agent, count=100)
            workloads.write(agent, sessions=4, each=200)
            workloads.telemetry(agent, http)

        for _ in range(3):
            agent.end()
            agent.start_alone()
    finally:
        agent.end()


def train_cluster(cluster: Cluster) -> None:
    with cluster.running() as (leader, follower):
        workloads.load(leader, workloads.PORTS)
        for sessions, each in ((1, 1000), (8, 400), (64, 150)):
            workloads.write(leader, sessions, each)
        workloads.write(follower, sessions=8, each=300)
        workloads.read(follower, rounds=300)

        with contextlib.ExitStack() as stack:
            for member in cluster.members:
                stack.enter_context(workloads.application(member))
            for member in (leader, follower):
                workloads.transactions(member, count=30)
                workloads.write(member, sessions=8, each=50)

        cluster.transfer()


def use_lightly(agent: Trainee) -> None:
    workloads.load(agent, ports=4)
    workloads.write(agent, sessions=1, each=3)
    workloads.transactions(agent, count=1)
    workloads.read(agent, rounds=1)


def list_calls(program: pathlib.Path, directory: pathlib.Path, folder: pathlib.Path) -> None:
    """The names of the lists sort what every agent needs before what only some need."""

    def wrapper(name: str) -> list[str]:
        return [*CALLGRIND, f"--callgrind-out-file={folder}/{name}.%p"]

    agent = Trainee(program, directory / "alone", [])
    try:
        for name in ("2-first-start", "1-warm-start"):
            agent.wrapper = wrapper(name)
            agent.start_alone()
            agent.end()

        agent.wrapper = wrapper("3-clients")
        agent.start_alone()
        use_lightly(agent)
        agent.end()
    finally:
        agent.stop()

    with Cluster(program, directory, wrapper("4-cluster")).running() as (leader, follower):
        use_lightly(leader)
        use_lightly(follower)


def main() -> None:
    kind = sys.argv[1]
    program, folder = (pathlib.Path(it).resolve() for it in sys.argv[2:])
    # Only the agents count, and not the commands that ask for their status.
    os.environ["LLVM_PROFILE_FILE"] = os.devnull

    with tempfile.TemporaryDirectory(dir=folder.parent) as name:
        directory = pathlib.Path(name)
        if kind == "calls":
            list_calls(program, directory, folder)
            return

        wrapper = ["env", f"LLVM_PROFILE_FILE={folder}/%p.profraw"]
        train_alone(Trainee(program, directory / "alone", wrapper))
        train_cluster(Cluster(program, directory, wrapper))


if __name__ == "__main__":
    main()
