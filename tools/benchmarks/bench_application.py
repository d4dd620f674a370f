"""The applications in Python for tools/bench --applications. Each prints a line when it is in
service.

usage: bench_application.py voter NAME | thinker NAME | provider NAME ROWS | sleeper NAME
"""
import functools
import sys
import time

import quorate

ROUTES, PORTS = "/bench-routes:routes/route", "/bench-device:ports/port"


@functools.cache
def announce():
    print("in service", flush=True)


def check(before, after):
    if after and after["next-hop"] == "0.0.0.0":
        raise quorate.Refused("a route needs a next hop")
    if role == "thinker" and after and after.get("description") == "think":
        print("busy", flush=True)
        time.sleep(1)
    announce()


def ports():
    if role == "sleeper":
        print("busy", flush=True)
        time.sleep(5)
        return None
    return ({"name": f"port{number}", "up": True, "speed": 1000, "packets": str(number)}
            for number in range(int(sys.argv[3])))


role, app = sys.argv[1], quorate.Application(sys.argv[2])
if role in ("voter", "thinker"):
    app.prepare(ROUTES)(check)
    app.commit(ROUTES)(lambda before, after: None)
else:
    app.provide(PORTS, deadline_ms=10_000)(ports)
    app.connected(announce)
app.run()
