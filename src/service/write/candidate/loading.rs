//! Loads the text of a configuration, for the command line and the web page.

use super::PrivateCandidate;
use crate::policy::incoming::{Admitted, Destination, Incoming};
use quorate_model::base::text::TextError;
use quorate_model::document::confd;
use quorate_model::request::edit::editing::edit_of;
use quorate_model::request::error::RequestError;
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::yang::path::InstancePath;
use quorate_protocols::shell::ShellError;
use quorate_protocols::shell::grammar::command::{LoadMode, LoadedPart};
use quorate_protocols::shell::grammar::load::{self, Loaded};
use std::borrow::Cow;
use std::sync::Arc;

/// A text, and what to do with it.
pub(crate) struct LoadedText {
    pub(crate) bytes: Vec<u8>,
    /// A file can declare its encoding, but must not be decoded twice.
    pub(crate) decode: fn(&[u8]) -> Result<Cow<'_, str>, TextError>,
    /// The path at which commands and braces begin.
    pub(crate) level: InstancePath,
    pub(crate) mode: LoadMode,
    pub(crate) part: LoadedPart,
}

/// The reason why nothing was loaded.
pub(crate) enum LoadError {
    Text(ShellError),
    Refused(RequestError),
}

impl From<RequestError> for LoadError {
    fn from(error: RequestError) -> Self {
        Self::Refused(error)
    }
}

impl PrivateCandidate<'_> {
    /// Changes the candidate by a text in any format. Returns warnings about what is left out.
    pub(crate) async fn load(&mut self, text: LoadedText) -> Result<Vec<String>, LoadError> {
        let LoadedText { bytes, decode, level, mode, part } = text;
        let schema = Arc::clone(self.session.schema());
        let similar = Box::pin(self.session.data_like_text(bytes.len())).await;
        let parse = move || {
            let text = decode(&bytes).map_err(|error| ShellError::new(error.to_string()))?;
            let (text, warnings) = confd::adapted(&text, &schema);
            let loaded = load::parse(&schema, &similar, &level, mode, &text)?;
            Ok((Incoming::new(loaded, ExportMarks::from_text(&text)), warnings))
        };
        let (incoming, warnings) = self.session.work(parse).await.map_err(LoadError::Text)?;

        let Admitted { content: loaded, partial } = match part {
            LoadedPart::All => self.admit(incoming)?,
            // Earlier changes of node-local data would be dropped with those of the text.
            LoadedPart::Shared if self.has_changes() => {
                let message = "there are changes: commit or discard them first";
                return Err(LoadError::Text(ShellError::new(message)));
            }
            LoadedPart::Shared | LoadedPart::Nothing => incoming.admit(Destination::Any)?,
        };

        match loaded {
            Loaded::Sequence(edits) if mode == LoadMode::Replace => {
                let schema = Arc::clone(self.session.schema());
                self.begin("edit-config").await?;
                let existing = self.candidate.tree().clone();

                let content = self.session.work(move || edit_of(&schema, &existing, edits)).await?;
                self.edit_admitted(Admitted { content, partial }).await?;
            }
            Loaded::Sequence(edits) => self.change(edits).await?,
            Loaded::Edit(content) if part == LoadedPart::Nothing => {
                self.check_deletions(Admitted { content, partial }).await?;
                return Ok(Vec::new());
            }
            Loaded::Edit(content) if mode == LoadMode::Override => {
                self.replace_admitted(Admitted { content, partial }).await?;
            }
            Loaded::Edit(content) => self.edit_admitted(Admitted { content, partial }).await?,
        }

        if part == LoadedPart::Shared {
            let narrowed = self.keep_only_shared().await;
            narrowed.inspect_err(|_| self.discard())?;
        }
        Ok(warnings)
    }
}
