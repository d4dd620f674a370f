//! The commands that print something. They read under the same access rules as NETCONF.

use super::{ShellResult, ShellSession};
use crate::service::read::reads::{Answered, ReadOptions};
use crate::service::write::candidate::Extent;
use quorate_model::base::memory::growth::{self, NoMemory};
use quorate_model::request::export_mark::{ExportMarks, PARTIAL};
use quorate_model::request::filter::Filter;
use quorate_model::request::filter::xpath::by_module_names;
use quorate_model::request::operations::{Datastore, ViewScope};
use quorate_model::state::read::{DataSource, Read, ReadOutput};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::path_text;
use quorate_model::yang::tree::{Container, Tree};
use quorate_model::yang::xpath::{Narrowing, Origins, RetrievalMode};
use quorate_protocols::shell::ShellError;
use quorate_protocols::shell::grammar::command::OutputSource;
use quorate_protocols::shell::output::changes::change_lines;
use quorate_protocols::shell::output::pipes::{DataFormat, Pipes};
use quorate_protocols::shell::output::reports::schema_lines;
use quorate_protocols::shell::output::show::{
    Lines, data_lines, filter_for, lacks_entry_named_star, with_export_marks,
};
use quorate_protocols::shell::output::table::{table_bytes, table_lines};
use std::sync::Arc;

fn running_read(filter: Option<Filter>) -> Read {
    Read::GetConfig { source: Datastore::Running, filter, mode: RetrievalMode::Explicit }
}

pub(super) fn tree_of(output: ReadOutput) -> Tree {
    match output {
        ReadOutput::Tree(tree, _) | ReadOutput::Data(tree, ..) => tree,
        ReadOutput::Schema(_) => Tree::default(),
    }
}

pub(super) const STALE_WARNING: &str = "warning: stale data: this node may lack the newest changes";

