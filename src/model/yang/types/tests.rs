//! Compares the accepted values and their canonical forms with the RFC and with libyang.

use super::{ModuleNames, PrefixResolver, PrefixSink, ValueError};
use crate::yang::libyang::compile_for_test;
use crate::yang::schema::{Lookup, NodeId, Schema, Type};
use proptest::prelude::*;
use std::sync::{Arc, OnceLock};

const BASES: &str =
    r#"module bases { namespace "urn:bases"; prefix b; identity base1; identity base2; }"#;

const OTHER: &str = r#"module other { namespace "urn:other"; prefix o; import bases { prefix b; }
  identity far { base b:base1; } }"#;

const MODEL: &str = r#"module m {
  yang-version 1.1; namespace "urn:m"; prefix m;
  import bases { prefix b; }
  import other { prefix o; }
  import ietf-inet-types { prefix inet; }
  import ietf-yang-types { prefix yang; }
  import ietf-netconf-acm { prefix nacm; }
  feature off;
  identity one { base b:base1; }
  identity both { base b:base1; base b:base2; }
  identity unrelated;
  leaf bool { type boolean; }
  leaf i8 { type int8; }
  leaf i64 { type int64; }
  leaf ranged { type int32 { range "-10..-5 | 5..10" { error-message "bad range";
    error-app-tag "my-tag"; } } }
  leaf u8 { type uint8; }
  leaf u64 { type uint64; }
  leaf dec { type decimal64 { fraction-digits 2; range "-1.5..100"; } }
  leaf dec18 { type decimal64 { fraction-digits 18; } }
  leaf str { type string { length "2..4" { error-app-tag "len"; } } }
  leaf pat { type string { pattern "[a-z]*" { error-message "lower case only";
    error-app-tag "pat"; }
                           pattern "x.*" { modifier invert-match; } } }
  leaf word { type string { pattern '\w+'; } }
  leaf any-string { type string; }
  leaf enm { type enumeration { enum up; enum down; enum "in between"; } }
  leaf bts { type bits { bit c { position 2; } bit a { position 0; } bit b; } }
  leaf bin { type binary { length "1..4"; } }
  leaf emp { type empty; }
  leaf idref { type identityref { base b:base1; } }
  leaf idref2 { type identityref { base b:base1; base b:base2; } }
  leaf inst { type instance-identifier { require-instance false; } }
  leaf ref { type leafref { path "/m:list/m:k"; } }
  leaf uni { type union { type int8; type enumeration { enum up; }
    type identityref { base b:base1; }
                          type string { pattern "[A-Z]+"; } } }
  leaf ip { type inet:ip-address; }
  leaf prefix4 { type inet:ipv4-prefix; }
  leaf prefix6 { type inet:ipv6-prefix; }
  leaf date { type yang:date-and-time; }
  leaf mac { type yang:mac-address; }
  leaf hex { type yang:hex-string; }
  leaf domain { type inet:domain-name; }
  leaf host { type inet:host; }
  leaf xp { type yang:xpath1.0; }
  leaf nodeid { type nacm:node-instance-identifier; }
  leaf-list decs { type decimal64 { fraction-digits 1; } }
  container c { leaf-list values { type string; } leaf x { type int8; default "+07"; } }
  leaf hexdefault { type uint8; default "0x1F"; }
  leaf octdefault { type int16; default "010"; }
  leaf iddefault { type identityref { base b:base1; } default "o:far"; }
  list list { key "k j"; leaf j { type identityref { base b:base1; } } leaf k { type uint8; }
    leaf v { type string; }
    action reset; notification gone; }
  list keyless { config false; leaf v { type string; } }
  rpc run;
}"#;

fn schema() -> Arc<Schema> {
    static SCHEMA: OnceLock<Arc<Schema>> = OnceLock::new();
    let modules = [("bases", BASES), ("other", OTHER), ("m", MODEL)];
    Arc::clone(SCHEMA.get_or_init(|| compile_for_test(&modules)))
}

/// The prefixes in scope at an XML element.
struct XmlPrefixes;

impl PrefixResolver for XmlPrefixes {
    fn namespace(&self, prefix: &str) -> Option<&str> {
        match prefix {
            "" | "x" => Some("urn:m"),
            "y" => Some("urn:other"),
            "nowhere" => Some("urn:nowhere"),
            _ => None,
        }
    }
}

/// Assigns the prefix `p-` with the last part of the namespace.
struct TestPrefixSink;

impl PrefixSink for TestPrefixSink {
    fn prefix(&mut self, namespace: &str, _preferred: &str) -> String {
        format!("p-{}", namespace.trim_start_matches("urn:"))
    }
}

