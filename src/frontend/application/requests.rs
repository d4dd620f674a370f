//! Answers the requests with which an application reads, edits and calls as a user.

use crate::app_host::delivery::mailbox::Mailbox;
use crate::app_host::delivery::registration::AppRegistration;
use crate::app_host::link::ApplicationLink;
use crate::app_host::output::QueuedMessage;
use crate::app_protocol::accounts::AccountRules;
use crate::app_protocol::attach::has_node;
use crate::app_protocol::call_home::HomeTarget;
use crate::app_protocol::calls::{call_of, notification_of};
use crate::app_protocol::changes::ChunkSink;
use crate::app_protocol::message::{self, ApplicationRequest, invalid, parameters, printable};
use crate::app_protocol::requests;
use crate::app_protocol::requests::{CallParameters, Get};
use crate::limits::APPLICATION_PART_BYTES;
use crate::policy::incoming::Incoming;
use crate::policy::startup::Save;
use crate::runtime::clock;
use crate::service::ClientSession;
use crate::service::applications::secrets::{record_discarded, update_outcome};
use crate::service::read::reads::{Answered, ReadOptions};
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use portable_atomic::{AtomicU64, Ordering};
use quorate_cluster::limits::OWN_VERDICT_WAIT_MS;
use quorate_model::base::cluster::validators::Exemption;
use quorate_model::base::ids::Revision;
use quorate_model::base::limits::SHORT_MESSAGE_BYTES;
use quorate_model::base::steps::Steps;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{ClusterRequest, Datastore, IdempotencyKey, Request};
use quorate_model::state::input::decoded::Invocation;
use quorate_model::state::read::ReadOutput;
use quorate_model::state::server::Server;
use quorate_model::yang::json::print::{JsonPrinter, object_text};
use serde::Deserialize;
use serde_json::json;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// The beginning of the paths of NETCONF's own operations.
const NETCONF: &str = "/ietf-netconf:";
/// The beginning of the paths of the cluster's operations.
const CLUSTER: &str = "/quorate-cluster:";

/// An application as a user.
pub(super) struct ApplicationUser {
    /// It opens with the first request that needs it, so that applications can attach before NETCONF opens.
    pub(super) session: ClientSession,
    pub(super) link: ApplicationLink,
    pub(super) rules: Arc<AccountRules>,
    /// `None` unless the application takes part.
    pub(super) mailbox: Option<Arc<Mailbox>>,
    /// The id of the last validation for which a request has waited.
    pub(super) awaited_validation: AtomicU64,
    /// The offered models, if the application already uses them.
    pub(super) offered_server: Option<Arc<Server>>,
}

/// Returns whether a request goes to the agent. Those are carried out one after the other.
pub(super) fn is_for_agent(request: &ApplicationRequest) -> bool {
    let is_of_agent =
        |call: CallParameters<'_>| call.path.starts_with(NETCONF) || call.path.starts_with(CLUSTER);
    matches!(&*request.method, "edit" | "initialize")
        || request.method == "call" && parameters(&request.params).is_ok_and(is_of_agent)
}

/// Returns whether an `edit` or the `call` of a commit also saves running to startup.
fn save_of(params: &str) -> Result<Save, RequestError> {
    #[derive(Deserialize)]
    struct SaveParameters {
        save: Option<bool>,
    }
    let SaveParameters { save } = parameters(params)?;
    Ok(if save == Some(false) { Save::No } else { Save::Yes })
}

/// Returns the members of the result of a change.
fn result_of(accepted: &Accepted) -> serde_json::Map<String, serde_json::Value> {
    let mut result = serde_json::Map::new();
    result.extend(
        accepted.unchecked_by.as_ref().map(|names| ("unchecked-by".to_owned(), json!(names))),
    );
    if let Some(unapplied) = &accepted.unapplied {
        result.insert("applied".to_owned(), json!(false));
        result.insert("application".to_owned(), json!(unapplied.applications()));
        result.extend(unapplied.members().map(|members| ("member".to_owned(), json!(members))));
    }
    result
}

/// The parameters of `applied`.
#[derive(Deserialize)]
struct LaterOutcome {
    revision: u64,
    error: Option<String>,
}

/// The parameters of `discarded`.
#[derive(Deserialize)]
struct DiscardedChange {
    message: String,
}

