//! The first bytes of a client (RFC 4253, 4.2 and 7.1). They decide which host keys it is offered.
//! The SSH library reads and checks the same bytes afterwards.

use crate::limits::{SSH_PROPOSAL_BYTES_MAX, SSH_PROPOSAL_WAIT_S, SSH_VERSION_BYTES_MAX};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};
use tokio::time::timeout;

/// Libraries that choose ECDSA even if they know the ed25519 key of the host, and then report a
/// changed key. They propose their algorithms without waiting for those of the server.
const PREFER_ECDSA: [&str; 4] =
    ["SSH-2.0-libssh2", "SSH-2.0-Go", "SSH-2.0-APACHE-SSHD", "SSH-2.0-SSHD"];

/// The beginning of a connection.
pub(super) struct SshGreeting {
    /// All bytes that were read.
    pub(super) bytes: Vec<u8>,
    /// The identification string of the client.
    pub(super) software: String,
}

impl SshGreeting {
    /// Reads the identification string. For `PREFER_ECDSA`, also reads the proposed algorithms.
    pub(super) async fn read(input: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Self> {
        let mut bytes = Vec::new();
        input.take(SSH_VERSION_BYTES_MAX).read_until(b'\n', &mut bytes).await?;
        let software = String::from_utf8_lossy(&bytes).trim_end().to_owned();
        if PREFER_ECDSA.iter().any(|name| software.starts_with(name)) {
            let packet = async {
                input.take(4).read_to_end(&mut bytes).await?;
                let len = bytes.last_chunk().copied().map_or(0, u32::from_be_bytes);
                input.take(len.min(SSH_PROPOSAL_BYTES_MAX).into()).read_to_end(&mut bytes).await
            };
            // A client that waits for the server after all is offered all keys.
            timeout(Duration::from_secs(SSH_PROPOSAL_WAIT_S), packet).await.unwrap_or(Ok(0))?;
        }
        Ok(Self { bytes, software })
    }

    /// Returns whether the client can use ed25519, but would choose ECDSA if that were offered.
    pub(super) fn would_abandon_ed25519(&self) -> bool {
        // The last name of a list is followed by the length of the next list.
        let names = [b"ssh-ed25519,", b"ssh-ed25519\0"];
        names.iter().any(|name| memchr::memmem::find(&self.bytes, *name).is_some())
    }
}

#[cfg(test)]
mod fuzz {
    use super::SshGreeting;
    use quorate_model::fuzz::{Chance, FuzzTarget, run};

    /// The SSH library gets every byte exactly once.
    #[test]
    #[ignore = "slow"]
    fn greeting() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let check = |input: &[u8], _: &mut Chance| {
            let mut rest = input;
            let greeting = runtime.block_on(SshGreeting::read(&mut rest)).unwrap();
            assert_eq!([greeting.bytes.as_slice(), rest].concat(), input);
            greeting.would_abandon_ed25519()
        };
        let corpus = vec![b"SSH-2.0-Go\r\n\0\0\0\x0dssh-ed25519,more".to_vec()];
        run(&FuzzTarget {
            name: "greeting",
            corpus,
            tokens: &["\n"],
            cpu_ms_max: 1000,
            check: &check,
        });
    }
}
