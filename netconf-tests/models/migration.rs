//! Models and files as the users of ConfD, sysrepo and netopeer2 have them.

use super::{c, edit, module, serve, with_content};
use crate::shell::quorate;
use crate::support::access::People;
use crate::support::agent::{Agent, Settings};
use crate::support::session::get_config;

/// Starts an agent with these files in its directory, which is also that of its modules.
fn with_files(modules: &[&str], settings: &str, files: &[(&str, &str)]) -> Agent {
    let modules = Some(modules.iter().map(|&module| module.to_owned()).collect());
    let mut agent =
        Agent::stopped(Settings { modules, file: settings.to_owned(), ..Settings::default() });
    write(&agent, files);
    agent.add_arguments(&["--yang-dir", agent.path("").to_str().unwrap()]);
    agent.run();
    agent
}

fn write(agent: &Agent, files: &[(&str, &str)]) {
    files.iter().for_each(|(name, text)| std::fs::write(agent.path(name), text).unwrap());
}

fn running(agent: &Agent) -> String {
    agent.session().request("<get-config><source><running/></source></get-config>").raw
}

/// Runs `quorate`, and returns whether it has succeeded, and its complaints.
fn run(agent: &Agent, arguments: &str) -> (bool, String) {
    let outcome = quorate(agent, arguments);
    (outcome.status == 0, outcome.errors)
}

#[test]
fn annotation_modules_can_share_a_namespace() {
    let annotations = |name: &str, leaf: &str| {
        let body = format!(
            "import m {{ prefix m; }} import tailf-common {{ prefix t; }} t:annotate /m:c/m:{leaf} {{ t:hidden full; }}"
        );
        module(name, &body).replace(&format!("urn:{name}"), "urn:dummy")
    };
    let model = module(
        "m",
        "container c { leaf a { type string; } leaf b { type string; } leaf o { type string; } }",
    );
    let agent =
        serve(&[("m", &model), ("x", &annotations("x", "a")), ("y", &annotations("y", "b"))]);
    edit(&agent, "<a>1</a><b>2</b><o>3</o>").ok();
    People::at(&agent).session("guest").holds("running", &c("<o>3</o>"));
}

#[test]
fn a_file_can_have_another_name_than_its_module() {
    let model = module("m", "import t { prefix t; } container c { leaf a { type t:name; } }");
    let types = module("t", "typedef name { type string; }");
    let agent = with_files(&["main*"], "", &[("main.yang", &model), ("types.yang", &types)]);
    edit(&agent, "<a>x</a>").ok();
    assert!(
        agent.log().contains("main.yang: this file has m, so its name should be m.yang"),
        "{}",
        agent.log()
    );
}

#[test]
fn a_pattern_can_repeat_a_long_group_very_often() {
    let number = "(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])";
    let address = format!(r"{number}(\.{number}){{3}}");
    let agent = with_content(&format!(
        "leaf hops {{ type string {{ pattern '{address}( {address}){{0,255}}'; }} }}"
    ));
    edit(&agent, "<hops>192.0.2.1 192.0.2.2</hops>").ok();
    edit(&agent, "<hops>192.0.2.1 192.0.2.256</hops>").fails_with("invalid-value");
}

#[test]
fn two_whens_can_depend_on_each_other() {
    let agent = with_content(
        r#"leaf fast { when "count(../m:slow) = 0 and 'a' != \"b\""; type empty; }
           leaf slow { when "count(../fast) = 0"; type empty; }"#,
    );
    assert!(agent.log().contains("depends on itself"), "{}", agent.log());
    assert_eq!(edit(&agent, "<fast/><slow/>").errors()[0].tag, "unknown-element");
    edit(&agent, "<fast/>").ok();
    edit(&agent, "<fast nc:operation='delete'/><slow/>").ok();
    agent.session().holds("running", &c("<slow/>"));
}

#[test]
fn the_library_of_netopeer2_fits_netconf_server() {
    let library = r#"<yang-library xmlns="urn:ietf:params:xml:ns:yang:ietf-yang-library"><module-set><name>all</name>
        <module><name>m</name><namespace>urn:m</namespace></module>
        <module><name>ietf-ssh-server</name><revision>2023-12-28</revision><namespace>urn:x</namespace>
        <feature>local-users-supported</feature></module></module-set></yang-library>"#;
    let model = module("m", "container c { leaf a { type string; } }");
    let settings = "yang-library = 'library.xml'\nnetconf-server = true\n";
    let agent = with_files(&[], settings, &[("library.xml", library), ("m.yang", &model)]);
    edit(&agent, "<a>x</a>").ok();
    assert!(agent.log().contains("ietf-ssh-server:local-users-supported"), "{}", agent.log());
}

