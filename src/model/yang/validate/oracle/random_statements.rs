//! Writes the texts of random models.

use super::random_models::{Augment, KeyKind, RICH, RandomModel, Spec, SpecKind, TargetNode};
use std::fmt::Write as _;

/// The statements that were written for a node. Refinements and deviations depend on them.
pub(super) struct Written {
    target: TargetNode,
    /// With choices and cases.
    schema_path: Vec<String>,
    plain: bool,
    /// The names of its child leafs.
    leafs: Vec<String>,
    default: bool,
    mandatory: bool,
    counted: bool,
    musts: Vec<String>,
    uniques: Vec<String>,
}

const HEAD: &str = "yang-version 1.1;";

/// The permission for a node to be mandatory (RFC 7950, 7.17).
#[derive(Clone, Copy, PartialEq)]
enum Mandatory {
    Allowed,
    Forbidden,
}

impl RandomModel {
    /// Returns the names and texts of the modules. A module stands behind those that it augments or
    /// deviates.
    pub(super) fn modules(&mut self) -> Vec<(String, String)> {
        let mut first = format!(
            "module m {{ {HEAD} namespace \"urn:m\"; prefix m;\n\
             feature on; feature off; identity base; identity one {{ base base; }} \
             identity two {{ base one; }}\n"
        );
        let top = std::mem::take(&mut self.top);
        for spec in &top {
            self.statement(&mut first, spec, Mandatory::Allowed, &mut Vec::new());
        }
        self.top = top;
        for (number, name) in self.reused.iter().enumerate() {
            writeln!(first, "container again{number} {{ uses {name}; }}").unwrap();
        }
        writeln!(first, "{}}}", self.groupings).unwrap();
        self.is_first = false;
        let mut second = format!(
            "module a {{ {HEAD} namespace \"urn:a\"; prefix a; import m {{ prefix m; }}\n\
             feature on; feature off; identity three {{ base m:base; }}\n"
        );
        for augment in std::mem::take(&mut self.augments) {
            self.augment_statement(&mut second, &augment);
        }
        second += "}\n";
        let mut third = format!(
            "module d {{ {HEAD} namespace \"urn:d\"; prefix d; import m {{ prefix m; }} \
             import a {{ prefix a; }}\n"
        );
        for _ in 0..self.random.below(4).min(self.written.len()) {
            let at = self.random.below(self.written.len());
            let node = self.written.swap_remove(at);
            self.deviation(&mut third, &node);
        }
        third += "}\n";
        [("m", first), ("a", second), ("d", third)].map(|(name, text)| (name.into(), text)).into()
    }

    fn augment_statement(&mut self, out: &mut String, augment: &Augment) {
        let Augment { schema_path, data_path, is_choice, when, children } = augment;
        self.schema_path.clone_from(schema_path);
        let schema_path: Vec<String> =
            schema_path.iter().map(|name| self.qualified(name)).collect();
        write!(out, "augment \"/{}\" {{ ", schema_path.join("/")).unwrap();
        let mandatory = match when {
            true => {
                let expression = self.expression(data_path, number(&children[0].name));
                write!(out, "when \"{expression}\"; ").unwrap();
                Mandatory::Allowed
            }
            false => Mandatory::Forbidden,
        };
        for child in children {
            if *is_choice {
                // The implicit case of a node that stands directly in a choice.
                self.schema_path.push(child.name.clone());
            }
            self.statement(out, child, mandatory, &mut data_path.clone());
            if *is_choice {
                self.schema_path.pop();
            }
        }
        out.push_str("}\n");
        self.schema_path.clear();
    }

