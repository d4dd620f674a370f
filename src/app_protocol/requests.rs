//! The requests with which an application reads and edits as a user.

use super::message::{invalid, parameters, printable};
use quorate_model::base::ids::RequestDigest;
use quorate_model::base::limits::{SHORT_MESSAGE_BYTES, TRANSACTION_ID_CHARS_MAX};
use quorate_model::base::time::Timestamp;
use quorate_model::datastore::edit::Edit;
use quorate_model::document::{Operations, read_text};
use quorate_model::request::error::RequestError;
use quorate_model::request::filter::Filter;
use quorate_model::request::filter::xpath::by_module_names;
use quorate_model::request::operations::{
    ConfigSource, Datastore, IdempotencyKey, Request, TestOption,
};
use quorate_model::request::passwords::{CLEAR, with_prefixes};
use quorate_model::state::input::decoded::request_of_json;
use quorate_model::state::read::{Consistency, DataSource, Read};
use quorate_model::state::server::Server;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::xpath::{Narrowing, Origins, RetrievalMode};
use serde::Deserialize;
use serde_json::value::RawValue;
use sha2::{Digest as _, Sha256};

/// The request `get`.
#[derive(Debug)]
pub(crate) struct Get {
    pub(crate) read: Read,
    pub(crate) consistency: Option<Consistency>,
    /// Set if the data are those of a change that the application is asked about.
    pub(crate) open_change: Option<(u64, ChangeSide)>,
}

/// The configuration without or with a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ChangeSide {
    Before,
    After,
}

/// The request `call`.
#[derive(Deserialize)]
pub(crate) struct CallParameters<'a> {
    pub(crate) path: String,
    #[serde(borrow)]
    pub(crate) input: Option<&'a RawValue>,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum DatastoreName {
    #[default]
    Running,
    Candidate,
    Operational,
}

#[derive(Deserialize)]
struct GetParameters {
    #[serde(default)]
    datastore: DatastoreName,
    path: Option<String>,
    xpath: Option<String>,
    consistency: Option<Consistency>,
    question: Option<u64>,
    side: Option<ChangeSide>,
    #[serde(default)]
    defaults: bool,
}

#[derive(Deserialize)]
struct EditParameters<'a> {
    #[serde(default)]
    datastore: DatastoreName,
    #[serde(borrow)]
    edits: &'a RawValue,
    transaction: Option<String>,
    #[serde(rename = "transaction-age")]
    age_s: Option<u32>,
}

impl Get {
    /// Returns whether the parameters ask for a side of a change.
    pub(crate) fn reads_open_change(params: &str) -> bool {
        parameters(params).is_ok_and(|it: GetParameters| it.question.is_some())
    }

    /// Parses the parameters. For access control, the request is a `<get-config>`, or a `<get-data>`
    /// if it reads the operational datastore.
    ///
    /// # Errors
    /// A parameter is wrong.
    pub(crate) fn parse(schema: &Schema, params: &str) -> Result<Self, RequestError> {
        let GetParameters { datastore, path, xpath, consistency, question, side, defaults } =
            parameters(params)?;
        let filter = match (path, xpath) {
            (Some(_), Some(_)) => return Err(invalid("path and xpath exclude each other")),
            (Some(path), None) if path == "/" => None,
            (Some(text), None) | (None, Some(text)) => Some(filter(schema, &text)?),
            (None, None) => None,
        };
        if question.is_some() != side.is_some() {
            return Err(invalid("question and side must be used together"));
        }
        let mode = if defaults { RetrievalMode::ReportAll } else { RetrievalMode::Explicit };
        let read = match datastore {
            DatastoreName::Running => Read::GetConfig { source: Datastore::Running, filter, mode },
            _ if question.is_some() => return Err(invalid("a question is always about running")),
            DatastoreName::Candidate => {
                Read::GetConfig { source: Datastore::Candidate, filter, mode }
            }
            DatastoreName::Operational => {
                let source = DataSource::Operational(Origins::Hidden);
                Read::GetData { source, filter, mode, narrowing: Narrowing::default() }
            }
        };
        Ok(Self { read, consistency, open_change: question.zip(side) })
    }
}

