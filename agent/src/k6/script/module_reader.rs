//! Parses a script's modules, and records which names they use, and which names get their values from which.

use std::mem;

use oxc_allocator::Allocator;
use oxc_ast::AstKind;
use oxc_ast::ast::*;
use oxc_ast_visit::VisitJs;
use oxc_parser::{ParseOptions, Parser};
use oxc_semantic::{Scoping, SemanticBuilder, SymbolId};
use oxc_span::SourceType;
use rustc_hash::{FxHashMap, FxHashSet};

use super::declared_trends::{DeclaredTrend, DeclaredTrends};
use super::name::Name;

/// A larger module is data, and parsing it would take seconds and hundreds of MB.
const MAX_MODULE_BYTES: usize = 8 << 20;
/// The result of these is still the number that they got.
const NUMBER_FUNCTIONS: [&str; 9] =
    ["Number", "parseInt", "abs", "ceil", "floor", "max", "min", "round", "trunc"];
/// The result of these shares nothing with the summary. `json()` is a method of k6's responses.
const PARSING_FUNCTIONS: [&str; 5] =
    ["parse", "json", "structuredClone", "require", "__webpack_require__"];

#[derive(Default)]
pub struct Code {
    /// All identifiers, keys and whole strings.
    pub words: FxHashSet<String>,
    /// Each `object.key`.
    pub members: FxHashSet<Name>,
    /// For each name, those that it gets values from.
    pub sources: FxHashMap<Name, Vec<Name>>,
    /// For each name, those that get its values.
    pub targets: FxHashMap<Name, Vec<Name>>,
    /// Each `list[index]`, by the list's name and a name in the index.
    pub indexes: Vec<(Name, Name)>,
    pub writes: Vec<Write>,
    pub trends: DeclaredTrends,
    /// The code that `eval()` gets, and that is yet to be added. webpack's development mode has each module in one.
    pub evaluated: Vec<String>,
    /// The paths that `open()` gets as a plain string.
    pub opened: Vec<String>,
    pub statements: Vec<TopLevelStatement>,
    modules: usize,
}

#[derive(Default)]
pub struct TopLevelStatement {
    /// Its functions and variables.
    pub declared: Vec<String>,
    /// Without local variables.
    pub words: FxHashSet<String>,
}

/// `data.metrics[name] = value`, or `delete data.metrics[name]`
pub struct Write {
    /// `data`
    pub root: Name,
    /// `data.metrics`
    pub object: Name,
    /// `metrics` and None, because that key is computed.
    pub keys: Vec<Option<String>>,
    /// `name`
    pub index: Vec<Name>,
    pub kind: WriteKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WriteKind {
    Set,
    /// The value can be `undefined` or `null`.
    Clear,
    Delete,
}

impl Code {
    /// Returns false, and adds nothing, if the module is too large or does not parse.
    pub fn add_module(&mut self, text: &str) -> bool {
        let allocator = Allocator::default();
        let Some(program) = parse(text, &allocator) else {
            return false;
        };
        // The semantic analysis finds out which declaration each use of a variable refers to.
        let semantic = SemanticBuilder::new().build(&program).semantic;
        self.modules += 1;
        let mut reader = ModuleReader {
            code: self,
            scoping: semantic.scoping(),
            functions: Vec::new(),
            next_function: None,
            statement: TopLevelStatement::default(),
        };
        for statement in &program.body {
            reader.visit_statement(statement);
            reader
                .code
                .statements
                .push(mem::take(&mut reader.statement));
        }
        true
    }
}

/// As k6 does, this tries JavaScript first, and then TypeScript.
fn parse<'a>(text: &'a str, allocator: &'a Allocator) -> Option<Program<'a>> {
    if text.len() > MAX_MODULE_BYTES {
        return None;
    }
    // k6 wraps a CommonJS module in a function.
    let options = ParseOptions { allow_return_outside_function: true, ..ParseOptions::default() };
    [SourceType::unambiguous(), SourceType::ts()]
        .into_iter()
        .map(|dialect| {
            Parser::new(allocator, text, dialect)
                .with_options(options)
                .parse()
        })
        .find(|parsed| !parsed.fatal_error && !parsed.diagnostics.has_errors())
        .map(|parsed| parsed.program)
}

struct ModuleReader<'r> {
    code: &'r mut Code,
    scoping: &'r Scoping,
    /// The names of the functions around the current node. The innermost is the last.
    functions: Vec<Name>,
    /// The name of the function that comes next, as in `const pick = () => …`.
    next_function: Option<Name>,
    statement: TopLevelStatement,
}

