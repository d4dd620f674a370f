import quorate

app = quorate.Application("guard")


@app.validate("/ietf-interfaces:interfaces/interface")
def keep_uplink(before: dict | None, after: dict | None) -> None:
    if after and after["name"] == "eth0" and not after["enabled"]:
        raise quorate.Refused("eth0 must stay enabled")


app.run()
