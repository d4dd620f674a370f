//! Determines at startup which member this node is: the one that its data directory belongs to, the
//! founder of a new cluster of one, or a new member of a cluster that it joins.

use super::empty_slot::InitCommand;
use super::joined_members;
use super::replay::last_state;
use super::seeds::SeedOutcome;
use super::start::FOUNDER;
use crate::app_host::delivery::applications_file::{Replacement, record_replacement};
use crate::daemon::configuration::{Join, LocalData, Settings};
use crate::daemon::readiness::Supervisor;
use crate::daemon::recovery::discarded::export;
use crate::daemon::recovery::{next_start, rejoin};
use crate::limits::{FOLLOW_WAIT_S, JOIN_TIMEOUT_S};
use crate::peer::join::{JoinSettings, Joined, join};
use crate::peer::security::authority::{Credentials, MemberName, fingerprint};
use crate::peer::{read_credentials, write_credentials};
use crate::runtime::{clock, random};
use anyhow::Context;
use quorate_cluster::agent::effects::{MemberList, NextStart, Rejoin};
use quorate_cluster::replication::state::State;
use quorate_cluster::storage::{
    Disk, DiskError, IdentityError, LogOptions, MemberIdentity, Reserve, erase, read_file, recover,
    replace_file,
};
use quorate_model::base::advice::LISTEN_LINE;
use quorate_model::base::cluster::join_token::JoinToken;
use quorate_model::base::ids::{Boot, ClusterId, Digest, Lineage, Revision};
use quorate_model::document::write_document;
use quorate_model::yang::schema::Schema;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Runtime;

/// File with the digest of the token that this member joined with. With it, a restart with the same
/// arguments is not taken for a request to join again.
const JOINED_WITH: &str = "joined-with";
/// The maximum time to wait for the member that is asked to admit this node. When a quarantined
/// node joins again, the limit is for all members together.
const JOIN_TIMEOUT: Duration = Duration::from_secs(JOIN_TIMEOUT_S);

/// The time between two attempts to join a member that takes over.
const FOLLOW_PAUSE: Duration = Duration::from_millis(200);

/// The membership of this node, as far as it is known before the log is read.
pub(in crate::daemon) struct OwnMembership {
    pub(in crate::daemon) identity: MemberIdentity,
    /// `None` for a cluster of one that no other node can join.
    pub(in crate::daemon) credentials: Option<Credentials>,
    /// The members, as the member that admitted this node has sent them. Until the log contains the
    /// member list, this node accepts no others.
    pub(in crate::daemon) members: MemberList,
    /// The secret of the token with which this node joins again if it is quarantined.
    pub(in crate::daemon) rejoin_secret: [u8; 16],
    /// True if the node was quarantined in an earlier boot and has not been admitted again yet.
    pub(in crate::daemon) was_quarantined: bool,
    /// True if it may have changes that the others lack.
    pub(in crate::daemon) keeps_data: bool,
    /// The command for which this card founds its cluster.
    pub(in crate::daemon) init: Option<InitCommand>,
}

/// Everything that is needed to determine the membership of this node.
pub(in crate::daemon) struct MembershipSetup<'a> {
    pub(in crate::daemon) settings: &'a Settings,
    pub(in crate::daemon) disk: &'a Arc<dyn Disk>,
    pub(in crate::daemon) schema: &'a Arc<Schema>,
    /// The schema-id of the models in the files of this node.
    pub(in crate::daemon) own_models: Digest,
    pub(in crate::daemon) runtime: &'a Runtime,
    /// The `host:port` where other members will reach this node.
    pub(in crate::daemon) address: String,
    /// The address where this node will listen for them, if it is already reserved.
    pub(in crate::daemon) listen: Option<SocketAddr>,
}

/// Returns the name in the certificate of the member with this identity.
pub(in crate::daemon) fn name_of(identity: &MemberIdentity) -> MemberName {
    let MemberIdentity { cluster, lineage, incarnation, .. } = *identity;
    MemberName { cluster, lineage, incarnation }
}

/// Reads the identity of the previous boot from the data directory, and the credentials that belong
/// to it.
pub(in crate::daemon) fn read_identity(
    disk: &dyn Disk,
) -> anyhow::Result<Option<(MemberIdentity, Option<Credentials>)>> {
    let Some(identity) = MemberIdentity::read(disk)? else { return Ok(None) };
    let credentials = read_credentials(disk)?;
    // Credentials of another member are left over from an interrupted attempt to join.
    let matching = credentials.filter(|credentials| credentials.belong_to(&name_of(&identity)));
    Ok(Some((identity, matching)))
}

