use super::{CheckTime, ClientTrust, ISSUERS_TRIED_MAX};
use crate::credentials::testing::{TestCertificate, assert_outcome};
use crate::credentials::x509::names::{CertToName, MapType, fingerprint};
use crate::credentials::x509::revocation::RevocationList;
use quorate_model::base::time::WallTime;
use rcgen::{
    BasicConstraints, CertificateParams, CrlDistributionPoint, CrlIssuingDistributionPoint,
    CrlScope, CustomExtension, DistinguishedName, DnType, ExtendedKeyUsagePurpose, GeneralSubtree,
    IsCa, KeyUsagePurpose, NameConstraints, RevocationReason, RevokedCertParams, SanType,
    date_time_ymd,
};

type Change = fn(&mut CertificateParams);

/// The user, or a part of the reason for the refusal.
type Verdict<'a> = Result<&'a str, &'a str>;

/// The first moment of 2030.
const NOW: CheckTime = CheckTime { at: WallTime(1_893_456_000_000), is_last_known: false };

#[track_caller]
fn check(trust: &ClientTrust, sent: &[&TestCertificate], expected: Verdict<'_>) {
    let sent = Vec::from_iter(sent.iter().map(|certificate| certificate.der.clone()));
    let result = trust.accept(&sent, NOW).map(|acceptance| acceptance.user);
    assert_outcome(result.map_err(|(_, reason)| reason), expected.map(str::to_owned));
}

/// Returns an authority, and its client with this change.
fn root_and_ann(change: impl FnOnce(&mut CertificateParams)) -> [TestCertificate; 2] {
    let root = TestCertificate::authority("root", None, |_| {});
    let ann = TestCertificate::new("ann", Some(&root), change);
    [root, ann]
}

fn trusting(root: &TestCertificate, lists: &[Vec<u8>]) -> ClientTrust {
    let lists = RevocationList::parse_all(lists.to_vec()).unwrap();
    ClientTrust { authorities: vec![root.der.clone()], lists, ..ClientTrust::default() }
}

fn dns_name(name: &str) -> SanType {
    SanType::DnsName(name.try_into().unwrap())
}

/// Returns an extension whose value is NULL.
fn extension(oid: &[u64], is_critical: bool) -> Vec<CustomExtension> {
    let mut extension = CustomExtension::from_oid_content(oid, vec![5, 0]);
    extension.set_criticality(is_critical);
    vec![extension]
}

#[test]
fn a_client_needs_a_trusted_issuer_or_a_pinned_certificate() {
    let [root, ann] = root_and_ann(|_| {});
    let [_, namesake] = root_and_ann(|_| {});
    let pinning = ClientTrust { pinned: vec![ann.der.clone()], ..ClientTrust::default() };
    let rejecting = ClientTrust { rejected: vec![root.der.to_vec()], ..trusting(&root, &[]) };

    check(&trusting(&root, &[]), &[&ann], Ok("ann"));
    check(&trusting(&root, &[]), &[&namesake], Err("another key has signed"));
    check(&ClientTrust::default(), &[&ann, &root], Err("no trusted authority"));
    check(&pinning, &[&ann], Ok("ann"));
    check(&pinning, &[&namesake], Err("no trusted authority"));
    check(&rejecting, &[&ann], Err("exclude clientAuth"));
}

/// RFC 5280, 4.1.2.5 and 4.2.
#[test]
fn the_dates_and_extensions_of_a_client_must_permit_the_login() {
    let rows: [(Change, Verdict<'_>); _] = [
        (|it| it.not_before = date_time_ymd(2030, 1, 1), Ok("ann")),
        (|it| it.not_before = date_time_ymd(2030, 1, 2), Err("is not valid before")),
        (|it| it.not_after = date_time_ymd(2030, 1, 1), Ok("ann")),
        (|it| it.not_after = date_time_ymd(2029, 12, 31), Err("has expired")),
        (|it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth], Ok("ann")),
        (
            |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth],
            Err("clientAuth"),
        ),
        (|it| it.custom_extensions = extension(&[1, 2, 3], false), Ok("ann")),
        (|it| it.custom_extensions = extension(&[1, 2, 3], true), Err("critical extension")),
        (|it| it.custom_extensions = extension(&[2, 5, 29, 15], false), Err("damaged")),
    ];
    for (change, expected) in rows {
        let [root, ann] = root_and_ann(change);
        check(&trusting(&root, &[]), &[&ann], expected);
    }
}

/// RFC 5280, 6.1.4.
#[test]
fn each_intermediate_must_be_allowed_to_certify_those_below_it() {
    let root = TestCertificate::authority("root", None, |_| {});
    let rows: [(Change, Verdict<'_>); _] = [
        (|it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(1)), Ok("ann")),
        (|it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)), Err("path length")),
        (|it| it.is_ca = IsCa::NoCa, Err("CA:TRUE")),
        (|it| it.key_usages = vec![KeyUsagePurpose::CrlSign], Err("keyCertSign")),
    ];
    for (change, expected) in rows {
        let upper = TestCertificate::authority("upper", Some(&root), change);
        let lower = TestCertificate::authority("lower", Some(&upper), |_| {});
        let ann = TestCertificate::new("ann", Some(&lower), |_| {});
        check(&trusting(&root, &[]), &[&ann, &upper, &lower], expected);
    }
}

