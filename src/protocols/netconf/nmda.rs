//! The operations and parameters of NMDA (RFC 8526).
//!
//! Intended can be read and validated, and operational can be read. A filter for origins with another
//! datastore than operational is an `unknown-element`, because its `when` is false (RFC 7950, 8.3.1).

use super::parameters::DEFAULT_OPERATIONS;
use super::rpc::{RpcInput, RpcParseError};
use super::with_defaults;
use quorate_model::document::Operations;
use quorate_model::document::filter::{self, FilterTarget};
use quorate_model::request::access::{BASE_MODULE, NMDA_MODULE, operation_node};
use quorate_model::request::error::RequestError;
use quorate_model::request::filter::Filter;
use quorate_model::request::filter::xpath::Xpath;
use quorate_model::request::operations::{Datastore, Request};
use quorate_model::state::input::OperationInput;
use quorate_model::state::input::{bad_element, invalid_value, required, unknown_element};
use quorate_model::state::read::{DataSource, Read};
use quorate_model::xml::trim;
use quorate_model::yang::origin::DataOrigin;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::tree::Text;
use quorate_model::yang::xpath::{Narrowing, OriginFilter, Origins, RetrievalMode};

/// The namespace of the module `ietf-netconf-nmda`.
pub(super) const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-netconf-nmda";
/// The parameter that names a datastore by its identity.
pub(super) const DATASTORE: &str = "datastore";

/// A datastore that a request names.
#[derive(Clone, Copy, PartialEq)]
enum NamedStore {
    Conventional(Datastore),
    Intended,
    Operational,
}

/// The parameters of `<get-data>`, as far as they are parsed.
#[derive(Default)]
struct GetDataParameters {
    store: Option<NamedStore>,
    filter: Option<Filter>,
    mode: RetrievalMode,
    narrowing: Narrowing,
    /// The name of the filter for origins.
    origin_filter: Option<String>,
    with_origin: bool,
}

impl RpcInput<'_, '_> {
    /// Returns whether RFC 8526 is implemented.
    pub(super) fn has_nmda(&self) -> bool {
        self.schema.module_by_name(NMDA_MODULE).is_some()
    }

    pub(super) fn get_data(&mut self) -> Result<Read, RpcParseError> {
        let mut all = GetDataParameters::default();
        self.parameters("get-data", NAMESPACE, &mut |input, name| {
            let mut parsed = input.get_data_parameter(name, &mut all);
            if let Err(RpcParseError::Rpc(error)) = &mut parsed {
                error.path = input.parameter_path(&["get-data", name]);
            }
            parsed
        })?;
        let GetDataParameters { store, filter, mode, narrowing, origin_filter, with_origin } = all;
        let source = match required(store, DATASTORE)? {
            NamedStore::Conventional(datastore) => DataSource::Configuration(datastore),
            NamedStore::Intended => DataSource::Configuration(Datastore::Running),
            NamedStore::Operational if with_origin => DataSource::Operational(Origins::Shown),
            NamedStore::Operational => DataSource::Operational(Origins::Hidden),
        };
        if let DataSource::Configuration(_) = source {
            let message = "only the operational datastore has origins";
            if with_origin {
                return Err(self.refused_parameter(&["get-data", "with-origin"], message).into());
            }
            if let Some(name) = origin_filter {
                return Err(
                    RequestError { message: message.to_owned(), ..unknown_element(&name) }.into()
                );
            }
        }
        Ok(Read::GetData { source, filter, mode, narrowing })
    }

