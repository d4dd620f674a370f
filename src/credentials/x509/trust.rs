//! Decides whether the certificate of a client is trusted (RFC 7589, 5), and says exactly why not.

#[cfg(test)]
mod tests;

use super::list_scope::ALL_REASONS;
use super::names::{CertToName, user_of};
use super::path::{self, ChainLink, ChainPurpose};
use super::revocation::{RevocationList, may_have_key, signing_key_id};
use super::signatures::verify;
use crate::credentials::certificates::{certificates, enclosed_lists, rejected_for_clients};
use quorate_model::base::time::WallTime;
use rustls::CertificateError;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeSet;
use x509_parser::prelude::ASN1Time;

/// The issuers that are tried for one client. A few certificates can form very many paths.
const ISSUERS_TRIED_MAX: usize = 32;

/// The clients that an endpoint accepts.
#[derive(Debug, Default)]
pub(crate) struct ClientTrust {
    pub(crate) authorities: Vec<CertificateDer<'static>>,
    /// Certificates of clients that are trusted by themselves.
    pub(crate) pinned: Vec<CertificateDer<'static>>,
    /// Certificates that must not be in the chain of a client.
    pub(crate) rejected: Vec<Vec<u8>>,
    pub(crate) lists: Vec<RevocationList>,
    /// True if each certificate below the highest authority needs a current list that covers it.
    pub(crate) requires_lists: bool,
    pub(crate) map: Vec<CertToName>,
}

/// The user of a trusted client, and the time at which a certificate of its chain or a required list expires.
#[derive(Debug, Clone)]
pub(crate) struct Acceptance {
    pub(crate) user: String,
    pub(crate) until: WallTime,
}

/// The reason why a client is refused: for its alert, and for the log.
pub(super) type Distrust = (CertificateError, String);

/// Returns a time of a certificate.
pub(crate) fn wall_time(time: ASN1Time) -> WallTime {
    WallTime(u64::try_from(time.timestamp()).unwrap_or_default().saturating_mul(1000))
}

/// The time for one check.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CheckTime {
    pub(crate) at: WallTime,
    /// True if the clock is not set. The real time is later then.
    pub(crate) is_last_known: bool,
}

impl ClientTrust {
    /// Returns the certificates in a file or a leaf, and takes the lists and trust settings beside them.
    pub(crate) fn read_anchors(
        &mut self,
        bytes: &[u8],
    ) -> Result<Vec<CertificateDer<'static>>, String> {
        let anchors = certificates(bytes)?;
        self.lists.extend(RevocationList::parse_all(enclosed_lists(bytes)?)?);
        self.rejected.extend(rejected_for_clients(bytes)?);
        Ok(anchors)
    }

    /// Judges the certificates that a client has sent. Its own is the first.
    pub(crate) fn accept(
        &self,
        sent: &[CertificateDer<'_>],
        now: CheckTime,
    ) -> Result<Acceptance, Distrust> {
        self.accept_for(ChainPurpose::Client, sent, now)
    }

    /// Decides whether a chain is trusted, for either end of a connection. A server has no user.
    pub(crate) fn accept_for(
        &self,
        purpose: ChainPurpose,
        sent: &[CertificateDer<'_>],
        now: CheckTime,
    ) -> Result<Acceptance, Distrust> {
        let own: &[u8] = sent.first().map(|der| &**der).unwrap_or_default();
        let client = ChainLink::parse(own).map_err(|why| (CertificateError::BadEncoding, why))?;
        let authorities = self.parsed_authorities();
        let intermediates =
            Vec::from_iter(sent.iter().skip(1).filter_map(|der| ChainLink::parse(der).ok()));
        let mut search = IssuerSearch {
            trust: self,
            purpose,
            authorities: &authorities,
            intermediates: &intermediates,
            now,
            tried: 0,
        };

        if self.pinned.iter().chain(&self.authorities).any(|der| **der == *own) {
            return search.conclude(&search.with_higher_authorities(&[&client]));
        }
        search.above(&[], &client)
    }

    /// Returns the end and the issuer of the revocation list that expires first. One that has been renewed does not count.
    pub(crate) fn first_list_end(&self) -> Option<(WallTime, String)> {
        let is_renewed = |list: &RevocationList| self.lists.iter().any(|other| other.renews(list));
        self.lists
            .iter()
            .filter(|list| !is_renewed(list))
            .map(|list| (list.end, list.issuer_text.clone()))
            .min()
    }

    /// Returns what is wrong with the lists of the trusted authorities. Other lists can only be verified when a
    /// client sends their authority.
    pub(crate) fn list_errors(&self) -> BTreeSet<String> {
        let authorities = self.parsed_authorities();
        let error = |list: &RevocationList| {
            let all = authorities.iter().map(|authority| &authority.certificate);
            list.check(&Vec::from_iter(all.filter(|authority| list.claims(authority)))).err()
        };
        self.lists.iter().filter_map(error).collect()
    }

    /// Leaves out the certificates of single clients.
    fn parsed_authorities(&self) -> Vec<ChainLink<'_>> {
        let all = self.authorities.iter().filter_map(|der| ChainLink::parse(der).ok());
        all.filter(ChainLink::can_be_anchor).collect()
    }
}

