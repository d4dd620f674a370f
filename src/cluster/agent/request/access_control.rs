//! The part of access control (RFC 8341) that the agent decides: whose changes are checked.
//! Sessions check protocol operations and reads themselves.

use crate::agent::request::leader_request::RequestedChange;
use crate::replication::state::State;
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::{Incarnation, LogIndex, Revision, TxId};
use quorate_model::base::limits::USER_CLASSES_MAX;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::edit::DefaultOperation;
use quorate_model::nacm::configuration::Nacm;
use quorate_model::nacm::rights::Rights;
use quorate_model::request::access::{BASE_MODULE, Enforcement, check_operation};
use quorate_model::request::error::RequestError;
use quorate_model::state::operational::cluster;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Tree;
use smol_str::SmolStr;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The modules whose data decide who may log in, and with which rights.
const ACCESS_MODULES: [&str; 6] = [
    "ietf-keystore",
    "ietf-netconf-acm",
    "ietf-netconf-server",
    "ietf-system",
    "ietf-truststore",
    "openconfig-system",
];

/// Returns whether a top-level node has data of `ACCESS_MODULES`, or the users of `logins.users`.
pub(in crate::agent) fn is_access_data(schema: &Schema, top: NodeId) -> bool {
    ACCESS_MODULES.contains(&&*schema.module_of(top).name)
        || schema.secrets.of_logins.iter().any(|leaf| schema.ancestors(*leaf).last() == Some(top))
}

/// A user whose change must be checked.
#[derive(Debug, Clone)]
pub(in crate::agent) struct Requester {
    identity: Identity,
    /// The rights at the last change of this user. The rules may have changed since.
    cached_rights: Option<Arc<Rights>>,
}

impl Requester {
    /// Returns the rights under the rules in `running`, or `None` if the schema has no access control.
    pub(in crate::agent) fn rights(
        &self,
        schema: &Arc<Schema>,
        running: &Tree,
        steps: &Steps<'_>,
    ) -> Result<Option<Arc<Rights>>, Stopped> {
        let Some(nacm) = Nacm::from_tree(schema, running) else { return Ok(None) };
        Ok(Some(match self.cached_rights.as_ref().filter(|cached| cached.follow_from(nacm)) {
            Some(cached) => Arc::clone(cached),
            None => Arc::new(Rights::new(schema, nacm, &self.identity, steps)?),
        }))
    }
}

/// Caches the rights of the users who have made changes recently. The agent does not share them
/// with the sessions, because then the steps of an evaluation would depend on other threads.
#[derive(Debug, Default)]
pub(in crate::agent) struct RightsCache(VecDeque<(Identity, Arc<Rights>)>);

impl RightsCache {
    /// Returns the user of a session for an evaluation, or `None` if nothing is checked.
    pub(in crate::agent) fn requester(&self, identity: &Identity) -> Option<Requester> {
        (!identity.recovery).then(|| {
            let cached = self.0.iter().find(|(cached, _)| cached == identity);
            Requester {
                identity: identity.clone(),
                cached_rights: cached.map(|(_, rights)| Arc::clone(rights)),
            }
        })
    }

    /// Caches the rights that an evaluation has used.
    pub(in crate::agent) fn insert(
        &mut self,
        identity: &Identity,
        rights: Option<&Arc<Rights>>,
        bytes_max: usize,
    ) {
        let Some(rights) = rights.cloned() else { return };
        match self.0.iter_mut().find(|(cached, _)| cached == identity) {
            Some((_, cached)) => *cached = rights,
            None => self.0.push_front((identity.clone(), rights)),
        }
        let mut bytes = 0;
        let fitting = self.0.iter().take_while(|(_, rights)| {
            bytes += rights.bytes;
            bytes <= bytes_max
        });
        self.0.truncate(fitting.count().min(USER_CLASSES_MAX));
    }
}

/// Checks the protocol operation of a change once more, because its origin may have had older rules.
/// The error has no path: the origin adds it.
pub(in crate::agent) fn check_change_operation(
    schema: &Schema,
    rights: &Rights,
    change: &RequestedChange,
) -> Result<(), RequestError> {
    let check = |name| check_operation(schema, rights, BASE_MODULE, name);
    let checked = match change {
        RequestedChange::Edit(edit) if edit.default_operation == DefaultOperation::Replace => {
            check("copy-config").or_else(|_| check("edit-config"))
        }
        RequestedChange::Edit(_) => check("edit-config"),
        RequestedChange::Replace(..) => check("copy-config"),
        RequestedChange::Candidate { .. } => check("commit"),
        RequestedChange::Restore(_) => {
            check_operation(schema, rights, cluster::MODULE, "rollback-to-revision")
        }
        RequestedChange::Initial(_)
        | RequestedChange::Cancel { .. }
        | RequestedChange::Rollback(_)
        | RequestedChange::Validate(..) => Ok(()),
    };
    checked.map_err(|error| RequestError { path: None, ..error })
}

/// Where a request came from, for the audit log. Only its origin knows this.
#[derive(Debug, Clone)]
pub(in crate::agent) struct RequestSource {
    pub(in crate::agent) host: SmolStr,
    pub(in crate::agent) transport: &'static str,
    pub(in crate::agent) operation: &'static str,
}

/// A committed change that its origin may not have applied and written to its audit log yet.
#[derive(Debug, Clone, Copy)]
pub(in crate::agent) struct UnauditedChange {
    pub(in crate::agent) index: LogIndex,
    pub(in crate::agent) revision: Revision,
    pub(in crate::agent) txid: TxId,
}

/// For each origin, at most `UNLOGGED_CHANGES_MAX` changes, oldest first.
pub(in crate::agent) type UnauditedChanges = BTreeMap<Incarnation, VecDeque<UnauditedChange>>;

/// Returns whether the access rules of a state are enforced.
pub(in crate::agent) fn enforcement(state: &State, own: &Schema) -> Enforcement {
    Nacm::from_tree(state.models(own), &state.running.shared)
        .map(Enforcement::from_nacm)
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::{Arc, Identity, Nacm, Rights, RightsCache, Steps, Tree, USER_CLASSES_MAX};
    use quorate_model::base::limits::KNOWN_RIGHTS_BYTES_MAX;
    use quorate_model::yang::libyang::compile_for_test;
    use quorate_model::yang::tree::Seed;

    #[test]
    fn the_rights_of_the_newest_users_are_kept_within_the_limits() {
        let module = include_str!("../../../../yang/ietf/ietf-netconf-acm.yang");
        let schema = compile_for_test(&[("ietf-netconf-acm", module)]);
        let empty = Tree::empty(Seed(1));
        let nacm = Nacm::from_tree(&schema, &empty).unwrap();
        for (bytes, kept) in [(1, USER_CLASSES_MAX), (KNOWN_RIGHTS_BYTES_MAX / 3, 3)] {
            let mut known = RightsCache::default();
            let users: Vec<_> =
                (0..=kept).map(|number| Identity::for_user(number.to_string())).collect();
            for user in &users {
                let mut rights = Rights::new(&schema, nacm, user, &Steps::only(u64::MAX)).unwrap();
                rights.bytes = bytes;
                known.insert(user, Some(&Arc::new(rights)), KNOWN_RIGHTS_BYTES_MAX);
            }
            assert!(known.0.iter().map(|(user, _)| user).eq(users.iter().skip(1).rev()));
        }
    }
}
