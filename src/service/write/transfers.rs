//! Requests that name startup, a file (RFC 6241, 8.7 and 8.8) or a private candidate as their source. The agent has
//! none of these, so the session reads and writes them.

use crate::base::BASE_NAMESPACE;
use crate::base::ids::Revision;
use crate::base::limits::{MESSAGE_BYTES_MAX, REPLY_CHUNK_BYTES, URL_FILES_MAX};
use crate::base::text::decode;
use crate::datastore::apply::tree_of;
use crate::datastore::candidate::Candidate;
use crate::datastore::edit::{DefaultOperation, Edit};
use crate::document::{DocumentError, Operations, read_text};
use crate::management::access::{BASE_MODULE, check_operation, conceal};
use crate::management::editing::edited;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::export_mark::{marked_member, xml_mark};
use crate::management::read::{Read, ReadOutput};
use crate::management::request::{ConfigSource, Datastore, Request, UrlRequest};
use crate::nacm::write::WriteDenied;
use crate::runtime::plain_files::PlainFiles;
use crate::runtime::random;
use crate::service::ClientSession;
use crate::service::access::Authorized;
use crate::service::read::reads::ReadOptions;
use crate::service::write::commit::Save;
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use crate::service::write::startup::Startup;
use crate::yang::path::InstancePath;
use crate::yang::print::{PrintProgress, Printer};
use crate::yang::tree::Tree;
use crate::yang::xpath::RetrievalMode;
use std::io::{self, Write};
use std::sync::Arc;

impl ClientSession {
    /// Returns whether `transfer` has something to do. `private` is the private candidate, if there is one.
    pub(in crate::service) fn needs_transfer(
        &self,
        request: &Request,
        private: Option<&Tree>,
    ) -> bool {
        let source = request.source();
        names_file(request)
            || private.is_some() && source == Some(&ConfigSource::Datastore(Datastore::Candidate))
            || !matches!(self.service.startup, Startup::Absent) && request.names(Datastore::Startup)
    }

    /// Carries out a request for which `needs_transfer` is true.
    pub(in crate::service) async fn request_with_transfer(
        &self,
        access: Authorized,
        request: Request,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let has_file = names_file(&request);
        let result = match Box::pin(self.transfer(&access, request, None)).await {
            Ok(Some(request)) => Box::pin(self.ask_agent(access, request, options)).await,
            Ok(None) => Ok(Accepted::default()),
            Err(refusal) => Err(refusal),
        };
        if has_file { self.conceal_file(result).await } else { result }
    }

    /// Removes hidden data from the errors of a request with a file. Other errors may repeat what the
    /// request says, but somebody else may have written the file.
    pub(in crate::service) async fn conceal_file(
        &self,
        mut result: Result<Accepted, NotAccepted>,
    ) -> Result<Accepted, NotAccepted> {
        if let Err(NotAccepted::Errors(errors)) = &mut result
            && let Some(rights) = self.current_rights().await
        {
            for error in errors {
                if error.tag != ErrorTag::AccessDenied {
                    conceal(error, &rights);
                } else if error.error_type == ErrorType::Application
                    && let Some(mut path) = error.path.take()
                {
                    path.0.truncate(rights.readable_steps(&path));
                    error.path = Some(path).filter(|path| !path.0.is_empty());
                }
            }
        }
        result
    }

    /// Returns the request with its source in it, or `None` if it has been carried out here.
    pub(in crate::service) async fn transfer(
        &self,
        access: &Authorized,
        request: Request,
        private: Option<&Tree>,
    ) -> Result<Option<Request>, NotAccepted> {
        let is_mirror = matches!(self.service.startup, Startup::Mirror);
        if self.saves_running(&request, private).await? {
            return Ok(self.save(None).await.map(|()| None)?);
        }
        match request {
            Request::Url(UrlRequest::Edit { file, target, test_option, default_operation }) => {
                let edit = self.import(file, Operations::Allowed(default_operation)).await?;
                return Ok(Some(Request::EditConfig { target, test_option, edit }));
            }
            Request::Url(UrlRequest::Export { file, source, mode }) => {
                let printer = self.printer_of(source, mode, private).await?;
                self.export(access, file, printer).await?;
            }
            Request::Url(UrlRequest::Delete { file }) => {
                let files = self.files()?;
                self.work(move || {
                    files.remove(&file).map_err(|error| failed("delete", &file, &error))
                })
                .await?;
            }
            Request::CopyConfig { target: Datastore::Startup, .. }
            | Request::DeleteConfig { .. }
                if is_mirror =>
            {
                return Err(RequestError::not_supported(
                    "startup always equals running on this device: change running",
                )
                .into());
            }
            Request::CopyConfig {
                source: ConfigSource::Datastore(Datastore::Startup),
                target: Datastore::Running,
            } if is_mirror => {}
            Request::CopyConfig { source, target: Datastore::Startup } => {
                let tree =
                    self.next_startup(access, self.brought(access, source, private).await?).await?;
                self.save(Some(tree)).await?;
            }
            Request::DeleteConfig { .. } => self.save(Some(Tree::empty(self.seed()))).await?,
            Request::CopyConfig { source, target } => {
                return Ok(Some(Request::CopyConfig {
                    source: self.brought(access, source, private).await?,
                    target,
                }));
            }
            Request::Validate { source } => {
                return Ok(Some(Request::Validate {
                    source: self.brought(access, source, private).await?,
                }));
            }
            other => return Ok(Some(other)),
        }
        Ok(None)
    }

