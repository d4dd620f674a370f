//! The identity of a member, with the number of its starts.
//!
//! ```text
//! two slots of 4096 bytes, written in turn:
//! magic 8 bytes, format u32, crc32 of the 12 bytes before   the same in all versions of the format
//! length u32, crc32 u32, number of the write u64 and identity (postcard)
//! ```
//!
//! Each start writes the identity. The file is not replaced, because that would need space, and the
//! disk may be full.

use super::disk::{Disk, DiskError};
use super::encryption::cipher::{Cipher, RecordLocation};
use super::recovery::{begin_log, has_data, remove_unfinished};
use super::reserve::Reserve;
use super::{take, take_u32, temporary, usize_of};
use quorate_model::base::advice::DAMAGED;
use quorate_model::base::ids::{Boot, ClusterId, Incarnation, Lineage};
use serde::{Deserialize, Serialize};

/// The name of the file in the data directory.
pub const FILE: &str = "identity";
const MAGIC: [u8; 8] = *b"QUORATE\n";
/// The version of the format of the whole data directory. `daemon::migration` converts format 2.
const FORMAT: u32 = 5;
/// The same format with encrypted records.
const ENCRYPTED_FORMAT: u32 = 6;
const SLOT_BYTES: u64 = 4096;

/// The identity of a member (PROTOCOL, IDS).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MemberIdentity {
    /// The cluster that it belongs to.
    pub cluster: ClusterId,
    /// The history that its data belongs to. It is drawn when a cluster is founded.
    pub lineage: Lineage,
    /// Its Raft id.
    pub incarnation: Incarnation,
    /// The current boot of the member.
    pub boot: Boot,
    /// The secret seed that determines the shape of the data trees.
    pub tree_seed: [u8; 16],
}

/// The reason why the identity could not be read or written. The file on the disk is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A later version of the program wrote it.
    #[error(
        "the data directory has format {found}, but this program only supports formats up to \
         {ENCRYPTED_FORMAT}: start the version that wrote it, or a later one"
    )]
    Newer {
        /// The format of the data directory.
        found: u32,
    },
    /// An earlier version of the program wrote it.
    #[error(
        "the data directory has format {found}, but this program only reads formats 2 and {FORMAT}: \
         export the configuration with the version that wrote it, and start with an empty data \
         directory"
    )]
    Older {
        /// The format of the data directory.
        found: u32,
    },
    /// Its checksum is valid, but no key opens it.
    #[error("the file identity is encrypted: name its key as key-file in [storage]")]
    Encrypted,
    /// The file is damaged.
    #[error(
        "the file identity is damaged: {what}. This node must not start from this data. {DAMAGED}"
    )]
    Corrupt {
        /// The kind of damage.
        what: &'static str,
    },
    /// The file is missing, but the directory contains a log or a snapshot.
    #[error(
        "the file identity is missing in the data directory. This node must not start without it. \
         {DAMAGED}"
    )]
    Missing,
    /// The directory has an identity already, so it belongs to a member.
    #[error("the data directory already belongs to member {0}")]
    Exists(Incarnation),
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl MemberIdentity {
    /// Reads the identity. Returns `None` if the directory belongs to no member yet.
    pub fn read(disk: &dyn Disk) -> Result<Option<MemberIdentity>, IdentityError> {
        match read_newest(disk)? {
            None if has_data(disk)? => Err(IdentityError::Missing),
            newest => Ok(newest.map(|slot| slot.identity)),
        }
    }

    /// Creates an empty log, then writes the identity of a new member. Fails if the directory
    /// already has an identity.
    pub fn create(&self, disk: &dyn Disk) -> Result<(), IdentityError> {
        match MemberIdentity::read(disk)? {
            Some(existing) => Err(IdentityError::Exists(existing.incarnation)),
            None => {
                begin_log(disk)?;
                self.write(disk)
            }
        }
    }

    /// Begins a new boot of the member and makes it durable. Call this before the member does
    /// anything else.
    ///
    /// The boot counter rises by one. The caller draws the random `nonce`. Returns `None` if there
    /// is no identity. On some file systems, even this write needs space: if the disk is full,
    /// unfinished files and the reserve are deleted for it.
    pub fn start(disk: &dyn Disk, nonce: u64) -> Result<Option<MemberIdentity>, IdentityError> {
        let Some(mut identity) = MemberIdentity::read(disk)? else { return Ok(None) };
        identity.boot = Boot { counter: identity.boot.counter.saturating_add(1), nonce };
        match identity.write(disk) {
            Err(IdentityError::Disk(DiskError::NoSpace { .. })) => {
                remove_unfinished(disk)?;
                Reserve::release(disk)?;
                identity.write(disk)?;
            }
            written => written?,
        }
        Ok(Some(identity))
    }

    /// Replaces the identity durably, for example with a new lineage or a new incarnation.
    pub fn write(&self, disk: &dyn Disk) -> Result<(), IdentityError> {
        if let Some(IdentitySlot { number, offset, .. }) = read_newest(disk)? {
            // The newest slot stays, so that a torn write does not damage it.
            let other = SLOT_BYTES.saturating_sub(offset);
            disk.write(FILE, other, &self.encode(disk.cipher(), number.saturating_add(1))?)?;
            return Ok(disk.sync(FILE)?);
        }
        self.write_new_file(disk)
    }

    /// Replaces the log of an older format with an empty one, and then the identity. A snapshot in the
    /// current format must contain all data.
    pub fn replace_older_format(&self, disk: &dyn Disk) -> Result<(), IdentityError> {
        begin_log(disk)?;
        self.write_new_file(disk)
    }

    pub(super) fn write_new_file(&self, disk: &dyn Disk) -> Result<(), IdentityError> {
        let file = temporary(FILE);
        disk.create(&file, 2 * SLOT_BYTES)?;
        disk.write(&file, 0, &self.encode(disk.cipher(), 1)?)?;
        disk.sync(&file)?;
        disk.rename(&file, FILE)?;
        disk.sync_directory()?;
        Ok(())
    }

    fn encode(&self, cipher: &Cipher, number: u64) -> Result<Vec<u8>, DiskError> {
        // Postcard only fails for sequences of unknown length, and there are none here.
        let body = postcard::to_vec(&(number, self)).unwrap_or_default();
        let body = cipher
            .to_stored(RecordLocation::Identity, &body)
            .map_err(DiskError::for_encryption(FILE))?;
        let format = if cipher.key.is_some() { ENCRYPTED_FORMAT } else { FORMAT };
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&format.to_le_bytes());
        let crc = crc32fast::hash(&bytes);
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes.extend_from_slice(&u32::try_from(body.len()).unwrap_or(u32::MAX).to_le_bytes());
        bytes.extend_from_slice(&crc32fast::hash(&body).to_le_bytes());
        bytes.extend_from_slice(&body);
        Ok(bytes)
    }
}

