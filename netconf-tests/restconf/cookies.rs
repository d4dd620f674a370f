//! Sign-outs, new keys and `end-logins` end the cookies of the web page, also their copies on other members.

use super::{check, clients, send, set_size};
use crate::backup::back_up;
use crate::earlier_versions::copy_data;
use crate::shell::quorate;
use crate::support::access::nacm;
use crate::support::agent::{Agent, PASSWORD, Settings, Ssh};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::http::{Client, settings};
use crate::support::session::{Session, Speaks};
use crate::support::socket::Socket;
use crate::support::ssh;
use serde_json::json;
use std::net::Ipv4Addr;

const OWN_PAGE: &str = "Sec-Fetch-Site: same-origin";
const READ: &str = "GET /restconf";
const SIGN_OUT: &str = "DELETE /session";

fn sign_in(client: &Client) -> String {
    let response = check(client, "POST /session", &[OWN_PAGE], "200");
    let (cookie, _) = response.header("Set-Cookie").unwrap().split_once(';').unwrap();
    format!("Cookie: {cookie}")
}

#[track_caller]
fn check_cookie(client: &Client, cookie: &str, request: &str, expected: &str) {
    check(&client.user(""), request, &[cookie, OWN_PAGE], expected);
}

/// Waits until a member refuses a cookie. On a busy machine, an ok may not have waited for it.
#[track_caller]
fn await_refusal(client: &Client, cookie: &str) {
    eventually("the cookie is refused", || {
        let response = send(&client.user(""), READ, &[cookie, OWN_PAGE]).unwrap();
        (response.status == 401).then_some(())
    });
}

fn with_modules(names: &[&str]) -> Settings {
    Settings { modules: Some(names.iter().map(|&name| name.to_owned()).collect()), ..settings() }
}

#[test]
#[ignore = "slow"]
fn a_sign_out_a_new_key_and_a_removal_end_cookies_on_all_members() {
    let mut cluster = Cluster::start_like(3, &with_modules(&["shop"]));
    let [a, b, c] = &clients(&cluster);
    let copied = sign_in(&a.user("guest"));
    let other = sign_in(&a.user("guest"));
    check_cookie(b, &copied, READ, "200");

    let mut holder = cluster.session(0);
    holder.edit("running", &nacm("permit exec rpc-name=replace-cookie-key")).ok();
    holder.ok("<lock><target><running/></target></lock>");
    cluster.nodes[0].cluster_command(&["read-only", "on"]);
    check_cookie(c, &copied, SIGN_OUT, "204");
    for member in [a, b, c] {
        await_refusal(member, &copied);
        check_cookie(member, &copied, "POST /session", "401");
        check_cookie(member, &other, READ, "200");
    }

    let replace = "POST /restconf/operations/quorate-cluster:replace-cookie-key";
    check_cookie(b, &other, replace, "403");
    check_cookie(b, &sign_in(&b.user("ann")), replace, "204");
    for member in [a, b, c] {
        await_refusal(member, &other);
    }

    let before_removal = sign_in(c);
    check_cookie(a, &before_removal, READ, "200");
    cluster.nodes[0].cluster_command(&["remove", "node-2"]);
    let after_removal = sign_in(a);
    check_cookie(a, &before_removal, READ, "401");
    await_refusal(b, &before_removal);

    cluster.nodes[1].agent.kill();
    let response = send(&a.user(""), SIGN_OUT, &[&after_removal, OWN_PAGE]).unwrap();
    assert!(response.status >= 500 && response.body.contains("on other members"), "{response:?}");
    check_cookie(a, &after_removal, READ, "401");
}

