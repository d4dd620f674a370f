//! `quorate cluster rollback`: restores an earlier revision in the view of one member.

use super::{NAMESPACE, state};
use crate::cli::client::NetconfClient;
use clap::Args;

/// Restore the configuration of an earlier revision.
///
/// This is a normal commit: the configuration is validated, and gets a new revision. It restores the
/// shared data, and the node-local data of one member.
#[derive(Debug, Args)]
pub(super) struct RollbackArguments {
    /// The revision, as shown by `history`.
    revision: u64,
    /// The member whose node-local data are restored. The default is this one.
    member: Option<String>,
}

impl RollbackArguments {
    pub(super) fn run(&self, client: &mut NetconfClient) -> anyhow::Result<String> {
        let revision = self.revision.to_string();
        // A user who may not read the revision gets 0.
        let before = state::status(client).ok().filter(|status| status.revision > 0);
        let reply = client.request(|writer| {
            if let Some(member) = &self.member {
                writer.declare("qc", NAMESPACE).attribute("qc:member", member);
            }
            writer.start("rollback-to-revision").default_namespace(NAMESPACE);
            writer.leaf("revision", &revision);
            writer.end("rollback-to-revision");
        })?;

        let after = state::status(client).ok();
        if let (Some(before), Some(after)) = (&before, &after)
            && before.revision == after.revision
        {
            return Ok(format!("Nothing has changed: running equals revision {revision} already."));
        }

        let mut text = format!("Restored the configuration of revision {revision}.");
        if after.is_some_and(|status| !status.node_local.local.is_empty()) {
            let member = self.member.as_deref().unwrap_or("this member");
            text += &format!("\nOf the node-local data, only those of {member} were restored.");
        }
        text.extend(reply.warnings().map(|warning| format!("\n{warning}")));
        Ok(text)
    }
}
