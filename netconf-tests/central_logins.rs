//! `quorate-pam` with the real PAM, FreeRADIUS and slapd.

mod servers;

use crate::gnmi;
use crate::support::agent::{Agent, PASSWORD, Ssh};
use crate::support::session::{Session, Speaks};
use crate::support::{eventually, http, ssh};
use rustix::process::Signal;
use servers::{LoginServer, pam_command, write_service, write_settings};
use std::net::Ipv4Addr;

const GROUPS: &str = "deadline-ms = 60000
    [groups.admin]
    unix-groups = ['absent', 'netadmin']
    users = ['named', 'stranger']
    variables = ['Privilege=15']
    [groups.readers]
    variables = ['Privilege=1']";
const EVERYBODY: &str = "deadline-ms = 60000\ngroups.admin.everybody = true";
const PERMIT: &str = "auth required pam_permit.so\naccount required pam_permit.so\n";

#[derive(Debug, Clone, Copy, PartialEq)]
enum Access {
    Refused,
    Reads,
    Writes,
}

fn agent() -> Agent {
    let mut settings = http::settings();
    settings.file += "[applications]\nlogins = 'pam'\n";
    settings.ssh = Ssh::On;
    Agent::start_with(settings)
}

/// Logs in from 127.0.0.`host`. Each address has its own delay after failures.
fn logs_in(port: u16, host: u8, user: &str, password: &str) -> bool {
    ssh::Client::connect(port, Ipv4Addr::new(127, 0, 0, host)).password(user, password)
}

/// Tries an edit through SSH, RESTCONF and gNMI.
fn access(agent: &Agent, gnmi: &mut gnmi::Client, user: &str) -> [Access; 3] {
    let edit = |way| format!("<order xmlns='urn:quorate:test'>{user}-{way}</order>");

    let mut client = ssh::Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST);
    let by_ssh = if !client.password(user, PASSWORD) {
        Access::Refused
    } else if Session::open(client.netconf(), Speaks::Base11).edit("running", &edit("ssh")).is_ok()
    {
        Access::Writes
    } else {
        Access::Reads
    };

    let client = http::Client::at(agent).user(user);
    let response = client.request("POST", "/restconf/data", &[], &edit("http"));
    let by_restconf = match response.status {
        401 => Access::Refused,
        403 => Access::Reads,
        201 => Access::Writes,
        _ => panic!("{response:?}"),
    };

    gnmi.check(&format!("user {user}"));
    let answer = gnmi.ask(&format!("set update /quorate-test:order json_ietf:[\"{user}-gnmi\"]"));
    let by_gnmi = match answer.split(' ').next() {
        Some("UNAUTHENTICATED") => Access::Refused,
        Some("PERMISSION_DENIED") => Access::Reads,
        Some("ok") => Access::Writes,
        _ => panic!("{answer}"),
    };
    [by_ssh, by_restconf, by_gnmi]
}

#[test]
#[ignore = "slow"]
fn users_of_radius_get_their_groups_on_every_interface() {
    let agent = agent();
    let mut gnmi = gnmi::Client::at(&agent);
    let radius = LoginServer::radius(&agent);
    let pam = LoginServer::pam(&agent, GROUPS);

    for (user, expected) in [
        ("high", Access::Writes),
        ("low", Access::Reads),
        ("named", Access::Writes),
        ("prim", Access::Writes),
        ("supp", Access::Writes),
        ("listed", Access::Writes),
        ("boss", Access::Writes),
        ("stranger", Access::Refused),
    ] {
        assert_eq!(access(&agent, &mut gnmi, user), [expected; 3], "{user}: {}", pam.log());
    }

    let port = agent.ssh_port();
    assert!(!logs_in(port, 2, "high", "wrong"));
    assert!(!logs_in(port, 3, "high", &format!("{PASSWORD}\0more")));
    assert!(!logs_in(port, 4, "other", PASSWORD));
    assert!(pam.log().contains("gives the user no group"), "{}", pam.log());
    write_settings(&agent, EVERYBODY);
    assert!(logs_in(port, 5, "other", PASSWORD));

    assert!(radius.log().contains("Calling-Station-Id = \"127.0.0.5\""), "{}", radius.log());
    assert!(!radius.log().contains("\"boss\""), "local passwords must stay on the machine");
    assert!(!pam.log().contains(PASSWORD) && !agent.log().contains(PASSWORD));
}

