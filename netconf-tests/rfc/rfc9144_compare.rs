//! RFC 9144: the comparison of datastores. `support/access.rs` explains the notation of data and rules.

use crate::support::access::{NMDA, People, settings, xml};
use crate::support::agent::{Agent, root};
use crate::support::socket::Socket;
use crate::support::xml::Element;
use serde_json::{Value, json};

const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-nmda-compare";

/// Runs lines of the form `SOURCE TARGET PARAMETERS => OUTCOME` as `ann`. The outcome is an error tag, `no-matches`,
/// or the edits.
#[track_caller]
fn check(people: &mut People<'_>, script: &str) {
    for line in script.lines() {
        let (request, expected) = line.trim().split_once(" =>").unwrap();
        let request =
            xml(&format!("nmda:compare{{source=ds:{}}}", request.replacen(' ', " target=ds:", 1)));
        let reply = people.session("ann").request(&request.replace(NMDA, NAMESPACE));
        let answer = &reply.element.children[0];
        let found = match (&*answer.namespace, &*answer.name) {
            (NAMESPACE, "differences") => {
                Vec::from_iter(answer.child("yang-patch").all("edit").map(edit)).join("; ")
            }
            (NAMESPACE, name) => name.to_owned(),
            _ => reply.error().tag,
        };
        assert_eq!(found.replace("/quorate-test-access:box/", ""), expected.trim(), "{line}");
    }
}

/// Returns the parts of an edit. `+` marks the value, and `-` the source value.
fn edit(edit: &Element) -> String {
    let part = |it: &Element| match &*it.name {
        "value" => format!("+{}", outline(it)),
        "source-value" => format!("-{}", outline(it)),
        _ => it.text.clone(),
    };
    assert_eq!(edit.children[0].name, "edit-id");
    Vec::from_iter(edit.children[1..].iter().map(part)).join(" ")
}

fn outline(parent: &Element) -> String {
    let one = |it: &Element| {
        assert!(it.namespace.starts_with("urn:quorate:test:"), "{it:?}");
        let origin = it
            .attributes
            .get(&("urn:ietf:params:xml:ns:yang:ietf-origin".to_owned(), "origin".to_owned()));
        let origin = origin
            .map(|it| format!("@{}", it.rsplit([':', '}']).next().unwrap()))
            .unwrap_or_default();
        match it.children.is_empty() {
            true => format!("{}{origin}={}", it.name, it.text),
            false => format!("{}{origin}{{{}}}", it.name, outline(it)),
        }
    };
    Vec::from_iter(parent.children.iter().map(one)).join(" ")
}

/// Runs a script with this content of `/box` in running, and this edit of it in the candidate.
#[track_caller]
fn check_staged(rules: &str, running: &str, staged: &str, script: &str) {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.reset(rules, &format!("box{{{running}}}"));
    people.ask("root", &format!("stage box{{{staged}}}")).ok();
    check(&mut people, script);
}

/// Runs a script with these ports in running, while the device reports `value` at `path`.
#[track_caller]
fn check_device(ports: &str, path: &str, value: Value, script: &str) {
    let mut settings = settings();
    settings.modules = Some(vec!["box".to_owned()]);
    settings.arguments = vec![
        "--yang-dir".to_owned(),
        root().join("netconf-tests/applications/yang").display().to_string(),
    ];
    let agent = Agent::start_with(settings);
    agent
        .session()
        .edit("running", &xml(&format!("ports{{{ports}}}")).replace("test:access\"", "test:box\""))
        .ok();
    let mut device = Socket::attach(&agent, "device", json!({ "states": [path] }));
    device.request("state", json!({ "edits": [{ "path": path, "value": value }] })).unwrap();
    check(&mut People::at(&agent), script);
}

