//! Tests of the syntax and the types of expressions.

use super::*;

#[test]
fn syntax_errors_have_the_position_of_the_error() {
    for (expression, expected) in [
        ("", "an expression is expected at position 0"),
        ("  ", "an expression is expected at position 2"),
        ("a b", "an operator is expected, not \"b\" at position 2"),
        ("a[", "an expression is expected at position 2"),
        ("a[1", "\"]\" is expected at position 3"),
        ("a]", "an operator or the end is expected at position 1"),
        ("/a/", "a step is expected at position 3"),
        ("a//", "a step is expected at position 3"),
        ("//", "a step is expected at position 2"),
        ("..[1]", "an operator or the end is expected at position 2"),
        ("(a", "\")\" is expected at position 2"),
        ("'a", "the literal has no closing ' at position 0"),
        ("a = ", "an expression is expected at position 4"),
        ("a & b", "'&' is not expected at position 2"),
        ("$x", "'$' is not expected at position 0"),
        ("q:a", "prefix \"q\" is not declared at position 0"),
        ("a/q:*", "prefix \"q\" is not declared at position 2"),
        ("up::a", "there is no axis \"up\" at position 0"),
        ("nothing()", "there is no function \"nothing\" at position 0"),
        ("count()", "count() does not take 0 arguments at position 0"),
        ("count(a, b)", "count() does not take 2 arguments at position 0"),
        ("true(1)", "true() does not take 1 arguments at position 0"),
        ("concat('a')", "concat() does not take 1 arguments at position 0"),
        ("count('a')", "the first argument of count() must be a node-set at position 6"),
        ("sum(1)", "the first argument of sum() must be a node-set at position 4"),
        ("deref('a')", "the first argument of deref() must be a node-set at position 6"),
        ("'a' | b", "both sides of a union must be node-sets at position 4"),
        ("a | 1", "both sides of a union must be node-sets at position 2"),
        ("'a'[1]", "a path or predicate can only follow a node-set at position 0"),
        ("string(a)/b", "a path or predicate can only follow a node-set at position 0"),
        (
            "re-match(a, '(')",
            "the pattern \"(\" is too large, or not one of XML Schema at position 0",
        ),
        ("a::", "there is no axis \"a\" at position 0"),
        ("child::", "a step is expected at position 7"),
        ("1 2", "an operator or the end is expected at position 2"),
        ("text(1)", "\")\" is expected at position 5"),
    ] {
        let expected = format!("{expected} of the expression");
        assert_eq!(parse(expression).err().as_deref(), Some(&*expected), "{expression}");
    }
}

#[test]
fn operator_words_are_names_where_an_operand_is_expected() {
    for expression in [
        "div",
        "mod div mod",
        "and and or",
        "* * *",
        "or/and",
        "//*[* = 'x']",
        "a-b",
        "count(//*) * 2",
        "processing-instruction('x')",
        "processing-instruction()",
        "child :: a",
        "a [ 1 ] / b",
        "self::node ()",
    ] {
        assert!(parse(expression).is_ok(), "{expression}: {:?}", parse(expression));
    }
    check(&[("2 * 3 mod 4", "2"), ("count(*) * 1 > 0", "true")]);
}

#[test]
fn types_are_known_when_an_expression_is_parsed() {
    for (expression, expected) in [
        ("a | b", ValueType::Nodes),
        ("deref(a)/b", ValueType::Nodes),
        ("a = b", ValueType::Boolean),
        ("-a", ValueType::Number),
        ("string(a)", ValueType::Text),
        ("'a'", ValueType::Text),
        ("bit-is-set(a, 'b')", ValueType::Boolean),
    ] {
        assert_eq!(parse(expression).unwrap().value_type(), expected, "{expression}");
    }
}
