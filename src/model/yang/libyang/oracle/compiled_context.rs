//! The libyang context of a schema. Tests compare our validation with its own.

use super::data_errors;
use super::data_tree::DataTree;
use crate::base::limits::VALIDATION_ERRORS_MAX;
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::libyang::bindings::context::Context;
use crate::yang::libyang::bindings::view;
use crate::yang::schema::Schema;
use std::ffi::CString;
use std::ptr;
use yang2::ffi;

/// The context from which a schema was made.
#[derive(Debug)]
pub(crate) struct CompiledContext(pub(in crate::yang::libyang) Context);

impl CompiledContext {
    pub(in crate::yang::libyang) fn context(&self) -> &Context {
        &self.0
    }

    /// Lets libyang itself compute the canonical form of a value. `path` is the schema path of the
    /// node (`/module:a/b`).
    pub(crate) fn oracle(&self, path: &str, text: &str) -> Result<String, String> {
        let (path, text) = (CString::new(path).unwrap(), CString::new(text).unwrap());
        let context = self.context().as_ptr();
        let mut canonical = ptr::null();
        // SAFETY: the context and the strings are valid, the node was found, and `canonical` is a
        // valid place for the result. The result is a text of libyang's dictionary, which is
        // released after it was copied.
        unsafe {
            let node = ffi::lys_find_path(context, ptr::null(), path.as_ptr(), 0);
            assert!(!node.is_null(), "{path:?}");
            let code = ffi::lyd_value_validate(
                context,
                node,
                text.as_ptr(),
                text.as_bytes().len(),
                ptr::null(),
                ptr::null_mut(),
                &raw mut canonical,
            );
            if code != ffi::LY_ERR::LY_SUCCESS && code != ffi::LY_ERR::LY_EINCOMPLETE {
                let errors = self.context().take_errors();
                return Err(errors.into_iter().next().unwrap_or_default().message);
            }
            let copy = view::text(self.context(), canonical).into_owned();
            ffi::lydict_remove(context, canonical);
            Ok(copy)
        }
    }
}

impl Schema {
    pub(crate) fn libyang(&self) -> &CompiledContext {
        self.oracle.as_ref().unwrap()
    }

    /// Validates the whole content of a datastore with libyang (RFC 7950, 8.3.3). `xml` is a
    /// sequence of top-level elements. In a list entry, the keys come first. Several threads can
    /// call this function at the same time.
    ///
    /// anydata and anyxml should be written as empty elements. No constraint reads their content,
    /// but libyang rejects mixed content and more than 500 levels in them.
    ///
    /// # Errors
    /// All errors that libyang finds, up to `VALIDATION_ERRORS_MAX`, in its order and in the terms
    /// of RFC 7950, 15. Never empty.
    pub(crate) fn validate(&self, xml: &[u8]) -> Result<(), Vec<DataError>> {
        let general = |message: &str| vec![DataError::new(DataErrorKind::OperationFailed, message)];
        let Ok(text) = CString::new(xml) else {
            return Err(general("a NUL character is not allowed"));
        };
        let context = self.libyang().context();
        context.clear_errors();
        let mut tree = DataTree::empty(context);
        let parsed = xml.iter().all(u8::is_ascii_whitespace) || tree.parse(&text);
        let valid = parsed && tree.validate();
        let errors = context.take_errors();
        if valid {
            return Ok(());
        }
        let mut errors = if parsed {
            data_errors::validation_errors(self, &tree, &errors)
        } else {
            errors.iter().map(|error| data_errors::parse_error(self, error)).collect()
        };
        errors.truncate(VALIDATION_ERRORS_MAX);
        Err(if errors.is_empty() { general("libyang reported no reason") } else { errors })
    }

    /// Returns all nodes of valid content except keys, including default values (RFC 6243,
    /// report-all). Each line is `path` or `path = value`. Panics if the content is not valid.
    pub(crate) fn report_all(&self, xml: &[u8]) -> Vec<String> {
        let mut tree = DataTree::empty(self.libyang().context());
        let text = CString::new(xml).unwrap_or_default();
        let parsed = xml.iter().all(u8::is_ascii_whitespace) || tree.parse(&text);
        assert!(parsed && tree.validate(), "valid content");
        tree.lines()
    }
}
