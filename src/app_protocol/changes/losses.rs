//! The request `lost`, with which an application asks for the entries that its hardware has lost.

use crate::app_protocol::attach::{
    Attach, ChangeForm, ChangePhase, Subscription, keyed_configuration,
};
use crate::app_protocol::message::{invalid, printable};
use crate::limits::APPLICATION_PATHS_MAX;
use quorate_model::request::error::RequestError;
use quorate_model::request::keyed_path::PathKeys;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::{NodeId, Schema};
use serde::Deserialize;

/// The parts of the configuration that the next full sync marks as lost.
#[derive(Debug, Clone, Default)]
pub(crate) struct Losses {
    paths: Vec<LostPath>,
    /// The highest number of their reports.
    pub(crate) number: u64,
    /// True if the hardware may still have some part of a marked entry.
    is_partial: bool,
}

/// The size of the losses in a full sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::app_protocol) enum LossExtent {
    None,
    Entries,
    /// The hardware may still have some part of a marked entry.
    Parts,
}

/// The parameters of `lost`, and the member `lost` of `attach`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(crate) struct LossReport {
    paths: Vec<String>,
    /// The full sync repeats it, so that the application knows which reports it covers.
    #[serde(default)]
    number: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct LostPath {
    nodes: Vec<NodeId>,
    keys: PathKeys,
}

impl Losses {
    /// Returns the loss of all entries.
    pub(in crate::app_protocol) fn everything() -> Self {
        Self { paths: vec![LostPath::default()], ..Self::default() }
    }

    pub(in crate::app_protocol) fn extent(&self) -> LossExtent {
        match self.is_partial {
            _ if self.is_empty() => LossExtent::None,
            true => LossExtent::Parts,
            false => LossExtent::Entries,
        }
    }

    /// Returns the losses in a report.
    ///
    /// # Errors
    /// A path is wrong, or has nothing that the application applies.
    pub(crate) fn from_report(
        schema: &Schema,
        attach: &Attach,
        report: &LossReport,
    ) -> Result<Self, RequestError> {
        if !(1..=APPLICATION_PATHS_MAX).contains(&report.paths.len()) {
            return Err(invalid(format!("paths must have 1 to {APPLICATION_PATHS_MAX} elements")));
        }

        let mut losses = Self { number: report.number, ..Self::default() };
        for text in &report.paths {
            let (nodes, keys) = keyed_configuration(schema, text).map_err(invalid)?;
            let path = LostPath { nodes, keys };

            let followed = Vec::from_iter(attach.subscriptions.iter().filter(|it| path.meets(it)));
            if followed.is_empty() || !attach.has(ChangePhase::Commit) {
                let text = printable(text);
                return Err(invalid(format!("the application applies nothing at {text}")));
            }

            let is_around = |it: &&Subscription| it.path.len() < path.nodes.len();
            losses.is_partial |=
                followed.into_iter().filter(is_around).any(|it| it.form == ChangeForm::Entries);
            losses.paths.push(path);
        }
        Ok(losses)
    }

    /// Returns the losses in `attach`. Nobody could take an error for them, and a switch of models may
    /// have removed a path. So a wrong report stands for everything.
    pub(in crate::app_protocol) fn from_attach(schema: &Schema, attach: &Attach) -> Self {
        let Some(report) = &attach.lost else { return Self::default() };
        Self::from_report(schema, attach, report).unwrap_or_else(|_wrong| Self {
            paths: vec![LostPath::default()],
            number: report.number,
            is_partial: true,
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Adds further losses. Beyond the limit, a path stands for all entries of its lists.
    pub(in crate::app_protocol) fn add(&mut self, more: Self) {
        self.number = self.number.max(more.number);
        self.is_partial |= more.is_partial;

        for mut path in more.paths {
            if self.paths.len() >= APPLICATION_PATHS_MAX && !self.paths.contains(&path) {
                path.keys = PathKeys::default();
                self.is_partial = true;
            }
            if !self.paths.contains(&path) {
                self.paths.push(path);
            }
        }
    }

    /// Returns whether an entry, or a part of it, is lost.
    pub(in crate::app_protocol) fn include(&self, schema: &Schema, entry: &InstancePath) -> bool {
        self.paths.iter().any(|LostPath { nodes, keys }| {
            let mut steps = entry.0.iter().zip(nodes);
            steps.all(|(step, node)| step.node == *node) && keys.allow(schema, entry)
        })
    }
}

impl LostPath {
    fn meets(&self, subscription: &Subscription) -> bool {
        self.nodes.iter().zip(&subscription.path).all(|(own, other)| own == other)
            && self.keys.agree_with(&subscription.keys.0)
    }
}
