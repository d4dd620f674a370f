//! Audit lines at rsyslog, and at receivers that do not work.

use super::{await_line, count, metric, start, vault};
use crate::support::agent::Agent;
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::eventually;
use crate::support::needs;
use crate::support::tls::Certificates;
use crate::support::wire::TIMEOUT;
use rustix::net::sockopt;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// The limit of lines that wait for a receiver.
const SYSLOG_QUEUE_MAX: usize = 4096;

/// No other file of tests uses this address, so its ports stay free while rsyslog is stopped.
const HOST: &str = "127.0.5.14";

const SETTINGS: &str = r#"
global(processInternalMessages="on" defaultNetstreamDriverCAFile="DIR/ca.crt"
    defaultNetstreamDriverCertFile="DIR/logs.crt" defaultNetstreamDriverKeyFile="DIR/logs.key")
module(load="imuxsock" SysSock.Use="off")
module(load="imudp")
module(load="imptcp")
module(load="imtcp" StreamDriver.Name="ossl" StreamDriver.Mode="1" StreamDriver.AuthMode="x509/certvalid")
input(type="imuxsock" socket="DIR/socket")
input(type="imudp" address="HOST" port="PLAIN")
input(type="imptcp" address="HOST" port="PLAIN")
input(type="imtcp" address="HOST" port="SECURE")
template(name="all" type="string"
    string="%inputname% %pri-text% %programname% %protocol-version% %msgid% %structured-data% %msg%\n")
action(type="omfile" file="DIR/lines" template="all")
"#;

struct Rsyslog<'a> {
    process: Child,
    files: &'a Certificates,
}

impl<'a> Rsyslog<'a> {
    fn start(files: &'a Certificates) -> Self {
        let unpacked = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("rsyslog");
        needs::client("rsyslog", &format!("test -d {unpacked:?}"));

        let libraries = fs::read_dir(unpacked.join("usr/lib")).unwrap();
        let mut modules = libraries.map(|it| it.unwrap().path().join("rsyslog"));
        let modules = modules.find(|it| it.join("imtcp.so").exists()).unwrap();

        fs::write(files.path("lines"), "").unwrap();
        let mut command = Command::new(unpacked.join("usr/sbin/rsyslogd"));
        command.env("LD_LIBRARY_PATH", &unpacked).arg("-M").arg(modules);
        command.args(["-n", "-iNONE", "-f"]).arg(files.path("rsyslog.conf")).stderr(Stdio::null());

        let rsyslog = Self { process: command.spawn().expect("rsyslog"), files };
        rsyslog.await_line("rsyslogd | ] start");
        rsyslog
    }

    fn lines(&self) -> String {
        fs::read_to_string(self.files.path("lines")).unwrap()
    }

    fn await_line(&self, pattern: &str) {
        eventually(pattern, || (count(&self.lines(), pattern) > 0).then_some(()));
    }
}

impl Drop for Rsyslog<'_> {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

/// Returns the ports without and with TLS.
fn write_settings(files: &Certificates) -> [String; 2] {
    let directory = files.path("").display().to_string();
    let listeners = [(); 2].map(|()| TcpListener::bind((HOST, 0)).unwrap());
    let [plain, secure] = listeners.map(|socket| socket.local_addr().unwrap().port().to_string());
    let settings =
        SETTINGS.replace("HOST", HOST).replace("PLAIN", &plain).replace("SECURE", &secure);
    fs::write(files.path("rsyslog.conf"), settings.replace("DIR/", &directory)).unwrap();
    [plain, secure]
}

fn commit(agent: &Agent, door: &str) {
    agent.session().edit("running", &vault(&format!("<door><id>{door}</id></door>"))).ok();
}

