//! The global allocator: mimalloc, or the C library ("frugal" mode) if the memory budget is small.
//!
//! Allocators keep freed memory for each thread. That is fast, but after large changes the process
//! has more than twice the memory that it uses.
#![allow(unsafe_code, reason = "allocators have no safe interface")]

use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout, System};
use std::ffi::c_void;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicU8, Ordering};

/// New blocks come from mimalloc.
const FAST: u8 = 0;
/// New blocks come from mimalloc, and the next call makes it return unused memory to the kernel.
const COLLECTING: u8 = 1;
/// New blocks come from the C library. This mode never ends.
const FRUGAL: u8 = 2;
/// Nothing has been allocated yet.
const UNINITIALIZED: u8 = 3;

/// Each block of at least this size has a mapping of its own. So it grows without a copy, and leaves the
/// process as soon as it is freed. The C library would put it into a gap of its heap, where neither holds.
const LARGE_BYTES: usize = 1 << 20;
/// Every mapping has this alignment.
const PAGE_BYTES_MIN: usize = 4 << 10;

/// The mode of `Allocator`. Only `Allocator` calls mimalloc, so programs without it do not link mimalloc.
static MODE: AtomicU8 = AtomicU8::new(UNINITIALIZED);

/// The allocator of the program `quorate`.
#[derive(Debug)]
pub struct Allocator;

