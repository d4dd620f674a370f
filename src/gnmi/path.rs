//! Finds the schema nodes that a path means (2.2.2). A path with wildcards can mean many.

use super::proto::{Path, PathElem};
use super::quoted_keys::unquoted;
use super::status::{at_path, too_wide};
use crate::base::limits::DEPTH_MAX;
use crate::base::steps::Steps;
use crate::management::filter::Filter;
use crate::management::filter::subtree::SubtreeBuilder;
use crate::yang::path::{InstanceStep, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Container, Text};
use crate::yang::types::short_values::parse_value;
use tonic::{Code, Status};

/// The steps for an element of a result. They limit its memory.
const STEPS_PER_ELEMENT: usize = 16;

/// A path with its prefix.
pub(crate) struct ResolvedPath {
    /// The origin and the target, which responses repeat.
    pub(super) prefix: Path,
    pub(super) text: String,
    /// Invariant: there is at least one, and none begins with another.
    pub(super) patterns: Vec<Vec<PatternStep>>,
    /// The top-level nodes of the origin, if it has only some.
    pub(super) tops: Option<Vec<NodeId>>,
}

/// An element of a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PatternStep {
    pub(super) node: NodeId,
    /// `None` matches all values.
    pub(super) keys: Vec<Option<Text>>,
    /// The name as the client has written it. `None` for a wildcard.
    pub(super) name: Option<Text>,
}

impl PatternStep {
    /// Returns whether an entry of its list has these keys.
    pub(super) fn matches(&self, schema: &Schema, entry: &Container) -> bool {
        let mut keys = schema.keys(self.node).iter().zip(&self.keys);
        keys.all(|(key, wanted)| wanted.is_none() || entry.leaf(*key) == wanted.as_deref())
    }

    /// Returns the only instance that it matches, or a whole list.
    pub(super) fn instance(&self) -> Option<InstanceStep> {
        let selector = match self.keys.iter().all(Option::is_none) {
            true => Selector::None,
            false => Selector::Keys(self.keys.iter().cloned().collect::<Option<_>>()?),
        };
        self.name.as_ref().map(|_| InstanceStep { node: self.node, selector })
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
        let parts = || prefix.into_iter().chain(path);
        #[expect(deprecated, reason = "such a path must not count as the root")]
        if parts().any(|it| it.elem.is_empty() && !it.element.is_empty()) {
            return Err(Status::invalid_argument(
                "a path needs the field elem: element is deprecated",
            ));
        }
        let elements = Vec::from_iter(parts().flat_map(|it| &it.elem));
        if elements.len() > DEPTH_MAX || elements.iter().any(|it| it.name.is_empty()) {
            return Err(Status::invalid_argument(format!(
                "a path has at most {DEPTH_MAX} elements, and each needs a name"
            )));
        }
        let origin = parts().map(|it| &*it.origin).find(|it| !it.is_empty()).unwrap_or_default();
        if !matches!(origin, "" | "openconfig" | "rfc7951")
            && schema.module_by_name(origin).is_none()
        {
            return Err(Status::unimplemented(format!(
                "the origin {origin} is unknown: use none, openconfig, rfc7951 or the name of a module"
            )));
        }
        let text = text_of(&elements);
        steps.take_count(text.len() / STEPS_PER_ELEMENT).map_err(too_wide)?;
        let mut search = NodeSearch { schema, steps, origin, way: Vec::new(), found: Vec::new() };
        search
            .below(&elements)
            .map_err(|it| Status::new(it.code(), at_path(&text, it.message())))?;
        let tops = Vec::from_iter(
            schema.top.iter().copied().filter(|it| !origin.is_empty() && search.is_of_origin(*it)),
        );
        let tops = Some(tops).filter(|it| !it.is_empty() || !matches!(origin, "" | "rfc7951"));
        let mut patterns = search.found;
        patterns.sort_by_cached_key(|it| {
            Vec::from_iter(it.iter().map(|step| (step.node, step.keys.clone())))
        });
        patterns.dedup_by(|inner, outer| {
            outer.len() <= inner.len()
                && outer.iter().zip(&*inner).all(|(a, b)| (a.node, &a.keys) == (b.node, &b.keys))
        });
        if patterns.is_empty() {
            return Err(Status::unimplemented(at_path(&text, "the models have no such node")));
        }
        let target = prefix.map(|it| it.target.clone()).unwrap_or_default();
        let tops = tops.filter(|_| patterns.iter().any(Vec::is_empty));
        Ok(Self {
            prefix: Path { origin: origin.to_owned(), target, ..Path::default() },
            text,
            patterns,
            tops,
        })
    }

    /// Returns a filter that selects these instances, and perhaps the keys of some other entries.
    pub(super) fn filter(&self, schema: &Schema) -> Option<Filter> {
        let mut filter = SubtreeBuilder::new(schema);
        for pattern in &self.patterns {
            if pattern.is_empty() {
                for top in self.tops.as_ref()? {
                    filter.start(vec![*top]);
                    filter.end();
                }
            }
            for step in pattern {
                filter.start(vec![step.node]);
                for (key, value) in schema
                    .keys(step.node)
                    .iter()
                    .zip(&step.keys)
                    .filter_map(|(key, it)| Some((*key, it.clone()?)))
                {
                    filter.start(vec![key]);
                    filter.value(vec![(key, value)]);
                    filter.end();
                }
            }
            while filter.end() {}
        }
        Some(Filter::Subtree(filter.finish()))
    }
}

