//! The parts of `cluster-state` that other commands print, too.

use super::element::XmlElement;
use quorate_model::state::cluster::pair::{failover_line, role_line};
use quorate_protocols::shell::output::applications::UNAPPLIED_LEAFS;
use serde::Serialize;
use std::collections::BTreeMap;

/// The state of the pair, as this card reports it.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct PairStatus {
    pub(crate) role: String,
    pub(crate) partner: Option<String>,
    pub(crate) active: Option<String>,
    pub(crate) failover_possible: bool,
    pub(crate) obstacle: Option<String>,
}

impl PairStatus {
    pub(crate) fn from_xml(pair: &XmlElement) -> Self {
        Self {
            role: pair.get("role").unwrap_or_default(),
            partner: pair.get("partner"),
            active: pair.get("active"),
            failover_possible: pair.get("failover-possible").unwrap_or(false),
            obstacle: pair.get("obstacle"),
        }
    }

    /// Returns the lines for the heading of `status`.
    pub(crate) fn lines(&self) -> String {
        let role = role_line(&self.role, self.partner.as_deref());
        let failover = failover_line(self.failover_possible, self.obstacle.as_deref());
        format!("{role}\n{failover}\n")
    }
}

/// The container `node-local` of `cluster-state`.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct NodeLocalStatus {
    pub(crate) local: Vec<String>,
    pub(crate) shared: Vec<String>,
    pub(crate) former_member: Vec<String>,
    pub(crate) provisional: bool,
    pub(crate) refusal: Option<String>,
    pub(crate) invalid: Option<String>,
}

impl NodeLocalStatus {
    pub(crate) fn from_xml(state: &XmlElement) -> Self {
        let all = |name| state.all(name).map(|it| it.text().to_owned()).collect();
        Self {
            local: all("local"),
            shared: all("shared"),
            former_member: all("former-member"),
            provisional: state.get("provisional").unwrap_or(false),
            refusal: state.get("refusal"),
            invalid: state.get("invalid"),
        }
    }

    /// Returns whether the cluster keeps the node-local data of this former member.
    pub(crate) fn keeps(&self, name: &str) -> bool {
        self.former_member.iter().any(|it| it == name)
    }

    /// Returns the layout as text.
    pub(crate) fn layout(&self) -> String {
        let local = self.local.iter().map(|path| (path, "node-local"));
        let mut lines: Vec<_> =
            local.chain(self.shared.iter().map(|path| (path, "shared"))).collect();
        lines.sort();
        let lines: String =
            lines.iter().map(|(path, kind)| format!("{kind:<12}{path}\n")).collect();
        match lines.as_str() {
            "" => "All data are shared.\n".to_owned(),
            _ if self.local.iter().any(|path| path == "/") => lines,
            _ => lines + "All other data are shared.\n",
        }
    }
}

/// An entry of the list `application`.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct ApplicationStatus {
    pub(crate) name: String,
    pub(crate) required: bool,
    pub(crate) presence: String,
    pub(crate) released: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) proven: bool,
    pub(crate) since: String,
    pub(crate) process: Option<u32>,
    pub(crate) account: Option<String>,
    pub(crate) revisions_behind: u64,
    pub(crate) refusals: u64,
    pub(crate) missed_deadlines: u64,
    pub(crate) alarm: Option<String>,
    pub(crate) last_error: Option<String>,
    pub(crate) last_error_time: Option<String>,
    /// The paths that the applications with this name lack, on all members.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unapplied: Vec<UnappliedStatus>,
}

/// An entry of the list `unapplied`, by the names of its leafs.
pub(crate) type UnappliedStatus = BTreeMap<&'static str, String>;

/// Returns the list `unapplied` of `cluster-state`.
pub(crate) fn unapplied_of(state: &XmlElement) -> Vec<UnappliedStatus> {
    let leafs = |entry: &XmlElement| {
        let each =
            UNAPPLIED_LEAFS.iter().filter_map(|leaf| Some((*leaf, entry.value(leaf)?.to_owned())));
        each.collect()
    };
    state.all("unapplied").map(leafs).collect()
}

impl ApplicationStatus {
    pub(crate) fn from_xml(entry: &XmlElement) -> Self {
        let text = |name| entry.value(name).map(str::to_owned);
        Self {
            name: text("name").unwrap_or_default(),
            required: entry.get("required").unwrap_or(false),
            presence: text("presence").unwrap_or_default(),
            released: entry.child("released").is_some(),
            proven: entry.child("proven").is_some(),
            since: text("since").unwrap_or_default(),
            process: entry.get("process"),
            account: text("account"),
            revisions_behind: entry.get("revisions-behind").unwrap_or(0),
            refusals: entry.get("refusals").unwrap_or(0),
            missed_deadlines: entry.get("missed-deadlines").unwrap_or(0),
            alarm: text("alarm"),
            last_error: text("last-error"),
            last_error_time: text("last-error-time"),
            unapplied: Vec::new(),
        }
    }
}
