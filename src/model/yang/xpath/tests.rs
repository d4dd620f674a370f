//! Tests of single expressions and their results.

use super::evaluate::XpathValue;
use super::{
    CompiledExpression, Defaults, EvaluationError, Evaluator, ExpressionPrefixes, NameResolution,
    Unprefixed, ValueType, XpathNode, select,
};
use crate::datastore::apply::apply_edit;
use crate::document::read_fragment;
use crate::yang::libyang::compile_for_test;
use crate::yang::print::print_all;
use crate::yang::schema::{ModuleId, PrefixMap, Schema};
use crate::yang::tree::{KeyPath, Seed, Tree};
use std::sync::{Arc, OnceLock};

mod filters;
mod limits;
mod parsing;

const MODEL: &str = r#"module m { yang-version 1.1; namespace "urn:m"; prefix m;
  import o { prefix o; }
  identity animal; identity dog { base animal; } identity puppy { base dog; }
  container top {
    leaf name { type string; }
    leaf size { type uint8; }
    leaf ratio { type decimal64 { fraction-digits 2; } }
    leaf big { type uint64; }
    leaf level { type enumeration { enum low { value 3; } enum high { value 9; } } }
    leaf flags { type bits { bit up; bit down; } }
    leaf kind { type identityref { base animal; } }
    leaf far { type identityref { base o:thing; } }
    leaf nothing { type empty; }
    leaf chosen { type leafref { path "../item/id"; } }
    leaf named { type leafref { path "/m:top/m:pair[m:a=current()/../name]/m:b"; } }
    leaf target { type instance-identifier; }
    leaf either { type union { type uint8; type enumeration { enum low { value 7; } }
      type leafref { path "../item/id"; } } }
    leaf colour { type string; default red; }
    leaf shade { when "../colour = 'blue'"; type string; default dark; }
    leaf-list digit { type uint8; default 1; default 2; }
    leaf-list word { type string; ordered-by user; }
    list item { key id; leaf id { type uint8; } leaf text { type string; }
      leaf on { type boolean; default true; }
      container deep { leaf x { type string; }
        list sub { key k; leaf k { type string; } leaf v { type string; } } } }
    list pair { key "a b"; leaf a { type string; } leaf b { type string; } leaf v { type string; } }
    list seq { key n; ordered-by user; leaf n { type uint8; } leaf v { type string; } }
    container np { leaf inner { type string; default deep; } }
    container there { presence p; }
    choice way { default road; case road { leaf road { type string; default paved; } }
      case rail { leaf rail { type string; } leaf gauge { type uint16; default 1435; } } }
    anydata any;
  }
  leaf after { type string; }
}"#;

const OTHER: &str = r#"module o { yang-version 1.1; namespace "urn:o"; prefix o;
  identity thing; identity tool { base thing; }
  container box { leaf name { type string; } leaf lid { type string; } } }"#;

const AUGMENT: &str = r#"module a { namespace "urn:a"; prefix a; import m { prefix m; }
  augment "/m:top/m:item" { leaf text { type string; } leaf extra { type string; } } }"#;

const DATA: &str = "<top xmlns='urn:m' xmlns:m='urn:m' xmlns:o='urn:o'><name>Ann</name>\
  <size>5</size><ratio>1.50</ratio>\
  <big>9007199254740993</big><level>high</level><flags>up</flags><kind>m:puppy</kind>\
  <far>o:tool</far><nothing/>\
  <chosen>2</chosen><named>y</named><target xmlns:m='urn:m'>/m:top/m:item[m:id='3']/m:text</target>\
  <either>low</either>\
  <word>z</word><word>a</word>\
  <item><id>1</id><text>one</text></item>\
  <item><id>2</id><text>two</text><on>false</on>\
  <deep><x>in</x><sub><k>p</k><v>q</v></sub><sub><k>r</k></sub></deep></item>\
  <item><id>3</id><text>three</text><text xmlns='urn:a'>drei</text>\
  <extra xmlns='urn:a'>e</extra></item>\
  <item><id>10</id><text/></item>\
  <pair><a>Ann</a><b>y</b><v>1</v></pair><pair><a>x</a><b>y</b><v>2</v></pair>\
  <pair><a>x</a><b>z</b><v>3</v></pair>\
  <seq><n>3</n><v>c</v></seq><seq><n>1</n><v>a</v></seq><seq><n>2</n><v>b</v></seq>\
  <there/><any><thing xmlns='urn:x'>hidden</thing></any></top><after xmlns='urn:m'>end</after>\
  <box xmlns='urn:o'><name>b</name></box>";

