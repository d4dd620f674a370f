//! A libyang context: loads and compiles modules, and reports errors.

use super::view::{self, ModuleView};
use crate::yang::libyang::rewrite::negations;
use crate::yang::libyang::sources::Sources;
use std::ffi::{CStr, CString, c_char, c_void};
use std::ptr;
use std::sync::Once;
use yang2::context::{Context as YangContext, ContextFlags};
use yang2::ffi;

/// An owned libyang context.
///
/// Invariant: nothing changes the context once a `Schema` has it.
pub(in crate::yang::libyang) struct Context {
    raw: *mut ffi::ly_ctx,
}

// SAFETY: a context does not belong to a thread. libyang stores the data of each thread (the error
// list) under the number of the thread.
unsafe impl Send for Context {}
// SAFETY: libyang allows several threads to use a context if its modules do not change
// (howtoContext in context.h). The invariant of `Context` guarantees this. The dictionary and the
// table of errors have their own locks. Only the canonical texts of default values are computed
// later in shared memory, and the compiling thread does this (`NodeView::defaults`).
unsafe impl Sync for Context {}

impl std::fmt::Debug for Context {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Context")
    }
}

/// An entry of libyang's error list.
#[derive(Debug, Clone, Default)]
pub(in crate::yang::libyang) struct LibyangError {
    pub(in crate::yang::libyang) message: String,
    #[cfg_attr(not(test), expect(dead_code, reason = "only tests read this field"))]
    pub(in crate::yang::libyang) data_path: Option<String>,
    pub(in crate::yang::libyang) schema_path: Option<String>,
    pub(in crate::yang::libyang) line: u64,
    pub(in crate::yang::libyang) app_tag: Option<String>,
}

/// The options of a context. Only `Sources` supplies modules, and all modules are compiled
/// together. yang-library is an ordinary module. Modules that `must`, `when` and default values
/// refer to are implemented too (RFC 7950, 5.6.5). The path of a leafref can begin with `deref()`, as in
/// pyang and ConfD.
const OPTIONS: u32 = ffi::LY_CTX_NO_YANGLIBRARY
    | ffi::LY_CTX_DISABLE_SEARCHDIRS
    | ffi::LY_CTX_REF_IMPLEMENTED
    | ffi::LY_CTX_LEAFREF_EXTENDED
    | ffi::LY_CTX_EXPLICIT_COMPILE;

impl Context {
    /// Returns a context that has only the built-in modules of libyang.
    pub(in crate::yang::libyang) fn new() -> Option<Self> {
        static LOGGING: Once = Once::new();
        let options = u16::try_from(OPTIONS).ok()?;
        let context = YangContext::new(ContextFlags::from_bits_retain(options)).ok()?;
        // This comes after `new`, because the first call of `new` sets its own logging options.
        LOGGING.call_once(|| {
            // SAFETY: both functions only set a number. libyang then keeps errors in lists, prints
            // nothing, and creates no warnings.
            unsafe {
                ffi::ly_log_options(ffi::LY_LOSTORE);
                ffi::ly_log_level(ffi::LY_LOG_LEVEL::LY_LLERR);
            }
        });
        let mut context = Self { raw: context.into_raw() };
        super::plugin::add_for_rfc_9911(&mut context).then_some(context)
    }

    /// Returns a compiled context with one module that imports nothing.
    pub(in crate::yang::libyang) fn from_module(text: &str) -> Option<Self> {
        let (context, text) = (Self::new()?, c_string(text).ok()?);
        let format = ffi::LYS_INFORMAT::LYS_IN_YANG;

        // SAFETY: the context is valid, and nobody else has it. The text outlives the call.
        let is_compiled = unsafe {
            ffi::lys_parse_mem(context.raw, text.as_ptr(), format, ptr::null_mut())
                == ffi::LY_ERR::LY_SUCCESS
                && ffi::ly_ctx_compile(context.raw) == ffi::LY_ERR::LY_SUCCESS
        };
        is_compiled.then_some(context)
    }

    pub(in crate::yang::libyang) fn as_ptr(&self) -> *mut ffi::ly_ctx {
        self.raw
    }

