//! Converts stored data that were written under other models, before the agent starts.
//!
//! The operator can provide a program that converts the data. If parts still do not fit the models,
//! the node keeps its earlier ones until the operator accepts the loss. Then these parts
//! are saved to a file with their paths, and the rest is served. They
//! are as small as possible. If no valid rest is found, the node serves the initial configuration,
//! or nothing.
//!
//! Before that, all data are saved to `former-REVISION-MODELS.xml`. If the earlier models return
//! and there was no commit in the meantime, the node restores these data. Running must still have
//! the same revision, not only the same content. Otherwise, data could return that were deleted
//! since then.
//!
//! All files are written before anything is proposed, so a crash cannot lose them. The leader
//! proposes its result as the log entry `Schema`, and all members apply it.

mod access_rules;
mod chunks;
mod files;
pub(in crate::daemon) mod prepared;
mod saving;
mod startup;
mod views;

use self::chunks::StoredView;
use self::prepared::{PreparedConversion, StartData, StartOptions};
use super::converter::{ConverterLimits, TooLong, convert};
use super::set_aside::short;
use super::stored_models;
use crate::daemon::configuration::Settings;
use crate::daemon::file_series::{FileSeries, content_of_backup, kept_files};
use crate::daemon::readiness::Supervisor;
use crate::limits::{
    CONVERTED_BYTES_MAX, FITTING_STEPS_MAX, FREE_GROWTH_BYTES, PREVIOUS_FILES_MAX, RESUME_LOG_BYTES,
};
use crate::runtime::memory;
use crate::service::auth::hashing;
use quorate_cluster::agent::member::model_conversion::Conversion;
use quorate_cluster::agent::recovery::log_replay::replay;
use quorate_cluster::limits::LOG_ENTRY_BYTES_MAX;
use quorate_cluster::raft::RecoveredLog;
use quorate_cluster::replication::apply::models::renumbered;
use quorate_cluster::replication::entry::{Body, Entry};
use quorate_cluster::replication::state::State;
use quorate_cluster::schema_mismatch::find_mismatches;
use quorate_cluster::storage::{Disk, read_file};
use quorate_model::base::cluster::models::OnLoss;
use quorate_model::base::ids::{Digest, Lineage, Revision};
use quorate_model::base::memory::growth;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::apply::tree_of;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::footprint::instance_path;
use quorate_model::datastore::running::Running;
use quorate_model::document::{SchemaMismatch, read_fitting, stream_document};
use quorate_model::nacm::configuration::without_rules;
use quorate_model::request::events::subscriptions::owner::OwnerWriter;
use quorate_model::request::passwords::PasswordLeafs;
use quorate_model::yang::error::DataError;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::path_text;
use quorate_model::yang::print::print_all;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Seed, Tree, encode_tree};
use quorate_model::yang::validate::{Removed, ValidPart, valid_part};
use std::io::Write;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

const PREVIOUS_PREFIX: &str = "former-";
const PREVIOUS_FILES: FileSeries = FileSeries { prefix: PREVIOUS_PREFIX, max: PREVIOUS_FILES_MAX };
/// The maximum size of converted data. They must fit into one log entry, together with its comment.
const DATA_BYTES_MAX: usize = if cfg!(test) { 1 << 20 } else { LOG_ENTRY_BYTES_MAX - (64 << 10) };
/// The space that the log needs in addition to the converted data.
const LOG_SPACE_BYTES: u64 = 64 << 10;

/// Everything that is needed to convert the data of this node.
pub(in crate::daemon) struct ModelChange<'a> {
    pub(in crate::daemon) settings: &'a Settings,
    pub(in crate::daemon) disk: &'a Arc<dyn Disk>,
    pub(in crate::daemon) schema: &'a Arc<Schema>,
    pub(in crate::daemon) lineage: Lineage,
}

/// The context of an error after which a single node starts again, with its earlier models.
#[derive(Debug, thiserror::Error)]
#[error("the stored data cannot be converted")]
pub(in crate::daemon) struct KeepsModels;

