//! Selects and compiles the models that are served: those of the settings, and those that the agent
//! itself needs.

use super::loading::standard_dir;
use super::{push_models, server_models};
use crate::daemon::configuration::Settings;
use crate::daemon::configuration::value::ModuleChoice;
use quorate_model::base::ids::Digest;
use quorate_model::datastore::store::{Datastore, Datastores};
use quorate_model::state::operational::ietf_alarms;
use quorate_model::state::server::YangPush;
use quorate_model::yang::libyang::cache::compiled_file::CompilationKey;
use quorate_model::yang::libyang::library::{ListedModule, read_library};
use quorate_model::yang::libyang::selection::{is_excluded, name_matches};
use quorate_model::yang::libyang::{CompileError, CompileOptions, InputLog};
use quorate_model::yang::schema::mounts::{self, MountChoice};
use quorate_model::yang::schema::{Schema, is_unimplemented};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The modules that the agent itself implements: NETCONF with access control (RFC 8341), monitoring
/// (RFC 6022) and default values (RFC 6243), the YANG library (RFC 8525, and RFC 7895 within it), the
/// datastores of NMDA (RFC 8342 and 8526), notifications (RFC 5277 and 6470), partial locks (RFC 5717),
/// `<compare>` (RFC 9144), private candidates, transaction ids, and the cluster.
pub(in crate::daemon) const OWN_MODULES: [&str; 18] = [
    "ietf-netconf-partial-lock",
    "ietf-netconf-private-candidate",
    "ietf-netconf-txid",
    "ietf-nmda-compare",
    "ietf-datastores",
    "ietf-netconf",
    "ietf-netconf-acm",
    "ietf-netconf-monitoring",
    "ietf-netconf-nmda",
    "ietf-netconf-notifications",
    "ietf-netconf-with-defaults",
    "ietf-origin",
    "ietf-yang-library",
    "nc-notifications",
    "notifications",
    "quorate-netconf",
    "quorate-notifications",
    "quorate-cluster",
];

/// The texts of these modules and of everything that they import, so that the program needs no
/// files. Directories can provide other texts. The newest revision is used; if the revisions are
/// equal, the text in this list is used.
const SOURCES: [(&str, &str); 25] = [
    (
        "ietf-netconf-partial-lock",
        include_str!("../../../yang/ietf/ietf-netconf-partial-lock.yang"),
    ),
    (
        "ietf-netconf-private-candidate",
        include_str!("../../../yang/ietf-netconf-private-candidate.yang"),
    ),
    ("ietf-netconf-txid", include_str!("../../../yang/ietf-netconf-txid.yang")),
    ("ietf-nmda-compare", include_str!("../../../yang/ietf-nmda-compare.yang")),
    ("notifications", include_str!("../../../yang/notifications.yang")),
    ("nc-notifications", include_str!("../../../yang/nc-notifications.yang")),
    ("quorate-notifications", include_str!("../../../yang/quorate-notifications.yang")),
    ("quorate-extensions", include_str!("../../../yang/quorate-extensions.yang")),
    ("quorate-layout", include_str!("../../../yang/quorate-layout.yang")),
    ("quorate-netconf", include_str!("../../../yang/quorate-netconf.yang")),
    ("quorate-cluster", include_str!("../../../yang/quorate-cluster.yang")),
    ("ietf-datastores", include_str!("../../../yang/ietf/ietf-datastores.yang")),
    ("ietf-inet-types", include_str!("../../../yang/ietf/ietf-inet-types.yang")),
    ("ietf-inet-types", include_str!("../../../yang/ietf/ietf-inet-types@2025-12-22.yang")),
    ("ietf-netconf", include_str!("../../../yang/ietf/ietf-netconf.yang")),
    ("ietf-netconf-acm", include_str!("../../../yang/ietf/ietf-netconf-acm.yang")),
    ("ietf-netconf-monitoring", include_str!("../../../yang/ietf/ietf-netconf-monitoring.yang")),
    ("ietf-netconf-nmda", include_str!("../../../yang/ietf/ietf-netconf-nmda.yang")),
    (
        "ietf-netconf-notifications",
        include_str!("../../../yang/ietf/ietf-netconf-notifications.yang"),
    ),
    (
        "ietf-netconf-with-defaults",
        include_str!("../../../yang/ietf/ietf-netconf-with-defaults.yang"),
    ),
    ("ietf-origin", include_str!("../../../yang/ietf/ietf-origin.yang")),
    ("ietf-yang-library", include_str!("../../../yang/ietf/ietf-yang-library.yang")),
    ("ietf-yang-metadata", include_str!("../../../yang/ietf/ietf-yang-metadata.yang")),
    ("ietf-yang-types", include_str!("../../../yang/ietf/ietf-yang-types.yang")),
    ("ietf-yang-types", include_str!("../../../yang/ietf/ietf-yang-types@2025-12-22.yang")),
];

