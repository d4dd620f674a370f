//! Finds the user of a request (RFC 8040, 2.5): by a password, the cookie of the web page, or a certificate.

use super::WebClient;
use super::exchange::{HttpReply, header};
use crate::base::limits::HTTP_PATIENCE_S;
use crate::management::error::ErrorTag;
use crate::management::view::Transport;
use crate::restconf::fault::HttpFault;
use crate::runtime::admission::InSession;
use crate::runtime::audit::LoginLine;
use crate::runtime::connection::AuthenticatedClient;
use crate::runtime::login::LoginState;
use crate::runtime::{clock, random};
use crate::service::auth::account_login::LoginProof;
use crate::service::auth::accounts::Accounts;
use crate::service::auth::logins::{PasswordAttempt, RememberedLogins};
use crate::service::auth::tickets::LoginTicket;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::http::request::Parts;
use ring::hmac;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::timeout;

const COOKIE: &str = "__Host-quorate=";
const COOKIE_RULES: &str = "Path=/; Secure; HttpOnly; SameSite=Strict";

/// The users of all connections.
pub(super) struct Logins {
    accounts: Arc<Accounts>,
    remembered: RememberedLogins,
}

/// A user who has shown a password or a cookie.
struct ProvenUser {
    ticket: LoginTicket,
    proof: LoginProof,
}

impl Logins {
    pub(super) fn new(accounts: Arc<Accounts>) -> std::io::Result<Self> {
        Ok(Self { accounts, remembered: RememberedLogins::new()? })
    }
}

impl WebClient {
    /// Returns the user of a request, and the login if it was with a password.
    pub(super) async fn authenticate(
        &self,
        head: &Parts,
    ) -> Result<(AuthenticatedClient, Option<LoginTicket>), HttpFault> {
        refuse_other_sites(head)?;
        let proven = match header(head, "authorization") {
            Some(credentials) => {
                Some(self.by_password(head, Transport::Restconf, &credentials).await?)
            }
            None => self.by_cookie(head).await,
        };

        let ticket = proven.as_ref().map(|proven| proven.ticket.clone());
        Ok((self.admit(head, Transport::Restconf, proven).await?, ticket))
    }

    /// Returns the user of a call of gRPC. With a certificate, clients send an empty password or none.
    #[cfg(feature = "gnmi")]
    pub(super) async fn authenticate_call(
        &self,
        head: &Parts,
    ) -> Result<AuthenticatedClient, HttpFault> {
        let password = header(head, "password").filter(|password| !password.is_empty());
        let proven = match (header(head, "username"), password, header(head, "authorization")) {
            (Some(user), Some(password), _) => {
                Some(self.check_password(head, Transport::Gnmi, &user, &password).await?)
            }
            (_, _, Some(credentials)) => {
                Some(self.by_password(head, Transport::Gnmi, &credentials).await?)
            }
            _ if self.certified.is_some() => None,
            _ => {
                return Err(unauthorized(
                    "log in with the metadata username and password, or with a certificate",
                ));
            }
        };
        self.admit(head, Transport::Gnmi, proven).await
    }

    async fn admit(
        &self,
        head: &Parts,
        transport: Transport,
        proven: Option<ProvenUser>,
    ) -> Result<AuthenticatedClient, HttpFault> {
        let accounts = &self.logins.accounts;
        let stranger = || unauthorized("log in with a password or a certificate");
        let client = match (proven, &self.certified) {
            (Some(ProvenUser { ticket, proof }), _) => {
                accounts.admit(&ticket.user, ticket.defined_in, proof)
            }
            (None, Some(certified)) if (certified.is_trusted)() => accounts.certified(certified),
            (None, _) => return Err(stranger()),
        };
        if client.login.state(None).await == LoginState::Ended {
            return Err(stranger());
        }

        self.admitted.get_or_init(|| {
            self.place.user_authenticated(&client.identity.user);
            Mutex::new(Some(InSession::new(&self.place)))
        });
        let source_host = Some(self.source_of(head).ip().to_canonical().to_string());
        Ok(AuthenticatedClient { transport, source_host, ..client })
    }

