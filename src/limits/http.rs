//! Limits of RESTCONF, the web page and the monitor. The connections, sessions and bodies of `[http]` count as for NETCONF.

/// Bytes of the request line and the header fields.
pub(crate) const HTTP_HEAD_BYTES_MAX: u16 = 32 << 10;
/// Seconds for the head of a request on a connection without a login, and between two parts of a body.
pub(crate) const HTTP_READ_TIMEOUT_S: u64 = 10;
/// Bytes that a body must bring for each further second.
pub(crate) const HTTP_BODY_RATE_MIN: usize = 1 << 10;
/// Seconds for which the connection of a user stays open without a request. Load balancers often wait for 60.
pub(crate) const HTTP_IDLE_S: u64 = 75;
/// Open requests on one connection. A client holds back further ones.
pub(crate) const HTTP_REQUESTS_MAX: u32 = 256;
/// Streams without an end among them. Further ones are refused, so that no request is held back for ever.
pub(crate) const HTTP_STREAMS_MAX: usize = 224;
/// Requests on one connection that the client has cancelled before they could begin. More end the connection.
pub(crate) const HTTP_CANCELLED_MAX: usize = 1024;
/// Bytes of one reply that wait in the library of HTTP/2.
pub(crate) const HTTP_SEND_BUFFER_BYTES: usize = 32 << 10;
/// Seconds between two comments in an idle event stream.
pub(crate) const HTTP_KEEPALIVE_S: u64 = 15;
/// Attempts at an edit whose targets others change at the same time.
pub(crate) const EDIT_ATTEMPTS_MAX: usize = 64;
/// Logins that are remembered, so that their passwords need not be hashed again.
pub(crate) const REMEMBERED_LOGINS_MAX: usize = 1024;
/// Open connections to the monitoring port. If there are more, the oldest is closed.
pub(crate) const MONITOR_CONNECTIONS_MAX: usize = 16;
/// Bytes of a request to the monitoring port.
pub(crate) const MONITOR_REQUEST_BYTES_MAX: usize = 8 << 10;
/// Milliseconds that the agent may be busy with one step. After that, it does not count as
/// alive.
pub(crate) const MONITOR_ALIVE_MS: u64 = 10_000;
/// Bytes of the logo of a product.
pub(crate) const LOGO_BYTES_MAX: usize = 256 << 10;
/// Bytes of a header field with a warning, after its encoding. nginx has 4 KiB for all fields of a reply,
/// and gRPC clients 8 KiB.
pub(crate) const WARNING_FIELD_BYTES_MAX: usize = 1024;
