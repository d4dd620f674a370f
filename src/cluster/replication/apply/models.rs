//! Changes of the YANG modules that the replicated state is valid under.
//!
//! Trees contain the numbers of schema nodes. If a member was started with other modules, its trees
//! get the numbers of these modules when it applies the entry `Schema`. Until then, they have the
//! numbers of the earlier modules (`State::previous_schema`), which the member reads from its data
//! directory.

use super::{Applied, ApplyContext, Effect};
use crate::replication::entry::ConvertedData;
use crate::replication::state::revisions::RevisionsBuilder;
use crate::replication::state::{HistoryRecord, State};
use quorate_model::base::ids::{Digest, Revision};
use quorate_model::datastore::running::{LocalDifference, Running};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Seed, Tree, TreeDecoder, encode_tree, have_same_kinds};
use smol_str::SmolStr;
use std::sync::Arc;

/// Returns the same data with the numbers of other YANG modules.
///
/// # Errors
/// If `to` does not have a node of the data. The error names the first one.
pub fn renumbered(tree: &Tree, from: &Schema, to: &Schema) -> Result<Tree, String> {
    let mut decoder = TreeDecoder::new(to, tree.seed);
    let mut read = Ok(());
    encode_tree(tree, from, &mut |chunk| {
        if read.is_ok() {
            read = decoder.push(chunk);
        }
    });
    read.and_then(|()| decoder.finish()).map_err(|error| error.to_string())
}

/// Returns the configuration of all members with the numbers of other YANG modules.
pub fn all_renumbered(running: &Running, from: &Schema, to: &Schema) -> Result<Running, String> {
    LocalDifference::from_running(running, from)
        .join_with_shared(renumbered(&running.shared, from, to)?, to)
}

/// Applies `Schema`: from now on, the data are valid under the modules `schema_id`. Running stays
/// as it is, or becomes `data`.
pub(in crate::replication) fn change_models(
    state: &mut State,
    schema_id: Digest,
    data: Option<&ConvertedData>,
    ctx: ApplyContext<'_>,
) -> Applied {
    let own_schema = ctx.schema;
    // If this node does not have these modules, it reads the data with its own ones.
    let next = match own_schema.schema_id == schema_id {
        true => None,
        false => own_schema.earlier_models().into_iter().find(|it| it.schema_id == schema_id),
    };
    let previous_schema = std::mem::replace(&mut state.previous_schema, next.clone());
    let (from, to) =
        (previous_schema.as_deref().unwrap_or(own_schema), next.as_deref().unwrap_or(own_schema));
    let mut effect = Effect::default();
    let changed = match data {
        Some(data) => replace_running(state, data, ctx.result, to).map(|before| {
            effect.revision = Some((state.revision, before));
        }),
        None if from.schema_id == to.schema_id => Ok(()),
        None => renumber(state, from, to),
    };
    if let Err(reason) = changed {
        return Applied::Unreadable(reason);
    }
    effect.has_new_models = previous_schema.is_some() || data.is_some();
    state.schema_id = schema_id;
    state.candidate = None;
    state.partial_locks.release_all(|_| true);
    Applied::Done(effect)
}

/// Replaces running with converted data. A pending confirmed commit ends, because the new data do
/// not contain its changes. The earlier revisions are forgotten, because their modules are not in
/// use any more. Returns an empty tree in place of the earlier running.
fn replace_running(
    state: &mut State,
    data: &ConvertedData,
    decoded: Option<&Tree>,
    schema: &Schema,
) -> Result<Running, String> {
    let seed = state.running.shared.seed;
    let shared = decoded.cloned().map_or_else(|| decode_tree(&data.tree, schema, seed), Ok)?;
    state.running = data.local.join_with_shared(shared, schema)?;
    state.undo_confirmed();
    state.kept_revisions.keep_newest(0);
    state.memory_estimate = usize::MAX;
    state.revision = Revision(state.revision.0.saturating_add(1));
    state.push_history(HistoryRecord {
        number: 0,
        revision: state.revision,
        txid: None,
        session: None,
        user: SmolStr::default(),
        at: data.at,
        origin: SmolStr::default(),
        comment: Some(data.comment.clone()),
        message_id: None,
    });
    Ok(Tree::empty(seed).into())
}

