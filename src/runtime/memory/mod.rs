//! The memory budget of this process, and how much of it is in use.

pub(crate) mod allocator;
pub(crate) mod import_lock;
pub(crate) mod read_copies;
pub(crate) mod starvation;

use super::clock;
use crate::limits::{
    FREE_GROWTH_BYTES, FRUGAL_BUDGET_MAX, MEMORY_AFTER_MODELS, MEMORY_OF_PAGES, MEMORY_OF_PROGRAM,
    MEMORY_RELEASE_PAUSE_MS, MEMORY_USABLE_MIN, SNAPSHOT_PAUSES_MS_MAX, TIGHT_STALL_MS,
};
use portable_atomic::{AtomicU64, Ordering};
use quorate_model::base::memory::MemoryShares;
use quorate_model::base::memory::growth;
use std::cell::{Cell, OnceCell};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::timeout;

/// The text for a request that is refused because `is_short` holds.
pub(crate) const SHORTAGE: &str =
    "this node is short of memory: try again later, or raise memory-mib";

const TIGHT_STALL: Duration = Duration::from_millis(TIGHT_STALL_MS);

/// All nodes of a process share its memory, so the first one sets the budget.
static BUDGET: OnceLock<ProcessBudget> = OnceLock::new();

thread_local! {
    /// The time for which this thread may still wait in `wait_for_space`.
    static WAIT_BUDGET_MS: Cell<u64> = const { Cell::new(0) };
}

struct ProcessBudget {
    bytes: u64,
    /// The part of the budget that the program and its models take.
    fixed_bytes: u64,
    /// Memory is short beyond this size.
    short_threshold: AtomicU64,
    /// The threshold for a shortage without the reserve for the pages of the program file.
    full_threshold: u64,
    /// Memory is tight from this many bytes before it is short.
    margin: u64,
    shares: MemoryShares,
    /// The earliest time at which the allocator is asked for unused memory again.
    next_release_at: AtomicU64,
    /// `None` without `/proc`.
    statm: Option<File>,
}

impl ProcessBudget {
    fn size(&self) -> u64 {
        self.statm.as_ref().and_then(anonymous_bytes).unwrap_or_default()
    }

    fn short_threshold(&self) -> u64 {
        self.short_threshold.load(Ordering::Relaxed)
    }

    /// Returns the size from which unused memory goes back to the kernel.
    fn trim_threshold(&self) -> u64 {
        (self.short_threshold() + self.margin) / 8 * 5
    }

    /// Shrinks the reserve for program pages, as far as models of this size would leave requests no memory.
    fn leave_space_for_requests(&self, model_bytes: u64) {
        let min_bytes = (model_bytes + MEMORY_AFTER_MODELS).min(self.full_threshold);
        self.short_threshold.fetch_max(min_bytes, Ordering::Relaxed);
    }
}

/// The models leave too little of the setting `memory-mib`.
#[derive(Debug, thiserror::Error)]
#[error("the program and its models need more memory: set memory-mib to at least {needed_mib}")]
pub(crate) struct BudgetTooSmall {
    needed_mib: u64,
}

