//! The messages of JSON-RPC 2.0, one in each line.

use crate::limits::{APPLICATION_ID_BYTES_MAX, UNAPPLIED_PATHS_MAX};
use quorate_model::base::cluster::unapplied::UnappliedChange;
use quorate_model::base::limits::REASON_CHARS_MAX;
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::yang::json::repair::with_allowed_characters;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::Schema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The error code with which the agent refuses a request.
const REFUSED: i64 = 3;
/// The error code for a line that is not JSON (JSON-RPC 2.0, 5.1).
const PARSE_ERROR: i64 = -32700;
/// The error code for a line that is no message (JSON-RPC 2.0, 5.1).
const INVALID_REQUEST: i64 = -32600;
/// The error code for an unknown method.
const UNKNOWN_METHOD: i64 = -32601;

/// A message of an application.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ReceivedMessage {
    Request(ApplicationRequest),
    /// A part of the response to the agent's request with this id, or its end.
    Response(u64, ResponseChunk),
    /// Progress text of the running `call` with this id.
    Progress(u64, String),
    /// A notification that the agent does not know, or a response to no request of the agent.
    Ignored,
}

/// A request of an application.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ApplicationRequest {
    /// The id as JSON.
    pub(crate) id: String,
    pub(crate) method: String,
    /// The parameters as a JSON object.
    pub(crate) params: String,
}

/// A chunk of the response to a request of the agent. All but `Part` end the response.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ResponseChunk {
    /// The parameters of a `part`, as a JSON object.
    Part(String),
    /// The result, as JSON.
    Done(String),
    Failed(ApplicationError),
    /// The connection has ended.
    Gone,
}

/// The error code of an application that has not rejected a request, but failed.
pub(crate) const OWN_FAILURE: i64 = 2;

/// An error that an application has sent. Its texts are short, and fit into XML and into the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ApplicationError {
    pub(crate) code: i64,
    /// Never empty.
    pub(crate) message: String,
    pub(crate) tag: Option<String>,
    pub(crate) app_tag: Option<String>,
    pub(crate) path: Option<String>,
    /// The paths at which a `commit` has failed, if the application names them.
    pub(crate) named: Option<Box<NamedFailures>>,
}

/// The entries and items that an application could not apply. It has applied all others.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NamedFailures {
    pub(crate) paths: BTreeMap<String, (UnappliedChange, String)>,
    /// True if there are more than these.
    pub(crate) has_more: bool,
}

/// The reason why the agent closes the connection of an application.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct ConnectionError {
    code: i64,
    pub(crate) reason: String,
}

impl From<String> for ConnectionError {
    fn from(reason: String) -> Self {
        Self { code: INVALID_REQUEST, reason }
    }
}

#[derive(Deserialize)]
struct Envelope<'a> {
    jsonrpc: String,
    #[serde(borrow)]
    id: Option<&'a RawValue>,
    method: Option<String>,
    #[serde(borrow)]
    params: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "even_if_null")]
    result: Option<&'a RawValue>,
    #[serde(borrow)]
    error: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct ErrorObject {
    code: i64,
    message: Option<String>,
    data: Option<ErrorData>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct ErrorData {
    tag: Option<String>,
    app_tag: Option<String>,
    path: Option<String>,
    /// Its type is not checked, because earlier versions have ignored this member.
    failed: Option<Value>,
    more: Option<Value>,
}

#[derive(Deserialize)]
struct FailedElement {
    path: String,
    change: UnappliedChange,
    #[serde(default)]
    message: String,
}

#[derive(Deserialize)]
struct PartOf {
    response: Option<u64>,
}

#[derive(Deserialize)]
struct ProgressOf {
    question: u64,
    text: String,
}

/// Deserializes a member so that `null` differs from its absence.
pub(super) fn even_if_null<'a, D: Deserializer<'a>>(
    from: D,
) -> Result<Option<&'a RawValue>, D::Error> {
    <&RawValue>::deserialize(from).map(Some)
}

