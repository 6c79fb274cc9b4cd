//! Finds the files that a script imports and opens, by reading its code. The code does not run.
//!
//! If k6 is installed on this machine, `k6 archive` lists the files that the first runner opens. This module then only
//! adds those that other runners may open instead, such as `users-1.csv`. Without k6, this module finds all files.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use model::{Error, on_file};
use oxc_span::SourceType;
use program::{K6Command, read_text};

use crate::directory_of;
use crate::file_checks::project::Project;
use crate::file_search::code_path::{CodePath, matching_files};
use crate::file_search::path_finder::PathFinder;
use crate::parsed_code::env_helpers::Helpers;
use crate::parsed_code::module::{Module, helpers_of, is_proto, is_url};
use crate::parsed_code::read_variables::{Effect, variables_of};
use crate::parsed_code::value::Value;

/// A script whose code is searched for files.
pub struct ScriptCode<'a> {
    script: &'a Path,
    /// The script's repository, or the script's own directory.
    project: &'a Project,
    /// The variables that the user passes to the script with `-e`. Such a variable can be a path, as in
    /// `open(__ENV.USERS)`, or part of a path, as in `${__ENV.COUNTRY}.json`.
    variables: HashMap<String, String>,
}

#[derive(Default)]
pub struct CodeFacts {
    /// The k6 extensions that the script imports, such as `k6/x/faker`.
    pub extensions: BTreeSet<String>,
    pub imports_urls: bool,
    /// Whether searching the code may miss a file: it computes a path that leaves no clue, as in `open(settings.file)`,
    /// or it hands `open` or a path to code that cannot be followed.
    pub may_open_other_files: bool,
    /// Whether it opens an absolute path that this machine does not have, such as that of a mounted Secret.
    pub opens_file_of_pod: bool,
    /// The environment variables that the script may read.
    pub variables: BTreeMap<String, Effect>,
    /// Why k6 will probably not be able to load the script.
    pub mistake: Option<String>,
}

/// Which of the paths in the code to look up.
#[derive(Clone, Copy, PartialEq)]
enum WantedPaths {
    All,
    /// Only paths that are partly unknown until the script runs, such as `data/${country}.json`.
    WithUnknownPart,
}

impl<'a> ScriptCode<'a> {
    /// `script`: the absolute path of the script.
    pub fn new(script: &'a Path, project: &'a Project, k6: &K6Command) -> Self {
        let variables = k6
            .values("env")
            .into_iter()
            .filter_map(|variable| variable.split_once('='))
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        Self { script, project, variables }
    }

    /// The script, and the files that its code and the imported modules may open.
    pub fn opened_files(&self) -> Result<BTreeSet<PathBuf>, Error> {
        // Whether `-e` overrides the default in `env('KEY', './client.key')` shows only once all modules are found.
        let with_defaults = self.follow_code(&Helpers::default())?;
        self.follow_code(&self.helpers_in(&with_defaults)?)
    }

    fn follow_code(&self, helpers: &Helpers) -> Result<BTreeSet<PathBuf>, Error> {
        let mut files = BTreeSet::from([self.script.to_owned()]);
        let mut modules = self.read_modules(&files, helpers)?;
        loop {
            let mut new_files = self.files_opened_by(&modules, WantedPaths::All);
            new_files.retain(|file| !files.contains(file));
            if new_files.is_empty() {
                return Ok(files);
            }
            // Search all modules again, because a new one may open more files, or set a variable whose value an earlier
            // module opens.
            modules.extend(self.read_modules(&new_files, helpers)?);
            files.extend(new_files);
        }
    }

    /// The files that the runners after the first one may open. For the path `users-${__ENV.TMINUS_INDEX}.csv`, these
    /// are `users-0.csv`, `users-1.csv`, and all other files with matching names.
    ///
    /// `files_of_first`: the files that the first runner opens.
    pub fn files_of_other_runners(
        &self,
        files_of_first: &BTreeSet<PathBuf>,
    ) -> Result<BTreeSet<PathBuf>, Error> {
        let modules = self.read_modules(files_of_first, &self.helpers_in(files_of_first)?)?;
        // If a path is fully known, all runners open the same file, and `files_of_first` contains it.
        Ok(self.files_opened_by(&modules, WantedPaths::WithUnknownPart))
    }

