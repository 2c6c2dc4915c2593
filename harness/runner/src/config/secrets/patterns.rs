//! Recognizes where a text defines a secret: after a name such as `password`, in a URL, or as a private key.

use std::ops::Range;
use std::path::Path;

use splitbrain_drivers::secrets::BYTES_MIN;

use super::references;

/// The endings of secret names, in lowercase and without separators.
const ENDINGS: &str = "password passwd passphrase secret token credential credentials authorization cookie apikey accesskey \
    accountkey secretkey privatekey masterkey encryptionkey signingkey licensekey requirepass masterauth primaryauth \
    basicauth rediscliauth rootpw";
/// Abbreviations, which count only as the last word: `DB_PASS`, but not `bypass`.
const LAST_WORDS: [&str; 3] = ["pass", "pwd", "pw"];
/// Elsewhere in a name, as in `SECRET_KEY_BASE` or `token_ttl`, these words count only for a long value.
const INNER_WORDS: [&str; 3] = ["password", "secret", "token"];
/// The short values that are no passwords, as in `ALLOW_EMPTY_PASSWORD=yes`.
const SETTINGS: &str = "yes no true false on off 0 1 none null";
const LONG_BYTES_MIN: usize = 16;
/// The extensions of source code, in which a value without quotes is an expression.
const PROGRAMS: &str = "py js mjs cjs ts go rs java kt scala clj rb php lua ex exs erl c cc cpp h cs";
/// How the template of a compose file writes `{`.
pub(super) const BRACE: &str = "{{ '{' }}";
/// Replaces templates and references during a search. Their values are defined elsewhere.
const COMPUTED: char = '\u{1}';
const QUOTES: [char; 2] = ['"', '\''];

/// A place that defines a secret, with the name that it has there.
pub(super) type Definition = (String, Range<usize>);

/// Whether a text has a private key in the format of PEM, OpenSSH or PGP.
#[must_use]
pub fn has_private_key(text: &str) -> bool {
    text.contains("PRIVATE KEY-----") || text.contains("PRIVATE KEY BLOCK-----")
}

/// Whether a file has the name of an environment file, such as `.env`, `prod.env` or `.env.local`.
#[must_use]
pub fn is_env_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.split('.')
        .skip(1)
        .any(|part| part == "env" || part == "envrc")
        && !is_program(path)
}

/// Whether a file has the name of source code.
#[must_use]
pub fn is_program(path: &Path) -> bool {
    PROGRAMS
        .split(' ')
        .any(|it| path.extension().is_some_and(|extension| extension == it))
}

/// The name of the secret that is the whole content of a file: one in a directory `secrets`, or the only line of a file
/// such as `password.txt`.
pub(super) fn secret_of_file(path: &Path, text: &str) -> Option<String> {
    let is_script = is_program(path) || path.extension().is_some_and(|it| it == "sh");
    let stem = path.file_stem().filter(|_| !is_script)?.to_string_lossy();
    let is_in_secrets = path.parent()?.iter().any(|it| it == "secrets");
    match is_secret(&stem, "", false) {
        true => (is_in_secrets || !text.trim().contains('\n')).then(|| stem.into_owned()),
        false => is_in_secrets.then(|| format!("{stem}_secret")),
    }
}

/// Whether `name` marks `value` as a secret.
fn is_secret(name: &str, value: &str, in_program: bool) -> bool {
    let lowercase = name.to_ascii_lowercase();
    let words = lowercase.split(|c: char| !c.is_ascii_alphabetic());
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    let (joined, is_long) = (
        words.concat(),
        value.len() >= LONG_BYTES_MIN && !value.contains('/'),
    );
    // `--no-password` takes no value, and `PWD` is the working directory.
    words.first() != Some(&"no")
        && name != "PWD"
        && (ENDINGS.split(' ').any(|ending| joined.ends_with(ending))
            || joined.ends_with("passwords")
            || words.last().is_some_and(|word| LAST_WORDS.contains(word))
            || is_long && words.iter().any(|word| INNER_WORDS.contains(word))
            // In a program, such a constant is usually a key of the tested store.
            || !in_program && (name.ends_with("_KEY") || name.ends_with("_AUTH") || is_long && words.len() > 1 && words.last() == Some(&"key")))
}

/// A path names a secret without being one. Base64 may begin with a slash too.
fn is_path(value: &str) -> bool {
    let is_usual = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "/._-".contains(c);
    ["/", "./", "../", "~/"].iter().any(|it| value.starts_with(it))
        && (value[1..].chars().all(is_usual) || Path::new(value).exists())
}

