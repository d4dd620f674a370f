"""Devices with the model `unit`, and their clients."""

import base64
import contextlib
import http.client
import json
import shutil
import socket
import ssl
import subprocess
import threading
from pathlib import Path

import ncclient.transport.session
import pytest
import quorate
from ncclient import manager
from ncclient.operations import RPCError
from quorate_pytest import TIMEOUT_S, Mock, wait_until

MODELS = Path(__file__).parent / "unit"
BASE = "urn:ietf:params:xml:ns:netconf:base:1.0"
HELLO = f"""<hello xmlns="{BASE}"><capabilities>
    <capability>urn:ietf:params:netconf:base:1.0</capability></capabilities></hello>"""
PASSWORD = "first-s3cret"
STARTUP = "[datastores]\nstartup = true\n"
USERS = """
[logins.users]
list = "/unit:users/user"
password = "password"
key = "ssh-key"
enabled = "enabled"
"""

# ncclient looks for requests to send at this interval.
ncclient.transport.session.TICK = 0.005


class Lab(contextlib.ExitStack):
    """Starts devices, applications and clients, and ends them after the test."""

    def __init__(self, folder):
        super().__init__()
        self.models = shutil.copytree(MODELS, folder / "models")

    def mock(self, settings, *flags):
        (self.models / "quorate.toml").write_text(settings)
        return self.enter_context(Mock(self.models, "--password", PASSWORD, *flags))

    def device(self, settings=USERS):
        return self.mock(settings).members[0]

    def run(self, app):
        is_connected = threading.Event()
        app.connected(is_connected.set)
        threading.Thread(target=app.run, daemon=True).start()
        self.callback(app.stop)
        assert is_connected.wait(TIMEOUT_S)

    def login(self, device, user="admin", password=PASSWORD, **options):
        session = manager.connect(
            host=device.host,
            port=device.ssh_port,
            username=user,
            password=password,
            hostkey_verify=False,
            allow_agent=False,
            look_for_keys=False,
            **options,
        )
        self.callback(session._session.close)
        return session

    def restconf(self, device, method, path, body=None, user="admin"):
        """Returns the response. The connection ends when that is closed."""
        trust = ssl.create_default_context(cafile=device.directory / "data/https.crt")
        client = http.client.HTTPSConnection(
            device.host, device.https_port, context=trust, timeout=TIMEOUT_S
        )
        headers = {
            "Authorization": "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode(),
            "Content-Type": "application/yang-data+json",
            "Accept": "application/yang-data+json, text/event-stream",
        }
        client.request(method, f"/restconf/{path}", body and json.dumps(body), headers)
        with client.sock:
            return self.enter_context(client.getresponse())

    def listener(self):
        """Returns the socket of a manager that waits for calls, and its address."""
        listener = self.enter_context(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(TIMEOUT_S)
        return listener, f"127.0.0.1:{listener.getsockname()[1]}"


def eventually(condition):
    return wait_until(condition, timeout_s=TIMEOUT_S)


def command(device, *arguments, input="", check=True):
    """Runs a command of `quorate` on the local socket, and returns its output."""
    line = ["quorate", *arguments, "--socket", device.directory / "netconf.sock"]
    options = {"input": input, "stdout": subprocess.PIPE, "text": True, "timeout": TIMEOUT_S}
    return subprocess.run(line, check=check, **options).stdout


def element(name, content=""):
    return f'<{name} xmlns="urn:unit">{content}</{name}>'


def edit(session, name, content, **options):
    config = f'<config xmlns="{BASE}">{element(name, content)}</config>'
    return session.edit_config(config, target="running", **options)


def rpc_error(function, *arguments, **options):
    with pytest.raises(RPCError) as raised:
        function(*arguments, **options)
    return raised.value


def agent_error(function, *arguments, **options):
    """Returns the tag and the message with which the agent rejects an application's request."""
    with pytest.raises(quorate.AgentError) as raised:
        function(*arguments, **options)
    return f"{raised.value.data['tag']}: {raised.value}"


def next_text(session):
    """Returns the leaf `text` of the next notification, or else its name."""
    event = session.take_notification(timeout=TIMEOUT_S).notification_ele[1]
    return event.findtext("{urn:unit}text") or event.tag.partition("}")[2]


def add_operator(device, *denied):
    """Adds the user ann, who may do everything that none of these access rules matches."""
    if not device.get("/unit:users/user[name='ann']/name"):
        device.edit("/unit:users/user[name='ann']", {"password": PASSWORD})

    rules = [{"name": str(at), "action": "deny", **rule} for at, rule in enumerate(denied)]
    rule_list = {"group": ["operators"], "rule": [*rules, {"name": "rest", "action": "permit"}]}
    device.edit("/ietf-netconf-acm:nacm/groups/group[name='operators']", {"user-name": ["ann"]})
    device.edit("/ietf-netconf-acm:nacm/rule-list[name='operators']", rule_list, "replace")
