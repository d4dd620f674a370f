//! Instance-identifiers in a module that is both mounted and at the top level.

use crate::datastore::apply::{apply_edit, tree_of};
use crate::document::read_document;
use crate::yang::json::parse::canonical;
use crate::yang::json::print::object_text;
use crate::yang::libyang::{CompileOptions, compile};
use crate::yang::print::print_all;
use crate::yang::schema::Schema;
use crate::yang::schema::mounts::MountChoice;
use crate::yang::tree::Tree;
use crate::yang::validate::Before;
use crate::yang::validate::tests::settle_indexed;
use serde_json::{Value, json};
use std::sync::{Arc, LazyLock};

const HOST: &str = "module m { yang-version 1.1; namespace urn:m; prefix m;
    import ietf-yang-schema-mount { prefix y; }
    list box { key k; leaf k { type string; } y:mount-point in; }
    list port { key n; leaf n { type string; } leaf owner { type string; } }
    leaf note { type string; } }";

const GUEST: &str = "module g { yang-version 1.1; namespace urn:g; prefix gp;
    import ietf-netconf-acm { prefix nacm; }
    list item { key n; leaf n { type string; } }
    leaf to { type instance-identifier; }
    leaf either { type union { type uint8; type instance-identifier; } }
    leaf rule { type nacm:node-instance-identifier; }
    leaf loose { type instance-identifier { require-instance false; } }
    leaf found { type empty; must 'deref(../loose) | deref(../to)'; }
    rpc go { input { leaf at { type instance-identifier; } } } }";

const VALID: &str = "no error";
const OWN: &str = "/g:item[n='own']";
const AT_TOP: &str = "/g:item[n='top']";
const IN_OTHER_BOX: &str = "/m:box[k='b']/g:item[n='other']";

static SCHEMA: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let named = |name: &str| (name.to_owned(), None);
    let mount = MountChoice {
        module: "m".to_owned(),
        label: "in".to_owned(),
        modules: vec![named("g")],
        parent_references: vec!["/m:port[m:owner = current()/m:k]".to_owned()],
    };
    let options = CompileOptions {
        dirs: vec![concat!(env!("CARGO_MANIFEST_DIR"), "/../../yang/standard").into()],
        modules: ["m", "g", "ietf-yang-schema-mount"].map(named).to_vec(),
        sources: [("m", HOST), ("g", GUEST)]
            .into_iter()
            .map(|(name, text)| (name.to_owned(), text.into()))
            .collect(),
        mounts: vec![mount],
        ..CompileOptions::default()
    };
    Arc::new(compile(&options).unwrap())
});

/// Returns a configuration whose box `a` has these members.
fn with(members: Value) -> Value {
    let mut own = json!({"k": "a", "g:item": [{"n": "own"}, {"n": "top too"}]});
    own.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    json!({
        "g:item": [{"n": "top"}, {"n": "top too"}],
        "m:box": [own, {"k": "b", "g:item": [{"n": "other"}]}],
        "m:port": [{"n": "p", "owner": "a"}, {"n": "q", "owner": "b"}],
    })
}

/// Reads data without the rules for new values.
fn stored(text: &str) -> Tree {
    let edit = read_document(text.as_bytes(), &SCHEMA).unwrap();
    tree_of(&SCHEMA, Tree::default().seed, &edit).unwrap()
}

/// Replaces `before` by `after`, and checks for a part of the error. Valid data survive both encodings.
#[track_caller]
fn check(before: &Value, after: &Value, expected: &str) {
    let (schema, before) = (&*SCHEMA, stored(&before.to_string()));
    let result = read_document(after.to_string().as_bytes(), schema)
        .map_err(|error| error.to_string())
        .and_then(|edit| apply_edit(schema, &before, &edit).map_err(|error| error.message))
        .and_then(|edited| {
            settle_indexed(schema, &before, Before::Valid, &edited.tree)
                .map_err(|errors| errors[0].message.clone())
        });

    match result {
        Err(message) => assert!(message.contains(expected), "{after}: {message}"),
        Ok(tree) => {
            assert_eq!(VALID, expected, "{after}");
            let xml = String::from_utf8(print_all(schema, &tree)).unwrap();
            assert!(!xml.contains("/g:"), "{xml}");
            assert!(stored(&format!("<config>{xml}</config>")) == tree, "{xml}");
            assert!(stored(&object_text(schema, None, tree.root.as_ref())) == tree);
        }
    }
}

