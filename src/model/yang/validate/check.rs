//! Finds the instances in which rules must be checked, and checks the rules there.

use super::Limit;
use super::constraints::is_obsolete_and_absent;
use super::far_reads::IndexedTree;
use super::index::{Index, RepeatedHashes};
use super::rules::{RuleId, RuleSet};
use super::touched_rules::Touched;
use crate::base::steps::Stopped;
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::InstancePath;
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::tree::{Key, KeyPath, Text};
use crate::yang::xpath::{EvaluationError, Evaluator, XpathNode};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The rules to check in an instance and below it.
#[derive(Clone, Copy)]
enum RulesToCheck<'s> {
    All,
    /// In ascending order.
    Some(&'s [RuleId]),
}

impl<'s> RulesToCheck<'s> {
    /// Returns the selected rules in a range.
    fn within(self, range: Range<u32>) -> RulesInRange<'s> {
        match self {
            Self::All => RulesInRange::Range(range),
            Self::Some(rules) => {
                let from = rules.partition_point(|rule| rule.0 < range.start);
                let rules = rules.get(from..).unwrap_or_default();
                let count = rules.partition_point(|rule| rule.0 < range.end);
                RulesInRange::Rules(rules.get(..count).unwrap_or_default())
            }
        }
    }
}

enum RulesInRange<'s> {
    Range(Range<u32>),
    Rules(&'s [RuleId]),
}

impl RulesInRange<'_> {
    fn is_empty(&self) -> bool {
        match self {
            Self::Range(range) => range.is_empty(),
            Self::Rules(rules) => rules.is_empty(),
        }
    }

    fn for_each(self, mut each: impl FnMut(RuleId)) {
        match self {
            Self::Range(range) => range.for_each(|rule| each(RuleId(rule))),
            Self::Rules(rules) => rules.iter().for_each(|rule| each(*rule)),
        }
    }
}

/// The constraints that a tree violates.
#[derive(Debug, Default)]
pub(super) struct Violations {
    /// In document order. The number is limited by `Limit::errors`.
    pub(super) errors: Vec<DataError>,
    /// Nodes whose `when` is false.
    pub(super) under_false_when: Vec<(KeyPath, InstancePath)>,
}

/// A `unique` statement of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct UniqueStatement {
    pub(super) rule: RuleId,
    pub(super) list: NodeId,
    /// See `RuleKind::Unique`.
    pub(super) number: usize,
}

/// For each `unique` statement of a list: the checked entries, by the values of their `unique`
/// leafs.
pub(super) type UniqueValues = BTreeMap<UniqueStatement, BTreeMap<Vec<Text>, BTreeSet<Key>>>;

/// The rules to check in a subtree: `selected` in all of it, and `touched` in some places.
#[derive(Clone, Copy)]
struct CheckScope<'a> {
    selected: RulesToCheck<'a>,
    touched: Option<&'a Touched>,
}

/// Checks the constraints in `touched`, within the limits.
///
/// # Errors
/// Returns `Stopped` if the steps of the caller are used up.
pub(super) fn check(
    set: &RuleSet,
    schema: &Schema,
    data: IndexedTree<'_>,
    touched: &Touched,
    limit: &Limit<'_>,
) -> Result<Violations, Stopped> {
    let mut found = Violations::default();
    if touched.is_empty() || set.is_empty() {
        return Ok(found);
    }
    let (mut evaluator, index) = (data.evaluator(schema, limit.steps), data.index);
    evaluator.grant(limit.left.get());
    let (is_over, stopped, uniques, errors_max) = (false, Ok(()), Vec::new(), limit.errors);
    let found_here = &mut found;
    let mut check = Checker {
        schema,
        set,
        index,
        found: found_here,
        errors_max,
        is_over,
        stopped,
        uniques,
        repeated: None,
        passing: None,
    };
    let root = evaluator.root();
    let scope = CheckScope { selected: RulesToCheck::Some(&[]), touched: Some(touched) };
    let result = check.instance(&mut evaluator, None, root, scope);
    check.stopped?;
    limit.left.set(evaluator.steps_left());
    if let Err(error) = result {
        if let EvaluationError::Stopped(stopped) = error {
            return Err(stopped);
        }
        found.errors.push(DataError::new(DataErrorKind::OperationFailed, error.to_string()));
    }
    found.errors.truncate(limit.errors);
    Ok(found)
}

/// The entries of a list that are in `UniqueValues`.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum CheckedEntries {
    All,
    /// Only the entries that the change touched.
    Some,
}