/// Parses a line.
///
/// # Errors
/// The line is not a message. The text says why.
pub(crate) fn parse(line: &[u8]) -> Result<ReceivedMessage, ConnectionError> {
    parse_message(line).map_err(|reason| {
        let is_json = serde_json::from_slice::<&RawValue>(line).is_ok();
        ConnectionError { code: if is_json { INVALID_REQUEST } else { PARSE_ERROR }, reason }
    })
}

fn parse_message(line: &[u8]) -> Result<ReceivedMessage, String> {
    if !line.trim_ascii_start().starts_with(b"{") {
        return Err("a line must contain one JSON object".to_owned());
    }
    let Envelope { jsonrpc, id, method, params, result, error } =
        serde_json::from_slice(line).map_err(|error| printable(&error.to_string()))?;
    if jsonrpc != "2.0" {
        return Err("jsonrpc must be \"2.0\"".to_owned());
    }
    let (id, params) = (id.map(RawValue::get), params.map_or("{}", RawValue::get));
    if id.is_some_and(|id| id.len() > APPLICATION_ID_BYTES_MAX || id.starts_with(['{', '['])) {
        return Err(format!(
            "id must be a number, or a string of at most {APPLICATION_ID_BYTES_MAX} bytes"
        ));
    }
    let chunk = match (method, result, error) {
        (Some(method), None, None) => return with_method(id, method, params),
        (None, Some(result), None) => ResponseChunk::Done(result.get().to_owned()),
        (None, None, Some(error)) => {
            let error: ErrorObject =
                with_texts(error.get()).map_err(|error| printable(&error.to_string()))?;
            ResponseChunk::Failed(error.into())
        }
        _ => return Err("a message must have one of method, result and error".to_owned()),
    };
    let id = id.and_then(|id| id.parse().ok());
    Ok(id.map_or(ReceivedMessage::Ignored, |id| ReceivedMessage::Response(id, chunk)))
}

/// Parses an object with texts of the device. Python writes a byte that is not UTF-8 as half of a
/// surrogate pair, which no `String` can hold.
fn with_texts<T: DeserializeOwned>(json: &str) -> serde_json::Result<T> {
    serde_json::from_str(json).or_else(|_| {
        serde_json::from_str(&with_allowed_characters(json, char::REPLACEMENT_CHARACTER))
    })
}

fn with_method(id: Option<&str>, method: String, params: &str) -> Result<ReceivedMessage, String> {
    if !params.starts_with('{') {
        return Err("params must be an object".to_owned());
    }
    let params = params.to_owned();
    match id {
        Some(id) => {
            Ok(ReceivedMessage::Request(ApplicationRequest { id: id.to_owned(), method, params }))
        }
        None if method == "part" => match serde_json::from_str(&params) {
            Ok(PartOf { response: Some(id) }) => {
                Ok(ReceivedMessage::Response(id, ResponseChunk::Part(params)))
            }
            Ok(_) | Err(_) => Err("only a response can be sent in parts".to_owned()),
        },
        None if method == "progress" => Ok(match with_texts(&params) {
            Ok(ProgressOf { question, text }) => ReceivedMessage::Progress(question, text),
            Err(_) => ReceivedMessage::Ignored,
        }),
        None => Ok(ReceivedMessage::Ignored),
    }
}

impl From<ErrorObject> for ApplicationError {
    fn from(ErrorObject { code, message, data }: ErrorObject) -> Self {
        let ErrorData { tag, app_tag, path, failed, more } = data.unwrap_or_default();
        let clean = |text: Option<String>| {
            text.map(|text| printable(&text)).filter(|text| !text.trim().is_empty())
        };
        let message = clean(message).unwrap_or_else(|| "it gave no reason".to_owned());
        let named = failed.and_then(|it| NamedFailures::parse(it, more == Some(Value::Bool(true))));
        Self { code, message, tag: clean(tag), app_tag: clean(app_tag), path: clean(path), named }
    }
}