#[test]
#[ignore = "slow"]
fn sign_outs_and_the_key_outlast_a_full_table_a_crash_and_new_models() {
    let mut agent = Agent::start_with(with_modules(&["shop"]));
    let boss = Client::at(&agent);
    let mut ended = vec![sign_in(&boss)];
    quorate(&agent, "cluster replace-cookie-key").ok();
    let kept = sign_in(&boss);

    let history = quorate(&agent, "cluster history").ok();
    for _ in 0..34 {
        let cookie = sign_in(&boss.user("guest"));
        check_cookie(&boss, &cookie, SIGN_OUT, "204");
        ended.push(cookie);
    }
    assert_eq!(quorate(&agent, "cluster history").ok(), history);

    // The first start reads the log, and the second one a snapshot.
    agent.settings().modules = None;
    agent.crash();
    check(&Client::at(&agent), &set_size(1, ""), &[], "204");
    let (backup, _) = back_up(&agent);
    agent.crash();
    let boss = Client::at(&agent);
    check_cookie(&boss, &kept, READ, "200");
    check_cookie(&boss, &sign_in(&boss.user("guest")), READ, "200");
    for cookie in [&ended[0], &ended[1], &ended[34]] {
        check_cookie(&boss, cookie, READ, "401");
    }

    // A backup lacks the later sign-outs, so none of its cookies may be valid.
    let mut restored = Agent::stopped(settings());
    assert!(restored.restore(&backup, &[]).status.success());
    restored.run();
    let boss = Client::at(&restored);
    check_cookie(&boss, &sign_in(&boss), READ, "200");
    check_cookie(&boss, &kept, READ, "401");
}

#[test]
#[ignore = "slow"]
fn a_sign_out_lasts_on_data_from_before_there_were_lasting_ones() {
    let mut agent = Agent::stopped(with_modules(&["example-config"]));
    copy_data("level-16", &agent);
    agent.run();
    let boss = Client::at(&agent);
    let ended = sign_in(&boss);
    let other = sign_in(&boss);
    check_cookie(&boss, &ended, SIGN_OUT, "204");

    let snapshot = agent.session().request("<take-snapshot xmlns='urn:quorate:cluster'/>");
    assert!(snapshot.element.find("rpc-error").is_none());
    agent.crash();
    let boss = Client::at(&agent);
    check_cookie(&boss, &ended, READ, "401");
    check_cookie(&boss, &other, READ, "200");
}

/// Lets the application admit a login.
fn admitted<T: Send>(users: &mut Socket, login: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|threads| {
        let login = threads.spawn(login);
        let request = users.expect("login");
        users.answer(&request, json!({ "groups": [] }));
        login.join().unwrap()
    })
}

#[test]
#[ignore = "slow"]
fn end_logins_ends_the_sessions_and_cookies_of_one_user_on_another_member() {
    let mut settings = Settings { ssh: Ssh::On, ..with_modules(&["shop"]) };
    settings.file += "[applications]\nlogins = 'users'\n";
    let cluster = Cluster::start_like(2, &settings);
    let agent = &cluster.nodes[1].agent;
    let mut users = Socket::attach(agent, "users", json!({ "logins": true }));
    let mut caller = Socket::attach(&cluster.nodes[0].agent, "caller", json!({}));
    let page = Client::at(agent);
    let other = sign_in(&page);

    for is_by_command in [true, false] {
        let mut connection = ssh::Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST);
        assert!(admitted(&mut users, || connection.password("olga", PASSWORD)));
        let mut session = Session::open(connection.netconf(), Speaks::Base11);
        // In the second round, this also shows that the password is not remembered.
        let cookie = admitted(&mut users, || sign_in(&page.user("olga")));
        check_cookie(&page, &cookie, READ, "200");
        session.read("running");

        if is_by_command {
            cluster.nodes[0].cluster_command(&["end-logins", "olga"]);
        } else {
            let call =
                json!({ "path": "/quorate-cluster:end-logins", "input": { "user": "olga" } });
            assert_eq!(caller.request("call", call), Ok(json!({ "output": {} })));
        }

        await_refusal(&page, &cookie);
        assert_eq!(session.read_message_unless_closed(), None);
        check_cookie(&page, &other, READ, "200");
    }
}
