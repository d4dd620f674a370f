//! How a node becomes a member: `--join`, `--token`, the data that the node had before, and later
//! starts.

use crate::support::agent::{Agent, Settings};
use crate::support::eventually;
use crate::support::session::Session;
use std::fs;
use std::time::Instant;

const NS: &str = "urn:quorate:cluster";

/// Starts the first node of a cluster.
fn first() -> Agent {
    let mut agent = Agent::stopped(Settings::default()).with_arguments(&[
        "--peer",
        "127.0.0.1:0",
        "--node-name",
        "n1",
    ]);
    agent.run();
    agent.session().ok(&format!("<cluster-init xmlns=\"{NS}\"><name>lab</name></cluster-init>"));
    agent
}

fn address(session: &mut Session) -> String {
    let filter =
        format!("<cluster-state xmlns=\"{NS}\"><member><address/></member></cluster-state>");
    let reply = session.request(&format!("<get><filter>{filter}</filter></get>"));
    reply.data().child("cluster-state").child("member").value("address").expect("an address")
}

/// Returns the arguments for a node that joins the cluster.
fn join_arguments(member: &Agent) -> Vec<String> {
    let mut session = member.session();
    let address = address(&mut session);
    let reply = session.request(&format!("<create-join-token xmlns=\"{NS}\"/>"));
    let token = reply.element.value("token").expect("a token");
    let peer = "127.0.0.1:0".to_owned();
    let words = ["--peer", &peer, "--node-name", "n2", "--join", &address, "--token", &token];
    words.map(str::to_owned).to_vec()
}

fn joining(join_arguments: &[String]) -> Agent {
    let words: Vec<&str> = join_arguments.iter().map(String::as_str).collect();
    Agent::stopped(Settings::default()).with_arguments(&words)
}

#[test]
#[ignore = "slow"]
fn a_joined_node_has_the_data_of_the_cluster_and_stays_a_member() {
    let first = first();
    first.session().set_running("<order xmlns=\"urn:quorate:test\">kept</order>");
    let mut second = joining(&join_arguments(&first));
    second.run();
    let before = first.session().read("running");
    assert_eq!(second.session().read("running"), before);
    assert_eq!(second.terminate().code(), Some(0));
    second.run();
    second.await_log("--join is ignored");
    assert_eq!(second.session().read("running"), before);
}

/// This also applies to a member that has received its data as a snapshot.
#[test]
#[ignore = "slow"]
fn the_reserve_grows_with_the_data() {
    let first = first();
    let set = |text: String| format!("<order xmlns=\"urn:quorate:test\">{text}</order>");
    first.session().set_running(&set("x".repeat(4 << 20)));
    let mut second = joining(&join_arguments(&first));
    second.run();
    let reserve = second.path("data").join("reserve");
    let held = || fs::metadata(&reserve).map_or(0, |file| file.len());
    // This is too little for the member to take a snapshot itself.
    for number in 0..24 {
        first.session().edit("running", &set(format!("{number:065000}"))).ok();
    }
    eventually("the reserve has space for the next snapshot", || (held() > 4 << 20).then_some(()));
}

#[test]
#[ignore = "slow"]
fn a_token_is_valid_for_one_node() {
    let first = first();
    let join_arguments = join_arguments(&first);
    let mut second = joining(&join_arguments);
    second.run();
    let again: Vec<String> = join_arguments
        .iter()
        .map(|word| if word == "n2" { "n3".to_owned() } else { word.clone() })
        .collect();
    let refused = joining(&again).try_run().unwrap_err();
    assert!(refused.log.contains("refused the join request"), "{}", refused.log);
}

#[test]
#[ignore = "slow"]
fn a_node_with_data_joins_only_with_discard_local_data() {
    let first = first();
    let join_arguments = join_arguments(&first);
    let mut alone = Agent::start();
    alone.session().set_running("<order xmlns=\"urn:quorate:test\">kept</order>");
    let had = alone.session().read("running");
    assert_eq!(alone.terminate().code(), Some(0));
    let words: Vec<&str> = join_arguments.iter().map(String::as_str).collect();
    let mut alone = alone.with_arguments(&words);
    let refused = alone.try_run().unwrap_err();
    assert!(refused.log.contains("--discard-local-data"), "{}", refused.log);
    let mut alone = alone.with_arguments(&["--discard-local-data"]);
    alone.run();
    assert_eq!(alone.session().read("running"), first.session().read("running"));
    let exported = fs::read_to_string(alone.path("data").join("discarded-1.xml")).unwrap();
    assert!(had.contains("kept") && exported.contains("kept"), "{exported}");
}

/// A supervisor may start the node again and again with a token that is not valid any more.
#[test]
#[ignore = "slow"]
fn a_refused_join_changes_nothing() {
    let first = first();
    let join_arguments = join_arguments(&first);
    let mut second = joining(&join_arguments);
    second.run();
    let mut alone = Agent::start();
    alone.session().set_running("<order xmlns=\"urn:quorate:test\">kept</order>");
    assert_eq!(alone.terminate().code(), Some(0));
    let data = alone.path("data");
    let words: Vec<&str> = join_arguments.iter().map(String::as_str).collect();
    let mut alone = alone.with_arguments(&words).with_arguments(&["--discard-local-data"]);
    let began = Instant::now();
    for _ in 0..4 {
        let refused = alone.try_run().unwrap_err();
        assert!(refused.log.contains("the token is unknown, used or too old"), "{}", refused.log);
        assert!(!refused.log.contains("saved the configuration"), "{}", refused.log);
        assert!(!data.join("discarded-1.xml").exists());
    }
    first.await_log("refused a join request");
    let lines = first.log().matches("refused a join request").count();
    let minutes = usize::try_from(began.elapsed().as_secs() / 60).unwrap();
    assert!((1..=1 + minutes).contains(&lines), "{lines} lines: {}", first.log());
}

#[test]
#[ignore = "slow"]
fn a_member_without_its_key_does_not_start() {
    let first = first();
    let mut second = joining(&join_arguments(&first));
    second.run();
    assert_eq!(second.terminate().code(), Some(0));
    let key = second.path("data").join("member.pem");
    let kept = fs::read(&key).unwrap();
    fs::remove_file(&key).unwrap();
    let refused = second.try_run().unwrap_err();
    assert!(refused.log.contains("member.pem"), "{}", refused.log);
    fs::write(&key, kept).unwrap();
    second.run();
}

/// The node would get a vote, and then end. Without it, the first member would have no majority.
#[test]
#[ignore = "slow"]
fn a_node_whose_ssh_cannot_open_does_not_join() {
    let first = first();
    let used = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = used.local_addr().expect("its address").to_string();
    let mut second = joining(&join_arguments(&first)).with_arguments(&["--ssh", &address]);
    second.spawn();
    let refused = second.await_ready().expect_err("a reason");
    assert!(refused.log.contains("cannot listen for SSH"), "{}", refused.log);
    first.session().set_running("<order xmlns=\"urn:quorate:test\">kept</order>");
    drop(used);
    second.run();
    assert_eq!(second.session().read("running"), first.session().read("running"));
}
