//! Compares two members as successors of a leader (PROTOCOL L20).

use crate::base::cluster::unapplied::{
    ApplicationReport, Fitness, UnappliedCause, UnappliedChange, UnappliedPath,
};
use crate::state::view::{ApplicationPresence, ApplicationState};
use crate::yang::schema::Schema;
use std::collections::{BTreeMap, BTreeSet};

/// The entries that a member may lack under load, and still count as caught up.
pub(crate) const LAG_MAX: u64 = 1024;

/// The paths that a message names.
const NAMED_PATHS_MAX: usize = 3;

/// The configuration that the device of a member has not applied, by the names of its required applications.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeviceBacklog(pub BTreeMap<String, ApplicationBacklog>);

/// The configuration that one application has not applied.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ApplicationBacklog {
    /// True if it is absent, starts, hangs or keeps restarting, so that it applies nothing.
    is_down: bool,
    paths: BTreeSet<String>,
    /// True if it may lack more than these paths.
    is_truncated: bool,
    /// The reasons of its failures, without their digits, which differ between members.
    reasons: BTreeSet<String>,
}

/// A member that could lead.
#[derive(Debug, Clone, Copy)]
pub struct Successor<'a> {
    /// The entries of the log that it lacks.
    pub lag: u64,
    pub device: &'a DeviceBacklog,
}

/// The effect of choosing one member instead of another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison {
    pub loses: Shortfall,
    pub gains: Shortfall,
}

/// The part that one member lacks, and another one has. The order is that of their weight.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shortfall {
    None,
    /// A list is truncated, or the members have different applications.
    Unproven,
    Device(DeviceGap),
    Log,
}

/// The configuration that an application has applied on one member, but not on another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceGap {
    application: String,
    is_down: bool,
    paths: Vec<String>,
}

/// Returns what `one` loses and gains as a successor, compared with `other`. The log counts more than the
/// device, but a member that keeps up counts as complete.
pub fn compare(one: Successor<'_>, other: Successor<'_>) -> Comparison {
    let [own_lag, other_lag] = [one.lag, other.lag].map(|lag| lag.max(LAG_MAX));
    let shortfall = |lag, rival_lag| if lag > rival_lag { Shortfall::Log } else { Shortfall::None };
    if own_lag != other_lag {
        let (loses, gains) = (shortfall(own_lag, other_lag), shortfall(other_lag, own_lag));
        return Comparison { loses, gains };
    }

    let loses = one.device.shortfall_against(other.device);
    let gains = other.device.shortfall_against(one.device);
    Comparison { loses, gains }
}

impl<'a> From<&'a DeviceBacklog> for Successor<'a> {
    /// Returns a member that keeps up with the log.
    fn from(device: &'a DeviceBacklog) -> Self {
        Self { lag: 0, device }
    }
}

impl Comparison {
    /// Returns whether the member is known to lack a strict subset of what the other one lacks.
    pub fn is_clearly_better(&self) -> bool {
        self.loses == Shortfall::None && self.gains.is_proven()
    }

    /// Returns whether the member is the better guess, if one of the two must lead.
    pub fn is_preferable(&self) -> bool {
        self.gains.weight() > self.loses.weight()
    }
}

impl Shortfall {
    fn is_proven(&self) -> bool {
        matches!(self, Self::Device(_) | Self::Log)
    }

    fn weight(&self) -> u8 {
        match self {
            Self::None => 0,
            Self::Unproven => 1,
            Self::Device(_) => 2,
            Self::Log => 3,
        }
    }
}

impl DeviceGap {
    /// Returns the gap without its paths, which can contain data.
    pub fn concealed(self) -> Self {
        Self { paths: Vec::new(), ..self }
    }

    /// Returns the gap without the secret keys in its paths.
    pub fn masked(self, schema: &Schema) -> Self {
        let paths = self.paths.iter().map(|path| schema.masked_path_text(path)).collect();
        Self { paths, ..self }
    }

    /// Returns a clause about the `member` that has the gap.
    pub fn text(&self, member: &str) -> String {
        let backlog = match &*self.paths {
            _ if self.is_down => return format!("{} does not work on {member}", self.application),
            [] => "the configuration".to_owned(),
            paths if paths.len() <= NAMED_PATHS_MAX => paths.join(", "),
            paths => {
                let named = Vec::from_iter(paths.iter().take(NAMED_PATHS_MAX).map(String::as_str));
                format!("{} and more", named.join(", "))
            }
        };
        format!("{} on {member} has not applied {backlog}", self.application)
    }
}

