//! Calls the managers that applications name.

use super::call_home::{CallPlan, CallRules, HomeCall, HomeCaller};
use super::listener::{Protocol, TransportContext};
use super::stream::Keepalive;
use crate::service::applications::call_home::{HomeTarget, HomeTransport, RequestedCall};
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The default of `max-attempts` for keepalives in RFC 9644.
const KEEPALIVE_ATTEMPTS: u16 = 3;

/// Follows the targets for one transport, until the shutdown signal.
pub(super) async fn follow(
    transport: HomeTransport,
    protocol: Arc<dyn Protocol>,
    caller: HomeCaller,
    ctx: TransportContext,
) {
    let mut shutdown = ctx.shutdown.clone();
    let mut targets = caller.targets.watch();
    // A call ends when the sender of its plan is dropped.
    let mut calls: BTreeMap<_, (Arc<RequestedCall>, watch::Sender<Arc<CallPlan>>)> =
        BTreeMap::new();

    loop {
        let mut table = targets.borrow_and_update().clone();
        table.retain(|_, wanted| wanted.target.transport == transport);
        calls.retain(|key, (known, _)| {
            table.get(key).is_some_and(|it| Arc::ptr_eq(&it.progress, &known.progress))
        });

        for (key, wanted) in table {
            let plan = Arc::new(plan_of(&wanted, Arc::clone(&protocol)));
            match calls.get_mut(&key) {
                Some((known, _)) if Arc::ptr_eq(known, &wanted) => {}
                Some((known, sender)) => {
                    *known = wanted;
                    sender.send_replace(plan);
                }
                None => {
                    let (sender, plan) = watch::channel(plan);
                    ctx.tasks
                        .spawn(HomeCall { plan, caller: caller.clone(), ctx: ctx.clone() }.run());
                    calls.insert(key, (wanted, sender));
                }
            }
        }

        tokio::select! {
            () = shutdown.requested() => break,
            _ = targets.changed() => {}
        }
    }

    // The sessions of the calls end in their own time.
    for (_, plan) in calls.values() {
        plan.closed().await;
    }
}

fn plan_of(wanted: &RequestedCall, protocol: Arc<dyn Protocol>) -> CallPlan {
    let HomeTarget { address, interval_s, attempts, keepalive_s, keepalive_attempts, .. } =
        &wanted.target;
    let keepalive = |seconds| Keepalive {
        interval: Duration::from_secs(seconds),
        attempts: keepalive_attempts.map_or(KEEPALIVE_ATTEMPTS, u16::from),
    };
    let rules = CallRules {
        interval: interval_s.map(Duration::from_secs),
        failures_max: NonZeroU32::new(*attempts),
        keepalive: keepalive_s.map(keepalive),
        progress: Arc::clone(&wanted.progress),
    };
    CallPlan { rules, ..CallPlan::persistent(address.clone(), protocol) }
}
