//! Tests the transfer of snapshots, and how nodes join the cluster.

use super::*;
use crate::limits::PEER_SNAPSHOT_STALL_S;
use quorate_cluster::level;

fn meta(index: u64) -> SnapshotMeta {
    let position = LogPosition { index: LogIndex(index), term: Term(1) };
    SnapshotMeta { position, conf_state: ConfState::default() }
}

fn write_snapshot(directory: &TempDir, disk: Arc<dyn Disk>, index: u64) -> State {
    let _in_use = directory;
    let state = State::new(Tree::empty(Seed(5)));
    let mut writer = SnapshotWriter::begin(disk, meta(index)).unwrap();
    quorate_cluster::replication::snapshot::encode(&state, &schema(), &mut |chunk| {
        writer.write(chunk).unwrap();
    })
    .unwrap();
    writer.finish().unwrap();
    state
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_received_snapshot_is_durable_and_decoded_and_both_sides_know_it() {
    let authority = create("lab").unwrap();
    let name = own(1).name;
    let directory = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(directory.path()).unwrap());
    let state = write_snapshot(&directory, Arc::clone(&disk), 7);
    let socket = bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listen = socket.local_addr().unwrap();
    let (handle, mut events, server) = open(PeerSettings {
        join_options: Default::default(),
        local: own(1),
        tree_seed: [5; 16],
        own_key: KeyOrCertificate::Certified(credentials(&authority, &name)),
        socket: Some(socket),
        listen,
        members: MemberList::default(),
        fallbacks: Vec::new(),
        seeds: Vec::new(),
        disk,
        schema: schema(),
    });
    let (request_sender, _requests) = mpsc::channel(8);
    let (_, views) = watch::channel(Arc::new(view()));
    let (ends, _) = broadcast::channel(8);
    let (_stop, shutdown) = shutdown::channel();
    tokio::spawn(server.serve(
        AgentHandle::new(request_sender, views, ends),
        AdmissionControl::default(),
        shutdown,
    ));
    let mut second = Member::start(&authority, own(2)).await;
    let list = members(vec![without_address(&authority, &own(1)), second.here()]);
    second.handle.set_peers(list.clone());
    handle.set_peers(list);
    second.connected().await;

    for (index, expected) in [(7, SnapshotDelivery::Arrived), (8, SnapshotDelivery::Failed)] {
        let (to, frame) = (Incarnation(2), vec![9; 9]);
        handle.send_snapshot(SendSnapshot { to, index: LogIndex(index), frame }).unwrap();
        let sent = loop {
            let event = timeout(TIMEOUT, events.urgent.recv()).await.unwrap().unwrap();
            if let PeerEvent::SnapshotSent { to, delivery } = event {
                break (to, delivery);
            }
            assert!(matches!(event, PeerEvent::Connected { .. }) || is_early(&event), "{event:?}");
        };
        assert_eq!(sent, (Incarnation(2), expected), "snapshot {index}");
        assert_eq!(handle.snapshots_being_sent(), []);
    }
    let arrived = loop {
        let event = second.event().await;
        if let PeerEvent::SnapshotArrived(arrived) = event {
            break arrived;
        }
        let is_progress = matches!(event, PeerEvent::SnapshotProgress { .. });
        assert!(is_progress || is_early(&event), "{event:?}");
    };
    let ReceivedSnapshot { from, meta: received_meta, state: read, frame } = *arrived;
    assert_eq!((from, received_meta, frame), (Incarnation(1), meta(7), vec![9; 9]));
    assert_eq!((read.revision, read.running), (state.revision, state.running));
    second.stop.request();
    second.serving.await.unwrap();
    drop(second.disk);
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(second.directory.path()).unwrap());
    let mut reader = SnapshotReader::open(disk, LogIndex(7)).unwrap();
    while reader.read().unwrap().is_some() {}
}

/// Returns the address of a proxy whose connections freeze after 100 kB, and the count of those.
async fn freezing_proxy(target: String) -> (String, watch::Receiver<usize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (frozen, count) = watch::channel(0);
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let Ok(mut server) = TcpStream::connect(&target).await else { continue };
            let frozen = frozen.clone();
            tokio::spawn(async move {
                let (from_client, mut to_client) = client.split();
                let (mut from_server, mut to_server) = server.split();
                let mut first_bytes = from_client.take(100_000);
                tokio::select! {
                    _ = tokio::io::copy(&mut first_bytes, &mut to_server) => {}
                    _ = tokio::io::copy(&mut from_server, &mut to_client) => {}
                }
                if first_bytes.limit() == 0 {
                    frozen.send_modify(|count| *count += 1);
                    std::future::pending::<()>().await;
                }
            });
        }
    });
    (address, count)
}

