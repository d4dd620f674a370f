//! Transaction ids (draft-ietf-netconf-transaction-id).

use crate::support::access::{People, operation, settings, xml};
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::reply::Reply;
use crate::support::session::{Session, edit_config};
use crate::support::xml::Element;

const NAMESPACE: &str = "urn:ietf:params:xml:ns:netconf:txid:1.0";
const WITH_ETAG: &str =
    "<with-etag xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-txid'>true</with-etag>";

fn id(element: &Element) -> String {
    element.attributes[&(NAMESPACE.to_owned(), "etag".to_owned())].clone()
}

fn read(session: &mut Session, datastore: &str, etag: &str) -> Reply {
    session.request(&format!("<get-config xmlns:t='{NAMESPACE}' t:etag='{etag}'><source><{datastore}/></source></get-config>"))
}

/// Sets `/box/name` if `/box` has this id.
fn edit_if(session: &mut Session, datastore: &str, etag: &str, name: &str) -> Reply {
    let content = format!(
        "<box xmlns='urn:quorate:test:access' xmlns:t='{NAMESPACE}' t:etag='{etag}'><name>{name}</name></box>"
    );
    session.request(&edit_config(datastore, WITH_ETAG, &content))
}

fn edit(session: &mut Session, data: &str) -> String {
    id(session.request(&edit_config("running", WITH_ETAG, &xml(data))).element.child("ok"))
}

#[test]
fn a_read_leaves_out_what_the_client_has() {
    let agent = Agent::start_with(settings());
    let session = &mut agent.session();
    let first = edit(session, "box{name=a inner{x=1}} box-two{x=1}");
    assert_eq!(id(read(session, "running", "?").data()), first);
    assert_eq!(edit(session, "box{name=a}"), first);
    let unchanged = read(session, "running", &first);
    assert_eq!((&*id(unchanged.data()), unchanged.data().children.len()), ("=", 0));

    let second = edit(session, "box{name=b}");
    let reply = read(session, "running", &first);
    let [changed, other] = ["box", "box-two"].map(|name| reply.data().child(name));
    assert_eq!(
        [reply.data(), changed, changed.child("inner"), other].map(id),
        [&second, &second, "=", "="]
    );
    assert!(other.children.is_empty() && changed.value("name").unwrap() == "b");

    session.ok(&operation("stage box{name=c}"));
    let reply = read(session, "candidate", "?");
    assert_eq!(["box", "box-two"].map(|name| id(reply.data().child(name))), ["!", &first]);
}

#[test]
#[ignore = "slow"]
fn ids_are_equal_on_all_members_and_guard_edits_through_each() {
    let mut cluster = Cluster::start_like(3, &settings());
    let first = edit(&mut cluster.session(0), "box{name=a}");
    edit(&mut cluster.session(1), "box-two{x=1}");
    let second = id(edit_if(&mut cluster.session(2), "running", &first, "b").element.child("ok"));
    let third = edit(&mut cluster.session(1), "box-two{x=2}");
    // This member starts from a snapshot.
    crate::backup::back_up(&cluster.nodes[2].agent);
    cluster.nodes[2].agent.kill();
    cluster.nodes[2].spawn_with(&[]);
    cluster.ready(2);
    for mut session in (0..3).map(|node| cluster.session(node)) {
        for stale in [&first, "nonsense", "1-00000000"] {
            let fault = edit_if(&mut session, "running", stale, "c").fails_with("operation-failed");
            assert_eq!(
                fault
                    .info
                    .unwrap()
                    .child("txid-value-mismatch-error-info")
                    .value("mismatch-etag-value")
                    .unwrap(),
                second
            );
        }
        let reply = read(&mut session, "running", "?");
        assert_eq!([reply.data(), reply.data().child("box")].map(id), [&*third, &second]);
    }
}

#[test]
fn a_commit_checks_the_ids_of_its_edits() {
    let agent = Agent::start_with(settings());
    let session = &mut agent.session();
    let first = edit(session, "box{name=a}");
    edit_if(session, "candidate", &first, "b").ok();
    let second = edit(session, "box{mode=on}");
    session.request("<commit/>").fails_with("operation-failed");
    session.ok("<discard-changes/>");
    edit_if(session, "candidate", &second, "b").ok();
    let third = id(session.request(&format!("<commit>{WITH_ETAG}</commit>")).element.child("ok"));
    assert_eq!(id(read(session, "running", &second).data()), third);
}

#[test]
fn data_that_new_rules_show_count_as_changed() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.reset("deny read /a:box/a:secret", "box{name=n secret=s}");
    let before = id(read(people.session("ann"), "running", "?").data());
    people.reset("permit read /a:box", "box{name=n secret=s}");
    assert_eq!(
        read(people.session("ann"), "running", &before)
            .data()
            .child("box")
            .value("secret")
            .unwrap(),
        "s"
    );
}
