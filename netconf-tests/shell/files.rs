//! Files as people and other tools save them. Every reader gives the same result.

use super::{Outcome, cli, quorate, script};
use crate::support::agent::{Agent, Settings};
use crate::support::{eventually, http};
use std::fs::write;

const MODEL: &str = "module m { namespace urn:m; prefix m;
    container config { leaf name { type string; } leaf-list port { type uint8; } } }";
const XML: &str = "<config xmlns='urn:m'><name>Büro</name></config>";
const JSON: &str = r#"{"m:config": {"name": "Büro", "@name": {"x:note": 1}}}"#;

fn stopped() -> Agent {
    let mut agent =
        Agent::stopped(Settings { modules: Some(vec!["m".to_owned()]), ..Settings::default() });
    write(agent.path("m.yang"), MODEL).unwrap();
    agent.add_arguments(&["--yang-dir", agent.path("").to_str().unwrap()]);
    agent
}

/// Gives each file to each reader. It must set the name, or else fail with the text in `expected`.
#[track_caller]
fn check(files: &[Vec<u8>], expected: Result<(), &str>) {
    let mut agent = stopped();
    agent.run();
    quorate(&agent, "cluster layout local /m:config").ok();
    let take_name = |agent: &Agent| {
        let shown = script(agent, "configure; show config; delete config; commit").ok();
        assert!(shown.starts_with("name Büro;\n"), "{shown}");
    };
    for file in files {
        write(agent.path("saved"), file).unwrap();
        let judge = |outcome: Outcome, name: &str| match expected {
            Ok(()) => {
                outcome.ok();
                take_name(&agent);
            }
            Err(reason) => outcome.fails_with(&format!("{name}{reason}")),
        };
        judge(quorate(&agent, "import --merge saved"), "saved: ");
        judge(quorate(&agent, "cluster local --edit saved"), "saved: ");
        let mut load = cli(&agent);
        load.arg("configure; load replace; commit");
        judge(Outcome::of(load, file.clone()), "");
        let mut new =
            stopped().with_arguments(&["--initial-config", agent.path("saved").to_str().unwrap()]);
        match (new.try_run(), expected) {
            (Ok(()), Ok(())) => take_name(&new),
            (Err(end), Err(reason))
                if end.log.contains(&format!("saved is not valid: {reason}")) => {}
            (other, _) => panic!("{other:?}"),
        }
    }
}

fn encodings(text: &str) -> [Vec<u8>; 3] {
    let marked = format!("\u{feff}{text}\r\n");
    [marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), marked.into_bytes(), text.into()]
}

fn latin_1(text: &str) -> Vec<u8> {
    text.chars().map(|character| u8::try_from(character).unwrap()).collect()
}

#[test]
#[ignore = "slow"]
fn an_encoding_is_declared_and_never_guessed() {
    let mut agent = stopped();
    agent.run();
    let import = |text: &str| {
        write(agent.path("saved"), latin_1(text)).unwrap();
        quorate(&agent, "import --merge saved")
    };

    let moscow = XML.replace("Büro", "Ìîñêâà");
    import(&format!("\n{moscow}"))
        .fails_with("line 2: this is not valid UTF-8; save the file as UTF-8");
    let script_in_latin_1 = latin_1("configure\nset config name Büro\ncommit\n");
    Outcome::of(cli(&agent), script_in_latin_1).fails_with("not valid UTF-8");
    Outcome::of(cli(&agent), "# a comment\rconfigure\r").fails_with("carriage return");
    assert!(!agent.session().read("running").contains("name = B"));

    import(&format!("<?xml version='1.0' encoding='windows-1251'?>{moscow}")).ok();
    assert!(agent.session().read("running").contains("Москва"));
}

