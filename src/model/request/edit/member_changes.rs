//! The differences between two revisions, divided by the members whose data they concern.

use crate::base::advice::shell_operand;
use crate::datastore::layout::DataClass;
use crate::datastore::running::Running;
use crate::request::error::{ErrorTag, ErrorType, RequestError};
use crate::yang::schema::Schema;
use crate::yang::tree::Tree;
use smol_str::SmolStr;
use std::collections::BTreeSet;

/// Two views that differ only in the shared data, or only in the node-local data of one member.
pub struct OwnedDifference {
    /// `None` for the shared data.
    pub member: Option<SmolStr>,
    pub before: Tree,
    pub after: Tree,
}

/// Returns the difference of the shared data as the member `viewer` sees it, and then that of each
/// member whose node-local data differ.
pub fn differences_by_owner(
    schema: &Schema,
    old: &Running,
    new: &Running,
    viewer: &str,
) -> Vec<OwnedDifference> {
    let before = old.view(viewer);
    let after = with_local_data_of(new, &new.shared, &before);
    let mut differences = vec![OwnedDifference { member: None, before, after }];

    for member in old.owners().chain(new.owners()).collect::<BTreeSet<_>>() {
        let before = with_local_data_of(new, &new.shared, &old.view(member));
        let after = new.view(member);
        if before.digest(schema) != after.digest(schema) {
            differences.push(OwnedDifference { member: Some(member.clone()), before, after });
        }
    }
    differences
}

/// Returns the shared data of `view` with the node-local data of `other`, by the layout of `running`.
pub fn with_local_data_of(running: &Running, view: &Tree, other: &Tree) -> Tree {
    let Some(layout) = running.layout() else { return view.clone() };
    let shared = layout.part(view.root.as_ref(), DataClass::Shared, view.root.as_ref());
    let local = layout.part(other.root.as_ref(), DataClass::Local, other.root.as_ref());
    Tree { root: layout.join(shared.as_ref(), local.as_ref()), seed: view.seed }
}

/// Checks a rollback that changes nothing in the view of `member` (PROTOCOL D5).
///
/// # Errors
/// The revision differs in the data of other members, so an ok would not be true.
pub fn check_idle_rollback(
    schema: &Schema,
    revision: u64,
    earlier: &Running,
    running: &Running,
    member: &str,
) -> Result<(), RequestError> {
    let others: Vec<SmolStr> = differences_by_owner(schema, earlier, running, member)
        .into_iter()
        .filter_map(|difference| difference.member)
        .filter(|name| name != member && running.owners().any(|owner| owner == name))
        .collect();
    let Some(first) = others.first() else { return Ok(()) };

    let message = format!(
        "nothing has changed, because revision {revision} differs only in the node-local data of {}. \
         A rollback is for one member: quorate cluster rollback {revision} {}",
        others.join(", "),
        shell_operand(first)
    );
    Err(RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
        .tagged("quorate:other-member"))
}
