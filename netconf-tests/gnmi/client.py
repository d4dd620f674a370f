"""A gNMI client on grpcio that answers each line of its input with one line. Argument: PASSWORD

A line has the name of a method of Client, its arguments, and options as NAME=VALUE. A path is
[ORIGIN]/ELEMENT..., and @a stands for /ports/port[name=a]. A value is TYPE:TEXT, or only the text
in ASCII. The messages come from the reflection of the server.
"""

import json
import queue
import re
import sys
import threading
import time
from pathlib import Path

import grpc
from google.protobuf import descriptor_pool, json_format, message_factory
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)

PATIENCE_S = 100


def parse_path(text):
    origin, _, rest = re.sub(r"^@([^/]+)", r"/ports/port[name=\1]", text).partition("/")
    elements = [
        {"name": name, "key": dict(re.findall(r"\[(.*?)=(.*?)]", keys))}
        for name, keys in re.findall(r"([^/\[]*)((?:\[.*?])*)/", rest and rest + "/")
    ]
    return {"origin": origin, "elem": elements}


def show_path(*parts):
    text = "".join(
        "/" + it.name + "".join(f"[{key}={it.key[key]}]" for key in sorted(it.key))
        for part in parts
        for it in part.elem
    )
    return text or "/"


def parse_value(text):
    kind, _, rest = text.partition(":")
    if kind == "list":
        return {"leaflist_val": {"element": [parse_value(it) for it in rest.split(",") if it]}}
    if kind in ("json", "json_ietf", "bytes"):
        return {kind + "_val": rest.encode()}
    if rest:
        return {kind + "_val": rest if kind == "string" else json.loads(rest)}
    return {"ascii_val": text}


def show_value(typed):
    field = typed.WhichOneof("value")
    kind, value = field.removesuffix("_val"), getattr(typed, field)
    if kind == "leaflist":
        return "list:" + ",".join(map(show_value, value.element))
    if kind == "bytes":
        value = value.decode()
    elif kind.startswith("json"):
        value = json.dumps(json.loads(value), sort_keys=True, separators=(",", ":"))
    elif kind == "bool":
        value = json.dumps(value)
    return value if kind == "ascii" else f"{kind}:{value}"


def changes(notification):
    """Returns the paths with their values. A delete has none."""
    assert abs(notification.timestamp / 1e9 - time.time()) < 3600, notification
    prefix = notification.prefix
    return [(show_path(prefix, it), None) for it in notification.delete] + [
        (show_path(prefix, it.path), show_value(it.val)) for it in notification.update
    ]


def show(notification):
    prefix = notification.prefix
    words = [f"{it}={getattr(prefix, it)}" for it in ("origin", "target") if getattr(prefix, it)]
    if notification.atomic:
        words.append(f"atomic={show_path(prefix, type(prefix)())}")
    port = re.compile(r"^/ports/port\[name=(\w+)]")
    pairs = [(port.sub(r"@\1", path), it) for path, it in changes(notification)]
    return words + sorted(f"-{path}" if it is None else f"{path}={it}" for path, it in pairs)


def leafs(data):
    """Omits the containers that were empty once, and have children now."""
    return {path: data[path] for path in data if not any(it.startswith(path + "/") for it in data)}


def read_fields(encoding="ascii", prefix="/", target="", model=None, depth=None):
    fields = {
        "encoding": encoding.upper(),
        "prefix": parse_path(prefix) | {"target": target},
        "use_models": [{"name": model}] if model else [],
    }
    return fields, [{"depth": {"level": int(depth)}}] if depth else []


