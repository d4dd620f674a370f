//! Safe access to the types and identities of a compiled context.

use super::context::Context;
use super::view::{PrefixModules, array, expression, optional, prefixes, text};
use std::marker::PhantomData;
use std::ptr;
use yang2::ffi;

/// A type.
#[derive(Clone, Copy)]
pub(in crate::yang::libyang) struct TypeView<'c> {
    context: &'c Context,
    raw: *const ffi::lysc_type,
    lifetime: PhantomData<&'c ffi::lysc_type>,
}

/// The base type of a type, with its properties.
pub(in crate::yang::libyang) enum TypeInfo<'c> {
    Boolean,
    Empty,
    Signed {
        bits: u32,
        range: Option<RangeView<'c>>,
    },
    Unsigned {
        bits: u32,
        range: Option<RangeView<'c>>,
    },
    Decimal64 {
        digits: u8,
        range: Option<RangeView<'c>>,
    },
    String {
        length: Option<RangeView<'c>>,
        patterns: Vec<PatternView<'c>>,
    },
    Binary {
        length: Option<RangeView<'c>>,
    },
    Enumeration(Vec<(Box<str>, i32)>),
    Bits(Vec<(Box<str>, u32)>),
    Identityref(Vec<IdentityView<'c>>),
    InstanceIdentifier {
        require_instance: bool,
    },
    Leafref {
        path: Box<str>,
        prefixes: PrefixModules<'c>,
        require_instance: bool,
        target: TypeView<'c>,
    },
    Union(Vec<TypeView<'c>>),
    Unknown,
}

/// A range or length restriction.
#[derive(Clone, Copy)]
pub(in crate::yang::libyang) struct RangeView<'c> {
    context: &'c Context,
    raw: &'c ffi::lysc_range,
}

/// A pattern.
#[derive(Clone, Copy)]
pub(in crate::yang::libyang) struct PatternView<'c> {
    context: &'c Context,
    raw: &'c ffi::lysc_pattern,
}

/// A compiled identity.
#[derive(Clone, Copy)]
pub(in crate::yang::libyang) struct IdentityView<'c> {
    context: &'c Context,
    raw: &'c ffi::lysc_ident,
}

impl<'c> TypeView<'c> {
    pub(in crate::yang::libyang) fn new(
        context: &'c Context,
        raw: *const ffi::lysc_type,
    ) -> Option<Self> {
        (!raw.is_null()).then_some(Self { context, raw, lifetime: PhantomData })
    }

