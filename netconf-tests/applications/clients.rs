//! Tests of the libraries and examples in `tools/clients`, and of the device in `tools/device`.
//!
//! Programs in C run under AddressSanitizer and UndefinedBehaviorSanitizer.

#[allow(clippy::print_stdout, reason = "the tests read its output")]
mod card;
mod convergence;
#[allow(clippy::print_stdout, reason = "the tests read its output")]
mod driver;
mod examples;
mod files;
mod panel;
#[allow(clippy::print_stdout, reason = "the tests read its output")]
mod probe;
pub(crate) mod program;
mod progress;
mod retries;
mod rust;
mod scripted;
#[allow(clippy::print_stdout, reason = "the tests read its output")]
mod slow;
mod successors;
mod upgrades;
#[allow(clippy::print_stdout, reason = "the tests read its output")]
mod whole;

#[path = "../../tools/clients/rust/main.rs"]
mod rust_example;

use super::device::{get, has, xml};
use super::logins;
use crate::support::agent::{Agent, Settings};
use crate::support::events::ALL;
use crate::support::eventually;
use crate::support::routes::routes;
use crate::support::session::{Session, edit_config};
use crate::support::socket::{Socket, await_listed};
use program::{Language, Program, RUST_PROGRAM};
use serde_json::json;

const PORTS: &str = r#"<get><filter><ports xmlns="urn:bench:device"/></filter></get>"#;
const HEALTH: &str = r#"<get><filter><health xmlns="urn:bench:device"/></filter></get>"#;

/// Starts an agent that rejects changes of routes until the probe votes.
fn agent() -> Agent {
    Agent::start_with(Settings {
        file: "[[applications.required]]\nname = 'probe'\npaths = ['/bench-routes:routes']\n"
            .to_owned(),
        modules: Some(
            ["bench-routes", "bench-device", "quorate-test-access"].map(str::to_owned).to_vec(),
        ),
        ..Settings::default()
    })
}

fn route(description: &str) -> String {
    routes([1]).replace("</route>", &format!("<description>{description}</description></route>"))
}

/// Makes the first change that a required application accepts.
#[track_caller]
fn edit_when_voting(session: &mut Session, config: &str) {
    eventually("a voter", || session.edit("running", config).is_ok().then_some(()));
}

