//! Converts a compiled context into our `Schema`: the modules, and the order of all nodes.

pub(super) mod derived;
pub(super) mod expansion;
pub(super) mod nodes;
pub(super) mod typedefs;
pub(super) mod types;

use self::derived::{
    content_id, mark_nodes_with_defaults, name_index, schema_id, set_defaults, set_digest_ranks,
    share_node_info,
};
use self::expansion::Expansion;
use self::nodes::SchemaConverter;
use self::types::Types;
use super::bindings::context::Context;
use super::bindings::foreign_types::ForeignTypes;
use super::bindings::view::{ModuleView, NodeView};
use super::confd::{self, UniqueSelector};
use super::diagnostics::statements::StatementIndex;
use super::modules::modules_to_implement;
use super::sources::Sources;
use super::{CompileError, CompileOptions};
use crate::yang::schema::is_unimplemented;
use crate::yang::schema::mounts::Mounts;
use crate::yang::schema::{
    ACCESS_CONTROL, Choice, Module, ModuleId, NameIndex, NodeId, RemovedNodes, Schema,
    SchemaIdentity, SchemaNode, SourceText, Submodule, Type, TypeId,
};
use crate::yang::secrets::guesses::CANCEL;
use crate::yang::secrets::{HASHED_VALUE, SecretNodes};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock};
use yang2::ffi;

/// Returns the schema of all modules that `options` name, and of those that they import.
///
/// # Errors
/// The modules have too many nodes, or are nested too deeply.
pub(super) fn schema(
    context: Context,
    sources: &Sources,
    options: &CompileOptions,
) -> Result<Schema, CompileError> {
    let draft = Draft::from_context(&context, sources, options)?;
    #[cfg(not(test))]
    drop(context);

    let mut schema = Schema {
        schema_id: schema_id(&draft),
        content_id: content_id(&draft),
        names: NameIndex::default(),
        modules: draft.modules,
        nodes: draft.nodes,
        top: draft.top,
        types: draft.types,
        type_names: draft.type_names,
        removed: draft.removed,
        secrets: SecretNodes::default(),
        mounts: draft.mounts,
        warnings: Vec::from_iter(confd::warning(sources)),
        mock: options.mock.clone(),
        with_rules_for_new: OnceLock::new(),
        identities: draft.identities,
        choices: draft.choices,
        foreign_types: draft.foreign_types,
        descriptions: draft.descriptions,
        #[cfg(test)]
        oracle: Some(super::CompiledContext(context)),
        texts_checksum: OnceLock::new(),
        rules: OnceLock::new(),
        expressions: OnceLock::new(),
        tags: OnceLock::new(),
        earlier: Mutex::default(),
        offered: OnceLock::new(),
    };
    schema.names = name_index(&schema, draft.rpcs, draft.notifications);
    for module in schema.modules.iter().filter(|it| it.implemented && is_unimplemented(&it.name)) {
        schema.content_id.0 = Sha256::new()
            .chain_update(schema.content_id.0)
            .chain_update(&*module.name)
            .finalize()
            .into();
    }
    set_digest_ranks(&mut schema);
    set_defaults(&mut schema);
    mark_nodes_with_defaults(&mut schema);
    mark_secrets(&mut schema, options);
    let index = std::cell::LazyCell::new(|| StatementIndex::new(sources));
    schema.warnings.extend(draft.unapplied.iter().map(|path| {
        index.finding_at("annotate", path, "tailf:annotate has no effect: there is no such node")
    }));
    for (context, selector) in draft.selectors {
        let Some((id, must)) = selector.as_must(&schema, context) else {
            let reason = format!(
                "tailf:unique-selector \"{}\" has no effect: it and its leafs must be paths to existing nodes, without predicates",
                selector.path
            );
            schema.warnings.push(index.finding_at("unique-selector", &selector.path, &reason));
            continue;
        };
        if let Some(node) = usize::try_from(id.0).ok().and_then(|at| schema.nodes.get_mut(at)) {
            node.info_mut().musts = node.musts.iter().cloned().chain([must]).collect();
        }
    }
    schema.mounts.check(&schema).map_err(|reason| CompileError::without_location(&reason))?;
    share_node_info(&mut schema);
    Ok(schema)
}

