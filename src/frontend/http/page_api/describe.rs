//! Tells the web page about the schema, the device, and the permissions of its user.

use crate::frontend::http::exchange::Exchange;
use crate::frontend::http::reply::HttpReply;
use crate::runtime::clock;
use crate::service::authorization::web_permissions::{permissions, unusable_operations};
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::NodeId;
use quorate_protocols::restconf::describe::{describe, operations, rpc_names, search};
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::query::Query;
use quorate_protocols::restconf::uri::last_node;
use serde_json::{Map, Value, json};
use std::sync::Arc;

impl Exchange<'_> {
    /// Describes a schema node or the session, or searches the schema.
    pub(in crate::frontend::http) async fn description(
        &self,
        node: Option<NodeId>,
        mut query: Query,
    ) -> Result<HttpReply, HttpError> {
        let words = query.text("search");
        let wants_operations = query.flag("operations")?;
        let wants_session = query.flag("session")?;
        query.finish()?;

        if wants_session {
            let session = Box::pin(self.session_description()).await;
            return Ok(HttpReply::text("application/json", session.to_string()));
        }

        let forbidden = match wants_operations {
            true => Box::pin(self.session.forbidden_operations()).await,
            false => Default::default(),
        };
        let schema = Arc::clone(self.session.schema());
        let print = move || match words {
            Some(words) => search(&schema, &words).to_string(),
            None if wants_operations => operations(&schema, node, &forbidden).to_string(),
            None => describe(&schema, node).to_string(),
        };
        Ok(HttpReply::text("application/json", self.session.work(print).await))
    }

    async fn session_description(&self) -> Value {
        let service = self.session.service();
        let unusable = unusable_operations(self.session).await;
        let at_root = permissions(self.session, &[InstancePath::default()]).await;

        json!({
            "hostName": service.host_name().as_deref(),
            "member": service.cluster().node_name,
            "time": clock::event_time().date_and_time(),
            "forbidden": rpc_names(self.session.schema(), &unusable),
            "mayWrite": at_root.iter().all(|permissions| permissions.update),
            "countdown": self.own_countdown(),
        })
    }

    /// Answers with the permissions for each child of a node by its name, and for the node itself
    /// by the empty name.
    pub(in crate::frontend::http) async fn permissions(
        &self,
        path: InstancePath,
        query: Query,
    ) -> Result<HttpReply, HttpError> {
        query.finish()?;

        let schema = self.session.schema();
        let children = schema.children(last_node(&path));
        let mut paths =
            Vec::from_iter(children.iter().map(|child| path.child(*child, Selector::None)));
        paths.push(path);

        let names = children.iter().map(|child| schema.member_name(*child)).chain([String::new()]);
        let found = permissions(self.session, &paths).await;
        let by_name: Map<_, _> =
            names.zip(found.iter().map(|permissions| json!(permissions))).collect();
        Ok(HttpReply::text("application/json", Value::from(by_name).to_string()))
    }
}
