//! The attributes of `<rpc>` that Quorate defines.

use super::*;

#[test]
fn a_transaction_id_has_1_to_64_characters() {
    let message = |name: &str| {
        format!(
            "<rpc message-id='1' xmlns='{BASE}' xmlns:q='urn:quorate:cluster' \
             q:transaction-id='{name}'><commit/></rpc>"
        )
    };
    let most = "é".repeat(TRANSACTION_ID_CHARS_MAX);
    for name in ["a", &most] {
        let rpc = read(&message(name), ALL_FEATURES).unwrap();
        assert!(rpc.operation.is_ok());
        assert_eq!(rpc.attributes.transaction.as_deref(), Some(name));
    }
    for name in ["", &format!("{most}a")] {
        let error = read(&message(name), ALL_FEATURES).unwrap().operation.unwrap_err();
        assert_eq!((error.error_type, error.tag), (ErrorType::Rpc, ErrorTag::BadAttribute));
        let attribute = ErrorInfo::BadAttribute("transaction-id".to_owned());
        assert_eq!(error.info, [attribute, ErrorInfo::BadElement("rpc".to_owned())]);
    }
    // A `transaction-id` without a namespace, or in another one, is an ordinary attribute.
    for attribute in ["transaction-id=''", "xmlns:o='urn:o' o:transaction-id=''"] {
        let message = format!("<rpc message-id='1' {attribute}><commit/></rpc>");
        let rpc = read(&message, ALL_FEATURES).unwrap();
        assert!(rpc.operation.is_ok() && rpc.attributes.transaction.is_none(), "{attribute}");
    }
}

#[test]
fn the_age_of_an_idempotency_key_is_in_whole_seconds() {
    let parse = |attributes: &str| {
        let message = format!(
            "<rpc message-id='1' xmlns='{BASE}' xmlns:q='urn:quorate:cluster' {attributes}>\
             <commit/></rpc>"
        );
        read(&message, ALL_FEATURES).unwrap()
    };
    for (text, age_s) in [("0", 0), ("75", 75), ("4294967295", u32::MAX)] {
        let rpc = parse(&format!("q:transaction-id='a' q:transaction-age='{text}'"));
        assert!(rpc.operation.is_ok());
        let named = rpc.attributes.client_name(Arrival::default()).unwrap();
        assert_eq!((&*named.name, named.age_s), ("a", Some(age_s)));
    }
    let error = |attributes: &str| parse(attributes).operation.unwrap_err();
    for text in ["", "-1", "+1", "1.5", "1 s", "4294967296"] {
        let error = error(&format!("q:transaction-id='a' q:transaction-age='{text}'"));
        assert_eq!(error.tag, ErrorTag::BadAttribute, "{text}");
        let attribute = ErrorInfo::BadAttribute("transaction-age".to_owned());
        assert_eq!(error.info, [attribute, ErrorInfo::BadElement("rpc".to_owned())]);
    }
    let error = error("q:transaction-age='1'");
    let attribute = ErrorInfo::BadAttribute("transaction-id".to_owned());
    assert_eq!((error.tag, &error.info[0]), (ErrorTag::MissingAttribute, &attribute));
}

#[test]
fn the_consistency_of_a_read_is_leased_or_linearizable() {
    let message = |consistency: &str| {
        format!(
            "<rpc message-id='1' xmlns='{BASE}' xmlns:q='urn:quorate:cluster' \
             q:consistency='{consistency}'><get/></rpc>"
        )
    };
    for (text, consistency) in
        [("leased", Consistency::Leased), ("linearizable", Consistency::Linearizable)]
    {
        let rpc = read(&message(text), ALL_FEATURES).unwrap();
        assert!(rpc.operation.is_ok());
        assert_eq!(rpc.attributes.consistency(), Some(consistency));
    }
    for text in ["", "Leased", "stale"] {
        let error = read(&message(text), ALL_FEATURES).unwrap().operation.unwrap_err();
        assert_eq!((error.error_type, error.tag), (ErrorType::Rpc, ErrorTag::BadAttribute));
        let attribute = ErrorInfo::BadAttribute("consistency".to_owned());
        assert_eq!(error.info, [attribute, ErrorInfo::BadElement("rpc".to_owned())]);
    }
}
