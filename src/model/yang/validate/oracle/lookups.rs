//! Random constraints that look entries up, on data with few different values.
//!
//! Each expression is also evaluated as it is written, without an index. It stands in one `must` and negated
//! in another, so every instance whose result a change turns must be reported.

use super::random_models::RandomNumbers;
use super::{WalkCounts, walk};
use crate::base::steps::Steps;
use crate::datastore::apply::apply_edit;
use crate::document::read_fragment;
use crate::yang::libyang::compile_for_test;
use crate::yang::path_text;
use crate::yang::print::print_all;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{DiffBase, Seed, Tree};
use crate::yang::validate::{Before, Index, Limit, TreeBefore, settle_within};
use crate::yang::xpath::{
    CompiledExpression, Defaults, Evaluator, ExpressionPrefixes, NameResolution, Unprefixed,
    XpathNode,
};
use std::collections::BTreeSet;

const MODEL: &str = r#"module m { yang-version 1.1; namespace "urn:m"; prefix m;
    identity a; identity b { base a; } identity ab { base b; } identity bb { base a; }
    grouping leafs { leaf k { type string; } leaf j { type string; } leaf x { type string; }
      leaf d { type string; default a; } leaf-list l { type string; } leaf i { type identityref { base a; } }
      leaf r { type leafref { path "/top/e/k"; require-instance false; } }
      leaf q { type leafref { path "/top/e[k = current()/../r]/s/x"; require-instance false; } }
      container c { leaf y { type string; } leaf w { WHEN type string; default b; } } }
    container top { leaf g { type string; }
      list e { key k; ordered-by user; uses leafs; list s { key "k j"; uses leafs; OWN } } } }"#;
const VALUES: [&str; 7] = ["a", "b", "a", "b", "a", "b", "ab"];
const LEAFS: [&str; 9] = ["k", "k", "j", "x", "x", "d", "l", "c/y", "c/w"];

fn value(random: &mut RandomNumbers, depth: usize) -> String {
    let leaf = random.one_of(&LEAFS);
    match random.below(if depth < 2 { 13 } else { 11 }) {
        0 | 1 => format!("'{}'", random.one_of(&VALUES)),
        2..=4 => "current()".to_owned(),
        5 | 6 => format!("current()/../{leaf}"),
        7 => format!("current()/../../{leaf}"),
        8 => format!("concat('a', current()/../{leaf})"),
        9 => random
            .one_of(&[
                "/top/g",
                "string(current()/../x)",
                "substring(current(), 2)",
                "(current() | /top/g)",
            ])
            .to_string(),
        10 => format!("deref(current()/../{})/../{leaf}", random.one_of(&["r", "q"])),
        _ => format!("/top/e{}/{leaf}", predicates(random, depth + 1)),
    }
}

fn predicates(random: &mut RandomNumbers, depth: usize) -> String {
    let kind = random.below(14);
    let mut test = || format!("{} = {}", random.one_of(&LEAFS), value(random, depth));
    match kind {
        0..=2 => String::new(),
        3 => format!("[{} and {}]", test(), test()),
        4 => format!("[{} or {}]", test(), test()),
        5 => format!("[{}][not({})]", test(), test()),
        6 => format!("[{}][1]", test()),
        7 => format!("[last()][{}]", test()),
        8 => format!("[s/{}]", test()),
        9 => "[derived-from-or-self(i, 'm:b')]".to_owned(),
        _ => format!("[{}]", test()),
    }
}

fn expression(random: &mut RandomNumbers) -> String {
    let (one, two, leaf) = (predicates(random, 0), predicates(random, 0), random.one_of(&LEAFS));
    let path = match random.below(9) {
        0 | 1 => format!("/top/e{one}"),
        2 | 3 => format!("../../s{one}"),
        4 => format!("../../../e{one}/s{two}"),
        5 => format!("/top/e/s{one}/.."),
        6 => format!("deref(../r)/../s{one}"),
        7 => format!("/top/*/c[y = {}]/..", value(random, 1)),
        _ => format!("../preceding-sibling::s{one}"),
    };
    match random.below(8) {
        0 => path,
        1 => format!("count({path}) < 2"),
        2 => format!("count({path}/{leaf}) > count(../l)"),
        3 => format!("derived-from({path}/i, 'b')"),
        4 => format!("string({path}/{leaf}) = 'a'"),
        5 => format!("../x = {path}/{leaf}"),
        _ => format!("{path}/{leaf} = {}", value(random, 0)),
    }
}

fn edit(random: &mut RandomNumbers) -> String {
    let [e, k, j, value] = [(); 4].map(|()| random.one_of(&VALUES).to_string());
    let mut removal = |chance| if random.one_in(chance) { " nc:operation='remove'" } else { "" };
    let (of_leaf, of_inner, of_outer) = (removal(3), removal(6), removal(25));
    let leaf = match random.one_of(&["x", "x", "d", "l", "r", "q", "i", "y"]).to_string().as_str() {
        "y" => format!("<c><y{of_leaf}>{value}</y></c>"),
        "i" => format!("<i{of_leaf}>{}</i>", random.one_of(&["b", "ab", "bb"])),
        name => format!("<{name}{of_leaf}>{value}</{name}>"),
    };
    let inner = |content: &str| {
        format!("<e{of_outer}><k>{e}</k><s{of_inner}><k>{k}</k><j>{j}</j>{content}</s></e>")
    };
    let content = match random.below(12) {
        0 => format!("<g{of_leaf}>{value}</g>"),
        1 => format!("<e y:insert='first'><k>{e}</k></e>"),
        2..=4 => format!("<e><k>{e}</k>{leaf}</e>"),
        5..=7 => inner(&format!("<v>{value}</v>")),
        _ => inner(&leaf),
    };
    format!(
        "<top xmlns='urn:m' xmlns:nc='{}' xmlns:y='urn:ietf:params:xml:ns:yang:1'>{content}</top>",
        crate::base::BASE_NAMESPACE
    )
}