impl DeviceBacklog {
    /// Returns the backlog from the reports of a member.
    pub fn from_reports<'a>(reports: impl IntoIterator<Item = &'a ApplicationReport>) -> Self {
        // The paths that only wait change with each commit, and say no more than `is_down`.
        let failed = |it: &'a ApplicationReport| {
            it.unapplied.iter().filter(|it| it.cause == UnappliedCause::Failed)
        };
        let backlog = |it: &'a ApplicationReport| match it.fitness {
            Fitness::Irrelevant => None,
            Fitness::Fit(_) => Some(ApplicationBacklog::default()),
            Fitness::Unfit => Some(ApplicationBacklog::new(it.is_out, it.has_failed, failed(it))),
            Fitness::Stuck(_) => Some(ApplicationBacklog::new(it.is_out, true, failed(it))),
        };
        Self(reports.into_iter().filter_map(|it| Some((it.name.clone(), backlog(it)?))).collect())
    }

    /// Returns the backlog of the applications of this node.
    pub fn from_states(states: &[ApplicationState]) -> Self {
        let backlog = |it: &ApplicationState| {
            use ApplicationPresence::{Linked, Present, Standby};
            let works = matches!(it.presence, Present | Linked | Standby);
            ApplicationBacklog::new(
                !works || it.keeps_restarting,
                it.alarm.is_some(),
                &it.unapplied,
            )
        };
        Self(
            states
                .iter()
                .filter(|it| it.is_required)
                .map(|it| (it.name.clone(), backlog(it)))
                .collect(),
        )
    }

    pub fn is_fully_applied(&self) -> bool {
        self.0.values().all(ApplicationBacklog::is_empty)
    }

    /// Returns whether a required application applies nothing.
    pub fn is_down(&self) -> bool {
        self.0.values().any(|it| it.is_down)
    }

    /// Returns the paths that are known one by one.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.0.values().flat_map(|it| &it.paths).map(String::as_str)
    }

    pub fn add(&mut self, more: &Self) {
        for (name, more) in &more.0 {
            let own = self.0.entry(name.clone()).or_default();
            own.is_down |= more.is_down;
            own.is_truncated |= more.is_truncated;
            own.paths.extend(more.paths.iter().cloned());
            own.reasons.extend(more.reasons.iter().cloned());
        }
    }

    fn shortfall_against(&self, other: &Self) -> Shortfall {
        let troubled = self.0.iter().filter(|(_, backlog)| !backlog.is_empty());
        let each = troubled.map(|(name, backlog)| {
            other
                .0
                .get(name)
                .map_or(Shortfall::Unproven, |other| backlog.shortfall_against(name, other))
        });
        each.max_by_key(Shortfall::weight).unwrap_or(Shortfall::None)
    }
}

impl ApplicationBacklog {
    /// Returns the backlog of an application with these unapplied paths. A leftover does not count, since
    /// the device has all that is configured. If it `has_failed` without any path, it may lack anything.
    pub fn new<'a>(
        is_down: bool,
        has_failed: bool,
        unapplied: impl IntoIterator<Item = &'a UnappliedPath>,
    ) -> Self {
        let mut backlog = Self { is_down, ..Self::default() };
        for it in unapplied.into_iter().filter(|it| it.cause != UnappliedCause::Missed) {
            backlog.reasons.extend(it.reason.iter().map(|text| text.replace(char::is_numeric, "")));
            if it.change == UnappliedChange::Unknown {
                backlog.is_truncated = true;
            } else {
                backlog.paths.insert(it.path.clone());
            }
        }

        backlog.is_truncated |= has_failed && backlog.paths.is_empty();
        backlog
    }

    fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Without paths, only the reasons tell a broken driver from an entry that fails everywhere.
    fn has_other_cause_than(&self, other: &Self) -> bool {
        let is_known =
            |own: &String| other.reasons.iter().any(|it| it.contains(own) || own.contains(it));
        self.paths.is_empty() && !other.reasons.is_empty() && !self.reasons.iter().all(is_known)
    }

    /// Compares a backlog that is not empty with that of the same application on another member.
    fn shortfall_against(&self, application: &str, other: &Self) -> Shortfall {
        let gap = |paths| {
            let application = application.to_owned();
            Shortfall::Device(DeviceGap { application, is_down: self.is_down, paths })
        };
        match (self.is_down, other.is_down) {
            (true, true) => return Shortfall::None,
            (true, false) => return gap(Vec::new()),
            (false, true) if self.is_truncated => return Shortfall::Unproven,
            (false, true) => return Shortfall::None,
            (false, false) if self.is_truncated && self.has_other_cause_than(other) => {
                return gap(Vec::new());
            }
            (false, false) if other.is_truncated => return Shortfall::Unproven,
            (false, false) => {}
        }

        // After a restart, the failure of one leaf comes back as that of its whole entry.
        let is_covered = |path: &&String| other.paths.iter().any(|it| is_within(path, it));
        let is_wider = |path: &&String| other.paths.iter().any(|it| is_within(it, path));
        let open = Vec::from_iter(self.paths.iter().filter(|path| !is_covered(path)));
        let apart = Vec::from_iter(open.iter().copied().filter(|path| !is_wider(path)).cloned());

        if !apart.is_empty() || other.is_empty() {
            gap(apart)
        } else if !open.is_empty() || self.is_truncated {
            Shortfall::Unproven
        } else {
            Shortfall::None
        }
    }
}

