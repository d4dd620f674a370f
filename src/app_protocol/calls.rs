//! The request `call` for the operations of the device, in both directions, and `notify`.

use super::message::{ApplicationError, invalid, parameters, printable};
use super::offers::{is_own, operation_at};
use super::state::{describe, from_json, key_path, keys_text, path_with_keys};
use super::xml_data::event_json;
use quorate_cluster::limits::EVENT_BYTES_MAX;
use quorate_cluster::notification::event::StreamEvent;
use quorate_model::base::ids::SessionId;
use quorate_model::base::steps::Steps;
use quorate_model::request::access::operation_node;
use quorate_model::request::call::Call;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::events::notification::notification_at;
use quorate_model::request::filter::demand::Demand;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::state::operational::cluster;
use quorate_model::yang::build::ParsedContent;
use quorate_model::yang::build::rooted;
use quorate_model::yang::error::{DataError, DataErrorKind};
use quorate_model::yang::json::parse::{JsonParser, OddValues, parse_path};
use quorate_model::yang::json::print::object_text;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::path_text;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Child, Container, Seed, Tree};
use quorate_model::yang::validate::operation::check_parameters;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The user who calls an operation.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    pub(crate) user: String,
    /// `None` for an application that has no session.
    pub(crate) session: Option<u32>,
}

/// Returns the call that an application requests. `input` is a JSON object.
///
/// # Errors
/// The path does not name an operation of the device or of the cluster.
pub(crate) fn call_of(
    schema: &Schema,
    seed: Seed,
    path: &str,
    input: &str,
) -> Result<Call, RequestError> {
    let mut instance = InstancePath::default();
    let parent = |text: &str| {
        instance = parse_path(schema, text).ok()?;
        let last = instance.0.last()?;
        (last.selector != Selector::None || schema.node(last.node).list().is_none())
            .then_some(last.node)
    };
    let operation = match path.strip_prefix("/quorate-cluster:") {
        Some(name) => operation_node(schema, cluster::MODULE, name),
        None => operation_at(schema, path, parent),
    };
    let operation = operation.ok_or_else(|| {
        let path = printable(path);
        RequestError::not_supported(format!("{path} is not an rpc, or an action with all its keys"))
    })?;
    let input =
        JsonParser::for_device(schema, seed, ParsedContent::Input).object(Some(operation), input);
    let input = input.map_err(|error| Box::new(error.below(&instance).into()));
    Ok(Call { instance, operation, input })
}

/// Parses the parameters of a `notify`. Returns the notification, and its only receiver if it has one.
///
/// # Errors
/// They do not name a notification of the device, or its content does not fit the schema.
pub(crate) fn notification_of(
    schema: &Schema,
    seed: Seed,
    params: &str,
) -> Result<(Call, Option<SessionId>), RequestError> {
    #[derive(Deserialize)]
    struct NotifyParameters<'a> {
        #[serde(borrow)]
        event: &'a RawValue,
        path: Option<String>,
        session: Option<u32>,
        #[serde(default)]
        keys: BTreeMap<String, &'a RawValue>,
    }
    if params.len() > EVENT_BYTES_MAX {
        return Err(event_too_big());
    }
    let NotifyParameters { event, mut path, keys, session } = parameters(params)?;
    if let Some(path) = path.as_mut().filter(|_| !keys.is_empty()) {
        *path = path_with_keys(schema, path, &keys)?;
    }
    let parent = path.as_deref().and_then(|path| parse_path(schema, path).ok()?.0.pop());
    let json = event_json(schema, parent.map(|step| step.node), event.get())?;
    let mut event: BTreeMap<String, &RawValue> = parameters(&json)?;
    let only = event.pop_first().filter(|_| event.is_empty());
    let (name, content) = only.ok_or_else(|| invalid("event must contain one notification"))?;
    let path = format!("{}/{name}", path.as_deref().filter(|it| *it != "/").unwrap_or_default());
    let found = notification_at(schema, &path).filter(|(_, node)| !is_own(schema, *node));
    let (instance, operation) = found.ok_or_else(|| {
        invalid(format!(
            "{} is not a notification of the device with all its keys",
            printable(&path)
        ))
    })?;
    let input = JsonParser::for_device(schema, seed, ParsedContent::Output)
        .object(Some(operation), content.get());
    let input = input.map_err(|error| Box::new(error.below(&instance).into()));
    Ok((Call { instance, operation, input }, session.map(SessionId)))
}