impl MembershipSetup<'_> {
    /// Starts a new boot of the member that the directory belongs to, founds a cluster of one, or
    /// joins a cluster.
    ///
    /// # Errors
    /// If the directory cannot be used, or if the cluster does not admit the node. The data in the
    /// directory are unchanged then.
    pub(in crate::daemon) fn determine(&self) -> anyhow::Result<OwnMembership> {
        let known = read_identity(&**self.disk)?;
        if let Some((identity, _)) = &known
            && let Some(rejoin) = rejoin::read(&**self.disk, identity.incarnation)?
            && let Some(member) = self.follow_or_rejoin(&rejoin, identity)?
        {
            return Ok(member);
        }
        let mut init = None;
        if let (Some(seeds), None) = (&self.settings.cluster.seeds, &self.settings.cluster.join) {
            match super::seeds::join(self, seeds, known.as_ref())? {
                SeedOutcome::Joined(member) => return Ok(*member),
                SeedOutcome::Own(command) => init = command,
            }
        }
        match (known, &self.settings.cluster.join) {
            (None, None) => Ok(OwnMembership { init, ..found_cluster(&**self.disk)? }),
            (Some((_, credentials)), None) => {
                Ok(OwnMembership { init, ..start_again(&**self.disk, credentials)? })
            }
            (None, Some(join)) => self.join_as_configured(join, None),
            (Some((identity, credentials)), Some(join)) => {
                if let Some(credentials) = &credentials
                    && is_joined(&**self.disk, credentials, join)?
                {
                    let (member, cluster) = (identity.incarnation.0, identity.cluster.0);
                    tracing::info!(
                        member,
                        cluster = format!("{cluster:032x}"),
                        "this node is already a member of the cluster, --join is ignored"
                    );
                    return start_again(&**self.disk, Some(credentials.clone()));
                }
                if credentials.is_none()
                    && identity.incarnation != FOUNDER
                    && join.local_data == LocalData::Keep
                {
                    // A member that has lost its key. The start fails later, and the error says
                    // what is missing. To join again here would silently leave an unused membership
                    // behind.
                    return start_again(&**self.disk, None);
                }
                self.join_as_configured(join, Some(&identity))
            }
        }
    }

    /// Joins again with the stored token. A member that has taken over must start first, so this node waits for it.
    fn follow_or_rejoin(
        &self,
        rejoin: &Rejoin,
        previous: &MemberIdentity,
    ) -> anyhow::Result<Option<OwnMembership>> {
        super::seeds::find_own_entry(self)?;

        let is_superseded =
            |it| matches!(it, NextStart::Superseded { lineage, .. } if lineage == previous.lineage);
        let (true, [survivor]) =
            (next_start::read(&**self.disk)?.is_some_and(is_superseded), &*rejoin.members)
        else {
            return self.rejoin_cluster(rejoin, previous);
        };
        // The operator has given another way to join.
        if self.settings.cluster.join.as_ref().is_some_and(|it| it.local_data != LocalData::Keep) {
            return Ok(None);
        }
        Supervisor::from_environment().starts_later(Duration::from_secs(FOLLOW_WAIT_S));
        let deadline = clock::now().plus_ms(FOLLOW_WAIT_S * 1000);
        loop {
            match self.request_membership(survivor, rejoin.token, Duration::ZERO) {
                Ok(joined) => {
                    return self.become_member(joined, rejoin.token, Some(previous)).map(Some);
                }
                Err(error) if clock::now() >= deadline => {
                    tracing::warn!(survivor, "{error:#}");
                    return Ok(None);
                }
                Err(_) => std::thread::park_timeout(FOLLOW_PAUSE),
            }
        }
    }

    /// Joins again with a node that was quarantined. Returns `None` if no member admits it: its old
    /// membership may not have been removed yet, or there is no leader. The node is then
    /// quarantined again when it hears from the other members.
    ///
    /// It does not wait for members that cannot be reached. They may be quarantined as well, and
    /// wait for this one.
    fn rejoin_cluster(
        &self,
        rejoin: &Rejoin,
        previous: &MemberIdentity,
    ) -> anyhow::Result<Option<OwnMembership>> {
        let started = clock::now();
        for member in &rejoin.members {
            if clock::now().ms_since(started) > JOIN_TIMEOUT_S.saturating_mul(1000) {
                break;
            }
            match self.request_membership(member, rejoin.token, Duration::ZERO) {
                Ok(joined) => {
                    return self.become_member(joined, rejoin.token, Some(previous)).map(Some);
                }
                Err(error) => tracing::warn!(member, "{error:#}"),
            }
        }
        Ok(None)
    }

    /// Joins as the settings say. This requires an address to listen for members: without it, the
    /// node would found a cluster of its own if it lost its data.
    fn join_as_configured(
        &self,
        join: &Join,
        previous: Option<&MemberIdentity>,
    ) -> anyhow::Result<OwnMembership> {
        anyhow::ensure!(
            self.settings.cluster.listen.is_some(),
            "a member of a cluster must listen for the other members: {LISTEN_LINE}, and start it \
             again with --join"
        );
        let token = join.token.context(
            "--join needs --token: run `quorate cluster token` on a member to create one",
        )?;
        if let (Some(previous), LocalData::Keep) = (previous, join.local_data) {
            self.ensure_no_configuration(previous)?;
        }
        super::seeds::find_own_entry(self)?;

        Supervisor::from_environment()
            .status(&format!("starting: asking {} to admit this node", join.member));
        let joined = self.request_membership(&join.member, token, JOIN_TIMEOUT)?;
        self.become_member(joined, token, previous)
    }

    /// Asks a member to admit this node. If the member cannot be reached, retries for the duration
    /// `wait`. Changes nothing on this node.
    pub(super) fn request_membership(
        &self,
        member: &str,
        token: JoinToken,
        wait: Duration,
    ) -> anyhow::Result<Joined> {
        let applicant = JoinSettings {
            member: member.to_owned(),
            wait,
            token,
            name: self.settings.cluster.name_or_default(),
            address: super::seeds::address(self.settings, self.address.clone()),
            listen: self.listen,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            schema_id: self.own_models,
            datastores: self.settings.datastores.to_string(),
        };
        self.runtime.block_on(join(&applicant)).context("this node cannot join the cluster")
    }

    /// Turns the directory into that of a new member. It saves the configuration of the directory
    /// to a file before it deletes anything.
    pub(super) fn become_member(
        &self,
        joined: Joined,
        token: JoinToken,
        previous: Option<&MemberIdentity>,
    ) -> anyhow::Result<OwnMembership> {
        let disk = &**self.disk;
        if let Some(previous) = previous {
            self.save(previous).context(
                "the cluster has admitted this node as a new member, but the node cannot save its \
                 own configuration and therefore keeps it: remove the new member, and join again \
                 with a new token",
            )?;
        }
        let replacement = self.replacement(&joined, previous);
        let Joined { credentials, identity, members, .. } = joined;
        write_credentials(disk, &credentials)?;
        let rejoin =
            previous.map(|previous| rejoin::read(disk, previous.incarnation)).transpose()?;
        if rejoin.flatten().is_none_or(|rejoin| rejoin.token != token) {
            replace_file(disk, JOINED_WITH, digest_of(&token).as_bytes())?;
        }
        crate::daemon::models::served::forget_note(disk)?;
        erase(disk)?;
        joined_members::write(disk, &members)?;
        if let Some(replacement) = replacement {
            record_replacement(disk, replacement)?;
        }

        // From here on, the directory belongs to the new member.
        identity.write(disk)?;
        rejoin::forget(disk)?;
        let (member, cluster) = (identity.incarnation.0, format!("{:032x}", identity.cluster.0));
        tracing::info!(
            member,
            cluster,
            members = members.members.len(),
            "joined the cluster, waiting for its data"
        );
        let credentials = Some(credentials);
        let rejoin_secret = secret()?;
        Ok(OwnMembership {
            identity,
            credentials,
            members,
            rejoin_secret,
            was_quarantined: false,
            keeps_data: false,
            init: None,
        })
    }

    /// Fails if the directory holds a configuration.
    pub(super) fn ensure_no_configuration(&self, previous: &MemberIdentity) -> anyhow::Result<()> {
        let Revision(revision) = self.local_state(previous)?.revision;
        anyhow::ensure!(
            revision == 0,
            "the data directory {} contains a configuration (revision {revision}) that would be \
             lost: join with --discard-local-data to save it to a file and replace it, or use an \
             empty directory",
            self.settings.data_dir.display()
        );
        Ok(())
    }

    /// Saves the configuration of this node to a file. If there is none, or if it cannot be read,
    /// does nothing.
    pub(super) fn save(&self, previous: &MemberIdentity) -> anyhow::Result<()> {
        let state = match self.local_state(previous) {
            Ok(state) => state,
            Err(error) => {
                tracing::warn!(
                    "could not read the configuration of this node, so no copy of it was made before \
                     joining the cluster: {error:#}"
                );
                return Ok(());
            }
        };
        let Revision(revision) = state.revision;
        if revision == 0 {
            return Ok(());
        }
        let disk = &**self.disk;
        let text =
            write_document(&state.shared_models(self.schema), &state.view(previous.incarnation));
        let file = match export(disk, revision, &text) {
            // The reserve exists so that an agent can start on a full disk.
            Err(error) if error.is_no_space() && Reserve::release(disk)? => {
                export(disk, revision, &text)
            }
            saved => saved,
        }?;
        let file = self.settings.data_dir.join(file);
        tracing::warn!(
            revision,
            file = %file.display(),
            "saved the configuration of this node, the configuration of the cluster replaces it"
        );
        Ok(())
    }

    /// Returns the meaning of a join for the devices, unless their history simply goes on.
    fn replacement(
        &self,
        joined: &Joined,
        previous: Option<&MemberIdentity>,
    ) -> Option<Replacement> {
        let MemberIdentity { cluster, lineage, .. } = joined.identity;
        let Some(previous) = previous.filter(|it| it.cluster == cluster) else {
            return Some(match joined.replaces_member {
                true => Replacement::LostDirectory,
                false => Replacement::OtherHistory,
            });
        };
        if previous.lineage == lineage {
            return None;
        }

        let last = self.local_state(previous).ok().filter(|_| joined.has_revision_jump);
        Some(last.map_or(Replacement::OtherHistory, |it| Replacement::Fork {
            lineage,
            last: it.revision,
        }))
    }

    /// Returns the state after all entries of the log.
    fn local_state(&self, identity: &MemberIdentity) -> anyhow::Result<State> {
        let raft = recover(Arc::clone(self.disk), LogOptions::default())?.raft;
        last_state(self.disk, &raft, self.schema, identity)
    }
}

