//! GET and HEAD of data (RFC 8040, 4.3).

use super::preconditions::Preconditions;
use crate::app_host::pages::{PageEnd, PageRequest, PageStart, RequestedPages};
use crate::frontend::http::exchange::{Exchange, reply_encoding};
use crate::frontend::http::reply::HttpReply;
use crate::service::ClientSession;
use crate::service::read::cursors::CursorSeal;
use crate::service::read::reads::{Answered, ReadOptions};
use crate::service::write::resources::ResourceVersion;
use quorate_model::base::limits::{MEMORY_OF_LISTED_ENTRY, SHORT_FILTER_ELEMENTS};
use quorate_model::document::patch::resource_path;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::edit::path_edit::{key_of, key_path};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::instances::{content_at, instance_steps, part_of};
use quorate_model::request::operations::ViewScope;
use quorate_model::state::compare::provenance_at;
use quorate_model::state::read::{DataSource, ReadOutput};
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{NodeId, NodeKind, OrderedBy, Schema};
use quorate_model::yang::tree::{Child, Container, ContainerRef, Entries, Seed, Tree};
use quorate_model::yang::xpath::Origins;
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::query::Query;
use quorate_protocols::restconf::reading::page::{
    CutPage, ListPage, count_with_short_sublists, shortened_content, with_short_sublists,
};
use quorate_protocols::restconf::reading::print::{BodyChunks, ReplyData};
use quorate_protocols::restconf::reading::search::search_values;
use quorate_protocols::restconf::reading::selection::DataSelection;
use quorate_protocols::restconf::uri::{DataResource, last_node, whole_list};
use std::sync::Arc;

/// The parameters that a key or a cursor replaces. An ordered provider has only one order.
const POSITION_PARAMETERS: [&str; 4] = ["after=", "cursor=", "offset=", "order="];

const WRONG_CURSOR: &str =
    "the cursor is not one of this list on this member: begin with the first page";

/// The configuration that a request reads.
pub(in crate::frontend::http) struct ReadSource {
    pub(in crate::frontend::http) scope: ViewScope,
    /// The result of the pending edits of the web page, which replaces running.
    pub(in crate::frontend::http) draft: Option<Tree>,
}

/// The result of one read.
struct FoundData {
    shown: ReplyData,
    /// The data of the target, unless that is the datastore or missing.
    target: Option<Child>,
    version: Option<ResourceVersion>,
    revision: u64,
    /// The parts of the state that are missing.
    incomplete: Vec<String>,
    /// True if a missing target may exist.
    may_lack_data: bool,
    is_stale: bool,
    /// The `Link` to the next page, if the target is a page and not the last one.
    next_page: Option<String>,
    /// The number of entries in the whole list, if the target is a page and it is known.
    entry_count: Option<usize>,
    /// Set if an ordered provider has returned only the page.
    page_end: Option<PageEnd>,
}

impl FoundData {
    fn with_short_sublists(mut self, limit: usize) -> Self {
        let late = &mut self.shown.late;
        match &self.target {
            Some(target) => self.target = Some(with_short_sublists(target.as_ref(), limit, late)),
            None => {
                self.shown.content = shortened_content(self.shown.content.as_ref(), limit, late)
            }
        }
        self
    }
}

