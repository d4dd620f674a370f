//! Conversions between types, and the core function library (XPath 1.0, 4).

use super::compare::{value_boolean, value_number};
use super::nodes::{Data, XpathNode};
use super::{
    EvaluationContext, EvaluationError, EvaluationFrame, Evaluator, VisitOutcome, XpathValue,
};
use super::{axes::PathStep, numbers};
use crate::base::limits::XPATH_TEXT_BYTES_MAX;
use crate::yang::schema::Type;
use crate::yang::xpath::syntax::ast::{Expr, Function};
use crate::yang::xpath::syntax::lexer::is_space;
use std::borrow::Cow;

/// Bytes of text that count as one step.
pub(in crate::yang::xpath) const BYTES_PER_STEP: usize = 16;

impl<'a> Evaluator<'a> {
    pub(in crate::yang::xpath) fn boolean(
        &mut self,
        frame: &mut EvaluationFrame,
        expr: &'a Expr,
        context: EvaluationContext,
    ) -> Result<bool, EvaluationError> {
        if let (Expr::Path(path), Some(_)) = (expr, self.rows) {
            return self.exists(frame, path, context);
        }
        Ok(value_boolean(&self.eval(frame, expr, context)?))
    }

    pub(in crate::yang::xpath) fn number(
        &mut self,
        frame: &mut EvaluationFrame,
        expr: &'a Expr,
        context: EvaluationContext,
    ) -> Result<f64, EvaluationError> {
        match self.eval(frame, expr, context)? {
            XpathValue::Nodes(nodes) => Ok(numbers::from_text(&self.first_text(frame, &nodes)?)),
            other @ (XpathValue::Boolean(_) | XpathValue::Number(_) | XpathValue::Text(_)) => {
                Ok(value_number(&other))
            }
        }
    }

