//! Keeps running within the memory of each member (PROTOCOL M10).

use crate::agent::context::AgentContext;
use crate::agent::request::access_control::is_access_data;
use crate::agent::tracking::head::ProposalError;
use crate::agent::tracking::memory_capacity::smallest_capacity;
use crate::limits::{ACCESS_CHANGE_BYTES_MAX, ACCESS_RESERVE_BYTES};
use crate::replication::state::State;
use quorate_model::datastore::running::Running;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;

/// Refuses a change that lets running outgrow the memory of a member.
pub(in crate::agent::leader) fn check_memory(
    ctx: &AgentContext,
    before: &State,
    after: &mut State,
) -> Result<(), ProposalError> {
    let (bytes_max, member) = smallest_capacity(ctx, before);
    if after.memory_estimate <= bytes_max {
        return Ok(());
    }

    after.memory_estimate = after.measure_memory();
    if after.memory_estimate <= bytes_max {
        return Ok(());
    }

    // A full device must stay manageable: it can shrink, undo a mistake, and lock a user out.
    let schema = &ctx.schema;
    let growth = after.memory_estimate.saturating_sub(before.measure_memory());
    let is_small = growth <= ACCESS_CHANGE_BYTES_MAX;
    // The pages of lists depend on the seed, so the export of a full device can be a little larger here.
    let is_full_import =
        growth > bytes_max / 2 && after.memory_estimate - bytes_max <= bytes_max / 64;
    if growth == 0
        || is_full_import
        || before.kept_revisions.is_restored_by(&before.running, &after.running, schema)
        || is_small && fits_access_reserve(schema, before, after, bytes_max)
    {
        return Ok(());
    }
    Err(ProposalError::NoMemory { member: before.name_of(member).to_owned(), bytes_max })
}

/// Returns whether only login and NACM data grow, and fit into their reserve. `after` is measured.
fn fits_access_reserve(schema: &Schema, before: &State, after: &State, bytes_max: usize) -> bool {
    let other_bytes = bytes_without_access(schema, &after.running);

    // After a budget was lowered, the other data alone can exceed it.
    let reserve_begins = bytes_max.max(other_bytes);
    after.memory_estimate.saturating_sub(reserve_begins) <= ACCESS_RESERVE_BYTES
        && other_bytes <= bytes_without_access(schema, &before.running)
}

fn bytes_without_access(schema: &Schema, running: &Running) -> usize {
    let measure = |part: Tree| {
        let mut rest = part.clone();
        for (node, _) in part.root.iter() {
            if is_access_data(schema, node) {
                rest.root.remove(node);
            }
        }
        rest.bytes_not_shared_with(&Tree::default(), usize::MAX)
    };

    let local = running.owners().map(|member| running.local(member));
    local.chain([running.shared.clone()]).map(measure).sum()
}
