//! The regular work for the applications: their reports to the other members, the paths that wait for
//! them, and the file in which the node remembers them.

use super::history::RunningHistory;
use super::registry::Registry;
use crate::application::delivery::Inquiry;
use crate::limits::{APPLICATIONS_REPORT_PAUSE_MS, APPLICATIONS_STORE_MS, REPORT_LOOK_MS};
use crate::runtime::clock;
use crate::runtime::handle::AgentHandle;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::spawn_blocking;
use quorate_cluster::agent::event::SessionEvent;
use quorate_cluster::agent::sharing::ShareRequest;
use quorate_model::base::unapplied::Fitness;
use std::time::Duration;
use tokio::time::sleep;

/// Does this work until the shutdown signal.
pub(crate) async fn run(applications: Registry, history: RunningHistory, mut shutdown: Shutdown) {
    tokio::select! {
        biased;
        () = shutdown.requested() => {}
        () = tell_members(&applications, &history.agent) => {}
        () = complete_records(&applications, &history) => {}
        () = keep_file(&applications) => {}
    }
}

/// Passes each change of the applications to the agent, which tells the other members (PROTOCOL E5).
async fn tell_members(applications: &Registry, agent: &AgentHandle) {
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

        let reports = if is_alone { Vec::new() } else { applications.reports(is_other_stuck) };
        if reports != last_reports {
            let event = SessionEvent::Share(ShareRequest::Applications(reports.clone()));
            // An agent that refuses it takes no part in the cluster any more.
            drop(agent.ask(event).await);
            last_reports = reports;
            sleep(Duration::from_millis(APPLICATIONS_REPORT_PAUSE_MS)).await;
        }

        let pause_ms = if is_alone { APPLICATIONS_STORE_MS } else { REPORT_LOOK_MS };
        tokio::select! {
            () = applications.signals.news.notified() => {}
            () = clock::next_multiple(pause_ms), if applications.has_any() => {}
        }
    }
}

/// Answers the inquiries of the records.
async fn complete_records(applications: &Registry, history: &RunningHistory) {
    loop {
        if history.has_caught_up() {
            applications.become_current();
        }

        let is_switch_near = history.schema.offered.get().is_some();
        for (record, attach) in applications.registered() {
            while let Some(inquiry) = record.with(|it, now| it.next_inquiry(now, is_switch_near)) {
                // Under a stream of commits, the pending paths are outdated at once.
                let is_last = matches!(inquiry, Inquiry::Pending(..));
                record.handle(history.answer(&attach, inquiry).await);
                if is_last {
                    break;
                }
            }
        }
        clock::next_multiple(APPLICATIONS_STORE_MS).await;
    }
}

async fn keep_file(applications: &Registry) {
    let mut had_any = false;
    loop {
        if std::mem::replace(&mut had_any, applications.has_any()) || had_any {
            let applications = applications.clone();
            // The write reports its own faults.
            drop(spawn_blocking(move || applications.store()).await);
        }

        let pause = clock::next_multiple(APPLICATIONS_STORE_MS);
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
