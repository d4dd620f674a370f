//! Whole sets of modules as they are published, and the settings that choose among them.

use super::{c, edit, module, read, refused, schema_text, serve, with_content};
use crate::shell::script;
use crate::support::agent::{Agent, Settings};
use crate::support::push::{Subscriber, terms};
use crate::support::socket::Socket;
use serde_json::json;

/// Returns a stopped agent whose directory `yang` has these files.
pub(super) fn with_files(files: &[(&str, &str)], flags: &str) -> Agent {
    let mut agent = Agent::stopped(Settings { modules: Some(Vec::new()), ..Settings::default() });
    for (name, text) in files {
        let path = agent.path("yang").join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let flags =
        format!("--yang-dir DIR {flags}").replace("DIR", agent.path("yang").to_str().unwrap());
    agent.add_arguments(&flags.split_whitespace().collect::<Vec<_>>());
    agent
}

/// Returns the implemented modules with this beginning, each with its revision and features.
fn implemented(agent: &Agent, beginning: &str) -> Vec<String> {
    let reply = agent.session().request("<get><filter><yang-library xmlns='urn:ietf:params:xml:ns:yang:ietf-yang-library'/></filter></get>");
    let modules = reply.data().child("yang-library").child("module-set").all("module");
    let lines = modules.map(|it| {
        it.all("name")
            .chain(it.all("revision"))
            .chain(it.all("feature"))
            .map(|it| &*it.text)
            .collect::<Vec<_>>()
            .join(" ")
    });
    lines.filter(|it| it.starts_with(beginning)).collect()
}

fn acme(flags: &str, library: &str) -> Agent {
    let yin = "<module name='acme-yin' xmlns='urn:ietf:params:xml:ns:yang:yin:1'><namespace uri='urn:y'/><prefix value='y'/>
        <leaf name='l'><type name='uint8'/><must condition=\". &lt; '3'\"><error-message><value>it's \"big\"</value></error-message></must></leaf></module>";
    let main = "import types { prefix t; } import other { prefix o; } include acme-part; revision 2020-01-01; feature f; feature g;";
    let mut agent = with_files(
        &[
            ("acme-a.yang", &module("acme-a", main)),
            (
                "acme-a@old.yang",
                &module(
                    "acme-a",
                    "/* revision 2030-01-01; */ description 'revision 2031-01-01'; revision 2019-01-01; feature f;",
                ),
            ),
            ("drafts/acme-a.yang", &module("acme-a", "revision 2029-01-01;")),
            (
                "x/y/acme-part.yang",
                "submodule acme-part { yang-version 1.1; belongs-to acme-a { prefix a; } feature h; }",
            ),
            ("x/types.yang", &module("types", "feature t;")),
            ("x/other.yang", &module("other", "feature o; container data;")),
            ("x/acme-yin.yin", yin),
            ("x/acme-broken.yang", "module"),
            (".git/acme-hidden.yang", "module"),
            ("library", library),
        ],
        flags,
    );
    std::os::unix::fs::symlink("..", agent.path("yang/x/loop")).unwrap();
    agent.run();
    agent
}

#[test]
fn patterns_select_modules_and_features_at_any_depth() {
    let agent = acme("--module acme-*,!*-broken --feature *:*", "");
    assert_eq!(implemented(&agent, "acme"), ["acme-a 2020-01-01 f g h", "acme-yin"]);
    assert_eq!([implemented(&agent, "types"), implemented(&agent, "other")].concat(), ["types t"]);
    assert_eq!(
        agent.session().edit("running", "<l xmlns='urn:y'>3</l>").error().message,
        "it's \"big\""
    );
    assert!(schema_text(&mut agent.session(), "acme-yin").starts_with("module"));
    for (flags, reason) in [
        ("--module none-*", "matches \"none-*\""),
        ("--module none", "no none.yang or none.yin in or below"),
    ] {
        let log = with_files(&[("x", "")], flags).try_run().unwrap_err().log;
        assert!(log.contains(reason), "{log}");
    }
}

#[test]
#[ignore = "slow"]
fn the_library_of_another_server_selects_its_modules() {
    let xml = "<?xml version='1.0'?><rpc-reply><data><yang-library xmlns='urn:l'><module-set>
        <module><name>acme-a</name><revision>2019-01-01</revision><feature>f</feature></module>
        <module><name>sysrepo-monitoring</name></module><module><name>ietf-netconf</name><revision>2013-09-29</revision><feature>url</feature></module>
        <import-only-module><name>acme-yin</name></import-only-module></module-set></yang-library></data></rpc-reply>";
    let json = r#"{"ietf-yang-library:modules-state": {"module": [{"name": "acme-a", "revision": "2019-01-01", "feature": ["f"]},
        {"name": "acme-yin", "revision": "", "conformance-type": "import"}]}}"#;
    for library in [xml, json] {
        assert_eq!(
            implemented(&acme("--yang-library DIR/library", library), "acme"),
            ["acme-a 2019-01-01 f"]
        );
    }
}

