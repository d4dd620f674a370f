//! Compares the compiled rights with the steps of RFC 8341, 3.4.4 and 3.4.5, written out naively, for
//! random rules, data, changes and requests.

use super::readable::Readable;
use super::tests::{SCHEMA, answer, any_steps, nacm, rights, tree};
use crate::datastore::apply::apply_edit;
use crate::datastore::edit::{EditNode, EditOperation};
use crate::datastore::testing::{Dice, edit_of, show};
use crate::yang::path::Selector;
use crate::yang::schema::{NacmExtension, NodeId};
use crate::yang::tree::{ChildRef, ContainerRef, DiffBase, Tree};
use proptest::prelude::*;

/// The values of keys. The user has the first one as its name.
const KEYS: [&str; 3] = ["a", "b", "c"];

/// A path: each node with the values of its keys. In a rule, `None` stands for any value.
type NaivePath = Vec<(NodeId, Vec<Option<String>>)>;

/// The path of a node in a tree, and the value of a leaf.
type NaiveNode = (NaivePath, String);

struct NaiveRule {
    group: &'static str,
    module: &'static str,
    operations: &'static str,
    rpc: Option<&'static str>,
    path: Option<NaivePath>,
    is_for_notifications: bool,
    permits: bool,
}

struct NaiveRules {
    groups: Vec<&'static str>,
    rules: Vec<NaiveRule>,
    /// The defaults for read, write and exec.
    defaults: [bool; 3],
    xml: String,
}

fn action(permits: bool) -> &'static str {
    if permits { "permit" } else { "deny" }
}

fn random_path(dice: &mut Dice, text: &mut String) -> NaivePath {
    let name = |node| format!("{}:{}", SCHEMA.module_of(node).name, SCHEMA.node(node).name);
    let (mut path, mut children) = (NaivePath::new(), &SCHEMA.top[..1]);
    while !children.is_empty() && dice.below(8) > path.len() {
        let lists: Vec<NodeId> =
            children.iter().copied().filter(|it| SCHEMA.node(*it).list().is_some()).collect();
        let among = if lists.is_empty() || dice.below(2) == 0 { children } else { &lists };
        let node = *dice.pick(among);
        *text += &format!("/{}", name(node));
        let mut keys: Vec<String> = SCHEMA.keys(node).iter().map(|key| name(*key)).collect();
        if keys.is_empty() && SCHEMA.node(node).elements().is_some() {
            keys.push(".".to_owned());
        }
        let values = keys.iter().map(|key| {
            let (written, value) = (*dice.pick(&[None, Some(("$USER", "a")), Some(("'b'", "b"))]))?;
            *text += &format!("[{key}={written}]");
            Some(value.to_owned())
        });
        path.push((node, values.collect()));
        children = SCHEMA.children(Some(node));
    }
    path
}

impl NaiveRules {
    fn random(dice: &mut Dice) -> Self {
        let defaults = [(); 3].map(|()| dice.below(2) == 0);
        let [read, write, exec] = defaults.map(action);
        let (is_external, member) = (dice.below(4) > 0, *dice.pick(&["a", "b"]));
        let groups = [is_external.then_some("admin"), (member == "a").then_some("g")];
        let mut xml = format!(
            "<read-default>{read}</read-default><write-default>{write}</write-default>\
             <exec-default>{exec}</exec-default>\
             <enable-external-groups>{is_external}</enable-external-groups>\
             <groups><group><name>g</name><user-name>{member}</user-name></group></groups>"
        );
        let mut rules = Vec::new();
        for list in (0..dice.below(4)).rev() {
            let group = *dice.pick(&["*", "g", "admin"]);
            xml += &format!("<rule-list><name>{list}</name><group>{group}</group>");
            for name in (0..dice.below(6)).rev() {
                let module = *dice.pick(&["*", "*", "*", "*", "m", "n", "unknown"]);
                let operations =
                    *dice.pick(&["*", "*", "read", "create update", "read delete", "update exec"]);
                let (kind, permits, mut text) = (dice.below(12), dice.below(2) == 0, String::new());
                let rpc = (kind == 0).then(|| *dice.pick(&["*", "ping", "wipe"]));
                let path = (kind > 2).then(|| random_path(dice, &mut text));
                let rule_type = match kind {
                    0 => format!("<rpc-name>{}</rpc-name>", rpc.unwrap()),
                    1 => "<notification-name>*</notification-name>".to_owned(),
                    2 => String::new(),
                    _ => format!("<path>/{}</path>", text.trim_start_matches('/')),
                };
                xml += &format!(
                    "<rule><name>{name}</name><module-name>{module}</module-name>{rule_type}\
                     <access-operations>{operations}</access-operations><action>{}</action></rule>",
                    action(permits)
                );
                let is_for_notifications = kind == 1;
                rules.push(NaiveRule {
                    group,
                    module,
                    operations,
                    rpc,
                    path,
                    is_for_notifications,
                    permits,
                });
            }
            xml += "</rule-list>";
        }
        Self { groups: groups.into_iter().flatten().collect(), rules, defaults, xml }
    }

