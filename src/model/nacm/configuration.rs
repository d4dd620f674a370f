//! The container `/nacm`: reads it, and creates the content that the agent itself adds.

use crate::base::identity::{ADMINISTRATOR_MARK, EXTERNAL_MARK, Identity};
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::{ACCESS_CONTROL, NodeId, OrderedBy, Schema};
use crate::yang::tree::{
    Child, Container, ContainerRef, Entries, InsertPosition, ListRef, Seed, Text, Tree,
};
use std::collections::BTreeSet;

/// The name of the first group, and of its rule-list.
const ADMIN: &str = "admin";
/// While a rule-list with this name exists, only recovery sessions are served.
pub const NEEDS_REPAIR: &str = "quorate-needs-repair";

/// `/nacm`, or a container or list entry in it. Children are found by their names. A node that does
/// not exist has only default values.
#[derive(Clone, Copy)]
pub struct Nacm<'a> {
    pub(super) schema: &'a Schema,
    node: NodeId,
    pub(super) content: Option<ContainerRef<'a>>,
}

/// Returns the schema node of `/nacm`, if the schema has it.
pub fn nacm_node(schema: &Schema) -> Option<NodeId> {
    schema.child_in_module(None, ACCESS_CONTROL, "nacm").found()
}

/// Returns `tree` with the `/nacm` of `other`, or without `/nacm` if `other` has none.
pub fn with_rules_of(schema: &Schema, tree: &Tree, other: &Tree) -> Tree {
    let mut tree = tree.clone();
    match Nacm::from_tree(schema, other) {
        Some(Nacm { node, content: Some(content), .. }) => {
            tree.root.set(node, Child::Container(content.to_owned()));
        }
        Some(Nacm { node, content: None, .. }) => drop(tree.root.remove(node)),
        None => {}
    }
    tree
}

/// Returns `tree` without `/nacm`.
pub fn without_rules(schema: &Schema, tree: &Tree) -> Tree {
    with_rules_of(schema, tree, &Tree::empty(tree.seed))
}

/// Returns whether `tree` contains `/nacm`.
pub fn has_rules(schema: &Schema, tree: &Tree) -> bool {
    Nacm::from_tree(schema, tree).is_some_and(|nacm| nacm.content.is_some())
}

/// Returns `/nacm` of `after`, if it may differ from that of `before`.
pub fn changed_rules<'a>(schema: &'a Schema, before: &Tree, after: &'a Tree) -> Option<Nacm<'a>> {
    let after = Nacm::from_tree(schema, after)?;
    (!after.is_same(before.root.container(after.node))).then_some(after)
}

impl<'a> Nacm<'a> {
    /// Returns `/nacm` of a configuration, or `None` if the schema has no access control.
    pub fn from_tree(schema: &'a Schema, tree: &'a Tree) -> Option<Self> {
        let node = nacm_node(schema)?;
        Some(Self { schema, node, content: tree.root.container(node) })
    }

    /// Returns whether a quick check shows that this is the content.
    pub(super) fn is_same(self, other: Option<ContainerRef<'_>>) -> bool {
        match (self.content, other) {
            (Some(own), Some(other)) => own.known_equal(other),
            (own, other) => own.is_none() && other.is_none(),
        }
    }

    pub(super) fn child(self, name: &str) -> Option<NodeId> {
        // There are few children, so this is faster than the index of all names.
        let parent = self.schema.node(self.node);
        parent.children.iter().copied().find(|child| {
            let child = self.schema.node(*child);
            *child.name == *name && child.module == parent.module
        })
    }

