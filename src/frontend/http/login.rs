//! Finds the user of a request (RFC 8040, 2.5): by a password, the cookie of the web page, or a
//! certificate.

use super::exchange::header;
use super::reply::HttpReply;
use super::{READ_TIMEOUT, WebClient};
use crate::policy::logins::LoginState;
use crate::runtime::log_output::audit::LoginLine;
use crate::runtime::network::admission::SessionGuard;
use crate::runtime::network::connection::AuthenticatedClient;
use crate::runtime::{clock, lock, random};
use crate::service::auth::account_login::LoginProof;
use crate::service::auth::accounts::Accounts;
use crate::service::auth::logins::{PasswordAttempt, RememberedLogins};
use crate::service::auth::tickets::LoginTicket;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::http::request::Parts;
use quorate_model::request::error::{ErrorTag, RequestError};
use quorate_model::state::view::Transport;
use quorate_protocols::restconf::error::HttpError;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use tokio::time::timeout;

/// The users of all connections.
pub(super) struct Logins {
    accounts: Arc<Accounts>,
    remembered: RememberedLogins,
}

/// A user who has shown a password or a cookie.
pub(super) struct ProvenUser {
    pub(super) ticket: LoginTicket,
    pub(super) proof: LoginProof,
}

/// The user of a request.
pub(super) struct Authenticated {
    pub(super) client: AuthenticatedClient,
    /// The login, unless the user has shown only a certificate.
    pub(super) ticket: Option<LoginTicket>,
}

impl Logins {
    pub(super) fn new(accounts: Arc<Accounts>) -> std::io::Result<Self> {
        Ok(Self { accounts, remembered: RememberedLogins::new()? })
    }
}

impl WebClient {
    /// Returns the user of a request. A password comes before a cookie, and both before a
    /// certificate.
    pub(super) async fn authenticate(&self, head: &Parts) -> Result<Authenticated, HttpError> {
        refuse_other_sites(head)?;
        self.catch_up().await?;

        let transport = Transport::Restconf;
        let proven = match header(head, "authorization") {
            Some(credentials) => Some(self.by_password(head, transport, &credentials).await?),
            None => self.by_cookie(head).await,
        };

        let ticket = proven.as_ref().map(|proven| proven.ticket.clone());
        let client = self.admit(head, transport, proven).await?;
        Ok(Authenticated { client, ticket })
    }

    /// Returns the user of a call of gRPC. With a certificate, clients send an empty password or
    /// none.
    #[cfg(feature = "gnmi")]
    pub(super) async fn authenticate_call(
        &self,
        head: &Parts,
    ) -> Result<AuthenticatedClient, HttpError> {
        self.catch_up().await?;

        let proven = if let Some(user) = header(head, "username")
            && let Some(password) = header(head, "password")
            && !password.is_empty()
        {
            Some(self.check_password(head, Transport::Gnmi, &user, &password).await?)
        } else if let Some(credentials) = header(head, "authorization") {
            Some(self.by_password(head, Transport::Gnmi, &credentials).await?)
        } else if self.certified.is_some() {
            None
        } else {
            let message = "log in with the metadata username and password, or with a certificate";
            return Err(unauthorized(message));
        };

        self.admit(head, Transport::Gnmi, proven).await
    }

    /// Waits until this member knows the newest users.
    async fn catch_up(&self) -> Result<(), RequestError> {
        Ok(self.keep_open_during(pin!(self.logins.accounts.catch_up())).await?)
    }

    /// Waits for a step of a login that has its own deadline. Meanwhile, the connection is not idle.
    async fn keep_open_during<F: Future>(&self, mut step: Pin<&mut F>) -> F::Output {
        loop {
            match timeout(READ_TIMEOUT / 4, &mut step).await {
                Ok(result) => return result,
                Err(_elapsed) => *lock(&self.last_request_at) = Some(clock::now()),
            }
        }
    }

    /// Admits the proven user, or else the user of the connection's certificate.
    pub(super) async fn admit(
        &self,
        head: &Parts,
        transport: Transport,
        proven: Option<ProvenUser>,
    ) -> Result<AuthenticatedClient, HttpError> {
        let accounts = &self.logins.accounts;
        let no_login = || unauthorized("log in with a password or a certificate");
        let client = match (proven, &self.certified) {
            (Some(ProvenUser { ticket, proof }), _) => {
                accounts.admit(&ticket.user, ticket.defined_in, proof)
            }
            (None, Some(certified)) if (certified.is_trusted)() => accounts.certified(certified),
            (None, _) => return Err(no_login()),
        };
        if client.login.state(None).await == LoginState::Ended {
            return Err(no_login());
        }

        self.admitted.get_or_init(|| {
            self.permit.user_authenticated(&client.identity.user);
            Mutex::new(Some(SessionGuard::new(&self.permit)))
        });

        let source_host = Some(self.source_of(head).ip().to_canonical().to_string());
        Ok(AuthenticatedClient { transport, source_host, ..client })
    }

