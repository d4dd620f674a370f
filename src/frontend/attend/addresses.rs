//! Finds the virtual addresses for a `quorate attend` that has only an interface.

use crate::limits::VIP_MESSAGE_BYTES_MAX;
use crate::runtime::clock;
use crate::runtime::files::plain_files::PlainFiles;
use crate::runtime::tasks::spawn_blocking;
use crate::service::SessionService;
use quorate_cluster::agent::setting_names::TAKEN_ADDRESSES;
use quorate_model::state::view::member_info::MemberInfo;
use std::path::PathBuf;

/// It has the id of the cluster and `MemberInfo::taken_addresses`, because the member that was given
/// the addresses may be gone at the next start.
const FILE: &str = "virtual-addresses";

/// The addresses that this member has taken from its cluster.
pub(super) struct TakenAddresses {
    data_dir: PathBuf,
    content: String,
    is_reported: bool,
}

impl TakenAddresses {
    /// Reads the file. This blocks.
    pub(super) fn read(data_dir: PathBuf) -> Self {
        let bytes_max = usize::try_from(VIP_MESSAGE_BYTES_MAX).unwrap_or_default();
        let bytes = PlainFiles(data_dir.clone()).read(FILE, bytes_max).unwrap_or_default();
        Self { data_dir, is_reported: false, content: String::from_utf8(bytes).unwrap_or_default() }
    }

    /// Returns the addresses to hold, and tells the other members about them.
    pub(super) async fn update(&mut self, sessions: &SessionService) -> Option<String> {
        let cluster = sessions.cluster();
        let connected = cluster.members.iter().filter(|member| member.connected);
        let members = Vec::from_iter(connected.filter_map(|member| member.info.as_ref()));
        let prefix = format!("{:032x} ", cluster.cluster_id);
        let own = self.content.strip_prefix(&prefix);

        let left = || Some((0, cluster.left_addresses.as_deref()?));
        let (number, addresses) = newest(own, &members, clock::wall().0).or_else(left)?;
        let taken = format!("{number} {addresses}");
        let addresses = addresses.to_owned();
        if own != Some(&taken) {
            self.content = prefix + &taken;
            self.is_reported = false;
            self.save();
        }
        if !std::mem::replace(&mut self.is_reported, true) {
            sessions.share_with_members(TAKEN_ADDRESSES, taken).await;
        }
        Some(addresses)
    }

    /// A slow disk must not delay a permit, so nobody waits for this.
    fn save(&self) {
        let files = PlainFiles(self.data_dir.clone());
        let content = self.content.clone();
        drop(spawn_blocking(move || {
            let names = [FILE, &format!("{FILE}.tmp")];
            if let Err(error) = files.replace(names, |out| out.write_all(content.as_bytes())) {
                tracing::warn!(%error, "could not save the virtual addresses for the next start");
            }
        }));
    }
}

/// Returns the addresses that a member was given, or else those that were taken last, with their number.
fn newest<'a>(
    own: Option<&'a str>,
    members: &[&'a MemberInfo],
    now_ms: u64,
) -> Option<(u64, &'a str)> {
    let all = members.iter().filter_map(|info| info.taken_addresses.as_deref()).chain(own);
    let numbered = all.filter_map(|text| text.split_once(' '));
    let taken =
        numbered.filter_map(|(number, list)| Some((number.parse::<u64>().ok()?, list))).max();

    let given = members.iter().find_map(|info| info.given_addresses.as_deref());
    let of_earlier_version =
        || members.iter().find_map(|info| Some((0, info.addresses.as_deref()?)));
    match given {
        Some(given) if taken.is_none_or(|(_, list)| list != given) => {
            Some((taken.map_or(0, |(number, _)| number.saturating_add(1)).max(now_ms), given))
        }
        _ => taken.or_else(of_earlier_version),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_has_missed_a_change_follows_those_that_have_not() {
        let giver = MemberInfo { given_addresses: Some("new".to_owned()), ..MemberInfo::default() };
        let taker = |text: &str| MemberInfo {
            taken_addresses: Some(text.to_owned()),
            ..MemberInfo::default()
        };

        assert_eq!(newest(Some("9 old"), &[&giver], 1), Some((10, "new")));
        assert_eq!(newest(Some("9 old"), &[&taker("10 new")], 1), Some((10, "new")));
        assert_eq!(newest(Some("10 new"), &[&taker("9 old"), &giver], 50), Some((10, "new")));
    }
}
