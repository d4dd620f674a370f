//! The effects of invalid values of the device on a read: the reply is incomplete, and no other
//! value takes their place.

use super::device::{DeviceMarks, DeviceReport, withdraw};
use crate::base::steps::{Steps, Stopped};
use crate::request::filter::demand::{Demand, is_inside};
use crate::yang::origin::{DeviceMark, Provenance};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{KeyPath, Seed, Tree};
use imbl::ordmap::DiffItem;

/// The computing steps to look for one invalid value.
const STEPS_PER_VALUE: u64 = 8;

impl DeviceReport {
    /// Returns the report without the data and the invalid values that are certainly not needed.
    pub fn narrowed(&self, schema: &Schema, seed: Seed, demand: &Demand) -> Self {
        let is_needed = |(path, mark): &(&KeyPath, &DeviceMark)| {
            **mark != DeviceMark::Invalid || demand.needs_instance(schema, path)
        };
        let mut marks = self.marks.clone();
        if !marks.iter().all(|mark| is_needed(&mark)) {
            let needed = self.marks.iter().filter(is_needed);
            marks = needed.map(|(path, mark)| (path.clone(), *mark)).collect();
        }

        let root = demand.narrow(schema, seed, self.root.as_ref());
        Self { root, marks, nodes: self.nodes.clone() }
    }

    /// Returns the offered nodes that lack something because it was invalid. It counts only if
    /// `demand` needs it, and its node `is_wanted`.
    pub fn incomplete_nodes(
        &self,
        schema: &Schema,
        demand: &Demand,
        is_wanted: &dyn Fn(NodeId) -> bool,
    ) -> Vec<NodeId> {
        let is_incomplete = |offered: &NodeId| {
            let counts = |node: NodeId| is_inside(schema, node, *offered) && is_wanted(node);
            invalid_paths(&self.marks).any(|path| {
                path.0.last().is_some_and(|(node, _)| counts(*node))
                    && demand.needs_instance(schema, path)
            })
        };
        self.nodes.iter().copied().filter(is_incomplete).collect()
    }

    fn has(&self, path: &KeyPath) -> bool {
        Tree { root: self.root.clone(), ..Tree::default() }.has(path)
    }
}

/// Returns the paths at which the device has given invalid data.
pub fn invalid_paths(marks: &DeviceMarks) -> impl Iterator<Item = &KeyPath> {
    marks.iter().filter(|(_, mark)| **mark == DeviceMark::Invalid).map(|(path, _)| path)
}

/// Returns the subtrees on which the change of the marks can have an effect.
pub fn changed_by_marks<'a>(
    old: &'a DeviceMarks,
    new: &'a DeviceMarks,
) -> impl Iterator<Item = KeyPath> + 'a {
    old.diff(new).map(|difference| match difference {
        DiffItem::Add(path, DeviceMark::Invalid) | DiffItem::Remove(path, DeviceMark::Invalid) => {
            path.clone()
        }
        DiffItem::Add(..) | DiffItem::Remove(..) | DiffItem::Update { .. } => KeyPath::default(),
    })
}

/// Removes from `tree` what would take the place of an invalid value: the value of a later report,
/// a default, or in the operational datastore the configured value.
///
/// # Errors
/// `steps` are used up.
pub(crate) fn withdraw_substitutes(
    schema: &Schema,
    reports: &[DeviceReport],
    is_operational: bool,
    (tree, provenance): (&mut Tree, &mut Provenance),
    steps: &Steps<'_>,
) -> Result<(), Stopped> {
    for (position, report) in reports.iter().enumerate() {
        for path in invalid_paths(&report.marks) {
            steps.take(STEPS_PER_VALUE)?;
            let Some(node) = path.0.last().map(|(node, _)| schema.node(*node)) else { continue };
            if node.list().is_some() || node.config && !is_operational {
                continue;
            }

            // A leaf-list keeps its valid values, and an earlier report has priority.
            let has_substitute = if tree.has(path) {
                !reports.iter().take(position + 1).any(|earlier| earlier.has(path))
            } else {
                !node.defaults().is_empty()
            };
            if has_substitute {
                withdraw(schema, &mut tree.root, &path.0, provenance);
            }
        }
    }
    Ok(())
}
