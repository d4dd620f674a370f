//! Selects the nodes of a partial lock (RFC 5717), in the data that the user may read.

use crate::base::limits::{PARTIAL_LOCK_NODES_MAX, PARTIAL_LOCK_STEPS_MAX};
use crate::base::steps::Steps;
use crate::datastore::footprint::instance_path;
use crate::datastore::partial_locks::PartialStep;
use crate::management::access::PARTIAL_LOCK_MODULE;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::instances::{Instances, step_of};
use crate::management::path_edit::key_of;
use crate::management::request::{Datastore, Request};
use crate::service::ClientSession;
use crate::service::write::requests::{NotAccepted, RequestOptions};
use crate::yang::path::InstancePath;
use crate::yang::schema::Schema;
use crate::yang::tree::{KeyPath, Tree};
use crate::yang::xpath::{CompiledExpression, ReportedTree, selected_paths};
use std::collections::BTreeSet;
use std::sync::Arc;

impl ClientSession {
    /// Locks the nodes that the expressions select. Returns the id of the lock, and its nodes.
    pub(crate) async fn lock_part(
        &self,
        selects: Vec<CompiledExpression>,
        options: RequestOptions,
    ) -> Result<(u32, Vec<InstancePath>), NotAccepted> {
        let view = self.service.leased().await?;
        let access = self.authorize(&view, PARTIAL_LOCK_MODULE, "partial-lock").await?;
        let tree = self.readable(&access, Datastore::Running, view.running.clone()).await?;
        let (schema, searched) = (Arc::clone(self.schema()), tree.clone());
        let nodes = self.work(move || selected(&schema, &searched, &selects)).await?;
        let accepted = self.request(Request::Partial(PartialStep::Lock(nodes)), options).await?;
        let view = self.service.agent.view();
        let granted = || {
            let id = accepted.output?.first()?.1.parse().ok()?;
            let nodes = view.partial_locks.get(id)?.nodes.iter();
            Some((id, nodes.map(|node| instance_path(self.schema(), node, &[&tree])).collect()))
        };
        Ok(granted().ok_or_else(|| {
            RequestError::new(ErrorType::Protocol, ErrorTag::OperationFailed, "the session is over")
        })?)
    }
}

fn selected(
    schema: &Schema,
    tree: &Tree,
    selects: &[CompiledExpression],
) -> Result<Vec<KeyPath>, RequestError> {
    let (steps, mut nodes) = (Steps::only(PARTIAL_LOCK_STEPS_MAX), BTreeSet::new());
    let denied =
        |message| RequestError::new(ErrorType::Protocol, ErrorTag::ResourceDenied, message);
    for select in selects {
        let paths = selected_paths(
            &mut ReportedTree::explicit(schema, tree, &steps),
            select,
            PARTIAL_LOCK_NODES_MAX + 1,
        );
        nodes.extend(
            paths
                .map_err(|error| denied(format!("the expression cannot be evaluated: {error}")))?,
        );
        // The root has no instance identifier, so it stands for the top-level nodes.
        if nodes.remove(&KeyPath::default()) {
            let top = Instances::of(tree.root.iter())
                .take(PARTIAL_LOCK_NODES_MAX + 1)
                .map(|it| step_of(schema, it));
            nodes.extend(top.map(|step| KeyPath(vec![(step.node, key_of(schema, &step))])));
        }
        if nodes.len() > PARTIAL_LOCK_NODES_MAX {
            let message = format!(
                "a partial lock can have {PARTIAL_LOCK_NODES_MAX} nodes: lock their parent"
            );
            return Err(denied(message).tagged("quorate:too-many-locks"));
        }
    }
    Ok(Vec::from_iter(nodes))
}
