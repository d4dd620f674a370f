//! Validation of the input and output of an rpc or action (RFC 7950, 7.14 and 8.1). The errors are
//! those of a configuration.

use super::constraints::is_obsolete_and_absent;
use crate::base::limits::VALIDATION_STEPS_MAX;
use crate::yang::build::{ParsedContent, UNSET, add_entry, add_value};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::Selector;
use crate::yang::schema::{CaseOf, NodeId, NodeKind, Schema, Type, TypeId};
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, KeyPath, ListRef, Seed, Text, Tree,
};
use crate::yang::xpath::{Defaults, EvaluationError, Evaluator, XpathNode};
use std::collections::BTreeSet;

/// Checks the input or output of the operation at `place`, and returns it with its defaults. `tree`
/// is the accessible tree (RFC 7950, 6.4.1), in which the operation is stored like a container.
///
/// # Errors
/// The first constraint that is violated.
pub fn check_parameters(
    schema: &Schema,
    tree: &Tree,
    place: &KeyPath,
    content: ParsedContent,
) -> Result<Container, DataError> {
    let mut evaluator = Evaluator::new(schema, tree.root.as_ref(), Defaults::All);
    evaluator.grant(VALIDATION_STEPS_MAX);
    let (Some(node), Some(&(id, _))) = (evaluator.node_at(place), place.0.last()) else {
        unreachable!("the caller has stored the operation");
    };
    if content == ParsedContent::Input {
        check_containers(schema, &mut evaluator, place)?;
    }
    let checker = ParameterChecker { schema, seed: tree.seed, is_exempt: false };
    let is_output = content == ParsedContent::Output;
    evaluator.output_of = is_output.then_some(id);
    checker.musts(&mut evaluator, node, id)?;
    let children = if is_output { schema.output(id) } else { schema.children(Some(id)) };
    checker.children(&mut evaluator, node, children)
}

/// Checks the `when` of an action or notification, and the `when` and the case of the configured containers directly
/// above it. Without `presence` they need not be stored, so only these conditions say whether they
/// exist. A choice without data excludes no case: a container with only actions never has data.
fn check_containers(
    schema: &Schema,
    evaluator: &mut Evaluator<'_>,
    action: &KeyPath,
) -> Result<(), DataError> {
    let mut path = action.clone();
    while let Some(node) = evaluator.node_at(&path)
        && let Some((id, _)) = path.0.pop()
        && (schema.node(id).is_non_presence_container()
            || matches!(schema.node(id).kind, NodeKind::Action { .. } | NodeKind::Notification))
        && let Some(parent) = evaluator.node_at(&path)
    {
        let info = schema.node(id);
        let is_rival = |(other, _): (NodeId, _)| {
            let mut cases = info.cases.iter().zip(&schema.node(other).cases);
            cases.any(|(own, other)| own.choice == other.choice && own.case != other.case)
        };
        let message = if !info.config && info.is_non_presence_container() {
            continue;
        } else if evaluator.content(parent).iter().any(is_rival) {
            format!("{} is in a case of a choice that has data of another case", info.name)
        } else if !evaluator.whens_hold(id, node)? {
            format!("the when condition of {} is false", info.name)
        } else {
            continue;
        };
        return Err(DataError::new(DataErrorKind::DataMissing, message).at(evaluator.path_of(node)));
    }
    Ok(())
}

/// Returns the nodes that the constraints in an operation can read. `None` stands for all nodes.
pub fn parameter_reads(schema: &Schema, operation: NodeId) -> BTreeSet<Option<NodeId>> {
    let (mut reads, expressions) = (BTreeSet::new(), schema.expressions());
    let mut pending = [&[operation], schema.output(operation)].concat();
    while let Some(id) = pending.pop() {
        pending.extend(schema.children(Some(id)));
        let mut sets = vec![crate::yang::xpath::ReadSet::for_whens(schema, id)];
        sets.extend(expressions.musts(id).iter().map(|must| must.reads(schema, Some(id))));
        let mut types: Vec<TypeId> = schema.type_of(id).into_iter().collect();
        while let Some(type_id) = types.pop() {
            let info = schema.type_info(type_id);
            if let Type::Union(members) = info {
                types.extend(members);
            } else if let Type::InstanceIdentifier { require_instance: true } = info {
                sets.push(None);
            } else if let Type::Leafref { require_instance: true, .. } = info {
                sets.extend(expressions.leafref(type_id).map(|path| path.reads(schema, Some(id))));
            }
        }
        for set in sets {
            match set {
                Some(set) => reads.extend(set.nodes.into_keys().map(Some)),
                None => reads.extend([None]),
            }
        }
    }
    // The parameters and their instance are at hand.
    let is_at_hand = |id: NodeId| {
        let mut ancestry = [id].into_iter().chain(schema.ancestors(id));
        ancestry.any(|id| id == operation) || schema.ancestors(operation).any(|above| above == id)
    };
    reads.retain(|id| id.is_none_or(|id| !is_at_hand(id)));
    reads
}

