//! Finds parts of a schema: nodes by name, modules by namespace, and the keys of entries.

use super::SUBSCRIPTIONS;
use super::{
    Choice, ChoiceId, IdentityId, Lookup, Module, ModuleId, NodeId, NodeKind, Schema,
    SchemaIdentity, SchemaNode, Type, TypeId,
};
use crate::yang::error::{Cause, DataError, DataErrorKind};
use crate::yang::tree::key::KeyBuilder;
use crate::yang::tree::{Key, Text};
use crate::yang::types::decimal;
use std::sync::{Arc, MutexGuard, PoisonError};

impl std::fmt::Debug for Schema {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Schema({})", self.schema_id)
    }
}

/// Returns the element with number `id`. An id is always used with the schema that assigned it, so
/// the element exists.
fn at<'a, T>(items: &'a [T], id: u32, what: &str) -> &'a T {
    match usize::try_from(id).ok().and_then(|at| items.get(at)) {
        Some(item) => item,
        None => unreachable!("{what} {id} belongs to another schema"),
    }
}

impl Schema {
    /// Returns whether a node has a transaction id of its own: it is a container outside lists.
    pub fn is_versioned(&self, node: &SchemaNode) -> bool {
        let mut upwards =
            std::iter::successors(Some(node), |it| it.parent.map(|parent| self.node(parent)));
        node.config && upwards.all(|it| matches!(it.kind, NodeKind::Container { .. }))
    }

    /// Returns the other schemas under which stored data may have been written.
    pub fn earlier_models(&self) -> Vec<Arc<Schema>> {
        self.earlier().clone().unwrap_or_default()
    }

    /// Sets the schemas that `earlier_models` returns, unless there are some.
    pub fn set_earlier_models(&self, earlier: Vec<Arc<Schema>>) {
        self.earlier().get_or_insert(earlier);
    }

    /// Removes the earlier models, because no more data of them will be read.
    pub fn take_earlier_models(&self) -> Vec<Arc<Schema>> {
        self.earlier().take().unwrap_or_default()
    }

    fn earlier(&self) -> MutexGuard<'_, Option<Vec<Arc<Schema>>>> {
        self.earlier.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the description of a node, or an empty text.
    pub fn description(&self, id: NodeId) -> &str {
        at::<Box<str>>(&self.descriptions, self.node(id).description, "description")
    }

    /// Returns the node with this number, which must be of this schema.
    pub fn node(&self, id: NodeId) -> &SchemaNode {
        at(&self.nodes, id.0, "node")
    }

    /// Returns the children of a node, or the top-level nodes, in ascending order.
    pub fn children(&self, parent: Option<NodeId>) -> &[NodeId] {
        parent.map_or(&self.top, |parent| &self.node(parent).children)
    }

    /// Returns the nodes of the output of an rpc or action, in ascending order.
    pub fn output(&self, operation: NodeId) -> &[NodeId] {
        let (NodeKind::Rpc { output } | NodeKind::Action { output }) = &self.node(operation).kind
        else {
            return &[];
        };
        output
    }

    /// Returns whether the node or one of its descendants is state. The recursion is as deep as the
    /// schema.
    pub fn has_state(&self, id: NodeId) -> bool {
        let node = self.node(id);
        !node.config || node.children.iter().any(|child| self.has_state(*child))
    }

    /// Returns the rpcs or actions and the notifications below a data node, or at the top level.
    pub fn operations(&self, parent: Option<NodeId>) -> Vec<NodeId> {
        let calls = parent.map_or(&*self.names.rpcs, |parent| &self.node(parent).actions);
        [calls, self.notifications(parent)].concat()
    }

    /// Returns the name of a node as a member of its parent in JSON (RFC 7951, 4).
    pub fn member_name(&self, id: NodeId) -> String {
        let node = self.node(id);
        match node.parent.filter(|parent| self.node(*parent).module == node.module) {
            Some(_) => node.name.to_string(),
            None => format!("{}:{}", self.module_of(id).name, node.name),
        }
    }

    /// Returns the choice with this number, which must be of this schema.
    pub fn choice(&self, id: ChoiceId) -> &Choice {
        at(&self.choices, id.0, "choice")
    }

    /// Returns the key leafs of a list in the order of its `key` statement. Other nodes have none.
    pub fn keys(&self, list: NodeId) -> &[NodeId] {
        self.node(list).list().map_or(&[], |list| &list.keys)
    }

    /// Returns the node with this number, if it exists. Use this if the number may belong to
    /// another schema.
    pub(crate) fn node_checked(&self, id: NodeId) -> Option<&SchemaNode> {
        usize::try_from(id.0).ok().and_then(|at| self.nodes.get(at))
    }

