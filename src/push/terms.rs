//! The input of `establish-subscription` and `modify-subscription` (RFC 8639, 2.4; RFC 8641, 4.4).

use super::messages::PushEncoding;
use super::refusal::{bad_filter, bad_period, refusal};
use super::selection::Selection;
use crate::base::limits::{DAMPENING_MS_MAX, SUBSCRIPTION_BYTES_MAX};
use crate::base::time::EventTime;
use crate::datastore::choices::exclude_each_other;
use crate::document::filter::{self, FilterTarget};
use crate::management::call::Call;
use crate::management::error::RequestError;
use crate::management::filter::Filter;
use crate::management::filter::event::EventFilter;
use crate::management::filter::xpath::Xpath;
use crate::management::input::{invalid_value, missing_element, required};
use crate::management::notification::Subscribe;
use crate::management::read::DataSource;
use crate::management::request::Datastore;
use crate::management::server::Server;
use crate::xml::{Reader, Scope};
use crate::yang::schema::{NodeId, SUBSCRIPTIONS, Schema, YANG_PUSH};
use crate::yang::tree::{Child, ChildRef, Container, Text};
use crate::yang::types::date_time::microseconds;
use crate::yang::xpath::Origins;
use std::sync::Arc;

/// The terms of a dynamic subscription.
#[derive(Clone)]
pub(crate) struct Terms {
    pub(crate) input: Parameters,
    pub(crate) stop: Option<EventTime>,
    pub(crate) encoding: PushEncoding,
    pub(crate) target: Target,
}

/// The subject of a subscription.
#[derive(Clone)]
pub(crate) enum Target {
    Stream(Box<Subscribe>),
    Data(Arc<Selection>, Trigger),
}

/// The occasions for updates.
#[derive(Clone)]
pub(crate) enum Trigger {
    Periodic { period_ms: u64, anchor: Option<EventTime> },
    OnChange { dampening_ms: u64, syncs: bool, excluded: Vec<Text> },
}

/// The content of a node, by the names of its children. Several operations and notifications have the same ones.
#[derive(Clone)]
pub(crate) struct Parameters {
    schema: Arc<Schema>,
    node: NodeId,
    pub(crate) content: Container,
}

/// Returns the module and the name of an operation on subscriptions.
pub(crate) fn operation_of(schema: &Schema, call: &Call) -> Option<(&'static str, &'static str)> {
    let called = (&*schema.module_of(call.operation).name, &*schema.node(call.operation).name);
    let all = [
        "establish-subscription",
        "modify-subscription",
        "delete-subscription",
        "kill-subscription",
    ]
    .map(|it| (SUBSCRIPTIONS, it));
    all.into_iter().chain([(YANG_PUSH, "resync-subscription")]).find(|it| *it == called)
}

const NO_NAMED_FILTERS: &str = "there are no named filters: put the filter into the request";

/// Replaces the advice of the parser for parameters that no setting can enable.
fn advised(mut error: RequestError) -> RequestError {
    if let Some((name, _)) = error.message.split_once(" is disabled") {
        error.message = format!("{name} is not supported: leave it out");
    } else if error.message.contains("is removed by a deviation") {
        NO_NAMED_FILTERS.clone_into(&mut error.message);
    }
    error
}

impl Parameters {
    /// Returns the input of an operation, or its error as the RFCs name it.
    pub(crate) fn of(schema: &Arc<Schema>, call: &Call) -> Result<Self, RequestError> {
        let content = call.input.clone().map_err(|error| {
            let leaf = error
                .path
                .as_ref()
                .and_then(|it| it.0.last())
                .map(|it| &*schema.node(it.node).name);
            match leaf {
                Some("datastore-xpath-filter" | "datastore-subtree-filter") => {
                    bad_filter("datastore", error.message)
                }
                Some("stream-xpath-filter" | "stream-subtree-filter") => {
                    bad_filter("stream", error.message)
                }
                Some("datastore") => refusal("datastore-not-subscribable", error.message),
                Some("encoding") => refusal("encoding-unsupported", error.message),
                _ => advised(*error),
            }
        })?;
        Ok(Self { content, ..Self::empty(schema, call.operation) })
    }

    /// Returns a node without content.
    pub(crate) fn empty(schema: &Arc<Schema>, node: NodeId) -> Self {
        Self { schema: Arc::clone(schema), node, content: Container::default() }
    }

    pub(super) fn child(&self, name: &str) -> Option<NodeId> {
        self.schema.child(Some(self.node), None, name).found()
    }

