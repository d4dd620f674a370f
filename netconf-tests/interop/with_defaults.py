"""ncclient and netconf-console2 with their default arguments, and with unrelated keys.

usage: ssh-agent python with_defaults.py PORT USER PASSWORD KEY, with an empty directory as HOME
"""

import subprocess
import sys
from pathlib import Path

from ncclient import manager
from ncclient.transport.errors import AuthenticationError

PORT, USER, PASSWORD, KEY = sys.argv[1:]
SSH = Path.home() / ".ssh"


def run(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def add_keys(names):
    for name in names:
        run("ssh-keygen", "-q", "-N", "", "-t", "ed25519", "-f", SSH / name)
        run("ssh-add", "-q", SSH / name)


def server(name):
    return f'<server xmlns="urn:quorate:test"><name>{name}</name></server>'


def commit(name, **login):
    with manager.connect(host="127.0.0.1", port=PORT, username=USER, **login) as session:
        session.edit_config(f"<config>{server(name)}</config>")
        session.commit(confirmed=True)
        session.commit()


# Newer versions of ssh-agent create it.
SSH.mkdir(exist_ok=True)
(SSH / "known_hosts").write_text(run("ssh-keyscan", "-t", "ed25519", "-p", PORT, "127.0.0.1"))
add_keys("1234567")
commit("seven", password=PASSWORD)

(SSH / "edit.xml").write_text(server("console"))
run(
    Path(sys.executable).with_name("netconf-console2"),
    "--host",
    "127.0.0.1",
    "--port",
    PORT,
    "-u",
    USER,
    "-p",
    PASSWORD,
    "--db",
    "candidate",
    "--edit-config",
    SSH / "edit.xml",
    "--commit",
    "confirmed",
    "--commit",
)

add_keys(["8", "9", "id_ed25519"])
commit("ten", password=PASSWORD)
try:
    commit("wrong", password="wrong")
except AuthenticationError as error:
    assert "Authentication failed." in str(error), error
run("ssh-add", "-q", KEY)
commit("key")
