"""Values of Python's own types, and odd values from hardware, on their way through the libraries."""

import base64
import contextlib
import json
import math
import runpy
import subprocess
import threading
import time
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from ipaddress import ip_address, ip_interface, ip_network
from pathlib import Path
from types import SimpleNamespace

import pytest
import quorate
from quorate_pytest import TIMEOUT_S, Mock, wait_until
from test_generate import CFLAGS, Project

HERE = Path(__file__).parent
STATUS = "/meter:status"

# A leaf, the value that a program gives, and the one that clients get.
EXACT = [
    ("raw", b"eth0", "ZXRoMA=="),
    ("raw", bytearray(b"\0\xff"), "AP8="),
    ("raw", memoryview(b"\0\xff"), "AP8="),
    ("raw", b"<a/>", "PGEvPg=="),
    ("raw", b"", ""),
    ("text", "FINISAR ä".encode(), "FINISAR ä"),
    ("count", b"42", "42"),
    ("power", Decimal("12.500"), "12.5"),
    ("count", Decimal("1E+3"), "1000"),
    ("time", datetime(2026, 5, 4, 3, 2, 1, tzinfo=UTC), "2026-05-04T03:02:01+00:00"),
    ("address", ip_address("2001:db8::1"), "2001:db8::1"),
    ("prefix", ip_network("10.0.0.0/8"), "10.0.0.0/8"),
    ("text", 'NaN " \\ud800 😀', 'NaN " \\ud800 😀'),
]
# Configuration refuses these.
ODD = [
    ("power", -3.0103, "-3.01"),
    ("power", Decimal(2) / 3, "0.67"),
    ("power", math.nan, None),
    ("power", -math.inf, None),
    ("power", Decimal("NaN"), None),
    ("count", math.inf, None),
    ("text", "a\0\x1b", "a\ufffd\ufffd"),
    ("text", b"\\\xff".decode(errors="surrogateescape"), "\\\ufffd"),
    ("text", b"a\xff\0", "a\ufffd\ufffd"),
    ("text", "\ud83d😀", "\ufffd😀"),
]


@pytest.fixture(scope="module")
def device():
    with Mock(HERE / "meter") as mock:
        yield mock.members[0]


@pytest.fixture(scope="module")
def meter(tmp_path_factory):
    """The generated code."""
    folder = tmp_path_factory.mktemp("generated")
    Project("python", folder).generate(HERE / "meter", "--name", "meter")
    return SimpleNamespace(**runpy.run_path(str(folder / "meter.py")))


def application(device, **options):
    return quorate.Application("meter", socket=device.socket, **options)


@contextlib.contextmanager
def running(device, app):
    is_connected = threading.Event()
    app.connected(is_connected.set)
    threading.Thread(target=app.run, daemon=True).start()
    try:
        assert is_connected.wait(TIMEOUT_S)
        yield
    finally:
        app.stop()
        wait_until(lambda: not is_attached(device), timeout_s=TIMEOUT_S)


def is_attached(device):
    listed = device.status().get("application", [])
    return any(one["name"] == "meter" and one["presence"] == "present" for one in listed)


def provided(device, path, state, read=None, **options):
    app = application(device)
    app.provide(path, **options)(lambda *_: state)
    with running(device, app):
        return device.get(read or path)


def pushed(device, path, state, read=None):
    app = application(device, states=[STATUS])
    with running(device, app):
        app.push(path, state)
        return device.get(read or path)


def with_neighbour(leaf, value):
    """Returns the leaf, unless it has no value, together with another one that must survive."""
    return {"address": "192.0.2.1"} | ({} if value is None else {leaf: value})


@pytest.mark.parametrize(("leaf", "given", "expected"), EXACT + ODD, ids=ascii)
def test_state_events_and_output_take_a_value(device, leaf, given, expected):
    given, expected = with_neighbour(leaf, given), with_neighbour(leaf, expected)
    assert provided(device, STATUS, given) == expected
    assert pushed(device, STATUS, given) == expected

    app = application(device, replicated_states=[STATUS])
    app.operation("/meter:measure")(lambda keys, input: given)
    with running(device, app):
        assert device.call("/meter:measure") == expected
        app.notify({"meter:measured": given})
        assert device.event("meter:measured") == expected

        app.push(STATUS, given)
        replicated = device.get(STATUS)
        app.push(STATUS, None)
        assert replicated == expected


@pytest.mark.parametrize(("leaf", "given", "expected"), EXACT, ids=ascii)
@pytest.mark.parametrize("way", [provided, pushed])
def test_a_leaf_takes_a_value_at_its_own_path(device, way, leaf, given, expected):
    assert way(device, f"{STATUS}/{leaf}", given) == expected


@pytest.mark.parametrize(("leaf", "given", "expected"), EXACT, ids=ascii)
def test_configuration_takes_an_exact_value(device, leaf, given, expected):
    device.edit("/meter:settings", {leaf: given}, "replace")
    assert device.get("/meter:settings", "running") == {leaf: expected}


@pytest.mark.parametrize(("leaf", "given", "_"), ODD, ids=ascii)
def test_configuration_refuses_an_odd_value(device, leaf, given, _):
    with pytest.raises(quorate.AgentError):
        device.edit("/meter:settings", {leaf: given})


