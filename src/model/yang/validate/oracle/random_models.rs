//! Random models with every kind of constraint. Each consists of three modules: the second one
//! augments the first one, and the third one has deviations of both. `random_statements` writes
//! their texts.

pub(super) struct RandomNumbers(pub(super) u64);

impl RandomNumbers {
    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % bound
    }

    pub(super) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub(super) fn one_of<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        &all[self.below(all.len())]
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum SpecKind {
    Number,
    Word,
    Switch,
    /// A leaf whose type has this position in `RICH`.
    Rich(usize),
    Numbers,
    Words,
    RichList(usize),
    Container,
    Presence,
    List,
    Choice,
    Case,
    /// A leafref or instance-identifier.
    Reference,
    /// A union that contains a leafref or instance-identifier.
    ReferenceOrWord,
}

/// Types with some of their values. The first value serves as a default.
pub(super) const RICH: [(&str, &[&str]); 8] = [
    ("identityref { base m:base; }", &["m:one", "m:two"]),
    ("bits { bit x; bit y; bit z; }", &["x z", "y", ""]),
    ("decimal64 { fraction-digits 1; range \"-1..1\"; }", &["0.5", "-1.0"]),
    ("string { length 0..2; pattern '[ab]*'; }", &["a", "bb", ""]),
    ("binary { length 0..2; }", &["YQ==", ""]),
    (
        "union { type uint8 { range 0..2; } type enumeration { enum u; enum v; } \
         type string { pattern 'x[ab]'; } }",
        &["u", "1", "xa"],
    ),
    ("int8 { range \"-1..1\"; }", &["-1", "0"]),
    ("empty", &[]),
];

impl SpecKind {
    pub(super) fn is_leaf(self) -> bool {
        matches!(self, Self::Number | Self::Word | Self::Switch | Self::Rich(_))
    }

    pub(super) fn is_leaf_list(self) -> bool {
        matches!(self, Self::Numbers | Self::Words | Self::RichList(_))
    }

    pub(super) fn is_data(self) -> bool {
        !matches!(self, Self::Choice | Self::Case)
    }

    /// Returns values for a leaf or leaf-list. The first one serves as a default.
    pub(super) fn values(self) -> &'static [&'static str] {
        match self {
            Self::Number | Self::Numbers => &["3", "0", "1", "2", "4"],
            Self::Word | Self::Words => &["b", "a", "c"],
            Self::Switch => &["true", "false"],
            Self::Rich(number) | Self::RichList(number) => RICH[number].1,
            _ => &[],
        }
    }
}

/// The types of the keys of a list.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum KeyKind {
    Number,
    NumberAndWord,
    Text,
    Identity,
}

pub(super) struct Spec {
    pub(super) name: String,
    pub(super) kind: SpecKind,
    pub(super) children: Vec<Spec>,
    pub(super) when: bool,
    pub(super) keys: KeyKind,
    /// The expression of `if-feature`.
    pub(super) feature: Option<&'static str>,
    /// True if the node must neither have a default nor be a non-presence container.
    pub(super) plain: bool,
}

impl Spec {
    /// Avoids defaults where libyang differs from RFC 7950:
    /// - it treats a default as existing until its `when` has been evaluated as false, also in
    ///   other expressions;
    /// - it does not add defaults to a case if only an inner choice of the case has nodes;
    /// - it does not wait for the `when` of the nodes that decide which case is in use.
    pub(super) fn make_plain(&mut self, plain: bool) {
        self.plain = plain || self.when;
        let below = match self.kind {
            SpecKind::Choice => self.plain || self.depends_on_when(),
            SpecKind::Case => {
                self.plain || self.children.iter().any(|c| c.kind == SpecKind::Choice)
            }
            _ => false,
        };
        if self.plain && self.kind == SpecKind::Container {
            self.kind = SpecKind::Presence;
        }
        self.children.iter_mut().for_each(|child| child.make_plain(below));
    }

    /// Returns whether the existence of nodes in it depends on a `when`.
    fn depends_on_when(&self) -> bool {
        let goes_on = matches!(self.kind, SpecKind::Choice | SpecKind::Case | SpecKind::Container);
        self.when || goes_on && self.children.iter().any(Self::depends_on_when)
    }

