//! Everything that can grow has a limit (RFC 6241, appendix A: too-big, resource-denied). Harmful
//! input affects only the session that sends it.

use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh};
use crate::support::eventually;
use crate::support::resident;
use crate::support::session::{END_OF_MESSAGE, Session, Speaks};
use crate::support::ssh::Client;
use crate::support::timer::with_short_timer;
use crate::support::wire::Wire;
use crate::support::xml::BASE;
use std::io::Write;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

const GET: &str = "<get-config><source><running/></source></get-config>";

fn with_sessions(settings: &str) -> Agent {
    Agent::start_with(Settings { file: format!("[sessions]\n{settings}\n"), ..Settings::default() })
}

#[test]
fn the_keys_of_a_new_list_entry_have_at_most_1024_bytes() {
    let hop =
        |bytes| format!("<hop xmlns=\"urn:quorate:test\"><id>{}</id></hop>", "k".repeat(bytes));
    let agent = Agent::start();
    let mut session = agent.session();
    session.edit("running", &hop(1024)).ok();
    let error = session.edit("running", &hop(1025)).fails_with("invalid-value");
    assert_eq!(error.message, "the keys of a list entry can have at most 1024 bytes");
}

/// Returns the number of open file descriptors of a process, without those of the event log, which grows.
fn open_files(pid: u32) -> usize {
    let all = std::fs::read_dir(format!("/proc/{pid}/fd")).expect("a process").flatten();
    let files = all.filter_map(|descriptor| std::fs::read_link(descriptor.path()).ok());
    files.filter(|file| !file.to_string_lossy().contains("/events-")).count()
}

/// The agent refuses sessions beyond the limit, and accepts new ones after others have ended.
#[test]
fn sessions_beyond_the_limit_are_refused() {
    let agent = with_sessions("max = 3");
    let mut open: Vec<Session> = (0..3).map(|_| agent.session()).collect();
    for _ in 0..3 {
        let rest = agent.connect().rest();
        let text = String::from_utf8(rest).unwrap();
        assert!(!text.contains("session-id"), "{text}");
    }
    open[0].request(GET).data();
    open.pop().expect("a session").close();
    let replacement = eventually("another session is accepted", || {
        let mut wire = agent.connect();
        wire.send(
            format!(
                "{}{END_OF_MESSAGE}",
                crate::support::session::hello(&[crate::support::session::BASE_10])
            )
            .as_bytes(),
        );
        wire.until(END_OF_MESSAGE.as_bytes()).map(|_| wire)
    });
    drop(replacement);
}

/// The agent closes a connection without a complete hello after the timeout.
#[test]
#[ignore = "slow"]
fn a_client_without_a_hello_is_closed_in_time() {
    with_short_timer(1, |timer| {
        let agent = with_sessions(&format!("hello-timeout-s = {}", timer.seconds));
        let began = Instant::now();
        let mut silent = agent.connect();
        let mut slow = agent.connect();
        slow.send(b"<hello xmlns=");
        let mut working = timer.before_end(|| {
            let mut session = agent.session();
            session.request(GET).data();
            session
        })?;

        Session::read_hello(&mut silent);
        silent.closes();
        Session::read_hello(&mut slow);
        slow.closes();
        assert!(began.elapsed() >= timer.duration());
        working.request(GET).data();
        Some(())
    });
}

/// A client that sends its hello byte by byte does not get more time.
#[test]
#[ignore = "slow"]
fn a_slow_hello_is_closed_in_time() {
    let agent = with_sessions("hello-timeout-s = 1");
    let began = Instant::now();
    let mut wire = agent.connect();
    Session::read_hello(&mut wire);
    eventually("the slow client is closed", || {
        wire.send(b" ");
        wire.is_closed().then_some(())
    });
    // The default timeout would close the connection after a minute.
    assert!(began.elapsed() < Duration::from_secs(60), "{:?}", began.elapsed());
}

