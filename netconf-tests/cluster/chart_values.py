"""Renders the Helm chart with values as people write them, and lets the agent check the settings.

Arguments: PROGRAM
"""

import base64
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = Path(sys.argv[1]).resolve()


def render(values):
    command = ["helm", "template", "unit", ROOT / "conf/chart", "--values=-"]
    return subprocess.run(command, input=values, capture_output=True, text=True, check=False)


def objects(values):
    done = render(values)
    assert done.returncode == 0, done.stderr
    return list(yaml.safe_load_all(done.stdout))


def settings(values):
    secret = next(it for it in objects(values) if "quorate.toml" in (it.get("data") or {}))
    text = base64.b64decode(secret["data"]["quorate.toml"]).decode()

    with tempfile.TemporaryDirectory() as directory:
        for name, content in ("quorate.toml", text), ("secret", "s" * 32):
            Path(directory, name).write_text(content)
            Path(directory, name).chmod(0o600)
        flags = ["--config=quorate.toml", "--data-dir=data", f"--yang-dir={ROOT}/yang/standard"]
        subprocess.run([PROGRAM, "run", "--check", *flags], cwd=directory, check=True)
    return tomllib.loads(text)


def listeners(values):
    found = settings(values)
    pods = next(it for it in objects(values) if it["kind"] == "StatefulSet")
    variables = pods["spec"]["template"]["spec"]["containers"][0]["env"]
    assert {"name": "QUORATE_SSH", "value": found["ssh"]["listen"]} in variables
    return found["monitor"]["listen"], found["ssh"]["listen"]


assert listeners("{}") == ("0.0.0.0:8831", "0.0.0.0:8300")
for table, port in ("monitor", 8831), ("ssh", 8300):
    values = f"settings: {{{table}: {{listen: '[::]:{port}'}}}}"
    assert listeners(values) == ("[::]:8831", "[::]:8300")

assert settings("settings: {yang-push: off}")["yang-push"] == "off"
assert settings("settings: {http: {listen: off}}")["http"]["listen"] == "off"
assert settings("settings: {datastores: {candidate: off}}")["datastores"]["candidate"] is False
assert settings("settings: {sessions: {max: '9'}}")["sessions"]["max"] == 9
assert settings("settings: {datastores: {startup: mirror}}")["datastores"]["startup"] == "mirror"
assert settings("settings: {cluster: null, monitor: null}") == settings("{}")
assert settings("{users: '', models: {features: {}}}") == settings("{}")
mixed = "settings: {monitor: {listen: '[::]:8831'}, ssh: {listen: '0.0.0.0:8300'}}"
assert listeners(mixed) == ("[::]:8831", "0.0.0.0:8300")

for values, key in {
    "image: {repository: quorate, tag: 1}": "image",
    "ports: {gnmi: off}": "ports.gnmi",
    "settings: {http: {listen: 9339}}": "settings.http.listen",
    "users: [{name: ann, groups: [10]}]": "users.groups",
    "settings: {yang-push: on}": "settings.yang-push",
    "settings: {cluster: {site: no}}": "settings.cluster.site",
    "settings: {unix: {mode: 0660}}": "settings.unix.mode",
    "settings: {ssh: {listen: off}}": "settings.ssh.listen",
    "settings: {monitor: {listen: '[::]:9100'}}": "settings.monitor.listen",
    "settings: {http: off}": "settings.http",
    "users: [{name: 4711}]": "users.name",
    "models: {modules: sign}": "models.modules",
}.items():
    done = render(values)
    assert done.returncode != 0 and key in done.stderr, (values, done.stderr)

assert "Warning" not in render("global: {a: 1}\nports: {gnmi: 9339}").stdout
for values, key in {
    "replicaCount: 5": "replicaCount",
    "models: {module: [sign]}": "models.module",
    "settings: {cluster: {round-trip: 5}}": "settings.cluster.round-trip",
    "users: [{name: ann, admn: true}]": "users.admn",
    '"two\\nlines": 1': "two\\nlines",
}.items():
    assert objects(values) and f'"{key}"' in render(values).stdout, values

for it in objects("{}"):
    if it["kind"] in ("Secret", "ConfigMap"):
        assert {"keep", "Prune=false", "IgnoreExtraneous"} <= {
            *it["metadata"]["annotations"].values()
        }