    /// Returns the result of the first rule that matches, or of an extension.
    fn decide(&self, operation: &str, path: &[(NodeId, Vec<Option<String>>)]) -> Option<bool> {
        let node = path.last().unwrap().0;
        let is_above = |above: &NaivePath| {
            let mut keys =
                above.iter().zip(path).flat_map(|(rule, data)| rule.1.iter().zip(&data.1));
            above.iter().map(|it| it.0).eq(path.iter().map(|it| it.0).take(above.len()))
                && keys.all(|(rule, data)| rule.is_none() || rule == data)
        };
        let matches = |rule: &&NaiveRule| {
            self.groups.iter().any(|group| ["*", group].contains(&rule.group))
                && ["*", &SCHEMA.module_of(node).name].contains(&rule.module)
                && (rule.operations == "*" || rule.operations.contains(operation))
                && !rule.is_for_notifications
                && rule.rpc.is_none_or(|rpc| {
                    operation == "exec" && ["*", &SCHEMA.node(node).name].contains(&rpc)
                })
                && rule.path.as_ref().is_none_or(|above| operation != "exec" && is_above(above))
        };
        let has = |extension| path.iter().any(|(node, _)| SCHEMA.node(*node).nacm == extension);
        let is_protected = has(NacmExtension::DefaultDenyAll)
            || operation != "read" && has(NacmExtension::DefaultDenyWrite);
        self.rules.iter().find(matches).map(|rule| rule.permits).or(is_protected.then_some(false))
    }

    /// Returns the permitted nodes without a hidden ancestor, with their ancestors and keys.
    fn readable(&self, all: &[NaiveNode]) -> Vec<NaiveNode> {
        let owner = |path: &NaivePath| {
            let is_key = SCHEMA.node(path.last().unwrap().0).is_key();
            path[..path.len() - usize::from(is_key)].to_vec()
        };
        let denied = all.iter().filter(|(path, _)| self.decide("read", path) == Some(false));
        let hidden: Vec<NaivePath> = denied.map(|(path, _)| owner(path)).collect();
        let is_permitted = |(path, _): &&NaiveNode| {
            self.decide("read", path).unwrap_or(self.defaults[0])
                && !hidden.iter().any(|above| path.starts_with(above))
        };
        let permitted: Vec<&NaiveNode> = all.iter().filter(is_permitted).collect();
        let is_visible = |own: NaivePath| {
            permitted.iter().any(|(path, _)| path.starts_with(&own) && !is_implied(path))
        };
        all.iter().filter(|(path, _)| is_visible(owner(path))).cloned().collect()
    }

    /// Returns the result of the steps for a request, or `None` if the RFC leaves a choice. It permits
    /// the request if it permits its changes. But `create` and `delete` always need their rights, and
    /// we demand rights for hidden nodes even if they do not change.
    fn may_request(&self, named: &[NamedNode], changes: Option<bool>) -> Option<bool> {
        let may = |operation, path: &NaivePath| {
            self.decide(operation, path).unwrap_or(self.defaults[usize::from(operation != "read")])
        };
        let lacks_right = |node: &NamedNode| match node.operation {
            _ if is_implied(&node.path) || SCHEMA.node(node.path.last().unwrap().0).is_key() => {
                false
            }
            EditOperation::Create => !may("create", &node.path),
            EditOperation::Delete => !may("delete", &node.path),
            EditOperation::Merge
            | EditOperation::Replace
            | EditOperation::Remove
            | EditOperation::None => false,
        };
        if named.iter().any(lacks_right) || changes == Some(false) {
            return Some(false);
        }
        let may_all =
            |operation| named.iter().all(|node| !node.has_anchor && may(operation, &node.path));
        (may_all("read") || ["create", "update", "delete"].into_iter().all(may_all)).then_some(true)
    }

