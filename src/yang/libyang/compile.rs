//! Converts a compiled context into our `Schema`: modules and schema nodes.

use super::compile_types::Types;
use super::compiled_context::Description;
use super::compiled_context::{CompiledContext, ForeignType};
use super::context::Context;
use super::derived::{
    configuration_modules, digest, mark_nodes_with_defaults, name_index, set_defaults,
    set_digest_ranks,
};
use super::expansion::Expansion;
use super::modules::modules_to_implement;
use super::sources::Sources;
use super::view::{ConditionView, ModuleView, NodeView, StatementKind};
use super::{CompileError, CompileOptions};
use crate::base::limits::DEPTH_MAX;
use crate::yang::schema::{
    ACCESS_CONTROL, CaseOf, Choice, ChoiceId, Leaf, LeafList, List, Module, ModuleId, Must,
    NacmExtension, NodeId, NodeKind, OrderedBy, RemovedNodes, Schema, SchemaIdentity, SchemaNode,
    Submodule, Type, TypeId, When,
};
use std::collections::BTreeMap;
use std::sync::Arc;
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
    let draft = Draft::of(&context, sources, options)?;
    let relevant = configuration_modules(&draft, &draft.imports);
    let mut schema = Schema {
        schema_id: digest(&draft.modules, |id| relevant.contains(&id), draft.configuration()),
        content_id: digest(&draft.modules, |_| true, &draft.nodes),
        names: name_index(&draft),
        modules: draft.modules,
        nodes: draft.nodes,
        top: draft.top,
        types: draft.types,
        type_names: draft.type_names,
        removed: draft.removed,
        with_rules_for_new: std::sync::OnceLock::new(),
        identities: draft.identities,
        choices: draft.choices,
        libyang: Arc::new(CompiledContext::new(context, draft.foreign_types, draft.descriptions)),
        rules: std::sync::OnceLock::new(),
        expressions: std::sync::OnceLock::new(),
        tags: std::sync::OnceLock::new(),
        earlier: std::sync::OnceLock::new(),
    };
    set_digest_ranks(&mut schema);
    set_defaults(&mut schema);
    mark_nodes_with_defaults(&mut schema);
    Ok(schema)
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
    foreign_types: Vec<ForeignType>,
    descriptions: Vec<Description>,
    pub(super) identities: Vec<SchemaIdentity>,
    choices: Vec<Choice>,
    /// The modules that each module imports.
    imports: Vec<Vec<ModuleId>>,
    /// The number of nodes in the top-level subtrees with `config true`. These nodes come first, so
    /// that their numbers do not depend on modules without configuration. `/nacm` is the last of these
    /// subtrees, and may not count (`is_plain_nacm`).
    configuration: usize,
}

