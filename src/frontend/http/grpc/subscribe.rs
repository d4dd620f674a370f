//! Subscribe of gNMI.

use super::GnmiCall;
use crate::gnmi::notifications::{Extent, sync_response};
use crate::gnmi::proto::subscription_list::Mode;
use crate::gnmi::query::{Query, Streaming, Subscriptions};
use crate::gnmi::status::too_big;
use crate::management::access::BASE_MODULE;
use crate::push::pieces::Pieces;
use crate::push::selection::DataUpdate;
use crate::service::publisher::places::{Place, PlaceEnd};
use crate::service::publisher::ready_ones;
use crate::service::publisher::sample::PermittedSelection;
use crate::service::publisher::watch::{DataWatch, Pace, SharedUpdate};
use crate::service::revocation::StreamPermit;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

const EVERYTHING: Extent = Extent::Everything { duplicates: 0 };

/// One path in the mode STREAM.
struct StreamedPath<'a> {
    query: &'a Arc<Query>,
    streaming: Streaming,
    place: Place,
    watch: DataWatch,
    /// The time at which all values were sent last.
    complete_at: Instant,
}

impl GnmiCall {
    async fn permit(&self, query: &Query) -> Result<PermittedSelection, Status> {
        self.session
            .permit(operation_for(query), Arc::clone(&query.selection))
            .await
            .map_err(|it| self.status(it))
    }

    pub(super) async fn sample(&self, query: &Query) -> Result<DataUpdate, Status> {
        Box::pin(self.session.sample(&self.permit(query).await?))
            .await
            .map_err(|it| self.status(it))
    }

    pub(super) async fn sample_to_send(&self, query: &Query) -> Result<Arc<SharedUpdate>, Status> {
        let record = self.session.record_read(&query.selection.read);
        let sample = self.sample(query).await;
        match &sample {
            Ok(data) => record.with_reply(|text| text.data(&data.after.root)).end("ok"),
            Err(_) => record.end("failed"),
        }

        let sample = sample?;
        Ok(self.session.deduplicated(&query.selection, sample).await)
    }

    pub(super) async fn encoded(
        &self,
        query: &Arc<Query>,
        update: &Arc<SharedUpdate>,
        extent: Extent,
    ) -> Result<Pieces, Status> {
        let (format, query) = (format!("{}{extent:?}", query.format), Arc::clone(query));
        update
            .encoded(&self.session, format, move |schema, data, _| {
                Ok(query.printer(schema, data, extent))
            })
            .await
            .map_err(too_big)
    }

    async fn notify(
        &self,
        query: &Arc<Query>,
        update: Arc<SharedUpdate>,
        extent: Extent,
    ) -> Result<(), Status> {
        if !self.session.may_go_on(&self.session.stream_permit(operation_for(query))).await {
            return Err(no_longer_permitted());
        }

        let mut responses = self.encoded(query, &update, extent).await?;
        // A slow client must not keep the other encodings.
        drop(update);
        while let Some(response) = self.session.next_piece(&mut responses).await {
            self.send(response).await?;
        }
        tokio::task::consume_budget().await;
        Ok(())
    }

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

        let permits: Vec<_> = list
            .all
            .iter()
            .map(|(query, _)| self.session.stream_permit(operation_for(query)))
            .collect();
        let withdrawals = Vec::from_iter(permits.iter().map(StreamPermit::withdrawn));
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
            let refuse_more =
                async { requests.message().await?.map_or(Ok(()), |it| list.check_poll(&it)) };
            return tokio::try_join!(Box::pin(self.stream(list)), refuse_more).map(drop);
        }
        loop {
            for (query, _) in &list.all {
                match list.updates_only {
                    true => drop(self.permit(query).await?),
                    false => {
                        self.notify(query, self.sample_to_send(query).await?, EVERYTHING).await?
                    }
                }
            }
            self.send(sync_response()).await?;
            let poll = if list.mode == Mode::Poll { requests.message().await? } else { None };
            let Some(poll) = poll else { return Ok(()) };
            list.check_poll(&poll)?;
        }
    }

    async fn stream(&self, list: &Subscriptions) -> Result<(), Status> {
        let mut paths = Vec::new();
        for &(ref query, streaming @ Streaming { is_on_change, period_ms, .. }) in &list.all {
            let (selection, place) = (
                self.permit(query).await?,
                self.session.subscription_place().map_err(|it| self.status(it))?,
            );
            let pace = if is_on_change {
                Pace::OnChange { asks_every_ms: Some(period_ms) }
            } else {
                Pace::Periodic { period_ms, anchor: None }
            };
            let (watch, first) =
                self.session.watch(&selection, pace).await.map_err(|it| self.status(it))?;
            let user = &self.session.client().identity.user;
            let receiver = format!("{user} over gNMI: {:.200}", query.path());
            place.list_as(self.session.schema(), receiver);
            paths.push(StreamedPath {
                query,
                streaming,
                place,
                watch,
                complete_at: Instant::now(),
            });
            if !list.updates_only {
                self.notify(query, first, EVERYTHING).await?;
            }
        }
        self.send(sync_response()).await?;
        loop {
            let waits = Vec::from_iter(paths.iter_mut().map(StreamedPath::ready));
            for at in ready_ones(waits.into_iter().enumerate()).await {
                if let Some(path) = paths.get_mut(at) {
                    self.advance(path).await?;
                }
            }
        }
    }

    async fn advance(&self, path: &mut StreamedPath<'_>) -> Result<(), Status> {
        match path.place.end.get() {
            None | Some(PlaceEnd::Unchanging) => path.place.count_update(),
            Some(PlaceEnd::Killed) => {
                return Err(Status::cancelled("an operator has killed the subscription"));
            }
            Some(PlaceEnd::CutOff) => {
                return Err(Status::unavailable(
                    "this node has no contact to a majority, so its data may be old: subscribe at another member",
                ));
            }
        }
        let next = if path.watch.is_ready() {
            path.watch.take()
        } else {
            path.watch.renew().map(|it| (it, 0))
        };
        let ((update, skipped), Streaming { is_on_change, period_ms, repeats, .. }) =
            (next.map_err(|it| self.status(it))?, path.streaming);
        // A heartbeat comes with the nearest sample.
        let soon =
            Instant::now() + Duration::from_millis(if is_on_change { 0 } else { period_ms / 2 });
        if !repeats && path.heartbeat().is_none_or(|it| it > soon) {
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

impl StreamedPath<'_> {
    fn heartbeat(&self) -> Option<Instant> {
        Some(self.complete_at + Duration::from_millis(self.streaming.heartbeat_ms?))
    }

    async fn ready(&mut self) {
        let heartbeat = self.heartbeat().filter(|_| self.streaming.is_on_change);
        tokio::select! {
            biased;
            () = self.watch.ready() => {}
            _ = self.place.end.wait() => {}
            Some(()) = async { sleep_until(heartbeat?).await; Some(()) } => {}
        }
    }
}
