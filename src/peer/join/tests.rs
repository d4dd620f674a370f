//! Tests of joining.

use super::{
    ANSWER_TIMEOUT, ExportedSecret, JoinError, JoinGrant, JoinReply, JoinRequestFrame,
    JoinSettings, join, secret_digest,
};
use crate::limits::PEER_OPENING_BYTES_MAX;
use crate::peer::frame;
use crate::peer::security::authority::{Credentials, MemberName, create, fingerprint, sign};
use crate::peer::security::tls::Tls;
use quorate_cluster::agent::effects::MemberList;
use quorate_model::base::cluster::join_token::JoinToken;
use quorate_model::base::ids::{ClusterId, Digest, Incarnation, Lineage};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

#[test]
fn a_join_with_an_unknown_outcome_can_be_repeated() {
    let error = super::RequestError::not_supported("use get-outcome");
    assert_eq!(super::refusal_text(error.clone()), "use get-outcome");
    assert!(
        super::refusal_text(error.tagged("quorate:outcome-unknown")).ends_with("the same token")
    );
}

/// The removed member listens at the address that the node was told to join, and certifies
/// every node.
#[tokio::test]
async fn a_removed_member_cannot_read_the_secret_or_admit_a_node() {
    let authority = create("lab").unwrap();
    let (cluster, lineage, incarnation) = (ClusterId(1), Lineage(2), Incarnation(3));
    let name = MemberName { cluster, lineage, incarnation };
    let tls = Tls::new(&Credentials::issue(&authority, &name).unwrap(), &name).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let applicant = JoinSettings {
        datastores: String::new(),
        member: listener.local_addr().unwrap().to_string(),
        wait: ANSWER_TIMEOUT,
        token: JoinToken { secret: [7; 16], authority: fingerprint(&authority.certificate) },
        name: "new".to_owned(),
        address: String::new(),
        listen: None,
        version: String::new(),
        schema_id: Digest::default(),
    };
    let joining = tokio::spawn(async move { join(&applicant).await });
    let (stream, _) = listener.accept().await.unwrap();
    let mut stream = TlsAcceptor::from(tls.server).accept(stream).await.unwrap();
    let request = frame::read(&mut stream, PEER_OPENING_BYTES_MAX, ANSWER_TIMEOUT).await.unwrap();
    let request: JoinRequestFrame = postcard::from_bytes(&request).unwrap();
    assert_ne!(request.masked_secret, [7; 16]);
    let grant = JoinGrant {
        certificate: sign(&authority, &name, &request.public_key).unwrap(),
        authority: authority.certificate,
        cluster,
        lineage,
        incarnation,
        tree_seed: [0; 16],
        members: MemberList::default(),
        admission_proof: Digest::default(),
    };
    let reply = postcard::to_vec(&JoinReply::Granted(Box::new(grant))).unwrap();
    frame::write(&mut stream, &reply, ANSWER_TIMEOUT).await.unwrap();
    let error = joining.await.unwrap().unwrap_err();
    assert!(matches!(error, JoinError::OtherCluster { .. }), "{error}");
}

#[test]
fn a_secret_can_only_be_read_with_its_token_and_on_its_connection() {
    let (session, other) = (ExportedSecret([1; 32]), ExportedSecret([2; 32]));
    let secret = [7; 16];
    let token = secret_digest(&secret);
    let masked = session.mask(token, secret);
    assert_eq!(session.unmask(&[Digest([3; 32]), token], masked), Some(secret));
    // A member that was removed before the token was created, and a node between the two sides.
    assert_eq!(session.unmask(&[Digest([3; 32])], masked), None);
    assert_eq!(other.unmask(&[token], masked), None);
    assert_ne!(session.admission_proof(&secret), other.admission_proof(&secret));
}
