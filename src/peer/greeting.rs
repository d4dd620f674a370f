//! The first frame in each direction: the greeting. It names the sender and the intended receiver,
//! and shows whether the two can work together.

use super::security::authority::MemberName;
use crate::limits::LOGGED_NAME_CHARS_MAX;
use quorate_cluster::agent::effects::{MemberList, PeerAddress};
use quorate_cluster::level::{FeatureLevel, NEWEST, OLDEST, OLDEST_RELEASE};
use quorate_cluster::replication::lineage::fork::Fork;
use quorate_cluster::replication::message::Lane;
use quorate_model::base::cluster::models::ServedModels;
use quorate_model::base::ids::{Boot, ClusterId, Digest, Incarnation, Lineage};
use quorate_model::state::cluster::split::ClusterSummary;
use serde::{Deserialize, Serialize};

/// The first frame. It is encoded with postcard, so new fields and variants must be added at the
/// end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum OpeningFrame {
    Greeting(Greeting),
    /// The other member refuses the connection. The text is the reason, in one line.
    Refused(String),
    /// The other member keeps the connection that it already has.
    AlreadyConnected,
    /// According to the log of the other member, this member was removed. The text says the same in
    /// one line.
    Removed(String),
    /// Unused. Keeps the numbers of the later variants.
    Reserved,
    /// The other member serves these models, and refuses the connection for the reason in the text.
    OtherModels(ServedModels, String),
    /// Describes the sender's side of a split cluster. Both send it after the refusal `TAKEN_OVER`, the
    /// survivor last and with its fork. A survivor also opens its probe of a lost member with it.
    CompareSides(ClusterSummary, Option<Fork>),
}

/// The refusal of a survivor, which is a node that has taken over. Programs recognise it by this text.
pub(super) const TAKEN_OVER: &str =
    "it has taken over the cluster without this node (see `man quorate-lost-majority`)";

/// The identity and the state of the sender.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Greeting {
    pub(super) cluster: ClusterId,
    pub(super) lineage: Lineage,
    pub(super) from: Incarnation,
    /// The member that the sender wants to reach.
    pub(super) to: Incarnation,
    pub(super) boot: Boot,
    pub(super) version: String,
    /// The newest feature level that the sender supports.
    pub(super) feature_level: FeatureLevel,
    /// The oldest level that it can serve with its data. The receiver must support it.
    pub(super) feature_level_min: FeatureLevel,
    pub(super) schema_id: Digest,
    pub(super) purpose: ConnectionPurpose,
    /// The members that the sender knows, with their keys. A receiver that was disconnected needs
    /// them. For the sender itself, the list contains the current address, which may not be in the
    /// log yet.
    pub(super) members: MemberList,
}

/// The purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ConnectionPurpose {
    /// The urgent or the bulk connection of a link. Both have the same `link_id`, which the dialing
    /// member has chosen.
    Lane { lane: Lane, link_id: u64 },
    /// The transfer of one snapshot from the dialling member.
    Snapshot,
}

/// The data of this node for its greetings.
#[derive(Debug, Clone)]
pub(crate) struct LocalMember {
    pub(crate) name: MemberName,
    pub(crate) boot: Boot,
    pub(crate) version: String,
    pub(crate) schema_id: Digest,
    /// The address at which the others reach this node. It may have changed since the last start.
    pub(crate) address: String,
}

