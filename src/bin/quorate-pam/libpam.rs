//! Calls Linux-PAM. The library is loaded at run time, so that no build needs it.
#![allow(unsafe_code, reason = "PAM is a C library")]

use crate::settings::{PamVariable, SERVICE};
use anyhow::{Context, Result, bail, ensure};
use nix::libc;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::ptr;

const PAM_SUCCESS: c_int = 0;
const PAM_BUF_ERR: c_int = 5;
const PAM_CONV_ERR: c_int = 19;

const PAM_USER: c_int = 2;
const PAM_RHOST: c_int = 4;

const PAM_PROMPT_ECHO_OFF: c_int = 1;
const PAM_ERROR_MSG: c_int = 3;
const PAM_TEXT_INFO: c_int = 4;

const PAM_DISALLOW_NULL_AUTHTOK: c_int = 1;

type PamHandle = *mut c_void;
type PamStep = unsafe extern "C" fn(PamHandle, c_int) -> c_int;

/// The functions of the library, which is never unloaded.
pub(crate) struct PamLibrary {
    start_confdir: unsafe extern "C" fn(
        *const c_char,
        *const c_char,
        *const PamConversation,
        *const c_char,
        *mut PamHandle,
    ) -> c_int,
    set_item: unsafe extern "C" fn(PamHandle, c_int, *const c_void) -> c_int,
    get_item: unsafe extern "C" fn(PamHandle, c_int, *mut *const c_void) -> c_int,
    getenv: unsafe extern "C" fn(PamHandle, *const c_char) -> *const c_char,
    strerror: unsafe extern "C" fn(PamHandle, c_int) -> *const c_char,
    authenticate: PamStep,
    acct_mgmt: PamStep,
    end: PamStep,
}

/// One login.
///
/// Invariant: the handle is open, and the password of its conversation lives for `'a`.
pub(crate) struct PamTransaction<'a> {
    library: &'a PamLibrary,
    handle: PamHandle,
    /// The result of the last step, which `pam_end` passes to the modules.
    status: c_int,
}

#[repr(C)]
struct PamConversation {
    converse: unsafe extern "C" fn(
        c_int,
        *const &PamMessage,
        *mut *mut PamResponse,
        *const c_char,
    ) -> c_int,
    password: *const c_char,
}

#[repr(C)]
struct PamMessage {
    style: c_int,
    text: *const c_char,
}

#[repr(C)]
struct PamResponse {
    text: *mut c_char,
    code: c_int,
}

impl PamLibrary {
    /// Loads the library of the machine.
    pub(crate) fn load() -> Result<Self> {
        // SAFETY: The name is a C string. The symbols are global for modules that do not link the library.
        let library =
            unsafe { libc::dlopen(c"libpam.so.0".as_ptr(), libc::RTLD_NOW | libc::RTLD_GLOBAL) };
        ensure!(!library.is_null(), "cannot load libpam.so.0: install Linux-PAM");

        // SAFETY: The library is open, and each field has the type that pam_appl.h declares.
        unsafe {
            Ok(Self {
                start_confdir: function(library, c"pam_start_confdir")?,
                set_item: function(library, c"pam_set_item")?,
                get_item: function(library, c"pam_get_item")?,
                getenv: function(library, c"pam_getenv")?,
                strerror: function(library, c"pam_strerror")?,
                authenticate: function(library, c"pam_authenticate")?,
                acct_mgmt: function(library, c"pam_acct_mgmt")?,
                end: function(library, c"pam_end")?,
            })
        }
    }

    /// Begins a login with our service in `directory`.
    pub(crate) fn start<'a>(
        &'a self,
        directory: &Path,
        user: &CStr,
        password: &'a CStr,
    ) -> Result<PamTransaction<'a>> {
        let service = CString::new(SERVICE)?;
        let directory = CString::new(directory.as_os_str().as_bytes())?;
        let conversation = PamConversation { converse, password: password.as_ptr() };
        let mut handle = ptr::null_mut();

        // SAFETY: All pointers are valid. PAM copies the three strings and the conversation.
        let status = unsafe {
            (self.start_confdir)(
                service.as_ptr(),
                user.as_ptr(),
                &conversation,
                directory.as_ptr(),
                &mut handle,
            )
        };
        self.check(status).context("cannot start PAM")?;
        Ok(PamTransaction { library: self, handle, status })
    }

    fn check(&self, status: c_int) -> Result<()> {
        if status == PAM_SUCCESS {
            return Ok(());
        }
        // SAFETY: Linux-PAM ignores the handle, and returns a static string for any number.
        let text = unsafe { CStr::from_ptr((self.strerror)(ptr::null_mut(), status)) };
        bail!("{}", text.to_string_lossy())
    }
}

