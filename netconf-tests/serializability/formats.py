"""Converts the paths and data of the model to and from JSON and XML."""

import model

BASE = "urn:ietf:params:xml:ns:netconf:base:1.0"
NACM = "ietf-netconf-acm"


def qualified(name):
    return f"{NACM}:nacm" if name == "nacm" else f"races:{name}"


def elements(path):
    """Returns the name of each node in a path, with its key or None."""
    pairs = zip(path, [*path[1:], None], strict=False)
    return [
        (name if index else qualified(name), following if name in model.LISTS else None)
        for index, (name, following) in enumerate(pairs)
        if not model.is_list(path[:index])
    ]


def uri(path):
    return "".join(f"/{name}={key}" if key else f"/{name}" for name, key in elements(path))


def xpath(path):
    return "".join(f"/{name}[name='{key}']" if key else f"/{name}" for name, key in elements(path))


def to_json(path, value):
    if isinstance(value, str):
        return value

    children = {name: to_json((*path, name), child) for name, child in value.items()}
    if not path:
        return {qualified(name): child for name, child in children.items()}
    if model.is_list(path):
        return list(children.values())
    if model.is_entry(path):
        return {"name": path[-1], **children}

    return children


def resource(path, value):
    """Returns a value with the name of its node, as RESTCONF wants it."""
    content = to_json(path, value)
    if not path:
        return {"ietf-restconf:data": content}
    if model.is_entry(path):
        return {qualified(path[-2]): [content]}

    return {qualified(path[-1]): content}


def from_json(value):
    if isinstance(value, list):
        entries = {entry["name"]: from_json(entry) for entry in value}
        assert len(entries) == len(value), f"a list repeats a key: {value}"
        return entries

    if isinstance(value, dict):
        return {name.split(":")[-1]: from_json(it) for name, it in value.items() if name != "name"}

    return value


def to_xml(path, value, operations):
    """`operations` maps paths to their attribute `operation`."""
    content = value or ""
    if isinstance(value, dict):
        content = "".join(to_xml((*path, name), it, operations) for name, it in value.items())

    if not path:
        return f'<config xmlns:nc="{BASE}">{content}</config>'
    if model.is_list(path):
        return content

    attributes = f' nc:operation="{operations[path]}"' if path in operations else ""
    if path == ("nacm",):
        attributes += f' xmlns="urn:ietf:params:xml:ns:yang:{NACM}"'
    elif len(path) == 1:
        attributes += ' xmlns="urn:races"'

    if model.is_entry(path):
        return f"<{path[-2]}{attributes}><name>{path[-1]}</name>{content}</{path[-2]}>"

    return f"<{path[-1]}{attributes}>{content}</{path[-1]}>"
