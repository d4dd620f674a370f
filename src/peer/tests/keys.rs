//! Tests that the key of the certificate authority gives no access. Every member knows it, and a
//! removed member still knows it.

use super::*;

/// Returns credentials that any removed member can create with the name of a member and the key of
/// the authority.
fn forged(authority: &Authority, name: &MemberName) -> Credentials {
    Credentials::issue(authority, name).unwrap()
}

#[tokio::test]
async fn a_certificate_with_another_key_is_refused() {
    let (first, _second, authority) = pair().await;
    let name = own(2).name;
    let tls = Tls::new(&forged(&authority, &name), &name).unwrap();
    for purpose in
        [ConnectionPurpose::Lane { lane: Lane::Urgent, link_id: 1 }, ConnectionPurpose::Snapshot]
    {
        let mut stream = dial(&first, &tls).await;
        let answer = greet(&mut stream, own(2), Incarnation(1), purpose).await;
        let Some(OpeningFrame::Refused(why)) = answer else { panic!("{answer:?}") };
        assert!(why.contains("member 2 has another key"), "{why}");
    }
}

/// An impostor listens at the address of a disconnected member, and reports that this member was
/// removed.
#[tokio::test]
async fn only_a_member_with_its_own_key_can_report_a_removal() {
    let authority = create("lab").unwrap();
    let mut first = Member::start(&authority, own(1)).await;
    let name = own(2).name;
    let impostor =
        Member::start_with(KeyOrCertificate::Certified(forged(&authority, &name)), own(2)).await;
    // The impostor only knows itself, and that there was a member 1.
    impostor.handle.set_peers(members(vec![impostor.here()]));
    let second =
        PeerAddress { address: impostor.address.clone(), ..without_address(&authority, &own(2)) };
    first.set_members(vec![second]);
    let event = first.event().await;
    assert!(matches!(event, PeerEvent::Refused { .. }), "{event:?}");
    // With the key from the log, the report is accepted.
    first.set_members(vec![impostor.here()]);
    let event = first.event().await;
    assert!(matches!(event, PeerEvent::Message { message: PeerMessage::Removed, .. }), "{event:?}");
}

#[tokio::test]
async fn the_connection_of_a_removed_member_is_closed() {
    let (mut first, mut second, authority) = pair().await;
    first.set_members(vec![without_address(&authority, &own(3))]);
    assert_eq!(first.lost().await, Incarnation(2));
    assert_eq!(second.lost().await, Incarnation(1));
}

/// Member 3 joined while member 1 was disconnected. Member 1 only knows member 2.
#[tokio::test]
async fn a_disconnected_member_learns_of_new_members_from_a_known_one() {
    let authority = create("lab").unwrap();
    let mut first = Member::start(&authority, own(1)).await;
    let second = Member::start(&authority, own(2)).await;
    let third = Member::start(&authority, own(3)).await;
    // The log of member 1 has the oldest list.
    let known = members(vec![first.here(), second.here()]);
    let all = members(vec![first.here(), second.here(), third.here()]);
    third.handle.set_peers(all.clone());
    first.handle.set_peers(MemberList { members: vec![first.here()], ..known.clone() });
    let event = first.event().await;
    assert!(matches!(event, PeerEvent::UnknownNode(Incarnation(3))), "{event:?}");
    second.handle.set_peers(all);
    first.handle.set_peers(known);
    let mut connected = Vec::new();
    while connected.len() < 2 {
        if let PeerEvent::Connected { peer, .. } = first.event().await {
            connected.push(peer);
        }
    }
    connected.sort_unstable();
    assert_eq!(connected, [Incarnation(2), Incarnation(3)]);
}

/// Member 3 was removed while member 1 was disconnected. Member 1 still knows the key of member 3,
/// but must not accept its connection, or its report that member 1 was removed.
#[tokio::test]
async fn a_disconnected_member_does_not_accept_a_member_that_was_removed_meanwhile() {
    let authority = create("lab").unwrap();
    let mut first = Member::start(&authority, own(1)).await;
    let second = Member::start(&authority, own(2)).await;
    let removed = Member::start(&authority, own(3)).await;
    let fourth = Member::start(&authority, own(4)).await;
    let stale = members([&first, &second, &removed, &fourth].map(Member::here).to_vec());
    let newer = members([&first, &second, &fourth].map(Member::here).to_vec());
    for (member, list) in
        [(&second, &newer), (&fourth, &newer), (&removed, &stale), (&first, &stale)]
    {
        member.handle.set_peers(list.clone());
    }
    let mut connected = Vec::new();
    while connected.len() < 2 {
        if let PeerEvent::Connected { peer, .. } = first.event().await {
            connected.push(peer);
        }
    }
    connected.sort_unstable();
    assert_eq!(connected, [Incarnation(2), Incarnation(4)]);
    let later =
        timeout(Duration::from_millis(2 * PEER_CONFIRMATION_MS), first.events.urgent.recv()).await;
    assert!(!matches!(later, Ok(Some(PeerEvent::Connected { .. }))), "{later:?}");
}
