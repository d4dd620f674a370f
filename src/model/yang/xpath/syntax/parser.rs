//! The parser (XPath 1.0, 2 and 3). It also resolves names and checks types.

use super::ast::{
    ArithmeticOperator, Axis, ComparisonOperator, CompiledExpression, Expr, Function, Literal,
    LocationPath, LocationStep, NodeTest, Operands, Predicate, Start, ValueType,
};
use super::lexer::{XpathLexer, XpathToken};
use crate::base::limits::{XPATH_BYTES_MAX, XPATH_DEPTH_MAX};
use crate::yang::schema::{ModuleId, Schema};
use crate::yang::types::xsd_regex;
use crate::yang::xpath::evaluate::filter_patterns;
use crate::yang::xpath::{ExpressionPrefixes, NameResolution, SyntaxError, Unprefixed};

impl CompiledExpression {
    /// Parses an expression.
    ///
    /// # Errors
    /// Returns the first error: invalid syntax, an unknown prefix, another type where a node-set is
    /// required, or a limit.
    pub(crate) fn parse(
        schema: &Schema,
        text: &str,
        names: NameResolution<'_>,
    ) -> Result<Self, SyntaxError> {
        if text.len() > XPATH_BYTES_MAX {
            let message = format!("there are more than {XPATH_BYTES_MAX} bytes");
            return Err(SyntaxError { position: XPATH_BYTES_MAX, message, undeclared: None });
        }
        let mut lexer = XpathLexer::new(text);
        let (position, token) = lexer.next()?;
        let mut parser =
            XpathParser { schema, names, lexer, token, position, steps: 0, nesting: 0 };
        let (root, _) = parser.expr(0)?;
        if parser.token != XpathToken::End {
            return Err(parser.expected("an operator or the end"));
        }
        let module = match names.unprefixed {
            Unprefixed::Of(module) => Some(module),
            Unprefixed::OfAny => None,
        };
        let prefixes = match names.prefixes {
            ExpressionPrefixes::Modules(map) if !map.is_empty() => Some(map.clone().into()),
            ExpressionPrefixes::Modules(_) | ExpressionPrefixes::Declared(_) => None,
        };
        Ok(Self { root, steps: parser.steps, module, prefixes })
    }
}

/// An expression and its nesting depth.
type ParsedExpr = (Expr, usize);

struct XpathParser<'a> {
    schema: &'a Schema,
    names: NameResolution<'a>,
    lexer: XpathLexer<'a>,
    /// The next token.
    token: XpathToken<'a>,
    position: usize,
    steps: usize,
    nesting: usize,
}

/// A binary operator.
#[derive(Clone, Copy)]
enum Operator {
    Or,
    And,
    Compare(ComparisonOperator),
    Arithmetic(ArithmeticOperator),
    Union,
}

impl Operator {
    /// Returns the operator and its precedence.
    fn from_token(token: XpathToken<'_>) -> Option<(Self, u8)> {
        let XpathToken::Symbol(symbol) = token else { return None };
        Some(match symbol {
            "or" => (Self::Or, 1),
            "and" => (Self::And, 2),
            "=" => (Self::Compare(ComparisonOperator::Equal), 3),
            "!=" => (Self::Compare(ComparisonOperator::NotEqual), 3),
            "<" => (Self::Compare(ComparisonOperator::Less), 4),
            "<=" => (Self::Compare(ComparisonOperator::LessOrEqual), 4),
            ">" => (Self::Compare(ComparisonOperator::Greater), 4),
            ">=" => (Self::Compare(ComparisonOperator::GreaterOrEqual), 4),
            "+" => (Self::Arithmetic(ArithmeticOperator::Add), 5),
            "-" => (Self::Arithmetic(ArithmeticOperator::Subtract), 5),
            "*" => (Self::Arithmetic(ArithmeticOperator::Multiply), 6),
            "div" => (Self::Arithmetic(ArithmeticOperator::Divide), 6),
            "mod" => (Self::Arithmetic(ArithmeticOperator::Modulo), 6),
            "|" => (Self::Union, UNION),
            _ => return None,
        })
    }
}

/// The precedence of a union. It is higher than that of a minus sign.
const UNION: u8 = 7;

impl<'a> XpathParser<'a> {
    /// Parses operands and the operators between them. Stops before an operator whose precedence is
    /// lower than `least`.
    fn expr(&mut self, least: u8) -> Result<ParsedExpr, SyntaxError> {
        self.nesting += 1;
        self.check_depth(self.nesting)?;
        let mut left = self.operand()?;
        while let Some((operator, binding)) = Operator::from_token(self.token)
            && binding >= least
        {
            let position = self.position;
            self.advance()?;
            let right = self.expr(binding + 1)?;
            left = self.combine(operator, position, left, right)?;
        }
        self.nesting -= 1;
        Ok(left)
    }

