//! Limits on which the result of `apply` depends. All members must have the same values, so a change
//! of a value needs a new feature level (`cluster/level.rs`).

use crate::limits::LOW_LIMITS;
use quorate_model::base::cluster::web_logins::SignOutLimits;

/// Commits in the history.
pub(crate) const HISTORY_MAX: usize = 1000;
/// At a takeover, the revision rises by a random multiple of this number, up to its square.
pub const REVISION_JUMP: u64 = 1_000_000;
/// Seconds for which the cluster remembers the idempotency keys of changes
/// (`transaction-id`).
pub(crate) const KEYS_KEPT_S: u64 = 600;
/// Additional seconds for which keys are kept, because clocks differ.
pub(crate) const KEYS_SPARE_S: u64 = 30;
/// Bytes of memory for these keys. Beyond this, the oldest keys are forgotten. In a snapshot, the
/// keys need less than half of this size. The limit is low in tests, so that they can reach it.
pub(crate) const KEYS_BYTES_MAX: usize = if LOW_LIMITS { 32 } else { 16_384 } * KEY_BYTES;
/// The maximum memory for one key in bytes, in the index by key and in the list by age. The
/// highest measured value is 88, while keys were added and removed.
pub(crate) const KEY_BYTES: usize = 96;
/// Seconds for which the other survivors can follow the one that has taken over.
pub(crate) const FOLLOWER_TOKEN_S: u64 = 86_400;
/// Unused join tokens. Beyond this, the oldest one is deleted.
pub(crate) const TOKENS_MAX: usize = 64;
/// Removed voters that the voting site remembers as vacancies.
pub(crate) const VACANCIES_MAX: usize = 16;
/// Sessions that are known as editors of a candidate. The earliest ones stay.
pub(crate) const EDITORS_MAX: usize = 64;
/// Sign-outs of the web page that are known one by one. Older ones end all logins that began before them.
pub const SIGN_OUTS: SignOutLimits = SignOutLimits { users_max: 1024, per_user_max: 32 };
/// Users whose last `end-logins` is known.
pub(crate) const LOGIN_EPOCHS_MAX: usize = 1024;
/// Hours for which it is known at least. No login of the web page lasts longer.
pub(crate) const LOGIN_EPOCH_KEPT_H: u64 = 12;
/// NETCONF session-ids in one block. Each boot of a member gets one block at a time.
pub(crate) const SESSION_ID_BLOCK: u32 = 1 << 10;
/// Bytes of changes between the revisions of running that are kept. The limit is low in tests, so
/// that they can reach it.
pub const KEPT_BYTES_MAX: u64 = if LOW_LIMITS { 512 << 10 } else { 64 << 20 };
/// Reserved session-ids of each member, for sessions that are opened before the log has assigned a
/// block to its boot.
pub(crate) const EARLY_SESSION_IDS: u32 = 1 << 12;
/// Ranges of such reserved session-ids. There are more ranges than members, so that no two members
/// share one.
pub(crate) const EARLY_SESSION_MEMBERS: u32 = 1 << 10;
/// Bytes of a change above which a return to the previous revision shares its tree.
pub(crate) const LONG_UNDO_BYTES: usize = if LOW_LIMITS { 256 } else { 1 << 20 };
