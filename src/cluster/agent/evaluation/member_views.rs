//! The effect of a change on the views of the members (PROTOCOL D3, D4).

use crate::agent::errors;
use crate::replication::state::State;
use crate::rules::{Rule, Rules};
use quorate_model::base::limits::FOOTPRINT_ROOTS_MAX;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::running::{MemberNames, Running};
use quorate_model::request::error::RequestError;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{DiffBase, KeyPath, Tree, diff_within};
use quorate_model::yang::validate::{Before, Index, Settled, TreeBefore, settle};
use smol_str::SmolStr;
use std::collections::BTreeMap;

/// Running, and the member in whose view a change is made.
#[derive(Debug, Clone)]
pub(in crate::agent) struct ChangeView {
    pub(in crate::agent) running: Running,
    pub(in crate::agent) member: SmolStr,
    /// There are none if everything is shared.
    members: MemberNames,
}

/// The changed paths in the view of each member. If there are too many, their parents take their place.
#[derive(Debug, Clone)]
pub(in crate::agent) enum ChangedPaths {
    /// Everything is shared.
    Everywhere(Vec<KeyPath>),
    ByMember(BTreeMap<SmolStr, Vec<KeyPath>>),
}

/// Validation indexes. Each of them fits every view, but is quickest for the one that it was made for.
#[derive(Debug, Clone)]
pub(in crate::agent) struct Indexes {
    /// For the view of this member, and for members that have no index yet.
    pub(in crate::agent) own: Index,
    pub(in crate::agent) others: BTreeMap<SmolStr, Index>,
}

/// The effect of a change in one member's view on the views of all members.
pub(in crate::agent) struct EffectOnViews {
    pub(in crate::agent) result: Running,
    pub(in crate::agent) paths: ChangedPaths,
    /// The indexes of the other views that had to be validated.
    pub(in crate::agent) indexes: BTreeMap<SmolStr, Index>,
    /// The errors of the first view that would become invalid.
    pub(in crate::agent) violations: Vec<RequestError>,
}

/// Everything that is needed to validate the views of other members.
pub(in crate::agent) struct OtherViews<'a> {
    pub(in crate::agent) schema: &'a Schema,
    pub(in crate::agent) views: &'a ChangeView,
    pub(in crate::agent) indexes: &'a Indexes,
    pub(in crate::agent) rules: Rules,
}

impl ChangeView {
    pub(in crate::agent) fn new(state: &State, member: &str) -> Self {
        let members = state.running.layout().map(|_| state.member_names()).unwrap_or_default();
        Self { running: state.running.clone(), member: member.into(), members }
    }

    /// Returns the view of the member.
    pub(in crate::agent) fn view(&self) -> Tree {
        self.running.view(&self.member)
    }

    /// Returns whether the view of the member is known to be valid.
    pub(in crate::agent) fn is_valid(&self) -> bool {
        let record = self.members.iter().find(|(name, _)| *name == self.member);
        self.running.is_valid_for(&self.member, record.map(|(_, incarnation)| *incarnation))
    }

    /// Returns whether a result on this view is still correct for a state with the same revision. Members can
    /// join without a revision, and before the first revision, the layout can change without one.
    pub(in crate::agent) fn is_current_for(&self, state: &State) -> bool {
        self.running.has_layout_of(&state.running)
            && (self.running.layout().is_none() || self.members == state.member_names())
    }
}

impl ChangedPaths {
    /// Returns the paths at which the views of the members of `state` differ between two configurations.
    pub(in crate::agent) fn between(state: &State, one: &Running, other: &Running) -> Self {
        let paths_for = |name: &str| {
            crate::agent::request::validation::changed_paths(&one.view(name), &other.view(name))
        };
        if one.layout().or(other.layout()).is_none() {
            return Self::Everywhere(paths_for(""));
        }
        Self::ByMember(
            state
                .members
                .iter()
                .map(|member| (member.name.clone(), paths_for(&member.name)))
                .collect(),
        )
    }

    pub(in crate::agent) fn in_view_of(&self, member: &str) -> &[KeyPath] {
        match self {
            Self::Everywhere(paths) => paths,
            Self::ByMember(paths) => paths.get(member).map_or(&[], Vec::as_slice),
        }
    }

    pub(in crate::agent) fn is_empty(&self) -> bool {
        match self {
            Self::Everywhere(paths) => paths.is_empty(),
            Self::ByMember(paths) => paths.values().all(Vec::is_empty),
        }
    }
}

impl Indexes {
    pub(in crate::agent) fn for_member(&self, member: &str) -> &Index {
        self.others.get(member).unwrap_or(&self.own)
    }
}

impl OtherViews<'_> {
    /// Returns the effect of a change that leads to the view `after`, and touches `paths` in it.
    /// The other views are validated unless this one has `violations`.
    pub(in crate::agent) fn apply_to_views(
        &self,
        after: &Tree,
        paths: Vec<KeyPath>,
        mut violations: Vec<RequestError>,
        steps: &Steps<'_>,
    ) -> Result<EffectOnViews, Stopped> {
        let ChangeView { running, member, members } = self.views;
        let (result, mut indexes) =
            (running.with_view(member, after.clone(), self.rules.local_owner()), BTreeMap::new());
        let Some(layout) = running.layout() else {
            return Ok(EffectOnViews {
                result,
                paths: ChangedPaths::Everywhere(paths),
                indexes,
                violations,
            });
        };
        let mut by_member = BTreeMap::from([(member.clone(), paths)]);
        let is_shared = !running.shared.root.known_equal(&result.shared.root);
        for (name, incarnation) in members.iter().filter(|(name, _)| is_shared && name != member) {
            let (before, after) = (running.view(name), result.view(name));
            let paths = diff_within(&before, &after, steps)?.roots(FOOTPRINT_ROOTS_MAX);
            if violations.is_empty()
                && layout.is_crossed_by(self.schema, &paths)
                && self.rules.hold(Rule::EveryViewValid)
            {
                let may_be_invalid = !running.is_valid_for(name, Some(*incarnation))
                    && self.rules.hold(Rule::InvalidBlocksNobody);
                match self.validate_view(name, [&before, &after], Before::Valid, steps)? {
                    Ok((_, index)) => drop(indexes.insert(name.clone(), index)),
                    Err(_)
                        if may_be_invalid
                            && self
                                .validate_view(name, [&before; 2], Before::Unknown, steps)?
                                .is_err() => {}
                    Err(errors) => violations.extend(
                        errors::from_data_errors(errors)
                            .into_iter()
                            .map(|error| errors::in_other_view(name, error)),
                    ),
                }
            }
            by_member.insert(name.clone(), paths);
        }
        Ok(EffectOnViews { result, paths: ChangedPaths::ByMember(by_member), indexes, violations })
    }

    /// Validates a view. A false `when` is an error here, because a change must not delete the data of
    /// other members.
    fn validate_view(
        &self,
        member: &str,
        [before, after]: [&Tree; 2],
        validity: Before,
        steps: &Steps<'_>,
    ) -> Result<Settled, Stopped> {
        let before = TreeBefore {
            tree: &DiffBase::new(before),
            validity,
            index: self.indexes.for_member(member),
        };
        settle(self.schema, before, after, &|_| Ok(true), steps)
    }
}
