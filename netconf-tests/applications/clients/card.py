"""Does the same as card.c: it owns the port a, amends its changes, replicates state, checks logins
and receives events."""

import quorate

PORT = "/box:ports/port[name='a']"
app = quorate.Application("users", replicated_states=["/box:health/load"])


@app.amend(PORT)
def amend(_before, after):
    if after["speed"] == 13:
        raise quorate.Refused("no such speed", tag="invalid-value")
    yield {"path": f"{PORT}/mtu", "value": after["speed"]}
    yield {"path": "/box:ports/port[name='b']", "op": "remove"}


@app.provide(f"{PORT}/counters")
def counters():
    return {"in": "7"}


@app.connected
def connected():
    app.push("/box:health/load", 5)


@app.password
def password(user, given):
    return ["admin"] if (user, given) == ("olga", "secret") else None


@app.notification("/ietf-netconf-notifications:netconf-session-end")
def ended(event):
    print("ended", event["ietf-netconf-notifications:netconf-session-end"]["username"], flush=True)


app.run()
