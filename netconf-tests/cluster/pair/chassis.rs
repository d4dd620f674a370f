//! Two control cards on loopback, each with `quorate attend` and a fence that the test chooses.

use crate::support::agent::{Agent, Settings, program};
use crate::support::cluster::{Cluster, Node};
use crate::support::eventually;
use serde_json::Value;
use std::fs;
use std::process::{Child, Command};

/// A card fences after 2 or 4 s of silence, so that a busy machine resets nobody.
const ROUND_TRIP: &str = "round-trip-ms = 100";

/// The two cards are the nodes 0 and 1 of `cluster`.
pub(crate) struct Chassis {
    // They are dropped first, so that the end of a test runs no fence.
    attendants: [Option<Attendant>; 2],
    pub(crate) cluster: Cluster,
}

/// The behaviour of a fence.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Fence {
    /// Kills the agent of the partner.
    Resets,
    /// Takes longer than a member that is cut off keeps its subscriptions.
    IsSlow,
    Fails,
    Hangs,
    /// Reports success, and does nothing.
    Lies,
}

struct Attendant(Child);

impl Chassis {
    /// Starts a pair with the module `bench-routes`, and waits until a failover is possible.
    #[track_caller]
    pub(crate) fn start() -> Self {
        Self::start_like(&Settings::default())
    }

    #[track_caller]
    pub(crate) fn start_like(settings: &Settings) -> Self {
        let mut chassis = Self::stopped(settings);
        chassis.start_both();
        chassis
    }

    /// Returns two cards without any process. The file of `settings` continues `[cluster]`.
    pub(crate) fn stopped(settings: &Settings) -> Self {
        let mut cluster = Cluster { nodes: Vec::new(), file: String::new() };
        let cards = [cluster.add_like(settings), cluster.add_like(settings)];
        let seeds = cards.map(|card| cluster.nodes[card].address.clone());
        cluster.file = format!(
            "[cluster]\nseeds = {seeds:?}\nsecret-file = 'secret'\npair = true\n{ROUND_TRIP}\n{}",
            settings.file
        );

        for node in &mut cluster.nodes {
            node.agent.settings().file.clone_from(&cluster.file);
            equip(&mut node.agent);
        }

        let chassis = Self { attendants: [None, None], cluster };
        for card in cards {
            chassis.set_fence(card, Fence::Resets);
        }
        chassis
    }

    /// Starts all four processes, and waits until a failover is possible.
    #[track_caller]
    pub(crate) fn start_both(&mut self) {
        self.spawn_both();
        self.await_armed();
    }

    /// Starts all four processes.
    #[track_caller]
    pub(crate) fn spawn_both(&mut self) {
        for card in 0..2 {
            self.agent(card).spawn();
        }
        for card in 0..2 {
            self.cluster.ready(card);
            self.attend(card, &[]);
        }
    }

    /// Starts `quorate attend` with these further flags, after killing the one that runs.
    pub(crate) fn attend(&mut self, card: usize, flags: &[&str]) {
        self.kill_attend(card);

        let agent = &self.card(card).agent;
        let log = fs::File::create(agent.path("attend.log")).unwrap();
        let mut command = Command::new(program());
        command.arg("attend").arg("--socket").arg(agent.socket());
        command.arg("--hooks").arg(agent.path("hooks"));
        command.arg("--fence").arg(agent.path("fence")).args(flags);
        command.stdout(log.try_clone().unwrap()).stderr(log);
        self.attendants[card] = Some(Attendant(command.spawn().unwrap()));
    }

    pub(crate) fn kill_attend(&mut self, card: usize) {
        self.attendants[card] = None;
    }

    /// Chooses what the next runs of the fence on this card do.
    pub(crate) fn set_fence(&self, card: usize, fence: Fence) {
        let own = &self.card(card).agent;
        let partner = &self.card(1 - card).agent;
        let script = match fence {
            // Another process may have got the number of an agent that has ended.
            Fence::Resets => format!(
                "pid=$(cat {:?})\nwhile grep -qsF {:?} /proc/$pid/cmdline; do kill -9 $pid; done\n\
                 exit 0",
                partner.path("pid"),
                partner.path("quorate.toml")
            ),
            Fence::IsSlow => "sleep 5".to_owned(),
            Fence::Fails => "echo the reset line is stuck >&2; exit 1".to_owned(),
            Fence::Hangs => {
                format!("while test -e {:?}; do sleep 0.2; done; exit 1", own.path("fence"))
            }
            Fence::Lies => "exit 0".to_owned(),
        };

        // An empty file would report success.
        fs::write(own.path("next-behaviour"), script).unwrap();
        fs::rename(own.path("next-behaviour"), own.path("behaviour")).unwrap();
    }

    /// Returns the argument of each run of the fence on this card.
    pub(crate) fn fence_runs(&self, card: usize) -> Vec<String> {
        let text = fs::read_to_string(self.card(card).agent.path("fence-runs"));
        text.unwrap_or_default().lines().map(str::to_owned).collect()
    }

    pub(crate) fn card(&self, card: usize) -> &Node {
        &self.cluster.nodes[card]
    }

    pub(crate) fn agent(&mut self, card: usize) -> &mut Agent {
        &mut self.cluster.nodes[card].agent
    }

    /// Waits until a leaf of the container `pair` has this value on a card.
    #[track_caller]
    pub(crate) fn await_leaf(&self, card: usize, leaf: &str, value: impl Into<Value>) {
        let value = value.into();
        eventually(&format!("{leaf} = {value} on card {card}"), || {
            (self.card(card).try_status()?["pair"][leaf] == value).then_some(())
        });
    }

    /// Waits until both cards say that a failover is possible.
    #[track_caller]
    pub(crate) fn await_armed(&self) {
        for card in 0..2 {
            self.await_leaf(card, "failover-possible", true);
        }
    }

    /// Starts the agent of a card that was stopped or reset, and waits until it is armed.
    #[track_caller]
    pub(crate) fn bring_back(&mut self, card: usize) {
        eventually("the end of the agent", || (!self.card(card).agent.is_running()).then_some(()));
        self.agent(card).run();
        self.await_armed();
    }
}

impl Drop for Attendant {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Gives a card its secret and its fence, and makes each start note the number of its process.
fn equip(agent: &mut Agent) {
    fs::write(agent.path("secret"), "0123456789abcdef0123456789abcdef").unwrap();

    let note_pid = format!("echo $$ >{:?}; exec \"$@\"", agent.path("pid"));
    let settings = agent.settings();
    settings.runner.extend(["sh", "-c", &note_pid, "sh"].map(str::to_owned));
    settings.modules.get_or_insert_with(|| vec!["bench-routes".to_owned()]);

    // If another thread forked while this one had the file open, it could not be executed.
    let script = format!(
        "#!/bin/sh\necho \"$*\" >>{:?}\n. {:?}\n",
        agent.path("fence-runs"),
        agent.path("behaviour")
    );
    let mut write = Command::new("sh");
    write.args(["-c", "printf %s \"$1\" >\"$0\" && chmod 755 \"$0\""]);
    assert!(write.arg(agent.path("fence")).arg(script).status().unwrap().success());
}
