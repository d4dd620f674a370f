//! Errors, with their status (RFC 8040, 7).

use super::NAMESPACE;
use super::media::Encoding;
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::document::nodes::NodeError;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::xml::{Writer, XmlError};
use quorate_model::yang::error::DataError;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::path_text;
use quorate_model::yang::print::instance_identifier;
use quorate_model::yang::schema::{Module, NodeKind, Schema};
use quorate_model::yang::types::PrefixSink;
use quorate_model::yang::types::prefixes::Declarations;
use serde_json::{Map, Value, json};

/// A request that has failed.
#[derive(Debug)]
pub struct HttpError {
    pub status: u16,
    /// There is at least one.
    pub errors: Vec<RequestError>,
    /// True if the error rests on data that may be old.
    pub is_stale: bool,
}

impl HttpError {
    /// Returns an error of the protocol, with the usual status of its tag.
    pub fn new(tag: ErrorTag, message: impl Into<String>) -> Self {
        RequestError::new(ErrorType::Protocol, tag, message).into()
    }

    /// Returns the error for a wrong URI, parameter or header.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorTag::InvalidValue, message)
    }

    /// Returns the error for a resource that does not exist.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::invalid(message).with_status(404)
    }

    /// Returns the error for a body that is not JSON or XML, or lacks its outer structure.
    pub fn malformed(reason: impl std::fmt::Display) -> Self {
        let message = format!("the body is not valid: {reason}");
        RequestError::new(ErrorType::Rpc, ErrorTag::MalformedMessage, message).into()
    }

    /// Returns the same errors with another status.
    pub fn with_status(self, status: u16) -> Self {
        Self { status, ..self }
    }

    /// Returns the body of the reply.
    pub fn print(&self, schema: &Schema, encoding: Encoding) -> Vec<u8> {
        match encoding {
            Encoding::Json => {
                let body = json!({ "ietf-restconf:errors": self.json(schema) });
                format!("{body}\n").into()
            }
            Encoding::Xml => {
                let mut out = Vec::new();
                self.write_xml(schema, NAMESPACE, &mut Writer::new(&mut out));
                out
            }
        }
    }

    /// Returns the content of the container `errors`.
    pub(super) fn json(&self, schema: &Schema) -> Value {
        let entries: Vec<_> = self.errors.iter().map(|error| json_error(schema, error)).collect();
        json!({ "error": entries })
    }

    /// Writes the container `errors`.
    pub(super) fn write_xml(&self, schema: &Schema, namespace: &str, writer: &mut Writer<'_>) {
        writer.start("errors").default_namespace(namespace);
        for error in &self.errors {
            write_xml_error(schema, error, writer);
        }
        writer.end("errors");
    }
}

fn json_error(schema: &Schema, error: &RequestError) -> Map<String, Value> {
    let mut entry = Map::new();
    for (name, text) in leafs(error) {
        entry.insert(name.to_owned(), text.into());
    }

    if let Some(path) = &error.path {
        entry.insert("error-path".to_owned(), json_path(schema, path).into());
    }

    if !error.info.is_empty() {
        let details = error.info.iter().map(|info| json_detail(schema, info));
        entry.insert("error-info".to_owned(), Value::Object(details.collect()));
    }
    entry
}

fn write_xml_error(schema: &Schema, error: &RequestError, writer: &mut Writer<'_>) {
    writer.start("error");
    for (name, text) in leafs(error) {
        writer.leaf(name, text);
    }

    if let Some(path) = &error.path {
        // The start tag declares the prefixes, which are known only after printing the path.
        let mut prefixes = Declarations::default();
        let text = xml_path(schema, path, &mut prefixes);
        prefixes.declare(writer.start("error-path"));
        writer.text(&text).end("error-path");
    }

    if !error.info.is_empty() {
        writer.start("error-info");
        for info in &error.info {
            write_xml_detail(schema, info, writer);
        }
        writer.end("error-info");
    }
    writer.end("error");
}

