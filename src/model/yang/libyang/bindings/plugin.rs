//! The type plugins of libyang. A plugin is a table with the functions of a type.

use std::ffi::{c_char, c_int, c_void};
use yang2::ffi;

/// `struct lyplg_type` of plugins_types.h, which is opaque in the bindings. `libyang2-sys` is
/// pinned to the bundled libyang 2.2.8. The tests of `yang/types` call `store` and `free` of many
/// types, and would crash if this layout were wrong.
#[derive(Clone, Copy)]
#[repr(C)]
pub(in crate::yang::libyang) struct TypePlugin {
    pub(in crate::yang::libyang) id: *const c_char,
    pub(in crate::yang::libyang) store: Option<StoreFunction>,
    validate: *const c_void,
    compare: *const c_void,
    sort: *const c_void,
    print: *const c_void,
    duplicate: *const c_void,
    pub(in crate::yang::libyang) free: Option<FreeFunction>,
    lyb_data_len: c_int,
}

/// `lyplg_type_store_clb`. `unres` may be null.
pub(in crate::yang::libyang) type StoreFunction = unsafe extern "C" fn(
    context: *const ffi::ly_ctx,
    type_: *const ffi::lysc_type,
    value: *const c_void,
    value_len: usize,
    options: u32,
    format: ffi::LY_VALUE_FORMAT::Type,
    prefix_data: *mut c_void,
    hints: u32,
    context_node: *const ffi::lysc_node,
    storage: *mut ffi::lyd_value,
    unres: *mut c_void,
    error: *mut *mut ffi::ly_err_item,
) -> ffi::LY_ERR::Type;

/// `lyplg_type_free_clb`.
pub(in crate::yang::libyang) type FreeFunction =
    unsafe extern "C" fn(context: *const ffi::ly_ctx, value: *mut ffi::lyd_value);

/// Returns the plugin of a type.
pub(in crate::yang::libyang) fn for_type(type_: &ffi::lysc_type) -> Option<&TypePlugin> {
    // SAFETY: this function is called only for types of a compiled context. Their `plugin` points
    // to a static table with the layout of `TypePlugin`.
    unsafe { type_.plugin.cast::<TypePlugin>().as_ref() }
}

/// `struct lyplg_type_record` of plugins_types.h.
#[repr(C)]
struct PluginRecord {
    module: *const c_char,
    revision: *const c_char,
    name: *const c_char,
    plugin: TypePlugin,
}

// SAFETY: all pointers of a record lead to constants.
unsafe impl Send for PluginRecord {}
// SAFETY: as above.
unsafe impl Sync for PluginRecord {}

unsafe extern "C" {
    /// Declared in plugins_internal.h. libyang is linked statically.
    fn lyplg_type_plugin_find(
        context: *const ffi::ly_ctx,
        module: *const c_char,
        revision: *const c_char,
        name: *const c_char,
    ) -> *const TypePlugin;
    /// Declared in plugins.h, but missing in the bindings.
    fn lyplg_add_type_plugin(
        context: *mut ffi::ly_ctx,
        version: u32,
        records: *const PluginRecord,
    ) -> ffi::LY_ERR::Type;
}

/// Returns the plugin for strings that `TypeView::plugin` has named.
pub(in crate::yang::libyang) fn named(
    context: &super::context::Context,
    name: &str,
) -> Option<*const TypePlugin> {
    let (module, revision) = match name {
        "string" => (c"", None),
        "instance-identifier-keys" => (c"yang", None),
        "date-and-time" | "hex-string" | "xpath1.0" => (c"ietf-yang-types", Some(c"2013-07-15")),
        "node-instance-identifier" => (c"ietf-netconf-acm", Some(c"2018-02-14")),
        _ => (c"ietf-inet-types", Some(c"2013-07-15")),
    };
    let revision = revision.map_or(std::ptr::null(), std::ffi::CStr::as_ptr);
    let name = std::ffi::CString::new(name).ok()?;

    // SAFETY: the context is valid, and the texts end with NUL. The result is null or a static table.
    let plugin = unsafe {
        lyplg_type_plugin_find(context.as_ptr(), module.as_ptr(), revision, name.as_ptr())
    };
    (!plugin.is_null()).then_some(plugin)
}

/// `LYPLG_TYPE_API_VERSION`.
const API_VERSION: u32 = 2;

/// Lets the plugins for the types of RFC 6991 also serve those that RFC 9911 has kept.
pub(in crate::yang::libyang) fn add_for_rfc_9911(context: &mut super::context::Context) -> bool {
    static RECORDS: std::sync::OnceLock<Vec<PluginRecord>> = std::sync::OnceLock::new();
    let records = RECORDS.get_or_init(|| {
        let inet = [
            c"ipv4-address",
            c"ipv4-address-no-zone",
            c"ipv4-prefix",
            c"ipv6-address",
            c"ipv6-address-no-zone",
            c"ipv6-prefix",
        ];
        let yang = [c"phys-address", c"mac-address", c"hex-string", c"uuid", c"xpath1.0"];
        let types = inet
            .map(|it| (c"ietf-inet-types", it))
            .into_iter()
            .chain(yang.map(|it| (c"ietf-yang-types", it)));
        let records = types.filter_map(|(module, name)| {
            let (module, name) = (module.as_ptr(), name.as_ptr());
            // SAFETY: the context is valid, and the texts end with NUL. The result is null or a static table.
            let plugin = *unsafe {
                lyplg_type_plugin_find(context.as_ptr(), module, c"2013-07-15".as_ptr(), name)
                    .as_ref()
            }?;
            Some(PluginRecord {
                module,
                revision: crate::yang::libyang::compile::typedefs::REVISION.as_ptr(),
                name,
                plugin,
            })
        });
        // SAFETY: all fields are pointers, optional functions or numbers. A zeroed record ends the array.
        records.chain([unsafe { std::mem::zeroed() }]).collect()
    });
    // SAFETY: the context is valid and mutably borrowed, and the records are never freed.
    unsafe {
        lyplg_add_type_plugin(context.as_ptr(), API_VERSION, records.as_ptr())
            == ffi::LY_ERR::LY_SUCCESS
    }
}
