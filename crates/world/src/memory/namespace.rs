//! Models directory entries: which exist, which are durable and which survive a crash.
//!
//! As in a real file system, an entry belongs to a directory rather than to a path. Renaming a
//! directory therefore affects neither the durability of its entries nor a new directory that takes
//! its name.
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::SeededRandom;
use crate::Random;

/// The ID of `/`.
pub(super) const ROOT_ID: u64 = 0;

/// A file or directory, with its ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Node {
    Directory(u64),
    File(u64),
}

impl Node {
    pub(super) fn is_directory(self) -> bool {
        matches!(self, Node::Directory(_))
    }
}

#[derive(Clone, Debug)]
pub(super) enum NamespaceChange {
    Add(PathBuf, Node),
    Remove(PathBuf),
    Rename(PathBuf, PathBuf),
}

/// A name in a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    directory: Node,
    name: OsString,
}

/// A change, and the entries that its paths referred to when it was made.
#[derive(Debug)]
struct PendingChange {
    change: NamespaceChange,
    removed: Option<Entry>,
    added: Option<(Entry, Node)>,
}

/// The contents of each directory, whether or not it is reachable.
type Directories = BTreeMap<Node, BTreeMap<OsString, Node>>;

/// All directory entries on the disk.
#[derive(Debug)]
pub(super) struct Namespace {
    current: BTreeMap<PathBuf, Node>,
    durable: Directories,
    /// Changes not yet made durable by a directory sync, oldest first.
    pending: Vec<PendingChange>,
    /// If set, losing one change also loses all later changes.
    in_order: bool,
}

impl Namespace {
    pub(super) fn new() -> Namespace {
        let root = BTreeMap::from([(PathBuf::from("/"), Node::Directory(ROOT_ID))]);
        Namespace {
            durable: Directories::new(),
            current: root,
            pending: Vec::new(),
            in_order: false,
        }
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
            Some(Node::Directory(_)) => Ok(()),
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

    /// Returns the files that are linked anywhere below `path`.
    pub(super) fn files_under(&self, path: &Path) -> impl Iterator<Item = u64> {
        let below = self.current.range(path.to_owned()..);
        below.take_while(move |(name, _)| name.starts_with(path)).filter_map(|(_, node)| match node
        {
            Node::File(id) => Some(*id),
            Node::Directory(_) => None,
        })
    }

    pub(super) fn change(&mut self, change: NamespaceChange) {
        let (removed, added) = match &change {
            NamespaceChange::Add(path, node) => (None, self.entry(path).zip(Some(*node))),
            NamespaceChange::Remove(path) => (self.entry(path), None),
            NamespaceChange::Rename(from, to) => {
                (self.entry(from), self.entry(to).zip(self.find(from)))
            }
        };
        change.apply(&mut self.current);
        self.pending.push(PendingChange { change, removed, added });
    }

    fn entry(&self, path: &Path) -> Option<Entry> {
        Some(Entry { directory: self.find(path.parent()?)?, name: path.file_name()?.to_owned() })
    }

    /// Makes a directory's entries durable. A rename between directories is atomic, so it also
    /// makes the earlier changes to its entry in the other directory durable.
    pub(super) fn sync(&mut self, path: &Path) {
        let directory = self.find(path);
        let is_inside = |entry: &Entry| Some(entry.directory) == directory;
        let mut outside = Vec::new();
        let mut synced = Vec::new();
        for change in std::mem::take(&mut self.pending).into_iter().rev() {
            if change.entries().any(|entry| is_inside(entry) || outside.contains(entry)) {
                outside.extend(change.entries().filter(|entry| !is_inside(entry)).cloned());
                synced.push(change);
            } else {
                self.pending.push(change);
            }
        }
        self.pending.reverse();
        for change in synced.into_iter().rev() {
            change.apply(&mut self.durable);
        }
    }

    /// Simulates a power failure. Any change that is not durable may be lost, along with later
    /// changes to the same paths. Renames are atomic.
    pub(super) fn crash(&mut self, random: &SeededRandom) {
        let kept_of_eight = [0, 4, 7, 8][random.below(4) as usize];
        let mut lost: Vec<PendingChange> = Vec::new();
        for change in std::mem::take(&mut self.pending) {
            let depends = lost.iter().any(|earlier| self.in_order || earlier.touches(&change));
            if depends || random.below(8) >= kept_of_eight {
                lost.push(change);
            } else {
                change.apply(&mut self.durable);
            }
        }
        self.remount();
    }

    /// Rebuilds the paths from the durable entries, and drops unreachable directories.
    fn remount(&mut self) {
        self.current.clear();
        let mut unvisited = std::mem::take(&mut self.durable);
        let mut stack = vec![(PathBuf::from("/"), Node::Directory(ROOT_ID))];
        while let Some((path, node)) = stack.pop() {
            if let Some(children) = unvisited.remove(&node) {
                stack.extend(children.iter().map(|(name, child)| (path.join(name), *child)));
                self.durable.insert(node, children);
            }
            self.current.insert(path, node);
        }
    }

    /// Returns the files that are linked now or could be linked again after a crash.
    pub(super) fn files(&self) -> BTreeSet<u64> {
        let added = self.pending.iter().filter_map(|change| change.added.as_ref());
        let mut stack: Vec<Node> = added.map(|(_, node)| *node).collect();
        stack.extend(self.current.values().filter(|node| node.is_directory()));
        let mut visited = BTreeSet::new();
        let mut files = Vec::new();
        while let Some(node) = stack.pop() {
            if let Node::File(id) = node {
                files.push(id);
            } else if visited.insert(node)
                && let Some(children) = self.durable.get(&node)
            {
                stack.extend(children.values());
            }
        }
        files.into_iter().collect()
    }
}

impl PendingChange {
    fn apply(self, directories: &mut Directories) {
        if let Some(entry) = self.removed {
            directories.entry(entry.directory).or_default().remove(&entry.name);
        }
        if let Some((entry, node)) = self.added {
            directories.entry(entry.directory).or_default().insert(entry.name, node);
        }
    }

    fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.removed.iter().chain(self.added.as_ref().map(|(entry, _)| entry))
    }

    /// Returns true if both changes affect related paths or the same entry.
    fn touches(&self, other: &PendingChange) -> bool {
        self.change.touches(&other.change)
            || self.entries().any(|one| other.entries().any(|other| one == other))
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
