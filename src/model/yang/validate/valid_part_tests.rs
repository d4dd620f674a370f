//! Tests of `valid_part`.

use super::Before;
use super::tests::settle_indexed;
use super::valid_part::valid_part;
use crate::base::limits::{FITTING_ERRORS_MAX, FITTING_ROUNDS_MAX};
use crate::base::steps::Steps;
use crate::yang::libyang::compile_for_test;
use crate::yang::print::print_all;
use crate::yang::schema::Schema;
use crate::yang::tree::Seed;
use crate::yang::tree::Tree;
use std::sync::Arc;

const MODEL: &str = r#"module v { yang-version 1.1; namespace "urn:v"; prefix v;
    list server { key name; unique "port"; leaf name { type string; }
      leaf address { type string; mandatory true; }
      leaf port { type uint16; } leaf backup { type leafref { path "/server/name"; } }
      container tls { leaf level { type uint8; must ". > 1"; } } }
    list link { key to; leaf to { type leafref { path "/server/name"; } } }
    list next { key k; leaf k { type uint16; }
      leaf to { mandatory true; type leafref { path "/next/k"; } } }
    container system { leaf host { type string; mandatory true; } leaf place { type string; }
      container clock { choice source { mandatory true; leaf ntp { type string; }
        leaf radio { type empty; }
          leaf server { type leafref { path "/server/name"; } } } } }
    leaf depth { type uint8; } leaf least { type uint8; default 5; must "not(. > /depth)"; }
    leaf-list few { type uint8; max-elements 2; }
    leaf mode { type string; } leaf speed { when "/mode = 'manual'"; type uint8; }
    list far { key k; leaf k { type uint16; } leaf v { type int16; }
      leaf to { type leafref { path "/far/k"; } } must "not(to) or deref(to)/../v >= 0"; }
    leaf-list level { type uint8; default 5; must "not(/mode = 'low')"; }
    leaf dhcp { type string; must "not(/fixed)"; } leaf fixed { type string; must "not(/dhcp)"; }
    list item { key k; must "count(/item) < 3"; leaf k { type uint8; }
      leaf f { type uint8; must ". < 5"; } }
    list rule { key name; ordered-by user; leaf name { type string; }
      must "name != 'y' or /system/host"; }
    container remote { must "not(access/telnet = 'true') and count(access/host) < 3";
      leaf address { type string; } container access { leaf telnet { type boolean; }
        leaf-list host { type uint8; } } }
    container policy { leaf x { type string; }
      list use { key to; leaf to { type leafref { path "/server/name"; } } } must "not(/mode = 'none')"; } }"#;
const SYSTEM: &str = "<system><host>h</host><clock><ntp>n</ntp></clock></system>";

fn tree(schema: &Schema, content: &str) -> Tree {
    let text = format!("<data xmlns=\"urn:v\">{content}</data>");
    let edit = crate::document::read_document(text.as_bytes(), schema).unwrap();
    crate::datastore::apply::tree_of(schema, Seed(1), &edit).unwrap()
}

fn print(schema: &Arc<Schema>, tree: &Tree) -> String {
    String::from_utf8(print_all(schema, tree)).unwrap().replace(" xmlns=\"urn:v\"", "")
}

/// Returns the remaining configuration, the removed parts, and the number of nodes that are
/// still missing.
fn run(content: &str, initial: &str, steps: u64) -> Result<(String, String, usize), String> {
    let schema = compile_for_test(&[("v", MODEL)]);
    let (tree, initial) = (tree(&schema, content), tree(&schema, initial));
    let part = valid_part(&schema, &tree, &initial, &Steps::only(steps))?;
    for known in [Before::Unknown, Before::MayBeIncomplete] {
        let found = settle_indexed(&schema, &part.tree, known, &part.tree).err();
        assert_eq!(found.unwrap_or_default(), part.missing, "{known:?}");
    }
    let removed = part.removed.iter().map(|removed| print(&schema, &removed.part));
    Ok((print(&schema, &part.tree), removed.collect(), part.missing.len()))
}

