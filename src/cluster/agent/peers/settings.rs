//! Compares the settings of this member with those of the others (PROTOCOL G5).

use crate::agent::core::{Core, Phase};
use crate::agent::effects::ToPeer;
use crate::agent::setting_names::{
    DATASTORES, INFO_PREFIX, NO_ALARM_PREFIX, compared_datastores, decode_member_info,
};
use crate::level::FeatureLevel;
use crate::replication::message::{CommonSettings, PeerMessage};
use quorate_model::base::ids::Incarnation;
use quorate_model::state::view::member_info::MemberInfo;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The key under which a member reports its memory for running, in bytes. Members may differ in it.
pub(super) const CAPACITY: &str = "memory for running";

/// The key under which it reports its memory for replicated state.
pub(super) const STATE_CAPACITY: &str = "memory for replicated state";

/// The key under which it forwards the smallest memory for running among the members that it does
/// not reach. The value is the member and its bytes.
pub(super) const ABSENT_CAPACITY: &str = "memory of an absent member";

/// The settings of the connected members, and the members to which this one has sent its own.
#[derive(Debug, Default)]
pub(in crate::agent) struct SettingsExchange {
    own_settings: CommonSettings,
    sent_to: BTreeSet<Incarnation>,
    /// The member that `resend_to_next` has chosen last.
    last_resent: Option<Incarnation>,
    peer_settings: BTreeMap<Incarnation, CommonSettings>,
    differences: Arc<BTreeMap<Incarnation, SettingDifferences>>,
    /// The info of all members, including this one. It is kept while a member is disconnected.
    member_info: Arc<BTreeMap<Incarnation, MemberInfo>>,
    /// The memory for running. It is kept for a disconnected member, because running must fit on its return.
    capacities: BTreeMap<Incarnation, usize>,
    state_capacities: BTreeMap<Incarnation, usize>,
}

/// The settings in which a member differs from this one, each with both values.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(in crate::agent) struct SettingDifferences {
    pub(in crate::agent) alarming: Option<String>,
    pub(in crate::agent) minor: Option<String>,
}

impl SettingsExchange {
    /// Records the member info in the settings of a member, and forgets the info of removed members.
    pub(in crate::agent) fn record_member_info(
        &mut self,
        core: &mut Core,
        sender: Incarnation,
        settings: &CommonSettings,
    ) {
        let state = &core.state;
        let stays = |member: &Incarnation| {
            state.member(*member).is_some() || member.0 >= state.next_incarnation
        };
        let info = decode_member_info(settings);
        if self.member_info.get(&sender) != Some(&info) || !self.member_info.keys().all(stays) {
            let all = Arc::make_mut(&mut self.member_info);
            all.insert(sender, info);
            all.retain(|member, _| stays(member));
            core.view_is_stale = true;
        }

        // A state that is being replayed may lack members.
        let are_all = core.phase == Phase::Ready
            && state
                .members
                .iter()
                .all(|member| self.member_info.contains_key(&member.incarnation));
        let paths = BTreeSet::from_iter(
            self.member_info.values().filter_map(|info| info.password_leaf.as_deref()),
        );
        core.schema.set_passwords_of_members(paths.into_iter(), are_all);
    }

    pub(in crate::agent) fn member_info(&self) -> &Arc<BTreeMap<Incarnation, MemberInfo>> {
        &self.member_info
    }

    /// Sends a member the paths of passwords at once, because it is about to serve clients.
    pub(super) fn send_password_paths(&self, to: Incarnation, sends: &mut Vec<ToPeer>) {
        if decode_member_info(&self.own_settings).password_leaf.is_some() {
            sends.push(ToPeer { to, message: PeerMessage::Settings(self.own_settings.clone()) });
        }
    }

    pub(in crate::agent) fn on_settings(
        &mut self,
        from: Incarnation,
        mut settings: CommonSettings,
    ) {
        match settings.remove(CAPACITY).and_then(|text| text.parse().ok()) {
            Some(bytes) => self.capacities.insert(from, bytes),
            None => self.capacities.remove(&from),
        };
        match settings.remove(STATE_CAPACITY).and_then(|text| text.parse().ok()) {
            Some(bytes) => self.state_capacities.insert(from, bytes),
            None => self.state_capacities.remove(&from),
        };

        // This member may have started after the absent one left. That member's own report takes precedence.
        let absent = settings.remove(ABSENT_CAPACITY);
        if let Some((member, bytes)) = absent.as_deref().and_then(parse_absent) {
            self.capacities.entry(member).or_insert(bytes);
        }

        self.peer_settings.insert(from, settings);
    }

