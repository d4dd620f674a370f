//! Checks the key of a data directory, and converts the directory to another key, or to none.
//!
//! The file `encryption` has a line for each form that records may have: the fingerprint of a key,
//! or `none`. A directory without the file is not encrypted. A conversion adds the new form,
//! replaces one file after the other, and then removes the other forms. So the directory can be read
//! after a crash at any point, and the next conversion may have any target.

pub(super) mod cipher;
pub(super) mod secret_files;
#[cfg(test)]
pub(super) mod tests;

use self::cipher::{Cipher, RecordLocation, StorageKey};
use self::secret_files::{is_encrypted, is_secret, read_file, stored_file};
use super::disk::{Disk, DiskError, replace_stored};
use super::events::{self, rewrite_events};
use super::identity::{IdentityError, MemberIdentity};
use super::log::record::{FoundRecord, HEADER_BYTES, RecordId, find, seal};
use super::log::segment::{SEGMENT_HEADER_BYTES, segment_file, segment_number};
use super::log::{LogOptions, SPARE};
use super::recovery::{NOT_AUTHENTIC, RecoveryError, corrupt, read_segment, recover};
use super::reserve::Reserve;
use super::snapshot::{SnapshotFileError, SnapshotReader, SnapshotWriter, snapshot_index};
use super::{u64_of, usize_of};
use quorate_model::base::ids::LogIndex;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The name of the file in the data directory.
pub const FILE: &str = "encryption";
/// The file has at most three short lines.
const FILE_BYTES_MAX: u64 = 256;
const CLEAR: &str = "none";
/// The space that a conversion needs for the small files.
const MARGIN_BYTES: u64 = 64 << 10;

