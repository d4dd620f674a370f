//! No client can lock out the others, neither with silent connections, nor with repeated
//! connections, nor with many sessions.

use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::reply::Reply;
use crate::support::session::{END_OF_MESSAGE, Session, Speaks, edit_config};
use crate::support::ssh::Client;
use crate::support::xml::BASE;
use std::io::{ErrorKind, Read};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// Returns a user for the configuration file. All may write, but only `admin` is an administrator.
fn user(name: &str) -> String {
    let admin = name == "admin";
    format!(
        "[[users]]\nname = {name:?}\npassword-hash = {PASSWORD_HASH:?}\nadmin = {admin}\ngroups = [\"admin\"]\n"
    )
}

/// Starts an agent with SSH and these users. All of them have the same password.
fn agent(users: &[&str], more: &str) -> Agent {
    let users: String = users.iter().map(|name| user(name)).collect();
    let file = format!("{more}{users}");
    Agent::start_with(Settings { file, ssh: Ssh::On, ..Settings::default() })
}

fn login(port: u16, user: &str) -> Client {
    let mut client = Client::connect(port, Ipv4Addr::LOCALHOST);
    assert!(client.password(user, PASSWORD), "{user} cannot log in");
    client
}

/// Returns how many log lines contain this text, after the log contains this number of logins.
fn lines(agent: &Agent, text: &str, logins: usize) -> usize {
    eventually("the log has all logins", || {
        let is_login = |line: &&str| line.contains("authenticated user=") && line.contains("ssh");
        (agent.log().lines().filter(is_login).count() == logins).then_some(())
    });
    agent.log().lines().filter(|line| line.contains(text)).count()
}

/// Connections that send nothing, and are opened again as soon as they are closed.
struct SilentConnections {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl SilentConnections {
    fn at(addresses: Vec<SocketAddr>, each: usize) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let open = |address: &SocketAddr| {
            let stream = TcpStream::connect(address).ok()?;
            stream.set_nonblocking(true).ok()?;
            Some(stream)
        };
        let mut silent: Vec<(SocketAddr, Option<TcpStream>)> = addresses
            .into_iter()
            .flat_map(|address| (0..each).map(move |_| (address, open(&address))))
            .collect();
        let thread = std::thread::spawn(move || {
            while !stopped.load(Ordering::Relaxed) {
                for (address, stream) in &mut silent {
                    let is_open = stream.as_mut().is_some_and(|stream| {
                        let read = stream.read(&mut [0; 64]);
                        read.map_or_else(|error| error.kind() == ErrorKind::WouldBlock, |n| n > 0)
                    });
                    if !is_open {
                        *stream = open(address);
                    }
                }
                // The pause leaves processor time for the agent.
                std::thread::sleep(Duration::from_millis(10));
            }
        });
        Self { stop, thread: Some(thread) }
    }
}

impl Drop for SilentConnections {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        drop(self.thread.take().map(JoinHandle::join));
    }
}

/// There are three times as many silent connections as the limit allows, from the same address as
/// the users. The log has one line for all of them.
#[test]
#[ignore = "slow"]
fn silent_connections_do_not_lock_out_users() {
    let agent = agent(&["fred"], "");
    let port = agent.ssh_port();
    let mut silent = Vec::new();
    for logins in 1..=3 {
        silent.extend((0..200).map(|_| TcpStream::connect(("127.0.0.1", port)).expect("a port")));
        Session::open(login(port, "fred").netconf(), Speaks::Base11).close();
        assert_eq!(lines(&agent, "too many SSH connections", logins), 1, "{}", agent.log());
    }
}

/// There are more silent connections than the agent can have open files. It still accepts users and
/// changes.
#[test]
#[ignore = "slow"]
fn silent_connections_do_not_use_up_the_file_descriptors() {
    let agent = Agent::start_with(Settings {
        file: format!("[ssh]\nunauthenticated-max = 65535\n{}", user("fred")),
        ssh: Ssh::On,
        runner: ["prlimit", "--nofile=256:256"].map(str::to_owned).to_vec(),
        ..Settings::default()
    });
    let port = agent.ssh_port();
    let silent: Vec<_> =
        (0..600).map(|_| TcpStream::connect(("127.0.0.1", port)).expect("a port")).collect();
    let mut session = Session::open(login(port, "fred").netconf(), Speaks::Base11);
    session.set_running("<order xmlns=\"urn:quorate:test\">x</order>");
    agent.session().close();
    assert!(!agent.log().contains("could not accept connections"), "{}", agent.log());
    agent.await_log("the limit of open files allows fewer sessions");
    drop(silent);
}