fn text_of(elements: &[&PathElem]) -> String {
    let step = |it: &&PathElem| {
        it.key
            .iter()
            .fold(it.name.clone(), |text, (key, value)| text + "[" + key + "=" + value + "]")
    };
    format!("/{}", Vec::from_iter(elements.iter().map(step)).join("/"))
}

/// The recursion is as deep as the schema and the path together.
struct NodeSearch<'a> {
    schema: &'a Schema,
    steps: &'a Steps<'a>,
    origin: &'a str,
    way: Vec<PatternStep>,
    found: Vec<Vec<PatternStep>>,
}

impl NodeSearch<'_> {
    /// The default origin is `openconfig` (2.7.1).
    fn is_of_origin(&self, node: NodeId) -> bool {
        let module = &*self.schema.module_of(node).name;
        module == self.origin
            || matches!(self.origin, "" | "openconfig") && module.starts_with("openconfig-")
    }

    fn below(&mut self, elements: &[&PathElem]) -> Result<(), Status> {
        self.steps.take(1).map_err(too_wide)?;
        let Some((first, rest)) =
            elements.split_first().filter(|(first, rest)| first.name != "..." || !rest.is_empty())
        else {
            self.found.push(self.way.clone());
            return self.steps.take_count(self.way.len() * STEPS_PER_ELEMENT).map_err(too_wide);
        };
        let (schema, parent) = (self.schema, self.way.last().map(|it| it.node));
        let if_matching = |result: Result<(), Status>| {
            result.or_else(|it| if it.code() == Code::ResourceExhausted { Err(it) } else { Ok(()) })
        };
        let rest = match &*first.name {
            "..." => if_matching(self.below(rest)).map(|()| elements)?,
            "*" => rest,
            name => {
                return self
                    .named(parent, name)?
                    .into_iter()
                    .try_for_each(|node| self.enter(node, first, rest));
            }
        };
        schema
            .children(parent)
            .iter()
            .try_for_each(|node| if_matching(self.enter(*node, first, rest)))
    }

    /// Returns the child with this name. Below a wildcard, it is no error if there is none.
    fn named(&self, parent: Option<NodeId>, text: &str) -> Result<Option<NodeId>, Status> {
        let schema = self.schema;
        let all = match text.split_once(':') {
            Some((module, name)) => {
                let is_it = |it: &NodeId| {
                    [&schema.module_of(*it).name, &schema.module_of(*it).prefix]
                        .iter()
                        .any(|it| ***it == *module)
                };
                schema.children_named(parent, name).iter().copied().filter(is_it).collect()
            }
            None => schema.children_named(parent, text).to_vec(),
        };
        let is_preferred = |node: &NodeId| {
            parent.map_or_else(
                || self.is_of_origin(*node),
                |it| schema.node(it).module == schema.node(*node).module,
            )
        };
        match (
            &*Vec::from_iter(all.iter().copied().filter(is_preferred)),
            &*all,
            schema.meant_by(parent, text),
        ) {
            ([only], _, _) | (_, [only], _) | (_, _, [only]) => Ok(Some(*only)),
            (_, [], _) if self.way.iter().any(|it| it.name.is_none()) => Ok(None),
            (_, [], _) => Err(Status::unimplemented(
                schema.no_node(parent, text.rsplit(':').next().unwrap_or(text)),
            )),
            _ => {
                let names =
                    Vec::from_iter(all.iter().map(|it| {
                        format!("{}:{}", schema.module_of(*it).name, schema.node(*it).name)
                    }));
                Err(Status::invalid_argument(format!("write {}", names.join(" or "))))
            }
        }
    }

    fn enter(
        &mut self,
        node: NodeId,
        element: &PathElem,
        rest: &[&PathElem],
    ) -> Result<(), Status> {
        let (schema, all) = (self.schema, self.schema.keys(node));
        let mut keys = vec![None; all.len()];
        for (name, value) in &element.key {
            let is_it = |key: &NodeId| Some(&*schema.node(*key).name) == name.rsplit(':').next();
            let Some((key, slot)) = all.iter().zip(&mut keys).find(|(key, _)| is_it(key)) else {
                let names = Vec::from_iter(all.iter().map(|it| &*schema.node(*it).name)).join(", ");
                return Err(Status::invalid_argument(format!(
                    "{name} is no key of {}, which has {}",
                    element.name,
                    if all.is_empty() { "none" } else { &names }
                )));
            };
            self.steps.take_count(value.len() / STEPS_PER_ELEMENT).map_err(too_wide)?;
            let advice = unquoted(value).map_or("", |_| ": write the key without quotes");
            *slot = (value != "*")
                .then(|| parse_value(schema, *key, value))
                .transpose()
                .map_err(|error| Status::invalid_argument(error.message + advice))?;
        }
        self.way.push(PatternStep {
            node,
            keys,
            name: (!matches!(&*element.name, "*" | "...")).then(|| Text::new(&element.name)),
        });
        let result = self.below(rest);
        self.way.pop();
        result
    }
}
