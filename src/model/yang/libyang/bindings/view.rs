//! Safe access to the structures of a compiled context.
//!
//! Every view borrows its context. Nothing changes a context after it was compiled. So all data
//! that the pointers of a view lead to remain valid and unchanged while the view exists. The SAFETY
//! comments in this file refer to this with the words "a compiled context".

use super::context::Context;
use super::view_types::{IdentityView, TypeView};
use std::ffi::{CStr, c_char};
use std::marker::PhantomData;
use std::ptr;
use yang2::ffi;

/// Returns the text of a C string of the context, or an empty text for a null pointer.
pub(in crate::yang::libyang) fn text<'c>(
    _context: &'c Context,
    pointer: *const c_char,
) -> std::borrow::Cow<'c, str> {
    if pointer.is_null() {
        return std::borrow::Cow::Borrowed("");
    }
    // SAFETY: callers pass strings of a compiled context. They end with NUL and live in its
    // dictionary.
    unsafe { CStr::from_ptr(pointer) }.to_string_lossy()
}

/// Returns the elements of a sized array of libyang. The number of elements is stored in the 64
/// bits before the first one.
pub(in crate::yang::libyang) fn array<T>(_context: &Context, pointer: *const T) -> &[T] {
    if pointer.is_null() {
        return &[];
    }
    // SAFETY: callers pass sized arrays of a compiled context. The count is stored before the first
    // element (`LY_ARRAY_COUNT` of tree.h).
    let count = unsafe { pointer.cast::<u64>().sub(1).read_unaligned() };
    let count = usize::try_from(count).unwrap_or(0);
    // SAFETY: as above. `count` elements follow, and nothing changes them.
    unsafe { std::slice::from_raw_parts(pointer, count) }
}

/// A module.
#[derive(Clone, Copy)]
pub(in crate::yang::libyang) struct ModuleView<'c> {
    context: &'c Context,
    raw: &'c ffi::lys_module,
}

/// A submodule.
#[derive(Clone, Copy)]
pub(in crate::yang::libyang) struct SubmoduleView<'c> {
    context: &'c Context,
    raw: &'c ffi::lysp_submodule,
}

/// A schema node of any kind, including choices and cases.
#[derive(Clone, Copy)]
pub(in crate::yang::libyang) struct NodeView<'c> {
    context: &'c Context,
    raw: *const ffi::lysc_node,
    lifetime: PhantomData<&'c ffi::lysc_node>,
}

/// The kind of statement that defines a schema node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::yang::libyang) enum StatementKind {
    Container,
    Choice,
    Case,
    Leaf,
    LeafList,
    List,
    Anydata,
    Anyxml,
    Rpc,
    Action,
    Notification,
    Unknown,
}

/// The prefixes in an expression, with their modules.
pub(in crate::yang::libyang) type PrefixModules<'c> = Vec<(Box<str>, ModuleView<'c>)>;

/// A `must` or `when` condition.
pub(in crate::yang::libyang) struct ConditionView<'c> {
    pub(in crate::yang::libyang) expression: Box<str>,
    pub(in crate::yang::libyang) prefixes: PrefixModules<'c>,
    pub(in crate::yang::libyang) error_message: Option<Box<str>>,
    pub(in crate::yang::libyang) error_app_tag: Option<Box<str>>,
    /// True if the context node is the node with the condition, and not an ancestor.
    pub(in crate::yang::libyang) on_itself: bool,
}

impl Context {
    /// Returns all modules in the order in which they were loaded.
    pub(in crate::yang::libyang) fn modules(&self) -> impl Iterator<Item = ModuleView<'_>> {
        let mut index = 0;
        std::iter::from_fn(move || {
            // SAFETY: the context is valid, and libyang keeps its position in `index`.
            let raw = unsafe { ffi::ly_ctx_get_module_iter(self.as_ptr(), &raw mut index) };
            ModuleView::new(self, raw)
        })
    }
}

impl<'c> ModuleView<'c> {
    fn new(context: &'c Context, raw: *const ffi::lys_module) -> Option<Self> {
        // SAFETY: the pointer is null or a module of a compiled context.
        unsafe { raw.as_ref() }.map(|raw| Self { context, raw })
    }

    /// Returns the address of the module, which identifies it.
    pub(in crate::yang::libyang) fn address(self) -> usize {
        ptr::from_ref(self.raw).addr()
    }

    pub(in crate::yang::libyang) fn as_ptr(self) -> *const ffi::lys_module {
        self.raw
    }

