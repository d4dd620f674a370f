//! Tests of URIs, query parameters, media types and errors. Each line is an input with its result.

use super::error::HttpError;
use super::media::{BodyType, Encoding};
use super::query::Query;
use super::reading::selection::DataSelection;
use super::uri::{DataResource, Resource};
use super::writing::commit_options::CommitOptions;
use quorate_model::document::patch::resource_path;
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::state::test_server::{NO_FEATURES, schema, server};
use quorate_model::yang::path::{InstancePath, Selector};
use serde_json::{Value, json};

/// Checks the result for each input. An error is written as its status and the start of its
/// message.
#[track_caller]
fn check(run: impl Fn(&str) -> Result<String, HttpError>, cases: &[(&str, &str)]) {
    for (input, expected) in cases {
        match run(input) {
            Ok(actual) => assert_eq!(actual, *expected, "{input}"),
            Err(error) => {
                let actual = format!("{} {}", error.status, error.errors[0].message);
                assert!(actual.starts_with(expected), "{input}: {actual}");
            }
        }
    }
}

fn resource(path: &str) -> Result<Resource, HttpError> {
    Resource::parse(&server(NO_FEATURES), path)
}

fn data(path: &str) -> DataResource {
    match resource(path) {
        Ok(Resource::Data(data)) => data,
        other => panic!("{path}: {other:?}"),
    }
}

#[test]
fn a_path_names_a_resource() {
    let schema = schema();
    let run = |path: &str| {
        Ok(match resource(path)? {
            Resource::Data(data) => {
                format!("{:?}{}", data.store, resource_path(&schema, &data.path))
            }
            Resource::Operation { operation, .. } => schema.node(operation).name.to_string(),
            other => format!("{other:?}"),
        })
    };
    let cases = [
        ("", "Api"),
        ("/operations/", "Operations"),
        ("/operations/ietf-netconf:commit", "commit"),
        ("/data", "Unified"),
        ("/data/t:top/item=1/value", "Unified/t:top/item=1/value"),
        ("/data/top/t%3Aitem=%31/", "Unified/t:top/item=1"),
        ("/ds/ietf-datastores:intended/t:top", "Intended/t:top"),
        ("/ds/ietf-datastores:candidate", "404 there is no such resource"),
        ("/streams/NETCONF/yaml", "404 there is no such resource"),
        ("/operations/ietf-netconf:lock", "404 the operation lock exists only in NETCONF"),
        ("/data/u:top", "404 write t:top"),
        ("/data/t:top/item=1/2", "404 there is no node 2 here. A slash in a key"),
        ("/data/t:top/item/value", "400 name an entry, as in item=KEY"),
        ("/data/t:top/item=1,2", "400 the number of keys of item is 1"),
        ("/data/t:top/item=256", "400"),
        ("/data/t:top/%00", "400 the URI must encode UTF-8"),
        ("/data/t:top/%FF", "400 the URI must encode UTF-8"),
    ];
    check(run, &cases);
}

#[test]
fn the_methods_depend_on_the_node_and_the_datastore() {
    let cases = [
        ("/data", "OPTIONS, HEAD, GET, POST, PUT, PATCH"),
        ("/data/t:top", "OPTIONS, HEAD, GET, POST, PUT, PATCH, DELETE"),
        ("/data/t:top/name", "OPTIONS, HEAD, GET, PUT, PATCH, DELETE"),
        ("/data/t:top/item=1/id", "OPTIONS, HEAD, GET"),
        ("/data/ietf-yang-library:yang-library", "OPTIONS, HEAD, GET"),
        ("/ds/ietf-datastores:operational/t:top", "OPTIONS, HEAD, GET"),
        ("/operations/ietf-netconf:commit", "OPTIONS, POST"),
    ];
    check(|path| Ok(resource(path)?.methods(&schema()).to_owned()), &cases);
}

#[test]
fn a_read_takes_only_valid_parameters() {
    let run = |uri: &str| {
        let (path, query) = uri.split_once('?').unwrap();
        let mut query = Query::parse(query)?;
        DataSelection::parse(&schema(), data(path), &mut query)?;
        query.finish()?;
        Ok("ok".to_owned())
    };
    let cases = [
        ("/data?depth=65535&&content=config", "ok"),
        ("/data?depth=unbounded", "ok"),
        ("/data?depth=0", "400 depth must be unbounded, or 1 to 65535"),
        ("/data?depth=65536", "400 depth must be unbounded, or 1 to 65535"),
        ("/data?depth=1&depth=1", "400 the parameter depth is repeated"),
        ("/data?content=state", "400 content must be config or nonconfig or all"),
        ("/data?fields=t:top(name;item/value)", "ok"),
        ("/data?field=top,other", "ok"),
        ("/data?fields=top(name", "400 fields is not valid: a parenthesis is not closed"),
        ("/data?fields=top)", "400 fields is not valid: ) is not expected"),
        ("/data?fields=top/x", "400 fields is not valid: there is no node x here"),
        ("/data/top/item?after=1&offset=0&limit=1", "ok"),
        ("/data/top/item?limit=0", "400 limit must be a positive number"),
        ("/data/top?limit=1", "400 this method and this resource have no parameter limit"),
        ("/data?with-origin", "400 this method and this resource have no parameter with-origin"),
        ("/ds/ietf-datastores:operational?with-origin", "ok"),
        ("/ds/ietf-datastores:operational?with-origin=1", "400 with-origin must be without"),
    ];
    check(run, &cases);
}

