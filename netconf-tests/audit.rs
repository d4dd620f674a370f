//! Audit lines, proxies, traces, and the metrics of HTTPS. `commits.rs` has the lines of commits
//! through every front end.

mod syslog;

use crate::shell::{quorate, script};
use crate::support::access::People;
use crate::support::agent::{Agent, PASSWORD, Settings, Ssh};
use crate::support::cluster::Cluster;
use crate::support::socket::{Socket, account};
use crate::support::tls::Certificates;
use crate::support::{eventually, http};
use crate::{gnmi, monitor};
use rustix::process::Signal;
use serde_json::json;
use std::fs;

const VAULT: &str = "module vault { yang-version 1.1; namespace urn:vault; prefix v;
    import ietf-netconf-acm { prefix nacm; }
    container vault {
        leaf label { type string; }
        leaf size { type uint8; }
        leaf pin { nacm:default-deny-all; type string; }
        list code { nacm:default-deny-all; key id; leaf id { type string; } }
        list door { key id; leaf id { type string; }
            action open {
                input { leaf word { nacm:default-deny-all; type string; } }
                output { leaf ticket { nacm:default-deny-all; type string; } } } }
        anydata extra;
    } }";
const DATA: &str = "/restconf/data/vault:vault";

/// Starts an agent with the module `vault`. Its file ends with `[audit]` and this text.
fn start(audit: &str) -> Agent {
    let tables = "[monitor]\nlisten = '127.0.0.1:0'\n[datastores]\nurl-dir = 'files'\n[audit]\n";
    let mut agent = Agent::stopped(Settings {
        file: http::settings().file + tables + audit,
        modules: Some(vec!["vault".to_owned()]),
        ssh: Ssh::On,
        ..Settings::default()
    });

    let models = agent.path("models");
    fs::create_dir(&models).unwrap();
    fs::write(models.join("vault.yang"), VAULT).unwrap();
    agent.add_arguments(&["--yang-dir", &models.to_string_lossy()]);
    agent.run();
    agent
}

fn vault(content: &str) -> String {
    format!("<vault xmlns='urn:vault'>{content}</vault>")
}

/// Returns how many lines have all parts of `pattern`, which `|` separates. Double quotes are ignored.
pub(crate) fn count(log: &str, pattern: &str) -> usize {
    let has_all = |line: &&str| pattern.split('|').all(|part| line.contains(part.trim()));
    log.replace('"', "").lines().filter(has_all).count()
}

fn await_line(agent: &Agent, pattern: &str) {
    eventually(pattern, || (count(&agent.log(), pattern) > 0).then_some(()));
}

/// Stops the agent. Its log must have one line for each pattern, and no secret.
#[track_caller]
fn check(agent: &mut Agent, patterns: &str) {
    assert!(agent.terminate().success());
    let log = agent.log();

    let counts = patterns.lines().map(|pattern| (count(&log, pattern), pattern.trim()));
    assert_eq!(Vec::from_iter(counts.filter(|(count, _)| *count != 1)), []);
    assert!(!log.contains("SECRET") && !log.contains(PASSWORD));
}

fn metric(agent: &Agent, name: &str) -> usize {
    let page = monitor::get(agent, "/metrics").1.replace('"', "");
    page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect(name)
}

/// Creates the door `a`, and answers its action until the agent ends.
fn add_door(agent: &Agent) {
    agent.session().edit("running", &vault("<door><id>a</id></door>")).ok();
    let offer = json!({ "operations": [{ "path": "/vault:vault/door/open" }] });
    let mut guard = Socket::attach(agent, "guard", offer);

    std::thread::spawn(move || {
        while let Some(call) = guard.next().filter(|call| !call["id"].is_null()) {
            guard.answer(&call, json!({ "output": { "ticket": "SECRET" } }));
        }
    });
}

fn open_door(client: &http::Client, door: &str) -> u16 {
    let input = r#"{"vault:input":{"word":"SECRET"}}"#;
    client.request("POST", &format!("{DATA}/door={door}/open"), &[], input).status
}

