"""Clients for gNMI Set."""

import json

import formats
import grpc
from client import PASSWORD, PATIENCE_S, Client, Refused, Unknown
from generator import PATHS
from pygnmi.spec.v080 import gnmi_pb2, gnmi_pb2_grpc

import model

ORDER = ["remove", "replace", "merge"]
# A new channel must not inherit the delay with which an old one reconnects.
OPTIONS = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]


class Gnmi(Client):
    user = "admin"

    def __init__(self, member):
        self.member = member

        credentials = grpc.ssl_channel_credentials(member.certificate.read_bytes())
        self.connection = grpc.secure_channel(
            f"127.0.0.1:{member.https_port}", credentials, OPTIONS
        )
        self.stub = gnmi_pb2_grpc.gNMIStub(self.connection)

    @staticmethod
    def plan(generator):
        edits = [with_wildcards(it, generator.random) for it in generator.edits(ORDER, PATHS)]
        if generator.random.random() < 0.1:
            edits.insert(0, generator.replace_all())

        edits.sort(key=lambda edit: ORDER.index(edit.operation))
        return generator.padded(edits)

    def send(self, edits):
        login = [("username", self.user), ("password", PASSWORD)]
        try:
            self.stub.Set(set_request(edits), metadata=login, timeout=PATIENCE_S)
        except grpc.RpcError as error:
            raise self.failure(error.code().name, error.details()) from None

    def failure(self, status, message):
        text = f"{status}: {message}"

        # gRPC also reports a broken connection as UNAVAILABLE.
        if status == "UNKNOWN" or (status == "UNAVAILABLE" and self.member.is_killed):
            return Unknown(text)
        if status in ("ABORTED", "FAILED_PRECONDITION", "UNAVAILABLE"):
            return Refused(text)

        return AssertionError(text)


class RestrictedGnmi(Gnmi):
    user = "restricted"

    @staticmethod
    def plan(generator):
        return [generator.override()]


def with_wildcards(edit, random):
    if edit.operation != "remove":
        return edit

    steps = [
        "*" if model.is_list(edit.path[:index]) and random.random() < 0.4 else step
        for index, step in enumerate(edit.path)
    ]
    return edit._replace(path=tuple(steps))


def set_request(edits):
    request = gnmi_pb2.SetRequest()
    for edit in edits:
        path = gnmi_pb2.Path()
        for name, key in formats.elements(edit.path):
            path.elem.add(name=name, key={"name": key} if key else {})

        if edit.operation == "remove":
            request.delete.append(path)
        else:
            value = json.dumps(formats.to_json(edit.path, edit.value))
            updates = request.update if edit.operation == "merge" else request.replace
            updates.add(path=path, val={"json_ietf_val": value.encode()})

    return request
