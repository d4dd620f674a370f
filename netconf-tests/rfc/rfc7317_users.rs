//! The users of ietf-system log in by SSH (RFC 7317, 3.5).

use crate::ssh::Keys;
use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::session::{Session, Speaks};
use crate::support::ssh::Client;
use crate::support::xml::BASE;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU8, Ordering};

/// Hashes of `PASSWORD` from `openssl passwd`.
const MD5: &str = "$1$salt$uXdHrfCd.CnHQasvSgrAO0";
const SHA_256: &str = "$5$salt$VceWD7himthAFDjAznpLECWSsOgDma/ItrVvf6K05b4";
const MOST_ROUNDS: &str = "$6$rounds=100000$salt$hDw4Hs2gd3dt3zuhVahKOEe/RIo97D6TyjJrzw4dMF9t794VsWCAyR3ZlcEx/J4UVV/tkJDsiO3Ua41xkLbX3.";
const TOO_MANY_ROUNDS: &str = "$6$rounds=100001$salt$mu5S51EzkQ8jbRhpfS7pAY.ddEwTxD106cxEOUdRKgIO86wRJ19aJ9RQ5nBW1srNY7jddyWcqtVzZJdJV0xMn/";

fn settings() -> Settings {
    Settings {
        file: format!("[[users]]\nname = \"boss\"\npassword-hash = {PASSWORD_HASH:?}\n"),
        modules: Some(vec!["ietf-system".to_owned()]),
        arguments: vec!["--feature".to_owned(), "ietf-system:*".to_owned()],
        ssh: Ssh::On,
        ..Settings::default()
    }
}

/// Replaces the content of `/system/authentication`.
#[track_caller]
fn set(agent: &Agent, content: &str) {
    let system = format!(
        "<system xmlns=\"urn:ietf:params:xml:ns:yang:ietf-system\" xmlns:nc=\"{BASE}\"><radius>\
         <server><name>r</name><udp><address>r</address><shared-secret>s</shared-secret></udp>\
         </server></radius><authentication nc:operation=\"replace\">{content}</authentication></system>"
    );
    agent.session().edit("running", &system).ok();
}

fn user(name: &str, password: &str, more: &str) -> String {
    format!("<user><name>{name}</name><password>{password}</password>{more}</user>")
}

/// Connects from a new address, so that earlier failures cause no delay.
fn connect(agent: &Agent) -> Client {
    static NEXT: AtomicU8 = AtomicU8::new(1);
    Client::connect(
        agent.ssh_port(),
        Ipv4Addr::new(127, 0, 1, NEXT.fetch_add(1, Ordering::Relaxed)),
    )
}

#[test]
#[ignore = "slow"]
fn only_strong_and_affordable_hashes_are_used() {
    let agent = Agent::start_with(settings());
    for (name, hash, accepted) in [
        ("clear", &*format!("$0${PASSWORD}"), true),
        ("sha-512", PASSWORD_HASH, true),
        ("sha-256", SHA_256, true),
        ("most", MOST_ROUNDS, true),
        ("two\nlines", PASSWORD_HASH, false),
    ] {
        set(&agent, &user(name, hash, ""));
        assert_eq!(connect(&agent).password(name, PASSWORD), accepted, "{name}");
        assert!(!connect(&agent).password(name, "wrong"), "{name}");
    }
    eventually("a warning", || agent.log().find("ignored credentials of a user"));
    assert!(!agent.log().contains("$salt$"));
}

#[test]
#[ignore = "slow"]
fn a_new_hash_with_which_nobody_could_log_in_is_refused() {
    let agent = Agent::start_with(settings());
    let rounds = |count| MOST_ROUNDS.replace("100000", count);
    for hash in [MD5, TOO_MANY_ROUNDS, &rounds("999"), &rounds("99999999999")] {
        let system = format!(
            "<system xmlns='urn:ietf:params:xml:ns:yang:ietf-system'><authentication>{}</authentication></system>",
            user("u", hash, "")
        );
        let message = agent.session().edit("running", &system).fails_with("invalid-value").message;
        assert!(message.contains("nobody could log in") && !message.contains("salt"), "{message}");
    }
}

/// The reader has as many requests as there are threads for them.
#[test]
#[ignore = "slow"]
fn a_reader_with_many_passwords_does_not_delay_an_administrator() {
    let agent = Agent::start_with(settings());
    let users: String =
        (0..100).map(|name| user(&name.to_string(), &format!("$0${name:1000}"), "")).collect();
    let request = format!(
        "<validate><source><config><system xmlns=\"urn:ietf:params:xml:ns:yang:ietf-system\">\
         <authentication>{users}</authentication></system></config></source></validate>"
    );
    let mut reader = connect(&agent);
    assert!(reader.password("boss", PASSWORD));
    let mut sessions: Vec<_> =
        (0..16).map(|_| Session::open(reader.netconf(), Speaks::Base11)).collect();
    sessions.iter_mut().for_each(|session| drop(session.send(&request)));
    for _ in 0..2 {
        set(&agent, &user("ann", "$0$new", ""));
    }
    assert!(sessions.iter_mut().all(|session| session.wire.is_silent()));
}

