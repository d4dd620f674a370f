//! Applications that validate changes, and come and go (PROTOCOL M7).

use crate::agent::request::validation::RequiredPaths;
use crate::agent::tests::cluster::*;
use crate::limits::{
    PREPARE_TIMEOUT_MS, PROBATION_MS, REQUIRED_SEARCH_ENTRIES_MAX, REQUIRED_SEARCH_STEPS_MAX,
    VALIDATION_MARGIN_MS, VALIDATOR_AWAY_MS, VALIDATOR_RECONNECT_MS,
};
use crate::replication::message::FreeSpace;
use quorate_model::api::hook::{ApplicationRegistration, RequiredApplication, ValidatorEvent};
use quorate_model::base::cluster::policy::Policy;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::path_text::parse_schema_path;

/// The node of an application, and its connection there.
pub(in crate::agent::tests::cluster) type Connection = (u64, ParticipantId);

const DEADLINE_MS: u64 = 2_000;

impl Cluster {
    /// Creates a cluster in which the container `c` exists, so that changes concern only leafs.
    pub(in crate::agent::tests::cluster) fn for_applications(count: u64) -> Self {
        let mut cluster = Self::new(count);
        assert_eq!(cluster.write("twin", "0"), Some(Answer::Ok));
        cluster
    }

    /// Creates a cluster whose last node requires the application `a` for the leaf `a`.
    fn with_required(count: u64, initial: Option<&str>) -> Self {
        let mut cluster = Self::empty();
        let voters: Vec<u64> = (1..=count).collect();
        voters.iter().for_each(|id| cluster.add(*id, &voters, Vec::new()));
        let mut start = AgentInit::for_test(&cluster.schema, count, &voters);
        let ApplicationRegistration { name, paths, .. } = cluster.validator("a", &["a"]);
        start.parameters.required_applications = vec![RequiredApplication { name, paths }];
        if let Request::EditConfig { edit, .. } = cluster.set(Datastore::Running, "a", initial) {
            start.parameters.initial_config = initial.map(|_| edit);
        }
        let mut agent = Agent::new(start).unwrap();
        agent.start(cluster.now());
        cluster.nodes.get_mut(&count).unwrap().agent = agent;
        cluster.connect_all();
        cluster.wait(2000);
        assert_eq!(cluster.write("twin", "0"), Some(Answer::Ok));
        cluster
    }

    /// Returns the registration of an application that prepares changes of these leafs.
    pub(in crate::agent::tests::cluster) fn validator(
        &self,
        name: &str,
        leafs: &[&str],
    ) -> ApplicationRegistration {
        let path = |leaf| parse_schema_path(&self.schema, &format!("/m:c/{leaf}")).unwrap();
        let (name, paths) = (name.to_owned(), leafs.iter().map(path).collect());
        ApplicationRegistration {
            name,
            paths,
            priority: 0,
            deadline_ms: DEADLINE_MS,
            validates: false,
            prepares: true,
            rewrites: false,
            is_active_only: false,
            is_on_trial: false,
        }
    }

    pub(in crate::agent::tests::cluster) fn connect_validator(
        &mut self,
        id: u64,
        registration: ApplicationRegistration,
    ) -> Connection {
        self.next_reply += 1;
        let number = ParticipantId::FIRST_CONNECTION.0 + u32::try_from(self.next_reply).unwrap();
        let connection = (id, ParticipantId(number));
        self.validator_event(connection, ValidatorEvent::Present(registration));
        connection
    }

    /// Attaches a validator for one leaf, with the name of the leaf, and checks that it is asked.
    #[track_caller]
    pub(in crate::agent::tests::cluster) fn attach(&mut self, id: u64, leaf: &str) -> Connection {
        let connection = self.connect_validator(id, self.validator(leaf, &[leaf]));
        assert_eq!(self.take_calls(connection), "voting");
        connection
    }

    fn validator_event(&mut self, (id, connection): Connection, event: ValidatorEvent) {
        let now = self.now();
        self.nodes.get_mut(&id).unwrap().agent.on_application_event(now, connection, event);
        self.settle();
    }

    /// Sends an edit in a new session on the leader.
    pub(in crate::agent::tests::cluster) fn change(&mut self, leaf: &str, value: &str) -> ReplyTo {
        let at = self.open(self.leader());
        self.begin(at, self.set(Datastore::Running, leaf, Some(value)))
    }

    /// Sends an edit on the leader, and loses the validation request to the third node.
    fn change_unheard(&mut self, leaf: &str, value: &str) -> ReplyTo {
        self.cut.push([self.leader(), 3]);
        let reply = self.change(leaf, value);
        self.cut.clear();
        reply
    }

