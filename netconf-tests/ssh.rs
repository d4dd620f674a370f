//! NETCONF over SSH (RFC 6242, RFC 4252 to 4254). Some tests use OpenSSH's client, because its
//! behaviour matters.

mod keys;
mod network;
mod revoked_keys;

use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh};
use crate::support::eventually;
use crate::support::needs;
use crate::support::session::{Session, Speaks};
use crate::support::ssh::Client;
use crate::support::timer::with_short_timer;
use crate::support::wire::Wire;
use rustix::process::Signal;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// The keys of a user. Each test creates its own, but all have the same RSA key.
pub(crate) struct Keys {
    directory: tempfile::TempDir,
}

impl Keys {
    pub(crate) fn new() -> Self {
        let keys = Self { directory: tempfile::tempdir().expect("a directory") };
        for (name, kind) in [("ed25519", "ed25519"), ("ecdsa", "ecdsa"), ("stranger", "ed25519")] {
            keys.generate(name, kind, "256");
        }

        // An RSA key takes longer to generate than most tests take to run.
        static RSA: OnceLock<[(&str, Vec<u8>); 2]> = OnceLock::new();
        let files = RSA.get_or_init(|| {
            keys.generate("rsa", "rsa", "2048");
            ["rsa", "rsa.pub"].map(|name| (name, std::fs::read(keys.private(name)).expect("a key")))
        });
        for (name, bytes) in files {
            std::fs::write(keys.private(name), bytes).expect("a file");
            let only_owner = std::os::unix::fs::PermissionsExt::from_mode(0o600);
            std::fs::set_permissions(keys.private(name), only_owner).expect("a file");
        }
        keys
    }

    fn generate(&self, name: &str, kind: &str, bits: &str) {
        let status = needs::command("ssh-keygen")
            .args(["-q", "-N", "", "-t", kind, "-b", bits, "-f"])
            .arg(self.private(name))
            .status()
            .expect("ssh-keygen");
        assert!(status.success());
    }

