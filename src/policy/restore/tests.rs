use super::*;
use quorate_model::base::steps::Steps;
use quorate_model::document::read_fragment;
use quorate_model::yang::libyang::compile_for_test;
use quorate_model::yang::tree::Seed;

const MODEL: &str = "module m { namespace urn:m; prefix m; import ietf-netconf-acm { prefix nacm; }
    leaf name { type string; } leaf mode { type string; } leaf plan { type string; }
    leaf audit { type string; } leaf pin { nacm:default-deny-all; type string; } }";

/// Returns rules that hide `plan` from the group `staff`, and only `audit` from `chief`.
fn rules() -> String {
    let list = |group: &str, leaf: &str, more: &str| {
        format!(
            "<rule-list><name>{group}</name><group>{group}</group><rule><name>hide</name>\
             <path xmlns:m='urn:m'>/m:{leaf}</path><action>deny</action></rule>{more}</rule-list>"
        )
    };
    let staff = list("staff", "plan", "");
    let chief = list("chief", "audit", "<rule><name>all</name><action>permit</action></rule>");
    format!("<nacm xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-acm'>{chief}{staff}</nacm>")
}

/// Each row has the user, the exporter (`?` if it is not named), the top-level nodes of the target,
/// those of the export, and the result. A user is in the group with the same name.
#[track_caller]
fn check(rows: &[[&str; 5]]) {
    let standard = include_str!("../../../yang/standard/ietf-netconf-acm.yang");
    let schema = compile_for_test(&[("ietf-netconf-acm", standard), ("m", MODEL)]);
    let tree = |names: &str| {
        let xml = |name| match name {
            "nacm" => rules(),
            leaf => format!("<{leaf} xmlns='urn:m'>x</{leaf}>"),
        };
        let edit = read_fragment(&String::from_iter(names.split(' ').map(xml)), &schema).unwrap();
        tree_of(&schema, Seed(1), &edit).unwrap()
    };
    let running = tree("nacm");
    let steps = Steps::only(u64::MAX);

    for row @ &[user, exporter, target, export, expected] in rows {
        let target = tree(target);
        let identity = Identity { groups: vec![user.into()], ..Identity::for_user(user) };
        let nacm = Nacm::from_tree(&schema, &running).unwrap();
        let rights = Rights::new(&schema, nacm, &identity, &steps).unwrap();
        let readable = Readable::new(&rights, &target, None, &steps).unwrap().tree;

        let restore = Restore {
            schema: Arc::clone(&schema),
            user: user.into(),
            reads_everything: user == "root",
            running: running.clone(),
            readable: if user == "root" { target.clone() } else { readable },
            cleared: Vec::new(),
            partial: Some(PartialMark { user: (exporter != "?").then(|| exporter.to_owned()) }),
        };
        let edit = Edit::from_data(&schema, tree(export).root.as_ref(), DefaultOperation::Replace);

        let narrowed = restore.narrowed(&edit).ok();
        let result = narrowed.map(|edit| apply_as_written(&schema, &target, &edit).unwrap().tree);
        assert_eq!(result, (expected != "refused").then(|| tree(expected)), "{row:?}");
    }
}

#[test]
fn a_user_who_reads_everything_can_only_restore_what_deletes_nothing() {
    check(&[
        ["root", "staff", "name", "name mode", "name mode"],
        ["root", "staff", "name mode", "name", "refused"],
        ["root", "root", "name plan", "name", "refused"],
    ]);
}

#[test]
fn data_that_the_exporter_may_not_have_seen_are_not_deleted() {
    check(&[
        ["chief", "?", "name nacm", "name", "refused"],
        ["chief", "?", "name pin", "name", "refused"],
        ["chief", "?", "name plan", "name", "refused"],
        ["chief", "staff", "name plan", "name", "refused"],
        ["chief", "chief", "name pin nacm", "name pin", "refused"],
        ["chief", "staff", "name mode", "name", "name"],
    ]);
}

#[test]
fn an_own_backup_deletes_newer_data_and_keeps_hidden_ones() {
    check(&[
        ["staff", "?", "name mode plan pin nacm", "name", "name plan pin nacm"],
        ["chief", "?", "name plan pin audit nacm", "name nacm", "name audit nacm"],
        ["chief", "chief", "name plan pin audit", "name", "name audit"],
    ]);
}
