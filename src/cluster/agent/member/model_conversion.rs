//! Checks that the stored data fit the YANG modules of this node, or converts them (PROTOCOL M3).

use crate::agent::context::AgentContext;
use crate::agent::effects::ModelSwitchRecord;
use crate::agent::member::MemberRole;
use crate::replication::entry::{Body, ConvertedData, Entry};
use quorate_model::base::ids::{Digest, LogIndex, Revision};
use quorate_model::datastore::running::{LocalDifference, Running};
use quorate_model::yang::tree::{Tree, encode_tree};

/// The number of schema mismatches that the startup error lists. `quorate verify` lists all.
const MISMATCHES_SHOWN: usize = 8;

/// The advice for an operator if the stored data do not fit the new YANG modules.
pub const MISMATCH_ADVICE: &str = "start with the earlier models, change the data that do not fit, \
     and start with these models again";

/// Stored data that were written under other YANG modules, converted to the modules of this node.
#[derive(Debug, Clone)]
pub struct Conversion {
    /// The digest of the data before the conversion.
    pub source_digest: Digest,
    /// The converted content of running and the comment for the history, or `None` if the data fit
    /// as they are.
    pub data: Option<(Running, String)>,
}

/// Returns the error for a log entry or a snapshot with nodes that the YANG modules do not have.
pub(crate) fn unreadable_entry_error(index: LogIndex, reason: &str) -> String {
    format!(
        "log entry {index} does not fit the models: {reason}. To keep the stored data, {MISMATCH_ADVICE}"
    )
}

/// Returns the error for a configuration that does not fit the YANG modules, in one line.
fn mismatch_error(mismatches: &[String]) -> String {
    let shown: Vec<&str> = mismatches.iter().take(MISMATCHES_SHOWN).map(String::as_str).collect();
    let more = match mismatches.len().saturating_sub(shown.len()) {
        0 => String::new(),
        more => format!(" and {more} more (`quorate verify` lists them)"),
    };
    let shown = shown.join("; ");
    format!(
        "the stored configuration does not fit the models: {shown}{more}. To keep it, {MISMATCH_ADVICE}"
    )
}

impl MemberRole {
    /// Returns the entry that switches the cluster to the YANG modules of this node. If the data
    /// cannot be converted, stops the agent instead.
    pub(in crate::agent) fn entry_for_own_models(&self, ctx: &mut AgentContext) -> Option<Body> {
        if ctx.parameters.models.cannot_convert {
            ctx.revert_switch();
            return None;
        }

        match self.converted_data(ctx) {
            Ok(data) => Some(Body::Schema { schema_id: ctx.schema.schema_id, data }),
            Err(why) => {
                // The conversion is outdated. The next start converts the current data.
                let models = ctx.switchover.served(&ctx.state, ctx.applied);
                let on_loss = ctx.parameters.models.switch_record.unwrap_or_default().on_loss;
                let note = ModelSwitchRecord { models, on_loss, ..ModelSwitchRecord::default() };
                ctx.effects.models = self.conversion.as_ref().map(|_| note);
                ctx.halt(why);
                None
            }
        }
    }

    /// Returns the converted shared data. The leader need not decode them from its own entry.
    pub(in crate::agent) fn converted_tree(&self) -> Option<&Tree> {
        let (running, _) = self.conversion.as_ref()?.data.as_ref()?;
        Some(&running.shared)
    }

    /// Frees this member's conversion if a committed entry switches to its models. An entry of an
    /// earlier leader may belong to an earlier switch.
    pub(super) fn forget_conversion_at(&mut self, ctx: &AgentContext, entry: &Entry) {
        if let Body::Schema { schema_id, .. } = entry.body
            && schema_id == ctx.schema.schema_id
            && entry.term == ctx.node.term()
            && ctx.node.leader().is_some()
        {
            self.conversion = None;
        }
    }

    /// Returns running in its new form for the YANG modules of this node, or `None` if the data fit
    /// as they are.
    ///
    /// # Errors
    /// Returns the reason why this node cannot convert the data.
    fn converted_data(&self, ctx: &AgentContext) -> Result<Option<Box<ConvertedData>>, String> {
        let (state, own) = (&ctx.state, &ctx.schema);
        match &self.conversion {
            // Before the first revision, running is empty. It is not checked, because the modules
            // may have mandatory nodes.
            _ if state.revision == Revision(0) => Ok(None),
            None if state.previous_schema.is_none() => check_stored_data(ctx),
            Some(conversion)
                if conversion.source_digest == state.running.digest(state.models(own)) =>
            {
                Ok(conversion.data.as_ref().map(|(running, comment)| {
                    let mut tree = Vec::new();
                    let mut keep = |chunk: &[u8]| tree.extend_from_slice(chunk);
                    encode_tree(&running.shared, &**own, &mut keep);
                    let local = LocalDifference::from_running(running, own);
                    Box::new(ConvertedData {
                        at: ctx.now.wall,
                        comment: comment.clone(),
                        tree,
                        local,
                    })
                }))
            }
            Some(_) | None => {
                Err("this node was started with other models, and the data that it has \
                                   received since then are not converted yet"
                    .to_owned())
            }
        }
    }
}

/// Checks whether stored data that could be read without earlier YANG modules are valid under
/// the modules of this node.
fn check_stored_data(ctx: &AgentContext) -> Result<Option<Box<ConvertedData>>, String> {
    let restored = ctx.state.confirmed.as_ref();
    let restored = restored.map(|pending| (pending.base_revision, &pending.base));
    let mismatches: Vec<String> = [Some((ctx.state.revision, &ctx.state.running)), restored]
        .into_iter()
        .flatten()
        .filter(|(revision, _)| *revision != Revision(0))
        .flat_map(|(_, running)| ctx.state.valid_views(running))
        .flat_map(|view| (ctx.find_mismatches)(&ctx.schema, &view))
        .collect();
    if mismatches.is_empty() { Ok(None) } else { Err(mismatch_error(&mismatches)) }
}
