//! Parses the parameters of operations (RFC 6241, 7 and 8; RFC 6022, 3.1).
//!
//! The RFCs do not define all errors. This module uses the following ones:
//! - If a parameter is missing, or `source` or `target` contains no datastore, the error is
//!   `missing-element`.
//! - If a parameter is repeated, or there is a second datastore, the error is `bad-element` (RFC
//!   7950, 8.3.1).
//! - If a datastore or parameter needs a capability that is not advertised, the error is
//!   `unknown-element` (RFC 7950, 8.3.1). If a complete operation needs it, or a write to running
//!   needs `:writable-running`, the error is `operation-not-supported`.
//! - If `persist` or `confirm-timeout` is given without `confirmed`, the error is
//!   `missing-element`, because the client meant another commit than the one that would be carried
//!   out. `persist-id` is allowed with and without `confirmed`.
//! - `error-option` is checked, but has no effect. An edit is applied completely or not at all, and
//!   each of its values allows that.

use super::filter::FilterTarget;
use super::rpc::{RpcFault, RpcInput};
use super::{filter, nmda, stated_namespace, with_defaults};
use crate::base::BASE_NAMESPACE;
use crate::base::ids::SessionId;
use crate::base::limits::PERSIST_ID_BYTES_MAX;
use crate::datastore::edit::{DefaultOperation, Edit};
use crate::document;
use crate::document::payload;
use crate::document::payload::Operations;
use crate::management::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use crate::management::filter::Filter;
use crate::management::filter::xpath::Xpath;
use crate::management::notification;
use crate::management::operational::{cluster, monitoring};
use crate::management::read::{Read, SchemaFormat};
use crate::management::request::{Commit, ConfigSource, Confirmed, Datastore, Request, TestOption};
use crate::xml::{Attribute, ElementContent, is_white_space, trim};
use crate::yang::xpath::{CompiledExpression, RetrievalMode};

/// The default of `confirm-timeout` (RFC 6241, 8.4.5.1).
const CONFIRM_TIMEOUT_DEFAULT_S: u32 = 600;

/// The values of `default-operation`.
pub(super) const DEFAULT_OPERATIONS: [(&str, DefaultOperation); 3] = [
    ("merge", DefaultOperation::Merge),
    ("replace", DefaultOperation::Replace),
    ("none", DefaultOperation::None),
];

/// The elements that `source` or `target` of an operation can contain.
#[derive(Debug, Clone, Copy)]
struct Stores {
    /// The names of the elements in the choice of the YANG module.
    names: &'static [&'static str],
    /// The datastores that exist, but do not support the operation.
    refused: &'static [&'static str],
    /// The operation, if it also accepts the leaf `datastore` (RFC 8526, 3.2).
    nmda_operation: Option<&'static str>,
    /// True if startup can be named although it does not exist.
    saves: bool,
}

const ALL: Stores = Stores {
    names: &["running", "candidate", "startup"],
    refused: &[],
    nmda_operation: None,
    saves: false,
};
const ALL_AND_CONFIG: Stores =
    Stores { names: &["running", "candidate", "startup", "config"], ..ALL };
const LOCK: Stores = Stores { nmda_operation: Some("lock"), ..ALL };
const UNLOCK: Stores = Stores { nmda_operation: Some("unlock"), ..ALL };
const VALIDATE: Stores = Stores { nmda_operation: Some("validate"), ..ALL_AND_CONFIG };

/// The parameters that may be repeated.
const LEAF_LISTS: [&str; 5] = ["lost", "origin-filter", "negated-origin-filter", "local", "shared"];

impl RpcInput<'_, '_> {
    /// Parses the operation `name` up to its end. Returns `None` if there is no such operation.
    pub(super) fn request(&mut self, name: &str) -> Result<Option<Request>, RpcFault> {
        let candidate = self.features.candidate;
        Ok(Some(match name {
            "edit-config" => self.edit_config()?,
            "copy-config" => self.copy_config()?,
            "delete-config" => {
                Request::DeleteConfig { target: self.only_store(name, "target", ALL)? }
            }
            "lock" => Request::Lock { target: self.only_store(name, "target", LOCK)? },
            "unlock" => Request::Unlock { target: self.only_store(name, "target", UNLOCK)? },
            "close-session" => {
                self.no_parameters(name)?;
                Request::CloseSession
            }
            "kill-session" => self.kill_session()?,
            "commit" if candidate => self.commit()?,
            "discard-changes" if candidate => {
                self.no_parameters(name)?;
                Request::DiscardChanges
            }
            "cancel-commit" if candidate => self.cancel_commit()?,
            "validate" => self.validate()?,
            _ => return Ok(None),
        }))
    }

