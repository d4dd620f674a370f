//! Reads: of the newest data, as far as the user may read them, with the state of the device.

use crate::app_host::link::ApplicationLink;
use crate::app_host::pages::{PageEnd, RequestedPages};
use crate::app_protocol::requests::ChangeSide;
use crate::runtime::computations::filter_failed;
use crate::service::ClientSession;
use crate::service::authorization::access::Authorized;
use crate::service::read::consistency::ReadView;
use crate::service::read::device_state::{StateGaps, state_for_page, with_device_state};
use crate::service::read::own_state::names_locked_nodes;
use crate::service::read::reply_memory::copied_bytes;
use crate::service::write::resources::ResourceVersion;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::etag_revisions::ClientEtags;
use quorate_model::nacm::configuration::nacm_node;
use quorate_model::request::error::RequestError;
use quorate_model::request::etags::{ConditionalRead, UNCHANGED};
use quorate_model::request::operations::{Datastore, ViewScope};
use quorate_model::state::operational::device::DeviceReport;
use quorate_model::state::read::{Consistency, Read, ReadOutput, Reading};
use quorate_model::state::server::Server;
use quorate_model::state::view::{ClusterView, View};
use quorate_model::yang::origin::Provenance;
use quorate_model::yang::print::LateDefaults;
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::{KeyPath, Tree};
use quorate_model::yang::xpath::Origins;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The optional properties of a read.
#[derive(Default)]
pub(crate) struct ReadOptions {
    /// How new the data must be. The settings have the default.
    pub(crate) consistency: Option<Consistency>,
    pub(crate) scope: ViewScope,
    /// The private candidate of the session, if it has one.
    pub(crate) private: Option<Tree>,
    /// The data that replace running, with the edits that the client has not committed yet.
    pub(crate) draft: Option<Tree>,
    /// The etags of the data that the client has.
    pub(crate) etags: ClientEtags,
    /// The beginning of the URLs in the state.
    pub(crate) web_origin: Option<String>,
    /// The configuration whose version the answer must have.
    pub(crate) resource: Option<KeyPath>,
    /// True for alarms, which are needed most when there is no majority.
    pub(crate) needs_no_majority: bool,
    pub(crate) pages: RequestedPages,
}

/// The answer to a read.
pub(crate) struct Answered {
    pub(crate) output: ReadOutput,
    /// The state of the cluster at the time of the data, with their revision.
    pub(crate) cluster: Arc<ClusterView>,
    /// The paths of the providers whose state is missing.
    pub(crate) incomplete: Vec<String>,
    /// True if more than invalid values is missing, so that data may exist which the output lacks.
    pub(crate) may_lack_data: bool,
    /// True if the data may lack acknowledged changes.
    pub(crate) is_stale: bool,
    /// True if access rules may hide data from the user.
    pub(crate) is_partial: bool,
    /// The etag of the root, if the client has asked for it.
    pub(crate) etag: Option<String>,
    pub(crate) version: Option<ResourceVersion>,
    /// Set if the output has only the wanted page of the selected list.
    pub(crate) page_end: Option<PageEnd>,
}

impl ClientSession {
    /// Answers a read.
    ///
    /// # Errors
    /// Access is denied, this node may be behind the cluster, or the filter takes too long.
    pub(crate) async fn read(
        &self,
        read: Read,
        options: ReadOptions,
    ) -> Result<Answered, RequestError> {
        let record = self.record_read(&read);
        let result = self.read_newest(read, options).await;
        self.service.server.statistics.reads.fetch_add(result.is_ok().into(), Ordering::Relaxed);

        record.finish_with(&result, |text, answered| match &answered.output {
            ReadOutput::Tree(tree, _) | ReadOutput::Data(tree, ..) => text.data(tree.root.as_ref()),
            ReadOutput::Schema(_) => None,
        });
        result
    }

    /// Returns whether a read can get a page of `list` without the other entries.
    pub(crate) fn has_pages(&self, list: NodeId) -> bool {
        self.service.device.has_pages(list)
    }

