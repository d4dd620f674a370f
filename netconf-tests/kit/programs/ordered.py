"""Provides a list that has no practical end, so that it can only be read in pieces."""

from collections.abc import Iterator

import quorate
import table

app = quorate.Application("table")


@table.ROUTE.provide_ordered(app)
def report(after: table.Route | None, limit: int | None) -> Iterator[table.Route]:
    for number in range(after.number + 1 if after else 0, 2**62):
        yield table.Route(number=number, metric=7)


app.run()
