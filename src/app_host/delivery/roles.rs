//! Tells an active-only application its role (PROTOCOL AO).

use super::record::ApplicationRecord;
use crate::app_host::link::{ApplicationLink, Disconnected};
use crate::app_protocol::delivery::{Role, RoleStatus};
use crate::app_protocol::message::{self, ResponseChunk};
use crate::runtime::clock;
use std::convert::Infallible;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::timeout;

/// The longest wait for the end of a permit, so that the timer cannot overflow.
const PERMIT_WAIT_MS_MAX: u64 = 3_600_000;

/// Sends the notification `role` on one connection. An ordinary application has no role, and gets none.
pub(super) struct RoleNotifier<'a> {
    record: &'a ApplicationRecord,
    link: &'a ApplicationLink,
    /// The parameters of the last notification. The lock keeps the notifications in order.
    last_sent: Mutex<String>,
}

impl<'a> RoleNotifier<'a> {
    pub(super) fn new(record: &'a ApplicationRecord, link: &'a ApplicationLink) -> Self {
        Self { record, link, last_sent: Mutex::default() }
    }

    /// Sends each change at once, also while a hook runs. A permit ends without the agent's thread, which may hang.
    pub(super) async fn run(&self) -> Result<Infallible, Disconnected> {
        loop {
            let until = self.notify().await?.and_then(|status| status.until);
            let rest_ms = until.map_or(u64::MAX, |until| until.ms_since(clock::now()));
            let rest = Duration::from_millis(rest_ms.clamp(1, PERMIT_WAIT_MS_MAX));
            timeout(rest, self.record.role.notified()).await.unwrap_or_default();
        }
    }

    /// Sends the role if it has changed, and returns it.
    pub(super) async fn notify(&self) -> Result<Option<RoleStatus>, Disconnected> {
        let mut last_sent = self.last_sent.lock().await;
        let Some(status) = self.record.with(|delivery, now| delivery.role(now)) else {
            return Ok(None);
        };

        let params = format!("{{{}\"role\":\"{}\"}}", leader_fields(status), status.role.name());
        if *last_sent != params {
            self.link.send(message::notification("role", &params)).await?;
            *last_sent = params;
        }
        Ok(Some(status))
    }

    /// Waits until the application has handled all that it has got. Returns whether it is standby.
    pub(super) async fn sync(&self) -> Result<bool, Disconnected> {
        self.notify().await?;

        let mut pending = self.link.request("sync", "{}".to_owned());
        loop {
            match pending.next().await {
                ResponseChunk::Part(_) => {}
                ResponseChunk::Done(_) | ResponseChunk::Failed(_) => return Ok(self.is_standby()),
                ResponseChunk::Gone => return Err(Disconnected),
            }
        }
    }

    pub(super) fn is_standby(&self) -> bool {
        let status = self.record.with(|delivery, now| delivery.role(now));
        status.is_some_and(|status| status.role == Role::Standby)
    }
}

/// Returns the members with which hardware can refuse an earlier leader.
pub(super) fn leader_fields(RoleStatus { lineage, term, .. }: RoleStatus) -> String {
    format!("\"lineage\":\"{:032x}\",\"term\":{},", lineage.0, term.0)
}
