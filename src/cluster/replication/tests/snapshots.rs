//! Snapshots, and damaged bytes.

use super::*;

/// Returns a random entry. Most of them are valid.
fn random_entry(log: &mut Log, dice: &mut Dice) -> Body {
    const CONTENTS: &[&str] =
        &["", "top=a", "top=b c{ x=1 ll=3 ll=1 }", "c{ l[k]{ v=1 } u[z] u[a] any='<a/>' } q{ }"];
    let by = session(log.boot, u32::try_from(dice.below(4)).unwrap() + 1);
    let content = *dice.pick(CONTENTS);
    let generation = log.generation();
    match dice.below(13) {
        12 => {
            let votes = MemberChange::Promoted { members: vec![NODE, NODE] };
            let change = [votes, MemberChange::LeftJoint][dice.below(2)].clone();
            Body::Membership { request: log.request(None), change }
        }
        0 => log.lock(by),
        1 => log.unlock(by),
        2 => log.end(by),
        3 => Body::SessionIds { incarnation: NODE, boot: log.boot, lowest: SessionId(0) },
        4 if dice.below(4) == 0 => {
            log.boot += 1;
            log.seq = 0;
            let boot = Boot { counter: log.boot, nonce: 1 };
            node_up(boot, "again")
        }
        5 | 6 => decide(log.decision(Some(by), content, start([None, Some("t")][dice.below(2)]))),
        7 => {
            let step = ConfirmedStep::Extend { generation, timeout_s: 9, persist_id: None };
            decide(log.decision(Some(by), content, Some(step)))
        }
        8 => decide(log.decision(Some(by), content, Some(ConfirmedStep::Confirm { generation }))),
        9 => decide(log.decision(Some(by), content, Some(ConfirmedStep::Cancel { generation }))),
        _ => decide(log.decision([None, Some(by)][dice.below(2)], content, None)),
    }
}

#[test]
#[ignore = "slow"]
fn a_snapshot_contains_everything_that_later_entries_need() {
    for seed in 0..60 {
        let mut dice = Dice(seed);
        let mut log = Log::new();
        for _ in 0..40 {
            let body = random_entry(&mut log, &mut dice);
            let restored = snapshot::decode(&bytes(&log.state), &schema()).unwrap();
            assert_eq!(bytes(&restored), bytes(&log.state), "seed {seed}");
            assert_eq!(restored.running, log.state.running);
            let mut other = Log { state: restored, index: log.index, boot: log.boot, seq: log.seq };
            let (one, two) = (log.apply(body.clone()), other.apply(body));
            assert_eq!(discriminant(&one), discriminant(&two), "seed {seed}");
            assert_eq!(bytes(&log.state), bytes(&other.state), "seed {seed}");
            let state = &log.state;
            assert!(state.locks.iter().all(|lock| state.is_alive(lock.session)), "seed {seed}");
        }
    }
}

#[test]
fn damaged_snapshots_and_entries_are_errors_and_never_a_panic() {
    let mut log = Log::new();
    let decision = log.decision(Some(session(1, 1)), "top=b c{ x=1 l[k]{ v=1 } }", start(None));
    let entry = Entry { level: level::NEWEST, term: TERM, body: decide(decision.clone()) }
        .encode()
        .unwrap();
    log.done(decide(decision));
    let full = bytes(&log.state);
    for end in 0..full.len() {
        assert!(snapshot::decode(&full[..end], &schema()).is_err(), "cut at {end}");
    }
    let mut longer = full.clone();
    longer.push(0);
    assert!(snapshot::decode(&longer, &schema()).is_err());
    for at in 0..full.len() {
        for bit in [1, 16, 128] {
            let mut damaged = full.clone();
            damaged[at] ^= bit;
            drop(snapshot::decode(&damaged, &schema()));
        }
    }
    for at in 0..entry.len() {
        drop(Entry::decode(&entry[..at]));
        for bit in [1, 16, 128] {
            let mut damaged = entry.clone();
            damaged[at] ^= bit;
            if let Ok(Entry { term, body, .. }) = Entry::decode(&damaged)
                && term == TERM
            {
                let mut log = Log::new();
                drop(log.apply(body));
            }
        }
    }
}

#[test]
fn an_undo_shares_the_earlier_tree_and_a_start_without_memory_keeps_the_revisions() {
    let mut log = Log::new();
    let long = format!("top={}", "x".repeat(400));
    let states = ["top=a", &long, "", &long].map(|content| {
        let decision = log.decision(None, content, None);
        log.done(decide(decision));
        log.state.clone()
    });
    assert!(states[3].running.shared.root.same(&states[1].running.shared.root));

    let schema = schema();
    let spill = spill_without_memory(usize::MAX);
    let mut decoder = snapshot::SnapshotDecoder::new(&schema, &[]).with_spill(Some(spill));
    decoder.push(&bytes(&log.state)).unwrap();
    let kept = decoder.finish().unwrap().kept_revisions;

    for state in &states[..3] {
        let handle = kept.handle(state.revision, &log.state.running).unwrap();
        assert!(handle.in_memory().is_none());
        let steps = quorate_model::base::steps::Steps::only(u64::MAX);
        assert!(handle.load(&schema, &steps) == Ok(Ok(state.running.clone())));
    }
}

#[test]
fn without_memory_even_the_last_revision_goes_to_the_disk_and_comes_back() {
    let mut log = Log::new();
    log.state.kept_revisions.set_spill(Some(spill_without_memory(300)));
    let [first, second] = ["a", "b"].map(|letter| format!("top={}", letter.repeat(400)));
    let states = [&first, &second, "", &second].map(|content| {
        let decision = log.decision(None, content, None);
        log.done(decide(decision));
        log.state.clone()
    });

    // Only the deletion has added nothing.
    assert!(
        states[1].kept_revisions.previous().is_none()
            && states[2].kept_revisions.previous().is_some()
    );
    for (number, state) in states.iter().enumerate() {
        for earlier in &states[..number] {
            let steps = quorate_model::base::steps::Steps::only(u64::MAX);
            let handle = state.kept_revisions.handle(earlier.revision, &state.running).unwrap();
            assert!(handle.load(&schema(), &steps) == Ok(Ok(earlier.running.clone())));
        }
    }
}

#[test]
fn a_revision_on_the_disk_can_be_computed_from_a_later_one() {
    let mut log = Log::new();
    log.state.kept_revisions.set_spill(Some(spill_without_memory(0)));
    let states = ["top=a", "top=b", "top=c", "top=d"].map(|content| {
        let decision = log.decision(None, content, None);
        log.done(decide(decision));
        log.state.clone()
    });
    let handle_for = |at: usize| log.state.revision_handle(states[at].revision).unwrap();

    let same = handle_for(1).shortened_by(&handle_for(1), &states[1].running);
    assert!(same.in_memory() == Some(&states[1].running));

    for (wanted, known) in [(0, 1), (0, 2), (0, 3), (2, 0)] {
        let handle = handle_for(wanted).shortened_by(&handle_for(known), &states[known].running);
        let steps = quorate_model::base::steps::Steps::only(u64::MAX);
        assert!(handle.load(&schema(), &steps) == Ok(Ok(states[wanted].running.clone())));
    }
}

fn spill_without_memory(memory_max: usize) -> std::sync::Arc<crate::spill::SpillConfig> {
    let mut spill = crate::spill::SpillConfig::simulated(memory_max);
    std::sync::Arc::get_mut(&mut spill).unwrap().has_room_for = |_| false;
    spill
}