impl Exchange<'_> {
    /// Answers a GET or a HEAD.
    pub(in crate::frontend::http) async fn read(
        &self,
        resource: DataResource,
        mut query: Query,
    ) -> Result<HttpReply, HttpError> {
        let schema = self.session.schema();
        let selection = DataSelection::parse(schema, resource, &mut query)?;
        let scope = query.scope()?;
        query.finish()?;

        self.read_selection(selection, ReadSource { scope, draft: None }).await
    }

    /// Answers with the selected data.
    pub(in crate::frontend::http) async fn read_selection(
        &self,
        selection: DataSelection,
        source: ReadSource,
    ) -> Result<HttpReply, HttpError> {
        let schema = self.session.schema();
        let encoding = reply_encoding(self.head)?;

        // Each member has the configuration of all members, but only its own state.
        let has_state = may_have_state(schema, &selection);
        if has_state
            && let Some(member) = &source.scope.member
            && !self.session.is_on_member(member)
        {
            return self.relay(member).await;
        }

        if let Some(text) = selection.search.clone() {
            return Box::pin(self.search(&selection, &source, text)).await;
        }

        let node = last_node(&selection.path);
        let mut found = match (selection.page.clone(), node) {
            (Some(page), Some(list)) => {
                Box::pin(self.page(&selection, &source, page, list)).await?
            }
            _ => self.find(&selection, &source, None).await?,
        };

        if let Some(limit) = selection.sublist_limit {
            found = Box::pin(self.with_short_sublists(found, limit)).await?;
        }

        let is_partial = node.is_none() && self.session.exports_partly().await;
        let content = if let Some(node) = node {
            let lacking = if found.may_lack_data { &*found.incomplete } else { &[] };
            let target = match found.target {
                Some(target) => target,
                None => Box::pin(self.empty_target(&selection, &source, node))
                    .await
                    .map_err(|error| unless_incomplete(error, lacking))?,
            };
            BodyChunks::for_node(schema, encoding, node, target, found.shown)?
        } else if is_partial {
            BodyChunks::partial(schema, encoding, found.shown)
        } else {
            BodyChunks::wrapped(schema, encoding, None, found.shown)
        };

        // Conditions apply only to a request that would succeed without them (RFC 9110, 13.2.1).
        let mut is_cached = false;
        if let Some(version) = &found.version {
            let conditions = Preconditions::from_head(self.head);
            conditions.check_unchanged(version)?;
            // The version says nothing about state.
            is_cached = !has_state && conditions.is_known(version, encoding);
        }

        let reply =
            if is_cached { HttpReply::empty(304) } else { HttpReply::data(200, encoding, content) };
        Ok(reply
            .with_version(found.version, encoding)
            .with("quorate-revision", found.revision)
            .with_incomplete(&found.incomplete)
            .with_staleness(found.is_stale)
            .with_some("quorate-partial", is_partial.then_some(true))
            .with_some("link", found.next_page)
            .with_some("quorate-count", found.entry_count))
    }

    async fn with_short_sublists(
        &self,
        found: FoundData,
        limit: usize,
    ) -> Result<FoundData, HttpError> {
        let whole =
            found.target.clone().unwrap_or_else(|| Child::Container(found.shown.content.clone()));
        let count =
            self.session.work(move || count_with_short_sublists(whole.as_ref(), limit)).await;

        self.session.reserve_copy(count * MEMORY_OF_LISTED_ENTRY).await?;
        Ok(self.session.work(move || found.with_short_sublists(limit)).await)
    }

    /// Answers with the values in a selection that contain a text.
    async fn search(
        &self,
        selection: &DataSelection,
        source: &ReadSource,
        text: String,
    ) -> Result<HttpReply, HttpError> {
        let FoundData { shown, revision, incomplete, is_stale, .. } =
            self.find(selection, source, None).await?;

        let schema = Arc::clone(self.session.schema());
        let search = move || search_values(&schema, shown.content.as_ref(), &text).to_string();
        Ok(HttpReply::text("application/json", self.session.work(search).await)
            .with("quorate-revision", revision)
            .with_incomplete(&incomplete)
            .with_staleness(is_stale))
    }

    /// Reads a selection. If its target is a list, `entries` can name the wanted ones.
    async fn find(
        &self,
        selection: &DataSelection,
        source: &ReadSource,
        entries: Option<Vec<InstanceStep>>,
    ) -> Result<FoundData, HttpError> {
        let schema = self.session.schema();
        let mut options = self.read_options(selection, source)?;
        // An ordered provider has its own order, and returns only the page anyway.
        if entries.is_none()
            && last_node(&selection.path).is_some_and(|list| !self.session.has_pages(list))
        {
            options.pages.window = selection.page_window(schema);
        }

        let read = match entries {
            // The filter names each entry, so building it can take long.
            Some(entries) => {
                let selection = selection.clone();
                let schema = Arc::clone(schema);
                self.session.work(move || selection.read(&schema, Some(&entries))).await
            }
            None => selection.read(schema, None),
        };

        let Answered {
            output,
            cluster,
            incomplete,
            may_lack_data,
            is_stale,
            version,
            page_end,
            ..
        } = self.session.read(read, options).await?;
        let ReadOutput::Data(tree, late, origins, provenance) = output else {
            unreachable!("this read returns data")
        };

        let origin = if origins == Origins::Shown {
            let (of_target, _) = provenance_at(schema, &provenance, &selection.path.0);
            Some(of_target.origin)
        } else {
            None
        };
        let target = target_in(schema, tree.root.as_ref(), &selection.path);

        Ok(FoundData {
            shown: ReplyData { content: tree.root, late, origin },
            target,
            version,
            revision: cluster.revision,
            incomplete,
            may_lack_data,
            is_stale,
            next_page: None,
            entry_count: None,
            page_end,
        })
    }

    fn read_options(
        &self,
        selection: &DataSelection,
        source: &ReadSource,
    ) -> Result<ReadOptions, HttpError> {
        let schema = self.session.schema();
        let path = &selection.path;

        // A datastore is neither of these.
        let target = last_node(path).map(|node| schema.node(node));
        let is_configuration = target.is_some_and(|node| node.config);
        let is_state = target.is_some_and(|node| !node.config);

        // The version of a list would have to be that of its first entry (RFC 8040, 4.3), which
        // would mislead caches.
        let has_version = !is_state
            && source.draft.is_none()
            && whole_list(schema, path).is_none()
            && !matches!(selection.source, DataSource::Operational(_));

        Ok(ReadOptions {
            consistency: selection.consistency,
            scope: source.scope.clone(),
            draft: source.draft.clone(),
            // Only state contains URLs of this server, such as those of the streams.
            web_origin: if is_configuration { None } else { Some(self.origin()) },
            resource: has_version.then(|| key_path(schema, path)),
            pages: requested_pages(self.session, selection)?,
            ..ReadOptions::default()
        })
    }

    /// Returns an empty container for a target in which nothing was found, if it exists all the
    /// same.
    async fn empty_target(
        &self,
        selection: &DataSelection,
        source: &ReadSource,
        node: NodeId,
    ) -> Result<Child, HttpError> {
        let schema = self.session.schema();
        let missing = || HttpError::not_found("the resource does not exist");

        let definition = schema.node(node);
        let can_exist = matches!(definition.kind, NodeKind::Container { .. })
            && (definition.config || selection.source.has_state());
        if !can_exist || !self.session.may_read(&selection.path).await {
            return Err(missing());
        }

        let existence = selection.existence(schema);
        let always_exists = existence.path.0.is_empty();
        if !always_exists && self.find(&existence, source, None).await?.target.is_none() {
            return Err(missing());
        }
        Ok(Child::Container(Container::default()))
    }

    /// Reads one page of the list `node`.
    async fn page(
        &self,
        selection: &DataSelection,
        source: &ReadSource,
        page: ListPage,
        node: NodeId,
    ) -> Result<FoundData, HttpError> {
        let schema = Arc::clone(self.session.schema());
        let whole_entries = selection.with_whole_entries(&schema);
        let has_pages = self.session.has_pages(node);
        let first = whole_entries.as_ref().filter(|_| !has_pages).unwrap_or(selection);
        let mut found = self.find(first, source, None).await?;
        if let Some(end) = found.page_end.take() {
            return Ok(self.provided_page(found, (&selection.path, &page), end));
        }
        if page.cursor.is_some() {
            return Err(HttpError::invalid(WRONG_CURSOR));
        }

        // The list has other sources besides its ordered provider, so the page is cut here.
        if let Some(whole_entries) = whole_entries.as_ref().filter(|_| has_pages) {
            found = self.find(whole_entries, source, None).await?;
        }
        let Some(list) = found.target.clone() else { return Ok(found) };

        // A second read needs the step to each entry, and a filter that names it.
        let has_second_read = whole_entries.is_some();
        let forms = if has_second_read { 4 } else { 1 };
        self.session
            .reserve_copy(forms * page.entries_held(&list) * MEMORY_OF_LISTED_ENTRY)
            .await?;

        let end = page.end();
        let is_natural = page.is_natural;
        let is_short = end <= SHORT_FILTER_ELEMENTS && !is_natural;
        let task = move || -> Result<_, HttpError> {
            let cut = page.cut(&schema, node, &list)?;
            let all = instance_steps(&schema, node, Some(cut.entries.clone()));
            let steps: Vec<_> =
                if has_second_read { all.collect() } else { Vec::from_iter(all.last()) };
            Ok((cut, steps))
        };
        let (cut, steps) = if is_short { task()? } else { self.session.work(task).await? };
        let CutPage { mut entries, count, has_more } = cut;

        let next_page = match steps.last() {
            Some(last) if has_more => Some(self.next_page((!is_natural).then_some(last), end)),
            _ => None,
        };

        if has_second_read && !steps.is_empty() {
            // The first read has only found the keys. This one selects the parts of their entries.
            found = self.find(selection, source, Some(steps)).await?;
        } else {
            // The defaults refer to the whole list, which the page replaces.
            if let Some(Child::List(whole)) = &found.target
                && let Child::List(part) = &mut entries
            {
                found.shown.late.pass_on(whole.as_ref(), part);
            }
            found.target = Some(entries);
        }

        Ok(FoundData { next_page, entry_count: Some(count), ..found })
    }

    /// Completes a page that came from an ordered provider.
    fn provided_page(
        &self,
        mut found: FoundData,
        (list, page): (&InstancePath, &ListPage),
        PageEnd { next_after, count }: PageEnd,
    ) -> FoundData {
        // A list that exists can have an empty page.
        if found.target.is_none() && count != Some(0) {
            found.target = Some(Child::List(Entries::new(OrderedBy::User, Seed::default())));
        }

        let next_page = next_after.zip(last_node(list)).and_then(|(start, node)| match start {
            PageStart::Keys(keys) => {
                let last = InstanceStep { node, selector: Selector::Keys(keys) };
                Some(self.next_page(Some(&last), page.end()))
            }
            PageStart::Cursor(json) => {
                let cursor = CursorSeal::for_list(self.session, list)?.sealed(&json)?;
                Some(self.link(&format!("cursor={cursor}"), &POSITION_PARAMETERS))
            }
        });
        FoundData { next_page, entry_count: count, ..found }
    }

    /// Returns the link to the page that begins at position `end`, after the entry `last`.
    fn next_page(&self, last: Option<&InstanceStep>, end: usize) -> String {
        let schema = self.session.schema();

        // Unlike an offset, a key stays right when entries are added or deleted.
        let last = last.filter(|last| !schema.keys(last.node).is_empty());
        let step = resource_path(schema, &InstancePath(Vec::from_iter(last.cloned())));
        match step.split_once('=') {
            // The value is decoded twice: as a parameter, and then key by key.
            Some((_, keys)) => {
                self.link(&format!("after={}", keys.replace('%', "%25")), &POSITION_PARAMETERS)
            }
            None => self.link(&format!("offset={end}"), &["offset="]),
        }
    }

    /// Returns a link to the same request, with the parameter `start` instead of the `replaced` ones.
    fn link(&self, start: &str, replaced: &[&str]) -> String {
        let uri = &self.head.uri;
        let mut parameters: Vec<_> = uri.query().unwrap_or_default().split('&').collect();
        parameters.retain(|parameter| !replaced.iter().any(|name| parameter.starts_with(name)));

        format!("<{}?{}&{start}>; rel=\"next\"", uri.path(), parameters.join("&"))
    }
}

