//! The content of compiled schemas.

mod compiled_file;
mod negations;
mod nested_types;
mod rewritten;
mod uniques;
mod validation;

use super::{CompileError, CompileOptions, compile, compile_for_test};
use crate::yang::schema::{
    Choice, Lookup, NacmExtension, NodeId, NodeKind, OrderedBy, Schema, SchemaNode, Type,
};
use crate::yang::types::ModuleNames;
use std::path::PathBuf;
use std::sync::Arc;

fn options(modules: &[(&str, &str)], features: &[(&str, &str)]) -> CompileOptions {
    let owned = |pairs: &[(&str, &str)]| {
        pairs.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect::<Vec<_>>()
    };
    let is_module = |text: &str| text.starts_with("module");
    CompileOptions {
        dirs: Vec::new(),
        modules: modules
            .iter()
            .filter(|(_, text)| is_module(text))
            .map(|(name, _)| ((*name).to_owned(), None))
            .collect(),
        features: owned(features),
        sources: modules.iter().map(|(name, text)| ((*name).to_owned(), (*text).into())).collect(),
        ..CompileOptions::default()
    }
}

/// Returns the node at `path` (`module:a/b`). Actions and notifications are found too.
fn find<'a>(schema: &'a Schema, path: &str) -> (NodeId, &'a SchemaNode) {
    let (module, rest) = path.split_once(':').unwrap();
    let mut at = None;
    for name in rest.split('/') {
        let (module, name) = name.split_once('.').unwrap_or((module, name));
        let namespace = schema.module_by_name(module).map(|id| &*schema.module(id).namespace);
        let lookups = match at {
            None => vec![
                schema.child(None, namespace, name),
                schema.rpc(namespace, name),
                schema.notification(namespace, name),
            ],
            Some(parent) => vec![
                schema.child(at, namespace, name),
                schema.action(parent, namespace, name),
                schema.nested_notification(parent, namespace, name),
            ],
        };
        let found = lookups.into_iter().find_map(|lookup| match lookup {
            Lookup::Found(node) => Some(node),
            Lookup::UnknownNamespace | Lookup::UnknownElement => None,
        });
        at = Some(found.unwrap_or_else(|| panic!("{path} has no {name}")));
    }
    (at.unwrap(), schema.node(at.unwrap()))
}

fn names<'a>(schema: &'a Schema, ids: &[NodeId]) -> Vec<&'a str> {
    ids.iter().map(|id| &*schema.node(*id).name).collect()
}

