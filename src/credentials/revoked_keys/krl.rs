//! Parses a key revocation list (KRL) of OpenSSH, which `ssh-keygen -k` writes.

use super::list::{AuthorityRevocations, KeyRevocations};
use ring::digest::{SHA1_OUTPUT_LEN, SHA256_OUTPUT_LEN};
use russh::keys::PublicKey;

/// The first bytes of a KRL.
pub(super) const MAGIC: &[u8] = b"SSHKRL\n\0";
const FORMAT_VERSION: u32 = 1;

// The types of sections.
const CERTIFICATES: u8 = 1;
const KEYS: u8 = 2;
const SHA1_HASHES: u8 = 3;
const SIGNATURE: u8 = 4;
const SHA256_HASHES: u8 = 5;
const EXTENSION: u8 = 255;

// The types of sections inside `CERTIFICATES`.
const SERIAL_LIST: u8 = 0x20;
const SERIAL_RANGE: u8 = 0x21;
const SERIAL_BITMAP: u8 = 0x22;
const KEY_IDS: u8 = 0x23;
const CERTIFICATE_EXTENSION: u8 = 0x39;

/// The reason why a KRL is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KrlError {
    #[error("it is truncated")]
    Truncated,
    #[error("its format has an unknown version")]
    UnknownVersion,
    #[error("a section has an unknown type")]
    UnknownSection,
    #[error("a section is longer than its content")]
    LongSection,
    #[error("a hash has the wrong length")]
    HashLength,
    #[error("an authority is not a public key")]
    InvalidAuthority,
    #[error("a range ends before it begins")]
    ReversedRange,
    #[error("a serial is too large")]
    LargeSerial,
    #[error("it revokes the serial 0")]
    ZeroSerial,
    #[error("critical extensions are not supported")]
    CriticalExtension,
}

type KrlResult<T> = Result<T, KrlError>;

/// The unread bytes of a list or section, with the data types of RFC 4251, 5.
struct KrlReader<'a> {
    rest: &'a [u8],
}

/// Parses the bytes after `MAGIC`.
pub(super) fn parse(bytes: &[u8]) -> KrlResult<KeyRevocations> {
    let mut reader = KrlReader { rest: bytes };
    if u32::from_be_bytes(reader.array()?) != FORMAT_VERSION {
        return Err(KrlError::UnknownVersion);
    }

    let _version_date_and_flags: [u8; 24] = reader.array()?;
    let _reserved = reader.string()?;
    let _comment = reader.string()?;

    let mut list = KeyRevocations::default();
    while let Some((kind, mut section)) = reader.section()? {
        match kind {
            CERTIFICATES => read_certificates(&mut section, &mut list)?,
            KEYS => {
                while section.has_more() {
                    list.add_key(section.string()?);
                }
            }
            SHA1_HASHES => read_hashes(&mut section, SHA1_OUTPUT_LEN, &mut list)?,
            SHA256_HASHES => read_hashes(&mut section, SHA256_OUTPUT_LEN, &mut list)?,
            SIGNATURE => {
                // The section has the signer, and the signature follows. The file is trusted
                // without them.
                reader.string()?;
                continue;
            }
            EXTENSION => skip_extension(&mut section)?,
            _ => return Err(KrlError::UnknownSection),
        }
        section.finish()?;
    }

    Ok(list)
}

fn read_hashes(
    section: &mut KrlReader<'_>,
    len: usize,
    list: &mut KeyRevocations,
) -> KrlResult<()> {
    while section.has_more() {
        let hash = section.string()?;
        if hash.len() != len {
            return Err(KrlError::HashLength);
        }
        list.hashes.insert(hash.to_vec());
    }
    Ok(())
}

fn read_certificates(reader: &mut KrlReader<'_>, list: &mut KeyRevocations) -> KrlResult<()> {
    let authority = match reader.string()? {
        [] => Vec::new(),
        blob => {
            let canonical = PublicKey::from_bytes(blob).and_then(|key| key.to_bytes());
            canonical.or(Err(KrlError::InvalidAuthority))?
        }
    };
    let _reserved = reader.string()?;

    let revoked = list.certificates.entry(authority).or_default();
    while let Some((kind, mut section)) = reader.section()? {
        match kind {
            SERIAL_LIST => {
                while section.has_more() {
                    revoked.add_serial(serial(section.number()?)?);
                }
            }
            SERIAL_RANGE => {
                let first = serial(section.number()?)?;
                let last = section.number()?;
                if last < first {
                    return Err(KrlError::ReversedRange);
                }
                revoked.add_range(first, last);
            }
            SERIAL_BITMAP => read_bitmap(&mut section, revoked)?,
            KEY_IDS => {
                while section.has_more() {
                    revoked.ids.insert(section.string()?.to_vec());
                }
            }
            CERTIFICATE_EXTENSION => skip_extension(&mut section)?,
            _ => return Err(KrlError::UnknownSection),
        }
        section.finish()?;
    }
    Ok(())
}

fn read_bitmap(section: &mut KrlReader<'_>, revoked: &mut AuthorityRevocations) -> KrlResult<()> {
    let first = section.number()?;
    // The bitmap is one big-endian number, whose lowest bit stands for the first serial.
    for (index, byte) in (0_u64..).zip(section.string()?.iter().rev()) {
        for bit in (0..8_u64).filter(|bit| byte & (1_u8 << bit) != 0) {
            let number = first.checked_add(index * 8 + bit).ok_or(KrlError::LargeSerial)?;
            revoked.add_serial(serial(number)?);
        }
    }
    Ok(())
}

fn skip_extension(section: &mut KrlReader<'_>) -> KrlResult<()> {
    let _name = section.string()?;
    let [critical] = section.array()?;
    let _content = section.string()?;
    if critical == 0 { Ok(()) } else { Err(KrlError::CriticalExtension) }
}

/// Rejects 0, which means that a certificate has no serial.
fn serial(number: u64) -> KrlResult<u64> {
    if number == 0 { Err(KrlError::ZeroSerial) } else { Ok(number) }
}

impl<'a> KrlReader<'a> {
    fn has_more(&self) -> bool {
        !self.rest.is_empty()
    }

    fn array<const LEN: usize>(&mut self) -> KrlResult<[u8; LEN]> {
        let (array, rest) = self.rest.split_first_chunk().ok_or(KrlError::Truncated)?;
        self.rest = rest;
        Ok(*array)
    }

    fn number(&mut self) -> KrlResult<u64> {
        self.array().map(u64::from_be_bytes)
    }

    fn string(&mut self) -> KrlResult<&'a [u8]> {
        let len = usize::try_from(u32::from_be_bytes(self.array()?)).unwrap_or(usize::MAX);
        self.rest.split_off(..len).ok_or(KrlError::Truncated)
    }

    /// Returns the type and the content of the next section, if there is one.
    fn section(&mut self) -> KrlResult<Option<(u8, Self)>> {
        let Some(kind) = self.rest.split_off_first() else { return Ok(None) };
        Ok(Some((*kind, Self { rest: self.string()? })))
    }

    fn finish(self) -> KrlResult<()> {
        if self.has_more() { Err(KrlError::LongSection) } else { Ok(()) }
    }
}
