//! RFC 5717: partial locks. `musts/rfc5717.txt` lists its requirements, and `support/access.rs` explains the scripts.

use crate::shell::script;
use crate::support::access::{People, operation, settings, xml};
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::reply::Reply;
use crate::support::session::Session;
use crate::support::xml::{Element, escape};

const NAMESPACE: &str = "urn:ietf:params:xml:ns:netconf:partial-lock:1.0";
const OWN: &str = "urn:quorate:test:access";
const DATA: &str = "box{name=a mode=on extra=e tcp=t inner{x=1} item{id=1 x=1} item{id=2 x=2} step{x=1} step{x=2} step{x=3} tag=a tag=b}";
const FIRST: &str = "/a:box/a:item[a:id='1']";
const SECOND: &str = "/a:box/a:item[a:id='2']";

/// Runs a test with a new agent that has `DATA`, which everybody may change.
fn check(test: impl FnOnce(&Agent, &mut People<'_>)) {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.reset("write-default=permit", DATA);
    test(&agent, &mut people);
}

fn request(session: &mut Session, selects: &[&str]) -> Reply {
    let selects = String::from_iter(
        selects.iter().map(|it| format!("<select xmlns:a=\"{OWN}\">\n{}\n</select>", escape(it))),
    );
    session.request(&format!("<partial-lock xmlns=\"{NAMESPACE}\">{selects}</partial-lock>"))
}

#[track_caller]
fn lock(session: &mut Session, select: &str) -> String {
    let reply = request(session, &[select]);
    reply.element.value("lock-id").expect(&reply.raw)
}

fn unlock(session: &mut Session, id: &str) -> Reply {
    session.request(&format!(
        "<partial-unlock xmlns=\"{NAMESPACE}\"><lock-id>{id}</lock-id></partial-unlock>"
    ))
}

fn nodes(lock: &Element) -> Vec<String> {
    lock.all("locked-node").for_each(Element::is_instance_identifier);
    lock.all("locked-node")
        .map(|it| it.canonical_text().replace(&format!("{{{OWN}}}"), "a").replace('"', "'"))
        .collect()
}

fn monitored(session: &mut Session) -> Vec<Element> {
    let reply = session.request(&operation("get /ncm:netconf-state/ncm:datastores"));
    let datastores = reply.data().child("netconf-state").child("datastores").all("datastore");
    datastores
        .flat_map(|it| it.all("locks"))
        .flat_map(|it| it.all("partial-lock"))
        .cloned()
        .collect()
}

fn denied_by(holder: &Session) -> String {
    format!("lock-denied (session-id={})", holder.id)
}

/// 2.2, 2.3 and 2.4.1.1.
#[test]
fn the_reply_names_the_lock_and_its_nodes() {
    check(|_, people| {
        let ann = people.session("ann");
        assert!(ann.has("urn:ietf:params:netconf:capability:partial-lock:1.0"));
        for (selects, expected) in [
            (&[FIRST][..], &[FIRST][..]),
            (&[SECOND, "/a:box/a:secret", "/a:box/a:item"], &[FIRST, SECOND]),
            (&["//a:item[a:x > 1]/a:x/.. | a:box/a:name/text()"], &["/a:box/a:name", SECOND]),
            (&["/a:box/a:tag[last()]"], &["/a:box/a:tag[.='b']"]),
            (&["/"], &["/a:box"]),
        ] {
            let reply = request(ann, selects);
            assert_eq!(nodes(&reply.element), expected, "{}", reply.raw);
            assert_eq!(reply.element.children[0].name, "lock-id");
            assert!(reply.element.children.iter().all(|it| it.namespace == NAMESPACE));
        }
    });
}

/// 2.4.1.1.
#[test]
fn bad_expressions_lock_nothing() {
    check(|_, people| {
        let root = people.session("root");
        for (selects, expected) in [
            (&[][..], "missing-element (bad-element=select)"),
            (&[FIRST, ""], "invalid-value"),
            (&[FIRST, "/a:box["], "invalid-value"),
            (&[FIRST, "/undeclared:box"], "invalid-value"),
            (&[FIRST, &"(".repeat(5_000)], "invalid-value"),
            (&[FIRST, "count(/a:box)"], "invalid-value [not-a-node-set]"),
            (
                &["/a:box/a:secret", "/a:nowhere", "/*[local-name()='netconf-state']"],
                "operation-failed [no-matches]",
            ),
            (&[FIRST; 1_001], "too-big"),
        ] {
            let reply = request(root, selects);
            reply.fails(expected);
            assert_eq!(reply.error().error_type, "protocol");
            assert!(monitored(root).is_empty());
        }
    });
}

/// 2.4.1. A change can also remove a node through a `when` or a choice. The order of a list belongs
/// to its parent.
#[test]
#[ignore = "slow"]
fn exactly_the_selected_subtrees_are_protected() {
    check(|_, people| {
        for (select, refused, accepted) in [
            (FIRST, "item{id=1 y=1}", "item{id=1 x=1} item{id=2 y=1}"),
            ("//a:item", "item@delete{id=2}", "item{id=3}"),
            ("//a:item/a:x", "item@replace{id=1}", "item@replace{id=1 x=1 y=1}"),
            ("//a:inner", "inner{y=1}", "name=b"),
            ("//a:tag[.='a']", "tag@delete=a", "tag@delete=b tag=c"),
            ("//a:step[3]", "step@first{x=3 y=1}", "step@first{x=3}"),
            ("/a:box", "step@first{x=3}", "name=a"),
            ("//a:extra", "mode=off", "name=b"),
            ("//a:tcp", "udp=u", "name=b"),
        ] {
            people.reset("write-default=permit", DATA);
            let id = lock(people.session("ann"), select);
            people.check(&format!(
                "bob edit box{{{refused}}} => in-use
                 root edit box@delete => in-use
                 bob edit box{{{accepted}}} => ok
                 ann edit box{{{refused}}} => ok"
            ));
            unlock(people.session("ann"), &id).ok();
        }
    });
}

/// 2.1 and 2.5.
#[test]
fn a_lock_holds_against_every_operation_and_the_command_line() {
    check(|agent, people| {
        let rollback = format!("c:rollback-to-revision{{revision={}}}", people.revision());
        people.check("root edit box{name=b} => ok\n root stage box{name=c} => ok");
        let id = lock(people.session("ann"), "/a:box/a:name");
        for change in [
            "edit box{name=c}",
            "edit-data running config{a:box{name=c}}",
            "copy box{name=c}",
            "copy-config{target{running} source{candidate}}",
            "commit",
            "commit{confirmed}",
            &rollback,
        ] {
            let reply = people.ask("root", change);
            reply.fails("in-use [locked]");
            assert_eq!(reply.error().error_type, "application");
        }
        script(agent, "configure; set box name c; commit").fails_with("lock");
        people.check("bob read /a:box/a:name => box{name=b}\n bob validate{source{candidate}} => ok\n ann commit => ok");
        unlock(people.session("ann"), &id).ok();
        people.ask("root", &rollback).ok();
    });
}

/// 2.4.1.
#[test]
fn a_conflict_with_another_lock_denies_the_whole_request() {
    check(|_, people| {
        let denied = denied_by(people.session("ann"));
        people.ask("ann", "lock{target{running}}").ok();
        for user in ["ann", "bob"] {
            request(people.session(user), &[FIRST]).fails(&denied);
        }
        people.check("ann unlock{target{running}} => ok\n bob lock{target{candidate}} => ok");
        lock(people.session("ann"), SECOND);
        for select in [SECOND, "/a:box", "//a:x", "/"] {
            request(people.session("bob"), &[FIRST, select]).fails(&denied);
        }
        lock(people.session("root"), FIRST);
    });
}

/// 2.4.1 and 2.5.
#[test]
fn a_partial_lock_denies_the_global_lock_even_to_its_holder() {
    check(|_, people| {
        lock(people.session("ann"), FIRST);
        for user in ["ann", "bob"] {
            people.ask(user, "lock{target{running}}").fails(&denied_by(people.session("ann")));
        }
        people.ask("bob", "lock{target{candidate}}").ok();
    });
}

/// 2.4.1 and 2.4.2.
#[test]
fn overlapping_locks_are_released_one_by_one_and_only_by_their_holder() {
    check(|_, people| {
        for id in [FIRST, "/a:box", FIRST].map(|select| lock(people.session("ann"), select)) {
            unlock(people.session("bob"), &id).fails("invalid-value");
            people.check("bob edit box{item{id=1 x=new}} => in-use");
            unlock(people.session("ann"), &id).ok();
            for wrong in [&id, "99", "x", "-1", "4294967296"] {
                unlock(people.session("ann"), wrong).fails("invalid-value");
            }
        }
        people.check("bob edit box{item{id=1 x=new}} => ok");
    });
}

/// 2.4.1 and 2.4.2. A container without `presence` is never deleted, only emptied.
#[test]
fn deleted_nodes_leave_a_lock_that_can_still_be_released() {
    check(|_, people| {
        let id = lock(people.session("ann"), "//a:item | //a:name | //a:inner");
        people.check(
            "ann edit box{item@delete{id=1}} => ok
             bob edit box{item{id=1}} => ok
             bob edit box{item{id=2 x=new}} => in-use
             ann edit box@delete => ok
             bob edit box{name=b item{id=2}} => ok
             bob edit box{inner{x=2}} => in-use
             bob lock{target{running}} => lock-denied",
        );
        unlock(people.session("ann"), &id).ok();
    });
}

/// 2.6.2.
#[test]
fn a_pending_confirmed_commit_denies_partial_locks() {
    check(|_, people| {
        people.check("ann stage box{name=b} => ok\n ann commit{confirmed} => ok");
        for user in ["ann", "bob"] {
            request(people.session(user), &[FIRST]).fails("in-use [outstanding-confirmed-commit]");
        }
        people.check("ann cancel-commit => ok\n bob read /a:box/a:name => box{name=a}");
        lock(people.session("bob"), FIRST);
    });
}

/// 2.1 and 3.
#[test]
#[ignore = "slow"]
fn a_lock_ends_with_its_session() {
    let mut agent = Agent::start_with(settings());
    let mut other = agent.session();
    other.edit("running", &xml(DATA)).ok();
    let kill = |it: Session| {
        agent.session().ok(&operation(&format!("kill-session{{session-id={}}}", it.id)))
    };
    for end in [&Session::close as &dyn Fn(Session), &drop, &kill] {
        let mut holder = agent.session();
        lock(&mut holder, FIRST);
        end(holder);
        eventually("the lock ends", || monitored(&mut other).is_empty().then_some(()));
    }
    lock(&mut other, FIRST);
    agent.crash();
    lock(&mut agent.session(), FIRST);
}

#[test]
#[ignore = "slow"]
fn locks_and_their_nodes_are_limited() {
    check(|_, people| {
        let too_many = "resource-denied [quorate:too-many-locks]";
        let items = String::from_iter((0..1_000).map(|id| format!("item{{id={id}}} ")));
        people.ask("root", &format!("edit box{{{items}}}")).ok();
        let root = people.session("root");
        request(root, &["/a:box/a:item", "/a:box/a:name"]).fails(too_many);
        let ids = [FIRST; 100].map(|select| lock(root, select));
        request(root, &[FIRST]).fails(too_many);
        for id in ids {
            unlock(root, &id).ok();
            lock(root, "/a:box/a:item");
        }
        request(people.session("ann"), &["/a:box/a:name"]).fails(too_many);
    });
}

/// 2.4.1.1: the rights are checked before the other locks.
#[test]
fn a_lock_needs_the_right_to_execute() {
    check(|_, people| {
        lock(people.session("root"), FIRST);
        for name in ["partial-lock", "lock"] {
            people.reset(&format!("deny exec rpc-name={name}"), DATA);
            request(people.session("ann"), &[FIRST]).fails_with("access-denied");
        }
    });
}

#[test]
fn hidden_nodes_are_neither_selected_nor_named() {
    check(|_, people| {
        people
            .reset("write-default=permit; deny read /a:box/a:item", "box{name=a item{id=MARKER}}");
        lock(people.session("root"), "//a:item[a:id='MARKER']");
        request(people.session("ann"), &["//a:item", "/a:box[a:item]/a:name"])
            .fails("operation-failed [no-matches]");
        for request in ["edit box@delete", "get /ncm:netconf-state", "get-data operational"] {
            let reply = people.ask("ann", request);
            assert!(
                !reply.is_ok() && !reply.raw.contains("MARKER'") && !reply.raw.contains("MARKER\""),
                "{}",
                reply.raw
            );
        }
    });
}

/// RFC 6022, 2.1.2.
#[test]
fn monitoring_shows_each_lock() {
    check(|_, people| {
        let id = lock(people.session("ann"), "//a:item");
        let [shown] = &monitored(people.session("bob"))[..] else { panic!("expected one lock") };
        assert_eq!(shown.value("lock-id"), Some(id));
        assert_eq!(shown.value("locked-by-session"), Some(people.session("ann").id.to_string()));
        assert!(shown.find("locked-time").and(shown.find("select")).is_some());
        assert_eq!(nodes(shown), [FIRST, SECOND]);
    });
}

#[test]
#[ignore = "slow"]
fn a_lock_holds_on_all_members_and_under_a_new_leader() {
    let mut cluster = Cluster::start_like(3, &settings());
    let (leader, home) = (cluster.leader(), cluster.follower());
    let mut holder = cluster.session(home);
    holder.edit("running", &xml(DATA)).ok();
    let id = lock(&mut holder, FIRST);
    let mut lost = cluster.session(leader);
    lock(&mut lost, SECOND);
    let change = |id: u8| operation(&format!("edit box{{item{{id={id} x=new}}}}"));
    let holds = |cluster: &Cluster| {
        for mut other in cluster.running().into_iter().map(|node| cluster.session(node)) {
            other.request(&change(1)).fails("in-use [locked]");
            request(&mut other, &[FIRST]).fails(&denied_by(&holder));
        }
    };
    let late = cluster.add();
    cluster.nodes[late].agent.settings().modules = settings().modules;
    cluster.start_joining(late, leader);
    cluster.ready(late);
    holds(&cluster);
    cluster.nodes[leader].agent.kill();
    let mut other = cluster.session(cluster.leader());
    eventually("the lock of the lost member ends", || {
        other.request(&change(2)).is_ok().then_some(())
    });
    holds(&cluster);
    unlock(&mut holder, &id).ok();
    other.ok(&change(1));
}
