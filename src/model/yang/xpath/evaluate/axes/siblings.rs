//! The axes of the nodes before and after a node.

use super::{CONTINUE, ChildFilter, Descent, NodeVisitor, VisitFlow};
use crate::yang::xpath::evaluate::nodes::{ROOT, XpathNode};
use crate::yang::xpath::evaluate::{EvaluationError, EvaluationFrame, Evaluator, VisitOutcome};
use crate::yang::xpath::syntax::ast::{Axis, LocationStep, NodeTest};
use std::cmp::Ordering;

impl<'a> Evaluator<'a> {
    /// Returns the siblings before or after a node. The nearest one comes first.
    pub(super) fn siblings(
        &mut self,
        frame: &mut EvaluationFrame,
        node: XpathNode,
        side: Ordering,
    ) -> Result<Vec<XpathNode>, EvaluationError> {
        let Some(parent) = self.arena.parent(node) else { return Ok(Vec::new()) };
        let (mut siblings, mut passed) = (Vec::new(), false);
        self.each_child(frame, parent, ChildFilter::All, &mut |this, _, child| {
            if this.arena.is_same_child(child, node) {
                passed = true;
                return Ok(VisitOutcome { keep: false, stop: side == Ordering::Less });
            }
            if passed == (side == Ordering::Less) {
                return Ok(VisitOutcome::DROP);
            }
            siblings.push(child);
            Ok(VisitOutcome::KEEP)
        })?;
        if side == Ordering::Less {
            siblings.reverse();
        }
        Ok(siblings)
    }

    /// Visits the nodes before or after a node, without its ancestors and descendants. The nearest
    /// one comes first.
    pub(super) fn following_or_preceding(
        &mut self,
        frame: &mut EvaluationFrame,
        node: XpathNode,
        step: &LocationStep,
        visit: NodeVisitor<'_, 'a>,
    ) -> VisitFlow {
        let side = if step.axis == Axis::Following { Ordering::Greater } else { Ordering::Less };
        let up: Vec<XpathNode> =
            self.arena.ancestors_or_self(node).filter(|up| *up != ROOT).collect();
        for from in up {
            for sibling in self.siblings(frame, from, side)? {
                let mut inside = vec![sibling];
                self.descend(
                    frame,
                    sibling,
                    Descent { test: &NodeTest::Node, filter: ChildFilter::All },
                    &mut |_, _, node| {
                        inside.push(node);
                        Ok(VisitOutcome::KEEP)
                    },
                )?;
                if side == Ordering::Less {
                    inside.reverse();
                }
                if !self.visit_each(frame, &inside, &step.test, visit)? {
                    return Ok(false);
                }
            }
        }
        CONTINUE
    }
}
