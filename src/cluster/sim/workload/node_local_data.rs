//! Node-local data. In some runs, clients change the container `d`, in which shared and node-local data
//! refer to each other. The checks here know its constraints by themselves (S25).

use super::applications::ApplicationMix;
use super::plans::Action;
use crate::agent::event::{Answer, SessionEvent};
use crate::replication::entry::{Body, Decision, LayoutChange};
use crate::replication::state::{LockTarget, State};
use crate::rules::Rule;
use crate::rules::Rules;
use crate::sim::DRAIN_US;
use crate::sim::checks::confirmed::Transition;
use crate::sim::checks::history::{History, is_rollback_step};
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::model::{Model, TARGETS};
use crate::sim::world::{MS, World};
use quorate_model::base::ids::{LogIndex, Revision, SessionKey};
use quorate_model::datastore::apply::apply_edit;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::layout::DataClass;
use quorate_model::datastore::running::OwnerNames;
use quorate_model::document::read_fragment;
use quorate_model::request::error::ErrorInfo;
use quorate_model::request::operations::{
    ClusterRequest, Commit, Datastore, Request, TestOption, ViewScope,
};
use quorate_model::yang::tree::{ChildRef, Tree};
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet};

/// The nodes in `d` that are always node-local. `motd` changes its class.
const LOCAL: [&str; 3] = ["hostname", "ifs", "home"];
/// The names of interfaces and of VRFs.
const NAMES: [&str; 3] = ["a", "b", "c"];

/// A request about node-local data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::sim) enum ViewAction {
    /// Edits `d` with this XML. With a number, it also writes the shared edit target with this number.
    Edit(ViewScope, String, Option<usize>),
    /// Writes a new host name to the candidate.
    Stage,
    Commit,
    Restore(ViewScope, Revision),
    Layout(DataClass),
    Forget(String),
}

/// The request of a client.
pub(in crate::sim) struct ViewRequest {
    member: SmolStr,
    /// The revision that its node had at the time, or when the candidate was edited.
    since: Revision,
    edit: Option<Edit>,
    restored: Option<Revision>,
}

/// The values of the nodes in `d`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::sim) struct DeviceValues(BTreeMap<String, BTreeSet<String>>);

impl DeviceValues {
    pub(in crate::sim) fn from_view(model: &Model, view: &Tree) -> Self {
        let children = view.root.container(model.device).into_iter().flat_map(|it| it.iter());
        let values = children.map(|(node, child)| {
            let values = match child {
                ChildRef::Leaf(text) => [text.to_owned()].into(),
                ChildRef::LeafList(list) => list.iter().map(|(_, it)| it.to_string()).collect(),
                _ => BTreeSet::new(),
            };
            (model.schema.node(node).name.to_string(), values)
        });
        Self(values.collect())
    }

    /// Removes and returns the values of a node.
    pub(in crate::sim) fn take(&mut self, name: &str) -> BTreeSet<String> {
        self.0.remove(name).unwrap_or_default()
    }

    fn is_valid(&self) -> bool {
        let refers = |from, to| {
            self.0.get(from).is_none_or(|it| self.0.get(to).is_some_and(|all| it.is_subset(all)))
        };
        refers("uplink", "ifs") && refers("home", "vrfs")
    }
}

/// Returns whether the run with this seed has node-local data.
pub(in crate::sim) fn has_views(seed: u64) -> bool {
    seed % 11 == 1 && seed > 100
}

/// Returns the XML that removes a node of `d`.
pub(in crate::sim) fn remove(name: &str, value: &str) -> String {
    format!(
        "<{name} xmlns:n='{}' n:operation='remove'>{value}</{name}>",
        quorate_model::base::BASE_NAMESPACE
    )
}

impl History {
    fn device(&self, state: &State, member: &str) -> DeviceValues {
        DeviceValues::from_view(&self.model, &state.running.view(member))
    }

