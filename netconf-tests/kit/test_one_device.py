"""Members with different settings, and what an operator sees of failed and pending changes."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import quorate
from units import (
    BASE,
    PASSWORD,
    USERS,
    agent_error,
    command,
    edit,
    element,
    eventually,
    rpc_error,
)

ANN = "/unit:users/user[name='ann']"
LABEL = "<label>one</label>"


def test_a_member_without_the_user_list_neither_stores_nor_shows_passwords(lab):
    careful, careless, third = lab.mock(USERS, "--cluster").members
    careful.edit(ANN, {"password": PASSWORD})

    settings = careless.directory / "quorate.toml"
    text = re.sub(r"\[logins\.users\][^\[]*", "", settings.read_text())
    hashed = re.search(r"password-hash = .*", text)[0]
    settings.write_text(f'{text}\n[[users]]\nname = "rita"\nadmin = false\n{hashed}\n')
    careless.restart()

    assert "[logins.users]" in agent_error(careless.edit, ANN, {"password": "second-s3cret"})
    users = lab.restconf(careless, "GET", "data/unit:users", user="rita").read()
    assert b"ann" in users and b"$6$" not in users

    careless.edit("/unit:system", {"label": "other changes go on"})
    eventually(lambda: "logins.users (not set there" in str(careful.status().get("alarm")))

    # None of the running members has the setting now.
    careful.kill()
    third.kill()
    careless.kill()
    settings = third.directory / "quorate.toml"
    settings.write_text(re.sub(r"\[logins\.users\][^\[]*", "", settings.read_text()))
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda member: member.restart(), [third, careless]))
        # An agent ends with the thread that has started it.
        eventually(
            lambda: (
                "[logins.users]" in agent_error(careless.edit, ANN, {"password": "second-s3cret"})
            )
        )


def test_reads_and_failed_changes_are_counted(lab):
    def refuse(*_):
        raise quorate.Refused("no")

    device = lab.device("")
    app = quorate.Application("guard", socket=device.socket)
    app.validate("/unit:vault")(refuse)
    lab.run(app)
    eventually(lambda: all(it["presence"] == "present" for it in device.status()["application"]))
    session, other = lab.login(device), lab.login(device)

    rpc_error(edit, session, "vault", "<code>1</code>")
    rpc_error(edit, session, "carrier", "<name>a</name><gain>999</gain>")
    lab.restconf(device, "PUT", "data/unit:carrier=a/gain", {"unit:gain": 999})
    with other.locked("running"):
        rpc_error(edit, session, "system", LABEL)
    session.edit_config(f'<config xmlns="{BASE}">{element("system", LABEL)}</config>')
    edit(other, "system", "<label>two</label>")
    rpc_error(session.commit)

    before = device.status()
    counts = {"lock": 1, "validation": 2, "conflict": 1, "veto": 1, "no-quorum": 0, "other": 0}
    assert {reason: int(count) for reason, count in before["failed-changes"].items()} == counts
    assert re.search(r"refused_on=.* refused_by=.*guard", command(device, "cli", "show log"))

    session.get_config("running")
    assert int(device.status()["reads"]) >= int(before["reads"]) + 2


def test_a_confirmed_commit_shows_its_time_and_is_marked(lab):
    one, two, _ = lab.mock("", "--cluster").members
    session = lab.login(one)
    session.edit_config(f'<config xmlns="{BASE}">{element("system", LABEL)}</config>')
    session.commit(confirmed=True, timeout="599")

    error = rpc_error(edit, lab.login(two), "vault", "<code>1</code>")
    for text in (
        error.message,
        # An alarm that a member raised while the cluster formed is shown until its next report.
        command(two, "cluster", "status", check=False),
        command(two, "cli", "show cluster"),
    ):
        assert re.search(r"5\d\d s are left", text)

    session.commit()
    newest = json.loads(command(one, "cluster", "history", "--json", "--limit", "2"))
    marks = [(line["confirmed-commit"], line["comment"]) for line in newest]
    assert marks == [("confirmed", None), ("started", None)]
    assert "(confirmation)" in command(one, "cluster", "history")
