//! Decides which new passwords and public keys are accepted.

#[cfg(test)]
mod tests;

use crate::credentials::authorized_keys::AuthorizedKeys;
use crate::credentials::login_policy::LoginPolicy;
use crate::credentials::model_users::{UserLeafs, public_keys};
use crate::credentials::password::PasswordHash;
use quorate_model::base::limits::{CLEAR_PASSWORDS_MAX, PASSWORD_ROUNDS_MAX};
use quorate_model::datastore::apply::apply_edit;
use quorate_model::datastore::edit::{Edit, EditNode, EditOperation, EditValue};
use quorate_model::request::edit::path_edit::key_path;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::passwords::{PasswordLeafs, WrittenPassword, is_set};
use quorate_model::yang::path::Selector;
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Container, Tree};

/// The leafs with the passwords of users who can log in.
const SYSTEM_PASSWORD: &str = "/ietf-system:system/authentication/user/password";
const OPENCONFIG_PASSWORDS: [&str; 2] = [
    "/openconfig-system:system/aaa/authentication/users/user/config/password",
    "/openconfig-system:system/aaa/authentication/users/user/config/password-hashed",
];
const OPENCONFIG_KEY: &str =
    "/openconfig-system:system/aaa/authentication/users/user/config/ssh-key";
const SYSTEM_USERS: &str = "/ietf-system:system/authentication/user";

const OVERRIDDEN_BY_FILE: &str = "this password would have no effect, because the configuration \
    file defines the same user: change password-hash there, with the output of \
    `quorate hash-password`";
const OVERRIDDEN_BY_SYSTEM: &str = "this password would have no effect, because ietf-system has \
    the same user: set it there, or commit the deletion of that user first";

/// The models and the settings that apply to new credentials.
#[derive(Clone, Copy)]
pub(crate) struct PasswordRules<'a> {
    pub(crate) schema: &'a Schema,
    pub(crate) policy: &'a LoginPolicy,
    pub(crate) leafs: &'a PasswordLeafs,
}

/// The users of ietf-system. They override the users of other models with the same names.
struct OverridingUsers {
    list: NodeId,
    /// The content of the container that has the list.
    parent: Container,
}

/// A new password, hash or public key with which nobody could log in.
pub(crate) struct UselessCredential {
    pub(crate) value: WrittenPassword,
    pub(crate) reason: String,
}

