"""The part of `tools/bench --footprint` that measures an agent with a small memory budget."""

import contextlib
import os
import pathlib
import signal
import threading
import time
from collections.abc import Callable, Iterator

from bench_device import INTERFACES, Client, Device, push
from bench_rows import Failed, Rows

BUDGET_MIB, ENTRIES, PUSHES, TOO_MANY = 64, 5_000, 1_000, 200_000
READ = "<get-config><source><running/></source></get-config>"
EVENTS = '<create-subscription xmlns="urn:ietf:params:xml:ns:netconf:notification:1.0"/>'
YANG = "urn:ietf:params:xml:ns:yang"
ON_CHANGE = (
    f'<establish-subscription xmlns="{YANG}:ietf-subscribed-notifications" '
    f'xmlns:p="{YANG}:ietf-yang-push"><p:datastore xmlns:d="{YANG}:ietf-datastores">d:running'
    f'</p:datastore><p:datastore-xpath-filter xmlns:i="{INTERFACES}">/i:interfaces'
    "</p:datastore-xpath-filter><p:on-change/></establish-subscription>"
)


def budget_rows(bench: Rows) -> None:
    """Pushes beside two readers and two subscribers, and starts the agent again."""
    settings = f"memory-mib = {BUDGET_MIB}\n"
    agent = Device(bench.options.agent, bench.options.work / "budget", settings)
    pushes = 20 if bench.options.quick else PUSHES

    with capped(agent) as note:
        agent.start()
        began = time.monotonic()
        with Client(agent) as client, watchers(agent) as messages:
            peak = 0
            for number in range(pushes):
                client.call(push(ENTRIES, number))
                peak = max(peak, agent.memory("RssAnon"))
        each_ms = 1e3 * (time.monotonic() - began) / pushes

        name = f"{pushes} pushes: most anonymous memory"
        bench.row(ENTRIES, name, peak / 2**20, "MiB", BUDGET_MIB, note=note)
        bench.row(ENTRIES, "one push", each_ms, "ms", note=f"beside {sum(messages)} messages")
        bench.row(TOO_MANY, "refusal of a push that cannot fit", refusal_ms(agent), "ms")

        agent.stop()
        agent.start()
        memory = agent.memory("RssAnon") / 2**20
        bench.row(ENTRIES, "anonymous memory after a restart", memory, "MiB", BUDGET_MIB)


def refusal_ms(agent: Device) -> float:
    request = push(TOO_MANY, 0)
    with Client(agent) as client:
        began = time.monotonic()
        client.send(request)
        reply = client.receive()

    if b"memory-mib" not in reply:
        raise Failed(f"the reply does not name the setting: {reply[:500]!r}")
    return 1e3 * (time.monotonic() - began)


@contextlib.contextmanager
def watchers(agent: Device) -> Iterator[list[int]]:
    """Runs the readers and subscribers, and counts their messages. Fails if one of them fails."""
    requests = (READ, READ, EVENTS, ON_CHANGE)
    messages, failures, is_over = [0] * len(requests), list[Exception](), threading.Event()

    def watch(number: int, next_message: Callable[[], bytes]) -> None:
        try:
            while not is_over.is_set():
                next_message()
                messages[number] += 1
        except (Failed, OSError) as error:
            if not is_over.is_set():
                failures.append(error)

    with contextlib.ExitStack() as sessions:
        for number, request in enumerate(requests):
            client = sessions.enter_context(Client(agent))
            client.call(request)
            step = (lambda it=client: it.call(READ)) if request == READ else client.receive
            threading.Thread(target=watch, args=(number, step), daemon=True).start()
        try:
            yield messages
        finally:
            is_over.set()

    if failures or not all(messages):
        raise Failed(f"readers and subscribers got {messages} messages: {failures}")


@contextlib.contextmanager
def capped(agent: Device, cap_mib: int = BUDGET_MIB) -> Iterator[str]:
    """Lets the kernel kill the agent if it exceeds the budget. Returns a note about that."""
    lines = pathlib.Path("/proc/self/cgroup").read_text().splitlines()
    own = [line.split(":", 2)[2] for line in lines if ":memory:" in line]
    group = None

    if os.geteuid() == 0 and own:
        name = f"quorate-bench-{os.getpid()}-{agent.directory.name}"
        group = pathlib.Path(f"/sys/fs/cgroup/memory{own[0]}/{name}")
        group.mkdir()
        (group / "memory.limit_in_bytes").write_text(f"{cap_mib}M")
        (group / "memory.swappiness").write_text("0")
        agent.runner = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs")]
    elif os.geteuid() == 0 and pathlib.Path("/run/systemd/system").exists():
        limits = [f"--property=MemoryMax={cap_mib}M", "--property=MemorySwapMax=0"]
        agent.runner = ["systemd-run", "--scope", "--quiet", *limits]

    try:
        yield "in a control group of that size" if agent.runner else "NO CAP: that needs root"
    finally:
        agent.stop(signal.SIGKILL)
        if group:
            group.rmdir()