/// The recursion of its methods is as deep as the schema.
struct ParameterChecker<'a> {
    schema: &'a Schema,
    seed: Seed,
    /// True in an obsolete node without data. Its defaults are still added.
    is_exempt: bool,
}

impl From<EvaluationError> for DataError {
    fn from(error: EvaluationError) -> Self {
        Self::new(
            DataErrorKind::OperationFailed,
            format!("a constraint cannot be checked: {error}"),
        )
    }
}

impl<'a> ParameterChecker<'a> {
    fn children(
        &self,
        evaluator: &mut Evaluator<'a>,
        parent: XpathNode,
        children: &[NodeId],
    ) -> Result<Container, DataError> {
        let mut complete = Container::default();
        for id in children {
            let is_exempt = self.is_exempt
                || is_obsolete_and_absent(self.schema, evaluator.content(parent), *id);
            let checker = Self { is_exempt, ..*self };
            let (mut child, mut checked) = (None, Ok(()));
            evaluator.each_instance(parent, *id, &mut |evaluator, node| {
                checked = checker.instance(evaluator, node, *id, &mut child);
                Ok(checked.is_ok())
            })?;
            checked?;
            if let Some(any @ ChildRef::Any(_)) = evaluator.content(parent).get(*id) {
                child = Some(any.to_owned());
            }
            if !is_exempt {
                self.number(evaluator, parent, *id, child.as_ref())?;
            }
            child.take_if(|child| matches!(child, Child::Leaf(value) if *value == UNSET));
            child.into_iter().for_each(|child| complete.set(*id, child));
        }
        if !self.is_exempt {
            self.choices(evaluator, parent, children)?;
        }
        Ok(complete)
    }

    /// Checks an instance of `id`, and adds it to `child`.
    fn instance(
        &self,
        evaluator: &mut Evaluator<'a>,
        node: XpathNode,
        id: NodeId,
        child: &mut Option<Child>,
    ) -> Result<(), DataError> {
        let (schema, info) = (self.schema, self.schema.node(id));
        if !evaluator.whens_hold(id, node)? {
            let kind = DataErrorKind::UnknownElement { element: info.name.to_string() };
            let message = format!("the when condition of {} is false", info.name);
            return Err(DataError::new(kind, message).at(evaluator.path_of(node)));
        }
        if evaluator.value(node) == Some(UNSET) {
            // The device has no number for this leaf, so there is no value to check.
            *child = Some(Child::Leaf(UNSET.into()));
            return Ok(());
        }
        self.musts(evaluator, node, id)?;
        if let Some((value, type_id)) = evaluator.value(node).zip(info.type_id()) {
            if !self.is_exempt && !evaluator.refers_to_something(node, type_id)? {
                let message = format!("the instance that \"{value}\" refers to does not exist");
                let error = DataError::new(DataErrorKind::DataMissing, message);
                let error = error.tagged("instance-required").at(evaluator.path_of(node));
                return Err(error.without_secret(self.schema));
            }
            if info.elements().is_some() {
                return add_value(schema, self.seed, id, child, Text::new(value));
            }
            *child = Some(Child::Leaf(Text::new(value)));
            return Ok(());
        }
        let content = self.children(evaluator, node, &info.children)?;
        if info.list().is_some() {
            return add_entry(schema, self.seed, id, child, content);
        }
        if !content.is_empty() || !info.is_non_presence_container() {
            *child = Some(Child::Container(content));
        }
        Ok(())
    }

    fn musts(
        &self,
        evaluator: &mut Evaluator<'a>,
        node: XpathNode,
        id: NodeId,
    ) -> Result<(), DataError> {
        if self.is_exempt
            || super::constraints::skips_musts(self.schema, id, evaluator.content(node))
        {
            return Ok(());
        }

        let compiled = self.schema.expressions().musts(id);
        let is_output = evaluator.output_of == Some(id);
        for (must, compiled) in self.schema.node(id).musts.iter().zip(compiled) {
            if must.is_of_output == is_output && !evaluator.holds_at(compiled, node)? {
                return Err(super::constraints::must_error(must).at(evaluator.path_of(node)));
            }
        }
        Ok(())
    }

