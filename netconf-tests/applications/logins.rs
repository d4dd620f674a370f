//! Logins that an application checks.

use super::device::{settings, xml};
use crate::support::agent::{Agent, PASSWORD, Settings};
use crate::support::needs;
use crate::support::session::{Session, Speaks};
use crate::support::socket::Socket;
use crate::support::ssh::Client;
use serde_json::{Value, json};
use std::net::Ipv4Addr;
use std::thread::scope;

pub(super) fn agent() -> Agent {
    Agent::start_with(Settings {
        file: settings().file + "[applications]\nlogins = 'users'\n",
        ..settings()
    })
}

pub(super) fn session(agent: &Agent, user: &str, password: &str) -> Option<Session> {
    let mut client = Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST);
    client.password(user, password).then(|| Session::open(client.netconf(), Speaks::Base11))
}

/// Answers the request that a login causes. Returns the result of the login, and the parameters.
fn answered<T: Send>(
    users: &mut Socket,
    result: Value,
    login: impl FnOnce() -> T + Send,
) -> (T, Value) {
    scope(|threads| {
        let (login, mut request) = (threads.spawn(login), users.expect("login"));
        users.answer(&request, result);
        (login.join().unwrap(), request["params"].take())
    })
}

#[test]
#[ignore = "slow"]
fn the_groups_of_the_application_decide_about_the_rights() {
    let agent = agent();
    let mut users = Socket::attach(&agent, "users", json!({ "logins": true }));
    for (groups, may_write) in [
        (json!(["admin"]), Some(true)),
        (Value::Null, None),
        (json!([]), Some(false)),
        (json!(["*administrator"]), None),
        (json!(vec!["a"; 65]), None),
    ] {
        let (session, request) =
            answered(&mut users, json!({ "groups": groups }), || session(&agent, "olga", "s\"é"));
        assert_eq!(
            request,
            json!({ "user": "olga", "proof": "password", "password": "s\"é", "source": "127.0.0.1", "deadline-ms": 5000 })
        );
        assert_eq!(
            session.map(|mut it| it
                .edit("running", &xml(&format!("ports{{port{{name={may_write:?}}}}}")))
                .is_ok()),
            may_write
        );
    }
    for user in ["boss", "two\nlines", &"x".repeat(256)] {
        assert!(session(&agent, user, "wrong").is_none());
    }
    assert!(users.catch_up().is_empty());
}

#[test]
fn the_application_is_asked_once_about_a_key() {
    let agent = agent();
    let (mut users, key) =
        (Socket::attach(&agent, "users", json!({ "logins": true })), agent.path("key"));
    assert!(
        needs::command("ssh-keygen")
            .args(["-q", "-N", "", "-C", "", "-t", "ed25519", "-f"])
            .arg(&key)
            .status()
            .unwrap()
            .success()
    );
    for (result, expected) in [(json!({ "groups": [] }), true), (json!({}), false)] {
        let (is_in, request) = answered(&mut users, result, || {
            Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST).key("olga", &key)
        });
        assert_eq!(is_in, expected);
        assert_eq!(request["key"], std::fs::read_to_string(agent.path("key.pub")).unwrap().trim());
    }
}

#[test]
#[ignore = "slow"]
fn a_missing_or_silent_application_keeps_out_only_its_own_users() {
    let agent = agent();
    assert!(session(&agent, "olga", "secret").is_none());
    assert!(
        crate::support::socket::command(&agent, &["cluster", "status", "--json"])
            .1
            .contains("Its users cannot log in")
    );
    let error = Socket::connect(&agent).try_attach("other", json!({ "logins": true })).unwrap_err();
    assert_eq!(error["data"]["tag"], "access-denied");
    let mut users = Socket::attach(&agent, "users", json!({ "logins": true, "deadline-ms": 20 }));
    (0..20).for_each(|number| assert!(session(&agent, &format!("u{number}"), "secret").is_none()));
    assert!(session(&agent, "boss", PASSWORD).is_some());
    assert_eq!(users.catch_up().iter().filter(|it| it["method"] == "login").count(), 16);
}

mod long {
    use super::{Agent, Settings, Socket, json, scope, session, settings};
    use crate::gnmi;
    use crate::support::http;
    use std::time::Duration;

    #[test]
    #[ignore = "the application takes 14 seconds"]
    #[expect(clippy::disallowed_methods, reason = "the application must be slow")]
    fn every_front_end_waits_for_a_slow_login() {
        let file = settings().file + http::TABLE + "[applications]\nlogins = 'users'\n";
        let agent = Agent::start_with(Settings { file, ..settings() });
        let offer = json!({ "logins": true, "deadline-ms": 60_000 });
        let mut users = Socket::attach(&agent, "users", offer);
        let web = http::Client::at(&agent);
        let mut gnmi = gnmi::Client::at(&agent);
        let get = |user: &str, version: &str| {
            assert_eq!(web.user(user).with(&[version]).get("/restconf").status, 200);
        };

        scope(|threads| {
            threads.spawn(|| assert!(session(&agent, "sam", "secret").is_some()));
            threads.spawn(|| gnmi.check("user gina\nset delete /box:ports"));
            threads.spawn(|| get("hans", "--http1.1"));
            // Three checks of one user can be open, so the fourth request waits for them.
            let parallel = [(); 4].map(|()| threads.spawn(|| get("olga", "--http2")));

            let requests = [(); 6].map(|()| users.expect("login"));
            std::thread::sleep(Duration::from_secs(14));
            for request in requests {
                users.answer(&request, json!({ "groups": ["admin"] }));
            }

            // The fourth one may get its turn just before the login is remembered.
            crate::support::eventually("all replies", || {
                for request in users.catch_up() {
                    users.answer(&request, json!({ "groups": ["admin"] }));
                }
                parallel.iter().all(|thread| thread.is_finished()).then_some(())
            });
        });

        // The application no longer answers, so this login must be remembered.
        get("hans", "--http1.1");
    }
}
