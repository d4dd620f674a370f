//! The certificates and reasons that a revocation list covers (RFC 5280, 5.2.5 and 6.3.3).

use super::names::ComparableName;
use super::path::ChainLink;
use x509_parser::extensions::{DistributionPointName, IssuingDistributionPoint, ReasonFlags};
use x509_parser::prelude::{GeneralName, ParsedExtension};

/// A set of reasons for a revocation, as the bits of `ReasonFlags`.
pub(super) type Reasons = u16;

/// The lowest bit stands for no reason.
pub(super) const ALL_REASONS: Reasons = 0x1fe;

/// The scope of a list. The default covers all certificates of its issuer.
#[derive(Debug)]
pub(super) struct ListScope {
    /// The names of its distribution point. Without any, it serves all points.
    points: Vec<PointName>,
    has_clients: bool,
    has_authorities: bool,
    reasons: Reasons,
}

#[derive(Debug, PartialEq)]
enum PointName {
    Directory(ComparableName),
    Other(String),
}

impl Default for ListScope {
    fn default() -> Self {
        Self { points: Vec::new(), has_clients: true, has_authorities: true, reasons: ALL_REASONS }
    }
}

impl ListScope {
    /// Returns the scope that the extension of a list describes. One that is damaged covers nothing.
    pub(super) fn from_extension(extension: &ParsedExtension<'_>) -> Self {
        let point = match extension {
            ParsedExtension::IssuingDistributionPoint(point) if !is_empty(point) => point,
            _ => return Self { reasons: 0, ..Self::default() },
        };
        let IssuingDistributionPoint { only_contains_attribute_certs: has_neither, .. } = *point;

        Self {
            points: names_of(point.distribution_point.as_ref()),
            has_clients: !has_neither && !point.only_contains_ca_certs,
            has_authorities: !has_neither && !point.only_contains_user_certs,
            reasons: reasons_of(point.only_some_reasons.as_ref()),
        }
    }

    /// Returns the reasons for which the list would name a certificate of its issuer.
    pub(super) fn reasons_for(&self, link: &ChainLink<'_>) -> Reasons {
        let has_kind =
            if link.certificate.is_ca() { self.has_authorities } else { self.has_clients };
        if !has_kind {
            return 0;
        }

        // Each certificate also has its issuer as a distribution point.
        let serves = |names: &[PointName]| names.iter().any(|name| self.points.contains(name));
        if self.points.is_empty() || serves(&[PointName::Directory(link.issuer.clone())]) {
            return self.reasons;
        }

        let mut reasons = 0;
        for extension in link.certificate.extensions() {
            let ParsedExtension::CRLDistributionPoints(points) = extension.parsed_extension()
            else {
                continue;
            };
            // The list for a point with `cRLIssuer` comes from another authority.
            for point in points.iter().filter(|point| point.crl_issuer.is_none()) {
                if serves(&names_of(point.distribution_point.as_ref())) {
                    reasons |= reasons_of(point.reasons.as_ref());
                }
            }
        }
        reasons & self.reasons
    }
}

/// RFC 5280 forbids an empty extension. x509-parser returns one if the name is relative to the issuer.
fn is_empty(point: &IssuingDistributionPoint<'_>) -> bool {
    point.distribution_point.is_none()
        && point.only_some_reasons.is_none()
        && !point.only_contains_user_certs
        && !point.only_contains_ca_certs
        && !point.only_contains_attribute_certs
        && !point.indirect_crl
}

fn reasons_of(flags: Option<&ReasonFlags>) -> Reasons {
    flags.map_or(ALL_REASONS, |reasons| reasons.flags & ALL_REASONS)
}

fn names_of(point: Option<&DistributionPointName<'_>>) -> Vec<PointName> {
    let comparable = |name: &GeneralName<'_>| match name {
        GeneralName::DirectoryName(name) => PointName::Directory(ComparableName::from_name(name)),
        other => PointName::Other(format!("{other:?}")),
    };
    match point {
        Some(DistributionPointName::FullName(names)) => names.iter().map(comparable).collect(),
        Some(DistributionPointName::NameRelativeToCRLIssuer(_)) | None => Vec::new(),
    }
}
