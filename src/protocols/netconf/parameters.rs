//! Parses parameters from XML, and the operations that carry data (RFC 6241, 7; RFC 6022, 3.1).
//!
//! `error-option` is checked, but has no effect. An edit is applied completely or not at all, and
//! each of its values allows that.

use super::rpc::{RpcInput, RpcParseError};
use super::{nmda, txid, with_defaults};
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::datastore::edit::{DefaultOperation, Edit};
use quorate_model::document;
use quorate_model::document::filter::{self, FilterTarget};
use quorate_model::document::payload;
use quorate_model::document::payload::Operations;
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::request::events::notification;
use quorate_model::request::filter::Filter;
use quorate_model::request::filter::xpath::Xpath;
use quorate_model::request::operations::{
    ConfigSource, Request, Resolution, TestOption, UrlRequest,
};
use quorate_model::state::input::control::{ALL, ControlInput, Stores};
use quorate_model::state::input::{
    OperationInput, TakeParameter, bad_element, invalid_value, required, unknown, unknown_element,
};
use quorate_model::state::operational::{cluster, monitoring};
use quorate_model::state::read::{Read, SchemaFormat};
use quorate_model::state::server::Features;
use quorate_model::xml::{Attribute, ElementContent, trim};
use quorate_model::yang::xpath::{CompiledExpression, RetrievalMode};

/// The values of `default-operation`.
pub(super) const DEFAULT_OPERATIONS: [(&str, DefaultOperation); 3] = [
    ("merge", DefaultOperation::Merge),
    ("replace", DefaultOperation::Replace),
    ("none", DefaultOperation::None),
];

pub(super) const PRIVATE_CANDIDATE_NAMESPACE: &str =
    "urn:ietf:params:xml:ns:yang:ietf-netconf-private-candidate";

/// The parameters that may be repeated.
const LEAF_LISTS: [&str; 6] =
    ["select", "lost", "origin-filter", "negated-origin-filter", "local", "shared"];

impl RpcInput<'_, '_> {
    /// Parses the operation `name` up to its end. Returns `None` if there is no such operation.
    pub(super) fn request(&mut self, name: &str) -> Result<Option<Request>, RpcParseError> {
        Ok(Some(match name {
            "edit-config" => self.edit_config()?,
            "copy-config" => self.copy_config(|input, name| match name {
                with_defaults::PARAMETER => input.retrieval_mode("copy-config"),
                _ => Err(unknown_element(name).into()),
            })?,
            _ => return self.control(name),
        }))
    }

