//! Parses `<rpc>` messages (RFC 6241, 4.1) into typed operations.

mod reply_marks;

use super::arrival::Arrival;
use super::error::YANG_NAMESPACE;
use super::parameters::PRIVATE_CANDIDATE_NAMESPACE;
use super::request_digest::request_digest;
use super::txid::{self, TxidOptions};
use super::{explicit_namespace, is_base_element, nmda, partial_lock};
use crate::limits::RELAYED_REQUEST_BYTES_MAX;
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::base::ids::RequestDigest;
use quorate_model::base::limits::{NODE_NAME_BYTES_MAX, TRANSACTION_ID_CHARS_MAX};
use quorate_model::datastore::edit::DefaultOperation;
use quorate_model::document::payload::PayloadError;
use quorate_model::request::access::{PARTIAL_LOCK_MODULE, PRIVATE_CANDIDATE_MODULE};
use quorate_model::request::call::Call;
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::request::events::notification::{self, Subscribe};
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::request::operations::{
    ClusterRequest, ConfigSource, Datastore, IdempotencyKey, Request, Resolution, UrlRequest,
    ViewScope,
};
use quorate_model::request::passwords::with_prefixes;
use quorate_model::state::compare::{self, Compare};
use quorate_model::state::input::cluster::ClusterInput;
use quorate_model::state::input::{missing_element, unknown_element};
use quorate_model::state::operational::{cluster, monitoring};
use quorate_model::state::read::{Consistency, Read};
use quorate_model::state::server::{Dialect, Features};
use quorate_model::xml::{Event, Reader, XmlError};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use quorate_model::yang::xpath::CompiledExpression;
use smol_str::SmolStr;

/// A parsed `<rpc>`.
#[derive(Debug, Clone, PartialEq)]
pub struct Rpc {
    pub(crate) attributes: RpcAttributes,
    /// The operation, or the error for the reply. If a request has an error, no part of it is
    /// carried out.
    pub operation: Result<Operation, RequestError>,
}

/// The operation of a request.
#[derive(Debug, Clone, PartialEq)]
pub enum Operation {
    /// An operation for the agent.
    Request(Request),
    /// An operation of the module `quorate-cluster` for the agent.
    Cluster(ClusterRequest),
    /// A read, which is answered from a view.
    Read(Read),
    /// An rpc or action that an application executes.
    Call(Call),
    Subscribe(Subscribe),
    Prepared(PreparedOperation),
}

/// An operation for which the session reads data before it answers, or asks the agent.
#[derive(Debug, Clone, PartialEq)]
pub enum PreparedOperation {
    PartialLock(Vec<CompiledExpression>),
    Compare(Box<Compare>),
    Update(Resolution),
}

impl Operation {
    /// Returns whether only the member itself can answer it, because it concerns its state or its device.
    fn needs_member(&self) -> bool {
        matches!(self, Self::Call(_)) || matches!(self, Self::Read(read) if read.has_state())
    }
}

/// A message that is not an `<rpc>`: it is not well-formed, has a DTD, or has another root element.
///
/// A client with base:1.1 gets the error `malformed-message`. For other clients this tag does not
/// exist (RFC 6241, appendix A), so the session is closed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotRpc {
    /// The attributes of the `<rpc>`, if the message could be read up to there.
    pub(crate) attributes: Box<RpcAttributes>,
    pub(crate) reason: String,
}

