//! The metrics of a node, in the text format of Prometheus.

use super::alarms::tracker::DatedAlarm;
use super::cluster::pair::{CardRole, PairState};
use super::health::why_not_ready;
use super::server::Server;
use super::view::{ClusterState, NodePhase, Transport, View};
use portable_atomic::{AtomicU64, Ordering};
use std::fmt::{self, Display, Write as _};

/// The upper limits of the buckets of a histogram: in microseconds, and as text in seconds.
const BUCKETS: [(u64, &str); 11] = [
    (100, "0.0001"),
    (300, "0.0003"),
    (1_000, "0.001"),
    (3_000, "0.003"),
    (10_000, "0.01"),
    (30_000, "0.03"),
    (100_000, "0.1"),
    (300_000, "0.3"),
    (1_000_000, "1"),
    (3_000_000, "3"),
    (10_000_000, "10"),
];

/// Durations, counted by their length. Any thread can add one.
#[derive(Debug, Default)]
pub struct Durations {
    /// One counter for each bucket, and the last one for all longer durations.
    counts: [AtomicU64; BUCKETS.len() + 1],
    sum_us: AtomicU64,
}

impl Durations {
    /// Adds a duration in microseconds.
    pub fn add(&self, us: u64) {
        let bucket = BUCKETS.iter().position(|(limit, _)| us <= *limit).unwrap_or(BUCKETS.len());
        if let Some(count) = self.counts.get(bucket) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        self.sum_us.fetch_add(us, Ordering::Relaxed);
    }
}

/// The requests over HTTPS. The counters of RFC 6022 have only those of NETCONF.
#[derive(Debug, Default)]
pub struct WebRequests {
    pub restconf: RequestCounts,
    pub gnmi: RequestCounts,
}

/// The requests of one protocol.
#[derive(Debug, Default)]
pub struct RequestCounts {
    all: AtomicU64,
    failed: AtomicU64,
}

impl RequestCounts {
    /// Counts a request that has arrived.
    pub fn add_request(&self) {
        self.all.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a request that is answered with an error.
    pub fn add_error(&self) {
        self.failed.fetch_add(1, Ordering::Relaxed);
    }
}

/// The kind of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricKind {
    Gauge,
    /// A number that only grows. The name must end with `_total`.
    Counter,
}

/// The text with all metrics.
#[derive(Debug, Default)]
pub struct MetricsPage(String);

impl MetricsPage {
    /// Adds a metric with one value.
    pub fn add(&mut self, kind: MetricKind, name: &str, help: &str, value: impl Display) {
        self.add_family(kind, name, help, [([("", ""); 0], value)]);
    }

    /// Adds a metric with a value for each set of labels.
    pub fn add_family<'a, const N: usize>(
        &mut self,
        kind: MetricKind,
        name: &str,
        help: &str,
        values: impl IntoIterator<Item = ([(&'a str, &'a str); N], impl Display)>,
    ) {
        let kind = match kind {
            MetricKind::Gauge => "gauge",
            MetricKind::Counter => "counter",
        };
        self.head(name, kind, help);
        for (labels, value) in values {
            let labels = labels.map(|(label, text)| format!("{label}=\"{}\"", LabelText(text)));
            let labels = if N == 0 { String::new() } else { format!("{{{}}}", labels.join(",")) };
            self.line(format_args!("{name}{labels} {value}"));
        }
    }

    /// Adds a histogram.
    pub fn add_durations(&mut self, name: &str, help: &str, durations: &Durations) {
        self.head(name, "histogram", help);
        let mut count: u64 = 0;
        let limits = BUCKETS.iter().map(|(_, limit)| *limit).chain(["+Inf"]);
        for (limit, more) in limits.zip(&durations.counts) {
            count = count.saturating_add(more.load(Ordering::Relaxed));
            self.line(format_args!("{name}_bucket{{le=\"{limit}\"}} {count}"));
        }
        let sum = durations.sum_us.load(Ordering::Relaxed);
        let (seconds, rest) = (sum / 1_000_000, sum % 1_000_000);
        self.line(format_args!("{name}_sum {seconds}.{rest:06}"));
        self.line(format_args!("{name}_count {count}"));
    }

    /// Returns the text.
    pub fn into_text(self) -> String {
        self.0
    }

    fn head(&mut self, name: &str, kind: &str, help: &str) {
        self.line(format_args!("# HELP {name} {help}"));
        self.line(format_args!("# TYPE {name} {kind}"));
    }

    fn line(&mut self, line: fmt::Arguments<'_>) {
        // Writing to a string cannot fail.
        writeln!(self.0, "{line}").unwrap_or_default();
    }
}

/// The text of a label.
struct LabelText<'a>(&'a str);

impl Display for LabelText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|one| match one {
            '\\' => f.write_str("\\\\"),
            '"' => f.write_str("\\\""),
            '\n' => f.write_str("\\n"),
            other => f.write_char(other),
        })
    }
}