    fn combine(
        &self,
        operator: Operator,
        position: usize,
        (left, left_depth): ParsedExpr,
        (right, right_depth): ParsedExpr,
    ) -> Result<ParsedExpr, SyntaxError> {
        // A long chain of the same operator is stored as one list, so it does not increase the
        // depth.
        let in_row = left_depth.max(right_depth + 1);
        let depth = left_depth.max(right_depth) + 1;
        let expr = match (operator, left) {
            (Operator::Or, Expr::Or(parts)) => return Ok((Expr::Or(with(parts, right)), in_row)),
            (Operator::And, Expr::And(parts)) => {
                return Ok((Expr::And(with(parts, right)), in_row));
            }
            (Operator::Union, Expr::Union(parts)) if is_nodes(&right) => {
                return Ok((Expr::Union(with(parts, right)), in_row));
            }
            (Operator::Or, left) => Expr::Or(vec![left, right]),
            (Operator::And, left) => Expr::And(vec![left, right]),
            (Operator::Union, left) if is_nodes(&left) && is_nodes(&right) => {
                Expr::Union(vec![left, right])
            }
            (Operator::Union, _) => {
                return Err(error(position, "both sides of a union must be node-sets".to_owned()));
            }
            (Operator::Compare(how), left) => {
                Expr::Compare(how, Box::new(Operands { left, right }))
            }
            (Operator::Arithmetic(how), left) => {
                Expr::Arithmetic(how, Box::new(Operands { left, right }))
            }
        };
        self.check_depth(depth)?;
        Ok((expr, depth))
    }

    /// Parses a path with any number of minus signs before it.
    fn operand(&mut self) -> Result<ParsedExpr, SyntaxError> {
        let mut signs = 0_usize;
        while self.token == XpathToken::Symbol("-") {
            self.advance()?;
            signs += 1;
        }
        if signs == 0 {
            return self.path();
        }
        let (inner, depth) = self.expr(UNION)?;
        let negated = Expr::Negate(Box::new(inner));
        // Two minus signs still convert the operand to a number.
        Ok(match signs % 2 {
            0 => (Expr::Negate(Box::new(negated)), depth + 2),
            _ => (negated, depth + 1),
        })
    }

    fn path(&mut self) -> Result<ParsedExpr, SyntaxError> {
        let mut path = LocationPath { start: Start::Context, steps: Vec::new() };
        let mut depth = 1;
        match self.token {
            XpathToken::Symbol("/") => {
                path.start = Start::Root;
                self.advance()?;
                if !self.is_step() {
                    return Ok((Expr::Path(path), depth));
                }
            }
            XpathToken::Symbol("//") => {
                path.start = Start::Root;
                self.descend(&mut path.steps)?;
            }
            XpathToken::Name { .. }
            | XpathToken::Wildcard(_)
            | XpathToken::Axis(_)
            | XpathToken::Symbol("." | ".." | "@") => {}
            XpathToken::Function(name) if NodeTest::is_type(name) => {}
            XpathToken::Function(_)
            | XpathToken::Literal(_)
            | XpathToken::Number(_)
            | XpathToken::Symbol("(") => {
                let position = self.position;
                let (primary, inner) = self.primary()?;
                depth = inner;
                let predicates = self.predicates(&mut depth)?;
                let goes_on = matches!(self.token, XpathToken::Symbol("/" | "//"));
                if predicates.is_empty() && !goes_on {
                    return Ok((primary, depth));
                }
                if !is_nodes(&primary) {
                    let message = "a path or predicate can only follow a node-set";
                    return Err(error(position, message.to_owned()));
                }
                depth += 1;
                path.start = Start::Expr(Box::new(primary), predicates);
                if !goes_on {
                    return Ok((Expr::Path(path), depth));
                }
                self.separator(&mut path.steps)?;
            }
            XpathToken::Symbol(_) | XpathToken::End => return Err(self.expected("an expression")),
        }
        self.relative_path(&mut path.steps, &mut depth)?;
        self.check_depth(depth)?;
        Ok((Expr::Path(path), depth))
    }

    fn relative_path(
        &mut self,
        steps: &mut Vec<LocationStep>,
        depth: &mut usize,
    ) -> Result<(), SyntaxError> {
        loop {
            let step = self.step(depth)?;
            steps.push(step);
            if !matches!(self.token, XpathToken::Symbol("/" | "//")) {
                return Ok(());
            }
            self.separator(steps)?;
        }
    }

