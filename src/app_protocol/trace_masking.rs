//! Removes the secrets from the messages of a trace. Data whose node is not known are hidden, too.

use crate::limits::TRACE_REQUESTS_MAX;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::secrets::degrees::Secrecy;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::VecDeque;

const MASK: &str = "(hidden)";
/// The members that have the data at the `path` beside them, or at that of their request.
const DATA_MEMBERS: [&str; 10] =
    ["after", "before", "data", "default", "event", "input", "new", "old", "output", "value"];

/// The side that has sent a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Sender {
    Agent,
    Application,
}

/// The node to which data belong.
#[derive(Clone, Copy)]
enum DataOwner {
    Root,
    Node(NodeId),
    Unknown,
}

/// Masks the messages of the connections of one application.
pub(crate) struct Masking<'a> {
    schema: &'a Schema,
    /// The latest requests, with the node that owns the data in their responses.
    requests: VecDeque<(RequestId, DataOwner)>,
}

/// The connection, the sender and the id of a request.
type RequestId = (u64, Sender, Value);

impl<'a> Masking<'a> {
    pub(crate) fn new(schema: &'a Schema) -> Self {
        Self { schema, requests: VecDeque::new() }
    }

    /// Returns a line without its secrets, or `None` if it is not a message.
    pub(crate) fn message(&mut self, connection: u64, from: Sender, line: &[u8]) -> Option<Value> {
        let mut message = Value::Object(serde_json::from_slice(line).ok()?);
        let id = message.get("id").filter(|id| id.is_number() || id.is_string());
        let method = message.get("method").and_then(Value::as_str);

        let owner = if let Some((id, method)) = id.zip(method) {
            let path = message.pointer("/params/path").filter(|_| method != "get");
            let owner = path.map_or(DataOwner::Root, |path| self.owner_of(path));
            self.requests.truncate(TRACE_REQUESTS_MAX);
            self.requests.push_front(((connection, from, id.clone()), owner));
            owner
        } else {
            let asker = if from == Sender::Agent { Sender::Application } else { Sender::Agent };
            let id = id.or(message.pointer("/params/response")).cloned().unwrap_or_default();
            let request = (connection, asker, id);
            self.requests.iter().find(|it| it.0 == request).map_or(DataOwner::Unknown, |it| it.1)
        };

        // The parameters of `attach` have no data.
        if method != Some("attach") {
            self.parameters(&mut message, owner);
        }
        Some(message)
    }

    /// The parser of JSON limits the depth of this recursion.
    fn parameters(&self, value: &mut Value, outer: DataOwner) {
        if let Value::Array(elements) = value {
            return elements.iter_mut().for_each(|element| self.parameters(element, outer));
        }
        let Value::Object(members) = value else { return };
        let owner = members.get("path").map_or(outer, |path| self.owner_of(path));
        let is_error = members.contains_key("code");

        for (name, member) in members {
            match name.as_str() {
                "password" => *member = MASK.into(),
                "keys" => self.keys(member, owner),
                "path" | "point" | "previous" | "xpath" if self.has_secret_keys(owner) => {
                    *member = member.as_str().map(without_predicates).into();
                }
                name if DATA_MEMBERS.contains(&name) && !is_error => self.data(member, owner),
                _ => self.parameters(member, owner),
            }
        }
    }

    fn data(&self, value: &mut Value, owner: DataOwner) {
        let node = match owner {
            DataOwner::Root => None,
            DataOwner::Node(node) if !self.schema.is_secret(node, Secrecy::Diagnostics) => {
                Some(node)
            }
            DataOwner::Node(_) | DataOwner::Unknown => return *value = MASK.into(),
        };

        match value {
            Value::Array(elements) => elements.iter_mut().for_each(|it| self.data(it, owner)),
            Value::Object(members) => self.members(members, node, owner),
            // A string can have the XML of a whole subtree.
            Value::String(_) if self.contains_secrets(node) => *value = MASK.into(),
            _ => {}
        }
    }

    fn members(&self, members: &mut Map<String, Value>, node: Option<NodeId>, owner: DataOwner) {
        let children = [self.children(node), self.schema.operations(node)].concat();
        for (name, member) in members {
            let local = name.rsplit(':').next().unwrap_or(name);
            let is_named = |id: &&NodeId| *self.schema.node(**id).name == *local;
            let namesakes: Vec<NodeId> = children.iter().filter(is_named).copied().collect();
            let exact = namesakes.iter().filter(|id| self.schema.member_name(**id) == *name);
            let exact: Vec<NodeId> = exact.copied().collect();

            match name.as_str() {
                _ if !namesakes.is_empty() => {
                    for child in if exact.is_empty() { namesakes } else { exact } {
                        self.data(member, DataOwner::Node(child));
                    }
                }
                // These two are a row of a provider inside of lists.
                "keys" => self.keys(member, owner),
                "value" => self.data(member, owner),
                _ if name.starts_with('@') => {}
                _ => *member = MASK.into(),
            }
        }
    }

