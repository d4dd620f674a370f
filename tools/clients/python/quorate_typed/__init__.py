"""The base of the code that `quorate models generate` writes. It needs Python 3.10.

That code has a class for each container and list entry, and a constant for each place where an
application can register a function:

    @fans.FAN.commit(app)
    def apply(before: fans.Fan | None, after: fans.Fan | None) -> None: ...
"""

import dataclasses
import enum
import functools
from collections.abc import Callable, Iterable
from decimal import Decimal
from typing import Any, ClassVar, Generic, Protocol, TypeVar

from quorate import Application, yang_text

T = TypeVar("T")
Keys = TypeVar("Keys")
Output = TypeVar("Output")
Change = Callable[[T | None, T | None], None]
Decorator = Callable[[T], T]
# A `Codec`, or a generated class, which has the same three functions.
AnyCodec = Any


@dataclasses.dataclass(frozen=True)
class Codec:
    """Converts values from and to RFC 7951. A node whose JSON is None is left out."""

    json_shape: Callable[[], object]
    from_json: Callable[[Any], Any]
    to_json: Callable[[Any], Any]


def _text(value: object) -> str:
    """Returns the text of a value. That of a union can have any type of JSON."""
    if isinstance(value, bool):
        return "true" if value else "false"
    return "" if value == [None] else str(value)


TEXT = Codec(lambda: "text", _text, lambda text: text)
BOOLEAN = Codec(lambda: "boolean", bool, lambda flag: flag)
EMPTY = Codec(lambda: "empty", lambda _: True, lambda flag: [None] if flag else None)


def _number_text(number: object) -> str:
    """Returns all digits of a number. The agent rounds it, unless it is a key or configuration."""
    return yang_text(number) if isinstance(number, float | Decimal) else str(number)


def signed(bits: int) -> Codec:
    return Codec(lambda: {"int": bits}, int, _number_text if bits == 64 else lambda number: number)


def unsigned(bits: int) -> Codec:
    return dataclasses.replace(signed(bits), json_shape=lambda: {"uint": bits})


def decimal(digits: int) -> Codec:
    return Codec(lambda: {"decimal": digits}, Decimal, _number_text)


def optional(inner: AnyCodec) -> Codec:
    return Codec(
        lambda: {"optional": inner.json_shape()},
        lambda value: None if value is None else inner.from_json(value),
        lambda value: None if value is None else inner.to_json(value),
    )


def many(inner: AnyCodec) -> Codec:
    return Codec(
        lambda: {"many": inner.json_shape()},
        lambda values: [inner.from_json(value) for value in values],
        lambda values: [inner.to_json(value) for value in values] or None,
    )


_Record = TypeVar("_Record", bound="Record")
_Bits = TypeVar("_Bits", bound="Bits")
_Names = TypeVar("_Names", bound="Names")


class Record:
    """A container or list entry, or the parameters of an operation."""

    __slots__ = ()
    # The name in JSON and the codec of each attribute.
    NODES: ClassVar[dict[str, tuple[str, AnyCodec]]] = {}

    @classmethod
    def from_json(cls: type[_Record], members: dict[str, Any]) -> _Record:  # noqa: PYI019 (for Python 3.10)
        """Converts an object of RFC 7951. It ignores the nodes of later revisions."""
        values = {}
        for attribute, (name, codec) in cls.NODES.items():
            if name in members:
                values[attribute] = codec.from_json(members[name])
        return cls(**values)

    def to_json(self) -> dict[str, Any]:
        """Returns the object of RFC 7951, for example as the value of an edit."""
        members = {}
        for attribute, (name, codec) in self.NODES.items():
            if (value := codec.to_json(getattr(self, attribute))) is not None:
                members[name] = value
        return members

    @classmethod
    def json_shape(cls) -> object:
        return {"nodes": {name: codec.json_shape() for name, codec in cls.NODES.values()}}


class Bits:
    """A value of the type bits, with a boolean attribute for each bit."""

    __slots__ = ()
    NAMES: ClassVar[dict[str, str]] = {}

    @classmethod
    def from_json(cls: type[_Bits], text: str) -> _Bits:  # noqa: PYI019 (for Python 3.10)
        return cls(**{attribute: name in text.split() for attribute, name in cls.NAMES.items()})

    def to_json(self) -> str:
        return " ".join(name for attribute, name in self.NAMES.items() if getattr(self, attribute))

    @classmethod
    def json_shape(cls) -> object:
        return {"bits": list(cls.NAMES.values())}


