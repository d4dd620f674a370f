//! Errors, with their status (RFC 8040, 7).

use super::NAMESPACE;
use super::media::Encoding;
use crate::base::BASE_NAMESPACE;
use crate::document::nodes::NodeFault;
use crate::management::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use crate::xml::{Writer, XmlError};
use crate::yang::error::DataError;
use crate::yang::path::InstancePath;
use crate::yang::path_text;
use crate::yang::prefixes::Declarations;
use crate::yang::print::instance_identifier;
use crate::yang::schema::{Module, NodeKind, Schema};
use crate::yang::types::PrefixSink;
use serde_json::{Map, Value, json};

/// A request that has failed.
#[derive(Debug)]
pub(crate) struct HttpFault {
    pub(crate) status: u16,
    /// There is at least one.
    pub(crate) errors: Vec<RequestError>,
}

impl HttpFault {
    /// Returns an error of the protocol, with the usual status of its tag.
    pub(crate) fn new(tag: ErrorTag, message: impl Into<String>) -> Self {
        RequestError::new(ErrorType::Protocol, tag, message).into()
    }

    /// Returns the error for a wrong URI, parameter or header.
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorTag::InvalidValue, message)
    }

    /// Returns the error for a resource that does not exist.
    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::invalid(message).with_status(404)
    }

    /// Returns the error for a body that is not JSON or XML, or lacks its outer structure.
    pub(crate) fn malformed(why: impl std::fmt::Display) -> Self {
        RequestError::new(
            ErrorType::Rpc,
            ErrorTag::MalformedMessage,
            format!("the body is not valid: {why}"),
        )
        .into()
    }

    /// Returns the same errors with another status.
    pub(crate) fn with_status(self, status: u16) -> Self {
        Self { status, ..self }
    }

    /// Returns the body of the reply.
    pub(crate) fn print(&self, schema: &Schema, encoding: Encoding) -> Vec<u8> {
        if encoding == Encoding::Json {
            return format!("{}\n", json!({ "ietf-restconf:errors": self.json(schema) })).into();
        }
        let mut out = Vec::new();
        self.write_xml(schema, NAMESPACE, &mut Writer::new(&mut out));
        out
    }

    /// Returns the content of the container `errors`.
    pub(super) fn json(&self, schema: &Schema) -> Value {
        let entry = |error: &RequestError| {
            let mut entry =
                Map::from_iter(leafs(error).map(|(name, text)| (name.to_owned(), text.into())));
            if let Some(path) = &error.path {
                let text = in_input(
                    schema,
                    path,
                    &mut (),
                    |_, it| path_text::print(schema, it),
                    |_, module| module.name.to_string(),
                );
                entry.insert("error-path".to_owned(), text.into());
            }
            let info = Map::from_iter(error.info.iter().map(|it| detail_in_json(schema, it)));
            entry.extend((!info.is_empty()).then(|| ("error-info".to_owned(), info.into())));
            entry
        };
        json!({ "error": Vec::from_iter(self.errors.iter().map(entry)) })
    }

    /// Writes the container `errors`.
    pub(super) fn write_xml(&self, schema: &Schema, namespace: &str, writer: &mut Writer<'_>) {
        writer.start("errors").default_namespace(namespace);
        for error in &self.errors {
            writer.start("error");
            leafs(error).for_each(|(name, text)| _ = writer.leaf(name, text));
            if let Some(path) = &error.path {
                let mut prefixes = Declarations::default();
                let prefix = |all: &mut Declarations, module: &Module| {
                    all.prefix(&module.namespace, &module.prefix).to_string()
                };
                let text = in_input(
                    schema,
                    path,
                    &mut prefixes,
                    |all, it| instance_identifier(schema, it, all),
                    prefix,
                );
                prefixes.declare(writer.start("error-path"));
                writer.text(&text).end("error-path");
            }
            if !error.info.is_empty() {
                writer.start("error-info");
                for info in &error.info {
                    let (name, namespace, text) = detail(schema, info);
                    match info {
                        ErrorInfo::Hint(hint) => writer
                            .start(&hint.container)
                            .default_namespace(&hint.namespace())
                            .leaf(name, &text)
                            .end(&hint.container),
                        _ => writer.start(name).default_namespace(namespace).text(&text).end(name),
                    };
                }
                writer.end("error-info");
            }
            writer.end("error");
        }
        writer.end("errors");
    }
}

fn leafs(error: &RequestError) -> impl Iterator<Item = (&str, &str)> {
    [("error-type", error.error_type.as_str()), ("error-tag", error.tag.as_str())]
        .into_iter()
        .chain(error.app_tag.as_deref().map(|it| ("error-app-tag", it)))
        .chain([("error-message", error.message.as_str())])
}

