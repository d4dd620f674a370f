//! The syntax tree of an expression.

use crate::yang::schema::{ModuleId, PrefixMap};
use std::sync::Arc;

/// A parsed expression. It can only be used with the schema with which it was parsed.
#[derive(Debug, Clone, PartialEq)]
pub struct CompiledExpression {
    pub(in crate::yang::xpath) root: Expr,
    /// The number of location steps in the expression.
    pub(in crate::yang::xpath) steps: usize,
    /// The module of names without a prefix. `None` if they belong to any module.
    pub(in crate::yang::xpath) module: Option<ModuleId>,
    /// The prefixes of the module that contains the expression.
    pub(in crate::yang::xpath) prefixes: Option<Arc<PrefixMap>>,
}

impl LocationPath {
    /// Returns a path that begins with `current()`.
    pub(in crate::yang::xpath) fn from_current(steps: Vec<LocationStep>) -> Self {
        Self {
            start: Start::Expr(Box::new(Expr::Call(Function::Current, Vec::new())), Vec::new()),
            steps,
        }
    }
}

impl LocationStep {
    /// Returns `.` or `..`. They need no number, because they have no name to resolve.
    pub(in crate::yang::xpath) fn along(axis: Axis) -> Self {
        Self { axis, test: NodeTest::Node, predicates: Vec::new(), number: usize::MAX }
    }

    /// Returns whether the step is `.` or `..`, depending on the axis.
    pub(in crate::yang::xpath) fn is_along(&self, axis: Axis) -> bool {
        self.axis == axis && self.test == NodeTest::Node && self.predicates.is_empty()
    }
}

impl CompiledExpression {
    /// Returns the type of the result.
    pub fn value_type(&self) -> ValueType {
        self.root.value_type()
    }
}

/// The types of XPath 1.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueType {
    Nodes,
    Boolean,
    Number,
    Text,
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::yang::xpath) enum Expr {
    /// Two or more operands.
    Or(Vec<Expr>),
    /// Two or more operands.
    And(Vec<Expr>),
    Compare(ComparisonOperator, Box<Operands>),
    Arithmetic(ArithmeticOperator, Box<Operands>),
    Negate(Box<Expr>),
    /// Two or more node-sets.
    Union(Vec<Expr>),
    Path(LocationPath),
    Literal(Literal),
    Number(f64),
    Call(Function, Vec<Expr>),
}

/// The operands of a comparison or calculation.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::yang::xpath) struct Operands {
    pub(in crate::yang::xpath) left: Expr,
    pub(in crate::yang::xpath) right: Expr,
}

/// A string literal.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::yang::xpath) struct Literal {
    pub(in crate::yang::xpath) text: Box<str>,
    /// The text with module names instead of prefixes, if it contains prefixes. Values that contain
    /// names, for example identities, have this form.
    pub(in crate::yang::xpath) with_modules: Option<Box<str>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::yang::xpath) enum ComparisonOperator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::yang::xpath) enum ArithmeticOperator {
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
}

/// A location path, or a filter expression with an optional path.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::yang::xpath) struct LocationPath {
    pub(in crate::yang::xpath) start: Start,
    pub(in crate::yang::xpath) steps: Vec<LocationStep>,
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::yang::xpath) enum Start {
    Root,
    Context,
    /// A node-set with its predicates.
    Expr(Box<Expr>, Vec<Predicate>),
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::yang::xpath) struct LocationStep {
    pub(in crate::yang::xpath) axis: Axis,
    pub(in crate::yang::xpath) test: NodeTest,
    pub(in crate::yang::xpath) predicates: Vec<Predicate>,
    /// The number of the step, unique in the expression.
    pub(in crate::yang::xpath) number: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::yang::xpath) enum Axis {
    Child,
    Descendant,
    DescendantOrSelf,
    Parent,
    Ancestor,
    AncestorOrSelf,
    Itself,
    FollowingSibling,
    PrecedingSibling,
    Following,
    Preceding,
    /// The axes `attribute` and `namespace`, which are always empty.
    None,
}

/// A node test (XPath 1.0, 2.3).
#[derive(Debug, Clone, PartialEq)]
pub(in crate::yang::xpath) enum NodeTest {
    /// `node()`.
    Node,
    /// `text()`.
    Text,
    /// `*`.
    Any,
    /// `prefix:*`.
    AnyOf(ModuleId),
    Name(ModuleId, Box<str>),
    /// A name in any module.
    NameOfAny(Box<str>),
    /// Matches nothing: a test for comments or processing instructions, or a namespace without a
    /// module.
    Nothing,
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::yang::xpath) struct Predicate {
    pub(in crate::yang::xpath) expr: Expr,
    /// The parts of the context that the expression uses.
    pub(in crate::yang::xpath) context_use: ContextUse,
}

/// The parts of its context that an expression uses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::yang::xpath) struct ContextUse {
    pub(in crate::yang::xpath) node: bool,
    pub(in crate::yang::xpath) position: bool,
    pub(in crate::yang::xpath) size: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::yang::xpath) enum Function {
    BitIsSet,
    Boolean,
    Ceiling,
    Concat,
    Contains,
    Count,
    Current,
    Deref,
    DerivedFrom,
    DerivedFromOrSelf,
    EnumValue,
    False,
    Floor,
    Id,
    Lang,
    Last,
    LocalName,
    NamespaceUri,
    NormalizeSpace,
    Not,
    Number,
    Position,
    ReMatch,
    Round,
    /// Evaluates the second argument for the node in the first one (`analysis/shared_parts.rs`). No text can call it.
    SharedBoolean,
    SharedNumber,
    StartsWith,
    String,
    StringLength,
    Substring,
    SubstringAfter,
    SubstringBefore,
    Sum,
    Translate,
    True,
}

