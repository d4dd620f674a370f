//! Tests the input of the operations on the cluster.

use crate::netconf::rpc::{Operation, Rpc, parse};
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::SessionId;
use quorate_model::base::limits::{
    MESSAGE_ID_CHARS_MAX, NODE_NAME_BYTES_MAX, TRANSACTION_ID_CHARS_MAX,
};
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{ClusterRequest, TransactionName};
use quorate_model::state::operational::cluster::NAMESPACE;
use quorate_model::state::test_server::{ALL_FEATURES, schema};

fn read(operation: &str) -> Result<Operation, RequestError> {
    let message = format!("<rpc message-id='1'>{operation}</rpc>");
    let Rpc { operation, .. } = parse(message.as_bytes(), &schema(), ALL_FEATURES).unwrap();
    operation
}

fn element(name: &str, inner: &str) -> String {
    format!("<{name} xmlns='{NAMESPACE}'>{inner}</{name}>")
}

#[track_caller]
fn check(name: &str, inner: &str, expected: ClusterRequest) {
    assert_eq!(read(&element(name, inner)), Ok(Operation::Cluster(expected)), "{inner}");
}

#[track_caller]
fn check_error(name: &str, inner: &str, tag: ErrorTag, bad_element: Option<&str>) {
    let error = read(&element(name, inner)).expect_err(inner);
    assert_eq!((error.error_type, error.tag), (ErrorType::Protocol, tag), "{inner}: {error:?}");
    let info: Vec<_> =
        bad_element.map(|it| ErrorInfo::BadElement(it.to_owned())).into_iter().collect();
    assert_eq!(error.info, info, "{inner}");
}

#[test]
fn every_operation_is_parsed() {
    let text = str::to_owned;
    check(
        "cluster-init",
        "<name>lab-1</name><address>[2001:db8::1]:8830</address>",
        ClusterRequest::Init { name: text("lab-1"), address: text("[2001:db8::1]:8830") },
    );
    check(
        "cluster-init",
        "<name>x</name>",
        ClusterRequest::Init { name: text("x"), address: String::new() },
    );
    check("create-join-token", "", ClusterRequest::Token { valid_for_s: 600, is_learner: false });
    check(
        "create-join-token",
        "<valid-for> 86400 </valid-for>",
        ClusterRequest::Token { valid_for_s: 86_400, is_learner: false },
    );
    check("remove-member", "", ClusterRequest::Remove { member: None });
    check("remove-member", "<name>n2</name>", ClusterRequest::Remove { member: Some(text("n2")) });
    check("transfer-leadership", "", ClusterRequest::TransferLeadership { to: None });
    check(
        "transfer-leadership",
        "<to>n2</to>",
        ClusterRequest::TransferLeadership { to: Some(text("n2")) },
    );
    for policy in Policy::ALL {
        let inner = format!("<policy>{}</policy>", policy.name());
        check("set-policy", &inner, ClusterRequest::SetPolicy { policy });
    }
    check(
        "rollback-to-revision",
        "<revision>18446744073709551615</revision>",
        ClusterRequest::Rollback { revision: u64::MAX },
    );
    check(
        "rollback-to-revision",
        "<revision>0</revision>",
        ClusterRequest::Rollback { revision: 0 },
    );
    let learner = ClusterRequest::SetRole { member: text("n2"), stays_learner: true };
    check("set-role", "<name>n2</name><role>learner</role>", learner);
    check(
        "set-read-only",
        "<read-only>true</read-only>",
        ClusterRequest::SetReadOnly { is_on: true },
    );
    check("fall-back", "<revision>7</revision>", ClusterRequest::FallBack { revision: 7 });
    let takeover = ClusterRequest::TakeOver { lost: vec![text("n2"), text("n3")], is_test: false };
    check("take-over", "<lost>n2</lost><lost>n3</lost><test-only>false</test-only>", takeover);
    let rejoin = ClusterRequest::Rejoin { member: None, is_test: true };
    check("rejoin", "<test-only>true</test-only>", rejoin);
    let rejoin = ClusterRequest::Rejoin { member: Some(text("n2")), is_test: false };
    check("rejoin", "<member>n2</member><test-only>false</test-only>", rejoin);
}