impl<'a> VisitJs<'a> for ModuleReader<'_> {
    // The visitor calls this in a hundred places.
    #[inline(never)]
    fn enter_node(&mut self, node: AstKind<'a>) {
        if let Some(word) = word_of(node) {
            self.add_word(word, node);
        }
        match node {
            AstKind::ExportDefaultDeclaration(export) if is_function(&export.declaration) => {
                self.statement.declared.push("default".to_owned());
            }
            AstKind::VariableDeclarator(VariableDeclarator { id, init: Some(value), .. }) => {
                self.declare(id, value);
            }
            AstKind::AssignmentExpression(assignment) => self.read_assignment(assignment),
            AstKind::UnaryExpression(unary) if unary.operator.is_delete() => {
                self.add_write(member_in(&unary.argument), WriteKind::Delete);
            }
            AstKind::StaticMemberExpression(member) => {
                self.code
                    .members
                    .insert(field_of(&member.object, Some(member.property.name.as_str())));
            }
            AstKind::ComputedMemberExpression(member) => {
                self.add_index(&member.object, &member.expression);
            }
            AstKind::CallExpression(call) => self.read_call(&call.callee, &call.arguments),
            AstKind::NewExpression(call) => {
                self.code.trends.0.extend(declared_trend(call));
                self.pass_arguments(&"constructor".into(), &call.arguments)
            }
            AstKind::ReturnStatement(statement) => self.add_result(statement.argument.as_ref()),
            AstKind::Function(function) => {
                let own_name = function.id.as_ref().map(|id| self.variable(id.symbol_id()));
                self.enter_function(own_name, &function.params);
            }
            AstKind::ArrowFunctionExpression(function) => {
                self.enter_function(None, &function.params);
                self.add_result(function.get_expression());
            }
            AstKind::MethodDefinition(MethodDefinition { key, .. })
            | AstKind::ObjectMethodProperty(ObjectMethodProperty { key, .. }) => {
                self.next_function = key_text(key).map(Name::from);
            }
            AstKind::ObjectProperty(field) if field.value.is_function() => {
                self.next_function = key_text(&field.key).map(Name::from);
            }
            AstKind::PropertyDefinition(PropertyDefinition { key, value: Some(value), .. }) => {
                let key = key_text(key).unwrap_or_default();
                self.assign(Name::field(Some("this"), Some(&key)), value);
                self.assign(Name::from(key), value);
            }
            AstKind::ImportDeclaration(import) => self.read_import(import),
            AstKind::ExportSpecifier(export) => {
                self.add_sources(
                    export.exported.name().to_string().into(),
                    vec![export.local.to_string().into()],
                );
            }
            _ => {}
        }
    }

    fn leave_node(&mut self, node: AstKind<'a>) {
        if node.is_function_like() {
            self.functions.pop();
        }
    }
}

