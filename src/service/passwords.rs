//! Checks and hashes the passwords of an edit, and seals its private keys, before anything stores
//! it.

use super::auth::accounts::DefinedIn;
use super::{ClientSession, SessionService};
use crate::credentials::authorized_keys::AuthorizedKeys;
use crate::credentials::model_users::public_keys;
use crate::credentials::password::PasswordHash;
use crate::service::auth::hashing;
use quorate_model::base::limits::{CLEAR_PASSWORDS_MAX, PASSWORD_ROUNDS_MAX};
use quorate_model::datastore::apply::apply_edit;
use quorate_model::datastore::edit::{Edit, EditNode, EditOperation, EditValue};
use quorate_model::management::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::management::passwords::{WrittenPassword, is_set};
use quorate_model::management::request::{Datastore, Request};
use quorate_model::management::view::View;
use quorate_model::yang::path::Selector;
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::{Container, Tree};
use std::sync::Arc;
use std::time::Duration;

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

/// The users of ietf-system. They override the users of other models with the same names.
struct OverridingUsers {
    list: NodeId,
    /// The content of the container that has the list.
    parent: Container,
}

/// A new password, hash or public key with which nobody could log in.
struct UselessCredential {
    value: WrittenPassword,
    reason: String,
}

/// Whether a password is refused if it is too short, or if nobody could log in with it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PasswordChecks {
    On,
    Off,
}

impl ClientSession {
    /// Returns an edit with hashes in place of its passwords in clear text.
    pub(super) async fn hashed(&self, edit: Edit) -> Result<Edit, RequestError> {
        self.protect_edit(edit, PasswordChecks::On).await
    }

    /// Hashes the passwords of a file or of the first configuration. No user sets a password
    /// there, so the checks for new passwords do not apply.
    pub(super) async fn hashed_unchecked(&self, edit: Edit) -> Result<Edit, RequestError> {
        self.protect_edit(edit, PasswordChecks::Off).await
    }

    /// Replaces the passwords in clear text by their hashes, and seals the private keys.
    ///
    /// # Errors
    /// A password is too short, would have no effect, or cannot be hashed. Or a key is not valid.
    pub(super) async fn hash_passwords(&self, request: Request) -> Result<Request, RequestError> {
        self.protect(request, PasswordChecks::On).await
    }

    async fn protect_edit(&self, edit: Edit, checks: PasswordChecks) -> Result<Edit, RequestError> {
        let request = Request::EditData { target: Datastore::Running, edit };
        let mut request = self.protect(request, checks).await?;
        Ok(request.edit_mut().map(std::mem::take).unwrap_or_default())
    }

    async fn protect(
        &self,
        mut request: Request,
        checks: PasswordChecks,
    ) -> Result<Request, RequestError> {
        let may_have_clear_text = self.service.passwords.may_be_in(&mut request);
        let Some(edit) = request.edit_mut() else { return Ok(request) };

        if self.service.key_leafs.may_be_in(edit) {
            *edit = Box::pin(self.with_sealed_keys(std::mem::take(edit))).await?;
        }
        if may_have_clear_text || !self.service.login_leafs(edit).is_empty() {
            *edit = Box::pin(self.with_hashes(std::mem::take(edit), checks)).await?;
        }
        Ok(request)
    }

    async fn with_sealed_keys(&self, mut edit: Edit) -> Result<Edit, RequestError> {
        let leafs = Arc::clone(&self.service.key_leafs);
        let schema = Arc::clone(self.schema());
        let seed = self.seed();
        let seal = move || -> Result<Edit, RequestError> {
            leafs.seal(&schema, seed, &mut edit)?;
            Ok(edit)
        };

        self.work(seal).await
    }

