//! Running as the cluster has it: the shared data, and the node-local data of each member (PROTOCOL D2).

use super::layout::{DataClass, Layout, LayoutPaths};
use crate::base::ids::{Digest, Incarnation};
use crate::base::limits::EVALUATION_STEPS_AT_ONCE;
use crate::base::steps::Steps;
use crate::yang::schema::Schema;
use crate::yang::tree::{Container, Tree, apply_encoded, diff_within, encode_difference};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The configuration of all members. Cloning it copies two pointers.
///
/// Invariant: `shared` has only shared data, and each part only node-local data.
#[derive(Debug, Clone, Default)]
pub struct Running {
    pub shared: Tree,
    /// `None` if everything is shared.
    local: Option<Arc<LocalParts>>,
}

#[derive(Debug, Clone)]
struct LocalParts {
    layout: Arc<Layout>,
    /// By the name of their member, so that they outlast its replacement.
    parts: BTreeMap<SmolStr, LocalPart>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct LocalPart {
    root: Container,
    /// The member for which the view is known to be valid. Changes of others keep it valid only as long
    /// as this one is a member.
    valid_for: Option<Incarnation>,
}

/// The difference between the node-local data of two revisions, in the form for the disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalDifference {
    /// `None` if it is the same.
    layout: Option<LayoutPaths>,
    changed: Vec<ChangedPart>,
    gone: Vec<SmolStr>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ChangedPart {
    member: SmolStr,
    valid_for: Option<Incarnation>,
    #[serde(with = "serde_bytes")]
    diff: Vec<u8>,
}

/// The names and incarnations of the members.
pub type MemberNames = Vec<(SmolStr, Incarnation)>;

/// The members that get the node-local data of a changed view (PROTOCOL D3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalOwner {
    /// Only the member that has the view.
    Member,
    /// All members. This plants a bug for the simulator.
    Everybody,
}

/// States whether a digest covers the names to which node-local data belong (PROTOCOL D7).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OwnerNames {
    Covered,
    /// This plants a bug for the simulator.
    Omitted,
}

impl From<Tree> for Running {
    fn from(shared: Tree) -> Self {
        Self { shared, local: None }
    }
}

impl PartialEq for Running {
    fn eq(&self, other: &Self) -> bool {
        self.shared == other.shared && self.has_layout_of(other) && self.parts().eq(other.parts())
    }
}

impl Running {
    /// Returns the configuration that consists of these views. The shared data are those of `first`. No
    /// view is known to be valid.
    pub fn from_views(layout: Layout, first: &Tree, views: &[(SmolStr, Tree)]) -> Self {
        if layout.paths().is_empty() {
            return first.clone().into();
        }
        let part = |view: &Tree, class| {
            layout.part(view.root.as_ref(), class, Container::default().as_ref())
        };
        let local = |(name, view): &(SmolStr, Tree)| {
            (name.clone(), LocalPart { root: part(view, DataClass::Local), valid_for: None })
        };
        let shared = Tree { root: part(first, DataClass::Shared), seed: first.seed };
        let parts = views.iter().map(local).collect();
        Self { shared, local: Some(Arc::new(LocalParts { layout: Arc::new(layout), parts })) }
    }

    /// Returns the layout, unless everything is shared.
    pub fn layout(&self) -> Option<&Layout> {
        self.local.as_ref().map(|local| &*local.layout)
    }

    /// Returns the paths of the layout.
    pub fn layout_paths(&self) -> LayoutPaths {
        self.layout().map(|layout| layout.paths().clone()).unwrap_or_default()
    }

    /// Returns whether both have the same layout.
    pub fn has_layout_of(&self, other: &Self) -> bool {
        match (self.layout(), other.layout()) {
            (Some(one), Some(other)) => std::ptr::eq(one, other) || one.paths() == other.paths(),
            (one, other) => one.is_none() && other.is_none(),
        }
    }

    /// Returns the names to which node-local data belong. They need not be those of members.
    pub fn owners(&self) -> impl Iterator<Item = &SmolStr> {
        self.parts().map(|(name, _)| name)
    }

