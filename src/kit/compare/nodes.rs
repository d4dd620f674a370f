//! Compares the nodes of two revisions. Each recursion is as deep as the schema.

use super::values::{changed_conditions, changed_type, normalized};
use super::{Finding, Findings};
use quorate_model::yang::schema::{CaseOf, NodeId, NodeKind, Schema, SchemaNode};
use std::collections::{BTreeMap, BTreeSet};

/// Two revisions of the models.
pub(super) struct NodeComparison<'a> {
    pub(super) old: &'a Schema,
    pub(super) new: &'a Schema,
    pub(super) findings: &'a mut Findings,
}

impl NodeComparison<'_> {
    /// Compares all that is below two nodes, or below the roots.
    pub(super) fn children(&mut self, old: Option<NodeId>, new: Option<NodeId>) {
        let mut added = named_children(self.new, new);
        let mut kept = Vec::new();
        for (name, before) in named_children(self.old, old) {
            match added.remove(&name) {
                Some(after) => kept.push((before, after)),
                None => self.removed(before),
            }
        }

        kept.iter().for_each(|(before, after)| self.node(*before, *after));
        self.choices(&kept, &Vec::from_iter(added.values().copied()));

        // A node in a new case does not concern the clients that use the old ones.
        let known_cases = Vec::from_iter(kept.iter().flat_map(|it| &self.new.node(it.1).cases));
        for id in added.into_values().filter(|id| is_mandatory(self.new, *id)) {
            if self.new.node(id).cases.iter().all(|case| known_cases.contains(&case)) {
                self.added_mandatory(id);
            }
        }
    }

    /// Finds only the nodes that the new revision lacks.
    pub(super) fn removals(&mut self, old: Option<NodeId>, new: Option<NodeId>) {
        let still = named_children(self.new, new);
        for (name, before) in named_children(self.old, old) {
            match still.get(&name) {
                Some(after) => self.removals(Some(before), Some(*after)),
                None => self.removed(before),
            }
        }
    }

    fn removed(&mut self, old: NodeId) {
        let what = format!("the {} is removed, or needs a feature", keyword(self.old.node(old)));
        self.findings.add(&self.old.path_names(old), Finding::Breaks(what));
    }

    fn added_mandatory(&mut self, id: NodeId) {
        let finding = match self.new.node(id).whens.is_empty() {
            true => Finding::Breaks("it is new, and mandatory".to_owned()),
            false => Finding::MayBreak("it is new, and mandatory where its when holds".to_owned()),
        };
        self.findings.add(&self.new.path_names(id), finding);
    }

    /// Compares two nodes, and all that is below them.
    pub(super) fn node(&mut self, old: NodeId, new: NodeId) {
        let (before, after) = (self.old.node(old), self.new.node(new));
        let path = self.old.path_names(old);
        if keyword(before) != keyword(after) {
            let what = format!("the {} has become a {}", keyword(before), keyword(after));
            return self.findings.add(&path, Finding::Breaks(what));
        }

        let breaks = [self.properties(old, new), self.list(old, new)].concat();
        let mut found = Vec::from_iter(breaks.into_iter().map(Finding::Breaks));
        found.extend(changed_conditions("must", &musts(self.old, old), &musts(self.new, new)));
        found.extend(changed_conditions("when", &whens(self.old, old), &whens(self.new, new)));
        if let Some((old_type, new_type)) = before.type_id().zip(after.type_id()) {
            found.extend(changed_type((self.old, old_type), (self.new, new_type)));
        }

        found.into_iter().for_each(|finding| self.findings.add(&path, finding));
        self.children(Some(old), Some(new));
    }

    fn properties(&self, old: NodeId, new: NodeId) -> Vec<String> {
        let (before, after) = (self.old.node(old), self.new.node(new));
        let mut breaks = Vec::new();

        let is_below_state = after.parent.is_some_and(|parent| !self.new.node(parent).config);
        let was_below_state = before.parent.is_some_and(|parent| !self.old.node(parent).config);
        if before.config && !after.config && !is_below_state {
            breaks.push("it is no longer configuration".to_owned());
        }
        if !before.config && after.config && !was_below_state && is_mandatory(self.new, new) {
            breaks.push("the state has become mandatory configuration".to_owned());
        }
        if says_mandatory(after) && !says_mandatory(before) {
            breaks.push("it has become mandatory".to_owned());
        }

        if !before.defaults().is_empty() {
            breaks.extend(change(
                "default",
                &before.defaults().join(" "),
                &after.defaults().join(" "),
            ));
        }
        if let Some(units) = &before.units {
            breaks.extend(change("unit", units, after.units.as_deref().unwrap_or_default()));
        }
        breaks.extend(change("case", &cases(self.old, old), &cases(self.new, new)));

        // The parameters of an operation have a fixed order in XML (RFC 7950, 7.14.4).
        let (names, still) = (parameters(self.old, old), parameters(self.new, new));
        let kept = names.iter().filter(|name| still.contains(name));
        if !kept.eq(still.iter().filter(|name| names.contains(name))) {
            breaks.push("the parameters have another order".to_owned());
        }
        breaks
    }

    fn list(&self, old: NodeId, new: NodeId) -> Vec<String> {
        let elements = self.old.node(old).elements().zip(self.new.node(new).elements());
        let Some((before, after)) = elements else { return Vec::new() };
        let mut breaks = Vec::new();

        if after.min > before.min {
            breaks.push(format!("min-elements is raised to {}", after.min));
        }
        if let Some(max) = after.max.filter(|max| before.max.is_none_or(|old| *max < old)) {
            breaks.push(format!("max-elements is lowered to {max}"));
        }
        if before.order != after.order && self.old.node(old).config {
            breaks.push("ordered-by has changed".to_owned());
        }

        let keys = |schema: &Schema, id| {
            Vec::from_iter(schema.keys(id).iter().map(|key| schema.member_name(*key))).join(" ")
        };
        breaks.extend(change("key", &keys(self.old, old), &keys(self.new, new)));

        let known = uniques(self.old, old);
        for leafs in uniques(self.new, new) {
            if !known.iter().any(|earlier| earlier.is_subset(&leafs)) {
                breaks.push(format!("{} must now be unique", Vec::from_iter(leafs).join(" with ")));
            }
        }
        breaks
    }

    fn choices(&mut self, kept: &[(NodeId, NodeId)], added: &[NodeId]) {
        let known: BTreeMap<_, _> = kept
            .iter()
            .flat_map(|(before, _)| &self.old.node(*before).cases)
            .map(|case| self.old.choice(case.choice))
            .map(|choice| (&choice.name, choice))
            .collect();
        let known_cases = Vec::from_iter(kept.iter().flat_map(|it| &self.new.node(it.1).cases));

        for id in kept.iter().map(|it| it.1).chain(added.iter().copied()) {
            let node = self.new.node(id);
            for after in node.cases.iter().map(|case| self.new.choice(case.choice)) {
                let before = known.get(&after.name);
                let mut breaks = Vec::new();

                let applies = after.within.is_none_or(|case| known_cases.contains(&&case));
                if applies && after.mandatory && before.is_none_or(|it| !it.mandatory) {
                    breaks.push("the choice has become mandatory".to_owned());
                }
                if let Some(default) =
                    before.and_then(|it| it.cases.get(usize::from(it.default_case?)))
                {
                    let now = after.default_case.and_then(|at| after.cases.get(usize::from(at)));
                    breaks.extend(change("default case", default, now.map_or("", |it| it)));
                }

                for what in breaks {
                    let parent = node.parent.map(|it| self.new.path_names(it)).unwrap_or_default();
                    self.findings.add(&format!("{parent}/{}", after.name), Finding::Breaks(what));
                }
            }
        }
    }
}

