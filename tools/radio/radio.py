"""The radio unit with the model example-radio. README.md says how to generate its types."""

import example_radio as model  # type: ignore[import-not-found, unused-ignore]
import quorate
from supervision import Supervision
from unit import Unit

BAND_MHZ = range(3300, 3801)

app = quorate.Application("radio", leftovers="none")  # A unit starts without carriers.
unit = Unit(app, forgotten=[model.CARRIERS.path])
send_heartbeat = model.HEARTBEAT.sender(app)
supervision = Supervision(
    app,
    model.HEARTBEAT.path,
    lambda session: send_heartbeat(model.Heartbeat(session_id=session), session=session),
)


@model.CARRIER.validate(app)
def check(before: model.Carrier | None, after: model.Carrier | None) -> None:
    if after and unit.is_booting():
        raise quorate.Refused("the unit is starting: unlock running, and try again")
    if after and after.frequency not in BAND_MHZ:
        raise quorate.Refused(f"{after.frequency} MHz is outside the band of this unit")


@model.CARRIER.commit(app)
def tune(before: model.Carrier | None, after: model.Carrier | None) -> None:
    if after and not unit.is_booting():
        print(f"carrier {after.name} is on {after.frequency} MHz")
    elif before:
        print(f"carrier {before.name} is off")


@model.RESTART_WATCHDOG.serve(app)
def restart_watchdog(input: model.RestartWatchdogInput) -> None:
    supervision.restart(input.interval, input.guard)


@model.RESET.serve(app)
def reset(input: model.ResetInput) -> None:
    unit.reset()


unit.run()