    pub(in crate::yang::xpath) fn text(
        &mut self,
        frame: &mut EvaluationFrame,
        expr: &'a Expr,
        context: EvaluationContext,
    ) -> Result<Cow<'a, str>, EvaluationError> {
        let text = match self.eval(frame, expr, context)? {
            XpathValue::Nodes(nodes) => self.first_text(frame, &nodes)?,
            XpathValue::Boolean(boolean) => Cow::Borrowed(if boolean { "true" } else { "false" }),
            XpathValue::Number(number) => Cow::Owned(numbers::to_text(number)),
            XpathValue::Text(text) => text,
        };
        self.charge(text.len() / BYTES_PER_STEP)?;
        Ok(text)
    }

    fn first_text(
        &mut self,
        frame: &mut EvaluationFrame,
        nodes: &[XpathNode],
    ) -> Result<Cow<'a, str>, EvaluationError> {
        match Self::first(nodes) {
            Some(node) => {
                let text = self.node_text(frame, node)?;
                Ok(self.identity_text(frame, node, &text).map_or(text, Cow::Owned))
            }
            None => Ok(Cow::Borrowed("")),
        }
    }

    /// Returns the identity in a node with the prefix that its module has in the module of the
    /// expression (RFC 7950, 9.10.3). Returns `None` for other values.
    pub(in crate::yang::xpath) fn identity_text(
        &self,
        frame: &EvaluationFrame,
        node: XpathNode,
        value: &str,
    ) -> Option<String> {
        let mut prefixes = frame.prefixes.as_ref()?.iter();
        let (module, name) = value.split_once(':')?;
        let (prefix, _) = prefixes.find(|(_, id)| *self.schema.module(*id).name == *module)?;
        let type_id = self.schema.value_type(self.arena.get(node).schema?, value)?;
        matches!(self.schema.type_info(type_id), Type::Identityref(_))
            .then(|| format!("{prefix}:{name}"))
    }

    /// Returns the string-value of a node (XPath 1.0, 5). If the node is not a leaf, this is the
    /// text of all leafs in it.
    pub(in crate::yang::xpath) fn node_text(
        &mut self,
        frame: &mut EvaluationFrame,
        node: XpathNode,
    ) -> Result<Cow<'a, str>, EvaluationError> {
        match self.arena.get(node).data {
            Data::Value(text) | Data::Text(text) => {
                self.charge(text.len() / BYTES_PER_STEP)?;
                return Ok(Cow::Borrowed(text));
            }
            Data::Opaque => return Ok(Cow::Borrowed("")),
            Data::Inner(_) => {}
        }
        let mut all = String::new();
        self.axis(frame, PathStep::TEXTS, node, &mut |this, _, text| {
            if let Data::Text(text) = this.arena.get(text).data {
                push(&mut all, text)?;
                this.charge(text.len() / BYTES_PER_STEP)?;
            }
            Ok(VisitOutcome::DROP)
        })?;
        Ok(Cow::Owned(all))
    }

    pub(in crate::yang::xpath) fn call(
        &mut self,
        frame: &mut EvaluationFrame,
        function: Function,
        arguments: &'a [Expr],
        context: EvaluationContext,
    ) -> Result<XpathValue<'a>, EvaluationError> {
        let mut call = FunctionCall { evaluator: self, frame, arguments, context };
        Ok(match function {
            Function::BitIsSet => XpathValue::Boolean(call.bit_is_set()?),
            Function::Boolean => XpathValue::Boolean(call.boolean(0)?),
            Function::Ceiling => XpathValue::Number(call.number(0)?.ceil()),
            Function::Concat => XpathValue::Text(call.concat()?),
            Function::Contains => XpathValue::Boolean(call.text(0)?.contains(&*call.text(1)?)),
            Function::Count => {
                let nodes = call.argument(0);
                XpathValue::Number(numbers::from_count(self.count(frame, nodes, context)?))
            }
            Function::Current => XpathValue::Nodes(vec![call.frame.current]),
            Function::Deref => XpathValue::Nodes(call.deref()?),
            Function::DerivedFrom => XpathValue::Boolean(call.is_derived(false)?),
            Function::DerivedFromOrSelf => XpathValue::Boolean(call.is_derived(true)?),
            Function::EnumValue => XpathValue::Number(call.enum_value()?),
            Function::False => XpathValue::Boolean(false),
            Function::Floor => XpathValue::Number(call.number(0)?.floor()),
            // Our documents contain neither ids nor languages.
            Function::Id => call.text(0).map(|_| XpathValue::Nodes(Vec::new()))?,
            Function::Lang => call.text(0).map(|_| XpathValue::Boolean(false))?,
            Function::Last => XpathValue::Number(numbers::from_count(context.size)),
            Function::LocalName => XpathValue::Text(Cow::Borrowed(call.names()?.0)),
            Function::NamespaceUri => XpathValue::Text(Cow::Borrowed(call.names()?.1)),
            Function::NormalizeSpace => {
                let text = call.text(0)?;
                let words = text.split(is_space).filter(|word| !word.is_empty());
                XpathValue::Text(Cow::Owned(words.collect::<Vec<_>>().join(" ")))
            }
            Function::Not => XpathValue::Boolean(!call.boolean(0)?),
            Function::Number => XpathValue::Number(call.number(0)?),
            Function::Position => XpathValue::Number(numbers::from_count(context.position)),
            Function::ReMatch => XpathValue::Boolean(call.re_match()?),
            Function::Round => XpathValue::Number(numbers::round(call.number(0)?)),
            Function::SharedBoolean | Function::SharedNumber => {
                let parts = [call.argument(0), call.argument(1)];
                self.shared(frame, parts, context)?
            }
            Function::StartsWith => XpathValue::Boolean(call.text(0)?.starts_with(&*call.text(1)?)),
            Function::String => XpathValue::Text(call.text(0)?),
            Function::StringLength => {
                XpathValue::Number(numbers::from_count(call.text(0)?.chars().count()))
            }
            Function::Substring => XpathValue::Text(call.substring()?),
            Function::SubstringAfter => XpathValue::Text(call.split_at()?.1),
            Function::SubstringBefore => XpathValue::Text(call.split_at()?.0),
            Function::Sum => XpathValue::Number(call.sum()?),
            Function::Translate => XpathValue::Text(call.translate()?),
            Function::True => XpathValue::Boolean(true),
        })
    }
}

fn push(all: &mut String, text: &str) -> Result<(), EvaluationError> {
    if all.len() + text.len() > XPATH_TEXT_BYTES_MAX {
        return Err(EvaluationError::Text);
    }
    all.push_str(text);
    Ok(())
}

