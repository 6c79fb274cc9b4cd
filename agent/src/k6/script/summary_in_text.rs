//! Searches the text of a module that cannot be parsed for changes to handleSummary()'s data. Single words would not do,
//! because any large bundle has `metrics` and `delete`.

/// Whether code seems to replace a metric, or to remove more than single metrics.
pub fn has_change(code: &str) -> bool {
    let is_needed =
        |operand| matches!(part_of_summary(operand), Some(Part::Structure | Part::Values));
    let is_irreplaceable =
        |operand| matches!(part_of_summary(operand), Some(Part::Structure | Part::Metric));
    deleted_operands(code).any(is_needed)
        || assigned_operands(code).any(is_irreplaceable)
        || code
            .match_indices("handleSummary")
            .any(|(start, _)| deletes_computed_key(&code[start..]))
}

enum Part {
    /// `data.root_group` or `data.metrics`
    Structure,
    /// `data.metrics[name]`
    Metric,
    /// `metric.values`
    Values,
}

fn deleted_operands(code: &str) -> impl Iterator<Item = &str> {
    code.split("delete ")
        .skip(1)
        .filter_map(|rest| rest.split(ends_operand).next())
}

fn assigned_operands(code: &str) -> impl Iterator<Item = &str> {
    code.match_indices('=')
        .filter(|(position, _)| !code[position + 1..].starts_with('='))
        .filter_map(|(position, _)| code[..position].trim_end().rsplit(ends_operand).next())
}

fn ends_operand(char: char) -> bool {
    char.is_whitespace() || ";,(){}=!<>".contains(char)
}

fn part_of_summary(operand: &str) -> Option<Part> {
    let path: Vec<_> = operand
        .split(['.', '['])
        .map(|key| key.trim_matches([']', '\'', '"']))
        .collect();
    match path[..] {
        ["this" | "exports", ..] => None,
        [_, "root_group", ..] | [_, "metrics"] => Some(Part::Structure),
        [_, "metrics", _] => Some(Part::Metric),
        [_, .., "values"] => Some(Part::Values),
        _ => None,
    }
}

/// Whether a function has a `delete data[key]` on its first parameter. `function`: the code from its name on.
fn deletes_computed_key(function: &str) -> bool {
    let mut words = function.split(|char| ends_operand(char) || char == ':');
    let Some(parameter) =
        words.find(|word| !matches!(*word, "" | "async" | "function" | "handleSummary"))
    else {
        return false;
    };
    deleted_operands(up_to_end_of_block(function))
        .filter_map(|operand| operand.strip_prefix(parameter)?.strip_prefix('['))
        .any(|key| !key.starts_with(['\'', '"']))
}

/// Other functions often have a parameter of the same name.
fn up_to_end_of_block(code: &str) -> &str {
    let mut depth = 0;
    for (position, char) in code.char_indices() {
        match char {
            '{' => depth += 1,
            '}' if depth > 1 => depth -= 1,
            '}' => return &code[..position],
            _ => {}
        }
    }
    code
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
            ("delete data.metrics", true),
            ("delete metric.values", true),
            ("row.values = []; delete metric.values.min", false),
            ("delete data.metrics.iterations; delete copy.metrics[name]", false),
            ("function handleSummary(data) { if (a) { b() } delete data[key] }", true),
            ("const handleSummary = async (all: Data) => { delete all[keys[0]] }", true),
            ("exports.handleSummary=function(d){for(k of l)delete d[k]}", true),
            (
                "function handleSummary(data) { delete data['setup_data']; delete data2[key] }",
                false,
            ),
            (
                "function handleSummary(data) {} function order(data) { delete data[key] }",
                false,
            ),
            ("delete data.setup_data; print(data.root_group)", false),
            ("const metrics = data.metrics; this.metrics = {}", false),
            ("data.metrics.a === undefined || data.metrics.b!=null", false),
            ("data.metrics.checks.values.percent = 100", false),
        ] {
            assert_eq!(has_change(code), is_change, "{code}");
        }
    }
}
