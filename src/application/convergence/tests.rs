//! Drives the state machine against model hardware, with seeded faults.

mod hardware;
mod rules;

use self::hardware::{Driver, MODULE};
use super::{
    CommitError, CommitOutcome, Convergence, Freshness, RevisionSpan, StoredConvergence, Terms,
    Version,
};
use crate::application::attach::Attach;
use crate::application::backlog::{Backlog, ChangeTask, NewRevision, WholeContent};
use crate::application::changes::{ChangeRequest, MissedDeletions, last_line};
use crate::application::planted::{Bug, PLANTED};
use quorate_model::api::hook::Proposed;
use quorate_model::base::ids::Revision;
use quorate_model::base::steps::Steps;
use quorate_model::base::time::Timestamp;
use quorate_model::base::unapplied::UnappliedChange;
use quorate_model::datastore::testing::Dice;
use quorate_model::management::view::ApplicationState;
use quorate_model::yang::build::ParsedContent;
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::libyang::compile_for_test;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Seed, Tree};
use serde_json::{Value, json};
use std::sync::Arc;

const SEEDS: u64 = 120;
const ROUNDS: usize = 25;

/// An agent with one application, and the hardware of that.
struct World {
    schema: Arc<Schema>,
    attach: Attach,
    now: Timestamp,
    machine: Convergence,
    /// `None` while the application is away.
    backlog: Option<Backlog>,
    /// The request that the driver has got, and not answered.
    open: Option<Value>,
    /// The content of each revision.
    history: Vec<(Value, Tree)>,
    driver: Driver,
}

impl World {
    /// `terms` are further parameters of `attach`.
    fn new(schema: &Arc<Schema>, mut terms: Value, driver: Driver) -> Self {
        terms["protocol"] = json!(2);
        terms["application"] = json!("driver");
        if terms["subscriptions"].is_null() {
            terms["subscriptions"] = json!([{ "path": "/m:c/bridge" }, { "path": "/m:c/port" }]);
        }

        let mut world = Self {
            attach: Attach::parse(schema, &terms.to_string()).unwrap(),
            schema: Arc::clone(schema),
            now: Timestamp(1),
            machine: Convergence::default(),
            backlog: None,
            open: None,
            history: vec![(json!({}), Tree::empty(Seed(1)))],
            driver,
        };
        world.connect();
        world
    }

    fn version(&self, at: usize) -> Version {
        Version { revision: Revision(at.try_into().unwrap()), tree: self.history[at].1.clone() }
    }

    fn newest(&self) -> Version {
        self.version(self.history.len() - 1)
    }

    fn commit(&mut self, content: Value) {
        let (mut tree, top) = (Tree::empty(Seed(1)), self.schema.top[0]);
        let parser = JsonParser::new(&self.schema, tree.seed, ParsedContent::Configuration);
        let child = parser.value(top, &content.to_string()).unwrap();
        child.into_iter().for_each(|child| tree.root.set(top, child));

        let before = self.newest();
        self.history.push((content, tree));
        let Version { revision, tree } = self.newest();
        self.machine.told(Some(before.clone()), self.newest());
        let Some(backlog) = &mut self.backlog else {
            return self.machine.outlasted(&tree, 1, u64::MAX);
        };

        let change = Arc::new(Proposed {
            before: before.tree,
            after: tree,
            user: String::new(),
            session: None,
            origin: "".into(),
            is_provisional: false,
        });
        let (bytes, prepared, is_own, merged_since) = (1, None, false, None);
        backlog.push(ChangeTask::Commit(NewRevision {
            revision,
            change,
            bytes,
            prepared,
            is_own,
            merged_since,
        }));
    }

    fn connect(&mut self) {
        if self.backlog.is_some() {
            return;
        }

        let instance = self.driver.process.to_string();
        self.attach.instance = self.driver.has_memory.then(|| instance.clone());
        self.machine.connected(Terms::of(&self.attach), Some(instance));
        self.machine.told(Some(self.newest()), self.newest());

        // A short backlog also overflows.
        let (Version { revision, tree }, mut backlog) = (self.newest(), Backlog::new(3));
        backlog.push(ChangeTask::First(WholeContent { revision, tree, is_stale: false }));
        self.backlog = Some(backlog);
    }

    /// The driver may have applied the open request, whose answer is lost.
    fn disconnect(&mut self, has_applied: bool) {
        if let Some(request) = self.open.take().filter(|_| has_applied && !self.driver.hangs) {
            self.driver.apply(&request, self.attach.leftovers);
        }
        self.backlog = None;
        self.machine.disconnected();
    }

    fn restart_agent(&mut self) {
        let stored = self.machine.stored(self.now, Some(self.newest().revision));
        let stored: StoredConvergence = serde_json::from_value(json!(stored)).unwrap();
        self.disconnect(true);
        self.machine = Convergence::of_stored(stored);
        self.machine.expect(Terms::of(&self.attach));

        let RevisionSpan { first, last } = self.machine.to_recall().unwrap();
        let all = (0..self.history.len()).map(|at| self.version(at));
        let found =
            all.filter(|it| (first..=last.unwrap_or(it.revision)).contains(&it.revision)).collect();
        self.machine.recalled(found, true, Some(self.newest()));
    }

