//! Parses the input of `establish-subscription` and `modify-subscription` (RFC 8639, 2.4;
//! RFC 8641, 4.4).

use super::messages::PushEncoding;
use super::parameters::Parameters;
use super::refusal::{Reason, TargetKind, bad_filter, bad_period, refusal};
use super::selection::Selection;
use crate::limits::{DAMPENING_MS_MAX, SUBSCRIPTION_BYTES_MAX};
use quorate_model::base::time::EventTime;
use quorate_model::document::filter::{self, FilterTarget};
use quorate_model::request::error::RequestError;
use quorate_model::request::events::notification::Subscribe;
use quorate_model::request::events::subscriptions::{Part, SubscriptionNodes};
use quorate_model::request::filter::Filter;
use quorate_model::request::filter::event::EventFilter;
use quorate_model::request::filter::xpath::Xpath;
use quorate_model::request::operations::Datastore;
use quorate_model::state::input::{invalid_value, missing_element, required};
use quorate_model::state::read::DataSource;
use quorate_model::state::server::Server;
use quorate_model::xml::{Reader, Scope};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Container, Text};
use quorate_model::yang::xpath::Origins;
use std::sync::Arc;

/// The leafs that name an entry of `/filters`.
const FILTER_REFERENCES: [(&str, TargetKind); 2] =
    [("stream-filter-name", TargetKind::Stream), ("selection-filter-ref", TargetKind::Datastore)];

/// The options of a subscription, which RFC 8639 calls its terms.
#[derive(Clone)]
pub struct SubscriptionOptions {
    /// The parameters from which the other fields were parsed.
    pub input: Parameters,
    /// The entry of `/filters` that they name.
    named_filter: Option<Part>,
    pub stop: Option<EventTime>,
    pub encoding: PushEncoding,
    pub target: Target,
}

/// The events or data that a subscription sends.
#[derive(Clone)]
pub enum Target {
    Stream(Box<Subscribe>),
    Data { selection: Arc<Selection>, trigger: Trigger },
}

/// Says when a subscription to a datastore sends updates (RFC 8641, 3.1).
#[derive(Clone)]
pub enum Trigger {
    Periodic { period_ms: u64, anchor: Option<EventTime> },
    OnChange { dampening_ms: u64, sync_on_start: bool, excluded: Vec<Text> },
}

/// The filter of a request.
struct ParsedFilter {
    filter: EventFilter,
    /// Identifies the filter, so that equal subscriptions can share their updates.
    text: String,
}

impl SubscriptionOptions {
    /// Parses the input of `establish-subscription`. `encodings` are those of the transport, and
    /// the first one is the default. `running` has the named filters.
    pub fn parse(
        server: &Server,
        running: &Container,
        input: Parameters,
        encodings: &[PushEncoding],
        now: EventTime,
    ) -> Result<Self, RequestError> {
        let encoding = choose_encoding(&input, encodings)?;

        let start = input.time("replay-start-time");
        let stop = input.time("stop-time");
        let earliest = start.unwrap_or(now);
        if stop.is_some_and(|stop| stop <= earliest) {
            let message = format!("stop-time must be later than {}", earliest.date_and_time());
            return Err(invalid_value(message));
        }

        let named_filter = named_filter(running, &input)?;
        let resolved = with_filter(&input, named_filter.as_ref());

        let trigger = parse_trigger(&input)?;
        let target = match (input.text("stream"), input.text("datastore"), trigger) {
            (Some(name), _, None) => {
                let stream = Some(name.to_owned());
                let filter = parse_stream_filter(&resolved)?;
                Target::Stream(Box::new(Subscribe { stream, filter, start, stop }))
            }
            (_, Some(identity), Some(trigger)) => {
                let source = data_source(server, identity, &trigger)?;
                let selection = Arc::new(parse_selection(&resolved, source)?);
                Target::Data { selection, trigger }
            }
            (_, None, Some(_)) => return Err(missing_element("datastore")),
            (None, Some(_), None) => return Err(missing_both("periodic", "on-change")),
            (None, None, None) => return Err(missing_both("stream", "datastore")),
        };

        // `/subscriptions` shows the encoding even if the request has left it out.
        let input = input.with("encoding", encoding.identity());
        Ok(Self { input, named_filter, stop, encoding, target })
    }

