//! The advice of `quorate cluster status` for each problem. The tests run the commands in it, and
//! check that they help.

use super::lock;
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::{Cluster, Node};
use crate::support::eventually;
use crate::support::routes::routes;
use crate::support::session::edit_config;
use crate::support::small_disk::SmallDisk;
use crate::support::socket::account;

/// The exit statuses of `quorate cluster status`.
pub(super) const WELL: i32 = 0;
pub(super) const DEGRADED: i32 = 4;
pub(super) const NOT_SERVING: i32 = 5;

/// Waits until the status of a node has this exit status and contains all these texts. Returns the
/// output.
#[track_caller]
pub(super) fn await_status(node: &Node, status: i32, parts: &[&str]) -> String {
    let mut last = String::new();
    let page = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        eventually("the expected status", || {
            let (found, page) = node.status_text();
            last.clone_from(&page);
            (found == status && parts.iter().all(|part| page.contains(part))).then_some(page)
        })
    }));
    page.unwrap_or_else(|_| {
        panic!("{} never had the exit status {status} with {parts:?}, but\n{last}", node.name)
    })
}

/// Runs the command that follows these words in the output.
#[track_caller]
pub(super) fn follow(node: &Node, page: &str, words: &str) {
    let command = page.split(words).nth(1).and_then(|rest| rest.lines().next());
    let command = command.unwrap_or_else(|| panic!("{words:?} is not in\n{page}"));
    let words: Vec<&str> =
        command.strip_prefix("quorate cluster ").expect(command).split(' ').collect();
    node.cluster_command(&words);
}

#[test]
#[ignore = "slow"]
fn a_shell_takes_any_name_in_the_advice_as_text() {
    let mut cluster = Cluster::start(2);
    for name in ["x;$(id)'", "-x"] {
        let lost = cluster.add();
        cluster.nodes[lost].name = name.to_owned();
        let arguments = &mut cluster.nodes[lost].agent.settings().arguments;
        arguments.splice(..2, [format!("--node-name={name}")]);
        cluster.start_node(lost);
        cluster.await_role(lost, "voter");
        cluster.nodes[lost].agent.kill();
        let leader = &cluster.nodes[cluster.leader()];
        let page = await_status(leader, DEGRADED, &["is lost: quorate "]);
        let words = page.split("is lost: quorate ").nth(1).unwrap().lines().next().unwrap();
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &format!("\"$0\" {words}")]).arg(crate::support::agent::program());
        let output = shell.env("QUORATE_UNIX", leader.agent.socket()).output().unwrap();
        let note = String::from_utf8_lossy(&output.stderr);
        assert!(note.contains(&format!("Removed {name} from")), "{words}: {note}");
    }
}

#[test]
#[ignore = "slow"]
fn the_advice_helps_to_remove_a_lost_member() {
    let mut cluster = Cluster::start(3);
    let leader = cluster.leader();
    await_status(
        &cluster.nodes[leader],
        WELL,
        &["All 3 voters are connected to the leader: one may fail"],
    );
    let lost = cluster.follower();
    cluster.nodes[lost].agent.kill();
    let other = cluster.follower();
    // This node does not know whether the leader has a connection to the member.
    let page = await_status(
        &cluster.nodes[other],
        DEGRADED,
        &["This node has no connection to", "run this command on"],
    );
    assert!(!page.contains("quorate cluster"), "{page}");
    // The removal of a connected member by mistake would leave only one of two voters.
    for member in [leader, other] {
        let refused =
            cluster.nodes[other].try_cluster_command(&["remove", &cluster.nodes[member].name]);
        let error = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert!(error.contains(&format!("First start {}", cluster.nodes[lost].name)), "{error}");
    }
    let text = format!(
        "major node-{lost}: No contact with node-{lost} for *s.\n\
         Is it running, and can it be reached at 127.*?\n\
         If its machine or disk is lost: quorate cluster replace node-{lost}"
    );
    await_alarm(&cluster.nodes[leader].agent, "member-silent", &text);
    let page = await_status(&cluster.nodes[leader], DEGRADED, &["[member-silent, major, "]);
    follow(&cluster.nodes[leader], &page, "If its machine or disk is lost: ");
    await_no_alarm(&cluster.nodes[leader].agent, "member-silent");
    let page = await_status(&cluster.nodes[leader], WELL, &["With two voters"]);
    follow(&cluster.nodes[leader], &page, "To add a third one: ");
}