    pub(crate) fn private(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn public(&self, name: &str) -> String {
        let text = std::fs::read_to_string(self.private(name).with_extension("pub"));
        text.expect("a public key").trim().to_owned()
    }
}

/// Starts an agent with the user `keys`, who has three keys, and the user `pass`, who has a
/// password.
fn agent(keys: &Keys, more: &str) -> Agent {
    let file = format!(
        "{more}\n[[users]]\nname = \"keys\"\nadmin = true\nauthorized-keys = [{:?}, {:?}, {:?}]\n\
         [[users]]\nname = \"pass\"\npassword-hash = {PASSWORD_HASH:?}\n",
        keys.public("ed25519"),
        keys.public("rsa"),
        keys.public("ecdsa"),
    );
    Agent::start_with(Settings { file, ssh: Ssh::On, ..Settings::default() })
}

/// Returns the command for OpenSSH's client with this user and key. It ignores the configuration of
/// the machine.
fn ssh(agent: &Agent, user: &str, key: &Path) -> Command {
    let mut command = needs::command("ssh");
    command.args(["-F", "none", "-T", "-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=no"]);
    command.args(["-o", "UserKnownHostsFile=/dev/null", "-o", "LogLevel=ERROR"]);
    command.args(["-o", "IdentitiesOnly=yes", "-o", "IdentityAgent=none"]);
    command.arg("-i").arg(key).arg("-p").arg(agent.ssh_port().to_string());
    command.arg("-l").arg(user);
    command
}

pub(crate) fn netconf(agent: &Agent, user: &str, key: &Path) -> Wire {
    let mut command = ssh(agent, user, key);
    command.args(["-s", "127.0.0.1", "netconf"]);
    Wire::command(&mut command).expect("ssh")
}

/// Waits for a line in the log with all these parts.
#[track_caller]
fn logs(agent: &Agent, parts: &[&str]) {
    let is_it = |line: &str| parts.iter().all(|part| line.contains(part));
    eventually(&parts.join(" "), || agent.log().lines().any(is_it).then_some(()));
}

/// Runs a command until it ends.
fn run(command: &mut Command) -> Output {
    command.stdin(Stdio::null()).output().expect("a process")
}

/// Keys of all common types (RFC 4252, 7), the subsystem `netconf` (RFC 6242, 3), and both
/// framings.
#[test]
#[ignore = "slow"]
fn a_user_logs_in_with_a_key() {
    let keys = Keys::new();
    let agent = agent(&keys, "");
    for key in ["ed25519", "rsa", "ecdsa"] {
        for speaks in [Speaks::Base10, Speaks::Base11] {
            let mut session = Session::open(netconf(&agent, "keys", &keys.private(key)), speaks);
            session.request("<get-config><source><running/></source></get-config>").data();
            session.ok("<close-session/>");
            session.wire.closes();
            assert_eq!(session.wire.exit_code(), Some(0), "the exit status of ssh");
        }
    }
}

/// RFC 4252: the server refuses unknown keys, unknown users, and keys of users without keys.
#[test]
fn unknown_users_and_keys_are_refused() {
    let keys = Keys::new();
    let agent = agent(&keys, "");
    for (user, key) in
        [("keys", "stranger"), ("nobody", "ed25519"), ("pass", "ed25519"), ("", "ed25519")]
    {
        let output =
            run(ssh(&agent, user, &keys.private(key)).args(["-s", "127.0.0.1", "netconf"]));
        assert_eq!(output.status.code(), Some(255), "{user} with {key}");
        assert!(output.stdout.is_empty());
    }
}

/// Password authentication with both methods (RFC 4252, 8, and RFC 4256).
#[test]
#[ignore = "slow"]
fn a_user_logs_in_with_a_password() {
    let keys = Keys::new();
    let agent = agent(&keys, "");
    let helper = agent.path("askpass");
    for (password, method, good) in [
        (PASSWORD, "password", true),
        (PASSWORD, "keyboard-interactive", true),
        ("wrong", "password", false),
        ("wrong", "keyboard-interactive", false),
        ("", "password", false),
    ] {
        std::fs::write(&helper, format!("#!/bin/sh\necho '{password}'\n")).expect("a file");
        std::fs::set_permissions(&helper, std::fs::Permissions::from_mode(0o700)).expect("a mode");
        let mut command = needs::command("ssh");
        // If an option is given twice, OpenSSH uses the first value.
        command.args(["-o", "BatchMode=no", "-o", "NumberOfPasswordPrompts=1"]);
        command.args(["-o", "PubkeyAuthentication=no", "-o"]);
        command.arg(format!("PreferredAuthentications={method}"));
        command.args(ssh(&agent, "pass", Path::new("/dev/null")).get_args());
        command.args(["-s", "127.0.0.1", "netconf"]);
        command.env("SSH_ASKPASS", &helper).env("SSH_ASKPASS_REQUIRE", "force");
        if good {
            let mut session =
                Session::open(Wire::command(&mut command).expect("ssh"), Speaks::Base11);
            session.request("<get-config><source><running/></source></get-config>").data();
            session.ok("<close-session/>");
        } else {
            assert_eq!(run(&mut command).status.code(), Some(255), "{method} with {password:?}");
        }
    }
}

/// A source with wrong passwords has to wait, on all its connections. Keys and other sources are
/// not delayed. The right password does not reset the delay.
#[test]
#[ignore = "slow"]
fn a_source_with_wrong_passwords_is_delayed() {
    const GUESSES: u32 = 6;
    // The first two failures cause no delay. The third one causes a quarter of a second, and each
    // further one doubles it.
    const DELAY: Duration = Duration::from_millis(250 << (GUESSES - 3));
    let keys = Keys::new();

    // On a busy machine, the delay can end before the others have logged in.
    eventually("the others log in while the source waits", || {
        let agent = agent(&keys, "");
        let port = agent.ssh_port();
        let source = Ipv4Addr::LOCALHOST;
        let other_source = Ipv4Addr::new(127, 0, 0, 2);
        let guess =
            |number: u32| Client::connect(port, source).password("pass", &number.to_string());
        let began = Instant::now();
        // The guesses run in parallel, so that the test takes less time.
        std::thread::scope(|scope| {
            let guesses: Vec<_> =
                (0..GUESSES).map(|number| scope.spawn(move || guess(number))).collect();
            assert!(guesses.into_iter().all(|guess| !guess.join().expect("a guess")));
        });
        let others_were_first = std::thread::scope(|scope| {
            let waiting = scope.spawn(|| Client::connect(port, source).password("pass", PASSWORD));
            let mut other = Client::connect(port, other_source);
            assert!(other.password("pass", PASSWORD));
            Session::open(other.netconf(), Speaks::Base11).close();
            assert!(Client::connect(port, source).key("keys", &keys.private("ed25519")));
            let is_waiting = !waiting.is_finished();
            assert!(waiting.join().expect("an attempt"), "the user is delayed but not locked out");
            is_waiting
        });
        assert!(began.elapsed() >= DELAY, "{:?}", began.elapsed());
        let again = Instant::now();
        assert!(!guess(GUESSES));
        assert!(Client::connect(port, source).password("pass", PASSWORD));
        assert!(again.elapsed() >= 2 * DELAY, "the delay was reset: {:?}", again.elapsed());
        others_were_first.then_some(())
    });
}

/// These guesses would get their turns within minutes.
#[test]
#[ignore = "slow"]
fn guesses_that_wait_for_their_turn_do_not_delay_the_end() {
    let mut agent = agent(&Keys::new(), "");
    let clients: Vec<_> =
        (0..30).map(|_| Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST)).collect();
    let failures = |agent: &Agent| agent.log().matches("authentication failed").count();
    std::thread::scope(|scope| {
        for (number, mut client) in clients.into_iter().enumerate() {
            scope.spawn(move || client.password("nobody", &number.to_string()));
        }
        eventually("a delayed guess", || (failures(&agent) > 3).then_some(()));
        assert!(agent.terminate().success());
    });
    assert!(failures(&agent) < 15, "{}", agent.log());
}

