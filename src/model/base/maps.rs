//! Decodes persistent maps.

use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;

/// Decodes a map. The decoder of `imbl` would first allocate memory for any length that the input claims.
pub fn decode_map<'de, D, K, V>(deserializer: D) -> Result<imbl::OrdMap<K, V>, D::Error>
where
    D: Deserializer<'de>,
    K: Deserialize<'de> + Ord + Clone,
    V: Deserialize<'de> + Clone,
{
    Ok(BTreeMap::<K, V>::deserialize(deserializer)?.into_iter().collect())
}
