//! Models that were written for ConfD.

use super::{c, edit, module, serve};
use crate::shell::script;
use crate::support::access::People;
use crate::support::agent::Agent;
use crate::support::socket::Socket;
use serde_json::json;

fn agent() -> Agent {
    let text = r#"module m { namespace urn:m; prefix m; import tailf-common { prefix t; } import tailf-xsd-types { prefix xs; }
        typedef key { type union { type uint8; type t:aes-cfb-128-encrypted-string { length 1..9; } } }
        container c { t:callpoint point { t:transform true; } t:cli-drop-node-name; t:of-a-later-version;
          t:unique-selector "site/server" { t:unique-leaf ip; t:unique-leaf port; }
          leaf open { t:info "Short help"; description "Long text."; type string { pattern "\w+"; } }
          leaf key { type key; } leaf debug { t:hidden debug; type string; } leaf noted { type string; }
          container star { choice h { leaf z { type xs:duration; } t:action misplaced; } }
          leaf at { type leafref { path ../site/name; } } leaf on { type leafref { path "deref(../at)/../server/name"; } }
          list site { key name; leaf name { type string; }
            list server { key name; leaf name { type string; } leaf ip { type string; } leaf port { type uint16; default 80; } } }
          t:action reset { t:actionpoint reset; input { } output { leaf done { type boolean; } } } } }"#;
    let notes =
        "import m { prefix m; } import tailf-common { prefix tailf; revision-date 2020-06-25; }
        tailf:annotate /m:c { tailf:annotate noted { tailf:hidden full; } tailf:annotate gone; }
        tailf:annotate '/m:c/m:star/*' { tailf:hidden full; }";
    serve(&[("m", text), ("notes", &module("notes", notes))])
}

#[test]
fn secrets_are_hidden_and_one_warning_names_the_rest() {
    let agent = agent();
    edit(&agent, "<open>a</open><key>secret</key><debug>secret</debug><noted>secret</noted><star><z>P1D</z></star>").ok();
    People::at(&agent).session("guest").holds("running", &c("<open>a</open>"));
    assert!(
        ["notes.yang:2: tailf:annotate has no effect", "misplaced is left out"]
            .iter()
            .all(|it| agent.log().contains(it)),
        "{}",
        agent.log()
    );
    let warning = "no effect: tailf:actionpoint, tailf:callpoint, tailf:of-a-later-version; access control hides the values of \
        tailf:aes-cfb-128-encrypted-string, but they are not encrypted on disk";
    assert_eq!(agent.log().matches(warning).count(), 1, "{}", agent.log());
    assert!(format!("{:?}", script(&agent, "show schema c open")).contains("Short help"));
}

#[test]
fn a_unique_selector_compares_the_entries_of_inner_lists() {
    let agent = agent();
    let server = |site, port| {
        format!("<site><name>{site}</name><server><name>s</name><ip>1</ip>{port}</server></site>")
    };
    edit(&agent, &(server("a", "") + &server("b", "<port>81</port>"))).ok();
    assert_eq!(
        edit(&agent, &server("b", "<port>80</port>")).errors()[0].app_tag.as_deref(),
        Some("data-not-unique")
    );
}

#[test]
fn an_action_works_in_yang_version_1() {
    let agent = agent();
    let (mut session, mut socket) = (
        agent.session(),
        Socket::attach(&agent, "handler", json!({ "operations": [{ "path": "/m:c/reset" }] })),
    );
    assert!(session.has("urn:m?module=m"));
    session
        .send(&format!("<action xmlns='urn:ietf:params:xml:ns:yang:1'>{}</action>", c("<reset/>")));
    let call = socket.expect("call");
    socket.answer(&call, json!({ "output": { "done": true } }));
    assert_eq!(session.reply().element.value("done").as_deref(), Some("true"));
}

#[test]
fn the_path_of_a_leafref_can_begin_with_deref() {
    let agent = agent();
    edit(&agent, "<site><name>a</name><server><name>s</name></server></site><site><name>b</name></site><at>a</at><on>s</on>").ok();
    edit(&agent, "<at>b</at>").fails_with("data-missing");
}
