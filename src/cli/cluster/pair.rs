//! `quorate cluster test-fence`.

use super::{CommandOutput, call, state};
use crate::cli::client::NetconfClient;
use crate::limits::FENCE_TIMEOUT_S_MAX;
use anyhow::Context;
use clap::Args;
use std::time::Duration;

/// Test the fence of this card. This really resets its partner.
///
/// The partner first gives up its vote, so this card becomes active and keeps accepting changes.
/// The test fails if the fence fails, or if the partner keeps running. Without --yes, the command
/// only says what would happen.
#[derive(Debug, Args)]
pub(super) struct TestFenceArguments {
    /// Reset the partner. All sessions of the partner end.
    #[arg(long)]
    yes: bool,
}

impl TestFenceArguments {
    pub(super) fn run(&self, client: &mut NetconfClient) -> anyhow::Result<CommandOutput> {
        let status = state::status(client)?;
        let pair = status.pair.context("this node does not have the setting `pair`")?;
        let partner = pair.partner.context("this card has no partner")?;

        if !self.yes {
            let result = format!(
                "The fence will really reset {partner}, and this card will go on alone until it is \
                 back.\n\
                 Nothing has been changed yet. To test the fence, run the same command with --yes\n"
            );
            return Ok(CommandOutput { result, status: 1, ..CommandOutput::default() });
        }

        client.extend_timeout(Duration::from_secs(FENCE_TIMEOUT_S_MAX))?;
        call(client, "test-fence", Vec::new())?;
        Ok(format!("The fence has reset {partner}. It returns by itself when it starts.\n").into())
    }
}