fn edited(schema: &Schema, tree: Tree, edit: &str) -> Tree {
    read_fragment(edit, schema)
        .ok()
        .and_then(|it| apply_edit(schema, &tree, &it).ok())
        .map_or(tree, |it| it.tree)
}

/// Adds the result of `plain` for each instance at the end of `way`.
fn results<'a>(
    schema: &Schema,
    evaluator: &mut Evaluator<'a>,
    plain: &'a CompiledExpression,
    (at, way): (XpathNode, &[NodeId]),
    found: &mut BTreeSet<String>,
) {
    let Some((id, way)) = way.split_first() else {
        found.insert(format!(
            "{} {}",
            path_text::print(schema, &evaluator.path_of(at)),
            evaluator.holds_at(plain, at).unwrap()
        ));
        return;
    };
    evaluator
        .each_instance(at, *id, &mut |evaluator, node| {
            results(schema, evaluator, plain, (node, way), found);
            Ok(true)
        })
        .unwrap();
}

/// Returns the node with the expression, and the condition for a default.
fn statements(random: &mut RandomNumbers, text: &str) -> (String, String) {
    let own = random.one_of(&["leaf v {", "leaf v { default a;", "leaf-list v {"]);
    let own = format!(
        "{own} type string; must \"{text}\" {{ error-message false; }} must \"not({text})\" {{ error-message true; }} }}"
    );
    let when = random.one_of(&[
        "/top/g",
        "/top/e/x = 'a'",
        "/top/e[k = current()/../../x]/l",
        "count(../../../s) > 1",
    ]);
    (own, when.to_string())
}

/// Returns how many results have turned.
fn run(seed: u64) -> usize {
    let mut random = RandomNumbers(seed);
    let text = expression(&mut random);
    let (own, when) = statements(&mut random, &text);
    let schema = compile_for_test(&[(
        "m",
        &MODEL.replace("OWN", &own).replace("WHEN", &format!("when \"{when}\";")),
    )]);
    let (id, node) =
        (0..).map(NodeId).zip(&schema.nodes).find(|(_, node)| *node.name == *"v").unwrap();
    let names = NameResolution {
        prefixes: ExpressionPrefixes::Modules(&node.musts[0].prefixes),
        unprefixed: Unprefixed::OfAny,
    };
    let plain =
        CompiledExpression::parse(&schema, &text.replace("/i, 'b'", "/i, 'm:b'"), names).unwrap();
    let (mut before, mut index, mut earlier, mut turned) =
        (Tree::empty(Seed(3)), Index::empty(Seed(3)), BTreeSet::new(), 0);
    for _ in 0..60 {
        let edits: Vec<String> = (0..=random.below(2)).map(|_| edit(&mut random)).collect();
        let after = edits.iter().fold(before.clone(), |tree, edit| edited(&schema, tree, edit));
        let (mut evaluator, mut expected) = (
            Evaluator::new(&schema, after.root.as_ref(), Defaults::OfConfiguration),
            BTreeSet::new(),
        );
        let root = evaluator.root();
        results(&schema, &mut evaluator, &plain, (root, &schema.path_to(Some(id))), &mut expected);
        let reported = |known| -> BTreeSet<String> {
            let (steps, before) = (
                Steps::only(u64::MAX),
                TreeBefore { tree: &DiffBase::new(&before), validity: known, index: &index },
            );
            let errors = settle_within(
                &schema,
                before,
                &after,
                &|_| Ok(false),
                &Limit::new(&steps, usize::MAX),
            )
            .unwrap()
            .err();
            errors
                .iter()
                .flatten()
                .map(|it| {
                    format!(
                        "{} {}",
                        path_text::print(&schema, it.path.as_ref().unwrap()),
                        it.message
                    )
                })
                .collect()
        };
        let describe = || {
            format!(
                "seed {seed}: {own}\nwhen {when}\n{}\n{edits:#?}",
                String::from_utf8_lossy(&print_all(&schema, &before))
            )
        };
        assert_eq!(reported(Before::Unknown), expected, "{}", describe());
        let (new, found) = (&expected - &earlier, reported(Before::Valid));
        assert!(
            new.is_subset(&found) && found.is_subset(&expected),
            "{new:?}, not {found:?}\n{}",
            describe()
        );
        turned += new.iter().filter(|it| earlier.contains(&it.replace("true", "false"))).count();
        (index, earlier) = (index.at(&schema, &after), expected);
        before = after;
    }
    turned
}

#[test]
#[ignore = "slow"]
fn a_change_reaches_every_instance_whose_result_it_turns() {
    let models = if std::env::var_os("QUORATE_TEST_LONG").is_some() { 2000 } else { 150 };
    let turned: usize = (1..=models).map(run).sum();
    assert!(turned > 100, "{turned}");
}

#[test]
#[ignore = "slow"]
fn the_shapes_of_real_models_are_validated_as_by_libyang() {
    let text = include_str!("../../../../../netconf-tests/yang/bench-shapes.yang");
    // libyang stops with another error if deref() finds nothing.
    let text = &text.replace("\"deref(.)", "\"../../port[name = current()] and deref(.)");
    let (schema, mut counts) = (compile_for_test(&[("bench-shapes", text)]), WalkCounts::default());
    (1..=8).for_each(|seed| walk(&schema, "", seed, 40, &mut counts));
    assert!(counts.incremental > 100 && counts.invalid > 10, "{counts:?}");
}