/// With an idle timeout, the agent closes only sessions without requests.
#[test]
#[ignore = "slow"]
fn an_idle_session_is_closed_in_time() {
    with_short_timer(1, |timer| {
        let agent = with_sessions(&format!("idle-timeout-s = {}", timer.seconds));
        let mut idle = agent.session();
        let mut active_at = Instant::now();
        let mut working = agent.session();

        let has_survived = eventually("one of the sessions is closed", || {
            let is_idle_closed = idle.wire.is_closed();
            let sent_at = Instant::now();
            let Some(reply) = working.try_request(GET) else { return Some(false) };
            reply.data();
            active_at = sent_at;
            is_idle_closed.then_some(true)
        });

        // A busy machine can make the working session idle, too.
        assert!(has_survived || active_at.elapsed() >= timer.duration());
        has_survived.then_some(())
    });
}

/// The depth of a message is limited (`base/limits.rs`). A deeper message gets an error, and must
/// not overflow the stack.
#[test]
fn depth_is_limited() {
    let agent = Agent::start();
    for depth in [1_000_usize, 1_100, 100_000, 1_000_000] {
        let nested = format!("{}{}", "<a>".repeat(depth), "</a>".repeat(depth));
        let filter = format!(
            "<get-config><source><running/></source><filter>{nested}</filter></get-config>"
        );
        let payload = format!(
            "<edit-config><target><candidate/></target><config>\
             <payload xmlns=\"urn:quorate:test\">{nested}</payload></config></edit-config>"
        );
        for operation in [filter, payload] {
            let mut session = agent.session();
            session.send(&operation);
            if let Some(answer) = session.read_message() {
                let reply = crate::support::reply::Reply::parse(answer);
                let answered = reply.is_ok() || reply.element.find("data").is_some();
                if depth > 1024 {
                    assert!(!answered, "{depth} levels must be refused");
                }
                if !answered {
                    let tag = &reply.error().tag;
                    assert!(
                        ["too-big", "malformed-message", "operation-failed"]
                            .contains(&tag.as_str())
                    );
                }
            }
        }
    }
    agent.session().ok("<discard-changes/>");
}

/// The number of attributes of an element is limited (`base/limits.rs`).
#[test]
fn attributes_are_limited() {
    let agent = Agent::start();
    let attributes =
        |count: usize| -> String { (0..count).map(|n| format!(" a{n}=\"x\"")).collect() };
    let mut session = agent.session();
    session.send_message(&format!(
        "<rpc xmlns=\"{BASE}\" message-id=\"1\"{}>{GET}</rpc>",
        attributes(60)
    ));
    assert_eq!(session.reply_to("1").element.attributes.len(), 61);
    for count in [65, 10_000] {
        let mut session = agent.session();
        session.send_message(&format!(
            "<rpc xmlns=\"{BASE}\" message-id=\"1\"{}>{GET}</rpc>",
            attributes(count)
        ));
        if let Some(answer) = session.read_message() {
            let tag = crate::support::reply::Reply::parse(answer).error().tag;
            assert!(["too-big", "malformed-message", "unknown-attribute"].contains(&tag.as_str()));
        }
    }
    agent.session().close();
}

/// Requests with very long names, values and prefixes get an answer.
#[test]
fn long_names_and_values_are_answered() {
    let agent = Agent::start();
    let long = "x".repeat(1 << 20);
    let mut session = agent.session();
    for operation in [
        format!("<{long}/>"),
        format!("<get xmlns:{long}=\"urn:x\"><filter/></get>"),
        format!("<get><filter type=\"{long}\"/></get>"),
        format!("<get><filter><top xmlns=\"urn:{long}\"/></filter></get>"),
        format!("<kill-session><session-id>{long}</session-id></kill-session>"),
        format!("<commit><persist-id>{long}</persist-id></commit>"),
        format!("<commit><confirmed/><persist>{long}</persist></commit>"),
    ] {
        session.request(&operation);
    }
    session.request(GET);
}

