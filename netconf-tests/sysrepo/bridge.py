"""Tests quorate-sysrepo with the real sysrepo. The arguments are the agent's program, and perhaps names of tests."""

import random
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from devices import (
    BASE,
    END,
    await_equal,
    devices,
    plant,
    start_agent,
    start_all,
    until,
)

EMPTY = "<copy-config><target><running/></target><source><config/></source></copy-config>"
RUNNING = "<get-config><source><running/></source></get-config>"
ALARMS = '<get><filter><cluster-state xmlns="urn:quorate:cluster"/></filter></get>'
LOG = '<log xmlns="urn:plant-log"><last>{}</last></log>'


def pump(name, content=""):
    return f"<pump><name>{name}</name>{content}</pump>"


def random_edit(dice, steps, orders):
    """Returns an edit that is valid for any data. The sets follow the ordered lists."""
    name, value = dice.choice(["a", "b", "it's", "x/y[1]"]), dice.randrange(8, 11)
    remove = 'nc:operation="remove"'
    kind = dice.randrange(12)
    if kind < 4:
        present, entry = (steps, orders)[kind % 2], str(dice.randrange(5))
        places = ['yang:insert="first"', 'yang:insert="last"', remove]
        for other in sorted(present - {entry}):
            anchor = f'yang:value="{other}"' if kind % 2 else f"yang:key=\"[p:id='{other}']\""
            places.append(f'yang:insert="after" {anchor}')
        place = dice.choice(places)
        (present.discard if place == remove else present.add)(entry)
        note = "" if place == remove else f"<note>{value}</note>"
        return (
            f"<order {place}>{entry}</order>"
            if kind % 2
            else f"<step {place}><id>{entry}</id>{note}</step>"
        )

    return dice.choice(
        [
            pump(name, f"<speed>{value}</speed><spare/>"),
            pump(name, f"<tag>{value}</tag><limits><max>{value}</max></limits>"),
            pump(name, f"<tag {remove}>{value}</tag><limits><max {remove}>1</max></limits>"),
            pump(name, dice.choice(["<belt>true</belt>", f"<gears>{value}</gears>"])),
            f"<pump {remove}><name>{name}</name></pump>",
            f"<mode>{dice.choice(['auto', 'é&quot;&lt;'])}</mode>",
            f"<mode {remove}/>",
            dice.choice(
                ["<alarm/>", f"<alarm><level>{value}</level></alarm>", f"<alarm {remove}/>"]
            ),
            f'<extra><note xmlns="urn:other">{value}</note></extra>',
        ]
    )


def random_edits_give_the_same_events():
    with devices(3) as (alone, bridged, writing):
        alone.start("application")
        start_all([bridged])
        start_all([writing])
        session = bridged.session()

        dice, steps, orders = random.Random(1), set(), set()
        for _ in range(120):
            edit = random_edit(dice, steps, orders)
            seen = [len(it.log("application")) for it in (alone, bridged, writing)]
            alone.write(edit)
            session.ok(edit)
            writing.write(edit)

            logs = [it.log("application")[at:] for it, at in zip((alone, bridged, writing), seen)]
            assert logs[0] == logs[2], (edit, logs)
            # A move can be told in several ways.
            assert (
                sorted(logs[0].split("\n")) == sorted(logs[1].split("\n")) or "moved" in logs[0]
            ), (edit, logs)
            copies = [alone.copy(), bridged.copy(), session.running(), writing.session().running()]
            assert all(copy == copies[0] for copy in copies), (edit, copies)
        assert bridged.log("bridge") == writing.log("bridge") == "quorate-sysrepo: ready\n"


