//! The address of a client behind trusted proxies.

use super::WebClient;
use super::exchange::header;
use hyper::http::request::Parts;
use std::net::{IpAddr, SocketAddr};

impl WebClient {
    /// Returns the address of the client. Its port is 0 if a proxy has named none.
    pub(super) fn source_of(&self, head: &Parts) -> SocketAddr {
        let forwarded = header(head, "x-forwarded-for").unwrap_or_default();
        let mut hops = forwarded.rsplit(',');
        let mut source = self.source;

        // Each proxy appends its own client. Anything before an untrusted one may be invented.
        while self.service.is_trusted_proxy(source.ip())
            && let Some(hop) = hops.next().and_then(|hop| address_of(hop.trim()))
        {
            source = hop;
        }
        source
    }
}

fn address_of(hop: &str) -> Option<SocketAddr> {
    match hop.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) => Some(SocketAddr::new(address, 0)),
        Err(_) => hop.parse().ok(),
    }
}
