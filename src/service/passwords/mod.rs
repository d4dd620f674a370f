//! Checks and hashes the passwords of an edit, and seals its private keys, before anything stores
//! it.

pub(super) mod change_own;
pub(crate) mod leaf_path;

use super::auth::accounts::DefinedIn;
use super::{ClientSession, SessionService};
use crate::credentials::password::PasswordHash;
use crate::policy::passwords::{PasswordRules, UselessCredential, refusal};
use crate::service::applications::secrets::remember_sent_secrets;
use crate::service::auth::hashing;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{Datastore, Request};
use quorate_model::request::passwords::WrittenPassword;
use quorate_model::state::view::View;
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::secrets::hashes::is_hash;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;
use std::time::Duration;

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

        if let Some(leaf) = self.schema().foreign_password() {
            let whole = std::mem::take(edit);
            *edit = Box::pin(self.work(move || without_clear_text(whole, leaf))).await?;
        }
        if self.service.key_leafs.may_be_in(edit) {
            *edit = Box::pin(self.with_sealed_keys(std::mem::take(edit))).await?;
        }
        if may_have_clear_text || !self.service.password_rules().login_leafs(edit).is_empty() {
            *edit = Box::pin(self.with_hashes(std::mem::take(edit), checks)).await?;
        }

        remember_sent_secrets(self, edit).await;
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
            let is_in_file = |user: &str| service.accounts.defined_in(user) == DefinedIn::File;
            let views = views_of_all_members(&service.agent.view());
            let useless = service.password_rules().useless_credentials(&edit, &views, &is_in_file);
            Ok((edit, clear, useless))
        };
        let (edit, clear, mut useless) = self.work(find).await.map_err(not_stored)?;
        let mut edit = self.service.computations.with_deferred_drop(edit);

        for password in &clear {
            let fits = self.schema().check_login_password(password.leaf, password.without_prefix());
            fits.map_err(|error| refusal(password, error.message))?;
            if checks == PasswordChecks::On {
                self.service.password_rules().check_length(password)?;
            }
        }

        // Each password takes a permit of its own, so that other users wait for one of them at most.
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
            service.password_rules().remove_replaced_passwords(edit.get_mut());
            edit.into_inner()
        };
        Ok(self.work(replace).await)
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
        let opened = self
            .agent
            .wait_for_view(Duration::MAX, |view| view.is_open.then(|| view.running.clone()));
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

    fn password_rules(&self) -> PasswordRules<'_> {
        PasswordRules {
            schema: &self.server.schema,
            policy: self.accounts.policy(),
            leafs: &self.passwords,
        }
    }
}

/// Refuses a password that only other members can hash.
fn without_clear_text(edit: Edit, leaf: NodeId) -> Result<Edit, RequestError> {
    let is_clear = |node, text: &str| node == leaf && !is_hash(text);
    if let Some(password) =
        WrittenPassword::all_in(&edit, is_clear).find(|password| password.is_set)
    {
        let why = "this member lacks the setting [logins.users] of the others. Use another member";
        return Err(not_stored(why.to_owned()).at(password.path));
    }
    Ok(edit)
}

/// Returns running as each member has it, beginning with this one.
fn views_of_all_members(view: &View) -> Vec<Tree> {
    let mut views = vec![view.running.clone()];
    if let Some(all) = &view.members {
        views.extend(view.cluster.members.iter().map(|member| all.view(&member.name)));
    }
    views
}

fn not_stored(why: String) -> RequestError {
    let message = format!("cannot store a password: {why}");
    RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
}