    fn statement(
        &mut self,
        out: &mut String,
        spec: &Spec,
        mandatory: Mandatory,
        data_path: &mut Vec<String>,
    ) {
        let Spec { name, kind, children, .. } = spec;
        let word = match kind {
            SpecKind::Number | SpecKind::Word | SpecKind::Switch | SpecKind::Rich(_) => "leaf",
            SpecKind::Reference | SpecKind::ReferenceOrWord => "leaf",
            SpecKind::Numbers | SpecKind::Words | SpecKind::RichList(_) => "leaf-list",
            SpecKind::Container | SpecKind::Presence => "container",
            SpecKind::List => "list",
            SpecKind::Choice => "choice",
            SpecKind::Case => "case",
        };
        write!(out, "{word} {name} {{ ").unwrap();
        self.schema_path.push(name.clone());
        if kind.is_data() {
            data_path.push(name.clone());
        }
        if spec.when {
            // The expression reads only earlier nodes, so that there are no circular dependencies.
            let expression = self.expression(data_path, number(name));
            write!(out, "when \"{expression}\"; ").unwrap();
        }
        if let Some(feature) = spec.feature {
            write!(out, "if-feature \"{feature}\"; ").unwrap();
        }
        let mut musts = Vec::new();
        if kind.is_data() && self.random.one_in(7) {
            let expression = self.expression(data_path, usize::MAX);
            match self.random.one_in(4) {
                true => write!(
                    out,
                    "must \"{expression}\" {{ error-message \"message {name}\"; \
                     error-app-tag tag-{name}; }} "
                ),
                false => write!(out, "must \"{expression}\"; "),
            }
            .unwrap();
            musts.push(expression);
        }
        let mut written = self.kind_statements(out, spec, mandatory, data_path);
        written.musts = musts;
        let below = match kind {
            SpecKind::Container | SpecKind::Case | SpecKind::Choice => mandatory,
            _ => Mandatory::Allowed,
        };
        let is_inner = matches!(kind, SpecKind::Container | SpecKind::Presence | SpecKind::List);
        // Nodes of a grouping belong to the module that uses it, so only nodes of the first module
        // are put into groupings.
        let is_first = number(name) < self.first_augmented;
        if is_inner && is_first && !spec.is_off() && self.random.one_in(4) {
            self.grouped(out, spec, data_path);
        } else {
            for child in children {
                self.statement(out, child, below, data_path);
            }
        }
        if !spec.is_off()
            && kind.is_data()
            && self.targets.iter().any(|t| t.data_path == *data_path)
        {
            written.target =
                self.targets.iter().find(|t| t.data_path == *data_path).cloned().unwrap();
            self.written.push(written);
        }
        if kind.is_data() {
            data_path.pop();
        }
        self.schema_path.pop();
        out.push_str("}\n");
    }

    /// Writes the children of a node as a grouping, and a `uses` statement with a refinement.
    fn grouped(&mut self, out: &mut String, spec: &Spec, data_path: &mut Vec<String>) {
        let mut text = format!("grouping g{} {{ ", spec.name);
        for child in &spec.children {
            self.statement(&mut text, child, Mandatory::Allowed, data_path);
        }
        self.groupings += &(text + "}\n");
        write!(out, "uses g{} {{ ", spec.name).unwrap();
        let child = self.random.one_of(&spec.children);
        let known = self.written.iter().find(|w| w.target.data_path.last() == Some(&child.name));
        if child.kind.is_data()
            && let Some(known) = known.filter(|_| !child.is_off())
        {
            let has_default = known.default && !child.plain;
            data_path.push(child.name.clone());
            let value = child.kind.values().get(1);
            match (child.kind, value) {
                (SpecKind::Container, _) if self.random.one_in(2) => {
                    write!(out, "refine {} {{ presence refined; }} ", child.name).unwrap();
                }
                (_, Some(value)) if has_default => {
                    write!(out, "refine {} {{ default \"{value}\"; }} ", child.name).unwrap();
                }
                _ => {
                    let must = self.expression(data_path, usize::MAX);
                    write!(out, "refine {} {{ must \"{must}\"; }} ", child.name).unwrap();
                }
            }
            data_path.pop();
        }
        out.push_str("} ");
        if self.random.one_in(3) {
            self.reused.push(format!("g{}", spec.name));
        }
    }

