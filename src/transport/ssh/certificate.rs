//! Checks the user certificates of OpenSSH (ssh-keygen(1), `CERTIFICATES`).

use crate::credentials::authorized_keys::{AuthorizedKey, KeyUse};
use russh::keys::{Algorithm, Certificate, HashAlg};

/// Returns the certified key with its options, if an authority among `keys` vouches for `user`.
///
/// # Errors
/// The reason, as a text for the operator.
pub(super) fn check(
    certificate: &Certificate,
    user: &str,
    keys: &[AuthorizedKey],
) -> Result<AuthorizedKey, &'static str> {
    if !certificate.critical_options().is_empty() {
        return Err("the certificate has a critical option, and none is supported");
    }
    if certificate.signature().algorithm() == (Algorithm::Rsa { hash: None }) {
        return Err("the certificate is signed with SHA-1");
    }
    let mut reason = "no cert-authority of this user has signed the certificate";
    for key in keys.iter().filter(|key| key.public.key_data() == certificate.signature_key()) {
        let KeyUse::Authority { .. } = &key.usage else { continue };
        let is_valid = certificate.validate([&key.public.fingerprint(HashAlg::Sha256)]).is_ok();
        if !is_valid || !certificate.cert_type().is_user() {
            return Err("this is not a valid user certificate");
        }
        if key.vouches_for(certificate, user) {
            let permits_terminal = certificate.extensions().contains_key("permit-pty");
            return Ok(AuthorizedKey {
                public: certificate.public_key().clone().into(),
                allows_terminal: key.allows_terminal && permits_terminal,
                usage: KeyUse::Login,
            });
        }
        reason = "the certificate names no principal of this user";
    }
    Err(reason)
}
