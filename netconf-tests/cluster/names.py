"""Agents on a machine with a filtered address, a dead name server or link-local addresses.

Run it as root, in namespaces of its own for the network, the mounts and the host name.

Arguments: PROGRAM CASE
"""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

PROGRAM = Path(sys.argv[1]).resolve()
MODEL = 'module sign { namespace "urn:sign"; prefix s; leaf text { type string; } }'
PORTS = {"a": 8831, "b": 8832, "c": 8833}

stack = contextlib.ExitStack()
agents = {}


def shell(script):
    subprocess.run(["sh", "-ec", script], check=True)


def replace_system_file(name, text):
    Path(name).write_text(text)
    shell(f"mount --bind {name} /etc/{name}")


def configure(text):
    Path("quorate.toml").write_text(f"yang-dirs = ['.']\nmodules = ['sign']\n{text}")


def configure_seeds(host):
    seeds = [f"{host}:{port}" for port in PORTS.values()]
    configure(f"[cluster]\nseeds = {seeds}\nsecret-file = 'secret'\nround-trip-ms = 200")
    return seeds


def start(name, *flags, host="[::]"):
    places = ["--node-name", name, "--data-dir", name, "--unix", f"{name}.sock"]
    listeners = ["--ssh", "off", "--peer", f"{host}:{PORTS[name]}"]
    with open(f"{name}.log", "a") as log:
        command = [PROGRAM, "run", "--config", "quorate.toml", *places, *listeners, *flags]
        agents[name] = subprocess.Popen(command, stderr=log)
    stack.callback(kill, agents[name])


def kill(process):
    process.kill()
    process.wait()


def ask(name, *words):
    command = [PROGRAM, *words, "--socket", f"{name}.sock"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def until(condition):
    deadline = time.monotonic() + 100
    while not condition():
        logs = [log.read_text()[-1500:] for log in Path().glob("*.log")]
        assert time.monotonic() < deadline, "\n".join(logs)
        time.sleep(0.2)


def write(name, text):
    until(lambda: ask(name, "cli", f"configure; set text {text}; commit"))


def shows(name, text):
    return text in ask(name, "cli", "show configuration text")


def votes(name):
    return json.loads(ask(name, "cluster", "status", "--json") or "{}").get("voting")


def form_cluster(**options):
    for name in PORTS:
        start(name, **options)
    write("a", "first")
    until(lambda: all(shows(name, "first") for name in PORTS))
    until(lambda: all(votes(name) for name in PORTS))


def restart_all():
    for name, process in list(agents.items()):
        kill(process)
        Path(name, "addresses").unlink(missing_ok=True)
        start(name)
    write("b", "second")


def filter_ipv6():
    """The resolver prefers IPv6."""
    replace_system_file("hosts", "192.0.2.1 both.example.net\n2001:db8::1 both.example.net\n")
    shell("""ip address add 192.0.2.1/32 dev lo
        ip address add 2001:db8::1/128 dev lo
        nft add table inet t
        nft add chain inet t in '{ type filter hook input priority 0; }'
        nft add rule inet t in ip6 daddr 2001:db8::1 drop""")


def filtered_seeds():
    filter_ipv6()
    configure_seeds("both.example.net")
    form_cluster()
    restart_all()


def filtered_join():
    filter_ipv6()
    configure("")
    start("a", "--advertise", "both.example.net:8831")
    until(lambda: ask("a", "cluster", "init", "--name", "names"))

    token = ask("a", "cluster", "token").split()[0]
    joining = ["--join", "both.example.net:8831", "--token", token]
    start("b", "--advertise", "both.example.net:8832", *joining)
    write("b", "joined")


def filtered_receivers():
    filter_ipv6()
    manager, syslog = (socket.create_server(("192.0.2.1", port)) for port in (4334, 514))
    configure("""call-home.addresses = ['both.example.net:4334', 'unknown.example.net:4334']
        audit.syslog = ['tcp://both.example.net']
        users = [{ name = 'ann', authorized-keys-file = 'ann.pub' }]""")
    shell("ssh-keygen -q -N '' -t ed25519 -f ann")
    start("a")
    until(lambda: ask("a", "cluster", "init", "--name", "names"))
    write("a", "first")

    for listener, expected in (manager, b"SSH-2.0"), (syslog, b"quorate"):
        listener.settimeout(100)
        assert expected in listener.accept()[0].recv(4096)
    until(lambda: "the lookup of the name has failed" in Path("a.log").read_text())


def closed_syslog_port():
    filter_ipv6()
    shell("nft flush ruleset")
    receiver = socket.socket(type=socket.SOCK_DGRAM)
    receiver.bind(("192.0.2.1", 514))
    configure("audit.syslog = ['udp://both.example.net']")
    start("a")
    until(lambda: ask("a", "cluster", "init", "--name", "names"))
    write("a", "first")

    receiver.settimeout(100)
    assert b"quorate" in receiver.recv(4096)


def serve_names(server):
    """Answers 127.0.0.1 for every name."""
    while True:
        query, client = server.recvfrom(512)
        question = query[12 : query.index(0, 12) + 5]
        is_ipv4 = question[-3] == 1
        head = query[:2] + bytes([0x81, 0x80, 0, 1, 0, is_ipv4, 0, 0, 0, 0])
        record = bytes.fromhex("c00c 0001 0001 00000000 0004 7f000001")
        server.sendto(head + question + record * is_ipv4, client)


def dead_name_server():
    silent, working = (socket.socket(type=socket.SOCK_DGRAM) for _ in range(2))
    silent.bind(("127.0.0.2", 53))
    working.bind(("127.0.0.3", 53))
    threading.Thread(target=serve_names, args=[working], daemon=True).start()
    replace_system_file("resolv.conf", "nameserver 127.0.0.2\nnameserver 127.0.0.3\n")

    configure_seeds("slow.example.net")
    form_cluster()
    restart_all()

    # Without any name server, the members find each other where they last were.
    Path("resolv.conf").write_text("nameserver 127.0.0.2\n")
    until(lambda: all(Path(name, "addresses").exists() for name in PORTS))
    for name in "ab":
        kill(agents[name])
        start(name)
    write("a", "third")


def older_disk(forgets_entry=False):
    seeds = configure_seeds("127.0.0.1")
    form_cluster()
    kill(agents["c"])
    shutil.copytree("c", "older")
    if forgets_entry:
        Path("older/seed").unlink()

    start("c")
    write("c", "second")
    write("c", "third")
    kill(agents["c"])
    shutil.rmtree("c")
    os.rename("older", "c")

    def has_rejoined():
        if agents["c"].poll() is not None:
            start("c")
        return shows("c", "third")

    until(has_rejoined)
    assert seeds[2] in ask("a", "cluster", "status")


def older_disk_without_entry():
    older_disk(forgets_entry=True)


def zone_names():
    shell("""ip link add backplane up type veth peer name far
        ip link set far up
        ip address add fe80::a/64 dev backplane nodad""")
    seeds = configure_seeds("[fe80::a%backplane]")
    form_cluster(host="[fe80::a%backplane]")
    assert all(seed in ask("a", "cluster", "status") for seed in seeds)


with stack:
    assert not subprocess.check_output(["ip", "link", "show", "up"]), __doc__
    os.chdir(stack.enter_context(tempfile.TemporaryDirectory()))
    shell("ip link set lo up")
    socket.sethostname("machine")
    Path("sign.yang").write_text(MODEL)
    Path("secret").write_text(os.urandom(32).hex())
    Path("secret").chmod(0o600)
    globals()[sys.argv[2]]()