    async fn read_newest(
        &self,
        read: Read,
        options: ReadOptions,
    ) -> Result<Answered, RequestError> {
        let ReadOptions {
            consistency: explicit,
            scope,
            private,
            draft,
            etags,
            web_origin,
            resource,
            needs_no_majority,
            pages,
        } = options;
        let consistency = self.consistency_for(&read, explicit).filter(|_| !needs_no_majority);

        // An operator who repairs a member that is cut off must see the data that it uses.
        let is_repair =
            scope.is_local && scope.member.is_none() && self.is_recovery() && explicit.is_none();
        let repair_view =
            self.service.usable_view().filter(|view| is_repair && view.cluster.leader.is_none());
        let ReadView { mut view, is_stale } = match repair_view {
            Some(view) => ReadView { view, is_stale: true },
            None => self.view_to_read(consistency).await?,
        };

        let (module, operation) = read.name();
        let access = self.authorize(&view, module, operation).await?;
        let is_partial = access.is_partial();

        if is_repair && let Some(running) = view.provisional.clone() {
            view = Arc::new(View { running, ..View::clone(&view) });
        }
        if scope != ViewScope::default() {
            view = Arc::new(View { running: view.running_in(&scope)?, ..View::clone(&view) });
        }
        if let Some(running) = draft {
            view = Arc::new(View { running, ..View::clone(&view) });
        }
        if let Some(datastore @ (Datastore::Candidate | Datastore::Startup)) = read.datastore() {
            self.check_own_view(&scope)?;
            view = Box::pin(self.view_with(view, datastore, private)).await?;
        }
        if web_origin.is_some() {
            view = Arc::new(View { web_origin, ..View::clone(&view) });
        }

        if let Some(path) = resource
            && let Some(datastore) = read.datastore()
        {
            let version = Box::pin(self.version_of(&access, &view, datastore, path)).await?;
            let answered = self.answer(access, read, view, &pages).await?;
            return Ok(Answered { version: Some(version), is_stale, is_partial, ..answered });
        }

        // Only `<get-config>` and `<get-data>` have etags, and state has none.
        let answered = if etags.is_empty() || read.has_state() || read.datastore().is_none() {
            self.answer(access, read, view, &pages).await?
        } else {
            Box::pin(self.answer_changed(access, read, view, etags)).await?
        };
        Ok(Answered { is_stale, is_partial, ..answered })
    }

    /// Returns how new the data of a read must be, or `None` if the state of this node is enough.
    fn consistency_for(&self, read: &Read, explicit: Option<Consistency>) -> Option<Consistency> {
        let is_candidate = read.datastore() == Some(Datastore::Candidate);
        let is_replicated = read.reads_running(self.schema())
            || (is_candidate && self.service.agent.view().shares_candidate);

        if is_replicated {
            Some(explicit.unwrap_or(self.service.limits.reads.consistency))
        } else if is_candidate && !self.is_recovery() {
            // The candidate belongs to this node, but the rules for it do not.
            Some(Consistency::Leased)
        } else {
            None
        }
    }

    /// Returns the view with a datastore that the agent does not have: startup, or a private
    /// candidate.
    pub(in crate::service) async fn view_with(
        &self,
        view: Arc<View>,
        datastore: Datastore,
        private: Option<Tree>,
    ) -> Result<Arc<View>, RequestError> {
        match datastore {
            Datastore::Startup => {
                let startup = self.startup(&view).await?;
                Ok(Arc::new(View { startup, ..View::clone(&view) }))
            }
            Datastore::Candidate if private.is_some() => {
                Ok(Arc::new(View { candidate: private, ..View::clone(&view) }))
            }
            Datastore::Candidate => Ok(self.with_own_candidate(view)),
            Datastore::Running => Ok(view),
        }
    }

    /// Returns the view with the shared candidate as this session sees it.
    pub(in crate::service) fn with_own_candidate(&self, view: Arc<View>) -> Arc<View> {
        match &view.authors_candidate {
            Some((author, tree)) if self.has_key(*author) => {
                Arc::new(View { candidate: Some(tree.clone()), ..View::clone(&view) })
            }
            Some(_) | None => view,
        }
    }

    /// Answers with the data that have changed since the client got its etags.
    async fn answer_changed(
        &self,
        access: Authorized,
        read: Read,
        view: Arc<View>,
        etags: ClientEtags,
    ) -> Result<Answered, RequestError> {
        let source = read.datastore().and_then(|datastore| view.datastore(datastore));
        let source = source.cloned().unwrap_or_default();
        // New access rules can show the user other data, although those have not changed.
        let rules = if self.is_recovery() { None } else { nacm_node(self.schema()).map(Some) };
        let conditional = ConditionalRead {
            etags,
            versions: view.versions.clone(),
            rules,
            trees: [view.running.clone(), source],
        };

        let etag = conditional.root();
        if etag.as_deref() == Some(UNCHANGED) {
            let nothing = Tree::empty(view.running.seed);
            let late = LateDefaults::default();
            let output = match read {
                Read::GetData { .. } => {
                    ReadOutput::Data(nothing, late, Origins::Hidden, Provenance::default())
                }
                _ => ReadOutput::Tree(nothing, late),
            };
            return Ok(Answered {
                output,
                cluster: Arc::clone(&view.cluster),
                incomplete: Vec::new(),
                may_lack_data: false,
                is_stale: false,
                is_partial: false,
                etag,
                version: None,
                page_end: None,
            });
        }

        let mut answered = self.answer(access, read, view, &RequestedPages::default()).await?;
        if let ReadOutput::Tree(tree, _) | ReadOutput::Data(tree, ..) = &mut answered.output {
            conditional.mark(tree);
        }
        Ok(Answered { etag, ..answered })
    }

