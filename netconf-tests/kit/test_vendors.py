"""The faults of vendors' models, saved replies and clients, each in a small folder of our own."""

import json
import re
import shutil
import socket
import subprocess
from pathlib import Path

import pytest
from quorate_pytest import Mock
from units import BASE, HELLO

CASES = Path(__file__).parent / "vendors"


def reply_to(device, operation):
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(str(device.directory / "netconf.sock"))
        request = f'<rpc xmlns="{BASE}" message-id="1">{operation}</rpc>'
        client.sendall(f"{HELLO}]]>]]>{request}]]>]]>".encode())

        received = b""
        while received.count(b"]]>]]>") < 2 and (more := client.recv(1 << 16)):
            received += more
    return received.decode().split("]]>]]>")[1]


def models_command(*words):
    return subprocess.run(
        ["quorate", "models", *words], capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize("name", sorted(path.stem for path in CASES.glob("*.json")))
def test_the_mock_tolerates_it(name, capfd):
    case = json.loads((CASES / f"{name}.json").read_text())
    with Mock(CASES / name) as mock:
        for step in case["steps"]:
            assert re.search(step["has"], reply_to(mock.members[0], step["rpc"]), re.DOTALL), step
    assert re.search(case.get("warns", ""), capfd.readouterr().err)


@pytest.mark.parametrize("name", ["deviated-target", "spreading-fault", "vendor-dialect"])
def test_the_agent_stays_strict(name, tmp_path):
    flags = ["--config=/dev/null", "--data-dir", tmp_path, "--module=*", "--yang-dir", CASES / name]
    done = subprocess.run(["quorate", "run", "--check", *flags], capture_output=True, check=False)
    assert done.returncode == 1 and b".yang" in done.stderr


def test_only_the_saved_entry_may_lack_its_leaf_also_after_a_restart():
    def add_lamp(content):
        hall = f'<hall xmlns="urn:example:hall"><lamp><id>b</id>{content}</lamp></hall>'
        return reply_to(
            device, f"<edit-config><target><running/></target><config>{hall}</config></edit-config>"
        )

    with Mock(CASES / "partial-reply") as mock:
        (device,) = mock.members
        device.restart()
        assert "missing-element" in add_lamp("")
        assert "<ok/>" in add_lamp("<socket>e27</socket>")


def test_a_hello_selects_modules_and_features_and_subfolders_have_data(tmp_path):
    for name in "a", "b":
        leafs = "".join(f"feature {it}; leaf {it} {{ if-feature {it}; type int8; }}" for it in "xy")
        (tmp_path / f"{name}.yang").write_text(
            f"module {name} {{ namespace urn:{name}; prefix p; {leafs} }}"
        )
    (tmp_path / "hello.xml").write_text(
        HELLO.replace("urn:ietf:params:netconf:base:1.0", "urn:a?module=a&amp;features=x")
    )
    (tmp_path / "saved").mkdir()
    (tmp_path / "saved/get.json").write_text('{"a:x": 1, "a:y": 2, "b:x": 3}')

    with Mock(tmp_path) as mock:
        running = reply_to(mock.members[0], "<get-config><source><running/></source></get-config>")
    assert re.findall(r">(\d)</[xy]>", running) == ["1"]


def test_a_missing_submodule_and_a_missing_semicolon_are_blamed(tmp_path, capfd):
    for name, text in {
        "a": "module a { namespace a; prefix a; include b; include c; }",
        "b": "submodule b { belongs-to a { prefix a; } include lost; leaf b { type int8; } }",
        "c": "submodule c { belongs-to a { prefix a; } include lost; }",
        "d": "module d { namespace d; prefix d;\nleaf d {type int8}\nleaf e { type int8; }\n}",
    }.items():
        (tmp_path / f"{name}.yang").write_text(text)

    with Mock(tmp_path) as mock:
        mock.members[0].edit("/a:b", 1)
    warnings = capfd.readouterr().err
    assert "lost was not found" in warnings and re.search("d is left out: .*d.yang:2:", warnings)


def test_a_comparison_goes_on_after_a_missing_import(tmp_path):
    old, new = (shutil.copytree(CASES / "added-parameter", tmp_path / name) for name in "ab")
    (new / "hall.yang").write_text((old / "hall.yang").read_text().replace("guests", "people"))
    (new / "remarks.yang").write_text((old / "remarks.yang").read_text().replace("ietf-", "lost-"))

    done = models_command("compare", old, new)
    assert done.returncode == 2 and "remarks is not compared" in done.stderr
    assert "incomplete" in done.stdout and "breaks: /hall:hall/guests" in done.stdout


@pytest.mark.parametrize("name", ["partial-reply", "deviated-target"])
def test_an_agent_that_compiles_beside_the_mock_gets_its_gaps_and_repairs(name, tmp_path):
    shutil.copytree(CASES / name, tmp_path, dirs_exist_ok=True)
    for number in range(70):
        text = f"module m{number} {{ namespace urn:m{number}; prefix m; }}"
        (tmp_path / f"m{number}.yang").write_text(text)

    with Mock(tmp_path) as mock:
        for step in json.loads((CASES / f"{name}.json").read_text())["steps"]:
            assert re.search(step["has"], reply_to(mock.members[0], step["rpc"]), re.DOTALL), step
