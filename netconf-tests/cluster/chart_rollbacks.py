"""Rolls the Helm chart back after changes of the models, with a real API server.

Run it as root in a network namespace of its own. No controller runs: this script creates the pods.
"""

import json
import random
import subprocess
from pathlib import Path

from api_server import api_server, get, run, succeeds

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "conf/chart"
EARLIER_CHART = ROOT / "netconf-tests/data/chart-0.1.8.tgz"
LARGE_BYTES = 700_000
# No controller ever reports the pods as ready.
FAILS = ["--wait", "--timeout=1s"]


class Release:
    def __init__(self, name, model_bytes):
        self.name = name
        self.model_bytes = model_bytes
        self.changes = 0
        self.used = {}

    def upgrade(self, *flags, chart=CHART):
        """Changes the models and the settings. Returns the errors of Helm."""
        self.changes += 1
        modules = sorted((ROOT / "yang/standard").glob("*.yang"))
        random.Random(self.changes).shuffle(modules)
        Path("model").write_text("".join(it.read_text() for it in modules)[: self.model_bytes])

        values = [
            "--set-file=models.files.unit=model",
            f"--set=settings.sessions.max={self.changes}",
        ]
        command = ["helm", "upgrade", "--install", self.name, chart, *values, *flags]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert (done.returncode == 0) == ("--timeout=1s" not in flags), done.stderr
        self.check_files()
        return done.stderr

    def files(self):
        spec = get("statefulset", self.name)["spec"]["template"]["spec"]
        settings, models, _ = spec["volumes"]
        secret = settings["projected"]["sources"][0]["secret"]["name"]
        return [("secret", secret), ("configmap", models["configMap"]["name"])]

    def replace_pods(self, *numbers):
        spec = get("statefulset", self.name)["spec"]["template"]["spec"]
        spec["volumes"].append({"name": "data", "emptyDir": {}})
        ready = json.dumps({"status": {"conditions": [{"type": "Ready", "status": "True"}]}})

        for number in numbers:
            name = f"{self.name}-{number}"
            pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
            run("kubectl", "delete", "pod", name, "--ignore-not-found")
            run("kubectl", "create", "--filename=-", text=json.dumps(pod))
            run("kubectl", "patch", "pod", name, "--subresource=status", "--patch", ready)
            self.used[number] = {file: self.content(file) for file in self.files()}

    def content(self, file):
        found = get(*file)
        return found["metadata"]["uid"], found["data"]

    def check_files(self):
        used = {file: content for files in self.used.values() for file, content in files.items()}
        assert all(self.content(file) == content for file, content in used.items())

    def roll_back(self, *revision):
        run("helm", "rollback", self.name, *revision)
        self.check_files()
        assert all(succeeds("kubectl", "get", *file) for file in self.files())


def from_earlier_chart(name, model_bytes):
    release = Release(name, model_bytes)
    for _ in range(2):
        release.upgrade(chart=EARLIER_CHART)
        release.replace_pods(0, 1, 2)
    good = release.files()

    for _ in range(2):
        release.upgrade()
        release.replace_pods(2)
        release.roll_back()
        assert release.files() == good
        release.replace_pods(2)

    # This rollback times out too, but only after it has changed all objects.
    release.upgrade("--atomic", "--timeout=1s")
    assert release.files() == good

    for _ in range(3):
        release.upgrade()
        release.replace_pods(0, 1, 2)
    revision = json.loads(run("helm", "status", name, "--output=json"))["version"]
    good = release.files()

    for _ in range(10):
        assert "too long" not in release.upgrade(*FAILS).lower()
        assert release.files() != good
        release.replace_pods(2)
    release.roll_back(str(revision))
    assert release.files() == good


def to_an_older_revision():
    release = Release("older", 1000)
    files = []
    for _ in range(5):
        release.upgrade()
        release.replace_pods(0, 1, 2)
        files.append(release.files())

    assert not succeeds("kubectl", "get", *files[0][1]), "unused files pile up"
    release.roll_back("2")
    assert release.files() == files[1]

    # The manual undoes a rollback by an upgrade with the values from before it.
    release.replace_pods(0, 1, 2)
    release.changes -= 1
    release.upgrade()
    release.replace_pods(0, 1, 2)
    assert release.files() == files[-1]


with api_server():
    print(run("helm", "version", "--short"), end="")
    to_an_older_revision()
    from_earlier_chart("large", LARGE_BYTES)
