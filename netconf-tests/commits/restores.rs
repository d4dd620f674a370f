//! The same partial export through every request that can replace a datastore.

use crate::gnmi;
use crate::private_candidates::private;
use crate::shell::{quorate, script};
use crate::support::access::{People, nacm, settings};
use crate::support::agent::{Agent, PASSWORD, Settings};
use crate::support::http;
use crate::support::session::{REPLACE, Session};
use crate::support::ssh;
use std::net::Ipv4Addr;

const DATA: &str = "box{name=a secret=s}";
const JSON: &str =
    r#"{"@":{"quorate-cluster:partial":true},"quorate-test-access:box":{"name":"a"}}"#;

/// `ann` may delete the secret, but can read neither it nor the rules.
const STAFF: &str = "deny read /a:box/a:secret; deny read module-name=ietf-netconf-acm; permit *";

#[derive(Debug, Clone, Copy)]
enum Way {
    /// A `<copy-config>` of the file with this name to a datastore. No name stands for inline data.
    Copy(&'static str, &'static str),
    PrivateCopy,
    DefaultReplace(&'static str),
    Http(&'static str, &'static str),
    Gnmi,
}

const WAYS: [Way; 13] = [
    Way::Copy("", "running"),
    Way::Copy("part", "running"),
    Way::Copy("copy", "running"),
    Way::Copy("", "candidate"),
    Way::Copy("part", "startup"),
    Way::PrivateCopy,
    Way::DefaultReplace(""),
    Way::DefaultReplace("part"),
    Way::Http("PUT", "/restconf/data"),
    Way::Http("PUT", "/restconf/data?comment=restored"),
    Way::Http("PUT", "/restconf/ds/ietf-datastores:startup"),
    Way::Http("POST", "/restconf/load?mode=override"),
    Way::Gnmi,
];

/// Lets `ann` export `DATA`, and root make an edit. Then `user` restores the export in each way.
/// `expected` is the content afterwards, or `None` for a refusal.
#[track_caller]
fn check(dialect: &str, rules: &str, edit: &str, user: &str, expected: Option<&str>) {
    let users = http::settings().file;
    let file =
        format!("dialect = '{dialect}'\n{users}[datastores]\nurl-dir = 'files'\nstartup = true\n");
    let agent = Agent::start_with(Settings { file, ..settings() });
    let mut people = People::at(&agent);
    let mut gnmi = gnmi::Client::at(&agent);

    for way in WAYS {
        people.reset(&format!("{STAFF}; for admin; {rules}"), DATA);
        people.check(&format!(
            "ann copy-config{{target{{url=file:///part}} source{{running}}}} => ok
             root copy-config{{target{{url=file:///copy}} source{{url=file:///part}}}} => ok
             root validate{{source{{url=file:///part}}}} => ok
             root edit-config{{target{{running}} url=file:///part}} => ok
             root edit {edit} => ok
             root copy-config{{target{{startup}} source{{running}}}} => ok"
        ));

        let result = match way {
            Way::Gnmi => {
                gnmi.check(&format!("user {user}"));
                let answer = gnmi.ask(&format!("set replace / json_ietf:{JSON}"));
                if answer == "ok" { Ok(()) } else { Err(answer) }
            }
            _ => restore(&agent, people.session(user), user, way),
        };

        let Some(expected) = expected else {
            assert!(
                result.as_ref().is_err_and(|it| it.contains("is partial")),
                "{way:?}: {result:?}"
            );
            continue;
        };
        assert_eq!(result, Ok(()), "{way:?}");
        if format!("{way:?}").contains("startup") {
            people.check("root copy-config{target{running} source{startup}} => ok");
        }
        people.check(&format!("root read /a:box => {expected}"));
        assert!(has_rules(&mut people), "{way:?}");
    }
}

fn has_rules(people: &mut People<'_>) -> bool {
    people.ask("root", "read /*").raw.contains("rule-list")
}

fn restore(agent: &Agent, session: &mut Session, user: &str, way: Way) -> Result<(), String> {
    let source = |file| match file {
        "" => std::fs::read_to_string(agent.path("files/part")).unwrap(),
        name => format!("<url>file:///{name}</url>"),
    };
    let ask = |session: &mut Session, request: &str| {
        let reply = session.request(request);
        if reply.is_ok() { Ok(()) } else { Err(reply.raw) }
    };
    let copy = |session: &mut Session, file, target| {
        let parameters = format!("<target><{target}/></target><source>{}</source>", source(file));
        ask(session, &format!("<copy-config>{parameters}</copy-config>"))?;
        ask(session, "<commit/>")
    };

    match way {
        Way::Copy(file, target) => copy(session, file, target),
        Way::PrivateCopy => {
            let mut client = ssh::Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST);
            assert!(client.password(user, PASSWORD));
            copy(&mut private(client.netconf()), "", "candidate")
        }
        Way::DefaultReplace(file) => {
            let parameters = format!("<target><running/></target>{REPLACE}{}", source(file));
            ask(session, &format!("<edit-config>{parameters}</edit-config>"))
        }
        Way::Http(method, path) => {
            let body = format!(r#"{{"ietf-restconf:data":{JSON}}}"#);
            let response = http::Client::at(agent).user(user).request(method, path, &[], &body);
            if response.status < 300 { Ok(()) } else { Err(response.body) }
        }
        Way::Gnmi => unreachable!("it has a client of its own"),
    }
}

#[test]
#[ignore = "slow"]
fn an_administrator_cannot_delete_what_the_exporter_did_not_see() {
    for dialect in ["standard", "netopeer2"] {
        check(dialect, "permit *", "box{name=b}", "boss", None);
    }
}

#[test]
fn one_deny_rule_for_the_administrator_makes_no_difference() {
    check("standard", "deny read /a:box-two; permit *", "box{name=b}", "boss", None);
}

#[test]
#[ignore = "slow"]
fn a_restore_that_deletes_nothing_is_accepted() {
    let rules = "deny read module-name=ietf-netconf-acm; permit *";
    check("standard", rules, "box{name=b secret@delete}", "boss", Some("box{name=a}"));
}

#[test]
#[ignore = "slow"]
fn users_restore_their_own_backups_and_hidden_data_stay() {
    for dialect in ["standard", "netopeer2"] {
        check(dialect, "permit *", "box{name=b item{id=new}}", "ann", Some(DATA));
    }
}

#[test]
fn load_replace_refuses_a_partial_export() {
    let agent = Agent::start_with(settings());
    People::at(&agent).reset(STAFF, DATA);
    script(&agent, &format!("configure\nload replace\n{JSON}\n.\ncommit")).fails_with("is partial");
}

#[test]
fn import_checks_a_partial_export_that_is_not_its_first_file() {
    let agent = Agent::start_with(settings());
    std::fs::write(agent.path("small"), "set box name b").unwrap();
    std::fs::write(agent.path("part"), JSON).unwrap();
    quorate(&agent, "import small").result().unwrap();
    quorate(&agent, "import small part").result().unwrap();

    let mut people = People::at(&agent);
    people.check("root read /a:box => box{name=a}");
    people.reset(STAFF, DATA);
    quorate(&agent, "import small part").fails_with("is partial");

    std::fs::write(agent.path("rules"), nacm(STAFF)).unwrap();
    quorate(&agent, "import rules part").fails_with("is partial");
    quorate(&agent, "import rules small part").fails_with("is partial");

    std::fs::write(agent.path("whole"), quorate(&agent, "export").ok()).unwrap();
    quorate(&agent, "import whole part").result().unwrap();
    quorate(&agent, "import --merge small part").result().unwrap();
    people.check(&format!("root read /a:box => {DATA}"));
    assert!(has_rules(&mut people));
}

#[test]
fn the_log_says_how_to_undo_the_loss_of_all_rules_and_passwords() {
    let agent = Agent::start_with(Settings {
        file: "[cluster]\nnode-name = 'n1'\n".to_owned(),
        ..settings()
    });
    quorate(&agent, "cluster layout local /quorate-test-access:login").ok();
    let mut people = People::at(&agent);
    people.reset(STAFF, "login{password=$0$sesame}");
    let before = people.session("root").read("running");
    let undo = format!("cluster rollback {} n1", people.revision());

    std::fs::write(agent.path("unmarked"), "set box name a").unwrap();
    quorate(&agent, "import unmarked").result().unwrap();
    agent.await_log(&format!("can write now undo=\"quorate {undo}\""));
    agent.await_log(&format!("deleted all passwords undo=\"quorate {undo}\""));

    quorate(&agent, &undo).ok();
    assert_eq!(people.session("root").read("running"), before);
    assert!(has_rules(&mut people));
}