    /// Writes the statements that are specific to the kind of node.
    fn kind_statements(
        &mut self,
        out: &mut String,
        spec: &Spec,
        mandatory: Mandatory,
        data_path: &[String],
    ) -> Written {
        let Spec { kind, children, plain, .. } = spec;
        let leafs = children.iter().filter(|c| c.kind.is_leaf() && !c.is_off());
        let mut written = Written {
            target: TargetNode { data_path: Vec::new(), lists: Vec::new(), kind: *kind },
            schema_path: self.schema_path.clone(),
            plain: *plain,
            leafs: leafs.map(|leaf| leaf.name.clone()).collect(),
            default: false,
            mandatory: false,
            counted: false,
            musts: Vec::new(),
            uniques: Vec::new(),
        };
        let allowed = mandatory == Mandatory::Allowed;
        match kind {
            SpecKind::Number | SpecKind::Numbers => out.push_str("type uint8 { range 0..4; } "),
            SpecKind::Word | SpecKind::Words => {
                out.push_str("type enumeration { enum a; enum b; enum c; } ");
            }
            SpecKind::Switch => out.push_str("type boolean; "),
            SpecKind::Rich(number) | SpecKind::RichList(number) => {
                let end = if RICH[*number].0.ends_with('}') { "" } else { ";" };
                write!(out, "type {}{end} ", RICH[*number].0).unwrap();
            }
            SpecKind::Presence => out.push_str("presence p; "),
            SpecKind::List => {
                out.push_str(match spec.keys {
                    KeyKind::Number => "key k; leaf k { type uint8; } ",
                    KeyKind::NumberAndWord => {
                        "key \"k j\"; leaf j { type enumeration { enum a; enum b; } } \
                         leaf k { type uint8; } "
                    }
                    KeyKind::Text => "key k; leaf k { type string { pattern '[ab]*'; } } ",
                    KeyKind::Identity => "key k; leaf k { type identityref { base m:base; } } ",
                });
                if let Some(unique) = self.unique(&written).filter(|_| self.random.one_in(2)) {
                    write!(out, "unique \"{unique}\"; ").unwrap();
                    written.uniques.push(unique);
                }
            }
            SpecKind::Choice => match self.random.below(4) {
                0 if allowed => out.push_str("mandatory true; "),
                1 if !children[0].is_off() => {
                    write!(out, "default {}; ", children[0].name).unwrap();
                }
                _ => {}
            },
            SpecKind::Reference => {
                let type_ = self.reference(data_path);
                write!(out, "type {type_} ").unwrap();
            }
            SpecKind::ReferenceOrWord => {
                let type_ = self.reference(data_path);
                write!(out, "type union {{ type {type_} type enumeration {{ enum u; }} }} ")
                    .unwrap();
            }
            SpecKind::Container | SpecKind::Case => {}
        }
        if kind.is_leaf() || kind.is_leaf_list() || *kind == SpecKind::List {
            self.presence(out, mandatory, &mut written);
        }
        written
    }

    /// Writes the statements about defaults, mandatory nodes and the number of entries.
    fn presence(&mut self, out: &mut String, mandatory: Mandatory, written: &mut Written) {
        let (kind, allowed) = (written.target.kind, mandatory == Mandatory::Allowed);
        if kind.is_leaf() || kind.is_leaf_list() {
            match self.random.below(9) {
                0 if kind.is_leaf() && allowed => {
                    written.mandatory = true;
                    out.push_str("mandatory true; ");
                }
                1 | 2 if !written.plain => {
                    if let Some(default) = kind.values().first() {
                        written.default = true;
                        write!(out, "default \"{default}\"; ").unwrap();
                    }
                }
                _ => {}
            }
        }
        if kind == SpecKind::List || kind.is_leaf_list() {
            match self.random.below(6) {
                0 => out.push_str("max-elements 2; "),
                1 if allowed && !written.default => out.push_str("min-elements 1; "),
                2 => out.push_str("ordered-by user; "),
                _ => {}
            }
            written.counted = out.ends_with("-elements 2; ") || out.ends_with("-elements 1; ");
        }
    }