/// Returns the name and the text of each leaf that is the same in both encodings.
fn leafs(error: &RequestError) -> Vec<(&str, &str)> {
    let mut leafs =
        vec![("error-type", error.error_type.as_str()), ("error-tag", error.tag.as_str())];
    if let Some(app_tag) = error.app_tag.as_deref() {
        leafs.push(("error-app-tag", app_tag));
    }
    leafs.push(("error-message", error.message.as_str()));
    leafs
}

/// Returns the name and the value of a member of `error-info`.
fn json_detail(schema: &Schema, info: &ErrorInfo) -> (String, Value) {
    let ErrorDetail { name, text, .. } = ErrorDetail::from_info(schema, info);
    let ErrorInfo::Hint(hint) = info else { return (name.to_owned(), text.into()) };

    // JSON has integers of 32 bits without quotes (RFC 7951, 6.1).
    let value = match text.parse::<u32>() {
        Ok(number) => Value::from(number),
        Err(_) => Value::from(text),
    };
    (format!("{}:{}", hint.module, hint.container), json!({ name: value }))
}

fn write_xml_detail(schema: &Schema, info: &ErrorInfo, writer: &mut Writer<'_>) {
    let ErrorDetail { name, namespace, text } = ErrorDetail::from_info(schema, info);
    if let ErrorInfo::Hint(hint) = info {
        writer.start(&hint.container).default_namespace(&hint.namespace());
        writer.leaf(name, &text);
        writer.end(&hint.container);
    } else {
        writer.start(name).default_namespace(namespace).text(&text).end(name);
    }
}

/// An element of `error-info`.
struct ErrorDetail<'a> {
    name: &'a str,
    namespace: &'static str,
    text: String,
}

impl<'a> ErrorDetail<'a> {
    fn new(name: &'a str, namespace: &'static str, text: impl ToString) -> Self {
        Self { name, namespace, text: text.to_string() }
    }

    fn from_info(schema: &Schema, info: &'a ErrorInfo) -> Self {
        const YANG: &str = "urn:ietf:params:xml:ns:yang:1";
        const QUORATE: &str = "urn:quorate:netconf";

        match info {
            ErrorInfo::BadAttribute(name) => Self::new("bad-attribute", BASE_NAMESPACE, name),
            ErrorInfo::BadElement(name) => Self::new("bad-element", BASE_NAMESPACE, name),
            ErrorInfo::BadNamespace(name) => Self::new("bad-namespace", BASE_NAMESPACE, name),
            ErrorInfo::SessionId(id) => Self::new("session-id", BASE_NAMESPACE, id),
            ErrorInfo::MissingChoice(name) => Self::new("missing-choice", YANG, name),
            ErrorInfo::NonUnique(path) => {
                Self::new("non-unique", QUORATE, path_text::print(schema, path))
            }
            ErrorInfo::EtagMismatch(_, etag) => Self::new("mismatch-etag-value", QUORATE, etag),
            ErrorInfo::Hint(hint) => Self::new(&hint.leaf, QUORATE, &hint.text),
            ErrorInfo::Quorate { element, text } => Self::new(element, QUORATE, text),
        }
    }
}

/// Prints an `error-path` with the names of modules. The path of a parameter begins with `input`
/// instead of its operation (RFC 8040, 3.6.3).
fn json_path(schema: &Schema, path: &InstancePath) -> String {
    let whole = path_text::print(schema, path);
    match enclosing_operation(schema, path) {
        Some((operation, module)) => {
            let start = path_text::print(schema, &operation);
            let rest = whole.strip_prefix(&start).unwrap_or_default();
            format!("/{}:input{rest}", module.name)
        }
        None if whole.is_empty() => "/".to_owned(),
        None => whole,
    }
}

/// Prints an `error-path` like [`json_path`], but with prefixes, which it adds to `prefixes`.
fn xml_path(schema: &Schema, path: &InstancePath, prefixes: &mut Declarations) -> String {
    let whole = instance_identifier(schema, path, prefixes);
    match enclosing_operation(schema, path) {
        Some((operation, module)) => {
            let start = instance_identifier(schema, &operation, prefixes);
            let rest = whole.strip_prefix(&start).unwrap_or_default();
            let prefix = prefixes.prefix(&module.namespace, &module.prefix);
            format!("/{prefix}:input{rest}")
        }
        None if whole.is_empty() => "/".to_owned(),
        None => whole,
    }
}

