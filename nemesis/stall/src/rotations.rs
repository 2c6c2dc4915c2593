//! The rotations of a node's programs. They continue in the next fault, and after a restart.

use std::collections::HashMap;

use crate::program::Native;
use crate::protocol::Order;
use crate::rotation::{Rotation, Sites};

/// How many rotations of exited processes a program keeps for new ones.
const SPARES_MAX: usize = 8;

struct Selection {
    /// The names in the last order, and their sites.
    names: Vec<String>,
    sites: Sites,
    spares: Vec<Rotation>,
}

/// The selection of each program, by its [identity](Native::identity).
#[derive(Default)]
pub(crate) struct Rotations(HashMap<Vec<usize>, Selection>);

impl Rotations {
    /// Replaces the rotation of a process, unless it is one of this order's sites. `seed` chooses where a new one begins.
    pub(crate) fn renew(&mut self, rotation: &mut Rotation, code: &Native, order: &Order, seed: u64) {
        let select = || Selection {
            names: order.sites.clone(),
            sites: code.sites(order),
            spares: Vec::new(),
        };
        let selection = self.0.entry(code.identity()).or_insert_with(select);
        if selection.names != order.sites {
            *selection = select();
        }
        if !rotation.is_of(&selection.sites) {
            let new = || Rotation::new(&selection.sites, seed);
            *rotation = selection.spares.pop().unwrap_or_else(new);
        }
    }

    /// Keeps the rotation of a process that has exited.
    pub(crate) fn keep(&mut self, rotation: Rotation) {
        let selection = self.0.values_mut().find(|it| rotation.is_of(&it.sites));
        if let Some(selection) = selection.filter(|it| it.spares.len() < SPARES_MAX) {
            selection.spares.push(rotation.release());
        }
    }
}
