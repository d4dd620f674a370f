//! Finds the schema nodes that a path means (2.2.2). A path with wildcards can mean many.

mod search;

use self::search::find_patterns;
use super::proto::{Path, PathElem};
use super::status::{at_path, too_wide};
use quorate_model::base::limits::DEPTH_MAX;
use quorate_model::base::steps::Steps;
use quorate_model::request::filter::Filter;
use quorate_model::request::filter::subtree::SubtreeBuilder;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::OPENCONFIG_PREFIX;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{ContainerRef, Text};
use std::collections::{BTreeMap, BTreeSet};
use tonic::Status;

/// The steps for an element of a result. They limit its memory.
const STEPS_PER_ELEMENT: usize = 16;

/// A path together with its prefix, and the schema nodes that it means.
#[derive(Clone)]
pub struct ResolvedPath {
    /// The origin and the target, which responses repeat.
    pub(super) prefix: Path,
    /// The path as the client has written it, for messages.
    pub(super) text: String,
    /// Invariant: there is at least one, and none begins with another.
    pub(super) patterns: Vec<Pattern>,
    /// For the root of an origin that has only some of the top-level nodes, these nodes.
    pub(super) tops: Option<Vec<NodeId>>,
    /// The nodes with `telemetry-atomic` that the subscriptions of one request divide among them.
    /// Their notifications are not atomic, because each would replace the leafs of the others.
    pub(super) divided: BTreeSet<NodeId>,
}

/// The steps from the root to one schema node. It is empty for the root.
pub(super) type Pattern = Vec<PatternStep>;

/// An element of a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PatternStep {
    pub(super) node: NodeId,
    /// One value for each key of the list. `None` matches all values.
    pub(super) keys: Vec<Option<Text>>,
    /// The name as the client has written it. `None` for a wildcard.
    pub(super) name: Option<Text>,
    /// For each of `keys` that has a value, its name and its value as the client has written them.
    pub(super) written_keys: Vec<Option<[Text; 2]>>,
}

impl PatternStep {
    /// Returns whether an entry of its list has these keys.
    pub(super) fn matches(&self, schema: &Schema, entry: ContainerRef<'_>) -> bool {
        let mut keys = schema.keys(self.node).iter().zip(&self.keys);
        keys.all(|(key, wanted)| wanted.is_none() || entry.leaf(*key) == wanted.as_deref())
    }

    /// Returns how the client has written the key at this index, if it has named this value.
    pub(super) fn written_key(&self, index: usize, value: &str) -> Option<&[Text; 2]> {
        let is_named = self.keys.get(index)?.as_deref() == Some(value);
        self.written_keys.get(index)?.as_ref().filter(|_| is_named)
    }

    fn is_wildcard(&self) -> bool {
        self.name.is_none()
    }

    pub(super) fn has_all_keys(&self) -> bool {
        self.keys.iter().all(Option::is_some)
    }

    /// Returns the only instance that it matches, or a whole list.
    pub(super) fn instance(&self) -> Option<InstanceStep> {
        if self.is_wildcard() {
            return None;
        }

        let selector = if self.keys.iter().all(Option::is_none) {
            Selector::None
        } else {
            Selector::Keys(self.keys.iter().cloned().collect::<Option<_>>()?)
        };
        Some(InstanceStep { node: self.node, selector })
    }

    /// Opens the element for this step in a subtree filter.
    fn start_in(&self, schema: &Schema, filter: &mut SubtreeBuilder<'_>) {
        filter.start(vec![self.node]);

        for (key, value) in schema.keys(self.node).iter().zip(&self.keys) {
            if let Some(value) = value {
                filter.start(vec![*key]);
                filter.value(vec![(*key, value.clone())]);
                filter.end();
            }
        }
    }
}

impl ResolvedPath {
    /// Resolves a path. The status is `Unimplemented` if the models have no such node.
    pub(super) fn new(
        schema: &Schema,
        prefix: Option<&Path>,
        path: Option<&Path>,
        steps: &Steps<'_>,
    ) -> Result<Self, Status> {
        let elements = elements_of(prefix, path)?;
        let origin = origin_of(schema, prefix, path)?;
        let text = text_of(&elements);
        steps.take_count(text.len() / STEPS_PER_ELEMENT).map_err(too_wide)?;

        let mut patterns = find_patterns(schema, origin, &elements, steps)
            .map_err(|status| Status::new(status.code(), at_path(&text, status.message())))?;
        if patterns.is_empty() {
            return Err(Status::unimplemented(at_path(&text, "the models have no such node")));
        }
        keep_outermost(&mut patterns);

        let is_root = patterns.iter().any(Vec::is_empty);
        let tops = if is_root { tops_of(schema, origin) } else { None };
        let target = prefix.map(|prefix| prefix.target.clone()).unwrap_or_default();
        let prefix = Path { origin: origin.to_owned(), target, ..Path::default() };
        Ok(Self { prefix, text, patterns, tops, divided: BTreeSet::new() })
    }

    /// Returns the path unless it has wildcards. Only its last step may be a whole list.
    pub(super) fn only_instance(&self) -> Option<InstancePath> {
        let [pattern] = self.patterns.as_slice() else { return None };
        if let Some((_, ancestors)) = pattern.split_last()
            && !ancestors.iter().all(PatternStep::has_all_keys)
        {
            return None;
        }

        let steps = pattern.iter().map(PatternStep::instance).collect::<Option<_>>()?;
        Some(InstancePath(steps))
    }