fn detail_in_json(schema: &Schema, info: &ErrorInfo) -> (String, Value) {
    let (name, _, text) = detail(schema, info);
    let ErrorInfo::Hint(hint) = info else { return (name.to_owned(), text.into()) };
    let value = text.parse::<u32>().map_or(json!(text), Value::from);
    (format!("{}:{}", hint.module, hint.container), json!({ name: value }))
}

/// Returns the name, the namespace and the text of an element of `error-info`.
fn detail<'a>(schema: &Schema, info: &'a ErrorInfo) -> (&'a str, &'static str, String) {
    const YANG: &str = "urn:ietf:params:xml:ns:yang:1";
    const OWN: &str = "urn:quorate:netconf";
    match info {
        ErrorInfo::BadAttribute(name) => ("bad-attribute", BASE_NAMESPACE, name.clone()),
        ErrorInfo::BadElement(name) => ("bad-element", BASE_NAMESPACE, name.clone()),
        ErrorInfo::BadNamespace(name) => ("bad-namespace", BASE_NAMESPACE, name.clone()),
        ErrorInfo::SessionId(id) => ("session-id", BASE_NAMESPACE, id.to_string()),
        ErrorInfo::MissingChoice(name) => ("missing-choice", YANG, name.clone()),
        ErrorInfo::NonUnique(path) => ("non-unique", OWN, path_text::print(schema, path)),
        ErrorInfo::EtagMismatch(_, etag) => ("mismatch-etag-value", OWN, etag.clone()),
        ErrorInfo::Hint(hint) => (&hint.leaf, OWN, hint.text.clone()),
        ErrorInfo::Quorate { element, text } => (element, OWN, text.clone()),
    }
}

/// Prints a path. That of a parameter begins with `input` instead of its operation (RFC 8040, 3.6.3).
fn in_input<P>(
    schema: &Schema,
    path: &InstancePath,
    prefixes: &mut P,
    print: impl Fn(&mut P, &InstancePath) -> String,
    prefix: impl Fn(&mut P, &Module) -> String,
) -> String {
    let (whole, mut head) = (print(prefixes, path), path.clone());
    while let Some(last) = head.0.pop().and(head.0.last()) {
        if matches!(schema.node(last.node).kind, NodeKind::Rpc { .. } | NodeKind::Action { .. }) {
            let rest = whole.strip_prefix(&print(prefixes, &head)).unwrap_or_default();
            return format!("/{}:input{rest}", prefix(prefixes, schema.module_of(last.node)));
        }
    }
    if whole.is_empty() { "/".to_owned() } else { whole }
}

fn status_of(error: &RequestError) -> u16 {
    use ErrorTag as Tag;
    // RFC 8650, 3.3.
    match error.app_tag.as_deref().and_then(|it| it.split_once(':')) {
        Some((_, "no-such-subscription" | "no-such-subscription-resync")) => return 404,
        Some((_, "update-too-big" | "sync-too-big")) => return 400,
        _ => {}
    }
    match (error.app_tag.as_deref().and_then(|it| it.strip_prefix("quorate:")), error.tag) {
        (
            Some(
                "no-leader" | "no-quorum" | "not-confirmed" | "not-ready" | "queue-full"
                | "member-unreachable",
            ),
            _,
        ) => 503,
        (
            Some(
                "outcome-unknown" | "outcome-forgotten" | "handler-timeout" | "invalid-output"
                | "provider-failed",
            ),
            _,
        ) => 500,
        (
            _,
            Tag::InUse | Tag::LockDenied | Tag::ResourceDenied | Tag::DataExists | Tag::DataMissing,
        ) => 409,
        (_, Tag::AccessDenied) => 403,
        (_, Tag::TooBig) => 413,
        (_, Tag::OperationNotSupported) => 501,
        (_, Tag::OperationFailed) => 412,
        (_, Tag::RollbackFailed) => 500,
        _ => 400,
    }
}

impl From<Vec<RequestError>> for HttpFault {
    fn from(errors: Vec<RequestError>) -> Self {
        Self { status: errors.first().map_or(500, status_of), errors }
    }
}

impl From<RequestError> for HttpFault {
    fn from(error: RequestError) -> Self {
        vec![error].into()
    }
}

impl From<DataError> for HttpFault {
    fn from(error: DataError) -> Self {
        RequestError::from(error).into()
    }
}

impl From<XmlError> for HttpFault {
    fn from(error: XmlError) -> Self {
        Self::malformed(error)
    }
}

impl From<NodeFault> for HttpFault {
    fn from(fault: NodeFault) -> Self {
        match fault {
            NodeFault::Xml(error) => error.into(),
            NodeFault::Data(error) => error.into(),
        }
    }
}