/// The search for a valid chain from a client to a trusted authority. Each chain begins with the client.
struct IssuerSearch<'a> {
    trust: &'a ClientTrust,
    purpose: ChainPurpose,
    authorities: &'a [ChainLink<'a>],
    intermediates: &'a [ChainLink<'a>],
    now: CheckTime,
    tried: usize,
}

impl<'a> IssuerSearch<'a> {
    /// Tries each issuer of `last`, which follows `below` in a chain. `ISSUERS_TRIED_MAX` limits the recursion.
    fn above(
        &mut self,
        below: &[&'a ChainLink<'a>],
        last: &'a ChainLink<'a>,
    ) -> Result<Acceptance, Distrust> {
        let chain = [below, &[last]].concat();
        let trusted =
            self.issuers(self.authorities, &chain).into_iter().map(|issuer| (issuer, true));
        let sent =
            self.issuers(self.intermediates, &chain).into_iter().map(|issuer| (issuer, false));

        let mut failures = Vec::new();
        for (issuer, is_trusted) in trusted.chain(sent) {
            self.tried += 1;
            if self.tried > ISSUERS_TRIED_MAX {
                let reason = format!(
                    "a search through more than {ISSUERS_TRIED_MAX} issuers is not supported"
                );
                failures.push((CertificateError::UnknownIssuer, reason));
                break;
            }
            let result = if is_trusted {
                self.judge(&[chain.as_slice(), &[issuer]].concat())
            } else {
                self.above(&chain, issuer)
            };
            match result {
                Ok(acceptance) => return Ok(acceptance),
                Err(failure) => failures.push(failure),
            }
        }

        // The failure of a real chain says more than that of a wrong turn.
        let best = failures.into_iter().min_by_key(|(error, _)| {
            matches!(error, CertificateError::UnknownIssuer | CertificateError::BadSignature)
        });
        Err(best.unwrap_or_else(|| {
            let sender = if self.purpose == ChainPurpose::Server { "server" } else { "client" };
            let reason = format!(
                "the issuer {} is no trusted authority: add it to them, or let the {sender} send its \
                 intermediate certificates",
                last.certificate.issuer()
            );
            (CertificateError::UnknownIssuer, reason)
        }))
    }

    /// Returns the certificates in `pool` whose name can continue a chain, the most promising first.
    fn issuers(
        &self,
        pool: &'a [ChainLink<'a>],
        chain: &[&ChainLink<'_>],
    ) -> Vec<&'a ChainLink<'a>> {
        let Some(last) = chain.last() else { return Vec::new() };
        let key_id = signing_key_id(last.certificate.extensions());

        let mut issuers = Vec::from_iter(pool.iter().filter(|issuer| {
            issuer.subject == last.issuer && chain.iter().all(|link| link.der != issuer.der)
        }));
        issuers.sort_by_key(|issuer| {
            let is_valid = path::check_dates(&[*issuer], self.now).is_ok()
                && self.check_lists(issuer, None).is_ok();
            (!may_have_key(&issuer.certificate, key_id), !is_valid)
        });
        issuers
    }

    /// Judges a chain that ends with a trusted authority.
    fn judge(&self, chain: &[&'a ChainLink<'a>]) -> Result<Acceptance, Distrust> {
        path::check_signatures(chain)?;
        let chain = self.with_higher_authorities(chain);
        path::check_extensions(&chain, self.purpose)?;
        self.conclude(&chain)
    }

    /// Adds the authorities above the first one that is trusted. Their constraints, lists and fingerprints count too.
    fn with_higher_authorities(&self, chain: &[&'a ChainLink<'a>]) -> Vec<&'a ChainLink<'a>> {
        let mut chain = chain.to_vec();
        while let Some(last) = chain.last().copied().filter(|last| !last.is_self_issued()) {
            let signer = self
                .issuers(self.authorities, &chain)
                .into_iter()
                .find(|issuer| verify(last.der, issuer.certificate.public_key()).is_ok());
            let Some(signer) = signer else { break };
            chain.push(signer);
        }
        chain
    }

