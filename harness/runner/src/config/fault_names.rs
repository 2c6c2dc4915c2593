//! The faults that the values of `--nemesis` select.

use std::collections::BTreeSet;

use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, Scope};

use super::registry::Registry;
use crate::failure::{Failure, Result};
use crate::names;

/// How it is said that there shall be no faults.
const NO_NEMESIS: &str = "none";

/// Faults that were asked for by name.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ChosenFaults {
    /// The kinds, each once, in the order of the list of all.
    pub kinds: Vec<FaultKind>,
    /// The variants that are meant, of those kinds that are not meant whole.
    pub variants: BTreeSet<FaultSpec>,
}

impl Registry {
    /// The variants that a name with a scope selects; `None` if it has no scope. The file pattern of a variant may contain `@`.
    fn scoped_faults(&self, text: &str) -> Result<Option<Vec<FaultSpec>>> {
        let Some((name, scope)) = text
            .split_once('@')
            .filter(|(name, _)| name.matches(':').count() < 2)
        else {
            return Ok(None);
        };
        let scope: Scope = scope.parse().map_err(Failure::Usage)?;
        let chosen = self.faults(&[name.to_owned()])?;
        let variants = match (chosen.kinds.first(), chosen.variants.is_empty()) {
            (None, _) => {
                return Err(Failure::Usage(format!(
                    "`{text}` selects no fault; omit the scope"
                )));
            }
            (Some(kind), true) => kind.default_variants(),
            (_, false) => Vec::from_iter(chosen.variants),
        };
        Ok(Some(variants.into_iter().map(|it| it.within(scope)).collect()))
    }

    /// The faults of these names: a kind, as `partition`, or one variant of it, as `partition:halves`. Either may end with a scope, as in
    /// `partition@app/db`. `none` alone is no fault.
    ///
    /// # Errors
    /// [`Failure::Usage`] if there is no such fault, or `none` is given among others.
    pub fn faults(&self, wanted: &[String]) -> Result<ChosenFaults> {
        let wanted: Vec<&str> = wanted.iter().map(|name| name.trim()).collect();
        if wanted == [NO_NEMESIS] {
            return Ok(ChosenFaults::default());
        }
        if wanted.contains(&NO_NEMESIS) {
            let message = "contradiction: --nemesis none cannot be combined with faults";
            return Err(Failure::Usage(message.to_owned()));
        }
        let (mut whole, mut variants) = (BTreeSet::new(), BTreeSet::new());
        for text in wanted {
            if let Some(scoped) = self.scoped_faults(text)? {
                variants.extend(scoped);
                continue;
            }
            let (kind, variant) = match text.split_once(':') {
                Some((kind, variant)) => (kind, Some(variant)),
                None => (text, None),
            };
            let kind = *names::find("fault", kind, &self.fault_kinds(), |kind| kind.name())?;
            let Some(variant) = variant else {
                whole.insert(kind);
                continue;
            };
            if kind == FaultKind::Action {
                // The name is checked against the system.
                variants.extend(FaultSpec::named(kind, variant));
                continue;
            }
            if let Some(variant) = FaultSpec::named(kind, variant).filter(|it| it.corrupts_minority()) {
                variants.insert(variant);
                continue;
            }
            if FaultSpec::named(kind, variant) == Some(FaultSpec::LEADER_STALLS) {
                return Err(Failure::Usage(format!(
                    "--nemesis cannot select {text}, which exceeds every bound on clock drift; put it in a --schedule file, or \
                 run `splitbrain compare --scenario stalled-clock`"
                )));
            }
            let mut known = kind.variants(usize::MAX);
            known.extend(FaultSpec::WIPES.into_iter().filter(|it| it.kind() == kind));
            let what = format!("variant of the fault {kind}");
            let name = FaultSpec::named(kind, variant).map_or_else(|| variant.to_owned(), FaultSpec::name);
            let known = Vec::from_iter(known.into_iter().map(|it| (it.name(), it)));
            variants.insert(names::find(&what, &name, &known, |(name, _)| name)?.1);
        }
        if let Some(variant) = variants
            .iter()
            .find(|it| it.corrupts_minority() && whole.contains(&it.kind()))
        {
            return Err(Failure::Usage(format!(
                "--nemesis corrupt-file does not include {}; name each variant that you want",
                variant.name()
            )));
        }
        let is_additional = |variant: &FaultSpec| variant.scope().is_some() || variant.erases_data();
        variants.retain(|variant| !whole.contains(&variant.kind()) || is_additional(variant));
        for kind in &whole {
            if variants.iter().any(|variant| variant.kind() == *kind) {
                variants.extend(kind.default_variants());
            }
        }
        let is_chosen =
            |kind: &FaultKind| whole.contains(kind) || variants.iter().any(|variant| variant.kind() == *kind);
        Ok(ChosenFaults {
            kinds: self.fault_kinds().into_iter().filter(is_chosen).collect(),
            variants,
        })
    }
}
