//! Gives a request to the part that answers it.

use super::body::{ReplyBody, discard, receive_if};
use super::exchange::{Exchange, HttpReply, ReplyEvents, header};
use super::sessions::SessionLease;
use super::{WebClient, login, page, streams};
use crate::base::limits::{HTTP_HEAD_BYTES_MAX, MESSAGE_BYTES_MAX, OPERATION_INPUT_BYTES_MAX};
use crate::management::error::{ErrorTag, RequestError};
use crate::restconf::ROOT;
use crate::restconf::fault::HttpFault;
use crate::restconf::uri::Resource;
use crate::service::ClientSession;
use crate::yang::path::InstancePath;
use bytes::Bytes;
use hyper::body::{Body, Incoming};
use hyper::header::{CACHE_CONTROL, CONTENT_LENGTH, HeaderValue, X_CONTENT_TYPE_OPTIONS};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode};

const PAGE_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; \
                           frame-ancestors 'none'; base-uri 'none'; form-action 'none'";

/// Answers a request.
pub(super) async fn respond(client: &WebClient, request: Request<Incoming>) -> Response<ReplyBody> {
    #[cfg(feature = "gnmi")]
    if super::grpc::is_call(&request) {
        return Box::pin(super::grpc::respond(client, request)).await.map(ReplyBody::Grpc);
    }
    let ((head, mut body), mut session) = (request.into_parts(), None);
    let refusal = |fault: HttpFault| {
        let challenge = (fault.status == 401).then(|| login::challenge(&head));
        HttpReply::fault(&client.service.server().schema, &head, &fault)
            .with_some("www-authenticate", challenge)
    };
    let mut reply = route(client, &head, &mut body, &mut session).await.unwrap_or_else(refusal);
    let awaits_continue = session.is_none() && head.headers.contains_key("expect");
    if !body.is_end_stream() && !awaits_continue && reply.status != 408 {
        discard(&mut body).await;
    }
    let mut events = None;
    if let Some((source, session)) = reply.events.take().and_then(|it| Some((it, session.take()?)))
    {
        let opened = match source {
            ReplyEvents::Stream(request, encoding) => {
                streams::open(session, *request, encoding).await.map_err(HttpFault::from)
            }
            ReplyEvents::Dynamic(subscription) => subscription.open(session).await,
        };
        match opened {
            Ok(body) => events = Some(body),
            Err(error) => reply = refusal(error),
        }
    }
    let HttpReply { status, mut headers, content, .. } = reply;
    count_request(client, &head, status);
    let mut body = events.unwrap_or_else(|| ReplyBody::of(content, session));
    if head.method == Method::HEAD {
        headers.extend(
            body.size_hint()
                .exact()
                .filter(|it| *it > 0)
                .map(|length| (CONTENT_LENGTH, HeaderValue::from(length))),
        );
        body = ReplyBody::Whole(Bytes::new());
    }
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("private, no-cache"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    let mut response = Response::new(body);
    (*response.status_mut(), *response.headers_mut()) = (status, headers);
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

async fn route(
    client: &WebClient,
    head: &Parts,
    body: &mut Incoming,
    session: &mut Option<SessionLease>,
) -> Result<HttpReply, HttpFault> {
    check_length(head)?;
    let path = head.uri.path();
    if let Some(path) =
        path.strip_prefix(ROOT).filter(|rest| rest.is_empty() || rest.starts_with('/'))
    {
        let session = session.insert(client.sessions.lease(client.authenticate(head).await?.0)?);
        let mut memory = session.memory();
        let bytes_max = if path.starts_with("/operations/") {
            OPERATION_INPUT_BYTES_MAX
        } else {
            MESSAGE_BYTES_MAX
        };
        let body = receive_if(body, &mut memory, bytes_max, may_send(session, path)).await?.into();

        let mark = (!head.method.is_safe()).then(|| session.failure_mark());
        let result = Exchange {
            session,
            head,
            body,
            memory: memory.reservation(),
            subscriptions: client.subscriptions.clone(),
        }
        .answer()
        .await;

        let method = head.method.as_str();
        match &result {
            Err(fault) => session.note_failure(mark, method, &fault.errors),
            Ok(reply) if reply.status.as_u16() >= 400 => session.note_failure(mark, method, &[]),
            Ok(_) => {}
        }
        return result;
    }
    match (&head.method, path) {
        (&Method::POST, "/session") => client.log_in(head).await,
        (&Method::DELETE, "/session") => client.log_out(head).await,
        (&Method::GET, "/banner") => Ok(client.banner()),
        (_, "/session") => Ok(HttpReply::empty(405).with("allow", "POST, DELETE")),
        (&Method::GET | &Method::HEAD, _) => public_file(head),
        (method, _) => public_file(head).map(|_| {
            HttpReply::empty(if method == Method::OPTIONS { 200 } else { 405 })
                .with("allow", "OPTIONS, HEAD, GET")
        }),
    }
}

/// Checks that the user has a use for a long body at this resource.
async fn may_send(session: &ClientSession, path: &str) -> Result<(), RequestError> {
    match Resource::parse(session.service().server(), path) {
        Ok(Resource::Operation(instance, operation)) => {
            session.may_send_input(instance, operation).await
        }
        Ok(Resource::Data(data)) => session.may_send_edit(&data.path).await,
        _ => session.may_send_edit(&InstancePath::default()).await,
    }
}

/// Checks the length of a head. For HTTP/1.1, the limit of the library depends on how the bytes arrive.
fn check_length(head: &Parts) -> Result<(), HttpFault> {
    let fields: usize =
        head.headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
    if fields + head.uri.path_and_query().map_or(0, |it| it.as_str().len())
        > HTTP_HEAD_BYTES_MAX.into()
    {
        let message = format!("the URI and the headers can have {HTTP_HEAD_BYTES_MAX} bytes");
        return Err(HttpFault::new(ErrorTag::TooBig, message).with_status(431));
    }
    Ok(())
}

/// Returns a file of the page, or the way to the API (RFC 8040, 3.1).
fn public_file(head: &Parts) -> Result<HttpReply, HttpFault> {
    if head.uri.path() == "/.well-known/host-meta" {
        let links = format!(
            "<XRD xmlns='http://docs.oasis-open.org/ns/xri/xrd-1.0'><Link rel='restconf' href='{ROOT}'/></XRD>\n"
        );
        return Ok(HttpReply::text("application/xrd+xml", links));
    }
    let file = page::FILES.iter().find(|it| it.0 == head.uri.path());
    let (_, media_type, text) = file.ok_or_else(|| {
        HttpFault::not_found(format!("there is no such resource: RESTCONF is at {ROOT}"))
    })?;
    let tag = format!("\"{:08x}\"", crc32fast::hash(text.as_bytes()));
    let is_known = header(head, "if-none-match").is_some_and(|it| it.contains(&tag));
    let reply = if is_known { HttpReply::empty(304) } else { HttpReply::text(media_type, *text) };
    Ok(reply.with("etag", tag).with("content-security-policy", PAGE_POLICY))
}
