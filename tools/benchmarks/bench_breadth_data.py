"""The data of tools/bench --breadth, in the notation of each interface."""

import dataclasses
import ipaddress
import urllib.parse
from collections.abc import Callable, Iterable
from typing import Any

from bench_bodies import ELEM_KEY, MAP_KEY, MAP_VALUE, element, xml_of
from bench_subscribers import field

MODULE, NAMESPACE = "bench-breadth", "urn:bench:breadth"
RULES = 50

Json = dict[str, Any]
# The name of a node, and for an entry the name and the value of its key.
Step = tuple[str] | tuple[str, str, str]


@dataclasses.dataclass(frozen=True)
class Path:
    """The path of a node."""

    steps: tuple[Step, ...]

    def child(self, *steps: Step) -> "Path":
        return Path(self.steps + steps)

    def wrapped(self, content: str = "") -> str:
        """Returns the XML of the path, with `content` in its last element."""
        for position, (name, *key) in reversed(list(enumerate(self.steps))):
            namespace = "" if position else f' xmlns="{NAMESPACE}"'
            keys = xml_of(*key) if key else ""
            content = f"<{name}{namespace}>{keys}{content}</{name}>"
        return content

    def uri(self) -> str:
        quoted = (
            f"{name}={urllib.parse.quote(key[1], safe='')}" if key else name
            for name, *key in self.steps
        )
        return f"/{MODULE}:" + "/".join(quoted)

    def words(self) -> str:
        return " ".join(f"{name} {key[1]}" if key else name for name, *key in self.steps)

    def xpath(self) -> str:
        steps = (f"{name}[{key[0]}='{key[1]}']" if key else name for name, *key in self.steps)
        return f"/{MODULE}:" + "/".join(steps)

    def gnmi(self) -> bytes:
        def keys(name: str, value: str) -> bytes:
            return field(ELEM_KEY, field(MAP_KEY, name.encode()) + field(MAP_VALUE, value.encode()))

        return b"".join(element(name, keys(*key) if key else b"") for name, *key in self.steps)


@dataclasses.dataclass(frozen=True)
class Shape:
    """A long list, whose entries have the leaf `weight`."""

    title: str
    parent: Path
    name: str
    key_name: str
    key: Callable[[int], str]
    content: Callable[[int], Json]
    # The container around the leaf, if there is one.
    holder: tuple[Step, ...] = ()

    def entry(self, number: int) -> Path:
        return self.parent.child((self.name, self.key_name, self.key(number)))

    def weight(self, number: int) -> Path:
        return self.entry(number).child(*self.holder, ("weight",))

    def xml(self, numbers: Iterable[int], content: Callable[[int], Json]) -> str:
        entries = [{self.key_name: self.key(number), **content(number)} for number in numbers]
        return self.parent.wrapped(xml_of(self.name, entries))

    def with_weight(self, weight: int) -> Json:
        content: Json = {"weight": weight}
        for name, *_ in self.holder:
            content = {name: content}
        return content


def address(number: int) -> str:
    return str(ipaddress.IPv4Address("10.0.0.0") + number)


ACL = Shape(
    "rules",
    Path((("acls",), ("acl", "name", "edge"))),
    "rule",
    "name",
    lambda number: f"rule-{number}",
    lambda number: {
        "weight": 1,
        "action": "accept",
        "ticket": f"T-{number}",
        "match": {"source": f"{address(number)}/32", "port": 443},
    },
)
ROUTES = Shape(
    "routes",
    Path((("routes",),)),
    "route",
    "prefix",
    lambda number: f"{address(number)}/32",
    lambda number: {"weight": 1, "next-hop": "192.0.2.1", "ticket": f"T-{number}"},
)
PORTS = Shape(
    "ports",
    Path((("ports",),)),
    "port",
    "name",
    lambda number: f"eth{number}",
    lambda number: {"config": {"name": f"eth{number}", "weight": 1, "ticket": f"T-{number}"}},
    holder=(("config",),),
)
SHAPES = (ACL, ROUTES, PORTS)
BLOCKED = Path((("blocked",),))


def configuration(entries: int) -> list[str]:
    """Returns the XML of each top-level node."""
    lists = [shape.xml(range(entries), shape.content) for shape in SHAPES]
    return [*lists, BLOCKED.wrapped(xml_of("address", list(map(address, range(entries)))))]


def access_rules(user: str, comment: str = "") -> str:
    """Returns rules that hide one leaf of each list, protect some entries, and permit the rest."""

    def rule(name: str, path: Path, operations: str, action: str) -> str:
        prefixed = "".join(
            f"/b:{step}[b:{key[0]}='{key[1]}']" if key else f"/b:{step}"
            for step, *key in path.steps
        )
        return (
            f'<rule><name>{name}</name><path xmlns:b="{NAMESPACE}">{prefixed}</path>'
            f"<access-operations>{operations}</access-operations><action>{action}</action></rule>"
        )

    rules = []
    for shape in SHAPES:
        ticket = shape.parent.child((shape.name,), *shape.holder, ("ticket",))
        rules.append(rule(shape.title, ticket, "read", "deny"))
    for number in range(RULES - len(rules) - 1):
        protected = SHAPES[number % len(SHAPES)].entry(number)
        rules.append(rule(f"protected-{number}", protected, "update delete", "deny"))
    rest = {"name": "rest", "module-name": MODULE, "action": "permit", "comment": comment}
    rules.append(xml_of("rule", rest))

    group = xml_of("groups", {"group": {"name": "operators", "user-name": user}})
    return (
        f'<nacm xmlns="urn:ietf:params:xml:ns:yang:ietf-netconf-acm">{group}<rule-list>'
        f"<name>operators</name><group>operators</group>{''.join(rules)}</rule-list></nacm>"
    )
