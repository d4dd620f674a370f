"""Connects device software to a Quorate agent. This file needs only the standard library.

Create an `Application`, register functions with its decorators, and call `run`. Data follow
RFC 7951, so numbers of 64 bits and decimals are strings. Your own data can also contain the
values that `yang_text` takes, such as bytes for a binary leaf or a string.

The functions for changes and notifications run in turn in the thread that called `run`. Each read,
operation or login has a thread of its own, so it never delays a vote; but it may begin only
when a running function for a change has returned. A function rejects a request by raising `Refused`.
Any other exception is logged, and reported as a failure.
"""
import binascii
import collections
import collections.abc
import contextlib
import datetime
import decimal
import io
import ipaddress
import itertools
import json
import logging
import marshal
import os
import re
import select
import socket
import threading
import time

__all__ = ["Application", "Call", "Refused", "AgentError", "yang_text"]

_SOCKET = "/run/quorate/applications.sock"
_PROTOCOL = 3
_RETRY_MIN_S, _RETRY_MAX_S = 0.02, 1.0
_SUBSCRIBER_WAIT_S = 5
_PART_ROWS, _PART_BYTES = 512, 256 * 1024
_PROGRESS_CHARS = 4096
# The agent closes the connection at a longer line, and ignores the rest of a longer error text.
_LINE_BYTES_MAX, _ERROR_CHARS_MAX = 4 * 1024 * 1024, 1024
# The limits of the failed paths that one error names.
_NAMED_MAX, _NAMED_CHARS_MAX = 1000, 256 * 1024
_LOST_PATHS_MAX = 256
_REFUSED, _FAILED, _UNKNOWN_METHOD = 1, 2, -32601

_log = logging.getLogger("quorate")
_decode = json.JSONDecoder().raw_decode

_BYTES = (bytes, bytearray, memoryview)
_NETWORKS = (ipaddress.IPv4Network, ipaddress.IPv6Network)
# These can be iterated, but are one value.
_SINGLE = (dict, str, *_BYTES, *_NETWORKS)

# The patterns for JSON also match the text that they must skip. Only their group is replaced.
_NOT_FINITE = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"|(NaN|-?Infinity)')
_LONE_SURROGATE = re.compile(r"\\\\|\\ud[89ab]..\\ud[c-f]..|(\\ud[89a-f]..)")
_FIRST_ELEMENT = re.compile(rb"(?:\s|<\?[^>]*>|<!--(?:-?[^-])*-->)*<(?:[\w.-]+:)?([\w.-]+)[\s/>]")
_QUOTED = re.compile(r"'[^']*'" r'|"[^"]*"')


def yang_text(value: object) -> str:
    """Returns the text of a value in YANG, as for a key in a path, or for a `str` of generated code.

    It takes bytes, numbers, a `datetime`, `date` or `time`, and the addresses, networks and
    interfaces of `ipaddress`. A `datetime` without a zone is local time. Nothing is rounded.
    """
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, _BYTES):
        return binascii.b2a_base64(bytes(value), newline=False).decode()
    if isinstance(value, (float, decimal.Decimal)):
        number = decimal.Decimal(str(value))
        return "NaN" if number.is_nan() else f"{number:f}".replace("Infinity", "INF")
    if isinstance(value, datetime.datetime):
        return _with_zone(value).isoformat()
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, (str, int, ipaddress.IPv4Address, ipaddress.IPv6Address, *_NETWORKS)):
        return str(value)
    raise TypeError(f"a {type(value).__name__} is not a value of YANG")


class Refused(Exception):
    """Rejects a change or an operation. The client reads the message and the other arguments in
    its rpc-error.
    """

    def __init__(self, message, *, app_tag=None, path=None, tag=None):
        super().__init__(message)
        self.data = _members(app_tag=app_tag, path=path, tag=tag)


class AgentError(Exception):
    """The agent rejected a request. `data` contains `tag`, `app-tag` and `path`, if they apply."""

    def __init__(self, error):
        super().__init__(error.get("message"))
        self.data = error.get("data") or {}


class Call:
    """An operation that is running. Its function finds it in `app.current.call`, and can hand it to any thread."""

    def __init__(self, connection: "_Connection", id: int) -> None:
        self._connection, self._id = connection, id
        self._lock, self._is_over = threading.Lock(), threading.Event()
        self._is_watched, self._has_ended, self._was_cancelled = False, False, False
        self._functions = []

    def progress(self, text: str) -> None:
        """Shows text in the CLI and on the web page at once. It needs its own line breaks.

        Other clients get only the output. After a cancellation or the answer, this does nothing.
        """
        if not isinstance(text, str):
            raise TypeError(f"progress needs a str, not {type(text).__name__}")

        for start in range(0, len(text), _PROGRESS_CHARS):
            if self._is_open():
                piece = {"question": self._id, "text": text[start:start + _PROGRESS_CHARS]}
                self._connection.write(_line(method="progress", params=piece))

    @property
    def cancelled(self) -> bool:
        """True if nobody waits any more: after Ctrl-C, the deadline, or the end of the session or connection."""
        self._watch()
        with self._lock:
            return self._was_cancelled if self._has_ended else not self._is_open()

    def wait(self, seconds: "float | None" = None) -> bool:
        """Sleeps for this time, or until the call is cancelled or answered. Returns `cancelled`."""
        self._watch()
        self._is_over.wait(seconds)
        return self.cancelled

    def on_cancel(self, function: "collections.abc.Callable[[], object]") -> None:
        """Lets `function()` run in another thread at a cancellation, or here if that has happened already."""
        self._watch()
        with self._lock:
            if not self._is_over.is_set():
                self._functions.append(function)
                return
        if self.cancelled:
            function()

    def _is_open(self) -> bool:
        return not self._has_ended and self._id in self._connection.wanted

    def _watch(self) -> None:
        """Starts a thread that waits for `cancel`. Nobody else reads while a function for changes runs."""
        with self._lock:
            if not self._is_watched:
                threading.Thread(target=self._await_end, daemon=True).start()
                self._is_watched = True

    def _await_end(self) -> None:
        with contextlib.suppress(ConnectionError):
            self._connection.wait(lambda: not self._is_open())
        self._end()

        functions, self._functions = self._functions, []
        for function in functions if self._was_cancelled else ():
            try:
                function()
            except Exception:
                _log.exception("quorate: a function for a cancellation failed")

    def _end(self) -> None:
        """Notes that the call is cancelled, or that its function has returned. The first of these counts."""
        with self._lock:
            if not self._has_ended:
                self._was_cancelled = not (self._is_open() and self._connection.is_open)
                self._has_ended = True
                self._is_over.set()
        if self._is_watched:
            self._connection.wake()