    /// Loads a module and all modules that it imports from `sources`, and marks the module itself
    /// as implemented (RFC 7950, 5.6.5). `features` are the features of this module to enable; `*`
    /// enables all of them.
    pub(in crate::yang::libyang) fn load(
        &mut self,
        sources: &mut Sources,
        name: &str,
        revision: Option<&str>,
        features: &[&str],
    ) -> Result<(), Vec<LibyangError>> {
        let name = c_string(name)?;
        let revision = revision.map(c_string).transpose()?;
        let features = FeatureNames::new(features)?;
        self.with_sources(sources, |raw| {
            let revision = revision.as_ref().map_or(ptr::null(), |revision| revision.as_ptr());
            // SAFETY: the context is valid and mutably borrowed. The strings, and the array that
            // ends with null, outlive the call.
            let module =
                unsafe { ffi::ly_ctx_load_module(raw, name.as_ptr(), revision, features.as_ptr()) };
            !module.is_null()
        })
    }

    /// Enables exactly those features of a module whose `if-feature` holds, because libyang refuses
    /// to compile others. Returns whether a feature has changed. Then others may depend on it, so
    /// call it again for all modules.
    pub(in crate::yang::libyang) fn enable_satisfied_features(&mut self, module: &str) -> bool {
        let (Ok(name), Ok(enabled)) = (c_string(module), u16::try_from(ffi::LYS_FENABLED)) else {
            return false;
        };
        // SAFETY: the context is valid, and the name ends with a null byte.
        let module = unsafe { ffi::ly_ctx_get_module_implemented(self.raw, name.as_ptr()) };
        // SAFETY: the pointer is null or a module of this context, which is mutably borrowed.
        let Some(module) = (unsafe { module.as_ref() }) else { return false };
        let (mut index, mut found) = (0, false);
        let mut feature = ptr::null_mut::<ffi::lysp_feature>();
        loop {
            // SAFETY: the module was parsed. libyang keeps its position in `index`, and gets the
            // feature that it returned last.
            feature = unsafe { ffi::lysp_feature_next(feature, module.parsed, &raw mut index) };
            // SAFETY: the pointer is null at the end. Otherwise it is a feature of the module, and
            // nobody else uses it.
            let Some(feature) = (unsafe { feature.as_mut() }) else { return found };
            if (feature.flags & enabled != 0) != conditions_hold(feature) {
                feature.flags ^= enabled;
                found = true;
            }
        }
    }

    /// Compiles all modules that were loaded.
    pub(in crate::yang::libyang) fn compile(
        &mut self,
        sources: &mut Sources,
    ) -> Result<(), Vec<LibyangError>> {
        self.restore_versions(sources);
        self.add_empty_compiled_modules();
        self.with_sources(sources, |raw| {
            // SAFETY: the context is valid and mutably borrowed.
            unsafe { ffi::ly_ctx_compile(raw) == ffi::LY_ERR::LY_SUCCESS }
        })
    }

    /// Makes the texts that were only parsed as YANG 1.1 follow the rules of their own version again.
    fn restore_versions(&mut self, sources: &Sources) {
        let Ok(version) = u8::try_from(ffi::LYS_VERSION::LYS_VERSION_1_0) else { return };
        let raised: Vec<_> = sources
            .served
            .iter()
            .filter(|it| it.adaptation.is_raised)
            .map(|it| (&*it.name, &*it.revision))
            .collect();
        let is_raised = |it: &ModuleView<'_>| raised.contains(&(&*it.name(), &*it.revision()));
        for module in self.modules().filter(is_raised).map(ModuleView::as_ptr).collect::<Vec<_>>() {
            // SAFETY: the module was parsed, and belongs to this context, which is mutably borrowed.
            unsafe { (*(*module).parsed).version = version };
        }
        for name in raised.iter().filter_map(|(name, _)| c_string(name).ok()) {
            // SAFETY: the result is null or a submodule of this context, which is mutably borrowed.
            if let Some(submodule) = unsafe {
                ffi::ly_ctx_get_submodule_latest(self.raw, name.as_ptr()).cast_mut().as_mut()
            } {
                submodule.version = version;
            }
        }
    }

