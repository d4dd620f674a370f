"""Prints a default value and whom it has overtaken, and ends. installed.c does the same."""

import sys

import quorate

app = quorate.Application("python", after=["absent"], deadline_ms=2)


@app.commit("/switch:link", form="entries")
def commit(before: object, after: dict[str, bool]) -> None:
    read = app.get("/switch:link", defaults=True)["switch:link"]
    print(int(after["auto"]), int(read["auto"]), *app.current.request["overtaken"])
    sys.exit()


app.run()
