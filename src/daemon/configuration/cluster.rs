//! Combines the flags and the table `[cluster]` into the settings of a member.

use super::{ClusterSettings, Join, LocalData, Overrides, file, seeds};
use crate::service::MinorityReads;
use quorate_cluster::limits::{READ_WAIT_MS, SESSION_LEASE_S};
use quorate_model::base::limits::ROUND_TRIP_MS;
use quorate_model::state::read::Consistency;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// The default port for connections between members. It is not registered with IANA.
const DEFAULT_PEER_PORT: u16 = 8830;

impl ClusterSettings {
    pub(super) fn merge(flags: &Overrides, file: file::ClusterTable) -> Result<Self, String> {
        let local_data =
            if flags.discard_local_data { LocalData::Discard } else { LocalData::Keep };
        let join = flags.join.as_ref().map(|member| Join {
            member: member.to_string(),
            token: flags.token,
            local_data,
        });
        if join.is_none() && (flags.token.is_some() || flags.discard_local_data) {
            return Err("--token and --discard-local-data need --join".to_owned());
        }
        let seeds = seeds::SeedSettings::merge(flags, &file)?;
        let is_pair = seeds.as_ref().is_some_and(|seeds| seeds.is_pair);
        // A card that waits for its partner is the only place where clients can still read.
        let minority_reads = if is_pair { MinorityReads::Allow } else { MinorityReads::Deny };
        let text = |value: &dyn std::fmt::Display| value.to_string();
        let node_name = flags.node_name.as_ref().or(file.node_name.as_ref());
        let listen = flags.peer.as_ref().or(file.listen.as_ref());
        let advertise = flags.advertise.as_ref().or(file.advertise.as_ref());
        Ok(Self {
            host_name: None,
            site: file.site.as_ref().map(|site| text(site)),
            node_name: node_name.map(|name| text(name)),
            listen: listen.map(|listen| listen.address).or_else(|| seeds.as_ref()?.listen()),
            listen_with_zone_name: listen.and_then(|listen| listen.with_zone_name.clone()),
            seeds,
            advertise: advertise.map(|address| text(address)),
            contacts: file.contacts.iter().map(|address| text(address)).collect(),
            leads: file.leads.unwrap_or(true),
            preference: file.leader_preference.unwrap_or(0),
            is_attended: is_pair || file.attended.unwrap_or(false),
            reads: file.reads.unwrap_or(Consistency::Leased),
            minority_reads: file.minority_reads.unwrap_or(minority_reads),
            doubts_stored_users: is_pair && file.minority_reads != Some(MinorityReads::Allow),
            read_wait_ms: file.read_wait_ms.map_or(READ_WAIT_MS, |ms| ms.get()),
            round_trip_ms: file.round_trip_ms.map_or(ROUND_TRIP_MS, |ms| ms.get()),
            session_lease_s: file.session_lease_s.map_or(SESSION_LEASE_S, |s| s.get()),
            join,
        })
    }

    /// Returns the address where this node listens for other members, or will listen when it is a
    /// member.
    pub(crate) fn listen_or_default(&self) -> SocketAddr {
        let any = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), DEFAULT_PEER_PORT);
        self.listen.unwrap_or(any)
    }

    /// Returns whether this node is a card of a pair.
    pub(crate) fn is_pair(&self) -> bool {
        self.seeds.as_ref().is_some_and(|seeds| seeds.is_pair)
    }

    /// Returns the name of this node.
    pub(crate) fn name_or_default(&self) -> String {
        self.node_name.clone().unwrap_or_else(|| self.host())
    }

    pub(super) fn host(&self) -> String {
        self.host_name.clone().unwrap_or_else(crate::runtime::host::name)
    }

    /// Returns the `host:port` where other members reach this node. `listen` is the address where
    /// it listens.
    pub(crate) fn advertise_or_default(&self, listen: SocketAddr) -> String {
        match &self.advertise {
            Some(address) => address.clone(),
            None if listen.ip().is_unspecified() => {
                format!("{}:{}", self.host(), listen.port())
            }
            None => self.listen_with_zone_name.clone().unwrap_or_else(|| listen.to_string()),
        }
    }
}
