//! The request `call-home`, with which an application names the managers to call (RFC 8071).

use super::message::{invalid, parameters, printable};
use crate::limits::CALL_HOME_SECONDS_MAX;
use core::net::{IpAddr, SocketAddr};
use quorate_model::base::ipv6_zones::split_zone;
use quorate_model::request::error::RequestError;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::num::NonZeroU16;

/// The longest name of a host (RFC 1035, 2.3.4).
const HOST_BYTES_MAX: usize = 255;

/// A manager.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct HomeTarget {
    /// It has a port, once it is parsed.
    pub(crate) address: String,
    #[serde(default)]
    pub(crate) transport: HomeTransport,
    /// The pause after a failed attempt. By default, it doubles.
    pub(crate) interval_s: Option<u64>,
    /// The failures in a row after which the node gives up. 0 means never.
    #[serde(default)]
    pub(crate) attempts: u32,
    pub(crate) keepalive_s: Option<u64>,
    pub(crate) keepalive_attempts: Option<NonZeroU16>,
}

/// The protocol of a call.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum HomeTransport {
    #[default]
    Ssh,
    Tls,
}

impl HomeTransport {
    pub(crate) fn name(self) -> &'static str {
        if self == Self::Ssh { "ssh" } else { "tls" }
    }

    /// Returns the port of RFC 8071, 6.
    fn port(self) -> u16 {
        if self == Self::Ssh { 4334 } else { 4335 }
    }
}

impl HomeTarget {
    /// Returns the targets of a request, or `None` if it only asks for their status.
    ///
    /// # Errors
    /// The message names the wrong parameter.
    pub(crate) fn parse_all(params: &str) -> Result<Option<Vec<Self>>, RequestError> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct CallHomeParameters {
            targets: Option<Vec<HomeTarget>>,
        }
        let CallHomeParameters { mut targets } = parameters(params)?;

        let mut addresses = BTreeSet::new();
        for target in targets.iter_mut().flatten() {
            target.check().map_err(invalid)?;
            if !addresses.insert(&target.address) {
                return Err(invalid(format!("the targets have {} twice", target.address)));
            }
        }
        Ok(targets)
    }

    fn check(&mut self) -> Result<(), String> {
        for (name, seconds) in [("interval-s", self.interval_s), ("keepalive-s", self.keepalive_s)]
        {
            if seconds.is_some_and(|seconds| !(1..=CALL_HOME_SECONDS_MAX).contains(&seconds)) {
                return Err(format!("{name} must be from 1 to {CALL_HOME_SECONDS_MAX}"));
            }
        }
        if self.keepalive_attempts.is_some() && self.keepalive_s.is_none() {
            return Err("keepalive-attempts needs keepalive-s".to_owned());
        }

        self.address = self.address_with_port().ok_or_else(|| {
            format!("the address \"{}\" is not HOST or HOST:PORT", printable(&self.address))
        })?;
        Ok(())
    }

    fn address_with_port(&self) -> Option<String> {
        let default = self.transport.port();
        let with_default = self.address.parse().map(|ip: IpAddr| SocketAddr::new(ip, default));
        if let Ok(address) = with_default.or_else(|_| self.address.parse()) {
            return (address.port() > 0).then(|| address.to_string());
        }

        let address = &self.address;
        let forms = [address.clone(), format!("[{address}]:{default}")];
        let has_zone = |text: &String| split_zone(text).is_some_and(|(it, _)| it.port() > 0);
        if let Some(address) = forms.into_iter().find(has_zone) {
            return Some(address);
        }

        let (host, port) = match self.address.split_once(':') {
            Some((host, port)) => (host, port.parse::<NonZeroU16>().ok()?.get()),
            None => (&*self.address, default),
        };
        let is_name =
            host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
        (is_name && (1..=HOST_BYTES_MAX).contains(&host.len())).then(|| format!("{host}:{port}"))
    }
}

#[cfg(test)]
mod tests {
    use super::HomeTarget;

    fn check(members: &str) -> String {
        match HomeTarget::parse_all(&format!(r#"{{"targets":[{{"address":{members}}}]}}"#)) {
            Ok(targets) => targets.unwrap()[0].address.clone(),
            Err(error) => error.message,
        }
    }

    #[test]
    fn an_address_gets_the_port_of_its_transport() {
        assert_eq!(check(r#""192.0.2.1""#), "192.0.2.1:4334");
        assert_eq!(check(r#""2001:DB8::1","transport":"tls""#), "[2001:db8::1]:4335");
        assert_eq!(check(r#""fe80::1%eth0""#), "[fe80::1%eth0]:4334");
        assert_eq!(check(r#""smo.example.net:7""#), "smo.example.net:7");
    }

    #[test]
    fn a_wrong_parameter_is_named() {
        for (members, expected) in [
            (r#""a b""#, "is not HOST"),
            (r#""192.0.2.1:0""#, "is not HOST"),
            (r#""a"},{"address":"a:4334""#, "a:4334 twice"),
            (r#""a","interval-s":0"#, "interval-s must be from 1"),
            (r#""a","keepalive-s":86401"#, "keepalive-s must be from 1 to 86400"),
            (r#""a","keepalive-attempts":2"#, "needs keepalive-s"),
            (r#""a","port":1"#, "unknown field `port`"),
        ] {
            assert!(check(members).contains(expected), "{}", check(members));
        }
    }
}
