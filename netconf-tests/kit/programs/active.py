"""An active-only application. Its hardware is the file $HARDWARE, with a line for each step."""

import os
import time
from pathlib import Path
from typing import Any

import quorate

FAN = "/rack:shelf/fan"
CARD = os.environ["CARD"]
DEADLINE_MS = int(os.environ["DEADLINE_MS"])

app = quorate.Application("rack", active_only=True, wait=True, deadline_ms=DEADLINE_MS)


def note(step: str, text: str, number: int) -> None:
    with Path(os.environ["HARDWARE"]).open("a") as file:
        file.write(f"{CARD} {step} {text} {number}\n")


@app.role
def on_role(is_active: bool) -> None:
    note("role", "active" if is_active else "standby", 0)


@app.sweep
def sweep() -> None:
    shelves = app.get(FAN, side="after").get("rack:shelf", [])
    note("sweep", app.current.request["lineage"], app.current.request["term"])
    for shelf in shelves:
        for fan in shelf["fan"]:
            note("keep", shelf["name"], fan["name"])


@app.validate(FAN)
def check(before: Any, after: Any) -> None:
    if after and int(after["max-rpm"]) > 100:
        raise quorate.Refused(f"too fast for {CARD}")


@app.commit(FAN)
def apply(before: Any, after: Any) -> None:
    place = app.current.entry["keys"]["shelf/name"], (after or before)["name"]
    note("begin", *place)
    while Path(os.environ["BRAKE"]).exists():
        time.sleep(0.01)
    note("end", *place)


app.run()
