//! Get of gNMI. Its one response is printed while it is sent.

use crate::frontend::http::grpc::GnmiCall;
use crate::service::publisher::watch::SharedUpdate;
use bytes::Bytes;
use quorate_model::base::steps::Stopped;
use quorate_protocols::gnmi::notifications::{Extent, get_response_field};
use quorate_protocols::gnmi::query::Query;
use quorate_protocols::gnmi::status::too_big;
use quorate_protocols::limits::PUSH_UPDATE_BYTES_MAX;
use std::sync::Arc;
use tonic::Status;

impl GnmiCall {
    /// Answers a Get.
    pub(in super::super) async fn get(&self, request: Bytes) -> Result<(), Status> {
        // A message begins with its length, so all paths are read before anything is sent.
        let mut fields = Vec::new();
        let mut total_bytes = 0;
        let schema = self.session.schema();
        let queries = self.parse(request, Query::from_get).await?;
        let joint = self.joint_sample(queries.first()).await?;
        for query in queries {
            self.check_quotes(query.quoted_keys(schema)).await?;
            let part = joint
                .as_ref()
                .and_then(|joint| Some(joint.with_data(query.part_in(schema, &joint.data.after)?)));
            let (query, sample) = if let Some(part) = part {
                (query, part)
            } else {
                let query = query.alone(schema);
                let sample = self.sample_to_send(&query).await?;
                (query, sample)
            };

            let notification = self.encoded(&query, &sample, Extent::Get).await?;
            if notification.is_empty() {
                return Err(query.not_found(sample.data.is_incomplete));
            }

            let field = get_response_field(notification);
            total_bytes += field.total_bytes();
            if u64::try_from(total_bytes).is_ok_and(|bytes| bytes > PUSH_UPDATE_BYTES_MAX) {
                return Err(too_big(Stopped));
            }
            fields.push(field);
            tokio::task::consume_budget().await;
        }

        let mut message_len = Some(total_bytes);
        for mut field in fields {
            while let Some(chunk) = self.session.next_chunk(&mut field).await {
                self.responses.send(message_len.take(), chunk).await?;
            }
        }
        Ok(())
    }

    /// Reads the data of all paths at once, if they have a joint selection. A provider is asked for each
    /// path instead, because it then gets the keys of the entry.
    async fn joint_sample(
        &self,
        first: Option<&Arc<Query>>,
    ) -> Result<Option<Arc<SharedUpdate>>, Status> {
        match first {
            Some(query) if query.is_joint() && !self.session.asks_providers(&query.selection) => {
                self.sample_to_send(query).await.map(Some)
            }
            _ => Ok(None),
        }
    }
}