/// Trades speed for memory from now on. Call it before most threads start.
pub(in crate::runtime) fn become_frugal() {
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
pub(crate) fn release_unused() {
    // In the other modes, mimalloc has nothing to do.
    let _mode = MODE.compare_exchange(FAST, COLLECTING, Ordering::Relaxed, Ordering::Relaxed);

    // SAFETY: It frees only pages that no block uses.
    #[cfg(target_env = "gnu")]
    unsafe {
        nix::libc::malloc_trim(0)
    };
}

/// Runs work on a temporary thread, so that `release_unused` can free its memory later. mimalloc keeps a
/// part of each thread's memory until that thread allocates again or ends. The main thread does neither.
pub(crate) fn on_temporary_thread<T: Send>(work: impl FnOnce() -> T + Send) -> std::io::Result<T> {
    // libyang recurses, and has this much on the main thread.
    let builder = std::thread::Builder::new().stack_size(8 << 20);
    std::thread::scope(|scope| {
        let thread = builder.spawn_scoped(scope, work)?;
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Returns whether new blocks come from the C library. First initializes or collects, if the mode says so.
#[inline]
fn poll_frugal_mode() -> bool {
    #[cold]
    fn collect_if_requested() -> bool {
        if MODE.compare_exchange(COLLECTING, FAST, Ordering::Relaxed, Ordering::Relaxed).is_ok() {
            // SAFETY: It frees only pages that no block uses.
            unsafe { mimalloc::sys::mi_collect(true) };
        }
        MODE.load(Ordering::Relaxed) == FRUGAL
    }

    match MODE.load(Ordering::Relaxed) {
        FAST => false,
        FRUGAL => true,
        UNINITIALIZED => {
            share_one_heap();
            MODE.compare_exchange(UNINITIALIZED, FAST, Ordering::Relaxed, Ordering::Relaxed)
                == Err(FRUGAL)
        }
        _ => collect_if_requested(),
    }
}

/// Returns whether a block has a mapping of its own.
#[inline]
fn is_mapped(layout: Layout) -> bool {
    layout.size() >= LARGE_BYTES && layout.align() <= PAGE_BYTES_MIN
}

/// Returns a new mapping, which is full of zeros, or null.
#[cold]
fn map(bytes: usize) -> *mut u8 {
    use nix::libc::{MAP_ANONYMOUS, MAP_PRIVATE, PROT_READ, PROT_WRITE, mmap};

    trim_before_mapping();

    let (access, kind) = (PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS);
    // SAFETY: The kernel chooses an unused address.
    null_if_failed(unsafe { mmap(null_mut(), bytes, access, kind, -1, 0) })
}

/// Changes the size of a mapping. After a failure, it returns null, and the mapping is as before.
///
/// # Safety
/// `block` is a mapping of `old_bytes`, and nothing else refers to it.
#[cold]
unsafe fn remap(block: *mut u8, old_bytes: usize, bytes: usize) -> *mut u8 {
    use nix::libc::{MREMAP_MAYMOVE, mremap};

    trim_before_mapping();

    // SAFETY: The caller guarantees it.
    null_if_failed(unsafe { mremap(block.cast(), old_bytes, bytes, MREMAP_MAYMOVE) })
}

fn trim_before_mapping() {
    if MODE.load(Ordering::Relaxed) == FRUGAL {
        super::trim_for_large_block();
    }
}

fn null_if_failed(mapping: *mut c_void) -> *mut u8 {
    if mapping == nix::libc::MAP_FAILED { null_mut() } else { mapping.cast() }
}

/// Returns whether the C library has allocated a block that is not mapped. A thread that has such a
/// block also sees the mode in which it was allocated.
#[inline]
fn is_system_block(block: *mut u8) -> bool {
    // SAFETY: It only looks the address up in a table.
    let is_mimalloc_block =
        || unsafe { mimalloc::sys::mi_any_heap_contains(block.cast_const().cast()) };
    MODE.load(Ordering::Relaxed) == FRUGAL && !is_mimalloc_block()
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
        // SAFETY: The caller upholds the contract of `GlobalAlloc`.
        unsafe {
            if is_mapped(layout) {
                map(layout.size())
            } else if poll_frugal_mode() {
                System.alloc(layout)
            } else if has_usual_alignment(layout) {
                mimalloc::sys::mi_malloc(layout.size()).cast()
            } else {
                MiMalloc.alloc(layout)
            }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller upholds the contract of `GlobalAlloc`.
        unsafe {
            if is_mapped(layout) {
                map(layout.size())
            } else if poll_frugal_mode() {
                System.alloc_zeroed(layout)
            } else {
                MiMalloc.alloc_zeroed(layout)
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: The caller upholds the contract of `GlobalAlloc`.
        unsafe {
            if is_mapped(layout) {
                nix::libc::munmap(block.cast(), layout.size());
            } else if is_system_block(block) {
                System.dealloc(block, layout);
            } else {
                MiMalloc.dealloc(block, layout);
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: The caller upholds the contract of `GlobalAlloc`, so the new layout is valid.
        unsafe {
            let new = Layout::from_size_align_unchecked(bytes, layout.align());
            if is_mapped(layout) && is_mapped(new) {
                return remap(block, layout.size(), bytes);
            }

            if !is_mapped(layout) && !is_mapped(new) {
                match (is_system_block(block), poll_frugal_mode()) {
                    (true, true) => return System.realloc(block, layout, bytes),
                    (false, false) => return MiMalloc.realloc(block, layout, bytes),
                    (true, false) | (false, true) => {}
                }
            }

            let moved = self.alloc(new);
            if !moved.is_null() {
                moved.copy_from_nonoverlapping(block, bytes.min(layout.size()));
                self.dealloc(block, layout);
            }
            moved
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Allocator, GlobalAlloc, LARGE_BYTES, Layout};

    fn layout(bytes: usize) -> Layout {
        Layout::array::<u8>(bytes).unwrap()
    }

    #[test]
    fn a_large_block_stays_out_of_a_gap_in_the_heap() {
        // The tests use the allocator of the C library. The last block keeps the heap from shrinking.
        let mut small: Vec<Vec<u8>> = (0..256).map(|_| vec![1; 32 << 10]).collect();
        let _last = small.pop();
        let gap: Vec<_> = small.iter().map(|it| it.as_ptr().addr()).collect();
        drop(small);

        // SAFETY: The block is freed with its layout.
        unsafe {
            let block = Allocator.alloc(layout(LARGE_BYTES));
            Allocator.dealloc(block, layout(LARGE_BYTES));

            let covered = block.addr()..block.addr() + LARGE_BYTES;
            assert!(!gap.iter().any(|address| covered.contains(address)));
        }
    }

    #[test]
    fn a_large_block_keeps_its_content_when_it_grows_or_cannot_grow() {
        let (first, second) = (LARGE_BYTES + 1, 5 * LARGE_BYTES + 7);

        // SAFETY: Each access is inside the block, and each call has its present layout.
        unsafe {
            let block = Allocator.alloc_zeroed(layout(first));
            block.add(first - 1).write(7);

            let block = Allocator.realloc(block, layout(first), second);
            block.add(second - 1).write(8);
            assert!(Allocator.realloc(block, layout(second), isize::MAX.unsigned_abs()).is_null());

            assert_eq!([0, first - 1, second - 1].map(|at| block.add(at).read()), [0, 7, 8]);
            Allocator.dealloc(block, layout(second));
        }
    }
}
