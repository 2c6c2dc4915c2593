use std::fs;

use splitbrain_drivers::secrets::redact;
use tempfile::TempDir;

use super::*;
use crate::config::configure;
use crate::config::options::Options;
use crate::config::registry::Registry;

const START: &str = "name = 'mine'\nread-mode = [{ name = 'any' }]\n";

/// The test of the first file. Known secrets are global, so each test has its own values.
fn configured(files: &[(&str, &str)], options: &str) -> (TempDir, Plan) {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let line = format!(
        "splitbrain run --system {} {options}",
        dir.path().join(files[0].0).display()
    );
    let plan = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
    (dir, plan)
}

fn stored(plan: &Plan) -> Plan {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, plan.to_json()).unwrap();
    Plan::read(file.path(), plan.registry()).unwrap()
}

#[test]
fn a_stored_test_gets_its_secrets_from_the_original_file_or_names_them() {
    let system = START.to_owned()
        + r#"options.login = "kumquat-3"
        [[process]]
        command = ["serve", "--api-key", "kumquat-1", "amqp://app:kumquat%402@n1", "--also=kumquat@2"]
        env = { DB_PASSWORD = "{{ login }}", KEY = "-----BEGIN PRIVATE KEY-----\nkumquat-4\n-----END PRIVATE KEY-----" }"#;
    let (dir, plan) = configured(&[("system.toml", &system)], "");
    let json = plan.to_json();
    assert!(!json.contains("kumquat") && !has_private_key(&json), "{json}");
    assert_eq!(
        redact("kumquat-1 kumquat@2 kumquat-3 kumquat-4"),
        ["[secret]"; 4].join(" ")
    );
    let again = stored(&plan).unmasked().unwrap();
    assert_eq!(again.spec().processes, plan.spec().processes);
    assert_eq!(again.to_json(), json);
    dir.close().unwrap();
    let error = stored(&plan).unmasked().unwrap_err().to_string();
    assert!(
        error.contains(": API_KEY, DB_PASSWORD, PRIVATE_KEY, URL_PASSWORD, URL_PASSWORD_2\n")
            && error.contains("export SPLITBRAIN_SECRET_API_KEY=VALUE "),
        "{error}"
    );
}

#[test]
fn a_word_or_a_name_is_masked_only_where_it_is_defined() {
    let system = "name = 'my-shop'\nread-mode = [{ name = 'any' }]\noptions.password = 'root'\n[[process]]\n\
        command = ['postgres']\nenv = { PGPASSWORD = 'postgres', PGUSER = 'postgres', APP_TOKEN = 'my-shop' }";
    let (_dir, plan) = configured(&[("system.toml", system)], "--option password=postgres");
    let spec = stored(&plan).spec.clone();
    assert_eq!(
        (&*spec.name, &*spec.options["password"]),
        ("my-shop", "[secret:PASSWORD]")
    );
    assert_eq!(spec.processes[0].command, ["postgres"]);
    assert_eq!(
        Vec::from_iter(spec.processes[0].env.values()),
        ["[secret:APP_TOKEN]", "[secret:PGPASSWORD]", "postgres"]
    );
    assert!(plan.command.contains("--option password=postgres"));
    assert_eq!(redact("postgres my-shop root"), "postgres my-shop root");
}

#[test]
fn a_numeric_password_is_masked() {
    let system = "name = 'mine'\nread-mode = [{ name = 'primary' }]\nprocess = [{ command = ['serve'] }]\n\
        client = { driver = 'resp', port = 6379, password = 90817263 }";
    let (_dir, plan) = configured(&[("system.toml", system)], "");
    assert!(!plan.to_json().contains("90817263"));
    assert!(
        stored(&plan)
            .unmasked()
            .unwrap()
            .spec
            .clone()
            .to_toml()
            .contains("90817263")
    );
}

