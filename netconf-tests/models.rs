//! Valid YANG modules that an unmodified libyang refuses, or that make it crash
//! (`src/model/yang/libyang/rewrite/module_text.rs`). The submodules test what other modules mean.

mod anydata;
mod checking;
mod compiled;
mod confd;
mod migration;
mod mounts;
mod previous;
mod sets;
mod statements;
mod stored_values;
mod unions;
mod values;

use crate::support::access;
use crate::support::agent::{Agent, NotStarted, Settings, root};
use crate::support::reply::Reply;
use crate::support::session::{Session, get_config};

const FORMS: &str = "quorate-test-forms";

fn agent(modules: &[&str]) -> Agent {
    let modules = Some(modules.iter().map(|&module| module.to_owned()).collect());
    Agent::start_with(Settings { modules, ..Settings::default() })
}

/// Starts an agent with these files of modules, and with the users of `access`.
fn start(files: &[(&str, &[u8])]) -> Result<Agent, NotStarted> {
    let names = files.iter().map(|(name, _)| (*name).to_owned()).filter(|it| !it.contains('@'));
    let mut agent =
        Agent::stopped(Settings { modules: Some(names.collect()), ..access::settings() });
    for (name, bytes) in files {
        std::fs::write(agent.path(&format!("{name}.yang")), bytes).unwrap();
    }
    agent.add_arguments(&["--yang-dir", agent.path("").to_str().unwrap()]);
    agent.try_run().map(|()| agent)
}

fn serve(texts: &[(&str, &str)]) -> Agent {
    start(&texts.iter().map(|(name, text)| (*name, text.as_bytes())).collect::<Vec<_>>()).unwrap()
}

fn module(name: &str, body: &str) -> String {
    format!("module {name} {{ yang-version 1.1; namespace urn:{name}; prefix {name}; {body} }}")
}

/// Starts an agent whose container `c` has these statements.
fn with_content(statements: &str) -> Agent {
    serve(&[("m", &module("m", &format!("container c {{ {statements} }}")))])
}

fn c(content: &str) -> String {
    format!(
        "<c xmlns='urn:m' xmlns:m='urn:m' xmlns:nc='urn:ietf:params:xml:ns:netconf:base:1.0'>{content}</c>"
    )
}

fn edit(agent: &Agent, content: &str) -> Reply {
    agent.session().edit("running", &c(content))
}

#[track_caller]
fn refused(agent: &Agent, content: &str, reason: &str) {
    let message = edit(agent, content).error().message;
    assert!(message.contains(reason), "{content}: {message}");
}

fn read(agent: &Agent, filter: &str) -> String {
    agent.session().request(&get_config("running", &c(filter))).raw
}

/// Returns the text of a module or submodule from get-schema.
fn schema_text(session: &mut Session, name: &str) -> String {
    let request = format!(
        "<get-schema xmlns=\"urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring\"><identifier>{name}</identifier></get-schema>"
    );
    let reply = session.request(&request);
    reply.element.find("data").unwrap_or_else(|| panic!("{}", reply.raw)).text.clone()
}

/// Two modules add cases to a top-level choice of a third module. The order of the names must not
/// matter.
#[test]
fn valid_modules_of_every_form_are_served() {
    let agent = agent(&["quorate-test-forms-a", "quorate-test-forms-b"]);
    let mut session = agent.session();
    let data = "<uses-inner xmlns=\"urn:quorate:test:forms\"><secret>x</secret></uses-inner>\
                <entry xmlns=\"urn:quorate:test:forms\"><name>e</name></entry>\
                <number-a xmlns=\"urn:quorate:test:forms:a\">12</number-a>";
    session.edit("running", data).ok();
    session.holds("running", data);
    // In YANG 1, a backslash before any other character has no special meaning.
    let word = "<number-a xmlns=\"urn:quorate:test:forms:a\">d</number-a>";
    session.edit("running", word).fails_with("invalid-value");
    // Both cases belong to the same choice.
    let other = "<number-b xmlns=\"urn:quorate:test:forms:b\">34</number-b>";
    session.edit("running", other).ok();
    let reply = session.request("<get-config><source><running/></source></get-config>");
    assert!(!reply.raw.contains("number-a"), "{}", reply.raw);
}