    /// Returns the module with this number, which must be of this schema.
    pub fn module(&self, id: ModuleId) -> &Module {
        at(&self.modules, id.0, "module")
    }

    /// Returns the type with this number, which must be of this schema.
    pub fn type_info(&self, id: TypeId) -> &Type {
        at(&self.types, id.0, "type")
    }

    /// Returns the identity with this number, which must be of this schema.
    pub fn identity(&self, id: IdentityId) -> &SchemaIdentity {
        at(&self.identities, id.0, "identity")
    }

    /// Returns the module of a node.
    pub fn module_of(&self, id: NodeId) -> &Module {
        self.module(self.node(id).module)
    }

    /// Returns the data node for element `name` in `namespace` below `parent`, or at the top level
    /// if there is no parent. The parent is a container, a list, a notification, or the input of an
    /// operation.
    ///
    /// Without a namespace, the node may belong to any module. The module of the parent comes
    /// first, then the others in the order of modules.
    pub fn child(&self, parent: Option<NodeId>, namespace: Option<&str>, name: &str) -> Lookup {
        let children = self.index_slot(parent);
        let Some(namespace) = namespace else {
            let own = parent.map(|parent| self.node(parent).module);
            let found = self.named(children, name);
            let of_own = found.iter().find(|id| Some(self.node(**id).module) == own);
            return match of_own.or_else(|| found.first()) {
                Some(id) => Lookup::Found(*id),
                None => Lookup::UnknownElement,
            };
        };
        self.in_namespace(children, namespace, name)
    }

    /// Returns the data nodes with this name of all modules, below `parent` or at the top level.
    pub fn children_named(&self, parent: Option<NodeId>, name: &str) -> &[NodeId] {
        self.named(self.index_slot(parent), name)
    }

    /// Finds a child like `child`, by the name of its module instead of its namespace (RFC 7951, 4).
    pub fn child_in_module(&self, parent: Option<NodeId>, module: &str, name: &str) -> Lookup {
        self.named(self.index_slot(parent), name)
            .iter()
            .find(|id| *self.module_of(**id).name == *module)
            .map_or_else(
                || match self.module_by_name(module) {
                    Some(_) => Lookup::UnknownElement,
                    None => Lookup::UnknownNamespace,
                },
                |id| Lookup::Found(*id),
            )
    }

    /// Returns the error for a child of `parent` that a look-up has not found.
    pub(crate) fn unknown_node(&self, parent: Option<NodeId>, name: &str) -> DataError {
        let conditions = self.removed.get(&(parent, name.into()));
        let cause =
            conditions.map(|it| if it.is_empty() { Cause::Deviated } else { Cause::Disabled });

        let kind = DataErrorKind::UnknownElement { element: name.to_owned() };
        DataError { cause, ..DataError::new(kind, self.no_node(parent, name)) }
    }

    /// Returns the message for a child of `parent` that a look-up has not found.
    pub fn no_node(&self, parent: Option<NodeId>, name: &str) -> String {
        self.why_no_node(parent, name).unwrap_or_else(|| format!("there is no node {name} here"))
    }

    /// Returns why a look-up has not found a child of `parent`, if the modules define its name there.
    pub fn why_no_node(&self, parent: Option<NodeId>, name: &str) -> Option<String> {
        let removed = self.removed.get(&(parent, name.into())).map(|conditions| {
            match conditions.is_empty() {
                true => "is removed by a deviation".to_owned(),
                false if self.is_unimplemented_setting(parent, name) => {
                    "is not supported in the endpoints of this agent".to_owned()
                }
                false => format!("is disabled: it needs the feature {}", conditions.join(", and ")),
            }
        });
        let others = self.children_named(parent, name).iter().map(|id| {
            let Module { name, namespace, .. } = self.module_of(*id);
            format!("belongs to module {name}, with the namespace {namespace}")
        });
        let reasons: Vec<String> = others.chain(removed).collect();
        (!reasons.is_empty()).then(|| format!("{name} {}", reasons.join("; another one ")))
    }

    /// Returns the operation with this name.
    pub fn rpc(&self, namespace: Option<&str>, name: &str) -> Lookup {
        self.in_namespace_or_any(&self.names.rpcs, namespace, name)
    }

    /// Returns the notifications below a data node, or the top-level ones.
    pub fn notifications(&self, parent: Option<NodeId>) -> &[NodeId] {
        parent.map_or(&self.names.notifications, |parent| &self.node(parent).notifications)
    }

    /// Returns the top-level notification with this name.
    pub fn notification(&self, namespace: Option<&str>, name: &str) -> Lookup {
        self.in_namespace_or_any(&self.names.notifications, namespace, name)
    }