    /// Checks that an entry changes only the views that it should, and leaves valid ones valid.
    pub(in crate::sim) fn check_views(
        &self,
        index: LogIndex,
        body: &Body,
        change: Transition<'_>,
    ) -> Result<(), Violation> {
        let Transition { before, after } = change;
        let is_undone = match body {
            Body::Decision(decision) => is_rollback_step(decision),
            _ => before.confirmed.is_some() && after.confirmed.is_none(),
        };
        if is_undone || after.running.layout().is_none() {
            return Ok(());
        }
        if let Body::Decision(decision) = body {
            return self.check_decision(index, decision, change);
        }
        for name in before
            .running
            .view_names(&before.member_names())
            .iter()
            .chain(before.members.iter().map(|it| &it.name))
        {
            let may_change = before.member_named(name).is_none()
                && match body {
                    Body::Layout { change: LayoutChange::Forget(gone), .. } => gone == name,
                    other => matches!(other, Body::Layout { .. }),
                };
            ensure(
                "S25",
                may_change || self.device(before, name) == self.device(after, name),
                || format!("{index} is no decision, but changes the view of {name}"),
            )?;
        }
        Ok(())
    }

    fn check_decision(
        &self,
        index: LogIndex,
        decision: &Decision,
        Transition { before, after }: Transition<'_>,
    ) -> Result<(), Violation> {
        let intent =
            decision.request.message_id.as_ref().and_then(|id| self.intents.get(id.as_str()));
        let member = match intent {
            // The candidate of the cluster may have the node-local edits of another member (Q5).
            _ if decision.empties_candidate => decision.member(),
            Some(intent) => &intent.member,
            None => &decision.origin,
        };
        let edited = intent.and_then(|it| it.edit.as_ref()).map(|edit| {
            apply_edit(&self.model.schema, &before.running.view(member), edit)
                .expect("an edit that fits")
                .tree
        });
        let restored =
            intent.and_then(|it| self.states().find(|state| Some(state.revision) == it.restored));
        let expected = edited.or_else(|| restored.map(|state| state.running.view(member)));
        let found = self.device(after, member);
        let is_expected =
            expected.is_none_or(|it| DeviceValues::from_view(&self.model, &it) == found);
        ensure("S25", is_expected && found.is_valid(), || {
            format!("{index} gives {member} the wrong view: {found:?}")
        })?;
        let is_blocked =
            decision.request.author.is_provisional() && before.lock(LockTarget::Running).is_some();
        ensure("S10", !is_blocked, || format!("{index} is provisional, and passes a lock"))?;
        for name in
            before.running.view_names(&before.member_names()).iter().filter(|it| *it != member)
        {
            let [old, new] = [before, after].map(|state| self.device(state, name));
            let is_kept = LOCAL.iter().all(|node| old.0.get(*node) == new.0.get(*node));
            ensure("S25", is_kept, || {
                format!("{index} is for {member}, but changes the data of {name}")
            })?;
            let stays_valid =
                new.is_valid() || !old.is_valid() || before.member_named(name).is_none();
            ensure("S25", stays_valid, || format!("{index} makes the view of {name} invalid"))?;
        }
        Ok(())
    }

    /// Checks that committed states with equal digests have equal views (S25).
    pub(in crate::sim) fn check_digests(&self, rules: Rules) -> Result<(), Violation> {
        let mut by_digest = BTreeMap::new();
        for state in self.states() {
            let names = if rules.hold(Rule::DigestHasNames) {
                OwnerNames::Covered
            } else {
                OwnerNames::Omitted
            };
            let digest = state.running.digest_with(&self.model.schema, names);
            let later = *by_digest.entry(digest.0).or_insert(state);
            for member in state.members.iter() {
                let name = &member.name;
                ensure("S25", state.running.view(name) == later.running.view(name), || {
                    format!(
                        "the revisions {} and {} have the same digest, but differ for {name}",
                        state.revision, later.revision
                    )
                })?;
            }
        }
        Ok(())
    }

    /// Returns the views of a member from now back to a revision.
    fn devices_since(&self, since: Revision, member: &str) -> Vec<DeviceValues> {
        self.states()
            .take_while(|state| state.revision >= since)
            .map(|state| self.device(state, member))
            .collect()
    }
}

