//! The audit lines and the trace of a session. The agent writes the line of a commit, because only
//! it knows the paths, and because the commit goes on if the session ends.

use super::ClientSession;
use super::requests::{Accepted, NotAccepted};
use crate::agent::event::EndCause;
use crate::base::limits::AUDIT_TEXT_BYTES_MAX;
use crate::management::audit::trace::TraceText;
use crate::management::audit::{AUDIT, MASK, TRACE, beginning, masked_path};
use crate::management::call::Call;
use crate::management::error::{ErrorTag, RequestError};
use crate::management::read::Read;
use crate::management::request::{ClusterRequest, ConfigSource, Datastore, Request, UrlRequest};
use crate::runtime::audit::is_traced;
use std::borrow::Cow;
use std::sync::atomic::Ordering;

/// The result of a request that may or may not take effect.
const UNKNOWN: &str = "unknown";

/// A request that is under way. Its lines are written when this is dropped, so a request whose
/// client leaves has them too.
pub(crate) struct RequestRecord<'a> {
    session: &'a ClientSession,
    operation: &'static str,
    object: Option<Cow<'static, str>>,
    from: Option<Cow<'static, str>>,
    result: &'static str,
    auditing: Auditing,
    /// The denials of the session before this request.
    earlier_denials: u32,
    /// The request and the reply, if the user is traced.
    trace: Option<Box<(String, String)>>,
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
    pub(crate) fn record(&self, operation: &'static str) -> RequestRecord<'_> {
        RequestRecord {
            session: self,
            operation,
            object: None,
            from: None,
            result: UNKNOWN,
            auditing: Auditing::Never,
            earlier_denials: self.denials.load(Ordering::Relaxed),
            trace: is_traced(&self.user).then(Box::default),
        }
    }

    /// Begins the record of a read.
    pub(crate) fn record_read(&self, read: &Read) -> RequestRecord<'_> {
        let mut record = self.record(read.name().1).with_request(|text| text.selection(read));
        record.object = match read.is_operational() {
            true => Some("operational".into()),
            false => read.datastore().map(datastore_name),
        };
        record
    }

    /// Begins the record of an operation of NETCONF. The request stays as it is.
    pub(super) fn record_request(&self, request: &mut Request) -> RequestRecord<'_> {
        let mut record = self
            .record(request.name())
            .with_request(|text| request.edit_mut().map_or(Some(()), |edit| text.edit(edit)));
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
        record.auditing = match (request, request.source()) {
            (Request::Url(_), _) | (_, Some(ConfigSource::Url(_))) => Auditing::Always,
            _ if request.changes_running() => self.unless_committed(),
            _ if matches!(request.name(), "validate" | "close-session") => Auditing::Never,
            _ => Auditing::Always,
        };
        record
    }

    pub(super) fn record_cluster(&self, request: &ClusterRequest) -> RequestRecord<'_> {
        let mut record = self.record(request.name());
        record.object = match request {
            ClusterRequest::Remove { member: Some(member) }
            | ClusterRequest::TransferLeadership { to: Some(member) }
            | ClusterRequest::Forget { member }
            | ClusterRequest::SetRole { member, .. } => Some(member.clone().into()),
            ClusterRequest::Rollback { revision } | ClusterRequest::FallBack { revision } => {
                Some(revision.to_string().into())
            }
            _ => None,
        };
        record.auditing = match request {
            ClusterRequest::Outcome { .. } => Auditing::Never,
            ClusterRequest::Rollback { .. } => self.unless_committed(),
            _ => Auditing::Always,
        };
        record
    }

    pub(super) fn record_call(&self, call: &Call) -> RequestRecord<'_> {
        self.record(if call.instance.0.is_empty() { "rpc" } else { "action" })
            .with_request(|text| text.data(call.input.as_ref().ok()?))
            .on(masked_path(self.schema(), &call.path()))
            .audited()
    }

    fn unless_committed(&self) -> Auditing {
        Auditing::UnlessCommitted(self.service.agent.view().cluster.revision)
    }

    /// Logs an operation that fails before it becomes a request. A denial has its own line.
    pub(crate) fn note_refusal(&self, operation: &'static str, tag: ErrorTag) {
        if tag != ErrorTag::AccessDenied {
            self.record(operation).audited().end(tag.as_str());
        }
    }

    /// Notes that a login has begun this session. The transports log logins over the network.
    pub(crate) fn note_login(&self) {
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

    pub(super) fn note_logout(&self, cause: EndCause) {
        let (result, killed_by) = match cause {
            EndCause::Killed(by) => (cause.reason(), by),
            EndCause::Revoked => ("revoked", None),
            _ if !self.ends_with_logout.load(Ordering::Relaxed) => return,
            EndCause::Shutdown => ("shutdown", None),
            _ => (cause.reason(), None),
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

    pub(super) fn source_name(&self) -> &str {
        self.client.source_host.as_deref().unwrap_or("local")
    }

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
        if let Some((request, _)) = self.trace.as_deref_mut() {
            *request = TraceText::of(self.session.schema(), write);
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
        if let Auditing::UnlessCommitted(before) = self.auditing
            && accepted.revision.is_some_and(|revision| revision.0 > before)
            && !accepted.confirms
        {
            self.auditing = Auditing::Never;
        }

        let record = self.with_reply(|text| {
            accepted.output.iter().flatten().try_for_each(|(name, value)| match *name {
                "token" => text.plain(&[" token=", MASK]),
                name => text.plain(&[" ", name, "='", value, "'"]),
            })
        });
        record.end(if accepted.is_provisional { "provisional" } else { "ok" });
    }

    fn fail(mut self, errors: &[RequestError]) {
        let Some(first) = errors.first() else { return };
        // A denial by the rules has its line already. One by an application has none.
        if first.tag == ErrorTag::AccessDenied
            && self.session.denials.load(Ordering::Relaxed) != self.earlier_denials
        {
            self.auditing = Auditing::Never;
        }

        let is_open = first.app_tag.as_deref() == Some("quorate:outcome-unknown");
        self.with_reply(|text| errors.iter().try_for_each(|error| text.error(error)))
            .end(if is_open { UNKNOWN } else { first.tag.as_str() });
    }

    /// Adds the content of the reply to the trace.
    pub(crate) fn with_reply(
        mut self,
        write: impl FnOnce(&mut TraceText<'_>) -> Option<()>,
    ) -> Self {
        if let Some((_, reply)) = self.trace.as_deref_mut() {
            *reply = TraceText::of(self.session.schema(), write);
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
                "operation finished"
            );
        }
        if let Some((request, reply)) = self.trace.as_deref() {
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
                request,
                reply,
                "request traced"
            );
        }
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
