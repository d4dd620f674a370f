//! The operation `rejoin`: this member saves its data, and gives them up for those of the other side
//! of a split (PROTOCOL T11).

use super::requests::{Accepted, NotAccepted, RequestOptions, first_error};
use crate::peer::discovery::other_side::SeedProbe;
use crate::runtime::tasks::spawn_blocking;
use crate::service::ClientSession;
use crate::service::authorization::access::Authorized;
use quorate_cluster::agent::event::{Answer, Entropy, SessionEvent};
use quorate_cluster::agent::recovery::split_brain::{CANNOT_ADMIT, RejoinPlan};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{ClusterRequest, ViewScope};
use quorate_model::state::input::invalid_value;
use std::path::PathBuf;
use std::sync::Arc;

/// An authorized rejoin.
pub(super) struct Rejoin<'a> {
    pub(super) session: &'a ClientSession,
    pub(super) access: Authorized,
    /// The member that the client means. A virtual address may have led it to another one.
    pub(super) member: Option<&'a str>,
    pub(super) is_test: bool,
}

/// The parts of a node with seeds that a rejoin needs.
pub(crate) struct RejoinParts {
    pub(crate) probe: SeedProbe,
    pub(crate) save: SaveData,
}

/// Writes the data of a plan durably, and returns the file. There is none without a configuration.
type SaveData = Box<dyn Fn(&RejoinPlan) -> anyhow::Result<Option<PathBuf>> + Send + Sync>;

impl Rejoin<'_> {
    /// Carries out the operation. After an error, this member goes on with its data.
    pub(super) async fn run(self, options: RequestOptions) -> Result<Accepted, NotAccepted> {
        let service = &self.session.service;
        let name = service.cluster().node_name.clone();
        if let Some(member) = self.member.filter(|member| *member != name) {
            let message = format!(
                "this node is {name}, but the request names {member}: send it to the own address \
                 of the node whose data you give up"
            );
            return Err(invalid_value(message).into());
        }

        let plan = self.plan().await?;
        let parts = service.rejoin.as_ref().ok_or_else(|| failure("this node has no seeds"))?;

        // The mark comes before the probe. So if both sides get the request, one sees the other's.
        let mark = (!self.is_test).then(|| {
            service.agent.mark_rejoining().ok_or_else(|| failure("this node is already rejoining"))
        });
        let mark = mark.transpose()?;
        if !parts.probe.finds_leader(&service.agent, &plan.request).await {
            return Err(failure(CANNOT_ADMIT).into());
        }
        let Some(mark) = mark else { return Ok(Accepted::default()) };

        let file = save(Arc::clone(parts), plan).await.map_err(|error| {
            failure(format!("this node cannot save its configuration, so it keeps it: {error:#}"))
        })?;
        let request = ClusterRequest::Rejoin { member: None, is_test: false };
        let accepted = self.session.submit_to_cluster(self.access, request, options).await?;
        mark.keep();

        let output = file.map(|file| vec![("file", file.display().to_string())]);
        Ok(Accepted { output, ..accepted })
    }

    /// Lets the agent check the request, without any effect.
    async fn plan(&self) -> Result<Box<RejoinPlan>, RequestError> {
        let event = SessionEvent::Cluster {
            session: self.session.open().await?,
            message_id: String::new(),
            request: ClusterRequest::Rejoin { member: None, is_test: true },
            transaction: None,
            scope: ViewScope::default(),
            entropy: Entropy { random: [0; 16], authority: None, host_keys: None },
        };
        match self.session.service.agent.request(event).await {
            Some(Answer::RejoinPlan(plan)) => Ok(plan),
            other => Err(first_error(other)),
        }
    }
}

async fn save(parts: Arc<RejoinParts>, plan: Box<RejoinPlan>) -> anyhow::Result<Option<PathBuf>> {
    spawn_blocking(move || (parts.save)(&plan)).await?
}

fn failure(message: impl Into<String>) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
}