/// Lets a member send a snapshot to the member 2, with a first frame of this length.
fn begin_snapshot(sender: &Member, frame_bytes: usize) {
    let (to, index, frame) = (Incarnation(2), LogIndex(7), vec![9; frame_bytes]);
    sender.handle.send_snapshot(SendSnapshot { to, index, frame }).unwrap();
}

async fn delivery(sender: &mut Member) -> SnapshotDelivery {
    loop {
        if let PeerEvent::SnapshotSent { delivery, .. } = sender.event().await {
            return delivery;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frozen_transfer_is_aborted_when_either_end_returns_at_another_address() {
    for returning in [1, 2] {
        let authority = create("lab").unwrap();
        let mut first = Member::start(&authority, own(1)).await;
        let mut second = Member::start(&authority, own(2)).await;
        let (proxy, mut frozen) = freezing_proxy(second.address.clone()).await;
        let list = members(vec![first.at(""), second.at(&proxy)]);
        second.handle.set_peers(list.clone());
        first.handle.set_peers(list);
        first.connected().await;

        write_snapshot(&first.directory, Arc::clone(&first.disk), 7);
        begin_snapshot(&first, 200_000);
        frozen.wait_for(|count| *count == 1).await.unwrap();

        let again = LocalMember { boot: Boot { counter: 2, nonce: 7 }, ..own(returning) };
        let again = Member::start(&authority, again).await;
        let replaced = if returning == 1 { &mut first } else { &mut second };
        std::mem::replace(replaced, again).end().await;
        let list = members(vec![first.at(""), second.here()]);
        second.handle.set_peers(list.clone());
        first.handle.set_peers(list);

        // By itself, the first transfer would end only after twice this time.
        let next = timeout(Duration::from_secs(PEER_SNAPSHOT_STALL_S / 2), async {
            if returning == 1 {
                write_snapshot(&first.directory, Arc::clone(&first.disk), 7);
            } else {
                assert_eq!(delivery(&mut first).await, SnapshotDelivery::Failed);
            }
            begin_snapshot(&first, 1);
            while delivery(&mut first).await == SnapshotDelivery::Failed {
                begin_snapshot(&first, 1);
            }
        });
        assert!(next.await.is_ok(), "member {returning} has returned");
    }
}

fn applicant(member: &Member, authority: &Authority) -> JoinSettings {
    JoinSettings {
        datastores: String::new(),
        member: member.address.clone(),
        wait: TIMEOUT,
        token: JoinToken { secret: TOKEN, authority: fingerprint(&authority.certificate) },
        name: "new".to_owned(),
        address: "192.0.2.7:8830".to_owned(),
        listen: None,
        version: "1".to_owned(),
        schema_id: schema().schema_id,
    }
}

#[tokio::test]
async fn a_node_with_a_token_joins_and_can_connect_to_the_members() {
    let authority = create("lab").unwrap();
    let mut first = Member::start(&authority, own(1)).await;
    let applicant = applicant(&first, &authority);
    let joining = tokio::spawn(async move { join(&applicant).await });
    let (event, reply) = timeout(TIMEOUT, first.requests.recv()).await.unwrap().unwrap();
    let SessionEvent::Join(request) = event else { panic!("{event:?}") };
    let key = request.key;
    let expected = JoinRequest {
        newest_level: level::NEWEST,
        secret: TOKEN,
        name: "new".to_owned(),
        address: "192.0.2.7:8830".to_owned(),
        version: "1".to_owned(),
        schema_id: schema().schema_id,
        key,
    };
    assert_eq!(request, expected);
    let incarnation = Incarnation(4);
    let entry = PeerAddress { incarnation, name: "new".to_owned(), address: String::new(), key };
    let list = members(vec![first.here(), entry]);
    let admission = Admission { incarnation, authority: authority.clone(), members: list.clone() };
    reply.send(Answer::Admitted(Box::new(admission))).unwrap();
    let joined = joining.await.unwrap().unwrap();
    assert_eq!(joined.identity.incarnation, incarnation);
    assert_eq!((joined.identity.cluster, joined.identity.tree_seed), (ClusterId(1), [5; 16]));
    assert_eq!(joined.members, list);
    assert_eq!(joined.credentials.key_digest(), key, "the log must contain the key of the node");

    first.handle.set_peers(list);
    let mut fourth =
        Member::start_with(KeyOrCertificate::Certified(joined.credentials), own(4)).await;
    fourth.handle.set_peers(joined.members);
    assert_eq!(first.connected().await, incarnation);
    assert_eq!(fourth.connected().await, Incarnation(1));
    exchange(&mut first, &mut fourth).await;
}

#[tokio::test]
async fn a_node_that_may_not_join_gets_the_reason() {
    let (authority, other) = (create("lab").unwrap(), create("lab").unwrap());
    let mut first = Member::start(&authority, own(1)).await;

    let wrong_cluster = join(&applicant(&first, &other)).await.unwrap_err();
    assert!(matches!(wrong_cluster, JoinError::OtherCluster { .. }), "{wrong_cluster}");

    let other = JoinSettings { datastores: "others".to_owned(), ..applicant(&first, &authority) };
    let refused = join(&other).await.unwrap_err().to_string();
    assert!(refused.contains("other settings"), "{refused}");
    assert!(first.requests.try_recv().is_err(), "the agent was not asked");

    let unknown = applicant(&first, &authority);
    let token = JoinToken { secret: [8; 16], ..unknown.token };
    // Without a token, the node does not learn that it has other settings.
    let unknown = JoinSettings { token, datastores: "others".to_owned(), ..unknown };
    let refused = join(&unknown).await.unwrap_err().to_string();
    assert!(refused.contains("the token is unknown"), "{refused}");
    assert!(first.requests.try_recv().is_err(), "no member can read its secret");

    let applicant = applicant(&first, &authority);
    let joining = tokio::spawn(async move { join(&applicant).await });
    let (_, reply) = first.requests.recv().await.unwrap();
    reply.send(Answer::Refused("the token is not valid any more".to_owned())).unwrap();
    let refused = joining.await.unwrap().unwrap_err();
    let JoinError::Refused { reason, .. } = refused else { panic!("{refused}") };
    assert_eq!(reason, "the token is not valid any more");
}

#[tokio::test]
async fn a_node_joins_only_if_the_member_reaches_it() {
    let authority = create("lab").unwrap();
    let mut first = Member::start(&authority, own(1)).await;
    // As at the start of a node: the address is reserved, but nobody listens there.
    let reserved = bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let free = reserved.local_addr().unwrap();
    let at = |address: String| {
        let applicant = applicant(&first, &authority);
        JoinSettings { address, listen: Some(free), ..applicant }
    };
    // Nobody listens at the first address, and the member itself at the second one.
    for (address, why) in [("127.0.0.1:1", "refused"), (&*first.address, "another program")] {
        let refused = join(&at(address.to_owned())).await.unwrap_err().to_string();
        for part in [address, why, "--advertise"] {
            assert!(refused.contains(part), "{part}: {refused}");
        }
    }
    let applicant = at(free.to_string());
    assert!(first.requests.try_recv().is_err(), "the agent was not asked");
    let joining = tokio::spawn(async move { join(&applicant).await });
    let (event, _) = timeout(TIMEOUT, first.requests.recv()).await.unwrap().unwrap();
    assert!(matches!(event, SessionEvent::Join(_)), "{event:?}");
    joining.abort();
}

#[tokio::test]
async fn a_node_that_founds_a_cluster_gets_a_certificate_from_it() {
    let proof = KeyOrCertificate::Key(Box::new(MemberKey::generate().unwrap()));
    let mut first = Member::start_with(proof, own(1)).await;
    let refused = TcpStream::connect(&first.address).await.unwrap_err();
    assert_eq!(
        refused.kind(),
        std::io::ErrorKind::ConnectionRefused,
        "a node without a certificate must not listen"
    );
    let authority = create("lab").unwrap();
    first.handle.set_authority(authority.clone());
    let mut second = Member::start(&authority, own(2)).await;
    first.set_members(vec![second.here()]);
    second.set_members(vec![first.here()]);
    assert_eq!(first.connected().await, Incarnation(2));
    second.connected().await;
    first.stop.request();
    first.serving.await.unwrap();
    drop(first.disk);
    let disk = RealDisk::open(first.directory.path()).unwrap();
    let kept = super::super::read_credentials(&disk)
        .unwrap()
        .expect("the credentials must be in the file");
    assert_eq!(kept.authority_fingerprint(), fingerprint(&authority.certificate));
    assert_eq!(kept.key_digest(), first.key);
}