    pub(in crate::agent::tests::cluster) fn write(
        &mut self,
        leaf: &str,
        value: &str,
    ) -> Option<Answer> {
        let reply = self.change(leaf, value);
        self.reply(reply)
    }

    pub(in crate::agent::tests::cluster) fn reply(&mut self, reply: ReplyTo) -> Option<Answer> {
        self.answer(self.leader(), reply)
    }

    /// Returns the message of the error that has answered a request.
    #[track_caller]
    pub(in crate::agent::tests::cluster) fn refusal(&mut self, reply: ReplyTo) -> String {
        let answer = self.reply(reply);
        let Some(Answer::Errors(errors)) = answer else { panic!("not an error: {answer:?}") };
        errors[0].message.clone()
    }

    /// Returns the calls that an application has got since this function was last called.
    pub(in crate::agent::tests::cluster) fn take_calls(
        &mut self,
        (id, connection): Connection,
    ) -> String {
        let schema = Arc::clone(&self.schema);
        let node = self.nodes.get_mut(&id).unwrap();
        let hooks = node.hooks.extract_if(.., |hook| hook.participant == connection);
        let mut calls = Vec::new();
        for HookCall { call, .. } in hooks {
            calls.push(match call {
                Hook::Validate { id, .. } => {
                    node.open_calls.push((connection, id));
                    "validate".to_owned()
                }
                Hook::Prepare { id, change } => {
                    node.open_calls.push((connection, id));
                    let shown = |tree: &Tree| {
                        text(&schema, tree).replace(" twin=0", "").replace("twin=0", "-")
                    };
                    format!("prepare {} > {}", shown(&change.before), shown(&change.after))
                }
                Hook::Abort { .. } => "abort".to_owned(),
                Hook::Decided { .. } => "decided".to_owned(),
                Hook::Validating => "voting".to_owned(),
                Hook::Late { .. } => "late".to_owned(),
                Hook::Refused | Hook::Role(_) => continue,
                other @ (Hook::Start { .. } | Hook::Rewrite { .. } | Hook::Commit { .. }) => {
                    panic!("an application got {other:?}")
                }
            });
        }
        calls.join(", ")
    }

    /// Answers the oldest open call among those that `told` has returned.
    #[track_caller]
    pub(in crate::agent::tests::cluster) fn says(
        &mut self,
        (id, connection): Connection,
        answer: HookAnswer,
    ) {
        let now = self.now();
        let node = self.nodes.get_mut(&id).unwrap();
        let oldest = node.open_calls.iter().position(|(of, _)| *of == connection).expect("a call");
        let (_, call) = node.open_calls.remove(oldest);
        node.agent.on_hook_answer(now, call, answer);
        self.settle();
    }

    /// Checks the new calls of an application, and accepts its oldest open one.
    #[track_caller]
    pub(in crate::agent::tests::cluster) fn accepts(
        &mut self,
        connection: Connection,
        calls: &str,
    ) {
        assert_eq!(self.take_calls(connection), calls);
        self.says(connection, HookAnswer::Yes);
    }

    fn last_index(&self) -> LogIndex {
        self.nodes[&1].agent.ctx.applied
    }
}

#[test]
fn an_application_gets_only_its_phases_and_learns_the_decision() {
    let mut cluster = Cluster::for_applications(3);
    let validating = ApplicationRegistration {
        validates: true,
        prepares: false,
        ..cluster.validator("v", &["a"])
    };
    let id = cluster.follower();
    let (validator, preparer) =
        (cluster.connect_validator(id, validating), cluster.attach(id, "a"));
    let reply = cluster.change("a", "x");
    assert_eq!(cluster.take_calls(preparer), "");
    cluster.accepts(validator, "voting, validate");
    cluster.accepts(preparer, "prepare - > a=x");
    assert_eq!(cluster.reply(reply), Some(Answer::Ok));
    assert_eq!([validator, preparer].map(|it| cluster.take_calls(it)), ["", "decided"]);
}

#[test]
fn the_app_tag_and_the_path_of_a_refusal_reach_the_client() {
    let mut cluster = Cluster::for_applications(3);
    let validator = cluster.attach(cluster.follower(), "a");
    let reply = cluster.change("a", "x");
    cluster.take_calls(validator);
    let (app_tag, path) = (Some("too-hot".to_owned()), Some(InstancePath::default()));
    let refusal = HookAnswer::Refuses {
        tag: None,
        reason: "no".to_owned(),
        app_tag: app_tag.clone(),
        path: path.clone(),
    };
    cluster.says(validator, refusal);
    let Some(Answer::Errors(errors)) = cluster.reply(reply) else { panic!("no errors") };
    assert_eq!((&errors[0].app_tag, &errors[0].path), (&app_tag, &path));
}

