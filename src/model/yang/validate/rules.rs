//! The constraints of a schema, each with the nodes that it reads.

use super::far_reads::FarRead;
use super::index_plan::{IndexPlan, leafrefs};
use crate::base::limits::{VALIDATION_ERRORS_MAX, VALIDATION_READS_MAX};
use crate::yang::schema::{ChoiceId, NodeId, NodeKind, Schema, SchemaNode, TypeId};
use crate::yang::tree::KeyPath;
use crate::yang::validate::index_rows::lists_to;
use crate::yang::xpath::ReadSet;
use crate::yang::xpath::analysis::trails::{Tracer, Trail, Trails};
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::ops::Range;

/// All constraints of a schema.
#[derive(Debug)]
pub struct ValidationRules {
    /// The `when` statements in the order of their evaluation: no set reads a node that a later set
    /// can remove.
    pub(super) whens: Vec<RuleSet>,
    pub(super) constraints: RuleSet,
    /// The indexes that the constraints need.
    pub(super) plan: IndexPlan,
}

/// The position of a rule in `RuleSet::rules`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RuleId(pub(super) u32);

/// Rules in the order of their nodes, so that the rules of a node and of everything below it form
/// one range.
#[derive(Debug, Default)]
pub(super) struct RuleSet {
    rules: Vec<ValidationRule>,
    /// By node; `None` is the root. Contains only nodes with a rule on or below them, and nodes
    /// that a rule reads.
    by_node: BTreeMap<Option<NodeId>, NodeRules>,
    /// Rules for which it is unknown which nodes they read. They are checked after every change.
    pub(super) unbounded: Vec<RuleId>,
    pub(super) far: Vec<FarRead>,
    /// The leafs whose values the rules need in the index.
    pub(super) indexed: BTreeSet<NodeId>,
}

/// A constraint that is checked in each instance of a node.
#[derive(Debug)]
pub(super) struct ValidationRule {
    /// The context node; `None` is the root.
    pub(super) at: Option<NodeId>,
    pub(super) kind: RuleKind,
}

/// The kinds of constraints in RFC 7950.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RuleKind {
    /// The `must` statement with this index among those of the node, counted from 0 (RFC 7950,
    /// 7.5.3).
    Must(usize),
    /// All `when` statements of the node (RFC 7950, 7.21.5).
    When,
    /// A leafref or instance-identifier in this type must refer to an existing node (RFC 7950,
    /// 9.9.3 and 9.13).
    Reference(TypeId),
    /// The `unique` statement with this index among those of the list, counted from 0 (RFC 7950,
    /// 7.8.3). The rule is checked for each entry.
    Unique(usize),
    /// The child must exist (RFC 7950, 7.6.5).
    Mandatory(NodeId),
    /// `min-elements` and `max-elements` of the child (RFC 7950, 7.7.5 and 7.7.6).
    Elements(NodeId),
    /// The choice has data of one case at most, or of exactly one if it is mandatory (RFC 7950,
    /// 7.9).
    Choice(ChoiceId),
}

/// The rules of a node, and the rules that read the node.
#[derive(Debug, Default)]
struct NodeRules {
    own: Range<u32>,
    /// The rules on the node and on everything below it.
    subtree: Range<u32>,
    /// The children with rules on or below them.
    children_with_rules: Vec<NodeId>,
    /// The rules that read the node.
    readers: Vec<ReadingRule>,
    /// The rules that read the node or a node below it, and whose anchor is above the node.
    outside: Vec<ReadingRule>,
}

/// A rule that reads a certain node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReadingRule {
    pub(super) rule: RuleId,
    /// The position in `RuleSet::far`, if the anchor has many instances of the rule.
    pub(super) far: Option<usize>,
    /// The depth of the anchor (see `ReadSet::nodes`). The root has depth 0.
    pub(super) depth: usize,
    pub(super) affected_by: AffectedBy,
}

/// The changes that can violate a rule. They concern the nodes that the rule reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AffectedBy {
    AnyChange,
    /// Only removals and changed values: an additional node cannot violate the rule.
    Removal,
}

impl ValidationRules {
    /// Returns the constraints of `schema`. They are computed at the first call.
    pub fn for_schema(schema: &Schema) -> &ValidationRules {
        schema.rules.get_or_init(|| ValidationRules::new(schema))
    }

