//! Converts a compiled context into our `Schema`: the schema nodes.

use super::expansion::Expansion;
use super::types::Types;
use super::{number, too_large};
use crate::base::limits::DEPTH_MAX;
use crate::yang::libyang::CompileError;
use crate::yang::libyang::bindings::view::{ConditionView, ModuleView, NodeView, StatementKind};
use crate::yang::libyang::confd::UniqueSelector;
use crate::yang::libyang::rewrite::crashes;
use crate::yang::schema::mounts::{self, Mounts};
use crate::yang::schema::{
    ACCESS_CONTROL, CaseOf, Choice, ChoiceId, Leaf, LeafList, List, ModuleId, Must, NacmExtension,
    NodeId, NodeInfo, NodeKind, OrderedBy, SchemaNode, When,
};
use crate::yang::schema::{CONFIGURED_SUBSCRIPTIONS, SUBSCRIPTIONS, TELEMETRY_ATOMIC};
use crate::yang::secrets::{HASHED_VALUE, OPENCONFIG_EXTENSIONS};
use std::collections::BTreeMap;
use std::sync::Arc;
use yang2::ffi;

/// Converts the schema trees of all modules.
pub(in crate::yang::libyang) struct SchemaConverter<'a, 'c> {
    pub(in crate::yang::libyang) types: Types<'a, 'c>,
    pub(in crate::yang::libyang) views: &'a [ModuleView<'c>],
    pub(in crate::yang::libyang) modules: &'a BTreeMap<usize, ModuleId>,
    pub(in crate::yang::libyang) expansion: Expansion,
    pub(in crate::yang::libyang) mounts: Mounts,
    pub(in crate::yang::libyang) nodes: Vec<SchemaNode>,
    /// The distinct descriptions, with their numbers.
    pub(in crate::yang::libyang) descriptions: BTreeMap<Box<str>, u32>,
    pub(in crate::yang::libyang) selectors: Vec<(Option<NodeId>, UniqueSelector)>,
    pub(in crate::yang::libyang) choices: Vec<Choice>,
    pub(in crate::yang::libyang) by_address: BTreeMap<usize, NodeId>,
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
    /// The position in `Mounts::schemas`, if the node is mounted.
    mount: Option<usize>,
    /// True below a node that is no configuration.
    is_state: bool,
    /// True in an obsolete choice or case. Users never see these, so their nodes take the status.
    is_obsolete: bool,
}