/// The attributes of an `<rpc>`, with the namespace declarations that they need. The reply repeats
/// them (RFC 6241, 4.1).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RpcAttributes {
    /// The prefix of `<rpc-reply>` and `<ok>`. It is empty, or one of `declarations`.
    pub(super) prefix: SmolStr,
    /// The prefixes and their namespaces.
    pub(crate) declarations: Vec<(String, String)>,
    /// The names with their prefixes as written, and the values.
    pub(crate) attributes: Vec<(String, String)>,
    /// The name that the client gave to its change: the attribute `transaction-id` of the module
    /// `quorate-cluster`.
    pub(crate) transaction: Option<String>,
    /// The seconds since the client sent the change for the first time, as written: the attribute
    /// `transaction-age` of the module `quorate-cluster`.
    age: Option<String>,
    /// The requested consistency of a read, as written: the attribute `consistency` of the module
    /// `quorate-cluster`.
    consistency: Option<String>,
    /// The attributes `member` and `scope` of the module `quorate-cluster`, as written.
    member: Option<String>,
    scope: Option<String>,
    /// The digest of the content of the `<rpc>`, if it is valid and has a `transaction-id`.
    request: RequestDigest,
    /// The whole message, if it is for the state or an operation of the member in `member`.
    pub(super) for_member: Option<Vec<u8>>,
    /// The marks of the configuration in the request, if it has any.
    pub(super) marks: Option<ExportMarks>,
    /// The name of the operation, if its content is not valid.
    pub(super) refused_operation: SmolStr,
    pub(super) txid: TxidOptions,
    /// The transaction id for `<ok>` or `<data>` in the reply.
    pub(super) etag: Option<String>,
}

impl RpcAttributes {
    /// Returns the attributes of the element at the reader.
    fn from_reader(reader: &Reader<'_>) -> Self {
        let mut all = Self::default();
        let declared = reader.declarations().filter(|(prefix, _)| !prefix.is_empty());
        all.declarations.extend(declared.map(|(prefix, it)| (prefix.to_owned(), it.to_owned())));
        for attribute in reader.attributes() {
            if attribute.prefix.is_empty() {
                all.attributes.push((attribute.name.to_owned(), attribute.value.to_owned()));
                continue;
            }
            let name = format!("{}:{}", attribute.prefix, attribute.name);
            all.attributes.push((name, attribute.value.to_owned()));
            let namespace = attribute.namespace.unwrap_or_default();
            match (namespace, attribute.name) {
                (cluster::NAMESPACE, TRANSACTION_ID) => {
                    all.transaction = Some(attribute.value.to_owned());
                }
                (cluster::NAMESPACE, TRANSACTION_AGE) => {
                    all.age = Some(attribute.value.to_owned());
                }
                (cluster::NAMESPACE, CONSISTENCY) => {
                    all.consistency = Some(attribute.value.to_owned());
                }
                (cluster::NAMESPACE, MEMBER) => all.member = Some(attribute.value.to_owned()),
                (cluster::NAMESPACE, SCOPE) => all.scope = Some(attribute.value.to_owned()),
                _ => {}
            }
        }
        all
    }

    /// Takes the attributes that may also stand on the operation at the reader, because many clients write `<rpc>` themselves.
    fn add_of_operation(&mut self, reader: &Reader<'_>) -> Result<(), RequestError> {
        for attribute in reader.attributes().filter(|it| it.namespace == Some(cluster::NAMESPACE)) {
            let (name, value) = (attribute.name, attribute.value);
            let known = match name {
                CONSISTENCY => &mut self.consistency,
                MEMBER => &mut self.member,
                SCOPE => &mut self.scope,
                _ => continue,
            };
            if known.get_or_insert_with(|| value.to_owned()) != value {
                return Err(bad_attribute(
                    name,
                    format!("the rpc and its operation differ in the attribute {name}"),
                ));
            }
        }
        self.check()
    }

    /// Returns the name that the client gave to this request, and its age.
    pub(crate) fn client_name(&self, arrival: Arrival) -> Option<IdempotencyKey> {
        let name = self.transaction.clone()?;
        let age_s = self.age.as_deref().and_then(|age| age.parse().ok());
        let came = arrival.age_counts_from(age_s.is_some());
        Some(IdempotencyKey { name, age_s, received_at: came, request: self.request })
    }