    /// What the code shows about the script besides its files.
    ///
    /// `files`: the script and the files that it opens.
    pub fn facts(&self, files: &BTreeSet<PathBuf>) -> Result<CodeFacts, Error> {
        let modules = self.read_modules(files, &self.helpers_in(files)?)?;
        let mut facts = CodeFacts { variables: variables_of(&modules), ..CodeFacts::default() };
        let paths = self.paths_in(&modules, |module| &module.used_paths);
        facts.imports_urls = paths.iter().any(|path| is_url(path.known_start()));
        facts.opens_file_of_pod = paths.iter().any(|path| {
            let start = Path::new(path.known_start());
            start.is_absolute() && !start.exists()
        });
        facts.may_open_other_files = self.opens_unknown_files(&modules)
            || self.hands_on_other_files(&modules, files)
            || modules.iter().any(Module::hands_on_open);
        for module in &modules {
            if module.has_syntax_error {
                facts.mistake = Some("its code has a syntax error".to_owned());
            }
            for import in &module.imports {
                if import.starts_with("k6/x/") {
                    facts.extensions.insert(import.clone());
                }
                if import.starts_with('.') && !module.directory.join(import).is_file() {
                    facts.mistake = Some(format!("it imports {import:?}, which does not exist"));
                }
            }
        }
        Ok(facts)
    }

    fn helpers_in(&self, files: &BTreeSet<PathBuf>) -> Result<Helpers, Error> {
        Ok(helpers_of(&self.read_modules(files, &Helpers::default())?))
    }

    /// Whether a module from a URL gets the path of a file that is not among `files`.
    fn hands_on_other_files(&self, modules: &[Module], files: &BTreeSet<PathBuf>) -> bool {
        let no_proto_directories = BTreeSet::new();
        let paths = self.paths_in(modules, |module| &module.arguments_for_urls);
        let mut handed_on = paths
            .iter()
            .flat_map(|path| self.existing_files_for(path, &no_proto_directories));
        handed_on.any(|file| !files.contains(&file))
    }

