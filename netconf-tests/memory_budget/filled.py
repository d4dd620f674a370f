"""A node that has filled much of its control group survives restarts, new models and mistakes.

Arguments: PROGRAM [CASE...]
"""

import signal
import socket
import sys

from cards import READ, REMOVAL, chassis, interfaces, report

NEW_NODE = "container extra { presence 'on'; }"
NEW_DATA = '<extra xmlns="urn:card"/>'
OLD_NODE = "leaf old { type string; }"
TABLE = """container table { list row { key k;
  leaf k { type %s; } leaf a { type string; } leaf b { type string; } %s } }"""
ROW = "<row><k>{0}</k><a>v{0}</a><b>bv{0}</b><old>cv{0}</old></row>"
SAVE = "<copy-config><target><startup/></target><source><running/></source></copy-config>"


def restart(card):
    before = card.call(READ)
    card.restart(signal.SIGKILL)
    card.wait()
    assert card.call(READ) == before
    report([card], "restart")


def new_models():
    for setting in "", "model-switch = 'lossless'":
        with chassis(1, 128, setting) as [card]:
            assert card.load(60_000) == 60_000
            report([card], "60,000 interfaces")

            card.install(NEW_NODE)
            card.restart()
            card.until("switched", lambda card=card: card.accepts(NEW_DATA))
            report([card], "new models")
            restart(card)


def conversion():
    """The models lose a leaf that has a value, with and without a converter."""
    for cap_mib, setting in (128, ""), (160, "data-converter = '/bin/cat'"):
        with chassis(1, cap_mib, f"model-switch = 'lossless'\n{setting}") as [card]:
            card.install(OLD_NODE)
            card.restart()
            card.until("switched", lambda card=card: card.accepts('<old xmlns="urn:card">1</old>'))
            assert card.load(60_000) == 60_000

            card.install(NEW_NODE)
            card.restart()
            card.until("blocked", lambda card=card: "--accept-loss" in card.status())
            report([card], "dry run")

            card.command("cluster", "switch-models", "--accept-loss")
            card.until("switched", lambda card=card: card.accepts(NEW_DATA))
            assert card.call(READ).count(b"<interface>") == 60_000
            report([card], "conversion")
            restart(card)


def no_room_for_new_models():
    for setting in "", "model-switch = 'lossless'":
        with chassis(1, 64, setting) as [card]:
            report([card], f"{card.load(10**6)} interfaces")

            card.install(NEW_NODE)
            card.restart()
            card.until("blocked", lambda card=card: "waits for memory" in card.status())
            assert card.run("cluster", "switch-models", "--accept-loss").returncode != 0
            report([card], "dry run")
            restart(card)


def new_models_after_a_change_of_all_entries():
    for setting in "", "model-switch = 'lossless'":
        with chassis(1, 64, setting) as [card]:
            assert card.load(50_000) == 50_000
            for first in range(0, 50_000, 100):
                card.edit(interfaces(range(first, first + 100), 1))
            report([card], "change of all entries")

            card.install(NEW_NODE)
            restart(card)
            restart(card)


def fill_table(card, count):
    card.install(TABLE % ("string", OLD_NODE))
    card.restart()
    card.until("switched", lambda: card.accepts('<table xmlns="urn:card"/>'))

    for first in range(0, count, 4000):
        rows = "".join(ROW.format(number) for number in range(first, first + 4000))
        card.edit(f'<table xmlns="urn:card">{rows}</table>')


def change_of_every_entry():
    """Within its budget, a full node can change the type of a key and drop a leaf."""
    with chassis(1, 64, "memory-mib = 64\nmodel-switch = 'lossless'") as [card]:
        fill_table(card, 64_000)
        card.install(TABLE % ("uint32", "") + NEW_NODE)
        card.restart()
        card.until("blocked", lambda: "models-blocked" in card.status())

        card.command("cluster", "switch-models", "--accept-loss")
        card.until("switched", lambda: card.accepts(NEW_DATA))
        assert card.call(READ).count(b"<row>") == 64_000
        report([card], "conversion")
        restart(card)


