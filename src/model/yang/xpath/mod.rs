//! XPath 1.0 with the functions of YANG 1.1 (RFC 7950, 6.4 and 10), evaluated on the persistent
//! tree.
//!
//! An expression is parsed once. The parser replaces prefixes by modules and determines the types
//! of all parts, which is possible because there are no variables. So the evaluation can only fail
//! at a limit, or if the expression computes a pattern that is not supported. Our document differs
//! from that of XPath in these points:
//! - There are no attributes, comments, processing instructions and ids. The content of anydata and
//!   anyxml is not visible.
//! - A leaf has one text node, unless its value is empty. There is no white space between elements.
//! - Values are canonical, so names in them have module names as prefixes. If such a value is
//!   compared with a literal, for example in `type = 'ianaift:tunnel'`, the prefix in the literal
//!   is resolved first. In a module, string functions see identities with the prefixes of that module.
//! - `name()` returns the same as `local-name()`, because our documents only have default
//!   namespaces.
//! - Entries that are ordered by the system stand in the order of their keys.

pub(super) mod analysis;
pub(crate) mod evaluate;
mod lookup;
mod report;
mod select;
pub(crate) mod syntax;

#[cfg(test)]
mod model_tests;
#[cfg(test)]
mod oracle;
#[cfg(test)]
mod tests;

use super::schema::{ModuleId, PrefixMap, Schema};
use crate::xml;

pub(crate) use analysis::ReadSet;
pub use evaluate::EvaluationError;
pub(crate) use evaluate::Evaluator;
#[cfg(test)]
pub(crate) use evaluate::XpathValue;
pub(super) use evaluate::defaults::NOTHING;
pub(crate) use evaluate::defaults::equals_default;
pub use evaluate::nodes::XpathNode;
pub use report::{
    Baseline, DefaultSearch, Influences, Narrowing, OriginFilter, Origins, ReportedTree,
    RetrievalMode,
};
pub(crate) use select::select;
pub use select::selected_paths;
pub use syntax::ast::{CompiledExpression, ValueType};

/// The reason why a text is not an XPath expression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyntaxError {
    /// The position of the error, in bytes.
    pub(crate) position: usize,
    /// The description of the error. Never empty.
    pub(crate) message: String,
    /// The prefix that means nothing, if that is the error.
    pub(crate) undeclared: Option<String>,
}

impl SyntaxError {
    /// Returns the error for an expression whose prefixes must be names of modules.
    pub fn with_modules_as_prefixes(self) -> Self {
        let Some(prefix) = &self.undeclared else { return self };
        Self { message: format!("prefix {prefix:?} names no module"), ..self }
    }
}

impl std::fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} at position {} of the expression", self.message, self.position)
    }
}

/// The rules for resolving the names in an expression.
#[derive(Clone, Copy)]
pub(crate) struct NameResolution<'a> {
    pub(crate) prefixes: ExpressionPrefixes<'a>,
    pub(crate) unprefixed: Unprefixed,
}

/// The prefixes that an expression can use.
#[derive(Clone, Copy)]
pub(crate) enum ExpressionPrefixes<'a> {
    /// The prefixes in a module: its own one and those of its imports.
    Modules(&'a PrefixMap),
    /// The prefixes that are declared in a document. An undeclared prefix is taken for the name
    /// of a module, or for its own prefix, because clients rely on that.
    Declared(&'a xml::Scope<'a>),
}

/// The meaning of names without a prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unprefixed {
    /// The names belong to this module (RFC 7950, 6.4.1).
    Of(ModuleId),
    /// The names belong to any module. According to RFC 6241, 8.9.5, they belong to no namespace,
    /// but then they could never match any data.
    OfAny,
}

impl ExpressionPrefixes<'_> {
    /// Returns the module that a prefix means. The result is `None` if the prefix is not declared,
    /// and `Some(None)` if no module has its namespace.
    fn module(self, schema: &Schema, prefix: &str) -> Option<Option<ModuleId>> {
        match self {
            Self::Modules(map) => {
                let found = map.binary_search_by(|(known, _)| (**known).cmp(prefix)).ok()?;
                map.get(found).map(|(_, module)| Some(*module))
            }
            Self::Declared(scope) => match scope.namespace(prefix) {
                Some(namespace) => Some(schema.module_by_namespace(namespace)),
                None => schema.module_of_undeclared(prefix).map(Some),
            },
        }
    }
}

/// The nodes that an evaluation sees although they are not stored (RFC 7950, 6.4.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Defaults {
    /// None.
    Hidden,
    /// None. Stored nodes that equal their defaults are not seen either (RFC 6243, 3.2).
    Trimmed,
    /// The defaults in use in configuration, and the containers around them (RFC 6243, 3.1).
    Reported,
    /// Non-presence containers and defaults in use, but only in configuration.
    OfConfiguration,
    /// Non-presence containers and defaults in use, also in state data.
    All,
}