    async fn with_hashes(&self, edit: Edit, checks: PasswordChecks) -> Result<Edit, RequestError> {
        let service = self.service.clone();
        let find = move || {
            let clear = service.passwords.passwords_in(&edit)?;
            let useless = service.useless_credentials(&edit);
            Ok((edit, clear, useless))
        };
        let (edit, clear, mut useless) = self.work(find).await.map_err(not_stored)?;
        let mut edit = self.service.computations.with_deferred_drop(edit);

        for password in &clear {
            let fits = self.schema().check_login_password(password.leaf, password.without_prefix());
            fits.map_err(|error| refusal(password, error.message))?;
            if checks == PasswordChecks::On {
                self.check_password_length(password)?;
            }
        }

        // Each password takes a turn of its own, so that other users wait for one of them at most.
        let mut hashes = Vec::new();
        for password in clear {
            if let Some(stored) = self.stored_hash_of(&password).await {
                useless.retain(|other| other.value != password);
                hashes.push(stored);
            } else {
                let hash = self.work(move || hashing::new_hash_text(password.without_prefix()));
                hashes.push(hash.await.map_err(not_stored)?);
            }
        }
        if checks == PasswordChecks::On {
            self.refuse_useless(useless).await?;
        }

        let service = self.service.clone();
        let replace = move || {
            service.passwords.put_hashes(edit.get_mut(), hashes);
            service.remove_replaced_passwords(edit.get_mut());
            edit.into_inner()
        };
        Ok(self.work(replace).await)
    }

    fn check_password_length(&self, password: &WrittenPassword) -> Result<(), RequestError> {
        let length_min = self.service.accounts.policy().password_length_min;
        let length = password.without_prefix().chars().take(length_min).count();

        // An empty password gets its error when it is hashed.
        if password.is_set && (1..length_min).contains(&length) {
            let message = format!("a password must have at least {length_min} characters");
            return Err(refusal(password, message));
        }
        Ok(())
    }

    /// Returns the hash in running, if it is one of this password. With a new salt, each push of
    /// the same configuration would be a change of the password.
    async fn stored_hash_of(&self, password: &WrittenPassword) -> Option<String> {
        let running = self.service.agent.view().running.clone();
        let stored = PasswordHash::from_running(password.stored_in(&running)?)?;

        // A user who may not read the hash must not be able to test guesses against it.
        if !self.may_read(&password.path).await {
            return None;
        }

        let text = password.without_prefix().to_owned();
        self.work(move || stored.matches(&text).then(|| stored.as_str().to_owned())).await
    }

    async fn refuse_useless(
        &self,
        mut useless: Vec<UselessCredential>,
    ) -> Result<(), RequestError> {
        // A user who may not write there is denied later, and learns nothing about the file.
        if let Some(rights) = self.current_rights().await {
            useless.retain(|credential| !rights.are_read_only_at(&credential.value.path));
        }

        match useless.into_iter().next() {
            Some(UselessCredential { value, reason }) => Err(refusal(&value, reason)),
            None => Ok(()),
        }
    }
}

impl SessionService {
    /// Warns once if an earlier version has left passwords in clear text in running.
    pub(crate) async fn warn_of_clear_passwords(self) {
        if self.server.schema.secrets.hashed.is_empty() {
            return;
        }

        let mut shutdown = self.shutdown();
        let opened =
            self.agent.seen(Duration::MAX, |view| view.is_open.then(|| view.running.clone()));
        let running = tokio::select! {
            running = opened => running.unwrap_or_default(),
            () = shutdown.requested() => return,
        };

        let leafs = Arc::clone(&self.passwords);
        let no_user = Arc::from("");
        if self.computations.work(&no_user, move || leafs.are_in(running.root.as_ref())).await {
            tracing::warn!(
                "running has passwords in clear text, from an earlier version or from before \
                 logins.users was set. They admit nobody: set new ones"
            );
        }
    }

    /// Returns the leafs with credentials for logins whose lists of users are in this edit.
    fn login_leafs(&self, edit: &Edit) -> Vec<NodeId> {
        let mut leafs = Vec::new();
        let mut add_if_edited = |path: &str| {
            if let Some(path) = parse_schema_path(&self.server.schema, path)
                && reaches_list(&edit.nodes, &path)
            {
                leafs.extend(path.last().copied());
            }
        };

        if self.accounts.policy().openconfig_users {
            for path in OPENCONFIG_PASSWORDS {
                add_if_edited(path);
            }
            add_if_edited(OPENCONFIG_KEY);
        }
        if let Some(users) = &self.accounts.policy().users {
            add_if_edited(&users.password_path());
            users.key_path().iter().for_each(|path| add_if_edited(path));
        }
        add_if_edited(SYSTEM_PASSWORD);
        leafs
    }

