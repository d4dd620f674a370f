"""Generated code while its agent serves other models than those from which it was generated."""

import json
import shutil
from pathlib import Path

import pytest
import quorate
from quorate_pytest import Device, Mock
from test_generate import FAN, HERE, Project, revise
from units import command, eventually

REQUIRED = '[[applications.required]]\nname = "rack"\npaths = ["/rack:shelf"]\n'
OLD_PROGRAM = (HERE / "programs/main.py").read_text()


class Upgrade:
    """Two revisions of the model `rack`, each with a build of the program `main`.

    The hook of that program doubles `max-rpm`, and reports the result as `rpm`.
    """

    def __init__(self, folder: Path, project: Project, old: str, new: str) -> None:
        self.folder = folder
        self.old_models = shutil.copytree(HERE / "models", folder / "old")
        self.new_models = shutil.copytree(HERE / "models", folder / "new")
        revise(self.new_models, old, new)

        self.old = Project("python", folder / "old-build")
        self.old.folder.mkdir()
        self.old.generate(self.old_models)
        self.old.main.write_text(OLD_PROGRAM)
        self.new = project
        self.new.generate(self.new_models, "--project")

    def install(self, device: Device, conversion: str = "") -> None:
        """Restarts an agent with the new models, and a converter with this script for sed."""
        converter = self.folder / "convert"
        converter.write_text(f"#!/bin/sh\nexec sed -E '{conversion}'\n")
        converter.chmod(0o755)

        file = device.directory / "quorate.toml"
        settings = file.read_text().replace(str(self.old_models), str(self.new_models))
        file.write_text(f'model-switch = "manual"\ndata-converter = "{converter}"\n{settings}')
        device.restart()

    def start_old(self, device: Device, *, wait: bool = True) -> None:
        device.start("python3", self.old.main, wait=wait)

    def start_new(self, device: Device) -> None:
        device.start(*self.new.command)


