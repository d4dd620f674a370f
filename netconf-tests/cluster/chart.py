"""Installs and upgrades the Helm chart with a real API server, and runs its pods as processes.

Run it as root in namespaces of its own for the network and for mounts. There is no kubelet: this
script mounts the volumes, sets the variables and calls the probes, as the StatefulSet says.

Arguments: PROGRAM
"""

import base64
import contextlib
import itertools
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

from api_server import api_server, get, run, spawn, succeeds, until
from ncclient import NCClientError, manager

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = Path(sys.argv[1]).resolve()
EARLIER_CHART = ROOT / "netconf-tests/data/chart-0.1.8.tgz"
PATH = "/usr/sbin:/usr/bin"
MODEL = 'module unit { namespace "urn:unit"; prefix u; revision %s; container unit { %s } }'
LEAFS = [
    "leaf label { type string; } leaf-list mark { type uint32; }",
    "leaf place { type string; }",
    "leaf room { type string; }",
]
EDIT = """<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0">
    <unit xmlns="urn:unit"><mark>%d</mark></unit></config>"""
SIDECAR = """import quorate
app = quorate.Application("sidecar")
app.validate("/unit:unit")(lambda *_: None)
app.run()"""


def is_admitted(spec):
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "trial"}, "spec": spec}
    Path("pod.json").write_text(json.dumps(pod))
    return succeeds("kubectl", "create", "--dry-run=server", "--filename=pod.json")


def template_of(name):
    template = get("statefulset", name)["spec"]["template"]
    spec = template["spec"]
    spec["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": "data"}})

    assert is_admitted(spec) and not is_admitted({**spec, "securityContext": {}})
    assert all("memory" in container["resources"]["limits"] for container in spec["containers"])
    return template


def files_of(volume):
    for source in volume.get("projected", {}).get("sources", [volume]):
        if "configMap" in source:
            files = get("configmap", source["configMap"]["name"])["data"]
            paths = {item["key"]: item["path"] for item in source["configMap"].get("items", [])}
            yield from ((paths.get(key, key), text) for key, text in files.items())
        if "secret" in source:
            for name, content in get("secret", source["secret"]["name"])["data"].items():
                yield name, base64.b64decode(content).decode()


class Pod:
    def __init__(self, number):
        self.name = f"unit-{number}"
        self.address = f"192.0.2.{number + 1}"
        self.processes = []

        run("ip", "netns", "add", self.name)
        link = f"link add {self.name} up master pods type veth peer name eth0 netns {self.name}"
        run("ip", *link.split())
        inside = f"link set lo up\nlink set eth0 up\naddress add {self.address}/24 dev eth0\n"
        run("ip", "-netns", self.name, "-batch", "-", text=inside)
        with open("image/etc/hosts", "a") as hosts:
            hosts.write(f"{self.address} {self.name}.unit\n")

    def start(self, spec):
        for process in self.processes:
            process.terminate()
            process.wait()

        for volume in spec["volumes"]:
            folder = Path(self.name, volume["name"])
            folder.mkdir(parents=True, exist_ok=True)
            os.chown(folder, 0, spec["securityContext"]["fsGroup"])
            folder.chmod(0o2777)
            for earlier in folder.glob("*.yang"):
                earlier.unlink()
            for name, content in files_of(volume):
                (folder / name).write_text(content)
                (folder / name).chmod(0o440)
        self.processes = [self.start_container(spec, container) for container in spec["containers"]]

    def start_container(self, spec, container):
        lines = (ROOT / "conf/Containerfile").read_text().splitlines()
        variables = dict(line[4:].split("=") for line in lines if line.startswith("ENV "))
        for variable in container["env"]:
            value = variable.get("value", self.name)
            variables[variable["name"]] = value.replace("$(QUORATE_NODE_NAME)", self.name)

        mounts = {f"/{name}": f"/{name}" for name in ("usr", "dev", "proc")}
        for mount in container["volumeMounts"]:
            mounts[f"{self.name}/{mount['name']}"] = mount["mountPath"]
        script = [
            f"mount --mkdir --rbind {source} image{place}" for source, place in mounts.items()
        ]
        account = "{runAsUser}:{runAsGroup}".format(**spec["securityContext"])
        script.append(f'exec chroot --userspec={account} image "$@"')

        command = container.get("command", ["/opt/bin/quorate", "run"])
        shell = ["ip", "netns", "exec", self.name, "sh", "-ec", "\n".join(script), "-"]
        return spawn(*shell, *command, env={"PATH": PATH, **variables})

    def await_probes(self, spec):
        for probe in "livenessProbe", "readinessProbe":
            url = "http://{}:{port}{path}".format(
                self.address, **spec["containers"][0][probe]["httpGet"]
            )
            until(url, lambda url=url: succeeds("curl", "--fail", url))

    def prompt(self, line):
        options = "-F none -i ann -p 8300 -o BatchMode=yes -o UserKnownHostsFile=known"
        command = [
            "ssh",
            *options.split(),
            "-oStrictHostKeyChecking=no",
            f"ann@{self.address}",
            line,
        ]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout


