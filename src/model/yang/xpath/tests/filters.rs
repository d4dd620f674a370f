//! Tests of expressions in filters: their names, and the tree that they select.

use super::*;
use crate::base::steps::{Steps, Stopped};
use crate::yang::xpath::ReportedTree;

fn selected(expression: &str) -> Tree {
    let steps = Steps::only(u64::MAX);
    select(&mut ReportedTree::explicit(schema(), tree(), &steps), &parse(expression).unwrap())
        .unwrap()
}

#[test]
fn a_filter_takes_no_more_steps_than_it_is_given() {
    let expression = parse("//*[count(//*)>0]").unwrap();
    for steps in [0, 1, 100, 1000] {
        let selected =
            select(&mut ReportedTree::explicit(schema(), tree(), &Steps::only(steps)), &expression);
        assert_eq!(selected.err(), Some(EvaluationError::Stopped(Stopped)), "{steps}");
    }
}

#[test]
fn names_without_a_prefix_match_any_module_in_a_filter() {
    let document =
        "<filter xmlns='urn:none' xmlns:x='urn:m' xmlns:y='urn:o' xmlns:z='urn:unknown'/>";
    let mut reader = crate::xml::Reader::new(document.as_bytes()).unwrap();
    reader.next().unwrap();
    let names = NameResolution {
        prefixes: ExpressionPrefixes::Declared(reader.scope()),
        unprefixed: Unprefixed::OfAny,
    };
    for (expression, expected) in [
        ("/x:top/x:name", "/top/name"),
        ("/top/name", "/top/name"),
        ("//name", "/top/name /box/name"),
        (
            "/top/item/text",
            "/top/item[1]/text /top/item[2]/text /top/item[3]/text /top/item[3]/text \
             /top/item[10]/text",
        ),
        ("/y:*", "/box"),
        ("/z:top", ""),
        // An undeclared prefix is taken for a module name.
        ("/m:top/m:name", "/top/name"),
        ("/top[kind='puppy' and far='tool' and far='y:tool']/name", "/top/name"),
        ("/top/item[id='2']/text", "/top/item[2]/text"),
    ] {
        let compiled = CompiledExpression::parse(schema(), expression, names).unwrap();
        let mut evaluator = Evaluator::new(schema(), tree().root.as_ref(), Defaults::Hidden);
        let root = evaluator.root();
        let value = evaluator.evaluate(&compiled, root).unwrap();
        assert_eq!(show(&evaluator, &value), expected, "{expression}");
    }
    let error = CompiledExpression::parse(schema(), "/w:top", names).unwrap_err();
    assert_eq!(error.to_string(), "prefix \"w\" is not declared at position 1 of the expression");
}

#[test]
fn selected_nodes_are_returned_with_their_ancestors_and_keys() {
    for (expression, expected) in [
        ("/after", "<after xmlns=\"urn:m\">end</after>"),
        ("/top/nowhere", ""),
        (
            "/top/item[id='2']/deep/sub[k='r']",
            "<top xmlns=\"urn:m\"><item><id>2</id><deep><sub><k>r</k></sub></deep></item></top>",
        ),
        ("/top/item/on", "<top xmlns=\"urn:m\"><item><id>2</id><on>false</on></item></top>"),
        (
            "/top/seq[n=2 or n=3]/v",
            "<top xmlns=\"urn:m\"><seq><n>3</n><v>c</v></seq><seq><n>2</n><v>b</v></seq></top>",
        ),
        ("/top/word[. = 'a']", "<top xmlns=\"urn:m\"><word>a</word></top>"),
        ("/top/word", "<top xmlns=\"urn:m\"><word>z</word><word>a</word></top>"),
        ("/top/word[1] | /top/word", "<top xmlns=\"urn:m\"><word>z</word><word>a</word></top>"),
        ("/top/name/text()", "<top xmlns=\"urn:m\"><name>Ann</name></top>"),
        (
            "/top/pair[v=3] | /top/pair[v=1]/v",
            "<top xmlns=\"urn:m\"><pair><a>Ann</a><b>y</b><v>1</v></pair>\
             <pair><a>x</a><b>z</b><v>3</v></pair></top>",
        ),
        (
            "/top/item[id=1]/id | /top/there",
            "<top xmlns=\"urn:m\"><item><id>1</id></item><there></there></top>",
        ),
        (
            "//k[. = 'p']/..",
            "<top xmlns=\"urn:m\"><item><id>2</id>\
             <deep><sub><k>p</k><v>q</v></sub></deep></item></top>",
        ),
        (
            "/top/any",
            "<top xmlns=\"urn:m\"><any><thing xmlns=\"urn:x\">hidden</thing></any>\n</top>",
        ),
    ] {
        let selected = selected(expression);
        let printed = String::from_utf8(print_all(schema(), &selected)).unwrap();
        assert_eq!(printed, expected, "{expression}");
    }
    let whole = selected("/ | /top/name");
    assert!(whole.root.same(&tree().root));
    let all = selected("/* | /o:box");
    assert_eq!(print_all(schema(), &all), print_all(schema(), tree()));
}
