"""Uses each call of pygnmi. Arguments: ADDRESS CERTIFICATE PASSWORD"""

import sys

from pygnmi.client import gNMIclient

PATIENCE_S = 100
PORT = "openconfig-lab:ports/port[name=eth1/1]"
MTU = "ports/port[name=eth1/1]/config/mtu"


def connect(**trust):
    host, port = sys.argv[1].split(":")
    login = {"username": "boss", "password": sys.argv[3]}
    return gNMIclient(target=(host, int(port)), gnmi_timeout=PATIENCE_S, **login, **trust)


def check(notification, mtu):
    assert notification["update"] == [{"path": MTU, "val": mtu}], notification


with connect(skip_verify=True) as client:
    assert client.capabilities()["gnmi_version"] == "0.10.0"

with connect(path_cert=sys.argv[2]) as client:
    client.set(update=[(PORT, {"config": {"name": "eth1/1", "mtu": 9000}})])
    for encoding in ("json", "json_ietf"):
        data = client.get(path=[PORT], encoding=encoding)["notification"][0]["update"][0]["val"]
        client.set(replace=[(PORT, data)], encoding=encoding)
    for encoding in (None, "json", "json_ietf", "proto"):
        check(client.get(path=[MTU], encoding=encoding)["notification"][0], 9000)
    paths = [{"path": MTU, "mode": "target_defined"}]
    for mode in ("once", "poll", "stream"):
        stream = client.subscribe2({"mode": mode, "subscription": paths})
        check(stream.get_update(PATIENCE_S)["update"], 9000)
    client.set(delete=[MTU])
    check(stream.get_update(PATIENCE_S)["update"], 1500)
