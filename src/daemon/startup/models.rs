//! Compiles the models that are served: those of the settings, and those that the agent itself
//! needs.

use super::push_models;
use crate::daemon::configuration::Settings;
use crate::daemon::configuration::value::ModuleChoice;
use quorate_model::base::limits::VALIDATION_STEPS_MAX;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::layout::Layout;
use quorate_model::datastore::store::{Datastore, Datastores};
use quorate_model::management::operational::ietf_alarms;
use quorate_model::yang::error::DataError;
use quorate_model::yang::libyang::library::{ListedModule, read_library};
use quorate_model::yang::libyang::selection::{is_excluded, name_matches};
use quorate_model::yang::libyang::{CompileError, CompileOptions};
use quorate_model::yang::mounts::{self, MountChoice};
use quorate_model::yang::path_text;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::schema::is_lacking;
use quorate_model::yang::tree::DiffBase;
use quorate_model::yang::tree::Tree;
use quorate_model::yang::validate::rules::ValidationRules;
use quorate_model::yang::validate::{Before, Index, TreeBefore, settle};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The modules that the agent itself implements: NETCONF with access control (RFC 8341), monitoring
/// (RFC 6022) and default values (RFC 6243), the YANG library (RFC 8525, and RFC 7895 within it), the
/// datastores of NMDA (RFC 8342 and 8526), notifications (RFC 5277 and 6470), partial locks (RFC 5717),
/// `<compare>` (RFC 9144), private candidates, transaction ids, and the cluster.
const OWN_MODULES: [&str; 18] = [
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

/// The directory with further standard modules, below the prefix of an installation.
const STANDARD_DIR: &str = "share/quorate/yang";

/// Returns the standard modules that were installed with this program, or else those of a package.
/// A program that is not installed finds them through a variable.
pub(super) fn standard_dir() -> Option<PathBuf> {
    if let Some(dir) = std::env::var_os("QUORATE_STANDARD_DIR").filter(|dir| !dir.is_empty()) {
        return Some(dir.into());
    }

    let program = std::env::current_exe().unwrap_or_default();
    let prefixes = program.ancestors().nth(2).into_iter().chain([Path::new("/usr")]);
    prefixes.map(|prefix| prefix.join(STANDARD_DIR)).find(|dir| dir.is_dir())
}

/// Compiles the models.
///
/// # Errors
/// The first error, in one line with the file, the line and the reason.
pub(crate) fn load(settings: &Settings, datastores: Datastores) -> anyhow::Result<Arc<Schema>> {
    let options = options(settings, datastores)?;
    let names: Vec<&str> = settings.modules.iter().map(|module| &*module.name).collect();
    tracing::info!(modules = names.join(" "), "compiling the models");
    let mut schema = compile_with_alarms(&options, settings)?;
    super::mock_note::await_tolerances(&settings.yang_dirs, &mut schema)?;

    check_layout(&schema)?;
    if let Some(users) = &settings.logins.users {
        users.find(&schema).map_err(anyhow::Error::msg)?;
    }
    schema
        .warnings
        .iter()
        .map(ToString::to_string)
        .chain(lacking(settings, &schema))
        .for_each(|warning| tracing::warn!("{warning}"));
    // The first change must not wait for this analysis.
    ValidationRules::of(&schema);
    Ok(Arc::new(schema))
}

/// Compiles the models, and adds the alarms of the agent if the device has ietf-alarms.
fn compile_with_alarms(
    options: &CompileOptions,
    settings: &Settings,
) -> Result<Schema, CompileError> {
    let compile = |options| push_models::compile_with_push(options, settings);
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
    if lacks_own && ietf_alarms::node(&schema).is_some() { compile(&extended) } else { Ok(schema) }
}

/// Checks the places of the extension `node-local`.
pub(super) fn check_layout(schema: &Schema) -> anyhow::Result<()> {
    Layout::changed(schema, None, &Vec::new()).map(drop).map_err(|why| {
        anyhow::anyhow!("the extension node-local is used where it cannot be: {why}")
    })
}

/// Returns a warning if the settings ask for parts of the protocol that the agent does not have.
pub(super) fn lacking(settings: &Settings, schema: &Schema) -> Option<String> {
    let is_on = |module: &str, feature: &str| {
        schema
            .module_by_name(module)
            .is_some_and(|id| schema.announced_features(schema.module(id)).any(|it| it == feature))
    };
    let features = settings.features.iter().filter(|it| {
        (OWN_MODULES.contains(&&*it.module) || push_models::has(&it.module))
            && it.feature.as_ref().is_some_and(|name| !is_on(&it.module, name))
    });
    let modules = schema.modules.iter().filter(|it| it.implemented && schema.lacks(&it.name));
    let names: Vec<String> =
        features.map(ToString::to_string).chain(modules.map(|it| it.name.to_string())).collect();
    (!names.is_empty()).then(|| {
        format!(
            "the agent lacks these parts of the protocol, so it does not announce them: {}",
            names.join(", ")
        )
    })
}

/// Warns of the constraints that an empty configuration violates. They can be in a container without
/// `presence`, because it always exists.
pub(in crate::daemon) fn warn_of_requirements(schema: &Schema, nothing: &Tree) {
    let index = Index::empty(nothing.seed);
    let before =
        TreeBefore { tree: &DiffBase::new(nothing), known: Before::Unknown, index: &index };
    let steps = Steps::only(VALIDATION_STEPS_MAX);
    let Ok(Err(faults)) = settle(schema, before, nothing, &|_| Ok(true), &steps) else { return };
    for DataError { path, message, .. } in faults {
        let path = path.map_or("/".to_owned(), |path| path_text::print(schema, &path));
        tracing::warn!(
            path,
            reason = message,
            "the configuration is empty, and the YANG modules do not allow that: all changes of \
             running fail until one of them resolves this"
        );
    }
}

/// Returns which models are served, and where their texts are.
///
/// # Errors
/// If a directory does not exist.
pub(in crate::daemon) fn options(
    settings: &Settings,
    datastores: Datastores,
) -> anyhow::Result<CompileOptions> {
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
    let mut dirs = settings.yang_dirs.clone();
    if let Some(missing) = dirs.iter().find(|dir| !dir.is_dir()) {
        anyhow::ensure!(
            !missing.exists(),
            "{} is a file: name the directory with the YANG modules",
            missing.display()
        );
        anyhow::bail!("the directory with YANG modules {} does not exist", missing.display());
    }
    dirs.extend(standard_dir());
    let sources = SOURCES.map(|(name, text)| (name.to_owned(), text.into())).to_vec();
    let mut options =
        CompileOptions { dirs, modules, features, sources, mounts, ..CompileOptions::default() };
    options.secret_paths.extend(settings.secret_paths.iter().cloned());
    options.login_passwords.extend(settings.logins.users.iter().map(|users| users.password_path()));
    options.login_users = settings.logins.users.as_ref().map(serde_json::to_string).transpose()?;
    if let Some(file) = &settings.yang_library {
        let mut listed = read_library(file)?;
        if settings.netconf_server {
            super::server_models::take_out_own(&mut listed);
        }
        add_library(&mut options, listed);
    }
    super::mock_note::apply(&settings.yang_dirs, &mut options)?;
    options.select_modules(&settings.yang_dirs)?;
    options.select_features();
    options.features.retain(|(module, _)| !OWN_MODULES.contains(&&**module));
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
    options.features.extend(own.map(|(module, feature)| (module.to_owned(), feature.to_owned())));
    if settings.http.is_some() {
        super::server_models::add_restconf(&mut options);
    }
    if settings.netconf_server {
        super::server_models::add(&mut options)?;
    }
    Ok(options)
}

/// Adds the modules of another server. The setting `modules` can name another revision of one, or exclude it.
fn add_library(options: &mut CompileOptions, listed: Vec<ListedModule>) {
    for ListedModule { name, revision, is_implemented, features } in listed {
        let is_of_server = SOURCES.iter().any(|it| it.0 == name)
            || OTHER_SERVERS.iter().any(|it| name_matches(it, &name))
            || name == "ietf-restconf-monitoring"
            || push_models::has(&name)
            || is_lacking(&name);
        if is_of_server || is_excluded(&options.modules, &name) {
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
