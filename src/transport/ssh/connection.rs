//! One SSH connection: authentication (RFC 4252), channels and their requests (RFC 4254, RFC 6242).

use super::SshContext;
use super::{certificate, channel};
use crate::app_host::logins::Credential;
use crate::credentials::authorized_keys::AuthorizedKey;
use crate::limits::{LOGGED_NAME_CHARS_MAX, SSH_CHANNELS_MAX, SSH_REFUSED_KEYS_MAX};
use crate::policy::logins::LoginState;
use crate::runtime::clock;
use crate::runtime::log_output::audit::{LOST_BY_LIMIT, LoginLine};
use crate::runtime::network::admission::{ConnectionPermit, SessionGuard};
use crate::runtime::network::connection::{AuthenticatedClient, Service, ShellRequest};
use crate::runtime::tasks::{Tasks, spawn_blocking};
use crate::service::auth::account_login::LoginProof;
use crate::service::auth::accounts::DefinedIn;
use crate::service::auth::logins::PasswordAttempt;
use quorate_model::base::text::screen::ScreenSize;
use quorate_model::state::audit::AUDIT;
use quorate_model::state::view::Transport;
use quorate_protocols::limits::SHELL_LINE_BYTES_MAX;
use russh::keys::{Algorithm, Certificate, HashAlg, PublicKey};
use russh::server::{
    Auth, ChannelOpenHandle, Handle, Handler, Msg, PublicKeyOffer, Response, Session,
    VerifiedPublicKey,
};
use russh::{Channel, ChannelId, ChannelOpenFailure, Disconnect, MethodKind, MethodSet, Pty};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::{oneshot, watch};

/// The only supported subsystem (RFC 6242, 3).
const SUBSYSTEM: &str = "netconf";
/// The supported authentication methods. `hostbased` and `none` are never accepted.
pub(super) const METHODS: [MethodKind; 3] =
    [MethodKind::PublicKey, MethodKind::Password, MethodKind::KeyboardInteractive];
