//! Get of gNMI.

use super::GnmiCall;
use crate::base::limits::PUSH_UPDATE_BYTES_MAX;
use crate::base::steps::Stopped;
use crate::gnmi::notifications::Extent;
use crate::gnmi::query::Query;
use crate::gnmi::status::too_big;
use crate::service::publisher::watch::SharedUpdate;
use bytes::Bytes;
use tonic::Status;

impl GnmiCall {
    pub(in super::super) async fn get(&self, request: Bytes) -> Result<Vec<u8>, Status> {
        let mut response = Vec::new();
        for query in self.parse(request, Query::of_get).await? {
            let sample = SharedUpdate::new(self.sample(&query).await?);
            let notification = self.encoded(&query, &sample, Extent::Get).await?.pop();
            response.extend_from_slice(
                &notification.ok_or_else(|| query.not_found(sample.data.is_incomplete))?,
            );
            if u64::try_from(response.len()).is_ok_and(|it| it > PUSH_UPDATE_BYTES_MAX) {
                return Err(too_big(Stopped));
            }
            tokio::task::consume_budget().await;
        }
        Ok(response)
    }
}
