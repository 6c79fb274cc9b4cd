//! Parses one JavaScript or TypeScript module of a script, without running it. Records which paths the code opens, and
//! which values its variables, fields and functions can have, so that `open(path)` can later be traced to file names.
//!
//! When in doubt, a value is recorded: an extra one does little harm, but a missing one means a missing file in the
//! pods.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

use oxc_allocator::Allocator;
use oxc_ast::ast::*;
use oxc_ast_visit::{Visit, walk};
use oxc_parser::Parser;
use oxc_semantic::SemanticBuilder;
use oxc_span::SourceType;

use crate::directory_of;
use crate::parsed_code::bindings::Bindings;
use crate::parsed_code::env_helpers::{Calls, Helpers};
use crate::parsed_code::env_names::EnvNames;
use crate::parsed_code::overridden::Overridden;
use crate::parsed_code::syntax::{name_of, parameters_of};
use crate::parsed_code::value::{Names, Value};

/// A file with code, and what the code shows about the files that it opens.
#[derive(Default)]
pub struct Module {
    /// The directory that contains the module's file.
    pub directory: PathBuf,
    /// The paths of the files that the code imports or opens.
    pub used_paths: Vec<Value>,
    /// The modules that the code always imports, as it names them: `k6/http` or `./shop.js`. Also the URLs and
    /// extensions that it requires.
    pub imports: Vec<String>,
    /// What the code passes to functions of modules that it gets by URL.
    pub arguments_for_urls: Vec<Value>,
    /// How often the code names k6's `open`, and how often it calls it.
    mentions_of_open: usize,
    calls_of_open: usize,
    /// The environment variables that the code may read.
    pub env_names: EnvNames,
    /// Its functions that read environment variables, and what it passes to such functions.
    pub calls: Calls,
    /// Whether the code cannot be parsed.
    pub has_syntax_error: bool,
    /// The directories where a gRPC client looks for `.proto` files.
    pub proto_directories: Vec<Value>,
    /// What each name in the code can stand for: the values that a variable or field gets, or what a function returns.
    ///
    /// The arguments of all calls of a function `read` are collected under the made-up name `read()`. Each parameter of
    /// `read` can have any of these values, whatever its position.
    pub values: HashMap<String, Vec<Value>>,
}

/// The name in [`Module::values`] for the arguments of all calls of a function.
fn arguments_of(function: &str) -> String {
    format!("{function}()")
}

impl Module {
    /// Reads JavaScript or TypeScript. If the code contains a mistake, some of the files that it opens may be missing.
    /// k6 reports the mistake when it runs the script.
    ///
    /// `variables`: those of `-e`. Code that they keep from running opens no files, also if `helpers` read them.
    pub fn new(
        file: &Path,
        language: SourceType,
        code: &str,
        variables: &HashMap<String, String>,
        helpers: &Helpers,
    ) -> Self {
        let allocator = Allocator::default();
        let parsed = Parser::new(&allocator, code, language).parse();
        let program = parsed.program;
        // The semantic analysis finds out which declaration each use of a variable refers to.
        let semantic = SemanticBuilder::new().build(&program).semantic;
        let scoping = semantic.scoping();
        let bindings = Bindings::new(&program, scoping, file);
        let overridden = Overridden::from_program(&program, &bindings, variables, helpers);
        let names = Names { scoping, file: &file.to_string_lossy(), overridden: &overridden };
        let module = Self {
            directory: directory_of(file).to_owned(),
            env_names: EnvNames::from_program(&program),
            calls: Calls::from_program(&program, &bindings),
            has_syntax_error: parsed.fatal_error,
            ..Self::default()
        };
        let mut reader = ModuleReader { names, module, names_from_urls: HashSet::new() };
        reader.visit_program(&program);
        reader.module
    }

    /// Whether the code uses `open` other than by calling it, as in `files.map(open)`.
    pub fn hands_on_open(&self) -> bool {
        self.mentions_of_open > self.calls_of_open
    }

