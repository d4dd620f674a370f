//! The values that the types of RFC 7950, section 9, accept, and their canonical form.
//!
//! Names in canonical values have module names instead of prefixes, as in RFC 7951, section 6. In
//! an instance-identifier, each name has its module name. The prefixes of XML are translated when a
//! value is read (`Schema::canonical`) and when it is written (`Schema::lexical`).

mod addresses;
pub mod date_time;
pub(crate) mod decimal;
mod forms;
mod identity;
mod instance;
mod lexical;
mod new_values;
mod number;
pub(super) mod pattern_matcher;
pub mod prefixes;
pub mod short_values;
mod text;
mod unions;
pub mod words;
mod xpath_names;
pub(crate) mod xsd_regex;

#[cfg(test)]
mod tests;

pub(crate) use instance::RulePath;
pub(super) use number::is_unusual_integer;
pub(crate) use text::is_yang_character;
pub use xpath_names::rename_prefixes;

use super::error::{Cause, NOT_VALID, Quote};
use super::libyang::TypeHandle;
use super::schema::{ForeignText, ModuleId, NodeId, Pattern, Restriction, Schema, Type, TypeId};
use super::secrets::degrees::Secrecy;
use super::tree::Text;
use std::fmt;

/// Resolves the prefixes in a value.
pub(crate) trait PrefixResolver {
    /// Returns the namespace of a prefix. For the empty prefix, this is the default namespace.
    fn namespace(&self, prefix: &str) -> Option<&str>;

    /// Returns whether a name without a prefix in an instance-identifier belongs to the module of
    /// the name before it (RFC 7951, 6.11). Otherwise, each name must have a prefix (RFC 7950,
    /// 9.13.2).
    fn names_inherit(&self) -> bool {
        false
    }
}

/// Assigns prefixes to namespaces when values are written.
pub trait PrefixSink {
    /// Returns a prefix that means `namespace` in the place where the value is written. This is
    /// `preferred`, unless it already has another meaning.
    fn prefix(&mut self, namespace: &str, preferred: &str) -> String;
}

/// Resolves module names as prefixes, as in canonical values and in JSON (RFC 7951).
pub(crate) struct ModuleNames<'a> {
    pub(crate) schema: &'a Schema,
    /// The module of names without a module name.
    pub(crate) default: ModuleId,
}

impl PrefixResolver for ModuleNames<'_> {
    fn namespace(&self, prefix: &str) -> Option<&str> {
        let module = match prefix {
            "" => self.default,
            name => self.schema.module_by_name(name)?,
        };
        Some(&self.schema.module(module).namespace)
    }

    fn names_inherit(&self) -> bool {
        true
    }
}

/// The reason why a text is not a value of a type (RFC 7950, 8.3.1: `invalid-value`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValueError {
    /// The `error-message` of the restriction, or a description of the error. Never empty.
    pub message: String,
    /// The `error-app-tag` of the restriction.
    pub(crate) app_tag: Option<String>,
    pub(crate) cause: Option<Cause>,
    pub(crate) quote: Quote,
}

impl ValueError {
    /// Returns an error whose message may repeat any part of the value.
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), app_tag: None, cause: None, quote: Quote::Anywhere }
    }

    /// Returns an error whose message says nothing of the value.
    fn general(message: impl Into<String>) -> Self {
        Self { quote: Quote::Nothing, ..Self::new(message) }
    }

    /// Returns the error that begins with the value in quotes, and goes on with `error`.
    fn about(value: &str, error: impl fmt::Display) -> Self {
        Self::beginning_with(value.len().saturating_add(2), format!("\"{value}\" {error}"))
    }

    /// Returns an error whose message begins with so many bytes of the value.
    fn beginning_with(bytes: usize, message: String) -> Self {
        let quote = u16::try_from(bytes).map_or(Quote::Anywhere, Quote::Start);
        Self { quote, ..Self::new(message) }
    }

    /// Returns the error for a violated restriction. `own` is used if the restriction has no
    /// `error-message`.
    fn restricted(restriction: &Restriction, own: impl FnOnce() -> Self) -> Self {
        let explicit = restriction.message.as_deref().filter(|explicit| !explicit.is_empty());
        let app_tag = restriction.app_tag.as_deref().map(str::to_owned);
        Self { app_tag, ..explicit.map_or_else(own, Self::general) }
    }
}

