//! The regular work for the applications: their reports to the other members, the paths that wait for
//! them, and the file in which the node remembers them.

use super::history::RunningHistory;
use super::record::ApplicationRecord;
use super::registry::Registry;
use crate::app_protocol::attach::Attach;
use crate::app_protocol::delivery::{BackgroundQuery, Event};
use crate::limits::{APPLICATIONS_REPORT_PAUSE_MS, APPLICATIONS_STORE_MS, REPORT_POLL_MS};
use crate::runtime::handle::AgentHandle;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::spawn_blocking;
use crate::runtime::{clock, memory};
use quorate_cluster::agent::event::SessionEvent;
use quorate_cluster::agent::sharing::ShareRequest;
use quorate_model::base::cluster::unapplied::{ApplicationReport, Fitness};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Does this work until the shutdown signal.
pub(crate) async fn run(applications: Registry, history: RunningHistory, mut shutdown: Shutdown) {
    tokio::select! {
        biased;
        () = shutdown.requested() => {}
        () = report_to_members(&applications, &history.agent) => {}
        () = complete_records(&applications, &history) => {}
        () = maintain_file(&applications, &history.agent) => {}
    }
}

/// Passes each change of the applications to the agent, which tells the other members (PROTOCOL E5).
async fn report_to_members(applications: &Registry, agent: &AgentHandle) {
    let mut last_reports = Vec::new();
    loop {
        let (is_alone, is_other_stuck) = {
            let cluster = &agent.view().cluster;
            let mut others = cluster.member_applications.iter();
            (
                cluster.members.len() <= 1,
                others.any(|(_, it)| matches!(it.fitness, Fitness::Stuck(_))),
            )
        };

        let mut reports = applications.reports(is_other_stuck);
        // A single node needs only its validators (PROTOCOL L19).
        if is_alone {
            let validator = |it: ApplicationReport| ApplicationReport {
                name: it.name,
                checks: it.checks,
                ..ApplicationReport::default()
            };
            reports =
                reports.into_iter().filter(|it| !it.checks.is_empty()).map(validator).collect();
        }
        if reports != last_reports {
            let event = SessionEvent::Share(ShareRequest::Applications(reports.clone()));
            // An agent that refuses it takes no part in the cluster any more.
            drop(agent.request(event).await);
            last_reports = reports;
            sleep(Duration::from_millis(APPLICATIONS_REPORT_PAUSE_MS)).await;
        }

        let pause_ms = if is_alone { APPLICATIONS_STORE_MS } else { REPORT_POLL_MS };
        tokio::select! {
            () = applications.signals.changed.notified() => {}
            () = clock::sleep_until_multiple(pause_ms), if applications.has_any() => {}
        }
    }
}

/// Runs the background queries of the records.
async fn complete_records(applications: &Registry, history: &RunningHistory) {
    loop {
        if history.has_caught_up() {
            applications.mark_caught_up();
        }

        let is_switch_near = history.schema.offered.get().is_some();
        let registered = applications.registered();
        let bytes_max = share_of_each_absent(&registered);
        for (record, attach) in registered {
            while let Some(background_query) =
                record.with(|it, now| it.next_background_query(now, is_switch_near))
            {
                // Under a stream of commits, the pending paths are outdated at once.
                let is_last = matches!(background_query, BackgroundQuery::Pending(..));
                record.handle(history.answer(&attach, background_query).await);
                if is_last {
                    break;
                }
            }
            record.handle(Event::MemoryLimitSet(bytes_max));
        }
        clock::sleep_until_multiple(APPLICATIONS_STORE_MS).await;
    }
}

/// All absent applications together may hold as much memory as one backlog.
fn share_of_each_absent(registered: &[(Arc<ApplicationRecord>, Arc<Attach>)]) -> u64 {
    let absent = registered.iter().filter(|(record, _)| record.is_absent()).count();
    memory::shares().backlog() / u64::try_from(absent).unwrap_or(u64::MAX).max(1)
}

async fn maintain_file(applications: &Registry, agent: &AgentHandle) {
    let mut had_any = false;
    loop {
        if std::mem::replace(&mut had_any, applications.has_any()) || had_any {
            applications.copy_released_validators(agent);
            let (applications, oldest) = (applications.clone(), agent.view().oldest_revision);
            // The write reports its own errors.
            drop(spawn_blocking(move || applications.store_if_changed(oldest)).await);
        }

        let pause = clock::sleep_until_multiple(APPLICATIONS_STORE_MS);
        let failure = async {
            applications.signals.failure.notified().await;
            sleep(Duration::from_millis(APPLICATIONS_REPORT_PAUSE_MS)).await;
        };
        tokio::select! {
            () = pause => {}
            () = failure, if had_any => {}
        }
    }
}
