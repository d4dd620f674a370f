//! Secrets are hidden, and passwords are checked and hashed. `support/access.rs` explains the scripts.

use crate::gnmi;
use crate::private_candidates::private;
use crate::shell::{quorate, script};
use crate::support::access::{People, operation, xml};
use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh, root};
use crate::support::alarms::await_alarm;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::http;
use crate::support::push::{Subscriber, content, terms};
use crate::support::socket::Socket;
use crate::support::ssh::Client;
use serde_json::json;
use std::fs;
use std::net::Ipv4Addr;

const PHRASE: &str = "/openconfig-system:console/phrase";
const SECRET_PATHS: &str = "secret-paths = ['/openconfig-system:server/config/by-setting',
    '/openconfig-system:server/config/pin', '/openconfig-system:server-lost/by-setting', '/quorate-test-access:box/pair']\n";

fn settings() -> Settings {
    let models = root().join("netconf-tests/secrets");
    let tables = "[datastores]\nurl-dir = 'files'\n[logins]\npassword-length-min = 8\nopenconfig-users = true\n";
    Settings {
        file: format!("yang-dirs = [{models:?}]\n{SECRET_PATHS}{}{tables}", http::settings().file),
        modules: Some(
            ["openconfig-system", "quorate-test-access", "ietf-system"].map(str::to_owned).to_vec(),
        ),
        arguments: vec![
            format!("--yang-dir={}", models.display()),
            "--feature=ietf-system:*".to_owned(),
        ],
        ssh: Ssh::On,
        ..Settings::default()
    }
}

fn openconfig_user(name: &str, config: &str) -> String {
    let user = format!("user{{username={name} config{{{config}}}}}");
    xml(&"b:system{aaa{authentication{users{USER}}}}".replace("USER", &user))
}

fn stored_phrase(agent: &Agent) -> String {
    let reply = agent.session().request(&operation("read /b:console"));
    reply.data().child("console").child("phrase").text.clone()
}

#[test]
fn secrets_need_a_rule_to_be_read_and_none_to_be_written() {
    let agent = Agent::start_with(settings());
    let server = "b:server{config{host=h secret-key=MARKER by-type=MARKER by-setting=MARKER}}";
    let mut people = People::at(&agent);
    people.check(&format!(
        "data {server} b:console{{phrase={PASSWORD_HASH} digits=1234 needs-password=true}} box{{name=n pair{{x=1 y=2}}}}
         with permit read /b:server; write-default=permit
         guest read /b:server => b:server{{config{{host=h}}}}
         guest read /b:server/b:config[b:secret-key='MARKER'] => nothing
         guest read /b:console => b:console{{needs-password=true}}
         guest read /a:box => box{{name=n}}
         ann read /b:server => {server}
         root read /b:console/b:digits => b:console{{digits=1234}}
         guest stage b:server{{config{{host=other by-type=MARKERS}}}} => ok"
    ));

    let reply = people.ask("root", "edit b:server{config{by-type=MARKER1}}");
    assert!(reply.fails_with("invalid-value").message.starts_with("the value does not match"));
    let reply = people.ask("root", "edit b:server{config{pin=47110}}");
    assert_eq!(reply.fails_with("invalid-value").message, "the value is out of range");

    let compare = "<compare xmlns='urn:ietf:params:xml:ns:yang:ietf-nmda-compare' xmlns:ds='urn:ietf:params:xml:ns:yang:ietf-datastores'>\
        <source>ds:running</source><target>ds:candidate</target></compare>";
    let difference = people.session("guest").request(compare).raw;
    assert!(difference.contains(">other<") && !difference.contains("MARKER"), "{difference}");
}

#[test]
fn state_and_events_hide_the_same_secrets() {
    let agent = Agent::start_with(settings());
    let path = "/openconfig-system:server/state";
    let values = json!({ "host": "h", "secret-key": "A", "by-type": "B", "by-setting": "C" });
    let mut device = Socket::attach(&agent, "device", json!({ "states": [path] }));
    device.request("state", json!({ "edits": [{ "path": path, "value": values }] })).unwrap();
    People::at(&agent).check(
        "guest get /b:server => b:server{state{host=h}}
         boss get /b:server => b:server{state{host=h secret-key=A by-type=B by-setting=C}}",
    );

    let mut guest = Subscriber::login(&agent, "guest");
    guest.establish("stream=NETCONF stream-xpath-filter=/*[local-name()='server-lost']");
    let event = json!({ "event": { "openconfig-system:server-lost": values } });
    device.request("notify", event).unwrap();
    guest.gets("server-lost{host=h}");
}

