"""`quorate mock`, and the fixtures that are built on it."""

import json
import shutil
import signal
import socket
import subprocess
from pathlib import Path

import pytest
from ncclient import manager
from quorate_pytest import Mock, wait_until

SHELF = "/rack:shelf[name='a']"
DATA = {"rack:shelf": [{"name": "a", "fan": [{"name": 1, "max-rpm": "50", "rpm": "40"}]}]}


def netconf(device):
    login = {"username": device.user, "password": device.password, "look_for_keys": False}
    return manager.connect(
        host=device.host, port=device.ssh_port, hostkey_verify=False, allow_agent=False, **login
    )


def eventually(condition):
    return wait_until(condition, timeout_s=60)


def test_the_saved_reply_of_one_device_makes_another(models, capfd):
    (models / "data.json").write_text(json.dumps(DATA))
    with Mock(models) as mock, netconf(mock.members[0]) as session:
        reply = session.get().xml
    (models / "data.json").unlink()
    (models / "get.xml").write_text(reply, encoding="utf-16")

    with Mock(models, "--count=2", "--password=my secret") as mock:
        mock.members[0].edit(SHELF, op="delete")
        url = f"https://127.0.0.1:{mock.members[1].https_port}/restconf/data/rack:shelf=a"
        curl = ["curl", "--silent", "--noproxy", "*", "--insecure", "-u", "admin:my secret", url]
        assert json.loads(subprocess.check_output(curl)) == DATA
    assert capfd.readouterr().err == ""


def test_changed_files_are_read_again(models, capfd):
    data = models / "data.json"
    with Mock(models) as mock:
        (device,) = mock.members
        with netconf(device) as session, session.locked("running"):
            data.write_text(json.dumps(DATA))
            eventually(lambda: "is not loaded" in capfd.readouterr().err)
        eventually(lambda: device.get(SHELF, "running"))

        device.edit(SHELF, {"spare": "a"})
        data.write_text(json.dumps(DATA).replace("40", "41"))
        eventually(lambda: device.get(f"{SHELF}/fan[name='1']/rpm") == "41")

        data.write_text("{\n,")
        eventually(lambda: "data.json: line 2: not valid JSON" in capfd.readouterr().err)
        (models / "ping.xml").write_text("<ms>3</ms>")
        eventually(lambda: "/rack:ping" not in device.coverage()["operations"])
        device.restart()
        assert device.call("/rack:ping") == {"ms": 3}
        assert device.get(f"{SHELF}/spare") == "a"

        data.unlink()
        eventually(lambda: not device.get(SHELF))


def test_bad_files_are_named_and_the_rest_goes_on(models, capfd):
    (models / "bad.yang").write_text("module bad { namespace b; prefix b;\nleaf l { type no; } }")
    (models / "cut.xml").write_text("<shelf>\n<name>")
    (models / "data.xml").write_text("<shelf><name>a</name>\n\n<spares>b</spares></shelf>")
    with Mock(models) as mock:
        assert mock.members[0].get(SHELF, "running") == {"name": "a"}

    warnings = capfd.readouterr().err
    for place in ("bad.yang:2", "cut.xml: line 2", "data.xml: line 3: spares is left out"):
        assert place in warnings


def test_a_folder_is_compiled_once_until_it_changes(models, capfd, monkeypatch, tmp_path_factory):
    cache = tmp_path_factory.mktemp("cache")
    monkeypatch.setenv("XDG_CACHE_HOME", str(cache))
    (models / "bad.yang").write_text("module bad { namespace b; prefix b;\nleaf l { type no; } }")
    module = "module extra { namespace e; prefix e; leaf %s { type string; } }"

    def start(leaf):
        (models / "extra.yang").write_text(module % leaf)
        with Mock(models, "--count=2") as mock:
            for device in mock.members:
                device.edit(f"/extra:{leaf}", "a")
                assert "read the compiled models" in Path(device.directory, "agent.log").read_text()

        assert "bad.yang:2" in capfd.readouterr().err
        (file,) = cache.glob("quorate/mock/*")
        return file, file.stat().st_mtime_ns

    first = start("one")
    assert start("one") == first

    file, _ = second = start("two")
    assert second != first

    file.write_bytes(file.read_bytes()[:-1000])
    start("two")


def test_a_cluster_keeps_its_data_when_its_leader_is_killed(quorate_cluster):
    quorate_cluster.members[1].edit(SHELF, {})
    killed = quorate_cluster.kill_leader()
    quorate_cluster.leader().edit(f"{SHELF}/spare", "a")

    killed.restart()
    assert eventually(lambda: killed.get(f"{SHELF}/spare")) == "a"


@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGKILL])
def test_no_agent_outlives_the_mock(models, ending):
    command = ["quorate", "mock", models, "--json", "--port=0", "--count=2"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as mock:
        devices = json.loads(mock.stdout.readline())["devices"]
        mock.send_signal(ending)

    eventually(lambda: not any(Path(f"/proc/{it['process']}/exe").exists() for it in devices))
    directory = Path(devices[0]["directory"]).parent
    if ending == signal.SIGINT:
        assert (mock.returncode, directory.exists()) == (0, False)
    else:
        shutil.rmtree(directory)


def test_a_port_in_use_is_named(models):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        command = ["quorate", "mock", models, f"--port={port}"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and f"cannot use the port {port}" in done.stderr
