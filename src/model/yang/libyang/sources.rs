//! Gives libyang the texts of modules, and keeps a record of them.

use super::catalog::{CandidateText, Catalog};
use super::compile::typedefs;
use super::confd;
use super::rewrite::crashes::CrashSigns;
use super::rewrite::grouping_copies::GroupingCopies;
use super::rewrite::module_text::{Include, ModuleText};
use super::rewrite::outline::{OutlineStatement, TextPatch, patched};
use super::{CompileError, CompileOptions};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;
use std::sync::Arc;

type Rewriting = fn(&str, &str) -> Vec<TextPatch>;

/// The texts of modules, and a record of those that libyang has requested.
pub(super) struct Sources {
    catalog: Catalog,
    /// The repairs of each text, by its origin.
    pub(super) repairs: BTreeMap<String, Vec<TextPatch>>,
    /// Makes further patches for each file, from its origin and text.
    rewriting: Option<Rewriting>,
    rewritten: BTreeMap<String, Vec<TextPatch>>,
    /// The patches of `rewrite/crashes.rs`, by the origin and the revision of their text.
    pub(super) against_crashes: BTreeMap<(String, String), Vec<TextPatch>>,
    pub(super) copies: GroupingCopies,
    /// All texts that libyang has received, in the order of its requests. The C strings must live
    /// as long as libyang may read them.
    pub(super) served: Vec<ServedText>,
    /// The requested modules that were not found.
    missing: Vec<(String, Option<String>)>,
}

/// A text that was given to libyang.
pub(super) struct ServedText {
    pub(super) name: String,
    pub(super) revision: String,
    /// The name of a file, or of a text in memory.
    pub(super) origin: String,
    pub(super) text: Arc<str>,
    pub(super) adaptation: Adaptation,
    pub(super) signs: CrashSigns,
    /// The rewritten text that libyang has received instead (see `reader`).
    c_text: CString,
}

/// The changes that a text needs because of the modules that it imports.
#[derive(Default)]
pub(super) struct Adaptation {
    pub(super) patches: Vec<TextPatch>,
    /// True if libyang must parse this text of YANG version 1 as version 1.1.
    pub(super) is_raised: bool,
    /// The names of `tailf-common` in the text.
    pub(super) confd_names: BTreeSet<String>,
}

/// Returns the changes for the text of the module or submodule `name`.
pub(super) fn adaptation(name: &str, text: &str) -> Adaptation {
    let mut found = Adaptation::default();
    if (text.contains(confd::MODULE) || typedefs::may_concern(name, text))
        && let Some(module) = OutlineStatement::parse_all(text)
    {
        confd::adapt(&module, &mut found);
        typedefs::adapt(text, &module, &mut found.patches);
    }
    found
}

impl Sources {
    pub(super) fn new(options: &CompileOptions) -> Self {
        Self {
            catalog: Catalog::new(options),
            repairs: BTreeMap::new(),
            rewriting: None,
            rewritten: BTreeMap::new(),
            against_crashes: BTreeMap::new(),
            copies: GroupingCopies::default(),
            served: Vec::new(),
            missing: Vec::new(),
        }
    }

    /// Applies this to all files from now on.
    pub(super) fn rewrite_with(&mut self, rewriting: Rewriting) {
        self.rewriting = Some(rewriting);
        self.rewritten.clear();
    }

    /// Returns the patches of a text that was served, without those that every compilation makes.
    pub(super) fn patches_of(&self, origin: &str) -> Vec<TextPatch> {
        [&self.repairs, &self.rewritten]
            .into_iter()
            .filter_map(|all| all.get(origin))
            .flatten()
            .cloned()
            .collect()
    }

    /// Forgets all requests, for another attempt.
    pub(super) fn start_again(&mut self) {
        (self.served, self.missing, self.catalog.unreadable) = Default::default();
    }

    /// Frees the rewritten texts. libyang has its own copy of all that it has parsed.
    pub(super) fn drop_rewritten(&mut self) {
        self.served.iter_mut().for_each(|it| it.c_text = CString::default());
    }

    /// Returns the text of a module or submodule for libyang: of `revision` if it is given,
    /// otherwise of the newest revision.
    ///
    /// The C string is valid until `self` is dropped.
    pub(super) fn serve(&mut self, name: &str, revision: Option<&str>) -> Option<&CString> {
        let Some(CandidateText { revision, origin, text }) = self.catalog.find(name, revision)
        else {
            self.missing.push((name.to_owned(), revision.map(str::to_owned)));
            return None;
        };
        let mut adaptation = adaptation(name, &text);
        if text.contains(":annotate") {
            let is_taken = |namespace: &str| self.has_namespace_besides(name, namespace);
            adaptation.patches.extend(confd::own_namespace(&text, is_taken));
        }
        if let Some(rewriting) = self.rewriting.filter(|_| origin != name) {
            self.rewritten.entry(origin.clone()).or_insert_with(|| rewriting(&origin, &text));
        }

        let mut patches = self.patches_of(&origin);
        patches.append(&mut adaptation.patches);
        let against_crashes = self.against_crashes.get(&(origin.clone(), revision.clone()));
        patches.extend(against_crashes.into_iter().flatten().cloned());

        let changed = self.copies.apply(patched(&text, patches));
        let (c_text, signs) = self.for_libyang(&changed, adaptation.is_raised)?;
        self.served.push(ServedText {
            name: name.to_owned(),
            revision,
            origin,
            text,
            adaptation,
            signs,
            c_text,
        });
        self.served.last().map(|served| &served.c_text)
    }

