"""Follows whole changes, as code for sysrepo does. A second connection is idle between its requests."""

from quorate import Application, Refused

app, sender = Application("whole", serial=True), Application("sender")
PATHS = ["/box:ports"]


def count(items, value):
    return sum(item.get("new") == value for item in items)


@app.prepare(PATHS, form="whole")
def prepare(items):
    print("prepare", count(items, 100), flush=True)
    if count(items, 13):
        raise Refused("unlucky")


@app.abort(PATHS, form="whole")
def abort(items):
    print("abort", count(items, 100), flush=True)


@app.commit(PATHS, form="whole")
def commit(items):
    sender.notify("<opened><door>front</door></opened>")
    print("commit", count(items, 100), flush=True)


@app.provide("/box:health")
def health():
    return "<health><load>3</load></health>"


app.run()
