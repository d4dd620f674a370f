//! Refuses modules that are too large before libyang expands them. Thirty groupings that each use the next one
//! twice fit into a few lines.

use super::CompileError;
use super::rewrite::outline::{OutlineStatement, defines_node, local_name};
use super::sources::Sources;
use crate::base::limits::{DEPTH_MAX, SCHEMA_NODES_MAX};
use crate::base::text::line_at;
use smol_str::SmolStr;
use std::collections::BTreeMap;

/// The module and the name of a grouping or typedef, and whether it is a typedef.
type DefinitionName = (SmolStr, SmolStr, bool);

/// The size of a statement before its groupings or typedefs are expanded.
#[derive(Default)]
struct OwnSize {
    nodes: u64,
    uses: Vec<DefinitionName>,
}

/// Returns an error at the first statement that exceeds the limit.
pub(super) fn check(sources: &Sources) -> Result<(), CompileError> {
    let (mut sizes, mut names) = (Vec::new(), BTreeMap::new());
    let keeps = |keyword: &str, depth| {
        depth < 2
            || defines_node(local_name(keyword))
            || matches!(
                keyword,
                "prefix"
                    | "grouping"
                    | "uses"
                    | "augment"
                    | "input"
                    | "output"
                    | "typedef"
                    | "type"
            )
    };
    for source in &sources.served {
        let Some(module) = OutlineStatement::read(&source.text, &keeps) else { continue };
        let name = |it: &OutlineStatement| {
            (
                module.module_of(&it.argument).into(),
                local_name(&it.argument).into(),
                it.keyword.starts_with("type"),
            )
        };
        let is_definition = |it: &OutlineStatement| matches!(&*it.keyword, "grouping" | "typedef");
        for statement in module
            .flattened()
            .filter(|it| is_definition(it))
            .chain(module.children.iter().filter(|it| !is_definition(it)))
        {
            let (mut size, mut open) = (OwnSize::default(), vec![statement]);
            while let Some(inner) = open.pop() {
                size.nodes += 1;
                size.uses.extend(matches!(&*inner.keyword, "uses" | "type").then(|| name(inner)));
                open.extend(inner.children.iter().filter(|it| {
                    !is_definition(it) && (it.keyword != "type" || statement.keyword == "typedef")
                }));
            }
            names.extend(is_definition(statement).then(|| (name(statement), sizes.len())));
            sizes.push((size, is_definition(statement), source, statement.range.start));
        }
    }
    let definitions =
        names.iter().filter_map(|(name, at)| Some((name, &sizes.get(*at)?.0))).collect();
    let (mut known, mut total) = (BTreeMap::new(), 0_u64);
    for (size, is_definition, source, start) in &sizes {
        let nodes = expanded(size, &definitions, &mut known, 0);
        total = total.saturating_add(if *is_definition { 0 } else { nodes });
        if nodes.max(total) > SCHEMA_NODES_MAX {
            let reason = format!(
                "with this statement, the modules have more than {SCHEMA_NODES_MAX} nodes, or are nested too deeply"
            );
            return Err(CompileError::at(&source.origin, line_at(&source.text, *start), &reason));
        }
    }
    Ok(())
}

/// A circle counts nothing, because libyang reports it.
fn expanded<'a>(
    size: &'a OwnSize,
    definitions: &BTreeMap<&DefinitionName, &'a OwnSize>,
    known: &mut BTreeMap<&'a DefinitionName, u64>,
    depth: usize,
) -> u64 {
    if depth > DEPTH_MAX {
        return u64::MAX;
    }
    let mut nodes = size.nodes;
    for name in &size.uses {
        if let (None, Some(used)) = (known.get(name), definitions.get(name)) {
            known.insert(name, 0);
            let inner = expanded(used, definitions, known, depth + 1);
            known.insert(name, inner);
        }
        nodes = nodes.saturating_add(known.get(name).copied().unwrap_or(0));
    }
    nodes
}
