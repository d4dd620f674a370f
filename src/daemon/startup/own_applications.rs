//! The applications that come with the agent.

use crate::application::attach::Attach;
use crate::device::registry::Registry;
use quorate_model::yang::schema::Schema;
use serde_json::json;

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

/// Lets the reply to a commit say that `quorate-linux` has not applied it, also before its first `attach`.
pub(super) fn expect(schema: &Schema, applications: &Registry) {
    if !schema.module_by_name(LINUX).is_some_and(|module| schema.module(module).implemented) {
        return;
    }

    for (name, paths) in APPLIERS {
        let attach = |paths: &[&str]| {
            let subscriptions = Vec::from_iter(paths.iter().map(|path| json!({ "path": path })));
            let parameters = json!({ "protocol": 1, "application": name, "subscriptions": subscriptions, "wait": true });
            Attach::parse(schema, &parameters.to_string()).ok()
        };

        // Some of these nodes depend on a feature.
        let known = Vec::from_iter(paths.iter().copied().filter(|path| attach(&[path]).is_some()));
        attach(&known).into_iter().for_each(|attach| applications.expect(attach));
    }
}