/// Sets `PHRASE`, and returns the answer.
fn set_phrase(agent: &Agent, way: &str, value: &str) -> String {
    let data = format!("b:console{{phrase={value}}}");
    let netconf = |request: &str| agent.session().request(&operation(request)).raw;
    fs::write(agent.path("files/new"), xml(&data)).unwrap();

    match way {
        "edit" => netconf(&format!("edit {data}")),
        "candidate" => netconf(&format!("stage {data}")) + &netconf("commit"),
        "url" => netconf("edit-config{target{running} url=file:///new}"),
        "import" => format!("{:?}", quorate(agent, "import --merge files/new")),
        "shell" => format!(
            "{:?}",
            script(agent, &format!("configure; set console phrase {value}; commit"))
        ),
        "restconf" => {
            let body = json!({ "openconfig-system:phrase": value }).to_string();
            http::Client::at(agent)
                .request("PUT", &format!("/restconf/data{PHRASE}"), &[], &body)
                .body
        }
        "gnmi" => gnmi::Client::at(agent).ask(&format!("set update {PHRASE} {value}")),
        "application" => {
            let edits = json!({ "edits": [{ "path": PHRASE, "value": value }] });
            format!("{:?}", Socket::attach(agent, value, json!({})).request("edit", edits))
        }
        _ => panic!("{way}"),
    }
}

#[test]
#[ignore = "slow"]
fn every_way_to_write_checks_and_hashes_a_password() {
    let agent = Agent::start_with(settings());
    let ways = ["edit", "candidate", "url", "import", "shell", "restconf", "application", "gnmi"];

    let mut hashes = Vec::new();
    for way in ways {
        let refusal = set_phrase(&agent, way, "sesame7");
        assert!(refusal.contains("at least 8 characters"), "{way}: {refusal}");

        let answer = set_phrase(&agent, way, &format!("sesame-{way}"));
        let hash = stored_phrase(&agent);
        assert!(hash.starts_with("$6$") && !hashes.contains(&hash), "{way}: {hash} {answer}");
        hashes.push(hash);
    }

    People::at(&agent).check(
        "root edit login{password=$0$äääääää} => invalid-value
         root edit login{password=$0$12345678} => ok
         root edit b:console{phrase@delete=x} => ok",
    );
}

#[test]
#[ignore = "slow"]
fn a_hash_and_an_unchanged_password_stay_as_they_are() {
    let agent = Agent::start_with(settings());
    let bcrypt = format!("$2y$10${}", "x".repeat(53));
    for (value, stays) in [("$6$no$hash", false), (&bcrypt, true), (PASSWORD_HASH, true)] {
        set_phrase(&agent, "edit", value);
        assert_eq!(stored_phrase(&agent) == value, stays, "{value}");
    }

    fs::write(agent.path("export.xml"), quorate(&agent, "export").ok()).unwrap();
    quorate(&agent, "import export.xml").result().unwrap();
    let same = xml("b:console{phrase=SAME}").replace("SAME", PASSWORD);
    agent.session().edit("running", &same).ok();
    assert_eq!(stored_phrase(&agent), PASSWORD_HASH);

    // A writer who may not read the hash does not learn that the guess was right.
    let mut people = People::at(&agent);
    people.ask("root", "edit n:nacm{write-default=permit}").ok();
    people.session("guest").edit("running", &same).ok();
    assert_ne!(stored_phrase(&agent), PASSWORD_HASH);
}

