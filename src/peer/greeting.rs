//! The first frame in each direction: the greeting. It names the sender and the wanted receiver,
//! and shows whether the two can work together.

use super::authority::MemberName;
use crate::limits::STRANGER_NAME_CHARS_MAX;
use quorate_cluster::agent::effects::{MemberList, PeerAddress};
use quorate_cluster::level::{FeatureLevel, NEWEST, OLDEST};
use quorate_cluster::replication::fork::Fork;
use quorate_cluster::replication::message::Lane;
use quorate_model::base::ids::{Boot, ClusterId, Digest, Incarnation, Lineage};
use quorate_model::base::models::ServedModels;
use quorate_model::management::split::Side;
use serde::{Deserialize, Serialize};

/// The first frame. It is encoded with postcard, so new fields and variants must be added at the
/// end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Opening {
    Greeting(Greeting),
    /// The other member refuses the connection. The text is the reason, in one line.
    Refused(String),
    /// The other member keeps the connection that it already has.
    Connected,
    /// According to the log of the other member, this member was removed. The text says the same in
    /// one line.
    Removed(String),
    /// The other member has ended the lineage of this one by a takeover. Only earlier programs send this.
    TakenOver,
    /// The other member serves these models, and refuses the connection for the reason in the text. Only for
    /// programs that support the feature level `ONE_DEVICE`.
    OtherModels(ServedModels, String),
    /// Both send this after the refusal `TAKEN_OVER`, the survivor last and with its fork. A survivor
    /// also begins its visit to a lost member with it.
    Meeting(Side, Option<Fork>),
}

/// The refusal of a survivor. Programs recognise it by this text. It replaces `Opening::TakenOver`,
/// after which an earlier program gives up its data without a look at them.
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
    /// The level in force in its cluster. The receiver must support it.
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
    /// The prompt or the bulk connection of a link. Both have the same number `pair`, which the
    /// dialling member has chosen.
    Lane { lane: Lane, pair: u64 },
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
        "member {from} works with feature levels {theirs_min} to {theirs} (version \
         {their_version}), member {to} with {OLDEST} to {NEWEST} (version {our_version}): upgrade \
         the older one"
    )]
    FeatureLevel {
        from: Incarnation,
        to: Incarnation,
        theirs: FeatureLevel,
        theirs_min: FeatureLevel,
        their_version: String,
        our_version: String,
    },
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

    /// Checks whether this node can work with the sender of a greeting.
    pub(super) fn check(&self, greeting: &Greeting) -> Result<(), PeerMismatch> {
        let Greeting { from, cluster, lineage, .. } = *greeting;
        let to = self.name.incarnation;
        let their_version = || brief(&greeting.version);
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
        if greeting.feature_level < OLDEST || greeting.feature_level_min > NEWEST {
            return Err(PeerMismatch::FeatureLevel {
                from,
                to,
                theirs: greeting.feature_level,
                theirs_min: greeting.feature_level_min,
                their_version: their_version(),
                our_version: self.version.clone(),
            });
        }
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
}

/// Returns a text from another node in a safe form for the log: one line of limited length, without
/// control characters.
pub(super) fn one_line(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(500).collect()
}

/// Works like `one_line`, but with a lower limit, for a name or a version.
pub(super) fn brief(text: &str) -> String {
    one_line(text).chars().take(STRANGER_NAME_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::{ConnectionPurpose, Greeting, LocalMember, PeerMismatch, one_line};
    use crate::peer::authority::MemberName;
    use quorate_cluster::agent::effects::MemberList;
    use quorate_cluster::level::FeatureLevel;
    use quorate_model::base::ids::{Boot, ClusterId, Digest, Incarnation, Lineage};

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
        assert_eq!(own(2).check(&greeting), Ok(()));
    }

    #[test]
    fn a_newer_program_that_supports_our_feature_level_is_accepted() {
        let greeting =
            own(1).greeting(Incarnation(2), ConnectionPurpose::Snapshot, MemberList::default());
        assert_eq!(own(2).check(&Greeting { feature_level: FeatureLevel(9), ..greeting }), Ok(()));
    }

    /// A member may have been away when the feature level rose, and may then start with an older
    /// version of the program.
    #[test]
    fn a_program_that_does_not_support_the_level_in_force_is_refused() {
        let members =
            MemberList { level: quorate_cluster::level::NEWEST.next(), ..MemberList::default() };
        let greeting = own(1).greeting(Incarnation(2), ConnectionPurpose::Snapshot, members);
        let greeting = Greeting { feature_level: FeatureLevel(9), ..greeting };
        let refused = own(2).check(&greeting);
        assert!(matches!(refused, Err(PeerMismatch::FeatureLevel { .. })), "{refused:?}");
    }

    #[test]
    fn every_mismatch_is_one_line_with_both_members_and_the_solution() {
        let good = || {
            own(11).greeting(Incarnation(22), ConnectionPurpose::Snapshot, MemberList::default())
        };
        type IsExpected = fn(&PeerMismatch) -> bool;
        let cases: [(Greeting, IsExpected, &str); 6] = [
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
                |it| matches!(it, PeerMismatch::FeatureLevel { .. }),
                "upgrade",
            ),
            (
                Greeting {
                    feature_level: FeatureLevel(99),
                    feature_level_min: FeatureLevel(98),
                    ..good()
                },
                |it| matches!(it, PeerMismatch::FeatureLevel { .. }),
                "upgrade",
            ),
            (
                Greeting { schema_id: Digest([4; 32]), ..good() },
                |it| matches!(it, PeerMismatch::Schema { .. }),
                "same modules",
            ),
        ];
        for (greeting, expected, solution) in cases {
            let mismatch = own(22).check(&greeting).unwrap_err();
            assert!(expected(&mismatch), "{mismatch:?}");
            let line = mismatch.to_string();
            assert!(line.contains("member 11") && line.contains("member 22"), "{line}");
            assert!(line.contains(solution) && !line.contains('\n'), "{line}");
        }
    }

    #[test]
    fn texts_from_other_nodes_become_one_short_line() {
        assert_eq!(one_line("a\nb\u{1b}[31m"), "ab[31m");
        assert_eq!(one_line(&"x".repeat(1000)).len(), 500);
    }
}
