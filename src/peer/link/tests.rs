//! Runs both ends of a link over pipes, with a simulated clock.

use super::{Lane, Link, LinkIdentity, LinkStage, Links, MemberList, PeerEventSender, Roster};
use crate::admission::memory::Owner;
use crate::peer::{PeerEvent, frame};
use crate::runtime::network::admission::AdmissionControl;
use quorate_model::base::ids::{Boot, Digest, Incarnation};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio::time::sleep;

/// Each end knows the other one as this learner.
const PEER: Incarnation = Incarnation(5);

struct LinkEnd {
    links: Arc<Links>,
    link: Arc<Link>,
    events: mpsc::Receiver<PeerEvent>,
}

fn start(streams: [DuplexStream; 2]) -> LinkEnd {
    let (sender, events) = mpsc::channel(100_000);
    let sender = PeerEventSender { urgent: sender.clone(), bulk: sender };
    let roster = Roster::new(MemberList { learners: vec![PEER], ..MemberList::default() });
    let links = Arc::new(Links::new(sender, Arc::new(roster)));

    let boot = Boot { counter: 1, nonce: 1 };
    let identity =
        LinkIdentity { peer: PEER, key: Digest::default(), boot, dialer: PEER, link_id: 1 };
    let link = Arc::new(Link::new(identity, MemberList::default(), String::new()));
    link.advance(LinkStage::Announced);

    for (lane, stream) in [Lane::Urgent, Lane::Bulk].into_iter().zip(streams) {
        let links = Arc::clone(&links);
        let link = Arc::clone(&link);
        let memory = AdmissionControl::default().account(Owner::Member);
        tokio::spawn(async move { links.run(&link, lane, stream, memory).await });
    }
    LinkEnd { links, link, events }
}

fn connected() -> [LinkEnd; 2] {
    let [prompt, bulk] = [1024; 2].map(duplex);
    [[prompt.0, bulk.0], [prompt.1, bulk.1]].map(start)
}

/// Checks that the link stays open, and returns how many messages this end gets after a while.
async fn check(end: &LinkEnd) -> usize {
    sleep(Duration::from_secs(1)).await;
    let before = end.events.len();
    sleep(Duration::from_secs(3)).await;

    assert!(end.link.is_announced());
    end.events.len() - before
}

#[tokio::test(start_paused = true)]
async fn link_stays_open_while_one_end_is_idle_and_is_silent_when_both_are() {
    let [idle, behind] = connected();
    idle.links.idle.set([PEER].into());
    assert_ne!(check(&behind).await, 0);

    behind.links.idle.set([PEER].into());
    assert_eq!(check(&behind).await, 0);
    assert_eq!(check(&idle).await, 0);
}

#[tokio::test(start_paused = true)]
async fn only_the_leader_tells_a_learner_that_it_is_busy() {
    let [busy, learner] = connected();
    busy.links.activity.begin_write(1 << 40);
    assert_eq!(check(&learner).await, 0);

    // The times of the pings follow the real clock, and one can come before each message.
    busy.links.activity.set_leading(true);
    let mut rounds = 0..10_000;
    while check(&learner).await == 0 {
        assert!(rounds.next().is_some());
    }
}

/// Lets the next process of the member connect, and returns whether it counts as a clone.
async fn refuses_next_process(end: &LinkEnd) -> bool {
    end.links.lock().insert(PEER, Arc::clone(&end.link));
    let boot = Boot { counter: 2, nonce: 2 };
    end.links.detect_clone(&LinkIdentity { boot, ..end.link.identity }).await
}

#[tokio::test(start_paused = true)]
async fn late_frames_of_a_dead_process_do_not_make_its_successor_a_clone() {
    for delay in (0..1400).step_by(100).map(Duration::from_millis) {
        let [(prompt, mut far), (bulk, _far_bulk)] = [1024; 2].map(duplex);
        let end = start([prompt, bulk]);
        tokio::spawn(async move {
            sleep(delay).await;
            for _ in 0..3 {
                far.write_all(&frame::header(&[])).await.ok();
                sleep(Duration::from_millis(30)).await;
            }
        });

        assert!(!refuses_next_process(&end).await, "{delay:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn pings_of_the_member_make_another_process_a_clone() {
    let [end, _running] = connected();
    assert!(refuses_next_process(&end).await);
}
