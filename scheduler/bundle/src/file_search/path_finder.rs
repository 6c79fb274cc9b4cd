//! Finds the paths that a script's code opens, because these files have to be sent to the pods. For `open(file)`, this
//! looks for all strings that the variable `file` can contain. Each of them counts as a possible path.
//!
//! Fields with the same name count as the same field, such as `a.path` and `b.path`. So this finds some paths that the
//! script never opens. Most of them do no harm, because no such file exists.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use crate::file_search::code_path::CodePath;
use crate::parsed_code::module::Module;
use crate::parsed_code::value::Value;

/// A variable or field with more possible values than this counts as unknown. In minified code, a name such as `e` can
/// have thousands of values, which reveal nothing about the files that the script opens.
const MAX_PATHS: usize = 1000;

/// Finds the possible paths of a value in the script's code.
pub struct PathFinder<'a> {
    modules: &'a [Module],
    /// The variables that the user passes to the script with `-e`.
    variables: &'a HashMap<String, String>,
    script_directory: &'a Path,
    /// The names that have been looked up already, with their possible paths.
    paths_of_names: HashMap<&'a str, BTreeSet<CodePath<'a>>>,
}

impl<'a> PathFinder<'a> {
    pub fn new(
        modules: &'a [Module],
        variables: &'a HashMap<String, String>,
        script_directory: &'a Path,
    ) -> Self {
        Self { modules, variables, script_directory, paths_of_names: HashMap::new() }
    }

    /// All possible paths of a value.
    ///
    /// `module_directory`: the directory of the module whose code contains the value.
    pub fn paths(
        &mut self,
        value: &'a Value,
        module_directory: &'a Path,
    ) -> BTreeSet<CodePath<'a>> {
        match value {
            Value::Text(text) => BTreeSet::from([CodePath::known(text, module_directory)]),
            Value::Named(name) => {
                let mut paths = self.paths_of_name(name);
                // The name may be a field of `__ENV` that the user sets, such as `USERS` with `-e USERS=users.csv`.
                if let Some(value) = self.variables.get(name) {
                    let directories = [self.script_directory, module_directory];
                    paths.extend(directories.map(|directory| CodePath::known(value, directory)));
                }
                if paths.is_empty() {
                    // The code does not show the value of this name, such as `__ENV.TMINUS_INDEX`.
                    return BTreeSet::from([CodePath::unknown(module_directory)]);
                }
                paths
            }
            Value::OneOf(values) => values
                .iter()
                .flat_map(|alternative| self.paths(alternative, module_directory))
                .collect(),
            Value::Joined(parts) => self.joined_paths(parts, module_directory),
        }
    }

    /// All paths that `parts` can form when joined, as in `directory + '/' + file`.
    fn joined_paths(
        &mut self,
        parts: &'a [Value],
        module_directory: &'a Path,
    ) -> BTreeSet<CodePath<'a>> {
        // Start with an empty path, and append one part at a time.
        let mut joined_paths = BTreeSet::from([CodePath::known("", module_directory)]);
        for part in parts {
            let mut paths_of_part = self.paths(part, module_directory);
            let combinations = joined_paths.len() * paths_of_part.len();
            if paths_of_part.is_empty() || combinations > MAX_PATHS {
                // Treat this part like `*` in a shell pattern. The other parts may still narrow down the files.
                paths_of_part = BTreeSet::from([CodePath::unknown(module_directory)]);
            }
            joined_paths = join_each(&joined_paths, &paths_of_part);
        }
        joined_paths
    }

    /// All possible paths of a variable, field or function with this name, in any module. Empty if they are unknown.
    fn paths_of_name(&mut self, name: &'a str) -> BTreeSet<CodePath<'a>> {
        if let Some(paths) = self.paths_of_names.get(name) {
            return paths.clone();
        }
        // Mark the name as unknown while it is being looked up. Otherwise, `path = path + '.csv'` would make this
        // function recurse forever.
        self.paths_of_names.insert(name, BTreeSet::new());

        let mut paths = BTreeSet::new();
        for module in self.modules {
            // These are all values that this module's code gives to the name.
            let Some(values) = module.values.get(name) else {
                continue;
            };
            for value in values {
                paths.extend(self.paths(value, &module.directory));
                if paths.len() > MAX_PATHS {
                    // The name stays marked as unknown.
                    return BTreeSet::new();
                }
            }
        }
        self.paths_of_names.insert(name, paths.clone());
        paths
    }
}

/// Appends each of the ends to each of the starts.
fn join_each<'a>(
    starts: &BTreeSet<CodePath<'a>>,
    ends: &BTreeSet<CodePath<'a>>,
) -> BTreeSet<CodePath<'a>> {
    starts
        .iter()
        .flat_map(|start| ends.iter().map(|end| start.followed_by(end)))
        .collect()
}

#[cfg(test)]
mod tests {
    use oxc_span::SourceType;

    use super::*;
    use crate::parsed_code::env_helpers::Helpers;

