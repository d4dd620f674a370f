//! Converts a compiled context into our `Schema`: types and identities.

use super::{number, too_large};
use crate::base::limits::DEPTH_MAX;
use crate::yang::libyang::CompileError;
use crate::yang::libyang::TypeHandle;
use crate::yang::libyang::bindings::foreign_types::{ForeignType, ForeignTypes};
use crate::yang::libyang::bindings::view::{ModuleView, NodeView, PrefixModules};
use crate::yang::libyang::bindings::view_types::{
    IdentityView, PatternView, RangeView, TypeInfo, TypeView,
};
use crate::yang::libyang::rewrite::patterns;
use crate::yang::schema::{
    ForeignText, IdentityId, ModuleId, Pattern, PrefixMap, Restriction, SchemaIdentity, Type,
    TypeId,
};
use crate::yang::schema::{NodeId, StringForm};
use crate::yang::types::pattern_matcher::PatternMatcher;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The types and identities that have been converted so far.
pub(in crate::yang::libyang) struct Types<'a, 'c> {
    modules: &'a BTreeMap<usize, ModuleId>,
    types: Vec<Type>,
    /// The names of the types that are typedefs.
    pub(in crate::yang::libyang) names: BTreeMap<TypeId, Box<str>>,
    /// The converted types by their address in libyang and by the module that uses them, because
    /// names without a prefix belong to that module.
    by_address: BTreeMap<(usize, ModuleId, Option<NodeId>), TypeId>,
    /// The types by their content and name. libyang copies a type for each use of its grouping.
    by_content: BTreeMap<(Type, Option<Box<str>>), TypeId>,
    /// The mounted node that is being converted. Its references depend on its place, so it shares none.
    pub(in crate::yang::libyang) mounted: Option<NodeId>,
    /// The types whose values can be secrets.
    pub(in crate::yang::libyang) secret: BTreeSet<TypeId>,
    /// The levels of unions and leafrefs in each type that has any. Checking a value recurses so deep.
    levels: BTreeMap<TypeId, usize>,
    /// The types whose conversion has begun and not ended.
    open: usize,
    foreign_types: ForeignTypes,
    handles: BTreeMap<ForeignType, TypeHandle>,
    /// The translated patterns by their source, because many types have the same pattern.
    regexes: BTreeMap<Box<str>, Option<Arc<PatternMatcher>>>,
    identities: Vec<SchemaIdentity>,
    identity_by_address: BTreeMap<usize, IdentityId>,
    lifetime: std::marker::PhantomData<&'c ()>,
}