/// Takes the requests `applied`, `lost` and `discarded`, which tell of the device. Returns the response.
pub(super) async fn report_of_device(
    user: &ApplicationUser,
    registration: Option<&AppRegistration>,
    ApplicationRequest { id, method, params }: &ApplicationRequest,
) -> Vec<u8> {
    let schema = user.session.schema();
    let noted = match registration {
        Some(registration) if method == "lost" => {
            registration.record_loss(&user.server_of_changes().schema, params)
        }
        Some(registration) if method == "discarded" => match parameters(params) {
            Ok(DiscardedChange { message }) => {
                record_discarded(&user.session, &registration.record, &message).await;
                Ok(())
            }
            Err(error) => Err(error),
        },
        Some(registration) => match parameters(params) {
            Ok(LaterOutcome { revision, error }) => {
                update_outcome(&user.session, &registration.record, Revision(revision), error)
                    .await;
                Ok(())
            }
            Err(error) => Err(error),
        },
        None => Err(invalid("this application has attached without subscriptions")),
    };
    noted
        .map_or_else(|error| message::refusal(id, &error, schema), |()| message::response(id, "{}"))
}

impl ApplicationUser {
    /// Returns the server with the models in which the application gets its changes.
    pub(super) fn server_of_changes(&self) -> &Arc<Server> {
        self.offered_server.as_ref().unwrap_or(self.session.service().server())
    }

    /// Carries out a request, and returns its response.
    pub(super) async fn answer(&self, request: ApplicationRequest) -> QueuedMessage {
        self.session.service().await_receipts().await;

        let ApplicationRequest { id, method, params } = request;
        let response = |result: String| QueuedMessage::Line(message::response(&id, &result));
        let mark = (method != "get").then(|| self.session.failure_mark());
        let answer = match &*method {
            "get" => self.get(&id, params).await,
            "edit" => self.edit(params).await.map(response),
            "initialize" => self.initialize(params).await.map(response),
            "call" => self.call(&params).await.map(response),
            "has-node" => has_node(&self.server_of_changes().schema, &params).map(response),
            "await-reply" => self.await_reply(&params).await.map(response),
            "call-home" => self.call_home(&params).map(response),
            "withdraw" => self.withdraw(&params).await.map(response),
            "coverage" => self.coverage().await.map(response),
            "state" => Err(invalid("this application has attached without states")),
            "attach" => Err(invalid("this connection is already attached")),
            _ => Ok(QueuedMessage::Line(message::unknown_method(&id))),
        };
        if let Err(error) = &answer {
            self.session.log_failure(mark, &method, std::slice::from_ref(error));
        }

        let schema = self.session.schema();
        answer.unwrap_or_else(|error| QueuedMessage::Line(message::refusal(&id, &error, schema)))
    }

    /// Carries out a `notify`. It waits until `previous` is closed, and closes `done` when the next one
    /// may follow. So events keep their order, although they share a sync.
    pub(super) async fn notify(
        &self,
        ApplicationRequest { id, params, .. }: ApplicationRequest,
        previous: oneshot::Receiver<()>,
        done: oneshot::Sender<()>,
    ) -> QueuedMessage {
        previous.await.unwrap_or_default();
        QueuedMessage::Line(match self.publish(params, done).await {
            Ok(is_stored) => {
                message::response(&id, if is_stored { "{}" } else { "{\"stored\":false}" })
            }
            Err(error) => message::refusal(&id, &error, self.session.schema()),
        })
    }

    async fn publish(
        &self,
        params: String,
        done: oneshot::Sender<()>,
    ) -> Result<bool, RequestError> {
        let (trusted, seed) =
            (self.session.trusted(&self.rules, "send notifications")?, self.session.seed());
        let parsed =
            self.parse(params, move |it, params| notification_of(&it.schema, seed, params));
        match parsed.await? {
            (event, None) => trusted.notify(self.link.name(), event, || drop(done)).await,
            (event, Some(id)) => {
                trusted.notify_session(self.link.name(), event, id).await.map(|()| false)
            }
        }
    }