#[test]
#[ignore = "slow"]
fn the_advice_helps_to_leave_a_policy_that_refuses_every_change() {
    let mut cluster = Cluster::start(3);
    let leader = cluster.leader();
    cluster.nodes[leader].cluster_command(&["policy", "fully-synchronous"]);
    let lost = cluster.follower();
    cluster.nodes[lost].agent.kill();
    let node = &cluster.nodes[leader];
    let page = await_status(node, NOT_SERVING, &["cannot be changed while a member is missing"]);
    cluster.session(leader).edit("running", &routes([1])).fails_with("resource-denied");
    let text = format!(
        "critical cluster: The policy is fully-synchronous: the configuration cannot be changed \
         while a member is missing.\n\
         Bring back node-{lost}.\n\
         To continue without it: quorate cluster policy synchronous"
    );
    await_alarm(&node.agent, "policy-needs-member", &text);
    follow(node, &page, "To continue without it: ");
    await_no_alarm(&node.agent, "policy-needs-member");
    await_status(node, DEGRADED, &["policy synchronous"]);
    cluster.session(leader).edit("running", &routes([1])).ok();
}

/// `<kill-session>` is an operation of NETCONF, so the test sends it as a client.
#[test]
#[ignore = "slow"]
fn the_advice_helps_against_a_forgotten_lock_and_a_forgotten_confirmed_commit() {
    let cluster = Cluster::start(3);
    let mut other = cluster.session(0);
    for (begin, state) in [
        (vec![lock("running")], "has locked running since 20"),
        (
            vec![
                edit_config("candidate", "", &routes([1])),
                "<commit><confirmed/></commit>".to_owned(),
            ],
            "has a confirmed commit pending since 20",
        ),
    ] {
        let mut owner = cluster.session(1);
        begin.iter().for_each(|request| owner.ok(request));
        let holder = format!("session {} of user {} on member node-1", owner.id, account());
        let told = format!("S{} {state}", &holder[1..]);
        let way = format!("<kill-session> with the session-id {}", owner.id);
        await_status(&cluster.nodes[2], WELL, &[&told, &way]);
        let denied = other.edit("running", &routes([2])).fails_with("in-use");
        assert!(denied.message.contains(&holder), "{}", denied.message);
        other.ok(&format!("<kill-session><session-id>{}</session-id></kill-session>", owner.id));
        other.edit("running", &routes([2])).ok();
    }
    let mut owner = cluster.session(1);
    owner.edit("candidate", &routes([3])).ok();
    owner.ok("<commit><confirmed/><persist>p</persist></commit>");
    let advice = "from the reply to <cancel-commit/>";
    await_status(
        &cluster.nodes[2],
        WELL,
        &["<cancel-commit> with its persist-id", "Root on the local socket"],
    );
    assert!(other.edit("running", &routes([4])).fails_with("in-use").message.contains(advice));
    other.ok("<cancel-commit><persist-id>p</persist-id></cancel-commit>");
    other.edit("running", &routes([4])).ok();
}

#[test]
#[ignore = "slow"]
fn without_a_majority_the_advice_names_the_members_to_start() {
    let mut cluster = Cluster::start(3);
    cluster.nodes[1].agent.kill();
    cluster.nodes[2].agent.kill();
    let text = "critical node-0: This node has no contact with a leader, so clients cannot change \
                the configuration through it. It has contact with 1 of 3 voters, including \
                itself, and needs 2.\n\
                Start node-1 or node-2.\n\
                If all members have new addresses: list them as `contacts` under [cluster] in the \
                configuration file of each member, and restart them\n\
                If a change of the configuration has separated the members: man quorate-separated\n\
                If the missing members are lost for good: quorate cluster takeover --lost node-1 --lost node-2";
    await_alarm(&cluster.nodes[0].agent, "no-majority", text);
    await_status(&cluster.nodes[0], NOT_SERVING, &["Start node-1 or node-2."]);
    cluster.nodes[2].agent.run();
    await_status(&cluster.nodes[0], DEGRADED, &["node-1"]);
    cluster.session(0).edit("running", &routes([1])).ok();
    await_no_alarm(&cluster.nodes[0].agent, "no-majority");
    let leader = cluster.leader();
    let text = "major cluster: 2 of 3 voters are connected, and 2 are needed: if one more fails, \
                the configuration cannot be changed.\n\
                Bring back node-1 before you stop another member.";
    await_alarm(&cluster.nodes[leader].agent, "last-majority", text);
    cluster.nodes[1].agent.run();
    await_no_alarm(&cluster.nodes[leader].agent, "last-majority");
}

