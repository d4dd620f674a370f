//! The upper limit for replies over SSH: the library that the agent uses, with the same settings,
//! but without an agent.

use bytes::Bytes;
use russh::keys::PrivateKey;
use russh::keys::ssh_key::private::Ed25519Keypair;
use russh::server::{Auth, ChannelOpenHandle, Config, Handler, Msg, Session};
use russh::{Channel, ChannelId, ChannelMsg, server};
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};

/// The size of a chunk, the same as in `src/protocols/limits.rs`.
const CHUNK: usize = 64 << 10;

/// Listens on this port of the loopback interface until the process ends. Accepts every client,
/// sends it this hello, and answers each of its messages with a message of `bytes` bytes.
pub(crate) fn listen(port: u16, hello: String, bytes: usize) {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("threads");
    let listener = runtime.block_on(TcpListener::bind(("127.0.0.1", port))).expect("a port");
    let mut config = Config::default();
    config.keys = vec![PrivateKey::from(Ed25519Keypair::from_seed(&[1; 32]))];
    config.nodelay = true;
    let config = Arc::new(config);
    let answers = Answers { hello: hello.into(), message: message(bytes) };
    std::thread::spawn(move || {
        runtime.block_on(async {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(Arc::clone(&config), stream, answers.clone()));
            }
        });
    });
}

/// Returns a message in chunked framing (RFC 6242, 4.2).
fn message(bytes: usize) -> Bytes {
    let mut message = Vec::with_capacity(bytes + bytes / 1024 + 64);
    for chunk in vec![b'x'; bytes].chunks(CHUNK) {
        message.extend_from_slice(format!("\n#{}\n", chunk.len()).as_bytes());
        message.extend_from_slice(chunk);
    }
    message.extend_from_slice(b"\n##\n");
    message.into()
}

async fn serve(config: Arc<Config>, stream: TcpStream, answers: Answers) {
    let connection = Connection { answers, channel: None };
    stream.set_nodelay(true).expect("a connection");
    let session = server::run_stream(config, stream, connection).await.expect("an SSH client");
    // The client may end the connection in any way.
    drop(session.await);
}

/// The data that every client receives.
#[derive(Clone)]
struct Answers {
    hello: Bytes,
    /// The answer to each message.
    message: Bytes,
}

/// The connection of one client.
struct Connection {
    answers: Answers,
    /// The open channel, until a subsystem is requested.
    channel: Option<Channel<Msg>>,
}

impl Handler for Connection {
    type Error = russh::Error;

    async fn auth_none(&mut self, _user: &str) -> Result<Auth, russh::Error> {
        Ok(Auth::Accept)
    }

    async fn channel_open_session(
        &mut self,
        channel: Channel<Msg>,
        reply: ChannelOpenHandle,
        _session: &mut Session,
    ) -> Result<(), russh::Error> {
        self.channel = Some(channel);
        reply.accept().await;
        Ok(())
    }

    async fn subsystem_request(
        &mut self,
        id: ChannelId,
        _name: &str,
        session: &mut Session,
    ) -> Result<(), russh::Error> {
        session.channel_success(id)?;
        let channel = self.channel.take().expect("an open channel");
        tokio::spawn(answer(channel, self.answers.clone()));
        Ok(())
    }
}

/// Sends the hello, and answers each complete message.
async fn answer(mut channel: Channel<Msg>, answers: Answers) -> Result<(), russh::Error> {
    channel.data_bytes(answers.hello).await?;
    while let Some(event) = channel.wait().await {
        if let ChannelMsg::Data { data } = event
            && data.ends_with(b"\n##\n")
        {
            channel.data_bytes(answers.message.clone()).await?;
        }
    }
    Ok(())
}