#[test]
fn logins_denials_operations_files_and_killed_sessions_have_one_line_each() {
    let certificates = Certificates::new();
    let mut agent = start(&certificates.table("127.0.0.1:0"));
    let https = http::Client::at(&agent);
    add_door(&agent);

    let mut people = People::at(&agent);
    let action = vault("<door><id>a</id><open><word>SECRET</word></open></door>");
    let ann = people.session("ann");
    ann.request(&format!("<action xmlns='urn:ietf:params:xml:ns:yang:1'>{action}</action>"));
    ann.edit("running", &vault("<pin>SECRET</pin>")).fails_with("access-denied");
    let victim = ann.id;
    people.check(&format!(
        "boss lock{{target{{running}}}} => ok
         boss copy-config{{target{{url=file:///a}} source{{running}}}} => ok
         boss validate{{source{{url=file:///b}}}} => data-missing
         boss c:set-policy{{policy=majority}} => ok
         boss kill-session{{session-id={victim}}} => ok"
    ));
    drop(people);

    assert_eq!([open_door(&https, "a"), open_door(&https, "b")], [200, 404]);
    assert_eq!(https.user("nobody").get(DATA).status, 401);
    script(&agent, "request vault door a open word SECRET").ok();
    let call = json!({ "path": "/vault:vault/door[id='a']/open" });
    Socket::attach(&agent, "visitor", json!({})).request("call", call).unwrap();

    let log = agent.log();
    let listener = log.lines().find(|line| count(line, "listening for | TLS") > 0).unwrap();
    certificates.session(listener.rsplit('=').next().unwrap(), "boss").close();

    check(
        &mut agent,
        "authenticated user=ann source=127.0.0.1: | transport=ssh result=ok
         authenticated user=boss source=127.0.0.1: | transport=restconf result=ok
         authenticated user=boss source=127.0.0.1: | transport=tls | result=ok
         authenticated | source=local | transport=unix-cli result=ok
         authentication failed user=nobody source=127.0.0.1: | transport=restconf result=failed
         user=ann source=127.0.0.1 transport=ssh | operation=edit-config | result=access-denied
         user=ann source=127.0.0.1 transport=ssh | operation=action result=ok object=/vault:vault/door[id='a']/open
         user=boss source=127.0.0.1 transport=restconf | operation=action result=ok
         transport=restconf | operation=action result=data-missing | door[id='b']
         source=local transport=unix-cli | operation=action result=ok
         source=local transport=unix operation=action result=ok
         user=boss | operation=lock result=ok object=running
         user=boss | operation=copy-config result=ok object=file:///a from=running
         user=boss | operation=validate result=data-missing from=file:///b
         user=boss | operation=set-policy result=ok object=majority
         user=boss | operation=kill-session result=ok object=
         logged out user=ann source=127.0.0.1 transport=ssh | result=killed killed_by=
         logged out user=boss source=127.0.0.1 transport=tls | result=closed
         logged out | transport=unix-cli",
    );
}

#[test]
#[ignore = "slow"]
fn invalid_requests_and_confirmed_commits_are_told_apart() {
    let mut agent = start("trace-users = ['boss']");
    let https = http::Client::at(&agent);
    let invalid = vault("<pin>SECRET</pin><size>999</size>");

    let mut people = People::at(&agent);
    let boss = people.session("boss");
    boss.edit("running", &invalid).fails_with("invalid-value");
    boss.ok("<commit><confirmed/><persist>SECRET</persist></commit>");
    boss.ok("<commit><persist-id>SECRET</persist-id></commit>");
    people
        .ask("boss", "copy-config{target{running} source{url=file:///../x}}")
        .fails_with("invalid-value");
    people.ask("ann", "c:get-changes{revision=1}").fails_with("access-denied");
    drop(people);

    assert_eq!(https.request("PUT", DATA, &[], &invalid).status, 400);
    assert_eq!(
        https.user("").request("GET", DATA, &["Authorization: Bearer SECRET"], "").status,
        401
    );
    let edits = json!({ "edits": [{ "path": "/vault:vault/size", "value": 999 }] });
    Socket::attach(&agent, "editor", json!({})).request("edit", edits).unwrap_err();
    quorate(&agent, "cluster end-logins bob").result().unwrap();
    let mut client = gnmi::Client::at(&agent);
    assert_ne!(client.ask("set update /vault:vault/size 999"), "ok");
    await_line(&agent, "operation finished | transport=gnmi");

    check(
        &mut agent,
        "operation finished | operation=edit-config result=invalid-value object=/vault:vault/size
         request traced | operation=edit-config | reply=invalid-value | at /vault:vault/size
         operation finished | operation=PUT result=invalid-value object=/vault:vault/size
         request traced | operation=PUT | reply=invalid-value | at /vault:vault/size
         operation finished | transport=unix | operation=edit result=invalid-value
         operation finished | operation=copy-config result=invalid-value
         operation finished | operation=commit result=ok confirm_timeout_s=600
         request traced | operation=commit result=ok confirm_timeout_s=600
         operation finished | operation=commit result=ok confirms=true
         operation finished | operation=end-logins result=ok object=bob
         access denied user=ann | get-changes
         authentication failed | method=other",
    );
}

#[test]
fn a_commit_names_its_paths_without_secrets_however_large_it_is() {
    let mut agent = start("");
    let doors =
        |count| String::from_iter((0..count).map(|id| format!("<door><id>{id}</id></door>")));
    for content in [
        "<pin>SECRET</pin><code><id>SECRET</id></code>".to_owned(),
        "<door><id>a\nb</id></door>".to_owned(),
        doors(100),
        doors(3000) + "<label>SECRET</label><extra><a/></extra>",
    ] {
        agent.session().edit("running", &vault(&content)).ok();
    }

    check(
        &mut agent,
        r"revision=1 | paths=/vault:vault/pin /vault:vault/code[id='***']
          revision=2 | paths=/vault:vault/door[id='a\nb']
          revision=3 | paths=/vault:vault/door
          revision=4 | paths=/vault:vault/label /vault:vault/door /vault:vault/extra
          /vault:vault/door[",
    );
}

#[test]
fn only_trusted_proxies_name_the_client() {
    let mut agent = start("trusted-proxies = ['127.0.0.1', '198.51.100.0/24']");
    let mut expected = vec!["authenticated user=boss source=192.0.2.1 method".to_owned()];
    for (proxy, header, source) in [
        ("127.0.0.1", "192.0.2.1", "192.0.2.1"),
        ("127.0.0.1", "192.0.2.9, 192.0.2.2:80,198.51.100.7", "192.0.2.2"),
        ("127.0.0.1", "[2001:db8::1]:80", "2001:db8::1"),
        ("127.0.0.1", "192.0.2.9, unknown", "127.0.0.1"),
        ("127.0.0.2", "192.0.2.9", "127.0.0.2"),
    ] {
        let client = http::Client::at(&agent).with(&["--interface", proxy]);
        let header = format!("X-Forwarded-For: {header}");
        client.request("PUT", DATA, &[&header], &vault(&format!("<label>{source}</label>")));
        expected.push(format!("change committed user=boss source={source} transport"));
    }
    check(&mut agent, &expected.join("\n"));
}

#[test]
#[ignore = "slow"]
fn a_trace_begins_at_a_reload_and_masks_secrets() {
    let mut agent = start("");
    let https = http::Client::at(&agent);
    add_door(&agent);
    let mut people = People::at(&agent);
    people.session("boss").read("running");

    let file = agent.path("quorate.toml");
    let users = format!("[audit]\ntrace-users = ['boss', '{}']", account());
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("[audit]", &users)).unwrap();
    agent.signal(Signal::HUP);
    await_line(&agent, "read the users");

    people.session("ann").read("running");
    let boss = people.session("boss");
    let secrets = "<pin>SECRET</pin><code><id>SECRET</id></code><extra><a>SECRET</a></extra>";
    boss.edit("running", &vault(&format!("<label>one</label>{secrets}"))).ok();
    boss.read("running");
    boss.request("<SECRET/>");
    boss.edit("candidate", &vault(&format!("<label>{}</label>", "ü".repeat(9000)))).ok();
    drop(people);

    assert_eq!(https.get(&format!("{DATA}/code=SECRET")).status, 200);
    assert_eq!(https.request("POST", DATA, &[], r#"{"vault:code":[{"id":"SECRET"}]}"#).status, 409);
    assert_eq!(open_door(&https, "a"), 200);
    script(&agent, "configure; set vault pin SECRET2; commit").ok();
    let mut client = gnmi::Client::at(&agent);
    client.check("set update /vault:vault/pin SECRET3\nget /vault:vault/pin => ~SECRET3~");
    await_line(&agent, "transport=gnmi | request=vault | pin=***");
    await_line(&agent, "transport=gnmi | request=/vault:vault/pin reply=vault { pin=*** }");

    check(
        &mut agent,
        "transport=ssh | result=ok object=running request=vault { label='one' pin=*** code { id=*** } extra=*** }
         transport=ssh | operation=get-config
         transport=ssh | request=/ reply= | label='one' pin=*** code { id=*** } door { id='a' }
         request traced | transport=ssh | operation=message
         object=candidate | ü... reply=
         transport=restconf | request=/vault:vault/code[id='***']
         transport=restconf | code(create) | reply=data-exists at /vault:vault/code[id='***']
         operation=action | request=word=*** reply=ticket=***
         transport=unix-cli | operation=edit-config | pin",
    );
}

/// Each line is longer than the piece that a pipe takes without waiting.
#[test]
fn a_traced_user_goes_on_while_nobody_reads_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let pipe = directory.path().join("log");
    let redirect = format!("mkfifo {pipe:?}; exec \"$@\" 2<>{pipe:?}");
    let agent = Agent::start_with(Settings {
        file: format!("[audit]\ntrace-users = ['{}']\n", account()),
        runner: ["sh", "-c", &redirect, "sh"].map(str::to_owned).to_vec(),
        modules: Some(vec!["shop".to_owned()]),
        ..Settings::default()
    });

    let mut session = agent.session();
    let name = "n".repeat(20_000);
    session.edit("running", &format!("<shop xmlns='urn:shop'><name>{name}</name></shop>")).ok();
    for _ in 0..10 {
        assert!(session.read("running").contains(&name));
    }
}

#[test]
fn a_trace_masks_join_tokens() {
    let file = format!("[audit]\ntrace-users = ['{}']\n", account());
    let cluster = Cluster::start_like(1, &Settings { file, ..Settings::default() });
    let agent = &cluster.nodes[0].agent;

    let output = script(agent, "request create-join-token").ok();
    let token = output.split_whitespace().max_by_key(|word| word.len()).unwrap();
    await_line(agent, "operation=create-join-token | token=***");
    assert!(!agent.log().contains(token.trim_matches([';', '"'])));
}

#[test]
#[ignore = "slow"]
fn restconf_and_gnmi_count_in_the_metrics() {
    let agent = start("");
    let https = http::Client::at(&agent);
    let statuses = ["/restconf", "/restconf/none", "/"].map(|path| https.get(path).status);
    assert_eq!(statuses, [200, 404, 200]);

    let mut client = gnmi::Client::at(&agent);
    client.check("set update /vault:vault/label a");
    assert_ne!(client.ask("set update /vault:vault/none a"), "ok");

    let transports = ["restconf", "gnmi"];
    for (name, each) in [("requests_total", 2), ("request_errors_total", 1)] {
        assert_eq!(metric(&agent, &format!("quorate_{name}")), each * transports.len());
        for transport in &transports {
            assert_eq!(
                metric(&agent, &format!("quorate_http_{name}{{transport={transport}}}")),
                each
            );
        }
    }
}

#[test]
fn wrong_settings_are_named() {
    for (setting, reason) in [
        ("syslog = ['localhost']", "begin with udp://"),
        ("syslog = ['tcp://localhost:0']", "is not HOST:PORT"),
        ("syslog = ['tls://localhost']", "TLS needs authorities"),
        ("syslog = ['tls://localhost']\nauthorities = 'absent'", "absent of [audit]"),
        ("facility = 'local8'", "audit.facility"),
        ("trusted-proxies = ['192.0.2.0/33']", "audit.trusted-proxies"),
    ] {
        let settings = Settings { file: format!("[audit]\n{setting}"), ..Settings::default() };
        let log = Agent::try_start(settings).err().expect(setting).log;
        assert!(log.contains(reason), "{log}");
    }
}
