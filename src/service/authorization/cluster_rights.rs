//! Authorizes the operations of the cluster and the use of earlier revisions (`policy::grants`).

use super::access::Authorized;
use crate::policy::grants::{Grants, ROLLBACK, withheld_rejoin};
use crate::service::ClientSession;
use quorate_model::request::access::{operation_denied, operation_node};
use quorate_model::request::error::RequestError;
use quorate_model::request::operations::ClusterRequest;
use quorate_model::state::operational::cluster::MODULE;
use quorate_model::state::view::View;
use quorate_model::yang::schema::NodeId;
use std::collections::BTreeSet;
use std::sync::Arc;

impl ClientSession {
    /// Checks an operation of the cluster.
    pub(in crate::service) async fn authorize_cluster(
        &self,
        request: &ClusterRequest,
    ) -> Result<Authorized, RequestError> {
        // Every client can lose a reply.
        if matches!(request, ClusterRequest::Outcome { .. }) {
            return self.authorize(&self.service.agent.view(), MODULE, request.name()).await;
        }

        let access = self.authorize_cluster_operation(request.name()).await?;
        if matches!(request, ClusterRequest::Rejoin { .. })
            && let Some(rpc) = withheld_rejoin(self.schema(), access.rights().map(Arc::as_ref))
        {
            let message = "this operation discards all data of this node, so it needs unlimited \
                           rights, or a rule that permits the rpc-name rejoin";
            return Err(self.log_if_denied(&access, operation_denied(Some(rpc), message)));
        }
        Ok(access)
    }

    /// Checks that the user may use the cluster operation with this name.
    pub(in crate::service) async fn authorize_cluster_operation(
        &self,
        name: &'static str,
    ) -> Result<Authorized, RequestError> {
        // Administrators of the file need no majority to be known.
        if self.client.admin {
            return self.authorize(&self.service.agent.view(), MODULE, name).await;
        }

        // The leader does not check the grant again, so the rules must be current.
        let view = self.service.leased().await?;
        Box::pin(self.authorize_granted(&view, name)).await
    }

    /// Checks that the user may return to an earlier revision.
    pub(in crate::service) async fn authorize_rollback(
        &self,
        view: &View,
    ) -> Result<Authorized, RequestError> {
        Box::pin(self.authorize_granted(view, ROLLBACK)).await
    }

    /// Checks that the user may see earlier revisions.
    pub(in crate::service) async fn authorize_history(
        &self,
        view: &View,
    ) -> Result<Authorized, RequestError> {
        let grants = self.grants(view);
        let operation = self.compute(move |_, steps| grants.operation_for_history(steps)).await;
        Box::pin(self.authorize_granted(view, operation)).await
    }

    /// Returns the operations that are not offered to this user, because the present rules refuse them.
    pub(crate) async fn forbidden_operations(&self) -> BTreeSet<NodeId> {
        let rights = self.current_rights().await;
        let grants = self.grants(&self.service.agent.view());
        self.compute(move |_, steps| {
            let mut forbidden = grants.denied(steps)?;
            forbidden.extend(rights.iter().flat_map(|rights| rights.forbidden_operations()));
            forbidden.extend(withheld_rejoin(&grants.schema, rights.as_deref()));
            Ok(forbidden)
        })
        .await
    }

    async fn authorize_granted(
        &self,
        view: &View,
        operation: &'static str,
    ) -> Result<Authorized, RequestError> {
        let access = self.authorize(view, MODULE, operation).await?;
        let grants = self.grants(view);
        if self.compute(move |_, steps| grants.include(operation, steps)).await {
            return Ok(access);
        }

        let message = "only administrators may use earlier revisions, the log and the operations \
                       of the cluster, unless an access rule names the operation or the module \
                       quorate-cluster";
        let rpc = operation_node(self.schema(), MODULE, operation);
        Err(self.log_if_denied(&access, operation_denied(rpc, message)))
    }

    fn grants(&self, view: &View) -> Grants {
        Grants {
            schema: Arc::clone(self.schema()),
            running: view.running.clone(),
            identity: self.client.identity.clone(),
            is_admin: self.client.admin,
        }
    }
}
