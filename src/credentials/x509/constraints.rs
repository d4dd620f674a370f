//! The name constraints of authorities (RFC 5280, 4.2.1.10).

use super::names::{ComparableName, directory_string};
use super::path::ChainLink;
use std::mem::discriminant;
use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;
use x509_parser::prelude::{GeneralName, X509Certificate};

/// Pairs of a name of one certificate and a constraint of one authority.
const COMPARISONS_MAX: usize = 65_536;

/// The type of an `otherName` that is an international e-mail address.
const UTF8_MAILBOX: &str = "1.3.6.1.5.5.7.8.9";

/// The constraints of one authority.
#[derive(Default)]
struct NameSubtrees<'a> {
    permitted: Vec<GeneralName<'a>>,
    excluded: Vec<GeneralName<'a>>,
}

/// Checks the names in the certificates below an authority. The first of them is the client.
pub(super) fn check(authority: &ChainLink<'_>, below: &[&ChainLink<'_>]) -> Result<(), String> {
    let mut extensions = authority.certificate.extensions().iter();
    let Some(extension) =
        extensions.find(|extension| extension.oid == OID_X509_EXT_NAME_CONSTRAINTS)
    else {
        return Ok(());
    };
    let owner = authority.certificate.subject();
    let subtrees = NameSubtrees::parse(extension.value).ok_or_else(|| {
        format!("the name constraints of {owner} are damaged, or have distances, which are not supported")
    })?;

    for (at, link) in
        below.iter().enumerate().filter(|(at, link)| *at == 0 || !link.is_self_issued())
    {
        let hosts = if at == 0 { common_host_names(&link.certificate) } else { Vec::new() };
        let names = names_of(&link.certificate, &hosts);
        if names.len() * (subtrees.permitted.len() + subtrees.excluded.len()) > COMPARISONS_MAX {
            return Err(format!("so many names and name constraints of {owner} are not supported"));
        }
        for name in &names {
            match subtrees.permit(name) {
                Some(true) => {}
                Some(false) => {
                    return Err(format!("{name} is outside the name constraints of {owner}"));
                }
                None => {
                    return Err(format!(
                        "the name constraints of {owner} are not supported for {name}"
                    ));
                }
            }
        }
    }
    Ok(())
}

impl<'a> NameSubtrees<'a> {
    /// Parses the extension. The parser of the library would silently drop what it cannot read.
    fn parse(der: &'a [u8]) -> Option<Self> {
        let mut subtrees = Self::default();
        for field in elements(elements(der)?.first()?.data)? {
            let list = match field.tag().0 {
                0 => &mut subtrees.permitted,
                1 => &mut subtrees.excluded,
                _ => return None,
            };
            for subtree in elements(field.data)? {
                let (distances, base) = GeneralName::from_der(subtree.data).ok()?;
                if !distances.is_empty() || matches!(base, GeneralName::Invalid(..)) {
                    return None;
                }
                list.push(base);
            }
        }
        Some(subtrees)
    }

    /// Returns `None` if a constraint concerns the name, but cannot be compared with it.
    fn permit(&self, name: &GeneralName<'_>) -> Option<bool> {
        let compare = |bases: &[GeneralName<'_>]| -> Option<Vec<bool>> {
            bases
                .iter()
                .filter(|base| concerns(base, name))
                .map(|base| is_within(name, base))
                .collect()
        };
        let permitted = compare(&self.permitted)?;
        let excluded = compare(&self.excluded)?;
        Some((permitted.is_empty() || permitted.contains(&true)) && !excluded.contains(&true))
    }
}

fn elements(mut der: &[u8]) -> Option<Vec<Any<'_>>> {
    let mut all = Vec::new();
    while !der.is_empty() {
        let (rest, element) = Any::from_der(der).ok()?;
        all.push(element);
        der = rest;
    }
    Some(all)
}

/// Returns all names to which constraints apply. `hosts` count if there is no other DNS name.
fn names_of<'a>(certificate: &'a X509Certificate<'a>, hosts: &'a [String]) -> Vec<GeneralName<'a>> {
    let mut names = match certificate.subject_alternative_name() {
        Ok(Some(alternatives)) => alternatives.value.general_names.clone(),
        _ => Vec::new(),
    };
    if !names.iter().any(|name| matches!(name, GeneralName::DNSName(_))) {
        names.extend(hosts.iter().map(|host| GeneralName::DNSName(host)));
    }

    let subject = certificate.subject();
    if subject.iter_rdn().next().is_some() {
        names.push(GeneralName::DirectoryName(subject.clone()));
    }
    names.extend(
        subject
            .iter_email()
            .map(|address| GeneralName::RFC822Name(address.as_str().unwrap_or_default())),
    );
    names
}

/// Returns the common names that look like the name of a host with its domain.
fn common_host_names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let is_label = |label: &str| {
        !label.is_empty()
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let names = certificate
        .subject()
        .iter_common_name()
        .filter_map(|name| directory_string(name.attr_value()));
    names.filter(|name| name.contains('.') && name.split('.').all(is_label)).collect()
}

fn concerns<'a>(base: &GeneralName<'a>, name: &GeneralName<'a>) -> bool {
    match (base, name) {
        (GeneralName::OtherName(constrained, _), GeneralName::OtherName(kind, _)) => {
            constrained == kind
        }
        (GeneralName::RFC822Name(_), GeneralName::OtherName(kind, _)) => {
            kind.to_id_string() == UTF8_MAILBOX
        }
        (_, GeneralName::Invalid(..)) => true,
        _ => discriminant(base) == discriminant(name),
    }
}

fn is_within(name: &GeneralName<'_>, base: &GeneralName<'_>) -> Option<bool> {
    match (name, base) {
        (GeneralName::DirectoryName(name), GeneralName::DirectoryName(base)) => {
            Some(ComparableName::from_name(name).is_within(&ComparableName::from_name(base)))
        }
        (GeneralName::DNSName(host), GeneralName::DNSName(base)) => Some(
            base.is_empty() || host_matches(host, base) || host_matches(host, &format!(".{base}")),
        ),
        (GeneralName::RFC822Name(address), GeneralName::RFC822Name(base)) => {
            let (mailbox, host) = address.rsplit_once('@')?;
            let (base_mailbox, base_host) = base.rsplit_once('@').unwrap_or(("", *base));
            Some(
                (base_mailbox.is_empty() || base_mailbox == mailbox)
                    && host_matches(host, base_host),
            )
        }
        (GeneralName::URI(uri), GeneralName::URI(base)) => {
            let (_, rest) = uri.split_once("://")?;
            let authority = rest.split(['/', '?', '#']).next()?;
            let host = authority.rsplit('@').next()?.split(':').next()?;
            (!host.is_empty()).then(|| host_matches(host, base))
        }
        (GeneralName::IPAddress(address), GeneralName::IPAddress(base)) => {
            let (network, mask) = base.split_at(base.len() / 2);
            let mut bytes = address.iter().zip(network).zip(mask);
            Some(
                address.len() == network.len()
                    && bytes.all(|((own, wanted), mask)| own & mask == wanted & mask),
            )
        }
        _ => None,
    }
}

/// A base that begins with a dot stands for all hosts in that domain, and any other for one host.
fn host_matches(host: &str, base: &str) -> bool {
    if base.starts_with('.') {
        host.to_ascii_lowercase().ends_with(&base.to_ascii_lowercase())
    } else {
        host.eq_ignore_ascii_case(base)
    }
}