fn change(what: &str, before: &str, after: &str) -> Option<String> {
    let shown =
        |text: &str| if text.is_empty() { "none".to_owned() } else { format!("\"{text}\"") };
    (before != after).then(|| format!("the {what} was {}, and is {}", shown(before), shown(after)))
}

/// Returns all nodes below one by their names, with a mark for those of an output.
fn named_children(schema: &Schema, parent: Option<NodeId>) -> BTreeMap<(bool, String), NodeId> {
    let output = parent.map(|id| schema.output(id)).unwrap_or_default();
    let all = [schema.children(parent), &schema.operations(parent), output].concat();
    all.into_iter().map(|id| ((output.contains(&id), schema.member_name(id)), id)).collect()
}

fn parameters(schema: &Schema, id: NodeId) -> Vec<(bool, String)> {
    if !matches!(schema.node(id).kind, NodeKind::Rpc { .. } | NodeKind::Action { .. }) {
        return Vec::new();
    }
    let mut named = Vec::from_iter(named_children(schema, Some(id)));
    named.sort_unstable_by_key(|(_, id)| *id);
    named.into_iter().map(|(name, _)| name).collect()
}

fn keyword(node: &SchemaNode) -> &'static str {
    match node.kind {
        NodeKind::Container { presence: true } => "container with presence",
        NodeKind::Container { presence: false } => "container",
        NodeKind::Leaf(_) => "leaf",
        NodeKind::LeafList(_) => "leaf-list",
        NodeKind::List(_) => "list",
        NodeKind::Anydata { .. } => "node of anydata",
        NodeKind::Anyxml { .. } => "node of anyxml",
        NodeKind::Rpc { .. } => "rpc",
        NodeKind::Action { .. } => "action",
        NodeKind::Notification => "notification",
    }
}

