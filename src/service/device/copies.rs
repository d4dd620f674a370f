//! The replicated state of the applications of all members (PROTOCOL E3). The agent holds it as bytes.

use super::{GatheredState, StateWorker, lock};
use crate::agent::event::{Answer, SessionEvent};
use crate::agent::sharing::{ShareAnswer, ShareRequest};
use crate::application::copy::{decode_copy, nodes_of_copy};
use crate::management::copies::StateCopies;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::keyed_path::KeyedPath;
use crate::management::operational::device::DeviceReport;
use crate::runtime::clock;
use crate::runtime::handle::AgentHandle;
use crate::service::not_ready;
use crate::yang::path::InstancePath;
use crate::yang::schema::NodeId;
use crate::yang::tree::{Container, KeyPath, Tree};
use std::sync::{Arc, Mutex, Weak};
use tokio::sync::OnceCell;

/// The way to the copies. Clones share the decoded ones.
#[derive(Clone)]
pub(super) struct ReplicatedState {
    agent: AgentHandle,
    worker: StateWorker,
    known: Arc<Mutex<Vec<Arc<KnownCopy>>>>,
}

/// A copy that a read has seen. Its data are decoded when the first read needs them.
struct KnownCopy {
    bytes: Weak<Vec<u8>>,
    nodes: Vec<NodeId>,
    /// Contains `None` if the data do not fit the models of this member.
    root: OnceCell<Option<Container>>,
}

/// A push that this member holds, but perhaps no other one yet.
pub(crate) struct UnconfirmedPush {
    agent: AgentHandle,
    /// Each is sent when the one before has succeeded.
    requests: Vec<ShareRequest>,
}

impl ReplicatedState {
    pub(super) fn new(agent: AgentHandle, worker: StateWorker) -> Self {
        Self { agent, worker, known: Arc::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.agent.view().copies.is_empty()
    }

    /// Replaces the replicated state of an application of this member.
    ///
    /// # Errors
    /// The agent refuses it. Nothing is changed.
    pub(super) async fn push(
        &self,
        application: &str,
        bytes: Vec<u8>,
    ) -> Result<UnconfirmedPush, RequestError> {
        let request = ShareRequest::Push(application.into(), bytes);
        match self.agent.ask(SessionEvent::Share(request)).await {
            Some(Answer::Shared(ShareAnswer::Pushed(serial))) => {
                let request = ShareRequest::Confirm(application.into(), serial);
                Ok(UnconfirmedPush { agent: self.agent.clone(), requests: vec![request] })
            }
            Some(Answer::Refused(why)) => Err(not_ready(why)),
            other => Err(error_of(other)),
        }
    }

    /// Returns the state of an application on a dead member, and the request that ends it there.
    ///
    /// # Errors
    /// The state cannot be adopted.
    pub(super) async fn orphan(
        &self,
        member: &str,
        application: &str,
    ) -> Result<(Arc<Vec<u8>>, ShareRequest), RequestError> {
        let request =
            ShareRequest::FindOrphan { member: member.into(), application: application.into() };
        match self.agent.ask(SessionEvent::Share(request)).await {
            Some(Answer::Shared(ShareAnswer::Orphan(name, serial, bytes))) => {
                Ok((bytes, ShareRequest::Adopted(name, serial)))
            }
            Some(Answer::Refused(why)) => Err(not_ready(why)),
            other => Err(error_of(other)),
        }
    }

    /// Checks the removals of an application that have not changed its own state.
    ///
    /// # Errors
    /// It has pushed one of these nodes on another member, so readers would still see the node.
    pub(super) async fn check_removals(
        &self,
        application: &str,
        missed: &[(InstancePath, KeyPath)],
    ) -> Result<(), RequestError> {
        if missed.is_empty() {
            return Ok(());
        }

        let view = self.agent.view();
        let known = self.known(view.copies.values().map(|copy| &copy.bytes));
        for (((writer, name), copy), known) in view.copies.iter().zip(known) {
            if writer.0 == view.cluster.incarnation || name != application || copy.is_adopted() {
                continue;
            }
            let root = known.root.get_or_init(|| self.decode(name, Arc::clone(&copy.bytes))).await;
            let tree = Tree { root: root.clone().unwrap_or_default(), seed: self.worker.seed };
            let Some((path, _)) = missed.iter().find(|(_, keys)| tree.has(keys)) else { continue };

            let message =
                match view.cluster.members.iter().find(|member| member.incarnation == writer.0) {
                    Some(member) => format!(
                        "the node belongs to {}: if that member is dead, adopt its state first",
                        member.name
                    ),
                    None => {
                        "the node belongs to a removed member, whose state ends soon".to_owned()
                    }
                };
            return Err(RequestError::new(ErrorType::Application, ErrorTag::InUse, message)
                .at(path.clone()));
        }
        Ok(())
    }

    /// Adds the copies that have a node which a read `needs`. The newest comes first, so that its values count.
    pub(super) async fn gather(&self, state: &mut GatheredState, needs: impl Fn(&NodeId) -> bool) {
        let copies = Arc::clone(&self.agent.view().copies);
        self.gather_of(&copies, state, needs).await;
    }

    /// Returns the nodes that the copies have.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.agent
            .view()
            .copies
            .values()
            .flat_map(|it| nodes_of_copy(&self.worker.schema, &it.bytes))
            .collect()
    }