    fn without_whens(&mut self) {
        self.when = false;
        self.children.iter_mut().for_each(Self::without_whens);
    }

    /// Returns whether the node is disabled by `if-feature`.
    pub(super) fn is_off(&self) -> bool {
        self.feature.is_some_and(|feature| matches!(feature, "off" | "not on"))
    }
}

/// A data node to which expressions can refer.
#[derive(Clone)]
pub(super) struct TargetNode {
    pub(super) data_path: Vec<String>,
    /// For each node on the path: the keys if it is a list.
    pub(super) lists: Vec<Option<KeyKind>>,
    pub(super) kind: SpecKind,
}

/// Nodes that the second module adds to a node of the first one.
pub(super) struct Augment {
    /// With choices and cases.
    pub(super) schema_path: Vec<String>,
    /// Without choices and cases.
    pub(super) data_path: Vec<String>,
    pub(super) is_choice: bool,
    pub(super) when: bool,
    pub(super) children: Vec<Spec>,
}

/// A random model.
pub(super) struct RandomModel {
    pub(super) random: RandomNumbers,
    pub(super) count: usize,
    pub(super) top: Vec<Spec>,
    pub(super) augments: Vec<Augment>,
    /// The first number of the names in the second module.
    pub(super) first_augmented: usize,
    /// True while the first module is being written.
    pub(super) is_first: bool,
    pub(super) targets: Vec<TargetNode>,
    /// The path to the current statement, with choices and cases.
    pub(super) schema_path: Vec<String>,
    pub(super) written: Vec<super::random_statements::Written>,
    pub(super) groupings: String,
    /// Groupings that are used a second time.
    pub(super) reused: Vec<String>,
}

/// A node that can be augmented.
struct AugmentTarget {
    location: Location,
    is_choice: bool,
    /// True if the node is a choice or lies in one.
    in_choice: bool,
}

impl RandomModel {
    pub(super) fn new(seed: u64) -> Self {
        let mut model = Self {
            random: RandomNumbers(seed),
            count: 0,
            top: Vec::new(),
            augments: Vec::new(),
            first_augmented: usize::MAX,
            is_first: true,
            targets: Vec::new(),
            schema_path: Vec::new(),
            written: Vec::new(),
            groupings: String::new(),
            reused: Vec::new(),
        };
        for _ in 0..3 + model.random.below(4) {
            let mut spec = model.spec(0);
            spec.make_plain(false);
            model.top.push(spec);
        }
        let top = std::mem::take(&mut model.top);
        let mut places = Vec::new();
        for spec in &top {
            model.find_targets(spec, &mut Vec::new(), &mut Vec::new());
            find_locations(spec, Location::default(), false, &mut places);
        }
        model.top = top;
        model.first_augmented = model.count + 1;
        for _ in 0..model.random.below(3).min(places.len()) {
            let place = places.swap_remove(model.random.below(places.len()));
            model.augment(place);
        }
        model
    }

    /// Adds an augment. Inside of a choice, it contains no `when`, for the reasons given at
    /// `make_plain`.
    fn augment(&mut self, place: AugmentTarget) {
        let when = !place.in_choice && self.random.one_in(2);
        let count = 1 + self.random.below(2);
        let mut children: Vec<Spec> = (0..count).map(|_| self.spec(2)).collect();
        for child in &mut children {
            if place.in_choice {
                child.without_whens();
            }
            child.make_plain(when || place.is_choice);
        }
        if place.is_choice {
            children.retain(|child| child.kind != SpecKind::Choice);
        }
        for child in &children {
            let Location { data_path, lists, .. } = &place.location;
            self.find_targets(child, &mut data_path.clone(), &mut lists.clone());
        }
        let AugmentTarget { location, is_choice, .. } = place;
        let Location { schema_path, data_path, .. } = location;
        if !children.is_empty() {
            self.augments.push(Augment { schema_path, data_path, is_choice, when, children });
        }
    }

    fn name(&mut self) -> String {
        self.count += 1;
        format!("n{}", self.count)
    }

