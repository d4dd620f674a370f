//! Seals the private keys in the configuration, as passwords are hashed: before a request leaves
//! its session. So neither a read, nor the history, nor an event has them in clear text.

use super::certificates::{CredentialError, check_pair, check_public, host_key, private_key};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_model::datastore::edit::{Edit, EditNode, EditValue};
use quorate_model::request::edit::path_edit::removes;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Seed;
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

/// The names of the leafs with a key and with certificates (RFC 9640).
const KEY_LEAF: &str = "cleartext-private-key";
const CERTIFICATE_LEAF: &str = "cert-data";

/// The nodes with keys and certificates in the models. The default has none.
#[derive(Debug, Default)]
pub(crate) struct KeyLeafs {
    tops: Vec<NodeId>,
}

impl KeyLeafs {
    /// Finds the containers that this schema has.
    pub(crate) fn from_schema(schema: &Schema) -> Self {
        let tops = TOPS
            .iter()
            .filter_map(|(module, name)| schema.child_in_module(None, module, name).found())
            .collect();
        Self { tops }
    }

    /// Returns the top-level nodes.
    pub(crate) fn tops(&self) -> &[NodeId] {
        &self.tops
    }

    /// Returns whether the edit touches a container with keys or certificates.
    pub(crate) fn may_be_in(&self, edit: &Edit) -> bool {
        !self.tops.is_empty() && edit.nodes.iter().any(|top| self.tops.contains(&top.node))
    }

    /// Seals the private keys in an edit.
    ///
    /// # Errors
    /// A key or a certificate cannot be read, or an endpoint gets a setting that would have no
    /// effect.
    pub(crate) fn seal(
        &self,
        schema: &Schema,
        seed: Seed,
        edit: &mut Edit,
    ) -> Result<(), RequestError> {
        for top in edit.nodes.iter().filter(|top| self.tops.contains(&top.node)) {
            refuse_unimplemented(schema, &InstancePath::default(), top)?;
        }

        self.seal_stored(schema, seed, edit)
    }

    /// Like `seal`, for the configuration that a node starts with. There, a setting without effect
    /// raises an alarm instead of an error.
    pub(crate) fn seal_stored(
        &self,
        schema: &Schema,
        seed: Seed,
        edit: &mut Edit,
    ) -> Result<(), RequestError> {
        for top in edit.nodes.iter_mut().filter(|top| self.tops.contains(&top.node)) {
            seal_below(schema, &Seal::from_seed(seed), &InstancePath::default(), top)?;
        }

        Ok(())
    }
}

/// Refuses the settings of endpoints that the agent does not implement. The recursion is as deep as
/// the schema.
fn refuse_unimplemented(
    schema: &Schema,
    parent: &InstancePath,
    node: &EditNode,
) -> Result<(), RequestError> {
    if removes(node.operation) {
        return Ok(());
    }

    let path = parent.child(node.node, node.selector());
    let children: &[EditNode] = match &node.value {
        EditValue::Absent => return Ok(()),
        EditValue::Container(children) => children,
        EditValue::Entry(entry) => entry.children(),
        EditValue::Leaf(_) | EditValue::Item(_) | EditValue::Any(_) => &[],
    };

    let is_setting = children.is_empty() && !schema.node(node.node).is_non_presence_container();
    if is_setting
        && let Some(name) = path.0.iter().find_map(|step| schema.unimplemented_setting(step.node))
    {
        let message = format!("{name} is not supported in the endpoints of this agent");
        return Err(invalid_value(path, message));
    }

    children.iter().try_for_each(|child| refuse_unimplemented(schema, &path, child))
}

fn invalid_value(path: InstancePath, message: String) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::InvalidValue, message).at(path)
}

/// Checks the keys and certificates below a node, and seals the keys. The recursion is as deep as
/// the schema.
fn seal_below(
    schema: &Schema,
    seal: &Seal,
    parent: &InstancePath,
    node: &mut EditNode,
) -> Result<(), RequestError> {
    let path = parent.child(node.node, node.selector());
    let name = &*schema.node(node.node).name;
    let invalid =
        |error: CredentialError| invalid_value(path.clone(), format!("cannot use {name}: {error}"));

    let children = match &mut node.value {
        EditValue::Container(children) => children,
        EditValue::Entry(entry) => entry.children_mut(),
        EditValue::Leaf(_) if removes(node.operation) => return Ok(()),
        EditValue::Leaf(text) if name == CERTIFICATE_LEAF => {
            return check_public(&binary(text)).map_err(invalid);
        }
        EditValue::Leaf(text) if name == KEY_LEAF => {
            let key = seal.open(text).map_err(invalid)?;
            // A key for SSH may have a format that TLS does not know.
            if let Err(error) = private_key(&key)
                && host_key(&key).is_err()
            {
                return Err(invalid(error));
            }

            *text = seal.close(key).map_err(invalid)?.into();
            return Ok(());
        }
        _ => return Ok(()),
    };

    for child in children.iter_mut() {
        seal_below(schema, seal, &path, child)?;
    }

    let key_leaf = children.iter().find(|child| &*schema.node(child.node).name == KEY_LEAF);
    if let Some(leaf) = key_leaf
        && let EditValue::Leaf(sealed) = &leaf.value
    {
        let key = seal.open(sealed).map_err(invalid)?;
        check_pairs(schema, &key, children).map_err(invalid)?;
    }

    Ok(())
}

