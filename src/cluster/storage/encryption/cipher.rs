//! Authenticated encryption of stored records, with ChaCha20-Poly1305 (RFC 8439).
//!
//! ```text
//! salt      16 random bytes
//! chunks    65536 encrypted bytes and a tag of 16 bytes each; the last chunk is shorter
//! ```
//!
//! Each record has a key of its own: the HMAC-SHA-256 of its salt and its location under the storage
//! key. The nonce is the number of the chunk. So no nonce repeats under one key, even if a copy of a
//! disk writes the same location again.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use std::borrow::Cow;
use std::io::{self, Write};

const SALT_BYTES: usize = 16;
const TAG_BYTES: usize = 16;
pub(in crate::storage) const CIPHER_CHUNK_BYTES: usize = 64 << 10;

/// The keys with which the records of a directory are written and read.
#[derive(Debug, Clone)]
pub struct Cipher {
    /// Without it, records are written in clear text.
    pub(in crate::storage) key: Option<StorageKey>,
    /// This key is only used to read.
    previous: Option<StorageKey>,
    /// True if a record that no key opens is clear text. Otherwise, it is damaged.
    pub(in crate::storage) accepts_plaintext: bool,
}

/// The key from a key file.
#[derive(Debug, Clone)]
pub struct StorageKey {
    secret: hmac::Key,
    salt_source: SaltSource,
}

/// A source of unpredictable bytes.
type SaltSource = fn() -> io::Result<[u8; SALT_BYTES]>;

/// The location of a record. It cannot be decrypted at another one.
#[derive(Debug, Clone, Copy)]
pub(in crate::storage) enum RecordLocation {
    Identity,
    Log {
        sequence: u64,
    },
    Snapshot {
        index: u64,
        chunk: u64,
    },
    Event {
        number: u64,
    },
    /// A whole file. Its name does not count, because operators copy such files.
    File,
}

/// Encrypts one record while it is written. The record is complete after `finish`.
pub(in crate::storage) struct Encryptor<W> {
    pub(in crate::storage) out: W,
    key: LessSafeKey,
    chunks: u64,
    // Invariant: shorter than `CIPHER_CHUNK_BYTES` between calls.
    chunk: Vec<u8>,
}

impl Cipher {
    pub fn new(key: Option<StorageKey>, previous: Option<StorageKey>) -> Self {
        Self { accepts_plaintext: key.is_none(), key, previous }
    }

    pub(in crate::storage) fn keys(&self) -> impl Iterator<Item = &StorageKey> {
        self.key.iter().chain(&self.previous)
    }

    /// Returns the length that a record with `length` bytes has on the disk.
    pub(in crate::storage) fn stored_len(&self, length: usize) -> usize {
        if self.key.is_some() { encrypted_len(length) } else { length }
    }

    /// Returns a record in the form for the disk. Fails if the system has no random numbers.
    pub(in crate::storage) fn to_stored<'a>(
        &self,
        location: RecordLocation,
        clear: &'a [u8],
    ) -> io::Result<Cow<'a, [u8]>> {
        match &self.key {
            Some(key) => key.encrypt(location, clear, Vec::new()).map(Cow::Owned),
            None => Ok(Cow::Borrowed(clear)),
        }
    }

    /// Reverts `stored`. Returns `None` if the record was changed, or needs another key.
    pub(in crate::storage) fn to_plaintext<'a>(
        &self,
        location: RecordLocation,
        stored: Cow<'a, [u8]>,
    ) -> Option<Cow<'a, [u8]>> {
        match self.decrypt(location, &stored) {
            Some(clear) => Some(Cow::Owned(clear)),
            None => self.accepts_plaintext.then_some(stored),
        }
    }

    /// Decrypts a record that is known to be encrypted. Returns `None` if no key opens it.
    pub(in crate::storage) fn decrypt(
        &self,
        location: RecordLocation,
        stored: &[u8],
    ) -> Option<Vec<u8>> {
        self.keys().find_map(|key| key.decrypt(location, stored))
    }
}

impl Default for Cipher {
    fn default() -> Self {
        Self::new(None, None)
    }
}

