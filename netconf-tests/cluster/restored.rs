//! A member whose disk was restored from an older copy.

use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

pub(super) fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).expect("a directory");
    for file in fs::read_dir(from).expect("its data") {
        let file = file.expect("a file");
        fs::copy(file.path(), to.join(file.file_name())).expect("a copy");
    }
}

/// Replaces the disk of a member by an older copy, which lacks changes that the member has
/// acknowledged. The member starts, notices it, and ends.
#[track_caller]
fn restore_older_disk(cluster: &mut Cluster) -> usize {
    cluster.session(0).edit("running", &routes([1])).ok();
    let restored = cluster.follower();
    let node = &mut cluster.nodes[restored];
    let (data, backup) = (node.agent.path("data"), node.agent.path("backup"));
    assert!(node.agent.terminate().success());
    copy(&data, &backup);
    node.spawn_with(&[]);
    node.ready();
    for id in 2..50 {
        cluster.session(restored).edit("running", &routes([id])).ok();
    }
    let node = &mut cluster.nodes[restored];
    node.agent.kill();
    fs::remove_dir_all(&data).expect("the new data are lost");
    fs::rename(&backup, &data).expect("the old ones are put back");
    node.spawn_with(&[]);
    let ended = node.agent.await_ready().expect_err("it must not serve");
    assert!(ended.log.contains("quarantined: "), "{}", ended.log);
    assert!(ended.log.contains("start it again, and it joins by itself"), "{}", ended.log);
    let verified = node.agent.verify(&node.agent.path("data"), &[]).stdout;
    let verified = String::from_utf8_lossy(&verified).into_owned();
    assert!(verified.contains("! this member is quarantined"), "{verified}");
    restored
}

/// The member has forgotten changes that it had acknowledged. A majority may depend on them, so the
/// member must not vote with its old identity.
#[test]
#[ignore = "slow"]
fn a_restored_member_leaves_and_joins_again_by_itself() {
    let mut cluster = Cluster::start(3);
    let restored = restore_older_disk(&mut cluster);
    // A supervisor restarts a failed service. This is sufficient.
    let node = &mut cluster.nodes[restored];
    node.spawn_with(&[]);
    node.ready();
    assert!(node.status()["incarnation"].as_u64() > Some(3), "it must have a new incarnation");
    assert!(!node.agent.path("data").join("rejoin").exists());
    assert_eq!(read_ids(&mut cluster.session(restored)), (1..50).collect());
    eventually("the vote of the member", || {
        cluster.nodes[restored].status()["voting"].as_bool().filter(|it| *it)
    });
    for node in 0..3 {
        let members = cluster.nodes[node].status();
        assert_eq!(members["member"].as_array().map(Vec::len), Some(3), "{members}");
        cluster.session(node).edit("running", &routes([100 + node as u32])).ok();
    }
    cluster.await_same_data();
    // Later restarts are normal.
    let node = &mut cluster.nodes[restored];
    assert!(node.agent.terminate().success());
    node.spawn_with(&[]);
    node.ready();
}

/// The cluster may have accepted the node before the node has stored its new identity.
#[test]
#[ignore = "slow"]
fn a_quarantined_node_joins_although_it_is_interrupted_again_and_again() {
    let mut cluster = Cluster::start(3);
    let restored = restore_older_disk(&mut cluster);
    let node = &mut cluster.nodes[restored];
    let file = node.agent.path("data").join("rejoin");
    // The file stays if the node is interrupted right after it has become a member.
    for ms in (0..1_000).step_by(20) {
        node.spawn_with(&[]);
        // The first line is written before the models are compiled.
        eventually("the node joins", || (node.agent.log().lines().count() > 1).then_some(()));
        std::thread::sleep(Duration::from_millis(ms));
        node.agent.kill();
        if !file.exists() {
            break;
        }
    }
    node.spawn_with(&[]);
    node.ready();
    assert_eq!(read_ids(&mut cluster.session(restored)), (1..50).collect());
    let members = cluster.nodes[restored].status();
    assert_eq!(members["member"].as_array().map(Vec::len), Some(3), "{members}");
}

