//! The events of the module `ietf-netconf-notifications` (RFC 6470).

use crate::support::access::{People, operation, settings};
use crate::support::agent::{Agent, Settings};
use crate::support::events::{ALL, CHANGES, Notification};
use crate::support::session::{END_OF_MESSAGE, Session, hello};
use crate::support::socket::account;

/// Returns the parameters of a session on the Unix socket.
fn local(id: u32) -> String {
    format!("username={} session-id={id}", account())
}

#[test]
#[ignore = "slow"]
fn a_change_names_its_topmost_nodes_and_their_operations() {
    let agent = Agent::start_with(settings());
    let (mut session, mut subscriber) = (agent.session(), agent.session().subscribed(CHANGES));
    session.ok(&operation("edit box{name=a}"));
    let first = subscriber.notification();
    let by = format!("changed-by{{{}}} datastore=running", local(session.id));
    let edit = "edit{target=/a:box/a:name operation=create}";
    assert_eq!(first.text(), format!("netconf-config-change{{{by} {edit} revision=1}}"));
    let history = session.request(&operation("get /c:commit-history")).raw;
    assert!(history.contains(&format!(">{}<", first.content.child("transaction").text)));
    let many = |count| (0..count).map(|at| format!("tag={count}-{at} ")).collect::<String>();
    for (edit, expected) in [
        ("name=b inner{x=1} switch{x=1}", "replace name, create inner/x, create switch"),
        ("inner@delete switch{x=2}", "delete inner/x, replace switch/x"),
        ("switch@delete name@delete", "delete name, delete switch"),
        ("item{id=1 x=1} pair{x=a y=b}", "create item[id='1'], create pair[x='a'][y='b']"),
        ("item{id=1 y=2} item{id=2}", "create item[id='2'], create item[id='1']/y"),
        ("item@delete{id=1} tcp=1", "create tcp, delete item[id='1']"),
        (
            "udp=1 step{x=1} step{x=2}",
            "delete tcp, create udp, create step[x='1'], create step[x='2']",
        ),
        ("step{x=3}", "create step[x='3']"),
        ("step@first{x=3}", "merge step[x='3']"),
        ("name=c tag=a'b\"c", "create name, merge /box"),
        (&many(70).replace(' ', &("x".repeat(2000) + " ")), ""),
        (&many(101), ""),
    ] {
        session.ok(&operation(&format!("edit box{{{edit}}}")));
        let edits = subscriber.notification().edits().join(", ");
        assert_eq!(edits.replace("/a:box/", "").replace("a:", ""), expected, "{edit}");
    }
    // Neither of these changes running.
    session.ok(&operation("edit box{udp=1}"));
    session.ok(&operation(&format!("stage box{{{}}}", many(100))));
    session.ok(&operation("commit"));
    assert_eq!(subscriber.notification().edits().len(), 100);
}

#[test]
#[ignore = "slow"]
fn each_step_of_a_confirmed_commit_is_told() {
    let mut agent = Agent::start_with(settings());
    let filter = "<filter><netconf-confirmed-commit/><netconf-config-change/></filter>";
    let mut subscriber = agent.session().subscribed(filter);
    let (mut one, mut two) = (agent.session(), agent.session());
    let ids = [one.id, two.id];
    let short = |event: &Notification| match event.content.find("changed-by") {
        Some(by) => format!("changed by {}", by.value("username").unwrap_or("server".to_owned())),
        None => {
            let text = event.text().replace(&format!("{} ", local(ids[0])), "one ");
            let text = text.replace(&format!("{} ", local(ids[1])), "two ");
            text["netconf-confirmed-commit{".len()..text.rfind(" revision").unwrap()]
                .replace("confirm-event=", "")
        }
    };
    let mut check = |session: &mut Session, requests: &str, expected: &[&str]| {
        requests.split("; ").for_each(|request| session.ok(&operation(request)));
        assert_eq!(
            Vec::from_iter(expected.iter().map(|_| short(&subscriber.notification()))),
            expected
        );
    };
    let by_user: &str = &format!("changed by {}", account());
    check(
        &mut one,
        "stage box{name=1}; commit{confirmed persist=p}",
        &[by_user, "one start timeout=600"],
    );
    check(
        &mut two,
        "commit{confirmed confirm-timeout=90 persist-id=p}",
        &["two extend timeout=90"],
    );
    check(&mut one, "commit{persist-id=p}", &["one complete"]);
    check(
        &mut one,
        "stage box{name=2}; commit{confirmed persist=p}",
        &[by_user, "one start timeout=600"],
    );
    check(&mut two, "cancel-commit{persist-id=p}", &[by_user, "two cancel"]);
    let expired = [by_user, "one start timeout=1", "changed by server", "timeout"];
    check(&mut one, "stage box{name=3}; commit{confirmed confirm-timeout=1}", &expired);
    let ended = [by_user, "two start timeout=600", "changed by server", "two cancel"];
    check(&mut two, "stage box{name=4}; commit{confirmed}; close-session", &ended);
    check(
        &mut one,
        "stage box{name=5}; commit{confirmed persist=p}",
        &[by_user, "one start timeout=600"],
    );
    agent.crash();
    let all = agent.session().replay(&format!("{filter}{ALL}"));
    assert_eq!(
        Vec::from_iter(all[all.len() - 2..].iter().map(short)),
        ["changed by server", "one cancel"]
    );
}