    pub(super) fn get(&mut self) -> Result<Read, RpcParseError> {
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

    pub(super) fn get_config(&mut self) -> Result<Read, RpcParseError> {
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

    pub(super) fn get_schema(&mut self) -> Result<Read, RpcParseError> {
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
    fn schema_format(&mut self) -> Result<SchemaFormat, RpcParseError> {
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

    fn edit_config(&mut self) -> Result<Request, RpcParseError> {
        let (mut target, mut edit, mut file) = (None, None, None);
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
                "config" | "url" if edit.is_some() || file.is_some() => {
                    return Err(
                        bad_element(name, "config and url exclude each other".to_owned()).into()
                    );
                }
                "url" => file = Some(input.url()?),
                "config" => {
                    let default_operation = default_operation.unwrap_or(input.default_operation);
                    edit =
                        Some(input.config(Operations::for_edit(
                            input.features.dialect,
                            default_operation,
                        ))?);
                }
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        let target = required(target, "target")?;
        if let Some(file) = file {
            let default_operation = default_operation.unwrap_or_default();
            return Ok(Request::Url(UrlRequest::Edit {
                file,
                target,
                test_option,
                default_operation,
            }));
        }
        let edit = required(edit, "config")?;
        match default_operation {
            Some(other) if other != edit.default_operation => Err(RpcParseError::Again(other)),
            Some(_) | None => {
                let edit = self.features.dialect.meaning_of(edit);
                Ok(Request::EditConfig { target, test_option, edit })
            }
        }
    }

    /// Parses the `<update>` of a private candidate.
    pub(super) fn update(&mut self) -> Result<Resolution, RpcParseError> {
        let mut resolution = Resolution::Revert;
        self.parameters("update", PRIVATE_CANDIDATE_NAMESPACE, &mut |input, name| {
            if name != "resolution-mode" {
                return Err(unknown_element(name).into());
            }
            let modes = [
                ("revert-on-conflict", Resolution::Revert),
                ("prefer-candidate", Resolution::PreferCandidate),
                ("prefer-running", Resolution::PreferRunning),
            ];
            resolution = input.one_of(name, &modes)?;
            Ok(())
        })?;
        Ok(resolution)
    }

    /// Returns the error for an operation or parameter in an unexpected namespace. `namespace` is
    /// empty if the element is in no namespace.
    pub(super) fn foreign(&self, name: &str, namespace: String) -> RequestError {
        quorate_model::document::nodes::foreign(self.schema, name, namespace)
    }

    /// Parses `<config>`. This element cannot have the attribute `operation`, because its content
    /// gets the default operation.
    pub(super) fn config(&mut self, operations: Operations) -> Result<Edit, RpcParseError> {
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
        Ok(payload::read_config_sharing(self.reader, self.schema, operations, self.running)?)
    }

    /// Parses a `<filter>` (RFC 6241, 6 and 8.9).
    fn filter(&mut self) -> Result<Filter, RpcParseError> {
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
    pub(super) fn xpath_of_filter(&mut self) -> Result<Option<CompiledExpression>, RpcParseError> {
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
}

impl OperationInput for RpcInput<'_, '_> {
    type Error = RpcParseError;

    fn features(&self) -> Features {
        self.features
    }

    fn parameters(
        &mut self,
        element: &str,
        namespace: &str,
        take: TakeParameter<'_, Self>,
    ) -> Result<(), RpcParseError> {
        // This list is short, because an unknown name is an error.
        let mut seen = Vec::new();
        while self.next_child(element)? {
            let name = self.reader.name();
            if (name, self.reader.namespace()) == (txid::WITH_ETAG.0, Some(txid::NAMESPACE))
                && txid::WITH_ETAG.1.contains(&element)
            {
                // `txid::parse_options` reads it.
                self.text(name)?;
                continue;
            }
            let is_expected = |explicit: &str| match name {
                // `<get-data>` has its own copy of the parameter, but clients also send the original.
                with_defaults::PARAMETER => {
                    explicit == with_defaults::NAMESPACE
                        || [explicit, namespace] == [nmda::NAMESPACE; 2]
                }
                nmda::DATASTORE => explicit == nmda::NAMESPACE,
                // For `<create-subscription>`, the RFC has it in one namespace, and ncclient in the other.
                "filter" if namespace == notification::NAMESPACE => {
                    [namespace, BASE_NAMESPACE].contains(&explicit)
                }
                _ => explicit == namespace,
            };
            if let Some(other) = self.meant_namespace().filter(|other| !is_expected(other)) {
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

    fn text(&mut self, name: &str) -> Result<String, RpcParseError> {
        if self.reader.content()? == ElementContent::Element {
            let child = self.reader.name();
            let message =
                format!("{name} contains the element {child}, but only text is allowed there");
            return Err(unknown(child, message).into());
        }
        Ok(self.reader.text().to_owned())
    }

    fn other_source(&mut self, name: &str, stores: Stores) -> Result<ConfigSource, RpcParseError> {
        match stores.nmda_operation.filter(|_| name == nmda::DATASTORE && self.has_nmda()) {
            Some(operation) => self.augmented_store(operation).map(ConfigSource::Datastore),
            None if stores.names.contains(&name) => {
                self.config(Operations::Forbidden).map(ConfigSource::Inline)
            }
            None => Err(unknown_element(name).into()),
        }
    }
}

fn filter_error(tag: ErrorTag, message: String, attribute: &str) -> RequestError {
    RequestError::new(ErrorType::Protocol, tag, message)
        .with(ErrorInfo::BadAttribute(attribute.to_owned()))
        .with(ErrorInfo::BadElement("filter".to_owned()))
}
