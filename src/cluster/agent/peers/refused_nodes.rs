//! Nodes that this one refuses to work with: removed or unknown members, and members with another log.

use crate::agent::core::Core;
use crate::agent::effects::ToPeer;
use crate::agent::peers::Peers;
use crate::agent::role_event::RoleEvent;
use crate::logging;
use crate::replication::state::State;
use quorate_model::base::ids::Incarnation;

impl Peers {
    /// Returns whether `member` was removed, as far as this node knows. A node that has no state,
    /// or that was disconnected, does not know all removals.
    pub(in crate::agent) fn is_removed_member(core: &Core, member: Incarnation) -> bool {
        let State { members, next_incarnation, .. } = &core.state;
        !members.is_empty() && member.0 < *next_incarnation && core.state.member(member).is_none()
    }

    /// Records that the member runs, but does not work with this node. `why` is the reason, in one
    /// line.
    pub(in crate::agent) fn record_refusal(core: &mut Core, peer: Incarnation, why: String) {
        if core.state.member(peer).is_some() {
            let why = with_names(core, why);
            core.info.refused_peers.insert(peer, (why, core.now.monotonic));
            core.view_is_stale = true;
        }
    }

    /// Records that a node with a certificate of this cluster was refused, because this node does
    /// not know its key.
    pub(in crate::agent) fn on_unknown_member(&mut self, core: &mut Core, stranger: Incarnation) {
        if self.is_standalone && !self.sees_only_unknown_members() {
            logging::warn!(
                %stranger,
                "a node with a certificate of this cluster tried to connect as a member, but this \
                 node is the only member that it knows. If the disk of this node is an older copy, \
                 from before others joined, stop it and let it join them as a new member"
            );
        }

        self.record_unknown_member();
        core.view_is_stale = true;
        logging::debug!(%stranger, "refused a connection from an unknown member");
    }

    /// Tells a member that it was removed, because it gets no more log entries.
    pub(in crate::agent) fn send_removed(core: &mut Core, to: Incarnation) {
        let message = crate::replication::message::PeerMessage::Removed;
        core.effects.sends.push(ToPeer { to, message });
    }

    /// Handles the claim of another member that the disk of this one is an older copy. After a
    /// majority of several voters has accepted this boot of the member, its log is the valid one:
    /// if it contradicts that of the other member, the other one must yield.
    pub(in crate::agent) fn on_stale_disk_claim(core: &mut Core, why: &str) {
        let own = core.state.member(core.parameters.incarnation);
        let is_accepted = own.is_some_and(|own| own.is_up && own.boot == core.parameters.boot);
        if is_accepted && core.node.conf_state().voters.len() > 1 {
            return logging::warn!("a member contradicts the majority: according to it, {why}");
        }

        // The only voter may have acknowledged changes since its disk was restored.
        let notice = if core.node.is_only_voter() {
            RoleEvent::LogConflict
        } else {
            RoleEvent::DiskRestored
        };
        core.role_events.push(notice(why.to_owned()));
    }
}

/// Replaces the incarnations of members in a text by their names, which operators know.
fn with_names(core: &Core, text: String) -> String {
    const BEFORE: &str = "member ";
    let mut parts = text.split(BEFORE);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        let number = part.strip_suffix(rest).and_then(|number| number.parse().ok());
        match number.and_then(|number| core.state.member(Incarnation(number))) {
            Some(member) => text + &member.name + rest,
            None => text + BEFORE + part,
        }
    })
}
