//! Seals the private keys in the configuration, as passwords are hashed: before a request leaves its session. So
//! neither a read, nor the history, nor an event has them in clear text.

use super::certificates::{check_pair, check_public, host_key, private_key};
use crate::datastore::edit::{Edit, EditNode, EditValue};
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::path_edit::removes;
use crate::yang::path::InstancePath;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::Seed;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

/// The beginning of a sealed key. In Base64, it reads `SealedQuorateKey`.
const SEALED: &[u8] = b"\x49\xe6\xa5\x79\xd4\x2e\xa2\xb6\xad\x78\xa7\xb2";

/// The top-level containers with keys and certificates, each with its module.
const TOPS: [(&str, &str); 3] = [
    ("ietf-netconf-server", "netconf-server"),
    ("ietf-keystore", "keystore"),
    ("ietf-truststore", "truststore"),
];

/// The places of keys and certificates in the models. The default has none.
#[derive(Debug, Default)]
pub(crate) struct KeyLeafs(Vec<NodeId>);

impl KeyLeafs {
    pub(crate) fn of(schema: &Schema) -> Self {
        Self(
            TOPS.iter()
                .filter_map(|(module, name)| schema.child_in_module(None, module, name).found())
                .collect(),
        )
    }

    /// Returns the top-level nodes.
    pub(crate) fn tops(&self) -> &[NodeId] {
        &self.0
    }

    pub(crate) fn may_be_in(&self, edit: &Edit) -> bool {
        !self.0.is_empty() && edit.nodes.iter().any(|it| self.0.contains(&it.node))
    }

    /// Seals the private keys in an edit.
    ///
    /// # Errors
    /// A key or a certificate cannot be read, or an endpoint gets a setting that would have no effect.
    pub(crate) fn seal(
        &self,
        schema: &Schema,
        seed: Seed,
        edit: &mut Edit,
    ) -> Result<(), RequestError> {
        let mut tops = edit.nodes.iter().filter(|top| self.0.contains(&top.node));
        tops.try_for_each(|top| refuse_lacking(schema, &InstancePath::default(), top))?;
        self.seal_stored(schema, seed, edit)
    }

    /// Does the same for the configuration of a start. A setting without effect raises an alarm there.
    pub(crate) fn seal_stored(
        &self,
        schema: &Schema,
        seed: Seed,
        edit: &mut Edit,
    ) -> Result<(), RequestError> {
        let mut tops = edit.nodes.iter_mut().filter(|it| self.0.contains(&it.node));
        tops.try_for_each(|top| seal_below(schema, &Seal::of(seed), &InstancePath::default(), top))
    }
}

/// Refuses what an edit sets in a node that endpoints lack. The recursion is as deep as the schema.
fn refuse_lacking(
    schema: &Schema,
    parent: &InstancePath,
    node: &EditNode,
) -> Result<(), RequestError> {
    let path = parent.child(node.node, node.selector());
    let children: &[EditNode] = match &node.value {
        _ if removes(node.operation) => return Ok(()),
        EditValue::Absent => return Ok(()),
        EditValue::Container(children) => children,
        EditValue::Entry(entry) => entry.children(),
        EditValue::Leaf(_) | EditValue::Item(_) | EditValue::Any(_) => &[],
    };

    let is_setting = children.is_empty() && !schema.node(node.node).is_non_presence_container();
    if is_setting
        && let Some(name) = path.0.iter().find_map(|step| schema.lacking_setting(step.node))
    {
        let message = format!("{name} is not supported in the endpoints of this agent");
        return Err(
            RequestError::new(ErrorType::Application, ErrorTag::InvalidValue, message).at(path)
        );
    }
    children.iter().try_for_each(|child| refuse_lacking(schema, &path, child))
}

