//! Errors in data, in the terms of RFC 7950 (8.3 and 15). `netconf/error.rs` converts them to an
//! `rpc-error`.

use super::path::InstancePath;
use super::schema::Schema;
use super::secrets::degrees::Secrecy;
use super::types::ValueError;
use crate::base::memory::growth::NoMemory;

/// One error in data. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataError {
    pub(crate) kind: DataErrorKind,
    /// The path of the error, for `error-path`. `None` if the RFC requires no path or if the path
    /// is not known.
    pub path: Option<InstancePath>,
    /// The `error-app-tag` of the statement, or the one that RFC 7950, section 15, defines.
    pub(crate) app_tag: Option<String>,
    /// The error message. Never empty.
    pub message: String,
    pub(crate) cause: Option<Cause>,
    pub(crate) quote: Quote,
}

/// The cause of an error, where a front end has advice of its own for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// A configuration contains a node with `config false`.
    StateData,
    /// A value has a prefix that means nothing.
    UndeclaredPrefix,
    /// The node needs a feature that is not enabled.
    Disabled,
    /// A deviation has removed the node.
    Deviated,
    /// The change is in running, but not in startup.
    NotSaved,
}

/// The part of a message that repeats the data, which may be secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quote {
    Nothing,
    /// So many bytes at its start are the value.
    Start(u16),
    Anywhere,
}

impl Quote {
    /// Returns the message without this part. `instead` replaces one that has the data anywhere.
    pub(crate) fn removed_from(self, message: &str, instead: &str) -> String {
        match self {
            Self::Nothing => message.to_owned(),
            Self::Start(bytes) => {
                format!("the value{}", message.get(usize::from(bytes)..).unwrap_or_default())
            }
            Self::Anywhere => instead.to_owned(),
        }
    }
}

/// The message for an invalid value that must not be repeated.
pub(crate) const NOT_VALID: &str = "the value is not valid";

/// The kinds of errors, each with the data that its `error-info` needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataErrorKind {
    /// `invalid-value`: the value violates a type, range, length or pattern (8.3.1).
    InvalidValue,
    /// `missing-element`: a list entry does not have this key (8.3.1).
    MissingKey { key: String },
    /// `missing-element`: a mandatory node is absent.
    MissingElement { element: String },
    /// `bad-element`: there are data of two cases of a choice (8.3.1).
    BadElement { element: String },
    /// `unknown-element` (8.3.1): there is no such node, or its `if-feature` or `when` is false.
    UnknownElement { element: String },
    /// `unknown-namespace` (8.3.1).
    UnknownNamespace { element: String, namespace: String },
    /// `bad-attribute`: the attribute cannot have this value (RFC 7950, 8.3.1).
    BadAttribute { attribute: String, element: String },
    /// `missing-attribute`.
    MissingAttribute { attribute: String, element: String },
    /// `unknown-attribute`.
    UnknownAttribute { attribute: String, element: String },
    /// `data-exists` (8.3.2).
    DataExists,
    /// `data-missing` (8.3.2, 15.5).
    DataMissing,
    /// `operation-failed` with `data-not-unique` (15.1), with the instance-identifiers of the leafs
    /// in the entries.
    NotUnique { non_unique: Vec<InstancePath> },
    /// `operation-failed`: 15.2, 15.3, 15.4 and similar errors. The app-tag tells them apart.
    OperationFailed,
    /// `resource-denied`: the data do not fit into the memory.
    NoMemory,
    /// `data-missing` with `missing-choice` (15.6), with the name of the choice.
    MissingChoice { choice: String },
}

impl From<ValueError> for DataError {
    fn from(ValueError { message, app_tag, cause, quote }: ValueError) -> Self {
        Self { app_tag, cause, quote, ..Self::new(DataErrorKind::InvalidValue, message) }
    }
}

impl From<NoMemory> for DataError {
    fn from(refusal: NoMemory) -> Self {
        Self::new(DataErrorKind::NoMemory, refusal.to_string()).tagged("quorate:memory-full")
    }
}

impl DataError {
    /// Returns an error without path and app-tag.
    pub fn new(kind: DataErrorKind, message: impl Into<String>) -> Self {
        let quote = match kind {
            DataErrorKind::InvalidValue
            | DataErrorKind::BadAttribute { .. }
            | DataErrorKind::DataMissing
            | DataErrorKind::NotUnique { .. } => Quote::Anywhere,
            // These messages quote only the models.
            _ => Quote::Nothing,
        };
        Self { kind, path: None, app_tag: None, message: message.into(), cause: None, quote }
    }

    /// Returns the message for a log, without the values of the data.
    pub fn without_values(&self) -> String {
        let instead = match self.kind {
            DataErrorKind::DataMissing => "the instance that it refers to does not exist",
            DataErrorKind::NotUnique { .. } => "the entries are not unique",
            _ => NOT_VALID,
        };
        self.quote.removed_from(&self.message, instead)
    }

    /// Returns the error without the value at its path, if that is a secret.
    pub(crate) fn without_secret(self, schema: &Schema) -> Self {
        let step = self.path.as_ref().and_then(|path| path.0.last());
        if !step.is_some_and(|step| schema.is_secret(step.node, Secrecy::Message)) {
            return self;
        }

        Self { message: self.without_values(), quote: Quote::Nothing, ..self }
    }

    /// Returns the error for state data in a configuration.
    pub(crate) fn state_data(name: &str) -> Self {
        let kind = DataErrorKind::UnknownElement { element: name.to_owned() };
        let message = format!("{name} is state data, which cannot be configured");
        Self { cause: Some(Cause::StateData), ..Self::new(kind, message) }
    }

    /// Returns the same error with a path.
    pub fn at(mut self, path: InstancePath) -> Self {
        self.path = Some(path);
        self
    }

    /// Returns the same error with `above` in front of its path.
    pub fn below(mut self, above: &InstancePath) -> Self {
        self.path.get_or_insert_default().0.splice(..0, above.0.iter().cloned());
        self
    }

    /// Returns the last node of its path.
    pub fn node(&self) -> Option<super::schema::NodeId> {
        self.path.as_ref()?.0.last().map(|step| step.node)
    }

    /// Returns the same error with an app-tag.
    pub fn tagged(mut self, app_tag: impl Into<String>) -> Self {
        self.app_tag = Some(app_tag.into());
        self
    }
}
