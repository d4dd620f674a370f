//! The commands that print something. They read under the same access rules as NETCONF.

use super::{ShellResult, ShellSession};
use crate::agent::event::SessionEvent;
use crate::base::limits::SHELL_PREVIEW_STEPS_MAX;
use crate::base::steps::Steps;
use crate::management::access::BASE_MODULE;
use crate::management::changes::changes;
use crate::management::filter::xpath::by_module_names;
use crate::management::input::decoded::Invocation;
use crate::management::read::{Consistency, Read, ReadOutput};
use crate::management::request::{Datastore, RevisionName, ViewScope};
use crate::management::view::View;
use crate::nacm::rights::Rights;
use crate::shell::ShellFault;
use crate::shell::changes::change_lines;
use crate::shell::command::OutputSource;
use crate::shell::pipes::DataFormat;
use crate::shell::reports::schema_lines;
use crate::shell::request::{operation_of, output_lines};
use crate::shell::show::{Lines, data_lines};
use crate::yang::path_text;
use crate::yang::tree::{Container, Tree};
use crate::yang::validate::preview;
use crate::yang::xpath::RetrievalMode;
use std::sync::Arc;

impl ShellSession<'_> {
    pub(super) async fn lines(
        &mut self,
        printed: OutputSource,
        format: DataFormat,
    ) -> ShellResult<Lines> {
        let schema = self.schema;
        Ok(match printed {
            OutputSource::Running(path) => {
                let read = Read::GetConfig {
                    source: Datastore::Running,
                    filter: None,
                    mode: RetrievalMode::Explicit,
                };
                data_lines(schema, &self.read(read).await?, &path, format)
            }
            OutputSource::Candidate(path) => {
                data_lines(schema, &self.shown_configuration().await?.root, &path, format)
            }
            OutputSource::State(path) => data_lines(
                schema,
                &self.state(&path_text::print(schema, &path)).await?,
                &path,
                format,
            ),
            OutputSource::Schema(node) => schema_lines(schema, node),
            OutputSource::Report(report) => {
                Box::new(report.lines(schema, &self.state(report.path()).await?).into_iter())
            }
            OutputSource::Changes(revision) => self.compare(revision, format).await?,
            OutputSource::Revision(revision) => change_lines(
                schema,
                self.sessions.changes_of(&mut self.access, revision).await?,
                format,
            ),
            OutputSource::Request(path, input) => {
                self.operate(operation_of(&self.sessions.server, &path, input)?).await?
            }
        })
    }

    async fn read(&mut self, read: Read) -> ShellResult<Container> {
        let (answered, _) = self.sessions.read_as(self.access.client(), read, None).await?;
        for path in answered.incomplete {
            self.complain(format!("warning: no application has provided the state at {path}"));
        }
        Ok(match answered.output {
            ReadOutput::Tree(tree, _) | ReadOutput::Data(tree, ..) => tree.root,
            ReadOutput::Schema(_) => Container::default(),
        })
    }

    /// Returns the configuration and the state at a path. An empty one means everything.
    async fn state(&mut self, path: &str) -> ShellResult<Container> {
        let filter = (!path.is_empty())
            .then(|| by_module_names(self.schema, path))
            .transpose()
            .map_err(ShellFault::new)?;
        self.read(Read::Get { filter, mode: RetrievalMode::Explicit }).await
    }

    /// Checks an operation with the newest rules. Returns the newest state, and the rights under them.
    pub(super) async fn begin(
        &mut self,
        operation: &'static str,
    ) -> ShellResult<(Arc<View>, Option<Arc<Rights>>)> {
        let view = self.sessions.newest(Some(Consistency::Leased)).await?;
        let rights = self.access.begin(&view, BASE_MODULE, operation).await;
        let rights = self.noted(rights)?;
        self.configuring
            .as_mut()
            .map(|configuring| configuring.follow(self.schema, &view))
            .transpose()?;
        Ok((view, rights))
    }

    /// Returns the part of a configuration that the user may read.
    pub(super) async fn readable(
        &mut self,
        view: &View,
        rights: Option<&Arc<Rights>>,
        tree: Tree,
    ) -> ShellResult<Tree> {
        let Some(rights) = rights.cloned() else { return Ok(tree) };
        let view = View { candidate: Some(tree), ..view.clone() };
        let shown = self.access.readable(&view, rights, Datastore::Candidate).await?;
        Ok(shown.candidate.clone().unwrap_or_default())
    }

    /// Returns what the user may read of the candidate, or of running outside the configuration mode.
    pub(super) async fn shown_configuration(&mut self) -> ShellResult<Tree> {
        let (view, rights) = self.begin("get-config").await?;
        let tree = self.configuring.as_ref().map_or(&view.running, |it| it.candidate.tree());
        self.readable(&view, rights.as_ref(), tree.clone()).await
    }

    async fn compare(&mut self, revision: Option<u64>, format: DataFormat) -> ShellResult<Lines> {
        let earlier = match revision {
            Some(number) => {
                Some(self.sessions.earlier(&mut self.access, RevisionName::Number(number)).await?.1)
            }
            None => None,
        };
        let (view, rights) = self.begin("get-config").await?;
        let (candidate, schema) = (self.configuring()?.candidate.clone(), Arc::clone(self.schema));
        let base = self.readable(&view, rights.as_ref(), candidate.base().clone()).await?;
        let new = self.readable(&view, rights.as_ref(), candidate.tree().clone()).await?;
        let old = match earlier {
            Some(earlier) => self.readable(&view, rights.as_ref(), earlier).await?,
            None => base.clone(),
        };
        let compare = move || {
            // A `when` sees only readable data here, so that its result reveals no other data.
            let is_decided = |node| rights.as_ref().is_none_or(|it| it.reads_whens_of(node));
            let is_stated = |path: &_| Ok(candidate.stated().has(path));
            let steps = Steps::only(SHELL_PREVIEW_STEPS_MAX);
            let new =
                preview(&schema, [&base, &new], &is_stated, &is_decided, &steps).unwrap_or(new);
            change_lines(&schema, changes(&schema, &old, &new), format)
        };
        Ok(self.sessions.work(self.access.client(), compare).await)
    }

    async fn operate(&mut self, operation: Invocation) -> ShellResult<Lines> {
        let output = match operation {
            Invocation::Call(call) => {
                self.console.flush().await?;
                let called = Box::pin(self.sessions.call_as(
                    self.access.client(),
                    Some(self.key.id.0),
                    call,
                ));
                return tokio::select! {
                    output = called => Ok(output_lines(self.schema, &output?)),
                    cancelled = self.console.cancelled() => {
                        cancelled?;
                        Err(ShellFault::new("cancelled: the operation may have taken effect").into())
                    }
                };
            }
            Invocation::Cluster(request) => {
                let begun = self.access.begin_cluster(&request).await;
                let (rights, fresh) = self.noted(begun)?;
                let (session, message_id, scope) = (self.key, String::new(), ViewScope::default());
                self.ask(
                    SessionEvent::Cluster {
                        session,
                        message_id,
                        request,
                        transaction: None,
                        scope,
                        fresh,
                    },
                    rights,
                )
                .await?
            }
            Invocation::Request(request) => self.request(request).await?,
        };
        Ok(Box::new(output.into_iter().map(|(name, value)| format!("{name} {value};"))))
    }
}