    /// Returns the node-local data of a member.
    pub fn local_root(&self, member: &str) -> Container {
        let own = self.parts().find(|(name, _)| *name == member);
        own.map(|(_, part)| part.root.clone()).unwrap_or_default()
    }

    fn parts(&self) -> impl Iterator<Item = (&SmolStr, &LocalPart)> {
        self.local.iter().flat_map(|local| &local.parts)
    }

    fn part(&self, member: &str) -> Option<&LocalPart> {
        self.local.as_ref()?.parts.get(member)
    }

    fn parts_mut(&mut self) -> Option<&mut BTreeMap<SmolStr, LocalPart>> {
        self.local.as_mut().map(|local| &mut Arc::make_mut(local).parts)
    }

    /// Returns the node-local data of a member.
    pub fn local(&self, member: &str) -> Tree {
        let root = self.part(member).map(|part| part.root.clone()).unwrap_or_default();
        Tree { root, seed: self.shared.seed }
    }

    /// Returns running as a member and its clients see it.
    pub fn view(&self, member: &str) -> Tree {
        let Some(layout) = self.layout() else { return self.shared.clone() };
        Tree {
            root: layout.join(self.shared.root.as_ref(), self.local(member).root.as_ref()),
            seed: self.shared.seed,
        }
    }

    /// Returns the configuration in which a member has this view.
    pub fn with_view(&self, member: &str, view: Tree, owner: LocalOwner) -> Self {
        let Some(layout) = self.layout() else { return view.into() };
        let part = |class, earlier: &Tree| Tree {
            root: layout.part(view.root.as_ref(), class, earlier.root.as_ref()),
            seed: view.seed,
        };
        let mut changed = self.with_local(member, &part(DataClass::Local, &self.local(member)));
        changed.shared = part(DataClass::Shared, &self.shared);
        if owner == LocalOwner::Everybody {
            changed =
                self.owners().fold(changed, |all, other| all.with_local(other, &all.local(member)));
        }
        changed
    }

    /// Returns the configuration after an encoded change of the view of a member.
    ///
    /// # Errors
    /// The text says why the change does not fit these data.
    pub fn changed(
        &self,
        member: &str,
        change: &[u8],
        schema: &Schema,
        owner: LocalOwner,
    ) -> Result<Self, String> {
        let view =
            apply_encoded(change, schema, &self.view(member)).map_err(|error| error.to_string())?;
        Ok(self.with_view(member, view, owner))
    }

    /// Returns the configuration in which a member has these node-local data.
    pub fn with_local(&self, member: &str, local: &Tree) -> Self {
        let mut changed = self.clone();
        if !self.local(member).root.known_equal(&local.root)
            && let Some(parts) = changed.parts_mut()
        {
            parts.entry(member.into()).or_default().root = local.root.clone();
        }
        changed
    }

    /// Returns whether the view of a member is known to be valid.
    pub fn is_valid_for(&self, member: &str, incarnation: Option<Incarnation>) -> bool {
        self.local.is_none()
            || incarnation.is_some()
                && self.part(member).is_some_and(|it| it.valid_for == incarnation)
    }

    /// Returns the names that have a view, first those of members with a valid one. If everything
    /// is shared, there is one view without a name.
    pub fn view_names(&self, members: &MemberNames) -> Vec<SmolStr> {
        let all = members.iter().map(|(name, _)| name).chain(self.owners());
        let all: BTreeSet<_> = all.filter(|_| self.local.is_some()).cloned().collect();
        let mut names: Vec<_> = all.into_iter().collect();
        names.sort_by_key(|name| {
            !members.iter().any(|(it, id)| it == name && self.is_valid_for(it, Some(*id)))
        });
        names.extend(names.is_empty().then(SmolStr::default));
        names
    }

    /// Records that the view of a member is valid.
    pub fn set_valid(&mut self, member: &str, incarnation: Incarnation) {
        if !self.is_valid_for(member, Some(incarnation))
            && let Some(parts) = self.parts_mut()
        {
            parts.entry(member.into()).or_default().valid_for = Some(incarnation);
        }
    }

