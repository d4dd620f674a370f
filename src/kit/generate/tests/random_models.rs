//! Three modules that grow at random. They have few words, so that many names collide.

use crate::kit::generate::names::Name;
use quorate_model::datastore::testing::Dice;

const MODULES: [&str; 3] = ["m", "n", "o"];
const WORDS: &str = "a a a b b b A ab a-b aB a-1 a1 as state config a-state a-count a-input a-keys \
    a-learned m-a n-a a-in-b a-enum self self-2 unlisted string string-data int";

/// The models, as a list of statements in which each one comes after its parent.
pub(super) struct RandomModels {
    dice: Dice,
    words: Vec<String>,
    /// The words from the latest generated code, which provoke collisions with longer names.
    learned: Vec<String>,
    statements: Vec<Statement>,
}

struct Statement {
    keyword: &'static str,
    name: String,
    module: usize,
    parent: Option<usize>,
    /// The substatements that are not in the list.
    details: String,
    /// The position among its siblings.
    rank: usize,
}

impl RandomModels {
    pub(super) fn new(seed: u64) -> Self {
        let words = WORDS.split_whitespace().map(str::to_owned).collect();
        let mut models =
            Self { dice: Dice(seed), words, learned: Vec::new(), statements: Vec::new() };
        // Some seeds have only the first words, so that types are often shared, split and merged.
        let number = *models.dice.pick(&[6, 10, usize::MAX]);
        models.words.truncate(number);

        models.add("container", 0, None, "presence p;");
        for module in 0..MODULES.len() {
            models.add("identity", module, None, "");
            let typedef = models.add("typedef", module, None, "").unwrap();
            models.add("enum", module, Some(typedef), "");
        }
        models
    }