/// 3. Equal datastores have an empty patch.
#[test]
fn the_patch_turns_the_source_into_the_target() {
    check_staged("nothing", "name=a tag=a", "name=&lt; tag@delete=a pair{x=a/b y=é,}",
        "running candidate => delete tag=a -tag=a; replace name +name=< -name=a; create pair=a%2Fb,%C3%A9%2C +pair{x=a/b y=é,}
         candidate intended report-origin => delete pair=a%2Fb,%C3%A9%2C -pair{x=a/b y=é,}; replace name +name=a -name=<; create tag=a +tag=a
         running intended =>
         candidate candidate all =>
         intended operational =>");
}

/// RFC 8072, 2.5.
#[test]
#[ignore = "slow"]
fn a_changed_order_is_a_move() {
    let steps = "step{x=1} step{x=2} step{x=3}";
    check_staged(
        "nothing",
        steps,
        "step@first{x=3}",
        "running candidate => move step=3 first
         candidate running => move step=3 step=2 after",
    );
    check_staged(
        "nothing",
        steps,
        "step@first{x=0}",
        "running candidate => create step=0 +step{x=0}; move step=0 first",
    );
}

/// 3 and 4. An entry is not missing just because the filter selects nothing in it.
#[test]
fn filters_limit_the_comparison() {
    check_staged("nothing", "name=a mode=on item{id=1 x=1} step{x=1} step{x=2 y=2}", "name=b item{id=1 x@delete} item{id=2 x=2 y=2} step{x=1 y=1}",
        "running candidate subtree-filter{a:box{name}} => replace name +name=b -name=a
         running candidate subtree-filter{a:box{item{id=1}}} => delete item=1/x -x=1
         running candidate xpath-filter=//a:item/a:x => delete item=1/x -x=1; create item=2 +item{id=2 x=2}
         running candidate xpath-filter=//a:step/a:y => create step=1/y +y=1
         running candidate xpath-filter=//a:name[.='a'] => replace name +name=b -name=a
         running candidate xpath-filter=//a:mode =>
         running candidate xpath-filter=//a:secret => no-matches
         running candidate subtree-filter => no-matches");
}

#[test]
fn wrong_parameters_are_refused() {
    check_staged(
        "nothing",
        "",
        "",
        "running => missing-element
         running startup => invalid-value
         nowhere running => invalid-value
         running candidate colour => unknown-element
         running candidate xpath-filter=/a:box[ => invalid-value
         running candidate xpath-filter=1 => invalid-value",
    );
}

#[test]
#[ignore = "slow"]
fn the_number_of_differences_is_limited() {
    let tags = String::from_iter((0..=100_000).map(|it| format!("tag={it} ")));
    check_staged("nothing", "", &tags, "running candidate => too-big");
}

/// 3. State can have lists without keys, and repeated values.
#[test]
fn state_is_compared_only_with_all() {
    check_device("", "/box:health", json!({ "sample": [1, 1], "event": [{ "text": "a" }, { "text": "b" }] }),
        "running operational =>
         operational operational xpath-filter=/health =>
         running operational all report-origin xpath-filter=/health/sample => create /box:health/sample=1 +sample=1; create /box:health/sample=1 +sample=1
         operational running all xpath-filter=/health/event => delete /box:health/event -event{text=a}; delete /box:health/event -event{text=b}");
}

#[test]
fn report_origin_annotates_the_values_of_operational() {
    check_device("port{name=a speed=1}", "/box:ports/port",
        json!([{ "name": "a", "speed": 2 }, { "name": "z", "mtu": 9, "@mtu": { "origin": "learned" } }]),
        "intended operational => create /box:ports/port=z +port{name=z mtu=9}; replace /box:ports/port=a/speed +speed=2 -speed=1
         intended operational report-origin xpath-filter=/ports/port/mtu => create /box:ports/port=z +port@system{name=z mtu@learned=9}
         operational intended report-origin xpath-filter=/ports/port/speed => replace /box:ports/port=a/speed +speed=1 -speed@system=2");
}

/// The first case is the example of section 5: the device uses the default instead of the configured value.
#[test]
#[ignore = "slow"]
fn defaults_differ_only_from_other_values() {
    for (configured, reported, expected) in [
        (
            9,
            json!({ "name": "a", "@": { "origin": "learned" }, "mtu": 1500 }),
            "replace /box:ports/port=a/mtu +mtu=9 -mtu@learned=1500",
        ),
        (
            1500,
            json!({ "name": "a", "mtu": 9 }),
            "replace /box:ports/port=a/mtu +mtu=1500 -mtu@system=9",
        ),
        (1500, json!({ "name": "a" }), ""),
        (
            1500,
            json!({ "name": "a", "@": { "applied": false } }),
            "create /box:ports/port=a +port{name=a mtu=1500}",
        ),
    ] {
        let script = ["", " xpath-filter=/ports/port/mtu"]
            .map(|filter| format!("operational intended report-origin{filter} => {expected}"));
        check_device(
            &format!("port{{name=a mtu={configured}}}"),
            "/box:ports/port",
            json!([reported]),
            &script.join("\n"),
        );
    }
}

/// 8. A hidden entry is not the point of a move either.
#[test]
#[ignore = "slow"]
fn hidden_data_are_never_shown() {
    check_staged("deny read /a:box/a:secret; deny read /a:box/a:item/a:y; deny read /a:box/a:step[a:x='hidden']",
        "name=a secret=old step{x=1}", "secret=new vault{x=1} item{id=1 y=hidden} step@first{x=0} step@first{x=hidden}",
        "running candidate all => create item=1 +item{id=1}; create step=0 +step{x=0}; move step=0 first
         candidate operational => delete item=1 -item{id=1}; delete step=0 -step{x=0}
         running candidate xpath-filter=/a:box[a:secret='new'] => no-matches");
    for name in ["compare", "get-data"] {
        check_staged(
            &format!("deny exec rpc-name={name}"),
            "",
            "",
            "running candidate => access-denied",
        );
    }
}
