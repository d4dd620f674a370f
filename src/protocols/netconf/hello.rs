//! The `<hello>` messages of the server and the client (RFC 6241, 8.1), and the capabilities of the
//! server.

use super::framing::Framing;
use super::{is_base_element, txid, with_defaults};
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::base::ids::SessionId;
use quorate_model::request::access::{NMDA_MODULE, PARTIAL_LOCK_MODULE, PRIVATE_CANDIDATE_MODULE};
use quorate_model::request::events::notification;
use quorate_model::state::operational::library;
use quorate_model::state::server::Features;
use quorate_model::xml::{ElementContent, Event, Reader, Writer, XmlError};
use quorate_model::yang::schema::{Module, Schema};

/// The capability of NETCONF 1.0, which uses the framing `]]>]]>`.
const BASE_1_0: &str = "urn:ietf:params:netconf:base:1.0";
/// The capability of NETCONF 1.1, which uses chunked framing.
pub const BASE_1_1: &str = "urn:ietf:params:netconf:base:1.1";
/// The capability with which a client asks for a candidate of its own.
const PRIVATE_CANDIDATE: &str = "urn:ietf:params:netconf:capability:private-candidate:1.0";

/// Returns all capabilities in the order in which the `<hello>` lists them: those of the protocol,
/// those of the YANG library (RFC 7950, 5.6.4; RFC 8526, 2), and the modules of YANG version 1 (RFC
/// 6020, 5.6.4).
pub fn capabilities(schema: &Schema, features: Features) -> Vec<String> {
    let standard = [
        (features.writable_running, "writable-running:1.0"),
        (features.candidate, "candidate:1.0"),
        (features.candidate, "confirmed-commit:1.0"),
        (features.candidate, "confirmed-commit:1.1"),
        (true, "rollback-on-error:1.0"),
        (true, "validate:1.0"),
        (true, "validate:1.1"),
        (features.startup, "startup:1.0"),
        (features.url, "url:1.0?scheme=file"),
        (true, "xpath:1.0"),
        (schema.module_by_name(PARTIAL_LOCK_MODULE).is_some(), "partial-lock:1.0"),
        (
            features.candidate && schema.module_by_name(PRIVATE_CANDIDATE_MODULE).is_some(),
            "private-candidate:1.0",
        ),
        (schema.module_by_name(txid::MODULE).is_some(), "txid:1.0"),
        (schema.module_by_name(txid::MODULE).is_some(), "txid:etag:1.0"),
        (schema.module_by_name(with_defaults::MODULE).is_some(), with_defaults::CAPABILITY),
        (schema.module_by_name(NMDA_MODULE).is_some(), "with-operational-defaults:1.0"),
        (schema.module_by_name(notification::MODULE).is_some(), "notification:1.0"),
        (schema.module_by_name(notification::MODULE).is_some(), "interleave:1.0"),
    ];
    let standard = standard.into_iter().filter(|(enabled, _)| *enabled);
    let standard = standard.map(|(_, name)| format!("urn:ietf:params:netconf:capability:{name}"));
    let implemented = || library::announced(schema, None).filter(|it| it.1).map(|it| it.0);
    let library = implemented().find(|module| *module.name == *library::MODULE);
    [BASE_1_0.to_owned(), BASE_1_1.to_owned()]
        .into_iter()
        .chain(standard)
        .chain(library.into_iter().flat_map(|module| yang_library(schema, module)))
        .chain(implemented().filter(|module| !module.yang_1_1).map(module_uri))
        .collect()
}

/// Returns the capabilities of the YANG library: version 1.0 and, if `module` has the revision of
/// RFC 8525 or a later one, also version 1.1.
fn yang_library(schema: &Schema, module: &Module) -> impl Iterator<Item = String> {
    let (revision, id) = (module.revision.to_string(), schema.content_id);
    let rfc_8525 = *revision >= *"2019-01-04";
    let base = "urn:ietf:params:netconf:capability:yang-library";
    let old = format!("{base}:1.0?revision={revision}&module-set-id={id}");
    let new = rfc_8525.then(|| format!("{base}:1.1?revision={revision}&content-id={id}"));
    std::iter::once(old).chain(new)
}

