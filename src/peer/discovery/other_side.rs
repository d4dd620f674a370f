//! Asks the other side of a split whether it can admit this member (PROTOCOL T11).

use super::seeds::{ClusterSecret, SeedReply, SeedRequest};
use crate::peer::join::STEP_TIMEOUT;
use crate::runtime::clock;
use crate::runtime::handle::AgentHandle;
use crate::runtime::tasks::boxed;
use quorate_cluster::agent::effects::RejoinRequest;
use quorate_model::state::cluster::split::ClusterSummary;
use std::collections::BTreeSet;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The settings with which this member reaches the seeds.
pub(crate) struct SeedProbe {
    pub(crate) seeds: Vec<String>,
    pub(crate) secret: ClusterSecret,
    /// The address at which this member listens for others.
    pub(crate) own_address: String,
}

impl SeedProbe {
    /// Returns whether one of the nodes that the next start would ask can admit this member now.
    pub(crate) async fn finds_leader(&self, agent: &AgentHandle, request: &RejoinRequest) -> bool {
        // With `is_split`, the members of this lineage would take this one for quarantined.
        let own = ClusterSummary { is_split: false, ..own_summary(agent, &self.own_address) };
        let ended = request.leaves_lineage.then_some(request.lineage.0);
        let mut addresses = BTreeSet::from_iter(self.seeds.iter().chain([&request.address]));
        addresses.remove(&self.own_address);

        let (sender, mut found) = mpsc::channel(1);
        let mut probes = JoinSet::new();
        for address in addresses {
            let address = address.clone();
            let secret = self.secret;
            let query = SeedRequest::CompareSides(own.clone());
            let sender = sender.clone();
            probes.spawn(boxed(async move {
                if let Ok(SeedReply::CompareSides(other)) = secret.query(&address, query).await
                    && other.has_leader
                    && Some(other.lineage) != ended
                {
                    // One answer is enough.
                    sender.try_send(()).ok();
                }
            }));
        }

        drop(sender);
        timeout(2 * STEP_TIMEOUT, found.recv()).await == Ok(Some(()))
    }
}

/// Returns the summary of this side. A member that gives up its data denies that it has a leader, so
/// that the other side keeps its own.
pub(in crate::peer) fn own_summary(agent: &AgentHandle, address: &str) -> ClusterSummary {
    let mut own =
        ClusterSummary::from_state(&agent.view().cluster, address.to_owned(), clock::now());
    own.has_leader &= !agent.is_rejoining();
    own
}
