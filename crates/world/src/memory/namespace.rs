//! Models directory entries: which exist, which are durable and which survive a crash.
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::SeededRandom;
use crate::Random;

/// A file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Node {
    Directory,
    File(u64),
}

#[derive(Clone, Debug)]
pub(super) enum NamespaceChange {
    Add(PathBuf, Node),
    Remove(PathBuf),
    Rename(PathBuf, PathBuf),
}

/// All directory entries on the disk.
#[derive(Debug)]
pub(super) struct Namespace {
    current: BTreeMap<PathBuf, Node>,
    durable: BTreeMap<PathBuf, Node>,
    /// Changes not yet made durable by a directory sync, oldest first.
    pending: Vec<NamespaceChange>,
    /// If set, losing one change also loses all later changes.
    in_order: bool,
}

impl Namespace {
    pub(super) fn new() -> Namespace {
        let root = BTreeMap::from([(PathBuf::from("/"), Node::Directory)]);
        Namespace { durable: root.clone(), current: root, pending: Vec::new(), in_order: false }
    }

    pub(super) fn keep_order(&mut self) {
        self.in_order = true;
    }

    pub(super) fn find(&self, path: &Path) -> Option<Node> {
        self.current.get(path).copied()
    }

    pub(super) fn node(&self, path: &Path) -> io::Result<Node> {
        self.find(path).ok_or_else(|| ErrorKind::NotFound.into())
    }

    pub(super) fn require_parent(&self, path: &Path) -> io::Result<()> {
        match path.parent().and_then(|parent| self.current.get(parent)) {
            Some(Node::Directory) => Ok(()),
            Some(Node::File(_)) => Err(ErrorKind::NotADirectory.into()),
            None => Err(ErrorKind::NotFound.into()),
        }
    }

    pub(super) fn children(&self, path: &Path) -> Vec<(PathBuf, Node)> {
        let below = self.current.range(path.to_owned()..);
        below
            .take_while(|(name, _)| name.starts_with(path))
            .filter(|(name, _)| name.parent() == Some(path))
            .map(|(name, node)| (name.clone(), *node))
            .collect()
    }

    pub(super) fn change(&mut self, change: NamespaceChange) {
        change.apply(&mut self.current);
        self.pending.push(change);
    }

    /// Makes a directory's entries durable.
    pub(super) fn sync(&mut self, directory: &Path) {
        let (durable, pending): (Vec<_>, Vec<_>) = std::mem::take(&mut self.pending)
            .into_iter()
            .partition(|change| change.concerns(directory));
        for change in &durable {
            change.apply(&mut self.durable);
        }
        self.pending = pending;
    }

    /// Simulates a power failure. Any change that is not durable may be lost, along with later
    /// changes to the same paths. Renames are atomic.
    pub(super) fn crash(&mut self, random: &SeededRandom) {
        let kept_of_eight = [0, 4, 7, 8][random.below(4) as usize];
        let mut lost: Vec<NamespaceChange> = Vec::new();
        for change in std::mem::take(&mut self.pending) {
            let depends = lost.iter().any(|earlier| self.in_order || earlier.touches(&change));
            if depends || random.below(8) >= kept_of_eight {
                lost.push(change);
            } else {
                change.apply(&mut self.durable);
            }
        }
        drop_orphans(&mut self.durable);
        self.current = self.durable.clone();
    }

    /// Returns the files that are linked now or could be linked again after a crash.
    pub(super) fn files(&self) -> BTreeSet<u64> {
        let added = self.pending.iter().filter_map(|change| match change {
            NamespaceChange::Add(_, node) => Some(node),
            _ => None,
        });
        let nodes = self.current.values().chain(self.durable.values()).chain(added);
        nodes
            .filter_map(|node| match node {
                Node::File(id) => Some(*id),
                Node::Directory => None,
            })
            .collect()
    }
}

impl NamespaceChange {
    fn apply(&self, names: &mut BTreeMap<PathBuf, Node>) {
        match self {
            NamespaceChange::Add(path, node) => {
                names.insert(path.clone(), *node);
            }
            NamespaceChange::Remove(path) => {
                remove_tree(names, path);
            }
            NamespaceChange::Rename(from, to) => {
                for (name, node) in remove_tree(names, from) {
                    let rest = name.strip_prefix(from).expect("filtered on this prefix");
                    let target =
                        if rest.as_os_str().is_empty() { to.clone() } else { to.join(rest) };
                    names.insert(target, node);
                }
            }
        }
    }

    fn paths(&self) -> impl Iterator<Item = &Path> {
        let (one, other) = match self {
            NamespaceChange::Add(path, _) | NamespaceChange::Remove(path) => (path, None),
            NamespaceChange::Rename(from, to) => (from, Some(to)),
        };
        std::iter::once(one.as_path()).chain(other.map(PathBuf::as_path))
    }

    fn concerns(&self, directory: &Path) -> bool {
        self.paths().any(|path| path.parent() == Some(directory))
    }

    /// Returns true if both changes affect the same path, or a path and its descendant.
    fn touches(&self, other: &NamespaceChange) -> bool {
        let related = |one: &Path, other: &Path| one.starts_with(other) || other.starts_with(one);
        self.paths().any(|one| other.paths().any(|other| related(one, other)))
    }
}

/// Removes and returns `root` and its descendants.
fn remove_tree(names: &mut BTreeMap<PathBuf, Node>, root: &Path) -> Vec<(PathBuf, Node)> {
    let tree = names.range(root.to_owned()..).take_while(|(name, _)| name.starts_with(root));
    let count = tree.count();
    names.extract_if(root.to_owned().., |_, _| true).take(count).collect()
}

/// Removes entries that are unreachable because an ancestor directory is missing.
fn drop_orphans(names: &mut BTreeMap<PathBuf, Node>) {
    let known: BTreeSet<PathBuf> = names.keys().cloned().collect();
    names.retain(|name, _| name.ancestors().all(|ancestor| known.contains(ancestor)));
}
