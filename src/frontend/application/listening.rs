//! Sends an application the notifications that it has asked for in `attach`, and their subscribers.

use super::connection::CloseReason;
use crate::app_host::link::ApplicationLink;
use crate::app_protocol::message::{self, invalid, printable};
use crate::app_protocol::state::keys_text;
use crate::service::ClientSession;
use crate::service::events::subscribers::SubscriberWatch;
use crate::service::events::subscription::{Notice, SubscriptionFailed, SubscriptionStart};
use quorate_cluster::notification::delivery::VisibleEvent;
use quorate_model::request::error::RequestError;
use quorate_model::request::events::streams::{EventPattern, EventSelection};
use quorate_model::request::filter::demand::Demand;
use quorate_model::yang::json::print::object_text;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{NodeId, NodeKind, Schema};
use serde_json::json;
use std::sync::Arc;

/// The `notifications` of one application. They share a subscription, so that their events keep their order.
pub(super) struct NotificationListener {
    filters: Vec<EventSelection>,
    start: SubscriptionStart,
}

impl NotificationListener {
    /// Fixes the first event. Returns `None` if nothing is wanted.
    pub(super) async fn begin(
        session: &ClientSession,
        texts: &[String],
    ) -> Result<Option<Self>, RequestError> {
        if texts.is_empty() {
            return Ok(None);
        }
        let filters = selections(session, texts)?;
        Ok(Some(Self { filters, start: session.subscription_start().await? }))
    }

    /// Sends the events, as fast as the application reads them.
    pub(super) async fn run(
        &self,
        session: &ClientSession,
        link: &ApplicationLink,
    ) -> Result<CloseReason, SubscriptionFailed> {
        let all = EventSelection(self.filters.iter().flat_map(|it| it.0.clone()).collect());
        let mut subscription = session.subscribe_at(self.start, all);
        loop {
            subscription.ready().await;
            for notice in subscription.take().await? {
                let event = match notice {
                    Notice::Event(event) => event,
                    Notice::Missing(_) => {
                        return Ok(CloseReason::Violation(
                            "it would miss events that could not be stored".to_owned().into(),
                        ));
                    }
                    Notice::Complete(_) => {
                        return Ok(CloseReason::Violation(
                            "it may no longer subscribe to events".to_owned().into(),
                        ));
                    }
                    Notice::ReplayComplete(_) => continue,
                };
                let matching = self
                    .filters
                    .iter()
                    .enumerate()
                    .filter(|(_, it)| it.has(session.schema(), &event.instance, event.node));
                let matches: Vec<usize> = matching.map(|(at, _)| at).collect();
                let members = subscription.encoded(event, "application", members).await?;
                let params = format!(
                    "{{\"matches\":{},{}}}",
                    json!(matches),
                    String::from_utf8_lossy(&members)
                );
                if link.send(message::notification("notification", &params)).await.is_err() {
                    return Ok(CloseReason::Closed);
                }
            }
        }
    }
}

/// Returns the events that each path, stream or module stands for.
fn selections(
    session: &ClientSession,
    texts: &[String],
) -> Result<Vec<EventSelection>, RequestError> {
    let (schema, streams) = (session.schema(), session.service().server().streams());
    let offered = session.service().server().offered();
    let comes_later = |text: &str| offered.is_some_and(|it| EventPattern::parse(it, text).is_ok());
    let select = |text: &String| match streams.events(schema, text) {
        Ok(events) => Ok(events),
        Err(error) => EventPattern::parse(schema, text)
            .map(|it| EventSelection(vec![it]))
            .or_else(
                |why| if comes_later(text) { Ok(EventSelection(Vec::new())) } else { Err(why) },
            )
            .map_err(|why| {
                invalid(printable(&if text.starts_with('/') {
                    why
                } else {
                    format!("{why}, and {}", error.message)
                }))
            }),
    };
    texts.iter().map(select).collect()
}

/// Returns the notifications that each element of `subscribers` stands for.
pub(super) fn notification_nodes(
    session: &ClientSession,
    texts: &[String],
) -> Result<Vec<Vec<NodeId>>, RequestError> {
    let schema = session.schema();
    let nodes_of = |events: &EventSelection| {
        let ids = (0..).map(NodeId).take(schema.nodes.len());
        let notifications =
            ids.filter(|id| matches!(schema.node(*id).kind, NodeKind::Notification));
        notifications.filter(|id| events.can_have(schema, *id)).collect()
    };
    Ok(selections(session, texts)?.iter().map(nodes_of).collect())
}

/// Tells an application who subscribes to these notifications, and who leaves.
pub(super) async fn report_subscribers(
    session: &ClientSession,
    link: &ApplicationLink,
    filters: &[Vec<NodeId>],
) -> CloseReason {
    if filters.is_empty() {
        return std::future::pending().await;
    }

    let mut watch = SubscriberWatch::new(session.service(), filters.to_vec());
    loop {
        link.set_announced_subscription(watch.last_number);
        for (method, change) in watch.next().await {
            if link.send(message::notification(method, &json!(change).to_string())).await.is_err() {
                return CloseReason::Closed;
            }
        }
    }
}

/// Returns the members `time`, `path`, `keys` and `event`.
fn members(
    schema: &Arc<Schema>,
    VisibleEvent { time, instance, node, content, .. }: &VisibleEvent,
) -> Vec<u8> {
    let path =
        if instance.0.is_empty() { json!("/") } else { json!(path_text::print(schema, instance)) };
    let (module, name) = (&schema.module_of(*node).name, &schema.node(*node).name);
    let (time, content) =
        (time.date_and_time(), object_text(schema, Some(*node), content.as_ref()));
    let keys = Demand::for_instance(schema, instance).keys_at(schema, *node);
    let keys = match keys.is_empty() {
        true => String::new(),
        false => format!("\"keys\":{},", keys_text(schema, *node, &keys)),
    };
    format!("\"time\":\"{time}\",\"path\":{path},{keys}\"event\":{{\"{module}:{name}\":{content}}}")
        .into_bytes()
}
