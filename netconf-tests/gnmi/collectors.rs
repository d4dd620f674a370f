//! Updates from which a collector can keep the order, the keys and the unity of entries.

use super::Client;
use crate::support::agent::{Agent, Settings, root};
use crate::support::xml::BASE;

fn start() -> Agent {
    let mut settings = Settings { modules: Some(vec!["tables".to_owned()]), ..super::settings() };
    let extensions = root().join("netconf-tests/secrets").display().to_string();
    settings.arguments.extend(["--yang-dir".to_owned(), extensions]);
    Agent::start_with(settings)
}

/// Runs a script in which `%` stands for `/hall/`.
#[track_caller]
fn check(script: &str) {
    let agent = start();
    let mut client = Client::at(&agent);
    client.check(&script.replace('%', "/hall/"));
}

#[test]
fn a_new_order_sends_the_list_again() {
    check(
        r#"set replace /hall json:{"rule":[{"name":"b"}]}
        subscribe on_change /hall => %rule[name=b]/name=b sync
        set update %rule[name=a]/name a
        next => %rule[name=a]/name=a
        order rule => b a
        set replace /hall json:{"rule":[{"name":"a"},{"name":"b"}]}
        next => -%rule[name=a] -%rule[name=b]
        next => %rule[name=a]/name=a %rule[name=b]/name=b
        order rule => a b
        set replace /hall json:{"rule":[{"name":"c"},{"name":"a"},{"name":"b"}]}
        next => -%rule[name=a] -%rule[name=b]
        next => ~%rule[name=c]/name=c
        order rule => c a b
        set delete %rule[name=a] update %rule[name=c]/note x
        next => -%rule[name=a] %rule[name=c]/note=x"#,
    );
}

#[test]
fn an_atomic_entry_has_its_own_notification_with_all_leafs() {
    check(
        "set update %route[name=a]/hop x update %route[name=a]/metric 1 update %route[name=b]/hop y
        subscribe once %route/hop => atomic=%route[name=a] %route[name=a]/hop=x atomic=%route[name=b] %route[name=b]/hop=y sync
        subscribe on_change /hall updates_only=1 => sync
        set update %route[name=a]/metric 2
        next => atomic=%route[name=a] %route[name=a]/hop=x %route[name=a]/metric=2 %route[name=a]/name=a
        set delete %route[name=b]
        next => -%route[name=b]
        set delete %route[name=a]/hop
        next => -%route[name=a]/hop
        next => atomic=%route[name=a] %route[name=a]/metric=2 %route[name=a]/name=a
        get %route[name=a]/metric => %route[name=a]/metric=2",
    );
}

#[test]
fn a_key_comes_back_as_the_request_spells_it() {
    check(
        "set update %lamp[colour=red][slot=7]/watts 5
        get %lamp[colour=red][slot=07]/watts => %lamp[colour=red][slot=07]/watts=5
        get %lamp[colour=tables:red]/watts => %lamp[colour=tables:red][slot=7]/watts=5
        subscribe on_change %lamp[colour=red]/watts => %lamp[colour=red][slot=7]/watts=5 sync
        set delete %lamp[colour=red][slot=7]
        next => -%lamp[colour=red][slot=7]/watts",
    );
}

#[test]
fn a_container_with_only_deletions_selects_no_case() {
    let agent = start();
    let mut session = agent.session();
    let hall = |content: &str| format!("<hall xmlns='urn:quorate:test:tables'>{content}</hall>");
    let (timer, sensor) = ("<timer><hour>6</hour></timer>", "<sensor><lux>9</lux></sensor>");
    let emptied = &format!("<timer><hour xmlns:nc='{BASE}' nc:operation='remove'/></timer>");

    for edit in [[emptied, sensor], [sensor, emptied]] {
        session.edit("running", &hall(timer)).ok();
        session.edit("running", &hall(&edit.concat())).ok();
        session.holds("running", &hall(sensor));
    }
    session.edit("running", &hall(&[timer, sensor].concat())).fails_with("bad-element");
}
