//! TLS 1.3 between members. Each member proves its identity with a certificate of the cluster's
//! authority.

use super::authority::{Credentials, MemberName, fingerprint};
use crate::credentials::cryptography::tls_provider;
use quorate_model::base::ids::Digest;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{
    Resumption, WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig,
    SignatureScheme,
};
use std::sync::Arc;

/// The protocol between members (RFC 7301).
pub(in crate::peer) const PEER_PROTOCOL: &[u8] = b"quorate-peer/1";
/// The protocol for nodes that want to join.
pub(in crate::peer) const JOIN_PROTOCOL: &[u8] = b"quorate-join/1";
/// The protocol for nodes that know the secret of the cluster.
pub(in crate::peer) const SEED_PROTOCOL: &[u8] = b"quorate-seed/1";

/// The reason why credentials cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TlsError {
    #[error("the certificate belongs to another member or another cluster")]
    OtherMember,
    #[error("the key and the certificate cannot be used: {0}")]
    Rustls(#[from] rustls::Error),
    #[error("the certificate of the authority cannot be used: {0}")]
    Verifier(#[from] rustls::client::VerifierBuilderError),
}

/// The TLS settings for the connections of this node.
///
/// TLS sessions are never resumed, so that each member shows its certificate on every connection.
#[derive(Debug, Clone)]
pub(in crate::peer) struct Tls {
    pub(in crate::peer) server: Arc<ServerConfig>,
    pub(in crate::peer) client: Arc<ClientConfig>,
    /// The certificate of this node.
    pub(in crate::peer) certificate: CertificateDer<'static>,
}

impl Tls {
    /// Creates the settings from the credentials of the member `own_name`.
    ///
    /// # Errors
    /// If the credentials belong to another member, or are damaged.
    pub(in crate::peer) fn new(
        credentials: &Credentials,
        own_name: &MemberName,
    ) -> Result<Self, TlsError> {
        let chain = credentials.chain();
        let certificate =
            chain.first().filter(|certificate| is_certificate_of(certificate, own_name));
        let certificate = certificate.ok_or(TlsError::OtherMember)?.clone();
        let provider = tls_provider();
        let mut roots = RootCertStore::empty();
        roots.add(credentials.authority())?;
        let roots = Arc::new(roots);
        let clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider))
                // A node that wants to join has no certificate. `PeerContext::check_greeting` requires one
                // from all others.
                .allow_unauthenticated()
                .build()?;
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(clients)
            .with_single_cert(chain.clone(), credentials.key())?;
        server.alpn_protocols =
            [PEER_PROTOCOL, JOIN_PROTOCOL, SEED_PROTOCOL].map(<[u8]>::to_vec).into();
        server.send_tls13_tickets = 0;
        let servers =
            WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider)).build()?;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .with_webpki_verifier(servers)
            .with_client_auth_cert(chain, credentials.key())?;
        client.alpn_protocols = vec![PEER_PROTOCOL.to_vec()];
        client.resumption = Resumption::disabled();
        // Do not send the name, because it would reveal the identity of the member.
        client.enable_sni = false;
        Ok(Self { server: Arc::new(server), client: Arc::new(client), certificate })
    }
}

/// Returns whether a certificate is for this member. Does not check who signed it.
pub(in crate::peer) fn is_certificate_of(
    certificate: &CertificateDer<'_>,
    member: &MemberName,
) -> bool {
    let Some(name) = member.server_name() else { return false };
    ParsedCertificate::try_from(certificate)
        .is_ok_and(|certificate| verify_server_name(&certificate, &name).is_ok())
}

/// Returns the digest of the key in a certificate, or `None` if the certificate cannot be read.
pub(in crate::peer) fn certificate_key(certificate: &CertificateDer<'_>) -> Option<Digest> {
    let certificate = ParsedCertificate::try_from(certificate).ok()?;
    Some(fingerprint(&certificate.subject_public_key_info()))
}

/// Returns the TLS settings for a node that wants to join. It only knows the digest of the
/// certificate of the cluster's authority.
///
/// # Errors
/// Never with the cryptography provider that is used here.
pub(in crate::peer) fn join_client(authority: Digest) -> Result<ClientConfig, TlsError> {
    client_without_key(Some(authority), JOIN_PROTOCOL)
}

/// Returns the TLS settings for requests to seeds. Any certificate is accepted: the secret is the proof.
pub(in crate::peer) fn seed_client() -> Result<ClientConfig, TlsError> {
    client_without_key(None, SEED_PROTOCOL)
}

fn client_without_key(
    authority: Option<Digest>,
    protocol: &[u8],
) -> Result<ClientConfig, TlsError> {
    let provider = tls_provider();
    let verifier = Arc::new(AnyMemberVerifier { authority, provider: Arc::clone(&provider) });
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    client.alpn_protocols = vec![protocol.to_vec()];
    client.resumption = Resumption::disabled();
    client.enable_sni = false;
    Ok(client)
}

/// Accepts every member of the cluster whose authority has this digest, or of any cluster.
#[derive(Debug)]
struct AnyMemberVerifier {
    authority: Option<Digest>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for AnyMemberVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let authority = intermediates
            .iter()
            .find(|certificate| self.authority.is_none_or(|it| it == fingerprint(certificate)))
            .ok_or(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer))?;
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone().into_owned())?;
        verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(end_entity)?,
            &roots,
            &[],
            now,
            self.provider.signature_verification_algorithms.all,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
