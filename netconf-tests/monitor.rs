//! Health checks and metrics over HTTP, and `quorate health`.

use crate::support::access::xml;
use crate::support::agent::{Agent, Settings, program};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::needs;
use crate::support::routes::routes;
use crate::support::session::edit_config;
use crate::support::wire::TIMEOUT;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

const LISTEN: &str = "[monitor]\nlisten = \"127.0.0.1:0\"\n";

fn connect(agent: &Agent) -> TcpStream {
    agent.await_log("health checks");
    let log = agent.log();
    let line = log.lines().rfind(|line| line.contains("health checks")).expect("a log line");
    let address = line.split("address=").nth(1).expect("an address").trim();
    let stream = TcpStream::connect(address).expect("a connection");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    stream
}

/// Sends a request, and returns the status and the content of the answer.
fn ask(agent: &Agent, request: &str) -> (u16, String) {
    let mut stream = connect(agent);
    write!(stream, "{request}\r\nHost: test\r\n\r\n").expect("a request");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    let (head, content) = answer.split_once("\r\n\r\n").expect("a header");
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
    (status.expect("a status"), content.to_owned())
}

pub(crate) fn get(agent: &Agent, path: &str) -> (u16, String) {
    ask(agent, &format!("GET {path} HTTP/1.1"))
}

/// Runs `quorate health`. Returns whether it succeeds, and its standard error.
pub(crate) fn health(agent: &Agent, flags: &[&str]) -> (bool, String) {
    let mut command = Command::new(program());
    command.arg("health").args(flags).arg("--socket").arg(agent.socket());
    let output = command.output().expect("the command runs");
    (output.status.success(), String::from_utf8(output.stderr).expect("UTF-8"))
}

#[test]
fn an_agent_that_serves_clients_is_healthy_and_counts_its_work() {
    let agent = Agent::start_with(Settings { file: LISTEN.to_owned(), ..Settings::default() });
    for path in ["/livez", "/readyz", "/readyz?writes"] {
        assert_eq!(get(&agent, path), (200, "ok\n".to_owned()), "{path}");
    }
    assert!(health(&agent, &[]).0 && health(&agent, &["--writes"]).0);
    agent.session().edit("running", &routes([1])).ok();
    let (status, metrics) = get(&agent, "/metrics");
    assert_eq!(status, 200);
    for line in [
        "quorate_ready 1",
        "quorate_is_leader 1",
        "quorate_revision 1",
        "quorate_commits_total{outcome=\"committed\"} 1",
        "quorate_sessions{transport=\"ssh\"} 0",
        "# TYPE quorate_storage_flush_duration_seconds histogram",
        "# TYPE process_resident_memory_bytes gauge",
    ] {
        assert!(metrics.lines().any(|found| found == line), "{line} is missing in {metrics}");
    }
}

#[test]
fn wrong_requests_get_an_error_and_silent_clients_block_nobody() {
    let agent = Agent::start_with(Settings { file: LISTEN.to_owned(), ..Settings::default() });
    assert_eq!(get(&agent, "/").0, 404);
    assert_eq!(ask(&agent, "POST /livez HTTP/1.1").0, 405);
    assert_eq!(ask(&agent, "hello").0, 400);
    assert_eq!(ask(&agent, &format!("GET /{} HTTP/1.1", "x".repeat(100_000))).0, 431);
    assert_eq!(ask(&agent, "HEAD /livez HTTP/1.1"), (200, String::new()));
    assert_eq!(get(&agent, "/metrics?name=a").0, 200);
    // The oldest ones are closed at once, before their time to send a request is over.
    let _silent = eventually("the oldest connection is closed early", || {
        let began = Instant::now();
        let mut silent: Vec<TcpStream> = (0..40).map(|_| connect(&agent)).collect();
        let count = silent[0].read(&mut [0]).expect("the end of the connection");
        (count == 0 && began.elapsed() < Duration::from_secs(1)).then_some(silent)
    });
    assert_eq!(get(&agent, "/livez").0, 200);
}

/// A supervisor must not restart a node because others are missing.
#[test]
#[ignore = "slow"]
fn a_member_without_the_others_is_alive_but_not_ready() {
    let mut cluster = Cluster::start_with(2, LISTEN);
    let one = cluster.leader();
    assert_eq!(get(&cluster.nodes[one].agent, "/readyz?writes").0, 200);
    cluster.nodes[1 - one].agent.kill();
    let agent = &cluster.nodes[one].agent;
    let why = eventually("an error", || {
        let (status, why) = get(agent, "/readyz");
        (status == 503).then_some(why)
    });
    assert!(why.contains("start the missing members again"), "{why}");
    assert_eq!(get(agent, "/livez").0, 200);
    let (is_healthy, why) = health(agent, &[]);
    assert!(!is_healthy && why.contains("no contact with a leader"), "{why}");
    eventually("metrics without a leader", || {
        get(agent, "/metrics").1.contains("\nquorate_has_leader 0\n").then_some(())
    });
    let line = eventually("the alarm in the log", || {
        let is_alarm = |line: &&str| line.contains("alarm raised id=\"no-majority\"");
        agent.log().lines().find(is_alarm).map(str::to_owned)
    });
    assert!(line.contains("ERROR") && line.contains(&format!("Start node-{}.", 1 - one)), "{line}");
    let labels = format!("{{id=\"no-majority\",resource=\"node-{one}\",severity=\"critical\"}}");
    let metrics = get(agent, "/metrics").1;
    assert!(metrics.contains(&format!("\nquorate_alarm{labels} 1\n")), "{metrics}");
    assert!(metrics.contains(&format!("\nquorate_alarm_start_time_seconds{labels} ")), "{metrics}");
    let alarm = &cluster.nodes[one].status()["alarm"][0];
    assert!(alarm["id"] == "no-majority" && alarm["age"].as_u64() >= Some(1), "{alarm}");
}

