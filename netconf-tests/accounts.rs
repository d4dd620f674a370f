//! Own passwords, lockouts, the banner, and the users of OpenConfig.

use crate::gnmi;
use crate::ssh::Keys;
use crate::support::access::nacm;
use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, root};
use crate::support::needs;
use crate::support::session::{Session, Speaks};
use crate::support::socket::{Socket, await_listed};
use crate::support::{http, ssh};
use serde_json::json;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

/// Returns settings with the users of ietf-system, and more tables.
pub(crate) fn settings(more: &str) -> Settings {
    Settings {
        file: http::settings().file + more,
        modules: Some(vec!["ietf-system".to_owned()]),
        arguments: vec!["--feature".to_owned(), "ietf-system:*".to_owned()],
        ..crate::support::access::settings()
    }
}

pub(crate) fn system(content: &str) -> String {
    format!("<system xmlns='urn:ietf:params:xml:ns:yang:ietf-system'>{content}</system>")
}

/// Returns the user `eve` with this value of the leaf `password`. An empty one deletes her.
pub(crate) fn eve(password: &str) -> String {
    let user = match password {
        "" => "<user xmlns:nc='urn:ietf:params:xml:ns:netconf:base:1.0' nc:operation='delete'><name>eve</name></user>".to_owned(),
        _ => format!("<user><name>eve</name><password>{password}</password></user>"),
    };
    format!("<authentication>{user}</authentication>")
}

/// Returns a session of NETCONF, and its connection.
#[track_caller]
pub(crate) fn log_in(agent: &Agent, user: &str, password: &str) -> (Session, ssh::Client) {
    let mut client = ssh::Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST);
    assert!(client.password(user, password));
    (Session::open(client.netconf(), Speaks::Base11), client)
}

/// Returns OpenSSH's client for the command line.
pub(crate) fn openssh(agent: &Agent, user: &str, password: &str) -> Command {
    let answer = agent.path("askpass");
    if !answer.exists() {
        std::fs::write(&answer, "#!/bin/sh\necho \"$ANSWER\"\n").unwrap();
        std::fs::set_permissions(&answer, PermissionsExt::from_mode(0o700)).unwrap();
    }

    let mut command = needs::command("ssh");
    command.env("SSH_ASKPASS", answer).env("SSH_ASKPASS_REQUIRE", "force").env("ANSWER", password);
    command.args([
        "-F",
        "none",
        "-T",
        "-o",
        "StrictHostKeyChecking=no",
        "-o",
        "UserKnownHostsFile=/dev/null",
    ]);
    command.args(["-o", "PreferredAuthentications=password", "-l", user]);
    command.args(["-p", &agent.ssh_port().to_string(), "127.0.0.1"]);
    command
}

fn start(more: &str) -> Agent {
    let agent = Agent::start_with(settings(more));
    agent.session().edit("running", &system(&eve(PASSWORD_HASH))).ok();
    agent
}

fn https(agent: &Agent, password: &str) -> http::Client {
    http::Client::at(agent).user("").with(&["-u", &format!("eve:{password}")])
}

fn status(agent: &Agent, password: &str) -> u16 {
    https(agent, password).get("/restconf/data?content=config").status
}

fn change(old: &str, new: &str) -> String {
    format!(
        "<change-password xmlns='urn:quorate:netconf'><old-password>{old}</old-password><new-password>{new}</new-password></change-password>"
    )
}

#[test]
#[ignore = "slow"]
fn a_user_changes_its_own_password_while_a_validator_is_away() {
    let agent = start("");
    let subscriptions = json!([{ "path": "/ietf-system:system" }]);
    let params =
        json!({ "phases": ["validate"], "deadline-ms": 300, "subscriptions": subscriptions });
    Socket::attach(&agent, "guard", params).expect("voting");
    await_listed(&agent, "guard", "presence", "absent".into());

    agent
        .session()
        .edit("running", &system(&eve("$0$first-password")))
        .fails_with("resource-denied");
    let (mut own, _connection) = log_in(&agent, "eve", PASSWORD);
    own.ok(&change(PASSWORD, "second-password"));
    assert_eq!(status(&agent, "second-password"), 200);
}

