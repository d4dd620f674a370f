//! The role of an active-only application, as the agent has ordered it (PROTOCOL AO).

use quorate_model::api::hook::{RoleCommand, RoleStep};
use quorate_model::base::ids::{Lineage, Term};
use quorate_model::base::time::Timestamp;

/// The part of one application in programming the shared hardware.
#[derive(Debug, Default)]
pub(super) struct RoleState {
    /// False for an ordinary application, which always gets hooks.
    pub(super) is_active_only: bool,
    pub(super) member_leads: bool,
    /// `None` while it is absent, and until the first order of its connection.
    leadership: Option<(Lineage, Term)>,
    /// The number of the tenure, and the end of its permit.
    tenure: Option<(u64, Timestamp)>,
}

/// The role that an application is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RoleStatus {
    pub(crate) role: Role,
    pub(crate) lineage: Lineage,
    pub(crate) term: Term,
    /// The time at which an active one pauses, unless its permit is extended.
    pub(crate) until: Option<Timestamp>,
}

/// Whether hooks may begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Active,
    /// The permit has lapsed, but no other member has been active.
    Paused,
    Standby,
}

impl RoleState {
    /// Begins or ends a connection.
    pub(super) fn forget_orders(&mut self) {
        self.leadership = None;
        self.tenure = None;
    }

    pub(super) fn apply_role_order(&mut self, RoleCommand { lineage, term, step }: RoleCommand) {
        self.leadership = Some((lineage, term));
        self.tenure = match step {
            RoleStep::Standby => None,
            RoleStep::Activate { tenure, until } => Some((tenure, until)),
            RoleStep::Extend(until) => self.tenure.map(|(number, _)| (number, until)),
            RoleStep::Repeat => self.tenure,
        };
    }

    pub(super) fn tenure(&self) -> Option<u64> {
        self.tenure.map(|(number, _)| number)
    }

    pub(super) fn gets_hooks(&self) -> bool {
        !self.is_active_only || self.tenure.is_some()
    }

    /// Returns whether this member answers for the hardware. A new leader does before it is active.
    pub(super) fn is_responsible(&self) -> bool {
        self.gets_hooks() || self.member_leads
    }

    pub(super) fn is_paused(&self, now: Timestamp) -> bool {
        self.tenure.is_some_and(|(_, until)| now >= until)
    }

    pub(super) fn status(&self, now: Timestamp) -> Option<RoleStatus> {
        let (lineage, term) = self.leadership?;
        let (role, until) = match self.tenure {
            None => (Role::Standby, None),
            Some(_) if self.is_paused(now) => (Role::Paused, None),
            Some((_, until)) => (Role::Active, Some(until)),
        };
        Some(RoleStatus { role, lineage, term, until })
    }
}

impl Role {
    /// Returns the value of the parameter `role`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Paused => "paused",
            Self::Standby => "standby",
        }
    }
}
