//! The errors of requests, in the terms of RFC 6241, 4.3. RESTCONF uses the same terms (RFC 8040,
//! 7.1).

use crate::base::memory::growth::NoMemory;
use crate::yang::error::{Cause, DataError, DataErrorKind};
use crate::yang::path::InstancePath;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// An error that a client gets. Its severity is always `error`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestError {
    pub error_type: ErrorType,
    pub tag: ErrorTag,
    pub app_tag: Option<String>,
    pub path: Option<InstancePath>,
    /// Never empty.
    pub message: String,
    pub info: Vec<ErrorInfo>,
    /// It does not travel between members. An error that does needs an app-tag instead.
    #[serde(skip)]
    pub cause: Option<Cause>,
}

/// The layer that found the error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorType {
    Transport,
    Rpc,
    Protocol,
    Application,
}

/// The `error-tag` of an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorTag {
    InUse,
    InvalidValue,
    TooBig,
    MissingAttribute,
    BadAttribute,
    UnknownAttribute,
    MissingElement,
    BadElement,
    UnknownElement,
    UnknownNamespace,
    AccessDenied,
    LockDenied,
    ResourceDenied,
    RollbackFailed,
    DataExists,
    DataMissing,
    OperationNotSupported,
    OperationFailed,
    MalformedMessage,
}

/// An element of `error-info`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorInfo {
    BadAttribute(String),
    BadElement(String),
    BadNamespace(String),
    /// Zero stands for an entity that is not a NETCONF session.
    SessionId(u32),
    /// The element `non-unique` in the YANG namespace (RFC 7950, 15.1).
    NonUnique(InstancePath),
    /// The element `missing-choice` in the YANG namespace (RFC 7950, 15.6).
    MissingChoice(String),
    /// An element in a namespace of Quorate.
    Quorate {
        element: Cow<'static, str>,
        text: String,
    },
    /// A node whose transaction id does not match, and that id.
    EtagMismatch(InstancePath, String),
    /// Advice for a refused subscription. It never goes to another member.
    Hint(Box<ErrorHint>),
}

/// A container of a module with one leaf (RFC 8639, 2.4.6).
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ErrorHint {
    pub module: String,
    pub container: String,
    pub leaf: String,
    pub text: String,
}

impl ErrorHint {
    /// Returns the namespace of the module, which is one of the IETF.
    pub fn namespace(&self) -> String {
        format!("urn:ietf:params:xml:ns:yang:{}", self.module)
    }
}

/// Returns the error for a partial lock that selects nothing (RFC 5717, 2.4.1.1).
pub fn no_matches() -> RequestError {
    RequestError::new(
        ErrorType::Protocol,
        ErrorTag::OperationFailed,
        "the expressions select no node of running",
    )
    .tagged("no-matches")
}

/// Returns the error for an operation that the node cannot carry out in its current phase.
pub fn not_ready(why: String) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::ResourceDenied, why)
        .tagged("quorate:not-ready")
}

impl RequestError {
    /// Returns the error for a name that is not among those of the members.
    pub fn no_member(name: &str, members: &[&str]) -> Self {
        let message = format!("there is no member {name}. The members are {}", members.join(", "));
        Self::new(ErrorType::Protocol, ErrorTag::InvalidValue, message)
    }

    /// Returns an error without app-tag, path and info.
    pub fn new(error_type: ErrorType, tag: ErrorTag, message: impl Into<String>) -> Self {
        Self {
            error_type,
            tag,
            app_tag: None,
            path: None,
            message: message.into(),
            info: Vec::new(),
            cause: None,
        }
    }

    /// Returns an `operation-not-supported` error of the protocol layer.
    pub fn not_supported(message: impl Into<String>) -> Self {
        Self::new(ErrorType::Protocol, ErrorTag::OperationNotSupported, message)
    }

    /// Returns the error with an additional element of `error-info`.
    pub fn with(mut self, info: ErrorInfo) -> Self {
        self.info.push(info);
        self
    }

    /// Returns the error with an app-tag.
    pub fn tagged(mut self, app_tag: impl Into<String>) -> Self {
        self.app_tag = Some(app_tag.into());
        self
    }

    /// Returns the error with a cause.
    pub fn because(self, cause: Cause) -> Self {
        Self { cause: Some(cause), ..self }
    }

    /// Returns the error with a path.
    pub fn at(mut self, path: InstancePath) -> Self {
        self.path = Some(path);
        self
    }
}

