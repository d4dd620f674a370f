//! Compiles the typedefs and groupings of modules on their own, so that two revisions can be compared.
//!
//! A schema has only the definitions that its nodes use. Here, a further module gives each one a
//! node. The other modules lose their own nodes, so the result does not depend on them.

use super::rewrite::outline::{OutlineStatement, TextPatch, appended, local_name, patched};
use super::sources::Sources;
use super::{CompileError, CompileOptions, compile, modules};
use crate::yang::schema::{Module, NodeId, Schema, Type};
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// The module with the nodes. Its leafrefs have their original paths, but not their targets.
pub const MODULE: &str = "quorate-definitions";

/// The top-level statements that a definition may depend on, besides other definitions.
const NEEDED: [&str; 10] = [
    "belongs-to",
    "extension",
    "feature",
    "identity",
    "import",
    "include",
    "namespace",
    "prefix",
    "revision",
    "yang-version",
];

/// The top-level typedefs and groupings of all modules and submodules of a schema.
pub struct Definitions<'s> {
    modules: &'s [Module],
    texts: Vec<(Arc<str>, OutlineStatement)>,
    by_name: BTreeMap<DefinitionName, Definition>,
}

/// The name of a typedef or grouping. One in a submodule has the name of the module.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DefinitionName {
    kind: DefinitionKind,
    module: SmolStr,
    name: SmolStr,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum DefinitionKind {
    Typedef,
    Grouping,
}

/// A definition in all revisions of its module that the schema has.
#[derive(Default)]
struct Definition {
    /// Its statements in each revision, without layout and documentation.
    contents: BTreeSet<String>,
    uses: BTreeSet<DefinitionName>,
    is_implemented: bool,
}

/// A schema with a leaf for each typedef, and a container for each grouping.
pub struct InstantiatedDefinitions {
    /// It serves only for comparisons, and cannot validate data.
    pub schema: Schema,
    /// The nodes, in the order of the names.
    pub nodes: Vec<NodeId>,
}

/// The original path of each leafref, by the name of the leaf that stands in for its target.
type LeafrefPaths = BTreeMap<String, String>;

impl<'s> Definitions<'s> {
    /// Reads the texts of the modules.
    pub fn from_schema(schema: &'s Schema) -> Self {
        let mut texts = Vec::new();
        let mut by_name = BTreeMap::<_, Definition>::new();
        for module in &schema.modules {
            let submodules = module.submodules.iter().map(|submodule| &submodule.source);
            for source in submodules.chain([&module.source]) {
                let text = source.text();
                let Some(outline) = OutlineStatement::parse_all(&text) else { continue };

                for statement in &outline.children {
                    let Some(name) = defined_by(&outline, statement) else { continue };
                    let definition = by_name.entry(name).or_default();
                    definition.contents.insert(content(&outline, statement));
                    definition.uses.extend(used_in(&outline, statement));
                    definition.is_implemented |= module.implemented;
                }
                texts.push((text, outline));
            }
        }
        Self { modules: &schema.modules, texts, by_name }
    }

    /// Returns the definitions of implemented modules that `later` still has, but with other
    /// statements, or with other statements in a definition that they use.
    pub fn changed_in(&self, later: &Definitions<'_>) -> Vec<DefinitionName> {
        let differs = |name: &DefinitionName| {
            let before = self.by_name.get(name).map(|definition| &definition.contents);
            before != later.by_name.get(name).map(|definition| &definition.contents)
        };
        self.by_name
            .keys()
            .filter(|name| self.is_implemented(name) && later.is_implemented(name))
            .filter(|name| self.reached_from(std::slice::from_ref(*name)).iter().any(differs))
            .cloned()
            .collect()
    }

    fn is_implemented(&self, name: &DefinitionName) -> bool {
        self.by_name.get(name).is_some_and(|definition| definition.is_implemented)
    }