/// The reason why two members cannot work together. Each text is one line that names both members
/// and the solution.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum PeerMismatch {
    #[error(
        "member {from} belongs to cluster {theirs:032x}, member {to} to cluster {ours:032x}: \
         correct the addresses; a node can only change its cluster with `--join` and \
         `--discard-local-data`"
    )]
    Cluster { from: Incarnation, to: Incarnation, theirs: u128, ours: u128 },
    #[error(
        "member {from} has another history of the cluster (lineage {theirs:032x}) than member {to} \
         (lineage {ours:032x}): the member whose data are not needed joins again with \
         `--discard-local-data`"
    )]
    Lineage { from: Incarnation, to: Incarnation, theirs: u128, ours: u128 },
    #[error(
        "member {from} tried to connect to member {wanted}, but reached member {to}, because the \
         address now belongs to another node: correct the peer address of member {wanted}, or \
         remove that member if it no longer exists"
    )]
    Receiver { from: Incarnation, to: Incarnation, wanted: Incarnation },
    #[error(
        "the certificate does not belong to member {from}, which the greeting to member {to} \
         names as its sender: restore the file member.pem of member {from}, or let it join again"
    )]
    Certificate { from: Incarnation, to: Incarnation },
    #[error(
        "member {from} uses feature level {theirs} (version {their_version}), but member {to} \
         supports only levels up to {NEWEST} (version {our_version}): upgrade member {to}"
    )]
    NewerLevel {
        from: Incarnation,
        to: Incarnation,
        theirs: FeatureLevel,
        their_version: String,
        our_version: String,
    },
    #[error(
        "member {from} runs version {their_version}, which is too old for version {our_version} of \
         member {to}: go back on member {to}, and upgrade all to {OLDEST_RELEASE} first. Or install version \
         {our_version} on all members, after which none can go back to {their_version}"
    )]
    OldProgram { from: Incarnation, to: Incarnation, their_version: String, our_version: String },
    #[error(
        "member {from} still uses feature level {theirs}, but member {to} (version {our_version}) \
         needs level {OLDEST}: run `quorate cluster finish-upgrade` on member {from}. If that fails \
         for any reason, go back to {OLDEST_RELEASE} on member {to} and repeat it, or install version \
         {our_version} on the other members too"
    )]
    Unfinished { from: Incarnation, to: Incarnation, theirs: FeatureLevel, our_version: String },
    #[error(
        "member {from} has other YANG modules (schema-id {theirs}, version {their_version}) than \
         member {to} (schema-id {ours}, version {our_version}): if this lasts, start both with \
         the same modules, features and deviations"
    )]
    Schema {
        from: Incarnation,
        to: Incarnation,
        theirs: Digest,
        ours: Digest,
        their_version: String,
        our_version: String,
    },
    #[error(
        "member {from} was removed from the cluster, according to the log of member {to}: it can \
         join again as a new member, with a token and `--discard-local-data`"
    )]
    Removed { from: Incarnation, to: Incarnation },
    #[error(
        "member {from} has another key than the log of member {to} contains for it: restore its \
         file member.pem, or let it join again as a new member"
    )]
    Key { from: Incarnation, to: Incarnation },
    #[error(
        "member {to} does not know member {from} yet: a member that it knows must first report \
         which members have joined while it was disconnected"
    )]
    Unknown { from: Incarnation, to: Incarnation },
}

impl LocalMember {
    /// Returns the greeting for `to`, with the members that this node knows and its own address.
    pub(super) fn greeting(
        &self,
        to: Incarnation,
        purpose: ConnectionPurpose,
        mut members: MemberList,
    ) -> Greeting {
        let is_own = |member: &&mut PeerAddress| member.incarnation == self.name.incarnation;
        if !self.address.is_empty()
            && let Some(own) = members.members.iter_mut().find(is_own)
        {
            own.address.clone_from(&self.address);
        }
        Greeting {
            cluster: self.name.cluster,
            lineage: self.name.lineage,
            from: self.name.incarnation,
            to,
            boot: self.boot,
            version: self.version.clone(),
            feature_level: NEWEST,
            feature_level_min: members.level.max(OLDEST),
            schema_id: self.schema_id,
            purpose,
            members,
        }
    }