#[test]
fn standard_modules_compile() {
    let modules = [
        "iana-if-type",
        "ietf-interfaces",
        "ietf-ip",
        "ietf-netconf",
        "ietf-netconf-acm",
        "ietf-netconf-monitoring",
        "ietf-routing",
        "ietf-system",
        "ietf-yang-library",
    ];
    let options = CompileOptions {
        dirs: vec![PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../../yang/standard"))],
        modules: modules.iter().map(|name| ((*name).to_owned(), None)).collect(),
        features: modules.iter().map(|name| ((*name).to_owned(), "*".to_owned())).collect(),
        sources: Vec::new(),
        ..CompileOptions::default()
    };
    let schema = compile(&options).unwrap_or_else(|error| panic!("{error}"));
    for name in modules {
        let module = schema.module(schema.module_by_name(name).unwrap());
        assert!(module.implemented && module.source.text().contains(&format!("module {name}")));
        assert_eq!(schema.module_by_namespace(&module.namespace), schema.module_by_name(name));
    }
    let modules = schema.modules.iter();
    assert!(
        modules.clone().any(|module| &*module.name == "ietf-inet-types" && !module.implemented)
    );
    // Each context has built-in modules of libyang. These two were not requested.
    assert!(
        modules
            .clone()
            .all(|module| &*module.name != "yang" && &*module.name != "ietf-yang-schema-mount")
    );
    let (_, config) = find(&schema, "ietf-netconf:edit-config/config");
    assert!(matches!(config.kind, NodeKind::Anyxml { .. }));
    let (_, server) = find(&schema, "ietf-system:system/dns-resolver/server");
    assert!(matches!(&server.kind, NodeKind::List(list) if list.order == OrderedBy::User));
    let (_, groups) = find(&schema, "ietf-netconf-acm:nacm");
    assert_eq!(groups.nacm, NacmExtension::DefaultDenyAll);
    let (_, restart) = find(&schema, "ietf-system:system-restart");
    assert_eq!(restart.nacm, NacmExtension::DefaultDenyAll);
    let (_, ipv4) = find(&schema, "ietf-interfaces:interfaces/interface/ietf-ip.ipv4");
    assert_eq!(&*schema.module(ipv4.module).name, "ietf-ip");
    let again = compile(&options).unwrap();
    assert_eq!(again.schema_id, schema.schema_id);
}

#[test]
#[ignore = "slow"]
fn every_standard_module_compiles_on_its_own() {
    let dir = PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../../yang/standard"));
    let mut compiled = 0;
    for entry in std::fs::read_dir(&dir).unwrap() {
        let file = entry.unwrap().file_name().into_string().unwrap();
        let text = std::fs::read_to_string(dir.join(&file)).unwrap();
        if file == "LICENSE" || text.lines().any(|line| line.starts_with("submodule")) {
            continue;
        }
        let name = file.trim_end_matches(".yang").to_owned();
        let options = CompileOptions {
            dirs: vec![dir.clone()],
            // ietf-dslite augments ietf-nat, which has an enumeration that is empty without
            // features.
            features: [name.as_str(), "ietf-nat"]
                .into_iter()
                .filter(|module| *module == name || name == "ietf-dslite")
                .map(|module| (module.to_owned(), "*".to_owned()))
                .collect(),
            modules: vec![(name, None)],
            sources: Vec::new(),
            ..CompileOptions::default()
        };
        compile(&options).unwrap_or_else(|error| panic!("{file}: {error}"));
        compiled += 1;
    }
    assert!(compiled > 50);
}

#[test]
fn nodes_are_numbered_parents_first_and_keys_before_other_children() {
    let schema = compile_for_test(&[(
        "a",
        r#"module a { yang-version 1.1; namespace "urn:a"; prefix a;
        container first { leaf x { type string; }
          list l { key "k2 k1"; leaf v { type string; } leaf k1 { type string; }
            leaf k2 { type int8; }
            unique "v c/d"; container c { leaf d { type string; } } min-elements 1; max-elements 7;
              ordered-by user; } }
        leaf-list second { type string; default b; default a; ordered-by user; }
        list keyless { config false; leaf v { type string; } }
        rpc r { input { leaf i { type string; } } output { leaf o { type string; } } }
        notification n { leaf m { type string; } } }"#,
    )]);
    for (at, node) in schema.nodes.iter().enumerate() {
        assert!(node.parent.is_none_or(|parent| usize::try_from(parent.0).unwrap() < at));
        assert!(node.children.is_sorted());
    }
    let (list_id, list) = find(&schema, "a:first/l");
    assert_eq!(names(&schema, &list.children), ["k2", "k1", "v", "c"]);
    let NodeKind::List(info) = &list.kind else { panic!() };
    assert_eq!(names(&schema, &info.keys), ["k2", "k1"]);
    assert_eq!(info.uniques.iter().map(|u| names(&schema, u)).collect::<Vec<_>>(), [["v", "d"]]);
    assert_eq!((info.min_elements, info.max_elements, info.order), (1, Some(7), OrderedBy::User));
    let (_, k1) = find(&schema, "a:first/l/k1");
    assert!(matches!(&k1.kind, NodeKind::Leaf(leaf) if leaf.key == Some(1)));
    let (_, keyless) = find(&schema, "a:keyless");
    assert!(matches!(&keyless.kind, NodeKind::List(list) if list.keys.is_empty()));
    let (_, second) = find(&schema, "a:second");
    assert!(
        matches!(&second.kind, NodeKind::LeafList(l) if l.defaults == ["b".into(), "a".into()])
    );
    let (rpc_id, rpc) = find(&schema, "a:r");
    assert_eq!(names(&schema, &rpc.children), ["i"]);
    let NodeKind::Rpc { output } = &rpc.kind else { panic!() };
    assert_eq!(names(&schema, output), ["o"]);
    assert_eq!(schema.node(output[0]).parent, Some(rpc_id));
    assert!(!schema.node(output[0]).config && !schema.node(rpc.children[0]).config);
    assert_eq!(schema.names.notifications.len(), 1);
    assert_eq!(names(&schema, &schema.top), ["first", "second", "keyless"]);
    assert_eq!(schema.path_names(list_id), "/a:first/l");
    assert_eq!(schema.child(None, Some("urn:nothing"), "first"), Lookup::UnknownNamespace);
    assert_eq!(schema.child(None, Some("urn:a"), "r"), Lookup::UnknownElement);
    assert_eq!(schema.child(Some(list_id), None, "k"), Lookup::UnknownElement);
}