impl Expr {
    pub(in crate::yang::xpath) fn value_type(&self) -> ValueType {
        match self {
            Self::Or(_) | Self::And(_) | Self::Compare(..) => ValueType::Boolean,
            Self::Arithmetic(..) | Self::Negate(_) | Self::Number(_) => ValueType::Number,
            Self::Union(_) | Self::Path(_) => ValueType::Nodes,
            Self::Literal(_) => ValueType::Text,
            Self::Call(function, _) => function.signature().result,
        }
    }

    /// Returns whether the expression is `.` without predicates.
    pub(in crate::yang::xpath) fn is_context(&self) -> bool {
        let Self::Path(LocationPath { start: Start::Context, steps }) = self else { return false };
        matches!(steps.as_slice(), [step] if step.is_along(Axis::Itself))
    }

    /// Returns `.`.
    pub(in crate::yang::xpath) fn context() -> Self {
        Self::Path(LocationPath {
            start: Start::Context,
            steps: vec![LocationStep::along(Axis::Itself)],
        })
    }

    /// Returns `. = value`.
    pub(in crate::yang::xpath) fn context_equals(value: Self) -> Self {
        Self::Compare(
            ComparisonOperator::Equal,
            Box::new(Operands { left: Self::context(), right: value }),
        )
    }

    /// Returns the direct parts that have the same context node.
    pub(in crate::yang::xpath) fn operands(&mut self) -> Vec<&mut Self> {
        match self {
            Self::Or(parts) | Self::And(parts) | Self::Union(parts) | Self::Call(_, parts) => {
                parts.iter_mut().collect()
            }
            Self::Compare(_, operands) | Self::Arithmetic(_, operands) => {
                vec![&mut operands.left, &mut operands.right]
            }
            Self::Negate(inner) | Self::Path(LocationPath { start: Start::Expr(inner, _), .. }) => {
                vec![inner]
            }
            Self::Path(_) | Self::Literal(_) | Self::Number(_) => Vec::new(),
        }
    }

    /// Calls `each` for all parts, including those of predicates, and then for the expression itself.
    pub(in crate::yang::xpath) fn each_part(&mut self, each: &mut dyn FnMut(&mut Self)) {
        self.operands().into_iter().for_each(|it| it.each_part(each));
        if let Self::Path(LocationPath { start, steps }) = self {
            let first =
                if let Start::Expr(_, predicates) = start { Some(predicates) } else { None };
            for predicate in
                first.into_iter().chain(steps.iter_mut().map(|it| &mut it.predicates)).flatten()
            {
                predicate.expr.each_part(each);
            }
        }
        each(self);
    }

    pub(in crate::yang::xpath) fn context_use(&self) -> ContextUse {
        match self {
            Self::Or(parts) | Self::And(parts) | Self::Union(parts) => {
                ContextUse::from_parts(parts)
            }
            Self::Compare(_, operands) | Self::Arithmetic(_, operands) => {
                operands.left.context_use().and(operands.right.context_use())
            }
            Self::Negate(inner) => inner.context_use(),
            Self::Path(path) => match &path.start {
                Start::Root => ContextUse::default(),
                Start::Context => ContextUse { node: true, ..ContextUse::default() },
                // Predicates are evaluated in other contexts.
                Start::Expr(inner, _) => inner.context_use(),
            },
            Self::Literal(_) | Self::Number(_) => ContextUse::default(),
            Self::Call(Function::Position, _) => {
                ContextUse { position: true, ..ContextUse::default() }
            }
            Self::Call(Function::Last, _) => ContextUse { size: true, ..ContextUse::default() },
            Self::Call(_, arguments) => ContextUse::from_parts(arguments),
        }
    }
}

impl ContextUse {
    fn and(self, other: Self) -> Self {
        Self {
            node: self.node || other.node,
            position: self.position || other.position,
            size: self.size || other.size,
        }
    }

    fn from_parts(parts: &[Expr]) -> Self {
        parts.iter().fold(Self::default(), |all, part| all.and(part.context_use()))
    }
}

impl Predicate {
    pub(in crate::yang::xpath) fn new(expr: Expr) -> Self {
        let mut context_use = expr.context_use();
        // A number is compared with the position (XPath 1.0, 2.4).
        context_use.position |= expr.value_type() == ValueType::Number;
        Self { expr, context_use }
    }

    /// Returns whether the result for a node does not depend on its position or on the number of
    /// nodes.
    pub(in crate::yang::xpath) fn depends_only_on_node(&self) -> bool {
        !self.context_use.position && !self.context_use.size
    }
}

impl Axis {
    /// Returns the axis with this name.
    pub(in crate::yang::xpath) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "child" => Self::Child,
            "descendant" => Self::Descendant,
            "descendant-or-self" => Self::DescendantOrSelf,
            "parent" => Self::Parent,
            "ancestor" => Self::Ancestor,
            "ancestor-or-self" => Self::AncestorOrSelf,
            "self" => Self::Itself,
            "following-sibling" => Self::FollowingSibling,
            "preceding-sibling" => Self::PrecedingSibling,
            "following" => Self::Following,
            "preceding" => Self::Preceding,
            "attribute" | "namespace" => Self::None,
            _ => return None,
        })
    }
}
