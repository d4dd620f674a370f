//! Finds what libyang drops when it compiles: the extensions of RFC 8341 on statements that are not
//! schema nodes, those of ConfD, `status`, the nodes that a feature or a deviation removes, and the
//! `unique` statements that name such a node.
//!
//! The statements of the modules are followed along with the compiled tree. libyang has accepted them,
//! so groupings are not circular, and the recursion is as deep as its own.

use crate::yang::libyang::CompileError;
use crate::yang::libyang::bindings::view::{ModuleView, NodeView, StatementKind};
use crate::yang::libyang::confd::{self, UniqueSelector};
use crate::yang::libyang::rewrite::outline::{OutlineStatement, defines_node};
use crate::yang::schema::{ACCESS_CONTROL, Module, NacmExtension};
use std::collections::{BTreeMap, BTreeSet};

/// The findings. Nodes are identified by their addresses.
#[derive(Default)]
pub(in crate::yang::libyang) struct Expansion {
    pub(in crate::yang::libyang) protected: BTreeMap<usize, NacmExtension>,
    /// The nodes that have the extension `initially-local`, also from a deviation.
    pub(in crate::yang::libyang) initially_local: BTreeSet<usize>,
    pub(in crate::yang::libyang) obsolete: BTreeSet<usize>,
    /// The paths of `tailf:annotate` that lead to no node.
    pub(in crate::yang::libyang) unapplied: Vec<smol_str::SmolStr>,
    /// The texts of `tailf:info`.
    pub(in crate::yang::libyang) help: BTreeMap<usize, smol_str::SmolStr>,
    /// `None` is the root.
    pub(in crate::yang::libyang) selectors: BTreeMap<Option<usize>, Vec<UniqueSelector>>,
    /// The `if-feature` conditions of each removed node, by its parent in the data and its name.
    pub(in crate::yang::libyang) removed: BTreeMap<(Option<usize>, Box<str>), Vec<String>>,
    /// The `unique` statements of each list and of its deviations.
    uniques: BTreeMap<usize, Vec<WrittenUnique>>,
}

/// A `unique` statement as a module has it.
struct WrittenUnique {
    paths: Vec<String>,
    /// The addresses of its leafs, or `None` if one of them was removed.
    leafs: Option<Vec<usize>>,
    /// True in `deviate delete`.
    is_deletion: bool,
}

/// A module with the outlines of its text and of its submodules.
struct OutlinedModule<'a> {
    view: ModuleView<'a>,
    info: &'a Module,
    texts: Vec<OutlineStatement>,
}

/// A statement with those around it, in which its names are resolved.
#[derive(Clone, Copy)]
struct LexicalScope<'a> {
    module: &'a OutlinedModule<'a>,
    statement: &'a OutlineStatement,
    outer: Option<&'a LexicalScope<'a>>,
}

/// A place in the compiled tree.
#[derive(Default)]
struct CompiledPosition<'a> {
    /// `None` at the top, and in a choice or case that was removed.
    node: Option<NodeView<'a>>,
    /// The nearest node that is neither a choice nor a case.
    parent: Option<usize>,
    /// The children by their module and name.
    children: BTreeMap<(usize, Box<str>), NodeView<'a>>,
}

/// The properties that statements pass on to the nodes which they bring.
#[derive(Clone, Default)]
struct PassedOn {
    nacm: Option<NacmExtension>,
    is_initially_local: bool,
    is_obsolete: bool,
    conditions: Vec<String>,
}

struct Expander<'a> {
    modules: &'a [OutlinedModule<'a>],
    /// The module to which the new nodes belong.
    owner: &'a OutlinedModule<'a>,
    found: &'a mut Expansion,
}

