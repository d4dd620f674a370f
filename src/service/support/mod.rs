//! The operation `get-support-archive`, and the recent log.

mod archive;
mod masking;
mod own_files;

use self::archive::SupportArchive;
use super::ClientSession;
use super::relay::{RelayKind, RelayedMessage};
use crate::limits::MEMBER_ANSWER_S;
use crate::runtime::log_output::recent_log;
use crate::service::read::reads::ReadOptions;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_model::request::access::operation_node;
use quorate_model::request::call::Call;
use quorate_model::request::error::RequestError;
use quorate_model::request::operations::{Datastore, ViewScope};
use quorate_model::state::operational::cluster;
use quorate_model::state::read::{Read, ReadOutput};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Child, Container};
use quorate_model::yang::xpath::RetrievalMode;
use quorate_protocols::shell::output::pipes::DataFormat;
use quorate_protocols::shell::output::show::data_lines;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

const OPERATION: &str = "get-support-archive";

/// The request for the files of a member, and the beginning of its reply, which continues in JSON.
const MARK: &[u8] = b"\0support";

/// The files in the folder of a member: the name and the text of each.
type MemberFiles = Vec<(String, String)>;

/// Returns whether a call is this operation.
pub(super) fn is_called(schema: &Schema, call: &Call) -> bool {
    operation_node(schema, cluster::MODULE, OPERATION) == Some(call.operation)
}

/// Answers the request of another member, if it asks for the files of this one.
pub(crate) async fn reply_to(session: &ClientSession, message: &[u8]) -> Option<RelayedMessage> {
    if message != MARK {
        return None;
    }

    let files = match session.authorize_cluster_operation(OPERATION).await {
        Ok(_) => Ok(Box::pin(own_files::collect(session)).await),
        Err(error) => Err(error.message),
    };
    let bytes = [MARK, &serde_json::to_vec(&files).unwrap_or_default()].concat();
    Some(RelayedMessage { bytes, is_error: files.is_err() })
}

impl ClientSession {
    /// Returns the last lines of the log of this member.
    pub(crate) async fn recent_log(&self) -> Result<Vec<String>, RequestError> {
        self.authorize_cluster_operation(OPERATION).await?;
        Ok(recent_log::lines())
    }

    /// Carries out the operation.
    pub(super) async fn support_archive(&self, call: Call) -> Result<Container, RequestError> {
        self.authorize_cluster_operation(OPERATION).await?;
        let has_configuration = !call.input.map_err(|error| *error)?.is_empty();

        let (mut archive, mut summary) = (SupportArchive::new(), Vec::new());
        for member in self.member_names() {
            let outcome = match Box::pin(self.files_of(&member)).await {
                Ok(files) => {
                    let folder = member.clone();
                    archive = self.work(move || archive.with_files(&folder, files)).await?;
                    "included".to_owned()
                }
                Err(reason) => format!("did not answer ({reason})"),
            };
            summary.push(format!("{member}: {outcome}"));
        }
        if has_configuration {
            archive = Box::pin(self.with_configuration(archive, &mut summary)).await?;
        }

        let summary = summary.join("\n");
        let files = vec![("summary.txt".to_owned(), format!("{summary}\n"))];
        let bytes = self.work(move || archive.with_files("", files)?.finish()).await?;

        let mut output = Container::default();
        for (leaf, value) in
            self.schema().output(call.operation).iter().zip([STANDARD.encode(bytes), summary])
        {
            output.set(*leaf, Child::Leaf(value.into()));
        }
        Ok(output)
    }

    /// Returns the names of all members. A node without a cluster is one, too.
    pub(crate) fn member_names(&self) -> Vec<String> {
        let cluster = self.service.cluster();
        let mut names = Vec::from_iter(cluster.members.iter().map(|member| member.name.clone()));
        if !names.contains(&cluster.node_name) {
            names.push(cluster.node_name.clone());
        }
        names
    }

    async fn files_of(&self, member: &str) -> Result<MemberFiles, String> {
        if self.is_on_member(member) {
            return Ok(own_files::collect(self).await);
        }

        let asked = self.relay(member, MARK.to_vec(), RelayKind::Read);
        let reply = timeout(Duration::from_secs(MEMBER_ANSWER_S), asked).await;
        let reply = reply.map_err(|_late| "it is too slow")?.map_err(|error| error.message)?;

        let files =
            reply.bytes.strip_prefix(MARK).and_then(|json| serde_json::from_slice(json).ok());
        files.unwrap_or_else(|| Err("its answer cannot be read".to_owned()))
    }

    /// Adds running once, or the view of each member if they differ.
    async fn with_configuration(
        &self,
        mut archive: SupportArchive,
        summary: &mut Vec<String>,
    ) -> Result<SupportArchive, RequestError> {
        let views = match self.exporting_member() {
            Some(_) => self.member_names().into_iter().map(Some).collect(),
            None => vec![None],
        };

        let mut masked = BTreeSet::new();
        for member in views {
            let read = Read::GetConfig {
                source: Datastore::Running,
                filter: None,
                mode: RetrievalMode::Explicit,
            };
            let scope = ViewScope { member: member.as_deref().map(Into::into), is_local: false };
            let answered = self.read(read, ReadOptions { scope, ..ReadOptions::default() }).await;
            let running = match answered.map(|answered| answered.output) {
                Ok(ReadOutput::Tree(tree, _) | ReadOutput::Data(tree, ..)) => tree.root,
                Ok(ReadOutput::Schema(_)) => Container::default(),
                Err(error) => {
                    summary.push(format!("The configuration is missing: {}", error.message));
                    break;
                }
            };

            let schema = Arc::clone(self.schema());
            let add = move || {
                let shown = schema.with_secrets_masked(running, &mut masked);
                let lines = || {
                    data_lines(
                        &schema,
                        shown.as_ref(),
                        &InstancePath::default(),
                        DataFormat::Braces,
                    )
                };
                let folder = member.unwrap_or_default();
                archive
                    .with_lines(&folder, "configuration.txt", &lines)
                    .map(|added| (added, masked))
            };
            (archive, masked) = self.work(add).await?;
        }

        for node in masked {
            summary.push(format!("Masked: {}", self.schema().path_names(node)));
        }
        Ok(archive)
    }
}
