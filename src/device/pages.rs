//! Reads a page of a list from an ordered provider, piece by piece.
//!
//! The order is that of the provider. The agent never compares keys, except for equality.

use super::gathering::{all_of, keys_for};
use super::provider::{Provider, ProviderQuestion, ReadError};
use super::{Device, GatheredState, StateWorker, lock};
use crate::application::pieces::{ListPiece, PieceExtent};
use crate::application::state::{FailedProvider, ProvidedState, schema_path};
use crate::application::state_tree::size;
use crate::limits::{PROVIDER_PIECE_ENTRIES_MAX, PROVIDER_PIECES_MAX};
use crate::runtime::memory;
use quorate_model::base::steps::Steps;
use quorate_model::management::filter::demand::{Demand, KeyValues};
use quorate_model::management::instances::content_at;
use quorate_model::management::operational::device::{DeviceMarks, DeviceReport};
use quorate_model::nacm::readable::Readable;
use quorate_model::nacm::rights::Rights;
use quorate_model::yang::build::rooted;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::{NodeId, OrderedBy, Schema};
use quorate_model::yang::tree::{
    Child, ChildRef, Container, ContainerRef, Entries, ListEntries, ListRef, Text, Tree,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The bytes of JSON that are parsed while one entry is added to a page, roughly.
const BYTES_PER_ENTRY: usize = 64;

/// The parts of lists that are enough for a reader. Only ordered providers make use of them, so
/// the reader may still get whole lists.
#[derive(Debug, Clone, Default)]
pub(crate) struct WantedPages {
    /// The node that the read selects, and its page unless all of it is wanted.
    pub(crate) target: Option<(NodeId, Option<PageRequest>)>,
    /// The number of entries of each other list.
    pub(crate) sublist_limit: Option<usize>,
}

/// A page of a list. Its numbers count only the entries that the user may read.
#[derive(Debug, Clone, Default)]
pub(crate) struct PageRequest {
    /// The keys of the entry before the page.
    pub(crate) after: Option<Vec<Text>>,
    pub(crate) offset: usize,
    pub(crate) limit: usize,
}

/// The end of a page that came from an ordered provider.
#[derive(Debug, Clone)]
pub(crate) struct PageEnd {
    /// The keys of its last entry, if more entries follow. The user may read this entry.
    pub(crate) next_after: Option<Vec<Text>>,
    /// The number of entries in the whole list, if this read has seen all of them.
    pub(crate) count: Option<usize>,
}

/// The user for whom pages are read.
#[derive(Clone, Copy)]
pub(crate) struct PageReader<'a> {
    pub(crate) user: &'a Arc<str>,
    /// `None` if the user may read everything.
    pub(crate) rights: Option<&'a Arc<Rights>>,
}

/// One instance of a list with its ordered provider.
struct PagedList {
    provider: Arc<Provider>,
    keys: KeyValues,
    parent: InstancePath,
    request: PageRequest,
}

/// A page while its pieces arrive.
struct GrowingPage {
    request: PageRequest,
    rights: Option<Arc<Rights>>,
    entries: ListEntries,
    marks: DeviceMarks,
    loss: Option<String>,
    bytes: usize,
    /// The number of readable entries so far, with those before the offset.
    seen: usize,
    /// The keys of the last of `entries`.
    last: Option<Vec<Text>>,
    has_more: bool,
}

impl Device {
    /// Returns whether a list has an ordered provider.
    pub(crate) fn has_pages(&self, list: NodeId) -> bool {
        let providers = &lock(&self.table).providers;
        providers.iter().any(|provider| provider.offer.path.node == list && provider.has_pages())
    }

    /// Does the same as `gather`, but asks ordered providers only for the wanted pages.
    pub(crate) async fn gather_pages(
        &self,
        reader: PageReader<'_>,
        demand: &Demand,
        is_wanted: impl Fn(NodeId) -> bool + Sync,
        wanted: &WantedPages,
    ) -> GatheredState {
        let schema = &*self.worker.schema;
        let lists = self.paged_lists(demand, &is_wanted, wanted);
        let is_other = |provider: &Provider| {
            !lists.iter().any(|list| std::ptr::eq(Arc::as_ptr(&list.provider), provider))
        };
        let mut state = self.gather_from(reader.user, demand, &is_wanted, &is_other).await;

        // Entries from another source have no place in the order of a provider.
        let is_shared = |list: &PagedList| {
            let has_entries = |report: &DeviceReport| {
                entries_at(schema, report.root.as_ref(), &list.parent, list.node()).is_some()
            };
            state.reports.iter().any(has_entries)
                || lists.iter().filter(|other| other.node() == list.node()).count() > 1
        };
        let reads = lists.iter().map(|list| list.read(&self.worker, reader, is_shared(list)));
        let reads = Vec::from_iter(reads);

        for (list, answer) in lists.iter().zip(all_of(reads).await) {
            if let Ok((_, end)) = &answer
                && wanted.target.as_ref().is_some_and(|(target, _)| *target == list.node())
            {
                state.page_end.clone_from(end);
            }
            state.add_answer(list.provider.offer.path.clone(), answer.map(|(page, _)| page));
        }
        state
    }

