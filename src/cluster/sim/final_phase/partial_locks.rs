//! Partial locks and transaction ids (PROTOCOL L16, L17). In the end of some runs, managers on all members lock, write
//! and delete, while members crash. The result of each request follows from the ones before it.

use crate::agent::event::{Answer, SessionEvent};
use crate::sim::checks::oracle::{Fate, Violation, ensure};
use crate::sim::environment::engine::LINEAGE;
use crate::sim::model::{EditTarget, TARGETS};
use crate::sim::world::World;
use quorate_model::base::ids::{Revision, SessionKey};
use quorate_model::datastore::conditions::{ChangeConditions, digest_at};
use quorate_model::datastore::etag_revisions::Etag;
use quorate_model::datastore::partial_locks::PartialStep;
use quorate_model::datastore::store::Datastore;
use quorate_model::request::error::ErrorTag;
use quorate_model::request::operations::{Request, TestOption};
use quorate_model::yang::tree::KeyPath;
use std::collections::BTreeMap;

const STEPS: usize = 40;
const MANAGERS: usize = 3;

/// A session, with its node.
type Manager = (usize, SessionKey);

/// The managers, and the locks that they must have.
struct ExpectedLocks {
    managers: Vec<Manager>,
    /// The owner and the target of each lock. The target is `None` after the owner has deleted it.
    locks: BTreeMap<u32, (SessionKey, Option<EditTarget>)>,
}

impl ExpectedLocks {
    fn blocks(&self, session: SessionKey, target: EditTarget) -> bool {
        self.locks.values().any(|(owner, place)| *owner != session && *place == Some(target))
    }
}

fn tag_of(answer: &Answer) -> Option<ErrorTag> {
    if let Answer::Errors(errors) = answer { errors.first().map(|it| it.tag) } else { None }
}

impl World {
    pub(in crate::sim) fn run_partial_locks(&mut self) -> Result<(), Violation> {
        let managers = (0..MANAGERS).map(|_| self.connect_anywhere()).collect::<Result<_, _>>()?;
        let mut expected = ExpectedLocks { managers, locks: BTreeMap::new() };
        for step in 0..STEPS {
            let (at, target) = (
                self.rng.index_below(MANAGERS),
                self.model.target_at(self.rng.index_below(TARGETS)),
            );
            let manager = expected.managers[at];
            match self.rng.below(16) {
                0..5 => self.lock_target(&mut expected, manager, target)?,
                5..12 => self.write_target(
                    &mut expected,
                    manager,
                    target,
                    Some(format!("partial-{step}")),
                )?,
                12 => self.write_target(&mut expected, manager, target, None)?,
                13 => self.unlock_any(&mut expected, manager)?,
                14 => {
                    self.manager_request(manager.0, SessionEvent::Ended(manager.1))?;
                    expected.managers[at] = self.connect_anywhere()?;
                }
                _ => {
                    self.crash_and_recover(manager.0)?;
                    for lost in expected.managers.iter_mut().filter(|it| it.0 == manager.0) {
                        *lost = self.connect_anywhere()?;
                    }
                }
            }
            expected
                .locks
                .retain(|_, (owner, _)| expected.managers.iter().any(|it| it.1 == *owner));
        }
        expected
            .managers
            .into_iter()
            .try_for_each(|(n, it)| self.manager_request(n, SessionEvent::Ended(it)).map(drop))?;
        self.converge()
    }

    fn exists_now(&self, target: EditTarget) -> bool {
        self.model.values(&self.oracle.history.last_state().running.shared).contains_key(&target)
    }

    fn lock_target(
        &mut self,
        expected: &mut ExpectedLocks,
        manager: Manager,
        target: EditTarget,
    ) -> Result<(), Violation> {
        let running = &self.oracle.history.last_state().running.shared;
        let removal = quorate_model::datastore::apply::apply_edit(
            &self.model.schema,
            running,
            &self.model.remove(target),
        );
        let nodes: Vec<KeyPath> =
            removal.map(|it| it.footprint).unwrap_or_default().roots().collect();
        let wanted = match self.exists_now(target) {
            true => expected.blocks(manager.1, target).then_some(ErrorTag::LockDenied),
            false => Some(ErrorTag::OperationFailed),
        };
        let answer = self.request_at(
            manager,
            Request::Partial(PartialStep::Lock(nodes)),
            ChangeConditions::default(),
        )?;
        if let Answer::Output(output) = &answer {
            expected.locks.extend(
                output
                    .iter()
                    .filter_map(|(_, id)| Some((id.parse().ok()?, (manager.1, Some(target))))),
            );
        }
        ensure("S42", tag_of(&answer) == wanted, || {
            format!("the lock on {target:?} at {}: {answer:?}", manager.0)
        })
    }

    fn unlock_any(
        &mut self,
        expected: &mut ExpectedLocks,
        manager: Manager,
    ) -> Result<(), Violation> {
        let Some((&id, &(owner, _))) = expected.locks.iter().next() else { return Ok(()) };
        let answer = self.request_at(
            manager,
            Request::Partial(PartialStep::Unlock(id)),
            ChangeConditions::default(),
        )?;
        expected.locks.retain(|other, _| *other != id || owner != manager.1);
        ensure("S42", tag_of(&answer).is_none() == (owner == manager.1), || {
            format!("the end of lock {id}: {answer:?}")
        })
    }

    /// Sets or removes a value. Some edits are conditional on a current or stale etag or digest of the root.
    fn write_target(
        &mut self,
        expected: &mut ExpectedLocks,
        manager: Manager,
        target: EditTarget,
        value: Option<String>,
    ) -> Result<(), Violation> {
        let (changed, kind) =
            (self.oracle.history.last_state().etag_revisions.revision_of(None), self.rng.below(4));
        let is_stale = kind == 0 && changed > Revision(0);
        let etag = Etag::new(Revision(changed.0 - u64::from(is_stale)), LINEAGE.0);
        let mut conditions = ChangeConditions::default();
        if kind < 2 && changed.0 % 2 == 0 {
            conditions.etags.insert(None, Some(etag));
        } else if kind < 2 {
            let (view, root) =
                (self.oracle.history.last_state().view(manager.1.incarnation), KeyPath::default());
            let digest = if is_stale {
                Default::default()
            } else {
                digest_at(&self.model.schema, &view, &root)
            };
            conditions.contents.push((root, digest));
        }
        let is_locked = expected.blocks(manager.1, target);
        let (rule, wanted) = match is_stale {
            true => ("S43", Some(ErrorTag::OperationFailed)),
            false => ("S42", is_locked.then_some(ErrorTag::InUse)),
        };
        let edit = value
            .as_ref()
            .map_or_else(|| self.model.remove(target), |value| self.model.set(target, value));
        if value.is_none() && wanted.is_none() {
            expected
                .locks
                .values_mut()
                .for_each(|(_, place)| _ = place.take_if(|it| *it == target));
        }
        let must_change = wanted.is_none() && (value.is_some() || self.exists_now(target));
        self.oracle.fates.extend(value.map(|it| (it, Fate::Maybe)));
        let request = Request::EditConfig {
            target: Datastore::Running,
            test_option: TestOption::Unstated,
            edit,
        };
        let answer = self.request_at(manager, request, conditions)?;
        ensure(rule, tag_of(&answer) == wanted, || {
            format!("the edit of {target:?} at {}: {answer:?}", manager.0)
        })?;
        let has_new_id =
            self.oracle.history.last_state().etag_revisions.revision_of(None) > changed;
        ensure("S43", has_new_id == must_change, || {
            format!("the id of the root is wrong after the edit of {target:?}")
        })
    }
}