#[test]
#[ignore = "slow"]
fn another_cluster_at_the_address_of_a_member_is_named_as_the_reason() {
    let mut cluster = Cluster::start(3);
    let other = cluster.follower();
    let name = cluster.nodes[other].name.clone();
    cluster.nodes[other].agent.terminate();
    let mut stranger = Cluster { nodes: Vec::new(), file: String::new() };
    stranger.add_at(cluster.nodes[other].address.clone(), Vec::new());
    stranger.start_node(0);
    let rest: Vec<usize> = (0..3).filter(|node| *node != other).collect();
    let leader = eventually("a leader", || cluster.leader_among(&rest));
    let text = format!("{name} runs, but does not work with this node: ");
    let page = await_status(&cluster.nodes[leader], DEGRADED, &[&text]);
    assert!(!page.contains(&format!("remove {name}")) && !page.contains("silent"), "{page}");
    let text = format!(
        "major {name}: {text}*\n\
         Remove this reason. The members then connect by themselves."
    );
    await_alarm(&cluster.nodes[leader].agent, "member-refused", &text);
    drop(stranger);
    cluster.nodes[other].agent.run();
    await_no_alarm(&cluster.nodes[leader].agent, "member-refused");
}

/// A majority is connected, but it cannot store anything.
#[test]
#[ignore = "slow, needs mounts"]
fn a_full_disk_and_a_missing_member_stop_changes_at_once() {
    let disks: Vec<SmallDisk> = (0..3).map(|_| SmallDisk::mount()).collect();
    let data: Vec<_> = disks.iter().map(SmallDisk::data).collect();
    let mut cluster = Cluster::start_in(&data);
    let (leader, full) = (cluster.leader(), cluster.follower());
    disks[full].fill();
    await_status(&cluster.nodes[leader], DEGRADED, &["Free some space there."]);
    cluster.nodes[3 - leader - full].agent.kill();
    let page = await_status(&cluster.nodes[leader], NOT_SERVING, &["missing members are back"]);
    assert!(!page.contains("cluster replace"), "{page}");
    let reply = cluster.session(leader).edit("running", &routes([1]));
    reply.fails("resource-denied [quorate:storage-full]");
}

#[test]
#[ignore = "slow, needs mounts"]
fn every_member_reports_full_disks() {
    let disks: Vec<SmallDisk> = (0..3).map(|_| SmallDisk::mount()).collect();
    let data: Vec<_> = disks.iter().map(SmallDisk::data).collect();
    let cluster = Cluster::start_in(&data);
    let first = cluster.follower();
    let name = cluster.nodes[first].name.clone();
    disks[first].fill();
    for node in &cluster.nodes {
        let text = format!(
            "major cluster: The disk of {name} is full.\n\
             Free some space there."
        );
        await_alarm(&node.agent, "disk-full", &text);
        await_status(node, DEGRADED, &[]);
    }
    cluster.session(first).edit("running", &routes([1])).ok();
    for (_, disk) in disks.iter().enumerate().filter(|(node, _)| *node != first) {
        disk.fill();
    }
    for node in &cluster.nodes {
        let parts = [
            "The disks of node-0, node-1 and node-2 are full. Changes of the configuration are refused",
        ];
        await_status(node, NOT_SERVING, &parts);
        let refused =
            node.agent.session().edit("running", &routes([2])).fails_with("resource-denied");
        assert_eq!(refused.app_tag.as_deref(), Some("quorate:storage-full"), "{}", refused.message);
    }
    let options = "<default-operation>replace</default-operation>";
    cluster.session(first).ok(&edit_config("running", options, ""));
    disks.iter().for_each(SmallDisk::free);
    for node in &cluster.nodes {
        await_no_alarm(&node.agent, "disk-full");
        await_status(node, WELL, &[]);
    }
    cluster.session(0).edit("running", &routes([2])).ok();
}
