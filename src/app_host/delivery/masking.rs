//! Takes the secrets out of the reasons of hooks, before anything keeps or shows these.

use super::record::ApplicationRecord;
use super::registry::Registry;
use crate::app_protocol::message::ApplicationError;
use crate::app_protocol::reason_masking::{GivenData, QuotedSecrets};
use crate::limits::SHORT_FILTER_STEPS;
use crate::runtime::computations::Computations;
use crate::runtime::lock;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::state::view::ApplicationState;
use quorate_model::yang::schema::Schema;
use std::sync::Arc;

/// Masks the reasons of one application.
pub(crate) struct ReasonMask<'a> {
    pub(crate) record: &'a ApplicationRecord,
    pub(crate) schema: &'a Arc<Schema>,
    pub(crate) computations: &'a Computations,
}

impl ReasonMask<'_> {
    /// Returns a reason without the secrets that its hook was given.
    pub(crate) async fn reason(&self, given: GivenData, reason: String) -> String {
        self.run(move |known, schema, steps| known.masked_reason(schema, &given, &reason, steps))
            .await
    }

    /// Returns an error whose reasons lack the secrets that its hook was given.
    pub(super) async fn error(
        &self,
        given: GivenData,
        error: ApplicationError,
    ) -> ApplicationError {
        self.run(move |known, schema, steps| known.masked_error(schema, &given, &error, steps))
            .await
    }

    /// Runs a search, on another thread if it is long, and remembers what it has found.
    async fn run<T: Send + 'static>(
        &self,
        search: impl Fn(&mut QuotedSecrets, &Schema, &Steps<'_>) -> Result<T, Stopped> + Send + 'static,
    ) -> T {
        let mut known = lock(&self.record.quoted).clone();
        let mut result = search(&mut known, self.schema, &Steps::only(SHORT_FILTER_STEPS));

        if result.is_err() {
            let schema = Arc::clone(self.schema);
            let task = move || (search(&mut known, &schema, &Steps::only(u64::MAX)), known);
            (result, known) = self.computations.work(&Arc::from(&*self.record.name), task).await;
        }

        lock(&self.record.quoted).extend(&known);
        result.unwrap_or_else(|Stopped| unreachable!("no search takes that many steps"))
    }
}

impl ApplicationRecord {
    /// Returns the reason of a linked participant without its secrets. This blocks the thread.
    pub(super) fn masked_here(&self, schema: &Schema, given: &GivenData, reason: &str) -> String {
        let mut known = lock(&self.quoted).clone();
        let masked = known.masked_reason(schema, given, reason, &Steps::only(u64::MAX));

        *lock(&self.quoted) = known;
        masked.unwrap_or_default()
    }
}

impl Registry {
    /// Returns the secrets that the hooks of this node have repeated since its start.
    pub(crate) fn quoted_secrets(&self) -> Vec<QuotedSecrets> {
        let records = Vec::from_iter(lock(&self.state).records().cloned());
        records.iter().map(|record| lock(&record.quoted).clone()).collect()
    }

    /// Returns the applications for their alarms, whose texts must have no secret keys.
    pub(crate) fn masked_statuses(&self, schema: &Schema) -> Vec<ApplicationState> {
        let mut all = self.statuses();
        for unapplied in all.iter_mut().flat_map(|application| &mut application.unapplied) {
            unapplied.path = schema.masked_path_text(&unapplied.path);
        }
        all
    }
}
