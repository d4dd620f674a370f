//! Values of the types that only libyang can interpret.

use super::context::{Context, LibyangError};
use super::foreign_types::ForeignTypes;
use super::{plugin, view};
use crate::yang::libyang::TypeHandle;
use crate::yang::types::ValueError;
use std::ffi::{CString, c_void};
use std::ptr;
use yang2::ffi;

unsafe extern "C" {
    /// Frees an error item and all that follow it. Declared in plugins_types.h, but missing in the
    /// bindings.
    fn ly_err_free(item: *mut c_void);
}

impl ForeignTypes {
    /// Returns the canonical form of `text` as a value of the type. Names in `text` must have
    /// module names as prefixes.
    ///
    /// # Errors
    /// The text is not a valid value of the type.
    pub(crate) fn canonical(&self, handle: TypeHandle, text: &str) -> Result<String, ValueError> {
        let refused =
            |message: String, app_tag| Err(ValueError { app_tag, ..ValueError::new(message) });
        let Some((owner, type_, node)) = self.compiled(handle) else {
            return refused("libyang cannot check values of this type".to_owned(), None);
        };
        let Ok(c_text) = CString::new(text) else {
            return refused("a NUL character is not allowed".to_owned(), None);
        };
        // SAFETY: the pointer leads into the compiled context that `self` owns.
        let plugin = plugin::for_type(unsafe { &*type_ });
        let Some((store, free)) = plugin.and_then(|plugin| Some((plugin.store?, plugin.free?)))
        else {
            return refused("libyang has no plugin for the type".to_owned(), None);
        };
        let context = owner.as_ptr();
        let mut value = ffi::lyd_value::default();
        let mut error: *mut ffi::ly_err_item = ptr::null_mut();
        // SAFETY: context, type and node belong together. The text has the given length, ends with
        // NUL and outlives the call. libyang only reads it, because no option allows it to keep the
        // text. In the JSON format, prefixes are module names and need no further data. `unres` may
        // be null, because no module is implemented on demand.
        let code = unsafe {
            store(
                context,
                type_,
                c_text.as_ptr().cast(),
                c_text.as_bytes().len(),
                0,
                ffi::LY_VALUE_FORMAT::LY_VALUE_JSON,
                ptr::null_mut(),
                ffi::LYD_HINT_DATA,
                node,
                &raw mut value,
                ptr::null_mut(),
                &raw mut error,
            )
        };
        // `LY_EINCOMPLETE` means that the value refers to a node in the data. This is not checked
        // here.
        if code == ffi::LY_ERR::LY_SUCCESS || code == ffi::LY_ERR::LY_EINCOMPLETE {
            // SAFETY: the value was stored, so it can be printed. The text is copied before the
            // value is freed, once.
            let canonical = unsafe {
                let printed = ffi::lyd_value_get_canonical(context, &raw const value);
                let canonical = view::text(owner, printed).into_owned();
                free(context, &raw mut value);
                canonical
            };
            return Ok(canonical);
        }
        let error = owner.take_store_error(error);
        refused(one_line(&error.message, text), error.app_tag)
    }
}

impl Context {
    /// Returns the error of `store`: either the item that it has allocated for us, or the first one
    /// in the error list of this thread.
    fn take_store_error(&self, error: *mut ffi::ly_err_item) -> LibyangError {
        // SAFETY: the pointer is null or an item that `store` has allocated for us.
        let own = unsafe { error.as_ref() }.map(|item| self.convert_error(item));
        // SAFETY: as above. There is no other pointer to the item, and null is allowed.
        unsafe { ly_err_free(error.cast()) };
        let listed = self.take_errors().into_iter().next();
        own.or(listed).unwrap_or_default()
    }
}

/// Returns the first line of an error message without a full stop or colon at its end. If it is
/// empty, returns an error for the value `text`.
fn one_line(message: &str, text: &str) -> String {
    let first = message.lines().next().unwrap_or_default().trim_end_matches(['.', ':']).trim();
    if first.is_empty() {
        format!("\"{text}\" is not a valid value of the type")
    } else {
        first.to_owned()
    }
}
