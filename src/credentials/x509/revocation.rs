//! Lists of revoked certificates (RFC 5280, 5).

use super::list_scope::{ListScope, Reasons};
use super::names::ComparableName;
use super::path::ChainLink;
use super::signatures::{SignatureError, oid_name, verify};
use super::trust::wall_time;
use crate::credentials::split_list::SplitList;
use quorate_model::base::time::WallTime;
use quorate_model::yang::tree::Key;
use std::sync::OnceLock;
use x509_parser::num_bigint::BigUint;
use x509_parser::oid_registry::{
    OID_X509_EXT_DELTA_CRL_INDICATOR, OID_X509_EXT_ISSUER_DISTRIBUTION_POINT,
};
use x509_parser::prelude::{ParsedExtension, ReasonCode, X509Certificate, X509Extension};

/// One list of one authority.
#[derive(Debug)]
pub(crate) struct RevocationList {
    der: Vec<u8>,
    pub(super) issuer: ComparableName,
    pub(super) issuer_text: String,
    pub(super) begin: WallTime,
    number: Option<BigUint>,
    /// True if it has only the changes since a full list.
    is_delta: bool,
    /// The encoded description of the certificates that it covers, unless it covers all.
    scope: Option<Vec<u8>>,
    covered: ListScope,
    /// The time by which its issuer makes the next list.
    pub(super) end: WallTime,
    /// The identifier of the key that it claims to be signed with.
    key_id: Option<Vec<u8>>,
    /// The reason for each serial number, sorted by number. A `Key` needs no allocation for it.
    entries: Vec<(Key, ReasonCode)>,
    /// A critical extension that may change its meaning.
    unknown_extension: Option<String>,
    /// The key that has proved to have signed it. A list can be too long to verify for each client.
    signer: OnceLock<Vec<u8>>,
}

impl RevocationList {
    /// Parses lists in DER.
    pub(crate) fn parse_all(lists: Vec<Vec<u8>>) -> Result<Vec<Self>, String> {
        lists.iter().map(|der| Self::parse(der)).collect()
    }

    fn parse(der: &[u8]) -> Result<Self, String> {
        let invalid = |error| format!("it is no revocation list: {error}");
        let (_, split) = SplitList::from_der(der).map_err(invalid)?;
        let list = split.frame().map_err(invalid)?;
        let scope = list.tbs_cert_list.find_extension(&OID_X509_EXT_ISSUER_DISTRIBUTION_POINT);

        let mut unknown_extension = unknown_among(list.extensions());
        let mut entries = Vec::new();
        let read = split.for_each_entry(|entry| {
            let reason = entry.reason_code().map_or(ReasonCode::Unspecified, |(_, reason)| reason);
            entries.push((Key::from(entry.serial().to_bytes_be()), reason));
            unknown_extension =
                unknown_extension.take().or_else(|| unknown_among(entry.extensions()));
        });
        read.map_err(invalid)?;
        entries.sort_by(|a, b| a.0.cmp(&b.0));

        let issuer = ComparableName::from_name(list.issuer());
        let covered = scope.map(|it| ListScope::from_extension(it.parsed_extension()));
        Ok(Self {
            der: der.to_vec(),
            issuer,
            covered: covered.unwrap_or_default(),
            issuer_text: list.issuer().to_string(),
            end: list.next_update().map_or(WallTime(u64::MAX), wall_time),
            key_id: signing_key_id(list.extensions()).map(<[u8]>::to_vec),
            begin: wall_time(list.last_update()),
            number: list.crl_number().cloned(),
            is_delta: list
                .tbs_cert_list
                .find_extension(&OID_X509_EXT_DELTA_CRL_INDICATOR)
                .is_some(),
            scope: scope.map(|extension| extension.value.to_vec()),
            entries,
            unknown_extension,
            signer: OnceLock::new(),
        })
    }

    /// Returns whether the list revokes a certificate of its issuer. One of the `verified` lists can end a hold.
    pub(super) fn revokes(&self, certificate: &X509Certificate<'_>, verified: &[&Self]) -> bool {
        let serial = certificate.serial.to_bytes_be();
        let Some(reason) = self.reason_of(&serial) else { return false };
        if *reason == ReasonCode::CertificateHold {
            return !verified.iter().any(|other| other.follows(self) && other.releases(&serial));
        }
        *reason != ReasonCode::RemoveFromCRL
    }

    /// Returns the reasons for which this list alone would name a certificate of its issuer.
    pub(super) fn reasons_for(&self, link: &ChainLink<'_>) -> Reasons {
        if self.is_delta { 0 } else { self.covered.reasons_for(link) }
    }

