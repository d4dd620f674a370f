"""The jobs of tools/bench --breadth. The first way of each job is the plain one."""

import contextlib
import dataclasses
import functools
import re
from collections.abc import Callable, Iterator

from bench_bodies import update
from bench_breadth_data import (
    ACL,
    BLOCKED,
    MODULE,
    ROUTES,
    RULES,
    SHAPES,
    Path,
    Shape,
    access_rules,
    address,
)
from bench_breadth_device import (
    ADMINISTRATOR,
    OPERATOR,
    Application,
    Clients,
    check,
    receive,
)
from bench_netconf import Session
from bench_subscribers import (
    LIST_ENCODING,
    LIST_SUBSCRIPTION,
    PROTO,
    REQUEST_SUBSCRIBE,
    SUBSCRIPTION_PATH,
    SUBSCRIPTIONS,
    field,
)

# The entries in a job on many of them.
MANY = 1000
# The numbers of fields and values in gnmi.proto.
GET_PATH, GET_TYPE, GET_ENCODING, LIST_MODE = 2, 3, 5, 5
CONFIG, JSON_IETF, ONCE = 1, 4, 1
INSERT = 'xmlns:yang="urn:ietf:params:xml:ns:yang:1" yang:insert="first"'

Way = Callable[[], object]


@dataclasses.dataclass
class Job:
    """A job, with the ways to do it by the name of their interface."""

    title: str
    # True if the job concerns one entry, so that the length of the list must not matter.
    is_small: bool
    ways: dict[str, Way]
    # It runs before each repetition, and its time does not count.
    prepare: Way = lambda: None


