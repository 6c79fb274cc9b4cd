//! Finds the functions through which a script reads environment variables, such as
//! `const env = (name, fallback) => __ENV[name] ?? fallback`. Here, they are called helpers.
//!
//! A helper may be in another module, have another name there, or pass its parameters on to another helper. A name that
//! the code changes on its way, as in `__ENV['SHOP_' + name]`, is not followed.

use std::collections::{HashMap, HashSet};
use std::mem;

use oxc_ast::ast::*;
use oxc_ast_visit::{Visit, walk};
use oxc_semantic::ScopeFlags;

use crate::parsed_code::bindings::{Binding, Bindings, literal_text};
use crate::parsed_code::syntax::{name_of, parameters_of};

/// A station on a value's way from a call to its use.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Place {
    /// The argument at this position, in any call of this function.
    Argument(Binding, usize),
    Variable(Binding),
}

/// What one module shows about helpers and their calls.
#[derive(Default)]
pub struct Calls {
    /// `name` in `__ENV[name]`.
    keys: Vec<Place>,
    /// `fallback` in `value ?? fallback` and `isSet ? value : fallback`, where `value` is `__ENV[name]`. Likewise in
    /// `return fallback`, if the function also returns such a value.
    fallbacks: Vec<Place>,
    /// For each place, the places whose values it gets.
    sources: HashMap<Place, Vec<Place>>,
    /// The aliases of each function.
    other_names: HashMap<Binding, Vec<Binding>>,
    /// The arguments that are string literals.
    literals: Vec<(Place, String)>,
}

impl Calls {
    pub fn from_program(program: &Program, bindings: &Bindings) -> Self {
        let mut reader = CallReader {
            bindings,
            calls: Self::default(),
            env_values: HashSet::new(),
            returns: Returns::default(),
        };
        reader.visit_program(program);
        reader.calls
    }

    /// The variables that this module reads through helpers: `LIMIT` for `env('LIMIT', 1000)`.
    pub fn variables<'c>(&'c self, helpers: &'c Helpers) -> impl Iterator<Item = &'c String> {
        self.literals
            .iter()
            .filter(|(place, _text)| helpers.keys.contains(place))
            .map(|(_place, text)| text)
    }
}

/// The helpers in all modules of a script.
#[derive(Default)]
pub struct Helpers {
    /// The places whose values become keys of `__ENV`.
    pub keys: HashSet<Place>,
    /// The places that may hold the default for an unset variable.
    pub fallbacks: HashSet<Place>,
}

impl Helpers {
    pub fn new(modules: &[&Calls]) -> Self {
        let keys = modules.iter().flat_map(|calls| calls.keys.clone());
        let fallbacks = modules.iter().flat_map(|calls| calls.fallbacks.clone());
        Self {
            keys: with_sources(keys.collect(), modules),
            fallbacks: with_sources(fallbacks.collect(), modules),
        }
    }
}

/// These places, and all from which a value can reach one of them.
fn with_sources(mut places: Vec<Place>, modules: &[&Calls]) -> HashSet<Place> {
    let mut found = HashSet::new();
    while let Some(place) = places.pop() {
        if found.contains(&place) {
            continue;
        }
        for calls in modules {
            if let Some(sources) = calls.sources.get(&place) {
                places.extend_from_slice(sources);
            }
            if let Place::Argument(function, position) = &place
                && let Some(names) = calls.other_names.get(function)
            {
                places.extend(
                    names
                        .iter()
                        .map(|name| Place::Argument(name.clone(), *position)),
                );
            }
        }
        found.insert(place);
    }
    found
}

/// Walks through a module's code, and fills in `calls`.
struct CallReader<'b> {
    bindings: &'b Bindings<'b>,
    calls: Calls,
    /// `value` after `const value = __ENV[name]`.
    env_values: HashSet<Binding>,
    /// Those of the function that is being read.
    returns: Returns,
}

/// What a function's `return` statements return.
#[derive(Default)]
struct Returns {
    has_env_value: bool,
    variables: Vec<Place>,
}

