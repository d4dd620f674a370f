"""The effect of requests that run one after another. It shares no code with the agent.

Data are nested dictionaries. A list maps keys to entries, so a key is one step of a path.
"""

import copy
import itertools
from typing import NamedTuple

VALUES = {"a": None, "b": None}
CARD = {**VALUES, "copper": None, "fibre": VALUES, "port": {"p1": VALUES, "p2": VALUES}}
RULES = {"r1": VALUES, "r2": VALUES, "r3": VALUES}
LAB = {**VALUES, "hidden": None, "card": {"c1": CARD, "c2": CARD}, "rule": RULES}
SCHEMA = {"lab": LAB, "office": VALUES, "vault": VALUES}

LISTS = {"card", "port", "rule"}
RULE_LIST = ("lab", "rule")
OTHER_CASE = {"copper": "fibre", "fibre": "copper"}
HIDDEN = [("lab", "hidden"), ("vault",), ("nacm",)]


class Edit(NamedTuple):
    operation: str
    path: tuple
    value: object = None
    where: str | None = None
    point: str | None = None

    def __str__(self):
        details = [str(it) for it in (self.value, self.where, self.point) if it is not None]
        return " ".join([self.operation, "/" + "/".join(self.path), *details])


class Impossible(Exception):
    """A precondition of an edit does not hold."""


def is_list(path):
    return bool(path) and path[-1] in LISTS


def is_entry(path):
    return is_list(path[:-1])


def entries_in(path):
    prefixes = [path[: index + 1] for index in range(len(path))]
    return [prefix for prefix in prefixes if is_entry(prefix)]


def find(data, path):
    for step in path:
        if step not in data:
            return None
        data = data[step]

    return data


def nested(path, value):
    for step in reversed(path):
        value = {step: value}

    return value


def merge(data, addition):
    for name, value in addition.items():
        data.pop(OTHER_CASE.get(name), None)

        if isinstance(value, dict):
            merge(data.setdefault(name, {}), value)
        else:
            data[name] = value


def replace(data, path, value):
    # An entry keeps its position.
    old = find(data, path)
    if isinstance(old, dict):
        old.clear()

    merge(data, nested(path, value))


def override(data, value):
    """Replaces all data that the restricted user can read."""
    kept = [nested(path, find(data, path)) for path in HIDDEN if find(data, path)]

    replace(data, (), value)
    for hidden in kept:
        merge(data, hidden)


def remove(data, path):
    for name in [it for it in data if path[0] in (it, "*")]:
        if len(path) == 1:
            del data[name]
        else:
            remove(data[name], path[1:])


def move(data, edit):
    entries = find(data, edit.path[:-1])
    keys = [key for key in entries if key != edit.path[-1]]

    if edit.where == "first":
        position = 0
    elif edit.where == "last":
        position = len(keys)
    elif edit.point in keys:
        position = keys.index(edit.point) + (edit.where == "after")
    else:
        raise Impossible

    keys.insert(position, edit.path[-1])
    for key in keys:
        entries[key] = entries.pop(key)


def prune(data, path=()):
    """Removes empty lists and containers, which mean nothing."""
    for name, value in list(data.items()):
        if isinstance(value, dict):
            prune(value, (*path, name))

        if value == {} and not is_list(path):
            del data[name]


def apply(data, edit):
    exists = find(data, edit.path) is not None
    if edit.operation in ("create", "insert") and exists:
        raise Impossible
    if edit.operation in ("delete", "move", "require") and not exists:
        raise Impossible

    match edit.operation:
        case "merge" | "create" | "insert":
            merge(data, nested(edit.path, edit.value))
        case "replace":
            replace(data, edit.path, edit.value)
        case "override":
            override(data, edit.value)
        case "remove" | "delete":
            remove(data, edit.path)

    if edit.where:
        move(data, edit)


def result(start, edits):
    """Returns the data after the edits, or None if a precondition does not hold."""
    data = copy.deepcopy(start)
    try:
        for edit in edits:
            apply(data, edit)
    except Impossible:
        return None

    prune(data)
    return data


def are_equal(one, other):
    return one == other and list(find(one, RULE_LIST) or ()) == list(find(other, RULE_LIST) or ())


def serial_results(start, accepted, unknown):
    """Yields the result of each possible order. A request is a list of edits."""
    for count in range(len(unknown) + 1):
        for counted in itertools.combinations(unknown, count):
            for order in itertools.permutations([*accepted, *counted]):
                data = result(start, itertools.chain(*order))
                if data is not None:
                    yield data