def test_an_amendment_takes_bytes(device):
    app = application(device)
    edit = {"path": "/meter:settings/raw", "value": b"eth0"}
    app.amend("/meter:settings", "entries")(lambda before, after: edit)
    with running(device, app):
        device.edit("/meter:settings/text", "amended")
        assert device.get("/meter:settings/raw", "running") == "ZXRoMA=="
        app.withdraw()


@pytest.mark.parametrize("way", [provided, pushed])
def test_bytes_are_xml_only_for_the_node_that_they_begin_with(device, way):
    status = b'<m:status xmlns:m="urn:meter"><m:text>a</m:text></m:status>'
    prolog = b"<?xml version='1.0'?>\n<!-- <a-b> -->"
    assert way(device, STATUS, prolog + status) == {"text": "a"}
    assert way(device, STATUS, {"raw": status}) == {"raw": base64.b64encode(status).decode()}

    entry = b'<neighbour xmlns="urn:meter"><id>AA==</id></neighbour>'
    for state in entry, [entry]:
        assert way(device, f"{STATUS}/neighbour", state) == [{"id": "AA=="}]
    assert way(device, f"{STATUS}/frames", [b"eth0", b"<a/>"]) == ["ZXRoMA==", "PGEvPg=="]
    assert way(device, f"{STATUS}/raw", bytearray(b"<raw/>")) == "PHJhdy8+"


def test_bytes_work_inside_of_lists_and_as_an_event(device):
    reading = f"{STATUS}/channel/reading"
    for path, value, expected in [
        (reading, b'<reading xmlns="urn:meter"><text>a</text></reading>', {"text": "a"}),
        (f"{reading}/raw", b"eth0", {"raw": "ZXRoMA=="}),
    ]:
        rows = [{"keys": {"frequency": Decimal("1.5")}, "value": value}]
        assert provided(device, path, rows, STATUS)["channel"][0]["reading"] == expected

    path = f"{STATUS}/neighbour[id='{quorate.yang_text(bytes([255, 255]))}']"
    entry = b'<neighbour xmlns="urn:meter"><id>//8=</id></neighbour>'
    assert pushed(device, path, entry) == {"id": "//8="}

    device.client.notify(b'<measured xmlns="urn:meter"><text>a</text></measured>')
    assert device.event("meter:measured") == {"text": "a"}


def test_a_time_without_a_zone_is_local(monkeypatch, request):
    request.addfinalizer(time.tzset)
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "EAST-2")
        time.tzset()
        naive = datetime.fromisoformat("2026-05-04T03:02:01")
        assert quorate.yang_text(naive) == "2026-05-04T03:02:01+02:00"


def test_other_values_have_their_text():
    odd_zone = timezone(timedelta(seconds=30))
    for value, text in [
        (datetime(2026, 5, 4, 3, 2, 31, tzinfo=odd_zone), "2026-05-04T03:02:01+00:00"),
        (datetime(1, 1, 1, tzinfo=odd_zone), "0001-01-01T00:00:00+00:00:30"),
        (date(2026, 5, 4), "2026-05-04"),
        (ip_interface("192.0.2.1/24"), "192.0.2.1/24"),
        (1e-7, "0.0000001"),
        (Decimal("-Infinity"), "-INF"),
        (Decimal("-sNaN"), "NaN"),
        (True, "true"),
    ]:
        assert quorate.yang_text(value) == text
    with pytest.raises(TypeError, match="timedelta"):
        quorate.yang_text(timedelta(1))


def test_generated_python_leaves_the_rounding_to_the_agent(device, meter):
    def channel(frequency, **reading):
        return meter.Channel(frequency=Decimal(frequency), reading=meter.Reading(**reading))

    channels = [
        channel("1.0", power=Decimal("-3.0103"), raw=b"eth0"),
        channel("2.0", power=Decimal("-Infinity"), count=math.nan, text="dark"),
        channel("3.0", power=Decimal("1E+30"), text="bright"),
        channel("4.01", text="its key has too many digits"),
    ]
    assert json.dumps(channels[1].to_json(), allow_nan=False)

    app = application(device)
    meter.CHANNEL.provide(app)(lambda: channels)
    with running(device, app):
        assert device.get(f"{STATUS}/channel") == [
            {"frequency": "1.0", "reading": {"power": "-3.01", "raw": "ZXRoMA=="}},
            {"frequency": "2.0", "reading": {"text": "dark"}},
            {"frequency": "3.0", "reading": {"text": "bright"}},
        ]


def test_odd_values_in_c_cost_at_most_their_leaf(tmp_path):
    library = HERE.parents[1] / "tools/clients/c"
    sources = [HERE / "programs/values.c", library / "quorate.c"]
    subprocess.run(["cc", *CFLAGS.split(), "-I", library, *sources], cwd=tmp_path, check=True)

    with Mock(HERE / "meter") as mock:
        (device,) = mock.members
        device.start(tmp_path / "a.out")

        text = {"text": 'a\ufffd\ufffd"\\'}
        numbers = [{"power": "-3.01", "count": "3"}, {"power": "0.0", "count": "0"}, *[{}] * 5]
        assert device.get(f"{STATUS}/channel") == [
            {"frequency": f"{at}.1", "reading": text | own} for at, own in enumerate(numbers)
        ]

        assert device.call("/meter:measure") == {"count": "7"}
        assert device.event("meter:measured") == {"text": 'a\ufffd\ufffd\n"nan"'}
        assert device.get(f"{STATUS}/text") == 'a\ufffd\ufffd\n"nan"'
