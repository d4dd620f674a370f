//! Rules of the protocol that the simulator (`src/cluster/sim`) can disable, to test that it detects the
//! consequences.

use quorate_model::datastore::running::LocalOwner;

/// A rule of the protocol. Without it, something goes wrong sooner or later, at least if related
/// rules are disabled too. The labels in parentheses are those of `PROTOCOL.md`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    /// The agent is told that a write is durable only when it is durable.
    DurableBeforePersisted,
    /// A message that promises a write is sent only when the write is durable.
    DurableBeforeSends,
    /// A message also waits until a write on another thread is durable.
    LongWriteBeforeSends,
    /// A flush makes only those writes durable that were appended before it began.
    #[cfg(any(test, feature = "sim"))]
    FlushCoversEarlier,
    /// Readers see the effect of an entry before anybody is told that it is applied.
    ViewBeforeSends,
    /// The log before a snapshot is deleted only when the snapshot is durable.
    #[cfg(any(test, feature = "sim"))]
    SnapshotBeforePrune,
    /// A node ends when its disk has failed to write.
    #[cfg(any(test, feature = "sim"))]
    FailedWriteEnds,
    /// A reader checks the lease before it takes the view, not only afterwards. In between, the
    /// lease can end and a new one can begin (M2).
    #[cfg(any(test, feature = "sim"))]
    LeaseBeforeView,
    /// A new leader evaluates no request before it has applied the first entry of its term (L1).
    NoOpFirst,
    /// A leader that loses leadership throws its head away (L1).
    HeadEnds,
    /// The leader evaluates changes and locks on its head. It does not propose an entry that has no
    /// effect there (L3, L7).
    DecidesOnHead,
    /// If running has changed while a change was evaluated, the leader merges the change with the
    /// new data (L3).
    MergedWithHead,
    /// A proposal enters the log in the term in which it was made. It is not forwarded to the next
    /// leader (L7).
    #[cfg(any(test, feature = "sim"))]
    ProposalsStay,
    /// A request is valid only for the leader of the term that it names (L2).
    ToOneTerm,
    /// A leader ignores a copy of a request that it already works on (L2).
    RequestsKnown,
    /// A leader proves that it still leads before it sends an answer that has no log entry (F5).
    ProvenConclusions,
    /// The origin believes only the leader to which it last sent the request (O2).
    LastLeaderBelieved,
    /// An entry has no effect if its term is not the term of its proposer (A1).
    OwnTerm,
    /// A transaction takes effect only once (A2).
    FirstOutcomeStands,
    /// A decision applies only to the revision on which it was evaluated (A3).
    BaseRevision,
    /// A decision applies only to data with the digest on which it was evaluated (A3).
    BaseDigest,
    /// The result of a decision must have the digest that the decision states (A7).
    ResultDigest,
    /// A session must hold each lock that it states, with the same fence, and no change ignores the
    /// lock of another session (A3).
    LockFences,
    /// A confirmation, extension or rollback names the confirmed commit that it is for (A3).
    GenerationNamed,
    /// A session that has ended never becomes active again (A5).
    SessionsStayEnded,
    /// The client gets ok only when all members that may answer reads have applied the change
    /// (ACK).
    MembersBeforeOk,
    /// A new leader waits for the leases that its predecessor may have granted (F20).
    OldLeasesCount,
    /// A lease ends before another leader can have been elected (M2).
    LeaseIsProven,
    /// A member whose read lease has expired catches up with the log before it answers reads under
    /// a new one (M2).
    CatchUpFirst,
    /// The ok for a change of another member also waits until the leader has applied it (ACK).
    LeaderShowsToo,
    /// A member answers no read before it has applied the entries of its last receipt (ACK).
    ReceiptHoldsReads,
    /// A member gives no receipt for a step of a confirmed commit (ACK).
    TimerBeforeOk,
    /// The difference in a forwarded validation applies to the revision that it names (L3).
    ValidatesOnBase,
    /// A member aborts what participants have prepared for an earlier leader (M1).
    PreparedEnds,
    /// Participants that register while a validation is open are asked too, before the change is decided
    /// (L6, F13).
    RegistrationsCompared,
    /// An application does not join a validation that has begun without it, nor those on top of it (M7).
    NewcomersWait,
    /// An application that disconnects while it is asked has refused the change (M7).
    DeadIsNo,
    /// A member refuses changes that need a required application while it is away (M7).
    RequiredBlocks,
    /// A starting member leaves the verdict of a required application to the other members (M8).
    StartersAbstain,
    /// The leader refuses such a change unless that application has accepted it on another member (M8).
    StandInVotes,
    /// Changes that have a validator in common are validated one on top of the other (L13).
    VotesInOrder,
    /// A change that is merged with the head after its validation must look the same to its validators (L13).
    VotedIsCommitted,
    /// An application is not asked about its own edit, for which it may be waiting (M7).
    #[cfg(any(test, feature = "sim"))]
    OwnEditPasses,
    /// While an application edits, it is still asked about the changes of others (M7).
    #[cfg(any(test, feature = "sim"))]
    OnlyOwnEditPasses,
    /// A member that hears no leader after its start starts its participants nevertheless (U0).
    StartsAlone,
    /// A new leader checks the age of a confirmed commit before it evaluates a request that could
    /// confirm it (U1).
    AgeBeforeRequests,
    /// The commit index is written to disk even if there is nothing else to write (U0).
    CommitIndexWritten,
    /// The age of a confirmed commit counts from its last extension (F28).
    AgeOfGeneration,
    /// A change is refused if its idempotency key may already have been forgotten (F4).
    AgeOfNames,
    /// The feature level rises only when the program of every member supports the next one (M6).
    LevelOfAll,
    /// The leader raises stored data to a feature level that it can serve (M6).
    StoredLevelRises,
    /// Messages of a member are ignored after its removal is applied (F41).
    SeatsSpeak,
    /// A leader hands over to a voter that reaches more members (L12).
    BestConnectedLeads,
    /// A change is evaluated in the view of the member that it is for, not in that of the leader (D3).
    ViewOfOrigin,
    /// The node-local data in the result of a change belong only to this member (D3).
    LocalStaysLocal,
    /// A candidate conflicts only with changes of its own view (D3).
    ConflictsInOwnView,
    /// Node-local data outlast the removal of their member (D2).
    LocalByName,
    /// A change must not make the view of another member invalid (D4).
    EveryViewValid,
    /// A view that was invalid before a change does not prevent it (D4).
    InvalidBlocksNobody,
    /// The rollback to a revision restores the node-local data of the member that is asked (D5).
    RollbackOfOwn,
    /// The end of an unconfirmed commit restores the node-local data, too (D5).
    UndoRestoresAll,
    /// Data that become node-local are copied to every member (D6).
    CopyAtMove,
    /// The digest covers the names to which node-local data belong (D7).
    #[cfg(any(test, feature = "sim"))]
    DigestHasNames,
    /// The participants get running again when a provisional change is refused (D8).
    ProvisionalEnds,
    /// Each line of the commit history has a later event time than the one before it (N4).
    EventTimesRise,
    /// A member without a leader stops using an unconfirmed commit after its timeout (U2).
    FallsBack,
    /// It does not do so before the timeout (U3).
    NotBefore,
    /// Contact with a leader does not end a fallback. Only the log does (U4).
    ComesBack,
    /// A member that an operator has made fall back requests the same from the cluster (U5).
    AsksForRollback,
    /// A member with the role learner gets no vote (W1).
    LearnersStay,
    /// A witness stands for election, because it may be the only voter with the newest entries (W5).
    WitnessStands,
    /// A witness that is elected decides no requests (W5).
    WitnessDecidesNothing,
    /// It transfers leadership as soon as another voter has its log (W5).
    WitnessHandsOver,
    /// Clients cannot change running while the cluster is read-only (L14).
    ReadOnlyHolds,
    /// At a takeover, each member is either connected or named as lost (T1).
    LostAreNamed,
    /// There is no takeover while a majority is connected (T2).
    NoMajorityHeard,
    /// A takeover also applies the entries that are not known to be committed (T4).
    WholeLogCounts,
    /// The revision jumps by a random number at a takeover (T6).
    RevisionsJump,
    /// A leader sets the virtual addresses only while its leadership is proven (VA1).
    AddressIsProven,
    /// A new leader waits until the addresses of earlier leaders have expired (VA2).
    AddressOutlasted,
    /// It skips this wait only if the term directly before its own is vacated (VA2).
    EachTermVacates,
    /// A former leader vacates its term only when its addresses are removed (VA3).
    VacatedAfterRelease,
    /// Only addresses behind a gate count as expired early (VA9).
    ShortWaitNeedsGate,
    /// A new leader asks a majority when the earlier addresses expire (VA9).
    ExpiryOfMajority,
    /// A refusal with its own error-tag counts like any other (M7).
    TaggedIsNo,
    /// A seed founds only if every other seed has no data (G1).
    AllSeedsEmpty,
    /// No cluster is founded after a learner has called one of the seeds (G1).
    CallStopsFounding,
    /// The role in a token becomes that of the member (G2).
    TokenGivesRole,
    /// After a flip, a seed at another site joins as a learner (G7).
    VotesStayAtSite,
    /// The followers report a leader that only computes for a long time (F12).
    BusyLeaderIsShown,
    /// The leader removes no voter because of its silence (G3).
    VotersStay,
    /// A member sends its settings again, also on each new connection (G5).
    SettingsAgain,
    /// A member that takes over gives each connected one a token (T9).
    SurvivorsFollow,
    /// A member leaves its lineage by itself only if the survivor has all its changes (T8, T9).
    OwnChangesStay,
    /// The leader hands over to a voter with a higher preference (L15).
    PreferredLeads,
    /// A takeover and a restore keep the host keys of the cluster (H1).
    HostKeysStay,
    /// The commit of that candidate empties it (Q2).
    CommitEmpties,
    /// The end of the lock on the candidate of the cluster discards its changes (Q3).
    UnlockDiscards,
    /// An undone commit stays in that candidate only for its author (Q4).
    UndoLeavesCandidate,
    /// No change of another session touches a node that is in a partial lock (L16).
    PartialLocksHold,
    /// A change takes place only if its transaction ids match on the head (L17).
    ConditionsHold,
    /// A member that has missed a switch learns of it from the others (K4).
    #[cfg(any(test, feature = "sim"))]
    SwitchIsFollowed,
    /// The leader orders a switch only when no request is open (K3).
    SwitchDrains,
    /// The cluster switches to new models only when every member offers them (K2).
    AllOffer,
    /// Only a command switches to models that would lose data (K5).
    LossBlocksSwitch,
    /// The members try the conversion again on the data of the switch (K5).
    LastDataAreTried,
    /// A member repeats its report to one member after the other (E1).
    ReportsAgain,
    /// A leader whose application is stuck hands over only to a voter that has applied the revision (L18).
    SuccessorHasApplied,
    /// It also hands over to a voter with fewer unapplied changes, even if its application fails too (L18).
    LesserLackLeads,
    /// A voter that was stuck as the leader is expected to fail in the same way again (L18).
    UselessMovesEnd,
    /// A decision names the validators that no member could ask (L19).
    UncheckedNamed,
    /// A member drops a relayed request that it may have got before (E2).
    RelayedOnce,
    /// A push of replicated state is confirmed only when a majority holds it (E3).
    CopyOnMajority,
    /// The next push of a member outranks the adoption of its state (E4).
    PushOutranksAdoption,
    /// The changes of a stack are aborted from the top (M1).
    NewestAbortsFirst,
    /// A takeover withdraws the key for cookies (H2).
    CookieKeyEnds,
    /// The ok for the end of a login waits for the members, like that for a change (H3).
    SignOutEverywhere,
    /// `Paired` arms only the boots that it names (P2).
    ArmedForOneBoot,
    /// A card exchanges nothing with its partner while its fence runs (P3).
    FenceInSilence,
    /// Its vote alone does not arm a card (P2).
    ArmedByPaired,
    /// A card is not armed while its log has an entry that takes its vote (P2).
    NoVoteDisarms,
    /// A fence reports success only after it has ended the agent of the partner (P3).
    #[cfg(any(test, feature = "sim"))]
    FenceResets,
    /// A card that goes on alone commits its whole log (P4).
    AloneKeepsLog,
    /// Before a switch of models, the follower extends its timeout (P7).
    SwitchIsAwaited,
    /// A card stays armed while it starts again with new models (P7).
    ArmedAcrossSwitch,
    /// The only voter of a pair follows no other leader (P8).
    SplitKeepsLogs,
    /// An active-only application begins when its last hook on the former leader has returned (AO3).
    HookReturnsFirst,
    /// It gets the whole content once more if that hook returns later (AO4).
    LateHookIsRepaired,
    /// A card starts alone only if a program has found its partner absent (P10).
    AbsenceIsProved,
    /// A card that was catching up never does (P10).
    LaggardWaits,
    /// A leader sends `Stored` (ST). Without it, writes are only slower, and runs are as at level 20.
    StoredIsSent,
    /// A read index covers all that a follower can have committed by itself (ST).
    ReadCoversStored,
    /// The time of F21 begins when a leader has stated the commit (ST).
    LeaderStatesFirst,
    /// An empty Append is left out only if the whole log is acknowledged (ST).
    CommitAsksForAck,
    /// A leader that has stepped down commits nothing because of its own `Stored` (ST).
    OwnStoredProvesNothing,
    /// A member holds a long entry only once, however often it arrives (F12).
    CopiesAreDropped,
    /// The messages that wait for a long entry stay within the memory budget (F12).
    QueuesFollowBudget,
    /// Every cluster shares its candidate, whatever the settings say (Q1).
    OneCandidate,
    /// An edit of node-local data in that candidate changes the member that has received it (Q5).
    EditStaysLocal,
    /// A commit fails if the agent has discarded edits (Q6).
    LossIsReported,
    /// The leader empties a candidate that keeps too much of an old revision (Q7).
    OldBaseIsEvicted,
    /// A change that a known validator has not seen is refused (L19).
    ValidatorIsAwaited,
    /// A release ends when its application works again (L21).
    ReleaseEnds,
}