/// libyang gets a modified text, but clients get the original one.
#[test]
fn get_schema_returns_the_original_text() {
    let agent = agent(&[FORMS]);
    let mut session = agent.session();
    for name in [FORMS, "quorate-test-forms-outer", "quorate-test-forms-inner"] {
        let file = root().join("netconf-tests/yang").join(format!("{name}.yang"));
        let written = std::fs::read_to_string(file).expect("a module");
        assert_eq!(schema_text(&mut session, name).trim(), written.trim());
    }
}

/// A container without `presence` always exists, so its `must` applies from the first change on.
#[test]
fn a_constraint_that_the_empty_configuration_violates_is_named_at_the_start() {
    const MODULE: &str = r#"module needs { yang-version 1.1; namespace "urn:needs"; prefix n;
        leaf other { type string; }
        container server { must "host"; leaf host { type string; } } }"#;
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("needs.yang"), MODULE).expect("a file");
    let directory = directory.path().to_str().expect("UTF-8").to_owned();
    let agent = Agent::start_with(Settings {
        modules: Some(vec!["needs".to_owned()]),
        arguments: vec!["--yang-dir".to_owned(), directory],
        ..Settings::default()
    });
    let is_named = |line: &str| line.contains("WARN") && line.contains("/needs:server");
    assert!(agent.log().lines().any(is_named), "{}", agent.log());
    let mut session = agent.session();
    let other = "<other xmlns=\"urn:needs\">x</other>";
    session.edit("running", other).fails_with("operation-failed");
    let server = "<server xmlns=\"urn:needs\"><host>h</host></server>";
    session.edit("running", &format!("{other}{server}")).ok();
}

/// The module of an identity must be implemented (RFC 7950, 9.10.2). The error says what to do.
#[test]
fn identities_of_a_module_that_is_only_imported_are_refused_with_the_remedy() {
    let kind = "<kind-a xmlns=\"urn:quorate:test:forms:a\" \
                xmlns:k=\"urn:quorate:test:forms:kinds\">k:plain</kind-a>";
    let refusing = agent(&["quorate-test-forms-a"]);
    let error = refusing.session().edit("running", kind).fails_with("invalid-value");
    let remedy = "module quorate-test-forms-kinds is only imported: to use its identities, add it";
    assert!(error.message.contains(remedy), "{}", error.message);
    let accepting = agent(&["quorate-test-forms-a", "quorate-test-forms-kinds"]);
    accepting.session().edit("running", kind).ok();
    accepting.session().holds("running", kind);
}

#[test]
fn identities_of_a_module_that_is_only_imported_are_bases() {
    let agent = agent(&["quorate-test-kinds"]);
    let mut session = agent.session();
    let data = |leaf: &str| {
        format!(
            "<kind xmlns=\"urn:quorate:test:kinds\" xmlns:t=\"urn:quorate:test:kinds\">t:special\
             </kind><{leaf} xmlns=\"urn:quorate:test:kinds\">x</{leaf}>"
        )
    };
    session.edit("running", &data("only-plain")).ok();
    session.edit("running", &data("never-plain")).fails_with("operation-failed");
    session.holds("running", &data("only-plain"));
}

/// Blocks of characters, subtraction, and the characters of XML names (XML Schema, appendix F).
#[test]
fn patterns_of_xml_schema_are_checked() {
    let agent = agent(&["quorate-test-forms-a"]);
    let mut session = agent.session();
    for (leaf, valid, invalid) in [
        ("greek", "λόγος", "logos"),
        ("consonants", "rhythm", "rhyme"),
        ("xml-name", "_a-1:b", "1a"),
    ] {
        let value =
            |text: &str| format!("<{leaf} xmlns=\"urn:quorate:test:forms:a\">{text}</{leaf}>");
        session.edit("running", &value(valid)).ok();
        session.edit("running", &value(invalid)).fails_with("invalid-value");
    }
}