    /// Checks `mandatory`, `min-elements`, `max-elements` and `unique`.
    fn number(
        &self,
        evaluator: &mut Evaluator<'a>,
        parent: XpathNode,
        id: NodeId,
        child: Option<&Child>,
    ) -> Result<(), DataError> {
        let info = self.schema.node(id);
        let count = match child {
            Some(Child::List(entries)) => entries.len(),
            Some(Child::LeafList(values)) => values.len(),
            Some(Child::Leaf(_) | Child::Container(_) | Child::Any(_)) => 1,
            None => 0,
        };
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        let is_mandatory = matches!(&info.kind, NodeKind::Leaf(leaf) if leaf.mandatory)
            || matches!(
                info.kind,
                NodeKind::Anydata { mandatory: true } | NodeKind::Anyxml { mandatory: true }
            );
        let (min, max) = info.elements().map_or((is_mandatory.into(), None), |it| (it.min, it.max));
        let failed = |what: &str, app_tag: &str| {
            let message = format!("{} has {what}", info.name);
            DataError::new(DataErrorKind::OperationFailed, message).tagged(app_tag)
        };
        let is_lacking = count < min
            && self.is_in_use(evaluator.content(parent), info.cases.last())
            && evaluator.whens_would_hold(parent, id)?;
        let error = if is_lacking && is_mandatory {
            let kind = DataErrorKind::MissingElement { element: info.name.to_string() };
            DataError::new(kind, format!("the mandatory node {} is missing", info.name))
        } else if is_lacking {
            failed("too few entries", "too-few-elements")
        } else if max.is_some_and(|max| count > max) {
            failed("too many entries", "too-many-elements")
        } else if matches!(child, Some(Child::List(entries)) if !self.are_unique(id, entries.as_ref()))
        {
            failed("entries with the same values in unique leafs", "data-not-unique")
        } else {
            return Ok(());
        };
        Err(error.at(evaluator.path_of(parent).child(id, Selector::None)))
    }

    fn are_unique(&self, list: NodeId, entries: ListRef<'_>) -> bool {
        let value = |entry: ContainerRef<'_>, leaf: NodeId| {
            let ancestry: Vec<_> =
                self.schema.ancestors(leaf).take_while(|id| *id != list).collect();
            let parent = ancestry.iter().rev().try_fold(entry, |data, id| data.container(*id))?;
            parent.leaf(leaf).map(Text::new)
        };
        let mut uniques = self.schema.node(list).list().into_iter().flat_map(|it| &it.uniques);
        uniques.all(|leafs| {
            let values = |(_, entry)| leafs.iter().map(|leaf| value(entry, *leaf)).collect();
            let mut seen = BTreeSet::<Vec<Text>>::new();
            entries.iter().filter_map(values).all(|values| seen.insert(values))
        })
    }

    /// Checks that each mandatory choice has data. The parser has refused data of two cases.
    fn choices(
        &self,
        evaluator: &mut Evaluator<'a>,
        parent: XpathNode,
        children: &[NodeId],
    ) -> Result<(), DataError> {
        let (schema, content) = (self.schema, evaluator.content(parent));
        let choices_of = |id: NodeId| schema.node(id).cases.iter().map(|case| case.choice);
        for id in children.iter().copied().flat_map(choices_of).collect::<BTreeSet<_>>() {
            let choice = schema.choice(id);
            if choice.mandatory
                && !content.iter().flat_map(|(node, _)| choices_of(node)).any(|it| it == id)
                && self.is_in_use(content, choice.within.as_ref())
                && evaluator.choice_whens_hold(id, parent)?
            {
                let kind = DataErrorKind::MissingChoice { choice: choice.name.to_string() };
                let error = DataError::new(kind, format!("the choice {} needs data", choice.name));
                return Err(error.tagged("missing-choice").at(evaluator.path_of(parent)));
            }
        }
        Ok(())
    }

    fn is_in_use(&self, content: ContainerRef<'_>, case: Option<&CaseOf>) -> bool {
        case.is_none_or(|case| {
            content.iter().any(|(id, _)| self.schema.node(id).cases.contains(case))
        })
    }
}
