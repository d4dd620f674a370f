//! Applies a log without an agent.

use crate::agent::member::model_conversion::unreadable_entry_error;
use crate::raft::{EntryKind, LogEntry, MembershipChange};
use crate::replication::apply::{Applied, ApplyContext, Position, apply};
use crate::replication::entry::Entry;
use crate::replication::state::State;
use crate::rules::Rules;
use quorate_model::yang::schema::Schema;

/// Returns the state after all entries of the log. Checks each change against the digests in its
/// entry.
///
/// # Errors
/// If an entry cannot be read, contains nodes that are not in the models, or results in data with
/// another digest than the entry states.
pub fn replay(mut state: State, entries: &[LogEntry], schema: &Schema) -> Result<State, String> {
    for entry in entries {
        let index = entry.index;
        let unreadable_entry = |why: String| format!("log entry {index} cannot be read: {why}");
        let bytes = match entry.kind {
            EntryKind::Normal if entry.data.is_empty() => continue,
            EntryKind::Normal => entry.data.clone(),
            EntryKind::Membership => {
                let change = MembershipChange::decode(&entry.data);
                change.map_err(|why| unreadable_entry(why.to_owned()))?.context().to_vec().into()
            }
        };
        if bytes.is_empty() {
            continue;
        }
        let decoded =
            Entry::decode_shared(&bytes).map_err(|error| unreadable_entry(error.to_string()))?;
        let position = Position { index, term: entry.term };
        let apply_ctx =
            ApplyContext { schema, result: None, majority_digest: None, rules: Rules::default() };
        let (next, applied) = apply(&state, position, &decoded, apply_ctx);
        match applied {
            Applied::Void | Applied::Duplicate | Applied::Done(_) => state = next,
            Applied::Unreadable(reason) => return Err(unreadable_entry_error(index, &reason)),
            Applied::Diverged { expected, found } => {
                return Err(format!(
                    "log entry {index} should result in data with the digest {expected}, but the digest \
                 is {found}"
                ));
            }
        }
    }
    Ok(state)
}