impl Expansion {
    /// Examines the modules. Both arguments have them in the same order.
    pub(in crate::yang::libyang) fn examine(
        views: &[ModuleView<'_>],
        info: &[Module],
    ) -> Result<Self, CompileError> {
        let mut modules = Vec::new();
        for (view, info) in views.iter().zip(info) {
            let sources = info.submodules.iter().map(|it| &it.source).chain([&info.source]);
            let texts: Option<_> = sources
                .map(|text| OutlineStatement::parse_schema_statements(&text.text()))
                .collect();
            let reason = || format!("module \"{}\" is malformed or nested too deeply", info.name);
            let texts = texts.ok_or_else(|| CompileError::without_location(&reason()))?;
            modules.push(OutlinedModule { view: *view, info, texts });
        }
        let top = views.iter().flat_map(|it| [it.data(), it.rpcs(), it.notifications()].concat());
        let top = CompiledPosition::default().with(top.collect());
        let mut found = Self::default();
        for owner in modules.iter().filter(|module| module.info.implemented) {
            let mut expander = Expander { modules: &modules, owner, found: &mut found };
            for scope in owner.scopes() {
                expander.body(&scope, &top, &PassedOn::default());
            }
        }
        Ok(found)
    }

    /// Returns the leafs of each `unique` statement that an entry of this list can violate.
    ///
    /// One with a removed leaf applies to no entry (RFC 7950, 7.8.3). libyang keeps its other leafs, and
    /// sometimes the address of the removed one.
    pub(in crate::yang::libyang) fn uniques(&self, list: NodeView<'_>) -> Vec<Vec<usize>> {
        let written = self.uniques.get(&list.address()).map_or(&[][..], Vec::as_slice);
        if written.iter().all(|unique| unique.leafs.is_some()) {
            return list.uniques();
        }

        let (deletions, mut kept): (Vec<_>, Vec<_>) =
            written.iter().partition(|unique| unique.is_deletion);
        for deletion in deletions {
            if let Some(at) = kept.iter().position(|unique| unique.paths == deletion.paths) {
                kept.remove(at);
            }
        }
        kept.into_iter().filter_map(|unique| unique.leafs.clone()).collect()
    }
}

impl OutlinedModule<'_> {
    fn scopes(&self) -> impl Iterator<Item = LexicalScope<'_>> {
        self.texts.iter().map(|statement| LexicalScope { module: self, statement, outer: None })
    }
}

impl<'a> LexicalScope<'a> {
    fn enter(&'a self, statement: &'a OutlineStatement) -> Self {
        Self { module: self.module, statement, outer: Some(self) }
    }

    fn outwards(self) -> impl Iterator<Item = Self> {
        std::iter::successors(Some(self), |scope| scope.outer.copied())
    }
}

impl<'a> CompiledPosition<'a> {
    /// Returns the same position with other children.
    fn with(&self, children: Vec<NodeView<'a>>) -> Self {
        let named = |it: NodeView<'a>| Some(((it.module()?.address(), it.name()), it));
        Self { children: children.into_iter().filter_map(named).collect(), ..*self }
    }

    fn child(&self, module: &OutlinedModule<'_>, name: &str) -> Option<Self> {
        if let Some(node) = self.node
            && matches!(node.kind(), StatementKind::Rpc | StatementKind::Action)
            && self.children.is_empty()
            && matches!(name, "input" | "output")
        {
            return Some(self.with(if name == "input" { node.children() } else { node.output() }));
        }
        let node = *self.children.get(&(module.view.address(), name.into()))?;
        let is_data = !matches!(node.kind(), StatementKind::Choice | StatementKind::Case);
        let parent = if is_data { Some(node.address()) } else { self.parent };
        let position = Self { node: Some(node), parent, children: BTreeMap::new() };
        if matches!(node.kind(), StatementKind::Rpc | StatementKind::Action) {
            return Some(position);
        }
        Some(position.with([node.children(), node.actions(), node.notifications()].concat()))
    }
}

impl<'a> Expander<'a> {
    /// Follows the substatements of `scope`, whose nodes are children of `position`.
    fn body(
        &mut self,
        scope: &LexicalScope<'_>,
        position: &CompiledPosition<'_>,
        passed: &PassedOn,
    ) {
        let around = &*scope.statement.keyword;
        for statement in &scope.statement.children {
            let scope = scope.enter(statement);
            match self.confd_keyword(&scope).unwrap_or(&statement.keyword) {
                "unique-selector" => {
                    let leafs =
                        statement.children.iter().map(|it| it.argument.to_string()).collect();
                    self.found
                        .selectors
                        .entry(position.parent)
                        .or_default()
                        .push(UniqueSelector { path: statement.argument.to_string(), leafs });
                }
                "info"
                    if !matches!(around, "grouping" | "uses" | "augment" | "input" | "output") =>
                {
                    self.found
                        .help
                        .extend(position.node.map(|it| (it.address(), statement.argument.clone())))
                }
                "uses" => self.uses(&scope, position, &self.added(&scope, passed)),
                "augment" | "refine" | "deviation" => self.amend(&scope, position),
                "deviate" => self.record_uniques(&scope, position),
                "annotate" if !self.annotate(&scope, position, &statement.argument) => {
                    self.found.unapplied.push(statement.argument.clone())
                }
                side @ ("input" | "output") => {
                    if let Some(inner) = position.child(self.owner, side) {
                        self.body(&scope, &inner, &self.added(&scope, passed));
                    }
                }
                keyword if defines_node(keyword) => {
                    self.node(&scope, position, self.added(&scope, passed));
                }
                _ => {}
            }
        }
    }