#[test]
#[ignore = "slow"]
fn rsyslog_gets_the_lines_in_every_way_and_after_its_restart() {
    let files = Certificates::new();
    let extensions = format!("subjectAltName=IP:{HOST}\nextendedKeyUsage=serverAuth");
    files.issue("logs", "ca", &extensions, "-md sha512");
    files.root("other", "other");
    let directory = files.path("").display().to_string();
    let [plain, secure] = write_settings(&files);

    let rsyslog = Rsyslog::start(&files);
    let mut agent = start(&format!(
        "syslog = ['{directory}socket', 'udp://{HOST}:{plain}', 'tcp://{HOST}:{plain}', 'tls://{HOST}:{secure}']
         facility = 'local3'\nauthorities = '{directory}ca.crt'\ncertificate = '{directory}boss.pem'"
    ));
    commit(&agent, "ü\n");
    rsyslog.await_line(r"imuxsock local3.info quorate | change committed | id='ü\n'");
    for input in ["imudp", "imptcp", "imtcp"] {
        let header = format!("{input} local3.info quorate 1 audit [meta sequenceId=");
        rsyslog.await_line(&format!(r"{header} | ] change committed user= | id='ü\n'"));
    }

    drop(rsyslog);
    commit(&agent, "meanwhile");
    await_line(&agent, "could not send to syslog | tls://");
    await_alarm(
        &agent,
        "syslog-failed",
        "major tls://*: The syslog receiver tls://* takes no *\nCheck *",
    );
    let rsyslog = Rsyslog::start(&files);
    for input in ["imuxsock", "imptcp", "imtcp"] {
        rsyslog.await_line(&format!("{input} | meanwhile"));
    }
    await_no_alarm(&agent, "syslog-failed");

    let _open = agent.session();
    assert!(agent.terminate().success());
    rsyslog.await_line("imtcp | logged out | result=shutdown");

    let mut doubter =
        start(&format!("syslog = ['tls://{HOST}:{secure}']\nauthorities = '{directory}other.crt'"));
    commit(&doubter, "private");
    await_line(&doubter, "could not send to syslog | is no trusted authority");
    assert!(doubter.terminate().success());
    await_line(&doubter, "audit lines have not reached syslog | count=3");
    assert!(!rsyslog.lines().contains("private"));
}