    /// Returns whether this list takes the place of another one, and lasts longer.
    pub(super) fn renews(&self, earlier: &Self) -> bool {
        let has_other_key =
            self.key_id.is_some() && earlier.key_id.is_some() && self.key_id != earlier.key_id;
        // A delta list needs its full list, and an older full list lacks the changes in a delta.
        let has_all_entries = match (self.is_delta, earlier.is_delta) {
            (true, false) => false,
            (false, true) => !earlier.follows(self),
            _ => true,
        };

        self.issuer == earlier.issuer
            && self.scope == earlier.scope
            && !has_other_key
            && has_all_entries
            && self.end > earlier.end
    }

    /// Returns the reason in the last entry with this serial number.
    fn reason_of(&self, serial: &[u8]) -> Option<&ReasonCode> {
        let end = self.entries.partition_point(|(number, _)| number.as_bytes() <= serial);
        let (number, reason) = self.entries.get(end.checked_sub(1)?)?;
        (number.as_bytes() == serial).then_some(reason)
    }

    fn follows(&self, earlier: &Self) -> bool {
        self.scope == earlier.scope && (self.begin, &self.number) > (earlier.begin, &earlier.number)
    }

    fn releases(&self, serial: &[u8]) -> bool {
        match self.reason_of(serial) {
            Some(reason) => *reason == ReasonCode::RemoveFromCRL,
            None => !self.is_delta,
        }
    }

    /// Returns whether only its name ties the list to an authority, after a `check` has failed.
    pub(super) fn may_be_of_namesake(&self, authority: &X509Certificate<'_>) -> bool {
        self.key_id.is_none() && !self.is_known_signer(authority)
    }

    /// Returns whether the list claims to come from this authority, and not from another key with its name.
    pub(super) fn claims(&self, authority: &X509Certificate<'_>) -> bool {
        self.issuer == ComparableName::from_name(authority.subject())
            && may_have_key(authority, self.key_id.as_deref())
    }

    /// Checks that one of these authorities has signed the list. Without any, there is nothing to check.
    pub(crate) fn check(&self, authorities: &[&X509Certificate<'_>]) -> Result<(), String> {
        let mut authorities = authorities.to_vec();
        authorities.sort_by_cached_key(|authority| !self.is_known_signer(authority));

        let mut result = Ok(());
        for authority in authorities {
            let Err(why) = self.check_signer(authority) else { return Ok(()) };
            result = result.and(Err(why));
        }
        result.map_err(|why| format!("the revocation list of {} {why}", self.issuer_text))
    }

    fn is_known_signer(&self, authority: &X509Certificate<'_>) -> bool {
        self.signer.get().is_some_and(|key| key.as_slice() == authority.public_key().raw)
    }

    fn check_signer(&self, authority: &X509Certificate<'_>) -> Result<(), String> {
        if !self.is_known_signer(authority) {
            verify(&self.der, authority.public_key()).map_err(|error| match error {
                SignatureError::Wrong => "has a wrong signature".to_owned(),
                SignatureError::Unsupported(what) => {
                    format!("is signed with {what}, which is not supported")
                }
            })?;
            self.signer.get_or_init(|| authority.public_key().raw.to_vec());
        }

        if !authority
            .key_usage()
            .is_ok_and(|usage| usage.is_none_or(|usage| usage.value.crl_sign()))
        {
            return Err("is signed by an authority whose key usage lacks cRLSign".to_owned());
        }
        match &self.unknown_extension {
            Some(name) => Err(format!("has the critical extension {name}, which is not supported")),
            None => Ok(()),
        }
    }
}

/// Returns the name of a critical extension that is not known.
fn unknown_among(extensions: &[X509Extension<'_>]) -> Option<String> {
    let unknown = extensions.iter().find(|extension| extension.critical && !is_known(extension))?;
    Some(oid_name(&unknown.oid))
}

fn is_known(extension: &X509Extension<'_>) -> bool {
    extension.oid == OID_X509_EXT_DELTA_CRL_INDICATOR
        || matches!(
            extension.parsed_extension(),
            ParsedExtension::IssuingDistributionPoint(_)
                | ParsedExtension::AuthorityKeyIdentifier(_)
        )
}

/// Returns the identifier of the key that a certificate or a list claims to be signed with.
pub(super) fn signing_key_id<'a>(extensions: &'a [X509Extension<'_>]) -> Option<&'a [u8]> {
    extensions.iter().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(id) => Some(id.key_identifier.as_ref()?.0),
        _ => None,
    })
}

/// Returns false if an authority states that its key has another identifier.
pub(super) fn may_have_key(authority: &X509Certificate<'_>, key_id: Option<&[u8]>) -> bool {
    authority.extensions().iter().all(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(own) => key_id.is_none_or(|wanted| wanted == own.0),
        _ => true,
    })
}
