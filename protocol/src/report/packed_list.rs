//! For `#[serde(with)]`: compresses a long list, so that its report still fits into a Lease.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use crate::measurements::{deflate, inflate};

/// A list with at most this many items stays readable.
const FEW_ITEMS: usize = 50;
/// Without a maximum, a small forged text could fill the memory of `tminus`.
const MAX_JSON_BYTES: u64 = 1 << 20;

#[derive(Deserialize)]
#[serde(untagged)]
enum SentList<T> {
    Plain(Vec<T>),
    Packed(String),
}

pub fn serialize<T: Serialize, S: Serializer>(
    list: &[T],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    if list.len() <= FEW_ITEMS {
        return list.serialize(serializer);
    }
    let json = serde_json::to_vec(list).map_err(ser::Error::custom)?;
    deflate(&json)
        .map_err(ser::Error::custom)?
        .serialize(serializer)
}

pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    match SentList::deserialize(deserializer)? {
        SentList::Plain(list) => Ok(list),
        SentList::Packed(packed) => {
            let json = inflate(&packed, MAX_JSON_BYTES).map_err(de::Error::custom)?;
            serde_json::from_slice(&json).map_err(de::Error::custom)
        }
    }
}