impl<'a, 'c> Types<'a, 'c> {
    /// Creates a converter without types. It already has all identities of the modules.
    pub(in crate::yang::libyang) fn new(
        views: &[ModuleView<'c>],
        modules: &'a BTreeMap<usize, ModuleId>,
    ) -> Self {
        let mut all: Vec<(Box<str>, ModuleId, IdentityView<'c>)> = Vec::new();
        for (view, module) in views.iter().zip((0..).map(ModuleId)) {
            all.extend(view.identities().into_iter().map(|id| (id.name(), module, id)));
        }
        all.sort_by(|a, b| (a.1, &a.0).cmp(&(b.1, &b.0)));
        let identity_by_address: BTreeMap<usize, IdentityId> =
            all.iter().zip(0..).map(|((_, _, id), at)| (id.address(), IdentityId(at))).collect();
        let identities = all
            .into_iter()
            .map(|(name, module, view)| SchemaIdentity {
                name,
                module,
                derived: derived(view, &identity_by_address),
            })
            .collect();
        Self {
            modules,
            types: Vec::new(),
            names: BTreeMap::new(),
            mounted: None,
            secret: BTreeSet::new(),
            levels: BTreeMap::new(),
            open: 0,
            by_address: BTreeMap::new(),
            by_content: BTreeMap::new(),
            foreign_types: ForeignTypes::default(),
            handles: BTreeMap::new(),
            regexes: BTreeMap::new(),
            identities,
            identity_by_address,
            lifetime: std::marker::PhantomData,
        }
    }

    pub(in crate::yang::libyang) fn finish(self) -> (Vec<Type>, Vec<SchemaIdentity>, ForeignTypes) {
        (self.types, self.identities, self.foreign_types)
    }

    /// Returns the prefixes with their modules, sorted.
    pub(in crate::yang::libyang) fn prefix_map(&self, prefixes: &PrefixModules<'_>) -> PrefixMap {
        let map: BTreeMap<Box<str>, ModuleId> = prefixes
            .iter()
            .filter_map(|(prefix, module)| {
                Some((prefix.clone(), *self.modules.get(&module.address())?))
            })
            .collect();
        map.into_iter().collect()
    }

    /// Returns the type of a leaf or leaf-list in `module`.
    pub(in crate::yang::libyang) fn convert_node_type(
        &mut self,
        node: NodeView<'c>,
        module: ModuleId,
    ) -> Result<TypeId, CompileError> {
        let Some(view) = node.leaf_type() else {
            let reason = format!("leaf \"{}\" has no type", node.name());
            return Err(CompileError::without_location(&reason));
        };
        self.id(view, module)
    }

    fn id(&mut self, view: TypeView<'c>, module: ModuleId) -> Result<TypeId, CompileError> {
        let key = (
            view.address(),
            module,
            self.mounted
                .filter(|_| matches!(view.info(), TypeInfo::Leafref { .. } | TypeInfo::Union(_))),
        );
        if let Some(known) = self.by_address.get(&key) {
            return Ok(*known);
        }
        let (type_, levels) = self.convert_within_limit(view, module)?;
        let id = TypeId(number(self.types.len())?);
        let is_secret = self.is_secret(view, &type_);

        // The path of a mounted leafref is rewritten for its place.
        let is_mounted = self.mounted.is_some() && matches!(type_, Type::Leafref { .. });
        if !is_secret && !is_mounted {
            let first = *self.by_content.entry((type_.clone(), view.name())).or_insert(id);
            if first != id {
                if view.name().is_some() {
                    self.by_address.insert(key, first);
                }
                return Ok(first);
            }
        }

        if is_secret {
            self.secret.insert(id);
        }
        self.levels.extend((levels > 0).then_some((id, levels)));
        self.types.push(type_);
        self.names.extend(view.name().map(|name| (id, name)));
        self.by_address.insert(key, id);
        Ok(id)
    }

    /// Returns a type with its levels of unions and leafrefs.
    fn convert_within_limit(
        &mut self,
        view: TypeView<'c>,
        module: ModuleId,
    ) -> Result<(Type, usize), CompileError> {
        let too_deep =
            || too_large("the unions and leafrefs of a YANG module are nested too deeply");
        if self.open > DEPTH_MAX {
            return Err(too_deep());
        }

        self.open += 1;
        let type_ = self.convert(view, module)?;
        self.open -= 1;

        let inner: &[TypeId] = match &type_ {
            Type::Union(members) => members,
            Type::Leafref { target_type, .. } => std::slice::from_ref(target_type),
            _ => &[],
        };
        let levels = inner.iter().map(|it| self.levels.get(it).unwrap_or(&0) + 1).max();
        match levels.unwrap_or(0) {
            levels @ ..=DEPTH_MAX => Ok((type_, levels)),
            _ => Err(too_deep()),
        }
    }

    fn is_secret(&self, view: TypeView<'c>, type_: &Type) -> bool {
        let is_marked = |pattern: &PatternView<'_>| mark(pattern) == Some(StringForm::Secret);
        match type_ {
            Type::Union(members) => members.iter().any(|it| self.secret.contains(it)),
            Type::Leafref { target_type, .. } => self.secret.contains(target_type),
            _ => {
                matches!(view.info(), TypeInfo::String { patterns, .. } if patterns.iter().any(is_marked))
            }
        }
    }

    fn convert(&mut self, view: TypeView<'c>, module: ModuleId) -> Result<Type, CompileError> {
        let info = view.info();
        if !is_builtin(&info, &view.plugin()) {
            return self.foreign(view);
        }
        Ok(match info {
            TypeInfo::Boolean => Type::Boolean,
            TypeInfo::Empty => Type::Empty,
            TypeInfo::Signed { bits, range } => signed(bits, range),
            TypeInfo::Unsigned { bits, range } => unsigned(bits, range),
            TypeInfo::Decimal64 { digits, range } => Type::Decimal64 {
                fraction_digits: digits,
                ranges: range.map_or_else(|| vec![(i64::MIN, i64::MAX)], RangeView::signed),
                error: restriction(range),
            },
            TypeInfo::String { length, patterns } => {
                let form = patterns.iter().find_map(mark);
                let patterns: Option<Vec<Pattern>> = patterns
                    .into_iter()
                    .filter(|it| mark(it).is_none())
                    .map(|view| self.pattern(view))
                    .collect();
                let Some(patterns) = patterns else { return self.foreign(view) };
                let is_large = patterns.iter().any(|pattern| pattern.matcher.is_reduced());
                Type::String {
                    stored: is_large.then(|| self.handle(view)).transpose()?,
                    lengths: length.map_or_else(Vec::new, RangeView::unsigned),
                    length_error: restriction(length),
                    form,
                    patterns,
                }
            }
            TypeInfo::Binary { length } => Type::Binary {
                lengths: length.map_or_else(Vec::new, RangeView::unsigned),
                error: restriction(length),
            },
            TypeInfo::Enumeration(names) => Type::Enumeration(names),
            TypeInfo::Bits(mut names) => {
                names.sort_by_key(|(_, position)| *position);
                Type::Bits(names)
            }
            TypeInfo::Identityref(bases) => Type::Identityref(
                bases
                    .into_iter()
                    .filter_map(|base| self.identity_by_address.get(&base.address()).copied())
                    .collect(),
            ),
            TypeInfo::InstanceIdentifier { require_instance } => {
                Type::InstanceIdentifier { require_instance }
            }
            TypeInfo::Leafref { path, prefixes, require_instance, target } => Type::Leafref {
                path,
                module,
                prefixes: self.prefix_map(&prefixes),
                require_instance,
                target_type: self.id(target, module)?,
            },
            TypeInfo::Union(members) => {
                let mut ids = Vec::new();
                for member in members {
                    ids.push(self.id(member, module)?);
                }
                Type::Union(ids)
            }
            TypeInfo::Unknown => return self.foreign(view),
        })
    }

    /// Returns a pattern with its translation, or `None` if it cannot be translated.
    fn pattern(&mut self, view: PatternView<'_>) -> Option<Pattern> {
        let source = patterns::original(view.source());
        let translate = || PatternMatcher::new(&source).map(Arc::new);
        let matcher = self.regexes.entry(source.clone()).or_insert_with(translate).clone()?;
        Some(Pattern {
            source,
            invert: view.inverted(),
            error: Restriction { message: view.error_message(), app_tag: view.error_app_tag() },
            matcher,
        })
    }

    /// Returns a type whose values only libyang can interpret.
    fn foreign(&mut self, view: TypeView<'c>) -> Result<Type, CompileError> {
        let handle = self.handle(view)?;
        // A derived type has the patterns of the standard one, and its own.
        let has_only_patterns = |count| {
            let TypeInfo::String { length: None, patterns } = view.info() else { return false };
            patterns.iter().filter(|pattern| mark(pattern).is_none()).count() == count
        };
        let text = match &*view.plugin() {
            "date-and-time" => ForeignText::DateAndTime,
            "xpath1.0" => ForeignText::Xpath,
            "node-instance-identifier" => ForeignText::NodeInstanceIdentifier,
            "ipv4-address" if has_only_patterns(1) => ForeignText::Ipv4Address,
            "ipv4-address-no-zone" if has_only_patterns(2) => ForeignText::Ipv4Address,
            "ipv6-address" if has_only_patterns(2) => ForeignText::Ipv6Address,
            "ipv6-address-no-zone" if has_only_patterns(3) => ForeignText::Ipv6Address,
            _ => ForeignText::Plain,
        };
        let mut patterns = Vec::new();
        if let TypeInfo::String { patterns: all, .. } = view.info() {
            let is_unchecked = |pattern: &PatternView<'_>| {
                let source = pattern.source();
                text == ForeignText::NodeInstanceIdentifier
                    || [r"\w", r"\W", r"\s"].iter().any(|class| source.contains(class))
                    || patterns::original(source.clone()) != source
            };
            patterns.extend(
                all.into_iter()
                    .filter(|it| mark(it).is_none() && is_unchecked(it))
                    .filter_map(|it| self.pattern(it)),
            );
        }
        Ok(Type::Foreign { handle, text, patterns })
    }

    fn handle(&mut self, view: TypeView<'c>) -> Result<TypeHandle, CompileError> {
        let type_ = ForeignType::from_view(view);
        let next = TypeHandle(number(self.handles.len())?);
        let handle = *self.handles.entry(type_.clone()).or_insert(next);
        if handle == next {
            self.foreign_types.types.push(type_);
        }
        Ok(handle)
    }
}

fn mark(pattern: &PatternView<'_>) -> Option<StringForm> {
    super::typedefs::form_of(&pattern.source())
}

/// Returns all enabled identities that are derived from `view`, directly or indirectly. Sorted.
fn derived(view: IdentityView<'_>, ids: &BTreeMap<usize, IdentityId>) -> Vec<IdentityId> {
    let mut found = BTreeSet::new();
    let mut seen = BTreeSet::new();
    let mut open = view.derived();
    while let Some(identity) = open.pop() {
        if !seen.insert(identity.address()) {
            continue;
        }
        if identity.enabled() {
            found.extend(ids.get(&identity.address()).copied());
        }
        open.extend(identity.derived());
    }
    found.into_iter().collect()
}

/// Returns whether libyang uses the plugin of the built-in base type for the values of this type.
fn is_builtin(info: &TypeInfo<'_>, plugin: &str) -> bool {
    plugin
        == match info {
            TypeInfo::Boolean => "boolean",
            TypeInfo::Empty => "empty",
            TypeInfo::Signed { .. } | TypeInfo::Unsigned { .. } => "integers",
            TypeInfo::Decimal64 { .. } => "decimal64",
            TypeInfo::String { .. } => "string",
            TypeInfo::Binary { .. } => "binary",
            TypeInfo::Enumeration(_) => "enumeration",
            TypeInfo::Bits(_) => "bits",
            TypeInfo::Identityref(_) => "identityref",
            TypeInfo::InstanceIdentifier { .. } => "instance-identifier",
            TypeInfo::Leafref { .. } => "leafref",
            TypeInfo::Union(_) => "union",
            TypeInfo::Unknown => return false,
        }
}

fn signed(bits: u32, range: Option<RangeView<'_>>) -> Type {
    let all = || {
        let max = i64::MAX >> (64_u32.saturating_sub(bits));
        vec![(-max - 1, max)]
    };
    Type::Int { bits, ranges: range.map_or_else(all, RangeView::signed), error: restriction(range) }
}

fn unsigned(bits: u32, range: Option<RangeView<'_>>) -> Type {
    let all = || vec![(0, u64::MAX >> (64_u32.saturating_sub(bits)))];
    Type::Uint {
        bits,
        ranges: range.map_or_else(all, RangeView::unsigned),
        error: restriction(range),
    }
}

pub(in crate::yang::libyang) fn restriction(range: Option<RangeView<'_>>) -> Restriction {
    range.map_or_else(Restriction::default, |range| Restriction {
        message: range.error_message(),
        app_tag: range.error_app_tag(),
    })
}
