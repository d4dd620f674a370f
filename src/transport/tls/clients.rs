//! Notices that the certificate of a client that has logged in is no longer accepted.

use crate::credentials::x509::trust::{Acceptance, CheckTime, ClientTrust};
use crate::runtime::lock;
use crate::runtime::network::login::CertifiedUser;
use quorate_model::base::time::WallTime;
use rustls::pki_types::CertificateDer;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};

/// The present trust of an endpoint, and the clients that it has accepted.
pub(in crate::transport) struct CertifiedClients {
    trust: Mutex<Arc<ClientTrust>>,
    clients: Mutex<Vec<Weak<WatchedClient>>>,
}

/// A chain of certificates with its user. All connections with the same two share it.
struct WatchedClient {
    endpoint: Arc<CertifiedClients>,
    chain: Vec<CertificateDer<'static>>,
    user: String,
    is_trusted: AtomicBool,
    /// The trust that `is_trusted` follows from, and the time until which it does.
    basis: Mutex<(Arc<ClientTrust>, WallTime)>,
}

impl CertifiedClients {
    /// Creates the record of an endpoint without clients.
    pub(in crate::transport) fn new(trust: Arc<ClientTrust>) -> Arc<Self> {
        Arc::new(Self { trust: Mutex::new(trust), clients: Mutex::default() })
    }

    /// Replaces the trust. The next `review` applies it.
    pub(in crate::transport) fn set_trust(&self, trust: Arc<ClientTrust>) {
        *lock(&self.trust) = trust;
    }

    /// Watches a client that `trust` has accepted, for as long as the result is kept.
    pub(super) fn watch(
        self: &Arc<Self>,
        chain: &[CertificateDer<'static>],
        Acceptance { user, until }: Acceptance,
        trust: Arc<ClientTrust>,
        now: CheckTime,
    ) -> CertifiedUser {
        let is_same = |known: &Arc<WatchedClient>| {
            known.user == user && known.chain == chain && known.is_trusted.load(Ordering::Relaxed)
        };
        let known = lock(&self.clients).iter().filter_map(Weak::upgrade).find(is_same);
        let client = known.unwrap_or_else(|| {
            let client = Arc::new(WatchedClient {
                endpoint: Arc::clone(self),
                chain: chain.to_vec(),
                user: user.clone(),
                is_trusted: AtomicBool::new(true),
                basis: Mutex::new((trust, until)),
            });
            lock(&self.clients).push(Arc::downgrade(&client));
            client
        });

        // The trust may have changed during the handshake.
        client.review(now);
        CertifiedUser {
            user,
            is_trusted: Arc::new(move || client.is_trusted.load(Ordering::Relaxed)),
        }
    }

    /// Returns whether a client is watched, or was at the last review.
    pub(in crate::transport) fn has_any(&self) -> bool {
        !lock(&self.clients).is_empty()
    }

    /// Judges the clients again whose verdict may have changed. This can take long.
    pub(in crate::transport) fn review(&self, now: CheckTime) {
        lock(&self.clients).retain(|client| client.strong_count() > 0);
        let clients = lock(&self.clients).clone();
        for client in clients.iter().filter_map(Weak::upgrade) {
            client.review(now);
        }
    }
}

impl WatchedClient {
    fn review(&self, now: CheckTime) {
        let mut basis = lock(&self.basis);
        let trust = Arc::clone(&lock(&self.endpoint.trust));
        let (earlier_trust, until) = &*basis;
        if Arc::ptr_eq(earlier_trust, &trust) && now.at <= *until {
            return;
        }

        let verdict = match trust.accept(&self.chain, now) {
            Ok(accepted) if accepted.user == self.user => Ok(accepted.until),
            Ok(accepted) => Err(format!("it now names the user {}", accepted.user)),
            Err((_, reason)) => Err(reason),
        };
        let was_trusted = self.is_trusted.swap(verdict.is_ok(), Ordering::Relaxed);
        if was_trusted && let Err(reason) = &verdict {
            tracing::info!(
                user = self.user,
                reason,
                "the certificate of a client is no longer accepted"
            );
        }
        *basis = (trust, verdict.unwrap_or(WallTime(u64::MAX)));
    }
}