def state_operations_and_notifications_pass():
    with devices(1) as (device,):
        start_all([device])
        session, listener = device.session(), device.session()
        session.ok(pump("a") + pump("b"))

        reply = session.request(f"<get><filter>{plant(pump('b'))}</filter></get>")
        assert "<hours>18446744073709551615</hours>" in reply, reply
        assert "read a" not in device.log("application")
        assert ">here<" in session.request("<get/>")
        nmda, datastores = (
            f"urn:ietf:params:xml:ns:yang:ietf-{it}" for it in ("netconf-nmda", "datastores")
        )
        reply = session.request(
            f'<get-data xmlns="{nmda}"><datastore xmlns:d="{datastores}">d:operational</datastore>'
            f"<subtree-filter>{plant('')}</subtree-filter><with-origin/></get-data>"
        )
        assert re.search(r"learned.*>7</speed>", reply), reply

        assert ">root<" in session.request('<who xmlns="urn:plant"/>')
        listener.request(
            '<create-subscription xmlns="urn:ietf:params:xml:ns:netconf:notification:1.0"/>'
        )
        action = '<action xmlns="urn:ietf:params:xml:ns:yang:1">{}</action>'
        assert ">b</done>" in session.request(action.format(plant(pump("b", "<flush/>"))))
        assert "<name>b</name><tripped><litres>5</litres>" in listener.receive()
        refused = action.format(plant(pump("b", "<flush><litres>0</litres></flush>")))
        assert "nothing to flush" in session.request(refused)

        with device.told("sessions"):
            device.session()
            until("a session is told", lambda: "netconf-session-start" in device.log("application"))
        device.kill("application")
        assert "operation-not-supported" in session.request('<who xmlns="urn:plant"/>')


def a_veto_on_one_member_aborts_the_change_on_all():
    with devices(3) as made:
        start_all(made)
        session = made[0].session()
        with made[2].told("veto"):
            with made[2].told("pause-change"):
                session.send_edit("<mode>dry</mode>")
                until("all are asked", lambda: all("dry" in it.log("application") for it in made))
            reply = session.receive()
            assert all(
                it in reply for it in ("no water", "resource-denied", ">dry<", "mode</error-path>")
            ), reply
            until("the abort", lambda: all("abort" in it.log("application") for it in made[:2]))

            refused = made[1].try_write("<mode>dry</mode>")
            assert refused.returncode != 0 and "no water" in refused.stderr, refused
        with made[1].told("veto"):
            assert made[1].try_write("<mode>dry</mode>").returncode != 0
        assert await_equal(made) == []


def what_applications_add_and_write_is_replicated():
    with devices(3) as made:
        start_all(made)
        with made[1].told("stamps"):
            made[1].session().ok("<mode>stamp</mode>")
            until("the stamp", lambda: "stamped" in str(made[0].copy()))

        for change in (made[0].session().ok, made[0].write):
            made[0].run(
                "sysrepocfg", "--import", "--module", "plant-log", "--format", "json", text="{}"
            )
            wrote = made[0].log("application").count("wrote 0")
            with made[0].told("writes"):
                change(pump(f"p{wrote}"))
            assert made[0].log("application").count("wrote 0") == wrote + 1
            assert "'done'" in str(await_equal(made))

        until("startup is saved", lambda: made[2].copy("startup") == made[2].copy())
        made[2].run("sysrepocfg", "--import", "--format", "xml", text=plant(pump("only")))
        assert str(await_equal(made)).count("pump") == 1


def all_copies_become_equal_after_a_kill_in_each_phase():
    with devices(3) as made, ThreadPoolExecutor() as pool:
        start_all(made, is_required=False)
        cases = [
            (victim, phase, writer)
            for victim in ("agent", "bridge", "application")
            for phase in ("change", "done")
            for writer in ("client", "sysrepocfg")
        ]
        for number, (victim, phase, writer) in enumerate(cases):
            device, edit = made[number % 3], pump(f"k{number}")
            seen = len(device.log("application"))
            with device.told(f"pause-{phase}"):
                change = device.session().edit if writer == "client" else device.try_write
                result = pool.submit(change, edit)
                until(phase, lambda d=device, p=phase, at=seen: p in d.log("application")[at:])
                device.kill(victim)
            outcome = None if result.exception() else result.result()

            device.start(victim)
            device.await_bridge()
            after = pump(f"after{number}")
            until("a change", lambda d=device, e=after: "<ok/>" in d.session().edit(e))
            data = str(await_equal(made))
            is_acknowledged = (
                "<ok/>" in outcome
                if isinstance(outcome, str)
                else outcome and not outcome.returncode
            )
            is_unseen = (victim, phase, writer) == ("bridge", "change", "sysrepocfg")
            assert f"'k{number}'" in data or not is_acknowledged or is_unseen, (
                victim,
                phase,
                writer,
            )


