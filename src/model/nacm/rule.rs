//! One rule of `/nacm`, with schema nodes instead of names.

use super::configuration::Nacm;
use crate::base::limits::LOCKOUT_NAMES_MAX;
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::{ACCESS_CONTROL, ModuleId, NodeId, Schema};
use crate::yang::tree::Text;
use crate::yang::types::RulePath;
use std::collections::BTreeSet;

/// An access operation on data (RFC 8341, 3.2.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
    Read,
    Create,
    Update,
    Delete,
}

impl Access {
    pub(super) const ALL: [Self; 4] = [Self::Read, Self::Create, Self::Update, Self::Delete];
    pub(super) const WRITES: [Self; 3] = [Self::Create, Self::Update, Self::Delete];

    /// Returns the name in `access-operations`.
    pub(crate) fn name(self) -> &'static str {
        self.among::<&str>(&["read", "create", "update", "delete"])
    }

    /// Returns the value for this operation. The values are in the order of `ALL`.
    pub(super) fn among<T>(self, [read, create, update, delete]: &[T; 4]) -> &T {
        match self {
            Self::Read => read,
            Self::Create => create,
            Self::Update => update,
            Self::Delete => delete,
        }
    }
}

/// The result of the procedure in RFC 8341, 3.4.5.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Permission {
    Permitted,
    /// A rule or an extension denies the access.
    Denied,
    /// Only `read-default` or `write-default` denies it. Such a node is still shown as the ancestor
    /// of permitted nodes.
    DeniedByDefault,
}

/// A permission with the position of its rule. Of several that match, the lowest one counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ruling {
    pub(super) rank: u32,
    pub(super) permission: Permission,
}

impl Ruling {
    /// Returns the ruling for an access that no rule matches.
    pub(super) fn last(permission: Permission) -> Self {
        Self { rank: u32::MAX, permission }
    }

    pub(super) fn permits(self) -> bool {
        self.permission == Permission::Permitted
    }
}

/// A rule that can match something.
#[derive(Debug)]
pub(super) struct AccessRule {
    pub(super) ruling: Ruling,
    /// `None` stands for all modules.
    pub(super) module: Option<ModuleId>,
    /// The operations on data that it matches, in the order of `Access::ALL`.
    pub(super) accesses: [bool; 4],
    /// True if it matches the invocation of actions.
    pub(super) covers_actions: bool,
    pub(super) path: RulePath,
    /// The name of the protocol operations that it matches, or `*`.
    pub(super) operation: Option<Text>,
    /// The name of the notifications that it matches, or `*`.
    pub(super) notification: Option<Text>,
}

impl AccessRule {
    /// Reads a rule for a user. Returns `None` if it cannot match with this schema.
    pub(super) fn for_user(rule: Nacm<'_>, rank: u32, user: &str) -> Option<Self> {
        let module = match rule.leaf("module-name") {
            None | Some("*") => None,
            Some(name) => Some(rule.schema.module_by_name(name)?),
        };
        let (rpc, path) = (rule.leaf("rpc-name"), rule.leaf("path"));
        let notification = rule.leaf("notification-name");
        let may_be_for_data = rpc.or(notification).is_none();
        let permission = if permits(rule) { Permission::Permitted } else { Permission::Denied };
        Some(Self {
            ruling: Ruling { rank, permission },
            module,
            accesses: Access::ALL.map(|access| may_be_for_data && covers(rule, access.name())),
            covers_actions: may_be_for_data && covers(rule, "exec"),
            path: match path {
                Some(path) => rule.schema.rule_path(rule.child("path")?, path, user)?,
                None => RulePath::default(),
            },
            operation: (path.or(notification).is_none() && covers(rule, "exec"))
                .then(|| rpc.unwrap_or("*").into()),
            notification: (path.or(rpc).is_none() && covers(rule, "read"))
                .then(|| notification.unwrap_or("*").into()),
        })
    }

    /// Returns whether the rule matches every request, so that later rules do not matter.
    pub(super) fn matches_all(&self) -> bool {
        self.module.is_none() && self.accesses == [true; 4] && self.operation.is_some()
    }

    /// Returns the last node of the path, or `None` if the rule is for all data.
    pub(super) fn target(&self) -> Option<NodeId> {
        self.path.nodes.last().copied()
    }
}

fn permits(rule: Nacm<'_>) -> bool {
    rule.leaf("action") == Some("permit")
}

fn covers(rule: Nacm<'_>, operation: &str) -> bool {
    let operations = rule.leaf("access-operations").unwrap_or("*");
    operations == "*" || operations.split(' ').any(|name| name == operation)
}

/// Returns true if no rule permits any user to change `/nacm`, so that only recovery sessions can.
/// Returns false if the first `LOCKOUT_NAMES_MAX` rules and groups do not show that.
pub fn locks_everybody_out(nacm: Nacm<'_>) -> bool {
    nacm.is_enabled()
        && nacm.has_rule_lists()
        && lets_somebody_in(nacm, &Steps::only(LOCKOUT_NAMES_MAX)) == Ok(false)
}

fn lets_somebody_in(nacm: Nacm<'_>, steps: &Steps<'_>) -> Result<bool, Stopped> {
    let whole = format!("/{ACCESS_CONTROL}:nacm");
    // A rule decides if it permits some change of `/nacm`, or denies all of them.
    let decides = |rule: &Nacm<'_>| {
        let (path, is_covered) =
            (rule.leaf("path"), |access: &Access| covers(*rule, access.name()));
        let is_for_all = path.is_none_or(|path| path == "/" || path == whole);
        let is_for_part = is_for_all || path.is_some_and(|path| path.starts_with(&whole));
        matches!(rule.leaf("module-name"), None | Some("*" | ACCESS_CONTROL))
            && rule.leaf("rpc-name").or(rule.leaf("notification-name")).is_none()
            && if permits(*rule) {
                is_for_part && Access::WRITES.iter().any(is_covered)
            } else {
                is_for_all && Access::WRITES.iter().all(is_covered)
            }
    };
    let (with_users, mut denied) = (nacm.groups_with_users(steps)?, BTreeSet::new());
    for list in nacm.entries("rule-list") {
        let is_open = |group: &str| {
            with_users.as_ref().is_none_or(|groups| groups.contains(group))
                && !denied.contains(group)
                && !denied.contains("*")
        };
        list.values("group").try_for_each(|_| steps.take(1))?;
        let deciding = list.entries("rule").find(|rule| steps.take(1).is_err() || decides(rule));
        // This also fails if the search has used up the steps.
        steps.take(1)?;
        match deciding.map(permits) {
            Some(true) if list.values("group").any(is_open) => return Ok(true),
            Some(false) => denied.extend(list.values("group")),
            Some(true) | None => {}
        }
    }
    Ok(false)
}

/// Returns whether a rule denies something in a module that has another name in `schema`.
pub fn denies_renamed_module(nacm: Nacm<'_>, schema: &Schema) -> bool {
    let rules = nacm.entries("rule-list").flat_map(|list| list.entries("rule"));
    let names = rules.filter(|rule| !permits(*rule)).filter_map(|rule| rule.leaf("module-name"));
    let mut modules =
        names.filter_map(|name| Some(nacm.schema.module(nacm.schema.module_by_name(name)?)));
    modules.any(|old| {
        schema
            .module_by_namespace(&old.namespace)
            .is_some_and(|new| schema.module(new).name != old.name)
    })
}
