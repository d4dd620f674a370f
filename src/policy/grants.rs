//! Decides who may use the operations of the cluster, and earlier revisions.
//!
//! A join token gives access to all data. So it is not enough that the rules do not deny an
//! operation: the user must be an administrator, or have a rule that names it.

use quorate_model::base::identity::Identity;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::nacm::configuration::Nacm;
use quorate_model::nacm::grants::is_granted_by_name;
use quorate_model::nacm::rights::Rights;
use quorate_model::request::access::operation_node;
use quorate_model::state::operational::cluster::MODULE;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Tree;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The operation that returns to an earlier revision.
pub(crate) const ROLLBACK: &str = "rollback-to-revision";
/// The operation that shows the changes of an earlier revision.
pub(crate) const GET_CHANGES: &str = "get-changes";
/// The operation that needs no grant, because every client can lose a reply.
const GET_OUTCOME: &str = "get-outcome";
/// The operation with which a member discards its data.
const REJOIN: &str = "rejoin";

/// Returns the operation `rejoin` unless these rights suffice for it. It discards all data, whatever the
/// user may write. So a grant is not enough: the rights must be unlimited, or a rule must name it.
pub(crate) fn withheld_rejoin(schema: &Schema, rights: Option<&Rights>) -> Option<NodeId> {
    let limited = rights.filter(|rights| !rights.are_unlimited())?;
    operation_node(schema, MODULE, REJOIN).filter(|rpc| !limited.permits_by_name(*rpc))
}

/// The inputs from which the grants of one user follow.
pub(crate) struct Grants {
    pub(crate) schema: Arc<Schema>,
    pub(crate) running: Tree,
    pub(crate) identity: Identity,
    /// True for a user with `admin = true`.
    pub(crate) is_admin: bool,
}

impl Grants {
    /// Returns whether an operation is granted. The access rules can still deny it.
    pub(crate) fn include(&self, operation: &str, steps: &Steps<'_>) -> Result<bool, Stopped> {
        let nacm = Nacm::from_tree(&self.schema, &self.running);
        if self.is_admin || nacm.is_some_and(|nacm| nacm.has_in_admin_group(&self.identity)) {
            return Ok(true);
        }
        self.has_rule_naming(operation, steps)
    }

    /// Returns the operation that the user needs in order to see earlier revisions. They can contain
    /// data that were deleted for a good reason, so that needs a rule of its own, or the right to
    /// return to them.
    pub(crate) fn operation_for_history(&self, steps: &Steps<'_>) -> Result<&'static str, Stopped> {
        if !self.has_rule_naming(GET_CHANGES, steps)? && self.include(ROLLBACK, steps)? {
            return Ok(ROLLBACK);
        }
        Ok(GET_CHANGES)
    }

    /// Returns the operations of the cluster that are not granted.
    pub(crate) fn denied(&self, steps: &Steps<'_>) -> Result<BTreeSet<NodeId>, Stopped> {
        let mut denied = BTreeSet::new();
        let rpcs = self.schema.names.rpcs.iter();
        for rpc in rpcs.filter(|rpc| *self.schema.module_of(**rpc).name == *MODULE) {
            let needed = match &*self.schema.node(*rpc).name {
                GET_OUTCOME => continue,
                GET_CHANGES => self.operation_for_history(steps)?,
                name => name,
            };
            denied.extend((!self.include(needed, steps)?).then_some(*rpc));
        }
        Ok(denied)
    }

    fn has_rule_naming(&self, operation: &str, steps: &Steps<'_>) -> Result<bool, Stopped> {
        let rpc = operation_node(&self.schema, MODULE, operation);
        match Nacm::from_tree(&self.schema, &self.running).zip(rpc) {
            Some((nacm, rpc)) => is_granted_by_name(nacm, &self.identity, rpc, steps),
            None => Ok(false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::datastore::apply::tree_of;
    use quorate_model::document::read_fragment;
    use quorate_model::yang::libyang::compile_for_test;

    const MODEL: &str = "module quorate-cluster { namespace urn:c; prefix c; rpc get-changes; rpc rollback-to-revision; }";

    #[test]
    fn a_grant_needs_an_administrator_or_a_rule_with_a_name() {
        let standard = include_str!("../../yang/standard/ietf-netconf-acm.yang");
        let schema = compile_for_test(&[("ietf-netconf-acm", standard), (MODULE, MODEL)]);
        let steps = Steps::only(u64::MAX);

        // Each row has the group, the flag `admin`, and the operation that a rule permits.
        for row @ (group, is_admin, named, may_roll_back, for_history) in [
            ("staff", false, "*", false, GET_CHANGES),
            ("staff", true, "*", true, ROLLBACK),
            ("admin", false, "*", true, ROLLBACK),
            ("staff", false, ROLLBACK, true, ROLLBACK),
            ("guests", false, ROLLBACK, false, GET_CHANGES),
            ("staff", false, GET_CHANGES, false, GET_CHANGES),
            ("staff", true, GET_CHANGES, true, GET_CHANGES),
        ] {
            let rules = format!(
                "<nacm xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-acm'><rule-list><name>a</name>\
                 <group>staff</group><rule><name>a</name><rpc-name>{named}</rpc-name>\
                 <action>permit</action></rule></rule-list></nacm>"
            );
            let rules = read_fragment(&rules, &schema).unwrap();
            let grants = Grants {
                schema: Arc::clone(&schema),
                running: tree_of(&schema, Default::default(), &rules).unwrap(),
                identity: Identity { groups: vec![group.into()], ..Identity::for_user("ann") },
                is_admin,
            };

            assert_eq!(grants.include(ROLLBACK, &steps).unwrap(), may_roll_back, "{row:?}");
            assert_eq!(grants.operation_for_history(&steps).unwrap(), for_history, "{row:?}");
        }
    }
}
