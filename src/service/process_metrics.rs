//! Measures this process and its disk, for the metrics.

use crate::runtime::memory;
use quorate_model::state::metrics::{MetricKind, MetricsPage};
use std::fs;
use std::path::Path;

/// Adds the free space of the file system, and the size of the log.
pub(super) fn add_storage(page: &mut MetricsPage, data_dir: &Path) {
    if let Ok(system) = rustix::fs::statvfs(data_dir) {
        let free = system.f_bavail.saturating_mul(system.f_frsize);
        let help = "Free bytes for the data directory.";
        page.add(MetricKind::Gauge, "quorate_storage_free_bytes", help, free);
    }
    let is_log = |file: &fs::DirEntry| {
        file.file_name().to_str().is_some_and(|name| name.starts_with("log-"))
    };
    let files = fs::read_dir(data_dir).into_iter().flatten().flatten();
    let log = files.filter(is_log).filter_map(|file| Some(file.metadata().ok()?.len()));
    page.add(MetricKind::Gauge, "quorate_storage_log_bytes", "Bytes of the log.", log.sum::<u64>());
}

/// Adds the usual metrics of a process.
pub(super) fn add_process(page: &mut MetricsPage) {
    // Fields from the state on, which follows the name in parentheses (proc_pid_stat(5)).
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields: Vec<&str> =
        stat.rsplit_once(") ").map(|(_, rest)| rest.split(' ').collect()).unwrap_or_default();
    let number = |at: usize| fields.get(at).and_then(|field| field.parse::<u64>().ok());
    let ticks = rustix::param::clock_ticks_per_second();
    if let (Some(user), Some(system)) = (number(11), number(12)) {
        let hundredths = user.saturating_add(system).saturating_mul(100) / ticks.max(1);
        page.add(
            MetricKind::Counter,
            "process_cpu_seconds_total",
            "Processor time of this process.",
            format!("{}.{:02}", hundredths / 100, hundredths % 100),
        );
    }
    if let Some(pages) = number(21) {
        let page_bytes = u64::try_from(rustix::param::page_size()).unwrap_or(4096);
        page.add(
            MetricKind::Gauge,
            "process_resident_memory_bytes",
            "Memory of this process.",
            pages.saturating_mul(page_bytes),
        );
    }
    if let Some(bytes) = memory::budget() {
        page.add(MetricKind::Gauge, "quorate_memory_budget_bytes", "The memory budget.", bytes);
    }
    let descriptors = fs::read_dir("/proc/self/fd").map_or(0, Iterator::count);
    page.add(MetricKind::Gauge, "process_open_fds", "Open file descriptors.", descriptors);
}
