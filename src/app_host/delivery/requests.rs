//! Prints the requests with changes for one application, and sends them.

use super::commit_order::CommitOrder;
use super::registration::AppRegistration;
use super::roles::{RoleNotifier, leader_fields};
use crate::app_host::link::{ApplicationLink, Disconnected, OpenChange, PendingRequest};
use crate::app_host::output::{Printed, Printing};
use crate::app_protocol::attach::ChangePhase;
use crate::app_protocol::changes::{ChangeRequest, ChunkSink, FullSyncExtras, last_line};
use crate::app_protocol::delivery::{
    FullConfig, FullSyncRequest, HookRequest, NewRevision, PrintedChange, Reservation,
};
use crate::app_protocol::reason_masking::GivenData;
use crate::runtime::tasks::spawn_blocking;
use quorate_model::api::hook::{CallId, ProposedChange};
use quorate_model::base::ids::Revision;
use quorate_model::base::steps::Steps;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use serde_json::json;
use std::sync::Arc;

/// Sends the requests of one connection.
pub(super) struct RequestSender<'a> {
    registration: &'a AppRegistration,
    link: &'a ApplicationLink,
    schema: &'a Arc<Schema>,
    /// `None` unless the application is active only.
    roles: Option<&'a RoleNotifier<'a>>,
    order: CommitOrder,
    /// The members that each of its requests has.
    leader_fields: String,
}

/// A request with a change, whose answer is not handled yet.
pub(super) struct SentChange {
    pub(super) subject: ChangeSubject,
    /// `None` if the application need not be asked.
    pub(super) pending: Option<PendingRequest>,
    pub(super) printed: Option<PrintedChange>,
    pub(super) given: GivenData,
}

impl SentChange {
    fn not_sent(subject: ChangeSubject) -> Self {
        Self { subject, pending: None, printed: None, given: GivenData::default() }
    }
}

/// The purpose of a request with a change.
#[derive(Clone, Copy)]
pub(super) enum ChangeSubject {
    Revision(Revision),
    Repair(Revision),
    Validation(ChangePhase, CallId),
}

/// Whether a change that touches no subscription is sent.
enum IfEmpty {
    /// It is a full sync, and these deletions come with it.
    SendAsFullSync(FullSyncExtras),
    Send,
    Skip,
}

impl<'a> RequestSender<'a> {
    pub(super) fn new(
        registration: &'a AppRegistration,
        link: &'a ApplicationLink,
        schema: &'a Arc<Schema>,
        roles: Option<&'a RoleNotifier<'a>>,
    ) -> Self {
        Self {
            registration,
            link,
            schema,
            roles,
            order: CommitOrder::default(),
            leader_fields: String::new(),
        }
    }

    /// Sends a request, unless it has nothing for the application.
    pub(super) async fn send(&mut self, request: HookRequest) -> Result<SentChange, Disconnected> {
        if let Some(roles) = self.roles {
            self.leader_fields = roles.notify().await?.map(leader_fields).unwrap_or_default();
        }

        match request {
            HookRequest::FullSync(full_sync) => Box::pin(self.send_full_sync(full_sync)).await,
            HookRequest::Commit(revision, reservation) => self.commit(revision, reservation).await,
            HookRequest::Validation { phase, call, change } => {
                self.send_validation(phase, call, *change).await
            }
        }
    }

    /// Waits until a revision may be sent. Returns the member `overtaken`, if the request needs it.
    async fn wait_for_predecessors(&mut self, revision: Revision) -> String {
        let names = self.order.wait_for_predecessors(self.registration, revision).await;
        if names.is_empty() { String::new() } else { format!("\"overtaken\":{},", json!(names)) }
    }

    async fn send_full_sync(
        &mut self,
        full_sync: FullSyncRequest,
    ) -> Result<SentChange, Disconnected> {
        let FullSyncRequest { content, is_repair, additions } = full_sync;
        let FullConfig { revision, tree, is_stale } = content;
        let subject = match is_repair {
            // Unlike a repeated failure, a failure after a loss is logged as an error.
            true if additions.lost.is_empty() => ChangeSubject::Repair(revision),
            true | false => ChangeSubject::Revision(revision),
        };
        if !self.registration.attach.has(ChangePhase::Commit) {
            return Ok(SentChange::not_sent(subject));
        }

        // The hook may crash at a missed deletion, and the agent with it. It must not get that one again.
        if self.registration.record.device(|it, _| it.has_open_attempt()) {
            let registry = self.registration.registry.clone();
            // The write reports its own errors.
            drop(spawn_blocking(move || registry.store()).await);
        }

        let lost = &additions.lost;
        let lost = (!lost.is_empty()).then(|| format!("\"lost\":{},", lost.number));
        let members = [
            "\"first\":true,",
            if is_repair { "\"repair\":true," } else { "" },
            if is_stale { "\"stale\":true," } else { "" },
            &lost.unwrap_or_default(),
            &self.wait_for_predecessors(revision).await,
            &format!("\"revision\":{},", revision.0),
            &self.leader_fields,
        ];
        let before_after = [Tree::empty(tree.seed), tree];
        self.send_change(
            subject,
            members.concat(),
            before_after,
            IfEmpty::SendAsFullSync(additions),
        )
        .await
    }