#[test]
fn a_missing_part_of_the_protocol_is_not_announced() {
    let agent = acme(
        "--module ietf-yang-push --feature ietf-netconf:url,ietf-netconf:*,ietf-subscribed-notifications:*",
        "",
    );
    let announced = implemented(&agent, "ietf").join("\n");
    assert!(
        ["url", "startup", "configured", "dscp", "qos"].iter().all(|it| !announced.contains(it))
            && announced.contains("xpath"),
        "{announced}"
    );
    agent.await_log("does not announce them: ietf-netconf:url");
}

#[test]
#[ignore = "slow"]
fn yang_push_is_announced_and_works_whether_or_not_it_is_named() {
    for flags in ["--module acme-a", "--module acme-a,ietf-yang-push"] {
        let agent = acme(flags, "");
        assert_eq!(implemented(&agent, "ietf-yang-push"), ["ietf-yang-push 2019-09-09 on-change"]);
        assert_eq!(
            implemented(&agent, "ietf-subscribed"),
            ["ietf-subscribed-notifications 2019-09-09 encode-xml replay subtree xpath"]
        );
        let mut own = Subscriber::at(&agent);
        own.establish(&terms("running", "", "on-change"));
        assert_eq!(own.next().content.name, "push-update");
        own.await_listed(1);
    }
}

#[test]
fn yang_push_takes_no_names_from_the_device_and_adds_no_configuration() {
    let agent = serve(&[("m", &module("m", "container streams { leaf name { type string; } }"))]);
    for name in ["ietf-interfaces", "ietf-ip", "ietf-network-instance"] {
        assert_eq!(implemented(&agent, name), [""; 0]);
    }
    script(&agent, "configure\nset streams name a\ncommit").ok();
    assert!(agent.session().read("running").contains("name = a"));
    // Versions without YANG push compute this id.
    let state = Subscriber::at(&agent).read("operational", "c:cluster-state{schema-id}");
    assert_eq!(
        state.child("cluster-state").child("schema-id").text,
        "7bb734987c620cf2aec8eae84522d08fa78ad2ebb7e9d995421e1f43edf849c9"
    );
}

#[test]
#[ignore = "slow"]
fn faults_that_other_tools_tolerate_cause_a_warning() {
    let rings = "module k { namespace urn:k; prefix k;\n typedef ring { type leafref { path '/k:rings/ring/k:name'; } }
        container rings { list ring { key name; leaf name { type string; } } } }";
    let body = r#"import k { prefix k; } import ietf-restconf { prefix rc; } grouping old { leaf speed { status deprecated; type string; } }
        container c { leaf a { type string; must "starts-with(., 'x') or" + "starts-with(., 'y')"; }
          leaf b { type string; must "re-match(., 'x\\:|[a-c-e]]')"; } leaf r { type k:ring; } container gone { status obsolete; uses old; } }
        rc:yang-data d { container d { uses unknown; } }"#;
    let agent = serve(&[("k", rings), ("m", &module("m", body))]);
    for place in [
        "k.yang:2: the path",
        "m.yang:2: an operator",
        "m.yang:3: the pattern",
        "m.yang:4: rc:yang-data",
    ] {
        agent.await_log(place);
    }
    ["<a>y</a><b>b]</b>", "<b>x:</b>", "<b>-]</b>"]
        .into_iter()
        .for_each(|it| edit(&agent, it).ok());
    ["<a>z</a>", "<b>b</b>", "<b>d]</b>"]
        .into_iter()
        .for_each(|it| refused(&agent, it, "not satisfied"));
    refused(&agent, "<r>one</r>", "does not exist");
    agent
        .session()
        .edit(
            "running",
            &(c("<r>one</r>") + "<rings xmlns='urn:k'><ring><name>one</name></ring></rings>"),
        )
        .ok();
}

