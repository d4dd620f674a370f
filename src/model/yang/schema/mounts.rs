//! Schema mount with shared schemas (RFC 8528).
//!
//! The nodes of mounted modules are copied below each mount point, and are ordinary nodes from then on. Only
//! the root of their expressions and instance-identifiers differs (`xpath/syntax/mounted.rs`,
//! `xpath/evaluate/identifiers.rs`).

use super::{Module, ModuleId, NodeId, Schema, Type};
use crate::base::ids::Digest;
use crate::yang::libyang::CompileOptions;
use crate::yang::xpath::syntax::mounted::{ParentReference, parent_reference};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

/// The module that defines mount points.
pub const MODULE: &str = "ietf-yang-schema-mount";
/// Each mounted schema describes itself with this module (RFC 8528, 3.3).
const LIBRARY: &str = "ietf-yang-library";

/// The modules to mount at the mount points with one label.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountChoice {
    pub module: String,
    pub label: String,
    /// Names, each with a revision if a certain one is required.
    pub modules: Vec<(String, Option<String>)>,
    pub parent_references: Vec<String>,
}

/// A mounted schema.
#[derive(Serialize, Deserialize)]
pub(crate) struct MountedSchema {
    pub(crate) choice: MountChoice,
    pub(crate) implemented: BTreeSet<ModuleId>,
    /// These, and all that they import.
    pub(crate) reached: BTreeSet<ModuleId>,
    #[serde(skip)]
    references: OnceLock<Vec<ParentReference>>,
}

impl MountedSchema {
    /// Returns the parent references. They are parsed at the first call.
    pub(in crate::yang) fn parent_references(&self, schema: &Schema) -> &[ParentReference] {
        self.references.get_or_init(|| {
            let texts = self.choice.parent_references.iter();
            texts.filter_map(|text| parent_reference(schema, text).ok()).collect()
        })
    }
}

/// The mounted schemas of a schema.
#[derive(Serialize, Deserialize)]
pub(crate) struct Mounts {
    pub(crate) schemas: Vec<MountedSchema>,
    /// The mounted top-level nodes, each with its position in `schemas`. Their parents are the mount points.
    pub(crate) roots: BTreeMap<NodeId, usize>,
    /// The modules that only mounted schemas need.
    pub(crate) not_at_top: BTreeSet<ModuleId>,
    /// The result of `identifier_leafs`.
    #[serde(skip)]
    identifiers: OnceLock<Vec<NodeId>>,
}

impl Mounts {
    /// Returns the mounts without their nodes. `imports` has the imports of each module.
    pub(in crate::yang) fn new(
        options: &CompileOptions,
        modules: &[Module],
        imports: &[Vec<ModuleId>],
    ) -> Self {
        let ids = |is_named: &dyn Fn(&str) -> bool| -> BTreeSet<ModuleId> {
            (0..)
                .map(ModuleId)
                .zip(modules)
                .filter(|(_, it)| it.implemented && is_named(&it.name))
                .map(|(id, _)| id)
                .collect()
        };
        let with_imports = |start: &BTreeSet<ModuleId>| {
            let (mut open, mut all) = (Vec::from_iter(start), start.clone());
            while let Some(id) = open.pop() {
                open.extend(
                    usize::try_from(id.0)
                        .ok()
                        .and_then(|at| imports.get(at))
                        .into_iter()
                        .flatten()
                        .filter(|it| all.insert(**it)),
                );
            }
            all
        };
        let schemas = options.mounts.iter().map(|choice| {
            let implemented =
                ids(&|name| name == LIBRARY || choice.modules.iter().any(|it| it.0 == name));
            MountedSchema {
                choice: choice.clone(),
                reached: with_imports(&implemented),
                implemented,
                references: OnceLock::new(),
            }
        });
        let schemas: Vec<_> = schemas.collect();
        let not_at_top = match &options.not_at_top {
            Some(names) => ids(&|name| names.iter().any(|it| it == name)),
            None => {
                let top = with_imports(&ids(&|name| options.modules.iter().any(|it| it.0 == name)));
                &schemas.iter().flat_map(|it| it.reached.difference(&top)).copied().collect()
                    & &ids(&|_| true)
            }
        };
        Self { schemas, roots: BTreeMap::new(), not_at_top, identifiers: OnceLock::new() }
    }

    /// Returns whether a mounted schema, or the top-level one, has the nodes of a module.
    pub(crate) fn has_module(&self, mount: Option<usize>, module: ModuleId) -> bool {
        mount
            .and_then(|at| self.schemas.get(at))
            .map_or(!self.not_at_top.contains(&module), |it| it.implemented.contains(&module))
    }

    /// Returns the mount point of a mounted node, and the schema that is mounted there.
    pub(crate) fn enclosing(
        &self,
        schema: &Schema,
        node: NodeId,
    ) -> Option<(NodeId, &MountedSchema)> {
        self.schemas.first()?;
        let (root, at) =
            schema.ancestors(node).chain([node]).find_map(|id| self.roots.get_key_value(&id))?;
        schema.node(*root).parent.zip(self.schemas.get(*at))
    }

    /// Returns the mounted leafs and leaf-lists of the configuration that can have an
    /// instance-identifier with `require-instance`.
    pub(in crate::yang) fn identifier_leafs(&self, schema: &Schema) -> &[NodeId] {
        self.identifiers.get_or_init(|| {
            let is_identifier =
                |info: &Type| matches!(info, Type::InstanceIdentifier { require_instance: true });
            let is_wanted = |id: &NodeId| {
                self.enclosing(schema, *id).is_some()
                    && schema.node(*id).config
                    && schema.type_of(*id).is_some_and(|own| schema.has_member(own, &is_identifier))
            };
            (0..).map(NodeId).take(schema.nodes.len()).filter(is_wanted).collect()
        })
    }

    /// Returns a digest of nodes that also covers the parent references.
    pub(in crate::yang) fn added_to(&self, digest: Digest) -> Digest {
        let references = self.schemas.iter().flat_map(|it| {
            it.choice.parent_references.iter().map(|text| format!("{} {text}", it.choice.label))
        });
        references.fold(digest, |digest, text| {
            Digest(Sha256::new().chain_update(digest.0).chain_update(text).finalize().into())
        })
    }

    /// Returns why a mount cannot be used.
    pub(in crate::yang) fn check(&self, schema: &Schema) -> Result<(), String> {
        for (
            at,
            MountedSchema { choice: MountChoice { module, label, parent_references, .. }, .. },
        ) in self.schemas.iter().enumerate()
        {
            if !self.roots.values().any(|it| *it == at) {
                return Err(format!(
                    "the module {module} has no mount point {label}, or it is named twice"
                ));
            }
            for text in parent_references {
                parent_reference(schema, text).map_err(|why| {
                    format!("the parent reference \"{text}\" cannot be used: {why}")
                })?;
            }
        }
        Ok(())
    }
}
