//! The YANG library: `yang-library` (RFC 8525), and the deprecated `modules-state` (RFC 7895),
//! which clients still read.

use super::builder::StateBuilder;
use crate::request::access::NMDA_MODULE;
use crate::state::server::Features;
use crate::yang::schema::{Module, ModuleId, NodeId};
use crate::yang::schema::{Schema, Submodule};
use crate::yang::tree::Container;

/// The module of both trees.
pub const MODULE: &str = "ietf-yang-library";

/// The name of the only module set and of the only schema.
const COMPLETE: &str = "complete";

/// Returns the modules of the top-level schema or of a mounted one, and whether each is implemented there.
pub fn announced(schema: &Schema, mount: Option<usize>) -> impl Iterator<Item = (&Module, bool)> {
    let mounted = mount.and_then(|at| schema.mounts.schemas.get(at));
    let modules = (0..)
        .map(ModuleId)
        .zip(&schema.modules)
        .filter(move |(id, _)| mounted.is_none_or(|it| it.reached.contains(id)));
    modules.map(move |(id, it)| {
        (
            it,
            it.implemented
                && schema.mounts.has_module(mount, id)
                && !schema.leaves_unimplemented(&it.name),
        )
    })
}

/// Adds both containers to the content of the root or of a mount point, if the schema has them there.
pub(crate) fn build(
    schema: &Schema,
    features: Features,
    point: Option<(NodeId, usize)>,
    content: &mut Container,
) {
    let (parent, mount) = point.unzip();
    if let Some(mut library) = StateBuilder::below(schema, parent, MODULE, "yang-library") {
        yang_library(schema, features, mount, &mut library);
        library.finish(content);
    }
    if let Some(mut state) = StateBuilder::below(schema, parent, MODULE, "modules-state") {
        modules_state(schema, mount, &mut state);
        state.finish(content);
    }
}

fn yang_library(
    schema: &Schema,
    features: Features,
    mount: Option<usize>,
    library: &mut StateBuilder<'_>,
) {
    library.list("module-set", [COMPLETE], |set, name| {
        set.leaf("name", name);
        let [implemented, imported] = [true, false]
            .map(|wanted| announced(schema, mount).filter(move |it| it.1 == wanted).map(|it| it.0));
        set.list("module", implemented, |entry, module| {
            entry.leaf("name", &module.name);
            entry.leaf_if("revision", non_empty(&module.revision));
            entry.leaf("namespace", &module.namespace);
            entry.list("submodule", &module.submodules, |entry, submodule| {
                submodule_leafs(entry, submodule);
            });
            entry.leaf_list("feature", schema.announced_features(module));
            entry.leaf_list("deviation", texts(&module.deviated_by));
        });

        set.list("import-only-module", imported, |entry, module| {
            entry.leaf("name", &module.name);
            entry.leaf("revision", &module.revision);
            entry.leaf("namespace", &module.namespace);
            entry.list("submodule", &module.submodules, |entry, submodule| {
                submodule_leafs(entry, submodule);
            });
        });
    });
    library.list("schema", [COMPLETE], |entry, name| {
        entry.leaf("name", name).leaf_list("module-set", [COMPLETE]);
    });
    library.list("datastore", datastores(schema, features), |entry, name| {
        entry.leaf("name", name).leaf("schema", COMPLETE);
    });
    library.leaf("content-id", schema.content_id.to_string());
}

fn submodule_leafs(entry: &mut StateBuilder<'_>, submodule: &Submodule) {
    entry.leaf("name", &submodule.name);
    entry.leaf_if("revision", non_empty(&submodule.revision));
}

/// Returns the datastores that requests can name (RFC 8342). `intended` and `operational` are
/// among them if RFC 8526 is implemented.
fn datastores(schema: &Schema, features: Features) -> Vec<&'static str> {
    let nmda = schema.module_by_name(NMDA_MODULE).is_some();
    [
        (true, "ietf-datastores:running"),
        (features.candidate, "ietf-datastores:candidate"),
        (features.startup, "ietf-datastores:startup"),
        (nmda, "ietf-datastores:intended"),
        (nmda, "ietf-datastores:operational"),
    ]
    .into_iter()
    .filter_map(|(present, name)| present.then_some(name))
    .collect()
}

fn modules_state(schema: &Schema, mount: Option<usize>, state: &mut StateBuilder<'_>) {
    state.leaf("module-set-id", schema.content_id.to_string());
    state.list("module", announced(schema, mount), |entry, (module, is_implemented)| {
        entry.leaf("name", &module.name);
        entry.leaf("revision", &module.revision);
        entry.leaf("namespace", &module.namespace);
        entry.leaf_list("feature", schema.announced_features(module).filter(|_| is_implemented));
        entry.list("deviation", &module.deviated_by, |entry, name| {
            entry.leaf("name", name);
            entry.leaf("revision", implemented_revision(schema, name));
        });
        entry.leaf("conformance-type", if is_implemented { "implement" } else { "import" });
        entry.list("submodule", &module.submodules, |entry, submodule| {
            entry.leaf("name", &submodule.name).leaf("revision", &submodule.revision);
        });
    });
}

/// Returns the revision of the implemented module `name`. The result is empty if the module has no
/// revision.
fn implemented_revision<'s>(schema: &'s Schema, name: &str) -> &'s str {
    schema.module_by_name(name).map_or("", |id| &schema.module(id).revision)
}

fn non_empty(revision: &str) -> Option<&str> {
    (!revision.is_empty()).then_some(revision)
}

fn texts(values: &[Box<str>]) -> impl Iterator<Item = &str> {
    values.iter().map(|value| &**value)
}
