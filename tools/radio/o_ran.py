"""The radio unit with the models of O-RAN. It uses plain JSON, which needs no copy of them."""

from collections import Counter
from datetime import datetime, timedelta
from typing import Any

import quorate
from supervision import Supervision
from unit import Unit

Json = dict[str, Any]
HEARTBEAT = "o-ran-supervision:supervision-notification"
USER_PLANE = "/o-ran-uplane-conf:user-plane-configuration"

app = quorate.Application("radio")
unit = Unit(app, forgotten=[USER_PLANE, "/o-ran-processing-element:processing-elements"])


def send_heartbeat(session: int) -> None:
    try:
        app.notify({HEARTBEAT: {"session-id": session}}, session=session)
    except quorate.AgentError:
        # Earlier revisions of the model lack this leaf.
        app.notify({HEARTBEAT: {}}, session=session)


supervision = Supervision(app, f"/{HEARTBEAT}", send_heartbeat)


@app.validate(USER_PLANE, form="entries")
def check(before: Json | None, after: Json | None) -> None:
    for direction in ("tx", "rx"):
        endpoints = (after or {}).get(f"low-level-{direction}-endpoints", [])
        for id, count in Counter(it["e-axcid"]["eaxc-id"] for it in endpoints).items():
            if count > 1:
                # A conformance script expects these words.
                reason = f"[operation-not-supported]Duplicate value '{id}' found for eaxc-id"
                raise quorate.Refused(reason)


@app.validate("/o-ran-usermgmt:users/user")
def check_user(before: Json | None, after: Json | None) -> None:
    # The model says this only in a description, so the agent would admit the password.
    if after and "password" in after and after.get("account-type", "PASSWORD") != "PASSWORD":
        raise quorate.Refused("only an account of the type PASSWORD can have a password")


@app.operation("/o-ran-supervision:supervision-watchdog-reset")
def restart_watchdog(keys: Json, input: Json) -> Json:
    interval_s = input["supervision-notification-interval"]
    supervision.restart(interval_s, input["guard-timer-overhead"])
    next_update = datetime.now().astimezone() + timedelta(seconds=interval_s)
    return {"next-update-at": next_update.isoformat()}


@app.operation("/o-ran-operations:reset")
def reset(keys: Json, input: Json) -> None:
    unit.reset()


unit.run()
