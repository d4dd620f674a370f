//! The host keys, by which clients identify this node. Each of them has a different type.

use super::host_algorithms;
use crate::credentials::certificates::host_key;
use crate::limits::SSH_RSA_BITS_MIN;
use crate::runtime::disk::storage_keys::StorageKeys;
use crate::runtime::files::operator_file;
use crate::service::auth::host_keys::new_key;
use russh::keys::ssh_key::LineEnding;
use russh::keys::ssh_key::public::RsaPublicKey;
use russh::keys::{Algorithm, HashAlg, PrivateKey, decode_secret_key};
use std::fs::{DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The file mode of a new host key.
const MODE: u32 = 0o600;

/// The reason why there is no host key. Nothing was changed, except that a directory or the first
/// key may have been created.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HostKeyError {
    #[error("cannot read the host key {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error(
        "the host key {} can be read by others (mode {mode:04o}): run `chmod 600` on it",
        path.display()
    )]
    TooOpen { path: PathBuf, mode: u32 },
    #[error(
        "the host key {} is encrypted, and the agent cannot ask for the passphrase: use a key \
         without one",
        path.display()
    )]
    Encrypted { path: PathBuf },
    #[error("{}: line {line}: not a private key in the format of OpenSSH or in PEM: {reason}", path.display())]
    NotAKey { path: PathBuf, line: usize, reason: String },
    #[error(
        "the host key {} has the type {kind}, but must be ed25519, ecdsa or rsa: create one with \
         `ssh-keygen -t`",
        path.display()
    )]
    Kind { path: PathBuf, kind: String },
    #[error(
        "the host key {} has {bits} bits, but an RSA key needs at least {SSH_RSA_BITS_MIN}: \
         create one with `ssh-keygen -t rsa -b 3072`",
        path.display()
    )]
    TooShort { path: PathBuf, bits: u32 },
    #[error("the host key {} cannot sign: {reason}", path.display())]
    Unusable { path: PathBuf, reason: String },
    #[error(
        "the host keys {} and {} are both {kind}, and clients would only see the first: remove \
         one of them",
        first.display(),
        second.display()
    )]
    Twice { first: PathBuf, second: PathBuf, kind: String },
    #[error("cannot write the new host key {}: {source}", path.display())]
    Unwritable { path: PathBuf, source: io::Error },
}

/// Returns the host keys in these files, each of a different type. If the first file does not
/// exist, creates it with an ed25519 key.
///
/// # Errors
/// If a file cannot be used, if a file other than the first one is missing, or if the first one
/// cannot be created.
pub(crate) fn load_all(
    paths: &[PathBuf],
    storage: &StorageKeys,
) -> Result<Vec<PrivateKey>, HostKeyError> {
    let mut keys: Vec<PrivateKey> = Vec::new();
    for path in paths {
        let key = if keys.is_empty() {
            load_or_make(path, storage)?
        } else {
            let unreadable = |source| HostKeyError::Unreadable { path: path.clone(), source };
            load(path, File::open(path).map_err(unreadable)?, storage)?
        };
        let kind = key.algorithm();
        let same = keys.iter().zip(paths).find(|(other, _)| other.algorithm() == kind);
        if let Some((_, first)) = same {
            let (first, second) = (first.clone(), path.clone());
            return Err(HostKeyError::Twice { first, second, kind: kind.to_string() });
        }
        keys.push(key);
    }
    Ok(keys)
}

/// Returns the host key at `path`. If there is none, creates an ed25519 key with mode 0600.
fn load_or_make(path: &Path, storage: &StorageKeys) -> Result<PrivateKey, HostKeyError> {
    match File::open(path) {
        Ok(file) => load(path, file, storage),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let key = make(path, storage)
                .map_err(|source| HostKeyError::Unwritable { path: path.to_owned(), source })?;
            let fingerprint = key.fingerprint(HashAlg::Sha256);
            tracing::info!(path = %path.display(), %fingerprint, "created a new host key");
            Ok(key)
        }
        Err(source) => Err(HostKeyError::Unreadable { path: path.to_owned(), source }),
    }
}