    /// Gives each implemented module an empty compiled form, which libyang replaces when it
    /// compiles the module.
    ///
    /// This prevents a crash. A module can add a case to a top-level choice of another module.
    /// libyang 2.2.8 then looks for the name of the case in the compiled nodes of the module that
    /// adds it. If this module is compiled later, it has no compiled form yet.
    fn add_empty_compiled_modules(&mut self) {
        let Ok(size) = size_of::<ffi::lysc_module>().try_into() else { return };
        let mut index = 0;
        loop {
            // SAFETY: the context is valid, and libyang keeps its position in `index`.
            let module = unsafe { ffi::ly_ctx_get_module_iter(self.raw, &raw mut index) };
            // SAFETY: the pointer is null at the end, otherwise it is a module of this context,
            // which is mutably borrowed.
            let Some(module) = (unsafe { module.as_mut() }) else { return };
            if module.implemented == 0 || !module.compiled.is_null() {
                continue;
            }
            // SAFETY: a zeroed `lysc_module` is a compiled module without nodes. libyang frees it
            // with `free`, like its own.
            let compiled = unsafe { ffi::calloc(1, size) }.cast::<ffi::lysc_module>();
            // SAFETY: the pointer is null if there is no memory, otherwise it was just allocated
            // for this type.
            if let Some(form) = unsafe { compiled.as_mut() } {
                form.mod_ = ptr::from_mut(module);
                module.compiled = compiled;
            }
        }
    }

    /// Runs `step`, during which libyang can request modules from `sources`. If `step` returns
    /// false, returns the errors that libyang has recorded.
    fn with_sources(
        &mut self,
        sources: &mut Sources,
        step: impl FnOnce(*mut ffi::ly_ctx) -> bool,
    ) -> Result<(), Vec<LibyangError>> {
        self.clear_errors();
        let user_data = ptr::from_mut(sources).cast();
        // SAFETY: libyang passes `sources` to the callback. It is mutably borrowed, and nobody else
        // uses it until the callback is removed below.
        unsafe { ffi::ly_ctx_set_module_imp_clb(self.raw, Some(import), user_data) };
        let done = step(self.raw);
        // SAFETY: as above.
        unsafe { ffi::ly_ctx_set_module_imp_clb(self.raw, None, ptr::null_mut()) };
        let errors = self.take_errors();
        if done { Ok(()) } else { Err(errors) }
    }

    /// Returns the text of a module as libyang prints it. Returns `None` if `name` is not the name
    /// of the module, but of one of its submodules.
    pub(in crate::yang::libyang) fn print_module(
        &self,
        module: ModuleView<'_>,
        name: &str,
    ) -> Option<String> {
        if *module.name() != *name {
            return None;
        }
        let mut printed: *mut c_char = ptr::null_mut();
        // SAFETY: the module belongs to this context. libyang allocates the text and stores the
        // pointer in `printed`.
        let code = unsafe {
            ffi::lys_print_mem(
                &raw mut printed,
                module.as_ptr(),
                ffi::LYS_OUTFORMAT::LYS_OUT_YANG,
                0,
            )
        };
        if code != ffi::LY_ERR::LY_SUCCESS || printed.is_null() {
            return None;
        }
        let text = view::text(self, printed).into_owned();
        // SAFETY: the text was allocated with malloc, and there is no other pointer to it.
        unsafe { ffi::free(printed.cast()) };
        Some(text)
    }

    /// Removes all errors of this thread.
    pub(in crate::yang::libyang) fn clear_errors(&self) {
        // SAFETY: the context is valid, and null stands for all errors of this thread.
        unsafe { ffi::ly_err_clean(self.raw, ptr::null_mut()) };
    }

    /// Returns and removes the errors of this thread, oldest first.
    pub(in crate::yang::libyang) fn take_errors(&self) -> Vec<LibyangError> {
        let mut errors = Vec::new();
        // SAFETY: the context is valid.
        let mut item = unsafe { ffi::ly_err_first(self.raw) };
        // SAFETY: the pointer is null or an item of this thread's list, which nobody else changes.
        while let Some(found) = unsafe { item.as_ref() } {
            if found.level == ffi::LY_LOG_LEVEL::LY_LLERR {
                errors.push(self.convert_error(found));
            }
            item = found.next;
        }
        self.clear_errors();
        errors
    }

