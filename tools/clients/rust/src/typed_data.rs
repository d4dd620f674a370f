//! Converts the types of generated code from and to RFC 7951.

use crate::failure::Failure;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use std::fmt;

/// A value, container or list entry of a model. `Value::Null` stands for an absent node.
pub trait Data: Default + 'static {
    /// Converts JSON. It ignores the nodes of later revisions.
    ///
    /// # Errors
    /// The JSON has another type.
    fn from_json(json: &Value) -> Result<Self, Failure>;

    /// Returns the JSON, for example as the value of an edit.
    fn to_json(&self) -> Value;

    /// Returns the description that the agent compares with its models.
    fn json_shape() -> Value;
}

/// A leaf of the type `empty`. It contains true if the leaf exists.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Empty(pub bool);

/// A measured number, for `json!` and for your own types: `json!({ "power": Float(dbm) })`.
///
/// The agent rounds it to the digits of its type. For NaN and infinity, it leaves the leaf out. A
/// plain `f64` with such a value becomes `null`, as if you had not reported the leaf.
#[derive(Debug, Clone, Copy, Default, PartialEq, PartialOrd)]
pub struct Float(pub f64);

impl Serialize for Float {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            number if number.is_finite() => serializer.serialize_f64(number),
            number if number.is_nan() => serializer.serialize_str("NaN"),
            number if number.is_sign_positive() => serializer.serialize_str("INF"),
            _ => serializer.serialize_str("-INF"),
        }
    }
}

/// A `decimal64`, in units of its last digit: `Decimal::<2>(150)` is 1.5.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Decimal<const DIGITS: usize>(pub i64);

impl<const DIGITS: usize> Decimal<DIGITS> {
    /// Returns the nearest value, or `None` if the type has none.
    #[must_use]
    pub fn from_f64(number: f64) -> Option<Self> {
        Self::from_json(&format!("{number:.DIGITS$}").into()).ok()
    }

    /// Returns the nearest floating-point number.
    #[must_use]
    pub fn to_f64(self) -> f64 {
        self.to_string().parse().unwrap_or(f64::NAN)
    }
}

impl<const DIGITS: usize> fmt::Display for Decimal<DIGITS> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.0 < 0 { "-" } else { "" };
        let digits = format!("{:0width$}", self.0.unsigned_abs(), width = DIGITS + 1);
        let (whole, fraction) = digits.split_at(digits.len() - DIGITS);
        write!(formatter, "{sign}{whole}.{fraction}")
    }
}

impl<const DIGITS: usize> Data for Decimal<DIGITS> {
    fn from_json(json: &Value) -> Result<Self, Failure> {
        let text = String::from_json(json)?;
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let units = format!("{whole}{fraction:0<DIGITS$}").parse().ok();
        units.filter(|_| fraction.len() <= DIGITS).map(Self).ok_or_else(|| expected("decimal64"))
    }

    fn to_json(&self) -> Value {
        self.to_string().into()
    }

    fn json_shape() -> Value {
        json!({ "decimal": DIGITS })
    }
}

/// The value of a union can have any type of JSON.
impl Data for String {
    fn from_json(json: &Value) -> Result<Self, Failure> {
        match json {
            Value::String(text) => Ok(text.clone()),
            Value::Bool(_) | Value::Number(_) => Ok(json.to_string()),
            _ if *json == json!([null]) => Ok(Self::new()),
            _ => Err(expected("text")),
        }
    }

    fn to_json(&self) -> Value {
        self.as_str().into()
    }

    fn json_shape() -> Value {
        "text".into()
    }
}

macro_rules! parsed {
    ($($type:ty: $shape:tt),*) => {$(
        impl Data for $type {
            fn from_json(json: &Value) -> Result<Self, Failure> {
                String::from_json(json)?.parse().ok().ok_or_else(|| expected(stringify!($type)))
            }

            fn to_json(&self) -> Value {
                // Numbers of 64 bits are strings (RFC 7951, 6.1).
                if size_of::<Self>() == 8 { self.to_string().into() } else { (*self).into() }
            }

            fn json_shape() -> Value {
                json!($shape)
            }
        }
    )*};
}

parsed!(bool: "boolean");
parsed!(i8: { "int": 8 }, i16: { "int": 16 }, i32: { "int": 32 }, i64: { "int": 64 });
parsed!(u8: { "uint": 8 }, u16: { "uint": 16 }, u32: { "uint": 32 }, u64: { "uint": 64 });

impl Data for Empty {
    fn from_json(json: &Value) -> Result<Self, Failure> {
        Ok(Self(!json.is_null()))
    }

    fn to_json(&self) -> Value {
        if self.0 { json!([null]) } else { Value::Null }
    }

    fn json_shape() -> Value {
        "empty".into()
    }
}

impl<T: Data> Data for Option<T> {
    fn from_json(json: &Value) -> Result<Self, Failure> {
        if json.is_null() { Ok(None) } else { T::from_json(json).map(Some) }
    }

    fn to_json(&self) -> Value {
        self.as_ref().map_or(Value::Null, T::to_json)
    }

    fn json_shape() -> Value {
        json!({ "optional": T::json_shape() })
    }
}

