//! The reasons for which a session ends itself.

use crate::agent::event::EndCause;
use crate::netconf::session::Closing;
use std::io;

/// The reason why a session ends, unless the agent has ended it.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ending {
    #[error("{0}")]
    Machine(Closing),
    #[error("the client has stopped sending")]
    EndOfInput,
    #[error("no hello in time")]
    HelloTimeout,
    #[error("the idle timeout has expired")]
    IdleTimeout,
    #[error("the client has stopped reading")]
    WriteStall,
    #[error("the client has disconnected before its read was answered")]
    StoppedReading,
    #[error("{0}")]
    Transport(#[from] io::Error),
    #[error("the agent has ended")]
    AgentGone,
    #[error("the node is shutting down")]
    Shutdown,
    #[error("the agent has no memory for the changes of this session")]
    Memory,
    /// RFC 5277 has no other way to say that a subscriber misses events.
    #[error("{0}")]
    Subscription(String),
}

impl Ending {
    pub(super) fn cause(&self) -> EndCause {
        match self {
            Self::Machine(Closing::CloseSession) => EndCause::Closed,
            Self::Machine(Closing::Hello(_)) => EndCause::BadHello,
            Self::Machine(_) | Self::AgentGone | Self::Memory | Self::Subscription(_) => {
                EndCause::Failed
            }
            Self::HelloTimeout | Self::IdleTimeout | Self::WriteStall => EndCause::Timeout,
            Self::EndOfInput | Self::StoppedReading | Self::Transport(_) => EndCause::Dropped,
            Self::Shutdown => EndCause::Shutdown,
        }
    }
}