    fn unique(&mut self, list: &Written) -> Option<String> {
        if list.leafs.is_empty() {
            return None;
        }
        let mut unique = self.random.one_of(&list.leafs).clone();
        let other = self.random.one_of(&list.leafs);
        if *other != unique && self.random.one_in(2) {
            write!(unique, " {other}").unwrap();
        }
        Some(unique)
    }

    /// Writes a random deviation of a node.
    fn deviation(&mut self, out: &mut String, node: &Written) {
        let data_path = &node.target.data_path;
        let kind = node.target.kind;
        let schema_path: Vec<String> =
            node.schema_path.iter().map(|name| self.qualified(name)).collect();
        let is_list = kind == SpecKind::List || kind.is_leaf_list();
        let other = kind.values().get(1);
        let deviate = match (self.random.below(8), node.musts.first(), other) {
            (0, _, _) => "deviate not-supported;".to_owned(),
            (1 | 2, Some(must), _) => format!("deviate delete {{ must \"{must}\"; }}"),
            (1, _, _) if is_list && !node.counted => "deviate add { max-elements 3; }".to_owned(),
            (2, _, _) if kind == SpecKind::List && !node.uniques.is_empty() => {
                format!("deviate delete {{ unique \"{}\"; }}", self.leafs_of(&node.uniques[0]))
            }
            (3, _, _) if kind == SpecKind::List && node.uniques.is_empty() => {
                let Some(unique) = self.unique(node) else { return };
                format!("deviate add {{ unique \"{}\"; }}", self.leafs_of(&unique))
            }
            (3, _, Some(other)) if node.default => {
                format!("deviate replace {{ default \"{other}\"; }}")
            }
            (4, _, Some(_)) if node.default && kind.is_leaf() => {
                format!("deviate delete {{ default \"{}\"; }}", kind.values()[0])
            }
            (5, _, Some(other))
                if !node.default && !node.plain && !node.mandatory && !node.counted =>
            {
                format!("deviate add {{ default \"{other}\"; }}")
            }
            (6, _, _) if node.mandatory => "deviate replace { mandatory false; }".to_owned(),
            (6, _, _) if kind.is_leaf() && !node.default => {
                "deviate add { mandatory true; }".to_owned()
            }
            (7, _, _) if matches!(kind, SpecKind::Number | SpecKind::Numbers) => {
                "deviate replace { type uint8 { range 1..3; } }".to_owned()
            }
            _ => format!("deviate add {{ must \"{}\"; }}", self.expression(data_path, usize::MAX)),
        };
        writeln!(out, "deviation \"/{}\" {{ {deviate} }}", schema_path.join("/")).unwrap();
    }

    /// Returns the leafs of a `unique` statement with prefixes, as the third module needs them.
    fn leafs_of(&self, unique: &str) -> String {
        unique.split(' ').map(|leaf| self.qualified(leaf)).collect::<Vec<_>>().join(" ")
    }

    fn reference(&mut self, data_path: &[String]) -> String {
        let is_value = |kind: SpecKind| kind.is_leaf() || kind.is_leaf_list();
        let mut targets: Vec<TargetNode> =
            self.known().iter().filter(|target| is_value(target.kind)).cloned().collect();
        let lists = self.known().iter().filter(|target| target.kind == SpecKind::List);
        targets.extend(lists.cloned().map(|mut list| {
            list.data_path.push("k".into());
            list
        }));
        let require = if self.random.one_in(5) { "require-instance false; " } else { "" };
        if targets.is_empty() || self.random.one_in(4) {
            return format!("instance-identifier {{ {require}}} ");
        }
        let target = self.random.one_of(&targets).clone();
        let path = match self.random.one_in(2) {
            true => self.absolute(&target),
            false => self.relative(data_path, &target),
        };
        format!("leafref {{ path \"{path}\"; {require}}} ")
    }
}

/// Returns the number in a name.
pub(super) fn number(name: &str) -> usize {
    name[1..].parse().unwrap()
}