    fn header(self) -> &'c ffi::lysc_type {
        // SAFETY: the pointer is a type of a compiled context and not null. Every kind of type
        // begins with these fields.
        unsafe { &*self.raw }
    }

    /// Returns the address of the type, which identifies it.
    pub(in crate::yang::libyang) fn address(self) -> usize {
        self.raw.addr()
    }

    pub(in crate::yang::libyang) fn as_ptr(self) -> *const ffi::lysc_type {
        self.raw
    }

    /// Returns the name of the typedef, unless the type is built in or restricted in its leaf.
    pub(in crate::yang::libyang) fn name(self) -> Option<Box<str>> {
        optional(self.context, self.header().name)
    }

    /// Returns the name of the type's plugin, such as `string` or `ipv4-address`.
    pub(in crate::yang::libyang) fn plugin(self) -> Box<str> {
        let Some(plugin) = super::plugin::for_type(self.header()) else { return Box::default() };
        // The plugin identifies itself as "libyang 2 - NAME, version 1".
        let id = text(self.context, plugin.id);
        let name = id.split(" - ").nth(1).and_then(|rest| rest.split(',').next());
        name.unwrap_or_default().into()
    }

    /// Returns the base type and its properties.
    pub(in crate::yang::libyang) fn info(self) -> TypeInfo<'c> {
        use ffi::LY_DATA_TYPE as base;
        match self.header().basetype {
            base::LY_TYPE_BOOL => TypeInfo::Boolean,
            base::LY_TYPE_EMPTY => TypeInfo::Empty,
            base::LY_TYPE_INT8 => TypeInfo::Signed { bits: 8, range: self.number_range() },
            base::LY_TYPE_INT16 => TypeInfo::Signed { bits: 16, range: self.number_range() },
            base::LY_TYPE_INT32 => TypeInfo::Signed { bits: 32, range: self.number_range() },
            base::LY_TYPE_INT64 => TypeInfo::Signed { bits: 64, range: self.number_range() },
            base::LY_TYPE_UINT8 => TypeInfo::Unsigned { bits: 8, range: self.number_range() },
            base::LY_TYPE_UINT16 => TypeInfo::Unsigned { bits: 16, range: self.number_range() },
            base::LY_TYPE_UINT32 => TypeInfo::Unsigned { bits: 32, range: self.number_range() },
            base::LY_TYPE_UINT64 => TypeInfo::Unsigned { bits: 64, range: self.number_range() },
            base::LY_TYPE_DEC64 => {
                // SAFETY: types of this base are `lysc_type_dec`.
                let decimal = unsafe { &*self.raw.cast::<ffi::lysc_type_dec>() };
                let range = RangeView::new(self.context, decimal.range);
                TypeInfo::Decimal64 { digits: decimal.fraction_digits, range }
            }
            base::LY_TYPE_STRING => self.string_info(),
            base::LY_TYPE_BINARY => {
                // SAFETY: types of this base are `lysc_type_bin`.
                let binary = unsafe { &*self.raw.cast::<ffi::lysc_type_bin>() };
                TypeInfo::Binary { length: RangeView::new(self.context, binary.length) }
            }
            base::LY_TYPE_ENUM | base::LY_TYPE_BITS => self.named_info(),
            _ => self.reference_info(),
        }
    }

    fn number_range(self) -> Option<RangeView<'c>> {
        // SAFETY: this function is called only for integer types, which are `lysc_type_num`.
        let number = unsafe { &*self.raw.cast::<ffi::lysc_type_num>() };
        RangeView::new(self.context, number.range)
    }

    fn string_info(self) -> TypeInfo<'c> {
        // SAFETY: this function is called only for the base type string, whose types are
        // `lysc_type_str`.
        let string = unsafe { &*self.raw.cast::<ffi::lysc_type_str>() };
        let patterns = array(self.context, string.patterns.cast_const())
            .iter()
            // SAFETY: the elements are pointers to the patterns of a compiled context.
            .filter_map(|pattern| unsafe { pattern.as_ref() })
            .map(|raw| PatternView { context: self.context, raw })
            .collect();
        TypeInfo::String { length: RangeView::new(self.context, string.length), patterns }
    }

    /// Returns the names of an enumeration or of bits. libyang stores both in arrays of the same
    /// items.
    fn named_info(self) -> TypeInfo<'c> {
        let is_enumeration = self.header().basetype == ffi::LY_DATA_TYPE::LY_TYPE_ENUM;
        // SAFETY: `lysc_type_enum` and `lysc_type_bits` have the same fields in the same order.
        let items = unsafe { &*self.raw.cast::<ffi::lysc_type_enum>() }.enums;
        let items = array(self.context, items.cast_const());
        let named = items.iter().map(|item| {
            let name: Box<str> = text(self.context, item.name).into();
            // SAFETY: both fields of the union have 32 bits, and every bit pattern is a valid
            // number.
            let (value, position) =
                unsafe { (item.__bindgen_anon_1.value, item.__bindgen_anon_1.position) };
            (name, value, position)
        });
        if is_enumeration {
            TypeInfo::Enumeration(named.map(|(name, value, _)| (name, value)).collect())
        } else {
            TypeInfo::Bits(named.map(|(name, _, position)| (name, position)).collect())
        }
    }

    fn reference_info(self) -> TypeInfo<'c> {
        match self.header().basetype {
            ffi::LY_DATA_TYPE::LY_TYPE_IDENT => {
                // SAFETY: types of this base are `lysc_type_identityref`.
                let reference = unsafe { &*self.raw.cast::<ffi::lysc_type_identityref>() };
                let bases = array(self.context, reference.bases.cast_const())
                    .iter()
                    .filter_map(|base| IdentityView::new(self.context, *base));
                TypeInfo::Identityref(bases.collect())
            }
            ffi::LY_DATA_TYPE::LY_TYPE_INST => {
                // SAFETY: types of this base are `lysc_type_instanceid`.
                let instance = unsafe { &*self.raw.cast::<ffi::lysc_type_instanceid>() };
                TypeInfo::InstanceIdentifier { require_instance: instance.require_instance != 0 }
            }
            ffi::LY_DATA_TYPE::LY_TYPE_LEAFREF => {
                // SAFETY: types of this base are `lysc_type_leafref`.
                let leafref = unsafe { &*self.raw.cast::<ffi::lysc_type_leafref>() };
                let Some(target) = TypeView::new(self.context, leafref.realtype) else {
                    return TypeInfo::Unknown;
                };
                TypeInfo::Leafref {
                    path: expression(self.context, leafref.path),
                    prefixes: prefixes(self.context, leafref.prefixes),
                    require_instance: leafref.require_instance != 0,
                    target,
                }
            }
            ffi::LY_DATA_TYPE::LY_TYPE_UNION => {
                // SAFETY: types of this base are `lysc_type_union`.
                let union = unsafe { &*self.raw.cast::<ffi::lysc_type_union>() };
                let members = array(self.context, union.types.cast_const())
                    .iter()
                    .filter_map(|member| TypeView::new(self.context, *member));
                TypeInfo::Union(members.collect())
            }
            _ => TypeInfo::Unknown,
        }
    }
}

