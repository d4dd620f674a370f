"""The part of tools/bench that sends the deepest and the costliest inputs to an agent in 64 MiB.

Each input goes through every front end that takes it, while another session reads. A wire test sends the same inputs.
"""

import contextlib
import dataclasses
import functools
import http.client
import json
import pathlib
import re
import socket
import ssl
import subprocess
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator

from bench_members import COMMAND_TIMEOUT_S, Agent
from bench_netconf import PARTIAL_LOCK, Session
from bench_restconf import RestconfClient, output
from bench_rows import Failed, Rows
from bench_subscribers import (
    ACK,
    DATA,
    ELEM_NAME,
    END_STREAM,
    FRAME_HEAD_BYTES,
    HEADERS,
    PATH_ELEM,
    PROTO,
    SETTINGS,
    SUBSCRIPTIONS,
    GnmiCall,
    Receiver,
    field,
    message,
)

# The containers of the model. A message has 250 levels, and needs the others for the request and the leaf.
LEVELS = 245
# A subscription takes a filter of 16 KiB, and a URI needs up to three bytes for a character.
FILTER_BYTES = 10_000
# The numbers of the fields and values in gnmi.proto.
GET_PATH, GET_ENCODING, JSON_IETF = 2, 5, 4
SET_UPDATE, UPDATE_PATH, UPDATE_VALUE = 4, 1, 3
VALUE_LEAF_LIST, VALUE_JSON_IETF, ARRAY_ELEMENT = 8, 11, 1
FRAME_BYTES = 16 << 10
MODEL = f"""module deep {{ yang-version 1.1; namespace urn:deep; prefix d;
  container flat {{ anydata any; leaf text {{ type string; }} leaf-list word {{ type string {{ pattern '\\w{{1,2000}}[é-ü]'; }} }} }}
  {"container c { " * LEVELS} leaf x {{ type string; }} {"}" * LEVELS} }}"""
SHORT_READ = '<get-config><source><running/></source><filter><routes xmlns="urn:bench:routes"/></filter></get-config>'


@dataclasses.dataclass(frozen=True)
class Input:
    """A request, and a pattern for its answer."""

    name: str
    send: Callable[[], str]
    expected: str

    def check(self) -> None:
        answer = self.send()
        if not re.search(self.expected, answer):
            raise Failed(f"the answer lacks {self.expected}: {answer[:300]} ... {answer[-300:]}")


