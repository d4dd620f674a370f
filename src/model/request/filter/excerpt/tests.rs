use super::Excerpt;
use crate::base::identity::Identity;
use crate::base::steps::Steps;
use crate::datastore::apply::tree_of;
use crate::datastore::testing::{Dice, edit_of, show};
use crate::document::read_fragment;
use crate::nacm::configuration::Nacm;
use crate::nacm::readable::Readable;
use crate::nacm::rights::Rights;
use crate::request::filter::Filter;
use crate::request::filter::xpath::by_module_names;
use crate::yang::libyang::compile_for_test;
use crate::yang::schema::Schema;
use crate::yang::tree::{Seed, Tree};
use crate::yang::xpath::{ReportedTree, RetrievalMode};
use std::sync::{Arc, LazyLock};

const ACM: &str = include_str!("../../../../../yang/ietf/ietf-netconf-acm.yang");
const MODEL: &str = r#"module m { yang-version 1.1; namespace urn:m; prefix m;
  container c {
    list l { key k; ordered-by user; leaf k { type string; } leaf v { type string; }
      leaf near { when "../in/w"; type uint8; default 1; }
      leaf far { when "../../l[k='b']/v"; type uint8; default 2; }
      leaf other { when "/o/e/v"; type uint8; default 3; }
      container in { leaf w { type string; } leaf x { type string; } }
      list sub { key k; leaf k { type string; } leaf v { type string; } } }
    container guarded { when "/o/e/v"; leaf d { type uint8; default 4; }
      list g { key k; leaf k { type string; } leaf v { type string; } } }
    choice ch { default d;
      leaf d { type uint8; default 5; }
      list rival { key k; leaf k { type string; } leaf v { type string; } } } }
  container o { list e { key k; leaf k { type string; } leaf v { type string; } } } }"#;

const DATA: &str = "c{l[b]{v=1}} c{l[a]{v=1}} c{l[a]{in{w=1}}} c{l[a]{in{x=1}}} c{l[b]{sub[a]{v=1}}} \
    c{l[a]{sub[b]{v=1}}} c{guarded{g[a]{v=1}}} c{rival[a]{v=1}} o{e[a]{v=1}} o{e[b]}";
const RULES: &str = "/m:c /m:o /m:c/m:l/m:v /m:c/m:l[m:k='b'] /m:c/m:l/m:in/m:w /m:c/m:l/m:in/m:x \
    /m:c/m:l/m:sub/m:v /m:c/m:l/m:near /m:c/m:guarded/m:g/m:v /m:c/m:rival/m:v /m:o/m:e/m:v";
const FILTERS: &str = "/c/l[k='a'] /c/l[k='a']/k /c/l/k /c/l[k='a']/near /c/l[k='a']/far \
    /c/l[k='b']/other /c/l[k='a']/sub[k='a'] /c/l/sub[k='b']/v /c/guarded/d /c/d /c/rival[k='b'] /o";

static SCHEMA: LazyLock<Arc<Schema>> =
    LazyLock::new(|| compile_for_test(&[("ietf-netconf-acm", ACM), ("m", MODEL)]));

fn tree(text: &str) -> Tree {
    tree_of(&SCHEMA, Seed(1), &edit_of(&SCHEMA, text)).unwrap()
}

fn rights(default: &str, rules: &[(&str, &str)]) -> Rights {
    let rule = |(name, (action, path)): (usize, &(&str, &str))| {
        format!("<rule><name>{name}</name><path>{path}</path><action>{action}</action></rule>")
    };
    let xml = format!(
        "<nacm xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-acm' xmlns:m='urn:m'>\
         <read-default>{default}</read-default>\
         <rule-list><name>all</name><group>*</group>{}</rule-list></nacm>",
        String::from_iter(rules.iter().enumerate().map(rule))
    );
    let rules = tree_of(&SCHEMA, Seed(1), &read_fragment(&xml, &SCHEMA).unwrap()).unwrap();
    let user = Identity { groups: vec!["g".into()], ..Identity::for_user("a") };
    let nacm = Nacm::from_tree(&SCHEMA, &rules).unwrap();
    Rights::new(&SCHEMA, nacm, &user, &Steps::only(u64::MAX)).unwrap()
}

fn select(filter: &Filter, mode: RetrievalMode, rights: &Rights, tree: &Tree) -> String {
    let steps = Steps::only(u64::MAX);
    let mut reported = ReportedTree::new(&SCHEMA, tree, mode, Some(rights), &steps);
    let selected = filter.select(&mut reported).unwrap();
    show(&SCHEMA, &{ reported }.late.filled(selected, &steps).unwrap())
}

#[test]
fn a_read_finds_in_its_excerpt_what_it_finds_in_all_readable_data() {
    let steps = Steps::only(u64::MAX);
    for seed in 0..300 {
        let dice = &mut Dice(seed);
        let mut source = Tree::empty(Seed(1));
        for edit in DATA.split(' ').filter(|_| dice.below(3) > 0) {
            let edit = edit_of(&SCHEMA, edit);
            source = crate::datastore::apply::apply_edit(&SCHEMA, &source, &edit).unwrap().tree;
        }
        let (paths, actions) = (Vec::from_iter(RULES.split(' ')), ["permit", "deny"]);
        let rules = [(); 3].map(|()| (*dice.pick(&actions), *dice.pick(&paths)));
        let rights = rights(dice.pick(&actions), &rules);
        let whole = Readable::new(&rights, &source, None, &steps).unwrap().tree;

        for text in FILTERS.split(' ') {
            let filter = by_module_names(&SCHEMA, text).unwrap();
            let demand = filter.demand(&SCHEMA);
            let with_defaults = Excerpt::with_defaults(&SCHEMA, demand.clone(), &steps).unwrap();
            for (mode, excerpt) in [
                (RetrievalMode::Explicit, Excerpt::new(demand.clone())),
                (RetrievalMode::Trim, Excerpt::new(demand)),
                (RetrievalMode::ReportAll, with_defaults),
            ] {
                let part = excerpt.readable(&SCHEMA, &rights, &source, &steps).unwrap();
                let [found, expected] =
                    [&part, &whole].map(|it| select(&filter, mode, &rights, it));
                assert_eq!(found, expected, "{seed}: {text} {mode:?} {rules:?}");
            }
        }
    }
}

#[test]
fn the_steps_for_one_entry_do_not_depend_on_the_length_of_its_list() {
    let entries = String::from_iter((0..500).map(|key| format!("l[{key}]{{ v=1 in{{ w=1 }} }} ")));
    let source = tree(&format!("c{{ {entries} }}"));
    let rights = rights("permit", &[("deny", "/m:c/m:l/m:v")]);
    let readable = |filter| {
        let demand = by_module_names(&SCHEMA, filter).unwrap().demand(&SCHEMA);
        let part = Excerpt::new(demand).readable(&SCHEMA, &rights, &source, &Steps::only(20));
        part.ok().map(|part| show(&SCHEMA, &part))
    };

    assert_eq!(readable("/c/l[k='7']"), Some(show(&SCHEMA, &tree("c{ l[7]{ in{ w=1 } } }"))));
    assert_eq!(readable("/c/l"), None);
}
