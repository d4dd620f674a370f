//! Avoids two valid constructs on which libyang 2.2.8 crashes. Both can span modules, so they are
//! looked for when libyang has read all texts, and before it compiles them.
//!
//! - It adds the extensions of a grouping, and of its `uses`, to their parent, also if there is none.
//!   They are removed where that happens.
//! - It cannot deviate `input` and `output`. A stand-in leaf in there takes the deviation, and
//!   `compile/nodes.rs` moves its `must` statements to the operation.

use super::outline::{OutlineStatement, TextPatch, head, local_name};
use crate::yang::libyang::repair::quoted;
use crate::yang::libyang::sources::{ServedText, Sources};
use std::collections::{BTreeMap, BTreeSet};

/// The beginning of the name of a stand-in whose `must` statements are added.
pub(in crate::yang::libyang) const ADDING: &str = "quorate--must-added-";
/// The beginning of the name of a stand-in whose `must` statements are deleted.
pub(in crate::yang::libyang) const DELETING: &str = "quorate--must-deleted-";

/// The extensions whose `uses` statements have no parent either.
const STRUCTURES: [&str; 3] = ["yang-data", "structure", "augment-structure"];

/// The statements of a text that can lead to a crash.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::yang::libyang) struct CrashSigns {
    /// True if a `grouping` or a `uses` has an extension.
    pub(in crate::yang::libyang) has_extended_grouping: bool,
    /// True if the target of a deviation is called `input` or `output`.
    pub(in crate::yang::libyang) deviates_parameters: bool,
}

/// Adds the patches that the served texts need. Returns whether libyang must read them again.
pub(in crate::yang::libyang) fn avoid(sources: &mut Sources) -> bool {
    let mut found = Vec::new();
    if sources.served.iter().any(|it| it.signs.has_extended_grouping) {
        found.extend(extensions_at_top(&sources.served));
    }
    if sources.served.iter().any(|it| it.signs.deviates_parameters) {
        found.extend(deviated_parameters(&sources.served));
    }

    let mut is_new = false;
    for (text, patch) in found {
        let known = sources.against_crashes.entry((text.origin.clone(), text.revision.clone()));
        let known = known.or_default();
        if !known.contains(&patch) {
            known.push(patch);
            is_new = true;
        }
    }
    is_new
}

/// Removes the extensions of each `uses` at the top, of its grouping, and of the `uses` in that.
fn extensions_at_top(served: &[ServedText]) -> Vec<(&ServedText, TextPatch)> {
    let keeps = |keyword: &str, depth: usize| {
        depth == 0
            || keyword.contains(':')
            || matches!(keyword, "import" | "prefix" | "belongs-to" | "grouping" | "uses")
    };
    let outline = |text| OutlineStatement::read(text, &keeps).unwrap_or_default();
    let texts = Vec::from_iter(served.iter().map(|it| (it, outline(&it.text))));

    let mut groupings: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut open = Vec::new();
    for (text, module) in &texts {
        for grouping in module.flattened().filter(|it| it.keyword == "grouping") {
            let name = (module.module_of(""), &*grouping.argument);
            groupings.entry(name).or_default().push((*text, module, grouping));
        }

        let is_structure = |it: &&OutlineStatement| STRUCTURES.contains(&local_name(&it.keyword));
        let tops = module.children.iter().filter(is_structure).chain([module]);
        open.extend(tops.flat_map(|it| it.all("uses")).map(|uses| (*text, module, uses)));
    }

    let mut patches = Vec::new();
    while let Some((text, module, statement)) = open.pop() {
        let extensions = statement.children.iter().filter(|it| it.keyword.contains(':'));
        let extensions = extensions.filter(|it| !it.keyword.contains(":default-deny-"));
        patches.extend(extensions.map(|it| (text, (it.range.clone(), String::new()))));

        if statement.keyword == "uses" {
            let name = (module.module_of(&statement.argument), local_name(&statement.argument));
            open.extend(groupings.remove(&name).unwrap_or_default());
        } else {
            open.extend(statement.all("uses").map(|uses| (text, module, uses)));
        }
    }
    patches
}

/// Lets the deviations of `input` and `output` apply to stand-ins.
fn deviated_parameters(served: &[ServedText]) -> Vec<(&ServedText, TextPatch)> {
    // Containers and leafs are called `input`, too.
    let mut operations = BTreeSet::new();
    for text in served {
        let module = OutlineStatement::parse_schema_statements(&text.text).unwrap_or_default();
        let own = module.flattened().filter(|it| matches!(&*it.keyword, "rpc" | "action"));
        operations.extend(own.map(|it| it.argument.clone()));
    }

    let mut patches = Vec::new();
    for text in served.iter().filter(|it| it.signs.deviates_parameters) {
        let module = OutlineStatement::parse_all(&text.text).unwrap_or_default();
        let header = module.all("belongs-to").next().unwrap_or(&module);
        let prefix = header.first("prefix").unwrap_or_default();

        for deviation in module.all("deviation") {
            let mut steps = deviation.argument.rsplit('/').map(|it| local_name(it.trim()));
            let is_concerned = matches!(steps.next(), Some("input" | "output"))
                && steps.next().is_some_and(|name| operations.contains(name))
                && deviation.all("deviate").all(|it| it.argument != "not-supported");
            if is_concerned {
                let own = with_stand_ins(&text.text, prefix, deviation);
                patches.extend(own.into_iter().map(|patch| (text, patch)));
            }
        }
    }
    patches
}

/// Gives each `deviate` a leaf and a deviation of its own.
fn with_stand_ins(text: &str, prefix: &str, deviation: &OutlineStatement) -> Vec<TextPatch> {
    let path = deviation.argument.trim();
    let mut patches = Vec::new();

    for (number, deviate) in deviation.all("deviate").enumerate() {
        let is_deletion = deviate.argument == "delete";
        let name =
            format!("{}{}", if is_deletion { DELETING } else { ADDING }, deviate.range.start);
        let opening = format!(
            "augment {} {{ leaf {name} {{ type empty; }} }} deviation {} ",
            quoted(path),
            quoted(&format!("{path}/{prefix}:{name}"))
        );

        if number == 0 {
            patches.push((head(text, deviation), opening));
        } else {
            patches.push((deviate.range.start..deviate.range.start, format!("}} {opening} {{ ")));
        }
        if is_deletion {
            patches.push((head(text, deviate), "deviate add ".to_owned()));
        }
    }
    patches
}