/// A function call that is being evaluated.
pub(in crate::yang::xpath) struct FunctionCall<'e, 'a> {
    pub(in crate::yang::xpath) evaluator: &'e mut Evaluator<'a>,
    pub(in crate::yang::xpath) frame: &'e mut EvaluationFrame,
    pub(in crate::yang::xpath) arguments: &'a [Expr],
    pub(in crate::yang::xpath) context: EvaluationContext,
}

impl<'a> FunctionCall<'_, 'a> {
    fn argument(&self, at: usize) -> &'a Expr {
        match self.arguments.get(at) {
            Some(argument) => argument,
            None => unreachable!("arguments are counted when they are parsed"),
        }
    }

    fn boolean(&mut self, at: usize) -> Result<bool, EvaluationError> {
        self.evaluator.boolean(self.frame, self.argument(at), self.context)
    }

    fn number(&mut self, at: usize) -> Result<f64, EvaluationError> {
        self.evaluator.number(self.frame, self.argument(at), self.context)
    }

    pub(in crate::yang::xpath) fn text(
        &mut self,
        at: usize,
    ) -> Result<Cow<'a, str>, EvaluationError> {
        self.evaluator.text(self.frame, self.argument(at), self.context)
    }

    pub(in crate::yang::xpath) fn nodes(
        &mut self,
        at: usize,
    ) -> Result<Vec<XpathNode>, EvaluationError> {
        self.evaluator.nodes(self.frame, self.argument(at), self.context)
    }

    fn concat(&mut self) -> Result<Cow<'a, str>, EvaluationError> {
        let mut all = String::new();
        for at in 0..self.arguments.len() {
            push(&mut all, &self.text(at)?)?;
        }
        Ok(Cow::Owned(all))
    }

    /// Returns the local name and the namespace of the first node.
    fn names(&mut self) -> Result<(&'a str, &'a str), EvaluationError> {
        let nodes = self.nodes(0)?;
        let Some(node) = nodes.first() else { return Ok(("", "")) };
        let info = self.evaluator.arena.get(*node);
        Ok(match (info.schema, info.data) {
            (None, _) | (_, Data::Text(_)) => ("", ""),
            (Some(id), Data::Inner(_) | Data::Value(_) | Data::Opaque) => (
                &self.evaluator.schema.node(id).name,
                &self.evaluator.schema.module_of(id).namespace,
            ),
        })
    }

    /// Returns the characters from the position in the second argument. The third argument is their
    /// number. Positions start at 1.
    fn substring(&mut self) -> Result<Cow<'a, str>, EvaluationError> {
        let text = self.text(0)?;
        let first = numbers::round(self.number(1)?);
        let end = match self.arguments.len() {
            3 => first + numbers::round(self.number(2)?),
            _ => f64::INFINITY,
        };
        let taken = text.chars().enumerate().filter(|(at, _)| {
            let position = numbers::from_count(at + 1);
            position >= first && position < end
        });
        Ok(Cow::Owned(taken.map(|(_, c)| c).collect()))
    }

    /// Returns the parts of the first text before and after the second one. Both parts are empty if
    /// the first text does not contain the second one.
    fn split_at(&mut self) -> Result<(Cow<'a, str>, Cow<'a, str>), EvaluationError> {
        let (text, at) = (self.text(0)?, self.text(1)?);
        let (before, after) = text.split_once(&*at).unwrap_or_default();
        Ok((Cow::Owned(before.to_owned()), Cow::Owned(after.to_owned())))
    }

    fn sum(&mut self) -> Result<f64, EvaluationError> {
        let mut sum = 0.0;
        for node in self.nodes(0)? {
            sum += numbers::from_text(&self.evaluator.node_text(self.frame, node)?);
        }
        Ok(sum)
    }

    fn translate(&mut self) -> Result<Cow<'a, str>, EvaluationError> {
        let (text, from, to) = (self.text(0)?, self.text(1)?, self.text(2)?);
        self.evaluator.charge(text.len().saturating_mul(from.len()) / BYTES_PER_STEP)?;
        let to: Vec<char> = to.chars().collect();
        let exchange = |c: char| match from.chars().position(|one| one == c) {
            Some(at) => to.get(at).copied(),
            None => Some(c),
        };
        Ok(Cow::Owned(text.chars().filter_map(exchange).collect()))
    }
}