/// The log has the digest of a request with an idempotency key. Equal digests show that it omits the password.
#[test]
#[ignore = "slow"]
fn the_digest_of_a_request_does_not_depend_on_its_password() {
    let agent = Agent::start_with(settings());
    let mut session = agent.session();
    let mut application = Socket::attach(&agent, "editor", json!({}));
    for value in ["first-password", "second-password"] {
        let edit = operation(&format!("edit b:console{{phrase={value}-1}}"));
        let id = session.send_with("xmlns:q='urn:quorate:cluster' q:transaction-id='1'", &edit);
        session.reply_to(&id).ok();

        let body = json!({ "openconfig-system:phrase": format!("{value}-2") }).to_string();
        let path = format!("/restconf/data{PHRASE}");
        let response =
            http::Client::at(&agent).request("PUT", &path, &["Quorate-Transaction: 2"], &body);
        assert!(response.status < 300, "{}", response.body);

        let edits = json!([{ "path": PHRASE, "value": value }]);
        application.request("edit", json!({ "edits": edits, "transaction": "3" })).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn a_password_that_the_file_overrides_is_refused_unless_it_is_unchanged() {
    let system = |name: &str, password: &str| {
        format!(
            "<system xmlns='urn:ietf:params:xml:ns:yang:ietf-system'><authentication><user>\
             <name>{name}</name><password>{password}</password></user></authentication></system>"
        )
    };
    let openconfig = |leaf: &str| openconfig_user("bob", leaf);
    let initial = system("ann", "$0$from-the-start") + &openconfig("password=from-the-start");
    let mut agent = Agent::stopped(settings());
    fs::write(agent.path("initial.xml"), &initial).unwrap();
    agent.add_arguments(&["--initial-config", agent.path("initial.xml").to_str().unwrap()]);
    agent.run();

    let mut people = People::at(&agent);
    for edit in [
        system("ann", "$0$another-one"),
        system("boss", PASSWORD_HASH),
        openconfig("password=another-one"),
        openconfig(&format!("password-hashed={PASSWORD_HASH}")),
    ] {
        let error = people.session("boss").edit("candidate", &edit).fails_with("invalid-value");
        assert!(error.message.contains("configuration file"), "{edit}: {error}");
        people.session("guest").edit("running", &edit).fails_with("access-denied");
    }

    let export = quorate(&agent, "export").ok();
    assert_eq!(export.matches("$6$").count(), 2, "{export}");
    fs::write(agent.path("export.xml"), export).unwrap();
    quorate(&agent, "import export.xml").result().unwrap();
    for edit in [initial, system("other", PASSWORD_HASH), openconfig("password@delete")] {
        people.session("boss").edit("running", &edit).ok();
    }
}

#[test]
fn a_new_password_of_openconfig_replaces_that_in_the_other_leaf() {
    let agent = Agent::start_with(settings());
    let mut session = agent.session();
    for leaf in ["password", "password-hashed", "password"] {
        let user = openconfig_user("olga", &format!("{leaf}={PASSWORD_HASH}"));
        session.edit("running", &user).ok();
        session.holds("running", &user);
    }
}

#[test]
fn credentials_of_openconfig_with_which_nobody_could_log_in_are_refused() {
    let agent = Agent::start_with(settings());
    let mut session = agent.session();
    for config in [
        "password=",
        "password=$1$salt$uXdHrfCd.CnHQasvSgrAO0",
        &format!("password=$2b$10${}", "x".repeat(53)),
        "password-hashed=$0$long-enough",
        "password-hashed=long-enough",
        "ssh-key=garbage",
    ] {
        let reply = session.edit("running", &openconfig_user("olga", config));
        assert!(reply.raw.contains("nobody could log in"), "{config}: {}", reply.raw);
    }

    let system = "<system xmlns='urn:ietf:params:xml:ns:yang:ietf-system' xmlns:nc='urn:ietf:params:xml:ns:netconf:base:1.0'>\
        <authentication><user nc:operation='create'><name>olga</name></user></authentication></system>";
    let user = openconfig_user("olga", "password=long-enough");
    session.edit("running", system).ok();
    assert!(
        session.edit("running", &user).error().message.contains("ietf-system has the same user")
    );
    session.edit("running", &(system.replace("create", "delete") + &user)).ok();
}

#[test]
#[ignore = "slow"]
fn clear_text_in_the_startup_of_an_earlier_version_is_no_unsaved_change() {
    let file = settings().file.replace("[datastores]", "[datastores]\nstartup = true");
    let mut agent = Agent::start_with(Settings { file, ..settings() });
    assert!(agent.terminate().success());
    fs::write(agent.path("data/startup.xml"), xml("b:console{phrase=sesame}")).unwrap();

    agent.run();
    assert_eq!(stored_phrase(&agent), "sesame");
    People::at(&agent).check("guest read /b:console => nothing");
    eventually("a warning", || agent.log().find("running has passwords in clear text"));
}

#[test]
#[ignore = "slow"]
fn members_with_other_secret_paths_raise_an_alarm() {
    let mut cluster = Cluster::start(2);
    let other = &mut cluster.nodes[1].agent;
    other.settings().file.insert_str(0, "secret-paths = ['/quorate-test:top/name']\n");
    other.crash();

    let text = "major node-1: node-1 has other settings than this node: secret-paths (*\nMake them equal, *";
    await_alarm(&cluster.nodes[0].agent, "settings-differ", text);
}

#[test]
#[ignore = "slow"]
fn errors_about_a_file_have_no_hidden_data() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.reset("deny * /a:box/a:item; permit * /", "");

    let mut client = Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST);
    assert!(client.password("bob", PASSWORD));
    people.set_session("bob", private(client.netconf()));

    for data in ["box{item{id=MARKER x=1}}", "box{item{id=MARKER unknown=1}}"] {
        fs::write(agent.path("files/f"), xml(data)).unwrap();
        for request in [
            "edit-config{target{running} url=file:///f}",
            "edit-config{target{candidate} url=file:///f}",
            "copy-config{target{running} source{url=file:///f}}",
            "validate{source{url=file:///f}}",
        ] {
            for user in ["ann", "bob"] {
                let reply = people.ask(user, request);
                assert!(!reply.is_ok() || request.starts_with("validate"), "{user} {request}");
                assert!(!reply.raw.contains("MARKER"), "{user} {request}: {}", reply.raw);
            }
        }
    }
    assert!(people.ask("root", "validate{source{url=file:///f}}").raw.contains("MARKER"));
}

