"""Uses the command line with the Junos driver of netmiko. Arguments: port, user, password."""

import sys

from netmiko import ConnectHandler

port, user, password = sys.argv[1:]
with ConnectHandler(
    device_type="juniper_junos", host="127.0.0.1", port=int(port), username=user, password=password
) as device:
    device.send_config_set(["set box name first", "set box tag a"])
    device.commit(check=True)
    device.commit(comment="ticket 7", and_quit=True)
    shown = device.send_command("show configuration box")
    assert shown.strip() == "name first;\ntag a;", shown

    # The second run of a script changes nothing.
    for commands in ["set box name first"], ["delete box mode"], ["set box mode on", "rollback 0"]:
        device.send_config_set(commands)
        assert "no effect" in device.commit(and_quit=True)

    device.send_config_set(["set box name second"], exit_config_mode=False)
    device.commit(confirm=True, confirm_delay=5)
    assert "is confirmed" in device.commit()
