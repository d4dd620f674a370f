//! The names of generated code, and their meanings when the models grow.

mod random_models;

use self::random_models::RandomModels;
use super::names::{C_WORDS, Name};
use super::plan::{Content, Plan, Role};
use quorate_model::yang::libyang::{CompileOptions, compile};
use std::collections::{BTreeMap, BTreeSet};

/// The meaning of each identifier: the ways on which a program gets from a place to it.
#[derive(Default)]
struct Meanings(BTreeMap<String, BTreeSet<String>>);

impl Meanings {
    /// `bodies` are the statements of the modules `m`, `n` and `o`. Each imports those before it.
    fn new(bodies: &[impl AsRef<str>]) -> Self {
        let mut options = CompileOptions::default();
        let mut imports = String::new();
        for (name, body) in ["m", "n", "o"].into_iter().zip(bodies) {
            let head = format!("yang-version 1.1; namespace urn:{name}; prefix {name}; {imports}");
            let text = format!("module {name} {{ {head} {} }}", body.as_ref());
            options.sources.push((name.to_owned(), text.into()));
            options.modules.push((name.to_owned(), None));
            imports += &format!("import {name} {{ prefix {name}; }} ");
        }
        let schema =
            compile(&options).unwrap_or_else(|error| panic!("{error}: {:?}", options.sources));
        let plan = Plan::new(&schema, &[], None).unwrap();

        let mut meanings = Self::default();
        meanings.add_places(&plan);
        assert_eq!(meanings.0.len(), number_of_identifiers(&plan), "{:?}", options.sources);
        meanings
    }

    fn add(&mut self, identifier: String, way: &str) {
        self.0.entry(identifier).or_default().insert(way.to_owned());
    }

    fn add_places(&mut self, plan: &Plan) {
        let mut ways = BTreeSet::new();
        for place in &plan.places {
            let mut way = format!("{} {}", place.class(), place.path);
            if !ways.insert(way.clone()) {
                way = format!("Learned {}", place.path);
            }

            self.add(place.name.constant(), &format!("the place {way}"));
            self.add_record(plan, &place.content, &way);
            if let Some(keys) = &place.keys {
                self.add_record(plan, keys, &format!("{way} keys"));
            }
            if let Role::Operation { output } = &place.role {
                self.add_record(plan, output, &format!("{way} output"));
            }
        }
    }

    fn add_record(&mut self, plan: &Plan, name: &Name, way: &str) {
        let record = plan.records.iter().find(|record| record.name == *name).unwrap();
        let class = name.camel();
        self.add(class.clone(), way);

        for field in &record.fields {
            let way = &format!("{way} > {}", field.json_name);
            self.add(format!("{class}.{}", field.name.snake()), way);
            self.add(format!("{class}->{}", field.name_in_c.member(C_WORDS)), way);
            if let Some(count) = &field.count_in_c {
                self.add(format!("{class}->{}", count.snake()), &format!("the length of {way}"));
            }
            match &field.content {
                Content::Record(name) => self.add_record(plan, name, way),
                Content::Names(name) | Content::Bits(name) => self.add_values(plan, name, way),
                Content::Scalar(_) => {}
            }
        }
    }

    fn add_values(&mut self, plan: &Plan, name: &Name, way: &str) {
        let type_ = plan.enumerations.iter().find(|type_| type_.name == *name).unwrap();
        self.add(name.camel(), way);
        for (value, text) in &type_.values {
            self.add(format!("{}::{}", name.camel(), value.camel()), &format!("{way} = {text}"));
        }

        let texts = ["?"].into_iter().chain(type_.values.iter().map(|(_, text)| text.as_str()));
        for (constant, text) in type_.constants_in_c.iter().zip(texts) {
            self.add(format!("#{}", constant.upper()), &format!("{way} = {text}"));
        }
    }

    /// Describes the identifiers that are still there, but no longer stand for all that they did.
    fn shifted_in(&self, later: &Self) -> Vec<String> {
        let mut shifted = Vec::new();
        for (name, old) in &self.0 {
            if let Some(new) = later.0.get(name).filter(|new| !old.is_subset(new)) {
                shifted.push(format!("{name} was {old:?}, and is {new:?}"));
            }
        }
        shifted
    }
}

/// There are fewer meanings than this if two declarations have the same identifier.
fn number_of_identifiers(plan: &Plan) -> usize {
    let fields = plan.records.iter().flat_map(|record| &record.fields);
    let members: usize = fields.map(|field| 2 + usize::from(field.count_in_c.is_some())).sum();
    let types = plan.enumerations.iter();
    let values: usize = types.map(|type_| type_.values.len() + type_.constants_in_c.len()).sum();
    plan.places.len() + plan.records.len() + plan.enumerations.len() + members + values
}

/// The text in square brackets is only in the later models. `changes` has the identifiers that are
/// gone (`-`), new (`+`) or in both (`=`). A member in C follows `->`, and a constant follows `#`.
#[track_caller]
fn check(bodies: &[&str], changes: &str) {
    let without_additions = |body: &&str| body.split(['[', ']']).step_by(2).collect::<String>();
    let earlier = Meanings::new(&Vec::from_iter(bodies.iter().map(without_additions)));
    let later =
        Meanings::new(&Vec::from_iter(bodies.iter().map(|body| body.replace(['[', ']'], ""))));
    assert_eq!(earlier.shifted_in(&later), [""; 0]);

    for change in changes.split_whitespace() {
        let (sign, name) = change.split_at(1);
        let found = [&earlier, &later].map(|meanings| meanings.0.contains_key(name));
        assert_eq!(found, [sign != "+", sign != "-"], "{change}: {:?}", later.0.keys());
    }
}

