//! The calls of gRPC: gNMI and reflection. tonic frames the messages. They pass it as bytes, so that subscribers can
//! share them, and long ones are decoded on another thread.

mod subscribe;
mod unary;

use super::WebClient;
use super::body::{ReplyBody, receive};
use super::sessions::SessionLease;
use crate::base::limits::{
    GNMI_PATH_STEPS_MAX, GNMI_REQUEST_BYTES_MAX, GNMI_WAITING_MAX, HTTP_HEAD_BYTES_MAX,
    HTTP_PATIENCE_S,
};
use crate::base::steps::{Steps, Stopped};
use crate::gnmi::DESCRIPTORS;
use crate::gnmi::status::{shortened, status_of, too_wide};
use crate::management::error::RequestError;
use crate::restconf::fault::HttpFault;
use crate::runtime::admission::MemoryAccount;
use crate::runtime::tasks::boxed;
use crate::yang::schema::Schema;
use bytes::{Buf, BufMut, Bytes};
use hyper::body::Incoming;
use hyper::{Request, Response};
use std::future::{Ready, ready};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::Service;
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;
use tonic::server::{Grpc, StreamingService};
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
    let response = match request.uri().path() {
        "/gnmi.gNMI/Capabilities" => begin(client, Method::Capabilities, request).await,
        "/gnmi.gNMI/Get" => begin(client, Method::Get, request).await,
        "/gnmi.gNMI/Set" => begin(client, Method::Set, request).await,
        "/gnmi.gNMI/Subscribe" => begin(client, Method::Subscribe, request).await,
        _ => reflect(request).await.map_err(|error| Status::internal(error.to_string())),
    };
    response.unwrap_or_else(Status::into_http)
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
            .max_decoding_message_size(HTTP_HEAD_BYTES_MAX.into())
            .call(request),
        false => {
            services.build_v1()?.max_decoding_message_size(HTTP_HEAD_BYTES_MAX.into()).call(request)
        }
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
    let (head, mut body) = request.into_parts();
    let session = client
        .authenticate_call(&head)
        .await
        .and_then(|it| client.sessions.lease(it))
        .map_err(refusal)?;
    let (mut memory, bytes_max) = (
        session.memory(),
        if method == Method::Set { GNMI_REQUEST_BYTES_MAX[0] } else { GNMI_REQUEST_BYTES_MAX[1] },
    );
    let body = match method {
        Method::Subscribe => Body::new(body),
        _ => Body::new(ReplyBody::Whole(
            receive(&mut body, &mut memory, bytes_max).await.map_err(refusal)?.into(),
        )),
    };
    let start = CallStart(Some((method, session, memory)));
    Ok(Grpc::new(AsBytes)
        .max_decoding_message_size(bytes_max)
        .streaming(start, Request::from_parts(head, body))
        .await)
}

/// Starts the task of one call. On the wire, a single message is a short stream.
struct CallStart(Option<(Method, SessionLease, MemoryAccount)>);

impl StreamingService<Bytes> for CallStart {
    type Response = Bytes;
    type ResponseStream = ReceiverStream<Result<Bytes, Status>>;
    type Future = Ready<Result<tonic::Response<Self::ResponseStream>, Status>>;

    fn call(&mut self, request: tonic::Request<Streaming<Bytes>>) -> Self::Future {
        // One place is for the status, so that a client which has stalled does not see a success.
        let (responses, stream) = mpsc::channel(GNMI_WAITING_MAX + 1);
        if let (Some((method, session, memory)), Ok(last)) =
            (self.0.take(), responses.clone().try_reserve_owned())
        {
            tokio::spawn(boxed(async move {
                let call = GnmiCall { session, memory, responses };
                let result = call.run(method, request.into_inner()).await;
                call.session.give_back();
                if let Err(status) = result {
                    last.send(Err(shortened(&status)));
                }
            }));
        }
        ready(Ok(tonic::Response::new(ReceiverStream::new(stream))))
    }
}

/// A call of a user.
struct GnmiCall {
    session: SessionLease,
    memory: MemoryAccount,
    responses: mpsc::Sender<Result<Bytes, Status>>,
}

impl GnmiCall {
    async fn run(&self, method: Method, mut requests: Streaming<Bytes>) -> Result<(), Status> {
        let first = tokio::time::timeout(Duration::from_secs(HTTP_PATIENCE_S), requests.message())
            .await
            .unwrap_or(Ok(None))?;
        let first = first.ok_or_else(|| Status::invalid_argument("the request is missing"))?;
        let answer = async {
            match method {
                Method::Capabilities => self.send(self.capabilities().await.into()).await,
                Method::Get => self.send(Box::pin(self.get(first)).await?.into()).await,
                Method::Set => self.send(Box::pin(self.set(first)).await?.into()).await,
                Method::Subscribe => Box::pin(self.subscribe(first, requests)).await,
            }
        };
        let mut shutdown = self.session.service().shutdown();
        // A Set may commit, so it is never cut short.
        tokio::select! {
            result = answer => result,
            () = self.responses.closed(), if method != Method::Set => Ok(()),
            _ = self.session.ended(), if method != Method::Set => Err(Status::unavailable("the session was ended")),
            () = shutdown.requested(), if method == Method::Subscribe => Err(Status::unavailable("this node stops: subscribe at another member, or later")),
        }
    }

    async fn send(&self, response: Bytes) -> Result<(), Status> {
        let sent = self
            .responses
            .send_timeout(Ok(response), self.session.service().limits().write_stall_timeout)
            .await;
        sent.map_err(|_unsent| {
            Status::resource_exhausted("the client has read nothing for too long")
        })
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

struct AsBytes;

impl Codec for AsBytes {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for AsBytes {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put_slice(&message);
        Ok(())
    }
}

impl Decoder for AsBytes {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }
}
