//! Whether a reader's schema resolves against a writer's, by the rules of Java's `SchemaCompatibility`, and reads each value
//! as it was written.
//!
//! Each pair of types is compared once and keeps its findings. Messages are made afterwards, for the pairs that decided the verdict.

use super::AvroSchema;
use super::logical::Logical;
use super::types::{Enum, Field, Kind, Record, Type, TypeId, Types};
use crate::Comparison;
use crate::budget::{Budget, Exhausted};
use crate::error::excerpt;
use crate::limits::{COMPARISON_DEPTH_MAX, MESSAGES_MAX, SCHEMA_STEPS_MAX};
use std::collections::{BTreeMap, VecDeque};
use std::mem::discriminant;

/// The reader's type and the writer's.
type Pair = (TypeId, TypeId);

struct Outcome<'a> {
    compatible: bool,
    findings: Vec<Finding<'a>>,
}

enum Finding<'a> {
    /// The pair depends on another one.
    Inner(Step<'a>, Pair),
    OtherType,
    OtherName,
    OtherSize(usize, usize),
    MissingSymbols(Vec<&'a str>),
    MissingBranch,
    MissingDefault(&'a Field),
    AmbiguousField(&'a Field),
    /// The types resolve, so a union takes this branch, but values change.
    AlteredValues,
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Field(&'a str),
    Element,
    Branch,
}

struct Comparer<'a> {
    reader: &'a Types,
    writer: &'a Types,
    outcomes: BTreeMap<Pair, Outcome<'a>>,
    budget: Budget,
}

pub(super) fn compare(reader: &AvroSchema, writer: &AvroSchema) -> Comparison {
    let mut comparer = Comparer {
        reader: &reader.types,
        writer: &writer.types,
        outcomes: BTreeMap::new(),
        budget: Budget::new(SCHEMA_STEPS_MAX, COMPARISON_DEPTH_MAX),
    };
    let root = (reader.root, writer.root);
    match comparer.pair(root, 0) {
        Ok(compatible) => comparer.report(root, compatible),
        Err(limit) => Comparison::exhausted(limit),
    }
}

impl<'a> Comparer<'a> {
    fn pair(&mut self, pair: Pair, depth: usize) -> Result<bool, Exhausted> {
        self.budget.step(depth)?;
        if let Some(known) = self.outcomes.get(&pair) {
            return Ok(known.compatible);
        }
        // A pair that is met again while it is being compared counts as compatible.
        let assumed = || Outcome {
            compatible: true,
            findings: Vec::new(),
        };
        self.outcomes.insert(pair, assumed());
        let mut outcome = assumed();
        self.resolve(pair, depth, &mut outcome)?;
        let compatible = outcome.compatible;
        self.outcomes.insert(pair, outcome);
        Ok(compatible)
    }

    fn inner(&mut self, step: Step<'a>, pair: Pair, depth: usize, outcome: &mut Outcome<'a>) -> Result<(), Exhausted> {
        outcome.compatible &= self.pair(pair, depth + 1)?;
        outcome.findings.push(Finding::Inner(step, pair));
        Ok(())
    }

    fn resolve(&mut self, pair: Pair, depth: usize, outcome: &mut Outcome<'a>) -> Result<(), Exhausted> {
        let (reader, writer) = (&self.reader[pair.0], &self.writer[pair.1]);
        match (&reader.kind, &writer.kind) {
            (_, Kind::Union(branches)) => {
                for &branch in branches {
                    self.inner(Step::Branch, (pair.0, branch), depth, outcome)?;
                }
                return Ok(());
            }
            (Kind::Union(branches), _) => return self.any_branch(branches, pair.1, depth, outcome),
            _ if !kinds_match(reader, writer) => outcome.refuse(Finding::OtherType),
            _ if !self.names_match(reader, writer)? => outcome.refuse(Finding::OtherName),
            _ => {}
        }
        match (&reader.kind, &writer.kind) {
            (Kind::Array(a), Kind::Array(b)) | (Kind::Map(a), Kind::Map(b)) => self.inner(Step::Element, (*a, *b), depth, outcome)?,
            (Kind::Record(a), Kind::Record(b)) => self.fields(a, b, depth, outcome)?,
            (Kind::Enum(a), Kind::Enum(b)) => self.symbols(a, b, outcome)?,
            (Kind::Fixed(a), Kind::Fixed(b)) if a != b => outcome.refuse(Finding::OtherSize(*a, *b)),
            _ => {}
        }
        if outcome.compatible && alters_values(reader, writer) {
            outcome.findings.push(Finding::AlteredValues);
        }
        Ok(())
    }

    fn names_match(&mut self, reader: &Type, writer: &Type) -> Result<bool, Exhausted> {
        let (Some(reader), Some(writer)) = (&reader.named, &writer.named) else {
            return Ok(true);
        };
        self.budget.spend(reader.aliases.len())?;
        // Java compares an alias that leaves its type's namespace as ".Name", which is no type's name.
        let is_usable = |namespace: &str| !namespace.is_empty() || reader.name.namespace().is_empty();
        Ok(reader.name.short() == writer.name.short() || (reader.aliases.contains(&writer.name) && is_usable(writer.name.namespace())))
    }

    fn any_branch(&mut self, branches: &[TypeId], written: TypeId, depth: usize, outcome: &mut Outcome<'a>) -> Result<(), Exhausted> {
        let mut nearest = None;
        // As in Java, a branch of the writer's own type comes before a promotion.
        let is_own = |branch: &&TypeId| discriminant(&self.reader[**branch].kind) == discriminant(&self.writer[written].kind);
        let (own, others): (Vec<TypeId>, Vec<TypeId>) = branches.iter().partition(is_own);
        self.budget.spend(branches.len())?;
        for branch in own.into_iter().chain(others) {
            let (reader, writer) = (&self.reader[branch], &self.writer[written]);
            if !kinds_match(reader, writer) || !self.names_match(reader, writer)? {
                continue;
            }
            if self.pair((branch, written), depth + 1)? {
                outcome.findings.push(Finding::Inner(Step::Branch, (branch, written)));
                return Ok(());
            }
            nearest.get_or_insert(Finding::Inner(Step::Branch, (branch, written)));
        }
        outcome.refuse(nearest.unwrap_or(Finding::MissingBranch));
        Ok(())
    }

    fn fields(&mut self, reader: &'a Record, writer: &'a Record, depth: usize, outcome: &mut Outcome<'a>) -> Result<(), Exhausted> {
        for field in &reader.fields {
            self.budget.spend(1 + field.aliases.len())?;
            let mut written = [&field.name]
                .into_iter()
                .chain(&field.aliases)
                .filter_map(|name| writer.positions.get(name));
            match (written.next(), written.next()) {
                (None, _) if field.default.is_some() => {}
                (None, _) => outcome.refuse(Finding::MissingDefault(field)),
                (Some(&position), None) => {
                    let pair = (field.type_id, writer.fields[position].type_id);
                    self.inner(Step::Field(&field.name), pair, depth, outcome)?;
                }
                (Some(_), Some(_)) => outcome.refuse(Finding::AmbiguousField(field)),
            }
        }
        Ok(())
    }

    fn symbols(&mut self, reader: &Enum, writer: &'a Enum, outcome: &mut Outcome<'a>) -> Result<(), Exhausted> {
        self.budget.spend(writer.symbols.len())?;
        let is_known = |symbol: &str| reader.positions.contains_key(symbol);
        let missing = Vec::from_iter(writer.symbols.iter().map(String::as_str).filter(|symbol| !is_known(symbol)));
        if !missing.is_empty() && !reader.default.as_deref().is_some_and(is_known) {
            outcome.refuse(Finding::MissingSymbols(missing));
        }
        Ok(())
    }

    /// Breadth first, so that each finding is named by its shortest path.
    fn report(mut self, root: Pair, compatible: bool) -> Comparison {
        let mut comparison = Comparison::default();
        let mut queue = VecDeque::from([(root, String::new())]);
        while let Some((pair, path)) = queue.pop_front() {
            let Some(outcome) = self.outcomes.remove(&pair) else { continue };
            for finding in outcome.findings {
                let counts = !compatible || matches!(finding, Finding::AlteredValues);
                if let Finding::Inner(step, inner) = finding {
                    queue.push_back((inner, step.after(&path)));
                } else if counts && comparison.incompatibilities.len() < MESSAGES_MAX {
                    let message = finding.message(&path, &self.reader[pair.0], &self.writer[pair.1]);
                    comparison.incompatibilities.push(message);
                }
            }
        }
        comparison
    }
}

fn kinds_match(reader: &Type, writer: &Type) -> bool {
    match (&reader.kind, &writer.kind) {
        (Kind::Long, Kind::Int) | (Kind::Float, Kind::Int | Kind::Long) | (Kind::Double, Kind::Int | Kind::Long | Kind::Float) => true,
        (Kind::String, Kind::Bytes) | (Kind::Bytes, Kind::String) => true,
        (reader, writer) => discriminant(reader) == discriminant(writer),
    }
}

/// Avro converts no logical types, and some of its promotions round. A plain number may become a time, and a time a plain number.
fn alters_values(reader: &Type, writer: &Type) -> bool {
    match (reader.logical, writer.logical, &reader.kind, &writer.kind) {
        (Some(read), Some(written), ..) => !read.holds(written),
        (Some(Logical::Decimal { .. }), ..) | (_, Some(Logical::Decimal { .. }), ..) => true,
        (.., Kind::Float, Kind::Int | Kind::Long) | (.., Kind::Double, Kind::Long) | (.., Kind::String, Kind::Bytes) => true,
        _ => false,
    }
}

impl<'a> Outcome<'a> {
    fn refuse(&mut self, finding: Finding<'a>) {
        self.compatible = false;
        self.findings.push(finding);
    }
}

impl Step<'_> {
    fn after(self, path: &str) -> String {
        let path = excerpt(path);
        match self {
            Self::Field(name) if path.is_empty() => excerpt(name),
            Self::Field(name) => format!("{path}.{}", excerpt(name)),
            Self::Element => format!("{path}[]"),
            Self::Branch => path,
        }
    }
}

impl Finding<'_> {
    fn message(&self, path: &str, reader: &Type, writer: &Type) -> String {
        let path = match self {
            Self::MissingDefault(field) | Self::AmbiguousField(field) => Step::Field(&field.name).after(path),
            _ => path.to_owned(),
        };
        let location = if path.is_empty() {
            "the top-level type".to_owned()
        } else {
            format!("field '{path}'")
        };
        let (read, written) = (reader.describe(), writer.describe());
        match self {
            Self::OtherType | Self::Inner(..) => format!(
                "{location}: the reader's {read} cannot read the writer's {written}: keep the type, make the reader's a union of both, \
                 or add a new field with a default (TYPE_MISMATCH)"
            ),
            Self::OtherName => format!(
                "{location}: the reader's {read} has another name than the writer's {written}: keep the name, or add \"{}\" to the \
                 reader's aliases (NAME_MISMATCH)",
                excerpt(writer.name())
            ),
            Self::OtherSize(size, written_size) => format!(
                "{location}: the reader's {read} has {size} bytes and the writer's has {written_size}: keep the size, or add a new field \
                 with a default (FIXED_SIZE_MISMATCH)"
            ),
            Self::MissingSymbols(symbols) => format!(
                "{location}: the reader's {read} lacks the writer's symbols {}: keep the symbols the same, or first give the enum a \
                 default (MISSING_ENUM_SYMBOLS)",
                excerpt(&symbols.join(", "))
            ),
            Self::MissingBranch => format!(
                "{location}: the reader's union has no branch for the writer's {written}: keep that type in both schemas \
                 (MISSING_UNION_BRANCH)"
            ),
            Self::MissingDefault(_) => format!(
                "{location}: the reader has it without a default and the writer lacks it: give the field a default, or an alias if it \
                 was renamed (READER_FIELD_MISSING_DEFAULT_VALUE)"
            ),
            Self::AmbiguousField(_) => {
                format!("{location}: the reader's name and aliases match the writer's fields more than once: remove an alias")
            }
            Self::AlteredValues => {
                let [read, written] = [reader, writer].map(|ty| ty.logical.map_or_else(|| ty.describe(), |logical| logical.to_string()));
                format!(
                    "{location}: the writer's {written} is read as {read}, which changes or cannot hold some values: keep the type, or \
                     add a new field with a default"
                )
            }
        }
    }
}