/// Checks a notification against the data in `tree`, and returns its event, with the defaults.
///
/// # Errors
/// The notification violates a constraint, or is too long.
pub(crate) fn checked_event(
    schema: &Schema,
    tree: &Tree,
    notification: &Call,
) -> Result<StreamEvent, RequestError> {
    let content = notification.input.clone().map_err(|it| *it)?;
    let content = checked(schema, tree, notification, content, ParsedContent::Input)?;
    let path = path_text::print(schema, &notification.path());
    let event =
        StreamEvent::new(path, object_text(schema, Some(notification.operation), content.as_ref()));
    let fits = event.path.len() + event.content.len() <= EVENT_BYTES_MAX;
    fits.then_some(event).ok_or_else(event_too_big)
}

fn event_too_big() -> RequestError {
    let message = format!("the notification has more than {EVENT_BYTES_MAX} bytes");
    RequestError::new(ErrorType::Application, ErrorTag::TooBig, message)
}

/// Returns the part of the path of an action that must be stored if its instance exists. Containers
/// without `presence` exist whenever their parent does.
pub(crate) fn stored_part(schema: &Schema, call: &Call) -> InstancePath {
    let mut path = call.instance.clone();
    while path.0.pop_if(|step| schema.node(step.node).is_non_presence_container()).is_some() {}
    path
}

/// Returns whether the node at `path` is stored in `tree`.
pub(crate) fn is_stored(schema: &Schema, tree: &Tree, path: &InstancePath) -> bool {
    tree.has(&key_path(schema, path))
}

/// Returns the error for an action whose instance does not exist.
pub(crate) fn missing_instance(path: InstancePath) -> RequestError {
    let message = "the node on which the action is invoked does not exist";
    DataError::new(DataErrorKind::DataMissing, message).at(path).into()
}

/// Checks the input against the data in `tree`, and returns the parameters of the request to the
/// application.
///
/// # Errors
/// The input violates a constraint.
pub(crate) fn call_parameters(
    schema: &Schema,
    tree: &Tree,
    call: &Call,
    Caller { user, session }: &Caller,
    (offered, deadline_ms): &(KeyedPath, u64),
) -> Result<String, RequestError> {
    let input =
        checked(schema, tree, call, call.input.clone().map_err(|it| *it)?, ParsedContent::Input)?;
    let input = object_text(schema, Some(call.operation), input.as_ref());
    let path = json!(path_text::print(schema, &call.path()));
    let (operation, user) = (json!(offered.text), json!(user));
    let keys = Demand::for_instance(schema, &call.instance).keys_at(schema, call.operation);
    let (keys, session) = (keys_text(schema, call.operation, &keys), session.unwrap_or(0));
    Ok(format!(
        "{{\"path\":{path},\"operation\":{operation},\"keys\":{keys},\"input\":{input},\
         \"user\":{user},\"session\":{session},\"deadline-ms\":{deadline_ms}}}"
    ))
}

/// Returns the checked output in the result of a `call`.
///
/// # Errors
/// The text says where the output does not fit the schema.
pub(crate) fn output_of(
    schema: &Schema,
    tree: &Tree,
    call: &Call,
    result: &str,
) -> Result<Container, String> {
    #[derive(Deserialize)]
    struct CallResult<'a> {
        #[serde(borrow)]
        output: Option<&'a RawValue>,
    }
    let parse = || {
        let result: Option<CallResult<'_>> = from_json(result)?;
        let text = result.and_then(|result| result.output).map_or("{}", RawValue::get);
        let mut parser = JsonParser::for_device(schema, tree.seed, ParsedContent::Output);
        let output = parser.object(Some(call.operation), text)?;
        checked(schema, tree, call, output.clone(), ParsedContent::Output)?;
        if parser.extras.take().dropped.is_none() {
            return Ok(output);
        }

        // The leafs without a number have placeholders, which were only for the check.
        parser.odd_values = OddValues::Omitted;
        parser.object(Some(call.operation), text)
    };
    parse().map_err(|error| describe(schema, &error))
}

fn checked(
    schema: &Schema,
    tree: &Tree,
    call: &Call,
    data: Container,
    content: ParsedContent,
) -> Result<Container, DataError> {
    let own = rooted(schema, tree.seed, &call.instance.0, call.operation, Child::Container(data));
    let root = Container::union(Some(tree.root.clone()), Some(own), &Steps::only(u64::MAX));
    let tree = Tree { root: root.ok().flatten().unwrap_or_default(), seed: tree.seed };
    check_parameters(schema, &tree, &key_path(schema, &call.path()), content)
}

/// Returns the error with which an application has answered a call.
pub(crate) fn refusal(schema: &Schema, failure: ApplicationError) -> RequestError {
    let ApplicationError { message, tag, app_tag, path, .. } = failure;
    let tag = ErrorTag::from_application_tag(tag.as_deref().unwrap_or_default());
    let error = RequestError::new(ErrorType::Application, tag, message);
    RequestError { app_tag, path: path.and_then(|path| parse_path(schema, &path).ok()), ..error }
}
