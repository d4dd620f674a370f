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

impl ClientSession {
    /// Returns the text that stands for a cursor of `list` on this member. It needs no escapes in a URL.
    pub(crate) fn sealed_cursor(&self, list: &InstancePath, json: &str) -> Option<String> {
        let place = self.place_of(list);
        let mut bytes = json.as_bytes().to_vec();
        bytes.resize(json.len().next_multiple_of(PADDING_BYTES), b' ');

        // Different texts get different nonces, without any state.
        let signature =
            hmac::sign(&self.service.secret("cursor nonce"), &[&place, &*bytes].concat());
        let nonce: [u8; NONCE_LEN] = *signature.as_ref().first_chunk()?;

        let key = self.cursor_key()?;
        key.seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(place),
            &mut bytes,
        )
        .ok()?;
        Some(URL_SAFE_NO_PAD.encode([nonce.as_slice(), &bytes].concat()))
    }

    /// Returns the cursor in such a text, unless another member has made it, or it is for another list.
    pub(crate) fn opened_cursor(&self, list: &InstancePath, text: &str) -> Option<String> {
        let mut bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;

        let nonce = Nonce::assume_unique_for_key(*nonce);
        let json = self.cursor_key()?.open_in_place(nonce, Aad::from(self.place_of(list)), sealed);
        Some(str::from_utf8(json.ok()?).ok()?.trim_end().to_owned())
    }

    fn place_of(&self, list: &InstancePath) -> Vec<u8> {
        let path = path_text::print(self.schema(), list);
        format!("{}\0{path}\0", self.service.cluster().node_name).into_bytes()
    }

    fn cursor_key(&self) -> Option<LessSafeKey> {
        let key = hmac::sign(&self.service.secret("cursor key"), &[]);
        UnboundKey::new(&CHACHA20_POLY1305, key.as_ref()).ok().map(LessSafeKey::new)
    }
}
