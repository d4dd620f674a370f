//! Joins two parts of the same tree.

use crate::base::steps::{Steps, Stopped};
use crate::yang::tree::{Child, Container};

/// The number of computing steps to insert an entry.
const STEPS_PER_ENTRY: u64 = 16;

impl Container {
    /// Returns the children that either part has. The recursion is at most as deep as the schema.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn union(
        own: Option<Self>,
        other: Option<Self>,
        steps: &Steps<'_>,
    ) -> Result<Option<Self>, Stopped> {
        let (mut own, other) = match (own, other) {
            (Some(own), Some(other)) => (own, other),
            (own, other) => return Ok(own.or(other)),
        };
        for (id, child) in other.iter() {
            steps.take(1)?;
            if let Some(joined) = Child::union(own.remove(id), Some(child.to_owned()), steps)? {
                own.set(id, joined);
            }
        }
        Ok(Some(own))
    }
}

impl Child {
    /// Joins two parts of one child. Entries that only `other` has come last.
    pub(crate) fn union(
        own: Option<Self>,
        other: Option<Self>,
        steps: &Steps<'_>,
    ) -> Result<Option<Self>, Stopped> {
        Ok(match (own, other) {
            (Some(Self::Container(own)), Some(Self::Container(other))) => {
                Container::union(Some(own), Some(other), steps)?.map(Self::Container)
            }
            (Some(Self::List(mut own)), Some(Self::List(other))) => {
                for (key, entry) in other.iter() {
                    let joined =
                        Container::union(own.get(key).cloned(), Some(entry.clone()), steps)?;
                    steps.take(STEPS_PER_ENTRY)?;
                    own.insert(key.clone(), joined.unwrap_or_default());
                }
                Some(Self::List(own))
            }
            (Some(Self::LeafList(mut own)), Some(Self::LeafList(other))) => {
                for (key, value) in other.iter() {
                    steps.take(STEPS_PER_ENTRY)?;
                    own.insert(key.clone(), value.clone());
                }
                Some(Self::LeafList(own))
            }
            (own, other) => own.or(other),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{Container, STEPS_PER_ENTRY, Steps};
    use crate::datastore::apply::tree_of;
    use crate::datastore::testing::{edit, schema};
    use crate::yang::tree::Seed;

    #[test]
    fn each_entry_takes_steps_and_keeps_its_place() {
        let root = |text| Some(tree_of(&schema(), Seed(1), &edit(text)).unwrap().root);
        for [own, other, both] in [
            ["c{ ul=b ul=a }", "c{ ul=b ul=c }", "c{ ul=b ul=a ul=c }"],
            ["c{ x=1 u[b] u[a] }", "c{ u[b]{ v=1 } u[c] }", "c{ x=1 u[b]{ v=1 } u[a] u[c] }"],
        ] {
            let union = |steps| Container::union(root(own), root(other), &Steps::only(steps));
            assert_eq!(union(u64::MAX), Ok(root(both)));
            assert!(union(2 * STEPS_PER_ENTRY).is_err());
        }
    }
}