#[test]
#[ignore = "slow"]
fn a_reader_changes_its_own_password_on_every_interface() {
    let mut agent = start("[datastores]\nstartup = true\n[logins]\npassword-length-min = 5\n");
    let (mut own, _own_connection) = log_in(&agent, "eve", PASSWORD);
    let (mut other, _other_connection) = log_in(&agent, "eve", PASSWORD);
    own.request(&change("wrong", "first")).fails_with("access-denied");
    assert!(own.request(&change(PASSWORD, "tiny")).error().message.contains('5'));
    own.request(&change(PASSWORD, PASSWORD)).fails_with("operation-failed");
    own.ok(&change(PASSWORD, "first"));
    assert_eq!(other.read_message_unless_closed(), None);
    assert!(own.read("running").contains("eve"));

    let command = "request change-password old-password first new-password second";
    let output = openssh(&agent, "eve", "first").arg(command).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(own.read_message_unless_closed(), None);

    let input =
        json!({ "quorate-netconf:input": { "old-password": "second", "new-password": "third" } });
    let path = "/restconf/operations/quorate-netconf:change-password";
    assert_eq!(https(&agent, "second").request("POST", path, &[], &input.to_string()).status, 204);
    agent.crash();
    assert_eq!([status(&agent, "second"), status(&agent, "third")], [401, 200]);

    let (mut boss, _connection) = log_in(&agent, "boss", PASSWORD);
    assert!(
        boss.request(&change(PASSWORD, "other")).error().message.contains("configuration file")
    );

    let mut client = gnmi::Client::at(&agent);
    let users = "/ietf-system:system/authentication/user";
    client.check(&format!(
        "user eve third
        set update {users}[name=other]/password $0$fourth => PERMISSION_DENIED ~
        set update {users}[name=eve]/password $0$fourth update /ietf-system:system/contact x => PERMISSION_DENIED ~
        set update {users}[name=eve]/password $0$fourth"
    ));
    assert_eq!(status(&agent, "fourth"), 200);
}

#[test]
#[ignore = "slow"]
fn an_own_password_must_match_the_pattern_of_its_leaf() {
    let mut agent = Agent::stopped(settings(""));
    let policy = r"module policy { yang-version 1.1; namespace urn:policy; prefix p;
        import ietf-system { prefix sys; } import iana-crypt-hash { prefix hash; }
        deviation /sys:system/sys:authentication/sys:user/sys:password {
          deviate replace { type hash:crypt-hash { pattern '$[156]$.*|$0$.*[0-9].*'; } } } }";
    std::fs::write(agent.path("policy.yang"), policy).unwrap();
    agent.settings().modules.as_mut().unwrap().push("policy".to_owned());
    agent.add_arguments(&["--yang-dir", agent.path("").to_str().unwrap()]);
    agent.run();
    agent.session().edit("running", &system(&eve(PASSWORD_HASH))).ok();

    let (mut own, _connection) = log_in(&agent, "eve", PASSWORD);
    let refusal = own.request(&change(PASSWORD, "no-digit"));
    refusal.fails_with("invalid-value");
    assert!(!refusal.raw.contains("no-digit"), "{}", refusal.raw);
    own.ok(&change(PASSWORD, "1-digit"));
    assert_eq!(status(&agent, "1-digit"), 200);
}

#[test]
#[ignore = "slow"]
fn a_new_hash_of_the_same_password_ends_no_session() {
    let agent = start("");
    let (mut session, _connection) = log_in(&agent, "eve", PASSWORD);
    agent.session().edit("running", &system(&eve(&format!("$0${PASSWORD}")))).ok();
    assert!(session.read("running").contains("eve"));
}

#[test]
#[ignore = "slow"]
fn a_user_who_deletes_itself_can_confirm_that_and_nothing_else() {
    let agent = start("");
    agent.session().edit("running", &nacm("groups{group{name=admin user-name=eve}}")).ok();
    let (mut own, _own_connection) = log_in(&agent, "eve", PASSWORD);
    let (mut other, _other_connection) = log_in(&agent, "eve", PASSWORD);
    own.edit("candidate", &system(&eve(""))).ok();
    own.ok("<commit><confirmed/></commit>");

    assert_eq!(other.read_message_unless_closed(), None);
    // Without its pending commit, the session would end in this time.
    std::thread::sleep(std::time::Duration::from_millis(1500));
    own.request("<get/>").fails_with("access-denied");
    own.ok("<commit/>");
    assert_eq!(own.read_message_unless_closed(), None);

    agent.session().edit("running", &system(&eve(PASSWORD_HASH))).ok();
    let client = https(&agent, PASSWORD);
    let login = client.request("POST", "/session", &[], "");
    let cookie = login.header("set-cookie").unwrap().split(';').next().unwrap();
    let page = http::Client::at(&agent).user("").with(&[
        "-b",
        cookie,
        "-H",
        "Sec-Fetch-Site: same-origin",
    ]);

    for client in [page, client] {
        agent.session().edit("running", &system(&eve(PASSWORD_HASH))).ok();
        let path =
            "/restconf/data/ietf-system:system/authentication/user=eve?confirmed=600&persist=x";
        assert_eq!(client.request("DELETE", path, &[], "").status, 204);
        assert_eq!(client.get("/restconf/data").status, 403);
        assert_eq!(client.request("POST", "/session", &[], "").status, 403);

        let input = r#"{"ietf-netconf:input":{"persist-id":"x"}}"#;
        assert_eq!(
            client.request("POST", "/restconf/operations/ietf-netconf:commit", &[], input).status,
            204
        );
        assert_eq!(client.get("/restconf/data").status, 401);
    }
}