/// A member restarts while each listener for members has twice as many silent connections as the
/// limit allows. They come from the address of the member, and are opened again when they are
/// closed.
#[test]
#[ignore = "slow"]
fn silent_connections_do_not_lock_out_members() {
    let mut cluster = Cluster::start(3);
    let addresses = cluster.nodes.iter().map(|node| node.address.parse().expect("an address"));
    let silence = SilentConnections::at(addresses.collect(), 140);
    for node in [cluster.leader(), cluster.follower()] {
        cluster.nodes[node].agent.crash();
        cluster.session(node).ok("<validate><source><running/></source></validate>");
    }
    for node in &cluster.nodes {
        let log = node.agent.log();
        let lines = log.lines().filter(|line| line.contains("listener for members")).count();
        assert!(lines <= 1, "{}", log);
    }
    assert!(cluster.nodes.iter().any(|node| node.agent.log().contains("listener for members")));
    drop(silence);
}

/// One user opens as many sessions as possible. Another user, an administrator and root at the
/// local socket still get sessions.
#[test]
#[ignore = "slow"]
fn one_user_cannot_use_all_sessions() {
    let agent = agent(&["greedy", "fred", "admin"], "[sessions]\nmax = 16\n");
    let port = agent.ssh_port();
    let greedy = login(port, "greedy");
    let open = || {
        let mut wire = greedy.netconf();
        wire.until(END_OF_MESSAGE.as_bytes()).map(|_hello| wire)
    };
    let taken: Vec<_> = std::iter::from_fn(open).collect();
    assert_eq!(taken.len(), 11);
    assert!(open().is_none() && open().is_none());
    let clients = [login(port, "fred"), login(port, "admin")];
    let sessions: Vec<Session> =
        clients.iter().map(|client| Session::open(client.netconf(), Speaks::Base11)).collect();
    agent.session().close();
    assert_eq!(lines(&agent, "too many sessions", 3), 1, "{}", agent.log());
    sessions.into_iter().for_each(Session::close);
}

/// Returns the beginning and the end of an edit whose message has about this many MiB.
fn long_edit(id: u32, mib: usize) -> (String, String) {
    let text = "x".repeat(mib << 20);
    let begin = format!(
        "<rpc xmlns=\"{BASE}\" message-id=\"{id}\"><edit-config><target><candidate/></target><config>\
         <order xmlns=\"urn:quorate:test\">{text}"
    );
    (begin, "</order></config></edit-config></rpc>".to_owned())
}

/// A session that has sent the beginning of an edit.
struct Unfinished {
    session: Session,
    id: u32,
    end: String,
}

impl Unfinished {
    fn new(mut session: Session, id: u32, mib: usize) -> Self {
        let (begin, end) = long_edit(id, mib);
        session.wire.send(format!("\n#{}\n{begin}", begin.len()).as_bytes());
        Self { session, id, end }
    }

    /// Sends another byte.
    fn drip(&mut self) {
        self.session.wire.send(b"\n#1\nx");
    }

    /// Sends the rest, and returns the reply. Returns `None` if the agent closes the session.
    fn finish(&mut self) -> Option<Reply> {
        let end = format!("\n#{}\n{}\n##\n", self.end.len(), self.end);
        self.session.wire.send(end.as_bytes());
        let reply = Reply::parse(self.session.read_message_unless_closed()?);
        assert_eq!(reply.element.attribute("message-id"), Some(&*self.id.to_string()));
        Some(reply)
    }
}

