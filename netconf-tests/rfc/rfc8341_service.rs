//! RFC 8341 in operation: the first start, transports, clusters, counters and the log.

use crate::support::access::{People, nacm, operation, settings, xml};
use crate::support::agent::{Agent, PASSWORD};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::needs;
use crate::support::session::{Session, Speaks};
use crate::support::ssh::Client;
use crate::support::wire::Wire;
use crate::unix::{ACCOUNT, agent_with_name_service, connect_as_account};
use std::net::Ipv4Addr;

/// Connects its standard input and output to a socket, as another account.
const RELAY: &str = "
import os, select, socket, sys
os.setgid(int(sys.argv[1])); os.setuid(int(sys.argv[1]))
agent = socket.socket(socket.AF_UNIX); agent.connect(sys.argv[2])
other = {0: agent.fileno(), agent.fileno(): 1}
while data := os.read(ready := select.select(list(other), [], [])[0][0], 4096):
    os.write(other[ready], data)
";

/// Returns the lines of the log that contain all these texts, without quotes.
fn lines(agent: &Agent, texts: &[&str]) -> Vec<String> {
    let log = agent.log().replace('"', "").replace('\n', " \n");
    log.lines().filter(|line| texts.iter().all(|it| line.contains(it))).map(str::to_owned).collect()
}

/// Checks the numbers of denied operations and of denied writes.
#[track_caller]
fn check_counters(people: &mut People<'_>, operations: u32, writes: u32) {
    people.check(&format!(
        "root get /n:nacm/*[starts-with(local-name(), 'denied')] => n:nacm{{\
         denied-operations={operations} denied-data-writes={writes} denied-notifications=0}}"
    ));
}

