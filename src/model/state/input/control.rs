//! Parses the operations of RFC 6241 that need no configuration data.

use super::url::file_of;
use crate::base::BASE_NAMESPACE;
use crate::base::ids::SessionId;
use crate::request::error::RequestError;
use crate::request::operations::{Commit, ConfigSource, Confirmed, Datastore, Request, UrlRequest};
use crate::state::input::{
    OperationInput, bad_element, invalid_value, missing_element, required, unknown, unknown_element,
};
use crate::yang::xpath::RetrievalMode;

/// The default of `confirm-timeout` (RFC 6241, 8.4.5.1).
const CONFIRM_TIMEOUT_DEFAULT_S: u32 = 600;

/// The elements that `source` or `target` of an operation can contain.
#[derive(Debug, Clone, Copy)]
pub struct Stores {
    /// The names of the elements in the choice of the YANG module.
    pub names: &'static [&'static str],
    /// The datastores that exist, but do not support the operation.
    pub refused: &'static [&'static str],
    /// The operation, if it also accepts the leaf `datastore` (RFC 8526, 3.2).
    pub nmda_operation: Option<&'static str>,
    /// True if startup can be named although it does not exist.
    pub saves: bool,
}

/// Any datastore.
pub const ALL: Stores = Stores {
    names: &["running", "candidate", "startup"],
    refused: &[],
    nmda_operation: None,
    saves: false,
};
/// Any datastore, a file, or a configuration in the request.
pub(crate) const ALL_AND_CONFIG: Stores =
    Stores { names: &["running", "candidate", "startup", "config", "url"], ..ALL };
/// Any datastore, or a file.
pub(crate) const ALL_AND_URL: Stores =
    Stores { names: &["running", "candidate", "startup", "url"], ..ALL };
const LOCK: Stores = Stores { nmda_operation: Some("lock"), ..ALL };
const UNLOCK: Stores = Stores { nmda_operation: Some("unlock"), ..ALL };
const VALIDATE: Stores = Stores { nmda_operation: Some("validate"), ..ALL_AND_CONFIG };

impl<T: OperationInput> ControlInput for T {}

/// Parses locks, commits and the like from any encoding.
pub trait ControlInput: OperationInput {
    /// Parses the operation `name` up to its end. Returns `None` if it is none of these.
    fn control(&mut self, name: &str) -> Result<Option<Request>, Self::Error> {
        let candidate = self.features().candidate;
        Ok(Some(match name {
            "delete-config" => match self.only_target(name, ALL_AND_URL)? {
                ConfigSource::Url(file) => Request::Url(UrlRequest::Delete { file }),
                other => Request::DeleteConfig { target: datastore_of(other)? },
            },
            "lock" => Request::Lock { target: datastore_of(self.only_target(name, LOCK)?)? },
            "unlock" => Request::Unlock { target: datastore_of(self.only_target(name, UNLOCK)?)? },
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

    /// Parses `<copy-config>`. `mode_of` gets each parameter that RFC 6241 does not have.
    fn copy_config(
        &mut self,
        mode_of: fn(&mut Self, &str) -> Result<RetrievalMode, Self::Error>,
    ) -> Result<Request, Self::Error> {
        let (mut source, mut target, mut mode) = (None, None, RetrievalMode::default());
        let stores = self.written(Stores { saves: true, ..ALL_AND_URL });
        self.parameters("copy-config", BASE_NAMESPACE, &mut |input, name| {
            match name {
                "target" => target = Some(input.source(name, stores)?),
                "source" => source = Some(input.source(name, ALL_AND_CONFIG)?),
                // The mode has no effect if the target is a datastore (RFC 6243, 4.5.1).
                _ => mode = mode_of(input, name)?,
            }
            Ok(())
        })?;
        let (source, target) = (required(source, "source")?, required(target, "target")?);
        if source == target {
            // This error is required by RFC 6241, 7.3.
            let same = if matches!(target, ConfigSource::Url(_)) { "file" } else { "datastore" };
            return Err(invalid_value(format!("source and target are the same {same}")).into());
        }
        Ok(match target {
            ConfigSource::Url(file) => Request::Url(UrlRequest::Export { file, source, mode }),
            other => Request::CopyConfig { source, target: datastore_of(other)? },
        })
    }

    /// Returns `stores` for an operation that writes. Without `:writable-running`, running is
    /// refused.
    fn written(&self, stores: Stores) -> Stores {
        if self.features().writable_running {
            stores
        } else {
            Stores { refused: &["running"], ..stores }
        }
    }

    fn validate(&mut self) -> Result<Request, Self::Error> {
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

    fn kill_session(&mut self) -> Result<Request, Self::Error> {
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

    fn commit(&mut self) -> Result<Request, Self::Error> {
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

    fn cancel_commit(&mut self) -> Result<Request, Self::Error> {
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

    fn no_parameters(&mut self, operation: &str) -> Result<(), Self::Error> {
        self.parameters(operation, BASE_NAMESPACE, &mut |_, name| Err(unknown_element(name).into()))
    }

    /// Parses an operation whose only parameter is `target`.
    fn only_target(
        &mut self,
        operation: &str,
        stores: Stores,
    ) -> Result<ConfigSource, Self::Error> {
        let mut store = None;
        self.parameters(operation, BASE_NAMESPACE, &mut |input, name| {
            if name != "target" {
                return Err(unknown_element(name).into());
            }
            store = Some(input.source(name, stores)?);
            Ok(())
        })?;
        Ok(required(store, "target")?)
    }

    fn datastore(&mut self, element: &str, stores: Stores) -> Result<Datastore, Self::Error> {
        Ok(datastore_of(self.source(element, stores)?)?)
    }

    /// Parses `<url>`, and returns the name of its file.
    fn url(&mut self) -> Result<String, Self::Error> {
        if !self.features().url {
            return Err(unknown(
                "url",
                "this agent has no files for <url>: set url-dir in [datastores]".to_owned(),
            )
            .into());
        }
        Ok(file_of(self.text("url")?.trim_ascii())?)
    }

    /// Parses the only child of `source` or `target`.
    fn source(&mut self, element: &str, stores: Stores) -> Result<ConfigSource, Self::Error> {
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

    fn store(&mut self, name: &str, stores: Stores) -> Result<ConfigSource, Self::Error> {
        if stores.refused.contains(&name) {
            return Err(RequestError::not_supported(format!(
                "{name} does not support this operation"
            ))
            .into());
        }
        if name == "url" && stores.names.contains(&name) {
            return self.url().map(ConfigSource::Url);
        }
        if name == "config" || !stores.names.contains(&name) {
            return self.other_source(name, stores);
        }
        let mut datastores = self
            .features()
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
}

/// Returns the datastore of a choice that has nothing else.
pub(crate) fn datastore_of(source: ConfigSource) -> Result<Datastore, RequestError> {
    match source {
        ConfigSource::Datastore(datastore) => Ok(datastore),
        ConfigSource::Inline(_) => Err(unknown_element("config")),
        ConfigSource::Url(_) => Err(unknown_element("url")),
    }
}