    /// Parses parameters, on another thread if they are long.
    async fn parse<T: Send + 'static>(
        &self,
        params: String,
        parse: impl FnOnce(&Server, &str) -> T + Send + 'static,
    ) -> T {
        if params.len() <= SHORT_MESSAGE_BYTES {
            return parse(self.session.service().server(), &params);
        }
        let server = Arc::clone(self.session.service().server());
        self.session.work(move || parse(&server, &params)).await
    }

    async fn get(&self, id: &str, params: String) -> Result<QueuedMessage, RequestError> {
        let server = match &self.offered_server {
            Some(server) if Get::reads_open_change(&params) => server,
            Some(_) | None => self.session.service().server(),
        };
        let schema = Arc::clone(&server.schema);
        let get = self.parse(params, move |_, params| Get::parse(&schema, params));
        let Get { read, consistency, open_change: question } = get.await?;
        let Answered { output, cluster, incomplete, is_stale, .. } = match question {
            None => {
                self.session
                    .read(read, ReadOptions { consistency, ..ReadOptions::default() })
                    .await?
            }
            Some(question) => {
                self.session.read_open_change(read, server, &self.link, question).await?
            }
        };
        let revision = cluster.revision;
        let (ReadOutput::Tree(tree, late) | ReadOutput::Data(tree, late, ..)) = output else {
            return Err(invalid("the result is not data"));
        };
        let schema = Arc::clone(&server.schema);
        let mut missing = String::new();
        if !incomplete.is_empty() {
            missing = format!("\"incomplete\":{},", json!(incomplete));
        }
        if is_stale {
            missing.push_str("\"stale\":true,");
        }
        let head =
            format!("{}{{\"revision\":{revision},{missing}\"data\":", message::before_result(id));
        let copies = self.session.take_copies();
        Ok(QueuedMessage::Unprinted(Box::new(move |steps: &Steps<'_>, sink: ChunkSink<'_>| {
            let _counted_until_sent = &copies;
            let mut out = head.clone().into_bytes();
            let progress = &mut |out: &mut Vec<u8>| {
                steps.take(1)?;
                if out.len() < APPLICATION_PART_BYTES { Ok(()) } else { sink(std::mem::take(out)) }
            };
            JsonPrinter { schema: &schema, late: &late, out: &mut out, progress }
                .object(None, tree.root.as_ref())?;
            out.push(b'}');
            out.extend_from_slice(message::END.as_bytes());
            Ok(out)
        })))
    }

    async fn edit(&self, params: String) -> Result<String, RequestError> {
        let came = clock::now();
        let parse =
            move |it: &Server, params: &str| (requests::edit(it, params, came), save_of(params));
        let (edit, save) = self.parse(params, parse).await;
        let (request, name) = edit?;
        self.submit_to_agent(request, name, save?).await
    }

    async fn await_reply(&self, params: &str) -> Result<String, RequestError> {
        #[derive(Deserialize)]
        struct ReplyParameters {
            question: u64,
        }
        let ReplyParameters { question } = parameters(params)?;
        self.link.await_reply(question).await?;
        Ok("{}".to_owned())
    }

    fn call_home(&self, params: &str) -> Result<String, RequestError> {
        let trusted = self.session.trusted(&self.rules, "set targets for call home")?;
        let targets = trusted.call_home(self.link.name(), HomeTarget::parse_all(params)?)?;
        Ok(json!({ "targets": targets }).to_string())
    }

    async fn withdraw(&self, params: &str) -> Result<String, RequestError> {
        #[derive(Deserialize)]
        struct WithdrawParameters {
            application: Option<String>,
        }
        self.session.trusted(&self.rules, "withdraw a validator")?;
        let WithdrawParameters { application } = parameters(params)?;

        let name = application.as_deref().unwrap_or(self.link.name());
        self.session.service().withdraw_validator(name).await;
        tracing::info!(application = printable(name), by = self.link.name(), "validator withdrawn");
        Ok("{}".to_owned())
    }

    /// Returns the options of a change. The application need not be present to see its own edit.
    fn options_of(
        &self,
        name: Option<IdempotencyKey>,
        save: Save,
        edits_running: bool,
    ) -> RequestOptions {
        let mut options = RequestOptions { transaction: name, ..RequestOptions::new(save) };
        // Every other account can attach with any name.
        if edits_running && self.rules.trusts(&self.session.client().identity) {
            options.conditions.exemption = Some(Exemption::Author(self.link.name().to_owned()));
        }
        options
    }

    async fn coverage(&self) -> Result<String, RequestError> {
        let trusted = self.session.trusted(&self.rules, "see the coverage")?;
        Ok(json!(trusted.gaps().await).to_string())
    }

    async fn initialize(&self, params: String) -> Result<String, RequestError> {
        let trusted = self.session.trusted(&self.rules, "write the first configuration")?;
        let edit =
            self.parse(params, |it, params| requests::first_configuration(&it.schema, params));
        let is_written = trusted.initialize(edit.await?).await?;
        Ok(json!({ "written": is_written }).to_string())
    }

    async fn call(&self, params: &str) -> Result<String, RequestError> {
        let CallParameters { path, input } = parameters(params)?;
        let input = input.map_or("{}", |input| input.get());
        match path.strip_prefix(NETCONF) {
            Some(name) => {
                let request = requests::control(self.session.service().server(), name, input)?;
                self.submit_to_agent(request, None, save_of(params)?).await
            }
            None => self.call_device(path, input.to_owned()).await,
        }
    }

    async fn call_device(&self, path: String, input: String) -> Result<String, RequestError> {
        let seed = self.session.seed();
        let call = self.parse(input, move |it, input| call_of(&it.schema, seed, &path, input));
        let call = match Invocation::from_call(self.session.service().server(), call.await?)? {
            Invocation::Call(call) => call,
            Invocation::Cluster(request) => return Box::pin(self.call_cluster(request)).await,
            Invocation::Request(_) => {
                return Err(invalid("this is not an operation of the device"));
            }
        };
        let operation = call.operation;
        let output = Box::pin(self.session.call(call)).await?;
        let schema = Arc::clone(self.session.schema());
        let print = move || {
            format!("{{\"output\":{}}}", object_text(&schema, Some(operation), output.as_ref()))
        };
        Ok(self.session.work(print).await)
    }

    async fn call_cluster(&self, request: ClusterRequest) -> Result<String, RequestError> {
        if request.needs_console() {
            return Err(RequestError::not_supported("this operation needs the local socket"));
        }
        let waits_for_validation = matches!(request, ClusterRequest::Rollback { .. });
        if waits_for_validation {
            self.wait_for_own_validation().await?;
        }

        let outcome = tokio::select! {
            biased;
            outcome = self.session.cluster(request, RequestOptions::new(Save::Yes)) => outcome,
            never = self.refuse_stuck_validations(), if waits_for_validation => match never {},
        };
        let accepted = outcome.map_err(NotAccepted::into_first)?;

        let mut result = result_of(&accepted);

        // All these leafs are strings in JSON (RFC 7951, 6.1).
        let output = serde_json::Value::from_iter(accepted.output.unwrap_or_default());
        result.insert("output".to_owned(), output);
        Ok(json!(result).to_string())
    }

    async fn submit_to_agent(
        &self,
        request: Request,
        name: Option<IdempotencyKey>,
        save: Save,
    ) -> Result<String, RequestError> {
        let edits_running =
            matches!(request, Request::EditConfig { target: Datastore::Running, .. });
        let waits_for_validation = request.changes_running()
            || matches!(
                request,
                Request::Validate { .. } | Request::Lock { target: Datastore::Running }
            );
        if waits_for_validation {
            self.wait_for_own_validation().await?;
        }
        let session = self.session.open().await?;
        let options = self.options_of(name, save, edits_running);
        // A commit is not the application's own change, because others can edit the candidate.
        let mailbox = self.mailbox.as_ref().filter(|_| edits_running);
        mailbox.inspect(|mailbox| mailbox.set_editing(Some(session.id)));
        let outcome = tokio::select! {
            biased;
            outcome = self.session.request(Incoming::unmarked(request), options) => outcome,
            never = self.refuse_stuck_validations(), if waits_for_validation => match never {},
        };
        mailbox.inspect(|mailbox| mailbox.set_editing(None));
        let accepted = outcome.map_err(NotAccepted::into_first)?;
        Ok(json!(result_of(&accepted)).to_string())
    }

    /// Breaks a circle of waits while a request of the application is open. The request may come from
    /// its `commit`, and wait for a validation request that it gets only after this `commit`. If the
    /// validation waited for its deadline, the application would be late, and later changes would pass it by.
    async fn refuse_stuck_validations(&self) -> Infallible {
        let open_calls = self.link.open_changes();
        loop {
            let before = self.link.open_commit();
            tokio::time::sleep(Duration::from_millis(OWN_VERDICT_WAIT_MS)).await;
            if before.is_none() || before != self.link.open_commit() {
                continue;
            }
            let sent: Vec<_> = open_calls.borrow().iter().filter_map(|it| it.validation).collect();
            let unsent = self.mailbox.iter().flat_map(|mailbox| mailbox.take_validations());

            for call in sent.into_iter().chain(unsent) {
                let reason =
                    "it is making a change of its own while it applies an earlier one: try again";
                self.session.service().applications().refuse_validation(call, reason);
            }
        }
    }

    /// Waits a moment until the application has answered its open validation request. The two requests
    /// may have crossed. If it does not answer, it is probably waiting for this request, which in turn
    /// would wait for the validation.
    async fn wait_for_own_validation(&self) -> Result<(), RequestError> {
        let mut open_calls = self.link.open_changes();
        let validation =
            open_calls.borrow().front().filter(|it| it.validation.is_some()).map(|it| it.id);
        let Some(id) = validation else { return Ok(()) };
        let answered = open_calls.wait_for(|it| it.iter().all(|open| open.id != id));
        // Wait only once for each validation: its answer may be unread behind many requests.
        let is_new = self.awaited_validation.swap(id, Ordering::Relaxed) != id;
        if is_new && timeout(Duration::from_millis(OWN_VERDICT_WAIT_MS), answered).await.is_ok() {
            return Ok(());
        }
        let message = format!("answer request {id} before you change running");
        Err(RequestError::new(ErrorType::Protocol, ErrorTag::InUse, message)
            .tagged("quorate:question-open"))
    }
}