    fn may_change(&self, before: &[NaiveNode], after: &[NaiveNode]) -> bool {
        let may = |operation, path: &NaivePath| {
            is_implied(path) || self.decide(operation, path).unwrap_or(self.defaults[1])
        };
        let find =
            |nodes: &[NaiveNode], path: &NaivePath| nodes.iter().position(|it| it.0 == *path);
        let is_in_choice = |path: &NaivePath| !SCHEMA.node(path.last().unwrap().0).cases.is_empty();
        let fixed = |nodes: &[NaiveNode], others| -> Vec<NaivePath> {
            let paths = nodes
                .iter()
                .map(|it| it.0.clone())
                .filter(|path| path.last().unwrap().1.len() == 1);
            paths.filter(|path| find(others, path).is_some() && !may("update", path)).collect()
        };
        let is_written = |(path, value): &NaiveNode| match find(before, path) {
            Some(at) => before[at].1 == *value || may("update", path),
            None => may("create", path),
        };
        let is_kept_or_deleted = |(path, _): &NaiveNode| {
            find(after, path).is_some()
                || is_in_choice(path) && after.iter().any(|it| is_in_choice(&it.0))
                || may("delete", path)
        };
        after.iter().all(is_written)
            && before.iter().all(is_kept_or_deleted)
            && fixed(before, after) == fixed(after, before)
    }
}

/// A node of a request.
struct NamedNode {
    path: NaivePath,
    operation: EditOperation,
    has_anchor: bool,
}

fn named_nodes(edits: &[EditNode], above: &NaivePath) -> Vec<NamedNode> {
    let with_descendants = |edit: &EditNode| {
        let keys = match edit.selector() {
            Selector::Keys(keys) => keys.iter().map(|key| Some(key.to_string())).collect(),
            Selector::Value(value) => vec![Some(value.to_string())],
            Selector::None | Selector::Position(_) => Vec::new(),
        };
        let path = [above.clone(), vec![(edit.node, keys)]].concat();
        let mut nodes = named_nodes(edit.children(), &path);
        nodes.push(NamedNode {
            path,
            operation: edit.operation,
            has_anchor: edit.insert().is_some(),
        });
        nodes
    };
    edits.iter().flat_map(with_descendants).collect()
}

fn is_implied(path: &NaivePath) -> bool {
    SCHEMA.node(path.last().unwrap().0).is_non_presence_container()
}

/// Returns all nodes of a tree in their order.
fn nodes(tree: &Tree) -> Vec<NaiveNode> {
    fn add(data: ContainerRef<'_>, above: &NaivePath, all: &mut Vec<NaiveNode>) {
        for (node, child) in data.iter() {
            let mut push = |keys, value: &str, inner: Option<ContainerRef<'_>>| {
                let path = [above.clone(), vec![(node, keys)]].concat();
                all.push((path.clone(), value.to_owned()));
                inner.into_iter().for_each(|inner| add(inner, &path, all));
            };
            let keys = |entry: ContainerRef<'_>| {
                SCHEMA.keys(node).iter().map(|key| entry.leaf(*key).map(str::to_owned)).collect()
            };
            match child {
                ChildRef::Leaf(value) => push(Vec::new(), value, None),
                ChildRef::Any(value) => push(Vec::new(), value, None),
                ChildRef::Container(inner) => push(Vec::new(), "", Some(inner)),
                ChildRef::List(list) => {
                    list.iter().for_each(|(_, entry)| push(keys(entry), "", Some(entry)))
                }
                ChildRef::LeafList(list) => {
                    list.iter().for_each(|(_, it)| push(vec![Some(it.to_string())], "", None))
                }
            }
        }
    }
    let mut all = Vec::new();
    add(tree.root.as_ref(), &NaivePath::new(), &mut all);
    all
}

