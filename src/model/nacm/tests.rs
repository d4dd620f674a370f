//! Single cases and limits. `oracle.rs` has random cases, and `netconf-tests` the rules of the RFC.

use super::classes::UserClasses;
use super::configuration::{Nacm, closed_for_repair, with_first_rules};
use super::readable::Readable;
use super::rights::{Rights, UserClass};
use super::rule::locks_everybody_out;
use crate::base::identity::Identity;
use crate::base::limits::{
    LOCKOUT_NAMES_MAX, READABLE_BYTES_MAX, USER_CLASS_KEPT_MS, USER_CLASSES_MAX,
};
use crate::base::steps::Steps;
use crate::base::time::Timestamp;
use crate::datastore::apply::{apply_edit, tree_of};
use crate::datastore::store::Datastore::{Candidate, Running};
use crate::datastore::testing::{edit_of, show, show_path};
use crate::document::read_fragment;
use crate::yang::libyang::compile_for_test;
use crate::yang::path_text;
use crate::yang::schema::Schema;
use crate::yang::tree::{DiffBase, Seed, Tree};
use std::sync::{Arc, LazyLock};

const ACM: (&str, &str) =
    ("ietf-netconf-acm", include_str!("../../../yang/ietf/ietf-netconf-acm.yang"));
const MODEL: &str = "module m { yang-version 1.1; namespace urn:m; prefix m;
  import ietf-netconf-acm { prefix nacm; }
  container c {
    leaf x { type string; }
    leaf-list ll { type string; ordered-by user; }
    list l { key k; leaf k { type string; } leaf v { type string; }
      container s { nacm:default-deny-all; leaf w { type string; } }
      list two { key 'i j'; leaf i { type string; } leaf j { type string; } leaf v { type string; } } }
    list u { key k; ordered-by user; leaf k { type string; } leaf v { type string; } }
    container p { presence yes; nacm:default-deny-write; leaf y { type string; } }
    choice ch { leaf one { type string; } leaf other { type string; } } }
  leaf cc { type string; }
  rpc ping; rpc wipe { nacm:default-deny-all; } }";
const AUGMENT: &str = "module n { namespace urn:n; prefix n; import m { prefix m; }
  augment /m:c/m:l { leaf more { type string; } } augment /m:c/m:p { leaf z { type string; } }
  rpc ping; }";

pub(super) static SCHEMA: LazyLock<Arc<Schema>> =
    LazyLock::new(|| compile_for_test(&[ACM, ("m", MODEL), ("n", AUGMENT)]));

pub(super) fn any_steps() -> Steps<'static> {
    Steps::only(u64::MAX)
}

pub(super) fn tree(text: &str) -> Tree {
    tree_of(&SCHEMA, Seed(1), &edit_of(&SCHEMA, text)).unwrap()
}

/// Returns a configuration with this content of `/nacm`.
pub(super) fn nacm(content: &str) -> Tree {
    let xml = format!(
        "<nacm xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-acm' xmlns:m='urn:m' xmlns:n='urn:n'>{content}</nacm>"
    );
    tree_of(&SCHEMA, Seed(1), &read_fragment(&xml, &SCHEMA).unwrap()).unwrap()
}

/// Returns a configuration with rules for all groups, each as `ACTION OPERATION PATH`.
pub(super) fn rules(rules: &[&str]) -> Tree {
    nacm(&rule_list("*", rules))
}

fn rule_list(group: &str, rules: &[&str]) -> String {
    let rule = |(name, rule): (usize, &&str)| {
        let words: Vec<&str> = rule.split(' ').collect();
        let [action, operation, path] = words[..] else { panic!("{rule}") };
        format!(
            "<rule><name>{name}</name><path>{path}</path><action>{action}</action>\
             <access-operations>{operation}</access-operations></rule>"
        )
    };
    let rules: String = rules.iter().enumerate().map(rule).collect();
    format!("<rule-list><name>{group}</name><group>{group}</group>{rules}</rule-list>")
}

/// Returns a user with the group `admin` from the transport.
fn user(name: &str) -> Identity {
    Identity { groups: vec!["admin".into()], ..Identity::for_user(name) }
}

