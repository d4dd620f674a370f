//! Keeps the replicated state of applications on all members (PROTOCOL E3). The agent does not look into it.

mod adoption;

use super::confirmations::Confirmations;
use super::recipients::Recipients;
use super::{ShareAnswer, ShareContext};
use crate::agent::event::{Answer, ReplyTo};
use crate::limits::{COPIES_BYTES_MAX, COPIES_MAX, COPY_ORPHAN_MS, COPY_RETRY_MS};
use crate::replication::message::shared::{CopyName, Serial, SharedMessage};
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::state::view::state_copies::{StateCopies, StateCopy};
use smol_str::SmolStr;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The copies that this member holds, and those that it is fetching.
///
/// Invariant: `published` and `serials` have the same keys.
#[derive(Debug, Default)]
pub(super) struct CopyStore {
    published: Arc<StateCopies>,
    serials: BTreeMap<CopyName, Serial>,
    last_serial: Serial,
    fetches: BTreeMap<CopyName, PendingFetch>,
    recipients: Recipients,
    confirmations: Confirmations,
    /// The names of the writers of the copies, and the time at which each was last a member.
    writers: BTreeMap<Incarnation, (SmolStr, Timestamp)>,
}

/// A copy that this member has requested. It has only one request open for each copy, so a slow
/// member skips versions instead of filling a queue.
#[derive(Debug)]
struct PendingFetch {
    holder: Incarnation,
    deadline: Timestamp,
    /// The newest version that is known, and a member that holds it.
    newest: (Serial, Incarnation),
}

/// A copy that stays in the process while its node starts again with other models.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
pub struct KeptCopy {
    pub name: CopyName,
    serial: Serial,
    kept_at: Timestamp,
    age_ms: u64,
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
}

impl CopyStore {
    pub(super) fn from_kept(kept: Vec<KeptCopy>) -> Self {
        let mut store = Self::default();
        for KeptCopy { name, serial, kept_at, age_ms, bytes } in kept {
            store.serials.insert(name.clone(), serial);
            Arc::make_mut(&mut store.published)
                .insert(name, StateCopy::new(bytes, kept_at, age_ms));
        }
        store
    }

    pub(super) fn to_kept_copies(&self, now: Timestamp) -> Vec<KeptCopy> {
        let all = self.published.iter().zip(self.serials.values());
        all.map(|((name, copy), serial)| KeptCopy {
            name: name.clone(),
            serial: *serial,
            kept_at: now,
            age_ms: copy.age_ms(now),
            bytes: copy.bytes.to_vec(),
        })
        .collect()
    }

    pub(super) fn published(&self) -> Arc<StateCopies> {
        Arc::clone(&self.published)
    }

    /// Replaces the state of an application of this member, and tells the others.
    pub(super) fn push(
        &mut self,
        ctx: &mut ShareContext<'_>,
        reply: ReplyTo,
        application: SmolStr,
        bytes: Vec<u8>,
    ) {
        let name = (ctx.own_id, application);
        if let Err(error) = self.check_limits(ctx, &name, bytes.len()) {
            return ctx.refuse(reply, error);
        }
        if ctx.rules.hold(Rule::PushOutranksAdoption) {
            // The serial after each version is reserved for its adoption (E4).
            self.last_serial.advance(ctx.boot);
        }
        let serial = self.last_serial.advance(ctx.boot);
        self.store(ctx, name.clone(), serial, StateCopy::new(bytes, ctx.now, 0));
        announce(ctx, &name, serial);
        ctx.answer(reply, Answer::Shared(ShareAnswer::Pushed(serial)));
    }