/// The server offers only the subsystem: no shell, command, terminal, other subsystem or
/// forwarding.
#[test]
fn no_program_other_subsystem_or_forwarding_is_offered() {
    let keys = Keys::new();
    let agent = agent(&keys, "");
    let key = keys.private("ed25519");
    let mut execute = ssh(&agent, "keys", &key);
    execute.args(["127.0.0.1", "id"]);
    let mut sftp = ssh(&agent, "keys", &key);
    sftp.args(["-s", "127.0.0.1", "sftp"]);
    let mut forward = ssh(&agent, "keys", &key);
    forward.args(["-W", "127.0.0.1:1", "127.0.0.1"]);
    for command in [&mut execute, &mut sftp, &mut forward] {
        let output = run(command);
        assert!(!output.status.success(), "{command:?}");
        assert!(
            output.stdout.is_empty(),
            "{command:?}: {}",
            String::from_utf8_lossy(&output.stdout)
        );
    }
    // The server ignores environment variables.
    let mut command = ssh(&agent, "keys", &key);
    command.env("LC_ALL", "C").args(["-o", "SendEnv=LC_ALL", "-s", "127.0.0.1", "netconf"]);
    let mut session = Session::open(Wire::command(&mut command).expect("ssh"), Speaks::Base11);
    session.ok("<close-session/>");
}

