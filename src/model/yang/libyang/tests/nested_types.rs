//! Unions and leafrefs in each other.

use super::{find, options};
use crate::base::limits::DEPTH_MAX;
use crate::yang::libyang::compile;
use crate::yang::schema::Schema;
use crate::yang::types::short_values::parse_value;

/// Compiles a chain in which each leaf takes a number, or the value of the next one.
fn chain(links: usize, is_reversed: bool) -> Option<Schema> {
    let link = |number: usize| {
        let next = number + 1;
        format!(
            "leaf l{number} {{ type union {{ type int8; type leafref {{ path ../l{next}; }} }} }}"
        )
    };
    let mut leafs = Vec::from_iter((0..links).map(link));
    leafs.push(format!("leaf l{links} {{ type boolean; }}"));
    if is_reversed {
        leafs.reverse();
    }

    let text =
        format!("module m {{ yang-version 1.1; namespace urn:m; prefix m; {} }}", leafs.concat());
    compile(&options(&[("m", &text)], &[])).ok()
}

#[test]
fn the_deepest_type_takes_a_value_on_the_stack_of_a_session() {
    for is_reversed in [false, true] {
        let schema = chain(DEPTH_MAX / 2, is_reversed).unwrap();
        assert!(parse_value(&schema, find(&schema, "m:l0").0, "true").is_ok());
        assert!(chain(DEPTH_MAX / 2 + 1, is_reversed).is_none());
    }
}
