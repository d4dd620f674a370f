//! Turns the input of the agent's own operations into typed requests, whatever its encoding is.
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

pub mod cluster;
pub mod control;
pub mod decoded;
pub(crate) mod url;

use self::control::Stores;
use crate::base::limits::PERSIST_ID_BYTES_MAX;
use crate::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use crate::request::operations::ConfigSource;
use crate::state::server::Features;

/// Parses the parameter with this name up to its end.
pub type TakeParameter<'a, I> =
    &'a mut dyn FnMut(&mut I, &str) -> Result<(), <I as OperationInput>::Error>;

/// A position in the input of an operation.
pub trait OperationInput: Sized {
    /// The reason why parsing stops.
    type Error: From<RequestError>;

    /// Returns the features of this server.
    fn features(&self) -> Features;

    /// Gives each child of `element` to `take`. The children belong to `namespace`.
    fn parameters(
        &mut self,
        element: &str,
        namespace: &str,
        take: TakeParameter<'_, Self>,
    ) -> Result<(), Self::Error>;

    /// Returns the text of the leaf `name`.
    fn text(&mut self, name: &str) -> Result<String, Self::Error>;

    /// Parses a child of `source` or `target` that is not the name of one of `stores`.
    fn other_source(&mut self, name: &str, _stores: Stores) -> Result<ConfigSource, Self::Error> {
        Err(unknown_element(name).into())
    }

    /// Parses a leaf of the type empty.
    fn empty(&mut self, name: &str) -> Result<(), Self::Error> {
        if self.text(name)?.trim_ascii().is_empty() {
            return Ok(());
        }
        Err(invalid_value(format!("{name} must be empty")).into())
    }

    /// Parses a value of an enumeration.
    fn one_of<T: Copy>(&mut self, name: &str, values: &[(&str, T)]) -> Result<T, Self::Error> {
        let text = self.text(name)?;
        let found = values.iter().find(|(value, _)| *value == text.trim_ascii());
        let message = || format!("\"{}\" is not a valid value of {name}", text.trim_ascii());
        found.map(|(_, value)| *value).ok_or_else(|| invalid_value(message()).into())
    }

    /// Parses a uint32 that is not zero.
    fn positive(&mut self, name: &str) -> Result<u32, Self::Error> {
        let text = self.text(name)?;
        let number = text.trim_ascii().parse().ok().filter(|number| *number > 0);
        let message = || format!("{name} must be a number from 1 to {}", u32::MAX);
        number.ok_or_else(|| invalid_value(message()).into())
    }

    /// Parses a `persist` or `persist-id`.
    fn token(&mut self, name: &str) -> Result<String, Self::Error> {
        let token = self.text(name)?;
        if token.len() <= PERSIST_ID_BYTES_MAX {
            return Ok(token);
        }
        Err(invalid_value(format!("{name} is longer than {PERSIST_ID_BYTES_MAX} bytes")).into())
    }
}

/// Returns the parameter, or an error if it is missing.
pub fn required<T>(parameter: Option<T>, name: &str) -> Result<T, RequestError> {
    parameter.ok_or_else(|| missing_element(name))
}

/// Returns a `missing-element` error of the protocol layer.
pub fn missing_element(name: &str) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::MissingElement, format!("{name} is missing"))
        .with(ErrorInfo::BadElement(name.to_owned()))
}

/// Returns an `unknown-element` error of the protocol layer.
pub fn unknown_element(name: &str) -> RequestError {
    unknown(name, format!("{name} is not expected here"))
}

/// Returns an `unknown-element` error with this message.
pub fn unknown(name: &str, message: String) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::UnknownElement, message)
        .with(ErrorInfo::BadElement(name.to_owned()))
}

/// Returns a `bad-element` error of the protocol layer.
pub fn bad_element(name: &str, message: String) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::BadElement, message)
        .with(ErrorInfo::BadElement(name.to_owned()))
}

/// Returns an `invalid-value` error of the protocol layer.
pub fn invalid_value(message: impl Into<String>) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::InvalidValue, message)
}