#[test]
fn an_optional_validator_that_is_away_is_skipped() {
    let mut cluster = Cluster::for_applications(3);
    let validator = cluster.attach(cluster.follower(), "a");
    let reply = cluster.change("a", "x");
    cluster.validator_event(validator, ValidatorEvent::Gone);
    assert!(cluster.refusal(reply).ends_with("it disconnected before it answered"));
    assert_eq!(cluster.write("a", "y"), Some(Answer::Ok));
}

#[test]
fn a_validator_that_comes_back_needs_no_log_entry_and_leaves_the_log_later() {
    let mut cluster = Cluster::for_applications(1);
    let validator = cluster.attach(1, "a");
    let index = cluster.last_index();
    cluster.validator_event(validator, ValidatorEvent::Gone);
    let validator = cluster.attach(1, "a");
    cluster.validator_event(validator, ValidatorEvent::Gone);
    cluster.clock_ms += VALIDATOR_AWAY_MS - 100;
    cluster.wait(50);
    assert_eq!(cluster.last_index(), index);
    cluster.wait(50);
    assert!(cluster.nodes[&1].agent.ctx.state.members[0].participants.is_empty());
}

#[test]
fn a_required_application_that_is_away_blocks_only_its_own_paths() {
    let mut cluster = Cluster::with_required(3, None);
    let reply = cluster.change("a", "x");
    assert!(cluster.refusal(reply).contains("a on node-3 refused the change: this application is"));
    assert_eq!(cluster.write("b", "1"), Some(Answer::Ok));
    let observer = ApplicationRegistration { prepares: false, ..cluster.validator("a", &["a"]) };
    let observer = cluster.connect_validator(3, observer);
    assert_eq!(cluster.write("a", "x"), Some(Answer::Ok));
    cluster.validator_event(observer, ValidatorEvent::Gone);
    let reply = cluster.change("a", "y");
    assert!(cluster.refusal(reply).contains("required"));
    cluster.kill(3);
    cluster.wait(3000);
    let reply = cluster.change("a", "y");
    cluster.wait(3000);
    assert_eq!(cluster.reply(reply), Some(Answer::Ok), "a member that is down blocks nobody");
}

#[test]
fn a_required_application_blocks_neither_the_initial_configuration_nor_a_rollback() {
    let mut cluster = Cluster::with_required(1, Some("first"));
    cluster.check_running("a=first twin=0");
    let validator = cluster.attach(1, "a");
    let at = cluster.open(1);
    cluster.ok(at, cluster.set(Datastore::Candidate, "a", Some("x")));
    cluster.begin(at, confirmed(1, None, None));
    cluster.accepts(validator, "prepare a=first > a=x");
    cluster.check_running("a=x twin=0");
    cluster.validator_event(validator, ValidatorEvent::Gone);
    cluster.wait(1100);
    cluster.check_running("a=first twin=0");
}

fn tree_of_xml(schema: &quorate_model::yang::schema::Schema, xml: &str) -> Tree {
    let edit = quorate_model::document::read_fragment(xml, schema).unwrap();
    quorate_model::datastore::apply::tree_of(schema, quorate_model::yang::tree::Seed(1), &edit)
        .unwrap()
}

/// Returns whether the creation of `xml` needs an application that is required for `path`.
fn needs_required(xml: &str, path: &str) -> bool {
    let model = r#"module l { namespace "urn:l"; prefix l; list e { key k; leaf k { type string; }
        leaf d { type string; default "d"; } container p { presence p; }
        list i { key k; leaf k { type string; } leaf v { type string; } } } }"#;
    let schema = quorate_model::yang::libyang::compile_for_test(&[("l", model)]);
    let after = tree_of_xml(&schema, &format!("<e xmlns='urn:l'><k>1</k>{xml}</e>"));
    let before = Tree::empty(after.seed);
    RequiredPaths::new(&schema, &[parse_schema_path(&schema, path).unwrap()])
        .is_altered(&schema, [&before, &after])
}

#[test]
fn a_new_list_entry_needs_a_required_application_only_for_its_own_data() {
    assert!(!needs_required("", "/l:e/p"));
    assert!(needs_required("<p/>", "/l:e/p"));
    assert!(needs_required("", "/l:e/d"));
}

