"""Denials and refusals have an error-path, which names no hidden node."""

import pytest
import quorate
from ncclient.xml_ import to_ele
from units import add_operator, edit, element, eventually, rpc_error


def test_a_denial_names_what_the_client_has_sent(lab, unit):
    unit.edit("/unit:vault/code", "1")
    add_operator(unit, {"path": "/unit:vault"}, {"rpc-name": "reset"})
    ann = lab.login(unit, "ann")

    error = rpc_error(edit, ann, "vault", "<code>2</code>")
    assert error.tag == "access-denied" and error.path.startswith("/u:vault")

    error = rpc_error(ann.dispatch, to_ele(element("reset")))
    assert error.tag == "access-denied" and error.path.endswith("/u:reset")

    # A replacement keeps the hidden data, so there is nothing to deny.
    edit(ann, "system", "<label>a</label>", default_operation="replace")
    assert unit.get("/unit:vault/code") == "1"


@pytest.mark.parametrize("tag", ["invalid-value", "access-denied"])
def test_a_refusal_names_a_node_only_to_those_who_may_read_it(lab, unit, tag):
    def refuse(*_):
        raise quorate.Refused("no", tag=tag, path="/unit:carrier[name='covert']")

    add_operator(unit, {"path": "/unit:carrier[name='covert']"})
    app = quorate.Application("unit", socket=unit.socket)
    app.validate("/unit:system")(refuse)
    app.operation("/unit:reset")(refuse)
    lab.run(app)
    eventually(lambda: all(it["presence"] == "present" for it in unit.status()["application"]))

    admin, ann = lab.login(unit), lab.login(unit, "ann")
    for request in [
        lambda session: edit(session, "system", "<label>a</label>"),
        lambda session: session.dispatch(to_ele(element("reset"))),
    ]:
        assert rpc_error(request, admin).path == "/u:carrier[u:name='covert']"
        error = rpc_error(request, ann)
        assert error.tag == tag and "covert" not in "".join(error.xml.itertext())
