//! Finds the environment variables that a module reads through k6's `__ENV`.

use std::collections::{BTreeMap, BTreeSet};

use oxc_ast::ast::*;
use oxc_ast_visit::{Visit, walk};

use crate::bindings::ENVIRONMENT;
use crate::module::{Module, helpers_of};

/// The names in a module's code that may be those of environment variables.
#[derive(Default)]
pub struct EnvNames {
    /// From `__ENV.TARGET`, `__ENV['TARGET']` and `const { TARGET } = __ENV`.
    certain: BTreeSet<String>,
    /// Whether `__ENV` is used in another way, as in `__ENV[name]` or `const env = __ENV`.
    has_other_use: bool,
    /// All strings and names of fields. With such a use in any module, each of them may be a variable.
    possible: BTreeSet<String>,
}

impl EnvNames {
    pub fn from_program(program: &Program) -> Self {
        let mut names = Self::default();
        names.visit_program(program);
        names
    }
}

/// Whether a variable makes a difference to a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Certain,
    Possible,
}

/// The variables that a script with these modules may read.
pub fn variables_of(modules: &[Module]) -> BTreeMap<String, Effect> {
    let has_other_use = modules.iter().any(|module| module.env_names.has_other_use);
    let helpers = helpers_of(modules);
    let mut variables = BTreeMap::new();
    for module in modules {
        let names = &module.env_names;
        for name in names.certain.iter().chain(module.calls.variables(&helpers)) {
            variables.insert(name.clone(), Effect::Certain);
        }
        if has_other_use {
            for name in &names.possible {
                variables.entry(name.clone()).or_insert(Effect::Possible);
            }
        }
    }
    variables
}

impl<'a> Visit<'a> for EnvNames {
    fn visit_member_expression(&mut self, field: &MemberExpression<'a>) {
        let name = field
            .static_property_name()
            .map(|name| name.display().to_string());
        if name.is_some() && field.object().is_specific_id(ENVIRONMENT) {
            self.certain.extend(name);
            return;
        }
        self.possible.extend(name);
        walk::walk_member_expression(self, field);
    }

    fn visit_variable_declarator(&mut self, variable: &VariableDeclarator<'a>) {
        if let BindingPattern::ObjectPattern(object) = &variable.id {
            let names = object
                .properties
                .iter()
                .filter_map(|field| field.key.static_name());
            let names = names.map(|name| name.display().to_string());
            if variable
                .init
                .as_ref()
                .is_some_and(|value| value.is_specific_id(ENVIRONMENT))
            {
                self.certain.extend(names);
                // Default values may read more variables.
                self.visit_binding_pattern(&variable.id);
                return;
            }
            self.possible.extend(names);
        }
        walk::walk_variable_declarator(self, variable);
    }

    fn visit_identifier_reference(&mut self, reference: &IdentifierReference<'a>) {
        self.has_other_use |= reference.name == ENVIRONMENT;
    }

    fn visit_string_literal(&mut self, text: &StringLiteral<'a>) {
        self.possible.insert(text.value.display().to_string());
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;
    use std::path::Path;

    use oxc_span::SourceType;

    use super::*;
    use crate::env_helpers::Helpers;

    /// The variables that a script certainly reads. It may import `./config.ts`.
    fn certain_variables(config: &str, script: &str) -> String {
        let modules =
            [("/load/config.ts", config), ("/load/main.ts", script)].map(|(file, code)| {
                Module::new(
                    Path::new(file),
                    SourceType::ts(),
                    code,
                    &HashMap::new(),
                    &Helpers::default(),
                )
            });
        assert!(!modules.iter().any(|module| module.has_syntax_error), "{config} {script}");
        let mut variables = variables_of(&modules);
        variables.retain(|_name, effect| *effect == Effect::Certain);
        variables.into_keys().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_literal_that_a_helper_uses_as_a_key_is_a_variable() {
        for code in [
            "const env = (name, fallback) => __ENV[name] ?? fallback; env('A', 'B')",
            "env(`A`); function env(name: string) { return (__ENV as any)?.[name as string] }",
            "const env = function (fallback, name = 'C') { return __ENV[name] }; env('B', 'A')",
            "const all = __ENV; const env = (name) => all[name]; env('A')",
            "const env = (n) => __ENV[n]; const int = (d, n) => Number(env(n)) || d; int('B', 'A')",
            "const config = { get(name) { return __ENV[name] } }; config.get('A'); config.set('B')",
            "class Config { static get = (name) => __ENV[name] }; Config.get('A')",
            "class C { get(n) { return __ENV[n] } int(n) { return +this.get(n) } }; new C().int('A')",
            "(() => { function e(t) { return __ENV[t] } e('A') })(); (() => { const e = log; e('B') })()",
            "const env = (name) => __ENV[name] ?? env(name); env('A')",
        ] {
            assert_eq!(certain_variables("", code), "A", "{code}");
        }
    }

    #[test]
    fn a_helper_may_be_in_another_module() {
        for (export, script) in [
            ("export const get = env", "import { get as read } from './config.ts'; read('A')"),
            (
                "export function int(n) { env(n) }",
                "import * as c from './config.ts'; c.int('A')",
            ),
            ("export { env as get }", "import { get } from './config.ts'; get('A')"),
            (
                "export default env",
                "import a from './config.ts'; import b from './b.ts'; a('A'); b('B')",
            ),
            ("export default function (n) { env(n) }", "import a from './config.ts'; a('A')"),
            (
                "export default env",
                "export { default as get } from './config.ts'; import { get } from './main.ts'; get('A')",
            ),
            ("module.exports = { env }", "const { env: a } = require('./config.ts'); a('A')"),
            ("module.exports = env", "const a = require('./config.ts'); a('A')"),
            ("exports.get = env", "var c = require('./config.ts'); (0, c.get)('A')"),
            ("export { env }; env('A')", "function env(name) { log(name) }; env('B')"),
        ] {
            let config = format!("const env = (name) => __ENV[name]; {export}");
            assert_eq!(certain_variables(&config, script), "A", "{export}; {script}");
        }
    }

    #[test]
    fn any_other_literal_is_only_a_guess() {
        for code in [
            "const env = (name) => __ENV['SHOP_' + name]; env('A')",
            "const env = (name) => __ENV[name.toLowerCase()]; env('A')",
            "function env(name) { name = `SHOP_${name}`; return __ENV[name] }; env('A')",
            "function set(name, value) { __ENV[name] = value }; set('A', 'B')",
            "const get = (name) => settings[name]; get('A'); log(__ENV)",
            "const env = (name) => __ENV[name]; function f(env) { env('A') }; env(...list, 'B')",
            "function env(name) { return list.map((name) => __ENV[name]) }; env('A')",
            "const name = 'A'; __ENV[name]",
            "import secrets from 'k6/secrets'; const c = { get: (n) => __ENV[n] }; secrets.get('A')",
        ] {
            assert_eq!(certain_variables("", code), "", "{code}");
        }
    }
}
