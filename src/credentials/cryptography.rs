//! The cryptography of all TLS connections.

use rustls::crypto::CryptoProvider;
use std::sync::Arc;

/// Returns the algorithms of ring, which SSH and the storage use, too.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but a second library would take flash"
)]
pub(crate) fn tls_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