    /// Checks whether this node, whose data have this `level`, can work with the sender of a greeting.
    pub(super) fn check(
        &self,
        greeting: &Greeting,
        level: FeatureLevel,
    ) -> Result<(), PeerMismatch> {
        let Greeting { from, cluster, lineage, .. } = *greeting;
        let to = self.name.incarnation;
        let their_version = || sanitize_name(&greeting.version);
        if cluster != self.name.cluster {
            let (theirs, ours) = (cluster.0, self.name.cluster.0);
            return Err(PeerMismatch::Cluster { from, to, theirs, ours });
        }
        if lineage != self.name.lineage {
            let (theirs, ours) = (lineage.0, self.name.lineage.0);
            return Err(PeerMismatch::Lineage { from, to, theirs, ours });
        }
        if greeting.to != to {
            return Err(PeerMismatch::Receiver { from, to, wanted: greeting.to });
        }
        self.check_levels(greeting, level)?;
        if greeting.schema_id != self.schema_id {
            return Err(PeerMismatch::Schema {
                from,
                to,
                theirs: greeting.schema_id,
                ours: self.schema_id,
                their_version: their_version(),
                our_version: self.version.clone(),
            });
        }
        Ok(())
    }

    /// Checks that neither side can get a leader that writes a level which the other does not serve (PROTOCOL M6).
    fn check_levels(&self, greeting: &Greeting, ours: FeatureLevel) -> Result<(), PeerMismatch> {
        let (from, to, theirs) = (greeting.from, self.name.incarnation, greeting.feature_level_min);
        let (their_version, our_version) = (sanitize_name(&greeting.version), self.version.clone());

        if theirs > NEWEST {
            Err(PeerMismatch::NewerLevel { from, to, theirs, their_version, our_version })
        } else if greeting.feature_level < OLDEST {
            Err(PeerMismatch::OldProgram { from, to, their_version, our_version })
        } else if theirs < OLDEST && ours < OLDEST {
            Err(PeerMismatch::Unfinished { from, to, theirs, our_version })
        } else {
            // If one side has applied the raise, it is committed, and the other side catches up.
            Ok(())
        }
    }
}

/// Returns a text from another node in a safe form for the log: one line of limited length, without
/// control characters.
pub(super) fn sanitize_line(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(500).collect()
}