fn mark_secrets(schema: &mut Schema, options: &CompileOptions) {
    let mut secrets = SecretNodes::from_schema(schema, &options.secret_paths);
    secrets.login_users.clone_from(&options.login_users);
    options.login_passwords.iter().for_each(|path| secrets.add_login_password(schema, path));
    secrets.add_references(schema);
    for node in &secrets.unhashable {
        let reason = format!(
            "{} is stored in clear text: {HASHED_VALUE} needs a leaf that is no key, and whose type allows a hash",
            schema.path_names(*node)
        );
        schema.warnings.push(CompileError::without_location(&reason));
    }
    // This is no error, because the same settings must work with earlier and later models.
    for path in &secrets.unknown_paths {
        let error = if path.starts_with(CANCEL) {
            "shows nothing, because no leaf with this path is hidden only by its name"
        } else {
            "hides nothing, because there is no such node"
        };
        let reason = format!(
            "secret-paths: {path:?} {error}. Write paths without keys, as in /module:list/leaf"
        );
        schema.warnings.push(CompileError::without_location(&reason));
    }
    schema.secrets = secrets;
}

/// The parts of a schema. They do not borrow from the context.
pub(super) struct Draft {
    pub(super) modules: Vec<Module>,
    pub(super) nodes: Vec<SchemaNode>,
    pub(super) top: Vec<NodeId>,
    pub(super) rpcs: Vec<NodeId>,
    pub(super) notifications: Vec<NodeId>,
    types: Vec<Type>,
    type_names: BTreeMap<TypeId, Box<str>>,
    removed: RemovedNodes,
    foreign_types: ForeignTypes,
    descriptions: Vec<Box<str>>,
    pub(super) identities: Vec<SchemaIdentity>,
    choices: Vec<Choice>,
    unapplied: Vec<smol_str::SmolStr>,
    pub(super) mounts: Mounts,
    selectors: Vec<(Option<NodeId>, UniqueSelector)>,
    /// The modules that each module imports.
    pub(super) imports: Vec<Vec<ModuleId>>,
    /// The number of nodes in the top-level subtrees with `config true`. These nodes come first, so
    /// that their numbers do not depend on modules without configuration. `/nacm` is the last of these
    /// subtrees, and may not count (`is_plain_nacm`).
    configuration: usize,
}

impl Draft {
    fn from_context(
        context: &Context,
        sources: &Sources,
        options: &CompileOptions,
    ) -> Result<Self, CompileError> {
        let views = reached_modules(context, options);
        let by_address: BTreeMap<usize, ModuleId> =
            (0..).zip(&views).map(|(number, view)| (view.address(), ModuleId(number))).collect();
        let modules: Vec<_> = views.iter().map(|view| module(context, *view, sources)).collect();
        let number = |view: ModuleView<'_>| by_address.get(&view.address()).copied();
        let imports: Vec<Vec<_>> = views
            .iter()
            .map(|view| view.imports().into_iter().filter_map(number).collect())
            .collect();
        let expansion = Expansion::examine(&views, &modules)?;
        let mut converter = SchemaConverter {
            types: Types::new(&views, &by_address),
            views: &views,
            modules: &by_address,
            selectors: expansion
                .selectors
                .get(&None)
                .into_iter()
                .flatten()
                .map(|it| (None, it.clone()))
                .collect(),
            expansion,
            mounts: Mounts::new(options, &modules, &imports),
            nodes: Vec::new(),
            descriptions: BTreeMap::new(),
            choices: Vec::new(),
            by_address: BTreeMap::new(),
        };
        let TopNodes { top, rpcs, notifications, configuration } =
            TopNodes::convert(&mut converter)?;
        let id = |address| converter.by_address.get(&address).copied();
        let removed = converter
            .expansion
            .removed
            .into_iter()
            .map(|((at, name), why)| ((at.and_then(id), name), why))
            .collect();
        let type_names = std::mem::take(&mut converter.types.names);
        let SchemaConverter { types, nodes, descriptions, choices, mounts, selectors, .. } =
            converter;
        let (types, identities, foreign_types) = types.finish();
        let mut descriptions = Vec::from_iter(descriptions);
        descriptions.sort_unstable_by_key(|(_, number)| *number);
        Ok(Self {
            modules,
            nodes,
            top,
            rpcs,
            notifications,
            types,
            type_names,
            removed,
            foreign_types,
            descriptions: descriptions.into_iter().map(|(text, _)| text).collect(),
            identities,
            choices,
            unapplied: converter.expansion.unapplied,
            imports,
            mounts,
            selectors,
            configuration,
        })
    }

    /// Returns the nodes in the top-level subtrees with `config true`.
    pub(super) fn configuration(&self) -> &[SchemaNode] {
        self.nodes.get(..self.configuration).unwrap_or_default()
    }
}