/// The rules of the protocol that are in force. A released program always obeys all of them.
#[derive(Debug, Clone, Copy, Default)]
pub struct Rules {
    #[cfg(any(test, feature = "sim"))]
    without: [u128; 2],
}

impl Rules {
    /// Returns whether the rule is in force.
    #[cfg(not(any(test, feature = "sim")))]
    pub(crate) const fn hold(self, _: Rule) -> bool {
        true
    }

    /// Returns whether the rule is in force.
    #[cfg(any(test, feature = "sim"))]
    pub(crate) fn hold(self, rule: Rule) -> bool {
        self.without(rule).without != self.without
    }

    /// Returns the members that get the node-local data of a changed view.
    pub(crate) fn local_owner(self) -> LocalOwner {
        if self.hold(Rule::LocalStaysLocal) { LocalOwner::Member } else { LocalOwner::Everybody }
    }

    /// Returns these rules without `rule`, which plants a bug.
    #[cfg(any(test, feature = "sim"))]
    pub(crate) fn without(self, rule: Rule) -> Self {
        let (bits, [low, high]) = (rule.bits(), self.without);
        Self { without: [low | bits[0], high | bits[1]] }
    }
}

#[cfg(any(test, feature = "sim"))]
impl Rule {
    #[allow(clippy::as_conversions, reason = "the number of a variant")]
    const fn bits(self) -> [u128; 2] {
        let bit = 1 << (self as u32 % u128::BITS);
        if (self as u32) < u128::BITS { [bit, 0] } else { [0, bit] }
    }

