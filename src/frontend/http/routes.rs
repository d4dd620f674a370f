//! Gives a request to the part that answers it.

use super::body::{ReplyBody, discard, receive_if};
use super::exchange::{Exchange, header, request_target};
use super::reply::{HttpReply, ReplyEvents};
use super::restconf::streams;
use super::sessions::SessionLease;
use super::{WebClient, login, page};
use crate::app_host::progress::Progress;
use crate::limits::HTTP_HEAD_BYTES_MAX;
use crate::service::ClientSession;
use crate::service::product::Product;
use bytes::Bytes;
use hyper::body::{Body, Incoming};
use hyper::header::{
    CACHE_CONTROL, CONTENT_LENGTH, HeaderMap, HeaderValue, X_CONTENT_TYPE_OPTIONS,
};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode};
use quorate_model::base::limits::OPERATION_INPUT_BYTES_MAX;
use quorate_model::request::error::{ErrorTag, RequestError};
use quorate_model::yang::path::InstancePath;
use quorate_protocols::limits::MESSAGE_BYTES_MAX;
use quorate_protocols::restconf::ROOT;
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::uri::Resource;
use serde_json::json;
use std::sync::Arc;

/// The `Content-Security-Policy` of the web page.
const PAGE_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
                           connect-src 'self'; img-src 'self' data:; \
                           frame-ancestors 'none'; base-uri 'none'; form-action 'none'";

/// The `Content-Security-Policy` of a product's logo. Drawing programs put styles and pictures into SVG.
const LOGO_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; sandbox";

/// Answers a request.
pub(super) async fn respond(client: &WebClient, request: Request<Incoming>) -> Response<ReplyBody> {
    #[cfg(feature = "gnmi")]
    if super::grpc::is_call(&request) {
        return Box::pin(super::grpc::respond(client, request)).await.map(ReplyBody::Grpc);
    }

    let (head, mut request_body) = request.into_parts();
    let mut session = None;
    let mut reply = match route(client, &head, &mut request_body, &mut session).await {
        Ok(reply) => reply,
        Err(error) => refusal(client, &head, &error),
    };

    // A read would send `100 Continue`, and so ask for a body that is not needed.
    let awaits_continue = session.is_none() && head.headers.contains_key("expect");
    let has_timed_out = reply.status == StatusCode::REQUEST_TIMEOUT;
    if !request_body.is_end_stream() && !awaits_continue && !has_timed_out {
        discard(&mut request_body).await;
    }

    let mut events = None;
    if let Some(source) = reply.events.take()
        && let Some(session) = session.take()
    {
        match open_events(source, session).await {
            Ok(body) => events = Some(body),
            Err(error) => reply = refusal(client, &head, &error),
        }
    }

    let HttpReply { status, headers, content, .. } = reply;
    count_request(client, &head, status);
    let body = events.unwrap_or_else(|| ReplyBody::from_chunks(content, session));
    response(&head.method, status, headers, body)
}

fn refusal(client: &WebClient, head: &Parts, error: &HttpError) -> HttpReply {
    let reply = HttpReply::from_error(&client.service.server().schema, head, error);
    if reply.status == StatusCode::UNAUTHORIZED {
        return reply.with("www-authenticate", login::challenge(head));
    }
    reply
}

async fn open_events(source: ReplyEvents, session: SessionLease) -> Result<ReplyBody, HttpError> {
    match source {
        ReplyEvents::Stream { request, encoding } => {
            Ok(streams::open(session, *request, encoding).await?)
        }
        ReplyEvents::Dynamic(subscription) => subscription.open(session).await,
    }
}

/// Builds a response, with the header fields that all responses have.
pub(super) fn response(
    method: &Method,
    status: StatusCode,
    mut headers: HeaderMap,
    mut body: ReplyBody,
) -> Response<ReplyBody> {
    // The reply to HEAD states the length that the reply to GET would have (RFC 9110, 8.6).
    if method == Method::HEAD {
        if let Some(length @ 1..) = body.size_hint().exact() {
            headers.insert(CONTENT_LENGTH, HeaderValue::from(length));
        }
        body = ReplyBody::Full(Bytes::new());
    }

    // Data can change at any time (RFC 8040, 5.5), and depend on the rights of the user.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("private, no-cache"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));

    let mut response = Response::new(body);
    *response.status_mut() = status;
    *response.headers_mut() = headers;
    response
}

fn count_request(client: &WebClient, head: &Parts, status: StatusCode) {
    if !head.uri.path().starts_with(ROOT) {
        return;
    }

    let counts = &client.service.web_requests.restconf;
    counts.add_request();
    if status.as_u16() >= 400 {
        counts.add_error();
    }
}