impl ModuleReader<'_> {
    fn add_word(&mut self, word: &str, node: AstKind<'_>) {
        if !self.code.words.contains(word) {
            self.code.words.insert(word.into());
        }
        let variable = match node {
            AstKind::BindingIdentifier(id) => self.variable(id.symbol_id()),
            AstKind::IdentifierReference(id) => self.reference(id),
            _ => Name::Unknown,
        };
        if matches!(variable, Name::Local { .. }) {
            return;
        }
        self.statement.words.insert(word.into());
        if matches!(node, AstKind::BindingIdentifier(_)) {
            self.statement.declared.push(word.into());
        }
    }

    fn declare(&mut self, pattern: &BindingPattern, value: &Expression) {
        if let BindingPattern::ObjectPattern(object) = pattern {
            for field in &object.properties {
                let key = key_text(&field.key).unwrap_or_default();
                self.code.members.insert(field_of(value, Some(&key)));
                self.bind(&field.value, &member_names(value, Some(&key)));
            }
        }
        let BindingPattern::BindingIdentifier(id) = pattern else {
            return;
        };
        if let Expression::ObjectExpression(literal) = value.get_inner_expression() {
            for field in literal
                .properties
                .iter()
                .filter_map(ObjectPropertyKind::as_property)
            {
                let key = key_text(&field.key).unwrap_or_default();
                let name = Name::field(Some(id.name.as_str()), Some(&key));
                self.add_sources(name, self.names_in(&field.value));
            }
        }
        if self.scoping.symbol_is_mutated(id.symbol_id()) {
            // Not all ways to set a variable are read.
            self.bind(pattern, &[Name::Unknown]);
        }
        self.assign(self.variable(id.symbol_id()), value);
    }

    fn bind(&mut self, pattern: &BindingPattern, sources: &[Name]) {
        for id in pattern.get_binding_identifiers() {
            self.add_sources(self.variable(id.symbol_id()), sources.to_vec());
        }
    }

    /// `import { a as b } from 'module'` reads `module.a`. `import b from 'module'` gets `module`.
    fn read_import(&mut self, import: &ImportDeclaration) {
        let module = import.source.value.as_str().unwrap_or_default();
        for specifier in import.specifiers.iter().flatten() {
            let mut source = module.to_owned();
            if let ImportDeclarationSpecifier::ImportSpecifier(named) = specifier {
                source = named.imported.name().to_string();
                self.code
                    .members
                    .insert(Name::field(Some(module), Some(&source)));
            }
            self.add_sources(specifier.name().to_string().into(), vec![source.into()]);
        }
    }

    fn read_assignment(&mut self, assignment: &AssignmentExpression) {
        let in_cast = assignment.left.get_expression().and_then(member_in);
        let member = assignment.left.as_member_expression().or(in_cast);
        let is_clearing = can_be_nullish(&assignment.right);
        self.add_write(member, if is_clearing { WriteKind::Clear } else { WriteKind::Set });
        if let AssignmentTarget::AssignmentTargetIdentifier(variable) = &assignment.left {
            self.add_sources(self.reference(variable), vec![Name::Unknown]);
            self.assign(self.reference(variable), &assignment.right);
        } else if let Some(member) = member
            && let Some(key) = key_of(member)
        {
            self.assign(field_of(member.object(), Some(key)), &assignment.right);
            self.assign(key.into(), &assignment.right);
        }
    }

    fn read_call(&mut self, called: &Expression, arguments: &[Argument]) {
        if called.is_specific_id("eval") {
            self.code.evaluated.extend(first_text(arguments));
        } else if called.is_specific_id("open") {
            self.code.opened.extend(first_text(arguments));
        }
        let method = member_in(called);
        match method.map(|method| (method.object(), key_of(method))) {
            Some((list, Some("at" | "slice"))) => {
                for index in arguments.iter().filter_map(Argument::as_expression) {
                    self.add_index(list, index);
                }
            }
            _ => self.pass_arguments(&self.callee(called), arguments),
        }
    }

    fn pass_arguments(&mut self, function: &Name, arguments: &[Argument]) {
        for (position, argument) in arguments.iter().enumerate() {
            if let Some(value) = argument.as_expression() {
                self.add_targets(&function.argument(position), &self.names_in(value));
            }
        }
    }

    fn enter_function(&mut self, own_name: Option<Name>, parameters: &FormalParameters) {
        let name = self.next_function.take().or(own_name).unwrap_or("".into());
        for (position, parameter) in parameters.items.iter().enumerate() {
            // Not all calls of a function can be found.
            let sources = [name.argument(position), Name::Unknown];
            self.bind(&parameter.pattern, &sources);
            if let Some(default) = &parameter.initializer {
                self.declare(&parameter.pattern, default);
            }
            // TypeScript's `constructor(private data)` also sets `this.data`.
            if parameter.has_modifier()
                && let Some(field) = parameter.pattern.get_identifier_name()
            {
                self.add_sources(Name::field(Some("this"), Some(field.as_str())), sources.into());
            }
        }
        self.functions.push(name);
    }

    fn add_result(&mut self, value: Option<&Expression>) {
        if let (Some(function), Some(value)) = (self.functions.last(), value) {
            self.assign(function.result(), value);
        }
    }

    fn assign(&mut self, name: Name, value: &Expression) {
        if value.get_inner_expression().is_function() {
            self.next_function = Some(name);
        } else {
            self.add_sources(name, self.names_in(value));
        }
    }

    fn add_sources(&mut self, name: Name, sources: Vec<Name>) {
        self.add_targets(&name, &sources);
        self.code.sources.entry(name).or_default().extend(sources);
    }

    fn add_targets(&mut self, name: &Name, sources: &[Name]) {
        for source in sources.iter().filter(|source| source.is_in_code()) {
            let targets = self.code.targets.entry(source.clone()).or_default();
            targets.push(name.clone());
        }
    }

    fn add_index(&mut self, list: &Expression, index: &Expression) {
        for name in self.names_in(index) {
            self.code.indexes.push((self.name_of(list), name));
        }
    }

    fn add_write(&mut self, member: Option<&MemberExpression>, kind: WriteKind) {
        let Some(member) = member else {
            return;
        };
        let mut keys = vec![key_of(member).map(String::from)];
        let mut root = member.object();
        while let Some(parent) = member_in(root) {
            keys.push(key_of(parent).map(String::from));
            root = parent.object();
        }
        keys.reverse();
        let index = match member {
            MemberExpression::ComputedMemberExpression(computed) => {
                self.names_in(&computed.expression)
            }
            _ => Vec::new(),
        };
        let object = self.name_of(member.object());
        self.code
            .writes
            .push(Write { root: self.name_of(root), object, keys, index, kind });
    }

    /// The names whose value an expression has, or is calculated from.
    fn names_in(&self, expression: &Expression) -> Vec<Name> {
        if let Some(member) = member_in(expression) {
            return member_names(member.object(), key_of(member));
        }
        let name = match expression.get_inner_expression() {
            Expression::Identifier(variable) => self.reference(variable),
            Expression::StringLiteral(_) | Expression::TemplateLiteral(_) => Name::Text,
            Expression::ObjectExpression(_)
            | Expression::ArrayExpression(_)
            | Expression::NewExpression(_) => Name::NewObject,
            Expression::CallExpression(call) => return self.names_in_result(call),
            Expression::UnaryExpression(unary) if unary.operator.is_arithmetic() => {
                return self.names_in(&unary.argument);
            }
            Expression::UpdateExpression(update) => match &update.argument {
                SimpleAssignmentTarget::AssignmentTargetIdentifier(variable) => {
                    self.reference(variable)
                }
                other => other.get_identifier_name().into(),
            },
            Expression::LogicalExpression(choice) => {
                return self.names_in_all([&choice.left, &choice.right]);
            }
            Expression::ConditionalExpression(choice) => {
                return self.names_in_all([&choice.alternate, &choice.consequent]);
            }
            Expression::BinaryExpression(binary)
                if binary.operator.is_numeric_or_string_binary_operator() =>
            {
                let (mut left, right) = (self.names_in(&binary.left), self.names_in(&binary.right));
                if left != [Name::Text] && right != [Name::Text] {
                    left.extend(right);
                    return left;
                }
                Name::Text
            }
            _ => Name::Unknown,
        };
        vec![name]
    }

    fn names_in_result(&self, call: &CallExpression) -> Vec<Name> {
        let function = last_word(&call.callee).unwrap_or_default();
        let arguments = call.arguments.iter().filter_map(Argument::as_expression);
        if NUMBER_FUNCTIONS.contains(&function) {
            self.names_in_all(arguments)
        } else if PARSING_FUNCTIONS.contains(&function) {
            vec![Name::ParsedObject]
        } else if call.callee.is_specific_member_access("Object", "assign") {
            self.names_in_all(arguments.take(1))
        } else {
            vec![self.callee(&call.callee).result()]
        }
    }

    fn names_in_all<'e, 'a: 'e>(
        &self,
        parts: impl IntoIterator<Item = &'e Expression<'a>>,
    ) -> Vec<Name> {
        // The first part may be a long chain, as in `a || b || …`, which must not be copied for each term.
        let mut lists = parts.into_iter().map(|part| self.names_in(part));
        let mut names = lists.next().unwrap_or_default();
        names.extend(lists.flatten());
        names
    }

    /// `list` or `data.list`
    fn name_of(&self, expression: &Expression) -> Name {
        match (member_in(expression), expression.get_identifier_reference()) {
            (Some(member), _) => field_of(member.object(), last_word(expression)),
            (None, Some(variable)) => self.reference(variable),
            (None, None) => last_word(expression).into(),
        }
    }

    /// `pick` for `pick` and `data.pick`. But `JSON.stringify` is not a polyfill's `stringify`.
    fn callee(&self, called: &Expression) -> Name {
        let is_built_in = |method: &MemberExpression| {
            matches!(last_word(method.object()), Some("JSON" | "Object" | "console"))
        };
        match member_in(called) {
            Some(method) if !is_built_in(method) => last_word(called).into(),
            _ => self.name_of(called),
        }
    }

    fn reference(&self, variable: &IdentifierReference) -> Name {
        let symbol = self
            .scoping
            .get_reference(variable.reference_id())
            .symbol_id();
        symbol.map_or_else(|| variable.name.as_str().into(), |symbol| self.variable(symbol))
    }

    fn variable(&self, symbol: SymbolId) -> Name {
        let name = self.scoping.symbol_name(symbol);
        let is_top_level = self.scoping.symbol_scope_id(symbol) == self.scoping.root_scope_id();
        // Bundlers wrap these two in a function.
        if is_top_level || matches!(name, "exports" | "handleSummary") {
            return name.into();
        }
        Name::Local { word: name.into(), module: self.code.modules, symbol: symbol.index() }
    }
}

