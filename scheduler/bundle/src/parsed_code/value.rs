//! The possible values of an expression in a script's code, such as `directory + '/users.csv'`.

use oxc_ast::ast::*;
use oxc_ast_visit::{Visit, walk};
use oxc_semantic::{Scoping, SymbolId};

use crate::parsed_code::overridden::Overridden;

/// What the code shows about a value without being run.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Text(String),
    /// The value of any variable, field or function with this name. The names come from [`Names`].
    Named(String),
    /// Several values joined together, as in `directory + '/users.csv'`.
    Joined(Vec<Value>),
    /// Any of several values, as in `isLarge ? 'large.csv' : 'small.csv'`.
    OneOf(Vec<Value>),
}

/// Gives names to the variables, functions, fields and methods of a module.
///
/// Most keep their name in the code, because other modules use them by this name. But several functions may each have a
/// variable `path`. So a variable that is not at the module's top level gets a unique name, such as
/// `path 3 /load/main.js`: its name in the code, its number in the module, and the module's path.
pub struct Names<'n> {
    /// Shows where the module declares each variable.
    pub scoping: &'n Scoping,
    /// The module's path.
    pub file: &'n str,
    /// Shows which code has no value, because of the variables of `-e`.
    pub overridden: &'n Overridden,
}

impl Names<'_> {
    /// The name of a variable, from the place in the code that declares it.
    pub fn for_variable(&self, variable: &BindingIdentifier) -> String {
        self.name_of_variable(&variable.name, variable.symbol_id.get())
    }

    /// The name of a variable, from a place in the code that uses it.
    pub fn for_reference(&self, reference: &IdentifierReference) -> String {
        // In oxc, a symbol is a declared variable, and a reference is one use of it.
        let symbol = match reference.reference_id.get() {
            Some(reference_id) => self.scoping.get_reference(reference_id).symbol_id(),
            None => None,
        };
        self.name_of_variable(&reference.name, symbol)
    }

    /// The name of the function or method in a call.
    ///
    /// `name_in_code`: `read` for the calls `read()` and `files.read()`.
    pub fn for_callee(&self, call: &CallExpression, name_in_code: &str) -> String {
        match &call.callee {
            Expression::Identifier(function) => self.for_reference(function),
            // Methods keep their name.
            _ => name_in_code.to_owned(),
        }
    }

    /// The name of a variable, which is unique unless the variable is at the top level.
    ///
    /// `symbol`: the variable's declaration. `None` if the module does not declare it, as with `__ENV`.
    fn name_of_variable(&self, name_in_code: &str, symbol: Option<SymbolId>) -> String {
        let Some(id) = symbol else {
            return name_in_code.to_owned();
        };
        let is_top_level = self.scoping.symbol_scope_id(id) == self.scoping.root_scope_id();
        if is_top_level {
            name_in_code.to_owned()
        } else {
            format!("{name_in_code} {} {}", id.index(), self.file)
        }
    }

    /// All possible values of the expression.
    pub fn value_of(&self, expression: &Expression) -> Value {
        let mut collector = ValueCollector { names: self, values: Vec::new() };
        collector.visit_expression(expression);
        Value::OneOf(collector.values)
    }

    /// All possible values of an argument in a call. In oxc, that is not an `Expression`, because it can be `...list`.
    pub fn value_of_argument(&self, argument: &Argument) -> Value {
        let mut collector = ValueCollector { names: self, values: Vec::new() };
        collector.visit_argument(argument);
        Value::OneOf(collector.values)
    }

    /// All possible return values of a function with this body.
    pub fn value_returned_by(&self, body: &FunctionBody) -> Value {
        let mut collector = ValueCollector { names: self, values: Vec::new() };
        collector.visit_function_body(body);
        Value::OneOf(collector.values)
    }
}