/// The modules with which other servers describe themselves. In a YANG library, they are skipped.
const OTHER_SERVERS: [&str; 10] = [
    "netconf_netmod",
    "yang",
    "default",
    "sysrepo*",
    "netopeer*",
    "libnetconf2-*",
    "tailf-*",
    "confd_*",
    "clixon-lib",
    "clixon-restconf",
];

/// All that the settings say about the models. A compilation sees nothing else of them, so the key of
/// compiled models cannot miss a setting.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ModelOptions {
    /// These options can have patterns, and lack the texts in this program.
    pub(in crate::daemon) unselected: CompileOptions,
    /// The number of directories before that of the standard modules.
    own_dir_count: usize,
    /// The features of `OWN_MODULES`.
    own_features: Vec<(String, String)>,
    has_http: bool,
    has_netconf_server: bool,
    yang_push: YangPush,
}

impl ModelOptions {
    /// Returns the options for this machine. It reads no module.
    ///
    /// # Errors
    /// A directory does not exist, or the YANG library cannot be read.
    pub(crate) fn from_settings(settings: &Settings) -> anyhow::Result<Self> {
        Self::with_standard_dir(settings, standard_dir())
    }

    pub(in crate::daemon) fn with_standard_dir(
        settings: &Settings,
        standard_dir: Option<PathBuf>,
    ) -> anyhow::Result<Self> {
        if let Some(missing) = settings.yang_dirs.iter().find(|dir| !dir.is_dir()) {
            anyhow::ensure!(
                !missing.exists(),
                "{} is a file: name the directory with the YANG modules",
                missing.display()
            );
            anyhow::bail!("the directory with YANG modules {} does not exist", missing.display());
        }

        let mut options = explicit_options(settings)?;
        options.dirs.extend(standard_dir);
        if let Some(file) = &settings.yang_library {
            let mut listed = read_library(file)?;
            if settings.netconf_server {
                server_models::take_out_own(&mut listed);
            }
            add_library(&mut options, listed);
        }
        super::mock_options::apply(&settings.yang_dirs, &mut options)?;

        Ok(Self {
            unselected: options,
            own_dir_count: settings.yang_dirs.len(),
            own_features: own_features(
                settings,
                crate::daemon::startup::start::datastores(settings)?,
            ),
            has_http: settings.http.is_some(),
            has_netconf_server: settings.netconf_server,
            yang_push: settings.yang_push,
        })
    }

    /// Returns the key of the compiled models. `purpose` tells apart compilations with equal options.
    pub(crate) fn key(&self, purpose: &str) -> serde_json::Result<CompilationKey> {
        let mut model_options = self.clone();
        let dirs = std::mem::take(&mut model_options.unselected.dirs);
        // The tolerated violations have no influence on the compilation.
        model_options.unselected.mock = model_options.unselected.mock.map(|_| Default::default());

        let settings = Digest::from_content(&serde_json::to_vec(&(purpose, model_options))?);
        Ok(CompilationKey { program: program_digest(), settings, dirs })
    }

    /// Checks that each pattern in the modules matches a file. It reads no module.
    #[cfg(feature = "kit")]
    pub(in crate::daemon) fn check_patterns(&self) -> anyhow::Result<()> {
        Ok(self.unselected.check_patterns(self.own_dirs())?)
    }

