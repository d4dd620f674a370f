//! The tolerances of a mock's agent, which real devices and their saved replies need.

use super::Schema;
use crate::base::limits::XPATH_STEPS_MAX;
use crate::base::steps::Steps;
use crate::yang::build::rooted;
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path_text;
use crate::yang::tree::{Child, Container, DiffBase, Seed, Tree};
use crate::yang::validate::{Before, Index, TreeBefore, settle};
use crate::yang::xpath::{CompiledExpression, Defaults, Evaluator, XpathNode};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A validation reports only so many errors, so it is repeated up to this many times.
const ROUNDS_MAX: usize = 100;

/// A schema with this also keeps the spelling of times in state, and takes the requests of vendors' clients.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct MockTolerances {
    /// The violations that the configuration had at the start, as `Schema::violation` names them.
    pub violations: BTreeSet<String>,
}

impl Schema {
    /// Makes this the schema of a mock that starts with `tree`, which may be a part of a valid configuration.
    pub fn tolerate_gaps_in(&mut self, tree: &Tree) {
        let nothing = Tree::empty(tree.seed);
        let index = Index::empty(tree.seed);
        for _ in 0..ROUNDS_MAX {
            let before = TreeBefore {
                tree: &DiffBase::new(&nothing),
                validity: Before::Unknown,
                index: &index,
            };
            let Ok(Err(errors)) = settle(self, before, tree, &|_| Ok(true), &Steps::only(u64::MAX))
            else {
                return;
            };
            let gaps = Vec::from_iter(
                errors.iter().filter(|error| may_be_gap(error)).map(|error| self.violation(error)),
            );

            let known = &mut self.mock.get_or_insert_default().violations;
            if gaps.iter().all(|gap| known.contains(gap)) {
                return;
            }
            known.extend(gaps);
        }
    }

    /// Returns a text that identifies the violation of one constraint by one instance.
    fn violation(&self, error: &DataError) -> String {
        let path = error.path.as_ref().map(|path| path_text::print(self, path));
        format!("{}: {}", path.as_deref().unwrap_or("/"), error.message)
    }

    pub(in crate::yang) fn tolerates(&self, error: &DataError) -> bool {
        self.mock.as_ref().is_some_and(|mock| mock.violations.contains(&self.violation(error)))
    }
}

/// Returns whether a false `must` is on a node that nobody has set, and is false even in an entry
/// that has only its keys. Real devices accept such an entry, because they check only what was set.
pub(in crate::yang) fn is_unavoidable<'a>(
    schema: &'a Schema,
    evaluator: &mut Evaluator<'a>,
    node: XpathNode,
    must: &'a CompiledExpression,
) -> bool {
    let (place, path) = (evaluator.key_path_of(node), evaluator.path_of(node));
    let Some((last, above)) = path.0.split_last().filter(|_| evaluator.node_at(&place).is_none())
    else {
        return false;
    };

    let child = match evaluator.value(node) {
        Some(_) if schema.node(last.node).elements().is_some() => return true,
        Some(default) => Child::Leaf(default.into()),
        None => Child::Container(Container::default()),
    };
    let plain = rooted(schema, Seed::default(), above, last.node, child);
    let mut evaluator = Evaluator::new(schema, plain.as_ref(), Defaults::OfConfiguration);
    evaluator.grant(XPATH_STEPS_MAX);
    evaluator.node_at(&place).is_some_and(|node| evaluator.holds_at(must, node) == Ok(false))
}

/// Returns whether further data could end a violation.
fn may_be_gap(error: &DataError) -> bool {
    !matches!(error.kind, DataErrorKind::NotUnique { .. })
        && error.app_tag.as_deref() != Some("too-many-elements")
}
