//! The audit lines and the trace of a session. The agent writes the line of a commit, because only
//! it knows the paths, and because the commit goes on if the session ends.

use super::ClientSession;
use crate::policy::operations::names_file;
use crate::runtime::log_output::audit::is_traced;
use crate::service::write::requests::{Accepted, NotAccepted};
use quorate_cluster::agent::event::EndCause;
use quorate_model::base::cluster::models::OnLoss;
use quorate_model::base::limits::AUDIT_TEXT_BYTES_MAX;
use quorate_model::datastore::layout::DataClass;
use quorate_model::request::app_tag::ErrorClass;
use quorate_model::request::call::Call;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{
    ClusterRequest, ConfigSource, Datastore, Request, TransactionKind, UrlRequest,
};
use quorate_model::state::audit::trace::TraceText;
use quorate_model::state::audit::{AUDIT, TRACE, beginning, masked_path};
use quorate_model::state::read::Read;
use quorate_model::yang::secrets::MASK;
use std::borrow::Cow;
use std::sync::atomic::Ordering;

/// The result of a request that may or may not take effect.
const UNKNOWN: &str = "unknown";

/// The operations of all front ends that change a configuration.
const CHANGES: [&str; 11] = [
    "edit-config",
    "edit-data",
    "copy-config",
    "commit",
    "rollback-to-revision",
    "edit",
    "set",
    "POST",
    "PUT",
    "PATCH",
    "DELETE",
];

/// A request that is under way. Its lines are written when this is dropped, so a request whose
/// client leaves has them too.
pub(crate) struct RequestRecord<'a> {
    session: &'a ClientSession,
    operation: &'a str,
    object: Option<Cow<'static, str>>,
    from: Option<Cow<'static, str>>,
    result: &'static str,
    auditing: Auditing,
    confirm_timeout_s: Option<u32>,
    confirms: bool,
    /// The member and the application that have refused the change.
    veto: Option<Box<(String, String)>>,
    /// The value of `failure_mark` before this request.
    mark: u32,
    /// `None` unless the user is traced.
    trace: Option<Box<TracedContent>>,
}

/// The content of a request and of its reply, as a trace shows them.
#[derive(Default)]
struct TracedContent {
    request: String,
    reply: String,
}

/// The cases in which a request gets an audit line of its own.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Auditing {
    Never,
    /// Unless it makes a revision after this one.
    UnlessCommitted(u64),
    Always,
}

impl ClientSession {
    /// Begins the record of a request that only a trace shows.
    pub(crate) fn record<'a>(&'a self, operation: &'a str) -> RequestRecord<'a> {
        RequestRecord {
            session: self,
            operation,
            object: None,
            from: None,
            result: UNKNOWN,
            auditing: Auditing::Never,
            confirm_timeout_s: None,
            confirms: false,
            veto: None,
            mark: self.failure_mark(),
            trace: is_traced(&self.user).then(Box::default),
        }
    }

