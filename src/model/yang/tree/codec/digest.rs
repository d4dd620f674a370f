//! Digests of the content of data trees. Equal trees have equal digests, no matter which edits
//! produced them. Different trees have different digests.
//!
//! The entries of a list or leaf-list are the rows of a B+tree (see `pages`), whose nodes have
//! digests too. If a list entry has only leafs, the set of these leafs is called its form. Many
//! entries have the same form. Therefore a page contains the names of the leafs once for each form,
//! and not in each row.
//!
//! ```text
//! container   SHA-256(2, number of children, children)
//!   child     module name, node name, kind of node, and then for
//!               a leaf               its value
//!               anydata or anyxml    its XML
//!               a container          its digest
//!               a list or leaf-list  0 (ordered by system) or 1 (by user), digest of the root node
//! inner node  SHA-256(1, level, number of child nodes, digests of the child nodes)
//! page        SHA-256(0, number of rows, end of each row, number of forms, forms, rows)
//!   form      number of leafs, module name and node name of each leaf
//!   row       key, and then for
//!               a leaf-list entry             its value
//!               a list entry with only leafs  number of its form (from 1), values of the leafs
//!               any other list entry          0, digest of its content as a container
//! ```
//!
//! Children and leafs are in the order of their module names and node names. Forms are in the order
//! in which they first occur in the rows of the page. The end of a row is an offset in the bytes of
//! all rows, encoded in 8 bytes. The other numbers are encoded as LEB128. Each text begins with its
//! length.
//!
//! Digests contain names instead of the numbers of schema nodes, so that they stay valid if the
//! schema nodes get other numbers.

use super::encode::write_number;
use crate::base::ids::Digest;
use crate::yang::schema::{NodeId, OrderedBy};
use crate::yang::tree::container::leafs::Leafs;
use crate::yang::tree::pages::level;
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, EntriesRef, Key, NodeNames, Tree, TreeValue,
};
use ring::digest::{Context, SHA256};

const PAGE: u8 = 0;
const NODE: u8 = 1;
const CONTAINER: u8 = 2;
/// The usual size of a child with its names. Buffers begin with this size, so that they need not grow.
const NAMED_CHILD_BYTES: usize = 80;

impl Tree {
    /// Returns the digest of the content. The digests of subtrees are stored with them, so that a
    /// call after a small change is fast. All trees that share subtrees must use the same names.
    /// Digests of trees with different seeds cannot be compared.
    pub fn digest(&self, names: &dyn NodeNames) -> Digest {
        if let Some(known) = self.root.mixed().and_then(|root| root.digest.get()) {
            return *known;
        }
        let digester = Digester { names };
        digester.settle(&self.root);
        digester.container(self.root.as_ref())
    }
}

#[inline]
fn write_len(out: &mut Vec<u8>, len: usize) {
    match u8::try_from(len) {
        Ok(byte @ ..0x80) => out.push(byte),
        _ => write_number(out, u64::try_from(len).unwrap_or(u64::MAX)),
    }
}

#[inline]
fn write_blob(out: &mut Vec<u8>, bytes: &[u8]) {
    write_len(out, bytes.len());
    out.extend_from_slice(bytes);
}

/// Uses ring, because it is faster than sha2 on processors without instructions for SHA-256.
fn hash(parts: &[&[u8]]) -> Digest {
    let mut hasher = Context::new(&SHA256);
    parts.iter().for_each(|part| hasher.update(part));

    let mut digest = Digest([0; 32]);
    digest.0.copy_from_slice(hasher.finish().as_ref());
    digest
}

fn node_digest(level: usize, children: &[Digest]) -> Digest {
    let mut bytes = Vec::with_capacity(8 + 32 * children.len());
    bytes.push(NODE);
    write_len(&mut bytes, level);
    write_len(&mut bytes, children.len());
    children.iter().for_each(|digest| bytes.extend_from_slice(&digest.0));
    hash(&[&bytes])
}

#[derive(Clone, Copy)]
struct Digester<'n> {
    names: &'n dyn NodeNames,
}

