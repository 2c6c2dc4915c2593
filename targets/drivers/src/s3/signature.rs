//! AWS Signature Version 4.

use hmac::{Hmac, KeyInit as _, Mac as _};
use jiff::Timestamp;
use sha2::{Digest as _, Sha256};

use crate::http_client::Request;

#[derive(Debug)]
pub(super) struct Credentials {
    pub(super) access_key: String,
    pub(super) secret_key: String,
    /// The session token of temporary credentials.
    pub(super) token: Option<String>,
    pub(super) region: String,
}

fn hmac(key: &[u8], text: &str) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.chain_update(text).finalize().into_bytes().to_vec()
}

impl Credentials {
    /// Adds the headers that authenticate a request. Its query must be sorted and encoded, and its header names in lowercase.
    pub(super) fn sign(&self, request: &mut Request, host: &str, now: Timestamp) {
        let time = now.strftime("%Y%m%dT%H%M%SZ").to_string();
        let payload = hex::encode(Sha256::digest(&request.body));
        let added = [
            ("host", host),
            ("x-amz-content-sha256", &payload),
            ("x-amz-date", &time),
        ];
        request
            .headers
            .extend(added.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let token = self
            .token
            .clone()
            .map(|token| ("x-amz-security-token".to_owned(), token));
        request.headers.extend(token);
        request.headers.sort();
        let (mut headers, mut names) = (String::new(), Vec::new());
        for (name, value) in &request.headers {
            headers += &format!("{name}:{value}\n");
            names.push(name.as_str());
        }
        let (names, method) = (names.join(";"), &request.method);
        let (path, query) = request.target.split_once('?').unwrap_or((&request.target, ""));
        let canonical = format!("{method}\n{path}\n{query}\n{headers}\n{names}\n{payload}");
        let scope = [&time[..8], &self.region, "s3", "aws4_request"];
        let key = scope
            .iter()
            .fold(format!("AWS4{}", self.secret_key).into_bytes(), |key, part| {
                hmac(&key, part)
            });
        let scope = scope.join("/");
        let text = format!(
            "AWS4-HMAC-SHA256\n{time}\n{scope}\n{}",
            hex::encode(Sha256::digest(canonical))
        );
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={}/{scope},SignedHeaders={names},Signature={}",
            self.access_key,
            hex::encode(hmac(&key, &text))
        );
        request.headers.push(("authorization".to_owned(), authorization));
    }
}