impl<'c> SchemaConverter<'_, 'c> {
    /// Converts the nodes below `parent` with all their descendants, and returns their numbers.
    pub(in crate::yang::libyang) fn siblings(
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
            if !self.mounts.has_module(above.mount, self.module_of(view)) || is_stand_in(view) {
                continue;
            }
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
            mandatory: view.has(ffi::LYS_MAND_TRUE) && !outer.is_obsolete,
            config: view.has(ffi::LYS_CONFIG_W) && !above.is_state,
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
            let expression = crate::yang::libyang::rewrite::when_cycles::original(when.expression);
            above.whens.push(When { expression, module, prefixes, context_up: 1 });
        }
        above.nacm = self.protection(view, above);
        above.is_obsolete = self.is_obsolete(view, above);
    }

    fn is_obsolete(&self, view: NodeView<'c>, above: &ParentContext) -> bool {
        above.is_obsolete || self.expansion.obsolete.contains(&view.address())
    }

    fn node(&mut self, view: NodeView<'c>, above: &ParentContext) -> Result<NodeId, CompileError> {
        let id = self.add(view, above)?;
        self.complete(id, view, above)?;
        Ok(id)
    }

    /// Adds a node without its children. Its large stack frame is gone before they are converted.
    #[inline(never)]
    fn add(&mut self, view: NodeView<'c>, above: &ParentContext) -> Result<NodeId, CompileError> {
        let id = NodeId(number(self.nodes.len())?);
        self.types.mounted = above.mount.map(|_| id);
        let kind = self.kind(view, above)?;
        self.selectors.extend(
            self.expansion
                .selectors
                .get(&Some(view.address()))
                .into_iter()
                .flatten()
                .map(|it| (Some(id), it.clone())),
        );
        self.by_address.insert(view.address(), id);
        let info = NodeInfo {
            description: self.description(view)?,
            name: view.name(),
            module: self.module_of(view),
            kind,
            config: view.has(ffi::LYS_CONFIG_W) && !above.is_state,
            digest_rank: 0,
            has_defaults: false,
            musts: self.musts(view),
            whens: self.whens(view, above),
            nacm: self.protection(view, above).unwrap_or(NacmExtension::None),
            is_node_local: view.extension("quorate-extensions", "node-local").is_some(),
            is_initially_local: self.expansion.initially_local.contains(&view.address()),
            is_obsolete: self.is_obsolete(view, above),
            units: view.units(),
            is_hashed_value: view.extension(OPENCONFIG_EXTENSIONS, HASHED_VALUE).is_some(),
            is_atomic: view.extension(OPENCONFIG_EXTENSIONS, TELEMETRY_ATOMIC).is_some(),
            actions: Box::default(),
            notifications: Box::default(),
        };
        self.nodes.push(SchemaNode {
            info: Arc::new(info),
            parent: above.parent,
            children: Box::default(),
            cases: above.cases.as_slice().into(),
        });
        Ok(id)
    }

    /// Returns the number of a node's description. A help text of ConfD replaces it.
    fn description(&mut self, view: NodeView<'c>) -> Result<u32, CompileError> {
        let help = self.expansion.help.get(&view.address());
        let text = help.map_or_else(|| view.description(), |help| help.as_str().into());
        if let Some(known) = self.descriptions.get(&*text) {
            return Ok(*known);
        }

        let next = number(self.descriptions.len())?;
        self.descriptions.insert(text.into(), next);
        Ok(next)
    }

    /// Converts the children of a node, and adds the properties that depend on them.
    fn complete(
        &mut self,
        id: NodeId,
        view: NodeView<'c>,
        above: &ParentContext,
    ) -> Result<(), CompileError> {
        let is_state = above.is_state || !view.has(ffi::LYS_CONFIG_W);
        let below = ParentContext {
            parent: Some(id),
            depth: above.depth + 1,
            mount: above.mount,
            is_state,
            ..ParentContext::default()
        };
        let children =
            [self.level(view.children(), &below)?, self.mounted(view, ModuleView::data, &below)?]
                .concat();
        let output = self.level(view.output(), &below)?;
        let actions =
            [self.level(view.actions(), &below)?, self.mounted(view, ModuleView::rpcs, &below)?]
                .concat();
        let notifications = [
            self.level(view.notifications(), &below)?,
            self.mounted(view, ModuleView::notifications, &below)?,
        ]
        .concat();
        let keys = self.mark_keys(view, &children)?;
        let uniques = self.uniques(id, view);
        let Some(node) = usize::try_from(id.0).ok().and_then(|at| self.nodes.get_mut(at)) else {
            return Err(too_large("the YANG modules are too large"));
        };
        if node.type_id().is_some_and(|it| self.types.secret.contains(&it)) {
            node.info_mut().nacm = NacmExtension::DefaultDenyAll;
        }
        // Otherwise, its case could not be chosen without mounted data.
        if node.is_non_presence_container()
            && !node.cases.is_empty()
            && children.iter().any(|it| self.mounts.roots.contains_key(it))
        {
            node.info_mut().kind = NodeKind::Container { presence: true };
        }
        node.children = children.into();
        let info = node.info_mut();
        info.actions = actions.into();
        info.notifications = notifications.into();
        match &mut info.kind {
            NodeKind::List(list) => (list.keys, list.uniques) = (keys, uniques),
            NodeKind::Rpc { output: nodes } | NodeKind::Action { output: nodes } => *nodes = output,
            NodeKind::Container { .. }
            | NodeKind::Leaf(_)
            | NodeKind::LeafList(_)
            | NodeKind::Anydata { .. }
            | NodeKind::Anyxml { .. }
            | NodeKind::Notification => {}
        }
        Ok(())
    }

    /// Converts these top-level nodes of the modules that are mounted at `point`.
    fn mounted(
        &mut self,
        point: NodeView<'c>,
        tops: fn(ModuleView<'c>) -> Vec<NodeView<'c>>,
        below: &ParentContext,
    ) -> Result<Vec<NodeId>, CompileError> {
        let is_here = |it: &mounts::MountedSchema| {
            point
                .extension(mounts::MODULE, "mount-point")
                .is_some_and(|label| *label == *it.choice.label)
                && point.module().is_some_and(|module| *module.name() == *it.choice.module)
        };
        let Some(mount) =
            self.mounts.schemas.iter().position(is_here).filter(|_| below.mount.is_none())
        else {
            return Ok(Vec::new());
        };
        let roots = self.level(
            self.views.iter().copied().flat_map(tops).collect(),
            &ParentContext { mount: Some(mount), ..below.clone() },
        )?;
        self.mounts.roots.extend(roots.iter().map(|id| (*id, mount)));
        Ok(roots)
    }

    /// Returns the kind of a node. Some of its properties are added later, when its children are
    /// known.
    fn kind(
        &mut self,
        view: NodeView<'c>,
        above: &ParentContext,
    ) -> Result<NodeKind, CompileError> {
        let module = self.module_of(view);
        let mandatory = view.has(ffi::LYS_MAND_TRUE) && !self.is_obsolete(view, above);
        let order = if view.has(ffi::LYS_ORDBY_USER) { OrderedBy::User } else { OrderedBy::System };
        Ok(match view.kind() {
            StatementKind::Leaf => NodeKind::Leaf(Leaf {
                type_id: self.types.convert_node_type(view, module)?,
                default: view.defaults().into_iter().next(),
                mandatory,
                key: None,
            }),
            StatementKind::LeafList => {
                let (min, max) = view.leaf_list().map_or((0, 0), |raw| (raw.min, raw.max));
                NodeKind::LeafList(LeafList {
                    type_id: self.types.convert_node_type(view, module)?,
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
            StatementKind::Rpc if self.types.mounted.is_none() => {
                NodeKind::Rpc { output: Vec::new() }
            }
            // A mounted rpc is called as an action (RFC 8528, 5).
            StatementKind::Rpc | StatementKind::Action => NodeKind::Action { output: Vec::new() },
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
            if let Some(NodeKind::Leaf(leaf)) = node.map(|node| &mut node.info_mut().kind) {
                leaf.key = Some(position);
            }
        }
        Ok(keys)
    }

    /// Returns the `unique` statements of a list that has all their leafs. It lacks those of a module that
    /// is implemented only on the other side of a mount point.
    fn uniques(&self, list: NodeId, view: NodeView<'c>) -> Vec<Vec<NodeId>> {
        // A lower number is that of an earlier copy.
        let own_leaf =
            |address: &usize| self.by_address.get(address).copied().filter(|id| *id > list);
        let statements = self.expansion.uniques(view).into_iter();
        statements.filter_map(|leafs| leafs.iter().map(own_leaf).collect()).collect()
    }

    fn musts(&self, view: NodeView<'c>) -> Box<[Must]> {
        let module = self.module_of(view);
        let must = |must: ConditionView<'c>, is_of_output| Must {
            prefixes: self.types.prefix_map(&must.prefixes),
            expression: must.expression,
            module,
            error_message: must.error_message,
            error_app_tag: must.error_app_tag,
            is_of_output,
        };

        let (mut own, mut of_output) = (view.musts(), view.output_musts());
        match view.kind() {
            StatementKind::Rpc | StatementKind::Action => {
                deviate(&mut own, view.children());
                deviate(&mut of_output, view.output());
            }
            // Its parent has the name of an operation.
            _ if matches!(&*view.name(), "input" | "output") => deviate(&mut own, view.children()),
            _ => {}
        }

        let of_output = of_output.into_iter().map(|it| must(it, true));
        own.into_iter().map(|it| must(it, false)).chain(of_output).collect()
    }

    /// Returns the `when` conditions of a node, including those of the choices that contain it.
    /// libyang has already added those of `uses` and `augment`.
    fn whens(&self, view: NodeView<'c>, above: &ParentContext) -> Box<[When]> {
        let module = self.module_of(view);
        let own = view.whens().into_iter().map(|when| When {
            prefixes: self.types.prefix_map(&when.prefixes),
            expression: crate::yang::libyang::rewrite::when_cycles::original(when.expression),
            module,
            context_up: u16::from(!when.on_itself),
        });
        own.chain(above.whens.iter().cloned()).collect()
    }

    fn protection(&self, view: NodeView<'c>, above: &ParentContext) -> Option<NacmExtension> {
        if self.resets_a_receiver(view) {
            return Some(NacmExtension::DefaultDenyAll);
        }
        nacm(view).max(self.expansion.protected.get(&view.address()).copied()).max(above.nacm)
    }

    /// Returns whether this is the action `reset` of configured subscriptions that the agent serves.
    /// A deviation cannot protect it, because libyang drops the output of a deviated action.
    fn resets_a_receiver(&self, view: NodeView<'c>) -> bool {
        view.kind() == StatementKind::Action
            && &*view.name() == "reset"
            && view.module().is_some_and(|module| &*module.name() == SUBSCRIPTIONS)
            && self.views.iter().any(|module| &*module.name() == CONFIGURED_SUBSCRIPTIONS)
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
    let has = |name| view.extension(ACCESS_CONTROL, name).is_some();
    if has("default-deny-all") {
        Some(NacmExtension::DefaultDenyAll)
    } else if has("default-deny-write") {
        Some(NacmExtension::DefaultDenyWrite)
    } else {
        None
    }
}

/// Returns whether `rewrite/crashes.rs` has added this leaf.
fn is_stand_in(view: NodeView<'_>) -> bool {
    view.kind() == StatementKind::Leaf && {
        let name = view.name();
        name.starts_with(crashes::ADDING) || name.starts_with(crashes::DELETING)
    }
}

/// Adds and deletes the `must` statements of the stand-ins among these children.
fn deviate<'c>(musts: &mut Vec<ConditionView<'c>>, children: Vec<NodeView<'c>>) {
    let named = |start| children.iter().filter(move |it| it.name().starts_with(start));
    for deleted in named(crashes::DELETING).flat_map(|it| it.musts()) {
        musts.retain(|must| must.expression != deleted.expression);
    }
    musts.extend(named(crashes::ADDING).flat_map(|it| it.musts()));
}