#[test]
#[ignore = "slow"]
fn sessions_are_told_with_the_reason_of_their_end() {
    let mut agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    let (killer, mut subscriber) = (people.session("root").id, agent.session().subscribed(""));
    let mut check = |session: &str, end: &str| {
        assert_eq!(subscriber.notification().text(), format!("netconf-session-start{{{session}}}"));
        assert_eq!(
            subscriber.notification().text(),
            format!("netconf-session-end{{{session} {end}}}")
        );
    };
    let id = people.session("ann").id;
    people.ask("ann", "close-session").ok();
    check(
        &format!("username=ann session-id={id} source-host=127.0.0.1"),
        "termination-reason=closed",
    );
    let id = agent.session().id;
    check(&local(id), "termination-reason=dropped");
    let victim = agent.session();
    people.ask("root", &format!("kill-session{{session-id={}}}", victim.id)).ok();
    check(&local(victim.id), &format!("killed-by={killer} termination-reason=killed"));
    let mut wire = agent.connect();
    let (id, _) = Session::read_hello(&mut wire);
    wire.send((hello(&[]) + END_OF_MESSAGE).as_bytes());
    check(&local(id), "termination-reason=bad-hello");
    let _open = (people.session("root").id, agent.session());
    drop(people);
    assert!(agent.terminate().success());
    agent.run();
    let stopped =
        "<netconf-session-end><termination-reason>other</termination-reason></netconf-session-end>";
    assert!(agent.session().replay(&format!("<filter>{stopped}</filter>{ALL}")).len() >= 2);
}

#[test]
#[ignore = "slow"]
fn a_start_with_other_modules_tells_the_capabilities_and_keeps_earlier_events() {
    let modules = ["quorate-test-access", "ietf-x509-cert-to-name"].map(str::to_owned).to_vec();
    let mut agent = Agent::start_with(Settings { modules: Some(modules), ..settings() });
    agent.session().ok(&operation("edit box{name=a}"));
    agent.session().ok(&operation("edit box@delete"));
    agent.crash();
    let filter =
        format!("<filter><netconf-capability-change/><yang-library-update/></filter>{ALL}");
    assert_eq!(agent.session().replay(&filter), []);
    agent.settings().modules = Some(vec!["quorate-test-old".to_owned()]);
    agent.crash();
    // A crash before the agent has stored its capabilities would repeat the events.
    assert!(agent.terminate().success());
    agent.run();
    let [change, library] = &agent.session().replay(&filter)[..] else { panic!() };
    let values = |name| Vec::from_iter(change.content.all(name).map(|it| it.text.clone()));
    assert!(change.text().contains("changed-by{server}"), "{change:?}");
    assert!(values("added-capability").iter().any(|it| it.contains("module=quorate-test-old")));
    assert!(
        values("deleted-capability").iter().any(|it| it.contains("module=ietf-x509")),
        "{change:?}"
    );
    let id = format!("content-id={}", library.content.child("content-id").text);
    assert!(values("modified-capability").iter().any(|it| it.ends_with(&id)));
    let changes = agent.session().replay(&format!("{CHANGES}{ALL}"));
    assert_eq!((changes[0].number("revision"), changes[0].edits().len()), (1, 0));
}