/// Several unfinished messages need too much memory together. The agent refuses the one that has
/// used the most memory for the longest time. It carries out the others, and the refused client can
/// continue.
#[test]
#[ignore = "slow"]
fn one_unfinished_message_is_refused_so_that_others_fit() {
    let file = "[sessions]\nreceived-mib = 8\n".to_owned();
    let agent = Agent::start_with(Settings { file, ..Settings::default() });
    let mut refused = Unfinished::new(agent.session(), 72, 4);
    let mut others = [70, 71].map(|id| Unfinished::new(agent.session(), id, 3));
    refused.session.reply_to("72").fails_with("too-big");
    for other in &mut others {
        other.finish().expect("a reply").ok();
    }
    let end = format!("\n#{}\n{}\n##\n", refused.end.len(), refused.end);
    refused.session.wire.send(end.as_bytes());
    refused.session.ok("<discard-changes/>");
    agent.await_log("use too much memory");
    assert_eq!(agent.log().matches("use too much memory").count(), 1, "{}", agent.log());
}

#[test]
#[ignore = "slow"]
fn a_message_that_can_never_fit_is_told_its_limit() {
    let agent = agent(&["fred"], "[sessions]\nreceived-mib = 4\n");
    let error = Unfinished::new(agent.session(), 70, 5).finish().unwrap().fails_with("too-big");
    assert!(
        error.message.contains("longer than 4194304 bytes") && !error.message.contains("later")
    );
    let user = Session::open(login(agent.ssh_port(), "fred").netconf(), Speaks::Base11);
    let error = Unfinished::new(user, 70, 5).finish().unwrap().fails_with("too-big");
    assert!(error.message.contains("longer than 3145728 bytes"), "{}", error.message);
}

/// Three users with long unfinished messages, who send a byte from time to time.
struct SlowSenders {
    agent: Agent,
    sessions: Vec<Unfinished>,
}

impl SlowSenders {
    /// Starts the agent and the messages. They use 9 MiB. The limit is 12 MiB for users, and 16 MiB
    /// in total.
    fn start() -> Self {
        let users = ["one", "two", "three"];
        let agent = agent(&["one", "two", "three", "fred"], "[sessions]\nreceived-mib = 16\n");
        let port = agent.ssh_port();
        let begin = |user| {
            let session = Session::open(login(port, user).netconf(), Speaks::Base11);
            Unfinished::new(session, 70, 3)
        };
        let sessions = users.map(begin).into();
        Self { agent, sessions }
    }
}

/// A client that sends its edit without a pause is accepted.
#[test]
#[ignore = "slow"]
fn slow_messages_do_not_block_a_longer_edit() {
    let SlowSenders { agent, mut sessions } = SlowSenders::start();
    let fred = login(agent.ssh_port(), "fred");
    eventually("the longer edit is accepted", || {
        sessions.iter_mut().for_each(Unfinished::drip);
        let session = Session::open(fred.netconf(), Speaks::Base11);
        Unfinished::new(session, 1, 8).finish().filter(Reply::is_ok)
    });
}

/// Messages of other users are refused before those of an administrator.
#[test]
#[ignore = "slow"]
fn administrators_can_always_send_long_edits() {
    let SlowSenders { agent, sessions } = SlowSenders::start();
    Unfinished::new(agent.session(), 1, 14).finish().expect("a reply").ok();
    drop(sessions);
}

mod long {
    use super::*;

    /// The age of a named change counts from its end, because the client has sent it only once.
    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn a_slow_upload_may_take_longer_than_names_are_remembered() {
        const PAUSE: Duration = Duration::from_secs(30);
        const PAUSES: u32 = 21;
        let agent = Agent::start();
        let mut session = agent.session();
        let content = "<top xmlns=\"urn:quorate:test\"><name>slow</name></top>";
        let edit = edit_config("running", "", content);
        let rpc = format!(
            "<rpc xmlns=\"{BASE}\" xmlns:q=\"urn:quorate:cluster\" q:transaction-id=\"upload\" message-id=\"1\">{edit}</rpc>"
        );
        let (first, rest) = rpc.split_at(rpc.len() - PAUSES as usize);
        session.wire.send(format!("\n#{}\n{first}", first.len()).as_bytes());
        for byte in rest.chars() {
            std::thread::sleep(PAUSE);
            session.wire.send(format!("\n#1\n{byte}").as_bytes());
        }
        session.wire.send(b"\n##\n");
        session.reply().ok();
        session.holds("running", content);
    }
}