impl<T: Data> Data for Vec<T> {
    fn from_json(json: &Value) -> Result<Self, Failure> {
        match json {
            Value::Null => Ok(Self::new()),
            Value::Array(elements) => elements.iter().map(T::from_json).collect(),
            _ => Err(expected("array")),
        }
    }

    fn to_json(&self) -> Value {
        if self.is_empty() { Value::Null } else { self.iter().map(T::to_json).collect() }
    }

    fn json_shape() -> Value {
        json!({ "many": T::json_shape() })
    }
}

/// The keys of a node outside of lists.
impl Data for () {
    fn from_json(_: &Value) -> Result<Self, Failure> {
        Ok(())
    }

    fn to_json(&self) -> Value {
        json!({})
    }

    fn json_shape() -> Value {
        json!({ "nodes": {} })
    }
}

fn expected(what: &str) -> Failure {
    Failure::new(format!("expected a value of the type {what}"))
}

/// Returns a member of an object, or else its default, if it has one.
pub fn member<T: Data>(object: &Value, name: &str, default: &[&str]) -> Result<T, Failure> {
    let converted = match object.get(name) {
        Some(json) => T::from_json(json),
        None => T::from_json(&default.first().copied().into()),
    };
    converted.map_err(|failure| Failure::new(format!("{name}: {failure}")))
}

/// Returns an object without the absent members.
#[must_use]
pub fn object(members: Vec<(&str, Value)>) -> Value {
    members.into_iter().filter(|(_, json)| !json.is_null()).collect()
}

/// Returns the shape of an enumeration or of bits.
#[must_use]
pub fn names(kind: &str, names: &[&str]) -> Value {
    json!({ kind: names })
}

/// Defines a container or list entry. Each field has its name in JSON, and perhaps a default.
#[macro_export]
macro_rules! record {
    ($(#[$doc:meta])* pub struct $name:ident {
        $($(#[$note:meta])* pub $field:ident: $type:ty = $json:literal $(or $default:literal)?,)*
    }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub struct $name {
            $($(#[$note])* pub $field: $type,)*
        }

        impl ::std::default::Default for $name {
            fn default() -> Self {
                Self {$(
                    $field: $crate::typed::member(&$crate::typed::Value::Null, $json, &[$($default)?])
                        .unwrap_or_default(),
                )*}
            }
        }

        impl $crate::typed::Data for $name {
            fn from_json(_json: &$crate::typed::Value) -> ::std::result::Result<Self, $crate::Failure> {
                Ok(Self { $($field: $crate::typed::member(_json, $json, &[$($default)?])?,)* })
            }

            fn to_json(&self) -> $crate::typed::Value {
                $crate::typed::object(vec![$(($json, $crate::typed::Data::to_json(&self.$field))),*])
            }

            fn json_shape() -> $crate::typed::Value {
                let nodes = vec![$(($json, <$type as $crate::typed::Data>::json_shape())),*];
                $crate::typed::object(vec![("nodes", $crate::typed::object(nodes))])
            }
        }
    };
}

/// Defines an enumeration or identityref.
#[macro_export]
macro_rules! names {
    ($(#[$doc:meta])* pub enum $name:ident { $($variant:ident = $text:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub enum $name {
            $(#[doc = concat!("`", $text, "`")] $variant,)*
            /// A value of a later revision, or of another module.
            Unlisted(String),
        }

        impl $name {
            /// Returns the value as JSON has it.
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $text,)*
                    Self::Unlisted(text) => text,
                }
            }
        }

        /// This is no value of the model, so the agent refuses a key that was not set.
        impl ::std::default::Default for $name {
            fn default() -> Self {
                Self::Unlisted(String::new())
            }
        }

        impl $crate::typed::Data for $name {
            fn from_json(json: &$crate::typed::Value) -> ::std::result::Result<Self, $crate::Failure> {
                let text: String = $crate::typed::Data::from_json(json)?;
                Ok(match text.as_str() {
                    $($text => Self::$variant,)*
                    _ => Self::Unlisted(text),
                })
            }

            fn to_json(&self) -> $crate::typed::Value {
                self.as_str().into()
            }

            fn json_shape() -> $crate::typed::Value {
                $crate::typed::names("names", &[$($text),*])
            }
        }
    };
}

/// Defines a value of the type `bits`.
#[macro_export]
macro_rules! bits {
    ($(#[$doc:meta])* pub struct $name:ident { $(pub $field:ident: bool = $bit:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
        pub struct $name {
            $(#[doc = concat!("`", $bit, "`")] pub $field: bool,)*
        }

        impl $crate::typed::Data for $name {
            fn from_json(json: &$crate::typed::Value) -> ::std::result::Result<Self, $crate::Failure> {
                let _text: String = $crate::typed::Data::from_json(json)?;
                Ok(Self { $($field: _text.split(' ').any(|bit| bit == $bit),)* })
            }

            fn to_json(&self) -> $crate::typed::Value {
                let bits: &[Option<&str>] = &[$(self.$field.then_some($bit)),*];
                bits.iter().flatten().copied().collect::<Vec<_>>().join(" ").into()
            }

            fn json_shape() -> $crate::typed::Value {
                $crate::typed::names("bits", &[$($bit),*])
            }
        }
    };
}
