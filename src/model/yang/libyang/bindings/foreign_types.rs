//! The types whose values only libyang can interpret.
//!
//! The context of the modules is large, and does not exist after a start from a file of compiled
//! models. So each of these types is described by its plugin and its restrictions, and all are
//! compiled again in a small context when the first value is checked.

use super::context::Context;
use super::view_types::{RangeView, TypeInfo, TypeView};
use crate::yang::libyang::TypeHandle;
use crate::yang::libyang::repair::quoted;
use crate::yang::schema::Restriction;
use serde::{Deserialize, Serialize};
use std::sync::OnceLock;
use yang2::ffi;

const MODULE: &str = "quorate-foreign-types";

/// The foreign types of a schema. A `TypeHandle` is a position among them.
#[derive(Default, Serialize, Deserialize)]
pub struct ForeignTypes {
    pub(in crate::yang::libyang) types: Vec<ForeignType>,
    #[serde(skip)]
    compiled: OnceLock<Option<CompiledTypes>>,
}

/// A string type as libyang has it.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in crate::yang::libyang) struct ForeignType {
    plugin: Box<str>,
    lengths: Vec<(u64, u64)>,
    length_error: Restriction,
    patterns: Vec<ForeignPattern>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct ForeignPattern {
    /// This can be a replacement (`rewrite/patterns.rs`) or a mark (`compile/typedefs.rs`).
    source: Box<str>,
    is_inverted: bool,
    error: Restriction,
}

/// A context with one leaf for each type.
struct CompiledTypes {
    context: Context,
    /// `None` if the plugin is unknown.
    leafs: Vec<Option<CompiledLeaf>>,
}

struct CompiledLeaf {
    type_: *const ffi::lysc_type,
    node: *const ffi::lysc_node,
}

// SAFETY: the pointers lead into the context that `CompiledTypes` owns together with them. `Context`
// explains why it may be sent and shared.
unsafe impl Send for CompiledLeaf {}
// SAFETY: as above.
unsafe impl Sync for CompiledLeaf {}

impl ForeignTypes {
    /// Returns the lengths and the patterns of a type.
    pub fn restrictions(&self, handle: TypeHandle) -> (Vec<(u64, u64)>, Vec<String>) {
        let Some(type_) = usize::try_from(handle.0).ok().and_then(|at| self.types.get(at)) else {
            return (Vec::new(), Vec::new());
        };

        let original = |it: &ForeignPattern| {
            crate::yang::libyang::rewrite::patterns::original(it.source.clone()).into()
        };
        let sources = type_.patterns.iter().map(original);
        let patterns = sources.filter(|source: &String| {
            crate::yang::libyang::compile::typedefs::form_of(source).is_none()
        });
        (type_.lengths.clone(), patterns.collect())
    }

    /// Returns a type with its context, and a node of this type.
    pub(in crate::yang::libyang) fn compiled(
        &self,
        handle: TypeHandle,
    ) -> Option<(&Context, *const ffi::lysc_type, *const ffi::lysc_node)> {
        let compiled = self.compiled.get_or_init(|| CompiledTypes::new(&self.types)).as_ref()?;
        let leaf = compiled.leafs.get(usize::try_from(handle.0).ok()?)?.as_ref()?;
        Some((&compiled.context, leaf.type_, leaf.node))
    }
}

impl ForeignType {
    pub(in crate::yang::libyang) fn from_view(view: TypeView<'_>) -> Self {
        // All plugins that the agent does not replace are for strings.
        let TypeInfo::String { length, patterns } = view.info() else { return Self::default() };

        let patterns = patterns.into_iter().map(|pattern| ForeignPattern {
            source: pattern.source(),
            is_inverted: pattern.inverted(),
            error: Restriction {
                message: pattern.error_message(),
                app_tag: pattern.error_app_tag(),
            },
        });
        Self {
            plugin: view.plugin(),
            lengths: length.map_or_else(Vec::new, RangeView::unsigned),
            length_error: crate::yang::libyang::compile::types::restriction(length),
            patterns: patterns.collect(),
        }
    }

    /// Returns the restrictions in YANG.
    fn statements(&self) -> String {
        let mut text = String::new();
        if !self.lengths.is_empty() {
            let parts =
                Vec::from_iter(self.lengths.iter().map(|(min, max)| format!("{min}..{max}")));
            text += &format!("length '{}' {{ {} }}", parts.join("|"), errors(&self.length_error));
        }

        for ForeignPattern { source, is_inverted, error } in &self.patterns {
            let modifier = if *is_inverted { "modifier invert-match;" } else { "" };
            text += &format!("pattern {} {{ {modifier} {} }}", quoted(source), errors(error));
        }
        text
    }
}

fn errors(Restriction { message, app_tag }: &Restriction) -> String {
    let message = message.iter().map(|text| format!("error-message {};", quoted(text)));
    let app_tag = app_tag.iter().map(|text| format!("error-app-tag {};", quoted(text)));
    message.chain(app_tag).collect()
}

impl CompiledTypes {
    fn new(types: &[ForeignType]) -> Option<Self> {
        let mut text =
            format!("module {MODULE} {{ yang-version 1.1; namespace urn:{MODULE}; prefix f;");
        for (number, type_) in types.iter().enumerate() {
            text += &format!("leaf l{number} {{ type string {{ {} }} }}\n", type_.statements());
        }
        text.push('}');

        let context = Context::from_module(&text)?;
        let module = context.modules().find(|module| *module.name() == *MODULE)?;
        let leafs = module.data().into_iter().zip(types).map(|(node, described)| {
            let type_ = node.leaf_type()?.as_ptr();
            let plugin = super::plugin::named(&context, &described.plugin)?;
            // SAFETY: each leaf has a type of its own, and no other thread has the context yet. The
            // plugin is a static table for strings.
            unsafe { (*type_.cast_mut()).plugin = plugin.cast_mut().cast() };
            Some(CompiledLeaf { type_, node: node.as_ptr() })
        });

        let leafs = leafs.collect();
        Some(Self { context, leafs })
    }
}
