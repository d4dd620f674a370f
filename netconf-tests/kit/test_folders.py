"""The files in a mock's folder: saved hellos and datastores, and models that real devices accept."""

import subprocess
from pathlib import Path

import pytest
import quorate
from quorate_pytest import Mock

LAMP = """module lamp { namespace urn:lamp; prefix lamp; feature dimmer; feature colour;
  container lamp {
    leaf level { if-feature dimmer; type uint8; }
    leaf hue { if-feature colour; type uint8; }
    leaf room { type string; }
  }
}"""

RAIL = """module rail { yang-version 1.1; namespace urn:rail; prefix rail;
  typedef seen { type leafref { path "/rail:seen/rail:slot"; } }
  typedef slot { type seen; }
  list seen { config false; key slot; leaf slot { type uint8; } }
  list spot { key name; leaf name { type string; }
    leaf slot { type slot { require-instance false; } }
    leaf fuse { type uint8; }
    leaf on { type boolean; default false; must "../fuse"; }
    leaf cooled { type boolean; default false; must ". = 'true' or not(../fuse > 10)"; }
  }
}"""

SPOT = "/rail:spot[name='a']"


def hello(features: str) -> str:
    return f"""<hello xmlns="urn:ietf:params:xml:ns:netconf:base:1.0"><capabilities>
      <capability>urn:ietf:params:netconf:capability:yang-library:1.0?revision=2016-06-21</capability>
      <capability>urn:lamp?module=lamp{features}</capability>
    </capabilities></hello>"""


def folder(path: Path, files: dict[str, str]) -> Path:
    for name, text in {"lamp.yang": LAMP, "rail.yang": RAIL, **files}.items():
        (path / name).parent.mkdir(exist_ok=True)
        (path / name).write_text(text)
    return path


def refuses(device, path, value, reason):
    with pytest.raises(quorate.AgentError, match=reason):
        device.client.edit({"path": path, "value": value})


@pytest.mark.parametrize("features", ["&amp;features=dimmer,laser", "&features=dimmer"])
@pytest.mark.parametrize("settings", ["", "yang-library = 'hello.xml'"])
def test_a_hello_selects_the_features_and_keeps_yang_1_1(tmp_path, capfd, features, settings):
    with Mock(folder(tmp_path, {"hello.xml": hello(features), "quorate.toml": settings})) as mock:
        device = mock.members[0]
        device.edit("/lamp:lamp", {"level": 3})
        device.edit(SPOT, {"fuse": 1})
        refuses(device, "/lamp:lamp", {"hue": 3}, "hue")
    assert ("without the feature laser" in capfd.readouterr().err) == ("laser" in features)


def test_what_the_folder_lacks_of_a_hello_is_named(tmp_path, capfd):
    listed = hello("&amp;revision=2020-02-02&amp;deviations=lamp-limits")
    with Mock(folder(tmp_path, {"hello.xml": listed})):
        warnings = capfd.readouterr().err
    assert "lists lamp-limits, which the folder lacks" in warnings
    assert "lists the revision 2020-02-02 of lamp" in warnings


def test_a_hello_that_cannot_be_read_is_named(tmp_path, capfd):
    with Mock(folder(tmp_path, {"hello.xml": hello("").replace("</capabilities>", "")})):
        assert "so it selects no modules" in capfd.readouterr().err


def test_a_must_that_no_new_entry_meets_waits_until_its_node_is_set(tmp_path):
    with Mock(folder(tmp_path, {})) as mock:
        device = mock.members[0]
        device.edit(SPOT, {})
        refuses(device, SPOT, {"on": False}, "fuse")
        refuses(device, SPOT, {"fuse": 11}, "fuse > 10")

    (tmp_path / "data.json").write_text('{"rail:spot": [{"name": "a"}]}')
    strict = ["quorate", "models", "check", "--yang-dir", tmp_path, tmp_path / "data.json"]
    assert b"misfit: " in subprocess.run(strict, capture_output=True, check=False).stdout


def test_an_optional_reference_keeps_its_type_beside_a_faulty_module(tmp_path):
    faulty = 'module bad { namespace urn:bad; prefix b; leaf l { type leafref { path "/no"; } } }'
    with Mock(folder(tmp_path, {"bad.yang": faulty})) as mock:
        mock.members[0].edit(SPOT, {"slot": 7})
        refuses(mock.members[0], SPOT, {"slot": "seven"}, "seven")


def test_running_wins_and_the_other_files_are_named(tmp_path, capfd):
    files = {
        "running/factory.json": '{"lamp:lamp": {"level": 1}}',
        "running/more.txt": "{}",
        "startup/lamp.json": '{"lamp:lamp": {"level": 2, "room": "hall"}}',
        "tuned.json": '{"lamp:lamp": {"level": 3, "hue": 4}}',
        "nothing.json": "{}",
    }
    with Mock(folder(tmp_path, files)) as mock:
        assert mock.members[0].get("/lamp:lamp", "running") == {"level": 1, "hue": 4}

    warnings = capfd.readouterr().err
    assert "startup/lamp.json: its configuration is ignored" in warnings
    assert "tuned.json: running/factory.json overrides 1 of its values" in warnings
    assert "nothing.json: it is ignored" in warnings
    assert "running/more.txt: it is ignored" in warnings
