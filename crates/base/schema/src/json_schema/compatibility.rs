//! Whether a reader's schema accepts all that a writer's does, judged keyword by keyword. What cannot be shown that way is refused.
//!
//! This file takes references, `allOf`, `anyOf` and `oneOf` apart; [`keywords`] compares what is left.

mod keywords;
mod overlaps;
mod unevaluated;

use super::alternatives::constant;
use super::node::{ANYTHING, Graph, Node, NodeId, TypeSet};
use crate::budget::{Budget, Exhausted};
use crate::error::excerpt;
use crate::limits::{JSON_COMPARISON_DEPTH_MAX, MESSAGES_MAX, SCHEMA_STEPS_MAX};
use crate::{Comparison, Policy};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

type Result<T> = std::result::Result<T, Exhausted>;

/// A subschema, or one of the conditions that it consists of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct View {
    /// Which of the two graphs. Under `not`, they change roles.
    graph: usize,
    id: NodeId,
    part: Part,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Whole,
    /// Its keywords other than references and combinations, for values of these types.
    Own(TypeSet),
    AnyOf,
    OneOf,
}

impl View {
    /// Another subschema of the same graph.
    fn at(self, id: NodeId) -> Self {
        let part = Part::Whole;
        Self { id, part, ..self }
    }
}

/// The reader's view and the writer's.
type Pair = (View, View);

/// Why a pair is incompatible, with the step from the pair's place in the value: `.name`, `[]` or none.
enum Finding {
    Inner(String, Pair),
    Problem(String, String),
}

enum State {
    /// It counts as compatible meanwhile, and notes whether anything relied on that.
    Comparing {
        relied_on: bool,
    },
    Compatible,
    Incompatible(Vec<Finding>),
}

struct Comparer<'a> {
    graphs: [&'a Graph; 2],
    policy: Policy,
    states: BTreeMap<Pair, State>,
    /// The compatible pairs, in the order of their verdicts.
    passed: Vec<Pair>,
    budget: Budget,
    depth: usize,
    /// Looks for [`overlaps`] with a budget of its own, until that is spent.
    prover: Option<Box<Comparer<'a>>>,
}

pub(super) fn compare(reader: &Graph, writer: &Graph, policy: Policy) -> Comparison {
    let new = |policy, prover| Comparer {
        graphs: [reader, writer],
        policy,
        states: BTreeMap::new(),
        passed: Vec::new(),
        budget: Budget::new(SCHEMA_STEPS_MAX, JSON_COMPARISON_DEPTH_MAX),
        depth: 0,
        prover,
    };
    let mut comparer = new(policy, Some(Box::new(new(Policy::Strict, None))));
    let part = Part::Whole;
    let root = |graph: usize, id: NodeId| View { graph, id, part };
    let pair = (root(0, reader.root), root(1, writer.root));
    match comparer.accepts(pair) {
        Ok(_) => comparer.report(pair),
        Err(limit) => Comparison::exhausted(limit),
    }
}

