use super::{Computations, FilterError, filter_threads};
use crate::runtime::computations::fair_queue::FairQueue;
use quorate_model::base::steps::Steps;
use quorate_model::state::read::{ReadResult, Reading};
use quorate_model::state::test_server::{ALL_FEATURES, answer_read, server, view};
use quorate_protocols::netconf::rpc::{Operation, parse};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// A filter that takes practically forever: each level multiplies the work by the number of nodes
/// in the YANG library.
const ENDLESS: &str = "//*[count(//*[count(//*[count(//*[count(//*)>0])>0])>0])>0]";

fn computations(filter_budget: Duration) -> Computations {
    Computations::new(Handle::current().into(), filter_budget)
}

fn reading(select: &str) -> Reading {
    let server = server(ALL_FEATURES);
    let message =
        format!("<rpc message-id='1'><get><filter type='xpath' select='{select}'/></get></rpc>");
    let rpc = parse(message.as_bytes(), &server.schema, server.features).unwrap();
    let Ok(Operation::Read(read)) = rpc.operation else { panic!("{message}") };
    Reading { read, server, view: Arc::new(view()), rights: None, device: Vec::new() }
}

async fn read(computations: &Computations, select: &str) -> Result<ReadResult, FilterError> {
    let reading = reading(select);
    let is_short = reading.is_short();
    computations.filter(&"a".into(), is_short, move |steps| answer_read(&reading, steps)).await
}

#[tokio::test]
async fn a_filter_ends_when_its_budget_is_used_up() {
    for budget in [Duration::from_millis(1), Duration::from_millis(50)] {
        let answer = read(&computations(budget), ENDLESS).await;
        assert_eq!(answer.err(), Some(FilterError::Budget(budget)));
    }
    let enough = computations(Duration::from_secs(3600));
    for select in ["/x", "//*", "//*[count(//*)>0]"] {
        assert!(read(&enough, select).await.is_ok(), "{select}");
    }
}

/// On a busy machine a filter gets little processor time.
#[tokio::test]
async fn a_filter_ends_when_it_has_taken_too_long_by_the_clock() {
    let limit = Duration::from_millis(1);
    let computations =
        Computations { filter_clock_limit: limit, ..computations(Duration::from_secs(3600)) };
    let answer = read(&computations, ENDLESS).await;
    assert_eq!(answer.err(), Some(FilterError::Clock(limit)));
    // All permits must be free again. Otherwise, this would wait forever.
    for queue in [&computations.medium_filters, &computations.long_filters] {
        let mut permits = Vec::new();
        for _ in 0..filter_threads() {
            permits.push(queue.acquire(&"b".into()).await.unwrap());
        }
    }
}

/// Runs a computation that only ends when its steps end. It reports its start and its end.
async fn until_stopped(
    computations: Computations,
    begun: oneshot::Sender<()>,
    stopped: oneshot::Sender<()>,
) {
    let permit = FairQueue::new(1, 0).acquire(&"a".into()).await.unwrap();
    let compute = |steps: &Steps<'_>| {
        begun.send(()).unwrap();
        while steps.take(1).is_ok() {}
        stopped.send(()).unwrap();
    };
    computations.run(permit, Duration::MAX, compute).await;
}

#[tokio::test]
async fn a_computation_stops_when_its_session_has_ended() {
    let (begun, has_begun) = oneshot::channel();
    let (stopped, has_stopped) = oneshot::channel();
    let session = tokio::spawn(until_stopped(computations(Duration::ZERO), begun, stopped));
    has_begun.await.unwrap();
    session.abort();
    has_stopped.await.unwrap();
}

#[tokio::test]
async fn a_panic_in_a_computation_ends_its_session() {
    let session = tokio::spawn(async {
        let permit = FairQueue::new(1, 0).acquire(&"a".into()).await.unwrap();
        computations(Duration::ZERO).run(permit, Duration::MAX, |_| panic!("on purpose")).await
    });
    assert!(session.await.unwrap_err().is_panic());
}
