//! For `#[serde(with)]`: compresses a long list or map, so that its report still fits into a Lease.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use crate::measurements::{deflate, inflate};

/// A list with at most this many items stays readable.
const FEW_ITEMS: usize = 50;
/// Without a maximum, a small forged text could fill the memory of `tminus`.
const MAX_JSON_BYTES: u64 = 1 << 20;

#[derive(Deserialize)]
#[serde(untagged)]
enum SentList<List> {
    Plain(List),
    Packed(String),
}

pub fn serialize<'a, List: Serialize, S: Serializer>(
    list: &'a List,
    serializer: S,
) -> Result<S::Ok, S::Error>
where
    &'a List: IntoIterator,
{
    if list.into_iter().count() <= FEW_ITEMS {
        return list.serialize(serializer);
    }
    let json = serde_json::to_vec(list).map_err(ser::Error::custom)?;
    deflate(&json)
        .map_err(ser::Error::custom)?
        .serialize(serializer)
}

pub fn deserialize<'de, List: DeserializeOwned, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<List, D::Error> {
    match SentList::deserialize(deserializer)? {
        SentList::Plain(list) => Ok(list),
        SentList::Packed(packed) => {
            let json = inflate(&packed, MAX_JSON_BYTES).map_err(de::Error::custom)?;
            serde_json::from_slice(&json).map_err(de::Error::custom)
        }
    }
}