/// Returns whether the operator wants the node to join, and to give up its own data for that.
pub(in crate::daemon) fn replaces_data(
    disk: &dyn Disk,
    join: Option<&Join>,
) -> anyhow::Result<bool> {
    let Some(join) = join.filter(|it| it.local_data != LocalData::Keep) else { return Ok(false) };
    read_credentials(disk)?.map_or(Ok(true), |it| Ok(!is_joined(disk, &it, join)?))
}

/// Returns whether the directory belongs to a member of the cluster that the node is to join. If
/// the operator allows to discard local data and gives a new token, the answer is no: the member
/// was removed and is to join again.
fn is_joined(disk: &dyn Disk, credentials: &Credentials, join: &Join) -> anyhow::Result<bool> {
    let Some(token) = &join.token else { return Ok(true) };
    if credentials.authority_fingerprint() != token.authority {
        return Ok(false);
    }
    if join.local_data == LocalData::Keep {
        return Ok(true);
    }
    let known = match disk.size(JOINED_WITH) {
        Ok(size) => read_file(disk, JOINED_WITH, usize::try_from(size)?)?,
        Err(DiskError::Missing { .. }) => Vec::new(),
        Err(error) => return Err(error.into()),
    };
    Ok(known == digest_of(token).as_bytes())
}

