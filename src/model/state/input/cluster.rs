//! Parses the operations of the module `quorate-cluster` (`yang/quorate-cluster.yang`) into typed
//! requests.
//!
//! Errors in parameters are the same as in `state/input/mod.rs`. `get-outcome` identifies a transaction
//! by one case of a YANG choice. For parameters of two cases, the error is `bad-element`. Without
//! parameters, it is `missing-element` for the first case (RFC 7950, 7.14.2 and 8.3.1).

use super::OperationInput;
use super::{bad_element, invalid_value, required, unknown_element};
use crate::base::cluster::models::OnLoss;
use crate::base::cluster::policy::Policy;
use crate::base::ids::SessionId;
use crate::base::ipv6_zones::split_zone;
use crate::base::limits::{
    JOIN_TOKEN_DEFAULT_S, JOIN_TOKEN_MAX_S, MESSAGE_ID_CHARS_MAX, NODE_NAME_BYTES_MAX,
    PEER_ADDRESS_CHARS_MAX, TRANSACTION_ID_CHARS_MAX,
};
use crate::base::limits::{LOCAL_PATH_CHARS_MAX, LOCAL_PATHS_MAX, MEMBERS_MAX};
use crate::datastore::layout::DataClass;
use crate::request::operations::{ClusterRequest, TransactionName};
use crate::state::operational::cluster::NAMESPACE;
use core::net::SocketAddrV6;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// The length of `user` in `end-logins`.
const USER_CHARS: RangeInclusive<usize> = 1..=256;
/// The length of the name of an application or a linked participant.
const APPLICATION_CHARS: RangeInclusive<usize> = 1..=256;

const BOOLEAN: [(&str, bool); 2] = [("true", true), ("false", false)];

impl<T: OperationInput> ClusterInput for T {}

/// Parses the operations of the cluster from any encoding.
pub trait ClusterInput: OperationInput {
    /// Parses the operation `name` up to its end. Returns `None` if the module has no such
    /// operation.
    fn cluster(&mut self, name: &str) -> Result<Option<ClusterRequest>, Self::Error> {
        Ok(Some(match name {
            "cluster-init" => self.cluster_init()?,
            "create-join-token" => self.create_join_token()?,
            "remove-member" => ClusterRequest::Remove { member: self.only_member(name, "name")? },
            "transfer-leadership" => {
                ClusterRequest::TransferLeadership { to: self.only_member(name, "to")? }
            }
            "set-policy" => self.set_policy()?,
            "finish-upgrade" => self.without_parameters(ClusterRequest::FinishUpgrade)?,
            "switch-models" => self.switch_models()?,
            "take-snapshot" => self.without_parameters(ClusterRequest::TakeSnapshot)?,
            "factory-reset" => self.without_parameters(ClusterRequest::FactoryReset)?,
            "flip" => self.flip()?,
            "set-role" => self.set_role()?,
            "set-read-only" => self.set_read_only()?,
            "set-host-keys" => self.set_host_keys()?,
            "accept-lone-start" => self.without_parameters(ClusterRequest::AcceptLoneStart)?,
            "test-fence" => self.without_parameters(ClusterRequest::TestFence)?,
            "replace-cookie-key" => self.without_parameters(ClusterRequest::ReplaceCookieKey)?,
            "end-logins" => self.end_logins()?,
            "retry-application" => {
                let (name, member) = self.application_of_member(name)?;
                ClusterRequest::RetryApplication { name, member }
            }
            "forget-application" => {
                let (name, member) = self.application_of_member(name)?;
                ClusterRequest::ForgetApplication { name, member }
            }
            "release-application" => self.release_application()?,
            "take-over" => self.take_over()?,
            "rejoin" => self.rejoin()?,
            "fall-back" => ClusterRequest::FallBack { revision: self.only_revision(name)? },
            "set-layout" => self.set_layout()?,
            "forget-member" => ClusterRequest::Forget {
                member: required(self.only_member(name, "name")?, "name")?,
            },
            "get-outcome" => self.get_outcome()?,
            "rollback-to-revision" => {
                ClusterRequest::Rollback { revision: self.only_revision(name)? }
            }
            _ => return Ok(None),
        }))
    }

