//! `quorate cluster host-keys`.

use super::{call, state};
use crate::cli::client::NetconfClient;
use clap::Args;

/// The members of a new cluster share the host keys of its founder. The command prints the public keys. A member with
/// the setting `host-keys` keeps its own.
#[derive(Debug, Args)]
pub(super) struct HostKeyArguments {
    /// Give all members the keys in the files of this node.
    #[arg(long)]
    share: bool,
    /// Give all members new keys, for example because a former member still knows the present ones.
    #[arg(long, conflicts_with = "share")]
    replace: bool,
    /// With --share: do it although the members share keys already.
    #[arg(long, requires = "share")]
    yes: bool,
}

impl HostKeyArguments {
    pub(super) fn run(&self, client: &mut NetconfClient) -> anyhow::Result<String> {
        anyhow::ensure!(
            !self.share || self.yes || shared_keys(client)?.is_empty(),
            "the members share host keys already, and managers may know them. To replace them with the keys in the \
             files of this node, add --yes"
        );
        if self.share || self.replace {
            call(
                client,
                "set-host-keys",
                vec![("source", if self.share { "this-node" } else { "new" })],
            )?;
        }
        let keys = shared_keys(client)?;
        Ok(match keys.is_empty() {
            true => "This node shares no host keys. In a cluster, to give all members those of this node: \
                     quorate cluster host-keys --share"
                .to_owned(),
            false => keys.join("\n"),
        })
    }
}

fn shared_keys(client: &mut NetconfClient) -> anyhow::Result<Vec<String>> {
    let state = state::read(client, "host-key")?;
    Ok(state.iter().flat_map(|it| it.all("host-key")).map(|it| it.text().to_owned()).collect())
}
