import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Literal, TypeAlias, TypeVar, overload

__all__ = ["AgentError", "Application", "Call", "Refused", "yang_text"]

_Object: TypeAlias = dict[str, Any]
_Form: TypeAlias = Literal["entries", "items", "whole"] | None
_Paths: TypeAlias = str | Sequence[str]
_Change = TypeVar("_Change", bound=Callable[[Any], object] | Callable[[Any, Any], object])
_Applied = TypeVar("_Applied", bound=Callable[[bool], object])
_Event = TypeVar("_Event", bound=Callable[[Any], object])
_Subscribers = TypeVar("_Subscribers", bound=Callable[[_Object, bool], object])
_Login = TypeVar("_Login", bound=Callable[[str, str], list[str] | None])
_Plain = TypeVar("_Plain", bound=Callable[[], object])
_Ordered = TypeVar("_Ordered", bound=Callable[[Any, Any], object])
_Operation = TypeVar("_Operation", bound=Callable[[Any, Any], Mapping[str, Any] | None])

def yang_text(value: object) -> str: ...

class Refused(Exception):
    data: dict[str, str]
    def __init__(
        self,
        message: object,
        *,
        app_tag: str | None = None,
        path: str | None = None,
        tag: str | None = None,
    ) -> None: ...

class AgentError(Exception):
    data: _Object
    def __init__(self, error: Mapping[str, Any]) -> None: ...

class Call:
    def __init__(self, connection: Any, id: int) -> None: ...
    def progress(self, text: str) -> None: ...
    @property
    def cancelled(self) -> bool: ...
    def wait(self, seconds: float | None = None) -> bool: ...
    def on_cancel(self, function: Callable[[], object]) -> None: ...

class Application:
    current: threading.local
    def __init__(
        self,
        name: str,
        *,
        socket: str | None = None,
        priority: int | None = None,
        deadline_ms: int | None = None,
        wait: bool | None = None,
        states: Sequence[str] | None = None,
        linger_ms: int | None = None,
        after: Sequence[str] | None = None,
        replicated_states: Sequence[str] | None = None,
        merge_ms: int | None = None,
        serial: bool | None = None,
        retry: bool | None = None,
        leftovers: Literal["report", "send", "sweep", "none"] | None = None,
        active_only: bool = False,
        advisory: bool | None = None,
    ) -> None: ...
    def validate(self, path: _Paths, form: _Form = None) -> Callable[[_Change], _Change]: ...
    def amend(self, path: str, form: _Form = None) -> Callable[[_Change], _Change]: ...
    def prepare(self, path: _Paths, form: _Form = None) -> Callable[[_Change], _Change]: ...
    def abort(self, path: _Paths, form: _Form = None) -> Callable[[_Change], _Change]: ...
    def commit(self, path: _Paths, form: _Form = None) -> Callable[[_Change], _Change]: ...
    def sweep(self, function: _Plain) -> _Plain: ...
    def role(self, function: _Applied) -> _Applied: ...
    @property
    def is_active(self) -> bool: ...
    def applied(self, function: _Applied) -> _Applied: ...
    def connected(self, function: _Plain) -> _Plain: ...
    @overload
    def provide(
        self,
        path: str,
        *,
        deadline_ms: int | None = None,
        parallel: int | None = None,
        cache_ms: int | None = None,
    ) -> Callable[[_Plain], _Plain]: ...
    @overload
    def provide(
        self,
        path: str,
        *,
        deadline_ms: int | None = None,
        parallel: int | None = None,
        cache_ms: int | None = None,
        ordered: Literal[False],
    ) -> Callable[[_Plain], _Plain]: ...
    @overload
    def provide(
        self,
        path: str,
        *,
        deadline_ms: int | None = None,
        parallel: int | None = None,
        cache_ms: int | None = None,
        ordered: Literal[True],
    ) -> Callable[[_Ordered], _Ordered]: ...
    def operation(
        self, path: str, *, deadline_ms: int | None = None
    ) -> Callable[[_Operation], _Operation]: ...
    def notification(self, wanted: str) -> Callable[[_Event], _Event]: ...
    def subscribers(self, wanted: str) -> Callable[[_Subscribers], _Subscribers]: ...
    def after_reply(self, function: Callable[[], object]) -> None: ...
    def call_home(self, targets: Sequence[Mapping[str, Any]] | None = None) -> list[_Object]: ...
    def withdraw(self, application: str | None = None) -> None: ...
    def password(self, function: _Login) -> _Login: ...
    def key(self, function: _Login) -> _Login: ...
    def get(
        self,
        path: str | None = None,
        *,
        xpath: str | None = None,
        datastore: str | None = None,
        side: Literal["before", "after"] | None = None,
        defaults: bool | None = None,
    ) -> _Object: ...
    def edit(
        self,
        *edits: Mapping[str, Any],
        datastore: str | None = None,
        transaction: str | None = None,
        save: bool | None = None,
    ) -> _Object: ...
    def initialize(self, *edits: Mapping[str, Any]) -> bool: ...
    def call(self, path: str, input: Mapping[str, Any] | None = None) -> _Object: ...
    def notify(
        self,
        event: Mapping[str, Any] | str | bytes,
        path: str | None = None,
        *,
        session: int | None = None,
    ) -> bool: ...
    def push(self, path: str, value: object) -> None: ...
    def adopt(self, member: str) -> None: ...
    def lost(self, path: str) -> None: ...
    def request(self, method: str, **parameters: object) -> _Object: ...
    def run(self) -> None: ...
    def stop(self) -> None: ...
    def announce(self, parameter: str, element: object) -> None: ...