fn digest_of(token: &JoinToken) -> String {
    fingerprint(token.to_string().as_bytes()).to_string()
}

fn secret() -> anyhow::Result<[u8; 16]> {
    let wide = u128::from(random::number()?) << 64 | u128::from(random::number()?);
    Ok(wide.to_le_bytes())
}

/// Founds a new cluster of one.
fn found_cluster(disk: &dyn Disk) -> anyhow::Result<OwnMembership> {
    let wide = || -> anyhow::Result<u128> {
        Ok(u128::from(random::number()?) << 64 | u128::from(random::number()?))
    };
    let identity = MemberIdentity {
        cluster: ClusterId(wide()?),
        lineage: Lineage(wide()?),
        incarnation: FOUNDER,
        boot: Boot { counter: 1, nonce: random::number()? },
        tree_seed: wide()?.to_le_bytes(),
    };
    identity.create(disk)?;
    let (members, rejoin_secret) = (MemberList::default(), secret()?);
    Ok(OwnMembership {
        identity,
        credentials: None,
        members,
        rejoin_secret,
        was_quarantined: false,
        keeps_data: false,
        init: None,
    })
}

/// Starts a new boot of the member.
fn start_again(disk: &dyn Disk, credentials: Option<Credentials>) -> anyhow::Result<OwnMembership> {
    let nonce = random::number()?;
    let started = match MemberIdentity::start(disk, nonce) {
        // The reserve exists so that an agent can start on a full disk.
        Err(IdentityError::Disk(error)) if error.is_no_space() && Reserve::release(disk)? => {
            MemberIdentity::start(disk, nonce)
        }
        started => started,
    };
    let identity = started?.context("the file identity is missing")?;
    // If the node was quarantined, it keeps its secret, because the other members may know it
    // already.
    let remembered = rejoin::read(disk, identity.incarnation)?;
    let was_quarantined = remembered.is_some();
    let keeps_data = remembered.as_ref().is_some_and(|rejoin| rejoin.members.is_empty());
    let rejoin_secret = remembered.map_or_else(secret, |rejoin| Ok(rejoin.token.secret))?;
    let members = joined_members::read(disk)?;
    Ok(OwnMembership {
        identity,
        credentials,
        members,
        rejoin_secret,
        was_quarantined,
        keeps_data,
        init: None,
    })
}