def startup():
    for count in 80_000, 140_000, 200_000:
        # Earlier releases have left no room for the pages of the program, and so have accepted more.
        with chassis(1, 76, "datastores.startup = true") as [card]:
            fill_table(card, count)
            card.call(SAVE)
            before = card.call(READ)

            card.stop(signal.SIGKILL)
            card.set_cap(64)
            card.start()
            card.wait()
            assert card.call(READ) == before
            assert "set-aside" not in card.status()

            card.edit('<marks xmlns="urn:card"><mark>1</mark></marks>')
            card.restart()
            card.wait()
            is_loaded = b"<mark>" not in card.call(READ)
            report([card], f"{count} entries, startup loaded: {is_loaded}")
            assert is_loaded or count > 80_000 and "memory to load startup" in card.status()


def subscription():
    with (
        chassis(1, 64, "memory-mib = 64\nyang-push = 'configured'") as [card],
        socket.socket(type=socket.SOCK_DGRAM) as collector,
    ):
        collector.bind(("127.0.0.1", 0))
        address = f"remote-address 127.0.0.1 remote-port {collector.getsockname()[1]}"
        card.command(
            "cli",
            "configure; edit subscriptions;"
            f"set receiver-instances receiver-instance lab udp-notif-receiver {address};"
            "set subscription 1 datastore operational"
            " datastore-xpath-filter /ietf-interfaces:interfaces;"
            "set subscription 1 on-change;"
            "set subscription 1 receivers receiver lab receiver-instance-ref lab; commit",
        )
        count = card.load(10**6)
        report([card], f"{count} interfaces")

        restart(card)
        state = ["cli", "show state subscriptions"]
        card.until("streaming", lambda: "sent-event-records 1" in card.run(*state).stdout)
        report([card], "first update")


def undo_and_import():
    """Both work until the alarm. An undo works far beyond it, and never prevents the next start."""
    for count in 18_000, 45_000, 55_000, 10**6:
        with chassis(1, 64) as [card]:
            report([card], f"{card.load(count)} interfaces")
            before = card.call(READ)
            has_alarm = "undo a deletion" in card.status()
            assert has_alarm == (count > 20_000)

            export = card.directory / "export.xml"
            card.command("export", export)
            revision = card.state()["revision"]
            card.edit(REMOVAL)
            assert "undo a deletion" not in card.status()

            undo = card.run("cluster", "rollback", str(revision))
            report([card], undo.stdout.strip() or "no undo")
            restart(card)
            assert card.call(READ) == before or count > 45_000 and "memory-full" in undo.stderr
            restart(card)

            if not has_alarm:
                card.edit(REMOVAL)
                card.command("import", export)
                assert card.call(READ) == before


def update_of_large_models():
    """Two sets of compiled models fit into the cap, but one set beside a compilation does not."""
    leafs = " ".join(f"leaf l{number} {{ type uint8; }}" for number in range(400))
    uses = " ".join(f"container c{number} {{ uses many; }}" for number in range(400))
    large = f"grouping many {{ {leafs} }} {uses}"

    with chassis(1, 96, "model-switch = 'manual'") as [card]:
        cap, card.runner = card.runner, []
        card.install(large)
        card.restart()
        card.until("switched", lambda: card.run("cluster", "switch-models").returncode == 0)
        card.until("writable", lambda: card.accepts('<c0 xmlns="urn:card"><l0>47</l0></c0>'))

        card.install(large + NEW_NODE)
        card.restart()
        card.wait()
        card.stop()
        [compiled] = card.data.glob("compiled-models-*")
        aside = compiled.rename(card.directory / compiled.name)

        def stored():
            files = (it for it in card.data.iterdir() if it.is_file() and it.name != "lock")
            return {file.name: file.read_bytes() for file in files}

        # The kernel kills the first child. The second one loses the pages of its program instead.
        before, card.runner = stored(), cap
        for attempt in 1, 2:
            card.start()
            assert card.process.wait(120) == 1
            assert card.log.read_text().count("stored data: that needs about") == attempt
            assert stored() == before
            card.copy_program()

        aside.rename(card.directory / "yang" / compiled.name)
        card.start()
        card.wait()
        assert b"<l0>47</l0>" in card.call(READ)
        report([card], "the previous models")


def budget_above_cap():
    with chassis(1, 64, "memory-mib = 128") as [card]:
        assert "memory-mib exceeds the limit" in card.log.read_text()


CASES = [
    new_models,
    conversion,
    no_room_for_new_models,
    new_models_after_a_change_of_all_entries,
    change_of_every_entry,
    startup,
    subscription,
    undo_and_import,
    update_of_large_models,
    budget_above_cap,
]

if __name__ == "__main__":
    for case in CASES:
        if case.__name__ in (sys.argv[2:] or [case.__name__]):
            print(case.__name__, flush=True)
            case()
