//! The files of modules, and the statements that libyang drops when it compiles them.

use super::{c, edit, module, refused, serve, start};
use crate::support::access::People;
use crate::support::agent::{Agent, Settings};

#[test]
fn protection_reaches_the_nodes_that_a_statement_brings() {
    let acm = "import ietf-netconf-acm { prefix n; }";
    let parts = "grouping deep { choice h { leaf a { type string; } } }
        grouping code { n:default-deny-all; uses deep; }
        grouping plain { leaf b { type string; } }
        grouping fixed { n:default-deny-write; leaf fixed { type string; } }";
    let main = "import parts { prefix p; } uses p:code;
        container c { uses p:code; uses p:plain; uses p:fixed; leaf d { type string; }
          container u { uses p:plain { n:default-deny-all; } }
          container r { uses p:plain { refine b { n:default-deny-all; } } }
          choice k { container l { grouping own { uses p:code; } uses own; } } }
        augment /c/k/l/l { n:default-deny-all; uses p:plain; }";
    let other = "import m { prefix m; } deviation /m:c/m:d { deviate add { n:default-deny-all; } }";
    let texts = [("parts", parts), ("m", main), ("other", other)]
        .map(|(name, body)| (name, module(name, &format!("{acm} {body}"))));
    let agent = serve(&texts.each_ref().map(|(name, text)| (*name, text.as_str())));
    let open = "<b>open</b><fixed>open</fixed>";
    let hidden = "<a>secret</a><d>secret</d><u><b>secret</b></u><r><b>secret</b></r><l><a>secret</a><b>secret</b></l>";
    let top = "<a xmlns='urn:m'>secret</a><nacm xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-acm'>\
               <write-default>permit</write-default></nacm>";
    agent.session().edit("running", &(c(&format!("{open}{hidden}")) + top)).ok();
    let mut people = People::at(&agent);
    let guest = people.session("guest");
    guest.holds("running", &c(open));
    guest.edit("running", &c("<b>x</b>")).ok();
    guest.edit("running", &c("<fixed>x</fixed>")).fails_with("access-denied");
    assert_eq!(agent.session().read("running").matches("secret").count(), 7);
}

#[test]
fn an_unknown_element_names_its_namespace_or_feature() {
    let lamp = module("m", "feature tint; grouping g { leaf used { type uint8; } } grouping h { leaf refined { type uint8; } }
        rpc flash { if-feature tint; }
        container c { leaf hue { if-feature tint; type uint8; } uses g { if-feature m:tint; }
          uses h { refine refined { if-feature tint; } } leaf gone { type uint8; }
          choice k { case one { if-feature tint; leaf chosen { type uint8; } } } }");
    let dimmer = module("dimmer", "import m { prefix l; } augment /l:c { leaf level { type uint8; } }
        augment /l:c { if-feature l:tint; leaf added { type uint8; } } deviation /l:c/l:gone { deviate not-supported; }");
    let agent = serve(&[("m", &lamp), ("dimmer", &dimmer)]);
    for name in ["hue", "used", "refined", "chosen", "added"] {
        refused(&agent, &format!("<{name}>3</{name}>"), "the feature m:tint");
    }
    edit(&agent, "<level>3</level>").fails_with("unknown-element");
    refused(&agent, "<level>3</level>", "urn:dimmer");
    refused(&agent, "<level xmlns='urn:wrong'>3</level>", "urn:dimmer");
    refused(&agent, "<gone>3</gone>", "deviation");
    refused(&agent, "<other>3</other>", "there is no node");
    assert!(agent.session().request("<flash xmlns='urn:m'/>").error().message.contains("m:tint"));
    assert!(
        format!("{:?}", crate::shell::script(&agent, "configure\nset c hue 3")).contains("m:tint")
    );
}

#[test]
#[ignore = "slow"]
fn the_newest_file_is_read_or_named_in_an_error() {
    let old = module("m", "revision 2024-03-01;");
    let new = module("m", "revision 2026-05-01;\r\ncontainer c { description 'In °C.'; }");
    let with = |bytes: &[u8]| start(&[("m", old.as_bytes()), ("m@2026-05-01", bytes)]);
    let marked = format!("\u{feff}{new}");
    for bytes in [marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), marked.into_bytes()] {
        assert!(super::schema_text(&mut with(&bytes).unwrap().session(), "m").contains("In °C."));
    }

    let latin_1 = |text: &str| Vec::from_iter(text.chars().map(|it| u8::try_from(it).unwrap()));
    let agent = with(&latin_1(&new)).unwrap();
    agent.await_log("m@2026-05-01.yang:2: replaced bytes that are not valid UTF-8");
    assert!(super::schema_text(&mut agent.session(), "m").contains("In \u{fffd}C."));
    let log = with(&latin_1(&new.replace("description", "presence"))).err().unwrap().log;
    assert!(log.contains("m@2026-05-01.yang:2: this is not valid UTF-8"), "{log}");

    let log = with(format!("{new}\0").as_bytes()).err().unwrap().log;
    assert!(log.contains("m@2026-05-01.yang: cannot be read: line 2"), "{log}");
}

#[test]
fn a_file_that_cannot_be_opened_is_named() {
    let mut agent =
        Agent::stopped(Settings { modules: Some(vec!["m".to_owned()]), ..Settings::default() });
    std::os::unix::fs::symlink("missing", agent.path("m.yang")).unwrap();
    agent.add_arguments(&["--yang-dir", agent.path("").to_str().unwrap()]);
    let log = agent.try_run().unwrap_err().log;
    assert!(log.contains("m.yang: cannot be read: No such file"), "{log}");
}
