//! Refuses a change of a subscription that nothing would serve.
//!
//! That depends on the applications of a member, so the session checks it, and not the leader.
//! Subscriptions that become unserved later raise an alarm.

use super::delivery;
use crate::limits::CONFIGURED_RECEIVERS_MAX;
use crate::service::authorization::access::Authorized;
use crate::service::publisher::datastore::pace_of;
use crate::service::{ClientSession, SessionService};
use quorate_model::datastore::apply::apply_edit;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::access::conceal;
use quorate_model::request::error::RequestError;
use quorate_model::request::events::subscriptions::{Definition, SubscriptionNodes};
use quorate_model::request::filter::demand::is_inside;
use quorate_model::request::operations::{ConfigSource, Datastore, Request, TransactionKind};
use quorate_model::state::view::View;
use quorate_model::yang::tree::Tree;
use quorate_protocols::push::configured::{ConfiguredSubscription, Destination};
use quorate_protocols::push::options::Target;
use quorate_protocols::push::refusal::{Reason, refusal};
use std::sync::Arc;

/// The content that a request gives running, or validates.
enum Proposed<'a> {
    Edit(&'a Edit),
    /// The base of a candidate, and its content.
    Trees(&'a Tree, &'a Tree),
}

impl<'a> Proposed<'a> {
    fn from_request(request: &'a Request, view: &'a View) -> Option<Self> {
        let source = match request {
            Request::EditConfig { target: Datastore::Running, edit, .. }
            | Request::EditData { target: Datastore::Running, edit } => {
                return Some(Self::Edit(edit));
            }
            Request::Transact(transaction) if transaction.kind != TransactionKind::Cancel => {
                return Some(Self::Trees(
                    transaction.candidate.base(),
                    transaction.candidate.tree(),
                ));
            }
            Request::Commit(_) => &ConfigSource::Datastore(Datastore::Candidate),
            Request::CopyConfig { source, target: Datastore::Running }
            | Request::Validate { source } => source,
            _ => return None,
        };

        match source {
            ConfigSource::Inline(edit) => Some(Self::Edit(edit)),
            ConfigSource::Datastore(store) => {
                Some(Self::Trees(&view.running, view.datastore(*store)?))
            }
            ConfigSource::Url(_) => None,
        }
    }

    fn concerns(&self, nodes: SubscriptionNodes<'_>) -> bool {
        match self {
            Self::Edit(edit) => edit.nodes.iter().any(|top| nodes.is_defining(top.node)),
            Self::Trees(before, after) => !nodes.are_same([&before.root, &after.root]),
        }
    }
}

impl ClientSession {
    /// Checks the subscriptions that a request creates or changes.
    pub(in crate::service) async fn check_subscriptions(
        &self,
        access: &Authorized,
        request: &Request,
    ) -> Result<(), RequestError> {
        let Some(nodes) = SubscriptionNodes::from_schema(self.schema()) else { return Ok(()) };
        let view = self.with_own_candidate(self.service.agent.view());
        let is_concerned =
            Proposed::from_request(request, &view).is_some_and(|it| it.concerns(nodes));

        // Another member may just have edited the candidate of the cluster.
        let may_be_behind = view.shares_candidate && matches!(request, Request::Commit(_));
        if !is_concerned && !may_be_behind {
            return Ok(());
        }

        // Without a lease, the request fails later, with the error that suits it.
        let view = self.with_own_candidate(self.service.leased().await.unwrap_or(view));
        let checked = Box::pin(self.check_proposed(access, nodes, &view, request)).await;
        checked.map_err(|mut error| {
            if let Some(rights) = access.rights() {
                conceal(&mut error, rights);
            }
            error
        })
    }

    async fn check_proposed(
        &self,
        access: &Authorized,
        nodes: SubscriptionNodes<'_>,
        view: &View,
        request: &Request,
    ) -> Result<(), RequestError> {
        let (before, after) = match Proposed::from_request(request, view) {
            Some(Proposed::Trees(before, after)) => (before, after.clone()),
            Some(Proposed::Edit(edit)) => {
                let tops = edit.nodes.iter().filter(|top| nodes.is_defining(top.node));
                let part = Edit { nodes: tops.cloned().collect(), ..*edit };
                let (schema, running) = (Arc::clone(self.schema()), view.running.clone());

                // The leader reports the errors of the edit itself.
                let applied = self.work(move || apply_edit(&schema, &running, &part)).await;
                let Ok(edited) = applied else { return Ok(()) };
                (&view.running, edited.tree)
            }
            None => return Ok(()),
        };

        let after = self.with_owners(access, before, after);
        let changed = nodes.changed(&before.root, &after.root);
        let all = nodes.definitions(&after.root);
        let receivers: usize = all.iter().map(|definition| definition.receivers.len()).sum();

        for definition in changed {
            let checked = match self.schema().has_configured_subscriptions() {
                false => check_served_at_all(&self.service),
                true if receivers > CONFIGURED_RECEIVERS_MAX => Err(too_many_receivers()),
                true => self.check_definition(
                    &after,
                    &definition,
                    nodes.find(&before.root, definition.id),
                ),
            };
            checked.map_err(|error| error.at(nodes.path_of(definition.id)))?;
        }
        Ok(())
    }

    fn check_definition(
        &self,
        root: &Tree,
        definition: &Definition,
        old: Option<Definition>,
    ) -> Result<(), RequestError> {
        let server = &self.service.server;
        let ConfiguredSubscription { options, receivers, .. } =
            ConfiguredSubscription::parse(server, &root.root, definition)?;

        match &options.target {
            Target::Stream(request) => {
                let stream = request.stream.as_deref().unwrap_or_default();
                server.streams().events(&server.schema, stream)?;
            }
            Target::Data { selection, trigger } => {
                if let Some(period_ms) = pace_of(self, selection, trigger)?.period_ms() {
                    self.check_period(selection, period_ms)?;
                }
            }
        }

        let needs_application =
            receivers.iter().any(|it| matches!(it.destination, Destination::Application { .. }));

        // A subscription that has its transport already can be changed while the application is away.
        let schema = &*server.schema;
        let transport = definition.entry.leaf(schema, "transport");
        let is_new = old.is_none_or(|old| old.entry.leaf(schema, "transport") != transport);
        if needs_application && is_new {
            delivery::handler(&self.service)?;
        }
        Ok(())
    }
}

/// Checks that the agent serves configured subscriptions, or that an application follows them.
pub(super) fn check_served_at_all(service: &SessionService) -> Result<(), RequestError> {
    let schema = &*service.server.schema;
    let Some(nodes) = SubscriptionNodes::from_schema(schema) else { return Ok(()) };

    let is_follower = |node: &Option<_>| node.is_none_or(|node| is_inside(schema, node, nodes.top));
    if schema.has_configured_subscriptions()
        || service.applications.followed_nodes().iter().any(is_follower)
    {
        return Ok(());
    }

    Err(RequestError::not_supported(
        "nothing serves configured subscriptions: set yang-push to \"configured\", or attach an \
         application that follows /subscriptions",
    ))
}

pub(super) fn too_many_receivers() -> RequestError {
    let message =
        format!("all configured subscriptions can have {CONFIGURED_RECEIVERS_MAX} receivers");
    refusal(Reason::InsufficientResources, message)
}
