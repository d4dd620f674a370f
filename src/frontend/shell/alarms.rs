//! Collects the alarms of the agents and of the device on each member.

use super::print::{STALE_WARNING, tree_of};
use super::{ShellResult, ShellSession};
use crate::limits::{MEMBER_ANSWER_S, STATUS_ALARMS_MS};
use crate::runtime::clock;
use crate::service::read::reads::ReadOptions;
use crate::status::show::{self, status_in};
use quorate_model::state::operational::ietf_alarms;
use quorate_model::state::read::Read;
use quorate_model::yang::xpath::RetrievalMode;
use quorate_protocols::shell::ShellError;
use quorate_protocols::shell::grammar::words::printable;
use quorate_protocols::shell::output::alarms::{
    AlarmTable, DEVICE_ALARMS, NO_PROVIDER, SHOW_DEVICE_ALARMS,
};
use quorate_protocols::shell::output::pipes::DataFormat;
use quorate_protocols::shell::output::reports::CLUSTER_STATE;
use quorate_protocols::shell::output::show::Lines;
use std::time::Duration;
use tokio::time::timeout;

impl ShellSession<'_> {
    /// Returns the lines of `show alarms`.
    pub(super) async fn alarms(&mut self) -> ShellResult<Lines> {
        let mut table = AlarmTable::default();
        table.add_of_agents(self.schema, &self.state(CLUSTER_STATE).await?);
        self.add_alarms_of_devices(&mut table).await?;

        table.gaps().iter().for_each(|gap| self.complain(gap.clone()));
        Ok(Box::new(table.lines().into_iter()))
    }

    /// Returns the lines of `show cluster`.
    pub(super) async fn cluster_report(&mut self, format: DataFormat) -> ShellResult<Lines> {
        let state = status_in(self.schema, self.state(CLUSTER_STATE).await?, clock::wall());

        let mut table = AlarmTable::merging();
        let within = Duration::from_millis(STATUS_ALARMS_MS);
        match timeout(within, self.add_alarms_of_devices(&mut table)).await {
            Ok(added) => added?,
            Err(_late) => table.add_gap("a device", "it does not answer"),
        }

        let device = table.major();
        let lines = match (state, format) {
            (state, DataFormat::Json) => {
                let json = match state {
                    Some(state) => serde_json::to_string_pretty(&state.with_device(device)),
                    None => serde_json::to_string_pretty(&device),
                };
                json.unwrap_or_default().lines().map(|it| printable(it).into_owned()).collect()
            }
            (Some(state), _) => show::lines(&state.with_device(device)),
            (None, _) => device.lines(),
        };
        Ok(Box::new(lines.into_iter()))
    }

    async fn add_alarms_of_devices(&mut self, table: &mut AlarmTable) -> ShellResult {
        let has_device = ietf_alarms::node(self.schema).is_some();
        let mut members = if has_device { self.session.member_names() } else { Vec::new() };
        // A silent member must not hide the alarms of this one.
        members.sort_by_cached_key(|member| !self.session.is_on_member(member));

        for member in &members {
            let source =
                if members.len() > 1 { format!("device on {member}") } else { "device".to_owned() };

            // The other alarms are needed most when these cannot be read.
            if let Err(stop) = self.add_device_alarms(table, member, &source).await {
                table
                    .add_gap(&format!("the {source}"), &self.error_from(stop)?.messages.join("; "));
            }
        }
        Ok(())
    }

    async fn add_device_alarms(
        &mut self,
        table: &mut AlarmTable,
        member: &str,
        source: &str,
    ) -> ShellResult {
        let is_complete = if self.session.is_on_member(member) {
            let read =
                Read::Get { filter: self.filter(DEVICE_ALARMS)?, mode: RetrievalMode::Explicit };
            let options = ReadOptions { needs_no_majority: true, ..ReadOptions::default() };
            let answered = self.session.read(read, options).await?;
            table.add_of_device(self.schema, source, &tree_of(answered.output).root);
            answered.incomplete.is_empty()
        } else {
            let relayed = self.relay_with_warnings(member, SHOW_DEVICE_ALARMS.to_owned());
            let answer = timeout(Duration::from_secs(MEMBER_ANSWER_S), relayed).await;
            let (lines, warnings) =
                answer.map_err(|_late| ShellError::new("it does not answer"))??;
            table.add_printed(source, lines);
            warnings.iter().all(|warning| warning == STALE_WARNING)
        };

        if is_complete { Ok(()) } else { Err(ShellError::new(NO_PROVIDER).into()) }
    }
}
