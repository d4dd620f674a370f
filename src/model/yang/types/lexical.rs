//! Converts canonical values to their XML form, with prefixes instead of module names.

use super::instance::{IdentifierPredicate, KeyPredicates, push_name, push_position, push_value};
use super::xpath_names::{PrefixedName, rename};
use super::{ModuleNames, PrefixSink, Strictness, ValueScope};
use crate::yang::schema::{ForeignText, NodeId, Schema, Type, TypeId};
use std::borrow::Cow;

impl Schema {
    /// Returns the XML form of a canonical value of `node`, which is a leaf or leaf-list. `out`
    /// assigns the prefixes.
    ///
    /// A text that is not a canonical value of the type is returned unchanged.
    pub(crate) fn lexical<'a>(
        &self,
        node: NodeId,
        canonical: &'a str,
        out: &mut dyn PrefixSink,
    ) -> Cow<'a, str> {
        self.mark_string(node, canonical, out);
        match self.type_of(node) {
            Some(type_id) => self.lexical_value(type_id, canonical, node, out),
            None => Cow::Borrowed(canonical),
        }
    }

    fn lexical_value<'a>(
        &self,
        type_id: TypeId,
        canonical: &'a str,
        node: NodeId,
        out: &mut dyn PrefixSink,
    ) -> Cow<'a, str> {
        match self.type_info(type_id) {
            Type::Identityref(_) => match canonical.split_once(':') {
                Some((name, identity)) => match self.prefix_of(name, out) {
                    Some(prefix) => Cow::Owned(format!("{prefix}:{identity}")),
                    None => Cow::Borrowed(canonical),
                },
                None => Cow::Borrowed(canonical),
            },
            Type::InstanceIdentifier { .. } => {
                self.lexical_instance(canonical, KeyPredicates::Required, node, out)
            }
            Type::Leafref { target_type, .. } => {
                self.lexical_value(*target_type, canonical, node, out)
            }
            Type::Union(members) => match self.member_of(node, members, canonical) {
                Some(member) => self.lexical_value(member, canonical, node, out),
                None => Cow::Borrowed(canonical),
            },
            Type::Foreign { text: ForeignText::Xpath, .. } => {
                let is_name = |name: &PrefixedName<'_>| {
                    let module = self.module_by_name(name.prefix);
                    let identity = |name| module.and_then(|it| self.find_identity(it, name));
                    name.literal.is_none_or(|literal| identity(literal).is_some())
                };
                let renamed = |name: PrefixedName<'_>| {
                    is_name(&name).then(|| self.prefix_of(name.prefix, out)).flatten()
                };
                Cow::Owned(rename(canonical, renamed))
            }
            Type::Foreign { text: ForeignText::NodeInstanceIdentifier, .. } => {
                self.lexical_instance(canonical, KeyPredicates::Optional, node, out)
            }
            Type::Foreign {
                text:
                    ForeignText::Plain
                    | ForeignText::Ipv4Address
                    | ForeignText::Ipv6Address
                    | ForeignText::DateAndTime,
                ..
            }
            | Type::Boolean
            | Type::Empty
            | Type::Int { .. }
            | Type::Uint { .. }
            | Type::Decimal64 { .. }
            | Type::String { .. }
            | Type::Binary { .. }
            | Type::Enumeration(_)
            | Type::Bits(_) => Cow::Borrowed(canonical),
        }
    }

    /// Returns the prefix for the module with this name.
    fn prefix_of(&self, module: &str, out: &mut dyn PrefixSink) -> Option<String> {
        let module = self.module(self.module_by_name(module)?);
        Some(out.prefix(&module.namespace, &module.prefix))
    }

    fn prefix_of_node(&self, node: NodeId, out: &mut dyn PrefixSink) -> String {
        let module = self.module_of(node);
        out.prefix(&module.namespace, &module.prefix)
    }

    fn lexical_instance<'a>(
        &self,
        canonical: &'a str,
        keys: KeyPredicates,
        node: NodeId,
        out: &mut dyn PrefixSink,
    ) -> Cow<'a, str> {
        let names = ModuleNames { schema: self, default: self.node(node).module };
        let scope = ValueScope { prefixes: &names, node, strictness: Strictness::Written };
        let Ok(steps) = self.instance_steps(canonical, keys, scope) else {
            return Cow::Borrowed(canonical);
        };
        let mut text = String::with_capacity(canonical.len());
        for step in &steps {
            let prefix = self.prefix_of_node(step.node, out);
            push_name(&mut text, '/', &prefix, &self.node(step.node).name);
            for predicate in &step.predicates {
                match predicate {
                    IdentifierPredicate::Key(key, value) => {
                        let prefix = self.prefix_of_node(*key, out);
                        push_name(&mut text, '[', &prefix, &self.node(*key).name);
                        push_value(&mut text, &self.lexical(*key, value, out));
                    }
                    IdentifierPredicate::Value(value) => {
                        text.push_str("[.");
                        push_value(&mut text, &self.lexical(step.node, value, out));
                    }
                    IdentifierPredicate::Position(position) => push_position(&mut text, *position),
                }
            }
        }
        Cow::Owned(text)
    }
}
