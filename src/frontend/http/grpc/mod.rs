//! The calls of gRPC: gNMI and reflection. Messages pass as bytes, so that subscribers can share
//! them, and long ones are decoded on another thread.

mod requests;
mod responses;
mod subscribe;
mod unary;

use self::responses::ResponseSender;
use super::WebClient;
use super::field_text::encoded_warning;
use super::sessions::SessionLease;
use crate::limits::HTTP_HEAD_BYTES_MAX;
use crate::runtime::lock;
use crate::runtime::network::admission::MemoryAccount;
use crate::runtime::tasks::boxed;
use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Request, Response};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::yang::schema::Schema;
use quorate_protocols::gnmi::DESCRIPTORS;
use quorate_protocols::gnmi::status::{shortened, status_of, too_wide};
use quorate_protocols::limits::GNMI_PATH_STEPS_MAX;
use quorate_protocols::restconf::error::HttpError;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::codegen::Service;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status, Streaming};

/// Returns whether a request is one of gRPC.
pub(super) fn is_call(request: &Request<Incoming>) -> bool {
    let Some(content_type) = request.headers().get(CONTENT_TYPE) else { return false };
    content_type.as_bytes().starts_with(b"application/grpc")
}

/// Answers a call.
pub(super) async fn respond(client: &WebClient, request: Request<Incoming>) -> Response<Body> {
    let counts = &client.service.web_requests.gnmi;
    if request.uri().path().starts_with("/gnmi.gNMI/") {
        counts.add_request();
    }

    let result = match request.uri().path() {
        "/gnmi.gNMI/Capabilities" => begin(client, Method::Capabilities, request).await,
        "/gnmi.gNMI/Get" => begin(client, Method::Get, request).await,
        "/gnmi.gNMI/Set" => begin(client, Method::Set, request).await,
        "/gnmi.gNMI/Subscribe" => begin(client, Method::Subscribe, request).await,
        _ => reflect(request).await.map_err(|error| Status::internal(error.to_string())),
    };

    let mut response = match result {
        Ok(response) => response,
        Err(status) => {
            counts.add_error();
            status.into_http()
        }
    };
    response
        .headers_mut()
        .insert("grpc-accept-encoding", HeaderValue::from_static("identity,gzip"));
    response
}

/// Describes the messages of the standard, which needs no login. Any other service is
/// unimplemented.
async fn reflect(
    request: Request<Incoming>,
) -> Result<Response<Body>, tonic_reflection::server::Error> {
    let services = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(DESCRIPTORS);

    // The two versions have different types, so they cannot share their settings.
    let call = if request.uri().path().contains(".v1alpha.") {
        services
            .build_v1alpha()?
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(HTTP_HEAD_BYTES_MAX.into())
            .call(request)
    } else {
        services
            .build_v1()?
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(HTTP_HEAD_BYTES_MAX.into())
            .call(request)
    };

    let Ok(response) = call.await;
    Ok(response)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    Capabilities,
    Get,
    Set,
    Subscribe,
}

/// Starts the task of a call, and returns the response whose body that task fills.
async fn begin(
    client: &WebClient,
    method: Method,
    request: Request<Incoming>,
) -> Result<Response<Body>, Status> {
    let (head, body) = request.into_parts();
    let refusal = |error: HttpError| login_refusal(&client.service.server().schema, &error);
    let user = client.authenticate_call(&head).await.map_err(refusal)?;
    let session = client.sessions.lease(user).map_err(refusal)?;

    let compression = requests::compression(&head)?;
    let stall_timeout = session.service().limits().write_stall_timeout;
    let (responses, reply) = ResponseSender::channel(stall_timeout);
    let mut call = GnmiCall {
        memory: session.memory(),
        session,
        responses,
        is_stale: false.into(),
        warnings: Mutex::default(),
    };

    let input = if method == Method::Subscribe {
        CallInput::Stream(Box::new(requests::stream(body, compression)))
    } else {
        CallInput::Message(Box::pin(call.only_message(method, body, compression)).await?)
    };
    tokio::spawn(boxed(call.serve(method, input)));

    let mut response = Response::new(Body::new(reply));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    Ok(response)
}