fn decode_tree(bytes: &[u8], schema: &Schema, seed: Seed) -> Result<Tree, String> {
    let mut decoder = TreeDecoder::new(schema, seed);
    // The decoder copies each chunk.
    let read = bytes.chunks(64 << 10).try_for_each(|chunk| decoder.push(chunk));
    read.and_then(|()| decoder.finish()).map_err(|error| error.to_string())
}

/// Gives the trees the numbers of other modules. Going back from running, keeps the earlier
/// revisions until one does not fit these modules.
fn renumber(state: &mut State, from: &Schema, to: &Schema) -> Result<(), String> {
    let running = all_renumbered(&state.running, from, to)?;
    if let Some(pending) = &mut state.confirmed {
        pending.base = all_renumbered(&pending.base, from, to)?;
    }

    // The differences have names, so they hold for both modules. But if a list has another order
    // now, only applying them shows whether they do.
    let add = match have_same_kinds(from, to) {
        true => RevisionsBuilder::add_or_spill,
        false => RevisionsBuilder::add,
    };
    let mut kept = state.kept_revisions.rebuild(running.clone());
    for (info, reverse_diff) in state.kept_revisions.reverse_diffs(&state.running, from) {
        if add(&mut kept, (info.revision, info.cost), reverse_diff, to).is_err() {
            break;
        }
    }

    state.kept_revisions = kept.finish();
    state.running = running;
    Ok(())
}

impl State {
    /// Returns about how much further memory it takes to give the trees the numbers of other modules.
    pub fn renumbering_bytes(&self) -> usize {
        let base = self.confirmed.as_ref().map(|pending| &pending.base);
        let base_bytes =
            base.map_or(0, |base| base.bytes_not_shared_with(&Running::default(), usize::MAX));
        self.measure_memory() + base_bytes + self.kept_revisions.rebuilding_bytes()
    }

    /// Returns the schema whose numbers the trees have, on a node with the schema `own_schema`.
    pub fn models<'a>(&'a self, own_schema: &'a Schema) -> &'a Schema {
        self.previous_schema.as_deref().unwrap_or(own_schema)
    }

    /// Returns the schema whose numbers the trees have, in an `Arc`.
    pub fn shared_models(&self, own_schema: &Arc<Schema>) -> Arc<Schema> {
        Arc::clone(self.previous_schema.as_ref().unwrap_or(own_schema))
    }
}

#[cfg(test)]
mod tests {
    use super::renumbered;
    use quorate_model::yang::libyang::compile_for_test;
    use quorate_model::yang::tree::{Seed, Tree};

    #[test]
    fn data_get_the_numbers_of_the_other_modules() {
        let model = |nodes: &str| {
            let text =
                format!("module m {{ yang-version 1.1; namespace \"urn:m\"; prefix m; {nodes} }}");
            compile_for_test(&[("m", &text)])
        };
        let [a, b] = ["a", "b"].map(|name| format!("leaf {name} {{ type string; }}"));
        let (from, to) = (model(&a), model(&format!("{b}{a}")));
        let tree = |schema, text: &str| -> Tree {
            let edit = quorate_model::document::read_fragment(text, schema).unwrap();
            quorate_model::datastore::apply::tree_of(schema, Seed(1), &edit).unwrap()
        };
        let text = "<a xmlns=\"urn:m\">1</a>";
        assert_eq!(renumbered(&tree(&from, text), &from, &to), Ok(tree(&to, text)));
        let other = tree(&to, "<b xmlns=\"urn:m\">1</b>");
        assert!(renumbered(&other, &to, &from).is_err());
    }
}