#[test]
fn nodes_know_the_choices_that_contain_them() {
    let schema = compile_for_test(&[(
        "a",
        r#"module a { yang-version 1.1; namespace "urn:a"; prefix a;
          import ietf-netconf-acm { prefix nacm; }
        container c {
          choice outer { default two; when "../on";
            case one { when "a"; leaf a { type string; when "../b"; }
              choice inner { mandatory true; leaf b { type string; } leaf e { type string; } } }
            case two { nacm:default-deny-all; leaf d { type string; }
              leaf f { nacm:default-deny-write; type string; } } }
          leaf on { type empty; } } }"#,
    )]);
    let (_, container) = find(&schema, "a:c");
    assert_eq!(names(&schema, &container.children), ["a", "b", "e", "d", "f", "on"]);
    let place = |leaf: &str| -> Vec<(&str, &str)> {
        let (_, node) = find(&schema, &format!("a:c/{leaf}"));
        let choice = |number: u32| -> &Choice { &schema.choices[usize::try_from(number).unwrap()] };
        node.cases
            .iter()
            .map(|of| (choice(of.choice.0), usize::from(of.case)))
            .map(|(choice, case)| (&*choice.name, &*choice.cases[case]))
            .collect()
    };
    assert_eq!(place("a"), [("outer", "one")]);
    assert_eq!(place("b"), [("outer", "one"), ("inner", "b")]);
    assert_eq!(place("on"), []);
    assert_eq!(schema.choices[0].default_case, Some(1));
    assert!(schema.choices[1].mandatory && !schema.choices[0].mandatory);
    let whens = |leaf: &str| -> Vec<(String, u16)> {
        let (_, node) = find(&schema, &format!("a:c/{leaf}"));
        node.whens.iter().map(|when| (when.expression.to_string(), when.context_up)).collect()
    };
    let when = |text: &str, up: u16| (text.to_owned(), up);
    assert_eq!(whens("a"), [when("../b", 0), when("../on", 1), when("a", 1)]);
    assert_eq!(whens("d"), [when("../on", 1)]);
    assert_eq!(whens("on"), []);
    let nacm = |leaf: &str| find(&schema, &format!("a:c/{leaf}")).1.nacm;
    assert_eq!(nacm("d"), NacmExtension::DefaultDenyAll);
    assert_eq!(nacm("f"), NacmExtension::DefaultDenyAll);
    assert_eq!(nacm("a"), NacmExtension::None);
}