    pub(in crate::yang::libyang) fn name(self) -> Box<str> {
        text(self.context, self.raw.name).into()
    }

    pub(in crate::yang::libyang) fn revision(self) -> Box<str> {
        text(self.context, self.raw.revision).into()
    }

    pub(in crate::yang::libyang) fn namespace(self) -> Box<str> {
        text(self.context, self.raw.ns).into()
    }

    pub(in crate::yang::libyang) fn prefix(self) -> Box<str> {
        text(self.context, self.raw.prefix).into()
    }

    pub(in crate::yang::libyang) fn implemented(self) -> bool {
        self.raw.implemented != 0
    }

    fn parsed(self) -> Option<&'c ffi::lysp_module> {
        // SAFETY: the pointer is null or the parsed form of a module of a compiled context. libyang
        // keeps it, because no option tells it to free it.
        unsafe { self.raw.parsed.as_ref() }
    }

    pub(in crate::yang::libyang) fn yang_1_1(self) -> bool {
        self.parsed()
            .is_some_and(|parsed| u32::from(parsed.version) == ffi::LYS_VERSION::LYS_VERSION_1_1)
    }

    /// Returns the names of the enabled features of the module and its submodules.
    pub(in crate::yang::libyang) fn enabled_features(self) -> Vec<Box<str>> {
        let mut names = Vec::new();
        let (mut feature, mut index) = (ptr::null_mut::<ffi::lysp_feature>(), 0);
        loop {
            // SAFETY: the parsed module is valid, and libyang keeps its position in `feature` and
            // `index`.
            feature = unsafe { ffi::lysp_feature_next(feature, self.raw.parsed, &raw mut index) };
            // SAFETY: the pointer is null at the end, otherwise it is a feature of the parsed
            // module.
            let Some(found) = (unsafe { feature.as_ref() }) else { return names };
            if u32::from(found.flags) & ffi::LYS_FENABLED != 0 {
                names.push(text(self.context, found.name).into());
            }
        }
    }

    /// Returns the modules that deviate this one.
    pub(in crate::yang::libyang) fn deviated_by(self) -> Vec<ModuleView<'c>> {
        let modules = array(self.context, self.raw.deviated_by.cast_const());
        modules.iter().filter_map(|module| Self::new(self.context, *module)).collect()
    }

    /// Returns the modules that this one and its submodules import.
    pub(in crate::yang::libyang) fn imports(self) -> Vec<ModuleView<'c>> {
        let Some(parsed) = self.parsed() else { return Vec::new() };
        let own = array(self.context, parsed.imports.cast_const());
        let inner = self
            .submodules()
            .into_iter()
            .flat_map(|submodule| array(self.context, submodule.raw.imports.cast_const()));
        own.iter()
            .chain(inner)
            .filter_map(|import| Self::new(self.context, import.module))
            .collect()
    }

    pub(in crate::yang::libyang) fn submodules(self) -> Vec<SubmoduleView<'c>> {
        let Some(parsed) = self.parsed() else { return Vec::new() };
        array(self.context, parsed.includes.cast_const())
            .iter()
            .filter_map(|include| {
                // SAFETY: the pointer is null or the submodule of an `include` of a compiled
                // context.
                let raw = unsafe { include.submodule.as_ref() }?;
                Some(SubmoduleView { context: self.context, raw })
            })
            .collect()
    }

    pub(in crate::yang::libyang) fn identities(self) -> Vec<IdentityView<'c>> {
        let identities = array(self.context, self.raw.identities.cast_const());
        identities.iter().filter_map(|raw| IdentityView::new(self.context, raw)).collect()
    }

    fn compiled(self) -> Option<&'c ffi::lysc_module> {
        // SAFETY: the pointer is null or the compiled form of a module of a compiled context.
        unsafe { self.raw.compiled.as_ref() }
    }

    /// Returns the top-level data nodes, including choices.
    pub(in crate::yang::libyang) fn data(self) -> Vec<NodeView<'c>> {
        self.compiled().map_or_else(Vec::new, |compiled| siblings(self.context, compiled.data))
    }

    pub(in crate::yang::libyang) fn rpcs(self) -> Vec<NodeView<'c>> {
        self.compiled()
            .map_or_else(Vec::new, |compiled| siblings(self.context, compiled.rpcs.cast()))
    }

    pub(in crate::yang::libyang) fn notifications(self) -> Vec<NodeView<'c>> {
        self.compiled()
            .map_or_else(Vec::new, |compiled| siblings(self.context, compiled.notifs.cast()))
    }
}

