//! Evaluates the paths of constraints without a visit to each entry of a list.

use super::conditions::{RequiredValue, ValueCondition, ValueTest, conditions, key_conditions};
use super::keys::ALTERNATIVES_MAX;
use super::plain_paths::only_child;
use crate::yang::schema::NodeId;
use crate::yang::tree::{ChildRef, Key, Text};
use crate::yang::validate::index_rows::{RowDemand, key_after, keys_of, lists_to};
use crate::yang::xpath::evaluate::axes::{NodeVisitor, PathStep};
use crate::yang::xpath::evaluate::nodes::{ChildInstance, ChildSlot, Data, Instance, XpathNode};
use crate::yang::xpath::evaluate::{
    EvaluationContext, EvaluationError, EvaluationFrame, Evaluator, VisitOutcome,
};
use crate::yang::xpath::syntax::ast::{Axis, Expr, LocationPath, LocationStep};
use std::collections::BTreeSet;

/// It is quicker to visit this many entries than to look them up. The short lists of tests are looked up.
const VISITED_MAX: usize = if cfg!(test) { 0 } else { 3 };
/// The number of steps that `exists` follows by recursion.
const NESTED_STEPS_MAX: usize = 12;

impl<'a> Evaluator<'a> {
    /// Visits the instances of a child. It may skip entries that add nothing to the result of the path.
    pub(in crate::yang::xpath) fn named(
        &mut self,
        frame: &mut EvaluationFrame,
        place: ChildSlot<'a>,
        at: PathStep<'a>,
        visit: NodeVisitor<'_, 'a>,
    ) -> Result<bool, EvaluationError> {
        let Some(count) = self.untrimmed(place.data, place.id)?.and_then(entry_count) else {
            return self.instances(frame, place, visit);
        };
        let before = self.arena.len();
        let mut keys = self.entries_named(frame, place.id, &at.step.predicates)?;
        let mut demands = Vec::new();
        if keys.is_none() && count > VISITED_MAX && frame.module.is_some() {
            let conditions = conditions(self.schema, place.id, &at.step.predicates, at.rest);
            keys = self.matching_keys(frame, place.id, &conditions)?;
            for tests in conditions.iter().filter(|_| keys.is_none()) {
                demands.extend(self.demand(frame, place.id, tests)?);
            }
        }
        self.arena.truncate(before);
        if let Some(rows) = self.rows.filter(|_| !demands.is_empty()) {
            let scope = keys_of(&self.key_path_of(place.parent));
            let (mut search, found) = (rows.search(&scope, demands), keys.insert(BTreeSet::new()));
            while let Some(key) = search.next().and_then(|keys| key_after(keys, &scope)) {
                self.charge(search.take_steps())?;
                if at.is_ordered {
                    found.insert(key);
                } else if let Some((_, child)) = located(place, &key)
                    && !self.emit(frame, place.parent, child, visit)?
                {
                    return Ok(false);
                }
            }
            self.charge(search.take_steps())?;
        }
        let Some(keys) = keys else { return self.instances(frame, place, visit) };
        let mut found: Vec<_> = keys.iter().filter_map(|key| located(place, key)).collect();
        found.sort_unstable_by_key(|(rank, _)| *rank);
        for (_, child) in found {
            if !self.emit(frame, place.parent, child, visit)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the keys that meet the conditions, if these determine all key leafs.
    fn matching_keys(
        &mut self,
        frame: &mut EvaluationFrame,
        list: NodeId,
        conditions: &[ValueCondition<'a>],
    ) -> Result<Option<BTreeSet<Key>>, EvaluationError> {
        let Some(of_keys) = key_conditions(self.schema, list, conditions) else { return Ok(None) };
        let mut keys = vec![Vec::new()];
        for tests in of_keys {
            let mut longer = Vec::new();
            for test in tests {
                let values = self.passing(frame, *test)?;
                let Some(values) = values.filter(|it| it.len() * keys.len() <= ALTERNATIVES_MAX)
                else {
                    return Ok(None);
                };
                for part in values.iter().map(|value| self.schema.leaf_list_key(test.leaf, value)) {
                    longer.extend(keys.iter().map(|start| [start, part.as_bytes()].concat()));
                }
            }
            self.charge(longer.len())?;
            keys = longer;
        }
        Ok(Some(keys.into_iter().map(Key::from).collect()))
    }

    /// Returns the rows of the entries that meet a condition, if all of them have one.
    fn demand(
        &mut self,
        frame: &mut EvaluationFrame,
        list: NodeId,
        tests: &[ValueTest<'a>],
    ) -> Result<Option<RowDemand>, EvaluationError> {
        let Some(rows) = self.rows else { return Ok(None) };
        let mut hashes = Vec::new();
        for test in tests {
            let Some(values) = self.passing(frame, *test)? else { return Ok(None) };
            hashes.extend(values.iter().map(|value| rows.hash_of(self.schema, test.leaf, value)));
        }
        let lists = lists_to(self.schema, Some(list));
        Ok(hashes.into_iter().collect::<Option<_>>().map(|hashes| RowDemand { lists, hashes }))
    }

    /// Returns all values that can pass a test, if they are known.
    fn passing(
        &mut self,
        frame: &mut EvaluationFrame,
        test: ValueTest<'a>,
    ) -> Result<Option<Vec<Text>>, EvaluationError> {
        match (frame.module.and_then(|module| test.constants(self.schema, module)), test.required) {
            (None, RequiredValue::Equal(expr)) => self.values_equal_to(frame, test.leaf, expr),
            (constants, _) => Ok(constants),
        }
    }

    /// Returns whether a path leads to a node. It stops at the first one.
    pub(in crate::yang::xpath) fn exists(
        &mut self,
        frame: &mut EvaluationFrame,
        path: &'a LocationPath,
        context: EvaluationContext,
    ) -> Result<bool, EvaluationError> {
        let is_plain = |step: &&LocationStep| {
            step.axis == Axis::Child && step.predicates.iter().all(|it| it.depends_only_on_node())
        };
        let plain = path.steps.iter().rev().take(NESTED_STEPS_MAX).take_while(is_plain).count();
        let (first, last) = path.steps.split_at(path.steps.len() - plain);
        self.deepen()?;
        let (start, mut found) = (self.start(frame, &path.start, context)?, false);
        for node in self.steps(frame, start, first)? {
            found = found || self.leads_on(frame, node, last)?;
        }
        self.depth -= 1;
        Ok(found)
    }

    fn leads_on(
        &mut self,
        frame: &mut EvaluationFrame,
        node: XpathNode,
        steps: &'a [LocationStep],
    ) -> Result<bool, EvaluationError> {
        let Some((step, rest)) = steps.split_first() else { return Ok(true) };
        let is_exhausted = self.axis(
            frame,
            PathStep { step, rest, is_ordered: false },
            node,
            &mut |this, frame, node| {
                for predicate in &step.predicates {
                    if !this.holds(
                        frame,
                        predicate,
                        EvaluationContext { node, position: 0, size: 0 },
                    )? {
                        return Ok(VisitOutcome::DROP);
                    }
                }
                Ok(VisitOutcome { keep: false, stop: this.leads_on(frame, node, rest)? })
            },
        )?;
        Ok(!is_exhausted)
    }

    /// Evaluates `count()`. A validation takes the length of a whole list from the tree.
    pub(in crate::yang::xpath) fn count(
        &mut self,
        frame: &mut EvaluationFrame,
        expr: &'a Expr,
        context: EvaluationContext,
    ) -> Result<usize, EvaluationError> {
        if let (Expr::Path(path), Some(_)) = (expr, self.rows)
            && let [first @ .., last] = path.steps.as_slice()
            && last.axis == Axis::Child
            && last.predicates.is_empty()
        {
            let (start, mut count) = (self.start(frame, &path.start, context)?, 0);
            for parent in self.steps(frame, start, first)? {
                let child = only_child(self.schema, self.arena.get(parent).schema, &last.test);
                count += match child.and_then(|id| entry_count(self.content(parent).get(id)?)) {
                    Some(entries) => entries,
                    None => self.steps(frame, vec![parent], std::slice::from_ref(last))?.len(),
                };
            }
            return Ok(count);
        }
        Ok(self.nodes(frame, expr, context)?.len())
    }
}

fn entry_count(child: ChildRef<'_>) -> Option<usize> {
    match child {
        ChildRef::List(list) => Some(list.len()),
        ChildRef::LeafList(items) => Some(items.len()),
        ChildRef::Leaf(_) | ChildRef::Container(_) | ChildRef::Any(_) => None,
    }
}

/// Returns an entry with the number of those before it.
fn located<'a>(place: ChildSlot<'a>, key: &Key) -> Option<(usize, ChildInstance<'a>)> {
    let (rank, key, data) = match place.data.get(place.id)? {
        ChildRef::List(list) => {
            list.locate(key).map(|(rank, key, entry)| (rank, key, Data::Inner(entry)))?
        }
        ChildRef::LeafList(items) => {
            items.locate(key).map(|(rank, key, value)| (rank, key, Data::Value(value)))?
        }
        ChildRef::Leaf(_) | ChildRef::Container(_) | ChildRef::Any(_) => return None,
    };
    Some((rank, ChildInstance { id: place.id, instance: Instance::Entry(key), data }))
}