class Application:
    """One participant, provider and user of the agent.

    Participants with a lower `priority` are asked first, and must answer within `deadline_ms`.
    While an application that checks changes is away, those of its paths are refused, unless it is `advisory`.
    The ok of a client waits for the `commit` functions, unless `wait` is False. `states` are the paths for
    `push`; pushed state outlives the connection by `linger_ms`. The default `socket` is
    $QUORATE_SOCKET, or else /run/quorate/applications.sock. `after` lists the applications that get
    each commit before this one. All paths can have keys: /chassis:cards/card[slot='1']/port.
    State at `replicated_states` is pushed to all members of the cluster, and outlives this one.
    With `merge_ms`, an application that only commits gets the changes of this time as one.
    With `serial`, no change is prepared before the last one has ended with a commit or an abort.

    After a failed commit, the agent sends the whole content again until it is applied. If a subscription
    has items, all of them come again then, so it gets six such repairs. `retry=True` lifts that limit, and with
    `retry=False`, repairs come only on demand.
    `leftovers` says what becomes of nodes that were deleted while the program did not run. By default, `commit` gets
    each deletion once, perhaps also of a node that the device never had, and an alarm names those that fail.
    With "send", it gets them until they succeed. With "report", only the alarm names them.
    With "sweep", the program removes them itself: see `sweep`. With "none", the device starts empty.

    With `active_only`, the functions for changes run only on the active member, for hardware that the members
    share. It needs a `sweep`. See also `role`.

    Inside a registered function, `current.request` has the parameters of the agent's request.
    `current.entry` has the `path`, `keys`, `moved` and `previous` of the changed entry.
    `current.call` is the `Call` of an operation.
    """

    def __init__(self, name, *, socket=None, priority=None, deadline_ms=None, wait=None,
                 states=None, linger_ms=None, after=None, replicated_states=None, merge_ms=None,
                 serial=None, retry=None, leftovers=None, active_only=False, advisory=None):
        self.current = threading.local()
        self._socket = socket or os.environ.get("QUORATE_SOCKET") or _SOCKET
        self._settings = _members(protocol=_PROTOCOL, application=name, priority=priority, wait=wait,
                                  deadline_ms=deadline_ms, states=states, linger_ms=linger_ms,
                                  after=after, replicated_states=replicated_states, pipeline=True,
                                  merge_ms=merge_ms, serial=serial, retry=retry, leftovers=leftovers,
                                  advisory=advisory, instance=os.urandom(8).hex())
        self._subscriptions, self._providers, self._operations, self._hooks = [], {}, {}, {}
        self._notifications, self._logins, self._wholes = {}, {}, {}
        self._connection, self._connecting = None, threading.Lock()
        self._is_stopped, self._attaching = False, None
        self._subscribers = {}
        self._losses = _Losses()
        self._is_active_only, self._told_role = active_only, None

    def validate(self, path, form=None):
        """Registers a function that checks a change below `path`, and reserves nothing.

        For a list, it is called as `function(before, after)` for each entry that differs. For
        other nodes, or with `form="items"`, it is called as `function(item)` for each node that
        differs; an item has `path`, `op`, `old` and `new`. With `form="entries"`, a container
        comes like an entry. With `form="whole"`, it is called once for a change, as `function(items)`.
        Then `path` can also be a list of paths. The same holds for the other phases, except `amend`.
        """
        return self._subscribe("validate", path, form)

    def amend(self, path, form=None):
        """Registers a function that returns or yields further edits for a change, as for `edit`.

        They become part of the same transaction, before it is validated.
        """
        return self._subscribe("amend", path, form)

    def prepare(self, path, form=None):
        """Registers a function that checks a change, and reserves what `commit` needs.

        Several changes can be prepared at once. Each of them ends with `commit` or `abort`.
        """
        return self._subscribe("prepare", path, form)

    def abort(self, path, form=None):
        """Registers a function that undoes one successful call of the `prepare` function."""
        return self._subscribe("abort", path, form)

    def commit(self, path, form=None):
        """Registers a function that applies a durable change. An exception raises an alarm.

        At first, it gets the whole content. After a reconnect, it gets the entries that differ
        from those that it has applied, and those for which it failed. Items are not remembered:
        all of them come again, and `applied` tells when that was the case. In a list that the user
        orders, entries that may have moved come again. An entry that has failed comes again with each repair
        and with its next change, and its `before` is the last applied version. Deletions come first, in the
        reverse order of the subscriptions.
        """
        return self._subscribe("commit", path, form)

    def sweep(self, function):
        """Registers `function()`, which removes all that this program has created, and that is not configured.

        It runs with each whole content that is not stale, before anything is created.
        `get(path, side="after")` reads that content.
        """
        self._settings["leftovers"] = "sweep"
        return self._register(self._hooks, "sweep")(function)

    def role(self, function: "collections.abc.Callable[[bool], object]") -> "collections.abc.Callable[[bool], object]":
        """Registers `function(is_active)`, which tells an active-only application its first role and each change.

        Without the agent, it is standby. Whenever it becomes active, the sweep and all entries follow. The
        `lineage` and `term` in `current.request` let hardware refuse an earlier leader.
        """
        return self._register(self._hooks, "role")(function)

    @property
    def is_active(self) -> bool:
        """True if this application may program the hardware now. Any thread can ask."""
        connection = self._connection
        if not self._is_active_only:
            return True
        return connection is not None and connection.read_role() == "active"

    def applied(self, function):
        """Registers `function(first)`, which runs after the last entry or item of each commit.

        `first` is true if the agent has sent the whole content.
        """
        return self._register(self._hooks, "applied")(function)

    def connected(self, function):
        """Registers `function()`, which runs in a new thread after each connect.

        Push the whole state here, because the agent loses it with the connection.
        """
        return self._register(self._hooks, "connected")(function)

    def provide(self, path, *, deadline_ms=None, parallel=None, cache_ms=None, ordered=False):
        """Registers `function()`, which returns the state at `path`, or None.

        For a list, it returns or yields the entries; a generator needs little memory. If `path`
        is inside lists and lacks their keys, it returns or yields `{"keys": {...}, "value": ...}` for
        each instance. Its XML elements, as str or bytes, can stand for a container or list.

        With `ordered`, the agent can read a long list in pieces. `function(after, limit)` then returns or
        yields the entries in the order of their keys. It begins behind the keys in the dict `after`, and is
        stopped after `limit` entries. Each of the two can be None. An entry can have its place in the
        member "@cursor", which `after` then has, too. A list without keys needs that. Inside of lists,
        let each "value" be a generator, so that only the wanted entries are made.
        """
        settings = _members(path=path, deadline_ms=deadline_ms, parallel=parallel, cache_ms=cache_ms,
                            ordered=bool(ordered) or None)
        return self._register(self._providers, path, lambda function: (function, settings))

    def operation(self, path, *, deadline_ms=None):
        """Registers `function(keys, input)`, which returns the output of an RPC or action, or None.

        `keys` contains the keys of the list entries around an action. With `current.call`, a
        function that takes time sends text as it goes, and learns of a cancellation.
        """
        settings = _members(path=path, deadline_ms=deadline_ms)
        return self._register(self._operations, path, lambda function: (function, settings))

    def notification(self, wanted):
        """Registers `function(event)` for the notifications at or below a path, or of a stream or module.

        `event` is {"module:name": {...}}. `current.request` has its `time`, and the `path` around it.
        """
        return self._register(self._notifications, wanted)

    def subscribers(self, wanted):
        """Registers `function(subscriber, is_subscribed)`, which learns who can get these notifications.

        `subscriber` has a number `subscription`, and `session`, `user`, `groups` and `stream`. When the
        connection ends, all subscribers leave. Those that are still there come again with the next one.
        """
        return self._register(self._subscribers, wanted)

    def after_reply(self, function):
        """Inside an operation, lets `function()` run when the reply has left, unless the operation fails."""
        self.current.after_reply.append(function)

    def call_home(self, targets=None):
        """Replaces this application's targets, such as [{"address": "192.0.2.1"}], and returns their status."""
        return self.request("call-home", targets=targets)["targets"]

    def withdraw(self, application: "str | None" = None) -> None:
        """Lets changes pass a validator of this member until it attaches again, as for the process of a pulled card.

        Without a name, it is this application, which should then stop.
        """
        self.request("withdraw", application=application)

    def password(self, function):
        """Registers `function(user, password)`, which returns a list with the groups of the user, or
        None to refuse the login. The setting `logins` of the agent must name this application.
        """
        return self._register(self._logins, "password")(function)

    def key(self, function):
        """Does the same for a public key such as "ssh-ed25519 AAAA...". The agent checks the signature."""
        return self._register(self._logins, "key")(function)

    def get(self, path=None, *, xpath=None, datastore=None, side=None, defaults=None):
        """Returns the selected data as an object from the root. The default datastore is running.

        During a vote or a commit, `side` ("before" or "after") reads the configuration around that change.
        With `defaults=True`, the data contain the default values in use.
        """
        question = self.current.id if side else None
        return self.request("get", path=path, xpath=xpath, datastore=datastore, side=side,
                            question=question, defaults=defaults).get("data", {})

    def edit(self, *edits, datastore=None, transaction=None, save=None):
        """Applies edits `{"path": ..., "op": ..., "value": ...}` as one durable transaction.

        The agent rejects this while the application owes it a vote. A change with the same name in
        `transaction` takes place only once. The result has `applied` if an application failed.
        With `save=False`, startup stays as it is.
        """
        return self.request("edit", edits=edits, datastore=datastore, transaction=transaction, save=save)

    def initialize(self, *edits):
        """Offers the first configuration of the cluster, before NETCONF opens.

        Returns False if the cluster has a configuration already. Then the edits are ignored.
        """
        return self.request("initialize", edits=edits)["written"]

    def call(self, path, input=None):
        """Calls an RPC or action, and returns its output."""
        return self.request("call", path=path, input=input).get("output", {})

    def notify(self, event, path=None, *, session=None):
        """Sends a notification such as {"module:name": {...}}. `path` is the node that contains it.

        `event` can also be a string with its XML element. Returns False if it was sent, but may be missing in a replay.
        With `session`, only this subscriber gets it, and it is not stored.
        """
        return self.request("notify", event=event, path=path, session=session).get("stored", True)

    def push(self, path, value):
        """Replaces the state at `path`, which is below one of `states`, by data. None removes it.

        XML can stand for a container or list.

        Below one of `replicated_states`, it returns when a majority of the voters has the state.
        """
        op = "remove" if value is None else "replace"
        self.request("state", edits=[_members(path=path, op=op, value=value)])

    def adopt(self, member: str) -> None:
        """Takes over the replicated state that this application has pushed on a dead member."""
        self.request("state", adopt=member)

    def lost(self, path: str) -> None:
        """Says that the hardware has lost what is below `path`, from any thread. The path can lack keys.

        Soon, the `commit` functions get those entries again, without `before`. While the agent is
        away, that happens after the next connect. Raises `AgentError` for a wrong path.
        """
        number = self._losses.add(path)
        with self._connecting:
            connection = self._connection

        try:
            if connection and connection.is_open:
                connection.request("lost", {"paths": [path], "number": number})
        except AgentError:
            self._losses.discard(path)
            raise
        except OSError:
            # The next `attach` has the path.
            pass

    def request(self, method, **parameters):
        """Sends any request from any thread, also without `run`, and returns the result.

        Raises `AgentError` if the agent rejects it, and `OSError` if the agent is not there. An
        edit may have taken place although the connection was lost.
        """
        if method == "state" and parameters.get("edits"):
            parameters["edits"] = [_state_edit(edit) for edit in parameters["edits"]]
        elif method == "notify" and isinstance(parameters.get("event"), bytes):
            parameters["event"] = parameters["event"].decode(errors="surrogateescape")

        connection = getattr(self.current, "connection", None) or self._connect()
        return connection.request(method, _members(**parameters))

    def run(self):
        """Serves the agent until `stop`, and connects again whenever that is necessary.

        Raises `SystemExit` with the reason if the agent does not accept this application.
        """
        pause_s, reported = _RETRY_MIN_S, None
        while not self._is_stopped:
            try:
                connection = self._connect()
                pause_s, reported = _RETRY_MIN_S, None
                self._serve(connection)
            except (OSError, AgentError) as error:
                if self._is_stopped:
                    return
                if isinstance(error, AgentError) and not self._is_temporary(error, pause_s):
                    name = self._settings["application"]
                    raise SystemExit(f"quorate: the agent refused {name}: {error}") from None
                if str(error) != reported:
                    reported = str(error)
                    _log.warning("quorate: waiting for the agent at %s: %s", self._socket, error)
            time.sleep(pause_s)
            pause_s = min(2 * pause_s, _RETRY_MAX_S)

    def stop(self) -> None:
        """Disconnects for good, from any thread or signal handler. `run` aborts the prepared changes,
        and returns within a second of the end of the function that it is running.
        """
        self._is_stopped = True
        if self._attaching:
            self._attaching.close()

    def announce(self, parameter: str, element: object) -> None:
        """Adds an element to a list in `attach`, such as `states`. Generated code calls this."""
        if self._connection:
            raise RuntimeError("register all functions before the application connects")
        known = list(self._settings.get(parameter, ()))
        self._settings[parameter] = known if element in known else [*known, element]

    def _is_temporary(self, error, pause_s):
        # The agent may not have noticed yet that the previous connection with this name is closed.
        may_be_closed = self._connection is not None or pause_s < _RETRY_MAX_S
        tag = error.data.get("tag")
        return tag == "resource-denied" or (tag == "in-use" and may_be_closed)

    def _register(self, table, key, wrap=lambda function: function):
        def decorator(function):
            if self._connection:
                raise RuntimeError("register all functions before the application connects")
            if key in table:
                raise ValueError(f"a function for {key} is already registered")
            table[key] = wrap(function)
            return function
        return decorator

    def _subscribe(self, phase, path, form):
        if form == "whole":
            return self._subscribe_whole(phase, (path,) if isinstance(path, str) else tuple(path))
        settings = _members(path=path, form=form)
        subscription = next((one for one in self._subscriptions if one.settings == settings and not one.whole), None)
        if not subscription:
            subscription = _Subscription(settings, self.current)
            self._subscriptions.append(subscription)
        return self._register(subscription.functions, phase)

    def _subscribe_whole(self, phase, paths):
        if phase == "amend":
            raise ValueError('amend has no form "whole"')
        if paths not in self._wholes:
            self._wholes[paths] = _WholeChange(self.current)
            for path in paths:
                subscription = _Subscription(_members(path=path, form="items"), self.current)
                subscription.whole = self._wholes[paths]
                subscription.functions = self._wholes[paths].functions
                self._subscriptions.append(subscription)
        return self._register(self._wholes[paths].functions, phase)

    def _connect(self):
        with self._connecting:
            if self._connection and self._connection.is_usable():
                return self._connection
            connection = self._attaching = _Connection(self._socket, self._start)
            if self._is_stopped:
                connection.close()
            phases = {phase for one in self._subscriptions for phase in one.functions} - {"abort"}
            try:
                welcome = connection.request("attach", {
                    **self._settings,
                    **_members(notifications=list(self._notifications) or None, logins=bool(self._logins) or None),
                    **_members(subscribers=list(self._subscribers) or None, lost=self._losses.report()),
                    "phases": sorted(phases) + ["active-only"] * bool(self._is_active_only),
                    "subscriptions": [one.settings for one in self._subscriptions],
                    "providers": [settings for _, settings in self._providers.values()],
                    "operations": [settings for _, settings in self._operations.values()]})
                if welcome.get("protocol") != _PROTOCOL:
                    message = "the agent is too old for this library, which needs 0.1.8 or later"
                    raise AgentError({"message": message, "data": {"tag": "operation-not-supported"}})
            except BaseException:
                connection.close()
                raise
            self._connection = connection
            return connection

    def _serve(self, connection):
        """Handles the messages about changes until the connection is closed."""
        if "connected" in self._hooks:
            threading.Thread(target=self._greet, args=(connection,), daemon=True).start()
        deletes_unknown = self._settings.get("leftovers") == "send"
        changes = _Changes(self._subscriptions, self._hooks, self.current, deletes_unknown)
        if self._is_active_only:
            changes.await_turn = connection.await_turn
        self.current.connection = connection
        present = {}
        try:
            while True:
                message = connection.next_change()
                if message["method"] == "notification":
                    self._tell(message["params"])
                elif message["method"] in ("subscribed", "unsubscribed"):
                    for index in message["params"].pop("matches"):
                        self._tell_of(present, index, message["params"], message["method"] == "subscribed")
                    connection.count_untold(message["params"]["session"], -1)
                elif message["method"] == "role":
                    self._follow_role(connection, changes, message["params"])
                elif answer := changes.handle(message):
                    self._losses.end(message.get("params", {}).get("lost", 0))
                    connection.write(answer)
        finally:
            connection.close()
            changes.abort_all()
            if self._is_active_only:
                self._follow_role(connection, changes, {"role": "standby"})
            for (index, _), subscriber in list(present.items()):
                self._tell_of(present, index, subscriber, False)
            self.current.connection = None

    def _follow_role(self, connection: "_Connection", changes: "_Changes", news: dict) -> None:
        is_active = news["role"] != "standby"
        if not is_active:
            changes.forget_hardware()
        if is_active == self._told_role or (is_active and not connection.await_turn()):
            return

        self._told_role, self.current.request = is_active, news
        try:
            self._hooks.get("role", bool)(is_active)
        except Exception:
            _log.exception("quorate: the function for the role failed")

    def _tell(self, notification):
        self.current.request, functions = notification, list(self._notifications.values())
        for index in notification["matches"]:
            try:
                functions[index](notification["event"])
            except Exception:
                _log.exception("quorate: a function for notifications failed")

    def _tell_of(self, present, index, subscriber, is_subscribed):
        key = index, subscriber["subscription"]
        if is_subscribed:
            present[key] = subscriber
        else:
            present.pop(key, None)

        try:
            list(self._subscribers.values())[index](dict(subscriber), is_subscribed)
        except Exception:
            _log.exception("quorate: a function for subscribers failed")

    def _greet(self, connection):
        self.current.connection = connection
        try:
            self._hooks["connected"]()
        except ConnectionError:
            # The function runs again on the next connection.
            if connection.is_open:
                raise

    def _start(self, connection, message):
        threading.Thread(target=self._answer, args=(connection, message), daemon=True).start()

    def _answer(self, connection, message):
        """Answers a `read`, `call` or `login`."""
        id, request = message["id"], message["params"]
        self.current.connection, self.current.request = connection, request
        self.current.after_reply = []
        try:
            if message["method"] == "read":
                result = _members(data=self._read(connection, id, request))
            elif message["method"] == "login":
                function = self._logins.get(request["proof"])
                result = {"groups": function and function(request["user"], request[request["proof"]])}
                if result["groups"] in (None, False):
                    raise Refused("the login is refused")
            else:
                result = _members(output=self._operate(connection, id, request))
            connection.write(_line(id=id, result=result))
        except Exception as error:
            return connection.write(_line(id=id, error=_error(error)))
        finally:
            connection.wanted.discard(id)

        if self.current.after_reply:
            # If the agent is gone, so is the client.
            with contextlib.suppress(OSError):
                connection.request("await-reply", {"question": id})
        for function in self.current.after_reply:
            function()

    def _read(self, connection: "_Connection", id: int, request: dict) -> object:
        """Calls a provider. Returns the data that it has not sent in parts."""
        function, settings = self._providers[request["path"]]
        limit = request.get("limit")
        data = function(request.get("after"), limit) if "ordered" in settings else function()

        # [None] is the value of a leaf of the type empty.
        is_single = isinstance(data, _SINGLE) or data == [None]
        if not isinstance(data, collections.abc.Iterable) or is_single:
            return _with_xml_decoded(data, request["path"])
        rows = _wanted_rows(data, request) if "ordered" in settings else iter(data)
        return connection.stream(id, rows, request["path"])

    def _operate(self, connection: "_Connection", id: int, request: dict) -> object:
        """Calls the function of an operation, and returns its output."""
        connection.await_told(request.get("session"))
        function = self._operations[request["operation"]][0]
        call = self.current.call = Call(connection, id)
        try:
            return function(request.get("keys", {}), request.get("input", {}))
        finally:
            call._end()


