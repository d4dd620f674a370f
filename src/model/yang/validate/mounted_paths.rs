//! Keeps the targets of instance-identifiers within their mounted schema (RFC 8528, 4).
//!
//! Stored data can have a path from the top level, and its text need not show that. The other checks
//! accept such a target, so that these data stay valid. This one refuses it if it is new.

use crate::base::limits::{VALIDATION_ERRORS_MAX, VALIDATION_STEPS_MAX};
use crate::base::steps::{Steps, Stopped};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::schema::{NodeId, Schema, TypeId};
use crate::yang::tree::{KeyPath, Tree};
use crate::yang::xpath::{Defaults, EvaluationError, Evaluator, XpathNode};

/// The search for new paths that lead out of their mounted schema.
struct PathChecker<'a> {
    schema: &'a Schema,
    before: Evaluator<'a>,
    after: &'a Tree,
    errors: Vec<DataError>,
}

/// Returns an error for each required instance that only the top-level data of `after` have, unless
/// the same value already referred to them in `before`.
///
/// # Errors
/// `steps` are used up.
pub(super) fn check_mounted_paths<'a>(
    schema: &'a Schema,
    [before, after]: [&'a Tree; 2],
    steps: &'a Steps<'a>,
) -> Result<Vec<DataError>, Stopped> {
    let leafs = schema.mounts.identifier_leafs(schema);
    if leafs.is_empty() {
        return Ok(Vec::new());
    }

    let confined = |tree: &'a Tree| {
        let mut evaluator = Evaluator::new(schema, tree.root.as_ref(), Defaults::OfConfiguration);
        evaluator.confines_stored_paths = true;
        evaluator.grant(VALIDATION_STEPS_MAX);
        evaluator.stoppable(steps)
    };
    let mut checker = PathChecker { schema, before: confined(before), after, errors: Vec::new() };
    let mut evaluator = confined(after);
    let root = evaluator.root();

    let result = leafs.iter().try_for_each(|leaf| {
        let Some(type_id) = schema.type_of(*leaf) else { return Ok(()) };
        checker.instances(&mut evaluator, root, &schema.path_to(Some(*leaf)), type_id)
    });
    match result {
        Ok(()) => {}
        Err(EvaluationError::Stopped(stopped)) => return Err(stopped),
        Err(error) => checker.errors.push(error.into()),
    }

    checker.errors.truncate(VALIDATION_ERRORS_MAX);
    Ok(checker.errors)
}

impl<'a> PathChecker<'a> {
    /// Checks the values at `path` below `node`. The recursion is as deep as the schema.
    fn instances(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        node: XpathNode,
        path: &[NodeId],
        type_id: TypeId,
    ) -> Result<(), EvaluationError> {
        let Some((next, rest)) = path.split_first() else {
            return self.value(evaluator, node, type_id);
        };
        evaluator.each_instance(node, *next, &mut |evaluator, child| {
            self.instances(evaluator, child, rest, type_id)?;
            Ok(self.errors.len() < VALIDATION_ERRORS_MAX)
        })
    }

    fn value(
        &mut self,
        evaluator: &mut Evaluator<'a>,
        node: XpathNode,
        type_id: TypeId,
    ) -> Result<(), EvaluationError> {
        if evaluator.refers_to_something(node, type_id)? {
            return Ok(());
        }

        let value = evaluator.value(node).unwrap_or_default();
        let place = evaluator.key_path_of(node);
        let is_default = !self.after.has(&place);
        if is_default || self.was_outside(&place, value, type_id)? {
            return Ok(());
        }

        let message =
            format!("the instance that \"{value}\" refers to does not exist below the mount point");
        let error = DataError::new(DataErrorKind::DataMissing, message).tagged("instance-required");
        let error = error.at(evaluator.path_of(node)).without_secret(self.schema);
        if !self.schema.tolerates(&error) {
            self.errors.push(error);
        }
        Ok(())
    }

    fn was_outside(
        &mut self,
        place: &KeyPath,
        value: &str,
        type_id: TypeId,
    ) -> Result<bool, EvaluationError> {
        let Some(node) = self.before.node_at(place) else { return Ok(false) };
        Ok(self.before.value(node) == Some(value)
            && !self.before.refers_to_something(node, type_id)?)
    }
}

#[cfg(test)]
mod tests;
