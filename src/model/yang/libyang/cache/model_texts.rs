//! The texts of compiled modules, to compile them again at another time or place.

use crate::base::ids::Digest;
use crate::yang::libyang::{CompileError, CompileOptions, compile};
use crate::yang::schema::{Module, Schema};
use crate::yang::secrets::guesses::CANCEL;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The texts of all modules of a schema.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ModelTexts {
    pub schema_id: Digest,
    options: CompileOptions,
}

impl ModelTexts {
    /// Returns the texts of the modules of `schema`.
    pub fn from_schema(schema: &Schema) -> Self {
        let implemented = schema.modules.iter().filter(|module| module.implemented);
        let named = |module: &Module| {
            let revision = (!module.revision.is_empty()).then(|| module.revision.to_string());
            (module.name.to_string(), revision)
        };
        let features = implemented.clone().flat_map(|module| {
            module.features.iter().map(|feature| (module.name.to_string(), feature.to_string()))
        });
        let sources = schema.modules.iter().flat_map(|module| {
            let submodules =
                module.submodules.iter().map(|it| (it.name.to_string(), it.source.text()));
            std::iter::once((module.name.to_string(), module.source.text())).chain(submodules)
        });
        let options = CompileOptions {
            mounts: schema.mounts.schemas.iter().map(|it| it.choice.clone()).collect(),
            not_at_top: schema.mounts.schemas.first().map(|_| {
                schema
                    .mounts
                    .not_at_top
                    .iter()
                    .map(|id| schema.module(*id).name.to_string())
                    .collect()
            }),
            features: features.collect(),
            modules: implemented.map(named).collect(),
            sources: sources.collect(),
            secret_paths: schema.secrets.paths.clone(),
            login_passwords: login_passwords(schema),
            login_users: schema.secrets.login_users.clone(),
            ..CompileOptions::default()
        };
        Self { schema_id: schema.schema_id, options }
    }

    /// Returns whether a module is implemented.
    pub fn implements(&self, module: &str) -> bool {
        self.options.modules.iter().any(|it| it.0 == module)
    }

    /// Replaces the texts of the modules with these names by those in `current`, together with any
    /// imports that are missing. The modules must have no influence on the configuration.
    pub fn refresh(&mut self, names: &[&str], current: &Schema) {
        let current = Self::from_schema(current).options;
        let is_named = |name: &String| names.contains(&name.as_str());
        let CompileOptions { modules, sources, features, .. } = &mut self.options;
        modules.retain(|it| !is_named(&it.0));
        modules.extend(current.modules.into_iter().filter(|it| is_named(&it.0)));
        features.retain(|it| !is_named(&it.0));
        features.extend(current.features.into_iter().filter(|it| is_named(&it.0)));
        sources.retain(|it| !is_named(&it.0));
        let stored: Vec<String> = sources.iter().map(|it| it.0.clone()).collect();
        sources.extend(current.sources.into_iter().filter(|it| !stored.contains(&it.0)));
    }

    /// Adds the secret paths of `current`. The stored ones stay, because `current` may lack their nodes.
    pub fn add_secret_paths(&mut self, current: &Schema) {
        self.options.secret_paths.retain(|path| !path.starts_with(CANCEL));
        self.options.secret_paths.extend(current.secrets.paths.iter().cloned());
        self.options.login_passwords.extend(login_passwords(current));
    }

    /// Returns a digest of all that the compilation depends on. It leaves out the modules that the
    /// program brings itself, because each release has other texts of them.
    pub fn digest_without(&self, is_of_program: impl Fn(&str) -> bool) -> Digest {
        let mut options = self.options.clone();
        options.modules.retain(|(name, _)| !is_of_program(name));
        options.modules.sort();
        options.features.sort();

        let sources = std::mem::take(&mut options.sources);
        let of_device = sources.iter().filter(|(name, _)| !is_of_program(name));
        let texts: BTreeSet<Digest> =
            of_device.map(|(_, text)| Digest::from_content(text.as_bytes())).collect();

        // These types have nothing that JSON cannot express.
        Digest::from_content(
            &serde_json::to_vec(&(self.schema_id, options, texts)).unwrap_or_default(),
        )
    }

    /// Returns the length of all texts.
    pub fn bytes(&self) -> usize {
        self.options.sources.iter().map(|(_, text)| text.len()).sum()
    }

    /// Compiles the modules without any files. The schema keeps its earlier `schema_id`.
    ///
    /// # Errors
    /// If this version of the program does not accept the modules any more.
    pub fn compile(&self) -> Result<Schema, CompileError> {
        let mut schema = compile(&self.options)?;
        schema.schema_id = self.schema_id;
        Ok(schema)
    }
}

fn login_passwords(schema: &Schema) -> BTreeSet<String> {
    schema.secrets.of_logins.iter().map(|leaf| schema.path_names(*leaf)).collect()
}
