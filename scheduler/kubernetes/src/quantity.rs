//! Kubernetes quantities, such as `500m` for half a CPU, and `512Mi` for half a GiB of memory.

/// Each suffix with its factor.
const FACTORS: [(&str, f64); 16] = [
    ("", 1.0),
    ("n", 1e-9),
    ("u", 1e-6),
    ("m", 1e-3),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
    ("P", 1e15),
    ("E", 1e18),
    ("Ki", 1024.0),
    ("Mi", 1_048_576.0),
    ("Gi", 1_073_741_824.0),
    ("Ti", 1_099_511_627_776.0),
    ("Pi", 1_125_899_906_842_624.0),
    ("Ei", 1_152_921_504_606_846_976.0),
];

/// Parses `500m` as 0.5. `None` if Kubernetes would reject the text.
pub fn parse_quantity(text: &str) -> Option<f64> {
    let (digits, suffix) = split_off_suffix(text);
    for (known_suffix, factor) in FACTORS {
        if suffix == known_suffix {
            let number: f64 = digits.parse().ok()?;
            return Some(number * factor);
        }
    }
    // In `1e3` or `1E3`, what looks like a suffix is part of the number.
    let is_exponent = suffix.starts_with(['e', 'E']);
    if is_exponent { text.parse().ok() } else { None }
}

/// Multiplies a quantity: 200 times `2Gi` is `400Gi`. `None` if Kubernetes would reject the text.
pub fn multiply(text: &str, times: u64) -> Option<String> {
    // Parse the text only to reject an invalid suffix, as in `2GB`.
    parse_quantity(text)?;
    let (digits, suffix) = split_off_suffix(text);
    let number: f64 = digits.parse().ok()?;
    // Round to thousandths, because 200 times 1.1 is 220.00000000000003 in floating point.
    let thousandths = (number * times as f64 * 1000.0).round();
    let product = thousandths / 1000.0;
    Some(format!("{product}{suffix}"))
}

/// Splits `500m` into `500` and `m`.
fn split_off_suffix(text: &str) -> (&str, &str) {
    let suffix_start = text.find(|character| !is_part_of_number(character));
    text.split_at(suffix_start.unwrap_or(text.len()))
}

fn is_part_of_number(character: char) -> bool {
    character.is_ascii_digit() || ".+-".contains(character)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_read_as_kubernetes_reads_them() {
        for (text, expected) in [
            ("2", Some(2.0)),
            ("0.5", Some(0.5)),
            ("500m", Some(0.5)),
            ("128Mi", Some(134_217_728.0)),
            ("1G", Some(1e9)),
            ("1e3", Some(1000.0)),
            ("10k", Some(10_000.0)),
            ("", None),
            ("Mi", None),
            ("2 Gi", None),
            ("2GB", None),
            ("infinity", None),
            ("einhalb", None),
        ] {
            assert_eq!(parse_quantity(text), expected, "{text}");
        }
    }

    #[test]
    fn a_product_keeps_the_unit() {
        for (text, expected) in [
            ("2", Some("400")),
            ("2Gi", Some("400Gi")),
            ("500m", Some("100000m")),
            ("1.1", Some("220")),
            ("1e3", Some("200e3")),
            ("2GB", None),
        ] {
            assert_eq!(multiply(text, 200).as_deref(), expected, "{text}");
        }
    }
}