    #[test]
    fn a_path_of_the_user_may_start_at_the_module_that_reads_it() {
        let variables = HashMap::from([("USERS".to_owned(), "../users.csv".to_owned())]);
        let file = Path::new("/load/lib/users.js");
        let code = "open(__ENV.USERS || '../users.csv')";
        let modules = [Module::new(file, SourceType::mjs(), code, &variables, &Helpers::default())];
        let mut finder = PathFinder::new(&modules, &variables, Path::new("/load"));
        let paths = finder.paths(&modules[0].used_paths[0], &modules[0].directory);
        assert!(paths.contains(&CodePath::known("../users.csv", Path::new("/load/lib"))));
    }

    /// In the expected paths, `*` is an unknown part.
    #[test]
    fn the_code_is_followed_from_what_it_opens_to_the_texts() {
        for (code, expected) in [
            // What reads a file
            (
                "import a from './a.js'; import './b.js'; export * from './c.js'; export { d } from './d.js'",
                "./a.js ./b.js ./c.js ./d.js",
            ),
            ("await import('./a.js'); require('./b.js'); log('c')", "./a.js ./b.js"),
            ("open('a.csv', 'b'); 'b.csv'; // open('c.csv')", "a.csv"),
            ("client.load(['proto'], 'a.proto', 'b.proto')", "a.proto b.proto"),
            ("if (open) { open(/'\"/, 'a') } else open(`it's a \\`.csv`)", "it's a `.csv"),
            // Through variables and fields
            ("const a = 'a.csv'\nconst b = 'b.csv'\nopen(a)", "a.csv"),
            ("const a: string = c ? 'a.csv' : 'b.csv', d = 'd.csv'; open(a!)", "a.csv b.csv"),
            ("const a = {users: 'a.csv', note: 'b.csv'}; open(a.users)", "a.csv"),
            ("const a = {de: 'a.csv', fr: 'b.csv'}; open(a[__ENV.COUNTRY])", "a.csv b.csv"),
            ("const { users: a } = {users: 'a.csv'}; open(a)", "a.csv"),
            (
                "function a() { const b = 'a.csv' } function c() { const b = 'b.csv'; open(b) }",
                "b.csv",
            ),
            ("for (const a of ['a.csv', 'b.csv']) open(a); log('c')", "a.csv b.csv"),
            ("if (a === 'b.csv') { open(a) }", ""),
            // In parts
            ("const a = './a/'; open(a + 'b' + '.csv'); open(`${a}c`)", "./a/b.csv ./a/c"),
            ("open(`a/${b}/c-${d}.json`); open('a/' + b)", "a/* a/*/c-*.json"),
            ("let a = 'a'; a = a + '.csv'; open(a)", "*.csv a"),
            // Through functions
            ("const read = async (a, b) => open(a); log('b'); read('a.csv')", "a.csv"),
            ("function read(a: string): User[] { return open(a) }; read('a.csv')", "a.csv"),
            ("const path = (a) => `${a}.csv`; open(path('a')); log('b')", "a a.csv"),
            ("function path() { log('b'); return 'a.csv' }; open(path())", "a.csv"),
            ("const a = { read(b) { open(b) } }; a.read('a.csv')", "a.csv"),
            ("class A { read(b) { open(b) } }; new A().read('a.csv')", "a.csv"),
            ("class A { constructor(b) { open(b) } }; new A('a.csv')", "a.csv"),
            ("class A { b = 'a.csv'; read() { open(this.b) } }", "a.csv"),
            ("function read(a = 'a.csv') { open(a) }; read()", "a.csv"),
            ("log('c'); ['a.csv', 'b.csv'].map(a => open(a))", "a.csv b.csv"),
            ("const all = ['a.csv'];\nall.slice(1).map((a) => open(a)); 'b'", "a.csv"),
            ("each(['a.csv'], (a) => { open(a) }); each", "a.csv"),
            // Variables of the user
            ("open(__ENV.DATA); __ENV.TOKEN", "data.csv"),
            ("const { DATA } = __ENV; open(`a/${DATA}`)", "a/data.csv"),
            (
                "const { OTHER = 'a.csv' } = __ENV; open(OTHER); open(__ENV['DATA'])",
                "a.csv data.csv",
            ),
        ] {
            let file = Path::new("/load/main.ts");
            let variables = HashMap::from([
                ("DATA".to_owned(), "data.csv".to_owned()),
                ("TOKEN".to_owned(), "token.txt".to_owned()),
            ]);
            let no_helpers = Helpers::default();
            let modules = [Module::new(file, SourceType::ts(), code, &variables, &no_helpers)];
            let mut finder = PathFinder::new(&modules, &variables, Path::new("/load"));
            let mut paths = BTreeSet::new();
            for value in &modules[0].used_paths {
                for path in finder.paths(value, &modules[0].directory) {
                    paths.insert(path.texts.join("*"));
                }
            }
            // A completely unknown path matches no files.
            paths.remove("*");
            let paths: Vec<_> = paths.into_iter().collect();
            assert_eq!(paths.join(" "), expected, "{code}");
        }
    }
}
