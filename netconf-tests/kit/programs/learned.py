import quorate
import rack

app = quorate.Application("rack")


@rack.SHELF_LEARNED.provide(app)
def report() -> list[rack.ShelfLearned]:
    return [rack.ShelfLearned(name="found", spare="found")]


app.run()