#[test]
fn a_new_path_begins_at_the_mount_point_or_follows_a_parent_reference() {
    for (members, expected) in [
        (json!({"g:to": OWN}), VALID),
        (json!({"g:to": "/item[n='own']/n"}), VALID),
        (json!({"g:either": OWN, "g:rule": "/g:item", "g:loose": "/g:go"}), VALID),
        (json!({"g:to": "/m:port[n='p']/owner"}), VALID),
        (json!({"g:to": "/m:port[n='q']"}), "does not exist"),
        (json!({"g:to": "/m:port"}), "a key is missing"),
        (json!({"g:to": "/g:item[n='other']"}), "does not exist"),
        (json!({"g:to": AT_TOP}), "does not exist"),
        (json!({"g:either": AT_TOP}), "does not exist"),
        (json!({"g:to": "/m:k"}), "not a mounted node"),
        (json!({"g:to": IN_OTHER_BOX}), "must begin at the mount point"),
        (json!({"g:loose": "/m:box[k='a']/g:item[n='own']"}), "must begin at the mount point"),
        (json!({"g:rule": "/m:note"}), "must begin at the mount point"),
    ] {
        check(&json!({}), &with(members), expected);
    }
}

#[test]
fn a_path_at_the_top_level_can_lead_into_a_mount_point() {
    let mut data = with(json!({}));
    data["g:to"] = IN_OTHER_BOX.into();
    check(&json!({}), &data, VALID);
}

#[test]
fn deref_stays_within_the_mounted_schema() {
    for (path, expected) in [
        (OWN, VALID),
        ("/m:port[n='p']", VALID),
        ("/m:port[n='q']", "not satisfied"),
        (AT_TOP, "not satisfied"),
    ] {
        check(&json!({}), &with(json!({"g:loose": path, "g:found": [null]})), expected);
    }
}

#[test]
fn data_at_the_top_level_do_not_replace_a_deleted_target() {
    let before = with(json!({"g:to": "/g:item[n='top too']"}));
    let mut after = before.clone();
    after["m:box"][0]["g:item"] = json!([{"n": "own"}]);
    check(&before, &after, "does not exist");

    let before = with(json!({"g:to": "/m:port[n='p']"}));
    let mut after = before.clone();
    after["m:port"][0]["owner"] = "b".into();
    check(&before, &after, "does not exist");
}

#[test]
fn a_stored_path_from_the_top_level_keeps_its_target() {
    for members in [
        json!({"g:to": IN_OTHER_BOX, "g:found": [null]}),
        json!({"g:to": AT_TOP, "g:found": [null]}),
        json!({"g:to": "/m:port[n='q']"}),
        json!({"g:loose": IN_OTHER_BOX, "g:found": [null], "g:either": IN_OTHER_BOX}),
        json!({"g:rule": "/m:note"}),
    ] {
        let before = with(members);
        let mut after = before.clone();
        after["m:note"] = "unrelated".into();
        check(&before, &after, VALID);
    }

    let before = with(json!({"g:to": AT_TOP}));
    let mut after = before.clone();
    after["g:item"] = json!([{"n": "top too"}]);
    check(&before, &after, "does not exist");
}

#[test]
fn the_input_of_a_mounted_operation_has_no_path_from_the_top_level() {
    let schema = &*SCHEMA;
    let point = schema.children_named(None, "box")[0];
    let action = schema.action(point, None, "go").found().unwrap();
    let leaf = schema.children_named(Some(action), "at")[0];

    assert_eq!(canonical(schema, leaf, OWN).unwrap(), "/g:item[g:n='own']");
    assert!(canonical(schema, leaf, IN_OTHER_BOX).is_err());
}
