//! Reads parts of a script's syntax tree that have several forms.

use oxc_ast::ast::{Expression, FormalParameters, PropertyKey};

/// None if it is computed.
pub fn name_of(key: &PropertyKey) -> Option<String> {
    Some(key.static_name()?.display().to_string())
}

/// The parameters of an expression that is a function. `None` for any other expression.
pub fn parameters_of<'b, 'a>(expression: &'b Expression<'a>) -> Option<&'b FormalParameters<'a>> {
    match expression {
        Expression::ArrowFunctionExpression(function) => Some(&function.params),
        Expression::FunctionExpression(function) => Some(&function.params),
        _ => None,
    }
}
