//! Reads, writes and deletes the files that a `<url>` names (RFC 6241, 8.8).

use crate::limits::URL_FILES_MAX;
use crate::policy::incoming::{Admitted, Incoming};
use crate::runtime::files::plain_files::PlainFiles;
use crate::runtime::random;
use crate::service::ClientSession;
use crate::service::authorization::access::Authorized;
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::base::text::encoding::decode_file;
use quorate_model::datastore::edit::Edit;
use quorate_model::document::{DocumentError, Operations, read_text};
use quorate_model::nacm::rights::Rights;
use quorate_model::nacm::write::WriteDenied;
use quorate_model::request::access::{BASE_MODULE, check_operation};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::export_mark::{ExportMarks, PartialMark};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::print::{PrintProgress, Printer};
use quorate_model::yang::schema::Schema;
use quorate_protocols::limits::{MESSAGE_BYTES_MAX, REPLY_CHUNK_BYTES};
use std::io::{self, Write};
use std::sync::Arc;

/// The content for a new file.
pub(super) struct ExportedContent {
    pub(super) printer: Printer,
    /// The mark of the file from which it comes.
    pub(super) partial: Option<PartialMark>,
}

/// An action on a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FileAction {
    Read,
    Write,
    Delete,
}

impl FileAction {
    /// Returns the error that the client gets if this action fails.
    pub(super) fn failed(self, file: &str, error: &io::Error) -> RequestError {
        let tag = match error.kind() {
            // In a write, it is the directory that is missing.
            io::ErrorKind::NotFound if self != Self::Write => ErrorTag::DataMissing,
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => ErrorTag::ResourceDenied,
            io::ErrorKind::FileTooLarge => ErrorTag::TooBig,
            _ => ErrorTag::OperationFailed,
        };
        let verb = match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Delete => "delete",
        };

        let message = format!("cannot {verb} the file {file}: {error}");
        RequestError::new(ErrorType::Application, tag, message)
    }
}

impl ClientSession {
    /// Reads the configuration in a file.
    pub(super) async fn import(
        &self,
        file: String,
        operations: Operations,
    ) -> Result<Admitted<Edit>, RequestError> {
        let files = self.files()?;
        let schema = Arc::clone(self.schema());
        let sees_all =
            self.current_rights().await.is_none_or(|rights| rights.may_read_everything());

        let read = move || {
            let bytes = files
                .read(&file, MESSAGE_BYTES_MAX)
                .map_err(|error| FileAction::Read.failed(&file, &error))?;
            let text =
                decode_file(&bytes).map_err(|error| invalid_file(&file, &error.to_string()))?;

            // A transfer that has failed must not delete everything.
            if text.trim().is_empty() {
                return Err(invalid_file(&file, "the file is empty"));
            }

            match read_text(&text, &schema, operations) {
                Ok(edit) => Ok(Incoming::new(edit, ExportMarks::from_text(&text))),
                Err(error) if sees_all => Err(invalid_file(&file, &error.to_string())),
                Err(error) => Err(invalid_file(&file, &without_reason(&error))),
            }
        };

        self.admit(self.work(read).await?, None)
    }

    /// Creates or replaces a file.
    pub(super) async fn export(
        &self,
        access: &Authorized,
        file: String,
        content: ExportedContent,
    ) -> Result<(), RequestError> {
        let files = self.files()?;
        let schema = Arc::clone(self.schema());
        let rights = access.rights().cloned();
        let member = self.exporting_member();
        let own_mark = access.is_partial().then(|| self.own_partial_mark());
        let marks = ExportMarks { member, partial: content.partial.or(own_mark) }.in_xml();

        let write = move || {
            check_export(&files, &file, &schema, rights.as_deref())?;

            let failed = |error| FileAction::Write.failed(&file, &error);
            let number = random::number().map_err(|error| failed(io::Error::other(error)))?;
            let temporary = format!(".{number:016x}.tmp");
            let written = files.replace([&file, &temporary], |out| {
                marks.iter().try_for_each(|mark| writeln!(out, "{mark}"))?;
                write_config(content.printer, out)
            });
            written.map_err(failed)
        };

        self.work(write).await.map_err(|error| self.log_if_denied(access, error))
    }

    /// Deletes a file.
    pub(super) async fn delete_file(&self, file: String) -> Result<(), RequestError> {
        let files = self.files()?;
        let delete =
            move || files.remove(&file).map_err(|error| FileAction::Delete.failed(&file, &error));
        self.work(delete).await
    }

    fn files(&self) -> Result<Arc<PlainFiles>, RequestError> {
        match &self.service.files {
            Some(files) => Ok(Arc::clone(files)),
            None => Err(RequestError::not_supported("this agent has no files for <url>")),
        }
    }
}

/// Checks that the user may write a file, and that there are not too many. This blocks.
fn check_export(
    files: &PlainFiles,
    file: &str,
    schema: &Schema,
    rights: Option<&Rights>,
) -> Result<(), RequestError> {
    let is_new = !files.has(file);

    if let Some(rights) = rights {
        // Somebody else may load the file later, so a reader writes none.
        if rights.are_read_only() {
            return Err(WriteDenied { path: InstancePath::default() }.into());
        }
        // Replacing a file deletes its content.
        if !is_new {
            check_operation(schema, rights, BASE_MODULE, "delete-config")?;
        }
    }

    if is_new {
        let count = files.count().map_err(|error| FileAction::Write.failed(file, &error))?;
        if count >= URL_FILES_MAX {
            let message = format!(
                "there are {URL_FILES_MAX} files already: remove some with <delete-config>"
            );
            return Err(RequestError::new(
                ErrorType::Application,
                ErrorTag::ResourceDenied,
                message,
            ));
        }
    }
    Ok(())
}

fn invalid_file(file: &str, why: &str) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::InvalidValue, format!("{file}: {why}"))
}

/// Returns only the line of an error in a file, because the reason can quote any of its data.
fn without_reason(error: &DocumentError) -> String {
    let text = error.to_string();
    let (line, _) = text.split_once(':').unwrap_or_default();
    format!("{line}: this is not valid. Only a user who may read all data gets the reason")
}

/// Writes a `<config>` element.
pub(super) fn write_config(mut printer: Printer, out: &mut dyn Write) -> io::Result<()> {
    let mut chunk = format!("<config xmlns=\"{BASE_NAMESPACE}\">").into_bytes();
    while printer.fill(&mut chunk, REPLY_CHUNK_BYTES) == PrintProgress::More {
        out.write_all(&chunk)?;
        chunk.clear();
    }

    out.write_all(&chunk)?;
    out.write_all(b"</config>\n")
}