/// Returns the rights of the user `a`.
pub(super) fn rights(rules: &Tree) -> Rights {
    Rights::new(&SCHEMA, Nacm::from_tree(&SCHEMA, rules).unwrap(), &user("a"), &any_steps())
        .unwrap()
}

fn check(rights: &Rights, before: &str, edit: &str) -> String {
    answer(rights, &tree(before), edit)
}

/// Returns `ok`, `failed`, or the path in the denial of an edit.
pub(super) fn answer(rights: &Rights, before: &Tree, edit: &str) -> String {
    let (before, edit) = (DiffBase::new(before), edit_of(&SCHEMA, edit));
    let checked = rights.check_edit(&before, &edit, &any_steps()).unwrap().and_then(|()| {
        let Ok(after) = apply_edit(&SCHEMA, &before, &edit) else { return Ok("failed") };
        rights.check_change(&before, &after.tree, Some(&edit), &any_steps()).unwrap().map(|()| "ok")
    });
    checked.map_or_else(|denied| show_path(&SCHEMA, &denied.path), str::to_owned)
}

#[test]
fn the_answer_to_an_edit_does_not_depend_on_hidden_data() {
    let rights = rights(&rules(&[
        "deny * /m:c/m:l",
        "deny * /m:c/m:x",
        "deny * /m:c/m:ll",
        "deny * /m:c/m:u[m:k='h']",
        "permit * /m:c/m:u",
    ]));
    for (edit, denied) in [
        ("c{ x=1 }", "/c/x"),
        ("c{ x:remove }", "/c/x"),
        ("c{ x:delete }", "/c/x"),
        ("c{ ll=1 }", "/c/ll=1"),
        ("c:create{}", "/c"),
        ("c{ u[new]@after=h }", "/c/u[new]"),
        ("c{ l[a] }", "/c/l[a]"),
        ("c{ l[a]:create }", "/c/l[a]"),
        ("none:c{ l[a]{ s{} } }", "/c/l[a]"),
    ] {
        for before in ["", "c{ x=1 ll=1 l[a] u[h] }", "c{ x=2 ll=2 l[b] }"] {
            assert_eq!(check(&rights, before, edit), denied, "{edit} on {before}");
        }
    }
}

#[test]
fn an_entry_without_readable_content_is_as_unknown_as_a_missing_one() {
    let permit =
        rule_list("*", &["permit read /m:c/m:l/m:v", "permit read /m:c/m:l/m:two[m:i='1']"]);
    let rights = rights(&nacm(&format!("<read-default>deny</read-default>{permit}")));
    for edit in ["c{ l[a]{ v:remove } }", "c{ l[a]{ v=1 } }", "none:c{ l[a]{ v:remove } }"] {
        for before in ["", "c{ l[a] }", "c{ l[a]{ two[2,2] s{ w=1 } } }"] {
            assert_eq!(check(&rights, before, edit), "/c/l[a]", "{edit} on {before}");
        }
    }
    assert_eq!(check(&rights, "c{ l[a]{ v=1 } }", "c{ l[a]{ v=1 } }"), "ok");
    assert_eq!(check(&rights, "c{ l[a]{ two[1,2] } }", "c{ l[a]{ v:remove } }"), "ok");
}

#[test]
fn a_new_entry_needs_a_right_of_its_own_but_a_container_does_not() {
    let rights = rights(&rules(&["permit * /m:c/m:l/m:k", "permit * /m:c/m:x"]));
    assert_eq!(check(&rights, "", "c{ x=1 }"), "ok");
    assert_eq!(check(&rights, "", "c{ l[a] }"), "/c/l[a]");
}

#[test]
fn a_path_is_known_up_to_its_last_readable_node() {
    let permit = rule_list("*", &["permit read /m:c/m:l/m:v", "permit read /m:c/m:u"]);
    let rights = rights(&nacm(&format!("<read-default>deny</read-default>{permit}")));
    for (path, steps) in [("/m:c/u[k='a']/v", 3), ("/m:c/x", 0), ("/m:c/l[k='a']/v", 0)] {
        assert_eq!(
            rights.readable_steps(&path_text::parse(&SCHEMA, path).unwrap()),
            steps,
            "{path}"
        );
    }
}