#[test]
fn a_short_or_numeric_password_is_masked_where_it_is_defined() {
    let system = "name = 'mine'\nread-mode = [{ name = 'primary' }]\noptions.password = ''\n\
        process = [{ command = ['serve', 'amqp://app:q9z@n1'], env = { ALLOW_EMPTY_PASSWORD = 'yes', DB_PASSWORD = 'abcd' } }]\n\
        client = { driver = 'resp', port = 6379, password = 'x7#Qp' }";
    let (_dir, plan) = configured(&[("system.toml", system)], "--option password=48151623");
    let json = plan.to_json();
    for secret in ["x7#Qp", "q9z", "abcd", "48151623"] {
        assert!(!json.contains(secret), "{json}");
        assert_eq!(redact(secret) != secret, secret == "x7#Qp");
    }
    assert!(json.contains("\"yes\""));
    assert_eq!(stored(&plan).unmasked().unwrap().settings, plan.settings);
}

#[test]
fn each_value_of_a_secret_option_has_its_own_reference() {
    let system = format!("{START}command = ['serve']\noptions.hub_token = ''");
    for (value, name) in [
        ("lychee-1", "OPTION_HUB_TOKEN"),
        ("lychee-2", "OPTION_HUB_TOKEN_2"),
    ] {
        let (_dir, plan) = configured(
            &[("system.toml", &system)],
            &format!("--option hub_token={value}"),
        );
        assert!(plan.command.contains(&reference(name)), "{}", plan.command);
        assert!(!format!("{} {:?}", plan.to_json(), plan.configuration()).contains("lychee"));
        let line = plan.command.replace('\'', "");
        assert_eq!(
            configure(Options::from_command(&line).unwrap(), &Registry::default())
                .unwrap()
                .settings["hub_token"],
            value
        );
        assert!(references::environment().contains(&(format!("SPLITBRAIN_SECRET_{name}"), value.to_owned())));
    }
}

#[test]
fn the_secrets_in_the_files_of_a_system_are_found() {
    let system = format!("{START}command = ['./start.sh']");
    let script = ". $HERE/config/prod.env\nserve --password medlar-1 $(cat $HERE/secrets/db)";
    let env = "# medlar-5\nexport API_TOKEN=medlar-2\nexport REGION=medlar-west";
    let (_dir, plan) = configured(
        &[
            ("system.toml", &system),
            ("start.sh", script),
            ("config/prod.env", env),
            ("secrets/db", "medlar-3\n"),
            (".env", "DB_PASS=\"medlar 4\""),
        ],
        "",
    );
    assert_eq!(
        redact("medlar-1 medlar-2 medlar-3 medlar 4 medlar-west"),
        "[secret] [secret] [secret] [secret] medlar-west"
    );
    let masked = |name, text| plan.secrets().masked_file(Path::new(name), text).unwrap();
    assert_eq!(
        masked("start.sh", script),
        script.replace("medlar-1", "[secret:PASSWORD]")
    );
    assert_eq!(
        masked("prod.env", env),
        "export API_TOKEN='[secret:API_TOKEN]'\nexport REGION='[secret:REGION]'\n"
    );
}

#[test]
fn a_compose_file_is_stored_without_its_secrets_and_environment_files() {
    let compose = "
services:
  db:
    image: db
    command: [serve, '-a', '${CACHE_PW}']
    env_file: settings
    environment: { POSTGRES_PASSWORD: 'quince{1}' }
    secrets: [inline, { source: mounted, target: /etc/login }]
secrets: { inline: { environment: LOGIN }, mounted: { file: ./login.txt } }
x-splitbrain: { read-mode: [{ name: any }] }";
    let (_dir, plan) = configured(
        &[
            ("compose.yaml", compose),
            (".env", "CACHE_PW=quince-2\nLOGIN=quince-3"),
            ("settings", "license=quince-4"),
            ("login.txt", "quince-5\n"),
        ],
        "",
    );
    assert!(!plan.to_json().contains("quince"), "{}", plan.to_json());
    assert_eq!(
        redact("quince{1} quince-2 quince-3 quince-5"),
        ["[secret]"; 4].join(" ")
    );
    let (again, original) = (stored(&plan).unmasked().unwrap().spec.clone(), plan.spec.clone());
    assert_eq!(
        (again.processes, again.files),
        (original.processes, original.files)
    );
}
