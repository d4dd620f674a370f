//! The applications that a node knows before any of them has attached.

use crate::app_host::delivery::registry::Registry;
use crate::app_protocol::attach::Attach;
use crate::daemon::configuration::Settings;
use quorate_cluster::agent::input::Input;
use quorate_cluster::storage::{Disk, MemberIdentity};
use quorate_model::yang::schema::Schema;
use serde_json::json;
use std::sync::Arc;
use tokio::sync::mpsc;

/// The module that only `quorate-linux` implements.
const LINUX: &str = "quorate-linux";

/// The connections of `quorate-linux` for which an ok waits, with the data that they apply.
const APPLIERS: [(&str, &[&str]); 2] = [
    (
        "linux",
        &["/ietf-interfaces:interfaces", "/ietf-routing:routing", "/ietf-system:system/hostname"],
    ),
    (
        "linux-system",
        &[
            "/ietf-system:system/clock",
            "/ietf-system:system/dns-resolver",
            "/ietf-system:system/ntp",
        ],
    ),
];

/// Returns the required applications, those that come with the agent, and those of earlier starts.
pub(super) fn registry(
    settings: &Settings,
    schema: &Schema,
    answers: mpsc::Sender<Input>,
    disk: &Arc<dyn Disk>,
    identity: &MemberIdentity,
) -> Registry {
    let required = settings.applications.required.iter().map(|it| &*it.name);
    let mut applications = Registry::new(answers, required);
    if settings.cluster.leads {
        expect(schema, &applications);
    }

    applications.remember_on(
        Arc::clone(disk),
        schema,
        (identity.lineage.0, identity.incarnation.0),
    );
    applications.retire(&settings.applications.retired);
    applications
}

/// Lets the reply to a commit say that `quorate-linux` has not applied it, also before its first `attach`.
fn expect(schema: &Schema, applications: &Registry) {
    if !schema.module_by_name(LINUX).is_some_and(|module| schema.module(module).implemented) {
        return;
    }

    for (name, paths) in APPLIERS {
        let attach = |paths: &[&str]| {
            let subscriptions = Vec::from_iter(paths.iter().map(|path| json!({ "path": path })));
            let parameters =
                json!({ "protocol": 3, "application": name, "subscriptions": subscriptions });
            Attach::parse(schema, &parameters.to_string()).ok()
        };

        // Some of these nodes depend on a feature.
        let known = Vec::from_iter(paths.iter().copied().filter(|path| attach(&[path]).is_some()));
        attach(&known).into_iter().for_each(|attach| applications.expect(attach));
    }
}