fn node(schema: &Schema, name: &str) -> NodeId {
    match schema.child_in_module(None, "m", name) {
        Lookup::Found(node) => node,
        Lookup::UnknownNamespace | Lookup::UnknownElement => panic!("{name} is unknown"),
    }
}

fn ours(leaf: &str, text: &str) -> Result<String, ValueError> {
    let schema = schema();
    let node = node(&schema, leaf);
    let names = ModuleNames { schema: &schema, default: schema.node(node).module };
    schema.canonical(node, text, &names).map(|text| text.to_string())
}

fn libyang(leaf: &str, text: &str) -> Result<String, String> {
    schema().libyang().oracle(&format!("/m:{leaf}"), text)
}

/// Checks that our canonical form and that of libyang are `expected`. `None` means that the value
/// is rejected.
#[track_caller]
fn check(leaf: &str, text: &str, expected: Option<&str>) {
    let (ours, libyang) = (ours(leaf, text), libyang(leaf, text));
    assert_eq!(ours.as_deref().ok(), expected, "{leaf} {text:?}: {ours:?}");
    assert_eq!(libyang.as_deref().ok(), expected, "{leaf} {text:?}: libyang returned {libyang:?}");
    assert!(ours.is_ok() || !ours.unwrap_err().message.is_empty());
}

#[test]
fn numbers_have_one_canonical_form() {
    for (leaf, text, expected) in [
        ("i8", "0", Some("0")),
        ("i8", "-128", Some("-128")),
        ("i8", "-129", None),
        ("i8", "127", Some("127")),
        ("i8", "128", None),
        ("i8", "+7", Some("7")),
        ("i8", "-0", Some("0")),
        ("i8", "007", Some("7")),
        ("i8", " 7\n", Some("7")),
        ("i8", "\u{b}7\u{c}", Some("7")),
        ("i8", "", None),
        ("i8", " ", None),
        ("i8", "-", None),
        ("i8", "+-1", None),
        ("i8", "7a", None),
        ("i8", "7 7", None),
        ("i8", "1.0", None),
        ("i8", "0x10", None),
        ("i8", "١", None),
        ("i64", "9223372036854775807", Some("9223372036854775807")),
        ("i64", "9223372036854775808", None),
        ("i64", "-9223372036854775808", Some("-9223372036854775808")),
        ("u8", "255", Some("255")),
        ("u8", "256", None),
        ("u8", "-1", None),
        ("u8", "-0", Some("0")),
        ("u8", "+5", Some("5")),
        ("u64", "18446744073709551615", Some("18446744073709551615")),
        ("u64", "18446744073709551616", None),
        ("u64", "-18446744073709551615", None),
        ("ranged", "-7", Some("-7")),
        ("ranged", "0", None),
        ("ranged", "11", None),
        ("dec", "1", Some("1.0")),
        ("dec", "+1.50", Some("1.5")),
        ("dec", "-0.0", Some("0.0")),
        ("dec", "-1.5", Some("-1.5")),
        ("dec", "-1.51", None),
        ("dec", "100.0", Some("100.0")),
        ("dec", "100.01", None),
        ("dec", "1.234", None),
        ("dec", "1.2300", Some("1.23")),
        ("dec", " 1.2 ", Some("1.2")),
        ("dec", ".5", None),
        ("dec", "", None),
        ("dec18", "9.223372036854775807", Some("9.223372036854775807")),
        ("dec18", "9.223372036854775808", None),
        ("dec18", "-9.223372036854775808", Some("-9.223372036854775808")),
        ("dec18", "10", None),
    ] {
        check(leaf, text, expected);
    }
}

#[test]
fn text_values_are_checked_against_their_types() {
    for (leaf, text, expected) in [
        ("bool", "true", Some("true")),
        ("bool", "True", None),
        ("bool", "1", None),
        ("bool", " true", None),
        ("str", "é€", Some("é€")),
        ("str", "a", None),
        ("str", "abcde", None),
        ("any-string", "", Some("")),
        ("any-string", " a\tb\n", Some(" a\tb\n")),
        ("any-string", "a\u{1}", None),
        ("any-string", "a\u{1f600}", Some("a\u{1f600}")),
        ("pat", "abc", Some("abc")),
        ("pat", "", Some("")),
        ("pat", "aBc", None),
        ("pat", "xa", None),
        ("word", "abc1", Some("abc1")),
        ("word", "a b", None),
        ("enm", "up", Some("up")),
        ("enm", "in between", Some("in between")),
        ("enm", "Up", None),
        ("enm", "", None),
        ("enm", " up", None),
        ("bts", "", Some("")),
        ("bts", "b a", Some("a b")),
        ("bts", " c\n a ", Some("a c")),
        ("bts", "a a", None),
        ("bts", "d", None),
        ("bin", "QQ==", Some("QQ==")),
        ("bin", "QUJDRA==", Some("QUJDRA==")),
        ("bin", "QUJDREU=", None),
        ("bin", "", None),
        ("bin", "QQ=", None),
        ("bin", "Q!==", None),
        ("emp", "", Some("")),
        ("emp", "x", None),
    ] {
        check(leaf, text, expected);
    }
}

