//! Tests of the limits on the depth, length and cost of expressions.

use super::*;

#[test]
fn the_depth_and_length_of_expressions_are_limited() {
    use crate::base::limits::{XPATH_BYTES_MAX, XPATH_DEPTH_MAX};
    let nested = |depth: usize| format!("{}1{}", "(".repeat(depth), ")".repeat(depth));
    assert!(parse(&nested(XPATH_DEPTH_MAX - 1)).is_ok());
    assert!(
        parse(&nested(XPATH_DEPTH_MAX)).unwrap_err().starts_with("there are more than 64 levels")
    );
    for many in ["1 + ", "a[b = ", "count(", "a[", "not(a or ", "- (", "1 = "] {
        let text = format!("{}1", many.repeat(5_000));
        assert!(parse(&text).unwrap_err().contains("levels"), "{many}");
    }
    for many in ["a or ", "a and ", "a | ", "a/", "a//", "-", "a[1]/", "'x' = a or "] {
        let text = format!("{}b", many.repeat(XPATH_BYTES_MAX / many.len() - 1));
        assert!(parse(&text).is_ok(), "{many}: {:?}", parse(&text).err());
    }
    let long = " ".repeat(XPATH_BYTES_MAX) + "1";
    assert!(parse(&long).unwrap_err().starts_with("there are more than 65536 bytes"));
}

#[test]
fn the_steps_of_an_evaluation_are_limited() {
    let cross = "/descendant::*[/descendant::*[/descendant::*[\
                 /descendant::*[/descendant::*[. = 'none']]]]]";
    let cross = parse(cross).unwrap();
    let mut evaluator = Evaluator::new(schema(), tree().root.as_ref(), Defaults::Hidden);
    evaluator.leave_steps(100_000);
    let root = evaluator.root();
    assert_eq!(evaluator.evaluate(&cross, root), Err(EvaluationError::Steps));
    let doubled = (0..14).fold("string(/)".to_owned(), |text, _| format!("concat({text}, {text})"));
    assert!(parse(&doubled).unwrap_err().contains("bytes"));
    let many = format!("concat({})", ["string(/)"; 5000].join(","));
    assert!(evaluate(&many, Defaults::Hidden).len() > 100_000);
}

/// Returns a schema and a tree with a list of 20,000 entries.
fn long_list() -> (Arc<Schema>, Tree) {
    let schema = compile_for_test(&[(
        "b",
        "module b { namespace urn:b; prefix b; container l { list e { key k; \
         leaf k { type uint32; } leaf v { type string; } \
         leaf rare { type string; } } } }",
    )]);
    let entries: String = (0..20_000).map(|k| format!("<e><k>{k}</k><v>v{k}</v></e>")).collect();
    let tree = tree_of(&schema, &format!("<l xmlns='urn:b'>{entries}</l>"));
    (schema, tree)
}

#[test]
fn nodes_without_a_selected_one_below_take_no_memory() {
    let (schema, tree) = long_list();
    let names = NameResolution {
        prefixes: ExpressionPrefixes::Modules(&[].into()),
        unprefixed: Unprefixed::Of(schema.module_by_name("b").unwrap()),
    };
    let compiled = CompiledExpression::parse(&schema, "/descendant::rare", names).unwrap();
    let mut evaluator = Evaluator::new(&schema, tree.root.as_ref(), Defaults::Hidden);
    let root = evaluator.root();
    let Ok(XpathValue::Nodes(nodes)) = evaluator.evaluate(&compiled, root) else { panic!() };
    assert_eq!(nodes.len(), 0);
    assert!(evaluator.arena.len() < 10, "{}", evaluator.arena.len());
}

#[test]
fn the_cost_of_a_look_up_by_key_does_not_depend_on_the_number_of_entries() {
    let (schema, tree) = long_list();
    let module = schema.module_by_name("b").unwrap();
    let names = NameResolution {
        prefixes: ExpressionPrefixes::Modules(&[].into()),
        unprefixed: Unprefixed::Of(module),
    };
    for (expression, steps_max) in [
        ("/l/e[k='12345']/v", 40),
        ("/l/e[k=12345]/v", 40),
        ("//e[k='12345']", 40),
        ("/l/e[k=/l/e[k='7']/k + 5]/v", 60),
        ("/l/e[1]", 30),
    ] {
        let compiled = CompiledExpression::parse(&schema, expression, names).unwrap();
        let mut evaluator = Evaluator::new(&schema, tree.root.as_ref(), Defaults::Hidden);
        let root = evaluator.root();
        let Ok(XpathValue::Nodes(nodes)) = evaluator.evaluate(&compiled, root) else { panic!() };
        assert_eq!(nodes.len(), 1, "{expression}");
        assert!(evaluator.steps_taken() < steps_max, "{expression}: {}", evaluator.steps_taken());
    }
}

#[test]
fn the_analysis_of_a_filter_counts_the_nodes_that_it_rejects() {
    let leafs: String = (0..200).map(|at| format!("leaf l{at} {{ type string; }}")).collect();
    let module = format!("module w {{ namespace urn:w; prefix w; container c {{ {leafs} }} }}");
    let schema = compile_for_test(&[("w", &module)]);
    let is_analysed = |text: &str| {
        let filter = crate::request::filter::xpath::expression_by_module_names(&schema, text);
        filter.unwrap().reads_as_filter(&schema).is_some()
    };

    assert!(is_analysed("/c[descendant::none]"));
    assert!(!is_analysed(&format!("/c{}", "[descendant::none]".repeat(200))));
    assert!(!is_analysed("/c/*/following-sibling::none"));
}

#[test]
fn a_long_chain_of_conditions_needs_little_stack() {
    const LINKS: usize = 400;
    let link = |at| format!("leaf l{at} {{ when '../l{}'; type string; default x; }}", at + 1);
    let leafs: String = (0..LINKS).map(link).collect();
    let module = format!(
        "module w {{ namespace urn:w; prefix w; \
         container c {{ {leafs} leaf l{LINKS} {{ type string; }} }} }}"
    );
    let schema = compile_for_test(&[("w", &module)]);

    let analyse = move || {
        ["/c/l0", "/c/l350"].map(|text| {
            let filter = crate::request::filter::xpath::expression_by_module_names(&schema, text);
            filter.unwrap().reads(&schema, None).is_some()
        })
    };
    let thread = std::thread::Builder::new().stack_size(2 << 20).spawn(analyse);
    assert_eq!(thread.unwrap().join().unwrap(), [false, true]);
}