impl<'a> Comparer<'a> {
    fn node(&self, view: View) -> &'a Node {
        &self.graphs[view.graph].nodes[view.id]
    }

    fn accepts(&mut self, pair: Pair) -> Result<bool> {
        self.budget.step(self.depth)?;
        match self.states.get_mut(&pair) {
            Some(State::Comparing { relied_on }) => *relied_on = true,
            Some(State::Compatible) => {}
            Some(State::Incompatible(_)) => return Ok(false),
            None => return self.decide(pair),
        }
        Ok(true)
    }

    fn decide(&mut self, pair: Pair) -> Result<bool> {
        self.budget.spend(3)?;
        self.states.insert(pair, State::Comparing { relied_on: false });
        let passed_before = self.passed.len();
        let mut findings = Vec::new();
        self.depth += 1;
        self.examine(pair, &mut findings)?;
        self.depth -= 1;
        if findings.is_empty() {
            self.states.insert(pair, State::Compatible);
            self.passed.push(pair);
            return Ok(true);
        }
        self.budget.spend(4 * findings.len())?;
        if let Some(State::Comparing { relied_on: true }) = self.states.insert(pair, State::Incompatible(findings)) {
            for unverified in self.passed.drain(passed_before..) {
                self.states.remove(&unverified);
            }
        }
        Ok(false)
    }

    fn require(&mut self, step: &str, pair: Pair, findings: &mut Vec<Finding>) -> Result<()> {
        if !self.accepts(pair)? {
            findings.push(Finding::Inner(step.to_owned(), pair));
        }
        Ok(())
    }

    /// The conditions that a value must all meet, through references and `allOf`.
    fn conditions(&mut self, view: View) -> Result<Vec<View>> {
        if view.part != Part::Whole {
            return Ok(vec![view]);
        }
        let (mut conditions, mut seen, mut stack) = (Vec::new(), BTreeSet::new(), vec![view.id]);
        while let Some(id) = stack.pop() {
            self.budget.spend(1)?;
            if !seen.insert(id) {
                continue;
            }
            let node = self.node(view.at(id));
            let parts = [
                node.restricts.then_some(Part::Own(node.types)),
                node.any_of.first().map(|_| Part::AnyOf),
                node.one_of.first().map(|_| Part::OneOf),
            ];
            conditions.extend(parts.into_iter().flatten().map(|part| View { id, part, ..view }));
            stack.extend(node.all_of.iter().rev().copied().chain(self.dynamic_target(view.at(id))));
        }
        Ok(conditions)
    }

    /// Of the resources that a value passes on its way here, only the first is known.
    fn dynamic_target(&self, view: View) -> Option<NodeId> {
        let (graph, (target, anchor)) = (self.graphs[view.graph], self.node(view).dynamic_ref.as_ref()?);
        Some(graph.dynamic_target(*target, anchor, &[graph.nodes[graph.root].resource]))
    }

    fn branches(&self, view: View) -> &'a [NodeId] {
        match view.part {
            Part::AnyOf => &self.node(view).any_of,
            Part::OneOf => &self.node(view).one_of,
            Part::Whole | Part::Own(_) => &[],
        }
    }

    fn examine(&mut self, (reader, writer): Pair, findings: &mut Vec<Finding>) -> Result<()> {
        let mut written = self.conditions(writer)?;
        if written.iter().any(|view| view.part == Part::Own(TypeSet::NONE)) {
            return Ok(());
        }
        if written.is_empty() {
            let part = Part::Own(TypeSet::ALL);
            written.push(View {
                part,
                ..writer.at(ANYTHING)
            });
        }
        let is_whole = reader.part == Part::Whole;
        for (position, reader) in self.conditions(reader)?.into_iter().enumerate() {
            if is_whole && reader.part == Part::OneOf {
                findings.extend(self.new_overlap((reader, writer), &written));
            }
            match written[..] {
                [only] => self.one_condition((reader, only), findings)?,
                _ => self.any_condition((reader, writer), &written, position, findings)?,
            }
        }
        Ok(())
    }

    /// One of the writer's conditions must imply the reader's. That at the same position is the likeliest.
    fn any_condition(&mut self, (reader, writer): Pair, written: &[View], position: usize, findings: &mut Vec<Finding>) -> Result<()> {
        let (before, after) = written.split_at(position.min(written.len() - 1));
        for &condition in after.iter().chain(before) {
            if self.accepts((reader, condition))? {
                return Ok(());
            }
        }
        for &branch in self.branches(reader) {
            if self.accepts((reader.at(branch), writer))? {
                return Ok(());
            }
        }
        findings.push(Finding::Inner(String::new(), (reader, after[0])));
        Ok(())
    }

    fn one_condition(&mut self, (reader, writer): Pair, findings: &mut Vec<Finding>) -> Result<()> {
        match (reader.part, writer.part) {
            (Part::Own(_), Part::Own(types)) => self.keywords(reader, writer, types, findings),
            (Part::OneOf, Part::AnyOf) if self.branches(writer).len() > 1 => {
                let problem = "the reader has oneOf where the writer has anyOf, whose alternatives may overlap: keep anyOf";
                findings.push(Finding::Problem(String::new(), format!("{problem} (COMBINED_TYPE_CHANGED)")));
                Ok(())
            }
            (_, Part::AnyOf | Part::OneOf) => {
                for (position, &branch) in self.branches(writer).iter().enumerate() {
                    let likeliest = self.counterpart(reader, writer.at(branch), position);
                    if !likeliest.map_or(Ok(false), |id| self.accepts((reader.at(id), writer.at(branch))))? {
                        self.require("", (reader, writer.at(branch)), findings)?;
                    }
                }
                Ok(())
            }
            (_, Part::Own(types)) if types.split().count() > 1 => {
                for part in types.split().map(Part::Own) {
                    self.require("", (reader, View { part, ..writer }), findings)?;
                }
                Ok(())
            }
            _ => self.any_branch(reader, writer, findings),
        }
    }

    /// The reader's alternative with the same constant, or else at the same position. Trying it first keeps the usual changes linear.
    fn counterpart(&self, reader: View, branch: View, position: usize) -> Option<NodeId> {
        let read = Some(self.branches(reader)).filter(|read| !read.is_empty())?;
        let index = self.node(reader).indexes[usize::from(reader.part == Part::OneOf)].as_ref();
        let indexed = index.zip(constant(&self.graphs[branch.graph].nodes, branch.id));
        indexed
            .and_then(|(index, text)| index.with_constant(text).first())
            .or(read.get(position))
            .copied()
    }

    fn any_branch(&mut self, reader: View, writer: View, findings: &mut Vec<Finding>) -> Result<()> {
        let Part::Own(types) = writer.part else { return Ok(()) };
        let mut of_same_type = Vec::new();
        for &branch in self.branches(reader) {
            let branch = reader.at(branch);
            if self.conditions(branch)?.iter().all(|&view| self.node(view).types.overlaps(types)) {
                if self.accepts((branch, writer))? {
                    return Ok(());
                }
                of_same_type.push(branch);
            }
        }
        findings.push(match of_same_type[..] {
            [only] => Finding::Inner(String::new(), (only, writer)),
            _ => Finding::Problem(
                String::new(),
                format!("no alternative of the reader accepts the writer's {types}: keep that alternative as it is (SUM_TYPE_NARROWED)"),
            ),
        });
        Ok(())
    }

    /// Breadth first, so that each finding is named by its shortest path.
    fn report(mut self, root: Pair) -> Comparison {
        let mut messages = Vec::new();
        let mut queue = VecDeque::from([(root, String::new())]);
        while let Some((pair, path)) = queue.pop_front() {
            let Some(State::Incompatible(findings)) = self.states.remove(&pair) else {
                continue;
            };
            for finding in findings {
                match finding {
                    Finding::Inner(step, inner) => queue.push_back((inner, excerpt(&(path.clone() + &step)))),
                    Finding::Problem(step, problem) if messages.len() < MESSAGES_MAX => {
                        let message = match format!("{path}{step}").trim_start_matches('.') {
                            "" => format!("the top-level schema: {problem}"),
                            path => format!("property '{path}': {problem}"),
                        };
                        if !messages.contains(&message) {
                            messages.push(message);
                        }
                    }
                    Finding::Problem(..) => {}
                }
            }
        }
        Comparison {
            incompatibilities: messages,
            ..Comparison::default()
        }
    }
}
