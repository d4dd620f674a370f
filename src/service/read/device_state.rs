//! Adds the state of the device to a read, and decides what the failure of a provider means for it.

use crate::app_host::pages::{PageEnd, PageReader, RequestedPages};
use crate::app_protocol::state::FailedProvider;
use crate::service::{ClientSession, SessionService};
use quorate_model::base::steps::Steps;
use quorate_model::nacm::rights::Rights;
use quorate_model::request::error::RequestError;
use quorate_model::request::filter::demand::Demand;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::state::operational::device::DeviceReport;
use quorate_model::state::operational::page_window::PageWindow;
use quorate_model::state::read::{Read, ReadOutput, Reading};
use quorate_model::yang::schema::{NodeId, Schema};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The state that a read lacks.
#[derive(Default)]
pub(super) struct StateGaps {
    /// The paths of the providers whose state is missing.
    pub(super) incomplete: Vec<String>,
    /// True if more than invalid values is missing.
    pub(super) may_lack_data: bool,
    /// Set if the read has only a page of its list.
    pub(super) page_end: Option<PageEnd>,
    failure: Option<Box<ProviderFailure>>,
}

/// The providers that have failed in a read that can still find other data.
struct ProviderFailure {
    demand: Demand,
    nodes: Vec<NodeId>,
    error: RequestError,
}

impl StateGaps {
    /// Fails if the read has not found what a failed provider may have.
    pub(super) fn check(&self, schema: &Schema, output: &ReadOutput) -> Result<(), RequestError> {
        match (self.failure.as_deref(), output) {
            (Some(failure), ReadOutput::Tree(tree, _) | ReadOutput::Data(tree, ..))
                if failure.demand.is_unanswered(schema, &failure.nodes, tree.root.as_ref()) =>
            {
                Err(failure.error.clone())
            }
            _ => Ok(()),
        }
    }
}

/// Adds the state of the device.
///
/// # Errors
/// The read asks for nothing but the state of failed providers.
pub(super) async fn with_device_state(
    session: &ClientSession,
    reading: Reading,
    pages: &RequestedPages,
) -> Result<(Reading, StateGaps), RequestError> {
    let schema = &*session.service.server.schema;
    let is_short = reading.is_short();
    let analyse = move || (reading.demand(), reading);
    let (demand, mut reading) = if is_short { analyse() } else { session.work(analyse).await };

    let rights = reading.rights.as_ref();
    let omits_state = match &reading.read {
        Read::GetData { narrowing, .. } => narrowing.config == Some(true),
        _ => false,
    };
    let is_wanted = |node| {
        rights.is_none_or(|rights| rights.may_read_all_of(node) != Some(false))
            && (schema.node(node).config || !omits_state)
            && (reading.read.is_operational() || schema.has_state(node))
    };
    let reader = PageReader { user: &session.user, rights };
    let state = session.service.device.gather_pages(reader, &demand, is_wanted, pages).await;

    let nodes = Vec::from_iter(state.failed.iter().map(|failed| failed.path.node));
    let mut missing = nodes.clone();
    missing.retain(|node| !state.answered.contains(node));
    let failure = match check_providers(session, &state.failed, rights) {
        Err(error) if demand.is_confined_to(schema, &missing) => return Err(error),
        Err(error) => Some(Box::new(ProviderFailure { demand, nodes, error })),
        Ok(()) => None,
    };

    let mut incomplete = Vec::new();
    for path in state.failed.iter().map(|failed| &failed.path).chain(&state.partial) {
        if hides_data(rights, path) {
            // The keys in the path are data, too.
            incomplete.push(schema.path_names(path.node));
        } else {
            incomplete.push(path.text.clone());
        }
    }
    incomplete.dedup();

    let may_lack_data = !incomplete.is_empty();
    for node in BTreeSet::from_iter(state.with_invalid) {
        if state.partial.iter().all(|path| path.node != node) {
            incomplete.push(schema.path_names(node));
        }
    }

    reading.device = state.reports;
    Ok((reading, StateGaps { incomplete, may_lack_data, page_end: state.page_end, failure }))
}

/// Returns the state of a read, without that of the configured entries outside its page.
pub(super) async fn state_for_page(
    session: &ClientSession,
    reading: &Reading,
    window: PageWindow,
) -> Vec<DeviceReport> {
    let (running, reports) = (reading.view.running.clone(), reading.device.clone());
    let narrow = move |service: &SessionService, steps: &Steps<'_>| {
        window.narrowed(&service.server.schema, &running, &reports, steps)
    };
    session.compute(narrow).await
}

/// Returns the error of the first failed provider. Its reason can contain data.
pub(in crate::service) fn check_providers(
    session: &ClientSession,
    failed: &[FailedProvider],
    rights: Option<&Arc<Rights>>,
) -> Result<(), RequestError> {
    let Some(mut failed) = failed.first().cloned() else { return Ok(()) };
    if hides_data(rights, &failed.path) {
        failed.path = KeyedPath::for_node(session.schema(), failed.path.node);
        if !failed.is_too_large && !failed.is_wrong_request {
            "`quorate applications` shows the reason".clone_into(&mut failed.reason);
        }
    }
    Err(failed.error(&session.service.server.schema))
}

fn hides_data(rights: Option<&Arc<Rights>>, path: &KeyedPath) -> bool {
    rights.is_some_and(|rights| rights.may_read_all_of(path.node) != Some(true))
}
