//! A server and a view for tests of requests.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "only tests call this code"
)]
#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only some of the fixtures"))]

use super::operational::SuppliedState;
use super::read::{ReadResult, Reading, operational};
use super::server::{Features, Server};
use super::view::{Blocker, Counters, LockState, SessionState, Transport, View};
use crate::base::ids::SessionId;
use crate::base::steps::{Steps, Stopped};
use crate::base::time::WallTime;
use crate::request::events::streams::Streams;
use crate::request::operations::Datastore;
use crate::yang::libyang::{CompileOptions, compile};
use crate::yang::schema::{Lookup, NodeId, Schema};
use crate::yang::tree::{Seed, Tree};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

pub const ALL_FEATURES: Features = Features {
    dialect: super::server::Dialect::Standard,
    yang_push: super::server::YangPush::Dynamic,
    candidate: true,
    startup: true,
    url: false,
    restconf: false,
    writable_running: true,
};
pub const NO_FEATURES: Features = Features {
    dialect: super::server::Dialect::Standard,
    yang_push: super::server::YangPush::Dynamic,
    candidate: false,
    startup: false,
    url: false,
    restconf: false,
    writable_running: false,
};

const OLD: &str = "module t { namespace urn:t; prefix t; revision 2026-01-01; feature f; feature g;
    identity local { base kind; } identity kind;
    container top { leaf name { type string; } leaf unused { type string; }
        list item { key id; unique value; leaf id { type uint8; } leaf value { type string; } } } }";
const NEW: &str = "module u { yang-version 1.1; namespace urn:u; prefix u; include u-sub;
    container other { leaf name { type string; } } }";
const SUBMODULE: &str = "submodule u-sub { yang-version 1.1; belongs-to u { prefix u; }
    revision 2026-02-02; leaf hash { type string; description \"a line\n##\nb\"; } }";

const DEVIATIONS: &str = "module t-deviations { namespace urn:t-deviations; prefix d;
    import t { prefix t; } deviation /t:top/t:unused { deviate not-supported; } }";

/// Returns a schema with the standard modules that this module serves, the modules of Quorate, and
/// some modules for tests.
pub fn schema() -> Arc<Schema> {
    static SCHEMA: OnceLock<Arc<Schema>> = OnceLock::new();
    let compile = || {
        let implemented = [
            "ietf-netconf",
            "ietf-netconf-monitoring",
            "ietf-yang-library",
            "ietf-datastores",
            "quorate-netconf",
            "quorate-cluster",
            "t",
            "t-deviations",
            "u",
        ];
        let features = ["candidate", "confirmed-commit", "rollback-on-error", "validate", "xpath"];
        let netconf = features.map(|name| ("ietf-netconf".to_owned(), name.to_owned()));
        let of_t = ["f", "g"].map(|name| ("t".to_owned(), name.to_owned()));
        let own = include_str!("../../../yang/quorate-netconf.yang");
        let cluster = include_str!("../../../yang/quorate-cluster.yang");
        let sources = [
            ("quorate-netconf", own),
            ("quorate-cluster", cluster),
            ("t", OLD),
            ("t-deviations", DEVIATIONS),
            ("u", NEW),
            ("u-sub", SUBMODULE),
        ];
        let options = CompileOptions {
            dirs: vec![PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../../yang/standard"))],
            modules: implemented.map(|name| (name.to_owned(), None)).to_vec(),
            features: netconf.into_iter().chain(of_t).collect(),
            sources: sources.map(|(name, text)| (name.to_owned(), text.into())).to_vec(),
            ..CompileOptions::default()
        };
        Arc::new(compile(&options).unwrap_or_else(|error| panic!("{error}")))
    };
    Arc::clone(SCHEMA.get_or_init(compile))
}

pub fn server(features: Features) -> Arc<Server> {
    let capabilities =
        ["1.0", "1.1"].map(|version| format!("urn:ietf:params:netconf:base:{version}")).to_vec();
    Server::new(schema(), features, capabilities, Streams::default(), WallTime(1_795_269_599_000))
}

/// Answers a read on a node without applications, alarms and event log.
pub fn answer_read(reading: &Reading, steps: &Steps<'_>) -> Result<ReadResult, Stopped> {
    let Reading { read, server, view, .. } = reading;
    reading.answer(|| operational(server, view, &SuppliedState::default(), read.filter()), steps)
}

/// Returns a view with an SSH session that has locked running.
pub fn view() -> View {
    let session = SessionState {
        id: SessionId(7),
        transport: Transport::Ssh,
        user: "admin".to_owned(),
        source_host: Some("192.0.2.1".to_owned()),
        login_time: WallTime(0),
        counters: Arc::new(Counters::default()),
    };
    let lock = LockState {
        datastore: Datastore::Running,
        holder: Blocker {
            session: SessionId(7),
            user: "admin".to_owned(),
            member: "n1".to_owned(),
            since: Some(WallTime(951_782_400_000)),
        },
    };
    View {
        has_member_applications: false,
        oldest_revision: Default::default(),
        copies: Arc::default(),
        changed_bytes: 0,
        replaced_bytes: 0,
        misses_commits: false,
        is_recovering: false,
        leader_term: None,
        leads: true,
        running: Tree::empty(Seed::default()),
        candidate: Some(Tree::empty(Seed::default())),
        provisional: None,
        members: None,
        authors_candidate: None,
        shares_candidate: false,
        host_keys: None,
        web_logins: Default::default(),
        released_validators: Default::default(),
        startup: None,
        web_origin: None,
        versions: None,
        is_open: true,
        partial_locks: Default::default(),
        sessions: Arc::new(vec![session]),
        locks: vec![lock],
        cluster: Arc::default(),
    }
}

/// Returns the node of module `t` at the path `names`.
pub fn node(names: &[&str]) -> NodeId {
    let schema = schema();
    let mut node = None;
    for name in names {
        match schema.child(node, Some("urn:t"), name) {
            Lookup::Found(id) => node = Some(id),
            Lookup::UnknownNamespace | Lookup::UnknownElement => panic!("{name}"),
        }
    }
    node.unwrap()
}
