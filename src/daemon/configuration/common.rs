//! The settings that all members of a cluster should have in common.

use super::{CommonSettings, Settings, fingerprint};
use quorate_cluster::agent::setting_names::{
    DATASTORES, NO_ALARM_PREFIX, encode_member_info, no_alarm_name,
};
use quorate_model::state::view::member_info::MemberInfo;
use std::collections::BTreeSet;
use std::net::SocketAddr;

impl Settings {
    /// Returns what this member tells the others about its settings.
    pub(crate) fn common(&self) -> CommonSettings {
        let mut all = self.compared.clone();

        // These also depend on flags, or on other settings.
        let minority_reads = format!("{:?}", self.cluster.minority_reads).to_lowercase();
        all.insert(no_alarm_name("ssh.listen"), ports(&self.ssh.listen));
        for (name, table) in [("tls.listen", &self.tls), ("http.listen", &self.http)] {
            all.insert(
                no_alarm_name(name),
                ports(table.as_ref().map_or(&[], |table| &table.listen)),
            );
        }
        all.insert(no_alarm_name("cluster.minority-reads"), minority_reads);

        // No failover leads a client to a witness.
        all.retain(|name, _| self.cluster.leads || !name.starts_with(NO_ALARM_PREFIX));

        let info = MemberInfo {
            site: self.cluster.site.clone(),
            password_leaf: self.logins.users.as_ref().map(|users| users.password_path()),
            ..MemberInfo::default()
        };
        all.extend(encode_member_info(info));
        all.extend(self.compared_by_all_versions());
        all
    }

    /// A witness never calls home.
    fn compared_by_all_versions(&self) -> CommonSettings {
        let call_home = self.cluster.leads.then(|| {
            (
                "call-home",
                format!("{:?}", Vec::from_iter(self.call_home.iter().chain(&self.tls_call_home))),
            )
        });
        let seeds = self.cluster.seeds.as_ref().map(|it| ("seeds", format!("{:?}", it.addresses)));
        let secret = self.cluster.seeds.as_ref().and_then(|it| it.secret().ok());
        // The alarm shows the value, so it must be too short to confirm a guess.
        let secret = secret
            .map(|it| ("secret-file", format!("checksum {:.4}", fingerprint(&it.0.0).to_string())));
        let password = self.logins.users.as_ref().map(|users| users.password_path());
        let paths = BTreeSet::from_iter(self.secret_paths.iter().chain(&password));
        let paths = Some(("secret-paths", format!("{:?}", Vec::from_iter(paths))));
        let datastores = Some((DATASTORES, self.datastores.to_string()));
        let pair = Some(("pair", self.cluster.is_pair().to_string()));
        let all = [datastores, call_home, seeds, secret, paths, pair];
        all.into_iter().flatten().map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

/// Members on loopback share a machine, so their ports have to differ.
fn ports(addresses: &[SocketAddr]) -> String {
    let port = |address: &SocketAddr| {
        if address.ip().is_loopback() {
            "loopback".to_owned()
        } else {
            format!("port {}", address.port())
        }
    };
    let ports = Vec::from_iter(BTreeSet::from_iter(addresses.iter().map(port)));
    if ports.is_empty() { "off".to_owned() } else { ports.join(" and ") }
}