/// Checks that the certificates beside a private key belong to it. The recursion is as deep as the
/// schema.
fn check_pairs(schema: &Schema, key: &[u8], nodes: &[EditNode]) -> Result<(), CredentialError> {
    for node in nodes.iter().filter(|node| !removes(node.operation)) {
        match &node.value {
            EditValue::Container(children) => check_pairs(schema, key, children)?,
            EditValue::Entry(entry) => check_pairs(schema, key, entry.children())?,
            EditValue::Leaf(text) if &*schema.node(node.node).name == CERTIFICATE_LEAF => {
                check_pair(key, &binary(text))?;
            }
            _ => {}
        }
    }

    Ok(())
}

/// Returns the bytes of a canonical value of the type `binary`.
pub(crate) fn binary(text: &str) -> Vec<u8> {
    STANDARD.decode(text).unwrap_or_default()
}

/// The secret with which a cluster seals private keys. It follows from the seed of its trees: a
/// random number that all members and backups have, and that no client sees.
pub(crate) struct Seal {
    secret: hmac::Key,
}

impl Seal {
    /// Derives the secret from the seed.
    pub(crate) fn from_seed(seed: Seed) -> Self {
        Self { secret: hmac::Key::new(hmac::HMAC_SHA256, &seed.0.to_le_bytes()) }
    }

    /// Returns the sealed value of the leaf for a key.
    fn close(&self, key: Vec<u8>) -> Result<String, CredentialError> {
        let sealed = self.encrypt(key).ok_or(CredentialError::SealingFailed)?;
        Ok(STANDARD.encode([SEALED, sealed.as_slice()].concat()))
    }

    /// Returns the key in the value of a leaf, which may be sealed or not.
    pub(crate) fn open(&self, value: &str) -> Result<Vec<u8>, CredentialError> {
        let bytes = binary(value);
        match bytes.strip_prefix(SEALED) {
            Some(sealed) => self.decrypt(sealed).ok_or(CredentialError::ForeignSeal),
            None => Ok(bytes),
        }
    }

    /// Returns the nonce, followed by the ciphertext and its tag.
    fn encrypt(&self, mut data: Vec<u8>) -> Option<Vec<u8>> {
        // The nonce follows from the data, so that an edit with the same key changes nothing.
        let digest = hmac::sign(&self.secret, &[b"nonce", data.as_slice()].concat());
        let nonce_bytes = digest.as_ref().first_chunk::<NONCE_LEN>()?;
        let nonce = Nonce::assume_unique_for_key(*nonce_bytes);

        self.cipher()?.seal_in_place_append_tag(nonce, Aad::empty(), &mut data).ok()?;
        Some([nonce_bytes.as_slice(), data.as_slice()].concat())
    }

    fn decrypt(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce_bytes, ciphertext) = sealed.split_first_chunk::<NONCE_LEN>()?;
        let nonce = Nonce::assume_unique_for_key(*nonce_bytes);

        let mut data = ciphertext.to_vec();
        let plaintext = self.cipher()?.open_in_place(nonce, Aad::empty(), &mut data).ok()?;
        Some(plaintext.to_vec())
    }

    fn cipher(&self) -> Option<LessSafeKey> {
        let bytes = hmac::sign(&self.secret, b"key");
        let key = UnboundKey::new(&CHACHA20_POLY1305, bytes.as_ref()).ok()?;
        Some(LessSafeKey::new(key))
    }
}

#[cfg(test)]
mod tests {
    use super::{KeyLeafs, Seed};
    use crate::credentials::testing::assert_outcome;
    use quorate_model::document::read_fragment;
    use quorate_model::yang::libyang::compile_for_test;

    const MODEL: &str = "module ietf-netconf-server { namespace urn:s; prefix s;
        container netconf-server { container tcp-server-parameters {
        leaf local-port { type uint16; } container keepalives { presence on; } } } }";

    #[track_caller]
    fn check(setting: &str, expected: Result<(), &str>) {
        let schema = compile_for_test(&[("ietf-netconf-server", MODEL)]);
        let xml = format!(
            "<netconf-server xmlns='urn:s' xmlns:nc='urn:ietf:params:xml:ns:netconf:base:1.0'>\
             <tcp-server-parameters>{setting}</tcp-server-parameters></netconf-server>"
        );
        let mut edit = read_fragment(&xml, &schema).unwrap();
        let result = KeyLeafs::from_schema(&schema).seal(&schema, Seed(1), &mut edit);
        assert_outcome(result.map_err(|error| error.message), expected);
    }

    #[test]
    fn a_setting_without_effect_can_only_be_removed() {
        check("<local-port>830</local-port>", Ok(()));
        check("<keepalives/>", Err("keepalives is not supported"));
        check("<keepalives nc:operation='remove'/>", Ok(()));
    }
}