    /// Begins the record of a read.
    pub(crate) fn record_read(&self, read: &Read) -> RequestRecord<'_> {
        let (_, operation) = read.name();
        let mut record = self.record(operation).with_request(|text| text.selection(read));
        record.object = if read.is_operational() {
            Some("operational".into())
        } else {
            read.datastore().map(datastore_name)
        };
        record
    }

    /// Begins the record of an operation of NETCONF. The request stays as it is.
    pub(super) fn record_request(&self, request: &mut Request) -> RequestRecord<'_> {
        let mut record =
            self.record(request.name()).with_request(|text| match request.edit_mut() {
                Some(edit) => text.edit(edit),
                None => Some(()),
            });
        let request = &*request;

        record.object = match request {
            Request::KillSession { session } => Some(session.to_string().into()),
            Request::Url(UrlRequest::Export { file, .. } | UrlRequest::Delete { file }) => {
                Some(file_url(file))
            }
            _ => request.target().map(datastore_name),
        };
        record.from = match (request, request.source()) {
            (Request::Url(UrlRequest::Edit { file, .. }), _)
            | (_, Some(ConfigSource::Url(file))) => Some(file_url(file)),
            (_, Some(ConfigSource::Datastore(source))) => Some(datastore_name(*source)),
            _ => None,
        };
        record.confirm_timeout_s = confirm_timeout_s(request);

        record.auditing = if names_file(request) || record.confirm_timeout_s.is_some() {
            // The line of a commit has neither the file nor the timeout.
            Auditing::Always
        } else if request.changes_running() {
            self.unless_committed()
        } else if matches!(request.name(), "validate" | "close-session") {
            Auditing::Never
        } else {
            Auditing::Always
        };
        record
    }

    /// Begins the record of an operation of the cluster.
    pub(super) fn record_cluster(&self, request: &ClusterRequest) -> RequestRecord<'_> {
        let mut record = self.record(request.name());
        record.object = cluster_object(request).map(Cow::Owned);
        record.auditing = match request {
            ClusterRequest::Outcome { .. } => Auditing::Never,
            ClusterRequest::Rollback { .. } => self.unless_committed(),
            _ => Auditing::Always,
        };
        record
    }

    /// Begins the record of an rpc or action.
    pub(super) fn record_call(&self, call: &Call) -> RequestRecord<'_> {
        let operation = if call.instance.0.is_empty() { "rpc" } else { "action" };
        self.record(operation)
            .with_request(|text| text.data(call.input.as_ref().ok()?.as_ref()))
            .on(masked_path(self.schema(), &call.path()))
            .audited()
    }

    fn unless_committed(&self) -> Auditing {
        Auditing::UnlessCommitted(self.service.agent.view().cluster.revision)
    }

    /// Logs an operation that fails before it becomes a request. A denial has its own line.
    pub(crate) fn log_refusal(&self, operation: &'static str, tag: ErrorTag) {
        if tag != ErrorTag::AccessDenied {
            let error = RequestError::new(ErrorType::Protocol, tag, "");
            let record = self.record(operation).audited();
            record.count_failure(Some(&error));
            record.end(tag.as_str());
        }
    }

    /// Returns a number that changes whenever a failure gets an audit line.
    pub(crate) fn failure_mark(&self) -> u32 {
        self.logged_failures.load(Ordering::Relaxed)
    }

    /// Logs a failure that a front end has answered, unless one was logged since `mark`. Without a
    /// mark, only a trace shows it. That is for reads.
    pub(crate) fn log_failure(&self, mark: Option<u32>, operation: &str, errors: &[RequestError]) {
        let mut record = match mark {
            Some(mark) if mark != self.failure_mark() => return,
            Some(_) => self.record(operation).audited(),
            None => self.record(operation),
        };

        let step = errors.first().and_then(|error| error.path.as_ref()?.0.last());
        record.object = step.map(|step| self.schema().path_names(step.node).into());
        record.fail(errors);
    }

    /// Records that a login has begun this session. The transports log logins over the network.
    pub(crate) fn log_login(&self) {
        self.ends_with_logout.store(true, Ordering::Relaxed);
        if self.client.transport.is_local() {
            tracing::info!(
                target: AUDIT,
                user = &*self.user,
                source = self.source_name(),
                method = "account",
                transport = self.transport_name(),
                result = "ok",
                "authenticated"
            );
        }
    }

    /// Logs the end of a session that began with a login, or that was ended by force.
    pub(super) fn log_logout(&self, cause: EndCause) {
        let is_forced = matches!(cause, EndCause::Killed(_) | EndCause::Revoked);
        if !is_forced && !self.ends_with_logout.load(Ordering::Relaxed) {
            return;
        }

        let result = match cause {
            EndCause::Revoked => "revoked",
            EndCause::Shutdown => "shutdown",
            _ => cause.reason(),
        };
        let killed_by = match cause {
            EndCause::Killed(by) => by,
            _ => None,
        };

        tracing::info!(
            target: AUDIT,
            user = &*self.user,
            source = self.source_name(),
            transport = self.transport_name(),
            session = self.id().map(|id| id.0),
            result,
            killed_by = killed_by.map(|id| id.0),
            "logged out"
        );
    }

    /// Returns the address of the client for a log line.
    pub(super) fn source_name(&self) -> &str {
        self.client.source_host.as_deref().unwrap_or("local")
    }

    /// Returns the transport of the client for a log line.
    pub(super) fn transport_name(&self) -> &'static str {
        if self.is_relayed { "relay" } else { self.client.transport.name() }
    }
}