    /// Returns the value of a leaf, or its default value.
    pub(super) fn leaf(self, name: &str) -> Option<&'a str> {
        let leaf = self.child(name)?;
        let stored = self.content.and_then(|content| content.leaf(leaf));
        stored.or_else(|| self.schema.node(leaf).defaults().first().map(|default| &**default))
    }

    fn container(self, name: &str) -> Option<Self> {
        let node = self.child(name)?;
        Some(Self { node, content: self.content.and_then(|it| it.container(node)), ..self })
    }

    fn list(self, name: &str) -> Option<(NodeId, ListRef<'a>)> {
        let node = self.child(name)?;
        Some((node, self.content?.list(node)?))
    }

    pub(super) fn entries(self, name: &str) -> impl Iterator<Item = Self> + use<'a> {
        self.list(name).into_iter().flat_map(move |(node, list)| {
            list.iter().map(move |(_, entry)| Self { node, content: Some(entry), ..self })
        })
    }

    /// Returns whether the leaf-list with this name has the value.
    fn lists(self, name: &str, value: &str) -> bool {
        self.child(name).zip(self.content).is_some_and(|(node, content)| {
            let key = self.schema.leaf_list_key(node, value);
            content.leaf_list(node).is_some_and(|list| list.get(&key).is_some())
        })
    }

    pub(super) fn values(self, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        let list = self.child(name).and_then(|node| self.content?.leaf_list(node));
        list.into_iter().flat_map(|list| list.iter().map(|(_, value)| value))
    }

    /// Returns the groups that have users, with `*` if there is one. Returns `None` if a transport can
    /// put users into any group.
    pub(super) fn groups_with_users(
        self,
        steps: &Steps<'_>,
    ) -> Result<Option<BTreeSet<&'a str>>, Stopped> {
        if self.leaf("enable-external-groups") != Some("false") {
            return Ok(None);
        }
        let groups = || self.container("groups").into_iter().flat_map(|it| it.entries("group"));
        groups().try_for_each(|_| steps.take(1))?;
        let used = groups().filter(|group| group.values("user-name").next().is_some());
        Ok(Some(used.filter_map(|group| group.leaf("name")).flat_map(|name| [name, "*"]).collect()))
    }

    /// Returns the groups that the rule-lists name.
    pub fn groups_with_rules(self) -> BTreeSet<&'a str> {
        self.entries("rule-list").flat_map(|list| list.values("group")).collect()
    }

    /// Returns the users that the groups list.
    pub fn listed_users(self) -> BTreeSet<&'a str> {
        let groups = self.container("groups").into_iter().flat_map(|all| all.entries("group"));
        groups.flat_map(|group| group.values("user-name")).collect()
    }

    /// Returns the value of `enable-nacm`.
    pub(crate) fn is_enabled(self) -> bool {
        self.leaf("enable-nacm") != Some("false")
    }

    /// Returns whether rules were lost, and no administrator has repaired that yet.
    pub fn needs_repair(self) -> bool {
        self.list("rule-list").is_some_and(|(node, lists)| {
            lists.get(&self.schema.list_key(node, &[Text::new_static(NEEDS_REPAIR)])).is_some()
        })
    }

    /// Returns whether there is a rule-list.
    pub fn has_rule_lists(self) -> bool {
        self.list("rule-list").is_some()
    }

    /// Returns whether this is an administrator, who may do everything while there is no rule-list.
    pub(super) fn is_open_to(self, identity: &Identity) -> bool {
        !self.has_rule_lists() && identity.groups.iter().any(|group| group == ADMINISTRATOR_MARK)
    }

    /// Returns whether the user is in the group `admin`, by `/nacm` or by its transport.
    pub fn has_in_admin_group(self, identity: &Identity) -> bool {
        let is_external = identity.groups.iter().any(|group| group == ADMIN);
        if is_external && self.leaf("enable-external-groups") != Some("false") {
            return true;
        }

        let groups = self.container("groups").and_then(|groups| groups.list("group"));
        groups.is_some_and(|(node, groups)| {
            let content = groups.get(&self.schema.list_key(node, &[Text::new_static(ADMIN)]));
            Self { node, content, ..self }.lists("user-name", &identity.user)
        })
    }

    /// Returns the number of all rules and rule-lists.
    pub fn rule_count(self) -> usize {
        let rules = |list: Self| list.list("rule").map_or(0, |(_, rules)| rules.len());
        self.entries("rule-list").map(|list| rules(list).saturating_add(1)).sum()
    }

    /// Returns the names of the groups of a user.
    pub fn group_names(self, identity: &Identity) -> Vec<String> {
        let groups = self.groups_of(identity, &Steps::only(u64::MAX)).unwrap_or_default();
        groups.into_iter().filter(|name| *name != ADMINISTRATOR_MARK).map(str::to_owned).collect()
    }

    fn groups_of<'i>(
        self,
        identity: &'i Identity,
        steps: &Steps<'_>,
    ) -> Result<BTreeSet<&'i str>, Stopped>
    where
        'a: 'i,
    {
        let mut groups = BTreeSet::new();
        if self.leaf("enable-external-groups") != Some("false") {
            let explicit = identity.groups.iter().map(Text::as_str);
            groups.extend(explicit.filter(|name| *name != EXTERNAL_MARK));
        }
        for group in self.container("groups").into_iter().flat_map(|it| it.entries("group")) {
            steps.take(STEPS_PER_NAME)?;
            groups.extend(group.leaf("name").filter(|_| group.lists("user-name", &identity.user)));
        }
        Ok(groups)
    }

    /// Returns the rule-lists that apply to a user. A user without a group has none, not even those
    /// for the group `*` (RFC 8341, 3.4.4, steps 4 to 6).
    pub(super) fn rule_lists_of(
        self,
        identity: &Identity,
        steps: &Steps<'_>,
    ) -> Result<Vec<Self>, Stopped> {
        let mut groups = self.groups_of(identity, steps)?;
        if !groups.is_empty() {
            groups.insert("*");
        }
        let mut lists = Vec::new();
        for list in self.entries("rule-list") {
            for group in &groups {
                steps.take(STEPS_PER_NAME)?;
                if list.lists("group", group) {
                    lists.push(list);
                    break;
                }
            }
        }
        Ok(lists)
    }

    /// Returns the content with another first entry of a list. `leafs` begins with the key.
    fn with_entry(
        self,
        list: &str,
        seed: Seed,
        leafs: &[(&str, &str)],
        complete: impl FnOnce(Nacm<'_>) -> Option<Container>,
    ) -> Option<Container> {
        let (schema, node) = (self.schema, self.child(list)?);
        let order = |node| schema.node(node).elements().map(|elements| elements.order);
        let mut entry = Container::default();
        for (name, value) in leafs {
            let Some(leaf) = (Self { node, ..self }).child(name) else { continue };
            let child = order(leaf).map_or(Child::Leaf(Text::new(value)), |order| {
                let mut values = Entries::new(order, seed);
                values.insert(schema.leaf_list_key(leaf, value), Text::new(value));
                Child::LeafList(values)
            });
            entry.set(leaf, child);
        }
        let entry = complete(Nacm { schema, node, content: Some(entry.as_ref()) })?;
        let key = schema.list_key(node, &[Text::new(leafs.first()?.1)]);
        let mut entries =
            self.list(list).map_or(Entries::new(order(node)?, seed), |(_, it)| it.to_owned());
        match entries.order() {
            OrderedBy::System => entries.insert(key, entry),
            OrderedBy::User => drop(entries.insert_at(key, entry, InsertPosition::First)),
        }
        let mut content = self.content.map(ContainerRef::to_owned).unwrap_or_default();
        content.set(node, Child::List(entries));
        Some(content)
    }
}