/// Returns the parts of lists that the reply needs. A search needs all entries.
fn requested_pages(
    session: &ClientSession,
    selection: &DataSelection,
) -> Result<RequestedPages, HttpError> {
    if selection.search.is_some() {
        return Ok(RequestedPages::default());
    }

    let mut request = None;
    if let Some(page) = &selection.page {
        let mut after = page.after_keys.clone().map(PageStart::Keys);
        if let Some(text) = &page.cursor {
            let json =
                CursorSeal::for_list(session, &selection.path).and_then(|seal| seal.opened(text));
            after = Some(PageStart::Cursor(json.ok_or_else(|| HttpError::invalid(WRONG_CURSOR))?));
        }
        request = Some(PageRequest { after, offset: page.offset, limit: page.limit });
    }

    let target = last_node(&selection.path).map(|list| (list, request));
    Ok(RequestedPages { target, sublist_limit: selection.sublist_limit, window: None })
}

/// Replaces the error for a missing resource, if that may be among the state that is missing.
fn unless_incomplete(error: HttpError, incomplete: &[String]) -> HttpError {
    if error.status != 404 || incomplete.is_empty() {
        return error;
    }

    let message = format!(
        "the resource may exist, because applications have not provided all state at {}",
        incomplete.join(" ")
    );
    let error = RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message);
    error.tagged(AppTag::ProviderFailed).into()
}

/// Returns whether the reply can contain more than the stored configuration.
fn may_have_state(schema: &Schema, selection: &DataSelection) -> bool {
    if matches!(selection.source, DataSource::Operational(_)) {
        return true;
    }
    selection.source.has_state()
        && last_node(&selection.path).is_none_or(|node| schema.has_state(node))
}

/// Returns the data at `path` in the result of a read.
fn target_in(schema: &Schema, root: ContainerRef<'_>, path: &InstancePath) -> Option<Child> {
    let (step, parents) = path.0.split_last()?;
    let parent = content_at(schema, root, parents)?;

    // The filter has chosen the entry of a list. The list itself stays, because the defaults refer
    // to it.
    let is_value = schema.type_of(step.node).is_some();
    let key = if is_value { key_of(schema, step) } else { None };
    part_of(schema, parent, step.node, key.as_ref())
}
