//! Reads the numbers that JSON cannot write.

use serde::{Deserialize, Deserializer};

/// JSON has `null` for a number that is not finite.
pub(crate) fn number_or_nan<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or(f64::NAN))
}