/// The number of computing steps to look up a name.
pub(super) const STEPS_PER_NAME: u64 = 4;

/// Returns `tree` with a group `admin` that may do everything, or `None` if the schema has no access
/// control. Each member computes this when it applies a log entry, so the result must never change.
pub fn with_first_rules(schema: &Schema, tree: &Tree) -> Option<Tree> {
    let rule = [("name", "permit-all"), ("action", "permit")];
    let mut tree = with_rule_list(schema, tree, &[("name", ADMIN), ("group", ADMIN)], &rule)?;
    let nacm = Nacm::from_tree(schema, &tree)?;
    let (node, mut content) = (nacm.node, nacm.content?.to_owned());
    if let Some(groups) = nacm.container("groups") {
        let with_admin = groups.with_entry("group", tree.seed, &[("name", ADMIN)], |it| {
            it.content.map(ContainerRef::to_owned)
        })?;
        content.set(groups.node, Child::Container(with_admin));
    }
    tree.root.set(node, Child::Container(content));
    Some(tree)
}

/// Returns `tree` without the rules that have a path in `stored`, and none in `tree`. They would match
/// everything.
fn without_widened_rules(schema: &Schema, tree: &Tree, stored: Nacm<'_>) -> Option<Tree> {
    let nacm = Nacm::from_tree(schema, tree)?;
    let (node, mut lists) = nacm.list("rule-list").map(|(node, lists)| (node, lists.to_owned()))?;
    let key = |of: Nacm<'_>| {
        stored.schema.list_key(of.node, &[of.leaf("name").unwrap_or_default().into()])
    };
    for stored in stored.entries("rule-list") {
        let list = Nacm { schema, node, content: lists.get(&key(stored)).map(Container::as_ref) };
        let Some((node, rules)) = list.list("rule") else { continue };
        let (mut content, mut kept) = (list.content?.to_owned(), rules.to_owned());
        for key in stored.entries("rule").filter(|rule| rule.leaf("path").is_some()).map(key) {
            if (Nacm { schema, node, content: rules.get(&key) }).leaf("path").is_none() {
                kept.remove(&key);
            }
        }
        content.remove(node);
        if !kept.is_empty() {
            content.set(node, Child::List(kept));
        }
        lists.insert(key(stored), content);
    }
    let (mut tree, mut content) = (tree.clone(), nacm.content?.to_owned());
    content.set(node, Child::List(lists));
    tree.root.set(nacm.node, Child::Container(content));
    Some(tree)
}

