//! The file with the key and the certificates of this node.

use super::authority::{AuthorityError, Credentials, KeyOrCertificate, MemberKey, MemberName};
use super::tls::Tls;
use crate::runtime::tasks::spawn_blocking;
use quorate_cluster::replication::state::Authority;
use quorate_cluster::storage::{Disk, DiskError, read_file, replace_file};
use std::sync::Arc;
use tokio::sync::watch;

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
    Ok(Some(Credentials::from_pem(&read_file(disk, FILE, length)?)?))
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

/// Returns the TLS settings, or `None` on failure. A bare key gets a certificate once there is an authority.
pub(in crate::peer) async fn ensure_certificate(
    own_key: KeyOrCertificate,
    own_name: MemberName,
    mut authority: watch::Receiver<Option<Authority>>,
    disk: Arc<dyn Disk>,
) -> Option<Tls> {
    let credentials = match own_key {
        KeyOrCertificate::Certified(credentials) => Ok(credentials),
        KeyOrCertificate::Key(key) => {
            let authority = authority.wait_for(Option::is_some).await;
            // An error means that the agent has ended.
            let authority = authority.ok().and_then(|authority| authority.clone())?;
            certify(*key, authority, own_name, disk).await
        }
    };
    let tls = credentials.and_then(|credentials| Ok(Tls::new(&credentials, &own_name)?));
    tls.inspect_err(|error| {
        tracing::error!(
            %error,
            "no valid certificate for this node, it cannot connect to other members"
        );
    })
    .ok()
}

/// Creates a certificate for this node, and writes it to its file.
async fn certify(
    key: MemberKey,
    authority: Authority,
    own_name: MemberName,
    disk: Arc<dyn Disk>,
) -> anyhow::Result<Credentials> {
    let made = spawn_blocking(move || {
        let credentials = key.certified_by(&authority, &own_name)?;
        write_credentials(&*disk, &credentials)?;
        Ok(credentials)
    });
    made.await?
}
