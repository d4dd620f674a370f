"""A watchdog for each manager that subscribes to the heartbeats of the unit."""

import threading
from collections.abc import Callable
from typing import Any

import quorate

FIRST_INTERVAL_S = 60
FIRST_GUARD_S = 10


class Supervision:
    """Sends a heartbeat after an interval, and ends a session that then stays silent."""

    def __init__(self, app: quorate.Application, path: str, send: Callable[[int], object]) -> None:
        """`send(session)` sends the notification at `path` to one session."""
        self._app = app
        self._send = send
        self._lock = threading.Lock()
        # A session can have several subscriptions, but has one watchdog, which its event stops.
        self._sessions: dict[int, int] = {}
        self._watchdogs: dict[int, threading.Event] = {}
        app.subscribers(path)(self._follow)

    def restart(self, interval_s: int, guard_s: int) -> None:
        """Restarts the watchdog of the session that has called the current rpc."""
        session = self._app.current.request.get("session")
        with self._lock:
            if session not in self._watchdogs:
                raise quorate.Refused("this session is not supervised: subscribe first")
            self._watchdogs[session].set()
            self._start(session, interval_s, guard_s)

    def _follow(self, subscriber: dict[str, Any], is_subscribed: bool) -> None:
        session = subscriber["session"]
        with self._lock:
            if is_subscribed:
                self._sessions[subscriber["subscription"]] = session
                if session not in self._watchdogs:
                    self._start(session, FIRST_INTERVAL_S, FIRST_GUARD_S)
            else:
                del self._sessions[subscriber["subscription"]]
                if session not in self._sessions.values():
                    self._watchdogs.pop(session).set()

    def _start(self, session: int, interval_s: int, guard_s: int) -> None:
        stopped = self._watchdogs[session] = threading.Event()

        def watch() -> None:
            if stopped.wait(interval_s):
                return
            # The session or the agent can end at any time.
            try:
                self._send(session)
            except (quorate.AgentError, OSError) as error:
                print(f"could not send a heartbeat to session {session}: {error}")

            if stopped.wait(guard_s):
                return
            try:
                self._app.call("/ietf-netconf:kill-session", {"session-id": session})
                print(f"ended the silent session {session}")
            except (quorate.AgentError, OSError) as error:
                print(f"could not end the silent session {session}: {error}")

        threading.Thread(target=watch, daemon=True).start()