/// The reason why a directory cannot be read or converted. No data are lost.
#[derive(Debug, thiserror::Error)]
pub enum EncryptionError {
    #[error(
        "the data are encrypted, and there is no key: set key-file in [storage], or use --key-file. Nothing was changed"
    )]
    NoKey,
    #[error(
        "the data are encrypted with another key: name the right one as key-file in [storage], or as \
         previous-key-file to change the key. Nothing was changed"
    )]
    WrongKey,
    #[error(
        "a change of the key was interrupted, so the data need both keys: set key-file and \
         previous-key-file in [storage]. Nothing was changed"
    )]
    BothKeys,
    #[error("the data have an earlier format: start once without key-file. Nothing was changed")]
    EarlierFormat,
    #[error(
        "disk full: the conversion needs {0} more bytes. Free them, or start with the earlier \
         settings. Nothing was changed"
    )]
    NoSpace(u64),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Log(#[from] RecoveryError),
    #[error("{0}. No data are lost, and the next start tries again")]
    Disk(#[from] DiskError),
}

impl Cipher {
    /// Returns the cipher for this directory. Fails if it lacks a key that the records need.
    pub fn for_directory(&self, disk: &dyn Disk) -> Result<Cipher, EncryptionError> {
        let mut needed = read_forms(disk)?;
        let mut cipher = self.clone();
        cipher.accepts_plaintext = needed.remove(CLEAR) || self.key.is_none();

        let known: BTreeSet<String> = self.keys().map(StorageKey::fingerprint).collect();
        match needed.len() {
            _ if needed.is_subset(&known) => Ok(cipher),
            1 if known.is_empty() => Err(EncryptionError::NoKey),
            1 => Err(EncryptionError::WrongKey),
            _ => Err(EncryptionError::BothKeys),
        }
    }
}

/// Gives all files the form in which the cipher of the disk writes. `private_keys` names further files
/// that are secret. Returns whether the data of a node had another form.
pub fn apply_key(disk: &Arc<dyn Disk>, private_keys: &[String]) -> Result<bool, EncryptionError> {
    let key = disk.cipher().key.as_ref();
    let target = key.map_or_else(|| CLEAR.to_owned(), StorageKey::fingerprint);
    let has_secrets = |file: &String| is_secret(file) || private_keys.contains(file);

    let mut forms = read_forms(&**disk)?;
    if forms.len() == 1 && forms.contains(&target) {
        // An operator may have added a file.
        for file in disk.list()? {
            if key.is_some() && has_secrets(&file) && !is_encrypted(&**disk, &file) {
                Reserve::release_if_needed(&**disk, || rewrite_file(&**disk, &file))?;
            }
        }
        return Ok(false);
    }

    let identity = match MemberIdentity::read(&**disk) {
        Err(IdentityError::Older { .. }) => return Err(EncryptionError::EarlierFormat),
        identity => identity?,
    };
    if forms.len() == 1 {
        check_free_space(&**disk, has_secrets)?;
    }
    // This refuses a damaged log, and removes unfinished files and records with their old form.
    recover(Arc::clone(disk), LogOptions::default())?;
    Reserve::release(&**disk)?;
    forms.insert(target.clone());
    write_forms(&**disk, &forms)?;

    // Earlier programs refuse an encrypted identity. So it is encrypted first, and decrypted last.
    let rewrite_identity = || identity.map_or(Ok(()), |identity| identity.write_new_file(&**disk));
    if key.is_some() {
        rewrite_identity()?;
        rewrite_data(disk, has_secrets)?;
        write_forms(&**disk, &BTreeSet::from([target]))?;
    } else {
        rewrite_data(disk, has_secrets)?;
        rewrite_identity()?;
        disk.remove(FILE)?;
        disk.sync_directory()?;
    }
    Ok(identity.is_some())
}

fn read_forms(disk: &dyn Disk) -> Result<BTreeSet<String>, DiskError> {
    let size = match disk.size(FILE) {
        Err(DiskError::Missing { .. }) => return Ok(BTreeSet::from([CLEAR.to_owned()])),
        size => size?.min(FILE_BYTES_MAX),
    };
    let text = disk.read(FILE, 0, usize_of(size))?;
    Ok(String::from_utf8_lossy(&text).split_whitespace().map(str::to_owned).collect())
}

fn write_forms(disk: &dyn Disk, forms: &BTreeSet<String>) -> Result<(), DiskError> {
    let text: String = forms.iter().flat_map(|form| [form.as_str(), "\n"]).collect();
    replace_stored(disk, FILE, text.as_bytes())
}

/// Fails if the disk is too full, while the node can still start as before.
fn check_free_space(
    disk: &dyn Disk,
    has_secrets: impl Fn(&String) -> bool,
) -> Result<(), EncryptionError> {
    let mut largest = 0;
    let mut growth = MARGIN_BYTES;
    for file in disk.list()? {
        let has_short_records = segment_number(&file).is_some() || file.starts_with(events::PREFIX);
        if has_short_records {
            // An estimate for the salts and tags.
            growth += disk.size(&file)? / 4;
        }
        if has_short_records || snapshot_index(&file).is_some() || has_secrets(&file) {
            largest = disk.size(&file)?.max(largest);
        }
    }

    let released = Reserve::allocated_bytes(disk)? + disk.size(SPARE).unwrap_or(0);
    match (largest + growth).saturating_sub(disk.free_bytes()?.saturating_add(released)) {
        0 => Ok(()),
        missing => Err(EncryptionError::NoSpace(missing)),
    }
}

fn rewrite_data(
    disk: &Arc<dyn Disk>,
    has_secrets: impl Fn(&String) -> bool,
) -> Result<(), EncryptionError> {
    for file in disk.list()? {
        if let Some(number) = segment_number(&file) {
            rewrite_segment(&**disk, number)?;
        } else if let Some(index) = snapshot_index(&file) {
            match rewrite_snapshot(disk, index) {
                Ok(()) => {}
                Err(SnapshotFileError::Disk(error)) => return Err(error.into()),
                Err(SnapshotFileError::Corrupt { offset, what, .. }) => {
                    // A damaged snapshot must not stay in its old form, if the node can do without it.
                    let used = super::verify(&**disk)?.raft.base().index;
                    if used == index {
                        return Err(corrupt(&file, usize_of(offset), what).into());
                    }
                    disk.remove(&file)?;
                }
            }
        } else if has_secrets(&file) || is_encrypted(&**disk, &file) {
            rewrite_file(&**disk, &file)?;
        }
    }
    Ok(rewrite_events(&**disk)?)
}

/// Writes a segment again, without the zeros at its end.
fn rewrite_segment(disk: &dyn Disk, number: u64) -> Result<(), EncryptionError> {
    let file = segment_file(number);
    let (head, old) = read_segment(disk, number)?;

    let mut new = head.encode();
    let mut id = RecordId { segment: number, sequence: head.first_sequence };
    let mut at = SEGMENT_HEADER_BYTES;
    while let FoundRecord::Record { payload, next } = find(&old, at, id) {
        let location = RecordLocation::Log { sequence: id.sequence };
        let clear = disk
            .cipher()
            .to_plaintext(location, payload)
            .ok_or_else(|| corrupt(&file, at, NOT_AUTHENTIC))?;
        let stored =
            disk.cipher().to_stored(location, &clear).map_err(DiskError::for_encryption(&file))?;

        let mut record = vec![0; HEADER_BYTES];
        record.extend_from_slice(&stored);
        seal(&mut record, id, u64_of(new.len()));
        new.append(&mut record);
        id.sequence += 1;
        at = next;
    }
    Ok(replace_stored(disk, &file, &new)?)
}

fn rewrite_snapshot(disk: &Arc<dyn Disk>, index: LogIndex) -> Result<(), SnapshotFileError> {
    let mut reader = SnapshotReader::open(Arc::clone(disk), index)?;
    let mut writer = SnapshotWriter::begin(Arc::clone(disk), reader.meta().clone())?;
    while let Some(chunk) = reader.read()? {
        writer.write(&chunk)?;
    }
    writer.finish().map(drop)
}

fn rewrite_file(disk: &dyn Disk, file: &str) -> Result<(), DiskError> {
    match read_file(disk, file, usize_of(disk.size(file)?)) {
        // It may be a copy from another node. If this node needs it, its reader reports the error.
        Err(DiskError::Undecryptable { .. }) => Ok(()),
        content => replace_stored(disk, file, &stored_file(disk, file, &content?)?),
    }
}