#[test]
fn the_search_for_data_of_a_required_application_ends_after_a_fixed_number_of_entries() {
    let list = |count: u64| (0..count).map(|k| format!("<i><k>{k}</k></i>")).collect::<String>();
    assert!(!needs_required(&list(REQUIRED_SEARCH_ENTRIES_MAX), "/l:e/i/v"));
    assert!(needs_required(&list(REQUIRED_SEARCH_ENTRIES_MAX + 1), "/l:e/i/v"));
}

#[test]
#[ignore = "slow"]
fn the_search_for_defaults_of_a_required_application_ends_after_a_fixed_number_of_steps() {
    let model = r#"module l { namespace "urn:l"; prefix l; leaf on { type uint8; } list e { key k;
        leaf k { type string; } leaf w { when "/on = 1"; type string; default "w"; } } }"#;
    let schema = quorate_model::yang::libyang::compile_for_test(&[("l", model)]);
    let data = RequiredPaths::new(&schema, &[parse_schema_path(&schema, "/l:e").unwrap()]);
    let is_altered = |entries: u64, on: u8| {
        let list: String =
            (0..entries).map(|k| format!("<e xmlns='urn:l'><k>{k}</k></e>")).collect();
        let [before, after] =
            [0, on].map(|on| tree_of_xml(&schema, &format!("<on xmlns='urn:l'>{on}</on>{list}")));
        data.is_altered(&schema, [&before, &after])
    };
    assert_eq!([is_altered(10, 1), is_altered(0, 1), is_altered(10, 2)], [true, false, false]);
    assert!(is_altered(REQUIRED_SEARCH_STEPS_MAX / 2, 2));
}

#[test]
fn an_application_that_attaches_during_a_validation_waits_for_its_end() {
    let mut cluster = Cluster::for_applications(1);
    let (slow, first) =
        (cluster.connect_validator(1, cluster.validator("s", &["a"])), cluster.attach(1, "a"));
    cluster.validator_event(first, ValidatorEvent::Gone);
    cluster.change("a", "x");
    let back = cluster.connect_validator(1, cluster.validator("a", &["a"]));
    cluster.change("a", "y");
    assert_eq!(cluster.take_calls(back), "");
    cluster.accepts(slow, "voting, prepare - > a=x");
    cluster.accepts(slow, "decided, prepare a=x > a=y");
    cluster.accepts(back, "voting, prepare a=x > a=y");
    cluster.check_running("a=y twin=0");
}

#[test]
fn a_participant_registered_during_a_validation_is_asked_too() {
    let mut cluster = Cluster::for_applications(3);
    let first = cluster.attach(1, "a");
    let reply = cluster.change("a", "x");
    let second = cluster.connect_validator(2, cluster.validator("a", &["a"]));
    cluster.accepts(first, "prepare - > a=x, abort, prepare - > a=x");
    cluster.says(first, HookAnswer::Yes);
    assert_eq!(cluster.reply(reply), None);
    cluster.accepts(second, "voting, prepare - > a=x");
    assert_eq!(cluster.reply(reply), Some(Answer::Ok));
}

#[test]
fn a_repeated_validation_replaces_the_first_one_even_if_the_abort_is_lost() {
    let mut cluster = Cluster::for_applications(3);
    let id = cluster.follower();
    let (slow, old) = (cluster.attach(cluster.leader(), "a"), cluster.attach(id, "a"));
    cluster.change("a", "x");
    cluster.accepts(old, "prepare - > a=x");
    // With another priority, the application counts as another validator.
    let present = ValidatorEvent::Present(ApplicationRegistration {
        priority: 1,
        ..cluster.validator("a", &["a"])
    });
    let (new, now) = ((id, ParticipantId(old.1.0 + 100)), cluster.now());
    cluster.nodes.get_mut(&id).unwrap().agent.on_application_event(now, new.1, present);
    let mut lost = 0;
    loop {
        (1..=3).for_each(|id| cluster.carry_out(id));
        let is_abort = |it: &ToPeer| matches!(it.message, PeerMessage::SlotAbort { .. });
        lost += cluster.network.iter().filter(|(_, it)| is_abort(it)).count();
        cluster.network.retain(|(_, it)| !is_abort(it));
        if !cluster.deliver() {
            break;
        }
    }
    assert_eq!(lost, 1);
    cluster.accepts(slow, "prepare - > a=x, abort, prepare - > a=x");
    cluster.says(slow, HookAnswer::Yes);
    cluster.accepts(new, "voting, prepare - > a=x");
    assert_eq!([old, new].map(|it| cluster.take_calls(it)), ["abort", "decided"]);
}