/// The text of an identifier, a key or a whole string.
fn word_of(node: AstKind<'_>) -> Option<&str> {
    match node {
        AstKind::IdentifierName(key) => Some(&key.name),
        AstKind::IdentifierReference(variable) => Some(&variable.name),
        AstKind::BindingIdentifier(variable) => Some(&variable.name),
        AstKind::StringLiteral(text) => text.value.as_str(),
        AstKind::TemplateLiteral(template) => template.single_quasi()?.as_str(),
        _ => None,
    }
}

fn is_function(export: &ExportDefaultDeclarationKind) -> bool {
    matches!(export, ExportDefaultDeclarationKind::FunctionDeclaration(_))
        || export.as_expression().is_some_and(Expression::is_function)
}

/// Whether an expression is written so that it can be `undefined` or `null`. Variables and calls are not followed.
fn can_be_nullish(expression: &Expression) -> bool {
    match expression.get_inner_expression() {
        Expression::ConditionalExpression(choice) => {
            can_be_nullish(&choice.consequent) || can_be_nullish(&choice.alternate)
        }
        // `&&` gives its left side if that is missing. `||` and `??` never do.
        Expression::LogicalExpression(choice) => {
            let may_give_left = choice.operator.is_and() && can_be_nullish(&choice.left);
            may_give_left || can_be_nullish(&choice.right)
        }
        Expression::AssignmentExpression(assignment) => can_be_nullish(&assignment.right),
        Expression::SequenceExpression(list) => list.expressions.last().is_some_and(can_be_nullish),
        // `kept?.[key]`
        Expression::ChainExpression(_) => true,
        other => other.evaluate_to_undefined() || other.is_null(),
    }
}