/// Returns the capability of a module (RFC 6020, 5.6.4).
fn module_uri(module: &Module) -> String {
    let mut uri = format!("{}?module={}", module.namespace, module.name);
    let mut add = |name: &str, value: &str| {
        if !value.is_empty() {
            uri.extend(["&", name, "=", value]);
        }
    };
    add("revision", &module.revision);
    add("features", &module.features.join(","));
    add("deviations", &module.deviated_by.join(","));
    uri
}

/// Returns the `<hello>` of the server, without framing.
pub(crate) fn server_hello(capabilities: &[String], session: SessionId) -> Vec<u8> {
    let mut out = Vec::new();
    out.extend_from_slice(b"<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let mut writer = Writer::new(&mut out);
    writer.start("hello").default_namespace(BASE_NAMESPACE).start("capabilities");
    for capability in capabilities {
        writer.leaf("capability", capability);
    }
    writer.end("capabilities").leaf("session-id", &session.to_string()).end("hello");
    out
}

/// The reason why the first message of a client is not an acceptable `<hello>`. The session must be
/// closed (RFC 6241, 8.1).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HelloError {
    #[error(transparent)]
    Xml(#[from] XmlError),
    #[error("the first message is not a hello")]
    NotHello,
    #[error("the client's hello has a session-id")]
    SessionId,
    #[error("the client's hello has neither base:1.0 nor base:1.1")]
    NoCommonBase,
}

/// The options that a client requests for its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClientHello {
    /// The framing of the following messages.
    pub(crate) framing: Framing,
    pub(crate) wants_private_candidate: bool,
}