/// The recursion is as deep as the schema.
fn seal_below(
    schema: &Schema,
    seal: &Seal,
    parent: &InstancePath,
    node: &mut EditNode,
) -> Result<(), RequestError> {
    let (path, name) = (parent.child(node.node, node.selector()), &*schema.node(node.node).name);
    let invalid = |why| {
        RequestError::new(
            ErrorType::Application,
            ErrorTag::InvalidValue,
            format!("cannot use {name}: {why}"),
        )
        .at(path.clone())
    };
    let children = match &mut node.value {
        EditValue::Container(children) => children,
        EditValue::Entry(entry) => entry.children_mut(),
        EditValue::Leaf(_) if removes(node.operation) => return Ok(()),
        EditValue::Leaf(text) if name == "cert-data" => {
            return check_public(&binary(text)).map_err(invalid);
        }
        EditValue::Leaf(text) if name == "cleartext-private-key" => {
            let key = seal.open(text).map_err(invalid)?;
            private_key(&key)
                .map(drop)
                .or_else(|why| host_key(&key).map(drop).or(Err(why)))
                .map_err(invalid)?;
            *text = seal.close(key).map_err(invalid)?.into();
            return Ok(());
        }
        _ => return Ok(()),
    };
    children.iter_mut().try_for_each(|child| seal_below(schema, seal, &path, child))?;
    let is_key = |child: &&EditNode| &*schema.node(child.node).name == "cleartext-private-key";
    let Some(EditValue::Leaf(key)) = children.iter().find(is_key).map(|it| &it.value) else {
        return Ok(());
    };
    check_pairs(schema, &seal.open(key).map_err(invalid)?, children).map_err(invalid)
}

/// Checks that the certificates beside a private key belong to it. The recursion is as deep as the schema.
fn check_pairs(schema: &Schema, key: &[u8], nodes: &[EditNode]) -> Result<(), String> {
    nodes.iter().filter(|it| !removes(it.operation)).try_for_each(|node| match &node.value {
        EditValue::Container(children) => check_pairs(schema, key, children),
        EditValue::Entry(entry) => check_pairs(schema, key, entry.children()),
        EditValue::Leaf(text) if &*schema.node(node.node).name == "cert-data" => {
            check_pair(key, &binary(text))
        }
        _ => Ok(()),
    })
}

/// Returns the bytes of a canonical value of the type `binary`.
pub(crate) fn binary(text: &str) -> Vec<u8> {
    STANDARD.decode(text).unwrap_or_default()
}

/// The secret with which a cluster seals private keys. It follows from the seed of its trees: a random number that all
/// members and backups have, and that no client sees.
pub(crate) struct Seal(hmac::Key);

impl Seal {
    pub(crate) fn of(seed: Seed) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, &seed.0.to_le_bytes()))
    }

    fn cipher(&self) -> Option<LessSafeKey> {
        UnboundKey::new(&CHACHA20_POLY1305, hmac::sign(&self.0, b"key").as_ref())
            .ok()
            .map(LessSafeKey::new)
    }

    /// Returns the value for a key. The nonce follows from the key, so that sending it again changes nothing.
    fn close(&self, mut key: Vec<u8>) -> Result<String, String> {
        let digest = hmac::sign(&self.0, &[b"nonce", key.as_slice()].concat());
        let mut close = || {
            let nonce = digest.as_ref().first_chunk::<NONCE_LEN>()?;
            self.cipher()?
                .seal_in_place_append_tag(
                    Nonce::assume_unique_for_key(*nonce),
                    Aad::empty(),
                    &mut key,
                )
                .ok()?;
            Some(STANDARD.encode([SEALED, nonce, &key].concat()))
        };
        close().ok_or_else(|| "it cannot be sealed".to_owned())
    }

    /// Returns the key in the value of a leaf, which may be sealed or not.
    pub(crate) fn open(&self, value: &str) -> Result<Vec<u8>, String> {
        let bytes = binary(value);
        let Some(sealed) = bytes.strip_prefix(SEALED) else { return Ok(bytes) };
        let open = || {
            let (nonce, data) = sealed.split_first_chunk::<NONCE_LEN>()?;
            let mut data = data.to_vec();
            Some(
                self.cipher()?
                    .open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), &mut data)
                    .ok()?
                    .to_vec(),
            )
        };
        open().ok_or_else(|| "another cluster has sealed it: send the key itself".to_owned())
    }
}
