//! Finds the code that the variables of `-e` keep from running, such as the default in
//! `open(__ENV.KEY || './client.key')`. The pods do not need the files that only such code names.
//!
//! Any other variable may or may not be set in the pods, so a condition with it rules nothing out.

use std::collections::{HashMap, HashSet};

use oxc_ast::ast::*;
use oxc_ast_visit::{Visit, walk};
use oxc_span::{GetSpan, Span};

use crate::parsed_code::bindings::{Binding, Bindings, literal_text};
use crate::parsed_code::env_helpers::{Helpers, places_of_arguments};
use crate::parsed_code::syntax::name_of;

/// What the variables of `-e` change in one module.
#[derive(Default)]
pub struct Overridden {
    /// The expressions and statements that never run.
    unused: HashSet<Span>,
    /// The defaults that a helper does not return. Like any argument, they still run, and so may open a file.
    defaults_of_helpers: HashSet<Span>,
    /// The literals that make a helper read such a variable: `'KEY'` in `env('KEY', './client.key')`.
    variables_of_helpers: HashMap<Span, String>,
}

impl Overridden {
    pub fn from_program(
        program: &Program,
        bindings: &Bindings,
        variables: &HashMap<String, String>,
        helpers: &Helpers,
    ) -> Self {
        let mut reader = ConditionReader {
            bindings,
            variables,
            helpers,
            constants: HashMap::new(),
            assigned: HashSet::new(),
            overridden: Self::default(),
        };
        reader.visit_program(program);
        reader.overridden
    }

    pub fn is_unused(&self, code: &impl GetSpan) -> bool {
        self.unused.contains(&code.span())
    }

    pub fn has_unused_value(&self, expression: &Expression) -> bool {
        self.is_unused(expression) || self.defaults_of_helpers.contains(&expression.span())
    }

    /// The variable of `-e` that a helper reads because of this argument.
    pub fn variable_named_by(&self, argument: &Expression) -> Option<&String> {
        self.variables_of_helpers.get(&argument.span())
    }
}

/// Walks through a module's code, and fills in `overridden`.
struct ConditionReader<'r> {
    bindings: &'r Bindings<'r>,
    variables: &'r HashMap<String, String>,
    helpers: &'r Helpers,
    /// The module's own variables that hold a value of `-e`, as after `const key = __ENV.KEY`.
    constants: HashMap<Binding, &'r str>,
    /// The variables to which the code has given another value.
    assigned: HashSet<String>,
    overridden: Overridden,
}

impl<'r> ConditionReader<'r> {
    fn mark_unused(&mut self, code: &impl GetSpan) {
        self.overridden.unused.insert(code.span());
    }

    /// The value of `-e` that an expression has. `None` if it may have another value.
    fn value_of(&self, expression: &Expression) -> Option<&'r str> {
        match expression.get_inner_expression() {
            Expression::Identifier(_) => {
                let variable = self.bindings.constant(expression)?;
                self.constants.get(&variable).copied()
            }
            Expression::LogicalExpression(logical) => {
                let left = self.value_of(&logical.left)?;
                match logical.operator {
                    LogicalOperator::Coalesce => Some(left),
                    LogicalOperator::Or if !left.is_empty() => Some(left),
                    LogicalOperator::Or | LogicalOperator::And => None,
                }
            }
            other => {
                let name = self.variable_in(other.as_member_expression()?)?;
                let value = self.variables.get(name)?;
                (!self.assigned.contains(name)).then_some(value)
            }
        }
    }

    /// `KEY` for `__ENV.KEY`.
    fn variable_in<'a>(&self, field: &MemberExpression<'a>) -> Option<&'a str> {
        let name = field.static_property_name()?.as_str()?;
        self.bindings.is_env(field.object()).then_some(name)
    }

    /// Whether an expression is certainly not `undefined`.
    fn is_defined(&self, expression: &Expression) -> bool {
        match expression.get_inner_expression() {
            Expression::LogicalExpression(logical) if logical.operator.is_coalesce() => {
                self.is_defined(&logical.left) || self.is_defined(&logical.right)
            }
            other => self.value_of(other).is_some(),
        }
    }

    /// Whether a condition holds. `None` if the variables of `-e` do not decide that.
    fn holds(&self, condition: &Expression) -> Option<bool> {
        match condition.get_inner_expression() {
            Expression::UnaryExpression(unary) if unary.operator == UnaryOperator::LogicalNot => {
                self.holds(&unary.argument).map(|holds| !holds)
            }
            Expression::BinaryExpression(comparison) => {
                let is_equal = self
                    .is_equal(&comparison.left, &comparison.right)
                    .or_else(|| self.is_equal(&comparison.right, &comparison.left))?;
                match comparison.operator {
                    BinaryOperator::Equality | BinaryOperator::StrictEquality => Some(is_equal),
                    BinaryOperator::Inequality | BinaryOperator::StrictInequality => {
                        Some(!is_equal)
                    }
                    _ => None,
                }
            }
            Expression::LogicalExpression(logical) if !logical.operator.is_coalesce() => {
                // One true side decides `||`, and one false side decides `&&`.
                let deciding = Some(logical.operator.is_or());
                let left = self.holds(&logical.left);
                let right = self.holds(&logical.right);
                if left == deciding || right == deciding {
                    deciding
                } else {
                    left.and(right)
                }
            }
            other => self.value_of(other).map(|value| !value.is_empty()),
        }
    }

    /// Compares a value of `-e`, or its `typeof`, with a literal. `None` for any other expressions.
    fn is_equal(&self, expression: &Expression, literal: &Expression) -> Option<bool> {
        let value = match expression.get_inner_expression() {
            Expression::UnaryExpression(unary) if unary.operator == UnaryOperator::Typeof => {
                self.value_of(&unary.argument).map(|_value| "string")?
            }
            other => self.value_of(other)?,
        };
        if literal.is_null_or_undefined() {
            return Some(false);
        }
        Some(value == literal_text(literal)?)
    }

    /// Records that the variable in `pattern` has a value of `-e`, so that a default in the pattern is not used.
    fn add_constant(&mut self, pattern: &BindingPattern, value: &'r str) {
        match pattern {
            BindingPattern::BindingIdentifier(name) => {
                if let Some(variable) = self.bindings.declared(name) {
                    self.constants.insert(variable, value);
                }
            }
            BindingPattern::AssignmentPattern(with_default) => {
                self.mark_unused(&with_default.right);
                self.add_constant(&with_default.left, value);
            }
            BindingPattern::ObjectPattern(_) | BindingPattern::ArrayPattern(_) => {}
        }
    }

    /// The variable that a literal names, if `-e` gives it a value. A helper may treat an empty one as missing.
    fn set_variable(&self, argument: &Expression) -> Option<&'r String> {
        let (name, value) = self.variables.get_key_value(literal_text(argument)?)?;
        (!value.is_empty()).then_some(name)
    }
}

