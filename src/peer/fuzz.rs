//! Tests damaged input from other members. Frames must not depend on how their bytes are divided,
//! and a decoded message must stay the same when it is encoded and decoded again.

use super::frame::{FrameError, FrameHeader, attachment_header, header, read_body, read_header};
use super::greeting::{ConnectionPurpose, OpeningFrame};
use quorate_cluster::agent::effects::MemberList;
use quorate_cluster::raft::{LogPosition, MembershipChange};
use quorate_cluster::replication::entry::Entry;
use quorate_cluster::replication::message::shared::{
    RelayedReply, RelayedRequest, Serial, SharedMessage,
};
use quorate_cluster::replication::message::{Lane, PeerMessage};
use quorate_model::base::cluster::member_report::{MemberReport, ReportedAlarm};
use quorate_model::base::ids::{
    Boot, Digest, Incarnation, LogIndex, SessionId, SessionKey, Term, TxId,
};
use quorate_model::fuzz::{Chance, FuzzTarget, run};
use quorate_model::state::cluster::split::ClusterSummary;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::runtime::Runtime;

/// The maximum length of a frame in bytes.
const LIMIT: usize = 4096;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the frames of a connection, each with whether it is an attachment, and the error at the
/// end.
async fn frames(input: &[u8], first: usize) -> (Vec<(bool, Vec<u8>)>, String) {
    let (start, rest) = input.split_at(first);
    let mut reader = start.chain(rest);
    let mut frames = Vec::new();
    let mut next = async || -> Result<(bool, Vec<u8>), FrameError> {
        let (is_attachment, length) = match read_header(&mut reader, TIMEOUT).await? {
            FrameHeader::Message(length) => (false, length),
            FrameHeader::Attachment(length) => (true, length),
        };
        Ok((is_attachment, read_body(&mut reader, length, LIMIT, TIMEOUT).await?))
    };
    loop {
        match next().await {
            Ok(frame) => frames.push(frame),
            Err(end) => return (frames, end.to_string()),
        }
    }
}

fn check(runtime: &Runtime, input: &[u8], chance: &mut Chance) -> bool {
    let at = chance.below(input.len() + 1);
    let unsplit = runtime.block_on(frames(input, 0));
    assert_eq!(runtime.block_on(frames(input, at)), unsplit, "divided at {at}");
    let mut good = false;
    for (_, frame) in &unsplit.0 {
        assert!(frame.len() <= LIMIT);
        if let Ok(message) = PeerMessage::decode(frame, Vec::new()) {
            let bytes = message.encode().unwrap();
            assert_eq!(PeerMessage::decode(&bytes, Vec::new()).unwrap(), message);
            good = true;
        }
        if let Ok(opening) = postcard::from_bytes::<OpeningFrame>(frame) {
            let bytes = postcard::to_vec(&opening).unwrap();
            assert_eq!(postcard::from_bytes::<OpeningFrame>(&bytes).unwrap(), opening);
        }
        if let Ok(entry) = Entry::decode(frame) {
            assert_eq!(Entry::decode(&entry.encode().unwrap()).unwrap(), entry);
        }
        // Any result is correct, but there must be no panic.
        drop(MembershipChange::decode(frame));
        drop(postcard::from_bytes::<super::discovery::seeds::SeedRequest>(frame));
        drop(postcard::from_bytes::<super::discovery::seeds::SeedReply>(frame));
    }
    good
}

fn corpus() -> Vec<Vec<u8>> {
    let boot = Boot { counter: 3, nonce: 77 };
    let position = LogPosition { index: LogIndex(300), term: Term(4) };
    let txid = TxId { incarnation: Incarnation(2), boot: 3, seq: 400 };
    let session = SessionKey { incarnation: Incarnation(2), boot: 3, id: SessionId(9) };
    let consensus = PeerMessage::Consensus {
        frame: vec![8, 3, 16, 1, 24, 2],
        lane: Lane::Urgent,
        large: Vec::new(),
    };
    let (serial, shared) = (Serial { boot: 3, number: 9 }, |it| PeerMessage::Shared(Box::new(it)));
    let report = MemberReport { alarms: vec![ReportedAlarm::default()], waits: Vec::new() };
    let application = quorate_model::base::cluster::unapplied::ApplicationReport::default;
    let name = (Incarnation(2), smol_str::SmolStr::from("leases"));
    let messages = [
        PeerMessage::Hello { boot, last: position, receiver_acked: position },
        PeerMessage::Applied { index: LogIndex(5) },
        PeerMessage::Receipt(position),
        PeerMessage::Stored(position),
        PeerMessage::Abort { txid, term: Term(4), errors: vec![1, 2, 3] },
        PeerMessage::AckDone { txid, missing: vec![Incarnation(1), Incarnation(3)] },
        PeerMessage::AwaitAck { txid, index: LogIndex(5), within_ms: 1000 },
        PeerMessage::SessionQuery { session },
        PeerMessage::Working,
        PeerMessage::Diverged { index: LogIndex(5), found: Digest([7; 32]) },
        consensus,
        shared(SharedMessage::CopyVersions(vec![(name.clone(), serial)])),
        shared(SharedMessage::Copy { name, serial, age_ms: 500, bytes: vec![0, 1, 0] }),
        shared(SharedMessage::HealthReport(serial, report, vec![application()])),
        shared(SharedMessage::Request(serial, RelayedRequest::default())),
        shared(SharedMessage::Reply(
            serial,
            RelayedReply::Message { bytes: vec![60], is_error: true },
        )),
    ];
    let framed = |bytes: &[u8]| [header(bytes).as_slice(), bytes].concat();
    let mut corpus: Vec<Vec<u8>> =
        messages.iter().map(|message| framed(&message.encode().unwrap())).collect();
    let several = corpus.concat();
    corpus.push(several);
    let attachment = [attachment_header(b"long").as_slice(), b"long", &corpus[8]].concat();
    corpus.push(attachment);
    corpus
}

#[test]
#[ignore = "slow"]
fn peer() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let own = super::greeting::LocalMember {
        name: super::security::authority::MemberName {
            cluster: quorate_model::base::ids::ClusterId(1),
            lineage: quorate_model::base::ids::Lineage(2),
            incarnation: Incarnation(3),
        },
        boot: Boot { counter: 3, nonce: 77 },
        version: "1".to_owned(),
        schema_id: Digest([7; 32]),
        address: String::new(),
    };
    let greeting = OpeningFrame::Greeting(own.greeting(
        Incarnation(1),
        ConnectionPurpose::Snapshot,
        MemberList::default(),
    ));
    let greeting = postcard::to_vec(&greeting).unwrap();
    let mut corpus = corpus();
    corpus.push([header(&greeting).as_slice(), &greeting, &corpus[0]].concat());
    let side =
        ClusterSummary::from_state(&Default::default(), "n1:8830".to_owned(), Default::default());
    let comparison = postcard::to_vec(&OpeningFrame::CompareSides(side, None)).unwrap();
    corpus.push([header(&comparison).as_slice(), &comparison, &corpus[0]].concat());
    let check = |input: &[u8], chance: &mut Chance| check(&runtime, input, chance);
    let tokens = ["\0\0\0\0", "\0\0\0\u{1}", "\u{7f}", "\0\0\u{10}\0", "\u{0}\u{0}\u{10}\u{1}"];
    run(&FuzzTarget { name: "peer", corpus, tokens: &tokens, cpu_ms_max: 2_000, check: &check });
}
