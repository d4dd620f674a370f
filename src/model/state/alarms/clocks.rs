//! The clocks of the members, and the alarms about them.

use super::AlarmSeverity::{Info, Minor};
use super::{CLUSTER, NodeAlarm};
use crate::base::limits::CLOCK_DIFFERENCE_MS_MAX;
use crate::state::view::ClusterState;
use std::collections::BTreeMap;

/// The milliseconds by which the clock of each connected member is ahead of that of this node, by
/// the incarnation of the member.
#[derive(Debug, Clone, Default)]
pub struct ClockOffsets(pub BTreeMap<u64, i64>);

impl ClockOffsets {
    /// Returns the offset of a clock with which most of the known ones agree. It is 0 if that of this
    /// node is one of them.
    pub fn majority_offset(&self) -> Option<i64> {
        let all = || std::iter::once(0).chain(self.0.values().copied());
        all().find(|clock| 2 * all().filter(|other| agree(*clock, *other)).count() > all().count())
    }

    /// Returns the offset of a member. This node has none if it is alone.
    pub fn member_offset(&self, cluster: &ClusterState, member: u64) -> Option<i64> {
        let is_own = member == cluster.incarnation && cluster.members.len() > 1;
        self.0.get(&member).copied().or(is_own.then_some(0))
    }

    /// Returns the alarm of this node about clocks, if it has one.
    pub fn alarm(&self, cluster: &ClusterState) -> Option<NodeAlarm> {
        let own = &cluster.node_name;
        match self.majority_offset() {
            Some(0) => self.about_event_times(cluster),
            Some(offset) => {
                let cause =
                    format!("The clock of {own} is {} the other members.", relation(offset));
                let remedy = "Set its clock. Until then, its changes get the time of the others.";
                Some(Minor.alarm("clock-jumped", own, cause, remedy))
            }
            None => {
                let (other, offset) = cluster.members.iter().find_map(|member| {
                    let offset = self.0.get(&member.incarnation).filter(|it| !agree(0, **it))?;
                    Some((&member.name, *offset))
                })?;
                let cause = format!("The clock of {own} is {} that of {other}.", relation(offset));
                Some(Minor.alarm("clock-jumped", own, cause, "Set the clock that is wrong."))
            }
        }
    }

    /// Reports that a clock was ahead when a change was made (PROTOCOL N4).
    fn about_event_times(&self, cluster: &ClusterState) -> Option<NodeAlarm> {
        let time = cluster.events_ahead?.date_and_time();
        if self.0.is_empty() {
            let cause = format!(
                "The last change is dated {time}, which is in the future for this node. Notifications \
                 about further changes get this time until the clocks reach it."
            );
            let remedy = "Set the clocks of all members. If they are right, wait until this time.";
            return Some(Minor.alarm("clock-jumped", &cluster.node_name, cause, remedy));
        }

        let cause = format!(
            "A clock was ahead. The times of notifications never go back, so those about changes \
             have the time {time} until the clocks reach it."
        );
        Some(Info.alarm("event-times-ahead", CLUSTER, cause, "Nothing needs to be done."))
    }
}

fn agree(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= CLOCK_DIFFERENCE_MS_MAX
}

/// Says how the clock of this node relates to one with this offset.
fn relation(offset_ms: i64) -> String {
    let side = if offset_ms < 0 { "ahead of" } else { "behind" };
    format!("{} {side}", rounded(offset_ms.unsigned_abs()))
}

/// Returns an offset for a table, such as `+3 days`.
pub fn offset_text(offset_ms: i64) -> String {
    let sign = match offset_ms {
        ..=-500 => "-",
        500.. => "+",
        _ => "",
    };
    format!("{sign}{}", rounded(offset_ms.unsigned_abs()))
}

/// Rounds to the nearest unit, so that the delay of a message does not change the text.
fn rounded(ms: u64) -> String {
    let (unit_ms, name) = match ms {
        0..100_000 => (1000, "s"),
        100_000..6_000_000 => (60_000, "min"),
        6_000_000..170_000_000 => (3_600_000, "h"),
        _ => (86_400_000, "days"),
    };
    format!("{} {name}", ms.saturating_add(unit_ms / 2) / unit_ms)
}

#[cfg(test)]
mod tests {
    use super::{ClockOffsets, offset_text};

    #[test]
    fn most_clocks_must_agree() {
        let cases: [(&[i64], Option<i64>); 6] = [
            (&[], Some(0)),
            (&[9000], None),
            (&[9000, -20], Some(0)),
            (&[9000, 9020], Some(9000)),
            (&[9000, -9000], None),
            (&[0, 9000, 9000], None),
        ];
        for (offsets, expected) in cases {
            let all = ClockOffsets((1..).zip(offsets.iter().copied()).collect());
            assert_eq!(all.majority_offset(), expected, "{offsets:?}");
        }
    }

    #[test]
    fn an_offset_is_rounded() {
        let texts = [-3, 1600, -3_599_990, 259_199_990].map(offset_text);
        assert_eq!(texts, ["0 s", "+2 s", "-60 min", "+3 days"]);
    }
}
