//! Saves the data from before a conversion, and the parts that do not fit.

use super::files::{digest_of, length_of, write, write_long};
use super::views::ConvertedViews;
use super::{
    ConversionMethod, DATA_BYTES_MAX, LOG_SPACE_BYTES, ModelChange, PREVIOUS_FILES,
    PREVIOUS_PREFIX, data_to_convert,
};
use crate::daemon::file_series::{FileSeries, backup_head};
use crate::daemon::migration::set_aside::{
    SET_ASIDE, first_line_for, set_aside_file, short, write_parts,
};
use quorate_cluster::replication::state::State;
use quorate_cluster::storage::Reserve;
use quorate_model::base::ids::Revision;
use std::io::Write;

impl ModelChange<'_> {
    /// Saves everything that the conversion leaves out. Returns the comment for the history.
    pub(super) fn save(&self, state: &State, converted: &ConvertedViews) -> anyhow::Result<String> {
        let ConvertedViews { running, mismatches, method, stored, stored_bytes, bytes, .. } =
            converted;
        let (disk, from, (source, _)) =
            (&**self.disk, state.shared_models(self.schema), data_to_convert(state));
        anyhow::ensure!(
            *bytes <= DATA_BYTES_MAX,
            "the configuration of all members has {bytes} bytes, but the limit for a conversion is {DATA_BYTES_MAX}: \
             start with the modules that were used last, and delete some data"
        );
        let for_log = u64::try_from(*bytes)?.saturating_add(LOG_SPACE_BYTES);
        let missing = for_log.saturating_sub(disk.free_bytes()?);
        anyhow::ensure!(
            Reserve::ensure_space(disk, for_log)?,
            "disk full: there is no space for the configuration under these YANG modules. Free {} \
             KiB and start again, or start with the modules that were used last",
            (missing >> 10).saturating_add(1)
        );
        let revision = state.revision;
        let left = running.digest(self.schema);
        let previous = format!("{PREVIOUS_PREFIX}{revision}-{}.xml", short(state.schema_id));
        let next = Revision(revision.0.saturating_add(1));
        let head =
            backup_head(&self.first_line(next, left), digest_of(&|out| stored.write_to(out)));
        let text = |out: &mut dyn Write| stored.write_after(&head, out);
        // If earlier data are restored, the current data are only a converted form of them, perhaps
        // without some parts. Do not save the current data: if they were restored later, nobody
        // would notice that parts are missing.
        let has_previous = matches!(method, ConversionMethod::Restored(_))
            || write_long(disk, &previous, &text, PREVIOUS_FILES, for_log)?;
        // Nobody knows what a program leaves out.
        anyhow::ensure!(
            has_previous || !matches!(method, ConversionMethod::Program),
            "disk full: there is no space to save the configuration from before the conversion. \
             Free {} KiB and start again, or start with the modules that were used last",
            ((head.len() + stored_bytes) >> 10).saturating_add(1)
        );
        let mut comment = history_comment(state, method);
        if let Some(first) = mismatches.first() {
            let (parts, file) = (mismatches.len(), set_aside_file(revision.0));
            let (path, reason) = (&first.path, first.logged_reason.as_str());
            let head = first_line_for(source, &from);
            let text = |out: &mut dyn Write| {
                out.write_all(head.as_bytes())?;
                write_parts(mismatches, out)
            };
            // Each may be the only copy of committed data, and has an alarm until it is deleted.
            let kept = FileSeries { prefix: SET_ASIDE, max: usize::MAX };
            let is_saved = write_long(disk, &file, &text, kept, for_log)?;
            if !is_saved && has_previous {
                // The status names this file, and there is always space for a few bytes.
                let text = format!("{head}<!-- disk full: the parts are only in {previous} -->\n");
                write(disk, &file, text.as_bytes(), kept, 0)?;
            }
            let file = if is_saved { file } else { previous };
            anyhow::ensure!(
                has_previous || is_saved,
                "disk full: {parts} parts of the stored configuration do not fit the YANG modules, \
                 and there is no space to save them. Free {} KiB and start again, or start with \
                 the modules that were used last. The first part is {path}: {reason}",
                (length_of(&text) >> 10).saturating_add(1)
            );
            tracing::error!(
                file,
                parts,
                path,
                reason,
                "parts of the stored configuration do not fit the models, and were saved to a file"
            );
            comment.push_str(&format!("; {parts} parts that do not fit are in {file}"));
        }
        Ok(comment)
    }
}

fn history_comment(state: &State, method: &ConversionMethod) -> String {
    let mut comment = format!("models changed: {method}");
    if matches!(method, ConversionMethod::ProgramFailed(_)) {
        comment.push_str(", without the data-converter, which failed");
    }
    if state.confirmed.is_some() {
        comment.push_str(", without the commit that was not confirmed yet");
    }
    comment
}