    fn text(&self, name: &str) -> Option<&str> {
        match self.content.get(self.child(name)?)? {
            ChildRef::Leaf(text) => Some(text),
            ChildRef::Any(xml) => Some(xml),
            _ => None,
        }
    }

    fn inner(&self, name: &str) -> Option<Self> {
        let node = self.child(name)?;
        Some(Self {
            content: self.content.container(node)?.clone(),
            ..Self::empty(&self.schema, node)
        })
    }

    fn time(&self, name: &str) -> Option<EventTime> {
        self.text(name).map(|it| EventTime(microseconds(it).unwrap_or_default()))
    }

    fn milliseconds(&self, name: &str) -> Option<u64> {
        self.text(name)?.parse().ok().map(|centiseconds: u64| centiseconds * 10)
    }

    /// Returns the id of the subscription.
    pub(crate) fn id(&self) -> Result<u32, RequestError> {
        required(self.text("id").and_then(|it| it.parse().ok()), "id")
    }

    /// Sets a leaf of the input or the output, if the models have it.
    pub(crate) fn with(mut self, name: &str, value: impl ToString) -> Self {
        let of_output = self
            .schema
            .output(self.node)
            .iter()
            .copied()
            .find(|it| *self.schema.node(*it).name == *name);
        if let Some(leaf) = of_output.or(self.child(name)) {
            self.content.set(leaf, Child::Leaf(value.to_string().into()));
        }
        self
    }

    /// Takes over the children of `other`. Each replaces the other cases of its choices.
    pub(crate) fn merged(mut self, other: &Self) -> Self {
        let schema = &other.schema;
        for (source, child) in other.content.iter() {
            let name = &schema.node(source).name;
            let Some(node) = self.child(name) else { continue };
            let child = match other.inner(name) {
                Some(inner) => Child::Container(
                    self.inner(name)
                        .unwrap_or_else(|| Self::empty(schema, node))
                        .merged(&inner)
                        .content,
                ),
                None => child.to_owned(),
            };
            for rival in schema.children(Some(self.node)) {
                if exclude_each_other(&schema.node(node).cases, &schema.node(*rival).cases) {
                    self.content.remove(*rival);
                }
            }
            self.content.set(node, child);
        }
        self
    }

    /// Returns the filter for a `stream` or a `datastore`, with its text.
    fn filter(&self, target: &str) -> Result<Option<(EventFilter, String)>, RequestError> {
        let [xpath, subtree] =
            ["xpath", "subtree"].map(|kind| self.text(&format!("{target}-{kind}-filter")));
        if self.text("stream-filter-name").or(self.text("selection-filter-ref")).is_some() {
            return Err(bad_filter(target, NO_NAMED_FILTERS));
        }
        let Some(text) = xpath.or(subtree) else { return Ok(None) };
        if text.len() > SUBSCRIPTION_BYTES_MAX {
            return Err(bad_filter(
                target,
                format!("it has more than {SUBSCRIPTION_BYTES_MAX} bytes"),
            ));
        }
        if xpath.is_some() {
            // The value has names of modules in place of all prefixes whose namespace is known.
            let expression =
                filter::xpath(text, &Scope::default(), &self.schema).map_err(|it| {
                    bad_filter(target, it.to_string().replace("is not declared", "names no module"))
                })?;
            return Ok(Some((EventFilter::Xpath(expression), text.to_owned())));
        }
        let document = format!("<filter>{text}</filter>");
        let parsed = Reader::new(document.as_bytes()).and_then(|mut reader| {
            reader.next()?;
            filter::subtree(
                &mut reader,
                &self.schema,
                if target == "stream" { FilterTarget::Events } else { FilterTarget::Data },
            )
        });
        Ok(Some((EventFilter::Subtree(parsed.map_err(|it| bad_filter(target, it))?), document)))
    }

    fn selection(&self, source: DataSource) -> Result<Selection, RequestError> {
        let (filter, text) = self.filter("datastore")?.unzip();
        let filter = filter.map(|it| match it {
            EventFilter::Subtree(filter) => Ok(Filter::Subtree(filter)),
            EventFilter::Xpath(expression) => {
                Xpath::new(expression, &self.schema).map(Filter::Xpath)
            }
        });
        let filter = filter.transpose().map_err(|it| {
            bad_filter("datastore", format!("{it}: write a key as [name='value']"))
        })?;
        let selection = Selection::new(&self.schema, source, filter, &text.unwrap_or_default());
        let selected = &selection.demand.selected;
        if selected.is_empty() {
            return Err(bad_filter(
                "datastore",
                "it names no node of the models: check its names and namespaces",
            ));
        }
        if !source.has_state()
            && selected.iter().all(|it| it.is_some_and(|it| !self.schema.node(it).config))
        {
            return Err(bad_filter(
                "datastore",
                "it selects only state: subscribe to the datastore operational",
            ));
        }
        Ok(selection)
    }

