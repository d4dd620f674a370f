//! The requests and responses of gNMI 0.10. Numbers of sections refer to its specification.

pub mod capabilities;
#[cfg(test)]
mod fuzz;
pub mod notifications;
mod path;
pub mod query;
pub mod quoted_keys;
pub mod set;
mod set_batch;
mod set_messages;
mod set_values;
pub mod status;
#[cfg(test)]
mod tests;
mod values;
mod wire;

/// The descriptors of the messages, for reflection.
pub static DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/gnmi.bin"));

#[allow(
    unreachable_pub,
    dead_code,
    deprecated,
    clippy::all,
    clippy::restriction,
    reason = "generated code"
)]
pub mod proto {
    include!(concat!(env!("OUT_DIR"), "/gnmi.rs"));
}

#[allow(unreachable_pub, dead_code, clippy::all, clippy::restriction, reason = "generated code")]
mod gnmi_ext {
    include!(concat!(env!("OUT_DIR"), "/gnmi_ext.rs"));
}

/// Returns a name without the module or prefix before it.
fn without_module(name: &str) -> &str {
    match name.rsplit_once(':') {
        Some((_, local)) => local,
        None => name,
    }
}
