//! The cluster of a test: real agents that communicate over the loopback interface.

use super::agent::{Agent, Settings, program};
use super::session::Session;
use super::slow_link::{self, Link};
use rustix::process::Signal;
use serde_json::Value;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicU16, Ordering};

/// The current, former and future members of a cluster. Their names are node-0, node-1 and so on.
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node>,
    /// Additional tables of the configuration file of each node.
    pub(crate) file: String,
}

/// One agent of a cluster.
pub(crate) struct Node {
    pub(crate) name: String,
    /// The address at which the other members reach this node.
    pub(crate) address: String,
    pub(crate) agent: Agent,
}

impl Cluster {
    /// Starts a cluster with this number of members and all test modules. All members are ready and
    /// have a vote.
    #[track_caller]
    pub(crate) fn start(members: usize) -> Self {
        Self::start_with(members, "")
    }

    /// Does the same with additional tables of the configuration file of each node.
    #[track_caller]
    pub(crate) fn start_with(members: usize, file: &str) -> Self {
        let mut cluster = Self { nodes: Vec::new(), file: file.to_owned() };
        cluster.add();
        cluster.found_cluster(&[]);
        for _ in 1..members {
            cluster.join(0);
        }
        super::eventually("all members know that all vote", || {
            let all_vote = |node: &Node| {
                let status = node.try_status()?;
                let votes = status["member"].as_array()?.iter().filter(|it| it["voting"] == true);
                (votes.count() == members).then_some(())
            };
            cluster.nodes.iter().map(all_vote).collect::<Option<()>>()
        });
        cluster
    }

    /// Starts the first node with additional arguments, and founds a cluster that others can join.
    #[track_caller]
    pub(crate) fn start_single(arguments: &[&str]) -> Self {
        let mut cluster = Self { nodes: Vec::new(), file: String::new() };
        cluster.add();
        cluster.found_cluster(arguments);
        cluster
    }

    /// Starts a member behind each link, with additional tables of the configuration file. Younger
    /// members connect to older ones.
    #[track_caller]
    pub(crate) fn start_behind(links: &[Link], file: &str) -> Self {
        let mut cluster = Self { nodes: Vec::new(), file: file.to_owned() };
        for link in links {
            let (public, own) = (free_address(), free_address());
            slow_link::forward(&public, &own, link);
            let node = cluster.add_at(own, Vec::new());
            cluster.nodes[node].address.clone_from(&public);
            cluster.nodes[node].agent.add_arguments(&["--advertise", &public]);
            cluster.start_node(node);
        }
        cluster
    }

    /// Starts members at these addresses. Each is started by a program with arguments. All members
    /// are ready.
    #[track_caller]
    pub(crate) fn start_at(places: impl IntoIterator<Item = (String, Vec<String>)>) -> Self {
        Self::start_at_with(places, "")
    }

    /// Does the same with additional tables of the configuration file of each node.
    #[track_caller]
    pub(crate) fn start_at_with(
        places: impl IntoIterator<Item = (String, Vec<String>)>,
        file: &str,
    ) -> Self {
        let mut cluster = Self { nodes: Vec::new(), file: file.to_owned() };
        for (address, runner) in places {
            let node = cluster.add_at(address, runner);
            cluster.start_node(node);
        }
        cluster
    }

    /// Starts members with these settings. All members are ready.
    #[track_caller]
    pub(crate) fn start_like(members: usize, settings: &Settings) -> Self {
        let mut cluster = Self { nodes: Vec::new(), file: settings.file.clone() };
        for _ in 0..members {
            let node = cluster.add_like(settings);
            cluster.start_node(node);
        }
        cluster
    }

    /// Adds a node with these settings, without starting it.
    pub(crate) fn add_like(&mut self, settings: &Settings) -> usize {
        let node = self.add();
        let own = self.nodes[node].agent.settings();
        let arguments = [&own.arguments[..], &settings.arguments].concat();
        *own = Settings { arguments, ..settings.clone() };
        node
    }

    /// Starts members with these data directories. All members are ready.
    #[track_caller]
    pub(crate) fn start_in(directories: &[PathBuf]) -> Self {
        Self::start_in_with(directories, "")
    }

    /// Does the same with additional tables of the configuration file of each node.
    #[track_caller]
    pub(crate) fn start_in_with(directories: &[PathBuf], file: &str) -> Self {
        let mut cluster = Self { nodes: Vec::new(), file: file.to_owned() };
        for directory in directories {
            let node = cluster.add();
            let data = ["--data-dir".to_owned(), directory.display().to_string()];
            cluster.nodes[node].agent.settings().arguments.extend(data);
            cluster.start_node(node);
        }
        cluster
    }