/// Parts of the configuration do not fit the new models.
#[derive(Debug, thiserror::Error)]
#[error("configuration would be lost")]
pub(in crate::daemon) struct WouldLose;

/// A configuration that is not validated yet, and the parts that could not be parsed.
struct ParsedConfiguration {
    tree: Tree,
    mismatches: Vec<SchemaMismatch>,
}

/// The part of a configuration that fits the models of this node, and the parts that do not.
struct FittedConfiguration {
    tree: Tree,
    mismatches: Vec<SchemaMismatch>,
    /// False if no data are left except `/nacm`. The tree may still contain nodes of the initial
    /// configuration.
    has_data: bool,
}

/// How a configuration was brought into the form for the current models.
enum ConversionMethod {
    /// This file contained the data that the node had under these models.
    Restored(String),
    /// The operator's program converted it.
    Program,
    /// Only the parts that do not fit were removed.
    Fitted,
    /// The same, because the program has failed for this reason.
    ProgramFailed(String),
}

impl std::fmt::Display for ConversionMethod {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Restored(file) => write!(f, "restored the configuration from {file}"),
            Self::Program | Self::Fitted | Self::ProgramFailed(_) => {
                f.write_str("converted the configuration")
            }
        }
    }
}

/// The initial configuration, or an empty tree if there is no valid one.
struct InitialConfiguration {
    is_given: bool,
    tree: Tree,
}