#[test]
#[ignore = "slow"]
fn the_name_of_a_node_does_not_depend_on_its_content() {
    let repeated = |count, text: &str| {
        (0..count).map(|n: u32| text.replace('#', &n.to_string())).collect::<String>()
    };
    let peers = repeated(
        15,
        "leaf peer# { type string; must '/c/*[concat(local-name(.), name) = current()]'; }",
    );
    let (options, lists) = (
        repeated(300, "leaf option# { type string; }"),
        repeated(20, "list kind# { key name; uses g; }"),
    );
    let agent = with_content(&format!(
        "grouping g {{ leaf name {{ type string; }} {options} {peers} }} {lists}"
    ));
    let [large, small] = [&agent, &with_content("")].map(|it| crate::support::resident(it.pid()));
    assert!(large < 2 * small, "{large} {small}");
    edit(&agent, "<kind1><name>a</name><peer0>kind2b</peer0></kind1><kind2><name>b</name></kind2>")
        .ok();
    refused(&agent, "<kind2 nc:operation='delete'><name>b</name></kind2>", "not satisfied");
}

#[test]
fn the_types_of_rfc_9911_have_canonical_forms() {
    let cases = [
        ("i:ip-address-and-prefix", "2001:DB8:0::1/64", "2001:db8::1/64"),
        ("i:ipv6-address-link-local", "FE80:0::1", "fe80::1"),
        ("i:ipv4-prefix", "192.0.2.1/24", "192.0.2.0/24"),
        ("i:host-name", "Lab.Example", "lab.example"),
        ("i:email-address", "Ann@Example.COM", "Ann@example.com"),
        ("y:mac-address", "AA:00:00:00:00:01", "aa:00:00:00:00:01"),
        ("y:language-tag", "de-CH", "de-ch"),
        ("y:time", "00:30:00+01:00", "23:30:00+00:00"),
        ("y:date", "2026-01-31-00:00", "2026-01-31Z"),
        ("y:date-and-time", "2026-01-31T10:00:00", "2026-01-31T10:00:00"),
        ("y:date-and-time", "2026-01-31T10:00:00-00:00", "2026-01-31T10:00:00Z"),
    ];
    let leafs: String =
        cases.iter().enumerate().map(|(n, it)| format!("leaf l{n} {{ type {}; }}", it.0)).collect();
    let agent = serve(&[(
        "m",
        &module(
            "m",
            &format!(
                "import ietf-inet-types {{ prefix i; }} import ietf-yang-types {{ prefix y; }} container c {{ {leafs} }}"
            ),
        ),
    )]);
    for (n, (_, written, canonical)) in cases.into_iter().enumerate() {
        edit(&agent, &format!("<l{n}>{written}</l{n}>")).ok();
        assert!(read(&agent, "").contains(&format!("<l{n}>{canonical}<")), "{}", read(&agent, ""));
    }
    refused(&agent, "<l8>2026-02-30</l8>", "not a date");
}

const PORTS: &str = "list port { key name; leaf name { type leafref { path ../config/name; } }
    container config { leaf name { type string; } leaf mtu { type uint16; } }
    container state { config false; leaf drops { type uint8; default 0; } } }";

#[test]
fn the_command_line_fills_in_the_leaf_that_equals_the_key() {
    let agent = with_content(PORTS);
    script(&agent, "configure\nset c port a config mtu 9000\nset c port b\ncommit").ok();
    let port = |name, more| {
        format!("<port><name>{name}</name><config><name>{name}</name>{more}</config></port>")
    };
    agent.session().holds("running", &c(&(port("a", "<mtu>9000</mtu>") + &port("b", ""))));
    assert!(
        format!(
            "{:?}",
            script(
                &agent,
                "configure\nset c port d config name e mtu 1\nset c port d config mtu 2\ncommit"
            )
        )
        .contains("does not exist")
    );
}

#[test]
fn state_leafs_get_their_defaults_with_report_all() {
    let agent = with_content(PORTS);
    edit(&agent, "<port><name>a</name><config><name>a</name></config></port>").ok();
    for (operation, source, mode, expected) in [
        ("get", "", "report-all", "<drops>0"),
        ("get", "", "report-all-tagged", "<drops wd:default=\"true\""),
        ("get", "", "explicit", "</config></port>"),
        ("get-config", "<source><running/></source>", "report-all", "</config></port>"),
    ] {
        let mode = format!(
            "<with-defaults xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-with-defaults'>{mode}</with-defaults>"
        );
        let reply = agent
            .session()
            .request(&format!(
                "<{operation}>{source}<filter>{}</filter>{mode}</{operation}>",
                c("")
            ))
            .raw;
        assert!(reply.contains(expected), "{mode}: {reply}");
    }
}

