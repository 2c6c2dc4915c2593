//! What happens when a thread reaches a breakpoint: at the entry point of its program, at that of a function, or at a site.

use std::time::Instant;

use nix::unistd::Pid;

use super::Tree;
use crate::image::Image;
use crate::pace::{Candidate, Pace};
use crate::process::{self, Memory};
use crate::program::{Native, Program};
use crate::protocol::Location;

impl Tree {
    /// Returns whether the breakpoint is one of the tracer's.
    pub(super) fn handle_trap(&mut self, thread: Pid, address: u64) -> bool {
        let now = Instant::now();
        let Some((&id, process)) = self
            .threads
            .get(&thread)
            .and_then(|id| self.processes.get_key_value(id))
        else {
            return self.remove_inherited(thread, address);
        };
        let Some(Program::Native {
            entry,
            original,
            code,
        }) = self.programs.get(&process.layout)
        else {
            return false;
        };
        if address == *entry {
            let _ = process.memory.write(address, *original);
            let images = self.finish_loading(id, &process.memory);
            if let Some(Program::Native { code, .. }) = self.programs.get_mut(&process.layout) {
                code.get_or_insert_with(|| Native(images.clone()));
            }
            // The entry point is also the first instruction of a function.
            if let Some((mapped, entry, _)) = Native(images).find(address, Image::is_entry) {
                self.reached.add(mapped.image, entry);
                process.memory.disarm(mapped, entry);
            }
            return true;
        }
        let Some(code) = code else { return false };
        if let Some((mapped, entry, _)) = code.find(address, Image::is_entry) {
            self.reached.add(mapped.image, entry);
            self.disarm_in_forks(id, mapped, entry, None);
            return true;
        }
        let Some((mapped, site, key)) = code.find(address, Image::is_site) else {
            return false;
        };
        let Some(waited) = process.rotation.waited(key, now) else {
            self.disarm_in_forks(id, mapped, site, Some(key));
            return true;
        };
        process.memory.disarm(mapped, site);
        // A site in a standard library is never queued again.
        if let Some(place) = mapped.image.place_of_site(site) {
            let candidate = Candidate {
                process: id,
                thread,
                at: Location::Site(place),
                waited,
                follows_synchronization: mapped.image.follows_synchronization(site),
            };
            let mut state = self.node.state();
            let admit = |pace: &mut Pace| (pace.admit(candidate, now), pace.order.time);
            let (admission, time) = state.pace.as_mut().map_or_default(admit);
            self.processes
                .entry(id)
                .and_modify(|it| it.rotation.requeue(key, admission, now, time));
        }
        true
    }

    /// Locates the code of a process that has reached its entry point.
    fn finish_loading(&self, id: Pid, memory: &Memory) -> Vec<process::Mapped> {
        let images = process::images(id, memory).map_err(|error| error.to_string());
        let files = images.clone().and_then(|images| match images.is_empty() {
            true => Err("it has no section headers".to_owned()),
            false => Ok(Vec::from_iter(images.iter().map(|it| it.image))),
        });
        // A process that was killed meanwhile has no name.
        if let Ok(name) = process::program_name(id) {
            self.node.state().add_program(name, id, files);
        }
        let images = images.unwrap_or_default();
        for mapped in images.iter().filter(|_| self.node.settings.records_coverage) {
            memory.arm_all(*mapped, &self.reached.add_process(mapped.image));
        }
        images
    }

    /// Removes a breakpoint from all processes of the program that `id` runs. Otherwise every new fork would inherit it again,
    /// and a server that forks for each connection would take seconds to accept one.
    fn disarm_in_forks(&mut self, id: Pid, mapped: process::Mapped, address: u64, key: Option<u64>) {
        let layout = self.processes[&id].layout.clone();
        for process in self.processes.values_mut().filter(|it| it.layout == layout) {
            process.memory.disarm(mapped, address);
            key.inspect(|key| process.rotation.forget(*key));
        }
    }

    /// Removes a breakpoint from a fork whose files in /proc cannot be opened, for example because it is not dumpable.
    fn remove_inherited(&self, thread: Pid, address: u64) -> bool {
        let is_breakpoint = |image: &Image, address| image.is_site(address) || image.is_entry(address);
        self.programs.values().any(|program| match program {
            Program::Native { code: Some(code), .. } => code
                .find(address, is_breakpoint)
                .is_some_and(|(mapped, site, _)| process::disarm_stopped(thread, mapped, site)),
            _ => false,
        })
    }
}