/// The context in which a value is read.
#[derive(Clone, Copy)]
struct ValueScope<'a> {
    prefixes: &'a dyn PrefixResolver,
    /// The leaf or leaf-list. Names without a prefix belong to its module if there is no default
    /// namespace.
    node: NodeId,
    strictness: Strictness,
}

/// The rules by which a value is read (see `new_values.rs`).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strictness {
    /// All patterns apply, and the result is the final form.
    New,
    /// All patterns apply, but a spelling remains if the data decide about it.
    Written,
    /// Like `Written`, but only with the patterns that all stored values match.
    Stored,
}

impl Schema {
    /// Returns the canonical form of `text` as a value of `node`, which is a leaf or leaf-list.
    ///
    /// Values of the configuration and references are not final yet: see `new_values.rs`.
    ///
    /// In XML, white space may surround all values except strings. Integers must be
    /// decimal: the hexadecimal and octal forms are only for defaults in modules (RFC 7950, 9.2.1).
    /// This function does not check whether a leafref or instance-identifier refers to an existing
    /// instance.
    ///
    /// # Errors
    /// Returns an error if the text is not a value of the type, or if `node` has no values.
    pub(crate) fn canonical(
        &self,
        node: NodeId,
        text: &str,
        prefixes: &dyn PrefixResolver,
    ) -> Result<Text, ValueError> {
        let Some(type_id) = self.type_of(node) else {
            return Err(ValueError::new("the node is neither a leaf nor a leaf-list"));
        };
        let info = self.node(node);
        let is_final = !info.config && !self.is_reference(type_id);
        let strictness = if is_final { Strictness::New } else { Strictness::Written };
        let scope = ValueScope { prefixes, node, strictness };
        let canonical = self.possibly_stored(type_id, text, scope);

        // Clients that were written for a device expect its spelling of a time.
        if self.mock.is_some()
            && !info.config
            && canonical.is_ok()
            && date_time::canonical(text).is_some()
        {
            return Ok(Text::new(text));
        }

        canonical.or_else(|error| {
            if self.secrets.is_login_hash(node, text) {
                return Ok(Text::new(text));
            }

            let mut error = self.without_secret(node, error);
            if text.starts_with("$6$rounds") && !self.may_hold_passwords(type_id) {
                error.message += " (such a hash needs the setting logins.users for this leaf)";
            }

            let trimmed = text.trim_ascii();
            let is_string =
                |id| matches!(self.type_info(id), Type::String { .. } | Type::Foreign { .. });
            if trimmed == text || prefixes.names_inherit() || is_string(type_id) {
                return Err(error);
            }
            let value = self
                .possibly_stored(type_id, trimmed, scope)
                .map_err(|error| self.without_secret(node, error))?;
            if self.value_type(node, &value).is_some_and(is_string) {
                Err(error)
            } else {
                Ok(value)
            }
        })
    }

    /// Removes the value of a secret from an error, because clients write errors to their logs.
    fn without_secret(&self, node: NodeId, error: ValueError) -> ValueError {
        if !self.is_secret(node, Secrecy::Message) {
            return error;
        }

        let message = error.quote.removed_from(&error.message, NOT_VALID);
        ValueError { message, quote: Quote::Nothing, ..error }
    }

    /// Reads a value. Unless it must be a new one, it may also be one that only stored data can have.
    fn possibly_stored(
        &self,
        type_id: TypeId,
        text: &str,
        scope: ValueScope<'_>,
    ) -> Result<Text, ValueError> {
        self.canonical_value(type_id, text, scope).or_else(|error| {
            if scope.strictness != Strictness::Written {
                return Err(error);
            }
            let lenient = ValueScope { strictness: Strictness::Stored, ..scope };
            let stored = self.canonical_value(type_id, text, lenient).ok();
            // The check of a new value must still find the violation in the canonical form.
            stored.filter(|value| self.canonical_value(type_id, value, scope).is_err()).ok_or(error)
        })
    }