impl NamedFailures {
    /// Returns `None` unless `failed` is an array with at least one valid element.
    fn parse(failed: Value, has_more: bool) -> Option<Box<Self>> {
        let all: Vec<FailedElement> = serde_json::from_value(failed).ok()?;
        let has_more = has_more || all.len() > UNAPPLIED_PATHS_MAX;

        let mut paths = BTreeMap::new();
        for FailedElement { path, change, message } in all.into_iter().take(UNAPPLIED_PATHS_MAX) {
            // A path must stay whole, and its keys can have tabs and line breaks.
            let path =
                path.replace(|it| is_forbidden(it) && !matches!(it, '\t' | '\n' | '\r'), " ");
            paths.insert(path, (change, printable(&message)));
        }
        (!paths.is_empty()).then(|| Box::new(Self { paths, has_more }))
    }
}

fn is_forbidden(character: char) -> bool {
    character.is_control() || matches!(character, '\u{fffe}' | '\u{ffff}')
}

/// Returns the beginning of a text of an application, in one line and with characters of XML only.
pub(crate) fn printable(text: &str) -> String {
    let characters = text.chars().take(REASON_CHARS_MAX);
    characters.map(|it| if is_forbidden(it) { ' ' } else { it }).collect()
}

/// Parses the parameters of a request.
///
/// # Errors
/// A parameter is missing or has the wrong type.
pub(crate) fn parameters<'a, T: Deserialize<'a>>(params: &'a str) -> Result<T, RequestError> {
    serde_json::from_str(params).map_err(|error| {
        // For a wrong value, serde does not name its parameter.
        let text = printable(&error.to_string());
        let before = params.get(..error.column()).filter(|_| text.starts_with("invalid "));
        let name = before.and_then(|it| it.rsplit_once("\":")?.0.rsplit('"').next());
        invalid(name.map_or_else(|| text.clone(), |name| format!("{}: {text}", printable(name))))
    })
}

/// Returns the error for a wrong parameter.
pub(crate) fn invalid(message: impl Into<String>) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::InvalidValue, message)
}

/// Returns the line of a request. `params` is a JSON object.
pub(crate) fn request(id: u64, method: &str, params: &str) -> Vec<u8> {
    format!("{{\"jsonrpc\":\"2.0\",\"id\":{id},\"method\":\"{method}\",\"params\":{params}}}\n")
        .into_bytes()
}

/// Returns the line of a notification. `params` is a JSON object.
pub(crate) fn notification(method: &str, params: &str) -> Vec<u8> {
    format!("{{\"jsonrpc\":\"2.0\",\"method\":\"{method}\",\"params\":{params}}}\n").into_bytes()
}

/// Returns the line of a notification about a request of the agent.
pub(crate) fn notification_about(method: &str, id: u64) -> Vec<u8> {
    notification(method, &format!("{{\"question\":{id}}}"))
}

/// Returns the text of a response before its result. `END` follows the result.
pub(crate) fn before_result(id: &str) -> String {
    format!("{{\"jsonrpc\":\"2.0\",\"id\":{id},\"result\":")
}

/// The end of a message.
pub(crate) const END: &str = "}\n";

/// Returns the line of a response. `result` is JSON.
pub(crate) fn response(id: &str, result: &str) -> Vec<u8> {
    [&before_result(id), result, END].concat().into_bytes()
}

/// Returns the line with which the agent refuses a request.
pub(crate) fn refusal(id: &str, error: &RequestError, schema: &Schema) -> Vec<u8> {
    let info = error.info.iter().map(|info| {
        let (name, value) = match info {
            ErrorInfo::BadAttribute(name) => ("bad-attribute", json!(name)),
            ErrorInfo::BadElement(name) => ("bad-element", json!(name)),
            ErrorInfo::BadNamespace(name) => ("bad-namespace", json!(name)),
            ErrorInfo::SessionId(id) => ("session-id", json!(id)),
            ErrorInfo::NonUnique(path) => ("non-unique", json!(path_text::print(schema, path))),
            ErrorInfo::MissingChoice(name) => ("missing-choice", json!(name)),
            ErrorInfo::EtagMismatch(_, etag) => ("mismatch-etag-value", json!(etag)),
            ErrorInfo::Hint(hint) => (&*hint.leaf, json!(hint.text)),
            ErrorInfo::Quorate { element, text } => (&**element, json!(text)),
        };
        (name.to_owned(), value)
    });
    let members = [
        ("tag", Some(json!(error.tag.as_str()))),
        ("app-tag", error.app_tag.as_ref().map(|tag| json!(tag))),
        ("path", error.path.as_ref().map(|path| json!(path_text::print(schema, path)))),
        ("info", (!error.info.is_empty()).then(|| info.collect())),
    ];
    let data: Value = members.into_iter().filter_map(|(name, it)| Some((name, it?))).collect();
    error_line(id, &json!({ "code": REFUSED, "message": error.message, "data": data }))
}