#[test]
fn a_late_yes_is_aborted() {
    let mut cluster = Cluster::for_applications(1);
    let validator = cluster.attach(1, "a");
    let reply = cluster.change("a", "x");
    cluster.wait(DEADLINE_MS);
    assert!(cluster.refusal(reply).ends_with("it did not answer within 2000 ms"));
    assert_eq!(cluster.write("a", "y"), Some(Answer::Ok));
    cluster.accepts(validator, "prepare - > a=x, late, abort");
    assert_eq!(cluster.take_calls(validator), "voting");
    cluster.check_running("a=y twin=0");
}

#[test]
fn a_validation_waits_a_moment_for_a_member_that_only_reconnects() {
    let mut cluster = Cluster::for_applications(3);
    let (leader, member) = (cluster.leader(), cluster.follower());
    let validator = cluster.attach(member, "a");
    let lose = |cluster: &mut Cluster| {
        cluster.cut.push([leader, member]);
        cluster.lose(member);
    };
    let reply = cluster.change("a", "x");
    assert_eq!(cluster.take_calls(validator), "prepare - > a=x");
    lose(&mut cluster);
    cluster.wait(VALIDATOR_RECONNECT_MS / 2);
    cluster.cut.clear();
    cluster.connect_all();
    cluster.settle();
    cluster.accepts(validator, "abort, prepare - > a=x");
    cluster.says(validator, HookAnswer::No("never".to_owned()));
    assert!(cluster.refusal(reply).ends_with("never"));
    cluster.wait(VALIDATOR_RECONNECT_MS);
    lose(&mut cluster);
    cluster.change("a", "y");
    cluster.wait(VALIDATOR_RECONNECT_MS - 10);
    assert_eq!(cluster.running(leader), "twin=0");
    cluster.wait(10);
    assert_eq!(cluster.running(leader), "a=y twin=0");
}

#[test]
fn a_full_member_follows_a_policy_that_it_could_not_store() {
    let mut cluster = Cluster::for_applications(3);
    let member = cluster.follower();
    cluster.attach(member, "a");
    let full = FreeSpace { change: 0, removal: 0, entry: 0, is_lagging: false };
    cluster.nodes.get_mut(&member).unwrap().agent.set_free_space(full);
    cluster.change("twin", "1");
    let at = cluster.open(cluster.leader());
    cluster.cluster(at, ClusterRequest::SetPolicy { policy: Policy::FullySynchronous });
    let reply = cluster.change("a", "x");
    cluster.wait(100);
    let expected = format!("member node-{member} refused the change: its disk is full");
    assert_eq!(cluster.refusal(reply), expected);
}

#[test]
#[ignore = "slow"]
fn a_change_passes_the_required_application_of_a_silent_member_only_if_that_seems_dead() {
    for is_alive in [true, false] {
        let mut cluster = Cluster::with_required(3, None);
        if cluster.leader() == 3 {
            let at = cluster.open(3);
            cluster.cluster(at, ClusterRequest::TransferLeadership { to: Some("node-1".into()) });
            cluster.wait(1000);
        }
        cluster.attach(3, "a");
        let (leader, reply) = (cluster.leader(), cluster.change_unheard("a", "x"));
        if !is_alive {
            cluster.cut.push([leader, 3]);
        }
        cluster.wait(DEADLINE_MS + 2 * PREPARE_TIMEOUT_MS + VALIDATION_MARGIN_MS);
        if is_alive {
            assert!(cluster.refusal(reply).ends_with("it did not vote in time"));
        }
        assert_eq!(cluster.running(leader).contains("a=x"), !is_alive);
    }
}

#[test]
fn a_release_ends_when_the_application_has_worked_for_ten_minutes() {
    let mut cluster = Cluster::with_required(1, None);
    let at = cluster.open(1);
    let name = "a".to_owned();
    cluster.cluster(at, ClusterRequest::ReleaseApplication { name, may_release_required: true });

    for (worked_ms, is_still_released) in [(PROBATION_MS - 1_000, true), (PROBATION_MS, false)] {
        let validator = cluster.attach(1, "a");
        cluster.clock_ms += worked_ms;
        cluster.wait(200);
        cluster.validator_event(validator, ValidatorEvent::Gone);

        let answer = cluster.write("a", &worked_ms.to_string());
        assert_eq!(!matches!(answer, Some(Answer::Errors(_))), is_still_released, "{answer:?}");
    }
}