#[test]
#[ignore = "slow"]
fn strangers_write_few_and_short_lines_to_the_log() {
    let mut agent = Agent::start_with(settings());
    // Such a password is rejected without the time for a hash.
    let name = "n".repeat(20_000);
    for host in 1..=110 {
        let password = format!("{host:2000}");
        let mut client = Client::connect(agent.ssh_port(), Ipv4Addr::new(127, 0, 2, host));
        assert!(!client.password(&name, &password));
    }
    assert!(agent.terminate().success());
    assert_eq!(agent.log().matches("authentication failed").count(), 100);
    assert!(agent.log().lines().all(|line| line.len() < 1000));
}

#[test]
#[ignore = "slow"]
fn the_order_of_methods_can_exclude_local_passwords() {
    let agent = Agent::start_with(settings());
    for (method, accepted) in [("local-users", true), ("radius", false)] {
        let order = format!("<user-authentication-order>{method}</user-authentication-order>");
        set(&agent, &(order + &user("ann", PASSWORD_HASH, "")));
        assert_eq!(connect(&agent).password("ann", PASSWORD), accepted, "{method}");
        assert!(connect(&agent).password("boss", PASSWORD));
    }
}

#[test]
#[ignore = "slow"]
fn users_are_known_on_every_member_at_once_and_the_file_wins() {
    let (mut cluster, keys) = (Cluster::start_like(2, &settings()), Keys::new());
    let (public, private) = (keys.public("ed25519"), keys.private("ed25519"));
    let key = |data: &str| {
        format!(
            "<authorized-key><name>{data}</name><algorithm>ssh-ed25519</algorithm>\
             <key-data>{data}</key-data></authorized-key>"
        )
    };
    let both = key("AAAA") + &key(public.split(' ').nth(1).expect("a key"));
    let users =
        user("admin", PASSWORD_HASH, &both) + &format!("<user><name>boss</name>{both}</user>");
    for (writer, other) in [(0, 1), (1, 0)] {
        let (writer, agent) = (&cluster.nodes[writer].agent, &cluster.nodes[other].agent);
        set(writer, &users);
        let mut client = connect(agent);
        assert!(!client.key("admin", &keys.private("stranger")) && client.key("admin", &private));
        assert!(connect(agent).password("admin", PASSWORD));
        let mut session = Session::open(client.netconf(), Speaks::Base11);
        let token = session.request("<create-join-token xmlns=\"urn:quorate:cluster\"/>");
        token.fails_with("access-denied");

        assert!(connect(agent).password("boss", PASSWORD));
        assert!(!connect(agent).key("boss", &private));
        let warning = "the configuration file defines the same name";
        eventually("a warning", || agent.log().find(warning));
        assert_eq!(agent.log().matches(warning).count(), 1);

        set(writer, "");
        assert!(!connect(agent).key("admin", &private));
        assert!(!connect(agent).password("admin", PASSWORD));
        let _refused = client.netconf();
        eventually("no further session", || agent.log().find("the user was removed"));
        assert_eq!(session.read_message_unless_closed(), None);
    }
    assert!(cluster.nodes[1].agent.terminate().success());
}

/// The limit applies to each kind of warning, and not to the lines for an audit.
#[test]
#[ignore = "slow"]
fn a_repeated_warning_does_not_flood_the_log() {
    const REPEATED_LINES_MAX: usize = 200;
    let agent = Agent::start_with(settings());
    set(&agent, &user("ann", PASSWORD_HASH, ""));
    let mut client = connect(&agent);
    assert!(client.password("ann", PASSWORD));
    for number in 0..REPEATED_LINES_MAX + 20 {
        set(&agent, &user(&number.to_string(), PASSWORD_HASH, ""));
    }
    for _ in 0..REPEATED_LINES_MAX + 20 {
        let _refused = client.netconf();
    }
    assert!(!connect(&agent).password("ann", PASSWORD));
    let has_last_line = |log: &String| log.contains("authentication failed");
    let log =
        crate::support::eventually("the last line", || Some(agent.log()).filter(has_last_line));
    assert_eq!(log.matches("the user was removed").count(), REPEATED_LINES_MAX);
    assert_eq!(log.matches("Z  WARN too many lines like the next one").count(), 1);
    assert_eq!(log.matches("authentication failed").count(), 1);
    assert_eq!(log.matches("change committed").count(), REPEATED_LINES_MAX + 21);
}
