//! A conversion that is computed, but not saved yet. A dry run makes it, and the switch uses it (PROTOCOL K5).

use super::files::length_of;
use super::views::ConvertedViews;
use super::{ConversionMethod, DATA_BYTES_MAX, LOG_SPACE_BYTES, ModelChange, data_to_convert};
use crate::app_host::delivery::converted_copy::ConvertedCopy;
use crate::app_protocol::delivery::Version;
use crate::daemon::migration::set_aside::write_parts;
use crate::limits::{LOSS_PART_CHARS_MAX, LOSS_PARTS_MAX};
use quorate_cluster::agent::member::model_conversion::Conversion;
use quorate_cluster::replication::state::State;
use quorate_model::base::cluster::models::{DryRunResult, OnLoss};
use quorate_model::base::ids::{Digest, Revision};
use quorate_model::base::memory::growth::{self, NoMemory};
use quorate_model::datastore::edit::Edit;
use quorate_model::document::{SchemaMismatch, write_document};
use quorate_model::yang::schema::Schema;
use smol_str::SmolStr;
use std::sync::Arc;

/// The configuration in the form for other models.
pub(in crate::daemon) struct PreparedConversion {
    source: ConversionSource,
    /// The state with startup as running, if the node has a startup datastore of its own.
    pub(super) started: Option<State>,
    /// `None` if the data fit as they are.
    pub(super) converted: Option<ConvertedViews>,
}

/// Identifies the input of a conversion.
#[derive(PartialEq, Eq)]
struct ConversionSource {
    target: Digest,
    revision: Revision,
    digest: Digest,
    is_unconfirmed: bool,
    /// True if running differs from startup, which replaces it.
    is_unsaved: bool,
}

/// The circumstances of a start with other models.
pub(in crate::daemon) struct StartOptions {
    /// Exists if the start belongs to a switch, which can be taken back.
    pub(in crate::daemon) switch: Option<OnLoss>,
    /// False if the models are not those in the files, for which the converter is made.
    pub(in crate::daemon) has_own_models: bool,
    /// True if the node is not part of a cluster.
    pub(in crate::daemon) is_alone: bool,
    /// The result of the last dry run.
    pub(in crate::daemon) prepared: Option<PreparedConversion>,
}

/// The data with which the agent starts.
pub(in crate::daemon) struct StartData {
    pub(in crate::daemon) conversion: Option<Conversion>,
    pub(in crate::daemon) initial: Option<Edit>,
    /// See `ModelParameters::cannot_convert`.
    pub(in crate::daemon) cannot_convert: bool,
}

impl ModelChange<'_> {
    /// Converts the data without writing anything. Returns `last` if it was made from the same data.
    ///
    /// # Errors
    /// If the data directory cannot be read, or with `NoMemory`.
    pub(in crate::daemon) fn prepared(
        &self,
        state: &State,
        initial: Option<&Edit>,
        last: Option<PreparedConversion>,
    ) -> anyhow::Result<PreparedConversion> {
        let started = self.with_startup(state);
        let is_unsaved = started
            .as_ref()
            .is_some_and(|started| started.running != state.running || state.confirmed.is_some());
        let state = started.as_ref().unwrap_or(state);

        let (data, revision) = data_to_convert(state);
        let source = ConversionSource {
            target: self.schema.schema_id,
            revision: state.revision,
            digest: data.digest(state.models(self.schema)),
            is_unconfirmed: state.confirmed.is_some(),
            is_unsaved,
        };
        if let Some(last) = last.filter(|last| last.source == source) {
            return Ok(PreparedConversion { started, ..last });
        }

        // A backup does not contain the layout.
        let earlier = match data.layout() {
            None => self.earlier_data(&self.first_line(revision, source.digest))?,
            Some(_) => None,
        };
        let stays = earlier.is_none()
            && self.settings.data_converter.is_none()
            && !is_unsaved
            && self.all_fits(state, data)
            && (state.confirmed.is_none() || self.all_fits(state, &state.running));
        let converted =
            (!stays).then(|| self.converted_views(state, earlier, initial)).transpose()?;

        // Some steps report a lack of memory as data that do not fit.
        growth::take(0)?;
        Ok(PreparedConversion { source, started, converted })
    }
}

