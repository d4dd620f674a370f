//! Connections to syslog receivers: a local socket, UDP (RFC 5426), TCP (RFC 6587) and TLS
//! (RFC 5425). All functions block.

mod send_queue;

use self::send_queue::SendQueue;
use super::tls::known_time::LastKnownTime;
use super::tls::syslog_receiver::ReceiverVerifier;
use crate::credentials::certificates::{CredentialError, certificates, private_key};
use crate::credentials::cryptography::tls_provider;
use crate::credentials::x509::trust::ClientTrust;
use crate::limits::{CERTIFICATE_FILE_BYTES_MAX, SYSLOG_TIMEOUT_MS};
use crate::runtime::clock;
use crate::runtime::network::dialer::Dialer;
use crate::runtime::network::dns::{Lookup, with_zone_advice};
use rustix::net::sockopt;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::fmt;
use std::fs::File;
use std::io::ErrorKind::{Interrupted, WouldBlock};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// In TLS 1.3, a server refuses a certificate when its client has finished the handshake. Lines that
/// are sent before that would be lost unnoticed.
const REFUSAL_WAIT: Duration = Duration::from_millis(300);

/// The time before each look at the acknowledgements. A look can take some milliseconds.
const ACKNOWLEDGEMENT_PAUSE: Duration = Duration::from_millis(100);

/// A receiver has vanished if it is late, and has not answered so many retransmissions.
const RETRANSMISSIONS_MAX: u32 = 3;

/// An open connection to a receiver. A stream has the bytes that `flush` must still write.
pub(crate) enum SyslogConnection {
    Local(UnixDatagram),
    Udp(UdpSocket),
    Tcp(TcpStream, Vec<u8>),
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>, Vec<u8>),
}

/// The path of a receiver, or its `HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SyslogAddress {
    Local(PathBuf),
    Udp(String),
    Tcp(String),
    Tls(String, SyslogTlsFiles),
}

/// The files for TLS. They are read for each connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SyslogTlsFiles {
    pub(crate) authorities: PathBuf,
    pub(crate) certificate: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    /// The directory with the last known time.
    pub(crate) data_dir: PathBuf,
}

impl SyslogConnection {
    /// Connects to a receiver. With UDP, it passes over so many addresses of the name.
    pub(crate) fn open(address: &SyslogAddress, skipped: usize) -> io::Result<Self> {
        match address {
            SyslogAddress::Local(path) => {
                let socket = UnixDatagram::unbound()?;
                socket.connect(path)?;
                socket.set_write_timeout(Some(io_timeout()))?;
                Ok(Self::Local(socket))
            }
            SyslogAddress::Udp(name) => open_udp(name, skipped).map(Self::Udp),
            SyslogAddress::Tcp(name) => Ok(Self::Tcp(open_tcp(name)?, Vec::new())),
            SyslogAddress::Tls(name, files) => open_tls(name, files).map_err(explained),
        }
    }

    /// Sends a datagram, or takes frames for `flush`. After an error, nothing is sent, and the
    /// connection is useless.
    pub(crate) fn send(&mut self, text: &str) -> io::Result<()> {
        match self {
            Self::Local(socket) => socket.send(text.as_bytes()).map(drop),
            Self::Udp(socket) => socket.send(text.as_bytes()).map(drop),
            Self::Tcp(stream, unwritten) => {
                check_is_still_open(stream, |stream| stream)?;
                unwritten.write_all(text.as_bytes())
            }
            Self::Tls(stream, unwritten) => {
                check_is_still_open(&mut **stream, |stream| &stream.sock)?;
                stream.conn.writer().write_all(text.as_bytes())?;
                while stream.conn.wants_write() {
                    stream.conn.write_tls(unwritten)?;
                }
                Ok(())
            }
        }
    }

    /// Waits until the machine of the receiver has acknowledged all frames.
    ///
    /// # Errors
    /// `WouldBlock` if the receiver pauses: call this again. After other errors, the connection is
    /// useless, and any part of the frames may have arrived.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Local(_) | Self::Udp(_) => Ok(()),
            Self::Tcp(stream, unwritten) => flush_stream(stream, unwritten),
            Self::Tls(stream, unwritten) => flush_stream(&stream.sock, unwritten),
        }
    }
}

fn flush_stream(mut socket: &TcpStream, unwritten: &mut Vec<u8>) -> io::Result<()> {
    let waited = clock::stopwatch();
    loop {
        if !unwritten.is_empty() {
            match socket.write(unwritten) {
                Ok(count) => *unwritten = unwritten.split_off(count),
                Err(error) if matches!(error.kind(), WouldBlock | Interrupted) => {}
                Err(error) => return Err(error),
            }
        }

        #[expect(clippy::disallowed_methods, reason = "no event tells of an acknowledgement")]
        std::thread::sleep(ACKNOWLEDGEMENT_PAUSE);

        // Without the table of sockets, written bytes count as acknowledged.
        let queue = SendQueue::for_socket(socket).unwrap_or_default();
        if let Some(error) = socket.take_error()? {
            return Err(error);
        }
        if unwritten.is_empty() && queue.unacknowledged_bytes == 0 {
            return Ok(());
        }
        if waited() < io_timeout() {
            continue;
        }
        if queue.retransmissions < RETRANSMISSIONS_MAX {
            return Err(io::Error::new(WouldBlock, "the receiver takes no data"));
        }

        // The next connection gets these bytes, so the kernel must not go on sending them.
        sockopt::set_socket_linger(socket, Some(Duration::ZERO))?;
        return Err(io::ErrorKind::TimedOut.into());
    }
}

