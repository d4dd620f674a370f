"""A client on the application socket."""

import itertools
import sys
import uuid
from pathlib import Path

import formats
from client import Client, failure, require_entries

sys.path.append(str(Path(__file__).resolve().parents[2] / "tools/clients/python"))

import quorate


class Application(Client):
    def __init__(self, member):
        path = member.socket.with_name("applications.sock")
        self.application = quorate.Application(f"race-{uuid.uuid4().hex}", socket=str(path))

    @staticmethod
    def plan(generator):
        operations = ["merge", "replace"] * 2 + ["remove", "create", "delete"]

        # The protocol folds the edits into one, so they must not overwrite each other.
        while True:
            edits = generator.edits(operations)
            pairs = itertools.permutations(edits, 2)
            if generator.is_duel or not any(overlap(*pair) for pair in pairs):
                return generator.padded(edits)

    @staticmethod
    def meaning(edit):
        if edit.operation == "remove":
            return [*require_entries(edit.path[:-1]), edit]

        return [edit]

    def send(self, edits):
        try:
            self.application.edit(*map(encode, edits))
        except quorate.AgentError as error:
            raise failure(error.data.get("tag"), error.data.get("app-tag"), error) from None

    def close(self):
        self.application.stop()


def overlap(one, other):
    """Returns whether the second edit lies in the target or in the list entry of the first."""
    outer = one.path[:3]
    return other.path[: len(outer)] == outer


def encode(edit):
    fields = {"path": formats.xpath(edit.path), "op": edit.operation}
    if edit.value is not None:
        fields["value"] = formats.to_json(edit.path, edit.value)

    return fields