#[test]
#[ignore = "slow"]
fn no_member_is_healthy_for_writes_while_the_policy_needs_a_missing_one() {
    let mut cluster = Cluster::start_with(3, LISTEN);
    cluster.nodes[0].cluster_command(&["policy", "fully-synchronous"]);
    let gone = cluster.follower();
    cluster.nodes[gone].agent.kill();
    for agent in cluster.running().into_iter().map(|node| &cluster.nodes[node].agent) {
        eventually("an error", || (get(agent, "/readyz?writes").0 == 503).then_some(()));
        eventually("the reason", || health(agent, &["--writes"]).1.find("fully-synchronous"));
    }
}

#[test]
fn a_node_whose_rules_need_repair_is_not_ready() {
    let agent = Agent::start_with(Settings { file: LISTEN.to_owned(), ..Settings::default() });
    agent.session().edit("running", &xml("n:nacm{rule-list{name=quorate-needs-repair}}")).ok();
    assert_eq!(get(&agent, "/readyz").0, 503);
    assert!(get(&agent, "/metrics").1.contains("\nquorate_ready 0\n"));
}

/// A node may wait long for another member before it starts.
#[test]
#[ignore = "slow"]
fn a_node_that_cannot_join_yet_is_alive_but_not_ready() {
    let mut cluster = Cluster::start_with(1, LISTEN);
    let (token, seed) = (cluster.nodes[0].token(), cluster.nodes[0].address.clone());
    cluster.nodes[0].agent.kill();
    let node = cluster.add();
    cluster.nodes[node].spawn_with(&["--join", &seed, "--token", &token]);
    let agent = &cluster.nodes[node].agent;
    eventually("the port", || agent.log().contains("health checks").then_some(()));
    assert_eq!(get(agent, "/livez"), (200, "ok\n".to_owned()));
    for path in ["/readyz", "/readyz?writes", "/metrics"] {
        assert_eq!(get(agent, path), (503, "the node is starting\n".to_owned()), "{path}");
    }
    // The first process of a container gets only signals that it catches.
    assert!(cluster.nodes[node].agent.terminate().success());
}

#[test]
#[ignore = "slow"]
fn the_parameter_writes_can_have_a_value() {
    let mut cluster = Cluster::start_with(3, LISTEN);
    let (leader, lost) = (cluster.leader(), cluster.follower());
    cluster.nodes[leader].cluster_command(&["policy", "fully-synchronous"]);
    assert_eq!(get(&cluster.nodes[leader].agent, "/readyz?writes=1").0, 200);
    cluster.nodes[lost].agent.kill();
    let node = &cluster.nodes[leader];
    eventually("an error", || (get(&node.agent, "/readyz?writes").0 == 503).then_some(()));
    for (path, status) in [
        ("/readyz?writes=1", 503),
        ("/readyz?probe=a&writes=true", 503),
        ("/readyz?writes=0", 200),
        ("/readyz?writes=perhaps", 400),
        ("/livez?probe=a", 200),
    ] {
        assert_eq!(get(&node.agent, path).0, status, "{path}");
    }
}

#[test]
#[ignore = "slow, needs ptrace"]
fn the_watchdog_hears_nothing_while_the_agent_hangs() {
    let limit = Duration::from_secs(1);
    let variables = [("WATCHDOG_USEC", limit.as_micros().to_string())];
    let mut agent = Agent::stopped(Settings::default()).with_variables(&variables);
    agent.run();
    let is_heard = || {
        let began = Instant::now();
        let mut attempts =
            std::iter::repeat_with(|| agent.notification()).take_while(|_| began.elapsed() < limit);
        attempts.any(|it| it.as_deref() == Some("WATCHDOG=1"))
    };
    for _ in 0..4 {
        eventually("a sign of life", || is_heard().then_some(()));
    }
    let mut session = agent.session();
    let mut strace = needs::tracer();
    strace.args(["-qfo", "/dev/null", "-e", "inject=fdatasync:delay_exit=60s", "-p"]);
    let mut strace = strace.arg(agent.pid().to_string()).spawn().expect("strace");
    let mut numbers = 1..;
    eventually("silence", || {
        session.send(&edit_config("running", "", &routes(numbers.next())));
        (!is_heard()).then_some(())
    });
    strace.kill().unwrap();
    strace.wait().unwrap();
    eventually("a sign of life", || is_heard().then_some(()));
}
