//! k6 makes its export from the very object that handleSummary() got. If that function has removed a part of it, the
//! export may fail, and k6 then writes none of the script's files either.

/// Whether code seems to delete or replace the summary's metrics or groups. This only looks at words.
pub fn changes_summary(code: &str) -> bool {
    let deleted = code
        .split("delete ")
        .skip(1)
        .filter_map(|rest| rest.split(ends_operand).next());
    let assigned = code
        .match_indices('=')
        .filter(|(position, _)| !code[position + 1..].starts_with('='))
        .filter_map(|(position, _)| code[..position].trim_end().rsplit(ends_operand).next());
    deleted.chain(assigned).any(is_part_of_summary)
}

fn ends_operand(char: char) -> bool {
    char.is_whitespace() || ";,(){}=!<>".contains(char)
}

/// `data.root_group`, `data.metrics` or `data.metrics[name]`, but not a value inside a metric.
fn is_part_of_summary(operand: &str) -> bool {
    let path: Vec<_> = operand
        .split(['.', '['])
        .map(|key| key.trim_matches([']', '\'', '"']))
        .collect();
    match path[..] {
        ["this" | "exports", ..] => false,
        [_, "root_group", ..] | [_, "metrics"] | [_, "metrics", _] => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_writing_to_the_metrics_or_groups_is_a_change() {
        for (code, is_change) in [
            ("delete data.root_group;", true),
            ("delete data['root_group']", true),
            ("if (short) data.root_group = undefined", true),
            ("d.metrics={a:d.metrics.http_reqs}", true),
            ("{ data.metrics[name] = null }", true),
            ("delete data.metrics.iterations", true),
            ("delete data.setup_data; print(data.root_group)", false),
            ("const metrics = data.metrics; this.metrics = {}", false),
            ("data.metrics.a === undefined || data.metrics.b!=null", false),
            ("data.metrics.checks.values.percent = 100", false),
        ] {
            assert_eq!(changes_summary(code), is_change, "{code}");
        }
    }
}