    fn get_data_parameter(
        &mut self,
        name: &str,
        all: &mut GetDataParameters,
    ) -> Result<(), RpcParseError> {
        match name {
            DATASTORE => all.store = Some(self.named_store(&["get-data", name])?),
            "subtree-filter" | "xpath-filter" => self.nmda_filter(name, &mut all.filter)?,
            "config-filter" => {
                all.narrowing.config = Some(self.one_of(name, &[("true", true), ("false", false)])?)
            }
            "origin-filter" | "negated-origin-filter" => {
                if all.origin_filter.get_or_insert_with(|| name.to_owned()) != name {
                    let message = "origin-filter and negated-origin-filter exclude each other";
                    return Err(bad_element(name, message.to_owned()).into());
                }
                let is_wanted = name == "origin-filter";
                let origins = all.narrowing.origins.get_or_insert(OriginFilter(
                    DataOrigin::ALL.map(|origin| (origin, !is_wanted)),
                ));
                let named = DataOrigin::named(&self.parameter_value(&["get-data", name])?);
                if let Some((_, passes)) =
                    origins.0.iter_mut().find(|(origin, _)| Some(*origin) == named)
                {
                    *passes = is_wanted;
                }
            }
            "max-depth" => {
                all.narrowing.depth = self.parameter_value(&["get-data", name])?.parse().ok()
            }
            "with-origin" => all.with_origin = self.empty(name).map(|()| true)?,
            with_defaults::PARAMETER => all.mode = self.one_of(name, &with_defaults::MODES)?,
            _ => return Err(unknown_element(name).into()),
        }
        Ok(())
    }

    /// Parses `subtree-filter` or `xpath-filter` into `filter`.
    pub(super) fn nmda_filter(
        &mut self,
        name: &str,
        filter: &mut Option<Filter>,
    ) -> Result<(), RpcParseError> {
        if filter.is_some() {
            return Err(bad_element(name, "there can be only one filter".to_owned()).into());
        }
        *filter = Some(if name == "subtree-filter" {
            Filter::Subtree(filter::subtree(self.reader, self.schema, FilterTarget::Data)?)
        } else {
            let text = self.text(name)?;
            let filter = filter::xpath(&text, self.reader.scope(), self.schema)
                .and_then(|it| Xpath::new(it, self.schema));
            Filter::Xpath(filter.map_err(|error| invalid_value(error.to_string()))?)
        });
        Ok(())
    }

    /// Parses the identity of a datastore that is read without origins.
    pub(super) fn data_source(&mut self, path: &[&str]) -> Result<DataSource, RpcParseError> {
        Ok(match self.named_store(path)? {
            NamedStore::Conventional(datastore) => DataSource::Configuration(datastore),
            NamedStore::Intended => DataSource::Configuration(Datastore::Running),
            NamedStore::Operational => DataSource::Operational(Origins::Hidden),
        })
    }

