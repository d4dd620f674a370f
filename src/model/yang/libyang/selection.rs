//! Replaces the patterns in lists of modules and features by names.

use super::catalog::{CandidateText, Catalog};
use super::library::ListedModule;
use super::rewrite::outline::{OutlineStatement, defines_node};
use super::{CompileError, CompileOptions, modules};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Returns whether a name matches a pattern, in which `*` stands for any text.
pub fn name_matches(pattern: &str, name: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == name };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name.strip_prefix(first).and_then(|it| it.strip_suffix(last));
    inner
        .and_then(|inner| {
            middle.split('*').try_fold(inner, |rest, part| Some(rest.split_once(part)?.1))
        })
        .is_some()
}

/// Returns whether an entry `!pattern` in a list of modules matches a name.
pub fn is_excluded(list: &[(String, Option<String>)], name: &str) -> bool {
    list.iter().filter_map(|it| it.0.strip_prefix('!')).any(|pattern| name_matches(pattern, name))
}

fn header(found: &CandidateText) -> Option<OutlineStatement> {
    OutlineStatement::read(&found.text, &|keyword, depth| depth < 2 || keyword == "prefix")
}

impl CompileOptions {
    /// Returns a catalog with only the files in `dirs`.
    fn catalog_of(&self, dirs: &[PathBuf]) -> Catalog {
        let readings = self.readings.clone();
        Catalog::new(&Self { dirs: dirs.to_vec(), readings, ..Self::default() })
    }

    /// Checks that each pattern in the lists of modules matches a file in `dirs`.
    pub fn check_patterns(&self, dirs: &[PathBuf]) -> Result<(), CompileError> {
        let catalog = self.catalog_of(dirs);
        let names = self.mounts.iter().flat_map(|it| &it.modules).chain(&self.modules);

        for (pattern, _) in names.filter(|it| it.0.contains(['*', '!']) && !it.0.starts_with('!')) {
            let has_file = catalog.files(true).keys().any(|name| name_matches(pattern, name));
            if !has_file && catalog.unreadable.get().is_none() {
                return Err(CompileError::without_location(&format!(
                    "no file in the directories of yang-dirs matches \"{pattern}\""
                )));
            }
        }

        let is_of_dir =
            |it: &CompileError| dirs.iter().any(|dir| it.file.as_deref() == dir.to_str());
        catalog.unreadable.into_inner().filter(is_of_dir).map_or(Ok(()), Err)
    }

    /// Replaces each pattern in the lists of modules by the modules in `dirs` that it matches. Those that the
    /// agent or libyang have built in stay as they are.
    pub fn select_modules(&mut self, dirs: &[PathBuf]) -> Result<(), CompileError> {
        self.check_patterns(dirs)?;

        let catalog = self.catalog_of(dirs);
        let is_built_in = |name: &str| {
            matches!(name, "yang" | "ietf-yang-structure-ext" | crate::yang::schema::mounts::MODULE)
                || self.sources.iter().any(|it| it.0 == name)
        };
        for list in self.mounts.iter_mut().map(|it| &mut it.modules).chain([&mut self.modules]) {
            let patterns: Vec<_> = list.extract_if(.., |it| it.0.contains(['*', '!'])).collect();
            for (pattern, _) in patterns.iter().filter(|it| !it.0.starts_with('!')) {
                let names: Vec<_> =
                    catalog.files(true).keys().filter(|name| name_matches(pattern, name)).collect();
                for name in names
                    .into_iter()
                    .filter(|name| !is_built_in(name) && !is_excluded(&patterns, name))
                {
                    if let Some((_, revision)) = list.iter().find(|it| it.0 == *name) {
                        self.revisions.extend(revision.clone().map(|it| (name.clone(), it)));
                        continue;
                    }
                    // The compilation reports a file that cannot be read.
                    let found = catalog.find(name, None);
                    let header = found.as_ref().and_then(header);
                    let is_copy = |it: &OutlineStatement| {
                        it.argument != *name && catalog.files(true).contains_key(&*it.argument)
                    };
                    // The name of a file need not be that of its module.
                    let own = header.as_ref().filter(|it| !is_copy(it));
                    let module = own.map_or_else(|| name.clone(), |it| it.argument.to_string());
                    let is_new = module == *name
                        || !is_built_in(&module)
                            && !is_excluded(&patterns, &module)
                            && list.iter().all(|it| it.0 != module);
                    if is_new && header.is_none_or(|it| it.keyword == "module" && !is_copy(&it)) {
                        list.push((module.clone(), None));
                    }
                    if let Some(found) = found.filter(|_| is_new) {
                        self.revisions.entry(module).or_insert(found.revision);
                    }
                }
            }
        }
        Ok(())
    }

