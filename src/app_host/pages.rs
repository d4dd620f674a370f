//! Reads a page of a list from an ordered provider, chunk by chunk.
//!
//! The order is that of the provider. The agent never compares keys, except for equality.

use super::gather_state::{all_of, keys_for};
use super::page_builder::{PageBuilder, entries_at};
use super::provider::{ListPart, Provider, ProviderQuery, ReadError};
use super::{Device, GatheredState, StateWorker, lock};
use crate::app_protocol::state::paging::{ChunkExtent, EntryCursor, ListChunk};
use crate::app_protocol::state::{FailedProvider, ProvidedState, schema_path};
use crate::limits::{PROVIDER_CHUNK_ENTRIES_MAX, PROVIDER_CHUNKS_MAX};
use quorate_model::nacm::rights::Rights;
use quorate_model::request::filter::demand::{Demand, KeyValues};
use quorate_model::state::operational::device::DeviceReport;
use quorate_model::state::operational::page_window::PageWindow;
use quorate_model::yang::build::rooted;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Container, Text, Tree};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The bytes of JSON that are parsed while one entry is added to a page, roughly.
const BYTES_PER_ENTRY: usize = 64;

/// The parts of lists that are enough for a reader. The reader may still get whole lists.
#[derive(Debug, Clone, Default)]
pub(crate) struct RequestedPages {
    /// The node that the read selects, and its page unless all of it is wanted.
    pub(crate) target: Option<(NodeId, Option<PageRequest>)>,
    /// The number of entries of each other list.
    pub(crate) sublist_limit: Option<usize>,
    /// The page of a configured list. The entries outside it need no state.
    pub(crate) window: Option<PageWindow>,
}

/// A page of a list. Its numbers count only the entries that the user may read.
#[derive(Debug, Clone, Default)]
pub(crate) struct PageRequest {
    pub(crate) after: Option<PageStart>,
    pub(crate) offset: usize,
    pub(crate) limit: usize,
}

/// The entry before a page.
#[derive(Debug, Clone)]
pub(crate) enum PageStart {
    /// Its canonical keys.
    Keys(Vec<Text>),
    /// The provider's own cursor for it. That can reveal entries that the user may not read.
    Cursor(String),
}

/// The end of a page that came from an ordered provider.
#[derive(Debug, Clone)]
pub(crate) struct PageEnd {
    /// Its last entry, if more entries follow. The user may read this entry.
    pub(crate) next_after: Option<PageStart>,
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

/// A list with its ordered provider.
struct PagedList {
    provider: Arc<Provider>,
    keys: KeyValues,
    /// `None` if the read names no single instance. It then needs the beginning of each.
    parent: Option<InstancePath>,
    request: PageRequest,
}

impl Device {
    /// Returns whether a list has an ordered provider.
    pub(crate) fn has_pages(&self, list: NodeId) -> bool {
        let providers = &lock(&self.table).providers;
        providers.iter().any(|provider| provider.offer.path.node == list && provider.has_pages())
    }

    /// Collects the state for a read, and asks ordered providers only for the requested pages.
    pub(crate) async fn gather_pages(
        &self,
        reader: PageReader<'_>,
        demand: &Demand,
        is_wanted: impl Fn(NodeId) -> bool + Sync,
        requested: &RequestedPages,
    ) -> GatheredState {
        let schema = &*self.worker.schema;
        let lists = self.paged_lists(reader, demand, &is_wanted, requested);
        let is_other = |provider: &Provider| {
            !lists.iter().any(|list| std::ptr::eq(Arc::as_ptr(&list.provider), provider))
        };
        let mut state = self.gather_from(reader.user, demand, &is_wanted, &is_other).await;

        // Entries from another source have no position in the order of a provider.
        let is_shared = |list: &PagedList| {
            let has_entries = |report: &DeviceReport| {
                let root = report.root.as_ref();
                let mut parent = list.parent.iter();
                parent.any(|parent| entries_at(schema, root, parent, list.node()).is_some())
            };
            state.reports.iter().any(has_entries)
                || lists.iter().filter(|other| other.overlaps(list)).count() > 1
        };
        let reads = lists.iter().map(|list| list.read(&self.worker, reader, is_shared(list)));
        let reads = Vec::from_iter(reads);

        for (list, answer) in lists.iter().zip(all_of(reads).await) {
            if let Ok((_, end)) = &answer
                && requested.target.as_ref().is_some_and(|(target, _)| *target == list.node())
            {
                state.page_end.clone_from(end);
            }
            if answer.as_ref().is_ok_and(|(page, _)| page.loss.is_some()) {
                state.with_invalid.push(list.node());
            }
            state.add_answer(list.provider.offer.path.clone(), answer.map(|(page, _)| page));
        }
        state
    }

