//! The cookie of the web page: logging in, checking the cookie, and logging out.

use super::WebClient;
use super::exchange::header;
use super::login::{Authenticated, ProvenUser, is_from_page, refuse_other_sites};
use super::reply::HttpReply;
use crate::policy::logins::LoginState;
use crate::runtime::clock;
use crate::runtime::log_output::audit::LoginLine;
use crate::service::auth::account_login::LoginProof;
use crate::service::auth::tickets::LoginTicket;
use hyper::http::request::Parts;
use quorate_model::request::error::ErrorTag;
use quorate_model::state::view::Transport;
use quorate_protocols::restconf::error::HttpError;
use ring::hmac;

const COOKIE: &str = "__Host-quorate=";
const COOKIE_ATTRIBUTES: &str = "Path=/; Secure; HttpOnly; SameSite=Strict";

impl WebClient {
    /// Gives the web page a new cookie.
    pub(super) async fn log_in(&self, head: &Parts) -> Result<HttpReply, HttpError> {
        self.service.renew_cookie_key().await;
        // A renewal must not carry a cookie over to a key that is set meanwhile.
        let key = self.service.cookie_key();

        let Authenticated { client, ticket } = self.authenticate(head).await?;
        if client.login.state(None).await != LoginState::Valid {
            // With the status 401, the page would drop its buttons for the pending commit.
            return Err(HttpError::new(ErrorTag::AccessDenied, "a commit has ended this login"));
        }

        let cookie = match ticket {
            Some(ticket) => {
                let key = signing_key(key.ok_or_else(no_key)?);
                let signed = ticket.signed(&key, clock::wall());
                Some(format!("{COOKIE}{signed}; {COOKIE_ATTRIBUTES}"))
            }
            // The browser shows its certificate on each connection, so it needs no cookie.
            None => None,
        };

        // With node-local data, the page must name this member, whichever one gets its later
        // requests.
        let cluster = self.service.cluster();
        let member = if cluster.layout.is_empty() { None } else { Some(&cluster.node_name) };
        let body = serde_json::json!({ "user": &*client.identity.user, "member": member });
        Ok(HttpReply::text("application/json", body.to_string()).with_some("set-cookie", cookie))
    }

    /// Returns the user of the cookie, if the request has one whose login has not ended.
    pub(super) async fn by_cookie(&self, head: &Parts) -> Option<ProvenUser> {
        let key = self.service.cookie_key()?;
        let ticket = self.ticket_in(head, key).await?;
        if !ticket.lasts(&self.service, key) {
            return None;
        }

        // The session repeats this check, because it can outlast the login.
        let service = self.service.clone();
        let watched = ticket.clone();
        let is_valid = Box::new(move || watched.lasts(&service, key));

        let proof = LoginProof::Cookie { id: ticket.id, hash: ticket.hash.clone(), is_valid };
        Some(ProvenUser { ticket, proof })
    }

    /// Returns the login in the cookie, if its signature is right. It may have ended.
    async fn ticket_in(&self, head: &Parts, key: [u8; 32]) -> Option<LoginTicket> {
        if !is_from_page(head) {
            return None;
        }

        // HTTP/2 may send each cookie in a line of its own, and `header` joins lines with commas.
        let cookies = header(head, "cookie")?;
        let text =
            cookies.split([';', ',']).find_map(|cookie| cookie.trim().strip_prefix(COOKIE))?;
        Box::pin(LoginTicket::read(text, &signing_key(key), &self.service)).await
    }

    /// Ends the login of the cookie on all members. The browser loses the cookie even if that
    /// fails.
    pub(super) async fn log_out(&self, head: &Parts) -> Result<HttpReply, HttpError> {
        refuse_other_sites(head)?;

        let reply = match Box::pin(self.sign_out(head)).await {
            Ok(()) => HttpReply::empty(204),
            Err(error) => HttpReply::from_error(&self.service.server().schema, head, &error),
        };
        Ok(reply.with("set-cookie", format!("{COOKIE}; Max-Age=0; {COOKIE_ATTRIBUTES}")))
    }

    async fn sign_out(&self, head: &Parts) -> Result<(), HttpError> {
        let key = self.service.cookie_key().ok_or_else(no_key)?;
        let Some(ticket) = self.ticket_in(head, key).await else { return Ok(()) };

        // An earlier attempt may have ended the login only on this member, so an ended one is
        // admitted here. The inverted id keeps this proof apart from that of the login itself.
        let proof = LoginProof::Cookie {
            id: !ticket.id,
            hash: ticket.hash.clone(),
            is_valid: Box::new(|| true),
        };
        let proven = ProvenUser { ticket: ticket.clone(), proof };
        let transport = Transport::Restconf;
        let client = self.admit(head, transport, Some(proven)).await?;

        let session = self.sessions.lease(client)?;
        let result = session.sign_out(ticket.id, ticket.since).await;

        // Even after an error, the login has ended on this member.
        let source = self.source_of(head);
        LoginLine { user: &ticket.user, source, transport, method: "cookie" }.signed_out();
        Ok(result?)
    }
}

fn signing_key(key: [u8; 32]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, &key)
}

fn no_key() -> HttpError {
    let message = "this member cannot check cookies now: try again, or use another member";
    HttpError::new(ErrorTag::ResourceDenied, message).with_status(503)
}