impl<'c> RangeView<'c> {
    fn new(context: &'c Context, raw: *const ffi::lysc_range) -> Option<Self> {
        // SAFETY: the pointer is null or a range of a compiled context.
        unsafe { raw.as_ref() }.map(|raw| Self { context, raw })
    }

    /// Returns the parts of a signed range.
    pub(in crate::yang::libyang) fn signed(self) -> Vec<(i64, i64)> {
        array(self.context, self.raw.parts.cast_const())
            .iter()
            // SAFETY: both fields of the unions have 64 bits, and every bit pattern is a valid
            // number.
            .map(|part| unsafe { (part.__bindgen_anon_1.min_64, part.__bindgen_anon_2.max_64) })
            .collect()
    }

    /// Returns the parts of an unsigned range or of a length.
    pub(in crate::yang::libyang) fn unsigned(self) -> Vec<(u64, u64)> {
        self.signed()
            .into_iter()
            .map(|(min, max)| (min.cast_unsigned(), max.cast_unsigned()))
            .collect()
    }

    pub(in crate::yang::libyang) fn error_message(self) -> Option<Box<str>> {
        optional(self.context, self.raw.emsg)
    }

    pub(in crate::yang::libyang) fn error_app_tag(self) -> Option<Box<str>> {
        optional(self.context, self.raw.eapptag)
    }
}

impl PatternView<'_> {
    pub(in crate::yang::libyang) fn source(self) -> Box<str> {
        text(self.context, self.raw.expr).into()
    }

    pub(in crate::yang::libyang) fn inverted(self) -> bool {
        self.raw.inverted() != 0
    }

    pub(in crate::yang::libyang) fn error_message(self) -> Option<Box<str>> {
        optional(self.context, self.raw.emsg)
    }

    pub(in crate::yang::libyang) fn error_app_tag(self) -> Option<Box<str>> {
        optional(self.context, self.raw.eapptag)
    }
}

impl<'c> IdentityView<'c> {
    pub(in crate::yang::libyang) fn new(
        context: &'c Context,
        raw: *const ffi::lysc_ident,
    ) -> Option<Self> {
        // SAFETY: the pointer is null or an identity of a compiled context.
        unsafe { raw.as_ref() }.map(|raw| Self { context, raw })
    }

    /// Returns the address of the identity, which identifies it.
    pub(in crate::yang::libyang) fn address(self) -> usize {
        ptr::from_ref(self.raw).addr()
    }

    pub(in crate::yang::libyang) fn name(self) -> Box<str> {
        text(self.context, self.raw.name).into()
    }

    /// Returns the identities that are directly derived from this one.
    pub(in crate::yang::libyang) fn derived(self) -> Vec<IdentityView<'c>> {
        array(self.context, self.raw.derived.cast_const())
            .iter()
            .filter_map(|derived| IdentityView::new(self.context, *derived))
            .collect()
    }

    /// Returns whether the `if-feature` conditions of the identity are true.
    pub(in crate::yang::libyang) fn enabled(self) -> bool {
        // SAFETY: the pointer is an identity of a compiled context.
        let value = unsafe { ffi::lys_identity_iffeature_value(self.raw) };
        value != ffi::LY_ERR::LY_ENOT
    }
}