/// Returns the response to a request with an unknown method.
pub(crate) fn unknown_method(id: &str) -> Vec<u8> {
    error_line(id, &json!({ "code": UNKNOWN_METHOD, "message": "the method is unknown" }))
}

/// Returns the last line before the agent closes a connection for a protocol error of the application.
pub(crate) fn farewell(error: &ConnectionError) -> Vec<u8> {
    error_line("null", &json!({ "code": error.code, "message": error.reason }))
}

fn error_line(id: &str, error: &Value) -> Vec<u8> {
    format!("{{\"jsonrpc\":\"2.0\",\"id\":{id},\"error\":{error}}}\n").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::{ApplicationError, ApplicationRequest, ReceivedMessage, ResponseChunk, parse};
    use crate::limits::APPLICATION_ID_BYTES_MAX;
    use quorate_model::base::limits::REASON_CHARS_MAX;

    #[track_caller]
    fn check(members: &str, expected: Option<ReceivedMessage>) {
        assert_eq!(parse(format!("{{\"jsonrpc\":\"2.0\",{members}}}").as_bytes()).ok(), expected);
    }

    #[test]
    fn requests_responses_and_parts_are_told_apart() {
        let (id, method, params) = ("\"a\"".to_owned(), "get".to_owned(), "{}".to_owned());
        let request = ReceivedMessage::Request(ApplicationRequest { id, method, params });
        check(r#""id":"a","method":"get","new":1"#, Some(request));
        check(
            r#""id":7,"result":null"#,
            Some(ReceivedMessage::Response(7, ResponseChunk::Done("null".into()))),
        );
        let part = ResponseChunk::Part(r#"{"response":7}"#.into());
        check(
            r#""method":"part","params":{"response":7}"#,
            Some(ReceivedMessage::Response(7, part)),
        );
        check(r#""method":"new""#, Some(ReceivedMessage::Ignored));
        check(r#""id":"7","result":{}"#, Some(ReceivedMessage::Ignored));
    }

    #[test]
    fn lines_that_are_not_messages_are_rejected() {
        check(r#""id":1"#, None);
        check(r#""id":1,"result":{},"error":{"code":1}"#, None);
        check(r#""id":1,"method":"get","params":[]"#, None);
        check(r#""id":[1],"method":"get""#, None);
        check(r#""method":"part","params":{"request":7}"#, None);
        let id = "x".repeat(APPLICATION_ID_BYTES_MAX);
        check(&format!(r#""id":"{id}","method":"get""#), None);
        assert!(parse(br#"["2.0",1,"get",{}]"#).is_err());
        assert!(parse(br#"{"jsonrpc":"1.0","id":1,"method":"get"}"#).is_err());
    }

    #[test]
    fn the_text_of_an_error_is_short_and_printable() {
        let long = "x".repeat(REASON_CHARS_MAX);
        let message = format!("a  {}", "x".repeat(REASON_CHARS_MAX - 3));
        let failure = ApplicationError {
            code: 1,
            message,
            tag: None,
            app_tag: None,
            path: None,
            named: None,
        };
        let error = format!(r#""id":1,"error":{{"code":1,"message":"a\u0000\n{long}"}}"#);
        check(&error, Some(ReceivedMessage::Response(1, ResponseChunk::Failed(failure))));
    }
}