/// Returns a module with a submodule, a module that augments it, and one that deviates it.
fn family() -> Arc<Schema> {
    compile_for_test(&[
        (
            "base",
            r#"module base { yang-version 1.1; namespace "urn:base"; prefix b; include part;
            feature f; identity root; identity child { base root; }
            grouping g { leaf in-g { type string;
              must "../b:x = '1'" { error-message "m"; error-app-tag "t"; } } }
            container c { must "x"; leaf x { type string; }
              leaf gone { type string; } leaf changed { type string; default old; }
              leaf featured { if-feature f; type string; }
                leaf no-feature { if-feature "not f"; type string; }
              action act { input { leaf i { type string; } } }
                notification note { leaf n { type string; } }
              anydata ad; anyxml ax { mandatory true; } } }"#,
        ),
        (
            "part",
            r#"submodule part { yang-version 1.1; belongs-to base { prefix b; }
              container from-part { presence "p"; } }"#,
        ),
        (
            "more",
            r#"module more { namespace "urn:more"; prefix m; import base { prefix bb; }
            identity grandchild { base bb:child; }
            augment "/bb:c" { when "bb:x = 'y'"; leaf x { type identityref { base bb:root; } }
              uses bb:g { when "m:x"; } leaf ref { type leafref { path "/bb:c/bb:x"; } } } }"#,
        ),
        (
            "dev",
            r#"module dev { namespace "urn:dev"; prefix d; import base { prefix bb; }
            deviation /bb:c/bb:gone { deviate not-supported; }
            deviation /bb:c/bb:changed { deviate replace { default new; } } }"#,
        ),
    ])
}

#[test]
fn augments_and_deviations_are_applied() {
    let schema = family();
    let module = |name: &str| schema.module(schema.module_by_name(name).unwrap());
    let base = module("base");
    assert_eq!(base.deviated_by, ["dev".into()]);
    assert_eq!(base.features, ["f".into()]);
    assert_eq!(base.submodules.len(), 1);
    assert!(base.submodules[0].source.text().starts_with("submodule part"));
    assert!(base.yang_1_1 && !module("more").yang_1_1);
    let (c_id, c) = find(&schema, "base:c");
    assert_eq!(
        names(&schema, &c.children),
        ["x", "changed", "featured", "ad", "ax", "x", "in-g", "ref"]
    );
    assert_eq!(names(&schema, &c.actions), ["act"]);
    assert_eq!(names(&schema, &c.notifications), ["note"]);
    assert_eq!(c.musts.len(), 1);
    assert!(matches!(
        find(&schema, "base:from-part").1.kind,
        NodeKind::Container { presence: true }
    ));
    let (own, _) = find(&schema, "base:c/x");
    assert_eq!(schema.child(Some(c_id), None, "x"), Lookup::Found(own));
    let (foreign, _) = find(&schema, "base:c/more.x");
    assert_ne!(own, foreign);
    assert_eq!(schema.child_in_module(Some(c_id), "more", "x"), Lookup::Found(foreign));
    assert_eq!(schema.child_in_module(Some(c_id), "more", "y"), Lookup::UnknownElement);
    assert_eq!(schema.child_in_module(Some(c_id), "less", "x"), Lookup::UnknownNamespace);
    let (_, changed) = find(&schema, "base:c/changed");
    assert!(
        matches!(&changed.kind, NodeKind::Leaf(leaf) if leaf.default.as_deref() == Some("new"))
    );
    // Nodes with the same name in different modules have different ranks.
    assert_ne!(schema.node(own).digest_rank, schema.node(foreign).digest_rank);
}

#[test]
fn expressions_keep_the_prefixes_of_the_module_that_defines_them() {
    let schema = family();
    let (_, in_g) = find(&schema, "base:c/more.in-g");
    let whens: Vec<_> =
        in_g.whens.iter().map(|when| (&*when.expression, when.context_up)).collect();
    assert_eq!(whens.len(), 2);
    assert!(whens.contains(&("bb:x = 'y'", 1)) && whens.contains(&("m:x", 1)));
    let must = &in_g.musts[0];
    assert_eq!(
        (must.error_message.as_deref(), must.error_app_tag.as_deref()),
        (Some("m"), Some("t"))
    );
    assert_eq!(&*schema.module(must.module).name, "more");
    let prefixes: Vec<_> =
        must.prefixes.iter().map(|(p, id)| (&**p, &*schema.module(*id).name)).collect();
    assert_eq!(prefixes, [("b", "base")]);
    let (reference, _) = find(&schema, "base:c/more.ref");
    let Type::Leafref { path, prefixes, require_instance: true, .. } =
        schema.type_info(schema.type_of(reference).unwrap())
    else {
        panic!()
    };
    assert_eq!((&**path, prefixes.len()), ("/bb:c/bb:x", 1));
}