const UNKNOWN_KEY: &str = "this is not an authorized key of the user";
const PROMPTS: &[(Cow<'static, str>, bool)] = &[(Cow::Borrowed("Password: "), false)];

/// The state of one connection.
pub(super) struct SshConnection<S> {
    shared: Arc<SshContext<S>>,
    tasks: Tasks,
    source: SocketAddr,
    /// Wrong passwords.
    failures: usize,
    refused_keys: usize,
    link: Arc<ConnectionLink>,
    client: Option<AuthenticatedClient>,
    /// The last user and key that an application has admitted, so that it is not asked again after the signature.
    admitted_key: Option<(String, String, DefinedIn)>,
    permit: Arc<ConnectionPermit>,
    /// Notified when the user has authenticated.
    authenticated: Option<oneshot::Sender<Handle>>,
    /// False if the key of the user forbids a terminal.
    allows_terminal: bool,
    /// Open channels without a session, each with the terminal that the client has requested.
    waiting: BTreeMap<ChannelId, (Channel<Msg>, Option<ScreenSize>)>,
    /// The number of running sessions.
    running: Arc<watch::Sender<usize>>,
}

/// The state that a connection shares with the task that has started it.
#[derive(Default)]
pub(super) struct ConnectionLink {
    pub(super) handle: OnceLock<Handle>,
    /// True after the first request for authentication.
    pub(super) has_negotiated: AtomicBool,
}

/// Tells the task that owns a connection about its progress.
pub(super) struct ConnectionSignals {
    /// Notified when the user has authenticated.
    pub(super) authenticated: oneshot::Sender<Handle>,
    /// The number of running sessions.
    pub(super) running: Arc<watch::Sender<usize>>,
}

/// A running session. It is counted until this value is dropped.
struct RunningSession {
    running: Arc<watch::Sender<usize>>,
    _in_session: SessionGuard,
}

impl RunningSession {
    fn new(running: &Arc<watch::Sender<usize>>, permit: &Arc<ConnectionPermit>) -> Self {
        running.send_modify(|count| *count += 1);
        Self { running: Arc::clone(running), _in_session: SessionGuard::new(permit) }
    }
}

impl Drop for RunningSession {
    fn drop(&mut self) {
        self.running.send_modify(|count| *count -= 1);
    }
}

impl<S: Service> SshConnection<S> {
    /// Creates the state of an unauthenticated connection.
    pub(super) fn new(
        shared: Arc<SshContext<S>>,
        tasks: Tasks,
        source: SocketAddr,
        permit: Arc<ConnectionPermit>,
        ConnectionSignals { authenticated, running }: ConnectionSignals,
    ) -> Self {
        Self {
            shared,
            tasks,
            source,
            failures: 0,
            refused_keys: 0,
            link: Arc::default(),
            client: None,
            admitted_key: None,
            permit,
            authenticated: Some(authenticated),
            allows_terminal: true,
            waiting: BTreeMap::new(),
            running,
        }
    }

    /// Returns the state that this handler shares with the task of the connection.
    pub(super) fn link(&self) -> Arc<ConnectionLink> {
        Arc::clone(&self.link)
    }

    /// Ends the connection after the answer to the current request.
    async fn dismiss(&self, reason: &str) {
        if let Some(suppressed) = self.shared.failed_logins.admit(clock::now()) {
            tracing::warn!(source = %self.source, reason, suppressed, "disconnected an SSH client");
        }
        let code = Disconnect::NoMoreAuthMethodsAvailable;
        if let Some(handle) = self.link.handle.get()
            && handle.disconnect(code, reason.to_owned(), String::new()).await.is_err()
        {
            tracing::debug!(source = %self.source, "the connection was already closed");
        }
    }

    async fn reject_password(&mut self) -> Auth {
        self.failures += 1;
        self.reject().await
    }

    /// There is no delay for keys. Nobody can guess a key, and clients offer all that they have.
    async fn reject_key(&mut self, user: &str, key: &PublicKey, reason: &str) -> Auth {
        self.refused_keys += 1;
        if let Some(suppressed) = self.shared.refused_keys.admit(clock::now()) {
            let user: String = user.chars().take(LOGGED_NAME_CHARS_MAX).collect();
            let fingerprint = key.fingerprint(HashAlg::Sha256);
            let source = self.source;
            tracing::info!(
                target: AUDIT,
                user, %source, %fingerprint, reason, suppressed, transport = "ssh", result = "failed",
                "refused a key"
            );
        } else {
            LOST_BY_LIMIT.add(1);
        }
        self.reject().await
    }

    /// Returns the answer to a failed attempt. Within its limits, the client can try again.
    async fn reject(&self) -> Auth {
        if self.failures >= self.shared.attempts_max || self.refused_keys > SSH_REFUSED_KEYS_MAX {
            self.dismiss("too many authentication attempts").await;
        }
        // By default, the library no longer offers the method that failed, so a user could not
        // correct a mistyped password.
        let methods = MethodSet::from(METHODS.as_slice());
        Auth::Reject { proceed_with_methods: Some(methods), partial_success: false }
    }

    fn accept(&mut self, user: &str, method: &str, proof: LoginProof) -> Auth {
        self.accept_as(user, method, self.shared.accounts.defined_in(user), proof)
    }

    fn accept_as(
        &mut self,
        user: &str,
        method: &str,
        defined_in: DefinedIn,
        proof: LoginProof,
    ) -> Auth {
        self.line(user, method).succeeded();
        self.client = Some(self.shared.accounts.admit(user, defined_in, proof));
        Auth::Accept
    }

    fn line<'a>(&self, user: &'a str, method: &'a str) -> LoginLine<'a> {
        LoginLine { user, source: self.source, transport: Transport::Ssh, method }
    }

    /// Returns the reason why `[ssh] revoked-keys` refuses a key or a certificate.
    async fn revocation(&self, proof: &LoginProof) -> Option<&'static str> {
        let accounts = &self.shared.accounts;
        if accounts.is_revoked(proof, clock::now()).await {
            return Some("the key or its certificate is revoked");
        }
        (!accounts.knows_revoked_keys()).then_some("the file of ssh.revoked-keys cannot be used")
    }

    /// Waits until this member knows the newest users. Otherwise it returns a refusal, and ends the
    /// connection, so that the client shows the reason instead of asking for another password.
    async fn begin_attempt(&self, user: &str, method: &str) -> Option<Auth> {
        self.permit.keys_exchanged();
        let reason = self.shared.accounts.catch_up().await.err()?.to_string();

        self.line(user, method).failed(&reason);
        self.dismiss(&reason).await;
        Some(self.reject().await)
    }

    async fn check_password(&mut self, user: &str, password: &str, method: &str) -> Auth {
        if self.failures >= self.shared.attempts_max {
            return self.reject_password().await;
        }
        if let Some(refusal) = self.begin_attempt(user, method).await {
            return refusal;
        }

        let attempt = PasswordAttempt::new(&self.shared.accounts, user, password, self.source.ip());
        // Nobody waits for the authentication any more if the server has closed the connection.
        let permit = tokio::select! {
            biased;
            permit = attempt.wait_for_permit() => Some(permit),
            _ = async { self.authenticated.as_mut()?.closed().await; Some(()) } => None,
        };
        let Some(permit) = permit else { return self.reject_password().await };

        match attempt.check(permit).await {
            Ok((defined_in, proof)) => self.accept_as(user, method, defined_in, proof),
            Err(refusal) => {
                self.line(user, method).failed(&refusal.to_string());
                self.reject_password().await
            }
        }
    }

    async fn keys_of(&self, user: &str) -> Vec<AuthorizedKey> {
        let accounts = Arc::clone(&self.shared.accounts);
        let user = user.to_owned();
        spawn_blocking(move || accounts.keys_of(&user)).await.unwrap_or_default()
    }

    /// Begins the session of a channel. `shell` gets its terminal, and returns `None` for NETCONF.
    async fn begin_session(
        &mut self,
        id: ChannelId,
        session: &mut Session,
        shell: impl FnOnce(Option<ScreenSize>) -> Option<ShellRequest>,
    ) -> Result<(), russh::Error> {
        let Some((client, (channel, screen))) = self.client.clone().zip(self.waiting.remove(&id))
        else {
            return session.channel_failure(id);
        };
        if client.login.state(None).await != LoginState::Valid {
            let user = &client.identity.user;
            tracing::warn!(%user, source = %self.source, "refused a session: the user was removed, or its login has ended");
            return session.channel_failure(id);
        }
        session.channel_success(id)?;
        let (source_host, shell) =
            (Some(self.source.ip().to_canonical().to_string()), shell(screen));
        let transport = if shell.is_some() { Transport::SshShell } else { Transport::Ssh };
        let peer = AuthenticatedClient { source_host, transport, ..client };
        let running_session = RunningSession::new(&self.running, &self.permit);
        let service = self.shared.service.clone();
        let memory = self.permit.account(peer.owner());
        self.tasks.spawn(async move {
            channel::serve(service, peer, channel, memory, shell).await;
            drop(running_session);
        });
        Ok(())
    }

    /// Asks the application for logins about a key, if it decides about this user.
    async fn device_admits(&mut self, user: &str, key: &PublicKey) -> Option<DefinedIn> {
        let logins = self.shared.accounts.device_logins(user)?;
        let key = PublicKey::from(key.key_data().clone()).to_openssh().ok()?;
        let defined_in = match self.admitted_key.take() {
            Some((name, admitted, defined_in)) if name == user && admitted == key => defined_in,
            _ => DefinedIn::Application(
                logins.check(user, Credential::Key(key.clone()), self.source.ip()).await.ok()?,
            ),
        };
        self.admitted_key = Some((user.to_owned(), key, defined_in.clone()));
        Some(defined_in)
    }
}

impl<S: Service> Handler for SshConnection<S> {
    type Error = russh::Error;

    async fn authentication_banner(&mut self) -> Result<Option<String>, russh::Error> {
        self.link.has_negotiated.store(true, Ordering::Relaxed);
        // RFC 4252, 5.4 wants these ends of lines.
        let banner = self.shared.accounts.policy().banner.replace('\n', "\r\n");
        Ok(Some(banner).filter(|banner| !banner.is_empty()))
    }

    async fn auth_none(&mut self, _user: &str) -> Result<Auth, russh::Error> {
        Ok(self.reject().await)
    }

    async fn auth_password(&mut self, user: &str, password: &str) -> Result<Auth, russh::Error> {
        Ok(self.check_password(user, password, "password").await)
    }

    async fn auth_keyboard_interactive<'a>(
        &'a mut self,
        user: &str,
        _submethods: &str,
        response: Option<Response<'a>>,
    ) -> Result<Auth, russh::Error> {
        let Some(mut response) = response else {
            return Ok(Auth::Partial {
                name: Cow::Borrowed(""),
                instructions: Cow::Borrowed(""),
                prompts: Cow::Borrowed(PROMPTS),
            });
        };
        let first = response.next();
        match first.as_deref().map(str::from_utf8) {
            Some(Ok(password)) => {
                let password = password.to_owned();
                Ok(self.check_password(user, &password, "keyboard-interactive").await)
            }
            Some(Err(_)) | None => Ok(self.reject_password().await),
        }
    }

    async fn auth_publickey_offered(
        &mut self,
        user: &str,
        offer: PublicKeyOffer<'_>,
    ) -> Result<Auth, russh::Error> {
        // The library asks this before it checks any signature, also that of a certified key.
        if *offer.algorithm == (Algorithm::Rsa { hash: None }) {
            let reason = "the client signs with SHA-1 (ssh-rsa); use rsa-sha2-256 or an ECDSA key";
            return Ok(self.reject_key(user, offer.public_key, reason).await);
        }
        if let Some(refusal) = self.begin_attempt(user, "publickey").await {
            return Ok(refusal);
        }

        let keys = self.keys_of(user).await;
        // The library shows a certificate only after the client has signed. Until then,
        // tools/russh.patch marks its key.
        if offer.public_key.comment().as_bytes() == b"certificate"
            || keys.iter().any(|key| key.admits(offer.public_key))
            || self.device_admits(user, offer.public_key).await.is_some()
        {
            return Ok(Auth::Accept);
        }
        Ok(self.reject_key(user, offer.public_key, UNKNOWN_KEY).await)
    }

    async fn auth_publickey(
        &mut self,
        user: &str,
        key: VerifiedPublicKey<'_>,
    ) -> Result<Auth, russh::Error> {
        if let Some(refusal) = self.begin_attempt(user, "publickey").await {
            return Ok(refusal);
        }

        let proof = LoginProof::Key(Box::new(key.public_key.clone()));
        if let Some(reason) = self.revocation(&proof).await {
            return Ok(self.reject_key(user, key.public_key, reason).await);
        }

        let keys = self.keys_of(user).await;
        if let Some(key) = keys.iter().find(|known| known.admits(key.public_key)) {
            self.allows_terminal = key.allows_terminal;
            return Ok(self.accept(user, "publickey", proof));
        }
        if let Some(defined_in) = self.device_admits(user, key.public_key).await {
            return Ok(self.accept_as(user, "publickey", defined_in, proof));
        }
        Ok(self.reject_key(user, key.public_key, UNKNOWN_KEY).await)
    }

    async fn auth_openssh_certificate(
        &mut self,
        user: &str,
        certificate: &Certificate,
    ) -> Result<Auth, russh::Error> {
        if let Some(refusal) = self.begin_attempt(user, "certificate").await {
            return Ok(refusal);
        }

        let proof = LoginProof::SshCertificate(Box::new(certificate.clone()));
        if let Some(reason) = self.revocation(&proof).await {
            return Ok(self
                .reject_key(user, &certificate.public_key().clone().into(), reason)
                .await);
        }

        match certificate::check(certificate, user, &self.keys_of(user).await) {
            Ok(key) => {
                let id = certificate.key_id();
                tracing::info!(user, id, serial = certificate.serial(), "accepted a certificate");
                self.allows_terminal = key.allows_terminal;
                Ok(self.accept(user, "certificate", proof))
            }
            Err(reason) => {
                Ok(self.reject_key(user, &certificate.public_key().clone().into(), reason).await)
            }
        }
    }

    async fn auth_succeeded(&mut self, session: &mut Session) -> Result<(), russh::Error> {
        self.permit
            .user_authenticated(self.client.as_ref().map_or("", |client| &client.identity.user));
        if let Some(authenticated) = self.authenticated.take()
            && authenticated.send(session.handle()).is_err()
        {
            tracing::debug!(source = %self.source, "the client authenticated after the time limit");
        }
        Ok(())
    }

    async fn channel_open_session(
        &mut self,
        channel: Channel<Msg>,
        reply: ChannelOpenHandle,
        _session: &mut Session,
    ) -> Result<(), russh::Error> {
        let running = *self.running.borrow();
        if self.waiting.len().saturating_add(running) >= SSH_CHANNELS_MAX {
            reply.reject(ChannelOpenFailure::ResourceShortage).await;
            return Ok(());
        }
        self.waiting.insert(channel.id(), (channel, None));
        reply.accept().await;
        Ok(())
    }

    async fn subsystem_request(
        &mut self,
        id: ChannelId,
        name: &str,
        session: &mut Session,
    ) -> Result<(), russh::Error> {
        if name != SUBSYSTEM {
            tracing::debug!(name, source = %self.source, "subsystem refused");
            return session.channel_failure(id);
        }
        self.begin_session(id, session, |_| None).await
    }

    async fn data(
        &mut self,
        id: ChannelId,
        _data: &[u8],
        session: &mut Session,
    ) -> Result<(), russh::Error> {
        // Close the channel, because no session would ever read this data, and the connection would
        // wait for that.
        if self.waiting.remove(&id).is_some() {
            tracing::debug!(
                source = %self.source,
                "data on a channel without a session, closing the channel"
            );
            session.close(id)?;
        }
        Ok(())
    }

    async fn channel_close(
        &mut self,
        id: ChannelId,
        _session: &mut Session,
    ) -> Result<(), russh::Error> {
        self.waiting.remove(&id);
        Ok(())
    }

    async fn shell_request(
        &mut self,
        id: ChannelId,
        session: &mut Session,
    ) -> Result<(), russh::Error> {
        self.begin_session(id, session, |screen| {
            Some(ShellRequest { screen, command: None, end: None })
        })
        .await
    }

    async fn exec_request(
        &mut self,
        id: ChannelId,
        command: &[u8],
        session: &mut Session,
    ) -> Result<(), russh::Error> {
        let command =
            str::from_utf8(command).ok().filter(|text| text.len() <= SHELL_LINE_BYTES_MAX);
        let Some(command) = command.map(str::to_owned) else { return session.channel_failure(id) };
        self.begin_session(id, session, |screen| {
            Some(ShellRequest { screen, command: Some(command), end: None })
        })
        .await
    }

    async fn pty_request(
        &mut self,
        id: ChannelId,
        _term: &str,
        columns: u32,
        rows: u32,
        _width: u32,
        _height: u32,
        _modes: &[(Pty, u32)],
        session: &mut Session,
    ) -> Result<(), russh::Error> {
        let Some((_, screen)) = self.waiting.get_mut(&id).filter(|_| self.allows_terminal) else {
            return session.channel_failure(id);
        };
        *screen = Some(ScreenSize::new(rows, columns));
        session.channel_success(id)
    }

    async fn x11_request(
        &mut self,
        id: ChannelId,
        _single_connection: bool,
        _protocol: &str,
        _cookie: &str,
        _screen: u32,
        session: &mut Session,
    ) -> Result<(), russh::Error> {
        session.channel_failure(id)
    }

    async fn env_request(
        &mut self,
        id: ChannelId,
        _name: &str,
        _value: &str,
        session: &mut Session,
    ) -> Result<(), russh::Error> {
        session.channel_failure(id)
    }
}