    /// Returns a filter that selects these instances, and perhaps the keys of some other entries.
    /// Returns `None` if the path means all data.
    pub(super) fn filter(&self, schema: &Schema) -> Option<Filter> {
        Self::filter_for_all(schema, std::slice::from_ref(self))
    }

    /// Returns one filter for all these paths.
    pub(super) fn filter_for_all(schema: &Schema, paths: &[Self]) -> Option<Filter> {
        let mut filter = SubtreeBuilder::new(schema);
        let patterns =
            paths.iter().flat_map(|path| path.patterns.iter().map(|it| (it, &path.tops)));
        for (pattern, tops) in patterns {
            if pattern.is_empty() {
                for top in tops.as_ref()? {
                    filter.start(vec![*top]);
                    filter.end();
                }
            }

            for step in pattern {
                step.start_in(schema, &mut filter);
            }

            // The next pattern begins at the root again.
            while filter.end() {}
        }
        Some(Filter::Subtree(filter.finish()))
    }
}

/// Returns the nodes with `telemetry-atomic` that one pattern passes through, and that another one
/// reaches too.
pub(super) fn divided_nodes(schema: &Schema, paths: &[ResolvedPath]) -> BTreeSet<NodeId> {
    let mut passes: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut ends = BTreeSet::new();
    for pattern in paths.iter().flat_map(|path| &path.patterns) {
        ends.insert(pattern.last().map(|step| step.node));
        for step in pattern.iter().rev().skip(1).filter(|step| schema.node(step.node).is_atomic) {
            *passes.entry(step.node).or_default() += 1;
        }
    }

    let is_covered = |node: NodeId| {
        ends.contains(&None)
            || schema.path_to(Some(node)).into_iter().any(|above| ends.contains(&Some(above)))
    };
    passes.retain(|node, count| *count > 1 || is_covered(*node));
    passes.into_keys().collect()
}

/// Returns the elements of the prefix, followed by those of the path.
#[expect(deprecated, reason = "a path in the old form must not count as the root")]
fn elements_of<'a>(
    prefix: Option<&'a Path>,
    path: Option<&'a Path>,
) -> Result<Vec<&'a PathElem>, Status> {
    let mut elements: Vec<&PathElem> = Vec::new();
    for part in prefix.into_iter().chain(path) {
        if part.elem.is_empty() && !part.element.is_empty() {
            let message = "a path needs the field elem: element is deprecated";
            return Err(Status::invalid_argument(message));
        }
        elements.extend(&part.elem);
    }

    if elements.len() > DEPTH_MAX || elements.iter().any(|element| element.name.is_empty()) {
        let message = format!("a path has at most {DEPTH_MAX} elements, and each needs a name");
        return Err(Status::invalid_argument(message));
    }
    Ok(elements)
}

/// Returns the origin of the prefix, or else that of the path. It is empty if neither has one.
fn origin_of<'a>(
    schema: &Schema,
    prefix: Option<&'a Path>,
    path: Option<&'a Path>,
) -> Result<&'a str, Status> {
    let mut origins = prefix.into_iter().chain(path).map(|part| part.origin.as_str());
    let origin = origins.find(|origin| !origin.is_empty()).unwrap_or_default();

    if matches!(origin, "" | "openconfig" | "rfc7951") || schema.module_by_name(origin).is_some() {
        return Ok(origin);
    }
    Err(Status::unimplemented(format!(
        "the origin {origin} is unknown: use none, openconfig, rfc7951 or the name of a module"
    )))
}

fn is_of_origin(schema: &Schema, origin: &str, node: NodeId) -> bool {
    // The default origin is `openconfig` (2.7.1).
    let is_openconfig = matches!(origin, "" | "openconfig");
    let module = &*schema.module_of(node).name;
    module == origin || (is_openconfig && module.starts_with(OPENCONFIG_PREFIX))
}

/// Returns the top-level nodes below the root of an origin, or `None` if it has all of them.
fn tops_of(schema: &Schema, origin: &str) -> Option<Vec<NodeId>> {
    if origin.is_empty() {
        return None;
    }

    let mut tops = schema.top.to_vec();
    tops.retain(|node| is_of_origin(schema, origin, *node));
    if tops.is_empty() && origin == "rfc7951" {
        return None;
    }
    Some(tops)
}

/// Removes each pattern that begins with another one, so that no data are sent twice.
fn keep_outermost(patterns: &mut Vec<Pattern>) {
    // The names do not count, because the same node may be reached with and without a wildcard.
    patterns.sort_by_cached_key(|pattern| {
        pattern.iter().map(|step| (step.node, step.keys.clone())).collect::<Vec<_>>()
    });
    patterns.dedup_by(|later, earlier| begins_with(later, earlier));
}

fn begins_with(pattern: &[PatternStep], prefix: &[PatternStep]) -> bool {
    let mut pairs = pattern.iter().zip(prefix);
    prefix.len() <= pattern.len()
        && pairs.all(|(own, other)| own.node == other.node && own.keys == other.keys)
}

/// Returns the usual text form of a path, such as `/interfaces/interface[name=eth0]`.
fn text_of(elements: &[&PathElem]) -> String {
    if elements.is_empty() {
        return "/".to_owned();
    }

    let mut text = String::new();
    for element in elements {
        text.push('/');
        text.push_str(&element.name);
        for (key, value) in &element.key {
            text.extend(["[", key.as_str(), "=", value.as_str(), "]"]);
        }
    }
    text
}
