//! Finds the user of a request (RFC 8040, 2.5): by a password, the cookie of the web page, or a certificate.

use super::WebClient;
use super::exchange::{HttpReply, header};
use crate::base::limits::{FAILED_LOGINS_LOGGED, HTTP_PATIENCE_S};
use crate::management::error::ErrorTag;
use crate::management::view::Transport;
use crate::restconf::fault::HttpFault;
use crate::runtime::admission::InSession;
use crate::runtime::clock;
use crate::runtime::connection::AuthenticatedClient;
use crate::runtime::rare_line::RareLine;
use crate::service::auth::accounts::Accounts;
use crate::service::auth::logins::{PasswordAttempt, RememberedLogins};
use crate::service::auth::tickets::LoginTicket;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::http::request::Parts;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::timeout;

const COOKIE: &str = "__Host-quorate=";
const COOKIE_RULES: &str = "Path=/; Secure; HttpOnly; SameSite=Strict";

/// The users of all connections.
pub(super) struct Logins {
    accounts: Arc<Accounts>,
    remembered: RememberedLogins,
    failures: RareLine,
}

impl Logins {
    pub(super) fn new(accounts: Arc<Accounts>) -> std::io::Result<Self> {
        Ok(Self {
            accounts,
            remembered: RememberedLogins::new()?,
            failures: RareLine::up_to(FAILED_LOGINS_LOGGED),
        })
    }
}

impl WebClient {
    /// Returns the user of a request, and the login if it was with a password.
    pub(super) async fn authenticate(
        &self,
        head: &Parts,
    ) -> Result<(AuthenticatedClient, Option<LoginTicket>), HttpFault> {
        // Browsers add passwords and certificates to the requests of any site.
        if !head.method.is_safe()
            && matches!(header(head, "sec-fetch-site").as_deref(), Some("cross-site" | "same-site"))
        {
            return Err(HttpFault::new(
                ErrorTag::AccessDenied,
                "pages of other sites cannot change anything",
            ));
        }
        let ticket = match header(head, "authorization") {
            Some(credentials) => Some(self.by_password(&credentials).await?),
            None => self.by_cookie(head),
        };
        Ok((self.admit(ticket.as_ref(), Transport::Restconf)?, ticket))
    }

    /// Returns the user of a call of gRPC. With a certificate, clients send an empty password or none.
    #[cfg(feature = "gnmi")]
    pub(super) async fn authenticate_call(
        &self,
        head: &Parts,
    ) -> Result<AuthenticatedClient, HttpFault> {
        let ticket = match (
            header(head, "username"),
            header(head, "password").filter(|it| !it.is_empty()),
            header(head, "authorization"),
        ) {
            (Some(user), Some(password), _) => Some(self.check_password(&user, &password).await?),
            (_, _, Some(credentials)) => Some(self.by_password(&credentials).await?),
            _ if self.certified.is_some() => None,
            _ => {
                return Err(unauthorized(
                    "log in with the metadata username and password, or with a certificate",
                ));
            }
        };
        self.admit(ticket.as_ref(), Transport::Gnmi)
    }

    fn admit(
        &self,
        ticket: Option<&LoginTicket>,
        transport: Transport,
    ) -> Result<AuthenticatedClient, HttpFault> {
        let client = match ticket {
            Some(ticket) => self.logins.accounts.client(&ticket.user, ticket.defined_in.clone()),
            None => self.certified.as_ref().map(|user| self.logins.accounts.certified(user)),
        };
        let client =
            client.ok_or_else(|| unauthorized("log in with a password or a certificate"))?;
        self.admitted.get_or_init(|| {
            self.place.user_authenticated(&client.identity.user);
            Mutex::new(Some(InSession::new(&self.place)))
        });
        let source_host = Some(self.source.ip().to_canonical().to_string());
        Ok(AuthenticatedClient { transport, source_host, ..client })
    }

    async fn by_password(&self, credentials: &str) -> Result<LoginTicket, HttpFault> {
        let encoded =
            credentials.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("basic"));
        let bytes = encoded.and_then(|(_, it)| STANDARD.decode(it.trim()).ok()).unwrap_or_default();
        // The library requests of Python sends Latin-1.
        let text = String::from_utf8(bytes)
            .unwrap_or_else(|it| it.into_bytes().into_iter().map(char::from).collect());
        let (user, password) = text
            .split_once(':')
            .ok_or_else(|| unauthorized("the scheme of Authorization must be Basic"))?;
        self.check_password(user, password).await
    }

    async fn check_password(&self, user: &str, password: &str) -> Result<LoginTicket, HttpFault> {
        let attempt = PasswordAttempt::new(&self.logins.accounts, user, self.source.ip());
        if timeout(Duration::from_secs(HTTP_PATIENCE_S) / 2, attempt.turn()).await.is_err() {
            return Err(
                unauthorized("too many logins have failed: try again later").with_status(429)
            );
        }
        let short = attempt.short.clone();
        if let Some(defined_in) = self.logins.remembered.check(attempt, password).await {
            return Ok(LoginTicket { user: user.to_owned(), defined_in, since: clock::wall() });
        }
        if let Some(suppressed) = self.logins.failures.admit(clock::now()) {
            tracing::warn!(user = short, source = %self.source, method = "password", suppressed, "authentication failed");
        }
        Err(unauthorized("the user or the password is wrong"))
    }

    fn by_cookie(&self, head: &Parts) -> Option<LoginTicket> {
        let cookies = header(head, "cookie").filter(|_| is_from_page(head))?;
        let text = cookies.split([';', ',']).find_map(|it| it.trim().strip_prefix(COOKIE))?;
        LoginTicket::verified(
            text,
            &self.service.secret("ticket"),
            &self.logins.accounts,
            clock::wall(),
        )
    }

    /// Gives the web page a new cookie.
    pub(super) async fn log_in(&self, head: &Parts) -> Result<HttpReply, HttpFault> {
        let (client, ticket) = self.authenticate(head).await?;
        let text = ticket.map(|it| {
            it.signed(&self.service.secret("ticket"), &self.logins.accounts, clock::wall())
        });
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
}

/// Returns the reply that removes the cookie.
pub(super) fn log_out() -> HttpReply {
    HttpReply::empty(204).with("set-cookie", format!("{COOKIE}; Max-Age=0; {COOKIE_RULES}"))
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