    /// Returns the parameters for a notification. They have the content of a named filter, and no receivers.
    pub fn announced(&self) -> Parameters {
        with_filter(&self.input, self.named_filter.as_ref()).without("receivers")
    }

    /// Returns whether they name a filter of the configuration.
    pub fn has_named_filter(&self) -> bool {
        self.named_filter.is_some()
    }

    /// Returns whether their named filter was changed or deleted in `running`.
    pub fn is_outdated_by(&self, running: &Container) -> bool {
        self.has_named_filter()
            && named_filter(running, &self.input).ok().flatten() != self.named_filter
    }

    /// Returns the options for a member that sends only its own data, because another one sends the rest.
    pub fn for_own_data(mut self) -> Self {
        if let Target::Data { selection, .. } = &mut self.target {
            *selection = Arc::new(selection.own_part());
        }
        self
    }

    /// Returns the selection, if the trigger is on-change.
    pub fn on_change_selection(&self) -> Option<Arc<Selection>> {
        match &self.target {
            Target::Data { selection, trigger: Trigger::OnChange { .. } } => {
                Some(Arc::clone(selection))
            }
            _ => None,
        }
    }
}

impl ParsedFilter {
    /// Returns the filter for this kind of target, if the request has one.
    fn from_parameters(
        input: &Parameters,
        target: TargetKind,
    ) -> Result<Option<Self>, RequestError> {
        let (xpath_name, subtree_name) = match target {
            TargetKind::Stream => ("stream-xpath-filter", "stream-subtree-filter"),
            TargetKind::Datastore => ("datastore-xpath-filter", "datastore-subtree-filter"),
        };
        let xpath = input.text(xpath_name);
        let Some(text) = xpath.or(input.text(subtree_name)) else { return Ok(None) };
        if text.len() > SUBSCRIPTION_BYTES_MAX {
            let cause = format!("it has more than {SUBSCRIPTION_BYTES_MAX} bytes");
            return Err(bad_filter(target, cause));
        }

        if xpath.is_some() {
            Self::xpath(&input.schema, text, target).map(Some)
        } else {
            Self::subtree(&input.schema, text, target).map(Some)
        }
    }

    fn xpath(schema: &Schema, text: &str, target: TargetKind) -> Result<Self, RequestError> {
        // The scope is empty, because the parser of the request has replaced each known prefix by
        // the name of its module.
        let expression = filter::xpath(text, &Scope::default(), schema)
            .map_err(|error| bad_filter(target, error.with_modules_as_prefixes().to_string()))?;

        Ok(Self { filter: EventFilter::Xpath(expression), text: text.to_owned() })
    }

    fn subtree(schema: &Schema, text: &str, target: TargetKind) -> Result<Self, RequestError> {
        let filtered = match target {
            TargetKind::Stream => FilterTarget::Events,
            TargetKind::Datastore => FilterTarget::Data,
        };

        // The text may have several elements, and the parser expects to be inside their parent.
        let document = format!("<filter>{text}</filter>");
        let parsed = Reader::new(document.as_bytes()).and_then(|mut reader| {
            reader.next()?;
            filter::subtree(&mut reader, schema, filtered)
        });

        let subtree = parsed.map_err(|error| bad_filter(target, error))?;
        Ok(Self { filter: EventFilter::Subtree(subtree), text: document })
    }
}

/// Returns the entry of `/filters` that the parameters name, if they name one.
fn named_filter(running: &Container, input: &Parameters) -> Result<Option<Part>, RequestError> {
    let named =
        FILTER_REFERENCES.into_iter().find_map(|(leaf, kind)| Some((input.text(leaf)?, kind)));
    let Some((name, kind)) = named else { return Ok(None) };

    let nodes = SubscriptionNodes::from_schema(&input.schema);
    let filter = nodes.and_then(|nodes| nodes.filter_of(running, &input.to_part()));
    filter.map(Some).ok_or_else(|| bad_filter(kind, format!("/filters has no filter {name}")))
}

/// Puts the content of a named filter in the place of its name.
fn with_filter(input: &Parameters, filter: Option<&Part>) -> Parameters {
    let Some(filter) = filter else { return input.clone() };
    let plain = FILTER_REFERENCES.iter().fold(input.clone(), |all, (leaf, _)| all.without(leaf));
    plain.merged(&Parameters::from_part(&input.schema, filter))
}

