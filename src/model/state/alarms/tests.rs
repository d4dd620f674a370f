//! The whole text of every alarm. `state/alarms/texts.txt` has the name of each situation, followed by its alarms.

use super::samples::{active_card, full, member, own, progress, silent, state, three};
use super::transports::{TransportSource, TransportState};
use super::{ALARM_IDS, NodeAlarm, alarms};
use crate::base::cluster::models::{ModelOffer, SwitchForecast};
use crate::base::cluster::policy::Policy;
use crate::base::cluster::unapplied::{UnappliedCause, UnappliedChange, UnappliedPath};
use crate::base::cluster::validators::ValidatorState;
use crate::base::ids::Revision;
use crate::base::limits::ALARM_LAG_ENTRIES;
use crate::base::time::WallTime;
use crate::request::access::Enforcement;
use crate::state::cluster::pair::{CardRole, FailoverObstacle, PairState};
use crate::state::cluster::split::AddressClaim;
use crate::state::view::Repairs;
use crate::state::view::member_info::MemberInfo;
use crate::state::view::{
    ApplicationPresence, ApplicationState, ClusterState, MemberState, NodePhase, OwnDataState,
};
use crate::vip::HelperProblem;
use std::collections::BTreeSet;

type Situation = (&'static str, ClusterState);

fn changed(change: impl FnOnce(&mut ClusterState)) -> ClusterState {
    let mut state = state(three());
    change(&mut state);
    state
}

fn without_leader(members: Vec<MemberState>) -> ClusterState {
    ClusterState { leader: None, phase: NodePhase::Stale, ..state(members) }
}

fn node_situations() -> Vec<Situation> {
    let phase = |phase| changed(|it| it.phase = phase);
    let access = |access| changed(|it| it.access_control = access);
    let secret = || Some("SECRET".to_owned());
    let own_data =
        OwnDataState { is_provisional: true, back_to: None, refusal: secret(), invalid: secret() };
    let layout = vec![("/".to_owned(), crate::datastore::layout::DataClass::Local)];
    let starting = OwnDataState { invalid: None, ..own_data.clone() };
    let starting = ClusterState {
        own_data: starting,
        layout: layout.clone(),
        phase: NodePhase::Recovering,
        ..without_leader(three())
    };
    let by_hand =
        OwnDataState { is_provisional: true, back_to: Some(39), ..OwnDataState::default() };
    vec![
        ("all is well", state(three())),
        ("stopped", phase(NodePhase::Stopped)),
        ("quarantined", phase(NodePhase::Quarantined)),
        ("diverged", phase(NodePhase::Diverged)),
        ("converting", phase(NodePhase::Converting)),
        ("syncing", phase(NodePhase::Syncing)),
        ("joining", phase(NodePhase::Joining)),
        ("unconfigured", phase(NodePhase::Unconfigured)),
        ("unfounded", phase(NodePhase::Unfounded)),
        ("outdated", phase(NodePhase::Outdated)),
        ("a file", changed(|it| it.set_aside = vec!["set-aside-7.xml".to_owned(); 2])),
        ("lost rules", access(Enforcement::NeedsRepair)),
        ("rules that nobody may change", access(Enforcement::LockedOut)),
        ("disabled rules", access(Enforcement::Disabled)),
        ("node-local data", changed(|it| (it.own_data, it.layout) = (own_data, layout))),
        ("node-local data during the start", starting),
        ("a refused fallback", changed(|it| it.own_data.refusal = secret())),
        ("an unconfirmed commit", changed(|it| it.before_unconfirmed = Some(41))),
        ("a fallback by hand", ClusterState { own_data: by_hand, ..without_leader(three()) }),
        ("maintenance", changed(|it| it.is_read_only = true)),
        ("no attend", changed(|it| it.helper_problem = Some(HelperProblem::Absent))),
        ("a failing check", changed(|it| it.helper_problem = Some(HelperProblem::CheckFails))),
        ("no interface", changed(|it| it.helper_problem = Some(HelperProblem::NoInterface))),
        ("a clock", changed(|it| it.events_ahead = Some(crate::base::time::WallTime(0)))),
        ("too large", changed(|it| it.exceeded_memory = Some(6 << 20))),
        ("slow", changed(|it| (it.is_disk_slow, it.is_thread_slow) = (true, true))),
    ]
}

fn member_situations() -> Vec<Situation> {
    let with = |second, third| state(vec![own("n1"), second, third]);
    let strict = |state| ClusterState { policy: Policy::FullySynchronous, ..state };
    let witness = |member| MemberState { is_witness: true, ..member };
    let third = |progress| MemberState { progress, ..member("n3") };
    let refused = MemberState { refused: "it has other models".to_owned(), ..silent("n3") };
    let unknown = MemberState { last_contact_ms: None, ..silent("n3") };
    let follower = ClusterState { leader: Some("n2".to_owned()), ..with(member("n2"), unknown) };
    let newer = |it: &mut MemberState| it.newest_feature_level = 9;
    let unprepared = |it: &mut ClusterState| {
        let given_addresses = Some("192.0.2.1/24".to_owned());
        it.members[0].info = Some(MemberInfo { misses_addresses: true, ..Default::default() });
        it.members[1].info = Some(MemberInfo { given_addresses, ..Default::default() });
    };
    let broken = |it: &mut ClusterState| {
        it.members[1].broken_links = vec!["n3".to_owned()];
        it.members[2].broken_links = vec!["n2".to_owned()];
    };
    vec![
        ("no majority", without_leader(vec![own("n1"), silent("n2"), silent("n3")])),
        ("no leader", without_leader(three())),
        (
            "a learner with a full disk and no majority",
            without_leader(vec![full(MemberState { voter: false, ..own("n1") }), silent("n2")]),
        ),
        (
            "only witnesses",
            without_leader(vec![witness(own("n1")), witness(member("n2")), silent("n3")]),
        ),
        ("one full disk", with(full(member("n2")), member("n3"))),
        ("one full disk, fully-synchronous", strict(with(full(member("n2")), member("n3")))),
        ("two full disks", with(full(member("n2")), full(member("n3")))),
        ("a full disk and a lost member", with(full(member("n2")), silent("n3"))),
        ("other models", with(member("n2"), refused)),
        ("a missing seed", changed(|state| state.seed_count = 5)),
        ("two clusters", changed(|state| state.foreign_members = vec!["n9:8830".to_owned()])),
        ("a stand-in", changed(|state| state.awaited_applications = vec!["a".to_owned()])),
        ("a missing validator", changed(|state| state.validators = vec![validator(false)])),
        ("a released application", changed(|state| state.validators = vec![validator(true)])),
        ("a broken link", changed(broken)),
        ("a busy member", with(member("n2"), MemberState { connected: true, ..silent("n3") })),
        ("a lost member, fully-synchronous", strict(with(member("n2"), silent("n3")))),
        ("the same on a follower", strict(follower)),
        ("a snapshot", with(silent("n2"), third(progress(5000, "snapshot")))),
        ("a small lag", with(member("n2"), third(progress(ALARM_LAG_ENTRIES - 1, "replicate")))),
        ("a large lag", with(member("n2"), third(progress(ALARM_LAG_ENTRIES, "replicate")))),
        (
            "other settings",
            changed(|it| it.members[1].other_settings = Some("seeds (a there, b here)".to_owned())),
        ),
        ("other models", changed(|it| it.members[1].offer = offer(None))),
        ("models that lose data", changed(|it| it.members[1].offer = offer(Some("SECRET")))),
        ("an unprepared site", changed(unprepared)),
        ("a new version", changed(|it| it.members.iter_mut().for_each(newer))),
    ]
}

fn pair_situations() -> Vec<Situation> {
    let with = |partner, pair: PairState| ClusterState {
        leader: pair.active.as_deref().map(str::to_owned),
        pair: Some(pair),
        seed_count: 2,
        ..state(vec![own("n1"), partner])
    };
    let learner = |partner| MemberState { voter: false, ..partner };

    let alone = || active_card(Some(FailoverObstacle::NoPartner));
    let waiting = || PairState { role: CardRole::Waiting, active: None, ..alone() };
    let armed = PairState { expects_failover: true, ..waiting() };
    let failed = PairState { fence_failure: Some("SECRET".into()), ..waiting() };
    let no_vote = active_card(Some(FailoverObstacle::NoVote("n2".into())));
    let no_fence = active_card(Some(FailoverObstacle::NoFence("n2".into())));
    let survived = PairState { fence_survivor: Some("n2".into()), ..active_card(None) };
    let lone = PairState { started_without: Some("n2".into()), ..active_card(None) };
    let patient = PairState { awaits_partner: true, ..waiting() };
    let checked = PairState { absence_failure: Some("SECRET".into()), ..waiting() };
    let without_leader = |pair| ClusterState { leader: None, ..with(silent("n2"), pair) };
    let split = PairState { is_split: true, ..active_card(Some(FailoverObstacle::Split)) };

    vec![
        ("a healthy pair", with(member("n2"), active_card(None))),
        ("a card that goes on alone", with(learner(silent("n2")), alone())),
        ("a card that is about to fence", with(silent("n2"), armed)),
        ("a fence that has failed", with(silent("n2"), failed)),
        ("a card that has started alone", with(member("n2"), lone)),
        ("an only voter that waits for its partner", without_leader(patient)),
        ("a partner that is not absent", without_leader(checked)),
        ("a partner that catches up", with(learner(member("n2")), no_vote)),
        ("a partner without a fence", with(member("n2"), no_fence)),
        ("a partner that has survived", with(member("n2"), survived)),
        ("a split pair", with(learner(silent("n2")), split)),
    ]
}

fn second_cluster_situations() -> Vec<Situation> {
    let card = || active_card(Some(FailoverObstacle::SecondCluster));
    let with = |members, pair| ClusterState {
        pair: Some(pair),
        seed_count: 2,
        foreign_members: vec![member("n2").address],
        ..state(members)
    };
    let both = || vec![own("n1"), silent("n2")];

    let address_claim = AddressClaim {
        configured: "192.0.2.1/24".to_owned(),
        can_hold: true,
        is_yielded: true,
        ..AddressClaim::default()
    };
    let survivor = || PairState { partner: None, ..card() };
    let lone = PairState { started_without: Some("n2".into()), ..survivor() };
    let waiting = PairState { role: CardRole::Waiting, active: None, ..card() };

    vec![
        ("a card with the older data that has started alone", with(vec![own("n1")], lone)),
        ("the same after a takeover", with(vec![own("n1")], survivor())),
        ("its partner that has returned", ClusterState { address_claim, ..with(both(), card()) }),
        ("the same without a leader", ClusterState { leader: None, ..with(both(), waiting) }),
    ]
}

fn offer(loss: Option<&str>) -> Option<ModelOffer> {
    let prospect =
        SwitchForecast { is_known: true, loss: loss.map(str::to_owned), ..Default::default() };
    Some(ModelOffer {
        schema_id: Default::default(),
        modules: "example".to_owned(),
        prospect: Some(prospect),
    })
}

fn applications() -> Vec<ApplicationState> {
    let application = |name: &str, is_required, presence| ApplicationState {
        name: name.to_owned(),
        is_required,
        presence,
        last_error: Some((Default::default(), "SECRET".to_owned())),
        ..ApplicationState::default()
    };
    let alarm = Some("could not apply revision 7".to_owned());
    let failed = |name, repairs| ApplicationState {
        alarm: alarm.clone(),
        alarm_reason: Some("SECRET".to_owned()),
        repairs,
        ..application(name, false, ApplicationPresence::Present)
    };
    let on_trial = |name, is_required| ApplicationState {
        trial: Some("/a:b may replace /a:c".to_owned()),
        ..application(name, is_required, ApplicationPresence::Present)
    };
    let missed = UnappliedPath {
        path: "/port[name='SECRET']".to_owned(),
        change: UnappliedChange::Delete,
        cause: UnappliedCause::Missed,
        revision: Revision(7),
        reason: None,
    };
    let present = application("k", false, ApplicationPresence::Present);
    vec![
        application("a", true, ApplicationPresence::Absent),
        application("b", true, ApplicationPresence::Starting),
        application("c", true, ApplicationPresence::Late),
        application("d", false, ApplicationPresence::Late),
        failed("e", Repairs::Periodic),
        ApplicationState { revisions_behind: 1, ..application("f", false, Default::default()) },
        application("g", false, ApplicationPresence::Absent),
        ApplicationState {
            is_remembered: true,
            is_validator: true,
            ..application("h", false, Default::default())
        },
        failed("i", Repairs::OnDemand),
        failed("j", Repairs::Never),
        ApplicationState { unapplied: vec![missed], ..present },
        ApplicationState {
            discarded: Some("SECRET".to_owned()),
            ..application("o", false, ApplicationPresence::Present)
        },
        on_trial("l", true),
        on_trial("m", false),
        application("n", true, ApplicationPresence::Standby),
    ]
}

/// Returns an absent application of this member. One that is released is also required.
fn validator(is_released: bool) -> ValidatorState {
    let (member, name) = ("n1".to_owned(), "a".to_owned());
    ValidatorState { member, name, is_known: true, is_required: is_released, is_released }
}

fn all_situations() -> Vec<(&'static str, Vec<NodeAlarm>)> {
    let states = node_situations().into_iter().chain(member_situations()).chain(pair_situations());
    let states = states.chain(second_cluster_situations());
    let of_clock = |state: &ClusterState| super::clocks::ClockOffsets::default().alarm(state);
    let states = states.map(|(name, state)| {
        (name, [alarms(&state, &[]), Vec::from_iter(of_clock(&state))].concat())
    });
    states.chain([("applications", alarms(&state(three()), &applications()))]).collect()
}

fn text(NodeAlarm { id, resource, severity, cause, detail, remedy, .. }: &NodeAlarm) -> String {
    let detail = detail.as_ref().map_or_else(String::new, |detail| format!("  detail: {detail}\n"));
    let lines = |mark, text: &str| -> String {
        text.split_inclusive(". ").map(|part| format!("  {mark} {}\n", part.trim_end())).collect()
    };
    let remedy: String = remedy.lines().map(|step| lines('>', step)).collect();
    format!("{id} {resource} {}\n{}{detail}{remedy}", severity.name(), lines('!', cause))
}

#[test]
fn every_situation_has_exactly_these_alarms() {
    let situation = |(name, alarms): (&str, Vec<NodeAlarm>)| {
        format!("# {name}\n{}", alarms.iter().map(text).collect::<String>())
    };
    let found = all_situations().into_iter().map(situation).collect::<Vec<_>>().join("\n");
    assert!(found == include_str!("texts.txt"), "the texts are now:\n{found}");
}

#[test]
fn the_situations_produce_all_alarms_and_only_details_contain_data() {
    let all: Vec<NodeAlarm> = all_situations().into_iter().flat_map(|(_, alarms)| alarms).collect();
    let secret = || "SECRET".to_owned();
    let transport = TransportState {
        first_end: Some((WallTime(1), secret())),
        errors: vec![secret()],
        first_list_end: Some((WallTime(0), secret())),
        list_errors: BTreeSet::from([secret()]),
        requires_lists: false,
    };
    let mut all = Vec::from_iter(
        all.into_iter().chain(transport.alarms(TransportSource::Configuration, WallTime(0))),
    );
    all.push(super::syslog::syslog_failed("/dev/log", "SECRET"));
    let [invalid, of_receivers, long_messages] = [(); 3].map(|()| vec!["SECRET".to_owned()]);
    let ahead = ClusterState { events_ahead: Some(WallTime(0)), ..state(three()) };
    all.extend(super::clocks::ClockOffsets([(2, 0)].into()).alarm(&ahead));
    all.extend(
        super::subscriptions::SubscriptionErrors {
            invalid,
            receiver_errors: of_receivers,
            long_messages,
        }
        .alarms(),
    );
    let ids: BTreeSet<&str> = all.iter().map(|alarm| alarm.id).collect();
    assert_eq!(ids, ALARM_IDS.iter().copied().collect());
    for alarm in all {
        assert!(!alarm.remedy.is_empty(), "{alarm:?}");
        assert!(!text(&NodeAlarm { detail: None, ..alarm }).contains("SECRET"));
    }
}

#[test]
fn only_a_validating_member_reports_that_a_required_application_blocks_changes() {
    for (state, says_refused) in [
        (state(three()), true),
        (changed(|it| it.members[0].disk_full = true), false),
        (without_leader(three()), false),
    ] {
        let all = alarms(&state, &applications());
        let alarm = all.iter().find(|alarm| alarm.id == "application-missing").unwrap();
        assert_eq!(alarm.cause.contains("are refused"), says_refused);
    }
}

#[test]
fn a_restarted_member_that_waits_for_a_snapshot_is_named_before_it_is_active() {
    let restarted =
        MemberState { connected: true, progress: progress(5000, "snapshot"), ..silent("n3") };

    let found = alarms(&state(vec![own("n1"), silent("n2"), restarted]), &[]);
    let alarm = found.iter().find(|alarm| alarm.id == "majority-needs-snapshot").unwrap();
    assert!(alarm.cause.contains("until n3 has"), "{}", alarm.cause);
}
