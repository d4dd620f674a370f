//! Takes the entries out of a revocation list (RFC 5280, 5.1), so that they can be parsed one by one.
//!
//! x509-parser parses all entries of a list at once, and takes up to a kilobyte for each.

use x509_parser::asn1_rs::{Any, Err, FromDer, Tag, ToDer};
use x509_parser::error::X509Error;
use x509_parser::prelude::{CertificateRevocationList, RevokedCertificate};

type ParseResult<T> = Result<T, Err<X509Error>>;

/// A revocation list in DER.
pub(crate) struct SplitList<'a> {
    pub(crate) whole: &'a [u8],
    /// The list without its entries. Its signature does not fit.
    frame: Vec<u8>,
    entries: &'a [u8],
}

impl<'a> SplitList<'a> {
    /// Checks the list at the beginning of `der`. Returns the bytes after it, too.
    pub(crate) fn from_der(der: &'a [u8]) -> ParseResult<(&'a [u8], Self)> {
        let (after, list) = element(der)?;
        let (signature, signed) = element(list.data)?;
        let (fields, entries) = without_entries(signed.data)?;

        let content = [&encoded(&signed, &fields)?, signature].concat();
        let split = Self { whole: before(der, after), frame: encoded(&list, &content)?, entries };
        split.frame()?;
        split.for_each_entry(drop)?;
        Ok((after, split))
    }

    /// Returns the list without its entries.
    pub(crate) fn frame(&self) -> ParseResult<CertificateRevocationList<'_>> {
        Ok(CertificateRevocationList::from_der(&self.frame)?.1)
    }

    /// Passes each entry to `visit`.
    pub(crate) fn for_each_entry(
        &self,
        mut visit: impl FnMut(RevokedCertificate<'a>),
    ) -> ParseResult<()> {
        let mut rest = self.entries;
        while !rest.is_empty() {
            let (after, entry) = RevokedCertificate::from_der(rest)?;
            visit(entry);
            rest = after;
        }
        Ok(())
    }
}

/// Returns the other fields of a `TBSCertList`, and its entries: the sequence that follows a time.
fn without_entries(fields: &[u8]) -> ParseResult<(Vec<u8>, &[u8])> {
    let mut rest = fields;
    let mut follows_time = false;
    while !rest.is_empty() {
        let (after, field) = element(rest)?;
        if follows_time && field.tag() == Tag::Sequence {
            return Ok(([before(fields, rest), after].concat(), field.data));
        }

        follows_time = matches!(field.tag(), Tag::UtcTime | Tag::GeneralizedTime);
        rest = after;
    }
    Ok((fields.to_vec(), &[]))
}

fn element(der: &[u8]) -> ParseResult<(&[u8], Any<'_>)> {
    Any::from_der(der).map_err(Err::convert)
}

/// Returns an element of the same kind as `like`, with another content.
fn encoded(like: &Any<'_>, content: &[u8]) -> ParseResult<Vec<u8>> {
    let element = Any::new(like.header.clone(), content);
    element.to_der_vec().map_err(|_unwritable| Err::Error(X509Error::Generic))
}

/// Returns the part of `all` before its end `rest`.
fn before<'a>(all: &'a [u8], rest: &[u8]) -> &'a [u8] {
    all.split_at(all.len() - rest.len()).0
}
