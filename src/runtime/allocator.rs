//! Makes the allocators frugal in a small memory budget, and takes unused memory back from them.
//!
//! Allocators keep freed memory for each thread. That is fast, but after large changes the process
//! has more than twice the memory that it uses.
#![allow(unsafe_code, reason = "allocators have no safe interface")]

use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicU8, Ordering};

/// New blocks come from mimalloc.
const FAST: u8 = 0;
/// The same, but the next call makes mimalloc return its unused memory to the kernel.
const COLLECTING: u8 = 1;
/// New blocks come from the C library. This mode never ends.
const FRUGAL: u8 = 2;
/// Nothing has been allocated yet.
const UNUSED: u8 = 3;

/// Blocks of this size always come from the C library, which maps each of them. So they grow without a
/// copy, and leave the process as soon as they are freed.
const LARGE_BYTES: usize = 1 << 20;

/// `Allocator` follows it. Nothing else names mimalloc, so a program with another one does not link it.
static MODE: AtomicU8 = AtomicU8::new(UNUSED);

/// The allocator of the program `quorate`.
#[derive(Debug)]
pub struct Allocator;

/// Trades speed for memory from now on. Call it before most threads start.
pub(super) fn become_frugal() {
    MODE.store(FRUGAL, Ordering::Relaxed);

    share_one_heap();

    // Blocks in the fast bins are not merged with their free neighbours.
    #[cfg(target_env = "gnu")]
    for (parameter, value) in [(nix::libc::M_MXFAST, 0), (nix::libc::M_MMAP_THRESHOLD, 128 << 10)] {
        // SAFETY: It takes only numbers, and locks the allocator itself.
        unsafe { nix::libc::mallopt(parameter, value) };
    }
}

/// Lets each thread reuse the memory that another has freed. Threads that exist already keep their own
/// arenas of glibc, so `Allocator` calls this before the budget is known.
fn share_one_heap() {
    // SAFETY: It takes only numbers, and does not allocate.
    #[cfg(target_env = "gnu")]
    unsafe {
        nix::libc::mallopt(nix::libc::M_ARENA_MAX, 1)
    };
}

/// Returns unused memory to the kernel. This can take some milliseconds.
pub(crate) fn give_back() {
    // In the other modes, mimalloc has nothing to do.
    let _mode = MODE.compare_exchange(FAST, COLLECTING, Ordering::Relaxed, Ordering::Relaxed);

    // SAFETY: It frees only pages that no block uses.
    #[cfg(target_env = "gnu")]
    unsafe {
        nix::libc::malloc_trim(0)
    };
}

/// Runs work whose memory `give_back` must reach later. mimalloc keeps a part of each thread's memory
/// until that thread allocates again or ends, and the main thread does neither.
pub(crate) fn on_passing_thread<T: Send>(work: impl FnOnce() -> T + Send) -> std::io::Result<T> {
    // libyang recurses, and has this much on the main thread.
    let builder = std::thread::Builder::new().stack_size(8 << 20);
    std::thread::scope(|scope| {
        let thread = builder.spawn_scoped(scope, work)?;
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Returns whether new blocks come from the C library.
#[inline]
fn is_frugal() -> bool {
    #[cold]
    fn after_collecting() -> bool {
        if MODE.compare_exchange(COLLECTING, FAST, Ordering::Relaxed, Ordering::Relaxed).is_ok() {
            // SAFETY: It frees only pages that no block uses.
            unsafe { libmimalloc_sys::mi_collect(true) };
        }
        MODE.load(Ordering::Relaxed) == FRUGAL
    }

    match MODE.load(Ordering::Relaxed) {
        FAST => false,
        FRUGAL => true,
        UNUSED => {
            disable_huge_pages();
            share_one_heap();
            MODE.compare_exchange(UNUSED, FAST, Ordering::Relaxed, Ordering::Relaxed) == Err(FRUGAL)
        }
        _ => after_collecting(),
    }
}

/// Does what `MIMALLOC_ALLOW_THP=0` does, unless that variable is set. If the kernel's mode is `always`,
/// transparent huge pages triple the memory. The feature `no_thp` of mimalloc does not prevent that.
#[cold]
fn disable_huge_pages() {
    use nix::libc::{PR_SET_THP_DISABLE, c_ulong, getenv, prctl};
    const ON: c_ulong = 1;
    const NONE: c_ulong = 0;

    // SAFETY: The name ends with a null byte, and `prctl` takes only numbers. Neither allocates.
    unsafe {
        if getenv(c"MIMALLOC_ALLOW_THP".as_ptr()).is_null() {
            prctl(PR_SET_THP_DISABLE, ON, NONE, NONE, NONE);
        }
    }
}

/// Returns whether a new block of this size comes from the C library.
#[inline]
fn goes_to_system(bytes: usize) -> bool {
    #[cold]
    fn prepare_large_block() {
        if MODE.load(Ordering::Relaxed) == FRUGAL {
            super::memory::trim_for_large_block();
        }

        // Unless the threshold is set, glibc raises it to the size of each freed block.
        #[cfg(target_env = "gnu")]
        {
            static SET: std::sync::Once = std::sync::Once::new();
            SET.call_once(|| {
                // SAFETY: It takes only numbers, and locks the allocator itself.
                unsafe { nix::libc::mallopt(nix::libc::M_MMAP_THRESHOLD, 128 << 10) };
            });
        }
    }

    if bytes >= LARGE_BYTES {
        prepare_large_block();
        return true;
    }
    is_frugal()
}

/// Returns whether the C library has allocated a block. Whoever has such a block also sees the mode
/// in which it was allocated.
#[inline]
fn is_of_system(block: *mut u8, layout: Layout) -> bool {
    // SAFETY: It only looks the address up in a table.
    let is_of_mimalloc =
        || unsafe { libmimalloc_sys::mi_is_in_heap_region(block.cast_const().cast()) };
    layout.size() >= LARGE_BYTES || MODE.load(Ordering::Relaxed) == FRUGAL && !is_of_mimalloc()
}

/// Returns whether every block of mimalloc has this alignment, so that its quicker functions suffice.
#[inline]
fn has_usual_alignment(layout: Layout) -> bool {
    layout.align() <= align_of::<usize>()
}

// SAFETY: Each call goes to an allocator, and each block returns to the one that made it.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller has the same duties.
        unsafe {
            if goes_to_system(layout.size()) {
                System.alloc(layout)
            } else if has_usual_alignment(layout) {
                libmimalloc_sys::mi_malloc(layout.size()).cast()
            } else {
                MiMalloc.alloc(layout)
            }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller has the same duties.
        unsafe {
            if goes_to_system(layout.size()) {
                System.alloc_zeroed(layout)
            } else {
                MiMalloc.alloc_zeroed(layout)
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: The caller has the same duties.
        unsafe {
            if is_of_system(block, layout) {
                System.dealloc(block, layout);
            } else {
                MiMalloc.dealloc(block, layout);
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: The caller has the same duties, and guarantees that the new layout is valid.
        unsafe {
            match (is_of_system(block, layout), goes_to_system(bytes)) {
                (true, true) => System.realloc(block, layout, bytes),
                (false, false) => MiMalloc.realloc(block, layout, bytes),
                (true, false) | (false, true) => {
                    let moved =
                        self.alloc(Layout::from_size_align_unchecked(bytes, layout.align()));
                    if !moved.is_null() {
                        moved.copy_from_nonoverlapping(block, bytes.min(layout.size()));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }
}
