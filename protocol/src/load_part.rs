//! The fraction of a script's load that the runners generate. `--find-limit` runs the same script repeatedly, each time
//! with a different fraction, which k6 gets as an execution segment.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A larger denominator would slow k6 down, because it builds a table with that many rows for its execution segments.
pub(crate) const MAX_DENOMINATOR: u64 = 100_000;

/// A fraction such as 3/16, greater than 0 and at most 1. It is not a float, because k6 uses exact fractions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct LoadPart {
    pub numerator: u64,
    pub denominator: u64,
}

impl LoadPart {
    pub const WHOLE: Self = Self { numerator: 1, denominator: 1 };

    /// The part as a number: 0.25 for 1/4.
    pub fn share(self) -> f64 {
        self.numerator as f64 / self.denominator as f64
    }

    /// The part that has this many of all VUs, and at least one.
    pub fn from_vus(own_vus: f64, all_vus: u64) -> Self {
        Self::near(own_vus.max(1.0) / all_vus as f64, 1e-9)
    }

    /// What k6 makes of this part, because it divides a load by whole VUs. Unchanged if it gets none of them.
    pub fn in_whole_vus(self, all_vus: u64) -> Self {
        let own_vus = vus_in_part(all_vus as f64, self.share());
        if own_vus == 0.0 { self } else { Self::from_vus(own_vus, all_vus) }
    }

    /// Returns the fraction with the smallest denominator that is close enough to `share`.
    ///
    /// `tolerance`: the largest relative error of the result, such as 0.005.
    pub fn near(share: f64, tolerance: f64) -> Self {
        let lowest_share = share * (1.0 - tolerance);
        let highest_share = share * (1.0 + tolerance);
        for denominator in 1..MAX_DENOMINATOR {
            let lowest_numerator = lowest_share * denominator as f64;
            let highest_numerator = highest_share * denominator as f64;
            // This denominator fits if a positive whole number lies between the two.
            let whole_numerator = lowest_numerator.ceil().max(1.0);
            if whole_numerator <= highest_numerator {
                // The fraction must not exceed 1, even if `share` does.
                let numerator = (whole_numerator as u64).min(denominator);
                return Self { numerator, denominator };
            }
        }
        // No fraction is close enough, which happens if `share` is tiny. Use the smallest fraction that is allowed.
        Self { numerator: 1, denominator: MAX_DENOMINATOR }
    }
}

impl fmt::Display for LoadPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.numerator, self.denominator)
    }
}

impl FromStr for LoadPart {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let usage = "write a fraction up to 1, such as 3/16";
        // A plain `1` is read as `1/1`.
        let (before_slash, after_slash) = text.split_once('/').unwrap_or((text, "1"));
        let numerator: u64 = before_slash.trim().parse().map_err(|_error| usage)?;
        let denominator: u64 = after_slash.trim().parse().map_err(|_error| usage)?;
        let is_in_range = 0 < numerator && numerator <= denominator;
        if is_in_range && denominator <= MAX_DENOMINATOR {
            Ok(Self { numerator, denominator })
        } else {
            Err(usage)
        }
    }
}

impl TryFrom<String> for LoadPart {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<LoadPart> for String {
    fn from(part: LoadPart) -> Self {
        part.to_string()
    }
}

/// How many of these VUs k6 gives to an execution segment of this size, if one other segment has the rest.
pub fn vus_in_part(all_vus: f64, part: f64) -> f64 {
    // The larger segment gets the first VU, and the others are dealt out evenly. The margin covers rounding errors.
    let share_of_other_vus = (all_vus - 1.0) * part;
    if part >= 0.5 {
        1.0 + (share_of_other_vus + 1e-9).floor()
    } else {
        (share_of_other_vus - 1e-9).ceil().abs()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_simplest_fraction_that_is_close_enough_is_found() {
        for (share, expected) in [
            (1.0, "1/1"),
            (0.0625, "1/16"),
            (0.1768, "3/17"),
            (0.998, "1/1"),
            (0.000_001, "1/100000"),
        ] {
            let part = LoadPart::near(share, 0.005);
            assert_eq!(part.to_string(), expected);
            assert_eq!(expected.parse(), Ok(part));
        }
        for text in ["0/4", "5/4", "1/0", "a", "1/1000000", "-1/2", ""] {
            assert!(text.parse::<LoadPart>().is_err(), "{text}");
        }
    }
}