    fn own_dirs(&self) -> &[PathBuf] {
        self.unselected.dirs.get(..self.own_dir_count).unwrap_or_default()
    }

    /// Returns which models are served, and where their texts are.
    ///
    /// # Errors
    /// A pattern matches no file, or a feature cannot be used.
    pub(crate) fn options(&self, readings: Option<&InputLog>) -> anyhow::Result<CompileOptions> {
        let mut options = self.unselected.clone();
        options.readings = readings.cloned();
        options.sources = SOURCES.map(|(name, text)| (name.to_owned(), text.into())).to_vec();

        options.select_modules(self.own_dirs())?;
        options.select_features();
        options.features.retain(|(module, _)| !OWN_MODULES.contains(&&**module));
        options.features.extend_from_slice(&self.own_features);

        if self.has_http {
            server_models::add_restconf(&mut options);
        }
        if self.has_netconf_server {
            server_models::add(&mut options)?;
        }
        Ok(options)
    }

    /// Compiles the models in this process.
    ///
    /// # Errors
    /// The first error, in one line with the file, the line and the reason.
    pub(in crate::daemon) fn compile(&self, readings: &InputLog) -> anyhow::Result<Schema> {
        Ok(self.compile_with_alarms(&self.options(Some(readings))?)?)
    }

    /// Adds the alarms of the agent if the device has ietf-alarms.
    fn compile_with_alarms(&self, options: &CompileOptions) -> Result<Schema, CompileError> {
        let compile =
            |options| push_models::compile_with_push(options, self.yang_push, self.has_http);
        let names = |module: &str| options.modules.iter().any(|it| it.0 == module);

        let mut extended = options.clone();
        let text = include_str!("../../../yang/quorate-alarms.yang");
        extended.sources.push((ietf_alarms::OWN_MODULE.to_owned(), text.into()));
        extended.modules.push((ietf_alarms::OWN_MODULE.to_owned(), None));

        // In the usual case, one compilation suffices.
        if names("ietf-alarms")
            && !names(ietf_alarms::OWN_MODULE)
            && let Ok(schema) = compile(&extended)
            && ietf_alarms::node(&schema).is_some()
        {
            return Ok(schema);
        }

        // Another module can bring ietf-alarms, too.
        let schema = compile(options)?;
        let lacks_own = schema.module_by_name(ietf_alarms::OWN_MODULE).is_none();
        if lacks_own && ietf_alarms::node(&schema).is_some() {
            compile(&extended)
        } else {
            Ok(schema)
        }
    }
}

/// Identifies the code that compiles models.
pub(in crate::daemon) fn program_digest() -> Digest {
    Digest::from_content(
        concat!(env!("CARGO_PKG_VERSION"), " ", env!("QUORATE_COMPILER")).as_bytes(),
    )
}

/// Returns the options that stand in the settings themselves.
fn explicit_options(settings: &Settings) -> anyhow::Result<CompileOptions> {
    let named = |modules: &[ModuleChoice]| {
        modules.iter().map(|it| (it.name.clone(), it.revision.clone())).collect::<Vec<_>>()
    };
    let of_mounts = settings.mounts.iter().flat_map(|it| [mounts::MODULE, &it.module]);
    let own = OWN_MODULES.into_iter().chain(of_mounts).map(|name| (name.to_owned(), None));
    let modules = own.chain(named(&settings.modules)).collect();
    let features = settings
        .features
        .iter()
        .map(|it| (it.module.clone(), it.feature.clone().unwrap_or_else(|| "*".to_owned())))
        .collect();
    let mounts = settings
        .mounts
        .iter()
        .map(|it| MountChoice {
            module: it.module.clone(),
            label: it.label.clone(),
            modules: named(&it.modules),
            parent_references: it.parent_references.clone(),
        })
        .collect();
    let dirs = settings.yang_dirs.clone();

    let mut options =
        CompileOptions { dirs, modules, features, mounts, ..CompileOptions::default() };
    options.secret_paths.extend(settings.secret_paths.iter().cloned());
    options.login_passwords.extend(settings.logins.users.iter().map(|users| users.password_path()));
    options.login_users = settings.logins.users.as_ref().map(serde_json::to_string).transpose()?;
    Ok(options)
}