#[test]
fn strings_with_noncharacters_are_rejected() {
    // RFC 7950, 9.4 and 14 (`yang-char`). libyang accepts U+FFFE and U+FFFF.
    for text in ["\u{ffff}", "\u{fffe}", "\u{fdd0}", "\u{1ffff}"] {
        assert!(ours("any-string", text).is_err(), "{text:?}");
    }
}

#[test]
fn canonical_identities_have_module_names() {
    for (leaf, text, expected) in [
        ("idref", "one", Some("m:one")),
        ("idref", "m:one", Some("m:one")),
        ("idref", "other:far", Some("other:far")),
        ("idref", "far", None),
        ("idref", "bases:base1", None),
        ("idref", "unrelated", None),
        ("idref", "nothing:one", None),
        ("idref", "", None),
        ("idref", "m:", None),
        ("idref2", "both", Some("m:both")),
        ("ref", "017", Some("17")),
        ("ref", "256", None),
        ("uni", "+5", Some("5")),
        ("uni", "up", Some("up")),
        ("uni", "one", Some("m:one")),
        ("uni", "UP", Some("UP")),
        ("uni", "128", None),
    ] {
        check(leaf, text, expected);
    }
    // RFC 7950, 9.10.2: the identity must be derived from all bases. libyang requires only one of
    // them.
    assert!(ours("idref2", "one").is_err());
}

#[test]
fn libyang_makes_foreign_types_canonical() {
    for (leaf, text, expected) in [
        ("ip", "192.0.2.1", Some("192.0.2.1")),
        ("ip", "2001:DB8::0:1", Some("2001:db8::1")),
        ("ip", "fe80::1%eth0", Some("fe80::1%eth0")),
        ("ip", "256.0.0.1", None),
        ("prefix4", "192.0.2.77/24", Some("192.0.2.0/24")),
        ("prefix6", "2001:DB8::1/32", Some("2001:db8::/32")),
        ("prefix6", "2001:DB8::1", None),
        ("date", "2026-11-21", None),
        ("date", "2026-11-32T10:00:00Z", None),
        ("mac", "00:1A:2b:3C:4d:5E", Some("00:1a:2b:3c:4d:5e")),
        ("hex", "AB:cd", Some("ab:cd")),
        ("domain", "example.org", Some("example.org")),
        ("domain", "exa mple", None),
        ("host", "192.0.2.1", Some("192.0.2.1")),
        ("host", "example.org", Some("example.org")),
        ("xp", "/m:list[m:k = '1']", Some("/m:list[m:k = '1']")),
        ("xp", "/m:list[", None),
    ] {
        check(leaf, text, expected);
    }
    // The canonical form of libyang contains the offset of the machine.
    let utc = ours("date", "2026-11-21T12:00:00+02:00");
    assert_eq!(utc.as_deref(), Ok("2026-11-21T10:00:00+00:00"));
    assert!(libyang("date", "2026-11-21T12:00:00+02:00").is_ok());
}

#[test]
fn errors_have_the_message_and_app_tag_of_the_restriction() {
    for (leaf, text, message, app_tag) in [
        ("ranged", "0", Some("bad range"), Some("my-tag")),
        ("str", "a", None, Some("len")),
        ("pat", "A", Some("lower case only"), Some("pat")),
        ("pat", "x", None, None),
        ("i8", "200", None, None),
    ] {
        let error = ours(leaf, text).unwrap_err();
        if let Some(message) = message {
            assert_eq!(error.message, message);
        }
        assert_eq!(error.app_tag.as_deref(), app_tag, "{leaf}");
    }
}

