//! Finds values in data: the parameter `search`.

use quorate_model::document::patch::resource_path;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{ChildRef, ContainerRef};
use serde_json::{Value, json};

/// The number of values that a search returns.
const MATCHES_MAX: usize = 100;

/// The number of characters of a value that a match repeats.
const SHOWN_CHARS_MAX: usize = 200;

/// A walk through data. The recursion of its methods is as deep as the schema.
struct ValueSearch<'a> {
    schema: &'a Schema,
    /// In lower case.
    needle: String,
    /// The containers and entries above the current position. Most never need a path.
    above: Vec<(NodeId, ContainerRef<'a>)>,
    /// The current value in lower case. It is kept for its memory.
    lowered: String,
    matches: Vec<Value>,
}

/// Returns the first values that contain `text` in any case, each with the path of its node.
pub fn search_values(schema: &Schema, root: ContainerRef<'_>, text: &str) -> Value {
    let mut search = ValueSearch {
        schema,
        needle: text.to_lowercase(),
        above: Vec::new(),
        lowered: String::new(),
        matches: Vec::new(),
    };
    search.children(root);

    let has_more = search.matches.len() > MATCHES_MAX;
    search.matches.truncate(MATCHES_MAX);
    json!({ "matches": search.matches, "more": has_more })
}

impl<'a> ValueSearch<'a> {
    fn children(&mut self, content: ContainerRef<'a>) {
        for (node, child) in content.iter() {
            match child {
                ChildRef::Leaf(value) => self.value(node, value),
                ChildRef::LeafList(values) => {
                    values.iter().for_each(|(_, value)| self.value(node, value));
                }
                ChildRef::Container(inner) => self.enter(node, inner),
                ChildRef::List(entries) => {
                    for (_, entry) in entries.iter() {
                        if self.is_done() {
                            return;
                        }
                        self.enter(node, entry);
                    }
                }
                ChildRef::Any(_) => {}
            }
        }
    }

    fn enter(&mut self, node: NodeId, content: ContainerRef<'a>) {
        self.above.push((node, content));
        self.children(content);
        self.above.pop();
    }

    fn is_done(&self) -> bool {
        self.matches.len() > MATCHES_MAX
    }

    fn value(&mut self, node: NodeId, value: &str) {
        if self.is_done() || !self.contains_needle(value) {
            return;
        }

        let mut path = InstancePath::default();
        for (node, content) in &self.above {
            path.0.push(InstanceStep {
                node: *node,
                selector: self.schema.selector_of(*node, *content),
            });
        }
        path.0.push(InstanceStep { node, selector: Selector::None });

        let shown: String = value.chars().take(SHOWN_CHARS_MAX).collect();
        self.matches.push(json!({ "path": resource_path(self.schema, &path), "value": shown }));
    }

    fn contains_needle(&mut self, value: &str) -> bool {
        if !value.is_ascii() {
            return value.to_lowercase().contains(&self.needle);
        }

        value.clone_into(&mut self.lowered);
        self.lowered.make_ascii_lowercase();
        self.lowered.contains(&self.needle)
    }
}