fn check_features(language: Language) {
    let mut agent = agent();
    let probe = Program::start(language.probe(), &agent.path("applications.sock"));
    let mut session = agent.session();
    edit_when_voting(&mut session, &route("é\"\\😀"));
    probe.prints(&["whole", "prepare 0000001 - é\"\\😀", "commit 0000001 - é\"\\😀"]);
    assert!(session.edit("running", &route("invalid")).error().message.ends_with("invalid"));
    // A refusal that repeats a long value must not cost the application its connection.
    assert!(session.edit("running", &route(&"x".repeat(5 << 20))).error().message.ends_with("xx"));
    let refusal = session.edit("running", &route("refuse")).error();
    assert!(refusal.message.ends_with("no \"room\""), "{refusal:?}");
    assert_eq!(refusal.app_tag.as_deref(), Some("full"));
    assert!(refusal.path.is_some_and(|path| path.contains("0000001")));

    let hostname = r#"<system xmlns="urn:bench:device"><hostname>new</hostname></system>"#;
    session.edit("running", &(route("look") + hostname)).ok();
    probe.prints(&["sees new", "prepare 0000001 é\"\\😀 look", "commit 0000001 é\"\\😀 look"]);
    probe.prints(&["hostname new"]);
    let failed = session.edit("running", &route("fail"));
    assert!(failed.raw.contains(r#"applied="false""#), "{}", failed.raw);
    probe.prints(&["prepare 0000001 look fail"]);

    // The operation edits, and reads from the provider of its own application.
    let rename = r#"<rename xmlns="urn:bench:device"><hostname>own</hostname></rename>"#;
    let output = session.request(rename).raw;
    assert!(output.contains(">own<") && output.contains(">port0<"), "{output}");
    probe.prints(&["hostname own", "commit 0000001 look fail"]);
    // Only a repair shows that the items are applied, too.
    probe.prints(&["hostname own", "whole"]);
    let events = agent.session().replay(&format!("<filter><box/></filter>{ALL}"));
    assert_eq!(events[0].text(), "box{item{id=renamed changed}}");
    let refusal = session.request(r#"<rename xmlns="urn:bench:device"/>"#).error();
    assert_eq!(refusal.tag, "invalid-value");
    assert_eq!(session.request(PORTS).raw.matches(">18446744073709551615<").count(), 2);

    agent.crash();
    probe.prints(&["hostname own", "whole"]);
    let mut session = agent.session();
    eventually("pushed state", || session.request(HEALTH).raw.contains(">good<").then_some(()));

    // Neither bytes that are no text nor the details of two failures end the connection.
    let broken = routes([2, 3]).replace("</route>", "<description>broken</description></route>");
    edit_when_voting(&mut session, &broken);
    probe.prints(&["prepare 0000002 - broken", "prepare 0000003 - broken"]);
    session.edit("running", &route("last")).ok();
    probe.prints(&["prepare 0000001 fail last", "commit 0000001 fail last"]);
}

#[test]
#[ignore = "slow"]
fn the_python_library_votes_applies_provides_and_calls() {
    check_features(Language::Python);
}

#[test]
#[ignore = "slow"]
fn the_c_library_votes_applies_provides_and_calls() {
    check_features(Language::C);
}

/// The programs in Rust are processes that run this test again, so that they need no build.
#[test]
#[ignore = "slow"]
fn the_rust_library_votes_applies_provides_and_calls() {
    match std::env::var(RUST_PROGRAM).as_deref() {
        Ok("probe") => probe::application().run().unwrap(),
        Ok("card") => card::application().run().unwrap(),
        Ok("whole") => whole::application().run().unwrap(),
        Ok("slow") => slow::application().run().unwrap(),
        Ok("driver") => driver::main(),
        Ok(_) => rust_example::main().unwrap(),
        Err(_) => check_features(Language::Rust),
    }
}

#[test]
#[ignore = "slow"]
fn the_libraries_follow_whole_changes_and_take_xml() {
    for language in Language::ALL {
        let mut agent = super::device::agent();
        let program = Program::start(language.whole(), &agent.path("applications.sock"));
        program.prints(&["commit 0"]);
        await_listed(&agent, "whole", "presence", "present".into());

        // This change comes in several parts.
        let mut session = agent.session();
        let ports: String =
            (0..3000).map(|name| format!("port{{name=p{name} speed=100}} ")).collect();
        session.edit("running", &xml(&format!("ports{{{ports} port{{name=slow}}}}"))).ok();
        program.prints(&["prepare 3000", "commit 3000"]);
        has(&get(&mut session, "health"), "health{load=3}", None);

        let refusal = session.edit("running", &xml("ports{port{name=a speed=13}}")).error();
        assert!(refusal.message.ends_with("unlucky"), "{refusal:?}");
        program.prints(&["prepare 0"]);
        if matches!(language, Language::C) {
            let failure = session.edit("running", &xml("ports{port{name=a speed=7}}")).error();
            assert!(
                failure.message.contains("port/sped, which the models do not have"),
                "{failure:?}"
            );
        }

        let params =
            json!({ "phases": ["prepare"], "priority": 9, "subscriptions": [{ "path": "/" }] });
        let mut later = Socket::attach(&agent, "later", params);
        later.expect("voting");
        session.send(&edit_config("running", "", &xml("ports{port{name=a speed=100}}")));
        let prepare = later.expect("prepare");
        later.fail(&prepare, json!({ "code": 1, "message": "no" }));
        program.prints(&["prepare 1", "abort 1"]);

        // The first request on an idle connection succeeds, too.
        agent.crash();
        program.prints(&["commit 3000"]);
    }
}

#[test]
#[ignore = "slow"]
fn the_libraries_own_an_entry_amend_check_logins_and_listen() {
    for language in Language::ALL {
        let agent = logins::agent();
        let card = Program::start(language.card(), &agent.path("applications.sock"));
        await_listed(&agent, "users", "presence", "present".into());
        assert!(logins::session(&agent, "olga", "wrong").is_none());
        let mut session = logins::session(&agent, "olga", "secret").unwrap();
        session.edit("running", &xml("ports{port{name=b speed=13}}")).ok();
        session.edit("running", &xml("ports{port{name=a speed=13}}")).fails_with("invalid-value");
        session.edit("running", &xml("ports{port{name=a speed=100}}")).ok();
        has(
            &get(&mut session, "ports"),
            "ports{port{name=a speed=100 mtu=100 counters{in=7}}}",
            None,
        );
        eventually("the replicated state", || {
            get(&mut session, "health").raw.find("<load>5</load>")
        });
        session.close();
        card.prints_sometime("ended olga");
    }
}

#[test]
#[ignore = "slow"]
fn an_application_that_the_agent_refuses_ends_with_the_reason() {
    let agent = Agent::start();
    for command in [Language::Python.probe(), Language::C.probe(), Language::C.example()] {
        let reason = Program::start(command, &agent.path("applications.sock")).failure();
        assert!(reason.contains("the agent refused") && reason.lines().count() == 1, "{reason}");
    }
}

/// Sends damaged sessions to the library. Undamaged lines in them must reach the callbacks.
fn check_damaged_input(sessions: u32) {
    let directory = tempfile::tempdir().unwrap();
    let mut command = Language::C.probe();
    command.arg(sessions.to_string()).env("QUORATE_SOCKET", directory.path().join("socket"));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("commit 2 - 😀") && printed.contains("abort 3 - é"));
}

#[test]
#[ignore = "slow"]
fn the_c_library_survives_damaged_input() {
    check_damaged_input(1000);
}

#[test]
#[ignore = "it takes a minute: `tools/check --long` runs it"]
fn the_c_library_survives_much_damaged_input() {
    check_damaged_input(300_000);
}

#[test]
#[ignore = "it takes half a minute: `tools/check --long` runs it"]
fn large_lists_need_little_memory() {
    const ENTRIES: u32 = 100_000;
    // The whole answer of the provider has 7 MB, and the whole content has 13 MB.
    const PROVIDER_KIB_MAX: u64 = 3 * 1024;
    const REMEMBERED_ENTRY_BYTES_MAX: u64 = 500;
    for language in Language::ALL {
        let mut agent = agent();
        let mut command = language.probe();
        // Otherwise the sanitizer keeps freed memory.
        command.env("ASAN_OPTIONS", "quarantine_size_mb=0:thread_local_quarantine_size_kb=0");
        command.env("ROWS", ENTRIES.to_string());
        let probe = Program::start(command, &agent.path("applications.sock"));
        probe.prints(&["whole"]);
        let (mut session, idle_kib) = (agent.session(), probe.peak_kib());
        assert_eq!(session.request(PORTS).raw.matches("<port>").count(), ENTRIES as usize);
        let grown_kib = probe.peak_kib() - idle_kib;
        assert!(grown_kib < PROVIDER_KIB_MAX, "{language:?} provides with {grown_kib} KiB");
        drop(probe);

        agent.settings().file.clear();
        agent.crash();
        agent.session().edit("running", &routes(0..ENTRIES)).ok();
        let mut command = language.probe();
        command.env("ASAN_OPTIONS", "quarantine_size_mb=0:thread_local_quarantine_size_kb=0");
        let probe = Program::start(command, &agent.path("applications.sock"));
        (0..ENTRIES).for_each(|id| probe.prints(&[&format!("commit {id:07} - ")]));
        probe.prints(&["whole"]);
        agent.crash();
        probe.prints(&["whole"]);
        let bytes = (probe.peak_kib() - idle_kib) * 1024 / u64::from(ENTRIES);
        eprintln!("{language:?}: {grown_kib} KiB to provide, {bytes} bytes for each entry");
        assert!(bytes < REMEMBERED_ENTRY_BYTES_MAX, "{language:?} needs {bytes} bytes an entry");
    }
}
