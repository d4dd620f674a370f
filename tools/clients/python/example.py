import quorate
app = quorate.Application("interfaces")

# Called once for each changed list entry. `before` is None for a new entry, `after` is None for a deleted one.
@app.validate("/ietf-interfaces:interfaces/interface")
def check(before, after):
    if after and after["name"] == "eth0" and not after["enabled"]:
        raise quorate.Refused("eth0 carries the management connection and must stay enabled")

@app.commit("/ietf-interfaces:interfaces/interface")
def apply(before, after):
    set_port(before, after)

app.run()