/// RFC 6242, 3: each channel of a connection is a session.
#[test]
fn each_channel_of_a_connection_is_a_session() {
    let keys = Keys::new();
    let agent = agent(&keys, "");
    let control = agent.path("control");
    let key = keys.private("ed25519");
    let share = |command: &mut Command| {
        command.arg("-o").arg(format!("ControlPath={}", control.display()));
        command.args(["-o", "ControlMaster=auto", "-o", "ControlPersist=no"]);
        command.args(["-s", "127.0.0.1", "netconf"]);
    };
    let mut first = ssh(&agent, "keys", &key);
    share(&mut first);
    let mut first = Session::open(Wire::command(&mut first).expect("ssh"), Speaks::Base11);
    let mut others: Vec<Session> = (0..3)
        .map(|_| {
            let mut command = ssh(&agent, "keys", &key);
            share(&mut command);
            Session::open(Wire::command(&mut command).expect("ssh"), Speaks::Base11)
        })
        .collect();
    let mut ids: Vec<u32> = others.iter().map(|session| session.id).collect();
    ids.push(first.id);
    ids.sort_unstable();
    ids.dedup();
    assert_eq!(ids.len(), 4);
    first.ok("<lock><target><candidate/></target></lock>");
    others[0].request("<lock><target><candidate/></target></lock>").fails_with("lock-denied");
    let last = others.pop().expect("a session");
    last.close();
    others[0].request("<get-config><source><running/></source></get-config>").data();
    first.request("<get-config><source><running/></source></get-config>").data();
}

/// The first start creates the host key. Only its owner can read it. Later starts use the same key.
#[test]
#[ignore = "slow"]
fn the_host_key_does_not_change() {
    let keys = Keys::new();
    let mut agent = agent(&keys, "");
    let scan = |agent: &Agent| -> String {
        let output = needs::command("ssh-keyscan")
            .args(["-t", "ed25519", "-p", &agent.ssh_port().to_string(), "127.0.0.1"])
            .output()
            .expect("ssh-keyscan");
        let text = String::from_utf8(output.stdout).expect("text");
        text.split_whitespace().last().expect("a key").to_owned()
    };
    let key = scan(&agent);
    let file = agent.path("data/ssh_host_key");
    let mode = std::fs::metadata(&file).expect("the host key").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    agent.crash();
    assert_eq!(scan(&agent), key);
}

/// RFC 5656 and RFC 8332: the server offers all configured types of host keys, and no others. RSA
/// keys sign only with SHA-2.
#[test]
#[ignore = "slow"]
fn all_configured_host_keys_are_offered() {
    let keys = Keys::new();
    let directory = tempfile::tempdir().expect("a directory");
    let host_key = |name: &str, arguments: &[&str]| {
        let path = directory.path().join(name);
        let mut command = needs::command("ssh-keygen");
        let status = command.args(arguments).args(["-q", "-N", "", "-f"]).arg(&path).status();
        assert!(status.expect("ssh-keygen").success());
        path
    };
    let ed25519 = host_key("ed25519", &["-t", "ed25519"]);
    let p256 = host_key("p256", &["-t", "ecdsa", "-b", "256"]);
    let p384 = host_key("p384", &["-t", "ecdsa", "-b", "384"]);
    let p521 = host_key("p521", &["-t", "ecdsa", "-b", "521"]);
    let rsa = host_key("rsa", &["-t", "rsa", "-b", "2048"]);
    let all = [&ed25519, &p256, &p384, &p521, &rsa];
    let agent = agent(&keys, &format!("[ssh]\nhost-keys = {all:?}\n"));
    let choose = |algorithm: &str, known: &Path| {
        let public = std::fs::read_to_string(known.with_extension("pub")).expect("a public key");
        let hosts = directory.path().join("known_hosts");
        let line = format!("[127.0.0.1]:{} {public}", agent.ssh_port());
        std::fs::write(&hosts, line).expect("a file");
        let mut command = needs::command("ssh");
        // If an option is given twice, OpenSSH uses the first value.
        command.args(["-o", "StrictHostKeyChecking=yes", "-o", "LogLevel=INFO", "-o"]);
        command.arg(format!("UserKnownHostsFile={}", hosts.display()));
        command.arg("-o").arg(format!("HostKeyAlgorithms={algorithm}"));
        command.args(ssh(&agent, "keys", &keys.private("ed25519")).get_args());
        command.args(["-s", "127.0.0.1", "netconf"]);
        command
    };
    for (algorithm, known) in [
        ("ssh-ed25519", &ed25519),
        ("ecdsa-sha2-nistp256", &p256),
        ("ecdsa-sha2-nistp384", &p384),
        ("ecdsa-sha2-nistp521", &p521),
        ("rsa-sha2-256", &rsa),
        ("rsa-sha2-512", &rsa),
    ] {
        let wire = Wire::command(&mut choose(algorithm, known)).expect("ssh");
        Session::open(wire, Speaks::Base11).close();
    }
    let refused = |algorithm: &str, known: &Path, why: &str| {
        let output = run(&mut choose(algorithm, known));
        assert_eq!(output.status.code(), Some(255), "{algorithm}");
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(error.contains(why), "{algorithm}: {error}");
    };
    refused("ssh-rsa", &rsa, "no matching host key type");
    refused("ssh-ed25519", &p256, "Host key verification failed");
}