class Names(enum.Enum):
    """An enumeration or identityref. A value of a later revision has the name UNLISTED."""

    @classmethod
    def from_json(cls: type[_Names], text: str) -> _Names:  # noqa: PYI019 (for Python 3.10)
        member: _Names = _member(cls, text)
        return member

    def to_json(self) -> str:
        return str(self.value)

    @classmethod
    def json_shape(cls) -> object:
        return {"names": [member.value for member in cls]}


@functools.cache
def _member(names: Any, text: str) -> Any:
    for member in names:
        if member.value == text:
            return member

    unlisted = object.__new__(names)
    unlisted._name_ = "UNLISTED"
    unlisted._value_ = text
    return unlisted


_NO_KEYS = Codec(Record.json_shape, lambda _: None, lambda _: {})


class _Place:
    """A node of the models. `keys` is the class with the keys of the lists around it."""

    def __init__(self, path: str, content: AnyCodec, keys: AnyCodec = _NO_KEYS) -> None:
        self.path = path
        self._content = content
        self._keys = keys

    def _expect(self, app: Application, **codecs: AnyCodec) -> None:
        """Lets the agent check at each connect that its models have these types."""
        shapes = {part: codec.json_shape() for part, codec in codecs.items()}
        app.announce("types", {"path": self.path, "keys": self._keys.json_shape(), **shapes})


def _decorator(register: Callable[[Any], object], call: Callable[..., object]) -> Decorator[Any]:
    """Returns a decorator that registers `call`, with the decorated function as first argument."""

    def decorate(function: Any) -> Any:
        register(functools.partial(call, function))
        return function

    return decorate


class Configuration(_Place, Generic[T, Keys]):
    """A container or list. Its functions get `before` and `after`, as those of `Application` do."""

    def validate(self, app: Application) -> Decorator[Change[T]]:
        return self._follow(app, app.validate)

    def prepare(self, app: Application) -> Decorator[Change[T]]:
        return self._follow(app, app.prepare)

    def commit(self, app: Application) -> Decorator[Change[T]]:
        return self._follow(app, app.commit)

    def abort(self, app: Application) -> Decorator[Change[T]]:
        return self._follow(app, app.abort)

    def keys(self, app: Application) -> Keys:
        """Returns the keys of the lists around the entry, inside one of these functions."""
        keys: Keys = self._keys.from_json(app.current.entry.get("keys", {}))
        return keys

    def _follow(self, app: Application, phase: Callable[..., Any]) -> Decorator[Change[T]]:
        convert = optional(self._content).from_json

        def call(function: Change[T], before: object, after: object) -> None:
            function(convert(before), convert(after))

        self._expect(app, configuration=self._content)
        return _decorator(phase(self.path, "entries"), call)


class _AnyState(_Place):
    def _provide(self, app: Application, read: Any, options: dict[str, int]) -> Decorator[Any]:
        self._expect(app, content=self._content)
        return _decorator(app.provide(self.path, **options), read)

    def _pusher(self, app: Application, replicated: bool) -> Callable[[Any, Any], None]:
        def push(keys: object, state: object) -> None:
            edit = {"path": self.path, "keys": self._keys.to_json(keys), "op": "remove"}
            if (value := self._json(state)) is not None:
                edit.update(op="replace", value=value)
            app.request("state", edits=[edit])

        self._expect(app, content=self._content)
        app.announce("replicated-states" if replicated else "states", self.path)
        return push

    def _json(self, state: Any) -> Any:
        if state is None:
            return None
        return (many(self._content) if isinstance(state, Iterable) else self._content).to_json(
            state
        )


class State(_AnyState, Generic[T]):
    """The state of a container or list."""

    def provide(self, app: Application, **options: int) -> Decorator[Callable[[], T | None]]:
        """Registers a function that returns the container, or returns or yields the entries."""

        def read(function: Callable[[], Any]) -> object:
            state = function()
            is_list = isinstance(state, Iterable)
            return map(self._content.to_json, state) if is_list else self._json(state)

        return self._provide(app, read, options)

    def provide_ordered(
        self: "State[Iterable[_Record]]", app: Application, **options: int
    ) -> Decorator[Callable[[_Record | None, int | None], Iterable[_Record]]]:
        """Registers `function(after, limit)` for a list that the agent can read in pieces.

        It returns or yields the entries in the order of their keys, behind the keys in `after`.
        """
        convert = optional(self._content).from_json

        def read(function: Callable[..., Any], after: object, limit: int | None) -> object:
            return map(self._content.to_json, function(convert(after), limit))

        return self._provide(app, read, {**options, "ordered": True})

    def pusher(self, app: Application, *, replicated: bool = False) -> Callable[[T | None], None]:
        """Returns a function that replaces the state. Get it before the application connects."""
        return functools.partial(self._pusher(app, replicated), None)


