//! The compiled YANG modules (RFC 7950): immutable, shared, and independent of libyang's types.
//! `yang/libyang` creates the schema.
//!
//! Nodes are numbered in a depth-first walk through the *data* tree. Choices and cases are not
//! numbered as nodes, but are properties of the nodes in them. A parent has a smaller number than
//! its children, and the keys of a list come first among its children. Siblings in ascending order
//! are in schema order, which is also the order of output.

pub(super) mod lookup;
pub mod mock_tolerances;
pub mod mounts;
mod node;
mod source_text;
pub(super) mod unimplemented_settings;

pub(crate) use self::node::NacmExtension;
pub(super) use self::node::TELEMETRY_ATOMIC;
pub use self::node::{
    CaseOf, Elements, Leaf, LeafList, List, NodeInfo, NodeKind, OrderedBy, SchemaNode,
};
pub use self::source_text::SourceText;
use crate::base::ids::Digest;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};

/// The name of the module for access control (RFC 8341).
pub const ACCESS_CONTROL: &str = "ietf-netconf-acm";
/// The module of RFC 8639.
pub const SUBSCRIPTIONS: &str = "ietf-subscribed-notifications";
/// The names of all modules of OpenConfig begin with this text.
pub const OPENCONFIG_PREFIX: &str = "openconfig-";
/// The module of RFC 8641.
pub const YANG_PUSH: &str = "ietf-yang-push";

/// The module that the setting `yang-push = "configured"` adds.
pub const CONFIGURED_SUBSCRIPTIONS: &str = "quorate-configured-subscriptions";

/// The module with further reasons for `subscription-suspended`.
pub const SUSPENSIONS: &str = "quorate-suspensions";

/// The module that the setting `yang-push = "enveloped"` adds.
pub const ENVELOPE: &str = "quorate-envelope";

/// The module of the transport UDP-notif.
pub const UDP_NOTIF: &str = "ietf-udp-notif-transport";

/// The number of a schema node. It is valid only with the `Schema` that assigned it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u32);

/// The number of a module: an index of `Schema::modules`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ModuleId(pub u32);

/// The number of a type: an index of `Schema::types`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TypeId(pub u32);

/// The number of an identity: an index of `Schema::identities`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IdentityId(pub u32);

/// All YANG modules that the agent serves. `libyang/cache/compiled_file.rs` restores the fields that serde skips.
#[derive(Serialize, Deserialize)]
pub struct Schema {
    /// Implemented and import-only modules by number, sorted by name and then by revision.
    pub modules: Vec<Module>,
    /// All schema nodes by number.
    #[serde(skip)]
    pub nodes: Vec<SchemaNode>,
    /// Top-level data nodes, in ascending order.
    pub top: Vec<NodeId>,
    /// Types by number.
    pub(crate) types: Vec<Type>,
    /// The names of the types that are typedefs.
    pub type_names: BTreeMap<TypeId, Box<str>>,
    /// The nodes that the modules define, but a feature or a deviation removes.
    pub(crate) removed: RemovedNodes,
    /// The nodes whose values are secrets.
    pub secrets: super::secrets::SecretNodes,
    /// The mounted schemas.
    pub(crate) mounts: super::schema::mounts::Mounts,
    /// The errors of the modules that are tolerated, and the statements that have no effect.
    pub warnings: Vec<super::libyang::CompileError>,
    pub mock: Option<super::schema::mock_tolerances::MockTolerances>,
    /// The nodes for which `has_rules_for_new` is true. They are found at the first use.
    #[serde(skip)]
    pub(crate) with_rules_for_new: OnceLock<BTreeSet<NodeId>>,
    /// Identities by number.
    pub identities: Vec<SchemaIdentity>,
    /// Choices by number.
    pub(crate) choices: Vec<Choice>,
    /// The digest of the modules that have an influence on the configuration: their content,
    /// features and deviations. All members of a cluster must have the same one.
    pub schema_id: Digest,
    /// The digest of all modules: the `content-id` of the YANG library.
    pub content_id: Digest,
    /// The types whose values libyang checks (see `Type::Foreign`).
    pub foreign_types: super::libyang::ForeignTypes,
    /// The distinct descriptions of the nodes.
    pub(crate) descriptions: Vec<Box<str>>,
    /// The modules as compiled by libyang. Tests compare with its validation.
    #[serde(skip)]
    #[cfg(test)]
    pub(crate) oracle: Option<super::libyang::CompiledContext>,
    /// The result of `texts_checksum`, which a file of compiled models has ready.
    #[serde(skip)]
    pub(crate) texts_checksum: OnceLock<super::libyang::TextChecksum>,
    /// The index for look-ups by (parent, name, module).
    #[serde(skip)]
    pub names: NameIndex,
    /// The constraints and the data that each of them reads. They are analysed at the first use.
    #[serde(skip)]
    pub(crate) rules: OnceLock<super::validate::rules::ValidationRules>,
    /// The XPath expressions of the modules. They are parsed at the first use.
    #[serde(skip)]
    pub(crate) expressions: OnceLock<super::xpath::syntax::stored::Expressions>,
    /// The XML tags of every node. They are created when the node is first printed.
    #[serde(skip)]
    pub(crate) tags: OnceLock<super::print::Tags>,
    /// The other schemas under which stored data may have been written.
    #[serde(skip)]
    pub(crate) earlier: Mutex<Option<Vec<Arc<Schema>>>>,
    /// The schema that this node offers to its cluster while it serves this one.
    #[serde(skip)]
    pub offered: OnceLock<Arc<Schema>>,
}

