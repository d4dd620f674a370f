//! Finds all leafrefs without a target at once. For one compilation, each becomes a string whose
//! maximum length marks its statement. The schema then shows where each statement is used.

use super::ExplainedRepair;
use crate::base::text::line_at;
use crate::yang::libyang::CompileError;
use crate::yang::libyang::rewrite::outline::{OutlineStatement, TextPatch, local_name};
use crate::yang::libyang::sources::Sources;
use crate::yang::schema::{NodeId, NodeKind, Schema, Type, TypeId};
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet};

/// No real length has this bit, except the largest one.
const MARKED: u64 = 1 << 62;

fn mark(origin: &str, statement: &OutlineStatement) -> u64 {
    let offset = u64::try_from(statement.range.start).unwrap_or_default();
    MARKED + (u64::from(crc32fast::hash(origin.as_bytes())) << 28) + offset
}

fn outline(text: &str) -> Option<OutlineStatement> {
    let may_have_some = text.contains("leafref") || text.contains("require-instance");
    may_have_some.then(|| OutlineStatement::parse_all(text))?
}

fn is_leafref(statement: &OutlineStatement) -> bool {
    statement.keyword == "type" && statement.argument == "leafref"
}

pub(super) fn as_marks(origin: &str, text: &str) -> Vec<TextPatch> {
    let mut patches = Vec::new();
    for statement in outline(text).iter().flat_map(OutlineStatement::flattened) {
        if is_leafref(statement) {
            let string = format!("type string {{ length 0..{}; }}", mark(origin, statement));
            patches.push((statement.range.clone(), string));
        } else if statement.keyword == "require-instance" {
            patches.push((statement.range.clone(), String::new()));
        }
    }
    patches
}

/// Returns the repairs that make strings of the leafrefs that lack their target somewhere.
pub(super) fn without_target(marked: &Schema, sources: &Sources) -> Vec<ExplainedRepair> {
    let mut uses = BTreeMap::new();
    for node in (0..).map(NodeId).take(marked.nodes.len()) {
        if let Some(type_id) = marked.type_of(node) {
            add_uses(marked, type_id, node, &mut uses);
        }
    }

    let optional = optional_typedefs(sources);
    let mut repairs = Vec::new();
    for source in &sources.served {
        let Some(module) = outline(&source.text) else { continue };
        let is_optional =
            |it: &&OutlineStatement| it.keyword == "typedef" && optional.contains(&it.argument);
        let optional = Vec::from_iter(module.flattened().filter(is_optional));

        for statement in module.flattened().filter(|statement| is_leafref(statement)) {
            let path =
                String::from_iter(statement.first("path").unwrap_or_default().split_whitespace());
            let is_required = statement.first("require-instance") != Some("false")
                && !optional.iter().any(|typedef| typedef.range.contains(&statement.range.start));
            let mut leafs = uses.get(&mark(&source.origin, statement)).into_iter().flatten();
            let is_broken = |leaf: &&NodeId| {
                Reference { schema: marked, module: &module, leaf: **leaf }
                    .is_broken(&path, is_required)
            };
            let Some(leaf) = leafs.find(is_broken) else { continue };

            let reason = format!(
                "{} takes any string, because its target {path} is missing or is state, usually by a deviation",
                marked.path_names(*leaf)
            );
            let note = CompileError::at(
                &source.origin,
                line_at(&source.text, statement.range.start),
                &reason,
            );
            repairs.push((
                note,
                (source.origin.clone(), (statement.range.clone(), "type string;".to_owned())),
            ));
        }
    }
    repairs
}

