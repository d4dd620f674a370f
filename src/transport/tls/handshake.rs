//! The certificate of the server, and one handshake with it.

use super::{TlsUse, TlsVersion};
use crate::credentials::certificates::parse;
use crate::credentials::cryptography::tls_provider;
use crate::credentials::x509::names::fingerprint;
use crate::credentials::x509::signatures::verify_ecdsa;
use crate::credentials::x509::trust::{Acceptance, CheckTime, ClientTrust, wall_time};
use quorate_model::base::time::WallTime;
use quorate_model::state::alarms::transports::TransportState;
use ring::digest::{self, SHA256, SHA384, SHA512};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    AlertDescription, CertificateError, DigitallySignedStruct, DistinguishedName, Error,
    ServerConfig, SignatureScheme,
};
use std::io;
use std::sync::{Arc, OnceLock};

/// ncclient reads so many bytes, and then waits for the socket. It would never see the rest of a longer record.
const RECORD_BYTES_MAX: usize = 4096;

/// The library signs with shorter keys of RSA than it verifies.
const OWN_KEY_TYPES: &str = "RSA with 2048, 3072 or 4096 bits (the key type RSA-PSS is not supported), ECDSA with P-256 or P-384, or Ed25519";
const KEY_TYPES: &str = "RSA with 2048 to 8192 bits (the key type RSA-PSS is not supported), ECDSA with P-256, P-384 or P-521, or Ed25519";

/// The certificate and the key of an endpoint, and the clients that it trusts.
#[derive(Debug)]
pub(in crate::transport) struct TlsIdentity {
    provider: Arc<CryptoProvider>,
    key: Arc<CertifiedKey>,
    pub(super) trust: Arc<ClientTrust>,
}

impl TlsIdentity {
    /// Creates an identity. The certificates in `chain` may be in any order.
    ///
    /// # Errors
    /// The key has a type that is not supported, or belongs to none of the certificates.
    pub(in crate::transport) fn new(
        mut chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
        trust: Arc<ClientTrust>,
    ) -> Result<Self, String> {
        let provider = tls_provider();
        let key = provider
            .key_provider
            .load_private_key(key)
            .ok()
            .ok_or_else(|| format!("the private key must be {OWN_KEY_TYPES}. A curve must be named: to convert explicit \
                 parameters, use `openssl ec -param_enc named_curve`"))?;
        let is_own = |der: &CertificateDer<'_>| {
            parse(der)
                .is_ok_and(|it| key.public_key().is_some_and(|own| *own == *it.public_key().raw))
        };
        let own = chain
            .iter()
            .position(is_own)
            .ok_or("the private key does not belong to the certificate")?;
        chain.swap(0, own);
        // Each certificate is followed by its issuer, as TLS 1.2 requires.
        for at in 1..chain.len() {
            let issuer =
                chain.get(at - 1).and_then(|it| Some(parse(it).ok()?.issuer().as_raw().to_vec()));
            let is_issuer = |der: &CertificateDer<'_>| {
                parse(der).is_ok_and(|it| Some(it.subject().as_raw()) == issuer.as_deref())
            };
            let next = chain.iter().skip(at).position(is_issuer).unwrap_or(0);
            chain.swap(at, at + next);
        }
        Ok(Self { provider, key: Arc::new(CertifiedKey::new(chain, key)), trust })
    }

    /// Returns the state for the alarms. This verifies the revocation lists.
    pub(in crate::transport) fn state(&self) -> TransportState {
        TransportState {
            first_end: self.first_end(),
            errors: Vec::new(),
            first_list_end: self.trust.first_list_end(),
            list_errors: self.trust.list_errors(),
            requires_lists: self.trust.requires_lists,
        }
    }

    /// Returns the end and the subject of the certificate that expires first. One that has been renewed does not count.
    fn first_end(&self) -> Option<(WallTime, String)> {
        let ends = |all: &[CertificateDer<'_>]| {
            let ends = all
                .iter()
                .filter_map(|der| parse(der).ok())
                .map(|it| (wall_time(it.validity().not_after), it.subject().to_string()));
            let ends = Vec::from_iter(ends);
            ends.iter()
                .filter(|(end, subject)| !ends.iter().any(|it| it.1 == *subject && it.0 > *end))
                .min()
                .cloned()
        };
        [&self.key.cert, &self.trust.authorities, &self.trust.pinned]
            .into_iter()
            .filter_map(|all| ends(all))
            .min()
    }
}