/// Returns the path and the module of the operation, if `path` names one of its parameters.
fn enclosing_operation<'a>(
    schema: &'a Schema,
    path: &InstancePath,
) -> Option<(InstancePath, &'a Module)> {
    let mut ancestor = path.clone();
    loop {
        ancestor.0.pop();
        let node = ancestor.0.last()?.node;
        if matches!(schema.node(node).kind, NodeKind::Rpc { .. } | NodeKind::Action { .. }) {
            return Some((ancestor, schema.module_of(node)));
        }
    }
}

fn status_of(error: &RequestError) -> u16 {
    let of_subscription = || error.app_tag.as_deref().and_then(status_of_subscription_tag);
    if let Some(status) = error.own_tag().map_or_else(of_subscription, status_of_own_tag) {
        return status;
    }

    match error.tag {
        ErrorTag::InUse
        | ErrorTag::LockDenied
        | ErrorTag::ResourceDenied
        | ErrorTag::DataExists
        | ErrorTag::DataMissing => 409,
        ErrorTag::AccessDenied => 403,
        ErrorTag::TooBig => 413,
        ErrorTag::OperationNotSupported => 501,
        ErrorTag::OperationFailed => 412,
        ErrorTag::RollbackFailed => 500,
        _ => 400,
    }
}

/// Returns the status for an app-tag, if it says more than the `error-tag`.
fn status_of_own_tag(tag: AppTag) -> Option<u16> {
    match tag {
        // These pass without an operator, or do not concern other members.
        AppTag::NoLeader
        | AppTag::NoQuorum
        | AppTag::NotConfirmed
        | AppTag::NotReady
        | AppTag::QueueFull
        | AppTag::ValidatorMissing
        | AppTag::MemberUnreachable => Some(503),
        AppTag::OutcomeUnknown
        | AppTag::OutcomeForgotten
        | AppTag::HandlerTimeout
        | AppTag::InvalidOutput
        | AppTag::ProviderFailed => Some(500),
        AppTag::MemoryFull
        | AppTag::StorageFull
        | AppTag::ReadOnly
        | AppTag::MajorityNeeded
        | AppTag::CandidateDiscarded
        | AppTag::Conflict
        | AppTag::Refused
        | AppTag::OtherMember
        | AppTag::OtherView
        | AppTag::PartialExport
        | AppTag::PreconditionFailed
        | AppTag::ConfirmedCommitPending
        | AppTag::UnknownPersistId
        | AppTag::LockLost
        | AppTag::TransactionIdUsed
        | AppTag::RolledBack
        | AppTag::FilterTooCostly
        | AppTag::TooManyRules
        | AppTag::TooManyLocks
        | AppTag::QuestionOpen => None,
    }
}

/// Returns the status for the errors of RFC 8650, 3.3.
fn status_of_subscription_tag(app_tag: &str) -> Option<u16> {
    match app_tag.split_once(':')?.1 {
        "no-such-subscription" | "no-such-subscription-resync" => Some(404),
        "update-too-big" | "sync-too-big" => Some(400),
        _ => None,
    }
}

impl From<Vec<RequestError>> for HttpError {
    fn from(errors: Vec<RequestError>) -> Self {
        Self { status: errors.first().map_or(500, status_of), errors, is_stale: false }
    }
}

impl From<RequestError> for HttpError {
    fn from(error: RequestError) -> Self {
        vec![error].into()
    }
}

impl From<DataError> for HttpError {
    fn from(error: DataError) -> Self {
        RequestError::from(error).into()
    }
}

impl From<XmlError> for HttpError {
    fn from(error: XmlError) -> Self {
        Self::malformed(error)
    }
}

impl From<NodeError> for HttpError {
    fn from(error: NodeError) -> Self {
        match error {
            NodeError::Xml(error) => error.into(),
            NodeError::Data(error) => error.into(),
        }
    }
}