    fn cluster_init(&mut self) -> Result<ClusterRequest, Self::Error> {
        let (mut cluster, mut address) = (None, None);
        self.parameters("cluster-init", NAMESPACE, &mut |input, name| {
            match name {
                "name" => cluster = Some(input.cluster_name(name)?),
                "address" => address = Some(input.peer_address(name)?),
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        let name = required(cluster, "name")?;
        Ok(ClusterRequest::Init { name, address: address.unwrap_or_default() })
    }

    fn create_join_token(&mut self) -> Result<ClusterRequest, Self::Error> {
        let (mut valid_for_s, mut is_learner) = (JOIN_TOKEN_DEFAULT_S, false);
        self.parameters("create-join-token", NAMESPACE, &mut |input, name| match name {
            "role" => {
                is_learner = input.one_of(name, &[("voter", false), ("learner", true)])?;
                Ok(())
            }
            "valid-for" => {
                valid_for_s = input.number(name, 1..=JOIN_TOKEN_MAX_S)?;
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        Ok(ClusterRequest::Token { valid_for_s, is_learner })
    }

    /// Parses an operation whose only parameter is the optional name of a member.
    fn only_member(&mut self, operation: &str, leaf: &str) -> Result<Option<String>, Self::Error> {
        let mut member = None;
        self.parameters(operation, NAMESPACE, &mut |input, name| {
            if name != leaf {
                return Err(unknown_element(name).into());
            }
            member = Some(input.chars(name, 1..=NODE_NAME_BYTES_MAX)?);
            Ok(())
        })?;
        Ok(member)
    }

    fn flip(&mut self) -> Result<ClusterRequest, Self::Error> {
        let mut site = None;
        let mut is_forced = false;
        self.parameters("flip", NAMESPACE, &mut |input, name| {
            match name {
                "to" => site = Some(input.chars(name, 1..=NODE_NAME_BYTES_MAX)?),
                "force" => is_forced = input.one_of(name, &[("true", true), ("false", false)])?,
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        Ok(ClusterRequest::Flip { site: required(site, "to")?, is_forced })
    }

    fn set_policy(&mut self) -> Result<ClusterRequest, Self::Error> {
        let mut policy = None;
        self.parameters("set-policy", NAMESPACE, &mut |input, name| match name {
            "policy" => {
                policy = Some(input.one_of(name, &Policy::ALL.map(|one| (one.name(), one)))?);
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        Ok(ClusterRequest::SetPolicy { policy: required(policy, "policy")? })
    }

    fn without_parameters(
        &mut self,
        request: ClusterRequest,
    ) -> Result<ClusterRequest, Self::Error> {
        let mut none = |_: &mut Self, name: &str| Err(unknown_element(name).into());
        self.parameters(request.name(), NAMESPACE, &mut none)?;
        Ok(request)
    }

    fn set_role(&mut self) -> Result<ClusterRequest, Self::Error> {
        let (mut member, mut role) = (None, None);
        self.parameters("set-role", NAMESPACE, &mut |input, name| {
            match name {
                "name" => member = Some(input.chars(name, 1..=NODE_NAME_BYTES_MAX)?),
                "role" => role = Some(input.one_of(name, &[("voter", false), ("learner", true)])?),
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        let (member, stays_learner) = (required(member, "name")?, required(role, "role")?);
        Ok(ClusterRequest::SetRole { member, stays_learner })
    }

    fn set_read_only(&mut self) -> Result<ClusterRequest, Self::Error> {
        let mut is_on = None;
        self.parameters("set-read-only", NAMESPACE, &mut |input, name| match name {
            "read-only" => {
                is_on = Some(input.one_of(name, &BOOLEAN)?);
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        Ok(ClusterRequest::SetReadOnly { is_on: required(is_on, "read-only")? })
    }

    fn switch_models(&mut self) -> Result<ClusterRequest, Self::Error> {
        let mut on_loss = OnLoss::Refuse;
        self.parameters("switch-models", NAMESPACE, &mut |input, name| match name {
            "accept-loss" => {
                on_loss =
                    input.one_of(name, &[("true", OnLoss::Accept), ("false", OnLoss::Refuse)])?;
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        Ok(ClusterRequest::SwitchModels { on_loss })
    }

    fn set_host_keys(&mut self) -> Result<ClusterRequest, Self::Error> {
        let mut are_new = None;
        self.parameters("set-host-keys", NAMESPACE, &mut |input, name| match name {
            "source" => {
                are_new = Some(input.one_of(name, &[("this-node", false), ("new", true)])?);
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        Ok(ClusterRequest::SetHostKeys { are_new: required(are_new, "source")? })
    }

    fn end_logins(&mut self) -> Result<ClusterRequest, Self::Error> {
        let mut user = None;
        self.parameters("end-logins", NAMESPACE, &mut |input, name| match name {
            "user" => {
                user = Some(input.chars(name, USER_CHARS)?);
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        Ok(ClusterRequest::EndLogins { user: required(user, "user")? })
    }

    fn application_of_member(
        &mut self,
        operation: &str,
    ) -> Result<(String, Option<String>), Self::Error> {
        let (mut application, mut member) = (None, None);
        self.parameters(operation, NAMESPACE, &mut |input, name| {
            match name {
                "name" => application = Some(input.chars(name, APPLICATION_CHARS)?),
                "member" => member = Some(input.chars(name, 1..=NODE_NAME_BYTES_MAX)?),
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        Ok((required(application, "name")?, member))
    }

    fn release_application(&mut self) -> Result<ClusterRequest, Self::Error> {
        let mut application = None;
        self.parameters("release-application", NAMESPACE, &mut |input, name| match name {
            "name" => {
                application = Some(input.chars(name, APPLICATION_CHARS)?);
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        let name = required(application, "name")?;
        Ok(ClusterRequest::ReleaseApplication { name, may_release_required: false })
    }

    fn rejoin(&mut self) -> Result<ClusterRequest, Self::Error> {
        let mut member = None;
        let mut test_only = None;
        self.parameters("rejoin", NAMESPACE, &mut |input, name| match name {
            "member" => {
                member = Some(input.chars(name, 1..=NODE_NAME_BYTES_MAX)?);
                Ok(())
            }
            "test-only" => {
                test_only = Some(input.one_of(name, &BOOLEAN)?);
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        Ok(ClusterRequest::Rejoin { member, is_test: required(test_only, "test-only")? })
    }

    fn take_over(&mut self) -> Result<ClusterRequest, Self::Error> {
        let (mut lost, mut test_only) = (Vec::new(), None);
        self.parameters("take-over", NAMESPACE, &mut |input, name| {
            match name {
                "lost" if lost.len() >= MEMBERS_MAX => {
                    let message = format!("a cluster has at most {MEMBERS_MAX} members");
                    return Err(invalid_value(message).into());
                }
                "lost" => lost.push(input.chars(name, 1..=NODE_NAME_BYTES_MAX)?),
                "test-only" => test_only = Some(input.one_of(name, &BOOLEAN)?),
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        Ok(ClusterRequest::TakeOver { lost, is_test: required(test_only, "test-only")? })
    }

    fn set_layout(&mut self) -> Result<ClusterRequest, Self::Error> {
        let mut paths = Vec::new();
        self.parameters("set-layout", NAMESPACE, &mut |input, name| {
            let class = match name {
                "local" => DataClass::Local,
                "shared" => DataClass::Shared,
                _ => return Err(unknown_element(name).into()),
            };
            if paths.len() >= LOCAL_PATHS_MAX {
                return Err(invalid_value(format!(
                    "a layout can have at most {LOCAL_PATHS_MAX} paths"
                ))
                .into());
            }
            paths.push((input.chars(name, 1..=LOCAL_PATH_CHARS_MAX)?, class));
            Ok(())
        })?;
        Ok(ClusterRequest::SetLayout { paths })
    }

    fn get_outcome(&mut self) -> Result<ClusterRequest, Self::Error> {
        let (mut id, mut client) = (None, None);
        let (mut session, mut message_id) = (None, None);
        // The case of the choice that the first parameter selected.
        let mut chosen: Option<&str> = None;
        self.parameters("get-outcome", NAMESPACE, &mut |input, name| {
            let case = match name {
                "transaction-id" => "transaction-id",
                "session-id" | "message-id" => "session-id",
                "client-transaction-id" => "client-transaction-id",
                _ => return Err(unknown_element(name).into()),
            };
            if chosen.is_some_and(|other| other != case) {
                let message = "identify the transaction in one way only".to_owned();
                return Err(bad_element(name, message).into());
            }
            chosen = Some(case);
            match name {
                "session-id" => session = Some(SessionId(input.number(name, 1..=u32::MAX)?)),
                "message-id" => message_id = Some(input.chars(name, 0..=MESSAGE_ID_CHARS_MAX)?),
                "transaction-id" => id = Some(input.chars(name, 1..=TRANSACTION_ID_CHARS_MAX)?),
                _ => client = Some(input.chars(name, 1..=TRANSACTION_ID_CHARS_MAX)?),
            }
            Ok(())
        })?;
        let transaction = match (chosen, client) {
            (Some("session-id"), _) => TransactionName::Message {
                session: required(session, "session-id")?,
                message_id: required(message_id, "message-id")?,
            },
            (_, Some(client)) => TransactionName::Client(client),
            (_, None) => TransactionName::Id(required(id, "transaction-id")?),
        };
        Ok(ClusterRequest::Outcome { transaction })
    }

    /// Parses an operation whose only parameter is a revision.
    fn only_revision(&mut self, operation: &str) -> Result<u64, Self::Error> {
        let mut revision = None;
        self.parameters(operation, NAMESPACE, &mut |input, name| match name {
            "revision" => {
                revision = Some(input.number(name, 0..=u64::MAX)?);
                Ok(())
            }
            _ => Err(unknown_element(name).into()),
        })?;
        Ok(required(revision, "revision")?)
    }

    fn cluster_name(&mut self, leaf: &str) -> Result<String, Self::Error> {
        let name = self.chars(leaf, 1..=NODE_NAME_BYTES_MAX)?;
        if is_cluster_name(&name) {
            return Ok(name);
        }
        let message = format!(
            "{leaf} must begin with a letter or digit, and contain only letters, digits, '.', '_' \
             and '-'"
        );
        Err(invalid_value(message).into())
    }

    fn peer_address(&mut self, leaf: &str) -> Result<String, Self::Error> {
        let address = self.chars(leaf, 1..=PEER_ADDRESS_CHARS_MAX)?;
        if is_peer_address(&address) {
            return Ok(address);
        }
        let message =
            format!("{leaf} must be HOST:PORT, like n1.example.net:8830 or [2001:db8::1]:8830");
        Err(invalid_value(message).into())
    }

    /// Parses a string whose number of characters is in `length`.
    fn chars(&mut self, leaf: &str, length: RangeInclusive<usize>) -> Result<String, Self::Error> {
        let text = self.text(leaf)?;
        if length.contains(&text.chars().count()) {
            return Ok(text);
        }
        let message = format!("{leaf} must have {} to {} characters", length.start(), length.end());
        Err(invalid_value(message).into())
    }

    /// Parses an unsigned integer in `range`.
    fn number<N>(&mut self, leaf: &str, range: RangeInclusive<N>) -> Result<N, Self::Error>
    where
        N: FromStr + PartialOrd + std::fmt::Display,
    {
        let text = self.text(leaf)?;
        let number = text.trim_ascii().parse().ok().filter(|number| range.contains(number));
        let message =
            || format!("{leaf} must be a number from {} to {}", range.start(), range.end());
        number.ok_or_else(|| invalid_value(message()).into())
    }
}

/// Returns whether `address` is `HOST:PORT`. The host is a name, an IPv4 address, or an IPv6
/// address in brackets.
fn is_peer_address(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    let of_name = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    let of_address = |byte: u8| byte.is_ascii_hexdigit() || matches!(byte, b':' | b'.');
    let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(inner) if inner.contains('%') => {
            split_zone(address).is_some() || address.parse::<SocketAddrV6>().is_ok()
        }
        Some(inner) => inner.contains(':') && inner.bytes().all(of_address),
        None => !host.is_empty() && host.bytes().all(of_name),
    };
    let digits = port.bytes().all(|byte| byte.is_ascii_digit());
    is_host && digits && port.parse::<u16>().is_ok_and(|port| port > 0)
}

/// Returns whether a cluster can have this name.
pub fn is_cluster_name(name: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    let has_valid_start = name.bytes().next().is_some_and(|first| first.is_ascii_alphanumeric());
    has_valid_start && name.len() <= NODE_NAME_BYTES_MAX && name.bytes().all(fits)
}
