//! The files in the folder of this member. A part that cannot be read has the reason in its place.

use super::MemberFiles;
use super::masking::masked;
use crate::runtime::clock;
use crate::runtime::host;
use crate::runtime::log_output::recent_log;
use crate::service::ClientSession;
use crate::service::read::reads::ReadOptions;
use crate::status::show;
use quorate_model::request::filter::xpath::by_module_names;
use quorate_model::state::operational::ietf_alarms;
use quorate_model::state::read::{Read, ReadOutput};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::tree::Container;
use quorate_model::yang::xpath::RetrievalMode;
use quorate_protocols::shell::output::alarms::{AlarmTable, DEVICE_ALARMS, NO_PROVIDER};
use quorate_protocols::shell::output::pipes::DataFormat;
use quorate_protocols::shell::output::reports::{CLUSTER_STATE, StateReport};
use quorate_protocols::shell::output::show::data_lines;
use std::time::Duration;
use tokio::time::timeout;

/// The wait for the agent or for an application. A hang may be the reason for the archive.
const COLLECT_TIMEOUT: Duration = Duration::from_secs(1);

const APPLICATIONS: &str = "/quorate-cluster:cluster-state/application";

pub(super) async fn collect(session: &ClientSession) -> MemberFiles {
    let (service, schema) = (session.service(), session.schema());
    let print = |root: Container, format| {
        text(data_lines(schema, root.as_ref(), &InstancePath::default(), format))
    };
    let report = |report: StateReport, root: Container| text(report.lines(schema, root.as_ref()));
    let status = |root| {
        let state = show::status_in(schema, root, clock::wall());
        text(state.as_ref().map(show::lines).unwrap_or_default())
    };

    let cluster = state(session, CLUSTER_STATE).await;
    let history = state(session, StateReport::History.path()).await;
    let applications = state(session, APPLICATIONS).await;
    let files = [
        ("version.txt", Ok(version())),
        ("status.txt", cluster.clone().map(status)),
        ("status.json", cluster.clone().map(|root| print(root, DataFormat::Json))),
        ("alarms.txt", Ok(alarms(session, cluster).await)),
        ("applications.txt", applications.map(|root| print(root, DataFormat::Braces))),
        ("history.txt", history.map(|root| report(StateReport::History, root))),
        ("metrics.txt", Ok(service.metrics(COLLECT_TIMEOUT).await)),
        ("log.txt", Ok(text(recent_log::lines()))),
        ("settings.json", Ok(service.node_files.settings.clone())),
    ];

    let or_reason = |reason| format!("This part cannot be read: {reason}\n");
    let files = files.map(|(name, content)| (name.to_owned(), content.unwrap_or_else(or_reason)));
    masked(session, files.into()).await
}

fn text(lines: impl IntoIterator<Item = String>) -> String {
    lines.into_iter().map(|line| line + "\n").collect()
}

fn version() -> String {
    let system = rustix::system::uname();
    let [kernel, machine] = [system.release(), system.machine()].map(|it| it.to_string_lossy());
    format!(
        "Quorate {}\nLinux {kernel} {machine}\nHost {}\n",
        env!("QUORATE_VERSION"),
        host::name()
    )
}

async fn alarms(session: &ClientSession, cluster: Result<Container, String>) -> String {
    let schema = session.schema();
    let mut table = AlarmTable::default();
    match cluster {
        Ok(root) => table.add_of_agents(schema, &root),
        Err(reason) => table.add_gap("the agent", &reason),
    }

    if ietf_alarms::node(schema).is_some() {
        match state_and_gaps(session, DEVICE_ALARMS).await {
            Ok((root, gaps)) => {
                table.add_of_device(schema, "device", &root);
                if !gaps.is_empty() {
                    table.add_gap("the device", NO_PROVIDER);
                }
            }
            Err(reason) => table.add_gap("the device", &reason),
        }
    }
    text(table.gaps().to_vec()) + &text(table.lines())
}

async fn state(session: &ClientSession, path: &str) -> Result<Container, String> {
    state_and_gaps(session, path).await.map(|(root, _)| root)
}

/// Also returns the paths whose providers have not answered.
async fn state_and_gaps(
    session: &ClientSession,
    path: &str,
) -> Result<(Container, Vec<String>), String> {
    let options = ReadOptions { needs_no_majority: true, ..ReadOptions::default() };
    let filter = Some(by_module_names(session.schema(), path)?);
    let read = session.read(Read::Get { filter, mode: RetrievalMode::Explicit }, options);

    let answered =
        timeout(2 * COLLECT_TIMEOUT, Box::pin(read)).await.map_err(|_late| "it takes too long")?;
    let answered = answered.map_err(|error| error.message)?;
    match answered.output {
        ReadOutput::Tree(tree, _) | ReadOutput::Data(tree, ..) => {
            Ok((tree.root, answered.incomplete))
        }
        ReadOutput::Schema(_) => Ok(Default::default()),
    }
}