#[track_caller]
fn check(content: &str, left: &str, removed: &str) {
    let whole = |content: &str| format!("{content}{SYSTEM}");
    let expected = (sorted(&whole(left)), removed.to_owned(), 0);
    assert_eq!(run(&whole(content), "", u64::MAX), Ok(expected));
}

/// Returns the content in the order in which it is printed.
fn sorted(content: &str) -> String {
    let schema = compile_for_test(&[("v", MODEL)]);
    print(&schema, &tree(&schema, content))
}

#[test]
fn the_smallest_invalid_part_is_removed() {
    let good = "<server><name>a</name><address>1</address><port>5</port></server>";
    for (bad, left, removed) in [
        ("<server><name>b</name></server>", "", "<server><name>b</name></server>"),
        (
            "<server><name>b</name><address>2</address><backup>x</backup></server>",
            "<server><name>b</name><address>2</address></server>",
            "<backup>x</backup>",
        ),
        (
            "<server><name>b</name><address>2</address><tls><level>1</level></tls></server>",
            "<server><name>b</name><address>2</address></server>",
            "<level>1</level>",
        ),
        (
            "<server><name>b</name><address>2</address><port>5</port></server>",
            "",
            "<server><name>b</name><address>2</address><port>5</port></server>",
        ),
        ("<link><to>x</to></link>", "", "<link><to>x</to></link>"),
        ("<few>1</few><few>2</few><few>3</few>", "<few>1</few><few>2</few>", "<few>3</few>"),
        ("<mode>x</mode><speed>1</speed>", "<mode>x</mode>", "<speed>1</speed>"),
    ] {
        check(&format!("{good}{bad}"), &format!("{good}{left}"), removed);
    }
}

/// Each of these parts alone is valid, but together with another one it is not.
#[test]
fn removed_parts_that_have_become_valid_are_put_back() {
    let server = |name: &str, more: &str| {
        format!("<server><name>{name}</name><address>1</address>{more}</server>")
    };
    // The first entry is removed because of its level, so the second one may have the port.
    let bad = "<server><name>a</name><port>5</port></server>";
    let good = server("b", "<port>5</port>");
    check(&format!("{bad}{good}"), &good, bad);
    // These exclude each other.
    check("<dhcp>1</dhcp><fixed>1</fixed>", "<dhcp>1</dhcp>", "<fixed>1</fixed>");
    // There is room for two of these, and none may have the leaf.
    let item = |k: u8, f: &str| format!("<item><k>{k}</k>{f}</item>");
    let all: String = (1..=4).map(|k| item(k, "<f>9</f>")).collect();
    let removed = format!("{f}{f}{}{}", item(3, "<f>9</f>"), item(4, "<f>9</f>"), f = "<f>9</f>");
    check(&all, &format!("{}{}", item(1, ""), item(2, "")), &removed);
    // The user has ordered these entries.
    let rules: String =
        ["z", "y", "x"].map(|name| format!("<rule><name>{name}</name></rule>")).concat();
    let stored = format!("{rules}<system><clock><ntp>n</ntp></clock></system>");
    let expected = (sorted(&format!("{rules}{SYSTEM}")), String::new(), 0);
    assert_eq!(run(&stored, SYSTEM, u64::MAX), Ok(expected));
}

/// The constraint of a container concerns some of its children. The others stay.
#[test]
fn the_rest_of_a_container_with_a_constraint_is_put_back() {
    let remote = |telnet: &str, hosts: &[u8]| {
        let hosts: String = hosts.iter().map(|host| format!("<host>{host}</host>")).collect();
        format!("<remote><address>1</address><access>{telnet}{hosts}</access></remote>")
    };
    let telnet = "<telnet>true</telnet>";
    check(&remote(telnet, &[1, 2]), &remote("", &[1, 2]), telnet);
    check(&remote("", &[1, 2, 3, 4]), &remote("", &[1, 2]), "<host>3</host><host>4</host>");
}

