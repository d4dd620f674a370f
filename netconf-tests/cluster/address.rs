//! Virtual addresses, hooks and the health check (PROTOCOL VA).

mod split;

use crate::support::agent::{Agent, Settings, Ssh, program, root};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::bridge::Bridge;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::needs;
use crate::support::session::{Session, Speaks};
use crate::support::ssh::Client;
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const ATTENDED: &str = "[cluster]\nattended = true\n";

/// A process that writes to a file, and is killed at the end of the test.
struct Background(Child, PathBuf);

impl Background {
    fn start(command: &mut Command, log: PathBuf) -> Self {
        let file = fs::File::create(&log).unwrap();
        Self(command.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap(), log)
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }

    fn output(&self) -> String {
        fs::read_to_string(&self.1).unwrap()
    }

    #[track_caller]
    fn await_output(&self, part: &str) {
        eventually(part, || self.output().contains(part).then_some(()));
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        drop((self.0.kill(), self.0.wait()));
        if std::thread::panicking() {
            eprintln!("{}:\n{}", self.1.display(), self.output());
        }
    }
}

/// Starts `quorate attend` with a command that names the program.
fn attend(mut command: Command, agent: &Agent, more: &[&str]) -> Background {
    command
        .arg("attend")
        .arg("--socket")
        .arg(agent.socket())
        .arg("--hooks")
        .arg(agent.path("hooks"));
    Background::start(command.args(more), agent.path("attend.log"))
}

fn write_program(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    // Another thread could fork while this one has the file open, and then it could not be executed.
    let mut command = Command::new("sh");
    command
        .args(["-c", "printf '#!/bin/sh\\n%s\\n' \"$1\" >\"$0\" && chmod 755 \"$0\""])
        .arg(path)
        .arg(text);
    assert!(command.status().unwrap().success());
}

/// Three members with a virtual address, and a client that watches it.
struct Site {
    attends: Vec<Background>,
    watcher: Background,
    cluster: Cluster,
    bridge: Bridge,
    address: &'static str,
}

/// The ways in which a holder loses the address.
#[derive(Debug, Clone, Copy)]
enum Loss {
    Handover,
    AgentStops,
    AttendStops,
    AgentDies,
    AttendDies,
    AgentHangs,
    AttendHangs,
    /// Both processes are killed, and no packet leaves the machine.
    MachineDies,
    /// Both processes are paused, and the kernel goes on.
    BothHang,
    CutOff,
    CablePulled,
}

const LOSSES: [Loss; 11] = [
    Loss::Handover,
    Loss::AgentStops,
    Loss::AttendStops,
    Loss::AgentDies,
    Loss::AttendDies,
    Loss::AgentHangs,
    Loss::AttendHangs,
    Loss::MachineDies,
    Loss::BothHang,
    Loss::CutOff,
    Loss::CablePulled,
];

impl Site {
    fn start(address: &'static str) -> Self {
        let bridge = Bridge::new(3);
        let file = format!("{ATTENDED}[monitor]\nlisten = '[::]:8831'\n");
        let cluster = Cluster::start_at_with((0..3).map(|node| bridge.network.place(node)), &file);
        let mut command = bridge.command(bridge.outside, "python3");
        command.arg(root().join("netconf-tests/cluster/watch_address.py"));
        command
            .args([address.split('/').next().unwrap(), "8831"])
            .args((0..3).map(|node| bridge.network.of(node)));
        let watcher = Background::start(&mut command, cluster.nodes[0].agent.path("watcher.log"));
        let mut site = Self { attends: Vec::new(), watcher, cluster, bridge, address };
        site.attends = (0..3).map(|node| site.attend(node)).collect();
        site
    }

    /// Starts `quorate attend` with only the two capabilities.
    fn attend(&self, node: usize) -> Background {
        let mut command = self.bridge.command(node, "setpriv");
        command.args(["--inh-caps=-all", "--bounding-set=-all,+net_admin,+net_raw"]).arg(program());
        attend(command, &self.cluster.nodes[node].agent, &["--address", self.address])
    }