fn says_mandatory(node: &SchemaNode) -> bool {
    match &node.kind {
        NodeKind::Leaf(leaf) => leaf.mandatory && !node.is_key(),
        NodeKind::Anydata { mandatory } | NodeKind::Anyxml { mandatory } => *mandatory,
        _ => false,
    }
}

/// Returns whether this is a mandatory node (RFC 7950, 3). Nobody must set an obsolete one.
fn is_mandatory(schema: &Schema, id: NodeId) -> bool {
    let node = schema.node(id);
    if node.is_obsolete {
        return false;
    }

    let is_demanded = |child: &NodeId| match schema.node(*child).cases.first() {
        Some(case) => schema.choice(case.choice).mandatory,
        None => is_mandatory(schema, *child),
    };
    says_mandatory(node)
        || node.elements().is_some_and(|elements| elements.min > 0)
        || node.is_non_presence_container() && node.children.iter().any(is_demanded)
}

fn cases(schema: &Schema, id: NodeId) -> String {
    let name = |CaseOf { choice, case }: &CaseOf| {
        let choice = schema.choice(*choice);
        Some(format!("{}/{}", choice.name, choice.cases.get(usize::from(*case))?))
    };
    Vec::from_iter(schema.node(id).cases.iter().filter_map(name)).join("/")
}

/// Returns the leafs of each `unique`, by their paths from the list.
fn uniques(schema: &Schema, id: NodeId) -> Vec<BTreeSet<String>> {
    let statements = schema.node(id).list().into_iter().flat_map(|list| &list.uniques);
    let list = schema.path_names(id) + "/";
    let relative = |leaf: &NodeId| schema.path_names(*leaf).replacen(&list, "", 1);
    statements.map(|leafs| leafs.iter().map(relative).collect()).collect()
}

fn musts(schema: &Schema, id: NodeId) -> Vec<String> {
    schema
        .node(id)
        .musts
        .iter()
        .map(|it| normalized(schema, &it.expression, &it.prefixes))
        .collect()
}

fn whens(schema: &Schema, id: NodeId) -> Vec<String> {
    schema
        .node(id)
        .whens
        .iter()
        .map(|it| normalized(schema, &it.expression, &it.prefixes))
        .collect()
}