    fn new(schema: &Schema) -> Self {
        let mut constraints = Vec::new();
        for (id, node) in numbered(schema).filter(|(_, node)| node.config) {
            constraints_of(schema, id, node, &mut constraints);
        }
        for (number, choice) in (0..).zip(&schema.choices).filter(|(_, choice)| choice.config) {
            let kind = RuleKind::Choice(ChoiceId(number));
            constraints.push(ValidationRule { at: choice.parent, kind });
        }
        let whens = by_rank(schema).into_iter().map(|nodes| {
            let rule = |id| ValidationRule { at: Some(id), kind: RuleKind::When };
            RuleSet::new(schema, nodes.into_iter().map(rule).collect())
        });
        let (whens, constraints) = (whens.collect::<Vec<_>>(), RuleSet::new(schema, constraints));
        let plan = IndexPlan::new(schema, &whens, &constraints);
        Self { whens, constraints, plan }
    }

    /// Returns whether there is a `when` on the node or below it.
    pub(crate) fn has_when_below(&self, node: NodeId) -> bool {
        self.whens.iter().any(|set| !set.subtree(Some(node)).is_empty())
    }

    /// Returns the subtrees whose content decides which nodes a change at `changed` lets a `when`
    /// remove.
    pub(crate) fn when_scopes(&self, schema: &Schema, changed: &KeyPath) -> Vec<KeyPath> {
        let everything = || vec![KeyPath::default()];
        let Some((root, _)) = changed.0.last() else { return everything() };

        // `readers_outside` covers the content of entries and presence containers, but of no others.
        let mut nodes = Vec::new();
        let mut unvisited = vec![*root];
        while let Some(id) = unvisited.pop() {
            nodes.push(id);
            let node = schema.node(id);
            unvisited.extend(node.children.iter().filter(|_| node.is_non_presence_container()));
        }

        let mut scopes = Vec::new();
        for set in &self.whens {
            if !set.unbounded.is_empty() {
                return everything();
            }
            let readers = |id: &NodeId| set.readers_of(*id).iter().chain(set.readers_outside(*id));
            for reader in nodes.iter().flat_map(readers) {
                if reader.depth > 0 {
                    scopes.push(KeyPath(changed.0.iter().take(reader.depth).cloned().collect()));
                    continue;
                }

                let Some(rule) = set.rule(reader.rule) else { continue };
                let Some(trails) = rule.trails(schema) else { return everything() };
                let nodes = trails.reads.iter().filter_map(|(trail, _)| trail.node).chain(rule.at);
                let tops = nodes.map(|node| schema.ancestors(node).last().unwrap_or(node));
                scopes.extend(tops.map(|top| KeyPath(vec![(top, None)])));
            }
        }
        scopes
    }

    /// Returns for each constraint its own node and those that it reads, or `None` if these are unknown.
    pub(crate) fn reads_of_each<'a>(
        &'a self,
        schema: &'a Schema,
    ) -> impl Iterator<Item = Option<Vec<NodeId>>> {
        let rules = self.whens.iter().chain([&self.constraints]).flat_map(|set| &set.rules);
        rules.map(|rule| {
            Some(rule.trails(schema)?.reads.iter().filter_map(|(it, _)| it.node).collect())
        })
    }
}

/// Adds the constraints of a node. Some of them are checked in the parent, so they are rules of the
/// parent.
fn constraints_of(schema: &Schema, id: NodeId, node: &SchemaNode, rules: &mut Vec<ValidationRule>) {
    let here = |kind| ValidationRule { at: Some(id), kind };
    rules.extend((0..schema.expressions().musts(id).len()).map(|at| here(RuleKind::Must(at))));
    if let Some(type_id) = node.type_id().filter(|type_id| refers(schema, *type_id)) {
        rules.push(here(RuleKind::Reference(type_id)));
    }
    let above = |kind| ValidationRule { at: node.parent, kind };
    if node.elements().is_some_and(|elements| elements.min > 0 || elements.max.is_some()) {
        rules.push(above(RuleKind::Elements(id)));
    }
    match &node.kind {
        NodeKind::Leaf(leaf) if leaf.mandatory && leaf.key.is_none() => {
            rules.push(above(RuleKind::Mandatory(id)));
        }
        NodeKind::Anydata { mandatory: true } | NodeKind::Anyxml { mandatory: true } => {
            rules.push(above(RuleKind::Mandatory(id)));
        }
        NodeKind::List(list) => {
            rules.extend((0..list.uniques.len()).map(|at| here(RuleKind::Unique(at))));
        }
        NodeKind::Leaf(_)
        | NodeKind::LeafList(_)
        | NodeKind::Container { .. }
        | NodeKind::Anydata { .. }
        | NodeKind::Anyxml { .. }
        | NodeKind::Rpc { .. }
        | NodeKind::Action { .. }
        | NodeKind::Notification => {}
    }
}

