//! The `<rpc-error>` element (RFC 6241, 4.3 and appendix A).

use quorate_model::base::BASE_NAMESPACE;
use quorate_model::request::error::{ErrorInfo, RequestError};
use quorate_model::xml::Writer;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::print::instance_identifier;
use quorate_model::yang::schema::{NodeKind, Schema};
use quorate_model::yang::types::PrefixSink;
use quorate_model::yang::types::prefixes::Declarations;

/// The namespace of `<action>`, and of the elements in `error-info` that RFC 7950 defines.
pub(super) const YANG_NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:1";
/// The namespace of the elements in `error-info` that Quorate defines.
pub(crate) const QUORATE_NAMESPACE: &str = "urn:quorate:netconf";

/// Writes an `<rpc-error>` into an `<rpc-reply>`, whose default namespace is that of NETCONF.
pub(crate) fn write_error(writer: &mut Writer<'_>, error: &RequestError, schema: &Schema) {
    writer.start("rpc-error");
    writer.leaf("error-type", error.error_type.as_str());
    writer.leaf("error-tag", error.tag.as_str());
    writer.leaf("error-severity", "error");
    if let Some(app_tag) = &error.app_tag {
        writer.leaf("error-app-tag", app_tag);
    }
    if let Some(path) = &error.path {
        write_path(writer, "error-path", None, path, schema);
    }
    // Some clients fail if the message is empty.
    let message = if error.message.is_empty() { error.tag.as_str() } else { &error.message };
    writer.start("error-message").attribute("xml:lang", "en").text(message).end("error-message");
    if !error.info.is_empty() {
        writer.start("error-info");
        for info in &error.info {
            write_info(writer, info, schema);
        }
        writer.end("error-info");
    }
    writer.end("rpc-error");
}

fn write_info(writer: &mut Writer<'_>, info: &ErrorInfo, schema: &Schema) {
    let mut leaf = |name: &str, namespace: Option<&str>, text: &str| {
        writer.start(name);
        if let Some(namespace) = namespace {
            writer.default_namespace(namespace);
        }
        writer.text(text).end(name);
    };
    match info {
        ErrorInfo::BadAttribute(name) => leaf("bad-attribute", None, name),
        ErrorInfo::BadElement(name) => leaf("bad-element", None, name),
        ErrorInfo::BadNamespace(namespace) => leaf("bad-namespace", None, namespace),
        ErrorInfo::SessionId(session) => leaf("session-id", None, &session.to_string()),
        ErrorInfo::MissingChoice(choice) => leaf("missing-choice", Some(YANG_NAMESPACE), choice),
        ErrorInfo::Quorate { element, text } => leaf(element, Some(QUORATE_NAMESPACE), text),
        ErrorInfo::EtagMismatch(path, etag) => {
            let (name, namespace) = ("txid-value-mismatch-error-info", super::txid::NAMESPACE);
            writer.start(name).default_namespace(namespace);
            write_path(writer, "mismatch-path", Some(namespace), path, schema);
            writer.leaf("mismatch-etag-value", etag).end(name);
        }
        ErrorInfo::Hint(hint) => {
            writer.start(&hint.container).default_namespace(&hint.namespace());
            writer.leaf(&hint.leaf, &hint.text).end(&hint.container);
        }
        ErrorInfo::NonUnique(path) => {
            write_path(writer, "non-unique", Some(YANG_NAMESPACE), path, schema);
        }
    }
}