/// Adds the metrics that follow from the published state of the agent.
pub fn add_state(
    page: &mut MetricsPage,
    view: &View,
    server: &Server,
    web: &WebRequests,
    alarms: &[DatedAlarm],
) {
    let cluster = &*view.cluster;
    add_identity(page, cluster);
    add_status(page, cluster);
    add_members(page, cluster);
    if let Some(pair) = &cluster.pair {
        add_pair(page, pair);
    }
    add_sessions(page, view);
    add_requests(page, server, web);
    add_alarms(page, alarms);
}

fn add_identity(page: &mut MetricsPage, cluster: &ClusterState) {
    let build = [("version", env!("CARGO_PKG_VERSION")), ("schema_id", &cluster.schema_id)];
    let node = [("cluster", &*cluster.cluster_name), ("node", &*cluster.node_name)];
    page.add_family(
        MetricKind::Gauge,
        "quorate_build_info",
        "The version of the program, and the YANG modules.",
        [(build, 1)],
    );
    page.add_family(
        MetricKind::Gauge,
        "quorate_node_info",
        "The name of this node, and of its cluster.",
        [(node, 1)],
    );
}

fn add_status(page: &mut MetricsPage, cluster: &ClusterState) {
    let flag = u8::from;
    let has_leader = cluster.leader.is_some();
    for (name, help, value) in [
        (
            "quorate_ready",
            "1 if this node serves clients and has contact with a leader.",
            flag(cluster.phase == NodePhase::Ready && why_not_ready(cluster).is_none()),
        ),
        ("quorate_is_leader", "1 if this node leads.", flag(cluster.role == "leader")),
        ("quorate_has_leader", "1 if this node knows a leader.", flag(has_leader)),
        (
            "quorate_diverged",
            "1 if the data of this node differ from those of the others.",
            flag(cluster.phase == NodePhase::Diverged),
        ),
        (
            "quorate_confirmed_commit_pending",
            "1 if a confirmed commit waits for its confirmation.",
            flag(cluster.confirmed.is_some()),
        ),
    ] {
        page.add(MetricKind::Gauge, name, help, value);
    }
    for (name, help, value) in [
        ("quorate_term", "The term of the leader.", cluster.term),
        ("quorate_revision", "The revision of running.", cluster.revision),
        ("quorate_pending_changes", "Changes that are not decided yet.", cluster.queue),
    ] {
        page.add(MetricKind::Gauge, name, help, value);
    }
    for (name, help, value) in [
        (
            "quorate_leadership_changes_total",
            "Changes of the leader that this node has seen since its start.",
            cluster.leadership_changes,
        ),
        (
            "quorate_acknowledged_degraded_total",
            "Changes that were acknowledged without all members that the policy requires.",
            cluster.ack_degraded.count,
        ),
    ] {
        page.add(MetricKind::Counter, name, help, value);
    }
    page.add_family(
        MetricKind::Counter,
        "quorate_commits_total",
        "Changes of running that this node has applied since its start, also those read again from \
         its log, and its requests that failed.",
        [
            ([("outcome", "committed")], cluster.committed),
            ([("outcome", "failed")], cluster.failed),
        ],
    );
}

fn add_members(page: &mut MetricsPage, cluster: &ClusterState) {
    let others = || cluster.members.iter().filter(|one| one.incarnation != cluster.incarnation);
    let flags = [
        ("quorate_member_voting", "1 if the member has a vote.", 0),
        ("quorate_member_active", "1 if this node had contact with the member recently.", 1),
        ("quorate_member_disk_full", "1 if the disk of the member is too full for changes.", 2),
    ];
    for (name, help, which) in flags {
        let values = cluster.members.iter().map(|member| {
            let is_own = member.incarnation == cluster.incarnation;
            let flags = [member.voter, member.active || is_own, member.disk_full];
            ([("member", &*member.name)], u8::from(flags.get(which) == Some(&true)))
        });
        page.add_family(MetricKind::Gauge, name, help, values);
    }
    let lags = others()
        .filter_map(|member| Some(([("member", &*member.name)], member.progress.as_ref()?.lag)));
    page.add_family(
        MetricKind::Gauge,
        "quorate_member_lag_entries",
        "Log entries that the member lacks. Only the leader knows them.",
        lags,
    );
    let contacts = others().filter_map(|member| {
        let ms = member.last_contact_ms?;
        Some(([("member", &*member.name)], format!("{}.{:03}", ms / 1000, ms % 1000)))
    });
    page.add_family(
        MetricKind::Gauge,
        "quorate_member_last_contact_seconds",
        "Seconds since this node last heard from the member.",
        contacts,
    );
}

fn add_pair(page: &mut MetricsPage, pair: &PairState) {
    page.add_family(
        MetricKind::Gauge,
        "quorate_pair_role",
        "1 for the present role of this card.",
        CardRole::ALL.map(|role| ([("role", role.name())], u8::from(role == pair.role))),
    );
    page.add(
        MetricKind::Gauge,
        "quorate_pair_failover_possible",
        "1 if either card would go on after a crash of the other.",
        u8::from(pair.obstacle.is_none()),
    );
    page.add_family(
        MetricKind::Counter,
        "quorate_pair_fences_total",
        "Runs of the fence on this card, by the result that it has reported.",
        [
            ([("outcome", "succeeded")], pair.fences_succeeded),
            ([("outcome", "failed")], pair.fences_failed),
        ],
    );
}

