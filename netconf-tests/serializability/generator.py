"""Random data and edits. There are few paths and values, so that requests often collide."""

import model
from model import Edit

# The restricted user may then write everything that the YANG module does not hide.
ACCESS = {"nacm": {"write-default": "permit"}}


def paths_below(parent):
    for name in model.find(model.SCHEMA, parent) or ():
        yield (*parent, name)
        yield from paths_below((*parent, name))


PATHS = list(paths_below(()))
LEAFS = [path for path in PATHS if model.find(model.SCHEMA, path) is None]
ENTRIES = [path for path in PATHS if model.is_entry(path)]
RULES = [path for path in ENTRIES if path[:-1] == model.RULE_LIST]
NODES = [path for path in PATHS if not model.is_list(path)]


class Generator:
    """Makes the start state of one round, and edits that partly equal it."""

    def __init__(self, random):
        self.random = random
        self.start = self.new_value(()) | {"lab": self.new_value(("lab",))} | ACCESS

        # In a duel, the requests write the same leafs, so that any mixture of them is visible.
        existing = [path for path in LEAFS if model.find(self.start, path)]
        self.is_duel = len(existing) >= 3 and random.random() < 0.3
        self.contested = random.sample(existing if self.is_duel else LEAFS, 3)

    def new_value(self, path):
        children = model.find(model.SCHEMA, path)
        if children is None:
            return str(self.random.randrange(10))

        left_out = self.random.choice(list(model.OTHER_CASE))
        names = [name for name in children if name != left_out]
        count = self.random.randint(len(names) // 2, len(names))
        return {name: self.new_value((*path, name)) for name in self.random.sample(names, count)}

    def value(self, path):
        old = model.find(self.start, path)
        if old is None or self.random.random() < 0.4:
            return self.new_value(path)

        if isinstance(old, str) or self.random.random() < 0.3:
            return old

        return {name: self.value((*path, name)) for name in old if name not in ACCESS}

    def path(self, paths):
        contested = [it for it in paths if any(leaf[: len(it)] == it for leaf in self.contested)]
        if contested and self.random.random() < 0.8:
            return self.random.choice(contested)

        return self.random.choice(paths)

    def edit(self, operation, paths=NODES):
        if operation in ("insert", "move"):
            return self.placement(operation)

        # The existence of a container without presence is not defined.
        if operation in ("create", "delete"):
            paths = self.likely_targets(operation, LEAFS + ENTRIES)

        path = self.path(paths)
        if operation in ("remove", "delete"):
            return Edit(operation, path)

        return Edit(operation, path, self.value(path))

    def likely_targets(self, operation, paths):
        """Prefers the paths for which the precondition holds at the start."""
        creates = operation in ("create", "insert")
        fitting = [path for path in paths if (model.find(self.start, path) is None) == creates]
        return fitting if fitting and self.random.random() < 0.9 else paths

    def placement(self, operation):
        path = self.path(self.likely_targets(operation, RULES))
        value = self.value(path) if operation == "insert" else None
        where = self.random.choice(["first", "last", "before", "after"])
        if where in ("first", "last"):
            return Edit(operation, path, value, where)

        point = self.random.choice([key for key in model.RULES if key != path[-1]])
        return Edit(operation, path, value, where, point)

    def edits(self, operations, paths=NODES):
        if self.is_duel:
            return self.duel_edits()

        chosen = self.random.choices(operations, k=self.random.randint(2, 4))
        return [self.edit(operation, paths) for operation in chosen]

    def duel_edits(self):
        if self.random.random() < 0.5:
            return [Edit("merge", path, model.find(self.start, path)) for path in self.contested]

        return [Edit("merge", path, self.new_value(path)) for path in self.contested]

    def padded(self, edits):
        """Often repeats the second edit, so that other commits fall inside the request."""
        if edits[1].operation not in ("merge", "replace", "remove"):
            return edits

        repeats = 60 if self.is_duel else self.random.choice([1, 20])
        return [edits[0], *[edits[1]] * repeats, *edits[2:]]

    def replace_all(self):
        return Edit("replace", (), self.value(()) | ACCESS)

    def override(self):
        removals = [Edit("remove", path) for path in model.HIDDEN]
        visible = model.result(self.value(()), removals)

        # The command line refuses to load an empty text.
        return Edit("override", (), visible or {"office": self.value(("office",))})
