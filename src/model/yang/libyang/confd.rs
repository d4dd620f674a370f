//! The statements of ConfD's module `tailf-common`.
//!
//! libyang gets `tailf:action` as `action`, and none of the others. `compile/expansion.rs` reads those that have an
//! effect from the original text.

use super::CompileError;
use super::rewrite::outline::{OutlineStatement, TextPatch, defines_node, local_name};
use super::sources::{Adaptation, Sources};
use crate::yang::schema::{Must, NodeId, Schema};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const MODULE: &str = "tailf-common";

/// The extensions that have an effect here.
pub(super) const HONOURED: [&str; 6] =
    ["action", "annotate", "hidden", "info", "unique-leaf", "unique-selector"];

/// The beginnings of extensions that concern only ConfD's own command line, web pages, SNMP and compiler.
const COSMETIC: [&str; 14] = [
    "cli-",
    "display-",
    "snmp-",
    "info-html",
    "alt-name",
    "code-name",
    "java-class-name",
    "id",
    "dependency",
    "no-dependency",
    "override-auto-dependencies",
    "sort-priority",
    "meta-",
    "confirm-",
];

/// Returns the text that is used if the directories lack the module, or this revision of it.
pub(super) fn stand_in(name: &str, revision: Option<&str>) -> Option<String> {
    let text = match name {
        MODULE => include_str!("../../../../yang/stand-ins/tailf-common.yang"),
        "tailf-xsd-types" => include_str!("../../../../yang/stand-ins/tailf-xsd-types.yang"),
        _ => return None,
    };
    let revision = revision.map(|date| format!("\n  revision {date};")).unwrap_or_default();
    Some(text.replacen("\n\n", &format!("{revision}\n\n"), 1))
}

/// Adds the changes for a module or submodule that may import `tailf-common`.
pub(super) fn adapt(module: &OutlineStatement, found: &mut Adaptation) {
    let of_confd = |name: &str| module.import_of(name).is_some_and(|it| it.argument == MODULE);
    let (mut open, mut has_action) = (vec![module], false);
    while let Some(statement) = open.pop() {
        let OutlineStatement { keyword, argument, range, children } = statement;
        let is_empty =
            || !children.iter().any(|it| defines_node(&it.keyword) || it.keyword == "uses");
        match local_name(keyword) {
            "action" if of_confd(keyword) => {
                has_action = true;
                found.patches.push((range.start..range.start + keyword.len(), "action".to_owned()));
            }
            name if of_confd(keyword) => {
                found.patches.push((range.clone(), String::new()));
                found.confd_names.insert(name.to_owned());
                if !name.starts_with("annotate") {
                    continue;
                }
            }
            "input" | "output" if is_empty() => found.patches.push((range.clone(), String::new())),
            "type" if of_confd(argument) && is_secret(local_name(argument)) => {
                found.confd_names.insert(local_name(argument).to_owned());
            }
            _ => {}
        }
        open.extend(children);
    }
    found.is_raised = has_action && module.first("yang-version") != Some("1.1");
    if let Some(first) = module.children.first().filter(|_| found.is_raised) {
        let explicit = module.all("yang-version").next().map(|it| it.range.clone());
        found.patches.push((
            explicit.unwrap_or(first.range.start..first.range.start),
            "yang-version 1.1; ".to_owned(),
        ));
    }
}

/// Returns the patch that gives a module with nothing but annotations a namespace of its own, if
/// `is_taken` holds for the one that it has. They are never served by ConfD, so many share one.
pub(super) fn own_namespace(text: &str, is_taken: impl Fn(&str) -> bool) -> Option<TextPatch> {
    let header = |keyword: &str, depth| depth < 2 || keyword == "prefix";
    let module = OutlineStatement::read(text, &header)?;
    let statement = module.all("namespace").next().filter(|it| is_taken(&it.argument))?;

    let annotates = |it: &OutlineStatement| local_name(&it.keyword).starts_with("annotate");
    let has_nodes = |it: &OutlineStatement| {
        defines_node(&it.keyword) || matches!(&*it.keyword, "uses" | "augment" | "identity")
    };
    let namespace = format!("namespace \"urn:quorate:annotations:{}\";", module.argument);
    (module.children.iter().any(annotates) && !module.children.iter().any(has_nodes))
        .then(|| (statement.range.clone(), namespace))
}

fn is_secret(name: &str) -> bool {
    name.ends_with("-encrypted-string") || name == "md5-digest-string"
}

/// Returns the one warning about all that ConfD would do, and the agent does not.
pub(super) fn warning(sources: &Sources) -> Option<CompileError> {
    let used: BTreeSet<&str> = sources
        .served
        .iter()
        .flat_map(|it| &it.adaptation.confd_names)
        .map(String::as_str)
        .collect();
    let notable = used
        .into_iter()
        .filter(|name| !HONOURED.contains(name) && !COSMETIC.iter().any(|it| name.starts_with(it)));
    let (secret, ignored): (Vec<_>, Vec<_>) = notable.partition(|name| is_secret(name));
    let names =
        |names: &[&str]| (!names.is_empty()).then(|| format!("tailf:{}", names.join(", tailf:")));
    let ignored =
        names(&ignored).map(|it| format!("these statements of ConfD have no effect: {it}"));
    let secret = names(&secret).map(|it| {
        format!("access control hides the values of {it}, but they are not encrypted on disk")
    });
    let parts: Vec<String> = ignored.into_iter().chain(secret).collect();
    (!parts.is_empty()).then(|| CompileError::without_location(&parts.join("; ")))
}

/// A `tailf:unique-selector` with the arguments of its `tailf:unique-leaf` statements.
#[derive(Clone)]
pub(super) struct UniqueSelector {
    pub(super) path: String,
    pub(super) leafs: Vec<String>,
}

impl UniqueSelector {
    /// Returns the selected node, and a `must` for it with the same meaning. `context` has the statement.
    pub(super) fn as_must(
        &self,
        schema: &Schema,
        context: Option<NodeId>,
    ) -> Option<(NodeId, Must)> {
        let mut prefixes = BTreeMap::new();
        let mut follow = |mut node: Option<NodeId>, path: &str| {
            let mut names = vec![".".to_owned()];
            for step in path.split('/').map(str::trim).filter(|it| *it != ".") {
                let child = *schema.children_named(node, local_name(step)).first()?;
                prefixes.insert(schema.module_of(child).name.clone(), schema.node(child).module);
                names.push(format!("{}:{}", schema.module_of(child).name, local_name(step)));
                node = Some(child);
            }
            Some((node?, names))
        };
        let (selected, down) = follow(context, &self.path)?;
        let equal = |leaf: &String| {
            follow(Some(selected), leaf)
                .map(|(_, it)| format!("[{0} = current()/{0}]", it.join("/")))
        };
        let predicates: String = self
            .leafs
            .iter()
            .map(equal)
            .collect::<Option<_>>()
            .filter(|it: &String| !it.is_empty() && down.len() > 1)?;
        let must = Must {
            expression: format!(
                "count({}{}{predicates}) <= 1",
                "../".repeat(down.len() - 1),
                down.join("/")
            )
            .into(),
            module: schema.node(selected).module,
            prefixes: prefixes.into_iter().collect(),
            error_message: Some(
                format!("another entry of {} has the same {}", self.path, self.leafs.join(" and "))
                    .into(),
            ),
            error_app_tag: Some("data-not-unique".into()),
            is_of_output: false,
        };
        Some((selected, must))
    }
}