    /// Answers a read from running before or after the change that an application is asked about.
    ///
    /// # Errors
    /// The request is not open, or the filter takes too long.
    pub(crate) async fn read_open_change(
        &self,
        read: Read,
        server: &Arc<Server>,
        link: &ApplicationLink,
        (id, side): (u64, ChangeSide),
    ) -> Result<Answered, RequestError> {
        let (_unrestricted, [before, after]) = Self::authorize_open_change(link, id)?;
        let running = if side == ChangeSide::Before { before } else { after };

        let view = Arc::new(View { running, ..View::clone(&self.service.agent.view()) });
        let reading =
            Reading { read, server: Arc::clone(server), view, rights: None, device: Vec::new() };
        self.evaluate(reading).await
    }

    /// Answers an authorized read from `view`.
    pub(super) async fn answer(
        &self,
        access: Authorized,
        read: Read,
        mut view: Arc<View>,
        pages: &RequestedPages,
    ) -> Result<Answered, RequestError> {
        if access.rights().is_some()
            && let Some(datastore) = read.datastore()
        {
            // The other datastores are left out, so that the filter cannot reach hidden data.
            let running = Tree::empty(view.running.seed);
            let mut shown = View { running, candidate: None, startup: None, ..View::clone(&view) };
            if let Some(source) = view.datastore(datastore).cloned() {
                let needs_all = names_locked_nodes(self.schema(), &view, read.filter());
                let excerpt =
                    |steps: &Steps<'_>| (!needs_all).then(|| read.excerpt(self.schema(), steps))?;
                let tree = self.readable_excerpt(&access, datastore, source, excerpt).await?;
                match datastore {
                    Datastore::Running => shown.running = tree,
                    Datastore::Candidate => shown.candidate = Some(tree),
                    Datastore::Startup => shown.startup = Some(tree),
                }
            }
            view = Arc::new(shown);
        }

        let mut reading = Reading {
            read,
            server: Arc::clone(&self.service.server),
            view,
            rights: access.rights().cloned(),
            device: Vec::new(),
        };
        let mut gaps = StateGaps::default();
        if reading.read.has_state() && self.service.device.has_state() {
            // Other reads do not pay for the size of this future.
            (reading, gaps) = Box::pin(with_device_state(self, reading, pages)).await?;
        }

        if reading.read.is_operational() {
            let marks = self.service.unapplied_nodes(reading.device.iter());
            reading
                .device
                .extend((!marks.is_empty()).then(|| DeviceReport { marks, ..Default::default() }));
        }

        if let Some(window) = pages.window.clone().filter(|_| !reading.device.is_empty()) {
            reading.device = Box::pin(state_for_page(self, &reading, window)).await;
        }

        let answered = self.evaluate(reading).await?;
        gaps.check(self.schema(), &answered.output)?;
        let StateGaps { incomplete, may_lack_data, page_end, .. } = gaps;
        Ok(Answered { incomplete, may_lack_data, page_end, ..answered })
    }

    /// Applies the filter of a read that has all its sources.
    async fn evaluate(&self, reading: Reading) -> Result<Answered, RequestError> {
        let cluster = Arc::clone(&reading.view.cluster);
        let reading = Arc::new(reading);
        let output = self.counted(|| self.filter(Arc::clone(&reading))).await?;

        // Even freeing a long filter takes long.
        if !reading.is_short() {
            drop(self.service.computations.with_deferred_drop(reading));
        }
        Ok(Answered {
            output,
            cluster,
            incomplete: Vec::new(),
            may_lack_data: false,
            is_stale: false,
            is_partial: false,
            etag: None,
            version: None,
            page_end: None,
        })
    }

    /// Returns the result of a read, and the bytes that it does not share with the datastore.
    async fn filter(&self, reading: Arc<Reading>) -> Result<(ReadOutput, usize), RequestError> {
        let is_short = reading.is_short();
        let service = self.service.clone();
        let evaluate = move |steps: &Steps<'_>| {
            let own_state = || service.own_state(&reading.view, reading.read.filter());
            let result = reading.answer(own_state, steps)?;

            let source = reading.read.datastore().and_then(|it| reading.view.datastore(it));
            let bytes = match (&result, source) {
                (Ok(ReadOutput::Tree(tree, _) | ReadOutput::Data(tree, ..)), Some(source)) => {
                    copied_bytes(tree, source, steps)?
                }
                _ => 0,
            };
            Ok(result.map(|output| (output, bytes)))
        };

        let result = self.service.computations.filter(&self.user, is_short, evaluate).await;
        result.map_err(filter_failed)?
    }
}
