//! The connection phase: the handshake and password authentication.

use sha1::Sha1;
use sha2::{Digest, Sha256};

use super::decode::Fields;
use super::{Client, Error, Login, OK, RESPONSE_BYTES_MAX};

const CLIENT_LONG_PASSWORD: u32 = 1;
const CLIENT_CONNECT_WITH_DB: u32 = 1 << 3;
const CLIENT_PROTOCOL_41: u32 = 1 << 9;
const CLIENT_TRANSACTIONS: u32 = 1 << 13;
const CLIENT_SECURE_CONNECTION: u32 = 1 << 15;
const CLIENT_PLUGIN_AUTH: u32 = 1 << 19;

const UTF8MB4_GENERAL_CI: u8 = 45;
const NONCE_BYTES: usize = 20;

const NATIVE: &[u8] = b"mysql_native_password";
const CACHING_SHA2: &[u8] = b"caching_sha2_password";

const AUTH_MORE_DATA: u8 = 0x01;
const AUTH_SWITCH: u8 = 0xfe;
const FAST_AUTH_SUCCESS: u8 = 3;
const PERFORM_FULL_AUTHENTICATION: u8 = 4;
/// MariaDB switches once for each alternative plugin of an account.
const EXCHANGES_MAX: usize = 8;

/// The initial handshake packet.
struct Greeting<'a> {
    capabilities: u32,
    nonce: Vec<u8>,
    plugin: &'a [u8],
}

pub(super) async fn log_in(client: &mut Client, login: Login<'_>) -> Result<(), Error> {
    let packet = client.receive().await?;
    client
        .send(&handshake_response(&greeting(&packet)?, login)?)
        .await?;
    for _ in 0..EXCHANGES_MAX {
        match &client.receive().await?[..] {
            [OK, ..] => return Ok(()),
            [AUTH_SWITCH, rest @ ..] => {
                let mut fields = Fields(rest);
                let plugin = fields.terminated();
                client.send(&scramble(plugin, fields.0, login.password)?).await?;
            }
            [AUTH_MORE_DATA, FAST_AUTH_SUCCESS] => {}
            [AUTH_MORE_DATA, PERFORM_FULL_AUTHENTICATION] => {
                return Err(Error::Unsupported(format!(
                    "the server requires full caching_sha2_password authentication for user `{}`, which is not \
                     supported; check the password, and use an account with mysql_native_password or without a password",
                    login.user
                )));
            }
            _ => break,
        }
    }
    Err(Error::Protocol("an unexpected packet during authentication"))
}

fn greeting(payload: &[u8]) -> Result<Greeting<'_>, Error> {
    const REQUIRED: u32 = CLIENT_PROTOCOL_41 | CLIENT_SECURE_CONNECTION;
    let mut fields = Fields(payload);
    if fields.array()? != [10] {
        return Err(Error::Protocol("a handshake of an unknown version"));
    }
    fields.terminated(); // server version
    fields.bytes(4)?; // connection ID
    let mut nonce = fields.bytes(8)?.to_vec();
    // A filler, the lower capabilities, the collation, the status, the upper capabilities and the nonce's length.
    let [_, first, second, _, _, _, third, fourth, nonce_bytes] = fields.array()?;
    let capabilities = u32::from_le_bytes([first, second, third, fourth]);
    if capabilities & REQUIRED != REQUIRED {
        return Err(Error::Protocol("a handshake that predates protocol 4.1"));
    }
    fields.bytes(10)?; // reserved
    nonce.extend_from_slice(fields.bytes(usize::from(nonce_bytes).saturating_sub(8).max(13))?);
    Ok(Greeting {
        capabilities,
        nonce,
        plugin: fields.terminated(),
    })
}

fn handshake_response(greeting: &Greeting<'_>, login: Login<'_>) -> Result<Vec<u8>, Error> {
    // The greeting names only the server's default. If the account has another plugin, the server switches to it.
    let plugin = match greeting.plugin {
        CACHING_SHA2 => CACHING_SHA2,
        _ => NATIVE,
    };
    let scramble = scramble(plugin, &greeting.nonce, login.password)?;
    let capabilities = CLIENT_LONG_PASSWORD
        | CLIENT_PROTOCOL_41
        | CLIENT_TRANSACTIONS
        | CLIENT_SECURE_CONNECTION
        | greeting.capabilities & CLIENT_PLUGIN_AUTH
        | login.database.map_or(0, |_| CLIENT_CONNECT_WITH_DB);
    let mut payload = capabilities.to_le_bytes().to_vec();
    payload.extend_from_slice(&(RESPONSE_BYTES_MAX as u32).to_le_bytes());
    payload.push(UTF8MB4_GENERAL_CI);
    payload.extend_from_slice(&[0; 23]);
    put_terminated(&mut payload, login.user.as_bytes())?;
    super::put_string(&mut payload, &scramble);
    if let Some(database) = login.database {
        put_terminated(&mut payload, database.as_bytes())?;
    }
    if capabilities & CLIENT_PLUGIN_AUTH != 0 {
        put_terminated(&mut payload, plugin)?;
    }
    Ok(payload)
}

fn put_terminated(payload: &mut Vec<u8>, name: &[u8]) -> Result<(), Error> {
    if name.contains(&0) {
        let text = "the user or database name contains a NUL character; remove it";
        return Err(Error::Unsupported(text.to_owned()));
    }
    payload.extend_from_slice(name);
    payload.push(0);
    Ok(())
}

/// The response to a plugin's challenge. It is empty if there is no password.
fn scramble(plugin: &[u8], challenge: &[u8], password: Option<&str>) -> Result<Vec<u8>, Error> {
    if plugin != NATIVE && plugin != CACHING_SHA2 {
        return Err(Error::Unsupported(format!(
            "the authentication plugin `{}` is not supported; use an account with mysql_native_password or \
             caching_sha2_password",
            String::from_utf8_lossy(plugin)
        )));
    }
    let Some(password) = password.filter(|password| !password.is_empty()) else {
        return Ok(Vec::new());
    };
    let nonce = Fields(challenge).bytes(NONCE_BYTES)?;
    let xor = |hash: &[u8], mask: &[u8]| hash.iter().zip(mask).map(|(left, right)| left ^ right).collect();
    Ok(if plugin == NATIVE {
        let hash = Sha1::digest(password);
        xor(&hash, &Sha1::digest([nonce, &Sha1::digest(hash)].concat()))
    } else {
        let hash = Sha256::digest(password);
        xor(&hash, &Sha256::digest([&Sha256::digest(hash), nonce].concat()))
    })
}
