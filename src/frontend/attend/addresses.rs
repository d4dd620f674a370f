//! Finds the virtual addresses for a `quorate attend` that has only an interface.

use crate::limits::ATTEND_MESSAGE_BYTES_MAX;
use crate::runtime::plain_files::PlainFiles;
use quorate_model::management::view::ClusterState;
use std::path::PathBuf;
use tokio::task::spawn_blocking;

/// It has the id of the cluster and its addresses, because the member that was given them may be
/// gone at the next start.
const FILE: &str = "virtual-addresses";

/// The addresses that this member has taken from its cluster.
pub(super) struct TakenAddresses {
    data_dir: PathBuf,
    content: String,
}

impl TakenAddresses {
    /// Reads the file. This blocks.
    pub(super) fn read(data_dir: PathBuf) -> Self {
        let bytes_max = usize::try_from(ATTEND_MESSAGE_BYTES_MAX).unwrap_or_default();
        let bytes = PlainFiles(data_dir.clone()).read(FILE, bytes_max).unwrap_or_default();
        Self { data_dir, content: String::from_utf8(bytes).unwrap_or_default() }
    }

    /// Returns the addresses to hold. Those that a member was given replace those that were taken.
    pub(super) fn update(&mut self, cluster: &ClusterState) -> Option<String> {
        let connected = || {
            cluster
                .members
                .iter()
                .filter(|member| member.connected)
                .filter_map(|member| member.facts.as_ref())
        };
        let prefix = format!("{:032x} ", cluster.cluster_id);
        let given = connected().find_map(|facts| facts.given_addresses.as_deref());
        let taken = self.content.strip_prefix(&prefix);
        let of_others = connected().find_map(|facts| facts.addresses.as_deref());

        let addresses = given.or(taken).or(of_others)?.to_owned();
        if taken != Some(&addresses) {
            self.content = prefix + &addresses;
            self.save();
        }
        Some(addresses)
    }

    /// A slow disk must not delay a permit, so nobody waits for this.
    fn save(&self) {
        let files = PlainFiles(self.data_dir.clone());
        let content = self.content.clone();
        spawn_blocking(move || {
            let names = [FILE, &format!("{FILE}.tmp")];
            if let Err(error) = files.replace(names, |out| out.write_all(content.as_bytes())) {
                tracing::warn!(%error, "could not save the virtual addresses for the next start");
            }
        });
    }
}