impl ModelChange<'_> {
    /// Converts data that were written under earlier models. Returns the initial configuration as
    /// well. If there are stored data, an error in it does not prevent the start: it may fit only
    /// earlier models.
    ///
    /// # Errors
    /// If the data directory cannot be read or written, or if there are no stored data and the
    /// initial configuration is not valid. After `KeepsModels`, the node must serve its earlier models.
    pub(in crate::daemon) fn prepare(
        &self,
        raft: &RecoveredLog,
        snapshot: State,
        initial: anyhow::Result<Option<Edit>>,
        start_options: StartOptions,
    ) -> anyhow::Result<StartData> {
        let is_unused = initial.is_err() && has_data(raft, &snapshot);
        let earlier = self.state_of_earlier_models(raft, snapshot)?;
        let initial = match initial {
            // The node does not need the initial configuration any more.
            Err(error) if earlier.is_some() || is_unused => {
                tracing::warn!("not using the initial configuration: {error:#}");
                None
            }
            initial => initial?,
        };
        let Some(state) = earlier else {
            return Ok(StartData { conversion: None, initial, cannot_convert: false });
        };

        let can_go_back = start_options.switch.is_some() && state.previous_schema.is_some();
        let start_options =
            StartOptions { switch: start_options.switch.filter(|_| can_go_back), ..start_options };

        // A single node can start again with its earlier models, too.
        let is_attempt = !can_go_back
            && state.previous_schema.is_some()
            && self.settings.converts_at_start
            && start_options.is_alone;
        let refuses_loss = is_attempt || start_options.switch == Some(OnLoss::Refuse);
        let convert = || self.convert(&state, initial.as_ref(), start_options, refuses_loss);

        let may_refuse = can_go_back || is_attempt;
        let converted =
            if may_refuse { memory::with_stored_data_limit(convert) } else { convert() };
        match converted {
            Ok(conversion) => {
                Ok(StartData { conversion: Some(conversion), initial, cannot_convert: false })
            }
            Err(error) if can_go_back => {
                tracing::warn!("this node does not convert its data to the new models: {error:#}");
                Ok(StartData { conversion: None, initial, cannot_convert: true })
            }
            Err(error) if is_attempt => Err(error.context(KeepsModels)),
            Err(error) => Err(error),
        }
    }

    /// Returns whether `prepare` may replay so much of the log that the snapshot would be a further copy
    /// of running. Then the caller should keep no clone of it, and read it again afterwards.
    pub(in crate::daemon) fn needs_memory_of(&self, snapshot: &State, raft: &RecoveredLog) -> bool {
        let logged: usize = raft.entries.iter().map(|entry| entry.data.len()).sum();
        let is_long = u64::try_from(logged).is_ok_and(|bytes| bytes >= RESUME_LOG_BYTES);
        is_long && snapshot.previous_schema.is_some()
    }

    /// Returns the stored state if it contains data that were written under other models. If a full
    /// disk prevented saving the texts of those models, the data have been read with the models of
    /// this node.
    fn state_of_earlier_models(
        &self,
        raft: &RecoveredLog,
        snapshot: State,
    ) -> anyhow::Result<Option<State>> {
        let own = self.schema.schema_id;
        let disk = &**self.disk;
        let models = models_of(&snapshot, raft, own);
        stored_models::forget_others(disk, &models)?;
        if models.iter().all(|schema_id| [own, Digest::default()].contains(schema_id)) {
            return Ok(None);
        }
        let state = match replay(snapshot, &raft.entries, self.schema) {
            Ok(state) => state,
            // The last entries of a member's log may not be committed, so an error in them must not
            // prevent the start.
            Err(error) => {
                tracing::error!(
                    "could not read the stored data to convert them to the new models: {error:#}"
                );
                return Ok(None);
            }
        };
        Ok(Some(state).filter(|state| state.schema_id != own && state.revision != Revision(0)))
    }

    fn convert(
        &self,
        state: &State,
        initial: Option<&Edit>,
        start_options: StartOptions,
        refuses_loss: bool,
    ) -> anyhow::Result<Conversion> {
        anyhow::ensure!(
            start_options.switch.is_none() || start_options.has_own_models,
            "it has other ones in its files"
        );

        let mut prepared = self.prepared(state, initial, start_options.prepared)?;
        anyhow::ensure!(!refuses_loss || prepared.loss().is_none(), WouldLose);

        if start_options.switch.is_some() {
            prepared.set_unsaved_aside(state, &state.shared_models(self.schema));
        } else {
            prepared.check_memory(state)?;
        }

        let of = state.running.digest(state.models(self.schema));
        let PreparedConversion { converted: Some(converted), started, .. } = prepared else {
            tracing::info!("the models have changed, the stored configuration fits them");
            return Ok(Conversion { source_digest: of, data: None });
        };
        let comment = self.save(started.as_ref().unwrap_or(state), &converted)?;
        if started.is_some() {
            self.save_startup(state, &converted.running)?;
        }
        Ok(Conversion { source_digest: of, data: Some((converted.running, comment)) })
    }

    /// Returns whether the data fit the models without any change.
    fn fits(&self, from: &Schema, tree: &Tree) -> bool {
        !self.loses_denial(from, tree)
            && growth::take(tree.bytes_not_shared_with(&Tree::default(), usize::MAX)).is_ok()
            && renumbered(tree, from, self.schema).is_ok_and(|tree| {
                find_mismatches(self.schema, &tree).is_empty()
                    && !PasswordLeafs::new(self.schema).are_in(tree.root.as_ref())
            })
    }

    /// Returns the first line of a file with earlier data. It names the revision that replaced them.
    fn first_line(&self, revision: Revision, digest: Digest) -> String {
        let lineage = self.lineage.0;
        format!("<!-- replaced by revision {revision} of {lineage:032x}, digest {digest} -->")
    }

    /// Returns the data that this node had when it last used these models, if the data to convert
    /// are still those that replaced them. In that case, their file begins with `first_line`.
    fn earlier_data(&self, first_line: &str) -> anyhow::Result<Option<(String, Vec<u8>)>> {
        let suffix = format!("-{}.xml", short(self.schema.schema_id));
        let mut files = kept_files(&**self.disk, PREVIOUS_PREFIX)?;
        files.retain(|file| file.ends_with(&suffix));
        for file in files.iter().rev() {
            let length = usize::try_from(self.disk.size(file)?)?;
            growth::take(2 * length)?;
            match read_file(&**self.disk, file, length) {
                Ok(text) => {
                    if let Some(content) = content_of_backup(&text, first_line) {
                        return Ok(Some((file.clone(), content.to_vec())));
                    }
                }
                // It may be a backup that is not needed.
                Err(error) => tracing::error!(file, %error, "could not read this backup"),
            }
        }
        if let Some(file) = files.last() {
            tracing::warn!(
                file,
                "not restoring the backup of configuration data for these YANG modules: the file \
                 is damaged, or the configuration has been changed since then"
            );
        }
        Ok(None)
    }

    /// Returns the configuration to serve. `earlier` is the file with the data that this node had under
    /// these models, if they can be restored.
    fn converted(
        &self,
        earlier: Option<(String, Vec<u8>)>,
        stored: StoredView<'_>,
        initial: &InitialConfiguration,
    ) -> (FittedConfiguration, ConversionMethod) {
        if let Some((file, text)) = earlier {
            match self.read(text, initial) {
                Ok(fitted) => return (fitted, ConversionMethod::Restored(file)),
                Err(reason) => tracing::error!(file, reason, "could not restore this backup"),
            }
        }
        match self.run_converter(stored, initial) {
            Some(Ok(fitted)) => (fitted, ConversionMethod::Program),
            Some(Err(reason)) => {
                (self.read_or_replace(stored, initial), ConversionMethod::ProgramFailed(reason))
            }
            None => (self.read_or_replace(stored, initial), ConversionMethod::Fitted),
        }
    }

    /// Lets the operator's program convert the stored configuration. Returns `None` if there is no
    /// such program, and the reason if its result cannot be used.
    fn run_converter(
        &self,
        stored: StoredView<'_>,
        initial: &InitialConfiguration,
    ) -> Option<Result<FittedConfiguration, String>> {
        let program = self.settings.data_converter.as_ref()?;
        let time = Duration::from_secs(self.settings.data_converter_timeout_s);
        let (schema, tree) = (Arc::clone(stored.schema), stored.tree.clone());
        let input = move |out: &mut dyn Write| stream_document(&schema, &tree, out);

        growth::take(0).ok()?;
        memory::trim();
        let bounds = ConverterLimits {
            time,
            bytes: CONVERTED_BYTES_MAX.min(memory::free_bytes().max(FREE_GROWTH_BYTES)),
        };
        Supervisor::from_environment().starts_later(time);
        let converted = convert(Command::new(program), input, bounds);
        if bounds.bytes < CONVERTED_BYTES_MAX
            && converted.as_ref().is_err_and(|it| it.is::<TooLong>())
        {
            // The cause is a lack of memory, so the whole conversion is refused.
            growth::take(usize::MAX).ok()?;
        }

        let had_data = !without_rules(stored.schema, stored.tree).root.is_empty();
        let fitted = converted.map_err(|error| format!("{error:#}")).and_then(|text| {
            match self.read(text, initial) {
                Ok(fitted) if had_data && !fitted.has_data => {
                    Err("its output contains no data".to_owned())
                }
                read => read.map_err(|reason| format!("cannot use its output: {reason}")),
            }
        });
        growth::take(0).ok()?;
        Some(fitted.inspect_err(|error| {
            let program = program.display();
            tracing::error!(
                "the data converter {program} failed, using the data without conversion: \
                     {error}"
            );
        }))
    }

    /// Returns the initial configuration if it is valid. It is served as a whole or not at all, but its
    /// access rules never replace the stored ones.
    fn valid_initial(&self, initial: Option<&Edit>, before: &Tree) -> InitialConfiguration {
        let nothing = Tree::empty(before.seed);
        let tree = initial.and_then(|edit| tree_of(self.schema, before.seed, edit).ok());
        let fitted = tree.and_then(|tree| self.fit(tree, &nothing).ok());
        let valid = fitted.filter(|fitted| fitted.mismatches.is_empty());
        InitialConfiguration {
            is_given: valid.is_some(),
            tree: valid.map_or(nothing, |fitted| without_rules(self.schema, &fitted.tree)),
        }
    }

    /// Reads a configuration, and returns the part of it that can be served.
    ///
    /// # Errors
    /// Returns the reason why no part of it can be served, without any value. Without an initial configuration, an
    /// empty one is served then.
    fn read(
        &self,
        text: Vec<u8>,
        initial: &InitialConfiguration,
    ) -> Result<FittedConfiguration, String> {
        self.usable_part(self.parse(text, initial.tree.seed)?, initial)
    }

    fn parse(&self, text: Vec<u8>, seed: Seed) -> Result<ParsedConfiguration, String> {
        let (mut edit, mismatches) =
            read_fitting(&text, self.schema).map_err(|error| error.to_string())?;
        drop(text);

        let count = PasswordLeafs::new(self.schema).hash_stored(&mut edit, &hashing::new_hash_text);
        if count > 0 {
            tracing::warn!(
                count,
                "could not hash stored passwords: they are keys, empty or too long"
            );
        }
        let tree = tree_of(self.schema, seed, &edit).map_err(|error| error.without_values())?;
        Ok(ParsedConfiguration { tree, mismatches })
    }

    fn usable_part(
        &self,
        parsed: ParsedConfiguration,
        initial: &InitialConfiguration,
    ) -> Result<FittedConfiguration, String> {
        let ParsedConfiguration { tree, mut mismatches } = parsed;
        let mut fitted = self.fit(tree, &initial.tree)?;
        mismatches.append(&mut fitted.mismatches);
        if let Some(owners) = OwnerWriter::from_schema(self.schema) {
            let lost = Vec::from_iter(mismatches.iter().map(|mismatch| &*mismatch.path));
            owners.disown_damaged(&mut fitted.tree, &lost);
        }

        match mismatches.first() {
            Some(SchemaMismatch { path, logged_reason, .. })
                if !fitted.has_data && initial.is_given =>
            {
                Err(format!("no part of it fits the YANG modules. {path}: {logged_reason}"))
            }
            _ => Ok(FittedConfiguration { mismatches, ..fitted }),
        }
    }

    /// Reads the stored data, or returns the initial configuration if no part can be served.
    fn read_or_replace(
        &self,
        stored: StoredView<'_>,
        initial: &InitialConfiguration,
    ) -> FittedConfiguration {
        let read = self.parse_stored(stored).and_then(|parsed| self.usable_part(parsed, initial));
        read.unwrap_or_else(|reason| {
            let Ok(text) = stored.text() else {
                // Memory is short, so the caller discards this result.
                return FittedConfiguration {
                    tree: initial.tree.clone(),
                    mismatches: Vec::new(),
                    has_data: false,
                };
            };

            if initial.is_given {
                tracing::error!(
                    reason,
                    "could not use the stored configuration, serving the initial configuration"
                );
            } else {
                tracing::error!(
                    reason,
                    "could not use the stored configuration, and there is no valid initial \
                     configuration: running is empty"
                );
            }
            let (path, namespace) = ("/".to_owned(), "".into());
            let xml = String::from_utf8_lossy(&text).into_owned();
            let (logged_reason, reason) = (reason.as_str().into(), reason.into());
            let mismatches = vec![SchemaMismatch {
                path,
                reason,
                logged_reason,
                namespace,
                prefixes: Vec::new(),
                xml,
            }];
            FittedConfiguration { tree: initial.tree.clone(), mismatches, has_data: false }
        })
    }

    /// Returns the number of bytes that the configuration needs in the log.
    fn encoded_bytes(&self, tree: &Tree) -> usize {
        let mut bytes: usize = 0;
        let mut count = |chunk: &[u8]| bytes = bytes.saturating_add(chunk.len());
        encode_tree(tree, &**self.schema, &mut count);
        bytes
    }

    /// Splits a configuration into the valid part and the parts that do not fit. If the models
    /// require a node in every configuration and `initial` does not have it either, the valid part
    /// lacks that node.
    fn fit(&self, all: Tree, initial: &Tree) -> Result<FittedConfiguration, String> {
        // This never runs on the thread of the agent, so it may take long.
        let steps = Steps::only(FITTING_STEPS_MAX);
        let ValidPart { tree, removed, missing: lacking } =
            valid_part(self.schema, &all, initial, &steps)?;
        let bytes = self.encoded_bytes(&tree);
        if bytes > DATA_BYTES_MAX {
            return Err(format!(
                "the configuration has {bytes} bytes, but the limit for a conversion is \
                 {DATA_BYTES_MAX}"
            ));
        }
        let mismatch = |path: Option<&InstancePath>, error: &DataError, xml| {
            // A top-level element declares its namespace itself.
            let steps = path.map_or(&[][..], |path| &path.0);
            let nested = steps.get(1..).and_then(<[_]>::last);
            let namespace =
                nested.map(|step| self.schema.module_of(step.node).namespace.to_string());
            SchemaMismatch {
                path: path.map_or("/".to_owned(), |path| path_text::print(self.schema, path)),
                reason: error.message.as_str().into(),
                logged_reason: error.without_values().into(),
                namespace: namespace.unwrap_or_default().into(),
                prefixes: Vec::new(),
                xml,
            }
        };
        let removed = removed.into_iter().map(|Removed { path, reason, part }| {
            let path = instance_path(self.schema, &path, &[&all, initial]);
            let xml = print_all(self.schema, &part);
            mismatch(Some(&path), &reason, String::from_utf8_lossy(&xml).into_owned())
        });
        let lacking =
            lacking.into_iter().map(|error| mismatch(error.path.as_ref(), &error, String::new()));
        // The required nodes of the initial configuration are in the tree in any case.
        let (nothing, steps) = (Tree::empty(initial.seed), Steps::only(FITTING_STEPS_MAX));
        let required = valid_part(self.schema, &nothing, initial, &steps);
        let has_data =
            !required.is_ok_and(|required| required.tree == without_rules(self.schema, &tree));
        Ok(FittedConfiguration { tree, mismatches: removed.chain(lacking).collect(), has_data })
    }
}