class Writer:
    """Adds values with ncclient, through any pod that takes them."""

    def __init__(self, pods):
        self.pods = pods
        self.acknowledged = []
        self.is_over = threading.Event()
        self.thread = threading.Thread(target=self.write, daemon=True)
        self.thread.start()

    def write(self):
        marks = itertools.count()
        login = {"port": 8300, "username": "ann", "key_filename": "ann", "hostkey_verify": False}
        for pod in itertools.cycle(self.pods):
            # The pod may be down. A write without an ok may or may not take effect.
            with (
                contextlib.suppress(NCClientError, OSError),
                manager.connect(host=pod.address, **login) as session,
            ):
                # If the session ends during a request, ncclient may wait for this whole time.
                session.timeout = 5
                while not self.is_over.wait(0.1):
                    mark = next(marks)
                    session.edit_config(EDIT % mark, target="running")
                    self.acknowledged.append((mark, time.monotonic()))

            if self.is_over.wait(0.2):
                return

    def await_writes(self):
        count = len(self.acknowledged)
        until("writes", lambda: len(self.acknowledged) > count + 5)

    def check(self):
        self.is_over.set()
        self.thread.join()

        marks, times = zip(*self.acknowledged, strict=True)
        pause = max(later - earlier for earlier, later in itertools.pairwise(times))
        print(f"{len(marks)} writes; longest time without an ok: {pause:.1f} s")
        assert pause < 30

        for pod in self.pods:
            text = pod.prompt("show configuration | display xml")
            assert set(marks) <= set(map(int, re.findall(r">(\d+)</mark>", text))), pod.name


def prepare_machine():
    run("mount", "--mkdir", "--types", "tmpfs", "pods", "/run/netns")

    run("install", "-D", PROGRAM, "image/opt/bin/quorate")
    shutil.copytree(ROOT / "yang/standard", "image/opt/share/quorate/yang")
    shutil.copytree(ROOT / "tools/clients/python", "image/opt/python")
    Path("image/etc").mkdir()
    for name in "lib", "lib64":
        Path("image", name).symlink_to(f"usr/{name}")


def install():
    run("ssh-keygen", "-q", "-N", "", "-t", "ed25519", "-f", "ann")
    values = {
        "models": {"modules": ["unit"], "files": {"unit": MODEL % ("2023-01-01", LEAFS[0])}},
        "users": [{"name": "ann", "admin": True, "authorized-keys": [Path("ann.pub").read_text()]}],
        "application": {
            "image": "python",
            "command": ["python3", "-c", SIDECAR],
            "env": [{"name": "PYTHONPATH", "value": "/opt/python"}],
        },
    }
    run("helm", "install", "unit", EARLIER_CHART, "--values=-", text=json.dumps(values))


def upgrade(*flags):
    """Returns the error of a refused upgrade."""
    command = ["helm", "upgrade", "unit", ROOT / "conf/chart", "--reuse-values", *flags]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.stderr if done.returncode else None


def report_ready(number, is_ready):
    status = {"status": {"conditions": [{"type": "Ready", "status": str(is_ready)}]}}
    words = f"patch pod unit-{number} --subresource=status --patch"
    run("kubectl", *words.split(), json.dumps(status))