/// With its old disk, member 1 has forgotten its acknowledgements and votes. Together with member 2,
/// which was away, it accepts other changes than it did with member 0, perhaps in the same term. The
/// majority goes on without the changes of member 0, which keeps them until an operator decides.
#[test]
#[ignore = "slow"]
fn a_member_gives_way_to_the_majority_after_another_disk_was_restored() {
    let mut cluster = Cluster::start(3);
    cluster.session(0).edit("running", &routes([1])).ok();
    assert!(cluster.nodes[2].agent.terminate().success());
    let node = &mut cluster.nodes[1];
    let (data, backup) = (node.agent.path("data"), node.agent.path("backup"));
    assert!(node.agent.terminate().success());
    copy(&data, &backup);
    node.spawn_with(&[]);
    node.ready();
    for id in 2..30 {
        cluster.session(1).edit("running", &routes([id])).ok();
    }
    cluster.nodes[0].agent.kill();
    cluster.nodes[1].agent.kill();
    fs::remove_dir_all(&data).expect("the new data are lost");
    fs::rename(&backup, &data).expect("the old ones are put back");
    cluster.nodes[1].spawn_with(&[]);
    cluster.nodes[2].spawn_with(&[]);
    cluster.nodes[2].ready();
    for id in 100..103 {
        cluster.session(2).edit("running", &routes([id])).ok();
    }
    // Member 0 has the longer log. If it led now, member 2 would have to give way, and then member 1.
    cluster.nodes[1].agent.kill();
    cluster.nodes[0].spawn_with(&[]);
    eventually("a status says why there is no leader", || {
        let pages = [0, 2].map(|node| cluster.nodes[node].status_text().1);
        let reason = "runs, but does not work with this node: its committed log entry";
        pages.iter().any(|page| page.contains(reason)).then_some(())
    });
    cluster.nodes[1].spawn_with(&[]);
    cluster.ready(1);
    let text = "critical node-0: * It keeps its data*\n*\n* --discard-local-data";
    await_alarm(&cluster.nodes[0].agent, "quarantined", text);
    eventually("its removal", || {
        (cluster.nodes[1].status()["member"].as_array()?.len() == 2).then_some(())
    });

    cluster.nodes[0].agent.kill();
    cluster.nodes[0].spawn_with(&[]);
    await_alarm(&cluster.nodes[0].agent, "quarantined", text);

    cluster.nodes[0].agent.kill();
    cluster.join_again(0, 1);
    assert!(cluster.nodes[0].agent.path("data/discarded-29.xml").exists());
    cluster.await_same_data();
    assert_eq!(read_ids(&mut cluster.session(0)), BTreeSet::from([1, 100, 101, 102]));
}

/// Starts a second process with a copy of a member's data, and waits until it is refused.
#[track_caller]
fn start_copy(cluster: &mut Cluster, copied: usize) -> usize {
    let node = &mut cluster.nodes[copied];
    let (data, image) = (node.agent.path("data"), node.agent.path("image"));
    let name = node.name.clone();
    assert!(node.agent.terminate().success());
    copy(&data, &image);
    node.spawn_with(&[]);
    node.ready();
    cluster.session(copied).edit("running", &routes([1])).ok();
    let other = cluster.add();
    let image = image.display().to_string();
    let node = &mut cluster.nodes[other];
    let arguments = ["--data-dir", &image, "--node-name", &name, "--peer", &node.address];
    node.agent.settings().arguments = arguments.map(str::to_owned).to_vec();
    node.agent.spawn();
    eventually("the copy logs why it is refused", || {
        let log = cluster.nodes[other].agent.log();
        log.contains("another process has a copy of its disk").then_some(())
    });
    other
}

/// A second machine is started from an image of a member. The running member stays in the cluster.
#[test]
#[ignore = "slow"]
fn a_copy_of_a_running_member_is_refused() {
    let mut cluster = Cluster::start(3);
    let copied = cluster.follower();
    start_copy(&mut cluster, copied);
    for id in 2..50 {
        cluster.session(copied).edit("running", &routes([id])).ok();
    }
    let node = &mut cluster.nodes[copied];
    assert!(node.agent.is_running());
    assert_eq!(node.status()["phase"], "ready");
}