/// `a` for the arguments `('a')`, and for `(trust('a'))`, which webpack writes for Trusted Types.
fn first_text(arguments: &[Argument]) -> Option<String> {
    match arguments.first()? {
        Argument::StringLiteral(text) => Some(text.value.display().to_string()),
        Argument::TemplateLiteral(template) => Some(template.single_quasi()?.display().to_string()),
        Argument::CallExpression(call) => first_text(&call.arguments),
        _ => None,
    }
}

/// None if something else is created.
fn declared_trend(call: &NewExpression) -> Option<DeclaredTrend> {
    if last_word(&call.callee) != Some("Trend") {
        return None;
    }
    let name = match call.arguments.first()? {
        Argument::CallExpression(_) => None,
        _ => first_text(&call.arguments),
    };
    let is_time = match call.arguments.get(1) {
        Some(Argument::BooleanLiteral(literal)) => literal.value,
        // Minifiers write `!0`.
        Some(Argument::UnaryExpression(unary)) => {
            unary.operator.is_not() && unary.argument.is_number_0()
        }
        _ => false,
    };
    let fixed_parts = call.arguments[0]
        .as_expression()
        .map_or_default(fixed_parts);
    Some(DeclaredTrend { name, fixed_parts, is_time })
}

fn fixed_parts(text: &Expression) -> Vec<String> {
    match text.get_inner_expression() {
        Expression::StringLiteral(literal) => vec![literal.value.display().to_string()],
        Expression::TemplateLiteral(template) => template
            .quasis
            .iter()
            .map(|part| part.value.raw.to_string())
            .collect(),
        Expression::BinaryExpression(sum) => {
            [fixed_parts(&sum.left), fixed_parts(&sum.right)].concat()
        }
        _ => Vec::new(),
    }
}