    /// Removes the node-local data of a name, and returns whether it had any.
    pub fn forget(&mut self, member: &str) -> bool {
        self.part(member).is_some()
            && self.parts_mut().is_some_and(|parts| parts.remove(member).is_some())
    }

    /// Gives the node-local data of a member to its new name, unless that has its own.
    pub fn rename(&mut self, old: &str, new: &str) {
        if let Some(parts) = self.parts_mut() {
            match parts.get_mut(new).filter(|own| !own.root.is_empty()) {
                Some(own) => own.valid_for = None,
                None => {
                    parts.remove(new);
                    let moved = parts.remove(old);
                    parts.extend(moved.map(|part| (new.into(), part)));
                }
            }
            parts.get_mut(old).into_iter().for_each(|left| left.valid_for = None);
        }
    }

    /// Returns the same views under another layout (PROTOCOL D6). Removed members count too, unless
    /// they have no node-local data.
    ///
    /// # Errors
    /// The text names two members that differ in data that would be shared.
    pub fn with_layout(
        &self,
        schema: &Schema,
        layout: Layout,
        members: &MemberNames,
    ) -> Result<Self, String> {
        let shared_of = |name: &str| {
            let view = self.view(name);
            Tree {
                root: layout.part(view.root.as_ref(), DataClass::Shared, self.shared.root.as_ref()),
                ..view
            }
        };
        let mut groups: BTreeMap<Digest, Vec<&str>> = BTreeMap::new();
        let with_data =
            self.parts().filter(|(_, part)| !part.root.is_empty()).map(|(name, _)| name);
        for name in members.iter().map(|(name, _)| name).chain(with_data).collect::<BTreeSet<_>>() {
            groups.entry(shared_of(name).digest(schema)).or_default().push(name);
        }
        let mut groups: Vec<Vec<&str>> = groups.into_values().collect();
        groups.sort_by_key(|names| (std::cmp::Reverse(names.len()), names.clone()));
        let first = groups.first().and_then(|names| names.first()).copied().unwrap_or_default();
        if let Some(other) = groups.get(1).and_then(|names| names.first()) {
            let steps = Steps::only(EVALUATION_STEPS_AT_ONCE);
            let roots =
                diff_within(&shared_of(first), &shared_of(other), &steps).map(|it| it.roots(1));
            let node = roots.ok().and_then(|roots| Some(roots.first()?.0.last()?.0));
            let place =
                node.map(|node| format!(" at {}", schema.path_names(node))).unwrap_or_default();
            let differing: Vec<&str> = groups.iter().skip(1).flatten().copied().collect();
            return Err(format!(
                "the data of {} differ from those of {first}{place}, so they cannot be shared: make them equal first",
                differing.join(", ")
            ));
        }
        let names: BTreeSet<&SmolStr> =
            members.iter().map(|(name, _)| name).chain(self.owners()).collect();
        let views: Vec<_> = names.into_iter().map(|name| (name.clone(), self.view(name))).collect();
        let mut moved = Self::from_views(layout, &self.view(first), &views);
        for (name, incarnation) in
            members.iter().filter(|(name, id)| self.is_valid_for(name, Some(*id)))
        {
            moved.set_valid(name, *incarnation);
        }
        Ok(moved)
    }

    /// Returns H, the digest of the whole configuration (PROTOCOL F35, D7).
    pub fn digest(&self, schema: &Schema) -> Digest {
        self.digest_with(schema, OwnerNames::Covered)
    }

    /// Returns the digest of the whole configuration, with or without the names of members.
    pub fn digest_with(&self, schema: &Schema, names: OwnerNames) -> Digest {
        // It is faster than sha2 on processors without instructions for SHA-256.
        let mut hash = ring::digest::Context::new(&ring::digest::SHA256);
        hash.update(b"quorate-root");
        hash.update(&self.shared.digest(schema).0);
        for (name, part) in self.parts().filter(|(_, part)| !part.root.is_empty()) {
            if names == OwnerNames::Covered {
                hash.update(&u64::try_from(name.len()).unwrap_or(u64::MAX).to_le_bytes());
                hash.update(name.as_bytes());
            }
            hash.update(&Tree { root: part.root.clone(), seed: self.shared.seed }.digest(schema).0);
        }

        let mut digest = Digest([0; 32]);
        digest.0.copy_from_slice(hash.finish().as_ref());
        digest
    }