#[test]
fn names_that_collide_with_nothing_are_plain() {
    check(
        &["identity kind; identity small { base kind; }
           container fans { list fan { key name; leaf name { type string; }
             leaf kind { type identityref { base kind; } }
             leaf mode { type enumeration { enum on; [enum auto;] } }
             leaf-list tag { type string; }
             leaf rpm { config false; type uint8; }
             action test { input { leaf mode { type enumeration { enum on; [enum auto;] } } } } } }
           [container pump { leaf fan-mode { type bits { bit on; } } }]"],
        "=FAN =FAN_STATE =FAN_LEARNED =TEST =Fan =FanState =FanLearned =FanKeys =TestInput
         =Kind::Small =#KIND_SMALL =Mode::On +Mode::Auto =#MODE_UNLISTED =Fan.tag =Fan->tag_count
         +FanMode::On",
    );
}

#[test]
fn identities_with_one_name_get_their_modules() {
    check(
        &[
            "identity fec; identity off { base fec; } identity auto { base fec; }
             [identity late { base fec; }]
             container port { leaf fec { type identityref { base fec; } } }",
            "identity late { base m:fec; } [identity auto { base m:fec; }]",
        ],
        "=Fec::Off -Fec::Auto +Fec::MAuto +Fec::NAuto -#FEC_AUTO +#FEC_M_AUTO -Fec::Late +Fec::NLate",
    );
}

#[test]
fn nodes_with_one_name_get_their_modules_or_parents() {
    check(
        &[
            "container port { leaf-list tag { type string; } container lane { presence p; } }
             [container card { container lane { presence p; } }]",
            "[augment /m:port { leaf tag { type string; } }]",
        ],
        "-Port.tag +Port.m_tag +Port.n_tag -Port->tag_count +Port->m_tag_count -Lane +PortLane",
    );
}

#[test]
fn a_name_with_a_module_can_collide_too() {
    check(
        &[
            "container port { leaf tag { type string; } [leaf n-tag { type string; }] }",
            "augment /m:port { leaf tag { type string; } }",
        ],
        "=Port.m_tag -Port.n_tag +Port.m_n_tag",
    );
}

#[test]
fn names_that_differ_only_in_their_spelling_get_a_checksum() {
    check(
        &["container port { leaf mode { type enumeration { enum up; [enum UP;] enum self; } } }"],
        "-Mode::Up +Mode::Up4394ee70 +Mode::UpEd7eea1a =Mode::Self2",
    );
}

#[test]
fn a_shared_type_is_gone_when_its_leafs_get_different_values() {
    check(
        &["grouping mode { leaf mode { type enumeration { enum on; } } }
           container fan { container config { uses mode; } container state { config false; uses mode; } }
           container pump { leaf mode { type enumeration { enum on; [enum off;] } } }"],
        "-Mode +ModeInFan::On +ModeInPump::Off +#MODE_IN_PUMP_OFF",
    );
}

#[test]
fn types_that_merge_leave_their_names_to_no_other() {
    check(
        &["container fan { leaf mode { type enumeration { enum on; [enum off;] } } }
           container pump { leaf mode { type enumeration { enum on; enum off; } } }
           [container mode-in-fan { presence p; }]"],
        "+Mode -ModeInFan -ModeInPump +MModeInFan",
    );
}

#[test]
fn a_record_keeps_its_name_only_against_the_leafs_in_it() {
    check(
        &["container speed { leaf speed { type enumeration { enum low; } } }
           container duplex { presence p; }
           [container port { leaf duplex { type enumeration { enum half; } } }]"],
        "=Speed =SpeedEnum -Duplex +MDuplex +DuplexEnum =DUPLEX",
    );
}

#[test]
fn a_container_does_not_inherit_the_name_of_the_state() {
    check(
        &["container fan { leaf rpm { config false; type uint8; } [container state { config false; }] }
           container pump { leaf rpm { config false; type uint8; } }
           [container pump-state { config false; }]"],
        "-FanState +FanOperational +MFanState -PUMP_STATE +PUMP_OPERATIONAL +M_PUMP_STATE",
    );
}

#[test]
fn the_state_containers_of_openconfig_lists_keep_their_names() {
    check(
        &["container ports { list port { key name; leaf name { type leafref { path ../config/name; } }
             container config { leaf name { type string; } }
             container state { config false; }
             [container hold { container state { config false; } }] } }"],
        "=PortState =PortOperational =PORT_OPERATIONAL +HoldState +HoldOperational",
    );
}

#[test]
fn collisions_in_c_change_no_name_in_other_languages() {
    check(
        &["container port { leaf-list tag { type string; } [leaf tag-count { type uint8; }]
             leaf link { type enumeration { enum state-up; } }
             [leaf link-state { type enumeration { enum up; } }] }"],
        "-Port->tag_count +Port->tag_length +Port->m_tag_count +Port.tag_count
         -#LINK_STATE_UP =Link::StateUp +LinkState::Up",
    );
}

#[test]
fn keys_with_the_names_of_their_lists_are_another_record() {
    check(
        &["list rack { key name; leaf name { type string; }
             list fan { key name; leaf name { type string; } } [action test;] }"],
        "-RackKeys +RackQualifiedKeys.rack_name +MRackKeys.name",
    );
}

#[test]
fn no_name_changes_its_meaning_while_random_models_grow() {
    for seed in 0..24 {
        let mut models = RandomModels::new(seed);
        let mut history: Vec<Meanings> = Vec::new();
        for _ in 0..8 {
            let bodies = models.grow();
            let later = Meanings::new(&bodies);
            for earlier in &history {
                assert_eq!(earlier.shifted_in(&later), [""; 0], "seed {seed}: {bodies:#?}");
            }
            models.learn(later.0.keys());
            history.push(later);
        }
    }
}
