//! The parts that the tests of following and voting share.

use crate::support::agent::{Agent, Settings, program};
use crate::support::routes::routes;
use crate::support::session::{Session, edit_config};
use crate::support::socket::Socket;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use serde_json::{Value, json};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command};

pub(super) const ROUTE: &str = "/bench-routes:routes/route";
pub(super) const RESET: &str = "/quorate-test-access:box/item/reset";
/// A change of other data than routes.
pub(super) const NAME: &str = "<top xmlns=\"urn:quorate:test\"><name>other</name></top>";
/// The settings that require the application `routes`.
pub(super) const REQUIRED: &str =
    "[[applications.required]]\nname = 'routes'\npaths = ['/bench-routes:routes']\n";

/// A connection that belongs to another process: `quorate netconf`, which only copies bytes. Dropping
/// it kills the process.
pub(super) struct Relay {
    pub(super) socket: Socket,
    pub(super) process: Child,
}

impl Relay {
    pub(super) fn new(agent: &Agent) -> Self {
        Self::start(agent, Command::new(program()))
    }

    pub(super) fn of_account(agent: &Agent, account: &str) -> Self {
        std::fs::set_permissions(agent.path(""), PermissionsExt::from_mode(0o755)).unwrap();
        let mut command = Command::new("setpriv");
        // The account may have no access to the directories above the program.
        command.current_dir(program().parent().unwrap());
        command.args(["--reuid", account, "--regid", "daemon", "--clear-groups", "./quorate"]);
        Self::start(agent, command)
    }

    fn start(agent: &Agent, mut command: Command) -> Self {
        let (ours, theirs) = UnixStream::pair().unwrap();
        command.args(["netconf", "--socket"]).arg(agent.path("applications.sock"));
        command.stdin(OwnedFd::from(theirs.try_clone().unwrap())).stdout(OwnedFd::from(theirs));
        Self { socket: Socket::over(ours), process: command.spawn().unwrap() }
    }

    /// Stops the process with SIGSTOP.
    pub(super) fn pause(&self) {
        let process = Pid::from_child(&self.process);
        kill_process(process, Signal::STOP).unwrap();
        waitid(WaitId::Pid(process), WaitIdOptions::STOPPED).unwrap();
    }

    pub(super) fn resume(&self) {
        kill_process(Pid::from_child(&self.process), Signal::CONT).unwrap();
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

pub(super) fn agent_with(file: &str) -> Agent {
    Agent::start_with(Settings { file: file.to_owned(), ..Settings::default() })
}

/// Starts an agent with the modules for defaults and for access control, which has the action `RESET`.
pub(super) fn agent_with_actions() -> Agent {
    let modules = ["quorate-test-defaults", "quorate-test-access"].map(str::to_owned).to_vec();
    Agent::start_with(Settings { modules: Some(modules), ..Settings::default() })
}

/// Attaches the application `routes` for all routes, and accepts the first content.
#[track_caller]
pub(super) fn follower(agent: &Agent, mut params: Value) -> Socket {
    params["subscriptions"] = json!([{ "path": ROUTE }]);
    let mut socket = Socket::attach(agent, "routes", params);
    assert_eq!(socket.accept("commit")["params"]["first"], true);
    socket
}

/// Does the same with the phases `prepare` and `commit`, and waits until the application votes.
#[track_caller]
pub(super) fn voter(agent: &Agent, deadline_ms: u64) -> Socket {
    let params = json!({ "phases": ["prepare", "commit"], "deadline-ms": deadline_ms });
    let mut socket = follower(agent, params);
    socket.expect("voting");
    socket
}

/// Sends an edit that adds a route, without waiting for the reply.
pub(super) fn add_route(session: &mut Session, id: u32) {
    session.send(&edit_config("running", "", &routes([id])));
}

/// Returns the numbers of the routes that exist after a request with a change.
pub(super) fn added(request: &Value) -> Vec<u32> {
    let changes = request["params"]["changes"].as_array().unwrap().iter();
    let entries = changes.flat_map(|change| change["entries"].as_array().unwrap());
    entries.filter_map(|entry| entry["after"]["id"].as_str()?.parse().ok()).collect()
}

/// Returns the parameters of an `edit` that adds a route.
pub(super) fn route_edit(id: u32) -> Value {
    let path = format!("{ROUTE}[id='{id:07}']");
    json!({ "edits": [{ "path": path, "value": { "next-hop": "192.0.2.1" } }] })
}