#[test]
#[ignore = "slow"]
fn a_request_must_be_utf_8() {
    let mut agent = stopped();
    agent.settings().file = http::settings().file;
    agent.run();

    let body = agent.path("body");
    let patch = |bytes: Vec<u8>| {
        write(&body, bytes).unwrap();
        let options =
            ["-X", "PATCH", "-H", "Content-Type: application/yang-data+xml", "--data-binary"];
        let mut curl = http::Client::at(&agent).command("/restconf/data/m:config");
        let output = curl.args(options).arg(format!("@{}", body.display())).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    script(&agent, "configure; set config name old; commit").ok();

    assert!(patch(latin_1(XML)).contains("not valid UTF-8"));
    assert!(agent.session().read("running").contains("name = old"));
    patch(format!("\u{feff}{XML}").into());
    assert!(agent.session().read("running").contains("Büro"));
}

#[test]
#[ignore = "slow"]
fn the_encoding_makes_no_difference() {
    check(
        &encodings(&format!("<?xml version='1.0' encoding='UTF-16'?>\r\n<!-- ß -->{XML}")),
        Ok(()),
    );
    let mut agent = stopped();
    agent.run();
    for commands in encodings("configure\r\n# ß\r\nset config name Büro; show config; discard") {
        assert_eq!(Outcome::of(cli(&agent), commands).ok(), "name Büro;\n");
    }
}

#[test]
#[ignore = "slow"]
fn the_wrappers_of_other_tools_make_no_difference() {
    let files = [
        format!(
            "<rpc-reply xmlns='urn:ietf:params:xml:ns:netconf:base:1.0'>\n<data>{XML}</data></rpc-reply>]]>]]>\n"
        ),
        format!("<data xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-nmda'>{XML}</data>"),
        format!("<config xmlns='http://tail-f.com/ns/config/1.0'>{XML}</config>"),
        format!(
            "<instance-data-set><name>n</name><content-data>{XML}</content-data><contact/></instance-data-set>"
        ),
        format!("{}{JSON}", " ".repeat(100_000)),
        format!(r#"{{"ietf-restconf:data": {JSON}}}"#),
        format!(
            r#"{{"ietf-yang-instance-data:instance-data-set": {{"name": "n", "content-data": {JSON}}}}}"#
        ),
    ];
    check(&files.map(String::into_bytes), Ok(()));
}

#[test]
#[ignore = "slow"]
fn an_error_names_the_file_and_the_line() {
    let files = [
        "<?xml version='1.0'?>\n<config xmlns='urn:m'>\n<name>a & b</name>\n</config>",
        "<config xmlns='urn:m'>\n\n<port>300</port>\n</config>",
        "<config xmlns='urn:m'>\n\n<port>3</port>",
        "<data/>\n\n<data/>",
        "{\"data\": {\"m:config\": {\n\"port\": [1,\n300\n]}\n}}",
        "{\"m:config\": {\n\"name\": \"a\",\n,}\n}",
    ];
    check(&files.map(Vec::from), Err("line 3: "));
}

#[test]
fn a_deletion_without_a_value_empties_a_leaf_list() {
    let mut agent = stopped();
    agent.run();
    let text = "<config xmlns='urn:m'><port operation='delete'/></config>";
    let commands = format!(
        "configure; set config name n port [1 2]; load merge; show config; discard\n{text}"
    );
    assert_eq!(script(&agent, &commands).ok(), "name n;\n");
}

#[test]
fn node_local_data_cannot_control_the_terminal() {
    let mut agent = stopped();
    agent.run();
    quorate(&agent, "cluster layout local /m:config").ok();
    script(&agent, r#"configure; set config name "\u{9b}2J"; commit"#).ok();
    assert!(quorate(&agent, "cluster local").ok().contains("<name>&#x9b;2J</name>"));
}

#[test]
#[ignore = "slow"]
fn the_remarks_in_files_of_confd_are_ignored() {
    check(&[XML.replace("<name>", "<name annotation='why' tags=' a b '>").into_bytes()], Ok(()));
    let mut agent = stopped();
    agent.run();
    agent.session().set_running(XML);
    let import = |text: &str| {
        write(agent.path("saved"), text).unwrap();
        quorate(&agent, "import saved")
    };
    import("/* \"a\r\n b } */\r\nconfig {\r\n  /* c */ name /*;\r\n}").ok();
    import("/* only\nthis */\n").fails_with("the text is empty");
    import("\n/* open\nconfig { name n; }").fails_with("line 2: this comment has no */");
    import("/*\n*/\nconfig { port 300; }").fails_with("line 3: ");
    assert_eq!(script(&agent, "configure; show config").ok(), "name /*;\n");
    import("<aaa xmlns='http://tail-f.com/ns/aaa/1.1'/>").fails_with("ConfD itself, so remove it");
    import("<dhcp xmlns='http://tail-f.com/ns/example/dhcpd'/>").fails_with("example/dhcpd\n");
    import("<config xmlns='urn:m' inactive='inactive'/>").fails_with("remove the element");
}

#[test]
fn a_file_that_deletes_the_access_rules_causes_a_warning() {
    let mut agent = stopped();
    agent.run();
    script(&agent, "configure; set nacm rule-list staff group staff; commit").ok();
    assert!(!agent.log().contains("deleted the access rules"));
    agent.session().set_running(XML);
    eventually("the warning", || agent.log().find("deleted the access rules"));
}

#[test]
#[ignore = "slow"]
fn verify_says_that_it_has_no_models() {
    let mut agent = stopped();
    agent.run();
    script(&agent, "configure; set config name n; commit").ok();
    agent.kill();
    assert!(quorate(&agent, "verify data").output.contains("no modules were given"));
    assert!(!quorate(&agent, "verify --yang-dir . --module m data").output.contains("no modules"));
}