impl SubmoduleView<'_> {
    pub(in crate::yang::libyang) fn name(self) -> Box<str> {
        text(self.context, self.raw.name).into()
    }

    pub(in crate::yang::libyang) fn revision(self) -> Box<str> {
        let revisions = array(self.context, self.raw.revs.cast_const());
        revisions
            .first()
            .map_or_else(Box::default, |newest| text(self.context, newest.date.as_ptr()).into())
    }
}

/// Returns a node and its following siblings.
fn siblings<'c>(context: &'c Context, first: *const ffi::lysc_node) -> Vec<NodeView<'c>> {
    let mut nodes = Vec::new();
    let mut at = first;
    while let Some(node) = NodeView::new(context, at) {
        nodes.push(node);
        at = node.header().next;
    }
    nodes
}

impl<'c> NodeView<'c> {
    fn new(context: &'c Context, raw: *const ffi::lysc_node) -> Option<Self> {
        (!raw.is_null()).then_some(Self { context, raw, lifetime: PhantomData })
    }

    /// Returns the fields that all kinds of nodes have.
    fn header(self) -> &'c ffi::lysc_node {
        // SAFETY: the pointer is a node of a compiled context and not null. Every kind of node
        // begins with these fields.
        unsafe { &*self.raw }
    }

    /// Returns the address of the node, which identifies it.
    pub(in crate::yang::libyang) fn address(self) -> usize {
        self.raw.addr()
    }

    pub(in crate::yang::libyang) fn as_ptr(self) -> *const ffi::lysc_node {
        self.raw
    }

    pub(in crate::yang::libyang) fn kind(self) -> StatementKind {
        match u32::from(self.header().nodetype) {
            ffi::LYS_CONTAINER => StatementKind::Container,
            ffi::LYS_CHOICE => StatementKind::Choice,
            ffi::LYS_CASE => StatementKind::Case,
            ffi::LYS_LEAF => StatementKind::Leaf,
            ffi::LYS_LEAFLIST => StatementKind::LeafList,
            ffi::LYS_LIST => StatementKind::List,
            ffi::LYS_ANYDATA => StatementKind::Anydata,
            ffi::LYS_ANYXML => StatementKind::Anyxml,
            ffi::LYS_RPC => StatementKind::Rpc,
            ffi::LYS_ACTION => StatementKind::Action,
            ffi::LYS_NOTIF => StatementKind::Notification,
            _ => StatementKind::Unknown,
        }
    }

    pub(in crate::yang::libyang) fn name(self) -> Box<str> {
        text(self.context, self.header().name).into()
    }

    pub(in crate::yang::libyang) fn description(self) -> std::borrow::Cow<'c, str> {
        text(self.context, self.header().dsc)
    }

    pub(in crate::yang::libyang) fn module(self) -> Option<ModuleView<'c>> {
        ModuleView::new(self.context, self.header().module)
    }

    /// Returns whether one of the bits in `flag` (`LYS_*`) is set.
    pub(in crate::yang::libyang) fn has(self, flag: u32) -> bool {
        u32::from(self.header().flags) & flag != 0
    }

    /// Returns the children of the node: the cases of a choice, and the input of an rpc or action.
    pub(in crate::yang::libyang) fn children(self) -> Vec<NodeView<'c>> {
        let node = match self.operation() {
            Some(operation) => (&raw const operation.input).cast(),
            None => self.raw,
        };
        // SAFETY: the pointer is a node of a compiled context, or the input of one.
        siblings(self.context, unsafe { ffi::lysc_node_child(node) })
    }

    /// Returns the children of the output of an rpc or action.
    pub(in crate::yang::libyang) fn output(self) -> Vec<NodeView<'c>> {
        self.operation()
            .map_or_else(Vec::new, |operation| siblings(self.context, operation.output.child))
    }

    fn operation(self) -> Option<&'c ffi::lysc_node_action> {
        // SAFETY: nodes of these kinds are `lysc_node_action`.
        matches!(self.kind(), StatementKind::Rpc | StatementKind::Action)
            .then(|| unsafe { &*self.raw.cast() })
    }

    pub(in crate::yang::libyang) fn actions(self) -> Vec<NodeView<'c>> {
        // SAFETY: the pointer is a node of a compiled context. For kinds without actions, the
        // result is null.
        siblings(self.context, unsafe { ffi::lysc_node_actions(self.raw) }.cast())
    }

    pub(in crate::yang::libyang) fn notifications(self) -> Vec<NodeView<'c>> {
        // SAFETY: the pointer is a node of a compiled context. For kinds without notifications, the
        // result is null.
        siblings(self.context, unsafe { ffi::lysc_node_notifs(self.raw) }.cast())
    }

    pub(in crate::yang::libyang) fn musts(self) -> Vec<ConditionView<'c>> {
        let node = match self.operation() {
            Some(operation) => (&raw const operation.input).cast(),
            None => self.raw,
        };
        // SAFETY: the pointer is a node of a compiled context, or the input of one. For kinds
        // without `must`, the result is null.
        self.conditions(array(self.context, unsafe { ffi::lysc_node_musts(node) }.cast_const()))
    }

    /// Returns the `must` statements of the output of an rpc or action.
    pub(in crate::yang::libyang) fn output_musts(self) -> Vec<ConditionView<'c>> {
        self.operation().map_or_else(Vec::new, |operation| {
            self.conditions(array(self.context, operation.output.musts.cast_const()))
        })
    }

    fn conditions(self, musts: &'c [ffi::lysc_must]) -> Vec<ConditionView<'c>> {
        musts
            .iter()
            .map(|must| ConditionView {
                expression: expression(self.context, must.cond),
                prefixes: condition_prefixes(self.context, must.cond, must.prefixes),
                error_message: optional(self.context, must.emsg),
                error_app_tag: optional(self.context, must.eapptag),
                on_itself: true,
            })
            .collect()
    }

    pub(in crate::yang::libyang) fn whens(self) -> Vec<ConditionView<'c>> {
        // SAFETY: the pointer is a node of a compiled context. For kinds without `when`, the result
        // is null.
        let whens = array(self.context, unsafe { ffi::lysc_node_when(self.raw) }.cast_const());
        whens
            .iter()
            // SAFETY: the elements are pointers to `when` conditions of a compiled context.
            .filter_map(|when| unsafe { when.as_ref() })
            .map(|when| ConditionView {
                expression: expression(self.context, when.cond),
                prefixes: condition_prefixes(self.context, when.cond, when.prefixes),
                error_message: None,
                error_app_tag: None,
                on_itself: ptr::eq(when.context, self.raw),
            })
            .collect()
    }

    /// Returns the argument if the node itself has this extension. The copies that libyang adds for
    /// inherited extensions do not count.
    pub(in crate::yang::libyang) fn extension(self, module: &str, name: &str) -> Option<Box<str>> {
        let found = array(self.context, self.header().exts.cast_const()).iter().find(|instance| {
            // SAFETY: the pointer is the definition of an extension of a compiled context.
            let Some(definition) = (unsafe { instance.def.as_ref() }) else { return false };
            !instance.module.is_null()
                && text(self.context, definition.name) == name
                && ModuleView::new(self.context, definition.module)
                    .is_some_and(|defining| &*defining.name() == module)
        });
        found.map(|instance| text(self.context, instance.argument).into())
    }

    pub(in crate::yang::libyang) fn leaf(self) -> Option<&'c ffi::lysc_node_leaf> {
        // SAFETY: nodes of this kind are `lysc_node_leaf`.
        (self.kind() == StatementKind::Leaf).then(|| unsafe { &*self.raw.cast() })
    }

    pub(in crate::yang::libyang) fn leaf_list(self) -> Option<&'c ffi::lysc_node_leaflist> {
        // SAFETY: nodes of this kind are `lysc_node_leaflist`.
        (self.kind() == StatementKind::LeafList).then(|| unsafe { &*self.raw.cast() })
    }

    pub(in crate::yang::libyang) fn list(self) -> Option<&'c ffi::lysc_node_list> {
        // SAFETY: nodes of this kind are `lysc_node_list`.
        (self.kind() == StatementKind::List).then(|| unsafe { &*self.raw.cast() })
    }

    /// Returns the units of a leaf or leaf-list.
    pub(in crate::yang::libyang) fn units(self) -> Option<Box<str>> {
        let units =
            self.leaf().map(|leaf| leaf.units).or(self.leaf_list().map(|list| list.units))?;
        (!units.is_null()).then(|| text(self.context, units).into())
    }

    /// Returns the type of a leaf or leaf-list.
    pub(in crate::yang::libyang) fn leaf_type(self) -> Option<TypeView<'c>> {
        let raw = match (self.leaf(), self.leaf_list()) {
            (Some(leaf), _) => leaf.type_,
            (None, Some(leaf_list)) => leaf_list.type_,
            (None, None) => return None,
        };
        TypeView::new(self.context, raw)
    }

    /// Returns the default values of a leaf or leaf-list in libyang's canonical form.
    pub(in crate::yang::libyang) fn defaults(self) -> Vec<Box<str>> {
        let one;
        let values = match (self.leaf(), self.leaf_list()) {
            (Some(leaf), _) if leaf.dflt.is_null() => return Vec::new(),
            (Some(leaf), _) => {
                one = [leaf.dflt];
                &one[..]
            }
            (None, Some(leaf_list)) => array(self.context, leaf_list.dflts.cast_const()),
            (None, None) => return Vec::new(),
        };
        values
            .iter()
            .map(|value| {
                // SAFETY: the pointer is a default value of a compiled context. libyang creates its
                // canonical text at the first call. Only the compiling thread makes this call, and
                // later the text is only read.
                let canonical =
                    unsafe { ffi::lyd_value_get_canonical(self.context.as_ptr(), *value) };
                text(self.context, canonical).into()
            })
            .collect()
    }

    /// Returns the default case of a choice.
    pub(in crate::yang::libyang) fn default_case(self) -> Option<NodeView<'c>> {
        if self.kind() != StatementKind::Choice {
            return None;
        }
        // SAFETY: nodes of this kind are `lysc_node_choice`.
        let choice = unsafe { &*self.raw.cast::<ffi::lysc_node_choice>() };
        NodeView::new(self.context, choice.dflt.cast())
    }

    /// Returns the addresses of the leafs of each `unique` statement of a list.
    pub(in crate::yang::libyang) fn uniques(self) -> Vec<Vec<usize>> {
        let Some(list) = self.list() else { return Vec::new() };
        array(self.context, list.uniques.cast_const())
            .iter()
            .map(|unique| {
                array(self.context, unique.cast_const()).iter().map(|leaf| leaf.addr()).collect()
            })
            .collect()
    }
}