/// The top-level nodes. See the fields of `Draft`.
struct TopNodes {
    top: Vec<NodeId>,
    rpcs: Vec<NodeId>,
    notifications: Vec<NodeId>,
    configuration: usize,
}

impl TopNodes {
    fn convert(converter: &mut SchemaConverter<'_, '_>) -> Result<Self, CompileError> {
        let views = converter.views;
        let (mut top, mut rpcs, mut notifications) = (Vec::new(), Vec::new(), Vec::new());
        let is_configuration = |view: &NodeView<'_>| view.has(ffi::LYS_CONFIG_W);
        let implemented = views.iter().filter(|view| view.implemented());
        let (acm, others): (Vec<&ModuleView<'_>>, Vec<_>) =
            implemented.partition(|view| *view.name() == *ACCESS_CONTROL);
        let mut configuration = 0;
        for view in others.into_iter().chain(acm) {
            let data = view.data().into_iter().filter(is_configuration).collect();
            top.extend(converter.siblings(None, data)?);
            if !is_plain_nacm(*view, converter.nodes.get(configuration..).unwrap_or_default()) {
                configuration = converter.nodes.len();
            }
        }
        for view in views.iter().filter(|view| view.implemented()) {
            let state = view.data().into_iter().filter(|view| !is_configuration(view)).collect();
            top.extend(converter.siblings(None, state)?);
            rpcs.extend(converter.siblings(None, view.rpcs())?);
            notifications.extend(converter.siblings(None, view.notifications())?);
        }
        Ok(Self { top, rpcs, notifications, configuration })
    }
}

/// Returns whether these are the nodes of `/nacm` exactly as RFC 8341 defines them. They come into force
/// with a feature level, and are not part of the `schema-id`. So members of versions with and without
/// access control work together.
fn is_plain_nacm(view: ModuleView<'_>, nodes: &[SchemaNode]) -> bool {
    *view.name() == *ACCESS_CONTROL
        && *view.revision() == *"2018-02-14"
        && view.deviated_by().is_empty()
        && nodes.iter().all(|node| nodes.first().is_some_and(|top| top.module == node.module))
}

/// Returns the modules of `options` and those that they import, directly or indirectly. Sorted by
/// name and revision.
///
/// Each context also has built-in modules of libyang, which are included only if another module
/// imports them.
fn reached_modules<'c>(context: &'c Context, options: &CompileOptions) -> Vec<ModuleView<'c>> {
    let requested = modules_to_implement(options);
    let mut open: Vec<ModuleView<'c>> = context
        .modules()
        .filter(|module| module.implemented() && requested.contains_key(&*module.name()))
        .collect();
    let mut reached = BTreeMap::new();
    while let Some(module) = open.pop() {
        let key = (module.name(), module.revision());
        if reached.insert(key, module).is_none() {
            open.extend(module.imports());
        }
    }
    reached.into_values().collect()
}

/// Returns the properties and the text of a module. libyang prints the texts of its built-in
/// modules.
fn module(context: &Context, view: ModuleView<'_>, sources: &Sources) -> Module {
    let source_of = |name: &str, revision: &str| {
        let printed = || context.print_module(view, name).unwrap_or_default().into();
        SourceText::new(sources.text(name, revision).unwrap_or_else(printed))
    };
    let mut features = view.enabled_features();
    features.sort();
    features.dedup();
    let mut deviated_by: Vec<Box<str>> =
        view.deviated_by().into_iter().map(ModuleView::name).collect();
    deviated_by.sort();
    deviated_by.dedup();
    let submodules = view.submodules().into_iter().map(|submodule| {
        let (name, revision) = (submodule.name(), submodule.revision());
        let source = source_of(&name, &revision);
        Submodule { name, revision, source }
    });
    let submodules = submodules.collect();
    let (name, revision) = (view.name(), view.revision());
    let source = source_of(&name, &revision);
    Module {
        name,
        revision,
        namespace: view.namespace(),
        prefix: view.prefix(),
        yang_1_1: view.yang_1_1(),
        implemented: view.implemented(),
        features,
        deviated_by,
        submodules,
        source,
    }
}

/// Converts a count into a number of the schema.
///
/// # Errors
/// There are too many items.
pub(super) fn number(count: usize) -> Result<u32, CompileError> {
    u32::try_from(count).ok().ok_or_else(|| too_large("the YANG modules are too large"))
}

pub(super) fn too_large(reason: &str) -> CompileError {
    CompileError::without_location(reason)
}