/// Returns whether values of the type must refer to existing nodes.
fn refers(schema: &Schema, type_id: TypeId) -> bool {
    leafrefs(schema, type_id).is_none_or(|found| !found.is_empty())
}

/// Groups the nodes with a `when` by rank, in the order of evaluation. A node has a higher rank
/// than its ancestors, the nodes that its `when` reads, and their ancestors. libyang rejects models
/// with circular dependencies.
fn by_rank(schema: &Schema) -> Vec<Vec<NodeId>> {
    let mut ranks: BTreeMap<NodeId, Option<usize>> = BTreeMap::new();
    for (id, _) in numbered(schema).filter(|(_, node)| node.config && !node.whens.is_empty()) {
        rank(schema, id, &mut ranks);
    }
    let mut by_rank: Vec<Vec<NodeId>> = Vec::new();
    for (id, rank) in ranks {
        let rank = rank.unwrap_or(0);
        if by_rank.len() <= rank {
            by_rank.resize_with(rank + 1, Vec::new);
        }
        if let Some(nodes) = by_rank.get_mut(rank) {
            nodes.push(id);
        }
    }
    by_rank
}

/// Adds the rank of a node with a `when`, and of those on which it depends. `None` in `ranks` marks a
/// node whose rank is being computed. It does not recurse, because a chain can have any length.
fn rank(schema: &Schema, first: NodeId, ranks: &mut BTreeMap<NodeId, Option<usize>>) {
    if ranks.contains_key(&first) {
        return;
    }

    ranks.insert(first, None);
    let mut open = vec![(first, dependencies(schema, first).peekable(), 0)];
    while let Some((id, others, own)) = open.last_mut() {
        let Some(&other) = others.peek() else {
            ranks.insert(*id, Some(*own));
            open.pop();
            continue;
        };

        if let Some(known) = ranks.get(&other) {
            *own = (known.unwrap_or(0) + 1).max(*own);
            others.next();
        } else {
            ranks.insert(other, None);
            open.push((other, dependencies(schema, other).peekable(), 0));
        }
    }
}

/// Returns the nodes with a `when` that must be evaluated before that of `id`.
fn dependencies(schema: &Schema, id: NodeId) -> impl Iterator<Item = NodeId> {
    // If it is unknown which nodes the `when` reads, it may read all nodes.
    let reads: Vec<NodeId> = match ReadSet::for_whens(schema, id) {
        Some(reads) => reads.nodes.into_keys().collect(),
        None => numbered(schema).map(|(id, _)| id).collect(),
    };

    let reads = reads.into_iter().chain(schema.ancestors(id));
    let others = reads.flat_map(|read| std::iter::once(read).chain(schema.ancestors(read)));
    others.filter(move |other| {
        let node = schema.node(*other);
        *other != id && node.config && !node.whens.is_empty()
    })
}

impl ValidationRule {
    /// Returns the nodes that the rule reads, or `None` if they are unknown.
    pub(super) fn trails(&self, schema: &Schema) -> Option<Trails> {
        let (mut tracer, own) = (Tracer::new(schema), Trail::own(self.at));
        match self.kind {
            RuleKind::When => return tracer.whens(&own).map(|()| tracer.found),
            RuleKind::Must(number) => {
                tracer.condition(schema.expressions().musts(self.at?).get(number)?, &own)?
            }
            RuleKind::Reference(type_id) => {
                for path in leafrefs(schema, type_id)? {
                    tracer.condition(schema.expressions().leafref(path)?, &own)?;
                }
            }
            RuleKind::Unique(number) => schema
                .unique_leafs(self.at?, number)
                .iter()
                .try_for_each(|leaf| tracer.read(&own.down_to(*leaf)))?,
            RuleKind::Mandatory(child) | RuleKind::Elements(child) => {
                tracer.required(&own.down_to(child))?
            }
            RuleKind::Choice(choice) => {
                let mut members = schema
                    .children(self.at)
                    .iter()
                    .filter(|id| schema.node(**id).cases.iter().any(|case| case.choice == choice));
                // Each member has the `when` statements of the choice.
                let Some(first) = members.next().map(|id| own.down_to(*id)) else {
                    return (!schema.choice(choice).mandatory).then_some(tracer.found);
                };
                if !schema.choice(choice).mandatory {
                    return tracer.cases(&first).map(|()| tracer.found);
                }
                tracer.required(&first)?;
            }
        }
        // The rule also depends on its own node, which may exist by default.
        tracer.read(&own).map(|()| tracer.found)
    }