/// Returns about how much further memory a switch of this state takes.
pub(in crate::daemon) fn switch_bytes(
    settings: &Settings,
    state: &State,
    from: &Arc<Schema>,
) -> u64 {
    let tree = &state.running.shared;
    let text_bytes = match settings.data_converter {
        Some(_) => files::length_of(&|out| stream_document(from, tree, out)),
        None => 0,
    };

    // Data that do not fit unchanged are also in the log entry.
    let bytes = state.renumbering_bytes() + state.measure_memory() + 2 * text_bytes;
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

/// Returns the data to convert, and their revision. A pending confirmed commit is rolled back unless it
/// is confirmed, so its base is converted.
fn data_to_convert(state: &State) -> (&Running, Revision) {
    match &state.confirmed {
        Some(pending) => (&pending.base, pending.base_revision),
        None => (&state.running, state.revision),
    }
}

/// Returns whether the directory contains a configuration.
pub(in crate::daemon) fn has_data(raft: &RecoveredLog, snapshot: &State) -> bool {
    let is_decision =
        |data: &[u8]| matches!(Entry::decode(data), Ok(Entry { body: Body::Decision(_), .. }));
    snapshot.revision != Revision(0) || raft.entries.iter().any(|entry| is_decision(&entry.data))
}

/// Returns the models that are needed to read the data in the directory.
fn models_of(snapshot: &State, raft: &RecoveredLog, own: Digest) -> Vec<Digest> {
    let in_log = raft.entries.iter().filter_map(|entry| {
        let Body::Schema { schema_id, .. } = Entry::decode_shared(&entry.data).ok()?.body else {
            return None;
        };
        Some(schema_id)
    });
    in_log.chain([own, snapshot.schema_id]).collect()
}

#[cfg(test)]
mod tests;