    /// Returns whether the request copies running to startup, which needs no rights on data (RFC 8341, 3.2.6).
    /// Ansible copies the candidate after its commit, so a candidate without changes counts too.
    async fn saves_running(
        &self,
        request: &Request,
        private: Option<&Tree>,
    ) -> Result<bool, RequestError> {
        let Request::CopyConfig {
            source: ConfigSource::Datastore(source),
            target: Datastore::Startup,
        } = request
        else {
            return Ok(false);
        };
        let view = self.service.leased().await?;
        Ok(*source == Datastore::Running
            || private
                .or(view.datastore(*source))
                .is_some_and(|it| it.root.known_equal(&view.running.root)))
    }

    /// Returns a source that the agent knows.
    async fn brought(
        &self,
        access: &Authorized,
        source: ConfigSource,
        private: Option<&Tree>,
    ) -> Result<ConfigSource, RequestError> {
        match (source, &self.service.startup) {
            (ConfigSource::Url(file), _) => {
                self.import(file, Operations::Forbidden).await.map(ConfigSource::Inline)
            }
            (ConfigSource::Datastore(Datastore::Startup), Startup::Mirror) => {
                Ok(ConfigSource::Datastore(Datastore::Running))
            }
            (ConfigSource::Datastore(store), _)
                if store == Datastore::Startup
                    || store == Datastore::Candidate && private.is_some() =>
            {
                self.as_edit(access, store, private).await.map(ConfigSource::Inline)
            }
            (other, _) => Ok(other),
        }
    }

    /// Returns the edit that replaces everything by the part of a datastore that the user may read.
    async fn as_edit(
        &self,
        access: &Authorized,
        store: Datastore,
        private: Option<&Tree>,
    ) -> Result<Edit, RequestError> {
        let view = self.completed(self.service.leased().await?, store, private.cloned()).await?;
        let tree = self
            .readable(access, store, view.datastore(store).cloned().unwrap_or_default())
            .await?;
        let schema = Arc::clone(self.schema());
        Ok(self.work(move || Edit::of_data(&schema, &tree.root, DefaultOperation::Replace)).await)
    }

    /// Returns the content for startup, if the user may make this change and the next start can use it.
    async fn next_startup(
        &self,
        access: &Authorized,
        source: ConfigSource,
    ) -> Result<Tree, NotAccepted> {
        let edit = match source {
            ConfigSource::Inline(edit) => self.hashed(edit).await?,
            _ => self.as_edit(access, Datastore::Candidate, None).await?,
        };
        let before = self.startup(&self.service.agent.view()).await?.unwrap_or_default();
        let (before, rights, validated) =
            (Candidate::new(Revision(0), &before), access.rights().cloned(), edit.clone());
        let after = self.compute(move |service, steps| {
            edited(
                |it| it.edit(&service.server.schema, &edit),
                &before,
                &edit,
                rights.as_deref(),
                steps,
            )
        });
        let after = after.await.map_err(|mut error| {
            access.rights().into_iter().for_each(|rights| conceal(&mut error, rights));
            self.noted(access, error)
        })?;
        self.ask_agent(
            access.clone(),
            Request::Validate { source: ConfigSource::Inline(validated) },
            RequestOptions::new(Save::No),
        )
        .await?;
        Ok(after.tree().clone())
    }

    fn files(&self) -> Result<Arc<PlainFiles>, RequestError> {
        self.service
            .files
            .clone()
            .ok_or_else(|| RequestError::not_supported("this agent has no files for <url>"))
    }

    async fn import(&self, file: String, operations: Operations) -> Result<Edit, RequestError> {
        let (files, schema) = (self.files()?, Arc::clone(self.schema()));
        let sees_all =
            self.current_rights().await.is_none_or(|rights| rights.may_read_everything());
        let read = move || {
            let bytes = files
                .read(&file, MESSAGE_BYTES_MAX)
                .map_err(|error| failed("read", &file, &error))?;
            let invalid = |why: String| {
                RequestError::new(
                    ErrorType::Application,
                    ErrorTag::InvalidValue,
                    format!("{file}: {why}"),
                )
            };
            let text = decode(&bytes).map_err(|error| invalid(error.to_string()))?;
            // A transfer that has failed must not delete everything.
            if text.trim().is_empty() {
                return Err(invalid("the file is empty".to_owned()));
            }
            match read_text(&text, &schema, operations) {
                Ok(edit) => Ok((edit, marked_member(&text))),
                Err(error) if sees_all => Err(invalid(error.to_string())),
                Err(error) => Err(invalid(without_reason(&error))),
            }
        };

        let (edit, member) = self.work(read).await?;
        self.check_import(member.as_deref())?;
        Ok(edit)
    }

