import quorate

app = quorate.Application("guard")


@app.validate("/ietf-interfaces:interfaces/interface[name='eth0']")
def keep_uplink(before: dict | None, after: dict | None) -> None:
    if after and not after["enabled"]:
        raise quorate.Refused("eth0 must stay enabled")


app.run()