#[test]
fn a_file_of_authorized_keys_is_read_at_each_login() {
    let keys = Keys::new();
    let path = keys.private("authorized");
    std::fs::write(&path, format!("# a comment\n\n{}\n", keys.public("rsa"))).expect("a file");
    let file = format!("[[users]]\nname = \"file\"\nauthorized-keys-file = {:?}\n", path);
    let agent = Agent::start_with(Settings { file, ssh: Ssh::On, ..Settings::default() });
    Session::open(netconf(&agent, "file", &keys.private("rsa")), Speaks::Base11).close();
    let refused =
        run(ssh(&agent, "file", &keys.private("ecdsa")).args(["-s", "127.0.0.1", "netconf"]));
    assert_eq!(refused.status.code(), Some(255));
    std::fs::write(&path, format!("restrict {}\n", keys.public("ecdsa"))).expect("a file");
    Session::open(netconf(&agent, "file", &keys.private("ecdsa")), Speaks::Base11).close();
    let refused =
        run(ssh(&agent, "file", &keys.private("rsa")).args(["-s", "127.0.0.1", "netconf"]));
    assert_eq!(refused.status.code(), Some(255));
}

/// RFC 6022, 2.1.4: the state of a session contains the address of its client.
#[test]
fn sessions_over_ssh_are_listed_with_their_source() {
    let keys = Keys::new();
    let agent = agent(&keys, "");
    let mut session =
        Session::open(netconf(&agent, "keys", &keys.private("ed25519")), Speaks::Base11);
    let reply = session.request(
        "<get><filter><netconf-state xmlns=\"urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring\">\
         <sessions/></netconf-state></filter></get>",
    );
    let own = reply.data().child("netconf-state").child("sessions").child("session").clone();
    assert_eq!(own.value("username").as_deref(), Some("keys"));
    assert_eq!(own.value("source-host").as_deref(), Some("127.0.0.1"));
    assert_eq!(own.child("transport").canonical_text(), "ncm:netconf-ssh");
}

/// A large reply with multi-byte characters does not fit into the SSH window.
#[test]
#[ignore = "slow"]
fn large_replies_pass_through_ssh() {
    let keys = Keys::new();
    let agent = agent(&keys, "");
    let text = "é漢🦀x".repeat(500_000);
    agent.session().set_running(&format!("<order xmlns=\"urn:quorate:test\">{text}</order>"));
    for speaks in [Speaks::Base10, Speaks::Base11] {
        let mut session = Session::open(netconf(&agent, "keys", &keys.private("ed25519")), speaks);
        let reply = session.request("<get-config><source><running/></source></get-config>");
        assert_eq!(reply.data().child("order").text.len(), text.len());
        session.ok("<close-session/>");
        session.wire.closes();
        assert_eq!(session.wire.exit_code(), Some(0));
    }
}