/// The secrets that `text` defines, if it is the value of `key`. They may overlap.
pub(super) fn definitions(key: &str, text: &str, in_program: bool) -> Vec<Definition> {
    let text = &literal_parts(text);
    let start = text.len() - text.trim_start().len();
    let mut found = Vec::from_iter(named(key, text, start..start + text.trim().len(), false));
    found.extend(assignments(text, in_program));
    found.extend(
        url_passwords(text)
            .chain(dsn_passwords(text))
            .map(|range| ("url_password".to_owned(), range)),
    );
    found.extend(private_keys(text).map(|range| ("private_key".to_owned(), range)));
    found.retain(|(name, range)| {
        let value = &text[range.clone()];
        let is_placeholder = value.starts_with('{') && value.ends_with('}') && !value.contains('"');
        let is_password = ["password", "passwd"]
            .iter()
            .any(|it| name.to_ascii_lowercase().ends_with(it));
        let is_setting = SETTINGS.split(' ').any(|it| value.eq_ignore_ascii_case(it));
        (value.len() >= BYTES_MIN || is_password && !in_program && !is_setting && !value.is_empty())
            && !value.contains(COMPUTED)
            && !is_placeholder
            && !is_path(value)
    });
    found
}

/// A text of the same length, in which no template or reference looks like a definition.
fn literal_parts(text: &str) -> String {
    let mut text = text.replace(BRACE, &"x".repeat(BRACE.len()));
    for (open, close) in [("{{", "}}"), ("{%", "%}"), (references::OPEN, "]")] {
        while let Some(start) = text.find(open)
            && let Some(length) = text[start..].find(close).map(|at| at + close.len())
        {
            text.replace_range(start..start + length, &COMPUTED.to_string().repeat(length));
        }
    }
    text
}

/// The secret in the value of a name: all of it, or what follows the scheme of a header or the user of `curl -u`.
fn named(name: &str, text: &str, range: Range<usize>, in_program: bool) -> Option<Definition> {
    let value = &text[range.clone()];
    if ["-u", "--user"].contains(&name) {
        return Some((
            "password".to_owned(),
            range.start + value.find(':')? + 1..range.end,
        ));
    }
    let start = range.end - without_scheme(value).len();
    is_secret(name, value, in_program).then(|| (name.to_owned(), start..range.end))
}

fn without_scheme(value: &str) -> &str {
    let mut rests = ["Basic ", "Bearer ", "Token "]
        .into_iter()
        .filter_map(|it| value.strip_prefix(it));
    rests.next().unwrap_or(value)
}

/// The secrets in `NAME=VALUE`, `"NAME": "VALUE"`, `--NAME VALUE`, `NAME 'VALUE'`, and a line `NAME VALUE`.
fn assignments(text: &str, in_program: bool) -> Vec<Definition> {
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    let mut found = Vec::new();
    for line in text.lines() {
        let offset = |part: &str| part.as_ptr().addr() - line.as_ptr().addr();
        let line_start = line.as_ptr().addr() - text.as_ptr().addr();
        for word in line.split(|c| !is_in_name(c)).filter(|word| !word.is_empty()) {
            let (before, after) = (&line[..offset(word)], &line[offset(word) + word.len()..]);
            // The name of a file, as in the volume `./password:/run/password:ro`.
            if before.ends_with('/') {
                continue;
            }
            let is_sql =
                word.eq_ignore_ascii_case("by") && before.to_ascii_lowercase().contains("identified");
            let name = if is_sql { "password" } else { word };
            let separated = after.trim_start_matches(['"', '\'', ']']).trim_start();
            let rest = match separated.strip_prefix(['=', ':']) {
                Some(rest) if !rest.starts_with(['=', ':']) => rest.trim_start(),
                None if after.starts_with([' ', '\t']) => after.trim_start(),
                _ => continue,
            };
            let is_assigned =
                separated.starts_with(['=', ':']) || word.starts_with('-') || before.trim().is_empty();
            let value = match rest.chars().next().filter(|c| QUOTES.contains(c)) {
                Some(quote) => quoted(&line[..offset(rest)], quote, &rest[1..]),
                // A program can have a header or a command in a string.
                None if is_assigned
                    && (!in_program || without_scheme(rest) != rest || word.starts_with("--")) =>
                {
                    unquoted(without_scheme(rest), before.ends_with(['?', '&']))
                }
                None => None,
            };
            found.extend(value.and_then(|value| {
                let start = line_start + offset(value);
                named(name, text, start..start + value.len(), in_program)
            }));
        }
    }
    found
}

/// The literal that `rest` begins with, unless the quote between `before` and `rest` ends a string.
fn quoted<'a>(before: &str, quote: char, rest: &'a str) -> Option<&'a str> {
    let (value, _) = rest.split_once(quote)?;
    let is_expanded = quote == '"' && is_expansion(value);
    (before.matches(quote).count().is_multiple_of(2) && !is_expanded).then_some(value)
}

fn unquoted(rest: &str, in_query: bool) -> Option<&str> {
    let ends = |c: char| c.is_whitespace() || QUOTES.contains(&c) || c == ';' || in_query && c == '&';
    let value = rest.split(ends).next()?.trim_end_matches([',', '}', '\\']);
    let is_code =
        value.starts_with(['-', '{', '[', '<']) || value.ends_with(['(', ')']) || is_expansion(value);
    (!is_code).then_some(value)
}

fn is_expansion(value: &str) -> bool {
    value.starts_with(['$', '`']) || value.contains("${") || value.contains("$(")
}