#[test]
#[ignore = "slow"]
fn sessions_end_with_their_key_in_a_file_and_with_their_user_in_the_settings() {
    let keys = Keys::new();
    let file = keys.private("authorized");
    std::fs::write(&file, keys.public("ed25519") + "\n" + &keys.public("ecdsa")).unwrap();
    let agent = start(&format!("[[users]]\nname = 'robot'\nauthorized-keys-file = {file:?}\n"));
    let [mut first, mut second] = ["ed25519", "ecdsa"].map(|key| {
        Session::open(crate::ssh::netconf(&agent, "robot", &keys.private(key)), Speaks::Base11)
    });

    std::fs::rename(keys.private("ecdsa.pub"), &file).unwrap();
    assert_eq!(first.read_message_unless_closed(), None);
    assert!(second.read("running").contains("eve"));

    let text = std::fs::read_to_string(agent.path("quorate.toml")).unwrap();
    std::fs::write(agent.path("quorate.toml"), text.replace("'robot'", "'other'")).unwrap();
    agent.signal(rustix::process::Signal::HUP);
    assert_eq!(second.read_message_unless_closed(), None);
}

#[test]
#[ignore = "slow"]
fn only_different_wrong_passwords_lock_a_user_out() {
    let agent = start("[logins]\nlockout-failures = 3\n");
    std::thread::scope(|scope| {
        for _ in 0..12 {
            scope.spawn(|| assert_eq!(status(&agent, "old"), 401));
        }
    });
    assert_eq!([status(&agent, "guess"), status(&agent, PASSWORD)], [401, 200]);

    let mut client = ssh::Client::connect(agent.ssh_port(), Ipv4Addr::new(127, 0, 0, 2));
    assert!(!client.password("eve", "another guess") && !client.password("eve", PASSWORD));
    assert_eq!(status(&agent, PASSWORD), 401);
    assert!(client.password("boss", PASSWORD));

    agent.session().edit("running", &system(&eve("$0$new"))).ok();
    assert_eq!(status(&agent, "new"), 200);
}

#[test]
#[ignore = "slow"]
fn ssh_and_the_page_get_the_banner() {
    let agent = start("[ssh]\nbanner = \"Keep <out>.\\nÜberwacht\"\n");
    let output = openssh(&agent, "boss", PASSWORD).arg("exit").output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("Keep <out>.\r\n"), "{output:?}");

    let response = http::Client::at(&agent).user("").get("/banner");
    assert_eq!(response.json()["banner"], "Keep <out>.\nÜberwacht\n");
}

#[test]
#[ignore = "slow"]
fn the_users_of_openconfig_log_in_with_their_role_if_a_setting_says_so() {
    let directory = root().join("netconf-tests/secrets").display().to_string();
    let mut agent = Agent::start_with(Settings {
        modules: Some(vec!["openconfig-system".to_owned()]),
        arguments: vec!["--yang-dir".to_owned(), directory],
        ..settings("")
    });
    let user = |config: &str| {
        format!(
            "<system xmlns='urn:quorate:test:access:more'><aaa><authentication><users><user><username>eve</username>\
             <config>{config}</config></user></users></authentication></aaa></system>"
        )
    };
    let config = format!(
        "<password-hashed>{PASSWORD_HASH}</password-hashed><role>x:SYSTEM_ROLE_ADMIN</role>"
    );
    agent.session().edit("running", &user(&config)).ok();
    assert_eq!(status(&agent, PASSWORD), 401);

    agent.settings().file += "[logins]\nopenconfig-users = true\n";
    agent.crash();
    let (mut session, _connection) = log_in(&agent, "eve", PASSWORD);
    session.ok(&change(PASSWORD, "new"));
    assert_eq!([status(&agent, PASSWORD), status(&agent, "new")], [401, 200]);

    session.edit("running", &user("<role>readers</role>")).ok();
    assert_eq!(session.read_message_unless_closed(), None);
    let (mut session, _connection) = log_in(&agent, "eve", "new");
    session.edit("running", &user("<role>admin</role>")).fails_with("access-denied");
}