    /// Returns the lists with ordered providers of which `demand` needs exactly one instance.
    fn paged_lists(
        &self,
        demand: &Demand,
        is_wanted: impl Fn(NodeId) -> bool,
        wanted: &WantedPages,
    ) -> Vec<PagedList> {
        let schema = &*self.worker.schema;
        let paged = |provider: &Arc<Provider>| {
            let node = provider.offer.path.node;
            let request = match &wanted.target {
                Some((target, request)) if *target == node => request.clone()?,
                _ => PageRequest { limit: wanted.sublist_limit?, ..PageRequest::default() },
            };

            let demanded = demand.keys_at(schema, node);
            let names_entries = schema.keys(node).iter().any(|key| demanded.contains_key(key));
            if names_entries || !demand.needs(schema, node) || !is_wanted(node) {
                return None;
            }

            let keys = keys_for(schema, &provider.offer.path, demand)?;
            let parent = parent_instance(schema, node, &keys)?;
            Some(PagedList { provider: Arc::clone(provider), keys, parent, request })
        };

        let providers = &lock(&self.table).providers;
        providers.iter().filter(|provider| provider.has_pages()).filter_map(paged).collect()
    }
}

impl PagedList {
    fn node(&self) -> NodeId {
        self.provider.offer.path.node
    }

    /// Returns the page with its end, or the whole list if it has other sources too.
    async fn read(
        &self,
        worker: &StateWorker,
        reader: PageReader<'_>,
        is_shared: bool,
    ) -> Result<(ProvidedState, Option<PageEnd>), FailedProvider> {
        if !is_shared {
            let page = self.page(worker, reader).await?;
            return self.finish(worker, page);
        }

        let question = ProviderQuestion { keys: self.keys.clone(), piece: None };
        match self.provider.read(Arc::clone(reader.user), question).await {
            Ok(whole) => Ok((whole, None)),
            Err(failed) if failed.is_too_large => {
                let error = ReadError::TooLong("a list with several sources has no pages");
                Err(FailedProvider { reason: error.to_string(), ..failed })
            }
            Err(failed) => Err(failed),
        }
    }

    /// Asks for pieces until the page is full and a further readable entry is known, or the list ends.
    async fn page(
        &self,
        worker: &StateWorker,
        reader: PageReader<'_>,
    ) -> Result<GrowingPage, FailedProvider> {
        let provider = &self.provider;
        let mut page = GrowingPage::new(worker, self.request.clone(), reader.rights.cloned());
        let mut after = self.request.after.clone();
        let mut cursors = BTreeSet::from([after.clone()]);
        let mut received = 0;

        for _ in 0..PROVIDER_PIECES_MAX {
            let limit = page.next_limit(received);
            let piece = ListPiece { list: self.node(), parent: self.parent.clone(), after, limit };
            let question = ProviderQuestion { keys: self.keys.clone(), piece: Some(piece.clone()) };
            let state = provider.read(Arc::clone(reader.user), question).await?;

            let extent = state.extent.clone();
            let is_stuck = extent.last.is_none() || !cursors.insert(extent.last.clone());
            let seed = worker.seed;
            let add = move |schema: &Schema| {
                let tree = Tree { root: state.report.root.clone(), seed };
                page.add(schema, &piece, tree).map(|()| page.with_notes(&piece, state))
            };
            let added = worker.run(reader.user, extent.count * BYTES_PER_ENTRY, add).await;
            page = added.map_err(|error| provider.failure(&error))?;

            if page.has_more || extent.count < limit {
                return Ok(page);
            }
            if is_stuck {
                return Err(provider.failure(&ReadError::Stuck));
            }
            received += extent.count;
            after = extent.last;
        }
        Err(provider.failure(&ReadError::TooManyPieces))
    }