impl PasswordRules<'_> {
    /// Checks that a password in clear text is long enough.
    pub(crate) fn check_length(&self, password: &WrittenPassword) -> Result<(), RequestError> {
        let length_min = self.policy.password_length_min;
        let length = password.without_prefix().chars().take(length_min).count();

        // An empty password gets its error when it is hashed.
        if password.is_set && (1..length_min).contains(&length) {
            let message = format!("a password must have at least {length_min} characters");
            return Err(refusal(password, message));
        }
        Ok(())
    }

    /// Returns the leafs with credentials for logins whose lists of users are in this edit.
    pub(crate) fn login_leafs(&self, edit: &Edit) -> Vec<NodeId> {
        let mut leafs = Vec::new();
        let mut add_if_edited = |path: &str| {
            if let Some(path) = parse_schema_path(self.schema, path)
                && reaches_list(&edit.nodes, &path)
            {
                leafs.extend(path.last().copied());
            }
        };

        if self.policy.openconfig_users {
            for path in OPENCONFIG_PASSWORDS {
                add_if_edited(path);
            }
            add_if_edited(OPENCONFIG_KEY);
        }
        if let Some(users) = &self.policy.users {
            add_if_edited(&users.password_path());
            users.key_path().iter().for_each(|path| add_if_edited(path));
        }
        add_if_edited(SYSTEM_PASSWORD);
        leafs
    }

    /// A user of OpenConfig has two leafs for its password. An edit that sets only one of them
    /// removes the other, or else the old password could stay valid.
    pub(crate) fn remove_replaced_passwords(&self, edit: &mut Edit) {
        let paths = OPENCONFIG_PASSWORDS.map(|path| parse_schema_path(self.schema, path));
        if self.policy.openconfig_users
            && let [Some(one), Some(other)] = &paths
            && let Some((one, parent)) = one.split_last()
            && let Some(other) = other.last()
        {
            keep_one_leaf(&mut edit.nodes, parent, [*one, *other]);
        }
    }

    /// Returns the credentials in an edit that running does not have, and that could not be used.
    /// Users can be node-local, so `views` has running for each member, beginning with this one.
    pub(crate) fn useless_credentials(
        &self,
        edit: &Edit,
        views: &[Tree],
        is_in_file: &dyn Fn(&str) -> bool,
    ) -> Vec<UselessCredential> {
        let leafs = self.login_leafs(edit);
        if leafs.is_empty() {
            return Vec::new();
        }

        let system_users = views.first().and_then(|own| self.system_users_after(own, edit));

        let own_users = views.first().and_then(|own| self.own_users_after(own, edit));

        let mut useless = Vec::new();
        for value in WrittenPassword::all_in(edit, |leaf, _| leafs.contains(&leaf)) {
            let named = own_users.as_ref().and_then(|(leafs, after)| {
                leafs.owner_of(after, &key_path(self.schema, &value.path))
            });

            if value.is_set
                && let Some(user) = named.or_else(|| first_key_of(&value))
                && let Some(reason) =
                    self.why_useless(&value, user, system_users.as_ref(), is_in_file)
                && !views.iter().any(|view| value.stored_in(view) == Some(value.text.as_str()))
            {
                useless.push(UselessCredential { value, reason });
            }
            // One is left even if all those in clear text turn out to be unchanged.
            if useless.len() > CLEAR_PASSWORDS_MAX {
                break;
            }
        }
        useless
    }

    /// Returns why nobody could log in with a value, or `None` if it is usable.
    fn why_useless(
        &self,
        value: &WrittenPassword,
        user: &str,
        system_users: Option<&OverridingUsers>,
        is_in_file: &dyn Fn(&str) -> bool,
    ) -> Option<String> {
        let schema = self.schema;
        let useless_key = |reason: &String| format!("nobody could log in with this key: {reason}");
        let key_path = self.policy.users.as_ref().and_then(|users| users.key_path());
        if key_path.and_then(|path| parse_schema_path(schema, &path)?.pop()) == Some(value.leaf) {
            return public_keys(&value.text).1.first().map(useless_key);
        }
        if *schema.node(value.leaf).name == *"ssh-key" {
            return Some(useless_key(&AuthorizedKeys::parse(&value.text).refused.first()?.reason));
        }

        if is_in_file(user) {
            return Some(OVERRIDDEN_BY_FILE.to_owned());
        }
        // Its type and the rules for new values check the rest.
        if *schema.module_of(value.leaf).name == *"ietf-system" {
            return None;
        }

        if let Some(OverridingUsers { list, parent }) = system_users
            && let Some(users) = parent.list(*list)
            && users.get(&schema.list_key(*list, &[user.into()])).is_some()
        {
            return Some(OVERRIDDEN_BY_SYSTEM.to_owned());
        }

        if self.leafs.is_clear(value.leaf, &value.text)
            || PasswordHash::from_running(&value.text).is_some()
        {
            return None;
        }
        Some(format!(
            "nobody could log in with this value: send a password in the leaf password, or a \
             hash $5$ or $6$ with at most {PASSWORD_ROUNDS_MAX} rounds"
        ))
    }

    /// Returns the leafs of `logins.users` and their data after an edit, if the name of a user is not
    /// the first key of its entry.
    fn own_users_after(&self, running: &Tree, edit: &Edit) -> Option<(UserLeafs, Tree)> {
        let leafs = self.policy.users.as_ref()?.find_served(self.schema).ok()?;
        if self.schema.keys(*leafs.list.last()?).starts_with(&leafs.name) {
            return None;
        }

        let after = self.with_edited_top(running, edit, *leafs.list.first()?)?;
        Some((leafs, after))
    }

    /// Applies the part of an edit that concerns one top-level node.
    fn with_edited_top(&self, running: &Tree, edit: &Edit, top: NodeId) -> Option<Tree> {
        let nodes = edit.nodes.iter().filter(|node| node.node == top).cloned().collect();
        let part = Edit { default_operation: edit.default_operation, nodes };
        Some(apply_edit(self.schema, running, &part).ok()?.tree)
    }

    /// Returns the users of ietf-system after an edit, if they can override those of another model.
    fn system_users_after(&self, running: &Tree, edit: &Edit) -> Option<OverridingUsers> {
        let policy = self.policy;
        if !policy.openconfig_users && policy.users.is_none() {
            return None;
        }

        let schema = self.schema;
        let path = parse_schema_path(schema, SYSTEM_USERS)?;
        let &[system, authentication, list] = path.as_slice() else { return None };

        let after = self.with_edited_top(running, edit, system)?;
        let parent = after.root.container(system)?.container(authentication)?.to_owned();
        Some(OverridingUsers { list, parent })
    }
}

/// Returns whether an edit has an entry of the first list on this path.
fn reaches_list(edits: &[EditNode], path: &[NodeId]) -> bool {
    let Some((first, rest)) = path.split_first() else { return false };
    let mut named = edits.iter().filter(|edit| edit.node == *first);
    named.any(|edit| edit.key().is_some() || reaches_list(edit.children(), rest))
}

/// Where the container at `path` gets one of two leafs, adds the removal of the other.
fn keep_one_leaf(edits: &mut [EditNode], path: &[NodeId], leafs: [NodeId; 2]) {
    let Some((first, rest)) = path.split_first() else { return };
    for edit in edits.iter_mut().filter(|edit| edit.node == *first) {
        // No other operation keeps old content.
        if !matches!(edit.operation, EditOperation::Merge | EditOperation::None) {
            continue;
        }
        let children = match &mut edit.value {
            EditValue::Container(children) => children,
            EditValue::Entry(entry) => entry.children_mut(),
            _ => continue,
        };
        keep_one_leaf(children, rest, leafs);

        let sets_one = children.iter().any(|child| leafs.contains(&child.node) && is_set(child));
        let unnamed =
            leafs.into_iter().find(|leaf| children.iter().all(|child| child.node != *leaf));
        if sets_one && let Some(node) = unnamed {
            let removal =
                EditNode { node, operation: EditOperation::Remove, value: EditValue::Absent };
            *children = children.iter().cloned().chain([removal]).collect();
        }
    }
}

fn first_key_of(password: &WrittenPassword) -> Option<&str> {
    password.path.0.iter().find_map(|step| match &step.selector {
        Selector::Keys(values) => values.first().map(|name| name.as_str()),
        Selector::None | Selector::Value(_) | Selector::Position(_) => None,
    })
}

/// Returns the error for a value that is not accepted.
pub(crate) fn refusal(password: &WrittenPassword, message: String) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::InvalidValue, message)
        .at(password.path.clone())
}