fn own_features(settings: &Settings, datastores: Datastores) -> Vec<(String, String)> {
    let own = netconf_features(datastores)
        .into_iter()
        .chain(settings.datastores.url_dir.as_ref().map(|_| "url"))
        .map(|feature| ("ietf-netconf", feature))
        .chain(
            datastores
                .may_commit()
                .then_some(("ietf-netconf-private-candidate", "private-candidate")),
        )
        .chain([("ietf-netconf-nmda", "origin"), ("ietf-netconf-nmda", "with-defaults")]);
    own.map(|(module, feature)| (module.to_owned(), feature.to_owned())).collect()
}

/// Returns whether a module in the library of another server describes that server, not its device.
pub(crate) fn is_of_server(name: &str) -> bool {
    SOURCES.iter().any(|it| it.0 == name)
        || OTHER_SERVERS.iter().any(|it| name_matches(it, name))
        || name == "ietf-restconf-monitoring"
        || push_models::has(name)
        || is_unimplemented(name)
}

/// Adds the modules of another server. The setting `modules` can name another revision of one, or exclude it.
fn add_library(options: &mut CompileOptions, listed: Vec<ListedModule>) {
    for ListedModule { name, revision, is_implemented, features } in listed {
        if is_of_server(&name) || is_excluded(&options.modules, &name) {
            continue;
        }
        options
            .features
            .extend(features.into_iter().filter(|_| is_implemented).map(|it| (name.clone(), it)));
        if options.modules.iter().all(|it| it.0 != name) {
            options.revisions.extend(revision.clone().map(|it| (name.clone(), it)));
            options.modules.extend(is_implemented.then_some((name, revision)));
        }
    }
}

/// Returns the features of ietf-netconf that match the capabilities in the hello. Clients compare
/// the two.
fn netconf_features(datastores: Datastores) -> Vec<&'static str> {
    let mut features = vec!["rollback-on-error", "validate", "xpath"];
    if datastores.may_commit() {
        features.extend(["candidate", "confirmed-commit"]);
    }
    if datastores.writable_running() {
        features.push("writable-running");
    }
    if datastores.has(Datastore::Startup) {
        features.push("startup");
    }
    features
}

#[cfg(test)]
mod tests {
    use super::{CompileOptions, OWN_MODULES, SOURCES};
    use quorate_model::yang::libyang::compile;

    /// The `schema-id` also covers the numbers of the configuration nodes.
    #[test]
    fn the_modules_for_default_values_nmda_and_notifications_do_not_change_the_schema_id() {
        let model = "module m { namespace urn:m; prefix m; import ietf-netconf { prefix nc; } \
                     import ietf-origin { prefix or; } leaf o { type or:origin-ref; } \
                     leaf a { type nc:session-id-type; } }";
        let [with, without] = [
            &[][..],
            &[
                "ietf-netconf-with-defaults",
                "ietf-netconf-nmda",
                "ietf-netconf-partial-lock",
                "ietf-netconf-private-candidate",
                "ietf-netconf-txid",
                "ietf-nmda-compare",
                "ietf-origin",
                "ietf-netconf-notifications",
                "nc-notifications",
                "notifications",
                "quorate-notifications",
            ],
        ]
        .map(|left_out| {
            let modules =
                OWN_MODULES.into_iter().chain(["m"]).filter(|name| !left_out.contains(name));
            let sources = SOURCES.into_iter().chain([("m", model)]);
            let options = CompileOptions {
                modules: modules.map(|name| (name.to_owned(), None)).collect(),
                sources: sources.map(|(name, text)| (name.to_owned(), text.into())).collect(),
                ..CompileOptions::default()
            };
            compile(&options).unwrap()
        });
        assert_eq!(with.schema_id, without.schema_id);
        assert_ne!(with.content_id, without.content_id);
    }
}
