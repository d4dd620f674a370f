//! The namespace declarations in scope at one place of a document (Namespaces in XML 1.0).

use super::{XML_NAMESPACE, XMLNS_NAMESPACE};
use std::borrow::Cow;

/// The declarations in scope, outermost first.
///
/// Invariant: `marks` ascends in both fields. `marks[i].len` is the number of declarations before
/// element `marks[i].depth` added its own. Elements without declarations have no mark. `default` is
/// the position of the last declaration with an empty prefix.
#[derive(Debug, Default)]
pub struct Scope<'a> {
    declarations: Vec<NamespaceDeclaration<'a>>,
    marks: Vec<ScopeLevel>,
    /// The position of the default namespace's declaration. Most elements have no prefix, so this
    /// look-up must be fast.
    default: Option<usize>,
}

#[derive(Debug)]
struct NamespaceDeclaration<'a> {
    /// Empty for the default namespace.
    prefix: &'a str,
    /// Empty for `xmlns=""`, which removes the default namespace.
    namespace: Cow<'a, str>,
    /// The position of the first declaration in scope with the same namespace.
    first: usize,
}

#[derive(Debug)]
struct ScopeLevel {
    depth: usize,
    len: usize,
}

/// The result of resolving a prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Binding {
    /// No namespace: there is no prefix and no default namespace.
    None,
    /// The prefix `xml`, which needs no declaration.
    Xml,
    /// The declaration at this position.
    Declared(usize),
}

impl<'a> Scope<'a> {
    /// Returns the namespace of `prefix`, if it is declared. The empty prefix stands for the
    /// default namespace.
    pub fn namespace(&self, prefix: &str) -> Option<&str> {
        self.name(self.resolve(prefix)?)
    }

    /// Returns the prefixes in scope with their namespaces, without the default namespace.
    pub(crate) fn prefixes(&self) -> impl Iterator<Item = (&'a str, &str)> {
        let in_force = |(at, declared): &(usize, &NamespaceDeclaration<'a>)| {
            !declared.prefix.is_empty() && self.last(declared.prefix) == Some(*at)
        };
        let declarations = self.declarations.iter().enumerate().filter(in_force);
        declarations.map(|(_, declared)| (declared.prefix, &*declared.namespace))
    }

    /// Returns whether `xmlns=""` is in force, so that elements without a prefix are explicitly in
    /// no namespace.
    pub(super) fn is_default_undeclared(&self) -> bool {
        let default = self.default.and_then(|at| self.declarations.get(at));
        default.is_some_and(|declaration| declaration.namespace.is_empty())
    }

    /// Returns the namespace of a binding that this scope has returned.
    pub(super) fn name(&self, binding: Binding) -> Option<&str> {
        match binding {
            Binding::None => None,
            Binding::Xml => Some(XML_NAMESPACE),
            Binding::Declared(at) => {
                self.declarations.get(at).map(|declaration| &*declaration.namespace)
            }
        }
    }

    /// Returns whether two bindings of one element have the same namespace. Compares positions,
    /// because the texts can be long.
    pub(super) fn is_same(&self, one: Binding, other: Binding) -> bool {
        let first = |binding| match binding {
            Binding::Declared(at) => self.declarations.get(at).map(|declaration| declaration.first),
            Binding::None | Binding::Xml => None,
        };
        one == other || (first(one).is_some() && first(one) == first(other))
    }

    /// Returns the position of the declaration of `prefix` that is in force.
    pub(super) fn find(&self, prefix: &str) -> Option<usize> {
        if prefix.is_empty() { self.default } else { self.last(prefix) }
    }

    fn last(&self, prefix: &str) -> Option<usize> {
        self.declarations.iter().rposition(|declared| declared.prefix == prefix)
    }

    /// Returns the binding of an element's prefix, or `None` if the prefix is not declared.
    pub(super) fn resolve(&self, prefix: &str) -> Option<Binding> {
        match self.find(prefix).and_then(|at| Some((at, self.declarations.get(at)?))) {
            Some((_, declaration)) if declaration.namespace.is_empty() => Some(Binding::None),
            Some((at, _)) => Some(Binding::Declared(at)),
            None if prefix.is_empty() => Some(Binding::None),
            None if prefix == "xml" => Some(Binding::Xml),
            None => None,
        }
    }

    /// Returns the number of declarations in scope.
    pub(super) fn len(&self) -> usize {
        self.declarations.len()
    }

    /// Returns prefix and namespace of the declaration at a position.
    pub(super) fn declaration(&self, at: usize) -> Option<(&'a str, &str)> {
        self.declarations.get(at).map(|declared| (declared.prefix, &*declared.namespace))
    }

    /// Returns the position of the first declaration of the innermost element, which is at `depth`.
    pub(super) fn own(&self, depth: usize) -> usize {
        match self.marks.last() {
            Some(mark) if mark.depth == depth => mark.len,
            Some(_) | None => self.declarations.len(),
        }
    }

    /// Adds a declaration of the element at `depth`. The error is the reason why the declaration is
    /// not allowed.
    pub(super) fn declare(
        &mut self,
        depth: usize,
        prefix: &'a str,
        namespace: Cow<'a, str>,
    ) -> Result<(), &'static str> {
        match (prefix, &*namespace) {
            ("xmlns", _) => return Err("the prefix xmlns cannot be declared"),
            ("xml", XML_NAMESPACE) => {}
            ("xml", _) => return Err("the prefix xml cannot have another namespace"),
            (_, XML_NAMESPACE | XMLNS_NAMESPACE) => {
                return Err("a reserved namespace cannot be declared");
            }
            ("", "") => {}
            (_, "") => return Err("a prefix is declared without a namespace"),
            (_, _) => {}
        }
        let own = self.own(depth);
        if self.declarations.iter().skip(own).any(|declared| declared.prefix == prefix) {
            return Err("an attribute is repeated");
        }
        if own == self.declarations.len() {
            self.marks.push(ScopeLevel { depth, len: own });
        }
        if prefix.is_empty() {
            self.default = Some(self.declarations.len());
        }
        let same = |declared: &NamespaceDeclaration<'_>| declared.namespace == namespace;
        let first = self.declarations.iter().position(same).unwrap_or(self.declarations.len());
        self.declarations.push(NamespaceDeclaration { prefix, namespace, first });
        Ok(())
    }

    /// Removes the declarations of the innermost element, which is at `depth`.
    pub(super) fn leave(&mut self, depth: usize) {
        if let Some(mark) = self.marks.pop_if(|mark| mark.depth == depth) {
            self.declarations.truncate(mark.len);
            self.default = self.last("");
        }
    }
}