    fn keys(&self, keys: &mut Value, owner: DataOwner) {
        if self.has_secret_keys(owner) {
            *keys = MASK.into();
        }
    }

    fn has_secret_keys(&self, owner: DataOwner) -> bool {
        let DataOwner::Node(node) = owner else { return true };
        let lists = self.schema.ancestors(node).chain([node]);
        let leaf_list = self.schema.node(node).elements().map(|_| &node);
        let mut keys = lists.flat_map(|list| self.schema.keys(list)).chain(leaf_list);
        keys.any(|key| self.schema.is_secret(*key, Secrecy::Diagnostics))
    }

    fn contains_secrets(&self, node: Option<NodeId>) -> bool {
        let mut below = self.children(node);
        below.extend(self.schema.notifications(node));
        below.iter().any(|id| {
            self.schema.is_secret(*id, Secrecy::Diagnostics) || self.contains_secrets(Some(*id))
        })
    }

    fn children(&self, node: Option<NodeId>) -> Vec<NodeId> {
        let output = node.map(|node| self.schema.output(node)).unwrap_or_default();
        [self.schema.children(node), output].concat()
    }

    fn owner_of(&self, path: &Value) -> DataOwner {
        let path = without_predicates(path.as_str().unwrap_or_default());
        match KeyedPath::parse(self.schema, &path) {
            Ok(Some(found)) => DataOwner::Node(found.node),
            _ if path == "/" => DataOwner::Root,
            _ => DataOwner::Unknown,
        }
    }
}

fn without_predicates(path: &str) -> String {
    let mut plain = String::new();
    let mut is_inside = false;
    let mut quote = None;

    for character in path.chars() {
        match (character, quote) {
            (_, Some(open)) => quote = quote.filter(|_| character != open),
            ('\'' | '"', None) => quote = Some(character),
            ('[' | ']', None) => is_inside = character == '[',
            _ if is_inside => {}
            _ => plain.push(character),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::{Masking, Sender};
    use quorate_model::yang::libyang::compile_for_test;

    /// The two sides send the lines in turn. Each `open` must stay, and each `s3cret` must go.
    #[track_caller]
    fn check(lines: &[&str]) {
        let model = "module m { yang-version 1.1; namespace m; prefix m;
            grouping g { leaf name { type string; } leaf password { type string; } }
            list user { key name; uses g; container in { uses g; } }
            list grant { key token; leaf token { type string; } uses g; }
            rpc join { input { uses g; } output { uses g; } } notification joined { uses g; } }";
        let schema = compile_for_test(&[("m", model)]);
        let mut masking = Masking::new(&schema);

        for (line, from) in lines.iter().zip([Sender::Agent, Sender::Application]) {
            let line = line.replace("BOTH", r#"{"name":"open","password":"s3cret"}"#);
            let shown = masking.message(1, from, line.as_bytes()).unwrap().to_string();
            assert!(!shown.contains("s3cret"), "{shown}");
            assert_eq!(shown.matches("open").count(), line.matches("open").count(), "{shown}");
        }
    }

    #[test]
    fn changes_edits_events_and_logins_lose_their_secrets() {
        check(&[r#"{"params":{"entries":[{"path":"/m:user[name='open]']","after":BOTH}]}}"#]);
        check(&[
            r#"{"params":{"items":[{"path":"/m:user[name='open']/password","new":"s3cret"}]}}"#,
        ]);
        check(&[
            r#"{"params":{"edits":[{"path":"/m:grant[token='s3cret']/name","value":"open"}]}}"#,
        ]);
        check(&[r#"{"id":1,"method":"notify","params":{"event":{"m:joined":BOTH}}}"#]);
        check(&[r#"{"id":1,"method":"login","params":{"user":"open","password":"s3cret"}}"#]);
    }

    #[test]
    fn a_response_is_masked_by_the_node_of_its_request() {
        let read = r#"{"id":1,"method":"read","params":{"path":"/m:user/in"}}"#;
        check(&[read, r#"{"id":1,"result":{"data":[{"keys":{"name":"open"},"value":BOTH}]}}"#]);
        check(&[read, r#"{"method":"part","params":{"response":1,"data":[{"value":BOTH}]}}"#]);
        check(&[&read.replace("read", "get"), r#"{"id":1,"result":{"data":{"m:user":[BOTH]}}}"#]);

        let call = r#"{"id":1,"method":"call","params":{"path":"/m:join","input":BOTH}}"#;
        check(&[call, r#"{"id":1,"result":{"output":BOTH}}"#]);
    }

    #[test]
    fn xml_and_data_without_a_known_node_are_hidden() {
        check(&[r#"{"params":{"path":"/m:user","value":"<user><password>s3cret"}}"#]);
        check(&[r#"{"params":{"path":"/m:user","value":{"pasword":"s3cret"}}}"#]);
        check(&[r#"{"id":7,"result":{"data":{"name":"s3cret"}}}"#]);
    }
}
