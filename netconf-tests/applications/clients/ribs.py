"""Provides two lists without keys and without an end, as the manual shows it."""

import itertools

import quorate

app = quorate.Application("ribs")


@app.provide("/rib:ribs/rib/path", ordered=True)
def paths(after, _limit):
    first = after["@cursor"] + 1 if after else 0
    for name in ("other", "main"):
        entries = ({"@cursor": it, "number": it} for it in itertools.count(first))
        yield {"keys": {"name": name}, "value": entries}


app.run()
