//! Matches the elements of a path against the schema.

use super::{Pattern, PatternStep, STEPS_PER_ELEMENT, is_of_origin};
use crate::gnmi::proto::PathElem;
use crate::gnmi::quoted_keys::unquoted;
use crate::gnmi::status::too_wide;
use crate::gnmi::without_module;
use quorate_model::base::steps::Steps;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Text;
use quorate_model::yang::types::short_values::parse_value;
use tonic::{Code, Status};

/// The wildcard for one element, or for the value of a key.
const ANY: &str = "*";
/// The wildcard for any number of elements, including none.
const ANY_LEVELS: &str = "...";

/// A depth-first search. The recursion is as deep as the schema and the path together.
struct NodeSearch<'a> {
    schema: &'a Schema,
    steps: &'a Steps<'a>,
    origin: &'a str,
    /// The steps from the root to the current node.
    current: Pattern,
    found: Vec<Pattern>,
}

/// Returns a pattern for each way in which the elements match the schema.
pub(super) fn find_patterns(
    schema: &Schema,
    origin: &str,
    elements: &[&PathElem],
    steps: &Steps<'_>,
) -> Result<Vec<Pattern>, Status> {
    let mut search = NodeSearch { schema, steps, origin, current: Vec::new(), found: Vec::new() };
    search.match_below(elements)?;
    Ok(search.found)
}

impl NodeSearch<'_> {
    /// Matches the remaining elements below the current node.
    fn match_below(&mut self, elements: &[&PathElem]) -> Result<(), Status> {
        self.steps.take(1).map_err(too_wide)?;
        let Some((first, rest)) = elements.split_first() else { return self.add_match() };

        match first.name.as_str() {
            // Every path includes all that is below its end.
            ANY_LEVELS if rest.is_empty() => self.add_match(),
            ANY_LEVELS => {
                // The wildcard ends here, or it takes one more level and stays in effect.
                ignore_mismatch(self.match_below(rest))?;
                self.enter_each_child(first, elements)
            }
            ANY => self.enter_each_child(first, rest),
            name => match self.child_named(name)? {
                Some(node) => self.enter(node, first, rest),
                None => Ok(()),
            },
        }
    }

    fn add_match(&mut self) -> Result<(), Status> {
        self.found.push(self.current.clone());
        self.steps.take_count(self.current.len() * STEPS_PER_ELEMENT).map_err(too_wide)
    }

    /// Returns `None` at the root.
    fn current_node(&self) -> Option<NodeId> {
        self.current.last().map(|step| step.node)
    }

    fn enter_each_child(&mut self, element: &PathElem, rest: &[&PathElem]) -> Result<(), Status> {
        for child in self.schema.children(self.current_node()) {
            ignore_mismatch(self.enter(*child, element, rest))?;
        }
        Ok(())
    }

    fn enter(
        &mut self,
        node: NodeId,
        element: &PathElem,
        rest: &[&PathElem],
    ) -> Result<(), Status> {
        let name = match element.name.as_str() {
            ANY | ANY_LEVELS => None,
            name => Some(Text::new(name)),
        };

        self.current.push(PatternStep { name, ..self.step_with_keys(node, element)? });
        let result = self.match_below(rest);
        self.current.pop();
        result
    }

    /// Returns the child with this name. Below a wildcard, it is not an error if there is none.
    fn child_named(&self, text: &str) -> Result<Option<NodeId>, Status> {
        let schema = self.schema;
        let parent = self.current_node();
        let candidates = self.candidates(text);

        // Most clients write no modules, although several modules may define the same name.
        let mut preferred = candidates.clone();
        preferred.retain(|node| match parent {
            Some(_) => schema.is_preferred(*node),
            None => is_of_origin(schema, self.origin, *node),
        });
        for nodes in [preferred.as_slice(), candidates.as_slice(), schema.meant_by(parent, text)] {
            if let [only] = nodes {
                return Ok(Some(*only));
            }
        }

        if !candidates.is_empty() {
            return Err(ambiguous_name(schema, &candidates));
        }
        if self.current.iter().any(PatternStep::is_wildcard) {
            return Ok(None);
        }
        Err(Status::unimplemented(schema.no_node(parent, without_module(text))))
    }

    /// Returns all children that a name can mean. It may begin with a module, or with its prefix.
    fn candidates(&self, text: &str) -> Vec<NodeId> {
        let parent = self.current_node();
        let Some((qualifier, name)) = text.split_once(':') else {
            return self.schema.children_named(parent, text).to_vec();
        };

        let is_of_module = |node: &NodeId| {
            let module = self.schema.module_of(*node);
            *module.name == *qualifier || *module.prefix == *qualifier
        };
        self.schema.children_named(parent, name).iter().copied().filter(is_of_module).collect()
    }

    /// Returns a step with the value for each key of `node`, as far as the element has one.
    fn step_with_keys(&self, node: NodeId, element: &PathElem) -> Result<PatternStep, Status> {
        let schema = self.schema;
        let keys = schema.keys(node);
        let mut values = vec![None; keys.len()];
        let mut written_keys = vec![None; keys.len()];

        for (name, text) in &element.key {
            let is_named = |key: NodeId| *schema.node(key).name == *without_module(name);
            let mut places = keys.iter().zip(values.iter_mut().zip(&mut written_keys));
            let Some((key, (value, written))) = places.find(|(key, _)| is_named(**key)) else {
                return Err(unknown_key(schema, keys, &element.name, name));
            };

            self.steps.take_count(text.len() / STEPS_PER_ELEMENT).map_err(too_wide)?;
            *value = if text == ANY { None } else { Some(parse_key(schema, *key, text)?) };
            *written = value.is_some().then(|| [Text::new(name), Text::new(text)]);
        }
        Ok(PatternStep { node, keys: values, name: None, written_keys })
    }
}

fn parse_key(schema: &Schema, key: NodeId, text: &str) -> Result<Text, Status> {
    parse_value(schema, key, text).map_err(|error| {
        let mut message = error.message;
        if unquoted(text).is_some() {
            message.push_str(": write the key without quotes");
        }
        Status::invalid_argument(message)
    })
}

/// A wildcard also leads to nodes that the rest of the path does not fit. That is not an error, so only
/// a lack of steps ends the search.
fn ignore_mismatch(result: Result<(), Status>) -> Result<(), Status> {
    match result {
        Err(status) if status.code() == Code::ResourceExhausted => Err(status),
        _ => Ok(()),
    }
}

fn ambiguous_name(schema: &Schema, candidates: &[NodeId]) -> Status {
    let mut names = Vec::new();
    for node in candidates {
        names.push(format!("{}:{}", schema.module_of(*node).name, schema.node(*node).name));
    }
    Status::invalid_argument(format!("write {}", names.join(" or ")))
}

fn unknown_key(schema: &Schema, keys: &[NodeId], list: &str, name: &str) -> Status {
    let names: Vec<_> = keys.iter().map(|key| &*schema.node(*key).name).collect();
    let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    Status::invalid_argument(format!("{name} is no key of {list}, which has {known}"))
}