/// Parses the `<hello>` of a client.
///
/// Elements without a namespace are accepted as elements of the protocol, and unknown elements are
/// ignored.
pub(crate) fn read_client_hello(message: &[u8]) -> Result<ClientHello, HelloError> {
    let mut reader = Reader::new(message)?;
    if reader.next()? != Event::Start || !is_base_element(&reader, "hello") {
        return Err(HelloError::NotHello);
    }
    let (mut base_1_0, mut base_1_1, mut wants_private_candidate) = (false, false, false);
    loop {
        match reader.next()? {
            Event::Start if is_base_element(&reader, "session-id") => {
                return Err(HelloError::SessionId);
            }
            // The loop continues with its children.
            Event::Start if is_base_element(&reader, "capabilities") && reader.depth() == 2 => {}
            Event::Start if is_base_element(&reader, "capability") && reader.depth() == 3 => {
                if reader.content()? == ElementContent::Element {
                    reader.skip()?;
                    continue;
                }
                // Parameters of a capability are ignored (RFC 6241, 8.1).
                let capability = quorate_model::xml::trim(reader.text());
                let capability = capability.split('?').next().unwrap_or_default();
                base_1_0 |= capability == BASE_1_0;
                base_1_1 |= capability == BASE_1_1;
                wants_private_candidate |= capability == PRIVATE_CANDIDATE;
            }
            Event::Start => reader.skip()?,
            Event::Text | Event::End => {}
            Event::Eof => break,
        }
    }
    match (base_1_0, base_1_1) {
        (_, true) => Ok(ClientHello { framing: Framing::Chunked, wants_private_candidate }),
        (true, false) => {
            Ok(ClientHello { framing: Framing::EndOfMessage, wants_private_candidate })
        }
        (false, false) => Err(HelloError::NoCommonBase),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::state::test_server::{ALL_FEATURES, NO_FEATURES, schema};

    #[test]
    fn capabilities_depend_on_the_enabled_features() {
        let schema = schema();
        let id = schema.content_id;
        let capability = |name: &str| format!("urn:ietf:params:netconf:capability:{name}");
        let tail = [
            capability(&format!("yang-library:1.0?revision=2019-01-04&module-set-id={id}")),
            capability(&format!("yang-library:1.1?revision=2019-01-04&content-id={id}")),
            "urn:ietf:params:xml:ns:netconf:base:1.0?module=ietf-netconf&revision=2011-06-01\
             &features=candidate,confirmed-commit,rollback-on-error,validate,xpath"
                .to_owned(),
            "urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring?module=ietf-netconf-monitoring\
             &revision=2010-10-04"
                .to_owned(),
            "urn:t?module=t&revision=2026-01-01&features=f,g&deviations=t-deviations".to_owned(),
            "urn:t-deviations?module=t-deviations".to_owned(),
        ];
        let all = [
            "writable-running:1.0",
            "candidate:1.0",
            "confirmed-commit:1.0",
            "confirmed-commit:1.1",
            "rollback-on-error:1.0",
            "validate:1.0",
            "validate:1.1",
            "startup:1.0",
            "xpath:1.0",
        ];
        let least = ["rollback-on-error:1.0", "validate:1.0", "validate:1.1", "xpath:1.0"];
        for (features, names) in [(ALL_FEATURES, &all[..]), (NO_FEATURES, &least)] {
            let base = [BASE_1_0.to_owned(), BASE_1_1.to_owned()].into_iter();
            let middle = names.iter().map(|name| capability(name));
            let expected: Vec<String> = base.chain(middle).chain(tail.clone()).collect();
            assert_eq!(capabilities(&schema, features), expected);
        }
    }

    #[track_caller]
    fn check(hello: &str, expected: Result<Framing, HelloError>) {
        assert_eq!(read_client_hello(hello.as_bytes()).map(|it| it.framing), expected, "{hello}");
    }

    #[test]
    fn hellos_of_real_clients_are_accepted() {
        let base = "xmlns='urn:ietf:params:xml:ns:netconf:base:1.0'";
        let (one, both) = (
            format!("<capability>{BASE_1_0}</capability>"),
            format!("<capability>{BASE_1_0}</capability><capability>{BASE_1_1}</capability>"),
        );
        for (hello, expected) in [
            (
                format!("<hello {base}><capabilities>{one}</capabilities></hello>"),
                Framing::EndOfMessage,
            ),
            (
                format!("<hello {base}><capabilities>{both}</capabilities></hello>"),
                Framing::Chunked,
            ),
            (
                format!(
                    "<hello {base}><capabilities><capability>\n {BASE_1_1}\n</capability></capabilities></hello>"
                ),
                Framing::Chunked,
            ),
            (format!("<hello><capabilities>{both}</capabilities></hello>"), Framing::Chunked),
            (
                format!(
                    "<hello {base}><capabilities><capability>{BASE_1_1}?x=y</capability></capabilities></hello>"
                ),
                Framing::Chunked,
            ),
            (
                format!(
                    "\n<?xml version='1.0' encoding='utf-8'?>\n<hello {base}>\n <capabilities>\n  {both}\n\
                     </capabilities>\n</hello>\n"
                ),
                Framing::Chunked,
            ),
            (
                format!(
                    "<nc:hello xmlns:nc='{BASE_NAMESPACE}'><nc:capabilities><nc:capability>{BASE_1_1}\
                     </nc:capability></nc:capabilities><x xmlns='urn:x'><y/></x></nc:hello>"
                ),
                Framing::Chunked,
            ),
        ] {
            check(&hello, Ok(expected));
        }
    }

    #[test]
    fn hellos_that_rfc_6241_forbids_are_refused() {
        let capabilities =
            format!("<capabilities><capability>{BASE_1_1}</capability></capabilities>");
        let session = format!("<hello>{capabilities}<session-id>4</session-id></hello>");
        check(&session, Err(HelloError::SessionId));
        check("<hello/>", Err(HelloError::NoCommonBase));
        check("<hello><capabilities/></hello>", Err(HelloError::NoCommonBase));
        let other = "<hello><capabilities><capability>urn:ietf:params:netconf:base:2.0</capability>\
                     <capability><b>urn:ietf:params:netconf:base:1.0</b></capability>\
                     </capabilities></hello>";
        check(other, Err(HelloError::NoCommonBase));
        check("<rpc/>", Err(HelloError::NotHello));
        check("<hello xmlns='urn:other'/>", Err(HelloError::NotHello));
        check("<hello xmlns=''/>", Err(HelloError::NotHello));
        for hello in ["", "hello", "<hello>", "<!DOCTYPE hello><hello/>", "<hello/><hello/>"] {
            let result = read_client_hello(hello.as_bytes());
            assert!(matches!(result, Err(HelloError::Xml(_))), "{hello}: {result:?}");
        }
    }

    #[test]
    fn the_hello_of_the_server_escapes_its_capabilities() {
        let hello = server_hello(&["urn:a?module=b&revision=c".to_owned()], SessionId(7));
        assert_eq!(
            String::from_utf8(hello).unwrap(),
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
             <hello xmlns=\"urn:ietf:params:xml:ns:netconf:base:1.0\"><capabilities>\
             <capability>urn:a?module=b&amp;revision=c</capability></capabilities>\
             <session-id>7</session-id></hello>"
        );
    }
}
