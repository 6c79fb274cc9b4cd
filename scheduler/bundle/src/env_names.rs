//! Finds the environment variables that a module reads through k6's `__ENV`.

use std::collections::BTreeSet;

use oxc_ast::ast::*;
use oxc_ast_visit::{Visit, walk};

use crate::bindings::ENVIRONMENT;

/// The names in a module's code that may be those of environment variables.
#[derive(Default)]
pub struct EnvNames {
    /// From `__ENV.TARGET`, `__ENV['TARGET']` and `const { TARGET } = __ENV`.
    pub certain: BTreeSet<String>,
    /// Whether `__ENV` is used in another way, as in `__ENV[name]` or `const env = __ENV`.
    pub has_other_use: bool,
    /// All strings and names of fields. With such a use in any module, each of them may be a variable.
    pub possible: BTreeSet<String>,
}

impl EnvNames {
    pub fn from_program(program: &Program) -> Self {
        let mut names = Self::default();
        names.visit_program(program);
        names
    }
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
