//! Tests the connections of nodes that are not members, or not the ones that they claim to be.

use super::*;

/// Returns the reason why member 1 refuses a node with these credentials and this greeting.
async fn refusal(
    authority: &Authority,
    certified: MemberName,
    greets: LocalMember,
    to: u64,
) -> String {
    let first = Member::start(authority, own(1)).await;
    first.set_members(vec![without_address(authority, &own(2))]);
    let mut stream =
        dial(&first, &Tls::new(&credentials(authority, &certified), &certified).unwrap()).await;
    let purpose = ConnectionPurpose::Lane { lane: Lane::Urgent, link_id: 1 };
    match greet(&mut stream, greets, Incarnation(to), purpose).await {
        Some(OpeningFrame::Refused(why) | OpeningFrame::OtherModels(_, why)) => why,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_node_that_does_not_match_its_greeting_is_refused_with_a_reason() {
    let authority = create("lab").unwrap();
    let name = own(2).name;
    let named = |name| LocalMember { name, ..own(2) };
    let cluster = MemberName { cluster: ClusterId(9), ..name };
    let lineage = MemberName { lineage: Lineage(9), ..name };
    let schema = LocalMember { schema_id: Digest([1; 32]), ..own(2) };
    for (certified, greets, to, why) in [
        (name, own(3), 1, "the certificate does not belong to member 3"),
        (name, named(cluster), 1, "the certificate does not belong to member 2"),
        (name, named(lineage), 1, "the certificate does not belong to member 2"),
        (cluster, named(cluster), 1, "belongs to cluster"),
        (lineage, named(lineage), 1, "another history"),
        (name, own(2), 7, "tried to connect to member 7, but reached member 1"),
        (name, schema, 1, "other YANG modules"),
    ] {
        let reason = refusal(&authority, certified, greets, to).await;
        assert!(reason.contains(why), "{reason}");
    }
}

#[tokio::test]
async fn a_removed_member_is_informed_of_its_removal() {
    let authority = create("lab").unwrap();
    let third = Member::start(&authority, own(3)).await;
    third.set_members(vec![
        without_address(&authority, &own(1)),
        without_address(&authority, &own(4)),
    ]);
    let name = own(2).name;
    let mut stream = dial(&third, &Tls::new(&credentials(&authority, &name), &name).unwrap()).await;
    let answer = greet(&mut stream, own(2), Incarnation(3), ConnectionPurpose::Snapshot).await;
    let Some(OpeningFrame::Removed(why)) = answer else { panic!("{answer:?}") };
    assert!(why.contains("was removed from the cluster"), "{why}");
    // The agent of the removed member is informed as well.
    let mut second = Member::start(&authority, own(2)).await;
    second
        .handle
        .set_peers(MemberList { at: LogIndex(0), ..members(vec![third.here(), second.here()]) });
    let event = second.event().await;
    let PeerEvent::Message { from: Incarnation(3), message: PeerMessage::Removed, .. } = event
    else {
        panic!("{event:?}")
    };
}

#[tokio::test]
async fn members_with_different_authorities_do_not_connect() {
    let (authority, other_authority) = (create("lab").unwrap(), create("lab").unwrap());
    let mut first = Member::start(&authority, own(1)).await;
    let mut second = Member::start(&other_authority, own(2)).await;
    first.set_members(vec![second.here()]);
    second.set_members(vec![first.here()]);
    let name = own(2).name;
    let mixed = {
        let key = MemberKey::generate().unwrap();
        let certificate = sign(&other_authority, &name, key.public_key()).unwrap();
        key.with_certificate(certificate, authority.certificate.clone())
    };
    let mut stream = dial(&first, &Tls::new(&mixed, &name).unwrap()).await;
    let answer = greet(&mut stream, own(2), Incarnation(1), ConnectionPurpose::Snapshot).await;
    assert_eq!(answer, None, "the handshake fails at the certificate");
    for member in [&mut first, &mut second] {
        let event = member.event().await;
        assert!(matches!(event, PeerEvent::Refused { .. }), "{event:?}");
    }
}

#[tokio::test]
async fn a_member_without_a_certificate_is_refused() {
    let authority = create("lab").unwrap();
    let first = Member::start(&authority, own(1)).await;
    let mut config = join_client(fingerprint(&authority.certificate)).unwrap();
    config.alpn_protocols = vec![PEER_PROTOCOL.to_vec()];
    let stream = reach(&first).await;
    let name = ServerName::try_from("any.example").unwrap();
    let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap();
    let mut stream = TlsStream::from(stream);
    let answer = greet(&mut stream, own(2), Incarnation(1), ConnectionPurpose::Snapshot).await;
    let Some(OpeningFrame::Refused(why)) = answer else { panic!("{answer:?}") };
    assert!(why.contains("the certificate does not belong to member 2"), "{why}");
}

#[tokio::test]
async fn invalid_connections_are_closed_and_do_not_disturb_the_others() {
    let (mut first, mut second, authority) = pair().await;
    let mut noise = reach(&first).await;
    noise.write_all(&[0x16, 3, 1, 0xff, 0xff, 7, 7]).await.unwrap();
    let mut plain = reach(&first).await;
    plain.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    let mut rest = Vec::new();
    drop(timeout(TIMEOUT, plain.read_to_end(&mut rest)).await.expect("closed"));
    let name = own(3).name;
    let tls = Tls::new(&credentials(&authority, &name), &name).unwrap();
    for bytes in [&[0xff, 0xff, 0xff, 0xff][..], &[0, 0, 0, 3, 9, 9, 9], &[0, 0, 0, 0]] {
        let mut stream = dial(&first, &tls).await;
        stream.write_all(bytes).await.unwrap();
        let mut rest = Vec::new();
        drop(timeout(TIMEOUT, stream.read_to_end(&mut rest)).await.expect("closed"));
        assert!(rest.is_empty(), "{rest:?}");
    }
    exchange(&mut first, &mut second).await;
}

#[tokio::test]
async fn a_frame_above_the_limit_of_its_connection_closes_the_link() {
    for _ in 0..TIMED_ATTEMPTS {
        if !closes_the_link(1 << 20).await && closes_the_link((1 << 20) + 1).await {
            return;
        }
    }
    panic!("only a frame above the limit must close the link");
}

/// Returns whether a frame of this length ends a link, before its silence would.
async fn closes_the_link(length: u32) -> bool {
    let authority = create("lab").unwrap();
    let mut first = Member::start(&authority, own(1)).await;
    let name = own(2).name;
    let tls = Tls::new(&credentials(&authority, &name), &name).unwrap();
    first.set_members(vec![without_address(&authority, &own(2))]);
    let mut prompt = dial(&first, &tls).await;
    let mut bulk = dial(&first, &tls).await;
    for (stream, lane) in [(&mut prompt, Lane::Urgent), (&mut bulk, Lane::Bulk)] {
        let purpose = ConnectionPurpose::Lane { lane, link_id: 1 };
        greet(stream, own(2), Incarnation(1), purpose).await.unwrap();
    }
    first.connected().await;
    prompt.write_all(&length.to_be_bytes()).await.unwrap();
    timeout(Duration::from_millis(700), first.lost()).await.is_ok()
}
