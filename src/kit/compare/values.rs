//! Compares the types and the expressions of two revisions.

use super::{Finding, identity_name};
use quorate_model::yang::libyang::definitions;
use quorate_model::yang::schema::{Pattern, PrefixMap, Schema, Type, TypeId};
use std::collections::BTreeSet;

/// The built-in type of a leafref in a typedef or grouping, whose target is not known.
const OPEN_LEAFREF: &str = "leafref";

/// A type, with the models that have it.
type TypeIn<'a> = (&'a Schema, TypeId);

/// The values that a type allows, in the same form for all built-in types.
#[derive(Default)]
struct Values {
    built_in: String,
    /// The numbers, or the lengths.
    ranges: Vec<(i128, i128)>,
    patterns: Vec<String>,
    /// The enums or bits with their numbers.
    names: Vec<(String, i64)>,
    bases: BTreeSet<String>,
    /// The paths of the leafrefs whose instance must exist.
    references: Vec<String>,
    members: Vec<TypeId>,
}

impl Values {
    fn from_type((schema, id): TypeIn<'_>) -> Self {
        let plain = |built_in: &str| Self { built_in: built_in.to_owned(), ..Self::default() };
        match schema.type_info(id) {
            Type::Boolean => plain("boolean"),
            Type::Empty => plain("empty"),
            Type::Int { bits, ranges, .. } => plain(&format!("int{bits}")).within(ranges),
            Type::Uint { bits, ranges, .. } => plain(&format!("uint{bits}")).within(ranges),
            Type::Decimal64 { fraction_digits, ranges, .. } => {
                plain(&format!("decimal64 with {fraction_digits} fraction digits")).within(ranges)
            }
            Type::Binary { lengths, .. } => plain("binary").within(lengths),
            Type::String { lengths, patterns, .. } => {
                let text = |it: &Pattern| {
                    format!("{}{}", it.source, if it.invert { " (inverted)" } else { "" })
                };
                Self {
                    patterns: patterns.iter().map(text).collect(),
                    ..plain("string").within(lengths)
                }
            }
            Type::Foreign { handle, .. } => {
                let (lengths, patterns) = schema.foreign_types.restrictions(*handle);
                Self { patterns, ..plain("string").within(&lengths) }
            }
            Type::Enumeration(names) => plain("enumeration").with_names(names),
            Type::Bits(names) => plain("bits").with_names(names),
            Type::Identityref(bases) => {
                let bases = bases.iter().map(|base| identity_name(schema, *base)).collect();
                Self { bases, ..plain("identityref") }
            }
            Type::InstanceIdentifier { require_instance } => {
                let references =
                    Vec::from_iter(require_instance.then(|| "require-instance".to_owned()));
                Self { references, ..plain("instance-identifier") }
            }
            Type::Leafref { path, module, require_instance, .. }
                if *schema.module(*module).name == *definitions::MODULE =>
            {
                let mut references = vec![normalized(schema, path, &PrefixMap::default())];
                references.extend(require_instance.then(|| "require-instance".to_owned()));
                Self { references, ..plain(OPEN_LEAFREF) }
            }
            Type::Leafref { path, prefixes, require_instance, target_type, .. } => {
                let references =
                    Vec::from_iter(require_instance.then(|| normalized(schema, path, prefixes)));
                Self { references, ..Self::from_type((schema, *target_type)) }
            }
            Type::Union(members) => Self { members: members.clone(), ..plain("union") },
        }
    }

    /// Sets ascending ranges, and joins those that touch.
    fn within<T: Copy + Into<i128>>(mut self, ranges: &[(T, T)]) -> Self {
        for &(low, high) in ranges {
            match self.ranges.last_mut() {
                Some(last) if last.1 + 1 == low.into() => last.1 = high.into(),
                _ => self.ranges.push((low.into(), high.into())),
            }
        }
        if self.ranges.is_empty() {
            self.ranges.push((0, u64::MAX.into()));
        }
        self
    }

