//! Finds out whether a script picks data by a number such as `__VU`, as in `users[__VU - 1]`.
//!
//! This is no parser. It follows the number through variables, parameters and return values, by their names alone.

/// Through how many names a number is followed.
const MAX_NAMES: usize = 20;
/// How many bytes before a name are searched for what is done with it.
const MAX_EXPRESSION_LEN: usize = 200;
/// The methods of a list that take an index.
const PICKING_METHODS: [&str; 2] = ["at", "slice"];
/// What can stand before brackets whose value is still the number. Plain brackets have no word.
const KEEPING_WORDS: [&str; 10] = [
    "", "return", "Number", "parseInt", "abs", "ceil", "floor", "max", "min", "round",
];

/// What the code does with a value in one place.
enum Use<'a> {
    Picks,
    /// A variable, a parameter or a function of this name gets the value.
    Becomes(&'a str),
}

/// Whether the number, or one that is calculated from it, is an index. `code` must have no comments.
pub fn picks_by<'a>(code: &'a str, number: &'a str) -> bool {
    let mut names = vec![number];
    for followed in 0..MAX_NAMES {
        let Some(&name) = names.get(followed) else {
            break;
        };
        for position in positions_of(code, name) {
            match use_at(code, position) {
                Some(Use::Picks) => return true,
                Some(Use::Becomes(next)) if !next.is_empty() && !names.contains(&next) => {
                    names.push(next);
                }
                _ => {}
            }
        }
    }
    false
}

/// Where the code has this name as a whole word.
fn positions_of<'a>(code: &'a str, name: &'a str) -> impl Iterator<Item = usize> {
    let positions = code.match_indices(name).map(|(position, _name)| position);
    positions.filter(|position| {
        !code[..*position].ends_with(is_in_name)
            && !code[position + name.len()..].starts_with(is_in_name)
    })
}

/// Reads backwards from a value to the bracket, `=` or `return` that takes it. None if it is used in any other way,
/// such as in a text or a comparison.
fn use_at(code: &str, position: usize) -> Option<Use<'_>> {
    let mut open_brackets = 0;
    let mut commas = 0;
    for (at, char) in code[..position]
        .char_indices()
        .rev()
        .take(MAX_EXPRESSION_LEN)
    {
        let before = &code[..at];
        match char {
            ')' | ']' => open_brackets += 1,
            '(' | '[' if open_brackets > 0 => open_brackets -= 1,
            _ if open_brackets > 0 => {}
            ',' => commas += 1,
            '[' => return is_list_of_data(code, before).then_some(Use::Picks),
            '(' if PICKING_METHODS.contains(&last_word(before)) => return Some(Use::Picks),
            '(' if KEEPING_WORDS.contains(&last_word(before)) => commas = 0,
            '(' => return parameter(code, last_word(before), commas).map(Use::Becomes),
            // An arrow function's name stands for what it returns.
            '=' if code[at..].starts_with("=>") => {}
            '=' if before.ends_with(['=', '!', '<', '>']) => return None,
            '=' => return Some(Use::Becomes(assigned_name(before))),
            ' ' if last_word(before) == "return" => {
                return function_around(before).map(Use::Becomes);
            }
            '{' | '}' | ';' => return None,
            // An argument before the value may be a text.
            '\'' | '"' | '`' if commas == 0 => return None,
            _ => {}
        }
    }
    None
}

/// Whether a `[` after this code reads from a list, and not from one that each VU fills for itself, as in
/// `tokens[__VU] = login()`.
fn is_list_of_data(code: &str, before: &str) -> bool {
    let list = last_word(before);
    if list.is_empty() {
        return before.ends_with([')', ']', '.']);
    }
    let is_written_at = |position: usize| {
        let index_and_rest = code[position + list.len()..].strip_prefix('[');
        let after_index = index_and_rest.and_then(|rest| rest.split_once(']'));
        after_index.is_some_and(|(_index, rest)| begins_with_assignment(rest))
    };
    !positions_of(code, list).any(is_written_at)
}

fn begins_with_assignment(code: &str) -> bool {
    let operator = code.trim_start().trim_start_matches(['|', '?', '+']);
    operator.starts_with('=') && !operator.starts_with("==")
}

/// The name of a function's parameter, counted from 0. None if the code does not define the function.
fn parameter<'a>(code: &'a str, function: &str, index: usize) -> Option<&'a str> {
    let definitions = [format!("function {function}("), format!("const {function} = (")];
    let (_before, from_parameters) = definitions.iter().find_map(|text| code.split_once(text))?;
    let (parameters, _body) = from_parameters.split_once(')')?;
    Some(first_word(parameters.split(',').nth(index)?))
}

/// The name of the last function that begins in this code.
fn function_around(before: &str) -> Option<&str> {
    let keyword = before.rfind("function ");
    let arrow = before.rfind("=> {");
    if arrow > keyword {
        let (up_to_name, _parameters) = before[..arrow?].rsplit_once(" = ")?;
        return Some(assigned_name(up_to_name));
    }
    before[keyword?..].strip_prefix("function ").map(first_word)
}

/// `row` for the code before the `=` in `const row = …` and `const row: number = …`.
fn assigned_name(before: &str) -> &str {
    let before = before.trim_end();
    last_word(before.strip_suffix(": number").unwrap_or(before))
}

fn first_word(code: &str) -> &str {
    code.trim_start()
        .split(|char| !is_in_name(char))
        .next()
        .unwrap_or_default()
}

fn last_word(code: &str) -> &str {
    code.rsplit(|char| !is_in_name(char))
        .next()
        .unwrap_or_default()
}

fn is_in_name(char: char) -> bool {
    char.is_alphanumeric() || char == '_' || char == '$'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_picks_data_if_it_ends_up_in_an_index() {
        for (code, expected) in [
            ("users[__VU - 1]", true),
            ("data.users[(__VU - 1) % data.users.length].name", true),
            ("get(`/${users[Math.floor(__VU / 2)]}`)", true),
            ("load()?.[sizes[0] * __VU]", true),
            ("users.slice(0, __VU * 10)", true),
            ("const vu = __VU - 1\nconst row: number = vu * 3 + __ITER\nrows[row]", true),
            ("function pick(kind, n) { return users[n] } pick('a', __VU)", true),
            ("const pick = (list, n) => list[n]; pick(users, __VU)", true),
            ("function own() { return __VU - 1 } users[own()]", true),
            ("const own = () => { return __VU - 1 }; users[own()]", true),
            ("const own = () => __VU - 1; users[own()]", true),
            ("console.log(`[VU ${__VU}] ok`, __VU, users[0])", false),
            ("console.log('VU[' + __VU + ']')", false),
            ("const id = `${__VU}-${__ITER}`; orders[id]", false),
            ("const res = post(url, { vu: __VU }); texts[res.status]", false),
            ("if (__VU === 1) prepare(users[0]); sleep(__VU % 3)", false),
            ("const pair = [__VU, __ITER]; send(pair[0])", false),
            ("tokens[__VU] = login(); get(tokens[__VU])", false),
            ("if (!tokens[__VU]) tokens[__VU]=login()", false),
            ("tokens[__VU] ??= login()", false),
            ("if (users[__VU] === undefined) fail()", true),
            ("function log(n, i) { texts[i] } log(__VU, 0)", false),
            ("users[MAX__VUS]", false),
        ] {
            assert_eq!(picks_by(code, "__VU"), expected, "{code}");
        }
    }
}
