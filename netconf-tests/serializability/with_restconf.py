"""Clients for plain RESTCONF and for YANG Patch."""

import base64
import http.client
import json
import ssl

import formats
from client import PASSWORD, PATIENCE_S, Client, Unmet, failure, require_entries

import model
from model import Edit

RUNNING = "/restconf/ds/ietf-datastores:running"
LOGIN = "Basic " + base64.b64encode(f"admin:{PASSWORD}".encode()).decode()
METHODS = {"merge": "PATCH", "replace": "PUT", "create": "POST", "delete": "DELETE"}


class Https(Client):
    def __init__(self, member):
        context = ssl.create_default_context(cafile=member.certificate)
        self.connection = http.client.HTTPSConnection(
            "127.0.0.1", member.https_port, context=context, timeout=PATIENCE_S
        )
        self.connection.connect()

    def request(self, method, uri, body=None, media="yang-data"):
        headers = {"Authorization": LOGIN, "Content-Type": f"application/{media}+json"}
        try:
            self.connection.request(method, RUNNING + uri, body and json.dumps(body), headers)
            response = self.connection.getresponse()
            reply = json.loads(response.read() or "{}")
        except http.client.IncompleteRead as error:
            raise ConnectionError("the reply is incomplete") from error

        if response.status == 404:
            raise Unmet(reply)
        if response.status < 300:
            return reply

        error = first_error(reply)
        tags = (error["error-tag"], error.get("error-app-tag"))

        # RFC 8040, 4.4.1 has this tag for a resource that exists.
        if method == "POST" and tags == ("resource-denied", None):
            raise Unmet(reply)

        raise failure(*tags, error.get("error-message"))

    def read(self):
        reply = self.request("GET", "")

        data = formats.from_json(reply["ietf-restconf:data"])
        return model.result(data, [Edit("remove", ("barrier",))])


class Restconf(Https):
    @staticmethod
    def plan(generator):
        if generator.random.random() < 0.1:
            return [generator.replace_all()]

        return [generator.edit(generator.random.choice(list(METHODS)))]

    @staticmethod
    def meaning(edit):
        if edit.operation == "merge" and isinstance(edit.value, str):
            return [Edit("require", edit.path), edit]
        if edit.operation == "merge":
            return [*require_entries(edit.path), edit]
        if edit.operation == "create":
            return [*require_entries(edit.path[:-1]), edit]

        return [edit]

    def send(self, edits):
        [edit] = edits

        uri = formats.uri(edit.path)
        if edit.operation == "create":
            uri = uri.rpartition("/")[0]

        body = edit.value and formats.resource(edit.path, edit.value)
        self.request(METHODS[edit.operation], uri, body)


class YangPatch(Https):
    @staticmethod
    def plan(generator):
        operations = ["merge", "replace", "remove"] * 2 + ["create", "delete", "insert", "move"]
        return generator.padded(generator.edits(operations))

    def send(self, edits):
        encoded = [patch_edit(number, edit) for number, edit in enumerate(edits)]
        body = {"ietf-yang-patch:yang-patch": {"patch-id": "race", "edit": encoded}}
        self.request("PATCH", "", body, "yang-patch")


def patch_edit(number, edit):
    fields = {
        "edit-id": str(number),
        "operation": edit.operation,
        "target": formats.uri(edit.path),
        "where": edit.where,
        "point": edit.point and formats.uri((*edit.path[:-1], edit.point)),
        "value": edit.value and formats.resource(edit.path, edit.value),
    }
    return {name: value for name, value in fields.items() if value}


def first_error(reply):
    status = reply.get("ietf-yang-patch:yang-patch-status")
    if status is None:
        return reply["ietf-restconf:errors"]["error"][0]

    failed = status if "errors" in status else status["edit-status"]["edit"][-1]
    return failed["errors"]["error"][0]
