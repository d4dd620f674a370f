//! The state that describes mounted schemas (RFC 8528, 3.2 and 3.3).

use super::builder::StateBuilder;
use super::library;
use crate::base::steps::{Steps, Stopped};
use crate::state::server::Server;
use crate::yang::schema::mounts::MODULE;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, ChildRef, Container, ContainerRef, EntriesBuilder, Seed, Tree};
use crate::yang::types::rename_prefixes;
use std::collections::BTreeSet;

/// Adds `/schema-mounts` to `root`.
pub(crate) fn build(schema: &Schema, root: &mut Container) {
    let Some(mut mounts) = StateBuilder::top(schema, MODULE, "schema-mounts") else { return };
    let (mut used, mut points) = (BTreeSet::new(), Vec::new());
    for choice in schema.mounts.schemas.iter().map(|it| &it.choice) {
        let mut name = |prefix: &str| {
            schema
                .module_of_undeclared(prefix)
                .inspect(|id| used.extend([*id]))
                .map(|id| schema.module(id).name.to_string())
        };
        points.push((
            choice,
            choice
                .parent_references
                .iter()
                .map(|it| rename_prefixes(it, &mut name))
                .collect::<Vec<_>>(),
        ));
    }
    mounts.list("namespace", used, |entry, id| {
        entry.leaf("prefix", &schema.module(id).prefix).leaf("uri", &schema.module(id).namespace);
    });
    mounts.list("mount-point", points, |entry, (choice, references)| {
        entry.leaf("module", &choice.module).leaf("label", &choice.label).present(
            "shared-schema",
            |shared| {
                shared.leaf_list("parent-reference", references.iter().map(String::as_str));
            },
        );
    });
    mounts.finish(root);
}

/// Returns trees with the YANG library in each instance of a mount point in `running`, for the wanted top-level
/// nodes.
pub(crate) fn libraries(
    server: &Server,
    running: &Tree,
    is_wanted: impl Fn(NodeId) -> bool,
    steps: &Steps<'_>,
) -> Result<Vec<Container>, Stopped> {
    let (schema, mut trees) = (&*server.schema, Vec::new());
    let points: BTreeSet<_> = schema
        .mounts
        .roots
        .iter()
        .filter_map(|(id, mount)| Some((schema.node(*id).parent?, *mount)))
        .collect();
    for point in points {
        let (ancestry, mut library) = (schema.path_to(Some(point.0)), Container::default());
        if ancestry.first().copied().is_some_and(&is_wanted) {
            library::build(schema, server.features, Some(point), &mut library);
            trees.extend(
                LibraryCopies { schema, seed: running.seed, library, steps }
                    .below(running.root.as_ref(), &ancestry)?,
            );
        }
    }
    Ok(trees)
}

struct LibraryCopies<'a> {
    schema: &'a Schema,
    seed: Seed,
    library: Container,
    steps: &'a Steps<'a>,
}

impl LibraryCopies<'_> {
    /// Returns the state for a container or entry, if `ancestry` leads from it to a mount point.
    fn below(
        &self,
        content: ContainerRef<'_>,
        ancestry: &[NodeId],
    ) -> Result<Option<Container>, Stopped> {
        self.steps.take(4)?;
        let Some((id, ancestry)) = ancestry.split_first() else {
            return Ok(Some(self.library.clone()));
        };
        let child = match content.get(*id) {
            Some(ChildRef::Container(inner)) => self.below(inner, ancestry)?.map(Child::Container),
            Some(ChildRef::List(list)) => {
                let mut entries = EntriesBuilder::new(list.order(), self.seed);
                for (key, entry) in list.iter() {
                    let Some(mut state) = self.below(entry, ancestry)? else { continue };
                    entry
                        .iter()
                        .take(self.schema.keys(*id).len())
                        .for_each(|(leaf, value)| state.set(leaf, value.to_owned()));
                    entries.push(key.clone(), state);
                }
                Some(entries.finish()).filter(|it| !it.is_empty()).map(Child::List)
            }
            None if self.schema.node(*id).is_non_presence_container()
                && self.schema.node(*id).cases.is_empty()
                && self.schema.node(*id).whens.is_empty() =>
            {
                self.below(Container::default().as_ref(), ancestry)?.map(Child::Container)
            }
            Some(_) | None => None,
        };
        Ok(child.map(|child| crate::yang::build::rooted(self.schema, self.seed, &[], *id, child)))
    }
}