    pub(super) async fn gather_of(
        &self,
        copies: &StateCopies,
        state: &mut GatheredState,
        needs: impl Fn(&NodeId) -> bool,
    ) {
        let now = clock::now();
        let mut all: Vec<_> = copies.iter().collect();
        all.sort_by_key(|(_, copy)| copy.age_ms(now));
        let known = self.known(all.iter().map(|(_, copy)| &copy.bytes));
        for (((_, application), copy), known) in all.into_iter().zip(known) {
            if !known.nodes.iter().any(&needs) {
                continue;
            }
            state.sources.extend(&known.nodes);
            match known.root.get_or_init(|| self.decode(application, Arc::clone(&copy.bytes))).await
            {
                Some(root) => state.reports.push(DeviceReport {
                    root: root.clone(),
                    nodes: known.nodes.clone(),
                    ..DeviceReport::default()
                }),
                None => {
                    let lacking = known.nodes.iter().filter(|it| needs(it));
                    state.partial.extend(lacking.map(|it| KeyedPath::of(&self.worker.schema, *it)));
                }
            }
        }
    }

    /// Returns what is known about these copies, and forgets all others.
    fn known<'a>(&self, present: impl Iterator<Item = &'a Arc<Vec<u8>>>) -> Vec<Arc<KnownCopy>> {
        let mut known = lock(&self.known);
        let mut rest = std::mem::take(&mut *known);
        for bytes in present {
            let found = rest.iter().position(|it| it.bytes.as_ptr() == Arc::as_ptr(bytes));
            known.push(found.map(|at| rest.swap_remove(at)).unwrap_or_else(|| {
                let nodes = nodes_of_copy(&self.worker.schema, bytes);
                Arc::new(KnownCopy { bytes: Arc::downgrade(bytes), nodes, root: OnceCell::new() })
            }));
        }
        if !rest.is_empty() {
            drop(self.worker.computations.with_deferred_drop(rest));
        }
        known.clone()
    }

    async fn decode(&self, application: &str, bytes: Arc<Vec<u8>>) -> Option<Container> {
        let (seed, length) = (self.worker.seed, bytes.len());
        let root =
            self.worker.run(application, length, move |it| decode_copy(it, seed, &bytes)).await;
        root.inspect_err(|reason| {
            tracing::warn!(
                application,
                reason,
                "replicated state does not fit the models of this member"
            );
        })
        .ok()
    }
}

impl UnconfirmedPush {
    /// Adds a request that must wait until a majority holds the state.
    pub(super) fn followed_by(mut self, request: ShareRequest) -> Self {
        self.requests.push(request);
        self
    }

    /// Waits until a majority holds the state.
    ///
    /// # Errors
    /// That is not known in time. The state may still reach the other members.
    pub(crate) async fn confirmed(self) -> Result<(), RequestError> {
        for request in self.requests {
            match self.agent.ask(SessionEvent::Share(request)).await {
                Some(Answer::Ok) => {}
                other => return Err(error_of(other)),
            }
        }
        Ok(())
    }
}

fn error_of(answer: Option<Answer>) -> RequestError {
    match answer {
        Some(Answer::Errors(mut errors)) if !errors.is_empty() => errors.remove(0),
        _ => {
            let message = "this member has stopped working: other members may have the state";
            RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
                .tagged("quorate:outcome-unknown")
        }
    }
}