/// Returns `tree` without the rules that have lost their paths, if all of these are permit rules, and if they explain
/// all `mismatches` in `/nacm`. Nobody gains a right then.
pub fn without_lost_permits(
    schema: &Schema,
    tree: &Tree,
    stored: Nacm<'_>,
    mismatches: usize,
) -> Option<Tree> {
    let narrowed = without_widened_rules(schema, tree, stored)?;
    let before = Nacm::from_tree(schema, tree)?;
    let after = Nacm::from_tree(schema, &narrowed)?;

    let denials = |nacm: Nacm<'_>| {
        let rules = nacm.entries("rule-list").flat_map(|list| list.entries("rule"));
        rules.filter(|rule| rule.leaf("action") != Some("permit")).count()
    };
    let is_harmless = after.rule_count() + mismatches == before.rule_count()
        && denials(after) == denials(before)
        && denials(after) == denials(stored);
    is_harmless.then_some(narrowed)
}

/// Returns `tree`, which lacks a part of the `stored` rules, with the rule-list `NEEDS_REPAIR`.
pub fn closed_for_repair(schema: &Schema, tree: &Tree, stored: Option<Nacm<'_>>) -> Option<Tree> {
    let narrowed = stored.and_then(|stored| without_widened_rules(schema, tree, stored));
    let tree = narrowed.as_ref().unwrap_or(tree);
    let comment = "Parts of /nacm did not fit new YANG modules. Only recovery sessions are served \
                   until you have repaired the rules and deleted this rule-list.";
    let rule = [("name", "deny-all"), ("action", "deny"), ("comment", comment)];
    with_rule_list(schema, tree, &[("name", NEEDS_REPAIR), ("group", "*")], &rule)
}

fn with_rule_list(
    schema: &Schema,
    tree: &Tree,
    list: &[(&str, &str)],
    rule: &[(&str, &str)],
) -> Option<Tree> {
    let (nacm, seed) = (Nacm::from_tree(schema, tree)?, tree.seed);
    let content = nacm.with_entry("rule-list", seed, list, |list| {
        list.with_entry("rule", seed, rule, |rule| rule.content.map(ContainerRef::to_owned))
    })?;
    let mut tree = tree.clone();
    tree.root.set(nacm.node, Child::Container(content));
    Some(tree)
}