def no_acknowledged_change_of_concurrent_writers_is_lost():
    with devices(3) as made, ThreadPoolExecutor(6) as pool:
        start_all(made)
        end = time.monotonic() + 8

        def write(number):
            device, names = made[number % 3], []
            session = device.session()
            for count in range(10_000):
                name = f"w{number}-{count}"
                if number < 4:
                    reply = session.edit(pump(name))
                    assert "<ok/>" in reply or "in-use" in reply, reply
                    names += [name] * ("<ok/>" in reply)
                else:
                    names += [name] * (device.try_write(pump(name)).returncode == 0)
                    # While an application writes, all other changes are refused.
                    time.sleep(random.Random(name).random())
                if time.monotonic() > end:
                    break
            return names, count + 1

        results = list(pool.map(write, range(6)))
        print("   ", [f"{len(names)} of {count}" for names, count in results])
        data = str(await_equal(made))
        assert all(names and all(f"'{it}'" in data for it in names) for names, _ in results)


def a_device_moves_with_its_data():
    with devices(2) as (exported, adopted):
        for device in (exported, adopted):
            device.write(
                "<heat>3</heat>" + pump("old", "<tag>b</tag>") + "<order>2</order><order>1</order>"
            )
        data, modules = exported.copy(), exported.run("sysrepoctl", "--list")
        assert "startup, which differs" in exported.export()
        assert (exported.copy(), exported.run("sysrepoctl", "--list")) == (data, modules)
        assert exported.attempt("quorate-sysrepo", "export", "moved").returncode == 1
        exported.start("agent")
        assert exported.session().running() == data

        adopted.export()
        (adopted.directory / "moved/initial.xml").write_text("")
        adopted.start("agent")
        adopted.start("bridge")
        assert await_equal([adopted]) == data

        # Later, an empty configuration is meant.
        until("it is emptied", lambda: "<ok/>" in adopted.session().request(EMPTY))
        adopted.stop("bridge")
        adopted.write(pump("unseen"))
        adopted.start("bridge")
        data = await_equal([adopted])
        assert "unseen" in str(data) and "old" not in str(data)


def a_refused_commit_raises_an_alarm_until_sysrepo_catches_up():
    with devices(1) as (device,):
        start_all([device], is_required=False)
        device.kill("bridge")
        device.quorate("applications", "--release", "sysrepo")
        until("a change", lambda: "<ok/>" in device.session().edit(pump("missed")))
        with ThreadPoolExecutor() as pool:
            with device.told("veto"):
                starting = pool.submit(device.start, "bridge")
                until("an alarm", lambda: "no water" in device.quorate("applications"))
                assert device.copy() == []
            starting.result()
        assert "missed" in str(device.copy("startup"))
        assert "missed" in str(await_equal([device]))

        device.kill("agent")
        until("a write is refused", lambda: "does not run" in device.try_write(pump("x")).stderr)
        seen = device.log("application")
        assert device.try_write(pump("x")).returncode and device.log("application") == seen


def a_write_right_after_a_crash_of_the_bridge_is_passed_on_or_raises_an_alarm():
    with devices(1) as (device,):
        start_all([device], is_required=False)
        for number, change in enumerate((device.session().ok, device.write) * 2):
            change(pump(f"seen{number}"))
            device.kill("bridge")
            device.write(pump(f"unseen{number}"))
            device.start("bridge")
            until("the write", lambda n=number: f"unseen{n}" in device.session().request(RUNNING))
            await_equal([device])

        device.kill("bridge")
        device.write(pump("refused"))
        session = device.session()
        assert "<ok/>" in session.request("<lock><target><running/></target></lock>")
        device.start("bridge")
        until("an alarm", lambda: "change-discarded" in session.request(ALARMS))
        assert "quorate-sysrepo-kept-" in device.quorate("applications")

        session.request("<unlock><target><running/></target></unlock>")
        follow_advice(device)
        assert "refused" in str(await_equal([device]))


def follow_advice(device):
    """Runs the last command that the bridge has named in its log."""
    device.quorate(*re.findall(r"run: quorate (.*)", device.log("bridge"))[-1].split())


def a_fresh_sysrepo_brings_no_deleted_data_back():
    with devices(3) as made:
        founder, joined, asking = made
        for device in made:
            device.write(pump("factory"))
            device.export(is_required=False, is_member=True)

        # No bridge sees the deletion, so none can have left a mark in the cluster.
        start_agent(founder, made)
        until("it is emptied", lambda: "<ok/>" in founder.session().request(EMPTY))
        assert joined.try_edit(LOG.format("factory")).returncode == 0
        start_agent(joined, made)
        joined.start("bridge")
        founder.start("bridge")
        assert await_equal([founder, joined]) == []

        start_agent(asking, made)
        assert asking.attempt("quorate-sysrepo", "--import", "plan").returncode == 1
        asking.start("bridge", "--import", "plant")
        assert str(await_equal(made)).count("factory") == 1
        follow_advice(joined)
        assert str(await_equal(made)).count("factory") == 2