/// The check of one client.
#[derive(Debug)]
pub(super) struct Handshake {
    usage: TlsUse,
    version_min: TlsVersion,
    now: CheckTime,
    pub(super) identity: Arc<TlsIdentity>,
    /// The subject and the fingerprint of its certificate.
    pub(super) certificate: OnceLock<(String, String)>,
    /// The user, or the reason why the certificate is refused. The user counts only after the whole handshake.
    pub(super) verdict: OnceLock<Result<Acceptance, String>>,
}

impl Handshake {
    pub(super) fn new(
        identity: Arc<TlsIdentity>,
        usage: TlsUse,
        version_min: TlsVersion,
        now: CheckTime,
    ) -> Arc<Self> {
        Arc::new(Self {
            usage,
            version_min,
            now,
            identity,
            certificate: OnceLock::new(),
            verdict: OnceLock::new(),
        })
    }

    /// Returns the settings of the library. There is no resumption, so that each connection is checked, and no early data.
    pub(super) fn config(self: &Arc<Self>) -> Result<Arc<ServerConfig>, Error> {
        let only_newest = [&rustls::version::TLS13];
        let versions = match self.version_min {
            TlsVersion::Tls12 => rustls::ALL_VERSIONS,
            TlsVersion::Tls13 => only_newest.as_slice(),
        };
        let mut config = ServerConfig::builder_with_provider(Arc::clone(&self.identity.provider))
            .with_protocol_versions(versions)?
            .with_client_cert_verifier(Arc::<Self>::clone(self))
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&self.identity.key))));
        (config.session_storage, config.send_tls13_tickets) =
            (Arc::new(NoServerSessionStorage {}), 0);
        match self.usage {
            TlsUse::Netconf => config.max_fragment_size = Some(RECORD_BYTES_MAX),
            TlsUse::Http => {
                config.alpn_protocols = ["h2", "http/1.1", "http/1.0"].map(Vec::from).into()
            }
        }
        Ok(Arc::new(config))
    }

    /// Returns whether the handshake goes on as if the client had sent no certificate.
    fn ignores_certificate(&self) -> bool {
        matches!(self.verdict.get(), Some(Err(_)))
    }

    /// Returns the reason for a failure in words.
    pub(super) fn reason(&self, error: &io::Error) -> String {
        use AlertDescription::{
            BadCertificate, CertificateExpired, CertificateUnknown, DecryptError, UnknownCA,
            UnsupportedCertificate,
        };
        if let Some(Err(reason)) = self.verdict.get() {
            return reason.clone();
        }
        match error.get_ref().and_then(|it| it.downcast_ref::<Error>()) {
            Some(Error::NoCertificatesPresented) => format!("the client has sent no certificate. If it has one, its key must be {KEY_TYPES}"),
            Some(Error::AlertReceived(UnknownCA)) => {
                "the client does not trust the issuer of this server's certificate, or lacks an intermediate one (unknown_ca)".to_owned()
            }
            Some(Error::AlertReceived(alert @ (BadCertificate | CertificateExpired | CertificateUnknown | DecryptError | UnsupportedCertificate))) => {
                format!("the client refuses this server's certificate, for example for its host name, dates or issuer ({alert:?})")
            }
            // OpenSSL sends such an alert without encryption.
            Some(Error::DecryptError) if self.verdict.get().is_none() => {
                "the client has ended the handshake, probably because it refuses this server's certificate".to_owned()
            }
            Some(Error::InvalidMessage(why)) => format!("the client does not speak TLS: it may expect SSH or plain HTTP on this port ({why:?})"),
            Some(Error::PeerIncompatible(why)) if self.version_min == TlsVersion::Tls13 => {
                format!("the client needs TLS 1.3 because of tls-version-min, and must support this server's type of key ({why:?})")
            }
            Some(Error::PeerIncompatible(why)) => {
                format!("the client needs TLS 1.2 or 1.3, with ECDHE and AES-GCM or ChaCha20, and must support this server's type of key ({why:?})")
            }
            Some(Error::InvalidCertificate(_)) => format!("the client has not proved that it has its private key, which must be {KEY_TYPES}"),
            Some(other) => other.to_string(),
            None if error.kind() == io::ErrorKind::TimedOut => "the client has not completed the handshake in time".to_owned(),
            None => format!("the client has closed the connection, perhaps because it refuses this server's certificate ({error})"),
        }
    }
}