    /// Checks the attributes that this server uses.
    fn check(&self) -> Result<(), RequestError> {
        if self.message_id().is_none() {
            return Err(missing_attribute("message-id", "the rpc has no message-id"));
        }
        if let Some(transaction) = &self.transaction
            && !(1..=TRANSACTION_ID_CHARS_MAX).contains(&transaction.chars().count())
        {
            let limit = TRANSACTION_ID_CHARS_MAX;
            let message = format!("{TRANSACTION_ID} must have 1 to {limit} characters");
            return Err(bad_attribute(TRANSACTION_ID, message));
        }
        if let Some(age) = &self.age {
            if self.transaction.is_none() {
                let message =
                    "transaction-age needs a transaction-id: only a named change has an age";
                return Err(missing_attribute(TRANSACTION_ID, message));
            }
            if age.parse::<u32>().is_err() || !age.bytes().all(|byte| byte.is_ascii_digit()) {
                let message = "transaction-age must be a number of seconds from 0 to 4294967295";
                return Err(bad_attribute(TRANSACTION_AGE, message.to_owned()));
            }
        }
        if self.consistency.is_some() && self.consistency().is_none() {
            let message = format!("{CONSISTENCY} must be linearizable or leased");
            return Err(bad_attribute(CONSISTENCY, message));
        }
        Ok(())
    }

    /// Checks that the attributes `member` and `scope` mean something for this operation.
    fn check_scope(&self, operation: &Operation) -> Result<(), RequestError> {
        if self.member.is_none() && self.scope.is_none() {
            return Ok(());
        }
        let is_edit = matches!(
            operation,
            Operation::Request(
                Request::EditConfig { target: Datastore::Running, .. }
                    | Request::EditData { target: Datastore::Running, .. }
                    | Request::Url(UrlRequest::Edit { target: Datastore::Running, .. })
            )
        );
        let read = if let Operation::Read(read) = operation { Some(read) } else { None };
        let read = read.filter(|it| !it.has_state() && it.datastore() == Some(Datastore::Running));
        let is_for_whole_view = matches!(
            operation,
            Operation::Cluster(ClusterRequest::Rollback { .. })
                | Operation::Request(
                    Request::CopyConfig {
                        source: ConfigSource::Inline(_),
                        target: Datastore::Running
                    } | Request::Validate {
                        source: ConfigSource::Inline(_)
                            | ConfigSource::Datastore(Datastore::Running)
                    }
                )
        );
        let (name, message) = match (self.member.as_deref(), self.scope.as_deref()) {
            (Some(member), _) if !(1..=NODE_NAME_BYTES_MAX).contains(&member.len()) => {
                (MEMBER, "is not the name of a member")
            }
            (Some(_), _)
                if !is_edit
                    && read.is_none()
                    && !is_for_whole_view
                    && !operation.needs_member() =>
            {
                (
                    MEMBER,
                    "is only for running, state data and the operations of the device. For anything else, connect to that member",
                )
            }
            (_, Some(scope)) if scope != "local" => (SCOPE, "must be local"),
            (_, Some(_)) if !is_edit && read.is_none_or(Read::adds_defaults) => {
                (SCOPE, "is only for editing running, and for reading it without defaults")
            }
            _ => return Ok(()),
        };
        Err(bad_attribute(name, format!("the attribute {name} {message}")))
    }

    /// Returns the part of the configuration that the request is for.
    pub(super) fn view_scope(&self) -> ViewScope {
        ViewScope { member: self.member.as_deref().map(Into::into), is_local: self.scope.is_some() }
    }

    /// Returns the requested consistency of a read. Returns `None` if the client did not request
    /// one.
    pub(crate) fn consistency(&self) -> Option<Consistency> {
        match self.consistency.as_deref()? {
            "leased" => Some(Consistency::Leased),
            "linearizable" => Some(Consistency::Linearizable),
            _ => None,
        }
    }

    /// Returns the `message-id`, or `None` if there is none.
    pub(crate) fn message_id(&self) -> Option<&str> {
        let found = self.attributes.iter().find(|(name, _)| name == "message-id");
        found.map(|(_, value)| value.as_str())
    }
}

/// The reason why parsing of an operation stopped.
#[derive(Debug)]
pub(super) enum RpcParseError {
    /// The message is not well-formed, or exceeds a limit.
    Xml(XmlError),
    /// The message is well-formed, but not an `<rpc>`.
    NotRpc,
    /// The request is refused with this error.
    Rpc(RequestError),
    /// `<default-operation>` comes after `<config>`, which was parsed with another default
    /// operation. The message must be parsed again with this one.
    Again(DefaultOperation),
}