/// The `if-feature` conditions of nodes that may be false, by the parent and name of the node.
pub(crate) type RemovedNodes = BTreeMap<(Option<NodeId>, Box<str>), Vec<String>>;

/// A YANG module with the data that yang-library and netconf-state show.
#[derive(Serialize, Deserialize)]
pub struct Module {
    pub name: Box<str>,
    /// The revision, or an empty text if the module has none.
    pub revision: Box<str>,
    pub namespace: Box<str>,
    pub prefix: Box<str>,
    /// True if the module states `yang-version 1.1`. Such modules are not listed in a hello (RFC
    /// 7950, 5.6.4).
    pub yang_1_1: bool,
    pub implemented: bool,
    /// Enabled features, sorted.
    pub features: Vec<Box<str>>,
    /// Names of the modules that deviate this one, sorted.
    pub deviated_by: Vec<Box<str>>,
    pub submodules: Vec<Submodule>,
    /// The original text of the module, for `get-schema`.
    pub source: SourceText,
}

/// Returns whether a module describes a part of the protocol that the agent does not have. It can be
/// compiled, so that other modules and stored data keep working, but it is listed as imported.
pub fn is_unimplemented(module: &str) -> bool {
    const BEGINNINGS: [&str; 6] = [
        "ietf-subscribed-notif-",
        "ietf-yang-push-",
        "ietf-udp-notif",
        "ietf-netconf-time",
        "ietf-netconf-txid-",
        "ietf-list-pagination",
    ];
    BEGINNINGS.iter().any(|it| module.starts_with(it))
}

impl Schema {
    /// Returns whether the agent serves configured subscriptions with these models.
    pub fn has_configured_subscriptions(&self) -> bool {
        self.module_by_name(CONFIGURED_SUBSCRIPTIONS).is_some_and(|id| self.module(id).implemented)
    }

    /// Returns whether configured subscriptions have the notification envelope and `module-version`.
    pub fn has_envelope(&self) -> bool {
        self.module_by_name(ENVELOPE).is_some()
    }

    /// Returns whether `is_unimplemented` holds for a module, and no setting has added its part.
    pub fn leaves_unimplemented(&self, module: &str) -> bool {
        let is_for_configured = ["ietf-subscribed-notif-receivers", UDP_NOTIF].contains(&module);
        let is_added = is_for_configured && self.has_configured_subscriptions()
            || module == "ietf-yang-push-revision" && self.has_envelope();
        is_unimplemented(module) && !is_added
    }

    /// Returns the enabled features that the agent has. Others are compiled, so that stored data keep working.
    pub fn announced_features<'a>(&'a self, module: &'a Module) -> impl Iterator<Item = &'a str> {
        const OF_SUBSCRIPTIONS: [&str; 5] =
            ["encode-json", "encode-xml", "replay", "subtree", "xpath"];
        let has = |feature: &&str| match &*module.name {
            SUBSCRIPTIONS if *feature == "configured" => self.has_configured_subscriptions(),
            SUBSCRIPTIONS => OF_SUBSCRIPTIONS.contains(feature),
            name => name != UDP_NOTIF,
        };
        module.features.iter().map(|it| &**it).filter(has)
    }
}

/// A submodule of a module.
#[derive(Serialize, Deserialize)]
pub struct Submodule {
    pub(crate) name: Box<str>,
    pub(crate) revision: Box<str>,
    pub source: SourceText,
}

/// The number of a choice: an index of `Schema::choices`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChoiceId(pub u32);

/// The properties of a choice.
#[derive(Serialize, Deserialize)]
pub struct Choice {
    pub name: Box<str>,
    pub(crate) parent: Option<NodeId>,
    pub mandatory: bool,
    pub(crate) config: bool,
    /// The names of the cases.
    pub cases: Vec<Box<str>>,
    pub default_case: Option<u16>,
    /// The innermost case between this choice and its parent.
    pub within: Option<CaseOf>,
    /// The `when` expressions of this choice and of the choices and cases around it. Their context
    /// node is the parent.
    pub whens: Vec<When>,
}

/// The prefixes in an expression, including its string literals, with their modules. Sorted by
/// prefix.
pub type PrefixMap = Box<[(Box<str>, ModuleId)]>;

/// A `must` statement.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Must {
    pub expression: Box<str>,
    /// The module of names without a prefix (RFC 7950, 6.4.1).
    pub(crate) module: ModuleId,
    pub prefixes: PrefixMap,
    pub(crate) error_message: Option<Box<str>>,
    pub(crate) error_app_tag: Option<Box<str>>,
    /// True if the statement stands directly in the `output` of its rpc or action.
    pub is_of_output: bool,
}

