//! The app-tags of Quorate. `src/docs/errors.md` explains each of them.
//!
//! An error carries its app-tag as text, because models, applications and newer members have others.
//! Code that depends on a tag matches `AppTag`. The protocols do so without a wildcard, so that a new
//! tag does not compile until each of them handles it.

use super::error::RequestError;

/// The meaning of an error for the request of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorClass {
    /// It has changed nothing, and can succeed later or on another member.
    Retry,
    /// It may have taken effect.
    OutcomeUnknown,
    /// It has changed nothing, and the client has to act before it sends it again.
    Refused,
}

macro_rules! app_tags {
    ($($variant:ident = $name:literal, $class:ident;)*) => {
        /// An `error-app-tag` that the agent defines.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum AppTag {
            $($variant,)*
        }

        impl AppTag {
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            pub fn class(self) -> ErrorClass {
                match self {
                    $(Self::$variant => ErrorClass::$class,)*
                }
            }
        }
    };
}

app_tags! {
    NoLeader = "quorate:no-leader", Retry;
    NoQuorum = "quorate:no-quorum", Retry;
    NotConfirmed = "quorate:not-confirmed", Retry;
    NotReady = "quorate:not-ready", Retry;
    QueueFull = "quorate:queue-full", Retry;
    MemoryFull = "quorate:memory-full", Retry;
    StorageFull = "quorate:storage-full", Retry;
    ReadOnly = "quorate:read-only", Retry;
    MemberUnreachable = "quorate:member-unreachable", Retry;
    MajorityNeeded = "quorate:majority-needed", Retry;
    ValidatorMissing = "quorate:validator-missing", Retry;

    OutcomeUnknown = "quorate:outcome-unknown", OutcomeUnknown;
    OutcomeForgotten = "quorate:outcome-forgotten", OutcomeUnknown;
    HandlerTimeout = "quorate:handler-timeout", OutcomeUnknown;
    InvalidOutput = "quorate:invalid-output", OutcomeUnknown;

    CandidateDiscarded = "quorate:candidate-discarded", Refused;
    Conflict = "quorate:conflict", Refused;
    Refused = "quorate:refused", Refused;
    OtherMember = "quorate:other-member", Refused;
    OtherView = "quorate:other-view", Refused;
    PartialExport = "quorate:partial-export", Refused;
    PreconditionFailed = "quorate:precondition-failed", Refused;
    ConfirmedCommitPending = "quorate:confirmed-commit-pending", Refused;
    UnknownPersistId = "quorate:unknown-persist-id", Refused;
    LockLost = "quorate:lock-lost", Refused;
    TransactionIdUsed = "quorate:transaction-id-used", Refused;
    RolledBack = "quorate:rolled-back", Refused;
    FilterTooCostly = "quorate:filter-too-costly", Refused;
    ProviderFailed = "quorate:provider-failed", Refused;
    TooManyRules = "quorate:too-many-rules", Refused;
    TooManyLocks = "quorate:too-many-locks", Refused;
    QuestionOpen = "quorate:question-open", Refused;
}

impl From<AppTag> for String {
    fn from(tag: AppTag) -> Self {
        tag.name().to_owned()
    }
}

impl RequestError {
    /// Returns the app-tag, if it is in the table.
    pub fn own_tag(&self) -> Option<AppTag> {
        let name = self.app_tag.as_deref()?;
        AppTag::ALL.iter().copied().find(|tag| tag.name() == name)
    }

    /// Returns whether the error has this app-tag.
    pub fn is(&self, tag: AppTag) -> bool {
        self.app_tag.as_deref() == Some(tag.name())
    }

    /// Returns the class of its app-tag. All other errors are refusals.
    pub fn class(&self) -> ErrorClass {
        self.own_tag().map_or(ErrorClass::Refused, AppTag::class)
    }
}