    fn check_limits(
        &self,
        ctx: &ShareContext<'_>,
        name: &CopyName,
        bytes: usize,
    ) -> Result<(), RequestError> {
        if !ctx.is_standalone {
            ctx.check_data()?;
        }
        let before = self.published.get(name).map(|it| it.bytes.len());
        let others = self.published.iter().filter(|(other, _)| *other != name);
        let all = others.map(|(_, it)| it.bytes.len()).fold(bytes, usize::saturating_add);
        let bytes_max = COPIES_BYTES_MAX.min(ctx.capacity);
        let message = if before.is_none() && self.published.len() >= COPIES_MAX {
            format!("at most {COPIES_MAX} applications of all members can have replicated state")
        } else if all > bytes_max && Some(bytes) > before {
            format!(
                "the replicated state of all members would take more than {} MiB",
                bytes_max >> 20
            )
        } else {
            return Ok(());
        };
        Err(RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message))
    }

    /// Answers when a majority holds this version of the state of an application of this member, or a later one.
    pub(super) fn confirm(
        &mut self,
        ctx: &mut ShareContext<'_>,
        reply: ReplyTo,
        application: SmolStr,
        serial: Serial,
    ) {
        self.confirmations.wait(ctx, reply, (ctx.own_id, application), serial);
    }

    fn store(
        &mut self,
        ctx: &mut ShareContext<'_>,
        name: CopyName,
        serial: Serial,
        copy: StateCopy,
    ) {
        if let Some(writer) = ctx.state.member(name.0) {
            self.writers.insert(name.0, (writer.name.clone(), ctx.now));
        }
        self.serials.insert(name.clone(), serial);
        Arc::make_mut(&mut self.published).insert(name, copy);
        *ctx.view_is_stale = true;
    }

    fn is_missing(&self, ctx: &ShareContext<'_>, name: &CopyName, serial: Serial) -> bool {
        !ctx.was_removed(name.0) && self.serials.get(name).is_none_or(|held| *held < serial)
    }

    /// Fetches the missing copies among those that a member has announced.
    pub(super) fn on_copy_versions(
        &mut self,
        ctx: &mut ShareContext<'_>,
        from: Incarnation,
        all: Vec<(CopyName, Serial)>,
    ) {
        for (name, serial) in all {
            if name.0 == ctx.own_id || self.confirmations.waits_for(&name) {
                self.confirmations.record_holder(ctx, from, name.clone(), serial);
            }
            self.fetch_if_missing(ctx, name, (serial, from));
        }
    }

    fn fetch_if_missing(
        &mut self,
        ctx: &mut ShareContext<'_>,
        name: CopyName,
        newest: (Serial, Incarnation),
    ) {
        let (serial, holder) = newest;
        if let Some(fetch) = self.fetches.get_mut(&name) {
            fetch.newest = fetch.newest.max(newest);
        } else if self.is_missing(ctx, &name, serial) && ctx.connected.contains(&holder) {
            let until = ctx.now.plus_ms(COPY_RETRY_MS);
            self.fetches.insert(name.clone(), PendingFetch { holder, deadline: until, newest });
            ctx.send(holder, SharedMessage::CopyRequest(name));
        }
    }

    pub(super) fn on_copy_request(
        &self,
        ctx: &mut ShareContext<'_>,
        from: Incarnation,
        name: CopyName,
    ) {
        if let Some((&serial, copy)) = self.serials.get(&name).zip(self.published.get(&name)) {
            let (age_ms, bytes) = (copy.age_ms(ctx.now), copy.bytes.to_vec());
            ctx.send(from, SharedMessage::Copy { name, serial, age_ms, bytes });
        }
    }

    pub(super) fn on_copy(
        &mut self,
        ctx: &mut ShareContext<'_>,
        name: CopyName,
        serial: Serial,
        copy: StateCopy,
    ) {
        if self.is_missing(ctx, &name, serial) {
            let is_adopted = copy.is_adopted();
            self.store(ctx, name.clone(), serial, copy);
            if is_adopted {
                // Any member may be the one that waits for this.
                announce(ctx, &name, serial);
            } else if ctx.connected.contains(&name.0) {
                ctx.send(name.0, SharedMessage::CopyVersions(vec![(name.clone(), serial)]));
            }
        }
        if let Some(fetch) = self.fetches.remove(&name) {
            self.fetch_if_missing(ctx, name, fetch.newest);
        }
    }

    pub(super) fn on_link_changed(&mut self, ctx: &mut ShareContext<'_>, member: Incarnation) {
        self.fetches.retain(|_, it| it.holder != member);
        self.confirmations.forget(member);
        self.recipients.forget(member);
        self.send_inventory(ctx);
    }

    /// Expires fetches and confirmations, drops the state of removed members, and resends the list
    /// of copies to one member.
    pub(super) fn poll(&mut self, ctx: &mut ShareContext<'_>) {
        self.fetches.retain(|_, it| ctx.now < it.deadline);
        self.confirmations.answer_finished(ctx);
        self.pass_to_successors(ctx);
        self.serials
            .retain(|name, _| !ctx.was_removed(name.0) || self.writers.contains_key(&name.0));
        if self.serials.len() < self.published.len() {
            Arc::make_mut(&mut self.published).retain(|name, _| self.serials.contains_key(name));
            *ctx.view_is_stale = true;
        }
        if ctx.should_resend {
            self.recipients.resend_to_next();
        }
        self.send_inventory(ctx);
    }

    /// Gives the copies of a removed member to the member that has taken its name soon after, as after a lost disk.
    fn pass_to_successors(&mut self, ctx: &mut ShareContext<'_>) {
        let (state, now) = (ctx.state, ctx.now);
        let present = self.serials.keys().filter_map(|name| state.member(name.0));
        self.writers.extend(present.map(|it| (it.incarnation, (it.name.clone(), now))));
        let is_orphan = |it: &(&CopyName, &Serial)| ctx.was_removed(it.0.0);
        let orphans = Vec::from_iter(
            self.serials.iter().filter(is_orphan).map(|(name, it)| (name.clone(), *it)),
        );
        for (name, old) in orphans {
            let successor = self.writers.get(&name.0).and_then(|it| state.member_named(&it.0));
            let Some((successor, copy)) = successor.zip(self.published.get(&name).cloned()) else {
                continue;
            };
            self.serials.remove(&name);
            // The versions keep their order, and come before all of the successor, whose boots count from 1.
            let serial = Serial { boot: 0, number: old.boot << 40 | old.number };
            let name = (successor.incarnation, name.1);
            if self.is_missing(ctx, &name, serial) {
                self.store(ctx, name, serial, copy);
            }
        }
        self.writers.retain(|_, it| now.ms_since(it.1) < COPY_ORPHAN_MS);
    }

    fn send_inventory(&mut self, ctx: &mut ShareContext<'_>) {
        if self.serials.is_empty() || !ctx.has_data() {
            return;
        }
        for to in self.recipients.take_unsent(ctx.connected) {
            ctx.send(to, SharedMessage::CopyVersions(self.serials.clone().into_iter().collect()));
        }
    }
}

