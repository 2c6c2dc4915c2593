//! Compose's variables: interpolation, env files, and the splitting of commands into words.

use std::collections::BTreeMap;

/// Variables by name.
pub type Environment = BTreeMap<String, String>;

/// How deeply defaults may be nested.
const DEPTH_MAX: usize = 32;
/// The length limit of a value. Each line of an env file can double it.
const LENGTH_MAX: usize = 1 << 20;

/// Replaces `$NAME` and `${NAME}` with their modifiers. The names of unset variables are added to `unset`.
pub(super) fn interpolate(
    text: &str,
    variables: &Environment,
    unset: &mut Vec<String>,
) -> Result<String, String> {
    let (mut result, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('$') {
        result += before;
        let invalid = || format!("invalid interpolation in `{text:.80}`; write $$ for a literal $");
        let expression;
        (expression, rest) = match after.strip_prefix('{') {
            Some(inner) => closing_brace(inner)
                .map(|end| (&inner[..end], &inner[end + 1..]))
                .ok_or_else(invalid)?,
            None if name_length(after) > 0 => after.split_at(name_length(after)),
            None => {
                result.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
                continue;
            }
        };
        let (name, modifier) = expression.split_at(name_length(expression));
        let value = variables
            .get(name)
            .filter(|value| !(modifier.starts_with(':') && value.is_empty()));
        let operation = modifier.strip_prefix(':').unwrap_or(modifier).split_at_checked(1);
        match (operation, value) {
            _ if name.is_empty() || result.len() > LENGTH_MAX => return Err(invalid()),
            (None, _) if !modifier.is_empty() => return Err(invalid()),
            (None | Some(("-" | "?", _)), Some(value)) => result += value,
            (None, None) => unset.push(name.to_owned()),
            (Some(("-", other)), None) | (Some(("+", other)), Some(_)) => {
                result += &interpolate(other, variables, unset)?;
            }
            (Some(("+", _)), None) => {}
            (Some(("?", message)), None) => {
                return Err(format!(
                    "the variable {name} is required ({message}); set it in the environment or in .env"
                ));
            }
            _ => return Err(invalid()),
        }
    }
    Ok(result + rest)
}

fn name_length(text: &str) -> usize {
    match text.starts_with(|c: char| c.is_ascii_digit()) {
        true => 0,
        false => text
            .find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .unwrap_or(text.len()),
    }
}

fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 0;
    for (at, c) in text.char_indices() {
        match c {
            '{' if depth == DEPTH_MAX => return None,
            '{' => depth += 1,
            '}' if depth == 0 => return Some(at),
            '}' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Parses an env file. Its values can refer to `outer`, and to earlier lines.
pub(super) fn env_file(
    text: &str,
    outer: &Environment,
    unset: &mut Vec<String>,
) -> Result<Environment, String> {
    let (mut own, mut visible, mut rest) = (Environment::new(), outer.clone(), text.trim_start());
    while !rest.is_empty() {
        let line = rest.lines().next().unwrap_or_default();
        let mut end = line.len();
        let (name, value) = match line.split_once(['=', ':']) {
            _ if line.starts_with('#') => ("", None),
            None => (line, outer.get(line.trim()).cloned()),
            Some((name, value)) => {
                let start = line.len() - value.trim_start().len();
                let value = match rest[start..].chars().next() {
                    Some(quote @ ('"' | '\'')) => {
                        let unterminated = || format!("the value of {name} has no closing quote; add it");
                        let (value, length) = quoted(&rest[start + 1..], quote).ok_or_else(unterminated)?;
                        end = start + 1 + length;
                        if quote == '"' {
                            interpolate(&value, &visible, unset)?
                        } else {
                            value
                        }
                    }
                    _ => interpolate(
                        line[start..].split(" #").next().unwrap_or_default().trim_end(),
                        &visible,
                        unset,
                    )?,
                };
                (name, Some(value))
            }
        };
        let name = name.strip_prefix("export ").unwrap_or(name).trim();
        if name.contains(char::is_whitespace) {
            return Err(format!("`{name:.40}` is not a variable name; write NAME=VALUE"));
        }
        if let Some(value) = value {
            visible.insert(name.to_owned(), outer.get(name).unwrap_or(&value).clone());
            own.insert(name.to_owned(), value);
        }
        rest = rest[end..].trim_start();
    }
    Ok(own)
}

/// The text up to the closing quote, and the number of bytes including that quote.
fn quoted(text: &str, quote: char) -> Option<(String, usize)> {
    let (mut value, mut chars) = (String::new(), text.char_indices());
    while let Some((at, c)) = chars.next() {
        match c {
            _ if c == quote => return Some((value, at + 1)),
            '\\' => match (quote, chars.next()?.1) {
                (_, next) if next == quote => value.push(next),
                ('"', 'n') => value.push('\n'),
                ('"', 'r') => value.push('\r'),
                ('"', 't') => value.push('\t'),
                ('"', '\\') => value.push('\\'),
                ('"', '$') => value += "$$",
                (_, next) => value.extend(['\\', next]),
            },
            _ => value.push(c),
        }
    }
    None
}

/// Splits a command into words. Like Compose, it stops at an unquoted shell operator; the second result is what it dropped.
pub(super) fn words(command: &str) -> Result<(Vec<String>, &str), String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let (mut chars, mut dropped) = (command.char_indices(), "");
    while let Some((at, c)) = chars.next() {
        match (quote, c) {
            (None | Some('"'), '\\') => word
                .get_or_insert_default()
                .extend(chars.next().map(|(_, next)| next)),
            (None, '"' | '\'') => (quote, _) = (Some(c), word.get_or_insert_default()),
            (Some(open), _) if open == c => quote = None,
            (None, ' ' | '\t' | '\r' | '\n') => words.extend(word.take()),
            (None, ';' | '&' | '|' | '<' | '>') => {
                // The number of a redirected descriptor is no argument.
                word.take_if(|word| c == '>' && word.starts_with(|first: char| first.is_ascii_digit()));
                dropped = &command[at..];
                break;
            }
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    match quote {
        Some(quote) => Err(format!(
            "a {quote} is never closed; close it, or write the command as a list"
        )),
        None => Ok((words, dropped)),
    }
}