#[test]
fn references_to_removed_parts_are_removed_too() {
    let (lost, link) = ("<server><name>b</name></server>", "<link><to>b</to></link>");
    check(&format!("{link}{lost}<mode>x</mode>"), "<mode>x</mode>", &format!("{lost}{link}"));
}

/// Returns entries of which each refers to the next one, and the last one to an entry that does
/// not exist.
fn chain(length: u32) -> String {
    (1..=length).map(|k| format!("<next><k>{k}</k><to>{}</to></next>", k + 1)).collect()
}

#[test]
fn entries_beside_a_chain_of_references_are_kept() {
    let good = "<next><k>9000</k><to>9000</to></next>";
    // Each entry takes two rounds: the first removes the reference, and the second the entry.
    let bad = chain(FITTING_ROUNDS_MAX / 2 - 1);
    let (left, removed, _) = run(&format!("{bad}{good}{SYSTEM}"), "", u64::MAX).unwrap();
    assert_eq!(left, sorted(&format!("{good}{SYSTEM}")));
    assert_eq!(removed.len(), bad.len(), "{removed}");
}

/// Without its reference, an entry is valid again, although the constraint of the entry was
/// violated, too.
#[test]
fn a_reference_is_removed_before_the_entry_around_it() {
    let entry = |k: u32, v: i32, to: &str| format!("<far><k>{k}</k><v>{v}</v>{to}</far>");
    let to = |k: u32| format!("<to>{k}</to>");
    let good: String = (0..100).map(|k| entry(k, 1, &to(k + 1))).collect();
    let bad = entry(101, 1, &to(102));
    let content = format!("{good}{}{bad}{}", entry(100, 1, &to(101)), entry(102, -5, ""));
    let left = format!("{good}{}{}", entry(100, 1, ""), entry(102, -5, ""));
    check(&content, &left, &format!("{}{bad}", to(101)));
}

#[test]
fn a_long_chain_of_references_is_removed_with_its_list() {
    let all = chain(2 * FITTING_ROUNDS_MAX);
    let rest = format!("<mode>x</mode>{SYSTEM}");
    let (left, removed, lacking) = run(&format!("{all}{rest}"), "", u64::MAX).unwrap();
    assert_eq!((left, lacking), (sorted(&rest), 0));
    assert_eq!(removed.len(), all.len(), "{removed}");
}

#[test]
fn more_errors_than_one_round_reports_are_found_in_later_rounds() {
    let lost: String = (0..3 * FITTING_ERRORS_MAX)
        .map(|number| format!("<server><name>{number:09}</name></server>"))
        .collect();
    check(&format!("{lost}<mode>x</mode>"), "<mode>x</mode>", &lost);
}

/// No removal can resolve such an error.
#[test]
fn missing_mandatory_nodes_are_copied_from_the_initial_configuration_or_reported() {
    let stored = "<mode>x</mode><system><place>p</place></system>";
    let filled = "<mode>x</mode><system><host>h</host><place>p</place>\
                  <clock><ntp>n</ntp></clock></system>";
    let initial = format!("{SYSTEM}<server><name>b</name><address>2</address></server>");
    let expected = |content, lacking| Ok((sorted(content), String::new(), lacking));
    assert_eq!(run(stored, &initial, u64::MAX), expected(filled, 0));
    assert_eq!(run(stored, "", u64::MAX), expected(stored, 2));
}

/// A container without `presence` always exists. So do leafs with a default value.
#[test]
fn nothing_is_removed_for_a_constraint_of_a_node_that_always_exists() {
    let kept = |content: &str| sorted(&format!("{content}{SYSTEM}"));
    for content in [
        "<mode>none</mode>",
        "<mode>none</mode><policy><x>1</x></policy>",
        "<mode>x</mode><depth>1</depth>",
        "<depth>1</depth><least>7</least>",
        "<mode>low</mode>",
    ] {
        let whole = format!("{content}{SYSTEM}");
        assert_eq!(run(&whole, "", u64::MAX), Ok((kept(content), String::new(), 1)));
    }
    let whole = format!("<depth>1</depth>{SYSTEM}");
    let filled = Ok((kept("<depth>1</depth><least>0</least>"), String::new(), 0));
    assert_eq!(run(&whole, &format!("<least>0</least>{SYSTEM}"), u64::MAX), filled);
}