def the_founder_imports_a_module_that_never_had_data():
    with devices(1) as (device,):
        device.export(is_required=False)
        device.start("agent")
        for name in "abc":
            device.session().ok(pump(name))

        assert device.try_edit(LOG.format("imported") + plant(pump("replaced"))).returncode == 0
        device.start("bridge")
        data = str(await_equal([device]))
        assert "imported" in data and "replaced" not in data, data


def only_one_of_three_first_starts_imports():
    with devices(3) as made, ThreadPoolExecutor() as pool:
        for device in made:
            device.export(is_member=True)
            device.write(pump(device.number))
            start_agent(device, made)
        list(pool.map(lambda it: it.start("bridge"), made))
        assert str(await_equal(made)).count("pump") == 1


def startup_takes_only_what_running_has():
    with devices(1) as (device,):
        start_all([device])
        content = pump("a", "<speed>1</speed>") + "<order>1</order><order>2</order>"
        device.write(content)
        device.write(content, "startup")
        device.write(pump("b") + '<mode>dry</mode><order yang:insert="first">3</order>')
        device.run("sysrepocfg", "--copy-from", "running", "--datastore", "startup")

        importing = ("sysrepocfg", "--import", "--format", "xml", "--datastore", "startup")
        for refused in (
            device.attempt(*importing, text=plant(pump("c"))),
            device.try_write(pump("a", "<speed>2</speed>"), "startup"),
            device.try_write('<mode nc:operation="remove"/>', "startup"),
            device.try_write('<order yang:insert="first">2</order>', "startup"),
        ):
            assert refused.returncode and "Write to running" in refused.stderr, refused

        # Without the bridge, nobody can refuse it.
        device.stop("bridge")
        device.write(pump("unseen"), "startup")
        device.start("bridge")
        follow_advice(device)
        assert "unseen" in str(await_equal([device]))

        reset = '<factory-reset xmlns="urn:ietf:params:xml:ns:yang:ietf-factory-default"/>'
        (device.directory / "reset.xml").write_text(reset)
        device.run("sysrepocfg", "--rpc=reset.xml")
        assert await_equal([device]) == []


def data_that_are_not_bridged_stay():
    with devices(1) as (device,), ThreadPoolExecutor() as pool:
        device.export(is_required=False)
        device.install("plant-paint")
        device.start("agent")
        device.start("bridge")
        for name in ("red", "blue"):
            device.write(pump(name, f'<colour xmlns="urn:plant-paint">{name}</colour>'))
        device.stop("bridge")
        device.quorate("applications", "--release", "sysrepo")
        removal = '<pump nc:operation="remove"><name>blue</name></pump>'
        until("a change", lambda: "<ok/>" in device.session().edit(removal))

        # The bridge reads running while this write holds its lock, and replaces running after it.
        with device.told("watches-paint"):
            device.start("application")
        with device.told("pause-change"):
            writing = pool.submit(device.try_edit, '<tin xmlns="urn:plant-paint">green</tin>')
            until("the write waits", lambda: "change" in device.log("application"))
            starting = pool.submit(device.start, "bridge")
            until("the bridge attaches", lambda: device.bridge_presence() != "absent")
        starting.result()

        assert writing.result().returncode == 0
        data = device.run("sysrepocfg", "--export")
        assert "red</colour>" in data and "green" in data and "blue" not in data, data


def events_of_sessions_fit_the_modules_of_netopeer2():
    with devices(1) as (device,), device.told("sessions"):
        device.install("netopeer-notifications")
        start_all([device])
        device.session().request("<close-session/>")
        for event in ("netconf-session-start", "netconf-session-end"):
            until(event, lambda it=event: it in device.log("application"))


def the_exported_settings_have_the_dialect_of_netopeer2():
    with devices(1) as (device,):
        assert device.try_edit(LOG.format("kept") + plant(pump("old"))).returncode == 0
        start_all([device])
        session = device.session()
        request = (
            f'<nc:rpc xmlns:nc="{BASE}" message-id="1"><nc:edit-config>'
            "<nc:target><nc:running/></nc:target><nc:default-operation>replace</nc:default-operation>"
            f"<nc:config>{plant(pump('new'))}</nc:config></nc:edit-config></nc:rpc>"
        )
        session.socket.sendall(request.encode() + END)
        reply = session.receive()
        assert "<nc:rpc-reply" in reply and "<nc:ok/>" in reply, reply
        data = str(await_equal([device]))
        assert "kept" in data and "new" in data and "old" not in data, data


