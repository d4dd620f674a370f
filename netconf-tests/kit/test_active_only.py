"""Members that take turns at one piece of hardware, with the programs `active` of each library."""

import os
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import quorate
from quorate_pytest import Mock
from test_generate import HERE, Project
from units import command, eventually

REQUIRED = '[[applications.required]]\nname = "rack"\npaths = ["/rack:shelf"]\n'
LONG_MS, SHORT_MS = 30_000, 1_000
# The time in which a member that did not wait would begin.
GRACE_S = 1
ALARM_DELAY_S = 2


class Rack:
    """The drivers of all members, and the steps that they have taken."""

    def __init__(self, project, mock, folder, deadline_ms):
        self.project, self.mock, self.folder, self.deadline_ms = project, mock, folder, deadline_ms
        self.hardware = folder / "hardware"
        self.hardware.touch()
        self.drivers = {member.name: self.start(member) for member in mock.members}
        self.active = mock.leader()
        self.others = [member for member in mock.members if member is not self.active]
        eventually(lambda: presence(self.active) == "present")
        # The drivers attach in any order.
        eventually(lambda: all(presence(member) == "standby" for member in self.others))
        eventually(lambda: not any(map(alarms, mock.members)))

    def start(self, member):
        variables = [f"HARDWARE={self.hardware}", f"BRAKE={self.brake(member)}"]
        variables += [f"CARD={member.name}", f"DEADLINE_MS={self.deadline_ms}"]
        return member.start("env", *variables, *self.project.command)

    def brake(self, member):
        """While this file exists, a commit hook of the member does not return."""
        return self.folder / f"brake-{member.name}"

    def steps(self, *kinds):
        lines = self.hardware.read_text().splitlines()
        return [line for line in lines if line.split()[1] in kinds]

    def clear(self):
        self.hardware.write_text("")

    def move_to(self, member):
        command(self.active, "cluster", "transfer-leadership", "--to", member.name)

    def hold_change(self, pool, *fans):
        """Sends a change, whose first hook does not return. Returns its future reply."""
        self.brake(self.active).touch()
        reply = pool.submit(edit, self.others[1], *fans)
        eventually(lambda: self.steps("begin"))
        return reply


def edit(member, *fans, speed=9):
    path = "/rack:shelf[name='a']/fan[name='{}']/max-rpm"
    return member.client.edit(*({"path": path.format(it), "value": str(speed)} for it in fans))


def presence(member):
    listed = member.status().get("application", [])
    return next((it["presence"] for it in listed if it["name"] == "rack"), None)


def alarms(member):
    return {it["id"] for it in member.status().get("alarm", []) if it["resource"] == "rack"}


def applying(member, *fans):
    return [f"{member.name} {step} a {fan}" for fan in fans for step in ("begin", "end")]


@pytest.fixture(scope="module", params=["c", "python", "rust"])
def project(request, tmp_path_factory):
    project = Project(request.param, tmp_path_factory.mktemp(request.param))
    project.generate(HERE / "models", "--project")
    project.build(project.program("active"))
    return project


@pytest.fixture
def pool():
    with ThreadPoolExecutor() as pool:
        yield pool


@pytest.fixture
def cluster(pool, project, models):
    (models / "quorate.toml").write_text(REQUIRED)
    with Mock(models, "--cluster", directory=project.folder) as mock:
        yield mock


def test_a_single_node_is_always_active(project, models, tmp_path):
    with Mock(models, directory=project.folder) as mock:
        rack = Rack(project, mock, tmp_path, LONG_MS)
        edit(rack.active, 1)
        name = rack.active.name
        assert rack.steps("role", "begin", "end") == [
            f"{name} role active 0",
            *applying(rack.active, 1),
        ]


