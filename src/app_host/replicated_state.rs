//! The replicated state of the applications of all members (PROTOCOL E3).
//!
//! The agent holds each copy as bytes. This module decodes them for readers.

use super::{GatheredState, StateWorker, lock};
use crate::app_protocol::state::FailedProvider;
use crate::app_protocol::state::replicated::{decode_copy, marks_of_copy, nodes_of_copy};
use crate::limits::COPY_JOIN_WAIT_MS;
use crate::runtime::handle::AgentHandle;
use crate::runtime::{clock, memory};
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_cluster::agent::sharing::{ShareAnswer, ShareRequest};
use quorate_model::base::memory::growth::{self, NoMemory};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError, not_ready};
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::state::operational::device::{DeviceMarks, DeviceReport};
use quorate_model::state::view::View;
use quorate_model::state::view::state_copies::StateCopies;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Container, KeyPath, Tree};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::OnceCell;

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::service::device::copies";

/// A handle to the copies. Clones share the decoded ones.
#[derive(Clone)]
pub(super) struct ReplicatedState {
    agent: AgentHandle,
    worker: StateWorker,
    known: Arc<Mutex<Vec<Arc<KnownCopy>>>>,
}

/// A copy that a read has seen. Its data are decoded when the first read needs them.
struct KnownCopy {
    /// Identifies the copy by its address, and does not keep its content in memory.
    bytes: Weak<Vec<u8>>,
    nodes: Vec<NodeId>,
    /// Contains `None` if the data do not fit the models of this member.
    decoded: OnceCell<Option<DecodedCopy>>,
}

struct DecodedCopy {
    root: Container,
    marks: DeviceMarks,
    memory_bytes: usize,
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
        // Applications push as soon as they are connected, and would not do it again. A node without members
        // has no validations that this wait could delay. After it, the agent refuses.
        let wait = Duration::from_millis(COPY_JOIN_WAIT_MS);
        let has_members = |view: &View| view.is_open || !view.cluster.members.is_empty();
        self.agent.wait_for_view(wait, |view| has_members(view).then_some(())).await;

        let request = ShareRequest::Push(application.into(), bytes);
        match self.agent.request(SessionEvent::Share(request)).await {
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
        match self.agent.request(SessionEvent::Share(request)).await {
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

            let report = self.report_of(&known, name, &copy.bytes).await?;
            let tree = Tree { root: report.unwrap_or_default().root, seed: self.worker.seed };
            let Some((path, _)) = missed.iter().find(|(_, keys)| tree.has(keys)) else { continue };

            let owner = view.cluster.members.iter().find(|member| member.incarnation == writer.0);
            let message = match owner {
                Some(member) => format!(
                    "the node belongs to {}: if that member is dead, adopt its state first",
                    member.name
                ),
                None => "the node belongs to a removed member, whose state ends soon".to_owned(),
            };
            return Err(RequestError::new(ErrorType::Application, ErrorTag::InUse, message)
                .at(path.clone()));
        }
        Ok(())
    }

    /// Adds the copies that have a node which a read `needs`.
    pub(super) async fn gather(&self, state: &mut GatheredState, needs: impl Fn(&NodeId) -> bool) {
        let copies = Arc::clone(&self.agent.view().copies);
        self.gather_of(&copies, state, needs).await;
    }

