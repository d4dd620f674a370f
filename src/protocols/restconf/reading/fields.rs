//! Parses the parameter `fields` (RFC 8040, 4.8.3).

use crate::restconf::uri::{ChildNameError, child_named};
use quorate_model::yang::schema::{NodeId, Schema};

/// A node that `fields` names.
#[derive(Debug, Clone)]
pub(in crate::restconf) struct Field {
    pub(in crate::restconf) node: NodeId,
    /// The wanted children. If there are none, the whole node is wanted.
    pub(in crate::restconf) children: Vec<Field>,
}

/// The reason why a value of `fields` is not valid.
#[derive(Debug, thiserror::Error)]
pub(in crate::restconf) enum FieldsError {
    #[error(transparent)]
    Name(#[from] ChildNameError),
    #[error("a parenthesis is not closed")]
    UnclosedParenthesis,
    #[error("{0} is not expected")]
    TrailingText(String),
}

/// Parses the fields below `parent`. `None` is the datastore.
pub(in crate::restconf) fn parse_fields(
    schema: &Schema,
    parent: Option<NodeId>,
    text: &str,
) -> Result<Vec<Field>, FieldsError> {
    let mut parser = FieldsParser { schema, rest: text };
    let fields = parser.siblings(parent)?;
    if !parser.rest.is_empty() {
        return Err(FieldsError::TrailingText(parser.rest.to_owned()));
    }
    Ok(fields)
}

/// A recursive parser. Each level names a child, so the recursion is as deep as the schema.
struct FieldsParser<'a> {
    schema: &'a Schema,
    rest: &'a str,
}

impl FieldsParser<'_> {
    fn siblings(&mut self, parent: Option<NodeId>) -> Result<Vec<Field>, FieldsError> {
        let mut fields = vec![self.field(parent)?];
        // The RFC has only the semicolon.
        while self.skip(';') || self.skip(',') {
            fields.push(self.field(parent)?);
        }
        Ok(fields)
    }

    fn field(&mut self, parent: Option<NodeId>) -> Result<Field, FieldsError> {
        let name_len = self.rest.find(['/', '(', ')', ';', ',']).unwrap_or(self.rest.len());
        let (name, rest) = self.rest.split_at(name_len);
        self.rest = rest;
        let node = child_named(self.schema, parent, name)?;

        let children = if self.skip('/') {
            vec![self.field(Some(node))?]
        } else if self.skip('(') {
            let children = self.siblings(Some(node))?;
            if !self.skip(')') {
                return Err(FieldsError::UnclosedParenthesis);
            }
            children
        } else {
            Vec::new()
        };
        Ok(Field { node, children })
    }

    /// Consumes `delimiter` if it comes next, and returns whether it did.
    fn skip(&mut self, delimiter: char) -> bool {
        let Some(rest) = self.rest.strip_prefix(delimiter) else { return false };
        self.rest = rest;
        true
    }
}