#[test]
fn the_readable_entries_follow_a_new_order() {
    let rights = rights(&rules(&["deny read /m:c/m:u[m:k='h']"]));
    let first = Readable::new(&rights, &tree("c{ u[a] u[h] u[b] }"), None, &any_steps()).unwrap();
    let second = Readable::new(&rights, &tree("c{ u[b] u[h] u[a] }"), Some(&first), &any_steps());
    assert_eq!(second.unwrap().tree, tree("c{ u[b] u[a] }"));
}

#[test]
fn rules_that_apply_to_nobody_do_not_prevent_a_lockout() {
    let (permit, deny) =
        (|group| rule_list(group, &["permit * /"]), |group| rule_list(group, &["deny * /"]));
    let internal = "<enable-external-groups>false</enable-external-groups><groups>\
        <group><name>a</name><user-name>u</user-name></group><group><name>b</name></group></groups>";
    for (content, is_locked) in [
        (permit("a") + internal, false),
        (permit("*") + internal, false),
        (permit("b") + internal, true),
        (permit("b"), false),
        (permit("a").replace("<group>a</group>", ""), true),
        (deny("*") + &permit("a"), true),
        (deny("b") + &permit("a"), false),
        (rule_list("a", &["deny * /", "permit * /"]), true),
        (rule_list("a", &["deny delete /", "deny * /m:c", "permit * /"]), false),
    ] {
        let found = locks_everybody_out(Nacm::from_tree(&SCHEMA, &nacm(&content)).unwrap());
        assert_eq!(found, is_locked, "{content}");
    }
}

#[test]
fn the_search_for_a_lockout_reads_a_limited_number_of_rules() {
    // The rule-list and its group count, too.
    for (count, is_found) in [(LOCKOUT_NAMES_MAX - 2, true), (LOCKOUT_NAMES_MAX - 1, false)] {
        let tree = rules(&vec!["permit * /m:c"; usize::try_from(count).unwrap()]);
        assert_eq!(locks_everybody_out(Nacm::from_tree(&SCHEMA, &tree).unwrap()), is_found);
    }
}

#[test]
fn only_the_moved_entry_needs_the_right_to_update() {
    let rights = rights(&rules(&["permit update /m:c/m:u[m:k=$USER]"]));
    let before = "c{ u[b] u[a] u[c] }";
    assert_eq!(check(&rights, before, "c{ u[a]@before=b }"), "ok");
    assert_eq!(check(&rights, before, "c{ u[a]@after=c }"), "ok");
    assert_eq!(check(&rights, before, "c{ u[c]@before=b }"), "/c/u[c]");
}

#[test]
fn a_small_change_of_a_long_list_takes_few_steps_and_little_memory() {
    let rights = rights(&rules(&["deny read /m:c/m:l/m:v"]));
    let entries: String = (0..5000).map(|key| format!("l[{key}]{{ v=1 }} ")).collect();
    let before = tree(&format!("c{{ {entries} }}"));
    let after = apply_edit(&SCHEMA, &before, &edit_of(&SCHEMA, "c{ l[new]{ v=2 } }")).unwrap().tree;
    assert!(Readable::new(&rights, &before, None, &Steps::only(4000)).is_err());
    let first = Readable::new(&rights, &before, None, &any_steps()).unwrap();
    let second = Readable::new(&rights, &after, Some(&first), &Steps::only(1000)).unwrap();
    assert!((1..1000).contains(&(second.bytes - first.bytes)));
    let within = |data, earlier| {
        Readable::within(first.bytes, &rights, data, Some(earlier), &any_steps()).unwrap()
    };
    assert!(within(&after, &first).is_none() && within(&before, &second).is_some());
}

