"""Drives the bridges or the ports of the module plant. driver.rs describes its hardware."""

import contextlib
import os
import sys
import threading
import time
from pathlib import Path

from quorate import Application

LIST = os.environ["DRIVER"]
PATH = f"/plant:plant/{LIST}"
os.chdir(os.environ["HARDWARE"])
options = {"after": ["bridge"] if LIST == "port" else None}
options["leftovers"] = os.environ.get("SEND") and "send"
app = Application(LIST, deadline_ms=1000, **options)


def place(entry):
    return (
        Path("slots", entry["bridge"], entry["slot"])
        if "slot" in entry
        else Path("slots", entry["name"])
    )


def say(call, before, after):
    previous = app.current.entry.get("previous")
    behind = f" behind {previous.split(chr(39))[1]}" if previous and call == "commit" else ""
    change = "delete" if not after else "modify" if before else "create"
    sys.stdout.write(f"{call} {change} {(after or before)['name']}{behind}\n")
    sys.stdout.flush()


def check_faults(name):
    while Path(f"hang-{LIST}").exists():
        time.sleep(0.02)
    if Path(f"fail-{LIST}").exists() or Path(f"fail-{name}").exists():
        raise OSError("the bus is busy")


def remove(path):
    with contextlib.suppress(FileNotFoundError):
        path.rmdir() if LIST == "bridge" else path.unlink()


def owner(path):
    return os.readlink(path) if path.is_symlink() else None


@app.commit(PATH)
def apply(before, after):
    check_faults((after or before)["name"])
    if before and (LIST == "bridge" and not after or owner(place(before)) == before["name"]):
        remove(place(before))
    if after and LIST == "bridge":
        place(after).mkdir(exist_ok=True)
    elif after and owner(place(after)) != after["name"]:
        place(after).symlink_to(after["name"])
    say("commit", before, after)


def sweep():
    check_faults("sweep")
    entries = app.get(PATH, side="after").get("plant:plant", {}).get(LIST, [])
    wanted = {place(entry): entry["name"] for entry in entries}
    for path in list(Path("slots").glob("*" if LIST == "bridge" else "*/*")):
        if wanted.get(path) != (owner(path) or path.name):
            remove(path)


if "SEND" not in os.environ and "PLAIN" not in os.environ:
    app.sweep(sweep)


def report_losses():
    while True:
        with contextlib.suppress(FileNotFoundError):
            path = Path(f"lost-{LIST}").read_text()
            app.lost(path)
            Path(f"lost-{LIST}").unlink()
        time.sleep(0.02)


threading.Thread(target=report_losses, daemon=True).start()
if "VOTES" in os.environ:
    app.prepare(PATH)(lambda before, after: say("prepare", before, after))
    app.abort(PATH)(lambda before, after: say("abort", before, after))
app.run()
