//! The rules for nodes, steps and sessions, and the rule that each mutant violates.

use proptest::prelude::*;
use splitbrain_consensus::{StateMachine, Version};
use splitbrain_znodes::{ANY_VERSION, Command, Create, Error, Mutant, Output, Query, Step, Znodes};

/// A tree that is given commands one after the other, with a session.
struct Tree {
    state: Znodes,
    version: u64,
    session: u64,
}

impl Tree {
    fn new(mutant: Option<Mutant>) -> Self {
        let mut tree = Self {
            state: Znodes::with(mutant),
            version: 0,
            session: 0,
        };
        tree.session = tree.begin();
        tree
    }

    fn execute(&mut self, command: &Command) -> Result<Output, Error> {
        self.version += 1;
        self.state.execute(Version(self.version), command).output
    }

    fn begin(&mut self) -> u64 {
        match self.execute(&Command::Begin { timeout_ms: 1 }) {
            Ok(Output::Session(id)) => id,
            other => panic!("{other:?}"),
        }
    }

    fn steps_of(&mut self, session: u64, steps: Vec<Step>) -> Vec<Result<Output, Error>> {
        let command = Command::Do {
            session,
            at_ms: 0,
            steps,
        };
        match self.execute(&command) {
            Ok(Output::All(all)) => all,
            other => panic!("{other:?}"),
        }
    }

    fn steps(&mut self, steps: Vec<Step>) -> Vec<Result<Output, Error>> {
        self.steps_of(self.session, steps)
    }

    fn step(&mut self, step: Step) -> Result<Output, Error> {
        self.steps(vec![step]).remove(0)
    }

    /// Makes a numbered node below `/queue`, and returns its path.
    fn number(&mut self) -> String {
        let create = Step::Create(Create {
            path: "/queue/".into(),
            is_sequential: true,
            ..Create::default()
        });
        match self.step(create) {
            Ok(Output::Created(path, _)) => path,
            other => panic!("{other:?}"),
        }
    }

    fn children(&self, path: &str) -> Vec<String> {
        match self.state.query_decoded(&Query::Children(path.into())).output {
            Ok(Output::Children(names, _)) => names,
            other => panic!("{other:?}"),
        }
    }

    fn data(&self, path: &str) -> Result<String, Error> {
        match self.state.query_decoded(&Query::Data(path.into())).output? {
            Output::Data(data, _) => Ok(String::from_utf8(data).unwrap()),
            other => panic!("{other:?}"),
        }
    }
}

fn create(path: &str) -> Step {
    Step::Create(Create {
        path: path.into(),
        ..Create::default()
    })
}

fn ephemeral(path: &str) -> Step {
    Step::Create(Create {
        path: path.into(),
        is_ephemeral: true,
        ..Create::default()
    })
}

fn set(path: &str, data: &str, version: i32) -> Step {
    Step::Set {
        path: path.into(),
        data: data.into(),
        version,
    }
}

fn delete(path: &str) -> Step {
    Step::Delete {
        path: path.into(),
        version: ANY_VERSION,
    }
}

#[test]
fn sequence_numbers_are_unique() {
    for (mutant, is_same) in [(None, false), (Some(Mutant::SequenceNumberTwice), true)] {
        let mut tree = Tree::new(mutant);
        tree.step(create("/queue")).unwrap();
        let first = tree.number();
        tree.step(delete(&first)).unwrap();
        assert_eq!(tree.number() == first, is_same, "{mutant:?}");
    }
}

#[test]
fn multi_is_atomic() {
    for (mutant, survives) in [(None, false), (Some(Mutant::MultiInParts), true)] {
        let mut tree = Tree::new(mutant);
        tree.step(create("/a")).unwrap();
        let before = tree.state.clone();
        let output = tree.steps(vec![
            set("/a", "1", 0),
            create("/a/b"),
            set("/b", "1", 0),
            delete("/a/b"),
        ]);
        let expected = [Error::None, Error::None, Error::NoNode, Error::NotTried].map(Err);
        assert_eq!(output, expected);
        assert_eq!(tree.data("/a").unwrap() == "1", survives, "{mutant:?}");
        assert_eq!(tree.children("/a").is_empty(), !survives);
        if !survives {
            // Equal except for the current version.
            let changes = |state: &Znodes| state.query_decoded(&Query::Changes(Version(0))).output;
            assert_eq!(changes(&tree.state), changes(&before));
        }
    }
}

#[test]
fn set_data_requires_the_current_version() {
    for (mutant, is_taken) in [(None, false), (Some(Mutant::SetTakesOlderVersion), true)] {
        let mut tree = Tree::new(mutant);
        tree.step(create("/a")).unwrap();
        tree.step(set("/a", "1", 0)).unwrap();
        assert_eq!(tree.step(set("/a", "2", 0)).is_ok(), is_taken, "{mutant:?}");
    }
}