fn schema() -> &'static Arc<Schema> {
    static SCHEMA: OnceLock<Arc<Schema>> = OnceLock::new();
    SCHEMA.get_or_init(|| compile_for_test(&[("m", MODEL), ("o", OTHER), ("a", AUGMENT)]))
}

pub(super) fn tree_of(schema: &Schema, content: &str) -> Tree {
    let edit = read_fragment(content, schema).unwrap();
    apply_edit(schema, &Tree::empty(Seed(1)), &edit).unwrap().tree
}

fn tree() -> &'static Tree {
    static TREE: OnceLock<Tree> = OnceLock::new();
    TREE.get_or_init(|| tree_of(schema(), DATA))
}

pub(super) fn prefixes(schema: &Schema) -> PrefixMap {
    let module = |name: &str| schema.module_by_name(name).unwrap();
    ["a", "m", "o"].map(|name| (name.into(), module(name))).into()
}

fn module_m() -> ModuleId {
    schema().module_by_name("m").unwrap()
}

fn parse(expression: &str) -> Result<CompiledExpression, String> {
    let prefixes = prefixes(schema());
    let names = NameResolution {
        prefixes: ExpressionPrefixes::Modules(&prefixes),
        unprefixed: Unprefixed::Of(module_m()),
    };
    CompiledExpression::parse(schema(), expression, names).map_err(|error| error.to_string())
}

/// Returns the path of a node, with the keys of list entries and the values of leaf-list entries.
pub(super) fn show_node(evaluator: &Evaluator<'_>, node: XpathNode) -> String {
    use super::evaluate::nodes::{Data, Instance};
    let info = evaluator.arena.get(node);
    let Some(id) = info.schema else { return String::new() };
    let above = show_node(evaluator, info.parent);
    let name = &evaluator.schema.node(id).name;
    let text = |data: Data<'_>| match data {
        Data::Value(text) | Data::Text(text) => text.to_owned(),
        Data::Inner(_) | Data::Opaque => String::new(),
    };
    match (info.data, info.instance) {
        (Data::Text(text), _) => format!("{above}/text({text})"),
        (Data::Inner(entry), Instance::Entry(_)) => {
            let keys = evaluator.schema.keys(id).iter();
            let keys: Vec<&str> = keys.map(|key| entry.leaf(*key).unwrap()).collect();
            format!("{above}/{name}[{}]", keys.join(","))
        }
        (data, Instance::Entry(_) | Instance::Default(_)) => {
            format!("{above}/{name}[{}]", text(data))
        }
        (_, Instance::Only) => format!("{above}/{name}"),
    }
}

fn show(evaluator: &Evaluator<'_>, value: &XpathValue<'_>) -> String {
    match value {
        XpathValue::Nodes(nodes) => {
            let nodes: Vec<String> = nodes
                .iter()
                .map(|node| match show_node(evaluator, *node) {
                    root if root.is_empty() => "/".to_owned(),
                    path => path,
                })
                .collect();
            nodes.join(" ")
        }
        XpathValue::Boolean(boolean) => boolean.to_string(),
        XpathValue::Number(number) => super::evaluate::numbers::to_text(*number),
        XpathValue::Text(text) => format!("'{text}'"),
    }
}