fn url_passwords(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("://").filter_map(|(at, separator)| {
        let start = at + separator.len();
        let ends = |c: char| c.is_whitespace() || c == '/' || QUOTES.contains(&c);
        let (login, _) = text[start..].split(ends).next()?.rsplit_once('@')?;
        // A long user name without a password is a token.
        let token = (login.len() >= LONG_BYTES_MIN).then_some(login);
        let password = login.split_once(':').map(|(_, password)| password).or(token)?;
        (!is_expansion(password)).then_some(start + login.len() - password.len()..start + login.len())
    })
}

/// The passwords in data source names of Go's MySQL driver: `USER:PASSWORD@tcp(HOST)/DATABASE`.
fn dsn_passwords(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("@tcp(").filter_map(|(end, _)| {
        let login = text[..end]
            .rsplit(|c: char| c.is_whitespace() || QUOTES.contains(&c))
            .next()?;
        let (_, password) = login.rsplit("://").next()?.split_once(':')?;
        (!is_expansion(password)).then_some(end - password.len()..end)
    })
}

fn private_keys(text: &str) -> impl Iterator<Item = Range<usize>> {
    const DASHES: &str = "-----";
    // The end of the marker that begins at `start`.
    let marker_end = |start: usize| {
        let label = start + DASHES.len();
        Some(label + text[label..].find(DASHES)? + DASHES.len())
    };
    text.match_indices("-----BEGIN ").filter_map(move |(start, _)| {
        let body = marker_end(start).filter(|end| has_private_key(&text[start..*end]))?;
        let end = text[body..]
            .find("-----END ")
            .and_then(|at| marker_end(body + at));
        Some(start..end.unwrap_or(text.len()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUE: &str = "s3cr3t-value";

    fn found<'a>(key: &str, text: &'a str, in_program: bool) -> Vec<&'a str> {
        let all = definitions(key, text, in_program).into_iter();
        let mut values = Vec::from_iter(all.map(|(_, range)| &text[range]));
        values.dedup();
        values
    }

    #[test]
    fn a_name_marks_its_value() {
        for key in "password secret-key api_token accessToken PGPASSWORD MYSQL_PWD STRIPE_KEY --requirepass CLIENT_PASSWORDS NEO4J_AUTH"
            .split(' ')
        {
            assert_eq!(found(key, VALUE, false), [VALUE], "{key}");
        }
        for key in "key user shard-key bypass token_ttl PASSWORD_FILE --no-password --auth".split(' ') {
            assert!(found(key, VALUE, false).is_empty(), "{key}");
        }
        for (key, text, secret) in [
            ("admin_key", "0123456789abcdef", "0123456789abcdef"),
            ("url", "https://0123456789abcdef@n1/x", "0123456789abcdef"),
            ("dsn", "app:s3cr3t-value@tcp(n1:3306)/db", VALUE),
        ] {
            assert_eq!(found(key, text, false), [secret]);
        }
        assert_eq!(found("SECRET_KEY_BASE", "0123456789abcdef", false).len(), 1);
        assert_eq!(found("password", "a{{ '{' }}b-c", false), ["a{{ '{' }}b-c"]);
    }

    #[test]
    fn definitions_are_found_in_commands_and_configuration_files() {
        for text in [
            "export API_TOKEN=@",
            "PGPASSWORD='@' psql",
            "serve --password=@ --port 1",
            "serve --api-key @; wait",
            "port 1\nrequirepass @\n",
            "auth: {user: app, password: @}",
            r#"{"password": "@", "port": 1}"#,
            "CREATE USER a IDENTIFIED BY '@';",
            "CREATE ROLE a PASSWORD '@';",
            "curl -H 'Authorization: Bearer @' n1",
            "curl -u app:@ n1",
            "jdbc:postgresql://n1/db?password=@&ssl=true",
            "Server=n1;Password=@;",
        ] {
            assert_eq!(found("", &text.replace('@', VALUE), false), [VALUE], "{text}");
        }
        assert_eq!(
            found("", "postgres://app:p%40ss@word@{{ ip }}/db", false),
            ["p%40ss@word"]
        );
        let key = "-----BEGIN EC PRIVATE KEY-----\nabc\n-----END EC PRIVATE KEY-----";
        assert_eq!(
            found("", &format!("-----BEGIN CERTIFICATE-----\n{key}\n"), false),
            [key]
        );
    }

    #[test]
    fn computed_values_paths_and_prose_are_not_secrets() {
        for text in [
            "password={{ secret('DB_PASSWORD') }}",
            "{% set password = db_password %}",
            "password=[secret:DB_PASSWORD]",
            "--password={password}",
            "PASSWORD=$DB_PASSWORD TOKEN=\"$(cat file)\"",
            "postgres://app:${PASSWORD}@n1 http://n1:8080/a@b",
            "PWD=/home/me private_key=./tls/key.pem",
            "./db_password:/run/secrets/db_password:ro",
            "# The token expires eventually.",
            "ALLOW_EMPTY_PASSWORD=yes",
        ] {
            assert!(found("", text, false).is_empty(), "{text}");
        }
        let program =
            "token = lock.token\nLOCK_KEY = 'lock-1'\nlog('bad token: ' + token + '!')\npassword = 'pw-123'";
        assert_eq!(found("", program, true), ["pw-123"]);
    }
}