impl World {
    /// Returns the next plan of a client for node-local data.
    pub(in crate::sim) fn plan_in_views(&mut self) -> Vec<Action> {
        use Action::{Discard, Lock, Unlock, View};
        let state = self.oracle.history.last_state();
        if state.running.layout().is_none() {
            // With an uplink, the view of a new member is invalid.
            let xml = "<ifs>a</ifs><ifs>b</ifs><uplink>a</uplink>".to_owned();
            let first = ViewAction::Edit(ViewScope::default(), xml, None);
            return vec![
                View(first),
                View(ViewAction::Layout(DataClass::Shared)),
                Action::Sleep(50 * MS),
            ];
        }
        let names = state.running.view_names(&state.member_names());
        let (revision, other) = (state.revision, names[self.rng.index_below(names.len())].clone());
        let member = (self.rng.below(3) == 0).then(|| other.clone());
        let (scope, value) = (ViewScope { member, is_local: false }, self.next_value(0));
        let on_candidate = |steps: Vec<Action>| {
            [
                vec![Lock(Datastore::Candidate), Discard, View(ViewAction::Stage)],
                steps,
                vec![Discard, Unlock(Datastore::Candidate)],
            ]
            .concat()
        };
        let action = match self.rng.below(40) {
            0..18 => {
                let xml = self.device_edit() + &self.device_edit();
                ViewAction::Edit(
                    scope,
                    xml,
                    Some(self.rng.index_below(2 * TARGETS)).filter(|it| *it < TARGETS),
                )
            }
            18..26 => {
                // The checks for applications know nothing about changes without a revision.
                let is_local = self.profile.app_mix == ApplicationMix::Absent;
                ViewAction::Edit(
                    ViewScope { is_local, ..scope },
                    format!("<hostname>{value}</hostname>"),
                    None,
                )
            }
            26..30 => {
                return on_candidate(vec![
                    Action::Sleep(self.rng.below(100 * MS)),
                    View(ViewAction::Commit),
                ]);
            }
            30 => {
                return on_candidate(vec![
                    Action::CommitConfirmed { timeout_s: 1, persist: None },
                    Action::Cancel { persist_id: None },
                ]);
            }
            31..35 => ViewAction::Restore(
                scope,
                Revision(revision.0.saturating_sub(self.rng.below(8)).max(1)),
            ),
            35..37 => ViewAction::Layout(DataClass::Local),
            37..39 => ViewAction::Layout(DataClass::Shared),
            _ => ViewAction::Forget(other.to_string()),
        };
        vec![View(action), Action::Read]
    }

    /// Returns a random edit of one node of `d`.
    fn device_edit(&mut self) -> String {
        let name = NAMES[self.rng.index_below(NAMES.len())];
        let node =
            ["vrfs", "vrfs", "ifs", "ifs", "uplink", "home", "motd"][self.rng.index_below(7)];
        if self.rng.below(4) == 0 { remove(node, name) } else { format!("<{node}>{name}</{node}>") }
    }

    /// Sends a request about node-local data.
    pub(in crate::sim) fn perform_in_view(
        &mut self,
        c: usize,
        session: SessionKey,
        action: ViewAction,
    ) -> Result<(), Violation> {
        let (node, message_id) = (&self.nodes[self.clients[c].node], self.next_reply.to_string());
        let since = node.process.as_ref().map_or(Revision(0), |process| process.agent.revision());
        let mut intent =
            ViewRequest { member: node.name.as_str().into(), since, edit: None, restored: None };
        let edit_of =
            |xml: &str| read_fragment(&format!("<d xmlns='urn:m'>{xml}</d>"), &self.model.schema);
        let edit = |target, edit| {
            Ok(Request::EditConfig { target, test_option: TestOption::Unstated, edit })
        };
        let (scope, request) = match action.clone() {
            ViewAction::Edit(scope, xml, edit_target) => {
                // The same node can be in it twice.
                let Ok(mut content) = edit_of(&xml) else { return self.next(c) };
                let shared = edit_target
                    .map(|it| self.model.set(self.model.target_at(it), &format!("v.{message_id}")));
                content.nodes.extend(shared.into_iter().flat_map(|it| it.nodes));
                intent.edit = Some(content.clone());
                (scope, edit(Datastore::Running, content))
            }
            ViewAction::Stage => {
                let content =
                    edit_of(&format!("<hostname>s.{message_id}</hostname>")).expect("a valid edit");
                self.clients[c].staged_at = since;
                (ViewScope::default(), edit(Datastore::Candidate, content))
            }
            ViewAction::Commit => {
                intent.since = self.clients[c].staged_at;
                (ViewScope::default(), Ok(Request::Commit(Commit::default())))
            }
            ViewAction::Restore(scope, revision) => {
                intent.restored = Some(revision);
                (scope, Err(ClusterRequest::Rollback { revision: revision.0 }))
            }
            ViewAction::Layout(class) => {
                let paths =
                    LOCAL.map(|node| (node, DataClass::Local)).into_iter().chain([("motd", class)]);
                let paths = paths.map(|(node, class)| (format!("/m:d/{node}"), class)).collect();
                (ViewScope::default(), Err(ClusterRequest::SetLayout { paths }))
            }
            ViewAction::Forget(member) => {
                (ViewScope::default(), Err(ClusterRequest::Forget { member }))
            }
        };
        intent.member = scope.member.clone().unwrap_or(intent.member);
        self.oracle.history.intents.insert(message_id.clone(), intent);
        let event = match request {
            Ok(request) => SessionEvent::Request {
                conditions: Default::default(),
                session,
                message_id,
                request,
                transaction: None,
                scope,
            },
            Err(request) => super::clients::operation(session, message_id, request, scope),
        };
        self.send_request(c, Some(Action::View(action)), None, event);
        Ok(())
    }