    /// Keeps those modules that another server lists, with its features, and with its revisions if they exist.
    /// A `<hello>` that refers to a library omits the modules of YANG 1.1, so these stay if `lacks_1_1`.
    pub fn narrow_to(&mut self, listed: &[ListedModule], lacks_1_1: bool) {
        let catalog = Catalog::new(self);
        for (name, revision) in std::mem::take(&mut self.modules) {
            let entries = listed.iter().filter(|entry| entry.name == name && entry.is_implemented);
            let entry = entries.max_by_key(|entry| &entry.revision);
            let is_1_1 = || {
                catalog
                    .find(&name, None)
                    .as_ref()
                    .and_then(header)
                    .is_some_and(|it| it.first("yang-version") == Some("1.1"))
            };
            if self.sources.iter().any(|it| it.0 == name)
                || entry.is_none() && lacks_1_1 && is_1_1()
            {
                self.modules.push((name, revision));
                continue;
            }

            self.features.retain(|it| it.0 != name);
            let Some(entry) = entry else { continue };
            let revision =
                entry.revision.clone().filter(|it| catalog.find(&name, Some(it)).is_some());
            self.revisions.extend(revision.clone().map(|it| (name.clone(), it)));
            self.features.extend(entry.features.iter().map(|it| (name.clone(), it.clone())));
            self.modules.push((name, revision));
        }
    }

    /// Replaces each pattern in the list of features by the matching modules that have the feature. An imported
    /// module counts if it has no nodes, or if a path leads to them, so that no further data are served.
    pub fn select_features(&mut self) {
        let patterns: Vec<_> = self.features.extract_if(.., |it| it.0.contains('*')).collect();
        if patterns.is_empty() {
            return;
        }
        let (catalog, named) = (Catalog::new(self), modules::modules_to_implement(self));
        let mut open: Vec<String> = named.keys().map(|it| (*it).to_owned()).collect();
        let (mut seen, mut needed): (BTreeSet<_>, BTreeSet<_>) =
            open.iter().map(|it| (it.clone(), it.clone())).unzip();
        let (mut with_nodes, mut features) = (BTreeSet::new(), BTreeSet::new());
        while let Some(name) = open.pop() {
            let Some(found) = catalog
                .find(&name, named.get(&*name).copied().flatten())
                .filter(|it| it.origin != name)
            else {
                continue;
            };
            let Some(text) = header(&found) else { continue };
            let module = text.module_of("");
            for OutlineStatement { keyword, argument, .. } in &text.children {
                match &**keyword {
                    "import" | "include" => {
                        open.extend(seen.insert(argument.to_string()).then(|| argument.to_string()))
                    }
                    "feature" => features.extend(
                        patterns
                            .iter()
                            .filter(|it| {
                                name_matches(&it.0, module) && name_matches(&it.1, argument)
                            })
                            .map(|it| (module.to_owned(), it.1.clone())),
                    ),
                    _ if defines_node(keyword)
                        || matches!(&**keyword, "uses" | "augment" | "deviation") =>
                    {
                        with_nodes.insert(module.to_owned());
                    }
                    _ => {}
                }
            }
            let has_path = |it: &&OutlineStatement| {
                it.first("prefix").is_some_and(|prefix| found.text.contains(&format!("/{prefix}:")))
            };
            needed.extend(text.all("import").filter(has_path).map(|it| it.argument.to_string()));
        }
        self.features.extend(
            features
                .into_iter()
                .filter(|(module, _)| needed.contains(module) || !with_nodes.contains(module)),
        );
    }
}