impl From<XmlError> for RpcParseError {
    fn from(error: XmlError) -> Self {
        Self::Xml(error)
    }
}

impl From<RequestError> for RpcParseError {
    fn from(error: RequestError) -> Self {
        Self::Rpc(error)
    }
}

impl From<PayloadError> for RpcParseError {
    fn from(error: PayloadError) -> Self {
        match error {
            PayloadError::Xml(error) => Self::Xml(error),
            PayloadError::Data(error) => Self::Rpc((*error).into()),
        }
    }
}

/// The parser of a request.
pub(super) struct RpcInput<'r, 'a> {
    pub(super) reader: &'r mut Reader<'a>,
    pub(super) schema: &'r Schema,
    pub(super) features: Features,
    pub(super) running: Option<&'r Tree>,
    /// The default operation for an `<edit-config>` in which `<config>` comes before
    /// `<default-operation>`, or which has no `<default-operation>`. If `<default-operation>` then
    /// has another value, the message is parsed again with that value.
    pub(super) default_operation: DefaultOperation,
}

/// Parses a message.
///
/// The complete message is parsed before anything is carried out, so an invalid message has no
/// effect. If a request has several errors, the first one is reported. But if the message is not
/// well-formed, this is reported instead.
pub fn parse(message: &[u8], schema: &Schema, features: Features) -> Result<Rpc, NotRpc> {
    parse_sharing_with(message, schema, features, None)
}

/// Parses a message like `parse`. Its entries that equal those in `running` share their memory.
pub(super) fn parse_sharing_with(
    message: &[u8],
    schema: &Schema,
    features: Features,
    running: Option<&Tree>,
) -> Result<Rpc, NotRpc> {
    let mut attributes = RpcAttributes::default();
    let mut attempt = |default_operation| {
        let mut reader = Reader::new(message)?;
        let mut input =
            RpcInput { reader: &mut reader, schema, features, running, default_operation };
        let operation = input.rpc(&mut attributes).and_then(|operation| {
            attributes.txid = txid::parse_options(message, schema)?;
            Ok(operation)
        });
        match operation {
            Err(RpcParseError::Rpc(_)) => input.rest_of_message().and(operation),
            Ok(_)
            | Err(RpcParseError::Xml(_) | RpcParseError::NotRpc | RpcParseError::Again(_)) => {
                operation
            }
        }
    };
    let operation = match attempt(DefaultOperation::Merge) {
        Err(RpcParseError::Again(default_operation)) => attempt(default_operation),
        other => other,
    };
    let reason = match operation {
        Ok(operation) => {
            if attributes.transaction.is_some() {
                let text = String::from_utf8_lossy(message);
                let text = with_prefixes(schema, &text);
                attributes.request = request_digest(text.as_bytes(), attributes.member.as_deref());
            }
            if let Operation::Request(_) = &operation {
                attributes.marks = Some(ExportMarks::from_request(message))
                    .filter(|marks| *marks != ExportMarks::NONE);
            }
            if attributes.member.is_some() && operation.needs_member() {
                if message.len() > RELAYED_REQUEST_BYTES_MAX {
                    let limit = RELAYED_REQUEST_BYTES_MAX >> 20;
                    let message = format!("a request for a member has at most {limit} MiB");
                    let error = RequestError::new(ErrorType::Rpc, ErrorTag::TooBig, message);
                    return Ok(Rpc { attributes, operation: Err(error) });
                }
                attributes.for_member = Some(message.to_vec());
            }
            return Ok(Rpc { attributes, operation: Ok(operation) });
        }
        Err(RpcParseError::Rpc(error)) => return Ok(Rpc { attributes, operation: Err(error) }),
        Err(RpcParseError::Xml(error @ XmlError::Limit { .. })) => {
            let error = RequestError::new(ErrorType::Rpc, ErrorTag::TooBig, error.to_string());
            return Ok(Rpc { attributes, operation: Err(error) });
        }
        Err(RpcParseError::Xml(error)) => error.to_string(),
        Err(RpcParseError::NotRpc | RpcParseError::Again(_)) => {
            "the message is not an rpc".to_owned()
        }
    };
    Err(NotRpc { attributes: Box::new(attributes), reason })
}