/// Evaluates an expression with the container `top` as its context node.
fn evaluate(expression: &str, defaults: Defaults) -> String {
    let compiled = parse(expression).unwrap_or_else(|error| panic!("{expression}: {error}"));
    let mut evaluator = Evaluator::new(schema(), tree().root.as_ref(), defaults);
    let top = schema().child(None, Some("urn:m"), "top").found().unwrap();
    let context = evaluator.node_at(&KeyPath(vec![(top, None)])).unwrap();
    match evaluator.evaluate(&compiled, context) {
        Ok(value) => show(&evaluator, &value),
        Err(error) => error.to_string(),
    }
}

#[track_caller]
fn check(cases: &[(&str, &str)]) {
    check_in(Defaults::Hidden, cases);
}

#[track_caller]
fn check_in(defaults: Defaults, cases: &[(&str, &str)]) {
    let found: Vec<(&str, String)> =
        cases.iter().map(|(expression, _)| (*expression, evaluate(expression, defaults))).collect();
    let wrong = found.iter().zip(cases).filter(|((_, found), (_, expected))| found != expected);
    let wrong: Vec<String> = wrong
        .map(|((expression, found), (_, expected))| {
            format!("{expression}: {found}, not {expected}")
        })
        .collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn paths_select_nodes_in_document_order() {
    check(&[
        ("/", "/"),
        (".", "/top"),
        ("..", "/"),
        ("../..", ""),
        ("name", "/top/name"),
        ("./name/..", "/top"),
        ("/top/item/id", "/top/item[1]/id /top/item[2]/id /top/item[3]/id /top/item[10]/id"),
        (
            "item/a:text | item/text",
            "/top/item[1]/text /top/item[2]/text /top/item[3]/text /top/item[3]/text \
             /top/item[10]/text",
        ),
        ("item[3]/a:*", "/top/item[3]/text /top/item[3]/extra"),
        ("item[3]/*[last()]", "/top/item[3]/extra"),
        ("/*", "/top /after /box"),
        ("/o:*", "/box"),
        ("//sub", "/top/item[2]/deep/sub[p] /top/item[2]/deep/sub[r]"),
        ("//o:name", "/box/name"),
        ("//name", "/top/name"),
        ("//item//k", "/top/item[2]/deep/sub[p]/k /top/item[2]/deep/sub[r]/k"),
        ("//k/ancestor::item", "/top/item[2]"),
        ("//sub[k='r']/ancestor::*", "/top /top/item[2] /top/item[2]/deep"),
        (
            "//sub[k='r']/ancestor-or-self::node()",
            "/ /top /top/item[2] /top/item[2]/deep /top/item[2]/deep/sub[r]",
        ),
        ("item[2]/descendant::sub/v", "/top/item[2]/deep/sub[p]/v"),
        ("item[2]/descendant-or-self::*[k]", "/top/item[2]/deep/sub[p] /top/item[2]/deep/sub[r]"),
        ("self::top/name", "/top/name"),
        ("self::name", ""),
        ("attribute::name", ""),
        ("@*", ""),
        ("namespace::node()", ""),
        ("comment()", ""),
        ("name/text()", "/top/name/text(Ann)"),
        ("name/node()", "/top/name/text(Ann)"),
        ("nothing/text()", ""),
        ("name/text()/..", "/top/name"),
        ("any/*", ""),
        ("any", "/top/any"),
        ("o:nowhere", ""),
        ("word", "/top/word[z] /top/word[a]"),
        ("seq/n", "/top/seq[3]/n /top/seq[1]/n /top/seq[2]/n"),
        ("colour", ""),
        ("/o:box | /top/name | /top", "/top /top/name /box"),
        ("(seq | word)[2]", "/top/word[a]"),
        ("(//id)[last()]", "/top/item[10]/id"),
        ("//id[last()]", "/top/item[1]/id /top/item[2]/id /top/item[3]/id /top/item[10]/id"),
        ("current()/name", "/top/name"),
        ("item[current()/chosen = id]/text", "/top/item[2]/text"),
        ("id('x')", ""),
    ]);
}

#[test]
fn sibling_following_and_preceding_axes() {
    check(&[
        ("item[2]/following-sibling::item", "/top/item[3] /top/item[10]"),
        ("item[3]/preceding-sibling::item", "/top/item[1] /top/item[2]"),
        ("item[3]/preceding-sibling::item[1]", "/top/item[2]"),
        ("item[3]/preceding-sibling::*[last()]", "/top/name"),
        ("seq[1]/following-sibling::seq[1]/v", "/top/seq[1]/v"),
        ("seq[n=2]/preceding-sibling::seq", "/top/seq[3] /top/seq[1]"),
        ("seq[n=2]/following-sibling::*", "/top/there /top/any"),
        (
            "//sub[k='p']/following::v",
            "/top/pair[Ann,y]/v /top/pair[x,y]/v /top/pair[x,z]/v \
             /top/seq[3]/v /top/seq[1]/v /top/seq[2]/v",
        ),
        ("//sub[k='p']/v/preceding::id", "/top/item[1]/id /top/item[2]/id"),
        ("//sub[k='r']/k/preceding::*[2]", "/top/item[2]/deep/sub[p]/k"),
        ("/following-sibling::*", ""),
        ("there/following::name", ""),
        ("there/following::o:name", "/box/name"),
        ("/after/preceding::text()[1]", "/top/seq[2]/v/text(b)"),
    ]);
}

#[test]
fn positions_are_counted_in_the_direction_of_the_axis() {
    check(&[
        ("item[2]", "/top/item[2]"),
        ("item[position()=2]", "/top/item[2]"),
        ("item[last()]", "/top/item[10]"),
        ("item[last()-1]", "/top/item[3]"),
        ("item[position() > 2]", "/top/item[3] /top/item[10]"),
        ("item[on][1]", "/top/item[2]"),
        ("item[text][2][1]", "/top/item[2]"),
        ("item[2][2]", ""),
        ("item[0]", ""),
        ("item[1.5]", ""),
        ("item['']", ""),
        ("item['x'][1]", "/top/item[1]"),
        ("item[true()][position() mod 2 = 0]/id", "/top/item[2]/id /top/item[10]/id"),
        ("item[count(deep/sub)]", "/top/item[2]"),
        ("item/deep/sub[2]/k", "/top/item[2]/deep/sub[r]/k"),
        ("//k/ancestor::*[1]", "/top/item[2]/deep/sub[p] /top/item[2]/deep/sub[r]"),
        ("(//k/ancestor::*)[1]", "/top"),
        ("string(item[last()]/id)", "'10'"),
    ]);
}

#[test]
fn predicates_select_entries_by_their_keys() {
    check(&[
        ("item[id='2']/text", "/top/item[2]/text"),
        ("item[id=2]/text", "/top/item[2]/text"),
        ("item[2=id]", "/top/item[2]"),
        ("item[./id='3']", "/top/item[3]"),
        // Strings are compared without a conversion to the type of the leaf.
        ("item[id='02']", ""),
        ("item[id=02]", "/top/item[2]"),
        ("item[id='x']", ""),
        ("item[id='2' or id='1' or id='2']/id", "/top/item[1]/id /top/item[2]/id"),
        ("item[id=1 or text='two']/id", "/top/item[1]/id /top/item[2]/id"),
        ("item[id='2'][1]", "/top/item[2]"),
        ("item[1][id='2']", ""),
        ("item[id='2'][2]", ""),
        ("item[id=../chosen]", "/top/item[2]"),
        ("item[id=../../top/chosen]", "/top/item[2]"),
        ("item[id=current()/chosen]/id", "/top/item[2]/id"),
        ("item[id=/top/size - 2]/id", "/top/item[3]/id"),
        ("item[id=//seq/n]/id", "/top/item[1]/id /top/item[2]/id /top/item[3]/id"),
        ("item[id != 2]/id", "/top/item[1]/id /top/item[3]/id /top/item[10]/id"),
        ("item[id=true()]/id", "/top/item[1]/id /top/item[2]/id /top/item[3]/id /top/item[10]/id"),
        ("pair[a='x'][b='z']/v", "/top/pair[x,z]/v"),
        ("pair[b='z' and a='x']/v", "/top/pair[x,z]/v"),
        ("pair[a='x']/v", "/top/pair[x,y]/v /top/pair[x,z]/v"),
        ("pair[(a='x' and b='z') or (a='Ann' and b='y')]/v", "/top/pair[Ann,y]/v /top/pair[x,z]/v"),
        ("pair[a=current()/name and b='y']/v", "/top/pair[Ann,y]/v"),
        ("seq[n='2' or n='3']", "/top/seq[3] /top/seq[2]"),
        ("word[.='a']", "/top/word[a]"),
        ("word[. = 'a' or . = 'z']", "/top/word[z] /top/word[a]"),
        ("//sub[k='r']", "/top/item[2]/deep/sub[r]"),
    ]);
}

#[test]
fn numbers_are_those_of_ieee_754() {
    check(&[
        ("1 + 2 * 3", "7"),
        ("(1 + 2) * 3", "9"),
        ("10 - 3 - 2", "5"),
        ("7 mod 3", "1"),
        ("-7 mod 3", "-1"),
        ("7 mod -3", "1"),
        ("1.5 mod 0.5", "0"),
        ("7 div 2", "3.5"),
        ("1 div 0", "Infinity"),
        ("-1 div 0", "-Infinity"),
        ("0 div 0", "NaN"),
        ("--1", "1"),
        ("---1", "-1"),
        ("- size", "-5"),
        ("--name", "NaN"),
        ("-(1)", "-1"),
        ("string(-0)", "'0'"),
        ("string(1000000000000000000000)", "'1000000000000000000000'"),
        ("string(0.1 + 0.2)", "'0.30000000000000004'"),
        ("string(.5)", "'0.5'"),
        ("5.", "5"),
        ("number(' 12 ')", "12"),
        ("number('+1')", "NaN"),
        ("number('1e3')", "NaN"),
        ("number('-.5')", "-0.5"),
        ("number('.')", "NaN"),
        ("number('- 1')", "NaN"),
        ("number('')", "NaN"),
        ("number(true())", "1"),
        ("number()", "NaN"),
        ("number(size)", "5"),
        ("floor(-1.5)", "-2"),
        ("ceiling(-1.5)", "-1"),
        ("round(2.5)", "3"),
        ("round(-2.5)", "-2"),
        ("round(-0.2)", "0"),
        ("1 div round(-0.2)", "-Infinity"),
        ("round(0.49999999999999994)", "0"),
        ("round(0 div 0)", "NaN"),
        ("round(1 div 0)", "Infinity"),
        ("sum(item/id)", "16"),
        ("sum(item/text)", "NaN"),
        ("sum(nowhere)", "0"),
        ("count(//*)", "64"),
        ("big", "/top/big"),
        ("number(big)", "9007199254740992"),
        ("string-length('äöü')", "3"),
        ("string-length()", "127"),
    ]);
}

#[test]
fn strings_and_booleans_are_converted_as_in_xpath() {
    check(&[
        ("string(item)", "'1one'"),
        ("string(nowhere)", "''"),
        ("string(true())", "'true'"),
        ("string(item[3])", "'3threedreie'"),
        ("concat('a', 1, true(), name)", "'a1trueAnn'"),
        ("starts-with('abc', 'ab')", "true"),
        ("starts-with('abc', '')", "true"),
        ("contains('abc', 'bd')", "false"),
        ("substring-before('1999/04/01', '/')", "'1999'"),
        ("substring-after('1999/04/01', '/')", "'04/01'"),
        ("substring-after('abc', 'x')", "''"),
        ("substring-before('abc', '')", "''"),
        ("substring-after('abc', '')", "'abc'"),
        ("substring('12345', 2, 3)", "'234'"),
        ("substring('12345', 2)", "'2345'"),
        ("substring('12345', 1.5, 2.6)", "'234'"),
        ("substring('12345', 0, 3)", "'12'"),
        ("substring('12345', 0 div 0, 3)", "''"),
        ("substring('12345', 1, 0 div 0)", "''"),
        ("substring('12345', -42, 1 div 0)", "'12345'"),
        ("substring('12345', -1 div 0, 1 div 0)", "''"),
        ("substring('äöü', 2, 1)", "'ö'"),
        ("normalize-space('  a \t b\n')", "'a b'"),
        ("translate('bar', 'abc', 'AB')", "'BAr'"),
        ("translate('--aaa--', 'abc-', 'ABC')", "'AAA'"),
        ("translate('aa', 'aa', 'xy')", "'xx'"),
        ("boolean('')", "false"),
        ("boolean('false')", "true"),
        ("boolean(0 div 0)", "false"),
        ("boolean(-0)", "false"),
        ("boolean(nowhere)", "false"),
        ("not(name)", "false"),
        ("true() and false()", "false"),
        ("true() or false()", "true"),
        ("lang('en')", "false"),
        ("local-name()", "'top'"),
        ("name(item)", "'item'"),
        ("local-name(/)", "''"),
        ("local-name(name/text())", "''"),
        ("namespace-uri(//a:extra)", "'urn:a'"),
        ("namespace-uri(nowhere)", "''"),
        ("position()", "1"),
        ("last()", "1"),
    ]);
}

#[test]
fn a_comparison_of_node_sets_is_true_if_one_pair_matches() {
    check(&[
        ("item/id = 2", "true"),
        ("item/id != 2", "true"),
        ("not(item/id = 4)", "true"),
        ("item/id > 9", "true"),
        ("item/id > 10", "false"),
        ("1 >= item/id", "true"),
        ("1 > item/id", "false"),
        ("item/id = seq/n", "true"),
        ("item/id < seq/n", "true"),
        ("seq/n < seq/n", "true"),
        ("name < name", "false"),
        ("name = name", "true"),
        ("name != name", "false"),
        ("item/id != item/id", "true"),
        ("nowhere = nowhere", "false"),
        ("nowhere != nowhere", "false"),
        ("nowhere = ''", "false"),
        ("nowhere = false()", "true"),
        ("name = true()", "true"),
        ("name != true()", "false"),
        ("nowhere < 1", "false"),
        ("nowhere < true()", "true"),
        ("'a' = 'a'", "true"),
        ("'1' = 1", "true"),
        ("'01' = '1'", "false"),
        ("'x' < 'y'", "false"),
        ("'2' < '10'", "true"),
        ("true() = 'x'", "true"),
        ("true() > false()", "true"),
        ("1 = 1 = 1", "true"),
        ("3 > 2 > 1", "false"),
        ("1 < 2 = true()", "true"),
        ("ratio = 1.5", "true"),
        ("ratio = '1.5'", "true"),
        ("0 div 0 = 0 div 0", "false"),
        ("0 div 0 != 0 div 0", "true"),
    ]);
}

#[test]
fn functions_of_yang() {
    check(&[
        ("re-match('1.2.3', '[0-9.]+')", "true"),
        ("re-match('1.2.3x', '[0-9.]+')", "false"),
        ("re-match(name, concat('A', 'n*'))", "true"),
        (
            "re-match('x', concat('(', 'x'))",
            "the pattern \"(x\" is too large, or not one of XML Schema",
        ),
        ("deref(chosen)", "/top/item[2]/id"),
        ("deref(chosen)/../text", "/top/item[2]/text"),
        ("deref(named)/../v", "/top/pair[Ann,y]/v"),
        ("deref(target)", "/top/item[3]/text"),
        ("deref(name)", ""),
        ("deref(nowhere)", ""),
        ("deref(either)", ""),
        ("derived-from(kind, 'dog')", "true"),
        ("derived-from(kind, 'm:dog')", "true"),
        ("derived-from(kind, 'puppy')", "false"),
        ("derived-from-or-self(kind, 'puppy')", "true"),
        ("derived-from(kind, 'o:thing')", "false"),
        ("derived-from(far, 'o:thing')", "true"),
        ("derived-from(kind, 'nobody')", "false"),
        ("derived-from(name, 'dog')", "false"),
        ("derived-from(nowhere, 'dog')", "false"),
        ("kind = 'puppy'", "true"),
        ("kind = 'm:puppy'", "true"),
        ("far = 'tool'", "false"),
        ("far = 'o:tool'", "true"),
        ("far != 'o:tool'", "false"),
        ("string(far)", "'o:tool'"),
        ("target = \"/m:top/m:item[m:id='3']/m:text\"", "true"),
        ("enum-value(level)", "9"),
        ("enum-value(either)", "7"),
        ("enum-value(name)", "NaN"),
        ("enum-value(nowhere)", "NaN"),
        ("bit-is-set(flags, 'up')", "true"),
        ("bit-is-set(flags, 'down')", "false"),
        ("bit-is-set(name, 'Ann')", "false"),
    ]);
}

#[test]
fn the_accessible_tree_contains_defaults_and_non_presence_containers() {
    check_in(
        Defaults::All,
        &[
            ("colour", "/top/colour"),
            ("string(colour)", "'red'"),
            ("digit", "/top/digit[1] /top/digit[2]"),
            ("digit[. = 2]", "/top/digit[2]"),
            ("digit[2]/preceding-sibling::digit", "/top/digit[1]"),
            ("np", "/top/np"),
            ("np/inner", "/top/np/inner"),
            ("item[on='true']/id", "/top/item[1]/id /top/item[3]/id /top/item[10]/id"),
            ("item[1]/deep", "/top/item[1]/deep"),
            ("road", "/top/road"),
            ("gauge | rail", ""),
            // Its `when` is false.
            ("shade", ""),
            ("name | colour | size", "/top/name /top/size /top/colour"),
            ("//inner", "/top/np/inner"),
            ("*[. = 'red']", "/top/colour"),
            ("colour/text()", "/top/colour/text(red)"),
        ],
    );
    check(&[("np | road | digit | item[on='true']", "")]);
}

#[test]
fn a_case_in_use_hides_the_default_case() {
    let schema = schema();
    for (content, expected) in [
        ("", "/top/road /top/colour"),
        ("<rail>r</rail>", "/top/rail /top/gauge"),
        ("<colour>blue</colour>", "/top/shade /top/road"),
        ("<road>r</road>", "/top/road"),
    ] {
        let content = format!("<top xmlns='urn:m'><name>x</name>{content}</top>");
        let tree = tree_of(schema, &content);
        let compiled = parse(
            "/top/*[self::road or self::rail or self::gauge or self::shade or \
             self::colour[. = 'red']]",
        );
        let compiled = compiled.unwrap();
        let mut evaluator = Evaluator::new(schema, tree.root.as_ref(), Defaults::OfConfiguration);
        let root = evaluator.root();
        let value = evaluator.evaluate(&compiled, root).unwrap();
        let mut shown: Vec<String> =
            show(&evaluator, &value).split(' ').map(str::to_owned).collect();
        let mut expected: Vec<&str> = expected.split(' ').collect();
        if content.contains("<r") {
            shown.retain(|path| path != "/top/colour");
        }
        shown.sort();
        expected.sort_unstable();
        assert_eq!(shown, expected, "{content}");
    }
}
