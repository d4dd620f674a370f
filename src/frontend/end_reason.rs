//! The reasons for which a session ends itself.

use crate::runtime::memory::unless_stalled;
use crate::service::events::subscription::SubscriptionFailed;
use quorate_cluster::agent::event::EndCause;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};

/// The reason why a session ends, unless the agent has ended it.
#[derive(Debug, thiserror::Error)]
pub(super) enum SessionEndReason {
    /// The rules of its protocol end it.
    #[error("{0}")]
    Protocol(String, EndCause),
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
    #[error("the agent has no memory for the changes of this session: commit in smaller steps")]
    Memory,
    /// RFC 5277 has no other way to say that a subscriber misses events.
    #[error("{0}")]
    Subscription(#[from] SubscriptionFailed),
}

impl SessionEndReason {
    pub(super) fn cause(&self) -> EndCause {
        match self {
            Self::Protocol(_, cause) => *cause,
            Self::AgentGone | Self::Memory | Self::Subscription(_) => EndCause::Failed,
            Self::HelloTimeout | Self::IdleTimeout | Self::WriteStall => EndCause::Timeout,
            Self::EndOfInput | Self::StoppedReading | Self::Transport(_) => EndCause::Dropped,
            Self::Shutdown => EndCause::Shutdown,
        }
    }
}

/// Writes everything. The client can read as slowly as it wants, but it must not stop for `limit`.
pub(super) async fn write_all(
    writer: &mut (impl AsyncWrite + Unpin),
    mut rest: &[u8],
    limit: Duration,
) -> Result<(), SessionEndReason> {
    while !rest.is_empty() {
        let written = unless_stalled(limit, writer.write(rest))
            .await
            .ok_or(SessionEndReason::WriteStall)??;
        rest = rest.get(written..).filter(|_| written > 0).ok_or(SessionEndReason::WriteStall)?;
    }
    Ok(())
}
