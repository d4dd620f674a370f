//! One difference in a change of the configuration.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

/// A list entry or container that differs, or an item: see [`Subscription`](crate::Subscription).
///
/// `T` is your type for its content. An entry is whole, and has the default values in use.
#[derive(Debug, Clone, Default, Deserialize)]
#[non_exhaustive]
pub struct Entry<T = Value> {
    /// Its path, with all keys.
    pub path: String,
    /// The keys of the list entries around it.
    #[serde(default)]
    pub keys: Map<String, Value>,
    /// The content before the change, unless the node is new.
    #[serde(alias = "old")]
    pub before: Option<T>,
    /// The content after the change, unless the node is deleted.
    #[serde(alias = "new")]
    pub after: Option<T>,
    /// True if the entry has moved in a list that the user orders.
    #[serde(default)]
    pub moved: bool,
    /// True if the entry comes because of [`Client::lost`](crate::Client::lost).
    #[serde(default)]
    pub lost: bool,
    /// Set for a new or moved entry of such a list. It contains the path of the entry before it,
    /// or `None` for the first one.
    #[serde(default, deserialize_with = "even_if_null")]
    pub previous: Option<Option<String>>,
    /// Set if this is an item.
    #[serde(rename = "op")]
    pub operation: Option<ItemOperation>,
    /// The default value that applies now, if this is the item of a deleted leaf.
    pub default: Option<T>,
}

/// The way in which an item differs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ItemOperation {
    /// The node is new.
    Created,
    /// The node is gone, with everything below it.
    Deleted,
    /// The leaf has another value.
    Modified,
    /// The entry has another place in its list.
    Moved,
    /// A default value comes into use, or goes out of use.
    Default,
}

/// An entry whose content is still text, which takes far less memory than a `Value`.
pub(crate) type RawEntry = Entry<Box<RawValue>>;

/// The reason why content does not fit a type, with the place in the content.
pub(crate) type TypeError = serde_path_to_error::Error<serde_json::Error>;

/// The effect of an entry or item on the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Effect {
    Create,
    Modify,
    Delete,
}

impl RawEntry {
    pub(crate) fn effect(&self) -> Effect {
        match (self.operation, &self.before, &self.after) {
            (Some(ItemOperation::Deleted), ..) | (None | Some(ItemOperation::Default), _, None) => {
                Effect::Delete
            }
            (Some(ItemOperation::Created), ..) | (None, None, _) => Effect::Create,
            _ => Effect::Modify,
        }
    }

    /// Converts the content to the type that a function takes.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<Entry<T>, TypeError> {
        let parse =
            |content: Option<&RawValue>| content.map(serde_path_to_error::deserialize).transpose();

        Ok(Entry {
            path: self.path.clone(),
            keys: self.keys.clone(),
            before: parse(self.before.as_deref())?,
            after: parse(self.after.as_deref())?,
            moved: self.moved,
            lost: self.lost,
            previous: self.previous.clone(),
            operation: self.operation,
            default: parse(self.default.as_deref())?,
        })
    }
}

fn even_if_null<'a, D: Deserializer<'a>>(from: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(from).map(Some)
}