#[test]
#[ignore = "needs slapd and root: `tools/check logins` runs it"]
fn users_of_ldap_log_in_beside_a_group_of_40000() {
    let agent = agent();
    let mut gnmi = gnmi::Client::at(&agent);
    let groups = "groups.admin.unix-groups = ['employees']\ngroups.readers.unix-groups = ['audit']";
    let pam = LoginServer::pam_with_ldap(&agent, groups);

    for (user, expected) in [
        ("employee-number-40000", Access::Writes),
        ("auditor", Access::Reads),
        ("stranger", Access::Refused),
    ] {
        assert_eq!(access(&agent, &mut gnmi, user), [expected; 3], "{user}: {}", pam.log());
    }
    assert!(!logs_in(agent.ssh_port(), 2, "auditor", "wrong"));
}

#[test]
#[ignore = "slow"]
fn local_users_do_not_wait_for_a_silent_server() {
    // The agent asks about so many logins at once.
    const WAITING: u8 = 16;
    let agent = agent();
    let mut gnmi = gnmi::Client::at(&agent);
    let radius = LoginServer::radius(&agent);
    let pam = LoginServer::pam(&agent, EVERYBODY);
    let port = agent.ssh_port();

    radius.signal(Signal::STOP);
    let login =
        |host| std::thread::spawn(move || logs_in(port, host, &format!("u{host}"), PASSWORD));
    let waiting: Vec<_> = (1..=WAITING).map(login).collect();
    pam.await_checks(WAITING.into());
    assert_eq!(access(&agent, &mut gnmi, "boss"), [Access::Writes; 3]);
    assert!(waiting.iter().all(|login| !login.is_finished()));

    radius.signal(Signal::CONT);
    assert!(waiting.into_iter().all(|login| login.join().unwrap()), "{}", pam.log());
}

#[test]
#[ignore = "slow"]
fn a_dead_server_keeps_out_only_its_own_users() {
    let agent = agent();
    let mut gnmi = gnmi::Client::at(&agent);
    drop(LoginServer::radius(&agent));
    let pam = LoginServer::pam(&agent, &EVERYBODY.replace("60000", "200"));

    assert_eq!(access(&agent, &mut gnmi, "high"), [Access::Refused; 3]);
    assert_eq!(access(&agent, &mut gnmi, "boss"), [Access::Writes; 3]);
    pam.await_checks(0);
    assert!(pam.log().contains("PAM has not answered within 200 ms"), "{}", pam.log());
}

#[test]
#[ignore = "slow"]
fn only_a_password_that_passes_all_modules_admits_a_user() {
    let mut agent = agent();
    write_service(&agent, PERMIT);
    let pam = LoginServer::pam(&agent, EVERYBODY);
    let port = agent.ssh_port();

    let rows = [
        ("", "", "the password is empty"),
        ("auth required pam_deny.so", "x", "auth: Authentication failure"),
        ("auth required pam_absent.so", "x", "auth: Module is unknown"),
        (
            "account required pam_debug.so acct=acct_expired",
            "x",
            "account: User account has expired",
        ),
        ("account required pam_debug.so acct=new_authtok_reqd", "x", "new one required"),
        ("auth required pam_exec.so /bin/sh -c [kill $PPID]", "x", "ended without an answer"),
        ("auth required pam_echo.so Welcome", "x", "admitted"),
    ];
    for (host, (module, password, expected)) in (1..).zip(rows) {
        write_service(&agent, &format!("{module}\n{PERMIT}"));
        let is_admitted = logs_in(port, host, &format!("u{host}"), password);
        assert_eq!(is_admitted, expected == "admitted", "{module}");
        assert!(pam.log().contains(expected), "{module}: {}", pam.log());
    }

    let key = agent.path("data/ssh_host_key");
    assert!(!ssh::Client::connect(port, Ipv4Addr::LOCALHOST).key("olga", &key));

    agent.crash();
    eventually("a new connection", || (pam.log().matches("attached").count() > 1).then_some(()));
    assert!(logs_in(agent.ssh_port(), 1, "olga", "x"));
}

#[test]
#[ignore = "slow"]
fn mistakes_in_the_settings_prevent_the_start() {
    let agent = Agent::start();
    let check = |settings: &str, expected: &str| {
        let output = pam_command(&agent, settings).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains(expected), "{settings}: {error}");
    };
    check(EVERYBODY, "cannot read the PAM service");

    write_service(&agent, PERMIT);
    check(include_str!("../conf/pam.toml"), "nobody could log in");
    check("deadline-ms = 60001", "between 1 and 60000");
    check("groups.admin.unix-group = []", "unknown field `unix-group`");
    check("groups.admin.variables = ['15']", "expected NAME=VALUE");
    check("groups.'*'.everybody = true", "no name for a group");
    check(EVERYBODY, "needs logins = \"pam\"");
}