#[test]
fn identities_know_all_identities_derived_from_them() {
    let schema = family();
    let root = schema.find_identity(schema.module_by_name("base").unwrap(), "root").unwrap();
    let derived: Vec<&str> =
        schema.identity(root).derived.iter().map(|id| &*schema.identity(*id).name).collect();
    assert_eq!(derived, ["child", "grandchild"]);
}

/// A new version of the program can change its own YANG modules. Its members must still work
/// together with members of the earlier version.
#[test]
fn the_schema_id_depends_only_on_modules_with_an_influence_on_the_configuration() {
    const TYPES: &str =
        "module a-types { namespace urn:at; prefix at; typedef t { type string; } }";
    const CONFIGURATION: &str =
        "module m { namespace urn:m; prefix m; import a-types { prefix at; }
        identity kind; leaf k { type identityref { base kind; } } leaf t { type at:t; } }";
    const STATE: &str = "module a { namespace urn:a; prefix a; identity other;
        container state { config false; leaf x { type string; } } rpc reset; }";
    const KINDS: &str = "module kinds { namespace urn:k; prefix k; import m { prefix m; }
        identity one { base m:kind; } }";
    let ids = |texts: [&str; 4]| {
        let modules: Vec<(&str, &str)> =
            ["a-types", "m", "a", "kinds"].into_iter().zip(texts).collect();
        let schema = compile(&options(&modules, &[])).unwrap();
        (schema.schema_id, schema.content_id)
    };
    let all = [TYPES, CONFIGURATION, STATE, KINDS];
    let before = ids(all);
    for (changed, is_relevant) in [(0, true), (1, true), (2, false), (3, true)] {
        let mut texts = all;
        let text = format!("{} // changed\n", texts[changed]);
        texts[changed] = &text;
        let after = ids(texts);
        assert_eq!(before.0 != after.0, is_relevant, "module {changed}");
        assert_ne!(before.1, after.1, "module {changed}");
    }
    let more = STATE.replace("leaf x", "leaf more { type string; } leaf x");
    assert_eq!(ids([TYPES, CONFIGURATION, &more, KINDS]).0, before.0);
}

#[test]
fn features_are_disabled_by_default() {
    let module = r#"module a { namespace "urn:a"; prefix a; feature f; feature g;
        leaf x { if-feature f; type string; } leaf y { if-feature g; type string; }
        leaf e { type enumeration { enum one; } } }"#;
    let top = |features: &[(&str, &str)]| {
        let schema = compile(&options(&[("a", module)], features)).unwrap();
        let shown = names(&schema, &schema.top).join(" ");
        (shown, schema.schema_id)
    };
    let (none, none_id) = top(&[]);
    let (one, one_id) = top(&[("a", "f")]);
    let (all, all_id) = top(&[("a", "*")]);
    assert_eq!([none.as_str(), &one, &all], ["e", "x e", "x y e"]);
    assert!(none_id != one_id && one_id != all_id && none_id != all_id);
}

/// libyang converts a time to the time zone of this machine.
#[test]
fn default_values_are_canonical() {
    let module = r#"module a { namespace "urn:a"; prefix a; import ietf-yang-types { prefix y; }
        leaf at { type y:date-and-time; default "2020-01-01T02:00:00+01:00"; } }"#;
    let schema = compile(&options(&[("a", module)], &[])).unwrap();
    let (id, node) = find(&schema, "a:at");
    let names = ModuleNames { schema: &schema, default: node.module };
    let NodeKind::Leaf(leaf) = &node.kind else { panic!("not a leaf") };
    let default = leaf.default.as_deref().unwrap();
    assert_eq!(default, schema.canonical(id, "2020-01-01T01:00:00Z", &names).unwrap().as_str());
}