    /// Returns the digests of the parts that have data, and differ in `other`. The shared data are one
    /// part, and so are the node-local data of each member.
    pub fn digests_differing_from(&self, other: &Self, schema: &Schema) -> Vec<Digest> {
        let local = self.owners().map(|name| [self.local(name), other.local(name)]);
        local
            .chain([[self.shared.clone(), other.shared.clone()]])
            .filter(|[own, other]| !own.root.is_empty() && !own.root.same(&other.root))
            .map(|parts| parts.map(|part| part.digest(schema)))
            .filter_map(|[own, other]| (own != other).then_some(own))
            .collect()
    }

    /// Returns about how many bytes of memory this holds that `other` does not hold, or any number
    /// above `limit`.
    pub fn bytes_not_shared_with(&self, other: &Self, limit: usize) -> usize {
        let local = self
            .owners()
            .map(|name| self.local(name).bytes_not_shared_with(&other.local(name), limit));
        self.shared.bytes_not_shared_with(&other.shared, limit) + local.sum::<usize>()
    }

    /// Returns how the node-local data of `other` differ from these.
    pub fn local_difference(&self, other: &Self, schema: &Schema) -> LocalDifference {
        let is_changed = |(name, part): &(&SmolStr, &LocalPart)| {
            self.part(name)
                .is_none_or(|it| it.valid_for != part.valid_for || !it.root.known_equal(&part.root))
        };
        let encode = |(name, part): (&SmolStr, &LocalPart)| {
            let diff = encode_difference(&self.local(name), &other.local(name), schema);
            ChangedPart { member: name.clone(), valid_for: part.valid_for, diff }
        };
        LocalDifference {
            layout: (!self.has_layout_of(other)).then(|| other.layout_paths()),
            changed: other.parts().filter(is_changed).map(encode).collect(),
            gone: self.owners().filter(|name| other.part(name).is_none()).cloned().collect(),
        }
    }

    /// Returns the configuration with other shared data, and node-local data that differ from these.
    ///
    /// # Errors
    /// The text says what does not fit these data or these YANG modules.
    pub fn with_difference(
        &self,
        shared: Tree,
        change: &LocalDifference,
        schema: &Schema,
    ) -> Result<Self, String> {
        let mut next = Self { shared, local: self.local.clone() };
        if let Some(paths) = &change.layout {
            let layout = Arc::new(Layout::read(schema, paths)?);
            let parts = self.local.as_ref().map(|it| it.parts.clone()).unwrap_or_default();
            next.local = (!paths.is_empty()).then(|| Arc::new(LocalParts { layout, parts }));
        }
        for ChangedPart { member, valid_for, diff } in &change.changed {
            let root = apply_encoded(diff, schema, &self.local(member))
                .map_err(|error| error.to_string())?
                .root;
            let parts = next.parts_mut().ok_or("there are node-local data without a layout")?;
            parts.insert(member.clone(), LocalPart { root, valid_for: *valid_for });
        }
        for member in &change.gone {
            next.forget(member);
        }
        Ok(next)
    }
}

impl LocalDifference {
    /// Returns the node-local data of a configuration as a whole.
    pub fn from_running(running: &Running, schema: &Schema) -> Self {
        Running::from(Tree::empty(running.shared.seed)).local_difference(running, schema)
    }

    /// Returns the configuration that has `shared`, and the node-local data from `from_running`.
    ///
    /// # Errors
    /// The text says what does not fit these YANG modules.
    pub fn join_with_shared(&self, shared: Tree, schema: &Schema) -> Result<Running, String> {
        Running::from(Tree::empty(shared.seed)).with_difference(shared, self, schema)
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns about how many bytes this takes on the disk.
    pub fn bytes(&self) -> usize {
        self.changed.iter().map(|part| part.diff.len() + part.member.len()).sum()
    }
}

#[cfg(test)]
mod tests;
