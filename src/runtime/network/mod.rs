//! Incoming and outgoing connections: admission control, logins, DNS and virtual IP addresses.

pub(crate) mod admission;
pub(crate) mod connection;
pub(crate) mod dialer;
pub(crate) mod dns;
pub(crate) mod login;
pub(crate) mod vip_connections;
