//! Creates SSH host keys, and converts them to the form in which a cluster shares them.

use crate::runtime::random;
use quorate_model::base::cluster::host_keys::HostKeys;
use russh::keys::PrivateKey;
use russh::keys::ssh_key::private::{EcdsaKeypair, Ed25519Keypair};
use russh::keys::ssh_key::{LineEnding, PublicKey};
use sha2::{Digest, Sha256};
use std::io;

/// Returns a new ed25519 key.
pub(crate) fn new_key() -> io::Result<PrivateKey> {
    let mut key = PrivateKey::from(Ed25519Keypair::from_seed(&random::bytes()?));
    key.set_comment("quorate");
    Ok(key)
}

/// Returns new keys for a cluster.
pub(crate) fn generate() -> io::Result<HostKeys> {
    encode(&[new_key()?])
}

/// Returns these keys in the form for a cluster.
pub(crate) fn encode(stored: &[PrivateKey]) -> io::Result<HostKeys> {
    let mut private = Vec::new();
    for key in stored {
        let text = key.to_openssh(LineEnding::LF).map_err(io::Error::other)?;
        private.push(text.to_string());
    }

    // Each member derives this key itself, so only its public part is shared.
    let derived = derive(stored);
    let mut public = Vec::new();
    for key in stored.iter().chain(&derived) {
        let without_comment = PublicKey::from(key.public_key().key_data().clone());
        public.push(without_comment.to_openssh().map_err(io::Error::other)?);
    }

    Ok(HostKeys { private, public })
}

/// Returns the keys of a cluster.
pub(crate) fn decode(shared: &HostKeys) -> io::Result<Vec<PrivateKey>> {
    shared
        .private
        .iter()
        .map(|text| PrivateKey::from_openssh(text).map_err(io::Error::other))
        .collect()
}

/// Returns an ECDSA key if the only stored key is ed25519, which many clients in Java cannot use.
///
/// Its secret is a hash of the stored secret. So nodes with the same file have the same two keys,
/// and a new file replaces both. The computation must never change, because clients know the key.
pub(crate) fn derive(stored: &[PrivateKey]) -> Option<PrivateKey> {
    let [only] = stored else { return None };
    let seed = only.key_data().ed25519()?.private.to_bytes();

    // One hash in four billion is too large for the curve.
    let secret = (0..=u8::MAX).find_map(|round| {
        let hash = Sha256::new_with_prefix("quorate host key ecdsa-sha2-nistp256");
        p256::SecretKey::from_slice(&hash.chain_update([round]).chain_update(seed).finalize()).ok()
    })?;

    let public = secret.public_key().into();
    Some(PrivateKey::from(EcdsaKeypair::NistP256 { public, private: secret.into() }))
}
