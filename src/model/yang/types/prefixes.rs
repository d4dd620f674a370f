//! Prefixes in XML values: resolves them when a value is read, and declares them when a value is
//! written.

use super::{PrefixResolver, PrefixSink, ValueError};
use crate::xml::{Scope, Writer};
use crate::yang::schema::{ModuleId, NodeId, Schema, Type};
use crate::yang::tree::Text;

impl PrefixResolver for Scope<'_> {
    fn namespace(&self, prefix: &str) -> Option<&str> {
        Scope::namespace(self, prefix)
    }
}

/// Resolves also the prefixes that a document does not declare.
struct LenientPrefixes<'a> {
    scope: &'a Scope<'a>,
    schema: &'a Schema,
}

impl PrefixResolver for LenientPrefixes<'_> {
    fn namespace(&self, prefix: &str) -> Option<&str> {
        let own =
            || Some(&*self.schema.module(self.schema.module_of_undeclared(prefix)?).namespace);
        self.scope.namespace(prefix).or_else(own)
    }
}

impl Schema {
    /// Returns the implemented module that has this name, or the only one that has this prefix.
    pub(crate) fn module_of_undeclared(&self, prefix: &str) -> Option<ModuleId> {
        self.module_by_name(prefix).or_else(|| {
            let mut found =
                self.modules.iter().filter(|it| it.implemented && *it.prefix == *prefix);
            self.module_by_name(&found.next().filter(|_| found.next().is_none())?.name)
        })
    }

    /// Returns the canonical form of a value in XML. If it is not valid as written, a module's own
    /// prefix needs no declaration, and an identity needs no prefix if only one of its name fits.
    ///
    /// # Errors
    /// The text is not a value of the type.
    pub fn canonical_in_xml(
        &self,
        node: NodeId,
        text: &str,
        scope: &Scope<'_>,
    ) -> Result<Text, ValueError> {
        self.canonical(node, text, scope).or_else(|error| {
            let lenient = LenientPrefixes { scope, schema: self };
            if text.contains(':') {
                return self.canonical(node, text, &lenient);
            }
            let name = crate::xml::trim(text);
            let namesakes = self.identities.iter().filter(|identity| *identity.name == *name);
            let mut values = namesakes.filter_map(|identity| {
                let qualified = format!("{}:{name}", self.module(identity.module).name);
                let value = self.canonical(node, &qualified, &lenient).ok()?;
                matches!(self.type_info(self.value_type(node, &value)?), Type::Identityref(_))
                    .then_some(value)
            });
            values.next().filter(|_| values.next().is_none()).ok_or(error)
        })
    }
}

/// The prefixes that were assigned while a value was written. They must be declared on the element
/// around it. Each namespace has the preferred prefix, unless this prefix is already in use.
#[derive(Debug, Default)]
pub struct Declarations(Vec<AssignedPrefix>);

#[derive(Debug)]
struct AssignedPrefix {
    prefix: String,
    namespace: String,
}

impl Declarations {
    /// Appends ` xmlns:prefix="namespace"` for each assigned prefix.
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        self.declare(&mut Writer::new(out));
    }

    /// Declares each assigned prefix in the start tag that is being written.
    pub fn declare(&self, writer: &mut Writer<'_>) {
        for AssignedPrefix { prefix, namespace } in &self.0 {
            writer.declare(prefix, namespace);
        }
    }
}

impl PrefixSink for Declarations {
    fn prefix(&mut self, namespace: &str, preferred: &str) -> String {
        if let Some(known) = self.0.iter().find(|known| known.namespace == namespace) {
            return known.prefix.clone();
        }
        let taken = |prefix: &str| self.0.iter().any(|known| known.prefix == prefix);
        let numbered = (1u32..).map(|number| format!("{preferred}{number}"));
        let mut wanted = std::iter::once(preferred.to_owned()).chain(numbered);
        let prefix = wanted.find(|prefix| !taken(prefix)).unwrap_or_default();
        let namespace = namespace.to_owned();
        self.0.push(AssignedPrefix { prefix: prefix.clone(), namespace });
        prefix
    }
}