#[test]
fn a_stream_stops_only_after_its_start() {
    let run = |query: &str| {
        Query::parse(query)?.subscription(&schema(), "NETCONF".to_owned())?;
        Ok("ok".to_owned())
    };
    let cases = [
        ("start-time=2026-01-01T12:00:00+01:00&stop-time=2026-01-01T12:00:00Z", "ok"),
        ("start-time=2026-01-01T12:00:00Z&stop-time=2026-01-01T12:00:00Z", "400 stop-time needs"),
        ("stop-time=2026-01-01T12:00:00Z", "400 stop-time needs an earlier start-time"),
        ("start-time=today", "400 start-time must be a date and time"),
    ];
    check(run, &cases);
}

#[test]
fn only_a_confirmed_commit_has_an_id() {
    let run = |query: &str| {
        let mut query = Query::parse(query)?;
        let options = CommitOptions::parse(&mut query, || "new".to_owned())?;
        query.finish()?;
        Ok(options.persist.unwrap_or_else(|| "none".to_owned()))
    };
    let cases = [
        ("", "none"),
        ("persist-id=old", "none"),
        ("confirmed=60", "new"),
        ("confirmed=60&persist-id=old", "old"),
        ("confirmed=60&persist-id=old&persist=a+b%2B", "a b+"),
        ("confirmed=60&persist=a%0Ab", "400 persist must be one line"),
        ("confirmed=0", "400 confirmed must be a positive number"),
        ("persist=a", "400 this method and this resource have no parameter persist"),
    ];
    check(run, &cases);
}

#[test]
fn a_body_is_json_or_xml() {
    let run = |content_type: &str| {
        Ok(match BodyType::parse(content_type) {
            Some(BodyType { encoding, is_patch: true }) => format!("{encoding:?} patch"),
            Some(BodyType { encoding, is_patch: false }) => format!("{encoding:?}"),
            None => "none".to_owned(),
        })
    };
    let cases = [
        ("application/yang-data+xml", "Xml"),
        ("Application/JSON ; charset=utf-8", "Json"),
        ("application/yang-patch+json", "Json patch"),
        ("application/x-www-form-urlencoded", "none"),
        ("text/plain; application/json", "none"),
    ];
    check(run, &cases);
}

#[test]
fn accept_overrides_the_encoding_of_the_request() {
    let cases = [
        ("", "Xml"),
        ("*/*", "Xml"),
        ("application/json, application/xml", "Xml"),
        ("application/yang-data+json", "Json"),
        ("application/json, */*", "Json"),
        ("application/json;q=0.5, application/*", "Xml"),
        ("application/xml; q=0, */*", "Json"),
        ("application/xml;q=0", "406"),
        ("text/html", "406"),
    ];
    check(|accept| Ok(format!("{:?}", Encoding::Xml.or_accepted(accept)?)), &cases);
}

#[test]
fn the_status_follows_from_the_app_tag_or_else_the_tag() {
    let cases = [
        (ErrorTag::InvalidValue, None, 400),
        (ErrorTag::AccessDenied, None, 403),
        (ErrorTag::LockDenied, None, 409),
        (ErrorTag::TooBig, None, 413),
        (ErrorTag::OperationNotSupported, None, 501),
        (ErrorTag::OperationFailed, Some("must-violation"), 412),
        (ErrorTag::OperationFailed, Some("quorate:outcome-unknown"), 500),
        (ErrorTag::OperationFailed, Some("quorate:no-leader"), 503),
        (ErrorTag::OperationFailed, Some("other:no-leader"), 412),
        (ErrorTag::TooBig, Some("ietf-yang-push:update-too-big"), 400),
    ];
    for (tag, app_tag, status) in cases {
        let mut error = RequestError::new(ErrorType::Application, tag, "");
        error.app_tag = app_tag.map(str::to_owned);
        assert_eq!(HttpError::from(error).status, status, "{tag:?} {app_tag:?}");
    }
}

#[test]
fn an_error_has_its_path_in_both_encodings() {
    let schema = schema();
    let commit = schema.rpc(None, "commit").found().unwrap();
    let persist = schema.child(Some(commit), None, "persist").found().unwrap();
    let parameter =
        InstancePath::default().child(commit, Selector::None).child(persist, Selector::None);

    let cases = [
        (InstancePath::default(), "/", "/"),
        (data("/data/t:top/name").path, "/t:top/name", "/t:top/t:name"),
        (parameter, "/ietf-netconf:input/persist", "/nc:input/nc:persist"),
    ];
    for (path, json_path, xml_path) in cases {
        let mut error = RequestError::new(ErrorType::Protocol, ErrorTag::InUse, "a < b").at(path);
        error.info.push(ErrorInfo::SessionId(7));
        let error = HttpError::from(error);

        let json: Value = serde_json::from_slice(&error.print(&schema, Encoding::Json)).unwrap();
        let entry = json!({
            "error-type": "protocol",
            "error-tag": "in-use",
            "error-message": "a < b",
            "error-path": json_path,
            "error-info": { "session-id": "7" },
        });
        assert_eq!(json, json!({ "ietf-restconf:errors": { "error": [entry] } }));

        let xml = String::from_utf8(error.print(&schema, Encoding::Xml)).unwrap();
        assert!(xml.contains("<error-message>a &lt; b</error-message>"), "{xml}");
        assert!(xml.contains(&format!(">{xml_path}</error-path>")), "{xml}");
    }
}