    fn trigger(&self) -> Result<Option<Trigger>, RequestError> {
        if let Some(it) = self.inner("periodic") {
            return Ok(Some(Trigger::Periodic {
                period_ms: required(it.milliseconds("period"), "period")?,
                anchor: it.time("anchor-time"),
            }));
        }
        let Some(it) = self.inner("on-change") else { return Ok(None) };
        let dampening_ms = it.milliseconds("dampening-period").unwrap_or_default();
        if dampening_ms > DAMPENING_MS_MAX {
            return Err(bad_period(
                format!("the longest dampening period is {} s", DAMPENING_MS_MAX / 1000),
                DAMPENING_MS_MAX,
            ));
        }
        let excluded = it.child("excluded-change").and_then(|node| it.content.leaf_list(node));
        let excluded =
            excluded.into_iter().flat_map(|all| all.iter().map(|it| it.1.clone())).collect();
        Ok(Some(Trigger::OnChange {
            dampening_ms,
            syncs: it.text("sync-on-start") != Some("false"),
            excluded,
        }))
    }
}

impl Terms {
    /// Returns the selection, if the trigger is on-change.
    pub(crate) fn on_change(&self) -> Option<Arc<Selection>> {
        let Target::Data(selection, Trigger::OnChange { .. }) = &self.target else { return None };
        Some(Arc::clone(selection))
    }

    /// Parses the input of `establish-subscription`. The first of the `encodings` of the transport is the default.
    pub(crate) fn parse(
        server: &Server,
        input: Parameters,
        encodings: &[PushEncoding],
        now: EventTime,
    ) -> Result<Self, RequestError> {
        let encoding = encodings
            .iter()
            .find(|it| input.text("encoding").is_none_or(|wanted| wanted == it.identity()));
        let encoding = *encoding
            .ok_or_else(|| refusal("encoding-unsupported", "NETCONF has only encode-xml"))?;
        let (start, stop) = (input.time("replay-start-time"), input.time("stop-time"));
        if stop.is_some_and(|it| it <= start.unwrap_or(now)) {
            return Err(invalid_value(format!(
                "stop-time must be later than {}",
                start.unwrap_or(now).date_and_time()
            )));
        }
        let target = match (input.text("stream"), input.text("datastore"), input.trigger()?) {
            (Some(name), _, None) => {
                let filter = input.filter("stream")?.map(|it| it.0);
                let tops = filter.as_ref().and_then(|it| it.tops(&server.schema));
                if tops.is_some_and(|it| it.is_empty()) {
                    return Err(bad_filter(
                        "stream",
                        "it names no top-level node: begin with the notification, or with the data above it",
                    ));
                }
                Target::Stream(Box::new(Subscribe {
                    stream: Some(name.to_owned()),
                    filter,
                    start,
                    stop,
                }))
            }
            (_, Some(name), Some(trigger)) => {
                Target::Data(input.selection(source(server, name, &trigger)?)?.into(), trigger)
            }
            (_, None, Some(_)) => return Err(missing_element("datastore")),
            (None, Some(_), None) => {
                return Err(RequestError {
                    message: "periodic or on-change is missing".to_owned(),
                    ..missing_element("periodic")
                });
            }
            (None, None, None) => {
                return Err(RequestError {
                    message: "stream or datastore is missing".to_owned(),
                    ..missing_element("stream")
                });
            }
        };
        Ok(Self { input: input.with("encoding", encoding.identity()), stop, encoding, target })
    }
}

fn source(server: &Server, identity: &str, trigger: &Trigger) -> Result<DataSource, RequestError> {
    match (identity.strip_prefix("ietf-datastores:"), trigger) {
        (Some("running" | "intended"), _) => Ok(DataSource::Configuration(Datastore::Running)),
        (Some("operational"), _) => Ok(DataSource::Operational(Origins::Hidden)),
        (Some("candidate"), Trigger::Periodic { .. }) if server.features.candidate => {
            Ok(DataSource::Configuration(Datastore::Candidate))
        }
        _ => Err(refusal(
            "datastore-not-subscribable",
            "subscribe to operational, running or intended, or periodically to the candidate",
        )),
    }
}