    /// Checks that a refusal has a reason. `message_id` is that of the request.
    pub(in crate::sim) fn view_answered(
        &mut self,
        message_id: u64,
        action: &ViewAction,
        answer: &Answer,
    ) -> Result<(), Violation> {
        let (history, counts) = (&self.oracle.history, &mut self.oracle.counts);
        counts.in_views += u64::from(*answer == Answer::Ok);
        counts.provisional += u64::from(*answer == Answer::Provisional);
        let (Answer::Errors(errors), intent) = (answer, &history.intents[&message_id.to_string()])
        else {
            return Ok(());
        };
        for error in errors {
            let is_right = match (error.app_tag.as_deref(), error.info.first()) {
                (Some("quorate:other-view"), Some(ErrorInfo::Quorate { text: member, .. })) => {
                    counts.other_views += 1;
                    history.devices_since(intent.since, member).iter().any(DeviceValues::is_valid)
                }
                (Some("quorate:conflict"), _) if *action == ViewAction::Commit => {
                    let views = history.devices_since(intent.since, &intent.member);
                    views.iter().any(|view| view.0.get("hostname") != views[0].0.get("hostname"))
                }
                _ => !error.message.contains("does not fit the data of the leader"),
            };
            ensure("S25", is_right, || {
                format!("{action:?} is refused without a reason: {}", error.message)
            })?;
        }
        Ok(())
    }

    /// Repairs the views of new members, and waits until all participants use running again (V2).
    pub(in crate::sim) fn repair_views(&mut self) -> Result<(), Violation> {
        self.profile.refusal_rate = 0;
        let end = self.time + 2 * DRAIN_US;
        while let Some(n) = self.members().into_iter().find(|n| !self.uses_running(*n)) {
            ensure("V2", self.time < end, || {
                format!("the view of {n} is invalid, or its participants use another one")
            })?;
            if self.clients[0].is_idle() && !self.has_valid_view(n) {
                let xml =
                    NAMES.map(|name| format!("<ifs>{name}</ifs>")).concat() + &remove("home", "");
                self.send_client(
                    0,
                    n,
                    vec![Action::View(ViewAction::Edit(ViewScope::default(), xml, None))],
                );
            }
            self.run_until(self.time + 50 * MS)?;
        }
        self.wait_for_clients()
    }

    fn has_valid_view(&self, n: usize) -> bool {
        self.oracle.history.device(self.oracle.history.last_state(), &self.nodes[n].name).is_valid()
    }

    fn uses_running(&self, n: usize) -> bool {
        let (node, running) = (&self.nodes[n], &self.oracle.history.last_state().running);
        let mut participants = node.process.iter().flat_map(|process| &process.participants);
        self.has_valid_view(n)
            && node
                .process
                .iter()
                .flat_map(|process| &process.published)
                .all(|it| it.view.provisional.is_none())
            && participants.all(|it| it.uses(&running.view(&node.name)))
    }

    /// Returns the name of a removed member for a new node, which then gets its node-local data.
    pub(in crate::sim) fn free_name(&self) -> Option<String> {
        let state = self.oracle.history.last_state();
        let is_used = |name: &str| {
            state.member_named(name).is_some()
                || self.nodes.iter().any(|node| node.name == name && !node.is_gone)
                || self
                    .clients
                    .iter()
                    .any(|client| client.intends(|it| *it == Action::RemoveMember(name.to_owned())))
        };
        state.running.owners().find(|name| !is_used(name)).map(SmolStr::to_string)
    }
}