class SmallAgent(Agent):
    """An agent in 64 MiB with a deep model. Each method for a front end returns the answer as text."""

    def __init__(self, program: pathlib.Path, directory: pathlib.Path) -> None:
        super().__init__(program, directory)
        output("ssh-keygen", "-q", "-N", "", "-t", "ed25519", "-f", str(directory / "key"))
        self.write_configuration(directory / "key")
        self.http = RestconfClient(self)

        file = directory / "quorate.toml"
        file.write_text("memory-mib = 64\n" + file.read_text())
        (directory / "yang").mkdir()
        (directory / "yang/deep.yang").write_text(MODEL)

    def spawn(self, command: list[object], settings: dict[str, str] | None = None) -> None:
        super().spawn(
            [*command, "--yang-dir", self.directory / "yang", "--module", "deep"], settings
        )

    def netconf(self, operation: str) -> str:
        session = Session.local(self)
        with session.connection:
            return session.request(operation, "rpc-reply").string

    def edit(self, content: str) -> str:
        return self.netconf(
            f"<edit-config><target><running/></target><config>{content}</config></edit-config>"
        )

    def get(self, expression: str) -> str:
        return self.netconf(f'<get><filter type="xpath" select="{expression}"/></get>')

    def lock(self, expression: str) -> str:
        return self.netconf(
            f'<partial-lock xmlns="{PARTIAL_LOCK}"><select>{expression}</select></partial-lock>'
        )

    def subscribe(self, expression: str) -> str:
        return self.netconf(
            f'<establish-subscription xmlns="{SUBSCRIPTIONS}" xmlns:yp="urn:ietf:params:xml:ns:yang:ietf-yang-push">'
            '<yp:datastore xmlns:ds="urn:ietf:params:xml:ns:yang:ietf-datastores">ds:running</yp:datastore>'
            f"<yp:datastore-xpath-filter>{expression}</yp:datastore-xpath-filter><yp:on-change/></establish-subscription>"
        )

    def restconf(self, method: str, path: str, body: str | None = None) -> str:
        context = ssl.create_default_context(cafile=self.directory / "data/https.crt")
        connection = http.client.HTTPSConnection(
            self.http.address, context=context, timeout=COMMAND_TIMEOUT_S
        )
        headers = {
            "authorization": f"Basic {self.http.login}",
            "content-type": "application/yang-data+json",
        }

        with contextlib.closing(connection):
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            is_stream = response.getheader("content-type", "").startswith("text/event-stream")
            return f"{response.status} {'' if is_stream else response.read().decode()}"

    def stream(self, expression: str) -> str:
        return self.restconf(
            "GET", f"/restconf/streams/NETCONF/json?filter={urllib.parse.quote(expression)}"
        )

    def application(self, method: str, parameters: str) -> str:
        attach = {"protocol": 3, "application": "inputs"}
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(COMMAND_TIMEOUT_S)
            connection.connect(str(self.applications))
            lines = connection.makefile()

            for name, text in (("attach", json.dumps(attach)), (method, parameters)):
                connection.sendall(
                    f'{{"jsonrpc":"2.0","id":1,"method":"{name}","params":{text}}}\n'.encode()
                )
                answer = next((line for line in lines if '"id"' in line), "")
            return answer

    def read(self, expression: str) -> str:
        return self.application("get", json.dumps({"datastore": "running", "xpath": expression}))

    def cli(self, lines: str) -> str:
        command = [str(self.program), "cli", "--socket", str(self.socket)]
        done = subprocess.run(
            command,
            input=lines + "\n",
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
        return f"{done.returncode} {done.stdout}{done.stderr}"

    def gnmi(self, method: str, fields: bytes) -> str:
        """Returns the response, or "refused" if the call ends without one."""
        with contextlib.closing(WholeCall(self.http, method, message(fields))) as call:
            return call.response().decode(errors="replace") or "refused"


class WholeCall(GnmiCall):
    """A call with one request, of up to the 64 KiB of the first window, and one response."""

    def send(self, kind: int, payload: bytes, flags: int = 0) -> None:
        while len(payload) > FRAME_BYTES:
            super().send(kind, payload[:FRAME_BYTES])
            payload = payload[FRAME_BYTES:]
        super().send(kind, payload, flags)

    def response(self) -> bytes:
        data = b""
        while True:
            while len(self.frames) < (
                end := FRAME_HEAD_BYTES + int.from_bytes(self.frames[:3], "big")
            ):
                self.frames += Receiver.receive(self)

            kind, flags = self.frames[3:5]
            payload, self.frames = self.frames[FRAME_HEAD_BYTES:end], self.frames[end:]
            if kind == DATA:
                data += payload
            elif kind == SETTINGS and not flags & ACK:
                self.send(SETTINGS, b"", ACK)
            elif kind == HEADERS and flags & END_STREAM:
                return data


@contextlib.contextmanager
def small_agent(program: pathlib.Path, directory: pathlib.Path) -> Iterator[SmallAgent]:
    agent = SmallAgent(program, directory)
    try:
        agent.start()
        lines = ("NETCONF is open", "listening for HTTPS")
        agent.wait_until("open", lambda: all(line in agent.log.read_text() for line in lines))
        yield agent
    finally:
        agent.stop()


def xml_of(levels: int) -> str:
    return f'<c xmlns="urn:deep">{"<c>" * (levels - 1)}<x>bottom</x>{"</c>" * levels}'


def json_of(levels: int) -> str:
    return '{"deep:c":' + '{"c":' * (levels - 1) + '{"x":"bottom"}' + "}" * levels


def path_of(names: list[str]) -> bytes:
    return b"".join(field(PATH_ELEM, field(ELEM_NAME, name.encode())) for name in names)


def netconf_inputs(agent: SmallAgent) -> Iterator[Input]:
    """The first ones store the data that the inputs of all front ends read."""
    words = "".join(f"<word>{number}é</word>" for number in range(1500))
    rule = (
        '<nacm xmlns="urn:ietf:params:xml:ns:yang:ietf-netconf-acm"><rule-list><name>l</name><group>*</group>'
        '<rule><name>r</name><path xmlns:d="urn:deep">{}</path><action>permit</action></rule></rule-list></nacm>'
    )
    flat = '<flat xmlns="urn:deep">{}</flat>'
    for name, content, expected in (
        ("deepest data", xml_of(LEVELS), "<ok/>"),
        ("too deep data", xml_of(4000), "rpc-error"),
        ("deepest anydata", flat.format(f"<any>{xml_of(LEVELS - 2)}</any>"), "<ok/>"),
        ("long text", flat.format(f"<text>{'a' * 30_000}</text>"), "<ok/>"),
        ("values for a large pattern", flat.format(words), "<ok/>"),
        ("deepest access rule", rule.format("/d:c" * LEVELS), "<ok/>"),
        ("too deep access rule", rule.format("/d:c" * 7000), "rpc-error"),
    ):
        yield Input(f"NETCONF: {name}", functools.partial(agent.edit, content), expected)

    for name, content in (
        ("data", xml_of(LEVELS)),
        ("anydata", flat.format(f"<any>{xml_of(LEVELS - 2)}</any>")),
    ):
        read = functools.partial(agent.netconf, f"<get><filter>{content}</filter></get>")
        yield Input(f"NETCONF: deepest subtree filter in {name}", read, "bottom")

    subtractions = f"/flat[re-match('','{'[a-' * 21_000}')]"
    yield Input(
        "NETCONF: 21,000 subtractions", functools.partial(agent.get, subtractions), "too large"
    )


def filter_inputs(agent: SmallAgent) -> Iterator[Input]:
    def unmatched(pattern: str, text: str = "'-'") -> str:
        return f"[not(re-match({text},'{pattern}'))]"

    # A filter that is valid can still use up its time.
    answered = r'<data|<lock-id|</id>|^200|"result"|too-costly|resource-denied'
    refused = "the pattern|levels"
    many = "".join(unmatched(f"\\w{{99}}{number}") for number in range(FILTER_BYTES // 40))
    for name, predicates, expected in (
        ("deepest predicates", "[self::*" * 62 + "]" * 62, answered),
        ("predicates in the deepest data", "[/descendant::deep:x" * 31 + "]" * 31, answered),
        ("too deep predicates", "[a" * (FILTER_BYTES // 2), refused),
        (
            "deepest pattern",
            "[self::*" * 58 + unmatched("(a" * 80 + ")*" * 80) + "]" * 58,
            answered,
        ),
        ("too deep pattern", unmatched("[a-" * (FILTER_BYTES // 3)), refused),
        ("one pattern 20 times", unmatched("\\w{99}") * 20, answered),
        ("many large patterns", many, answered),
        ("most classes in a pattern", unmatched("[" + "\\w" * 1024 + "]"), answered),
        ("too many classes in a pattern", unmatched("\\w" * (FILTER_BYTES // 2)), refused),
        ("longest match", unmatched("[ab]*a[ab]{20000}b", "text"), answered),
        ("many wide steps", "[not(descendant::none)]" * (FILTER_BYTES // 23), answered),
    ):
        for front_end, send in (
            ("NETCONF", agent.get),
            ("partial lock", agent.lock),
            ("YANG push", agent.subscribe),
            ("RESTCONF stream", agent.stream),
            ("application", agent.read),
        ):
            yield Input(
                f"{front_end}: {name}", functools.partial(send, f"/deep:flat{predicates}"), expected
            )


def restconf_inputs(agent: SmallAgent) -> Iterator[Input]:
    arrays = '{"deep:flat":{"any":{"deep:c":' + "[" * 15_000 + "]" * 15_000 + "}}}"
    objects = f'{{"deep:flat":{{"any":{json_of(4000)}}}}}'
    for name, method, path, body, expected in (
        ("deepest data", "GET", "/deep:c", None, "bottom"),
        ("deepest anydata", "GET", "/deep:flat/any", None, "bottom"),
        ("deepest path", "GET", "/deep:c" + "/c" * (LEVELS - 1), None, "bottom"),
        ("too deep path", "GET", "/deep:c" + "/c" * 15_000, None, "^40"),
        (
            "deepest fields",
            "GET",
            "/deep:c?fields=" + "c(" * (LEVELS - 1) + "x" + ")" * (LEVELS - 1),
            None,
            "bottom",
        ),
        ("too deep fields", "GET", "/deep:c?fields=" + "c(" * 15_000, None, "^400"),
        ("deep body", "PUT", "/deep:c", json_of(LEVELS), "^204|recursion limit"),
        ("too deep body", "PUT", "/deep:c", json_of(4000), "^400"),
        ("too deep arrays in anydata", "PATCH", "/deep:flat", arrays, "^400"),
        ("too deep objects in anydata", "PATCH", "/deep:flat", objects, "^400"),
    ):
        send = functools.partial(agent.restconf, method, f"/restconf/data{path}", body)
        yield Input(f"RESTCONF: {name}", send, expected)


def gnmi_inputs(agent: SmallAgent) -> Iterator[Input]:
    for name, names, encoding, expected in (
        ("deepest data as JSON", ["deep:c"], JSON_IETF, "bottom"),
        ("deepest data as leafs", ["deep:c"], PROTO, "bottom"),
        ("deepest path", ["deep:c", *["c"] * (LEVELS - 1)], PROTO, "bottom"),
        ("too deep path", ["c"] * 5000, PROTO, "refused"),
        ("most wildcards", [*["..."] * 249, "x"], PROTO, "refused"),
    ):
        request = field(GET_PATH, path_of(names)) + field(GET_ENCODING, encoding)
        yield Input(f"gNMI: {name}", functools.partial(agent.gnmi, "Get", request), expected)

    lists = b""
    for _ in range(4000):
        lists = field(VALUE_LEAF_LIST, field(ARRAY_ELEMENT, lists))
    for name, value in (
        ("leaf-lists", lists),
        ("JSON", field(VALUE_JSON_IETF, json_of(4000).encode())),
    ):
        update = field(UPDATE_PATH, path_of(["deep:c"])) + field(UPDATE_VALUE, value)
        send = functools.partial(agent.gnmi, "Set", field(SET_UPDATE, update))
        yield Input(f"gNMI: too deep {name}", send, "refused")


def application_inputs(agent: SmallAgent) -> Iterator[Input]:
    for name, method, parameters, expected in (
        ("deepest data", "get", '{"datastore":"running","path":"/deep:c"}', "bottom"),
        (
            "too deep path",
            "get",
            f'{{"datastore":"running","path":"/deep:c{"/c" * 15_000}"}}',
            r'"data":\{\}',
        ),
        ("too deep parameters", "edit", f'{{"edits":{"[" * 15_000}{"]" * 15_000}}}', '"error"'),
    ):
        yield Input(
            f"application: {name}",
            functools.partial(agent.application, method, parameters),
            expected,
        )


def cli_inputs(agent: SmallAgent) -> Iterator[Input]:
    show = "show configuration c"
    for name, lines, expected in (
        ("deepest data", show, "bottom"),
        ("deepest data as commands", f"{show} | display set", "bottom"),
        ("deepest data as JSON", f"{show} | display json", "bottom"),
        (
            "deepest change",
            f"configure\nset{' c' * LEVELS} x changed\nshow | compare\ncommit",
            "(?s)^0.*changed",
        ),
        ("too deep path", show + " c" * 15_000, "^[1-9]"),
        ("deepest pattern", f'{show} | match "{"(" * 128}x{")" * 128}"', "changed"),
        ("deepest repetitions", f'{show} | match "x{"+" * 128}"', "changed"),
        ("too deep pattern", f'{show} | match "{"(" * 4000}"', "^[1-9]"),
        (
            "too many classes in a pattern",
            f"{show} | match (?u)" + "\\pL" * 2500,
            "^[1-9]",
        ),
        ("longest match", 'show configuration flat text | match "[ab]*a[ab]{300}b"', "^0"),
    ):
        yield Input(f"CLI: {name}", functools.partial(agent.cli, lines), expected)


def inputs(agent: SmallAgent) -> Iterator[Input]:
    """Returns all inputs, in the order in which they must be sent."""
    for kind in (
        netconf_inputs,
        filter_inputs,
        restconf_inputs,
        gnmi_inputs,
        application_inputs,
        cli_inputs,
    ):
        yield from kind(agent)


class InputsBench(Rows):
    """The rows of --inputs."""

    def floor(self) -> None:
        """Does nothing: no budget depends on the disk."""

    def run(self) -> None:
        with small_agent(self.options.agent, self.options.work / "agent") as agent:
            reader = Session.local(agent)
            for sent in inputs(agent):
                self.attempt(1, sent.name, functools.partial(self.measure, sent, reader))
            self.row(1, "peak of the agent's memory", agent.memory("VmHWM") / 2**20, "MiB")

    def measure(self, sent: Input, reader: Session) -> None:
        is_answered = threading.Event()
        reads_s: list[float] = []

        def read() -> None:
            while not reads_s or not is_answered.wait(0.001):
                began = time.monotonic()
                reader.request(SHORT_READ, "<data")
                reads_s.append(time.monotonic() - began)

        thread = threading.Thread(target=read)
        thread.start()
        try:
            began = time.monotonic()
            sent.check()
            answer_s = time.monotonic() - began
        finally:
            is_answered.set()
            thread.join()

        self.row(1, sent.name, 1e3 * answer_s, "ms", 1000)
        self.row(1, "  slowest read meanwhile", 1e3 * max(reads_s), "ms", 100)
