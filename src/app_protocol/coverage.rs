//! Finds the parts of the models that no application serves.

use super::offers::is_of_device;
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::{NodeId, NodeKind, Schema};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The result of the request `coverage`. Each path stands for everything below it.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Gaps {
    pub(crate) configuration: Vec<String>,
    pub(crate) state: Vec<String>,
    pub(crate) operations: Vec<String>,
}

/// The parts of standard models that the agent puts into effect or reports.
const OF_AGENT: [&str; 3] = [
    "/ietf-system:system/authentication/user",
    "/ietf-alarms:alarms/alarm-inventory",
    "/ietf-alarms:alarms/alarm-list",
];

/// The same, with the setting `netconf-server`.
const OF_SERVER: [&str; 3] = [
    "/ietf-netconf-server:netconf-server",
    "/ietf-keystore:keystore",
    "/ietf-truststore:truststore",
];

/// Returns the nodes that need no application.
pub(crate) fn served_by_agent(schema: &Schema, has_server_models: bool) -> Vec<NodeId> {
    let paths = OF_AGENT.iter().chain(OF_SERVER.iter().filter(|_| has_server_models));
    let users = schema.secrets.of_logins.iter().filter_map(|leaf| schema.node(*leaf).parent);
    paths.filter_map(|path| parse_schema_path(schema, path)?.pop()).chain(users).collect()
}

impl Gaps {
    /// `followed` has the subscriptions, where `None` is the root. `served` has the providers, the
    /// pushed state and the operations.
    pub(crate) fn find(
        schema: &Schema,
        followed: &BTreeSet<Option<NodeId>>,
        served: &BTreeSet<NodeId>,
    ) -> Self {
        let mut gaps = Self::default();
        if !followed.contains(&None) {
            let followed = followed.iter().flatten().copied().collect();
            gaps.configuration = uncovered(schema, &followed, &|id| has_settings(schema, id));
        }
        gaps.state = uncovered(schema, served, &|id| schema.has_state(id));

        for (id, node) in (0..).map(NodeId).zip(&schema.nodes) {
            let is_operation = matches!(node.kind, NodeKind::Rpc { .. } | NodeKind::Action { .. });
            let is_obsolete =
                || schema.ancestors(id).chain([id]).any(|it| schema.node(it).is_obsolete);
            if is_operation && is_of_device(schema, id) && !served.contains(&id) && !is_obsolete() {
                gaps.operations.push(schema.path_names(id));
            }
        }
        gaps
    }
}

/// Returns whether a client can configure anything at or below a node.
pub(crate) fn has_settings(schema: &Schema, id: NodeId) -> bool {
    let node = schema.node(id);
    let has_any = || node.children.iter().any(|child| has_settings(schema, *child));
    node.config && (!node.is_non_presence_container() || has_any())
}

/// Returns the paths of the highest nodes that count, and in which no data node is covered.
fn uncovered(
    schema: &Schema,
    covered: &BTreeSet<NodeId>,
    counts: &dyn Fn(NodeId) -> bool,
) -> Vec<String> {
    let data =
        covered.iter().filter(|id| !matches!(schema.node(**id).kind, NodeKind::Action { .. }));
    let partly: BTreeSet<NodeId> = data.flat_map(|id| schema.ancestors(*id)).collect();

    let mut paths = Vec::new();
    let mut open: Vec<NodeId> = schema.top.iter().rev().copied().collect();
    while let Some(id) = open.pop() {
        let node = schema.node(id);
        if covered.contains(&id) || node.is_key() || node.is_obsolete || !is_of_device(schema, id) {
            continue;
        }
        if partly.contains(&id) {
            open.extend(schema.children(Some(id)).iter().rev());
        } else if counts(id) {
            paths.push(schema.path_names(id));
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::Gaps;
    use quorate_model::request::keyed_path::KeyedPath;
    use quorate_model::yang::libyang::compile_for_test;

    fn check(followed: &[&str], served: &[&str]) -> [String; 3] {
        let model = "module m { yang-version 1.1; namespace m; prefix m; rpc reboot;
            list fan { key name; leaf name { type string; } leaf rpm { type int8; } action test;
                leaf mode { type int8; } container now { leaf rpm { config false; type int8; } } } }";
        let schema = compile_for_test(&[("m", model)]);
        let node = |path: &&str| KeyedPath::parse(&schema, path).unwrap().map(|it| it.node);

        let followed = followed.iter().map(node).collect();
        let gaps = Gaps::find(&schema, &followed, &served.iter().filter_map(node).collect());
        [gaps.configuration, gaps.state, gaps.operations].map(|paths| paths.join(" "))
    }

    #[test]
    fn the_highest_nodes_without_an_application_are_named() {
        assert_eq!(check(&[], &["/m:fan/test"]), ["/m:fan", "/m:fan", "/m:reboot"]);
        assert_eq!(
            check(&["/m:fan/rpm"], &["/m:fan/now", "/m:reboot"]),
            ["/m:fan/mode", "", "/m:fan/test"]
        );
        assert_eq!(check(&["/"], &["/m:fan", "/m:reboot", "/m:fan/test"]), ["", "", ""]);
    }
}
