//! Export, import, `load override`, the changes of a revision, and netmiko.

use super::{Logins, Outcome, quorate, script};
use crate::support::access::{People, settings};
use crate::support::agent::{Agent, PASSWORD, root};

const DATA: &str = r#"configure
set quorate-test:top kind round marker either 7 flag
set server " a\n\"b\"\r\u{9b}" comment "" alias ["[x]" y]
set order [z . a]
set payload "<bounds xmlns=\"urn:quorate:test\"><low>1</low></bounds>"
set markup "<a xmlns=\"urn:x\" b=\"1\">x <c/> y</a>"
commit"#;

#[test]
#[ignore = "slow"]
fn an_import_restores_exactly_what_was_exported() {
    let agent = Agent::start();
    script(&agent, DATA).ok();
    let read =
        || agent.session().request("<get-config><source><running/></source></get-config>").raw;
    let exported = read();
    for (file, beginning) in [("a.xml", "<config"), ("a.json", "{"), ("a.set", "#")] {
        quorate(&agent, &format!("export {file}")).ok();
        assert!(std::fs::read_to_string(agent.path(file)).unwrap().starts_with(beginning));
        assert_eq!(
            quorate(&agent, &format!("import {file}")).ok(),
            "The changes have no effect.\n"
        );
        script(
            &agent,
            "configure; set tag new; delete payload; delete nacm; insert order a first; commit",
        )
        .ok();
        let changed = read();
        assert!(quorate(&agent, &format!("import --dry-run {file}")).ok().contains("-  tag new;"));
        assert_eq!(read(), changed);
        quorate(&agent, &format!("import {file}")).ok();
        assert_eq!(read(), exported, "{file}");
    }
}

#[test]
fn a_failed_import_or_export_loses_nothing() {
    let mut agent = Agent::start();
    script(&agent, "configure; set tag a; commit").ok();
    quorate(&agent, "export good").ok();
    for text in ["\n", "# nothing", "<?xml version='1.0'?><!-- <tag/> -->"] {
        std::fs::write(agent.path("empty"), text).unwrap();
        quorate(&agent, "import empty").fails_with("the text is empty");
    }
    script(&agent, "configure; load override bytes 99; commit\nset tag b").fails_with("too early");
    std::fs::write(agent.path("returns"), "# note\rset tag a\r").unwrap();
    quorate(&agent, "import --merge returns").fails_with("save the file with LF or CRLF");
    script(&agent, "configure; set tag b; commit confirmed").ok();
    quorate(&agent, "import good").fails_with("waits for confirmation");
    agent.kill();
    quorate(&agent, "export good").fails_with("cannot reach");
    assert!(std::fs::read_to_string(agent.path("good")).unwrap().contains(">a</tag>"));
}

#[test]
fn load_override_keeps_what_the_user_cannot_read() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let mut people = People::at(&agent);
    people.reset("write-default=permit", "box{name=a vault{x=1}} box-two{x=1}");
    logins.script(&agent, "sam", "configure\nload override\nbox { mode m; }\n.\ncommit").ok();
    people.check("root read /a:box|/a:box-two => box{mode=m vault{x=1}}");
}

#[test]
fn load_replace_keeps_what_the_user_may_delete_but_not_read() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let mut people = People::at(&agent);
    let replacing = crate::support::access::xml("box@replace{mode=m}");

    for (mode, text) in [
        ("replace", "box { mode m; }"),
        ("replace", r#"{"quorate-test-access:box":{"mode":"m"}}"#),
        ("merge", &replacing),
    ] {
        people.reset("permit create,update,delete /a:box", "box{name=a vault{x=1}} box-two{x=1}");
        logins.script(&agent, "sam", &format!("configure\nload {mode}\n{text}\n.\ncommit")).ok();
        people.check("root read /a:box|/a:box-two => box{mode=m vault{x=1}} box-two{x=1}");
    }
}

#[test]
fn a_table_has_the_columns_of_its_last_entries_too() {
    let agent = Agent::start_with(crate::support::access::settings());
    let items = String::from_iter((0..1200).map(|id| format!("item{{id={id}}} ")));
    let edit = crate::support::access::xml(&format!("box{{{items} item{{id=z colour=blue}}}}"));
    agent.session().edit("running", &edit).ok();

    let table = script(&agent, "show configuration box item | display table").ok();
    assert!(table.starts_with("ID") && table.contains("COLOUR"), "{table:.100}");
    assert!(table.ends_with("blue\n"));
}

#[test]
fn a_table_shows_an_empty_text_in_quotes() {
    let agent = Agent::start_with(crate::support::access::settings());
    script(&agent, "configure\nset box item \"\"\ncommit").ok();

    assert_eq!(script(&agent, "show configuration box item | display table").ok(), "ID\n\"\"\n");
}

#[test]
fn brackets_need_no_spaces() {
    let agent = Agent::start();
    let shown = script(
        &agent,
        "configure; set order [a]; set order [b \"c d\"] order [::1]:80; show order; discard",
    )
    .ok();
    assert_eq!(shown, "order a;\norder b;\norder \"c d\";\norder \"[::1]:80\";\n");
    script(&agent, "configure; set order [a b").fails_with("] is missing");
}

#[test]
fn administrators_see_what_a_revision_has_changed() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.reset("for *; deny read /a:box/a:secret; permit *", "box{name=a inner{x=t}}");
    people
        .check("root edit box{name=b secret=s inner{x@delete}} => ok\nroot edit box{mode=m} => ok");
    assert_eq!(
        script(&agent, "show history 2 | display set").ok(),
        "delete box inner x\nset box name b\nset box secret s\n"
    );
    let reply = people.ask("boss", "c:get-changes{revision=2}");
    let [deleted, replaced] = &reply.element.children[..] else { panic!("{}", reply.raw) };
    assert!(reply.raw.contains("<name xmlns=\"urn:quorate:test:access\">b<"), "{}", reply.raw);
    assert_eq!(deleted.child("operation").text, "delete");
    assert_eq!(replaced.child("target").text, "/quorate-test-access:box/name");
    assert_eq!(["before", "after"].map(|it| &replaced.child(it).child("name").text), ["a", "b"]);
    people.check(
        "ann c:get-changes{revision=2} => forbidden
         boss c:get-changes{revision=9} => invalid-value
         boss c:get-changes => missing-element",
    );
}

#[test]
#[ignore = "slow"]
fn the_junos_driver_of_netmiko_configures_and_commits() {
    let python = crate::interop::program("python");
    let agent = Agent::start_with(settings());
    let mut command = std::process::Command::new(python);
    command.arg(root().join("netconf-tests/interop/with_netmiko.py"));
    command.args([&agent.ssh_port().to_string(), "boss", PASSWORD]);
    Outcome::of(command, "").ok();
    People::at(&agent).check("root read /a:box => box{name=second tag=a}");
}