/// Sanitizes a name or a version from another node for the log, with a lower limit than for a line.
pub(super) fn sanitize_name(text: &str) -> String {
    sanitize_line(text).chars().take(LOGGED_NAME_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::{
        ConnectionPurpose, Greeting, LocalMember, OpeningFrame, PeerMismatch, sanitize_line,
    };
    use crate::peer::security::authority::MemberName;
    use quorate_cluster::agent::effects::MemberList;
    use quorate_cluster::level::{FIRST_STORED, FeatureLevel, NEWEST, OLDEST};
    use quorate_model::base::cluster::models::ServedModels;
    use quorate_model::base::ids::{Boot, ClusterId, Digest, Incarnation, Lineage, LogIndex};

    fn own(incarnation: u64) -> LocalMember {
        LocalMember {
            name: MemberName {
                cluster: ClusterId(1),
                lineage: Lineage(2),
                incarnation: Incarnation(incarnation),
            },
            boot: Boot { counter: 1, nonce: 2 },
            version: "1.0".to_owned(),
            schema_id: Digest([3; 32]),
            address: String::new(),
        }
    }

    #[test]
    fn members_of_one_cluster_work_together() {
        let greeting =
            own(1).greeting(Incarnation(2), ConnectionPurpose::Snapshot, MemberList::default());
        assert_eq!(own(2).check(&greeting, NEWEST), Ok(()));
    }

    /// Returns the refusal of a sender that states these levels, by a node whose data have the level `ours`.
    fn refusal(levels: [FeatureLevel; 2], ours: FeatureLevel) -> Option<PeerMismatch> {
        let [feature_level_min, feature_level] = levels;
        let greeting =
            own(1).greeting(Incarnation(2), ConnectionPurpose::Snapshot, MemberList::default());
        own(2).check(&Greeting { feature_level, feature_level_min, ..greeting }, ours).err()
    }

    #[test]
    fn a_newer_program_is_accepted_until_the_level_rises() {
        let next = NEWEST.next();
        assert_eq!(refusal([NEWEST, next], NEWEST), None);
        assert!(matches!(refusal([next, next], NEWEST), Some(PeerMismatch::NewerLevel { .. })));
    }

    #[test]
    fn a_program_without_the_oldest_level_is_always_refused() {
        let last = FeatureLevel(OLDEST.0 - 1);
        for ours in [last, OLDEST, NEWEST] {
            assert!(matches!(refusal([last, last], ours), Some(PeerMismatch::OldProgram { .. })));
        }
    }

    #[test]
    fn a_member_below_the_oldest_level_is_refused_only_until_this_one_knows_of_the_raise() {
        let behind = [FeatureLevel(OLDEST.0 - 1), OLDEST];
        assert!(matches!(refusal(behind, behind[0]), Some(PeerMismatch::Unfinished { .. })));
        assert_eq!(refusal(behind, OLDEST), None);
        assert_eq!(refusal([OLDEST, OLDEST], behind[0]), None);
    }

    #[test]
    fn members_with_this_program_and_old_data_work_together() {
        let members = MemberList { level: FIRST_STORED, ..MemberList::default() };
        let greeting = own(1).greeting(Incarnation(2), ConnectionPurpose::Snapshot, members);
        assert_eq!(own(2).check(&greeting, FIRST_STORED), Ok(()));
    }

    #[test]
    fn every_mismatch_is_one_line_with_both_members_and_the_solution() {
        let good = || {
            own(11).greeting(Incarnation(22), ConnectionPurpose::Snapshot, MemberList::default())
        };
        type IsExpected = fn(&PeerMismatch) -> bool;
        let cases: [(Greeting, IsExpected, &str); 7] = [
            (
                Greeting { cluster: ClusterId(9), ..good() },
                |it| matches!(it, PeerMismatch::Cluster { .. }),
                "addresses",
            ),
            (
                Greeting { lineage: Lineage(9), ..good() },
                |it| matches!(it, PeerMismatch::Lineage { .. }),
                "joins again",
            ),
            (
                Greeting { to: Incarnation(23), ..good() },
                |it| matches!(it, PeerMismatch::Receiver { .. }),
                "address",
            ),
            (
                Greeting {
                    feature_level: FeatureLevel(0),
                    feature_level_min: FeatureLevel(0),
                    ..good()
                },
                |it| matches!(it, PeerMismatch::OldProgram { .. }),
                "install version 1.0",
            ),
            (
                Greeting { feature_level_min: FIRST_STORED, ..good() },
                |mismatch| matches!(mismatch, PeerMismatch::Unfinished { .. }),
                "finish-upgrade",
            ),
            (
                Greeting {
                    feature_level: FeatureLevel(99),
                    feature_level_min: FeatureLevel(98),
                    ..good()
                },
                |it| matches!(it, PeerMismatch::NewerLevel { .. }),
                "upgrade",
            ),
            (
                Greeting { schema_id: Digest([4; 32]), ..good() },
                |it| matches!(it, PeerMismatch::Schema { .. }),
                "same modules",
            ),
        ];
        for (greeting, expected, solution) in cases {
            let mismatch = own(22).check(&greeting, FIRST_STORED).unwrap_err();
            assert!(expected(&mismatch), "{mismatch:?}");
            let line = mismatch.to_string();
            assert!(line.contains("member 11") && line.contains("member 22"), "{line}");
            assert!(line.contains(solution) && !line.contains('\n'), "{line}");
        }
    }

    #[test]
    fn openings_keep_their_numbers() {
        let models = ServedModels::at(Digest([0; 32]), LogIndex(1));
        let openings = [
            OpeningFrame::Refused(String::new()),
            OpeningFrame::AlreadyConnected,
            OpeningFrame::Removed(String::new()),
            OpeningFrame::OtherModels(models, String::new()),
        ];
        assert_eq!(openings.map(|opening| postcard::to_vec(&opening).unwrap()[0]), [1, 2, 3, 5]);
    }

    #[test]
    fn texts_from_other_nodes_become_one_short_line() {
        assert_eq!(sanitize_line("a\nb\u{1b}[31m"), "ab[31m");
        assert_eq!(sanitize_line(&"x".repeat(1000)).len(), 500);
    }
}