#[test]
#[ignore = "slow"]
fn a_new_agent_lets_only_administrators_write() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    assert_eq!(people.revision(), 0);
    assert!(people.session("ann").has("urn:ietf:params:xml:ns:yang:ietf-netconf-acm?"));
    people.check(
        "boss read //n:group | //n:rule/n:action => n:nacm{groups{group{name=admin}} \
             rule-list{name=admin group=admin rule{name=permit-all action=permit}}}
         boss edit box{name=n vault{x=1}} => ok
         ann read /* => box{name=n}
         ann edit box{name=m} => denied
         ann edit n:nacm{groups{group{name=admin user-name=ann}}} => denied
         boss edit n:nacm{groups{group{name=admin user-name=ann}}} => ok
         ann edit box{name=m} => ok",
    );
}

#[test]
#[ignore = "slow"]
fn rules_in_the_initial_configuration_replace_the_first_rules() {
    for (rules, writer, reader) in [("nothing", "boss", "ann"), ("permit *", "ann", "boss")] {
        let mut agent = Agent::stopped(settings());
        let file = agent.path("initial.xml");
        std::fs::write(&file, nacm(rules) + &xml("box{fixed{x=1}}")).expect("a file");
        agent.add_arguments(&["--initial-config", &file.to_string_lossy()]);
        agent.run();
        People::at(&agent).check(&format!(
            "{reader} read /* => box{{fixed{{x=1}}}}
             {reader} edit box{{name=n}} => denied
             {writer} edit box{{name=n}} => ok"
        ));
    }
}

#[test]
#[ignore = "slow"]
fn a_lockout_is_logged_and_lasts_until_a_recovery_session_repairs_it() {
    let mut agent = Agent::start_with(settings());
    People::at(&agent).check("boss edit box{name=n} n:nacm@replace{rule-list{name=empty}} => ok");
    eventually("a warning", || lines(&agent, &["WARN", "recovery session"]).pop());
    agent.crash();
    People::at(&agent).check(
        "boss edit box{name=m} => denied
         root edit n:nacm{write-default=permit} => ok
         boss edit box{name=m} => ok",
    );
}

/// The rule would not protect anything.
#[test]
#[ignore = "slow"]
fn a_path_with_a_misspelt_namespace_is_refused() {
    let agent = Agent::start_with(settings());
    let rules = crate::support::access::nacm("deny * /absent:box");
    agent.session().edit("running", &rules).fails_with("invalid-value");
}

#[test]
#[ignore = "slow, needs accounts"]
fn the_rules_are_the_same_for_every_transport() {
    let agent = agent_with_name_service(settings());
    let mut relay = needs::command("python3");
    relay.args(["-c", RELAY, ACCOUNT]).arg(agent.socket());
    let socket = Wire::command(&mut relay).expect("python");
    let mut people = People::at(&agent);
    people.set_session("socket", Session::open(socket, Speaks::Base11));
    people.set_session("subsystem", Session::open(connect_as_account(&agent), Speaks::Base11));
    let script = "data box{name=n secret=s}
         with deny read /a:box/a:secret; permit * /a:box/a:name; for admin; permit *
         USER read /* => box{name=n}
         USER edit box{mode=on} => denied /a:box/a:mode
         USER edit box{name=m} => ok
         USER c:create-join-token => forbidden";
    for user in ["ann", "socket", "subsystem"] {
        people.check(&script.replace("USER", user));
    }
}

#[test]
#[ignore = "slow"]
fn a_revoked_right_is_gone_for_the_next_write_on_every_member() {
    let cluster = Cluster::start_like(3, &settings());
    let mut members = Vec::from_iter(cluster.nodes.iter().map(|node| People::at(&node.agent)));
    let revoke = "edit n:nacm{write-default=deny}";
    for (revoker, writer) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        members[revoker].reset("write-default=permit", "");
        members[writer].check("ann edit box{name=n} => ok\n ann stage box{mode=on} => ok");
        members[revoker].ask("root", revoke).ok();
        members[writer].ask("ann", "edit box{name=m}").fails_with("access-denied");
        members[writer].check("ann commit => denied\n root discard-changes => ok");
    }
    // Each member counts the requests of its own clients.
    members.iter_mut().for_each(|member| check_counters(member, 0, 4));

    // A member receives the request while it still has the old rules.
    let (leader, behind) = (cluster.leader(), cluster.follower());
    members[leader].reset("write-default=permit", "");
    cluster.nodes[behind].pause();
    let request = members[behind].session("ann").send(&operation("edit box{name=late}"));
    members[leader].ask("root", revoke).ok();
    cluster.nodes[behind].resume();
    members[behind].session("ann").reply_to(&request).fails_with("access-denied");
}

#[test]
#[ignore = "slow"]
fn commits_and_denials_are_counted_and_logged_without_values() {
    let mut agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    check_counters(&mut people, 0, 0);
    people.check(
        "boss edit box{item{id=1 x=VALUE}} => ok
         boss stage box{name=VALUE} => ok
         boss commit => ok
         ann get /n:nacm => nothing
         boss read //n:denied-operations => nothing",
    );
    people.check(&"ann edit box{mode=VALUE item{id=VALUE y=VALUE}} => denied\n".repeat(5));
    people.check(&"ann stage box{item{id=VALUE y=VALUE}} => denied\n".repeat(198));
    people.check("bob kill-session{session-id=999} => forbidden");
    people.check("boss c:set-policy{policy=majority} => ok");
    check_counters(&mut people, 1, 203);
    drop(people);
    // The count of further denials is written after a minute, or when the agent stops.
    assert!(agent.terminate().success());
    for (count, message, fields) in [
        (2, "change committed", ""),
        (1, "change committed", "user=boss operation=edit-config revision=1 transaction="),
        (1, "change committed", "user=boss operation=commit revision=2 transaction="),
        (1, "cluster operation requested", "user=boss operation=set-policy"),
        (200, "access denied", "user=ann operation=edit-config"),
        (1, "access denied", "user=bob operation=kill-session"),
    ] {
        let mut texts = vec!["INFO", message, "source=127.0.0.1", "transport=ssh"];
        texts.extend(fields.split(' '));
        assert_eq!(lines(&agent, &texts).len(), count, "{texts:?}");
    }
    assert_eq!(lines(&agent, &["denied", "user=ann", "count=3"]).len(), 1);
    assert!(!agent.log().contains("VALUE"));
}

/// The origin is killed while its clients write, so that some of their changes are on their way.
#[test]
#[ignore = "slow"]
fn the_leader_logs_the_changes_of_an_origin_that_fails() {
    let mut cluster = Cluster::start_like(3, &settings());
    let (leader, origin) = (cluster.leader(), cluster.follower());
    let mut sessions: Vec<Session> = (0..8).map(|_| cluster.session(origin)).collect();
    for (round, session) in (0..20).flat_map(|round| (0..8).map(move |session| (round, session))) {
        sessions[session].send(&operation(&format!("edit box{{tag={round}-{session}}}")));
    }
    eventually("a change", || lines(&cluster.nodes[origin].agent, &["revision=20 "]).pop());
    cluster.nodes[origin].agent.kill();
    check_audit(&cluster, leader);
    assert!(lines(&cluster.nodes[leader].agent, &["change committed", "revision=1 "]).is_empty());
}

/// The request arrives at the paused leader. Without the third member, it is committed only when its
/// origin runs again.
#[test]
#[ignore = "slow"]
fn the_leader_logs_a_change_whose_origin_has_restarted() {
    let mut cluster = Cluster::start_like(3, &settings());
    let (leader, origin) = (cluster.leader(), cluster.follower());
    let mut session = cluster.session(origin);
    session.ok(&operation("edit box{name=first}"));
    cluster.nodes[3 - leader - origin].agent.kill();
    cluster.nodes[leader].pause();
    session.send(&operation("edit box{name=late}"));
    std::thread::sleep(std::time::Duration::from_millis(50));
    cluster.nodes[origin].agent.kill();
    cluster.nodes[leader].resume();
    cluster.nodes[origin].agent.run();
    check_audit(&cluster, leader);
}

/// Makes a last change at this node, and checks that some member has logged each revision after the
/// first one.
#[track_caller]
fn check_audit(cluster: &Cluster, node: usize) {
    let mut people = People::at(&cluster.nodes[node].agent);
    eventually("a change", || people.ask("root", "edit box{name=last}").is_ok().then_some(()));
    for revision in 2..=people.revision() {
        let texts = ["change committed", &format!("revision={revision} ")];
        let count = || cluster.nodes.iter().flat_map(|node| lines(&node.agent, &texts)).count();
        eventually(texts[1], || (count() > 0).then_some(()));
    }
}

#[test]
#[ignore = "slow"]
fn only_recovery_sessions_open_after_new_models_have_set_rules_aside() {
    let mut agent = Agent::start_with(settings());
    People::at(&agent).reset("deny read /a:box comment=text", "box{name=n}");
    assert!(agent.terminate().success());
    let module =
        "module fewer { namespace urn:fewer; prefix f; import ietf-netconf-acm { prefix n; }
        deviation /n:nacm/n:rule-list/n:rule/n:comment { deviate not-supported; } }";
    let models = agent.path("models");
    std::fs::create_dir(&models).expect("a directory");
    std::fs::write(models.join("fewer.yang"), module).expect("a file");
    agent.add_arguments(&["--yang-dir", &models.to_string_lossy(), "--module", "fewer"]);
    agent.run_accepting_loss();
    agent.crash();
    let mut client = Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST);
    assert!(client.password("boss", PASSWORD));
    client.netconf().closes();
    People::at(&agent).check(
        "root edit n:nacm{rule-list@delete{name=quorate-needs-repair}} => ok
         guest read /* => box{name=n}",
    );
}