impl Digester<'_> {
    /// Computes the digests of `top` and of all containers and entries below it, the innermost
    /// first, except for those that are one text. It keeps a stack of its own, because data may be
    /// deeper than the stack of a thread.
    fn settle(self, top: &Container) {
        let mut pending = vec![(top, false)];
        while let Some((container, inner_settled)) = pending.pop() {
            let Some(open) = container.open_body() else { continue };
            if inner_settled || container.mixed().is_some_and(|it| it.digest.get().is_some()) {
                self.container(container.as_ref());
                continue;
            }

            pending.push((container, true));
            for (_, child) in &open.inner {
                if let Child::Container(inner) = child {
                    pending.push((inner, false));
                } else if let Child::List(list) = child
                    && let Some(root) = &list.pages().root
                {
                    root.for_each_unknown(&mut |rows| {
                        let open = rows.iter().filter(|(_, entry)| entry.open_body().is_some());
                        pending.extend(open.map(|(_, entry)| (entry, false)));
                    });
                }
            }
        }
    }

    /// Returns the digest of a container. The containers and entries in it must be settled.
    fn container(self, container: ContainerRef<'_>) -> Digest {
        let compute = || self.children(container.iter());
        container.mixed().map_or_else(compute, |mixed| *mixed.digest.get_or_init(compute))
    }

    fn children<'a>(self, children: impl Iterator<Item = (NodeId, ChildRef<'a>)>) -> Digest {
        let mut ranked: Vec<(u32, NodeId, ChildRef<'a>)> =
            children.map(|(node, child)| (self.names.rank(node), node, child)).collect();
        ranked.sort_unstable_by_key(|(rank, _, _)| *rank);
        let mut out = Vec::with_capacity(NAMED_CHILD_BYTES * ranked.len());
        out.push(CONTAINER);
        write_len(&mut out, ranked.len());
        for (_, node, child) in ranked {
            self.write_name(node, &mut out);
            self.write_child(child, &mut out);
        }
        hash(&[&out])
    }

    fn write_name(self, node: NodeId, out: &mut Vec<u8>) {
        let (module, name) = self.names.name(node);
        write_blob(out, module.as_bytes());
        write_blob(out, name.as_bytes());
    }

    fn write_child(self, child: ChildRef<'_>, out: &mut Vec<u8>) {
        let order = |order| match order {
            OrderedBy::System => 0,
            OrderedBy::User => 1,
        };
        match child {
            ChildRef::Leaf(text) => {
                out.push(0);
                write_blob(out, text.as_bytes());
            }
            ChildRef::Any(xml) => {
                out.push(1);
                write_blob(out, xml.as_bytes());
            }
            ChildRef::Container(inner) => {
                out.push(2);
                out.extend_from_slice(&self.container(inner).0);
            }
            ChildRef::List(list) => {
                out.extend_from_slice(&[3, order(list.order())]);
                let mut forms = Forms::default();
                let digest = root_digest(list, &mut |rows| self.page(rows, &mut forms));
                out.extend_from_slice(&digest.0);
            }
            ChildRef::LeafList(items) => {
                out.extend_from_slice(&[4, order(items.order())]);
                let digest = root_digest(items, &mut |rows| page_of_items(rows));
                out.extend_from_slice(&digest.0);
            }
        }
    }

    /// Returns the digest of a page of entries.
    fn page(self, rows: &[(&Key, ContainerRef<'_>)], forms: &mut Forms) -> Digest {
        let mut page = Page::new(rows.len());
        let mut leafs: Vec<(NodeId, &str)> = Vec::new();
        forms.begin_page();
        for (key, entry) in rows {
            write_blob(&mut page.rows, key.as_bytes());
            let (own_leafs, inner) = entry.split();
            if !inner.is_empty() {
                page.rows.push(0);
                page.rows.extend_from_slice(&self.container(*entry).0);
            } else {
                leafs.clear();
                leafs.extend(Leafs::new(own_leafs));
                let number = forms.number(&leafs, self);
                write_len(&mut page.rows, number + 1);
                let order = forms.in_page().nth(number).into_iter().flat_map(|form| &form.order);
                for (_, text) in order.filter_map(|at| leafs.get(*at)) {
                    write_blob(&mut page.rows, text.as_bytes());
                }
            }
            page.end_row();
        }
        page.digest(forms)
    }
}

/// Returns the digest of a page of leaf-list entries.
fn page_of_items(rows: &[(&Key, &str)]) -> Digest {
    let mut page = Page::new(rows.len());
    for (key, text) in rows {
        write_blob(&mut page.rows, key.as_bytes());
        write_blob(&mut page.rows, text.as_bytes());
        page.end_row();
    }
    page.digest(&Forms::default())
}

/// A function that returns the digest of a page.
type PageDigest<'f, V> = dyn for<'r> FnMut(&[(&'r Key, <V as TreeValue>::Ref<'r>)]) -> Digest + 'f;

/// Returns the digest of the root node that these entries have in pages.
fn root_digest<V: TreeValue>(entries: EntriesRef<'_, V>, page: &mut PageDigest<'_, V>) -> Digest {
    let Some(paged) = entries.as_unpacked() else {
        let rows = Vec::from_iter(entries.iter());
        let is_one_page =
            !rows.is_empty() && rows.iter().skip(1).all(|(key, _)| level(entries.seed(), key) == 0);
        return if is_one_page {
            page(&rows)
        } else {
            root_digest(entries.to_owned().as_ref(), page)
        };
    };

    let Some(root) = &paged.pages().root else { return node_digest(0, &[]) };
    let mut of_rows = |rows: &[(Key, V)]| {
        page(&Vec::from_iter(rows.iter().map(|(key, value)| (key, value.borrowed()))))
    };
    root.digest(&mut of_rows, node_digest)
}

/// The bytes of a page whose digest is being computed.
struct Page {
    head: Vec<u8>,
    rows: Vec<u8>,
}

impl Page {
    fn new(rows: usize) -> Self {
        let mut head = Vec::with_capacity(16 + 8 * rows);
        head.push(PAGE);
        write_len(&mut head, rows);
        Self { head, rows: Vec::with_capacity(96 * rows) }
    }

    fn end_row(&mut self) {
        let end = u64::try_from(self.rows.len()).unwrap_or(u64::MAX);
        self.head.extend_from_slice(&end.to_le_bytes());
    }

    fn digest(mut self, forms: &Forms) -> Digest {
        write_len(&mut self.head, forms.here.len());
        forms.in_page().for_each(|form| self.head.extend_from_slice(&form.text));
        hash(&[&self.head, &self.rows])
    }
}

/// The forms of the entries of one list.
#[derive(Default)]
struct Forms {
    all: Vec<Form>,
    /// The forms of the current page, in the order in which they occurred.
    here: Vec<usize>,
}

/// The set of leafs that an entry has.
struct Form {
    /// The leafs in schema order.
    nodes: Vec<NodeId>,
    /// The positions of the leafs in `nodes`, in the order of (module, name).
    order: Vec<usize>,
    text: Vec<u8>,
}

/// The number of forms that are kept from one page to the next.
const FORMS_MAX: usize = 32;

impl Forms {
    fn begin_page(&mut self) {
        self.here.clear();
        if self.all.len() > FORMS_MAX {
            self.all.clear();
        }
    }

    /// Returns the number of the form of `leafs` in the current page.
    fn number(&mut self, leafs: &[(NodeId, &str)], digester: Digester<'_>) -> usize {
        let fits = |form: &Form| form.nodes.iter().eq(leafs.iter().map(|(node, _)| node));
        let known = self.here.iter().position(|at| self.all.get(*at).is_some_and(fits));
        known.unwrap_or_else(|| {
            let at = self.all.iter().position(fits).unwrap_or_else(|| {
                self.all.push(Form::new(leafs.iter().map(|(node, _)| *node).collect(), digester));
                self.all.len() - 1
            });
            self.here.push(at);
            self.here.len() - 1
        })
    }

    /// Returns the forms of the current page, by number.
    fn in_page(&self) -> impl Iterator<Item = &Form> {
        self.here.iter().filter_map(|at| self.all.get(*at))
    }
}

impl Form {
    fn new(nodes: Vec<NodeId>, digester: Digester<'_>) -> Self {
        let mut ranked: Vec<(u32, usize, NodeId)> =
            (0..).zip(&nodes).map(|(at, node)| (digester.names.rank(*node), at, *node)).collect();
        ranked.sort_unstable();
        let mut text = Vec::with_capacity(NAMED_CHILD_BYTES * ranked.len());
        write_len(&mut text, ranked.len());
        for (_, _, node) in &ranked {
            digester.write_name(*node, &mut text);
        }
        Self { nodes, order: ranked.iter().map(|(_, at, _)| *at).collect(), text }
    }
}
