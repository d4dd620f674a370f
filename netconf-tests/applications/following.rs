//! Applications that follow the configuration.
