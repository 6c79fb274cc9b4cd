//! Formats numbers, durations and sizes as k6 does. Also formats counts, such as `6 runners`.

/// A second and a minute in milliseconds.
const SECOND: f64 = 1e3;
const MINUTE: f64 = 60.0 * SECOND;

/// `8.41ms`, `1.2s` or `2m5s`
pub fn duration_text(milliseconds: f64) -> String {
    // The first range that matches applies, so they go from the shortest duration to the longest.
    match milliseconds.abs() {
        0.0 => "0s".to_owned(),
        ..1.0 => format!("{}µs", number_text(1e3 * milliseconds)),
        ..SECOND => format!("{}ms", number_text(milliseconds)),
        ..MINUTE => format!("{}s", number_text(milliseconds / SECOND)),
        _ => {
            let total_seconds = (milliseconds / SECOND).round() as u64;
            let hours = total_seconds / 3600;
            let minutes = total_seconds / 60 % 60;
            let seconds = total_seconds % 60;
            if hours == 0 {
                format!("{minutes}m{seconds}s")
            } else {
                format!("{hours}h{minutes}m{seconds}s")
            }
        }
    }
}

/// A duration with three digits, for tables and sentences: `8.41ms`, `315ms` or `4.98s`.
pub fn short_duration_text(milliseconds: f64) -> String {
    if milliseconds <= 0.0 || milliseconds >= MINUTE {
        return duration_text(milliseconds);
    }
    let last_digit = 10f64.powf(milliseconds.log10().floor() - 2.0);
    duration_text((milliseconds / last_digit).round() * last_digit)
}

/// A share from 0 to 1 as `12.34%`. It is `0.00%` only for none, and `100.00%` only for all.
pub fn percent_text(share: f64) -> String {
    let mut percent = 100.0 * share;
    if 0.0 < share && share < 1.0 {
        percent = percent.clamp(0.01, 99.99);
    }
    format!("{percent:.2}%")
}

/// How far a clock is off: `30s ahead`, or `2m5s behind` for a negative number.
pub fn ahead_or_behind(seconds_ahead: f64) -> String {
    let direction = if seconds_ahead < 0.0 { "behind" } else { "ahead" };
    format!("{} {direction}", duration_text(SECOND * seconds_ahead.abs()))
}

/// A time after the start as a stopwatch shows it: `0:21` or `1:02:03`.
pub fn clock_text(second: i64) -> String {
    let hours = second / 3600;
    let minutes = second / 60 % 60;
    let seconds = second % 60;
    if hours == 0 {
        format!("{minutes}:{seconds:02}")
    } else {
        format!("{hours}:{minutes:02}:{seconds:02}")
    }
}

/// `3.2 MB`
pub fn bytes_text(value: f64) -> String {
    let mut amount = value;
    let mut unit = "B";
    for larger_unit in ["kB", "MB", "GB", "TB"] {
        if amount < 1e3 {
            break;
        }
        amount /= 1e3;
        unit = larger_unit;
    }
    format!("{} {unit}", number_text(amount))
}

/// `0.1234`, `8.41`, `114.5` or `1235`: the larger the number, the fewer decimals. Trailing zeros are left out.
pub fn number_text(value: f64) -> String {
    if value.fract() == 0.0 {
        return format!("{value:.0}");
    }
    let decimals = match value.abs() {
        ..1.0 => 4,
        ..100.0 => 2,
        ..1000.0 => 1,
        _ => 0,
    };
    let text = format!("{value:.decimals$}");
    // Trim only zeros that are decimals, or `1200` would become `12`.
    if text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    } else {
        text
    }
}

/// To 0.25, 2.5 or 43
pub fn rounded(value: f64) -> f64 {
    let factor = match value {
        ..1.0 => 100.0,
        ..10.0 => 10.0,
        _ => 1.0,
    };
    (factor * value).round() / factor
}

/// `1 runner`, `6 runners`
pub fn counted(count: usize, noun: &str) -> String {
    if count == 1 {
        format!("1 {noun}")
    } else {
        format!("{count} {noun}s")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_duration_has_three_digits() {
        for (milliseconds, text) in [
            (0.0, "0s"),
            (0.39163, "392µs"),
            (8.414, "8.41ms"),
            (67.24, "67.2ms"),
            (314.5, "315ms"),
            (999.7, "1s"),
            (4981.0, "4.98s"),
            (125_000.0, "2m5s"),
        ] {
            assert_eq!(short_duration_text(milliseconds), text);
        }
    }

    #[test]
    fn a_share_is_all_or_nothing_only_if_it_is() {
        for (share, text) in [
            (0.0, "0.00%"),
            (1e-9, "0.01%"),
            (0.5, "50.00%"),
            (1.0 - 1e-9, "99.99%"),
            (1.0, "100.00%"),
        ] {
            assert_eq!(percent_text(share), text);
        }
    }

    #[test]
    fn values_look_as_in_k6() {
        for (milliseconds, text) in [
            (0.0, "0s"),
            (0.62122, "621.2µs"),
            (8.4123, "8.41ms"),
            (114.5, "114.5ms"),
            (12_345.6, "12.35s"),
            (75_000.0, "1m15s"),
            (7_384_000.0, "2h3m4s"),
        ] {
            assert_eq!(duration_text(milliseconds), text);
        }
        for (size, text) in [(22_134.0, "22.13 kB"), (7.0, "7 B"), (4.2e9, "4.2 GB")] {
            assert_eq!(bytes_text(size), text);
        }
    }
}
