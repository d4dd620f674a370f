//! Seals the cursors of ordered providers for the links of RESTCONF.
//!
//! A cursor can name or count entries that the user may not read. And a provider relies on getting
//! back only what it has written.

use crate::service::ClientSession;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::path_text;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

/// The length of a sealed cursor says no more about the cursor than this.
const PADDING_BYTES: usize = 64;

/// The keys for the cursors of one list on this member.
pub(crate) struct CursorSeal {
    associated_data: Vec<u8>,
    nonce_key: hmac::Key,
    key: LessSafeKey,
}

impl CursorSeal {
    pub(crate) fn for_list(session: &ClientSession, list: &InstancePath) -> Option<Self> {
        let service = &session.service;
        let path = path_text::print(session.schema(), list);
        let associated_data = format!("{}\0{path}\0", service.cluster().node_name).into_bytes();

        let bytes = hmac::sign(&service.secret("cursor key"), &[]);
        let key = LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, bytes.as_ref()).ok()?);
        Some(Self { associated_data, nonce_key: service.secret("cursor nonce"), key })
    }

    /// Returns the text that stands for a cursor. It needs no escapes in a URL.
    pub(crate) fn sealed(&self, json: &str) -> Option<String> {
        let mut bytes = json.as_bytes().to_vec();
        bytes.resize(json.len().next_multiple_of(PADDING_BYTES), b' ');

        // Different texts get different nonces, without any state.
        let signature = hmac::sign(&self.nonce_key, &[&self.associated_data, &*bytes].concat());
        let nonce: [u8; NONCE_LEN] = *signature.as_ref().first_chunk()?;

        let unique = Nonce::assume_unique_for_key(nonce);
        self.key
            .seal_in_place_append_tag(unique, Aad::from(&self.associated_data), &mut bytes)
            .ok()?;
        Some(URL_SAFE_NO_PAD.encode([nonce.as_slice(), &bytes].concat()))
    }

    /// Returns the cursor in such a text, unless another member has made it, or it is for another list.
    pub(crate) fn opened(&self, text: &str) -> Option<String> {
        let mut bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;

        let nonce = Nonce::assume_unique_for_key(*nonce);
        let json = self.key.open_in_place(nonce, Aad::from(&self.associated_data), sealed);
        Some(str::from_utf8(json.ok()?).ok()?.trim_end().to_owned())
    }
}