    /// All rules of the replication protocol that the simulator can disable, with their names on
    /// the command line of the simulator.
    pub(crate) const ALL: &'static [(Rule, &'static str)] = &[
        (Rule::DurableBeforePersisted, "durable-before-persisted"),
        (Rule::DurableBeforeSends, "durable-before-sends"),
        (Rule::LongWriteBeforeSends, "long-write-before-sends"),
        (Rule::FlushCoversEarlier, "flush-covers-earlier"),
        (Rule::ViewBeforeSends, "view-before-sends"),
        (Rule::SnapshotBeforePrune, "snapshot-before-prune"),
        (Rule::FailedWriteEnds, "failed-write-ends"),
        (Rule::LeaseBeforeView, "lease-before-view"),
        (Rule::NoOpFirst, "no-op-first"),
        (Rule::HeadEnds, "head-ends"),
        (Rule::DecidesOnHead, "decides-on-head"),
        (Rule::MergedWithHead, "merged-with-head"),
        (Rule::ProposalsStay, "proposals-stay"),
        (Rule::ToOneTerm, "to-one-term"),
        (Rule::RequestsKnown, "requests-known"),
        (Rule::ProvenConclusions, "proven-conclusions"),
        (Rule::LastLeaderBelieved, "last-leader-believed"),
        (Rule::OwnTerm, "own-term"),
        (Rule::FirstOutcomeStands, "first-outcome-stands"),
        (Rule::BaseRevision, "base-revision"),
        (Rule::BaseDigest, "base-digest"),
        (Rule::ResultDigest, "result-digest"),
        (Rule::LockFences, "lock-fences"),
        (Rule::GenerationNamed, "generation-named"),
        (Rule::SessionsStayEnded, "sessions-stay-ended"),
        (Rule::MembersBeforeOk, "members-before-ok"),
        (Rule::OldLeasesCount, "old-leases-count"),
        (Rule::LeaseIsProven, "lease-is-proven"),
        (Rule::CatchUpFirst, "catch-up-first"),
        (Rule::LeaderShowsToo, "leader-shows-too"),
        (Rule::ReceiptHoldsReads, "receipt-holds-reads"),
        (Rule::TimerBeforeOk, "timer-before-ok"),
        (Rule::ValidatesOnBase, "validates-on-base"),
        (Rule::PreparedEnds, "prepared-ends"),
        (Rule::RegistrationsCompared, "registrations-compared"),
        (Rule::NewcomersWait, "newcomers-wait"),
        (Rule::DeadIsNo, "dead-is-no"),
        (Rule::RequiredBlocks, "required-blocks"),
        (Rule::StartersAbstain, "starters-abstain"),
        (Rule::StandInVotes, "stand-in-votes"),
        (Rule::VotesInOrder, "votes-in-order"),
        (Rule::VotedIsCommitted, "voted-is-committed"),
        (Rule::OwnEditPasses, "own-edit-passes"),
        (Rule::OnlyOwnEditPasses, "only-own-edit-passes"),
        (Rule::StartsAlone, "starts-alone"),
        (Rule::AgeBeforeRequests, "age-before-requests"),
        (Rule::CommitIndexWritten, "commit-index-written"),
        (Rule::AgeOfGeneration, "age-of-generation"),
        (Rule::AgeOfNames, "age-of-names"),
        (Rule::LevelOfAll, "level-of-all"),
        (Rule::StoredLevelRises, "stored-level-rises"),
        (Rule::SeatsSpeak, "seats-speak"),
        (Rule::BestConnectedLeads, "best-connected-leads"),
        (Rule::ViewOfOrigin, "view-of-origin"),
        (Rule::LocalStaysLocal, "local-stays-local"),
        (Rule::ConflictsInOwnView, "conflicts-in-own-view"),
        (Rule::LocalByName, "local-by-name"),
        (Rule::EveryViewValid, "every-view-valid"),
        (Rule::InvalidBlocksNobody, "invalid-blocks-nobody"),
        (Rule::RollbackOfOwn, "rollback-of-own"),
        (Rule::UndoRestoresAll, "undo-restores-all"),
        (Rule::CopyAtMove, "copy-at-move"),
        (Rule::DigestHasNames, "digest-has-names"),
        (Rule::ProvisionalEnds, "provisional-ends"),
        (Rule::EventTimesRise, "event-times-rise"),
        (Rule::FallsBack, "falls-back"),
        (Rule::NotBefore, "not-before"),
        (Rule::ComesBack, "comes-back"),
        (Rule::AsksForRollback, "asks-for-rollback"),
        (Rule::LearnersStay, "learners-stay"),
        (Rule::WitnessStands, "witness-stands"),
        (Rule::WitnessDecidesNothing, "witness-decides-nothing"),
        (Rule::WitnessHandsOver, "witness-hands-over"),
        (Rule::ReadOnlyHolds, "read-only-holds"),
        (Rule::LostAreNamed, "lost-are-named"),
        (Rule::NoMajorityHeard, "no-majority-heard"),
        (Rule::WholeLogCounts, "whole-log-counts"),
        (Rule::RevisionsJump, "revisions-jump"),
        (Rule::AddressIsProven, "address-is-proven"),
        (Rule::AddressOutlasted, "address-outlasted"),
        (Rule::EachTermVacates, "each-term-vacates"),
        (Rule::VacatedAfterRelease, "vacated-after-release"),
        (Rule::ShortWaitNeedsGate, "short-wait-needs-gate"),
        (Rule::ExpiryOfMajority, "expiry-of-majority"),
        (Rule::TaggedIsNo, "tagged-is-no"),
        (Rule::AllSeedsEmpty, "all-seeds-empty"),
        (Rule::CallStopsFounding, "call-stops-founding"),
        (Rule::TokenGivesRole, "token-gives-role"),
        (Rule::VotesStayAtSite, "votes-stay-at-site"),
        (Rule::BusyLeaderIsShown, "busy-leader-is-shown"),
        (Rule::VotersStay, "voters-stay"),
        (Rule::SettingsAgain, "settings-again"),
        (Rule::SurvivorsFollow, "survivors-follow"),
        (Rule::OwnChangesStay, "own-changes-stay"),
        (Rule::PreferredLeads, "preferred-leads"),
        (Rule::HostKeysStay, "host-keys-stay"),
        (Rule::CommitEmpties, "commit-empties"),
        (Rule::UnlockDiscards, "unlock-discards"),
        (Rule::UndoLeavesCandidate, "undo-leaves-candidate"),
        (Rule::PartialLocksHold, "partial-locks-hold"),
        (Rule::ConditionsHold, "conditions-hold"),
        (Rule::SwitchIsFollowed, "switch-is-followed"),
        (Rule::SwitchDrains, "switch-drains"),
        (Rule::AllOffer, "all-offer"),
        (Rule::LossBlocksSwitch, "loss-blocks-switch"),
        (Rule::LastDataAreTried, "last-data-are-tried"),
        (Rule::ReportsAgain, "reports-again"),
        (Rule::SuccessorHasApplied, "successor-has-applied"),
        (Rule::LesserLackLeads, "lesser-lack-leads"),
        (Rule::UselessMovesEnd, "useless-moves-end"),
        (Rule::UncheckedNamed, "unchecked-named"),
        (Rule::RelayedOnce, "relayed-once"),
        (Rule::CopyOnMajority, "copy-on-majority"),
        (Rule::PushOutranksAdoption, "push-outranks-adoption"),
        (Rule::NewestAbortsFirst, "newest-aborts-first"),
        (Rule::CookieKeyEnds, "cookie-key-ends"),
        (Rule::SignOutEverywhere, "sign-out-everywhere"),
        (Rule::ArmedForOneBoot, "armed-for-one-boot"),
        (Rule::FenceInSilence, "fence-in-silence"),
        (Rule::ArmedByPaired, "armed-by-paired"),
        (Rule::NoVoteDisarms, "no-vote-disarms"),
        (Rule::FenceResets, "fence-resets"),
        (Rule::AloneKeepsLog, "alone-keeps-log"),
        (Rule::SwitchIsAwaited, "switch-is-awaited"),
        (Rule::ArmedAcrossSwitch, "armed-across-switch"),
        (Rule::SplitKeepsLogs, "split-keeps-logs"),
        (Rule::HookReturnsFirst, "hook-returns-first"),
        (Rule::LateHookIsRepaired, "late-hook-is-repaired"),
        (Rule::AbsenceIsProved, "absence-is-proved"),
        (Rule::LaggardWaits, "laggard-waits"),
        (Rule::StoredIsSent, "stored-is-sent"),
        (Rule::ReadCoversStored, "read-covers-stored"),
        (Rule::LeaderStatesFirst, "leader-states-first"),
        (Rule::CommitAsksForAck, "commit-asks-for-ack"),
        (Rule::OwnStoredProvesNothing, "own-stored-proves-nothing"),
        (Rule::CopiesAreDropped, "copies-are-dropped"),
        (Rule::QueuesFollowBudget, "queues-follow-budget"),
        (Rule::OneCandidate, "one-candidate"),
        (Rule::EditStaysLocal, "edit-stays-local"),
        (Rule::LossIsReported, "loss-is-reported"),
        (Rule::OldBaseIsEvicted, "old-base-is-evicted"),
        (Rule::ValidatorIsAwaited, "validator-is-awaited"),
        (Rule::ReleaseEnds, "release-ends"),
    ];
}
