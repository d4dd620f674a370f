//! The steps of a change of running at the leader, from its preconditions to its proposal.

pub(super) mod background_evaluation;
pub(super) mod evaluation_input;
pub(super) mod idempotency;
pub(super) mod memory_limit;
pub(super) mod missing_validators;
pub(super) mod preconditions;
pub(super) mod transactions;
pub(super) mod validation_results;
pub(super) mod validator_waits;
