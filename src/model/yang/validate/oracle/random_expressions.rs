//! Random XPath expressions on the nodes of random models.

use super::random_models::{KeyKind, RandomModel, SpecKind, TargetNode};
use super::random_statements::number;

impl RandomModel {
    /// Returns the name with the prefix of its module.
    pub(super) fn qualified(&self, name: &str) -> String {
        match number(name) < self.first_augmented {
            true => format!("m:{name}"),
            false => format!("a:{name}"),
        }
    }

    /// Returns the nodes to which the module that is being written can refer. The first module does
    /// not know the second one.
    pub(super) fn known(&self) -> &[TargetNode] {
        let is_first = |target: &&TargetNode| {
            number(&target.data_path[target.data_path.len() - 1]) < self.first_augmented
        };
        match self.is_first {
            true => &self.targets[..self.targets.iter().take_while(is_first).count()],
            false => &self.targets,
        }
    }

    /// Returns the names with prefixes. A key has the prefix of its list.
    fn steps(&self, data_path: &[String]) -> Vec<String> {
        let mut steps: Vec<String> = Vec::new();
        for name in data_path {
            let step = match (name.as_str(), steps.last()) {
                ("k", Some(list)) => format!("{}:k", &list[..1]),
                (name, _) => self.qualified(name),
            };
            steps.push(step);
        }
        steps
    }

    pub(super) fn absolute(&self, target: &TargetNode) -> String {
        format!("/{}", self.steps(&target.data_path).join("/"))
    }

    /// Returns the path to `target`, relative to the node at `data_path`.
    pub(super) fn relative(&self, data_path: &[String], target: &TargetNode) -> String {
        let common = data_path.iter().zip(&target.data_path).take_while(|(a, b)| a == b).count();
        let up = vec!["..".to_owned(); data_path.len() - common];
        let down = self.steps(&target.data_path).split_off(common);
        let path = up.into_iter().chain(down).collect::<Vec<_>>().join("/");
        if path.is_empty() { ".".to_owned() } else { path }
    }

    /// Returns a path to a random node whose number is below `end`, and the kind of that node.
    fn path(&mut self, data_path: &[String], end: usize) -> (String, SpecKind) {
        let is_before = |t: &&TargetNode| number(&t.data_path[t.data_path.len() - 1]) < end;
        let count = self.known().iter().take_while(is_before).count();
        if count == 0 {
            return ("/m:none".into(), SpecKind::Container);
        }
        let target = self.targets[self.random.below(count)].clone();
        let path = match self.random.below(3) {
            0 => self.absolute(&target),
            _ => self.relative(data_path, &target),
        };
        // Sometimes, the path selects a single entry of the last list on it.
        let list = target.lists.iter().rposition(Option::is_some);
        let Some(list) = list.filter(|_| self.random.one_in(3)) else { return (path, target.kind) };
        let keys = target.lists[list].unwrap_or(KeyKind::Number);
        let name = self.qualified(&target.data_path[list]);
        let key = format!("{}:k", &name[..1]);
        // libyang compares decimal64 values with other numbers as numbers, although node-sets are
        // compared as strings (XPath 1.0, 3.4). It also has another string-value for inner nodes.
        let is_value = |t: &TargetNode| {
            let is_decimal = matches!(t.kind, SpecKind::Rich(2) | SpecKind::RichList(2));
            t.data_path == data_path && (t.kind.is_leaf() || t.kind.is_leaf_list()) && !is_decimal
        };
        let is_value = self.targets.iter().any(is_value);
        let predicate = match keys {
            _ if is_value && self.random.one_in(3) => format!("{name}[{key} = current()]"),
            KeyKind::Number | KeyKind::NumberAndWord => {
                format!("{name}[{key} = {}]", self.random.below(3))
            }
            KeyKind::Text => format!("{name}[{key} = '{}']", self.random.one_of(&["a", "b"])),
            KeyKind::Identity => {
                format!("{name}[{key} = '{}']", self.random.one_of(&["m:one", "m:two"]))
            }
        };
        let one = |part: &str| if part == name { predicate.clone() } else { part.to_owned() };
        (path.split('/').map(one).collect::<Vec<_>>().join("/"), target.kind)
    }

    /// Returns an expression for the node at `data_path`, or for a choice or case in it. It reads
    /// only nodes whose number is below `end`.
    pub(super) fn expression(&mut self, data_path: &[String], end: usize) -> String {
        let (path, kind) = self.path(data_path, end);
        let value = match kind {
            SpecKind::Number | SpecKind::Numbers => self.random.below(5).to_string(),
            _ if kind.values().is_empty() => return self.node_expression(data_path, &path, end),
            _ => format!("'{}'", self.random.one_of(kind.values())),
        };
        match self.random.below(6) {
            0 => format!("{path} = {value}"),
            1 => format!("{path} != {value}"),
            2 => format!("not({path}) or {path} = {value}"),
            3 if matches!(kind, SpecKind::Number | SpecKind::Numbers) => {
                format!("not({path} > {value})")
            }
            3 => Self::type_expression(&path, kind),
            4 => format!("not({path} = {value})"),
            _ => self.node_expression(data_path, &path, end),
        }
    }

    /// Returns an expression that is specific to the type. It tests each node separately, because
    /// an implementation may choose the order of entries that are ordered by the system.
    fn type_expression(path: &str, kind: SpecKind) -> String {
        match kind {
            SpecKind::Rich(0) | SpecKind::RichList(0) => {
                format!("derived-from-or-self({path}, 'm:one')")
            }
            SpecKind::Rich(1) | SpecKind::RichList(1) => format!("{path}[bit-is-set(., 'x')]"),
            SpecKind::Rich(3) | SpecKind::RichList(3) => format!("not({path}[re-match(., 'a*')])"),
            SpecKind::Rich(2 | 6) => format!("not({path} > 0)"),
            SpecKind::Word | SpecKind::Words => format!("{path}[enum-value(.) > 0]"),
            _ => format!("{path}[string-length(.) < 2]"),
        }
    }

    fn node_expression(&mut self, data_path: &[String], path: &str, end: usize) -> String {
        match self.random.below(6) {
            0 => path.to_owned(),
            1 => format!("not({path})"),
            2 => format!("count({path}) < {}", 1 + self.random.below(3)),
            3 => {
                let other = self.path(data_path, end).0;
                format!("not({path}) or {other}")
            }
            4 => {
                let other = self.path(data_path, end).0;
                format!("count({path}) <= count({other})")
            }
            _ => format!("boolean({path}) or true()"),
        }
    }
}