/// Writes an element that contains an instance-identifier (RFC 7950, 9.13). The element declares
/// the prefixes of the instance-identifier.
pub(super) fn write_path(
    writer: &mut Writer<'_>,
    element: &str,
    namespace: Option<&str>,
    path: &InstancePath,
    schema: &Schema,
) {
    let mut declarations = Declarations::default();
    let mut text = String::new();
    // The path of an operation begins with the element of the request (RFC 6241, 4.3).
    if path
        .0
        .first()
        .is_some_and(|step| matches!(schema.node(step.node).kind, NodeKind::Rpc { .. }))
    {
        text = format!("/{}:rpc", declarations.prefix(BASE_NAMESPACE, "nc"));
    }
    text += &instance_identifier(schema, path, &mut declarations);
    if text.is_empty() && namespace.is_some() {
        text.push('/');
    }
    writer.start(element);
    if let Some(namespace) = namespace {
        writer.default_namespace(namespace);
    }
    declarations.declare(writer);
    writer.text(&text).end(element);
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::request::error::{ErrorTag, ErrorType};
    use quorate_model::state::test_server::{node, schema};
    use quorate_model::yang::error::{DataError, DataErrorKind};
    use quorate_model::yang::path::Selector;

    fn xml(error: &RequestError) -> String {
        let mut out = Vec::new();
        write_error(&mut Writer::new(&mut out), error, &schema());
        String::from_utf8(out).unwrap()
    }

    /// Returns the content of `<error-info>`.
    fn info(error: &RequestError) -> String {
        let xml = xml(error);
        let inside = xml.split_once("<error-info>").map_or("", |(_, rest)| rest);
        inside.split_once("</error-info>").map_or("", |(inside, _)| inside).to_owned()
    }

    /// Returns the path `/t:top/t:item[t:id='1']/t:value`.
    fn path() -> InstancePath {
        let (top, item) = (node(&["top"]), node(&["top", "item"]));
        InstancePath::default()
            .child(top, Selector::None)
            .child(item, Selector::Keys(vec!["1".into()]))
            .child(node(&["top", "item", "value"]), Selector::None)
    }

    #[test]
    fn data_errors_have_the_error_tags_of_rfc_7950() {
        use DataErrorKind as Kind;
        let (element, attribute) = ("e".to_owned(), "a".to_owned());
        let bad_element = "<bad-element>e</bad-element>";
        let both = "<bad-attribute>a</bad-attribute><bad-element>e</bad-element>";
        let identifier = "<non-unique xmlns=\"urn:ietf:params:xml:ns:yang:1\" xmlns:t=\"urn:t\">\
                          /t:top/t:item[t:id='1']/t:value</non-unique>";
        let choice = "<missing-choice xmlns=\"urn:ietf:params:xml:ns:yang:1\">c</missing-choice>";
        for (kind, tag, expected) in [
            (Kind::InvalidValue, "invalid-value", ""),
            (Kind::MissingKey { key: element.clone() }, "missing-element", bad_element),
            (Kind::MissingElement { element: element.clone() }, "missing-element", bad_element),
            (Kind::BadElement { element: element.clone() }, "bad-element", bad_element),
            (Kind::UnknownElement { element: element.clone() }, "unknown-element", bad_element),
            (
                Kind::UnknownNamespace { element: element.clone(), namespace: "urn:x".to_owned() },
                "unknown-namespace",
                "<bad-element>e</bad-element><bad-namespace>urn:x</bad-namespace>",
            ),
            (
                Kind::BadAttribute { attribute: attribute.clone(), element: element.clone() },
                "bad-attribute",
                both,
            ),
            (
                Kind::MissingAttribute { attribute: attribute.clone(), element: element.clone() },
                "missing-attribute",
                both,
            ),
            (Kind::UnknownAttribute { attribute, element }, "unknown-attribute", both),
            (Kind::DataExists, "data-exists", ""),
            (Kind::DataMissing, "data-missing", ""),
            (Kind::NotUnique { non_unique: vec![path()] }, "operation-failed", identifier),
            (Kind::OperationFailed, "operation-failed", ""),
            (Kind::MissingChoice { choice: "c".to_owned() }, "data-missing", choice),
        ] {
            let error = RequestError::from(DataError::new(kind, "message"));
            assert_eq!((error.error_type, error.tag.as_str()), (ErrorType::Application, tag));
            assert_eq!(info(&error), expected);
        }
    }

    #[test]
    fn the_elements_of_an_error_are_in_the_order_of_rfc_6241() {
        let error = DataError::new(DataErrorKind::OperationFailed, "a < b")
            .at(path())
            .tagged("must-violation");
        let error = RequestError::from(error)
            .with(ErrorInfo::SessionId(0))
            .with(ErrorInfo::Quorate { element: "member".into(), text: "n1".to_owned() });
        assert_eq!(
            xml(&error),
            "<rpc-error><error-type>application</error-type>\
             <error-tag>operation-failed</error-tag><error-severity>error</error-severity>\
             <error-app-tag>must-violation</error-app-tag>\
             <error-path xmlns:t=\"urn:t\">/t:top/t:item[t:id='1']/t:value</error-path>\
             <error-message xml:lang=\"en\">a &lt; b</error-message>\
             <error-info><session-id>0</session-id>\
             <member xmlns=\"urn:quorate:netconf\">n1</member></error-info></rpc-error>"
        );
    }

    #[test]
    fn an_error_message_is_never_empty() {
        let error = RequestError::new(ErrorType::Rpc, ErrorTag::TooBig, "");
        assert!(xml(&error).contains("<error-message xml:lang=\"en\">too-big</error-message>"));
    }
}