    /// Returns which changes can violate the rule. A leafref selects nodes by equality only, so an
    /// additional node cannot break a reference (RFC 7950, 9.9.2), unless it replaces a default.
    fn affected_by(&self, schema: &Schema, trails: &Trails) -> AffectedBy {
        let mut nodes = trails.reads.iter().filter_map(|(it, _)| it.node);
        // A parent reference can have any predicate.
        let is_mounted = self.at.is_some_and(|id| schema.mounts.enclosing(schema, id).is_some());
        match matches!(self.kind, RuleKind::Reference(_))
            && !is_mounted
            && nodes.all(|id| schema.node(id).defaults().is_empty())
        {
            true => AffectedBy::Removal,
            false => AffectedBy::AnyChange,
        }
    }

    /// Describes the rule and its node for log lines and error messages.
    pub(super) fn describe(&self, schema: &Schema) -> String {
        let path = |node: Option<NodeId>| {
            node.map_or_else(|| "/".to_owned(), |node| schema.path_names(node))
        };
        match self.kind {
            RuleKind::Must(number) => {
                let must = self.at.and_then(|node| schema.node(node).musts.get(number));
                let expression = must.map_or("", |must| &must.expression);
                format!("must \"{expression}\" of {}", path(self.at))
            }
            RuleKind::When => format!("when of {}", path(self.at)),
            RuleKind::Reference(_) => format!("require-instance of {}", path(self.at)),
            RuleKind::Unique(_) => format!("unique of {}", path(self.at)),
            RuleKind::Mandatory(child) => format!("mandatory of {}", path(Some(child))),
            RuleKind::Elements(child) => {
                format!("min-elements or max-elements of {}", path(Some(child)))
            }
            RuleKind::Choice(choice) => {
                format!("choice {} in {}", schema.choice(choice).name, path(self.at))
            }
        }
    }
}

impl RuleSet {
    fn new(schema: &Schema, mut rules: Vec<ValidationRule>) -> Self {
        rules.sort_by_key(|rule| (rule.at, rule.kind));
        let (mut set, mut reads) = (Self::default(), 0);
        for (number, rule) in (0..).zip(&rules) {
            let id = RuleId(number);
            let own = &mut set.by_node.entry(rule.at).or_default().own;
            *own = if own.start == own.end { number..number + 1 } else { own.start..number + 1 };
            let up = rule.at.into_iter().flat_map(|at| schema.ancestors(at).map(Some));
            let up = std::iter::once(rule.at).chain(up).chain([None]);
            for above in up {
                let subtree = &mut set.by_node.entry(above).or_default().subtree;
                let start = if subtree.start == subtree.end { number } else { subtree.start };
                *subtree = start..number + 1;
            }
            match (reads < VALIDATION_READS_MAX).then(|| rule.trails(schema)).flatten() {
                Some(trails) => {
                    reads += trails.reads.len();
                    set.add_readers(schema, id, rule, trails);
                }
                None => set.unbounded.push(id),
            }
        }
        set.rules = rules;
        set.find_children(schema);
        // A map that grows in ascending order stays half empty.
        set.by_node = std::mem::take(&mut set.by_node).into_iter().collect();
        set
    }

    /// Records the nodes that a rule reads.
    fn add_readers(&mut self, schema: &Schema, id: RuleId, rule: &ValidationRule, trails: Trails) {
        let affected_by = rule.affected_by(schema, &trails);
        // Without predicates, either all references to a value are broken or none.
        let is_plain = matches!(rule.kind, RuleKind::Reference(it) if schema.expressions().is_plain_leafref(it));
        let enough = if is_plain && affected_by == AffectedBy::Removal {
            VALIDATION_ERRORS_MAX
        } else {
            usize::MAX
        };
        self.indexed.extend(trails.indexed);
        for (trail, shared) in trails.reads {
            let Trail { node: Some(read), anchor, .. } = trail else { continue };
            let depth = anchor.map_or(0, |anchor| schema.ancestors(anchor).count() + 1);
            let far =
                (lists_to(schema, anchor) < lists_to(schema, rule.at)).then_some(self.far.len());
            let reader = ReadingRule { rule: id, far, depth, affected_by };
            self.by_node.entry(Some(read)).or_default().readers.push(reader);
            // The difference of two trees opens a container without `presence`, even if it is new.
            let is_whole = |it: &NodeId| {
                schema.type_of(*it).is_none() && !schema.node(*it).is_non_presence_container()
            };
            for above in
                schema.ancestors(read).chain([read]).filter(|it| anchor < Some(*it) && is_whole(it))
            {
                let outside = &mut self.by_node.entry(Some(above)).or_default().outside;
                if outside.last() != Some(&reader) {
                    outside.push(reader);
                }
            }
            if far.is_some() {
                let mut sources: Vec<&Trail> = trail.sources().collect();
                while let Some(source) = sources.pop() {
                    self.indexed.extend(source.node);
                    sources.extend(source.sources());
                }
                let shared = shared.and_then(|at| trails.shared.get(at)).cloned();
                self.far.push(FarRead { rule: id, trail, shared, enough });
            }
        }
    }

