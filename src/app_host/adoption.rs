//! The request `state` with the parameter `adopt` (PROTOCOL E4).

use super::{Device, Offered, UnconfirmedPush, lock};
use crate::app_protocol::message::invalid;
use crate::app_protocol::state::replicated::{
    decode_copy, encode_copy, marks_of_copy, nodes_of_copy,
};
use crate::app_protocol::state::tree::StateTree;
use quorate_model::request::error::RequestError;
use quorate_model::request::filter::demand::is_inside;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{KeyPath, Tree};
use std::sync::Arc;

impl Offered {
    /// Adds the state that this application has pushed on a dead member to its own.
    ///
    /// # Errors
    /// There is no such state, or it does not fit. Nothing is changed.
    pub(super) async fn adopt(&self, member: &str) -> Result<UnconfirmedPush, RequestError> {
        let Device { worker, copies, .. } = &self.device;
        let (orphan, adoption) = copies.orphan(member, &self.name).await?;
        check_paths(&worker.schema, &self.offers.replicated_states, &orphan)?;

        let own = lock(&self.replicated).clone();
        let offers = Arc::clone(&self.offers);
        let seed = worker.seed;
        let bytes = orphan.len() + own.bytes();
        let merge = move |schema: &Schema| {
            let adopted = decode_copy(schema, seed, &orphan)
                .map_err(|why| invalid(format!("the state does not fit the models: {why}")))?;
            let mut merged = StateTree::default();
            let all = KeyPath::default();
            merged.update(schema, &all, adopted.as_ref(), &marks_of_copy(schema, &orphan));
            merged.update(schema, &all, own.root.as_ref(), &own.marks);

            let tree = Tree { root: merged.root.clone(), seed };
            let copy = encode_copy(schema, &offers.replicated_states, &tree, &merged.marks);
            copy.map(|copy| (merged, copy))
        };
        let (merged, copy) = worker.run(&self.name, bytes, merge).await?;

        let push = copies.push(&self.name, copy).await?;
        let old = std::mem::replace(&mut *lock(&self.replicated), merged);
        drop(worker.computations.with_deferred_drop(old));
        Ok(push.followed_by(adoption))
    }
}

/// Checks that an application with these paths can change everything in a copy.
fn check_paths(schema: &Schema, paths: &[KeyedPath], copy: &[u8]) -> Result<(), RequestError> {
    for node in nodes_of_copy(schema, copy) {
        if !paths.iter().any(|path| path.keys.0.is_empty() && is_inside(schema, node, path.node)) {
            let path = schema.path_names(node);
            return Err(invalid(format!(
                "to adopt this state, replicated-states needs {path} without keys"
            )));
        }
    }
    Ok(())
}
