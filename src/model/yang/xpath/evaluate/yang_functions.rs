//! The functions of YANG (RFC 7950, 10). Section numbers without a document are those of RFC 7950.

use super::core_functions::FunctionCall;
use super::nodes::{Data, XpathNode};
use super::{EvaluationContext, EvaluationError, EvaluationFrame};
use crate::yang::schema::{IdentityId, NodeId, Type};
use crate::yang::types::xsd_regex;
use crate::yang::xpath::syntax::ast::Expr;

/// The number of translated patterns that an evaluator keeps. If there are more, all are removed.
pub(in crate::yang::xpath) const PATTERNS_MAX: usize = 16;
/// The number of steps for the translation of a pattern.
pub(in crate::yang::xpath) const PATTERN_STEPS: usize = 10_000;

impl FunctionCall<'_, '_> {
    /// Evaluates `re-match()` (10.2.1).
    pub(in crate::yang::xpath) fn re_match(&mut self) -> Result<bool, EvaluationError> {
        let (text, pattern) = (self.text(0)?, self.text(1)?);
        if self.frame.module.is_none() {
            return self.evaluator.matches_in_filter(&pattern, &text);
        }

        // Stored data were validated with these costs, so a pattern of a model must not cost more.
        if let Some(known) = self.evaluator.patterns.get(&*pattern) {
            return Ok(known.is_match(&text));
        }
        self.evaluator.charge(PATTERN_STEPS)?;
        let Some(regex) = xsd_regex::translate(&pattern) else {
            return Err(EvaluationError::Pattern(pattern.into_owned()));
        };
        let is_match = regex.is_match(&text);
        if self.evaluator.patterns.len() >= PATTERNS_MAX {
            self.evaluator.patterns.clear();
        }
        self.evaluator.patterns.insert(pattern.into_owned(), regex);
        Ok(is_match)
    }

    /// Evaluates `deref()` (10.3.1): returns the nodes to which the leafref or instance-identifier
    /// in the first node refers.
    pub(in crate::yang::xpath) fn deref(&mut self) -> Result<Vec<XpathNode>, EvaluationError> {
        let Some((node, id, value)) = self.first_value()? else { return Ok(Vec::new()) };
        let mut type_id = self.evaluator.schema.type_of(id);
        while let Some(at) = type_id {
            type_id = match self.evaluator.schema.type_info(at) {
                Type::Leafref { .. } => {
                    let Some(path) = self.evaluator.schema.expressions().leafref(at) else {
                        return Ok(Vec::new());
                    };
                    let mut frame = EvaluationFrame::new(path, node);
                    let context = EvaluationContext { node, position: 1, size: 1 };
                    return self.evaluator.nodes(&mut frame, &path.root, context);
                }
                Type::InstanceIdentifier { .. } => {
                    return Ok(self
                        .evaluator
                        .instance(self.frame, node, at)?
                        .into_iter()
                        .collect());
                }
                Type::Union(members) => self.evaluator.schema.member_of(id, members, value),
                Type::Boolean
                | Type::Empty
                | Type::Int { .. }
                | Type::Uint { .. }
                | Type::Decimal64 { .. }
                | Type::String { .. }
                | Type::Binary { .. }
                | Type::Enumeration(_)
                | Type::Bits(_)
                | Type::Identityref(_)
                | Type::Foreign { .. } => None,
            };
        }
        Ok(Vec::new())
    }

    /// Evaluates `derived-from()` and `derived-from-or-self()` (10.4.1 and 10.4.2): returns whether
    /// one of the nodes contains an identity that is derived from the given one.
    pub(in crate::yang::xpath) fn is_derived(
        &mut self,
        or_self: bool,
    ) -> Result<bool, EvaluationError> {
        let nodes = self.nodes(0)?;
        let Some(base) = self.identity()? else { return Ok(false) };
        let schema = self.evaluator.schema;
        Ok(nodes.into_iter().any(|node| {
            let info = self.evaluator.arena.get(node);
            let (Some(id), Data::Value(value)) = (info.schema, info.data) else { return false };
            let is_identity = schema
                .value_type(id, value)
                .is_some_and(|type_id| matches!(schema.type_info(type_id), Type::Identityref(_)));
            let Some((module, name)) = value.split_once(':').filter(|_| is_identity) else {
                return false;
            };
            let Some(module) = schema.module_by_name(module) else { return false };
            let Some(found) = schema.find_identity(module, name) else { return false };
            (or_self && found == base)
                || schema.identity(base).derived.binary_search(&found).is_ok()
        }))
    }

    /// Returns the identity that the second argument names.
    fn identity(&mut self) -> Result<Option<IdentityId>, EvaluationError> {
        let text = self.text(1)?;
        let text = match self.arguments.get(1) {
            Some(Expr::Literal(literal)) => literal.with_modules.as_deref().unwrap_or(&text),
            _ => &*text,
        };
        let schema = self.evaluator.schema;
        let Some((module, name)) = text.split_once(':') else {
            let own = self.frame.module;
            return Ok(own.and_then(|module| schema.find_identity(module, text)));
        };
        let is_computed = !matches!(self.arguments.get(1), Some(Expr::Literal(_)));
        let mut prefixes = self.frame.prefixes.iter().flat_map(|map| map.iter());
        let imported = prefixes.find(|(prefix, _)| is_computed && **prefix == *module);
        Ok(schema.identity_of(imported.map_or(module, |(_, id)| &schema.module(*id).name), name))
    }

    /// Evaluates `enum-value()` (10.5.1): returns the integer that the enumeration assigns to the
    /// value of the first node, or NaN.
    pub(in crate::yang::xpath) fn enum_value(&mut self) -> Result<f64, EvaluationError> {
        let Some((_, id, value)) = self.first_value()? else { return Ok(f64::NAN) };
        let schema = self.evaluator.schema;
        let assigned = schema.value_type(id, value).and_then(|type_id| {
            let Type::Enumeration(names) = schema.type_info(type_id) else { return None };
            names.iter().find(|(name, _)| **name == *value).map(|(_, assigned)| *assigned)
        });
        Ok(assigned.map_or(f64::NAN, f64::from))
    }

    /// Evaluates `bit-is-set()` (10.6.1): returns whether the first node has type bits and contains
    /// the bit.
    pub(in crate::yang::xpath) fn bit_is_set(&mut self) -> Result<bool, EvaluationError> {
        let first = self.first_value()?;
        let bit = self.text(1)?;
        let Some((_, id, value)) = first else { return Ok(false) };
        let schema = self.evaluator.schema;
        let is_bits = schema
            .value_type(id, value)
            .is_some_and(|type_id| matches!(schema.type_info(type_id), Type::Bits(_)));
        Ok(is_bits && value.split(' ').any(|set| *set == *bit))
    }
}

impl<'a> FunctionCall<'_, 'a> {
    /// Returns the first node of the first argument with its value, if it is a leaf or leaf-list
    /// entry.
    fn first_value(&mut self) -> Result<Option<(XpathNode, NodeId, &'a str)>, EvaluationError> {
        let nodes = self.nodes(0)?;
        Ok(nodes.first().and_then(|node| {
            let info = self.evaluator.arena.get(*node);
            match (info.schema, info.data) {
                (Some(id), Data::Value(value)) => Some((*node, id, value)),
                (_, Data::Inner(_) | Data::Value(_) | Data::Text(_) | Data::Opaque) => None,
            }
        }))
    }
}
