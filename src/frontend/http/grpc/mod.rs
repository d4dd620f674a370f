//! The calls of gRPC: gNMI and reflection. Messages pass as bytes, so that subscribers can share them, and long
//! ones are decoded on another thread.

mod requests;
mod responses;
mod subscribe;
mod unary;

use self::responses::ResponseSender;
use super::WebClient;
use super::sessions::SessionLease;
use crate::base::limits::{GNMI_PATH_STEPS_MAX, HTTP_HEAD_BYTES_MAX};
use crate::base::steps::{Steps, Stopped};
use crate::gnmi::DESCRIPTORS;
use crate::gnmi::status::{shortened, status_of, too_wide};
use crate::management::error::RequestError;
use crate::restconf::fault::HttpFault;
use crate::runtime::admission::MemoryAccount;
use crate::runtime::tasks::boxed;
use crate::yang::schema::Schema;
use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Request, Response};
use std::sync::Arc;
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::codegen::Service;
use tonic::{Code, Status, Streaming};

/// Returns whether a request is one of gRPC.
pub(super) fn is_call(request: &Request<Incoming>) -> bool {
    request
        .headers()
        .get("content-type")
        .is_some_and(|it| it.as_bytes().starts_with(b"application/grpc"))
}

/// Answers a call.
pub(super) async fn respond(client: &WebClient, request: Request<Incoming>) -> Response<Body> {
    let counts = &client.service.web_requests.gnmi;
    if request.uri().path().starts_with("/gnmi.gNMI/") {
        counts.add_request();
    }

    let response = match request.uri().path() {
        "/gnmi.gNMI/Capabilities" => begin(client, Method::Capabilities, request).await,
        "/gnmi.gNMI/Get" => begin(client, Method::Get, request).await,
        "/gnmi.gNMI/Set" => begin(client, Method::Set, request).await,
        "/gnmi.gNMI/Subscribe" => begin(client, Method::Subscribe, request).await,
        _ => reflect(request).await.map_err(|error| Status::internal(error.to_string())),
    };

    let mut response =
        response.inspect_err(|_| counts.add_error()).unwrap_or_else(Status::into_http);
    response
        .headers_mut()
        .insert("grpc-accept-encoding", HeaderValue::from_static("identity,gzip"));
    response
}

/// Describes the messages of the standard, which needs no login. Any other service is unimplemented.
async fn reflect(
    request: Request<Incoming>,
) -> Result<Response<Body>, tonic_reflection::server::Error> {
    let services = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(DESCRIPTORS);
    let response = match request.uri().path().contains(".v1alpha.") {
        true => services
            .build_v1alpha()?
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(HTTP_HEAD_BYTES_MAX.into())
            .call(request),
        false => services
            .build_v1()?
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(HTTP_HEAD_BYTES_MAX.into())
            .call(request),
    };
    let Ok(response) = response.await;
    Ok(response)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    Capabilities,
    Get,
    Set,
    Subscribe,
}

async fn begin(
    client: &WebClient,
    method: Method,
    request: Request<Incoming>,
) -> Result<Response<Body>, Status> {
    let refusal = |fault: HttpFault| {
        let status = status_of(&client.service.server().schema, &fault.errors);
        match fault.status {
            401 | 429 => Status::unauthenticated(status.message()),
            _ => status,
        }
    };
    let (head, body) = request.into_parts();
    let session = client
        .authenticate_call(&head)
        .await
        .and_then(|it| client.sessions.lease(it))
        .map_err(refusal)?;

    let compression = requests::compression(&head)?;
    let (responses, reply) =
        ResponseSender::channel(session.service().limits().write_stall_timeout);
    let mut call = GnmiCall { memory: session.memory(), session, responses };
    let input = if method == Method::Subscribe {
        CallInput::Stream(Box::new(requests::stream(body, compression)))
    } else {
        CallInput::Message(Box::pin(call.only_message(method, body, compression)).await?)
    };

    tokio::spawn(boxed(async move {
        let mark = call.session.failure_mark();
        let result = call.run(method, input).await;
        if let Err(status) = &result {
            call.session.service().web_requests.gnmi.add_error();
            if method == Method::Set {
                call.session.note_failure(Some(mark), "set", &[]);
            }
            call.session.record("grpc").end(status.code().description());
        }
        call.session.give_back();
        call.responses.finish(result.map_or_else(|status| shortened(&status), |()| Status::ok("")));
    }));

    let mut response = Response::new(Body::new(reply));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    Ok(response)
}

enum CallInput {
    Message(Bytes),
    Stream(Box<Streaming<Bytes>>),
}

/// A call of a user.
struct GnmiCall {
    session: SessionLease,
    memory: MemoryAccount,
    responses: ResponseSender,
}

impl GnmiCall {
    async fn run(&self, method: Method, input: CallInput) -> Result<(), Status> {
        let answer = async {
            match (input, method) {
                (CallInput::Stream(requests), _) => Box::pin(self.subscribe(*requests)).await,
                (CallInput::Message(request), Method::Get) => Box::pin(self.get(request)).await,
                (CallInput::Message(request), Method::Set) => {
                    self.send(Box::pin(self.set(request)).await?.into()).await
                }
                (CallInput::Message(_), _) => self.send(self.capabilities().await.into()).await,
            }
        };
        let mut shutdown = self.session.service().shutdown();
        // A Set may commit, so it is never cut short.
        tokio::select! {
            result = answer => result,
            () = self.responses.closed(), if method != Method::Set => Ok(()),
            () = self.session.closed(), if method != Method::Set => Err(Status::unavailable("the session was ended")),
            () = shutdown.requested(), if method == Method::Subscribe => Err(Status::unavailable("this node stops: subscribe at another member, or later")),
        }
    }

    async fn send(&self, response: Bytes) -> Result<(), Status> {
        self.responses.send(Some(response.len()), response).await
    }

    fn status(&self, error: RequestError) -> Status {
        status_of(self.session.schema(), &[error])
    }

    /// Parses a Get or a Subscribe.
    async fn parse<T: Send + 'static>(
        &self,
        bytes: Bytes,
        parse: fn(&Schema, &[u8], &Steps<'_>) -> Result<T, Status>,
    ) -> Result<T, Status> {
        let schema = Arc::clone(self.session.schema());
        let task = move |steps: &Steps<'_>| {
            let is_short_attempt = steps.left() < GNMI_PATH_STEPS_MAX;
            steps.take_count(bytes.len())?;
            match parse(&schema, &bytes, steps) {
                Err(status) if is_short_attempt && status.code() == Code::ResourceExhausted => {
                    Err(Stopped)
                }
                parsed => Ok(parsed),
            }
        };
        self.session.within(GNMI_PATH_STEPS_MAX, task).await.map_err(too_wide)?
    }
}