    /// All paths that these values of the modules can be.
    fn paths_in<'m>(
        &'m self,
        modules: &'m [Module],
        values_of: fn(&Module) -> &[Value],
    ) -> BTreeSet<CodePath<'m>> {
        let mut finder = PathFinder::new(modules, &self.variables, directory_of(self.script));
        let mut paths = BTreeSet::new();
        for module in modules {
            for value in values_of(module) {
                paths.extend(finder.paths(value, &module.directory));
            }
        }
        paths
    }

    fn opens_unknown_files(&self, modules: &[Module]) -> bool {
        let mut finder = PathFinder::new(modules, &self.variables, directory_of(self.script));
        let proto_directories = self.proto_directories(modules, &mut finder);
        let has_file =
            |path: &CodePath| !self.existing_files_for(path, &proto_directories).is_empty();
        for module in modules {
            for expression in &module.used_paths {
                let paths = finder.paths(expression, &module.directory);
                let is_computed = paths.is_empty() || paths.iter().any(CodePath::has_unknown_part);
                let has_url = paths.iter().any(|path| is_url(path.known_start()));
                let is_in_pod = paths.iter().any(|path| self.is_passed_path_of_pod(path));
                if is_computed && !has_url && !is_in_pod && !paths.iter().any(has_file) {
                    return true;
                }
            }
        }
        false
    }

    /// Whether a path begins with an absolute one from `-e`, such as `KEY=/keys/client.key`.
    fn is_passed_path_of_pod(&self, path: &CodePath) -> bool {
        self.variables
            .values()
            .any(|value| value.starts_with('/') && path.known_start().starts_with(value))
    }

    /// The files that these modules import and open.
    fn files_opened_by(&self, modules: &[Module], wanted: WantedPaths) -> BTreeSet<PathBuf> {
        let mut finder = PathFinder::new(modules, &self.variables, directory_of(self.script));
        let proto_directories = self.proto_directories(modules, &mut finder);
        let mut files = BTreeSet::new();
        for module in modules {
            for expression in &module.used_paths {
                // An expression in the code, such as a variable, may evaluate to several paths.
                for path in finder.paths(expression, &module.directory) {
                    if wanted == WantedPaths::All || path.has_unknown_part() {
                        files.extend(self.existing_files_for(&path, &proto_directories));
                    }
                }
            }
        }
        files
    }

    /// The directories where the script's gRPC clients look for `.proto` files. In the code, their paths are relative
    /// to the script's directory.
    fn proto_directories<'m>(
        &self,
        modules: &'m [Module],
        finder: &mut PathFinder<'m>,
    ) -> BTreeSet<PathBuf> {
        let mut directories = BTreeSet::new();
        for module in modules {
            for expression in &module.proto_directories {
                for path in finder.paths(expression, &module.directory) {
                    // Use only the known start of the path: `protos/` for `protos/${version}`.
                    directories.insert(directory_of(self.script).join(path.known_start()));
                }
            }
        }
        directories
    }

    /// The existing files that a path in the code may refer to.
    fn existing_files_for(
        &self,
        path: &CodePath,
        proto_directories: &BTreeSet<PathBuf>,
    ) -> Vec<PathBuf> {
        // k6 resolves an `import` path from the module's directory, and an `open()` path from there or from the
        // script's directory.
        let mut directories = vec![path.module_directory, directory_of(self.script)];
        let is_proto_file = path.known_start().ends_with(".proto");
        if is_proto_file {
            for directory in proto_directories {
                directories.push(directory);
            }
        }
        let mut files: Vec<_> = directories
            .into_iter()
            .flat_map(|directory| matching_files(directory, path))
            .collect();
        if path.has_unknown_part() {
            // Outside the project, a path such as `../../${name}` could match private files on this machine.
            files.retain(|file| self.project.contains(file));
        }
        files
    }

    /// Parses the code and `.proto` files, which can refer to other files. Skips data files, such as `users.csv`.
    fn read_modules(
        &self,
        files: &BTreeSet<PathBuf>,
        helpers: &Helpers,
    ) -> Result<Vec<Module>, Error> {
        let mut modules = Vec::new();
        for file in files {
            if let Some(language) = self.language_of(file) {
                let code = read_text(file).map_err(on_file(file))?;
                modules.push(Module::new(file, language, &code, &self.variables, helpers));
            } else if is_proto(file) {
                modules.push(Module::from_proto(file, &read_text(file).map_err(on_file(file))?));
            }
        }
        Ok(modules)
    }

    /// The language of a file that contains JavaScript or TypeScript. `None` for other files.
    fn language_of(&self, file: &Path) -> Option<SourceType> {
        let language = SourceType::from_path(file).ok();
        if language.is_none() && file == self.script {
            // k6 runs the script as JavaScript, whatever its extension is.
            return Some(SourceType::mjs());
        }
        language
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use std::ffi::OsString;

    use program::guessed_k6::read_command;
    use tempfile::TempDir;

    use super::*;

    /// Creates the repository `shop`, whose scripts are in `shop/load`, and a file outside the repository.
    fn create_files() -> TempDir {
        let directory = tempfile::tempdir().unwrap();
        for (name, content) in [
            ("shop/.git/config", ""),
            ("shop/load/users.csv", ""),
            ("shop/load/data/de.json", ""),
            ("shop/load/data/fr.json", ""),
            ("shop/load/data/fr/users.csv", ""),
            ("shop/load/.env", ""),
            ("shop/load/k6", ""),
            (
                "shop/load/lib/read.ts",
                "export const read = (path: string) => open(path); open('./local.csv');",
            ),
            ("shop/load/lib/local.csv", ""),
            (
                "shop/load/lib/default.js",
                "export default function (path) { return open(path) }",
            ),
            (
                "shop/load/lib/env.js",
                "export const env = (name, other) => __ENV[name] ?? other",
            ),
            ("shop/shared/shop.js", "import 'k6/http'; // open('../kubeconfig')"),
            ("shop/shared/users.csv", ""),
            (
                "shop/protos/shop.proto",
                "syntax = \"proto3\";\nimport public \"types/money.proto\";",
            ),
            ("shop/protos/types/money.proto", "import \"google/protobuf/empty.proto\";"),
            ("other/users.csv", ""),
        ] {
            let path = directory.path().join(name);
            fs::create_dir_all(directory_of(&path)).unwrap();
            fs::write(path, content).unwrap();
        }
        directory
    }

    /// The files that a script with this code opens, without the script itself.
    fn opened_files(directory: &TempDir, code: &str) -> BTreeSet<PathBuf> {
        let script = directory.path().join("shop/load/main.js");
        fs::write(&script, code).unwrap();
        let words =
            "k6 run -e COUNTRY=de -e USERS=../shared/users.csv -e KEY=/keys/a -e EMPTY= main.js"
                .split(' ');
        let k6 = read_command(words.map(OsString::from).collect());
        let project = Project::for_script(&script, &[]);
        let script_code = ScriptCode::new(&script, &project, &k6);
        let mut files = script_code.opened_files().unwrap();
        assert!(files.remove(&script), "the script itself is missing");
        files
    }

    #[test]
    fn only_what_the_code_imports_and_opens_comes_along() {
        let directory = create_files();
        let absolute_path = directory
            .path()
            .join("other/users.csv")
            .display()
            .to_string();
        for (code, expected) in [
            ("import '../shared/shop.js'", "shop/shared/shop.js"),
            ("open('../shared/users.csv')", "shop/shared/users.csv"),
            ("open('.env')", "shop/load/.env"),
            ("open('data')", ""),
            ("import 'k6'; require('k6'); await import('k6')", ""),
            ("open('k6')", "shop/load/k6"),
            (
                "import { read } from './lib/read.ts'; read('../shared/users.csv')",
                "shop/load/lib/local.csv shop/load/lib/read.ts shop/shared/users.csv",
            ),
            (
                "import get, { read as other } from './lib/default.js'; get('users.csv')",
                "shop/load/lib/default.js shop/load/users.csv",
            ),
            ("log('users.csv', `data/de.json`); // open('users.csv')", ""),
            // With variables
            ("open(`data/${__ENV.COUNTRY}.json`)", "shop/load/data/de.json"),
            ("open(__ENV.USERS)", "shop/shared/users.csv"),
            (
                "open('data/' + country + '.json')",
                "shop/load/data/de.json shop/load/data/fr.json",
            ),
            ("open(`data/${country}/users.csv`)", "shop/load/data/fr/users.csv"),
            ("open(`data/${country}/us${a}-${b}.csv`)", ""),
            ("open(`data/${country}/us${a}r${b}.csv`)", "shop/load/data/fr/users.csv"),
            ("open(`data/${file}`); open(file)", ""),
            // Outside the repository
            ("open('../../other/users.csv')", "other/users.csv"),
            ("open(`../../other/users${number}.csv`)", ""),
            // ABSOLUTE is the absolute path of that file. In a pod, k6 looks for it among the pod's own files.
            ("open('ABSOLUTE')", ""),
            // gRPC
            (
                "client.load(['../protos'], 'shop.proto')",
                "shop/protos/shop.proto shop/protos/types/money.proto",
            ),
            (
                "client.load([], '../protos/types/money.proto')",
                "shop/protos/types/money.proto",
            ),
        ] {
            let mut names = Vec::new();
            let code = code.replace("ABSOLUTE", &absolute_path);
            for file in opened_files(&directory, &code) {
                let name = file.strip_prefix(directory.path()).unwrap();
                names.push(name.display().to_string());
            }
            assert_eq!(names.join(" "), expected, "{code}");
        }
    }

    #[test]
    fn a_default_is_not_needed_if_its_variable_is_passed() {
        let directory = create_files();
        let default = directory.path().join("shop/load/users.csv");
        for code in [
            "open(__ENV.KEY || 'users.csv')",
            "open((__ENV['KEY']) ?? 'users.csv')",
            "open(__ENV.OTHER || __ENV.KEY || 'users.csv')",
            "open(__ENV.OTHER ?? __ENV.KEY ?? 'users.csv')",
            "open(`${__ENV.KEY || '.'}/users.csv`)",
            "__ENV.KEY || open('users.csv')",
            "open(__ENV.KEY ? __ENV.KEY : 'users.csv')",
            "open(__ENV.KEY === undefined ? 'users.csv' : __ENV.KEY)",
            "open(typeof __ENV.KEY !== 'undefined' ? __ENV.KEY : 'users.csv')",
            "const key = __ENV.KEY || 'none'; open('/keys/a' === key ? key : 'users.csv')",
            "if (__ENV.KEY && __ENV.COUNTRY) { open(__ENV.KEY) } else { open('users.csv') }",
            "if (!__ENV.KEY) open('users.csv')",
            "const files = { key: __ENV.KEY || 'users.csv' }; open(files.key)",
            "const { KEY = 'users.csv' } = __ENV; open(KEY)",
            "const { KEY: path } = __ENV; open(path || 'users.csv')",
            "const env = __ENV; open(env.KEY || 'users.csv')",
            "import { env } from './lib/env.js'; open(env('KEY', 'users.csv'))",
            "const read = (name, path) => open(__ENV[name] || path); read('KEY', 'users.csv')",
            "function env(n, d) { if (!(n in __ENV)) return d; return __ENV[n] }; open(env('KEY', 'users.csv'))",
            "function env(n, d) { const v = __ENV[n]; return v === undefined ? d : v.trim() }; open(env('KEY', 'users.csv'))",
        ] {
            assert!(!opened_files(&directory, code).contains(&default), "{code}");
            let not_passed = code.replace("KEY", "CERT");
            assert!(opened_files(&directory, &not_passed).contains(&default), "{not_passed}");
        }
    }

    #[test]
    fn a_file_that_may_still_be_opened_is_needed() {
        let directory = create_files();
        for (code, file) in [
            ("open(__ENV.EMPTY || 'users.csv')", "load/users.csv"),
            ("open(settings.KEY || 'users.csv')", "load/users.csv"),
            (
                "const list = (n, all) => __ENV[n] ? __ENV[n].split(',') : all; list('KEY', ['users.csv']).map((f) => open(f))",
                "load/users.csv",
            ),
            ("__ENV.KEY = other; open(__ENV.KEY || 'users.csv')", "load/users.csv"),
            ("open(__ENV.KEY || 'users.csv'); open('users.csv')", "load/users.csv"),
            ("__ENV.KEY && open('users.csv')", "load/users.csv"),
            ("open(__ENV.KEY && __ENV.OTHER ? 'a' : 'users.csv')", "load/users.csv"),
            ("open(__ENV.COUNTRY > 'a' ? 'users.csv' : 'a')", "load/users.csv"),
            (
                "let path = __ENV.KEY; path = other; open(path || 'users.csv')",
                "load/users.csv",
            ),
            (
                "const read = (name, path) => __ENV[name] && open(path); read('KEY', 'users.csv')",
                "load/users.csv",
            ),
            (
                "const pick = (n, on, off) => __ENV[n] === 'a' ? on : off; open(pick('KEY', 'a', 'users.csv'))",
                "load/users.csv",
            ),
            (
                "const file = (n, other) => known[__ENV[n]] || other; open(file('KEY', 'users.csv'))",
                "load/users.csv",
            ),
            (
                "function ifSet(n, path) { if (__ENV[n]) return path }; open(ifSet('KEY', 'users.csv'))",
                "load/users.csv",
            ),
            (
                "import { env } from './lib/env.js'; env('KEY', open('users.csv'))",
                "load/users.csv",
            ),
            ("open(__ENV.USERS || 'users.csv')", "shared/users.csv"),
            (
                "import { env } from './lib/env.js'; open(env('USERS', 'users.csv'))",
                "shared/users.csv",
            ),
        ] {
            let file = directory.path().join("shop").join(file);
            assert!(opened_files(&directory, code).contains(&file), "{code}");
        }
    }

    #[test]
    fn the_variables_that_the_code_reads_are_known() {
        let directory = create_files();
        let script = directory.path().join("shop/load/main.js");
        for (code, expected) in [
            ("get(__ENV.A, __ENV['B'], other.C, 'D'); // __ENV.E", "A B"),
            ("const { A, B: b = __ENV.C } = __ENV; log('D')", "A B C"),
            ("const env = __ENV; env.A; const { B } = env", "A B"),
            ("const read = (name) => __ENV[name]; read('A')", "A"),
        ] {
            fs::write(&script, code).unwrap();
            let k6 = read_command(vec!["k6".into()]);
            let project = Project::for_script(&script, &[]);
            let facts = ScriptCode::new(&script, &project, &k6).facts(&[script.clone()].into());
            let variables = facts.unwrap().variables;
            let names: Vec<_> = variables.into_keys().collect();
            assert_eq!(names.join(" "), expected, "{code}");
        }
    }

    #[test]
    fn a_module_from_a_url_opens_other_files_only_if_it_is_told_to() {
        let directory = create_files();
        let script = directory.path().join("shop/load/main.js");
        for (code, expected) in [
            (
                "import { id } from 'https://a/b.js'; id('order', `${a}`); log('users.csv')",
                false,
            ),
            ("import csv from 'https://a/b.js'; csv.parse(open('users.csv'))", false),
            ("const ids = require('https://a/b.js'); ids.next()", false),
            ("const LIB = 'https://a'; require(`${LIB}/${version}/b.js`)", false),
            ("import 'https://a/b.js'; open(JSON.parse(text).file)", true),
            ("import { read } from 'https://a/b.js'; read(open)", true),
            ("import { read } from 'https://a/b.js'; read({ file: 'users.csv' })", true),
            ("var lib = wrap(require('https://a/b.js')); (0, lib.read)('users.csv')", true),
            ("import { Rows } from 'https://a/b.js'; new Rows(`data/${country}.json`)", true),
        ] {
            let mut files = opened_files(&directory, code);
            files.insert(script.clone());
            let k6 = read_command(vec!["k6".into()]);
            let project = Project::for_script(&script, &[]);
            let facts = ScriptCode::new(&script, &project, &k6).facts(&files);
            let facts = facts.unwrap();
            assert!(facts.imports_urls, "{code}");
            assert_eq!(facts.may_open_other_files, expected, "{code}");
        }
    }

    #[test]
    fn other_runners_may_open_other_files_than_the_first() {
        let directory = create_files();
        let load = directory.path().join("shop/load");
        let script = load.join("main.js");
        let code = "open(`data/${country}.json`); open(`lib/${__ENV.NAME}.csv`); open('users.csv')";
        fs::write(&script, code).unwrap();
        let k6 = read_command(["k6", "run", "-e", "NAME=local"].map(OsString::from).into());
        let project = Project::for_script(&script, &[]);
        let script_code = ScriptCode::new(&script, &project, &k6);
        let files = script_code
            .files_of_other_runners(&[load.join("data/de.json"), script.clone()].into())
            .unwrap();
        assert_eq!(files, [load.join("data/de.json"), load.join("data/fr.json")].into());
    }
}
