//! What the identifiers in one module refer to: k6's `__ENV`, a variable, or a function.

use std::collections::HashSet;
use std::path::Path;
use std::rc::Rc;

use oxc_ast::ast::*;
use oxc_ast_visit::{Visit, walk};
use oxc_semantic::{Scoping, SymbolId};

pub const ENVIRONMENT: &str = "__ENV";

/// Identifies a variable or a function among all modules of a script.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Binding {
    /// A variable, a parameter or a function that this module declares.
    Declared(Rc<Path>, SymbolId),
    /// Any field, method or export with this name, whatever its object or module.
    Field(String),
    /// The default export of any module with this file name.
    DefaultExport(String),
}

impl Binding {
    /// What the module with the path `module` exports under a name.
    pub fn exported(name: &str, module: &str) -> Self {
        if name == "default" {
            let file_name = module.rsplit('/').next().unwrap_or(module);
            Self::DefaultExport(file_name.to_owned())
        } else {
            Self::Field(name.to_owned())
        }
    }
}

pub struct Bindings<'s> {
    scoping: &'s Scoping,
    file: Rc<Path>,
    /// Variables such as `env` in `const env = __ENV`.
    other_names_of_env: HashSet<Binding>,
    /// Such as `secrets` in `import secrets from 'k6/secrets'`. Their methods are none of the script's.
    imports_from_k6: HashSet<Binding>,
}

impl<'s> Bindings<'s> {
    pub fn new(program: &Program, scoping: &'s Scoping, file: &Path) -> Self {
        let mut bindings = Self {
            scoping,
            file: file.into(),
            other_names_of_env: HashSet::new(),
            imports_from_k6: HashSet::new(),
        };
        bindings.visit_program(program);
        bindings
    }

    pub fn is_env(&self, expression: &Expression) -> bool {
        expression.is_specific_id(ENVIRONMENT)
            || self
                .constant(expression)
                .is_some_and(|variable| self.other_names_of_env.contains(&variable))
    }

    /// What this module exports under a name.
    pub fn own_export(&self, name: &str) -> Binding {
        Binding::exported(name, &self.file.to_string_lossy())
    }

    pub fn declared(&self, variable: &BindingIdentifier) -> Option<Binding> {
        Some(Binding::Declared(self.file.clone(), variable.symbol_id.get()?))
    }

    pub fn referenced(&self, variable: &IdentifierReference) -> Binding {
        match self.symbol_of(variable) {
            Some(symbol) => Binding::Declared(self.file.clone(), symbol),
            // It is a field of `globalThis`.
            None => Binding::Field(variable.name.to_string()),
        }
    }

    /// The variable or parameter that an expression consists of, if the code never gives it another value.
    pub fn constant(&self, expression: &Expression) -> Option<Binding> {
        let symbol = self.symbol_of(expression.get_identifier_reference()?)?;
        let changes = self.scoping.symbol_is_mutated(symbol)
            || !self.scoping.symbol_redeclarations(symbol).is_empty();
        (!changes).then(|| Binding::Declared(self.file.clone(), symbol))
    }

    /// The function that an expression names, such as `read`, `config.read` or `require('./read.js')`.
    pub fn function(&self, expression: &Expression) -> Option<Binding> {
        match expression.get_inner_expression() {
            Expression::Identifier(variable) => Some(self.referenced(variable)),
            // Bundlers write `(0, config.read)`.
            Expression::SequenceExpression(list) => self.function(list.expressions.last()?),
            Expression::CallExpression(call) => {
                Some(Binding::exported("default", call.common_js_require()?.value.as_str()?))
            }
            other => self.field(other.as_member_expression()?),
        }
    }

    pub fn field(&self, field: &MemberExpression) -> Option<Binding> {
        if field.is_specific_member_access("module", "exports") {
            return Some(self.own_export("default"));
        }
        let object = self.constant(field.object());
        if object.is_some_and(|object| self.imports_from_k6.contains(&object)) {
            return None;
        }
        Some(Binding::Field(field.static_property_name()?.as_str()?.to_owned()))
    }

    fn symbol_of(&self, variable: &IdentifierReference) -> Option<SymbolId> {
        let reference = variable.reference_id.get()?;
        self.scoping.get_reference(reference).symbol_id()
    }
}

impl<'a> Visit<'a> for Bindings<'_> {
    fn visit_import_declaration(&mut self, import: &ImportDeclaration<'a>) {
        if import.source.value.display().to_string().starts_with("k6/") {
            for specifier in import.specifiers.iter().flatten() {
                self.imports_from_k6
                    .extend(self.declared(specifier.local()));
            }
        }
    }

    /// `const env = __ENV`
    fn visit_variable_declarator(&mut self, variable: &VariableDeclarator<'a>) {
        if let BindingPattern::BindingIdentifier(name) = &variable.id
            && variable
                .init
                .as_ref()
                .is_some_and(|value| self.is_env(value))
        {
            self.other_names_of_env.extend(self.declared(name));
        }
        walk::walk_variable_declarator(self, variable);
    }
}

/// The text of a string literal, in any kind of quotes.
pub fn literal_text<'a>(expression: &Expression<'a>) -> Option<&'a str> {
    match expression.get_inner_expression() {
        Expression::StringLiteral(text) => text.value.as_str(),
        Expression::TemplateLiteral(template) => template.single_quasi()?.as_str(),
        _ => None,
    }
}
