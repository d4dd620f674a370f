//! Joins two parts of the same tree.

use super::{Child, ChildRef, Container};

impl Container {
    /// Returns the children that this container or `other` has. The recursion is at most as deep as the
    /// schema.
    pub(crate) fn union(mut self, other: &Container) -> Container {
        for (id, child) in other.iter() {
            let joined =
                self.get(id).map_or_else(|| child.to_owned(), |own| own.to_owned().union(child));
            self.set(id, joined);
        }
        self
    }
}

impl Child {
    /// Does the same for two parts of the same child. Entries that only `other` has come last.
    pub(crate) fn union(self, other: ChildRef<'_>) -> Child {
        match (self, other) {
            (Child::Container(own), ChildRef::Container(other)) => {
                Child::Container(own.union(other))
            }
            (Child::List(mut own), ChildRef::List(other)) => {
                for (key, entry) in other.iter() {
                    let joined = own.get(key).cloned().unwrap_or_default().union(entry);
                    own.insert(key.clone(), joined);
                }
                Child::List(own)
            }
            (Child::LeafList(mut own), ChildRef::LeafList(other)) => {
                other.iter().for_each(|(key, value)| own.insert(key.clone(), value.clone()));
                Child::LeafList(own)
            }
            (own, _) => own,
        }
    }
}