/// Returns the public key in a certificate. The functions of the library would refuse version 1.
pub(super) fn public_key<'a>(
    certificate: &'a CertificateDer<'_>,
) -> Result<SubjectPublicKeyInfoDer<'a>, Error> {
    Ok(parse(certificate)
        .or(Err(CertificateError::BadEncoding))?
        .tbs_certificate
        .subject_pki
        .raw
        .into())
}

/// Checks a signature of ECDSA in the handshake. The library lacks P-521 and SHA-512.
pub(super) fn check_ecdsa(
    client: &[u8],
    hash: &'static digest::Algorithm,
    message: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let client = parse(client).or(Err(CertificateError::BadEncoding))?;
    verify_ecdsa(client.public_key(), hash, message, signed.signature())
        .or(Err(CertificateError::BadSignature))?;
    Ok(HandshakeSignatureValid::assertion())
}

impl ClientCertVerifier for Handshake {
    fn offer_client_auth(&self) -> bool {
        let ClientTrust { authorities, pinned, .. } = &*self.identity.trust;
        self.client_auth_mandatory() || !authorities.is_empty() || !pinned.is_empty()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.usage == TlsUse::Netconf
    }

    /// Names no authorities, so that a client sends its certificate in any case, and the log can say what is wrong with it.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        client: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.certificate.get_or_init(|| {
            (
                parse(client).map(|it| it.subject().to_string()).unwrap_or_default(),
                fingerprint(client),
            )
        });
        let mut chain = vec![client.clone()];
        chain.extend(intermediates.iter().cloned());
        let verdict = self.identity.trust.accept(&chain, self.now);
        self.verdict.get_or_init(|| verdict.clone().map_err(|(_, reason)| reason));

        match verdict {
            Err((error, _))
                if self.client_auth_mandatory() || error == CertificateError::Revoked =>
            {
                Err(error.into())
            }
            // A browser may send a certificate that is meant for other servers. It names no user, but a password can.
            _ => Ok(ClientCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        client: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // In TLS 1.2, these schemes name only the digest, and not the curve.
        match signed.scheme {
            _ if self.ignores_certificate() => return Ok(HandshakeSignatureValid::assertion()),
            SignatureScheme::ECDSA_NISTP256_SHA256 => {
                return check_ecdsa(client, &SHA256, message, signed);
            }
            SignatureScheme::ECDSA_NISTP384_SHA384 => {
                return check_ecdsa(client, &SHA384, message, signed);
            }
            SignatureScheme::ECDSA_NISTP521_SHA512 => {
                return check_ecdsa(client, &SHA512, message, signed);
            }
            _ => {}
        }

        let key = public_key(client)?;
        let key =
            webpki::RawPublicKeyEntity::try_from(&key).or(Err(CertificateError::BadEncoding))?;
        let schemes = self.identity.provider.signature_verification_algorithms.mapping.iter();
        let mut algorithms =
            schemes.filter(|(scheme, _)| *scheme == signed.scheme).flat_map(|(_, all)| all.iter());
        let is_valid =
            algorithms.any(|it| key.verify_signature(*it, message, signed.signature()).is_ok());
        if is_valid {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        client: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.ignores_certificate() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        if signed.scheme == SignatureScheme::ECDSA_NISTP521_SHA512 {
            return check_ecdsa(client, &SHA512, message, signed);
        }
        verify_tls13_signature_with_raw_key(
            message,
            &public_key(client)?,
            signed,
            &self.identity.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes =
            self.identity.provider.signature_verification_algorithms.supported_schemes();
        schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
        schemes
    }
}