    /// Returns the type that defines the meaning of a canonical value. For a leafref this is the
    /// type of the target, and for a union the member type that accepts the value.
    pub fn value_type(&self, node: NodeId, value: &str) -> Option<TypeId> {
        let mut type_id = self.type_of(node)?;
        // The loop ends, because libyang rejects circular leafrefs.
        loop {
            type_id = match self.type_info(type_id) {
                Type::Leafref { target_type, .. } => *target_type,
                Type::Union(members) => self.member_of(node, members, value)?,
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
                | Type::InstanceIdentifier { .. }
                | Type::Foreign { .. } => return Some(type_id),
            };
        }
    }

    /// Returns the types that the values of a node can have, behind all unions and leafrefs.
    pub(crate) fn member_types(&self, node: NodeId) -> Vec<&Type> {
        let mut members = Vec::new();
        let mut pending = Vec::from_iter(self.type_of(node));
        // The loop ends, because libyang rejects circular leafrefs.
        while let Some(info) = pending.pop().map(|type_id| self.type_info(type_id)) {
            if let Type::Union(inner) = info {
                pending.extend(inner);
            } else if let Type::Leafref { target_type, .. } = info {
                pending.push(*target_type);
            } else {
                members.push(info);
            }
        }
        members
    }

    /// Returns the member of a union to which a canonical value of `node` belongs.
    pub(crate) fn member_of(
        &self,
        node: NodeId,
        members: &[TypeId],
        value: &str,
    ) -> Option<TypeId> {
        let is_exact = |id: &&TypeId| self.is_exact_value(node, **id, value);
        let accepting = || members.iter().find(|id| self.is_value(node, **id, value));
        members.iter().find(is_exact).or_else(accepting).copied()
    }

    /// Returns whether the type accepts `value` as a new value, and would store the same text.
    pub(crate) fn is_exact_value(&self, node: NodeId, type_id: TypeId, value: &str) -> bool {
        self.read_as(node, type_id, value, Strictness::Written).is_ok_and(|it| it == value)
    }

    /// Returns whether `value` is a canonical value of the type in an instance of `node`.
    pub fn is_value(&self, node: NodeId, type_id: TypeId, value: &str) -> bool {
        self.read_as(node, type_id, value, Strictness::Stored).is_ok()
    }

    /// Returns whether the values of the type can be passwords in clear text (`crypt-hash` of RFC
    /// 7317). The schema has no circular types.
    pub fn may_hold_passwords(&self, type_id: TypeId) -> bool {
        let (info, may) = (self.type_info(type_id), |id: &TypeId| self.may_hold_passwords(*id));
        matches!(info, Type::String { patterns, .. } if text::are_of_passwords(patterns))
            || matches!(info, Type::Union(members) if members.iter().any(may))
            || matches!(info, Type::Leafref { target_type, .. } if may(target_type))
    }

