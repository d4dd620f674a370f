//! Tells the web page which controls a user can use.

use crate::service::ClientSession;
use crate::service::passwords::change_own;
use quorate_model::nacm::permissions::Permissions;
use quorate_model::request::access::{BASE_MODULE, operation_node};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::NodeId;
use std::collections::BTreeSet;

/// Returns the permissions at each path.
pub(crate) async fn permissions(
    session: &ClientSession,
    paths: &[InstancePath],
) -> Vec<Permissions> {
    let Some(rights) = session.current_rights().await else {
        return vec![Permissions::ALL; paths.len()];
    };
    let may_run = |name| {
        operation_node(session.schema(), BASE_MODULE, name)
            .is_none_or(|rpc| rights.may_execute(rpc))
    };
    let may_commit = may_run("edit-config") && may_run("commit");

    let by_rules = paths.iter().map(|path| rights.permissions(path));
    by_rules.map(|found| if may_commit { found } else { found.read_only() }).collect()
}

/// Returns the operations that always fail for this user.
pub(crate) async fn unusable_operations(session: &ClientSession) -> BTreeSet<NodeId> {
    let mut unusable = session.forbidden_operations().await;
    if session.own_password_leaf(&session.service.agent.view()).is_err() {
        unusable.extend(operation_node(
            session.schema(),
            change_own::MODULE,
            change_own::OPERATION,
        ));
    }
    unusable
}
