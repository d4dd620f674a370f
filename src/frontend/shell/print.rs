//! The commands that print something. They read under the same access rules as NETCONF.

use super::{ShellResult, ShellSession};
use crate::management::filter::xpath::by_module_names;
use crate::management::input::decoded::Invocation;
use crate::management::read::{Read, ReadOutput};
use crate::management::request::Datastore;
use crate::service::read::reads::ReadOptions;
use crate::service::write::commit::Save;
use crate::service::write::requests::{Accepted, RequestOptions};
use crate::shell::ShellFault;
use crate::shell::changes::change_lines;
use crate::shell::command::OutputSource;
use crate::shell::pipes::DataFormat;
use crate::shell::reports::schema_lines;
use crate::shell::request::{call_of, output_lines};
use crate::shell::show::{Lines, data_lines, with_export_mark};
use crate::yang::path_text;
use crate::yang::tree::Container;
use crate::yang::xpath::RetrievalMode;

fn whole_running() -> Read {
    Read::GetConfig { source: Datastore::Running, filter: None, mode: RetrievalMode::Explicit }
}

fn content_of(output: ReadOutput) -> Container {
    match output {
        ReadOutput::Tree(tree, _) | ReadOutput::Data(tree, ..) => tree.root,
        ReadOutput::Schema(_) => Container::default(),
    }
}

const STALE_WARNING: &str = "warning: stale data: this node may lack the newest changes";

impl ShellSession<'_> {
    pub(super) async fn lines(
        &mut self,
        printed: OutputSource,
        format: DataFormat,
    ) -> ShellResult<Lines> {
        let schema = self.schema;
        Ok(match printed {
            OutputSource::Running(path) => {
                let running = self.read(whole_running()).await?;
                let lines = data_lines(schema, &running, &path, format);
                let is_export = path.0.is_empty() && !running.is_empty();
                match self.session.exporting_member().filter(|_| is_export) {
                    Some(member) => with_export_mark(lines, &member, format),
                    None => lines,
                }
            }
            OutputSource::Candidate(path) => {
                data_lines(schema, &self.shown_configuration().await?, &path, format)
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
            OutputSource::Changes(revision) => {
                change_lines(schema, self.candidate()?.compare(revision).await?, format)
            }
            OutputSource::Revision(revision) => self.revision_lines(revision, format).await?,
            OutputSource::Request(path, input) => {
                self.operate(Invocation::of(
                    self.session.service().server(),
                    call_of(schema, &path, input)?,
                )?)
                .await?
            }
        })
    }

    async fn revision_lines(&mut self, revision: u64, format: DataFormat) -> ShellResult<Lines> {
        let changes = Box::pin(self.session.changes_of(revision));
        let (parts, is_stale) = self.session.watch_staleness(changes).await;
        if is_stale {
            self.complain(STALE_WARNING.to_owned());
        }

        let mut blocks: Vec<Lines> = Vec::new();
        for part in parts? {
            let mut lines = change_lines(self.schema, part.changes, format);
            if let Some(member) = part.member {
                blocks.push(Box::new(std::iter::once(format!("# node-local data of {member}"))));
                // If the commands are pasted, they must not change the data of this member.
                if format == DataFormat::Commands && !self.session.is_on_member(&member) {
                    lines = Box::new(lines.map(|line| format!("# {line}")));
                }
            }
            blocks.push(lines);
        }
        Ok(Box::new(blocks.into_iter().flatten()))
    }

    async fn read(&mut self, read: Read) -> ShellResult<Container> {
        let answered = self.session.read(read, ReadOptions::default()).await?;
        if answered.is_stale {
            self.complain(STALE_WARNING.to_owned());
        }
        for path in answered.incomplete {
            self.complain(format!("warning: applications have not provided all state at {path}"));
        }
        Ok(content_of(answered.output))
    }

    /// Returns the configuration and the state at a path. An empty one means everything.
    async fn state(&mut self, path: &str) -> ShellResult<Container> {
        let filter = (!path.is_empty())
            .then(|| by_module_names(self.schema, path))
            .transpose()
            .map_err(ShellFault::new)?;
        self.read(Read::Get { filter, mode: RetrievalMode::Explicit }).await
    }

    /// Returns what the user may read of the candidate, or of running outside the configuration mode.
    pub(super) async fn shown_configuration(&mut self) -> ShellResult<Container> {
        match self.configuring {
            Some(_) => Ok(self.candidate.read().await?.root),
            // A warning would break the line that the user completes.
            None => {
                let answered = self.session.read(whole_running(), ReadOptions::default()).await?;
                Ok(content_of(answered.output))
            }
        }
    }

    async fn operate(&mut self, operation: Invocation) -> ShellResult<Lines> {
        let Accepted { output, .. } = match operation {
            Invocation::Call(call) => {
                self.console.flush().await?;
                let called = Box::pin(self.session.call(call));
                return tokio::select! {
                    output = called => Ok(output_lines(self.schema, &output?)),
                    cancelled = self.console.cancelled() => {
                        cancelled?;
                        Err(ShellFault::new("cancelled: the operation may have taken effect").into())
                    }
                };
            }
            Invocation::Cluster(request) => {
                self.console.flush().await?;
                let result = self.session.cluster(request, RequestOptions::new(Save::Yes)).await;
                self.accepted(result)?
            }
            Invocation::Request(request) => self.request(request).await?,
        };
        Ok(Box::new(output.into_iter().flatten().map(|(name, value)| format!("{name} {value};"))))
    }
}