    /// Sends the next request, or takes the answer to the open one. Returns false if nothing can happen.
    fn step(&mut self) -> bool {
        if self.open.is_some() {
            return !self.driver.hangs && self.answer();
        }

        let is_due = self.machine.repair_due().is_some_and(|due| due <= self.now);
        let whole = match self.backlog.as_mut().and_then(Backlog::pop) {
            Some(ChangeTask::Commit(NewRevision { revision, change, .. })) => {
                let after = Version { revision, tree: change.after.clone() };
                self.machine.begin_change(self.now, change.before.clone(), after);
                self.send([&change.before, &change.after], None);
                return true;
            }
            Some(ChangeTask::First(content)) => content.version(),
            _ if is_due => self.newest(),
            _ => return false,
        };
        let missed =
            self.machine.begin_whole(self.now, &self.schema, whole.clone(), Freshness::Current);
        self.send([&Tree::empty(Seed(1)), &whole.tree], Some(&missed));
        true
    }

    fn send(&mut self, [before, after]: [&Tree; 2], whole: Option<&MissedDeletions>) {
        let (schema, attach) = (&*self.schema, &self.attach);
        let (id, method, members) =
            (1, "commit", if whole.is_some() { "\"first\":true," } else { "" });
        let request = ChangeRequest { schema, attach, id, method, members, before, after, whole };
        let changes = request.write(&Steps::only(u64::MAX), &mut |_| panic!("a part")).unwrap();
        self.open =
            Some(serde_json::from_slice(&last_line(id, method, members, &changes)).unwrap());
    }

    fn answer(&mut self) -> bool {
        let failures = self.driver.apply(&self.open.take().unwrap(), self.attach.leftovers);
        let named = failures.as_ref().filter(|it| self.driver.names_paths && !it.paths.is_empty());
        let outcome = match failures {
            Some(_) => CommitOutcome::Failed(CommitError { reason: "it has failed", named }),
            None => CommitOutcome::Applied,
        };

        let query = self.machine.paths_needed(outcome);
        let paths = query.map(|it| it.run(&self.schema, &self.attach)).unwrap_or_default();
        self.machine.answered(self.now, &self.schema, outcome, paths);
        true
    }

    fn run_for(&mut self, seconds: u64) {
        for _ in 0..=seconds {
            while self.step() {}
            self.now = self.now.plus_ms(1000);
        }
        if let Some((version, query)) = self.machine.pending_needed(self.now) {
            self.machine.set_pending(version, query.run(&self.schema, &self.attach));
        }
    }

    fn shown(&self) -> ApplicationState {
        let mut shown = ApplicationState::default();
        self.machine.show(self.now, &mut shown);
        shown
    }

    fn describe(&self, round: usize) -> String {
        let Driver { fails, hangs, names_paths, has_memory, .. } = self.driver;
        let (leftovers, link) = (self.attach.leftovers, self.machine.link);
        format!(
            "round {round}, {leftovers:?}, {link:?}, fails {fails}, hangs {hangs}, \
            names {names_paths}, remembers {has_memory}"
        )
    }

    /// Checks that the list has each difference between the hardware and running.
    fn check_named(&self) -> Result<(), String> {
        let shown = self.shown();
        for path in self.driver.differences(&self.history.last().unwrap().0) {
            let is_named = shown.unapplied.iter().any(|it| {
                it.path == path
                    || it.change == UnappliedChange::Unknown && path.starts_with(&it.path)
            });
            if !is_named {
                return Err(format!("{path} differs, but the list is {:?}", shown.unapplied));
            }
        }
        Ok(())
    }

    fn inject_fault(&mut self, dice: &mut Dice) {
        match dice.below(12) {
            0 => self.driver.fails = !self.driver.fails,
            1 => self.driver.hangs = dice.below(2) == 0,
            2 => self.disconnect(dice.below(2) == 0),
            3 => {
                self.disconnect(dice.below(2) == 0);
                self.driver.restart();
            }
            4 => self.restart_agent(),
            5 | 6 => self.connect(),
            7 => (0..dice.below(4)).for_each(|_| _ = self.step()),
            _ => self.commit(hardware::random_content(dice)),
        }
    }
}

/// Returns the first violation of the rule.
fn run(schema: &Arc<Schema>, seed: u64) -> Result<(), String> {
    let dice = &mut Dice(seed);
    let leftovers = ["report", "send", "sweep"][dice.below(3)];
    let driver = Driver::new(dice.below(2) == 0, dice.below(2) == 0);
    let mut world = World::new(schema, json!({ "leftovers": leftovers }), driver);

    for round in 0..ROUNDS {
        (0..=dice.below(5)).for_each(|_| world.inject_fault(dice));
        world.run_for(31);
        world.check_named().map_err(|why| format!("{}: {why}", world.describe(round)))?;
    }

    world.driver.fails = false;
    world.driver.hangs = false;
    world.connect();
    world.run_for(120);
    world.check_named()?;

    // Only a program that has not opted in may keep leftovers.
    let shown = world.shown();
    let is_excused = |change| leftovers == "report" && change == UnappliedChange::Delete;
    let is_equal = shown.unapplied.iter().all(|it| is_excused(it.change));
    if !is_equal || shown.alarm.is_some() && shown.unapplied.is_empty() {
        return Err(format!("the hooks work, but the state is {shown:?}"));
    }
    Ok(())
}

fn violations(bug: Option<Bug>) -> impl Iterator<Item = String> {
    PLANTED.set(bug);
    let schema = compile_for_test(&[("m", MODULE)]);
    (0..SEEDS)
        .filter_map(move |seed| run(&schema, seed).err().map(|why| format!("seed {seed}: {why}")))
}

#[test]
fn the_hardware_equals_running_or_each_difference_is_named() {
    let found: Vec<String> = violations(None).collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn each_planted_bug_is_found() {
    for bug in
        [Bug::SuccessEndsAlarm, Bug::DeletionsLast, Bug::DeletionsForgotten, Bug::HangUnnoticed]
    {
        assert!(violations(Some(bug)).next().is_some(), "{bug:?}");
    }
}