    /// Waits until a member other than `former` has the address and the client reaches it. Returns the
    /// member, and the time since which both are true.
    #[track_caller]
    fn holder(&self, former: Option<usize>) -> (usize, f64) {
        eventually("a holder", || {
            let output = self.watcher.output();
            let lines: Vec<Vec<&str>> =
                output.lines().map(|line| line.split(' ').collect()).collect();
            assert!(lines.iter().all(|words| words.len() <= 3), "two holders");
            let holders = lines.iter().rfind(|words| words[1] == "holders")?;
            let reached = lines
                .iter()
                .rfind(|words| words[1] != "holders")
                .filter(|it| it[1] == "reached")?;
            let holder = holders.get(2)?.parse().ok().filter(|holder| Some(*holder) != former)?;
            Some((holder, f64::max(holders[0].parse().ok()?, reached[0].parse().ok()?)))
        })
    }

    /// Runs a command in the namespace of a member, and returns its output.
    #[track_caller]
    fn shell(&self, node: usize, line: &str) -> String {
        let output = self.bridge.command(node, "sh").args(["-c", line]).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Takes the address from its holder, and repairs that member afterwards. Returns the seconds until
    /// the client has reached the next holder.
    fn change(&mut self, loss: Loss) -> f64 {
        for node in &self.cluster.nodes {
            eventually("a healthy cluster", || (node.status_text().0 == 0).then_some(()));
        }
        let (node, _) = self.holder(None);
        if matches!(loss, Loss::Handover) {
            // A new leader keeps its role and the address for a moment, also if it is asked to hand over.
            std::thread::sleep(Duration::from_secs(1));
        }
        let began = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64();
        let (member, attend) = (&mut self.cluster.nodes[node], &self.attends[node]);
        match loss {
            Loss::Handover => drop(member.cluster_command(&["transfer-leadership"])),
            Loss::AgentStops => drop(member.agent.terminate()),
            Loss::AttendStops => attend.signal(Signal::TERM),
            Loss::AgentDies => member.agent.kill(),
            Loss::AttendDies => attend.signal(Signal::KILL),
            Loss::AgentHangs => member.pause(),
            Loss::AttendHangs => attend.signal(Signal::STOP),
            Loss::MachineDies => {
                attend.signal(Signal::KILL);
                self.bridge.plug(node, false);
                member.agent.kill();
            }
            Loss::BothHang => {
                attend.signal(Signal::STOP);
                member.pause();
            }
            Loss::CutOff => self.bridge.network.isolate(&[node]),
            Loss::CablePulled => self.bridge.plug(node, false),
        }
        let (_, reached) = self.holder(Some(node));
        self.bridge.plug(node, true);
        self.bridge.network.heal();
        let member = &mut self.cluster.nodes[node];
        if member.agent.is_running() {
            member.resume()
        } else {
            member.agent.run()
        }
        if self.attends[node].0.try_wait().unwrap().is_some() {
            self.attends[node] = self.attend(node);
        }
        self.attends[node].signal(Signal::CONT);
        reached - began
    }
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_member_with_the_address_leads_and_the_others_take_it_from_the_cluster() {
    let mut site = Site::start("10.77.0.100/24");
    let (first, _) = site.holder(None);
    let [second, third] = [1, 2].map(|step| (first + step) % 3);
    let start = |site: &Site, node, more: &[&str]| {
        attend(
            site.bridge.command(node, program().to_str().unwrap()),
            &site.cluster.nodes[node].agent,
            more,
        )
    };

    site.attends.clear();
    site.attends = vec![start(&site, first, &[]), start(&site, third, &[]), site.attend(second)];
    assert_eq!(site.holder(Some(first)).0, second);

    site.attends.remove(0);
    let taking = start(&site, first, &["--interface", "eth0"]);
    taking.await_output("took the virtual addresses");
    eventually("the file", || {
        site.cluster.nodes[first].agent.path("data/virtual-addresses").exists().then_some(())
    });

    // Nobody else knows the address after this.
    drop(taking);
    site.cluster.nodes[second].agent.kill();
    site.cluster.nodes[first].agent.crash();
    site.attends.push(start(&site, first, &["--interface", "eth0"]));
    assert_eq!(site.holder(Some(second)).0, first);
}

#[test]
#[ignore = "slow, needs namespaces"]
fn the_address_follows_the_leader() {
    let mut site = Site::start("10.77.0.100/24");
    site.change(Loss::Handover);

    // A busy machine may delay one election, but without the gate every change takes over 3 s.
    assert!((0..3).any(|_| site.change(Loss::MachineDies) < 2.5));

    let (holder, _) = site.holder(None);
    site.shell(holder, "nft flush ruleset");
    eventually("new rules", || {
        site.shell(holder, "nft list ruleset").contains("10.77.0.100").then_some(())
    });
    site.change(Loss::BothHang);

    let (_, status) = site.cluster.nodes[site.holder(None).0].status_text();
    assert!(
        status.contains("\nAddress    10.77.0.100/24 on eth0\n") && status.contains(", leader, "),
        "{status}"
    );
    let other = site.cluster.follower();
    site.bridge
        .command(other, "ip")
        .args(["address", "add", site.address, "dev", "eth0"])
        .status()
        .unwrap();
    await_alarm(&site.cluster.nodes[other].agent, "unattended", "major *: * set and remove *\n*");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn the_next_leader_outlasts_a_holder_without_a_gate() {
    let mut site = Site::start("10.77.0.100/24");

    // The rules cannot be installed while a set of another type has their name.
    let rules = "flush ruleset; add table arp quorate; add set arp quorate guarded { type mark; }";
    for node in 0..3 {
        site.attends[node].await_output("nftables rules installed");
        site.shell(node, &format!("nft '{rules}'"));
    }
    eventually("a holder without a gate", || {
        let output = site.attends[site.holder(None).0].output();
        output.split_once("cannot use nftables")?.1.contains("address set").then_some(())
    });

    assert!(site.change(Loss::BothHang) > 2.0);
}

#[test]
#[ignore = "slow, needs namespaces"]
fn the_kernel_mutes_the_addresses_of_a_paused_process() {
    let bridge = Bridge::new(1);
    let agent = Agent::start_with(Settings { file: ATTENDED.to_owned(), ..Settings::default() });
    let flags = ["--address", "10.77.0.100/24", "--address", "fd77::100/64"];
    let attend = attend(bridge.command(0, program()), &agent, &flags);
    attend.await_output("event=\"leader\"");

    let succeeds = |node: usize, line: &str| {
        bridge.command(node, "bash").args(["-c", line]).status().unwrap().success()
    };
    let await_neighbours = |count: usize| {
        let line = format!(
            "ip neighbour flush all; echo >/dev/udp/10.77.0.100/9; echo >/dev/udp/fd77::100/9; \
             test $(ip neighbour | grep -c '100 .*lladdr') = {count}"
        );
        eventually(&line, || succeeds(bridge.outside, &line).then_some(()));
    };
    await_neighbours(2);

    // A ruleset that was saved meanwhile can be loaded again.
    assert!(succeeds(0, "(echo flush ruleset; nft list ruleset) | nft -f -"));

    // Without a lifetime, only the gate can stop the answers.
    attend.signal(Signal::STOP);
    assert!(succeeds(0, "ip address replace 10.77.0.100/32 dev eth0"));
    assert!(succeeds(0, "ip address replace fd77::100/64 dev eth0 nodad"));
    await_neighbours(0);

    // Rules that are left behind block nothing for long.
    await_neighbours(2);
}

#[test]
#[ignore = "slow, needs namespaces"]
fn an_address_that_cannot_be_set_is_reported() {
    let bridge = Bridge::new(1);
    let agent = Agent::start_with(Settings { file: ATTENDED.to_owned(), ..Settings::default() });
    let start = |address| attend(bridge.command(0, program()), &agent, &["--address", address]);
    start("10.77.0.1/24").await_output("has the address 10.77.0.1 already");
    let mut powerless = bridge.command(0, "setpriv");
    powerless.arg("--bounding-set=-net_admin").arg(program());
    attend(powerless, &agent, &["--address", "10.77.0.100/24"])
        .await_output("needs the capabilities");
    bridge.plug(0, false);
    let attend = start("10.77.0.100/24");
    await_alarm(
        &agent,
        "unattended",
        "major *: *, because it cannot set and remove a virtual address.\n*",
    );
    attend.await_output("event=\"follower\"");
    assert!(!attend.output().contains("event=\"leader\""));
    bridge.plug(0, true);
    await_no_alarm(&agent, "unattended");
    attend.await_output("event=\"leader\"");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn the_own_address_and_its_routes_outlive_the_virtual_one() {
    let bridge = Bridge::new(1);
    let ip = |words: &str| {
        let output = bridge.command(0, "ip").args(words.split(' ')).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let setting = "for it in /proc/sys/net/ipv4/conf/*/promote_secondaries; do echo 0 >$it; done";
    assert!(bridge.command(0, "sh").args(["-c", setting]).status().unwrap().success());
    let has_source = |address: &str| ip("route get 10.77.0.2").contains(&format!("src {address} "));
    ip("route add default via 10.77.0.2");
    let routes = ip("route");
    for signal in [Signal::TERM, Signal::KILL] {
        let agent =
            Agent::start_with(Settings { file: ATTENDED.to_owned(), ..Settings::default() });
        let flags = ["--address", "10.77.0.100/24", "--interface", "eth0"];
        let attend = attend(bridge.command(0, program()), &agent, &flags);
        attend.await_output("address set");
        ip("addr del 10.77.0.1/24 dev eth0");
        eventually("a route to the neighbours", || has_source("10.77.0.100").then_some(()));
        ip("addr add 10.77.0.1/24 dev eth0");
        ip("route add default via 10.77.0.2");
        assert!(has_source("10.77.0.1"));
        attend.signal(signal);
        eventually("the end of the address", || {
            (!ip("addr").contains("10.77.0.100")).then_some(())
        });
        assert!(ip("addr").contains("10.77.0.1/24"));
        assert_eq!(ip("route"), routes);
    }
}

#[test]
#[ignore = "slow"]
fn a_node_without_data_gets_no_address() {
    let mut cluster = Cluster { nodes: Vec::new(), file: ATTENDED.to_owned() };
    cluster.add();
    let node = &mut cluster.nodes[0];
    node.spawn_with(&[]);
    let socket =
        eventually("the socket", || UnixStream::connect(node.agent.path("attend.sock")).ok());
    let mut answers = BufReader::new(&socket).lines();
    let mut is_permitted = || {
        (&socket).write_all(b"{}\n").unwrap();
        !answers.next().unwrap().unwrap().contains("\"permit_ms\":0,")
    };
    let began = Instant::now();
    eventually("the time after which a leader would set it", || {
        assert!(!is_permitted());
        (began.elapsed().as_secs() > 3).then_some(())
    });
    node.cluster_command(&["init", "--name", "lab"]);
    eventually("a permit", || is_permitted().then_some(()));
}

#[test]
#[ignore = "slow"]
fn an_endless_answer_ends_the_connection() {
    let agent = Agent::stopped(Settings::default());
    let listener = UnixListener::bind(agent.path("attend.sock")).unwrap();
    let _attend = attend(Command::new(program()), &agent, &[]);
    listener.accept().unwrap().0.write_all(&vec![b' '; 4 << 20]).unwrap_err();
}

/// The test answers in the name of the agent.
#[test]
#[ignore = "slow, needs namespaces"]
fn the_agent_chooses_addresses_only_if_none_were_given() {
    needs::NAMESPACES.require();

    // There is no such interface, so nothing is set.
    for (given, named, expected) in [
        (&[][..], "203.0.113.2/24", "203.0.113.2/24"),
        (&[], "127.0.0.2/8", ""),
        (&["--address", "203.0.113.1/24"], "203.0.113.2/24", "203.0.113.1/24"),
    ] {
        let agent = Agent::stopped(Settings::default());
        let listener = UnixListener::bind(agent.path("attend.sock")).unwrap();
        let flags = [given, &["--interface", "quorate-none"]].concat();
        let _attend = attend(Command::new(program()), &agent, &flags);

        let (mut stream, _) = listener.accept().unwrap();
        let answer = serde_json::json!({
            "permit_ms": 0, "serves": true, "node": "a", "term": 1, "revision": 1, "addresses": named
        });
        writeln!(stream, "{answer}").unwrap();

        let report = BufReader::new(stream).lines().nth(1).unwrap().unwrap();
        let report: serde_json::Value = serde_json::from_str(&report).unwrap();
        assert_eq!(report["configured"], expected, "{given:?} {named}");
    }
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_flip_to_a_site_without_the_address_needs_force_and_raises_an_alarm() {
    needs::NAMESPACES.require();

    let mut cluster = Cluster::start_with(1, &format!("{ATTENDED}site = 'east'\n"));
    cluster.file = "[cluster]\nsite = 'west'\n".to_owned();
    cluster.join(0);
    let [east, west] = &cluster.nodes[..] else { unreachable!() };

    // This thread reports in the name of `quorate attend`, and sets nothing.
    let stream = UnixStream::connect(east.agent.socket().with_file_name("attend.sock")).unwrap();
    std::thread::spawn(move || {
        let mut report = serde_json::json!({"configured": "203.0.113.1/24"});
        let mut answers = BufReader::new(&stream).lines();
        while writeln!(&stream, "{report}").is_ok()
            && let Some(Ok(answer)) = answers.next()
        {
            let is_permitted = !answer.contains(r#""permit_ms":0"#);
            report["held"] = is_permitted.then_some("203.0.113.1/24 on x").into();
            std::thread::sleep(Duration::from_millis(50));
        }
    });
    let flip = |words: &[&str]| {
        let words = [&["flip", "--to"], words].concat();
        eventually("the flip", || east.try_cluster_command(&words).status.success().then_some(()));
    };
    flip(&["east"]);

    for _ in 0..2 {
        eventually("the address", || {
            let status = east.try_status()?;
            status["virtual-addresses"].as_str()?;
            (status["member"][1]["site"] == "west").then_some(())
        });
        eventually("the reason", || {
            let refusal = east.refused_command(&["flip", "--to", "west"]);
            refusal.contains("no member at west can hold the virtual IP").then_some(())
        });

        flip(&["west", "--force"]);
        for node in [east, west] {
            let text = "major cluster: Nobody holds the virtual IP, because the leader node-1 cannot.\n*\n*flip back.";
            await_alarm(&node.agent, "address-unheld", text);
            assert_eq!(node.status_text().0, 4);
        }

        flip(&["east"]);
        await_no_alarm(&west.agent, "address-unheld");
    }

    // The alarm outlasts the last member that has the address.
    flip(&["west", "--force"]);
    west.cluster_command(&["remove", "node-0"]);
    cluster.join(1);
    let west = &cluster.nodes[1];
    await_alarm(&west.agent, "address-unheld", "*\n*\n*flip to this site again with force.");
    eventually("the flip", || {
        let output = west.try_cluster_command(&["flip", "--to", "west", "--force"]);
        output.status.success().then_some(())
    });
    await_no_alarm(&west.agent, "address-unheld");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn other_addresses_raise_an_alarm() {
    needs::NAMESPACES.require();

    let cluster = Cluster::start_with(2, ATTENDED);
    // There is no such interface, so nothing is set.
    let start = |node: usize, address| {
        attend(
            Command::new(program()),
            &cluster.nodes[node].agent,
            &["--address", address, "--interface", "quorate-none"],
        )
    };
    let _attends = [start(0, "203.0.113.1/24"), start(1, "203.0.113.2/24")];
    await_alarm(
        &cluster.nodes[0].agent,
        "settings-differ",
        "*virtual addresses ([203.0.113.2/24] there, [203.0.113.1/24] here).\n*",
    );
}

/// The test reports in the name of `quorate attend`, with the address that loopback has anyway.
#[test]
#[ignore = "slow"]
fn the_sessions_on_the_address_end_before_it_may_move() {
    let file = format!(
        "{ATTENDED}[[users]]\nname = 'pass'\nadmin = true\npassword-hash = {:?}\n",
        crate::support::agent::PASSWORD_HASH
    );
    let cluster = Cluster::start_like(2, &Settings { file, ssh: Ssh::On, ..Settings::default() });
    let agent = &cluster.nodes[0].agent;
    let mut client = Client::connect(agent.ssh_port(), std::net::Ipv4Addr::LOCALHOST);
    assert!(client.password("pass", crate::support::agent::PASSWORD));
    let mut session = Session::open(client.netconf(), Speaks::Base11);
    session.ok(&super::lock("running"));
    let mut attend = BufReader::new(UnixStream::connect(agent.path("attend.sock")).unwrap());
    let mut report = |text: &str| {
        writeln!(attend.get_ref(), "{text}").unwrap();
        let mut answer = String::new();
        attend.read_line(&mut answer).unwrap();
        serde_json::from_str::<serde_json::Value>(&answer).unwrap()["permit_ms"] != 0
    };
    assert!(!report(r#"{"held":"203.0.113.1/24 on eth0","trouble":"Absent"}"#));
    session.ok("<discard-changes/>");
    assert!(!report(r#"{"held":"203.0.113.1/24 on eth0, 127.0.0.1/8 on lo","trouble":"Absent"}"#));
    assert!(session.try_request("<discard-changes/>").is_none());
    let mut other = cluster.session(1);
    eventually("the end of the lock", || {
        other.request(&super::lock("running")).is_ok().then_some(())
    });
}

/// The gate would drop the last packets of a connection that is closed any later.
#[test]
#[ignore = "slow"]
fn the_sessions_on_the_address_end_before_its_permit_runs_out() {
    let file = format!(
        "{ATTENDED}round-trip-ms = 200\n[[users]]\nname = 'pass'\npassword-hash = {:?}\n",
        crate::support::agent::PASSWORD_HASH
    );
    let cluster = Cluster::start_like(2, &Settings { file, ssh: Ssh::On, ..Settings::default() });
    let leader = cluster.leader();
    let agent = &cluster.nodes[leader].agent;
    let (mut session, _connection) =
        crate::accounts::log_in(agent, "pass", crate::support::agent::PASSWORD);

    let mut attend = BufReader::new(UnixStream::connect(agent.path("attend.sock")).unwrap());
    let mut permit_ms = |report: &str| {
        writeln!(attend.get_ref(), "{report}").unwrap();
        let mut answer = String::new();
        attend.read_line(&mut answer).unwrap();
        serde_json::from_str::<serde_json::Value>(&answer).unwrap()["permit_ms"].as_u64().unwrap()
    };
    eventually("a permit", || (permit_ms("{}") > 0).then_some(()));

    cluster.nodes[1 - leader].pause();
    while permit_ms(r#"{"held":"127.0.0.1/8 on lo"}"#) > 100 {}
    session.wire.rest();
}

#[test]
#[ignore = "slow"]
fn an_endless_report_or_silence_ends_the_connection() {
    let agent = Agent::start_with(Settings { file: ATTENDED.to_owned(), ..Settings::default() });
    let connect = || UnixStream::connect(agent.path("attend.sock")).unwrap();
    assert_eq!(connect().read(&mut [0]).unwrap(), 0);
    connect().write_all(&vec![b' '; 4 << 20]).unwrap_err();
}

#[test]
#[ignore = "slow"]
fn hooks_learn_each_state_and_a_failing_check_hands_over() {
    let mut cluster = Cluster::start_with(3, ATTENDED);
    // Until one member is attended, they pass the leadership on (VA5). Then that member gets it.
    let (first, other) = (0, 1);
    await_alarm(
        &cluster.nodes[other].agent,
        "unattended",
        "major *: *virtual addresses and hooks does not run.\n*",
    );
    let paths = |name| Vec::from_iter(cluster.nodes.iter().map(|node| node.agent.path(name)));
    let (events, broken) = (paths("events"), paths("broken"));
    let start = |node: usize| {
        let agent = &cluster.nodes[node].agent;
        write_program(&agent.path("hooks/10-fails"), "exit 1");
        write_program(
            &agent.path("hooks/20-notes"),
            &format!("echo $QUORATE_EVENT $QUORATE_NODE >>{:?}", events[node]),
        );
        write_program(
            &agent.path("hooks/30-foreign"),
            &format!("echo foreign >>{:?}", events[node]),
        );
        fs::set_permissions(agent.path("hooks/30-foreign"), fs::Permissions::from_mode(0o777))
            .unwrap();
        write_program(&agent.path("check"), &format!("! test -e {:?} || sleep 100", broken[node]));
        attend(Command::new(program()), agent, &["--check", agent.path("check").to_str().unwrap()])
    };
    let hears = |node: usize, event: &str| {
        let line = format!("{event} node-{node}\n");
        eventually(&line, || {
            fs::read_to_string(&events[node]).ok().filter(|text| text.ends_with(&line))
        })
    };
    let attend_of_first = start(first);
    assert!(hears(first, "leader").starts_with("ready "));
    let _attend_of_other = start(other);
    hears(other, "follower");
    fs::write(&broken[first], "").unwrap();
    await_alarm(
        &cluster.nodes[first].agent,
        "unattended",
        "major *: *, because its health check fails, *\n*",
    );
    hears(other, "leader");
    hears(first, "follower");
    attend_of_first.await_output("killed after 2 s");
    attend_of_first.await_output("others than root can change");
    fs::remove_file(&broken[first]).unwrap();
    await_no_alarm(&cluster.nodes[first].agent, "unattended");
    cluster.nodes[3 - first - other].agent.kill();
    cluster.nodes[other].pause();
    hears(other, "stopped");
    hears(first, "no-majority");
    attend_of_first.signal(Signal::TERM);
    assert!(!hears(first, "stopped").contains("foreign"));
}

mod long {
    use super::*;

    /// With `--nocapture`, this prints how long each kind of change takes.
    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn sixty_changes_never_give_two_holders() {
        let mut site = Site::start("10.77.0.100/24");
        for loss in LOSSES {
            eprintln!("{loss:?}: {:.2?} s", [(); 6].map(|()| site.change(loss)));
        }
    }

    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn an_ipv6_address_follows_the_leader() {
        let mut site = Site::start("fd77::100/64");
        for loss in [Loss::Handover, Loss::MachineDies, Loss::BothHang] {
            eprintln!("{loss:?} with IPv6: {:.2} s", site.change(loss));
        }
    }

    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn a_hook_that_hangs_is_killed() {
        let agent =
            Agent::start_with(Settings { file: ATTENDED.to_owned(), ..Settings::default() });
        write_program(
            &agent.path("hooks/hangs"),
            "echo hook $QUORATE_EVENT; test $QUORATE_EVENT != ready || sleep 100",
        );
        let attend = attend(Command::new(program()), &agent, &[]);
        attend.await_output("hook ready");
        await_no_alarm(&agent, "unattended");
        std::thread::sleep(std::time::Duration::from_secs(30));
        attend.await_output("killed after 30 s");
        attend.await_output("hook leader");
    }
}