    /// Converts an error item of libyang.
    pub(in crate::yang::libyang) fn convert_error(&self, item: &ffi::ly_err_item) -> LibyangError {
        let optional = |pointer: *const c_char| {
            (!pointer.is_null()).then(|| view::text(self, pointer).into_owned())
        };
        LibyangError {
            message: negations::restored(&view::text(self, item.msg)),
            data_path: optional(item.data_path),
            schema_path: optional(item.schema_path),
            line: item.line,
            app_tag: optional(item.apptag),
        }
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        // SAFETY: this struct owns the context, and every pointer into it borrows it.
        unsafe { ffi::ly_ctx_destroy(self.raw) };
    }
}

/// Returns the text as a C string, or an error if it contains a NUL character.
fn c_string(text: &str) -> Result<CString, Vec<LibyangError>> {
    CString::new(text).map_err(|error| {
        vec![LibyangError { message: format!("invalid name: {error}"), ..LibyangError::default() }]
    })
}

/// Returns whether all `if-feature` statements of a feature hold.
fn conditions_hold(feature: &ffi::lysp_feature) -> bool {
    let conditions = feature.iffeatures_c;
    if conditions.is_null() {
        return true;
    }
    // SAFETY: libyang stores the number of elements of an array before the first one.
    let count = unsafe { conditions.cast::<u64>().sub(1).read() };
    let count = usize::try_from(count).unwrap_or(0);
    // SAFETY: the array has this many elements, and nobody changes it.
    let conditions = unsafe { std::slice::from_raw_parts(conditions, count) };
    conditions.iter().all(|condition| {
        // SAFETY: the condition is complete since its module was parsed.
        unsafe { ffi::lysc_iffeature_value(condition) != ffi::LY_ERR::LY_ENOT }
    })
}

/// An array of feature names for libyang. It ends with a null pointer.
struct FeatureNames {
    /// The strings that `pointers` lead to.
    _names: Vec<CString>,
    pointers: Vec<*const c_char>,
}

impl FeatureNames {
    fn new(features: &[&str]) -> Result<Self, Vec<LibyangError>> {
        let names: Vec<CString> =
            features.iter().copied().map(c_string).collect::<Result<_, _>>()?;
        let pointers =
            names.iter().map(|name| name.as_ptr()).chain(std::iter::once(ptr::null())).collect();
        Ok(Self { _names: names, pointers })
    }

    /// Returns the array, which libyang only reads.
    fn as_ptr(&self) -> *mut *const c_char {
        self.pointers.as_ptr().cast_mut()
    }
}

/// Returns the text of a module to libyang, or that of a submodule if `submodule_name` is not null.
unsafe extern "C" fn import(
    module_name: *const c_char,
    module_revision: *const c_char,
    submodule_name: *const c_char,
    submodule_revision: *const c_char,
    user_data: *mut c_void,
    format: *mut ffi::LYS_INFORMAT::Type,
    module_data: *mut *const c_char,
    free_module_data: *mut ffi::ly_module_imp_data_free_clb,
) -> ffi::LY_ERR::Type {
    let (name, revision) = if submodule_name.is_null() {
        (module_name, module_revision)
    } else {
        (submodule_name, submodule_revision)
    };
    // SAFETY: `user_data` is the `Sources` that `with_sources` has set. `with_sources` has the only
    // reference to it, and does not use it while this callback is set.
    let Some(sources) = (unsafe { user_data.cast::<Sources>().as_mut() }) else {
        return ffi::LY_ERR::LY_ENOTFOUND;
    };
    // SAFETY: libyang passes strings that end with NUL, or null for a parameter that is not used.
    let (name, revision) = unsafe {
        if name.is_null() {
            return ffi::LY_ERR::LY_ENOTFOUND;
        }
        let revision = (!revision.is_null()).then(|| CStr::from_ptr(revision));
        (CStr::from_ptr(name), revision)
    };
    let (Ok(name), Ok(revision)) = (name.to_str(), revision.map(CStr::to_str).transpose()) else {
        return ffi::LY_ERR::LY_ENOTFOUND;
    };
    let Some(text) = sources.serve(name, revision) else { return ffi::LY_ERR::LY_ENOTFOUND };
    // SAFETY: libyang passes valid places for the results. The text lives as long as the sources,
    // and so longer than the call that requests it. libyang must not free it.
    unsafe {
        *format = ffi::LYS_INFORMAT::LYS_IN_YANG;
        *module_data = text.as_ptr();
        *free_module_data = None;
    }
    ffi::LY_ERR::LY_SUCCESS
}
