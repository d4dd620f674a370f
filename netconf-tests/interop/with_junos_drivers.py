"""Uses the command line with a driver for Junos. Arguments: scrapli or ansible, port, user, password."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

DRIVER, PORT, USER, PASSWORD = sys.argv[1:]


def with_scrapli():
    from scrapli.driver.core import JunosDriver

    login = {"auth_username": USER, "auth_password": PASSWORD, "auth_strict_key": False}
    with JunosDriver(host="127.0.0.1", port=int(PORT), **login) as device:
        assert device.send_command("shwo configuration").failed
        assert device.send_config("set box nmae first").failed

        # An RSA key is longer than the screen of scrapli.
        for value in "0123456789" * 80, "left\tright":
            assert not device.send_configs([f'set box name "{value}"', "commit"]).failed
            shown = device.send_command("show configuration box | display omit").result
            assert value.replace("\t", "\\t") in shown, shown

        assert not device.send_configs(["delete box mode", "commit"]).failed
        assert device.send_config("commit").result.startswith("error:")
        assert not device.send_configs(["set box name first", "commit"]).failed
        assert device.send_command("show configuration box").result == "name first;"


def with_ansible():
    def task(module, arguments, failure):
        return {f"ansible.netcommon.{module}": arguments, "register": "it", "failed_when": failure}

    edit = {"config": "set box name first"}
    tasks = [
        task("cli_config", {"config": "delete box"}, "it is failed"),
        task("cli_config", {"config": "set box mode on\nset box nmae wrong"}, "it is not failed"),
        task("cli_config", {"config": "delete box name\nset box name other"}, "it is not changed"),
        task("cli_config", {"config": "delete box mode"}, "it is failed or it is changed"),
        task("cli_config", edit, "it is not changed"),
        task("cli_config", edit, "it is failed or it is changed"),
        task("cli_command", {"command": "show configuration box"}, "it.stdout != 'name first;'"),
        task("cli_command", {"command": "shwo configuration"}, "it is not failed"),
    ]
    variables = {
        "ansible_connection": "ansible.netcommon.network_cli",
        "ansible_network_os": "junipernetworks.junos.junos",
        "ansible_port": PORT,
        "ansible_user": USER,
        "ansible_password": PASSWORD,
        "ansible_python_interpreter": sys.executable,
    }
    play = {"hosts": "all", "gather_facts": False, "vars": variables, "tasks": tasks}

    with tempfile.TemporaryDirectory() as directory:
        playbook = Path(directory, "playbook.json")
        playbook.write_text(json.dumps([play, play]))
        settings = {"ANSIBLE_HOME": directory, "ANSIBLE_HOST_KEY_CHECKING": "false"}
        subprocess.run(
            [Path(sys.executable).with_name("ansible-playbook"), "-i", "127.0.0.1,", playbook],
            env=dict(os.environ, LC_ALL="C.UTF-8", **settings),
            stdin=subprocess.DEVNULL,
            check=True,
            timeout=300,
        )


{"scrapli": with_scrapli, "ansible": with_ansible}[DRIVER]()