    /// Returns these definitions, and all that they use at any depth.
    pub fn reached_from(&self, names: &[DefinitionName]) -> BTreeSet<DefinitionName> {
        let mut reached = BTreeSet::new();
        let mut open = Vec::from_iter(names);
        while let Some(name) = open.pop() {
            if reached.insert(name.clone())
                && let Some(definition) = self.by_name.get(name)
            {
                open.extend(&definition.uses);
            }
        }
        reached
    }

    /// Returns the definitions that the nodes of the modules use at any depth.
    pub fn reached_from_nodes(&self) -> BTreeSet<DefinitionName> {
        let mut used = Vec::new();
        for (_, outline) in &self.texts {
            let others = outline.children.iter().filter(|top| defined_by(outline, top).is_none());
            used.extend(others.flat_map(|statement| used_in(outline, statement)));
        }
        self.reached_from(&used)
    }

    /// Compiles a node for each of these definitions, with these features (module and name).
    ///
    /// # Errors
    /// A definition is invalid, or valid only in certain places, or the nodes are too many.
    pub fn instantiate(
        &self,
        names: &[DefinitionName],
        features: &[(String, String)],
    ) -> Result<InstantiatedDefinitions, CompileError> {
        let mut paths = LeafrefPaths::new();
        let options = self.options(names, features, &mut paths);

        let mut sources = Sources::new(&options);
        let (context, _) = modules::load(&options, &mut sources)
            .map_err(|failed| without_own_path(failed.error))?;
        let mut schema = compile::schema(context, &sources, &options)?;

        for type_ in &mut schema.types {
            if let Type::Leafref { path, .. } = type_
                && let Some(original) = paths.get(path.trim_start_matches('/'))
            {
                *path = original.as_str().into();
            }
        }
        let node = |number| schema.children_named(None, &node_name(number)).first().copied();
        let nodes: Option<_> = (0..names.len()).map(node).collect();
        let nodes = nodes.ok_or_else(|| CompileError::without_location("its node is missing"))?;
        Ok(InstantiatedDefinitions { schema, nodes })
    }

    fn options(
        &self,
        names: &[DefinitionName],
        features: &[(String, String)],
        paths: &mut LeafrefPaths,
    ) -> CompileOptions {
        let mut options = CompileOptions {
            modules: vec![(MODULE.to_owned(), None)],
            features: features.to_vec(),
            ..CompileOptions::default()
        };
        for module in self.modules.iter().filter(|module| module.implemented) {
            options.revisions.insert(module.name.to_string(), module.revision.to_string());
        }

        let reached = self.reached_from(names);
        for (text, outline) in &self.texts {
            let patches = reducing_patches(text, outline, &reached, paths);
            options.sources.push((outline.argument.to_string(), patched(text, patches).into()));
        }
        let text = module_with_nodes(names, &options.revisions, paths);
        options.sources.push((MODULE.to_owned(), text.into()));
        options
    }
}

/// Removes the path of a node that only stands in for a definition.
fn without_own_path(mut error: CompileError) -> CompileError {
    if let Some(start) = error.reason.find(&format!(" (at /{MODULE}:")) {
        error.reason.truncate(start);
    }
    error
}

impl DefinitionName {
    fn new(kind: DefinitionKind, module: &OutlineStatement, name: &str) -> Self {
        Self { kind, module: module.module_of(name).into(), name: local_name(name).into() }
    }
}

impl fmt::Display for DefinitionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keyword = match self.kind {
            DefinitionKind::Typedef => "typedef",
            DefinitionKind::Grouping => "grouping",
        };
        write!(f, "{keyword} {}:{}", self.module, self.name)
    }
}

fn defined_by(module: &OutlineStatement, statement: &OutlineStatement) -> Option<DefinitionName> {
    let kind = match &*statement.keyword {
        "typedef" => DefinitionKind::Typedef,
        "grouping" => DefinitionKind::Grouping,
        _ => return None,
    };
    Some(DefinitionName::new(kind, module, &statement.argument))
}

