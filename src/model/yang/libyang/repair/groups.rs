//! Divides modules into groups that do not change each other's nodes.

use crate::yang::libyang::catalog::Catalog;
use crate::yang::libyang::rewrite::outline::OutlineStatement;
use crate::yang::libyang::{CompileOptions, modules};
use std::collections::{BTreeMap, BTreeSet};

/// Smaller groups are joined, because each compilation reads the common imports again.
const GROUP_MODULES: usize = 16;

type Links = BTreeMap<String, BTreeSet<String>>;

/// The relations between modules. Those of a submodule count for its module.
#[derive(Default)]
pub(super) struct ModuleLinks {
    imports: Links,
    /// An augment or deviation links two modules in both directions.
    changes: Links,
    owners: BTreeMap<String, String>,
}

impl ModuleLinks {
    pub(super) fn from_options(options: &CompileOptions) -> Self {
        let catalog = Catalog::new(options);
        let mut links = Self::default();
        let mut open =
            Vec::from_iter(modules::modules_to_implement(options).into_keys().map(str::to_owned));
        let mut seen = BTreeSet::from_iter(open.clone());

        while let Some(name) = open.pop() {
            let is_kept = |keyword: &str, depth| depth < 2 || keyword == "prefix";
            let header = catalog
                .find(&name, None)
                .and_then(|found| OutlineStatement::read(&found.text, &is_kept));
            let Some(header) = header else { continue };
            let module = header.module_of("");

            for other in header.all("import").chain(header.all("include")) {
                add(&mut links.imports, module, &other.argument);
                open.extend(
                    Some(other.argument.to_string()).filter(|other| seen.insert(other.clone())),
                );
            }
            for change in header.all("augment").chain(header.all("deviation")) {
                let target = header.module_of(change.argument.trim().trim_start_matches('/'));
                add(&mut links.changes, module, target);
                add(&mut links.changes, target, module);
            }
            links.owners.insert(name, module.to_owned());
        }
        links
    }

    /// Returns the module to which a module or submodule belongs.
    pub(super) fn owner<'a>(&'a self, name: &'a str) -> &'a str {
        self.owners.get(name).map_or(name, String::as_str)
    }

    /// Returns whether a module imports another one, also through others.
    pub(super) fn imports(&self, module: &str, other: &str) -> bool {
        reached(&self.imports, module).contains(other)
    }

    pub(super) fn groups(&self, options: &CompileOptions) -> Vec<BTreeSet<String>> {
        let mut groups: Vec<BTreeSet<String>> = Vec::new();
        for name in modules::modules_to_implement(options).into_keys() {
            if groups.iter().any(|group| group.contains(name)) {
                continue;
            }

            let linked = reached(&self.changes, name);
            match groups.last_mut().filter(|last| last.len() + linked.len() <= GROUP_MODULES) {
                Some(last) => last.extend(linked),
                None => groups.push(linked),
            }
        }
        groups
    }
}

fn add(links: &mut Links, from: &str, to: &str) {
    links.entry(from.to_owned()).or_default().insert(to.to_owned());
}

fn reached(links: &Links, start: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut open = vec![start];
    while let Some(name) = open.pop() {
        if found.insert(name.to_owned()) {
            open.extend(links.get(name).into_iter().flatten().map(String::as_str));
        }
    }
    found
}
