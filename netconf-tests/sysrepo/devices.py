"""Devices with an agent, a sysrepo of their own, the bridge and an application."""

import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from xml.etree import ElementTree

HERE = Path(__file__).resolve().parent
BASE = "urn:ietf:params:xml:ns:netconf:base:1.0"
END = b"]]>]]>"
# sysrepo tells no subscriber that a leaf was set to its default.
DEFAULTS = [("mode", "auto", []), ("max", "9", []), ("limits", "", [])]
PATIENCE_S = 60
PROGRAM = Path(sys.argv[1]).resolve()


def enter_namespaces():
    """Runs the script again with its own mounts and loopback. Returns the root of sysrepo."""
    if "SYSREPO_ROOT" not in os.environ:
        root = subprocess.check_output([HERE.parents[1] / "tools/build/sysrepo"], text=True)
        os.environ["SYSREPO_ROOT"] = root.strip()
        os.execvp("unshare", ["unshare", "--mount", "--net", sys.executable, "-B", *sys.argv])

    root = Path(os.environ["SYSREPO_ROOT"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "--types", "tmpfs", "shm", root / "dev/shm"], check=True)
    subprocess.run(["mount", "--bind", "/tmp", root / "tmp"], check=True)
    return root


ROOT = enter_namespaces()


def until(what, condition):
    deadline = time.monotonic() + PATIENCE_S
    while not (result := condition()):
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.02)
    return result


def plant(content):
    return (
        f'<plant xmlns="urn:plant" xmlns:nc="{BASE}" xmlns:p="urn:plant" '
        f'xmlns:yang="urn:ietf:params:xml:ns:yang:1">{content}</plant>'
    )


def canonical(xml):
    """Returns the data of both modules in a form that is equal for equal configurations."""

    def form(element):
        name = element.tag.rpartition("}")[2]
        children = [it for it in map(form, element) if it not in DEFAULTS]
        children.sort(key=lambda it: (it[0], () if it[0] in ("step", "order") else it))
        return name, (element.text or "").strip(), children

    found = ElementTree.fromstring(f"<all>{xml}</all>").iter()
    tops = [form(it) for it in found if it.tag in ("{urn:plant}plant", "{urn:plant-log}log")]
    return sorted(top for top in tops if top[2])


class Session:
    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(PATIENCE_S)
        self.socket.connect(str(path))
        self.rest = b""
        capability = "<capability>urn:ietf:params:netconf:base:1.0</capability>"
        hello = f'<hello xmlns="{BASE}"><capabilities>{capability}</capabilities></hello>'
        self.socket.sendall(hello.encode() + END)
        self.id = re.search(r"session-id>(\d+)", self.receive())[1]

    def send(self, body):
        self.socket.sendall(f'<rpc xmlns="{BASE}" message-id="1">{body}</rpc>'.encode() + END)

    def receive(self):
        while END not in self.rest:
            if not (piece := self.socket.recv(1 << 20)):
                raise ConnectionError("the agent has closed the session")
            self.rest += piece
        message, self.rest = self.rest.split(END, 1)
        return re.sub(r"<\?xml.*?\?>", "", message.decode())

    def request(self, body):
        self.send(body)
        return self.receive()

    def send_edit(self, content):
        config = f"<config>{plant(content)}</config>"
        self.send(f"<edit-config><target><running/></target>{config}</edit-config>")

    def edit(self, content):
        self.send_edit(content)
        return self.receive()

    def ok(self, content):
        reply = self.edit(content)
        assert "<ok/>" in reply and "applied=" not in reply, reply

    def running(self):
        return canonical(self.request("<get-config><source><running/></source></get-config>"))


