#!/usr/bin/env python3
"""Uses a Quorate agent as the reader `guest`, and as the operator `ann`, who may change interfaces.

usage: with_roles.py ncclient|scrapli|ansible PORT PASSWORD

netconf-tests/interop.rs prepares the rules and the data, and checks the result.
"""
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

CLIENT, PORT, PASSWORD = sys.argv[1], int(sys.argv[2]), sys.argv[3]


def config(top, inner):
    return ('<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0">'
            f'<{top} xmlns="urn:quorate:test:access">{inner}</{top}></config>')


def interface(name):
    return config("interfaces", f"<interface><name>{name}</name></interface>")


# The edits of each user: target, content, and whether the edit is permitted.
EDITS = {
    "guest": [("running", interface("guest"), False)],
    "ann": [("candidate", config("box", "<name>changed</name>"), False),
            ("running", interface("running"), True),
            ("candidate", interface("candidate"), True)],
}


def with_ncclient(user, edits):
    """Tries the edits, and returns the configuration. So do the functions for the other clients."""
    from ncclient import manager
    from ncclient.operations import RPCError
    with manager.connect(host="127.0.0.1", port=PORT, username=user, password=PASSWORD, hostkey_verify=False,
                         timeout=60) as session:
        for target, content, permitted in edits:
            try:
                with session.locked(target):
                    session.edit_config(content, target=target)
                    if target == "candidate":
                        session.commit()
                assert permitted, content
            except RPCError as error:
                assert not permitted and error.tag == "access-denied", error
        return session.get_config("running").data_xml


def with_scrapli(user, edits):
    from scrapli_netconf.driver import NetconfDriver
    with NetconfDriver(host="127.0.0.1", port=PORT, auth_username=user, auth_password=PASSWORD,
                       auth_strict_key=False, transport="paramiko", timeout_ops=60) as session:
        for target, content, permitted in edits:
            reply = session.edit_config(config=content, target=target)
            assert reply.failed != permitted and ("access-denied" in reply.result) != permitted, reply.result
            if permitted and target == "candidate":
                session.commit().raise_for_status()
        return session.get_config(source="running").result


def with_ansible(user, edits):
    with tempfile.TemporaryDirectory() as directory:
        playbook, read = Path(directory, "playbook.json"), Path(directory, "read.xml")
        # Ansible shows only the message of an error, not its tag. `save` copies the target to startup, even the candidate.
        tasks = [{"ansible.netcommon.netconf_config": {"target": target, "content": content,
                                                       "commit": target == "candidate", "save": True},
                  "register": "edit",
                  "failed_when": "edit is not changed" if permitted else "edit.msg is not search('access|needs a rule')"}
                 for target, content, permitted in edits]
        tasks += [{"ansible.netcommon.netconf_get": {"source": "running"}, "register": "read"},
                  {"ansible.builtin.copy": {"content": "{{ read.stdout }}", "dest": str(read)}}]
        variables = {"ansible_connection": "ansible.netcommon.netconf", "ansible_port": PORT, "ansible_user": user,
                     "ansible_password": PASSWORD, "ansible_python_interpreter": sys.executable}
        playbook.write_text(json.dumps([{"hosts": "all", "gather_facts": False, "vars": variables, "tasks": tasks}]))
        environment = dict(os.environ, ANSIBLE_HOME=directory, ANSIBLE_HOST_KEY_CHECKING="false", LC_ALL="C.UTF-8")
        subprocess.run([Path(sys.executable).with_name("ansible-playbook"), "--inventory", "127.0.0.1,", playbook],
                       env=environment, stdin=subprocess.DEVNULL, check=True, timeout=300)
        return read.read_text()


for name, own_edits in EDITS.items():
    text = {"ncclient": with_ncclient, "scrapli": with_scrapli, "ansible": with_ansible}[CLIENT](name, own_edits)
    assert "public" in text and "classified" not in text and "rule-list" not in text, text