/// Returns the status for a call that gets no session.
fn login_refusal(schema: &Schema, error: &HttpError) -> Status {
    let status = status_of(schema, &error.errors);
    match error.status {
        // The tag `access-denied` does not tell a failed login from a missing right.
        401 | 429 => Status::unauthenticated(status.message()),
        _ => status,
    }
}

/// The request of a unary call, or the requests of a Subscribe.
enum CallInput {
    Message(Bytes),
    Stream(Box<Streaming<Bytes>>),
}

/// A call of a user.
struct GnmiCall {
    session: SessionLease,
    memory: MemoryAccount,
    responses: ResponseSender,
    /// True if the call has read data that may lack acknowledged changes.
    is_stale: AtomicBool,
    /// The trailers about a Set, or about missing state.
    warnings: Mutex<Vec<(&'static str, String)>>,
}

/// Returns the error behind a Set that has failed before it became a request, as far as its code tells.
fn cause_of(status: &Status) -> Option<RequestError> {
    let error = |tag| RequestError::new(ErrorType::Application, tag, "");
    match status.code() {
        Code::InvalidArgument => Some(error(ErrorTag::InvalidValue)),
        Code::NotFound => Some(error(ErrorTag::UnknownElement)),
        Code::Unavailable => Some(error(ErrorTag::ResourceDenied).tagged("quorate:no-quorum")),
        _ => None,
    }
}

impl GnmiCall {
    /// Runs the call, records a failure, and sends the status.
    async fn serve(self, method: Method, input: CallInput) {
        let mark = self.session.failure_mark();
        let mut status = match self.run(method, input).await {
            Ok(()) => Status::ok(""),
            Err(status) => {
                self.session.service().web_requests.gnmi.add_error();
                if method == Method::Set {
                    self.session.log_failure(Some(mark), "set", cause_of(&status).as_slice());
                }
                self.session.record("grpc").end(status.code().description());
                shortened(&status)
            }
        };

        for (name, text) in std::mem::take(&mut *lock(&self.warnings)) {
            if let Ok(value) = encoded_warning(&text).parse() {
                status.metadata_mut().insert(name, value);
            }
        }
        if method != Method::Set && self.is_stale.into_inner() {
            status.metadata_mut().insert("quorate-stale", MetadataValue::from_static("true"));
        }

        // In this order, the next call of the client finds the session in the pool.
        self.session.give_back();
        self.responses.finish(status);
    }

    async fn run(&self, method: Method, input: CallInput) -> Result<(), Status> {
        // A Set may commit, so it is never cut short.
        let is_cancellable = method != Method::Set;
        let mut shutdown = self.session.service().shutdown();

        tokio::select! {
            result = self.answer(method, input) => result,
            () = self.responses.closed(), if is_cancellable => Ok(()),
            () = self.session.closed(), if is_cancellable => {
                Err(Status::unavailable("the session was ended"))
            }
            () = shutdown.requested(), if method == Method::Subscribe => {
                Err(Status::unavailable("this node stops: subscribe at another member, or later"))
            }
        }
    }

    async fn answer(&self, method: Method, input: CallInput) -> Result<(), Status> {
        match (input, method) {
            (CallInput::Stream(requests), _) => Box::pin(self.subscribe(*requests)).await,
            (CallInput::Message(request), Method::Get) => Box::pin(self.get(request)).await,
            (CallInput::Message(request), Method::Set) => {
                let response = Box::pin(self.set(request)).await?;
                self.send(response.into()).await
            }
            (CallInput::Message(_), _) => {
                let response = self.capabilities().await;
                self.send(response.into()).await
            }
        }
    }

    /// Sends a whole message.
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
                // `within` then repeats the task on another thread, with all steps.
                Err(status) if is_short_attempt && status.code() == Code::ResourceExhausted => {
                    Err(Stopped)
                }
                parsed => Ok(parsed),
            }
        };

        self.session.within(GNMI_PATH_STEPS_MAX, task).await.map_err(too_wide)?
    }
}
