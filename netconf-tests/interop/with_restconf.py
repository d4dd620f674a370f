"""Runs each edit twice with Ansible's restconf_config. Only the first run may report a change.

usage: with_restconf.py https://HOST:PORT PASSWORD
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.parse import urlsplit

ORIGIN, PASSWORD = urlsplit(sys.argv[1]), sys.argv[2]
TOP, SERVER = "/data/quorate-test:top", "/data/quorate-test:server=a"
EDITS = [
    {
        "method": "put",
        "path": TOP,
        "content": json.dumps({"quorate-test:top": {"name": "ansible", "size": 1}}),
    },
    {"method": "patch", "path": TOP, "content": json.dumps({"quorate-test:top": {"size": 2}})},
    {
        "method": "put",
        "path": SERVER,
        "content": json.dumps({"quorate-test:server": [{"name": "a", "port": 80}]}),
    },
    {"method": "delete", "path": SERVER},
]

tasks = [
    {
        "ansible.netcommon.restconf_config": edit,
        "register": "edit",
        "failed_when": f"edit is failed or edit.changed != {is_first}",
    }
    for edit in EDITS
    for is_first in (True, False)
]
variables = {
    "ansible_connection": "ansible.netcommon.httpapi",
    "ansible_network_os": "ansible.netcommon.restconf",
    "ansible_httpapi_port": ORIGIN.port,
    "ansible_httpapi_use_ssl": True,
    "ansible_httpapi_use_proxy": False,
    "ansible_user": "boss",
    "ansible_password": PASSWORD,
    "ansible_python_interpreter": sys.executable,
}
with tempfile.TemporaryDirectory() as directory:
    playbook = Path(directory, "playbook.json")
    playbook.write_text(
        json.dumps([{"hosts": "all", "gather_facts": False, "vars": variables, "tasks": tasks}])
    )
    subprocess.run(
        [
            Path(sys.executable).with_name("ansible-playbook"),
            "--inventory",
            f"{ORIGIN.hostname},",
            playbook,
        ],
        env=dict(os.environ, ANSIBLE_HOME=directory, LC_ALL="C.UTF-8"),
        stdin=subprocess.DEVNULL,
        check=True,
        timeout=300,
    )