/// Returns the text of an expression.
pub(in crate::yang::libyang) fn expression(
    context: &Context,
    expression: *const ffi::lyxp_expr,
) -> Box<str> {
    // SAFETY: the pointer is null or an expression of a compiled context. For null, the result is
    // null.
    text(context, unsafe { ffi::lyxp_get_expr(expression) }).into()
}

/// Returns the prefixes in an expression, with their modules.
pub(in crate::yang::libyang) fn prefixes<'c>(
    context: &'c Context,
    prefixes: *const ffi::lysc_prefix,
) -> PrefixModules<'c> {
    array(context, prefixes)
        .iter()
        .filter(|entry| !entry.prefix.is_null())
        .filter_map(|entry| {
            let module = ModuleView::new(context, entry.mod_)?;
            Some((text(context, entry.prefix).into(), module))
        })
        .collect()
}

/// Returns the prefixes in a condition. If it may read values as strings, adds the other prefixes of
/// the module that defines it, because identities are written with them (RFC 7950, 9.10.3).
fn condition_prefixes<'c>(
    context: &'c Context,
    condition: *const ffi::lyxp_expr,
    used: *const ffi::lysc_prefix,
) -> PrefixModules<'c> {
    const FUNCTIONS: [&str; 7] =
        ["string", "starts-with", "contains", "concat", "translate", "re-match", "normalize"];
    let mut all = prefixes(context, used);
    let condition = expression(context, condition);
    let own = array(context, used).iter().find(|entry| entry.prefix.is_null());
    let own = own.filter(|_| FUNCTIONS.iter().any(|name| condition.contains(name)));
    let Some(own) = own.and_then(|entry| ModuleView::new(context, entry.mod_)) else { return all };
    let imports = own.parsed().map(|it| it.imports).into_iter();
    let imports = imports.chain(own.submodules().into_iter().map(|it| it.raw.imports));
    let imports = imports.flat_map(|it| array(context, it.cast_const())).filter_map(|import| {
        Some((text(context, import.prefix).into(), ModuleView::new(context, import.module)?))
    });
    for (prefix, module) in [(own.prefix(), own)].into_iter().chain(imports) {
        if all.iter().all(|known| known.0 != prefix && known.1.address() != module.address()) {
            all.push((prefix, module));
        }
    }
    all
}

/// Returns a string, or `None` for a null pointer.
pub(in crate::yang::libyang) fn optional(
    context: &Context,
    pointer: *const c_char,
) -> Option<Box<str>> {
    (!pointer.is_null()).then(|| text(context, pointer).into())
}