    /// Reads a `.proto` file, which may import others.
    pub fn from_proto(file: &Path, code: &str) -> Self {
        let mut module = Self { directory: directory_of(file).to_owned(), ..Self::default() };
        for line in code.lines() {
            // `import "shop/types.proto";` or `import public "shop/types.proto";`
            if line.trim().starts_with("import")
                && let Some(path) = line.split('"').nth(1)
            {
                module.used_paths.push(Value::Text(path.to_owned()));
            }
        }
        module
    }
}

/// The functions through which these modules read environment variables.
pub fn helpers_of(modules: &[Module]) -> Helpers {
    let calls: Vec<_> = modules.iter().map(|module| &module.calls).collect();
    Helpers::new(&calls)
}

/// Whether a file contains code, according to its extension.
pub fn has_code(file: &Path) -> bool {
    SourceType::from_path(file).is_ok() || is_proto(file)
}

pub fn is_proto(file: &Path) -> bool {
    file.extension().unwrap_or_default() == "proto"
}

pub fn is_url(module: &str) -> bool {
    module.starts_with("https://")
}

/// Whether a module is part of k6. It is then never a file, even if there is one of that name, such as the binary `k6`.
fn is_built_in(module: &str) -> bool {
    module == "k6" || module.starts_with("k6/")
}

fn names_built_in(module: &Value) -> bool {
    match module {
        Value::Text(text) => is_built_in(text),
        Value::OneOf(values) => values.iter().all(names_built_in),
        Value::Named(_) | Value::Joined(_) => false,
    }
}

/// Walks through a module's code, and fills in `module`.
struct ModuleReader<'n> {
    /// Gives local variables unique names, and finds the possible values of expressions.
    names: Names<'n>,
    module: Module,
    /// The variables that hold a module from a URL, or a part of one.
    names_from_urls: HashSet<String>,
}

