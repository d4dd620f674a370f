//! Filters inside anydata, and its JSON on the command line.

use super::{edit, module, read, serve};
use crate::shell::script;
use crate::support::agent::Agent;
use serde_json::{Value, json};

fn agent() -> Agent {
    let lamp = "identity kind; identity led { base kind; } list lamp { key room; leaf room { type string; }
        leaf kind { type identityref { base kind; } } leaf watts { type uint8; } leaf on { type empty; } }";
    serve(&[("m", &module("m", "container c { anydata extra; }")), ("l", &module("l", lamp))])
}

#[test]
fn subtree_filters_select_inside_anydata() {
    let agent = agent();
    let lamp = |inner: &str| format!("<lamp xmlns=\"urn:l\">{inner}</lamp>");
    let attic = lamp("\n <room>attic</room>\n <watts>8</watts><on/>");
    let other = "<x:a xmlns:x=\"urn:x\" k=\"1\"><x:b>&lt;</x:b></x:a>";
    edit(&agent, &format!("<extra>{attic}{}{other}</extra>", lamp("<room>hall</room>"))).ok();
    for (filter, expected) in [
        (lamp("<room/>"), lamp("<room>attic</room>") + &lamp("<room>hall</room>")),
        (lamp("<watts>08</watts>"), attic),
        (lamp("<on/>") + &lamp("<room>attic</room><x/>"), lamp("<room>attic</room><on/>")),
        (lamp("<room>cellar</room>"), String::new()),
        ("<a xmlns='' k='1'><b/></a>".to_owned(), other.to_owned()),
        ("<a xmlns='urn:x' k='2'/><a xmlns='urn:y'/>".to_owned(), String::new()),
    ] {
        let reply = read(&agent, &format!("<extra>{filter}</extra>"));
        let content = reply.split_once("<extra>").and_then(|it| it.1.split_once("</extra>"));
        assert_eq!(content.unwrap_or_default().0, expected, "{filter}");
    }
}

#[test]
#[ignore = "slow"]
fn the_json_of_anydata_loads_as_the_same_data() {
    let agent = agent();
    let load =
        |json: &str| script(&agent, &format!("configure\nload replace\n{json}.\ncommit")).ok();
    let folded = "<x:lamp xmlns:x=\"urn:l\" k=\"1\">\n <x:kind>x:led</x:kind><x:room>attic</x:room></x:lamp>";
    let deep = format!("<a xmlns=\"urn:l\">{}1{}", "<a>".repeat(150), "</a>".repeat(151));
    let mut text = String::new();
    for (xml, expected) in [
        ("", json!({})),
        (
            "<lamp xmlns='urn:l'><room>7</room><watts>8</watts><on/></lamp>",
            json!({"l:lamp": [{"room": "7", "watts": 8, "on": [null]}]}),
        ),
        ("<a>1</a><a><b/></a>", json!({"a": ["1", {"b": ""}]})),
        ("<a xmlns='urn:x'/>", json!("<a xmlns=\"urn:x\"/>")),
        (&deep, json!(deep)),
        (
            folded,
            json!({"l:lamp": [{"room": "attic", "kind": "l:led"}], "@": {"quorate-netconf:xml": folded}}),
        ),
    ] {
        edit(&agent, &format!("<extra>{xml}</extra>")).ok();
        let before = read(&agent, "");
        text = script(&agent, "show configuration c | display json").ok();
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap()["m:c"]["extra"], expected);
        edit(&agent, "<extra nc:operation='delete'/>").ok();
        load(&text);
        assert_eq!(read(&agent, ""), before);
    }
    load(&text.replace("\"attic\"", "\"hall\""));
    assert!(read(&agent, "").contains("<room>hall</room><kind xmlns:l=\"urn:l\">l:led<"));
}