impl ShellSession<'_> {
    /// Returns the lines of an output, before they are filtered.
    pub(super) async fn lines(
        &mut self,
        printed: OutputSource,
        pipes: &Pipes,
    ) -> ShellResult<Lines> {
        if let Some(table) = self.paged_table(&printed, pipes)? {
            return Box::pin(self.first_lines(table)).await;
        }

        let schema = self.schema;
        let format = pipes.format;
        Ok(match printed {
            OutputSource::Running(path) => self.running_lines(None, path, pipes).await?,
            OutputSource::Candidate(path) => {
                let extent = if path.0.is_empty() { Extent::Full } else { Extent::Part };
                let candidate = self.candidate()?.show(extent).await?;
                // The user may stay in the pager.
                self.candidate.park();
                self.formatted(candidate.root, path, pipes).await?
            }
            OutputSource::State(path) => {
                let state = self.state(&path_text::print(schema, &path)).await?;
                self.formatted(state, path, pipes).await?
            }
            OutputSource::Operational(path) => {
                let read = Read::GetData {
                    source: DataSource::Operational(Origins::Hidden),
                    filter: self.filter(&path_text::print(schema, &path))?,
                    mode: RetrievalMode::Explicit,
                    narrowing: Narrowing::default(),
                };
                let data = self.read(read, ViewScope::default()).await?;
                self.formatted(data, path, pipes).await?
            }
            OutputSource::Alarms => Box::pin(self.alarms()).await?,
            OutputSource::Log => Box::new(self.session.recent_log().await?.into_iter()),
            OutputSource::PastEvents(stream) => self.past_events(stream).await?,
            OutputSource::LiveEvents(_) => {
                return Err(ShellError::new("live events need a session of their own").into());
            }
            OutputSource::Version => self.version_lines(),
            OutputSource::OnMember(command) => Box::pin(self.lines_of_member(*command)).await?,
            OutputSource::Schema(node) => schema_lines(schema, node),
            OutputSource::Cluster => Box::pin(self.cluster_report(format)).await?,
            OutputSource::Report(report) => Box::new(
                report.lines(schema, self.state(report.path()).await?.as_ref()).into_iter(),
            ),
            OutputSource::Changes(revision) => {
                let changes = self.candidate()?.compare(revision).await?;
                self.candidate.park();
                change_lines(schema, changes, format)
            }
            OutputSource::Revision(revision) => self.revision_lines(revision, format).await?,
            OutputSource::Request(path, input) => {
                self.operate(&path, input, &mut Pipes::default()).await?
            }
        })
    }

    fn version_lines(&self) -> Lines {
        let service = self.session.service();
        let software = match (&service.product().name, &service.product().version) {
            (name, Some(version)) => format!("{name}: {version}"),
            (name, None) => name.clone(),
        };
        Box::new([format!("Hostname: {}", service.display_name()), software].into_iter())
    }

    /// Returns the lines for running, in the view of this member or of another one.
    pub(super) async fn running_lines(
        &mut self,
        member: Option<&str>,
        path: InstancePath,
        pipes: &Pipes,
    ) -> ShellResult<Lines> {
        let scope = ViewScope { member: member.map(Into::into), is_local: false };
        let running = self.read(running_read(filter_for(self.schema, &path)), scope).await?;
        let (is_whole, is_empty) = (path.0.is_empty(), running.is_empty());

        let is_partial = is_whole && self.session.exports_partly().await;
        // Braces are mostly read on the screen, where the mark is enough.
        if is_partial && pipes.format != DataFormat::Braces {
            self.complain(format!("warning: {PARTIAL}"));
        }

        let lines = self.formatted(running, path, pipes).await?;
        if !is_whole || is_empty {
            return Ok(lines);
        }
        let own = self.session.exporting_member();
        let marks = ExportMarks {
            member: own.map(|own| member.map_or(own, str::to_owned)),
            partial: is_partial.then(|| self.session.own_partial_mark()),
        };
        Ok(with_export_marks(lines, &marks, pipes.format))
    }

    async fn formatted(
        &mut self,
        root: Container,
        path: InstancePath,
        pipes: &Pipes,
    ) -> ShellResult<Lines> {
        let Some(requested_columns) = pipes.table.clone() else {
            if self.has_person() && lacks_entry_named_star(self.schema, root.as_ref(), &path) {
                self.complain(
                    "warning: in the configuration, * needs `| display table`".to_owned(),
                );
            }
            return Ok(data_lines(self.schema, root.as_ref(), &path, pipes.format));
        };

        let schema = Arc::clone(self.schema);
        let (data, list) = (root.clone(), path.clone());
        let bytes = self.session.work(move || table_bytes(&schema, data.as_ref(), &list)).await;
        self.session.reserve_copy(bytes).await?;

        let schema = Arc::clone(self.schema);
        let columns = self.console.columns();
        Ok(self
            .session
            .work(move || table_lines(&schema, root.as_ref(), &path, &requested_columns, columns))
            .await)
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

    async fn read(&mut self, read: Read, scope: ViewScope) -> ShellResult<Container> {
        let answered =
            self.session.read(read, ReadOptions { scope, ..ReadOptions::default() }).await?;
        self.data_of(answered).await
    }

    /// Returns the data of an answer, and shows its warnings.
    pub(super) async fn data_of(&mut self, answered: Answered) -> ShellResult<Container> {
        if answered.is_stale {
            self.complain(STALE_WARNING.to_owned());
        }
        for path in answered.incomplete {
            self.complain(format!("warning: applications have not provided all state at {path}"));
        }

        // The defaults in use are part of the operational datastore.
        let ReadOutput::Data(tree, late, ..) = answered.output else {
            return Ok(tree_of(answered.output).root);
        };

        let late = Arc::new(late);
        let session = self.session;
        let fill = || {
            let (tree, late) = (tree.clone(), Arc::clone(&late));
            session.copy(move || {
                let filled = late.filled(tree.clone(), &growth::steps()).or(Err(NoMemory))?;
                let bytes = filled.bytes_not_shared_with(&tree, usize::MAX);
                Ok((filled.root, bytes))
            })
        };
        Ok(Box::pin(session.counted(fill)).await?)
    }

    /// Returns the filter for a path. An empty one means everything.
    pub(super) fn filter(&self, path: &str) -> ShellResult<Option<Filter>> {
        let filter = (!path.is_empty()).then(|| by_module_names(self.schema, path));
        Ok(filter.transpose().map_err(ShellError::new)?)
    }

    /// Returns the configuration and the state at a path.
    pub(super) async fn state(&mut self, path: &str) -> ShellResult<Container> {
        let read = Read::Get { filter: self.filter(path)?, mode: RetrievalMode::Explicit };
        self.read(read, ViewScope::default()).await
    }

    /// Returns what the user may read of the candidate, or of running outside the configuration mode.
    pub(super) async fn readable_configuration(&mut self) -> ShellResult<Tree> {
        match self.configuring {
            Some(_) => {
                let content = self.candidate.read().await;
                self.candidate.park();
                Ok(content?)
            }
            // A warning would break the line that the user completes.
            None => {
                let answered =
                    self.session.read(running_read(None), ReadOptions::default()).await?;
                Ok(tree_of(answered.output))
            }
        }
    }
}
