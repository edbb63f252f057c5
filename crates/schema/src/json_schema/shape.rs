//! The shape of the values that a JSON Schema describes. Alternatives of one type are merged; those of different types are JSON text.

use std::collections::BTreeMap;

use super::node::{Graph, NOTHING, Node, NodeId, TypeSet};
use crate::budget::Budget;
use crate::json;
use crate::limits::{SHAPE_DEPTH_MAX, TEXT_BYTES_PER_STEP};
use crate::mismatch::Mismatch;
use crate::typed::{Member, Primitive, Shape};

pub(super) fn of(graph: &Graph, budget: &mut Budget) -> Result<Shape, Mismatch> {
    Walk {
        graph,
        budget,
        enclosing: Vec::new(),
    }
    .shape(&[graph.root])
}

struct Walk<'a> {
    graph: &'a Graph,
    budget: &'a mut Budget,
    /// For each enclosing object and array, the subschemas that describe its contents.
    enclosing: Vec<Vec<NodeId>>,
}

impl Walk<'_> {
    /// The shape of a value that any of `ids` may describe.
    fn shape(&mut self, ids: &[NodeId]) -> Result<Shape, Mismatch> {
        let graph = self.graph;
        let mut applied = Vec::new();
        let mut declared = None;
        for &id in ids {
            // A subschema without a type, such as `{"minimum": 0}`, refines the others.
            let types = self.types(id, 0, &mut applied)?;
            if types != TypeSet::ALL {
                declared = Some(types.or(declared.unwrap_or(TypeSet::NONE)));
            }
        }
        let nodes = Vec::from_iter(applied.iter().map(|&id| &graph.nodes[id]));
        let has_properties = nodes.iter().any(|node| !node.properties.is_empty());
        let types = declared.unwrap_or(if has_properties { TypeSet::OBJECT } else { TypeSet::ALL });
        let mut kinds = types.split().filter(|kind| *kind != TypeSet::NULL);
        Ok(Shape::Primitive(match (kinds.next(), kinds.next()) {
            (None, _) => return Ok(Shape::Null),
            (_, Some(_)) => return Ok(Shape::Json),
            (Some(TypeSet::BOOLEAN), _) => Primitive::Boolean,
            (Some(TypeSet::INTEGER), _) => Primitive::Long,
            (Some(TypeSet::STRING), _) => string(&nodes),
            (Some(kind @ (TypeSet::ARRAY | TypeSet::OBJECT)), _) => {
                applied.retain(|&id| describes_contents(&graph.nodes[id]));
                if self.enclosing.contains(&applied) || self.enclosing.len() == SHAPE_DEPTH_MAX {
                    return Ok(Shape::Json);
                }
                self.enclosing.push(applied);
                let shape = match kind {
                    TypeSet::ARRAY => self.array(&nodes),
                    _ if has_properties => self.object(&nodes),
                    _ => self.map(&nodes),
                };
                self.enclosing.pop();
                return shape;
            }
            _ => Primitive::Double,
        }))
    }

    /// The types that a subschema allows. Adds it to `applied`, with those that may apply to the same value.
    fn types(&mut self, id: NodeId, depth: usize, applied: &mut Vec<NodeId>) -> Result<TypeSet, Mismatch> {
        self.budget.step(depth)?;
        applied.push(id);
        let node = &self.graph.nodes[id];
        let mut types = node.types;
        if let Some(allowed) = node.allowed.as_ref().filter(|_| types == TypeSet::ALL) {
            self.budget
                .spend(allowed.iter().map(String::len).sum::<usize>() / TEXT_BYTES_PER_STEP)?;
            let constants = allowed.iter().filter_map(|text| json::parse(text).ok());
            types = constants.fold(TypeSet::NONE, |types, constant| types.or(TypeSet::of(&constant)));
        }
        for &part in &node.all_of {
            types = types.and(self.types(part, depth + 1, applied)?);
        }
        for alternatives in [&node.any_of, &node.one_of].into_iter().filter(|list| !list.is_empty()) {
            let mut any = TypeSet::NONE;
            for &alternative in alternatives {
                any = any.or(self.types(alternative, depth + 1, applied)?);
            }
            types = types.and(any);
        }
        for &conditional in node
            .condition
            .iter()
            .flat_map(|parts| &parts[1..])
            .chain(node.dependent_schemas.values())
        {
            self.types(conditional, depth + 1, applied)?;
        }
        Ok(types)
    }

    fn array(&mut self, nodes: &[&Node]) -> Result<Shape, Mismatch> {
        if nodes.iter().any(|node| !node.prefix_items.is_empty()) {
            return Ok(Shape::Json);
        }
        let items = Vec::from_iter(nodes.iter().filter_map(|node| node.items));
        Ok(Shape::List(Box::new(self.shape(&items)?)))
    }

    fn object(&mut self, nodes: &[&Node]) -> Result<Shape, Mismatch> {
        let mut properties: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
        for (name, id) in nodes.iter().flat_map(|node| &node.properties) {
            self.budget.spend(1 + name.len() / TEXT_BYTES_PER_STEP)?;
            properties.entry(name).or_default().push(*id);
        }
        // The properties of an object are numbered in the order of the text.
        let mut properties = Vec::from_iter(properties);
        properties.sort_unstable_by_key(|(name, ids)| (ids[0], *name));
        let mut members = Vec::new();
        for (name, ids) in properties {
            members.push(Member::new(name, self.shape(&ids)?));
        }
        Ok(Shape::of_members(members))
    }

    /// An object that declares no property by name.
    fn map(&mut self, nodes: &[&Node]) -> Result<Shape, Mismatch> {
        let mut values = Vec::from_iter(nodes.iter().filter_map(|node| node.additional_properties));
        if values.is_empty() {
            return Ok(Shape::Json);
        }
        for node in nodes {
            self.budget.spend(node.pattern_properties.len())?;
            values.extend(node.pattern_properties.iter().map(|(_, id)| *id));
        }
        values.retain(|&id| id != NOTHING);
        Ok(match self.shape(&values)? {
            _ if values.is_empty() => Shape::of_members(Vec::new()),
            Shape::Json => Shape::Json,
            shape => Shape::map_of(shape),
        })
    }
}

fn describes_contents(node: &Node) -> bool {
    !node.properties.is_empty() || node.items.is_some() || node.additional_properties.is_some()
}

/// A string is a date or a timestamp if all its alternatives are.
fn string(nodes: &[&Node]) -> Primitive {
    let is_alternative = |node: &Node| node.allowed.is_some() || (node.types != TypeSet::ALL && node.types.overlaps(TypeSet::STRING));
    let all_are = |format| {
        nodes
            .iter()
            .all(|node| !is_alternative(node) || node.format.as_deref() == Some(format))
    };
    if all_are("date-time") {
        Primitive::TimestampTz
    } else if all_are("date") {
        Primitive::Date
    } else {
        Primitive::String
    }
}