fn load(path: &Path, file: File, storage: &StorageKeys) -> Result<PrivateKey, HostKeyError> {
    let unreadable = |source| HostKeyError::Unreadable { path: path.to_owned(), source };
    let metadata = file.metadata().map_err(unreadable)?;
    let mode = metadata.mode() & 0o7777;
    // The `fsGroup` of Kubernetes is a supplementary group, and may write all files of a volume.
    let mut groups = rustix::process::getgroups().unwrap_or_default();
    groups.push(rustix::process::getegid());
    let is_own_group = groups.iter().any(|group| group.as_raw() == metadata.gid());
    let forbidden = if is_own_group { 0o007 } else { 0o077 };
    if mode & forbidden != 0 {
        // A mounted secret has the mode 0644, and `chmod` cannot change it.
        let is_read_only = rustix::fs::fstatvfs(&file)
            .is_ok_and(|mount| mount.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY));
        if !is_read_only {
            return Err(HostKeyError::TooOpen { path: path.to_owned(), mode });
        }
        tracing::warn!(path = %path.display(), "others can read the host key: mount it with mode 0440");
    }

    let bytes = operator_file::read_bytes(file).and_then(|stored| storage.decrypted(stored));
    let text = bytes.and_then(|bytes| operator_file::decode_keys(&bytes)).map_err(unreadable)?;
    // The library would skip lines with white space around them.
    let lines: Vec<_> = text.lines().map(str::trim).collect();
    let key = decode_secret_key(&lines.join("\n"), None);
    // It also refuses some forms of EC keys.
    let key = key.or_else(|error| host_key(text.as_bytes()).or(Err(error))).map_err(|error| {
        let path = path.to_owned();
        if matches!(error, russh::keys::Error::KeyIsEncrypted) || text.contains("ENCRYPTED") {
            return HostKeyError::Encrypted { path };
        }
        let begin = lines.iter().position(|line| line.ends_with("PRIVATE KEY-----"));
        HostKeyError::NotAKey { path, line: begin.unwrap_or(0) + 1, reason: error.to_string() }
    })?;
    check(path, &key)?;
    Ok(key)
}

/// Checks whether a key can be used, so that a bad key is reported at the start and not in every
/// handshake.
fn check(path: &Path, key: &PrivateKey) -> Result<(), HostKeyError> {
    let path = path.to_owned();
    let kind = key.algorithm();
    // The hash of RSA signatures is negotiated with each client (RFC 8332, 3).
    let is_rsa = matches!(kind, Algorithm::Rsa { .. });
    if !is_rsa && !host_algorithms().contains(&kind) {
        return Err(HostKeyError::Kind { path, kind: kind.to_string() });
    }
    let bits = key.public_key().key_data().rsa().map(RsaPublicKey::key_size);
    if let Some(bits) = bits.filter(|bits| *bits < SSH_RSA_BITS_MIN) {
        return Err(HostKeyError::TooShort { path, bits });
    }
    match key.sign("quorate", HashAlg::Sha512, b"trial") {
        Ok(_) => Ok(()),
        Err(error) => Err(HostKeyError::Unusable { path, reason: error.to_string() }),
    }
}

/// Creates a key. After a crash, the file is either complete or missing.
fn make(path: &Path, storage: &StorageKeys) -> io::Result<PrivateKey> {
    let key = new_key()?;
    let text = key.to_openssh(LineEnding::LF).map_err(io::Error::other)?;
    let directory = match path.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    };
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let mut stored = Vec::<u8>::new();
    storage.write(path, &mut stored, |out| out.write_all(text.as_bytes()))?;
    let temporary = temporary_path(path);
    let written = write_new(&temporary, &stored)
        // Create a link instead of renaming the file, so that the key of another process that was
        // faster is kept.
        .and_then(|()| std::fs::hard_link(&temporary, path))
        .and_then(|()| File::open(directory)?.sync_all());
    let removed = std::fs::remove_file(&temporary);
    written.and(removed).map(|()| key)
}

fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".new.{}", std::process::id()));
    PathBuf::from(name)
}

