"""NETCONF clients on the local socket. ncclient polls, which is too slow for a race."""

import socket
import time
from xml.etree import ElementTree

import formats
from client import PATIENCE_S, PAUSE_S, Client, failure
from formats import BASE

import model
from model import Edit

END = b"]]>]]>"


class Netconf(Client):
    capabilities = ("base:1.0",)

    def __init__(self, member):
        self.connection = socket.socket(socket.AF_UNIX)
        self.connection.settimeout(PATIENCE_S)
        self.connection.connect(str(member.socket))

        announced = "".join(
            f"<capability>urn:ietf:params:netconf:{it}</capability>" for it in self.capabilities
        )
        self.exchange(f'<hello xmlns="{BASE}"><capabilities>{announced}</capabilities></hello>')

    @staticmethod
    def meaning(edit):
        # The default operation merges the entries above a node, also above a removed one.
        parents = [Edit("merge", path, {}) for path in model.entries_in(edit.path[:-1])]
        return [*parents, edit]

    def exchange(self, message):
        self.connection.sendall(message.encode() + END)

        reply = b""
        while not reply.endswith(END):
            received = self.connection.recv(1 << 16)
            if not received:
                raise ConnectionError("the agent has closed the session")
            reply += received

        return ElementTree.fromstring(reply.removesuffix(END).strip())

    def call(self, operation):
        reply = self.exchange(f'<rpc message-id="1" xmlns="{BASE}">{operation}</rpc>')

        if reply.find("{*}rpc-error") is not None:
            fields = ("error-tag", "error-app-tag", "error-message")
            raise failure(*(reply.findtext(".//{*}" + field) for field in fields))

        return reply

    def edit(self, target, edits):
        data = {}
        for edit in edits:
            model.merge(data, model.nested(edit.path, edit.value))

        config = formats.to_xml((), data, {edit.path: edit.operation for edit in edits})
        self.call(f"<edit-config><target><{target}/></target>{config}</edit-config>")


class EditRunning(Netconf):
    @staticmethod
    def plan(generator):
        # One XML tree cannot have overlapping edits, or both cases of a choice.
        edits = []
        for edit in generator.edits(["merge", "merge", "replace", "remove", "create", "delete"]):
            if not any(overlap(edit.path[:3], other.path[:3]) for other in edits):
                edits.append(edit)

        return edits

    def send(self, edits):
        self.edit("running", edits)


class CopyConfig(Netconf):
    @staticmethod
    def plan(generator):
        return [generator.replace_all()]

    def send(self, edits):
        source = formats.to_xml((), edits[0].value, {})
        self.call(
            f"<copy-config><target><running/></target><source>{source}</source></copy-config>"
        )


class Candidate(Netconf):
    needs_discard = False

    @staticmethod
    def plan(generator):
        return generator.edits(["merge", "merge", "replace", "remove"])

    def send(self, edits):
        if self.needs_discard:
            self.call("<discard-changes/>")

        self.needs_discard = True
        for edit in edits:
            self.edit("candidate", [edit])
            time.sleep(PAUSE_S)

        self.call("<commit/>")
        self.needs_discard = False


class PrivateCandidate(Candidate):
    capabilities = ("base:1.0", "capability:private-candidate:1.0")


class SharedCandidate(Candidate):
    has_lock = False

    def send(self, edits):
        # The unlock waits until now, so that its error cannot hide the outcome of a commit.
        if self.has_lock:
            self.call("<unlock><target><candidate/></target></unlock>")
            self.has_lock = False

        self.call("<lock><target><candidate/></target></lock>")
        self.has_lock = True

        super().send(edits)


def overlap(one, other):
    return one[: len(other)] == other[: len(one)]