    async fn commit(
        &mut self,
        commit: NewRevision,
        reservation: Option<Reservation>,
    ) -> Result<SentChange, Disconnected> {
        let before_after = [commit.before().clone(), commit.change.after.clone()];
        let NewRevision { revision, change, is_own, merged_since, .. } = commit;
        let (request_id, printed) = reservation.map(|it| (it.request_id, it.printed)).unzip();
        let members = [
            self.wait_for_predecessors(revision).await,
            format!("\"revision\":{},", revision.0),
            self.leader_fields.clone(),
            request_id.map(|id| format!("\"question\":{id},")).unwrap_or_default(),
            if is_own { "\"own\":true," } else { "" }.to_owned(),
            if change.is_provisional { "\"provisional\":true," } else { "" }.to_owned(),
            if merged_since.is_some() { "\"merged\":true,".to_owned() } else { author(&change) },
        ];
        let if_empty = if request_id.is_some() { IfEmpty::Send } else { IfEmpty::Skip };
        let (subject, members) = (ChangeSubject::Revision(revision), members.concat());
        let is_same = |it: &PrintedChange| {
            it.before_after
                .iter()
                .zip(&before_after)
                .all(|(one, other)| one.root.known_equal(&other.root))
        };
        let Some(PrintedChange { changes, .. }) = printed.flatten().filter(is_same) else {
            return self.send_change(subject, members, before_after, if_empty).await;
        };
        let pending = self.link.expect_response();
        let given = given_data(&before_after, None);
        self.link.add_open_change(OpenChange { id: pending.id(), validation: None, before_after });
        self.link.send(last_line(pending.id(), "commit", &members, &changes)).await?;
        Ok(SentChange { subject, pending: Some(pending), printed: None, given })
    }

    async fn send_validation(
        &self,
        phase: ChangePhase,
        call: CallId,
        change: ProposedChange,
    ) -> Result<SentChange, Disconnected> {
        if !self.registration.attach.has(phase) {
            return Ok(SentChange::not_sent(ChangeSubject::Validation(phase, call)));
        }

        let deadline_ms = self.registration.attach.deadline_ms;
        let members =
            format!("\"deadline-ms\":{deadline_ms},{}{}", self.leader_fields, author(&change));
        let before_after = [change.before, change.after];
        self.send_change(
            ChangeSubject::Validation(phase, call),
            members,
            before_after,
            IfEmpty::Skip,
        )
        .await
    }

    /// Sends the change between two configurations.
    async fn send_change(
        &self,
        subject: ChangeSubject,
        members: String,
        before_after: [Tree; 2],
        if_empty: IfEmpty,
    ) -> Result<SentChange, Disconnected> {
        let (phase, call) = match subject {
            ChangeSubject::Revision(_) | ChangeSubject::Repair(_) => (ChangePhase::Commit, None),
            ChangeSubject::Validation(phase, call) => (phase, Some(call)),
        };
        let pending = self.link.expect_response();
        let (id, schema) = (pending.id(), Arc::clone(self.schema));
        let (attach, [before, after]) =
            (Arc::clone(&self.registration.attach), before_after.clone());
        let repeated = members.clone();
        let may_skip = matches!(if_empty, IfEmpty::Skip);
        let full_sync =
            if let IfEmpty::SendAsFullSync(missed) = if_empty { Some(missed) } else { None };
        let given = given_data(&before_after, full_sync.as_ref());
        let mut printing = Printing::start(move |steps: &Steps<'_>, sink: ChunkSink<'_>| {
            let (schema, attach, method) = (&*schema, &*attach, phase.name());
            let (members, before, after, full_sync) =
                (&repeated, &before, &after, full_sync.as_ref());
            ChangeRequest { schema, attach, id, method, members, before, after, full_sync }
                .write(steps, sink)
        });

        // The libraries run their hooks on each part, and a hook may read the data before and after.
        self.link.add_open_change(OpenChange {
            id,
            validation: call,
            before_after: before_after.clone(),
        });
        let changes = loop {
            match printing.next().await.ok_or(Disconnected)? {
                Printed::More(line) => self.link.send(line).await?,
                Printed::Last(changes) => break changes,
            }

            // A change of its role must not queue up behind many parts.
            if let Some(roles) = self.roles
                && roles.sync().await?
            {
                self.link.remove_open_change(id);
                return Ok(SentChange::not_sent(subject));
            }
        };
        if changes.is_empty() && may_skip {
            self.link.remove_open_change(id);
            return Ok(SentChange::not_sent(subject));
        }
        self.link.send(last_line(id, phase.name(), &members, &changes)).await?;
        let is_unsplit = matches!(printing, Printing::Short(_));
        let printed = is_unsplit.then_some(PrintedChange { before_after, changes });
        Ok(SentChange { subject, pending: Some(pending), printed, given })
    }
}

fn given_data(before_after: &[Tree; 2], full_sync: Option<&FullSyncExtras>) -> GivenData {
    let earlier = full_sync.into_iter().flat_map(|it| &it.earlier_versions);
    GivenData {
        trees: before_after.iter().chain(earlier).cloned().collect(),
        deletions: full_sync.map(|it| it.repeated.clone()).unwrap_or_default(),
    }
}

/// Returns the members of a request that say who has requested a change.
fn author(ProposedChange { user, session, origin, .. }: &ProposedChange) -> String {
    let text =
        |name, text: &str| (!text.is_empty()).then(|| format!("\"{name}\":{},", json!(text)));
    let session = session.map(|session| format!("\"session\":{},", session.0));
    [text("user", user), session, text("node", origin)].into_iter().flatten().collect()
}
