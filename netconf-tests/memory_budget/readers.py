"""Reads that copy a whole list, through each front end. Each returns its text, or raises `Failed`."""

import json
import socket
import subprocess

from cards import INTERFACES, Failed
from pygnmi.client import gNMIclient, gNMIException

READER, PASSWORD = "reader", "secret"
LIST = "ietf-interfaces:interfaces/interface"


def restconf(card, query):
    url = f"https://127.0.0.1:{card.http_port}/restconf/data/{LIST}?{query}"
    command = ["curl", "-skS", "--fail-with-body", "-u", f"{READER}:{PASSWORD}", url]
    done = subprocess.run(command, check=False, capture_output=True, text=True)
    if done.returncode != 0:
        raise Failed(done.stdout[-500:] + done.stderr)
    return done.stdout


def page(card):
    return restconf(card, "limit=60000")


def sorted_page(card):
    return restconf(card, "limit=60000&order=natural&sublist-limit=1")


def page_of_fields(card):
    return restconf(card, "limit=60000&fields=description")


def command_line(card, line):
    done = card.run("cli", line)
    if done.returncode != 0:
        raise Failed(done.stderr)
    return done.stdout


def table(card):
    return command_line(card, "show configuration interfaces | display table description")


def operational(card):
    return command_line(card, "show operational interfaces")


def xpath(card):
    select = f'xmlns:i="{INTERFACES}" select="/i:interfaces/i:interface/i:description"'
    return card.call(f'<get><filter type="xpath" {select}/></get>').decode()


def gnmi(card):
    login = {"username": READER, "password": PASSWORD, "path_cert": str(card.data / "https.crt")}
    options = [("grpc.max_receive_message_length", 2**27)]
    try:
        with gNMIclient(("127.0.0.1", card.http_port), grpc_options=options, **login) as client:
            return str(client.get(path=[f"/{LIST}[name=*]/description"], encoding="json_ietf"))
    except gNMIException as error:
        raise Failed(str(error)) from error


def application(card):
    requests = [
        ("attach", {"protocol": 3, "application": "reader"}),
        ("get", {"path": f"/{LIST}/description"}),
    ]
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(str(card.applications))
        lines = connection.makefile()
        for method, params in requests:
            request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
            connection.sendall(json.dumps(request).encode() + b"\n")
            if '"result"' not in (answer := lines.readline())[:100]:
                raise Failed(answer[:500] or "no answer")
    return answer


READS = [page, sorted_page, page_of_fields, table, operational, xpath, gnmi, application]