    /// Returns the action with this name below a data node.
    pub fn action(&self, parent: NodeId, namespace: Option<&str>, name: &str) -> Lookup {
        self.in_namespace_or_any(&self.sorted(&self.node(parent).actions), namespace, name)
    }

    /// Returns the notification with this name below a data node.
    pub fn nested_notification(
        &self,
        parent: NodeId,
        namespace: Option<&str>,
        name: &str,
    ) -> Lookup {
        self.in_namespace_or_any(&self.sorted(&self.node(parent).notifications), namespace, name)
    }

    /// Returns the ids in the order of names.
    fn sorted(&self, ids: &[NodeId]) -> Vec<NodeId> {
        let mut ids = ids.to_vec();
        ids.sort_by_key(|id| (&*self.node(*id).name, self.node(*id).module));
        ids
    }

    fn index_slot(&self, parent: Option<NodeId>) -> &[NodeId] {
        let start = parent.map_or(0, |parent| *at(&self.names.starts, parent.0, "node"));
        let rest = usize::try_from(start).ok().and_then(|start| self.names.by_parent.get(start..));
        rest.and_then(|rest| rest.get(..self.children(parent).len())).unwrap_or_default()
    }

    /// Returns the nodes with this name among `ids`, which must be in the order of names.
    fn named<'a>(&self, ids: &'a [NodeId], name: &str) -> &'a [NodeId] {
        let from = ids.partition_point(|id| *self.node(*id).name < *name);
        let rest = ids.get(from..).unwrap_or_default();
        let count = rest.iter().take_while(|id| *self.node(**id).name == *name).count();
        rest.get(..count).unwrap_or_default()
    }

    fn in_namespace(&self, ids: &[NodeId], namespace: &str, name: &str) -> Lookup {
        let found =
            self.named(ids, name).iter().find(|id| *self.module_of(**id).namespace == *namespace);
        match found {
            Some(id) => Lookup::Found(*id),
            None if self.module_by_namespace(namespace).is_some() => Lookup::UnknownElement,
            None => Lookup::UnknownNamespace,
        }
    }

    fn in_namespace_or_any(&self, ids: &[NodeId], namespace: Option<&str>, name: &str) -> Lookup {
        match namespace {
            Some(namespace) => self.in_namespace(ids, namespace, name),
            None => match self.named(ids, name).first() {
                Some(id) => Lookup::Found(*id),
                None => Lookup::UnknownElement,
            },
        }
    }

    /// Returns the implemented module with this namespace.
    pub fn module_by_namespace(&self, namespace: &str) -> Option<ModuleId> {
        let namespaces = &self.names.namespaces;
        let at = namespaces.partition_point(|id| *self.module(*id).namespace < *namespace);
        namespaces.get(at).copied().filter(|id| *self.module(*id).namespace == *namespace)
    }

    /// Returns the implemented module with this name.
    pub fn module_by_name(&self, name: &str) -> Option<ModuleId> {
        let from = self.modules.partition_point(|module| *module.name < *name);
        let rest = self.modules.get(from..).unwrap_or_default();
        let offset = rest
            .iter()
            .take_while(|module| *module.name == *name)
            .position(|module| module.implemented)?;
        u32::try_from(from + offset).ok().map(ModuleId)
    }

    /// Returns the identity `module:name`. Its module may be only imported, because such an
    /// identity can still be a base.
    pub(crate) fn identity_of(&self, module: &str, name: &str) -> Option<IdentityId> {
        let imported = || {
            let at = self.modules.iter().position(|other| *other.name == *module)?;
            u32::try_from(at).ok().map(ModuleId)
        };
        self.find_identity(self.module_by_name(module).or_else(imported)?, name)
    }

    /// Returns the type of a leaf or leaf-list.
    pub fn type_of(&self, node: NodeId) -> Option<TypeId> {
        self.node(node).type_id()
    }

    /// Returns the key of the list entry with these canonical key values, which are in the order of
    /// the keys.
    pub fn list_key(&self, list: NodeId, values: &[Text]) -> Key {
        let mut builder = KeyBuilder::default();
        for (key, value) in self.keys(list).iter().zip(values) {
            self.push_key(&mut builder, self.type_of(*key), value);
        }
        builder.finish()
    }

    /// Returns the key of the leaf-list entry with this canonical value.
    pub fn leaf_list_key(&self, node: NodeId, value: &str) -> Key {
        let mut builder = KeyBuilder::default();
        self.push_key(&mut builder, self.type_of(node), value);
        builder.finish()
    }

    /// Returns a key of the values of `leafs` with each value as `folded` returns it.
    pub(crate) fn folded_key(&self, leafs: &[NodeId], key: &Key) -> Option<Key> {
        let mut rest = key.as_bytes();
        let mut bytes = Vec::new();
        for leaf in leafs {
            let is_number = self.leaf_list_key(*leaf, "0").as_bytes().len() == size_of::<u64>();
            let len = if is_number {
                bytes.extend(rest.get(..size_of::<u64>())?);
                size_of::<u64>()
            } else {
                let text = str::from_utf8(rest.split(|byte| *byte == 0).next()?).ok()?;
                bytes.extend(self.leaf_list_key(*leaf, &self.folded(*leaf, text)).as_bytes());
                self.leaf_list_key(*leaf, text).as_bytes().len()
            };
            rest = rest.get(len..)?;
        }
        Some(bytes.into())
    }

    fn push_key(&self, builder: &mut KeyBuilder, type_id: Option<TypeId>, value: &str) {
        let mut type_id = type_id;
        // The target type of a leafref may be a leafref, too. The loop ends, because libyang
        // rejects circular leafrefs.
        while let Some(id) = type_id {
            match self.type_info(id) {
                Type::Leafref { target_type, .. } => type_id = Some(*target_type),
                Type::Int { .. } => match value.parse() {
                    Ok(number) => return builder.push_int(number),
                    Err(_) => break,
                },
                Type::Uint { .. } => match value.parse() {
                    Ok(number) => return builder.push_uint(number),
                    Err(_) => break,
                },
                Type::Decimal64 { fraction_digits, .. } => {
                    match decimal::units(value, *fraction_digits) {
                        Some(units) => return builder.push_int(units),
                        None => break,
                    }
                }
                Type::Boolean
                | Type::Empty
                | Type::String { .. }
                | Type::Binary { .. }
                | Type::Enumeration(_)
                | Type::Bits(_)
                | Type::Identityref(_)
                | Type::InstanceIdentifier { .. }
                | Type::Union(_)
                | Type::Foreign { .. } => break,
            }
        }
        builder.push_text(value);
    }

    /// Returns the ancestors of `node`, the nearest first.
    pub fn ancestors(&self, node: NodeId) -> impl Iterator<Item = NodeId> + '_ {
        std::iter::successors(self.node(node).parent, |id| self.node(*id).parent)
    }

    /// Returns the nodes from the top down to `node`. `None` is the root.
    pub fn path_to(&self, node: Option<NodeId>) -> Vec<NodeId> {
        let mut path: Vec<NodeId> =
            std::iter::successors(node, |id| self.node(*id).parent).collect();
        path.reverse();
        path
    }

    /// Returns whether only the offered models have a child of `parent` with this name, which is written as in JSON.
    pub(crate) fn offers_child(&self, parent: Option<NodeId>, name: &str) -> bool {
        self.offered.get().is_some_and(|offered| {
            let path =
                format!("{}/{name}", parent.map(|it| self.path_names(it)).unwrap_or_default());
            let has = |schema| crate::yang::path_text::parse_schema_path(schema, &path).is_some();
            has(offered) && !has(self)
        })
    }

    /// Returns the schema path of a node in a form for people: `/module:a/b/other:c`.
    pub fn path_names(&self, node: NodeId) -> String {
        let mut path = String::new();
        let mut module = None;
        for id in self.path_to(Some(node)) {
            let node = self.node(id);
            path.push('/');
            if module != Some(node.module) {
                path.push_str(&self.module(node.module).name);
                path.push(':');
                module = Some(node.module);
            }
            path.push_str(&node.name);
        }
        path
    }
}

impl Schema {
    /// Returns whether a node comes before its namesakes for a client that writes no modules. That is one
    /// in the module of its parent, and at the top one of OpenConfig.
    pub fn is_preferred(&self, id: NodeId) -> bool {
        let node = self.node(id);
        match node.parent {
            Some(parent) => self.node(parent).module == node.module,
            None => self.module_of(id).name.starts_with(super::OPENCONFIG_PREFIX),
        }
    }

    /// Returns the children that a name without a module can mean. The `streams` and `subscriptions` of a device come
    /// before those of RFC 8639.
    pub fn meant_by(&self, parent: Option<NodeId>, name: &str) -> &[NodeId] {
        match self.children_named(parent, name) {
            [own, other] | [other, own] if *self.module_of(*own).name == *SUBSCRIPTIONS => {
                std::slice::from_ref(other)
            }
            all => all,
        }
    }
}

impl Lookup {
    /// Returns the node, if it was found.
    pub fn found(self) -> Option<NodeId> {
        match self {
            Lookup::Found(node) => Some(node),
            Lookup::UnknownNamespace | Lookup::UnknownElement => None,
        }
    }
}
