"""The software of a small device with simulated links. `tools/quickstart --device` runs it."""
import threading
import time

import quorate

INTERFACE = "/example-device:interfaces/interface"
MANAGEMENT = "mgmt0"
# The host at the other end of each cable. Further interfaces have no cable.
CABLES = {MANAGEMENT: "192.0.2.1", "eth1": "198.51.100.1"}


class Link:
    """Stands for the hardware. A link that is up receives and sends packets at a fixed rate."""

    def __init__(self):
        self.is_up, self.up_s, self.since = False, 0.0, time.monotonic()

    def counters(self):
        """Returns the numbers of received and of sent packets."""
        now = time.monotonic()
        self.up_s += now - self.since if self.is_up else 0
        self.since = now
        return int(self.up_s * 120), int(self.up_s * 80)

    def set(self, is_up):
        self.counters()
        self.is_up = is_up

    def reset(self):
        packets = sum(self.counters())
        self.up_s = 0.0
        return packets


# Providers and operations run in threads of their own.
links, unplugged_since, lock = {}, {}, threading.Lock()
# With `wait`, a client reads ok only when the link has its new setting. The links start empty.
app = quorate.Application("device", leftovers="none")


@app.validate(INTERFACE)
def keep_the_management_link(before, after):
    if (after or before)["name"] == MANAGEMENT and not (after and after["enabled"]):
        raise quorate.Refused(f"{MANAGEMENT} carries the management connection and must stay enabled",
                              app_tag="management-link", path=app.current.entry["path"])


@app.commit(INTERFACE)
def apply(before, after):
    name = (after or before)["name"]
    is_up = bool(after and after["enabled"] and name in CABLES)
    with lock:
        if after:
            links.setdefault(name, Link()).set(is_up)
        else:
            del links[name]

        if after and after["enabled"] and not is_up:
            unplugged_since.setdefault(name, time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()))
        else:
            unplugged_since.pop(name, None)
    print(f"device: {name} is", "removed" if not after else "up" if is_up else "down", flush=True)
    if before and after and name in CABLES and before["enabled"] != after["enabled"]:
        app.notify({"link-changed": {"up": is_up}}, app.current.entry["path"])


@app.provide(INTERFACE + "/state")
def state():
    with lock:
        readings = [(name, link.is_up, link.counters()) for name, link in links.items()]
    for name, is_up, (received, sent) in readings:
        # Numbers of 64 bits are strings in JSON (RFC 7951, 6.1).
        yield {"keys": {"name": name},
               "value": {"oper-status": "up" if is_up else "down",
                         "in-packets": str(received), "out-packets": str(sent)}}


@app.operation(INTERFACE + "/reset")
def reset(keys, input):
    name = keys["name"]
    if name == MANAGEMENT:
        raise quorate.Refused(f"a reset of {name} would cut the management connection")
    with lock:
        if name not in links:
            raise quorate.Refused(f"there is no interface {name}", tag="data-missing")
        packets = links[name].reset()
    print(f"device: {name} was reset", flush=True)
    return {"packets": str(packets)}


@app.provide("/example-device:neighbors/neighbor")
def neighbors() -> list[dict[str, str]]:
    with lock:
        return [{"address": CABLES[name], "interface": name} for name, link in links.items() if link.is_up]


@app.provide("/ietf-alarms:alarms/alarm-list")
def alarms() -> dict[str, object]:
    with lock:
        raised = [{"resource": name, "alarm-type-id": "example-device:no-carrier", "alarm-type-qualifier": "",
                   "time-created": since, "last-raised": since, "last-changed": since, "is-cleared": False,
                   "perceived-severity": "minor", "alarm-text": f"{name} has no cable."}
                  for name, since in unplugged_since.items()]
    return {"number-of-alarms": len(raised), "alarm": raised}


@app.operation("/example-device:ping", deadline_ms=120_000)
def ping(keys: dict[str, str], input: dict) -> dict[str, str]:
    call, host, text = app.current.call, input["host"], ""
    for number in range(1, input["count"] + 1):
        answers = any(neighbor["address"] == host for neighbor in neighbors())
        line = f"{'reply' if answers else 'no reply'} from {host}: seq={number}\n"
        call.progress(line)
        text += line

        if number < input["count"] and call.wait(1):
            print(f"device: the ping of {host} was cancelled", flush=True)
            break
    # Clients such as ncclient get only this. The CLI and the page do not show it again.
    return {"text": text}


app.run()