    fn node(
        &mut self,
        scope: &LexicalScope<'_>,
        position: &CompiledPosition<'_>,
        passed: PassedOn,
    ) {
        let OutlineStatement { keyword, argument: name, .. } = scope.statement;
        let mut inner = position.child(self.owner, name);
        // A node directly in a choice has an implicit case with its name (RFC 7950, 7.9.2).
        if keyword != "case" && position.node.is_some_and(|it| it.kind() == StatementKind::Choice) {
            inner = inner.and_then(|case| case.child(self.owner, name));
        }
        if let Some(inner) = inner {
            self.protect(&inner, &passed);
            self.record_uniques(scope, &inner);
            self.body(scope, &inner, &PassedOn::default());
        } else if matches!(&**keyword, "choice" | "case") {
            let removed =
                CompiledPosition { parent: position.parent, ..CompiledPosition::default() };
            self.body(scope, &removed, &passed);
        } else {
            self.found.removed.insert((position.parent, name.as_str().into()), passed.conditions);
        }
    }

    fn uses(
        &mut self,
        scope: &LexicalScope<'_>,
        position: &CompiledPosition<'_>,
        passed: &PassedOn,
    ) {
        let (imported, name) = self.resolve(scope, &scope.statement.argument);
        let around = scope.outwards().filter(|_| imported.is_none());
        let found = around.chain(imported.unwrap_or(scope.module).scopes()).find_map(|outer| {
            Some((outer, outer.statement.all("grouping").find(|it| it.argument == name)?))
        });
        if let Some((outer, grouping)) = found {
            let grouping = outer.enter(grouping);
            self.body(&grouping, position, &self.added(&grouping, passed));
        }
        self.body(scope, position, passed);
    }

    /// Records the `unique` statements in a `list` or `deviate`.
    fn record_uniques(&mut self, scope: &LexicalScope<'_>, position: &CompiledPosition<'_>) {
        let Some(list) = position.node else { return };
        let statement = scope.statement;
        for unique in statement.all("unique") {
            let paths = Vec::from_iter(unique.argument.split_whitespace().map(str::to_owned));
            let leafs = paths.iter().map(|path| self.descendant(scope, list, path)).collect();
            let is_deletion = statement.keyword == "deviate" && statement.argument == "delete";
            let written = WrittenUnique { paths, leafs, is_deletion };
            self.found.uniques.entry(list.address()).or_default().push(written);
        }
    }

    /// Returns the address of the node at a path below a list. A name without a prefix is in the module of the list.
    fn descendant(
        &self,
        scope: &LexicalScope<'_>,
        list: NodeView<'_>,
        path: &str,
    ) -> Option<usize> {
        let mut node = list;
        for step in path.split('/') {
            let (imported, name) = self.resolve(scope, step);
            let module = if step.contains(':') {
                imported.unwrap_or(scope.module).view.address()
            } else {
                list.module()?.address()
            };
            node = node.children().into_iter().find(|child| {
                *child.name() == *name && child.module().map(ModuleView::address) == Some(module)
            })?;
        }
        Some(node.address())
    }

    /// Follows a statement whose argument is a path from `start`.
    fn amend(&mut self, scope: &LexicalScope<'_>, start: &CompiledPosition<'_>) {
        let mut passed = self.added(scope, &PassedOn::default());
        for deviate in scope.statement.all("deviate").filter(|it| it.argument != "delete") {
            passed = self.added(&scope.enter(deviate), &passed);
        }
        let mut target = None;
        let steps = scope.statement.argument.split('/').map(str::trim);
        let mut steps = steps.filter(|step| !step.is_empty()).peekable();
        while let Some(step) = steps.next() {
            let position = target.as_ref().unwrap_or(start);
            let (imported, name) = self.resolve(scope, step);
            let Some(inner) = position.child(imported.unwrap_or(self.owner), name) else {
                if scope.statement.keyword == "refine"
                    && steps.peek().is_none()
                    && let Some(known) = self.found.removed.get_mut(&(position.parent, name.into()))
                {
                    known.extend(passed.conditions);
                }
                return;
            };
            target = Some(inner);
        }
        match target {
            Some(target) if scope.statement.keyword == "augment" => {
                self.body(scope, &target, &passed)
            }
            Some(target) => {
                self.protect(&target, &passed);
                self.body(scope, &target, &PassedOn::default());
            }
            None => {}
        }
    }