/// Each method handles the syntax shown in its comment.
impl<'a> Visit<'a> for ConditionReader<'_> {
    /// `const key = __ENV.KEY` or `const { KEY = './client.key' } = __ENV`
    fn visit_variable_declarator(&mut self, variable: &VariableDeclarator<'a>) {
        if let Some(expression) = &variable.init {
            if let Some(value) = self.value_of(expression) {
                self.add_constant(&variable.id, value);
            } else if let BindingPattern::ObjectPattern(object) = &variable.id
                && self.bindings.is_env(expression)
            {
                for field in &object.properties {
                    if let Some(name) = name_of(&field.key)
                        && let Some(value) = self.variables.get(&name)
                    {
                        self.add_constant(&field.value, value);
                    }
                }
            }
        }
        walk::walk_variable_declarator(self, variable);
    }

    /// `__ENV.SIZE = __ENV.SIZE.toLowerCase()`
    fn visit_assignment_expression(&mut self, assignment: &AssignmentExpression<'a>) {
        walk::walk_assignment_expression(self, assignment);
        let field = assignment.left.as_member_expression();
        let name = field.and_then(|field| self.variable_in(field));
        self.assigned.extend(name.map(str::to_owned));
    }

    /// `__ENV.KEY || './client.key'`, and the same with `??` or `&&`
    fn visit_logical_expression(&mut self, expression: &LogicalExpression<'a>) {
        let ends_after_left = match expression.operator {
            LogicalOperator::Or => self.holds(&expression.left) == Some(true),
            LogicalOperator::And => self.holds(&expression.left) == Some(false),
            LogicalOperator::Coalesce => self.is_defined(&expression.left),
        };
        if ends_after_left {
            self.mark_unused(&expression.right);
        }
        walk::walk_logical_expression(self, expression);
    }

    /// `__ENV.KEY ? __ENV.KEY : './client.key'`
    fn visit_conditional_expression(&mut self, expression: &ConditionalExpression<'a>) {
        match self.holds(&expression.test) {
            Some(true) => self.mark_unused(&expression.alternate),
            Some(false) => self.mark_unused(&expression.consequent),
            None => {}
        }
        walk::walk_conditional_expression(self, expression);
    }

    /// `if (__ENV.KEY) { … } else { … }`
    fn visit_if_statement(&mut self, statement: &IfStatement<'a>) {
        match (self.holds(&statement.test), &statement.alternate) {
            (Some(true), Some(alternate)) => self.mark_unused(alternate),
            (Some(false), _) => self.mark_unused(&statement.consequent),
            (Some(true), None) | (None, _) => {}
        }
        walk::walk_if_statement(self, statement);
    }

    /// `env('KEY', './client.key')`
    fn visit_call_expression(&mut self, call: &CallExpression<'a>) {
        let (keys, others): (Vec<_>, Vec<_>) = places_of_arguments(call, self.bindings)
            .into_iter()
            .partition(|(place, _argument)| self.helpers.keys.contains(place));
        let mut has_all_variables = !keys.is_empty();
        for (_place, key) in keys {
            if let Some(name) = self.set_variable(key) {
                let variables = &mut self.overridden.variables_of_helpers;
                variables.insert(key.span(), name.clone());
            } else {
                has_all_variables = false;
            }
        }
        for (place, argument) in others {
            // A variable that stands for a list is split, so it is no path.
            let is_list = matches!(argument, Expression::ArrayExpression(_));
            if has_all_variables && !is_list && self.helpers.fallbacks.contains(&place) {
                self.overridden.defaults_of_helpers.insert(argument.span());
            }
        }
        walk::walk_call_expression(self, call);
    }
}