fn add_alarms(page: &mut MetricsPage, alarms: &[DatedAlarm]) {
    fn labels(DatedAlarm { alarm, .. }: &DatedAlarm) -> [(&str, &str); 3] {
        [("id", alarm.id), ("resource", &alarm.resource), ("severity", alarm.severity.name())]
    }
    page.add_family(
        MetricKind::Gauge,
        "quorate_alarm",
        "1 for each alarm whose cause exists.",
        alarms.iter().map(|alarm| (labels(alarm), 1)),
    );
    page.add_family(
        MetricKind::Gauge,
        "quorate_alarm_start_time_seconds",
        "The time at which the cause of the alarm began, in seconds since 1970.",
        alarms.iter().map(|alarm| (labels(alarm), alarm.since.0 / 1000)),
    );
}

fn add_sessions(page: &mut MetricsPage, view: &View) {
    let label = |transport| match transport {
        Transport::SshShell => "ssh",
        Transport::UnixShell => "unix",
        other => other.name(),
    };
    let open = |name: &str| view.sessions.iter().filter(|one| label(one.transport) == name).count();
    page.add_family(
        MetricKind::Gauge,
        "quorate_sessions",
        "Open sessions of this node.",
        ["ssh", "unix", "tls", "restconf", "gnmi"].map(|name| ([("transport", name)], open(name))),
    );
}

fn add_requests(page: &mut MetricsPage, server: &Server, web: &WebRequests) {
    let all = [&web.restconf, &web.gnmi].map(|counts| counts.all.load(Ordering::Relaxed));
    let failed = [&web.restconf, &web.gnmi].map(|counts| counts.failed.load(Ordering::Relaxed));
    for (name, help, [restconf, gnmi]) in [
        ("quorate_http_requests_total", "Requests of RESTCONF, and calls of gNMI.", all),
        (
            "quorate_http_request_errors_total",
            "Requests of RESTCONF and gNMI that ended with an error.",
            failed,
        ),
    ] {
        let values = [([("transport", "restconf")], restconf), ([("transport", "gnmi")], gnmi)];
        page.add_family(MetricKind::Counter, name, help, values);
    }

    let statistics = &server.statistics;
    page.add(
        MetricKind::Counter,
        "quorate_reads_total",
        "Reads that this node has answered, through all front ends.",
        statistics.reads.load(Ordering::Relaxed),
    );
    page.add_family(
        MetricKind::Counter,
        "quorate_failed_changes_total",
        "Edits and commits of this node's clients that failed.",
        statistics.failed_changes.counts().map(|(reason, count)| ([("reason", reason)], count)),
    );

    let counters = &statistics.counters;
    for (name, help, netconf, [restconf, gnmi]) in [
        (
            "quorate_requests_total",
            "Requests of NETCONF, RESTCONF and gNMI.",
            &counters.in_rpcs,
            all,
        ),
        (
            "quorate_bad_requests_total",
            "Malformed requests of NETCONF.",
            &counters.in_bad_rpcs,
            [0; 2],
        ),
        (
            "quorate_request_errors_total",
            "Requests that were answered with an error.",
            &counters.out_rpc_errors,
            failed,
        ),
        ("quorate_sessions_total", "Sessions since the start.", &statistics.in_sessions, [0; 2]),
    ] {
        let sum = u64::from(netconf.load(Ordering::Relaxed)) + restconf + gnmi;
        page.add(MetricKind::Counter, name, help, sum);
    }
}

#[cfg(test)]
mod tests {
    use super::{Durations, MetricKind, MetricsPage};

    #[test]
    fn labels_are_escaped_and_buckets_add_up() {
        let mut page = MetricsPage::default();
        let help = "Some text.";
        page.add_family(MetricKind::Gauge, "a", help, [([("b", "x\"y\\z\n")], 1.5)]);
        let durations = Durations::default();
        [50, 100, 101, 20_000_000].into_iter().for_each(|us| durations.add(us));
        page.add_durations("t_seconds", help, &durations);
        let text = page.into_text();
        assert!(
            text.starts_with("# HELP a Some text.\n# TYPE a gauge\na{b=\"x\\\"y\\\\z\\n\"} 1.5\n")
        );
        for line in [
            "t_seconds_bucket{le=\"0.0001\"} 2",
            "t_seconds_bucket{le=\"0.0003\"} 3",
            "t_seconds_bucket{le=\"10\"} 3",
            "t_seconds_bucket{le=\"+Inf\"} 4",
            "t_seconds_sum 20.000251",
            "t_seconds_count 4",
        ] {
            assert!(text.contains(&format!("{line}\n")), "{line} is missing in {text}");
        }
    }
}