/// RFC 4254, 5.2: if a session is refused, the client prints the reason and fails.
#[test]
fn a_refused_session_gets_the_reason() {
    let keys = Keys::new();
    let agent = agent(&keys, "[sessions]\nmax = 2\n");
    let open = [agent.session(), agent.session()];
    let key = keys.private("ed25519");
    let output = run(ssh(&agent, "keys", &key).args(["-s", "127.0.0.1", "netconf"]));
    assert_eq!(output.status.code(), Some(1));
    assert!(output.stdout.is_empty());
    assert_eq!(String::from_utf8_lossy(&output.stderr), "quorate: too many sessions: 2 are open\n");
    open.into_iter().for_each(Session::close);
}

/// If a client disappears, its locks are released. If its session is killed, its ssh process ends.
#[test]
fn lost_and_killed_ssh_sessions_end() {
    let keys = Keys::new();
    let agent = agent(&keys, "");
    let key = keys.private("ed25519");
    let mut observer = agent.session();
    let mut lost = Session::open(netconf(&agent, "keys", &key), Speaks::Base11);
    lost.ok("<lock><target><running/></target></lock>");
    drop(lost);
    crate::support::eventually("the lock is free", || {
        observer.request("<lock><target><running/></target></lock>").is_ok().then_some(())
    });
    let mut victim = Session::open(netconf(&agent, "keys", &key), Speaks::Base11);
    let id = victim.id;
    observer.ok(&format!("<kill-session><session-id>{id}</session-id></kill-session>"));
    victim.wire.closes();
}

/// The server closes connections of clients that do not use SSH, and other clients are not
/// affected.
#[test]
#[ignore = "slow"]
fn connections_without_ssh_are_closed() {
    with_short_timer(1, |timer| {
        use std::io::{Read, Write};
        let keys = Keys::new();
        let agent = agent(&keys, &format!("[ssh]\nauth-timeout-s = {}\n", timer.seconds));
        for bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], b"SSH-1.0-old\r\n", &[0xff; 100], b""] {
            let mut stream =
                std::net::TcpStream::connect(("127.0.0.1", agent.ssh_port())).expect("a port");
            stream.set_read_timeout(Some(crate::support::wire::TIMEOUT)).expect("a timeout");
            stream.write_all(bytes).expect("sent");
            let mut rest = Vec::new();
            // The connection can end with a close or with a reset.
            drop(stream.read_to_end(&mut rest));
            assert!(rest.is_empty() || rest.starts_with(b"SSH-2.0-"));
        }
        let key = keys.private("ed25519");
        timer.before_end(|| Session::open(netconf(&agent, "keys", &key), Speaks::Base11))?.close();
        Some(())
    });
}

/// SIGHUP reads the users and the log level again. An error in the file changes nothing.
#[test]
fn users_can_be_changed_while_the_agent_runs() {
    let agent = agent(&Keys::new(), "");
    let (port, source) = (agent.ssh_port(), Ipv4Addr::LOCALHOST);
    let mut earlier = agent.session();
    let reload = |file: &str, message: &str| {
        std::fs::write(agent.path("quorate.toml"), file).expect("a file");
        agent.signal(Signal::HUP);
        eventually(message, || agent.log().contains(message).then_some(()));
    };
    reload("[[users]]\n", "could not read the users again");
    assert!(Client::connect(port, source).password("pass", PASSWORD));
    let renamed = format!(
        "[log]\nlevel = \"debug\"\n[[users]]\nname = \"new\"\npassword-hash = {PASSWORD_HASH:?}\n"
    );
    reload(&renamed, "read the users and the log level again");
    assert!(!Client::connect(port, source).password("pass", PASSWORD));
    assert!(Client::connect(port, source).password("new", PASSWORD));
    earlier.holds("running", "");
    agent.await_log("DEBUG");
}

#[test]
fn signals_without_a_meaning_are_ignored() {
    let agent = Agent::start();
    agent.signal(Signal::USR1);
    agent.signal(Signal::USR2);
    agent.session().holds("running", "");
}
