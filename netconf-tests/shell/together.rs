//! Several sessions, on one member or on several.

use super::terminal::Terminal;
use super::{Logins, cli, script};
use crate::support::access::{People, settings};
use crate::support::agent::Agent;
use crate::support::cluster::{Cluster, Node};
use crate::support::eventually;

#[test]
#[ignore = "slow"]
fn each_session_has_its_own_candidate() {
    let cluster = Cluster::start_like(3, &settings());
    let [one, other] = [0, 1].map(|node| &cluster.nodes[node].agent);
    let mut people = People::at(one);
    people.ask("root", "stage box{secret=staged}").ok();
    let terminal = Terminal::open(&cli(one), 200, 40);
    terminal.types("configure; set box name mine; compare\r").shows("+  name mine;");
    script(one, "configure; set box mode on; commit").ok();
    terminal.types("commit; set box name again level high; compare\r").shows("+  level high;");
    script(other, "configure; set box name theirs tag new; commit").ok();
    terminal.types("commit\r").shows("error: box name: another commit has changed this");
    terminal
        .types("update; compare; commit; exit; exit\r")
        .shows("-  name theirs;\n+  name again;");
    terminal.ends_with("status 0");
    people.check("root read /a:box => box{name=again level=high mode=on tag=new}\nroot staged /a:box => box{secret=staged}");
}

#[test]
fn an_exclusive_session_keeps_others_from_committing() {
    let agent = Agent::start_with(settings());
    let terminal = Terminal::open(&cli(&agent), 200, 40);
    terminal.types("configure exclusive; set box name a; commit\r").shows("Committed");
    script(&agent, "configure; set box name b; commit").fails_with("lock");
    terminal.types("exit\r").ends_with(">");
    script(&agent, "configure; set box name b; commit").ok();
}

#[test]
#[ignore = "slow"]
fn a_confirmed_commit_outlasts_its_session_and_is_confirmed_on_any_member() {
    let logins = Logins::new();
    let cluster = Cluster::start_like(3, &logins.settings());
    let [one, other] = [0, 1].map(|node| &cluster.nodes[node].agent);
    People::at(one).reset("for *; permit * /a:box", "box{name=old}");
    let name = || script(other, "show configuration box name").ok();
    logins.script(one, "sam", "configure; set box name new; commit confirmed 10").ok();
    assert_eq!(name(), "name new;\n");
    for (user, line) in
        [("sue", "commit"), ("sue", "commit cancel"), ("olga", "set box mode on; commit")]
    {
        logins.script(other, user, &format!("configure; {line}")).fails_with("sam");
    }
    assert!(logins.script(other, "sam", "configure; commit").ok().contains("is confirmed"));
    logins.script(one, "sam", "configure; set box name cancelled; commit confirmed").ok();
    logins.script(other, "olga", "configure; commit cancel").ok();
    assert_eq!(name(), "name new;\n");
    let terminal = Terminal::open(&cli(one), 200, 40);
    terminal
        .types("configure; set box name late; commit confirmed 1s\r")
        .shows("will be rolled back");
    eventually("the rollback", || (name() == "name new;\n").then_some(()));
    script(one, "configure; commit").fails_with("nothing to commit or to confirm");
    script(one, "configure; commit confirmed").fails_with("nothing to commit or to extend");
    script(one, "configure; set box name later; commit confirmed").ok();
    script(one, "configure exclusive").fails_with("`commit cancel`");
    terminal
        .types("discard; commit check; commit\r")
        .shows("meanwhile: see `run show history`. Now a commit of");
    script(one, "configure; commit cancel; set box name new; commit").ok();
    assert_eq!(name(), "name new;\n");
}

#[test]
fn a_session_goes_on_after_its_commit_was_confirmed_elsewhere() {
    let agent = Agent::start_with(settings());
    let terminal = Terminal::open(&cli(&agent), 200, 40);
    terminal.types("configure; set box name a; commit confirmed\r").shows("will be rolled back");
    script(&agent, "configure; commit").ok();
    terminal.types("set box name b; commit\r").shows("extended or rolled back meanwhile");
    terminal.types("commit; exit; exit\r").ends_with("status 0");
    People::at(&agent).check("root read /a:box => box{name=b}");
}

/// A second `commit` must not make a change final that was meant to need confirmation.
#[test]
#[ignore = "slow"]
fn a_confirmed_commit_with_an_unknown_outcome_is_not_repeated_without_its_timeout() {
    let cluster = Cluster::start_like(3, &settings());
    // On a busy machine, the leader can notice that it is alone before the commit.
    let (terminal, leader) = loop {
        let leader = &cluster.nodes[cluster.leader()];
        let others = || cluster.nodes.iter().filter(|node| node.name != leader.name);
        let terminal = Terminal::open(&cli(&leader.agent), 250, 40);
        terminal.types("configure; set box name a; compare\r").shows("name a;");
        others().for_each(Node::pause);
        let screen = terminal.types("commit confirmed 1s\r").shows("error: ");
        others().for_each(Node::resume);
        if screen.contains("it is unknown whether") {
            break (terminal, leader);
        }
    };
    let screen = terminal.shows("`run request get-outcome transaction-id ID`");
    let id = screen.split("whether transaction ").nth(1).unwrap().split(' ').next().unwrap();
    eventually("the end of the transaction", || {
        let outcome = script(&leader.agent, &format!("request get-outcome transaction-id {id}"));
        // Only a later entry of the same member closes a request that has never reached the log.
        script(&leader.agent, "request create-join-token");
        let data = script(&leader.agent, "show configuration | match name.a");
        (outcome.status == 0
            && !outcome.output.contains("open")
            && data.status == 0
            && data.output.is_empty())
        .then_some(())
    });
    terminal.types("commit\r").shows("extended or rolled back meanwhile");
}

#[test]
#[ignore = "slow"]
fn a_member_without_a_majority_says_so() {
    let mut cluster = Cluster::start_like(3, &settings());
    cluster.nodes[1..].iter_mut().for_each(|node| node.agent.kill());
    let alone = &cluster.nodes[0].agent;
    eventually("the alarm", || script(alone, "show cluster").ok().contains("\n! ").then_some(()));
    eventually("the refusal", || (script(alone, "show configuration").status == 1).then_some(()));
    script(alone, "configure; set box name a; commit").fails_with("error");
    script(alone, "show cluster").ok();
}

#[test]
fn a_session_can_be_killed_and_ends_with_the_agent() {
    let mut agent = Agent::start_with(settings());
    let terminal = Terminal::open(&cli(&agent), 80, 24);
    let sessions = script(&agent, "show sessions | match command-line").ok();
    let id = sessions.split_whitespace().next().unwrap();
    script(&agent, &format!("request kill-session session-id {id}")).ok();
    terminal.ends_with("status 1");
    let terminal = Terminal::open(&cli(&agent), 80, 24);
    assert!(agent.terminate().success());
    terminal.ends_with("status 1");
}