/// Returns the attributes of an incomplete `<rpc>`. `beginning` contains its first bytes. The
/// result is empty if the message is not an `<rpc>`.
pub(super) fn attributes_at_start(beginning: &[u8]) -> RpcAttributes {
    let text = match std::str::from_utf8(beginning) {
        Ok(text) => text,
        // The last character can be incomplete.
        Err(error) => beginning
            .get(..error.valid_up_to())
            .and_then(|valid| std::str::from_utf8(valid).ok())
            .unwrap_or_default(),
    };
    if let Ok(mut reader) = Reader::new(text.as_bytes())
        && reader.next() == Ok(Event::Start)
        && is_base_element(&reader, "rpc")
    {
        return RpcAttributes::from_reader(&reader);
    }
    RpcAttributes::default()
}

impl RpcInput<'_, '_> {
    /// Parses the complete document.
    fn rpc(&mut self, attributes: &mut RpcAttributes) -> Result<Operation, RpcParseError> {
        if self.reader.next()? != Event::Start || !is_base_element(self.reader, "rpc") {
            return Err(RpcParseError::NotRpc);
        }
        *attributes = RpcAttributes::from_reader(self.reader);
        if self.features.dialect == Dialect::Netopeer2 {
            attributes.prefix = self.reader.prefix().into();
        }
        attributes.check()?;
        let operation = match self.next_child("rpc")? {
            true => {
                attributes.add_of_operation(self.reader)?;
                let name = SmolStr::new(self.reader.name());
                self.operation().inspect_err(|_| attributes.refused_operation = name)?
            }
            // The error names the substitution group of all operations (RFC 6241, appendix B).
            false => return Err(missing_element("rpcOperation").into()),
        };
        if self.next_child("rpc")? {
            return Err(unknown_element(self.reader.name()).into());
        }
        attributes.check_scope(&operation)?;
        self.rest_of_message()?;
        Ok(operation)
    }

    /// Checks that the rest of the document is well-formed.
    fn rest_of_message(&mut self) -> Result<(), RpcParseError> {
        while self.reader.next()? != Event::Eof {}
        Ok(())
    }

    /// Continues to the next child of the element `parent`. Returns false at the end of this
    /// element.
    pub(super) fn next_child(&mut self, parent: &str) -> Result<bool, RpcParseError> {
        while self.nodes().next_child(parent)? {
            if !self.is_added_parameter(parent) {
                return Ok(true);
            }
            self.reader.skip()?;
        }
        Ok(false)
    }