pub(super) struct Checker<'c, 'a> {
    pub(super) schema: &'a Schema,
    pub(super) set: &'a RuleSet,
    /// The index of the checked tree.
    pub(super) index: Option<&'a Index>,
    pub(super) found: &'c mut Violations,
    /// The number of errors after which the check ends.
    errors_max: usize,
    /// True if a limit was reached. Then nothing more is checked.
    pub(super) is_over: bool,
    /// An error if the steps of the caller are used up.
    pub(super) stopped: Result<(), Stopped>,
    /// One element for each list on the path to the current instance.
    pub(super) uniques: Vec<UniqueValues>,
    /// If it is known, only entries with such a hash need to be in `uniques`.
    pub(super) repeated: Option<RepeatedHashes>,
    /// The length of the list that is being checked as a whole, until `repeated` was asked for.
    pub(super) passing: Option<usize>,
}

impl<'a> Checker<'_, 'a> {
    /// Checks an instance and everything below it.
    fn instance(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        id: Option<NodeId>,
        node: XpathNode,
        CheckScope { selected, touched }: CheckScope<'_>,
    ) -> Result<(), EvaluationError> {
        let merged: Vec<RuleId>;
        let selected = match (selected, touched) {
            (_, Some(touched)) if touched.all => RulesToCheck::All,
            (RulesToCheck::Some([]), Some(touched)) if !touched.rules.is_empty() => {
                merged = touched.rules.iter().copied().collect();
                RulesToCheck::Some(&merged)
            }
            (RulesToCheck::Some(rules), Some(touched)) if !touched.rules.is_empty() => {
                let all: BTreeSet<RuleId> = rules.iter().chain(&touched.rules).copied().collect();
                merged = all.into_iter().collect();
                RulesToCheck::Some(&merged)
            }
            (selected, _) => selected,
        };
        selected.within(self.set.own(id)).for_each(|rule| {
            if !self.is_full() {
                self.rule(evaluator, node, rule);
            }
        });
        for child in self.set.children_with_rules(id) {
            if self.is_full() {
                break;
            }
            self.child(evaluator, node, *child, CheckScope { selected, touched })?;
        }
        Ok(())
    }

    /// Returns whether the check can end, because of a limit or because enough errors were found.
    pub(super) fn is_full(&self) -> bool {
        self.is_over || self.found.errors.len() >= self.errors_max
    }

    /// Checks the instances of a child.
    fn child(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        parent: XpathNode,
        child: NodeId,
        CheckScope { selected, touched }: CheckScope<'_>,
    ) -> Result<(), EvaluationError> {
        let all = touched.and_then(|touched| touched.inner.get(&(child, None)));
        let some = !selected.within(self.set.subtree(Some(child))).is_empty();
        let has_entries = touched.is_some_and(|touched| {
            touched.inner.range((child, None)..).next().is_some_and(|((node, _), _)| *node == child)
        });
        if !some && !has_entries
            || is_obsolete_and_absent(self.schema, evaluator.content(parent), child)
        {
            return Ok(());
        }
        let is_list = matches!(self.schema.node(child).kind, NodeKind::List(_));
        if is_list {
            self.uniques.push(UniqueValues::new());
        }
        let mut noted = CheckedEntries::Some;
        if some || all.is_some() {
            // Visit all entries of a list, or the single instance of any other node.
            let selected = match all {
                Some(all) if all.all => RulesToCheck::All,
                Some(_) | None => selected,
            };
            if matches!(selected, RulesToCheck::All) {
                noted = CheckedEntries::All;
            }
            if is_list && self.repeated.is_none() {
                self.passing = evaluator.content(parent).list(child).map(|it| it.len());
            }
            evaluator.each_instance(parent, child, &mut |evaluator, node| {
                let key = evaluator.key(node).filter(|_| has_entries).cloned();
                let inner = touched.zip(key).and_then(|(t, key)| t.inner.get(&(child, Some(key))));
                self.instance(
                    evaluator,
                    Some(child),
                    node,
                    CheckScope { selected, touched: inner.or(all) },
                )?;
                Ok(!self.is_full())
            })?;
        } else if let Some(touched) = touched {
            for ((node, key), inner) in touched.inner.range((child, None)..) {
                if *node != child || self.is_full() {
                    break;
                }
                let Some(key) = key else { continue };
                evaluator.entry(parent, child, key, &mut |evaluator, node| {
                    self.instance(
                        evaluator,
                        Some(child),
                        node,
                        CheckScope { selected, touched: Some(inner) },
                    )?;
                    Ok(true)
                })?;
            }
        }
        if is_list && let Some(unique) = self.uniques.pop() {
            self.unique(evaluator, parent, unique, noted)?;
        }
        Ok(())
    }
}