@pytest.fixture(scope="module", params=["c", "python", "rust"])
def project(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Project:
    return Project(request.param, tmp_path_factory.mktemp(request.param))


@pytest.fixture
def script(tmp_path: Path) -> Project:
    (tmp_path / "new-build").mkdir()
    return Project("python", tmp_path / "new-build")


def read(device: Device, path: str) -> object:
    """Returns None also while the agent starts again."""
    try:
        return device.get(path)
    except (OSError, quorate.AgentError):
        return None


def alarms(device: Device) -> dict[str, str]:
    """Returns the causes of the alarms of this member about the application, by their ids."""
    listed = device.status().get("alarm", [])
    return {it["id"]: it["cause"] for it in listed if it["resource"] == "rack"}


def failure(device: Device) -> str:
    return alarms(device).get("participant-failed", "")


def trial(device: Device) -> str:
    return alarms(device).get("application-on-trial", "")


def stop_application(device: Device) -> None:
    """Ends the application, so that a restart of the agent does not start it again."""
    for _, process in device._applications:
        process.kill()
        process.wait()


def release(device: Device) -> None:
    """Lets changes pass the application, which cannot check them while it is on trial."""
    command(device, "applications", "--release", "rack")


def remembered(device: Device) -> str:
    """Returns what the agent knows about its applications after a restart."""
    file = device.directory / "data/applications.json"
    return file.read_text() if file.exists() else ""


def has_outlines(device: Device) -> bool:
    """Returns whether the agent has noted what the device holds, which takes up to a second."""
    listed = device.status().get("application", [])
    is_behind = any(int(it.get("revisions-behind", 0)) for it in listed)
    return is_behind or '"attach"' not in remembered(device) or '"outline"' in remembered(device)


def switch(mock: Mock) -> None:
    for member in mock.members:
        eventually(lambda it=member: "being tried" not in str(it.status()))
        eventually(lambda it=member: has_outlines(it))
    command(mock.leader(), "cluster", "switch-models")


def test_new_code_gets_a_converted_copy_until_the_cluster_switches(
    project: Project, tmp_path: Path
) -> None:
    upgrade = Upgrade(tmp_path, project, "leaf max-rpm", "leaf top-rpm")
    project.build(project.program("main").replace("max_rpm", "top_rpm"))
    (upgrade.old_models / "quorate.toml").write_text(REQUIRED)

    with Mock(upgrade.old_models, "--cluster", directory=project.folder) as mock:
        for member in mock.members:
            upgrade.start_old(member)
        mock.leader().edit(FAN, {"max-rpm": "40"})

        for member in mock.members:
            eventually(lambda it=member: it.get(f"{FAN}/rpm") == "80")
            eventually(lambda it=member: '"first":1' in remembered(it))
            stop_application(member)
            upgrade.install(member, "s/max-rpm/top-rpm/g")
            upgrade.start_new(member)

            cause = eventually(lambda it=member: trial(it))
            assert member.get(f"{FAN}/rpm") == "80"
            assert set(alarms(member)) == {"application-on-trial"}
            assert "/rack:shelf/fan/top-rpm may replace /rack:shelf/fan/max-rpm" in cause

        # The application is required, and cannot check this.
        with pytest.raises(quorate.AgentError, match="rack"):
            mock.members[0].client.edit({"path": FAN, "value": {"max-rpm": "101"}})
        assert command(mock.members[0], "health") == "ok\n"
        assert command(mock.members[0], "health", "--writes", check=False) != "ok\n"

        switch(mock)
        for member in mock.members:
            eventually(lambda it=member: read(it, f"{FAN}/rpm") == "80")
            eventually(lambda it=member: not alarms(it))


def test_a_change_during_the_upgrade_reaches_the_device(script: Project, tmp_path: Path) -> None:
    upgrade = Upgrade(tmp_path, script, "leaf max-rpm", "leaf top-rpm")
    script.main.write_text(OLD_PROGRAM.replace("max_rpm", "top_rpm"))

    with Mock(upgrade.old_models, "--cluster", directory=script.folder) as mock:
        for member in mock.members:
            upgrade.start_old(member)
        mock.leader().edit(FAN, {"max-rpm": "40"})

        for speed, member in enumerate(mock.members, 41):
            with pytest.raises(quorate.AgentError, match="too fast"):
                mock.members[0].client.edit({"path": FAN, "value": {"max-rpm": "101"}})
            stop_application(member)
            upgrade.install(member, "s/max-rpm/top-rpm/g")
            upgrade.start_new(member)
            release(member)
            member.client.edit({"path": FAN, "value": {"max-rpm": str(speed)}})
            eventually(lambda it=member, rpm=2 * speed: it.get(f"{FAN}/rpm") == str(rpm))

        # The earlier builds are behind, so they have no outlines.
        command(mock.leader(), "cluster", "switch-models")
        for member in mock.members:
            eventually(lambda it=member: read(it, f"{FAN}/rpm") == "86")
            # After a conversion, the agent cannot compare the device with earlier revisions.
            eventually(lambda it=member: set(alarms(it)) <= {"deletions-missed"})


@pytest.mark.parametrize(
    ("conversion", "expected"),
    [("s/max-rpm/top-rpm/g", set()), ("s/max-rpm/top-rpm/g; s/>1</>2</", {"deletions-missed"})],
)
def test_only_a_converter_that_removes_entries_leaves_an_alarm(
    script: Project, tmp_path: Path, conversion: str, expected: set[str]
) -> None:
    upgrade = Upgrade(tmp_path, script, "leaf max-rpm", "leaf top-rpm")
    script.main.write_text(OLD_PROGRAM.replace("max_rpm", "top_rpm"))

    with Mock(upgrade.old_models, directory=script.folder) as mock:
        (device,) = mock.members
        upgrade.start_old(device)
        device.edit(FAN, {"max-rpm": "40"})
        eventually(lambda: '"first":1' in remembered(device))
        stop_application(device)
        upgrade.install(device, conversion)
        upgrade.start_new(device)

        switch(mock)
        eventually(lambda: '"rpm": "80"' in json.dumps(read(device, FAN.rpartition("/")[0])))
        eventually(lambda: set(alarms(device)) == expected)


def test_new_code_gets_nothing_while_the_dry_run_loses_data(
    script: Project, tmp_path: Path
) -> None:
    upgrade = Upgrade(tmp_path, script, "leaf max-rpm", "leaf top-rpm")
    script.main.write_text(OLD_PROGRAM.replace("max_rpm", "top_rpm"))

    with Mock(upgrade.old_models, directory=script.folder) as mock:
        (device,) = mock.members
        device.edit(FAN, {"max-rpm": "40"})
        upgrade.install(device, "s/max-rpm>41<.max-rpm/top-rpm>41<\\/top-rpm/")
        upgrade.start_new(device)
        assert "cannot be converted" in eventually(lambda: failure(device))
        assert device.get(f"{FAN}/rpm") is None

        with pytest.raises(quorate.AgentError, match="--release rack"):
            device.client.edit({"path": FAN, "value": {"max-rpm": "41"}})
        release(device)
        device.client.edit({"path": FAN, "value": {"max-rpm": "41"}})
        eventually(lambda: device.get(f"{FAN}/rpm") == "82")
        eventually(lambda: set(alarms(device)) == {"application-on-trial"})


def test_an_added_leaf_holds_nothing_up(project: Project, tmp_path: Path) -> None:
    added = "leaf colour { type string; default red; } leaf rpm"
    upgrade = Upgrade(tmp_path, project, "leaf rpm", added)
    project.build(project.program("main"))

    with Mock(upgrade.old_models, directory=project.folder) as mock:
        (device,) = mock.members
        device.edit(FAN, {"max-rpm": "40"})
        upgrade.install(device)
        upgrade.start_new(device)

        assert not device.client.request("has-node", path="/rack:shelf/fan/colour")["exists"]
        assert device.get(f"{FAN}/rpm") == "80"
        assert not alarms(device)


def test_a_renamed_list_has_an_alarm_with_new_code_and_then_with_old_code(
    script: Project, tmp_path: Path
) -> None:
    upgrade = Upgrade(tmp_path, script, "list fan", "list blower")
    script.main.write_text(OLD_PROGRAM.replace("FAN", "BLOWER").replace("Fan", "Blower"))

    with Mock(upgrade.old_models, directory=script.folder) as mock:
        (device,) = mock.members
        device.edit(FAN, {"max-rpm": "40"})
        upgrade.install(device, "s/fan>/blower>/g")
        upgrade.start_new(device)
        cause = eventually(lambda: trial(device))
        assert "/rack:shelf/blower/max-rpm may replace /rack:shelf/fan/max-rpm" in cause

        stop_application(device)
        switch(mock)
        blower = FAN.replace("fan", "blower")
        eventually(lambda: read(device, f"{blower}/max-rpm"))
        upgrade.start_old(device, wait=False)
        eventually(lambda: "/rack:shelf/fan/tested does not exist" in failure(device))

        upgrade.start_new(device)
        assert device.get(f"{blower}/rpm") == "80"
        eventually(lambda: not alarms(device))


def test_the_earlier_build_ends_the_alarm_and_learns_of_missed_deletions(
    script: Project, tmp_path: Path
) -> None:
    upgrade = Upgrade(tmp_path, script, "leaf max-rpm", "leaf top-rpm")
    script.main.write_text(OLD_PROGRAM.replace("max_rpm", "top_rpm"))

    with Mock(upgrade.old_models, directory=script.folder) as mock:
        (device,) = mock.members
        device.edit(FAN, {"max-rpm": "40"})
        upgrade.install(device, "s/max-rpm/top-rpm/g")
        upgrade.old.main.write_text(OLD_PROGRAM.replace('"rack")', '"rack", leftovers="report")'))
        upgrade.start_old(device)
        stop_application(device)

        upgrade.start_new(device)
        release(device)
        device.client.edit({"path": FAN, "op": "delete"})
        eventually(lambda: "top-rpm" in trial(device))

        stop_application(device)
        upgrade.start_old(device)
        eventually(lambda: set(alarms(device)) == {"deletions-missed"})
        assert "has missed" in alarms(device)["deletions-missed"]


def test_an_operation_with_renamed_input_waits_for_the_switch(
    script: Project, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    upgrade = Upgrade(tmp_path, script, "input { leaf seconds", "input { leaf time")
    script.main.write_text(OLD_PROGRAM.replace("input.seconds", "input.time"))

    with Mock(upgrade.old_models, directory=script.folder) as mock:
        (device,) = mock.members
        device.edit(FAN, {"max-rpm": "40"})
        upgrade.install(device)
        upgrade.start_new(device)

        assert device.get(f"{FAN}/rpm") == "80"
        with pytest.raises(quorate.AgentError, match="no application"):
            device.call(f"{FAN}/test", {"seconds": 7})
        log = capfd.readouterr().err
        assert "/rack:shelf/fan/test/time may replace /rack:shelf/fan/test/seconds" in log