/// The container is put back after the server to which it refers was removed.
#[test]
fn a_part_that_is_put_back_is_validated_again() {
    let lost = "<server><name>b</name></server>";
    let content = format!("<mode>none</mode>{lost}<policy><use><to>b</to></use></policy>{SYSTEM}");
    let removed = format!("{lost}<use><to>b</to></use>");
    let expected = (sorted(&format!("<mode>none</mode>{SYSTEM}")), removed, 1);
    assert_eq!(run(&content, "", u64::MAX), Ok(expected));
}

/// The operator has deleted `x`. Its return does not satisfy the constraint.
#[test]
fn nothing_is_copied_from_the_initial_configuration_if_that_does_not_help() {
    let stored = format!("<mode>none</mode>{SYSTEM}");
    let expected = Ok((sorted(&stored), String::new(), 1));
    assert_eq!(run(&stored, &format!("<policy><x>1</x></policy>{SYSTEM}"), u64::MAX), expected);
}

/// The initial configuration contains the missing node, but not the entry to which it refers.
#[test]
fn an_invalid_part_of_the_initial_configuration_is_not_used() {
    let stored = "<mode>x</mode><system><host>h</host></system>";
    let initial = "<system><clock><server>a</server></clock></system>";
    let expected = Ok((sorted(stored), String::new(), 1));
    assert_eq!(run(stored, initial, u64::MAX), expected);
}

#[test]
fn a_validation_that_takes_too_long_is_an_error() {
    assert!(run(&format!("<mode>x</mode>{SYSTEM}"), "", 10).is_err());
}

/// The entry was removed only because it lacks its reference.
#[test]
fn an_entry_without_its_reference_is_removed_for_the_same_reason() {
    let schema = compile_for_test(&[("v", MODEL)]);
    let content = format!("<next><k>1</k><to>2</to></next>{SYSTEM}");
    let (whole, nothing) = (tree(&schema, &content), tree(&schema, ""));
    let part = valid_part(&schema, &whole, &nothing, &Steps::only(u64::MAX)).unwrap();
    let reasons: Vec<_> =
        part.removed.iter().map(|removed| removed.reason.message.as_str()).collect();
    assert_eq!(reasons, ["the instance that \"2\" refers to does not exist"]);
}

/// An access list whose entries are removed one by one, and then with the list around them.
#[test]
#[ignore = "slow"]
fn no_entry_of_a_long_ordered_list_is_lost() {
    let model = r#"module v { yang-version 1.1; namespace "urn:v"; prefix v;
        list acl { key g; leaf g { type string; } leaf need { type string; mandatory true; }
          list ace { key name; ordered-by user; leaf name { type string; }
            leaf ok { type string; mandatory true; } } } }"#;
    let schema = compile_for_test(&[("v", model)]);
    let entries: String =
        (0..1200).map(|number| format!("<ace><name>{number:05}</name></ace>")).collect();
    let content = format!("<acl><g>a</g>{entries}<ace><name>99999</name><ok>1</ok></ace></acl>");
    let (whole, nothing) = (tree(&schema, &content), tree(&schema, ""));
    let part = valid_part(&schema, &whole, &nothing, &Steps::only(u64::MAX)).unwrap();
    let removed: String = part.removed.iter().map(|it| print(&schema, &it.part)).collect();
    assert_eq!(removed.matches("<ace>").count(), 1201);
}

/// The operator has deleted `place`, and no constraint needs it.
#[test]
fn only_the_needed_nodes_are_copied_from_the_initial_configuration() {
    let stored = "<mode>x</mode>";
    let initial = "<system><host>h</host><place>p</place><clock><ntp>n</ntp></clock></system>\
                   <policy><x>1</x></policy>";
    let expected = (sorted(&format!("{stored}{SYSTEM}")), String::new(), 0);
    assert_eq!(run(stored, initial, u64::MAX), Ok(expected));
}