/// Collects the texts and names in an expression. In `files[0] || 'users.csv'`, each of them may be the value.
///
/// This includes some texts and names that are never the value, such as `isLarge` in `isLarge ? 'a.csv' : 'b.csv'`.
/// They do no harm, because they are hardly ever file paths.
struct ValueCollector<'n> {
    names: &'n Names<'n>,
    values: Vec<Value>,
}

impl<'a> Visit<'a> for ValueCollector<'_> {
    fn visit_expression(&mut self, expression: &Expression<'a>) {
        let overridden = self.names.overridden;
        if let Some(variable) = overridden.variable_named_by(expression) {
            // `env('USERS')` is `__ENV.USERS`.
            self.values.push(Value::Named(variable.clone()));
        }
        if !overridden.has_unused_value(expression) {
            walk::walk_expression(self, expression);
        }
    }

    fn visit_statement(&mut self, statement: &Statement<'a>) {
        if !self.names.overridden.is_unused(statement) {
            walk::walk_statement(self, statement);
        }
    }

    fn visit_string_literal(&mut self, text: &StringLiteral<'a>) {
        self.values
            .push(Value::Text(text.value.display().to_string()));
    }

    fn visit_template_literal(&mut self, template: &TemplateLiteral<'a>) {
        let mut parts = Vec::new();
        // In `data/${country}.json`, the `quasis` are the texts `data/` and `.json`. An expression follows each text
        // except the last.
        for (position, quasi) in template.quasis.iter().enumerate() {
            // In `cooked`, escapes such as `\n` are replaced by their characters.
            let text = quasi.value.cooked.unwrap_or(quasi.value.raw.into());
            parts.push(Value::Text(text.display().to_string()));
            if let Some(expression) = template.expressions.get(position) {
                parts.push(self.names.value_of(expression));
            }
        }
        self.values.push(Value::Joined(parts));
    }

    // `a || b` is a logical expression, not a binary one. oxc's default visitor collects both of its sides.
    fn visit_binary_expression(&mut self, expression: &BinaryExpression<'a>) {
        // Operators other than `+` produce numbers and booleans, which are not paths.
        if expression.operator == BinaryOperator::Addition {
            let left = self.names.value_of(&expression.left);
            let right = self.names.value_of(&expression.right);
            self.values.push(Value::Joined(vec![left, right]));
        }
    }

    fn visit_identifier_reference(&mut self, variable: &IdentifierReference<'a>) {
        let name = self.names.for_reference(variable);
        self.values.push(Value::Named(name));
    }

    fn visit_static_member_expression(&mut self, member: &StaticMemberExpression<'a>) {
        // `config.users` has the value of the field `users`. The other fields of `config` do not matter.
        let field = member.property.name.to_string();
        self.values.push(Value::Named(field));
    }

    fn visit_computed_member_expression(&mut self, member: &ComputedMemberExpression<'a>) {
        if let Expression::StringLiteral(field) = &member.expression {
            // `__ENV['USERS']` is `__ENV.USERS`.
            self.values
                .push(Value::Named(field.value.display().to_string()));
        } else {
            // `files[0]` can be anything in `files`.
            self.visit_expression(&member.object);
        }
    }

    fn visit_call_expression(&mut self, call: &CallExpression<'a>) {
        // `path.trim()` can have the value of `path`. Visit `path` here, because the walk below would treat `path.trim`
        // as a field, and collect only the name `trim`.
        if let Some(method) = call.callee.as_member_expression() {
            self.visit_expression(method.object());
        }
        // `join(directory, file)` can be what the function `join` returns, or any of its arguments.
        walk::walk_call_expression(self, call);
    }

    // In `{ users: 'users.csv' }`, the name `users` is not a value.
    fn visit_property_key(&mut self, _name: &PropertyKey<'a>) {}

    // Only what a function returns counts as its value, so skip its parameters, and code that returns nothing.
    fn visit_formal_parameters(&mut self, _parameters: &FormalParameters<'a>) {}
    fn visit_expression_statement(&mut self, _statement: &ExpressionStatement<'a>) {}
    fn visit_declaration(&mut self, _declaration: &Declaration<'a>) {}
}