impl CallReader<'_> {
    /// Whether an expression is `__ENV[name]` if that is set, perhaps after a method such as `trim()`.
    fn is_env_value(&self, expression: &Expression) -> bool {
        match expression.get_inner_expression() {
            Expression::ComputedMemberExpression(field) => self.bindings.is_env(&field.object),
            Expression::LogicalExpression(logical) if !logical.operator.is_and() => {
                self.is_env_value(&logical.left) || self.is_env_value(&logical.right)
            }
            Expression::CallExpression(call) => {
                let method = call.callee.as_member_expression();
                method.is_some_and(|method| self.is_env_value(method.object()))
            }
            other => {
                let variable = self.bindings.constant(other);
                variable.is_some_and(|variable| self.env_values.contains(&variable))
            }
        }
    }

    fn variable(&self, expression: &Expression) -> Option<Place> {
        self.bindings.constant(expression).map(Place::Variable)
    }

    fn add_fallback(&mut self, expression: &Expression) {
        self.calls.fallbacks.extend(self.variable(expression));
    }

    fn add_source(&mut self, place: Place, source: Place) {
        self.calls.sources.entry(place).or_default().push(source);
    }

    fn add_other_name(&mut self, function: Binding, name: Binding) {
        let names = self.calls.other_names.entry(function).or_default();
        names.push(name);
    }

    /// Records that the parameters get the arguments of all calls of `function`.
    fn add_function(&mut self, function: &Binding, parameters: &FormalParameters) {
        for (position, parameter) in parameters.items.iter().enumerate() {
            if let BindingPattern::BindingIdentifier(name) = &parameter.pattern
                && let Some(variable) = self.bindings.declared(name)
            {
                let argument = Place::Argument(function.clone(), position);
                self.add_source(Place::Variable(variable), argument);
            }
        }
    }

    /// Records `name = value`, if the value may be a function.
    fn add_value(&mut self, name: Binding, value: &Expression) {
        if let Some(parameters) = parameters_of(value.get_inner_expression()) {
            self.add_function(&name, parameters);
        } else if let Some(function) = self.bindings.function(value) {
            self.add_other_name(function, name);
        }
    }

    fn add_export(&mut self, name: &BindingIdentifier) {
        if let Some(function) = self.bindings.declared(name) {
            self.add_other_name(function, self.bindings.own_export(&name.name));
        }
    }
}

