//! The setting `memory-mib` (PROTOCOL M10).

mod growth;
mod old_revisions;

use crate::shell::{quorate, script};
use crate::support::access::nacm;
use crate::support::agent::{Agent, Settings};
use crate::support::alarms::{alarm_texts, await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::needs;
use crate::support::reply::Reply;
use crate::support::session::Session;

const SMALL: &str = "memory-mib = 84\n";
const EMPTY_RUNNING: &str =
    "<copy-config><target><running/></target><source><config/></source></copy-config>";
const PUSHES: usize = 24;

fn small_agent() -> Agent {
    Agent::start_with(Settings { file: SMALL.to_owned(), ..Settings::default() })
}

/// Sets a comment of 1 MiB that begins with `push-NUMBER-`.
fn push(session: &mut Session, target: &str, server: usize, number: usize) -> Reply {
    let comment = format!("push-{number}-{}", "x".repeat(1 << 20));
    session.edit(
        target,
        &format!("<server><name>s{server}</name><comment>{comment}</comment></server>"),
    )
}

/// Makes more earlier revisions than fit into their part of the budget.
fn fill_history(agent: &Agent) {
    let mut session = agent.session();
    (1..=PUSHES).for_each(|number| push(&mut session, "running", 0, number).ok());
}

/// Restores the revision of an early push.
#[track_caller]
fn check(agent: &Agent, number: usize) {
    let marker = format!("push-{number}-");
    assert!(script(agent, &format!("show history {number}")).ok().contains(&marker));

    script(agent, &format!("configure; rollback revision {number}; commit")).ok();
    assert!(agent.session().read("running").contains(&marker));
}

fn spill_files(agent: &Agent) -> usize {
    let open = std::fs::read_dir(format!("/proc/{}/fd", agent.pid())).unwrap().flatten();
    let targets = open.filter_map(|file| std::fs::read_link(file.path()).ok());
    targets.filter(|target| target.to_string_lossy().contains("/history-")).count()
}

#[test]
#[ignore = "slow"]
fn the_agent_uses_no_transparent_huge_pages() {
    let agent = Agent::start();
    let status = std::fs::read_to_string(format!("/proc/{}/status", agent.pid())).unwrap();
    assert!(!status.contains("THP_enabled:\t1"), "{status}");
}

#[test]
#[ignore = "slow"]
fn old_revisions_go_to_the_disk_and_survive_a_crash() {
    let mut agent = small_agent();
    fill_history(&agent);
    assert!(spill_files(&agent) > 0);
    check(&agent, 2);

    agent.crash();
    check(&agent, 3);
}

#[test]
#[ignore = "slow"]
fn a_smaller_budget_keeps_the_revisions_of_a_larger_one() {
    let mut agent = Agent::start();
    fill_history(&agent);
    assert_eq!(spill_files(&agent), 0);

    agent.terminate();
    agent.settings().file = SMALL.to_owned();
    agent.run();
    check(&agent, 2);
    assert!(spill_files(&agent) > 0);
}

#[test]
#[ignore = "slow"]
fn a_small_member_gets_the_history_in_a_snapshot_and_restores_it_as_leader() {
    let mut cluster = Cluster::start(2);
    fill_history(&cluster.nodes[0].agent);

    cluster.file = SMALL.to_owned();
    let small = cluster.join(0);
    cluster.await_role(small, "voter");
    cluster.nodes[0].cluster_command(&["transfer-leadership", "--to", "node-2"]);
    assert_eq!(cluster.leader(), small);

    cluster.nodes[0].cluster_command(&["rollback", "2"]);
    cluster.await_same_data();
    assert!(cluster.session(1).read("running").contains("push-2-"));
}

#[test]
#[ignore = "slow"]
fn running_cannot_outgrow_the_smallest_member_but_can_still_shrink() {
    let mut cluster = Cluster::start(2);
    cluster.file = SMALL.to_owned();
    cluster.join(0);

    let (mut session, mut servers) = (cluster.session(0), 0..60);
    let refusal = servers.find_map(|server| {
        let reply = push(&mut session, "running", server, 0);
        (!reply.is_ok()).then(|| reply.fails_with("resource-denied"))
    });
    let refusal = refusal.unwrap();
    assert_eq!(refusal.app_tag.as_deref(), Some("quorate:memory-full"));
    assert!(refusal.message.contains("node-2"), "{}", refusal.message);
    assert!(servers.start > 5, "{servers:?}");

    session.edit("running", "<server><name>s0</name><comment>short</comment></server>").ok();
    push(&mut session, "running", 99, 0).ok();
    cluster.await_same_data();
}

#[test]
#[ignore = "slow"]
fn a_new_leader_learns_the_budget_of_a_member_that_is_away() {
    let mut cluster = Cluster::start(2);
    cluster.file = SMALL.to_owned();
    let small = cluster.join(0);
    cluster.await_role(small, "voter");
    let mut session = cluster.session(0);
    (0..60).find(|server| !push(&mut session, "running", *server, 0).is_ok()).unwrap();

    cluster.nodes[small].agent.kill();
    cluster.nodes[1].agent.crash();
    eventually("the absence", || alarm_texts(&cluster.nodes[1].agent, "member-silent")?.pop());
    if cluster.leader() != 1 {
        cluster.nodes[0].cluster_command(&["transfer-leadership", "--to", "node-1"]);
    }

    let refusal = push(&mut cluster.session(1), "running", 99, 0).fails_with("resource-denied");
    assert!(refusal.message.contains("node-2"), "{}", refusal.message);
}

#[test]
#[ignore = "slow"]
fn a_startup_beyond_a_lowered_budget_is_loaded_with_an_alarm() {
    let startup = "[datastores]\nstartup = true\n";
    let mut agent = Agent::start_with(Settings { file: startup.to_owned(), ..Settings::default() });
    let mut session = agent.session();
    (0..12).for_each(|server| push(&mut session, "running", server, server).ok());
    session.ok("<copy-config><target><startup/></target><source><running/></source></copy-config>");
    session.ok(EMPTY_RUNNING);

    agent.terminate();
    agent.settings().file = format!("{SMALL}{startup}");
    agent.run();
    assert!(agent.session().read("running").contains("push-11-"));
    await_alarm(&agent, "memory-full", "major *more than the * MiB*\n*raise memory-mib*");

    agent.session().ok(EMPTY_RUNNING);
    await_no_alarm(&agent, "memory-full");
}

/// Makes twelve revisions. Running then exceeds its share of `SMALL`.
fn fill_running(agent: &Agent) {
    let mut session = agent.session();
    for server in 0..12 {
        push(&mut session, "running", server, server).ok();
    }
}

fn lower_budget(agent: &mut Agent) {
    agent.terminate();
    agent.settings().file = SMALL.to_owned();
    agent.run();
}

fn overfull_agent() -> Agent {
    let mut agent = Agent::start();
    fill_running(&agent);
    lower_budget(&mut agent);
    agent
}

#[test]
#[ignore = "slow, needs mounts"]
fn a_control_group_alone_refuses_nothing_that_fits() {
    needs::MOUNTS.require();

    // Only the agent sees these files, which state a limit of 128 MiB.
    let limit = r#"mount -t tmpfs tmpfs $0; mkdir $0/memory
        echo 134217728 | tee $0/memory.max >$0/memory/memory.limit_in_bytes; exec "$@""#;
    let runner = ["unshare", "--mount", "sh", "-ec", limit, "/sys/fs/cgroup"].map(str::to_owned);
    let agent = Agent::start_with(Settings { runner: runner.into(), ..Settings::default() });

    let mut session = agent.session();
    let padded = |mib: usize| format!("<tag>a</tag>{}", " ".repeat(mib << 20));
    session.edit("running", &padded(12)).ok();
    session.edit("running", &padded(40)).fails_with("too-big");
    for server in 0..20 {
        push(&mut session, "running", server, 0).ok();
    }
}

#[test]
#[ignore = "slow"]
fn a_full_agent_takes_small_changes_of_access_until_their_reserve_ends() {
    let agent = overfull_agent();
    let mut session = agent.session();
    let rule = nacm("deny * module-name=quorate-test");
    session.edit("running", &format!("{rule}<tag>more</tag>")).fails_with("resource-denied");
    session.edit("running", &rule).ok();

    let group = |number: usize, kib: usize| {
        nacm(&format!("groups{{group{{name=g{number} user-name={}}}}}", "x".repeat(kib << 10)))
    };
    session.edit("running", &group(0, 70)).fails_with("resource-denied");
    let refused = (0..40).find(|number| !session.edit("running", &group(*number, 30)).is_ok());
    assert!(refused > Some(10), "{refused:?}");
}

#[test]
#[ignore = "slow"]
fn a_full_agent_undoes_a_deletion() {
    let mut agent = overfull_agent();
    agent.session().ok(EMPTY_RUNNING);
    script(&agent, "configure; rollback revision 12; commit").ok();

    // The next commit moves the deleted data to the disk.
    agent.session().ok(EMPTY_RUNNING);
    agent.session().edit("running", "<tag>later</tag>").ok();
    agent.crash();
    quorate(&agent, "cluster rollback 12").ok();

    assert!(agent.session().read("running").contains("push-11-"));
    agent.session().edit("running", "<tag>more</tag>").fails_with("resource-denied");
}

#[test]
#[ignore = "slow"]
fn a_node_with_too_little_memory_joins_only_a_member_that_has_no_more() {
    let mut cluster = Cluster::start(1);
    fill_running(&cluster.nodes[0].agent);

    cluster.file = SMALL.to_owned();
    let small = cluster.spawn_join(0);
    let log = cluster.nodes[small].agent.await_end();
    assert!(log.contains("raise its memory-mib"), "{log}");
    assert_eq!(cluster.nodes[0].status()["member"].as_array().unwrap().len(), 1);

    // The part of the program in a budget can differ by one step between two starts.
    cluster.file = "memory-mib = 88\n".to_owned();
    lower_budget(&mut cluster.nodes[0].agent);
    cluster.join(0);
}

#[test]
#[ignore = "slow"]
fn a_message_that_cannot_fit_is_refused_and_the_session_goes_on() {
    let agent = small_agent();
    let mut session = agent.session();
    let fault = session
        .edit("running", &format!("<tag>{}</tag>", "x".repeat(44 << 20)))
        .fails_with("too-big");
    assert!(fault.message.contains("memory-mib"), "{}", fault.message);
    push(&mut session, "running", 0, 0).ok();
}

#[test]
#[ignore = "slow"]
fn a_candidate_cannot_take_all_memory() {
    let agent = small_agent();
    let mut session = agent.session();
    let refused = (0..96).find(|server| !push(&mut session, "candidate", *server, 0).is_ok());
    assert!(refused.is_some());

    session.ok("<discard-changes/>");
    eventually("the memory is free", || {
        push(&mut session, "candidate", 0, 0).is_ok().then_some(())
    });
    session.ok("<commit/>");
}

#[test]
#[ignore = "slow"]
fn a_budget_that_the_models_exceed_is_raised_with_a_warning() {
    let mut agent =
        Agent::stopped(Settings { file: "memory-mib = 32\n".to_owned(), ..Settings::default() });
    // Equal leafs would share their memory. The time to compile siblings grows faster than their number.
    let leaf = |it| format!("leaf l{it} {{ type string {{ length {it}; }} }}");
    let leafs = |group: u32| String::from_iter((0..100).map(|it| leaf(100 * group + it)));
    let containers =
        String::from_iter((0..200).map(|it| format!("container c{it} {{ {} }}", leafs(it))));
    let module = format!("module large {{ namespace urn:large; prefix l; {containers} }}");
    let models = tempfile::tempdir().unwrap();
    std::fs::write(models.path().join("large.yang"), module).unwrap();
    agent.add_arguments(&["--yang-dir", models.path().to_str().unwrap(), "--module", "large"]);

    agent.run();
    agent.await_log("set memory-mib to at least ");
    agent.session().edit("running", "<tag>starts</tag>").ok();
}

#[test]
#[ignore = "slow"]
fn a_health_check_leaves_no_event() {
    let agent = Agent::start();
    let mut subscriber = agent.session().subscribed("");
    assert_eq!(quorate(&agent, "health").ok(), "ok\n");

    let session = agent.session();
    assert_eq!(subscriber.notification().number("session-id"), u64::from(session.id));
}