/// Returns the names of the typedefs that are used with `require-instance false`, also through other
/// typedefs. libyang judges whether their targets may be state.
fn optional_typedefs(sources: &Sources) -> BTreeSet<SmolStr> {
    let mut open: Vec<SmolStr> = Vec::new();
    for source in sources.served.iter().filter(|it| it.text.contains("require-instance")) {
        let module = outline(&source.text).unwrap_or_default();
        let types = module.flattened().filter(|it| it.keyword == "type" && !is_leafref(it));
        let optional = types.filter(|it| it.first("require-instance") == Some("false"));
        open.extend(optional.map(|it| local_name(&it.argument).into()));
    }
    open.retain(|name| name != "instance-identifier");

    let mut bases: BTreeMap<SmolStr, Vec<SmolStr>> = BTreeMap::new();
    for source in sources.served.iter().filter(|it| !open.is_empty() && it.text.contains("typedef"))
    {
        let module = OutlineStatement::parse_all(&source.text).unwrap_or_default();
        for typedef in module.flattened().filter(|it| it.keyword == "typedef") {
            let base = typedef.first("type").map(|name| local_name(name).into());
            bases.entry(typedef.argument.clone()).or_default().extend(base);
        }
    }

    let mut found = BTreeSet::new();
    while let Some(name) = open.pop() {
        open.extend(bases.remove(&name).unwrap_or_default());
        found.insert(name);
    }
    found
}

fn add_uses(schema: &Schema, type_id: TypeId, leaf: NodeId, uses: &mut BTreeMap<u64, Vec<NodeId>>) {
    let info = schema.type_info(type_id);
    if let Type::Union(members) = info {
        members.iter().for_each(|member| add_uses(schema, *member, leaf, uses));
    } else if let Type::String { lengths, .. } = info
        && let [(0, mark @ MARKED..)] = **lengths
    {
        uses.entry(mark).or_default().push(leaf);
    }
}

/// One use of a leafref, with the text that declares its prefixes.
struct Reference<'a> {
    schema: &'a Schema,
    module: &'a OutlineStatement,
    leaf: NodeId,
}

impl Reference<'_> {
    /// In doubt, it leaves the verdict to libyang.
    fn is_broken(&self, path: &str, is_required: bool) -> bool {
        let parts = || path.split(['[', ']']);
        let way = String::from_iter(parts().step_by(2));

        // The leafref itself can be the reason why a module is implemented.
        let is_implemented = |step: &str| {
            let module = self.schema.module_by_name(self.module.module_of(step));
            !step.contains(':') || module.is_some_and(|id| self.schema.module(id).implemented)
        };
        if way.contains('(') || !way.split('/').all(is_implemented) {
            return false;
        }

        let needs_configuration = is_required && self.schema.node(self.leaf).config;
        let fits = |target: &NodeId| !needs_configuration || self.schema.node(*target).config;
        let mut keys = parts().filter_map(|predicate| Some(predicate.split_once("=current()/")?.1));
        !self.targets(&way).iter().any(fits) || keys.any(|key| self.targets(key).is_empty())
    }

    fn targets(&self, way: &str) -> Vec<NodeId> {
        let mut places = vec![(!way.starts_with('/')).then_some(self.leaf)];
        for step in way.split('/').filter(|step| !step.is_empty()) {
            places = match step {
                ".." => {
                    places.into_iter().flatten().map(|node| self.schema.node(node).parent).collect()
                }
                _ => places
                    .into_iter()
                    .flat_map(|parent| self.children(parent, step))
                    .map(Some)
                    .collect(),
            };
        }
        places.into_iter().flatten().filter(|node| self.schema.type_of(*node).is_some()).collect()
    }

    fn children(&self, parent: Option<NodeId>, step: &str) -> Vec<NodeId> {
        let schema = self.schema;
        let mut found = schema.children_named(parent, local_name(step)).to_vec();

        // The operation or notification around the leaf is no child of its parent, nor is an output.
        found
            .extend(schema.ancestors(self.leaf).filter(|node| schema.node(*node).parent == parent));
        let is_operation = |node: &NodeId| {
            matches!(schema.node(*node).kind, NodeKind::Rpc { .. } | NodeKind::Action { .. })
        };
        found.extend(parent.filter(is_operation).into_iter().flat_map(|node| schema.output(node)));

        let module = step.contains(':').then(|| self.module.module_of(step));
        found.retain(|node| {
            *schema.node(*node).name == *local_name(step)
                && module.is_none_or(|name| *schema.module_of(*node).name == *name)
        });
        found.dedup();
        found
    }
}