    /// Returns the nodes that the copies have.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        let view = self.agent.view();
        let schema = &self.worker.schema;
        view.copies.values().flat_map(|copy| nodes_of_copy(schema, &copy.bytes)).collect()
    }

    /// Returns the needed state from the copies of a given view.
    pub(super) async fn gather_of(
        &self,
        copies: &StateCopies,
        state: &mut GatheredState,
        needs: impl Fn(&NodeId) -> bool,
    ) {
        // The newest comes first, so that its values count.
        let now = clock::now();
        let mut all: Vec<_> = copies.iter().collect();
        all.sort_by_key(|(_, copy)| copy.age_ms(now));
        let known = self.known(all.iter().map(|(_, copy)| &copy.bytes));

        for (((_, application), copy), known) in all.into_iter().zip(known) {
            if !known.nodes.iter().any(&needs) {
                continue;
            }

            state.sources.extend(&known.nodes);
            let needed = known.nodes.iter().filter(|node| needs(node));
            let paths =
                Vec::from_iter(needed.map(|node| KeyedPath::for_node(&self.worker.schema, *node)));
            match self.report_of(&known, application, &copy.bytes).await {
                Ok(Some(report)) => state.reports.push(report),
                Ok(None) => state.partial.extend(paths),
                Err(NoMemory) => state.failed.extend(paths.into_iter().map(|path| FailedProvider {
                    path,
                    application: application.to_string(),
                    reason: "its replicated state does not fit into the memory of this member: raise memory-mib".to_owned(),
                    is_too_large: false, is_wrong_request: false,
                })),
            }
        }
    }

    /// Returns the data of a copy, if they fit the models. They are kept while all kept ones fit their share.
    async fn report_of(
        &self,
        known: &Arc<KnownCopy>,
        application: &str,
        bytes: &Arc<Vec<u8>>,
    ) -> Result<Option<DeviceReport>, NoMemory> {
        let decoded =
            known.decoded.get_or_try_init(|| self.decode(application, Arc::clone(bytes))).await?;

        let mut all = lock(&self.known);
        let kept = all.iter().filter_map(|copy| copy.decoded.get()?.as_ref());
        if kept.map(|copy| copy.memory_bytes).sum::<usize>() > memory::shares().replicated_state() {
            all.retain(|other| !Arc::ptr_eq(other, known));
        }
        Ok(decoded.as_ref().map(|copy| DeviceReport {
            root: copy.root.clone(),
            marks: copy.marks.clone(),
            nodes: known.nodes.clone(),
        }))
    }

    /// Returns what is known about these copies, and forgets all others.
    fn known<'a>(&self, present: impl Iterator<Item = &'a Arc<Vec<u8>>>) -> Vec<Arc<KnownCopy>> {
        let mut known = lock(&self.known);
        let mut rest = std::mem::take(&mut *known);

        for bytes in present {
            match rest.iter().position(|copy| copy.bytes.as_ptr() == Arc::as_ptr(bytes)) {
                Some(index) => known.push(rest.swap_remove(index)),
                None => known.push(Arc::new(KnownCopy {
                    bytes: Arc::downgrade(bytes),
                    nodes: nodes_of_copy(&self.worker.schema, bytes),
                    decoded: OnceCell::new(),
                })),
            }
        }

        if !rest.is_empty() {
            drop(self.worker.computations.with_deferred_drop(rest));
        }
        known.clone()
    }

    async fn decode(
        &self,
        application: &str,
        bytes: Arc<Vec<u8>>,
    ) -> Result<Option<DecodedCopy>, NoMemory> {
        let seed = self.worker.seed;
        let length = bytes.len();
        let decode = move |schema: &Schema| {
            let decoded = decode_copy(schema, seed, &bytes).map(|root| {
                let tree = Tree { root, seed };
                DecodedCopy {
                    memory_bytes: tree.bytes_not_shared_with(&Tree::default(), usize::MAX),
                    root: tree.root,
                    marks: marks_of_copy(schema, &bytes),
                }
            });
            if growth::is_refused() { Err(NoMemory) } else { Ok(decoded) }
        };

        match self.worker.run(application, length, decode).await? {
            Ok(decoded) => Ok(Some(decoded)),
            Err(reason) => {
                tracing::warn!(
                    target: LOG_TARGET,
                    application,
                    reason,
                    "replicated state does not fit the models of this member"
                );
                Ok(None)
            }
        }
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
            match self.agent.request(SessionEvent::Share(request)).await {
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