    pub(super) fn get(&mut self) -> Result<Read, RpcFault> {
        let (mut filter, mut mode) = (None, RetrievalMode::default());
        self.parameters("get", BASE_NAMESPACE, &mut |input, name| {
            match name {
                "filter" => filter = Some(input.filter()?),
                with_defaults::PARAMETER => mode = input.retrieval_mode("get")?,
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        Ok(Read::Get { filter, mode })
    }

    pub(super) fn get_config(&mut self) -> Result<Read, RpcFault> {
        let (mut source, mut filter, mut mode) = (None, None, RetrievalMode::default());
        self.parameters("get-config", BASE_NAMESPACE, &mut |input, name| {
            match name {
                "source" => source = Some(input.datastore(name, ALL)?),
                "filter" => filter = Some(input.filter()?),
                with_defaults::PARAMETER => mode = input.retrieval_mode("get-config")?,
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        Ok(Read::GetConfig { source: required(source, "source")?, filter, mode })
    }

    pub(super) fn get_schema(&mut self) -> Result<Read, RpcFault> {
        let (mut identifier, mut version, mut format) = (None, None, SchemaFormat::Yang);
        self.parameters("get-schema", monitoring::NAMESPACE, &mut |input, name| {
            match name {
                "identifier" => identifier = Some(trim(&input.text(name)?).to_owned()),
                "version" => version = Some(trim(&input.text(name)?).to_owned()),
                "format" => format = input.schema_format()?,
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        Ok(Read::GetSchema { identifier: required(identifier, "identifier")?, version, format })
    }

    /// Parses an identity of `schema-format`. A name without a prefix is accepted as one of RFC
    /// 6022.
    fn schema_format(&mut self) -> Result<SchemaFormat, RpcFault> {
        let text = self.text("format")?;
        let text = trim(&text);
        let (prefix, name) = text.split_once(':').unwrap_or(("", text));
        let of_rfc_6022 = prefix.is_empty()
            || self
                .reader
                .scope()
                .namespace(prefix)
                .map_or(prefix == "ncm", |it| it == monitoring::NAMESPACE);
        match name {
            "yang" if of_rfc_6022 => Ok(SchemaFormat::Yang),
            "yin" | "xsd" | "rng" | "rnc" if of_rfc_6022 => Ok(SchemaFormat::Other),
            _ => Err(invalid_value(format!("{text} is not a schema-format")).into()),
        }
    }

    fn edit_config(&mut self) -> Result<Request, RpcFault> {
        let (mut target, mut edit) = (None, None);
        let (mut default_operation, mut test_option) = (None, TestOption::default());
        let stores = self.written(Stores { names: &["candidate", "running"], ..ALL });
        self.parameters("edit-config", BASE_NAMESPACE, &mut |input, name| {
            match name {
                "target" => target = Some(input.datastore(name, stores)?),
                "default-operation" => {
                    default_operation = Some(input.one_of(name, &DEFAULT_OPERATIONS)?)
                }
                "test-option" => {
                    test_option = input.one_of(
                        name,
                        &[
                            ("test-then-set", TestOption::TestThenSet),
                            ("set", TestOption::Set),
                            ("test-only", TestOption::TestOnly),
                        ],
                    )?;
                }
                "error-option" => {
                    let names = ["stop-on-error", "continue-on-error", "rollback-on-error"];
                    input.one_of(name, &names.map(|name| (name, ())))?;
                }
                "config" => {
                    let default_operation = default_operation.unwrap_or(input.default_operation);
                    edit = Some(input.config(Operations::Allowed(default_operation))?);
                }
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        let (target, edit) = (required(target, "target")?, required(edit, "config")?);
        match default_operation {
            Some(other) if other != edit.default_operation => Err(RpcFault::Again(other)),
            Some(_) | None => Ok(Request::EditConfig { target, test_option, edit }),
        }
    }

    fn copy_config(&mut self) -> Result<Request, RpcFault> {
        let (mut source, mut target) = (None, None);
        let stores = self.written(Stores { saves: true, ..ALL });
        self.parameters("copy-config", BASE_NAMESPACE, &mut |input, name| {
            match name {
                "target" => target = Some(input.datastore(name, stores)?),
                "source" => source = Some(input.source(name, ALL_AND_CONFIG)?),
                // The mode has no effect if the target is a datastore (RFC 6243, 4.5.1).
                with_defaults::PARAMETER => _ = input.retrieval_mode("copy-config")?,
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        let (source, target) = (required(source, "source")?, required(target, "target")?);
        if source == ConfigSource::Datastore(target) {
            // This error is required by RFC 6241, 7.3.
            return Err(invalid_value("source and target are the same datastore").into());
        }
        Ok(Request::CopyConfig { source, target })
    }

    fn validate(&mut self) -> Result<Request, RpcFault> {
        let mut source = None;
        self.parameters("validate", BASE_NAMESPACE, &mut |input, name| match name {
            "source" => {
                source = Some(input.source(name, VALIDATE)?);
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        Ok(Request::Validate { source: required(source, "source")? })
    }

    fn kill_session(&mut self) -> Result<Request, RpcFault> {
        let mut session = None;
        self.parameters("kill-session", BASE_NAMESPACE, &mut |input, name| match name {
            "session-id" => {
                session = Some(SessionId(input.positive(name)?));
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        Ok(Request::KillSession { session: required(session, "session-id")? })
    }

    fn commit(&mut self) -> Result<Request, RpcFault> {
        let (mut confirmed, mut timeout_s, mut persist, mut persist_id) = (false, None, None, None);
        self.parameters("commit", BASE_NAMESPACE, &mut |input, name| {
            match name {
                "confirmed" => {
                    input.empty(name)?;
                    confirmed = true;
                }
                "confirm-timeout" => timeout_s = Some(input.positive(name)?),
                "persist" => persist = Some(input.token(name)?),
                "persist-id" => persist_id = Some(input.token(name)?),
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        if !confirmed && (timeout_s.is_some() || persist.is_some()) {
            return Err(missing_element("confirmed").into());
        }
        let timeout_s = timeout_s.unwrap_or(CONFIRM_TIMEOUT_DEFAULT_S);
        let confirmed = confirmed.then_some(Confirmed { timeout_s, persist });
        Ok(Request::Commit(Commit { confirmed, persist_id }))
    }

    fn cancel_commit(&mut self) -> Result<Request, RpcFault> {
        let mut persist_id = None;
        self.parameters("cancel-commit", BASE_NAMESPACE, &mut |input, name| match name {
            "persist-id" => {
                persist_id = Some(input.token(name)?);
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        Ok(Request::CancelCommit { persist_id })
    }

    fn no_parameters(&mut self, operation: &str) -> Result<(), RpcFault> {
        self.parameters(operation, BASE_NAMESPACE, &mut |_, name| Err(unknown_element(name).into()))
    }

    /// Parses an operation whose only parameter is a datastore.
    fn only_store(
        &mut self,
        operation: &str,
        parameter: &'static str,
        stores: Stores,
    ) -> Result<Datastore, RpcFault> {
        let mut store = None;
        self.parameters(operation, BASE_NAMESPACE, &mut |input, name| {
            if name != parameter {
                return Err(unknown_element(name).into());
            }
            store = Some(input.datastore(name, stores)?);
            Ok(())
        })?;
        Ok(required(store, parameter)?)
    }

    /// Parses the children of `element` up to its end. `take` must parse each child up to its end.
    pub(super) fn parameters(
        &mut self,
        element: &str,
        namespace: &str,
        take: &mut dyn FnMut(&mut Self, &str) -> Result<(), RpcFault>,
    ) -> Result<(), RpcFault> {
        // This list is short, because an unknown name is an error.
        let mut seen = Vec::new();
        while self.next_child(element)? {
            let name = self.reader.name();
            let is_expected = |stated: &str| match name {
                // `<get-data>` has its own copy of the parameter, but clients also send the original.
                with_defaults::PARAMETER => {
                    stated == with_defaults::NAMESPACE
                        || [stated, namespace] == [nmda::NAMESPACE; 2]
                }
                nmda::DATASTORE => stated == nmda::NAMESPACE,
                // For `<create-subscription>`, the RFC has it in one namespace, and ncclient in the other.
                "filter" if namespace == notification::NAMESPACE => {
                    [namespace, BASE_NAMESPACE].contains(&stated)
                }
                _ => stated == namespace,
            };
            if let Some(other) = stated_namespace(self.reader).filter(|other| !is_expected(other)) {
                let other = other.to_owned();
                return Err(self.foreign(name, other).into());
            }
            if seen.contains(&name) {
                return Err(bad_element(name, format!("{name} is given twice")).into());
            }
            seen.extend(Some(name).filter(|name| !LEAF_LISTS.contains(name)));
            take(self, name)?;
        }
        Ok(())
    }

    /// Returns the error for an operation or parameter in an unexpected namespace. `namespace` is
    /// empty if the element is in no namespace.
    pub(super) fn foreign(&self, name: &str, namespace: String) -> RequestError {
        if namespace == BASE_NAMESPACE || self.schema.module_by_namespace(&namespace).is_some() {
            return unknown_element(name);
        }
        let message = match &*namespace {
            "" => format!("{name} has no namespace"),
            _ => format!("no YANG module has the namespace of {name}"),
        };
        RequestError::new(ErrorType::Protocol, ErrorTag::UnknownNamespace, message)
            .with(ErrorInfo::BadElement(name.to_owned()))
            .with(ErrorInfo::BadNamespace(namespace))
    }

    /// Returns `stores` for an operation that writes. Without `:writable-running`, running is
    /// refused.
    fn written(&self, stores: Stores) -> Stores {
        if self.features.writable_running {
            stores
        } else {
            Stores { refused: &["running"], ..stores }
        }
    }

    fn datastore(&mut self, element: &str, stores: Stores) -> Result<Datastore, RpcFault> {
        match self.source(element, stores)? {
            ConfigSource::Datastore(datastore) => Ok(datastore),
            // This cannot happen, because `stores` does not contain `config`.
            ConfigSource::Inline(_) => Err(unknown_element("config").into()),
        }
    }

    /// Parses the only child of `source` or `target`.
    fn source(&mut self, element: &str, stores: Stores) -> Result<ConfigSource, RpcFault> {
        let mut source = None;
        self.parameters(element, BASE_NAMESPACE, &mut |input, name| {
            if source.is_some() {
                return Err(bad_element(
                    name,
                    format!("{element} must contain exactly one element"),
                )
                .into());
            }
            source = Some(input.store(name, stores)?);
            Ok(())
        })?;
        Ok(required(source, element)?)
    }

    fn store(&mut self, name: &str, stores: Stores) -> Result<ConfigSource, RpcFault> {
        if stores.refused.contains(&name) {
            return Err(RequestError::not_supported(format!(
                "{name} does not support this operation"
            ))
            .into());
        }
        if let Some(operation) =
            stores.nmda_operation.filter(|_| name == nmda::DATASTORE && self.has_nmda())
        {
            return self.augmented_store(operation).map(ConfigSource::Datastore);
        }
        if !stores.names.contains(&name) {
            return Err(unknown_element(name).into());
        }
        if name == "config" {
            return self.config(Operations::Forbidden).map(ConfigSource::Inline);
        }
        let mut datastores = self
            .features
            .datastores()
            .chain(stores.saves.then_some((Datastore::Startup, "startup")));
        let (datastore, _) = datastores.find(|(_, other)| *other == name).ok_or_else(|| {
            unknown(
                name,
                format!("this agent has no {name} datastore: use running, which is durable"),
            )
        })?;
        self.empty(name)?;
        Ok(ConfigSource::Datastore(datastore))
    }

    /// Parses `<config>`. This element cannot have the attribute `operation`, because its content
    /// gets the default operation.
    pub(super) fn config(&mut self, operations: Operations) -> Result<Edit, RpcFault> {
        let is_operation = |attribute: &Attribute<'_>| {
            attribute.namespace.is_none_or(|it| it == BASE_NAMESPACE)
                && attribute.name == "operation"
        };
        if self.reader.attributes().any(|attribute| is_operation(&attribute)) {
            let message = "the attribute operation belongs on data nodes. For all of <config>, use \
                           <default-operation>";
            return Err(RequestError::new(
                ErrorType::Protocol,
                ErrorTag::UnknownAttribute,
                message,
            )
            .with(ErrorInfo::BadAttribute("operation".to_owned()))
            .with(ErrorInfo::BadElement("config".to_owned()))
            .into());
        }
        // `quorate cluster local --edit` knows no models, so it sends the text of its file.
        let file = self
            .reader
            .attributes()
            .find(|it| (it.namespace, it.name) == (Some(cluster::NAMESPACE), "file"));
        if let Some(file) = file.map(|it| it.value.to_owned()) {
            let edit = document::read_text(&self.text("config")?, self.schema, operations);
            return edit.map_err(|error| invalid_value(format!("{file}: {error}")).into());
        }
        Ok(payload::read_config(self.reader, self.schema, operations)?)
    }

    /// Parses a `<filter>` (RFC 6241, 6 and 8.9).
    fn filter(&mut self) -> Result<Filter, RpcFault> {
        Ok(match self.xpath_of_filter()? {
            Some(expression) => {
                let filter = Xpath::new(expression, self.schema);
                Filter::Xpath(filter.map_err(|error| invalid_value(error.to_string()))?)
            }
            None => Filter::Subtree(filter::subtree(self.reader, self.schema, FilterTarget::Data)?),
        })
    }

    /// Parses a filter of type xpath, whose content is ignored. Returns `None` and reads nothing if the type
    /// is subtree, which is the default.
    pub(super) fn xpath_of_filter(&mut self) -> Result<Option<CompiledExpression>, RpcFault> {
        match self.filter_attribute("type").as_deref() {
            None | Some("subtree") => return Ok(None),
            Some("xpath") => {}
            Some(kind) => {
                let message = format!("filters of type {kind} are not supported");
                return Err(filter_error(ErrorTag::BadAttribute, message, "type").into());
            }
        }
        let Some(select) = self.filter_attribute("select") else {
            let message = "an xpath filter needs the attribute select".to_owned();
            return Err(filter_error(ErrorTag::MissingAttribute, message, "select").into());
        };
        let expression = filter::xpath(&select, self.reader.scope(), self.schema)
            .map_err(|error| invalid_value(error.to_string()))?;
        self.reader.skip()?;
        Ok(Some(expression))
    }

    /// Returns an attribute of the filter at the reader. In the example of the RFC it has no
    /// namespace, but some clients put it into the namespace of NETCONF.
    fn filter_attribute(&self, name: &str) -> Option<String> {
        let found = self.reader.attributes().find(|attribute| {
            attribute.name == name
                && attribute.namespace.is_none_or(|namespace| namespace == BASE_NAMESPACE)
        });
        found.map(|attribute| attribute.value.to_owned())
    }

    /// Returns the text of the leaf `name`, and reads up to its end.
    pub(super) fn text(&mut self, name: &str) -> Result<String, RpcFault> {
        if self.reader.content()? == ElementContent::Element {
            let child = self.reader.name();
            let message =
                format!("{name} contains the element {child}, but only text is allowed there");
            return Err(unknown(child, message).into());
        }
        Ok(self.reader.text().to_owned())
    }

    /// Parses a leaf of the type empty.
    pub(super) fn empty(&mut self, name: &str) -> Result<(), RpcFault> {
        if is_white_space(&self.text(name)?) {
            return Ok(());
        }
        Err(invalid_value(format!("{name} must be empty")).into())
    }

    /// Parses a value of an enumeration.
    pub(super) fn one_of<T: Copy>(
        &mut self,
        name: &str,
        values: &[(&str, T)],
    ) -> Result<T, RpcFault> {
        let text = self.text(name)?;
        let found = values.iter().find(|(value, _)| *value == trim(&text));
        let message = || format!("\"{}\" is not a valid value of {name}", trim(&text));
        found.map(|(_, value)| *value).ok_or_else(|| invalid_value(message()).into())
    }

    /// Parses a uint32 that is not zero.
    fn positive(&mut self, name: &str) -> Result<u32, RpcFault> {
        let text = self.text(name)?;
        let number = trim(&text).parse().ok().filter(|number| *number > 0);
        let message = || format!("{name} must be a number from 1 to {}", u32::MAX);
        number.ok_or_else(|| invalid_value(message()).into())
    }

    /// Parses a `persist` or `persist-id`.
    fn token(&mut self, name: &str) -> Result<String, RpcFault> {
        let token = self.text(name)?;
        if token.len() <= PERSIST_ID_BYTES_MAX {
            return Ok(token);
        }
        Err(invalid_value(format!("{name} is longer than {PERSIST_ID_BYTES_MAX} bytes")).into())
    }
}

/// Returns the parameter, or an error if it is missing.
pub(super) fn required<T>(parameter: Option<T>, name: &str) -> Result<T, RequestError> {
    parameter.ok_or_else(|| missing_element(name))
}

/// Returns a `missing-element` error of the protocol layer.
pub(super) fn missing_element(name: &str) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::MissingElement, format!("{name} is missing"))
        .with(ErrorInfo::BadElement(name.to_owned()))
}

fn filter_error(tag: ErrorTag, message: String, attribute: &str) -> RequestError {
    RequestError::new(ErrorType::Protocol, tag, message)
        .with(ErrorInfo::BadAttribute(attribute.to_owned()))
        .with(ErrorInfo::BadElement("filter".to_owned()))
}

/// Returns an `unknown-element` error of the protocol layer.
pub(super) fn unknown_element(name: &str) -> RequestError {
    unknown(name, format!("{name} is not expected here"))
}

fn unknown(name: &str, message: String) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::UnknownElement, message)
        .with(ErrorInfo::BadElement(name.to_owned()))
}

/// Returns a `bad-element` error of the protocol layer.
pub(super) fn bad_element(name: &str, message: String) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::BadElement, message)
        .with(ErrorInfo::BadElement(name.to_owned()))
}

pub(super) fn invalid_value(message: impl Into<String>) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::InvalidValue, message)
}