/// Returns the names that a statement uses. Built-in types and nested definitions are among them.
fn used_in(
    module: &OutlineStatement,
    statement: &OutlineStatement,
) -> impl Iterator<Item = DefinitionName> {
    statement.flattened().filter_map(move |inner| {
        let kind = match &*inner.keyword {
            "type" => DefinitionKind::Typedef,
            "uses" => DefinitionKind::Grouping,
            _ => return None,
        };
        Some(DefinitionName::new(kind, module, &inner.argument))
    })
}

/// Returns a text that changes with the statements of a definition, and with the imports it needs.
fn content(module: &OutlineStatement, definition: &OutlineStatement) -> String {
    let line = |statement: &OutlineStatement| {
        let OutlineStatement { keyword, argument, children, .. } = statement;
        format!("{keyword} {argument} {}\n", children.len())
    };
    let own: String = definition.flattened().map(line).collect();

    let is_needed = |import: &&OutlineStatement| {
        import.first("prefix").is_some_and(|prefix| own.contains(&format!("{prefix}:")))
    };
    let imports = module.all("import").filter(is_needed).flat_map(OutlineStatement::flattened);
    imports.map(line).collect::<String>() + &own
}

/// Returns the patches that leave only these definitions in a text, and make them valid anywhere.
fn reducing_patches(
    text: &str,
    module: &OutlineStatement,
    kept: &BTreeSet<DefinitionName>,
    paths: &mut LeafrefPaths,
) -> Vec<TextPatch> {
    let mut patches = Vec::new();
    for top in module.children.iter().filter(|top| !NEEDED.contains(&&*top.keyword)) {
        if defined_by(module, top).is_none_or(|name| !kept.contains(&name)) {
            patches.push((top.range.clone(), String::new()));
            continue;
        }

        for statement in top.flattened() {
            let lacks = |keyword| statement.first(keyword).is_none();
            match &*statement.keyword {
                // The target may exist only where the definition is used.
                "path" => {
                    let target = format!("target-{}", paths.len());
                    patches.push((statement.range.clone(), format!("path '/{target}';")));
                    paths.insert(target, with_module_names(module, &statement.argument));
                }
                // Configuration needs keys (RFC 7950, 7.8.2).
                "list" if lacks("key") && lacks("config") => {
                    patches.push(appended(text, statement, "config false;"));
                }
                _ => {}
            }
        }
    }
    patches
}

/// Returns a path with the names of modules in place of their prefixes.
fn with_module_names(module: &OutlineStatement, path: &str) -> String {
    let expanded = |step: &str| match step.split_once(':') {
        Some((_, name)) => format!("{}:{name}", module.module_of(step)),
        None => step.to_owned(),
    };
    path.split_inclusive(['/', '[', '(', '=', ' ', '\t', '\n']).map(expanded).collect()
}

/// Returns the text of `MODULE`. Each imported module has its name as its prefix.
fn module_with_nodes(
    names: &[DefinitionName],
    revisions: &BTreeMap<String, String>,
    paths: &LeafrefPaths,
) -> String {
    let mut text =
        format!("module {MODULE} {{ yang-version 1.1; namespace urn:{MODULE}; prefix {MODULE};\n");
    for module in BTreeSet::from_iter(names.iter().map(|name| &*name.module)) {
        // Without a date, libyang would prefer a module that it has built in.
        let revision = revisions.get(module).filter(|date| !date.is_empty());
        let date = revision.map(|date| format!("revision-date {date};")).unwrap_or_default();
        text += &format!("import {module} {{ prefix {module}; {date} }}\n");
    }

    for (number, DefinitionName { kind, module, name }) in names.iter().enumerate() {
        let node = node_name(number);
        text += &match kind {
            DefinitionKind::Typedef => format!("leaf {node} {{ type {module}:{name}; }}\n"),
            DefinitionKind::Grouping => format!("container {node} {{ uses {module}:{name}; }}\n"),
        };
    }
    text.extend(paths.keys().map(|target| format!("leaf {target} {{ type string; }}\n")));
    text + "}"
}

fn node_name(number: usize) -> String {
    format!("definition-{number}")
}
