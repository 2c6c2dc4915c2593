//! A request that a system file declares, and how to interpret its response.

use std::sync::OnceLock;

use hyper::Method;
use serde_json::{Map, Value, json};

use crate::client::malformed;
use crate::http_client::{Request, Response};
use crate::optimistic::RequestError;
use crate::settings::{SettingError, Table};
use crate::template::Variables;

const METHODS: [(&str, Method); 5] = [
    ("get", Method::GET),
    ("put", Method::PUT),
    ("post", Method::POST),
    ("patch", Method::PATCH),
    ("delete", Method::DELETE),
];

/// A request whose strings are templates.
#[derive(Clone, Debug)]
pub(crate) struct Declared {
    method: Method,
    target: String,
    headers: Vec<(String, String)>,
    body: String,
}

impl Declared {
    /// Reads a request, and checks it with sample `variables`. `shared` is the table whose headers apply to all requests.
    pub(crate) fn read(
        table: &Table<'_>,
        other_keys: &[&str],
        shared: &Table<'_>,
        variables: &Variables,
    ) -> Result<Self, SettingError> {
        table.only(&[&METHODS.map(|(key, _)| key)[..], &["headers", "body"], other_keys].concat())?;
        let mut methods = METHODS.into_iter().filter(|(key, _)| table.raw(key).is_some());
        let (Some((key, method)), None) = (methods.next(), methods.next()) else {
            let message =
                "a request needs exactly one of `get`, `put`, `post`, `patch` and `delete`, with its path";
            return Err(table.error("get", message));
        };
        let template = |table: &Table<'_>, key: &str| {
            let template = table.template(key)?.unwrap_or_default();
            let rendered = variables
                .render(&template)
                .map_err(|error| table.template_error(key, error))?;
            Ok::<_, SettingError>((template, rendered))
        };
        let (target, sample) = template(table, key)?;
        if !sample.starts_with('/') {
            return Err(table.error(
                key,
                "give a path that starts with /; the node and `port` determine the server",
            ));
        }
        let mut headers: Vec<(String, String)> = Vec::new();
        for table in [shared.table("headers")?, table.table("headers")?]
            .into_iter()
            .flatten()
        {
            for name in table.keys() {
                headers.retain(|(earlier, _)| !earlier.eq_ignore_ascii_case(name));
                headers.push((name.to_owned(), template(&table, name)?.0));
            }
        }
        let declared = Self {
            method,
            target,
            headers,
            body: template(table, "body")?.0,
        };
        let built = declared
            .render(variables)
            .map(|request| request.build("localhost"));
        match built {
            Ok(Err(error)) => Err(table.error(key, format!(
                "the request is invalid: {error}; check the header names, and pass special characters through `urlencode`"
            ))),
            _ => Ok(declared),
        }
    }

    /// Checks that the request depends on its arguments `names`, which are 1 in `variables`. Otherwise a correct server would seem
    /// to mix up keys or values.
    pub(super) fn check_variables(
        &self,
        table: &Table<'_>,
        names: &[&str],
        variables: &Variables,
    ) -> Result<(), SettingError> {
        /// A request needs one variable of each group that it has.
        const GROUPS: [&[&str]; 3] = [&["key"], &["value", "to"], &["from", "version"]];
        let parts = |variables: &Variables| {
            let request = self.render(variables).ok()?;
            Some((request.target, request.headers, request.body))
        };
        let is_used = |name: &&str| {
            let mut changed = variables.clone();
            changed.set(name, &2.into());
            parts(&changed) != parts(variables)
        };
        for group in GROUPS {
            if names.contains(&group[0]) && !group.iter().any(is_used) {
                let (name, method) = (group[0], self.method.as_str().to_lowercase());
                let message = format!(
                    "the request does not use `{name}`; put {{{{ {name} }}}}, with double braces, in its path, headers or body"
                );
                return Err(table.error(&method, message));
            }
        }
        Ok(())
    }

    /// Whether a header, which may come from `[client]`, refers to this variable.
    pub(super) fn has_header_with(&self, variable: &str) -> bool {
        self.headers
            .iter()
            .any(|(_, template)| template.contains(variable))
    }

    pub(crate) fn render(&self, variables: &Variables) -> Result<Request, RequestError> {
        let render = |template: &str| {
            let rendered = variables.render(template);
            rendered.map_err(|error| {
                malformed(format!(
                    "the request for {} cannot be rendered: {error}",
                    self.target
                ))
            })
        };
        let headers = self
            .headers
            .iter()
            .map(|(name, value)| Ok((name.clone(), render(value)?)));
        Ok(Request {
            method: self.method.clone(),
            target: render(&self.target)?,
            headers: headers.collect::<Result<_, RequestError>>()?,
            body: render(&self.body)?,
        })
    }
}

/// A response, with the variables by which expressions refer to it.
pub(crate) struct Received {
    pub(crate) response: Response,
    json: Value,
    of_request: Variables,
    /// Created on demand, because statuses and JSON pointers need no variables.
    variables: OnceLock<Variables>,
}

impl Received {
    pub(crate) fn new(response: Response, of_request: Variables) -> Self {
        Self {
            json: serde_json::from_str(&response.body).unwrap_or_default(),
            response,
            of_request,
            variables: OnceLock::new(),
        }
    }