#[test]
fn all_features_means_those_whose_condition_holds() {
    let modules = [
        (
            "a",
            r#"module a { yang-version 1.1; namespace "urn:a"; prefix a; import z { prefix z; }
            feature plain; feature both { if-feature "plain and z:on"; }
            feature below { if-feature off; } feature off { if-feature "z:off"; }
            feature twice { if-feature plain; if-feature "z:off"; }
            feature without { if-feature "not off"; }
            leaf without { if-feature without; type string; }
            leaf plain { if-feature plain; type string; } leaf both { if-feature both; type string; }
            leaf off { if-feature off; type string; } leaf below { if-feature below; type string; }
            leaf twice { if-feature twice; type string; } }"#,
        ),
        ("z", r#"module z { namespace "urn:z"; prefix z; feature on; feature off; }"#),
    ];
    let schema = compile(&options(&modules, &[("a", "*"), ("z", "on")])).unwrap();
    assert_eq!(names(&schema, &schema.top), ["without", "plain", "both"]);
    let error = compile(&options(&modules, &[("a", "off"), ("z", "on")])).err().unwrap();
    assert!(error.to_string().contains("\"off\" cannot be enabled"), "{error}");
}

#[test]
fn values_of_disabled_features_are_invalid() {
    let module = r#"module a { yang-version 1.1; namespace "urn:a"; prefix a; feature f;
        identity base; identity off { if-feature f; base base; } identity on { base base; }
        leaf i { type identityref { base base; } }
        leaf e { type enumeration { enum one; enum two { if-feature f; } } }
        leaf b { type bits { bit one; bit two { if-feature f; } } } }"#;
    for (features, accepted) in [(&[][..], false), (&[("a", "f")][..], true)] {
        let schema = compile(&options(&[("a", module)], features)).unwrap();
        for (leaf, value) in [("i", "off"), ("e", "two"), ("b", "two")] {
            let (id, node) = find(&schema, &format!("a:{leaf}"));
            let names = ModuleNames { schema: &schema, default: node.module };
            assert_eq!(schema.canonical(id, value, &names).is_ok(), accepted, "{leaf}");
            assert_eq!(schema.libyang().oracle(&format!("/a:{leaf}"), value).is_ok(), accepted);
        }
    }
}

#[test]
fn augmented_modules_are_implemented_and_can_have_features() {
    let modules = [
        (
            "user",
            r#"module user { namespace "urn:user"; prefix u; import used { prefix x; }
            augment "/x:c" { leaf own { type string; } } }"#,
        ),
        (
            "used",
            r#"module used { namespace "urn:used"; prefix x; feature f;
            container c { leaf l { if-feature f; type string; } } }"#,
        ),
    ];
    let mut options = options(&modules, &[("used", "f")]);
    options.modules = vec![("user".to_owned(), None)];
    let schema = compile(&options).unwrap();
    let (_, c) = find(&schema, "used:c");
    assert_eq!(names(&schema, &c.children), ["l", "own"]);
    options.features = vec![("absent".to_owned(), "f".to_owned())];
    assert!(compile(&options).is_err());
    options.features = vec![("used".to_owned(), "absent".to_owned())];
    assert!(compile(&options).is_err());
}

#[test]
fn built_in_modules_of_libyang_have_a_source_text() {
    let module = "module a { namespace 'urn:a'; prefix a; import ietf-inet-types { prefix i; } }";
    let schema = compile(&options(&[("a", module)], &[])).unwrap();
    let names: Vec<&str> = schema.modules.iter().map(|module| &*module.name).collect();
    assert_eq!(names, ["a", "ietf-inet-types"]);
    assert_eq!(&*schema.modules[0].source.text(), module);
    assert!(schema.modules[1].source.text().starts_with("module ietf-inet-types"));
}

