"""Measures a change through the bridge, beside sysrepo alone and the agent alone. The argument is the agent's program."""

import statistics
import time

from devices import devices, plant

CHANGES = 41


def through_agent(session, first):
    times = []
    for speed in range(first, first + CHANGES):
        began = time.perf_counter()
        session.ok(f"<pump><name>1</name><speed>{speed}</speed></pump>")
        times.append(1e3 * (time.perf_counter() - began))
    return statistics.median(times)


print("entries  sysrepo alone  agent alone  through the bridge  goal")
for entries in (1000, 10_000):
    with devices(1) as (device,):
        pumps = "".join(f"<pump><name>{it}</name><speed>1</speed></pump>" for it in range(entries))
        device.run(
            "sysrepocfg", "--import", "--module", "plant", "--format", "xml", text=plant(pumps)
        )
        device.start("application")
        alone = statistics.median(map(float, device.run("application", str(CHANGES)).split()))

        device.export(is_required=False)
        device.start("agent")
        own = through_agent(device.session(), 2000)
        device.start("bridge")
        bridged = through_agent(device.session(), 3000)
        print(
            f"{entries:7}  {alone:10.1f} ms  {own:8.1f} ms  {bridged:15.1f} ms  {1.5 * alone + own:.1f} ms"
        )