fn is_within(path: &str, outer: &str) -> bool {
    path.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '[']))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A word is a path, `...` for a list that is truncated, or `out`.
    fn device(words: &str) -> DeviceBacklog {
        let mut words = BTreeSet::from_iter(words.split_whitespace().map(str::to_owned));
        let backlog = ApplicationBacklog {
            is_down: words.remove("out"),
            is_truncated: words.remove("..."),
            paths: words,
            ..ApplicationBacklog::default()
        };
        DeviceBacklog([("driver".to_owned(), backlog)].into())
    }

    fn compared(one: &str, other: &str) -> Comparison {
        compare((&device(one)).into(), (&device(other)).into())
    }

    #[test]
    fn only_a_strict_subset_is_clearly_better() {
        for (one, other) in
            [("", "/a"), ("", "..."), ("/a", "/a /b"), ("/a", "out /a"), ("/a/x", "/a /b")]
        {
            assert!(compared(one, other).is_clearly_better(), "{one} beside {other}");
            assert!(!compared(other, one).is_preferable(), "{other} beside {one}");
        }
        for (one, other) in [
            ("/a", "/a"),
            ("/a", "/b /c"),
            ("/a", "/ab"),
            ("/a ...", "/a /b"),
            ("...", "out"),
            ("out", "out /a"),
        ] {
            assert!(!compared(one, other).is_clearly_better(), "{one} beside {other}");
        }
    }

    #[test]
    fn an_entry_that_fails_on_both_members_is_not_a_loss() {
        for (one, other) in
            [("/a", "/a"), ("/a", "/a/x"), ("/a/x", "/a"), ("...", "/a"), ("/a", "...")]
        {
            assert!(!compared(one, other).loses.is_proven(), "{one} beside {other}");
        }

        let Shortfall::Device(gap) = compared("/a /b ...", "/a").loses else { panic!("no gap") };
        assert_eq!(gap.text("n2"), "driver on n2 has not applied /b");
        assert_eq!(gap.concealed().text("n2"), "driver on n2 has not applied the configuration");
    }

    #[test]
    fn a_failure_without_paths_is_a_loss_if_it_has_another_reason() {
        let failing = |change, reason: &str| {
            let (path, reason) = ("/a".to_owned(), Some(reason.to_owned()));
            let row = UnappliedPath {
                path,
                change,
                cause: UnappliedCause::Failed,
                revision: Default::default(),
                reason,
            };
            DeviceBacklog(
                [("driver".to_owned(), ApplicationBacklog::new(false, true, [&row]))].into(),
            )
        };

        for change in [UnappliedChange::Create, UnappliedChange::Unknown] {
            let own = failing(change, "process 17: the port is taken");
            let loses = |reason| {
                compare((&failing(UnappliedChange::Unknown, reason)).into(), (&own).into()).loses
            };
            assert_eq!(loses("process 4: the port is taken"), Shortfall::Unproven);
            assert!(loses("no such library").is_proven());
        }
    }

    #[test]
    fn the_log_comes_first_but_a_member_that_keeps_up_is_complete() {
        let (healthy, failed) = (device(""), device("/a"));
        let with_lag = |lag| compare(Successor { lag, device: &healthy }, (&failed).into());

        assert!(with_lag(LAG_MAX).is_clearly_better());
        assert_eq!(with_lag(LAG_MAX + 1).loses, Shortfall::Log);
    }

    #[test]
    fn a_member_with_other_applications_is_a_guess_and_no_more() {
        let comparison = compare((&DeviceBacklog::default()).into(), (&device("/a")).into());
        assert!(comparison.is_preferable() && !comparison.is_clearly_better());
    }
}