    async fn by_password(
        &self,
        head: &Parts,
        transport: Transport,
        credentials: &str,
    ) -> Result<ProvenUser, HttpError> {
        let text = decode_basic(credentials).unwrap_or_default();
        let Some((user, password)) = text.split_once(':') else {
            let reason = "the scheme of Authorization must be Basic";
            let source = self.source_of(head);
            LoginLine { user: "", source, transport, method: "other" }.failed(reason);
            return Err(unauthorized(reason));
        };

        self.check_password(head, transport, user, password).await
    }

    async fn check_password(
        &self,
        head: &Parts,
        transport: Transport,
        user: &str,
        password: &str,
    ) -> Result<ProvenUser, HttpError> {
        let Logins { accounts, remembered } = &*self.logins;
        let line = LoginLine { user, source: self.source_of(head), transport, method: "password" };
        let attempt = PasswordAttempt::new(accounts, user, password, line.source.ip());
        let hash = attempt.hash.clone();
        let epoch = accounts.login_epoch(user);

        // Wrong passwords delay further attempts, and so do checks that are still open.
        let wait_max = READ_TIMEOUT / 2 + attempt.application_deadline();
        let turn = self.keep_open_during(pin!(timeout(wait_max, attempt.wait_for_permit()))).await;
        let Ok(turn) = turn else {
            line.failed("too many logins have failed");
            let message = "too many logins have failed: try again later";
            return Err(unauthorized(message).with_status(429));
        };

        let check = pin!(remembered.check(attempt, turn, || line.succeeded()));
        let (defined_in, proof) = match self.keep_open_during(check).await {
            Ok(login) => login,
            Err(refusal) => {
                // Only the log has the reason, so that the reply does not reveal which users exist.
                line.failed(&refusal.to_string());
                return Err(unauthorized("the user or the password is wrong"));
            }
        };

        let id = random::bytes()
            .map(u128::from_le_bytes)
            .map_err(|error| HttpError::new(ErrorTag::OperationFailed, error.to_string()))?;
        let ticket = LoginTicket {
            user: user.to_owned(),
            defined_in,
            since: self.service.login_time(user),
            id,
            epoch,
            hash,
        };
        Ok(ProvenUser { ticket, proof })
    }

    /// Returns the text that the page shows before the login.
    pub(super) fn banner(&self) -> HttpReply {
        let banner = &self.logins.accounts.policy().banner;
        HttpReply::text("application/json", serde_json::json!({ "banner": banner }).to_string())
    }
}

/// Returns the text `user:password` in credentials of the scheme `Basic` (RFC 7617, 2).
fn decode_basic(credentials: &str) -> Option<String> {
    let (scheme, encoded) = credentials.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }

    let bytes = STANDARD.decode(encoded.trim()).ok()?;
    match String::from_utf8(bytes) {
        Ok(text) => Some(text),
        // Python's library `requests` sends Latin-1.
        Err(error) => Some(error.into_bytes().into_iter().map(char::from).collect()),
    }
}

/// Refuses changes from pages of other sites, because browsers add passwords and certificates to
/// their requests too.
pub(super) fn refuse_other_sites(head: &Parts) -> Result<(), HttpError> {
    let site = header(head, "sec-fetch-site");
    if !head.method.is_safe() && matches!(site.as_deref(), Some("cross-site" | "same-site")) {
        let message = "pages of other sites cannot change anything";
        return Err(HttpError::new(ErrorTag::AccessDenied, message));
    }
    Ok(())
}

/// Returns the value of `WWW-Authenticate`. For `Basic`, a browser would cover the form of the page
/// with its own.
pub(super) fn challenge(head: &Parts) -> &'static str {
    if is_from_page(head) {
        "Cookie realm=\"quorate\""
    } else {
        "Basic realm=\"quorate\", charset=\"UTF-8\""
    }
}

/// Returns whether a browser says that our own page has made the request.
pub(super) fn is_from_page(head: &Parts) -> bool {
    header(head, "sec-fetch-site").as_deref() == Some("same-origin")
}

fn unauthorized(message: &str) -> HttpError {
    HttpError::new(ErrorTag::AccessDenied, message).with_status(401)
}