#[test]
fn a_transaction_can_be_identified_in_three_ways() {
    let outcome = |transaction| ClusterRequest::Outcome { transaction };
    check(
        "get-outcome",
        "<transaction-id>1.2.3</transaction-id>",
        outcome(TransactionName::Id("1.2.3".to_owned())),
    );
    check(
        "get-outcome",
        "<client-transaction-id> é </client-transaction-id>",
        outcome(TransactionName::Client(" é ".to_owned())),
    );
    for inner in [
        "<session-id>4294967295</session-id><message-id/>",
        "<message-id></message-id> <session-id>4294967295</session-id>",
    ] {
        let message_id = String::new();
        let session = SessionId(u32::MAX);
        check("get-outcome", inner, outcome(TransactionName::Message { session, message_id }));
    }
    for (inner, bad) in [
        ("", "transaction-id"),
        ("<session-id>1</session-id>", "message-id"),
        ("<message-id>1</message-id>", "session-id"),
    ] {
        check_error("get-outcome", inner, ErrorTag::MissingElement, Some(bad));
    }
    for (inner, bad) in [
        ("<transaction-id>1</transaction-id><session-id>1</session-id>", "session-id"),
        ("<message-id>1</message-id><transaction-id>1</transaction-id>", "transaction-id"),
        (
            "<transaction-id>1</transaction-id><client-transaction-id>1</client-transaction-id>",
            "client-transaction-id",
        ),
    ] {
        check_error("get-outcome", inner, ErrorTag::BadElement, Some(bad));
    }
}

#[test]
fn missing_unknown_and_repeated_parameters_are_refused() {
    for (name, missing) in
        [("cluster-init", "name"), ("set-policy", "policy"), ("rollback-to-revision", "revision")]
    {
        check_error(name, "", ErrorTag::MissingElement, Some(missing));
    }
    for name in [
        "cluster-init",
        "create-join-token",
        "remove-member",
        "transfer-leadership",
        "set-policy",
        "finish-upgrade",
        "get-outcome",
        "rollback-to-revision",
    ] {
        check_error(name, "<force/>", ErrorTag::UnknownElement, Some("force"));
    }
    let twice = "<name>a</name><name>a</name>";
    check_error("cluster-init", twice, ErrorTag::BadElement, Some("name"));
    check_error("remove-member", "n2", ErrorTag::BadElement, Some("remove-member"));
    check_error("remove-member", "<name><b/></name>", ErrorTag::UnknownElement, Some("b"));
    let error = read(&element("remove-member", "<name xmlns='urn:nowhere'>a</name>")).unwrap_err();
    assert_eq!(error.tag, ErrorTag::UnknownNamespace);
    let error = read(&element("leave", "")).unwrap_err();
    assert_eq!(error.tag, ErrorTag::OperationNotSupported);
    let error = read("<remove-member/>").unwrap_err();
    assert_eq!(error.tag, ErrorTag::OperationNotSupported, "not an operation of RFC 6241");
}

#[test]
fn values_are_checked_as_the_yang_module_requires() {
    let long = "a".repeat(NODE_NAME_BYTES_MAX + 1);
    for name in ["", "-a", "a b", "é", "a/b", &long] {
        let inner = format!("<name>{name}</name>");
        check_error("cluster-init", &inner, ErrorTag::InvalidValue, None);
    }
    for address in ["", "n1", "n1:", ":1", "n1:0", "n1:65536", "n1:+1", "a b:1", "::1:8830", "[]:1"]
    {
        let inner = format!("<name>a</name><address>{address}</address>");
        check_error("cluster-init", &inner, ErrorTag::InvalidValue, None);
    }
    for address in ["192.0.2.1:1", "n-1.example:65535", "[::1]:8830"] {
        let inner = format!("<name>a</name><address>{address}</address>");
        check(
            "cluster-init",
            &inner,
            ClusterRequest::Init { name: "a".into(), address: address.into() },
        );
    }
    let many = "é".repeat(TRANSACTION_ID_CHARS_MAX);
    let inner = format!("<client-transaction-id>{many}</client-transaction-id>");
    check(
        "get-outcome",
        &inner,
        ClusterRequest::Outcome { transaction: TransactionName::Client(many.clone()) },
    );
    let (member, message) =
        ("n".repeat(NODE_NAME_BYTES_MAX + 1), "m".repeat(MESSAGE_ID_CHARS_MAX + 1));
    for (name, inner) in [
        ("create-join-token", "<valid-for>0</valid-for>"),
        ("create-join-token", "<valid-for>86401</valid-for>"),
        ("create-join-token", "<valid-for>10m</valid-for>"),
        ("remove-member", "<name/>"),
        ("remove-member", &*format!("<name>{member}</name>")),
        ("set-policy", "<policy>all</policy>"),
        ("set-role", "<name>n2</name><role>witness</role>"),
        ("set-read-only", "<read-only>on</read-only>"),
        ("rollback-to-revision", "<revision>-1</revision>"),
        ("rollback-to-revision", "<revision>18446744073709551616</revision>"),
        ("get-outcome", "<transaction-id/>"),
        ("get-outcome", "<session-id>0</session-id>"),
        ("get-outcome", &*format!("<client-transaction-id>{many}x</client-transaction-id>")),
        ("get-outcome", &*format!("<message-id>{message}</message-id>")),
    ] {
        check_error(name, inner, ErrorTag::InvalidValue, None);
    }
}