    fn finish(
        &self,
        worker: &StateWorker,
        page: GrowingPage,
    ) -> Result<(ProvidedState, Option<PageEnd>), FailedProvider> {
        let GrowingPage { request, entries, marks, loss, seen, last, has_more, .. } = page;
        let mut root = Container::default();
        if !entries.is_empty() {
            let list = Child::List(entries);
            root = rooted(&worker.schema, worker.seed, &self.parent.0, self.node(), list);
        } else if let Some(reason) = loss {
            return Err(self.provider.failure(&ReadError::Invalid(reason)));
        }

        let end = PageEnd {
            next_after: last.filter(|_| has_more),
            count: (!has_more && request.after.is_none()).then_some(seen),
        };
        let report = DeviceReport { root, marks, nodes: vec![self.node()] };
        Ok((ProvidedState { report, loss, extent: PieceExtent::default() }, Some(end)))
    }
}

impl GrowingPage {
    fn new(worker: &StateWorker, request: PageRequest, rights: Option<Arc<Rights>>) -> Self {
        Self {
            request,
            rights,
            entries: Entries::new(OrderedBy::User, worker.seed),
            marks: DeviceMarks::default(),
            loss: None,
            bytes: 0,
            seen: 0,
            last: None,
            has_more: false,
        }
    }

    /// Returns the size of the next piece, after the provider has sent so many entries.
    fn next_limit(&self, received: usize) -> usize {
        // Some entries were hidden or invalid, and many more may be.
        if received > self.seen {
            return PROVIDER_PIECE_ENTRIES_MAX;
        }

        // One more entry shows whether there is a next page.
        let needed = self.request.offset.saturating_add(self.request.limit).saturating_add(1);
        needed.saturating_sub(self.seen).min(PROVIDER_PIECE_ENTRIES_MAX)
    }

    /// Adds the readable entries of the answer to `piece`.
    fn add(&mut self, schema: &Schema, piece: &ListPiece, mut tree: Tree) -> Result<(), ReadError> {
        if let Some(after) = &piece.after
            && let Some(sent) = entries_at(schema, tree.root.as_ref(), &piece.parent, piece.list)
            && sent.get(&schema.list_key(piece.list, after)).is_some()
        {
            return Err(ReadError::Stuck);
        }

        if let Some(rights) = &self.rights {
            let readable = Readable::new(rights, &tree, None, &Steps::only(u64::MAX));
            tree = readable.map(|readable| readable.tree).unwrap_or_default();
        }
        let readable = entries_at(schema, tree.root.as_ref(), &piece.parent, piece.list);
        let Some(readable) = readable else { return Ok(()) };

        let mut last = None;
        for (key, entry) in readable.iter() {
            if self.entries.get(key).is_some() {
                return Err(ReadError::Stuck);
            }
            if self.entries.len() == self.request.limit {
                self.has_more = true;
                break;
            }

            self.seen += 1;
            if self.seen > self.request.offset {
                self.bytes += size(ChildRef::Container(entry));
                self.entries.insert(key.clone(), entry.to_owned());
                last = Some(entry);
            }
        }

        if let Some(Selector::Keys(keys)) = last.map(|entry| schema.selector_of(piece.list, entry))
        {
            self.last = Some(keys);
        }
        if self.bytes > memory::shares().state() {
            return Err(ReadError::TooLong(ReadError::SMALLER_PAGES));
        }
        Ok(())
    }

    /// Adds the fault of an answer, and the marks of those of its entries that are in the page.
    fn with_notes(mut self, piece: &ListPiece, state: ProvidedState) -> Self {
        for (path, mark) in &state.report.marks {
            let key = path.0.get(piece.parent.0.len()).and_then(|(_, key)| key.as_ref());
            if key.is_some_and(|key| self.entries.get(key).is_some()) {
                self.marks.insert(path.clone(), *mark);
            }
        }
        self.loss = self.loss.or(state.loss);
        self
    }
}

fn entries_at<'a>(
    schema: &Schema,
    root: ContainerRef<'a>,
    parent: &InstancePath,
    list: NodeId,
) -> Option<ListRef<'a>> {
    content_at(schema, root, &parent.0)?.list(list)
}

/// Returns the instance above `list`, if `keys` has all keys on the way to it.
fn parent_instance(schema: &Schema, list: NodeId, keys: &KeyValues) -> Option<InstancePath> {
    let mut parent = schema_path(schema, list);
    parent.0.pop();
    for step in parent.0.iter_mut().filter(|step| !schema.keys(step.node).is_empty()) {
        let values = schema.keys(step.node).iter().map(|key| keys.get(key).cloned());
        step.selector = Selector::Keys(values.collect::<Option<_>>()?);
    }
    Some(parent)
}
