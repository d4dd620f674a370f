//! The error of a request, in both directions.

use std::{fmt, io};

const OUTCOME_UNKNOWN: &str = "quorate:outcome-unknown";

/// The reason why the agent, or a function of an [`Application`](crate::Application), has not
/// carried out a request. Ask [`Failure::may_have_taken_effect`] before you repeat the request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Failure {
    /// The `error-message`.
    pub message: String,
    /// The `error-tag`. The default is `operation-failed`.
    pub tag: Option<String>,
    /// The `error-app-tag`.
    pub app_tag: Option<String>,
    /// The `error-path`.
    pub path: Option<String>,
}

impl Failure {
    /// Returns a failure that has only a message.
    #[must_use]
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), ..Self::default() }
    }

    /// Sets the `error-tag`, such as `invalid-value`.
    #[must_use]
    pub fn with_tag(self, tag: impl Into<String>) -> Self {
        Self { tag: Some(tag.into()), ..self }
    }

    /// Sets the `error-app-tag`.
    #[must_use]
    pub fn with_app_tag(self, app_tag: impl Into<String>) -> Self {
        Self { app_tag: Some(app_tag.into()), ..self }
    }

    /// Sets the `error-path`.
    #[must_use]
    pub fn with_path(self, path: impl Into<String>) -> Self {
        Self { path: Some(path.into()), ..self }
    }

    /// Returns whether the request may have been carried out in spite of this failure. For
    /// example, a request whose connection is lost has the app-tag `quorate:outcome-unknown`.
    ///
    /// If the function of an operation has failed, this is false, whatever that function has done
    /// before its failure.
    #[must_use]
    pub fn may_have_taken_effect(&self) -> bool {
        matches!(
            self.app_tag.as_deref(),
            Some(
                OUTCOME_UNKNOWN
                    | "quorate:outcome-forgotten"
                    | "quorate:handler-timeout"
                    | "quorate:invalid-output"
            )
        )
    }

    /// Returns the failure of a request that was not sent.
    pub(crate) fn not_running() -> Self {
        Self::new("the agent does not run")
    }

    /// Returns the failure of a request that was sent, but has no usable response.
    pub(crate) fn outcome_unknown(reason: &str) -> Self {
        Self::new(format!("{reason}: the request may have taken effect"))
            .with_app_tag(OUTCOME_UNKNOWN)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::new(error.to_string())
    }
}