    /// Parses `/` or `//` between two steps.
    fn separator(&mut self, steps: &mut Vec<LocationStep>) -> Result<(), SyntaxError> {
        if self.token == XpathToken::Symbol("//") {
            return self.descend(steps);
        }
        self.advance()
    }

    /// Adds the step for `//`, which stands for `/descendant-or-self::node()/`.
    fn descend(&mut self, steps: &mut Vec<LocationStep>) -> Result<(), SyntaxError> {
        self.advance()?;
        steps.push(self.new_step(Axis::DescendantOrSelf, NodeTest::Node));
        Ok(())
    }

    fn new_step(&mut self, axis: Axis, test: NodeTest) -> LocationStep {
        let number = self.steps;
        self.steps += 1;
        LocationStep { axis, test, predicates: Vec::new(), number }
    }

    fn is_step(&self) -> bool {
        match self.token {
            XpathToken::Name { .. } | XpathToken::Wildcard(_) | XpathToken::Axis(_) => true,
            XpathToken::Function(name) => NodeTest::is_type(name),
            XpathToken::Symbol(symbol) => matches!(symbol, "." | ".." | "@"),
            XpathToken::Literal(_) | XpathToken::Number(_) | XpathToken::End => false,
        }
    }

    fn step(&mut self, depth: &mut usize) -> Result<LocationStep, SyntaxError> {
        let mut axis = Axis::Child;
        if let XpathToken::Symbol(dots @ ("." | "..")) = self.token {
            self.advance()?;
            let axis = if dots == "." { Axis::Itself } else { Axis::Parent };
            return Ok(self.new_step(axis, NodeTest::Node));
        }
        if self.token == XpathToken::Symbol("@") {
            self.advance()?;
            axis = Axis::None;
        } else if let XpathToken::Axis(name) = self.token {
            let named = Axis::named(name);
            axis =
                named.ok_or_else(|| error(self.position, format!("there is no axis {name:?}")))?;
            self.advance()?;
            self.take("::")?;
        }
        let test = self.test()?;
        let mut step = self.new_step(axis, test);
        step.predicates = self.predicates(depth)?;
        Ok(step)
    }

    fn test(&mut self) -> Result<NodeTest, SyntaxError> {
        let position = self.position;
        let test = match self.token {
            XpathToken::Wildcard(None) => NodeTest::Any,
            XpathToken::Wildcard(Some(prefix)) => match self.module(position, prefix)? {
                Some(module) => NodeTest::AnyOf(module),
                None => NodeTest::Nothing,
            },
            XpathToken::Name { prefix: Some(prefix), local } => {
                match self.module(position, prefix)? {
                    Some(module) => NodeTest::Name(module, local.into()),
                    None => NodeTest::Nothing,
                }
            }
            XpathToken::Name { prefix: None, local } => match self.names.unprefixed {
                Unprefixed::Of(module) => NodeTest::Name(module, local.into()),
                Unprefixed::OfAny => NodeTest::NameOfAny(local.into()),
            },
            XpathToken::Function(name) if NodeTest::is_type(name) => return self.type_test(name),
            XpathToken::Function(_)
            | XpathToken::Axis(_)
            | XpathToken::Symbol(_)
            | XpathToken::Literal(_)
            | XpathToken::Number(_)
            | XpathToken::End => return Err(self.expected("a step")),
        };
        self.advance()?;
        Ok(test)
    }

    /// Parses a test for a node type, for example `node()`.
    fn type_test(&mut self, name: &str) -> Result<NodeTest, SyntaxError> {
        self.advance()?;
        self.take("(")?;
        if name == "processing-instruction" && matches!(self.token, XpathToken::Literal(_)) {
            self.advance()?;
        }
        self.take(")")?;
        Ok(match name {
            "node" => NodeTest::Node,
            "text" => NodeTest::Text,
            _ => NodeTest::Nothing,
        })
    }

    fn predicates(&mut self, depth: &mut usize) -> Result<Vec<Predicate>, SyntaxError> {
        let mut predicates = Vec::new();
        while self.token == XpathToken::Symbol("[") {
            self.advance()?;
            let (expr, inner) = self.expr(0)?;
            self.take("]")?;
            *depth = (*depth).max(inner + 1);
            predicates.push(Predicate::new(expr));
        }
        Ok(predicates)
    }