    fn kind(&mut self, depth: usize) -> SpecKind {
        use SpecKind::{
            Choice, Container, List, Number, Numbers, Presence, Reference, Rich, RichList, Switch,
            Word, Words,
        };
        let leafs = [Number, Word, Switch, Number, Numbers, Words, Reference, Rich(0), Rich(0)];
        let inner = [Container, Container, Presence, List, List, List, Choice, Choice];
        match depth < 3 && self.random.one_in(2) {
            true => *self.random.one_of(&inner),
            false => match *self.random.one_of(&leafs) {
                Reference if self.random.one_in(5) => SpecKind::ReferenceOrWord,
                Rich(_) if self.random.one_in(4) => RichList(self.random.below(RICH.len() - 1)),
                Rich(_) => Rich(self.random.below(RICH.len())),
                other => other,
            },
        }
    }

    fn spec(&mut self, depth: usize) -> Spec {
        let kind = self.kind(depth);
        let name = self.name();
        let mut children = Vec::new();
        match kind {
            SpecKind::Choice => {
                for _ in 0..2 + self.random.below(2) {
                    let name = self.name();
                    let count = 1 + self.random.below(2);
                    let of_case = (0..count).map(|_| self.spec(depth + 1)).collect();
                    let case = self.spec_with(name, SpecKind::Case, of_case);
                    children.push(case);
                }
            }
            SpecKind::Container | SpecKind::Presence | SpecKind::List => {
                children.extend((0..1 + self.random.below(4)).map(|_| self.spec(depth + 1)));
            }
            _ => {}
        }
        self.spec_with(name, kind, children)
    }

    fn spec_with(&mut self, name: String, kind: SpecKind, children: Vec<Spec>) -> Spec {
        let keys = [
            KeyKind::Number,
            KeyKind::Number,
            KeyKind::NumberAndWord,
            KeyKind::Text,
            KeyKind::Identity,
        ];
        let features = ["on", "off", "on and not off", "not on"];
        Spec {
            name,
            kind,
            children,
            when: self.random.one_in(7),
            keys: *self.random.one_of(&keys),
            feature: self.random.one_in(12).then(|| *self.random.one_of(&features)),
            plain: false,
        }
    }

    fn find_targets(
        &mut self,
        spec: &Spec,
        data_path: &mut Vec<String>,
        lists: &mut Vec<Option<KeyKind>>,
    ) {
        if spec.is_off() {
            return;
        }
        if spec.kind.is_data() {
            data_path.push(spec.name.clone());
            lists.push((spec.kind == SpecKind::List).then_some(spec.keys));
            let target =
                TargetNode { data_path: data_path.clone(), lists: lists.clone(), kind: spec.kind };
            self.targets.push(target);
        }
        for child in &spec.children {
            self.find_targets(child, data_path, lists);
        }
        if spec.kind.is_data() {
            data_path.pop();
            lists.pop();
        }
    }
}

/// The location of a node in a random model.
#[derive(Clone, Default)]
struct Location {
    /// With choices and cases.
    schema_path: Vec<String>,
    /// Without choices and cases.
    data_path: Vec<String>,
    /// For each node of `data_path`: the keys if it is a list.
    lists: Vec<Option<KeyKind>>,
}

fn find_locations(
    spec: &Spec,
    mut location: Location,
    mut in_choice: bool,
    places: &mut Vec<AugmentTarget>,
) {
    if spec.is_off() {
        return;
    }
    location.schema_path.push(spec.name.clone());
    if spec.kind.is_data() {
        location.data_path.push(spec.name.clone());
        location.lists.push((spec.kind == SpecKind::List).then_some(spec.keys));
    }
    let is_choice = spec.kind == SpecKind::Choice;
    in_choice |= is_choice;
    // libyang 2.2.8 crashes at an augmented choice at the top level.
    let is_place = match spec.kind {
        SpecKind::Choice => !location.data_path.is_empty(),
        kind => matches!(kind, SpecKind::Container | SpecKind::Presence | SpecKind::List),
    };
    if is_place {
        places.push(AugmentTarget { location: location.clone(), is_choice, in_choice });
    }
    for child in &spec.children {
        find_locations(child, location.clone(), in_choice, places);
    }
}
