//! Keeps secrets out of the texts of applications that pass through a session.

use crate::app_host::delivery::masking::ReasonMask;
use crate::app_host::delivery::record::ApplicationRecord;
use crate::app_protocol::message::printable;
use crate::app_protocol::reason_masking::GivenData;
use crate::limits::SHORT_FILTER_STEPS;
use crate::runtime::lock;
use crate::service::ClientSession;
use quorate_model::base::ids::Revision;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::error::{ErrorInfo, RequestError};
use quorate_model::request::operations::RevisionName;
use quorate_model::yang::secrets::values::SecretValues;
use std::sync::Arc;

/// Remembers the secrets in an edit, for the reply to a veto. That may come with a later commit.
pub(in crate::service) async fn remember_sent_secrets(session: &ClientSession, edit: &mut Edit) {
    if edit.charge_steps(&Steps::only(SHORT_FILTER_STEPS)).is_ok() {
        let mut sent = lock(&session.sent_secrets);
        return edit.each_secret(session.schema(), &mut |value| sent.insert(value));
    }

    let schema = Arc::clone(session.schema());
    let long = std::mem::take(edit);
    let search = move || {
        let mut found = SecretValues::default();
        long.each_secret(&schema, &mut |value| found.insert(value));
        (long, found)
    };

    let found;
    (*edit, found) = Box::pin(session.work(search)).await;
    lock(&session.sent_secrets).extend(&found);
}

/// Removes from each veto the secrets that this client has sent. Stored ones must stay: a mask
/// would tell a writer that a guess in another leaf is right.
pub(in crate::service) fn mask_vetoes(session: &ClientSession, errors: &mut [RequestError]) {
    let sent = lock(&session.sent_secrets);

    for error in errors.iter_mut().filter(|error| error.vetoed_by().is_some()) {
        error.message = sent.removed_from(&error.message);
        for info in &mut error.info {
            if let ErrorInfo::Quorate { element, text } = info
                && element == "reason"
            {
                *text = sent.removed_from(text);
            }
        }
    }
}

/// Takes the later outcome of a revision from the application of this session.
pub(crate) async fn update_outcome(
    session: &ClientSession,
    record: &ApplicationRecord,
    revision: Revision,
    error: Option<String>,
) {
    let Some(reason) = error else { return record.update_outcome(revision, None) };

    let member = session.service.cluster().node_name.clone();
    let mut given = GivenData::default();
    given.trees.push(session.service.agent.view().running.clone());
    for number in [revision.0, revision.0.saturating_sub(1)] {
        let earlier = session.running_at(RevisionName::Number(number)).await;
        given.trees.extend(earlier.map(|(_, running)| running.view(&member)));
    }

    let computations = &session.service.computations;
    let mask = ReasonMask { record, schema: session.schema(), computations };
    record.update_outcome(revision, Some(mask.reason(given, printable(&reason)).await));
}

/// Takes the request `discarded` of an application, without the secrets in its text. The alarm is then durable.
pub(crate) async fn record_discarded(
    session: &ClientSession,
    record: &ApplicationRecord,
    text: &str,
) {
    let mut given = GivenData::default();
    given.trees.push(session.service.agent.view().running.clone());

    let computations = &session.service.computations;
    let mask = ReasonMask { record, schema: session.schema(), computations };
    record.record_discarded(&mask.reason(given, printable(text)).await);
    session.service.store_applications().await;
}
