//! Values of type identityref (RFC 7950, 9.10).

use super::{ValueError, ValueScope};
use crate::yang::error::Cause;
use crate::yang::schema::{IdentityId, ModuleId, Schema};
use crate::yang::tree::Text;

impl Schema {
    /// Returns the canonical form `module-name:identity`. The identity must be derived from all
    /// `bases`.
    pub(super) fn identity_value(
        &self,
        text: &str,
        bases: &[IdentityId],
        scope: ValueScope<'_>,
    ) -> Result<Text, ValueError> {
        let (prefix, name) = text.split_once(':').unwrap_or(("", text));
        let module = self.module_of_prefix(prefix, scope)?;
        let Some(identity) = self.find_identity(module, name) else {
            return Err(self.no_identity(module, name, bases));
        };
        let is_derived =
            |base: &IdentityId| self.identity(*base).derived.binary_search(&identity).is_ok();
        if !bases.iter().all(is_derived) {
            let error = format!("identity \"{text}\" is not derived from the bases of the type");
            return Err(ValueError::new(error));
        }
        Ok(smol_str::format_smolstr!("{}:{name}", self.module(module).name))
    }

    /// Returns the error for a name that `module` lacks. It names the module that has it.
    fn no_identity(&self, module: ModuleId, name: &str, bases: &[IdentityId]) -> ValueError {
        let derived = bases.iter().take(1).flat_map(|base| &self.identity(*base).derived);
        let namesake = derived.map(|id| self.identity(*id)).find(|it| *it.name == *name);
        let lack = format!("module {} has no identity \"{name}\"", self.module(module).name);
        match namesake.map(|it| self.module(it.module)) {
            Some(other) if !other.implemented => self.no_module(&other.namespace),
            Some(other) => ValueError::new(format!("{lack}, but {} has", other.name)),
            None => ValueError::new(lack),
        }
    }

    /// Returns the implemented module that a prefix means. The prefix may be empty.
    pub(super) fn module_of_prefix(
        &self,
        prefix: &str,
        scope: ValueScope<'_>,
    ) -> Result<ModuleId, ValueError> {
        match scope.prefixes.namespace(prefix) {
            Some(namespace) => {
                self.module_by_namespace(namespace).ok_or_else(|| self.no_module(namespace))
            }
            None if prefix.is_empty() => Ok(self.node(scope.node).module),
            None => Err(
                match self.modules.iter().find(|it| {
                    *it.name == *prefix && self.module_by_namespace(&it.namespace).is_none()
                }) {
                    Some(imported) => self.no_module(&imported.namespace),
                    None => ValueError {
                        cause: Some(Cause::UndeclaredPrefix),
                        ..ValueError::new(format!("prefix \"{prefix}\" is not declared"))
                    },
                },
            ),
        }
    }

    /// Returns the error for a namespace that no implemented module has. The identities of a module
    /// that is only imported are not allowed as values (RFC 7950, 9.10.2).
    fn no_module(&self, namespace: &str) -> ValueError {
        let imported = self.modules.iter().find(|module| *module.namespace == *namespace);
        ValueError::new(match imported {
            Some(module) => format!(
                "module {} is only imported: to use its identities, add it to the modules of the \
                 agent",
                module.name
            ),
            None => format!("no module has namespace \"{namespace}\""),
        })
    }

    /// Returns the identity with this name in `module`.
    pub(crate) fn find_identity(&self, module: ModuleId, name: &str) -> Option<IdentityId> {
        let key = (module, name);
        let at = self
            .identities
            .binary_search_by(|identity| (identity.module, &*identity.name).cmp(&key))
            .ok()?;
        u32::try_from(at).ok().map(IdentityId)
    }
}
