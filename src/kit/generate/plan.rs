//! The declarations of generated code, apart from any language.

use super::names::Name;
use crate::app_protocol::generated_types::Shape;

/// All that is generated.
pub(crate) struct Plan {
    /// The name of the module or file.
    pub(crate) name: String,
    /// The first comment, which names the models.
    pub(super) heading: String,
    pub(super) enumerations: Vec<Enumeration>,
    /// Invariant: each one comes after those that it contains.
    pub(super) records: Vec<Record>,
    pub(super) places: Vec<Place>,
}

/// An enumeration, the identities of an identityref, or bits.
pub(super) struct Enumeration {
    pub(super) name: Name,
    pub(super) description: String,
    pub(super) is_bits: bool,
    /// The names in the code and in JSON.
    pub(super) values: Vec<(Name, String)>,
    /// The constant for *unlisted*, and then that of each value. Bits have none.
    pub(super) constants_in_c: Vec<Name>,
}

/// A container or list entry, the parameters of an operation, or the keys around a place.
pub(super) struct Record {
    pub(super) name: Name,
    pub(super) description: String,
    pub(super) fields: Vec<Field>,
}

/// A member of a record.
pub(super) struct Field {
    pub(super) name: Name,
    /// It differs from `name` only if it collides with the length of an array.
    pub(super) name_in_c: Name,
    /// The member with the length, if the field is an array.
    pub(super) count_in_c: Option<Name>,
    pub(super) json_name: String,
    pub(super) description: String,
    pub(super) content: Content,
    pub(super) occurrence: Occurrence,
    /// Set only for a leaf that is always there.
    pub(super) default: Option<String>,
}

/// The type of one instance of a field.
#[derive(PartialEq, Eq)]
pub(super) enum Content {
    /// A shape without parts or names.
    Scalar(Shape),
    Names(Name),
    Bits(Name),
    Record(Name),
}

/// The number of instances of a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Occurrence {
    Always,
    Optional,
    Many,
}

/// A node for which an application can register a function.
pub(super) struct Place {
    pub(super) name: Name,
    pub(super) path: String,
    pub(super) role: Role,
    pub(super) is_list: bool,
    /// The record of its data or input.
    pub(super) content: Name,
    /// The record with the keys of the lists around it.
    pub(super) keys: Option<Name>,
    /// For each of these keys, the step of the path that has its list.
    pub(super) key_steps: Vec<usize>,
}

/// The use of a place.
#[derive(PartialEq, Eq)]
pub(super) enum Role {
    Configuration,
    State,
    Operation { output: Name },
    Notification,
}

impl Place {
    /// Returns the name of its type in the libraries for Python and Rust.
    pub(super) fn class(&self) -> &'static str {
        match self.role {
            Role::Configuration => "Configuration",
            Role::State => "State",
            Role::Operation { .. } => "Operation",
            Role::Notification => "Notification",
        }
    }

    /// Returns the records besides `content`: the output and the keys, if it has them.
    pub(super) fn further_records(&self) -> impl Iterator<Item = &Name> {
        let output = if let Role::Operation { output } = &self.role { Some(output) } else { None };
        output.into_iter().chain(&self.keys)
    }
}
