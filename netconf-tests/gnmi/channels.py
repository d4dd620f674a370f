"""Uses one channel for many calls or long messages. Arguments: PASSWORD ADDRESS AUTHORITY CASE"""

import json
import sys

import grpc
from client import Client, changes, parse_path

ON_CHANGE = {"subscribe": {"subscription": [{"path": parse_path("/box"), "mode": "ON_CHANGE"}]}}


def connect(compression=None):
    client = Client()
    client.connect(*sys.argv[2:4], compression=compression)
    client.user("boss")
    return client


def refusal(call):
    try:
        call()
    except grpc.RpcError as error:
        return f"{error.code().name} {error.details()}"
    raise AssertionError("the call has succeeded")


def stream(client):
    call = client.call("Subscribe", iter([ON_CHANGE]))
    assert next(call).sync_response
    return call


def many_streams(client):
    streams = [stream(client) for _ in range(224)]
    assert refusal(lambda: stream(client)).startswith("RESOURCE_EXHAUSTED")

    client.set("update", "/box/text", "new")
    for call in streams:
        assert changes(next(call).update) == [("/box/text", 'json:"new"')]


def ended_calls(_):
    """The user can have 22 sessions."""
    clients = [connect() for _ in range(5)]
    for client in clients:
        calls = []
        for _ in range(10):
            client.subscribe("poll", "/box")
            calls.append((client.requests, client.stream))
        for requests, call in calls:
            requests.put(None)
            assert not list(call)


def set_ports(client, numbers, note):
    """Returns the ports as JSON, and their leafs."""
    ports, leafs = [], {}
    for name in (f"p{number:04}" for number in numbers):
        config = {"name": name, "mtu": 1500, "note": note, "tag": ["z", "a"]}
        ports.append({"name": name, "config": config})
        values = {"name": name, "config/name": name, "config/mtu": "1500", "config/note": note}
        for leaf, value in (values | {"config/tag": "list:z,a"}).items():
            leafs[f"/ports/port[name={name}]/{leaf}"] = value
    client.set("replace", "/ports", "json:" + json.dumps({"port": ports}))
    return ports, leafs


def long_reads(client):
    ports, leafs = set_ports(client, range(600), "é" * 50)
    for encoding, name in [("json", "port"), ("json_ietf", "openconfig-lab:port")]:
        first, short, again = client.notifications(
            ["/ports", "@p0000/name", "/ports"], encoding=encoding
        )
        values = [getattr(one.update[0].val, encoding + "_val") for one in (first, short, again)]
        assert list(map(json.loads, values)) == [{name: ports}, "p0000", {name: ports}]

    assert sorted(changes(client.notifications(["/ports"])[0])) == sorted(leafs.items())
    assert len(client.subscribe("once", "/ports")) == len(leafs) + 1
    assert client.data == leafs


def long_changes(client):
    client.subscribe("on_change", "/ports")
    before = {}
    # Up to 1,024 changed entries are found in another way than more.
    for numbers, note in [
        (range(300), "a"),
        (range(9, 310), "b" * 200),
        (range(1400), "c"),
        (range(0, 1400, 9), "d"),
    ]:
        _, after = set_ports(client, numbers, note)
        missing = after.items() - before.items()
        missing |= {(path.partition("]")[0] + "]", None) for path in before.keys() - after.keys()}
        while missing:
            for change in changes(next(client.stream).update):
                missing.remove(change)
        before = after


def gzip(_):
    """grpcio compresses only what becomes shorter. The memory for messages is 4 MiB."""
    client = connect(grpc.Compression.Gzip)
    text = "x" * 300_000
    client.set("update", "/box/text", text)
    assert client.get("/box/text", target="t" * 200)[1] == f"/box/text={text}"
    assert client.subscribe("once", "/box/text", target="t" * 200)[1] == f"/box/text={text}"

    for call in [
        lambda: client.get("/box", target=text * 4),
        lambda: client.subscribe("once", "/box", target=text * 4),
        lambda: client.set("update", "/box/text", text * 20),
    ]:
        answer = refusal(call)
        assert answer.startswith("RESOURCE_EXHAUSTED"), answer
        assert "unpacked" in answer or "decompress" in answer, answer

    client.user("guest")
    assert refusal(lambda: client.set("update", "/box/text", text * 20)).startswith("PERMISSION")


globals()[sys.argv[4]](connect())
