//! Stores compiled models and their inputs, so that a later start need not compile them.

pub mod compiled_file;
pub(super) mod input_log;
pub(super) mod model_texts;
pub(super) mod texts_json;