fn io_timeout() -> Duration {
    Duration::from_millis(SYSLOG_TIMEOUT_MS.into())
}

fn block_on<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}

/// Nothing confirms a datagram, so this takes the first address to which the machine has a route.
fn open_udp(name: &str, skipped: usize) -> io::Result<UdpSocket> {
    let open = |address: SocketAddr| {
        let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" })?;
        socket.connect(address).map_err(|error| with_zone_advice(error, address))?;
        Ok(socket)
    };

    let mut addresses = block_on(Lookup::Fresh.addresses(name))?;
    let first = skipped.checked_rem(addresses.len()).unwrap_or(0);
    addresses.rotate_left(first);

    let mut opened = Err(io::Error::other("the name has no address"));
    for address in addresses {
        opened = opened.or_else(|_| open(address));
    }
    opened
}

fn open_tcp(name: &str) -> io::Result<TcpStream> {
    let dialer = Dialer { lookup: Lookup::Fresh, connect_timeout: io_timeout(), device: None };
    let stream = block_on(async { dialer.connect(name).await?.into_std() })?;
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(io_timeout()))?;
    stream.set_write_timeout(Some(io_timeout()))?;
    // TCP_USER_TIMEOUT is not set, because it also ends the connection to a receiver that pauses.
    sockopt::set_socket_keepalive(&stream, true)?;
    sockopt::set_tcp_keepidle(&stream, io_timeout())?;
    Ok(stream)
}

fn open_tls(name: &str, files: &SyslogTlsFiles) -> io::Result<SyslogConnection> {
    let host = name.rsplit_once(':').map_or(name, |(host, _)| host).trim_matches(['[', ']']);
    let host = host.split_once('%').map_or(host, |(address, _zone)| address);
    let host = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let client = ClientConnection::new(Arc::new(files.read()?), host).map_err(io::Error::other)?;

    let mut stream = StreamOwned::new(client, open_tcp(name)?);
    while stream.conn.is_handshaking() {
        stream.conn.complete_io(&mut stream.sock)?;
    }

    stream.sock.set_read_timeout(Some(REFUSAL_WAIT))?;
    check_is_open(&mut stream)?;

    // The caller of `send` limits the size.
    stream.conn.set_buffer_limit(None);
    Ok(SyslogConnection::Tls(Box::new(stream), Vec::new()))
}

/// Returns the error of a handshake in plain words.
fn explained(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::General(reason)) => io::Error::other(reason.clone()),
        Some(rustls::Error::AlertReceived(alert)) => io::Error::other(format!(
            "the receiver has sent the alert {alert:?}: it may want another certificate in [audit]"
        )),
        _ => error,
    }
}

/// Checks without waiting. The first write to a connection that the receiver has closed would succeed.
fn check_is_still_open<S: Read>(stream: &mut S, socket: fn(&S) -> &TcpStream) -> io::Result<()> {
    socket(stream).set_nonblocking(true)?;
    check_is_open(stream)?;
    socket(stream).set_nonblocking(false)
}

fn check_is_open(stream: &mut impl Read) -> io::Result<()> {
    match stream.read(&mut [0]) {
        Ok(0) => Err(io::Error::other("the receiver has closed the connection")),
        Ok(_count) => Err(io::Error::other("the receiver speaks another protocol")),
        Err(error) if error.kind() == WouldBlock => Ok(()),
        Err(error) => Err(error),
    }
}

impl SyslogAddress {
    /// Returns whether messages need frames, and can be sent together.
    pub(crate) fn is_stream(&self) -> bool {
        matches!(self, Self::Tcp(_) | Self::Tls(..))
    }

    /// Checks that the files for TLS can be used.
    pub(crate) fn check(&self) -> io::Result<()> {
        if let Self::Tls(_, files) = self { files.read().map(drop) } else { Ok(()) }
    }
}

impl fmt::Display for SyslogAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local(path) => write!(f, "{}", path.display()),
            Self::Udp(name) => write!(f, "udp://{name}"),
            Self::Tcp(name) => write!(f, "tcp://{name}"),
            Self::Tls(name, _) => write!(f, "tls://{name}"),
        }
    }
}

impl SyslogTlsFiles {
    fn read(&self) -> io::Result<ClientConfig> {
        let authorities = read_file(&self.authorities, certificates)?;
        let provider = tls_provider();
        let verifier = ReceiverVerifier {
            trust: ClientTrust { authorities, ..ClientTrust::default() },
            time: LastKnownTime::read(&self.data_dir).now(),
            algorithms: provider.signature_verification_algorithms,
        };

        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let Some(certificate) = &self.certificate else { return Ok(builder.with_no_client_auth()) };

        let chain = read_file(certificate, certificates)?;
        let key = read_file(self.key.as_ref().unwrap_or(certificate), private_key)?;
        builder.with_client_auth_cert(chain, key).map_err(|error| unusable(certificate, error))
    }
}

fn read_file<T>(path: &Path, parse: fn(&[u8]) -> Result<T, CredentialError>) -> io::Result<T> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(CERTIFICATE_FILE_BYTES_MAX).read_to_end(&mut bytes))
        .map_err(|error| unusable(path, error))?;
    parse(&bytes).map_err(|reason| unusable(path, reason))
}

fn unusable(path: &Path, reason: impl fmt::Display) -> io::Error {
    io::Error::other(format!("cannot use the file {} of [audit]: {reason}", path.display()))
}
