//! The parts of a schema that are computed from the others: indexes by name, digests and defaults.

use super::Draft;
use crate::base::ids::Digest;
use crate::yang::schema::{
    ACCESS_CONTROL, IdentityId, Module, ModuleId, NameIndex, NodeId, NodeKind, SUSPENSIONS, Schema,
    SchemaNode,
};
use crate::yang::types::ModuleNames;
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The enabled features of a module, and the SHA-256 of its text.
type ModuleVersion<'m> = (&'m [Box<str>], [u8; 32]);

/// The SHA-256 of our text of `ietf-yang-push-revision` in 0.1.6.
const RELEASED_PUSH_REVISION: [u8; 32] = [
    0x38, 0x32, 0x14, 0xf1, 0xa3, 0x93, 0xaa, 0x47, 0x24, 0xd0, 0x0d, 0x36, 0x9b, 0xa6, 0x25, 0x07,
    0x1e, 0x76, 0xee, 0x4a, 0xb2, 0x46, 0xf1, 0xc7, 0x0c, 0x3d, 0xd0, 0x3a, 0x34, 0xc0, 0x38, 0x6a,
];

/// Returns the digest of all that matters to the configuration.
pub(in crate::yang::libyang) fn schema_id(draft: &Draft) -> Digest {
    let relevant = configuration_modules(draft, &draft.imports);
    let is_relevant = |id| relevant.contains(&id);
    let modules = digest(&draft.modules, is_relevant, draft.configuration(), released_version);
    draft.mounts.added_to(modules)
}

/// Returns the digest of all modules, for the YANG library.
pub(in crate::yang::libyang) fn content_id(draft: &Draft) -> Digest {
    draft.mounts.added_to(digest(&draft.modules, |_| true, &draft.nodes, actual_version))
}

fn actual_version(module: &Module) -> ModuleVersion<'_> {
    (&module.features, module.source.digest.0)
}

/// Returns the version that counts for the `schema-id`. Our text of `ietf-yang-push-revision` has no
/// configuration, so a correction of it must not make an upgrade switch the models.
fn released_version(module: &Module) -> ModuleVersion<'_> {
    let is_corrected = *module.name == *"ietf-yang-push-revision"
        && module.source.text().contains("The Quorate project");
    if is_corrected { (&[], RELEASED_PUSH_REVISION) } else { actual_version(module) }
}

/// Returns a digest of modules and schema nodes. It covers the numbers of the nodes, because
/// messages between members contain the numbers of configuration nodes. Each field is preceded by
/// its length.
fn digest<'m>(
    modules: &'m [Module],
    is_included: impl Fn(ModuleId) -> bool,
    nodes: &[SchemaNode],
    version_of: fn(&Module) -> ModuleVersion<'_>,
) -> Digest {
    fn field(hasher: &mut Sha256, bytes: &[u8]) {
        hasher.update(u64::try_from(bytes.len()).unwrap_or(u64::MAX).to_be_bytes());
        hasher.update(bytes);
    }
    fn names(hasher: &mut Sha256, names: &[Box<str>]) {
        let count = u64::try_from(names.len()).unwrap_or(u64::MAX);
        hasher.update(count.to_be_bytes());
        names.iter().for_each(|name| field(hasher, name.as_bytes()));
    }
    let mut hasher = Sha256::new();
    let included = (0..).map(ModuleId).zip(modules).filter(|(id, _)| is_included(*id));
    for (_, module) in included {
        field(&mut hasher, module.name.as_bytes());
        field(&mut hasher, module.revision.as_bytes());
        field(&mut hasher, module.namespace.as_bytes());
        // Versions without access control or NMDA only imported these modules.
        let was_imported = matches!(&*module.name, ACCESS_CONTROL | "ietf-origin");
        hasher.update([u8::from(module.implemented && !was_imported)]);
        let (features, text) = version_of(module);
        names(&mut hasher, features);
        names(&mut hasher, &module.deviated_by);
        field(&mut hasher, &text);
        hasher.update(u64::try_from(module.submodules.len()).unwrap_or(u64::MAX).to_be_bytes());
        for submodule in &module.submodules {
            field(&mut hasher, submodule.name.as_bytes());
            field(&mut hasher, submodule.revision.as_bytes());
            field(&mut hasher, &submodule.source.digest.0);
        }
    }
    let name_of = |id: ModuleId| -> &'m str {
        usize::try_from(id.0).ok().and_then(|at| modules.get(at)).map_or("", |module| &*module.name)
    };
    for node in nodes {
        field(&mut hasher, node.name.as_bytes());
        field(&mut hasher, name_of(node.module).as_bytes());
        hasher.update(node.parent.map_or(u32::MAX, |parent| parent.0).to_be_bytes());
    }
    Digest(hasher.finalize().into())
}

/// Returns the modules that have an influence on the configuration: the modules of its nodes, the
/// modules that deviate these or derive identities from theirs, and all their imports.
pub(in crate::yang::libyang) fn configuration_modules(
    draft: &Draft,
    imports: &[Vec<ModuleId>],
) -> BTreeSet<ModuleId> {
    let by_name: BTreeMap<&str, ModuleId> =
        draft.modules.iter().map(|module| &*module.name).zip((0..).map(ModuleId)).collect();
    let mut open: Vec<ModuleId> = draft.configuration().iter().map(|node| node.module).collect();
    let mut found = BTreeSet::new();
    while let Some(id) = open.pop() {
        if !found.insert(id) {
            continue;
        }
        let at = usize::try_from(id.0).unwrap_or(usize::MAX);
        open.extend(imports.get(at).into_iter().flatten());
        let deviated_by = draft.modules.get(at).into_iter().flat_map(|module| &module.deviated_by);
        open.extend(deviated_by.filter_map(|name| by_name.get(&**name)));
        let own = draft.identities.iter().filter(|identity| identity.module == id);
        let derived = own.flat_map(|identity| &identity.derived);
        let identity = |id: &IdentityId| draft.identities.get(usize::try_from(id.0).ok()?);
        open.extend(derived.filter_map(identity).map(|identity| identity.module));
    }

    // Only notifications have its identities, so members with and without it work together.
    found.retain(|id| by_name.get(SUSPENSIONS) != Some(id));
    found
}