/// The agent does not reserve memory for the announced size of a chunk.
#[test]
fn an_announced_chunk_needs_no_memory() {
    let agent = Agent::start();
    let mut first = agent.session();
    first.request(GET).data();
    let before = resident(agent.pid());
    let mut sessions: Vec<Session> = (0..16).map(|_| agent.session()).collect();
    for session in &mut sessions {
        session.wire.send(b"\n#999999999\n<rpc");
    }
    first.request(GET).data();
    let after = resident(agent.pid());
    assert!(after < before + (64 << 20), "the memory grew from {before} to {after} bytes");
}

/// If a client does not read its replies, the agent stops reading its requests. So its memory does
/// not grow.
#[test]
fn a_client_that_does_not_read_is_not_served_further() {
    let agent = Agent::start();
    let mut session = agent.session();
    let text = "x".repeat(1 << 20);
    session.set_running(&format!("<order xmlns=\"urn:quorate:test\">{text}</order>"));
    let before = resident(agent.pid());
    let mut stream = UnixStream::connect(agent.socket()).expect("the agent's socket");
    stream.set_write_timeout(Some(Duration::from_millis(300))).expect("a timeout");
    let hello = crate::support::session::hello(&[crate::support::session::BASE_10]);
    stream.write_all(format!("{hello}{END_OF_MESSAGE}").as_bytes()).expect("a hello");
    let request = format!("<rpc xmlns=\"{BASE}\" message-id=\"1\">{GET}</rpc>{END_OF_MESSAGE}");
    // The agent accepts 64 requests without a sent reply. Then it stops reading, and the socket
    // becomes full.
    let mut sent = 0;
    while sent < 100_000 && stream.write_all(request.as_bytes()).is_ok() {
        sent += 1;
    }
    assert!(sent < 100_000, "the agent does not stop reading");
    session.request(GET).data();
    let after = resident(agent.pid());
    assert!(after < before + (128 << 20), "the memory grew from {before} to {after} bytes");
}

/// Ended sessions do not use memory or file descriptors.
#[test]
#[ignore = "slow"]
fn ended_sessions_use_no_resources() {
    let agent = Agent::start();
    let round = || {
        for n in 0..100 {
            let mut session = agent.session();
            session.request(GET).data();
            match n % 3 {
                0 => session.close(),
                1 => drop(session),
                _ => session.wire.send(b"\n#5\n<rp"),
            }
        }
    };
    round();
    let (files, memory) = (open_files(agent.pid()), resident(agent.pid()));
    for _ in 0..5 {
        round();
    }
    eventually("all connections are closed", || {
        (open_files(agent.pid()) <= files + 2).then_some(())
    });
    let after = resident(agent.pid());
    assert!(after < memory + (32 << 20), "the memory grew from {memory} to {after} bytes");
}

/// Damaged messages cause an error or the end of their session, and the agent continues.
#[test]
#[ignore = "slow"]
fn damaged_messages_affect_only_their_session() {
    let agent = Agent::start();
    let mut chance = crate::support::RandomNumbers::new(20_261_121);
    let mut observer = agent.session();
    let good = format!(
        "<rpc xmlns=\"{BASE}\" message-id=\"1\"><get-config><source><running/>\
        </source><filter type=\"subtree\"><top xmlns=\"urn:quorate:test\"/></filter></get-config></rpc>"
    );
    for round in 0..300 {
        let mut message = good.clone().into_bytes();
        for _ in 0..=chance.below(4) {
            let at = chance.below(message.len() as u64) as usize;
            match chance.below(3) {
                0 => message[at] = chance.below(256) as u8,
                1 => drop(message.remove(at)),
                _ => message.insert(at, b"<>&'\"/]#\n\0"[chance.below(10) as usize]),
            }
        }
        let speaks = if round % 2 == 0 { Speaks::Base10 } else { Speaks::Base11 };
        let mut session = Session::open(agent.connect(), speaks);
        match speaks {
            Speaks::Base10 => message.extend(END_OF_MESSAGE.bytes()),
            Speaks::Base11 => {
                let mut framed = format!("\n#{}\n", message.len()).into_bytes();
                framed.extend(&message);
                framed.extend(b"\n##\n");
                message = framed;
            }
        }
        session.wire.send(&message);
        session.wire.end_of_input();
        session.wire.rest();
        if round % 50 == 0 {
            observer.request(GET).data();
        }
    }
    observer.request(GET).data();
}