def check_failed_upgrade(pods, spec):
    """The pods of the last good revision must be able to restart, one after the other."""
    assert upgrade("--set=models.modules={uint}", "--set=models.files.unit=typo") is None

    for pod in pods[:3]:
        pod.start(spec)
        pod.await_probes(spec)
    assert "label kept" in pods[0].prompt("show configuration")


def roll_out(pods, spec, new_leaf, writer):
    """Replaces the pods as the StatefulSet would. The cluster must then survive a killed voter."""
    for pod in reversed(pods):
        pod.start(spec)
        pod.await_probes(spec)
    change = f"configure; set unit {new_leaf} a; commit"
    until("new models", lambda: "Committed" in pods[3].prompt(change))

    for process in pods[0].processes:
        process.kill()
    writer.await_writes()
    pods[0].start(spec)
    pods[0].await_probes(spec)


def check_unready_pods(spec):
    def strategy():
        return get("statefulset", "unit")["spec"]["updateStrategy"]["type"]

    for number in range(3):
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"unit-{number}"}}
        run("kubectl", "create", "--filename=-", text=json.dumps({**pod, "spec": spec}))
        report_ready(number, True)

    for number in 0, 1:
        image = f"--set=image=repaired:{number}"
        report_ready(number, False)
        assert upgrade(f"--set=replicas={4 + number}") is None

        refusal = upgrade(image)
        assert f"the pod unit-{number} is not ready" in refusal, refusal
        assert upgrade(image, *refusal.split()[-2:]) is None and strategy() == "OnDelete"

        report_ready(number, True)
        assert upgrade() is None and strategy() == "RollingUpdate"

    # The rollout begins at this pod.
    report_ready(2, False)
    assert upgrade("--set=image=repaired:2") is None and strategy() == "RollingUpdate"
    run("helm", "rollback", "unit")


def check():
    run("kubectl", "apply", "--filename", ROOT / "conf/statefulset.yaml")
    template_of("quorate")

    install()
    first, secret = template_of("unit"), get("secret", "unit")["data"]
    pods = [Pod(number) for number in range(4)]
    for pod in pods[:3]:
        pod.start(first["spec"])
    for pod in pods[:3]:
        pod.await_probes(first["spec"])
    until("sidecar", lambda: "sidecar" in pods[0].prompt("show state cluster-state application"))
    assert "Committed" in pods[0].prompt("configure; set unit label kept; commit")

    writer = Writer(pods)
    check_failed_upgrade(pods, first["spec"])
    run("helm", "rollback", "unit")

    values = {
        "replicas": 4,
        "models": {"files": {"unit@2024-01-01.yang": MODEL % ("2024-01-01", "".join(LEAFS[:2]))}},
        "settings": {
            "http": {"listen": "0.0.0.0:9339"},
            "cluster": {"learner-timeout-s": 900},
            "applications": {"required": [{"name": "sidecar", "paths": ["/unit:unit"]}]},
        },
        "ports": {"gnmi": 9339},
    }
    Path("values.json").write_text(json.dumps(values))
    assert "cannot change" in upgrade("--set=settings.monitor.listen=0.0.0.0:9100")
    assert upgrade("--values=values.json") is None
    second = template_of("unit")
    assert get("secret", "unit")["data"] == secret and second["metadata"] != first["metadata"]
    assert [port["port"] for port in get("service", "unit-clients")["spec"]["ports"]] == [
        9339,
        8300,
    ]

    roll_out(pods, second["spec"], "place", writer)
    assert "label kept" in pods[3].prompt("show configuration")
    socket.create_connection((pods[3].address, 9339)).close()

    check_failed_upgrade(pods, second["spec"])
    run("helm", "rollback", "unit")

    newest = {"unit@2025-01-01.yang": MODEL % ("2025-01-01", "".join(LEAFS))}
    Path("values.json").write_text(json.dumps({"models": {"files": newest}}))
    assert upgrade("--values=values.json") is None
    third = template_of("unit")
    roll_out(pods, third["spec"], "room", writer)
    writer.check()

    check_unready_pods(third["spec"])


with api_server():
    prepare_machine()
    check()
    print("installed and upgraded")