/// Answers a request by its path. A request of RESTCONF leaves its lease in `session`, also after
/// an error, because the body of the reply decides when the lease ends.
async fn route(
    client: &WebClient,
    head: &Parts,
    body: &mut Incoming,
    session: &mut Option<SessionLease>,
) -> Result<HttpReply, HttpError> {
    check_length(head)?;

    let path = head.uri.path();
    if let Some(resource) = path.strip_prefix(ROOT)
        && (resource.is_empty() || resource.starts_with('/'))
    {
        let user = client.authenticate(head).await?.client;
        let session = session.insert(client.sessions.lease(user)?);
        let answer = answer_restconf(client, session, head, resource, body);
        let Some(progress) = head.extensions.get::<Arc<Progress>>() else { return answer.await };

        session.report_to(progress);
        return tokio::select! {
            reply = Box::pin(answer) => reply,
            () = session.closed() => {
                let message = "the login has ended: the operation may have taken effect";
                Err(HttpError::new(ErrorTag::AccessDenied, message))
            }
        };
    }

    match (&head.method, path) {
        (&Method::POST, "/session") => client.log_in(head).await,
        (&Method::DELETE, "/session") => client.log_out(head).await,
        (&Method::GET, "/banner") => Ok(client.banner()),
        (_, "/session") => Ok(HttpReply::empty(405).with("allow", "POST, DELETE")),
        (&Method::GET | &Method::HEAD, _) => public_file(client.service.product(), head),
        (method, _) => {
            // A missing file has the status 404 for every method.
            public_file(client.service.product(), head)?;
            let status = if method == Method::OPTIONS { 200 } else { 405 };
            Ok(HttpReply::empty(status).with("allow", "OPTIONS, HEAD, GET"))
        }
    }
}

/// Receives the body of a request for `path` below the API resource, and answers it.
async fn answer_restconf(
    client: &WebClient,
    session: &ClientSession,
    head: &Parts,
    path: &str,
    body: &mut Incoming,
) -> Result<HttpReply, HttpError> {
    let is_operation = path.starts_with("/operations/");
    let bytes_max = if is_operation { OPERATION_INPUT_BYTES_MAX } else { MESSAGE_BYTES_MAX };
    let mut memory = session.memory();
    let body = receive_if(body, &mut memory, bytes_max, may_send(session, path)).await?.into();

    // A failed change gets an audit line, but a failed read does not.
    let mark = if head.method.is_safe() { None } else { Some(session.failure_mark()) };
    let result = {
        let exchange = Exchange {
            session,
            head,
            body,
            memory: memory.reservation(),
            subscriptions: client.subscriptions.clone(),
        };
        exchange.answer().await
    };

    let method = head.method.as_str();
    match &result {
        Err(error) => session.log_failure(mark, method, &error.errors),
        // Some errors have a reply of their own, such as the status of a YANG Patch.
        Ok(reply) if reply.status.as_u16() >= 400 => session.log_failure(mark, method, &[]),
        Ok(_) => {}
    }
    result
}

/// Checks that the user has a use for a long body at this resource.
async fn may_send(session: &ClientSession, path: &str) -> Result<(), RequestError> {
    match Resource::parse(session.service().server(), path) {
        Ok(Resource::Operation { instance, operation }) => {
            session.may_send_input(instance, operation).await
        }
        Ok(Resource::Data(data)) => session.may_send_edit(&data.path).await,
        _ => session.may_send_edit(&InstancePath::default()).await,
    }
}

/// Checks the length of a head. For HTTP/1.1, the limit of hyper depends on how the bytes arrive.
fn check_length(head: &Parts) -> Result<(), HttpError> {
    let field_bytes: usize =
        head.headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
    if field_bytes + request_target(head).len() > HTTP_HEAD_BYTES_MAX.into() {
        let message = format!("the URI and the headers can have {HTTP_HEAD_BYTES_MAX} bytes");
        return Err(HttpError::new(ErrorTag::TooBig, message).with_status(431));
    }
    Ok(())
}

/// Returns a file of the page, or the link to the API resource (RFC 8040, 3.1).
fn public_file(product: &Product, head: &Parts) -> Result<HttpReply, HttpError> {
    let path = head.uri.path();
    if path == "/.well-known/host-meta" {
        let links = format!(
            "<XRD xmlns='http://docs.oasis-open.org/ns/xri/xrd-1.0'>\
             <Link rel='restconf' href='{ROOT}'/></XRD>\n"
        );
        return Ok(HttpReply::text("application/xrd+xml", links));
    }

    let facts;
    let file = page::FILES.iter().find(|file| file.path == path);
    let (media_type, content, policy) = match (path, &product.logo, file) {
        ("/page/product.json", ..) => {
            facts = json!({ "name": product.name, "version": product.short_version() }).to_string();
            ("application/json", facts.as_bytes(), PAGE_POLICY)
        }
        ("/page/logo.svg", Some(logo), _) => (logo.media_type, &*logo.bytes, LOGO_POLICY),
        (_, _, Some(file)) => (file.media_type, file.content.as_bytes(), PAGE_POLICY),
        (_, _, None) => {
            let message = format!("there is no such resource: RESTCONF is at {ROOT}");
            return Err(HttpError::not_found(message));
        }
    };

    let tag = format!("\"{:08x}\"", crc32fast::hash(content));
    let is_cached = header(head, "if-none-match").is_some_and(|tags| tags.contains(&tag));
    let reply =
        if is_cached { HttpReply::empty(304) } else { HttpReply::text(media_type, content) };
    Ok(reply.with("etag", tag).with("content-security-policy", policy))
}