    fn find_children(&mut self, schema: &Schema) {
        let mut children_with_rules: Vec<(Option<NodeId>, NodeId)> = Vec::new();
        for (id, node_rules) in &mut self.by_node {
            node_rules.outside.sort_unstable();
            node_rules.outside.dedup_by_key(|reader| (reader.rule, reader.far));
            node_rules.outside.shrink_to_fit();
            node_rules.readers.shrink_to_fit();
            if let Some(id) = id.filter(|_| !node_rules.subtree.is_empty()) {
                children_with_rules.push((schema.node(id).parent, id));
            }
        }
        for (parent, child) in children_with_rules {
            self.by_node.entry(parent).or_default().children_with_rules.push(child);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    pub(super) fn numbered(&self) -> impl Iterator<Item = (RuleId, &ValidationRule)> {
        (0..).map(RuleId).zip(&self.rules)
    }

    pub(super) fn rule(&self, id: RuleId) -> Option<&ValidationRule> {
        usize::try_from(id.0).ok().and_then(|at| self.rules.get(at))
    }

    /// Returns the rules on nodes that every configuration has, for example because of a default, or
    /// can have once at most.
    pub(super) fn on_permanent_nodes(&self, schema: &Schema) -> impl Iterator<Item = RuleId> {
        let is_permanent = |id: NodeId| {
            let kind = &schema.node(id).kind;
            matches!(kind, NodeKind::Container { presence: false } | NodeKind::Leaf(_))
                || !schema.node(id).defaults().is_empty()
        };
        let rules = self.numbered().filter(move |(_, rule)| {
            let mut path = rule.at.into_iter().flat_map(|at| schema.ancestors(at).chain([at]));
            path.all(is_permanent)
        });
        rules.map(|(id, _)| id)
    }

    /// Returns the rules on a node.
    pub(super) fn own(&self, id: Option<NodeId>) -> Range<u32> {
        self.by_node.get(&id).map_or(0..0, |node_rules| node_rules.own.clone())
    }

    /// Returns the rules on a node and on everything below it.
    pub(super) fn subtree(&self, id: Option<NodeId>) -> Range<u32> {
        self.by_node.get(&id).map_or(0..0, |node_rules| node_rules.subtree.clone())
    }

    /// Returns the children with rules on or below them.
    pub(super) fn children_with_rules(&self, id: Option<NodeId>) -> &[NodeId] {
        self.by_node.get(&id).map_or(&[], |node_rules| &node_rules.children_with_rules)
    }

    /// Returns the rules that read a node.
    pub(super) fn readers_of(&self, id: NodeId) -> &[ReadingRule] {
        self.by_node.get(&Some(id)).map_or(&[], |node_rules| &node_rules.readers)
    }

    /// Returns the rules that read the node or a node below it, and whose anchor is above the node.
    pub(super) fn readers_outside(&self, id: NodeId) -> &[ReadingRule] {
        self.by_node.get(&Some(id)).map_or(&[], |node_rules| &node_rules.outside)
    }
}

impl Schema {
    /// Returns the leafs of a `unique` statement.
    pub(super) fn unique_leafs(&self, list: NodeId, number: usize) -> &[NodeId] {
        let uniques = self.node(list).list().map_or(&[][..], |list| &list.uniques);
        uniques.get(number).map_or(&[], Vec::as_slice)
    }
}

fn numbered(schema: &Schema) -> impl Iterator<Item = (NodeId, &SchemaNode)> {
    (0..).map(NodeId).zip(&schema.nodes)
}