def _wanted_rows(rows: collections.abc.Iterable, request: dict) -> collections.abc.Iterator:
    """Yields what a read wants of an ordered provider. Inside of lists, a row is a part of one instance."""
    limit = request.get("limit", request.get("limit-each"))
    wanted_keys = request.get("keys", {})
    counts: "dict[str, int]" = {}
    if limit == 0:
        return

    for number, row in enumerate(rows, 1):
        if not _is_instance_row(row):
            yield row
            if number == request.get("limit"):
                return
            continue

        entries = row["value"]
        if not isinstance(entries, collections.abc.Iterable) or isinstance(entries, _SINGLE):
            yield row
            continue

        instance = repr(row["keys"])
        room = None if limit is None else limit - counts.get(instance, 0)
        wanted = itertools.islice(entries, room)
        while batch := list(itertools.islice(wanted, _PART_ROWS)):
            counts[instance] = counts.get(instance, 0) + len(batch)
            yield {"keys": row["keys"], "value": batch}

        if "limit" in request and row["keys"] == wanted_keys and counts.get(instance) == limit:
            return


class _Losses:
    """The lost paths that no whole content has marked yet, each with the number of its last report."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._paths: "dict[str, int]" = {}
        self._number = 0

    def add(self, path: str) -> int:
        if not isinstance(path, str):
            raise TypeError(f"lost needs a str, not {type(path).__name__}")

        with self._lock:
            self._number += 1
            if len(self._paths) >= _LOST_PATHS_MAX:
                self._paths = {"/": self._number}
            self._paths[path] = self._number
            return self._number

    def discard(self, path: str) -> None:
        with self._lock:
            self._paths.pop(path, None)

    def end(self, covered: int) -> None:
        """Ends the reports up to a number."""
        if covered:
            with self._lock:
                self._paths = {path: number for path, number in self._paths.items() if number > covered}

    def report(self) -> "dict | None":
        with self._lock:
            return {"paths": list(self._paths), "number": self._number} if self._paths else None


class _Subscription:
    """The functions for one path, and the entries that they have applied."""

    def __init__(self, settings, current):
        self.settings, self.functions, self._current, self.whole = settings, {}, current, None
        # Entries are stored as bytes: these are small, and the application cannot modify them.
        self._applied, self._failed = {}, {}
        # Each placement of an entry gets a number. An entry is behind another one as long as it has
        # been placed after the latest placement of that one. These are its own number and the other.
        self._places, self._placements = {}, itertools.count(1)
        # The `previous` of each entry that could not be placed.
        self._unplaced = {}

    def call(self, phase, entry):
        self._current.entry = entry
        if "op" in entry:
            return self.functions[phase](entry)
        return self.functions[phase](entry.get("before"), entry.get("after"))

    def has_memory(self):
        return bool(self._applied or self._failed)

    def has_applied(self, entry):
        """Returns whether an entry of the whole content needs no call."""
        path = entry["path"]
        return (path in self._applied and path not in self._failed and not self._has_moved(entry)
                and marshal.loads(self._applied[path])[1] == entry.get("after"))

    def forget(self, path: str) -> None:
        """Notes that the hardware no longer has an entry."""
        self._applied.pop(path, None)
        self._places.pop(path, None)

    def forget_all(self) -> None:
        for table in self._applied, self._failed, self._places, self._unplaced:
            table.clear()

    def _anchor(self, entry):
        return self._places.get(entry.get("previous"), (0, 0))[0]

    def _has_moved(self, entry):
        return self._anchor(entry) not in (0, self._places.get(entry["path"], (0, 0))[1])

    def commit(self, entry, deletes_unknown):
        """Calls the `commit` function, unless there is nothing to do. Returns whether it was called.

        With `deletes_unknown`, it also gets the deletion of an entry that only an earlier process can have applied.
        """
        if "op" in entry:
            self.call("commit", entry)
            return True
        path, after = entry["path"], entry.get("after")
        has_failed = self._failed.pop(path, None)
        self._restore_place(entry)
        if path in self._applied and (has_failed or "before" not in entry):
            entry["before"] = marshal.loads(self._applied[path])[1]
            if self._has_moved(entry):
                entry["moved"] = True
            elif entry["before"] == after and not has_failed:
                return False
        elif after is None and path not in self._applied and (deletes_unknown or not has_failed):
            # If this deletion fails, its retry needs the version before.
            self._applied[path] = marshal.dumps((entry.get("keys"), entry.get("before")))
        elif has_failed:
            entry.pop("before", None)
            entry.pop("moved", None)
            if after is None:
                return False
        stored = self._failed[path] = marshal.dumps((entry.get("keys"), after))
        anchor, is_placed = self._anchor(entry), "previous" in entry
        if is_placed:
            self._unplaced[path] = entry["previous"]
        self.call("commit", entry)
        del self._failed[path]
        self._unplaced.pop(path, None)
        if after is None:
            self._applied.pop(path, None)
            self._places.pop(path, None)
        else:
            self._applied[path] = stored
            if is_placed:
                self._places[path] = next(self._placements), anchor
        return True

    def _restore_place(self, entry):
        """Gives an entry the place that it has failed to get, unless it has a new one."""
        if entry["path"] not in self._unplaced:
            return
        previous = self._unplaced.pop(entry["path"])
        if "after" in entry:
            entry["moved"] = True
            entry.setdefault("previous", previous)

    def deletions(self, seen):
        """Returns the deletions of all entries that the whole content lacks."""
        known = {**self._applied, **self._failed}
        versions = [(path, *marshal.loads(stored)) for path, stored in known.items() if path not in seen]
        return [_members(path=path, keys=keys, before=version) for path, keys, version in versions]


class _WholeChange:
    """The functions that get all items of a change at once."""

    def __init__(self, current):
        self.functions, self._current = {}, current

    def call(self, phase, items):
        self._current.entry = None
        return self.functions[phase](items)


class _Commit:
    """The progress of the commit that has begun to arrive."""

    def __init__(self, subscriptions, request, prepared):
        self.first, self.is_repair = request.get("first", False), request.get("repair", False)
        self.sweeps = self.first and not request.get("stale")
        self.prepared, self.seen, self.has_deleted = prepared, collections.defaultdict(set), False
        # Only the end of the whole content shows which of the known entries are deleted.
        self.defers = self.first and any(one.has_memory() for one in subscriptions)
        self.deferred, self.reordered = [], set()
        # The failed paths say everything unless a function has failed that belongs to none.
        self.failed, self.is_named, self.has_more, self._chars = [], True, False, 0

    def note_failure(self, path, change, message):
        self._chars += len(path) + len(message)
        if len(self.failed) < _NAMED_MAX and self._chars <= _NAMED_CHARS_MAX:
            self.failed.append({"path": path, "change": change, "message": message})
        else:
            self.has_more = True


class _Changes:
    """The votes and commits of one connection. Parts are processed as they arrive."""

    def __init__(self, subscriptions, hooks, current, deletes_unknown):
        self._deletes_unknown = deletes_unknown
        self._subscriptions, self._hooks, self._current = subscriptions, hooks, current
        self._prepared, self._edits = {}, []
        # The first error of the request that has begun to arrive.
        self._error, self._commit = None, None
        self._items = collections.defaultdict(list)
        # Returns whether a function may begin.
        self.await_turn: "collections.abc.Callable[[], bool] | None" = None

    def handle(self, message):
        """Processes a message, and returns the line of the response if it needs one."""
        method, request = message["method"], message.get("params", {})
        question = request.get("question")
        if method == "part":
            self._part(request["request"], request["method"], request)
        elif method in ("amend", "validate", "prepare", "commit"):
            self._part(message["id"], method, request)
            return self._finish(message["id"], method, request)
        elif method == "abort":
            self._abort(question)
        elif method == "committed":
            self._prepared.pop(question, None)
        elif method == "sync":
            return _line(id=message["id"], result={})
        elif "id" in message:
            error = {"code": _UNKNOWN_METHOD, "message": f"unknown method {method}"}
            return _line(id=message["id"], error=error)

    def abort_all(self):
        for question in reversed(list(self._prepared)):
            self._abort(question)

    def forget_hardware(self) -> None:
        """Drops all that has begun or is applied, because another member goes on."""
        self.abort_all()
        self._error, self._commit, self._edits = None, None, []
        self._items.clear()
        for subscription in self._subscriptions:
            subscription.forget_all()

    def _may_begin(self) -> bool:
        if not self.await_turn or self.await_turn():
            return True
        self._error = self._error or {"code": _FAILED, "message": "the member is standby"}
        return False

    def _part(self, id, phase, request):
        self._current.id, self._current.request = id, request
        if phase == "commit" and not self._commit:
            self._commit = _Commit(self._subscriptions, request, self._prepared.pop(request.get("question"), ()))
        for change in request.get("changes", ()):
            subscription = self._subscriptions[change["subscription"]]
            if phase not in subscription.functions:
                continue
            if subscription.whole:
                self._items[subscription.whole] += change["items"]
                continue
            for entry in change.get("entries") or change.get("items", ()):
                if phase == "commit":
                    self._take(subscription, entry)
                elif phase == "amend" and not self._error:
                    self._attempt(self._amend, subscription, entry)
                elif not self._error:
                    self._attempt(subscription.call, phase, entry)
                    if phase == "prepare" and not self._error and "abort" in subscription.functions:
                        self._prepared.setdefault(id, []).append((subscription, entry))
                if self._error and self._error["code"] == _REFUSED and phase != "commit":
                    self._error["data"].setdefault("path", entry["path"])

    def _take(self, subscription, entry):
        """Applies an entry or item of a commit, or keeps it until the deletions are known."""
        commit = self._commit
        commit.seen[subscription].add(entry["path"])
        if "lost" in entry:
            subscription.forget(entry["path"])
        if _change_of(entry) == "delete":
            self._apply(subscription, entry)
        elif not commit.defers:
            self._end_deletions()
            self._apply(subscription, entry)
        elif subscription in commit.reordered or not subscription.has_applied(entry):
            commit.deferred.append((subscription, marshal.dumps(entry)))
            if "previous" in entry:
                commit.reordered.add(subscription)

    def _end_deletions(self):
        commit = self._commit
        if commit.has_deleted:
            return
        commit.has_deleted = True
        if not commit.first:
            return
        for subscription in reversed(self._subscriptions):
            for entry in subscription.deletions(commit.seen[subscription]):
                commit.seen[subscription].add(entry["path"])
                self._apply(subscription, entry)
        if commit.sweeps and "sweep" in self._hooks:
            self._attempt(self._hooks["sweep"])

    def _apply(self, subscription, entry):
        path = entry["path"]
        if not self._may_begin():
            return None
        try:
            is_called = subscription.commit(entry, self._deletes_unknown)
        except Exception as error:
            reported = _error(error, is_repeated=self._commit.is_repair)
            self._error = self._error or reported
            return self._commit.note_failure(path, _change_of(entry), reported["message"])
        if not is_called:
            self._release([one for one in self._commit.prepared if one[0] is subscription and one[1]["path"] == path])

    def _complete_commit(self):
        commit = self._commit
        self._end_deletions()
        for subscription, stored in commit.deferred:
            self._apply(subscription, marshal.loads(stored))

    def _amend(self, subscription, entry):
        edits = subscription.call("amend", entry) or ()
        self._edits += map(_encode, [edits] if isinstance(edits, dict) else edits)

    def _finish(self, id, phase, request):
        first = request.get("first", False)
        if phase == "commit":
            self._complete_commit()
        self._call_wholes(id, phase, first)
        if phase == "commit" and "applied" in self._hooks:
            self._attempt(self._hooks["applied"], first)
        error, self._error = self._error, None
        commit, self._commit = self._commit, None
        if error and commit and commit.is_named:
            error["data"] = {**error.get("data", {}), "failed": commit.failed, "more": commit.has_more}
        edits, self._edits = ",".join(self._edits), []
        if len(edits) > _LINE_BYTES_MAX - _ERROR_CHARS_MAX:
            error = _error(Refused("its amendment is too long for one message", tag="too-big"))
        if error:
            self._abort(id)
            return _line(id=id, error=error)
        if edits:
            return f'{{"jsonrpc":"2.0","id":{id},"result":{{"edits":[{edits}]}}}}'
        # The encoder would take a large share of the time of a vote.
        return f'{{"jsonrpc":"2.0","id":{id},"result":{{}}}}'

    def _call_wholes(self, id, phase, first):
        for whole in dict.fromkeys(one.whole for one in self._subscriptions if one.whole):
            items = self._items.pop(whole, [])
            if phase not in whole.functions or not (items or first) or (self._error and phase != "commit"):
                continue
            self._attempt(whole.call, phase, items)
            if phase == "prepare" and not self._error and "abort" in whole.functions:
                self._prepared.setdefault(id, []).append((whole, items))

    def _attempt(self, function, *arguments):
        if not self._may_begin():
            return
        try:
            function(*arguments)
        except Exception as error:
            reported = _error(error, is_repeated=self._commit and self._commit.is_repair)
            self._error = self._error or reported
            if self._commit:
                self._commit.is_named = False

    def _abort(self, question):
        self._release(self._prepared.pop(question, ()))

    def _release(self, prepared):
        for subscription, entry in reversed(prepared):
            try:
                subscription.call("abort", entry)
            except Exception:
                _log.exception("quorate: an abort function failed")


class _Input(io.RawIOBase):
    """The bytes from the agent, for which a reader need not wait."""

    def __init__(self, source: socket.socket) -> None:
        self._source, self.flags, self.has_ended = source, 0, False

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> "int | None":
        try:
            count = self._source.recv_into(buffer, 0, self.flags)
        except BlockingIOError:
            return None
        except OSError:
            count = 0
        self.has_ended = not count
        return count


class _Connection:
    """A socket that several threads share.

    There is no thread only for reading, because a handover would double the time of a vote. One of
    the threads that wait for a message reads, and sorts the messages for all of them.
    """

    def __init__(self, path, start):
        with socket.socket(socket.AF_UNIX) as opened:
            opened.connect(path)
            self._socket = opened.dup()
        self._input, self._role = _Input(self._socket), "standby"
        self._lines, self._start = io.BufferedReader(self._input, 64 * 1024), start
        self._writing, self._sorting = threading.Lock(), threading.Lock()
        self._arrival, self._sleepers = threading.Condition(self._sorting), 0
        self._ids, self._responses, self._changes = itertools.count(1), {}, collections.deque()
        self._is_reading, self.is_open = False, True
        # The ids of the reads and calls for which the agent still waits.
        self.wanted = set()
        # The messages about subscribers whose functions have not returned, by their session.
        self._untold, self._telling = collections.Counter(), threading.Condition()

    def __del__(self):
        # Only now is it certain that no thread uses the file descriptor.
        if hasattr(self, "_lines"):
            self._lines.close()
            self._socket.close()

    def close(self):
        self.is_open = False
        self.wanted.clear()
        try:
            self._socket.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass

    def is_usable(self):
        """Returns False also if the agent has closed the connection, and no thread has noticed that yet."""
        watched = select.poll()
        watched.register(self._socket, 0)
        return self.is_open and not watched.poll(0)

    def stream(self, id, rows, path):
        """Sends rows as parts of the response `id`. Returns the rest, which is always empty."""
        while batch := list(itertools.islice(rows, _PART_ROWS)):
            if id not in self.wanted:
                raise Refused("the request was cancelled")
            self._send_part(id, _with_xml_decoded(batch, path))
        return []

    def request(self, method, parameters):
        id = next(self._ids)
        self.write(_line(id=id, method=method, params=parameters))
        self.wait(lambda: id in self._responses)
        response = self._responses.pop(id)
        if "error" in response:
            raise AgentError(response["error"])
        return response["result"]

    def count_untold(self, session, change):
        with self._telling:
            self._untold += {session: change}
            self._telling.notify_all()

    def await_told(self, session):
        """Keeps an operation from overtaking the subscription of its session."""
        with self._telling:
            self._telling.wait_for(lambda: session not in self._untold, _SUBSCRIBER_WAIT_S)

    def next_change(self):
        self.wait(lambda: self._changes)
        return self._changes.popleft()

    def read_role(self) -> str:
        """Returns the role of an active-only application, after all that has arrived."""
        with contextlib.suppress(ConnectionError):
            self.wait(lambda: self._is_reading or not self._has_input())
        return self._role if self.is_open else "standby"

    def await_turn(self) -> bool:
        """Waits while the role is paused. Returns whether it is active."""
        while (role := self.read_role()) == "paused":
            with contextlib.suppress(ConnectionError):
                self.wait(lambda: self._role != "paused")
        return role == "active"

    def _has_input(self) -> bool:
        self._input.flags = socket.MSG_DONTWAIT
        try:
            return bool(self._lines.peek(1)) or self._input.has_ended
        finally:
            self._input.flags = 0

    def _send_part(self, id, rows):
        line = _line(method="part", params={"response": id, "data": rows})
        if len(line) <= _PART_BYTES or len(rows) == 1:
            return self.write(line)
        self._send_part(id, rows[:len(rows) // 2])
        self._send_part(id, rows[len(rows) // 2:])

    def write(self, line):
        if len(line) >= _LINE_BYTES_MAX:
            raise ValueError(f"the message for the agent is longer than {_LINE_BYTES_MAX} bytes")
        try:
            with self._writing:
                self._socket.sendall(f"{line}\n".encode(), socket.MSG_NOSIGNAL)
        except OSError:
            # The reader reports the end, after the messages that the agent sent before it.
            self.wanted.clear()

    def wake(self) -> None:
        """Lets the sleeping threads check their conditions again."""
        with self._sorting:
            self._arrival.notify_all()

    def wait(self, has_arrived):
        with self._sorting:
            while not has_arrived():
                if not self.is_open:
                    raise ConnectionError("the connection was closed")
                if self._is_reading:
                    self._sleepers += 1
                    self._arrival.wait()
                    continue
                self._is_reading = True
                self._sorting.release()
                try:
                    self._sort(_decode(self._lines.readline().decode())[0])
                except (OSError, ValueError):
                    self.close()
                finally:
                    self._sorting.acquire()
                    self._is_reading = False
                    if self._sleepers:
                        self._sleepers = 0
                        self._arrival.notify_all()

    def _sort(self, message):
        method = message.get("method")
        if method is None and message["id"] is None:
            _log.error("quorate: the agent closes the connection: %s", message["error"]["message"])
        elif method is None:
            self._responses[message["id"]] = message
        elif method in ("read", "call", "login"):
            self.wanted.add(message["id"])
            self._start(self, message)
        elif method == "invalid":
            _log.warning("quorate: the state of %(path)s is incomplete: %(message)s", message["params"])
        elif method == "cancel":
            self.wanted.discard(message["params"]["question"])
        else:
            if method == "role":
                self._role = message["params"]["role"]
            if method in ("subscribed", "unsubscribed"):
                self.count_untold(message["params"]["session"], 1)
            self._changes.append(message)


def _line(**members):
    return _encode({"jsonrpc": "2.0", **members})


def _json_value(value: object) -> object:
    """Returns the JSON for another type. Only the agent knows whether bytes are binary or text."""
    return {"@bytes": yang_text(value)} if isinstance(value, _BYTES) else yang_text(value)


_encode_finite = json.JSONEncoder(separators=(",", ":"), allow_nan=False, check_circular=False,
                                  default=_json_value).encode


def _encode(value: object) -> str:
    """Returns valid JSON, also for NaN, infinity and lone surrogates."""
    try:
        text = _encode_finite(value)
    except ValueError:
        text = json.dumps(value, separators=(",", ":"), default=_json_value)
        text = _NOT_FINITE.sub(lambda found: f'"{yang_text(float(found[1]))}"' if found[1] else found[0], text)

    if r"\ud" in text:
        # XML forbids U+FFFF, so the agent replaces it in state, and refuses it in keys and configuration.
        text = _LONE_SURROGATE.sub(lambda found: r"\uffff" if found[1] else found[0], text)
    return text


def _with_zone(moment: datetime.datetime) -> datetime.datetime:
    """Returns the same time with an offset in whole minutes (RFC 3339, 5.6)."""
    # Near the years 1 and 9999, there may be none. Then the agent refuses only this value.
    with contextlib.suppress(OverflowError, ValueError, OSError):
        if moment.utcoffset() is None:
            moment = moment.astimezone()
        if moment.utcoffset() % datetime.timedelta(minutes=1):
            moment = moment.astimezone(datetime.timezone.utc)
    return moment


def _state_edit(edit: object) -> object:
    if not isinstance(edit, dict) or "value" not in edit:
        return edit
    return {**edit, "value": _with_xml_decoded(edit["value"], edit.get("path", ""))}


def _with_xml_decoded(state: object, path: str) -> object:
    """Returns the state at `path`, with text in place of bytes that begin with the XML element of that node.

    All other bytes are the values of leafs.
    """
    if isinstance(state, bytes):
        element = _FIRST_ELEMENT.match(state)
        is_xml = element and element[1].decode() == _last_name(path)
        return state.decode(errors="surrogateescape") if is_xml else state
    if _is_instance_row(state):
        return {**state, "value": _with_xml_decoded(state["value"], path)}

    # The agent takes no XML beside ordinary entries, so these need no search.
    if isinstance(state, (list, tuple)) and state and (not isinstance(state[0], dict) or _is_instance_row(state[0])):
        return [_with_xml_decoded(row, path) for row in state]
    return state


def _is_instance_row(row: object) -> bool:
    """Returns whether a row of a provider has the state in one instance of the lists above it."""
    return isinstance(row, dict) and row.keys() == {"keys", "value"} and isinstance(row["keys"], dict)


def _last_name(path: str) -> str:
    step = _QUOTED.sub("", path).rpartition("/")[2]
    return step.partition("[")[0].rpartition(":")[2]


def _text(value):
    """Returns a text for an error. A lone surrogate, as in a file name, becomes a question mark."""
    return str(value)[:_ERROR_CHARS_MAX].encode(errors="replace").decode()


def _members(**members):
    """Returns the arguments that are not None, with the names that they have on the wire."""
    return {name.replace("_", "-"): value for name, value in members.items() if value is not None}


def _change_of(entry):
    """Returns "create", "modify" or "delete" for an entry or item."""
    if "op" not in entry:
        return "delete" if "after" not in entry else "modify" if "before" in entry else "create"
    if entry["op"] == "deleted" or (entry["op"] == "default" and "new" not in entry):
        return "delete"
    return "create" if entry["op"] == "created" else "modify"


def _error(error, is_repeated=False):
    if isinstance(error, Refused):
        data = {name: _text(text) for name, text in error.data.items()}
        return {"code": _REFUSED, "message": _text(error), "data": data}
    # Repairs would fill the log with the same traceback.
    level = logging.DEBUG if is_repeated else logging.ERROR
    _log.log(level, "quorate: a function of the application failed", exc_info=error)
    return {"code": _FAILED, "message": _text(f"{type(error).__name__}: {error}")}