/// Sets the budget. Call it when the models are compiled. Without a setting, it is the limit of the
/// control group, or half of the machine's memory.
///
/// # Errors
/// If the setting is too low for the models. The budget is then the least that suffices.
pub(crate) fn set_budget(setting_mib: Option<u64>) -> Result<(), BudgetTooSmall> {
    if BUDGET.get().is_some() {
        return Ok(());
    }

    let statm = File::open("/proc/self/statm").ok();
    let used = statm.as_ref().and_then(anonymous_bytes).unwrap_or_default();
    let fixed = MEMORY_OF_PROGRAM.max((used + MEMORY_AFTER_MODELS).next_multiple_of(4 << 20));

    let min_bytes = fixed + MEMORY_USABLE_MIN;
    let (group, machine) = machine_limits();
    let (bytes, ceiling) = match (setting_mib.map(|mib| mib << 20), group) {
        (Some(setting), Some(limit)) if limit < setting => {
            tracing::warn!(
                memory_mib = setting >> 20,
                limit_mib = limit >> 20,
                "memory-mib exceeds the limit of the control group, so the kernel may kill the agent: \
                 lower the setting, or raise the limit"
            );
            (setting, setting)
        }
        (Some(limit), _) | (None, Some(limit)) => (limit, limit),
        (None, None) => (machine.midpoint(used), machine),
    };

    // A process with 32 bits cannot use more, whatever the machine has.
    let addressable = u64::try_from(usize::MAX / 2).unwrap_or(u64::MAX);
    let [bytes, ceiling] = [bytes, ceiling].map(|size| size.min(addressable).max(min_bytes));
    if bytes <= FRUGAL_BUDGET_MAX {
        allocator::become_frugal();
    }

    let shares = match setting_mib {
        Some(_) => MemoryShares::from_setting(bytes - fixed),
        None => MemoryShares::for_machine(bytes - fixed, ceiling - fixed),
    };
    let margin = ceiling / if setting_mib.is_some() { 8 } else { 16 };
    let full_threshold = ceiling - margin;
    // The shares of a setting keep the heap small. Only its permitted peaks displace program pages.
    let unshared_group = group.filter(|_| setting_mib.is_none());
    let limit_without_pages =
        unshared_group.map_or(u64::MAX, |it| it - MEMORY_OF_PAGES.min(it / 4));
    let budget = BUDGET.get_or_init(|| ProcessBudget {
        bytes,
        fixed_bytes: fixed,
        short_threshold: AtomicU64::new(full_threshold.min(limit_without_pages)),
        full_threshold,
        margin: margin.min(limit_without_pages / 6),
        shares,
        next_release_at: AtomicU64::new(0),
        statm,
    });
    budget.leave_space_for_requests(fixed);

    let needed_mib = min_bytes >> 20;
    if setting_mib.is_some_and(|set| set < needed_mib) {
        return Err(BudgetTooSmall { needed_mib });
    }
    Ok(())
}

/// Records that a second set of models takes so many bytes. The shares stay as they are.
pub(crate) fn add_models(bytes: u64) {
    if let Some(budget) = BUDGET.get() {
        budget.leave_space_for_requests(budget.fixed_bytes + bytes);
    }
}

/// Returns the memory of this process without the pages of files. It is 0 before the budget is set.
pub(crate) fn size() -> u64 {
    BUDGET.get().map_or(0, ProcessBudget::size)
}

/// Returns the memory at which the kernel kills a process here.
pub(crate) fn hard_limit() -> u64 {
    let (group, machine) = machine_limits();
    group.unwrap_or(machine)
}

/// Returns the MiB for `memory-mib` and for a control group with which a process can have this size.
pub(crate) fn mib_to_hold(size: u64) -> u64 {
    let bytes = (size / 7 * 8).max(size + MEMORY_OF_PAGES);
    bytes.next_multiple_of(8 << 20) >> 20
}

/// Returns whether the budget is so small that memory counts more than time.
pub(crate) fn has_small_budget() -> bool {
    budget().is_some_and(|bytes| bytes <= FRUGAL_BUDGET_MAX)
}

/// Returns the budget in bytes, if it is set.
pub(crate) fn budget() -> Option<u64> {
    BUDGET.get().map(|budget| budget.bytes)
}

/// Returns the shares of the budget.
pub(crate) fn shares() -> MemoryShares {
    BUDGET.get().map(|budget| budget.shares).unwrap_or_default()
}

/// Returns whether so much memory is in use that slow clients must release theirs.
pub(crate) fn is_tight() -> bool {
    check_shortage(1)
}

/// Returns whether so much memory is in use that no large work may begin.
pub(crate) fn is_short() -> bool {
    check_shortage(0)
}

/// Returns whether work that began at this size must end, although it matters more than a request. While
/// memory is short, it may still grow a little, until half of the reserve for program pages is used.
pub(crate) fn is_exhausted_since(size_at_start: u64) -> bool {
    let Some(budget) = BUDGET.get() else { return false };
    let last_resort = budget.full_threshold.min(budget.short_threshold() + MEMORY_OF_PAGES / 2);
    let size_max = budget.short_threshold().max(last_resort.min(size_at_start + FREE_GROWTH_BYTES));

    budget.size() > size_max && {
        allocator::release_unused();
        budget.size() > size_max
    }
}