class Device:
    def __init__(self, directory, number):
        self.directory, self.number = directory, number
        self.processes = {}
        self.environment = os.environ | {
            "SYSREPO_REPOSITORY_PATH": str(directory / "repository"),
            "SYSREPO_SHM_PREFIX": f"{directory.parent.name}x{number}",
            "QUORATE_SOCKET": str(directory / "applications.sock"),
            "QUORATE_UNIX": str(directory / "netconf.sock"),
        }
        directory.mkdir()
        self.install("plant", "--enable-feature", "heating")
        self.install("plant-log")

    def install(self, module, *more):
        file = self.directory / f"{module}.yang"
        file.write_bytes((HERE / file.name).read_bytes())
        self.run("sysrepoctl", "--install", file, *more)

    def inside(self, *command):
        return ["chroot", ROOT, "env", "--chdir", self.directory, *command]

    def attempt(self, *command, text=None):
        options = {"capture_output": True, "text": True, "timeout": PATIENCE_S, "input": text}
        return subprocess.run(self.inside(*command), env=self.environment, check=False, **options)

    def run(self, *command, text=None):
        done = self.attempt(*command, text=text)
        assert done.returncode == 0, done
        return done.stdout

    def try_edit(self, xml, datastore="running"):
        """Edits a datastore as an application of sysrepo does."""
        with tempfile.NamedTemporaryFile("w", suffix=".xml", dir=self.directory) as file:
            file.write(xml)
            file.flush()
            return self.attempt("sysrepocfg", f"--edit={file.name}", "--datastore", datastore)

    def try_write(self, content, datastore="running"):
        return self.try_edit(plant(content), datastore)

    def write(self, content, datastore="running"):
        done = self.try_write(content, datastore)
        assert done.returncode == 0, done

    def copy(self, datastore="running"):
        return canonical(self.run("sysrepocfg", "--export", "--datastore", datastore))

    def quorate(self, *words):
        options = {"env": self.environment, "text": True, "capture_output": True}
        return subprocess.run([PROGRAM, *words], check=False, **options).stdout

    def start(self, name, *more, sign=None):
        """Starts the agent, the bridge or the application, and waits until it is ready."""
        settings = ["--config", "moved/quorate.toml", "--data-dir", "data", "--ssh", "off"]
        command = {
            "agent": [PROGRAM, "run", *settings],
            "bridge": self.inside("quorate-sysrepo", "--timeout", "3"),
            "application": self.inside("application"),
        }[name]
        sign = sign or ("NETCONF is open" if name == "agent" else "ready")
        before = self.log(name).count(sign)
        with (self.directory / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                [*command, *more], cwd=self.directory, env=self.environment, stdout=log, stderr=log
            )
        until(f"the {name} is ready", lambda: self.log(name).count(sign) > before)
        if name == "bridge":
            self.await_bridge()

    def bridge_presence(self):
        listed = json.loads(self.quorate("applications", "--json"))
        return next((it["presence"] for it in listed if it["name"] == "sysrepo"), "absent")

    def await_bridge(self):
        until("the bridge votes", lambda: self.bridge_presence() == "present")

    def export(self, is_required=True, is_member=False):
        output = self.run("quorate-sysrepo", "export", "moved")
        file = self.directory / "moved/quorate.toml"
        text = file.read_text() if is_required else file.read_text().split("[[")[0]
        cluster = (
            f'[cluster]\nnode-name = "n{self.number}"\nlisten = "127.0.0.1:883{self.number}"\n'
        )
        file.write_text(text + cluster * is_member)
        return output

    def stop(self, name):
        self.processes[name].terminate()
        assert self.processes[name].wait(PATIENCE_S) == 0

    def kill(self, name):
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def log(self, name):
        file = self.directory / f"{name}.log"
        return file.read_text() if file.exists() else ""

    def session(self):
        return Session(self.directory / "netconf.sock")

    @contextmanager
    def told(self, file):
        (self.directory / file).touch()
        try:
            yield
        finally:
            (self.directory / file).unlink(missing_ok=True)

    def end(self):
        for name in list(self.processes):
            self.kill(name)


@contextmanager
def devices(count):
    """Yields devices on which nothing runs yet. After a failure, it prints their logs."""
    with tempfile.TemporaryDirectory(prefix="sr", dir="/tmp") as directory, ExitStack() as stack:
        made = [Device(Path(directory) / f"n{number}", number) for number in range(1, count + 1)]
        for device in made:
            stack.callback(device.end)
        try:
            yield made
        except BaseException:
            for device in made:
                for name in ("agent", "bridge", "application"):
                    lines = [it for it in device.log(name).splitlines() if " INFO " not in it]
                    print(f"--- {name} {device.number}", *lines[-12:], sep="\n")
            raise


def start_agent(device, made):
    """Starts the agent of one device. Several devices become one cluster."""
    if len(made) == 1:
        device.start("agent")
    elif device is made[0]:
        device.start("agent", sign="belongs to no cluster")
        until("the socket opens", (device.directory / "netconf.sock").exists)
        device.quorate("cluster", "init", "--name", "plant")
    else:
        token = re.search(r"Q1-\S+", made[0].quorate("cluster", "token"))[0]
        device.start("agent", "--join", "127.0.0.1:8831", "--token", token)


def start_all(made, is_required=True):
    for device in made:
        device.export(is_required, is_member=len(made) > 1)
        start_agent(device, made)
        device.start("bridge")
        device.start("application")


def await_equal(made):
    """Waits until sysrepo has the agent's data on all devices, and returns them."""

    def equal():
        copies = [it.copy() for it in made] + [it.session().running() for it in made]
        return all(copy == copies[0] for copy in copies) and [copies[0]]

    return until("all copies are equal", equal)[0]