    /// Lets later statements have the names of these identifiers.
    pub(super) fn learn<'a>(&mut self, identifiers: impl Iterator<Item = &'a String>) {
        let last_parts = identifiers.filter_map(|text| text.rsplit(['.', ':', '>', '#']).next());
        self.learned = last_parts.map(|text| Name::from_text(text).snake()).collect();
    }

    /// Adds some statements, and returns the bodies of the modules.
    pub(super) fn grow(&mut self) -> Vec<String> {
        (0..12).for_each(|_| self.add_any());
        (0..MODULES.len()).map(|module| self.body(module)).collect()
    }

    fn add_any(&mut self) {
        let at = self.dice.below(self.statements.len());
        let Statement { keyword, module, .. } = self.statements[at];
        let later_module = module + self.dice.below(MODULES.len() - module);
        match keyword {
            "identity" => {
                let base = format!("base {};", self.reference(at));
                self.add("identity", later_module, None, &base);
            }
            "enum" | "bit" => _ = self.add(keyword, module, self.statements[at].parent, ""),
            "container" | "list" | "input" | "output" | "notification" => {
                let module = *self.dice.pick(&[module, module, later_module]);
                self.add_node(module, Some(at));
            }
            _ => self.add_node(later_module, None),
        }
    }

    fn add_node(&mut self, module: usize, parent: Option<usize>) {
        let is_operation = |at: &usize| {
            ["input", "output", "notification"].contains(&self.statements[*at].keyword)
        };
        let is_data = !self.path(parent).iter().any(is_operation);
        let config = if is_data && self.dice.below(4) == 0 { "config false;" } else { "" };

        match self.dice.below(if parent.is_some() { 12 } else { 5 }) {
            0 | 1 => _ = self.add("container", module, parent, config),
            2 => {
                let key = *self.dice.pick(&["k", "l"]);
                let details = format!("{config} key {key}; leaf {key} {{ type string; }}");
                self.add("list", module, parent, &details);
            }
            3 if is_data => {
                let keyword = if parent.is_some() { "action" } else { "rpc" };
                if let Some(operation) = self.add(keyword, module, parent, "") {
                    self.add("input", module, Some(operation), "leaf k { type string; }");
                    self.add("output", module, Some(operation), "leaf k { type string; }");
                }
            }
            4 if is_data => _ = self.add("notification", module, parent, ""),
            _ => self.add_leaf(module, parent, config),
        }
    }

    fn add_leaf(&mut self, module: usize, parent: Option<usize>, config: &str) {
        let keyword = *self.dice.pick(&["leaf", "leaf", "leaf-list"]);
        let kind = *self.dice.pick(&["enum", "enum", "enum", "bit", "typedef", "identity"]);
        if matches!(kind, "enum" | "bit") {
            if let Some(leaf) = self.add(keyword, module, parent, config) {
                self.add(kind, module, Some(leaf), "");
            }
            return;
        }

        let is_usable = |at: &usize| {
            self.statements[*at].keyword == kind && self.statements[*at].module <= module
        };
        let usable = Vec::from_iter((0..self.statements.len()).filter(is_usable));
        let chosen = *self.dice.pick(&usable);
        let details = match kind {
            "typedef" => format!("{config} type {};", self.reference(chosen)),
            _ => format!("{config} type identityref {{ base {}; }}", self.reference(chosen)),
        };
        self.add(keyword, module, parent, &details);
    }

    /// Adds a statement with a random name, unless a sibling has that name.
    fn add(
        &mut self,
        keyword: &'static str,
        module: usize,
        parent: Option<usize>,
        details: &str,
    ) -> Option<usize> {
        let is_learned = !self.learned.is_empty() && self.dice.below(4) == 0;
        let word = self.dice.pick(if is_learned { &self.learned } else { &self.words });
        let name = match keyword {
            "input" | "output" => keyword.to_owned(),
            "typedef" if word == "string" => "a".to_owned(),
            // These are the names of keys and parameters, which are not in the list.
            _ if word == "k" || word == "l" => "a".to_owned(),
            _ => word.clone(),
        };

        let namespace =
            |keyword: &str| ["identity", "typedef"].iter().position(|own| *own == keyword);
        let is_taken = self.statements.iter().any(|other| {
            (other.parent, other.module, &other.name) == (parent, module, &name)
                && namespace(other.keyword) == namespace(keyword)
        });
        if is_taken {
            return None;
        }

        // A new enum or bit at the end changes the values of no others.
        let is_value = matches!(keyword, "enum" | "bit");
        let rank = if is_value { self.statements.len() } else { self.dice.below(100) };
        self.statements.push(Statement {
            keyword,
            name,
            module,
            parent,
            details: details.to_owned(),
            rank,
        });
        Some(self.statements.len() - 1)
    }

    fn path(&self, last: Option<usize>) -> Vec<usize> {
        let mut path =
            Vec::from_iter(std::iter::successors(last, |at| self.statements[*at].parent));
        path.reverse();
        path
    }

    fn reference(&self, at: usize) -> String {
        format!("{}:{}", MODULES[self.statements[at].module], self.statements[at].name)
    }

    fn body(&self, module: usize) -> String {
        let mut body = self.children(None, module);
        for at in (0..self.statements.len()).filter(|at| self.statements[*at].module < module) {
            let children = self.children(Some(at), module);
            if !children.is_empty() {
                let steps = self.path(Some(at)).into_iter().map(|step| self.reference(step));
                body += &format!("augment /{} {{ {children}}} ", Vec::from_iter(steps).join("/"));
            }
        }
        body
    }

    /// Returns the text of the children that a module defines.
    fn children(&self, parent: Option<usize>, module: usize) -> String {
        let mut children = Vec::from_iter(self.statements.iter().enumerate());
        children.retain(|(_, child)| (child.parent, child.module) == (parent, module));
        children.sort_by_key(|(_, child)| child.rank);

        let mut text = String::new();
        for (at, Statement { keyword, name, details, .. }) in &children {
            let name = if matches!(*keyword, "input" | "output") { "" } else { name.as_str() };
            text +=
                &format!("{keyword} {name} {{ {details} {}}} ", self.children(Some(*at), module));
        }
        match children.first().map(|(_, child)| child.keyword) {
            Some("enum") => format!("type enumeration {{ {text}}} "),
            Some("bit") => format!("type bits {{ {text}}} "),
            _ => text,
        }
    }
}
