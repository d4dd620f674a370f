//! Joins running with the data that the device reports (RFC 8342, 5.3).

use crate::base::steps::{Steps, Stopped};
use crate::datastore::apply::choices::exclude_each_other;
use crate::yang::origin::{DataOrigin, DeviceMark, NodeStatus, Provenance};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, Entries, Key, KeyPath, Seed, Tree,
};
use crate::yang::xpath::equals_default;

/// The computing steps to join an entry.
const STEPS_PER_ENTRY: u64 = 16;

/// The marks of one source, by the path of their node.
pub type DeviceMarks = imbl::OrdMap<KeyPath, DeviceMark>;

/// The data of one provider, or those that one application has pushed.
#[derive(Debug, Clone, Default)]
pub struct DeviceReport {
    pub root: Container,
    pub marks: DeviceMarks,
    /// The nodes at which its application has offered state. The agent's own state has none.
    pub nodes: Vec<NodeId>,
}

/// The configuration that a reader asks for.
#[derive(Clone, Copy)]
pub enum RequestedConfiguration<'a> {
    /// That of `<get>`. The device adds only state, with the entries and keys above it.
    Running,
    /// That of the operational datastore, with the marks of these reports.
    InUse(&'a [DeviceReport]),
}

/// The recursion of its methods is as deep as the schema.
struct Overlay<'a> {
    schema: &'a Schema,
    seed: Seed,
    requested: RequestedConfiguration<'a>,
    steps: &'a Steps<'a>,
    path: KeyPath,
    /// The origin that the device has given to the node at `path`, or to one above it.
    explicit: Option<DataOrigin>,
}

/// Returns the data of all reports in one tree. Of two values of a leaf, the earlier one counts.
///
/// # Errors
/// `steps` are used up.
pub fn joined(first: Tree, reports: &[DeviceReport], steps: &Steps<'_>) -> Result<Tree, Stopped> {
    let join = |root, other: &DeviceReport| Container::union(root, Some(other.root.clone()), steps);
    Ok(Tree { root: reports.iter().try_fold(Some(first.root), join)?.unwrap_or_default(), ..first })
}

/// Returns `running` with the data of the device. The time depends only on `reported` and the marks.
///
/// # Errors
/// `steps` are used up.
pub fn overlaid(
    schema: &Schema,
    running: &Tree,
    reported: ContainerRef<'_>,
    requested: RequestedConfiguration<'_>,
    steps: &Steps<'_>,
) -> Result<(Tree, Provenance), Stopped> {
    let (seed, mut provenance) = (running.seed, Provenance::default());
    let mut overlay =
        Overlay { schema, seed, requested, steps, path: KeyPath::default(), explicit: None };
    let mut root = overlay.content(running.root.clone(), reported, &mut provenance)?;
    for (path, mark) in overlay.reports().iter().flat_map(|report| &report.marks) {
        steps.take(1)?;
        if *mark == DeviceMark::NotApplied {
            steps.take(STEPS_PER_ENTRY)?;
            withdraw(schema, &mut root, &path.0, &mut provenance);
        }
    }
    Ok((Tree { root, seed }, provenance))
}