    /// Returns the printer for the content of a new file.
    async fn printer_of(
        &self,
        source: ConfigSource,
        mode: RetrievalMode,
        private: Option<&Tree>,
    ) -> Result<Printer, RequestError> {
        let (schema, seed) = (Arc::clone(self.schema()), self.seed());
        let edit = match source {
            ConfigSource::Inline(edit) => edit,
            ConfigSource::Url(file) => self.import(file, Operations::Forbidden).await?,
            ConfigSource::Datastore(source) => {
                let options = ReadOptions { private: private.cloned(), ..ReadOptions::default() };
                return match self
                    .read(Read::GetConfig { source, filter: None, mode }, options)
                    .await?
                    .output
                {
                    ReadOutput::Tree(tree, late) => Ok(Printer::new(schema, &tree).adding(late)),
                    ReadOutput::Data(..) | ReadOutput::Schema(_) => {
                        unreachable!("this read returns a tree")
                    }
                };
            }
        };
        let edit = self.hashed_unchecked(edit).await?;
        self.work(move || Ok(Printer::new(Arc::clone(&schema), &tree_of(&schema, seed, &edit)?)))
            .await
    }

    /// Writes a file. Somebody else may load it later, so a reader writes none, and to replace one is to delete it.
    async fn export(
        &self,
        access: &Authorized,
        file: String,
        printer: Printer,
    ) -> Result<(), RequestError> {
        let (files, schema, rights) =
            (self.files()?, Arc::clone(self.schema()), access.rights().cloned());
        let mark = self.exporting_member().map(|member| xml_mark(&member) + "\n");
        let write = move || {
            let (is_new, cannot) = (!files.has(&file), |error| failed("write", &file, &error));
            match rights {
                Some(rights) if rights.are_read_only() => {
                    return Err(WriteDenied { path: InstancePath::default() }.into());
                }
                Some(rights) if !is_new => {
                    check_operation(&schema, &rights, BASE_MODULE, "delete-config")?
                }
                Some(_) | None => {}
            }
            if is_new && files.count().map_err(cannot)? >= URL_FILES_MAX {
                let message = format!(
                    "there are {URL_FILES_MAX} files already: remove some with <delete-config>"
                );
                return Err(RequestError::new(
                    ErrorType::Application,
                    ErrorTag::ResourceDenied,
                    message,
                ));
            }
            let temporary = format!(
                ".{:016x}.tmp",
                random::number().map_err(|error| cannot(io::Error::other(error)))?
            );
            let written = files.replace([&file, &temporary], |out| {
                out.write_all(mark.unwrap_or_default().as_bytes())?;
                write_config(printer, out)
            });
            written.map_err(cannot)
        };
        self.work(write).await.map_err(|error| self.noted(access, error))
    }
}

/// Returns whether a request has a `<url>`.
pub(in crate::service) fn names_file(request: &Request) -> bool {
    matches!((request, request.source()), (Request::Url(_), _) | (_, Some(ConfigSource::Url(_))))
}

/// Returns only the line of an error in a file, because the reason can quote any of its data.
fn without_reason(error: &DocumentError) -> String {
    let text = error.to_string();
    let (line, _) = text.split_once(':').unwrap_or_default();
    format!("{line}: this is not valid. Only a user who may read all data gets the reason")
}

/// Writes a `<config>` element.
pub(in crate::service) fn write_config(
    mut printer: Printer,
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut piece = format!("<config xmlns=\"{BASE_NAMESPACE}\">").into_bytes();
    while printer.fill(&mut piece, REPLY_CHUNK_BYTES) == PrintProgress::More {
        out.write_all(&piece)?;
        piece.clear();
    }
    out.write_all(&piece)?;
    out.write_all(b"</config>\n")
}

/// Returns the error for an operation on a file.
pub(in crate::service) fn failed(verb: &str, file: &str, error: &io::Error) -> RequestError {
    let tag = match error.kind() {
        io::ErrorKind::NotFound if verb != "write" => ErrorTag::DataMissing,
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => ErrorTag::ResourceDenied,
        io::ErrorKind::FileTooLarge => ErrorTag::TooBig,
        _ => ErrorTag::OperationFailed,
    };
    RequestError::new(
        ErrorType::Application,
        tag,
        format!("cannot {verb} the file {file}: {error}"),
    )
}