/// Each method handles the syntax shown in its comment.
impl<'a> Visit<'a> for CallReader<'_> {
    /// `__ENV[name]`
    fn visit_computed_member_expression(&mut self, field: &ComputedMemberExpression<'a>) {
        if self.bindings.is_env(&field.object) {
            self.calls.keys.extend(self.variable(&field.expression));
        }
        walk::walk_computed_member_expression(self, field);
    }

    /// `value || fallback` or `value ?? fallback`
    fn visit_logical_expression(&mut self, expression: &LogicalExpression<'a>) {
        if !expression.operator.is_and() && self.is_env_value(&expression.left) {
            self.add_fallback(&expression.right);
        }
        walk::walk_logical_expression(self, expression);
    }

    /// `isSet ? value : fallback` or `isMissing ? fallback : value`
    fn visit_conditional_expression(&mut self, expression: &ConditionalExpression<'a>) {
        if self.is_env_value(&expression.consequent) {
            self.add_fallback(&expression.alternate);
        } else if self.is_env_value(&expression.alternate) {
            self.add_fallback(&expression.consequent);
        }
        walk::walk_conditional_expression(self, expression);
    }

    /// `{ if (isMissing) return fallback; return value }`
    fn visit_function_body(&mut self, body: &FunctionBody<'a>) {
        let of_outer_function = mem::take(&mut self.returns);
        walk::walk_function_body(self, body);
        let returns = mem::replace(&mut self.returns, of_outer_function);
        if returns.has_env_value {
            self.calls.fallbacks.extend(returns.variables);
        }
    }

    /// `return value` or `return fallback`
    fn visit_return_statement(&mut self, statement: &ReturnStatement<'a>) {
        if let Some(value) = &statement.argument {
            self.returns.has_env_value |= self.is_env_value(value);
            self.returns.variables.extend(self.variable(value));
        }
        walk::walk_return_statement(self, statement);
    }

    /// `env('LIMIT', 1000)` or `env(name, fallback)`
    fn visit_call_expression(&mut self, call: &CallExpression<'a>) {
        for (place, argument) in places_of_arguments(call, self.bindings) {
            if let Some(text) = literal_text(argument) {
                self.calls.literals.push((place, text.to_owned()));
            } else if let Some(variable) = self.variable(argument) {
                self.add_source(place, variable);
            }
        }
        walk::walk_call_expression(self, call);
    }

    /// `function env(name) { … }`
    fn visit_function(&mut self, function: &Function<'a>, flags: ScopeFlags) {
        if let Some(name) = &function.id
            && let Some(name) = self.bindings.declared(name)
        {
            self.add_function(&name, &function.params);
        }
        walk::walk_function(self, function, flags);
    }

    /// `const env = (name) => …`, `const read = config.env` or `const value = __ENV[name]`
    fn visit_variable_declarator(&mut self, variable: &VariableDeclarator<'a>) {
        if let BindingPattern::BindingIdentifier(name) = &variable.id
            && let Some(name) = self.bindings.declared(name)
            && let Some(value) = &variable.init
        {
            if self.is_env_value(value) {
                self.env_values.insert(name.clone());
            }
            self.add_value(name, value);
        }
        walk::walk_variable_declarator(self, variable);
    }

    /// `env: read` in `const { env: read } = require('./config.js')`
    fn visit_binding_property(&mut self, property: &BindingProperty<'a>) {
        if let Some(field) = name_of(&property.key)
            && let Some(name) = property.value.get_binding_identifier()
            && let Some(name) = self.bindings.declared(name)
        {
            self.add_other_name(Binding::Field(field), name);
        }
        walk::walk_binding_property(self, property);
    }

    /// `env = (name) => …` or `exports.env = env`
    fn visit_assignment_expression(&mut self, assignment: &AssignmentExpression<'a>) {
        let field = assignment.left.as_member_expression();
        let name = match &assignment.left {
            AssignmentTarget::AssignmentTargetIdentifier(variable) => {
                Some(self.bindings.referenced(variable))
            }
            _ => field.and_then(|field| self.bindings.field(field)),
        };
        if let Some(name) = name {
            self.add_value(name, &assignment.right);
        }
        // `__ENV[name] = value` does not read the variable.
        let sets_variable = assignment.operator == AssignmentOperator::Assign
            && field.is_some_and(|field| self.bindings.is_env(field.object()));
        if sets_variable {
            self.visit_expression(&assignment.right);
        } else {
            walk::walk_assignment_expression(self, assignment);
        }
    }

    /// `env: (name) => …` in an object
    fn visit_object_property(&mut self, field: &ObjectProperty<'a>) {
        if let Some(name) = name_of(&field.key) {
            self.add_value(Binding::Field(name), &field.value);
        }
        walk::walk_object_property(self, field);
    }

    /// `env(name) { … }` in an object
    fn visit_object_method_property(&mut self, method: &ObjectMethodProperty<'a>) {
        if let Some(name) = name_of(&method.key) {
            self.add_function(&Binding::Field(name), &method.value.params);
        }
        walk::walk_object_method_property(self, method);
    }

    /// `env = (name) => …` in a class
    fn visit_property_definition(&mut self, field: &PropertyDefinition<'a>) {
        if let (Some(name), Some(value)) = (name_of(&field.key), &field.value) {
            self.add_value(Binding::Field(name), value);
        }
        walk::walk_property_definition(self, field);
    }

    /// `env(name) { … }` in a class
    fn visit_method_definition(&mut self, method: &MethodDefinition<'a>) {
        if let Some(name) = name_of(&method.key) {
            self.add_function(&Binding::Field(name), &method.value.params);
        }
        walk::walk_method_definition(self, method);
    }

    /// `import read, { env as other } from './config.js'`
    fn visit_import_declaration(&mut self, import: &ImportDeclaration<'a>) {
        let module = import.source.value.display().to_string();
        for specifier in import.specifiers.iter().flatten() {
            let exported_name = match specifier {
                ImportDeclarationSpecifier::ImportSpecifier(named) => named.imported.name(),
                _ => "default".into(),
            };
            if let Some(name) = self.bindings.declared(specifier.local()) {
                self.add_other_name(Binding::exported(&exported_name, &module), name);
            }
        }
    }

    /// `export function env(name) { … }` or `export const env = …`
    fn visit_export_declaration(&mut self, export: &ExportDeclaration<'a>) {
        if let Declaration::VariableDeclaration(variables) = &export.declaration {
            for variable in &variables.declarations {
                for name in variable.id.get_binding_identifiers() {
                    self.add_export(name);
                }
            }
        } else if let Some(name) = export.declaration.id() {
            self.add_export(name);
        }
        walk::walk_export_declaration(self, export);
    }

    /// `export { env as read }`
    fn visit_export_named_declaration(&mut self, export: &ExportNamedDeclaration<'a>) {
        for specifier in &export.specifiers {
            if let ModuleExportName::IdentifierReference(variable) = &specifier.local {
                let name = self.bindings.own_export(&specifier.exported.name());
                self.add_other_name(self.bindings.referenced(variable), name);
            }
        }
    }

    /// `export { env as read } from './config.js'`
    fn visit_export_from_declaration(&mut self, export: &ExportFromDeclaration<'a>) {
        let module = export.source.value.display().to_string();
        for specifier in &export.specifiers {
            let name = self.bindings.own_export(&specifier.exported.name());
            self.add_other_name(Binding::exported(&specifier.local.name(), &module), name);
        }
    }

    /// `export default function (name) { … }` or `export default env`
    fn visit_export_default_declaration(&mut self, export: &ExportDefaultDeclaration<'a>) {
        let name = self.bindings.own_export("default");
        if let ExportDefaultDeclarationKind::FunctionDeclaration(function) = &export.declaration {
            self.add_function(&name, &function.params);
        } else if let Some(value) = export.declaration.as_expression() {
            self.add_value(name, value);
        }
        walk::walk_export_default_declaration(self, export);
    }
}

/// The arguments of a call, each with its place. It ends at a `...list`, after which their positions are unknown.
pub fn places_of_arguments<'c, 'a>(
    call: &'c CallExpression<'a>,
    bindings: &Bindings,
) -> Vec<(Place, &'c Expression<'a>)> {
    let Some(function) = bindings.function(&call.callee) else {
        return Vec::new();
    };
    call.arguments
        .iter()
        .map_while(Argument::as_expression)
        .enumerate()
        .map(|(position, argument)| (Place::Argument(function.clone(), position), argument))
        .collect()
}
