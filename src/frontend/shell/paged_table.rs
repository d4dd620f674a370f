//! The table of a list with an ordered provider. Its pages are read while the table is printed.

use super::{ShellResult, ShellSession};
use crate::app_host::pages::{PageRequest, PageStart, RequestedPages};
use crate::limits::{PROVIDER_CHUNK_ENTRIES_MAX, PROVIDER_CHUNKS_MAX};
use crate::service::read::reads::ReadOptions;
use quorate_model::state::read::{DataSource, Read};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Container;
use quorate_model::yang::xpath::{Narrowing, Origins, RetrievalMode};
use quorate_protocols::limits::RELAYED_REPLY_BYTES_MAX;
use quorate_protocols::shell::ShellError;
use quorate_protocols::shell::grammar::command::OutputSource;
use quorate_protocols::shell::output::pipes::Pipes;
use quorate_protocols::shell::output::show::Lines;
use quorate_protocols::shell::output::table::{Table, listed_path, rows_of, table_bytes};
use std::sync::Arc;

/// A page and the entry after it are one chunk of the provider.
const PAGE_ENTRIES: usize = PROVIDER_CHUNK_ENTRIES_MAX - 1;

/// A table between two of its pages.
pub(super) struct PagedTable {
    read: Read,
    list: InstancePath,
    node: NodeId,
    requested_columns: Vec<String>,
    screen_columns: usize,
    /// The first page decides it.
    layout: Option<Table>,
    after: Option<PageStart>,
    pages: usize,
    has_ended: bool,
}

impl PagedTable {
    /// Returns the lines of the page in `root`.
    fn lines(&mut self, schema: &Arc<Schema>, root: &Container) -> Vec<String> {
        let rows = rows_of(schema, root.as_ref(), &self.list);
        let mut lines = Vec::new();
        if self.layout.is_none() && !rows.is_empty() {
            let layout =
                Table::new(schema, &self.list, &rows, &self.requested_columns, self.screen_columns);
            lines.push(layout.heading());
            self.layout = Some(layout);
        } else if let Some(layout) = &mut self.layout {
            layout.record_further_columns(self.node, &rows, &self.requested_columns);
        }

        if let Some(layout) = &self.layout {
            lines.extend(rows.iter().map(|row| layout.line(row)));
            lines.extend(layout.note().filter(|_| self.has_ended));
        }
        lines
    }
}

impl ShellSession<'_> {
    /// Prints an output through its pipes. Returns false if the user has stopped it.
    pub(super) async fn page_output(
        &mut self,
        printed: OutputSource,
        mut pipes: Pipes,
    ) -> ShellResult<bool> {
        if let Some(table) = self.paged_table(&printed, &pipes)? {
            return Box::pin(self.print_table(table, pipes)).await;
        }

        let lines = if printed.is_operation() {
            Box::pin(self.operation_lines(printed, &mut pipes)).await?
        } else {
            self.lines(printed, &pipes).await?
        };
        Ok(self.console.page(lines, pipes).await?)
    }

    /// Returns the table for an output, if it has one that can be read in pages.
    pub(super) fn paged_table(
        &self,
        printed: &OutputSource,
        pipes: &Pipes,
    ) -> ShellResult<Option<PagedTable>> {
        let (OutputSource::State(path) | OutputSource::Operational(path)) = printed else {
            return Ok(None);
        };
        let Some((requested_columns, list)) =
            pipes.table.clone().zip(listed_path(self.schema, path))
        else {
            return Ok(None);
        };
        let node = list.0.last().map(|step| step.node);
        let Some(node) = node.filter(|node| self.session.has_pages(*node)) else { return Ok(None) };

        let filter = self.filter(&path_text::print(self.schema, &list))?;
        let mode = RetrievalMode::Explicit;
        let read = if matches!(printed, OutputSource::State(_)) {
            Read::Get { filter, mode }
        } else {
            let source = DataSource::Operational(Origins::Hidden);
            Read::GetData { source, filter, mode, narrowing: Narrowing::default() }
        };

        Ok(Some(PagedTable {
            read,
            list,
            node,
            requested_columns,
            screen_columns: self.console.columns(),
            layout: None,
            after: None,
            pages: 0,
            has_ended: false,
        }))
    }

    /// Returns the first lines of a table, as many as members pass on to each other.
    pub(super) async fn first_lines(&mut self, mut table: PagedTable) -> ShellResult<Lines> {
        let mut lines = Vec::new();
        let mut bytes = 0;
        while !table.has_ended && bytes < RELAYED_REPLY_BYTES_MAX / 3 {
            let Some((next, page)) = self.next_page(table).await? else {
                return Err(ShellError::new("cancelled").into());
            };
            table = next;
            bytes += page.iter().map(|line| line.len() + 1).sum::<usize>();
            lines.extend(page);
        }

        if !table.has_ended {
            let count = lines.len();
            self.complain(format!(
                "warning: `on` reads only the first {count} lines of this table: log in there"
            ));
        }
        Ok(Box::new(lines.into_iter()))
    }

    async fn print_table(&mut self, mut table: PagedTable, mut pipes: Pipes) -> ShellResult<bool> {
        let mut rows = 0;
        while !table.has_ended {
            let Some((next, page)) = self.next_page(table).await? else { return Ok(false) };
            table = next;

            // The filters must not see an end of the lines before the last page.
            let has_ended = table.has_ended;
            let filter = move || {
                let mut passed = pipes.pass(page);
                if has_ended {
                    let mut nothing: Lines = Box::new(std::iter::empty());
                    passed.extend(pipes.take(&mut nothing, usize::MAX).0);
                }
                (passed, pipes)
            };
            let passed;
            (passed, pipes) = self.session.work(filter).await;

            for line in passed {
                if !pipes.is_unpaged
                    && !self.console.pause_if_screen_is_full(&line, &mut rows).await?
                {
                    return Ok(false);
                }
                self.console.print(&line);
            }
        }
        Ok(true)
    }

    /// Returns the table with the lines of its next page, or `None` after Ctrl-C.
    async fn next_page(
        &mut self,
        mut table: PagedTable,
    ) -> ShellResult<Option<(PagedTable, Vec<String>)>> {
        if table.pages == PROVIDER_CHUNKS_MAX {
            let message = format!("a table can have at most {} rows", table.pages * PAGE_ENTRIES);
            return Err(ShellError::new(message).into());
        }
        table.pages += 1;
        drop(self.session.take_copies());

        let request = PageRequest { after: table.after.take(), offset: 0, limit: PAGE_ENTRIES };
        let pages =
            RequestedPages { target: Some((table.node, Some(request))), ..Default::default() };
        let options = ReadOptions { pages, ..ReadOptions::default() };
        let session = self.session;
        let read = Box::pin(session.read(table.read.clone(), options));
        let Some(answered) = self.console.unless_cancelled(read).await? else { return Ok(None) };
        let mut answered = answered?;

        // Without the end of a page, the answer has the whole list.
        let end = answered.page_end.take();
        let end_is_missing = end.is_none();
        if end_is_missing && table.pages > 1 {
            return Err(ShellError::new("the sources of the list have changed: try again").into());
        }
        table.after = end.and_then(|end| end.next_after);
        table.has_ended = table.after.is_none();

        let root = self.data_of(answered).await?;
        if end_is_missing {
            session.reserve_copy(table_bytes(self.schema, root.as_ref(), &table.list)).await?;
        }

        let schema = Arc::clone(self.schema);
        let print = move || {
            let lines = table.lines(&schema, &root);
            (table, lines)
        };
        Ok(Some(session.work(print).await))
    }
}
