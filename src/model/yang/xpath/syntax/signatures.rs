//! Names, arguments and results of all functions (XPath 1.0, 4, and RFC 7950, 10).

use super::ast::Function as F;
use super::ast::ValueType::{self, Boolean, Nodes, Number, Text};

/// The arguments and the result of a function.
#[derive(Debug, Clone, Copy)]
pub(in crate::yang::xpath) struct Signature {
    pub(in crate::yang::xpath) name: &'static str,
    /// The minimum number of arguments.
    pub(in crate::yang::xpath) least: usize,
    /// The maximum number of arguments.
    pub(in crate::yang::xpath) most: usize,
    /// True if the first argument must be a node-set. All other arguments are converted.
    pub(in crate::yang::xpath) takes_nodes: bool,
    /// True if the function uses the context node when it has no argument.
    pub(in crate::yang::xpath) uses_context: bool,
    pub(in crate::yang::xpath) result: ValueType,
}

const fn plain(name: &'static str, least: usize, most: usize, result: ValueType) -> Signature {
    Signature { name, least, most, takes_nodes: false, uses_context: false, result }
}

const fn nodes(name: &'static str, count: usize, result: ValueType) -> Signature {
    Signature { name, least: count, most: count, takes_nodes: true, uses_context: false, result }
}

/// Describes a function with one optional argument.
const fn context(name: &'static str, takes_nodes: bool, result: ValueType) -> Signature {
    Signature { name, least: 0, most: 1, takes_nodes, uses_context: true, result }
}

/// No limit on the number of arguments. The length of an expression limits it anyway.
const MANY: usize = usize::MAX;

const ALL: [(F, Signature); 36] = [
    (F::BitIsSet, nodes("bit-is-set", 2, Boolean)),
    (F::Boolean, plain("boolean", 1, 1, Boolean)),
    (F::Ceiling, plain("ceiling", 1, 1, Number)),
    (F::Concat, plain("concat", 2, MANY, Text)),
    (F::Contains, plain("contains", 2, 2, Boolean)),
    (F::Count, nodes("count", 1, Number)),
    (F::Current, plain("current", 0, 0, Nodes)),
    (F::Deref, nodes("deref", 1, Nodes)),
    (F::DerivedFrom, nodes("derived-from", 2, Boolean)),
    (F::DerivedFromOrSelf, nodes("derived-from-or-self", 2, Boolean)),
    (F::EnumValue, nodes("enum-value", 1, Number)),
    (F::False, plain("false", 0, 0, Boolean)),
    (F::Floor, plain("floor", 1, 1, Number)),
    (F::Id, plain("id", 1, 1, Nodes)),
    (F::Lang, plain("lang", 1, 1, Boolean)),
    (F::Last, plain("last", 0, 0, Number)),
    (F::LocalName, context("local-name", true, Text)),
    (F::LocalName, context("name", true, Text)),
    (F::NamespaceUri, context("namespace-uri", true, Text)),
    (F::NormalizeSpace, context("normalize-space", false, Text)),
    (F::Not, plain("not", 1, 1, Boolean)),
    (F::Number, context("number", false, Number)),
    (F::Position, plain("position", 0, 0, Number)),
    (F::ReMatch, plain("re-match", 2, 2, Boolean)),
    (F::Round, plain("round", 1, 1, Number)),
    (F::SharedBoolean, nodes("", 2, Boolean)),
    (F::SharedNumber, nodes("", 2, Number)),
    (F::StartsWith, plain("starts-with", 2, 2, Boolean)),
    (F::String, context("string", false, Text)),
    (F::StringLength, context("string-length", false, Number)),
    (F::Substring, plain("substring", 2, 3, Text)),
    (F::SubstringAfter, plain("substring-after", 2, 2, Text)),
    (F::SubstringBefore, plain("substring-before", 2, 2, Text)),
    (F::Sum, nodes("sum", 1, Number)),
    (F::Translate, plain("translate", 3, 3, Text)),
    (F::True, TRUE),
];

const TRUE: Signature = plain("true", 0, 0, Boolean);

impl F {
    /// Returns the function with this name and its signature.
    pub(in crate::yang::xpath) fn named(name: &str) -> Option<(Self, Signature)> {
        ALL.into_iter().find(|(_, signature)| signature.name == name)
    }

    /// Returns whether the result depends only on which nodes the argument selects.
    pub(in crate::yang::xpath) fn ignores_content(self) -> bool {
        matches!(self, F::Count | F::Boolean | F::Not | F::LocalName | F::NamespaceUri)
    }

    pub(in crate::yang::xpath) fn signature(self) -> Signature {
        ALL.into_iter().find(|(one, _)| *one == self).map_or(TRUE, |(_, signature)| signature)
    }
}