#[test]
fn a_new_or_moved_entry_of_a_long_list_takes_few_steps() {
    let rights = rights(&rules(&[
        "deny read /m:c/m:u/m:v",
        "deny update /m:c/m:u[m:k='9']",
        "permit * /m:c",
    ]));
    let entries: String = (0..3000).map(|key| format!("u[{key}]{{ v=1 }} ")).collect();
    let before = tree(&format!("c{{ {entries} }}"));
    let earlier = Readable::new(&rights, &before, None, &any_steps()).unwrap();

    for edit in ["c{ u[new] }", "c{ u[new]@after=1500 }", "c{ u[2000]@before=3 }"] {
        let after = apply_edit(&SCHEMA, &before, &edit_of(&SCHEMA, edit)).unwrap().tree;
        let few = || Steps::only(2000);
        let followed = Readable::new(&rights, &after, Some(&earlier), &few()).unwrap();
        assert!(followed.tree == Readable::new(&rights, &after, None, &any_steps()).unwrap().tree);
        assert_eq!(rights.check_change(&DiffBase::new(&before), &after, None, &few()), Ok(Ok(())));
    }
}

#[test]
fn classes_are_kept_within_their_limits() {
    let own = rules(&["permit * /m:c/m:l[m:k=$USER]"]);
    let (nacm, now) = (Nacm::from_tree(&SCHEMA, &own).unwrap(), Timestamp(1));
    let class =
        |name: usize| UserClass::for_user(nacm, &user(&name.to_string()), &any_steps()).unwrap();
    let mut classes = UserClasses::new(crate::base::limits::READABLE_BYTES_MAX);
    for name in 0..=USER_CLASSES_MAX {
        classes.keep_rights(now, class(name), Arc::new(rights(&own)));
    }
    assert!(classes.rights(&class(0), nacm).is_none());
    assert!(classes.rights(&class(1), Nacm::from_tree(&SCHEMA, &rules(&[])).unwrap()).is_none());
    let [one, two] = [1, 2].map(|name| classes.rights(&class(name), nacm).unwrap());
    let mut large = Readable::new(&one, &own, None, &any_steps()).unwrap();
    large.bytes = READABLE_BYTES_MAX / 2;
    assert!(classes.keep_readable(now, &one, Running, large.clone()).is_empty());
    classes.keep_readable(now, &two, Candidate, large);
    assert!(classes.readable(&one, Running).is_none() && classes.readable(&two, Running).is_some());
    assert!(classes.remove_unused(now.plus_ms(USER_CLASS_KEPT_MS - 1)).is_empty());
    assert_eq!(classes.remove_unused(now.plus_ms(USER_CLASS_KEPT_MS)).len(), 1);
}

#[test]
fn the_first_rules_permit_everything_to_administrators_until_a_repair_is_needed() {
    let first = with_first_rules(&SCHEMA, &tree("cc=1")).unwrap();
    let expected = "cc=1 nacm{groups{group[admin]} rule-list[admin]{group=admin rule[permit-all]{action=permit}}}";
    assert_eq!(show(&SCHEMA, &first), expected);
    assert!(rights(&first).are_unlimited());
    assert_eq!(
        check(&rights(&closed_for_repair(&SCHEMA, &first, None).unwrap()), "", "cc=1"),
        "/cc"
    );
    let is_locked = |tree: &Tree| locks_everybody_out(Nacm::from_tree(&SCHEMA, tree).unwrap());
    assert!(!is_locked(&first) && !is_locked(&rules(&["permit update /"])));
    assert!(!is_locked(&tree("")) && is_locked(&rules(&["permit read /", "permit * /m:c"])));
}

/// Otherwise, members of versions with and without access control would refuse each other.
#[test]
fn the_schema_id_covers_the_rules_only_if_another_module_extends_them() {
    let id = |modules: &[(&str, &str)]| compile_for_test(modules).schema_id;
    assert_eq!(id(&[("m", MODEL), ("n", AUGMENT)]), SCHEMA.schema_id);
    let more = "module x { namespace urn:x; prefix x; import ietf-netconf-acm { prefix nacm; }
      augment /nacm:nacm { leaf x { type string; } } }";
    assert_ne!(id(&[ACM, ("x", more)]), id(&[ACM]));
}