    fn with_names<T: Copy + Into<i64>>(self, names: &[(Box<str>, T)]) -> Self {
        Self {
            names: names
                .iter()
                .map(|(name, number)| (name.to_string(), (*number).into()))
                .collect(),
            ..self
        }
    }
}

/// Returns why the new type lacks values of the old one, or encodes them in another way.
pub(super) fn changed_type(old: TypeIn<'_>, new: TypeIn<'_>) -> Vec<Finding> {
    let (before, after) = (Values::from_type(old), Values::from_type(new));
    if before.built_in != after.built_in {
        let what = format!("the type was {}, and is {}", before.built_in, after.built_in);
        // The target of the leafref may have the other type.
        let is_uncertain = before.built_in == OPEN_LEAFREF || after.built_in == OPEN_LEAFREF;
        return vec![if is_uncertain { Finding::MayBreak(what) } else { Finding::Breaks(what) }];
    }

    let mut breaks = Vec::new();
    let is_kept =
        |(low, high): &(i128, i128)| after.ranges.iter().any(|it| it.0 <= *low && *high <= it.1);
    if !before.ranges.iter().all(is_kept) {
        let has_length = matches!(&*before.built_in, "string" | "binary");
        breaks.push(format!(
            "the {} allows less than before",
            if has_length { "length" } else { "range" }
        ));
    }
    for (name, number) in &before.names {
        match after.names.iter().find(|it| it.0 == *name) {
            Some((_, same)) if same == number => {}
            Some((_, other)) => {
                breaks.push(format!("the number of \"{name}\" was {number}, and is {other}"))
            }
            None => breaks.push(format!("the value \"{name}\" is removed")),
        }
    }
    breaks.extend(
        after.bases.difference(&before.bases).map(|base| format!("the base {base} is new")),
    );
    if before.members.len() != after.members.len() {
        breaks.push("the union has another number of types".to_owned());
    }

    let mut found = Vec::from_iter(breaks.into_iter().map(Finding::Breaks));
    found.extend(changed_conditions("pattern", &before.patterns, &after.patterns));
    found.extend(changed_conditions("reference", &before.references, &after.references));
    if before.members.len() == after.members.len() {
        for (one, other) in before.members.into_iter().zip(after.members) {
            found.extend(changed_type((old.0, one), (new.0, other)));
        }
    }
    found
}

/// Returns the conditions that are new or changed. One that only gains an alternative is relaxed.
pub(super) fn changed_conditions(
    keyword: &str,
    before: &[String],
    after: &[String],
) -> Vec<Finding> {
    let or = if keyword == "pattern" { "|" } else { " or " };
    let keeps = |new: &str, old: &str| {
        new.strip_prefix(old).is_some_and(|it| it.is_empty() || it.starts_with(or))
    };
    let mut gone = before.iter().filter(|old| !after.iter().any(|new| keeps(new, old)));

    let added = after.iter().filter(|new| !before.iter().any(|old| keeps(new, old)));
    let describe = |new: &String| match gone.next() {
        Some(old) => Finding::MayBreak(format!("the {keyword} was \"{old}\", and is \"{new}\"")),
        None => Finding::Breaks(format!("the {keyword} \"{new}\" is new")),
    };
    added.map(describe).collect()
}

/// Returns an expression in one line, with the names of modules in place of their prefixes.
pub(super) fn normalized(schema: &Schema, expression: &str, prefixes: &PrefixMap) -> String {
    let line = Vec::from_iter(expression.split_whitespace()).join(" ");
    let ends_name = |it: char| !it.is_ascii_alphanumeric() && !"-_.".contains(it);

    let mut text = String::new();
    for piece in line.split_inclusive(ends_name) {
        match prefixes.iter().find(|(prefix, _)| piece.strip_suffix(':') == Some(prefix)) {
            Some((_, module)) => text.extend([&schema.module(*module).name, ":"]),
            None => text.push_str(piece),
        }
    }
    text
}