impl PreparedConversion {
    /// Checks that there is space for the log entry `Schema`, which a member cannot refuse.
    pub(in crate::daemon) fn check_memory(&self, state: &State) -> Result<(), NoMemory> {
        growth::take(match &self.converted {
            // The bytes are in the entry, in its encoding, and on their way to the disk.
            Some(converted) => 3 * converted.bytes,
            None => state.renumbering_bytes(),
        })
    }

    /// Returns whether another run on the same data may give a better result, after a repair of the converter.
    pub(in crate::daemon) fn depends_on_converter(&self) -> bool {
        self.converted.as_ref().is_some_and(|converted| match converted.method {
            ConversionMethod::ProgramFailed(_) => true,
            ConversionMethod::Program => !converted.mismatches.is_empty(),
            ConversionMethod::Restored(_) | ConversionMethod::Fitted => false,
        })
    }

    pub(in crate::daemon) fn result(&self) -> DryRunResult {
        // A change is stored twice, in the log and in the next snapshot. The files are stored once.
        let bytes = self.converted.as_ref().map_or(0, |converted| {
            let parts_bytes = length_of(&|out| write_parts(&converted.mismatches, out));
            converted.bytes + (converted.stored_bytes + parts_bytes) / 2
        });
        let change_bytes = u64::try_from(bytes).unwrap_or(u64::MAX).saturating_add(LOG_SPACE_BYTES);
        DryRunResult { loss: self.loss(), change_bytes }
    }

    /// Returns a member's view for applications with the offered models. `state` is the conversion's input.
    pub(in crate::daemon) fn copy_for(
        &self,
        member: &str,
        state: &State,
        served: &Arc<Schema>,
    ) -> ConvertedCopy {
        let (data, revision) = data_to_convert(state);
        match &self.converted {
            Some(converted) => {
                ConvertedCopy::Converted(Version { revision, tree: converted.running.view(member) })
            }
            None => ConvertedCopy::Unchanged(
                Version { revision, tree: data.view(member) },
                Arc::clone(served),
            ),
        }
    }

    /// Adds running to the parts that are saved to a file, if startup replaces it.
    pub(super) fn set_unsaved_aside(&mut self, state: &State, from: &Arc<Schema>) {
        let Some(converted) = self.converted.as_mut().filter(|_| self.source.is_unsaved) else {
            return;
        };

        let name = state.members.first().map_or("", |member| &member.name);
        let document = write_document(from, &state.running.view(name));
        let reason = "this content of running was not saved to startup";
        converted.mismatches.push(SchemaMismatch {
            path: "/".to_owned(),
            reason: reason.into(),
            logged_reason: reason.into(),
            namespace: SmolStr::default(),
            prefixes: Vec::new(),
            xml: String::from_utf8_lossy(&document).into_owned(),
        });
    }

    /// Describes everything that the conversion loses.
    pub(super) fn loss(&self) -> Option<String> {
        let converted = self.converted.as_ref()?;
        let shortened = |text: String| text.chars().take(LOSS_PART_CHARS_MAX).collect::<String>();

        let mut parts = Vec::new();
        if let ConversionMethod::ProgramFailed(reason) = &converted.method {
            parts.push(shortened(format!("the data-converter has failed: {reason}")));
        }
        for (applies, text) in [
            (self.source.is_unsaved, "running has unsaved changes: copy it to startup"),
            (converted.bytes > DATA_BYTES_MAX, "the configuration is too large for a conversion"),
            (
                converted.merges_views,
                "node-local data would become shared, because the layout does not fit",
            ),
            (
                converted.locks_out,
                "access rules do not fit, so only root would be served, on the local socket",
            ),
        ] {
            if applies {
                parts.push(text.to_owned());
            }
        }

        for mismatch in converted.mismatches.iter().take(LOSS_PARTS_MAX) {
            parts.push(shortened(format!("{}: {}", mismatch.path, mismatch.logged_reason)));
        }
        if converted.mismatches.len() > LOSS_PARTS_MAX {
            parts.push(format!("and {} more", converted.mismatches.len() - LOSS_PARTS_MAX));
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}