fn write_new(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(MODE).open(path)?;
    file.set_permissions(Permissions::from_mode(MODE))?;
    file.write_all(content)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::super::tests::TestRng;
    use super::{HostKeyError, StorageKeys, load_all, load_or_make};
    use russh::keys::ssh_key::LineEnding;
    use russh::keys::{Algorithm, EcdsaCurve, PrivateKey};
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;
    use std::path::{Path, PathBuf};

    /// Writes a new key of this type to a file of this name, and returns the path.
    fn write(directory: &Path, name: &str, kind: Algorithm, seed: u64) -> PathBuf {
        let key = PrivateKey::random(&mut TestRng(seed), kind).unwrap();
        let path = directory.join(name);
        fs::write(&path, &*key.to_openssh(LineEnding::LF).unwrap()).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
        path
    }

    #[test]
    fn there_can_be_one_host_key_of_each_type() {
        let directory = tempfile::tempdir().unwrap();
        let ecdsa = |curve| Algorithm::Ecdsa { curve };
        let made = directory.path().join("ed25519");
        let p256 = write(directory.path(), "p256", ecdsa(EcdsaCurve::NistP256), 1);
        let p521 = write(directory.path(), "p521", ecdsa(EcdsaCurve::NistP521), 2);
        let keys = load_all(&[made.clone(), p256.clone(), p521], &StorageKeys::default()).unwrap();
        let kinds: Vec<_> = keys.iter().map(PrivateKey::algorithm).collect();
        let expected =
            [Algorithm::Ed25519, ecdsa(EcdsaCurve::NistP256), ecdsa(EcdsaCurve::NistP521)];
        assert_eq!(kinds, expected);

        let again = write(directory.path(), "again", ecdsa(EcdsaCurve::NistP256), 3);
        let error = load_all(&[made.clone(), p256.clone(), again.clone()], &StorageKeys::default())
            .unwrap_err();
        assert!(error.to_string().contains("are both ecdsa-sha2-nistp256"), "{error}");
        let HostKeyError::Twice { first, second, .. } = error else { panic!("{error}") };
        assert_eq!((first, second), (p256, again));

        let missing = directory.path().join("missing");
        let error = load_all(&[made, missing.clone()], &StorageKeys::default()).unwrap_err();
        assert!(matches!(error, HostKeyError::Unreadable { .. }), "{error}");
        assert!(!missing.exists(), "only the first key is created");
    }

    #[test]
    fn the_first_start_creates_an_ed25519_key_and_the_second_uses_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("sub").join("host_key");
        let made = load_or_make(&path, &StorageKeys::default()).unwrap();
        assert_eq!(made.algorithm(), Algorithm::Ed25519);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o7777, 0o600);
        let found = load_or_make(&path, &StorageKeys::default()).unwrap();
        assert_eq!(made.public_key().key_data(), found.public_key().key_data());
        assert_eq!(
            fs::read_dir(path.parent().unwrap()).unwrap().count(),
            1,
            "no temporary file is left"
        );
    }

    #[test]
    fn two_nodes_have_different_keys() {
        let directory = tempfile::tempdir().unwrap();
        let one = load_or_make(&directory.path().join("one"), &StorageKeys::default()).unwrap();
        let two = load_or_make(&directory.path().join("two"), &StorageKeys::default()).unwrap();
        assert_ne!(one.public_key().key_data(), two.public_key().key_data());
    }

    #[test]
    fn a_key_that_others_can_read_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        load_or_make(&path, &StorageKeys::default()).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        let error = load_or_make(&path, &StorageKeys::default()).unwrap_err();
        assert!(matches!(error, HostKeyError::TooOpen { mode: 0o644, .. }), "{error}");
    }

    #[test]
    fn a_file_that_is_not_a_key_is_rejected_and_not_changed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        fs::write(&path, "not a key").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
        let error = load_or_make(&path, &StorageKeys::default()).unwrap_err();
        assert!(matches!(error, HostKeyError::NotAKey { .. }), "{error}");
        assert_eq!(fs::read_to_string(&path).unwrap(), "not a key");
        let error = load_or_make(directory.path(), &StorageKeys::default()).unwrap_err();
        assert!(!error.to_string().contains('\n'), "{error}");
    }
}
