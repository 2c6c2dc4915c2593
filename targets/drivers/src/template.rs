//! The Jinja templates and expressions of system files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Object, ValueKind};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, Expression, State, UndefinedBehavior, Value};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value as Json;

use crate::secrets;

/// The variable that is set while secrets may be missing. No template can name it.
const SECRETS_OPTIONAL: &str = "secrets optional";

static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut environment = Environment::new();
    let syntax = SyntaxConfig::builder().keep_trailing_newline(true).build();
    environment.set_syntax(syntax.expect("the delimiters are the default ones"));
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    // The name of a template is its text, so that it is compiled once, and not for each request.
    environment.set_loader(|text| Ok(Some(text.to_owned())));
    environment.set_auto_escape_callback(|_| AutoEscape::None);
    environment.add_filter("each", each);
    environment.add_filter("b64encode", |value: Value| {
        let text = value.to_string();
        secrets::derived(&text, STANDARD.encode(&text))
    });
    environment.add_filter("dirname", |path: &str| {
        path.rsplit_once('/').map_or(".", |(dir, _)| dir).to_owned()
    });
    environment.add_filter("b64decode", b64decode);
    environment.add_filter("urlencode", |value: Value| {
        let text = value.to_string();
        secrets::derived(&text, utf8_percent_encode(&text, NON_ALPHANUMERIC).to_string())
    });
    environment.add_function("secret", secret);
    environment
});

/// An expression, which is compiled at its first use.
fn compiled(text: &str) -> Result<Arc<Expression<'static, 'static>>, Error> {
    static COMPILED: Mutex<BTreeMap<String, Arc<Expression<'static, 'static>>>> = Mutex::new(BTreeMap::new());
    let mut compiled = COMPILED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(expression) = compiled.get(text) {
        return Ok(Arc::clone(expression));
    }
    let expression = Arc::new(ENVIRONMENT.compile_expression_owned(text.to_owned())?);
    compiled.insert(text.to_owned(), Arc::clone(&expression));
    Ok(expression)
}

/// The value of an environment variable that must not be stored or printed.
fn secret(state: &State<'_, '_>, name: &str) -> Result<String, Error> {
    match std::env::var(name) {
        Ok(value) if !value.is_empty() => {
            secrets::add(&value);
            Ok(value)
        }
        _ if state.lookup(SECRETS_OPTIONAL).is_some_and(|flag| flag.is_true()) => Ok(name.to_owned()),
        _ => {
            let problem =
                format!("the environment variable {name} is not set, or is empty; run `export {name}=VALUE`");
            Err(Error::new(ErrorKind::MissingArgument, problem).with_source(std::env::VarError::NotPresent))
        }
    }
}

/// Formats each node of a list: `nodes | each("{name}={ip}:2380")`.
fn each(state: &State<'_, '_>, nodes: &Value, pattern: &str) -> Result<Value, Error> {
    if nodes.is_undefined() {
        let groups = state
            .lookup("groups")
            .and_then(|it| it.try_iter().ok())
            .into_iter()
            .flatten();
        let lists = String::from_iter(groups.map(|name| format!(", groups.{name}")));
        let problem = format!("the list before `each` does not exist; use one of nodes, peers{lists}");
        return Err(Error::new(ErrorKind::InvalidOperation, problem));
    }
    let mut formatted = Vec::new();
    for node in nodes.try_iter()? {
        let mut text = pattern.to_owned();
        for field in node.try_iter()? {
            text = text.replace(&format!("{{{field}}}"), &node.get_item(&field)?.to_string());
        }
        if text == pattern {
            let problem = "the pattern of `each` must contain {name}, {ip}, {id}, {index} or {data}";
            return Err(Error::new(ErrorKind::InvalidOperation, problem));
        }
        formatted.push(Value::from(text));
    }
    Ok(formatted.into())
}

fn b64decode(text: &str) -> Result<String, Error> {
    let Ok(bytes) = STANDARD.decode(text) else {
        return Err(Error::new(ErrorKind::InvalidOperation, "the text is not base64"));
    };
    let decoded = String::from_utf8_lossy(&bytes).into_owned();
    // Selectors decode responses, which may contain a short secret by chance, so only a whole secret counts.
    if secrets::is_known(text) {
        secrets::add(&decoded);
    }
    Ok(decoded)
}

/// Why a template cannot be rendered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct TemplateError {
    /// The cause and the fix.
    pub message: String,
    /// The line within the template, from 1.
    pub line: usize,
}

/// The values that a template can refer to. A clone shares them, so a request can add its own without a copy.
#[derive(Clone, Debug, Default)]
pub struct Variables(Arc<Scope>);

#[derive(Clone, Debug, Default)]
struct Scope {
    own: BTreeMap<String, Value>,
    /// The shared variables, which `own` overrides.
    outer: Option<Arc<Scope>>,
}

impl Scope {
    fn chain(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |scope| scope.outer.as_deref())
    }

    fn get(&self, name: &str) -> Option<&Value> {
        self.chain().find_map(|scope| scope.own.get(name))
    }
}

