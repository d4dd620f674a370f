//! Subscribe of gNMI.

use super::GnmiCall;
use crate::runtime::lock;
use crate::service::authorization::revocation::StreamPermit;
use crate::service::publisher::ready_ones;
use crate::service::publisher::sample::PermittedSelection;
use crate::service::publisher::slots::{EndReason, SubscriptionSlot};
use crate::service::publisher::watch::{DataWatch, Pace, SharedUpdate};
use bytes::Bytes;
use quorate_model::request::access::BASE_MODULE;
use quorate_protocols::gnmi::notifications::{Extent, sync_response};
use quorate_protocols::gnmi::proto::subscription_list::Mode;
use quorate_protocols::gnmi::query::{Query, Streaming, Subscriptions};
use quorate_protocols::gnmi::status::too_big;
use quorate_protocols::push::chunks::Chunks;
use quorate_protocols::push::selection::DataUpdate;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

const EVERYTHING: Extent = Extent::Everything { duplicates: 0 };

/// One path in the mode STREAM.
struct StreamedPath<'a> {
    query: &'a Arc<Query>,
    streaming: Streaming,
    permit: SubscriptionSlot,
    watch: DataWatch,
    /// The time at which all values were sent last.
    complete_at: Instant,
}

impl GnmiCall {
    /// Checks that the user may read the data of a query.
    async fn permit(&self, query: &Query) -> Result<PermittedSelection, Status> {
        let selection = Arc::clone(&query.selection);
        self.session
            .permit(operation_for(query), selection)
            .await
            .map_err(|error| self.status(error))
    }

    /// Reads the current data of a query.
    pub(super) async fn sample(&self, query: &Query) -> Result<DataUpdate, Status> {
        let selection = self.permit(query).await?;
        self.is_stale.fetch_or(selection.is_stale, Ordering::Relaxed);
        Box::pin(self.session.sample(&selection)).await.map_err(|error| self.status(error))
    }

    /// Reads the current data of a query for a response, and records the read.
    pub(super) async fn sample_to_send(&self, query: &Query) -> Result<Arc<SharedUpdate>, Status> {
        let record = self.session.record_read(&query.selection.read);
        let sample = self.counted_sample(query).await;
        match &sample {
            Ok(update) => {
                if update.data.is_incomplete || update.data.lacks_values {
                    *lock(&self.warnings) = vec![("quorate-incomplete", true.to_string())];
                }
                record.with_reply(|text| text.data(update.data.after.root.as_ref())).end("ok")
            }
            Err(_) => record.end("failed"),
        }
        sample
    }

    async fn counted_sample(&self, query: &Query) -> Result<Arc<SharedUpdate>, Status> {
        let selection = self.permit(query).await?;
        self.is_stale.fetch_or(selection.is_stale, Ordering::Relaxed);

        let session = &*self.session;
        let sample = || async {
            let sample = session.sample(&selection).await?;
            Ok(session.deduplicated(&query.selection, sample).await)
        };
        Box::pin(session.counted(sample)).await.map_err(|error| self.status(error))
    }

    /// Encodes an update. Calls with the same format and extent share the result.
    pub(super) async fn encoded(
        &self,
        query: &Arc<Query>,
        update: &Arc<SharedUpdate>,
        extent: Extent,
    ) -> Result<Chunks, Status> {
        let format = format!("{}{extent:?}", query.format);
        let query = Arc::clone(query);
        update
            .encoded(&self.session, format, move |schema, data, _| {
                Ok(query.printer(schema, data, extent))
            })
            .await
            .map_err(too_big)
    }

    /// Sends the notifications of an update, unless the user has lost the right to them.
    async fn notify(
        &self,
        query: &Arc<Query>,
        update: Arc<SharedUpdate>,
        extent: Extent,
    ) -> Result<(), Status> {
        self.session.keep_up().await.map_err(|behind| Status::unavailable(behind.to_string()))?;
        if !self.session.may_go_on(&self.session.stream_permit(operation_for(query))).await {
            return Err(no_longer_permitted());
        }

        let mut responses = self.encoded(query, &update, extent).await?;
        // A slow client must not keep the other encodings.
        drop(update);

        while let Some(response) = self.session.next_chunk(&mut responses).await {
            self.send(response).await?;
        }
        tokio::task::consume_budget().await;
        Ok(())
    }

    /// Answers a Subscribe.
    pub(super) async fn subscribe(
        &self,
        mut requests: tonic::Streaming<Bytes>,
    ) -> Result<(), Status> {
        let first = super::requests::first(&mut requests).await?;
        let list = self.parse(first, Subscriptions::parse).await?;
        for (query, _) in &list.all {
            let read = &query.selection.read;
            self.session
                .record("subscribe")
                .with_request(|text| text.selection(read))
                .end("requested");
            self.check_quotes(query.quoted_keys(self.session.schema())).await?;
        }

        if list.mode != Mode::Once {
            self.session.begin_stream().await.map_err(|error| self.status(error))?;
        }

        // The call ends as soon as the user loses a right, even if there is nothing to send.
        let permits: Vec<_> = list
            .all
            .iter()
            .map(|(query, _)| self.session.stream_permit(operation_for(query)))
            .collect();
        let withdrawals: Vec<_> = permits.iter().map(StreamPermit::withdrawn).collect();
        tokio::select! {
            result = self.answer_in_mode(&list, requests) => result,
            _ = ready_ones(withdrawals.into_iter().enumerate()) => Err(no_longer_permitted()),
        }
    }

