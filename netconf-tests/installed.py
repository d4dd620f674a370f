"""Uses an installed program as a new user would: with the standard models, and with ncclient.

The arguments are the command that runs the program.
"""

import pathlib
import socket
import subprocess
import sys
import tempfile
import time

import paramiko
from ncclient import manager

PASSWORD = "a long secret"
INTERFACE = """<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0">
<interfaces xmlns="urn:ietf:params:xml:ns:yang:ietf-interfaces"><interface><name>eth0</name>
<type xmlns:t="urn:ietf:params:xml:ns:yang:iana-if-type">t:ethernetCsmacd</type>
</interface></interfaces></config>"""


def start(program, place, port):
    flags = ["--config", place / "quorate.toml", "--ssh", f"127.0.0.1:{port}"]
    agent = subprocess.Popen([*program, "run", *flags], stderr=(place / "log").open("a"))
    for _ in range(600):
        health = [*program, "health", "--socket", place / "socket"]
        if subprocess.run(health, capture_output=True, check=False).returncode == 0:
            time.sleep(1)
            return agent
        assert agent.poll() is None, (place / "log").read_text()
        time.sleep(0.2)
    raise AssertionError("the agent does not start")


def connect(place, port):
    """The key is refused, so the password is a second attempt. That needs the patch of russh."""
    return manager.connect(
        host="127.0.0.1",
        port=port,
        username="admin",
        password=PASSWORD,
        key_filename=str(place / "key"),
        allow_agent=False,
        look_for_keys=False,
        hostkey_verify=False,
    )


def main(program, place):
    hashed = subprocess.check_output([*program, "hash-password"], input=PASSWORD, text=True)
    (place / "quorate.toml").write_text(
        'data-dir = "data"\nmodules = ["ietf-interfaces", "iana-if-type"]\nunix.path = "socket"\n'
        f'[[users]]\nname = "admin"\nadmin = true\npassword-hash = "{hashed.strip()}"\n'
    )
    # ncclient takes the password for the passphrase, and skips a key that it does not decrypt.
    key = paramiko.ECDSAKey.generate()
    key.write_private_key_file(str(place / "key"), password=PASSWORD)
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]

    agent = start(program, place, port)
    try:
        with connect(place, port) as session:
            session.edit_config(INTERFACE, target="candidate")
            session.commit(confirmed=True)
            session.commit()

        log = (place / "log").read_text()
        refusals = [line for line in log.splitlines() if "refused a key" in line]
        assert any(key.fingerprint in line for line in refusals), log

        agent.kill()
        agent.wait()
        agent = start(program, place, port)
        with connect(place, port) as session:
            assert "<name>eth0</name>" in session.get_config("running").data_xml
    finally:
        agent.kill()
        agent.wait()


with tempfile.TemporaryDirectory() as directory:
    main(sys.argv[1:], pathlib.Path(directory))