/// Tells all connected members that this one holds a version.
fn announce(ctx: &mut ShareContext<'_>, name: &CopyName, serial: Serial) {
    for to in ctx.connected {
        ctx.send(*to, SharedMessage::CopyVersions(vec![(name.clone(), serial)]));
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Fixture;
    use super::{COPIES_BYTES_MAX, COPIES_MAX, COPY_RETRY_MS, CopyName, CopyStore, Incarnation};
    use super::{ReplyTo, Serial, SharedMessage, StateCopy};

    fn n2_copy() -> CopyName {
        (Incarnation(2), "leases".into())
    }

    fn serial(number: u64) -> Serial {
        Serial { boot: 1, number }
    }

    fn deliver(store: &mut CopyStore, fixture: &mut Fixture, number: u64) {
        let copy = StateCopy::new(vec![7], fixture.now, 500);
        store.on_copy(&mut fixture.ctx(), n2_copy(), serial(number), copy);
    }

    #[test]
    fn a_member_fetches_one_version_at_a_time_and_confirms_it_to_its_writer() {
        let (mut fixture, mut store) = (Fixture::new(), CopyStore::default());
        for (holder, number) in [(2, 1), (2, 2), (3, 3)] {
            store.on_copy_versions(
                &mut fixture.ctx(),
                Incarnation(holder),
                vec![(n2_copy(), serial(number))],
            );
        }
        assert_eq!(fixture.sent(), [(2, SharedMessage::CopyRequest(n2_copy()))]);
        let holds = |number| (2, SharedMessage::CopyVersions(vec![(n2_copy(), serial(number))]));
        deliver(&mut store, &mut fixture, 2);
        assert_eq!(fixture.sent(), [holds(2), (3, SharedMessage::CopyRequest(n2_copy()))]);
        deliver(&mut store, &mut fixture, 3);
        deliver(&mut store, &mut fixture, 1);
        assert_eq!(fixture.sent(), [holds(3)]);
    }

    #[test]
    fn fetch_is_retried_if_no_copy_arrives() {
        let (mut fixture, mut store) = (Fixture::new(), CopyStore::default());
        for _ in 0..2 {
            store.on_copy_versions(
                &mut fixture.ctx(),
                Incarnation(2),
                vec![(n2_copy(), serial(1))],
            );
            assert_eq!(fixture.sent().len(), 1);
            fixture.now = fixture.now.plus_ms(COPY_RETRY_MS);
            store.poll(&mut fixture.ctx());
        }
    }

    #[test]
    fn a_copy_is_passed_on_with_its_age_until_its_member_is_removed() {
        let (mut fixture, mut store) = (Fixture::new(), CopyStore::default());
        fixture.connected.remove(&Incarnation(2));
        deliver(&mut store, &mut fixture, 1);
        fixture.now = fixture.now.plus_ms(100);
        store.on_copy_request(&mut fixture.ctx(), Incarnation(3), n2_copy());
        let copy =
            SharedMessage::Copy { name: n2_copy(), serial: serial(1), age_ms: 600, bytes: vec![7] };
        assert_eq!(fixture.sent(), [(3, copy)]);
        fixture.state.members = fixture.state.members.iter().take(1).cloned().collect();
        fixture.now = fixture.now.plus_ms(super::COPY_ORPHAN_MS);
        store.poll(&mut fixture.ctx());
        deliver(&mut store, &mut fixture, 2);
        assert!(store.published().is_empty());
    }

    #[test]
    fn the_copy_of_a_replaced_member_belongs_to_its_successor() {
        let (mut fixture, mut store) = (Fixture::new(), CopyStore::default());
        deliver(&mut store, &mut fixture, 1);
        let mut members = fixture.state.members.to_vec();
        let mut successor = members.remove(1);
        fixture.state.members.clone_from(&members);
        store.poll(&mut fixture.ctx());
        successor.incarnation = Incarnation(9);
        fixture.state.members.push(successor);
        store.poll(&mut fixture.ctx());
        assert!(store.published().keys().eq([&(Incarnation(9), n2_copy().1)]));
    }

    #[test]
    fn a_push_beyond_a_limit_or_before_the_upgrade_changes_nothing() {
        let (mut fixture, mut store) = (Fixture::new(), CopyStore::default());
        let mut push = |fixture: &mut Fixture, application: usize, bytes| {
            store.push(
                &mut fixture.ctx(),
                ReplyTo(1),
                application.to_string().into(),
                vec![0; bytes],
            );
            fixture.answers().concat()
        };
        assert_eq!(push(&mut fixture, 0, COPIES_BYTES_MAX), "shared");
        assert_eq!(push(&mut fixture, 1, 1), "ResourceDenied");
        assert!((0..COPIES_MAX).all(|application| push(&mut fixture, application, 1) == "shared"));
        assert_eq!(push(&mut fixture, COPIES_MAX, 1), "ResourceDenied");
        fixture.state.members.clear();
        assert_eq!(push(&mut fixture, 0, 2), "not-ready");
        assert_eq!(store.published().values().map(|it| it.bytes.len()).sum::<usize>(), COPIES_MAX);
    }
}