class Jobs:
    """The jobs of one user on one device. Each repetition has other entries and values."""

    def __init__(self, clients: Clients, entries: int, numbers: Iterator[int]) -> None:
        self.clients, self.entries, self.numbers = clients, entries, numbers
        self.root = Session.local(clients.member)

    def all(self) -> Iterator[Job]:
        """Returns the jobs. Some of them exist only until the next one is taken."""
        for shape in SHAPES:
            yield self.read_entry(shape)
            yield self.change_leaf(shape)
            yield self.read_all(shape.title, Path(shape.parent.steps[:1]), shape.key(RULES))
            yield self.read_many(shape)
            yield self.change_many(shape)
        yield self.add_address()
        yield self.read_all("addresses", BLOCKED, address(RULES))
        yield from self.user_order()
        yield from self.beside_subscriber()
        yield from self.with_pushed_state()
        yield self.first_read()
        if self.clients.user == ADMINISTRATOR:
            yield self.roll_back()
            yield from self.files()
            yield from map(self.first_content, SHAPES)

    def number(self) -> int:
        """Returns the number of an entry that no access rule protects."""
        return RULES + next(self.numbers) * 7919 % (self.entries - RULES)

    def value(self) -> int:
        return 2 + next(self.numbers) % 60_000

    def read_entry(self, shape: Shape) -> Job:
        def entry() -> Path:
            return shape.entry(self.number())

        clients = self.clients
        ways: dict[str, Way] = {
            "NETCONF": lambda: clients.get_config(entry().wrapped(), "weight"),
            "RESTCONF": lambda: clients.restconf("GET", entry().uri()),
            "gNMI": lambda: clients.gnmi("Get", get_request([entry()]), "weight"),
            "CLI": lambda: clients.cli(f"show configuration {entry().words()}", "weight"),
        }
        return Job(f"{shape.title}: read one", True, ways)

    def change_leaf(self, shape: Shape) -> Job:
        def leaf() -> Path:
            return shape.weight(self.number())

        def in_candidate() -> None:
            clients.edit(leaf().wrapped(str(self.value())), "candidate")
            clients.netconf.request("<commit/>")

        clients, value = self.clients, self.value
        ways: dict[str, Way] = {
            "NETCONF": lambda: clients.edit(leaf().wrapped(str(value()))),
            "candidate": in_candidate,
            "RESTCONF": lambda: clients.restconf("PUT", leaf().uri(), {"weight": value()}),
            "gNMI": lambda: clients.gnmi("Set", update(leaf().gnmi(), value())),
            "CLI": lambda: self.configure(f"set {leaf().words()} {value()}"),
        }
        return Job(f"{shape.title}: change a leaf", True, ways)

    def read_all(self, title: str, top: Path, expected: str) -> Job:
        def show(pipe: str) -> Way:
            return lambda: clients.cli(f"show configuration {top.words()} {pipe}", expected)

        def get(kind: str) -> Way:
            return lambda: check(expected, clients.restconf("GET", top.uri(), kind=kind))

        clients = self.clients
        subscription = field(LIST_SUBSCRIPTION, field(SUBSCRIPTION_PATH, top.gnmi()))
        once = subscription + field(LIST_MODE, ONCE) + field(LIST_ENCODING, PROTO)
        ways: dict[str, Way] = {
            "NETCONF": lambda: clients.get_config(top.wrapped(), re.escape(expected)),
            "RESTCONF, JSON": get("data+json"),
            "RESTCONF, XML": get("data+xml"),
            "gNMI Get": lambda: clients.gnmi("Get", get_request([top]), expected),
            "gNMI ONCE": lambda: clients.gnmi(
                "Subscribe", field(REQUEST_SUBSCRIBE, once), expected
            ),
            **{
                f"CLI, {form}": show(f"| display {form}")
                for form in ("braces", "set", "json", "xml")
            },
            "CLI, match": show(f"| match {expected}"),
        }
        return Job(f"{title}: read all", False, ways)

    def read_many(self, shape: Shape) -> Job:
        numbers = range(RULES, RULES + MANY)
        subtree = shape.xml(numbers, lambda _: {})
        request = get_request(list(map(shape.entry, numbers)))
        ways: dict[str, Way] = {
            "NETCONF": lambda: self.clients.get_config(subtree, "weight"),
            "gNMI": lambda: self.clients.gnmi("Get", request, "weight"),
        }
        return Job(f"{shape.title}: read {MANY}", False, ways)

    def change_many(self, shape: Shape) -> Job:
        clients, numbers = self.clients, range(RULES, RULES + MANY)
        leafs = list(map(shape.weight, numbers))

        def edit() -> None:
            content = shape.with_weight(self.value())
            clients.edit(shape.xml(numbers, lambda _: content))

        def patch() -> None:
            change = {"operation": "merge", "value": {f"{MODULE}:weight": self.value()}}
            edits = [{"edit-id": leaf.uri(), "target": leaf.uri(), **change} for leaf in leafs]
            body = {"ietf-yang-patch:yang-patch": {"patch-id": "many", "edit": edits}}
            clients.restconf("PATCH", "", body, "patch+json")

        def set_all() -> None:
            value = self.value()
            clients.gnmi("Set", b"".join(update(leaf.gnmi(), value) for leaf in leafs))

        def load() -> None:
            value = self.value()
            lines = "".join(f"set {leaf.words()} {value}\n" for leaf in leafs)
            self.configure(f"load set\n{lines}.")

        ways: dict[str, Way] = {"NETCONF": edit, "YANG Patch": patch, "gNMI": set_all, "CLI": load}
        return Job(f"{shape.title}: change {MANY}", False, ways)

    def add_address(self) -> Job:
        def new() -> str:
            return address(self.entries + next(self.numbers))

        clients, member = self.clients, f"{MODULE}:address"
        ways: dict[str, Way] = {
            "NETCONF": lambda: clients.edit(BLOCKED.child(("address",)).wrapped(new())),
            "RESTCONF": lambda: clients.restconf("POST", BLOCKED.uri(), {member: [new()]}),
            "CLI": lambda: self.configure(f"set {BLOCKED.words()} address {new()}"),
        }
        return Job("addresses: add one", True, ways)

    def new_rule(self) -> Path:
        return ACL.entry(self.entries + next(self.numbers))

    def append(self) -> None:
        self.clients.edit(self.new_rule().wrapped("<weight>1</weight>"))

    def move(self) -> None:
        entry = ACL.entry(self.number()).wrapped()
        self.clients.edit(entry.replace("<rule>", f"<rule {INSERT}>"))

    def user_order(self) -> Iterator[Job]:
        def post() -> None:
            rule = {"name": self.new_rule().steps[-1][-1], "weight": 1}
            self.clients.restconf("POST", ACL.parent.uri(), {f"{MODULE}:rule": [rule]})

        appends: dict[str, Way] = {
            "NETCONF": self.append,
            "RESTCONF": post,
            "CLI": lambda: self.configure(f"set {self.new_rule().words()} weight 1"),
        }
        yield Job("rules: append one", True, appends)

        moves: dict[str, Way] = {
            "NETCONF": self.move,
            "CLI": lambda: self.configure(f"insert {ACL.entry(self.number()).words()} first"),
        }
        yield Job("rules: move one", True, moves)

        read = {"NETCONF": self.read_entry(ACL).ways["NETCONF"]}
        yield Job("rules: read one after an append", True, read, self.append)

    def beside_subscriber(self) -> Iterator[Job]:
        def and_update(change: Way) -> None:
            change()
            receive(subscriber.connection, lambda text: b"</push-change-update>" in text)

        subscriber = self.clients.session()
        subscriber.request(
            f'<establish-subscription xmlns="{SUBSCRIPTIONS}" '
            'xmlns:yp="urn:ietf:params:xml:ns:yang:ietf-yang-push">'
            '<yp:datastore xmlns:ds="urn:ietf:params:xml:ns:yang:ietf-datastores">ds:operational'
            f"</yp:datastore><yp:datastore-xpath-filter>/{MODULE}:acls/acl/rule/weight"
            "</yp:datastore-xpath-filter>"
            "<yp:on-change><yp:sync-on-start>false</yp:sync-on-start></yp:on-change>"
            "</establish-subscription>",
            r"\d</id>",
        )
        leaf = self.change_leaf(ACL).ways["NETCONF"]
        for title, change in ("change a leaf", leaf), ("append", self.append), ("move", self.move):
            ways: dict[str, Way] = {"NETCONF": functools.partial(and_update, change)}
            yield Job(f"rules: {title}, with a subscriber", True, ways)
        subscriber.request("<close-session/>")

    def with_pushed_state(self) -> Iterator[Job]:
        def push(number: int) -> None:
            edit = {"path": ROUTES.entry(number).child(("packets",)).xpath(), "value": self.value()}
            application.request("state", {"edits": [edit]})

        routes = ROUTES.parent.child(("route",))
        read = self.read_entry(ROUTES).ways["RESTCONF"]
        page: dict[str, Way] = {
            "RESTCONF": lambda: self.clients.restconf("GET", f"{routes.uri()}?limit=10")
        }
        yield Job("routes: read a page", True, page)

        application = Application(self.clients.member, states=[routes.xpath()])
        with contextlib.closing(application):
            state = [{"prefix": ROUTES.key(number), "packets": 1} for number in range(self.entries)]
            for chunk in (state[start : start + MANY] for start in range(0, self.entries, MANY)):
                application.request("state", {"edits": [{"path": routes.xpath(), "value": chunk}]})

            yield Job("routes: push a leaf", True, {"application": lambda: push(self.number())})
            yield Job("routes: read one, with state", True, {"RESTCONF": read})
            yield Job("routes: read a page, with state", True, page)
            with_fields = f"{routes.uri()}?limit=10&fields=packets"
            fields: dict[str, Way] = {"RESTCONF": lambda: self.clients.restconf("GET", with_fields)}
            yield Job("routes: read a field of a page, with state", True, fields)

    def first_read(self) -> Job:
        """New rules end what the agent has kept for a user, as some idle minutes do."""

        def change_rules() -> None:
            rules = access_rules(OPERATOR, str(self.value()))
            target = "<target><running/></target>"
            self.root.request(f"<edit-config>{target}<config>{rules}</config></edit-config>")

        return Job(
            "routes: the first read of one", True, self.read_entry(ROUTES).ways, change_rules
        )

    def roll_back(self) -> Job:
        ways: dict[str, Way] = {"CLI": lambda: self.configure("rollback 1")}
        return Job("roll back a leaf", True, ways, self.change_leaf(ROUTES).ways["NETCONF"])

    def files(self) -> Iterator[Job]:
        clients = self.clients
        files = {
            form: clients.member.directory / f"saved.{form}" for form in ("xml", "json", "set")
        }
        everything = "<get-config><source><running/></source></get-config>"

        exports: dict[str, Way] = {"NETCONF": lambda: clients.netconf.request(everything, "weight")}
        for form, file in files.items():
            exports[form] = functools.partial(clients.command, "export", file)
        yield Job("export", False, exports)

        # Most of this time is compression, so there is no plain way to compare it with.
        archive = clients.member.directory / "support.tar.gz"
        collect = functools.partial(clients.command, "support", "--with-configuration", archive)
        yield Job("support", False, {"command": collect}, lambda: archive.unlink(missing_ok=True))

        imports: dict[str, Way] = {
            form: functools.partial(clients.command, "import", file) for form, file in files.items()
        }
        yield Job("import", False, imports, self.change_leaf(ROUTES).ways["NETCONF"])

    def first_content(self, shape: Shape) -> Job:
        device, member = self.clients.device, self.clients.member
        path = shape.parent.child((shape.name,)).xpath()
        ways: dict[str, Way] = {
            form: functools.partial(device.first_content, member, path, form)
            for form in ("entries", "items", "whole")
        }
        return Job(f"{shape.title}: the first content for a hook in C", False, ways)

    def configure(self, commands: str) -> None:
        self.clients.cli(f"configure\n{commands}\ncommit and-quit", "Committed")


def get_request(paths: list[Path]) -> bytes:
    options = field(GET_TYPE, CONFIG) + field(GET_ENCODING, JSON_IETF)
    return b"".join(field(GET_PATH, path.gnmi()) for path in paths) + options