def test_each_new_active_member_sweeps_and_applies_everything(project, cluster, tmp_path):
    rack = Rack(project, cluster, tmp_path, LONG_MS)
    first, (second, third) = rack.active, rack.others
    assert "applied" not in edit(second, 1, 2)
    assert rack.steps("begin", "end") == applying(first, 1, 2)

    sweeps = rack.steps("sweep")
    for old, new in (first, second), (second, first):
        rack.clear()
        rack.active = old
        rack.move_to(new)
        with pytest.raises(quorate.AgentError, match=f"too fast for {new.name}"):
            edit(third, 1, speed=101)

        assert rack.steps("role") == [f"{old.name} role standby 0", f"{new.name} role active 0"]
        assert rack.steps("keep") == [f"{new.name} keep a {fan}" for fan in (1, 2)]
        assert rack.steps("begin", "end") == applying(new, 1, 2)
        assert [presence(old), presence(new)] == ["standby", "present"]
        sweeps += rack.steps("sweep")

    _, _, lineages, terms = zip(*map(str.split, sweeps), strict=True)
    assert len(set(lineages)) == 1
    assert sorted(set(terms), key=int) == list(terms)
    assert not any(map(alarms, cluster.members))


def test_the_new_member_waits_for_the_running_hook(project, cluster, tmp_path, pool):
    rack = Rack(project, cluster, tmp_path, LONG_MS)
    old, new = rack.active, rack.others[0]
    reply = rack.hold_change(pool, 1, 2)
    rack.move_to(new)

    time.sleep(GRACE_S)
    assert not reply.done()
    rack.brake(old).unlink()
    assert "applied" not in reply.result()
    assert rack.steps("begin", "end") == applying(old, 1) + applying(new, 1, 2)
    assert not any(map(alarms, cluster.members))


def test_a_slow_activation_is_no_fault(project, cluster, tmp_path):
    rack = Rack(project, cluster, tmp_path, LONG_MS)
    new = rack.others[0]
    edit(new, 1)
    rack.brake(new).touch()
    rack.move_to(new)
    eventually(lambda: presence(new) == "starting")

    time.sleep(ALARM_DELAY_S + GRACE_S)
    assert not alarms(new)


def test_a_hung_hook_is_followed_by_the_whole_content(project, cluster, tmp_path, pool):
    rack = Rack(project, cluster, tmp_path, SHORT_MS)
    old, new = rack.active, rack.others[0]
    rack.hold_change(pool, 1, 2)
    rack.move_to(new)

    begin, end = applying(old, 1)
    expected = [begin, *applying(new, 1, 2)]
    eventually(lambda: rack.steps("begin", "end") == expected)
    rack.brake(old).unlink()
    eventually(lambda: rack.steps("begin", "end") == [*expected, end, *applying(new, 1, 2)])
    eventually(lambda: not any(map(alarms, cluster.members)))


def test_a_driver_without_its_agent_starts_no_further_hook(project, cluster, tmp_path, pool):
    rack = Rack(project, cluster, tmp_path, SHORT_MS)
    old = rack.active
    rack.hold_change(pool, 1, 2)
    os.kill(old.pid, signal.SIGKILL)
    eventually(lambda: len(rack.steps("end")) == 2)

    rack.brake(old).unlink()
    eventually(lambda: rack.steps("role")[-1] == f"{old.name} role standby 0")
    assert [it for it in rack.steps("begin", "end") if old.name in it] == applying(old, 1)


def test_only_the_active_instance_blocks_changes(project, cluster, tmp_path):
    rack = Rack(project, cluster, tmp_path, SHORT_MS)
    active, (spare, other) = rack.active, rack.others
    note = subprocess.run(
        ["quorate", "health", "--safe-to-stop", "--socket", active.directory / "netconf.sock"],
        check=True,
        capture_output=True,
        text=True,
    )
    assert f"rack is standby on {spare.name}, and so unproven" in note.stderr

    rack.drivers[spare.name].kill()
    eventually(lambda: alarms(spare) == {"application-missing"})
    for fan, member in enumerate(cluster.members):
        edit(member, fan)

    rack.drivers[active.name].kill()
    eventually(lambda: presence(active) == "absent")
    with pytest.raises(quorate.AgentError, match="rack"):
        edit(other, 9)

    rack.move_to(other)
    edit(spare, 9)
    assert rack.steps("end")[-1] == f"{other.name} end a 9"
