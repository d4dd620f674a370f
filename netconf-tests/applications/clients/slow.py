"""Has operations that take time, and a list without an end. slow.c and slow.rs do the same."""

import itertools
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

import quorate

app = quorate.Application("slow")


def say(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


@app.operation("/slow:work")
def work(keys: object, input: dict[str, str]) -> dict[str, str]:
    call: quorate.Call = app.current.call
    how = input["how"]
    call.progress(f"{how} ü\n")

    if how == "talk":
        call.progress("€" * 2_000_000)
        call.wait(0.001)
    elif how == "ask":
        while not call.cancelled:
            time.sleep(0.001)
    elif how == "sleep":
        call.wait(3600)
    elif how == "child":
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
            call.on_cancel(child.kill)
            child.stdout.read()

    outcome = "cancelled" if call.cancelled else "done"
    call.progress("end\n")
    say(f"{how} {outcome}")
    return {"outcome": outcome}


@app.provide("/slow:rows/row", ordered=True)
def rows(after: dict[str, Any] | None, limit: int | None) -> Iterator[dict[str, int]]:
    first = after["id"] + 1 if after else 0
    for id in itertools.count(first) if limit else range(first, 5):
        yield {"id": id}


@app.commit("/slow:jobs/job")
def hang(before: object, after: object) -> None:
    say("commit")
    threading.Event().wait()


app.run()