#[test]
fn instance_identifiers_must_match_the_schema() {
    for (text, expected) in [
        ("/x:c", Some("/m:c")),
        ("/x:c/x:values[. = 'a\"b']", Some("/m:c/m:values[.='a\"b']")),
        ("/x:list[x:k='01'][x:j=\"y:far\"]/x:v", Some("/m:list[m:k='1'][m:j='other:far']/m:v")),
        ("/x:list[ x:j = 'x:one' ][x:k='1']", Some("/m:list[m:k='1'][m:j='m:one']")),
        ("/x:keyless[2]/x:v", Some("/m:keyless[2]/m:v")),
        ("/c/values[.='a']", Some("/m:c/m:values[.='a']")),
        ("/nothing", None),
        ("/x:nothing", None),
        ("/z:c", None),
        ("/nowhere:c", None),
        ("/x:list", None),
        ("/x:list[x:k='1']", None),
        ("/x:list[x:k='1'][x:k='1'][x:j='x:one']", None),
        ("/x:list[x:k='1'][x:v='1']", None),
        ("/x:list[x:k='300'][x:j='x:one']", None),
        ("/x:list[1]", None),
        ("/x:keyless[0]", None),
        ("/x:keyless", None),
        ("/x:c[1]", None),
        ("/x:c/x:values", None),
        ("/x:c/", None),
        ("x:c", None),
        ("/", None),
        ("", None),
        ("/x:list[x:k='1", None),
        ("/x:list[x:k=1]", None),
        ("/x:list[x:k='1'", None),
        ("/:c", None),
    ] {
        let schema = schema();
        let inst = node(&schema, "inst");
        let canonical = schema.canonical(inst, text, &XmlPrefixes);
        assert_eq!(canonical.as_deref().ok(), expected, "{text}: {canonical:?}");
        if let Some(canonical) = expected {
            // The canonical form of libyang names a module only where it changes. We must convert
            // that text to our canonical form.
            let inherited =
                canonical.replace("/m:", "/").replace("[m:", "[").replacen('/', "/m:", 1);
            assert_eq!(libyang("inst", &inherited).as_deref(), Ok(inherited.as_str()));
            assert_eq!(ours("inst", &inherited).as_deref(), Ok(canonical));
        }
    }
    let long = "/x:c".repeat(100_000);
    assert!(schema().canonical(node(&schema(), "inst"), &long, &XmlPrefixes).is_err());
}

#[test]
fn node_instance_identifiers_may_omit_keys() {
    for (text, expected) in [
        ("/", Some("/")),
        ("/x:list", Some("/m:list")),
        ("/x:list[x:k='1']/x:v", Some("/m:list[m:k='1']/m:v")),
        ("/x:list/x:reset", Some("/m:list/m:reset")),
        ("/x:list/x:gone", Some("/m:list/m:gone")),
        ("/x:run", Some("/m:run")),
        ("/x:nothing", None),
        ("", None),
    ] {
        let schema = schema();
        let canonical = schema.canonical(node(&schema, "nodeid"), text, &XmlPrefixes);
        assert_eq!(canonical.as_deref().ok(), expected, "{text}: {canonical:?}");
    }
}

#[test]
fn xml_prefixes_are_translated_in_both_directions() {
    for (leaf, xml, canonical, out) in [
        ("idref", "one", "m:one", "p-m:one"),
        ("idref", "x:one", "m:one", "p-m:one"),
        ("idref", "y:far", "other:far", "p-other:far"),
        ("uni", "y:far", "other:far", "p-other:far"),
        ("uni", "up", "up", "up"),
        ("uni", "5", "5", "5"),
        ("inst", "/x:c/x:x", "/m:c/m:x", "/p-m:c/p-m:x"),
        (
            "inst",
            "/x:list[x:k='1'][x:j='y:far']",
            "/m:list[m:k='1'][m:j='other:far']",
            "/p-m:list[p-m:k='1'][p-m:j='p-other:far']",
        ),
        ("nodeid", "/x:list/x:v", "/m:list/m:v", "/p-m:list/p-m:v"),
        ("nodeid", "/", "/", "/"),
        (
            "xp",
            "/x:c[y:z = 'y:far']",
            "/m:c[other:z = 'other:far']",
            "/p-m:c[p-other:z = 'p-other:far']",
        ),
        // These literals are no identities.
        (
            "xp",
            "/x:c[x:x = 'x:port'][x:x = 'other:port']",
            "/m:c[m:x = 'x:port'][m:x = 'other:port']",
            "/p-m:c[p-m:x = 'x:port'][p-m:x = 'other:port']",
        ),
        ("any-string", "x:one", "x:one", "x:one"),
    ] {
        let schema = schema();
        let node = node(&schema, leaf);
        let value = schema.canonical(node, xml, &XmlPrefixes).unwrap();
        assert_eq!(value, canonical);
        assert_eq!(schema.lexical(node, &value, &mut TestPrefixSink), out);
        let type_id = schema.type_of(node).unwrap();
        assert_eq!(schema.needs_prefixes(type_id), leaf != "any-string");
    }
    let schema = schema();
    assert!(schema.canonical(node(&schema, "xp"), "/z:c", &XmlPrefixes).is_err());
    assert!(schema.canonical(node(&schema, "idref"), "z:one", &XmlPrefixes).is_err());
    assert!(schema.canonical(node(&schema, "idref"), "nowhere:one", &XmlPrefixes).is_err());
}