impl Object for Scope {
    fn get_value(self: &Arc<Self>, name: &Value) -> Option<Value> {
        self.get_value_by_str(name.as_str()?)
    }

    fn get_value_by_str(self: &Arc<Self>, name: &str) -> Option<Value> {
        self.get(name).cloned()
    }
}

impl Variables {
    /// Sets a variable.
    pub fn set(&mut self, name: &str, value: &Json) {
        if Arc::strong_count(&self.0) > 1 {
            self.0 = Arc::new(Scope {
                own: BTreeMap::new(),
                outer: Some(Arc::clone(&self.0)),
            });
        }
        Arc::make_mut(&mut self.0)
            .own
            .insert(name.to_owned(), from_json(value));
    }

    /// Lets `secret` return a placeholder if its variable is not set. A stored run must open without the secrets that it used.
    pub fn allow_missing_secrets(&mut self) {
        self.set(SECRETS_OPTIONAL, &true.into());
    }

    /// The elements of a variable, if it is a list.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        let list = self.0.get(name).filter(|value| value.kind() == ValueKind::Seq);
        let elements = list.and_then(|list| list.try_iter().ok()).into_iter().flatten();
        elements.map(|element| element.to_string()).collect()
    }

    /// Renders a template.
    ///
    /// # Errors
    /// If its syntax is invalid, or it uses an undefined value.
    pub fn render(&self, template: &str) -> Result<String, TemplateError> {
        if !template.contains('{') {
            return Ok(template.to_owned());
        }
        let rendered = ENVIRONMENT
            .get_template(template)
            .and_then(|compiled| compiled.render(self.context()));
        rendered.map_err(|error| self.explain(&error, template))
    }

    /// Evaluates an expression. An undefined result is `None`.
    ///
    /// # Errors
    /// If its syntax is invalid, or it computes with an undefined value.
    pub fn evaluate(&self, expression: &str) -> Result<Option<Json>, TemplateError> {
        Ok(to_json(&self.value(expression)?))
    }

    /// Whether an expression is true.
    ///
    /// # Errors
    /// As [`evaluate`](Self::evaluate).
    pub fn holds(&self, expression: &str) -> Result<bool, TemplateError> {
        Ok(self.value(expression)?.is_true())
    }

    /// Checks the syntax and the variable names of an expression, without evaluating it.
    ///
    /// # Errors
    /// If either is wrong.
    pub fn check_expression(&self, expression: &str) -> Result<(), TemplateError> {
        let template = format!("{{{{ {expression} }}}}");
        match ENVIRONMENT.compile_expression(expression) {
            Err(error) => Err(self.explain(&error, &template)),
            Ok(_) => (self.unknown_variable(&template))
                .map_or(Ok(()), |message| Err(TemplateError { message, line: 1 })),
        }
    }

    /// Renders one word of a command. An expression whose value is a list gives one argument per element, and a template that
    /// renders as nothing gives none.
    ///
    /// # Errors
    /// As [`render`](Self::render).
    pub fn arguments(&self, word: &str) -> Result<Vec<String>, TemplateError> {
        let expression = word.strip_prefix("{{").and_then(|rest| rest.strip_suffix("}}"));
        if let Some(Ok(list)) = expression.map(|expression| self.value(expression))
            && matches!(list.kind(), ValueKind::Seq | ValueKind::Iterable)
            && let Ok(elements) = list.try_iter()
        {
            return Ok(elements.map(|element| element.to_string()).collect());
        }
        let text = self.render(word)?;
        Ok(Vec::from_iter(
            (word.is_empty() || !text.is_empty()).then_some(text),
        ))
    }

    fn value(&self, expression: &str) -> Result<Value, TemplateError> {
        let value = compiled(expression).and_then(|compiled| compiled.eval(self.context()));
        value.map_err(|error| self.explain(&error, &format!("{{{{ {expression} }}}}")))
    }

    fn context(&self) -> Value {
        Value::from_dyn_object(Arc::clone(&self.0))
    }

    fn unknown_variable(&self, template: &str) -> Option<String> {
        let used = ENVIRONMENT
            .template_from_str(template)
            .ok()?
            .undeclared_variables(false);
        let is_known = |name: &String| {
            self.0.get(name).is_some() || ENVIRONMENT.globals().any(|(global, _)| global == name)
        };
        let unknown = used.into_iter().filter(|name| !is_known(name)).min()?;
        if ["joining", "generation"].contains(&unknown.as_str()) {
            return Some(format!(
                "unknown variable `{unknown}`; it exists only in a file with [membership], so add that table"
            ));
        }
        // The names of internal variables contain a space.
        let known = self
            .0
            .chain()
            .flat_map(|scope| scope.own.keys().map(String::as_str));
        let known: BTreeSet<&str> = known.filter(|name| !name.contains(' ')).collect();
        Some(format!(
            "unknown variable `{unknown}`; use one of {}",
            Vec::from_iter(known).join(", ")
        ))
    }

    fn explain(&self, error: &Error, template: &str) -> TemplateError {
        let detail = error
            .detail()
            .map(|detail| format!(": {detail}"))
            .unwrap_or_default();
        let is_unset = std::error::Error::source(error).is_some_and(|cause| cause.is::<std::env::VarError>());
        let message = match error.kind() {
            _ if is_unset => error.detail().unwrap_or_default().to_owned(),
            ErrorKind::SyntaxError => format!(
                "template syntax error{detail}; correct it, or enclose literal text in {{% raw %}} and {{% endraw %}}"
            ),
            ErrorKind::UndefinedError => self.unknown_variable(template).unwrap_or_else(|| {
                format!("undefined value{detail}; check the names of fields and the indexes of lists")
            }),
            kind => format!("{kind}{detail}; correct the template"),
        };
        TemplateError {
            message,
            line: error.line().unwrap_or(1),
        }
    }
}

