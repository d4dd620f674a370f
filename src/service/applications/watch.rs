//! The regular work for the applications: their reports to the other members, the paths that wait for
//! them, and the file in which the node remembers them.

use crate::limits::{APPLICATIONS_REPORT_PAUSE_MS, APPLICATIONS_STORE_MS, REPORT_LOOK_MS};
use crate::runtime::clock;
use crate::runtime::tasks::spawn_blocking;
use crate::service::SessionService;
use quorate_cluster::agent::event::SessionEvent;
use quorate_cluster::agent::sharing::ShareRequest;
use quorate_model::base::unapplied::Fitness;
use std::time::Duration;
use tokio::time::sleep;

/// Does this work until the shutdown signal.
pub(in crate::service) async fn run(sessions: SessionService) {
    let mut shutdown = sessions.shutdown();
    tokio::select! {
        biased;
        () = shutdown.requested() => {}
        () = tell_members(&sessions) => {}
        () = keep_records(&sessions) => {}
    }
}

/// Passes each change of the applications to the agent, which tells the other members (PROTOCOL E5).
async fn tell_members(sessions: &SessionService) {
    let applications = &sessions.applications;
    let mut last_reports = Vec::new();
    loop {
        let (is_alone, is_other_stuck) = {
            let cluster = sessions.cluster();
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
            drop(sessions.agent.ask(event).await);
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

async fn keep_records(sessions: &SessionService) {
    let applications = &sessions.applications;
    let mut had_any = false;
    loop {
        if sessions.has_caught_up() {
            applications.become_current();
        }

        for (record, attach) in applications.registered() {
            sessions.recall_versions(&record, &attach).await;
            sessions.note_outline(&record, &attach).await;
            if let Some((version, query)) = record.with(|it, now| it.pending_needed(now)) {
                let paths = sessions.changed_paths(&attach, query).await;
                record.with(|it, _| it.set_pending(version, paths));
            }
        }

        if std::mem::replace(&mut had_any, applications.has_any()) || had_any {
            let applications = applications.clone();
            // The write reports its own faults.
            drop(spawn_blocking(move || applications.store()).await);
        }
        clock::next_multiple(APPLICATIONS_STORE_MS).await;
    }
}