/// Returns the bytes by which the process can grow until memory is short.
pub(crate) fn free_bytes() -> u64 {
    let Some(budget) = BUDGET.get() else { return u64::MAX };
    budget.short_threshold().saturating_sub(budget.size())
}

/// Returns whether so many more bytes leave half of the memory free.
pub(crate) fn has_plenty_for(bytes: u64) -> bool {
    BUDGET
        .get()
        .is_none_or(|budget| budget.size().saturating_add(bytes) <= budget.short_threshold() / 2)
}

/// Returns whether memory would not be tight with so many more bytes.
pub(crate) fn has_margin_for(bytes: u64) -> bool {
    has_space_for(bytes.saturating_add(BUDGET.get().map_or(0, |budget| budget.margin)))
}

/// Returns whether so many more bytes fit. If necessary, it returns unused memory to the kernel first.
pub(crate) fn has_space_for(bytes: u64) -> bool {
    bytes <= free_bytes() || {
        allocator::release_unused();
        bytes <= free_bytes()
    }
}

/// Returns unused memory to the kernel, before large work that cannot be refused.
pub(crate) fn trim() {
    if has_small_budget() {
        allocator::release_unused();
    }
}

/// Returns unused memory to the kernel if much is in use. The allocator calls this before it maps a
/// large block, which cannot reuse the free small ones. So it must not allocate.
pub(super) fn trim_for_large_block() {
    let Some(budget) = BUDGET.get() else { return };
    if budget.size() > budget.trim_threshold() {
        allocator::release_unused();
    }
}

/// Lets the thread of a snapshot wait for large requests to end. It holds the diff of one earlier
/// revision at a time, which may not fit together with them. The largest diff has `bytes` bytes.
pub(crate) fn enable_memory_wait(bytes: usize) {
    if has_small_budget() {
        WAIT_BUDGET_MS.set(SNAPSHOT_PAUSES_MS_MAX);
        wait_for_space(u64::try_from(bytes).unwrap_or(u64::MAX));
    }
}

/// Waits until so many more bytes do not make memory short. Only `enable_memory_wait` enables the wait.
///
/// A waiting snapshot keeps its revision, which further changes turn into a copy of running. So it
/// does not wait for small amounts.
pub(super) fn wait_for_space(bytes: u64) {
    const PAUSE_MS: u64 = 20;

    let Some(budget) = BUDGET.get().filter(|_| bytes > FREE_GROWTH_BYTES) else { return };
    let size_max = budget.short_threshold().saturating_sub(bytes);
    while WAIT_BUDGET_MS.get() >= PAUSE_MS && budget.size() > size_max {
        WAIT_BUDGET_MS.set(WAIT_BUDGET_MS.get() - PAUSE_MS);
        #[expect(clippy::disallowed_methods, reason = "nothing announces that memory is free")]
        std::thread::sleep(Duration::from_millis(PAUSE_MS));
        allocator::release_unused();
    }
}

/// Does the work for a request, which is refused if it lets the process grow until memory is short.
pub(crate) fn with_growth_limit<T>(work: impl FnOnce() -> T) -> T {
    with_size_limit(ProcessBudget::short_threshold, work)
}

/// Does the work for a start or an undo with a higher limit. Stored data may use the reserve for
/// program pages, because loading them slowly is better than not at all.
pub(crate) fn with_stored_data_limit<T>(work: impl FnOnce() -> T) -> T {
    with_size_limit(|budget| budget.full_threshold, work)
}

fn with_size_limit<T>(size_max: fn(&ProcessBudget) -> u64, work: impl FnOnce() -> T) -> T {
    let size_at_start = OnceCell::new();
    let has_space = move |more: usize| {
        let Some(budget) = BUDGET.get() else { return true };
        let more = u64::try_from(more).unwrap_or(u64::MAX);
        let fits = || {
            let size = budget.size();
            // A full agent must still be able to read and to delete.
            let small = size_at_start.get_or_init(|| size) + FREE_GROWTH_BYTES;
            size.saturating_add(more) <= small.max(size_max(budget))
        };

        fits() || {
            allocator::release_unused();
            fits()
        }
    };
    growth::watched(has_space, work)
}