    fn primary(&mut self) -> Result<ParsedExpr, SyntaxError> {
        let expr = match self.token {
            XpathToken::Literal(text) => Expr::Literal(self.literal(text)),
            XpathToken::Number(number) => Expr::Number(number),
            XpathToken::Symbol("(") => {
                self.advance()?;
                let inner = self.expr(0)?;
                self.take(")")?;
                return Ok(inner);
            }
            XpathToken::Function(name) => return self.call(name),
            XpathToken::Symbol(_)
            | XpathToken::Name { .. }
            | XpathToken::Wildcard(_)
            | XpathToken::Axis(_)
            | XpathToken::End => return Err(self.expected("an expression")),
        };
        self.advance()?;
        Ok((expr, 1))
    }

    fn literal(&self, text: &str) -> Literal {
        let with_modules = crate::yang::types::rename_prefixes(text, |prefix| {
            let module = self.names.prefixes.module(self.schema, prefix)??;
            Some(self.schema.module(module).name.to_string())
        });
        let with_modules = (with_modules != text).then(|| with_modules.into());
        Literal { text: text.into(), with_modules }
    }

    fn call(&mut self, name: &str) -> Result<ParsedExpr, SyntaxError> {
        let position = self.position;
        let Some((function, signature)) = Function::named(name) else {
            return Err(error(position, format!("there is no function {name:?}")));
        };
        self.advance()?;
        self.take("(")?;
        let (mut arguments, mut depth) = (Vec::new(), 0);
        while self.token != XpathToken::Symbol(")") {
            if !arguments.is_empty() {
                self.take(",")?;
            }
            let at = self.position;
            let (argument, inner) = self.expr(0)?;
            if signature.takes_nodes && arguments.is_empty() && !is_nodes(&argument) {
                return Err(error(
                    at,
                    format!("the first argument of {name}() must be a node-set"),
                ));
            }
            depth = depth.max(inner);
            arguments.push(argument);
        }
        self.advance()?;
        if !(signature.least..=signature.most).contains(&arguments.len()) {
            return Err(error(
                position,
                format!("{name}() does not take {} arguments", arguments.len()),
            ));
        }
        if signature.uses_context && arguments.is_empty() {
            let step = self.new_step(Axis::Itself, NodeTest::Node);
            arguments.push(Expr::Path(LocationPath { start: Start::Context, steps: vec![step] }));
        }
        if let (Function::ReMatch, Some(Expr::Literal(pattern))) = (function, arguments.get(1))
            && !self.is_pattern(&pattern.text)
        {
            return Err(error(
                position,
                crate::yang::xpath::EvaluationError::Pattern(pattern.text.to_string()).to_string(),
            ));
        }
        self.check_depth(depth + 1)?;
        Ok((Expr::Call(function, arguments), depth + 1))
    }

    /// Returns whether `re-match()` supports a pattern. That of a filter is only compiled in the
    /// evaluation, where steps are counted.
    fn is_pattern(&self, pattern: &str) -> bool {
        match self.names.unprefixed {
            Unprefixed::Of(_) => xsd_regex::translate(pattern).is_some(),
            Unprefixed::OfAny => filter_patterns::translated(pattern).is_some(),
        }
    }

    /// Returns the module that a prefix means, or `None` if no module has its namespace.
    fn module(&self, position: usize, prefix: &str) -> Result<Option<ModuleId>, SyntaxError> {
        self.names.prefixes.module(self.schema, prefix).ok_or_else(|| SyntaxError {
            undeclared: Some(prefix.to_owned()),
            ..error(position, format!("prefix {prefix:?} is not declared"))
        })
    }

    fn advance(&mut self) -> Result<(), SyntaxError> {
        (self.position, self.token) = self.lexer.next()?;
        Ok(())
    }

    fn take(&mut self, symbol: &'static str) -> Result<(), SyntaxError> {
        if self.token != XpathToken::Symbol(symbol) {
            return Err(self.expected(&format!("{symbol:?}")));
        }
        self.advance()
    }

    fn expected(&self, what: &str) -> SyntaxError {
        error(self.position, format!("{what} is expected"))
    }

    fn check_depth(&self, depth: usize) -> Result<(), SyntaxError> {
        if depth <= XPATH_DEPTH_MAX {
            return Ok(());
        }
        Err(error(self.position, format!("there are more than {XPATH_DEPTH_MAX} levels")))
    }
}

impl NodeTest {
    /// Returns whether this is the name of a node type.
    fn is_type(name: &str) -> bool {
        matches!(name, "node" | "text" | "comment" | "processing-instruction")
    }
}

fn is_nodes(expr: &Expr) -> bool {
    expr.value_type() == ValueType::Nodes
}

fn with(mut parts: Vec<Expr>, part: Expr) -> Vec<Expr> {
    parts.push(part);
    parts
}

fn error(position: usize, message: String) -> SyntaxError {
    SyntaxError { position, message, undeclared: None }
}