impl ModuleReader<'_> {
    /// Records a possible value of a name.
    fn add_value(&mut self, name: &str, value: Value) {
        let values = self.module.values.entry(name.to_owned()).or_default();
        values.push(value);
    }

    /// Records an expression as a possible value of a name, as in `name = expression`.
    fn add_expression(&mut self, name: &str, expression: &Expression) {
        self.add_value(name, self.names.value_of(expression));
        // In `const read = (path) => open(path)`, the parameter `path` gets the arguments of all calls of `read`.
        if let Some(parameters) = parameters_of(expression) {
            let arguments_of_calls = Value::Named(arguments_of(name));
            self.add_parameters(parameters, &arguments_of_calls);
        }
    }

    /// Records that a name is a function, as in `function name(…) { … }`.
    fn add_function(&mut self, name: &str, function: &Function) {
        if let Some(body) = &function.body {
            self.add_value(name, self.names.value_returned_by(body));
        }
        let arguments_of_calls = Value::Named(arguments_of(name));
        self.add_parameters(&function.params, &arguments_of_calls);
    }

    /// Records a possible value of each of the parameters.
    fn add_parameters(&mut self, parameters: &FormalParameters, value: &Value) {
        for parameter in &parameters.items {
            // A parameter such as `{ users, orders }` declares several variables.
            for variable in parameter.pattern.get_binding_identifiers() {
                let variable_name = self.names.for_variable(variable);
                self.add_value(&variable_name, value.clone());
            }
        }
    }

    /// Records the possible values of the variables in a declaration.
    ///
    /// `pattern`: the left side, such as `path`, `[users, orders]` or `{ users, orders }`.
    fn add_variables(&mut self, pattern: &BindingPattern, expression: &Expression) {
        if let BindingPattern::ObjectPattern(object) = pattern {
            // The right side does not matter, because fields are looked up by name alone, whatever their object.
            self.add_variables_of_fields(object);
            return;
        }
        // In `const [users, orders] = files`, both variables can be anything in `files`.
        for variable in pattern.get_binding_identifiers() {
            self.add_expression(&self.names.for_variable(variable), expression);
        }
    }

    /// In `const { users: path } = files`, records that the variable `path` has the value of the field `users`.
    fn add_variables_of_fields(&mut self, object: &ObjectPattern) {
        for field in &object.properties {
            let field_name = name_of(&field.key).unwrap_or_default();
            for variable in field.value.get_binding_identifiers() {
                let variable_name = self.names.for_variable(variable);
                // In `const { users } = files`, the variable and the field have the same name, and so the same values.
                if variable_name != field_name {
                    self.add_value(&variable_name, Value::Named(field_name.clone()));
                }
            }
        }
    }

    fn add_import(&mut self, path: &StringLiteral) {
        let text = path.value.display().to_string();
        if !is_built_in(&text) {
            self.module.used_paths.push(Value::Text(text.clone()));
        }
        self.module.imports.push(text);
    }

    /// Records `require('https://…')` and `require('k6/x/…')`, which bundlers write for such imports.
    fn add_required_download(&mut self, call: &CallExpression) {
        if let Some(module) = call.common_js_require()
            && let Some(module) = module.value.as_str()
            && (is_url(module) || module.starts_with("k6/x/"))
        {
            self.module.imports.push(module.to_owned());
        }
    }

    fn add_arguments_for_url(&mut self, called: &Expression, arguments: &[Value]) {
        if variable_behind(called).is_some_and(|name| self.names_from_urls.contains(name)) {
            self.module.arguments_for_urls.extend_from_slice(arguments);
        }
    }

    fn is_open_of_k6(&self, variable: &IdentifierReference) -> bool {
        variable.name == "open" && !self.names.scoping.has_binding(variable.reference_id())
    }

    fn values_of(&self, arguments: &[Argument]) -> Vec<Value> {
        arguments
            .iter()
            .map(|argument| self.names.value_of_argument(argument))
            .collect()
    }

    /// Notes which files a call opens, if it is one of k6's functions that open files.
    fn add_used_paths(&mut self, function: &str, arguments: &[Value]) {
        let Some((first, others)) = arguments.split_first() else {
            return;
        };
        match function {
            "require" if names_built_in(first) => {}
            "open" | "require" | "loadProtoset" => self.module.used_paths.push(first.clone()),
            // `client.load(['protos'], 'shop.proto')` opens `protos/shop.proto`.
            "load" => {
                self.module.proto_directories.push(first.clone());
                self.module.used_paths.extend_from_slice(others);
            }
            _ => {}
        }
    }

    /// Records the possible values of callback parameters. In the calls `files.map((file) => …)` and
    /// `each(files, (file) => …)`, the parameter `file` can be anything in `files`.
    fn add_parameters_of_callbacks(&mut self, call: &CallExpression, arguments: &[Value]) {
        let mut values = arguments.to_vec();
        if let Some(method) = call.callee.as_member_expression() {
            // Add the object that the method is called on: `files` in `files.map(…)`.
            values.push(self.names.value_of(method.object()));
        }
        let value = Value::OneOf(values);
        for argument in &call.arguments {
            if let Some(expression) = argument.as_expression()
                && let Some(parameters) = parameters_of(expression)
            {
                self.add_parameters(parameters, &value);
            }
        }
    }
}

