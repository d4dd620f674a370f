//! Creates a certificate for a server that has none.

use crate::credentials::certificates::pem;
use crate::credentials::x509::names::fingerprint;
use crate::runtime::disk::storage_keys::StorageKeys;
use crate::runtime::files::plain_files::PlainFiles;
use crate::runtime::host;
use anyhow::Context;
use nix::ifaddrs::getifaddrs;
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// A router can have thousands of addresses, and clients refuse a very long certificate.
const ADDRESSES_MAX: usize = 256;

/// Writes a key and its certificate to `path`, and the certificate alone beside it. It never expires, because the clock of
/// a new device is often wrong.
pub(super) fn create(
    path: &Path,
    listen: &[SocketAddr],
    storage_keys: &StorageKeys,
) -> anyhow::Result<()> {
    let addresses = listen
        .iter()
        .map(SocketAddr::ip)
        .chain(own_addresses())
        .filter(|it| !it.is_unspecified())
        .map(|it| it.to_string());
    // Clients that trust several members find each certificate by this name. Those that cannot skip
    // the check of the server's name use it for that, so it must be a DNS name.
    let common_name = format!("quorate-{:016x}", crate::runtime::random::number()?);
    let fixed = [&common_name, &host::name(), "localhost", "127.0.0.1", "::1"];
    let names = BTreeSet::from_iter(addresses.chain(fixed.map(str::to_owned)));
    let mut parameters =
        CertificateParams::new(Vec::from_iter(names.into_iter().filter(|it| it.is_ascii())))?;
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    parameters.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
    let key = KeyPair::generate()?;
    let certificate = parameters.self_signed(&key)?;
    let (public, path) = (pem("CERTIFICATE", certificate.der()), std::path::absolute(path)?);
    let (directory, name) = path
        .parent()
        .zip(path.file_name().and_then(|it| it.to_str()))
        .context("it is no name of a file")?;
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let beside = path.with_extension("crt");
    if beside.exists()
        && !crate::credentials::certificates::certificates(&std::fs::read(&beside)?)
            .is_ok_and(|all| all.iter().all(is_ours))
    {
        anyhow::bail!(
            "{} has another certificate: set certificate and key in [http], or remove it",
            beside.display()
        );
    }
    std::fs::write(beside, &public)?;
    let both = public + &pem("PRIVATE KEY", key.serialized_der());
    PlainFiles(directory.to_owned()).replace([name, &format!("{name}.tmp")], |file| {
        storage_keys.write(&path, file, |out| out.write_all(both.as_bytes()))
    })?;
    tracing::info!(path = %path.display(), fingerprint = fingerprint(certificate.der()), "created a self-signed certificate");
    Ok(())
}

/// Returns the addresses of all interfaces of this machine.
fn own_addresses() -> impl Iterator<Item = IpAddr> {
    let interfaces = getifaddrs().inspect_err(|error| {
        tracing::warn!(%error, "the certificate cannot name the addresses of this machine");
    });
    let addresses = interfaces.into_iter().flatten().filter_map(|interface| {
        let address = interface.address?;
        match address.as_sockaddr_in() {
            Some(ipv4) => Some(IpAddr::V4(ipv4.ip())),
            None => Some(IpAddr::V6(address.as_sockaddr_in6()?.ip())),
        }
    });
    addresses.take(ADDRESSES_MAX)
}

fn is_ours(der: &rustls::pki_types::CertificateDer<'_>) -> bool {
    let Ok(certificate) = crate::credentials::certificates::parse(der) else { return false };
    let issuer = certificate.issuer().to_string();

    // Earlier releases wrote the second form.
    let number = issuer.strip_prefix("CN=quorate-").unwrap_or_default();
    let is_number = number.len() == 16 && number.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_number || issuer.starts_with("CN=Quorate ")
}