    pub(super) fn edit_data(&mut self) -> Result<Request, RpcParseError> {
        let (mut target, mut default_operation, mut edit) = (None, None, None);
        self.parameters("edit-data", NAMESPACE, &mut |input, name| {
            match name {
                DATASTORE => target = Some(input.writable_store()?),
                "default-operation" => {
                    default_operation = Some(input.one_of(name, &DEFAULT_OPERATIONS)?)
                }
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
        let (target, edit) = (required(target, DATASTORE)?, required(edit, "config")?);
        match default_operation {
            Some(other) if other != edit.default_operation => Err(RpcParseError::Again(other)),
            Some(_) | None => {
                Ok(Request::EditData { target, edit: self.features.dialect.meaning_of(edit) })
            }
        }
    }

    fn writable_store(&mut self) -> Result<Datastore, RpcParseError> {
        let path = ["edit-data", DATASTORE];
        match self.named_store(&path)? {
            NamedStore::Conventional(Datastore::Candidate) => Ok(Datastore::Candidate),
            NamedStore::Conventional(Datastore::Running) if self.features.writable_running => {
                Ok(Datastore::Running)
            }
            NamedStore::Conventional(_) | NamedStore::Intended | NamedStore::Operational => {
                Err(self.refused_parameter(&path, "this datastore cannot be edited").into())
            }
        }
    }

    /// Parses the leaf `datastore` of `<lock>`, `<unlock>` or `<validate>` (3.2).
    pub(super) fn augmented_store(&mut self, operation: &str) -> Result<Datastore, RpcParseError> {
        let validates = operation == "validate";
        let path = [operation, if validates { "source" } else { "target" }, DATASTORE];
        match self.named_store(&path)? {
            NamedStore::Conventional(datastore) => Ok(datastore),
            NamedStore::Intended if validates => Ok(Datastore::Running),
            NamedStore::Intended | NamedStore::Operational => {
                let message = format!("this datastore does not support {operation}");
                Err(self.refused_parameter(&path, &message).into())
            }
        }
    }

    /// Parses the identity of a datastore that this server has.
    fn named_store(&mut self, path: &[&str]) -> Result<NamedStore, RpcParseError> {
        let identity = self.parameter_value(path)?;
        let found = match identity.strip_prefix("ietf-datastores:") {
            Some("intended") => Some(NamedStore::Intended),
            Some("operational") => Some(NamedStore::Operational),
            name => self
                .features
                .datastores()
                .find(|(_, own)| Some(*own) == name)
                .map(|(datastore, _)| NamedStore::Conventional(datastore)),
        };
        let message = || format!("this server does not have the datastore {identity}");
        found.ok_or_else(|| self.refused_parameter(path, &message()).into())
    }

    /// Parses the leaf at `path`, and returns its canonical value.
    fn parameter_value(&mut self, path: &[&str]) -> Result<Text, RpcParseError> {
        let name = self.reader.name();
        let text = self.text(name)?;
        let Some(leaf) = self.parameter_path(path).and_then(|mut path| path.0.pop()) else {
            return Err(unknown_element(name).into());
        };
        let value = self.schema.canonical_in_xml(leaf.node, trim(&text), self.reader.scope());
        value.map_err(|error| self.refused_parameter(path, &error.message).into())
    }

    fn refused_parameter(&self, path: &[&str], message: &str) -> RequestError {
        RequestError { path: self.parameter_path(path), ..invalid_value(message) }
    }

    /// Returns the path with these names. The first one is that of the operation.
    fn parameter_path(&self, names: &[&str]) -> Option<InstancePath> {
        let (operation, names) = names.split_first()?;
        let mut node = [NMDA_MODULE, BASE_MODULE, quorate_model::state::compare::MODULE]
            .into_iter()
            .find_map(|module| operation_node(self.schema, module, operation))?;
        let mut path = InstancePath::default().child(node, Selector::None);
        for name in names {
            node = self.schema.child(Some(node), None, name).found()?;
            path = path.child(node, Selector::None);
        }
        Some(path)
    }
}

#[cfg(test)]
mod tests {
    use super::NAMESPACE;
    use crate::netconf::rpc;
    use quorate_model::base::BASE_NAMESPACE;
    use quorate_model::request::error::ErrorTag;
    use quorate_model::state::test_server::ALL_FEATURES;
    use quorate_model::yang::libyang::compile_for_test;

    #[test]
    fn only_operational_has_origins_and_only_one_kind_of_filter_for_them() {
        let schema = compile_for_test(&[
            ("ietf-datastores", include_str!("../../../yang/ietf/ietf-datastores.yang")),
            ("ietf-netconf", include_str!("../../../yang/ietf/ietf-netconf.yang")),
            ("ietf-netconf-nmda", include_str!("../../../yang/ietf/ietf-netconf-nmda.yang")),
            ("ietf-origin", include_str!("../../../yang/ietf/ietf-origin.yang")),
        ]);
        let wanted = "<origin-filter>or:default</origin-filter>";
        let negated = wanted.replace("origin-filter", "negated-origin-filter");
        for (datastore, parameters, expected) in [
            ("running", "", None),
            ("running", "<with-origin/>", Some(ErrorTag::InvalidValue)),
            ("running", wanted, Some(ErrorTag::UnknownElement)),
            ("operational", &wanted.repeat(2), None),
            ("operational", &format!("{wanted}{negated}"), Some(ErrorTag::BadElement)),
        ] {
            let message = format!(
                "<rpc message-id='1' xmlns='{BASE_NAMESPACE}'><get-data xmlns='{NAMESPACE}' \
                 xmlns:ds='urn:ietf:params:xml:ns:yang:ietf-datastores' \
                 xmlns:or='urn:ietf:params:xml:ns:yang:ietf-origin'>\
                 <datastore>ds:{datastore}</datastore>{parameters}</get-data></rpc>"
            );
            let parsed = rpc::parse(message.as_bytes(), &schema, ALL_FEATURES).unwrap().operation;
            assert_eq!(parsed.err().map(|error| error.tag), expected, "{message}");
        }
    }
}