    /// Parses an operation up to its end. Before the call, the reader is after its start tag.
    fn operation(&mut self) -> Result<Operation, RpcParseError> {
        if let Some(rpc) = self.rpc_by_name() {
            return self.call(InstancePath::default(), rpc).map(Operation::Call);
        }

        let name = self.reader.name();
        let operation = match (self.meant_namespace(), name) {
            (Some(""), _) => return Err(self.foreign(name, String::new()).into()),
            (Some(monitoring::NAMESPACE), "get-schema") if self.has(monitoring::MODULE) => {
                return self.get_schema().map(Operation::Read);
            }
            (None | Some(BASE_NAMESPACE), "get") => return self.get().map(Operation::Read),
            (None | Some(BASE_NAMESPACE), "get-config") => {
                return self.get_config().map(Operation::Read);
            }
            (None | Some(BASE_NAMESPACE), _) => self.request(name)?.map(Operation::Request),
            (Some(cluster::NAMESPACE), _)
                if self.has(cluster::MODULE) && !cluster::SESSION_OPERATIONS.contains(&name) =>
            {
                self.cluster(name)?.map(Operation::Cluster)
            }
            (Some(nmda::NAMESPACE), "get-data") if self.has_nmda() => {
                Some(Operation::Read(self.get_data()?))
            }
            (Some(nmda::NAMESPACE), "edit-data") if self.has_nmda() => {
                Some(Operation::Request(self.edit_data()?))
            }
            (Some(partial_lock::NAMESPACE), "partial-lock") if self.has(PARTIAL_LOCK_MODULE) => {
                Some(Operation::Prepared(PreparedOperation::PartialLock(self.partial_lock()?)))
            }
            (Some(partial_lock::NAMESPACE), "partial-unlock") if self.has(PARTIAL_LOCK_MODULE) => {
                Some(Operation::Request(self.partial_unlock()?))
            }
            (Some(quorate_model::document::compare::NAMESPACE), "compare")
                if self.has(compare::MODULE) =>
            {
                Some(Operation::Prepared(PreparedOperation::Compare(Box::new(self.compare()?))))
            }
            (Some(PRIVATE_CANDIDATE_NAMESPACE), "update") if self.has(PRIVATE_CANDIDATE_MODULE) => {
                Some(Operation::Prepared(PreparedOperation::Update(self.update()?)))
            }
            (Some(notification::NAMESPACE), notification::OPERATION) => {
                Some(Operation::Subscribe(self.create_subscription()?))
            }
            (Some(YANG_NAMESPACE), "action") => Some(Operation::Call(self.action()?)),
            (Some("http://tail-f.com/ns/netconf/actions/1.0"), "action") => {
                let advice = format!("send action in the namespace {YANG_NAMESPACE}, without data");
                return Err(RequestError::not_supported(advice).into());
            }
            (Some(namespace), _) => match self.schema.rpc(Some(namespace), name).found() {
                Some(rpc) => Some(Operation::Call(self.call(InstancePath::default(), rpc)?)),
                None => None,
            },
        };
        operation.ok_or_else(|| RequestError::not_supported(self.why_no_operation(name)).into())
    }

    /// Returns the message for the unknown operation at the reader.
    fn why_no_operation(&self, name: &str) -> String {
        let schema = self.schema;
        let explicit = explicit_namespace(self.reader).unwrap_or(BASE_NAMESPACE);
        let namesakes = schema.names.rpcs.iter().filter(|rpc| *schema.node(**rpc).name == *name);
        let mut namespaces =
            Vec::from_iter(namesakes.map(|rpc| &*schema.module_of(*rpc).namespace));
        namespaces.extend((name == "action").then_some(YANG_NAMESPACE));

        if !namespaces.is_empty() && !namespaces.contains(&explicit) {
            return format!("the operation {name} needs the namespace {}", namespaces.join(" or "));
        }
        schema
            .why_no_node(None, name)
            .unwrap_or_else(|| format!("the operation {name} is not supported"))
    }

    /// Returns whether a module is implemented.
    fn has(&self, module: &str) -> bool {
        self.schema.module_by_name(module).is_some()
    }
}

/// The attribute with the name that a client gives to its change.
const TRANSACTION_ID: &str = "transaction-id";

/// The attribute with the number of seconds since the client sent a repeated change for the first
/// time.
const TRANSACTION_AGE: &str = "transaction-age";

/// The attribute with the requested consistency of a read.
const CONSISTENCY: &str = "consistency";

/// The attributes that say which member's view a request is for, and whether only its node-local data.
const MEMBER: &str = "member";
const SCOPE: &str = "scope";

fn missing_attribute(name: &str, message: &str) -> RequestError {
    RequestError::new(ErrorType::Rpc, ErrorTag::MissingAttribute, message)
        .with(ErrorInfo::BadAttribute(name.to_owned()))
        .with(ErrorInfo::BadElement("rpc".to_owned()))
}

fn bad_attribute(name: &str, message: String) -> RequestError {
    RequestError::new(ErrorType::Rpc, ErrorTag::BadAttribute, message)
        .with(ErrorInfo::BadAttribute(name.to_owned()))
        .with(ErrorInfo::BadElement("rpc".to_owned()))
}

#[cfg(test)]
mod cluster_tests;
#[cfg(test)]
mod tests;
