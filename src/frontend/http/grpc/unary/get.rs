//! Get of gNMI. Its one response is printed while it is sent.

use crate::frontend::http::grpc::GnmiCall;
use bytes::Bytes;
use quorate_model::base::steps::Stopped;
use quorate_protocols::gnmi::notifications::{Extent, get_response_field};
use quorate_protocols::gnmi::query::Query;
use quorate_protocols::gnmi::status::too_big;
use quorate_protocols::limits::PUSH_UPDATE_BYTES_MAX;
use tonic::Status;

impl GnmiCall {
    /// Answers a Get.
    pub(in super::super) async fn get(&self, request: Bytes) -> Result<(), Status> {
        // A message begins with its length, so all paths are read before anything is sent.
        let mut fields = Vec::new();
        let mut total_bytes = 0;
        for query in self.parse(request, Query::from_get).await? {
            self.check_quotes(query.quoted_keys(self.session.schema())).await?;
            let sample = self.sample_to_send(&query).await?;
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
}
