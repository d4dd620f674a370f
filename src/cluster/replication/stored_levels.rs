//! The feature levels that occur only in stored data. Their entries and snapshots must always give
//! the state that they gave when they were written.

use crate::level::FeatureLevel;

/// From this level on, the state contains the users who hold locks and a confirmed commit, and the
/// history names a member that has left by itself.
pub(super) const HOLDERS: FeatureLevel = FeatureLevel(6);
/// From this level on, the configuration contains `/nacm`.
pub(super) const ACCESS_RULES: FeatureLevel = FeatureLevel(8);
/// From this level on, parts of the configuration can be node-local.
pub(super) const LOCAL_DATA: FeatureLevel = FeatureLevel(10);
/// From this level on, members have roles, and the cluster can be read-only.
pub(super) const ROLES: FeatureLevel = FeatureLevel(11);
/// From this level on, a token can admit a learner.
pub(super) const SEEDS: FeatureLevel = FeatureLevel(14);
/// From this level on, the state has host keys and a candidate.
pub(super) const ONE_DEVICE: FeatureLevel = FeatureLevel(15);
/// From this level on, the state has partial locks and transaction ids.
pub(super) const PARTIAL_LOCKS: FeatureLevel = FeatureLevel(16);
/// From this level on, the state has the key for cookies, and the logins that have signed out.
pub(super) const WEB_LOGINS: FeatureLevel = FeatureLevel(18);
/// From this level on, the state has the site of a flip, and the candidate follows a rollback.
pub(super) const CONVERGENCE: FeatureLevel = FeatureLevel(20);