    /// Returns the lists with ordered providers of which `demand` needs only a part.
    fn paged_lists(
        &self,
        reader: PageReader<'_>,
        demand: &Demand,
        is_wanted: impl Fn(NodeId) -> bool,
        requested: &RequestedPages,
    ) -> Vec<PagedList> {
        let schema = &*self.worker.schema;
        let paged = |provider: &Arc<Provider>| {
            let node = provider.offer.path.node;
            let request = match &requested.target {
                Some((target, request)) if *target == node => request.clone()?,
                _ => PageRequest { limit: requested.sublist_limit?, ..PageRequest::default() },
            };

            let demanded = demand.keys_at(schema, node);
            let names_entries = schema.keys(node).iter().any(|key| demanded.contains_key(key));
            if names_entries || !demand.needs(schema, node) || !is_wanted(node) {
                return None;
            }

            let keys = keys_for(schema, &provider.offer.path, demand)?;
            let parent = parent_instance(schema, node, &keys);

            // Without an instance, the agent cannot ask for more entries in place of hidden ones.
            let is_target = requested.target.as_ref().is_some_and(|(target, _)| *target == node);
            let hides_entries = reader.rights.is_some_and(|it| it.has_rules_for_entries_of(node));
            let is_paged = parent.is_some() || !is_target && !hides_entries;
            is_paged.then(|| PagedList { provider: Arc::clone(provider), keys, parent, request })
        };

        let providers = &lock(&self.table).providers;
        providers.iter().filter(|provider| provider.has_pages()).filter_map(paged).collect()
    }
}

impl PagedList {
    fn node(&self) -> NodeId {
        self.provider.offer.path.node
    }

    /// Returns whether both could have entries in the same instance.
    fn overlaps(&self, other: &Self) -> bool {
        let parents = self.parent.as_ref().zip(other.parent.as_ref());
        self.node() == other.node() && parents.is_none_or(|(own, other)| own == other)
    }

    /// Returns the page with its end, or the whole list if it has other sources too.
    async fn read(
        &self,
        worker: &StateWorker,
        reader: PageReader<'_>,
        is_shared: bool,
    ) -> Result<(ProvidedState, Option<PageEnd>), FailedProvider> {
        let part = match &self.parent {
            Some(parent) if !is_shared => {
                let page = self.page(worker, reader, parent).await?;
                return Ok(self.finish(worker, parent, page));
            }
            Some(_) => ListPart::All,
            None => ListPart::Beginnings(self.request.limit),
        };

        let query = ProviderQuery { keys: self.keys.clone(), part };
        match self.provider.read(Arc::clone(reader.user), query).await {
            Ok(whole) => Ok((whole, None)),
            Err(failed) if failed.is_too_large && self.parent.is_some() => {
                let error = ReadError::TooLong("a list with several sources has no pages");
                Err(FailedProvider { reason: error.to_string(), ..failed })
            }
            Err(failed) => Err(failed),
        }
    }

    /// Reads the page. Canonical keys mean nothing to a provider that spells them otherwise, so their
    /// entry must then be sought from the beginning.
    async fn page(
        &self,
        worker: &StateWorker,
        reader: PageReader<'_>,
        parent: &InstancePath,
    ) -> Result<PageBuilder, FailedProvider> {
        let (schema, list) = (&*worker.schema, self.node());
        let mut page = PageBuilder::new(self.request.clone(), reader.rights.cloned());
        let after = match &self.request.after {
            None => None,
            Some(PageStart::Cursor(json)) => {
                Some(EntryCursor { json: json.clone(), is_plain: false })
            }
            Some(PageStart::Keys(values)) => {
                if !self.has_own_cursors() {
                    let after = Some(EntryCursor::from_keys(schema, list, values));
                    let plain = PageBuilder::new(self.request.clone(), reader.rights.cloned());
                    let result = self.fill(worker, reader, (parent, after), plain).await;
                    if result.as_ref().is_ok_and(|page| page.seen == 0) {
                        self.learn_spelling(worker, reader, parent).await?;
                    }
                    if !self.has_own_cursors() {
                        return result;
                    }
                }

                page.sought = Some(schema.list_key(list, values));
                None
            }
        };
        self.fill(worker, reader, (parent, after), page).await
    }