/// Also in `object?.key`, in brackets, and in a cast.
fn member_in<'e, 'a>(expression: &'e Expression<'a>) -> Option<&'e MemberExpression<'a>> {
    match expression.get_inner_expression() {
        Expression::ChainExpression(chain) => chain.expression.member_expression(),
        // Compilers write `(0, module.pick)(…)`.
        Expression::SequenceExpression(list) => member_in(list.expressions.last()?),
        other => other.as_member_expression(),
    }
}

/// None if it is computed.
fn key_text(key: &PropertyKey) -> Option<String> {
    Some(key.name()?.display().to_string())
}

/// None if it is computed.
fn key_of<'a>(member: &MemberExpression<'a>) -> Option<&'a str> {
    match member {
        MemberExpression::PrivateFieldExpression(private) => Some(private.field.name.as_str()),
        _ => member.static_property_name()?.as_str(),
    }
}

/// `scenario` for `scenario` and `exec.scenario`. None for anything else, such as a call.
fn last_word<'a>(expression: &Expression<'a>) -> Option<&'a str> {
    match expression.get_inner_expression() {
        Expression::Identifier(variable) => Some(variable.name.as_str()),
        Expression::ThisExpression(_) => Some("this"),
        _ => member_in(expression).and_then(key_of),
    }
}

fn field_of(object: &Expression, key: Option<&str>) -> Name {
    Name::field(last_word(object), key)
}

/// What reading `object.key` gives. Not all ways to set a field are read.
fn member_names(object: &Expression, key: Option<&str>) -> Vec<Name> {
    vec![key.into(), field_of(object, key), Name::Unknown]
}
