//! The file with the key and the certificates of this node.

use super::authority::{AuthorityError, Credentials};
use crate::storage::{Disk, DiskError, replace_file};

/// The name of the file in the data directory. Only the owner can read it.
const FILE: &str = "member.pem";
/// The maximum length of the file. The real length is much smaller.
const BYTES_MAX: u64 = 1 << 16;

/// The reason why there are no credentials.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CredentialsError {
    #[error("the file {FILE} in the data directory cannot be used: {0}")]
    Damaged(#[from] AuthorityError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Reads the credentials from the file. Returns `None` if the file does not exist.
///
/// # Errors
/// If the file exists, but cannot be used.
pub(crate) fn read_credentials(disk: &dyn Disk) -> Result<Option<Credentials>, CredentialsError> {
    let size = match disk.size(FILE) {
        Ok(size) => size,
        Err(DiskError::Missing { .. }) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    if size > BYTES_MAX {
        return Err(AuthorityError::File("it is too long").into());
    }
    let length = usize::try_from(size).unwrap_or(usize::MAX);
    Ok(Some(Credentials::from_pem(&disk.read(FILE, 0, length)?)?))
}

/// Writes the file durably. Replaces an existing file.
///
/// # Errors
/// If the disk fails. The old file is then kept.
pub(crate) fn write_credentials(
    disk: &dyn Disk,
    credentials: &Credentials,
) -> Result<(), CredentialsError> {
    Ok(replace_file(disk, FILE, credentials.to_pem().as_bytes())?)
}