impl RequestRecord<'_> {
    /// Names the thing that the request acts on.
    pub(super) fn on(mut self, object: impl Into<Cow<'static, str>>) -> Self {
        self.object = Some(object.into());
        self
    }

    /// Gives the request an audit line.
    pub(super) fn audited(mut self) -> Self {
        self.auditing = Auditing::Always;
        self
    }

    /// Adds the content of the request to the trace.
    pub(crate) fn with_request(
        mut self,
        write: impl FnOnce(&mut TraceText<'_>) -> Option<()>,
    ) -> Self {
        if let Some(trace) = self.trace.as_deref_mut() {
            trace.request = TraceText::build(self.session.schema(), write);
        }
        self
    }

    /// Ends the record with this result.
    pub(crate) fn end(mut self, result: &'static str) {
        self.result = result;
    }

    /// Ends the record of a request whose reply has no content.
    pub(crate) fn finish<T>(self, result: &Result<T, RequestError>) {
        self.finish_with(result, |_, _| Some(()));
    }

    /// Ends the record. `write` adds the content of the reply to the trace.
    pub(crate) fn finish_with<T>(
        self,
        result: &Result<T, RequestError>,
        write: impl FnOnce(&mut TraceText<'_>, &T) -> Option<()>,
    ) {
        match result {
            Ok(reply) => self.with_reply(|text| write(text, reply)).end("ok"),
            Err(error) => self.fail(std::slice::from_ref(error)),
        }
    }

    /// Ends the record of a request to the agent.
    pub(super) fn finish_request(mut self, result: &Result<Accepted, NotAccepted>) {
        let accepted = match result {
            Ok(accepted) => accepted,
            Err(NotAccepted::Errors(errors)) => return self.fail(errors),
            Err(NotAccepted::Unanswered) => return,
        };
        self.confirms = accepted.confirms && self.confirm_timeout_s.is_none();

        // The agent has written the line of a new revision.
        if let Auditing::UnlessCommitted(before) = self.auditing
            && accepted.revision.is_some_and(|revision| revision.0 > before)
            && !accepted.confirms
        {
            self.auditing = Auditing::Never;
        }

        let record = self.with_reply(|text| {
            for (name, value) in accepted.output.iter().flatten() {
                match *name {
                    // A join token gives access to all data.
                    "token" => text.plain(&[" token=", MASK])?,
                    name => text.plain(&[" ", name, "='", value, "'"])?,
                }
            }
            Some(())
        });
        record.end(if accepted.is_provisional { "provisional" } else { "ok" });
    }

    fn count_failure(&self, error: Option<&RequestError>) {
        if CHANGES.contains(&self.operation) {
            self.session.service.server.statistics.failed_changes.count(error);
        }
    }

    fn fail(mut self, errors: &[RequestError]) {
        self.count_failure(errors.first());
        let Some(first) = errors.first() else { return self.end("failed") };
        self.veto =
            first.vetoed_by().map(|(member, name)| Box::new((member.to_owned(), name.to_owned())));

        // A denial by the rules has its line already. One by an application has none.
        if first.tag == ErrorTag::AccessDenied && self.session.failure_mark() != self.mark {
            self.auditing = Auditing::Never;
        }

        let result = match first.class() {
            ErrorClass::OutcomeUnknown => UNKNOWN,
            ErrorClass::Retry | ErrorClass::Refused => first.tag.as_str(),
        };
        self.with_reply(|text| errors.iter().try_for_each(|error| text.error(error))).end(result);
    }

    /// Adds the content of the reply to the trace.
    pub(crate) fn with_reply(
        mut self,
        write: impl FnOnce(&mut TraceText<'_>) -> Option<()>,
    ) -> Self {
        if let Some(trace) = self.trace.as_deref_mut() {
            trace.reply = TraceText::build(self.session.schema(), write);
        }
        self
    }
}

impl Drop for RequestRecord<'_> {
    fn drop(&mut self) {
        let session = self.session;
        let object = self.object.as_deref().map(|text| beginning(text, AUDIT_TEXT_BYTES_MAX));
        let from = self.from.as_deref().map(|text| beginning(text, AUDIT_TEXT_BYTES_MAX));

        if self.auditing != Auditing::Never {
            if self.result != "ok" {
                session.logged_failures.fetch_add(1, Ordering::Relaxed);
            }
            tracing::info!(
                target: AUDIT,
                user = &*session.user,
                source = session.source_name(),
                transport = session.transport_name(),
                session = session.id().map(|id| id.0),
                operation = self.operation,
                result = self.result,
                object,
                from,
                confirm_timeout_s = self.confirm_timeout_s,
                confirms = self.confirms.then_some(true),
                refused_on = self.veto.as_deref().map(|(member, _)| &**member),
                refused_by = self.veto.as_deref().map(|(_, application)| &**application),
                "operation finished"
            );
        }

        if let Some(TracedContent { request, reply }) = self.trace.as_deref() {
            tracing::info!(
                target: TRACE,
                user = &*session.user,
                source = session.source_name(),
                transport = session.transport_name(),
                session = session.id().map(|id| id.0),
                operation = self.operation,
                result = self.result,
                object,
                from,
                confirm_timeout_s = self.confirm_timeout_s,
                confirms = self.confirms.then_some(true),
                request,
                reply,
                "request traced"
            );
        }
    }
}

pub(super) fn confirm_timeout_s(request: &Request) -> Option<u32> {
    let commit = match request {
        Request::Commit(commit) => commit,
        Request::Transact(transaction) => match transaction.kind {
            TransactionKind::Confirmed { timeout_s } => return Some(timeout_s),
            TransactionKind::Commit => transaction.commit.as_ref()?,
            _ => return None,
        },
        _ => return None,
    };
    commit.confirmed.as_ref().map(|confirmed| confirmed.timeout_s)
}

/// Returns the parameters that say what an operation of the cluster does. None of them is a secret.
fn cluster_object(request: &ClusterRequest) -> Option<String> {
    let role = |is_learner: bool| if is_learner { "learner" } else { "voter" };
    match request {
        ClusterRequest::Remove { member: name }
        | ClusterRequest::TransferLeadership { to: name } => name.clone(),
        ClusterRequest::Init { name, .. }
        | ClusterRequest::Flip { site: name, is_forced: false }
        | ClusterRequest::RememberSite { site: name, .. }
        | ClusterRequest::Forget { member: name }
        | ClusterRequest::ReleaseApplication { name, .. }
        | ClusterRequest::EndLogins { user: name } => Some(name.clone()),
        ClusterRequest::RetryApplication { name, member }
        | ClusterRequest::ForgetApplication { name, member } => Some(
            member.as_ref().map_or_else(|| name.clone(), |member| format!("{name} on {member}")),
        ),
        ClusterRequest::Rollback { revision } | ClusterRequest::FallBack { revision } => {
            Some(revision.to_string())
        }
        ClusterRequest::Flip { site, is_forced: true } => Some(format!("{site} force")),
        ClusterRequest::SetRole { member, stays_learner } => {
            Some(format!("{member} {}", role(*stays_learner)))
        }
        ClusterRequest::Token { valid_for_s, is_learner } => {
            Some(format!("{} for {valid_for_s} s", role(*is_learner)))
        }
        ClusterRequest::SetPolicy { policy } => Some(policy.name().to_owned()),
        ClusterRequest::SetReadOnly { is_on } => Some(is_on.to_string()),
        ClusterRequest::SetHostKeys { are_new } => are_new.then(|| "new".to_owned()),
        ClusterRequest::SwitchModels { on_loss } => {
            (*on_loss == OnLoss::Accept).then(|| "accept-loss".to_owned())
        }
        ClusterRequest::Rejoin { is_test, .. } => is_test.then(|| "(test)".to_owned()),
        ClusterRequest::TakeOver { lost, is_test } => {
            Some(lost.join(" ") + if *is_test { " (test)" } else { "" })
        }
        ClusterRequest::SetLayout { paths } => {
            let parts = paths.iter().map(|(path, class)| match class {
                DataClass::Shared => format!("shared {path}"),
                DataClass::Local => format!("local {path}"),
            });
            Some(Vec::from_iter(parts).join(", "))
        }
        ClusterRequest::FinishUpgrade
        | ClusterRequest::Outcome { .. }
        | ClusterRequest::TakeSnapshot
        | ClusterRequest::FactoryReset
        | ClusterRequest::TestFence
        | ClusterRequest::AcceptLoneStart
        | ClusterRequest::ReplaceCookieKey => None,
    }
}

fn datastore_name(datastore: Datastore) -> Cow<'static, str> {
    Cow::Borrowed(match datastore {
        Datastore::Running => "running",
        Datastore::Candidate => "candidate",
        Datastore::Startup => "startup",
    })
}

fn file_url(file: &str) -> Cow<'static, str> {
    format!("file:///{file}").into()
}