/// The member was removed. It tries to join again at an address where nobody answers, as if there
/// were no leader. It must end, so that a supervisor starts it again, but not too often.
#[test]
#[ignore = "slow"]
fn a_quarantined_node_that_cannot_join_ends_and_can_be_started_again() {
    let mut cluster = Cluster::start(3);
    cluster.session(0).edit("running", &routes([1])).ok();
    let former = cluster.nodes[2].status()["incarnation"].clone();
    assert!(cluster.nodes[2].agent.terminate().success());
    cluster.nodes[0].cluster_command(&["remove", "node-2"]);
    let token = cluster.nodes[0].token();
    let nobody = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = nobody.local_addr().expect("its address");
    std::thread::spawn(move || nobody.incoming().for_each(drop));
    let node = &mut cluster.nodes[2];
    let file = node.agent.path("data").join("rejoin");
    fs::write(file, format!("{former}\n{token}\n{address}\n")).expect("a file");
    node.spawn_with(&[]);
    let text = "critical node-2: This node is quarantined: its log contradicts that of the \
                others, because its disk, or that of another member, is an older copy.\n\
                It joins again by itself when it is started while a majority of the members \
                works. If there is none: man quorate-lost-majority";
    await_alarm(&node.agent, "quarantined", text);
    let ended = node.agent.await_ready().expect_err("it has no seat");
    assert_eq!(ended.status.code(), Some(1), "{}", ended.log);
    assert!(ended.log.contains("start it again, and it joins by itself"), "{}", ended.log);
    node.spawn_with(&[]);
    node.ready();
    await_no_alarm(&node.agent, "quarantined");
    assert_eq!(read_ids(&mut cluster.session(2)), BTreeSet::from([1]));
}

/// Each node wants to join through the others before it can answer them.
#[test]
#[ignore = "slow"]
fn quarantined_nodes_that_start_together_do_not_wait_for_each_other() {
    let mut cluster = Cluster::start(3);
    let token = cluster.nodes[0].token();
    let former: Vec<_> =
        cluster.nodes.iter().map(|node| node.status()["incarnation"].clone()).collect();
    cluster.nodes.iter_mut().for_each(|node| node.agent.kill());
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.address.clone()).collect();
    for (node, former) in cluster.nodes.iter().zip(former) {
        let others = addresses.iter().filter(|address| **address != node.address);
        let first = format!("{former}\n{token}\n");
        let text = others.fold(first, |text, address| text + address + "\n");
        fs::write(node.agent.path("data").join("rejoin"), text).expect("a file");
    }
    cluster.nodes.iter_mut().for_each(|node| node.spawn_with(&[]));
    for node in &cluster.nodes {
        eventually("quarantined", || {
            let status = node.try_status()?;
            (status["phase"].as_str() == Some("quarantined")).then_some(())
        });
    }
}

mod long {
    use super::*;

    /// Soon after the member has ended, a process with its data may be the member after a restart. A
    /// copy that was seen beside it for a minute cannot be.
    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn a_copy_does_not_take_the_place_of_a_member_that_stops_later() {
        const SEEN: Duration = Duration::from_secs(70);
        let mut cluster = Cluster::start(3);
        let copied = cluster.follower();
        let copy = start_copy(&mut cluster, copied);
        std::thread::sleep(SEEN);
        cluster.nodes[copied].agent.kill();
        let others: Vec<usize> = (0..3).filter(|node| *node != copied).collect();
        let leader = eventually("a leader", || cluster.leader_among(&others));
        std::thread::sleep(SEEN);
        let name = cluster.nodes[copied].name.clone();
        let status = cluster.nodes[leader].status();
        let members = status["member"].as_array().expect("members");
        let member = members.iter().find(|member| member["name"] == *name).expect("the member");
        assert_eq!(member["active"], false, "the copy took its place: {status}");
        cluster.nodes[copy].agent.kill();
        cluster.nodes[copied].spawn_with(&[]);
        cluster.ready(copied);
        cluster.session(copied).edit("running", &routes([1])).ok();
    }
}
