"""The software of a device with page-vault.yang: operations with secrets, and a slow one."""

import threading

import quorate

app = quorate.Application("vault")
released = threading.Event()
audits = {"cancelled": 0}


@app.operation("/page-vault:issue")
def issue(keys, given):
    issued = {"text": given["text"], "door-code": "code-4711"}
    app.notify({"page-vault:issued": issued})
    return issued


@app.operation("/page-vault:audit", deadline_ms=60_000)
def audit(keys, given):
    call = app.current.call
    report = f"{given['text']}\n" * given["repeat"]
    released.clear()
    call.progress(report)

    while not released.is_set():
        if call.wait(0.02):
            audits["cancelled"] += 1
            return None

    if "failure" in given:
        raise quorate.Refused(given["failure"])
    return {"report": report, "findings": "first\nsecond"}


@app.operation("/page-vault:release")
def release(keys, given):
    released.set()


@app.provide("/page-vault:audits")
def counts():
    return audits


app.run()