class Client:
    def connect(self, address, authority, identity=None, compression=None):
        own = identity and Path(identity).read_bytes()
        credentials = grpc.ssl_channel_credentials(Path(authority).read_bytes(), own, own)
        # Without the probe, the window stays small while the client reads nothing.
        options = [("grpc.enable_http_proxy", 0), ("grpc.http2.bdp_probe", 0)]
        # Equal channels of one process would share their connection.
        options.append(("grpc.use_local_subchannel_pool", 1))
        self.channel = grpc.secure_channel(address, credentials, options, compression)
        pool = descriptor_pool.DescriptorPool(ProtoReflectionDescriptorDatabase(self.channel))
        self.methods = pool.FindServiceByName("gnmi.gNMI").methods_by_name

    def user(self, name=None, password=sys.argv[1]):
        self.metadata = [("username", name), ("password", password)] if name else []

    def stub(self, name):
        method = self.methods[name]
        message, response = map(
            message_factory.GetMessageClass, (method.input_type, method.output_type)
        )
        kind = self.channel.stream_stream if name == "Subscribe" else self.channel.unary_unary
        return kind(
            f"/gnmi.gNMI/{name}", lambda it: message(**it).SerializeToString(), response.FromString
        )

    def call(self, name, request):
        return self.stub(name)(request, metadata=self.metadata)

    def raw(self, name, fields):
        request = json.loads(fields)
        is_stream = name == "Subscribe"
        replies = self.call(name, iter(request)) if is_stream else [self.call(name, request)]
        return [json.dumps(json_format.MessageToDict(it)) for it in replies]

    def notifications(self, paths, kind="all", **options):
        fields, extension = read_fields(**options)
        fields |= {"path": map(parse_path, paths), "type": kind.upper(), "extension": extension}
        return self.call("Get", fields).notification

    def get(self, *paths, **options):
        return [word for it in self.notifications(paths, **options) for word in show(it)]

    def trailers(self, path):
        """Sends a Get, and returns its trailing metadata."""
        request = {"path": [parse_path(path)], "encoding": "JSON_IETF"}
        call = self.stub("Get").future(request, metadata=self.metadata)
        return [f"{name}={value}" for name, value in call.trailing_metadata()]

    def results(self, *arguments, prefix="/", target="", seconds=None, **actions):
        """Sends a Set. Another option is an action of the extension commit, with the id."""
        duration = {"rollback_duration": {"seconds": int(seconds)}} if seconds else {}
        request = {
            "prefix": parse_path(prefix) | {"target": target},
            "extension": [{"commit": {"id": actions[it], it: duration}} for it in actions],
        }
        words = iter(arguments)
        for verb in words:
            path = parse_path(next(words))
            item = path if verb == "delete" else {"path": path, "val": parse_value(next(words))}
            request.setdefault(verb, []).append(item)
        reply = self.call("Set", request)
        assert reply.timestamp > 0 and reply.prefix.target == target, reply
        verbs = ["invalid", "delete", "replace", "update"]
        return [f"{verbs[it.op]} {show_path(reply.prefix, it.path)}" for it in reply.response]

    def set(self, *arguments, **options):
        self.results(*arguments, **options)

    def subscribe(self, mode, *paths, **options):
        """Replaces the stream. Intervals are in milliseconds."""
        is_stream = mode not in ("once", "poll")
        each = {
            "mode": mode.upper() if is_stream else 0,
            "sample_interval": int(options.pop("interval", 0)) * 10**6,
            "heartbeat_interval": int(options.pop("heartbeat", 0)) * 10**6,
            "suppress_redundant": bool(options.pop("suppress_redundant", "")),
        }
        wish = {
            "mode": "STREAM" if is_stream else mode.upper(),
            "updates_only": bool(options.pop("updates_only", "")),
            "subscription": [each | {"path": parse_path(it)} for it in paths],
        }
        fields, extension = read_fields(**options)
        self.paths, self.options, self.data, self.requests = paths, options, {}, queue.Queue()
        self.requests.put({"subscribe": wish | fields, "extension": extension})
        self.stream = self.call("Subscribe", iter(self.requests.get, None))
        return self.until_sync()

    def until_sync(self):
        words = self.next()
        while words[-1] not in ("sync", "end"):
            words += self.next()
        return words

    def poll(self):
        self.requests.put({"poll": {}})
        return self.until_sync()

    def stop_sending(self):
        self.requests.put(None)

    def next(self):
        """Receives one response, and applies it."""
        response = next(self.stream, None)
        if response is None or response.sync_response:
            return ["sync" if response else "end"]
        for path, value in changes(response.update):
            if value is None:
                below = (path + "/", path + "[")
                kept = [it for it in self.data if not (it + "/").startswith(below)]
                self.data = {it: self.data[it] for it in kept}
            else:
                self.data[path] = value
        return show(response.update)

    def order(self, name):
        """Returns the keys of a list in the order in which its entries have arrived."""
        return re.findall(rf"/{name}\[name=(\w+)]/name", " ".join(self.data))

    def converge(self):
        """Applies updates until the data equal those of a Get."""
        expected = {}
        for path in self.paths:
            try:
                expected.update(changes(self.notifications([path], **self.options)[0]))
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.NOT_FOUND:
                    raise
        deadline = threading.Timer(PATIENCE_S, self.stream.cancel)
        deadline.start()
        try:
            while (got := leafs(self.data).items()) != expected.items():
                assert self.next() != ["end"]
        except grpc.RpcError as error:
            missing, extra = expected.items() - got, got - expected.items()
            return [f"{error.code().name} {error.details()}: missing {missing}, extra {extra}"]
        finally:
            deadline.cancel()
        return None


def main():
    client = Client()
    for line in sys.stdin:
        verb, *words = line.split()
        options = dict(it.split("=", 1) for it in words if re.match(r"\w+=", it))
        arguments = [it for it in words if not re.match(r"\w+=", it)]
        try:
            answer = getattr(client, verb)(*arguments, **options) or ["ok"]
        except grpc.RpcError as error:
            answer = [error.code().name, *error.details().split()]
        print(" ".join(answer), flush=True)


if __name__ == "__main__":
    main()