    /// Applies a `tailf:annotate` at the end of `path`, and returns whether there is such a node. A step can be
    /// `*`, can lack its prefix, and can skip choices and cases.
    fn annotate(
        &mut self,
        scope: &LexicalScope<'_>,
        position: &CompiledPosition<'_>,
        path: &str,
    ) -> bool {
        let path = path.trim().trim_start_matches('/');
        if path.is_empty() {
            self.protect(position, &self.added(scope, &PassedOn::default()));
            self.body(scope, position, &PassedOn::default());
            return true;
        }
        let (step, rest) = path.split_once('/').unwrap_or((path, ""));
        let (imported, wanted) = self.resolve(scope, step.trim());
        if let Some(side) =
            position.child(self.owner, wanted).filter(|_| position.children.is_empty())
        {
            return self.annotate(scope, &side, rest);
        }
        let mut is_found = false;
        for ((address, name), node) in &position.children {
            let is_named = wanted == "*"
                || **name == *wanted && imported.is_none_or(|it| it.view.address() == *address);
            if (is_named || matches!(node.kind(), StatementKind::Choice | StatementKind::Case))
                && let Some(inner) = self
                    .modules
                    .iter()
                    .find(|it| it.view.address() == *address)
                    .and_then(|it| position.child(it, name))
            {
                is_found |= self.annotate(scope, &inner, if is_named { rest } else { path });
            }
        }
        is_found
    }

    fn protect(&mut self, position: &CompiledPosition<'_>, passed: &PassedOn) {
        let marked = position.node.filter(|_| passed.is_initially_local);
        self.found.initially_local.extend(marked.map(NodeView::address));
        self.found
            .obsolete
            .extend(position.node.filter(|_| passed.is_obsolete).map(NodeView::address));

        if let Some((node, nacm)) = position.node.zip(passed.nacm) {
            let known = self.found.protected.entry(node.address()).or_insert(nacm);
            *known = nacm.max(*known);
        }
    }

    /// Returns the keyword of a statement without its prefix, if it is one of `tailf-common`.
    fn confd_keyword<'s>(&self, scope: &LexicalScope<'s>) -> Option<&'s str> {
        let (module, name) = self.resolve(scope, &scope.statement.keyword);
        (*module?.info.name == *confd::MODULE).then_some(name)
    }

    /// Returns `passed` with the properties of the statement itself.
    fn added(&self, scope: &LexicalScope<'_>, passed: &PassedOn) -> PassedOn {
        let mut passed = passed.clone();
        for child in &scope.statement.children {
            let (module, keyword) = self.resolve(scope, &child.keyword);
            let is_nacm = module.is_some_and(|it| *it.info.name == *ACCESS_CONTROL);
            match keyword {
                "default-deny-all" if is_nacm => passed.nacm = Some(NacmExtension::DefaultDenyAll),
                "hidden" if module.is_some_and(|it| *it.info.name == *confd::MODULE) => {
                    passed.nacm = Some(NacmExtension::DefaultDenyAll)
                }
                "default-deny-write" if is_nacm => {
                    passed.nacm = passed.nacm.or(Some(NacmExtension::DefaultDenyWrite));
                }
                "initially-local"
                    if module.is_some_and(|it| &*it.info.name == "quorate-layout") =>
                {
                    passed.is_initially_local = true;
                }
                "status" if module.is_none() => passed.is_obsolete |= child.argument == "obsolete",
                "if-feature" => passed.conditions.extend(self.condition(scope, &child.argument)),
                _ => {}
            }
        }
        passed
    }

    /// Returns the argument of `if-feature` with module names, unless it is an enabled feature.
    fn condition(&self, scope: &LexicalScope<'_>, argument: &str) -> Option<String> {
        let spaced = argument.replace('(', " ( ").replace(')', " ) ");
        let words = spaced.split_whitespace().map(|word| {
            if matches!(word, "and" | "or" | "not" | "(" | ")") {
                return Some(word.to_owned());
            }
            let (imported, name) = self.resolve(scope, word);
            let module = imported.unwrap_or(scope.module).info;
            let holds = word == argument && module.features.iter().any(|it| **it == *name);
            (!holds).then(|| format!("{}:{name}", module.name))
        });
        Some(words.collect::<Option<Vec<_>>>()?.join(" "))
    }

    /// Splits a name into the module of its prefix, if that is an imported one, and the rest.
    fn resolve<'n>(
        &self,
        scope: &LexicalScope<'_>,
        name: &'n str,
    ) -> (Option<&'a OutlinedModule<'a>>, &'n str) {
        let Some((prefix, name)) = name.split_once(':') else { return (None, name) };
        let imported = || {
            let mut imports = scope.outwards().last()?.statement.all("import");
            let import = imports.find(|it| it.all("prefix").any(|it| it.argument == prefix))?;
            self.modules.iter().rfind(|module| {
                *module.info.name == *import.argument
                    && import.all("revision-date").all(|it| *it.argument == *module.info.revision)
                    && scope
                        .module
                        .view
                        .imports()
                        .iter()
                        .any(|it| it.address() == module.view.address())
            })
        };
        (imported(), name)
    }
}