#[test]
fn closing_a_session_deletes_its_ephemeral_nodes() {
    for (mutant, survives) in [(None, true), (Some(Mutant::SessionEndTakesNewest), false)] {
        let mut tree = Tree::new(mutant);
        let [old, new] = [tree.begin(), tree.begin()];
        tree.steps_of(old, vec![ephemeral("/old"), create("/kept")]);
        tree.steps_of(new, vec![ephemeral("/new")]);
        tree.execute(&Command::Close(old)).unwrap();
        assert_eq!(tree.data("/old"), Err(Error::NoNode));
        assert!(tree.data("/kept").is_ok());
        assert_eq!(tree.data("/new").is_ok(), survives, "{mutant:?}");
        let late = Command::Do {
            session: old,
            at_ms: 0,
            steps: vec![create("/late")],
        };
        assert_eq!(tree.execute(&late), Err(Error::SessionExpired));
    }
}

#[test]
fn a_touched_session_does_not_expire() {
    let mut tree = Tree::new(None);
    let session = tree.begin();
    let heard = Version(session);
    tree.execute(&Command::Touch(session)).unwrap();
    tree.execute(&Command::Expire { session, heard }).unwrap();
    assert!(tree.state.sessions().any(|(id, ..)| id == session));
    let heard = Version(session + 1);
    tree.execute(&Command::Expire { session, heard }).unwrap();
    assert!(tree.state.sessions().all(|(id, ..)| id != session));
}

#[test]
fn the_other_mutants_fail_immediately() {
    let mut tree = Tree::new(Some(Mutant::ChildrenMissLast));
    tree.step(create("/a")).unwrap();
    assert!(tree.children("/").is_empty());

    let mut tree = Tree::new(Some(Mutant::EqualSetKeepsZxid));
    tree.step(create("/a")).unwrap();
    let stats = [(); 2].map(|()| tree.step(set("/a", "", ANY_VERSION)));
    assert_eq!(stats[0], stats[1]);
}

#[test]
fn invalid_operations_are_rejected() {
    let mut tree = Tree::new(None);
    tree.step(ephemeral("/e")).unwrap();
    tree.step(create("/a")).unwrap();
    tree.step(create("/a/b")).unwrap();
    for (step, error) in [
        (create("a"), Error::BadArguments),
        (create("/a/"), Error::BadArguments),
        (create("/a//b"), Error::BadArguments),
        (create("/a/.."), Error::BadArguments),
        (create("/a"), Error::NodeExists),
        (create("/x/y"), Error::NoNode),
        (create("/e/x"), Error::NoChildrenForEphemerals),
        (delete("/a"), Error::NotEmpty),
        (delete("/"), Error::BadArguments),
        (delete("/x"), Error::NoNode),
    ] {
        assert_eq!(tree.step(step.clone()), Err(error), "{step:?}");
    }
}

fn step() -> impl Strategy<Value = Step> {
    let path = prop::sample::select(vec!["/a", "/b", "/a/c", "/a/d"]);
    (path, 0..4, -1..2).prop_map(|(path, which, version)| match which {
        0 => create(path),
        1 => ephemeral(path),
        2 => set(path, "x", version),
        _ => delete(path),
    })
}

proptest! {
    /// A failed operation and a restart from a snapshot have no effect, and the reported changes are those that
    /// happened.
    #[test]
    fn a_failed_operation_has_no_effect(all in prop::collection::vec(prop::collection::vec(step(), 1..4), 0..30)) {
        let mut tree = Tree::new(None);
        for steps in all {
            let state = |tree: &Tree| {
                let query = ["/", "/a", "/b", "/a/c", "/a/d"].map(|path| Query::Data(path.into()));
                let children = ["/", "/a"].map(|path| Query::Children(path.into()));
                let query = Query::All(query.into_iter().chain(children).collect());
                (tree.state.query_decoded(&query).output, tree.state.query_decoded(&Query::Changes(Version(0))).output)
            };
            let before = state(&tree);
            if tree.steps(steps).iter().any(Result::is_err) {
                prop_assert_eq!(state(&tree), before);
            }
        }
        let mut copy = Znodes::default();
        copy.restore(&tree.state.snapshot()).unwrap();
        prop_assert_eq!(&copy, &tree.state);
        tree.execute(&Command::Close(tree.session)).unwrap();
        let owned = |path: &str| match tree.state.query_decoded(&Query::Exists(path.into())).output {
            Ok(Output::Stat(stat)) => stat.owner,
            _ => 0,
        };
        prop_assert!(["/a", "/b", "/a/c", "/a/d"].into_iter().all(|path| owned(path) == 0));
    }
}
