//! The modules that a subscription announces (draft-ietf-netconf-yang-notifications-versioning).

use super::options::Target;
use super::parameters::Parameters;
use super::state::from_json;
use quorate_model::yang::schema::{ModuleId, NodeId, NodeKind, Schema, Type, TypeId};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Returns the modules of the nodes that a subscription can send, and of the identities in their values.
pub fn modules_of(schema: &Schema, target: &Target) -> BTreeSet<ModuleId> {
    let mut open = roots(schema, target);
    let ancestors = open.iter().flat_map(|root| schema.path_to(Some(*root)));
    let mut modules = BTreeSet::from_iter(ancestors.map(|node| schema.node(node).module));

    let mut types = BTreeSet::new();
    while let Some(node) = open.pop().map(|id| schema.node(id)) {
        modules.insert(node.module);
        types.extend(node.type_id());
        open.extend(&node.children);
    }

    for type_id in types {
        add_identities(schema, type_id, &mut modules);
    }
    modules
}

fn roots(schema: &Schema, target: &Target) -> Vec<NodeId> {
    match target {
        Target::Data { selection, .. } => {
            let selected = selection.demand.selected.iter().copied();
            Option::<Vec<_>>::from_iter(selected).unwrap_or_else(|| schema.top.clone())
        }
        Target::Stream(_) => {
            let all = (0..).map(NodeId).take(schema.nodes.len());
            all.filter(|id| matches!(schema.node(*id).kind, NodeKind::Notification)).collect()
        }
    }
}

fn add_identities(schema: &Schema, type_id: TypeId, modules: &mut BTreeSet<ModuleId>) {
    match schema.type_info(type_id) {
        Type::Identityref(bases) => {
            let derived = bases.iter().flat_map(|base| &schema.identity(*base).derived);
            let owners = derived.map(|id| schema.identity(*id).module);
            modules.extend(owners.filter(|id| schema.module(*id).implemented));
        }
        Type::Union(members) => members.iter().for_each(|it| add_identities(schema, *it, modules)),
        Type::Leafref { target_type, .. } => add_identities(schema, *target_type, modules),
        _ => {}
    }
}

impl Parameters {
    /// Adds `module-version` and the id of the YANG library, unless there are no modules.
    pub fn with_versions(mut self, modules: &BTreeSet<ModuleId>) -> Self {
        let Some(list) = self.child("module-version").filter(|_| !modules.is_empty()) else {
            return self;
        };

        let entries = modules.iter().map(|id| self.schema.module(*id)).map(|module| {
            let revision = Some(&module.revision).filter(|date| !date.is_empty());
            json!({ "name": module.name, "revision": revision })
        });
        if let Some(content) = from_json(&self.schema, list, &Value::from_iter(entries)) {
            self.content.set(list, content);
        }

        let content_id = self.schema.content_id;
        self.with("yang-library-content-id", content_id)
    }
}