/// Clients can open connections and close them immediately.
#[test]
fn connections_may_be_closed_immediately() {
    let agent = Agent::start();
    for _ in 0..200 {
        drop(UnixStream::connect(agent.socket()).expect("the agent's socket"));
    }
    let mut wire: Wire = agent.connect();
    Session::read_hello(&mut wire);
}

/// A message of more than 1 GiB is refused with too-big, or ends its session (`protocols/limits.rs`).
/// Other sessions are not affected.
#[test]
fn a_message_beyond_the_limit_is_refused() {
    let agent = Agent::start();
    let mut observer = agent.session();
    let mut session = agent.session();
    let block = " ".repeat(16 << 20);
    session.wire.send(format!("\n#{}\n{block}", 65 * block.len()).as_bytes());
    for _ in 0..64 {
        session.wire.send(block.as_bytes());
    }
    let rest = format!("<rpc xmlns=\"{BASE}\" message-id=\"1\">{GET}</rpc>");
    session.wire.send(format!("\n#{}\n{rest}\n##\n", rest.len()).as_bytes());
    session.wire.end_of_input();
    let answer = String::from_utf8(session.wire.rest()).unwrap();
    assert!(!answer.contains("<data"), "{answer}");
    assert!(answer.is_empty() || answer.contains("too-big"), "{answer}");
    observer.request(GET).data();
}

mod long {
    use super::*;

    /// One user has more than a thousand open sessions over SSH. There are more connections than the
    /// usual soft limit of file descriptors allows. All sessions are served, and need little memory.
    /// One more session is refused. After their end, new sessions are accepted.
    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn a_thousand_ssh_sessions_are_served_at_the_same_time() {
        const CONNECTIONS: usize = 512;
        /// Of 1400 sessions, 32 are reserved for administrators, and one user gets at most three
        /// quarters of the others.
        const SESSIONS: usize = 1026;
        const SESSION_BYTES: u64 = 150_000;
        let agent = Agent::start_with(Settings {
            file: format!(
                "[sessions]\nmax = 1400\n[[users]]\nname = \"admin\"\npassword-hash = {PASSWORD_HASH:?}\n"
            ),
            ssh: Ssh::On,
            runner: ["prlimit", "--nofile=256:8192"].map(str::to_owned).to_vec(),
            ..Settings::default()
        });
        let port = agent.ssh_port();
        let connect = || {
            let mut client = Client::connect(port, Ipv4Addr::LOCALHOST);
            assert!(client.password("admin", PASSWORD));
            client
        };
        let late = connect();
        Session::open(late.netconf(), Speaks::Base11).close();
        let (files, memory) = (open_files(agent.pid()), resident(agent.pid()));
        let clients: Vec<Client> = (0..CONNECTIONS).map(|_| connect()).collect();
        let mut sessions: Vec<Session> = (clients.iter().cycle().take(SESSIONS))
            .map(|client| Session::open(client.netconf(), Speaks::Base11))
            .collect();
        assert_eq!(sessions.len(), SESSIONS);
        for session in &mut sessions {
            session.request(GET).data();
        }
        let grown = resident(agent.pid()).saturating_sub(memory);
        assert!(grown < SESSIONS as u64 * SESSION_BYTES, "{SESSIONS} sessions need {grown} bytes");
        late.netconf().closes();
        agent.session().close();
        let lost = sessions.split_off(CONNECTIONS);
        sessions.into_iter().for_each(Session::close);
        let mut sessions: Vec<Session> =
            clients.iter().map(|client| Session::open(client.netconf(), Speaks::Base10)).collect();
        sessions.iter_mut().for_each(|session| session.ok("<close-session/>"));
        drop((lost, clients));
        // The agent may have opened the file `committed` in the meantime.
        let is_closed = || open_files(agent.pid()) <= files + 1;
        eventually("all connections are closed", || is_closed().then_some(()));
        Session::open(late.netconf(), Speaks::Base11).close();
    }
}