    /// Makes the checks that also hold for a client that is trusted by itself, and finds the user.
    fn conclude(&self, chain: &[&ChainLink<'_>]) -> Result<Acceptance, Distrust> {
        let mut until = path::check_dates(chain, self.now)?;
        for (at, link) in chain.iter().enumerate() {
            if self.trust.rejected.iter().any(|der| der.as_slice() == link.der) {
                let subject = link.certificate.subject();
                let reason = format!("the trust settings of {subject} exclude clientAuth");
                return Err((CertificateError::InvalidPurpose, reason));
            }

            let issuer = chain.get(at + 1).copied();
            self.check_lists(link, issuer)?;
            if let Some(issuer) = issuer.filter(|_| self.trust.requires_lists) {
                until = until.min(self.covered_until(link, issuer)?);
            }
        }

        if self.purpose == ChainPurpose::Server {
            return Ok(Acceptance { user: String::new(), until });
        }

        let refusal = |why: String| (CertificateError::ApplicationVerificationFailure, why);
        let client = chain.first().ok_or_else(|| refusal("there is no certificate".to_owned()))?;
        let encoded = Vec::from_iter(chain.iter().map(|link| link.der));
        let user = user_of(&self.trust.map, &client.certificate, &encoded).map_err(refusal)?;
        Ok(Acceptance { user, until })
    }

    /// Returns the lists that an issuer has signed, or the error of one that claims so.
    fn verified_lists(&self, issuer: &ChainLink<'_>) -> Result<Vec<&'a RevocationList>, String> {
        // An authority that has changed its key can sign a list with either one.
        let namesakes = self.authorities.iter().filter(|other| other.subject == issuer.subject);
        let mut signers = vec![&issuer.certificate];
        signers.extend(namesakes.map(|other| &other.certificate));
        let is_only_sent = signers.len() == 1;

        let mut verified = Vec::new();
        let mut doubt = None;
        for list in self.trust.lists.iter().filter(|list| list.claims(&issuer.certificate)) {
            match list.check(&signers) {
                Ok(()) => verified.push(list),
                // Other clients may send an authority with the same name and the right key.
                Err(why) if is_only_sent && list.may_be_of_namesake(&issuer.certificate) => {
                    doubt = Some(why)
                }
                Err(why) => return Err(why),
            }
        }
        match doubt {
            Some(why) if verified.is_empty() => Err(why),
            _ => Ok(verified),
        }
    }

    /// Returns the time until which current lists cover a certificate, for all reasons of a revocation.
    fn covered_until(
        &self,
        link: &ChainLink<'_>,
        issuer: &ChainLink<'_>,
    ) -> Result<WallTime, Distrust> {
        let CheckTime { at: now, is_last_known } = self.now;
        let mut lists = self.verified_lists(issuer).unwrap_or_default();
        lists.retain(|list| (list.begin <= now || is_last_known) && now <= list.end);
        lists.sort_by_key(|list| std::cmp::Reverse(list.end));

        let mut reasons = 0;
        for list in lists {
            reasons |= list.reasons_for(link);
            if reasons == ALL_REASONS {
                return Ok(list.end);
            }
        }

        let reason = format!(
            "no current revocation list of {} covers the certificate {}, and require-revocation-list is set",
            issuer.certificate.subject(),
            link.certificate.subject()
        );
        Err((CertificateError::UnknownRevocationStatus, reason))
    }

    /// Checks that the lists of an issuer are valid, and that they do not revoke its certificate.
    fn check_lists(
        &self,
        link: &ChainLink<'_>,
        issuer: Option<&ChainLink<'_>>,
    ) -> Result<(), Distrust> {
        let certificate = &link.certificate;
        let mut verified = match issuer {
            Some(issuer) => self
                .verified_lists(issuer)
                .map_err(|why| (CertificateError::UnknownRevocationStatus, why))?,
            None => Vec::new(),
        };
        verified.retain(|list| list.begin <= self.now.at || self.now.is_last_known);

        for list in self.trust.lists.iter().filter(|list| list.issuer == link.issuer) {
            if list.revokes(certificate, &verified) {
                let reason = format!(
                    "the certificate {} with the serial number {:X} is revoked",
                    certificate.subject(),
                    certificate.serial
                );
                return Err((CertificateError::Revoked, reason));
            }
        }
        Ok(())
    }
}
