//! Authentication with SCRAM-SHA-256 (RFC 5802 and RFC 7677). The SASL crates derive the key for every login, which takes MongoDB's
//! 15,000 iterations each time, and the status poller and the clients log in many times a second.

use std::num::NonZeroU32;
use std::sync::{Mutex, PoisonError};

use aws_lc_rs::{digest, hmac, pbkdf2, rand};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::document::{BINARY, INT32};
use super::wire::{Link, accepted};
use crate::client::{UNAUTHORIZED, malformed};
use crate::optimistic::RequestError;

/// The account does not exist or has another password, or lacks this mechanism.
const REJECTIONS: [i64; 2] = [18, 334];
/// More iterations would block the clients' thread for seconds.
const ITERATIONS_MAX: u32 = 1_000_000;

type Key = [u8; digest::SHA256_OUTPUT_LEN];

#[derive(Debug)]
pub(super) struct Account {
    user: String,
    password: String,
    database: String,
    keys: Mutex<Vec<(Derivation, Key)>>,
}

/// A salt and an iteration count.
type Derivation = (Vec<u8>, NonZeroU32);

fn sign(key: &[u8], text: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
}

fn payload(response: &Value) -> &str {
    response["payload"][BINARY].as_str().unwrap_or_default()
}

impl Account {
    pub(super) fn new((user, password): (String, String), database: String) -> Self {
        Self {
            user,
            password: stringprep::saslprep(&password).map_or(password.clone(), Into::into),
            database,
            keys: Mutex::default(),
        }
    }

    pub(super) async fn log_in(&self, link: &mut Link) -> Result<(), RequestError> {
        let random = rand::generate::<[u8; 18]>(&rand::SystemRandom::new());
        let nonce = STANDARD.encode(
            random
                .map_err(|_| malformed("the host provides no random numbers"))?
                .expose(),
        );
        let first = format!(
            "n={},r={nonce}",
            self.user.replace('=', "=3D").replace(',', "=2C")
        );
        let start =
            json!({"saslStart": 1, "mechanism": "SCRAM-SHA-256", "options": {"skipEmptyExchange": true}});
        let challenge = self
            .step(link, "saslStart", start, &format!("n,,{first}"))
            .await?;
        let invalid = || malformed("the server does not follow SCRAM-SHA-256; check `driver` and `port`");
        let (proof, signature) = self
            .prove(&first, &nonce, payload(&challenge))
            .ok_or_else(invalid)?;
        let next = json!({"saslContinue": 1, "conversationId": {INT32: challenge["conversationId"]}});
        let last = self.step(link, "saslContinue", next.clone(), &proof).await?;
        if payload(&last) != signature {
            return Err(invalid());
        }
        // Servers before 4.4 ignore `skipEmptyExchange`.
        if last["done"] != true {
            self.step(link, "saslContinue", next, "").await?;
        }
        Ok(())
    }

    async fn step(
        &self,
        link: &mut Link,
        name: &str,
        mut fields: Value,
        payload: &str,
    ) -> Result<Value, RequestError> {
        fields["payload"] = json!({BINARY: payload});
        fields["$db"] = self.database.as_str().into();
        let response = link.run(name, &fields).await?;
        let is_rejected = REJECTIONS.iter().any(|code| response["code"] == *code);
        accepted(response).map_err(|(code, text)| match is_rejected {
            true => (
                UNAUTHORIZED,
                format!("{text}; check `user`, `password` and `auth-database` in [client]"),
            ),
            false => (code, text),
        })
    }

    /// The client's final message, and the one with which the server must respond.
    fn prove(&self, first: &str, nonce: &str, challenge: &str) -> Option<(String, String)> {
        let field = |name: &str| challenge.split(',').find_map(|field| field.strip_prefix(name));
        let nonce = field("r=").filter(|combined| combined.starts_with(nonce))?;
        let iterations = field("i=")?
            .parse()
            .ok()
            .filter(|count| *count <= ITERATIONS_MAX)?;
        let key = self.key((STANDARD.decode(field("s=")?).ok()?, NonZeroU32::new(iterations)?));
        let last = format!("c=biws,r={nonce}");
        let signed = format!("{first},{challenge},{last}");
        let client_key = sign(&key, "Client Key");
        let signature = sign(
            digest::digest(&digest::SHA256, client_key.as_ref()).as_ref(),
            &signed,
        );
        let proof: Vec<u8> = (client_key.as_ref().iter().zip(signature.as_ref()))
            .map(|(a, b)| a ^ b)
            .collect();
        let expected = sign(sign(&key, "Server Key").as_ref(), &signed);
        Some((
            format!("{last},p={}", STANDARD.encode(proof)),
            format!("v={}", STANDARD.encode(expected)),
        ))
    }

    fn key(&self, parameters: (Vec<u8>, NonZeroU32)) -> Key {
        let mut keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, key)) = keys.iter().find(|(known, _)| *known == parameters) {
            return *key;
        }
        let (mut key, (salt, iterations)) = (Key::default(), &parameters);
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            *iterations,
            salt,
            self.password.as_bytes(),
            &mut key,
        );
        keys.push((parameters, key));
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_rfc_7677_is_reproduced() {
        let account = Account::new(("user".to_owned(), "pencil".to_owned()), String::new());
        let (nonce, combined) = (
            "rOprNGfwEbeRWgbNEkqO",
            "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0",
        );
        let challenge = format!("r={combined},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
        let (proof, signature) = account
            .prove(&format!("n=user,r={nonce}"), nonce, &challenge)
            .unwrap();
        assert!(
            proof.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="),
            "{proof}"
        );
        assert_eq!(signature, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert_eq!(account.prove("", "another", &challenge), None);
    }
}
