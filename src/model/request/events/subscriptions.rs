//! The configured subscriptions in a datastore (RFC 8639, 2.5).

pub mod owner;

use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, SUBSCRIPTIONS, Schema};
use crate::yang::tree::{Container, ContainerRef, Text};

/// The schema nodes of the configuration of RFC 8639.
#[derive(Clone, Copy)]
pub struct SubscriptionNodes<'s> {
    schema: &'s Schema,
    /// The container `/subscriptions`.
    pub top: NodeId,
    /// The list `subscription`.
    pub list: NodeId,
    filters: Option<NodeId>,
}

/// A container or a list entry, with its schema node.
#[derive(Debug, Clone, PartialEq)]
pub struct Part {
    pub node: NodeId,
    pub content: Container,
}

/// Everything that decides what a subscription sends, and where.
#[derive(Debug, Clone, PartialEq)]
pub struct Definition {
    pub id: u32,
    pub entry: Part,
    /// The entry of `/filters` that it names.
    pub filter: Option<Part>,
    /// Each receiver, with the entry of `receiver-instances` that it names.
    pub receivers: Vec<(Part, Option<Part>)>,
}

impl Part {
    fn new(node: NodeId, content: ContainerRef<'_>) -> Self {
        Self { node, content: content.to_owned() }
    }

    /// Returns the value of a leaf, whichever module defines it.
    pub fn leaf(&self, schema: &Schema, name: &str) -> Option<&str> {
        self.content.leaf(self.child(schema, name)?)
    }

    /// Returns a container in it.
    pub fn container(&self, schema: &Schema, name: &str) -> Option<Self> {
        let node = self.child(schema, name)?;
        Some(Self::new(node, self.content.container(node)?))
    }

    /// Returns the first child with this name. Those of the own module come first.
    fn child(&self, schema: &Schema, name: &str) -> Option<NodeId> {
        let namesakes = schema.children_named(Some(self.node), name);
        let own = namesakes.iter().find(|node| schema.is_preferred(**node));
        own.or(namesakes.first()).copied()
    }

    fn entries(&self, schema: &Schema, list: &str) -> Vec<Self> {
        let Some(node) = self.child(schema, list) else { return Vec::new() };
        let entries = self.content.list(node).into_iter().flat_map(|list| list.iter());
        entries.map(|(_, entry)| Self::new(node, entry)).collect()
    }

    fn entry(&self, schema: &Schema, list: &str, key: &str) -> Option<Self> {
        let node = self.child(schema, list)?;
        let entry = self.content.list(node)?.get(&schema.list_key(node, &[Text::new(key)]))?;
        Some(Self::new(node, entry))
    }
}

impl<'s> SubscriptionNodes<'s> {
    /// Returns the nodes, if `/subscriptions` is configuration in these models.
    pub fn from_schema(schema: &'s Schema) -> Option<Self> {
        let child = |parent, name| schema.child_in_module(parent, SUBSCRIPTIONS, name).found();
        let top = child(None, "subscriptions").filter(|top| schema.node(*top).config)?;
        let list = child(Some(top), "subscription")?;
        Some(Self { schema, top, list, filters: child(None, "filters") })
    }

    /// Returns whether a top-level node can change a definition.
    pub fn is_defining(&self, node: NodeId) -> bool {
        node == self.top || Some(node) == self.filters
    }

    /// Returns whether two datastores certainly have the same definitions. This takes little time.
    pub fn are_same(&self, [one, other]: [&Container; 2]) -> bool {
        let mut tops = [Some(self.top), self.filters].into_iter().flatten();
        tops.all(|top| match (one.container(top), other.container(top)) {
            (Some(one), Some(other)) => one.known_equal(other),
            (one, other) => one.is_none() && other.is_none(),
        })
    }

    /// Returns all subscriptions of a datastore.
    pub fn definitions(&self, root: &Container) -> Vec<Definition> {
        let Some(top) = self.top_in(root) else { return Vec::new() };
        let entries = top.entries(self.schema, "subscription").into_iter();
        entries.filter_map(|entry| self.definition(root, &top, entry)).collect()
    }

    /// Returns the subscriptions of `after` that are new, or have another definition in `before`.
    pub fn changed(&self, before: &Container, after: &Container) -> Vec<Definition> {
        if self.are_same([before, after]) {
            return Vec::new();
        }

        let mut changed = self.definitions(after);
        changed.retain(|new| self.find(before, new.id).as_ref() != Some(new));
        changed
    }

    /// Returns the entry of `/filters` that a subscription or a request names.
    pub fn filter_of(&self, root: &Container, options: &Part) -> Option<Part> {
        let node = self.filters?;
        let filters = Part::new(node, root.container(node)?);

        let references =
            [("stream-filter-name", "stream-filter"), ("selection-filter-ref", "selection-filter")];
        references.into_iter().find_map(|(reference, list)| {
            filters.entry(self.schema, list, options.leaf(self.schema, reference)?)
        })
    }

    /// Returns whether the messages of configured subscriptions get the notification envelope.
    pub fn uses_envelope(&self, root: &Container) -> bool {
        let is_off =
            |top: Part| top.leaf(self.schema, "enable-notification-envelope") == Some("false");
        self.schema.has_envelope() && !self.top_in(root).is_some_and(is_off)
    }

    /// Returns the path of a subscription.
    pub fn path_of(&self, id: u32) -> InstancePath {
        let top = InstancePath::default().child(self.top, Selector::None);
        top.child(self.list, Selector::Keys(vec![id.to_string().into()]))
    }

    fn top_in(&self, root: &Container) -> Option<Part> {
        Some(Part::new(self.top, root.container(self.top)?))
    }

    /// Returns the subscription with this id.
    pub fn find(&self, root: &Container, id: u32) -> Option<Definition> {
        let top = self.top_in(root)?;
        let entry = top.entry(self.schema, "subscription", &id.to_string())?;
        self.definition(root, &top, entry)
    }

    fn definition(&self, root: &Container, top: &Part, entry: Part) -> Option<Definition> {
        let schema = self.schema;
        let instances = top.container(schema, "receiver-instances");
        let with_instance = |receiver: Part| {
            let name = receiver.leaf(schema, "receiver-instance-ref");
            let named = instances.as_ref().zip(name);
            let instance =
                named.and_then(|(all, name)| all.entry(schema, "receiver-instance", name));
            (receiver, instance)
        };

        let receivers = entry.container(schema, "receivers");
        let receivers = receivers.map(|it| it.entries(schema, "receiver")).unwrap_or_default();
        Some(Definition {
            id: entry.leaf(schema, "id")?.parse().ok()?,
            filter: self.filter_of(root, &entry),
            receivers: receivers.into_iter().map(with_instance).collect(),
            entry,
        })
    }
}
