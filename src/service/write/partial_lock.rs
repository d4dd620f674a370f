//! Selects the nodes of a partial lock (RFC 5717), in the data that the user may read.

use crate::policy::incoming::Incoming;
use crate::runtime::computations::filter_failed;
use crate::service::ClientSession;
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::footprint::instance_path;
use quorate_model::datastore::partial_locks::PartialStep;
use quorate_model::request::access::PARTIAL_LOCK_MODULE;
use quorate_model::request::edit::path_edit::key_of;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::instances::{Instances, step_of};
use quorate_model::request::operations::{Datastore, Request};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{KeyPath, Tree};
use quorate_model::yang::xpath::{
    CompiledExpression, EvaluationError, ReportedTree, selected_paths,
};
use quorate_protocols::limits::PARTIAL_LOCK_NODES_MAX;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A partial lock that a session has got.
pub(crate) struct GrantedLock {
    pub(crate) id: u32,
    pub(crate) nodes: Vec<InstancePath>,
}

impl ClientSession {
    /// Locks the nodes that the expressions select.
    pub(crate) async fn lock_part(
        &self,
        selects: Vec<CompiledExpression>,
        options: RequestOptions,
    ) -> Result<GrantedLock, NotAccepted> {
        let view = self.service.leased().await?;
        let access = self.authorize(&view, PARTIAL_LOCK_MODULE, "partial-lock").await?;
        let tree = self.readable(&access, Datastore::Running, view.running.clone()).await?;

        let schema = Arc::clone(self.schema());
        let searched = tree.clone();
        let select = move |steps: &Steps<'_>| selected_nodes(&schema, &searched, &selects, steps);
        let selected = self.service.computations.filter(&self.user, false, select).await;
        let nodes = selected.map_err(filter_failed)??;

        let request = Incoming::unmarked(Request::Partial(PartialStep::Lock(nodes)));
        let accepted = self.request(request, options).await?;

        let Some(lock) = self.granted_lock(&accepted, &tree) else {
            let message = "the session is over";
            let error = RequestError::new(ErrorType::Protocol, ErrorTag::OperationFailed, message);
            return Err(error.into());
        };
        Ok(lock)
    }

    /// Returns the lock that the agent has granted, unless it has already ended with its session.
    fn granted_lock(&self, accepted: &Accepted, tree: &Tree) -> Option<GrantedLock> {
        let (_, id) = accepted.output.as_ref()?.first()?;
        let id = id.parse().ok()?;

        let view = self.service.agent.view();
        let lock = view.partial_locks.get(id)?;
        let nodes = lock.nodes.iter().map(|node| instance_path(self.schema(), node, &[tree]));
        Some(GrantedLock { id, nodes: nodes.collect() })
    }
}

fn selected_nodes(
    schema: &Schema,
    tree: &Tree,
    selects: &[CompiledExpression],
    steps: &Steps<'_>,
) -> Result<Result<Vec<KeyPath>, RequestError>, Stopped> {
    // One node above the limit is enough to know that there are too many.
    let search_limit = PARTIAL_LOCK_NODES_MAX + 1;
    let denied =
        |message| RequestError::new(ErrorType::Protocol, ErrorTag::ResourceDenied, message);

    let mut nodes = BTreeSet::new();
    for select in selects {
        let mut reported = ReportedTree::explicit(schema, tree, steps);
        match selected_paths(&mut reported, select, search_limit) {
            Ok(paths) => nodes.extend(paths),
            Err(EvaluationError::Stopped(stopped)) => return Err(stopped),
            Err(error) => {
                return Ok(Err(denied(format!("the expression cannot be evaluated: {error}"))));
            }
        }

        // The root has no instance identifier, so it stands for the top-level nodes.
        if nodes.remove(&KeyPath::default()) {
            for instance in Instances::from_children(tree.root.iter()).take(search_limit) {
                let step = step_of(schema, instance);
                nodes.insert(KeyPath(vec![(step.node, key_of(schema, &step))]));
            }
        }

        if nodes.len() > PARTIAL_LOCK_NODES_MAX {
            let message = format!(
                "a partial lock can have {PARTIAL_LOCK_NODES_MAX} nodes: lock their parent"
            );
            return Ok(Err(denied(message).tagged("quorate:too-many-locks")));
        }
    }

    Ok(Ok(Vec::from_iter(nodes)))
}
