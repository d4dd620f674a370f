//! Finds the constraints whose cost grows with the configuration, and those with a misspelt name.

use super::rules::{RuleKind, ValidationRules};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::validate::index_rows::lists_to;
use crate::yang::xpath::analysis::trails::Tracer;
use crate::yang::xpath::analysis::trails::Trail;
use crate::yang::xpath::analysis::trails::Trails;

/// A list whose `max-elements` is not above this number does not count as growing.
const SHORT_LIST_MAX: u32 = 64;

/// A constraint that its author should look at.
pub(crate) struct FlaggedConstraint<'a> {
    pub(crate) node: NodeId,
    /// `must`, `when` or `type`.
    pub(crate) keyword: &'static str,
    /// Empty for a type.
    pub(crate) expression: &'a str,
    pub(crate) reason: String,
}

/// Returns the constraints that search a list, or that are checked where their result cannot have changed.
pub(crate) fn growing_constraints(schema: &Schema) -> Vec<FlaggedConstraint<'_>> {
    flagged_constraints(schema, &|node, trails| why_growing(schema, node, trails))
}

/// Returns the constraints with a name that the modules do not define. After `*`, that is usual.
pub(crate) fn misspelt_constraints(schema: &Schema) -> Vec<FlaggedConstraint<'_>> {
    let mut all = flagged_constraints(schema, &|_, trails| {
        Some(format!("there is no {} where it looks", trails?.unknown.first()?))
    });
    all.retain(|it| !it.expression.contains('*'));
    all
}

fn why_growing(schema: &Schema, node: NodeId, trails: Option<&Trails>) -> Option<String> {
    let lists = lists_to(schema, Some(node));
    let Some(trails) = trails else {
        return (lists > 0)
            .then(|| "it can read any node, so every change checks all its instances".to_owned());
    };
    let is_long = |id: &&NodeId| {
        schema.node(**id).elements().and_then(|it| it.max).is_none_or(|max| max > SHORT_LIST_MAX)
    };
    if let Some(list) = trails.scanned.iter().find(is_long) {
        return Some(format!("it visits all entries of {}", schema.path_names(*list)));
    }
    let far = trails.reads.iter().filter(|(it, _)| lists_to(schema, it.anchor) < lists);
    let list = schema.path_names(
        far.flat_map(|(it, _)| schema.path_to(it.node)).find(|id| trails.untraced.contains(id))?,
    );
    Some(format!(
        "it looks up a computed value in {list}, so a change there checks all its instances"
    ))
}

fn flagged_constraints<'a>(
    schema: &'a Schema,
    why: &dyn Fn(NodeId, Option<&Trails>) -> Option<String>,
) -> Vec<FlaggedConstraint<'a>> {
    let ValidationRules { whens, constraints, .. } = ValidationRules::for_schema(schema);
    let rules = whens.iter().chain([constraints]).flat_map(|set| {
        set.numbered().map(|(id, rule)| (rule, set.unbounded.binary_search(&id).is_err()))
    });
    let found = rules.filter_map(|(rule, is_bounded)| {
        let (node, mut tracer) = (rule.at?, Tracer::new(schema));
        let (keyword, expression, trails) = match rule.kind {
            RuleKind::Must(number) => {
                let traced = tracer
                    .condition(schema.expressions().musts(node).get(number)?, &Trail::own(rule.at));
                (
                    "must",
                    &*schema.node(node).musts.get(number)?.expression,
                    traced.map(|()| tracer.found),
                )
            }
            RuleKind::When => {
                ("when", &*schema.node(node).whens.first()?.expression, rule.trails(schema))
            }
            RuleKind::Reference(_) => ("type", "", rule.trails(schema)),
            RuleKind::Unique(_)
            | RuleKind::Mandatory(_)
            | RuleKind::Elements(_)
            | RuleKind::Choice(_) => return None,
        };
        Some(FlaggedConstraint {
            node,
            keyword,
            expression,
            reason: why(node, trails.as_ref().filter(|_| is_bounded))?,
        })
    });
    found.collect()
}