/// A `when` expression.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct When {
    pub expression: Box<str>,
    /// The module of names without a prefix.
    pub(crate) module: ModuleId,
    pub prefixes: PrefixMap,
    /// The number of levels between the node and the context node: 0 for the node itself, 1 for its
    /// parent.
    pub(crate) context_up: u16,
}

/// An identity.
#[derive(Serialize, Deserialize)]
pub struct SchemaIdentity {
    pub name: Box<str>,
    pub module: ModuleId,
    /// All identities that are derived from this one, directly or indirectly. Sorted.
    pub derived: Vec<IdentityId>,
}

/// A compiled type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Type {
    Boolean,
    Empty,
    /// The types int8 to int64.
    Int {
        bits: u32,
        ranges: Vec<(i64, i64)>,
        error: Restriction,
    },
    /// The types uint8 to uint64.
    Uint {
        bits: u32,
        ranges: Vec<(u64, u64)>,
        error: Restriction,
    },
    /// The ranges are in units of 10^-fraction_digits.
    Decimal64 {
        fraction_digits: u8,
        ranges: Vec<(i64, i64)>,
        error: Restriction,
    },
    /// The lengths are in characters.
    String {
        lengths: Vec<(u64, u64)>,
        length_error: Restriction,
        patterns: Vec<Pattern>,
        /// The same type in libyang, if stored values may have passed only its check.
        stored: Option<super::libyang::TypeHandle>,
        form: Option<StringForm>,
    },
    /// The lengths are in octets.
    Binary {
        lengths: Vec<(u64, u64)>,
        error: Restriction,
    },
    /// The enabled names with their values, in schema order.
    Enumeration(Vec<(Box<str>, i32)>),
    /// The enabled names with their positions, ordered by position.
    Bits(Vec<(Box<str>, u32)>),
    /// The bases. A value must be derived from all of them.
    Identityref(Vec<IdentityId>),
    InstanceIdentifier {
        require_instance: bool,
    },
    /// The values are those of `target_type`.
    Leafref {
        path: Box<str>,
        /// The module of names without a prefix.
        module: ModuleId,
        prefixes: PrefixMap,
        require_instance: bool,
        target_type: TypeId,
    },
    /// The member types in order. A value belongs to the first member that accepts it.
    Union(Vec<TypeId>),
    /// A type whose values and canonical forms only libyang knows, for example the addresses of RFC
    /// 6991. `text` describes the special properties of its values.
    Foreign {
        handle: super::libyang::TypeHandle,
        text: ForeignText,
        /// The patterns that libyang does not check as XML Schema defines them.
        patterns: Vec<Pattern>,
    },
}

/// The meaning that a typedef gives a string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StringForm {
    /// ConfD would encrypt or hash it.
    Secret,
    /// A key or password of OpenConfig. Unlike a `Secret`, it needs no rule to be written.
    Hidden,
    /// This and the following ones have the canonical forms of RFC 9911.
    Lowercase,
    Email,
    Ipv6AndLength,
    Date,
    Time,
    DateAndTime,
}

/// The special properties of the values of a foreign type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ForeignText {
    /// The text contains no prefixes.
    Plain,
    /// An address of `ietf-inet-types`, with or without a zone, and without further restrictions.
    Ipv4Address,
    Ipv6Address,
    /// `yang:date-and-time`: the text contains no prefixes. Its canonical form is in UTC, whatever
    /// the time zone of the machine is.
    DateAndTime,
    /// `yang:xpath1.0`: the text is an expression that can contain prefixes anywhere.
    Xpath,
    /// `node-instance-identifier` (RFC 8341): an instance-identifier that may omit keys. Our own
    /// code checks and converts it, not libyang.
    NodeInstanceIdentifier,
}

/// A pattern of a string type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Pattern {
    /// The XSD expression from the module.
    pub source: Box<str>,
    pub invert: bool,
    pub(crate) error: Restriction,
    #[serde(skip)]
    pub(super) matcher: Arc<super::types::pattern_matcher::PatternMatcher>,
}

/// The `error-message` and `error-app-tag` of a restriction (RFC 7950, 8.3.1).
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Restriction {
    pub(crate) message: Option<Box<str>>,
    pub(crate) app_tag: Option<Box<str>>,
}

/// An index for look-ups by name. The ids are in ascending order of (name, module).
#[derive(Default)]
pub struct NameIndex {
    /// The top-level data nodes, and then the children of each node.
    pub(crate) by_parent: Vec<NodeId>,
    /// The position in `by_parent` at which the children of each node begin.
    pub(crate) starts: Vec<u32>,
    pub rpcs: Vec<NodeId>,
    pub(crate) notifications: Vec<NodeId>,
    /// The implemented modules in ascending order of their namespaces.
    pub(crate) namespaces: Vec<ModuleId>,
}

/// The result of a look-up by name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lookup {
    Found(NodeId),
    /// No implemented module has this namespace.
    UnknownNamespace,
    /// The module has no such node in this place.
    UnknownElement,
}
