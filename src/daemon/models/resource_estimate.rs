//! Estimates the memory and the disk space that a change of models needs, for the messages to an operator.

use super::previous::CompilationCost;
use crate::daemon::configuration::Settings;
use crate::daemon::migration::stored_models;
use crate::limits::{
    COMPILATION_BYTES_OF_NODE, COMPILATION_BYTES_OF_PROCESS, COMPILATION_BYTES_OF_TEXT_BYTE,
    MEMORY_AFTER_MODELS,
};
use crate::runtime::memory;
use crate::runtime::memory::allocator;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::validate::rules::ValidationRules;
use std::fmt;

/// A child process has run out of memory. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InsufficientMemory {
    #[error(
        "there is too little memory to compile the YANG modules: that takes more than the {limit_mib} MiB \
         that this process may have. The data are untouched. Raise the limit, or compile them \
         elsewhere with `quorate models compile`"
    )]
    ForFiles { limit_mib: u64 },
    #[error(
        "there is too little memory to compile the YANG modules of the stored data: that needs about \
         {needed_mib} MiB. The data are untouched, so the previous firmware can start. Raise the limit, \
         or build this firmware with `quorate models compile --previous`"
    )]
    ForStoredData { needed_mib: u64 },
}

/// The memory and the disk space for a start with new models, up to the end of the switch.
pub(crate) struct UpdateEstimate {
    memory_mib: u64,
    /// The memory of the start that compiles the previous models, unless a file has them.
    compilation_mib: Option<u64>,
    disk_mib: usize,
}

/// The measurements of `quorate run --check`.
pub(in crate::daemon) struct UpdateMeasurements {
    /// The size of the process with only the models in its files.
    pub(in crate::daemon) own_size: u64,
    /// The length of their compiled form, if the agent must save it.
    pub(in crate::daemon) cache_bytes: usize,
    pub(in crate::daemon) compilation: CompilationCost,
    pub(in crate::daemon) running_bytes: usize,
}

impl UpdateEstimate {
    /// Computes it in a process that has both sets of models, and no data any more.
    pub(in crate::daemon) fn new(
        settings: &Settings,
        own: &Schema,
        measurements: UpdateMeasurements,
    ) -> Self {
        let UpdateMeasurements { own_size, cache_bytes, compilation, running_bytes } = measurements;

        // Running, its new form, the log entry, and the text for a converter.
        let copies = if settings.data_converter.is_some() { 6 } else { 3 };
        let further = stored_models::saving_bytes(own).max(copies * running_bytes);
        let further = u64::try_from(further).unwrap_or(u64::MAX);

        // An agent has this analysis for the models that it serves.
        for earlier in own.earlier_models() {
            ValidationRules::for_schema(&earlier);
        }
        allocator::release_unused();
        let memory_mib = memory::mib_to_hold(memory::size() + MEMORY_AFTER_MODELS + further);
        let compilation_mib = memory::mib_to_hold(own_size + compilation.memory_bytes);

        let has_texts = settings.data_dir.join(stored_models::file_of(own.schema_id)).exists();
        let text_bytes = if has_texts { 0 } else { own.texts_checksum().length };
        // The data go into a backup, the log and a snapshot.
        let disk_bytes = text_bytes + cache_bytes + compilation.file_bytes + 3 * running_bytes;

        Self {
            memory_mib,
            compilation_mib: (compilation.file_bytes > 0)
                .then_some(compilation_mib.max(memory_mib)),
            disk_mib: disk_bytes.div_ceil(1 << 20),
        }
    }
}

impl fmt::Display for UpdateEstimate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { memory_mib, compilation_mib, disk_mib } = self;
        write!(
            f,
            "The switch to these models needs about {memory_mib} MiB of memory, and {disk_mib} MiB \
             more in the data directory."
        )?;

        let Some(mib) = compilation_mib else { return Ok(()) };
        write!(
            f,
            "\nThe first start compiles the previous models, and needs about {mib} MiB. \
             `quorate models compile --previous` avoids that."
        )
    }
}

impl InsufficientMemory {
    pub(in crate::daemon) fn for_files() -> Self {
        Self::ForFiles { limit_mib: memory::hard_limit() >> 20 }
    }

    /// Returns the error for a compilation of about so many bytes in a child process.
    pub(in crate::daemon) fn for_stored_data(bytes: u64) -> Self {
        // The estimate is too low if it would have fitted.
        let bytes = (memory::size() + bytes).max(memory::hard_limit());
        Self::ForStoredData { needed_mib: memory::mib_to_hold(bytes) }
    }
}

/// Returns about how much memory it takes to compile texts of this length that are similar to those of `own`.
pub(in crate::daemon) fn compilation_bytes(own: &Schema, text_bytes: usize) -> u64 {
    let wide = |number: usize| u64::try_from(number).unwrap_or(u64::MAX);
    let text_bytes = wide(text_bytes);
    let nodes = wide(own.nodes.len()) * text_bytes / wide(own.texts_checksum().length).max(1);

    COMPILATION_BYTES_OF_PROCESS
        + COMPILATION_BYTES_OF_TEXT_BYTE * text_bytes
        + COMPILATION_BYTES_OF_NODE * nodes
}
