"""Installs the package $1 beside real systemd, cuts the power, and runs the compose file."""

import contextlib
import itertools
import logging
import random
import re
import sys
import threading
import time

from guest import ADDRESS, ROOT, eventually, guest
from ncclient import NCClientError, manager

CUTS = 5
YANG = "urn:ietf:params:xml:ns:yang"
CONFIG = '<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0">{}</config>'
LINK = f"""<interfaces xmlns="{YANG}:ietf-interfaces"><interface><name>eth0</name>
<type xmlns:t="{YANG}:iana-if-type">t:ethernetCsmacd</type><ipv4 xmlns="{YANG}:ietf-ip">
<address><ip>{ADDRESS}</ip><prefix-length>24</prefix-length></address></ipv4>
</interface></interfaces>"""
GROUP = (
    f'<nacm xmlns="{YANG}:ietf-netconf-acm">'
    "<groups><group><name>write-{}</name></group></groups></nacm>"
)

# The only link belongs to quorate-linux, so systemd-networkd never reports a network.
INSTALL = f"""
dpkg --install /input/*.deb
cd /etc/quorate
echo '{CONFIG.format(LINK)}' >initial.xml
sed --in-place -e 's|^yang-dirs.*|yang-dirs = ["/usr/share/quorate/linux"]|' \\
    -e 's|^modules.*|modules = ["quorate-linux", "iana-if-type"]|' \\
    -e 's|^features.*|features = ["ietf-interfaces:*"]|' -e 's|^#initial-config|initial-config|' \\
    -e 's|^#memory-mib.*|memory-mib = 64|' quorate.toml
hash=$(echo 'a long secret' | quorate hash-password)
printf '[[users]]\\nname = "admin"\\nadmin = true\\npassword-hash = "%s"\\n' "$hash" >>quorate.toml
systemctl stop quorate
rm -r /var/lib/quorate
systemctl enable quorate-linux
sync
"""

# The image of tools/image needs rustup. This one has the program of the package, with its libraries.
COMPOSE = r"""
systemctl stop quorate quorate-linux
systemctl start docker
mkdir -p /image/root /image/empty
cd /image
chmod 700 empty
cp -rL --parents /usr/bin/quorate /usr/share/quorate/yang $(ldd /usr/bin/quorate | grep -o '/[^ ]*') root
docker build --quiet --tag "$(sed -n 's/^ *image: //p' /input/compose.yaml)" --file /input/Containerfile .
cd /input

# The engine allows 30 s for starting a health check, and the emulator can need longer. So the test runs them.
sed --in-place 's/interval: .*/interval: 24h/' compose.yaml

# The pauses of the one emulated processor must not cause elections.
sed --in-place 's/^ *seeds = .*/&\n      round-trip-ms = 250/' compose.yaml
"""
HEALTH_CHECK = """
check=$(docker inspect --format '{{join (slice .Config.Healthcheck.Test 1) " "}}' $container)
docker exec $container $check
"""
STATUS = "cd /input; docker compose exec --no-TTY n2 /usr/bin/quorate cluster status"


def connect(machine):
    def attempt():
        with contextlib.suppress(NCClientError, OSError, EOFError):
            login = {"username": "admin", "password": "a long secret", "hostkey_verify": False}
            return manager.connect(host="127.0.0.1", port=machine.port, timeout=20, **login)

    return eventually("a login", attempt)


def write(session, numbers, acknowledged):
    with contextlib.suppress(NCClientError, OSError):
        for number in numbers:
            session.edit_config(CONFIG.format(GROUP.format(number)), target="running")
            acknowledged.add(number)


def survives_power_cuts(machine):
    numbers, acknowledged = itertools.count(), set()
    for cut in range(CUTS + 1):
        machine.cut_power()
        machine.boot()
        session = connect(machine)
        stored = re.findall(r"write-(\d+)", session.get_config("running").data_xml)
        assert not acknowledged - set(map(int, stored))

        assert "network-online" not in machine.run("systemctl list-dependencies --after quorate")
        ready_us = machine.run("systemctl show --value -p ActiveEnterTimestampMonotonic quorate")
        print(f"ready {int(ready_us) / 1e6:.0f} s after the kernel, with {len(stored)} writes")
        if cut == CUTS:
            return

        wanted = len(acknowledged) + 20
        threading.Thread(target=write, args=(session, numbers, acknowledged), daemon=True).start()
        eventually("writes", lambda wanted=wanted: len(acknowledged) >= wanted)
        time.sleep(random.uniform(0, 5))


def runs_the_compose_file(machine):
    manual = (ROOT / "src/docs/seeds.md").read_text()
    commands = re.search(r"```sh\n(echo .CLUSTER_SECRET.*?)```", manual, re.DOTALL)[1]
    # On a terminal, compose redraws its progress faster than the serial line can carry it.
    machine.run(f"set -o pipefail; ({COMPOSE}{commands}) 2>&1 | cat", 1200)

    containers = machine.run("docker ps --quiet").split()
    assert len(containers) == 5
    for container in containers:
        check = f"container={container}{HEALTH_CHECK}"
        eventually(f"{container} is healthy", lambda check=check: machine.succeeds(check))

    eventually("a cluster without alarms", lambda: machine.succeeds(STATUS))
    print(machine.run(STATUS))


# The end of a connection is no news here.
logging.disable(logging.CRITICAL)
with guest([sys.argv[1], ROOT / "conf/compose.yaml", ROOT / "conf/Containerfile"]) as box:
    box.run(INSTALL)
    survives_power_cuts(box)
    runs_the_compose_file(box)
