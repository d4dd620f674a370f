//! Members of two releases work together, so the numbers of their messages must not change.

use super::{Control, PeerMessage, RequestBody, Verdict};
use crate::replication::candidate::CandidateRequest;
use crate::replication::entry::{Body, MemberChange};
use crate::replication::message::shared::SharedMessage;
use serde::de::DeserializeOwned;
use serde::de::value::{Error, StrDeserializer};

/// Checks the variants of an enum in their order. The error for an unknown variant lists them.
#[track_caller]
fn check<T: DeserializeOwned>(expected: &str) {
    let error = T::deserialize(StrDeserializer::<Error>::new("?")).err().unwrap().to_string();
    let variants = Vec::from_iter(error.split('`').skip(3).step_by(2));
    assert_eq!(variants, Vec::from_iter(expected.split_whitespace()));
}

#[test]
fn a_new_message_or_entry_comes_last_and_none_is_removed() {
    check::<PeerMessage>(
        "Consensus Hello Keepalive KeepaliveOk Applied Request Abort Unchanged AckDone AwaitAck
         Removed RetiredPrepare Verdict SlotAbort SessionQuery SessionReply Working Diverged
         Resync StaleDisk Quarantined Reachable ScopedPrepare RequestForView PrepareForView
         Vacated Settings RetiredOffer SwitchModels LeaderPreference FollowTakeover Shared
         ConditionalRequest ModelOffer DryRun Pair GatedKeepaliveOk ExpiryQuery ExpiryReply
         Receipt Activity Stored ExemptRequest Validator",
    );
    check::<RequestBody>(
        "Edit Initial Replace Validate Candidate Cancel Restore Lock Unlock SessionEnd Control
         Shared ValidateChange",
    );
    check::<Control>(
        "NodeUp SessionIds Init Token Policy Join Remove Transfer FinishUpgrade Layout Toggle
         Role LearnerToken Invite HostKeys PartialLock SwitchModels Logins Site Validators",
    );
    check::<Verdict>("Accepted Amend Stale Refused RefusedWithDetails RefusedWithTag AcceptedWith");
    check::<SharedMessage>(
        "RetiredReport Request Reply CopyVersions CopyRequest Copy RetiredDeviceReport
         HealthReport",
    );
    check::<CandidateRequest>("Edit Discard Lock Unlock Validate Commit CopyToRunning");
    check::<Body>(
        "NodeUp NodeDown SessionIds Schema Decision Lock Unlock SessionEnd Init Token Policy
         Level Membership Layout Toggle LearnerToken Candidate HostKeys PartialLock Logins Site
         CandidateUpdate Validators",
    );
    check::<MemberChange>("Joined Promoted LeftJoint Removed Role Yielded Paired Fenced");
}

#[test]
fn the_content_of_a_retired_message_is_ignored() {
    let retired = PeerMessage::Shared(Box::new(SharedMessage::RetiredDeviceReport));
    let with_content = [retired.encode().unwrap(), vec![1, 7, 0, 0, 0]].concat();
    assert_eq!(PeerMessage::decode(&with_content, Vec::new()), Ok(retired));
}

/// Otherwise, a cluster with replicated state would never count as idle.
#[test]
fn the_repeated_list_of_copies_counts_as_a_report() {
    let holds = SharedMessage::CopyVersions(Vec::new());
    assert!(PeerMessage::Shared(Box::new(holds)).is_report());
}