    async fn answer_in_mode(
        &self,
        list: &Subscriptions,
        mut requests: tonic::Streaming<Bytes>,
    ) -> Result<(), Status> {
        if list.mode == Mode::Stream {
            // Another request is an error in this mode, but the client may close its side.
            let refuse_more = async {
                match requests.message().await? {
                    Some(request) => list.check_poll(&request),
                    None => Ok(()),
                }
            };
            tokio::try_join!(Box::pin(self.stream(list)), refuse_more)?;
            return Ok(());
        }

        self.send_current(list).await?;
        if list.mode == Mode::Poll {
            while let Some(poll) = requests.message().await? {
                list.check_poll(&poll)?;
                self.send_current(list).await?;
            }
        }
        Ok(())
    }

    /// Sends the current values of all paths, and then `sync_response`.
    async fn send_current(&self, list: &Subscriptions) -> Result<(), Status> {
        for (query, _) in &list.all {
            if list.updates_only {
                // No values are sent, but a missing right is still an error.
                self.permit(query).await?;
            } else {
                let sample = self.sample_to_send(query).await?;

                // Only the end of a call can report a failure, and a poller must be able to go on.
                let DataUpdate { is_incomplete, after, .. } = &*sample.data;
                let is_only_path = list.mode == Mode::Once && list.all.len() == 1;
                if is_only_path && *is_incomplete && after.root.is_empty() {
                    return Err(query.not_found(true));
                }

                self.notify(query, sample, EVERYTHING).await?;
                drop(self.session.take_copies());
            }
        }

        self.send(sync_response()).await
    }

    /// Serves the mode STREAM, which ends only with an error.
    async fn stream(&self, list: &Subscriptions) -> Result<(), Status> {
        let mut paths = Vec::new();
        for (query, streaming) in &list.all {
            let selection = self.permit(query).await?;
            let permit = self.session.subscription_slot().map_err(|error| self.status(error))?;
            let pace = pace_of(streaming);
            let (watch, first) =
                self.session.watch(&selection, pace).await.map_err(|error| self.status(error))?;

            let user = &self.session.client().identity.user;
            let receiver = format!("{user} over gNMI: {:.200}", query.path());
            permit.list_as(self.session.schema(), receiver);

            let complete_at = Instant::now();
            paths.push(StreamedPath { query, streaming: *streaming, permit, watch, complete_at });
            if !list.updates_only {
                self.notify(query, first, EVERYTHING).await?;
            }
        }
        self.send(sync_response()).await?;

        loop {
            let waits: Vec<_> = paths.iter_mut().map(StreamedPath::ready).collect();
            for index in ready_ones(waits.into_iter().enumerate()).await {
                if let Some(path) = paths.get_mut(index) {
                    self.advance(path).await?;
                }
            }
        }
    }

    /// Sends the next update of a path that is ready.
    async fn advance(&self, path: &mut StreamedPath<'_>) -> Result<(), Status> {
        match path.permit.end.get() {
            None | Some(EndReason::Unchanging) => path.permit.count_update(),
            Some(EndReason::Killed) => {
                return Err(Status::cancelled("an operator has killed the subscription"));
            }
            Some(EndReason::CutOff) => {
                return Err(Status::unavailable(
                    "this node has no contact with a majority, so its data may be old: \
                     subscribe at another member",
                ));
            }
        }

        let next = if path.watch.is_ready() {
            path.watch.take()
        } else {
            // There is no update, so the heartbeat repeats the current values.
            path.watch.renew().map(|update| (update, 0))
        };
        let (update, skipped) = next.map_err(|error| self.status(error))?;

        let repeats = path.streaming.repeats;
        if !repeats && !path.is_heartbeat_due() {
            return self.notify(path.query, update, Extent::Changes).await;
        }

        path.complete_at = Instant::now();
        let duplicates = if repeats { skipped.try_into().unwrap_or(u32::MAX) } else { 0 };
        self.notify(path.query, update, Extent::Everything { duplicates }).await
    }
}

/// Returns the operation of NETCONF whose right a query needs.
fn operation_for(query: &Query) -> (&'static str, &'static str) {
    (BASE_MODULE, if query.selection.read.has_state() { "get" } else { "get-config" })
}

fn no_longer_permitted() -> Status {
    Status::permission_denied("this user may no longer subscribe")
}

fn pace_of(streaming: &Streaming) -> Pace {
    let period_ms = streaming.period_ms;
    if streaming.is_on_change {
        Pace::OnChange { poll_every_ms: Some(period_ms) }
    } else {
        Pace::Periodic { period_ms, anchor: None }
    }
}

impl StreamedPath<'_> {
    fn next_heartbeat(&self) -> Option<Instant> {
        Some(self.complete_at + Duration::from_millis(self.streaming.heartbeat_ms?))
    }

    fn is_heartbeat_due(&self) -> bool {
        let Some(heartbeat) = self.next_heartbeat() else { return false };

        // A heartbeat comes with the nearest sample, which can be half a period early.
        let early_ms = if self.streaming.is_on_change { 0 } else { self.streaming.period_ms / 2 };
        heartbeat <= Instant::now() + Duration::from_millis(early_ms)
    }

    /// Waits for an update, a heartbeat, or the end of the subscription.
    async fn ready(&mut self) {
        // A sampled path needs no timer, because its heartbeats come with samples.
        let deadline = if self.streaming.is_on_change { self.next_heartbeat() } else { None };
        let heartbeat = async {
            match deadline {
                Some(deadline) => sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };

        tokio::select! {
            biased;
            () = self.watch.ready() => {}
            _ = self.permit.end.wait() => {}
            () = heartbeat => {}
        }
    }
}