impl<'a> Overlay<'a> {
    fn reports(&self) -> &'a [DeviceReport] {
        if let RequestedConfiguration::InUse(reports) = self.requested { reports } else { &[] }
    }

    fn content(
        &mut self,
        mut own: Container,
        reported: ContainerRef<'_>,
        provenance: &mut Provenance,
    ) -> Result<Container, Stopped> {
        let (schema, is_in_use) =
            (self.schema, matches!(self.requested, RequestedConfiguration::InUse(_)));
        for (id, child) in reported.iter() {
            self.steps.take(1)?;
            let (node, configured) = (schema.node(id), own.remove(id));
            if is_in_use && node.config && !node.cases.is_empty() {
                let is_rival =
                    |other: &NodeId| exclude_each_other(&node.cases, &schema.node(*other).cases);
                for rival in own.iter().map(|(other, _)| other).filter(is_rival).collect::<Vec<_>>()
                {
                    own.remove(rival);
                }
            }
            let joined = match child {
                _ if !node.config || node.is_key() => {
                    Child::union(configured, Some(child.to_owned()), self.steps)?
                }
                ChildRef::Container(inner) => {
                    let configured =
                        if let Some(Child::Container(it)) = configured { Some(it) } else { None };
                    self.instance((id, None), configured, inner, provenance)?.map(Child::Container)
                }
                ChildRef::List(list) => {
                    let mut entries = if let Some(Child::List(it)) = configured {
                        it
                    } else {
                        Entries::new(list.order(), self.seed)
                    };
                    for (key, entry) in list.iter() {
                        self.steps.take(STEPS_PER_ENTRY)?;
                        if let Some(entry) = self.instance(
                            (id, Some(key)),
                            entries.get(key).cloned(),
                            entry,
                            provenance,
                        )? {
                            entries.insert(key.clone(), entry);
                        }
                    }
                    (!entries.is_empty()).then_some(Child::List(entries))
                }
                _ if !is_in_use => configured,
                ChildRef::Leaf(_) | ChildRef::LeafList(_) | ChildRef::Any(_) => {
                    self.value(id, configured.as_ref(), child, provenance)?;
                    Some(child.to_owned())
                }
            };
            joined.into_iter().for_each(|child| own.set(id, child));
        }
        Ok(own)
    }

    /// Joins a container or an entry. Returns `None` if it has only data that the reader does not want.
    fn instance(
        &mut self,
        (id, key): (NodeId, Option<&Key>),
        configured: Option<Container>,
        reported: ContainerRef<'_>,
        parent: &mut Provenance,
    ) -> Result<Option<Container>, Stopped> {
        let (outer, is_configured, mut own) =
            (self.explicit, configured.is_some(), parent.inherited());
        self.path.0.push((id, key.cloned()));
        self.explicit = self.explicit_origin();
        // A container without `presence` has no origin of its own.
        if !self.schema.node(id).is_non_presence_container() {
            if !is_configured {
                (own.origin, own.status) = (DataOrigin::System, NodeStatus::Discovered);
            }
            own.origin = self.explicit.unwrap_or(own.origin);
        }
        let content = self.content(configured.unwrap_or_default(), reported, &mut own)?;
        self.path.0.pop();
        self.explicit = outer;
        parent.add(id, key, own);
        let is_bare =
            |data: ContainerRef<'_>| data.iter().all(|(id, _)| self.schema.node(id).is_key());
        Ok((is_configured || !is_bare(content.as_ref()) || is_bare(reported)).then_some(content))
    }

    /// Records the origin of a leaf, a leaf-list or anydata.
    fn value(
        &mut self,
        id: NodeId,
        configured: Option<&Child>,
        reported: ChildRef<'_>,
        parent: &mut Provenance,
    ) -> Result<(), Stopped> {
        let is_intended = match (configured, reported) {
            (Some(Child::Leaf(own)), ChildRef::Leaf(other)) => own == other,
            (Some(Child::Any(own)), ChildRef::Any(other)) => own == other,
            (Some(Child::LeafList(own)), ChildRef::LeafList(other)) => {
                self.steps.take_count(other.len())?;
                own.as_ref().iter().eq(other.iter())
            }
            _ => false,
        };
        let may_be_default = configured.is_none() && parent.status == NodeStatus::Configured;
        let implied = if is_intended {
            DataOrigin::Intended
        } else if may_be_default && equals_default(self.schema.node(id), reported) {
            DataOrigin::Default
        } else {
            DataOrigin::System
        };
        self.path.0.push((id, None));
        parent.add(
            id,
            None,
            Provenance { origin: self.explicit_origin().unwrap_or(implied), ..parent.inherited() },
        );
        self.path.0.pop();
        Ok(())
    }

    fn explicit_origin(&self) -> Option<DataOrigin> {
        match self.reports().iter().find_map(|report| report.marks.get(&self.path)) {
            Some(DeviceMark::Origin(origin)) => Some(*origin),
            Some(DeviceMark::NotApplied | DeviceMark::Invalid) | None => self.explicit,
        }
    }
}

/// Removes a node, and lets no default take its place. The recursion is as deep as the schema.
pub(super) fn withdraw(
    schema: &Schema,
    data: &mut Container,
    path: &[(NodeId, Option<Key>)],
    parent: &mut Provenance,
) {
    let Some((step @ (id, key), below)) = path.split_first() else {
        parent.status = NodeStatus::NotApplied;
        return;
    };
    let inherited = parent.inherited();
    let provenance = parent.children.entry(step.clone()).or_insert(inherited);
    match (data.remove(*id), key) {
        (Some(Child::List(mut list)), Some(key)) => {
            if below.is_empty() {
                list.remove(key);
                provenance.status = NodeStatus::NotApplied;
            } else if let Some(mut entry) = list.get(key).cloned() {
                withdraw(schema, &mut entry, below, provenance);
                list.insert(key.clone(), entry);
            }
            if !list.is_empty() {
                data.set(*id, Child::List(list));
            }
        }
        (Some(Child::Container(mut inner)), _) if !below.is_empty() => {
            withdraw(schema, &mut inner, below, provenance);
            if !inner.is_empty() || !schema.node(*id).is_non_presence_container() {
                data.set(*id, Child::Container(inner));
            }
        }
        // It can still have defaults.
        _ => withdraw(schema, &mut Container::default(), below, provenance),
    }
}
