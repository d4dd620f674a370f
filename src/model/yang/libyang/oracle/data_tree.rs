//! A libyang data tree, which is parsed, validated, and searched for the location of an error.

use crate::yang::libyang::bindings::context::Context;
use crate::yang::libyang::bindings::view;
use std::ffi::{CStr, CString};
use std::ptr;
use yang2::ffi;

/// An owned data tree.
pub(in crate::yang::libyang) struct DataTree<'c> {
    context: &'c Context,
    /// The first top-level node, or null.
    root: *mut ffi::lyd_node,
}

impl<'c> DataTree<'c> {
    pub(in crate::yang::libyang) fn empty(context: &'c Context) -> Self {
        Self { context, root: ptr::null_mut() }
    }

    #[cfg(test)]
    pub(in crate::yang::libyang) fn context(&self) -> &'c Context {
        self.context
    }

    /// Returns the first top-level node, or null.
    #[cfg(test)]
    pub(in crate::yang::libyang) fn root(&self) -> *const ffi::lyd_node {
        self.root
    }

    /// Parses top-level elements. Returns false if they are invalid. The errors are then in the
    /// error list of the context.
    pub(in crate::yang::libyang) fn parse(&mut self, xml: &CStr) -> bool {
        self.free();
        // SAFETY: the context is valid, the text ends with NUL and outlives the call. The root is
        // null, and libyang replaces it by a tree that this struct owns.
        let code = unsafe {
            ffi::lyd_parse_data_mem(
                self.context.as_ptr(),
                xml.as_ptr(),
                ffi::LYD_FORMAT::LYD_XML,
                ffi::LYD_PARSE_ONLY | ffi::LYD_PARSE_STRICT,
                0,
                &raw mut self.root,
            )
        };
        code == ffi::LY_ERR::LY_SUCCESS
    }

    /// Validates the tree and adds implicit nodes to it. Returns false if the tree is invalid. The
    /// errors are then in the error list of the context.
    ///
    /// Each module is validated separately. If all were validated together, libyang would stop at
    /// the first module with unresolved `when` conditions.
    pub(in crate::yang::libyang) fn validate(&mut self) -> bool {
        let (mut valid, mut index) = (true, 0);
        loop {
            // SAFETY: the context is valid, and libyang keeps its position in the list of modules
            // in `index`.
            let module =
                unsafe { ffi::ly_ctx_get_module_iter(self.context.as_ptr(), &raw mut index) };
            // SAFETY: the pointer is null at the end, otherwise it is a module of the context.
            let Some(found) = (unsafe { module.as_ref() }) else { return valid };
            if found.implemented == 0 {
                continue;
            }
            // SAFETY: this struct owns the tree, which belongs to this context. The null pointer
            // means that no diff is requested.
            let code = unsafe {
                ffi::lyd_validate_module(
                    &raw mut self.root,
                    module,
                    ffi::LYD_VALIDATE_NO_STATE | ffi::LYD_VALIDATE_MULTI_ERROR,
                    ptr::null_mut(),
                )
            };
            valid &= code == ffi::LY_ERR::LY_SUCCESS;
        }
    }

    /// Returns the paths of the instances of `parent` that have fewer than `least` instances of its
    /// descendant `child`, in document order and at most `count`. Both arguments are schema paths
    /// (`/module:a/b`).
    pub(in crate::yang::libyang) fn with_few(
        &self,
        parent: &str,
        child: &str,
        least: u32,
        count: usize,
    ) -> Vec<String> {
        let (Some(parent), Some(child)) = (self.schema_node(parent), self.schema_node(child))
        else {
            return Vec::new();
        };
        let mut paths = Vec::new();
        let mut open: Vec<*const ffi::lyd_node> = vec![self.root];
        while let Some(at) = open.pop() {
            // SAFETY: the pointer is null or a node of the tree, which does not change during the
            // loop.
            let Some(node) = (unsafe { at.as_ref() }) else { continue };
            open.push(node.next);
            // SAFETY: the pointer is a node of the tree.
            let first = unsafe { ffi::lyd_child_no_keys(at) };
            if !ptr::eq(node.schema, parent) {
                open.push(first);
            } else if instances(first, child) < least {
                paths.push(self.path(at));
                if paths.len() == count {
                    break;
                }
            }
        }
        paths
    }

    /// Returns all nodes except keys, each as `path` or `path = value`.
    #[cfg(test)]
    pub(in crate::yang::libyang) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut open: Vec<*const ffi::lyd_node> = vec![self.root];
        while let Some(at) = open.pop() {
            // SAFETY: the pointer is null or a node of the tree, which does not change during the
            // loop.
            let Some(node) = (unsafe { at.as_ref() }) else { continue };
            let path = self.path(at);
            // SAFETY: every node of the tree has a schema node, because the tree was parsed in
            // strict mode.
            let kind = unsafe { (*node.schema).nodetype };
            if matches!(u32::from(kind), ffi::LYS_LEAF | ffi::LYS_LEAFLIST) {
                // SAFETY: instances of leafs and leaf-lists are `lyd_node_term`. The text belongs
                // to the value.
                let value = unsafe {
                    let term = &raw const (*at.cast::<ffi::lyd_node_term>()).value;
                    ffi::lyd_value_get_canonical(self.context.as_ptr(), term)
                };
                lines.push(format!("{path} = {}", view::text(self.context, value)));
            } else {
                lines.push(path);
            }
            open.push(node.next);
            // SAFETY: the pointer is a node of the tree.
            open.push(unsafe { ffi::lyd_child_no_keys(at) });
        }
        lines
    }

    fn schema_node(&self, path: &str) -> Option<*const ffi::lysc_node> {
        let path = CString::new(path).ok()?;
        // SAFETY: the context and the text are valid.
        let node =
            unsafe { ffi::lys_find_path(self.context.as_ptr(), ptr::null(), path.as_ptr(), 0) };
        (!node.is_null()).then_some(node)
    }

    /// Returns the data path of a node of the tree.
    pub(in crate::yang::libyang) fn path(&self, node: *const ffi::lyd_node) -> String {
        // SAFETY: the pointer is a node of the tree. Without a buffer, libyang allocates the text.
        let path =
            unsafe { ffi::lyd_path(node, ffi::LYD_PATH_TYPE::LYD_PATH_STD, ptr::null_mut(), 0) };
        let copy = view::text(self.context, path).into_owned();
        // SAFETY: the text is null or was allocated with malloc, and there is no other pointer to
        // it.
        unsafe { ffi::free(path.cast()) };
        copy
    }

    fn free(&mut self) {
        // SAFETY: this struct owns the tree, there is no other pointer into it, and null is
        // allowed.
        unsafe { ffi::lyd_free_all(self.root) };
        self.root = ptr::null_mut();
    }
}

impl Drop for DataTree<'_> {
    fn drop(&mut self) {
        self.free();
    }
}

/// Returns how many nodes are instances of `schema`: `first` and its following siblings.
fn instances(first: *const ffi::lyd_node, schema: *const ffi::lysc_node) -> u32 {
    let mut count = 0_u32;
    let mut at = first;
    // SAFETY: the pointer is null or a node of a tree that the caller borrows.
    while let Some(node) = unsafe { at.as_ref() } {
        count = count.saturating_add(u32::from(ptr::eq(node.schema, schema)));
        at = node.next;
    }
    count
}