#[test]
fn base64_may_contain_line_breaks_and_stray_bits() {
    // RFC 4648, 3.5: a decoder may accept any bits after the last octet. In the canonical form they
    // are zero.
    assert_eq!(ours("bin", "QU\nJD").as_deref(), Ok("QUJD"));
    assert_eq!(ours("bin", "QR==").as_deref(), Ok("QQ=="));
}

#[test]
fn defaults_are_canonical() {
    let schema = schema();
    for (path, expected) in
        [("hexdefault", "31"), ("octdefault", "8"), ("iddefault", "other:far"), ("c/x", "7")]
    {
        let mut at = None;
        for name in path.split('/') {
            at = match schema.child_in_module(at, "m", name) {
                Lookup::Found(node) => Some(node),
                Lookup::UnknownNamespace | Lookup::UnknownElement => panic!("{path} is unknown"),
            };
        }
        let crate::yang::schema::NodeKind::Leaf(leaf) = &schema.node(at.unwrap()).kind else {
            panic!("{path}")
        };
        assert_eq!(leaf.default.as_deref(), Some(expected), "{path}");
    }
}

#[test]
fn list_keys_are_ordered_by_value() {
    let schema = schema();
    let list = node(&schema, "list");
    let key = |k: &str, j: &str| schema.list_key(list, &[k.into(), j.into()]);
    assert!(key("9", "m:one") < key("10", "m:one"));
    assert!(key("10", "m:one") < key("10", "other:far"));
    let decs = node(&schema, "decs");
    let dec = |value: &str| schema.leaf_list_key(decs, value);
    assert!(dec("-10.0") < dec("-9.5") && dec("-9.5") < dec("0.0") && dec("9.5") < dec("10.0"));
}

#[test]
fn only_patterns_without_a_translation_are_checked_by_libyang() {
    let schema = schema();
    let info = |leaf| schema.type_info(schema.type_of(node(&schema, leaf)).unwrap());
    assert!(matches!(info("pat"), Type::String { .. }));
    assert!(matches!(info("domain"), Type::String { .. }));
    assert!(matches!(info("word"), Type::String { .. }));
    assert!(matches!(info("mac"), Type::Foreign { .. }));
}

/// Returns texts that are similar to the values of the types.
fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        "[ \t\n]{0,2}[+-]{0,2}[0-9]{0,20}[ \n]{0,1}",
        "[+-]?[0-9]{0,5}[.]{0,2}[0-9]{0,20}",
        "[a-z ]{0,6}",
        "(a|b|c|up|down|true|false|one|m:one|other:far| |:){0,4}",
        "[A-Za-z0-9+/=]{0,8}",
        "\\PC{0,6}",
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2000,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn native_types_agree_with_libyang(
        leaf in prop::sample::select(vec![
            "bool", "i8", "i64", "ranged", "u8", "u64", "dec", "dec18", "str", "pat",
            "any-string", "enm", "bts", "emp", "idref", "uni", "ref",
        ]),
        text in text(),
    ) {
        // RFC 7950, 9.3.1: a digit must follow the sign. libyang reads `+` and `+.0` as 0.
        let behind_sign = text.trim_start().trim_start_matches(['+', '-']);
        let is_decimal = leaf.starts_with("dec");
        if is_decimal && !behind_sign.starts_with(|c: char| c.is_ascii_digit()) {
            return Ok(());
        }
        let (ours, libyang) = (ours(leaf, &text), libyang(leaf, &text));
        prop_assert_eq!(
            ours.as_deref().ok(),
            libyang.as_deref().ok(),
            "{} {:?}: {:?} {:?}", leaf, text, ours, libyang
        );
    }

    #[test]
    fn canonical_values_do_not_change(
        leaf in prop::sample::select(vec![
            "i8", "u64", "dec18", "bts", "bin", "idref", "uni", "ip", "prefix6", "mac",
        ]),
        text in text(),
    ) {
        if let Ok(canonical) = ours(leaf, &text) {
            prop_assert_eq!(ours(leaf, &canonical), Ok(canonical));
        }
    }
}
