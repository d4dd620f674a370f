"""The software of a device with page-test.yang: counters that grow, an alarm, and operations."""

import time

import quorate

PORT = "/page-test:device/port"
SINCE = "2026-12-01T08:00:00Z"
app = quorate.Application("device")


@app.provide(PORT)
def ports():
    for name in ("Ethernet10", "Ethernet2"):
        counters = {"in-octets": str(int(time.monotonic() * 1000))}
        link = {"status": "down" if name == "Ethernet10" else "up", "speed": "1000000000"}
        yield {"name": name, "counters": counters, "link": link}


@app.provide("/ietf-alarms:alarms/alarm-list")
def alarms():
    def alarm(resource, is_cleared):
        return {
            "resource": resource,
            "alarm-type-id": "page-test:fan-failure",
            "alarm-type-qualifier": "",
            "time-created": SINCE,
            "last-raised": SINCE,
            "last-changed": SINCE,
            "is-cleared": is_cleared,
            "perceived-severity": "major",
            "alarm-text": f"The {resource} has stopped.",
        }

    return {"number-of-alarms": 2, "alarm": [alarm("left fan", False), alarm("right fan", True)]}


@app.operation("/page-test:ping")
def ping(keys, given):
    app.notify({"page-test:overheated": {"celsius": 91}})
    words = [str(given["options"]["count"]), "to", given["host"]]
    return {"summary": " ".join(words + given.get("tag", []))}


@app.operation(f"{PORT}/reset")
def reset(keys, given):
    return {"result": f"{keys['name']} was reset"}


@app.validate("/page-test:device/mtu")
def check_mtu(item):
    if item.get("new") == 666:
        raise quorate.Refused("this size is forbidden")


@app.commit("/page-test:device/mtu")
def set_mtu(item):
    if item.get("new") == 777:
        raise RuntimeError("the driver is broken")


app.run()
