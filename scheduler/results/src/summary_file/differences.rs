//! The rows of a comparison in `summary.json`.

use std::fmt;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::differences::difference::Difference;

#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub enum Differences {
    OfRun(Vec<Difference>),
    OfSearch(Box<Difference>),
}

// The derived code would buffer all rows, of which a history can have a million.
impl<'de> Deserialize<'de> for Differences {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(RowsVisitor)
    }
}

struct RowsVisitor;

impl<'de> Visitor<'de> for RowsVisitor {
    type Value = Differences;

    fn expecting(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str("a row, or a list of rows")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, rows: A) -> Result<Differences, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(rows)).map(Differences::OfRun)
    }

    fn visit_map<A: MapAccess<'de>>(self, row: A) -> Result<Differences, A::Error> {
        Box::deserialize(MapAccessDeserializer::new(row)).map(Differences::OfSearch)
    }
}