    /// Reads the beginning of the list, if the provider has sent no entry yet. An empty page could
    /// otherwise be the answer to keys that it does not understand.
    async fn learn_spelling(
        &self,
        worker: &StateWorker,
        reader: PageReader<'_>,
        parent: &InstancePath,
    ) -> Result<(), FailedProvider> {
        if !self.provider.has_sent_entries.load(Ordering::Relaxed) {
            let request =
                PageRequest { limit: PROVIDER_CHUNK_ENTRIES_MAX - 1, ..PageRequest::default() };
            self.fill(worker, reader, (parent, None), PageBuilder::new(request, None)).await?;
        }
        Ok(())
    }

    fn has_own_cursors(&self) -> bool {
        self.provider.has_own_cursors.load(Ordering::Relaxed)
    }

    /// Asks for chunks until the page is full and a further readable entry is known, or the list ends.
    async fn fill(
        &self,
        worker: &StateWorker,
        reader: PageReader<'_>,
        (parent, mut after): (&InstancePath, Option<EntryCursor>),
        mut page: PageBuilder,
    ) -> Result<PageBuilder, FailedProvider> {
        let provider = &self.provider;
        let mut cursors = BTreeSet::from_iter(after.iter().map(|it| it.json.clone()));
        let mut received = 0;
        let mut limit_min = 0;

        for _ in 0..PROVIDER_CHUNKS_MAX {
            let limit = page.next_limit(received).max(limit_min);
            let chunk = ListChunk { list: self.node(), parent: parent.clone(), after, limit };
            let part = ListPart::Chunk(chunk.clone());
            let query = ProviderQuery { keys: self.keys.clone(), part };
            let state = provider.read(Arc::clone(reader.user), query).await?;

            if state.extent.may_be_cut(limit) {
                if limit == PROVIDER_CHUNK_ENTRIES_MAX {
                    return Err(provider.failure(&ReadError::OtherInstances));
                }
                (after, limit_min) = (chunk.after, PROVIDER_CHUNK_ENTRIES_MAX);
                continue;
            }

            let (count, last) = (state.extent.count, state.extent.last.clone());
            provider.has_sent_entries.fetch_or(count > 0, Ordering::Relaxed);
            if state.extent.cursors.values().any(|cursor| !cursor.is_plain) {
                provider.has_own_cursors.store(true, Ordering::Relaxed);
            }
            let is_stuck = last.as_ref().is_none_or(|last| !cursors.insert(last.json.clone()));

            let seed = worker.seed;
            let add = move |schema: &Schema| {
                let tree = Tree { root: state.report.root.clone(), seed };
                page.add(schema, &chunk, tree, &state.extent)?;
                Ok(page.with_notes(&chunk, state))
            };
            let added = worker.run(reader.user, count * BYTES_PER_ENTRY, add).await;
            page = added.map_err(|error| provider.failure(&error))?;

            if page.has_more || count < limit {
                return match page.sought {
                    Some(_) => Err(provider.error(&ReadError::NoSuchEntry)),
                    None => Ok(page),
                };
            }
            if is_stuck {
                return Err(provider.failure(&ReadError::Stuck));
            }
            received += count;
            after = last;
        }
        Err(provider.failure(&ReadError::TooManyChunks))
    }

    fn finish(
        &self,
        worker: &StateWorker,
        parent: &InstancePath,
        page: PageBuilder,
    ) -> (ProvidedState, Option<PageEnd>) {
        let PageBuilder { request, entries, marks, loss, seen, last, has_more, .. } = page;
        let mut root = Container::default();
        if let Some(list) = entries {
            root = rooted(&worker.schema, worker.seed, &parent.0, self.node(), list);
        }

        let start_after = |(selector, cursor): (Selector, EntryCursor)| match selector {
            Selector::Keys(values) if !self.has_own_cursors() => PageStart::Keys(values),
            _ => PageStart::Cursor(cursor.json),
        };
        let end = PageEnd {
            next_after: last.filter(|_| has_more).map(start_after),
            count: (!has_more && request.after.is_none()).then_some(seen),
        };
        let report = DeviceReport { root, marks, nodes: vec![self.node()] };
        (ProvidedState { report, loss, extent: ChunkExtent::default() }, Some(end))
    }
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
