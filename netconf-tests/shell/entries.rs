//! `copy` and `rename`, completion under a false `when`, and partial exports.

use super::terminal::Terminal;
use super::{Logins, quorate, script};
use crate::support::access::{People, settings};
use crate::support::agent::{Agent, Settings};
use crate::support::http;
use crate::support::session::get_config;

#[test]
fn an_entry_is_copied_or_renamed_in_its_place() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.reset("permit *", "box{item{id=1 x=a} pair{x=p y=q} step{x=s y=1} step{x=t}}");

    let commands =
        "copy box item 1 to 2; rename box pair p q to pair r s; edit box; rename step s to u";
    script(&agent, &format!("configure; {commands}; commit")).ok();
    people.check(
        "root read /a:box => box{item{id=1 x=a} item{id=2 x=a} pair{x=r y=s} step{x=u y=1} step{x=t}}",
    );

    for (command, reason) in [
        ("copy box item 1 to 2", "exists"),
        ("rename box item 1 to 2", "exists"),
        ("copy box item 9 to 3", "no such entry"),
        ("copy box item 1 to", "keys"),
        ("rename box inner", "entry of a list"),
    ] {
        script(&agent, &format!("configure; {command}; commit")).fails_with(reason);
    }
}

#[test]
fn a_restricted_user_neither_copies_nor_loses_hidden_data() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let mut people = People::at(&agent);
    people.reset("deny read /a:box/a:item/a:y; permit *", "box{item{id=1 x=a y=hidden}}");

    logins.script(&agent, "sam", "configure; rename box item 1 to 2").fails_with("would lose");
    let copied = logins.script(&agent, "sam", "configure; copy box item 1 to 2; commit");
    assert!(copied.status == 0 && copied.errors.contains("warning"), "{copied:?}");
    people.check("root read /a:box => box{item{id=1 x=a y=hidden} item{id=2 x=a}}");
}

#[test]
fn completion_leaves_out_what_a_false_when_excludes() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let terminal = Terminal::open(&logins.ssh(&agent, "olga", "-t"), 100, 50);

    let offered = terminal.types("configure\rset box ?").shows("vault");
    assert!(!offered.contains("extra"), "{offered}");
    terminal.types("mode on ex\t").ends_with("# set box mode on extra");
    terminal.presses("C-u").types("set box mode on\rset box ex\t").ends_with("# set box extra");
}

#[test]
fn the_page_learns_what_is_excluded_with_its_pending_changes() {
    let agent = Agent::start_with(Settings { file: http::settings().file, ..settings() });
    let client = http::Client::at(&agent);
    let path = "/restconf/excluded/quorate-test-access:box";
    assert_eq!(client.request("POST", path, &[], "").json(), serde_json::json!(["extra"]));

    let patch = r#"{"ietf-yang-patch:yang-patch": {"patch-id": "p", "edit": [{"edit-id": "1",
        "operation": "merge", "target": "/quorate-test-access:box/mode", "value": {"mode": "on"}}]}}"#;
    let answer = client.request("POST", path, &["Content-Type: application/yang-data+json"], patch);
    assert_eq!(answer.json(), serde_json::json!([]));
    agent.session().holds("running", "");
}

#[test]
#[ignore = "slow"]
fn the_export_of_a_restricted_user_says_that_it_is_partial() {
    let logins = Logins::new();
    let mut settings = logins.settings();
    settings.file += &http::settings().file;
    let agent = Agent::start_with(settings);
    People::at(&agent)
        .reset("deny read /a:box/a:secret; for admin; permit *", "box{name=a secret=s}");

    for format in ["set", "xml", "json"] {
        let command = format!("show configuration | display {format}");
        assert!(!logins.script(&agent, "olga", &command).ok().contains("partial"));

        let export = logins.script(&agent, "sam", &command);
        assert!(
            export.errors.contains("partial") && export.output.contains("partial"),
            "{export:?}"
        );
        std::fs::write(agent.path("part"), export.output).unwrap();
        quorate(&agent, "import part").fails_with("is partial");
        quorate(&agent, "import --merge part").result().unwrap();
    }

    std::fs::write(agent.path("part"), logins.script(&agent, "sam", "show configuration").ok())
        .unwrap();
    quorate(&agent, "import part").fails_with("is partial");

    let client = http::Client::at(&agent);
    let mark = |user| client.user(user).get("/restconf/data").header("quorate-partial").is_some();
    assert_eq!(["ann", "boss"].map(mark), [true, false]);
}

#[test]
#[ignore = "slow"]
fn the_saved_reply_of_a_restricted_user_deletes_no_hidden_data() {
    let agent = Agent::start_with(Settings { file: http::settings().file, ..settings() });
    let mut people = People::at(&agent);
    people.reset("deny read /a:box/a:secret; for admin; permit *", "box{name=a secret=s}");

    let client = http::Client::at(&agent);
    let mut replies = |user: &str| {
        let session = people.session(user);
        session.send(&get_config("running", ""));
        let netconf = session.read_message().unwrap();

        let restconf = ["json", "xml"].map(|encoding| {
            let accept = format!("Accept: application/yang-data+{encoding}");
            client.user(user).request("GET", "/restconf/data?content=config", &[&accept], "").body
        });
        [netconf].into_iter().chain(restconf).collect::<Vec<_>>()
    };
    let (whole, partial) = (replies("boss"), replies("ann"));

    for reply in whole {
        std::fs::write(agent.path("reply"), reply).unwrap();
        quorate(&agent, "import reply").result().unwrap();
    }

    for reply in partial {
        std::fs::write(agent.path("reply"), reply).unwrap();
        quorate(&agent, "import reply").fails_with("is partial");
        quorate(&agent, "import --merge reply").result().unwrap();
    }
    people.check("root read /a:box => box{name=a secret=s}");
}