#[test]
fn the_newest_revision_is_used_unless_one_is_named() {
    let text = |date: &str| {
        format!(
            "module a {{ namespace 'urn:a'; prefix a; revision {date}; leaf l {{ type string; }} }}"
        )
    };
    let (old, new) = (text("2020-01-01"), text("2021-01-01"));
    let mut options = options(&[("a", &old), ("a", &new)], &[]);
    let revision =
        |options: &CompileOptions| compile(options).unwrap().modules[0].revision.to_string();
    assert_eq!(revision(&options), "2021-01-01");
    options.modules = vec![("a".to_owned(), Some("2020-01-01".to_owned()))];
    assert_eq!(revision(&options), "2020-01-01");
    options.modules = vec![("a".to_owned(), Some("2019-01-01".to_owned()))];
    let message = "revision 2019-01-01 of module \"a\" was not found, only 2020-01-01, 2021-01-01";
    assert_eq!(compile(&options).err().unwrap().to_string(), message);
}

#[test]
fn an_invalid_module_gives_an_error_of_one_line() {
    let in_a = |body: &str| format!("module a {{\n  namespace 'urn:a';\n  prefix a;\n{body}\n}}");
    for (body, expected) in [
        ("  lef b { type string; }", "a:4: Invalid character sequence \"lef\", expected a keyword"),
        ("  leaf b { type strin; }", "a:4: Referenced type \"strin\" not found (at /a:b)"),
        (
            "  container c { leaf b { type strin; } } list l { key b;\n  leaf b { type string; } }",
            "a:4: Referenced type \"strin\" not found (at /a:c/b)",
        ),
        ("  import absent { prefix x; }", "a:4: module \"absent\" was not found"),
        (
            "  import dated { prefix x; revision-date 2019-01-01; }",
            "a:4: revision 2019-01-01 of module \"dated\" was not found, only 2020-01-01, 2021-01-01",
        ),
        (
            "  import broken { prefix x; revision-date 2019-01-01; }",
            "a:4: revision 2019-01-01 of module \"broken\" was not found, \
             only one without a revision",
        ),
        ("  include absent;", "a:4: module \"absent\" was not found"),
        ("  import broken { prefix x; }", "broken:2: Invalid character sequence \"}\", expected"),
        (
            "  leaf b { type leafref { path '../c'; } }",
            "a:4: Not found node \"c\" in path (at /a:b)",
        ),
        (
            "  leaf b { type string; must 'nothing('; }",
            "a:4: Unknown XPath function \"nothing\" (at /a:b)",
        ),
        (
            "  augment /a:x { leaf y { type string; } }",
            "a:4: Augment target node \"/a:x\" from module \"a\" was not found",
        ),
    ] {
        let (text, broken) = (in_a(body), "module broken {\n leaf }");
        let dated = |date: &str| {
            format!("module dated {{ namespace 'urn:d'; prefix d; revision {date}; }}")
        };
        let (old, new) = (dated("2020-01-01"), dated("2021-01-01"));
        let mut options =
            options(&[("a", &text), ("broken", broken), ("dated", &new), ("dated", &old)], &[]);
        options.modules = vec![("a".to_owned(), None)];
        let error = compile(&options).err().map(|error| error.to_string()).unwrap_or_default();
        assert!(error.starts_with(expected), "{body}: {error}");
        assert_eq!(error.lines().count(), 1, "{error}");
    }
    let none = CompileOptions { modules: vec![("no-such".to_owned(), None)], ..Default::default() };
    assert_eq!(compile(&none).err().unwrap().to_string(), "module \"no-such\" was not found");
    let nul = CompileOptions { modules: vec![("a\0b".to_owned(), None)], ..Default::default() };
    assert!(matches!(compile(&nul), Err(CompileError { .. })));
}