    /// Returns the value for `ABSENT_CAPACITY`, if the capacity of one of these members is known.
    pub(super) fn least_capacity(
        &self,
        absent: impl Iterator<Item = Incarnation>,
    ) -> Option<String> {
        let known = absent.filter_map(|member| Some((self.capacity_of(member)?, member)));
        let (bytes, member) = known.min()?;
        Some(format!("{} {bytes}", member.0))
    }

    /// Returns the memory that a member has for running, in bytes, if it has reported that.
    pub(in crate::agent) fn capacity_of(&self, member: Incarnation) -> Option<usize> {
        self.capacities.get(&member).copied()
    }

    /// Returns the memory that a member has for replicated state, in bytes.
    pub(in crate::agent) fn state_capacity_of(&self, member: Incarnation) -> Option<usize> {
        self.state_capacities.get(&member).copied()
    }

    pub(super) fn resend_to(&mut self, member: Incarnation) {
        self.sent_to.remove(&member);
    }

    /// Schedules a resend to the next member in rotation, because a message can be lost.
    pub(super) fn resend_to_next(&mut self) {
        self.last_resent = self.sent_to.iter().copied().find(|it| Some(*it) > self.last_resent);
        self.sent_to.retain(|it| Some(*it) != self.last_resent);
    }

    /// Returns the members that differ, with the settings and both values.
    pub(in crate::agent) fn differences(&self) -> Arc<BTreeMap<Incarnation, SettingDifferences>> {
        Arc::clone(&self.differences)
    }

    /// Compares the settings and sends them where they are missing. Returns whether the differences changed.
    pub(super) fn update(
        &mut self,
        own: CommonSettings,
        level: FeatureLevel,
        connected: &BTreeSet<Incarnation>,
        sends: &mut Vec<ToPeer>,
    ) -> bool {
        if own != self.own_settings {
            (self.own_settings, self.sent_to) = (own, BTreeSet::new());
        }
        self.peer_settings.retain(|member, _| connected.contains(member));
        let message_to = |to: &Incarnation| ToPeer {
            to: *to,
            message: PeerMessage::Settings(self.own_settings.clone()),
        };
        sends.extend(connected.difference(&self.sent_to).map(message_to));
        self.sent_to.extend(connected);
        let differences = self
            .peer_settings
            .iter()
            .filter_map(|(it, other)| Some((*it, difference(&self.own_settings, other, level)?)));
        std::mem::replace(&mut self.differences, Arc::new(differences.collect()))
            != self.differences
    }
}

fn parse_absent(text: &str) -> Option<(Incarnation, usize)> {
    let (member, bytes) = text.split_once(' ')?;
    Some((Incarnation(member.parse().ok()?), bytes.parse().ok()?))
}

/// Compares the settings that both have. A member leaves out those that mean nothing in its role.
fn difference(
    own: &CommonSettings,
    other: &CommonSettings,
    level: FeatureLevel,
) -> Option<SettingDifferences> {
    let mut alarming = Vec::new();
    let mut minor = Vec::new();
    for (name, here) in own.iter().filter(|(name, _)| !name.starts_with(INFO_PREFIX)) {
        let Some(there) = other.get(name).filter(|there| *there != here) else { continue };
        let [here, there] = [here, there].map(|value| match name == DATASTORES {
            true => compared_datastores(value, level),
            false => value.clone(),
        });
        if here == there {
            continue;
        }

        let text = format!("{name} ({there} there, {here} here)");
        match text.strip_prefix(NO_ALARM_PREFIX) {
            Some(text) => minor.push(text.to_owned()),
            None => alarming.push(text),
        }
    }

    let [alarming, minor] =
        [alarming, minor].map(|texts| (!texts.is_empty()).then(|| texts.join("; ")));
    (alarming.is_some() || minor.is_some()).then_some(SettingDifferences { alarming, minor })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_sent_once_and_only_shared_ones_are_compared() {
        let settings = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(name, it)| ((*name).to_owned(), (*it).to_owned())).collect()
        };
        let (mut exchange, other, mut sends) =
            (SettingsExchange::default(), Incarnation(2), Vec::new());
        exchange.on_settings(other, settings(&[("a", "1"), ("b", "1")]));
        for (value, sent, expected) in
            [("1", 1, None), ("1", 1, None), ("2", 2, Some("a (1 there, 2 here)"))]
        {
            exchange.update(
                settings(&[("a", value), ("c", "1")]),
                crate::level::NEWEST,
                &[other].into(),
                &mut sends,
            );
            assert_eq!(
                (
                    sends.len(),
                    exchange.differences().get(&other).and_then(|found| found.alarming.as_deref())
                ),
                (sent, expected)
            );
        }
    }
}