impl Draft {
    fn of(
        context: &Context,
        sources: &Sources,
        options: &CompileOptions,
    ) -> Result<Self, CompileError> {
        let views = reached_modules(context, options);
        let by_address: BTreeMap<usize, ModuleId> =
            (0..).zip(&views).map(|(number, view)| (view.address(), ModuleId(number))).collect();
        let modules: Vec<_> = views.iter().map(|view| module(context, *view, sources)).collect();
        let Expansion { protected, removed } = Expansion::of(&views, &modules)?;
        let mut converter = SchemaConverter {
            protected,
            types: Types::new(&views, &by_address),
            modules: &by_address,
            nodes: Vec::new(),
            descriptions: Vec::new(),
            choices: Vec::new(),
            by_address: BTreeMap::new(),
        };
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
        let id = |address| converter.by_address.get(&address).copied();
        let removed =
            removed.into_iter().map(|((at, name), why)| ((at.and_then(id), name), why)).collect();
        let type_names = std::mem::take(&mut converter.types.names);
        let SchemaConverter { types, nodes, descriptions, choices, .. } = converter;
        let (types, identities, foreign_types) = types.finish();
        let number = |view: ModuleView<'_>| by_address.get(&view.address()).copied();
        let imports =
            views.iter().map(|view| view.imports().into_iter().filter_map(number).collect());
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
            descriptions,
            identities,
            choices,
            imports: imports.collect(),
            configuration,
        })
    }

    /// Returns the nodes in the top-level subtrees with `config true`.
    pub(super) fn configuration(&self) -> &[SchemaNode] {
        self.nodes.get(..self.configuration).unwrap_or_default()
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
        sources
            .text(name, revision)
            .unwrap_or_else(|| context.print_module(view, name).unwrap_or_default().into())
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

/// Converts the schema trees of all modules.
struct SchemaConverter<'a, 'c> {
    types: Types<'a, 'c>,
    modules: &'a BTreeMap<usize, ModuleId>,
    nodes: Vec<SchemaNode>,
    descriptions: Vec<Description>,
    choices: Vec<Choice>,
    by_address: BTreeMap<usize, NodeId>,
    /// The extensions of RFC 8341 that nodes get from other statements, by address.
    protected: BTreeMap<usize, NacmExtension>,
}

/// The properties that a schema node gets from the nodes above it.
#[derive(Clone, Default)]
struct ParentContext {
    parent: Option<NodeId>,
    depth: usize,
    /// The choices between the parent and the current node, each with its case.
    cases: Vec<CaseOf>,
    /// The `when` conditions of these choices and cases, which apply to each node in them.
    whens: Vec<When>,
    nacm: Option<NacmExtension>,
}

impl<'c> SchemaConverter<'_, 'c> {
    /// Converts the nodes below `parent` with all their descendants, and returns their numbers.
    fn siblings(
        &mut self,
        parent: Option<NodeId>,
        views: Vec<NodeView<'c>>,
    ) -> Result<Vec<NodeId>, CompileError> {
        self.level(views, &ParentContext { parent, ..ParentContext::default() })
    }

    fn level(
        &mut self,
        views: Vec<NodeView<'c>>,
        above: &ParentContext,
    ) -> Result<Vec<NodeId>, CompileError> {
        if above.depth > DEPTH_MAX {
            return Err(too_large("the nodes of a YANG module are nested too deeply"));
        }
        let mut ids = Vec::new();
        for view in views {
            match view.kind() {
                StatementKind::Choice => ids.extend(self.choice(view, above)?),
                StatementKind::Unknown | StatementKind::Case => {}
                StatementKind::Container
                | StatementKind::Leaf
                | StatementKind::LeafList
                | StatementKind::List
                | StatementKind::Anydata
                | StatementKind::Anyxml
                | StatementKind::Rpc
                | StatementKind::Action
                | StatementKind::Notification => ids.push(self.node(view, above)?),
            }
        }
        Ok(ids)
    }

    /// Converts the nodes in all cases of a choice.
    fn choice(
        &mut self,
        view: NodeView<'c>,
        above: &ParentContext,
    ) -> Result<Vec<NodeId>, CompileError> {
        let id = ChoiceId(number(self.choices.len())?);
        let mut outer = above.clone();
        outer.depth += 1;
        self.enter(view, &mut outer);
        let cases: Vec<NodeView<'c>> = view.children();
        let default_case = view
            .default_case()
            .and_then(|default| cases.iter().position(|case| case.address() == default.address()));
        self.choices.push(Choice {
            name: view.name(),
            parent: above.parent,
            mandatory: view.has(ffi::LYS_MAND_TRUE),
            config: view.has(ffi::LYS_CONFIG_W),
            cases: cases.iter().map(|case| case.name()).collect(),
            default_case: default_case.and_then(|at| u16::try_from(at).ok()),
            within: above.cases.last().copied(),
            whens: outer.whens.clone(),
        });
        let mut ids = Vec::new();
        for (at, case) in (0..).zip(cases) {
            let mut inner = outer.clone();
            inner.cases.push(CaseOf { choice: id, case: at });
            self.enter(case, &mut inner);
            ids.extend(self.level(case.children(), &inner)?);
        }
        Ok(ids)
    }

    /// Adds to `above` the properties of a choice or case that apply to the nodes in it.
    fn enter(&self, view: NodeView<'c>, above: &mut ParentContext) {
        let module = self.module_of(view);
        for when in view.whens() {
            let prefixes = self.types.prefix_map(&when.prefixes);
            let expression = when.expression;
            above.whens.push(When { expression, module, prefixes, context_up: 1 });
        }
        above.nacm = self.protection(view, above);
    }

    fn node(&mut self, view: NodeView<'c>, above: &ParentContext) -> Result<NodeId, CompileError> {
        let id = NodeId(number(self.nodes.len())?);
        let kind = self.kind(view)?;
        self.by_address.insert(view.address(), id);
        self.descriptions.push(view.description());
        self.nodes.push(SchemaNode {
            name: view.name(),
            module: self.module_of(view),
            parent: above.parent,
            kind,
            config: view.has(ffi::LYS_CONFIG_W),
            children: Vec::new(),
            cases: above.cases.clone(),
            digest_rank: 0,
            has_defaults: false,
            musts: self.musts(view),
            whens: self.whens(view, above),
            nacm: self.protection(view, above).unwrap_or(NacmExtension::None),
            is_node_local: view.has_extension("quorate-extensions", "node-local"),
            actions: Vec::new(),
            notifications: Vec::new(),
        });
        let below =
            ParentContext { parent: Some(id), depth: above.depth + 1, ..ParentContext::default() };
        let children = self.level(view.children(), &below)?;
        let output = self.level(view.output(), &below)?;
        let actions = self.level(view.actions(), &below)?;
        let notifications = self.level(view.notifications(), &below)?;
        let keys = self.mark_keys(view, &children)?;
        let uniques = self.uniques(view);
        let Some(node) = usize::try_from(id.0).ok().and_then(|at| self.nodes.get_mut(at)) else {
            return Err(too_large("the YANG modules are too large"));
        };
        node.children = children;
        node.actions = actions;
        node.notifications = notifications;
        match &mut node.kind {
            NodeKind::List(list) => (list.keys, list.uniques) = (keys, uniques),
            NodeKind::Rpc { output: nodes } | NodeKind::Action { output: nodes } => *nodes = output,
            NodeKind::Container { .. }
            | NodeKind::Leaf(_)
            | NodeKind::LeafList(_)
            | NodeKind::Anydata { .. }
            | NodeKind::Anyxml { .. }
            | NodeKind::Notification => {}
        }
        Ok(id)
    }

    /// Returns the kind of a node. Some of its properties are added later, when its children are
    /// known.
    fn kind(&mut self, view: NodeView<'c>) -> Result<NodeKind, CompileError> {
        let module = self.module_of(view);
        let mandatory = view.has(ffi::LYS_MAND_TRUE);
        let order = if view.has(ffi::LYS_ORDBY_USER) { OrderedBy::User } else { OrderedBy::System };
        Ok(match view.kind() {
            StatementKind::Leaf => NodeKind::Leaf(Leaf {
                type_id: self.types.of_node(view, module)?,
                default: view.defaults().into_iter().next(),
                mandatory,
                key: None,
            }),
            StatementKind::LeafList => {
                let (min, max) = view.leaf_list().map_or((0, 0), |raw| (raw.min, raw.max));
                NodeKind::LeafList(LeafList {
                    type_id: self.types.of_node(view, module)?,
                    defaults: view.defaults(),
                    order,
                    min_elements: min,
                    max_elements: bounded(max),
                })
            }
            StatementKind::List => {
                let (min, max) = view.list().map_or((0, 0), |raw| (raw.min, raw.max));
                NodeKind::List(List {
                    keys: Vec::new(),
                    order,
                    min_elements: min,
                    max_elements: bounded(max),
                    uniques: Vec::new(),
                })
            }
            StatementKind::Anydata => NodeKind::Anydata { mandatory },
            StatementKind::Anyxml => NodeKind::Anyxml { mandatory },
            StatementKind::Rpc => NodeKind::Rpc { output: Vec::new() },
            StatementKind::Action => NodeKind::Action { output: Vec::new() },
            StatementKind::Notification => NodeKind::Notification,
            StatementKind::Container
            | StatementKind::Choice
            | StatementKind::Case
            | StatementKind::Unknown => {
                NodeKind::Container { presence: view.has(ffi::LYS_PRESENCE) }
            }
        })
    }

    /// Returns the key leafs of a list, and stores in each its position. libyang sorts them before
    /// the other children, in the order of the `key` statement.
    fn mark_keys(
        &mut self,
        view: NodeView<'c>,
        children: &[NodeId],
    ) -> Result<Vec<NodeId>, CompileError> {
        if view.kind() != StatementKind::List {
            return Ok(Vec::new());
        }
        let key_count = view.children().iter().take_while(|child| child.has(ffi::LYS_KEY)).count();
        let keys: Vec<NodeId> = children.iter().copied().take(key_count).collect();
        for (position, key) in keys.iter().enumerate() {
            let position = u16::try_from(position)
                .ok()
                .ok_or_else(|| too_large("a list has too many keys"))?;
            let node = usize::try_from(key.0).ok().and_then(|at| self.nodes.get_mut(at));
            if let Some(SchemaNode { kind: NodeKind::Leaf(leaf), .. }) = node {
                leaf.key = Some(position);
            }
        }
        Ok(keys)
    }

    fn uniques(&self, view: NodeView<'c>) -> Vec<Vec<NodeId>> {
        let of_leafs = |leafs: Vec<usize>| {
            leafs.iter().filter_map(|leaf| self.by_address.get(leaf).copied()).collect()
        };
        view.uniques().into_iter().map(of_leafs).collect()
    }

    fn musts(&self, view: NodeView<'c>) -> Vec<Must> {
        let module = self.module_of(view);
        let must = |must: ConditionView<'c>, is_of_output| Must {
            prefixes: self.types.prefix_map(&must.prefixes),
            expression: must.expression,
            module,
            error_message: must.error_message,
            error_app_tag: must.error_app_tag,
            is_of_output,
        };
        let of_output = view.output_musts().into_iter().map(|it| must(it, true));
        view.musts().into_iter().map(|it| must(it, false)).chain(of_output).collect()
    }

    /// Returns the `when` conditions of a node, including those of the choices that contain it.
    /// libyang has already added those of `uses` and `augment`.
    fn whens(&self, view: NodeView<'c>, above: &ParentContext) -> Vec<When> {
        let module = self.module_of(view);
        let own = view.whens().into_iter().map(|when| When {
            prefixes: self.types.prefix_map(&when.prefixes),
            expression: when.expression,
            module,
            context_up: u16::from(!when.on_itself),
        });
        own.chain(above.whens.iter().cloned()).collect()
    }

    fn protection(&self, view: NodeView<'c>, above: &ParentContext) -> Option<NacmExtension> {
        nacm(view).max(self.protected.get(&view.address()).copied()).max(above.nacm)
    }

    fn module_of(&self, view: NodeView<'c>) -> ModuleId {
        // `self.modules` contains the module of every node. This is also true for a node that an
        // `augment` adds: the module with the `augment` was requested, or a requested module
        // imports it, directly or indirectly.
        view.module()
            .and_then(|module| self.modules.get(&module.address()).copied())
            .unwrap_or(ModuleId(0))
    }
}

/// Returns the limit, or `None` for `unbounded`, which libyang expresses as 0 or as the largest
/// number.
fn bounded(max_elements: u32) -> Option<u32> {
    (max_elements != 0 && max_elements != u32::MAX).then_some(max_elements)
}

/// Returns the extension of RFC 8341 on this node.
fn nacm(view: NodeView<'_>) -> Option<NacmExtension> {
    let has = |name| view.has_extension(ACCESS_CONTROL, name);
    if has("default-deny-all") {
        Some(NacmExtension::DefaultDenyAll)
    } else if has("default-deny-write") {
        Some(NacmExtension::DefaultDenyWrite)
    } else {
        None
    }
}

/// Converts a count into a number of the schema.
///
/// # Errors
/// There are too many items.
pub(super) fn number(count: usize) -> Result<u32, CompileError> {
    u32::try_from(count).ok().ok_or_else(|| too_large("the YANG modules are too large"))
}

fn too_large(reason: &str) -> CompileError {
    CompileError::without_location(reason)
}
