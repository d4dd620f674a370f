//! Tells whether russh was compiled with `tools/russh.patch`. The agent also builds without it.

use russh::server::{Config, PublicKeyOffer};

/// True if russh has the patch.
pub(super) const IS_APPLIED: bool = Config::HAS_QUORATE_PATCH;

/// The advice for a client that needs the patch.
pub(super) const REMEDY: &str = "this build of Quorate allows paramiko only one attempt to log in: \
    connect with allow_agent=False, look_for_keys=False, or build Quorate as its manual says under Install";

#[allow(dead_code, reason = "the patch adds a constant of the same name, which has priority")]
trait Unpatched {
    const HAS_QUORATE_PATCH: bool = false;
}

impl Unpatched for Config {}

/// Returns whether the offered key is part of a certificate. This is unknown without the patch.
pub(super) fn is_certificate(offer: &PublicKeyOffer<'_>) -> Option<bool> {
    IS_APPLIED.then(|| offer.public_key.comment().as_bytes() == b"certificate")
}