    async fn by_password(
        &self,
        head: &Parts,
        transport: Transport,
        credentials: &str,
    ) -> Result<ProvenUser, HttpFault> {
        let encoded =
            credentials.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("basic"));
        let bytes = encoded.and_then(|(_, it)| STANDARD.decode(it.trim()).ok()).unwrap_or_default();
        // The library requests of Python sends Latin-1.
        let text = String::from_utf8(bytes)
            .unwrap_or_else(|it| it.into_bytes().into_iter().map(char::from).collect());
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
    ) -> Result<ProvenUser, HttpFault> {
        let Logins { accounts, remembered } = &*self.logins;
        let line = LoginLine { user, source: self.source_of(head), transport, method: "password" };
        let attempt = PasswordAttempt::new(accounts, user, password, line.source.ip());
        let hash = attempt.hash.clone();
        let epoch = accounts.login_epoch(user);

        let Ok(turn) = timeout(Duration::from_secs(HTTP_PATIENCE_S) / 2, attempt.turn()).await
        else {
            line.failed("too many logins have failed");
            return Err(
                unauthorized("too many logins have failed: try again later").with_status(429)
            );
        };
        let checked = remembered.check(attempt, turn, || line.succeeded()).await;
        let (defined_in, proof) = checked.map_err(|refusal| {
            line.failed(&refusal.to_string());
            unauthorized("the user or the password is wrong")
        })?;

        let id = random::bytes()
            .map(u128::from_le_bytes)
            .map_err(|error| HttpFault::new(ErrorTag::OperationFailed, error.to_string()))?;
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

    /// Returns the login in the cookie, if its signature is right. It may have ended.
    async fn ticket_in(&self, head: &Parts, key: [u8; 32]) -> Option<LoginTicket> {
        let cookies = header(head, "cookie").filter(|_| is_from_page(head))?;
        let text =
            cookies.split([';', ',']).find_map(|cookie| cookie.trim().strip_prefix(COOKIE))?;
        Box::pin(LoginTicket::read(text, &signing_key(key), &self.service)).await
    }

    async fn by_cookie(&self, head: &Parts) -> Option<ProvenUser> {
        let key = self.service.cookie_key()?;
        let ticket =
            self.ticket_in(head, key).await.filter(|ticket| ticket.lasts(&self.service, key))?;

        let service = self.service.clone();
        let watched = ticket.clone();
        let is_valid = Box::new(move || watched.lasts(&service, key));
        Some(ProvenUser {
            proof: LoginProof::Cookie { id: ticket.id, hash: ticket.hash.clone(), is_valid },
            ticket,
        })
    }

    /// Gives the web page a new cookie.
    pub(super) async fn log_in(&self, head: &Parts) -> Result<HttpReply, HttpFault> {
        self.service.renew_cookie_key().await;
        // A renewal must not carry a cookie over to a key that is set meanwhile.
        let key = self.service.cookie_key();
        let (client, ticket) = self.authenticate(head).await?;
        if client.login.state(None).await != LoginState::Valid {
            // With the status 401, the page would drop its buttons for the pending commit.
            return Err(HttpFault::new(ErrorTag::AccessDenied, "a commit has ended this login"));
        }

        let text = match ticket {
            Some(ticket) => {
                Some(ticket.signed(&signing_key(key.ok_or_else(no_key)?), clock::wall()))
            }
            None => None,
        };
        let cluster = self.service.cluster();
        // With node-local data, the page must name this member, whichever one gets its later requests.
        let member = (!cluster.layout.is_empty()).then_some(&cluster.node_name);
        let reply = HttpReply::text(
            "application/json",
            serde_json::json!({ "user": &*client.identity.user, "member": member }).to_string(),
        );
        Ok(reply
            .with_some("set-cookie", text.map(|text| format!("{COOKIE}{text}; {COOKIE_RULES}"))))
    }

    /// Ends the login of the cookie on all members. The browser loses the cookie even if that fails.
    pub(super) async fn log_out(&self, head: &Parts) -> Result<HttpReply, HttpFault> {
        refuse_other_sites(head)?;
        let reply = match Box::pin(self.sign_out(head)).await {
            Ok(()) => HttpReply::empty(204),
            Err(fault) => HttpReply::fault(&self.service.server().schema, head, &fault),
        };
        Ok(reply.with("set-cookie", format!("{COOKIE}; Max-Age=0; {COOKIE_RULES}")))
    }

    async fn sign_out(&self, head: &Parts) -> Result<(), HttpFault> {
        let key = self.service.cookie_key().ok_or_else(no_key)?;
        let Some(ticket) = self.ticket_in(head, key).await else { return Ok(()) };

        // An earlier attempt may have ended the login only on this member, so an ended one is admitted here.
        let proof = LoginProof::Cookie {
            id: !ticket.id,
            hash: ticket.hash.clone(),
            is_valid: Box::new(|| true),
        };
        let proven = ProvenUser { ticket: ticket.clone(), proof };
        let session =
            self.sessions.lease(self.admit(head, Transport::Restconf, Some(proven)).await?)?;
        let result = session.sign_out(ticket.id, ticket.since).await;

        let source = self.source_of(head);
        LoginLine { user: &ticket.user, source, transport: Transport::Restconf, method: "cookie" }
            .signed_out();
        Ok(result?)
    }

    /// Returns the text that the page shows before the login.
    pub(super) fn banner(&self) -> HttpReply {
        let banner = &self.logins.accounts.policy().banner;
        HttpReply::text("application/json", serde_json::json!({ "banner": banner }).to_string())
    }
}

/// Browsers add passwords and certificates to the requests of any site.
fn refuse_other_sites(head: &Parts) -> Result<(), HttpFault> {
    let site = header(head, "sec-fetch-site");
    if !head.method.is_safe() && matches!(site.as_deref(), Some("cross-site" | "same-site")) {
        return Err(HttpFault::new(
            ErrorTag::AccessDenied,
            "pages of other sites cannot change anything",
        ));
    }
    Ok(())
}

fn signing_key(key: [u8; 32]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, &key)
}

fn no_key() -> HttpFault {
    let message = "this member cannot check cookies now: try again, or use another member";
    HttpFault::new(ErrorTag::ResourceDenied, message).with_status(503)
}

/// Returns the value of `WWW-Authenticate`. For `Basic`, a browser would cover the form of the page with its own.
pub(super) fn challenge(head: &Parts) -> &'static str {
    if is_from_page(head) {
        "Cookie realm=\"quorate\""
    } else {
        "Basic realm=\"quorate\", charset=\"UTF-8\""
    }
}

fn is_from_page(head: &Parts) -> bool {
    header(head, "sec-fetch-site").as_deref() == Some("same-origin")
}

fn unauthorized(message: &str) -> HttpFault {
    HttpFault::new(ErrorTag::AccessDenied, message).with_status(401)
}