    /// A user of OpenConfig has two leafs for its password. An edit that sets only one of them
    /// removes the other, or else the old password could stay valid.
    fn remove_replaced_passwords(&self, edit: &mut Edit) {
        let paths = OPENCONFIG_PASSWORDS.map(|path| parse_schema_path(&self.server.schema, path));
        if self.accounts.policy().openconfig_users
            && let [Some(one), Some(other)] = &paths
            && let Some((one, parent)) = one.split_last()
            && let Some(other) = other.last()
        {
            keep_one_leaf(&mut edit.nodes, parent, [*one, *other]);
        }
    }

    /// Returns the credentials in an edit that running does not have, and that could not be used.
    fn useless_credentials(&self, edit: &Edit) -> Vec<UselessCredential> {
        let leafs = self.login_leafs(edit);
        if leafs.is_empty() {
            return Vec::new();
        }

        let view = self.agent.view();
        let system_users = self.system_users_after(&view.running, edit);

        let mut useless = Vec::new();
        for value in WrittenPassword::all_in(edit, |leaf, _| leafs.contains(&leaf)) {
            if value.is_set
                && let Some(reason) = self.why_useless(&value, system_users.as_ref())
                && !is_stored(&view, &value)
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
        system_users: Option<&OverridingUsers>,
    ) -> Option<String> {
        let schema = &self.server.schema;
        let useless_key = |reason: &String| format!("nobody could log in with this key: {reason}");
        let key_path = self.accounts.policy().users.as_ref().and_then(|users| users.key_path());
        if key_path.and_then(|path| parse_schema_path(schema, &path)?.pop()) == Some(value.leaf) {
            return public_keys(&value.text).1.first().map(useless_key);
        }
        if *schema.node(value.leaf).name == *"ssh-key" {
            return Some(useless_key(&AuthorizedKeys::parse(&value.text).refused.first()?.reason));
        }

        let user = user_of(value)?;
        if self.accounts.defined_in(user) == DefinedIn::File {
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

        if self.passwords.is_clear(value.leaf, &value.text)
            || PasswordHash::from_running(&value.text).is_some()
        {
            return None;
        }
        Some(format!(
            "nobody could log in with this value: send a password in the leaf password, or a \
             hash $5$ or $6$ with at most {PASSWORD_ROUNDS_MAX} rounds"
        ))
    }

    /// Returns the users of ietf-system after an edit, if they can override those of another model.
    fn system_users_after(&self, running: &Tree, edit: &Edit) -> Option<OverridingUsers> {
        let policy = self.accounts.policy();
        if !policy.openconfig_users && policy.users.is_none() {
            return None;
        }

        let schema = &self.server.schema;
        let path = parse_schema_path(schema, SYSTEM_USERS)?;
        let &[system, authentication, list] = path.as_slice() else { return None };

        let nodes = edit.nodes.iter().filter(|top| top.node == system).cloned().collect();
        let part = Edit { default_operation: edit.default_operation, nodes };
        let after = apply_edit(schema, running, &part).ok()?.tree;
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

fn user_of(password: &WrittenPassword) -> Option<&str> {
    password.path.0.iter().find_map(|step| match &step.selector {
        Selector::Keys(values) => values.first().map(|name| name.as_str()),
        Selector::None | Selector::Value(_) | Selector::Position(_) => None,
    })
}

/// Returns whether running has this very value. Users can be node-local, so each member counts.
fn is_stored(view: &View, password: &WrittenPassword) -> bool {
    let has_value = |tree: &Tree| password.stored_in(tree) == Some(password.text.as_str());
    if has_value(&view.running) {
        return true;
    }

    let Some(all) = &view.members else { return false };
    view.cluster.members.iter().any(|member| has_value(&all.view(&member.name)))
}

fn refusal(password: &WrittenPassword, message: String) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::InvalidValue, message)
        .at(password.path.clone())
}

fn not_stored(why: String) -> RequestError {
    let message = format!("cannot store a password: {why}");
    RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
}