#[test]
#[ignore = "slow"]
fn a_receiver_needs_a_listed_certificate_or_one_for_its_name() {
    let files = Certificates::new();
    files.root("listed", "listed");
    files.run("cat ca.crt listed.crt > trusted");
    let ports = write_settings(&files);

    for (name, refusal) in
        [("listed", ""), ("server", "does not name"), ("boss", "lacks serverAuth")]
    {
        files.run(&format!("cp {name}.crt logs.crt; cp {name}.key logs.key"));
        let rsyslog = Rsyslog::start(&files);
        let [trusted, own] = ["trusted", "boss.pem"].map(|file| files.path(file));
        let agent = start(&format!(
            "syslog = ['tls://{HOST}:{}']\nauthorities = {trusted:?}\ncertificate = {own:?}",
            ports[1]
        ));

        commit(&agent, name);
        match refusal {
            "" => rsyslog.await_line("imtcp | change committed"),
            _ => await_line(&agent, &format!("could not send to syslog | {refusal}")),
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_receiver_that_hangs_stops_nobody_and_learns_what_it_has_lost() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("socket");
    let receiver = UnixDatagram::bind(&path).unwrap();
    receiver.set_read_timeout(Some(TIMEOUT)).unwrap();
    let agent = start(&format!("syslog = [{path:?}]"));

    let mut session = agent.session();
    // The socket takes some lines too.
    let requests = SYSLOG_QUEUE_MAX + 600;
    for _ in 0..requests {
        session.request("<delete-config><target><url>file:///a</url></target></delete-config>");
    }
    session.edit("running", &vault("<label>a</label>")).ok();
    let lost = metric(&agent, "quorate_log_lines_lost_total{cause=syslog}");
    assert!(lost > 0);

    let mut buffer = [0; 1024];
    let mut lines = std::iter::repeat_with(|| {
        let length = receiver.recv(&mut buffer).unwrap();
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    });
    let received = lines.position(|line| line.ends_with(&format!("were lost count={lost}")));
    assert_eq!(received.unwrap() + lost, requests + 2, "with the login and the commit");
}

/// Starts an agent whose receiver over TCP has room for few lines.
fn start_with_small_receiver() -> (Agent, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    sockopt::set_socket_recv_buffer_size(&listener, 1).unwrap();
    sockopt::set_socket_timeout(&listener, sockopt::Timeout::Recv, Some(TIMEOUT)).unwrap();
    let agent = start(&format!("syslog = ['tcp://{}']", listener.local_addr().unwrap()));
    (agent, listener)
}

/// Causes a line that is too long for that receiver, and then one with the word `last`.
fn fill_receiver(agent: &Agent) {
    let doors = ["x", "y"].map(|letter| format!("<door><id>{}</id></door>", letter.repeat(950)));
    agent.session().edit("running", &vault(&doors.concat())).ok();
    commit(agent, "last");
}

/// Returns the values of `sequenceId`, up to the line with the word `last`.
fn read_numbers(stream: TcpStream) -> Vec<usize> {
    let mut reader = BufReader::new(stream);
    let mut numbers = Vec::new();
    loop {
        let mut length = Vec::new();
        reader.read_until(b' ', &mut length).unwrap();
        let mut line = vec![0; String::from_utf8(length).unwrap().trim().parse().unwrap()];
        reader.read_exact(&mut line).unwrap();

        let line = String::from_utf8(line).unwrap();
        numbers.push(line.split('"').nth(1).unwrap().parse().unwrap());
        if line.contains("'last'") {
            return numbers;
        }
    }
}

/// Resets the next connection in the middle of the long line.
fn hang_up_in_long_line(listener: &TcpListener) {
    let (mut stream, _) = listener.accept().unwrap();
    let mut received = Vec::new();
    while !received.ends_with(b"change committed") {
        let mut byte = [0];
        stream.read_exact(&mut byte).unwrap();
        received.extend(byte);
    }
}

#[test]
#[ignore = "slow"]
fn unacknowledged_lines_of_a_broken_connection_are_sent_again() {
    let (agent, listener) = start_with_small_receiver();
    fill_receiver(&agent);
    hang_up_in_long_line(&listener);

    let numbers = read_numbers(listener.accept().unwrap().0);
    assert!(numbers.contains(&2), "the long line follows the login: {numbers:?}");
    assert_eq!(metric(&agent, "quorate_log_lines_lost_total{cause=syslog}"), 0);
}

#[test]
#[ignore = "slow"]
fn lines_that_a_receiver_has_left_unread_are_sent_again() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    sockopt::set_socket_timeout(&listener, sockopt::Timeout::Recv, Some(TIMEOUT)).unwrap();
    let agent = start(&format!("syslog = ['tcp://{}']", listener.local_addr().unwrap()));
    drop(agent.session());
    let (stream, _) = listener.accept().unwrap();

    // A later batch shows that the agent takes the first one for delivered.
    commit(&agent, "unread");
    eventually("the later batch", || {
        let mut bytes = [0; 8192];
        let length = stream.peek(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes[..length]).find("'unread'")
    });
    drop(stream);

    commit(&agent, "last");
    let numbers = read_numbers(listener.accept().unwrap().0);
    assert_eq!(numbers, Vec::from_iter(1..=numbers.len()));
}

#[test]
#[ignore = "slow"]
fn lines_over_which_two_connections_break_are_counted_as_lost() {
    let (agent, listener) = start_with_small_receiver();
    fill_receiver(&agent);
    hang_up_in_long_line(&listener);
    hang_up_in_long_line(&listener);

    let lost = || metric(&agent, "quorate_log_lines_lost_total{cause=syslog}");
    eventually("the count", || (lost() > 0).then_some(()));
}

mod long {
    use super::{await_alarm, await_no_alarm, fill_receiver, read_numbers};

    #[test]
    #[ignore = "it waits 10 seconds for the alarm"]
    fn a_receiver_that_pauses_has_an_alarm_and_gets_each_line_once() {
        let (agent, listener) = super::start_with_small_receiver();
        fill_receiver(&agent);
        await_alarm(&agent, "syslog-failed", "major tcp://* (the receiver takes no data)\n*");

        let (mut stream, _) = listener.accept().unwrap();
        let numbers = read_numbers(stream.try_clone().unwrap());
        assert_eq!(numbers, Vec::from_iter(1..=numbers.len()));

        // Each look at the alarms causes more lines, so the receiver must go on reading.
        std::thread::spawn(move || std::io::copy(&mut stream, &mut std::io::sink()));
        await_no_alarm(&agent, "syslog-failed");
    }
}
