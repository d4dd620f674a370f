//! The check of each kind of rule, with the errors of RFC 7950, section 15. Section numbers without
//! a document are those of RFC 7950.
//!
//! The messages are those of libyang where it has one, because tests compare both.

use super::check::{CheckedEntries, Checker, UniqueStatement, UniqueValues};
use super::rules::{RuleId, RuleKind};
use crate::base::limits::{VALIDATION_STEPS_MAX, XPATH_STEPS_MAX};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::mock_tolerances::is_unavoidable;
use crate::yang::schema::{CaseOf, ChoiceId, Must, NodeId, Schema, Type, TypeId};
use crate::yang::secrets::degrees::Secrecy;
use crate::yang::tree::{ChildRef, ContainerRef, Key, Text};
use crate::yang::xpath::{EvaluationError, Evaluator, XpathNode};
use std::collections::{BTreeMap, BTreeSet};

type CheckResult = Result<(), EvaluationError>;

impl<'a> Checker<'_, 'a> {
    /// Checks one rule in an instance of its node. If a limit prevents the check, this is reported
    /// as an error, and nothing more is checked.
    pub(super) fn rule(&mut self, evaluator: &mut Evaluator<'a>, node: XpathNode, id: RuleId) {
        let Some(rule) = self.set.rule(id) else { return };
        let (kind, at) = (rule.kind, rule.at);
        let left = evaluator.steps_left();
        let checked = match (kind, at) {
            (RuleKind::Must(number), Some(id)) => self.must(evaluator, id, node, number),
            (RuleKind::When, Some(id)) => self.when(evaluator, id, node),
            (RuleKind::Reference(type_id), _) => self.reference(evaluator, node, type_id),
            (RuleKind::Unique(number), Some(list)) => {
                self.record_unique(evaluator, node, UniqueStatement { rule: id, list, number })
            }
            (RuleKind::Mandatory(child), _) => self.mandatory(evaluator, node, child),
            (RuleKind::Elements(child), _) => self.elements(evaluator, node, child),
            (RuleKind::Choice(choice), _) => self.choice(evaluator, node, choice),
            (RuleKind::Must(_) | RuleKind::When | RuleKind::Unique(_), None) => Ok(()),
        };
        if let Err(error) = checked {
            self.is_over = true;
            if let EvaluationError::Stopped(stopped) = error {
                self.stopped = Err(stopped);
                return;
            }
            let rule = rule.describe(self.schema);
            let message = if error == EvaluationError::Steps && left < XPATH_STEPS_MAX {
                format!(
                    "the validation takes more than {VALIDATION_STEPS_MAX} steps and stopped at \
                     {rule}: split the change into smaller ones"
                )
            } else {
                format!("{rule} cannot be checked: {error}")
            };
            let error = DataError::new(DataErrorKind::OperationFailed, message);
            self.report(at_inner(error, evaluator.path_of(node)));
        }
    }

    fn report(&mut self, error: DataError) {
        if !self.schema.tolerates(&error) {
            self.found.errors.push(error);
        }
    }

    /// Checks a `must` (15.4).
    fn must(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        id: NodeId,
        node: XpathNode,
        number: usize,
    ) -> CheckResult {
        let schema = self.schema;
        let statement = schema.node(id).musts.get(number);
        let compiled = schema.expressions().musts(id).get(number);
        let (Some(must), Some(compiled)) = (statement, compiled) else { return Ok(()) };
        if skips_musts(schema, id, evaluator.content(node)) || evaluator.holds_at(compiled, node)? {
            return Ok(());
        }
        if schema.mock.is_some() && is_unavoidable(schema, evaluator, node, compiled) {
            return Ok(());
        }

        let error = must_error(must);
        self.report(error.at(evaluator.path_of(node)));
        Ok(())
    }

    /// Checks the `when` statements of a node (8.3.1).
    fn when(&mut self, evaluator: &mut Evaluator<'a>, id: NodeId, node: XpathNode) -> CheckResult {
        if !evaluator.whens_hold(id, node)? {
            let place = (evaluator.key_path_of(node), evaluator.path_of(node));
            self.found.under_false_when.push(place);
        }
        Ok(())
    }

    /// Checks that a leafref or instance-identifier refers to an existing node (15.5). For a union,
    /// one member type that accepts the value is enough; if there is none, the value is invalid
    /// (8.3.1).
    fn reference(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        node: XpathNode,
        type_id: TypeId,
    ) -> CheckResult {
        let value = evaluator.value(node).unwrap_or_default();
        if !evaluator.refers_to_something(node, type_id)? {
            let error = if matches!(self.schema.type_info(type_id), Type::Union(_)) {
                let message = format!("no member type of the union accepts \"{value}\"");
                DataError::new(DataErrorKind::InvalidValue, message)
            } else {
                let message = format!("the instance that \"{value}\" refers to does not exist");
                DataError::new(DataErrorKind::DataMissing, message).tagged("instance-required")
            };
            self.report(error.at(evaluator.path_of(node)).without_secret(self.schema));
        }
        Ok(())
    }

    /// Checks that a mandatory leaf, anydata or anyxml exists (7.6.5).
    fn mandatory(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        parent: XpathNode,
        child: NodeId,
    ) -> CheckResult {
        let content = evaluator.content(parent);
        if content.get(child).is_some() || !self.is_required(evaluator, parent, child)? {
            return Ok(());
        }
        let element = self.schema.node(child).name.to_string();
        let message = format!("Mandatory node \"{element}\" instance does not exist.");
        let error = DataError::new(DataErrorKind::MissingElement { element }, message);
        self.report(at_inner(error, evaluator.path_of(parent)));
        Ok(())
    }

    /// Returns whether a child must exist: it is not obsolete and absent, its case is in use, and its `when`
    /// would be true.
    fn is_required(
        &self,
        evaluator: &mut Evaluator<'a>,
        parent: XpathNode,
        child: NodeId,
    ) -> Result<bool, EvaluationError> {
        let case = self.schema.node(child).cases.last();
        let content = evaluator.content(parent);
        if is_obsolete_and_absent(self.schema, content, child)
            || case.is_some_and(|case| !self.is_chosen(content, *case))
        {
            return Ok(false);
        }
        evaluator.whens_would_hold(parent, child)
    }

    /// Returns whether a node of the case exists.
    fn is_chosen(&self, content: ContainerRef<'_>, case: CaseOf) -> bool {
        content.iter().any(|(id, _)| self.schema.node(id).cases.contains(&case))
    }

    /// Checks `max-elements` (15.2) and `min-elements` (15.3).
    fn elements(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        parent: XpathNode,
        child: NodeId,
    ) -> CheckResult {
        let Some(elements) = self.schema.node(child).elements() else { return Ok(()) };
        let count = match evaluator.content(parent).get(child) {
            Some(ChildRef::List(list)) => list.len(),
            Some(ChildRef::LeafList(list)) => list.len(),
            Some(ChildRef::Leaf(_) | ChildRef::Container(_) | ChildRef::Any(_)) | None => 0,
        };
        let is = |limit: u32| usize::try_from(limit).unwrap_or(usize::MAX);
        let (what, app_tag) = if elements.max.is_some_and(|most| count > is(most)) {
            ("many", "too-many-elements")
        } else if count < is(elements.min) && self.is_required(evaluator, parent, child)? {
            ("few", "too-few-elements")
        } else {
            return Ok(());
        };
        let message = format!("Too {what} \"{}\" instances.", self.schema.node(child).name);
        let error = DataError::new(DataErrorKind::OperationFailed, message).tagged(app_tag);
        self.report(error.at(evaluator.path_of(parent).child(child, Selector::None)));
        Ok(())
    }

    /// Checks that a choice has data of one case only (8.3.1), and that a mandatory choice has data
    /// (15.6).
    fn choice(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        parent: XpathNode,
        id: ChoiceId,
    ) -> CheckResult {
        let (schema, choice) = (self.schema, self.schema.choice(id));
        let content = evaluator.content(parent);
        let mut chosen = content.iter().filter_map(|(node, _)| {
            let case = schema.node(node).cases.iter().find(|case| case.choice == id)?;
            Some((case.case, node))
        });
        if let Some((first, _)) = chosen.next() {
            if let Some((second, other)) = chosen.find(|(case, _)| *case != first) {
                let case = |number: u16| {
                    let name = choice.cases.get(usize::from(number));
                    name.map_or("", |name| &**name)
                };
                let (one, two) = (case(first), case(second));
                let message = format!("Data for both cases \"{one}\" and \"{two}\" exist.");
                let element = schema.node(other).name.to_string();
                let error = DataError::new(DataErrorKind::BadElement { element }, message);
                self.report(at_inner(error, evaluator.path_of(parent)));
            }
            return Ok(());
        }
        let is_in_use = choice.within.is_none_or(|case| self.is_chosen(content, case));
        if choice.mandatory && is_in_use && evaluator.choice_whens_hold(id, parent)? {
            let message = format!("Mandatory choice \"{}\" data do not exist.", choice.name);
            let kind = DataErrorKind::MissingChoice { choice: choice.name.to_string() };
            let error = DataError::new(kind, message).tagged("missing-choice");
            self.report(at_inner(error, evaluator.path_of(parent)));
        }
        Ok(())
    }

    /// Records the values of the `unique` leafs of an entry. If one of them does not exist, the
    /// entry is exempt (7.8.3).
    fn record_unique(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        entry: XpathNode,
        statement: UniqueStatement,
    ) -> CheckResult {
        if let Some((entries, index)) = self.passing.take().zip(self.index) {
            self.repeated = index.repeated(entries);
        }
        let may_repeat = |values: &Vec<Text>| {
            self.repeated.as_ref().is_none_or(|it| it.may_have(statement, values))
        };
        let values = self.unique_values(evaluator, entry, statement)?.filter(may_repeat);
        if let (Some(values), Some(key)) = (values, evaluator.key(entry))
            && let Some(unique) = self.uniques.last_mut()
        {
            let entries = unique.entry(statement).or_default();
            entries.entry(values).or_default().insert(key.clone());
        }
        Ok(())
    }

    fn unique_values(
        &self,
        evaluator: &mut Evaluator<'a>,
        entry: XpathNode,
        statement: UniqueStatement,
    ) -> Result<Option<Vec<Text>>, EvaluationError> {
        let mut values = Vec::new();
        for leaf in self.schema.unique_leafs(statement.list, statement.number) {
            match self.value_below(evaluator, statement.list, entry, *leaf)? {
                Some(value) => values.push(value),
                None => return Ok(None),
            }
        }
        Ok(Some(values))
    }

    /// Returns the value of a leaf in `node` or in containers below it. This may be the default
    /// value.
    fn value_below(
        &self,
        evaluator: &mut Evaluator<'a>,
        from: NodeId,
        node: XpathNode,
        leaf: NodeId,
    ) -> Result<Option<Text>, EvaluationError> {
        if from == leaf {
            return Ok(evaluator.value(node).map(Text::new));
        }
        if let Some(stored) = evaluator.content(node).leaf(leaf) {
            return Ok(Some(Text::new(stored)));
        }
        let path = std::iter::once(leaf).chain(self.schema.ancestors(leaf));
        let Some(next) = path.take_while(|above| *above != from).last() else { return Ok(None) };
        let mut value = None;
        evaluator.each_instance(node, next, &mut |evaluator, child| {
            value = self.value_below(evaluator, next, child, leaf)?;
            Ok(false)
        })?;
        Ok(value)
    }

    /// Reports entries that have the same values in their `unique` leafs (15.1). If only the
    /// touched entries were recorded, the other entries with these values are looked up first.
    pub(super) fn unique(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        parent: XpathNode,
        mut unique: UniqueValues,
        noted: CheckedEntries,
    ) -> CheckResult {
        for (statement, entries) in &mut unique {
            if noted == CheckedEntries::Some {
                self.add_indexed(evaluator, parent, *statement, entries)?;
            }
            for keys in entries.values() {
                let mut keys = keys.iter();
                let Some(first) = keys.next() else { continue };
                for other in keys {
                    if self.is_full() {
                        return Ok(());
                    }
                    self.not_unique(evaluator, parent, *statement, [first, other])?;
                }
            }
        }
        Ok(())
    }

    /// Adds the entries of the list that have the same values, according to the index.
    fn add_indexed(
        &self,
        evaluator: &mut Evaluator<'a>,
        parent: XpathNode,
        statement: UniqueStatement,
        entries: &mut BTreeMap<Vec<Text>, BTreeSet<Key>>,
    ) -> CheckResult {
        let Some(index) = self.index else {
            unreachable!("only `when` is checked without an index")
        };
        let place = evaluator.key_path_of(parent);
        for (values, keys) in entries {
            let mut others = index.entries_with(self.schema, statement, &place, values);
            others.retain(|key| !keys.contains(key));
            for key in others {
                evaluator.entry(parent, statement.list, &key, &mut |evaluator, entry| {
                    let found = self.unique_values(evaluator, entry, statement)?;
                    if found.as_ref() == Some(values) {
                        keys.insert(key.clone());
                    }
                    Ok(true)
                })?;
            }
        }
        Ok(())
    }

    fn not_unique(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        parent: XpathNode,
        statement: UniqueStatement,
        keys: [&Key; 2],
    ) -> CheckResult {
        let (schema, list) = (self.schema, statement.list);
        let leafs = schema.unique_leafs(list, statement.number);
        let path_below = |leaf: NodeId| {
            let up = std::iter::once(leaf).chain(schema.ancestors(leaf));
            let mut path: Vec<NodeId> = up.take_while(|above| *above != list).collect();
            path.reverse();
            path
        };
        let (mut entries, mut non_unique) = (Vec::new(), Vec::new());
        for key in keys {
            evaluator.entry(parent, list, key, &mut |evaluator, entry| {
                let path = evaluator.path_of(entry);
                non_unique.extend(leafs.iter().map(|leaf| {
                    let below = |path: InstancePath, id| path.child(id, Selector::None);
                    path_below(*leaf).into_iter().fold(path.clone(), below)
                }));
                entries.push(schema.masked_path(&path, Secrecy::Message));
                Ok(true)
            })?;
        }
        let names = leafs.iter().map(|leaf| {
            path_below(*leaf).iter().map(|id| &*schema.node(*id).name).collect::<Vec<_>>().join("/")
        });
        let names = names.collect::<Vec<_>>().join(" ");
        let entries = entries.join("\" and \"");
        let message = format!("Unique data leaf(s) \"{names}\" not satisfied in \"{entries}\".");
        let error = DataError::new(DataErrorKind::NotUnique { non_unique }, message);
        self.report(error.tagged("data-not-unique"));
        Ok(())
    }
}

