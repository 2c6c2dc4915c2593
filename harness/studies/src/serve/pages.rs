//! Builds the response for each route.

use std::io::Read as _;

use hyper::{Response, StatusCode};
use splitbrain_reports::store::{self, Directory, DirectoryEntry, Other};

use super::files::{self, Entry as FileEntry, Found, Store};
use super::index::Index;
use super::list;
use super::request::Route;
use super::response::{self, Body, Kind};

/// The maximum size of a page that is read into memory to check its scripts, in bytes.
const HTML_MAX: u64 = 64 << 20;

pub(super) fn respond(store: &Store, index: &Index, route: &Route) -> Response<Body> {
    match route {
        Route::List { filter, page, below } => {
            let tree = index.tree(store);
            match list::page(store, &tree, filter, *page, below.as_deref()) {
                Some(html) => response::list(StatusCode::OK, html),
                None => response::plain_text(StatusCode::NOT_FOUND, "Not found, or not accessible."),
            }
        }
        Route::Path {
            names,
            without_scripts,
        } => match store.find(names) {
            Ok(Some(Found::Directory(entries))) => {
                response::list(StatusCode::OK, directory_page(names, &entries))
            }
            Ok(Some(Found::File { file, length })) => file_response(names, file, length, *without_scripts),
            Ok(None) => response::plain_text(StatusCode::NOT_FOUND, "Not found, or not accessible."),
            Err(error) => {
                response::plain_text(StatusCode::FORBIDDEN, &format!("Cannot read this path: {error}."))
            }
        },
    }
}

fn file_response(
    names: &[Vec<u8>],
    file: std::fs::File,
    length: u64,
    without_scripts: bool,
) -> Response<Body> {
    let kind = files::kind(names.last().map_or(&[], Vec::as_slice));
    if kind == Kind::Page && !without_scripts && length <= HTML_MAX {
        let mut html = Vec::new();
        // Ignore data that was appended after the file was opened.
        if let Err(error) = (&file).take(length).read_to_end(&mut html) {
            return response::plain_text(StatusCode::FORBIDDEN, &format!("Cannot read this path: {error}."));
        }
        if !store::admits(&String::from_utf8_lossy(&html)) {
            let parent = names[..names.len() - 1]
                .iter()
                .map(|name| String::from_utf8_lossy(name).into_owned());
            let parent: Vec<String> = parent.collect();
            return response::list(
                StatusCode::OK,
                store::other_page(&Other {
                    path: &display_path(names),
                    folder: &parent.join("/"),
                }),
            );
        }
        return response::new(StatusCode::OK, kind, Body::Buffer(Some(html.into())));
    }
    let file = tokio::fs::File::from_std(file);
    response::new(
        StatusCode::OK,
        kind,
        Body::File {
            file,
            remaining: length,
        },
    )
}

fn directory_page(names: &[Vec<u8>], entries: &[FileEntry]) -> String {
    let entry = |entry: &FileEntry| {
        let mut path = names.to_vec();
        path.push(entry.name.clone());
        DirectoryEntry {
            name: String::from_utf8_lossy(&entry.name).into_owned(),
            href: href(&path, !entry.is_file),
            length: entry.is_file.then_some(entry.length),
        }
    };
    let breadcrumbs = (0..=names.len()).map(|depth| {
        let name = match depth {
            0 => "store".to_owned(),
            _ => String::from_utf8_lossy(&names[depth - 1]).into_owned(),
        };
        (name, href(&names[..depth], true))
    });
    store::directory_page(&Directory {
        path: display_path(names),
        ways: breadcrumbs.collect(),
        entries: entries.iter().map(entry).collect(),
        is_cut: entries.len() >= files::ENTRIES_MAX,
    })
}

fn display_path(names: &[Vec<u8>]) -> String {
    let names: Vec<_> = names.iter().map(|name| String::from_utf8_lossy(name)).collect();
    names.join("/")
}

/// The percent-encoded URL path of a file or directory.
pub(super) fn href(names: &[Vec<u8>], is_directory: bool) -> String {
    let mut href = String::from("/files");
    for name in names {
        href.push('/');
        href.push_str(&encoded(name));
    }
    if is_directory {
        href.push('/');
    }
    href
}

/// Percent-encodes bytes as a URL component.
pub(super) fn encoded(bytes: &[u8]) -> String {
    let encode = |byte: &u8| match byte {
        byte if byte.is_ascii_alphanumeric() || b"-_.".contains(byte) => char::from(*byte).to_string(),
        byte => format!("%{byte:02X}"),
    };
    bytes.iter().map(encode).collect()
}