    /// Returns whether a text of another module than `name` with this namespace was given to libyang.
    fn has_namespace_besides(&self, name: &str, namespace: &str) -> bool {
        let others = self.served.iter().filter(|it| it.name != name && it.text.contains(namespace));
        others
            .filter_map(|it| OutlineStatement::read(&it.text, &|_, depth| depth < 2))
            .any(|module| module.first("namespace") == Some(namespace))
    }

    /// Returns a warning for each file whose name is not that of its module (RFC 7950, 5.2).
    pub(super) fn misnamed(&self) -> impl Iterator<Item = CompileError> {
        self.served.iter().filter(|it| self.catalog.is_misnamed(&it.name, &it.origin)).map(|it| {
            let reason = format!("this file has {0}, so its name should be {0}.yang", it.name);
            CompileError {
                file: Some(it.origin.clone()),
                ..CompileError::without_location(&reason)
            }
        })
    }

    /// Returns a warning for each file that is not valid UTF-8.
    pub(super) fn stray_bytes(&self) -> impl Iterator<Item = CompileError> {
        self.served.iter().filter_map(|served| self.catalog.stray_bytes_in(&served.origin))
    }

    /// Rewrites a text for libyang. A text that is not well-formed is not changed, so that libyang
    /// reports the error.
    fn for_libyang(&self, text: &str, is_raised: bool) -> Option<(CString, CrashSigns)> {
        let mut signs = CrashSigns::default();
        let written = ModuleText::read(text).map(|mut module| {
            signs = module.signs;
            module.is_yang_1_1 &= !is_raised;
            let more = match module.is_submodule {
                true => Vec::new(),
                false => self.included_below(&module.includes),
            };
            module.write(&more)
        });
        Some((CString::new(written.unwrap_or_else(|| text.to_owned())).ok()?, signs))
    }

    /// Returns the submodules that are included only by other submodules of a module.
    fn included_below(&self, includes: &[Include]) -> Vec<Include> {
        let mut known: BTreeSet<String> = includes.iter().map(|it| it.name.clone()).collect();
        let (mut open, mut more) = (includes.to_vec(), Vec::new());
        while let Some(include) = open.pop() {
            let submodule = self.catalog.find(&include.name, include.revision.as_deref());
            // A repair takes the statements out that include a missing submodule.
            if submodule.is_none() && self.rewriting.is_some() && !self.repairs.is_empty() {
                more.retain(|other: &Include| other.name != include.name);
            }
            let inner = submodule.and_then(|it| Some(ModuleText::read(&it.text)?.includes));
            for include in inner.unwrap_or_default() {
                if known.insert(include.name.clone()) {
                    more.push(include.clone());
                    open.push(include);
                }
            }
        }
        more
    }

    /// Returns an error if a file could not be read. It may have the newest revision of its module.
    pub(super) fn unreadable(&self) -> Option<CompileError> {
        self.catalog.unreadable.get().cloned()
    }

    /// Returns the original text of a module or submodule that was given to libyang.
    pub(super) fn text(&self, name: &str, revision: &str) -> Option<Arc<str>> {
        self.served
            .iter()
            .find(|served| served.name == name && served.revision == revision)
            .map(|served| Arc::clone(&served.text))
    }

    /// Returns the text of `name` that was last given to libyang.
    pub(super) fn latest(&self, name: &str) -> Option<&ServedText> {
        self.served.iter().rfind(|served| served.name == name)
    }

    /// Returns the error message for a requested module that was not found, or `None` if it was
    /// found.
    pub(super) fn missing(&self, name: &str) -> Option<String> {
        let (_, revision) = self.missing.iter().rev().find(|(missing, _)| missing == name)?;
        let found: BTreeSet<String> =
            self.catalog.candidates(name, true).map(|candidate| candidate.revision).collect();
        let found: Vec<&str> = found
            .iter()
            .map(|revision| if revision.is_empty() { "one without a revision" } else { revision })
            .collect();
        Some(match revision {
            Some(revision) if !found.is_empty() => {
                let found = found.join(", ");
                format!("revision {revision} of module \"{name}\" was not found, only {found}")
            }
            Some(_) | None if self.catalog.dirs.is_empty() => {
                format!("module \"{name}\" was not found")
            }
            Some(_) | None => {
                let dirs: Vec<_> =
                    self.catalog.dirs.iter().map(|it| it.display().to_string()).collect();
                format!(
                    "module \"{name}\" was not found: there is no {name}.yang or {name}.yin in or below {}",
                    dirs.join(", ")
                )
            }
        })
    }

    /// Returns the features of all modules that were given to libyang, each with the name of its
    /// module.
    pub(super) fn features(&self) -> Vec<(String, String)> {
        let modules = self.served.iter().filter_map(|served| {
            let module = ModuleText::read(&served.text)?;
            let owner = module.belongs_to.clone().unwrap_or_else(|| served.name.clone());
            Some(module.features.into_iter().map(move |feature| (owner.clone(), feature)))
        });
        let mut known = BTreeSet::new();
        modules.flatten().filter(|feature| known.insert(feature.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::rewrite::outline::newest_revision;

    #[test]
    fn the_newest_revision_statement_counts() {
        for (text, expected) in [
            ("", ""),
            ("revision 2020-01-02;\n revision \"2021-01-02\" { }\n", "2021-01-02"),
            ("revision '2020-01-02'{}", "2020-01-02"),
            ("import b { revision-date 2022-01-01; }", ""),
            ("/* revision 2021-01-02; */ revision 2020-01-02;", "2020-01-02"),
            ("revision next;", ""),
        ] {
            assert_eq!(
                newest_revision(&format!("module a{{prefix a;{text}}}")),
                expected,
                "{text}"
            );
        }
    }
}
