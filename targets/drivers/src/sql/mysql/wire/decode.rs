//! Decodes the payloads of packets.

use super::{Error, Row};

const TRUNCATED: Error = Error::Protocol("a truncated packet");

/// The unread part of a payload.
pub(super) struct Fields<'a>(pub(super) &'a [u8]);

impl<'a> Fields<'a> {
    pub(super) fn bytes(&mut self, count: usize) -> Result<&'a [u8], Error> {
        self.0.split_off(..count).ok_or(TRUNCATED)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        self.bytes(N)?.try_into().map_err(|_| TRUNCATED)
    }

    /// A string that ends with NUL or with the payload.
    pub(super) fn terminated(&mut self) -> &'a [u8] {
        let mut parts = self.0.splitn(2, |byte| *byte == 0);
        let string = parts.next().unwrap_or_default();
        self.0 = parts.next().unwrap_or_default();
        string
    }

    /// A little-endian integer of at most eight bytes.
    fn unsigned(&mut self, width: usize) -> Result<u64, Error> {
        let bytes = self.bytes(width)?.iter().rev();
        Ok(bytes.fold(0, |value, byte| value << 8 | u64::from(*byte)))
    }

    /// A length-encoded integer.
    pub(super) fn integer(&mut self) -> Result<u64, Error> {
        match self.array()? {
            [value @ 0..=0xfa] => Ok(value.into()),
            [0xfc] => self.unsigned(2),
            [0xfd] => self.unsigned(3),
            [0xfe] => self.unsigned(8),
            _ => Err(Error::Protocol("an invalid length-encoded integer")),
        }
    }

    /// A length-encoded string.
    fn string(&mut self) -> Result<&'a [u8], Error> {
        let length = self.integer()?;
        self.bytes(length.try_into().map_err(|_| TRUNCATED)?)
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Decodes an ERR packet, without its first byte. Errors that precede the handshake have no SQLSTATE.
pub(super) fn server_error(payload: &[u8]) -> Result<Error, Error> {
    let mut fields = Fields(payload);
    let code = u16::from_le_bytes(fields.array()?);
    let sqlstate = match fields.0 {
        [b'#', ..] => &fields.bytes(6)?[1..],
        _ => b"HY000",
    };
    Ok(Error::Server {
        code,
        sqlstate: text(sqlstate),
        message: text(fields.0),
    })
}

/// The part of a column definition that is needed to decode binary rows.
pub(super) struct Column {
    field_type: u8,
    is_unsigned: bool,
}

pub(super) fn column(payload: &[u8]) -> Result<Column, Error> {
    const UNSIGNED_FLAG: u8 = 0x20;
    let mut fields = Fields(payload);
    // The catalog, the schema, and the alias and name of both the table and the column.
    for _ in 0..6 {
        fields.string()?;
    }
    // The length of the remaining fields, the character set and the column width.
    fields.bytes(7)?;
    let [field_type, flags] = fields.array()?;
    Ok(Column {
        field_type,
        is_unsigned: flags & UNSIGNED_FLAG != 0,
    })
}

/// Decodes a row of the response to `COM_QUERY`.
pub(super) fn text_row(payload: &[u8], columns: &[Column]) -> Result<Row, Error> {
    const NULL: u8 = 0xfb;
    let mut fields = Fields(payload);
    let mut row = Vec::with_capacity(columns.len());
    for _ in columns {
        row.push(match fields.0 {
            [NULL, rest @ ..] => {
                fields.0 = rest;
                None
            }
            _ => Some(text(fields.string()?)),
        });
    }
    Ok(row)
}

/// Decodes a row of the response to `COM_STMT_EXECUTE`.
pub(super) fn binary_row(payload: &[u8], columns: &[Column]) -> Result<Row, Error> {
    /// The first bits of the NULL bitmap are reserved.
    const OFFSET: usize = 2;
    let mut fields = Fields(payload);
    if fields.array()? != [0] {
        return Err(Error::Protocol("an invalid binary row"));
    }
    let nulls = fields.bytes((OFFSET + columns.len()).div_ceil(8))?;
    let mut row = Vec::with_capacity(columns.len());
    for (bit, column) in (OFFSET..).zip(columns) {
        row.push(match nulls[bit / 8] >> (bit % 8) & 1 {
            0 => Some(binary_value(&mut fields, column)?),
            _ => None,
        });
    }
    Ok(row)
}

fn binary_value(fields: &mut Fields<'_>, column: &Column) -> Result<String, Error> {
    let width = match column.field_type {
        0x01 => 1,        // TINYINT
        0x02 | 0x0d => 2, // SMALLINT, YEAR
        0x03 | 0x09 => 4, // INT, MEDIUMINT
        0x08 => 8,        // BIGINT
        // DECIMAL, BIT, JSON, ENUM, SET, and all string and BLOB types.
        0x00 | 0x0f | 0x10 | 0xf5.. => return fields.string().map(text),
        other => {
            return Err(Error::Unsupported(format!(
                "prepared statements cannot return a column of type {other}; use CAST(column AS CHAR)"
            )));
        }
    };
    let value = fields.unsigned(width)?;
    if column.is_unsigned {
        return Ok(value.to_string());
    }
    let unused_bits = 64 - 8 * width;
    Ok(((value << unused_bits).cast_signed() >> unused_bits).to_string())
}