/// Waits for a write to a client. Returns `None` after `limit`, or earlier while memory is tight.
pub(crate) async fn unless_stalled<T>(
    limit: Duration,
    write: impl Future<Output = T>,
) -> Option<T> {
    let mut write = std::pin::pin!(write);
    let mut left = limit;
    loop {
        if let Ok(result) = timeout(left.min(TIGHT_STALL), &mut write).await {
            return Some(result);
        }

        left = left.saturating_sub(TIGHT_STALL);
        if left.is_zero() || is_tight() {
            return None;
        }
    }
}

/// Returns whether memory would be short after this many more margins. May release unused memory first.
fn check_shortage(margins: u64) -> bool {
    let Some(budget) = BUDGET.get() else { return false };
    let size_max = budget.short_threshold().saturating_sub(margins * budget.margin);
    if budget.size() <= budget.trim_threshold().min(size_max) {
        return false;
    }

    let now = clock::now().0;
    let postponed = |due| (due <= now).then_some(now + MEMORY_RELEASE_PAUSE_MS);
    if budget.next_release_at.fetch_update(Ordering::Relaxed, Ordering::Relaxed, postponed).is_ok()
    {
        allocator::release_unused();
    }
    budget.size() > size_max
}

/// Returns the resident memory without the pages of files, which the kernel can take back.
pub(super) fn anonymous_bytes(statm: &File) -> Option<u64> {
    let mut buffer = [0; 128];
    let length = statm.read_at(&mut buffer, 0).ok()?;
    let text = str::from_utf8(buffer.get(..length)?).ok()?;

    let mut pages = text.split(' ').skip(1).map(str::parse::<u64>);
    let resident = pages.next()?.ok()?;
    let file_backed = pages.next()?.ok()?;
    let page_bytes = u64::try_from(rustix::param::page_size()).ok()?;
    Some(resident.saturating_sub(file_backed) * page_bytes)
}

/// Returns the limit of the control group, if it has one, and the memory of the machine.
fn machine_limits() -> (Option<u64>, u64) {
    let system = rustix::system::sysinfo();
    let machine = u128::from(system.totalram) * u128::from(system.mem_unit);
    let machine = u64::try_from(machine).unwrap_or(u64::MAX);

    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limit = group_limit(&groups, Path::new("/sys/fs/cgroup"));
    (limit.filter(|limit| *limit < machine), machine)
}

/// Returns the lowest limit of the control group and of those above it. `groups` is the content of
/// `/proc/self/cgroup`.
fn group_limit(groups: &str, root: &Path) -> Option<u64> {
    let mut files: Vec<PathBuf> = Vec::new();
    for line in groups.lines() {
        let (mount, names, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("", &["memory.max", "memory.high"][..], group),
            [_, "memory", group] => ("memory", &["memory.limit_in_bytes"][..], group),
            _ => continue,
        };

        for level in Path::new(group.trim_start_matches('/')).ancestors() {
            files.extend(names.iter().map(|name| root.join(mount).join(level).join(name)));
        }
    }

    // A group without a limit has the word `max`.
    files.iter().filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(groups: &str, files: &[(&str, &str)], expected: Option<u64>) {
        let root = tempfile::tempdir().unwrap();
        for (path, content) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }

        assert_eq!(group_limit(groups, root.path()), expected);
    }

    #[test]
    fn lowest_limit_of_all_ancestor_groups_counts() {
        let unit = "0::/system.slice/quorate.service\n";
        let own = "system.slice/quorate.service/memory.max";
        check(unit, &[(own, "max\n")], None);
        check(unit, &[(own, "900\n"), ("system.slice/memory.max", "800\n")], Some(800));
        check(unit, &[(own, "900\n"), ("other.slice/memory.max", "1\n")], Some(900));
    }

    #[test]
    fn containers_and_the_first_version_of_control_groups_are_understood() {
        check("0::/\n", &[("memory.max", "max\n"), ("memory.high", "70\n")], Some(70));
        check("3:cpu:/\n4:memory:/docker/1\n", &[("memory/memory.limit_in_bytes", "5\n")], Some(5));
    }
}