/// Each method handles the syntax shown in its comment. It then calls `walk::…` to visit any code nested inside.
impl<'a> Visit<'a> for ModuleReader<'_> {
    fn visit_expression(&mut self, expression: &Expression<'a>) {
        if !self.names.overridden.is_unused(expression) {
            walk::walk_expression(self, expression);
        }
    }

    fn visit_statement(&mut self, statement: &Statement<'a>) {
        if !self.names.overridden.is_unused(statement) {
            walk::walk_statement(self, statement);
        }
    }

    /// `import { read } from './read.js'`
    fn visit_import_declaration(&mut self, import: &ImportDeclaration<'a>) {
        self.add_import(&import.source);
        let Some(specifiers) = &import.specifiers else {
            // `import './shop.js'` imports no names.
            return;
        };
        for specifier in specifiers {
            let exported_name = match specifier {
                ImportDeclarationSpecifier::ImportSpecifier(named) => named.imported.name(),
                // `import read from './read.js'` imports the default export. `import * as files` gets here too, which
                // is harmless: `files.read` is looked up by the name `read` alone.
                _ => "default".into(),
            };
            let local_name = specifier.name();
            if import.source.value.as_str().is_some_and(is_url) {
                self.names_from_urls.insert(local_name.to_string());
            }
            if local_name != exported_name {
                // After `import { read as readFile }`, `readFile` has the values of `read`.
                self.add_value(&local_name, Value::Named(exported_name.to_string()));
                // And `read` receives the arguments of all calls of `readFile`.
                let local_arguments = Value::Named(arguments_of(&local_name));
                self.add_value(&arguments_of(&exported_name), local_arguments);
            }
        }
    }

    /// `export default function (path) { … }` or `export default 'users.csv'`. Other modules call it `default`.
    fn visit_export_default_declaration(&mut self, export: &ExportDefaultDeclaration<'a>) {
        if let ExportDefaultDeclarationKind::FunctionDeclaration(function) = &export.declaration {
            self.add_function("default", function);
        } else if let Some(expression) = export.declaration.as_expression() {
            self.add_expression("default", expression);
        }
        walk::walk_export_default_declaration(self, export);
    }

    /// `export { read } from './read.js'`
    fn visit_export_from_declaration(&mut self, export: &ExportFromDeclaration<'a>) {
        self.add_import(&export.source);
    }

    /// `export * from './read.js'`
    fn visit_export_all_declaration(&mut self, export: &ExportAllDeclaration<'a>) {
        self.add_import(&export.source);
    }

    /// `await import('./read.js')`
    fn visit_import_expression(&mut self, import: &ImportExpression<'a>) {
        let path = self.names.value_of(&import.source);
        if !names_built_in(&path) {
            self.module.used_paths.push(path);
        }
    }

    /// `new Users('users.csv')`. This counts as a call of every method named `constructor`, whatever its class.
    fn visit_new_expression(&mut self, call: &NewExpression<'a>) {
        let arguments = self.values_of(&call.arguments);
        self.add_arguments_for_url(&call.callee, &arguments);
        self.add_value(&arguments_of("constructor"), Value::OneOf(arguments));
        walk::walk_new_expression(self, call);
    }

    /// `read('users.csv')` or `files.read('users.csv')`
    fn visit_call_expression(&mut self, call: &CallExpression<'a>) {
        let arguments = self.values_of(&call.arguments);
        if let Some(name_in_code) = call.callee_name() {
            self.add_used_paths(name_in_code, &arguments);
            // Record the arguments as possible values of the called function's parameters.
            // A function that is local to another one is recorded under a unique name, not under `name_in_code`.
            let function = self.names.for_callee(call, name_in_code);
            self.add_value(&arguments_of(&function), Value::OneOf(arguments.clone()));
        }
        if matches!(&call.callee, Expression::Identifier(function) if self.is_open_of_k6(function))
        {
            self.module.calls_of_open += 1;
        }
        self.add_required_download(call);
        self.add_arguments_for_url(&call.callee, &arguments);
        self.add_parameters_of_callbacks(call, &arguments);
        walk::walk_call_expression(self, call);
    }

    /// `open`
    fn visit_identifier_reference(&mut self, variable: &IdentifierReference<'a>) {
        if self.is_open_of_k6(variable) {
            self.module.mentions_of_open += 1;
        }
    }

    /// `const path = 'users.csv'`
    fn visit_variable_declarator(&mut self, variable: &VariableDeclarator<'a>) {
        if let Some(value) = &variable.init {
            self.add_variables(&variable.id, value);
        }
        let imports_before = self.module.imports.len();
        walk::walk_variable_declarator(self, variable);
        let requires_url = self.module.imports[imports_before..]
            .iter()
            .any(|module| is_url(module));
        if requires_url {
            let declared = variable.id.get_binding_identifiers();
            self.names_from_urls
                .extend(declared.iter().map(|variable| variable.name.to_string()));
        }
    }

    /// In `for (const file of files)`, the variable `file` can be anything in `files`.
    fn visit_for_of_statement(&mut self, statement: &ForOfStatement<'a>) {
        if let ForStatementLeft::VariableDeclaration(declaration) = &statement.left {
            for variable in &declaration.declarations {
                self.add_variables(&variable.id, &statement.right);
            }
        }
        walk::walk_for_of_statement(self, statement);
    }

    /// `path = 'users.csv'` or `config.path = 'users.csv'`
    fn visit_assignment_expression(&mut self, assignment: &AssignmentExpression<'a>) {
        if let AssignmentTarget::AssignmentTargetIdentifier(variable) = &assignment.left {
            self.add_expression(&self.names.for_reference(variable), &assignment.right);
        } else if let Some(field) = assignment.left.as_member_expression()
            && let Some(name) = field.static_property_name()
        {
            self.add_expression(&name.display().to_string(), &assignment.right);
        }
        walk::walk_assignment_expression(self, assignment);
    }

    /// `path = 'users.csv'` as a default value, as in `const { path = 'users.csv' } = config`
    fn visit_assignment_pattern(&mut self, pattern: &AssignmentPattern<'a>) {
        self.add_variables(&pattern.left, &pattern.right);
        walk::walk_assignment_pattern(self, pattern);
    }

    /// `path = 'users.csv'` as a default value in `function read(path = 'users.csv') { … }`
    fn visit_formal_parameter(&mut self, parameter: &FormalParameter<'a>) {
        if let Some(value) = &parameter.initializer {
            self.add_variables(&parameter.pattern, value);
        }
        walk::walk_formal_parameter(self, parameter);
    }

    /// `path = 'users.csv'` in a class
    fn visit_property_definition(&mut self, field: &PropertyDefinition<'a>) {
        if let (Some(name), Some(value)) = (name_of(&field.key), &field.value) {
            self.add_expression(&name, value);
        }
        walk::walk_property_definition(self, field);
    }

    /// `path: 'users.csv'` in an object
    fn visit_object_property(&mut self, field: &ObjectProperty<'a>) {
        if let Some(name) = name_of(&field.key) {
            self.add_expression(&name, &field.value);
        }
        walk::walk_object_property(self, field);
    }

    /// `read(path) { … }` in an object
    fn visit_object_method_property(&mut self, method: &ObjectMethodProperty<'a>) {
        if let Some(name) = name_of(&method.key) {
            self.add_function(&name, &method.value);
        }
        walk::walk_object_method_property(self, method);
    }

    /// `function read(path) { … }`
    fn visit_declaration(&mut self, declaration: &Declaration<'a>) {
        if let Declaration::FunctionDeclaration(function) = declaration
            && let Some(name) = &function.id
        {
            self.add_function(&self.names.for_variable(name), function);
        }
        walk::walk_declaration(self, declaration);
    }

    /// `read(path) { … }` in a class
    fn visit_method_definition(&mut self, method: &MethodDefinition<'a>) {
        if let Some(name) = name_of(&method.key) {
            self.add_function(&name, &method.value);
        }
        walk::walk_method_definition(self, method);
    }
}

/// `files` for `files`, `files.read` and `(0, files.read)`, as bundlers write it.
fn variable_behind<'b>(called: &'b Expression) -> Option<&'b str> {
    match called.without_parentheses() {
        Expression::Identifier(variable) => Some(variable.name.as_str()),
        Expression::SequenceExpression(list) => variable_behind(list.expressions.last()?),
        other => variable_behind(other.as_member_expression()?.object()),
    }
}
