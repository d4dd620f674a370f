//! Finds the constraints whose cost grows with the configuration.

use super::rules::{RuleKind, ValidationRules};
use crate::yang::rows::lists_to;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::xpath::trails::Tracer;
use crate::yang::xpath::trails::Trail;

/// A list whose `max-elements` is not above this number does not count as growing.
const SHORT_LIST_MAX: u32 = 64;

/// A constraint whose cost grows.
pub(crate) struct GrowingConstraint<'a> {
    pub(crate) node: NodeId,
    /// `must`, `when` or `type`.
    pub(crate) keyword: &'static str,
    /// Empty for a type.
    pub(crate) expression: &'a str,
    pub(crate) reason: String,
}

/// Returns the constraints that search a list, or that are checked where their result cannot have changed.
pub(crate) fn growing_constraints(schema: &Schema) -> Vec<GrowingConstraint<'_>> {
    let ValidationRules { whens, constraints, .. } = ValidationRules::of(schema);
    let is_long = |id: &&NodeId| {
        schema.node(**id).elements().and_then(|it| it.max).is_none_or(|max| max > SHORT_LIST_MAX)
    };
    let rules = whens.iter().chain([constraints]).flat_map(|set| {
        set.numbered().map(|(id, rule)| (rule, set.unbounded.binary_search(&id).is_ok()))
    });
    let growing = rules.filter_map(|(rule, is_unbounded)| {
        let (node, is_in_list) = (rule.at?, lists_to(schema, rule.at) > 0);
        let mut tracer = Tracer::new(schema);
        let (keyword, expression, trails) = match rule.kind {
            RuleKind::Must(number) => {
                let traced = tracer.condition(schema.expressions().musts(node).get(number)?, &Trail::own(rule.at));
                ("must", &*schema.node(node).musts.get(number)?.expression, traced.map(|()| tracer.found))
            }
            RuleKind::When => ("when", &*schema.node(node).whens.first()?.expression, rule.trails(schema)),
            RuleKind::Reference(_) if is_in_list => ("type", "", rule.trails(schema)),
            RuleKind::Reference(_) | RuleKind::Unique(_) | RuleKind::Mandatory(_) | RuleKind::Elements(_) | RuleKind::Choice(_) => return None,
        };
        let reason = match trails.filter(|_| !is_unbounded) {
            None => "it can read any node, so every change checks all its instances".to_owned(),
            Some(trails) => match trails.scanned.iter().find(is_long) {
                Some(list) => format!("it visits all entries of {}", schema.path_names(*list)),
                None => {
                    let is_outside = |list: &&NodeId| trails.reads.iter().any(|(it, _)| lists_to(schema, it.anchor) < lists_to(schema, rule.at) && schema.path_to(it.node).contains(list));
                    let list = schema.path_names(*trails.untraced.iter().find(is_outside)?);
                    format!("it looks up a computed value in {list}, so a change there checks all its instances")
                }
            },
        };
        Some(GrowingConstraint { node, keyword, expression, reason })
    });
    growing.collect()
}