    fn variables(&self) -> &Variables {
        self.variables.get_or_init(|| {
            let (mut variables, headers) = (self.of_request.clone(), self.response.headers.iter());
            let headers =
                headers.filter_map(|(name, value)| Some((name.to_string(), json!(value.to_str().ok()?))));
            variables.set("headers", &headers.collect::<Map<_, _>>().into());
            variables.set("status", &self.response.status.into());
            variables.set("body", &self.response.body.trim().into());
            variables.set("json", &self.json);
            variables
        })
    }

    /// Whether the body reports an error in one of the usual ways. Some servers do so with a 2xx status.
    pub(super) fn looks_like_error(&self) -> bool {
        let start = self.response.body.trim_start().get(..5);
        start.is_some_and(|start| start.eq_ignore_ascii_case("error")) || has_error(&self.json)
    }
}

/// Whether a field `error` or `errors`, at any depth, has content.
fn has_error(json: &Value) -> bool {
    let is_error = |(name, value): (&String, &Value)| {
        ["error", "errors"].contains(&&*name.to_lowercase())
            && ![
                json!(null),
                json!(false),
                json!(0),
                json!(""),
                json!([]),
                json!({}),
            ]
            .contains(value)
    };
    match json {
        Value::Object(fields) => fields.iter().any(is_error) || fields.values().any(has_error),
        Value::Array(elements) => elements.iter().any(has_error),
        _ => false,
    }
}

fn expression(
    table: &Table<'_>,
    key: &str,
    text: &str,
    variables: &Variables,
) -> Result<String, SettingError> {
    if text.contains("{{") {
        return Err(table.error(
            key,
            format!("`{key}` is an expression, not a template; remove the braces"),
        ));
    }
    let sample = Received::new(Response::default(), variables.clone());
    let checked = sample.variables().check_expression(text);
    checked
        .map(|()| text.to_owned())
        .map_err(|error| table.template_error(key, error))
}

/// A class of responses: those with some statuses, or for which an expression is true.
#[derive(Clone, Debug, Default)]
pub(crate) struct Condition {
    statuses: Vec<u64>,
    expressions: Vec<String>,
}

impl Condition {
    pub(crate) fn read(
        table: &Table<'_>,
        key: &str,
        variables: &Variables,
    ) -> Result<Option<Self>, SettingError> {
        let Some(value) = table.raw(key) else {
            return Ok(None);
        };
        let mut condition = Self::default();
        for value in value
            .as_array()
            .map_or(std::slice::from_ref(value), Vec::as_slice)
        {
            // A status in quotes would be an expression that is always true.
            match (
                value.as_u64().or_else(|| value.as_str()?.trim().parse().ok()),
                value.as_str(),
            ) {
                (Some(status @ 100..=599), _) => condition.statuses.push(status),
                (None, Some(text))
                    if ["status", "body", "json", "headers"]
                        .iter()
                        .any(|name| text.contains(name)) =>
                {
                    condition
                        .expressions
                        .push(expression(table, key, text, variables)?);
                }
                _ => {
                    return Err(table.error(key, format!(
                        "`{key}` must be an HTTP status, an expression such as \"body == 'false'\", or a list of these"
                    )));
                }
            }
        }
        Ok(Some(condition))
    }

    /// An expression that fails, as by computing with a part that the response lacks, is false.
    pub(crate) fn holds(&self, received: &Received) -> bool {
        self.holds_with(received, |_| true)
    }

    /// The same for a condition that describes a result. An error page satisfies many of those by accident, such as
    /// `'error' not in body`, so an expression must test the status itself to hold for an error or for 202.
    pub(crate) fn holds_for_result(&self, received: &Received) -> bool {
        let tests_status = |text: &str| {
            let is_part_of_name = |c: char| c.is_alphanumeric() || "_.'\"".contains(c);
            text.split(|c| !is_part_of_name(c)).any(|word| word == "status")
        };
        self.holds_with(received, |text| {
            received.response.is_complete() || tests_status(text)
        })
    }

    fn holds_with(&self, received: &Received, applies: impl Fn(&str) -> bool) -> bool {
        let mut expressions = self.expressions.iter().filter(|text| applies(text));
        self.statuses.contains(&received.response.status.into())
            || expressions.any(|text| received.variables().holds(text).unwrap_or(false))
    }
}

/// A part of a response: a JSON pointer or an expression.
#[derive(Clone, Debug)]
pub(crate) struct Selector(pub(crate) String);

impl Selector {
    pub(crate) fn read(
        table: &Table<'_>,
        key: &str,
        variables: &Variables,
    ) -> Result<Option<Self>, SettingError> {
        let check = |text: String| match text.starts_with('/') {
            true => Ok(Self(text)),
            false => expression(table, key, &text, variables).map(Self),
        };
        table.template(key)?.map(check).transpose()
    }

    pub(crate) fn select(&self, received: &Received) -> Option<Value> {
        match self.0.starts_with('/') {
            true => received.json.pointer(&self.0).cloned(),
            false => received.variables().evaluate(&self.0).ok().flatten(),
        }
    }

    pub(super) fn select_version(&self, received: &Received) -> Option<Value> {
        self.select(received).filter(|version| !version.is_null())
    }
}

/// An integer, which may be written as a string or as the JSON encoding of one.
pub(crate) fn as_integer(value: &Value) -> Option<i64> {
    value
        .as_i64()
        .or_else(|| value.as_str()?.trim().trim_matches('"').parse().ok())
}
