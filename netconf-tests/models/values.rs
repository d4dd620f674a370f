//! The values that types accept, their stored form, and the errors for other values.

use super::{c, edit, module, read, refused, serve, start, with_content};
use crate::support::access;
use crate::support::agent::Agent;

fn zones() -> Agent {
    start(&[("zones", include_bytes!("zones.yang"))]).unwrap()
}

#[test]
#[ignore = "slow"]
fn domain_names_are_stored_in_lower_case() {
    let agent = zones();
    let host = |name| format!("<host><port>65</port><name>{name}</name></host>");
    edit(&agent, &format!("<zone>lab.example</zone>{}<main>B.x</main>", host("B.X"))).ok();
    edit(
        &agent,
        "<zone>Lab.Example</zone><host xmlns:y='urn:ietf:params:xml:ns:yang:1' y:insert='before' \
                  y:key=\"[m:port='65'][m:name='B.X']\"><port>65</port><name>C.X</name></host>",
    )
    .ok();
    let all = format!("<zone>lab.example</zone>{}{}<main>b.x</main>", host("c.x"), host("b.x"));
    agent.session().holds("running", &c(&all));
    assert!(read(&agent, &host("C.X")).contains("c.x"));
    refused(&agent, &(host("D.x") + &host("d.X")), "two spellings");
    edit(&agent, "<zone nc:operation='create'>LAB.example</zone>").fails_with("data-exists");
    edit(&agent, "<place>/m:c/m:zone[.='LAB.example']</place>").ok();
    edit(&agent, "<zone nc:operation='delete'>LAB.example</zone><place nc:operation='delete'/>")
        .ok();
}

#[test]
#[ignore = "slow"]
fn an_access_rule_covers_every_spelling_of_a_domain() {
    let agent = zones();
    let rule = "<nacm xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-acm'><rule-list><name>l</name>\
                <group>staff</group><rule><name>r</name><path xmlns:m='urn:m'>/m:c/m:zone[.='Hidden.X']</path>\
                <action>deny</action></rule></rule-list></nacm>";
    agent.session().edit("running", &(c("<zone>Hidden.X</zone><zone>open.x</zone>") + rule)).ok();
    let seen = access::People::at(&agent).session("ann").read("running");
    assert!(seen.contains("open.x") && !seen.contains("idden"), "{seen}");
}

#[test]
#[ignore = "slow"]
fn patterns_of_derived_types_apply_to_every_kind_of_request() {
    let agent = zones();
    let old = "<since>1999-01-01T00:00:00Z</since>";
    refused(&agent, old, "1999");
    refused(&agent, "<event><at>1999-12-31T23:30:00-01:00</at></event>", "1999");
    refused(&agent, "<id>none</id>", "valid uuid");
    let mut session = agent.session();
    session.edit("candidate", &c(old)).fails_with("invalid-value");
    let source = format!("<source><config>{}</config></source>", c(old));
    session.request(&format!("<validate>{source}</validate>")).fails_with("invalid-value");
    session
        .request(&format!("<copy-config><target><running/></target>{source}</copy-config>"))
        .fails_with("invalid-value");
    edit(&agent, "<since>2000-01-01T00:30:00+01:00</since>").ok();
    assert!(read(&agent, "").contains("1999-12-31T23:30:00"));
}

#[test]
#[ignore = "slow"]
fn the_size_of_a_repetition_does_not_change_its_class() {
    let counts = [128, 255, 4096];
    let leaf = |n| format!(r"leaf w{n} {{ type string {{ pattern '\w{{1,{n}}}(-é)?'; }} }}");
    let agent = with_content(&counts.map(leaf).concat());
    for n in counts {
        let accepts = |value: &str| edit(&agent, &format!("<w{n}>{value}</w{n}>")).is_ok();
        assert_eq!(["a+b", "ж-é", &"ü".repeat(n)].map(accepts), [true; 3], "{n}");
        assert_eq!(["a_b", "a-ж", "a«", &"ü".repeat(n + 1)].map(accepts), [false; 4], "{n}");
    }
}

#[test]
fn string_functions_see_identities_with_the_prefix_of_the_import() {
    let link = module(
        "m",
        r#"import media { prefix md; } container c {
        leaf kind { type identityref { base md:medium; } }
        leaf colour { type uint16; when "starts-with(../kind, 'md:fibre')";
          must "substring-before(../kind, ':') = 'md'"; must "../kind = string(../kind)";
          must "derived-from-or-self(../kind, string(../kind))"; } }"#,
    );
    let media = module(
        "media",
        "identity medium; identity fibre { base medium; } identity air { base medium; }",
    );
    let agent = serve(&[("m", &link), ("media", &media)]);
    let with = |kind| {
        edit(&agent, &format!("<kind xmlns:x='urn:media'>x:{kind}</kind><colour>1</colour>"))
    };
    with("air").fails_with("unknown-element");
    with("fibre").ok();
}

#[test]
fn a_reference_without_instance_passes_the_text_to_the_next_member() {
    let agent = with_content(
        "leaf-list number { type uint16; } leaf-list name { type string; }
        leaf to { type union { type leafref { path ../number; } type leafref { path ../name; } } }",
    );
    edit(&agent, "<name>007</name><to>007</to>").ok();
    let json = crate::shell::script(&agent, "show configuration c | display json").ok();
    assert!(json.contains(r#""to": "007""#), "{json}");
    refused(&agent, "<name nc:operation='delete'>007</name>", "007");
    edit(&agent, "<number>8</number><name>008</name><to>008</to>").ok();
    assert!(read(&agent, "").contains("<to>8<"));
    refused(&agent, "<to>009</to>", "009");
}

#[test]
fn white_space_counts_only_in_strings() {
    let agent = serve(&[(
        "m",
        &module(
            "m",
            "identity fuel; identity wood { base fuel; } container c {
        leaf i { type identityref { base fuel; } } leaf b { type boolean; } leaf n { type empty; }
        leaf e { type enumeration { enum up; } } leaf p { type instance-identifier; }
        leaf u { type union { type boolean; type string; } }
        leaf v { type union { type boolean; type string { length 1; } } } }",
        ),
    )]);
    edit(&agent, "<i>\n m:wood\n</i><b> true </b><n>\n</n><e> up </e><p> /m:c/m:b\n</p><u> true</u><v> true</v>").ok();
    let data = read(&agent, "");
    for part in [">m:wood<", "<b>true<", "<e>up<", ">/m:c/m:b<", "<u> true<", "<v>true<"] {
        assert!(data.contains(part), "{part}: {data}");
    }
    refused(&agent, "<v> x </v>", " x ");
}

#[test]
fn errors_name_the_type_instead_of_a_long_pattern() {
    let agent = serve(&[(
        "m",
        &module(
            "m",
            "import ietf-inet-types { prefix inet; } import iana-crypt-hash { prefix h; }
        container c { leaf d { type inet:domain-name; } leaf a { type inet:ipv4-address; }
        leaf i { type inet:ip-address; } leaf p { type h:crypt-hash; } }",
        ),
    )]);
    for (leaf, reason) in [
        ("d", "valid domain-name"),
        ("a", "valid ipv4-address"),
        ("i", "valid ip-address"),
        ("p", "write $0$"),
    ] {
        refused(&agent, &format!("<{leaf}>a b</{leaf}>"), reason);
    }
}