class NestedState(_AnyState, Generic[T, Keys]):
    """The same inside of lists. Each instance comes with the keys of these lists."""

    def provide(
        self, app: Application, **options: int
    ) -> Decorator[Callable[[], Iterable[tuple[Keys, T]]]]:
        def read(function: Callable[[], Any]) -> Iterable[object]:
            for keys, state in function():
                yield {"keys": self._keys.to_json(keys), "value": self._json(state)}

        return self._provide(app, read, options)

    def pusher(
        self, app: Application, *, replicated: bool = False
    ) -> Callable[[Keys, T | None], None]:
        return self._pusher(app, replicated)


class _AnyOperation(_Place):
    def __init__(self, path: str, input: AnyCodec, output: AnyCodec, keys: AnyCodec = _NO_KEYS):
        super().__init__(path, input, keys)
        self._output = output

    def _serve(self, app: Application, options: dict[str, int]) -> Decorator[Any]:
        def call(function: Callable[..., Any], keys: object, input: object) -> object:
            around = [] if self._keys is _NO_KEYS else [self._keys.from_json(keys)]
            output = function(*around, self._content.from_json(input))
            return optional(self._output).to_json(output)

        self._expect(app, content=self._content, output=self._output)
        return _decorator(app.operation(self.path, **options), call)


class Operation(_AnyOperation, Generic[T, Output]):
    """An rpc, or an action outside of lists."""

    def serve(self, app: Application, **options: int) -> Decorator[Callable[[T], Output | None]]:
        """Registers a function that gets the input, and returns the output."""
        return self._serve(app, options)


class NestedOperation(_AnyOperation, Generic[T, Output, Keys]):
    """An action of list entries. Its function gets their keys first."""

    def serve(
        self, app: Application, **options: int
    ) -> Decorator[Callable[[Keys, T], Output | None]]:
        return self._serve(app, options)


_Event_contra = TypeVar("_Event_contra", contravariant=True)
_Keys_contra = TypeVar("_Keys_contra", contravariant=True)


class Sender(Protocol[_Event_contra]):
    def __call__(self, event: _Event_contra, *, session: int | None = None) -> bool: ...


class NestedSender(Protocol[_Keys_contra, _Event_contra]):
    def __call__(
        self, keys: _Keys_contra, event: _Event_contra, *, session: int | None = None
    ) -> bool: ...


class _AnyNotification(_Place, Generic[T]):
    def receive(self, app: Application) -> Decorator[Callable[[T], None]]:
        """Registers a function for these events."""

        def call(function: Callable[[T], None], event: dict[str, object]) -> None:
            (content,) = event.values()
            function(self._content.from_json(content))

        self._expect(app, content=self._content)
        return _decorator(app.notification(self.path), call)

    def _sender(self, app: Application) -> Callable[..., bool]:
        parent, _, name = self.path.rpartition("/")

        def send(keys: object, event: T, *, session: int | None = None) -> bool:
            content = {name: self._content.to_json(event)}
            around = self._keys.to_json(keys)
            result = app.request(
                "notify", path=parent or None, keys=around, event=content, session=session
            )
            return bool(result.get("stored", True))

        self._expect(app, content=self._content)
        return send


class Notification(_AnyNotification[T]):
    """A notification outside of lists."""

    def sender(self, app: Application) -> Sender[T]:
        """Returns a function like `Application.notify`. Get it before the application connects."""
        return functools.partial(self._sender(app), None)


class NestedNotification(_AnyNotification[T], Generic[T, Keys]):
    """A notification of list entries. Its function takes their keys first."""

    def sender(self, app: Application) -> NestedSender[Keys, T]:
        return self._sender(app)

    def keys(self, app: Application) -> Keys:
        """Returns the keys of the lists around the event, inside the function that receives it."""
        keys: Keys = self._keys.from_json(app.current.request["keys"])
        return keys