    /// Starts a node. The first node founds the cluster, and the others join it.
    #[track_caller]
    pub(crate) fn start_node(&mut self, node: usize) {
        if node == 0 {
            return self.found_cluster(&[]);
        }
        self.start_joining(node, 0);
        self.ready(node);
    }

    /// Starts the first node and founds the cluster.
    #[track_caller]
    fn found_cluster(&mut self, arguments: &[&str]) {
        self.nodes[0].spawn_with(arguments);
        self.ready(0);
        self.nodes[0].cluster_command(&["init", "--name", "lab"]);
    }

    /// Adds a node without starting it.
    pub(crate) fn add(&mut self) -> usize {
        self.add_at(free_address(), Vec::new())
    }

    /// Does the same at this address, with a program that starts the agent.
    pub(crate) fn add_at(&mut self, address: String, runner: Vec<String>) -> usize {
        let name = format!("node-{}", self.nodes.len());
        let arguments = ["--node-name", &name, "--peer", &address].map(str::to_owned).to_vec();
        let file = self.file.clone();
        let settings = Settings { runner, arguments, file, ..Settings::default() };
        self.nodes.push(Node { name, address, agent: Agent::stopped(settings) });
        self.nodes.len() - 1
    }

    /// Adds a member with a token from member `through`, and waits until it is ready.
    #[track_caller]
    pub(crate) fn join(&mut self, through: usize) -> usize {
        let node = self.spawn_join(through);
        self.ready(node);
        node
    }

    /// Does the same without waiting until the member is ready.
    #[track_caller]
    pub(crate) fn spawn_join(&mut self, through: usize) -> usize {
        let node = self.add();
        self.start_joining(node, through);
        node
    }

    /// Does the same with a program that starts the agent.
    #[track_caller]
    pub(crate) fn spawn_join_run_by(&mut self, through: usize, runner: Vec<String>) -> usize {
        let node = self.add_at(free_address(), runner);
        self.start_joining(node, through);
        node
    }

    /// Starts a node that joins with a token from member `through`.
    #[track_caller]
    pub(crate) fn start_joining(&mut self, node: usize, through: usize) {
        let token = self.nodes[through].token();
        let member = self.nodes[through].address.clone();
        self.nodes[node].spawn_with(&["--join", &member, "--token", &token]);
    }

    /// Waits until a started node is ready.
    #[track_caller]
    pub(crate) fn ready(&mut self, node: usize) {
        self.nodes[node].ready();
    }

    /// Lets a stopped node that has data join again, and waits until it is ready.
    #[track_caller]
    pub(crate) fn join_again(&mut self, node: usize, through: usize) {
        let (member, token) = (self.nodes[through].address.clone(), self.nodes[through].token());
        self.nodes[node].spawn_with(&[
            "--join",
            &member,
            "--token",
            &token,
            "--discard-local-data",
        ]);
        self.ready(node);
    }

    /// Waits until the leader shows this role for a node, in the text of `status`.
    #[track_caller]
    pub(crate) fn await_role(&self, node: usize, role: &str) {
        // On a busy machine, any voter can win an election.
        let fits = |shown: &str| shown == role || (shown, role) == ("leader", "voter");
        let has_role = |line: &str| {
            let words: Vec<&str> = line.split_whitespace().collect();
            matches!(*words, [name, _, shown, ..] if name == self.nodes[node].name && fits(shown))
        };
        super::eventually(role, || {
            self.nodes[self.leader()].status_text().1.lines().any(has_role).then_some(())
        });
    }

    /// Opens a session with a node.
    #[track_caller]
    pub(crate) fn session(&self, node: usize) -> Session {
        self.nodes[node].agent.session()
    }

    /// Returns the nodes with running processes.
    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|&node| self.nodes[node].agent.is_running()).collect()
    }

    /// Waits until all running nodes agree on a leader that is one of them, and returns it.
    #[track_caller]
    pub(crate) fn leader(&self) -> usize {
        let running = self.running();
        super::eventually("one leader", || self.leader_among(&running))
    }

    /// Returns the leader if these nodes agree on one of themselves.
    #[track_caller]
    pub(crate) fn leader_among(&self, nodes: &[usize]) -> Option<usize> {
        // A node does not answer directly after its start.
        let known_leader = |&node: &usize| {
            let state = self.nodes[node].try_status()?;
            state["leader"].as_str().map(str::to_owned)
        };
        let leaders: Vec<Option<String>> = nodes.iter().map(known_leader).collect();
        let leader = leaders.first()?.clone()?;
        let agreed = leaders.iter().all(|other| other.as_ref() == Some(&leader));
        nodes.iter().copied().find(|&node| agreed && self.nodes[node].name == leader)
    }

    /// Returns a running member that is not the leader.
    #[track_caller]
    pub(crate) fn follower(&self) -> usize {
        let leader = self.leader();
        let follower = self.running().into_iter().find(|&node| node != leader);
        follower.expect("another member")
    }

    /// Waits until all running nodes have the same revision, and returns the digest of their data.
    /// It must be the same, too.
    #[track_caller]
    pub(crate) fn await_same_data(&self) -> String {
        let running = self.running();
        super::eventually("the same revision everywhere", || {
            let states: Vec<Value> =
                running.iter().map(|&n| self.nodes[n].try_status()).collect::<Option<_>>()?;
            let same = |name: &str| states.iter().all(|state| state[name] == states[0][name]);
            if !same("revision") {
                return None;
            }
            assert!(same("digest"), "the same revision has different content: {states:#?}");
            Some(states[0]["digest"].as_str().expect("a digest").to_owned())
        })
    }
}