/// One of the two slots of the file, with its identity. The newest slot has the highest number.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct IdentitySlot {
    /// The number of the write.
    number: u64,
    offset: u64,
    identity: MemberIdentity,
}

/// Returns the slot with the newest identity, or `None` if there is no file.
fn read_newest(disk: &dyn Disk) -> Result<Option<IdentitySlot>, IdentityError> {
    let size = match disk.size(FILE) {
        Ok(size) => size,
        Err(DiskError::Missing { .. }) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let (mut newest, mut unreadable) = (None, None);
    for offset in [0, SLOT_BYTES] {
        let length = size.saturating_sub(offset).min(SLOT_BYTES);
        match decode(disk.cipher(), &disk.read(FILE, offset.min(size), usize_of(length))?) {
            Ok((number, identity)) => {
                newest = newest.max(Some(IdentitySlot { number, offset, identity }))
            }
            // A later version has used this directory, so the other slot is out of date.
            Err(error @ IdentityError::Newer { .. }) => return Err(error),
            Err(IdentityError::Encrypted) => return Err(IdentityError::Encrypted),
            Err(error) => unreadable = unreadable.or(Some(error)),
        }
    }
    match (newest, unreadable) {
        (None, Some(error)) => Err(error),
        (newest, _) => Ok(newest),
    }
}

/// Returns the number of the write and the identity in a slot.
fn decode(cipher: &Cipher, bytes: &[u8]) -> Result<(u64, MemberIdentity), IdentityError> {
    let corrupt = |what| IdentityError::Corrupt { what };
    let mut input = bytes;
    let magic = take::<8>(&mut input).filter(|magic| *magic == MAGIC);
    let format = take_u32(&mut input).filter(|_| magic.is_some());
    let crc = take_u32(&mut input);
    let head = bytes.get(..12).map(crc32fast::hash);
    let Some(format) = format.filter(|_| crc.is_some() && crc == head) else {
        return Err(corrupt("the checksum of its header does not match"));
    };
    if format > ENCRYPTED_FORMAT {
        return Err(IdentityError::Newer { found: format });
    }
    if format < FORMAT {
        return Err(IdentityError::Older { found: format });
    }
    let length = take_u32(&mut input).map(|length| usize_of(u64::from(length)));
    let crc = take_u32(&mut input);
    let body = length.and_then(|length| input.get(..length)).unwrap_or_default();
    if body.is_empty() || crc != Some(crc32fast::hash(body)) {
        return Err(corrupt("its checksum does not match"));
    }
    let body = match format {
        ENCRYPTED_FORMAT => {
            cipher.decrypt(RecordLocation::Identity, body).ok_or(IdentityError::Encrypted)?
        }
        _ => body.to_vec(),
    };
    postcard::from_bytes(&body).or(Err(corrupt("its content cannot be decoded")))
}