impl PamTransaction<'_> {
    /// Checks the password, and then whether the account may log in now from this address.
    pub(crate) fn log_in(&mut self, source: &str) -> Result<()> {
        let library = self.library;
        let source = CString::new(source)?;
        // SAFETY: The handle is open. This item is a string, which PAM copies.
        self.status = unsafe { (library.set_item)(self.handle, PAM_RHOST, source.as_ptr().cast()) };
        library.check(self.status)?;

        for (name, step) in [("auth", library.authenticate), ("account", library.acct_mgmt)] {
            // SAFETY: The handle is open, and the password is alive.
            self.status = unsafe { step(self.handle, PAM_DISALLOW_NULL_AUTHTOK) };
            library.check(self.status).context(name)?;
        }
        Ok(())
    }

    /// Returns the name of the user, which a module may have changed.
    pub(crate) fn user(&self) -> Option<&CStr> {
        let mut item = ptr::null();
        // SAFETY: The handle is open. This item is a string that lives until the next step.
        unsafe {
            (self.library.get_item)(self.handle, PAM_USER, &mut item);
            (!item.is_null()).then(|| CStr::from_ptr(item.cast()))
        }
    }

    /// Returns whether a module has set this variable to this value.
    pub(crate) fn has(&self, variable: &PamVariable) -> bool {
        let Ok(name) = CString::new(variable.name.as_str()) else { return false };
        // SAFETY: The handle is open. The result is null, or a string that lives until the next step.
        unsafe {
            let value = (self.library.getenv)(self.handle, name.as_ptr());
            !value.is_null() && CStr::from_ptr(value).to_bytes() == variable.value.as_bytes()
        }
    }
}

impl Drop for PamTransaction<'_> {
    fn drop(&mut self) {
        // SAFETY: The handle is open, and is not used again.
        unsafe { (self.library.end)(self.handle, self.status) };
    }
}

/// Looks up a function.
///
/// # Safety
/// The library must be open, and `F` must be the type of a pointer to this function.
unsafe fn function<F>(library: *mut c_void, name: &CStr) -> Result<F> {
    // SAFETY: The caller guarantees both the library and the type.
    unsafe {
        let address = libc::dlsym(library, name.as_ptr());
        ensure!(!address.is_null(), "libpam.so.0 lacks {name:?}: install Linux-PAM 1.4 or later");
        Ok(std::mem::transmute_copy(&address))
    }
}

/// Answers hidden prompts with the password. Any other prompt fails, because the user cannot be asked.
///
/// # Safety
/// The arguments must be those of pam_conv(3), with a C string as the data of the application.
unsafe extern "C" fn converse(
    count: c_int,
    messages: *const &PamMessage,
    responses: *mut *mut PamResponse,
    password: *const c_char,
) -> c_int {
    let Ok(count @ 1..) = usize::try_from(count) else { return PAM_CONV_ERR };
    // SAFETY: Linux-PAM passes an array of `count` pointers to messages.
    let messages = unsafe { std::slice::from_raw_parts(messages, count) };
    let styles = [PAM_PROMPT_ECHO_OFF, PAM_ERROR_MSG, PAM_TEXT_INFO];
    if responses.is_null() || messages.iter().any(|message| !styles.contains(&message.style)) {
        return PAM_CONV_ERR;
    }

    // SAFETY: The array has `count` responses, and zeros are an empty one. The module frees it and its
    // texts, so they come from the allocator of C.
    unsafe {
        let array = libc::calloc(count, size_of::<PamResponse>()).cast::<PamResponse>();
        if array.is_null() {
            return PAM_BUF_ERR;
        }
        for (index, message) in messages.iter().enumerate() {
            if message.style == PAM_PROMPT_ECHO_OFF {
                (*array.add(index)).text = libc::strdup(password);
            }
        }
        *responses = array;
    }
    PAM_SUCCESS
}