    fn canonical_value(
        &self,
        type_id: TypeId,
        text: &str,
        scope: ValueScope<'_>,
    ) -> Result<Text, ValueError> {
        match self.type_info(type_id) {
            Type::Boolean => match text {
                "true" | "false" => Ok(Text::new(text)),
                _ => Err(ValueError::about(text, "is not true or false")),
            },
            Type::Empty if text.is_empty() => Ok(Text::default()),
            Type::Empty => Err(ValueError::general("a leaf of type empty cannot have a value")),
            Type::Int { ranges, error, .. } => number::signed(text, ranges, error),
            Type::Uint { ranges, error, .. } => number::unsigned(text, ranges, error),
            Type::Decimal64 { fraction_digits, ranges, error } => {
                number::decimal64(text, *fraction_digits, ranges, error)
            }
            Type::String { lengths, length_error, patterns, stored, form } => {
                let check = |text: &str| {
                    text::string(text, lengths, length_error, patterns, self.type_name(type_id))
                };
                match (check(text), scope.strictness, stored) {
                    (Ok(value), Strictness::New, _) if text::are_of_domains(patterns) => {
                        Ok(check(&text.to_ascii_lowercase()).unwrap_or(value))
                    }
                    (Err(_), Strictness::Stored, Some(handle)) => {
                        self.foreign_types.canonical(*handle, text).map(Text::from)
                    }
                    (result, ..) => match (result?, form) {
                        (value, Some(form)) => {
                            form.canonical(&value).map(|it| check(&it).unwrap_or(value))
                        }
                        (value, None) => Ok(value),
                    },
                }
            }
            Type::Binary { lengths, error } => text::binary(text, lengths, error),
            Type::Enumeration(names) => match names.iter().any(|(name, _)| **name == *text) {
                true => Ok(Text::new(text)),
                false => Err(ValueError::about(text, "is not in the enumeration")),
            },
            Type::Bits(names) => text::bits(text, names),
            Type::Identityref(bases) => self.identity_value(text, bases, scope),
            Type::InstanceIdentifier { .. } => {
                self.instance_value(text, instance::KeyPredicates::Required, scope)
            }
            Type::Leafref { target_type, .. } => self.canonical_value(*target_type, text, scope),
            Type::Union(members) => self.union_value(type_id, members, text, scope),
            Type::Foreign { handle, text: holds, patterns } => {
                let name = self.type_name(type_id);
                let patterns: &[Pattern] =
                    if scope.strictness == Strictness::Stored { &[] } else { patterns };
                text::check_patterns(text, patterns, name)?;
                let value =
                    self.foreign_value(*handle, *holds, text, scope).map_err(|mut error| {
                        if let Some(name) =
                            name.filter(|_| error.message.starts_with("Unsatisfied pattern"))
                        {
                            let own =
                                ValueError::about(text, format_args!("is not a valid {name}"));
                            error = ValueError { app_tag: error.app_tag, ..own };
                        }
                        error
                    })?;
                // Patterns apply to the text as written, so the check of a new value needs it.
                let keeps_text = scope.strictness == Strictness::Written
                    && value != text
                    && !self.needs_prefixes(type_id)
                    && text::check_patterns(&value, patterns, name).is_err();
                Ok(if keeps_text { Text::new(text) } else { value })
            }
        }
    }

    fn type_name(&self, type_id: TypeId) -> Option<&str> {
        self.type_names.get(&type_id).map(|name| &**name)
    }

    fn foreign_value(
        &self,
        handle: TypeHandle,
        holds: ForeignText,
        text: &str,
        scope: ValueScope<'_>,
    ) -> Result<Text, ValueError> {
        match holds {
            ForeignText::Ipv4Address if addresses::is_usual_ipv4(text) => Ok(Text::new(text)),
            ForeignText::Ipv6Address if addresses::is_usual_ipv6(text) => Ok(Text::new(text)),
            ForeignText::Plain | ForeignText::Ipv4Address | ForeignText::Ipv6Address => {
                self.foreign_types.canonical(handle, text).map(Text::from)
            }
            ForeignText::Xpath => {
                let named = self.xpath_with_modules(text, scope)?;
                self.foreign_types.canonical(handle, &named).map(Text::from)
            }
            ForeignText::DateAndTime => {
                // Only check the value with libyang, because its canonical form depends on the
                // time zone of the machine.
                self.foreign_types.canonical(handle, text)?;
                date_time::canonical(text)
                    .map(Text::from)
                    .ok_or_else(|| ValueError::about(text, "is not a date and time"))
            }
            ForeignText::NodeInstanceIdentifier => {
                // It is an XPath expression, so white space may surround it.
                self.instance_value(text.trim_ascii(), instance::KeyPredicates::Optional, scope)
            }
        }
    }

    /// Returns whether values of the type can contain names that need prefixes in XML. Such values
    /// must be written with `lexical`, all others as they are.
    pub(crate) fn needs_prefixes(&self, type_id: TypeId) -> bool {
        match self.type_info(type_id) {
            Type::Identityref(_) | Type::InstanceIdentifier { .. } => true,
            Type::Foreign { text, .. } => {
                matches!(text, ForeignText::Xpath | ForeignText::NodeInstanceIdentifier)
            }
            Type::Leafref { target_type, .. } => self.needs_prefixes(*target_type),
            Type::Union(members) => members.iter().any(|member| self.needs_prefixes(*member)),
            Type::Boolean
            | Type::Empty
            | Type::Int { .. }
            | Type::Uint { .. }
            | Type::Decimal64 { .. }
            | Type::String { .. }
            | Type::Binary { .. }
            | Type::Enumeration(_)
            | Type::Bits(_) => false,
        }
    }
}