#[test]
fn several_files_are_one_commit_and_may_be_empty_or_loose() {
    let model = module(
        "m",
        "container c { leaf a { type string; mandatory true; } leaf b { type string; mandatory true; } }",
    );
    let files = [
        ("m.yang", &*model),
        ("a.xml", "<!-- A licence. -->\n<?xml version=\"1.0\"?>\n<c xmlns='urn:m'><a>one</a></c>"),
        ("b.json", r#"{"m:c": {"b": "two,}",},}"#),
        ("empty.xml", ""),
        ("nothing.json", "{}"),
        ("wrong.xml", "<!-- a\n -->\n<?xml version=\"1.0\"?>\n<c xmlns='urn:m'><z/></c>"),
    ];
    let agent = with_files(&["m"], "initial-config = ['a.xml', 'empty.xml', 'b.json']\n", &files);
    agent.session().holds("running", &c("<a>one</a><b>two,}</b>"));

    edit(&agent, "<a>x</a><b>x</b>").ok();
    for arguments in ["import --merge empty.xml", "import --merge nothing.json empty.xml"] {
        assert_eq!(run(&agent, arguments), (true, String::new()));
    }
    assert!(!run(&agent, "import a.xml").0 && !run(&agent, "import empty.xml").0);
    let (is_done, complaint) = run(&agent, "import --merge a.xml wrong.xml b.json");
    assert!(!is_done && complaint.starts_with("quorate: wrong.xml: line 4: "), "{complaint}");
    assert!(running(&agent).contains("<a>x</a><b>x</b>"));

    assert!(run(&agent, "import empty.xml a.xml b.json").0);
    agent.session().holds("running", &c("<a>one</a><b>two,}</b>"));
}

#[test]
fn the_rules_of_confd_carry_over_and_permit_no_more() {
    let agent = with_content(
        "leaf a { type string; } list home { key user; leaf user { type string; } } action wipe; action wash;",
    );
    let rule = |name: &str, content: &str, action: &str| {
        format!("<rule><name>{name}</name>{content}<action>{action}</action></rule>\n")
    };
    let context =
        |name: &str| format!("<context xmlns='http://tail-f.com/yang/acm'>{name}</context>");
    let rules = [
        rule(
            "password",
            "<path>/aaa/authentication/users/user[name='$USER']/password</path>",
            "permit",
        ),
        rule("at-console", &("<path>/c/a</path>".to_owned() + &context("cli")), "permit"),
        rule("no-a", &("<path>/c/a</path>".to_owned() + &context("webui")), "deny"),
        rule("own", &("<path>/c/home[user='$USER']</path>".to_owned() + &context("*")), "permit"),
        rule("others", "<module-name>m</module-name><path>/c/home</path>", "deny"),
        rule("wash", "<path>/c/wash</path>", "permit"),
        rule("actions", "<rpc-name>action</rpc-name>", "deny"),
    ];
    let saved = format!(
        "<config xmlns='http://tail-f.com/ns/config/1.0'><aaa xmlns='http://tail-f.com/ns/aaa/1.1'><x/></aaa>\n\
         {}<nacm xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-acm'>\
         <groups><group><name>staff</name><user-name>guest</user-name></group></groups>\
         <rule-list><name>staff</name><group>*</group>{}\
         <cmdrule xmlns='http://tail-f.com/yang/acm'><name>any</name></cmdrule></rule-list></nacm></config>",
        c("<a>1</a><home><user>guest</user></home><home><user>other</user></home>"),
        rules.concat()
    );
    write(&agent, &[("saved.xml", &saved)]);

    let (is_done, warnings) = run(&agent, "import --merge saved.xml");
    assert!(is_done, "{warnings}");
    for name in
        ["<aaa>", "<cmdrule>", "password is left out", "at-console is left out", "no-a now applies"]
    {
        assert!(warnings.contains(name), "{warnings}");
    }
    let seen = People::at(&agent).session("guest").request(&get_config("running", &c(""))).raw;
    assert!(seen.contains(">guest<") && !seen.contains("other") && !seen.contains("<a>"), "{seen}");
    for (action, tag) in [("<wash/>", "operation-not-supported"), ("<wipe/>", "access-denied")] {
        let request =
            format!("<action xmlns='urn:ietf:params:xml:ns:yang:1'>{}</action>", c(action));
        People::at(&agent).session("guest").request(&request).fails_with(tag);
    }
}

#[test]
fn a_reference_without_a_target_has_the_json_type_of_the_next_member() {
    let agent = with_content(
        "list t { key id; leaf id { type uint8; } }
         leaf-list a { type union { type leafref { path ../t/id; } type string; } }",
    );
    edit(&agent, "<t><id>1</id></t><a>1</a><a>10</a>").ok();
    assert!(run(&agent, "export out.json").0);
    let exported = std::fs::read_to_string(agent.path("out.json")).unwrap();
    let exported: serde_json::Value = serde_json::from_str(&exported).unwrap();
    assert_eq!(exported["m:c"]["a"], serde_json::json!([1, "10"]));
}
