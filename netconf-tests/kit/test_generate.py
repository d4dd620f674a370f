"""Generated code, as the compilers and a real agent see it."""

import json
import os
import re
import runpy
import subprocess
from pathlib import Path

import pytest
import quorate
import quorate_typed as typed
from quorate_pytest import Mock, wait_until
from random_data import RandomData, comparable

HERE = Path(__file__).parent
FAN = """/rack:shelf[name="it's"]/fan[name='1']"""
CFLAGS = "-std=c99 -pedantic -Wall -Wextra -Werror -fsanitize=address,undefined -fno-sanitize-recover=all"


class Project:
    """A generated project. Those in Rust share their compiled dependencies."""

    def __init__(self, language, folder):
        self.language = language
        self.folder = folder
        self.extension, *self.command = {
            "c": ["c", "./main"],
            "python": ["py", "python3", "main.py"],
            "rust": ["rs", "target/debug/main"],
        }[language]
        self.main = folder / f"main.{self.extension}"

    def generate(self, models, *flags):
        for path in self.folder.iterdir():
            if path.is_file():
                path.unlink()
        self.run("quorate", "models", "generate", models, "--language", self.language, *flags)

    def program(self, name):
        return (HERE / f"programs/{name}.{self.extension}").read_text()

    def build(self, program, *arguments):
        self.main.write_text(program)
        self.run("make", "--always-make", f"CFLAGS={CFLAGS} -Wno-unused-parameter", *arguments)

    def run(self, *command, input="", **variables):
        variables = {**os.environ, "PYTHONPATH": "client/python", **variables}
        variables["CARGO_NET_OFFLINE"] = "true"
        done = subprocess.run(
            command,
            cwd=self.folder,
            env=variables,
            input=input,
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode:
            raise ChildProcessError(done.stdout + done.stderr)
        return done.stdout


@pytest.fixture(scope="module", params=["c", "python", "rust"])
def project(request, tmp_path_factory):
    return Project(request.param, tmp_path_factory.mktemp(request.param))


@pytest.fixture
def rack(project):
    project.generate(HERE / "models", "--project")
    project.build(project.program("main"))
    return project


def revise(models, old, new):
    text = (models / "rack.yang").read_text()
    assert old in text
    (models / "rack.yang").write_text(text.replace(old, new))


@pytest.mark.parametrize("path", ["/rack:shelf", "/rack:status", "/rack:shelf/fan/test"])
def test_a_new_project_builds_and_passes_its_test(project, models, path):
    project.generate(models, "--project", "--path", path)
    assert "1 passed" in project.run("make", "test")


def test_the_output_is_the_same_each_time_and_replaces_no_file_of_the_user(project, models):
    project.generate(models, "--project")
    project.main.write_text("mine")
    code = project.folder / f"rack.{project.extension}"
    first = code.read_text()

    again = ["quorate", "models", "generate", HERE / "models", "--project", "--language"]
    project.run(*again, project.language)
    assert (code.read_text(), project.main.read_text()) == (first, "mine")

    code.write_text("mine")
    with pytest.raises(ChildProcessError, match="was not generated"):
        project.run(*again, project.language)


def test_make_generates_the_code_again_after_a_change_of_the_models(project, models):
    project.generate(models, "--project")
    revise(models, "leaf rpm", "leaf colour { type string; } leaf rpm")
    project.run("make")
    assert "colour" in (project.folder / f"rack.{project.extension}").read_text()


def test_learned_entries_have_their_configurable_leafs(project, models):
    project.generate(models, "--project")
    project.build(project.program("learned"))
    with Mock(models, directory=project.folder) as mock:
        mock.start(*project.command)
        assert mock.members[0].get("/rack:shelf[name='found']/spare") == "found"


def test_an_ordered_provider_is_read_in_pages(project, lab):
    leafs = "leaf number { type uint64; } leaf metric { type uint8; }"
    route = f"list route {{ config false; key number; {leafs} }}"
    model = lab.models / "table.yang"
    model.write_text(f'module table {{ namespace "urn:table"; prefix t; {route} }}')
    project.generate(lab.models, "--project", "--path", "/table:route")
    project.build(project.program("ordered"))

    device = lab.device()
    *interpreter, program = project.command
    device.start(*interpreter, project.folder / program)

    page = lab.restconf(device, "GET", "data/table:route?limit=2&after=10")
    routes = [{"number": number, "metric": 7} for number in ("11", "12")]
    assert json.load(page) == {"table:route": routes}


def test_one_build_serves_a_compatible_revision_and_is_refused_by_another(rack, models):
    revise(models, "identity mode;", "identity mode; identity eco { base mode; }")
    revise(models, "leaf rpm", "leaf colour { type string; default red; } leaf rpm")
    with Mock(models, directory=rack.folder) as mock:
        mock.start(*rack.command)
        (device,) = mock.members

        device.edit(FAN, {})
        assert device.get(f"{FAN}/rpm") == "18"
        with pytest.raises(quorate.AgentError, match="too fast"):
            device.edit(FAN, {"max-rpm": "101"})
        device.edit(FAN, {"max-rpm": str(2**62), "mode": "eco"})
        assert device.get(f"{FAN}/rpm") == str(2**63)

        assert device.call(f"{FAN}/test") == {"volts": "-0.05"}
        assert device.event("rack:tested") == {"seconds": 3}
        assert wait_until(lambda: device.get("/rack:status/last-tested"), timeout_s=60) == "it's"

    revise(models, "uint64; default 9", "string; default 9")
    refusal = "/rack:shelf/fan/max-rpm is text, not a uint64"
    with Mock(models) as mock, pytest.raises(ChildProcessError, match=refusal):
        rack.run(*rack.command, QUORATE_SOCKET=mock.members[0].socket)


def test_usual_mistakes_fail_in_the_build(rack):
    for right, wrong in [
        (r"max_rpm > 100", "maxrpm > 100"),
        (r"max_rpm > 100", 'max_rpm > "100"'),
        (r"mode == \S+", 'mode == "auto"'),
    ]:
        with pytest.raises(ChildProcessError, match=rf"main\.{rack.extension}:\d+"):
            rack.build(re.sub(right, wrong, rack.program("main")))


def records_of(models, folder):
    """Returns the place, the part and the class of each record that an application can get or send."""
    Project("python", folder).generate(models, "--name", "model")
    records = []
    for place in runpy.run_path(str(folder / "model.py")).values():
        if isinstance(place, typed.Configuration):
            records.append((place, "configuration", place._content))
        elif isinstance(place, typed.State | typed.NestedState):
            records.append((place, "state", place._content))
        elif isinstance(place, typed.Operation | typed.NestedOperation):
            records += [(place, "input", place._content), (place, "output", place._output)]
        elif isinstance(place, typed.Notification | typed.NestedNotification):
            records.append((place, "content", place._content))
    return records


@pytest.mark.parametrize("name", ["odd", "standard"])
def test_random_data_come_back_unchanged(project, tmp_path, name):
    standard = os.environ.get("QUORATE_TEST_MODELS", os.environ["QUORATE_STANDARD_DIR"])
    models = HERE / "odd" if name == "odd" else Path(standard)
    records = records_of(models, tmp_path)
    project.generate(models, "--project", "--name", "model")

    types = [record.__name__ for _, _, record in records]
    if project.language == "c":
        source = (project.folder / "model.c").read_text()
        types = re.findall(r"\.(?:content|output) = (&\w+)", source)
    elif project.language == "rust":
        types = [f"echo::<model::{name}>" for name in types]
    program = project.program("echo").replace("/* TYPES */", ", ".join(types))
    project.build(program, "SOURCES=main.c", f"CFLAGS={CFLAGS}")
    if project.language == "rust":
        project.run("cargo", "clippy", "--target-dir", "target", "--", "--deny", "warnings")

    data = RandomData(models)
    cases = [(at, data.at(it.path, part)) for at, (it, part, _) in [*enumerate(records)] * 10]
    cases = [(at, sent) for at, sent in cases if sent is not None]
    lines = "".join(f"{at} {json.dumps(sent)}\n" for at, sent in cases)
    echoes = project.run(*project.command, input=lines).split("\n")[:-1]
    assert len(cases) > 9 * len(records)
    for (at, sent), echo in zip(cases, echoes, strict=True):
        assert comparable(json.loads(echo)) == comparable(sent), records[at][0].path

    with Mock(models) as mock:
        for place, part, record in records:
            app = quorate.Application("types", socket=mock.members[0].socket)
            place._expect(app, **{"content" if part in ("state", "input") else part: record})
            assert app.request("has-node", path=place.path) == {"exists": True}
            app.stop()