#[test]
#[ignore = "slow"]
fn the_list_of_subscriptions_has_no_hidden_keys() {
    let agent = Agent::start_with(settings());
    let mut gnmi = gnmi::Client::at(&agent);
    People::at(&agent).reset("deny read /a:box/a:item; for staff admin; permit * /", "");
    let mut owner = Subscriber::at(&agent);
    for filter in ["/a:box/a:item[a:id='MARKER']", "a:box{item{x=MARKER}}"] {
        owner.establish(&terms("running", filter, "on-change{sync-on-start=false}"));
    }
    owner.establish("stream=NETCONF stream-xpath-filter=/a:box/a:item[a:id='MARKER']");
    gnmi.check("subscribe on_change /box/item[id=MARKER] => sync");

    for (user, filters) in [("guest", 0), ("ann", 0), ("boss", 3)] {
        let listed =
            content(&Subscriber::login(&agent, user).read("operational", "sn:subscriptions"));
        assert!(listed.contains("state=active"), "{user}: {listed}");
        assert_eq!(listed.matches("MARKER").count(), filters, "{user}: {listed}");
    }
}

#[test]
#[ignore = "slow"]
fn readable_secrets_and_wrong_paths_are_reported() {
    let mut agent = Agent::stopped(settings());
    agent.settings().file = settings().file.replace("box/pair", "box/typo");
    agent.run();
    agent.await_log("box/typo\" hides nothing");

    let check = |paths: &str| {
        let file = settings().file.replace(SECRET_PATHS, &format!("secret-paths = [{paths}]\n"));
        fs::write(agent.path("check.toml"), file).unwrap();
        quorate(&agent, "models check --config check.toml")
    };
    let output = check("").ok();
    for part in [
        "secret: /openconfig-system:console/apiToken: ",
        "warning: /openconfig-system:console/digits is stored in clear text",
        "ignored extensions: 0, readable secrets: 1\n",
    ] {
        assert!(output.contains(part), "{part}: {output}");
    }
    assert!(!check("'/openconfig-system:console'").ok().contains("secret"));
    assert!(check("'/openconfig-system:typo'").ok().contains("warning: secret-paths: "));
}