/// Sets the path of the error. The root has no path, so errors at the top level have none.
fn at_inner(error: DataError, path: InstancePath) -> DataError {
    if path.0.is_empty() { error } else { error.at(path) }
}

/// Returns the error for a `must` that is false (15.4).
pub(super) fn must_error(must: &Must) -> DataError {
    let message = match &must.error_message {
        Some(message) => message.to_string(),
        None => format!("Must condition \"{}\" not satisfied.", must.expression),
    };
    let app_tag = must.error_app_tag.as_deref().unwrap_or("must-violation");
    DataError::new(DataErrorKind::OperationFailed, message).tagged(app_tag)
}

/// Returns whether a child is obsolete and has no data. It then violates no constraint of its own or of a node
/// below it, not even with a default, because nobody should have to use it (RFC 7950, 7.21.2).
pub(super) fn is_obsolete_and_absent(
    schema: &Schema,
    parent: ContainerRef<'_>,
    id: NodeId,
) -> bool {
    schema.node(id).is_obsolete && !has_data(schema, parent, id)
}

/// Returns whether a child has data. The parameters of an operation can have empty containers without
/// `presence`, which mean nothing. The recursion is as deep as the schema.
fn has_data(schema: &Schema, parent: ContainerRef<'_>, id: NodeId) -> bool {
    match parent.get(id) {
        Some(ChildRef::Container(inner)) if schema.node(id).is_non_presence_container() => {
            inner.iter().any(|(child, _)| has_data(schema, inner, child))
        }
        child => child.is_some(),
    }
}

/// Returns whether an instance with this content is a container that does not exist for its own
/// `must` statements. Only YANG 1.0 has such containers (RFC 6020, 7.5.3; compare RFC 7950, 6.4.1).
pub(super) fn skips_musts(schema: &Schema, id: NodeId, content: ContainerRef<'_>) -> bool {
    schema.node(id).is_non_presence_container()
        && content.is_empty()
        && !schema.module_of(id).yang_1_1
        && !has_defaults_if_empty(schema, id)
}

/// Returns whether defaults can be in use in a container without data. It ignores `when`, so that
/// the result depends on no other data. The recursion is as deep as the schema.
fn has_defaults_if_empty(schema: &Schema, container: NodeId) -> bool {
    let parent = schema.node(container);
    let is_default_case = |of: &CaseOf| schema.choice(of.choice).default_case == Some(of.case);

    parent.children.iter().any(|id| {
        let child = schema.node(*id);
        if child.config != parent.config || !child.cases.iter().all(is_default_case) {
            false
        } else if child.is_non_presence_container() {
            child.has_defaults && has_defaults_if_empty(schema, *id)
        } else {
            !child.defaults().is_empty()
        }
    })
}
