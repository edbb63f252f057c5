//! Alternatives of the reader's `oneOf` that newly overlap, as `number` beside `integer`: a value that matches two is refused.
//!
//! An overlap counts if one subschema contains the other, or if both list the same value. Others cannot be shown by their keywords.

use super::{Comparer, Finding, Pair, Part, Result, View};
use crate::json_schema::alternatives::constant;
use crate::json_schema::node::NOTHING;

const OVERLAP: &str = "more than one alternative of the reader's oneOf matches some of the writer's values, so they are refused: keep the \
    alternatives apart, or use anyOf";

impl Comparer<'_> {
    /// `written` are the writer's conditions.
    pub(super) fn new_overlap(&mut self, pair: Pair, written: &[View]) -> Option<Finding> {
        let Ok(is_new) = self.prover.as_mut()?.overlaps_more(pair, written) else {
            self.prover = None;
            return None;
        };
        is_new.then(|| Finding::Problem(String::new(), OVERLAP.to_owned()))
    }

    fn overlaps_more(&mut self, (reader, writer): Pair, written: &[View]) -> Result<bool> {
        let lists = Vec::from_iter(written.iter().copied().filter(|view| view.part == Part::OneOf));
        if lists.is_empty() {
            return Ok(self.matches(reader, writer)? > 1);
        }
        'lists: for list in lists {
            for &branch in self.branches(list) {
                let now = self.matches(reader, list.at(branch))?;
                if now > 1 && now > self.matches(list, list.at(branch))? {
                    continue 'lists;
                }
            }
            return Ok(false);
        }
        Ok(true)
    }

    /// How many alternatives of `list` match values of `values`. Zero unless one matches them all.
    fn matches(&mut self, list: View, values: View) -> Result<usize> {
        let index = self.node(list).indexes[1].as_ref();
        let candidates = match index.zip(constant(&self.graphs[values.graph].nodes, values.id)) {
            Some((index, text)) => [index.with_constant(text), &index.others].concat(),
            None => self.branches(list).to_vec(),
        };
        let (mut covering, mut partial) = (0, 0);
        for branch in candidates.into_iter().map(|id| list.at(id)) {
            if self.accepts((branch, values))? {
                covering += 1;
            } else if self.share_a_value(branch, values)? || self.accepts((values, branch))? && !self.is_empty(branch)? {
                partial += 1;
            }
        }
        Ok(if covering == 0 || self.is_empty(values)? {
            0
        } else {
            covering + partial
        })
    }

    fn is_empty(&mut self, view: View) -> Result<bool> {
        self.accepts((view.at(NOTHING), view))
    }

    fn share_a_value(&mut self, one: View, other: View) -> Result<bool> {
        let (Some(one), Some(other)) = (&self.node(one).allowed, &self.node(other).allowed) else {
            return Ok(false);
        };
        self.budget.spend(one.len())?;
        Ok(!one.is_disjoint(other))
    }
}
