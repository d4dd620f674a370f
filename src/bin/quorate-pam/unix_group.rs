//! Looks up a Unix group of any usual size. `nix` gives up at 1 MiB, after it has fetched the
//! members from the directory server ten times.
#![allow(unsafe_code, reason = "getgrnam_r is a C function")]

use nix::errno::Errno;
use nix::libc;
use nix::unistd::Group;
use std::ffi::CString;
use std::mem::MaybeUninit;

/// Enough for half a million members. Only the pages that are written take memory.
const GROUP_BYTES_MAX: usize = 32 << 20;

/// Returns the group with this name, if it exists.
pub(crate) fn named(name: &str) -> nix::Result<Option<Group>> {
    let Ok(name) = CString::new(name) else { return Ok(None) };
    let mut buffer = Vec::with_capacity(GROUP_BYTES_MAX);
    let mut group = MaybeUninit::uninit();
    let mut found = std::ptr::null_mut();

    // SAFETY: all pointers are valid, and the buffer has the stated capacity.
    let status = unsafe {
        libc::getgrnam_r(
            name.as_ptr(),
            group.as_mut_ptr(),
            buffer.as_mut_ptr(),
            GROUP_BYTES_MAX,
            &raw mut found,
        )
    };
    if status != 0 {
        return Err(Errno::from_raw(status));
    }

    // SAFETY: `found` is null or points to `group`, whose texts are in `buffer`. Both are still alive.
    Ok(unsafe { found.as_ref() }.map(Group::from))
}
