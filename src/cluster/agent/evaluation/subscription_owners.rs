//! Gives each configured subscription that a change touches its owner. Only the leader sees every kind
//! of change together with its user, so it does this.

use super::Evaluation;
use crate::agent::request::leader_request::{LeaderRequest, RequestedChange};
use crate::replication::state::State;
use quorate_model::datastore::footprint::Footprint;
use quorate_model::nacm::rights::Rights;
use quorate_model::request::events::subscriptions::owner::{
    ChangeKind, Owner, OwnerKind, OwnerWriter,
};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;

/// The author of a change.
#[derive(Debug, Clone)]
pub(in crate::agent) enum ChangeAuthor {
    User(Owner),
    /// The first configuration comes from the software of the device. The owners that it names stay.
    Device(Owner),
}

impl ChangeAuthor {
    /// Returns `None` if the owners stay as they are, as they do when the agent loads startup.
    pub(in crate::agent) fn for_request(
        schema: &Schema,
        head: &State,
        request: &LeaderRequest,
    ) -> Option<Self> {
        if !schema.has_configured_subscriptions() {
            return None;
        }

        let epoch = head.web_logins.epochs.get(request.identity.user.as_str());
        let owner = Owner::new(&request.identity, epoch.map_or(0, |epoch| epoch.number));
        if request.session().is_some() {
            return Some(Self::User(owner));
        }

        let is_first = matches!(request.content.change(), Some(RequestedChange::Initial(_)));
        is_first.then_some(Self::Device(Owner { kind: OwnerKind::Recovery, ..owner }))
    }
}

impl Evaluation {
    /// Puts back the owners that a user has left out. That needs no right, so it precedes the check.
    pub(super) fn keep_owners(&self, after: &mut Tree) {
        if let Some(ChangeAuthor::User(_)) = &self.author
            && let Some(writer) = OwnerWriter::from_schema(&self.schema)
        {
            writer.keep_owners(&self.before, after);
        }
    }

    /// Returns the requested content with its new owners.
    pub(super) fn with_owners(
        &self,
        (mut after, footprint): (Tree, Option<Footprint>),
        nacm_rights: Option<&Rights>,
    ) -> (Tree, Option<Footprint>) {
        let Some(author) = &self.author else { return (after, footprint) };
        let writer = OwnerWriter::from_schema(&self.schema);
        let Some(writer) = writer.filter(|found| found.is_concerned(&self.before, &after)) else {
            return (after, footprint);
        };

        let kind = match nacm_rights {
            Some(_) => ChangeKind::Restricted,
            None if footprint == Some(Footprint::everything()) => {
                ChangeKind::ReplaceByAdministrator
            }
            None => ChangeKind::ByAdministrator,
        };
        match author {
            ChangeAuthor::User(owner) => writer.take_over(&self.before, &mut after, owner, kind),
            ChangeAuthor::Device(owner) => writer.adopt(&mut after, owner),
        }

        // Another change may name a filter that this one edits, so the two cannot be merged.
        (after, None)
    }
}