impl StorageKey {
    /// Derives the key from a random secret (RFC 5869, 2.2).
    pub fn new(secret: &[u8], draw_salt: SaltSource) -> Self {
        let purpose = hmac::Key::new(hmac::HMAC_SHA256, b"quorate storage key");
        let secret = hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&purpose, secret).as_ref());
        Self { secret, salt_source: draw_salt }
    }

    /// Returns a name for the key that need not be kept secret.
    pub(in crate::storage) fn fingerprint(&self) -> String {
        let digest = hmac::sign(&self.secret, b"fingerprint");
        format!("{:016x}", crate::storage::take_u64(&mut digest.as_ref()).unwrap_or_default())
    }

    /// Begins a record in `out`.
    pub(in crate::storage) fn encryptor<W: Write>(
        &self,
        location: RecordLocation,
        mut out: W,
    ) -> io::Result<Encryptor<W>> {
        let salt = (self.salt_source)()?;
        let key = self.record_key(location, &salt).ok_or_else(cannot_encrypt)?;
        out.write_all(&salt)?;
        Ok(Encryptor { out, key, chunks: 0, chunk: Vec::new() })
    }

    /// Returns `out` with an encrypted record after its content.
    pub(in crate::storage) fn encrypt(
        &self,
        location: RecordLocation,
        clear: &[u8],
        mut out: Vec<u8>,
    ) -> io::Result<Vec<u8>> {
        out.reserve(encrypted_len(clear.len()));
        let mut encryptor = self.encryptor(location, out)?;
        encryptor.write_all(clear)?;
        encryptor.finish()
    }

    fn decrypt(&self, location: RecordLocation, stored: &[u8]) -> Option<Vec<u8>> {
        let (salt, chunks) = stored.split_first_chunk::<SALT_BYTES>()?;
        let key = self.record_key(location, salt)?;

        let mut clear = Vec::with_capacity(chunks.len());
        for (chunk, number) in chunks.chunks(CIPHER_CHUNK_BYTES + TAG_BYTES).zip(0..) {
            let start = clear.len();
            clear.extend_from_slice(chunk);
            let length =
                key.open_in_place(nonce(number), Aad::empty(), clear.get_mut(start..)?).ok()?.len();
            clear.truncate(start + length);
            if length < CIPHER_CHUNK_BYTES {
                return Some(clear);
            }
        }
        // The short chunk at the end is missing.
        None
    }

    fn record_key(&self, location: RecordLocation, salt: &[u8; SALT_BYTES]) -> Option<LessSafeKey> {
        let numbers: [u64; 3] = match location {
            RecordLocation::Identity => [1, 0, 0],
            RecordLocation::Log { sequence } => [2, sequence, 0],
            RecordLocation::Snapshot { index, chunk } => [3, index, chunk],
            RecordLocation::Event { number } => [4, number, 0],
            RecordLocation::File => [5, 0, 0],
        };
        let mut context = hmac::Context::with_key(&self.secret);
        context.update(salt);
        context.update(numbers.map(u64::to_le_bytes).as_flattened());
        UnboundKey::new(&CHACHA20_POLY1305, context.sign().as_ref()).ok().map(LessSafeKey::new)
    }
}

impl<W: Write> Encryptor<W> {
    /// Writes the last chunk, which may be empty.
    pub(in crate::storage) fn finish(mut self) -> io::Result<W> {
        self.write_chunk()?;
        Ok(self.out)
    }

    fn write_chunk(&mut self) -> io::Result<()> {
        let tag =
            self.key.seal_in_place_separate_tag(nonce(self.chunks), Aad::empty(), &mut self.chunk);
        let Ok(tag) = tag else { return Err(cannot_encrypt()) };
        self.chunks += 1;

        self.out.write_all(&self.chunk)?;
        self.chunk.clear();
        self.out.write_all(tag.as_ref())
    }
}

impl<W: Write> Write for Encryptor<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.get(..CIPHER_CHUNK_BYTES - self.chunk.len()).unwrap_or(bytes);
        self.chunk.extend_from_slice(taken);
        if self.chunk.len() == CIPHER_CHUNK_BYTES {
            self.write_chunk()?;
        }
        Ok(taken.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Returns the length of an encrypted record with `length` bytes of clear text.
pub(in crate::storage) fn encrypted_len(length: usize) -> usize {
    length.saturating_add(SALT_BYTES + (length / CIPHER_CHUNK_BYTES + 1) * TAG_BYTES)
}

fn nonce(chunk: u64) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    if let Some(number) = nonce.first_chunk_mut::<8>() {
        *number = chunk.to_le_bytes();
    }
    Nonce::assume_unique_for_key(nonce)
}

fn cannot_encrypt() -> io::Error {
    io::Error::other("the cipher has refused its input")
}
