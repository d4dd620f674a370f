//! The output that is not a tree of data: tables, the schema, and help from the models.

use super::show::Lines;
use crate::shell::grammar::names::name;
use crate::shell::grammar::words::printable;
use quorate_model::base::text::table::Table;
use quorate_model::yang::schema::{NodeId, NodeKind, Schema};
use quorate_model::yang::tree::ContainerRef;
use quorate_model::yang::types::words::type_text;
use std::sync::Arc;

/// The path of the state of the cluster.
pub const CLUSTER_STATE: &str = "/quorate-cluster:cluster-state";

/// A table from the operational state of the agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateReport {
    Applications,
    History,
    Sessions,
}

/// A container or an entry, whose children are found by their names.
#[derive(Clone, Copy)]
pub(in crate::shell) struct NamedData<'a> {
    schema: &'a Schema,
    node: Option<NodeId>,
    content: ContainerRef<'a>,
}

impl<'a> NamedData<'a> {
    pub(in crate::shell) fn root(schema: &'a Schema, content: ContainerRef<'a>) -> Self {
        Self { schema, node: None, content }
    }

    /// Returns the children with this name, of any module.
    fn named(self, name: &str) -> impl Iterator<Item = NodeId> + use<'a> {
        self.schema.children_named(self.node, name).iter().copied()
    }

    pub(in crate::shell) fn container(self, name: &str) -> Option<Self> {
        self.named(name).find_map(|id| {
            Some(Self { node: Some(id), content: self.content.container(id)?, ..self })
        })
    }

    pub(in crate::shell) fn leaf(self, name: &str) -> Option<&'a str> {
        self.named(name).find_map(|id| self.content.leaf(id))
    }

    pub(in crate::shell) fn entries(self, name: &str) -> Vec<Self> {
        let lists = self.named(name).filter_map(|id| Some((id, self.content.list(id)?)));
        lists
            .flat_map(|(id, list)| {
                list.iter().map(move |(_, content)| Self { node: Some(id), content, ..self })
            })
            .collect()
    }
}

impl StateReport {
    /// Returns the path of the state that the report shows.
    pub fn path(self) -> &'static str {
        match self {
            Self::Applications => CLUSTER_STATE,
            Self::History => "/quorate-cluster:commit-history",
            Self::Sessions => "/ietf-netconf-monitoring:netconf-state/sessions",
        }
    }

    /// Returns the lines, from the part of that state which the user may read.
    pub fn lines(self, schema: &Schema, content: ContainerRef<'_>) -> Vec<String> {
        let root = NamedData::root(schema, content);
        let lines = match self {
            Self::Applications => root.container("cluster-state").map(super::applications::lines),
            Self::History => root.container("commit-history").map(|history| {
                let mut commits = history.entries("commit");
                commits.reverse();
                table(&commits, &["revision", "time", "user", "origin", "comment"])
            }),
            Self::Sessions => root
                .container("netconf-state")
                .and_then(|it| it.container("sessions"))
                .map(|sessions| {
                    table(
                        &sessions.entries("session"),
                        &["session-id", "username", "source-host", "transport", "login-time"],
                    )
                }),
        };
        lines.unwrap_or_default()
    }
}

/// Adds to a comment in the history what the commit did to a confirmed commit.
pub fn marked_comment(comment: &str, mark: Option<&str>) -> String {
    let mark = match mark {
        None => return comment.to_owned(),
        Some("confirmed") => "(confirmation)".to_owned(),
        Some(step) => format!("(confirmed commit {step})"),
    };
    format!("{comment} {mark}").trim_start().to_owned()
}

fn table(entries: &[NamedData<'_>], leafs: &[&str]) -> Vec<String> {
    let heading: Vec<String> = leafs.iter().map(|leaf| leaf.to_uppercase()).collect();
    let mut table = Table::new(&heading.iter().map(String::as_str).collect::<Vec<_>>());
    for entry in entries {
        let cell = |leaf: &&str| {
            let mark = entry.leaf("confirmed-commit").filter(|_| *leaf == "comment");
            let value = &*marked_comment(entry.leaf(leaf).unwrap_or_default(), mark);
            let identity = value.split_once(':').filter(|_| *leaf == "transport");
            printable(identity.map_or(value, |(_, name)| name)).into_owned()
        };
        table.line(leafs.iter().map(cell).collect::<Vec<_>>());
    }
    table.to_string().lines().map(str::to_owned).collect()
}

/// Returns the description of a node, and then one line for it and for each node below it.
pub fn schema_lines(schema: &Arc<Schema>, node: Option<NodeId>) -> Lines {
    let description = node.map(|id| schema.description(id)).unwrap_or_default();
    let description: Vec<String> =
        description.lines().map(|line| format!("# {line}").trim_end().to_owned()).collect();
    let first = node.map_or_else(|| schema.top.clone(), |id| vec![id]);
    let mut pending: Vec<(usize, NodeId)> = first.into_iter().rev().map(|id| (0, id)).collect();
    let schema = Arc::clone(schema);
    Box::new(description.into_iter().chain(std::iter::from_fn(move || {
        let (depth, id) = pending.pop()?;
        let node = schema.node(id);
        let children = node.children.iter().filter(|child| !schema.node(**child).is_key());
        pending.extend(children.rev().map(|child| (depth + 1, *child)));
        let keys: String =
            schema.keys(id).iter().map(|key| format!(" <{}>", schema.node(*key).name)).collect();
        let properties = [
            node.type_id().map(|it| type_text(&schema, it)),
            matches!(node.kind, NodeKind::LeafList(_)).then(|| "several".to_owned()),
            matches!(&node.kind, NodeKind::Leaf(leaf) if leaf.mandatory)
                .then(|| "mandatory".to_owned()),
            node.defaults().first().map(|default| format!("default {default}")),
            (!node.config).then(|| "state".to_owned()),
        ];
        let properties = properties.into_iter().flatten().collect::<Vec<_>>().join(", ");
        Some(
            format!("{}{}{keys}   {properties}", "    ".repeat(depth), name(&schema, id))
                .trim_end()
                .to_owned(),
        )
    })))
}

/// Returns the first sentence of the description of a node, and its default.
pub(in crate::shell) fn summary(schema: &Schema, id: NodeId) -> String {
    let description = schema.description(id);
    let mut words = Vec::new();
    for word in description.split_whitespace() {
        words.push(word);
        if word.ends_with('.') && !["e.g.", "i.e."].iter().any(|short| word.ends_with(short)) {
            break;
        }
    }
    let default = schema.node(id).defaults().first().map(|default| format!("Default: {default}."));
    words.into_iter().chain(default.as_deref()).collect::<Vec<_>>().join(" ")
}
