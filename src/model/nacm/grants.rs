//! Rules that grant an operation by its name.

use super::configuration::{Nacm, STEPS_PER_NAME};
use super::rule::AccessRule;
use crate::base::identity::Identity;
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::NodeId;

/// Returns whether the first rule of the user that names this operation or its module permits it. Defaults
/// and rules for all modules grant nothing, but they can still deny: see `Rights::may_execute`.
///
/// # Errors
/// `steps` are used up.
pub fn is_granted_by_name(
    nacm: Nacm<'_>,
    identity: &Identity,
    rpc: NodeId,
    steps: &Steps<'_>,
) -> Result<bool, Stopped> {
    if !nacm.is_enabled() {
        return Ok(false);
    }

    let node = nacm.schema.node(rpc);
    let lists = nacm.rule_lists_of(identity, steps)?;
    for rule in lists.iter().flat_map(|list| list.entries("rule")) {
        steps.take(STEPS_PER_NAME)?;
        // Such a rule is for data, and costly to read.
        if rule.leaf("path").is_some() {
            continue;
        }

        let Some(rule) = AccessRule::for_user(rule, 0, &identity.user) else { continue };
        let names_module = rule.module == Some(node.module);
        let is_named = match rule.operation.as_deref() {
            Some("*") => names_module,
            Some(name) => *name == *node.name && (names_module || rule.module.is_none()),
            None => false,
        };
        if is_named {
            return Ok(rule.ruling.permits());
        }
    }
    Ok(false)
}