/// Returns the indexes for looking up nodes and modules by name.
pub(in crate::yang::libyang) fn name_index(
    schema: &Schema,
    mut rpcs: Vec<NodeId>,
    mut notifications: Vec<NodeId>,
) -> NameIndex {
    let sort = |ids: &mut [NodeId]| {
        ids.sort_by_key(|id| schema.node_checked(*id).map(|node| (&*node.name, node.module)));
    };
    sort(&mut rpcs);
    sort(&mut notifications);

    let mut by_parent = Vec::with_capacity(schema.nodes.len());
    by_parent.extend_from_slice(&schema.top);
    sort(&mut by_parent);
    let mut starts = Vec::with_capacity(schema.nodes.len());
    for node in &schema.nodes {
        let start = by_parent.len();
        starts.push(u32::try_from(start).unwrap_or(u32::MAX));
        by_parent.extend_from_slice(&node.children);
        sort(by_parent.get_mut(start..).unwrap_or_default());
    }

    let mut namespaces: Vec<(&str, ModuleId)> = schema
        .modules
        .iter()
        .zip((0..).map(ModuleId))
        .filter(|(module, _)| module.implemented)
        .map(|(module, id)| (&*module.namespace, id))
        .collect();
    namespaces.sort_unstable();
    let namespaces = namespaces.into_iter().map(|(_, id)| id).collect();
    NameIndex { by_parent, starts, rpcs, notifications, namespaces }
}

/// Lets the nodes with equal properties share one `NodeInfo`.
pub(in crate::yang::libyang) fn share_node_info(schema: &mut Schema) {
    let mut distinct = BTreeSet::new();
    for node in &mut schema.nodes {
        match distinct.get(&node.info) {
            Some(known) => node.info = Arc::clone(known),
            None => drop(distinct.insert(Arc::clone(&node.info))),
        }
    }
}

/// Numbers the names of nodes. Nodes with the same name in the same module get the same rank.
pub(in crate::yang::libyang) fn set_digest_ranks(schema: &mut Schema) {
    let mut by_module: BTreeMap<&str, BTreeMap<&str, Vec<usize>>> = BTreeMap::new();
    for (at, node) in schema.nodes.iter().enumerate() {
        let by_name = by_module.entry(&schema.module(node.module).name).or_default();
        by_name.entry(&node.name).or_default().push(at);
    }

    let ranked = Vec::from_iter(by_module.into_values().flat_map(BTreeMap::into_values));
    for (rank, places) in (0..).zip(ranked) {
        for at in places {
            if let Some(node) = schema.nodes.get_mut(at) {
                node.info_mut().digest_rank = rank;
            }
        }
    }
}

/// Converts the default values from libyang's canonical form to ours.
pub(in crate::yang::libyang) fn set_defaults(schema: &mut Schema) {
    let mut defaults: Vec<(NodeId, Vec<Box<str>>)> = Vec::new();
    for (node, id) in schema.nodes.iter().zip((0..).map(NodeId)) {
        let names = ModuleNames { schema, default: node.module };
        let canonical = |value: &str| match schema.canonical(id, value, &names) {
            Ok(text) => schema.folded(id, &text).as_str().into(),
            // libyang has accepted the value. If our types reject it, keep libyang's form.
            Err(_) => value.into(),
        };
        let values: Vec<Box<str>> = match &node.kind {
            NodeKind::Leaf(leaf) => leaf.default.iter().map(|value| canonical(value)).collect(),
            NodeKind::LeafList(list) => {
                list.defaults.iter().map(|value| canonical(value)).collect()
            }
            NodeKind::Container { .. }
            | NodeKind::List(_)
            | NodeKind::Anydata { .. }
            | NodeKind::Anyxml { .. }
            | NodeKind::Rpc { .. }
            | NodeKind::Action { .. }
            | NodeKind::Notification => Vec::new(),
        };
        if !values.is_empty() {
            defaults.push((id, values));
        }
    }
    for (id, values) in defaults {
        let node = usize::try_from(id.0).ok().and_then(|at| schema.nodes.get_mut(at));
        match node.map(|node| &mut node.info_mut().kind) {
            Some(NodeKind::Leaf(leaf)) => leaf.default = values.into_iter().next(),
            Some(NodeKind::LeafList(list)) => list.defaults = values,
            Some(_) | None => {}
        }
    }
}

/// Sets `has_defaults` of all nodes.
pub(in crate::yang::libyang) fn mark_nodes_with_defaults(schema: &mut Schema) {
    let mut marked = BTreeSet::new();
    for (node, id) in schema.nodes.iter().zip((0..).map(NodeId)) {
        if !node.defaults().is_empty() {
            marked.extend(schema.ancestors(id).chain([id]));
        }
    }
    for (node, id) in schema.nodes.iter_mut().zip((0..).map(NodeId)) {
        node.info_mut().has_defaults = marked.contains(&id);
    }
}