impl ErrorType {
    /// Returns the value of `error-type`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Transport => "transport",
            Self::Rpc => "rpc",
            Self::Protocol => "protocol",
            Self::Application => "application",
        }
    }
}

/// The tags that an application can give to its error. The others belong to the protocol.
const APPLICATION_TAGS: [ErrorTag; 11] = [
    ErrorTag::InUse,
    ErrorTag::InvalidValue,
    ErrorTag::TooBig,
    ErrorTag::MissingElement,
    ErrorTag::BadElement,
    ErrorTag::UnknownElement,
    ErrorTag::AccessDenied,
    ErrorTag::ResourceDenied,
    ErrorTag::DataExists,
    ErrorTag::DataMissing,
    ErrorTag::OperationNotSupported,
];

impl ErrorTag {
    /// Returns the tag that an application has named, or `OperationFailed` if it may not use that one.
    pub fn from_application_tag(name: &str) -> Self {
        APPLICATION_TAGS
            .into_iter()
            .find(|known| known.as_str() == name)
            .unwrap_or(Self::OperationFailed)
    }

    /// Returns the value of `error-tag`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::InUse => "in-use",
            Self::InvalidValue => "invalid-value",
            Self::TooBig => "too-big",
            Self::MissingAttribute => "missing-attribute",
            Self::BadAttribute => "bad-attribute",
            Self::UnknownAttribute => "unknown-attribute",
            Self::MissingElement => "missing-element",
            Self::BadElement => "bad-element",
            Self::UnknownElement => "unknown-element",
            Self::UnknownNamespace => "unknown-namespace",
            Self::AccessDenied => "access-denied",
            Self::LockDenied => "lock-denied",
            Self::ResourceDenied => "resource-denied",
            Self::RollbackFailed => "rollback-failed",
            Self::DataExists => "data-exists",
            Self::DataMissing => "data-missing",
            Self::OperationNotSupported => "operation-not-supported",
            Self::OperationFailed => "operation-failed",
            Self::MalformedMessage => "malformed-message",
        }
    }
}

/// Converts the error by the table of RFC 7950, 8.3 and 15. Errors in data belong to the
/// application layer.
impl From<NoMemory> for RequestError {
    fn from(refusal: NoMemory) -> Self {
        DataError::from(refusal).into()
    }
}

impl From<DataError> for RequestError {
    fn from(error: DataError) -> Self {
        use DataErrorKind as Kind;
        use ErrorInfo::{BadAttribute, BadElement, BadNamespace};
        let (tag, info) = match error.kind {
            Kind::InvalidValue => (ErrorTag::InvalidValue, vec![]),
            Kind::MissingKey { key } => (ErrorTag::MissingElement, vec![BadElement(key)]),
            Kind::MissingElement { element } => {
                (ErrorTag::MissingElement, vec![BadElement(element)])
            }
            Kind::BadElement { element } => (ErrorTag::BadElement, vec![BadElement(element)]),
            Kind::UnknownElement { element } => {
                (ErrorTag::UnknownElement, vec![BadElement(element)])
            }
            Kind::UnknownNamespace { element, namespace } => {
                (ErrorTag::UnknownNamespace, vec![BadElement(element), BadNamespace(namespace)])
            }
            Kind::BadAttribute { attribute, element } => {
                (ErrorTag::BadAttribute, vec![BadAttribute(attribute), BadElement(element)])
            }
            Kind::MissingAttribute { attribute, element } => {
                (ErrorTag::MissingAttribute, vec![BadAttribute(attribute), BadElement(element)])
            }
            Kind::UnknownAttribute { attribute, element } => {
                (ErrorTag::UnknownAttribute, vec![BadAttribute(attribute), BadElement(element)])
            }
            Kind::DataExists => (ErrorTag::DataExists, vec![]),
            Kind::DataMissing => (ErrorTag::DataMissing, vec![]),
            Kind::NotUnique { non_unique } => (
                ErrorTag::OperationFailed,
                non_unique.into_iter().map(ErrorInfo::NonUnique).collect(),
            ),
            Kind::NoMemory => (ErrorTag::ResourceDenied, vec![]),
            Kind::OperationFailed => (ErrorTag::OperationFailed, vec![]),
            Kind::MissingChoice { choice } => {
                (ErrorTag::DataMissing, vec![ErrorInfo::MissingChoice(choice)])
            }
        };
        Self {
            error_type: ErrorType::Application,
            tag,
            app_tag: error.app_tag,
            path: error.path,
            message: error.message,
            info,
            cause: error.cause,
        }
    }
}
