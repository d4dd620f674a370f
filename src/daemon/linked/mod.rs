//! Applications inside the process of the agent. They use the client library over socket pairs, so
//! that they have the same checks, deadlines and limits as all others.

pub(super) mod server;

use crate::limits::{APPLICATION_LINE_BYTES_MAX, APPLICATION_REQUESTS_MAX};
use anyhow::Context;
use quorate_client::{LinkedAgent, limits};
use quorate_model::base::limits::REASON_CHARS_MAX;
use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use tokio::sync::mpsc;

pub use quorate_client::Application;

// The library does not depend on the agent, and so repeats these limits.
const _: () = {
    assert!(limits::LINE_BYTES_MAX == APPLICATION_LINE_BYTES_MAX);
    assert!(limits::ERROR_CHARS_MAX == REASON_CHARS_MAX);
    assert!(limits::OPEN_REQUESTS_MAX < APPLICATION_REQUESTS_MAX);
};

/// Hands the agent its end of each socket pair. The channel is closed when the agent has stopped.
#[derive(Clone)]
pub(super) struct Connector(mpsc::Sender<UnixStream>);

impl Connector {
    /// Attaches an application, which then runs until the agent stops.
    pub(super) fn start(&self, application: Application) -> anyhow::Result<()> {
        let context = format!("cannot attach the application {}", application.name());
        application.start_linked(Arc::new(self.clone())).context(context)?;
        Ok(())
    }
}

impl LinkedAgent for Connector {
    fn connect(&self) -> io::Result<UnixStream> {
        let (ours, theirs) = UnixStream::pair()?;
        self.0.try_send(theirs).map_err(io::Error::other)?;
        Ok(ours)
    }

    fn has_stopped(&self) -> bool {
        self.0.is_closed()
    }
}

#[cfg(test)]
mod fuzz {
    use quorate_client::Entry;
    use quorate_client::protocol::Message;
    use quorate_model::fuzz::{Chance, FuzzTarget, run};

    const LINES: [&str; 5] = [
        r#"{"id":1,"result":{"data":{}}}"#,
        r#"{"id":null,"error":{"code":3,"message":"no","data":{"tag":"in-use"}}}"#,
        r#"{"id":2,"method":"read","params":{"path":"/m:c","keys":{"k":1}}}"#,
        r#"{"id":3,"method":"commit","params":{"first":true,"changes":[
            {"subscription":0,"entries":[{"path":"/m:l[k='1']","previous":null,"after":{}}]}]}}"#,
        r#"{"method":"part","params":{"request":4,"method":"prepare","changes":[
            {"subscription":1,"items":[{"path":"/m:c/x","op":"modified","old":1,"new":2}]}]}}"#,
    ];

    fn check(input: &[u8], _: &mut Chance) -> bool {
        match Message::parse(&String::from_utf8_lossy(input)) {
            Ok(Message::Change(part)) => {
                part.params.changes.iter().all(|changes| changes.entries::<Entry>().is_ok())
            }
            other => other.is_ok(),
        }
    }

    #[test]
    #[ignore = "slow"]
    fn client() {
        run(&FuzzTarget {
            name: "client",
            corpus: LINES.map(Vec::from).to_vec(),
            tokens: &["null", "\"id\":1,", "\"question\":1,", "abort", "invalid", "\\ud800", "[["],
            cpu_ms_max: 1000,
            check: &check,
        });
    }
}