fn choose_encoding(
    input: &Parameters,
    encodings: &[PushEncoding],
) -> Result<PushEncoding, RequestError> {
    let chosen = match input.text("encoding") {
        Some(identity) => encodings.iter().find(|encoding| encoding.identity() == identity),
        None => encodings.first(),
    };

    // RESTCONF has both encodings.
    chosen
        .copied()
        .ok_or_else(|| refusal(Reason::EncodingUnsupported, "NETCONF has only encode-xml"))
}

fn parse_trigger(input: &Parameters) -> Result<Option<Trigger>, RequestError> {
    if let Some(periodic) = input.container("periodic") {
        return Ok(Some(Trigger::Periodic {
            period_ms: required(periodic.milliseconds("period"), "period")?,
            anchor: periodic.time("anchor-time"),
        }));
    }

    let Some(on_change) = input.container("on-change") else { return Ok(None) };
    let dampening_ms = on_change.milliseconds("dampening-period").unwrap_or_default();
    if dampening_ms > DAMPENING_MS_MAX {
        let message = format!("the longest dampening period is {} s", DAMPENING_MS_MAX / 1000);
        return Err(bad_period(message, DAMPENING_MS_MAX));
    }

    Ok(Some(Trigger::OnChange {
        dampening_ms,
        sync_on_start: on_change.text("sync-on-start") != Some("false"),
        excluded: on_change.leaf_list("excluded-change"),
    }))
}

fn parse_stream_filter(input: &Parameters) -> Result<Option<EventFilter>, RequestError> {
    let Some(parsed) = ParsedFilter::from_parameters(input, TargetKind::Stream)? else {
        return Ok(None);
    };

    if parsed.filter.tops(&input.schema).is_some_and(|tops| tops.is_empty()) {
        return Err(bad_filter(
            TargetKind::Stream,
            "it names no top-level node: begin with the notification, or with the data above it",
        ));
    }
    Ok(Some(parsed.filter))
}

fn parse_selection(input: &Parameters, source: DataSource) -> Result<Selection, RequestError> {
    let schema = &*input.schema;
    let selection = match ParsedFilter::from_parameters(input, TargetKind::Datastore)? {
        Some(ParsedFilter { filter, text }) => {
            Selection::new(schema, source, Some(data_filter(schema, filter)?), &text)
        }
        None => Selection::new(schema, source, None, ""),
    };

    // A filter that can never match is a mistake, and the subscriber would wait in vain.
    let selected = &selection.demand.selected;
    if selected.is_empty() {
        let cause = "it names no node of the models: check its names and namespaces";
        return Err(bad_filter(TargetKind::Datastore, cause));
    }

    let is_state = |node: NodeId| !schema.node(node).config;
    if !source.has_state() && selected.iter().all(|node| node.is_some_and(is_state)) {
        let cause = "it selects only state: subscribe to the datastore operational";
        return Err(bad_filter(TargetKind::Datastore, cause));
    }
    Ok(selection)
}

fn data_filter(schema: &Schema, filter: EventFilter) -> Result<Filter, RequestError> {
    match filter {
        EventFilter::Subtree(subtree) => Ok(Filter::Subtree(subtree)),
        EventFilter::Xpath(expression) => {
            let xpath = Xpath::new(expression, schema).map_err(|error| {
                bad_filter(TargetKind::Datastore, format!("{error}: write a key as [name='value']"))
            })?;
            Ok(Filter::Xpath(xpath))
        }
    }
}

fn data_source(
    server: &Server,
    identity: &str,
    trigger: &Trigger,
) -> Result<DataSource, RequestError> {
    match (identity.strip_prefix("ietf-datastores:"), trigger) {
        (Some("running" | "intended"), _) => Ok(DataSource::Configuration(Datastore::Running)),
        (Some("operational"), _) => Ok(DataSource::Operational(Origins::Hidden)),
        // The publisher does not follow the changes of the candidate.
        (Some("candidate"), Trigger::Periodic { .. }) if server.features.candidate => {
            Ok(DataSource::Configuration(Datastore::Candidate))
        }
        _ => Err(refusal(
            Reason::DatastoreNotSubscribable,
            "subscribe to operational, running or intended, or periodically to the candidate",
        )),
    }
}

/// Returns the error for a request that has neither of two alternatives.
fn missing_both(first: &str, second: &str) -> RequestError {
    RequestError { message: format!("{first} or {second} is missing"), ..missing_element(first) }
}