/// Returns the text of a random edit. In the patterns, `K` stands for a value, and `!` for one of the
/// `operations`.
fn random_edit(dice: &mut Dice, operations: &[&str]) -> String {
    let patterns = "x=K! ll=K! ll=K@before=K l[K]! l[K]{v=K!} l[K]{more=K!} l[K]{s{w=K!}} l[K]{two[K,K]!} \
                    l[K]{two[K,K]{v=K!}} u[K]! u[K]{v=K!} u[K]@after=K p!{} p{y=K!} p{z=K!} one=K! other=K!";
    let pattern = *dice.pick(&patterns.split(' ').collect::<Vec<_>>());
    let fill = |letter| match letter {
        'K' => (*dice.pick(&KEYS)).to_owned(),
        '!' => (*dice.pick(operations)).to_owned(),
        other => other.to_string(),
    };
    format!("c{{ {} }}", pattern.chars().map(fill).collect::<String>())
}

/// Returns a tree after a random edit.
fn edited(dice: &mut Dice, tree: &Tree) -> Tree {
    let edit = edit_of(&SCHEMA, &random_edit(dice, &["", "", "", ":remove"]));
    apply_edit(&SCHEMA, tree, &edit).map_or_else(|_| tree.clone(), |edited| edited.tree)
}

proptest! {
    #[test]
    #[ignore = "slow"]
    fn compiled_rights_decide_like_the_steps_of_the_rfc(seed: u64) {
        check(&mut Dice(seed));
    }

    #[test]
    #[ignore = "slow"]
    fn requests_are_answered_like_the_steps_of_the_rfc(seed: u64) {
        check_requests(&mut Dice(seed));
    }
}

fn check(dice: &mut Dice) {
    let naive = NaiveRules::random(dice);
    let rights = rights(&nacm(&naive.xml));
    for rpc in &SCHEMA.names.rpcs {
        let expected = naive.decide("exec", &[(*rpc, Vec::new())]).unwrap_or(naive.defaults[2]);
        assert_eq!(rights.may_execute(*rpc), expected, "{}", naive.xml);
    }
    let (mut before, mut earlier) = (tree("cc=1"), None);
    for _ in 0..30 {
        let after = (0..=dice.below(3)).fold(before.clone(), |tree, _| edited(dice, &tree));
        let case =
            || format!("{}\n{}\n{}", naive.xml, show(&SCHEMA, &before), show(&SCHEMA, &after));
        let checked =
            rights.check_change(&DiffBase::new(&before), &after, None, &any_steps()).unwrap();
        assert_eq!(
            checked.is_ok(),
            naive.may_change(&nodes(&before), &nodes(&after)),
            "{}",
            case()
        );
        let [built, followed] = [None, earlier.as_ref()]
            .map(|earlier| Readable::new(&rights, &after, earlier, &any_steps()).unwrap());
        assert_eq!(nodes(&built.tree), naive.readable(&nodes(&after)), "{}", case());
        assert_eq!(followed.tree, built.tree, "{}", case());
        (before, earlier) = (after, Some(followed));
    }
}

fn check_requests(dice: &mut Dice) {
    let naive = NaiveRules::random(dice);
    let no_writes = "</groups><rule-list><name>w</name><group>*</group><rule><name>w</name>\
        <access-operations>create update delete</access-operations><action>deny</action></rule></rule-list>";
    let only_reads = naive
        .xml
        .replace("<write-default>permit", "<write-default>deny")
        .replace("</groups>", no_writes);
    let (rights, reader) = (rights(&nacm(&naive.xml)), rights(&nacm(&only_reads)));
    let mut before = tree("cc=1");
    for _ in 0..60 {
        before = edited(dice, &before);
        let text = random_edit(dice, &["", "", ":create", ":delete", ":remove", ":replace"]);
        let case = || format!("{}\n{}\n{text}", naive.xml, show(&SCHEMA, &before));
        let edit = edit_of(&SCHEMA, &text);
        let after = apply_edit(&SCHEMA, &before, &edit).ok();
        let changes = after.map(|after| naive.may_change(&nodes(&before), &nodes(&after.tree)));
        if let Some(expected) = naive.may_request(&named_nodes(&edit.nodes, &Vec::new()), changes) {
            assert_eq!(!answer(&rights, &before, &text).starts_with('/'), expected, "{}", case());
        }
        // The answer must not depend on hidden data (RFC 8341, 5). For `replace` it has to, because
        // that deletes the hidden descendants of a readable node.
        let visible = Readable::new(&reader, &before, None, &any_steps()).unwrap().tree;
        if !text.contains(":replace") {
            assert_eq!(
                answer(&reader, &before, &text),
                answer(&reader, &visible, &text),
                "{}",
                case()
            );
        }
    }
}