fn filter(schema: &Schema, text: &str) -> Result<Filter, RequestError> {
    by_module_names(schema, text).map_err(|error| invalid(printable(&error)))
}

/// Parses the `call` of an operation of the module `ietf-netconf`.
///
/// # Errors
/// The operation carries data, or its input is wrong.
pub(crate) fn control(server: &Server, name: &str, input: &str) -> Result<Request, RequestError> {
    let offered = [
        "lock",
        "unlock",
        "commit",
        "cancel-commit",
        "discard-changes",
        "validate",
        "kill-session",
    ];
    if !offered.contains(&name) {
        let names = offered.join(", ");
        return Err(RequestError::not_supported(format!(
            "use get or edit, or call one of {names}"
        )));
    }
    if input.len() > SHORT_MESSAGE_BYTES {
        return Err(invalid(format!("the input is longer than {SHORT_MESSAGE_BYTES} bytes")));
    }
    let input: serde_json::Value =
        serde_json::from_str(input).map_err(|error| invalid(error.to_string()))?;
    let config = input.pointer("/source/config").filter(|it| name == "validate" && it.is_object());
    if let Some(config) = config {
        let edit = read_text(&config.to_string(), &server.schema, Operations::Forbidden);
        let edit = edit.map_err(|error| invalid(printable(&error.to_string())))?;
        return Ok(Request::Validate { source: ConfigSource::Inline(edit) });
    }
    request_of_json(server.features, name, input)
}

/// Parses the parameters of an `edit` that arrived at the time `came`. Returns the request, and the
/// name that the application gave it.
///
/// # Errors
/// A parameter is wrong, or the datastore cannot be edited.
pub(crate) fn edit(
    server: &Server,
    params: &str,
    came: Timestamp,
) -> Result<(Request, Option<IdempotencyKey>), RequestError> {
    let EditParameters { datastore, edits, transaction, age_s } = parameters(params)?;
    let target = match datastore {
        DatastoreName::Running if server.features.writable_running => Datastore::Running,
        DatastoreName::Candidate if server.features.candidate => Datastore::Candidate,
        DatastoreName::Running | DatastoreName::Candidate | DatastoreName::Operational => {
            return Err(RequestError::not_supported("this datastore cannot be edited"));
        }
    };
    let is_name = |name: &String| {
        (1..=TRANSACTION_ID_CHARS_MAX).contains(&name.chars().count()) && printable(name) == *name
    };
    if !transaction.as_ref().is_none_or(is_name) {
        let limit = TRANSACTION_ID_CHARS_MAX;
        return Err(invalid(format!("transaction must have 1 to {limit} printable characters")));
    }
    let edit = super::edits::edit_of(&server.schema, edits.get())?;
    let name = |name| IdempotencyKey {
        name,
        age_s,
        received_at: came,
        request: digest(&with_prefixes(&server.schema, edits.get())),
    };
    let request = Request::EditConfig { target, test_option: TestOption::Unstated, edit };
    Ok((request, transaction.map(name)))
}

/// Parses the parameters of `initialize`.
///
/// # Errors
/// A parameter is wrong.
pub(crate) fn first_configuration(schema: &Schema, params: &str) -> Result<Edit, RequestError> {
    let EditParameters { edits, .. } = parameters(params)?;
    super::edits::edit_of(schema, edits.get())
}

/// Returns the digest by which a repeated edit is recognized. It leaves out passwords in clear text,
/// because guesses could be tested fast with it.
fn digest(edits: &str) -> RequestDigest {
    let mut hash = Sha256::new();
    for (at, chunk) in edits.split(CLEAR).enumerate() {
        let behind_password = chunk.split_once('"').map_or("", |(_, behind)| behind);
        hash.update(if at == 0 { chunk } else { behind_password });
    }
    RequestDigest(hash.finalize().first_chunk().copied().unwrap_or_default())
}