def subscribe(device, parameters=""):
    session = device.session()
    reply = session.request(
        '<create-subscription xmlns="urn:ietf:params:xml:ns:netconf:notification:1.0">'
        f"{parameters}</create-subscription>"
    )
    assert "<ok/>" in reply, reply
    return session


def check_supervision(module):
    heartbeat, full = '<heartbeat xmlns="urn:plant"/>', '<full xmlns="urn:plant-log"/>'
    cases = [
        ("", "NETCONF -"),
        ("<stream>plant</stream>", "plant -"),
        (f"<filter>{heartbeat}</filter>", "NETCONF /plant:heartbeat"),
        (f"<filter>{heartbeat}{full}</filter>", "NETCONF /plant:heartbeat|/plant-log:full"),
        (
            '<filter type="xpath" xmlns:p="urn:plant" select="/p:heartbeat"/>',
            "NETCONF /plant:heartbeat",
        ),
    ]
    with devices(1) as (device,), device.told("sessions"), device.told(f"watches-{module}"):
        device.install(module)
        start_all([device])
        unrelated = subscribe(device, "<stream>ietf-netconf-notifications</stream>")

        expected = []
        for parameters, told in cases:
            manager = subscribe(device, parameters)
            until("a heartbeat", lambda it=manager: "<heartbeat" in it.receive())
            manager.socket.close()
            end = f"netconf-session-end {manager.id}\n"
            until("the manager has left", lambda it=end: it in device.log("application"))
            expected.append(f"{manager.id} root {told}")

        unrelated.socket.close()
        seen = re.findall("subscribed (.*)", device.log("application").replace(" | ", "|"))
        assert seen == expected, seen
        assert device.log("bridge") == "quorate-sysrepo: ready\n"


def a_subscription_comes_as_the_notification_of_netopeer2():
    check_supervision("netopeer-notifications")


def a_subscription_comes_as_an_rpc_with_an_earlier_netopeer2():
    check_supervision("notifications")


def one_of_two_colliding_writes_succeeds():
    with devices(2) as made, ThreadPoolExecutor() as pool:
        start_all(made)
        acknowledged = []
        for number in range(10):
            names = [f"c{number}-{it.number}" for it in made]
            with made[0].told("pause-change"), made[1].told("pause-change"):
                writes = [pool.submit(it.try_write, pump(name)) for it, name in zip(made, names)]
                for device, name in zip(made, names):
                    until("it holds the lock", lambda d=device, n=name: n in d.log("application"))

            results = [it.result() for it in writes]
            assert any(it.returncode == 0 for it in results), results
            assert all(it.returncode == 0 or "try again" in it.stderr for it in results), results
            acknowledged += [name for name, it in zip(names, results) if it.returncode == 0]
            assert re.findall(r"c\d-\d", str(await_equal(made))) == acknowledged


TESTS = [
    the_exported_settings_have_the_dialect_of_netopeer2,
    a_subscription_comes_as_the_notification_of_netopeer2,
    a_subscription_comes_as_an_rpc_with_an_earlier_netopeer2,
    a_fresh_sysrepo_brings_no_deleted_data_back,
    the_founder_imports_a_module_that_never_had_data,
    only_one_of_three_first_starts_imports,
    startup_takes_only_what_running_has,
    data_that_are_not_bridged_stay,
    events_of_sessions_fit_the_modules_of_netopeer2,
    one_of_two_colliding_writes_succeeds,
    state_operations_and_notifications_pass,
    a_device_moves_with_its_data,
    random_edits_give_the_same_events,
    a_veto_on_one_member_aborts_the_change_on_all,
    what_applications_add_and_write_is_replicated,
    a_refused_commit_raises_an_alarm_until_sysrepo_catches_up,
    a_write_right_after_a_crash_of_the_bridge_is_passed_on_or_raises_an_alarm,
    no_acknowledged_change_of_concurrent_writers_is_lost,
    all_copies_become_equal_after_a_kill_in_each_phase,
]

for test in TESTS:
    if not sys.argv[2:] or any(word in test.__name__ for word in sys.argv[2:]):
        print(test.__name__, flush=True)
        test()
