//! Finds the environment variables that a module reads through k6's `__ENV`.

use std::collections::BTreeSet;

use oxc_ast::ast::*;
use oxc_ast_visit::{Visit, walk};

use crate::parsed_code::bindings::ENVIRONMENT;
use crate::parsed_code::syntax::name_of;

/// The names in a module's code that may be those of environment variables.
#[derive(Default)]
pub struct EnvNames {
    /// From `__ENV.TARGET`, `__ENV['TARGET']` and `const { TARGET } = __ENV`.
    pub certain: BTreeSet<String>,
    /// Whether `__ENV` is copied, spread or passed on, as in `const env = __ENV` and `{ ...__ENV }`.
    pub is_handed_on: bool,
    /// Whether it is used in yet another way, as in `__ENV[name]` and `name in __ENV`.
    pub has_other_use: bool,
    /// The names of all fields that the code defines or uses, except those of Node's `process.env`.
    pub fields: BTreeSet<String>,
    /// All strings, and the names of the fields that the code uses.
    pub possible: BTreeSet<String>,
}

impl EnvNames {
    pub fn from_program(program: &Program) -> Self {
        let mut names = Self::default();
        names.visit_program(program);
        names
    }

    /// Visits an expression whose value is only tested, and so goes nowhere.
    fn visit_tested(&mut self, expression: &Expression) {
        match expression.without_parentheses() {
            tested if is_env(tested) => self.has_other_use = true,
            Expression::LogicalExpression(both) => {
                self.visit_tested(&both.left);
                self.visit_tested(&both.right);
            }
            other => self.visit_expression(other),
        }
    }
}

/// Each method handles the syntax shown in its comment.
impl<'a> Visit<'a> for EnvNames {
    /// `__ENV.TARGET`, `__ENV[name]` or `config.TARGET`
    fn visit_member_expression(&mut self, field: &MemberExpression<'a>) {
        let is_of_env = is_env(field.object());
        let Some(name) = field.static_property_name() else {
            if is_of_env && let MemberExpression::ComputedMemberExpression(computed) = field {
                self.has_other_use = true;
                self.visit_expression(&computed.expression);
            } else {
                walk::walk_member_expression(self, field);
            }
            return;
        };
        let name = name.display().to_string();
        if is_of_env {
            self.certain.insert(name);
            return;
        }
        if name == ENVIRONMENT {
            // `globalThis.__ENV`
            self.is_handed_on = true;
        } else if !is_process_env(field.object()) {
            self.fields.insert(name.clone());
        }
        self.possible.insert(name);
        walk::walk_member_expression(self, field);
    }

    /// `const { TARGET, ...rest } = __ENV`, and the same with any other object
    fn visit_variable_declarator(&mut self, variable: &VariableDeclarator<'a>) {
        let BindingPattern::ObjectPattern(object) = &variable.id else {
            walk::walk_variable_declarator(self, variable);
            return;
        };
        let names = object
            .properties
            .iter()
            .filter_map(|field| name_of(&field.key));
        let value = variable.init.as_ref();
        if value.is_some_and(is_env) {
            self.certain.extend(names);
            self.is_handed_on |= object.rest.is_some();
            // Default values may read more variables.
            self.visit_binding_pattern(&variable.id);
        } else if value.is_some_and(is_process_env) {
            self.possible.extend(names);
            for field in &object.properties {
                self.visit_binding_pattern(&field.value);
            }
        } else {
            self.possible.extend(names);
            walk::walk_variable_declarator(self, variable);
        }
    }

    /// `TARGET` in `{ TARGET: 'http://shop' }`, and in the parameter of `({ TARGET }) => …`
    fn visit_property_key(&mut self, key: &PropertyKey<'a>) {
        self.fields.extend(name_of(key));
        walk::walk_property_key(self, key);
    }

    /// `TARGET` in `({ TARGET } = config)`
    fn visit_assignment_target_property_identifier(
        &mut self,
        field: &AssignmentTargetPropertyIdentifier<'a>,
    ) {
        self.fields.insert(field.binding.name.to_string());
        walk::walk_assignment_target_property_identifier(self, field);
    }

    /// `typeof __ENV`
    fn visit_unary_expression(&mut self, expression: &UnaryExpression<'a>) {
        self.visit_tested(&expression.argument);
    }

    /// `name in __ENV` and `__ENV == null`
    fn visit_binary_expression(&mut self, expression: &BinaryExpression<'a>) {
        self.visit_tested(&expression.left);
        self.visit_tested(&expression.right);
    }

    /// `__ENV && __ENV.TARGET`
    fn visit_logical_expression(&mut self, expression: &LogicalExpression<'a>) {
        if expression.operator.is_and() {
            self.visit_tested(&expression.left);
            self.visit_expression(&expression.right);
        } else {
            walk::walk_logical_expression(self, expression);
        }
    }

    /// `__ENV ? __ENV.TARGET : 'http://shop'`
    fn visit_conditional_expression(&mut self, expression: &ConditionalExpression<'a>) {
        self.visit_tested(&expression.test);
        self.visit_expression(&expression.consequent);
        self.visit_expression(&expression.alternate);
    }

    /// `if (__ENV) …`
    fn visit_if_statement(&mut self, statement: &IfStatement<'a>) {
        self.visit_tested(&statement.test);
        self.visit_statement(&statement.consequent);
        if let Some(alternate) = &statement.alternate {
            self.visit_statement(alternate);
        }
    }

    /// Any other `__ENV`
    fn visit_identifier_reference(&mut self, reference: &IdentifierReference<'a>) {
        self.is_handed_on |= reference.name == ENVIRONMENT;
    }

    /// `'TARGET'`
    fn visit_string_literal(&mut self, text: &StringLiteral<'a>) {
        self.possible.insert(text.value.display().to_string());
    }
}

/// Whether this is `__ENV` or `globalThis.__ENV`.
fn is_env(expression: &Expression) -> bool {
    expression.is_specific_id(ENVIRONMENT)
        || expression
            .get_member_expr()
            .is_some_and(|field| is_named(field, ENVIRONMENT))
}

/// Whether this is `process.env` or `globalThis.process.env`, which bundled libraries read, and k6 does not have.
fn is_process_env(expression: &Expression) -> bool {
    let Some(field) = expression.get_member_expr() else {
        return false;
    };
    let object = field.object();
    let is_of_process = object.is_specific_id("process")
        || object
            .get_member_expr()
            .is_some_and(|outer| is_named(outer, "process"));
    is_of_process && is_named(field, "env")
}

fn is_named(field: &MemberExpression, name: &str) -> bool {
    field
        .static_property_name()
        .is_some_and(|own_name| own_name.as_str() == Some(name))
}