impl Node {
    /// Gives a stopped node another address for its connections to the other members.
    pub(crate) fn move_to(&mut self, address: String) {
        for argument in &mut self.agent.settings().arguments {
            if *argument == self.address {
                argument.clone_from(&address);
            }
        }
        self.address = address;
    }

    /// Starts the process with these arguments in addition to the permanent ones.
    pub(crate) fn spawn_with(&mut self, arguments: &[&str]) {
        let own = self.agent.settings().arguments.len();
        let more = arguments.iter().map(|&argument| argument.to_owned());
        self.agent.settings().arguments.extend(more);
        self.agent.spawn();
        self.agent.settings().arguments.truncate(own);
    }

    /// Waits until the node is ready.
    #[track_caller]
    pub(crate) fn ready(&mut self) {
        if let Err(error) = self.agent.await_ready() {
            panic!("{} ended with {}:\n{}", self.name, error.status, error.log);
        }
    }

    /// Runs `quorate cluster` at the socket of this node.
    pub(crate) fn try_cluster_command(&self, words: &[&str]) -> Output {
        let mut command = Command::new(program());
        command.arg("cluster").args(words).arg("--socket").arg(self.agent.socket());
        command.output().expect("the agent's program")
    }

    /// Does the same, but the command must succeed. Returns its standard output.
    #[track_caller]
    pub(crate) fn cluster_command(&self, words: &[&str]) -> String {
        let output = self.try_cluster_command(words);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{words:?} on {}: {error}", self.name);
        String::from_utf8(output.stdout).expect("UTF-8").trim().to_owned()
    }

    /// Runs `quorate cluster`, which must fail. Returns its error.
    #[track_caller]
    pub(crate) fn refused_command(&self, words: &[&str]) -> String {
        let output = self.try_cluster_command(words);
        assert_eq!(output.status.code(), Some(1), "{words:?} on {}: {output:?}", self.name);
        String::from_utf8(output.stderr).expect("UTF-8")
    }

    /// Returns the cluster state of this node, if its socket is open.
    pub(crate) fn try_status(&self) -> Option<Value> {
        let output = self.try_cluster_command(&["status", "--json"]);
        // These exit statuses only differ in the health of the cluster.
        let is_answered = matches!(output.status.code(), Some(0 | 4 | 5));
        is_answered.then(|| serde_json::from_slice(&output.stdout).expect("JSON"))
    }

    /// Returns the exit status and the text of `quorate cluster status`. The text is empty if the
    /// node does not answer.
    pub(crate) fn status_text(&self) -> (i32, String) {
        let output = self.try_cluster_command(&["status"]);
        let page = String::from_utf8(output.stdout).expect("UTF-8");
        (output.status.code().expect("an exit status"), page)
    }

    /// Returns a token with which one node can join.
    #[track_caller]
    pub(crate) fn token(&self) -> String {
        self.cluster_command(&["token"])
    }

    /// Returns `cluster-state`, as `quorate cluster status --json` prints it.
    #[track_caller]
    pub(crate) fn status(&self) -> Value {
        self.try_status().unwrap_or_else(|| panic!("{} does not answer", self.name))
    }

    /// Stops the process with SIGSTOP. It keeps its memory and connections.
    pub(crate) fn pause(&self) {
        self.agent.signal(Signal::STOP);
    }

    /// Continues the process with SIGCONT.
    pub(crate) fn resume(&self) {
        self.agent.signal(Signal::CONT);
    }
}

/// Returns a loopback address that no other test uses. Each process has its own network in
/// 127.0.0.0/8. The ports are lower than those that the kernel assigns to connections.
pub(crate) fn free_address() -> String {
    static NEXT: AtomicU16 = AtomicU16::new(20_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let port = NEXT.fetch_add(1, Ordering::Relaxed);
    format!("127.{}.{middle}.{low}:{port}", 64 + high)
}