#[test]
fn the_search_for_issuers_has_a_limit() {
    for (issuers, expected) in
        [(ISSUERS_TRIED_MAX, Ok("ann")), (ISSUERS_TRIED_MAX + 1, Err("a search through more"))]
    {
        let mut chain = Vec::new();
        for number in 0..issuers {
            chain.push(TestCertificate::authority(&number.to_string(), chain.last(), |_| {}));
        }
        chain.push(TestCertificate::new("ann", chain.last(), |_| {}));
        check(&trusting(&chain[0], &[]), &Vec::from_iter(chain.iter().rev()), expected);
    }
}

/// RFC 5280, 4.2.1.10. The common name counts as a host only if there is no DNS name.
#[test]
fn names_must_be_within_the_constraints_of_the_authority() {
    let mut eve = DistinguishedName::new();
    eve.push(DnType::CommonName, "eve");
    let constraints = NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName("a.example".into())],
        excluded_subtrees: vec![
            GeneralSubtree::DnsName("lab.a.example".into()),
            GeneralSubtree::DirectoryName(eve),
        ],
    };
    let root =
        TestCertificate::authority("root", None, |it| it.name_constraints = Some(constraints));

    for (name, host, is_within) in [
        ("ann", Some("a.example"), true),
        ("ann", Some("pc.A.example"), true),
        ("ann", Some("aa.example"), false),
        ("ann", Some("pc.lab.a.example"), false),
        ("b.example", Some("a.example"), true),
        ("b.example", None, false),
        ("ann", None, true),
        ("Eve", None, false),
    ] {
        let client = TestCertificate::new(name, Some(&root), |it| {
            it.subject_alt_names.extend(host.map(dns_name))
        });
        let expected = if is_within { Ok(name) } else { Err("outside the name constraints") };
        check(&trusting(&root, &[]), &[&client], expected);
    }
}

/// RFC 7589, 7.
#[test]
fn the_entry_with_a_fingerprint_of_the_chain_names_the_user() {
    let [root, ann] = root_and_ann(|it| it.subject_alt_names = vec![dns_name("PC.example")]);
    let [other, _] = root_and_ann(|_| {});
    for (named, map_type, expected) in [
        (&ann, MapType::Specified, Ok("operator")),
        (&root, MapType::CommonName, Ok("ann")),
        (&root, MapType::SanDnsName, Ok("pc.example")),
        (&root, MapType::SanIpAddress, Err("lacks the kind of name")),
        (&other, MapType::Specified, Err("no entry")),
    ] {
        let fingerprint = Some(fingerprint(&named.der).parse().unwrap());
        let map = vec![CertToName { fingerprint, map_type, name: Some("operator".into()) }];
        check(&ClientTrust { map, ..trusting(&root, &[]) }, &[&ann], expected);
    }
}

#[test]
fn a_later_list_ends_a_hold_but_no_other_revocation() {
    let [root, ann] = root_and_ann(|it| it.serial_number = Some(7_u64.into()));
    let later = root.list(|it| it.crl_number = 2_u64.into());
    for (serial, reason, at_first, afterwards) in [
        (8_u64, RevocationReason::KeyCompromise, Ok("ann"), Ok("ann")),
        (7, RevocationReason::KeyCompromise, Err("is revoked"), Err("is revoked")),
        (7, RevocationReason::CertificateHold, Err("is revoked"), Ok("ann")),
    ] {
        let entry = RevokedCertParams {
            serial_number: serial.into(),
            revocation_time: date_time_ymd(2028, 1, 1),
            reason_code: Some(reason),
            invalidity_date: None,
        };
        let lists = [root.list(|it| it.revoked_certs.push(entry)), later.clone()];
        check(&trusting(&root, &lists[..1]), &[&ann], at_first);
        check(&trusting(&root, &lists), &[&ann], afterwards);
    }
}

#[test]
fn a_list_with_a_wrong_signature_refuses_the_clients_of_its_authority() {
    let [root, ann] = root_and_ann(|_| {});
    let mut list = root.list(|_| {});
    *list.last_mut().unwrap() ^= 1;
    check(&trusting(&root, &[list]), &[&ann], Err("has a wrong signature"));
}

/// RFC 5280, 6.3.3.
#[test]
fn a_required_list_must_be_current_and_cover_the_client() {
    let point = |uri: &str| CrlDistributionPoint { uris: vec![uri.to_owned()] };
    let [root, ann] = root_and_ann(|it| {
        it.is_ca = IsCa::ExplicitNoCa;
        it.crl_distribution_points = vec![point("urn:own")];
    });
    let scoped = |uri, scope| {
        let extension = CrlIssuingDistributionPoint { distribution_point: point(uri), scope };
        root.list(|it| it.issuing_distribution_point = Some(extension))
    };

    let uncovered = Err("no current revocation list");
    for (list, expected) in [
        (root.list(|it| it.this_update = date_time_ymd(2030, 1, 1)), Ok("ann")),
        (root.list(|it| it.this_update = date_time_ymd(2030, 1, 2)), uncovered),
        (root.list(|it| it.next_update = date_time_ymd(2030, 1, 1)), Ok("ann")),
        (root.list(|it| it.next_update = date_time_ymd(2029, 12, 31)), uncovered),
        (scoped("urn:own", Some(CrlScope::UserCertsOnly)), Ok("ann")),
        (scoped("urn:own", Some(CrlScope::CaCertsOnly)), uncovered),
        (scoped("urn:other", None), uncovered),
    ] {
        let trust = trusting(&root, &[list]);
        check(&trust, &[&ann], Ok("ann"));
        check(&ClientTrust { requires_lists: true, ..trust }, &[&ann], expected);
    }
}