fn from_json(json: &Json) -> Value {
    match json {
        Json::Null => ().into(),
        Json::Bool(flag) => (*flag).into(),
        Json::Number(number) => match (number.as_i64(), number.as_u64()) {
            (Some(integer), _) => integer.into(),
            (_, Some(integer)) => integer.into(),
            _ => number.as_f64().into(),
        },
        Json::String(text) => text.into(),
        Json::Array(list) => list.iter().map(from_json).collect(),
        Json::Object(fields) => {
            Value::from_pairs(fields.iter().map(|(name, value)| (name, from_json(value))))
        }
    }
}

fn to_json(value: &Value) -> Option<Json> {
    Some(match value.kind() {
        ValueKind::Undefined => return None,
        ValueKind::None => Json::Null,
        ValueKind::Bool => value.is_true().into(),
        ValueKind::Number if value.is_integer() && value.as_i64().is_some() => value.as_i64().into(),
        ValueKind::Seq | ValueKind::Iterable => {
            let elements = value.try_iter().ok()?.map(|element| to_json(&element));
            Json::Array(elements.collect::<Option<_>>()?)
        }
        _ => value.to_string().into(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn variables() -> Variables {
        let mut variables = Variables::default();
        variables.set(
            "nodes",
            &json!([{"name": "n1", "ip": "a"}, {"name": "n2", "ip": "b"}]),
        );
        variables.set("index", &json!(0));
        variables
    }

    #[test]
    fn a_word_gives_any_number_of_arguments() {
        for (word, expected) in [
            ("${HOME}/{data}", &["${HOME}/{data}"][..]),
            ("", &[""]),
            ("{% if index > 0 %}--join{% endif %}", &[]),
            ("{{ nodes | each('{ip}:1') }}", &["a:1", "b:1"]),
            ("{{ nodes | each('{name}={ip}') | join(',') }}", &["n1=a,n2=b"]),
            ("{{ index }}-{{ index }}", &["0-0"]),
        ] {
            assert_eq!(variables().arguments(word).unwrap(), expected, "{word}");
        }
    }

    #[test]
    fn a_clone_has_values_of_its_own_and_nothing_is_escaped() {
        let (original, template) = (variables(), "{{ nodes[0].name }}/{{ index }}.html");
        let mut clone = original.clone();
        clone.set("index", &json!("<1>"));
        assert_eq!(clone.render(template).unwrap(), "n1/<1>.html");
        assert_eq!(original.render(template).unwrap(), "n1/0.html");
        assert_eq!(clone.evaluate("index"), Ok(Some(json!("<1>"))));
        assert_eq!(original.evaluate("index"), Ok(Some(json!(0))));
        assert!(
            clone
                .render("{{ x }}")
                .unwrap_err()
                .message
                .ends_with("use one of index, nodes")
        );
    }

    #[test]
    fn errors_name_the_line_and_the_fix() {
        for (template, line, expected) in [
            (
                "a\n{{ idx }}",
                2,
                "unknown variable `idx`; use one of index, nodes",
            ),
            ("{{ joining }}", 1, "[membership]"),
            ("{{ nodes[0].port }}", 1, "check the names of fields"),
            ("a\nb\n{% if %}", 3, "syntax error"),
            ("{{ nodes | each('ip') }}", 1, "must contain {name}"),
            ("{{ secret('NOT_SET') }}", 1, "run `export NOT_SET=VALUE`"),
        ] {
            let error = variables().render(template).unwrap_err();
            assert!(
                error.line == line && error.message.contains(expected),
                "{error:?}"
            );
        }
    }

    #[test]
    fn a_decoded_secret_is_masked() {
        let decode = |text: &str| {
            variables()
                .render(&format!("{{{{ '{text}' | b64decode }}}}"))
                .unwrap()
        };
        let secret = STANDARD.encode("swordfish");
        secrets::add(&secret);
        let longer = decode(&(STANDARD.encode("public") + secret.as_str()));
        assert_eq!(secrets::redact(&longer), "publicswordfish");
        assert_eq!(secrets::redact(&decode(&secret)), secrets::MASK);
    }
}