/// RFC 6243, 2.3.1.
#[test]
fn a_plain_get_has_the_defaults_of_provided_state_and_no_others() {
    let agent = with_content(
        "list port { key name; leaf name { type string; } leaf mtu { type uint8; default 9; }
            leaf other { config false; type uint8; default 8; }
            container state { config false; leaf up { type boolean; } leaf drops { type uint8; default 0; }
                leaf why { when \"../up = 'false'\"; type string; default cut; } } }
        list fan { config false; leaf rpm { type uint8; } leaf faults { type uint8; default 0; } }",
    );
    edit(&agent, "<port><name>a</name></port>").ok();
    let mut device =
        Socket::attach(&agent, "device", json!({ "states": ["/m:c/port/state", "/m:c/fan"] }));
    let edits = json!([
        { "path": "/m:c/port[name='a']/state", "value": { "up": true } },
        { "path": "/m:c/port[name='b']/state", "value": { "up": false, "drops": 3 } },
        { "path": "/m:c/fan", "value": [{ "rpm": 1 }] },
    ]);
    device.request("state", json!({ "edits": edits })).unwrap();

    let a = "<port><name>a</name><state><up>true</up><drops>0</drops></state></port>";
    let b =
        "<port><name>b</name><state><up>false</up><drops>3</drops><why>cut</why></state></port>";
    let all = format!("{a}{b}<fan><rpm>1</rpm><faults>0</faults></fan>");
    for (path, expected) in [("/c", &*all), ("/c/port[state/drops=0]", a)] {
        let reply =
            agent.session().request(&format!("<get><filter type='xpath' select='{path}'/></get>"));
        assert!(reply.raw.contains(&format!("\">{expected}</c>")), "{}", reply.raw);
    }
}

#[test]
fn an_operation_in_a_wrong_namespace_is_told_the_right_one() {
    let agent = serve(&[("m", &module("m", "rpc ring;"))]);
    for (operation, expected) in [
        ("<ring/>", "needs the namespace urn:m"),
        ("<establish-subscription xmlns='urn:draft'/>", "ietf-subscribed-notifications"),
        ("<commit xmlns='urn:m'/>", "needs the namespace urn:ietf:params:xml:ns:netconf:base:1.0"),
        ("<create-subscription/>", "urn:ietf:params:xml:ns:netconf:notification:1.0"),
        ("<knock/>", "knock is not supported"),
    ] {
        let reply = agent.session().request(operation);
        assert!(reply.raw.contains(expected), "{}", reply.raw);
    }
}

mod long {
    use crate::interop::program;
    use crate::support::agent::{Agent, Settings, root};
    use crate::support::http;
    use std::process::Command;

    const MONITORING: &str = "xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring'";

    #[test]
    #[ignore = "pyang is slow: `tools/check --long` runs it"]
    fn pyang_accepts_every_served_module() {
        let python = program("python");
        let agent = Agent::start_with(Settings {
            file: format!("netconf-server = true\n{}", http::settings().file),
            modules: Some(vec!["quorate-linux".to_owned()]),
            arguments: vec![format!("--yang-dir={}", root().join("tools/linux").display())],
            ..Settings::default()
        });
        let directory = agent.path("served");
        std::fs::create_dir(&directory).unwrap();
        let mut pyang = Command::new(python);
        pyang.args(["-m", "pyang", "-Wnone"]).current_dir(&directory);

        let mut session = agent.session();
        let state =
            session.request(&format!("<get><filter><netconf-state {MONITORING}/></filter></get>"));
        for schema in state.data().child("netconf-state").child("schemas").all("schema") {
            let name = &schema.child("identifier").text;
            let version = &schema.child("version").text;
            let reply = session.request(&format!(
                "<get-schema {MONITORING}><identifier>{name}</identifier><version>{version}</version></get-schema>"
            ));
            let file = directory.join(format!("{name}@{version}.yang"));
            std::fs::write(&file, &reply.element.find("data").unwrap().text).unwrap();
            pyang.arg(file);
        }

        let output = pyang.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
